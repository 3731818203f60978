"""The files and blocks that a job's cursor has found."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct, field


class Block(Struct, frozen=True):
    """A block, and where its bytes are in the under storage."""

    block_id: int
    length_bytes: int
    offset_bytes: int
    mount_id: int
    ufs_path: str
    path: str

    @property
    def key(self) -> int:
        return self.block_id


class FilePart(Struct, frozen=True):
    """What the cursor found: a file, or the next part of a large one.

    missing       its blocks without a copy
    cached_bytes  the length of its other blocks
    is_last       whether the file ends with this part
    problem       why it cannot be loaded at all; "" if it can
    lacking_count  how many copies are missing, if there are to be several of each block
    block_ids     of all blocks of this part
    """

    path: str
    ufs_path: str = ""
    missing: tuple[Block, ...] = ()
    cached_bytes: int = 0
    is_last: bool = True
    problem: str = ""
    lacking_count: int | None = None
    block_ids: Sequence[int] = ()


class ListedObject(Struct, frozen=True, gc=False):
    """A file without an inode, as a page of its bucket shows it."""

    path: str
    length_bytes: int
    modified_ms: int
    content_hash: str


class GroupResult(Struct):
    """What has become of the objects of a group.

    done   the paths that are cached now
    parts  of the others, which have got inodes or have failed
    """

    done: list[str] = field(default_factory=list)
    parts: list[FilePart] = field(default_factory=list)
    loaded_count: int = 0
    loaded_bytes: int = 0
    cached_bytes: int = 0


class ObjectGroup(Struct, eq=False):
    """Objects of one worker, which a load schedules like one block: a task for each would limit the leader.

    key       negative, unlike the ids of blocks
    owner_id  the worker of their paths; 0 if none can own them
    result    of the last attempt
    """

    key: int
    owner_id: int
    objects: list[ListedObject]
    length_bytes: int = 0
    result: GroupResult = field(default_factory=GroupResult)
