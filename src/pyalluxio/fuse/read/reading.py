"""Reading one version of a file for one open descriptor.

The content of a small file may have come with its open. Otherwise the first read opens a reader of the client: if the
kernel has the pages, none is needed. For bytes that are not cached, the client joins the kernel's requests into runs
and reads ahead for them, less what the kernel reads ahead itself.

Only a read shows whether the under storage still has the version that the master knows. By then the program has its
descriptor and the old length, so neither that version nor the new one can be served. An open that fails with ESTALE,
however, is repeated by the kernel with a new lookup. So the first read of an uncached file is a part of its open.
"""

from __future__ import annotations

import asyncio
from time import monotonic

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.hits import Hit
from pyalluxio.client.read.cached_blocks import KEPT_S, CachedBlocks
from pyalluxio.client.read.fallback_scope import masters_only
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.errors import (
    FINAL_IN_STORAGE,
    AlluxioError,
    DownloadDamaged,
    FileIncomplete,
    InvalidArgument,
    IsDirectory,
    NotDirectory,
    NotFound,
    OutOfRange,
)
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree, is_cold
from pyalluxio.fuse.kernel.protocol import TRANSFER_BYTES_MAX
from pyalluxio.fuse.kernel.refusals import Refused, is_stale, stale
from pyalluxio.fuse.read import holds
from pyalluxio.fuse.read.cached_reads import THREAD_BYTES_MIN, CachedReads
from pyalluxio.fuse.read.pieces_ahead import PiecesAhead

# How often one read starts again with a file that was found elsewhere; concurrent reads replace each other's reader.
FINDS_MAX = 3
# An open reads one page of a worker. It waits only so long for it: during an outage, other pages may be cached.
START_BYTES, START_WAIT_S = 128 << 10, 3.0
# FileIncomplete is about its next version.
_PATH_CHANGED = (NotFound, OutOfRange, FileIncomplete, IsDirectory, NotDirectory)


