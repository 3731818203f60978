"""A folder as under storage that this host must share with the masters: a local folder in its place is refused.

After a restart of the host its network mount may be missing. The folder below the mount point would accept every file,
and the master would believe them stored, though no other host can see them. So the master reports the inode number of
its folder, which is the same on all hosts that mount it. A folder on a local disk with another number is refused. Two
disks may have equal numbers, so a folder on the master's own disk also has a random mark.

Some network file systems have no such number. So the worker also detects that a mount disappears while it runs. It then
refuses reads as well, since the folder below may hold older versions of files.

Mounts inside the folder are treated the same way, for the paths below them. The master reports them.
"""

from __future__ import annotations

import contextlib
import os
import socket
import time
from collections.abc import Awaitable, Callable, Sequence

from msgspec import Struct

from pyalluxio.errors import AlluxioError, UfsFileDoesNotExist, Unavailable
from pyalluxio.ufs.interface import DEFAULT_FILE, Condition, CreateOptions, UfsReader, UfsStatus, UfsWriter
from pyalluxio.ufs.local.known_folder import FolderWatch
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.ufs.local.names import local_path
from pyalluxio.ufs.local.nested_mounts import KnownMount, NestedMounts
from pyalluxio.ufs.local.shared_folder import is_own_folder
from pyalluxio.ufs.local.thread_pool import in_thread
from pyalluxio.ufs.local.writing import write_file

ASK_AGAIN_S = 60.0
IF_ROOT = "If it is the root, and no hosts share it, set alluxio.master.mount.table.root.ufs to a shared storage."


class MastersFolder(Struct, frozen=True):
    """The master's folder; None for facts that it does not report."""

    inode: int | None = None
    mounts: Sequence[KnownMount] | None = None  # inside it
    mark: str = ""


UNKNOWN_FOLDER = MastersFolder()


class SharedFolder(LocalUfs):
    """A `LocalUfs` that only writes to the master's folder, and does not report files missing in another one."""

    def __init__(self, root: str, folder: MastersFolder, ask_master: Callable[[], Awaitable[MastersFolder]]) -> None:
        super().__init__(root)
        self._inode = folder.inode
        self._mark = folder.mark
        self._ask_master = ask_master
        self._asked_at = time.monotonic()
        self._watch = FolderWatch(self.root)
        self._inside = NestedMounts(self.root, folder.mounts or ())

    async def check(self) -> None:
        """Raise Unavailable unless this host has the master's folder."""
        await self._require_shared(self.root)

    async def create(self, path: str, options: CreateOptions = DEFAULT_FILE) -> UfsWriter:
        await self._require_writable(path)
        return await super().create(path, options)

    async def write(
        self, path: str, data: bytes, options: CreateOptions = DEFAULT_FILE, *, condition: Condition | None = None
    ) -> UfsStatus | None:
        await self._ask_if_due()
        where = local_path(path)

        def write_if_shared() -> UfsStatus | bool | None:
            return self._is_shared(where) and write_file(where, data, options, self.root, condition)

        if not isinstance(status := await in_thread(write_if_shared), bool):
            return status
        await self._require_shared(path)
        return await super().write(path, data, options, condition=condition)

    async def _require_writable(self, path: str) -> None:
        await self._ask_if_due()
        if not await in_thread(self._is_shared, local_path(path)):
            await self._require_shared(path)

    async def _ask_if_due(self) -> None:
        if time.monotonic() - self._asked_at > ASK_AGAIN_S:
            # Another file system may have been mounted inside since, only on the other hosts.
            with contextlib.suppress(AlluxioError):
                await self._ask()

    def _is_shared(self, path: str) -> bool:
        """Make the checks of `_require_shared` in one step on a thread; False: some need a closer look."""
        if self._missing(path) != (None, None) or not os.path.isdir(self.root):  # noqa: PTH112
            return False
        return self._inode is None or not is_own_folder(self.root, path, self._inode, self._mark)

    async def open_reader(self, path: str, offset: int = 0, length: int | None = None) -> UfsReader:
        await self._require_mounted(path)
        try:
            return await super().open_reader(path, offset, length)
        except UfsFileDoesNotExist:
            await self._require_shared(path)
            # The folder may have been mounted again between the two checks, and the file with it.
            return await super().open_reader(path, offset, length)

    async def read(self, path: str, offset: int, length: int) -> bytes:
        await self._require_mounted(path)
        try:
            return await super().read(path, offset, length)
        except UfsFileDoesNotExist:
            await self._require_shared(path)
            return await super().read(path, offset, length)

    async def _require_mounted(self, path: str) -> None:
        """Raise Unavailable if the file system of a path is not mounted, so that clients try another worker."""
        where = local_path(path)
        mount_point, inside = await in_thread(self._missing, where)
        if mount_point is not None:
            raise Unavailable(
                f"The under storage {self.root} cannot be used on {socket.gethostname()}: nothing is mounted at "
                f"{mount_point} now. Mount it again."
            )
        if inside is None:
            return
        # The masters may have accepted that it was removed permanently.
        mounts = (await self._ask()).mounts
        if mounts is not None and all(mount.path != inside.path for mount in mounts):
            self._inside.forget(inside.path)
            _, inside = await in_thread(self._missing, where)
        if inside is not None:
            raise Unavailable(
                f"{where} cannot be used on {socket.gethostname()}: nothing is mounted at {inside.path}, where its "
                f"files were ({inside.kind}). Mount it again, as on the other hosts."
            )

    def _missing(self, path: str) -> tuple[str | None, KnownMount | None]:
        mount_point = self._watch.missing_mount(self._inode)
        return mount_point, None if mount_point is not None else self._inside.missing(path)

    async def _require_shared(self, path: str) -> None:
        """Raise Unavailable unless this is the master's folder."""
        await self._require_mounted(path)
        if not await in_thread(os.path.isdir, self.root):
            # Do not report that the file does not exist: its reader would believe that.
            raise Unavailable(
                f"The under storage {self.root} does not exist on {socket.gethostname()}: mount its disk. {IF_ROOT}"
            )
        if self._inode is None and time.monotonic() - self._asked_at > ASK_AGAIN_S:
            await self._ask()  # the master's own mount may have been missing
        if not await self._is_own(path):
            return
        # The masters' folder may be another one by now, after a move to new disks.
        await self._ask()
        if await self._is_own(path):
            raise Unavailable(
                f"The under storage {self.root} on {socket.gethostname()} is not the master's folder: mount that one "
                f"there, as on the other hosts. {IF_ROOT}"
            )

    async def _is_own(self, path: str) -> bool:
        return self._inode is not None and await in_thread(
            is_own_folder, self.root, local_path(path), self._inode, self._mark
        )

    async def _ask(self) -> MastersFolder:
        self._asked_at = time.monotonic()
        folder = await self._ask_master()
        self._inode = folder.inode
        self._mark = folder.mark
        if folder.mounts is not None:
            self._inside.replace(folder.mounts)
        return folder
