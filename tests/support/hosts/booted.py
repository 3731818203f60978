"""A Debian of its own that systemd boots and shuts down, in namespaces; its disk is in memory."""

from __future__ import annotations

import os
import shlex
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.support.waiting import wait_until

TIMEOUT_S = 60
PACKAGES = ("systemd", "systemd-sysv", "dbus", "python3", "fuse3", "ca-certificates")
PATH = "/usr/sbin:/usr/bin:/sbin:/bin"

# Its kernel settings are read-only, it has few devices, and it sees only its own control group.
_BOOT = r"""
set -e
cd "$1"
mount --rbind . .
cd "$1"
mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys
mount -t sysfs -o ro sys sys
mount -t cgroup2 cgroup sys/fs/cgroup
mount -t tmpfs -o mode=755 dev dev
cp -a /dev/null /dev/zero /dev/full /dev/random /dev/urandom /dev/tty /dev/fuse dev
chmod 666 dev/fuse  # as udev would
mkdir -p old
pivot_root . old
umount -l /old
exec env -i container=test /lib/systemd/systemd
"""


def why_not() -> str | None:
    if os.geteuid() != 0 or not Path("/dev/fuse").exists():
        return "needs root and /dev/fuse"
    return None if shutil.which("mmdebstrap") else "not installed: mmdebstrap"


class Machine:
    """The machine; `root` is its disk."""

    def __init__(self, root: Path, group: Path) -> None:
        self.root = root
        self._group = group
        self._process: subprocess.Popen[bytes] | None = None
        self._systemd = 0

    def boot(self) -> None:
        """Return when systemd has started all units; one that failed is an error."""
        namespaces = "--mount --pid --net --uts --ipc --cgroup --fork --kill-child"
        enter = f'echo 0 > "$1/cgroup.procs" && shift && exec unshare {namespaces} sh -c "$@"'
        group = self._group / str(len(list(self._group.glob("*/"))))
        group.mkdir()
        command = ["sh", "-c", enter, "sh", str(group), _BOOT, "sh", str(self.root)]
        self._process = process = subprocess.Popen(command, stdin=subprocess.DEVNULL)

        def answers() -> bool:
            assert process.poll() is None, "the machine has stopped"
            children = Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()
            self._systemd = int(children[0]) if children else 0
            return bool(children) and Path(f"/proc/{self._systemd}/root{self._mark}").exists() and is_up()

        def is_up() -> bool:
            return self.run("systemctl is-system-running || true").strip() in ("running", "degraded")

        (self.root / self._mark[1:]).touch()
        wait_until(answers, TIMEOUT_S, "the end of the boot")
        assert self.run("systemctl --failed --no-legend") == "", self.logs()

    @property
    def _mark(self) -> str:
        """A file that only this disk has: no command may run before the machine has changed its root."""
        return f"/{self._group.name}"

    def run(self, script: str) -> str:
        """Run commands as root, and return their output."""
        done = self._enter(script)
        assert done.returncode == 0, f"{script}: {done.stdout}{done.stderr}{self.logs()}"
        return done.stdout

    def log_in(self, user: str, script: str) -> str:
        """Run commands in a login session of a user, and return their output."""
        command = shlex.quote(f"set -e; {script}".replace("$", "$$"))
        return self.run(f"systemd-run --quiet --pipe --wait runuser --login {user} -c {command} </dev/null")

    def logs(self) -> str:
        return self._enter("journalctl -b -n 40; tail -n 20 /opt/alluxio/logs/*.log").stdout

    def _enter(self, script: str) -> subprocess.CompletedProcess[str]:
        command = ["nsenter", "--all", "--target", str(self._systemd), "sh", "-ec", script]
        return subprocess.run(
            command, env={"PATH": PATH}, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )

    def shut_down(self) -> None:
        assert self._process is not None
        os.kill(self._systemd, signal.SIGRTMIN + 4)
        self._process.wait(TIMEOUT_S)

    def cut_power(self) -> None:
        if self._process is not None and self._process.poll() is None:
            self._process.kill()
            self._process.wait(TIMEOUT_S)
        wait_until(lambda: "populated 0" in (self._group / "cgroup.events").read_text(), TIMEOUT_S)


@contextmanager
def machine(folder: Path, *packages: str) -> Iterator[Machine]:
    """Install a machine, which is not booted yet."""
    with _mounted("tmpfs", folder / "disk") as disk, _mounted("cgroup2", folder / "groups") as groups:
        root = disk / "root"
        included = ",".join((*PACKAGES, *packages))
        install = ["mmdebstrap", "--quiet", "--variant=minbase", f"--include={included}", "bookworm", str(root)]
        subprocess.run(install, check=True, timeout=900)
        (root / "etc/systemd/system/console-getty.service").symlink_to("/dev/null")
        (root / "var/log/journal").mkdir(exist_ok=True)
        group = groups / f"pyalluxio-test-{os.getpid()}-{folder.name}"  # a process may have several machines
        group.mkdir()
        made = Machine(root, group)
        try:
            yield made
        finally:
            made.cut_power()
            for each, _, _ in os.walk(group, topdown=False):
                with suppress(OSError):
                    Path(each).rmdir()


@contextmanager
def _mounted(kind: str, folder: Path) -> Iterator[Path]:
    folder.mkdir()
    subprocess.run(["mount", "-t", kind, kind, folder], check=True, timeout=30)
    try:
        yield folder
    finally:
        subprocess.run(["umount", "--lazy", folder], check=True, timeout=30)
