"""Journal entries as plain objects: one class for each variant of `alluxio.proto.journal.JournalEntry`.

Rule 1: an entry is a fact, not a command. Ids and times are already chosen in it, so applying it reads no clock.
Rule 2: nothing here knows protobuf; `journal.codec` turns entries into bytes and back.
Rule 3: a field without a default is always written by 2.9.6; if an old journal lacks it, it has the protobuf zero. A
        field that defaults to None may be missing: in the `Update…` entries that means "unchanged".
Rule 4: sequences are tuples and maps are dicts; empty and absent are the same on the wire: `()` and None.

Times are milliseconds since the epoch. `master.state` applies the fields.
"""

from __future__ import annotations

from enum import IntEnum
from typing import NamedTuple

from msgspec import Struct

NOT_PERSISTED = "NOT_PERSISTED"
TO_BE_PERSISTED = "TO_BE_PERSISTED"
PERSISTED = "PERSISTED"
LOST = "LOST"


class TtlAction(IntEnum):
    """What happens to an inode when its TTL has expired; DELETE_ALLUXIO keeps the under-storage file."""

    DELETE = 0
    FREE = 1
    DELETE_ALLUXIO = 2


class XAttrStrategy(IntEnum):
    """How the extended attributes of an `UpdateInodeEntry` are merged with those of the inode."""

    TRUNCATE = 1
    UNION_REPLACE = 2
    UNION_PRESERVE = 3
    DELETE_KEYS = 4


class SetAclAction(IntEnum):
    REPLACE = 0
    MODIFY = 1
    REMOVE = 2
    REMOVE_ALL = 3
    REMOVE_DEFAULT = 4


class AclEntryType(IntEnum):
    OWNER = 0
    NAMED_USER = 1
    OWNING_GROUP = 2
    NAMED_GROUP = 3
    MASK = 4
    OTHER = 5


class UfsMode(IntEnum):
    NO_ACCESS = 0
    READ_ONLY = 1
    READ_WRITE = 2


class JobState(IntEnum):
    CREATED = 1
    STOPPED = 2
    SUCCEEDED = 3
    FAILED = 4


class OperationId(NamedTuple):
    """The id that a client chose for one call, as two signed 64-bit halves; a repeated call has the same one."""

    most_significant_bits: int
    least_significant_bits: int


# --- access control lists --------------------------------------------------------------------------------------------
# A set of actions is an int of the familiar bits: 4 read, 2 write, 1 execute.


class NamedActions(NamedTuple):
    """The actions of one user or group; the base entry (owner, owning group) has the name ""."""

    name: str
    actions: int


class AccessControlList(Struct, frozen=True):
    """An access or default ACL; `mask_actions` is None unless it has named users or groups, or its own mask.

    Frozen, because equal ACLs are shared: most inodes of a tree have the same one.
    """

    owning_user: str
    owning_group: str
    user_actions: tuple[NamedActions, ...]
    group_actions: tuple[NamedActions, ...]
    other_actions: int | None
    mask_actions: int | None = None
    is_default: bool = False
    is_empty: bool = False


class AclEntry(Struct):
    """One line of `setfacl`, such as `default:user:ann:r-x`; `subject` is "" for the base entries."""

    type: AclEntryType
    subject: str
    actions: int
    is_default: bool = False


# --- the namespace ---------------------------------------------------------------------------------------------------


class InodeFileEntry(Struct):
    """A file is created. Owner, group and mode are in `acl`; the three fields are only read from old journals."""

    id: int
    parent_id: int
    name: str
    persistence_state: str
    pinned: bool
    creation_time_ms: int
    last_modification_time_ms: int
    block_size_bytes: int
    length: int
    completed: bool
    cacheable: bool
    ttl: int
    ufs_fingerprint: str
    replication_durable: int
    replication_max: int
    replication_min: int
    persist_job_id: int
    temp_ufs_path: str
    ttl_action: TtlAction = TtlAction.DELETE
    last_access_time_ms: int | None = None
    blocks: tuple[int, ...] = ()
    acl: AccessControlList | None = None
    medium_type: tuple[str, ...] = ()
    xattr: dict[str, bytes] | None = None
    path: str | None = None
    should_persist_time: int | None = None
    owner: str | None = None
    group: str | None = None
    mode: int | None = None
    operation_id: OperationId | None = None


class InodeDirectoryEntry(Struct):
    """A directory is created; the name "" is the root, and its entry clears the whole tree first."""

    id: int
    parent_id: int
    name: str
    persistence_state: str
    pinned: bool
    creation_time_ms: int
    last_modification_time_ms: int
    mount_point: bool
    direct_children_loaded: bool
    ttl: int
    ttl_action: TtlAction = TtlAction.DELETE
    last_access_time_ms: int | None = None
    acl: AccessControlList | None = None
    default_acl: AccessControlList | None = None
    medium_type: tuple[str, ...] = ()
    xattr: dict[str, bytes] | None = None
    path: str | None = None
    owner: str | None = None
    group: str | None = None
    mode: int | None = None
    operation_id: OperationId | None = None


