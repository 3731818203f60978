#!/bin/sh
# fetch_s3.sh DIR: puts clients and peers of the S3 endpoint into DIR: the aws command line, s3fs, DuckDB with httpfs,
# Hadoop's s3a and the official proxy. Needs micromamba and mvn.
# They have an environment of their own, because each needs other versions of botocore or DuckDB than the tests.
set -e
here=$(CDPATH='' cd -P -- "$(dirname -- "$0")" && pwd)
folder=$1
[ -n "$folder" ] || { echo "usage: fetch_s3.sh DIR" >&2; exit 2; }
[ -f "$folder/.complete" ] && exit 0
mkdir -p "$folder"
folder=$(CDPATH='' cd -- "$folder" && pwd)

micromamba create -q -y -p "$folder/programs" -c conda-forge awscli s3fs duckdb-cli duckdb-extension-httpfs
copy() { # one Maven at a time, because all share ~/.m2
  flock "$here" mvn -q -B dependency:copy -Dartifact="$1" -DoutputDirectory="$folder/$2"
}
copy org.alluxio:alluxio-core-server-proxy:2.9.6 proxy
copy com.fasterxml.jackson.dataformat:jackson-dataformat-xml:2.13.5 proxy
copy org.apache.hadoop:hadoop-aws:3.3.4 s3a
for part in core s3 dynamodb; do copy "com.amazonaws:aws-java-sdk-$part:1.12.262" s3a; done
touch "$folder/.complete"
