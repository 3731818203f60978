{{/* The checks that stop an upgrade before it changes anything. */}}

{{/*
A role's Secret; takes the context, the role and the Secret's entries. An upgrade first puts them into a hook's Secret,
and runs the checks of a starting process on them, with the new image and the role's variables and files.

An installation has no such hook: it endangers nothing, and the Secrets that its pods need may be created with it.
*/}}
{{- define "alluxio.checkedSecret" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "alluxio.metadata" (list $ $role) | nindent 2 }}
data: {{ toJson (index . 2) }}
{{- /* The mounters have the same properties as the controller. */}}
{{- if and $.Release.IsUpgrade (ne $role "csi-mounter") }}
{{- $check := list $ (print "check-" $role) }}
{{- $metadata := include "alluxio.metadata" $check | fromYaml }}
{{- $_ := set $metadata "annotations" (dict
  "helm.sh/hook" "pre-upgrade"
  "helm.sh/hook-weight" "-2"
  "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded"
  "helm.sh/hook-output-log-policy" (ternary "hook-failed" "hook-succeeded,hook-failed" (eq $role "csi-controller"))
) }}
{{- /* An uninstall does not delete failed hooks, but it deletes this owner. */}}
{{- with (lookup "v1" "ConfigMap" $.Release.Namespace (print (include "alluxio.name" $) "-client")).metadata }}
{{- $_ := set $metadata "ownerReferences" (list (dict "apiVersion" "v1" "kind" "ConfigMap" "name" .name "uid" .uid)) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata: {{ toJson $metadata }}
data: {{ toJson (index . 2) }}
---
{{- $_ = set $metadata.annotations "helm.sh/hook-weight" "-1" }}
apiVersion: batch/v1
kind: Job
metadata: {{ toJson $metadata }}
spec:
  {{- include "alluxio.hookJob" $check | nindent 2 }}
    spec:
      {{- include "alluxio.checkPod" (list $ $role "check") | nindent 6 }}
{{- end }}
{{- end }}

{{/* A pod like the role's first one, with empty folders in place of the journal and the cache. */}}
{{- define "alluxio.checkPod" -}}
{{- $ := index . 0 -}}
{{- $role := index . 1 -}}
{{- $settings := include "alluxio.podSettings" . | fromYaml -}}
{{- $container := include "alluxio.image" $ | fromYaml -}}
{{- $volumes := include "alluxio.clientVolumes" . -}}
{{- if eq $role "csi-controller" -}}
{{- /* The upgrade may be the one that creates its service account. Every command refuses invalid values. */ -}}
{{- $_ := unset $settings "serviceAccountName" -}}
{{- $_ = set $container "args" (list "conf" "get" "alluxio.master.rpc.addresses") -}}
{{- $_ = set $container "volumeMounts" (include "alluxio.clientMounts" . | fromYamlArray) -}}
{{- else -}}
{{- $container = set (include "alluxio.container" . | fromYaml) "args" (list "process" "check" $role) -}}
{{- $podName := dict "name" "POD_NAME" "value" (printf "%s-%s-0" (include "alluxio.name" $) $role) -}}
{{- $_ := set $container "env" (prepend (rest $container.env) $podName) -}}
{{- $volumes = print $volumes (include (ternary "alluxio.keysVolume" "alluxio.sharedVolumes" (eq $role "proxy")) $) -}}
{{- end -}}
{{- $_ := set $container "name" "command" -}}
{{- $_ = set $container "resources" (include "alluxio.commandResources" $ | fromYaml) -}}
restartPolicy: Never
{{ toYaml $settings }}
containers:
  {{- list $container | toYaml | nindent 2 }}
volumes:
  {{- $volumes | nindent 2 }}
  {{- range $container.volumeMounts }}
  {{- if regexMatch "^(journal|tier)" .name }}
  - {name: {{ .name }}, emptyDir: {}}
  {{- end }}
  {{- end }}
{{- end }}

{{/*
Like the checks of _checks.tpl, the following write one line for each problem. Kubernetes refuses a changed storage
class or claim, too, but only while Helm applies all other changes.
*/}}

{{- define "alluxio.checkStorageClass" -}}
{{- $csi := .Values.csi | default dict }}
{{- if and .Release.IsUpgrade $csi.enabled ($csi.storageClass).enabled }}
{{- $name := include "alluxio.name" . }}
{{- with lookup "storage.k8s.io/v1" "StorageClass" "" $name }}
{{- $class := $csi.storageClass }}
{{- $steps := printf "Kubernetes cannot change a storage class. Run `kubectl delete storageclass %s`, which leaves volumes and claims alone, and repeat the upgrade." $name }}
{{- if ne .reclaimPolicy $class.reclaimPolicy }}
csi.storageClass.reclaimPolicy is {{ $class.reclaimPolicy }}, but was {{ .reclaimPolicy }}. {{ $steps }} Existing volumes keep {{ .reclaimPolicy }} until you run `kubectl patch pv VOLUME -p '{{ dict "spec" (dict "persistentVolumeReclaimPolicy" $class.reclaimPolicy) | toJson }}'`.
{{- end }}
{{- $before := toJson (.parameters | default dict) }}
{{- $after := toJson ($class.parameters | default dict) }}
{{- if ne $before $after }}
csi.storageClass.parameters is {{ $after }}, but was {{ $before }}. {{ $steps }}
{{- end }}
{{- if ne .provisioner $csi.driverName }}
csi.driverName is {{ $csi.driverName }}, but existing volumes have the driver {{ .provisioner }}. Keep the name, or first stop using them and upgrade with csi.enabled=false.
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The claims of a StatefulSet as text that can be compared: Kubernetes writes 1024Mi as 1Gi, and 1.1Gi in thousandths. */}}
{{- define "alluxio.describeClaims" -}}
{{- $claims := list -}}
{{- range . -}}
{{- $size := toString .spec.resources.requests.storage -}}
{{- $bytes := include "alluxio.bytes" (list (regexReplaceAll "[0-9]{3}m$" $size "") 1000) -}}
{{- $claims = append $claims (printf "%s (%s bytes, %s, %s)" .metadata.name $bytes (.spec.storageClassName | default "default class") (join " " .spec.accessModes)) -}}
{{- end -}}
{{ join ", " $claims | default "none" }}
{{- end }}

