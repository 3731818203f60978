"""Paths, temporary names and content hashes of files in a folder, as Alluxio 2.9 makes them."""

from __future__ import annotations

import os
import secrets

from pyalluxio.errors import (
    InvalidArgument,
)
from pyalluxio.ufs.interface import (
    without_scheme,
)

# File systems allow names of 255 bytes, some (eCryptfs) 143. The mark of a temporary name takes 31.
_NAME_START_BYTES_MAX = 100


def local_path(path: str) -> str:
    """Return the path of this machine named by `path` or `file://path`. Raises InvalidArgument if it is relative."""
    plain = without_scheme(path.removeprefix("file:") if path.startswith("file:/") and "://" not in path else path)
    if not plain.startswith("/") or "\0" in plain:
        raise InvalidArgument(f"The under storage path {path!r} is not absolute; write /folder or file:///folder.")
    return plain.rstrip("/") or "/"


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
