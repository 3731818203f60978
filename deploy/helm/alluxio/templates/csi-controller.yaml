{{- if (.Values.csi).enabled }}
{{- $csi := .Values.csi }}
{{- $role := list (dict "Values" (include "alluxio.csiValues" . | fromJson) "Release" .Release "Chart" .Chart) "csi-controller" }}
{{- $metadata := include "alluxio.metadata" $role | fromYaml }}
{{- $clusterRole := printf "%s.%s" $metadata.name .Release.Namespace }}
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: {{ quote $csi.driverName }}
  labels: {{ toJson $metadata.labels }}
spec:
  attachRequired: false
  # Otherwise the kubelet would change the group of every file for each pod.
  fsGroupPolicy: None
  # Not Ephemeral, with which every author of a pod could name any folder.
  volumeLifecycleModes: [Persistent]
  # The repeated calls renew tokens, and replace mounts that have died.
  requiresRepublish: true
  {{- if and .Values.secure.enabled .Values.secure.serviceAccounts.enabled }}
  tokenRequests:
    - audience: {{ include "alluxio.audience" . | quote }}
  {{- end }}
{{- if $csi.storageClass.enabled }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ include "alluxio.name" . }}
  labels: {{ toJson $metadata.labels }}
provisioner: {{ quote $csi.driverName }}
parameters: {{ toJson ($csi.storageClass.parameters | default dict) }}
reclaimPolicy: {{ $csi.storageClass.reclaimPolicy }}
mountOptions: {{ toJson ($csi.storageClass.mountOptions | default list) }}
{{- end }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "alluxio.metadata" $role | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $clusterRole }}
  labels: {{ toJson $metadata.labels }}
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [events], verbs: [list, watch, create, update, patch]}
  - {apiGroups: [""], resources: [nodes], verbs: [get, list, watch]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, csinodes], verbs: [get, list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $clusterRole }}
  labels: {{ toJson $metadata.labels }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $clusterRole }}}
subjects:
  - {kind: ServiceAccount, name: {{ $metadata.name }}, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "alluxio.metadata" $role | nindent 2 }}
spec:
  # Only new and deleted claims wait while it is replaced.
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "alluxio.selector" $role | nindent 6 }}
  template:
    metadata:
      {{- include "alluxio.podMetadata" $role | nindent 6 }}
    spec:
      {{- include "alluxio.podSettings" $role | nindent 6 }}
      {{- $resources := fromYaml "{requests: {cpu: 50m, memory: 128Mi}, limits: {memory: 512Mi}}" }}
      initContainers:
        {{- include "alluxio.keepConfiguration" (list . $resources) | nindent 8 }}
      containers:
        - name: controller
          args: [csi, controller, --endpoint, /csi/csi.sock, --name, {{ quote $csi.driverName }}]
          {{- include "alluxio.image" . | nindent 10 }}
          resources: {{ toJson $resources }}
          env:
            - {{ include "alluxio.keptConfiguration" . }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            {{- include "alluxio.clientMounts" $role | nindent 12 }}
        - name: provisioner
          # The metadata has the claim's namespace, whose service accounts get access.
          args: [--csi-address=/csi/csi.sock, --extra-create-metadata, --timeout=60s]
          {{- include "alluxio.csiSidecar" (list . $csi.provisionerImage) | nindent 10 }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: api, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        - {name: socket, emptyDir: {}}
        - name: api
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
        {{- include "alluxio.clientVolumes" $role | nindent 8 }}
{{- end }}