class InodeDirectoryIdGeneratorEntry(Struct):
    """The next directory id, as container and sequence number in it."""

    container_id: int
    sequence_number: int


class NewBlockEntry(Struct):
    """File `id` gets a new block; its number is the previous number of blocks."""

    id: int


class UpdateInodeEntry(Struct):
    """Attributes of a file or directory change; None keeps an attribute."""

    id: int
    parent_id: int | None = None
    name: str | None = None
    persistence_state: str | None = None
    pinned: bool | None = None
    creation_time_ms: int | None = None
    last_modification_time_ms: int | None = None
    overwrite_modification_time: bool | None = None
    last_access_time_ms: int | None = None
    overwrite_access_time: bool | None = None
    owner: str | None = None
    group: str | None = None
    mode: int | None = None
    ttl: int | None = None
    ttl_action: TtlAction | None = None
    acl: AccessControlList | None = None
    ufs_fingerprint: str | None = None
    medium_type: tuple[str, ...] = ()
    xattr: dict[str, bytes] | None = None
    xattr_update_strategy: XAttrStrategy | None = None
    operation_id: OperationId | None = None


class UpdateInodeFileEntry(Struct):
    """Attributes that only files have change; empty `set_blocks` keep the blocks."""

    id: int
    block_size_bytes: int | None = None
    length: int | None = None
    completed: bool | None = None
    cacheable: bool | None = None
    set_blocks: tuple[int, ...] = ()
    replication_max: int | None = None
    replication_min: int | None = None
    persist_job_id: int | None = None
    temp_ufs_path: str | None = None
    path: str | None = None


class UpdateInodeDirectoryEntry(Struct):
    """Attributes that only directories have change."""

    id: int
    mount_point: bool | None = None
    direct_children_loaded: bool | None = None
    default_acl: AccessControlList | None = None


class DeleteFileEntry(Struct):
    """One file, or one empty directory, is deleted; `recursive` is always false since 2.0."""

    id: int
    recursive: bool
    op_time_ms: int
    alluxio_only: bool | None = None
    path: str | None = None
    operation_id: OperationId | None = None


class RenameEntry(Struct):
    """An inode gets another parent or name; old journals have `dst_path` instead of both."""

    id: int
    op_time_ms: int
    new_parent_id: int | None = None
    new_name: str | None = None
    path: str | None = None
    new_path: str | None = None
    dst_path: str | None = None
    operation_id: OperationId | None = None


class SetAclEntry(Struct):
    """The ACL of one inode changes; `recursive` is not written, since each inode has its own entry."""

    id: int
    op_time_ms: int
    action: SetAclAction
    entries: tuple[AclEntry, ...] = ()
    recursive: bool | None = None


# --- mounts and active sync ------------------------------------------------------------------------------------------


class AddMountPointEntry(Struct):
    """An under-storage URI is mounted at a path; `properties` are its options, including credentials."""

    alluxio_path: str
    ufs_path: str
    mount_id: int
    read_only: bool
    shared: bool
    properties: tuple[tuple[str, str], ...] = ()


class DeleteMountPointEntry(Struct):
    alluxio_path: str


class UpdateUfsModeEntry(Struct):
    """The administrator changes the maintenance mode of an under storage, identified by its root."""

    ufs_path: str
    ufs_mode: UfsMode = UfsMode.READ_WRITE


class AddSyncPointEntry(Struct):
    syncpoint_path: str
    mount_id: int


class RemoveSyncPointEntry(Struct):
    syncpoint_path: str
    mount_id: int


class ActiveSyncTxIdEntry(Struct):
    mount_id: int
    tx_id: int


# --- blocks ----------------------------------------------------------------------------------------------------------


class BlockContainerIdGeneratorEntry(Struct):
    """Container ids below `next_container_id` may have been allocated."""

    next_container_id: int


class BlockInfoEntry(Struct):
    """A block was committed; `block_location` is a serialized `alluxio.grpc.BlockLocation`, which Java may write."""

    block_id: int
    length: int
    block_location: bytes | None = None


class DeleteBlockEntry(Struct):
    block_id: int


# --- the cluster -----------------------------------------------------------------------------------------------------


class ClusterInfoEntry(Struct):
    cluster_id: str


class FeatureLevelEntry(Struct):
    """Every member of the quorum supports this level; `master/state/features.py` lists what it adds."""

    level: int


