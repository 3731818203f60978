{{- /*
Outside secure mode, whoever reaches a master is trusted. So the first policy closes all pods of the release to other
namespaces, and each further one opens some ports. Hooks and the CSI driver run in the release's namespace, and
Kubernetes always admits a pod's own node, from which the probes come.
*/}}
{{- if include "alluxio.hasNetworkPolicy" . }}
{{- $named := .Values.networkPolicy | default dict }}
{{- $release := omit (include "alluxio.selector" (list . "all") | fromYaml) "app.kubernetes.io/component" }}
{{- $policies := list
  (dict "name" "clients" "callers" (prepend ($named.clients | default list) .Release.Namespace))
  (dict "name" "s3" "callers" $named.s3 "roles" (list "proxy"))
  (dict "name" "monitoring" "callers" $named.monitoring "roles" (list "master" "worker"))
}}
{{- range $policy := $policies }}
{{- if $policy.callers }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "alluxio.metadata" (list $ $policy.name) | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{ toJson $release }}
    {{- with $policy.roles }}
    matchExpressions: [{key: app.kubernetes.io/component, operator: In, values: {{ toJson . }}}]
    {{- end }}
  policyTypes: [Ingress]
  ingress:
    {{- $rule := dict }}
    {{- if $policy.roles }}{{ $_ := set $rule "ports" (list (dict "port" "web")) }}{{ end }}
    {{- /* A rule without `from` admits everybody. */}}
    {{- if not (has "*" $policy.callers) }}
    {{- $peers := list }}
    {{- range $policy.callers }}
    {{- $namespace := dict "namespaceSelector" (dict "matchLabels" (dict "kubernetes.io/metadata.name" .)) }}
    {{- $peers = append $peers (ternary (dict "ipBlock" (dict "cidr" .)) $namespace (contains "/" .)) }}
    {{- end }}
    {{- $_ := set $rule "from" $peers }}
    {{- end }}
    - {{ toJson $rule }}
{{- end }}
{{- end }}
{{- end }}
