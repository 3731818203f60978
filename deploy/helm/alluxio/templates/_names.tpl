{{/* Names, labels and addresses. A template that takes a list gets the chart's context and a role. */}}

{{- define "alluxio.name" -}}
{{ .Values.fullnameOverride | default .Release.Name }}
{{- end }}

{{- define "alluxio.selector" -}}
{{- $ := index . 0 -}}
app.kubernetes.io/name: alluxio
app.kubernetes.io/instance: {{ $.Release.Name | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{/* Name, namespace and labels of the object NAME-ROLE. */}}
{{- define "alluxio.metadata" -}}
{{- $ := index . 0 -}}
name: {{ include "alluxio.name" $ }}-{{ index . 1 }}
namespace: {{ $.Release.Namespace | quote }}
labels:
  {{- include "alluxio.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ $.Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ $.Release.Service }}
{{- end }}

{{/* The name of a role's service; the names of its pods are below it. */}}
{{- define "alluxio.domain" -}}
{{- $ := index . 0 -}}
{{ include "alluxio.name" $ }}-{{ index . 1 }}.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}
{{- end }}

{{/* host:port of all masters; takes the context and the name of a port. */}}
{{- define "alluxio.masters" -}}
{{- $ := index . 0 -}}
{{- $port := int (get $.Values.master.ports (index . 1)) -}}
{{- $found := list -}}
{{- range until (int $.Values.master.count) -}}
{{- $found = append $found (printf "%s-master-%d.%s:%d" (include "alluxio.name" $) . (include "alluxio.domain" (list $ "master")) $port) -}}
{{- end -}}
{{ join "," $found }}
{{- end }}
