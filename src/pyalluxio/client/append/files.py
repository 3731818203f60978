"""A file that a synchronous program has opened in mode `ab`, with the Python client or with fsspec.

Like a local file, it is flushed when it is freed and when the program ends. So its bytes belong to an `_OpenLog`,
which outlives it.
"""

from __future__ import annotations

import asyncio
import codecs
import concurrent.futures
import contextlib
import io
import os
import secrets
import sys
import tempfile
import threading
import time
from collections.abc import Callable, Coroutine
from functools import partial
from typing import IO, TYPE_CHECKING, Any

from pyalluxio.client.append.marks import NUMBER_BITS, Mark
from pyalluxio.client.tracebacks import end_at_caller
from pyalluxio.client.write.exit_status import report_loss
from pyalluxio.errors import AlluxioError
from pyalluxio.runtime.heap import tracked_objects
from pyalluxio.runtime.portable import at_fork

if TYPE_CHECKING:
    from pyalluxio.client.append.appender import Appended

IN_MEMORY_BYTES_MAX = 8 << 20  # more wait in a temporary file
LAST_FLUSH_TIMEOUT_S = 30.0  # for all files that are flushed together because they were not closed
# The attributes in which text files, buffers and compressors keep the file below them.
_BELOW = ("_file", "buffer", "raw", "fileobj", "_fp")
_LAYERS_MAX = 8

Append = Callable[..., Coroutine[Any, Any, "Appended"]]  # `AsyncFileSystem.append` with its path and options
Loop = Callable[[], asyncio.AbstractEventLoop]  # returns the client's, which another thread of this process runs


class PendingBytes:
    """What a program has written to a file, and not appended yet; used by one thread or task at a time."""

    def __init__(self, append: Append) -> None:
        self.position = 0  # of the next byte, unless another writer appends first
        self._append = append
        self._mark = Mark(secrets.randbits(NUMBER_BITS), 1)
        self._written: IO[bytes] | None = None
        # The bytes of a failed flush may be in the file already, so they are repeated by themselves, under their mark.
        self._flushed: IO[bytes] | None = None

    def __bool__(self) -> bool:
        return self._written is not None or self._flushed is not None

    async def open(self) -> None:
        """Create the file if it is missing, and learn its length."""
        self.position = (await self._append(b"")).length

    def write(self, data: Any) -> int:
        if count := memoryview(data).nbytes:
            if self._written is None:
                self._written = tempfile.SpooledTemporaryFile(IN_MEMORY_BYTES_MAX, prefix="alluxio-append-")  # noqa: SIM115
            self._written.write(data)
            self._written.flush()  # or a forked child would write its copy of the buffer into the same file
            self.position += count
        return count

    async def flush(self) -> None:
        while self:
            if self._flushed is None:
                self._flushed, self._written = self._written, None
            assert self._flushed is not None
            is_small = self._flushed.seek(0, io.SEEK_END) <= IN_MEMORY_BYTES_MAX
            self._flushed.seek(0)
            done = await self._append(self._flushed.read() if is_small else self._flushed, mark=self._mark)
            self._flushed.close()
            self._flushed, self._mark = None, Mark(self._mark.writer_id, self._mark.sequence + 1)
            self.position = done.length

    def discard(self) -> None:
        for file in (self._written, self._flushed):
            if file is not None:
                file.close()
        self._written = self._flushed = None


