"""Loads metadata: paths of the under storage appear in the namespace.

The shell reads the storage, not this module. It passes the findings as plain data, and this module emits the entries
that create inodes for them. An existing name is not changed: comparing it is the task of `sync_metadata`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Generator, Mapping
from urllib.parse import unquote

from msgspec import Struct, field
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import FileDoesNotExist, InvalidPath
from pyalluxio.ids import BLOCKS_MAX, ROOT_INODE_ID, SEQUENCE_MAX, block_id, container_id, sequence_number
from pyalluxio.journal.entries import (
    PERSISTED,
    BlockInfoEntry,
    InodeDirectoryEntry,
    InodeFileEntry,
    LoadedEntry,
    TtlAction,
    UpdateInodeEntry,
)
from pyalluxio.master.ops import pin_quotas
from pyalluxio.master.ops.checks import may
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.file_info import new_stable_id
from pyalluxio.master.ops.persist_done import persist_ancestors
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.ops.stored_permissions import loaded_acl, recorded_acl, shared_mode
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state import features, loaded
from pyalluxio.master.state.inode import NO_PERSIST_JOB, NO_REPLICATION_MAX, NO_TTL, STAND_IN_ID, UNKNOWN_LENGTH, Inode
from pyalluxio.master.state.inode_tree import children, inode_at, lookup
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.mount_table import MountInfo, join_uri
from pyalluxio.master.state.tx import BLOCKS, MOVED_IDS
from pyalluxio.ufs.reserved_paths import CONFLICTS_FOLDER, is_reserved
from pyalluxio.ufs.stored_etag import ETAG, etag_of

FILE_MODE = 0o644
# Clients cannot name these in a request: the rest of the path would be parsed as a query or as another component.
_UNSPEAKABLE = re.compile(r"[/\\?\0]")
SEARCHED_AT_ONCE = 250  # paths of one step


class FoundStatus(Struct, frozen=True, gc=False):
    """The under storage's status of one file or directory.

    mode          None if it has none
    fingerprint   with content hash, "" if there is none
    length_bytes  of a file; -1 if unknown
    """

    name: str
    is_directory: bool
    length_bytes: int = 0
    owner: str = ""
    group: str = ""
    mode: int | None = None
    last_modified_ms: int | None = None
    fingerprint: str = ""
    content_hash: str | None = None
    xattr: Mapping[str, bytes] = field(default_factory=dict)
    is_hash_opaque: bool = False  # as in `UfsStatus`
    is_object: bool = False  # of a bucket: owner, group and mode are the defaults of its mount


class LoadOptions(Struct, frozen=True):
    """Attributes that the storage does not have: the block size, and the TTL from the request.

    keeps_permissions  a comparison does not change the owner, group and mode of existing paths
    accessed_ms        when the file was last opened, if it was
    """

    block_size_bytes: int
    ttl_ms: int = NO_TTL
    ttl_action: TtlAction = TtlAction.FREE
    keeps_permissions: bool = False
    accessed_ms: int = 0


class Missing(Struct, frozen=True):
    """A path without an inode, and its URI in the under storage."""

    path: str
    ufs_path: str
    mount_id: int


# --- one path ------------------------------------------------------------------------------------------------------


def missing(context: ReadContext, path: str) -> list[Missing]:
    """Return the components of a path that have no inode, top-down: those to look up in the under storage.

    Raises:  InvalidPath: it leads through a file.
    """
    found = lookup(context.tx, path)
    # A mount point has an inode, so all components without one are in one mount.
    mount = context.mounts.mount_of(path)
    missing_paths = (found.path_of(depth) for depth in range(len(found.inodes), len(found.names) + 1))
    return [
        Missing(each, join_uri(mount.ufs_uri, paths.relative(each, mount.path)), mount.mount_id)
        for each in missing_paths
    ]


def is_internal(path: str) -> bool:
    """Return whether the storage's file at a path is unfinished work of a cluster, which is never loaded."""
    return is_reserved(path) or paths.is_temporary(path)


