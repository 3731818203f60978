"""What the master reports about a file, as plain values: no protobuf object leaves this package.

Names follow the wire in snake case, with their units. The functions at the end read messages by attribute, so this
module imports no generated code.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from types import MappingProxyType
from typing import Any, NamedTuple

from pyalluxio.ids import sequence_number
from pyalluxio.path import STICKY
from pyalluxio.wire.appends import origin_of

_NOTHING: Mapping[str, Any] = MappingProxyType({})


class WorkerAddress(NamedTuple):
    """Where a worker listens; equal, field by field, wherever the master names the same worker."""

    host: str
    rpc_port: int
    data_port: int
    web_port: int = 0
    domain_socket_path: str = ""
    tiers: tuple[tuple[str, str], ...] = ()
    container_host: str = ""

    @property
    def target(self) -> str:
        """`host:port` for block streams: the container's host when there is one, and the data port."""
        return f"{self.container_host or self.host}:{self.data_port}"

    @property
    def names(self) -> tuple[str, str]:
        """The `host:port` by which people call it: the one of reports, and the one of block streams."""
        return f"{self.host}:{self.rpc_port}", self.target

    def __str__(self) -> str:
        return self.target


class BlockLocation(NamedTuple):
    """One cached copy of a block."""

    worker_id: int
    address: WorkerAddress
    tier_alias: str
    medium_type: str


class BlockInfo(NamedTuple):
    """One block of a file; `offset` is its first byte's position in the file, `locations` are live workers only."""

    block_id: int
    length: int
    offset: int
    locations: tuple[BlockLocation, ...] = ()
    ufs_locations: tuple[str, ...] = ()


class AclEntry(NamedTuple):
    """One entry of an access control list; `kind` is user, group, mask or other, an empty name is the owning one."""

    kind: str
    name: str
    bits: str  # such as r-x
    is_default: bool = False

    def __str__(self) -> str:
        prefix = "default:" if self.is_default else ""
        return f"{prefix}{self.kind}:{self.name}:{self.bits}"


class FileInfo(NamedTuple):
    """A file or directory as GetStatus and ListStatus report it.

    `length` of a directory is the number of its children. Times are milliseconds since the epoch; `ttl_ms` is -1
    when the path never expires; percentages are 0..100. `is_volatile`: its maximum age is too short to reuse it.
    In secure mode the `grant` of an opened file shows workers that this login may read it; no other one can use it.
    `loaded_id` is the `stable_id` of a path that came from the under storage, and otherwise 0.
    `is_owned`: the file is an object that only the worker of its path knows, and no master.
    """

    file_id: int
    name: str
    path: str
    is_directory: bool
    length: int
    mode: int
    owner: str
    group: str
    is_completed: bool = True
    persistence_state: str = "NOT_PERSISTED"
    is_persisted: bool = False
    is_pinned: bool = False
    pinned_media: tuple[str, ...] = ()
    is_cacheable: bool = False
    is_mount_point: bool = False
    mount_id: int = 0
    ufs_path: str = ""
    ufs_fingerprint: str = ""
    block_size_bytes: int = 0
    block_ids: tuple[int, ...] = ()
    blocks: tuple[BlockInfo, ...] = ()
    creation_time_ms: int = 0
    last_modification_time_ms: int = 0
    last_access_time_ms: int = 0
    ttl_ms: int = -1
    ttl_action: str = "DELETE"
    replication_min: int = 0
    replication_max: int = 0
    in_alluxio_percentage: int = 0
    in_memory_percentage: int = 0
    acl: tuple[AclEntry, ...] = ()
    default_acl: tuple[AclEntry, ...] = ()
    xattr: Mapping[str, bytes] = _NOTHING
    is_volatile: bool = False
    grant: bytes = b""
    loaded_id: int = 0
    is_owned: bool = False

    @property
    def stable_id(self) -> int:
        """Like `file_id`, but an unchanged object keeps it when the master forgets and reloads it."""
        return self.loaded_id or self.file_id

    @property
    def origin_id(self) -> int:
        """Is equal for a file and all versions that appends make of it, and changes when it is overwritten."""
        return origin_of(self.xattr, self.file_id) or self.stable_id

    def extends(self, older: FileInfo) -> bool:
        """Return whether this file begins with all bytes of another: it is that one, or has grown from it."""
        return self.origin_id == older.origin_id and self.length >= older.length

    @property
    def has_id(self) -> bool:
        """False for an object that a listing with `with_ids=False` has not loaded; it has no blocks, either."""
        return self.file_id != -1

    @property
    def is_direct(self) -> bool:
        """Whether the client has this status from the under storage, since no master answered; its ids are made up."""
        return self.file_id < -1

    @property
    def masked_mode(self) -> int:
        """The mode without those permissions of the owning group that the mask of the ACL withholds."""
        mask = next((entry.bits for entry in self.acl if entry.kind == "mask"), "rwx")
        return self.mode & ~sum(0o040 >> place for place, letter in enumerate(mask) if letter == "-")

    @property
    def is_link(self) -> bool:
        """Whether it is a directory only through a symbolic link in its under storage."""
        return self.is_directory and " LINK|" in self.ufs_fingerprint

    @property
    def is_sticky(self) -> bool:
        """Whether it is a directory in which users may delete, rename and replace only what they own."""
        return self.is_directory and STICKY in self.xattr

    @property
    def has_extended_acl(self) -> bool:
        """Whether there is more than the mode bits say: named users or groups, a mask, or a default list."""
        return bool(self.default_acl) or any(entry.name or entry.kind == "mask" for entry in self.acl)

    @property
    def is_readable_by_all(self) -> bool:
        """Whether every user who reaches the path may read it."""
        return self.mode & 0o444 == 0o444 and not self.has_extended_acl

    def is_readable_by(self, user: str) -> bool:
        """Return whether the mode alone shows that a user may read it; otherwise a group or an ACL may allow it."""
        needed = 0o400 if self.owner == user else 0o044
        return self.mode & needed == needed and not self.has_extended_acl


