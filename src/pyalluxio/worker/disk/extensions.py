"""Makes the blocks of a file's next version from those of the old one, and serves old versions from newer ones.

An append never changes a block: the new version has blocks with new ids. But they share the old blocks' files.

    a full block     gets a second name for its file, and for its checksums
    the last block   also gets a second name, and the new bytes are written behind the old ones. Each name has its own
                     checksums, which say where its block ends

The last block is copied instead if it is small, if a rival has extended its file already, if its checksums are an
attribute of that file, or if a reader that would not stop at its end holds `flock` on it. It is also copied while the
cluster can return to a release that would delete a block whose file is longer (`identity`).

Each version counts fully towards the quota, and a log may get hundreds of versions before the master's order to free
the first arrives. So when a version is extended, which shows that it has won, the one before it is deleted. Its readers
and its upload go on: `open_outgrown` finds their bytes at the start of the newer version.
"""

from __future__ import annotations

import asyncio
import fcntl
import os
from collections.abc import Awaitable, Callable, Sequence
from contextlib import ExitStack, closing, suppress
from itertools import groupby

from msgspec import Struct

from pyalluxio.errors import BlockDoesNotExist, FailedPrecondition
from pyalluxio.ids import BlockId, InodeId, SessionId, block_id, container_id, file_id_of_block, sequence_number
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.blocks.checksums import ATTRIBUTE, Checksums, record_path
from pyalluxio.worker.disk.block_io import write_all
from pyalluxio.worker.disk.blocks import BlockFiles
from pyalluxio.worker.disk.new_blocks import NewBlocks, new_session
from pyalluxio.worker.disk.open_blocks import BlockReader
from pyalluxio.worker.disk.scrub import require_sound
from pyalluxio.worker.store import CommittedBlock, Location

# A copy of this size costs no more than sharing the file.
COPIED_BYTES_MAX = 64 << 10
VERSIONS_MAX = 100_000  # that readers can still find; about 20 MB
RIVALS_MAX = 16
LINKED_AT_ONCE = 64
_COPY_BYTES = 2 << 20

MayGrow = Callable[[], Awaitable[bool]]  # whether a file may become longer than its block
OpenOutgrown = Callable[[BlockId], Awaitable[BlockReader | None]]


class _Lineage(Struct):
    """The versions of one file on this worker: the latest that was extended, and the attempts to extend it."""

    block_bytes: int
    source_id: int
    attempt_ids: list[int]


class _Version(Struct, gc=False):
    """A file that is known to be the start of all later ones of its lineage, or with a length of None an attempt."""

    lineage: _Lineage
    length_bytes: int | None = None


