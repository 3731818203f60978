"""The checks that operations share: permissions, read-only mounts, maintenance of under storages, missing paths.

The limits of a credential come before modes and ACLs, and bind superusers, too. Every check that takes a path applies
them. A limit covers the whole tree below its path, so an operation that has checked the top of a tree can use `may`
further down. The folders above a limit only show their status and the way to the limit (`check_listing`).

Reserved paths hold the data of all users. They are neither created nor loaded; if a namespace has one from an earlier
version, only superusers reach it.

A backup has the names of all files, and before 0.7 the keys of all mounts. It may lie in any storage, also one that is
mounted or shared years later, and a bucket keeps no mode for it. So secure mode goes by its name, and treats it as
beyond the limits of every credential but an administrator's. That also keeps others from renaming or forging one.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from pyalluxio import path as paths
from pyalluxio.errors import AccessDenied, FileDoesNotExist, FileReplaced, ReadOnly
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import PERSISTED, UfsMode
from pyalluxio.master.ops import older_version, stored_permissions
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.acl import ALL, EXECUTE, NONE, READ, WRITE, Acl, format_bits, format_mode, permitted
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import Lookup, ancestors, lookup, path_of
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.loaded import stable_id
from pyalluxio.master.state.mount_table import read_only_folders, split_uri
from pyalluxio.master.state.tx import EDGES, INODES, UFS_MODES
from pyalluxio.ufs.reserved_paths import CONFLICTS_FOLDER, is_backup, is_reserved
from pyalluxio.wire.appends import origin_of
from pyalluxio.wire.auth.groups import belongs
from pyalluxio.wire.auth.users import NO_TERMS, limited
from pyalluxio.wire.key_folders import BOOKKEEPING


def is_superuser(context: ReadContext) -> bool:
    """Return whether the caller owns the root or belongs to the supergroup."""
    root = context.tx.get(INODES, 0)
    if root is not None and root.acl.owner == context.user:
        return True
    return belongs(context.groups, context.settings.supergroup)


def has_all_rights(context: ReadContext) -> bool:
    """Return whether owners, modes and ACLs do not bind the caller; the limits of its credential still do."""
    return not context.settings.permission_enabled or is_superuser(context)


def is_strict(context: ReadContext) -> bool:
    """Return whether the further rules of secure mode bind the caller."""
    return context.settings.is_secure and not has_all_rights(context)


def is_administrator(context: ReadContext) -> bool:
    """Return whether the caller may do and see everything: a superuser whose credential is not limited."""
    return not context.settings.permission_enabled or (is_superuser(context) and not context.terms.is_limited)


def is_closed_backup(context: ReadContext, path: str) -> bool:
    """Return whether a path or a name is that of a backup, of which the caller may only see the status."""
    return context.settings.is_secure and is_backup(path) and not is_administrator(context)


def credential_permits(context: ReadContext, path: str, bits: int) -> bool:
    """Return whether the limits of the caller's credential leave it `bits` on a path; NONE asks for its status."""
    terms = context.terms
    if bits == NONE:
        return terms.shows(path)
    return terms.covers(path) and not (terms.is_read_only and bits & WRITE) and not is_closed_backup(context, path)


def check_credential(context: ReadContext, path: str, bits: int) -> None:
    """Raise AccessDenied unless `credential_permits`."""
    if not credential_permits(context, path, bits):
        terms = context.terms
        why = "read-only" if terms.covers(path) else f"limited to {', '.join(terms.paths)}"
        if terms.covers(path) and is_closed_backup(context, path):
            why = "not that of a superuser without limits, which a backup of the journal needs"
        raise AccessDenied(f"user={context.user}, access={format_bits(bits)}, path={path}: the credential is {why}.")


def check_permission(context: ReadContext, found: Lookup, bits: int) -> None:
    """Check EXECUTE on every existing ancestor, then `bits` on the last component that exists.

    Raises:  AccessDenied.
    """
    _check_chain(context, found.path, found.inodes, bits)


