"""Translates the names by which users know their files into paths of the cluster.

    s3://lake/img   the URI in a mounted storage; for every command
    ~/lake/img      a path in a mounted folder of this host, unless the cluster has a path of that name

A folder may show another cluster than the command's. So the second form is only for commands that change no file; for
the others, the folder has the system's own `rm`, `mv` and `chmod`.
"""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from typing import TYPE_CHECKING

from pyalluxio import path as paths
from pyalluxio.errors import InvalidArgument, PermissionDenied
from pyalluxio.passwords import without_passwords

if TYPE_CHECKING:
    from pyalluxio.client.file_system import AsyncFileSystem

_TAKE_MOUNTED_FOLDERS = {"load", "loadMetadata", "needsSync", "free", "pin", "unpin", "persist", "check-cached"}
_TAKE_MOUNTED_FOLDERS |= {"ls", "stat", "du", "count", "location", "checksum", "cat", "head", "tail"}


def candidates(command: str, words: Sequence[str]) -> dict[str, str]:
    """Return the words that may need a translation: for a local one with its path in the cluster, else with itself."""
    found = {word: word for word in words if _is_of_storage(word)}
    if command in _TAKE_MOUNTED_FOLDERS:
        found |= _in_mounted_folders(words[:1] if command == "pin" else words)  # its other words are media
    return found


async def translated(fs: AsyncFileSystem, word: str, candidate: str) -> str:
    """Return the path for one of the `candidates`. Raises InvalidArgument: its storage is not mounted."""
    if not _is_of_storage(word):
        with suppress(InvalidArgument, PermissionDenied):
            fixed = word.partition("*")[0].rpartition("/")[0] if "*" in word else word
            if paths.parse(fixed) != paths.ROOT and await fs.exists(fixed):
                return word
        return candidate
    try:
        path = await fs.reverse_resolve(word)
    except InvalidArgument:
        raise InvalidArgument(
            f"{without_passwords(word)} is in none of the cache's storages, which `alluxio status` lists. Add it with "
            "`alluxio up`, or in an installed cluster with `alluxio fs mount`."
        ) from None
    return f"{path.rstrip('/')}/" if word.endswith("/") else path


def _is_of_storage(word: str) -> bool:
    scheme, separator, _ = word.partition("://")
    is_uri = bool(separator) and scheme.isalnum() and scheme.lower() not in ("alluxio", "file")
    return is_uri and not paths.problem_of_name(word)


def _in_mounted_folders(words: Sequence[str]) -> dict[str, str]:
    from pyalluxio.fuse.kernel import mount_table

    found: dict[str, str] = {}
    with suppress(OSError):  # there is no /proc, or the working directory was deleted
        for mount in mount_table.mounts():
            local = {word: os.path.abspath(word) for word in words if word and "://" not in word}  # noqa: PTH100
            if inside := [word for word, path in local.items() if paths.has_prefix(path, mount.folder)]:
                top = mount_table.path_of(mount, mount_table.state_of(mount)[0]).rstrip("/")
                found |= {word: top + local[word].removeprefix(mount.folder) or paths.ROOT for word in inside}
    return found
