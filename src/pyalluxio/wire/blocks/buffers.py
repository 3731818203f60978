"""Buffers into which a reader receives, so that its caller gets them without a copy."""

from __future__ import annotations

import io
from contextlib import suppress
from typing import Any

from pyalluxio.runtime.portable import IS_LINUX

# glibc maps a buffer of this size anew each time, whereas it reuses the memory of smaller ones.
HUGE_PAGES_FROM_BYTES = 32 << 20


class _Blank(io.BytesIO):
    def __del__(self) -> None:
        """Do not close it: after a failed read, the error's frames may still have views, and Python 3.13 complains."""


def blank(size_bytes: int) -> io.BytesIO:
    """Return a buffer to fill by `getbuffer`, whose `getvalue` then copies nothing.

    The copy of a bytearray would take several times as long as reading a cached file.
    """
    content = _Blank(bytes(size_bytes))
    if IS_LINUX and size_bytes >= HUGE_PAGES_FROM_BYTES:
        with content.getbuffer() as view:
            _prefer_huge_pages(view)
    return content


def _prefer_huge_pages(view: memoryview) -> None:
    """Ask for huge pages, as numpy does: the faults of small ones take longer than reading and verifying the bytes."""
    with suppress(ImportError, AttributeError, OSError):  # it is only advice, which not every system takes
        import ctypes
        import mmap

        address = ctypes.addressof(ctypes.c_char.from_buffer(view))
        skipped = -address % mmap.PAGESIZE
        length = (len(view) - skipped) // mmap.PAGESIZE * mmap.PAGESIZE
        ctypes.CDLL(None).madvise(ctypes.c_void_p(address + skipped), ctypes.c_size_t(length), mmap.MADV_HUGEPAGE)


def writable_view(buffer: Any) -> memoryview:
    """Return the bytes of a caller's buffer, of any type and shape. Raises TypeError: they cannot be filled."""
    view = memoryview(buffer)
    if view.readonly or not view.c_contiguous:
        raise TypeError(f"Cannot read into this {type(buffer).__name__}: it must be writable and C-contiguous.")
    return view.cast("B") if view.nbytes else memoryview(bytearray())
