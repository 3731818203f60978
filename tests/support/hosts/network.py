"""Hosts for tests on one machine: each has its own address, name, sshd, processes and file systems.

    with Network(["h1", "h2"]) as network:
        network["h1"].run("ssh h2 hostname").stdout == "h2\\n"

They share a network without a way out, the folder /mnt/ufs, and to read what the test exposes there. An ordinary user,
whom ssh lets in everywhere without a password, types the commands. All of it are namespaces of the kernel below
processes that end with the test, even with one that is killed: there is nothing to clean up, nothing has a name
outside, and several networks can be there at once.
"""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from types import TracebackType
from typing import Self

from tests.support.waiting import wait_until

USER, UID = "alluxio", 4711
HOME = f"/home/{USER}"
NEEDED = ("ip", "nft", "nsenter", "unshare", "ssh-keygen", "/usr/sbin/sshd")
BOOT_TIMEOUT_S = 60.0
COMMAND_TIMEOUT_S = 120.0
# No interface has it: what is sent there is lost.
NOWHERE = "02:00:00:00:00:99"
_AS_USER = ["-S", str(UID), "-G", str(UID)]
_LOGIN = {"HOME": HOME, "USER": USER, "LOGNAME": USER, "SHELL": "/bin/bash", "LANG": "C.UTF-8"}
_LOGIN["PATH"] = f"{HOME}/bin:/usr/local/bin:/usr/bin:/bin"

SSHD = """\
HostKey /etc/ssh/test_host_key
PasswordAuthentication no
KbdInteractiveAuthentication no
UsePAM no
UseDNS no
MaxStartups 100
PidFile none
Subsystem sftp internal-sftp
"""


def why_impossible() -> str | None:
    """Return why this machine cannot have test hosts, or None."""
    if os.geteuid() != 0:
        return "hosts of their own need root (namespaces and mounts)"
    missing = [name for name in NEEDED if subprocess.run(["which", name], capture_output=True, check=False).returncode]
    return f"not installed: {', '.join(missing)}; .ci/run installs them" if missing else None


