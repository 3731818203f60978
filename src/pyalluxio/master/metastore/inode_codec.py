"""Inodes as records of the metastore: `alluxio.proto.meta.Inode`, the format of the official one.

A default ACL that is empty and fields at their proto default are left out; `decode` puts the same values back.
"""

from __future__ import annotations

import re
from functools import lru_cache

from pyalluxio.journal.entries import LOST, NOT_PERSISTED, PERSISTED, TO_BE_PERSISTED, TtlAction
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.acl import Acl
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.object_times import known_upto_ms
from pyalluxio.wire.fields import dict_of
from pyalluxio.wire.gen.acl_pb2 import EXECUTE, READ, WRITE, AccessControlList, AclAction
from pyalluxio.wire.gen.meta_inode_pb2 import Inode as InodeRecord

_TTL_ACTIONS = (TtlAction.DELETE, TtlAction.FREE, TtlAction.DELETE_ALLUXIO)
# Bits to the actions, in the order in which records list them, and back.
_ACTIONS: tuple[list[AclAction], ...] = tuple(
    [action for action, bit in ((READ, 4), (WRITE, 2), (EXECUTE, 1)) if bits & bit] for bits in range(8)
)
_BITS = (4, 2, 1)
_INCOMPLETE = InodeRecord(is_completed=False).SerializeToString()
_UNPERSISTED = re.compile(
    b"|".join(
        re.escape(InodeRecord(persistence_state=state).SerializeToString())
        for state in (NOT_PERSISTED, TO_BE_PERSISTED, LOST)
    )
)


def encode(inode: Inode) -> bytes:
    """Return the record of an inode."""
    # Parsing the fields that many inodes share is several times as fast as setting them.
    common = _common_fields(inode.acl, inode.persistence_state, inode.pinned, inode.ttl_ms, inode.ttl_action)
    if inode.is_directory:
        record = InodeRecord.FromString(common)
        record.is_directory = True
        record.is_mount_point = inode.mount_point
        record.has_direct_children_loaded = inode.direct_children_loaded
        record.child_count = inode.child_count
        if inode.default_acl is not None:
            record.default_acl.CopyFrom(_acl_record(inode.default_acl))
            record.default_acl.isDefault = True
            record.default_acl.isEmpty = False
    else:
        copies = (inode.replication_durable, inode.replication_min, inode.replication_max)
        of_file = _file_fields(inode.block_size_bytes, inode.cacheable, inode.completed, copies, inode.persist_job_id)
        record = InodeRecord.FromString(common + of_file)
        record.length = inode.length_bytes
        if inode.block_ids:
            record.blocks.extend(inode.block_ids)
        if inode.temp_ufs_path:
            record.persist_job_temp_ufs_path = inode.temp_ufs_path
    record.id = inode.id
    record.parent_id = inode.parent_id
    record.name = inode.name
    record.creation_time_ms = inode.creation_time_ms
    record.last_modified_ms = inode.last_modified_ms
    record.last_accessed_ms = inode.last_accessed_ms
    record.ufs_fingerprint = inode.ufs_fingerprint
    if inode.medium_types:
        record.medium_type.extend(inode.medium_types)
    if inode.xattr:
        xattr = record.xAttr
        for name, value in inode.xattr.items():
            xattr[name] = value
    return record.SerializeToString()


@lru_cache(maxsize=4096)
def _common_fields(acl: Acl, persistence_state: str, pinned: bool, ttl_ms: int, ttl_action: TtlAction) -> bytes:
    return InodeRecord(
        access_acl=_acl_record(acl),
        persistence_state=persistence_state,
        is_pinned=pinned,
        ttl=ttl_ms,
        ttl_action=ttl_action,  # type: ignore[arg-type]
    ).SerializeToString()


@lru_cache(maxsize=256)
def _file_fields(
    block_size_bytes: int, cacheable: bool, completed: bool, copies: tuple[int, int, int], persist_job_id: int
) -> bytes:
    durable, least, most = copies
    return InodeRecord(
        is_directory=False,
        block_size_bytes=block_size_bytes,
        is_cacheable=cacheable,
        is_completed=completed,
        replication_durable=durable,
        replication_min=least,
        replication_max=most,
        persist_job_id=persist_job_id,
        persist_job_temp_ufs_path="",
    ).SerializeToString()


