"""Uploads an asynchronous file while it is being written, so that little is left to do after its `close`.

The writer must not wait for the bucket, and may write the block files itself. So the upload just follows those files as
they grow, as `tail -f` does. Their checksums are not known before they are committed, and the file may yet be renamed
or given up. An early upload is therefore only a guess: when the leader orders the file, `take` compares key, attributes
and checksum, and the file is uploaded from its start if anything differs.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack, closing, suppress

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.retry import now_s
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId, file_id_of_block
from pyalluxio.runtime.crc import joined
from pyalluxio.ufs import CreateOptions, attributes
from pyalluxio.ufs.objects.parted_writer import PART_BYTES
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.worker.disk.block_io import ReadFile
from pyalluxio.worker.uploads.transfer import Destination
from pyalluxio.worker.uploads.upload import Upload, Uploader, require_block

log = logging.getLogger(__name__)

FILES_MAX = 16  # further ones are uploaded after their `close`
START_BYTES = PART_BYTES
IDLE_S = 300.0
# A file that has not grown is looked at again after a quarter of that time, within these bounds.
PAUSE_S_MIN, PAUSE_S_MAX = 0.02, 1.0
CHECK_S = 2.0  # between the questions whether a finished file still waits; another worker may have stored it
CLOSE_WITHIN_S = 3.0


class _Followed:
    """One file. Its task owns the upload until that is taken."""

    task: asyncio.Task[None]

    def __init__(self, first_block_id: int) -> None:
        self.first_block_id = BlockId(first_block_id)
        self.block_bytes = 0
        self.upload: Upload | None = None
        self.is_wanted = asyncio.Event()


class EarlyUploads:
    """Those of one worker; call `close` at the end.

    place_of      returns where the leader expects to store an incomplete file; None if it should not begin yet
    on_committed  is called when a file seems to be complete, so that its order is fetched at once
    """

    def __init__(
        self,
        uploader: Uploader,
        place_of: Callable[[int], Awaitable[FileInfo | None]],
        on_committed: Callable[[], None],
    ) -> None:
        self._uploader = uploader
        self._blocks, self._readers = uploader.readers.blocks, uploader.readers
        self._place_of = place_of
        self._on_committed = on_committed
        self._files: dict[int, _Followed] = {}
        self._tasks = BackgroundTasks()

    def follow(self, first_block_id: int) -> None:
        """Follow a file whose first block was just begun here."""
        file_id = file_id_of_block(first_block_id)
        if file_id not in self._files and len(self._tasks) < FILES_MAX:
            file = self._files[file_id] = _Followed(first_block_id)
            file.task = self._tasks.start(self._run(file_id, file), f"early-upload-{file_id}")

    async def take(self, file_id: int, destination: Destination, block_ids: Sequence[int]) -> tuple[Upload | None, int]:
        """Return the upload of a complete file and how many whole blocks it has, if it can be continued."""
        if (file := self._files.get(file_id)) is None:
            return None, 0
        if file.upload is None or not _is_same_place(file.upload.destination, destination):
            self._drop(file_id)
            return None, 0
        file.is_wanted.set()
        count = 0
        try:
            await file.task
            if file.upload is not None and not file.upload.transfer.is_lost:
                with suppress(AlluxioError):
                    count = await self._verified_blocks(file.upload, file.block_bytes, block_ids)
        finally:
            if not count and file.upload is not None:
                await file.upload.discard()
        return file.upload if count else None, count

    async def _verified_blocks(self, upload: Upload, block_bytes: int, block_ids: Sequence[int]) -> int:
        """Finish the block that an upload has reached; return the number of its blocks, or 0 if it has other bytes."""
        transfer, crc, length_bytes = upload.transfer, 0, 0
        reached = block_ids[: -(-transfer.position // block_bytes)]
        for block_id in reached:
            with closing(require_block(block_id, await self._readers.open(BlockId(block_id)))) as reader:
                if reader.file.checksums is None:
                    return 0
                crc = joined(crc, reader.file.checksums.of_block(), reader.length_bytes)
                await upload.append(reader, transfer.position - length_bytes)
                length_bytes += reader.length_bytes
        if transfer.digest is not None and (transfer.position, transfer.digest.crc32c) == (length_bytes, crc):
            return len(reached)
        log.warning("%s is uploaded again: its blocks have changed since they were read.", upload.destination.path)
        return 0

    async def close(self) -> None:
        for file_id in list(self._files):
            self._drop(file_id)
        await self._tasks.wait(CLOSE_WITHIN_S)

    def _drop(self, file_id: int) -> None:
        self._files.pop(file_id).task.cancel()

    async def _run(self, file_id: int, file: _Followed) -> None:
        is_kept = False
        try:
            is_kept = await self._follow(file_id, file)
        except (AlluxioError, OSError) as error:
            log.info("File %d is uploaded only when it is complete: %s", file_id, error)
        finally:
            if self._files.get(file_id) is file:
                del self._files[file_id]
            if not is_kept and (upload := file.upload) is not None:
                file.upload = None
                await upload.discard()

    async def _follow(self, file_id: int, file: _Followed) -> bool:
        """Upload what arrives; return True when the upload is wanted, and False if it is of no use."""
        store, grown_s, asked_s = self._blocks.store, now_s(), now_s()
        while not file.is_wanted.is_set():
            is_committed = store.committed(file.first_block_id) is not None
            if now_s() - grown_s > IDLE_S or not (is_committed or store.temporary(file.first_block_id)):
                return False
            if is_committed:
                self._on_committed()
                if file.upload is None:
                    return False
                if now_s() - max(grown_s, asked_s) > CHECK_S:
                    info, asked_s = await self._place_of(file_id), now_s()
                    if info is None or info.persisted or info.ufsPath != file.upload.destination.path:
                        return False
            number, begin = divmod(file.upload.transfer.position, file.block_bytes) if file.upload else (0, 0)
            block_id = BlockId(file.first_block_id + number)
            with ExitStack() as opened:
                source, end = await self._open(block_id, opened)
                if file.upload is None and end >= START_BYTES and not await self._begin(file_id, file):
                    return False
                if file.upload is not None and source is not None and end > begin:
                    await file.upload.transfer.append_file(source, block_id, begin, end)
                    grown_s = now_s()
                    if end == file.block_bytes:
                        continue
            await wait_for_event(file.is_wanted, min(max(PAUSE_S_MIN, (now_s() - grown_s) / 4), PAUSE_S_MAX))
        return True

    async def _open(self, block_id: BlockId, opened: ExitStack) -> tuple[ReadFile | None, int]:
        """Return the file of a block and its length so far; None if it is not here, or is just being committed."""
        if (unfinished := await self._blocks.open_unfinished(block_id)) is not None:
            opened.callback(unfinished.close)
            return unfinished, (await unfinished.disk.transfer(os.fstat, unfinished.descriptor)).st_size
        if (reader := await self._readers.open(block_id, is_use=False)) is None:
            return None, 0
        opened.callback(reader.close)
        return reader.file, reader.length_bytes

    async def _begin(self, file_id: int, file: _Followed) -> bool:
        if (info := await self._place_of(file_id)) is not None:
            options, file.block_bytes = CreateOptions(xattr=attributes.of_object(info.xattr)), info.blockSizeBytes
            file.upload = await self._uploader.open(Destination(info.mountId, info.ufsPath, options))
        return info is not None


def _is_same_place(begun: Destination, ordered: Destination) -> bool:
    """Return whether two uploads make the same object, which has neither owner nor mode."""
    is_same_key = (begun.mount_id, begun.path) == (ordered.mount_id, ordered.path)
    return is_same_key and begun.options.xattr == ordered.options.xattr and ordered.options.extended_hash is None
