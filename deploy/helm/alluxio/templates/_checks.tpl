{{/* Refuses values that the schema cannot judge, all at once, each with the next step. */}}

{{- define "alluxio.check" -}}
{{- $problems := list -}}
{{- range $check := list "alluxio.checkStorage" "alluxio.checkProperties" "alluxio.checkProcesses" "alluxio.checkPods" "alluxio.checkCallers" "alluxio.checkSecure" "alluxio.checkOfficialValues" "alluxio.checkName" "alluxio.checkForgottenValues" "alluxio.checkClaims" "alluxio.checkStorageClass" -}}
{{- range splitList "\n" (include $check $) -}}
{{- if trim . }}{{ $problems = append $problems (trim .) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- if $problems -}}
{{ fail (printf "These values cannot be used:\n- %s" (join "\n- " (uniq $problems))) }}
{{- end -}}
{{- end }}

{{/* Each of the following writes one line for each problem. */}}

{{- define "alluxio.checkStorage" -}}
{{- $key := "alluxio.master.mount.table.root.ufs" -}}
{{- $root := get (include "alluxio.givenProperties" (list . "master") | fromJson) $key | toString | trimPrefix "file://" -}}
{{- if not $root }}
The root under storage is not set. Set {{ $key }} in `properties` to a bucket (s3://bucket/folder), to HDFS, or to the path of a ReadWriteMany claim in `mounts`.
{{- else if not (contains "://" $root) }}
{{- $isShared := false }}
{{- range .Values.mounts }}
{{- if hasPrefix (print (clean .path) "/") (print (clean $root) "/") }}{{ $isShared = true }}{{ end }}
{{- end }}
{{- if not $isShared }}
{{ $key }} is {{ quote $root }}, a folder that the pods would neither share nor keep. Add a ReadWriteMany claim with that path to `mounts`, or use a bucket.
{{- end }}
{{- end }}
{{- if ne .Values.journal.type "EMBEDDED" }}
journal.type is {{ .Values.journal.type }}, but only EMBEDDED is supported. Move an existing namespace with a backup.
{{- end }}
{{- if ne .Values.journal.volumeType "persistentVolumeClaim" }}
journal.volumeType is {{ .Values.journal.volumeType }}, which would lose the namespace with the pods. Use persistentVolumeClaim.
{{- end }}
{{- end }}

{{- define "alluxio.checkProperties" -}}
{{- range $role := list "master" "worker" "proxy" }}
{{- $fixed := omit (include "alluxio.fixedProperties" (list $ $role) | fromJson) "alluxio.web.allowed.hosts" }}
{{- range $key, $_ := include "alluxio.givenProperties" (list $ $role) | fromJson }}
{{- if regexMatch "^alluxio\\.worker\\.(ramdisk\\.size|memory\\.size|tieredstore\\.level(s|[0-9]\\.(alias|dirs\\..*)))$" $key }}
The property {{ $key }} is set by the chart. Remove it, and describe the cache in tieredstore.levels.
{{- else if or (hasKey $fixed $key) (regexMatch "^alluxio\\.((master|worker)\\.hostname|work\\.dir|home)$" $key) }}
The property {{ $key }} is set by the chart. Remove it; ports, master.count, journal.folder and secure are values of the chart.
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "alluxio.checkProcesses" -}}
{{- if not (regexMatch "^[a-z]([-a-z0-9]{0,36}[a-z0-9])?$" (include "alluxio.name" .)) }}
The name {{ include "alluxio.name" . | quote }} cannot start a host name. Set fullnameOverride to at most 38 lower-case letters, digits and hyphens.
{{- end }}
{{- if not (has (int .Values.master.count) (list 1 3 5 7)) }}
master.count is {{ .Values.master.count }}. Use 1, 3, 5 or 7: an even number survives no more failures than the odd number below it.
{{- end }}
{{- if eq (toString .Values.user) "0" }}
user is 0, but the pods do not run as root. Choose any other id.
{{- end }}
{{- if and .Values.proxy.enabled (not .Values.proxy.keysSecret) (not (.Values.secure).enabled) }}
proxy.keysSecret is not set. Create a Secret with `kubectl create secret generic NAME --from-file=keys=FILE`, whose FILE has the line ACCESS_KEY SECRET_KEY USER, and set the value to its name.
{{- end }}
{{- range $level, $tier := .Values.tieredstore.levels }}
{{- if and (hasKey $tier "level") (ne (int $tier.level) $level) }}
tieredstore.levels[{{ $level }}] has level {{ $tier.level }}. List the tiers in the order 0, 1, 2.
{{- end }}
{{- if $tier.name }}
tieredstore.levels[{{ $level }}].name is not supported, because each worker gets a claim of its own. Set storageClass instead.
{{- end }}
{{- end }}
{{- $memoryMi := include "alluxio.memoryTiersMi" . | int64 }}
{{- $paths := list "/tmp" "/etc/alluxio" "/var/lib/alluxio" }}
{{- range .Values.mounts }}{{ $paths = append $paths (clean .path) }}{{ end }}
{{- range include "alluxio.directories" . | fromJsonArray }}
{{- if has (clean .path) $paths }}
The path {{ .path }} in tieredstore.levels is used by another volume. Choose another one.
{{- end }}
{{- $directory := print (trimSuffix "/" (clean .path)) "/" }}
{{- if hasPrefix $directory "/opt/alluxio/" }}
The path {{ .path }} in tieredstore.levels would hide the program in /opt/alluxio. Choose another one.
{{- end }}
{{- range $.Values.mounts }}
{{- if and (hasPrefix (print (clean .path) "/") $directory) (ne (print (clean .path) "/") $directory) }}
The path {{ clean $directory }} in tieredstore.levels is inside {{ .path }} in `mounts`, and would hide a part of it. Choose another one.
{{- end }}
{{- end }}
{{- $paths = append $paths (clean .path) }}
{{- end }}
{{- with dig "limits" "memory" "" (.Values.worker.resources | default dict) }}
{{- $neededMi := add $memoryMi 512 }}
{{- if lt (int64 (include "alluxio.bytes" (list . 1000))) (mul $neededMi 1048576) }}
worker.resources.limits.memory is {{ . }}, but a worker needs {{ $neededMi }}Mi: {{ $memoryMi }}Mi for its memory tier and 512Mi for its processes. Raise the limit, or lower the quota in tieredstore.levels.
{{- end }}
{{- end }}
{{- end }}

