#!/bin/sh
# fetch_h2spec.sh DIR: builds h2spec, the conformance suite of HTTP/2, into DIR/bin. Needs Go.
set -e
folder=$1
[ -n "$folder" ] || { echo "usage: fetch_h2spec.sh DIR" >&2; exit 2; }
[ -x "$folder/bin/h2spec" ] && exit 0
command -v go > /dev/null || { echo "fetch_h2spec.sh needs Go. The tests also use an h2spec that is on the PATH." >&2; exit 1; }
mkdir -p "$folder/bin"
GOBIN="$(CDPATH='' cd -P -- "$folder" && pwd)/bin" go install github.com/summerwind/h2spec/cmd/h2spec@v2.2.1+incompatible
