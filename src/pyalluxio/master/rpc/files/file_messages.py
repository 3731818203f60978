"""Converts file statuses, ACLs, modes and options between plain data and messages of the file-system service."""

from __future__ import annotations

from collections.abc import Iterable
from functools import lru_cache
from typing import Any

from pyalluxio.errors import InvalidArgument
from pyalluxio.journal.entries import PERSISTED, AclEntry, AclEntryType, OperationId
from pyalluxio.master.ops.file_info import BlockStatus, FileInfo
from pyalluxio.master.ops.object_run import Siblings
from pyalluxio.master.state.acl import ALL, EXECUTE, READ, WRITE, Acl
from pyalluxio.wire.gen import common_pb2, file_system_master_pb2, key_listing_pb2

# `Bits` on the wire start at 1; plain bits are the familiar r=4 w=2 x=1.
_BITS_OFFSET = 1
_ACTIONS = (
    (READ, file_system_master_pb2.Read),
    (WRITE, file_system_master_pb2.Write),
    (EXECUTE, file_system_master_pb2.Execute),
)
_ENTRY_TYPES = {
    file_system_master_pb2.Owner: AclEntryType.OWNER,
    file_system_master_pb2.NamedUser: AclEntryType.NAMED_USER,
    file_system_master_pb2.OwningGroup: AclEntryType.OWNING_GROUP,
    file_system_master_pb2.NamedGroup: AclEntryType.NAMED_GROUP,
    file_system_master_pb2.Mask: AclEntryType.MASK,
    file_system_master_pb2.Other: AclEntryType.OTHER,
}


def file_info_message(info: FileInfo) -> Any:
    """Return the `FileInfo` message of a status."""
    # Parsing the fields that many files share is several times as fast as setting them.
    shared = _shared_fields(
        info.acl,
        info.default_acl,
        info.persistence_state,
        info.medium_types,
        (info.is_directory, info.completed, info.pinned, info.cacheable, info.mount_point),
        (info.block_size_bytes, info.mount_id, info.ttl_ms, info.ttl_action),
        (info.replication_min, info.replication_max),
    )
    message = file_system_master_pb2.FileInfo.FromString(shared)
    message.fileId = info.file_id
    message.name = info.name
    message.path = info.path
    message.ufsPath = info.ufs_path
    message.length = info.length
    message.creationTimeMs = info.creation_time_ms
    message.lastModificationTimeMs = info.last_modified_ms
    message.lastAccessTimeMs = info.last_accessed_ms
    message.inAlluxioPercentage = info.in_alluxio_percentage
    message.inMemoryPercentage = info.in_memory_percentage
    message.ufsFingerprint = info.ufs_fingerprint
    if info.stable_id:
        message.stableId = info.stable_id
    if info.block_ids:
        message.blockIds.extend(info.block_ids)
    for block in info.blocks:
        _fill_block(message.fileBlockInfos.add(), block)
    if info.xattr:
        xattr = message.xattr
        for name, value in info.xattr.items():
            xattr[name] = value
    return message


def siblings_message(siblings: Siblings) -> key_listing_pb2.Siblings:
    return key_listing_pb2.Siblings(
        names=siblings.names,
        lengths=siblings.lengths,
        modifiedMs=siblings.modified_ms,
        fingerprints=siblings.fingerprints,
        etags=siblings.etags,
        stableIds=siblings.stable_ids,
    )


