"""Lists and frees the cached objects that workers own, as far as a user could if they had inodes.

All objects in a folder have the same permissions, which follow from their bucket and the inodes above them. A caller
who needs no right on single files sends only a prefix. For any other, the leader checks each folder that workers name.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import AbstractContextManager, suppress
from functools import cache, partial
from heapq import merge
from typing import Any

from msgspec import Struct, field
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, StorageFailed
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.load_metadata import StandIns
from pyalluxio.master.state.acl import EXECUTE, READ, WRITE
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.ufs.key_order import END

STEP_PATHS = 500
PAGES_MAX = 20  # of each worker, for one list


class CachedFiles(Struct):
    """Paths with the stand-ins of their inodes. hidden_count  further ones that the user may not see"""

    files: dict[str, Inode] = field(default_factory=dict)
    hidden_count: int = 0
    has_more: bool = False


class OwnedFiles:
    """Those below a folder, for one call of a user. `refused_count` of them were left out for lack of permission."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, user: str | None, top: str) -> None:
        self._master = master
        self._metadata = metadata
        self._caches = metadata.owners().caches
        self._user = user
        self._top = top
        self.refused_count = 0

    async def free(self) -> None:
        """Free them for a user who has passed `free.check` of the top. Raises NotLeader."""
        async for _ in self.freed(lists=False):
            pass

    async def freed(self, *, lists: bool) -> AsyncIterator[Any]:
        """Like `free`, and yield the workers' CachedObjects. lists  the user learns their names, as from a job"""
        with self._master.view(self._user) as context:
            is_checked = not checks.has_all_rights(context) and (lists or context.settings.is_secure)
        if is_checked:
            await self._load_buckets()
        select = partial(self._permitted, folder_bits=READ | EXECUTE if lists else EXECUTE) if is_checked else None
        async for reply in self._caches.free(self._top, select):
            yield reply

    async def cached(
        self, view: Callable[[], AbstractContextManager[ReadContext]], after: str, count_max: int
    ) -> CachedFiles:
        """Return the first whole ones behind a position that the user of a view could find by listing folders."""
        await self._load_buckets()
        found = CachedFiles()
        for _ in range(PAGES_MAX):
            replies = await self._caches.below(self._top, after)
            after = min((reply.after or END for reply in replies), default=END)
            rows = (zip(each.paths, each.lengths, each.heldBytes, each.modifiedMs, strict=True) for each in replies)
            with view() as context:
                stand_in = cache(partial(self._stand_in, context, depth=0, folder_bits=READ | EXECUTE))
                for count, (path, length, held_bytes, modified_ms) in enumerate(merge(*rows), 1):
                    if (position := paths.relative(path, self._top)) > after:
                        break
                    if len(found.files) == count_max:
                        return replace(found, has_more=True)
                    if (file := stand_in(paths.parent(path))) is None or not context.terms.covers(path):
                        found.hidden_count += 1
                    elif held_bytes == length:
                        found.files[path] = replace(
                            file, name=paths.name(path), length_bytes=length, last_modified_ms=modified_ms
                        )
                    if count == STEP_PATHS:
                        after = position
            if after == END:
                return found
        return replace(found, has_more=True)

    async def _load_buckets(self) -> None:
        with self._master.view() as context:
            mounts = {self._top: context.mounts.mount_of(self._top)}
            mounts |= {mount.path: mount for mount in context.mounts.below(self._top)}
        for path, mount in mounts.items():
            if self._caches.may_have(path):
                with suppress(StorageFailed):  # its objects are left out
                    await self._metadata.keys.bucket(mount.mount_id)

    def _permitted(self, named: Iterable[str], folder_bits: int) -> list[str]:
        named, depth = list(named), len(paths.components(self._top))
        with self._master.view(self._user) as context:
            bits = WRITE if context.settings.is_secure else READ

            @cache
            def is_open(folder: str) -> bool:
                file = self._stand_in(context, folder, depth, folder_bits)
                return file is not None and checks.may(context, file, bits)

            permitted = [path for path in named if is_open(paths.parent(path))]
        self.refused_count += len(named) - len(permitted)
        return permitted

    def _stand_in(self, context: ReadContext, folder: str, depth: int, folder_bits: int) -> Inode | None:
        """Return any object in a folder, if the user has some bits on the folders above it, from a depth on."""
        try:
            found, mount = lookup(context.tx, folder), context.mounts.mount_of(folder)
        except InvalidPath:
            return None
        if (bucket := self._metadata.keys.known_bucket(mount.mount_id)) is None or not found.deepest.is_directory:
            return None
        chain = list(found.inodes)
        for name in (*found.missing, ""):
            status = replace(bucket.implied, name=name, is_directory=bool(name))
            chain.append(StandIns(context, chain[-1], mount, 0).of(status))
        return chain[-1] if all(checks.may(context, each, folder_bits) for each in chain[depth:-1]) else None
