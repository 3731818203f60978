"""delete: a file, or a directory with everything below it, children first.

The under storage comes first: `plan` returns what to list there, then what to delete; `run` removes the inodes whose
objects were deleted. Failures are collected: successful deletions stay, and the error names the rest. If a recursive
step fails, it may have deleted a part: the storage is listed again, and below that directory only the inodes whose
objects are gone are removed. If the storage does not answer, none are.

Unless the deletion is unchecked, only the versions that the namespace has are deleted. A file's step names its version,
and the files of a directory are compared with its listing. Any other version stays, and the error is OtherVersionKept.

A path that the caller may not delete keeps everything below it, and its ancestors, here and in the under storage: the
plan skips their objects, and only has a recursive step for directories that are deleted completely.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable, Iterator, Mapping, Set
from typing import NamedTuple

from msgspec import Struct, field
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import (
    AccessDenied,
    AlluxioError,
    DirectoryNotEmpty,
    FailedPrecondition,
    FileDoesNotExist,
    InvalidPath,
    OtherVersionKept,
    ReadOnly,
    StorageUnavailable,
    refusal_among,
)
from pyalluxio.ids import first_block_id
from pyalluxio.journal.entries import (
    LOST,
    PERSISTED,
    TO_BE_PERSISTED,
    DeleteBlockEntry,
    DeleteFileEntry,
    DeleteMountPointEntry,
    OperationId,
    RemoveSyncPointEntry,
    TtlAction,
    UpdateInodeDirectoryEntry,
    UpdateInodeEntry,
)
from pyalluxio.master.ops import checks, hidden_files, live_writers, older_version
from pyalluxio.master.ops.context import Chunks, OpContext, ReadContext
from pyalluxio.master.ops.tree_walk import CHUNK_INODES, TreeWalk, again
from pyalluxio.master.ops.ufs_steps import (
    NO_RESULTS,
    DeleteDirectory,
    DeleteFile,
    ListAll,
    LookAgain,
    UfsResults,
    UfsStep,
)
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state import name_sums, ttl
from pyalluxio.master.state.effects import DeleteGivenUp, UploadDeleted
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import Lookup, children, lookup
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.intents import BUCKET_UPLOAD
from pyalluxio.master.state.loaded import has_forgotten
from pyalluxio.master.state.tx import BLOCKS, INODES, MOUNTS, PUBLICATIONS, SYNC_POINTS
from pyalluxio.ufs import fingerprint as fingerprints
from pyalluxio.wire import key_folders

PLAN_INODES = 128  # at most 5 ms of work, with a permission check for each
FAILURES_SHOWN_MAX = 20

NOT_EMPTY = "the directory is not empty"
NOT_IN_SYNC = (
    "its under storage has files unknown here: sync the metadata or, if none appears, delete unchecked (rm -U)"
)
HIDES = "its under storage has another program's {name}, which is kept: sync the metadata, or delete unchecked (rm -U)"
APPEARED = "it appeared while its directory was being deleted"
UNKNOWN_APPEARED = "{error} {name} appeared there while it was being deleted"
NO_ANSWER = "{error} Nothing below it was deleted in Alluxio, since the under storage does not report what is left"


class DeleteRequest(Struct):
    path: str
    recursive: bool = False
    alluxio_only: bool = False
    unchecked: bool = False
    sync_parent_next_time: bool | None = None
    delete_mount_point: bool = False
    operation_id: OperationId | None = None
    unfinished_id: int | None = None  # delete only this file, and only if its writer has abandoned it
    file_id: int | None = None  # delete only this file
    is_key: bool = False  # as in a bucket: its directory gets no marker; see `namespace/calls/empty_prefixes.py`
    is_expiry: bool = False  # by the caller's TTL: the right to remove the path itself was checked when that was set
    session: live_writers.Session | None = None


class UfsOutcome(Struct):
    """The result of the deletion in the under storage: paths whose objects are gone, and why others are not.

    kept  paths that stay because of a failure that is reported for a directory above them
    """

    mount_points: Set[str] = frozenset()  # in the subtree: unmounted after their content is deleted
    deleted: set[str] = field(default_factory=set)  # a directory includes everything below it in its mount
    failed: dict[str, str] = field(default_factory=dict)
    kept: set[str] = field(default_factory=set)
    error_classes: dict[str, type[AlluxioError]] = field(default_factory=dict)  # of the errors that `failed` quotes

    def covers(self, path: str) -> bool:
        """Return whether nothing of a path is left in the under storage that this deletion has to delete."""
        at = path
        while at not in self.deleted:
            if at in self.mount_points or at == paths.ROOT:
                return at == path and at != paths.ROOT
            at = paths.parent(at)
        return True


NO_UFS = UfsOutcome()


# --- the under storage ---------------------------------------------------------------------------------------------


class Node(NamedTuple):
    """A path of the subtree that is to be deleted; `is_in_ufs`: it has an object of its own to delete.

    is_only_here  it was never stored: any object at its path in the under storage is another program's
    fingerprint   of the only version that may be deleted; "": any
    """

    is_directory: bool
    is_in_ufs: bool
    ufs_path: str
    mount_id: int
    is_only_here: bool
    fingerprint: str = ""
    length_bytes: int = 0


class DeletePlan(Struct):
    """The steps of a deletion in the under storage, in two rounds: list, then delete; `nodes` has parents first.

    refused     paths that the caller may not delete, with everything below them
    unfinished  ids of files that are being written through: objects at their paths may be another program's
    keeps_parent  the directory above `path` stays in a bucket, even if it is empty afterwards
    is_unchecked  files are deleted whatever their version
    """

    path: str
    keeps_parent: bool = True
    is_recursive: bool = True
    is_unchecked: bool = False
    nodes: dict[str, Node] = field(default_factory=dict)
    mount_points: set[str] = field(default_factory=set)
    refused: set[str] = field(default_factory=set)
    unfinished: dict[str, int] = field(default_factory=dict)
    listings: list[ListAll] = field(default_factory=list)
    concerns_ufs: bool = False

    def steps(
        self, listed: UfsResults, has_own_at: Callable[[str, int], bool] = lambda path, file_id: False
    ) -> tuple[tuple[UfsStep, ...], UfsOutcome]:
        """Return the steps that delete, given the listings, and an outcome that contains the directories out of sync.

        A directory with objects of other programs stays, and so do its ancestors; the rest of the tree is deleted.

        has_own_at  whether the cluster has stored an object at a path for an unfinished file
        """
        unknown = self._directories_with_unknown(listed, has_own_at)
        outcome = UfsOutcome(self.mount_points, failed=unknown)
        versions = self._fingerprints(listed)
        for path in self._replaced(listed):
            outcome.failed[path], outcome.error_classes[path] = str(OtherVersionKept.at(path)), OtherVersionKept
        blocked = _with_ancestors((*outcome.failed, *self.refused), self.path)
        steps: list[UfsStep] = []
        covered = UfsOutcome(self.mount_points)
        for path, node in self.nodes.items():
            if not node.is_in_ufs or path in blocked or covered.covers(path):
                continue
            covered.deleted.add(path)
            keeps_parent = self.keeps_parent or path != self.path
            if node.is_directory:
                was_empty = path in listed.by_path and not listed.at(path).names
                steps.append(DeleteDirectory(path, node.ufs_path, node.mount_id, keeps_parent, was_empty, versions))
            else:
                step = DeleteFile(path, node.ufs_path, node.mount_id, self.unfinished.get(path), keeps_parent)
                steps.append(replace(step, fingerprint=node.fingerprint, length_bytes=node.length_bytes))
        return tuple(steps), outcome

    def _fingerprints(self, listed: UfsResults) -> dict[str, str] | None:
        """Return the fingerprints of all listed files by their paths; None without a listing."""
        found = {top: each.fingerprints for top, each in listed.by_path.items() if each.fingerprints is not None}
        if not found:
            return None
        return {paths.join(top, name): text for top, files in found.items() for name, text in files.items()}

    def _replaced(self, listed: UfsResults) -> Iterator[str]:
        """Yield the stored paths at which the listings have another version, or another kind of path."""
        for top, result in listed.by_path.items():
            files = result.fingerprints or {}
            for name in result.names:
                node = self.nodes.get(path := paths.join(top, name))
                if node is None or not node.is_in_ufs or path in self.refused:
                    continue
                if node.is_directory:
                    is_same = name in result.directories or name not in files
                else:
                    known, there = node.fingerprint, files.get(name, "")
                    is_same = known in ("", there) or fingerprints.is_same_content(known, there)
                if not is_same:
                    yield path

    def looks(self, results: UfsResults) -> tuple[LookAgain, ...]:
        """Return steps that list all paths that could not be deleted, given the results of the deletion."""
        return tuple(
            LookAgain(path, node.ufs_path, node.mount_id, node.is_directory)
            for path, result in results.by_path.items()
            if result.error is not None and (node := self.nodes.get(path)) is not None
        )

    def outcome(self, prepared: UfsOutcome, results: UfsResults, left: UfsResults = NO_RESULTS) -> UfsOutcome:
        """Return the outcome of the steps.

        left  the results of `looks`
        """
        there: dict[str, set[str]] = {}  # remaining paths below directories that could not be deleted, by directory
        is_silent = False
        for path, result in results.by_path.items():
            found = left.by_path.get(path)
            if result.error is None or (found is not None and found.error is None and not found.names):
                prepared.deleted.add(path)
                continue
            prepared.failed[path], prepared.error_classes[path] = result.error, result.error_class
            if found is None or not self.nodes[path].is_directory:
                is_silent = is_silent or (found is not None and found.error is not None)
            elif found.error is not None:
                is_silent = True
                prepared.failed[path] = NO_ANSWER.format(error=result.error)
            else:
                names = [paths.join(path, name) for name in found.names if name]
                there[path] = _with_ancestors(names, path)
                unknown = (name for name in names if name not in self.nodes and not paths.is_temporary(name))
                if (name := next(unknown, None)) is not None:
                    prepared.failed[path] = UNKNOWN_APPEARED.format(error=result.error, name=name)
        if there or is_silent:
            self._keep(prepared, there, keeps_all=is_silent)
        return prepared

    def _keep(self, outcome: UfsOutcome, there: Mapping[str, Set[str]], *, keeps_all: bool) -> None:
        """Divide the paths below failed directories into those gone in the storage, and those that stay.

        Paths that only the cluster has stay as well: the call is refused, and they were never in the storage.

        there      what the storage has below each of them
        keeps_all  a storage does not answer: paths that are not certain to be gone stay
        """
        failed_above: dict[str, str] = {path: path for path in there}
        for path, node in self.nodes.items():  # parents first
            above = None if path in self.mount_points else failed_above.get(paths.parent(path))
            if above is not None and path not in there:
                failed_above[path] = above
                if node.is_in_ufs and path not in there[above]:
                    outcome.deleted.add(path)
            is_named = path == self.path or path in outcome.failed
            if (above is not None or keeps_all) and not is_named and not outcome.covers(path):
                outcome.kept.add(path)

    def _directories_with_unknown(self, listed: UfsResults, has_own_at: Callable[[str, int], bool]) -> dict[str, str]:
        """Return the reasons why directories stay, by their paths."""
        unstored = {path for path, file_id in self.unfinished.items() if not has_own_at(path, file_id)}
        found: dict[str, str] = {}
        for listing in self.listings:
            result = listed.at(listing.path)
            for name in result.names:
                path = paths.join(listing.path, name)
                node = self.nodes.get(path)
                if node is not None:
                    is_own = not (node.is_only_here or path in unstored)
                    if not is_own and not (node.is_directory and name in result.directories):
                        found[paths.parent(path)] = HIDES.format(name=path)
                    continue
                if paths.is_temporary(path):
                    continue
                parent = self.nodes.get(paths.parent(path))
                if parent is not None and parent.is_directory:
                    found.setdefault(paths.parent(path), NOT_IN_SYNC)
        return found


def plan(context: ReadContext, request: DeleteRequest) -> Generator[None, ReadContext, DeletePlan | None]:
    """Check, and return the plan for the under storage; None if it has nothing to delete.

    It yields where other calls may run, and receives a new view: the path must be locked throughout.

    Raises:  like `run`, except for the failures that it collects.
    Source:  tests with 2.9.6: with the option to delete mount points, their content is deleted too, but not their
             roots.
    """
    is_given_up = request.unfinished_id is not None
    if context.is_done(request.operation_id):
        return None
    live_writers.check_fence(context, request.session, request.path)  # not in `run`, which has to follow the storage
    if request.alluxio_only and not is_given_up:
        return None
    top, inode = check(context, request)
    if request.alluxio_only and not inode.completed:
        return None  # a complete file may have been persisted meanwhile, which its writer cannot know
    keeps_parent = _keeps_parent(request, inode, top.inodes[-2])
    planned = DeletePlan(request.path, keeps_parent, request.recursive, request.unchecked)
    is_unchecked = request.unchecked and (request.recursive or not has_forgotten(inode))  # it may only look empty
    listed = None if is_unchecked and may_skip_listing(context) else UfsOutcome(planned.mount_points)
    _add_node(context, planned, request.path, inode, listed)
    walk = TreeWalk(inode, request.path)
    linked = {request.path} if _is_link(inode) else set()  # links, and the directories behind them
    while not walk.is_done:
        for path, found in walk.take(context.tx, PLAN_INODES):
            is_behind_link = paths.parent(path) in linked
            if is_behind_link:
                _check_stored(path, found)
            if found.is_directory and (is_behind_link or _is_link(found)):
                linked.add(path)
            if paths.parent(path) in planned.refused or (
                not is_behind_link and _refusal(context, request, path, found)
            ):
                planned.refused.add(path)
            _add_node(context, planned, path, found, listed)
        if not walk.is_done:
            context = yield
    if not planned.concerns_ufs:
        return None
    for path in (request.path, *planned.mount_points):
        checks.check_ufs_mode(context, path, "Deleting")
    return planned


def _is_link(inode: Inode) -> bool:
    """Return whether a directory is a symbolic link in its storage. What is behind it stays there."""
    return inode.is_directory and bool(fingerprints.link_in(inode.ufs_fingerprint))


def _check_stored(path: str, inode: Inode) -> None:
    if not inode.is_directory and inode.persistence_state == TO_BE_PERSISTED and not paths.is_temporary(path):
        raise FailedPrecondition(
            f'Nothing was deleted: "{path}" is behind a symbolic link, and would be lost with it, since it is not '
            "stored yet. Wait until it is, or delete it first."
        )


def is_refused_at(context: ReadContext, request: DeleteRequest, path: str) -> bool:
    """Return whether a deletion has to leave a path below its own alone, which need not exist."""
    try:
        found = lookup(context.tx, path)
    except InvalidPath:
        return is_refused_at(context, request, paths.parent(path))
    depths = range(len(paths.components(request.path)) + 1, len(found.inodes))
    return any(_refusal(context, request, found.path_of(depth), found.inodes[depth]) for depth in depths)


def may_skip_listing(context: ReadContext) -> bool:
    """Return whether `unchecked` may delete what was never loaded, and so has passed no permission check."""
    return not checks.is_strict(context)


def _refusal(context: ReadContext, request: DeleteRequest, path: str, inode: Inode) -> AccessDenied | None:
    if _is_link(inode) and not (request.alluxio_only or inode_of(context.tx, inode.parent_id).is_sticky):
        return None  # its permissions are those of its target, which stays
    if request.is_expiry:
        return checks.expiry_refusal(context, path, inode, alluxio_only=request.alluxio_only)
    return checks.deletion_refusal(context, path, inode, is_top=False, alluxio_only=request.alluxio_only)


def _keeps_parent(request: DeleteRequest, inode: Inode, parent: Inode) -> bool:
    """Return whether a bucket has to keep the directory of a deleted path, with a marker if necessary."""
    if request.is_key or key_folders.is_upload(inode.xattr) or key_folders.is_upload(parent.xattr):
        return False
    return request.unfinished_id is None  # for a write that is given up, see `namespace/calls/empty_prefixes.py`


def _add_node(context: ReadContext, planned: DeletePlan, path: str, inode: Inode, listed: UfsOutcome | None) -> None:
    """Add a path that is in the under storage, or below a directory that is; trees that are only cached are skipped.

    listed  the directories to list, to which this adds; None lists nothing
    """
    nodes = planned.nodes
    ufs_path, mount = context.mounts.resolve(path)
    is_mount_point = mount.path == path
    is_in_ufs = older_version.is_stored(inode) and not is_mount_point
    if not (is_in_ufs or is_mount_point or paths.parent(path) in nodes):
        return
    is_only_here = not is_mount_point and hidden_files.may_hide(inode)
    fingerprint = "" if planned.is_unchecked else _known_version(path, inode)
    length_bytes = inode.length_bytes if fingerprint else 0
    nodes[path] = Node(inode.is_directory, is_in_ufs, ufs_path, mount.mount_id, is_only_here, fingerprint, length_bytes)
    if is_mount_point:
        planned.mount_points.add(path)
    elif (file_id := hidden_files.unfinished_id(inode, path)) is not None:
        planned.unfinished[path] = file_id
    planned.concerns_ufs = planned.concerns_ufs or is_in_ufs
    if listed is not None and inode.is_directory and is_in_ufs and not listed.covers(path):
        listed.deleted.add(path)
        planned.listings.append(ListAll(path, ufs_path, mount.mount_id, should_be_empty=not planned.is_recursive))


def _known_version(path: str, inode: Inode) -> str:
    """Return the fingerprint of a file's stored version; "" if it identifies none, or no other program writes there."""
    if inode.is_directory or paths.is_temporary(path):
        return ""
    fingerprint = older_version.stored_fingerprint(inode)
    return fingerprint if older_version.hash_in(fingerprint) not in ("", fingerprints.written_hash("")) else ""