def check_parent_permission(context: ReadContext, found: Lookup, bits: int) -> None:
    """Check `bits` on the parent, or on the deepest ancestor that exists when that is missing.

    The root has no parent. It passes, except in secure mode, where it needs `bits` itself.

    Raises:  AccessDenied.
    """
    if found.names:
        above = found.inodes[: len(found.names)]
        _check_chain(context, found.path, above, bits)
        if context.settings.is_secure:  # 2.9 changes the names in a folder that the caller cannot enter
            _check_modes(context, found.path, above, EXECUTE)
    elif context.settings.is_secure:
        _check_chain(context, found.path, found.inodes, bits)


def check_new_name(context: ReadContext, found: Lookup) -> None:
    """Check that a path which is to be created is not one of the cluster's own.

    Raises:  AccessDenied.
    """
    if is_reserved(found.path):
        raise _reserved(found.path)
    if (CONFLICTS_FOLDER in found.names or BOOKKEEPING in found.names) and not has_all_rights(context):
        first_new = found.path_of(min(len(found.inodes), len(found.names)))
        if _is_of_all_users(context, first_new) or _is_conflicts_folder(context, paths.parent(first_new)):
            raise _reserved(first_new)


def _is_of_all_users(context: ReadContext, path: str) -> bool:
    """Return whether a folder is to hold the conflicts or the S3 uploads of all users, which its owner could take."""
    return _is_conflicts_folder(context, path) or (context.settings.is_secure and path == f"/{BOOKKEEPING}")


def _is_conflicts_folder(context: ReadContext, path: str) -> bool:
    return paths.name(path) == CONFLICTS_FOLDER and paths.parent(path) in context.mounts.mounts


def _reserved(path: str) -> AccessDenied:
    return AccessDenied(f"{path} is reserved for the cluster's own data. Choose another name.")


def check_removal(context: ReadContext, found: Lookup) -> None:
    """Check that the caller may take a name out of its folder, by deleting, renaming or replacing it.

    Raises:  AccessDenied.
    """
    check_parent_permission(context, found, WRITE)
    if found.inode is None or not found.names:
        return
    if refusal := _sticky_refusal(context, found.path, found.inodes[-2], found.inode):
        raise refusal
    if _is_of_all_users(context, found.path) and not has_all_rights(context):
        raise AccessDenied(f"{found.path} holds files of all users: only a superuser may remove it.")


def _sticky_refusal(context: ReadContext, path: str, parent: Inode, inode: Inode) -> AccessDenied | None:
    if not parent.is_sticky or context.user in (parent.owner, inode.owner) or has_all_rights(context):
        return None
    if paths.is_temporary(path) and not inode.is_directory and may(context, inode, WRITE):
        return None  # the next version of a file has the owner of that file, not its writer
    return denied_by_sticky_bit(context.user, path, inode)


def denied_by_sticky_bit(user: str, path: str, inode: Inode) -> AccessDenied:
    return AccessDenied(
        f"user={user} may not delete, rename or replace {path}: it belongs to {inode.owner}, and its folder "
        "has the sticky bit."
    )


def may_empty(context: ReadContext, directory: Inode) -> bool:
    """Return whether the caller may find and delete the content of a directory. 2.9 never asks that of its owner."""
    return may(context, directory, ALL) or (not context.settings.is_secure and directory.owner == context.user)


def deletion_refusal(
    context: ReadContext, path: str, inode: Inode, *, is_top: bool, alluxio_only: bool = False
) -> AccessDenied | None:
    """Return why the caller may not delete one path of a tree, with everything below it; None if it may.

    is_top        the call names this path, and `check_removal` has passed
    alluxio_only  the path stays in the under storage
    """
    if has_all_rights(context):
        return None
    is_secure, parent = context.settings.is_secure, inode_of(context.tx, inode.parent_id)
    if not (is_top or is_secure or may(context, inode, WRITE)):  # the rule of 2.9; Linux asks only the folder
        return denied(context.user, WRITE, path, inode)
    if inode.child_count and not may_empty(context, inode):
        return denied(context.user, ALL, path, inode)
    if alluxio_only and (refusal := _drop_refusal(context, path, parent, inode)):
        return refusal
    return _sticky_refusal(context, path, parent, inode)


def _drop_refusal(context: ReadContext, path: str, parent: Inode, inode: Inode) -> AccessDenied | None:
    inode = older_version.guarded(context, inode)
    if inode.owner == context.user:
        return None
    # Without READ, the caller could have it loaded again into a folder of its own, under another default ACL.
    mount = context.mounts.mount_of(path)
    if is_closed(context, inode.acl) or stored_permissions.are_stricter(inode, parent, mount, context.user):
        return AccessDenied(
            f"user={context.user} may not drop the metadata of {path}, since its permissions would be lost. Its "
            f"owner {inode.owner} or a superuser may; `fs loadMetadata -F` finds changes of the under storage."
        )
    return None


