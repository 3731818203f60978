{{- if .Values.proxy.enabled }}
{{- $role := list . "proxy" }}
{{- $proxy := .Values.proxy }}
apiVersion: v1
kind: Service
metadata:
  {{- include "alluxio.metadata" $role | nindent 2 }}
  annotations: {{ toJson ($proxy.service.annotations | default dict) }}
spec:
  type: {{ $proxy.service.type }}
  ipFamilyPolicy: {{ $proxy.service.ipFamilyPolicy | default "SingleStack" }}
  selector:
    {{- include "alluxio.selector" $role | nindent 4 }}
  ports:
    - {name: web, port: {{ int $proxy.ports.web }}}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "alluxio.metadata" $role | nindent 2 }}
spec:
  replicas: {{ int $proxy.count }}
  strategy:
    type: RollingUpdate
    {{- /* On the node's network a further pod may find no node with a free port. */}}
    rollingUpdate: {{ if $proxy.hostNetwork }}{maxUnavailable: 1, maxSurge: 0}{{ else }}{maxUnavailable: 0, maxSurge: 1}{{ end }}
  selector:
    matchLabels:
      {{- include "alluxio.selector" $role | nindent 6 }}
  template:
    metadata:
      {{- include "alluxio.podMetadata" $role | nindent 6 }}
    spec:
      {{- include "alluxio.podSettings" $role | nindent 6 }}
      {{- include "alluxio.placement" $role | nindent 6 }}
      terminationGracePeriodSeconds: 60
      initContainers:
        {{- include "alluxio.keepConfiguration" (list . $proxy.resources) | nindent 8 }}
      containers:
        - name: proxy
          args: [process, run, proxy]
          {{- include "alluxio.probes" $role | trim | nindent 10 }}
          {{- include "alluxio.container" $role | nindent 10 }}
          ports:
            - {name: web, containerPort: {{ int $proxy.ports.web }}}
          lifecycle:
            # Nodes send new connections to a stopping pod for a few more seconds.
            preStop:
              exec:
                command: [sleep, "5"]
      volumes:
        {{- include "alluxio.clientVolumes" $role | nindent 8 }}
        {{- include "alluxio.keysVolume" . | indent 8 }}
{{- end }}
