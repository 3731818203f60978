{{- if (.Values.csi).enabled }}
{{- /* files/keep_mounters.py explains this hook. Its rights exist only while it runs. */}}
{{- $role := list . "keep-mounters" }}
{{- $name := print (include "alluxio.name" .) "-keep-mounters" }}
{{- $mounter := print (include "alluxio.name" .) "-csi-mounter" }}
{{- $annotations := dict
  "helm.sh/hook" "pre-upgrade,pre-rollback"
  "helm.sh/hook-weight" "1"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed"
  "helm.sh/hook-output-log-policy" "hook-succeeded,hook-failed"
}}
{{- $metadata := set (include "alluxio.metadata" $role | fromYaml) "annotations" $annotations }}
apiVersion: v1
kind: ServiceAccount
metadata: {{ toJson $metadata }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {{ toJson $metadata }}
rules:
  - {apiGroups: [apps], resources: [daemonsets], resourceNames: [{{ $mounter }}], verbs: [get]}
  - {apiGroups: [apps], resources: [controllerrevisions], verbs: [list]}
  - {apiGroups: [""], resources: [pods], verbs: [list, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {{ toJson $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
---
{{- $_ := set $annotations "helm.sh/hook-weight" "2" }}
apiVersion: batch/v1
kind: Job
metadata: {{ toJson $metadata }}
spec:
  {{- include "alluxio.hookJob" $role | nindent 2 }}
    spec:
      restartPolicy: Never
      {{- $account := dict "serviceAccountName" $name "automountServiceAccountToken" true }}
      {{- mergeOverwrite (include "alluxio.podSettings" (list . "master") | fromYaml) $account | toYaml | nindent 6 }}
      containers:
        - name: command
          command: [python, -I, -c, {{ .Files.Get "files/keep_mounters.py" | toJson }}]
          args: [{{ quote .Release.Namespace }}, {{ $mounter }}]
          {{- include "alluxio.image" . | nindent 10 }}
          resources: {{ include "alluxio.commandResources" . }}
{{- end }}
