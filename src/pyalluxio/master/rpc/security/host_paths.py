"""Without secure mode, only the servers' own Unix user may name a file or folder of their hosts.

Any caller can state the superuser's name there. One who mounts /home would then read and write whatever the servers'
user can. So these calls are decided by whose socket they come from, which no caller can choose:

    Mount, UpdateMount   of a folder, or with an option that names a file
    Backup               to a folder of the master

Other calls name paths within a mount, and workers refuse a path outside it (`worker/ufs/ufs_mounts.py`).

Which master leads is chance, so the own user may be on the host of any master. The leader then asks the others whether
their own user has opened the connection. Official clients thus need to know nothing of this.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Iterable
from typing import Any, Final

from pyalluxio import path as paths
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.conf import Configuration
from pyalluxio.errors import AccessDenied, AlluxioError
from pyalluxio.master.backup.backups import Backups
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import unmount
from pyalluxio.ufs.registry import host_path_of, is_folder
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen.process_pb2 import Connections
from pyalluxio.wire.methods import method
from pyalluxio.wire.server import own_user
from pyalluxio.wire.server.handlers import Call, Handler, checked

log = logging.getLogger(__name__)

IDENTIFY_CALLER: Final = ("pyalluxio.process.ProcessService", "IdentifyCaller")
ASK_TIMEOUT_S: Final = 5.0


class HostPaths:
    """Guards the calls that can name a path of the servers' hosts."""

    def __init__(
        self,
        conf: Configuration,
        files: FileSystemMaster,
        backups: Backups,
        masters: Callable[[], list[str]],
        options: ChannelOptions,
    ) -> None:
        """masters  returns the RPC addresses of the quorum's members"""
        self._conf = conf
        self._files = files
        self._backups = backups
        self._masters = masters
        self._options = options._replace(direct_calls=False)

    def guarded(self, handlers: Iterable[Handler]) -> list[Handler]:
        """Return the handlers, of which those for such calls first check their caller."""
        checks = {"Mount": self._check_mount, "UpdateMount": self._check_update, "Backup": self._check_backup}
        return [checked(each, checks[each.method.name]) if each.method.name in checks else each for each in handlers]

    async def _check_mount(self, request: Any, call: Call) -> None:
        await self._check_storage(request.ufsPath, request.options, call)

    async def _check_update(self, request: Any, call: Call) -> None:
        with self._files.view(call.user) as context:
            mount = unmount.existing(context, paths.parse(request.alluxioPath))
        await self._check_storage(mount.ufs_uri, request.options, call)

    async def _check_storage(self, uri: str, options: Any, call: Call) -> None:
        if path := host_path_of(uri, dict(options.properties), self._conf):
            await self._require_own_user(call, f"This mount uses {path} of the servers' hosts")

    async def _check_backup(self, request: Any, call: Call) -> None:
        directory, is_local = request.targetDirectory, request.options.localFileSystem
        folder = self._backups.folder_of(directory, on_this_host=is_local)
        if (directory or is_local) and is_folder(folder):
            await self._require_own_user(call, f"This backup would be written to {folder} of a master's host")

    async def _require_own_user(self, call: Call, use: str) -> None:
        peer = "" if call.caller is None else call.caller.peer()
        if await asyncio.to_thread(own_user.is_caller, peer) or await self._is_own_elsewhere(peer):
            return
        log.warning("A call from %s is refused. %s.", peer, use)
        raise AccessDenied(
            f"{use}. Without secure mode, only the masters' own Unix user may name such a path: repeat this as "
            f"{self._conf.machine.user_name} on the host of a running master, or turn on secure mode."
        )

    async def _is_own_elsewhere(self, peer: str) -> bool:
        # Another host may have the same address, as all have loopback, and would answer for another connection.
        if own_user.is_on_this_host(peer):
            return False
        found = await asyncio.to_thread(own_user.connections_of, peer)
        request = Connections(connections=[each._asdict() for each in found])
        questions = BackgroundTasks()
        try:
            answers = [questions.start(self._ask(each, request), "ask-for-own-user") for each in self._masters()]
            for answer in asyncio.as_completed(answers):
                if await answer:
                    return True
            return False
        finally:
            questions.cancel()

    async def _ask(self, master: str, request: Connections) -> bool:
        channel = Channel(master, self._options)
        try:
            async with asyncio.timeout(ASK_TIMEOUT_S):
                reply = await channel.unary(method(*IDENTIFY_CALLER), request, ASK_TIMEOUT_S)
            return bool(reply.is_own_user)
        except (AlluxioError, TimeoutError) as error:
            log.info("%s does not say whether a caller is its own user: %r", master, error)
            return False
        finally:
            await channel.close()