def is_closed(context: ReadContext, acl: Acl) -> bool:
    """Return whether secure mode must keep content with these permissions from the caller."""
    return is_strict(context) and acl.owner != context.user and not permitted(acl, context.user, context.groups) & READ


def expiry_refusal(context: ReadContext, path: str, inode: Inode, *, alluxio_only: bool) -> AccessDenied | None:
    """Return why the caller's TTL spares a path below its folder, with everything below that; None if it does not."""
    if has_all_rights(context):
        return None
    parent = inode_of(context.tx, inode.parent_id)
    refusal = _drop_refusal(context, path, parent, inode) if alluxio_only else None
    comes_back = alluxio_only and inode.persistence_state == PERSISTED and (inode.is_directory or inode.completed)
    if refusal or comes_back:
        return refusal
    for folder in (parent, inode) if inode.child_count else (parent,):
        if folder.owner != context.user and not may_empty(context, folder):
            return denied(context.user, ALL, path, folder)
    return _sticky_refusal(context, path, parent, inode)


def check_deletion(context: ReadContext, path: str, inode: Inode, *, is_top: bool, alluxio_only: bool = False) -> None:
    """Raise the `deletion_refusal`, if there is one."""
    if refusal := deletion_refusal(context, path, inode, is_top=is_top, alluxio_only=alluxio_only):
        raise refusal


def check_traversal(context: ReadContext, found: Lookup) -> None:
    """Check EXECUTE on the ancestors only: what status calls need."""
    _check_chain(context, found.path, found.inodes, NONE)


def check_reach(context: ReadContext, path: str) -> None:
    """Check that the caller may know whether a path exists: the refusal is the same if it does, and if it does not.

    `check_traversal` passes a missing name in a closed folder, and `lookup` reports a file on the way to any caller.
    """
    tx = context.tx
    inodes = [inode_of(tx, ROOT_INODE_ID)]
    bits = NONE
    for name in paths.components(path):
        child_id = tx.get(EDGES, (inodes[-1].id, name)) if inodes[-1].is_directory else None
        if child_id is None:
            bits = EXECUTE if inodes[-1].is_directory else NONE
            break
        inodes.append(inode_of(tx, child_id))
    check_credential(context, path, NONE)
    _check_modes(context, path, inodes, bits)


def may_know(context: ReadContext, path: str) -> bool:
    """Return whether a report may show a path: in secure mode, only one that the caller could find by listings."""
    if not context.settings.is_secure:
        return True
    if not context.terms.shows(path):
        return False
    at: Inode | None = inode_of(context.tx, ROOT_INODE_ID)
    for name in paths.components(path):
        if at is None or not at.is_directory:
            break
        if not may(context, at, READ | EXECUTE):
            return False
        child_id = context.tx.get(EDGES, (at.id, name))
        at = None if child_id is None else inode_of(context.tx, child_id)
    return True


def shown(context: ReadContext, path: str) -> str:
    """Return how an error names a path that its call has not named."""
    return path if may_know(context, path) else "[in a closed folder]"


def may_see_work(context: ReadContext, user: str | None, *used: str) -> bool:
    """Return whether the caller may see a job that `user` began on the paths `used`.

    In secure mode, only a superuser who is not limited to paths sees the jobs of others. Invited colleagues are in the
    supergroup, so that modes do not bind them, but always have paths.
    """
    if not context.settings.is_secure:
        return True
    if user != context.user:
        return is_superuser(context) and not context.terms.paths
    return all(map(context.terms.covers, filter(None, used)))


@contextmanager
def below(context: ReadContext, top: str, path: str | None = None) -> Iterator[None]:
    """Around a check in the tree of `top`: in secure mode its refusal does not name a path, which may be private.

    path  the one that is checked; it is named if the caller could find it
    """
    try:
        yield
    except AccessDenied:
        if not context.settings.is_secure or (path is not None and may_know(context, path)):
            raise
        raise AccessDenied(f"user={context.user} may not change everything below {top}.") from None