def _with_ancestors(found: Iterable[str], top: str) -> set[str]:
    """Return paths with their ancestors, up to `top`."""
    upwards = set()
    for path in found:
        at = path
        while at not in upwards:
            upwards.add(at)
            if at == top:
                break
            at = paths.parent(at)
    return upwards


# --- the namespace -------------------------------------------------------------------------------------------------


def run(context: OpContext, request: DeleteRequest, outcome: UfsOutcome = NO_UFS) -> Chunks[None]:
    """Delete the path, in chunks of children before their parents.

    Raises:  AccessDenied; FileDoesNotExist; InvalidPath: the root; DirectoryNotEmpty: not recursive;
             FailedPrecondition, OtherVersionKept: some paths could not be deleted; the rest were.
             StorageUnavailable: in an outage.
    """
    if context.is_done(request.operation_id):
        return
    _, top = check(context, request)
    deletion = _Deletion(request, top, outcome)
    walk = TreeWalk(top, request.path, children_first=True)
    if request.alluxio_only and top.persistence_state == PERSISTED:  # the names that are left no longer prove a listing
        for entry in name_sums.ends_above(context.tx, request.path):
            context.emit(entry)
    while not walk.is_done:
        for path, inode in walk.take(context.tx, CHUNK_INODES):
            deletion.delete(context, path, inode)
        if not walk.is_done:
            context = yield
    deletion.delete(context, request.path, top)
    if deletion.failure_count:
        text = deletion.describe_failures()
        if any(issubclass(kind, StorageUnavailable) for kind in outcome.error_classes.values()):
            raise StorageUnavailable(text)
        if OtherVersionKept in outcome.error_classes.values():
            raise OtherVersionKept(text)
        raise refusal_among(deletion.shown_classes, text) or FailedPrecondition(text)
    if (
        request.alluxio_only
        and request.sync_parent_next_time is not None
        and not has_forgotten(inode_of(context.tx, top.parent_id))
    ):
        context.emit(UpdateInodeDirectoryEntry(top.parent_id, direct_children_loaded=not request.sync_parent_next_time))


