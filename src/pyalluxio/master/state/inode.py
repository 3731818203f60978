"""One file or directory of the namespace, as plain data.

Both kinds are one class, as in the record on disk; the fields of the other kind keep their defaults.
"""

from __future__ import annotations

from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.journal.entries import PERSISTED, TtlAction
from pyalluxio.master.state.acl import Acl
from pyalluxio.path import STICKY

STAND_IN_ID: Final = -1  # of an object that a listing shows without loading it
NO_TTL: Final = -1
NO_REPLICATION_MAX: Final = -1
NO_PERSIST_JOB: Final = -1
UNKNOWN_LENGTH: Final = -1
TIME_MAX_MS: Final = (1 << 63) - 1


class Inode(Struct, gc=False):
    """An inode; never change it after it was put into a table: `copy()` it first.

    Times are ms since the epoch; `ttl_ms` counts from the creation time, -1 means none. `default_acl` is None if empty.
    The time from which a file should be persisted is not journaled, so it is not here.
    """

    id: int
    parent_id: int
    name: str
    is_directory: bool
    creation_time_ms: int
    last_modified_ms: int
    last_accessed_ms: int
    acl: Acl
    persistence_state: str
    pinned: bool = False
    ttl_ms: int = NO_TTL
    ttl_action: TtlAction = TtlAction.DELETE
    medium_types: tuple[str, ...] = ()
    xattr: dict[str, bytes] | None = None  # None means empty
    ufs_fingerprint: str = ""
    # directories
    mount_point: bool = False
    direct_children_loaded: bool = False
    child_count: int = 0
    default_acl: Acl | None = None
    # files
    block_size_bytes: int = 0
    length_bytes: int = 0
    completed: bool = False
    cacheable: bool = False
    block_ids: tuple[int, ...] = ()
    replication_durable: int = 0
    replication_min: int = 0
    replication_max: int = NO_REPLICATION_MAX
    persist_job_id: int = NO_PERSIST_JOB
    temp_ufs_path: str = ""

    def copy(self) -> Inode:
        """Return a copy that may be changed."""
        return replace(self)

    @property
    def owner(self) -> str:
        return self.acl.owner

    @property
    def group(self) -> str:
        return self.acl.group

    @property
    def is_incomplete(self) -> bool:
        return not (self.is_directory or self.completed)

    @property
    def is_unpersisted(self) -> bool:
        """Also true of a file that is still being written through."""
        return self.persistence_state != PERSISTED or self.is_incomplete

    @property
    def is_sticky(self) -> bool:
        return self.is_directory and STICKY in (self.xattr or ())

    @property
    def mode(self) -> int:
        return self.acl.mode