def check_listing(context: ReadContext, found: Lookup) -> None:
    """Check READ for a listing that leaves out the paths that `context.terms` do not show."""
    check_credential(context, found.path, NONE)
    _check_modes(context, found.path, found.inodes, READ)


def check_writer(context: ReadContext, found: Lookup, *, is_own: bool) -> None:
    """Check WRITE on a file; the owner of one that is being written (`is_own`) needs no bit in its mode."""
    check_credential(context, found.path, WRITE)
    _check_modes(context, found.path, found.inodes, NONE if is_own else WRITE)


def check_file(context: ReadContext, file_id: int, bits: int, *, by_listing: bool = False) -> str:
    """Check `bits` on an inode that the caller names by its id, as if it had named the path; return the path.

    The owner of an incomplete file is its writer, whatever its mode.

    by_listing  the caller learns the path, so it must own the inode, or be able to list every folder above it

    Raises:  AccessDenied, which does not name the path; FileDoesNotExist.
    """
    inode = context.tx.get(INODES, file_id)
    if inode is None:
        raise FileDoesNotExist(f"Inode {file_id} does not exist.")
    context.settings.note_use(file_id)
    path = path_of(context.tx, inode)
    is_own = not inode.is_directory and not inode.completed and inode.acl.owner == context.user
    chain = ancestors(context.tx, inode)
    if by_listing and inode.acl.owner != context.user and not all(may(context, above, READ) for above in chain[:-1]):
        raise denied_id(context.user, bits, file_id)
    try:
        check_credential(context, path, bits)
        _check_modes(context, path, chain, NONE if is_own else bits)
    except AccessDenied:
        raise denied_id(context.user, bits, file_id) from None
    return path


def denied_id(user: str, bits: int, file_id: int) -> AccessDenied:
    return AccessDenied(f"user={user}, access={format_bits(bits)}, file id={file_id}.")


def may(context: ReadContext, inode: Inode, bits: int) -> bool:
    """Return whether the caller has `bits` on an inode, ancestors aside."""
    if not context.settings.permission_enabled:
        return True
    if (bits & WRITE and context.terms.is_read_only) or (bits & READ and is_closed_backup(context, inode.name)):
        return False
    is_permitted = permitted(inode.acl, context.user, context.groups) & bits == bits
    return (is_permitted and not is_reserved(inode.name)) or is_superuser(context)


def check_owner(context: ReadContext, found: Lookup) -> None:
    """Check that the caller owns the path or is a superuser.

    Raises:  AccessDenied.
    """
    if not context.settings.permission_enabled:
        return
    check_writer(context, found, is_own=True)
    if found.deepest.acl.owner != context.user and not is_superuser(context):
        raise AccessDenied(f"user={context.user} is not the owner of path={found.path}, nor a superuser.")


def check_unmounting(context: ReadContext, found: Lookup) -> None:
    """Check that the caller owns a mount point, where only superusers may mount: the permissions in it would be lost.

    Raises:  AccessDenied.
    """
    settings = context.settings
    if settings.is_secure and not settings.users_mount_buckets and settings.mounts_need_superuser:
        check_owner(context, found)
        if context.terms.is_limited:  # it could not mount it again
            raise limited(context.user)


def check_superuser(context: ReadContext, path: str | None = None) -> None:
    """Check that the caller is a superuser whose credential may change `path`, or else is not limited at all.

    Raises:  AccessDenied.
    """
    if context.settings.permission_enabled and not is_superuser(context):
        raise AccessDenied(f"user={context.user} is not a superuser: neither owner of / nor in the supergroup.")
    if path is not None:
        check_credential(context, path, WRITE)
    elif context.terms.is_limited:
        raise limited(context.user)


def _check_chain(context: ReadContext, path: str, inodes: list[Inode], bits: int) -> None:
    if context.terms is not NO_TERMS or is_closed_backup(context, path):
        check_credential(context, path, bits)
    _check_modes(context, path, inodes, bits)


def _check_modes(context: ReadContext, path: str, inodes: list[Inode], bits: int) -> None:
    if not context.settings.permission_enabled:
        return
    user, groups = context.user, context.groups
    if inodes[0].acl.owner == user or belongs(groups, context.settings.supergroup):
        return
    if is_reserved(path):
        raise _reserved(path)
    last = len(inodes) - 1
    for depth, inode in enumerate(inodes):
        needed = bits if depth == last else EXECUTE
        if permitted(inode.acl, user, groups) & needed != needed:
            raise denied(user, needed, path, inode, _advice_on_mount(context, inode))


