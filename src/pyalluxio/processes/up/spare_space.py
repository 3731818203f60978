"""A file that holds some space, so that `up`, `down` and restarts work on a disk that another program has filled.

They write a few small files, and a starting master needs about 1 MB. Once the worker runs, it evicts copies.
"""

from __future__ import annotations

import os
import shutil
from contextlib import suppress
from pathlib import Path

FILE = "run/spare-space"
SIZE_BYTES = 8 << 20
TAKEN_FROM_FREE_BYTES = 96 << 20  # so that it does not stop the journal


def adjust(folder: Path) -> None:
    """Release the space if the disk of a cache is full, and take it if there is plenty."""
    with suppress(OSError):  # the cache is new, or its disk is read-only
        file, free_bytes = folder / FILE, shutil.disk_usage(folder).free
        if free_bytes < SIZE_BYTES:
            file.unlink()
        elif free_bytes >= TAKEN_FROM_FREE_BYTES and not file.exists():
            with file.open("wb") as opened:
                os.posix_fallocate(opened.fileno(), 0, SIZE_BYTES)
