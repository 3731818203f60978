"""Counts the bytes that processes allocate in large buffers, with a library that they preload.

Page faults would miss each buffer that the allocator places in memory it already has, which happens by chance.
"""

from __future__ import annotations

import os
import platform
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

needs_compiler = pytest.mark.skipif(
    not os.environ.get("CI") and not (shutil.which("gcc") and platform.libc_ver()[0] == "glibc"),
    reason="needs gcc and glibc (Debian: gcc, libc6-dev)",
)


class LargeBuffers:
    """One total for all processes that have `library` in LD_PRELOAD."""

    def __init__(self, folder: Path, least_bytes: int) -> None:
        self.library = folder / "large_buffers.so"
        self._total = folder / "large_buffers.total"
        self._total.write_bytes(bytes(8))
        settings = [f'-DTOTAL_FILE="{self._total}"', f"-DLEAST_BYTES={least_bytes}"]
        source = Path(__file__).with_suffix(".c")
        subprocess.run(["gcc", "-shared", "-fPIC", *settings, "-o", self.library, source], check=True, timeout=120)

    def allocated_bytes(self) -> int:
        return int.from_bytes(self._total.read_bytes(), sys.byteorder)