@dataclass(slots=True)
class Host:
    """One host. `process` holds its namespaces; without it the host is off, and its disk stays."""

    name: str
    number: int
    network: Network
    process: subprocess.Popen[bytes] | None = None
    pid: int = 0

    @property
    def address(self) -> str:
        return f"10.77.0.{self.number}"

    @property
    def port(self) -> str:
        """The name of the switch's port that this host is plugged into."""
        return f"port{self.number}"

    @property
    def root(self) -> Path:
        """The host's file system, as the test sees it."""
        return Path(f"/proc/{self.pid}/root")

    def power_on(self) -> None:
        """Boot the host; return when its sshd answers."""
        assert self.process is None, f"{self.name} is on"
        inside = ["unshare", "--mount", "--net", "--uts", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"]
        boot = [sys.executable, "-P", "-S", str(Path(__file__).with_name("boot.py")), self.name, USER]
        self.process = subprocess.Popen(
            [*self.network.enter(), *inside, *boot], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0
        )
        # What it prints on standard error is shown by pytest.
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        assert line == b"ready\n", f"{self.name} does not boot"
        (self.pid,) = children_of(self.process.pid)
        ip = self.network.ip
        ip(f"link add {self.port} type veth peer name eth0 netns {self.pid}")
        ip(f"link set {self.port} master switch up")
        self.ip("link set lo up")
        self.ip(f"address add {self.address}/24 dev eth0")
        self.ip("link set eth0 up")

    def power_off(self) -> None:
        """End the host as a power cut does: all processes at once; what was on its disk stays."""
        if self.process is None:
            return
        # The kernel says goodbye for processes that it kills, which a host without power does not.
        self.unplug()
        # Its first process ends with its input; the kernel kills all others before that one is gone.
        for pipe in (self.process.stdin, self.process.stdout):
            assert pipe is not None
            pipe.close()
        self.process.wait(BOOT_TIMEOUT_S)
        self.process = None
        # The kernel removes it as well, but later: the host could not be connected again at once.
        subprocess.run(
            [*self.network.enter(), "ip", "link", "delete", self.port], stderr=subprocess.DEVNULL, check=False
        )

    def run(self, command: str, timeout_s: float = COMMAND_TIMEOUT_S, cwd: str = HOME) -> subprocess.CompletedProcess:
        """Run a line of shell as the ordinary user who is logged in here; standard error is in the output."""
        return self._run(_AS_USER, f"cd {cwd} || exit\n{command}", _LOGIN, timeout_s)

    def start(self, command: str, stdin: int) -> subprocess.Popen[bytes]:
        """Start a line of shell as the ordinary user. It ends with the host at the latest."""
        return subprocess.Popen(self._shell(_AS_USER, f"cd || exit\n{command}"), env=_LOGIN, stdin=stdin)

    def run_as_root(self, command: str, timeout_s: float = COMMAND_TIMEOUT_S) -> str:
        """Run a line of shell as root; return its output. AssertionError: it failed."""
        done = self._run(
            [], command, {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}, timeout_s
        )
        assert done.returncode == 0, f"{self.name}: {command}: {done.stdout}"
        return done.stdout

    def _shell(self, who: list[str], command: str) -> list[str]:
        assert self.process is not None, f"{self.name} is off"
        enter = ["nsenter", "-t", str(self.pid), "-m", "-n", "-u", "-i", "-p", "-r", "-w", *who]
        return [*enter, "/bin/bash", "-c", command]

    def _run(
        self, who: list[str], command: str, environ: dict[str, str], timeout_s: float
    ) -> subprocess.CompletedProcess:
        with subprocess.Popen(
            self._shell(who, command),
            env=environ,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            errors="replace",
            start_new_session=True,
        ) as process:
            try:
                output, _ = process.communicate(timeout=timeout_s)
            except BaseException:
                # Whatever the command started holds the pipe open, too.
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(process.pid, signal.SIGKILL)
                raise
        return subprocess.CompletedProcess(command, process.returncode, output)

    def network_only(self, folder: Path) -> list[str]:
        """Return the beginning of a command that runs as root with this machine's files and this host's network.

        folder  of the test, for the list of host names
        """
        mounts = ""
        # Without the second, names that are in no list are asked of unreachable servers, for ten seconds each.
        for name in ("hosts", "resolv.conf"):
            (folder / name).write_text((self.root / "etc" / name).read_text())
            mounts += f"mount --bind {folder / name} /etc/{name} && "
        bound = f'{mounts}exec "$@"'
        return ["nsenter", "-t", str(self.pid), "-n", "-u", "unshare", "--mount", "sh", "-c", bound, "sh"]

    def ip(self, words: str) -> None:
        subprocess.run(["nsenter", "-t", str(self.pid), "-n", "ip", *words.split()], check=True)

    def mount_at(self, target: str, source: str = "/mnt/ufs") -> None:
        """Show the shared folder at another place as well, also after a restart, as a line of /etc/fstab would."""
        self.run_as_root(f"mkdir -p {target} && mount --bind {source} {target}")
        with (self.network.root / "mnt/disks" / self.name / "mounts").open("a") as mounts:
            mounts.write(f"{source}\t{target}\n")

    def unplug(self) -> None:
        """Cut the host off both ways without a sign: its interface stays up, and packets are lost."""
        self.network.ip(f"link set {self.port} nomaster")

    def plug_in(self) -> None:
        self.network.ip(f"link set {self.port} master switch")

    def close_port(self, number: int) -> None:
        """Drop what comes in for a port from other hosts, as a firewall does."""
        table, chain = "inet firewall", "inet firewall input"
        for words in (
            f"add table {table}",
            f"add chain {chain} {{ type filter hook input priority 0; }}",
            f"add rule {chain} iifname eth0 tcp dport {number} drop",
        ):
            self.run_as_root(f"nft '{words}'")

    def open_ports(self) -> None:
        self.run_as_root("nft flush ruleset")

    def lose_what_is_sent(self, others: Iterable[Host]) -> None:
        """Cut the host off one way: it hears `others`, and they do not hear it."""
        for other in others:
            self.ip(f"neighbour replace {other.address} lladdr {NOWHERE} dev eth0 nud permanent")

    def send_again(self, others: Iterable[Host]) -> None:
        for other in others:
            self.ip(f"neighbour delete {other.address} dev eth0")


@dataclass(slots=True)
class Network:
    """Hosts on one switch, by name. More may be added while others run."""

    names: Iterable[str]
    exposed: Mapping[str, Path] = field(default_factory=dict)  # by its name below /mnt
    hosts: dict[str, Host] = field(default_factory=dict)
    process: subprocess.Popen[bytes] | None = None

    def __getitem__(self, name: str) -> Host:
        return self.hosts[name]

    def __enter__(self) -> Self:
        # `cat` ends with the test, and the switch with `cat`; each host holds a copy of the mount below /mnt.
        self.process = subprocess.Popen(
            ["unshare", "--mount", "--net", "cat"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL
        )
        try:
            wait_until(lambda: self.root.parent.joinpath("comm").read_text() == "cat\n", what="the switch")
            self._furnish()
            for name in self.names:
                self.add(name)
        except BaseException:
            self.__exit__(None, None, None)
            raise
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        for host in self.hosts.values():
            host.power_off()
        assert self.process is not None
        self.process.kill()
        self.process.wait(BOOT_TIMEOUT_S)
        assert self.process.stdin is not None
        self.process.stdin.close()

    def add(self, name: str) -> Host:
        """Boot one more host. Every host knows its name, whether it ran before or not."""
        host = Host(name, len(self.hosts) + 1, self)
        line = f"{host.address}\t{name}\n"
        known = (self.root / "mnt/known_host").read_text()
        for etc in (self.root / "mnt/etc", *(self.root / "mnt/disks").glob("*/etc")):
            for file, text in (("hosts", line), ("ssh/ssh_known_hosts", f"{name},{host.address} {known}")):
                with (etc / file).open("a") as entries:
                    entries.write(text)
        self.hosts[name] = host
        host.power_on()
        return host

    @property
    def root(self) -> Path:
        assert self.process is not None
        return Path(f"/proc/{self.process.pid}/root")

    def enter(self) -> list[str]:
        """Return the beginning of a command that runs where the switch and the disks are."""
        assert self.process is not None
        return ["nsenter", "-t", str(self.process.pid), "-m", "-n"]

    def ip(self, words: str) -> None:
        subprocess.run([*self.enter(), "ip", *words.split()], check=True)

    def _furnish(self) -> None:
        """Make the switch, the disks' file system, and what every new host is given."""
        subprocess.run([*self.enter(), "mount", "-t", "tmpfs", "-o", "size=6g", "tmpfs", "/mnt"], check=True)
        self.ip("link add switch type bridge")
        self.ip("link set switch up")
        mnt = self.root / "mnt"
        for folder in ("disks", "shared/ufs", "etc/ssh", "home/.ssh"):
            (mnt / folder).mkdir(parents=True)
        (mnt / "shared/ufs").chmod(0o1777)
        for name, path in self.exposed.items():
            (mnt / "shared" / name).mkdir()
            where = f"/mnt/shared/{name}"
            subprocess.run([*self.enter(), "mount", "--bind", "-o", "ro", path.resolve(), where], check=True)
        os.chown(mnt / "home", UID, UID)
        key, host_key = mnt / "home/.ssh/id_ed25519", mnt / "etc/ssh/test_host_key"
        for path in (key, host_key):
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "test", "-f", str(path)], check=True)
        (mnt / "home/.ssh/authorized_keys").write_text(key.with_suffix(".pub").read_text())
        (mnt / "home/.ssh").chmod(0o700)
        (mnt / "known_host").write_text(host_key.with_suffix(".pub").read_text())
        (mnt / "etc/ssh/sshd_config").write_text(SSHD)
        (mnt / "etc/ssh/ssh_known_hosts").touch()
        (mnt / "etc/hosts").write_text("127.0.0.1\tlocalhost\n")
        (mnt / "etc/resolv.conf").write_text("")
        for name, line in {
            "passwd": f"{USER}:x:{UID}:{UID}::{HOME}:/bin/bash",
            "group": f"{USER}:x:{UID}:",
            "shadow": f"{USER}:*:19000:0:99999:7:::",
        }.items():
            (mnt / "etc" / name).write_text(f"{Path('/etc', name).read_text().rstrip()}\n{line}\n")
            (mnt / "etc" / name).chmod(0o640 if name == "shadow" else 0o644)


def children_of(pid: int) -> list[int]:
    """Return the process ids of a process's children."""
    return [int(word) for word in Path(f"/proc/{pid}/task/{pid}/children").read_text().split()]
