"""Effects of a committed change outside the state; the shell carries them out, most on the leader only.

Effects are only an optimization: after a fail-over, the same work is found by scanning the tables.
"""

from __future__ import annotations

from msgspec import Struct

from pyalluxio.master.state.mount_table import MountInfo


class FreeBlocks(Struct, frozen=True):
    """The blocks no longer belong to a file: workers drop their copies."""

    block_ids: tuple[int, ...]


class BlockRecorded(Struct, frozen=True, gc=False):
    """A block is known from now on; a worker may have reported it already."""

    block_id: int


class PersistFile(Struct, frozen=True):
    """A completed file is to be persisted, `wait_ms` from now.

    may_be_held  it is new in a bucket, has no wait of its own, and it or a folder above it has a temporary name
    """

    inode_id: int
    wait_ms: int
    may_be_held: bool = False


class FileGrew(Struct, frozen=True, gc=False):
    """An append has replaced a file. `wait_ms` is as in `PersistFile`; None if the new one is not to be queued."""

    old_id: int
    inode_id: int
    length_bytes: int
    wait_ms: int | None


class DeleteGivenUp(Struct, frozen=True):
    """A writer abandoned a file whose object the under storage could not delete: try again soon."""

    inode_id: int


class UploadDeleted(Struct, frozen=True):
    """The folder of a multipart upload is gone, and `record` was its `BUCKET_UPLOAD`. No later leader finds that."""

    inode_id: int
    record: bytes


class PinChanged(Struct, frozen=True):
    """Workers must keep the blocks of a file from now on, or no longer: see `indexes.keeps_blocks`."""

    inode_id: int
    is_pinned: bool


class PinsCleared(Struct, frozen=True):
    """All inodes were deleted, and with them every pin."""


class Moved(Struct, frozen=True, gc=False):
    """An inode was renamed, so it may count towards another folder's quota, or have left a temporary folder."""

    inode_id: int
    old_parent_id: int
    old_name: str


class MountRemoved(Struct, frozen=True):
    mount: MountInfo


Effect = (
    FreeBlocks
    | BlockRecorded
    | PersistFile
    | FileGrew
    | DeleteGivenUp
    | UploadDeleted
    | PinChanged
    | PinsCleared
    | Moved
    | MountRemoved
)
