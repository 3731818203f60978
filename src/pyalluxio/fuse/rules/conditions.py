"""Which exclusive calls are conditions, on which a program relies against other writers of the storage.

A condition has to wait for the storage, also in a folder with ASYNC_THROUGH. But O_EXCL and RENAME_NOREPLACE do not
always mean one: `tar`, `cp` and `mv` use them for every file, and mkstemp(3) for a random name. Their flags are those
of a commit, so only the caller tells them apart. In doubt a call is a condition, which costs time and never a commit.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence

_COPIERS = frozenset(
    {"cp", "mv", "install", "rsync", "git", "tar", "bsdtar", "cpio", "unzip", "gzip", "bzip2", "xz", "zstd"}
)
_NO_CLOBBER = re.compile(r"-[A-Za-z]*n[A-Za-z]*|--no-c.*|--update=none.*")  # options of `cp` and `mv`


def is_temporary_file(flags: int, mode: int) -> bool:
    """Return whether an exclusive creation is that of mkstemp(3), or of its equals in Python, Rust and Go."""
    return flags & os.O_ACCMODE == os.O_RDWR and mode & 0o777 == 0o600


def only_copies(command: Sequence[str]) -> bool:
    """Return whether a command line is that of a program whose exclusive calls are ordinary writes."""
    if not command or command[0].rpartition("/")[2] not in _COPIERS:
        return False
    return not any(map(_NO_CLOBBER.fullmatch, command[1:]))
