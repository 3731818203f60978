#!/bin/sh
# confine.sh COMMAND...: runs the command as process 1 of new namespaces, in new cgroups below the current ones, and
# removes those when it has ended. The kernel then has killed its other processes, and dropped its mounts and network.
set -eu
groups=''
remove() {
  for group in $groups; do
    for _ in $(seq 100); do # a cgroup is busy for a moment after its last process
      find "$group" -depth -type d -exec rmdir {} + && break
      sleep 0.1
    done
  done
}
trap remove EXIT
trap exit HUP INT TERM

while IFS=: read -r _ controllers path; do
  hierarchy=${controllers#name=}
  parent=/sys/fs/cgroup/${hierarchy:-unified}$path
  [ -n "$hierarchy" ] || [ -d "$parent" ] || continue
  group=$parent/pyalluxio-node-$$
  mkdir "$group"
  groups="$groups $group"
  case ,$controllers, in
    *,cpuset,*) for file in cpuset.cpus cpuset.mems; do cat "$parent/$file" > "$group/$file"; done ;;
    *,cpu,*) echo 6144 > "$group/cpu.shares" ;; # or the whole node would weigh as much as one process
  esac
done < /proc/self/cgroup

(
  for group in $groups; do echo 0 > "$group/cgroup.procs"; done
  exec unshare --net --mount --pid --uts --ipc --cgroup --fork --kill-child --mount-proc --propagation private "$@"
)
