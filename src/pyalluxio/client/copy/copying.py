"""Copying many files, several at a time: between this machine and a cluster, and inside a cluster.

`copy_plan` lists the files, and `file_copy` copies each of them. A copy that fails does not stop the rest.
"""

from __future__ import annotations

import asyncio
import contextlib
import stat
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pyalluxio.client.copy.copy_items import Item, Items
from pyalluxio.client.copy.file_copy import (
    SMALL_BYTES,
    Advance,
    ClusterFile,
    copy_to_cluster,
    copy_to_local,
    no_progress,
    open_local,
    upload,
)
from pyalluxio.client.copy.local_names import LOCAL_SCHEME, local_path, refused
from pyalluxio.client.object_attributes import open_to_copy
from pyalluxio.concurrency.parallel import for_each
from pyalluxio.errors import AlluxioError, NotFound, PermissionDenied, raise_all
from pyalluxio.runtime.portable import cpu_count
from pyalluxio.ufs.attributes import of_copy

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.path_calls import PathCalls
    from pyalluxio.client.policy import Policy

BUFFER_BYTES = 8 << 20
# Small files mostly wait for commits, which they can share. Large ones each need a buffer, and space on a worker.
SMALL_AT_ONCE = 32


def unwatched(_: Items) -> AbstractContextManager[Advance]:
    """Count nothing."""
    return contextlib.nullcontext(no_progress)


@dataclass(slots=True)
class Copier:
    """Copies with the same options.

    parallel      files at a time; None: two large ones per processor, and more small ones
    buffer_bytes  read at once
    preserve      inside the cluster, give copies the owner, group, mode and ACL of their sources
    overwrite     as for `create_file`; local files are always replaced
    report        gets a line for each copied file
    progress      gets the files, and provides the function that counts bytes
    """

    fs: PathCalls
    parallel: int | None
    buffer_bytes: int = BUFFER_BYTES
    preserve: bool = False
    policy: Policy | None = None
    overwrite: bool | None = None
    report: Callable[[str], object] = str
    progress: Callable[[Items], AbstractContextManager[Advance]] = unwatched

    @property
    def at_once(self) -> int:
        """How many files are in progress at most."""
        return self.parallel or max(SMALL_AT_ONCE, 2 * cpu_count())

    async def copy(self, items: Items, failures: Sequence[AlluxioError] = ()) -> None:
        """Copy files, `parallel` at a time; failures, earlier ones too, are raised together after the rest is done."""
        failures = list(failures)
        large = asyncio.Semaphore(self.parallel or 2 * cpu_count())

        async def copy_or_note_failure(item: Item, advance: Advance) -> None:
            try:
                async with large if item.length > SMALL_BYTES else contextlib.nullcontext():
                    await self._one(item, advance)
            except AlluxioError as error:
                failures.append(error)
            except OSError as error:
                failures.append(refused(error, item.source))
            else:
                self.report(f"Copied {item.source} to {item.target}")

        with self.progress(items) as advance:
            await for_each(items, lambda item: copy_or_note_failure(item, advance), self.at_once)
        raise_all(failures)

    async def _one(self, item: Item, advance: Advance) -> None:
        if item.source.startswith(LOCAL_SCHEME):
            await self._upload(item, advance)
        elif item.target.startswith(LOCAL_SCHEME):
            await self._download(item, advance)
        else:
            await self._between(item, advance)

    async def _upload(self, item: Item, advance: Advance) -> None:
        with await open_local(local_path(item.source), self.buffer_bytes, advance) as source:
            await upload(self.fs, source, item.target, policy=self.policy, overwrite=self.overwrite)

    async def _download(self, item: Item, advance: Advance) -> None:
        async with await self.fs.open_file(item.source) as reader:
            source = ClusterFile(reader, self.buffer_bytes, advance)
            await copy_to_local(source, local_path(item.target), follows_links=False)

    async def _between(self, item: Item, advance: Advance) -> None:
        reader, described = await open_to_copy(self.fs, item.source)
        async with reader:
            source = ClusterFile(reader, self.buffer_bytes, advance)
            xattr = of_copy(described.xattr, described.path)
            # With `preserve` it is never more open than its source, and takes nothing from a file that it replaces.
            mode = 0o600 | item.status.masked_mode if self.preserve and item.status is not None else None
            await copy_to_cluster(self.fs, source, item.target, overwrite=self.overwrite, xattr=xattr, mode=mode)
        if self.preserve and item.status is not None:
            await copy_permissions(self.fs, item.target, item.status)


async def status_or_none(fs: PathCalls, path: str, sync_interval_ms: int | None = None) -> FileInfo | None:
    """Return the status of a path; None if it does not exist."""
    try:
        return await fs.get_status(path, sync_interval_ms=sync_interval_ms)
    except NotFound:
        return None


async def copy_permissions(fs: PathCalls, path: str, source: FileInfo) -> None:
    """Give a path the owner, group, mode and ACL of another; only superusers may change the owner."""
    now = await fs.get_status(path)
    owner = source.owner if source.owner != now.owner else ""
    group = source.group if source.group != now.group else ""
    if owner and group:
        # Together they are refused if the masters do not know the owner as a member of the group.
        await fs.set_attribute(path, owner=owner)
        owner = ""
    mode = source.mode | (stat.S_ISVTX if source.is_sticky else 0)
    try:
        await fs.set_attribute(path, owner=owner or None, group=group or None, mode=mode)
    except PermissionDenied:
        if not group or source.has_extended_acl:
            raise
        # The caller is not in that group. The one that the path keeps gets no more than other users.
        await fs.set_attribute(path, mode=mode & (~0o070 | (mode & 0o007) << 3))
    if source.has_extended_acl:
        await fs.set_acl(path, "REPLACE", [*source.acl, *source.default_acl])
