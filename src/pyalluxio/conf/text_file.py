"""Reads the text files that users save: UTF-8, or UTF-16 if a byte-order mark says so, as Windows writes it.

Bytes that are not UTF-8 are read as Latin-1, since Java programs write properties that way.
"""

from __future__ import annotations

import codecs
import re
from typing import NamedTuple

from pyalluxio.conf.problem import Problem
from pyalluxio.errors import ConfigurationError

_STRAY_BYTE = "[\udc80-\udcff]"  # as `surrogateescape` keeps it
FILE_BYTES_MAX = 16 << 20


class Text(NamedTuple):
    """The content of a file, and the warning when some of it was not in the encoding of the rest."""

    content: str
    warnings: tuple[Problem, ...] = ()

    @property
    def lines(self) -> list[str]:
        """The lines as editors count them, without the byte-order marks that `cat` leaves between two files."""
        return [line.removeprefix("\ufeff") for line in re.split(r"\r\n|\r|\n", self.content)]


def read(file: str) -> Text:
    """Return the text of a configuration file, without a byte-order mark.

    Raises:   ConfigurationError: it cannot be read, is too large, or is not text.
    """
    try:
        with open(file, "rb") as stream:  # noqa: PTH123 - pathlib's detour is measurable at the start of a command
            raw = stream.read(FILE_BYTES_MAX + 1)
    except OSError as error:
        raise ConfigurationError(f"Cannot read {file}: {error.strerror}.") from None
    if len(raw) > FILE_BYTES_MAX:
        raise ConfigurationError(f"{file} has more than {FILE_BYTES_MAX} bytes: check that it is the right file.")
    return decode(raw, file)


def read_lines(file: str) -> list[str]:
    """Return the lines of a file. Raises ConfigurationError, like `read`."""
    return read(file).lines


def decode(raw: bytes, file: str) -> Text:
    """Return the text of these bytes; `file` names them in messages.

    Characters that are not UTF-8 are read as Latin-1, as Java does, with a warning unless they are in comments.

    Raises:   ConfigurationError: they are not text.
    """
    text = Text(for_editing(raw, file))
    if text.content.isascii():
        return text
    content = re.sub(_STRAY_BYTE, _as_latin_1, text.content)
    stray = [
        number
        for number, line in enumerate(text.lines, start=1)
        if re.search(_STRAY_BYTE, line) and not line.lstrip().startswith("#")
    ]
    if not stray:
        return Text(content)
    others = f" So are {len(stray) - 1} more lines." if len(stray) > 1 else ""
    warning = f"This line is not UTF-8 and is read as Latin-1.{others} Save the file as UTF-8."
    return Text(content, (Problem(warning, where=f"{file}:{stray[0]}"),))


def for_editing(raw: bytes, file: str) -> str:
    """Return the text of a file that is to be changed and written back with `errors="surrogateescape"`.

    Lines in Latin-1 then stay as they are, for Java programs. UTF-16 becomes UTF-8.

    Raises:   ConfigurationError: the bytes are not text.
    """
    try:
        if raw.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
            content = raw.decode("utf-16").removeprefix("\ufeff")
        else:
            content = raw.decode("utf-8-sig", "surrogateescape")
    except UnicodeDecodeError:
        raise ConfigurationError(f"{file} is not a text file, or is damaged: save it as UTF-8.") from None
    if "\0" in content:
        line = content.count("\n", 0, content.index("\0")) + 1
        raise ConfigurationError(
            f"{file}:{line}: The file contains zero bytes, so it is damaged, in UTF-32, or in UTF-16 without a "
            "byte-order mark: save it as UTF-8."
        )
    return content


def _as_latin_1(stray: re.Match[str]) -> str:
    """Return the character of a byte in Latin-1, with the additions of Windows, such as the euro sign."""
    return stray[0].encode(errors="surrogateescape").decode("cp1252", "replace")