def _advice_on_mount(context: ReadContext, inode: Inode) -> str:
    """Return the remedy if an inode is the mount point of a remote storage, and still closed to all but its owner."""
    mount = context.mounts.mounts.get(path_of(context.tx, inode)) if inode.mount_point else None
    if mount is None or mount.shared or mount.path == paths.ROOT or not split_uri(mount.ufs_uri)[0]:
        return ""
    stored = stored_permissions.recorded_acl(inode, mount)
    if inode.acl.mode & 0o077 or stored is None or stored.mode != inode.acl.mode:  # its owner has chosen that mode
        return ""
    return (
        ". It was mounted without --shared; to admit all users, repeat its `alluxio fs mount` with --remount --shared"
    )


def denied(user: str, bits: int, path: str, inode: Inode, advice: str = "") -> AccessDenied:
    """Return an error with the user, the requested bits, and the inode that denies them with its owner."""
    return AccessDenied(
        f"user={user}, access={format_bits(bits)}, path={path}: failed at {inode.name or paths.ROOT}, "
        f"inode owner={inode.acl.owner}, inode group={inode.acl.group}, inode mode={format_mode(inode.acl.mode)}"
        + advice
    )


def check_writable_mount(context: ReadContext, path: str, *, recursive: bool = False) -> None:
    """Check that a path is neither in a read-only mount, nor in a read-only folder of its mount.

    recursive  the change also concerns everything below the path

    Raises:  AccessDenied.
    """
    mount = context.mounts.mount_of(path)
    if mount.read_only:
        raise ReadOnly(f"{path} is in the read-only mount point {mount.path}.")
    for folder in read_only_folders(mount.path, dict(mount.properties)) if mount.properties else ():
        if paths.has_prefix(path, folder):
            raise ReadOnly(f"{path} cannot be changed: its mount is read-only in {folder}.")
        if recursive and paths.is_below(folder, path):
            raise ReadOnly(f"{path} cannot be changed: its mount is read-only in a folder below it.")


def check_ufs_mode(context: ReadContext, path: str, operation: str) -> None:
    """Check that maintenance does not forbid changes in the under storage of a path.

    Raises:  AccessDenied.
    """
    resolution = context.mounts.resolve(path)
    mode = context.tx.get(UFS_MODES, ufs_root(resolution.ufs_path))
    if mode in (UfsMode.NO_ACCESS, UfsMode.READ_ONLY):
        raise AccessDenied(f"{operation} on {resolution.ufs_path} is not allowed: the under storage is {mode.name}.")


def ufs_root(uri: str) -> str:
    """Return the name under which the maintenance mode of an under storage is stored: scheme and authority, or `/`."""
    return (split_uri(uri)[0] or "") + paths.ROOT


def existing(context: ReadContext, path: str, *, bits: int = NONE) -> tuple[Lookup, Inode]:
    """Return a path's lookup and inode after the permission check, which comes first so that it reveals nothing.

    Raises:  AccessDenied; InvalidPath; FileDoesNotExist.
    """
    if context.settings.is_secure:
        check_reach(context, path)
    found = lookup(context.tx, path)
    check_permission(context, found, bits)
    inode = found.inode
    if inode is None:
        raise FileDoesNotExist.at(path)
    return found, inode


def check_file_id(found: Inode | None, path: str, file_id: int | None) -> None:
    """Check the condition of a compare-and-swap, if there is one. An id is never given to a second file.

    Raises:  FileReplaced: what was `found` at the path is not that file.
    """
    if file_id is not None and (found is None or found.is_directory or found.id != file_id):
        raise FileReplaced.at(path, file_id)


def check_origin(context: ReadContext, found: Inode, path: str, origin_id: int | None) -> None:
    """Like `check_file_id`, also for folders. Appends keep an origin, and so does loading an object again."""
    if origin_id is None or origin_id == found.id:
        return
    if origin_id != (origin_of(found.xattr, found.id) or stable_id(context.tx, found.id)):
        raise FileReplaced.at(path, origin_id)
