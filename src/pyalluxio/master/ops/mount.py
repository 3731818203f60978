"""mount: makes a directory of an under storage available at a path.

`plan` checks the request and returns a step that probes the URI; `run` checks again and adds the directory and the
mount point. Official clients expect every failure as UNKNOWN, with the attempted mount on the lines before the reason.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from msgspec import Struct, field
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import (
    AccessDenied,
    AlluxioError,
    FileAlreadyExists,
    FileDoesNotExist,
    InvalidArgument,
    InvalidPath,
    ReadOnly,
    Unknown,
)
from pyalluxio.journal.entries import (
    PERSISTED,
    AddMountPointEntry,
    DeleteMountPointEntry,
    InodeDirectoryEntry,
    OperationId,
    TtlAction,
    UfsMode,
    UpdateInodeEntry,
    UpdateUfsModeEntry,
)
from pyalluxio.master.ops import checks, create_path, limits, unmount
from pyalluxio.master.ops.checks import ufs_root
from pyalluxio.master.ops.context import Chunks, OpContext, ReadContext, require
from pyalluxio.master.ops.stored_permissions import loaded_acl, shared_mode
from pyalluxio.master.ops.ufs_steps import ProbeMount, StalePlan, StepResult, UfsResults
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.acl import WRITE
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.mount_table import (
    MountInfo,
    MountTable,
    leads_above_root,
    normalise_uri,
    split_uri,
    uri_is_below,
)
from pyalluxio.ufs.reserved_paths import is_reserved
from pyalluxio.wire.auth.users import limited

SUPERUSER_REQUIRED = "alluxio.master.mount.superuser.required"
USER_BUCKETS = "alluxio.master.mount.user.buckets.enabled"
IN_READ_ONLY = "alluxio.master.mount.in.readonly.enabled"
_WEB_SCHEMES = ("http", "https")
_LOCAL_SCHEME = "file"


class MountRequest(Struct):
    """`ufs_uri` as in the request, `path` canonical; `remount` removes a mount point that is at the path first."""

    path: str
    ufs_uri: str
    read_only: bool = False
    shared: bool = False
    properties: Mapping[str, str] = field(default_factory=dict)
    remount: bool = False
    operation_id: OperationId | None = None

    @property
    def sorted_properties(self) -> tuple[tuple[str, str], ...]:
        return tuple(sorted(self.properties.items()))


def plan(context: ReadContext, request: MountRequest) -> tuple[ProbeMount, ...]:
    """Check, and return the step that probes the URI to be mounted.

    Raises:  Unknown.
    """
    if context.is_done(request.operation_id):
        return ()
    with _reported(context, request):
        _check(context, request)
        _, mounts = _without_old(context, request)
        ufs_path, mount = mounts.resolve(request.path)
        return (
            ProbeMount(
                request.path, ufs_path, mount.mount_id, normalise_uri(request.ufs_uri), request.sorted_properties
            ),
        )


def run(context: OpContext, request: MountRequest, results: UfsResults) -> Chunks[MountInfo | None]:
    """Mount the URI and return its mount point; it only yields if a large one is replaced.

    If repeated with the same operation id, it does nothing and returns None.

    Raises:  Unknown; StalePlan.
    """
    if context.is_done(request.operation_id):
        return None
    with _reported(context, request):
        _check(context, request)
        probed = results.at(request.path)
        if probed.error is not None:
            raise InvalidArgument(probed.error)
    old, _ = _without_old(context, request)
    if old is not None:
        context = yield from unmount.check_persisted(context, old)
        context = yield from unmount.remove_mount(context, old)
    parent = require(lookup(context.tx, paths.parent(request.path)).inode, f'The parent of "{request.path}"')
    mount = MountInfo(
        path=request.path,
        ufs_uri=normalise_uri(request.ufs_uri),
        mount_id=new_mount_id(context),
        read_only=is_read_only(request, request.ufs_uri),
        shared=request.shared,
        properties=request.sorted_properties,
    )
    _add_directory(context, parent, mount, probed, request.operation_id)
    add_mount_point(context, mount)
    return mount


@contextmanager
def _reported(context: ReadContext, request: MountRequest) -> Iterator[None]:
    try:
        yield
    except StalePlan:
        raise
    except AlluxioError as error:
        if isinstance(error, AccessDenied) and context.settings.is_secure:
            raise  # so that the audit log shows a refusal
        raise Unknown(f'Mounting "{request.ufs_uri}" at "{request.path}":\n{error}') from error


# --- checks --------------------------------------------------------------------------------------------------------


def _check(context: ReadContext, request: MountRequest) -> None:
    path = request.path
    found = lookup(context.tx, path)
    checks.check_parent_permission(context, found, WRITE)
    checks.check_new_name(context, found)
    old, mounts = _without_old(context, request)
    parent_mount = mounts.mount_of(path) if path != paths.ROOT else None
    if parent_mount is not None and parent_mount.read_only and not context.settings.mounts_in_read_only:
        raise ReadOnly(f"{path} is in the read-only mount point {parent_mount.path}.")
    _check_place(found, old)
    if old is not None:
        unmount.check(context, path)
    _check_address(request, mounts)
    limits.check("The options of the mount", limits.size_of(request.properties))
    _check_rights(context, normalise_uri(request.ufs_uri), request.properties)


def _check_rights(context: ReadContext, ufs_uri: str, options: Mapping[str, str]) -> None:
    """Refuse a mount through which an ordinary user could read and write whatever the servers can.

    In secure mode, also one that makes the servers connect to an address that such a user has chosen.
    This comes before the storage is probed, whose answer would show which of the servers' folders exist.
    """
    settings = context.settings
    if checks.is_administrator(context) or not settings.mounts_need_superuser:
        return
    use, key = settings.use_of_server_rights(ufs_uri, options), SUPERUSER_REQUIRED
    if not use and settings.is_secure and not settings.users_mount_buckets:
        use, key = "the servers would connect to an address that its user has chosen", USER_BUCKETS
    if use:
        if checks.is_superuser(context):
            raise limited(context.user)
        raise AccessDenied(
            f"user={context.user} is not a superuser, which this mount needs: {use}. Ask a superuser to mount it "
            f"({key})."
        )


def _check_place(found: Lookup, old: MountInfo | None) -> None:
    path = found.path
    if found.is_complete and old is None:
        raise FileAlreadyExists(f'Path "{path}" already exists; mounting creates the directory itself.')
    if len(found.inodes) < len(found.names):
        raise FileDoesNotExist(f'The parent of "{path}" does not exist; create it first.')
    if not found.is_complete and not found.deepest.is_directory:
        raise InvalidPath(f'The parent of "{path}" is a file.')


def _check_address(request: MountRequest, mounts: MountTable) -> None:
    if not split_uri(request.ufs_uri)[1].startswith("/") or leads_above_root(request.ufs_uri):
        raise InvalidArgument(f'Invalid under storage URI: "{request.ufs_uri}". Give a URI or an absolute path.')
    new = normalise_uri(request.ufs_uri)
    if is_reserved(new):
        raise InvalidArgument(f'"{new}" is reserved for the data of a cluster. Mount another folder.')
    for mount in mounts.mounts.values():
        if _overlap(new, mount.ufs_uri):
            raise InvalidArgument(
                f'"{new}" cannot be mounted: it is, contains, or is inside "{mount.ufs_uri}", mounted at {mount.path}.'
            )


def _overlap(new: str, mounted: str) -> bool:
    """Return whether one URI contains the other; a new one without a scheme matches every scheme."""
    new_head, new_path = split_uri(new)
    head, path = split_uri(mounted)
    new_scheme, _, new_authority = new_head.partition("://")
    scheme, _, authority = head.partition("://")
    if new_authority != authority or (new_scheme and new_scheme != (scheme or _LOCAL_SCHEME)):
        return False
    return uri_is_below(new_path, path) or uri_is_below(path, new_path)


def _without_old(context: ReadContext, request: MountRequest) -> tuple[MountInfo | None, MountTable]:
    """Return the mount point that is to be replaced, and the mount table without it."""
    mounts = context.mounts
    old = mounts.mounts.get(request.path) if request.remount and request.path != paths.ROOT else None
    return old, mounts if old is None else mounts.without(old.path)


def is_read_only(request: MountRequest, ufs_uri: str) -> bool:
    """Return whether a mount point is read-only; web addresses always are."""
    return request.read_only or split_uri(ufs_uri)[0].partition("://")[0] in _WEB_SCHEMES


# --- entries -------------------------------------------------------------------------------------------------------


def new_mount_id(context: OpContext) -> int:
    """Return an unused mount id."""
    while True:
        mount_id = context.random_id()
        if context.mounts.by_id(mount_id) is None:
            return mount_id


def add_mount_point(context: OpContext, mount: MountInfo) -> None:
    context.emit(
        AddMountPointEntry(
            alluxio_path=mount.path,
            ufs_path=mount.ufs_uri,
            mount_id=mount.mount_id,
            read_only=mount.read_only,
            shared=mount.shared,
            properties=mount.properties,
        )
    )


def _add_directory(
    context: OpContext, parent: Inode, mount: MountInfo, probed: StepResult, operation_id: OperationId | None
) -> None:
    now = context.now_ms
    modified = now if probed.last_modified_ms is None else probed.last_modified_ms
    owner, group = create_path.creator(context, parent)
    owner, group = probed.owner or owner, probed.group or group
    mode = shared_mode(context.settings.directory_mode if probed.mode is None else probed.mode, mount)
    acl, default_acl = loaded_acl(parent, owner, group, mode, is_directory=True)
    if now > parent.last_modified_ms or now > parent.last_accessed_ms:
        context.emit(UpdateInodeEntry(id=parent.id, last_modification_time_ms=now, last_access_time_ms=now))
    inode_id = context.ids.directory(context.tx, context.emit)
    context.emit(
        InodeDirectoryEntry(
            id=inode_id,
            parent_id=parent.id,
            name=paths.name(mount.path),
            persistence_state=PERSISTED,
            pinned=parent.pinned,
            creation_time_ms=now,
            last_modification_time_ms=modified,
            mount_point=True,
            direct_children_loaded=False,
            ttl=NO_TTL,
            ttl_action=TtlAction.DELETE,
            last_access_time_ms=modified,
            acl=acls.to_entry(acl),
            default_acl=acls.default_to_entry(default_acl, owner, group),
            medium_type=parent.medium_types if parent.pinned else (),
            xattr=dict(probed.xattr) if probed.xattr else None,
            path=mount.path,
            operation_id=operation_id,
        )
    )
    if probed.fingerprint:
        context.emit(UpdateInodeEntry(id=inode_id, ufs_fingerprint=probed.fingerprint))


def plan_update(context: ReadContext, request: MountRequest) -> tuple[ProbeMount, ...]:
    """Check, and return a step that probes the URI with the new options.

    Raises:  like `run_update`.
    """
    if context.is_done(request.operation_id):
        return ()
    mount = _check_update(context, request)
    return (ProbeMount(request.path, None, mount.mount_id, mount.ufs_uri, request.sorted_properties),)


def run_update(context: OpContext, request: MountRequest, results: UfsResults) -> MountInfo | None:
    """Replace all options of a mount point and return it, with a new id; the URI and `remount` are ignored.

    If repeated with the same operation id, it does nothing and returns None.

    Raises:  AccessDenied; InvalidPath: the root, not a mount point, or actively synced; Unknown: the under storage
             cannot be used with these options; StalePlan.
    """
    if context.is_done(request.operation_id):
        return None
    mount = _check_update(context, request)
    probed = results.at(request.path)
    if probed.error is not None:
        raise Unknown(f'The mount point "{request.path}" keeps its options: {probed.error}')
    changed = replace(
        mount,
        mount_id=new_mount_id(context),
        read_only=is_read_only(request, mount.ufs_uri),
        shared=request.shared,
        properties=request.sorted_properties,
    )
    context.emit(DeleteMountPointEntry(mount.path))
    add_mount_point(context, changed)
    context.remember(request.operation_id, lookup(context.tx, mount.path).deepest.id)
    return changed


def _check_update(context: ReadContext, request: MountRequest) -> MountInfo:
    found = lookup(context.tx, request.path)
    checks.check_removal(context, found)
    mount = unmount.existing(context, request.path)
    synced = unmount.sync_points(context.tx, mount.mount_id)
    if synced:
        raise InvalidPath(f'"{request.path}" cannot be changed while {synced[0]} is synced actively; stop that first.')
    limits.check("The options of the mount", limits.size_of(request.properties), limits.size_of(dict(mount.properties)))
    _check_rights(context, mount.ufs_uri, request.properties)
    return mount


def set_ufs_mode(context: OpContext, ufs_uri: str, mode: UfsMode = UfsMode.READ_WRITE) -> None:
    """Set the mode of a whole under storage: of all URIs with the same scheme and authority.

    Raises:  InvalidArgument: nothing in it is mounted.
    """
    root = ufs_root(ufs_uri)
    known = sorted({ufs_root(mount.ufs_uri) for mount in context.mounts.mounts.values()})
    if root not in known:
        raise InvalidArgument(f'The under storage "{root}" is not mounted; those mounted are {", ".join(known)}.')
    context.emit(UpdateUfsModeEntry(root, mode))


def mount_table(context: ReadContext) -> list[MountInfo]:
    """Return the mount points that the caller may know, sorted by path; with their credentials."""
    mounts = context.mounts.mounts
    return [mounts[path] for path in sorted(mounts) if checks.may_know(context, path)]
