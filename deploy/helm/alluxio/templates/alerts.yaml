{{- $alerts := .Values.metrics.alerts | default dict }}
{{- if $alerts.enabled }}
{{- $name := include "alluxio.name" . }}
{{- $selector := $alerts.selector | default (printf `namespace="%s",pod=~"%s-(master|worker)-[0-9]+"` .Release.Namespace $name) }}
{{- $spec := .Files.Get "files/alerts.yaml" | fromYaml }}
{{- range $spec.groups }}
{{- range .rules }}
{{- $_ := set . "expr" (replace `job=~"alluxio.*"` $selector .expr) }}
{{- /* Without these labels, Alertmanager would merge the alerts of two releases. */}}
{{- $_ = merge .labels (dict "namespace" $.Release.Namespace "alluxio_cluster" $name) }}
{{- end }}
{{- end }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- merge (include "alluxio.metadata" (list . "alerts") | fromYaml) (dict "labels" ($alerts.labels | default dict)) | toYaml | nindent 2 }}
spec:
  {{- toYaml $spec | nindent 2 }}
{{- end }}
