"""Reads the kernel's table of the file systems that are mounted on this host.

Source: proc_pid_mountinfo(5). Libraries read /proc/mounts instead, which lacks the id of a mount and its device number.
"""

from __future__ import annotations

import os
import re
from pathlib import Path
from typing import NamedTuple

FILE = Path("/proc/self/mountinfo")
_ESCAPED = re.compile(r"\\([0-7]{3})")


class MountInfo(NamedTuple):
    """One line of the table."""

    id: str
    device: str  # `major:minor`
    point: str
    kind: str  # `ext4`, `nfs4`, `fuse.alluxio`, …
    source: str
    is_read_only: bool = False  # the file system, and not only this view of it


def read() -> list[MountInfo]:
    """Return the mounts that this process sees; at one mount point, the last one hides the others. Raises OSError."""
    return parse(FILE.read_bytes())


def parse(table: bytes) -> list[MountInfo]:
    """Return the mounts in the content of a mountinfo file."""
    mounts = []
    for line in filter(None, os.fsdecode(table).split("\n")):
        fields = line.split(" ")
        separator = fields.index("-", 6)  # it follows any number of optional fields
        kind, source = fields[separator + 1 : separator + 3]
        is_read_only = fields[-1].partition(",")[0] == "ro"
        mounts.append(MountInfo(fields[0], fields[2], _unescaped(fields[4]), kind, _unescaped(source), is_read_only))
    return mounts


def _unescaped(field: str) -> str:
    return _ESCAPED.sub(lambda digits: chr(int(digits[1], 8)), field) if "\\" in field else field
