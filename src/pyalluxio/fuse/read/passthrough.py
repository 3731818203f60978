"""The kernel's passthrough (Linux 6.9): programs read and map the file of a worker on this host, past this process.

Rule 1: the kernel takes one backing file for a node, and no offset. So only a file of one block qualifies.
Rule 2: it fails an open with EIO unless all open handles of the node have the same backing file, or none. So the first
        handle decides for all that join it. The kernel ends a handle before it sends RELEASE, so it never has one that
        is unknown here. A writer could not join, which is why the mount has to be read-only.
Rule 3: the kernel knows no checksums. The whole block is verified before it is handed over, and it has to be in memory,
        where it is as safe as verified pages of the page cache. A disk would be read again, unverified.
Rule 4: the block is opened like any short circuit, so its worker counts the verified bytes as a hit. Workers never
        reuse a block's file: if one is evicted, the kernel keeps it for its readers.
Rule 5: the ids of backing files belong to the connection, and outlive this process; `continuation` saves them.

Source:  Documentation/filesystems/fuse/fuse-passthrough.rst, fs/fuse/iomode.c and fs/fuse/backing.c of Linux.
"""

from __future__ import annotations

import asyncio
import contextlib
import ctypes
import errno
import fcntl
import logging
import os
from struct import Struct

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.read.file_sources import FileSources
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.obs.log import once

log = logging.getLogger(__name__)

# For a smaller file, handing it over takes about as long as its reads, and those leave it in the page cache.
FILE_BYTES_MIN = 1 << 20
# Each takes a descriptor, and may take a stream to its worker.
FILES_MAX = 256
_BACKING_OPEN, _BACKING_CLOSE = 0x4010E501, 0x4004E502  # ioctls of /dev/fuse
_BACKING_MAP, _BACKING_ID = Struct("=i12x"), Struct("=I")
_IN_MEMORY = (0x01021994, 0x858458F6)  # statfs(2) of tmpfs and ramfs
_UNAVAILABLE = (errno.EPERM, errno.ENOTTY, errno.EOPNOTSUPP)
_LIBC = ctypes.CDLL(None)


class _OpenNode:
    """The handles of one node. `backing_id` is None until the first has decided, and 0 without passthrough."""

    def __init__(self) -> None:
        self.handle_count = 0
        self.backing_id: int | None = None
        self.sources: FileSources | None = None  # they keep the block open; the next process has none
        self.deciding = asyncio.Lock()


class Passthrough:
    """The backing files of one mount, which has to `join` every handle."""

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self._kernel = tree.kernel
        self._is_available = True
        self._open: dict[Node, _OpenNode] = {}
        self._nodes: dict[int, Node] = {}  # by handle
        self._file_count = 0

    async def join(self, handle_id: int, node: Node, status: FileInfo | None) -> int:
        """Return the id of the backing file for a new handle; 0 for none. Call `leave` also if this raises."""
        opened = self._add(handle_id, node)
        async with opened.deciding:
            if opened.backing_id is None:
                node.is_pinned = True
                status = status if status and status.length == node.attributes.size_bytes else None
                opened.backing_id = 0 if status is None else await self._hand_over(opened, status)
            node.is_pinned = opened.backing_id != 0
            return opened.backing_id

    def restore(self, handle_id: int, node: Node, backing_id: int) -> None:
        """Take over a handle of the mount's last process."""
        self._add(handle_id, node).backing_id = backing_id
        node.is_pinned = backing_id != 0

    async def leave(self, handle_id: int) -> None:
        """Drop a handle, and with the last one of its node the backing file."""
        if (node := self._nodes.pop(handle_id, None)) is None:
            return
        opened = self._open[node]
        opened.handle_count -= 1
        if opened.handle_count:
            return
        del self._open[node]
        if opened.backing_id:
            with contextlib.suppress(OSError):  # the last process has closed it, and ended before its reply
                fcntl.ioctl(self._kernel.descriptor, _BACKING_CLOSE, _BACKING_ID.pack(opened.backing_id))
        await self._close_block(opened)

    def _add(self, handle_id: int, node: Node) -> _OpenNode:
        opened = self._open.get(node)
        if opened is None:
            opened = self._open[node] = _OpenNode()
        opened.handle_count += 1
        self._nodes[handle_id] = node
        return opened

    async def _hand_over(self, opened: _OpenNode, status: FileInfo) -> int:
        is_wanted = len(status.blocks) == 1 and status.length >= FILE_BYTES_MIN and not status.is_direct
        if not (is_wanted and self._is_available and self._file_count < FILES_MAX):
            return 0
        context, backing_id = self._tree.fs.context, 0
        sources = FileSources(context, status, context.defaults_at(status.path).read_type)
        if not sources.can_open_at(0):
            return 0
        opened.sources = sources
        self._file_count += 1
        try:
            await sources.open_at(0)
            block = sources.files.by_offset.get(0)
            if block is not None and block.length_bytes == status.length and _is_in_memory(block.descriptor):
                # The usual reads have a damaged block mended.
                is_usable = _keeps_length(block.descriptor, status.length) and await block.is_intact()
                backing_id = self._register(block.descriptor) if is_usable else 0
        finally:
            if not backing_id:
                await self._close_block(opened)
        return backing_id

    def _register(self, descriptor: int) -> int:
        try:
            return int(fcntl.ioctl(self._kernel.descriptor, _BACKING_OPEN, bytearray(_BACKING_MAP.pack(descriptor))))
        except OSError as error:
            self._is_available = error.errno not in _UNAVAILABLE
            needs = "It needs Linux 6.9 with CONFIG_FUSE_PASSTHROUGH, and CAP_SYS_ADMIN outside a user namespace."
            once(log, logging.WARNING, "Files are read without passthrough: %s. %s", error.strerror, needs)
            return 0

    async def _close_block(self, opened: _OpenNode) -> None:
        sources, opened.sources = opened.sources, None
        if sources is not None:
            self._file_count -= 1
            await sources.close()


def _keeps_length(descriptor: int, length: int) -> bool:
    """Keep the worker from appending to a block's file; return whether that has exactly this length."""
    try:
        fcntl.flock(descriptor, fcntl.LOCK_SH | fcntl.LOCK_NB)
    except OSError:
        return False
    return os.fstat(descriptor).st_size == length


def _is_in_memory(descriptor: int) -> bool:
    result = (ctypes.c_ulong * 32)()  # more than struct statfs, which begins with the type
    return not _LIBC.fstatfs(descriptor, result) and result[0] in _IN_MEMORY