class WorkerInfo(NamedTuple):
    """A live worker; capacity is the total, free or not.

    stores_attributes  the content type, user metadata and tags of its files reach the bucket; the master takes part
    caches_pages       it keeps the parts of blocks that are read, and needs no request to cache all of them
    holds_leases       it may answer for paths in place of the leader
    cluster_id         only if it holds leases
    passes_parts       it can pass the parts of a multipart upload on to a bucket
    unevictable_bytes  the used bytes that are pinned, or have no other copy
    is_silent          the leader has missed its last heartbeats
    """

    worker_id: int
    address: WorkerAddress
    state: str
    capacity_bytes: int
    used_bytes: int
    capacity_bytes_on_tiers: Mapping[str, int] = _NOTHING
    used_bytes_on_tiers: Mapping[str, int] = _NOTHING
    stores_attributes: bool = False
    caches_pages: bool = False
    holds_leases: bool = False
    cluster_id: str = ""
    passes_parts: bool = False
    unevictable_bytes: int = 0
    is_silent: bool = False


class MountPoint(NamedTuple):
    """One line of the mount table; capacity and used are -1 if the under storage does not report them."""

    path: str
    ufs_uri: str
    ufs_type: str
    capacity_bytes: int
    used_bytes: int
    is_read_only: bool
    is_shared: bool
    mount_id: int
    properties: Mapping[str, str] = _NOTHING


# --- from the wire -------------------------------------------------------------------------------------------------


def worker_address(message: Any) -> WorkerAddress:
    """Read a WorkerNetAddress; a tier without a value stays out, as it names no place."""
    tiers = tuple((tier.tierName, tier.value) for tier in message.tieredIdentity.tiers if tier.HasField("value"))
    return WorkerAddress(
        host=message.host,
        rpc_port=message.rpcPort,
        data_port=message.dataPort,
        web_port=message.webPort,
        domain_socket_path=message.domainSocketPath,
        tiers=tiers,
        container_host=message.containerHost,
    )


def block_info(message: Any, offset: int = 0, ufs_locations: tuple[str, ...] = ()) -> BlockInfo:
    """Read a BlockInfo."""
    locations = [
        BlockLocation(found.workerId, worker_address(found.workerAddress), found.tierAlias, found.mediumType)
        for found in message.locations[:]
    ]
    return BlockInfo(message.blockId, message.length, offset, tuple(locations), ufs_locations)


def worker_info(message: Any) -> WorkerInfo:
    """Read a WorkerInfo."""
    return WorkerInfo(
        worker_id=message.id,
        address=worker_address(message.address),
        state=message.state,
        capacity_bytes=message.capacityBytes,
        used_bytes=message.usedBytes,
        capacity_bytes_on_tiers=dict(message.capacityBytesOnTiers),
        used_bytes_on_tiers=dict(message.usedBytesOnTiers),
        stores_attributes=message.storesAttributes,
        passes_parts=message.passesParts,
        caches_pages=message.cachesPages,
        holds_leases=message.holdsLeases,
        cluster_id=message.clusterId,
        unevictable_bytes=message.unevictableBytes,
        is_silent=message.isSilent,
    )


def mount_point(path: str, message: Any) -> MountPoint:
    """Read a MountPointInfo."""
    return MountPoint(
        path=path,
        ufs_uri=message.ufsUri,
        ufs_type=message.ufsType,
        capacity_bytes=message.ufsCapacityBytes,
        used_bytes=message.ufsUsedBytes,
        is_read_only=message.readOnly,
        is_shared=message.shared,
        mount_id=message.mountId,
        properties=dict(message.properties),
    )