{{- define "alluxio.checkClaims" -}}
{{- if .Release.IsUpgrade }}
{{- range $role, $value := dict "master" "journal" "worker" "tieredstore.levels" }}
{{- $name := printf "%s-%s" (include "alluxio.name" $) $role }}
{{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $name }}
{{- $before := include "alluxio.describeClaims" .spec.volumeClaimTemplates }}
{{- $after := include "alluxio.describeClaims" (include (printf "alluxio.%sClaims" $role) $ | fromYamlArray) }}
{{- if ne $before $after }}
{{ $value }} changes the claims of {{ $name }} from {{ $before }} to {{ $after }}, which Kubernetes does not allow. Run `kubectl -n {{ $.Release.Namespace }} delete statefulset {{ $name }} --cascade=orphan`, which leaves its pods running, and repeat the upgrade. If it adds a claim, then delete the pods one at a time, from number 0. Existing claims keep their class, and their size until you raise it with `kubectl edit pvc`.
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Under another name, an upgrade would delete the cluster and found an empty one. */}}
{{- define "alluxio.checkName" -}}
{{- $name := include "alluxio.name" . }}
{{- if and .Release.IsUpgrade (not (lookup "apps/v1" "StatefulSet" .Release.Namespace (print $name "-master"))) }}
{{- $selector := include "alluxio.selector" (list . "master") | fromYaml }}
{{- range (lookup "apps/v1" "StatefulSet" .Release.Namespace "").items }}
{{- if deepEqual .spec.selector.matchLabels $selector }}
The name {{ $name }} would replace the cluster by an empty one. Set fullnameOverride to {{ trimSuffix "-master" .metadata.name }}.
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Helm forgets the values that an upgrade does not repeat. These two have no default, so that only `false` turns them off:
without the first the servers trust every caller, and without the second all mounts end.
*/}}
{{- define "alluxio.checkForgottenValues" -}}
{{- if .Release.IsUpgrade }}
{{- $name := include "alluxio.name" . }}
{{- $steps := "Helm forgets values that an upgrade does not repeat. Add it to your file of values: true to keep that, or false to turn it off." }}
{{- $client := (lookup "v1" "ConfigMap" .Release.Namespace (print $name "-client")).data | default dict }}
{{- if and (kindIs "invalid" (.Values.secure).enabled) (hasKey $client "ca.crt") }}
secure.enabled is not set, but the release has secure mode. {{ $steps }}
{{- end }}
{{- if and (kindIs "invalid" (.Values.csi).enabled) (lookup "apps/v1" "DaemonSet" .Release.Namespace (print $name "-csi-mounter")) }}
csi.enabled is not set, but the release has the CSI driver. {{ $steps }}
{{- end }}
{{- end }}
{{- end }}
