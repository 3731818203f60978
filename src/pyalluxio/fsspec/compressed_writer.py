"""New files that are compressed: the compressor and the file below it end together.

Compressors such as `gzip.GzipFile` leave their file open when they are closed, and only a file that was closed is
complete here.
"""

from __future__ import annotations

import contextlib
import io
import os
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Self

from fsspec.compression import compr
from fsspec.core import get_compression

from pyalluxio.errors import AlluxioError

if TYPE_CHECKING:
    from pyalluxio.client.write.unclosed import Unclosed
    from pyalluxio.fsspec.file import AlluxioFile


class CompressedWriter(io.BufferedIOBase):
    """Bytes that a compressor writes to a new file."""

    def __init__(self, file: AlluxioFile, compressor: Any) -> None:
        self._file = file
        self._compressor = compressor
        self._process_id = os.getpid()
        self.unclosed: Unclosed | None = getattr(file, "unclosed", None)  # a log has none
        if self.unclosed is not None:
            self.unclosed.follow(self, vars(self))

    def writable(self) -> bool:
        return True

    def tell(self) -> int:
        """Return the number of bytes before compression."""
        return int(self._compressor.tell())

    def write(self, data: Any) -> int:
        """Compress bytes."""
        if self.closed:
            raise ValueError(f"{self._file.path} cannot be written: it is closed.")
        return int(self._compressor.write(data))

    def close(self) -> None:
        """Complete the file, unless the program has failed."""
        if not self.closed and not (self.unclosed is not None and self.unclosed.defers_close(self)):
            super().close()
            self._compressor.close()
            self._file.close()

    def abandon(self) -> None:
        """Discard a file that the program did not close."""
        self._end_compressor()
        self._file.abandon()

    def __enter__(self) -> Self:
        self._file.__enter__()
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        if kind is None:
            self.close()
        else:
            self._end_compressor()
        self._file.__exit__(kind)

    def __del__(self, getpid: Callable[[], int] = os.getpid) -> None:  # the module may be gone by then
        if self.unclosed is not None and self._process_id == getpid():
            self.unclosed.dropped(self)
        elif not self.closed:
            self._end_compressor()
            if self._file.mode == "ab" and self._process_id != getpid():
                self._file.discard()  # the parent appends these bytes
            self._file.__del__()

    def _dealloc_warn(self, _wrapper: object) -> None:
        """See `AlluxioFile._dealloc_warn`."""
        if self.unclosed is not None:
            self.unclosed.dropped(self)

    def _end_compressor(self) -> None:
        """End it while it can still write: it would try again when it is freed, and print that it cannot."""
        super().close()
        with contextlib.suppress(AlluxioError, OSError, RuntimeError, ValueError):  # the file is discarded anyway
            self._compressor.close()


def compressed(file: AlluxioFile, compression: str) -> Any:
    """Return a writer that compresses as fsspec does; `infer` goes by the name of the file."""
    name = get_compression(file.path, compression)
    return CompressedWriter(file, compr[name](file, mode="w")) if name else file
