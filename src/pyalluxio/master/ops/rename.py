"""rename: changes the parent or name of an inode; if it is persisted, the under storage is changed first."""

from __future__ import annotations

from collections.abc import Generator
from itertools import islice

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.errors import AccessDenied, FileAlreadyExists, FileDoesNotExist, InvalidPath
from pyalluxio.journal.entries import (
    NOT_PERSISTED,
    PERSISTED,
    TO_BE_PERSISTED,
    OperationId,
    RenameEntry,
    TtlAction,
    UpdateInodeEntry,
)
from pyalluxio.master.ops import (
    append,
    checks,
    create_path,
    delete,
    hidden_files,
    left_copies,
    live_writers,
    lost_files,
    older_version,
    rewrites,
    rewritten_objects,
    ttl_rights,
    user_metadata,
)
from pyalluxio.master.ops.complete_file import schedule_persist
from pyalluxio.master.ops.context import Chunks, OpContext, ReadContext, require
from pyalluxio.master.ops.tree_walk import TreeWalk, for_each_below
from pyalluxio.master.ops.ufs_steps import (
    NO_RESULTS,
    DeleteFile,
    DeleteKnownDirectory,
    Interrupted,
    MakeDirectory,
    Rename,
    StepResult,
    UfsResults,
    UfsStep,
)
from pyalluxio.master.state import features
from pyalluxio.master.state.acl import WRITE
from pyalluxio.master.state.features import Feature
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.inode_tree import Lookup, children, children_first, inode_at, lookup
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.intents import EXTENDS
from pyalluxio.master.state.mount_table import is_local
from pyalluxio.ufs import fingerprint
from pyalluxio.wire.key_folders import UPLOAD_ID

EXAMINED_MAX = 50
KNOWN_BY_MAX = 3


class RenameRequest(Struct):
    """What the client wants.

    replaces_file   the source was written next to the target to replace it, and gets this TTL
    completes_file  the same, but the target must still be free
    if_file_id      compare-and-swap: the target must be the file with this id
    is_resumed      an earlier attempt may have changed the storage; never journaled
    """

    path: str
    new_path: str
    persist: bool = False
    s3_overwrite: bool = False
    s3_multipart_upload: bool = False
    operation_id: OperationId | None = None
    replaces_file: bool = False
    ttl_ms: int = NO_TTL
    ttl_action: TtlAction = TtlAction.DELETE
    completes_file: bool = False
    if_file_id: int | None = None
    session: live_writers.Session | None = None
    is_resumed: bool = False


class StoredFile(Struct, frozen=True):
    """A file by which a renamed path is recognized in the under storage; `name` is relative to it, "" is itself."""

    name: str
    fingerprint: str
    length_bytes: int


class _Checked(Struct):
    source: Lookup
    target: Lookup
    inode: Inode
    replaced: Inode | None  # the inode that the rename overwrites


def may_walk_trees(request: RenameRequest) -> bool:
    """Return whether a rename persists or replaces whole directories, and needs `plan_in_parts` and `run_in_chunks`."""
    return request.persist or (request.s3_overwrite and not request.replaces_file)


def plan_in_parts(context: ReadContext, request: RenameRequest) -> Generator[None, ReadContext, tuple[UfsStep, ...]]:
    """Plan a rename that may replace a directory; it yields between steps, and both paths must be locked."""
    known = {""}

    def note(context: ReadContext, path: str, inode: Inode) -> None:
        if inode.is_directory or not hidden_files.may_hide(inode):
            known.add(paths.relative(path, request.new_path))

    checked = None if context.is_done(request.operation_id) else _check(context, request)
    if checked is not None and checked.replaced is not None and _deletes_in_ufs(context, checked, request):
        context = yield from for_each_below(context, checked.replaced, request.new_path, note)
    return plan(context, request, frozenset(known))


