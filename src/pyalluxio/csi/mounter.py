"""Owns the mounts of a node. A container's end kills all its processes, so this runs apart from the node service.

Each target of the kubelet has a folder in the mounter's state, with its token, its request, and the mount itself, which
is then bound to the target. If a mount's processes were killed, the next request starts new ones and binds their mount
over the dead one. Unlike unmounting first, that reaches running containers with the propagation HostToContainer.

For a `subPath`, the kubelet binds a part of the target to a further folder, and refuses to restart the container while
that is dead. So the mounter removes it, and the kubelet binds the new mount there at the container's next start.

Nothing here deletes recursively: a folder might still be a mount.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import hashlib
import json
import logging
import os
import re
import subprocess
import sys
from collections import deque
from pathlib import Path

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.masters import tokens
from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.conf import Configuration
from pyalluxio.csi.node import MOUNTER
from pyalluxio.csi.server import Call, Operations, Services
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    DeadlineExceeded,
    FailedPrecondition,
    InvalidArgument,
    Unauthenticated,
    Unavailable,
)
from pyalluxio.fuse.kernel import device, mount_table
from pyalluxio.wire.gen import csi_pb2 as pb

log = logging.getLogger(__name__)

CHECK_TIMEOUT_S = 20.0
COMMAND_TIMEOUT_S = 150.0
UNMOUNT_WAIT_S = 60
# Each start of Python takes a core for a moment, and a new node may get a hundred pods at once.
STARTS_MAX = 8
# Of mounts on one target. Beyond that the dead ones are removed, and running containers keep the last of them.
LAYERS_MAX = 16
LOG_LINES_MAX = 20
_TROUBLE = re.compile(r"\b(WARN|WARNING|ERROR|FATAL|CRITICAL)\b")
# The kubelet's names end with the volume, the container, and the index of its volumeMount.
_SUB_PATH = re.compile(r"/volume-subpaths/[^/]+/[^/]+/\d+$")
_NO_TOKEN = (
    "The cluster verifies its users, and this volume has no token. Set secure.serviceAccounts.enabled in the chart, "
    "or name a Secret with a token in the volume's nodePublishSecretRef."
)


class _Files:
    """What the mounter keeps for one target."""

    def __init__(self, state: Path, logs: Path, target: str) -> None:
        name = hashlib.sha256(os.fsencode(target)).hexdigest()[:16]
        self.folder = state / name
        self.mount = str(self.folder / "mount")
        self.token = self.folder / "token"
        self.request = self.folder / "request"
        self.logs = logs

    def log_files(self) -> list[Path]:
        """Return the mount's logs, which are named after its folder."""
        return sorted(self.logs.glob(f"fuse*-{self.folder.name}-mount.*"))

    def create(self) -> None:
        if mount_table.at(self.mount) is None:  # a dead mount would fail any look at its folder
            Path(self.mount).mkdir(mode=0o700, parents=True, exist_ok=True)

    def write(self, file: Path, text: str) -> None:
        """Replace a file in one step: a mount may read its token at any time."""
        new = self.folder / "new"
        new.touch(0o600)
        new.write_text(text)
        new.replace(file)

    def remove(self) -> None:
        for file in (self.token, self.request, self.folder / "new", *self.log_files()):
            file.unlink(missing_ok=True)
        for folder in (Path(self.mount), self.folder):
            with contextlib.suppress(FileNotFoundError):
                folder.rmdir()


