"""Bytes that are filled in place."""

from __future__ import annotations

import io
from typing import Any


def blank(size_bytes: int) -> io.BytesIO:
    """Return a buffer to fill by `getbuffer`, whose `getvalue` then copies nothing.

    The copy of a bytearray would take several times as long as reading a cached file.
    """
    return io.BytesIO(bytes(size_bytes))


def writable_view(buffer: Any) -> memoryview:
    """Return the bytes of a caller's buffer, of any type and shape. Raises TypeError: they cannot be filled."""
    view = memoryview(buffer)
    if view.readonly or not view.c_contiguous:
        raise TypeError(f"Cannot read into this {type(buffer).__name__}: it must be writable and C-contiguous.")
    return view.cast("B") if view.nbytes else memoryview(bytearray())
