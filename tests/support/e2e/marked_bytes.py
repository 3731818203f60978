"""Counts how often processes copy marked data, with a library that they preload.

Only the latest mark counts, so heartbeats and earlier calls do not. Copies that are made without the C library are
missed.
"""

from __future__ import annotations

import itertools
import struct
import subprocess
from pathlib import Path
from typing import NamedTuple

MARK_BYTES = 16
_TOTALS = struct.Struct("2Q")


class Copied(NamedTuple):
    """Bytes that were copied within a process, and between a process and a socket or file."""

    in_memory: int
    by_kernel: int


class MarkedBytes:
    """One total for all processes that have `library` in LD_PRELOAD."""

    def __init__(self, folder: Path) -> None:
        self.library = folder / "marked_bytes.so"
        self._shared = folder / "marked_bytes.shared"
        self._shared.write_bytes(bytes(MARK_BYTES + _TOTALS.size))
        self._numbers = itertools.count()
        self.new_mark()
        settings = [
            f'-DSHARED_FILE="{self._shared}"',
            f"-DMARK_BYTES={MARK_BYTES}",
            "-U_FORTIFY_SOURCE",
            "-fno-builtin",
        ]
        source = Path(__file__).with_suffix(".c")
        subprocess.run(["gcc", "-shared", "-fPIC", *settings, "-o", self.library, source], check=True, timeout=120)

    def new_mark(self) -> str:
        """Return the text whose copies are counted from now on."""
        mark = f"Mark{next(self._numbers):0{MARK_BYTES - 4}}"
        with self._shared.open("r+b") as file:
            file.write(mark.encode())
        return mark

    def copied(self) -> Copied:
        return Copied(*_TOTALS.unpack_from(self._shared.read_bytes(), MARK_BYTES))