class _OpenLog:
    """What one process has of an open file."""

    def __init__(self, name: str, pending: PendingBytes, owner: object, loop: Loop) -> None:
        self.name, self.pending, self.owner, self._loop = name, pending, owner, loop
        self.process_id, self.lock = os.getpid(), threading.RLock()
        self.is_collecting = False  # its wrappers are being flushed, which must not wait for the cluster
        self._last_flush: concurrent.futures.Future[None] | None = None

    def finish(self, deadline_s: float) -> None:
        """Append the rest until a time of `time.monotonic`, or report that it is lost."""
        try:
            if not self.lock.acquire(timeout=max(0.0, deadline_s - time.monotonic())):
                raise TimeoutError
            try:
                self._flush_on_loop(max(0.0, deadline_s - time.monotonic()))
            finally:
                self.lock.release()
        except (AlluxioError, OSError, RuntimeError, concurrent.futures.CancelledError) as error:
            self._give_up(error)

    def _flush_on_loop(self, timeout_s: float) -> None:
        if not self.pending:
            _OPEN.pop(self, None)
            return
        _require_threads()
        loop = self._loop()
        if self._last_flush is None or self._last_flush.done():
            self._last_flush = asyncio.run_coroutine_threadsafe(self._flush(timeout_s), loop)
        if asyncio._get_running_loop() is not loop:  # the collector may run on that thread, too
            self._last_flush.result(timeout_s + 1)

    async def _flush(self, timeout_s: float) -> None:
        try:
            async with asyncio.timeout(timeout_s):
                await self.pending.flush()
            _OPEN.pop(self, None)
        except Exception as error:  # perhaps nobody waits for it
            self.pending.discard()
            self._give_up(error)

    def _give_up(self, error: BaseException) -> None:
        _OPEN.pop(self, None)
        why = str(error) or f"They were not stored within {LAST_FLUSH_TIMEOUT_S:g} s."
        report_loss(f"{self.name} was not closed, and its last bytes may be lost. Use a `with` block. {why}")


_OPEN: dict[_OpenLog, None] = {}  # in the order of opening
at_fork(after_in_child=_OPEN.clear)


def flush_unclosed(owner: object = None) -> None:
    """Flush the files of a file system that is about to be closed; by default all, since the program ends."""
    logs = [each for each in list(_OPEN) if owner is None or each.owner is owner]
    try:
        if logs:
            _empty_wrappers(set(logs))
    finally:
        deadline_s = time.monotonic() + LAST_FLUSH_TIMEOUT_S
        for each in logs:
            each.finish(deadline_s)


def _empty_wrappers(logs: set[_OpenLog]) -> None:
    """Collect what text files and compressors hold for these files; Python would do that after the client has ended.

    `fsspec.open` and programs add such wrappers without telling the file, so only the collector knows them. In a forked
    child, those of an inherited file may hold the parent's bytes, and are left alone.
    """
    found: list[tuple[int, Any, _OpenLog]] = []
    for wrapper in tracked_objects(partial(type.__subclasscheck__, io.IOBase.__mro__[1])):
        with contextlib.suppress(StopIteration, OSError, RuntimeError, ValueError):  # the last layer, or closed
            below = wrapper
            for depth in range(_LAYERS_MAX):
                below = next(getattr(below, name) for name in _BELOW if hasattr(below, name))
                if isinstance(below, AppendingFile) and below._opened in logs:
                    found.append((depth, wrapper, below._opened))
    # The outermost first. A text file stays open, since `logging` flushes it later; a compressor has to write its end.
    for _, wrapper, each in sorted(found, key=lambda one: -one[0]):
        each.is_collecting = True
        with contextlib.suppress(OSError, RuntimeError, ValueError):  # it is closed already
            (wrapper.flush if isinstance(wrapper, io.TextIOBase | io.BufferedWriter) else wrapper.close)()
        each.is_collecting = False


def _require_threads() -> None:
    if sys.is_finalizing():
        raise RuntimeError("Nothing can be appended while Python shuts down.")


