{{/* The parts that the pods of all roles share. Each template takes the chart's context and a role. */}}

{{- define "alluxio.podMetadata" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
{{- $own := get $.Values $role -}}
{{- $annotations := dict -}}
{{- if and $.Values.metrics.enabled (ne $role "proxy") -}}
{{- $annotations = dict "prometheus.io/scrape" "true" "prometheus.io/port" (toString (int $own.ports.web)) "prometheus.io/path" "/metrics" -}}
{{- if ($.Values.secure).enabled }}{{ $_ := set $annotations "prometheus.io/scheme" "https" }}{{ end -}}
{{- $annotations = mergeOverwrite $annotations ($.Values.metrics.podAnnotations | default dict) -}}
{{- end -}}
{{- /* A changed configuration changes the checksum, which restarts the pods of this role. */ -}}
{{- $checksum := dict "checksum/configuration" (include "alluxio.files" . | sha256sum) -}}
{{- $_ := set $annotations "kubectl.kubernetes.io/default-container" (trimPrefix "csi-" $role) -}}
labels:
  {{- merge (include "alluxio.selector" . | fromYaml) ($own.podLabels | default dict) | toYaml | nindent 2 }}
annotations:
  {{- mergeOverwrite $annotations ($own.podAnnotations | default dict) $checksum | toYaml | nindent 2 }}
{{- end }}

{{/* Who runs a pod, and on which nodes. */}}
{{- define "alluxio.podSettings" -}}
{{- $ := index . 0 -}}
{{- $own := get $.Values (index . 1) -}}
# The variables of a service called alluxio-… would be read as properties.
enableServiceLinks: false
automountServiceAccountToken: false
securityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
  {{- range $field, $id := dict "runAsUser" $.Values.user "runAsGroup" $.Values.group "fsGroup" $.Values.fsGroup }}
  {{- if not (kindIs "invalid" $id) }}
  {{ $field }}: {{ int64 $id }}
  {{- end }}
  {{- end }}
  # Otherwise every start would visit all files of a shared under storage.
  fsGroupChangePolicy: OnRootMismatch
{{- with $own.serviceAccount | default $.Values.serviceAccount }}
serviceAccountName: {{ quote . }}
{{- end }}
{{- with $.Values.imagePullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- $more := dict
  "nodeSelector" (merge dict ($own.nodeSelector | default dict) ($.Values.nodeSelector | default dict))
  "tolerations" (concat ($own.tolerations | default list) ($.Values.tolerations | default list))
  "hostAliases" $.Values.hostAliases
  "priorityClassName" $own.priorityClassName
}}
{{- range $field, $value := $more }}
{{- if $value }}
{{ $field }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The network of a server's pod, and its distance to the other pods of its role. */}}
{{- define "alluxio.placement" -}}
{{- $ := index . 0 -}}
{{- $own := get $.Values (index . 1) -}}
{{- $peers := dict "matchLabels" (include "alluxio.selector" . | fromYaml) -}}
{{- $node := dict "labelSelector" $peers "topologyKey" "kubernetes.io/hostname" -}}
{{- $zone := dict "labelSelector" $peers "topologyKey" "topology.kubernetes.io/zone" -}}
{{- $apart := dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $node) (dict "weight" 50 "podAffinityTerm" $zone)) -}}
{{- $affinity := deepCopy ($own.affinity | default dict) -}}
{{- $given := $affinity.podAntiAffinity | default dict -}}
{{- if eq (index . 1) "worker" -}}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" -}}
{{- range $.Values.tieredstore.levels -}}
{{- if eq .type "hostPath" }}{{ $_ := set $given $required (append (get $given $required | default list) $node | uniq) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $_ := set $affinity "podAntiAffinity" ($given | default $apart) -}}
affinity:
  {{- toYaml $affinity | nindent 2 }}
{{- with $own.topologySpreadConstraints }}
topologySpreadConstraints: {{ toJson . }}
{{- end }}
{{- if $own.hostNetwork }}
hostNetwork: true
{{- end }}
dnsPolicy: {{ $own.dnsPolicy | default (ternary "ClusterFirstWithHostNet" "ClusterFirst" (not (empty $own.hostNetwork))) }}
{{- end }}

{{- define "alluxio.image" -}}
image: {{ printf "%s:%s" .Values.image (include "alluxio.text" (.Values.imageTag | default .Chart.AppVersion)) | quote }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
# `kubectl describe pod` then shows why a process ended.
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* Everything of a server's container but its name, command, ports and probes. */}}
{{- define "alluxio.container" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
{{- $own := get $.Values $role -}}
{{ include "alluxio.image" $ }}
resources: {{ toJson ($own.resources | default dict) }}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  {{- if ne $role "proxy" }}
  - name: ALLUXIO_{{ upper $role }}_HOSTNAME
    value: $(POD_NAME).{{ include "alluxio.domain" . }}
  {{- end }}
  {{- if ne $role "master" }}
  - name: ALLUXIO_LOCALITY_NODE
    valueFrom: {fieldRef: {fieldPath: status.hostIP}}
  {{- end }}
  {{- if not ($own.env).ALLUXIO_CONF_DIR }}
  - {{ include "alluxio.keptConfiguration" $ }}
  {{- end }}
  {{- range $name, $value := $own.env }}
  - name: {{ quote $name }}
    {{- /* Kubernetes replaces $(NAME), and reads $$ as $. */}}
    value: {{ include "alluxio.text" $value | replace "$" "$$" | toJson }}
  {{- end }}
{{- with concat (ternary list ($.Values.envFrom | default list) (eq $role "proxy")) ($own.envFrom | default list) }}
envFrom: {{ toJson . }}
{{- end }}
volumeMounts:
  {{- include "alluxio.clientMounts" . | nindent 2 }}
  {{- if eq $role "proxy" }}
  {{- if $own.keysSecret }}
  - {name: keys, mountPath: /etc/alluxio-keys, readOnly: true}
  {{- end }}
  {{- else }}
  {{- range $number, $mount := $.Values.mounts }}
  - {name: mount-{{ $number }}, mountPath: {{ quote $mount.path }}}
  {{- end }}
  {{- end }}
  {{- if eq $role "master" }}
  - {name: journal, mountPath: {{ quote $.Values.journal.folder }}}
  {{- else if eq $role "worker" }}
  {{- range include "alluxio.directories" $ | fromJsonArray }}
  - {name: {{ .name }}, mountPath: {{ quote .path }}}
  {{- end }}
  {{- end }}
{{- end }}

{{/*
The init container that copies a pod's configuration once; takes the context and the resources of the main container.

An upgrade changes the files in /etc/alluxio of all pods at once. That is right for certificates. But with a wrong
property, no old pod could restart its container or drain its worker. The copy is in memory, like the Secret, since
properties may contain credentials. Init containers can run again, so an existing copy is never replaced.
*/}}
{{- define "alluxio.keepConfiguration" -}}
- name: keep-configuration
  command:
    - sh
    - -ec
    - |
      cd /etc/alluxio-kept
      for file in log.properties alluxio-site.properties; do
        if [ ! -e $file ]; then cp -f /etc/alluxio/$file .new; mv .new $file; fi
      done
  {{- include "alluxio.image" (index . 0) | nindent 2 }}
  resources: {{ toJson (index . 1 | default dict) }}
  volumeMounts:
    - {name: configuration, mountPath: /etc/alluxio, readOnly: true}
    - {name: kept, mountPath: /etc/alluxio-kept}
{{- end }}

{{/* The variable that selects the copy. While there is none, a process falls back to /etc/alluxio. */}}
{{- define "alluxio.keptConfiguration" -}}
{name: ALLUXIO_CONF_DIR, value: /etc/alluxio-kept}
{{- end }}

{{/* What any command needs: the configuration, certificates, and folders to write to. */}}
{{- define "alluxio.clientMounts" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
- {name: configuration, mountPath: /etc/alluxio, readOnly: true}
- {name: kept, mountPath: /etc/alluxio-kept, readOnly: true}
- {name: home, mountPath: /var/lib/alluxio}
- {name: tmp, mountPath: /tmp}
{{- include "alluxio.secureMounts" . }}
{{- range $name, $folder := get ($.Values.secrets | default dict) $role | default dict }}
- {name: secret-{{ sha256sum $name | trunc 8 }}, mountPath: {{ print "/secrets/" $folder | quote }}, readOnly: true}
{{- end }}
{{- range $name, $folder := get ($.Values.configmaps | default dict) $role | default dict }}
- {name: config-{{ sha256sum $name | trunc 8 }}, mountPath: {{ print "/configmaps/" $folder | quote }}, readOnly: true}
{{- end }}
{{- end }}

{{- define "alluxio.clientVolumes" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
- name: configuration
  secret:
    secretName: {{ include "alluxio.name" $ }}-{{ if has "check" (slice . 2) }}check-{{ end }}{{ $role }}
    defaultMode: {{ include "alluxio.secretMode" $ }}
    {{- /* A hook may run before the chart's objects exist. */}}
    optional: {{ has "hook" (slice . 2) }}
- {name: kept, emptyDir: {medium: Memory}}
- {name: home, emptyDir: {}}
- {name: tmp, emptyDir: {}}
{{- include "alluxio.secureVolumes" . }}
{{- range $name, $folder := get ($.Values.secrets | default dict) $role | default dict }}
- name: secret-{{ sha256sum $name | trunc 8 }}
  secret: {secretName: {{ quote $name }}, defaultMode: {{ include "alluxio.secretMode" $ }}}
{{- end }}
{{- range $name, $folder := get ($.Values.configmaps | default dict) $role | default dict }}
- name: config-{{ sha256sum $name | trunc 8 }}
  configMap: {name: {{ quote $name }}}
{{- end }}
{{- end }}

{{/* The files of a Secret belong to root and to fsGroup: mode 440 with that group, else 444. */}}
{{- define "alluxio.secretMode" -}}
{{ ternary 292 288 (kindIs "invalid" .Values.fsGroup) }}
{{- end }}

{{- define "alluxio.sharedVolumes" -}}
{{- range $number, $mount := .Values.mounts }}
- name: mount-{{ $number }}
  persistentVolumeClaim: {claimName: {{ quote $mount.name }}}
{{- end }}
{{- end }}

{{- define "alluxio.keysVolume" -}}
{{- if .Values.proxy.keysSecret }}
- name: keys
  secret:
    secretName: {{ quote .Values.proxy.keysSecret }}
    defaultMode: {{ include "alluxio.secretMode" . }}
    items: [{key: keys, path: keys}]
{{- end }}
{{- end }}

{{- define "alluxio.masterClaims" -}}
- metadata:
    name: journal
  spec:
    accessModes: {{ toJson .Values.journal.accessModes }}
    {{- with .Values.journal.storageClass }}
    storageClassName: {{ quote . }}
    {{- end }}
    resources:
      requests:
        storage: {{ quote .Values.journal.size }}
{{- end }}

{{/* Kubernetes has no certificate for mutual TLS, so then a command in the container asks the same pages. */}}
{{- define "alluxio.probes" -}}
{{- $ := index . 0 -}}
{{- $own := get $.Values (index . 1) -}}
{{- $given := include "alluxio.givenProperties" . | fromJson -}}
{{- $hasTls := not (empty (include "alluxio.hasTls" .)) -}}
{{- $isMutual := and $hasTls (eq (lower (toString (get $given "alluxio.network.tls.mutual.enabled"))) "true") -}}
{{- $questions := dict "startupProbe" "live" "livenessProbe" "live" "readinessProbe" "ready" -}}
{{- if eq (index . 1) "proxy" -}}
{{- /* Without a leader all proxies would leave their Service together, and refuse requests that could wait for one. */ -}}
{{- $questions = dict "startupProbe" "ready" "livenessProbe" "live" "readinessProbe" "live" -}}
{{- end -}}
{{- range $probe, $question := $questions }}
{{ $probe }}:
  {{- if $isMutual }}
  exec:
    command: [python, -P, -m, pyalluxio.processes.container_health, {{ $question }}]
  {{- else }}
  httpGet: {path: /health/{{ $question }}, port: web, scheme: {{ ternary "HTTPS" "HTTP" $hasTls }}}
  {{- end }}
  {{- range $field, $number := get $own $probe | default dict }}
  {{ $field }}: {{ int $number }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The pod of one command, with the masters' configuration; takes the context and the command's arguments. */}}
{{- define "alluxio.commandPod" -}}
{{- $ := index . 0 -}}
restartPolicy: Never
{{ include "alluxio.podSettings" (list $ "master") }}
containers:
  - name: command
    args: {{ toJson (index . 1) }}
    {{- include "alluxio.image" $ | nindent 4 }}
    resources: {{ include "alluxio.commandResources" $ }}
    volumeMounts:
      {{- include "alluxio.clientMounts" (list $ "master") | nindent 6 }}
volumes:
  {{- include "alluxio.clientVolumes" (list $ "master" "hook") | nindent 2 }}
{{- end }}

{{- define "alluxio.commandResources" -}}
{requests: {cpu: 100m, memory: 128Mi}, limits: {memory: 512Mi}}
{{- end }}

{{/* The spec of a hook's Job, up to the spec of its pod. A failed one stays for an hour, for its log. */}}
{{- define "alluxio.hookJob" -}}
backoffLimit: 0
activeDeadlineSeconds: 240
ttlSecondsAfterFinished: 3600
template:
  metadata:
    labels:
      {{- include "alluxio.selector" . | nindent 6 }}
{{- end }}