@lru_cache(maxsize=4096)
def _shared_fields(
    acl: Acl,
    default_acl: Acl | None,
    persistence_state: str,
    medium_types: tuple[str, ...],
    flags: tuple[bool, bool, bool, bool, bool],
    numbers: tuple[int, int, int, int],
    replication: tuple[int, int],
) -> bytes:
    message = file_system_master_pb2.FileInfo(
        owner=acl.owner,
        group=acl.group,
        mode=acl.mode,
        persistenceState=persistence_state,
        persisted=persistence_state == PERSISTED,
        mediumType=medium_types,
    )
    message.folder, message.completed, message.pinned, message.cacheable, message.mountPoint = flags
    message.blockSizeBytes, message.mountId, message.ttl, message.ttlAction = numbers  # type: ignore[assignment]
    message.replicationMin, message.replicationMax = replication
    if acl.owner or acl.group or acl.mode or acl.is_extended:
        message.acl.CopyFrom(acl_message(acl, is_default=False))
    if default_acl is not None:
        message.defaultAcl.CopyFrom(acl_message(default_acl, is_default=True))
    return message.SerializeToString()


def _fill_block(message: Any, block: BlockStatus) -> None:
    """Fill the `FileBlockInfo` message of one block; locations contain the workers' own address messages."""
    message.offset = block.offset
    block_info = message.blockInfo
    block_info.blockId, block_info.length = block.block_id, block.length_bytes
    for location in block.locations:
        block_info.locations.add(
            workerId=location.worker_id,
            workerAddress=location.address,
            tierAlias=location.tier_alias,
            mediumType=location.medium_type,
        )
    if block.ufs_host:
        message.ufsLocations.add(host=block.ufs_host)
        message.ufsStringLocations.append(block.ufs_host)


def acl_message(acl: Acl, *, is_default: bool) -> Any:
    """Return the `PAcl` message of an ACL: base entries as mode, the rest as entries.

    Only the message marks a default ACL; its entries never do, as in 2.9.
    """
    entries = [
        file_system_master_pb2.PAclEntry(type=kind, subject=name, actions=_actions(bits), isDefault=False)
        for kind, pairs in (
            (file_system_master_pb2.NamedUser, acl.users),
            (file_system_master_pb2.NamedGroup, acl.groups),
        )
        for name, bits in pairs
    ]
    if acl.is_extended:
        mask = ALL if acl.mask is None else acl.mask
        entries.append(
            file_system_master_pb2.PAclEntry(
                type=file_system_master_pb2.Mask, subject="", actions=_actions(mask), isDefault=False
            )
        )
    message = file_system_master_pb2.PAcl(
        owner=acl.owner, owningGroup=acl.group, entries=entries, mode=acl.mode, isDefault=is_default
    )
    if is_default:
        message.isDefaultEmpty = False
    return message


def _actions(bits: int) -> list[Any]:
    return [action for bit, action in _ACTIONS if bits & bit]


def acl_entries(messages: Iterable[Any]) -> list[AclEntry]:
    """Return the entries of a `SetAcl` request."""
    entries = []
    for message in messages:
        bits = 0
        for bit, action in _ACTIONS:
            if action in message.actions:
                bits |= bit
        entries.append(AclEntry(_ENTRY_TYPES[message.type], message.subject, bits, message.isDefault))
    return entries


def mode_of(message: Any) -> int:
    """Return the nine bits of a `PMode`; missing bits count as none."""
    return _mode_of_bits(message.ownerBits, message.groupBits, message.otherBits)


@lru_cache(maxsize=512)
def _mode_of_bits(owner: int, group: int, other: int) -> int:
    return bits_of(owner) << 6 | bits_of(group) << 3 | bits_of(other)


def bits_of(wire: int) -> int:
    """Return rwx bits of a wire `Bits` value.

    Raises:   InvalidArgument: not a value of the enum.
    """
    if not common_pb2.NONE <= wire <= common_pb2.ALL:
        raise InvalidArgument(f"Permission bits {wire} are not between NONE (1) and ALL (8).")
    return wire - _BITS_OFFSET


def operation_id_of(common_options: Any) -> OperationId | None:
    """Return the id by which a repeated call is recognized, if the client sent one."""
    if not common_options.HasField("operationId"):
        return None
    wire = common_options.operationId
    return OperationId(wire.mostSignificantBits, wire.leastSignificantBits)
