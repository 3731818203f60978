"""setAttribute: owner, group, mode, pin, TTL, replication, persistence, extended attributes.

Pin and replication always apply to everything below a directory; the other attributes only if the request is recursive.
Everything is checked before anything changes. The call ends at the first refusal of the under storage: inodes earlier
in the walk stay changed; that inode and all later ones, of which the target is the last, are not changed, as in 2.9.

No attribute changes the modification time, by which programs find the newest file. 2.9 moves it for pins and TTLs.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Mapping

from msgspec import Struct, field
from msgspec.structs import replace

from pyalluxio.errors import AccessDenied, AlluxioError, FileDoesNotExist, Internal, ReadOnly, Unknown
from pyalluxio.journal.entries import (
    PERSISTED,
    OperationId,
    TtlAction,
    UpdateInodeDirectoryEntry,
    UpdateInodeEntry,
    UpdateInodeFileEntry,
    XAttrStrategy,
)
from pyalluxio.master.ops import checks, limits, new_permissions, pin_quotas, rewritten_objects, ttl_rights
from pyalluxio.master.ops.context import Chunks, OpContext, ReadContext
from pyalluxio.master.ops.persist_done import persist_ancestors
from pyalluxio.master.ops.pin_ledger import Charges
from pyalluxio.master.ops.tree_walk import again, for_each_below
from pyalluxio.master.ops.ufs_steps import (
    NO_RESULTS,
    PathVanished,
    SetAttributes,
    StalePlan,
    StepResult,
    UfsResults,
    UfsStep,
)
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state import intents
from pyalluxio.master.state.acl import WRITE
from pyalluxio.master.state.apply import merged_xattr
from pyalluxio.master.state.inode import NO_REPLICATION_MAX, NO_TTL, Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.loaded import has_forgotten
from pyalluxio.master.state.tx import INODES
from pyalluxio.path import STICKY, STICKY_XATTR
from pyalluxio.ufs import fingerprint as fingerprints
from pyalluxio.wire.auth.groups import belongs


class SetAttributeRequest(Struct):
    """The attributes to change; None keeps an attribute. `path` is canonical.

    owner_groups  the groups of the new owner, as resolved on the master; only used if both owner and group are given
    """

    path: str
    recursive: bool = False
    owner: str | None = None
    group: str | None = None
    mode: int | None = None
    owner_groups: tuple[str, ...] = ()
    pinned: bool | None = None
    pinned_media: tuple[str, ...] = ()
    ttl_ms: int | None = None
    ttl_action: TtlAction | None = None
    replication_min: int | None = None
    replication_max: int | None = None
    persisted: bool | None = None
    xattr: Mapping[str, bytes] = field(default_factory=dict)
    xattr_strategy: XAttrStrategy = XAttrStrategy.TRUNCATE
    direct_children_loaded: bool | None = None
    operation_id: OperationId | None = None
    sticky: bool | None = None  # of directories; only together with `mode`
    if_origin_id: int | None = None  # see `checks.check_origin`

    @property
    def changes_permissions(self) -> bool:
        """Return whether the under storage is changed, and the mount point has to be writable."""
        return self.owner is not None or self.group is not None or self.mode is not None

    @property
    def replicates(self) -> bool:
        return self.replication_min is not None or self.replication_max is not None


def plan(context: ReadContext, request: SetAttributeRequest) -> tuple[UfsStep, ...]:
    """Check, and return the steps that change owner, group and mode of persisted paths in the under storage.

    Raises:  like `run`.
    """
    pages = plan_in_pages(context, request)
    try:
        next(pages)
        while True:
            pages.send(context)
    except StopIteration as stop:
        return stop.value  # type: ignore[no-any-return]


def plan_in_pages(
    context: ReadContext, request: SetAttributeRequest
) -> Generator[None, ReadContext, tuple[UfsStep, ...]]:
    """Plan for a tree that is too large for one step of the loop: yields after each page and receives the next context.

    The whole tree is also checked here: a request that is refused must not have changed the under storage.
    """
    if context.is_done(request.operation_id):
        return ()
    found, top = _check_target(context, request)
    steps: list[UfsStep] = []
    has_rights, is_whole = checks.has_all_rights(context), _is_checked_below(context, request, top)

    def visit(context: ReadContext, path: str, inode: Inode) -> None:
        if _is_pushed(request, inode):
            checks.check_ufs_mode(context, path, "Setting attributes")
            steps.append(_step(context, request, path, inode))

    def visit_below(context: ReadContext, path: str, inode: Inode) -> None:
        _check_below(context, request, path, inode, has_rights=has_rights, is_whole=is_whole)
        if request.recursive:
            visit(context, path, inode)

    _check_inode(request, found.path, top)
    if request.changes_permissions:
        if request.recursive or request.replicates or is_whole:
            context = yield from for_each_below(context, top, found.path, visit_below, skips_links=True)
        visit(context, found.path, top)
    return tuple(steps)


def run(context: OpContext, request: SetAttributeRequest, results: UfsResults = NO_RESULTS) -> Chunks[None]:
    """Change the attributes, those of descendants first; it only yields if there are many.

    The operation id is in the last entry, that of the path itself.

    Raises:  FileDoesNotExist; InvalidPath; AccessDenied: also for what the under storage refused; Unknown: the new
             owner is not in the new group, or the under storage refused the mode; PathVanished; Internal: invalid
             media, replication or persistence; StalePlan; OutOfSpace: a quota for pins; FileReplaced.
    """
    if context.is_done(request.operation_id):
        return
    found, top = _check_target(context, request)
    path = found.path
    has_rights, is_whole = checks.has_all_rights(context), _is_checked_below(context, request, top)
    refused: list[tuple[str, StepResult]] = []
    charges, is_charged = Charges(), context.pins.is_on and bool(request.pinned or request.replication_min)

    skips_links = request.changes_permissions  # as `chmod -R` and `chown -R` do

    def check_below(context: OpContext, path: str, inode: Inode) -> None:
        _check_below(context, request, path, inode, has_rights=has_rights, is_whole=is_whole)
        if is_charged and not inode.is_directory:
            pin_quotas.add_pin(context, charges, path, inode, _copies(request, inode))
        if request.recursive:
            _check_pushed(context, request, path, inode, results)

    def change_below(context: OpContext, path: str, inode: Inode) -> None:
        if not refused:
            _change(context, request, path, inode, results, refused, everything=request.recursive)

    _check_inode(request, path, top)
    _check_pushed(context, request, path, top, results)
    if top.is_directory and (request.recursive or request.replicates or is_charged or is_whole):
        context = yield from for_each_below(context, top, path, check_below, skips_links=skips_links)
        pin_quotas.require_room(context, path, charges)
    if top.is_directory and (request.recursive or request.replicates or request.pinned is not None):
        context = yield from for_each_below(context, top, path, change_below, skips_links=skips_links)
    now = again(context, top)
    if now is None:
        raise StalePlan.at(path)
    if not refused:
        _change(context, request, path, now, results, refused, everything=True, operation_id=request.operation_id)
    if refused:
        raise _refusal(path, top, *refused[0])


def run_on_one(context: OpContext, request: SetAttributeRequest, results: UfsResults = NO_RESULTS) -> None:
    """Do the same as `run`, at once, for a request that does not reach below its path."""
    if context.is_done(request.operation_id):
        return
    found, inode = _check_target(context, request)
    path = found.path
    _check_inode(request, path, inode)
    _check_pushed(context, request, path, inode, results)
    refused: list[tuple[str, StepResult]] = []
    _change(context, request, path, inode, results, refused, everything=True, operation_id=request.operation_id)
    if refused:
        raise _refusal(path, inode, *refused[0])


def _refusal(path: str, top: Inode, ufs_path: str, result: StepResult) -> AlluxioError:
    if result.has_vanished and top.is_directory:
        return PathVanished(
            f"Failed to change the attributes of {ufs_path}: the under storage no longer has it. "
            f'Sync the metadata of "{path}".'
        )
    # As in tests with 2.9.6: a mode that cannot be set, for example since the file has vanished, is UNKNOWN.
    kind = Unknown if result.is_of_mode and not issubclass(result.error_class, ReadOnly) else AccessDenied
    return kind(
        f"the under storage did not change the attributes of {ufs_path} ({str(result.error).rstrip('.')}). "
        "Nothing after it was changed."
    )


# --- checks --------------------------------------------------------------------------------------------------------


def _check_target(context: ReadContext, request: SetAttributeRequest) -> tuple[Lookup, Inode]:
    if request.owner is not None and request.group is not None and request.group not in request.owner_groups:
        raise Unknown(
            f"Could not change owner:group of {request.path} to {request.owner}:{request.group}: "
            f"user {request.owner} does not belong to group {request.group}."
        )
    found = lookup(context.tx, request.path)
    if request.changes_permissions:
        checks.check_writable_mount(context, request.path, recursive=request.recursive)
        if request.recursive:
            for mount in context.mounts.below(request.path):
                with checks.below(context, request.path, mount.path):
                    checks.check_writable_mount(context, mount.path, recursive=True)
    inode = found.inode
    if inode is None:
        raise FileDoesNotExist.at(request.path)
    _check_permission(context, request, found)
    _check_values(context, request)
    checks.check_origin(context, inode, request.path, request.if_origin_id)
    return found, inode


def _check_below(
    context: ReadContext, request: SetAttributeRequest, path: str, inode: Inode, *, has_rights: bool, is_whole: bool
) -> None:
    if not has_rights:
        with checks.below(context, request.path):
            if request.recursive:
                _check_permission(context, request, lookup(context.tx, path))
            elif is_whole:
                checks.check_permission(context, lookup(context.tx, path), WRITE)
                if _new_ttl_action(request, lookup(context.tx, request.path).deepest) is TtlAction.DELETE:
                    checks.check_deletion(context, path, inode, is_top=False)
    if request.recursive:
        _check_inode(request, path, inode)
    else:
        _check_replication(request, path, inode)


def _new_ttl_action(request: SetAttributeRequest, inode: Inode) -> TtlAction | None:
    """Return the action of the TTL that a request sets or changes; None if it keeps or removes the TTL."""
    ttl_ms = inode.ttl_ms if request.ttl_ms is None else request.ttl_ms
    action = inode.ttl_action if request.ttl_action is None else request.ttl_action
    return None if ttl_ms == NO_TTL or (ttl_ms, action) == (inode.ttl_ms, inode.ttl_action) else action


def _is_checked_below(context: ReadContext, request: SetAttributeRequest, top: Inode) -> bool:
    """Return whether the caller needs WRITE on a whole tree, which a pin, a number of copies or a TTL affects."""
    if not context.settings.is_secure or not top.is_directory or checks.has_all_rights(context):
        return False
    return request.pinned is not None or request.replicates or _new_ttl_action(request, top) is not None


def needs_whole_tree(context: ReadContext, request: SetAttributeRequest) -> bool:
    """Return whether a tree must be loaded for its checks: the new TTL also deletes what is loaded later.

    Raises:  like `run`.
    """
    if not checks.is_strict(context):
        return False
    _, top = _check_target(context, request)
    return top.is_directory and _new_ttl_action(request, top) is TtlAction.DELETE


def _check_pushed(
    context: ReadContext, request: SetAttributeRequest, path: str, inode: Inode, results: UfsResults
) -> None:
    if _is_pushed(request, inode):
        checks.check_ufs_mode(context, path, "Setting attributes")
        results.at(path)


def _check_permission(context: ReadContext, request: SetAttributeRequest, found: Lookup) -> None:
    # Linux lets an owner name itself, as `chown ann:lab` and `tar` do; 2.9 does not.
    if request.owner is not None and not (context.settings.is_secure and request.owner == found.deepest.owner):
        checks.check_superuser(context, found.path)
    if request.changes_permissions or _xattr_needs_owner(request, found.deepest):
        checks.check_owner(context, found)
    if not request.changes_permissions:
        checks.check_permission(context, found, WRITE)
    if context.settings.is_secure:
        _check_strictly(context, request, found)


def _xattr_needs_owner(request: SetAttributeRequest, inode: Inode) -> bool:
    """Return whether they change a sticky bit, or, as on Linux, are `user.*` attributes of a sticky directory."""
    if not (request.xattr and inode.is_directory):
        return False
    if inode.is_sticky and any(name.startswith("user.") for name in request.xattr):
        return True
    return inode.is_sticky != (STICKY in (merged_xattr(inode.xattr, dict(request.xattr), request.xattr_strategy) or ()))


def _check_strictly(context: ReadContext, request: SetAttributeRequest, found: Lookup) -> None:
    """Check a new group, and the attributes on which the master later acts with its own rights."""
    inode = found.deepest
    if request.persisted and inode.persistence_state != PERSISTED:
        checks.check_superuser(context, found.path)  # the file would show whatever the storage has at its path
    is_foreign_group = request.group and request.group != inode.group and not belongs(context.groups, request.group)
    if is_foreign_group and not checks.has_all_rights(context):
        raise AccessDenied(f"user={context.user} cannot give {found.path} to {request.group}: it is not in that group.")
    _check_expiry(context, found, _new_ttl_action(request, inode))


def _check_expiry(context: ReadContext, found: Lookup, action: TtlAction | None) -> None:
    """Check that the caller could now delete what a TTL will."""
    if action is TtlAction.DELETE_ALLUXIO:
        checks.check_owner(context, found)  # its permissions would be lost
    if action not in (None, TtlAction.FREE):
        checks.check_removal(context, found)
        if found.names:
            checks.check_deletion(context, found.path, found.deepest, is_top=True)


def _check_values(context: ReadContext, request: SetAttributeRequest) -> None:
    if request.pinned:
        for medium in request.pinned_media:
            if medium not in context.settings.media:
                known = ", ".join(context.settings.media)
                raise Internal(f'{request.path} cannot be pinned to the medium "{medium}"; there are {known}.')
    if request.replication_min is not None and request.replication_min < 0:
        raise Internal(f"{request.path} cannot have at least {request.replication_min} copies; the minimum is 0.")
    if request.persisted is False:
        raise Internal(f"{request.path} cannot be marked as not persisted; only persisted=true is possible.")


def _check_inode(request: SetAttributeRequest, path: str, inode: Inode) -> None:
    _check_replication(request, path, inode)
    if request.xattr:
        before = intents.visible(inode.xattr)
        after = merged_xattr(before, dict(request.xattr), request.xattr_strategy)
        limits.check(f"The extended attributes of {path}", limits.size_of(after), limits.size_of(before))
    if request.persisted:
        if inode.is_directory:
            raise Internal(f"{path} is a directory; only a file can be marked persisted.")
        if not inode.completed:
            raise Internal(f"{path} is not complete yet; only a complete file can be marked persisted.")


def _check_replication(request: SetAttributeRequest, path: str, inode: Inode) -> None:
    if inode.is_directory or not request.replicates:
        return
    least, most = _replication(request, inode)
    if most != NO_REPLICATION_MAX and most < least:
        raise Internal(f"{path} cannot have at most {most} and at least {least} copies.")


def _replication(request: SetAttributeRequest, inode: Inode) -> tuple[int, int]:
    least = inode.replication_min if request.replication_min is None else request.replication_min
    most = inode.replication_max if request.replication_max is None else request.replication_max
    return least, most


# --- the under storage ---------------------------------------------------------------------------------------------


def _is_pushed(request: SetAttributeRequest, inode: Inode) -> bool:
    is_whole = inode.is_directory or inode.completed
    return inode.persistence_state == PERSISTED and is_whole and request.changes_permissions


def _step(context: ReadContext, request: SetAttributeRequest, path: str, inode: Inode) -> SetAttributes:
    """Name only what changes: the storage may not know the file's owner in the cluster."""
    ufs_path, mount = context.mounts.resolve(path)
    # Another program may have set the bit after the directory was loaded. A caller cannot mean to clear that one.
    sticky = request.sticky if request.sticky or inode.is_sticky else None
    return SetAttributes(
        path, ufs_path, mount.mount_id, request.owner, request.group, request.mode, path != request.path, sticky
    )