class Reading:
    """Returns bytes of the node's version, or fails with ESTALE."""

    _find_count = 0
    _left_path: str | None = None  # the node's, when the file was found elsewhere
    _permit: FileInfo | Hit | None = None  # until the reader is opened with it
    _file: AsyncFileReader | None = None
    _blocks: CachedBlocks  # of the version with which that reader was opened; it may move on to another
    _blocks_file_id = 0
    _serves_file_id = 0  # the node's version when the reader was opened, which may have a longer one
    _ahead: PiecesAhead | None = None  # of those blocks, from the first small read on
    _start: asyncio.Future[bytes | memoryview] | None = None  # until a read reaches its end

    def __init__(
        self, tree: Tree, node: Node, opened: AsyncFileReader | FileInfo | Hit | None = None, *, follows: bool = False
    ) -> None:
        """opened   the file, or a status with which it may be opened
        follows  it goes on when the file loses its path (`holds`); a writer has to learn of that instead
        """
        self._follows = follows
        self._tree = tree
        self._node = node
        self._lock = asyncio.Lock()  # of opening; it keeps the order of the requests
        self.opened_file_id = node.attributes.file_id
        self.content = (opened.data or b"") if isinstance(opened, Hit) else b""
        self._opened_s = monotonic()
        if isinstance(opened, AsyncFileReader):
            self._adopt(opened)
        else:
            self._permit = opened

    @property
    def status(self) -> FileInfo | None:
        """That with which the file was opened; None if its first read will ask for it."""
        if self._file is not None:
            return self._file.version
        return self._permit.status if isinstance(self._permit, Hit) else self._permit

    def bytes_at(self, offset: int, count: int) -> memoryview | None:
        """Return a range that has come with the open or was read ahead, to be sent at once; else None.

        In secure mode `content` expires, like the bytes that a reader keeps.
        """
        file_id, file = self._node.attributes.file_id, self._file
        if self.content and isinstance(self._permit, Hit):
            is_valid = monotonic() - self._opened_s < KEPT_S or not self._permit.message.grant
            is_current = file_id == self.opened_file_id
            return memoryview(self.content)[offset : offset + count] if is_valid and is_current else None
        if self._ahead is None or file is None or file_id != self._blocks_file_id:
            return None
        if (data := self._ahead.bytes_at(offset, count)) is not None:
            file.note_read(offset, count)
        return data

    @property
    def is_unused(self) -> bool:
        """Whether it has needed no reader, and so need not be closed."""
        return self._permit is not None and self._start is None

    async def confirm_version(self) -> None:
        """Read the start of a file that is being opened, if only the under storage has it.

        Raises ESTALE if its path has another file now, or none, and is closed then. Other errors are left to the reads.
        """
        status = None if self.content or self._node.was_read else self.status
        if status is None or not (status.is_persisted and is_cold(status)):
            return
        start = self._start = quiet_task(self._read_anywhere(0, START_BYTES))
        try:
            await asyncio.wait([start], timeout=START_WAIT_S)
            if start.done() and isinstance(error := start.exception(), Refused) and is_stale(error):
                await self._tree.refresh(self._node)
        except BaseException:
            await self.close()
            raise

    async def send_hit(self, reads: CachedReads, request_id: int, offset: int, count: int) -> bool:
        """Answer a request with cached bytes, for which no path is needed; return False if it needs `read`."""
        node = self._node
        file_id, count = node.attributes.file_id, min(count, node.attributes.size_bytes - offset)
        if node.damage or not 0 < count <= TRANSFER_BYTES_MAX or (self._start is not None and offset < START_BYTES):
            return False
        if self._permit is not None:
            await self._use_permit()
        if (file := self._file) is None or file_id != self._blocks_file_id or file.cached_blocks is not self._blocks:
            return False
        if count < THREAD_BYTES_MIN:
            self._ahead = self._ahead or PiecesAhead(file, reads)
            is_sent = await self._ahead.answer(request_id, offset, count)
        elif file.cached_bytes_at(offset):
            is_sent = await reads.in_thread(reads.answer(request_id, self._blocks.fill, offset, count))
        else:  # reads of blocks that are not cached keep their order, by which the client reads ahead
            is_sent = await reads.answer(request_id, self._blocks.fill, offset, count)
        if is_sent:
            node.was_read = True
            file.note_read(offset, count)
        return is_sent

    async def read(self, offset: int, count: int, buffer: memoryview | None = None) -> bytes | memoryview:
        """Return `count` bytes, fewer only at the end of the file. They may be in `buffer`."""
        start, node = self._start, self._node
        if start is None or offset >= START_BYTES or (start.done() and self._is_worth_repeating(start.exception())):
            return await self._read_anywhere(offset, count, buffer)
        end = min(offset + count, node.attributes.size_bytes)
        first = await shield(start)
        if end >= len(first):
            self._start = None
        is_within = end <= len(first)
        rest = b"" if is_within else await self._read_anywhere(len(first), end - len(first))
        if self._node.attributes.file_id != self.opened_file_id:  # this mount has stored a new version
            return await self._read_anywhere(offset, count)
        return first[offset:end] if is_within else b"".join((first[offset:], rest))

    def _is_worth_repeating(self, error: BaseException | None) -> bool:
        """Return whether the read of an open has failed, and may succeed by now."""
        is_final = isinstance(error, FINAL_IN_STORAGE) and monotonic() < self._opened_s + START_WAIT_S
        return error is not None and not is_final

    async def _read_anywhere(self, offset: int, count: int, buffer: memoryview | None = None) -> bytes | memoryview:
        finds_left = FINDS_MAX if self._follows else 0
        while True:
            file_id, find_count = self._node.attributes.file_id, self._find_count
            try:
                return await self._read(offset, count, buffer)
            except AlluxioError as error:
                buffer = None  # a read of a disk may still fill it
                self._tree.drop_status(self._node)
                if isinstance(error, DownloadDamaged) and not self._node.is_written:
                    self._tree.nodes.detach(self._node)  # the kernel keeps the damaged bytes with this node
                    self._node.damage = str(error)
                if self._node.attributes.file_id != file_id:
                    continue  # this mount has stored a new version meanwhile
                if find_count == self._find_count and not isinstance(error, _PATH_CHANGED):
                    raise
                if not finds_left or not await self._find(find_count):
                    raise self._replaced() from error
                finds_left -= 1

    async def close(self) -> None:
        """Release the blocks and streams."""
        start, self._start = self._start, None
        if start is not None and start.cancel():
            await asyncio.wait([start])
        await self._close_file()

    def _end_read_ahead(self) -> None:
        if self._ahead is not None:
            self._ahead.clear()
            self._ahead = None

    async def _close_file(self) -> None:
        self._end_read_ahead()
        file, self._file = self._file, None
        if file is not None:
            if file.has_failed_over:
                self._tree.drop_status(self._node)
            await file.close()

    async def _read(self, offset: int, count: int, buffer: memoryview | None) -> bytes | memoryview:
        if self._node.damage:  # another descriptor has found it, and the kernel gives its pages to all
            raise DownloadDamaged(self._node.damage)
        count = max(0, min(count, self._node.attributes.size_bytes - offset))
        async with self._lock:
            file = await self._opened()
        status = file.version
        try:
            data = await file.pread_in_run(offset, count, buffer)
        except InvalidArgument:
            if file is self._file:
                raise
            raise OutOfRange(status.path) from None  # another read has found it replaced, and has closed it
        # A reader that has returned nothing yet moves on to a new version by itself.
        if file.version is not status and not _has_bytes(Attributes.of(status), file.version):
            await self._close_file()
            raise OutOfRange(status.path)
        self._node.was_read = True
        return data

    async def _use_permit(self) -> None:
        """Open the reader with the status of the open, which needs no call and so never waits."""
        if self._permit is not None and (status := self.status) is not None:
            self._permit = None
            self._adopt(await self._tree.fs.open_file(status.path, status=status, is_checked=True))

    async def _opened(self) -> AsyncFileReader:
        """Return the reader; a new one after this mount has renamed or rewritten the file."""
        await self._use_permit()
        node, file = self._node, self._file
        path = self._tree.nodes.find_path(node)
        is_of_node = file is not None and node.attributes.file_id in (file.version.file_id, self._serves_file_id)
        if file is not None and is_of_node and path in (None, file.version.path, self._left_path):
            return file
        await self._close_file()
        if path is None:
            raise OutOfRange(node.name)
        with masters_only(when=node.is_written):
            file = await self._tree.fs.open_file(path)
        # A write may have come since this read began, and then the node's size is not that of its stored version.
        is_base = node.is_dirty and file.version.file_id == node.attributes.file_id
        if not (is_base or _has_bytes(node.attributes, file.version)):
            await file.close()
            raise OutOfRange(path)
        self._adopt(file)
        self._serves_file_id = node.attributes.file_id
        return file

    async def _find(self, find_count: int) -> bool:
        """Continue with the file wherever it is now, unless another read has done so; return False if it is gone."""
        async with self._lock:
            if find_count != self._find_count:
                return True
            tree, node = self._tree, self._node
            path = tree.nodes.find_path(node)
            file = await holds.find(tree.fs, node.attributes, path or tree.path_in(tree.nodes.root, node.name))
            if file is None:
                return False
            former, self._left_path = self._file, path
            self._find_count += 1
            self._adopt(file)
            if former is not None:
                await former.close()
            return True

    def _adopt(self, file: AsyncFileReader) -> None:
        self._end_read_ahead()
        tree, self._file = self._tree, file
        self._blocks, self._blocks_file_id = file.cached_blocks, file.version.file_id
        if tree.device is not None and not tree.options.direct_io:
            # It requests its next window when the program enters the current one.
            file.allow_for(2 * tree.kernel_read_ahead_bytes())

    def _replaced(self) -> Refused:
        return stale(f'"{self._node.name}" was replaced, renamed or deleted while it was open. Open it again.')


def _has_bytes(facts: Attributes, status: FileInfo) -> bool:
    """Return whether a status is that of a version, or of one that appends have made from it."""
    now = Attributes.of(status)
    return facts.is_same_file(now) or facts.is_continued_by(now)
