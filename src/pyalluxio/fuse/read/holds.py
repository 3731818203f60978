"""Keeps a file readable that another client renames, replaces or deletes while a program has it open.

The mount's session names the files that stay open, and the master lets workers keep their blocks
(`master/blocks/holds.py`). A file that is closed within a second costs no call, so data loaders add no load.
A reader whose path has lost its file looks for that by its id.
"""

from __future__ import annotations

import asyncio
import contextvars
import heapq
from collections.abc import Callable, Iterable

from pyalluxio.client.file_info import FileInfo, block_info
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.errors import FileIncomplete, NotFound, PermissionDenied, Unimplemented
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.local_users import ClusterUser
from pyalluxio.wire.gen import hold_pb2 as pb
from pyalluxio.wire.holds import FILES_MAX, SERVICE
from pyalluxio.wire.methods import method

# A file is held once it was open at two of these checks.
CHECK_S = 1.0


class Holder:
    """open_files  returns the files that need a hold, each with the user who has opened it"""

    def __init__(self, open_files: Callable[[], Iterable[tuple[ClusterUser, Attributes]]]) -> None:
        self._open_files = open_files
        self._task: asyncio.Task[None] | None = None

    def note_open(self) -> None:
        """Watch the open files, until there are none."""
        if self._task is None or self._task.done():
            self._task = asyncio.create_task(self._run(), context=contextvars.Context())

    def close(self) -> None:
        """Stop watching."""
        if self._task is not None:
            self._task.cancel()

    async def _run(self) -> None:
        before = self._sizes()
        while True:
            await asyncio.sleep(CHECK_S)
            now = self._sizes()
            if not now and not before:
                return
            for user in now.keys() | before.keys():
                sizes = now.get(user, {})
                # The largest ones: the kernel soon has all pages of the others.
                file_ids = heapq.nlargest(FILES_MAX, sizes.keys() & before.get(user, {}), key=sizes.__getitem__)
                user.fs.context.session.hold(set(file_ids))
            before = now

    def _sizes(self) -> dict[ClusterUser, dict[int, int]]:
        sizes: dict[ClusterUser, dict[int, int]] = {}
        for user, facts in self._open_files():
            if facts.file_id > 0 and facts.size_bytes:
                sizes.setdefault(user, {})[facts.file_id] = facts.size_bytes
        return sizes


async def find(fs: AsyncFileSystem, facts: Attributes, old_path: str) -> AsyncFileReader | None:
    """Open a version of a file wherever it is now; None if it is gone."""
    if facts.file_id < 0:
        return None
    try:
        try:
            file = await fs.open_file(await fs.context.master.file_path(facts.file_id))
        except NotFound:
            file = AsyncFileReader(fs.context, await _deleted(fs, facts, old_path), "NO_CACHE")
    except (NotFound, FileIncomplete, PermissionDenied, Unimplemented):
        return None
    if facts.is_same_file(Attributes.of(file.version)):
        return file
    await file.close()
    return None


async def _deleted(fs: AsyncFileSystem, facts: Attributes, path: str) -> FileInfo:
    """Return a status that names no under storage, where the path may have another file by now."""
    request = pb.GetDeletedFileRequest(fileId=facts.file_id)
    found = await fs.context.master.call(method(SERVICE, "GetDeletedFile"), request)
    blocks = tuple(block_info(block, index * found.blockBytes) for index, block in enumerate(found.blocks))
    return FileInfo(
        *(facts.file_id, path.rpartition("/")[2], path, False, found.lengthBytes, facts.mode, facts.owner, facts.group),
        block_size_bytes=found.blockBytes,
        block_ids=tuple(block.block_id for block in blocks),
        blocks=blocks,
    )