def _fingerprint(inode: Inode, result: StepResult) -> str | None:
    """Return the inode's fingerprint with its current attributes and unchanged content; None to keep it."""
    if not result.fingerprint:
        return None
    known = inode.ufs_fingerprint
    if result.versions is not None:
        known = fingerprints.after_own_change(known, *result.versions)
    before, after = fingerprints.parse(known), fingerprints.parse(result.fingerprint)
    if before is None or after is None:
        return result.fingerprint
    return replace(before, owner=after.owner, group=after.group, mode=after.mode).text()


# --- entries -------------------------------------------------------------------------------------------------------


def _change(
    context: OpContext,
    request: SetAttributeRequest,
    path: str,
    inode: Inode,
    results: UfsResults,
    refused: list[tuple[str, StepResult]],
    *,
    everything: bool,
    operation_id: OperationId | None = None,
) -> None:
    """Change one inode; without `everything`, only the attributes that always apply to a whole subtree."""
    is_charged = context.pins.is_on and _takes_charge(context, request, path, inode)
    fingerprint = None
    if everything and _is_pushed(request, inode):
        result = results.at(path)
        if result.error is not None:
            refused.append((context.mounts.resolve(path).ufs_path, result))
            return
        if result.is_skipped:
            return
        fingerprint = _fingerprint(inode, result)
    loaded = None if has_forgotten(inode) else request.direct_children_loaded
    if everything and inode.is_directory and loaded is not None and loaded != inode.direct_children_loaded:
        context.emit(UpdateInodeDirectoryEntry(id=inode.id, direct_children_loaded=loaded))
    if request.pinned is not None:
        media = request.pinned_media if request.pinned else ()
        _pin(context, inode, request.pinned, media)
    if request.replicates and not inode.is_directory:
        inode = again(context, inode) or inode
        least, most = _replication(request, inode)
        context.emit(UpdateInodeFileEntry(id=inode.id, replication_max=most, replication_min=least))
        _pin(context, inode, least > 0, inode.medium_types if least > 0 else ())
    if is_charged:
        pin_quotas.record_pinner(context, inode, context.user)
    if not inode.is_directory and (request.pinned is not None or request.replicates):
        context.pins.note(context.tx, inode.id)
    if everything:
        _change_attributes(context, request, path, inode, fingerprint, operation_id)
    if request.changes_permissions and path == request.path:  # the walk of a tree meets temporary files by itself
        new_permissions.pass_on(context, inode)


