{{- /*
Switching TLS or secure mode restarts all pods together, so no worker can move its unpersisted files away. Such an
upgrade persists them first, and stops if it cannot.
*/}}
{{- $master := print (include "alluxio.name" .) "-master" }}
{{- $running := and .Release.IsUpgrade (lookup "apps/v1" "StatefulSet" .Release.Namespace $master) }}
{{- $secret := and $running (lookup "v1" "Secret" .Release.Namespace $master) }}
{{- $isSwitched := false }}
{{- if $secret }}
{{- $before := get $secret.data "alluxio-site.properties" | b64dec }}
{{- $after := get (include "alluxio.files" (list . "master") | fromYaml) "alluxio-site.properties" | b64dec }}
{{- range list "network.tls" "network.tls.mutual" "security.secure.mode" }}
{{- $isOn := printf "(?im)^alluxio.%s.enabled=true$" . }}
{{- if ne (regexMatch $isOn $before) (regexMatch $isOn $after) }}{{ $isSwitched = true }}{{ end }}
{{- end }}
{{- end }}
{{- if $isSwitched }}
{{- /* It logs in with the certificates of the running masters, which the new values may no longer name. */}}
{{- $old := $running.spec.template.spec }}
{{- $pod := include "alluxio.commandPod" (list . (list "job" "submit" "--type" "persist" "--src" "/")) | fromYaml }}
{{- $_ := set (first $pod.containers) "volumeMounts" (first $old.containers).volumeMounts }}
{{- $_ = set $pod "volumes" (append $old.volumes (dict "name" "journal" "emptyDir" dict)) }}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "alluxio.metadata" (list . "persist") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "alluxio.hookJob" (list . "persist") | nindent 2 }}
    spec:
      {{- toYaml $pod | nindent 6 }}
{{- end }}
