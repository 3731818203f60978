#!/bin/sh
# fetch_kubernetes.sh DIR: puts the programs of a Kubernetes node into DIR/bin, and its network plugins into DIR/cni.
# Needs micromamba and Debian 12. Packages are only unpacked, so no service is installed.
set -e
folder=$1
[ -n "$folder" ] || { echo "usage: fetch_kubernetes.sh DIR" >&2; exit 2; }
[ -f "$folder/.complete" ] && exit 0
mkdir -p "$folder/bin" "$folder/cni"
folder=$(CDPATH='' cd -P -- "$folder" && pwd)
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
cd "$scratch"

micromamba create --quiet --yes --no-rc --root-prefix "$scratch/root" --prefix "$scratch/tools" \
  --override-channels --channel conda-forge kubernetes-server=1.34 kubernetes-node=1.34 kubernetes-client=1.34 etcd
for name in etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kubectl; do
  cp -L "tools/bin/$name" "$folder/bin/"
done

apt-get download -q containerd runc containernetworking-plugins
for package in *.deb; do dpkg -x "$package" debian; done
cd debian/usr
cp bin/containerd bin/containerd-shim-runc-v2 bin/ctr sbin/runc "$folder/bin/"
cp lib/cni/bridge lib/cni/host-local lib/cni/loopback "$folder/cni/"
touch "$folder/.complete"