_TTL_ACTIONS = ("DELETE", "FREE", "DELETE_ALLUXIO")


def file_info(message: Any) -> FileInfo:
    """Read a FileInfo; a file without block infos of its own keeps an empty tuple."""
    block_size = message.blockSizeBytes
    # Slices copy a repeated field at once; iterating it ends with an exception.
    blocks = [
        block_info(
            found.blockInfo,
            found.offset if found.HasField("offset") else sequence_number(found.blockInfo.blockId) * block_size,
            tuple(found.ufsStringLocations[:]),
        )
        for found in message.fileBlockInfos[:]
    ]
    xattr = message.xattr
    # In the order of the fields: a listing has thousands, and keywords double the time.
    return FileInfo(
        message.fileId,
        message.name,
        message.path,
        message.folder,
        message.length,
        message.mode & 0o777,
        message.owner,
        message.group,
        message.completed,
        message.persistenceState,
        message.persisted,
        message.pinned,
        tuple(message.mediumType[:]),
        message.cacheable,
        message.mountPoint,
        message.mountId,
        message.ufsPath,
        message.ufsFingerprint,
        block_size,
        tuple(message.blockIds[:]),
        tuple(blocks),
        message.creationTimeMs,
        message.lastModificationTimeMs,
        message.lastAccessTimeMs,
        message.ttl,
        _TTL_ACTIONS[message.ttlAction],
        message.replicationMin,
        message.replicationMax,
        message.inAlluxioPercentage,
        message.inMemoryPercentage,
        acl_entries(message.acl) if message.HasField("acl") else (),
        acl_entries(message.defaultAcl) if message.HasField("defaultAcl") else (),
        {name: xattr[name] for name in xattr},
        message.isVolatile,
        message.grant,
        message.stableId,
        message.isOwned,
    )


def listed_files(messages: Iterable[Any]) -> list[FileInfo]:
    """Read the FileInfos of a listing, each of which may stand for further objects of its folder."""
    files = []
    for message in messages:
        files.append(first := file_info(message))
        if message.HasField("siblings"):
            files += _siblings_of(first, message.siblings)
    return files


def _siblings_of(first: FileInfo, rows: Any) -> Iterator[FileInfo]:
    folder, ufs_folder = first.path.removesuffix(first.name), first.ufs_path.removesuffix(first.name)
    (attribute,) = first.xattr
    columns = rows.names, rows.lengths, rows.modifiedMs, rows.fingerprints, rows.etags, rows.stableIds
    for name, length, modified_ms, fingerprint, etag, stable_id in zip(*columns, strict=True):
        yield first._replace(
            name=name,
            path=folder + name,
            ufs_path=ufs_folder and ufs_folder + name,
            length=length,
            last_modification_time_ms=modified_ms,
            last_access_time_ms=modified_ms,
            ufs_fingerprint=fingerprint,
            xattr={attribute: etag},
            loaded_id=stable_id,
        )


def mode_bits(mode: int) -> str:
    """Return three bits as text, such as `r-x`."""
    return ("r" if mode & 4 else "-") + ("w" if mode & 2 else "-") + ("x" if mode & 1 else "-")


# PAclEntryType, by number.
_KINDS = ("user", "user", "group", "group", "mask", "other")


def acl_entries(message: Any) -> tuple[AclEntry, ...]:
    """Read a PAcl, which carries base entries as mode bits and only the extended ones as entries.

    Returns:  entries in the order `getfacl` prints: the base ones, named users, named groups, the mask; none for an
    empty default list.
    """
    if message.isDefault and message.isDefaultEmpty:
        return ()
    is_default = message.isDefault
    base = _base_entries(message.mode, is_default)
    if not message.entries:
        return base
    named: dict[str, list[AclEntry]] = {"user": [], "group": [], "mask": []}
    for found in message.entries:
        kind = _KINDS[found.type]
        bits = mode_bits(sum({0: 4, 1: 2, 2: 1}[action] for action in found.actions))
        name = found.subject if found.type in (1, 3) else ""
        if name or kind == "mask":
            named[kind].append(AclEntry(kind, name, bits, is_default))
    return (*base, *named["user"], *named["group"], *named["mask"])


@lru_cache(maxsize=1024)
def _base_entries(mode: int, is_default: bool) -> tuple[AclEntry, ...]:
    return (
        AclEntry("user", "", mode_bits(mode >> 6 & 7), is_default),
        AclEntry("group", "", mode_bits(mode >> 3 & 7), is_default),
        AclEntry("other", "", mode_bits(mode & 7), is_default),
    )
