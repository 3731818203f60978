"""Pods for tests: containers that share a host name and an address, which no later pod gets again.

A container has its own processes and a read-only root file system, and runs as an ordinary user without capabilities.
There are no limits on memory or processor time. As in `network.py`, everything is a namespace below a process that
ends with its standard input, so nothing outlives the test.
"""

from __future__ import annotations

import ctypes
import itertools
import os
import shlex
import shutil
import signal
import socket
import subprocess
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import Self, TypeVar

from tests.support.hosts.image import Image
from tests.support.hosts.name_server import NameServer
from tests.support.hosts.network import children_of
from tests.support.waiting import wait_until

Result = TypeVar("Result")

NODE_ADDRESS = "10.78.0.1"
NEEDED = ("ip", "nsenter", "setpriv", "tini", "unshare")
TIMEOUT_S = 90.0
_CLONE_NEWNET = 0x40000000


def why_impossible() -> str | None:
    """Return why this machine cannot have test pods, or None."""
    if os.geteuid() != 0:
        return "pods need root (namespaces and mounts)"
    missing = [name for name in NEEDED if shutil.which(name) is None]
    return f"not installed: {', '.join(missing)}; .ci/run installs them" if missing else None


@dataclass(frozen=True, slots=True)
class Launch:
    """How a container is started.

    user     user id, group id, further groups
    volumes  by their path in the container: a folder, and whether it is read-only
    """

    command: Sequence[str]
    environ: Mapping[str, str]
    user: Sequence[int]
    volumes: Mapping[str, tuple[Path, bool]] = field(default_factory=dict)