{{/* Kubernetes accepts a StatefulSet with most of these mistakes, and then cannot create or start its pods. */}}
{{- define "alluxio.checkPods" -}}
{{- if regexMatch "[:@][^/]*$" .Values.image }}
image is {{ .Values.image }}, which includes a tag or a digest. Put that into imageTag, as TAG or TAG@sha256:DIGEST.
{{- end }}
{{- range .Values.mounts }}
{{- if hasPrefix (print (clean .path) "/") (clean $.Values.journal.folder) }}
journal.folder is inside {{ .path }} in `mounts`, and would hide a part of it. Choose another one.
{{- end }}
{{- end }}
{{- $claims := list }}
{{- $paths := list "/tmp" "/etc/alluxio" "/var/lib/alluxio" }}
{{- range append (.Values.mounts | default list) (dict "name" "" "path" .Values.journal.folder) }}
{{- if has .name $claims }}
The claim {{ .name }} is in `mounts` twice, so the pods would not start. Mount it once.
{{- end }}
{{- if has (clean .path) $paths }}
The path {{ .path }} in `mounts` or journal.folder is used by another volume. Choose another one.
{{- end }}
{{- if hasPrefix (print (trimSuffix "/" (clean .path)) "/") "/opt/alluxio/" }}
The path {{ .path }} in `mounts` or journal.folder would hide the program in /opt/alluxio. Choose another one.
{{- end }}
{{- $claims = append $claims .name }}
{{- $paths = append $paths (clean .path) }}
{{- end }}
{{- range $role := list "master" "worker" "proxy" }}
{{- $own := get $.Values $role }}
{{- $ports := list }}
{{- range include "alluxio.ports" (list $ $role) | fromJson }}{{ $ports = append $ports (int .) }}{{ end }}
{{- if ne (len $ports) (len (uniq $ports)) }}
{{ $role }}.ports has a number twice. Give each port its own.
{{- end }}
{{- $resources := $own.resources | default dict }}
{{- $request := get ($resources.requests | default dict) "memory" }}
{{- $limit := get ($resources.limits | default dict) "memory" }}
{{- if and $request $limit (gt (int64 (include "alluxio.bytes" (list $request 1000))) (int64 (include "alluxio.bytes" (list $limit 1000)))) }}
{{ $role }}.resources.requests.memory is {{ $request }}, more than the limit of {{ $limit }}. Set both.
{{- end }}
{{- range $probe := list "startupProbe" "livenessProbe" }}
{{- if gt (int (get (get $own $probe | default dict) "successThreshold")) 1 }}
{{ $role }}.{{ $probe }}.successThreshold has to be 1 in Kubernetes. Remove it.
{{- end }}
{{- end }}
{{- range $kind := list "secrets" "configmaps" }}
{{- $folders := values (get (get $.Values $kind | default dict) $role | default dict) }}
{{- if ne (len $folders) (len (uniq $folders)) }}
{{ $kind }}.{{ $role }} has a folder twice. Give each entry its own.
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Whether the release has network policies; "" for no. The reused values of an older chart do not say. */}}
{{- define "alluxio.hasNetworkPolicy" -}}
{{ if ne (toString (.Values.networkPolicy).enabled) "false" }}yes{{ end }}
{{- end }}

