"""Damage to a file on disk."""

from __future__ import annotations

from pathlib import Path


def flip(path: Path | str, offset: int) -> None:
    with Path(path).open("r+b") as file:
        file.seek(offset)
        byte = file.read(1)[0]
        file.seek(offset)
        file.write(bytes([byte ^ 4]))
