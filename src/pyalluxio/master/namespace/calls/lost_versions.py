"""Asks the under storage for the version that a LOST file hides, and reverts the file to it (`ops/lost_files.py`)."""

from __future__ import annotations

import logging

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed, found_status
from pyalluxio.master.ops import lost_files

log = logging.getLogger(__name__)


async def revert(master: FileSystemMaster, path: str) -> bool:
    """Make the stored version of a LOST file readable again and report it; return False if there is none.

    Raises:   StorageFailed; NotLeader; InvalidPath: a directory above it was replaced by a file.
    """
    async with master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
        await master.pipeline.submit(lambda batch: None)  # changes that were proposed before the lock are committed
        with master.view() as context:
            ufs_path, mount = context.mounts.resolve(path)
        try:
            ufs = master.under_storages.of_mount(mount.mount_id)
            with waiting_for(Wait.STORAGE):
                status = await ufs.status(ufs_path)
        except AlluxioError as error:
            raise StorageFailed(
                f'The newest version of "{path}" was lost, and the status of its stored version cannot be read: {error}'
            ) from error
        stored = None if status is None else found_status(ufs, status, paths.name(path))
        lost_path = await master.write(None, lambda context: lost_files.revert(context, path, stored), (path,), lock)
    if lost_path is not None:
        master.reverted_count += 1
        log.warning(
            "The newest version of %s was lost before it was persisted, so the file has its older, stored version "
            "again. If the worker returns within %d days, copy the newest version from %s.",
            path,
            lost_files.KEPT_DAYS,
            lost_path,
        )
    return lost_path is not None