def _takes_charge(context: OpContext, request: SetAttributeRequest, path: str, inode: Inode) -> bool:
    """Return whether the caller is charged for an inode's pin from now on.

    Raises:  OutOfSpace. In a tree that was checked as a whole, only if other calls have pinned files since.
    """
    if inode.is_directory:
        return bool(request.pinned) and not inode.pinned
    more = Charges()
    is_charged = pin_quotas.add_pin(context, more, path, inode, _copies(request, inode))
    pin_quotas.require_room(context, path, more)
    return is_charged


def _copies(request: SetAttributeRequest, file: Inode) -> int:
    """Return the minimum of copies that a request gives a file; 0 if it pins nothing."""
    if request.replication_min is not None:
        return request.replication_min
    return max(1, file.replication_min) if request.pinned else 0


def _pin(context: OpContext, inode: Inode, pinned: bool, media: tuple[str, ...]) -> None:
    context.emit(UpdateInodeEntry(id=inode.id, pinned=pinned, medium_type=media))


def _change_attributes(
    context: OpContext,
    request: SetAttributeRequest,
    path: str,
    inode: Inode,
    fingerprint: str | None,
    operation_id: OperationId | None,
) -> None:
    entry = UpdateInodeEntry(
        id=inode.id,
        owner=request.owner,
        group=request.group,
        mode=request.mode,
        ufs_fingerprint=fingerprint,
        operation_id=operation_id,
    )
    if request.mode is not None and inode.acl.is_extended and context.settings.is_secure:
        # As on Linux, `chmod 600` also locks out named users and groups. 2.9 leaves the mask alone.
        entry.acl = acls.to_entry(replace(inode.acl, mask=(request.mode >> 3) & acls.ALL))
    if inode.is_directory and request.sticky not in (None, inode.is_sticky):
        strategy = XAttrStrategy.UNION_REPLACE if request.sticky else XAttrStrategy.DELETE_KEYS
        context.emit(UpdateInodeEntry(id=inode.id, xattr=dict(STICKY_XATTR), xattr_update_strategy=strategy))
    if inode.is_directory:
        ttl_rights.record_setter(context, inode.id, _new_ttl_action(request, inode))
    if request.ttl_ms is not None and request.ttl_ms != inode.ttl_ms:
        entry.ttl = request.ttl_ms
    if request.ttl_action is not None and request.ttl_action != inode.ttl_action:
        entry.ttl_action = request.ttl_action
    if request.xattr:
        entry.xattr = dict(request.xattr)
        entry.xattr_update_strategy = request.xattr_strategy
    if request.persisted and inode.persistence_state != PERSISTED:
        entry.persistence_state = PERSISTED
        persist_ancestors(context, inode, path)
        rewritten_objects.note_own_write(context, inode, path)
    if entry != UpdateInodeEntry(id=inode.id):
        context.emit(entry)


def touch_folders(context: OpContext, folder_ids: Iterable[int]) -> None:
    """Advance the modification times of some folders."""
    for folder_id in sorted(folder_ids):
        if (folder := context.tx.get(INODES, folder_id)) is not None and folder.last_modified_ms < context.now_ms:
            context.emit(UpdateInodeEntry(id=folder_id, last_modification_time_ms=context.now_ms))


def set_access_times(context: OpContext, times_ms: Mapping[int, int]) -> None:
    """Update the access times of inodes, never backwards; deleted ones are skipped."""
    for inode_id, accessed_ms in times_ms.items():
        inode = context.tx.get(INODES, inode_id)
        if inode is not None and inode.last_accessed_ms < accessed_ms:
            context.emit(UpdateInodeEntry(id=inode_id, last_access_time_ms=accessed_ms))
