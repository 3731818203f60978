"""setAcl: the access and default ACL of a path, or of a whole tree.

Everything is checked before anything changes. No supported under storage keeps ACLs beyond owner, group and mode, and
`setAcl` never wrote those to it, so there is no plan. Source: FileSystemMaster.setAcl; differs: requests that would
crash the official master (removing an access base entry, or the default ACL of a file, also of one inside a tree) are
refused, as 2.9.6 refuses a default entry for such a file. In secure mode, as on Linux, the files of a tree get only the
part of a request that concerns their access ACL.
"""

from __future__ import annotations

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.errors import FileDoesNotExist, Internal, Unknown
from pyalluxio.journal.entries import AclEntry, AclEntryType, OperationId, SetAclAction, SetAclEntry, UpdateInodeEntry
from pyalluxio.master.ops import checks, limits, new_permissions
from pyalluxio.master.ops.context import Chunks, OpContext, ReadContext
from pyalluxio.master.ops.tree_walk import again, for_each_below
from pyalluxio.master.ops.ufs_steps import StalePlan
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup

_REQUIRED = (AclEntryType.OWNER, AclEntryType.OWNING_GROUP, AclEntryType.OTHER)
_NAMED = (AclEntryType.NAMED_USER, AclEntryType.NAMED_GROUP)


class SetAclRequest(Struct):
    """One action with its entries; `path` is canonical."""

    path: str
    action: SetAclAction
    entries: tuple[AclEntry, ...] = ()
    recursive: bool = False
    operation_id: OperationId | None = None
    if_origin_id: int | None = None  # see `checks.check_origin`


def run(context: OpContext, request: SetAclRequest) -> Chunks[None]:
    """Change the ACLs, those of descendants first; it only yields if there are many.

    Raises:  AccessDenied: neither owner nor superuser; FileDoesNotExist; InvalidPath; InvalidArgument: it would remove
             the mask of an extended ACL; Internal: a default ACL for a file, removal of a base entry, or a named entry
             without a name; Unknown: a replacement without base entries; StalePlan; FileReplaced.
    """
    if context.is_done(request.operation_id):
        return
    path = request.path
    found = lookup(context.tx, path)
    checks.check_owner(context, found)
    top = found.inode
    if top is None:
        raise FileDoesNotExist.at(path)
    _check_entries(request)
    checks.check_origin(context, top, path, request.if_origin_id)
    if request.action in (SetAclAction.MODIFY, SetAclAction.REMOVE) and not request.entries:
        context.remember(request.operation_id, top.id)
        return
    has_rights = checks.has_all_rights(context)
    for_files = _without_defaults(request) if context.settings.is_secure else request

    def check_below(context: OpContext, path: str, inode: Inode) -> None:
        if not has_rights:
            with checks.below(context, request.path):
                checks.check_owner(context, lookup(context.tx, path))
        if part := request if inode.is_directory else for_files:
            _check_inode(part, path, inode)

    def change_below(context: OpContext, path: str, inode: Inode) -> None:
        if part := request if inode.is_directory else for_files:
            _change(context, part, inode)

    _check_inode(request, path, top)
    if request.recursive and top.is_directory:
        context = yield from for_each_below(context, top, path, check_below)
        context = yield from for_each_below(context, top, path, change_below)
    now = again(context, top)
    if now is None:
        raise StalePlan.at(path)
    _change(context, request, now)
    new_permissions.pass_on(context, now)
    context.remember(request.operation_id, now.id)


def _without_defaults(request: SetAclRequest) -> SetAclRequest | None:
    """Return the part of a request that changes access ACLs; None if it has none."""
    entries = tuple(entry for entry in request.entries if not entry.is_default)
    if request.action is SetAclAction.REMOVE_DEFAULT or not (entries or request.action is SetAclAction.REMOVE_ALL):
        return None
    return replace(request, entries=entries)


def _check_entries(request: SetAclRequest) -> None:
    for entry in request.entries:
        # Records store the owner under the empty name: such an entry would change the base permissions when read back.
        if entry.type in _NAMED and not entry.subject:
            raise Internal(
                f"Subject for type {entry.type.name} cannot be empty: name the user or group, or use the base entry."
            )
    if request.action is SetAclAction.REPLACE:
        given = {entry.type for entry in request.entries}
        missing = [kind.name for kind in _REQUIRED if kind not in given]
        if missing:
            raise Unknown(f"Replacing the ACL of {request.path} needs the base entries; missing: {', '.join(missing)}.")


def _check_inode(request: SetAclRequest, path: str, inode: Inode) -> None:
    removes_default = request.action is SetAclAction.REMOVE_DEFAULT
    if not inode.is_directory and (removes_default or any(entry.is_default for entry in request.entries)):
        raise Internal(f"{path} is a file: only directories have a default ACL.")
    changed = acls.changed(inode.acl, inode.default_acl, request.action, request.entries)
    before = limits.size_of_acls(inode.acl, inode.default_acl)
    limits.check(f"The named ACL entries of {path}", limits.size_of_acls(*changed), before)


def default_after(context: ReadContext, request: SetAclRequest, folder: Inode) -> acls.Acl | None:
    """Return the default ACL that a request gives to a folder. Raises like `acl.changed`."""
    before = None if _drops_default(context, request) else folder.default_acl
    return acls.changed(folder.acl, before, request.action, request.entries)[1]


def _drops_default(context: ReadContext, request: SetAclRequest) -> bool:
    """Outside secure mode, a replacement keeps the named entries that the new list leaves out, as in 2.9."""
    replaces_default = request.action is SetAclAction.REPLACE and any(entry.is_default for entry in request.entries)
    return replaces_default and context.settings.is_secure


def _change(context: OpContext, request: SetAclRequest, inode: Inode) -> None:
    if _drops_default(context, request):
        context.emit(SetAclEntry(id=inode.id, op_time_ms=context.now_ms, action=SetAclAction.REMOVE_DEFAULT))
    context.emit(SetAclEntry(id=inode.id, op_time_ms=context.now_ms, action=request.action, entries=request.entries))
    if context.settings.is_secure:
        # A mask counts only beside named entries. Without those, the group must not get what the mask has withheld.
        acl, _ = acls.changed(inode.acl, inode.default_acl, request.action, request.entries)
        mask = inode.acl.mask if request.action is SetAclAction.REMOVE_ALL and inode.acl.is_extended else None
        if any(entry.type is AclEntryType.MASK and not entry.is_default for entry in request.entries):
            mask = acl.mask
        if mask is not None and not acl.is_extended:
            context.emit(UpdateInodeEntry(id=inode.id, mode=acl.mode & (0o707 | mask << 3)))