def plan(context: ReadContext, request: RenameRequest, known: frozenset[str] = frozenset()) -> tuple[UfsStep, ...]:
    """Check, and return the steps on the under storage: none for a source that is not persisted.

    known  what the storage may have below a directory that is replaced, relative to it

    Raises:  like `run`.
    """
    if context.is_done(request.operation_id):
        return ()
    checked = _check(context, request)
    if checked is None:
        return ()
    _check_fences(context, checked, request)
    mounts = context.mounts
    steps: list[UfsStep] = []
    replaced = _replaced_in_ufs(context, checked, request, known)
    if replaced is not None and not older_version.is_stored(checked.inode):
        steps.append(replaced)
    if older_version.is_stored(checked.inode):
        steps += _parent_steps(context, checked.target)
        ufs_path, mount = mounts.resolve(request.path)
        new_ufs_path = mounts.resolve(request.new_path).ufs_path
        is_directory = checked.inode.is_directory
        target = checked.replaced
        is_hidden = target is not None and not target.is_directory and hidden_files.may_hide(target)
        if request.replaces_file:
            replaced = None  # storages replace a file in one step, so that readers always find one
        steps.append(
            Rename(
                request.path,
                ufs_path,
                request.new_path,
                new_ufs_path,
                mount.mount_id,
                is_directory,
                replaced,
                is_target_free=is_hidden or (checked.replaced is None and not request.replaces_file),
                is_hidden=is_hidden,
                if_stored=_condition(checked, request),
                rewrite=_rewrite(context, checked, request),
                is_only_older=checked.inode.persistence_state != PERSISTED or _awaits_first_file(context, checked),
            )
        )
    return tuple(steps)


def _rewrite(context: ReadContext, checked: _Checked, request: RenameRequest) -> fingerprint.Rewrite | None:
    return rewrites.of_rename(context, request.path, checked.inode, checked.replaced) if request.replaces_file else None


def _awaits_first_file(context: ReadContext, checked: _Checked) -> bool:
    """Return whether a directory only counts as stored for files that are still written: a bucket lacks it so far."""
    if not checked.inode.is_directory:
        return False
    below = list(islice(children_first(context.tx, checked.inode, checked.source.path), EXAMINED_MAX))
    stored = [inode for _, inode in below if not inode.is_directory and older_version.is_stored(inode)]
    return len(below) < EXAMINED_MAX and bool(stored) and not any(inode.completed for inode in stored)


def _condition(checked: _Checked, request: RenameRequest) -> str | None:
    """Return what the storage must have at the target of a file that was written through; see `Rename.if_stored`."""
    if checked.inode.persistence_state != PERSISTED:
        return None
    if request.completes_file:
        return ""
    if request.if_file_id is None or checked.replaced is None:
        return None
    return older_version.stored_fingerprint(checked.replaced) or None


def known_by(context: ReadContext, path: str) -> tuple[StoredFile, ...]:
    """Return some stored files at a path, or directly below it: a rename moves them, too."""
    inode = lookup(context.tx, path).inode
    if inode is None:
        return ()
    if not inode.is_directory:
        return (StoredFile("", inode.ufs_fingerprint, inode.length_bytes),) if inode.ufs_fingerprint else ()
    found: list[StoredFile] = []
    for name, child_id in islice(children(context.tx, inode.id), EXAMINED_MAX):
        child = inode_of(context.tx, child_id)
        if not child.is_directory and child.persistence_state == PERSISTED and child.ufs_fingerprint:
            found.append(StoredFile(name, child.ufs_fingerprint, child.length_bytes))
    return tuple(found[:KNOWN_BY_MAX])


def _replaced_in_ufs(
    context: ReadContext, checked: _Checked, request: RenameRequest, known: frozenset[str]
) -> DeleteFile | DeleteKnownDirectory | None:
    """Return the step that deletes the overwritten path in the under storage; None if it is not there."""
    replaced, path = checked.replaced, request.new_path
    if replaced is None or not _deletes_in_ufs(context, checked, request):
        return None
    ufs_path, mount = context.mounts.resolve(path)
    if not replaced.is_directory:
        return DeleteFile(path, ufs_path, mount.mount_id)
    return DeleteKnownDirectory(path, ufs_path, mount.mount_id, known)


def _deletes_in_ufs(context: ReadContext, checked: _Checked, request: RenameRequest) -> bool:
    """Return whether the overwritten path is deleted in the under storage before the rename."""
    replaced = checked.replaced
    if replaced is None or not (request.persist or request.replaces_file) or _kept_version(context, checked, request):
        return False
    return older_version.is_stored(replaced)


def _kept_version(context: ReadContext, checked: _Checked, request: RenameRequest) -> str:
    """Return the fingerprint of the overwritten file if it stays in the under storage for now, else ""."""
    if checked.replaced is None or not request.replaces_file or older_version.fingerprint_of(checked.inode):
        return ""
    if not features.is_on(context.tx, Feature.EXTENSIONS):
        return ""
    return "" if _would_expose(context, checked) else older_version.kept_for(checked.replaced, checked.inode)


