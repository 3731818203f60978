"""Serialized statuses for status calls and listings, cached until they change.

A cached status is valid while its inode, path, mount table and block locations are the same objects that it was made
from. These are never changed in place, so comparing their identity is sufficient, and no cache invalidation is needed.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.file_info import file_info
from pyalluxio.master.rpc.files.file_messages import file_info_message
from pyalluxio.master.state.inode import STAND_IN_ID, Inode
from pyalluxio.master.state.tx import COUNTERS, INODE_COUNT
from pyalluxio.passwords import shown_uri
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.blocks.frames import varint
from pyalluxio.wire.gen.file_system_master_pb2 import GetStatusPResponse

# A status is only valid while the store keeps its inode decoded, which it does for as many.
CAPACITY = 15_000
# Statuses of longer files are not cached: comparing their locations would take as long.
BLOCKS_MAX = 16
_ONE_MESSAGE = b"\n"  # field 1, length-delimited: `fileInfo` and `fileInfos` both


class InfoBytes:
    """Makes serialized `FileInfo` messages; `places` returns the shared location objects of a block."""

    def __init__(self, places: Callable[[int], Sequence[object]], capacity: int = CAPACITY) -> None:
        self._places = places
        self._kept: BoundedMap[int, tuple[Inode, str, object, bool, Any, bytes]] = BoundedMap(capacity)

    def make(self, context: ReadContext, inode: Inode, path: str, *, exclude_mount_info: bool = False) -> bytes:
        """Return the status of an inode as one field of a response.

        Raises:   SafeMode: like `file_info`.
        """
        if inode.id == STAND_IN_ID:
            return uncached(context, inode, path, exclude_mount_info=exclude_mount_info)
        places: Any = None
        if inode.block_ids:
            if context.safe_mode or len(inode.block_ids) > BLOCKS_MAX:
                return uncached(context, inode, path, exclude_mount_info=exclude_mount_info)
            places = [self._places(block_id) for block_id in inode.block_ids]
        mounts = context.mounts
        kept = self._kept.get(inode.id)
        if (
            kept is not None
            and kept[0] is inode
            and kept[2] is mounts
            and kept[3] is exclude_mount_info
            and kept[1] == path
            and kept[4] == places
        ):
            context.settings.note_use(inode.id)
            return kept[5]
        data = uncached(context, inode, path, exclude_mount_info=exclude_mount_info)
        self._kept[inode.id] = (inode, path, mounts, exclude_mount_info, places, data)
        # Otherwise a small namespace whose files come and go would fill the cache with statuses of deleted ones.
        if kept is None and len(self._kept) > (count := context.tx.get(COUNTERS, INODE_COUNT) or 1):
            self._kept.evict_while(lambda _: len(self._kept) > count)
        return data


def uncached(context: ReadContext, inode: Inode, path: str, *, exclude_mount_info: bool = False) -> bytes:
    """Return the same as `InfoBytes.make`, without keeping it."""
    info = file_info(context, inode, path, exclude_mount_info=exclude_mount_info)
    data: bytes = file_info_message(info).SerializeToString()
    return _ONE_MESSAGE + varint(len(data)) + data


def without_password(
    make: Callable[..., bytes], context: ReadContext, inode: Inode, path: str, **options: bool
) -> bytes:
    """Return the status from `make` without the password that the URI of the root or of an older mount may have."""
    data, uri = make(context, inode, path, **options), context.mounts.mount_of(path).ufs_uri
    if shown_uri(uri) == uri:
        return data
    reply = GetStatusPResponse.FromString(data)
    reply.fileInfo.ufsPath = shown_uri(reply.fileInfo.ufsPath)
    reply.fileInfo.ClearField("grant")  # it has the URI, too; without it, the worker asks the master
    return reply.SerializeToString()


def volatile(context: ReadContext, inode: Inode, path: str, *, exclude_mount_info: bool = False) -> bytes:
    """Return the same as `uncached`, marked as a status that clients must not reuse."""
    message = file_info_message(file_info(context, inode, path, exclude_mount_info=exclude_mount_info))
    message.isVolatile = True
    data: bytes = message.SerializeToString()
    return _ONE_MESSAGE + varint(len(data)) + data