def load_path(context: OpContext, path: str, statuses: Mapping[str, FoundStatus], options: LoadOptions) -> Inode:
    """Create inodes for a path and its missing ancestors; return the path's inode.

    statuses  the storage's status of every missing component, by path

    Raises:   FileDoesNotExist: the storage does not have it; InvalidPath: it leads through a file, or cannot be loaded.
    """
    found = lookup(context.tx, path)
    inode = found.deepest
    wanted = [found.path_of(depth) for depth in range(len(found.inodes), len(found.names) + 1)]
    for component in wanted:
        status = statuses.get(component)
        if status is None or is_internal(component):
            raise FileDoesNotExist.at(path)
        problem = problem_of(paths.name(component), status, options)
        if problem is not None:
            raise InvalidPath(f'Path "{path}" cannot be loaded from the under storage: {problem}.')
        if not status.is_directory and component != path:
            raise InvalidPath(f'Path "{path}" leads through a file of the under storage: {component}.')
    if wanted:
        mark_stored(context, inode, paths.parent(wanted[0]))
    for component in wanted:
        inode = add(context, inode, component, statuses[component], options)
    return inode


def will_be_readable(context: ReadContext, path: str, like: FoundStatus, options: LoadOptions) -> bool:
    """Return whether a missing file can be loaded, and the caller may read it then.

    like  has the owner and mode that the file and the missing directories above it have in the storage
    """
    found, mount = lookup(context.tx, path), context.mounts.mount_of(path)
    if not context.terms.covers(path) or not all(may(context, directory, acls.EXECUTE) for directory in found.inodes):
        return False
    if is_internal(path) or CONFLICTS_FOLDER in found.names:
        return False
    inode, names = found.deepest, found.missing
    for count, name in enumerate(names, start=1):
        is_directory = count < len(names)
        acl, default_acl = acls_of(context, inode, like, mount, is_directory=is_directory)
        inode = replace(inode, name=name, acl=acl, default_acl=default_acl)
        if problem_of(name, like, options) or not may(context, inode, acls.EXECUTE if is_directory else acls.READ):
            return False
    return True


def mark_stored(context: OpContext, directory: Inode, path: str) -> None:
    """Mark a directory and its ancestors persisted, since the under storage has something in it.

    Otherwise a rename or deletion of the directory would not include it in the storage.
    """
    if directory.persistence_state != PERSISTED:
        context.emit(UpdateInodeEntry(id=directory.id, persistence_state=PERSISTED))
        persist_ancestors(context, directory, path)


# --- the children of a directory -----------------------------------------------------------------------------------


def directories_to_load(context: ReadContext, path: str, *, always: bool) -> Generator[None, ReadContext, list[str]]:
    """Return the topmost directories below a path whose children were never loaded; it yields between steps.

    always  none counts as loaded, so these are the directories in the path itself
    """
    return topmost_directories(context, path, lambda inode: always or not inode.direct_children_loaded)


def topmost_directories(
    context: ReadContext, path: str, matches: Callable[[Inode], bool]
) -> Generator[None, ReadContext, list[str]]:
    """Return the topmost directories below a path that match; it yields between steps."""
    top, budget = inode_at(context.tx, path), StepBudget(SEARCHED_AT_ONCE)
    found: list[str] = []
    waiting = [] if top is None else [(top.id, path, "")]  # directories, and the names to continue with
    while waiting:
        directory_id, directory, first = waiting.pop()
        if budget.must_yield_before(directory):
            context = yield
        for name, child_id in budget.take(children(context.tx, directory_id, first)):
            if sequence_number(child_id) != SEQUENCE_MAX:  # only ids of files end with it
                if matches(inode_of(context.tx, child_id)):
                    found.append(paths.join(directory, name))
                else:
                    waiting.append((child_id, paths.join(directory, name), ""))
            if budget.is_spent:
                waiting.append((directory_id, directory, name + "\0"))
    return found


def length_max(options: LoadOptions) -> int:
    """Return the length of the longest file that can be loaded."""
    return BLOCKS_MAX * options.block_size_bytes


def problem_of(name: str, status: FoundStatus, options: LoadOptions) -> str | None:
    """Return why a path of the under storage cannot be loaded into the namespace, None if it can."""
    if not status.is_directory and status.length_bytes > length_max(options):
        return (
            f"its {status.length_bytes} bytes are more than {BLOCKS_MAX} blocks of {options.block_size_bytes} bytes; "
            "raise alluxio.user.block.size.bytes.default"
        )
    return problem_of_name(name)


def problem_of_name(name: str) -> str | None:
    """Return why no path of the namespace can have a name, None if one can."""
    if name in ("", ".", ".."):
        return "the name is empty or a relative one"
    if _UNSPEAKABLE.search(name):
        return f"the name {name!r} contains a slash, a backslash, a question mark or a NUL"
    try:
        name.encode()
    except UnicodeEncodeError:
        return f"the name {name!r} is not UTF-8"
    return None


# --- entries -------------------------------------------------------------------------------------------------------


