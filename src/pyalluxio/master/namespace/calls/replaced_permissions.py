"""Loads a stored file that a call is about to replace: permissions are checked on inodes, and passed on from them."""

from __future__ import annotations

from contextlib import suppress

from pyalluxio import path as paths
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed, Wanted
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.wire import key_folders


async def load_if_sticky(master: FileSystemMaster, metadata: Metadata, user: str, path: str) -> None:
    """Load a path whose folder has the sticky bit, so that its owner is known. Raises StorageFailed."""
    with master.view(user) as context:
        found = lookup(context.tx, path)
        if found.is_complete or not found.deepest.is_sticky or checks.has_all_rights(context):
            return
    await metadata.insist(path, lambda: metadata.loader.load_path(path, Wanted()))


async def load_overwritten(master: FileSystemMaster, metadata: Metadata, user: str, request: CreateFileRequest) -> None:
    """Load the file that a new one may replace in the storage, if its permissions matter. Raises StorageFailed."""
    path = paths.without_mark(request.path)
    if (not request.overwrite and path == request.path) or key_folders.BOOKKEEPING in paths.components(path):
        return
    # Also for a file that is only cached: the stored one becomes its older version, which is deleted with it.
    await load_if_sticky(master, metadata, user, path)
    is_stored = request.write_type.is_async or request.write_type.is_through
    with master.view(user) as context:
        is_checked = checks.is_strict(context)
        if not (is_checked or (is_stored and request.permissions_of)):
            return
        is_bucket = master.under_storages.of_mount(context.mounts.mount_of(path).mount_id).is_object_store
    # An object has no permissions of its own to pass on, and under a maximum age the call looks for it anyway.
    if not is_bucket or (is_checked and not (is_stored and metadata.freshness.has_max_age(path))):
        with suppress(StorageFailed):  # asynchronous writes go on during an outage
            await metadata.loader.load_path(path, Wanted())
