"""Files that a worker is writing through to the under storage: finds them by their storage path, and checks them."""

from __future__ import annotations

from pyalluxio import path as paths
from pyalluxio.errors import FileDoesNotExist, NothingStored
from pyalluxio.journal.entries import NOT_PERSISTED, UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.persist_done import cluster_id
from pyalluxio.master.state import features
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.intents import PUBLISHED
from pyalluxio.master.state.mount_table import MountInfo, normalise_uri
from pyalluxio.master.state.tx import INODES
from pyalluxio.passwords import shown_uri
from pyalluxio.ufs.reserved_paths import persist_path


def path_at(context: ReadContext, mount_id: int, ufs_path: str) -> str:
    """Return the path in the namespace for a path in a mount's under storage.

    Raises:  FileDoesNotExist: it was unmounted, or the path is not below it.
    """
    mount = context.mounts.by_id(mount_id)
    wanted = shown_uri(normalise_uri(ufs_path))  # as a client may know it
    if mount is None or not wanted.startswith(top := shown_uri(mount.ufs_uri)):
        raise FileDoesNotExist(f"No file is written through to {ufs_path}: no mount with id {mount_id} contains it.")
    rest = wanted[len(top) :].strip("/")
    return paths.join(mount.path, rest) if rest else mount.path


def unfinished_path(context: ReadContext, mount_id: int, inode_id: int) -> str:
    """Return where a mount keeps the content for an inode until it is published. Raises FileDoesNotExist."""
    return persist_path(_mount(context, mount_id).ufs_uri, cluster_id(context), inode_id)


def check_writable(context: ReadContext, mount_id: int) -> None:
    """Refuse content for a mount that is read-only, or whose storage is in maintenance."""
    path = _mount(context, mount_id).path
    checks.check_writable_mount(context, path)
    checks.check_ufs_mode(context, path, "Storing the parts of an upload")


def _mount(context: ReadContext, mount_id: int) -> MountInfo:
    mount = context.mounts.by_id(mount_id)
    if mount is None:
        raise FileDoesNotExist(f"Mount {mount_id} no longer exists: it was unmounted.")
    return mount


def supports_targets(context: ReadContext) -> bool:
    """Return whether hidden files may be stored at their targets. Older writers still ask for the rename afterwards."""
    return context.settings.retry_cache_enabled and features.is_on(context.tx, features.Feature.EXTENSIONS)


def file_at(context: ReadContext, path: str, file_id: int | None = None) -> Inode:
    """Return the incomplete file at a path.

    file_id  the file that it has to be; None accepts any

    Raises:  FileDoesNotExist: it was deleted, replaced, renamed or completed.
    """
    inode = lookup(context.tx, path).inode
    if inode is None or inode.is_directory or inode.completed or (file_id is not None and inode.id != file_id):
        raise FileDoesNotExist(
            f'The file being written to "{path}" no longer exists: it was deleted, renamed or replaced. '
            "The written data is discarded."
        )
    return inode


def before_storing(error: FileDoesNotExist) -> NothingStored:
    """Return the refusal of a worker that has sent nothing to the storage, so that its client may safely start over."""
    return NothingStored(f"{error} {NothingStored.MARKS[0]}")


def leave_stored(context: OpContext, path: str, file_id: int) -> None:
    """Record that the object at the path of a file is not its own: it is kept when the file is deleted.

    Raises:  FileDoesNotExist: like `file_at`.
    """
    context.emit(UpdateInodeEntry(id=file_at(context, path, file_id).id, persistence_state=NOT_PERSISTED))


def record_published(context: OpContext, file_id: int, length_bytes: int, content_hash: str) -> None:
    """Record the object of an incomplete file, so that any leader can distinguish it from another program's."""
    inode = context.tx.get(INODES, file_id)
    if inode is None or inode.completed or not features.is_on(context.tx, features.Feature.EXTENSIONS):
        return
    record = {PUBLISHED: f"{length_bytes} {content_hash}".encode()}
    context.emit(UpdateInodeEntry(id=file_id, xattr=record, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))


def published(inode: Inode) -> tuple[int, str] | None:
    """Return the recorded length and hash of an incomplete file's object."""
    length, _, content_hash = (inode.xattr or {}).get(PUBLISHED, b"").partition(b" ")
    return (int(length), content_hash.decode(errors="replace")) if length.isdigit() else None


def forget_published(context: OpContext, inode: Inode) -> None:
    """Remove that record from a file that gets its fingerprint."""
    if published(inode) is not None:
        strategy = XAttrStrategy.DELETE_KEYS
        context.emit(UpdateInodeEntry(id=inode.id, xattr={PUBLISHED: b""}, xattr_update_strategy=strategy))
