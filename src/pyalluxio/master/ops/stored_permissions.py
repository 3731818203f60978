"""The permissions that a path gets from its under storage, and those that only the namespace knows.

A bucket has one owner and mode for all its objects, and no storage keeps our ACLs. So the inode is often the only
record that a file is private. Its fingerprint has the owner, group and mode that the storage reported, which shows both
whether the storage has changed them, and what the path would get if it were loaded again.
"""

from __future__ import annotations

from msgspec.structs import replace

from pyalluxio.journal.entries import NOT_PERSISTED
from pyalluxio.master.ops import older_version
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.acl import ALL, MODE_MASK, Acl
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.ufs import fingerprint as fingerprints
from pyalluxio.ufs.fingerprint import Fingerprint


def shared_mode(mode: int, mount: MountInfo) -> int:
    """Return the mode of a loaded path: below a shared mount point, all users have the owner's permissions."""
    return mode | (mode >> 6) & 0o7 if mount.shared else mode


def loaded_acl(parent: Inode, owner: str, group: str, mode: int, *, is_directory: bool) -> tuple[Acl, Acl | None]:
    """Return the access and default ACL of a loaded path.

    Source:  tests with 2.9.6 below a default ACL: a file gets its mode, named entries and mask from that; a directory
             gets named entries and mask from it, and keeps the mode of the storage.
    """
    if parent.default_acl is None:
        return acls.plain(owner, group, mode), None
    acl = acls.inherited(parent.default_acl, owner, group, MODE_MASK)
    return replace(acl, mode=mode & MODE_MASK) if is_directory else acl, parent.default_acl


def stay(inode: Inode, fingerprint: str, mount: MountInfo, *, is_object: bool) -> bool:
    """Return whether a path keeps its owner, mode and ACL now that its storage reports another fingerprint.

    It does unless the storage has changed them. In a bucket such a change is one of the mount's defaults, which only
    the paths that had the old defaults follow.
    """
    before, now = _recorded(inode), fingerprints.parse(fingerprint)
    if before is None or now is None:
        return is_object
    return before.matches_metadata(now) or (is_object and inode.acl != _acl_in(before, inode, mount))


def are_stricter(inode: Inode, parent: Inode, mount: MountInfo, user: str) -> bool:
    """Return whether a path may permit more, or belong to `user`, once it is dropped and loaded again."""
    if inode.persistence_state == NOT_PERSISTED and not older_version.is_stored(inode):
        return False  # nothing comes back
    stored = recorded_acl(inode, mount)
    if stored is None or inode.is_sticky:
        return True
    own = inode.acl
    loaded, default = loaded_acl(parent, stored.owner, stored.group, stored.mode, is_directory=inode.is_directory)
    group_matters = (own.mode >> 3) & ALL != own.mode & ALL
    return (
        bool(loaded.mode & ~own.mode)
        or (loaded.users, loaded.groups, loaded.mask) != (own.users, own.groups, own.mask)
        or (group_matters and loaded.group != own.group)
        or (inode.is_directory and default != inode.default_acl)
        or loaded.owner == user != own.owner
    )


def recorded_acl(inode: Inode, mount: MountInfo) -> Acl | None:
    """Return the owner, group and mode that the storage has last reported for an inode; None if they are unknown."""
    recorded = _recorded(inode)
    return None if recorded is None else _acl_in(recorded, inode, mount)


def _recorded(inode: Inode) -> Fingerprint | None:
    return fingerprints.parse(older_version.fingerprint_of(inode) or inode.ufs_fingerprint)


def _acl_in(recorded: Fingerprint, inode: Inode, mount: MountInfo) -> Acl | None:
    """Return the owner, group and mode in an inode's fingerprint; None if it has no mode."""
    if not recorded.mode.isdecimal():
        return None
    owner = inode.owner if fingerprints.escaped(inode.owner) == recorded.owner else recorded.owner
    group = inode.group if fingerprints.escaped(inode.group) == recorded.group else recorded.group
    return acls.plain(owner, group, shared_mode(int(recorded.mode), mount))