def add(context: OpContext, parent: Inode, path: str, status: FoundStatus, options: LoadOptions) -> Inode:
    """Create and return the inode of a path that only exists in the under storage."""
    mount = context.mounts.mount_of(path)
    # A name that an earlier listing has lacked is new. Python's imports, for one, list again only if this time changes.
    if parent.direct_children_loaded or postdates(status, parent):
        folder = inode_of(context.tx, parent.id)
        if (parent.direct_children_loaded or postdates(status, folder)) and folder.last_modified_ms < context.now_ms:
            context.emit(UpdateInodeEntry(id=parent.id, last_modification_time_ms=context.now_ms))
    if status.is_directory:
        inode_id = _add_directory(context, parent, path, status, mount, options)
    else:
        inode_id = _add_file(context, parent, path, status, mount, options)
        if parent.pinned and context.pins.is_on:
            pin_quotas.keep_if_allowed(context, path, inode_id, pin_quotas.pinner_below(context, parent))
    # Without a hash, a reader could not tell whether a file that is loaded again is the one that it has opened.
    if (status.is_directory or status.content_hash) and features.is_on(context.tx, features.Feature.EXTENSIONS):
        stable_id = new_stable_id(context, inode_of(context.tx, inode_id))
        if not context.tx.get(MOVED_IDS, stable_id):
            context.emit(LoadedEntry(inode_id, stable_id))
    return inode_of(context.tx, inode_id)


def postdates(status: FoundStatus, folder: Inode) -> bool:
    """Return whether a path's time shows that it is new in a folder whose earlier names are not all known."""
    time_ms = status.last_modified_ms or 0
    if status.is_object:  # a bucket's folders have no times of their own
        return not status.is_directory and time_ms > max(folder.last_modified_ms, folder.creation_time_ms)
    return loaded.has_forgotten(folder) and time_ms > folder.last_modified_ms


def would_keep_permissions(
    context: ReadContext, parent: Inode, inode: Inode, mount: MountInfo, *, is_object: bool
) -> bool:
    """Return whether loading a path again would give it the same ACLs; its folder or mount may have changed."""
    if (stored := recorded_acl(inode, mount)) is None:
        return False
    status = FoundStatus(
        inode.name, inode.is_directory, 0, stored.owner, stored.group, stored.mode, is_object=is_object
    )
    acl, default_acl = acls_of(context, parent, status, mount, is_directory=inode.is_directory)
    if inode.is_directory:
        default_acl = acls.default_from_entry(acls.default_to_entry(default_acl, status.owner, status.group))
    return acl == inode.acl and (not inode.is_directory or default_acl == inode.default_acl)


def acls_of(
    context: ReadContext, parent: Inode, status: FoundStatus, mount: MountInfo, *, is_directory: bool
) -> tuple[acls.Acl, acls.Acl | None]:
    """Return the access and default ACL that a path gets when it is loaded."""
    default_mode = context.settings.directory_mode if is_directory else FILE_MODE
    mode = shared_mode(default_mode if status.mode is None else status.mode, mount)
    if parent.default_acl is not None and context.settings.is_secure and not status.is_object:
        superuser = inode_of(context.tx, ROOT_INODE_ID).owner
        if parent.owner not in (status.owner, superuser):  # its default ACL must not open the files of other users
            return acls.plain(status.owner, status.group, mode), parent.default_acl
    return loaded_acl(parent, status.owner, status.group, mode, is_directory=is_directory)


def _acl_of_directory(
    context: ReadContext, parent: Inode, name: str, status: FoundStatus, mount: MountInfo
) -> tuple[acls.Acl, acls.Acl | None]:
    if parent.name == CONFLICTS_FOLDER:  # it is named after its owner, and private; see `conflicts`
        return acls.plain(unquote(name, "latin-1"), status.group, 0o700), None
    return acls_of(context, parent, status, mount, is_directory=True)


class StandIns:
    """Makes what `add` would make of the objects in one directory, without ids and blocks; nothing is stored."""

    def __init__(self, context: ReadContext, parent: Inode, mount: MountInfo, listed_ms: int) -> None:
        self._context = context
        self._parent = parent
        self._mount = mount
        self._listed_ms = listed_ms
        self._file_acl: acls.Acl | None = None  # the same for all objects

    def of(self, status: FoundStatus) -> Inode:
        context, parent, default_acl, xattr = self._context, self._parent, None, None
        if status.is_directory:
            acl, default_acl = _acl_of_directory(context, parent, status.name, status, self._mount)
        else:
            acl = self._file_acl = (
                self._file_acl or acls_of(context, parent, status, self._mount, is_directory=False)[0]
            )
        if status.content_hash is not None:
            xattr = {**status.xattr, ETAG: etag_of(status.content_hash, is_opaque=status.is_hash_opaque)}
        modified_ms = self._listed_ms if status.last_modified_ms is None else status.last_modified_ms
        return Inode(
            *(STAND_IN_ID, parent.id, status.name, status.is_directory, self._listed_ms, modified_ms, modified_ms),
            *(acl, PERSISTED, parent.pinned),
            xattr=xattr,
            ufs_fingerprint=status.fingerprint,
            default_acl=default_acl,
            length_bytes=status.length_bytes,
            completed=not status.is_directory,
        )