class _Deletion(Struct):
    """A deletion in progress: it records the first failures, and which open directories the caller may not change."""

    request: DeleteRequest
    top: Inode
    outcome: UfsOutcome
    failure_count: int = 0
    shown: list[str] = field(default_factory=list)
    shown_classes: list[type[AlluxioError]] = field(default_factory=list)
    _is_closed: dict[int, bool] = field(default_factory=dict)  # directories by id, until everything below was visited

    def delete(self, context: OpContext, path: str, inode: Inode) -> None:
        """Delete one inode after its children, or record why it stays."""
        reason = self._reason_to_keep(context, path, inode)
        if inode.is_directory:
            self._is_closed.pop(inode.id, None)
        is_left = self.request.unfinished_id is not None and path in self.outcome.failed
        if is_left and paths.is_temporary(path):
            _delete_later(context, inode, self.request.operation_id)
        elif reason is None:
            _unmount(context, path)
            remove_inode(context, inode, path, self.request.operation_id if inode.id == self.top.id else None)
        elif reason:
            self.failure_count += 1
            if len(self.shown) < FAILURES_SHOWN_MAX:
                self.shown.append(f"{path} ({reason})")
                if kind := type(reason) if isinstance(reason, AlluxioError) else self.outcome.error_classes.get(path):
                    self.shown_classes.append(kind)

    def _reason_to_keep(self, context: OpContext, path: str, inode: Inode) -> AlluxioError | str | None:
        """Return why the inode stays, "" if the reason is reported for an ancestor; None if it is deleted.

        The plan has permitted deletions that the under storage has carried out, whatever changed meanwhile.
        """
        outcome = self.outcome
        if path in outcome.kept and self.request.unfinished_id is None:
            return ""
        is_gone_there = bool(outcome.deleted) and outcome.covers(path)
        if not is_gone_there and inode.id != self.top.id:
            if self._is_directory_closed(context, paths.parent(path), inode.parent_id):
                return ""
            if refusal := _refusal(context, self.request, path, inode):
                return refusal
        if inode.is_directory:
            now = again(context, inode)
            if now is not None and now.child_count:
                return outcome.failed.get(path, NOT_EMPTY)
        if self.request.unfinished_id is not None:
            return None  # its writer may have failed because of the storage
        if path in outcome.failed:
            return outcome.failed[path]
        needs_ufs = older_version.is_stored(inode) and not self.request.alluxio_only
        if needs_ufs and context.mounts.mount_of(path).path != path and not outcome.covers(path):
            return APPEARED
        return None

    def _is_directory_closed(self, context: OpContext, path: str, directory_id: int) -> bool:
        """Return whether the caller may not delete a directory below the top, or one above it."""
        unknown: list[tuple[str, Inode]] = []
        while directory_id != self.top.id and directory_id not in self._is_closed:
            directory = inode_of(context.tx, directory_id)
            unknown.append((path, directory))
            path, directory_id = paths.parent(path), directory.parent_id
        is_closed = self._is_closed.get(directory_id, False)
        for at, directory in reversed(unknown):
            is_closed = is_closed or _refusal(context, self.request, at, directory) is not None
            self._is_closed[directory.id] = is_closed
        return is_closed

    def describe_failures(self) -> str:
        more = self.failure_count - len(self.shown)
        text = f"Failed to delete {self.failure_count} paths: {', '.join(self.shown)}"
        return text + (f", and {more} more" if more > 0 else "")


