"""The statuses with which files are opened without asking the master, for `open_timeout`. Reads no clock.

Rule 1: a status belongs to one node, and so to one version of a file. It is void once anything newer is known about
        that node, including a change through this mount.
Rule 2: the master checks more for an open than for a listing. So it must have allowed an open of the file within
        the timeout; or one in the same directory, if the file's mode lets the user read it.
Rule 3: only cached files are kept. The status of any other is outdated by its first read, and the call costs little
        beside the under storage. Nor is a status kept that the master marks as volatile.
Rule 4: the blocks may have moved since. The reader then fails over and asks the master, as for a file that has been
        open for a while, and the status is dropped.
"""

from __future__ import annotations

import math
import stat
from collections import OrderedDict
from functools import lru_cache
from typing import NamedTuple

from pyalluxio.client.file_info import BlockInfo, BlockLocation, FileInfo
from pyalluxio.fuse.inodes.nodes import Node

# Of all kept files; an empty file counts as one. A file of one block takes about 1 kB.
BLOCKS_MAX = 100_000
# A revoked credential ends within this time everywhere else, and cached pages never reach a server that would check it.
SECURE_TIMEOUT_S = 10.0


class _Kept(NamedTuple):
    status: FileInfo
    asked_s: float


class KeptStatuses:
    """The statuses of one mount, which has one user. With a `timeout_s` of 0 it keeps nothing."""

    def __init__(self, timeout_s: float, user: str) -> None:
        self.timeout_s = timeout_s
        self._user = user
        self._kept: OrderedDict[int, _Kept] = OrderedDict()  # by node id, oldest first
        self._block_count = 0
        self._void_before_s = -math.inf

    def __len__(self) -> int:
        return len(self._kept)

    def keep(self, node: Node, status: FileInfo, asked_s: float) -> None:
        """Take the status that a node has just been updated with."""
        if not self.timeout_s or node.known_s != asked_s:
            return
        self.drop(node.id)
        if _is_cached(status) and not status.is_volatile:
            self._kept[node.id] = _Kept(_compact(status), asked_s)
            self._block_count += _weight(status)
        while self._kept:
            node_id, oldest = next(iter(self._kept.items()))
            if self._block_count <= BLOCKS_MAX and asked_s - oldest.asked_s < self.timeout_s:
                break
            self.drop(node_id)

    def find(self, node: Node, path: str, since_s: float, read_since_ms: float) -> FileInfo | None:
        """Return the status with which a node may be opened; None if the master has to be asked.

        since_s        no answer counts that was requested before
        read_since_ms  if the file was last read before, the master has to record the access
        """
        kept, since_s = self._kept.get(node.id), max(since_s, self._void_before_s)
        if kept is None or node.parent is None or kept.asked_s != node.known_s or kept.asked_s <= since_s:
            return None
        status = kept.status
        if status.path != path or status.file_id != node.attributes.file_id:
            return None
        if node.opened_s > since_s:  # that has recorded the access, too
            return status
        is_allowed = status.is_readable_by(self._user) and node.parent.opened_s > since_s
        return status if is_allowed and status.last_access_time_ms >= read_since_ms else None

    def drop(self, node_id: int) -> None:
        """Have the next open of a node ask the master."""
        if (kept := self._kept.pop(node_id, None)) is not None:
            self._block_count -= _weight(kept.status)

    def note_permissions(self, node: Node, now_s: float) -> None:
        """Note that this mount has changed a mode, owner or group. That of a directory concerns all files below it."""
        self.drop(node.id)
        node.opened_s = -math.inf
        if node.attributes.kind == stat.S_IFDIR:
            self._void_before_s = now_s


def _is_cached(status: FileInfo) -> bool:
    is_file = status.is_completed and not status.is_directory and not status.is_direct
    return is_file and all(block.locations for block in status.blocks)


def _weight(status: FileInfo) -> int:
    return max(1, len(status.blocks))


def _compact(status: FileInfo) -> FileInfo:
    """Return a status that shares its locations with others: they take half of its memory."""
    blocks = [BlockInfo(one.block_id, one.length, one.offset, _shared(one.locations)) for one in status.blocks]
    return status._replace(blocks=tuple(blocks))


@lru_cache(maxsize=4096)
def _shared(locations: tuple[BlockLocation, ...]) -> tuple[BlockLocation, ...]:
    return locations
