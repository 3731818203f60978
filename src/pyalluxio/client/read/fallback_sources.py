"""The sources of an open file for a client that may read the under storage itself.

Rule 1: the storage is read only while no worker answers, or while no master does and no worker has a replica. A worker
        that fetches a block needs the master to commit it.
Rule 2: every request to the storage compares the version that it gets with the one that was opened.
Rule 3: a status from the storage has no block ids, and never reaches a worker. It is replaced by the master's as soon
        as that has the same version.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Iterator
from functools import partial
from typing import TYPE_CHECKING

from pyalluxio.client.masters.presence import MastersAway, Presence
from pyalluxio.client.options import get_status
from pyalluxio.client.read.block_sources import BlockSource
from pyalluxio.client.read.fallback_scope import needs_master
from pyalluxio.client.read.file_sources import FileReplaced, FileSources, has_other_content
from pyalluxio.errors import AlluxioError, InvalidArgument, NotFound, OutOfRange, UfsFileChanged, Unavailable
from pyalluxio.ufs import UfsReader, fingerprint

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import BlockInfo, FileInfo
    from pyalluxio.client.read.direct_storage import DirectStorage
    from pyalluxio.client.read.failover import BlockRead
    from pyalluxio.concurrency.retry import Retry

STORAGE = "the under storage"
PIECE_BYTES = 4 << 20


class StorageSource(BlockSource):
    """The under storage sends a range of one version of a file."""

    name = STORAGE

    def __init__(self, storage: DirectStorage, status: FileInfo, offset: int, length: int) -> None:
        self._storage = storage
        self._status = status
        self._offset = offset
        self._length = length
        self._reader: UfsReader | None = None

    async def open(self) -> None:
        status = self._status
        with self._translated():
            ufs, ufs_path, _ = await self._storage.locate(status.path)
            reader = self._reader = await ufs.open_reader(ufs_path, self._offset, self._length)
        opened = fingerprint.parse(status.ufs_fingerprint)
        if opened is None or opened.content_hash is None or reader.content_hash is None:
            raise Unavailable(f"The version of {status.path} in its under storage is unknown, so it is not read there.")
        if (reader.file_bytes, fingerprint.written_hash(reader.content_hash)) != (status.length, opened.content_hash):
            raise self._changed()

    async def read(self, size: int) -> memoryview:
        assert self._reader is not None, "`open` comes first"
        with self._translated():
            piece = await self._reader.read_some(min(self._length, PIECE_BYTES))
        if not piece:
            raise self._changed()
        self._length -= len(piece)
        return memoryview(piece)

    async def close(self) -> None:
        reader, self._reader = self._reader, None
        if reader is not None:
            await reader.close()

    @contextlib.contextmanager
    def _translated(self) -> Iterator[None]:
        try:
            yield
        except (NotFound, UfsFileChanged) as error:
            raise self._changed() from error
        except AlluxioError as error:  # the workers have other credentials, and may return
            raise Unavailable(f"No worker answers, and reading the under storage failed: {error}") from error

    def _changed(self) -> OutOfRange:
        return OutOfRange(f"{self._status.path} has changed in its under storage while it was read. Open it again.")


class FallbackSources(FileSources):
    """Workers as long as possible, and else the under storage."""

    def __init__(
        self, presence: Presence, storage: DirectStorage, context: Context, status: FileInfo, read_type: str
    ) -> None:
        super().__init__(context, status, read_type)
        self._presence = presence
        self._storage = storage
        self._may_return = status.is_direct  # to the cluster
        self._checked_failures = 0

    async def choose(self, read: BlockRead) -> BlockSource:
        if self.is_closed:
            raise InvalidArgument(f"{self.status.path} is closed.")
        if self._may_return and not self._presence.is_away:
            await self._return_to_cluster()
        read.block = self.block_at(read.block.offset)
        if self.status.is_direct or await self._needs_storage(read):
            return StorageSource(self._storage, self.status, read.block.offset + read.offset, read.end - read.offset)
        return await super().choose(read)

    async def _needs_storage(self, read: BlockRead) -> bool:
        context = self._context
        is_open = read.may_open_file and read.block.offset in self.files.by_offset
        if is_open or not self.status.is_persisted or STORAGE in self.failed:
            return False
        if context.clock() > self.expires_at_s:
            await self._refresh()
        with contextlib.suppress(MastersAway):
            await self._presence.answer(context.workers)
        addresses = [worker.address for worker in context.workers_known]
        if self._presence.is_away:
            holders = [location.address for location in read.block.locations if location.address in addresses]
            return context.silent.are_all_silent([address for address in holders if address not in self.failed])
        if context.silent.are_all_silent(addresses):
            return True
        is_news, self._checked_failures = len(self.failed) != self._checked_failures, len(self.failed)
        return is_news and bool(self.failed) and await context.silent.none_answers(addresses)

    async def _return_to_cluster(self) -> None:
        """Continue with the master's status, if it has this version in blocks of the same size."""
        try:
            known = await self._presence.answer(partial(self._known, None))
        except (MastersAway, Unavailable):
            return
        except AlluxioError:
            known = None
        self._may_return = False
        is_same = known is not None and known.is_persisted and not has_other_content(self.status, known)
        if known is not None and is_same and known.block_size_bytes == self.status.block_size_bytes:
            self.status, self._status_at_s = known, self._context.clock()

    async def _known(self, sync_interval_ms: int | None) -> FileInfo:
        options = get_status(self._settings.defaults, sync_interval_ms=sync_interval_ms)
        return await self._context.master.get_status(self.status.path, options)

    async def _refresh(self, sync_interval_ms: int | None = None) -> None:
        """Without a master, the status stays; but after a source has found another version, the storage is asked."""
        if not self.status.is_direct:
            with contextlib.suppress(MastersAway):
                await self._presence.answer(partial(super()._refresh, sync_interval_ms))
                return
        self._status_at_s = self._context.clock()
        if sync_interval_ms is not None and self.status.is_persisted:
            stored = await (self._known(sync_interval_ms) if needs_master() else self._storage.status(self.status.path))
            if has_other_content(self.status, stored):
                raise FileReplaced(self.status, stored)

    async def pause(self, retry: Retry, error: AlluxioError) -> None:
        with contextlib.suppress(MastersAway):
            await self._presence.answer(partial(super().pause, retry, error))
            return
        self._context.prolong_for_outage(retry)
        self._context.report_wait(self.status.path, str(error), retry.elapsed_s(), retry.remaining_s())
        delay_s = retry.delay_s(error)
        if delay_s is None:
            raise self._with_path(error) from error
        await asyncio.sleep(delay_s)
        self.failed.clear()

    def has_other_replica(self, block: BlockInfo, source: BlockSource) -> bool:
        return source.name != STORAGE and super().has_other_replica(block, source)

    def _can_do_without_workers(self) -> bool:
        return self.status.is_persisted
