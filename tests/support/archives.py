"""Unpacks the project's own archives, in the same way on every Python."""

from __future__ import annotations

import tarfile
from collections.abc import Iterable
from pathlib import Path


def unpack(archive: tarfile.TarFile, folder: Path, members: Iterable[tarfile.TarInfo] | None = None) -> None:
    """Extract files with their modes. Debian 12's Python lacks the argument `filter`, and ignores this attribute."""
    archive.extraction_filter = lambda member, path: member
    archive.extractall(folder, members)