def _add_directory(
    context: OpContext, parent: Inode, path: str, status: FoundStatus, mount: MountInfo, options: LoadOptions
) -> int:
    acl, default_acl = _acl_of_directory(context, parent, paths.name(path), status, mount)
    modified = context.now_ms if status.last_modified_ms is None else status.last_modified_ms
    inode_id = context.ids.directory(context.tx, context.emit)
    context.emit(
        InodeDirectoryEntry(
            id=inode_id,
            parent_id=parent.id,
            name=paths.name(path),
            persistence_state=PERSISTED,
            pinned=parent.pinned,
            creation_time_ms=context.now_ms,
            last_modification_time_ms=modified,
            mount_point=False,
            direct_children_loaded=False,
            ttl=NO_TTL if options.ttl_action is TtlAction.DELETE else options.ttl_ms,  # it would delete others' files
            ttl_action=options.ttl_action,
            last_access_time_ms=modified,
            acl=acls.to_entry(acl),
            default_acl=acls.default_to_entry(default_acl, status.owner, status.group),
            medium_type=parent.medium_types if parent.pinned else (),
            xattr=dict(status.xattr) or None,
            path=path,
        )
    )
    if status.fingerprint:
        context.emit(UpdateInodeEntry(id=inode_id, ufs_fingerprint=status.fingerprint))
    return inode_id


def _add_file(
    context: OpContext, parent: Inode, path: str, status: FoundStatus, mount: MountInfo, options: LoadOptions
) -> int:
    acl, _ = acls_of(context, parent, status, mount, is_directory=False)
    modified = context.now_ms if status.last_modified_ms is None else status.last_modified_ms
    inode_id = None
    if context.ids.handed_over and status.length_bytes <= options.block_size_bytes:
        ufs_path, _ = context.mounts.resolve(path)
        inode_id = context.ids.of_object(context.tx, ufs_path, status.content_hash, status.length_bytes)
    inode_id = inode_id or context.ids.file(context.tx, context.emit, path)
    lengths = block_lengths(status.length_bytes, options.block_size_bytes)
    blocks = tuple(block_id(container_id(inode_id), number) for number in range(len(lengths)))
    for block, length in zip(blocks, lengths, strict=True):
        if context.tx.get(BLOCKS, block) is None:
            context.emit(BlockInfoEntry(block, length))
    xattr = dict(status.xattr)
    if status.content_hash is not None:
        xattr[ETAG] = etag_of(status.content_hash, is_opaque=status.is_hash_opaque)
    context.emit(
        InodeFileEntry(
            id=inode_id,
            parent_id=parent.id,
            name=paths.name(path),
            persistence_state=PERSISTED,
            pinned=parent.pinned,
            creation_time_ms=context.now_ms,
            last_modification_time_ms=modified,
            block_size_bytes=options.block_size_bytes,
            length=status.length_bytes,
            completed=True,
            cacheable=path.startswith(context.settings.whitelist),
            ttl=options.ttl_ms,
            ufs_fingerprint=status.fingerprint,
            replication_durable=0,
            replication_max=NO_REPLICATION_MAX,
            replication_min=0,
            persist_job_id=NO_PERSIST_JOB,
            temp_ufs_path="",
            ttl_action=options.ttl_action,
            last_access_time_ms=max(modified, options.accessed_ms) if options.accessed_ms else modified,
            blocks=blocks,
            acl=acls.to_entry(acl),
            medium_type=parent.medium_types if parent.pinned else (),
            xattr=xattr or None,
            path=path,
        )
    )
    return inode_id


def block_lengths(length_bytes: int, block_size_bytes: int) -> list[int]:
    """Return the lengths of a file's blocks; a file of unknown length has one block of unknown length."""
    if length_bytes == UNKNOWN_LENGTH:
        return [UNKNOWN_LENGTH]
    full, rest = divmod(length_bytes, block_size_bytes)
    return [block_size_bytes] * full + ([rest] if rest else [])
