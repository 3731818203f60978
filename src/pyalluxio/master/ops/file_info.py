"""The status of a path, as plain data: everything that `FileInfo` on the wire contains."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from msgspec import Struct

from pyalluxio.errors import SafeMode
from pyalluxio.ids import sequence_number
from pyalluxio.journal.entries import PERSISTED, TtlAction
from pyalluxio.master.ops import limits, user_metadata
from pyalluxio.master.ops.context import BlockLocation, ReadContext
from pyalluxio.master.state import loaded
from pyalluxio.master.state.acl import Acl
from pyalluxio.master.state.inode import STAND_IN_ID, Inode
from pyalluxio.master.state.mount_table import is_local
from pyalluxio.master.state.tx import BLOCKS
from pyalluxio.ufs import fingerprint


class BlockStatus(Struct):
    """One block of a file.

    ufs_host  for a persisted file on a local under storage, the machine that has the block if no worker does; else ""
    """

    block_id: int
    length_bytes: int
    offset: int
    locations: Sequence[BlockLocation]
    ufs_host: str = ""


class FileInfo(Struct):
    """The status of a file or directory; the length of a directory is the number of its children.

    `ufs_path` is "" and `mount_id` 0 when mount information was not wanted.
    """

    file_id: int
    name: str
    path: str
    ufs_path: str
    mount_id: int
    length: int
    block_size_bytes: int
    creation_time_ms: int
    last_modified_ms: int
    last_accessed_ms: int
    completed: bool
    is_directory: bool
    pinned: bool
    cacheable: bool
    block_ids: tuple[int, ...]
    ttl_ms: int
    ttl_action: TtlAction
    acl: Acl
    default_acl: Acl | None
    persistence_state: str
    mount_point: bool
    blocks: list[BlockStatus]
    in_alluxio_percentage: int
    in_memory_percentage: int
    ufs_fingerprint: str
    replication_min: int
    replication_max: int
    xattr: dict[str, bytes] | None
    medium_types: tuple[str, ...]
    stable_id: int = 0

    @property
    def persisted(self) -> bool:
        return self.persistence_state == PERSISTED


def new_stable_id(context: ReadContext, inode: Inode) -> int:
    """Return the stable id that a stored path gets when it is loaded; see `state/loaded.py`."""
    version = ("", 0) if inode.is_directory else (inode.ufs_fingerprint, inode.length_bytes)
    return fingerprint.stable_id(loaded.stable_id(context.tx, inode.parent_id) or inode.parent_id, inode.name, *version)


def info_of(context: ReadContext, inode: Inode, path: str, *, exclude_mount_info: bool = False) -> Any:
    """Return the result of a status call: a `FileInfo`, or the result of the context's `make_info`.

    Unlike `file_info`, it leaves out the user metadata that the caller may not see.
    """
    make = context.make_info or file_info
    return make(context, user_metadata.as_shown(context, inode, path), path, exclude_mount_info=exclude_mount_info)


def file_info(context: ReadContext, inode: Inode, path: str, *, exclude_mount_info: bool = False) -> FileInfo:
    """Return the status of an inode at a path.

    Raises:  SafeMode: the locations of its blocks are not known yet.
    """
    if inode.id == STAND_IN_ID:
        stable_id = 0 if inode.parent_id == STAND_IN_ID else new_stable_id(context, inode)
    else:
        context.settings.note_use(inode.id)
        stable_id = loaded.stable_id(context.tx, inode.id)
    if exclude_mount_info:
        ufs_path, mount_id = "", 0
    else:
        ufs_path, mount = context.mounts.resolve(path)
        mount_id = mount.mount_id
    if inode.is_directory:
        return FileInfo(
            inode.id,
            inode.name,
            path,
            ufs_path,
            mount_id,
            inode.child_count,
            0,
            inode.creation_time_ms,
            inode.last_modified_ms,
            inode.last_accessed_ms,
            True,
            True,
            inode.pinned,
            False,
            (),
            inode.ttl_ms,
            inode.ttl_action,
            inode.acl,
            inode.default_acl,
            inode.persistence_state,
            inode.mount_point,
            [],
            0,
            0,
            inode.ufs_fingerprint if fingerprint.link_in(inode.ufs_fingerprint) else "",
            0,
            0,
            limits.shown(inode.xattr),
            inode.medium_types,
            stable_id,
        )
    blocks: list[BlockStatus] = []
    in_alluxio = in_memory = 100
    if inode.block_ids:
        if context.safe_mode:
            raise SafeMode("The master is in safe mode while workers register; block locations are not known yet.")
        blocks = block_statuses(context, inode, ufs_path)
        in_alluxio, in_memory = _percentages(context, inode, blocks)
    elif inode.length_bytes != 0:
        in_alluxio = in_memory = 0
    return FileInfo(
        inode.id,
        inode.name,
        path,
        ufs_path,
        mount_id,
        inode.length_bytes,
        inode.block_size_bytes,
        inode.creation_time_ms,
        inode.last_modified_ms,
        inode.last_accessed_ms,
        inode.completed,
        False,
        inode.pinned,
        inode.cacheable,
        inode.block_ids,
        inode.ttl_ms,
        inode.ttl_action,
        inode.acl,
        None,
        inode.persistence_state,
        False,
        blocks,
        in_alluxio,
        in_memory,
        inode.ufs_fingerprint,
        inode.replication_min,
        inode.replication_max,
        limits.shown(inode.xattr),
        inode.medium_types,
        stable_id,
    )


def block_statuses(context: ReadContext, inode: Inode, ufs_path: str) -> list[BlockStatus]:
    """Return the blocks of a file in order; `ufs_path` is "" when mount information is not wanted.

    A block without a committed length is left out while the file is being written; for a complete persisted file, it is
    calculated from the file's length.
    """
    is_persisted = inode.persistence_state == PERSISTED
    ufs_host = context.settings.storage_host if is_persisted and is_local(ufs_path) else ""
    statuses = []
    for block_id in inode.block_ids:
        offset = sequence_number(block_id) * inode.block_size_bytes
        length = context.tx.get(BLOCKS, block_id)
        if length is None:
            if not (inode.completed and is_persisted):
                continue
            length = -1
            if inode.length_bytes >= 0:  # a block beyond the end was requested, but never written
                length = max(0, min(inode.block_size_bytes, inode.length_bytes - offset))
        locations = context.locations(block_id)
        statuses.append(BlockStatus(block_id, length, offset, locations, "" if locations else ufs_host))
    return statuses


def partly_cached(context: ReadContext, block_id: int, length_bytes: int) -> tuple[int, int]:
    """Return the cached bytes of a block without a location, on any tier and on the first.

    They are fewer than the block has: callers take 100 % to mean that all blocks have locations.
    """
    held = context.partly_cached(block_id)
    return (min(held[0], max(0, length_bytes - 1)), min(held[1], max(0, length_bytes - 1))) if held[0] else held


def cached_bytes(context: ReadContext, inode: Inode, block_ids: Sequence[int]) -> int:
    """Return how many bytes workers have of some blocks of a file, each byte counted once."""
    total = 0
    for block_id in block_ids:
        rest = inode.length_bytes - sequence_number(block_id) * inode.block_size_bytes
        length = max(0, min(inode.block_size_bytes, rest))
        total += length if context.locations(block_id) else partly_cached(context, block_id, length)[0]
    return total


def _percentages(context: ReadContext, inode: Inode, blocks: list[BlockStatus]) -> tuple[int, int]:
    total = inode.length_bytes
    if total == 0:
        return 100, 100
    in_alluxio = in_memory = 0
    for block in blocks:
        if block.locations:
            in_alluxio += block.length_bytes
            if any(location.tier_ordinal == 0 for location in block.locations):
                in_memory += block.length_bytes
        else:
            on_any_tier, on_first_tier = partly_cached(context, block.block_id, block.length_bytes)
            in_alluxio, in_memory = in_alluxio + on_any_tier, in_memory + on_first_tier
    return (in_alluxio * 100 // total, in_memory * 100 // total) if total > 0 else (0, 0)
