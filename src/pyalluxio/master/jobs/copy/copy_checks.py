"""Checks a copy or move before it begins, so that it does not fail for each file."""

from __future__ import annotations

from pyalluxio import path as paths
from pyalluxio.errors import FileAlreadyExists, InvalidArgument, InvalidPath
from pyalluxio.master.jobs.job import JobKind, JobRequest
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.create_file import already_exists
from pyalluxio.master.state.acl import READ, WRITE
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.ufs.aliases import StoredPath, refuse_move_to_alias


def check_request(request: JobRequest) -> None:
    """Refuse what is wrong whatever exists.

    Raises:   InvalidArgument; InvalidPath.
    """
    source, target = request.path, request.destination
    if request.bandwidth is not None and request.bandwidth <= 0:
        raise InvalidArgument(f"The bandwidth of a copy must be above 0 bytes a second: {request.bandwidth}.")
    if not target:
        raise InvalidArgument(f"The copy of {source} needs a destination.")
    for one, other in ((source, target), (target, source)):
        if paths.has_prefix(other, one):
            raise InvalidPath(f"Cannot migrate because {one} is a prefix of {other}")


def check_paths(context: ReadContext, request: JobRequest) -> None:
    """Check what exists, and the permissions of the user.

    Raises:   FileDoesNotExist; FileAlreadyExists; AccessDenied; InvalidPath.
    """
    source, target = request.path, request.destination
    found, inode = checks.existing(context, source, bits=READ)
    if request.kind is JobKind.MOVE:
        checks.check_removal(context, found)
        checks.check_writable_mount(context, source, recursive=True)
        inside = [mount.path for mount in (context.mounts.mount_of(source), *context.mounts.below(source))]
        if mount := next((path for path in inside if paths.has_prefix(path, source)), None):
            raise InvalidPath(
                f"{source} cannot be moved: {checks.shown(context, mount)} is a mount point. Unmount it first."
            )
        if context.mounts.mount_of(source).mount_id != context.mounts.mount_of(target).mount_id:
            refuse_move_to_alias(_stored(context, source), _stored(context, target))
    place = lookup(context.tx, target)
    checks.check_parent_permission(context, place, WRITE)
    checks.check_new_name(context, place)
    checks.check_writable_mount(context, target)
    existing = place.inode
    if existing is None:
        return
    if existing.is_directory != inode.is_directory:
        kinds = "a directory", "a file"
        one, other = kinds if inode.is_directory else reversed(kinds)
        raise FileAlreadyExists(f"{source} is {one}, and {target} is {other}: neither can replace the other.")
    if not existing.is_directory and not request.overwrites:
        raise already_exists(target)


def _stored(context: ReadContext, path: str) -> StoredPath:
    uri, mount = context.mounts.resolve(path)
    return StoredPath(path, uri, dict(mount.properties))