def _would_expose(context: ReadContext, checked: _Checked) -> bool:
    """Return whether an overwritten object would come back without its permissions if the new file were lost."""
    replaced = checked.replaced
    return replaced is not None and checks.is_closed(context, replaced.acl) and checked.inode.acl != replaced.acl


def _undeleted_version(context: ReadContext, checked: _Checked, deletion: StepResult | None) -> str:
    """Return the fingerprint of the overwritten file if its deletion has failed, so that it goes with the new one."""
    if checked.replaced is None or deletion is None or deletion.error is None:
        return ""
    if context.settings.is_secure:  # at any level: every master with a secure mode knows older versions
        return older_version.stored_fingerprint(checked.replaced) or older_version.UNKNOWN
    is_on = features.is_on(context.tx, Feature.EXTENSIONS)
    return older_version.stored_fingerprint(checked.replaced) if is_on else ""


def run(context: OpContext, request: RenameRequest, results: UfsResults = NO_RESULTS) -> bool:
    """Rename the path; any existing target is an error, unless the S3 options replace it.

    Returns whether the under storage has shown that the file at the new path is the version that is known here.

    Raises:  AccessDenied; FileDoesNotExist: source, or the target's parent; InvalidPath; FileAlreadyExists;
             FileReplaced; StalePlan.
    """
    assert not request.persist, "run_in_chunks handles requests to persist"
    _run(context, request, results)
    moved = results.by_path.get(request.path)
    if moved is None or (inode := inode_at(context.tx, request.new_path)) is None:
        return False
    return fingerprint.is_same_content(inode.ufs_fingerprint, moved.fingerprint)


def run_in_chunks(context: OpContext, request: RenameRequest, results: UfsResults = NO_RESULTS) -> Chunks[None]:
    """Rename the path, with `persist` queueing its files that are not persisted; both paths must be locked.

    First the files are queued, and a directory to replace is emptied. The rename with the operation id comes last: if a
    client repeats the call after a fail-over, either all of it was done, or the rename was not.

    Raises:  like `run`.
    """
    if context.is_done(request.operation_id):
        return
    checked = _check(context, request)
    if checked is None:
        _remember(context, request)
        return
    _check_results(context, checked, request, results)
    top, length = checked.inode, len(request.path)

    def queue(context: OpContext, path: str, inode: Inode) -> None:
        if not inode.is_directory and inode.persistence_state == NOT_PERSISTED:
            schedule_persist(context, inode, request.new_path + path[length:], 0)

    if request.persist:
        queue(context, request.path, top)
        context = yield from for_each_below(context, top, request.path, queue)
    if checked.replaced is not None:
        walk = TreeWalk(checked.replaced, request.new_path, children_first=True)
        while not walk.is_done:
            for path, inode in walk.take(context.tx):
                delete.remove_inode(context, inode, path)
            if not walk.is_done:
                context = yield
    _run(context, request, results)


def _run(context: OpContext, request: RenameRequest, results: UfsResults) -> None:
    if context.is_done(request.operation_id):
        return
    checked = _check(context, request)
    if checked is None:
        _remember(context, request)
        return
    inode, target = checked.inode, checked.target
    parents = _check_results(context, checked, request, results)
    rewrite = _rewrite(context, checked, request)
    if (moved := results.by_path.get(request.path)) is not None and moved.versions is not None:
        _follow_stamp(context, inode, rewrite, *moved.versions)
    if not older_version.fingerprint_of(inode) and (rewrite is None or inode.persistence_state == PERSISTED):
        rewrites.unmark(context, inode)
    if checked.replaced is not None:
        assert not checked.replaced.child_count, "run_in_chunks has emptied it"
        delete.remove_inode(context, checked.replaced, request.new_path)
    parent = require(target.inodes[len(target.names) - 1], f'The parent of "{request.new_path}"')
    context.emit(
        RenameEntry(
            id=inode.id,
            op_time_ms=context.now_ms,
            new_parent_id=parent.id,
            new_name=target.names[-1],
            path=request.path,
            new_path=request.new_path,
            operation_id=request.operation_id,
        )
    )
    if request.replaces_file or request.completes_file:
        entry = UpdateInodeEntry(id=inode.id, ttl=inode.ttl_ms, ttl_action=inode.ttl_action)
        if not inode.is_directory and (request.ttl_ms, request.ttl_action) != (inode.ttl_ms, inode.ttl_action):
            entry.ttl = request.ttl_ms
            entry.ttl_action = ttl_rights.action_for(context, inode.owner, request.ttl_ms, request.ttl_action)
        deletion = results.by_path.get(request.new_path)
        if kept := _kept_version(context, checked, request) or _undeleted_version(context, checked, deletion):
            older_version.record(entry, kept, older_version.guard_for(context, checked.replaced or inode))
        context.emit(entry)
        if kept and checked.replaced is not None and _would_expose(context, checked):
            left_copies.restrict(context, inode, checked.replaced)
    elif lost_files.is_lost_version(inode):
        context.emit(UpdateInodeEntry(id=inode.id, ttl=NO_TTL))  # its user has rescued it, so it must not expire
    if inode.xattr and EXTENDS in inode.xattr:
        append.take_over(context, checked.replaced, inode.id, request.new_path)
    elif checked.replaced is not None:
        user_metadata.pass_on(context, checked.replaced, inode, request.new_path)
    if results.by_path:
        rewritten_objects.note_own_write(context, inode, request.new_path)
    for path, ancestor in parents:
        context.emit(UpdateInodeEntry(id=ancestor.id, persistence_state=TO_BE_PERSISTED))
        context.emit(create_path.persisted(ancestor.id, results.at(path)))


