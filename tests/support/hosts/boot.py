"""The first process of a test host: makes the host's file systems, starts its sshd, and lives as long as the host.

    boot.py NAME USER        run as root in new namespaces by tests/support/hosts/network.py; reads its standard input

The host ends with this process, all its other processes and mounts with it. It ends when its standard input does, a
pipe from the test: a test that was killed leaves nothing behind. A host's disk is the folder /mnt/disks/NAME of the
network's own file system, so it outlives the host as a disk does a power cut.
"""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import sys
from pathlib import Path

ON_DISK = ("/etc", "/home", "/opt", "/var/tmp", "/var/log")
IN_MEMORY = {"/tmp": "1777", "/run": "755", "/dev/shm": "1777"}


def main() -> None:
    name, user = sys.argv[1:]
    socket.sethostname(name)
    disk = Path("/mnt/disks") / name
    if not disk.exists():
        install(disk, name, user)
    mounts = (disk / "mounts").read_text().splitlines()
    for folder in ON_DISK:
        mount("--bind", disk / folder[1:], folder)
    for folder, mode in IN_MEMORY.items():
        mount("-t", "tmpfs", "-o", f"mode={mode},size=1g", "tmpfs", folder)
    # Covers the network's file system, with the disks of the other hosts, by the part of it that all share.
    mount("--rbind", "/mnt/shared", "/mnt")
    for line in mounts:
        source, target = line.split("\t")
        mount("--bind", source, target)
    Path("/run/sshd").mkdir(mode=0o755)
    subprocess.run(["/usr/sbin/sshd", "-E", "/var/log/sshd.log"], check=True)
    print("ready", flush=True)
    live()


def install(disk: Path, name: str, user: str) -> None:
    """Fill the disk of a new host: the settings of this machine, and the user's home with what /mnt/home holds."""
    for folder in ON_DISK:
        (disk / folder[1:]).mkdir(parents=True)
    (disk / "mounts").touch()
    (disk / "var/tmp").chmod(0o1777)
    subprocess.run(["cp", "-a", "/etc/.", str(disk / "etc")], check=True)
    subprocess.run(["cp", "-a", "/mnt/etc/.", str(disk / "etc")], check=True)
    (disk / "etc/hostname").write_text(f"{name}\n")
    home = disk / "home" / user
    shutil.copytree("/mnt/home", home, copy_function=shutil.copy2)
    owner = Path("/mnt/home").stat()
    for path in (home, *home.rglob("*")):
        os.chown(path, owner.st_uid, owner.st_gid)


def mount(*words: str | Path) -> None:
    subprocess.run(["mount", *map(str, words)], check=True)


def live() -> None:
    """Bury processes whose parents have ended, as every host's first process does, until the test is gone."""
    signal.signal(signal.SIGCHLD, lambda number, frame: bury())
    while os.read(0, 1):
        pass


def bury() -> None:
    try:
        while os.waitpid(-1, os.WNOHANG)[0]:
            pass
    except ChildProcessError:
        pass


if __name__ == "__main__":
    main()
