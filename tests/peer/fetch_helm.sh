#!/bin/sh
# fetch_helm.sh DIR: puts helm and docker-compose into DIR/bin. Needs micromamba; with Go instead, it builds helm alone.
set -e
folder=$1
[ -n "$folder" ] || { echo "usage: fetch_helm.sh DIR" >&2; exit 2; }
[ -f "$folder/.complete" ] && exit 0
mkdir -p "$folder/bin"
folder=$(CDPATH='' cd -P -- "$folder" && pwd)
if command -v micromamba > /dev/null; then
  scratch=$(mktemp -d)
  trap 'rm -rf "$scratch"' EXIT
  micromamba create --quiet --yes --no-rc --root-prefix "$scratch/root" --prefix "$scratch/tools" \
    --override-channels --channel conda-forge 'kubernetes-helm=4' docker-compose
  cp -L "$scratch/tools/bin/helm" "$scratch/tools/bin/docker-compose" "$folder/bin/"
elif command -v go > /dev/null; then
  GOBIN="$folder/bin" go install helm.sh/helm/v4/cmd/helm@v4.2.0
else
  echo "fetch_helm.sh needs micromamba or Go. The tests also use a helm that is on the PATH." >&2
  exit 1
fi
touch "$folder/.complete"
