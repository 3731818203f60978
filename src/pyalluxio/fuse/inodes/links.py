"""Symbolic links, which are files that show by their content what they are.

An extended attribute alone would be lost when the metadata is loaded from the under storage again. An object's user
metadata would not do either: listings lack it, so every small file would cost a request, and folders and HDFS have
none. A listing does have the length. So links have one of two fixed lengths, and only files of those lengths are read.

The format is that of Minshall and French, in which the SMB clients of Linux and macOS store links: `XSym`, the length
of the target in four digits, its MD5 and the target, each on a line, and blanks up to 1,067 bytes. It has room for
1,024 bytes; a longer target gets the same form with room for 4,096.

Anyone who supplies a download or an upload chooses its content. So content alone makes no link that leaves the mounted
folder, and would show the host's files: its object must also have the user metadata that a mount gives every link.
"""

from __future__ import annotations

import asyncio
import contextlib
import hashlib
from collections.abc import Callable, Sequence

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.read.file_sources import has_other_content
from pyalluxio.concurrency.parallel import for_each
from pyalluxio.errors import AlluxioError, BlockHasNoCopy, NotFound, OutOfRange, PermissionDenied
from pyalluxio.fuse.inodes.attributes import SYMLINK
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import attributes

_HEAD_BYTES = 43
SHORT_BYTES, LONG_BYTES = _LENGTHS = (_HEAD_BYTES + 1024, _HEAD_BYTES + 4096)
REMEMBERED_MAX = 50_000
READ_AT_ONCE = 16
PAGE_WAIT_S = 10.0
_MARK = "xsym"
MARKED = attributes.as_written(attributes.as_xattr(attributes.Attributes(metadata={_MARK: "1"})))


def content_of(target: bytes) -> bytes:
    """Return the content of a link's file."""
    digest = hashlib.md5(target, usedforsecurity=False).hexdigest().encode()
    content = b"XSym\n%04d\n%s\n%s" % (len(target), digest, target)
    length = SHORT_BYTES if len(content) <= SHORT_BYTES else LONG_BYTES
    return (content + b"\n").ljust(length)[:length]


def target_in(content: bytes) -> bytes:
    """Return the target in the content of a file; empty if it is not a link."""
    digits = content[5:9]
    if not digits.isdigit():
        return b""
    target = content[_HEAD_BYTES : _HEAD_BYTES + int(digits)]
    is_valid = len(target) < LONG_BYTES - _HEAD_BYTES and b"\0" not in target
    return target if is_valid and content.startswith(content_of(target)[: _HEAD_BYTES + len(target)]) else b""


def is_unclear(status: FileInfo) -> bool:
    """Return whether only its content shows whether a file is a link."""
    return status.length in _LENGTHS and not status.is_directory and status.is_completed and SYMLINK not in status.xattr


class Links:
    """Reads the files that may be links, each version once."""

    def __init__(self, fs: Callable[[], AsyncFileSystem], root_path: str) -> None:
        """fs  returns the client of the current request"""
        self._fs = fs
        self._root_path = root_path
        self._targets: BoundedMap[int, bytes] = BoundedMap(REMEMBERED_MAX)  # by file id; empty: not a link

    async def cleared(self, status: FileInfo) -> FileInfo:
        """Return an unclear status with the attribute `SYMLINK`, which is empty for other files.

        Raises:   AlluxioError: the file cannot be read now, so its type is unknown.
        """
        if not status.has_id:
            status = (await self._fs().routes.stat(status.path, may_fetch=True)).status
            if not is_unclear(status):
                return status
        target = self._targets.get(status.file_id)
        if target is None:
            try:
                async with await self._fs().open_file(status.path, status=status, is_checked=True) as file:
                    target = target_in(await file.read(LONG_BYTES))
                    status = file.version  # it may have been replaced meanwhile
            except (BlockHasNoCopy, NotFound, OutOfRange, PermissionDenied):
                target = b""  # a file that is lost must remain visible, so that it can be deleted
            else:
                target = target if status.length in _LENGTHS else b""
                self._targets[status.file_id] = target
        depth = paths.relative(status.path, self._root_path).count("/")
        if not paths.link_stays_within(target, depth) and not await self._is_marked(status):
            target = b""
        return status._replace(xattr={**status.xattr, SYMLINK: target})

    async def _is_marked(self, status: FileInfo) -> bool:
        try:
            described = await self._fs().get_object_status(status.path)
        except NotFound:
            return False
        headers = attributes.headers_of(described.xattr)
        return not has_other_content(status, described) and attributes.USER_PREFIX + _MARK in headers

    async def cleared_page(self, page: Sequence[FileInfo]) -> list[FileInfo]:
        """Return a listing's statuses; those that cannot be read in time stay unclear, and do not fail the listing."""
        statuses = list(page)
        waiting = [index for index, status in enumerate(page) if is_unclear(status)]

        async def clear(index: int) -> None:
            with contextlib.suppress(AlluxioError):
                statuses[index] = await self.cleared(statuses[index])

        if waiting:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(PAGE_WAIT_S):
                    await for_each(reversed(waiting), clear, READ_AT_ONCE)
        return statuses
