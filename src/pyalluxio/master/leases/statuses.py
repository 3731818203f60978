"""Which paths a worker may answer for, and which users may get the answer.

Workers know neither groups nor the rules of ACLs. A status comes with the ACLs on its way that keep some user out, as
bytes. A worker asks once for each user and each such value, which most files of a data set share.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache

import msgspec

from pyalluxio import path as paths
from pyalluxio.journal.entries import LOST, PERSISTED
from pyalluxio.master.ops import user_metadata
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.acl import ALL, EXECUTE, NONE, READ, Acl, permitted
from pyalluxio.master.state.inode import Inode
from pyalluxio.passwords import shown_uri
from pyalluxio.ufs.reserved_paths import is_backup, is_reserved
from pyalluxio.wire.auth.groups import belongs
from pyalluxio.wire.leases import PATH_BYTES_MAX

BLOCKS_MAX = 4096

# The owner of the root, and each ACL with the bits that a reader needs of it.
_decode = msgspec.msgpack.Decoder(tuple[str, list[tuple[Acl, int]]]).decode


def is_leasable(context: ReadContext, path: str, inode: Inode, *, if_uncached: bool = False) -> bool:
    """Return whether a path is a folder, or a complete file of which something is cached and nothing is missing."""
    if not inode.is_directory:
        blocks = inode.block_ids
        if not inode.completed or inode.persistence_state == LOST or len(blocks) > BLOCKS_MAX:
            return False
        if inode.persistence_state != PERSISTED:
            if not all(map(context.locations, blocks)):
                return False
        elif (
            inode.length_bytes
            and not if_uncached
            and not any(context.locations(one) or context.partly_cached(one)[0] for one in blocks)
        ):
            return False
    if context.settings.is_secure and shown_uri(uri := context.mounts.mount_of(path).ufs_uri) != uri:
        return False  # a grant would show the password
    if context.settings.is_secure and is_backup(path):
        return False  # its ACLs do not decide who may read it
    return not (paths.is_temporary(path) or is_reserved(path) or len(path.encode(errors="replace")) > PATH_BYTES_MAX)


def acls_of(context: ReadContext, chain: Sequence[Inode]) -> bytes:
    """Return what decides who may read the last of the inodes from the root down; empty if all users may."""
    if not context.settings.permission_enabled:
        return b""
    needs_read = not chain[-1].is_directory or user_metadata.has_any(chain[-1])
    return _encoded(tuple(inode.acl for inode in chain), READ if needs_read else NONE)


@lru_cache(maxsize=1024)
def _encoded(acls: tuple[Acl, ...], last_bits: int) -> bytes:
    needs = dict.fromkeys([*((acl, EXECUTE) for acl in acls[:-1]), (acls[-1], last_bits)])
    closed = [(acl, bits) for acl, bits in needs if _bits_of_all(acl) & bits != bits]
    return msgspec.msgpack.encode((acls[0].owner, closed)) if closed else b""


def _bits_of_all(acl: Acl) -> int:
    return NONE if acl.is_extended else acl.mode >> 6 & acl.mode >> 3 & acl.mode & ALL


def may_read(context: ReadContext, acls: bytes) -> bool:
    """Return whether the caller passes a result of `acls_of`. Workers apply the limits of its credential."""
    if not acls:
        return True
    try:
        root_owner, needs = _decode(acls)
    except (msgspec.DecodeError, UnicodeError):
        return False
    user = context.user
    groups = context.groups
    is_superuser = user == root_owner or belongs(groups, context.settings.supergroup)
    return is_superuser or all(permitted(acl, user, groups) & bits == bits for acl, bits in needs)
