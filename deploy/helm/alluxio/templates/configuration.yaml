{{- include "alluxio.check" . }}
{{- $authority := dict }}
{{- if and (.Values.secure).enabled (not .Values.secure.nodeSecret) }}
{{- $authority = include "alluxio.authority" . | fromJson }}
---
# No pod mounts this. It outlives the release, so that users' certificates work with the next installation.
apiVersion: v1
kind: Secret
metadata:
  {{- include "alluxio.metadata" (list . "authority") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  ca.pem: {{ b64enc $authority.Cert }}
  ca.key: {{ b64enc $authority.Key }}
{{- end }}
{{- $contexts := dict "master" . "worker" . }}
{{- if .Values.proxy.enabled }}{{ $_ := set $contexts "proxy" . }}{{ end }}
{{- if (.Values.csi).enabled }}
{{- $csi := dict "Values" (include "alluxio.csiValues" . | fromJson) "Release" .Release "Chart" .Chart }}
{{- range list "csi-controller" "csi-mounter" }}{{ $_ := set $contexts . $csi }}{{ end }}
{{- end }}
{{- range $role, $context := $contexts }}
{{- $entries := include "alluxio.files" (list $context $role) | fromYaml }}
{{- if and ($.Values.secure).enabled (eq $role "csi-mounter") }}
{{- $_ := set $entries "ca.crt" (or $authority.Cert (include "alluxio.givenAuthority" $) | b64enc) }}
{{- else if $authority }}
{{- $entries = merge $entries (include "alluxio.certificate" (list $context $role $authority) | fromYaml) }}
{{- end }}
---
# A Secret, since properties may contain credentials.
{{ include "alluxio.checkedSecret" (list $context $role $entries) }}
{{- end }}
---
# For the pods of jobs: mount it at /etc/alluxio. The masters send all other properties.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "alluxio.metadata" (list . "client") | nindent 2 }}
data:
  alluxio-site.properties: |
    alluxio.master.rpc.addresses={{ include "alluxio.masters" (list . "rpc") }}
    {{- if (.Values.secure).enabled }}
    alluxio.network.tls.enabled=true
    alluxio.network.tls.ca.path=/etc/alluxio/ca.crt
    {{- if .Values.secure.serviceAccounts.enabled }}
    alluxio.security.token.file=/etc/alluxio-token/token
    {{- end }}
  ca.crt: {{ if $authority }}{{ toJson $authority.Cert }}{{ else }}{{ include "alluxio.givenAuthority" . | toJson }}{{ end }}
    {{- end }}
