#!/bin/sh
# fetch_csi.sh DIR: puts csi-sanity, the conformance suite of CSI drivers, into DIR/bin. Needs Go.
set -e
folder=$1
[ -n "$folder" ] || { echo "usage: fetch_csi.sh DIR" >&2; exit 2; }
command -v go > /dev/null || { echo "fetch_csi.sh needs Go." >&2; exit 1; }
mkdir -p "$folder/bin"
folder=$(CDPATH='' cd -P -- "$folder" && pwd)
[ -x "$folder/bin/csi-sanity" ] || GOBIN="$folder/bin" go install github.com/kubernetes-csi/csi-test/v5/cmd/csi-sanity@v5.4.0
