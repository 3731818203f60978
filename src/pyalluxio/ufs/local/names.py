"""Paths, temporary names and content hashes of files in a folder, as Alluxio 2.9 makes them."""

from __future__ import annotations

import os
import re
import secrets

from pyalluxio.errors import (
    InvalidArgument,
)
from pyalluxio.ufs.interface import (
    without_scheme,
)

# File systems allow names of 255 bytes, some (eCryptfs) 143. The mark of a temporary name takes 31.
_NAME_START_BYTES_MAX = 100
_ESCAPE = re.compile(rb"\\x(5c|[89a-f][0-9a-f])")
# A byte that is not UTF-8, as Python decodes it, or a backslash that would be read as the beginning of an escape.
_NEEDS_ESCAPE = re.compile(r"[\udc80-\udcff]|\\(?=x(?:5c|[89a-f][0-9a-f]))")


def local_path(path: str) -> str:
    """Return the path of this machine named by `path` or `file://path`. Raises InvalidArgument if it is relative."""
    plain = without_scheme(path.removeprefix("file:") if path.startswith("file:/") and "://" not in path else path)
    if not plain.startswith("/") or "\0" in plain:
        raise InvalidArgument(f"The under storage path {path!r} is not absolute; write /folder or file:///folder.")
    return unescaped(plain.rstrip("/") or "/")


def escaped(name: str) -> str:
    r"""Return a name of the file system as listings have it: a byte that is not UTF-8 is written like `\xe9`.

    Messages and the journal can carry that text. No path can have its backslash, so the entry is a hidden key like
    `a\b` (`ufs/key_marks.py`), which no copy leaves out unnoticed.
    """
    return _NEEDS_ESCAPE.sub(lambda found: f"\\x{os.fsencode(found[0]).hex()}", name)


def unescaped(text: str) -> str:
    """Return the name or path for which `escaped` returns this text; the text itself if there is none."""
    if "\\" not in text:
        return text
    name = os.fsdecode(_ESCAPE.sub(lambda found: bytes([int(found[1], 16)]), os.fsencode(text)))
    return name if escaped(name) == text else text


def temporary_name(path: str) -> str:
    """Return a name next to `path` that metadata sync ignores, in the format of Alluxio 2.9.

    It only contains the beginning of a long name, so that it is valid wherever the final name is.
    """
    folder, slash, name = path.rpartition("/")
    start = os.fsencode(name)[:_NAME_START_BYTES_MAX].decode(errors="ignore")
    return f"{folder}{slash}{start}.alluxio.0x{secrets.randbits(64):016X}.tmp"


def content_hash(length_bytes: int, last_modified_ms: int) -> str:
    """Return 2.9's content hash for file systems that have none."""
    return f"(len:{length_bytes}, modtime:{last_modified_ms})"


def content_hash_of(found: os.stat_result) -> str:
    return content_hash(found.st_size, found.st_mtime_ns // 1_000_000)
