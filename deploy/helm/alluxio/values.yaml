# Values have the names of Alluxio 2.9's chart where that chart has them. docs/operate/kubernetes.md is the manual.
# One value has no default: the root under storage, in `properties`.

# The prefix of all names; "" uses the name of the release. It is part of the masters' addresses and cannot change.
fullnameOverride: alluxio
clusterDomain: cluster.local

# Build the image from the project's Dockerfile, and push it to your registry.
image: pyalluxio
imageTag: ""  # the chart's appVersion
imagePullPolicy: IfNotPresent
imagePullSecrets: []  # names

# Any ids except user 0. Set all three to null where the platform assigns them, as OpenShift does.
user: 1000
group: 1000
fsGroup: 1000

# Properties of all processes. master, worker and proxy have their own, which take precedence.
properties:
  # alluxio.master.mount.table.root.ufs: s3://bucket/folder

  # A lost pod leaves silent connections behind, since its successor has another address.
  alluxio.user.network.streaming.keepalive.time: 15s
  alluxio.user.network.streaming.keepalive.timeout: 10s

# Who may connect, besides the pods of the release's namespace. Each entry is a namespace, a network such as
# 10.0.0.0/16, or "*" for everybody. The network plugin of Kubernetes has to enforce network policies.
networkPolicy:
  enabled: true
  clients: []  # all ports. Outside secure mode these callers can act as the superuser
  s3: []  # only the S3 endpoint, which checks keys
  monitoring: []  # only the metrics and pages of masters and workers. Outside secure mode the pages show files

# TLS on every port, and only verified users.
secure:
  # Off unless true. Once it is on, an upgrade has to say true or false.
  enabled: null
  # Existing Secrets with ca.crt, tls.crt and tls.key, such as cert-manager's. Without them the chart creates all.
  nodeSecret: ""
  proxySecret: ""
  # The certificate of their authority, if Helm cannot read it from nodeSecret.
  ca: ""
  # Pods log in with the tokens of their service accounts.
  serviceAccounts:
    enabled: true
    audience: ""  # NAME.NAMESPACE

# Existing ReadWriteMany claims for all masters and workers: [{name: CLAIM, path: /mnt/ufs}]
mounts: []
# Existing Secrets as variables of masters and workers, such as AWS_ACCESS_KEY_ID: [{secretRef: {name: SECRET}}]
envFrom: []
# Existing Secrets as files in /secrets/FOLDER: {master: {SECRET: FOLDER}, worker: {...}, proxy: {...}, csi: {...}}
secrets: {}
# The same for ConfigMaps, in /configmaps/FOLDER.
configmaps: {}

# For all pods. master, worker and proxy can replace serviceAccount, and add to nodeSelector and tolerations.
serviceAccount: ""
nodeSelector: {}
tolerations: []
hostAliases: []

logging:
  level: INFO
  format: text  # or json

metrics:
  # Adds the annotations prometheus.io/scrape, port and path to masters and workers.
  enabled: false
  podAnnotations: {}
  # A PrometheusRule with files/alerts.yaml; it needs the Prometheus Operator.
  alerts:
    enabled: false
    labels: {}  # those by which your Prometheus selects rules
    selector: ""  # label matchers for this release's series; by default `namespace` and `pod`

# Each master has one volume, for its journal and its metadata store.
journal:
  type: EMBEDDED
  folder: /journal
  volumeType: persistentVolumeClaim
  size: 10Gi
  storageClass: ""  # the cluster's default
  accessModes: [ReadWriteOnce]
  format:
    # Raise this to allow a new, empty cluster after the volumes of all masters are gone. It never erases anything.
    generation: 1

# master, worker and proxy also take: serviceAccount, nodeSelector, tolerations, affinity, topologySpreadConstraints,
# priorityClassName, podAnnotations, podLabels, env (a map), envFrom, hostNetwork and dnsPolicy.
master:
  count: 3  # 1, 3, 5 or 7
  properties: {}
  resources:
    requests: {cpu: 500m, memory: 1Gi}
    limits: {memory: 4Gi}
  # job serves official shells. direct is a faster way to rpc. embedded-direct is accepted without effect.
  ports: {embedded: 19200, embedded-direct: 19196, rpc: 19998, direct: 19996, job: 20001, web: 19999}
  startupProbe: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 900}
  # A pod serves before it counts as ready. The delay is the pause between two pods of a rolling upgrade, since name
  # servers may cache the old address for 30 s. Most versions of Kubernetes ignore minReadySeconds for parallel pods.
  readinessProbe: {initialDelaySeconds: 30, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3}
  livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}
  # Start the pods with their volumes but without masters, for commands such as `journal force-quorum`.
  maintenance: false

worker:
  count: 2
  properties: {}
  resources:
    # The memory tier counts as memory of the container. The limit also covers full buffers in four processes.
    requests: {cpu: 500m, memory: 2Gi}
    limits: {memory: 5Gi}
  ports: {rpc: 29999, direct: 29996, web: 30000}
  # How long a stopping worker may take to move data that exists only there; 0: it stops at once.
  drainSeconds: 300
  startupProbe: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 150}
  readinessProbe: {initialDelaySeconds: 30, periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3}
  livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}

# The cache of each worker, fastest tier first. path, quota and mediumtype may be lists with commas. Types:
#   emptyDir               memory if mediumtype is MEM, else the node's disk; deleted with the pod
#   persistentVolumeClaim  one claim per worker and path; takes storageClass and size
#   hostPath               an existing folder of the node that `user` can write to; one worker per node
tieredstore:
  levels:
    - {level: 0, alias: MEM, mediumtype: MEM, type: emptyDir, path: /dev/shm, quota: 1G}

# The S3 endpoint.
proxy:
  enabled: false
  count: 2
  # An existing Secret whose entry `keys` has a line `ACCESS_KEY SECRET_KEY USER` for each key. Optional in secure mode.
  keysSecret: ""
  properties: {}
  resources:
    # Up to four processes fit. With a higher limit it runs one for each 2Gi, on up to half of the cores.
    requests: {cpu: 250m, memory: 512Mi}
    limits: {memory: 2Gi}
  ports: {web: 39999}
  service: {type: ClusterIP, ipFamilyPolicy: SingleStack, annotations: {}}
  startupProbe: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 150}
  readinessProbe: {periodSeconds: 2, timeoutSeconds: 5, failureThreshold: 3}
  livenessProbe: {periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6}

# The CSI driver: folders of the namespace as volumes of pods.
csi:
  # Off unless true. Once it is on, an upgrade has to say true or false.
  enabled: null
  # The same in every volume, and different for each release in one Kubernetes.
  driverName: csi.pyalluxio
  kubeletDir: /var/lib/kubelet
  # Of the controller and of all mounts.
  properties: {}
  # The nodes whose pods can use volumes. The nodeSelector for all pods does not apply to these.
  nodeSelector: {}
  tolerations: [{operator: Exists}]
  # It keeps a node's mounts from being evicted. GKE allows this class only in a namespace with a quota for it.
  priorityClassName: system-node-critical
  # For claims. It has the name of fullnameOverride.
  storageClass:
    enabled: true
    parameters: {parent: /volumes}  # also users and groups
    reclaimPolicy: Delete  # or Retain
    mountOptions: []
  # All mounts of a node share this container, and reaching a memory limit would kill them.
  mounterResources:
    requests: {cpu: 100m, memory: 512Mi}
  provisionerImage: registry.k8s.io/sig-storage/csi-provisioner:v5.2.0
  registrarImage: registry.k8s.io/sig-storage/csi-node-driver-registrar:v2.13.0
