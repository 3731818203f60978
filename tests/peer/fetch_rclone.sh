#!/bin/sh
# fetch_rclone.sh DIR: puts rclone into DIR/bin/rclone. Needs micromamba.
set -e
folder=$1
[ -n "$folder" ] || { echo "usage: fetch_rclone.sh DIR" >&2; exit 2; }
[ -f "$folder/.complete" ] && exit 0
mkdir -p "$folder/bin"
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
# Debian 12 has version 1.60, which is not what users would compare with.
micromamba create --quiet --yes --no-rc --root-prefix "$scratch/root" --prefix "$scratch/tools" \
  --override-channels --channel conda-forge 'rclone>=1.68'
cp -L "$scratch/tools/bin/rclone" "$folder/bin/"
touch "$folder/.complete"
