"""The one copier: it moves the bytes of one file, for commands, jobs, fsspec and the proxy.

A `Source` is a local file, a file of the cluster, or a range of one. It can be read again from its start, so a copy
survives the loss of the worker that it writes to. `copy_to_cluster` and `copy_to_local` write a source under a path,
and leave no partial file there if they fail. A caller that has a writer or stream of its own uses `Source.copy_to`.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
import stat
from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, AsyncIterator, Awaitable, Callable, Collection
from io import FileIO
from pathlib import Path
from typing import TYPE_CHECKING, Any, BinaryIO, TypeVar

from pyalluxio.client.copy.local_names import unfinished_name
from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AlluxioError, InvalidArgument, InvalidFileSize

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.path_calls import PathCalls
    from pyalluxio.client.read.file_reader import AsyncFileReader
    from pyalluxio.client.write.file_writer import AsyncFileWriter

_Piece = TypeVar("_Piece")

T = TypeVar("T")

# A local file of up to this size is read before its copy is created, which then takes one call.
SMALL_BYTES = 256 << 10

# Gets the number of bytes after each piece, and a negative number when a copy starts over.
Advance = Callable[[float], None]


def no_progress(_: float) -> None:
    """Count nothing."""


# --- sources --------------------------------------------------------------------------------------------------------


class Source(ABC):
    """The content of a copy. `size_bytes` is its expected length."""

    mode: int | None = None  # of a file; its copy in a folder gets no more rights

    def __init__(self, size_bytes: int, piece_bytes: int, advance: Advance = no_progress) -> None:
        self.size_bytes = size_bytes
        self._piece_bytes = piece_bytes
        self._advance = advance
        self._copied_bytes = 0

    @abstractmethod
    def pieces(self) -> AsyncGenerator[bytes, None]:
        """Yield the content from its start."""

    async def copy_to(self, write: Callable[[bytes], Awaitable[object]]) -> None:
        """Pass all of the content to `write`; another call starts over."""
        if self._copied_bytes:
            self._advance(-self._copied_bytes)
            self._copied_bytes = 0
        async with contextlib.aclosing(self.pieces()) as pieces:
            async for piece in pieces:
                await write(piece)
                self._copied_bytes += len(piece)
                self._advance(len(piece))


class LocalFile(Source):
    """An open file or pipe of this machine; see `open_local`. content  all of a small file"""

    def __init__(self, path: Path, piece_bytes: int, advance: Advance) -> None:
        self._file = FileIO(path)
        try:
            found = os.fstat(self._file.fileno())
            super().__init__(found.st_size, piece_bytes, advance)
            self.mode = found.st_mode if stat.S_ISREG(found.st_mode) else None
            self.content = self._small_content()
        except BaseException:
            self.close()
            raise
        self._was_read = False
        if self.content is not None:
            self.size_bytes = len(self.content)

    def _small_content(self) -> bytes | None:
        """Return all of a small file. Pipes and the files of /proc report a size of 0, and are streamed."""
        if not 0 < self.size_bytes <= SMALL_BYTES or not self._file.seekable():
            return None
        content = self._file.read(SMALL_BYTES)
        if not self._file.read(1):
            return content
        self._file.seek(0)  # it has grown
        return None

    async def pieces(self) -> AsyncGenerator[bytes, None]:
        if self.content is not None:
            yield self.content
            return
        if self._was_read:
            if not self._file.seekable():
                raise InvalidArgument(f"A worker was lost, and {self._file.name} cannot be read again: copy it again.")
            self._file.seek(0)
        self._was_read = True
        while piece := await asyncio.to_thread(self._file.read, self._piece_bytes):
            yield piece

    def close(self) -> None:
        self._file.close()


async def open_local(path: Path, piece_bytes: int, advance: Advance = no_progress) -> contextlib.closing[LocalFile]:
    """Open a local file as a source, for a `with` block. Raises OSError."""
    return contextlib.closing(await _opened_in_thread(lambda: LocalFile(path, piece_bytes, advance), LocalFile.close))


class ClusterFile(Source):
    """A whole file of the cluster.

    If it is replaced before its first byte is read, the new version is copied. So the version that a finished copy
    contains is the reader's `version` at that time.
    """

    def __init__(self, reader: AsyncFileReader, piece_bytes: int, advance: Advance = no_progress) -> None:
        super().__init__(reader.version.length, piece_bytes, advance)
        self._reader = reader
        self.mode = reader.version.masked_mode

    async def pieces(self) -> AsyncGenerator[bytes, None]:
        """Yield the content. Raises InvalidFileSize if it is shorter than the file's status says."""
        reader, read_bytes = self._reader, 0
        reader.seek(0)
        while piece := await reader.read(self._piece_bytes):
            read_bytes += len(piece)
            yield piece
        version = reader.version
        if read_bytes != version.length:
            raise InvalidFileSize(f"{version.path} has {version.length} bytes, of which {read_bytes} could be read.")