def may_be_unpersisted(data: bytes) -> bool:
    """Return False if a record is certainly that of a persisted inode, without decoding it."""
    return _UNPERSISTED.search(data) is not None or _INCOMPLETE in data


def is_persisted_as(data: bytes, fingerprint: str, attribute: str, time_ms: int) -> bool:
    """Return whether a record counts for `View.count_stored`, without making the inode."""
    record = InodeRecord.FromString(data)
    as_of = record.xAttr.get(attribute) if attribute.encode() in data else None
    if as_of is not None and not (as_of.isdigit() and len(as_of) < 20 and int(as_of) >= time_ms):
        return False
    if time_ms > record.last_modified_ms and time_ms > known_upto_ms(record.last_modified_ms, record.xAttr):
        return False
    return record.ufs_fingerprint == fingerprint and record.persistence_state == PERSISTED


def decode(data: bytes) -> Inode:
    """Return the inode of a record."""
    record = InodeRecord.FromString(data)
    medium_types, xattr = tuple(record.medium_type[:]), dict_of(record.xAttr) or None
    if record.is_directory:
        default = record.default_acl if record.HasField("default_acl") else None
        return Inode(
            record.id,
            record.parent_id,
            record.name,
            True,
            record.creation_time_ms,
            record.last_modified_ms,
            record.last_accessed_ms,
            _acl(record.access_acl.SerializeToString()),
            record.persistence_state,
            record.is_pinned,
            record.ttl,
            _TTL_ACTIONS[record.ttl_action],
            medium_types,
            xattr,
            record.ufs_fingerprint,
            record.is_mount_point,
            record.has_direct_children_loaded,
            record.child_count,
            None if default is None or default.isEmpty else _acl(default.SerializeToString()),
        )
    return Inode(
        record.id,
        record.parent_id,
        record.name,
        False,
        record.creation_time_ms,
        record.last_modified_ms,
        record.last_accessed_ms,
        _acl(record.access_acl.SerializeToString()),
        record.persistence_state,
        record.is_pinned,
        record.ttl,
        _TTL_ACTIONS[record.ttl_action],
        medium_types,
        xattr,
        record.ufs_fingerprint,
        False,
        False,
        0,
        None,
        record.block_size_bytes,
        record.length,
        record.is_completed,
        record.is_cacheable,
        tuple(record.blocks[:]),
        record.replication_durable,
        record.replication_min,
        record.replication_max,
        record.persist_job_id,
        record.persist_job_temp_ufs_path,
    )


@lru_cache(maxsize=4096)
def _acl_record(acl: Acl) -> AccessControlList:
    """Return the record of an ACL; it is shared, and copied when it becomes a part of another."""
    record = AccessControlList(owningUser=acl.owner, owningGroup=acl.group)
    for name, bits in (("", acl.mode >> 6), *acl.users):
        record.userActions.add(name=name).actions.actions.extend(_ACTIONS[bits & 7])
    for name, bits in (("", acl.mode >> 3), *acl.groups):
        record.groupActions.add(name=name).actions.actions.extend(_ACTIONS[bits & 7])
    record.otherActions.actions.extend(_ACTIONS[acl.mode & 7])
    if acl.mask is not None:
        record.maskActions.actions.extend(_ACTIONS[acl.mask])
        record.maskActions.SetInParent()
    return record


@lru_cache(maxsize=4096)
def _acl(data: bytes) -> Acl:
    record = AccessControlList.FromString(data)
    mode = _bits(record.otherActions.actions)
    users: list[tuple[str, int]] = []
    groups: list[tuple[str, int]] = []
    for shift, named, found in ((6, record.userActions, users), (3, record.groupActions, groups)):
        for item in named:
            bits = _bits(item.actions.actions)
            if item.name:
                found.append((item.name, bits))
            else:
                mode |= bits << shift
    mask = _bits(record.maskActions.actions) if record.HasField("maskActions") else None
    if not users and not groups and mask is None:
        return acls.plain(record.owningUser, record.owningGroup, mode)
    return Acl(record.owningUser, record.owningGroup, mode, tuple(users), tuple(groups), mask)


def _bits(actions: object) -> int:
    bits = 0
    for action in actions:  # type: ignore[attr-defined]
        bits |= _BITS[action]
    return bits
