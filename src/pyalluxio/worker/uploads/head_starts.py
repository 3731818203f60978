"""Writes the parts of a multipart upload to the under storage while they arrive, so that little is left at its end.

A head start is an unpublished file with the parts 1, 2, 3 and so on, as far as they have arrived without a gap. It only
saves time: StoreBlocks continues it if it has exactly the first blocks that the call names, and otherwise begins anew.
So a head start may be dropped at any moment, and is if it fails, if one of its parts is replaced, or if it is idle.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.ids import BlockId
from pyalluxio.ufs import CreateOptions
from pyalluxio.wire.gen.block_link_pb2 import HeadStartResponse
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.ufs.publishing import Publisher
from pyalluxio.worker.ufs.ufs_mounts import Mount
from pyalluxio.worker.uploads.transfer import Destination
from pyalluxio.worker.uploads.ufs_file import UfsFile
from pyalluxio.worker.uploads.upload import Upload, Uploader

log = logging.getLogger(__name__)

UPLOADS_MAX = 256
WRITERS_MAX = 16
WAITING_BLOCKS_MAX = 2000
IDLE_S = 300.0
# A part is answered when it is written, so that the client does not run away from the storage; but no later than this.
ANSWER_WITHIN_S = 5.0
CLOSE_WITHIN_S = 3.0


def part_bytes_of(blocks: LocalBlocks, block_ids: Sequence[int]) -> int | None:
    """Return the size of the client's parts, by the first block of its upload: only a very large part has several.

    With the same parts, a bucket gives the object the ETag that the client gets from the S3 endpoint.
    """
    first = blocks.store.committed(BlockId(block_ids[0])) if block_ids else None
    return None if first is None else first.length_bytes


class _HeadStart:
    """One upload. Its task owns the `Upload`, and discards it unless it was handed over."""

    def __init__(self, mount_id: int, mount: Mount, path: str, xattr: Mapping[str, bytes]) -> None:
        self.mount_id = mount_id
        self.mount = mount
        self.path = path
        self.xattr = xattr
        self.waiting: dict[int, Sequence[int]] = {}  # the blocks of parts, by their numbers
        self.waiting_count = 0
        self.begun = 0  # the number of the latest part that was begun
        self.block_ids: list[int] = []  # written
        self.upload: Upload | None = None
        self.is_resting = True  # it has nothing to write
        self.has_ended = False
        self.is_wanted = False  # by StoreBlocks: no further part is begun
        self.has_news = asyncio.Event()
        self.task: asyncio.Task[None] | None = None
        self._has_moved = asyncio.Event()

    def add(self, number: int, block_ids: Sequence[int]) -> None:
        self.waiting_count += len(block_ids) - len(self.waiting.get(number, ()))
        self.waiting[number] = block_ids
        self.is_resting = False
        self.has_news.set()

    def next_part(self) -> Sequence[int] | None:
        """Return the blocks to write next, if they are here."""
        if self.is_wanted or (block_ids := self.waiting.pop(self.begun + 1, None)) is None:
            return None
        self.waiting_count -= len(block_ids)
        self.begun += 1
        self.moved()
        return block_ids

    def moved(self) -> None:
        self._has_moved.set()
        self._has_moved.clear()

    async def until_past(self, number: float) -> None:
        """Wait until a part is written, or nothing more can be."""
        while not (self.has_ended or self.is_resting or self.begun > number):
            await self._has_moved.wait()

    def end(self) -> None:
        if self.task is not None and not self.has_ended:
            self.task.cancel()
        self.has_ended = True
        self.moved()


class HeadStarts:
    """Handles StoreAhead and DropHeadStart; call `close` at the end."""

    def __init__(self, uploader: Uploader, publisher: Publisher | None) -> None:
        self._uploader = uploader
        self._publisher = publisher
        self._by_id: dict[int, _HeadStart] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._writers = 0

    async def store_ahead(self, request: Any, call: Any) -> Any:
        mount = await self._uploader.mounts.get(request.mountId)
        path, upload_id = mount.path_below(request.ufsPath), request.headStart
        found = self._by_id.get(upload_id)
        if found is None:
            # Without the leader's part, a replacement gets a temporary key first, and an upload cannot change its key.
            is_useless = request.replacesFile and mount.ufs.is_object_store and self._publisher is None
            if is_useless or len(self._tasks) >= UPLOADS_MAX:
                return HeadStartResponse()
            found = self._begin(upload_id, _HeadStart(request.mountId, mount, path, dict(request.xattr)))
        if request.number <= found.begun or found.waiting_count + len(request.blockIds) > WAITING_BLOCKS_MAX:
            self._drop(upload_id)
            return HeadStartResponse()
        found.add(request.number, tuple(request.blockIds))
        with suppress(TimeoutError):
            async with asyncio.timeout(ANSWER_WITHIN_S):
                await found.until_past(request.number)
        return HeadStartResponse()

    async def drop_head_start(self, request: Any, call: Any) -> Any:
        self._drop(request.headStart)
        return HeadStartResponse()

    async def hand_over(self, upload_id: int, block_ids: Sequence[int], file: UfsFile) -> int:
        """End a head start, and let an empty file continue it if possible; return how many of its blocks that saves."""
        found = self._by_id.pop(upload_id, None)
        if found is None:
            return 0
        try:
            found.is_wanted = True
            await found.until_past(float("inf"))
            count, upload = len(found.block_ids), found.upload
            if found.has_ended or upload is None or found.block_ids != list(block_ids[:count]):
                return 0
            found.upload = None
            is_taken = False
            try:
                is_taken = not upload.transfer.is_lost and await file.continue_from(upload)
            finally:
                if not is_taken:
                    await upload.discard()
            return count if is_taken else 0
        finally:
            found.end()

    async def close(self) -> None:
        for upload_id in list(self._by_id):
            self._drop(upload_id)
        if self._tasks:
            await asyncio.wait(self._tasks, timeout=CLOSE_WITHIN_S)

    def _begin(self, upload_id: int, start: _HeadStart) -> _HeadStart:
        self._by_id[upload_id] = start
        start.task = asyncio.create_task(self._run(upload_id, start), name=f"head-start-{upload_id}")
        self._tasks.add(start.task)
        start.task.add_done_callback(self._tasks.discard)
        return start

    def _drop(self, upload_id: int) -> None:
        if (found := self._by_id.pop(upload_id, None)) is not None:
            found.end()

    async def _run(self, upload_id: int, start: _HeadStart) -> None:
        has_turn = False
        try:
            while True:
                async with asyncio.timeout(IDLE_S):
                    await start.has_news.wait()
                start.has_news.clear()
                # If all WRITERS_MAX slots are busy, try again when the next part arrives.
                if not has_turn and 1 in start.waiting and self._writers < WRITERS_MAX:
                    has_turn, self._writers = True, self._writers + 1
                    start.upload = await self._create(upload_id, start)
                while start.upload is not None and (block_ids := start.next_part()) is not None:
                    for block_id in block_ids:
                        await start.upload.append_block(block_id)
                        start.block_ids.append(block_id)
                start.is_resting = True
                start.moved()
        except (AlluxioError, TimeoutError) as error:
            log.info("%s is stored only when its upload is completed: %s", start.path, str(error) or "it is idle.")
        finally:
            start.has_ended = True
            start.moved()
            if self._by_id.get(upload_id) is start:
                del self._by_id[upload_id]
            try:
                if start.upload is not None:
                    await start.upload.discard()
            finally:
                self._writers -= has_turn

    async def _create(self, upload_id: int, start: _HeadStart) -> Upload:
        """Create the file for the worker's user alone; directories are created by the master, when it is needed."""
        mount, unfinished = start.mount, ""
        if self._publisher is not None:
            unfinished = await self._publisher.unfinished_path(start.mount_id, upload_id)
        options = CreateOptions(
            mode=0o600, create_parents=mount.ufs.is_object_store, unfinished_path=unfinished, xattr=start.xattr
        )
        part_bytes = part_bytes_of(self._uploader.blocks, start.waiting[1])
        upload = await self._uploader.open(Destination(start.mount_id, start.path, options, part_bytes))
        if unfinished and upload.is_beside:
            await upload.discard()
            raise FailedPrecondition("It would wait in its own folder, where no one removes it after a crash.")
        return upload