class Mounter:
    """state  a private folder, best in memory since it has the pods' tokens"""

    def __init__(self, conf: Configuration, state: Path) -> None:
        state.mkdir(mode=0o700, parents=True, exist_ok=True)
        state.chmod(0o700)
        self._conf = conf
        self._state = state.resolve()
        self._logs = Path(conf.text("alluxio.logs.dir")).resolve()
        self._operations = Operations()
        self._starts = asyncio.Semaphore(STARTS_MAX)

    def services(self) -> Services:
        return {MOUNTER: {"Mount": Call(pb.MountRequest, self.mount), "Unmount": Call(pb.UnmountRequest, self.unmount)}}

    async def mount(self, request: pb.MountRequest) -> pb.Empty:
        """Make sure that a folder is mounted at a target. For a running mount this only renews the token."""
        target = _canonical(request.target)
        await self._operations.run(target, lambda: self._mount(target, request))
        return pb.Empty()

    async def unmount(self, request: pb.UnmountRequest) -> pb.Empty:
        """Remove a target, and wait until its mount's process has ended."""
        target = _canonical(request.target)
        await self._operations.run(target, lambda: self._unmount(target))
        return pb.Empty()

    async def _mount(self, target: str, request: pb.MountRequest) -> None:
        files = _Files(self._state, self._logs, target)
        if await _is_running(files.mount):
            _renew(files, target, request)
        else:
            try:
                await self._start(files, request)
            except AlluxioError:
                if mount_table.at(files.mount) is None:
                    _forget(files, target)
                raise
        own, layers = mount_table.at(files.mount), [each for each in mount_table.mounts() if each.folder == target]
        if own is None:
            raise FailedPrecondition(f"The mount for {target} has ended at once; see its log in {files.logs}.")
        if layers and layers[-1].device == own.device:
            return
        # While the target is still dead, the kubelet starts no container, which could get the bare folder of the node.
        for folder in _sub_paths(layers):
            await _detach(folder)
            log.warning("The container with the subPath at %r has lost its volume until it restarts.", folder)
        if len(layers) >= LAYERS_MAX:
            await _detach(target)
        if not layers:
            await asyncio.to_thread(Path(target).mkdir, mode=0o750, parents=True, exist_ok=True)
        await asyncio.to_thread(device.bind, files.mount, target)
        log.info("%r is mounted%s at %r, from %s", request.path, " again" * bool(layers), target, files.mount)

    async def _start(self, files: _Files, request: pb.MountRequest) -> None:
        await self._check(request)
        files.create()
        files.write(files.request, json.dumps({"path": request.path, "options": list(request.options)}))
        # With a fallback the pod would read buckets with the node's credentials.
        own = [f"log={files.logs}", "alluxio.user.ufs.fallback.enabled=false"]
        if request.token:
            files.write(files.token, request.token)
            own += ["all_squash", f"{tokens.FILE}={files.token}"]
        else:
            own += ["allow_other"]  # which a mount refuses if it has logged in with a credential of this host
        async with self._starts:
            await _run_fuse("mount", "-o", ",".join([*request.options, *own]), "--", request.path, files.mount)

    async def _check(self, request: pb.MountRequest) -> None:
        """Raise what keeps the pod from using its folder, with the status that the kubelet expects."""
        try:
            async with asyncio.timeout(CHECK_TIMEOUT_S):
                connecting = AsyncFileSystem.connect(configuration=self._conf, token=request.token, may_fall_back=False)
                async with await connecting as fs:
                    if await fs.auth.verified_user() and not request.token:
                        raise Unauthenticated(_NO_TOKEN)
                    if not (await fs.get_status(request.path, confirm_absence=True)).is_directory:
                        raise InvalidArgument(f"{request.path} is a file; a volume has to be a folder.")
        except Unauthenticated:
            if request.token:
                raise
            raise Unauthenticated(_NO_TOKEN) from None
        except (TimeoutError, Unavailable) as error:
            reason = str(error) or f"No leading master answered within {CHECK_TIMEOUT_S:g} s."
            raise DeadlineExceeded(f"Cannot mount {request.path} now. {reason}") from None

    async def _unmount(self, target: str) -> None:
        files = _Files(self._state, self._logs, target)
        was_mounted = await _detach(target)
        try:
            await asyncio.to_thread(os.rmdir, target)  # this also removes the mount's copies in other namespaces
        except OSError as error:
            if error.errno != errno.ENOENT:
                raise FailedPrecondition(f"Cannot remove {target}: {error.strerror}. See what is there.") from None
        if mount_table.at(files.mount) is not None:
            await _run_fuse("unmount", "--wait", str(UNMOUNT_WAIT_S), "--", files.mount)
        _forget(files, target)
        if was_mounted:
            log.info("%r is unmounted", target)


def _canonical(target: str) -> str:
    """Return a target as the table of mounts names it. A link in its last part is not followed."""
    given = Path(target)
    if not given.is_absolute() or given.name in ("", "..") or "\0" in target:
        raise InvalidArgument(f"The target {target!r} is not the absolute path of a folder.")
    return str(given.parent.resolve() / given.name)


async def _is_running(folder: str) -> bool:
    """Return whether there is a mount with a process. One that is slow to answer may be restarting, and counts."""
    found = mount_table.at(folder)
    return found is not None and (await asyncio.to_thread(mount_table.state_of, found))[0] != mount_table.CRASHED


def _renew(files: _Files, target: str, request: pb.MountRequest) -> None:
    """Give a running mount its new token. Raises AlreadyExists if it is not the mount that is requested."""
    running = json.loads(files.request.read_text())
    if running["path"] != request.path:
        raise AlreadyExists(f"{running['path']} is mounted at {target}. Unpublish it first.")
    # Before the options are compared: those of a volume can be edited, and its pods must not lose their access.
    if request.token and files.token.exists() and files.token.read_text() != request.token:
        files.write(files.token, request.token)
    if running["options"] != list(request.options):
        raise AlreadyExists(f"{request.path} is mounted with other options. Replace the pod to apply the new ones.")


def _sub_paths(layers: list[mount_table.Mount]) -> set[str]:
    """Return the folders and files to which the kubelet has bound parts of these mounts."""
    devices = {each.device for each in layers}
    return {each.folder for each in mount_table.mounts() if each.device in devices and _SUB_PATH.search(each.folder)}


async def _detach(target: str) -> bool:
    """Unmount all mounts of clusters at a target; return whether there was one."""
    layers = [each for each in mount_table.mounts() if each.folder == target]
    for _ in layers:
        if mount_table.at(target) is not None:
            await asyncio.to_thread(device.unmount, target, lazily=True)
    return bool(layers)


def _forget(files: _Files, target: str) -> None:
    """Delete the files of a mount that has ended. Its last warnings go into the mounter's log, which is collected."""
    for file in files.log_files():
        with file.open(errors="replace") as lines:
            for line in deque(filter(_TROUBLE.search, lines), LOG_LINES_MAX):
                log.warning("The mount for %r had logged: %s", target, line.rstrip())
    files.remove()


async def _run_fuse(*words: str) -> None:
    """Run `alluxio fuse`. Raises FailedPrecondition with its message, or DeadlineExceeded."""
    command = [sys.executable, "-P", "-m", "pyalluxio", "fuse", *words]
    process = await asyncio.create_subprocess_exec(
        *command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE
    )
    try:
        _, errors = await wait_for(process.communicate(), COMMAND_TIMEOUT_S)
    except TimeoutError:
        process.kill()
        raise DeadlineExceeded(f"`alluxio fuse {words[0]}` took more than {COMMAND_TIMEOUT_S:g} s.") from None
    if process.returncode:
        raise FailedPrecondition(errors.decode(errors="replace").strip() or f"`alluxio fuse {words[0]}` has failed.")
