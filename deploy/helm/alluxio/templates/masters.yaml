{{- $role := list . "master" }}
{{- $master := .Values.master }}
apiVersion: v1
kind: Service
metadata:
  {{- include "alluxio.metadata" $role | nindent 2 }}
spec:
  clusterIP: None
  # A master is ready when it has a leader, and the election needs the names of all masters.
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
  serviceName: {{ include "alluxio.name" . }}-master
  replicas: {{ int $master.count }}
  # The first master is not ready before the second one runs. Upgrades still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    # With a partition, a pod that is deleted during an upgrade returns with the new version.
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
      # On SIGTERM a leader hands over to another master.
      terminationGracePeriodSeconds: 30
      {{- if not $master.maintenance }}
      initContainers:
        - name: first-start
          args: [init, first-start, --name, {{ printf "%s.%s.%d" (include "alluxio.name" .) .Release.Namespace (int .Values.journal.format.generation) | quote }}]
          {{- include "alluxio.container" $role | nindent 10 }}
        # This comes second, so that a corrected upgrade reaches the masters that first-start has refused.
        {{- include "alluxio.keepConfiguration" (list . $master.resources) | nindent 8 }}
      {{- end }}
      containers:
        - name: master
          {{- if $master.maintenance }}
          command: [tini, --, sleep, infinity]
          {{- else }}
          args: [process, run, master]
          {{- include "alluxio.probes" $role | trim | nindent 10 }}
          {{- end }}
          {{- include "alluxio.container" $role | nindent 10 }}
          ports:
            {{- range $name, $port := include "alluxio.ports" $role | fromJson }}
            - {name: {{ $name }}, containerPort: {{ int $port }}}
            {{- end }}
      volumes:
        {{- include "alluxio.clientVolumes" $role | nindent 8 }}
        {{- include "alluxio.sharedVolumes" . | indent 8 }}
  volumeClaimTemplates:
    {{- include "alluxio.masterClaims" . | nindent 4 }}