def remove_inode(context: OpContext, inode: Inode, path: str, operation_id: OperationId | None = None) -> None:
    """Delete one file or empty directory, and the records of its blocks."""
    context.emit(
        DeleteFileEntry(
            id=inode.id,
            recursive=False,
            op_time_ms=context.now_ms,
            path=path,
            operation_id=operation_id,
        )
    )
    if inode.persistence_state == TO_BE_PERSISTED:  # its object may still arrive, and has its last permissions
        for _, entry in list(context.tx.scan(PUBLICATIONS, (inode.id, 0), (inode.id + 1, 0))):
            if entry.acl not in (None, acl := acls.to_entry(inode.acl)):
                context.emit(replace(entry, acl=acl))
    if inode.xattr and BUCKET_UPLOAD in inode.xattr:
        context.effects.append(UploadDeleted(inode.id, inode.xattr[BUCKET_UPLOAD]))
    if inode.pinned:
        context.pins.note(context.tx, inode.id)  # so that a file which replaces it is not counted beside it
    may_have_unlisted = not (inode.is_directory or inode.completed or inode.block_ids)  # CompleteFile would add it
    for block_id in (first_block_id(inode.id),) if may_have_unlisted else inode.block_ids:
        if context.tx.get(BLOCKS, block_id) is not None or (may_have_unlisted and context.locations(block_id)):
            context.emit(DeleteBlockEntry(block_id))