class Node:
    """The network of all pods, with its name server."""

    def __init__(self, folder: Path, image: Image) -> None:
        self.folder = folder
        self.image = image
        self.pods: list[Pod] = []
        self._numbers = itertools.count(2)

    def __enter__(self) -> Self:
        self._holder = subprocess.Popen(["unshare", "--net", "cat"], stdin=subprocess.PIPE)
        _wait_for_cat(self._holder.pid)
        self._thread = ThreadPoolExecutor(1, initializer=_enter_network, initargs=(self._holder.pid,))
        self.ip("link set lo up", "link add switch address 02:00:00:00:00:01 type bridge", "link set switch up")
        self.ip(f"address add {NODE_ADDRESS}/16 dev switch")
        bound = self.call(lambda: socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        bound.bind((NODE_ADDRESS, 53))
        self.names = NameServer(bound)
        return self

    def __exit__(self, kind: object, error: object, traceback: object) -> None:
        for pod in self.pods:
            pod.kill()
        self.names.close()
        self._thread.shutdown()
        self._holder.communicate(timeout=TIMEOUT_S)

    def logs(self) -> str:
        """Return the end of every container's output."""
        return "".join(
            f"--- {pod.name} at {pod.address}, {name}\n{container.output()[-4000:]}"
            for pod in self.pods
            for name, container in pod.containers.items()
        )

    def call(self, function: Callable[[], Result]) -> Result:
        """Call a function on a thread whose new sockets are in this network."""
        return self._thread.submit(function).result(TIMEOUT_S)

    def ip(self, *lines: str, pid: int | None = None) -> None:
        command = ["nsenter", "-t", str(pid or self._holder.pid), "-n", "ip", "-batch", "-"]
        subprocess.run(command, input="\n".join(lines), text=True, check=True)

    def add(self, name: str, domain: str = "", search: Sequence[str] = ()) -> Pod:
        """Return a new pod without containers. Only the pod itself knows its name so far."""
        pod = Pod(self, name, next(self._numbers), domain, search)
        self.pods.append(pod)
        return pod


class Pod:
    """The namespaces that the containers of a pod share."""

    def __init__(self, node: Node, name: str, number: int, domain: str, search: Sequence[str]) -> None:
        self.name, self.address = name, f"10.78.0.{number}"
        self.full_name = f"{name}.{domain}" if domain else name
        self.folder = node.folder / f"pods/{name}-{number}"
        self.containers: dict[str, Container] = {}
        self.node, self._port = node, f"port{number}"
        own = ["unshare", "--mount", "--net", "--uts", "--ipc", "--pid", "--fork", "--kill-child"]
        self._holder = subprocess.Popen([*own, "sh", "-c", f"hostname {name} && exec cat"], stdin=subprocess.PIPE)
        wait_until(lambda: children_of(self._holder.pid), what=f"the first process of {name}")
        (self.pid,) = children_of(self._holder.pid)
        _wait_for_cat(self.pid)
        node.ip(f"link add {self._port} type veth peer name eth0 netns {self.pid}")
        node.ip(f"link set {self._port} master switch up")
        node.ip("link set lo up", f"address add {self.address}/16 dev eth0", "link set eth0 up", pid=self.pid)
        etc = self.folder / "etc"
        shutil.copytree(node.image.etc, etc, symlinks=True)
        searched = f"search {' '.join(search)}\noptions ndots:5\n" if search else ""
        (etc / "resolv.conf").write_text(f"nameserver {NODE_ADDRESS}\n{searched}")
        (etc / "hosts").write_text(f"127.0.0.1\tlocalhost\n{self.address}\t{self.full_name}\t{name}\n")

    def in_memory(self, folder: Path, size_bytes: int) -> None:
        """Make a folder a file system in memory, for this pod's containers."""
        mount = ["mount", "-t", "tmpfs", "-o", f"size={size_bytes}", "tmpfs", str(folder)]
        subprocess.run(["nsenter", "-t", str(self.pid), "-m", *mount], check=True)

    def start(self, name: str, launch: Launch) -> Container:
        container = self.containers[name] = Container(self, name, launch)
        return container

    def unplug(self) -> None:
        """Lose all packets from now on, as when the pod's node fails: peers see no connection end."""
        self.node.ip(f"link set {self._port} nomaster")

    def kill(self) -> None:
        """End all processes at once, and remove the address."""
        if self._holder.returncode is None:
            self._holder.communicate(timeout=TIMEOUT_S)
            for container in self.containers.values():
                container.process.wait(TIMEOUT_S)


class Container:
    """One command as process 1, with its file system."""

    def __init__(self, pod: Pod, name: str, launch: Launch) -> None:
        self._pod, self._launch = pod, launch
        self._log = pod.folder / f"{name}.log"
        root = pod.folder / f"{name}.root"
        root.mkdir(exist_ok=True)
        script = "\n".join(
            shlex.join(map(str, words)) for words in [*self._mounts(root), ["exec", "chroot", root, *self._as_user()]]
        )
        enter = ["nsenter", "-t", str(pod.pid), "-m", "-n", "-u", "-i", "-p"]
        own = ["unshare", "--mount", "--pid", "--fork", "--kill-child"]
        with self._log.open("w") as log:
            self.process = subprocess.Popen(
                [*enter, *own, "sh", "-ec", f'{script} "$@"', "sh", *launch.command],
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
            )
        wait_until(self._has_started, TIMEOUT_S, f"the start of {name}")

    def _has_started(self) -> bool:
        """Return whether the mounts are complete: giving up root is the last step."""
        try:
            return "\nUid:\t0\t" not in Path(f"/proc/{self.pid}/status").read_text()
        except (OSError, ValueError):  # there is no process 1 yet, or no longer
            return self.process.poll() is not None

    def _mounts(self, root: Path) -> list[list[str | Path]]:
        folders = {path: (folder, True) for path, folder in self._pod.node.image.folders.items()}
        folders |= {"/etc": (self._pod.folder / "etc", True), **self._launch.volumes}
        devices = [f"/dev/{name}" for name in ("null", "urandom", "zero")]
        for path in folders:
            if path.startswith("/etc/"):
                (self._pod.folder / path[1:]).mkdir(exist_ok=True)
        return [
            ["mount", "-t", "tmpfs", "-o", "mode=755", "tmpfs", root],
            ["mkdir", "-p", root / "proc", root / "dev/shm", f"{root}{self._pod.node.image.working_folder}"],
            ["touch", *(f"{root}{device}" for device in devices)],
            *(["mount", "--bind", device, f"{root}{device}"] for device in devices),
            ["mount", "-t", "proc", "proc", root / "proc"],
            *(
                ["mount", "--bind", "-o", f"{'ro' if is_read_only else 'rw'},X-mount.mkdir", folder, f"{root}{path}"]
                for path, (folder, is_read_only) in sorted(folders.items())
            ),
            ["mount", "-o", "remount,bind,ro", root],
        ]

    def _as_user(self) -> list[str]:
        uid, gid, *groups = self._launch.user
        image = self._pod.node.image
        user = [f"--reuid={uid}", f"--regid={gid}", f"--groups={','.join(map(str, [gid, *groups]))}"]
        environ = {**image.environ, "HOSTNAME": self._pod.name, **self._launch.environ}
        variables = [f"{name}={value}" for name, value in environ.items()]
        unprivileged = ["--no-new-privs", "--bounding-set=-all"]
        return ["setpriv", *user, *unprivileged, "env", "-i", f"--chdir={image.working_folder}", *variables]

    @property
    def pid(self) -> int:
        """The id of the container's process 1, as the test sees it."""
        (unshare,) = children_of(self.process.pid)
        (first,) = children_of(unshare)
        return first

    def output(self) -> str:
        return self._log.read_text(errors="replace")

    def run(self, *command: str, timeout_s: float = TIMEOUT_S) -> subprocess.CompletedProcess[str]:
        """Run a further command in the container; standard error is in the output."""
        enter = ["nsenter", "-t", str(self.pid), "-m", "-n", "-u", "-i", "-p", "-r"]
        return subprocess.run(
            [*enter, *self._as_user(), *command],
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            timeout=timeout_s,
            check=False,
        )

    def terminate(self, timeout_s: float) -> int:
        """Send SIGTERM to process 1; return the exit code."""
        os.kill(self.pid, signal.SIGTERM)
        return self.process.wait(timeout_s)


def _wait_for_cat(pid: int) -> None:
    wait_until(lambda: Path(f"/proc/{pid}/comm").read_text() == "cat\n", what="new namespaces")


def _enter_network(pid: int) -> None:
    with Path(f"/proc/{pid}/ns/net").open() as namespace:
        if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), _CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), "setns")
