{{- include "alluxio.check" . }}
{{- range $role := list "master" "worker" "proxy" }}
{{- if or (ne $role "proxy") $.Values.proxy.enabled }}
---
# A Secret, since properties may contain credentials.
apiVersion: v1
kind: Secret
metadata:
  {{- include "alluxio.metadata" (list $ $role) | nindent 2 }}
data:
  {{- include "alluxio.files" (list $ $role) | nindent 2 }}
{{- end }}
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