def _delete_later(context: OpContext, inode: Inode, operation_id: OperationId | None) -> None:
    """Keep a temporary file, which listings hide, until the storage can delete its object: expire its TTL."""
    context.emit(UpdateInodeEntry(id=inode.id, ttl=0, ttl_action=TtlAction.DELETE, operation_id=operation_id))
    context.effects.append(DeleteGivenUp(inode.id))


def check(context: ReadContext, request: DeleteRequest) -> tuple[Lookup, Inode]:
    """Return the path and its inode if the caller may delete it. Raises like `run`."""
    path = request.path
    found = lookup(context.tx, path)
    if not request.is_expiry:
        checks.check_removal(context, found)
    if not request.alluxio_only:
        checks.check_writable_mount(context, path, recursive=True)
    inode = found.inode
    if inode is None:
        raise FileDoesNotExist.at(path)
    if request.unfinished_id is not None and (
        inode.id != request.unfinished_id or inode.is_directory or (inode.completed and not paths.is_temporary(path))
    ):
        raise FileDoesNotExist(f'Path "{path}" is no longer an unfinished file of this writer.')
    if request.file_id not in (None, inode.id):
        raise FailedPrecondition(f'"{path}" was not deleted: another file has replaced it.')
    if inode.child_count and not request.recursive and (name := _living_child(context, inode)):
        text = f"Cannot delete non-empty directory {inode.name or path} because recursive is set to false"
        if paths.is_temporary(name) and checks.may_empty(context, inode):
            text += (
                f": {paths.without_mark(paths.join(path, name))} is being written, or its writer died within the last "
                f"{live_writers.SILENT_MS // 60_000} minutes. Wait, or delete recursively"
            )
        raise DirectoryNotEmpty(text)
    if request.recursive:
        _check_mounts(context, request)
    if not found.names:
        raise InvalidPath("Cannot delete the root directory")
    comes_back = request.alluxio_only and not _may_give_up(context, path, inode)
    is_only_link = _is_link(inode) and not request.alluxio_only
    if not (is_only_link or (request.is_expiry and inode.owner == context.user)):
        checks.check_deletion(context, path, inode, is_top=True, alluxio_only=comes_back)
    return found, inode


