#!/bin/bash
# The scripts of an official 2.9.6 installation, as far as docs/operate/migrate.md uses them: Maven has the jars alone.
# Installed as bin/alluxio, bin/alluxio-start.sh and bin/alluxio-stop.sh on hosts where /mnt/jars and /mnt/peer are.
home=$(cd "$(dirname "$0")/.." && pwd)
self=$home/bin/$(basename "$0")

run() {
  EXTRA="-Dalluxio.worker.hostname=$HOSTNAME -Dalluxio.user.hostname=$HOSTNAME $options" \
    MEM='-Xmx700m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC' exec sh /mnt/peer/java.sh /mnt/jars "$home" "$@"
}

on_all() { # HOSTS-FILE WORDS...
  while read -r host; do ssh -n "$host" "$self" "${@:2}" || exit; done < "$home/conf/$1"
}

case $(basename "$0") in
  alluxio)
    case $1 in
      fs) run alluxio.cli.fs.FileSystemShell "${@:2}" ;;
      fsadmin) run alluxio.cli.fsadmin.FileSystemAdminShell "${@:2}" ;;
      formatJournal) run alluxio.cli.Format master ;;
      formatWorker) run alluxio.cli.Format worker ;;
      formatMasters) self=$home/bin/alluxio on_all masters formatJournal ;;
      *) exit 2 ;;
    esac
    ;;
  alluxio-start.sh)
    if [ "$1" = -i ]; then
      backup=$2 options="-Dalluxio.master.journal.init.from.backup=$2"
      shift 2
    fi
    case $1 in
      masters | workers) on_all "$1" ${backup:+-i "$backup"} "${1%s}" ;;
      master) main=alluxio.master.AlluxioMaster ;;
      worker) main=alluxio.worker.AlluxioWorker ;;
      *) exit 2 ;;
    esac
    [ -n "$main" ] || exit 0
    echo "Starting $1 @ $HOSTNAME. Logging to $home/logs"
    mkdir -p "$home/logs"
    (run "$main") < /dev/null > "$home/logs/$1.out" 2>&1 &
    echo $! > "$home/$1.pid"
    ;;
  alluxio-stop.sh)
    case $1 in
      masters | workers) on_all "$1" "${1%s}" ;;
      *)
        pid=$(cat "$home/$1.pid") || exit
        kill "$pid"
        # An official master can hang while it stops.
        timeout 60 tail -s 0.2 --pid "$pid" -f /dev/null || kill -KILL "$pid"
        echo "Killed 1 process(es) on $HOSTNAME"
        ;;
    esac
    ;;
esac