class Extensions:
    """The growing files of one worker. What it knows of them is in memory only, and merely saves space and errors."""

    def __init__(self, new_blocks: NewBlocks, may_grow: MayGrow) -> None:
        self._may_grow = may_grow
        self._new_blocks = new_blocks
        self._blocks, self._readers = new_blocks.blocks, new_blocks.readers
        self._versions: BoundedMap[int, _Version] = BoundedMap(VERSIONS_MAX)

    # --- old versions -----------------------------------------------------------------------------------------------

    async def open_outgrown(self, old_id: BlockId) -> BlockReader | None:
        """Return a reader for a block of a version that was extended here; None if no newer one has its bytes."""
        version, number = self._versions.get(file_id_of_block(old_id)), sequence_number(old_id)
        if version is None or version.length_bytes is None:
            return None
        self._versions.move_to_end(file_id_of_block(old_id))
        lineage = version.lineage
        length_bytes = min(lineage.block_bytes, version.length_bytes - number * lineage.block_bytes)
        for file_id in (lineage.source_id, *lineage.attempt_ids) if length_bytes > 0 else ():
            if reader := await self._readers.open(block_id(container_id(file_id), number), length_bytes):
                reader.length_bytes = length_bytes
                return reader
        return None

    def _follow(self, file_id: int, source_id: int, source_bytes: int, block_bytes: int) -> None:
        """Record an attempt to extend a version, and delete the versions that this one has beaten."""
        source = self._versions.setdefault(source_id, _Version(_Lineage(block_bytes, source_id, [])))
        lineage = source.lineage
        if source.length_bytes is None:
            for beaten_id in {lineage.source_id, *lineage.attempt_ids} - {source_id}:
                self._delete(beaten_id)
            source.length_bytes, lineage.source_id, lineage.attempt_ids = source_bytes, source_id, []
        if lineage.source_id == source_id:  # otherwise the caller is late, and the master will refuse its version
            lineage.attempt_ids = [file_id, *lineage.attempt_ids[:RIVALS_MAX]]
            self._versions[file_id] = _Version(lineage)

    def _delete(self, file_id: int) -> None:
        """Delete the blocks of a file, except those in use: they wait for the master's order."""
        blocks, deleted = self._blocks, dict[Location, list[BlockId]]()
        blocks.count_hits()
        for each in list(blocks.store.blocks_of_file(InodeId(file_id))):
            if (block := blocks.store.committed(each)) is not None and not block.readers:
                blocks.store.remove(each)
                deleted.setdefault(block.location, []).append(each)
        for location, block_ids in deleted.items():
            is_slow = len(block_ids) > LINKED_AT_ONCE
            blocks.disk(location).post(blocks.files.remove_all, location, block_ids, is_slow=is_slow)

    # --- new versions -----------------------------------------------------------------------------------------------

    async def extend(
        self, file_id: int, source_id: int, source_bytes: int, block_bytes: int, data: memoryview
    ) -> list[CommittedBlock]:
        """Commit the pinned blocks of a file that is another one followed by `data`; without data, only the full ones.

        Raises:   BlockDoesNotExist: one of the source.  FailedPrecondition: the file has blocks here.  OutOfSpace.
        """
        blocks, session, first = self._blocks, new_session(), block_id(container_id(file_id), 0)
        for each in list(blocks.store.blocks_of_file(InodeId(source_id))):
            await require_sound(self._readers, each)
        if file_id in self._versions or blocks.store.has_blocks_of(InodeId(file_id)):
            raise FailedPrecondition(f"File {file_id} was begun on this worker before; append with a new one.")
        with ExitStack() as locks:
            locks.callback(self._new_blocks.end_session, session)
            sources = self._lock(source_id, source_bytes, block_bytes, locks)
            self._follow(file_id, source_id, source_bytes, block_bytes)
            full_count, last_bytes = divmod(source_bytes, block_bytes)
            made: list[CommittedBlock] = []
            try:
                for start in range(0, full_count, LINKED_AT_ONCE):
                    some = sources[start : min(full_count, start + LINKED_AT_ONCE)]
                    for _, group in groupby(some, lambda block: block.location):
                        made += await self._link(session, first + len(made), list(group))
                    await asyncio.sleep(0)
                if data and last_bytes:
                    more, data = data[: block_bytes - last_bytes], data[block_bytes - last_bytes :]
                    made.append(
                        await self._lengthen(session, BlockId(first + len(made)), sources[-1], last_bytes, more)
                    )
                for start in range(0, len(data), block_bytes):
                    more, medium = data[start : start + block_bytes], sources[-1].location.medium
                    made.append(await self._write(session, BlockId(first + len(made)), medium, None, more))
                    await asyncio.sleep(0)
            except BaseException:
                self._delete(file_id)
                raise
            return made

    def _lock(self, file_id: int, length_bytes: int, block_bytes: int, locks: ExitStack) -> list[CommittedBlock]:
        """Lock all blocks of a file until `locks` is closed."""
        locked = []
        for each, offset in enumerate(range(0, length_bytes, block_bytes), block_id(container_id(file_id), 0)):
            if (block := self._blocks.store.lock(BlockId(each), is_use=False)) is not None:
                locks.callback(self._blocks.unlock, block)
            # After a restart, the last one may seem longer than it is. Known damage is mended by a reader.
            is_whole = (
                block is not None and min(block_bytes, length_bytes - offset) <= block.length_bytes <= block_bytes
            )
            if block is None or not is_whole or not block.is_trusted or each in self._blocks.damaged:
                raise BlockDoesNotExist(f"Block {each} is not on this worker, or is damaged.")
            locked.append(block)
        return locked

    async def _link(self, session: SessionId, first_id: int, sources: list[CommittedBlock]) -> list[CommittedBlock]:
        """Commit consecutive blocks with the content of some in one directory."""
        blocks, location = self._blocks, sources[0].location
        pairs = [(BlockId(new_id), source) for new_id, source in enumerate(sources, first_id)]
        await self._new_blocks.reserve_in(location, session, {new_id: source.length_bytes for new_id, source in pairs})
        try:
            await blocks.disk(location).change(_link_all, blocks.files, pairs)
            return [blocks.store.commit(session, new_id, source.length_bytes) for new_id, source in pairs]
        except BaseException:
            blocks.disk(location).post(blocks.files.remove_all, location, [new_id for new_id, _ in pairs])
            raise

    async def _lengthen(
        self, session: SessionId, new_id: BlockId, source: CommittedBlock, length_bytes: int, more: memoryview
    ) -> CommittedBlock:
        """Commit a block that is another one followed by more bytes."""
        blocks, location = self._blocks, source.location
        if (reader := await self._readers.open(source.block_id, is_use=False)) is None:
            raise BlockDoesNotExist(f"The file of block {source.block_id} is missing or too short.")
        with closing(reader):
            if reader.length_bytes != length_bytes:
                raise BlockDoesNotExist(f"Block {source.block_id} has {reader.length_bytes} bytes, not {length_bytes}.")
            if length_bytes > COPIED_BYTES_MAX and await self._may_grow():
                await self._new_blocks.reserve_in(location, session, {new_id: length_bytes + len(more)})
                try:
                    if await blocks.disk(location).change(_grow, blocks.files, reader, new_id, more):
                        return blocks.store.commit(session, new_id, length_bytes + len(more))
                except BaseException:
                    blocks.disk(location).post(blocks.files.remove, location, new_id)
                    raise
                self._new_blocks.abort(session, new_id)
            return await self._write(session, new_id, location.medium, reader, more)

    async def _write(
        self, session: SessionId, new_id: BlockId, medium: str, start: BlockReader | None, more: memoryview
    ) -> CommittedBlock:
        """Commit a block with a file of its own, which the next append can extend."""
        blocks, start_bytes = self._blocks, 0 if start is None else start.length_bytes
        await self._new_blocks.create(session, new_id, start_bytes + len(more), medium=medium, pin=True)
        with closing(self._new_blocks.open_writer(session, new_id)) as writer:
            while start is not None and writer.position < start_bytes:
                await writer.write(await start.read(writer.position, min(_COPY_BYTES, start_bytes - writer.position)))
                await asyncio.sleep(0)
            await writer.write(more)
        block = await self._new_blocks.commit(session, new_id, writer.checksums)
        if block.length_bytes > COPIED_BYTES_MAX:
            await writer.disk.change(blocks.files.detach_checksums, block.location, new_id, writer.checksums)
        return block