class PathPropertiesEntry(Struct):
    """All properties of a path: they replace the previous ones."""

    path: str
    properties: dict[str, str] | None = None


class RemovePathPropertiesEntry(Struct):
    path: str


class LoadJobEntry(Struct):
    load_path: str
    state: JobState
    verify: bool
    partial_listing: bool
    job_id: str
    bandwidth: int | None = None
    user: str | None = None
    end_time: int | None = None


class CopyJobEntry(Struct):
    """A copy job; 2.9.6 reads and ignores the entry."""

    src: str
    dst: str
    state: JobState
    verify: bool
    partial_listing: bool
    job_id: str
    bandwidth: int | None = None
    user: str | None = None
    end_time: int | None = None
    overwrite: int | None = None


class JobEntry(Struct):
    """A job of a user, and its state. It replaces the `LoadJobEntry` with the same `job_id`.

    kind, and the fields from `destination` to `name_pattern`: see `JobRequest` in `master/jobs/job.py`
    credentials  whose revocation cancels it: see `lineage` in `master/ops/credentials.py`; older masters ignore it
    """

    number: int
    job_id: str
    kind: str
    path: str
    state: JobState
    began_ms: int
    ended_ms: int | None = None
    user: str | None = None
    problem: str = ""
    destination: str = ""
    overwrites: bool = False
    bandwidth: int | None = None
    verifies: bool = False
    skips_the_count: bool = False
    copies: int = 1
    hosts: tuple[str, ...] = ()
    localities: tuple[str, ...] = ()
    excluded_hosts: tuple[str, ...] = ()
    excluded_localities: tuple[str, ...] = ()
    metadata_only: bool = False
    name_pattern: str = ""
    credentials: tuple[str, ...] = ()


class JobProgressEntry(Struct):
    """How far a job is.

    cursor, block   everything before this position is finished
    settled         the counts of what is before it, in the order of the kind of job
    file_count …    what users see, including what is behind the position
    failures        those since the last entry, (path, reason); `failures_before` is the number of earlier ones, and any
                    further ones are dropped
    failure_codes   the status codes of `failures`
    verified_bytes  of cached blocks that a load has had compared with their checksums; older masters ignore it
    """

    number: int
    changed_ms: int
    pass_number: int = 1
    cursor: str = ""
    block: int = 0
    settled: tuple[int, ...] = ()
    file_count: int = 0
    failed_file_count: int = 0
    done_bytes: int = 0
    loaded_bytes: int = 0
    block_count: int = 0
    failed_block_count: int = 0
    failed_bytes: int = 0
    total_file_count: int | None = None
    total_bytes: int | None = None
    failures_before: int = 0
    failures: tuple[tuple[str, str], ...] = ()
    failure_codes: tuple[int, ...] = ()
    verified_bytes: int = 0
    mended_block_count: int = 0


class JobRemovedEntry(Struct):
    """The journal forgets a job that ended long ago, and the `LoadJobEntry` with this `job_id`."""

    number: int
    job_id: str


class CatalogEntry(Struct):
    """An entry of the catalogue service, kept unchanged: `variant` is its field name, `payload` its protobuf bytes."""

    variant: str
    payload: bytes


# --- credentials -----------------------------------------------------------------------------------------------------


class TokenEntry(Struct):
    """A token that the cluster has issued; `wire/auth/credentials.py` describes its hash, and `Identity` its limits.

    creator  the user who created it
    parent   the credential with which it was created, as "token:ID" or "certificate:SERIAL"; it is revoked with that
    """

    secret_hash: str
    user: str
    created_ms: int
    expires_ms: int
    is_read_only: bool = False
    paths: tuple[str, ...] = ()
    groups: tuple[str, ...] = ()
    comment: str = ""
    creator: str = ""
    parent: str = ""


class TokenRemovedEntry(Struct):
    """A token was revoked, or has expired."""

    secret_hash: str


class CertificateRevokedEntry(Struct):
    serial: str
    revoked_ms: int


class CertificateRestoredEntry(Struct):
    serial: str


class LoadedEntry(Struct):
    """An inode is as its under storage has reported it; see `master/state/loaded.py`."""

    id: int
    stable_id: int


class ForgetEntry(Struct):
    """Drops such an inode with the records of its blocks. Its path still exists, so its parent keeps its times."""

    id: int


