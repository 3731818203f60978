{{/* The configuration files of the processes. */}}

{{/* The properties that follow from the chart's values, as JSON. Users cannot set these, but add to the allowed hosts. */}}
{{- define "alluxio.fixedProperties" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
{{- $ports := (get $.Values $role).ports -}}
{{- $given := include "alluxio.givenProperties" . | fromJson -}}
{{- $fixed := dict
  "alluxio.master.rpc.addresses" (include "alluxio.masters" (list $ "rpc"))
  "alluxio.user.short.circuit.enabled" false
-}}
{{- with $ports }}{{ $_ := set $fixed (printf "alluxio.%s.web.port" $role) .web }}{{ end -}}
{{- range $name, $key := include "alluxio.furtherPorts" $role | fromJson -}}
{{- if and (hasKey $ports $name) (not (hasKey $given $key)) }}{{ $_ := set $fixed $key (get $ports $name) }}{{ end -}}
{{- end -}}
{{- if ($.Values.secure).enabled }}{{ $fixed = merge $fixed (include "alluxio.secureProperties" . | fromJson) }}{{ end -}}
{{- /* The servers refuse public addresses by themselves, so they get the networks that the policies admit. */ -}}
{{- $named := $.Values.networkPolicy | default dict -}}
{{- $networks := list -}}
{{- range concat ($named.clients | default list) (ternary $named.s3 $named.monitoring (eq $role "proxy") | default list) -}}
{{- if and $ports (regexMatch "[/*]" .) }}{{ $networks = append $networks . }}{{ end -}}
{{- end -}}
{{- if and $networks (not (hasKey $given "alluxio.security.allowed.networks")) -}}
{{- $_ := set $fixed "alluxio.security.allowed.networks" (join "," $networks) -}}
{{- end -}}
{{- if has $role (list "master" "worker") -}}
{{- /* The pages answer at each name of the service and its pods, beside those that the user lists. */ -}}
{{- $service := printf "%s-%s" (include "alluxio.name" $) $role -}}
{{- $inNamespace := printf "%s.%s" $service $.Release.Namespace -}}
{{- $names := compact (list (get $given "alluxio.web.allowed.hosts")) -}}
{{- range list $service $inNamespace (print $inNamespace ".svc") (include "alluxio.domain" .) -}}
{{- $names = concat $names (list . (print "*." .)) -}}
{{- end -}}
{{- $_ := set $fixed "alluxio.web.allowed.hosts" (join "," $names) -}}
{{- end -}}
{{- if eq $role "master" -}}
{{- $_ := set $fixed "alluxio.master.rpc.port" $ports.rpc -}}
{{- $_ = set $fixed "alluxio.master.embedded.journal.port" $ports.embedded -}}
{{- $_ = set $fixed "alluxio.master.embedded.journal.addresses" (include "alluxio.masters" (list $ "embedded")) -}}
{{- $_ = set $fixed "alluxio.master.journal.folder" $.Values.journal.folder -}}
{{- $_ = set $fixed "alluxio.master.metastore.dir" (printf "%s/metastore" $.Values.journal.folder) -}}
{{- else if eq $role "worker" -}}
{{- $_ := set $fixed "alluxio.worker.rpc.port" $ports.rpc -}}
{{- $_ = set $fixed "alluxio.worker.tieredstore.levels" (len $.Values.tieredstore.levels) -}}
{{- range $level, $tier := $.Values.tieredstore.levels -}}
{{- $quotas := list -}}
{{- range include "alluxio.directories" $ | fromJsonArray -}}
{{- if eq (int .level) $level }}{{ $quotas = append $quotas .quota }}{{ end -}}
{{- end -}}
{{- $prefix := printf "alluxio.worker.tieredstore.level%d." $level -}}
{{- $_ = set $fixed (print $prefix "alias") (first (splitList "," ($tier.alias | default $tier.mediumtype))) -}}
{{- $_ = set $fixed (print $prefix "dirs.path") $tier.path -}}
{{- $_ = set $fixed (print $prefix "dirs.mediumtype") $tier.mediumtype -}}
{{- $_ = set $fixed (print $prefix "dirs.quota") (join "," $quotas) -}}
{{- if $tier.high }}{{ $_ = set $fixed (print $prefix "watermark.high.ratio") $tier.high }}{{ end -}}
{{- if $tier.low }}{{ $_ = set $fixed (print $prefix "watermark.low.ratio") $tier.low }}{{ end -}}
{{- end -}}
{{- else if eq $role "proxy" -}}
{{- /* This includes IPv6. */ -}}
{{- $_ := set $fixed "alluxio.proxy.web.bind.host" "0.0.0.0" -}}
{{- if and (include "alluxio.hasTls" .) (not (hasKey $given "alluxio.proxy.web.hostname")) -}}
{{- /* A certificate cannot name the pods of a Deployment. */ -}}
{{- $_ = set $fixed "alluxio.proxy.web.hostname" (include "alluxio.domain" .) -}}
{{- end -}}
{{- if $.Values.proxy.keysSecret }}{{ $_ = set $fixed "alluxio.proxy.s3.keys.file" "/etc/alluxio-keys/keys" }}{{ end -}}
{{- end -}}
{{ toJson $fixed }}
{{- end }}

{{/* The ports of a role that `properties` may set as well, with their properties, as JSON. */}}
{{- define "alluxio.furtherPorts" -}}
{{- $master := dict "job" "alluxio.job.master.rpc.port" "direct" "alluxio.master.rpc.direct.port" -}}
{{ get (dict "master" $master "worker" (dict "direct" "alluxio.worker.rpc.direct.port")) . | default dict | toJson }}
{{- end }}

{{/* All ports of a role by name, as JSON. One that a property leaves to chance, with 0, cannot be declared. */}}
{{- define "alluxio.ports" -}}
{{- $ports := omit (get (index . 0).Values (index . 1)).ports "embedded-direct" -}}
{{- $given := include "alluxio.givenProperties" . | fromJson -}}
{{- range $name, $key := include "alluxio.furtherPorts" (index . 1) | fromJson -}}
{{- if hasKey $given $key }}{{ $_ := set $ports $name (int (get $given $key)) }}{{ end -}}
{{- if not (get $ports $name) }}{{ $_ := unset $ports $name }}{{ end -}}
{{- end -}}
{{ toJson $ports }}
{{- end }}

{{/* The properties that the user gave for a role, as JSON. */}}
{{- define "alluxio.givenProperties" -}}
{{- $ := index . 0 -}}
{{- $given := dict -}}
{{- range list $.Values.properties (get $.Values (index . 1)).properties -}}
{{- range $key, $value := . -}}
{{- if not (kindIs "invalid" $value) }}{{ $_ := set $given $key $value }}{{ end -}}
{{- end -}}
{{- end -}}
{{ toJson $given }}
{{- end }}

{{/* Whether the ports of a role speak TLS; "" for no. */}}
{{- define "alluxio.hasTls" -}}
{{- $given := get (include "alluxio.givenProperties" . | fromJson) "alluxio.network.tls.enabled" -}}
{{- if or ((index . 0).Values.secure).enabled (eq (lower (toString $given)) "true") }}yes{{ end -}}
{{- end }}

{{/* A value as text. JSON writes 1000000 where Go would write 1e+06. */}}
{{- define "alluxio.text" -}}
{{ if kindIs "string" . }}{{ . }}{{ else }}{{ toJson . }}{{ end }}
{{- end }}

{{/* The files of /etc/alluxio for a role. Values are escaped, so that none can end its line or start a comment. */}}
{{- define "alluxio.files" -}}
{{- $ := index . 0 -}}
{{- $lines := "" -}}
{{- $given := omit (include "alluxio.givenProperties" . | fromJson) "alluxio.web.allowed.hosts" -}}
{{- range $properties := list $given (include "alluxio.fixedProperties" . | fromJson) -}}
{{- range $key, $value := $properties -}}
{{- $text := include "alluxio.text" $value | replace "\\" "\\\\" | replace "\n" "\\n" | replace "\r" "\\r" | replace "#" "\\#" -}}
{{- $lines = printf "%s%s=%s\n" $lines $key $text -}}
{{- end -}}
{{- end -}}
alluxio-site.properties: {{ b64enc $lines }}
log.properties: {{ printf "level=%s\nformat=%s\n" $.Values.logging.level $.Values.logging.format | b64enc }}
{{- end }}
