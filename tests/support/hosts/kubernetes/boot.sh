#!/bin/sh
# Process 1 of the node: makes its file systems and its network, starts its programs, and ends with its standard input.
# node.py starts it through confine.sh, in the node's folder, with the certificates and the variables.
set -eu
[ $$ = 1 ] || { echo "boot.sh would change this machine. Run it through confine.sh." >&2; exit 2; }

mkdir lib log
mount -t tmpfs tmpfs /run
mount --bind lib /var/lib
mount --bind log /var/log
# In memory, because the end of each container flushes the whole file system that has its files.
mount -t tmpfs -o X-mount.mkdir tmpfs /var/lib/containerd
mkdir /run/cni /run/settings
echo "nameserver $ADDRESS" > /run/resolv.conf
mount --bind /run/resolv.conf /etc/resolv.conf
hostname "$NAME"

# The kubelet sees only the node's own cgroups.
mount -t sysfs sysfs /sys
mount -t tmpfs tmpfs /sys/fs/cgroup
for controllers in $(cut -d: -f2 /proc/self/cgroup); do
  case $controllers in name=*) options=none,$controllers ;; *) options=$controllers ;; esac
  mount -t cgroup -o "$options,X-mount.mkdir" cgroup "/sys/fs/cgroup/${controllers#name=}"
done

# These settings belong to the machine. The kubelet cannot write them, and reads what it wants from plain files.
for part in vm kernel fs; do mount --bind -o ro /proc/sys/$part /proc/sys/$part; done
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  file=$(mktemp -p /run/settings)
  echo "${setting#*=}" > "$file"
  mount --bind "$file" "/proc/sys/${setting%=*}"
done
mount --make-rshared / # with the pods, for the CSI driver

# No route leads out. The Service `kubernetes` is an address of the node, so there is no need for kube-proxy.
ip -batch - << END
link set lo up
address add $API_ADDRESS/32 dev lo
link add cni0 address 02:00:00:00:00:01 type bridge
address add $ADDRESS/24 dev cni0
link set cni0 up
END
services=${API_ADDRESS%.*}.0/24

cat > /run/cni/pods.conflist << END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{
  "type": "bridge", "bridge": "cni0", "isGateway": true,
  "ipam": {"type": "host-local", "subnet": "${ADDRESS%.*}.0/24", "routes": [{"dst": "$services"}]}
}]}
END

cat > /run/containerd.toml << END
version = 2
# The first would write to /opt, and the second would load a kernel module.
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
restrict_oom_score_adj = true
disable_apparmor = true
sandbox_image = "$PAUSE"
stats_collect_period = 3600
cni = {bin_dir = "$PROGRAMS/cni", conf_dir = "/run/cni"}
END

cat > /run/kubelet.yaml << END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: "$PWD/cluster-ca.pem"}}
tlsCertFile: "$PWD/api.pem"
tlsPrivateKeyFile: "$PWD/api.key"
cgroupDriver: cgroupfs
protectKernelDefaults: true
oomScoreAdj: 0
maxOpenFiles: $(ulimit -Hn)
makeIPTablesUtilChains: false
resolvConf: ""
clusterDNS: [$ADDRESS]
clusterDomain: cluster.local
failSwapOn: false
evictionHard: {memory.available: 0%, nodefs.available: 0%, nodefs.inodesFree: 0%, imagefs.available: 0%}
imageGCHighThresholdPercent: 100
volumePluginDir: /run/volume-plugins
# Shorter waits than the defaults, 1 min for remounts and changed Secrets and up to 5 min for restarts.
syncFrequency: 10s
featureGates: {KubeletCrashLoopBackOffMax: true}
crashLoopBackOff: {maxContainerRestartPeriod: 10s}
END

start() { GOGC=400 "$@" > "/var/log/$1.log" 2>&1 & }

start containerd --config /run/containerd.toml
start etcd --data-dir /run/etcd --unsafe-no-fsync
start kube-apiserver --etcd-servers http://127.0.0.1:2379 --secure-port 443 --advertise-address "$ADDRESS" \
  --allow-privileged --authorization-mode Node,RBAC --service-cluster-ip-range "$services" \
  --client-ca-file cluster-ca.pem --tls-cert-file api.pem --tls-private-key-file api.key \
  --service-account-issuer https://kubernetes.default.svc.cluster.local \
  --service-account-key-file tokens.pem --service-account-signing-key-file tokens.key \
  --kubelet-client-certificate admin.pem --kubelet-client-key admin.key --kubelet-preferred-address-types InternalIP

read -r _ # the API server is ready
start kube-scheduler --kubeconfig admin.conf --leader-elect=false --secure-port 0
start kube-controller-manager --kubeconfig admin.conf --leader-elect=false --secure-port 0 \
  --root-ca-file cluster-ca.pem --service-account-private-key-file tokens.key \
  --flex-volume-plugin-dir /run/volume-plugins
start kubelet --kubeconfig kubelet.conf --config /run/kubelet.yaml --node-ip "$ADDRESS"

cat # while it waits, the shell reaps orphans