def _follow_stamp(
    context: OpContext, inode: Inode, rewrite: fingerprint.Rewrite | None, before: str, after: str
) -> None:
    """Record the stamp that a file has got by the rename, which would otherwise pass for another program's change."""
    known = older_version.stored_fingerprint(inode)
    text = rewrites.fingerprint_after(rewrite, after) if rewrite else fingerprint.after_own_change(known, before, after)
    if text != known and inode.persistence_state == PERSISTED:
        context.emit_from_storage(UpdateInodeEntry(id=inode.id, ufs_fingerprint=text))
    elif text != known:
        older_version.replace(context, inode, text)


def _remember(context: OpContext, request: RenameRequest) -> None:
    """Record a rename to the same path: it may be repeated when that path is gone."""
    context.remember(request.operation_id, lookup(context.tx, request.path).deepest.id)


def _check_fences(context: ReadContext, checked: _Checked, request: RenameRequest) -> None:
    live_writers.check_fence(context, request.session, request.new_path)
    if not request.is_resumed:
        live_writers.check_file(context, checked.inode.id, request.new_path)


def _check_results(
    context: ReadContext, checked: _Checked, request: RenameRequest, results: UfsResults
) -> list[tuple[str, Inode]]:
    """Check the results of the steps on the under storage; return the target's ancestors that it has now."""
    if not results.by_path:  # else the storage was changed while the lock was held, and the namespace has to follow
        _check_fences(context, checked, request)
    if not older_version.is_stored(checked.inode):
        if _deletes_in_ufs(context, checked, request):
            deletion = results.at(request.new_path)
            may_be_gone = deletion.may_pass or (request.is_resumed and deletion.error is not None)
            if may_be_gone and not is_local(context.mounts.mount_of(request.new_path).ufs_uri):
                # Only the reply may be lost. If the new file were given up now, neither version would be left.
                if results.is_last_attempt and request.replaces_file:
                    return []
                raise Interrupted(
                    f'"{request.new_path}" is not replaced yet: {deletion.error} The master completes that if the '
                    "storage answers again soon."
                )
            results.done_at(request.new_path)
        return []
    results.done_at(request.path)
    parents = _unpersisted_parents(context, checked.target)
    for path, _ in parents:
        results.done_at(path)
    return parents