class ClusterRange(Source):
    """The bytes from `start` to `end` of exactly one version of a file; the caller has checked the permission."""

    def __init__(self, fs: PathCalls, version: FileInfo, start: int, end: int, piece_bytes: int) -> None:
        super().__init__(end - start, piece_bytes)
        self._fs = fs
        self._version = version
        self._start, self._end = start, end

    def pieces(self) -> AsyncGenerator[bytes, None]:
        """Yield the content. Raises FileReplaced if it would be that of another version."""
        if self._end - self._start <= self._piece_bytes and self._end < self._version.length:
            return self._read(self._piece_bytes, lambda reader, size: reader.pread(self._start, size))
        return self._read(self._piece_bytes, lambda reader, size: reader.read(size))

    def views(self, buffer: memoryview) -> AsyncGenerator[memoryview, None]:
        """As `pieces`, but each piece overwrites the previous one in `buffer`."""

        async def read(reader: AsyncFileReader, size: int) -> memoryview:
            return buffer[: await reader.readinto(buffer[:size])]

        return self._read(len(buffer), read)

    async def _read(
        self, piece_bytes: int, read: Callable[[AsyncFileReader, int], Awaitable[_Piece]]
    ) -> AsyncGenerator[_Piece, None]:
        version, start, end = self._version, self._start, self._end
        if start >= end:
            return
        async with await self._fs.open_file(version.path, status=version, is_checked=True) as reader:
            reader.seek(start)
            reader.expect(end, is_last=True)
            for at in range(start, end, piece_bytes):
                piece = await read(reader, min(piece_bytes, end - at))
                if reader.version is not version:
                    _require_same_content(version, reader.version)
                yield piece


def _require_same_content(opened: FileInfo, now: FileInfo) -> None:
    """Raise FileReplaced if a reader has continued with a new version, as it does while it has returned nothing."""
    from pyalluxio.client.read.file_reader import FileReplaced, has_other_content

    if has_other_content(opened, now):
        raise FileReplaced(opened, now)


# --- into the cluster -----------------------------------------------------------------------------------------------


async def copy_to_cluster(
    fs: PathCalls,
    source: Source,
    target: str,
    before_end: Callable[[], Awaitable[None]] | None = None,
    **options: Any,
) -> int:
    """Create a file with the content of a source, and return its id. If a worker is lost, another one gets all of it.

    before_end  is called before the copy gets its path; if it raises, the copy is discarded
    options     those of `create_file`; missing parents are created unless they say otherwise

    Raises:   AlreadyExists: the target, unless `overwrite`.
    """
    from pyalluxio.client.write.whole_file import write_whole

    file_ids: list[int] = []

    async def fill(writer: AsyncFileWriter) -> None:
        file_ids.append(writer.status.file_id)
        await source.copy_to(writer.write)
        if before_end is not None:
            await before_end()

    options = {"recursive": True, "expected_bytes": source.size_bytes, "source_mode": source.mode, **options}
    writer = await fs.create_file(target, **options)
    try:
        await write_whole(fs, writer, fill, **options)
    except BaseException:
        await _delete_unfinished(fs, target, file_ids)
        raise
    return file_ids[-1]


async def upload(fs: PathCalls, source: LocalFile, target: str, **options: Any) -> None:
    """Like `copy_to_cluster`, for a local file. A small one is written in one call."""
    if source.content is None:
        await copy_to_cluster(fs, source, target, **options)
        return
    options = {"recursive": True, "source_mode": source.mode, **options}
    await source.copy_to(lambda content: fs.write_bytes(target, content, **options))


