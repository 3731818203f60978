#!/bin/sh
# java.sh JARS HOME MAIN ARGS...: runs one official program; HOME holds its conf, logs, journal and metastore.
# Environment: MEM (heap, default -Xmx2g), EXTRA (more -D options), CLASS_PATH (before the jars), SITE_CONF (its site file),
# OWN_CLASSES (after the jars; unlike CLASS_PATH, it lets Java use the archive of classes).
here=$(CDPATH='' cd -P -- "$(dirname -- "$0")" && pwd)
jars=$1 home=$2
shift 2
mkdir -p "$home/conf" "$home/logs" "$home/journal" "$home/metastore"
for role in master worker; do # the servers refuse to start without a page to serve
  mkdir -p "$home/webui/$role/build"
  [ -f "$home/webui/$role/build/index.html" ] || echo '<html></html>' > "$home/webui/$role/build/index.html"
done
opens=''
for package in java.lang java.nio java.util java.util.concurrent sun.nio.ch; do
  opens="$opens --add-opens=java.base/$package=ALL-UNNAMED"
done
# An official master that leads looks for updates, and asks Amazon's metadata address where it runs.
export AWS_EC2_METADATA_DISABLED=true
# Parsed classes, saved by tests/peer/class_archive.py. Java accepts them only for the same jars at the same path.
shared=''
if [ -f "$jars/classes.made-for" ] && read -r made_for < "$jars/classes.made-for" && [ "$made_for" = "$jars" ]; then
  shared="-XX:SharedArchiveFile=$jars/classes.jsa -Xlog:disable"
fi
# shellcheck disable=SC2086 -- lists of options
exec java $opens $shared ${MEM:--Xmx2g} -XX:MaxDirectMemorySize=4g -Dlog4j2.formatMsgNoLookups=true \
  -Dlog4j.configurationFile="$here/log4j2.properties" \
  -Dalluxio.home="$home" -Dalluxio.conf.dir="$home/conf" -Dalluxio.site.conf.dir="${SITE_CONF:-$home/conf}" \
  -Dalluxio.logs.dir="$home/logs" \
  -Dalluxio.master.journal.folder="$home/journal" -Dalluxio.master.metastore.dir="$home/metastore" \
  -Dalluxio.master.update.check.enabled=false -Dcom.amazonaws.sdk.disableEc2Metadata=true \
  -Dalluxio.worker.hostname=127.0.0.1 -Dalluxio.user.hostname=127.0.0.1 \
  $EXTRA -cp "${CLASS_PATH:+$CLASS_PATH:}$jars/*${OWN_CLASSES:+:$OWN_CLASSES}" "$@"
