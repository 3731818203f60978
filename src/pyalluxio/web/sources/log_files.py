"""The log of this process for its pages: only its own files, read from the end.

Visitors select a file from the list; their input is never used as a path. Other logs in the folder, such as the audit
log, contain the actions of users, and are only for users with a shell.
"""

from __future__ import annotations

import os
import re
import stat
from collections import deque
from collections.abc import Iterator
from pathlib import Path

from msgspec import Struct

RECORDS_MAX = 200
# The size at which log files are rotated. Searching that much takes about 0.1 s in a thread.
READ_BYTES_MAX = 10 << 20
LINES_OF_RECORD_MAX = 100
LINE_CHARACTERS_MAX = 2_000
LEVELS = ("DEBUG", "INFO", "WARNING", "ERROR", "CRITICAL")
# A line of either format of `log.properties`.
_BEGIN = re.compile(r'(?:\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} |{"time": "[^"]+", "level": ")([A-Z]+)[ "]')


class LogRecord(Struct, frozen=True):
    """One entry with the lines that belong to it, such as a traceback; `level` is "" for lines without one."""

    level: str
    text: str


class LogFiles:
    """The files `<role>.log` and `<role>.out` of a folder, including rotated ones."""

    def __init__(self, folder: Path, role: str) -> None:
        self._folder = folder
        self._own = re.compile(rf"{re.escape(role)}\.(log|out)(\.\d+)?")

    def names(self) -> list[str]:
        """Return the existing files, the current one first."""
        try:
            found = [entry.name for entry in os.scandir(self._folder) if entry.is_file(follow_symlinks=False)]
        except OSError:
            return []
        return sorted(filter(self._own.fullmatch, found), key=_age)

    def bytes_of(self, name: str, begin: int, size_bytes: int, *, from_end: bool = False) -> tuple[int, bytes]:
        """Return (position, bytes) of a part of a file; `begin` counts from the end, if so wanted.

        Raises:   FileNotFoundError: it is not one of `names`.
        """
        if name not in self.names():
            raise FileNotFoundError(name)
        # The name may have become a link since the folder was read.
        descriptor = os.open(self._folder / name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
        with os.fdopen(descriptor, "rb") as file:
            status = os.fstat(descriptor)
            if not stat.S_ISREG(status.st_mode):
                raise FileNotFoundError(name)
            position = max(0, status.st_size - begin - size_bytes) if from_end else begin
            file.seek(position)
            return position, file.read(size_bytes)

    def last(self, name: str, *, searched: str = "", level: str = "", has_paths: bool = True) -> list[LogRecord]:
        """Return the latest records of a file that contain a text, and have a level or a higher one; the oldest first.

        has_paths   False: only those without names of files, here or in an under storage
        Blocks: it reads up to `READ_BYTES_MAX`.
        Raises:   FileNotFoundError: it is not one of `names`.
        """
        position, data = self.bytes_of(name, 0, READ_BYTES_MAX, from_end=True)
        lines = data.decode(errors="replace").splitlines()
        word = searched.lower()
        levels = LEVELS[LEVELS.index(level) :] if level in LEVELS else ()
        wanted = (
            record
            for record in records(lines[1:] if position else lines)  # the first line is cut, probably
            if (not levels or record.level in levels)
            and word in record.text.lower()
            and (has_paths or "/" not in record.text)
        )
        return list(deque(wanted, maxlen=RECORDS_MAX))


def records(lines: list[str]) -> Iterator[LogRecord]:
    """Yield the records that lines make up."""
    level = ""
    parts: list[str] = []
    for line in lines:
        begin = _BEGIN.match(line)
        if begin is not None or not level:
            if parts:
                yield LogRecord(level, "\n".join(parts))
            level, parts = (begin[1] if begin is not None else ""), []
        if len(parts) < LINES_OF_RECORD_MAX:
            parts.append(line[:LINE_CHARACTERS_MAX])
    if parts:
        yield LogRecord(level, "\n".join(parts))


def _age(name: str) -> tuple[str, int]:
    stem, _, number = name.rpartition(".")
    return (stem, int(number)) if number.isdigit() else (name, 0)