# --- on the disk's thread -------------------------------------------------------------------------------------------


def _link_all(files: BlockFiles, pairs: Sequence[tuple[BlockId, CommittedBlock]]) -> None:
    """Give the files of blocks a second, pinned name each. Raises BlockDoesNotExist."""
    for new_id, source in pairs:
        old, new = files.block_path(source.location, source.block_id), files.block_path(source.location, new_id)
        try:
            with suppress(FileNotFoundError):  # its checksums are an attribute
                os.link(record_path(old), record_path(new), follow_symlinks=False)
            files.link_pinned(old, new, source.length_bytes)
        except OSError as error:
            raise BlockDoesNotExist(f"Block file {old} cannot be linked: {error.strerror or error}.") from error


def _grow(files: BlockFiles, source: BlockReader, new_id: BlockId, more: memoryview) -> bool:
    """Write bytes behind a block in its file, and give that a second name; return False if it has to be copied."""
    location, checksums = source.block.location, source.file.checksums
    if checksums is None or checksums.are_lost or (longer := Checksums.of_record(checksums.record())) is None:
        return False
    longer.append(more)
    try:
        descriptor = os.open(source.path, os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            if os.fstat(descriptor).st_size != source.length_bytes or _has_attribute(source.path):
                return False
            write_all(descriptor, more, source.length_bytes)
        finally:
            os.close(descriptor)
        path = files.block_path(location, new_id)
        files.store_beside(path, longer.record())
        files.link_pinned(source.path, path, source.length_bytes + len(more))
    except OSError:
        files.remove(location, new_id)
        return False  # the copy makes room, or reports the error
    return True


def _has_attribute(path: str) -> bool:
    with suppress(OSError):
        return ATTRIBUTE in os.listxattr(path)
    return False
