"""A node of Kubernetes as far as the CSI driver sees it: the driver's containers, the kubelet's calls, and pods.

Each container has its own mounts and processes, so stopping it kills all that it has started. Only the kubelet's folder
is shared between the mount namespaces, as with the propagation Bidirectional.
"""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import signal
import socket
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any

import grpc

from pyalluxio.csi.node import TOKENS
from pyalluxio.processes.local import handover
from pyalluxio.wire.gen import csi_pb2 as pb
from tests.support.e2e import mounted
from tests.support.e2e.cluster import COMMAND_TIMEOUT_S
from tests.support.e2e.mounted import PROGRAM, Host
from tests.support.waiting import wait_until

_CONTAINER = "unshare --mount --propagation unchanged --pid --fork --kill-child --mount-proc"


def capability(*flags: str, mode: str = "MULTI_NODE_MULTI_WRITER") -> dict[str, Any]:
    return {"mount": {"mount_flags": flags}, "access_mode": {"mode": mode}}


class Kubelet:
    """`controller` are the properties of that part; the others have those of the host."""

    def __init__(self, host: Host, controller: Mapping[str, str], audience: str) -> None:
        self.host = host
        self.pods = host.folder / "pods"
        self.state = host.folder / "state"
        self._audience = audience
        self._running: dict[str, subprocess.Popen[str]] = {}
        variables = handover.environment_of({**controller, "alluxio.home": str(host.folder)})
        node = f"--node-id n1 --mounter {self.socket_of('mounter')} --audience={audience}"
        assignments = shlex.join(f"{name}={text}" for name, text in variables.items())
        self._commands = {
            "controller": f"env {assignments} {PROGRAM} csi controller",
            "node": f"{PROGRAM} csi node {node}",
            "mounter": f"{PROGRAM} csi mounter --state {self.state}",
        }
        host.run("mkdir pods; mount --bind pods pods; mount --make-shared pods")

    def socket_of(self, part: str) -> Path:
        return self.host.folder / f"{part}.sock"

    def start(self, *parts: str) -> None:
        for part in parts:
            # The shell stays the first process, and reaps orphans.
            command = shlex.quote(f"{self._commands[part]} --endpoint unix://{self.socket_of(part)}; exit")
            self._running[part] = self.host.start(f"exec {_CONTAINER} bash -c {command} >> {part}.out 2>&1")
        for part in parts:
            wait_until(lambda part=part: self._listens(part), COMMAND_TIMEOUT_S, f"the socket of the {part}")

    def kill(self, *parts: str) -> None:
        """Kill containers, or all of them, and wait until none of their processes is left."""
        for part in parts or list(self._running):
            container = self._running.pop(part)
            with contextlib.suppress(OSError):  # it has ended
                for first in Path(f"/proc/{container.pid}/task/{container.pid}/children").read_text().split():
                    os.kill(int(first), signal.SIGKILL)
            container.communicate(timeout=COMMAND_TIMEOUT_S)

    def call(self, name: str, request: Any) -> bytes:
        """Return the response to a call such as `Node/NodeGetInfo`. Raises grpc.RpcError."""
        target = f"unix:{self.socket_of(name.partition('/')[0].lower())}"
        with grpc.insecure_channel(target, options=[("grpc.use_local_subchannel_pool", 1)]) as channel:
            return bytes(channel.unary_unary(f"/csi.v1.{name}")(request.SerializeToString(), timeout=120))

    def create(self, name: str, parameters: Mapping[str, str], size_bytes: int = 1 << 30) -> str:
        """Create a volume as the external provisioner does; return its id."""
        request = pb.CreateVolumeRequest(
            name=name,
            parameters=parameters,
            volume_capabilities=[capability()],
            capacity_range={"required_bytes": size_bytes},
        )
        return pb.CreateVolumeResponse.FromString(self.call("Controller/CreateVolume", request)).volume.volume_id

    def delete(self, volume_id: str) -> None:
        self.call("Controller/DeleteVolume", pb.DeleteVolumeRequest(volume_id=volume_id))

    def publish(
        self, pod: str, volume_id: str, *, jwt: str = "", path: str = "", flags: Sequence[str] = (), **fields: Any
    ) -> None:
        """jwt  the token of the pod's service account"""
        context = {"path": path} if path else {}
        if jwt:
            context[TOKENS] = json.dumps({self._audience: {"token": jwt, "expirationTimestamp": ""}})
        request = pb.NodePublishVolumeRequest(
            volume_id=volume_id,
            target_path=str(self.pods / pod),
            volume_capability=capability(*flags),
            volume_context=context,
            **fields,
        )
        self.call("Node/NodePublishVolume", request)

    def unpublish(self, pod: str) -> None:
        if (bound := self.pods / "volume-subpaths" / pod).exists():
            self.host.run(f"umount -c {bound}/*/*; find {bound} -xdev -delete; rmdir {bound.parent} || true")
        request = pb.NodeUnpublishVolumeRequest(volume_id="any", target_path=str(self.pods / pod))
        self.call("Node/NodeUnpublishVolume", request)

    def start_pod(self, pod: str, script: str, sub_path: str = "") -> subprocess.Popen[str]:
        """Start a script as an ordinary user in a new mount namespace, which has the volume at /mnt."""
        user = "setpriv --reuid 54321 --regid 54321 --clear-groups"
        source = self._bind_sub_path(pod, sub_path) if sub_path else self.pods / pod
        inside = f"mount --rbind {source} /mnt; cd /; exec {user} bash -ec {shlex.quote(script)}"
        return self.host.start(f"exec unshare --mount --propagation slave bash -ec {shlex.quote(inside)}")

    def run_pod(self, pod: str, script: str, code: int = 0, sub_path: str = "") -> str:
        return mounted.finish(self.start_pod(pod, script, sub_path), code=code)

    def _bind_sub_path(self, pod: str, sub_path: str) -> Path:
        """Create a missing subPath with its volume's mode, and bind it, unless an earlier container has it bound."""
        volume, bound = self.pods / pod, self.pods / "volume-subpaths" / pod / "main/0"
        self.host.run(f"cd {volume}; test -e {sub_path} || (mkdir {sub_path}; chmod --reference . {sub_path})")
        if bound not in self.host.folders():
            self.host.run(f"mkdir -p {bound}; mount --bind {volume / sub_path} {bound}")
        return bound

    def _listens(self, part: str) -> bool:
        assert self._running[part].poll() is None, (self.host.folder / f"{part}.out").read_text()
        with socket.socket(socket.AF_UNIX) as probe:
            return probe.connect_ex(str(self.socket_of(part))) == 0


@contextlib.contextmanager
def running(
    folder: Path, client: Mapping[str, str], controller: Mapping[str, str], audience: str = ""
) -> Iterator[Kubelet]:
    """Start the three parts of the driver. Its logs must have no traceback in the end."""
    with mounted.host(folder, client) as host:
        kubelet = Kubelet(host, controller, audience)
        try:
            kubelet.start("controller", "node", "mounter")
            yield kubelet
        finally:
            kubelet.kill()  # first: the process ids that these mounts report are not those of this namespace
