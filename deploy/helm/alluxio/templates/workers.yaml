{{- $role := list . "worker" }}
{{- $worker := .Values.worker }}
{{- $directories := include "alluxio.directories" . | fromJsonArray }}
apiVersion: v1
kind: Service
metadata:
  {{- include "alluxio.metadata" $role | nindent 2 }}
spec:
  clusterIP: None
  # Clients use a worker as soon as it has registered, and while it moves its data away.
  publishNotReadyAddresses: true
  selector:
    {{- include "alluxio.selector" $role | nindent 4 }}
  ports:
    {{- range $name, $port := include "alluxio.ports" $role | fromJson }}
    - {name: {{ $name }}, port: {{ int $port }}}
    {{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "alluxio.metadata" $role | nindent 2 }}
spec:
  serviceName: {{ include "alluxio.name" . }}-worker
  replicas: {{ int $worker.count }}
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {partition: 0}
  selector:
    matchLabels:
      {{- include "alluxio.selector" $role | nindent 6 }}
  template:
    metadata:
      {{- include "alluxio.podMetadata" $role | nindent 6 }}
    spec:
      {{- include "alluxio.podSettings" $role | nindent 6 }}
      {{- include "alluxio.placement" $role | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $worker.drainSeconds 30 }}
      initContainers:
        {{- include "alluxio.keepConfiguration" (list . $worker.resources) | nindent 8 }}
      containers:
        - name: worker
          args: [process, run, worker]
          {{- include "alluxio.probes" $role | trim | nindent 10 }}
          {{- include "alluxio.container" $role | nindent 10 }}
          ports:
            {{- range $name, $port := include "alluxio.ports" $role | fromJson }}
            - {name: {{ $name }}, containerPort: {{ int $port }}}
            {{- end }}
          {{- if $worker.drainSeconds }}
          lifecycle:
            # Blocks that exist only here are copied or persisted first.
            preStop:
              exec:
                command:
                  - python
                  - -I
                  - -c
                  - {{ .Files.Get "files/drain_worker.py" | toJson }}
                  - kubernetes.default.svc.{{ .Values.clusterDomain }}
                  - {{ include "alluxio.domain" (list . "master") }}
                  - {{ include "alluxio.domain" $role }}
                  - alluxio
                  - process
                  - remove-worker
                  - --own
                  - --wait={{ int $worker.drainSeconds }}s
          {{- end }}
      volumes:
        {{- include "alluxio.clientVolumes" $role | nindent 8 }}
        {{- include "alluxio.sharedVolumes" . | indent 8 }}
        {{- range $directories }}
        {{- if eq .tier.type "emptyDir" }}
        - name: {{ .name }}
          emptyDir: {medium: {{ ternary "Memory" "" (eq .medium "MEM") | quote }}, sizeLimit: {{ int64 .volumeMi }}Mi}
        {{- else if eq .tier.type "hostPath" }}
        - name: {{ .name }}
          hostPath: {path: {{ quote .path }}, type: Directory}
        {{- end }}
        {{- end }}
  {{- with include "alluxio.workerClaims" . }}
  volumeClaimTemplates:
    {{- trim . | nindent 4 }}
  {{- end }}