async def _delete_unfinished(fs: PathCalls, path: str, file_ids: Collection[int]) -> None:
    """Delete the unfinished file of a failed copy, which official masters keep.

    file_ids  of the files that this copy has written; any other at the path belongs to another writer
    """
    with contextlib.suppress(AlluxioError):
        status = await fs.get_status(path)
        if status.file_id in file_ids and not status.is_completed:
            await fs.delete(path, unchecked=True, file_id=status.file_id)


# --- to this machine ------------------------------------------------------------------------------------------------


async def copy_to_local(source: Source, target: Path, *, follows_links: bool) -> None:
    """Write a source to a local file, which gets its name when it is complete.

    follows_links  treat the target as `open` does: follow a link, write into a pipe, keep the permissions of a file,
                   and refuse a read-only one. Otherwise the copy replaces whatever has the name, as in 2.9's shell.

    Raises:   OSError: with the name of the target.
    """
    try:
        async with _local_target(target, follows_links, source.size_bytes) as (file, is_temporary):

            async def write(piece: bytes) -> None:
                if is_temporary and len(piece) <= SMALL_BYTES:  # a thread would take longer than the write
                    file.write(piece)
                else:
                    await asyncio.to_thread(file.write, piece)

            await source.copy_to(write)
    except AlluxioError:
        raise
    except OSError as error:
        if error.errno is None:
            raise
        # The temporary name says nothing to the user.
        raise OSError(error.errno, error.strerror, str(target)) from error


@contextlib.asynccontextmanager
async def _local_target(path: Path, follows_links: bool, size_bytes: int) -> AsyncIterator[tuple[BinaryIO, bool]]:
    """Provide the file to write, and whether it is a temporary one that replaces `path` after the block."""
    # Threads would double the time of a small copy. But a link may lead to a pipe, which waits for its reader.
    is_quick = size_bytes <= SMALL_BYTES and not follows_links
    if is_quick:
        opened = _open_target(path, follows_links)
    else:
        opened = await _opened_in_thread(lambda: _open_target(path, follows_links), _discard)
    file, final_name = opened
    try:
        yield file, final_name is not None
        if is_quick:
            _complete(file, final_name)
        else:
            await asyncio.to_thread(_complete, file, final_name)
    except BaseException:
        _discard(opened)
        raise


def _open_target(path: Path, follows_links: bool) -> tuple[BinaryIO, Path | None]:
    """Return the file to write, and the name that it is to get; None if it is written in place."""
    with contextlib.suppress(FileNotFoundError):
        os.lstat(path)  # a name that is too long fails here, not after the last byte
    if not follows_links:
        return unfinished_name(path).open("xb"), path
    target = Path(os.path.realpath(path))
    # Pipes and devices cannot be replaced, nor can a file in a read-only folder. A read-only file is refused by `open`.
    if path.exists() and not (path.is_file() and os.access(target, os.W_OK) and os.access(target.parent, os.W_OK)):
        return path.open("wb"), None
    file = unfinished_name(target).open("xb")
    try:
        with contextlib.suppress(FileNotFoundError):  # before any content, which may be private
            shutil.copymode(target, file.name)
    except BaseException:
        _discard((file, target))
        raise
    return file, target


def _complete(file: BinaryIO, final_name: Path | None) -> None:
    file.close()
    if final_name is not None:
        Path(file.name).replace(final_name)


def _discard(opened: tuple[BinaryIO, Path | None]) -> None:
    file, final_name = opened
    with contextlib.suppress(OSError):  # flushing fails for the same reason as the copy, such as a full disk
        file.close()
    if final_name is not None:  # after closing: Windows does not delete an open file
        Path(file.name).unlink(missing_ok=True)


async def _opened_in_thread(open_it: Callable[[], T], discard: Callable[[T], None]) -> T:
    """Return what `open_it` opens, which may block. If the caller is cancelled meanwhile, it is discarded."""

    def discard_result(done: asyncio.Future[T]) -> None:
        if not done.cancelled() and done.exception() is None:
            discard(done.result())

    opening = asyncio.get_running_loop().run_in_executor(None, open_it)
    try:
        return await shield(opening)
    except asyncio.CancelledError:
        opening.add_done_callback(discard_result)
        raise