def _may_give_up(context: ReadContext, path: str, inode: Inode) -> bool:
    """Return whether the caller may drop a version that belongs to another user, as its writer has to.

    A temporary name is never loaded. But at feature level 0, the next file of that name could get its object.
    """
    is_version = paths.is_temporary(path) and not inode.is_directory and not older_version.is_guarded(context, inode)
    return is_version and not checks.is_closed(context, inode.acl)


def takes_object_along(context: ReadContext, request: DeleteRequest) -> bool:
    """Return whether a writer gives up a version that it may not read, and so may not leave in the storage."""
    inode = None if request.unfinished_id is None else context.tx.get(INODES, request.unfinished_id)
    return inode is not None and paths.is_temporary(request.path) and checks.is_closed(context, inode.acl)


def _living_child(context: ReadContext, directory: Inode) -> str:
    """Return the name of a child that keeps a directory, preferably one that listings show; "" without one.

    Temporary files whose TTL has expired or whose writer is silent do not count, nor do lost ones (see `lost_files`).
    """
    hidden = ""
    for name, child_id in children(context.tx, directory.id):
        if not paths.is_temporary(name):
            return name
        child = inode_of(context.tx, child_id)
        is_left = ttl.is_over(child, context.now_ms) or live_writers.is_silent(context, child_id)
        if child.persistence_state != LOST and not is_left:
            hidden = name
    return hidden


