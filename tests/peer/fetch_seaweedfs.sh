#!/bin/sh
# fetch_seaweedfs.sh DIR: puts SeaweedFS's program into DIR/bin/weed. Needs micromamba.
set -e
folder=$1
[ -n "$folder" ] || { echo "usage: fetch_seaweedfs.sh DIR" >&2; exit 2; }
[ -f "$folder/.complete" ] && exit 0
mkdir -p "$folder/bin"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# The tests name this version's differences from Amazon S3.
micromamba create --quiet --yes --no-rc --root-prefix "$scratch/root" --prefix "$scratch/tools" \
  --override-channels --channel conda-forge 'seaweedfs=4.18'
cp -L "$scratch/tools/bin/weed" "$folder/bin/"
touch "$folder/.complete"
