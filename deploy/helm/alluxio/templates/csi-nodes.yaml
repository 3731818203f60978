{{- if (.Values.csi).enabled }}
{{- $csi := .Values.csi }}
{{- $context := dict "Values" (include "alluxio.csiValues" . | fromJson) "Release" .Release "Chart" .Chart }}
{{- $kubelet := clean $csi.kubeletDir }}
{{- $sockets := printf "%s/plugins/%s" $kubelet $csi.driverName }}
{{- $role := list $context "csi-node" }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "alluxio.metadata" $role | nindent 2 }}
spec:
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 10%}
  selector:
    matchLabels:
      {{- include "alluxio.selector" $role | nindent 6 }}
  template:
    metadata:
      {{- include "alluxio.podMetadata" $role | nindent 6 }}
    spec:
      {{- include "alluxio.csiNodeSettings" $role | nindent 6 }}
      containers:
        - name: node
          args:
            - csi
            - node
            - --endpoint=/csi/csi.sock
            - --mounter=/csi/mounter.sock
            - --name={{ $csi.driverName }}
            - --node-id=$(NODE_NAME)
            {{- if and .Values.secure.enabled .Values.secure.serviceAccounts.enabled }}
            - {{ print "--audience=" (include "alluxio.audience" .) | quote }}
            {{- end }}
          {{- include "alluxio.image" . | nindent 10 }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 256Mi}
          env:
            - name: NODE_NAME
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          volumeMounts:
            - {name: sockets, mountPath: /csi}
            - {name: home, mountPath: /var/lib/alluxio}
        - name: registrar
          args: [--csi-address=/csi/csi.sock, --kubelet-registration-path={{ $sockets }}/csi.sock]
          {{- include "alluxio.csiSidecar" (list . $csi.registrarImage) | nindent 10 }}
          volumeMounts:
            - {name: sockets, mountPath: /csi}
            - {name: registry, mountPath: /registration}
      volumes:
        - {name: sockets, hostPath: {path: {{ quote $sockets }}, type: DirectoryOrCreate}}
        - {name: registry, hostPath: {path: {{ print $kubelet "/plugins_registry" | quote }}, type: Directory}}
        - {name: home, emptyDir: {}}
---
{{- $role = list $context "csi-mounter" }}
apiVersion: apps/v1
kind: DaemonSet
metadata:
  {{- include "alluxio.metadata" $role | nindent 2 }}
spec:
  # The mounts of a node end with this pod, so no upgrade replaces it. It has no probe for the same reason.
  updateStrategy: {type: OnDelete}
  selector:
    matchLabels:
      {{- include "alluxio.selector" $role | nindent 6 }}
  template:
    metadata:
      {{- include "alluxio.podMetadata" $role | nindent 6 }}
    spec:
      {{- include "alluxio.csiNodeSettings" $role | nindent 6 }}
      # A mount looks at the processes of its pod to tell which `close` of a file is the last one.
      hostPID: true
      initContainers:
        {{- include "alluxio.keepConfiguration" (list . $csi.mounterResources) | nindent 8 }}
      containers:
        - name: mounter
          args: [csi, mounter, --endpoint=/csi/mounter.sock, --state=/run/alluxio-csi/mounts]
          {{- $privileged := dict "privileged" true "readOnlyRootFilesystem" true }}
          {{- set (include "alluxio.image" . | fromYaml) "securityContext" $privileged | toYaml | nindent 10 }}
          resources: {{ toJson ($csi.mounterResources | default dict) }}
          env:
            - name: ALLUXIO_LOCALITY_NODE
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
            - {{ include "alluxio.keptConfiguration" . }}
            - {name: TINI_SUBREAPER, value: "1"}
            - {name: TMPDIR, value: /tmp}
          volumeMounts:
            - {name: sockets, mountPath: /csi}
            - {name: pods, mountPath: {{ print $kubelet "/pods" | quote }}, mountPropagation: Bidirectional}
            - {name: state, mountPath: /run/alluxio-csi}
            {{- include "alluxio.clientMounts" $role | nindent 12 }}
      volumes:
        - {name: sockets, hostPath: {path: {{ quote $sockets }}, type: DirectoryOrCreate}}
        - {name: pods, hostPath: {path: {{ print $kubelet "/pods" | quote }}, type: Directory}}
        - {name: state, emptyDir: {medium: Memory}}
        {{- include "alluxio.clientVolumes" $role | nindent 8 }}
{{- end }}