{{/* Callers that the other values imply, and whose packets the network policies would drop without a word. */}}
{{- define "alluxio.checkCallers" -}}
{{- if include "alluxio.hasNetworkPolicy" . }}
{{- $clients := toJson (.Values.networkPolicy).clients }}
{{- range $role := list "master" "worker" "proxy" }}
{{- $own := get $.Values $role }}
{{- if and $own.hostNetwork (or (ne $role "proxy") $own.enabled) (not (regexMatch "[/*]" $clients)) }}
{{ $role }}.hostNetwork is set, so these pods call from the addresses of their nodes. Add the nodes' network, such as 10.0.0.0/16, to networkPolicy.clients.
{{- end }}
{{- end }}
{{- if and .Values.proxy.enabled (ne .Values.proxy.service.type "ClusterIP") (not (regexMatch "[/*]" (print $clients (toJson (.Values.networkPolicy).s3)))) }}
proxy.service.type is {{ .Values.proxy.service.type }}, but no caller outside Kubernetes is admitted. Add the networks of the callers and of the nodes, or "*", to networkPolicy.s3.
{{- end }}
{{- end }}
{{- end }}

{{/* Values of Alluxio's chart without a counterpart here. They are accepted while they are empty or switched off. */}}
{{- define "alluxio.checkOfficialValues" -}}
{{- $java := "there is no Java; put -D options into `properties`" -}}
{{- $jobs := "masters and workers run the jobs themselves" -}}
{{- $reasons := dict
  "jvmOptions" $java
  "jobMaster" $jobs
  "jobWorker" $jobs
  "metastore" "the metadata store is on the journal's volume, whose size is journal.size"
  "fuse.enabled" "pods get folders from the CSI driver (csi.enabled)"
  "fuse.clientEnabled" "pods get folders from the CSI driver (csi.enabled)"
  "worker.fuseEnabled" "pods get folders from the CSI driver (csi.enabled)"
  "logserver.enabled" "processes log to standard output"
  "hub.enabled" "the masters serve the status pages"
  "shortCircuit.enabled" "clients in other pods read through the network"
  "journal.format.runFormat" "a new cluster is formatted automatically, and an existing one never"
  "journal.ufsType" "the journal is always EMBEDDED"
  "journal.medium" "the journal is always on a persistent volume"
-}}
{{- range list "ConsoleSink" "CsvSink" "JmxSink" "GraphiteSink" "Slf4jSink" }}
{{- $_ := set $reasons (printf "metrics.%s.enabled" .) "metrics are served to Prometheus only" }}
{{- end }}
{{- range $role := list "master" "worker" "proxy" }}
{{- $_ := set $reasons (print $role ".jvmOptions") $java }}
{{- $_ = set $reasons (print $role ".args") "the chart sets the command; use `properties` or `env`" }}
{{- $_ = set $reasons (print $role ".hostPID") "no process needs to see those of the node" }}
{{- range list "shareProcessNamespace" "extraContainers" "extraServicePorts" }}
{{- $_ = set $reasons (print $role "." .) "a pod has one container" }}
{{- end }}
{{- range list "extraVolumes" "extraVolumeMounts" }}
{{- $_ = set $reasons (print $role "." .) "use `mounts`, `secrets` or `configmaps`" }}
{{- end }}
{{- end }}
{{- range $name, $reason := $reasons }}
{{- $value := $.Values.AsMap }}
{{- range splitList "." $name }}{{ $value = get ($value | default dict) . }}{{ end }}
{{- if $value }}
{{ $name }} is a value of Alluxio's chart that is not supported: {{ $reason }}. Remove it.
{{- end }}
{{- end }}
{{- range $role := list "master" "worker" }}
{{- if eq (toString (get (get $.Values $role) "enabled")) "false" }}
{{ $role }}.enabled=false is not supported: a release always has masters and workers. Remove it.
{{- end }}
{{- end }}
{{- if gt (int (.Values.master.replicas | default 1)) 1 }}
master.replicas is not supported. Set master.count to the number of masters.
{{- end }}
{{- end }}
