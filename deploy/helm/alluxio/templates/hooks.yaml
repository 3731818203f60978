# Stops an upgrade that would delete masters which are still members of the quorum.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "alluxio.metadata" (list . "check-members") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "alluxio.hookJob" (list . "check-members") | nindent 2 }}
    spec:
      {{- $members := print "-Dalluxio.master.embedded.journal.addresses=" (include "alluxio.masters" (list . "embedded")) }}
      {{- include "alluxio.commandPod" (list . (list "init" "check-members" $members)) | nindent 6 }}
---
# An uninstall deletes masters and workers together, so no worker can drain. It stops unless all files are persisted.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "alluxio.metadata" (list . "uninstall") | nindent 2 }}
  annotations:
    helm.sh/hook: pre-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  {{- include "alluxio.hookJob" (list . "uninstall") | nindent 2 }}
    spec:
      {{- $workers := list . "worker" }}
      {{- $scheme := ternary "http" "https" (empty (include "alluxio.hasTls" $workers)) }}
      {{- $url := printf "%s://{}:%d/health/ready" $scheme (int .Values.worker.ports.web) }}
      {{- $args := list (print "kubernetes.default.svc." .Values.clusterDomain) (include "alluxio.domain" $workers) $url }}
      {{- $pod := include "alluxio.commandPod" (list . $args) | fromYaml }}
      {{- $command := list "tini" "--" "python" "-I" "-c" (.Files.Get "files/before_uninstall.py") }}
      {{- $_ := set (first $pod.containers) "command" $command }}
      {{- toYaml $pod | nindent 6 }}
---
# `helm test` writes and reads files.
apiVersion: v1
kind: Pod
metadata:
  {{- include "alluxio.metadata" (list . "test") | nindent 2 }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  {{- include "alluxio.commandPod" (list . (list "exec" "basicIOTest" "--readType" "CACHE" "--writeType" "CACHE_THROUGH")) | nindent 2 }}
---
# The test's pod has to stay for `helm test --logs`, and an uninstall does not delete hooks. This Job adopts the pod, and
# takes it along when Helm deletes the Job. It starts no pod itself.
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "alluxio.metadata" (list . "delete-test") | nindent 2 }}
  annotations:
    helm.sh/hook: post-delete
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded,hook-failed
spec:
  completions: 0
  manualSelector: true
  selector:
    matchLabels:
      {{- include "alluxio.selector" (list . "test") | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "alluxio.selector" (list . "test") | nindent 8 }}
    spec:
      {{- include "alluxio.commandPod" (list . (list "--version")) | nindent 6 }}
