{{- /*
Switching TLS or secure mode restarts all pods together, so no worker can move its unpersisted files away. Such an
upgrade persists them first, and stops if it cannot. Before secure mode, it also runs files/close_volumes.py.
*/}}
{{- $master := print (include "alluxio.name" .) "-master" }}
{{- $running := and .Release.IsUpgrade (lookup "apps/v1" "StatefulSet" .Release.Namespace $master) }}
{{- $secret := and $running (lookup "v1" "Secret" .Release.Namespace $master) }}
{{- $switched := dict }}
{{- if $secret }}
{{- $before := get $secret.data "alluxio-site.properties" | b64dec }}
{{- $after := get (include "alluxio.files" (list . "master") | fromYaml) "alluxio-site.properties" | b64dec }}
{{- range list "network.tls" "network.tls.mutual" "security.secure.mode" }}
{{- $isOn := printf "(?im)^alluxio.%s.enabled=true$" . }}
{{- if ne (regexMatch $isOn $before) (regexMatch $isOn $after) }}{{ $_ := set $switched . (regexMatch $isOn $after) }}{{ end }}
{{- end }}
{{- end }}
{{- $folders := list }}
{{- if and (get $switched "security.secure.mode") (.Values.csi).enabled }}
{{- range (lookup "v1" "PersistentVolume" "" "").items }}
{{- if eq (dig "metadata" "annotations" "pv.kubernetes.io/provisioned-by" "" .) $.Values.csi.driverName }}
{{- $folders = append $folders .spec.csi.volumeHandle }}
{{- end }}
{{- end }}
{{- end }}
{{- $jobs := list }}
{{- if $switched }}
{{- $jobs = append $jobs (dict "name" "persist" "args" (list "job" "submit" "--type" "persist" "--src" "/")) }}
{{- end }}
{{- if $folders }}
{{- $script := list "python" "-I" "-c" (.Files.Get "files/close_volumes.py") }}
{{- $jobs = append $jobs (dict "name" "close-volumes" "command" $script "args" $folders) }}
{{- end }}
{{- range $number, $job := $jobs }}
{{- /* It logs in with the certificates of the running masters, which the new values may no longer name. */}}
{{- $old := $running.spec.template.spec }}
{{- $pod := include "alluxio.commandPod" (list $ $job.args) | fromYaml }}
{{- $_ := set (first $pod.containers) "volumeMounts" (first $old.containers).volumeMounts }}
{{- with $job.command }}{{ $_ = set (first $pod.containers) "command" . }}{{ end }}
{{- $_ = set $pod "volumes" (append $old.volumes (dict "name" "journal" "emptyDir" dict)) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "alluxio.metadata" (list $ $job.name) | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: {{ add1 $number | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "alluxio.hookJob" (list $ $job.name) | nindent 2 }}
    spec:
      {{- toYaml $pod | nindent 6 }}
{{- end }}
