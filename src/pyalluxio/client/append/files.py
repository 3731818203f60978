"""A file that a synchronous program has opened in mode `ab`, with the Python client or with fsspec."""

from __future__ import annotations

import codecs
import contextlib
import io
import logging
import os
import secrets
import sys
import tempfile
import threading
from collections.abc import Callable, Coroutine
from typing import IO, TYPE_CHECKING, Any

from pyalluxio.client.append.marks import NUMBER_BITS, Mark
from pyalluxio.client.tracebacks import end_at_caller
from pyalluxio.errors import AlluxioError

if TYPE_CHECKING:
    from pyalluxio.client.append.appender import Appended

log = logging.getLogger(__name__)

IN_MEMORY_BYTES_MAX = 8 << 20  # more wait in a temporary file

Append = Callable[..., Coroutine[Any, Any, "Appended"]]  # `AsyncFileSystem.append` with its path and options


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


@end_at_caller
class AppendingFile(io.BufferedIOBase):
    """Each `flush`, and `close`, adds the bytes since the last one to the end of the file, in one piece.

    Like a local log, and unlike a new file, it keeps what was written before an exception.

    run, post   run a coroutine on the client's event loop, and wait for it or not
    autocommit  False in a transaction of fsspec: nothing is appended before `commit`
    """

    mode = "ab"

    def __init__(
        self,
        path: str,
        append: Append,
        run: Callable[[Coroutine[Any, Any, None]], None],
        post: Callable[[Coroutine[Any, Any, None]], None],
        *,
        autocommit: bool = True,
    ) -> None:
        self.name = self.path = path
        self.autocommit = autocommit
        self._append, self._run, self._post = append, run, post
        self._pending, self._process_id, self._lock = PendingBytes(append), os.getpid(), threading.RLock()
        if autocommit:
            run(self._pending.open())

    def _own(self) -> PendingBytes:
        """Return this process's bytes. A forked child is a writer of its own, and leaves the others to its parent."""
        if self._process_id != os.getpid():
            self._pending, self._process_id, self._lock = PendingBytes(self._append), os.getpid(), threading.RLock()
        return self._pending

    def writable(self) -> bool:
        return True

    def tell(self) -> int:
        return self._own().position

    def write(self, data: Any) -> int:
        if self.closed:
            raise ValueError(f"{self.name} cannot be written: it is closed.")
        pending = self._own()
        with self._lock:
            return pending.write(data)

    def flush(self, force: bool = False) -> None:
        """Append what was written. After an error, the next call tries the same bytes again."""
        if self.autocommit:
            self.commit()

    def commit(self) -> None:
        """Append what was written, also in a transaction."""
        pending = self._own()
        with self._lock:
            if pending:
                self._run(pending.flush())

    def cancel(self) -> None:
        """Discard what was written since the last `flush`, and close the file."""
        self._own().discard()
        self.close()

    discard = cancel

    def close(self) -> None:
        try:
            super().close()
        finally:
            if self.autocommit:
                self._own().discard()

    def __del__(self) -> None:
        # The collector may run on the client's own thread, which cannot wait for itself.
        if self.autocommit and (pending := self._own()):
            log.warning("%s was not closed, so its last bytes may be late or lost. Use a `with` block.", self.name)
            if not sys.is_finalizing():
                with contextlib.suppress(AlluxioError, RuntimeError):
                    self._post(pending.flush())


class AppendedText(io.TextIOWrapper):
    """Text for such a file. A byte order mark is only written at the start of the file."""

    def __init__(
        self, file: Any, encoding: str | None = None, errors: str | None = None, newline: str | None = None
    ) -> None:
        name, order = codecs.lookup(encoding).name if encoding else "", f"{sys.byteorder[0]}e"
        unmarked = {"utf-8-sig": "utf-8", "utf-16": f"utf-16-{order}", "utf-32": f"utf-32-{order}"}.get(name)
        super().__init__(file, unmarked or encoding, errors, newline, write_through=True)
        if unmarked and not file.tell():
            self.write("\ufeff")

    def __del__(self) -> None:
        return  # Python would flush and close here; the file below has all bytes, and does that safely