class PublicationEntry(Struct):
    """A worker may store an object at the key of `path`; see `master/ops/publication_state.py`.

    number         chosen by the worker for this attempt
    length, content_hash, digest  of the object, as far as they are known; the hash is a prediction unless `is_stored`
    replaced_hash  of the object that it replaces, "" for none; `replaced_id` is the file that a hidden one replaces
    may_overwrite  its writer has no condition
    is_final       the object stays even if its writer fails; its file then gets `acl` and `xattr`
    keeps_acl      `acl` is that of the file at `path`, whose later changes count
    upload_id      the bucket's id of the multipart upload that it completes, whose folder is `upload_folder_id`
    is_unconditional  that completion may have been sent without a condition; see `master/persist/bucket_uploads.py`
    """

    file_id: int
    number: int
    kind: str
    mount_id: int
    path: str
    length: int = -1
    content_hash: str = ""
    digest: str = ""
    replaced_hash: str = ""
    replaced_id: int = -1
    may_overwrite: bool = False
    is_final: bool = False
    is_stored: bool = False
    acl: AccessControlList | None = None
    xattr: dict[str, bytes] | None = None
    keeps_acl: bool = False
    upload_folder_id: int = 0
    upload_id: str = ""
    is_unconditional: bool = False


class PublicationClosedEntry(Struct):
    file_id: int
    number: int


class LeaseEntry(Struct):
    """A worker's table may have statuses at and below a path, or no longer; this replaces its leases below."""

    holder: int
    path: str
    is_held: bool


class SessionEntry(Struct):
    """A session that may hold locks. It is dropped once it has ended and holds none.

    epoch     random; a session that begins again gets another one
    sequence  of its latest change of a lock
    """

    id: int
    epoch: int
    user: str
    client: str
    sequence: int = 0
    lock_count: int = 0
    has_ended: bool = False


class LockEntry(Struct):
    """All that one owner in a session's epoch holds of a path; `ranges` as in `wire/sessions.py`."""

    epoch: int
    path: str
    owner: str
    is_flock: bool
    ranges: tuple[int, ...] = ()


class WriterEntry(Struct):
    """The session that writes a file, until that is complete and has its own name.

    epoch     if not 0, the file is written under a lock, and cannot be stored after this epoch
    own_name  what a silent writer's file was called before it was hidden; it had this TTL, too
    """

    file_id: int
    session_id: int
    user: str
    client: str
    epoch: int = 0
    is_silent: bool = False
    own_name: str = ""
    own_ttl_ms: int = 0
    own_ttl_action: int = 0


# --- entries of older versions: read, never written ------------------------------------------------------------------


class AsyncPersistRequestEntry(Struct):
    file_id: int


class CompleteFileEntry(Struct):
    id: int
    length: int
    op_time_ms: int
    block_ids: tuple[int, ...] = ()
    ufs_fingerprint: str | None = None


class InodeLastModificationTimeEntry(Struct):
    id: int
    last_modification_time_ms: int


class PersistDirectoryEntry(Struct):
    id: int


class SetAttributeEntry(Struct):
    id: int
    op_time_ms: int
    pinned: bool | None = None
    ttl: int | None = None
    persisted: bool | None = None
    owner: str | None = None
    group: str | None = None
    permission: int | None = None
    ttl_action: TtlAction | None = None
    ufs_fingerprint: str | None = None
    persist_job_id: int | None = None
    temp_ufs_path: str | None = None
    replication_max: int | None = None
    replication_min: int | None = None


# --- markers ---------------------------------------------------------------------------------------------------------


class PrimacyMarker(Struct):
    """Shows a new leader that all entries before it are applied; its negative sequence number is not counted."""


Entry = (
    InodeFileEntry
    | InodeDirectoryEntry
    | InodeDirectoryIdGeneratorEntry
    | NewBlockEntry
    | UpdateInodeEntry
    | UpdateInodeFileEntry
    | UpdateInodeDirectoryEntry
    | DeleteFileEntry
    | RenameEntry
    | SetAclEntry
    | AddMountPointEntry
    | DeleteMountPointEntry
    | UpdateUfsModeEntry
    | AddSyncPointEntry
    | RemoveSyncPointEntry
    | ActiveSyncTxIdEntry
    | BlockContainerIdGeneratorEntry
    | BlockInfoEntry
    | DeleteBlockEntry
    | ClusterInfoEntry
    | FeatureLevelEntry
    | PathPropertiesEntry
    | RemovePathPropertiesEntry
    | LoadJobEntry
    | CopyJobEntry
    | JobEntry
    | JobProgressEntry
    | JobRemovedEntry
    | TokenEntry
    | TokenRemovedEntry
    | CertificateRevokedEntry
    | CertificateRestoredEntry
    | LoadedEntry
    | ForgetEntry
    | PublicationEntry
    | PublicationClosedEntry
    | LeaseEntry
    | SessionEntry
    | LockEntry
    | WriterEntry
    | CatalogEntry
    | AsyncPersistRequestEntry
    | CompleteFileEntry
    | InodeLastModificationTimeEntry
    | PersistDirectoryEntry
    | SetAttributeEntry
)
