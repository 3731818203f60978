"""Open files: buffered and seekable when read; when written, complete or not there at all."""

from __future__ import annotations

import io
import os
import sys
from collections.abc import Coroutine
from typing import Any, Self, TypeVar

from fsspec.asyn import AsyncFileSystem
from fsspec.spec import AbstractBufferedFile

from pyalluxio.client.file_version import FileVersion
from pyalluxio.client.read.file_reader import AsyncFileReader, FileReplaced, has_other_content
from pyalluxio.client.write.discard_on_error import DiscardOnError, OnClose
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.unclosed import Unclosed
from pyalluxio.errors import InvalidArgument, OutOfRange
from pyalluxio.fsspec import late_writer, reads
from pyalluxio.fsspec.details import Details, details_of
from pyalluxio.fsspec.late_writer import LateWriter
from pyalluxio.wire.blocks.buffers import writable_view

R = TypeVar("R")

DEFAULT_CACHE = "default"
# A smaller read goes through a buffer of this size, which takes more only of what is cached, or requested anyway.
BUFFER_BYTES = 128 << 10
BUFFERED_BYTES_MIN = 8 << 10


class AlluxioFile(AbstractBufferedFile):  # type: ignore[misc]
    """What `AlluxioFileSystem.open` returns.

    block_size  bytes that are read ahead, or collected before they are written
    cache_type  one of fsspec's; without it and without `block_size`, the client's own read-ahead is used
    options     those of the client's `open_file` or `create_file`, such as `write_type`
    """

    loc: int
    _details: Details | None
    # A file has one of these three. With a hit, all of it is in the buffer.
    _reader: AsyncFileReader | None = None
    _writer: AsyncFileWriter | LateWriter | None = None
    _hit: FileVersion | None = None
    _buffered, _buffered_at = b"", 0
    unclosed: Unclosed | None = None  # of a new file outside a transaction

    def __init__(
        self,
        fs: AsyncFileSystem,
        path: str,
        mode: str = "rb",
        block_size: int | str | None = "default",
        autocommit: bool = True,
        cache_type: str | None = DEFAULT_CACHE,
        cache_options: dict[str, Any] | None = None,
        size: int | None = None,
        **options: Any,
    ) -> None:
        self._closed = True  # until it is open, there is nothing to close
        self._options = options
        if mode == "rb":
            opened = fs.with_client(reads.open_file, path, **options)
            if isinstance(opened, FileVersion):
                self._hit, self._buffered, opened.data = opened, opened.data or b"", None
            else:
                self._reader, self._process_id = opened, os.getpid()
            size = opened.length
        else:
            self._process_id, self._on_error = os.getpid(), DiscardOnError(path)
            options["overwrite"] = mode == "wb"
            options.setdefault("recursive", True)
            self._writer = fs.run(_open_writer, fs, path, options, may_be_late=autocommit)
        kind = "readahead" if cache_type == DEFAULT_CACHE else cache_type
        super().__init__(fs, path, mode, block_size, autocommit, kind, cache_options, size, **options)
        self._reads_in_order = cache_type == DEFAULT_CACHE and block_size in (None, "default") and not cache_options
        self.offset = 0  # the upload has begun
        self._own_cache = self.cache if mode == "rb" else None
        if self._writer is not None and autocommit:
            self.unclosed = Unclosed(path, self._writer.change, self._on_error, fs.loop, fs)
            self.unclosed.follow(self, vars(self))

    @property
    def details(self) -> Details:
        """What `info` says about the file; if it is read, about the version that was opened."""
        if self._details is None:
            opened = self._reader or self._hit
            self._details = self.fs.info(self.path) if opened is None else details_of(opened.status)
        return self._details

    @details.setter
    def details(self, details: Details) -> None:
        self._details, self.size = details, details["size"]

    # --- reading ----------------------------------------------------------------------------------------------------

    def read(self, length: int | None = -1) -> bytes:
        """Return up to `length` bytes, all that is left without it; fewer only at the end of the file."""
        if not self._may_pass_cache():
            return bytes(super().read(length))
        start, length = self.loc, sys.maxsize if length is None or length < 0 else int(length)
        count = min(length, self.size - start)
        if count <= 0:
            return b""
        data = self._buffered_part(count)
        if len(data) < count:
            reader = self._reader_here()
            if not self._reads_in_order and reader.can_open_at(start):
                self.fs.begin_here(reader.open_at(start))
            if (on_this_host := reader.bytes_now(start, count)) is not None:
                data = on_this_host
            elif not self._reads_in_order:
                return bytes(super().read(count))
            elif length < BUFFER_BYTES:
                data = self._fill_buffer(reader, data, count)
            else:
                reader.seek(start + len(data))
                data += self._receive(reader, reader.read(count - len(data)))
        self.loc = start + count
        return data

    def readinto(self, buffer: Any) -> int:
        """Fill `buffer`, less of it only at the end of the file; return the number of bytes."""
        view = writable_view(buffer)
        if len(view) < BUFFER_BYTES or self._hit or not self._may_pass_cache() or self.loc >= self.size:
            return int(super().readinto(view))
        reader = self._reader_here()
        if not self._reads_in_order and reader.pread_now(self.loc, view) is None:
            return int(super().readinto(view))
        view = view[: self.size - self.loc]
        if self._reads_in_order:
            part = self._buffered_part(len(view))
            view[: len(part)] = part
            reader.seek(self.loc + len(part))
            self._receive(reader, reader.readinto(view[len(part) :]))
        self.loc += len(view)
        return len(view)

    def _buffered_part(self, count: int) -> bytes:
        skipped = self.loc - self._buffered_at
        return self._buffered[skipped : skipped + count] if skipped >= 0 else b""

    def _fill_buffer(self, reader: AsyncFileReader, data: bytes, count: int) -> bytes:
        """Return `count` bytes that begin with `data`. All stay in the buffer, since `readline` seeks back."""
        view = memoryview(bytearray(min(BUFFER_BYTES, self.size - self.loc)))
        reader.seek(self.loc + len(data))
        while len(data) < count:
            data += view[: self._receive(reader, reader.read_some(view, max(count - len(data), BUFFERED_BYTES_MIN)))]
        self._buffered, self._buffered_at = data, self.loc
        return data[:count]

    def readuntil(self, char: bytes = b"\n", blocks: int | None = None) -> bytes:
        """Return the bytes up to and including the next `char`, looking at `blocks` bytes at a time."""
        return bytes(super().readuntil(char, blocks or (BUFFERED_BYTES_MIN if len(char) == 1 else None)))

    def readline(self, size: int | None = -1) -> bytes:
        """Return the next line, or its first `size` bytes."""
        pieces, end = [], sys.maxsize if size is None or size < 0 else self.loc + size
        while data := self.read(min(end - self.loc, BUFFERED_BYTES_MIN)):
            count = data.find(b"\n") + 1
            pieces.append(data[:count] or data)
            if count:
                self.loc -= len(data) - count
                break
        return b"".join(pieces)

    def readlines(self, hint: int | None = -1) -> list[bytes]:
        """Return the remaining lines, or those that make up `hint` bytes."""
        return io.BytesIO(self.read()).readlines() if hint is None or hint <= 0 else io.IOBase.readlines(self, hint)

    def _may_pass_cache(self) -> bool:
        """Return whether reads may go past `cache`. fsspec's `blockcache` puts its own there, which must see all."""
        return self._own_cache is not None and self.cache is self._own_cache and not self._closed

    def _fetch_range(self, start: int, end: int) -> bytes:
        if end <= start:
            return b""
        if self._hit is not None:
            if self._closed:
                raise InvalidArgument(f"{self.path} is closed.")
            return self._buffered[start:end]
        reader = self._reader_here()
        return self._receive(reader, reader.pread(start, end - start))

    def _receive(self, reader: AsyncFileReader, read: Coroutine[Any, Any, R]) -> R:
        data: R = self.fs.begin_here(read)
        if reader.length != self.size:  # nothing was read before, so the reader has changed to the new version
            raise OutOfRange(
                f"{self.path} had {self.size} bytes when it was opened, and was replaced by a file of {reader.length}. "
                "Open it again."
            )
        return data

    def _reader_here(self) -> AsyncFileReader:
        """Return the open file; in a forked child, which has no connections yet, it is opened again.

        Raises:   FileReplaced: the child would read another version than its parent.
        """
        assert self._reader is not None, "only files that are read get here"
        if self._process_id != os.getpid():
            reader = self.fs.run(self.fs.open_reader, self.path, **self._options)
            if has_other_content(self._reader.status, reader.status):
                self.fs.run(reader.close)
                raise FileReplaced(self._reader.status, reader.status)
            self._reader, self._process_id = reader, os.getpid()
        return self._reader

    # --- writing ----------------------------------------------------------------------------------------------------

    @property
    def closed(self) -> bool:
        """Whether the file is closed. So is a writer in a forked child: text wrappers then do not flush into it."""
        return self._closed or (self._writer is not None and self._on_error.refuses_writes)

    @closed.setter
    def closed(self, is_closed: bool) -> None:
        self._closed = is_closed

    def write(self, data: Any) -> int:
        """Append bytes; they are sent when a block is full."""
        if self._writer is not None and self._on_error.is_inherited:
            self._on_error.check_write()
        try:
            return int(super().write(data))
        except BaseException:
            if self.unclosed is not None:
                self.unclosed.write_failed()
            raise

    def _upload_chunk(self, final: bool = False) -> bool:
        writer = self._writer
        assert writer is not None
        if self._on_error.is_inherited:
            return True
        if not final and self.unclosed is not None and self.unclosed.must_not_wait:
            return False
        # This copies nothing. If an error kept a view of `getbuffer`, Python 3.13 would complain when it frees both.
        data = memoryview(self.buffer.getvalue())
        if not final or not self.autocommit:
            self.fs.run(writer.write, data)
        elif self.offset:
            self.fs.run(_finish, writer, data)
        else:
            self.fs.run(self._write_all, writer, data)
        return True

    async def _write_all(self, writer: AsyncFileWriter | LateWriter, data: memoryview) -> None:
        await late_writer.write_all(await self.fs.client(), writer, data, self._options)

    def commit(self) -> None:
        """Complete a file whose transaction ends well."""
        assert self._writer is not None
        if not self._on_error.is_inherited:
            self.close()  # a file that is still open has bytes in its buffer
            self.fs.run(self._writer.close)

    def discard(self) -> None:
        """Drop what was written; a file that it was to replace stays."""
        assert self._writer is not None
        if not self._on_error.is_inherited:
            self._end()
            self.fs.run(self._writer.cancel)

    def abandon(self) -> None:
        """Discard a file that the program did not close."""
        self._end()
        self._drop()

    def _end(self) -> None:
        self.closed = True
        if self.unclosed is not None:
            self.unclosed.closed()

    # --- the end ----------------------------------------------------------------------------------------------------

    def close(self) -> None:
        """Complete a file that was written, unless the program has failed: see `discard_on_error`."""
        if self.closed or (self._writer is not None and self._on_error.is_inherited):
            return
        if self.unclosed is not None and self.unclosed.defers_close(self):
            return
        if self._writer is not None and (on_close := self._on_error.on_close()) is not OnClose.COMPLETE:
            self.closed = True
            if on_close is OnClose.DISCARD:
                self.discard()
                self._on_error.report_discard()
            return
        try:
            super().close()
        except BaseException:
            self._end()
            raise
        self._end()
        self._buffered = b""
        if self._reader is not None:
            self._drop()

    def __enter__(self) -> Self:
        if self._writer is not None:
            self._on_error.enter_with()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if self._writer is not None:
            if self._on_error.is_waiting:
                self.closed = False
            self._on_error.leave_with()
            if kind is not None and not self.closed:
                self.discard()
        self.close()

    def __del__(self) -> None:
        if self.unclosed is not None:
            self.unclosed.dropped(self)
        elif not self.closed:
            self.closed = True
            self._drop()

    def _dealloc_warn(self, _wrapper: object) -> None:
        """Python's buffers and text files call this when they are freed, before they close the file below them."""
        if self.unclosed is not None and not self._on_error.is_in_with:
            self.unclosed.dropped(self)

    def _drop(self) -> None:
        """Release what the workers hold for this file, without waiting for it."""
        if self._hit is not None or self._process_id != os.getpid() or sys.is_finalizing():
            return
        if self._reader is not None:
            self.fs.close_reader(self._reader)
        elif self._writer is not None and self.autocommit:
            self.fs.post(self._writer.abandon())


class PendingFile:
    """A file that was written whole in a transaction, and waits for the end of that."""

    def __init__(self, fs: AsyncFileSystem, writer: AsyncFileWriter) -> None:
        self._fs = fs
        self._writer = writer
        self._process_id = os.getpid()

    def commit(self) -> None:
        """Complete the file."""
        if self._process_id == os.getpid():
            self._fs.run(self._writer.close)

    def discard(self) -> None:
        """Drop what was written; a file that it was to replace stays."""
        if self._process_id == os.getpid():
            self._fs.run(self._writer.cancel)


async def _open_writer(
    fs: AsyncFileSystem, path: str, options: dict[str, Any], *, may_be_late: bool
) -> AsyncFileWriter | LateWriter:
    client = await fs.client()
    return await (late_writer.open_file(client, path, options) if may_be_late else client.create_file(path, **options))


async def _finish(writer: AsyncFileWriter | LateWriter, data: memoryview) -> None:
    await writer.write(data)
    await writer.close()