@end_at_caller
class AppendingFile(io.BufferedIOBase):
    """Each `flush`, and `close`, adds the bytes since the last one to the end of the file, in one piece.

    Like a local log, and unlike a new file, it keeps what was written before an exception.

    run  runs a coroutine on the client's event loop, and waits for it
    owner  its file system, for `flush_unclosed`
    opened  its bytes, if the caller has opened the file already
    autocommit  False in a transaction of fsspec: nothing is appended before `commit`
    """

    mode = "ab"

    def __init__(
        self,
        path: str,
        append: Append,
        run: Callable[[Coroutine[Any, Any, None]], None],
        loop: Loop,
        *,
        owner: object = None,
        opened: PendingBytes | None = None,
        autocommit: bool = True,
    ) -> None:
        self.name = self.path = path
        self.autocommit = autocommit
        self._append, self._run, self._loop = append, run, loop
        self._log = self._opened = _OpenLog(path, PendingBytes(append) if opened is None else opened, owner, loop)
        if autocommit:
            if opened is None:
                run(self._log.pending.open())
            _OPEN[self._log] = None

    def _own(self) -> _OpenLog:
        """Return this process's bytes. A forked child is a writer of its own, and leaves the others to its parent."""
        if (inherited := self._log).process_id != os.getpid():
            self._log = _OpenLog(self.name, PendingBytes(self._append), inherited.owner, self._loop)
            self._log.pending.position = inherited.pending.position
            if self.autocommit:
                _OPEN[self._log] = None
        return self._log

    def writable(self) -> bool:
        return True

    def seekable(self) -> bool:
        return True  # or a text file around it would refuse `tell`

    def seek(self, offset: int, whence: int = io.SEEK_SET) -> int:
        """Stay at the end, as `seek(0, io.SEEK_END)` asks; any other position is refused."""
        if offset or whence not in (io.SEEK_CUR, io.SEEK_END):
            raise io.UnsupportedOperation(f"{self.name} is open for appending, and can only be written at its end.")
        return self.tell()

    def tell(self) -> int:
        return self._own().pending.position

    def write(self, data: Any) -> int:
        if self.closed:
            raise ValueError(f"{self.name} cannot be written: it is closed.")
        own = self._own()
        with own.lock:
            return own.pending.write(data)

    def flush(self, force: bool = False) -> None:
        """Append what was written. After an error, the next call tries the same bytes again."""
        if self.autocommit and not self._is_left_to_finish():
            self.commit()

    def _is_left_to_finish(self) -> bool:
        """Return whether a wrapper calls that cannot wait: at the end, or as the client's own thread frees it."""
        own, running = self._own(), asyncio._get_running_loop()
        return own.is_collecting or (running is not None and bool(own.pending) and running is self._loop())

    def commit(self) -> None:
        """Append what was written, also in a transaction."""
        own = self._own()
        with own.lock:
            if own.pending:
                _require_threads()
                self._run(own.pending.flush())

    def cancel(self) -> None:
        """Discard what was written since the last `flush`, and close the file."""
        self._own().pending.discard()
        self.close()

    discard = cancel

    def close(self) -> None:
        if self.closed:
            return
        own = self._own()
        try:
            super().close()
        finally:
            if self.autocommit and not self._is_left_to_finish():
                own.pending.discard()
                _OPEN.pop(own, None)
            elif not own.is_collecting:
                self.__del__()

    def __del__(self) -> None:
        if self.autocommit:
            self._own().finish(time.monotonic() + LAST_FLUSH_TIMEOUT_S)


class AppendedText(io.TextIOWrapper):
    """Text for such a file. A byte order mark is only written at the start of the file."""

    def __init__(
        self, file: Any, encoding: str | None = None, errors: str | None = None, newline: str | None = None
    ) -> None:
        name, order = codecs.lookup(encoding).name if encoding else "", f"{sys.byteorder[0]}e"
        unmarked = {"utf-8-sig": "utf-8", "utf-16": f"utf-16-{order}", "utf-32": f"utf-32-{order}"}.get(name)
        super().__init__(file, unmarked or encoding, errors, newline, write_through=True)
        self._file = file
        if unmarked and not file.tell():
            self.write("\ufeff")

    def tell(self) -> int:
        return int(self._file.tell())  # Python would flush first, which costs an append

    def __del__(self) -> None:
        return  # Python would flush and close here; the file below has all bytes, and does that safely