def _check_mounts(context: ReadContext, request: DeleteRequest) -> None:
    mounts = context.mounts
    inside = mounts.below(request.path)
    own = mounts.mounts.get(request.path)
    if own is not None:
        inside.insert(0, own)
    if inside and not request.delete_mount_point:
        raise AccessDenied(
            f"{request.path} is or contains a mount point ({checks.shown(context, inside[0].path)}). Unmount it "
            "first, or delete with --deleteMountPoint/-m."
        )
    for mount in inside:
        with checks.below(context, request.path, mount.path):
            checks.check_unmounting(context, lookup(context.tx, mount.path))
    read_only = [checks.shown(context, mount.path) for mount in inside if mount.read_only]
    if read_only:
        raise ReadOnly(f"{request.path} contains read-only mount points: {', '.join(read_only)}.")
    for mount in inside:
        checks.check_writable_mount(context, mount.path, recursive=True)


def _unmount(context: OpContext, path: str) -> None:
    table = context.tx.get(MOUNTS, 0)
    mount = None if table is None else table.mounts.get(path)
    if mount is not None:
        context.emit(DeleteMountPointEntry(path))
    mount_id = context.mounts.mount_of(path).mount_id if mount is None else mount.mount_id
    if context.tx.get(SYNC_POINTS, (mount_id, path)):
        context.emit(RemoveSyncPointEntry(path, mount_id))