def _check(context: ReadContext, request: RenameRequest) -> _Checked | None:
    """Check everything, in the order of the rules; None if there is nothing to do."""
    path, new_path = request.path, request.new_path
    source, target = lookup(context.tx, path), lookup(context.tx, new_path)
    checks.check_removal(context, source)
    checks.check_parent_permission(context, target, WRITE)
    checks.check_new_name(context, target)
    checks.check_writable_mount(context, path, recursive=True)
    checks.check_writable_mount(context, new_path, recursive=True)
    inode = source.inode
    if inode is None:
        raise FileDoesNotExist.at(path)
    if path == new_path:
        return None
    if not source.names:
        raise InvalidPath(f'The root "/" cannot be renamed to "{new_path}".')
    if not target.names:
        raise InvalidPath(f'"{path}" cannot be renamed to the root "/".')
    mounts = context.mounts
    mount, new_mount = mounts.mount_of(path), mounts.mount_of(new_path)
    if mount.mount_id != new_mount.mount_id:
        raise InvalidPath(
            f'"{path}" cannot be renamed to "{new_path}": they are on different mount points, '
            f"{mount.path} and {new_mount.path}."
        )
    if new_mount.path == new_path or mount.path == path:
        raise InvalidPath(f'"{path}" cannot be renamed to "{new_path}": one of them is a mount point.')
    if paths.is_below(new_path, path):
        raise InvalidPath(f'"{path}" cannot be renamed to "{new_path}", which is below it.')
    if inside := mounts.below(path):
        # Mount points keep their paths, so the files in them would end up in another storage.
        inner = checks.shown(context, inside[0].path)
        raise InvalidPath(
            f'"{path}" cannot be renamed to "{new_path}": it contains the mount point {inner}. Unmount that '
            "first, and mount it again at its new path."
        )
    if len(target.inodes) < len(target.names):
        raise FileDoesNotExist.at(paths.parent(new_path))
    replaced = target.inode
    checks.check_file_id(replaced, new_path, request.if_file_id)
    if replaced is not None and mounts.below(new_path):
        raise InvalidPath(f'"{path}" cannot replace "{new_path}", which contains mount points.')
    if replaced is not None and request.replaces_file:
        if replaced.is_directory:
            raise FileAlreadyExists(f'"{new_path}" is now a directory: the file written to replace it cannot do so.')
    elif replaced is not None and not request.s3_overwrite:
        if request.s3_multipart_upload and _is_same_upload(inode, replaced):
            return None
        raise FileAlreadyExists(f'"{path}" cannot be renamed to "{new_path}", which already exists.')
    if replaced is not None and paths.is_below(path, new_path):
        raise InvalidPath(f'"{path}" cannot replace "{new_path}", which contains it.')
    _check_permissions(context, request, source, target)
    is_other_kind = replaced is not None and replaced.is_directory != inode.is_directory
    if is_other_kind and checks.is_strict(context) and left_copies.would_be_private(context, inode, path):
        raise FileAlreadyExists(f'"{path}" cannot replace "{new_path}", since only one is a folder: delete it first.')
    if older_version.is_stored(inode):
        checks.check_ufs_mode(context, path, "Renaming")
        checks.check_ufs_mode(context, new_path, "Renaming")
    return _Checked(source, target, inode, replaced)


def _check_permissions(context: ReadContext, request: RenameRequest, source: Lookup, target: Lookup) -> None:
    """Check what a rename needs beyond write permission on both folders."""
    if checks.has_all_rights(context):
        return
    if context.settings.is_secure and source.deepest.is_directory and source.names[:-1] != target.names[:-1]:
        checks.check_permission(context, source, WRITE)  # as on Linux
    if paths.is_temporary(target.path):
        checks.check_owner(context, source)  # it would pass for a version that its owner is writing
    replaced = target.inode
    if replaced is not None:
        is_replaced_there = older_version.is_stored(source.deepest) and not replaced.is_directory
        is_left_there = older_version.is_stored(replaced) and not (request.persist or request.replaces_file)
        if is_left_there and not is_replaced_there and context.settings.is_secure:
            checks.check_deletion(context, target.path, replaced, is_top=True, alluxio_only=True)
        is_next_version = paths.is_temporary(source.path) and source.deepest.acl == replaced.acl
        if is_next_version and not replaced.is_directory and checks.may(context, replaced, WRITE):
            return  # see `new_permissions.check_overwrite`
        checks.check_removal(context, target)
        # The content of a closed folder may not be loaded yet.
        may_have_content = replaced.child_count or (replaced.is_directory and not checks.may_empty(context, replaced))
        if may_have_content and context.settings.is_secure:
            raise AccessDenied(f'Only a superuser may replace the folder "{target.path}" with its content: delete it.')
        checks.check_deletion(context, target.path, replaced, is_top=True)


def _is_same_upload(inode: Inode, other: Inode) -> bool:
    upload_id = (inode.xattr or {}).get(UPLOAD_ID)
    return bool(upload_id) and upload_id == (other.xattr or {}).get(UPLOAD_ID)


def _unpersisted_parents(context: ReadContext, target: Lookup) -> list[tuple[str, Inode]]:
    """Return the target's ancestors that are missing in the under storage, top-down."""
    mount = context.mounts.mount_of(target.path)
    found = []
    for depth in range(1, len(target.names)):
        path, inode = target.path_of(depth), target.inodes[depth]
        if inode.persistence_state != PERSISTED and paths.is_below(path, mount.path):
            found.append((path, inode))
    return found


def _parent_steps(context: ReadContext, target: Lookup) -> list[MakeDirectory]:
    return [create_path.parent_step(context, path, inode) for path, inode in _unpersisted_parents(context, target)]
