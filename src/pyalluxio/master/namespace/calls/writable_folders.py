"""Refuses a file when it is opened, if the folder that is its storage would refuse it.

A mount stores a small file only at its `close`, whose error shells and many programs ignore. A folder on a read-only
file system, or one that the servers' user may not write, says so beforehand. A bucket does not. A folder also shows
at almost no cost that another program has taken the name, where a bucket would need a request for each new file.
"""

from __future__ import annotations

from contextlib import suppress
from functools import partial

from pyalluxio.errors import AlluxioError
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import checks
from pyalluxio.master.state.acl import WRITE
from pyalluxio.master.state.inode_tree import inode_at, lookup
from pyalluxio.ufs.local.local import LocalUfs


async def require_writable(master: FileSystemMaster, user: str, path: str) -> None:
    """Raise the error with which a folder would refuse a new version of the file at a path."""
    with master.view(user) as context:
        ufs_path, mount = context.mounts.resolve(path)
        ufs = master.under_storages.of_mount(mount.mount_id)
        if not isinstance(ufs, LocalUfs) or path == mount.path:
            return
    health, refusal = master.under_storages.health(mount.mount_id), None
    with suppress(AlluxioError):  # a storage that is away may be back before the file is closed
        refusal = await health.ask(partial(ufs.write_refusal, ufs_path), f'"{path}" cannot be written')
    if refusal is not None:
        with master.view(user) as context:  # the refusal names a path of the storage, so it comes second
            checks.check_parent_permission(context, lookup(context.tx, path), WRITE)
        raise refusal


async def has_unknown_name(master: FileSystemMaster, path: str) -> bool:
    """Return whether a folder has something at a path that the namespace lacks, however young its listing is."""
    with master.view() as context:
        ufs_path, mount = context.mounts.resolve(path)
        if inode_at(context.tx, path) is not None:
            return False
    if isinstance(master.under_storages.of_mount(mount.mount_id), LocalUfs):
        with suppress(AlluxioError):  # the folder decides at the `close` in any case
            return await master.under_storages.status(mount.mount_id, ufs_path) is not None
    return False


async def require_replaceable(master: FileSystemMaster, user: str, path: str) -> None:
    """Like `require_writable`, if the path has a stored file. With every write type, a change replaces that."""
    with master.view(user) as context:
        inode = lookup(context.tx, path).inode
    if inode is not None and not inode.is_directory and inode.persistence_state == PERSISTED:
        await require_writable(master, user, path)
