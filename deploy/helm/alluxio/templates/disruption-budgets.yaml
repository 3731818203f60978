{{- range $role := list "master" "worker" "proxy" }}
{{- if or (ne $role "proxy") $.Values.proxy.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "alluxio.metadata" (list $ $role) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "alluxio.selector" (list $ $role) | nindent 6 }}
{{- end }}
{{- end }}
