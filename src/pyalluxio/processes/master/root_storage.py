"""Checks the root under storage before a master serves."""

from __future__ import annotations

import asyncio
import logging

from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, ConfigurationError, UfsError
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.ufs import Ufs, UfsStatus

log = logging.getLogger(__name__)

KEY = "alluxio.master.mount.table.root.ufs"
ENDPOINT = "alluxio.underfs.s3.endpoint"
TIMEOUT_S = 20.0


async def check_root_storage(conf: Configuration, master: FileSystemMaster, *, is_new: bool) -> None:
    """Check the root under storage: a configured one must exist, the default one is created.

    It is created only once, for a new journal. If it is missing later, it was deleted, or a disk is not mounted; a new
    one would be empty, while the journal has files in it. So it stays missing, and everything else is served. Only a
    bucket's folders appear and disappear with their files.

    Raises:   ConfigurationError: it is a file; or the storage for a new journal is missing, or cannot be used.
    """
    mount = master.settings.root_mount
    ufs = master.under_storages.of_mount(mount.mount_id)
    try:
        endpoint = conf.with_mount_options(dict(mount.properties)).shown(ENDPOINT)
        status = await _look(ufs, mount.ufs_uri, f"{ENDPOINT}={endpoint}" if endpoint else "its address")
        if status is None and ufs.is_object_store:
            if not mount.read_only:
                await ufs.make_directory(mount.ufs_uri)
            return
    except AlluxioError as error:
        if is_new and ufs.is_object_store:
            # The first start is when addresses and credentials are wrong, and there is nothing yet to serve without it.
            raise ConfigurationError(f"The root under storage {mount.ufs_uri} cannot be used: {error}") from None
        # A storage that is down now may be up when it is needed: names and cached blocks are served without it.
        log.warning("The root under storage %s does not answer: %s", mount.ufs_uri, error)
        return
    if status is not None and status.is_directory:
        return
    if status is not None:
        raise ConfigurationError(f"{KEY}={mount.ufs_uri} is a file; set {KEY} to a directory.")
    if not is_new:
        log.warning(
            "The root under storage %s is missing: mount or restore it. Until then only cached files can be read. "
            "If its data is no longer needed, create it as an empty folder.",
            mount.ufs_uri,
        )
        return
    if conf.is_set_by_user(KEY):
        raise ConfigurationError(
            f"The root under storage {mount.ufs_uri} ({conf.where(KEY)}) does not exist: create it or set {KEY}."
        )
    await ufs.make_directory(mount.ufs_uri)


async def _look(ufs: Ufs, uri: str, address: str) -> UfsStatus | None:
    try:
        async with asyncio.timeout(TIMEOUT_S):
            return await ufs.status(uri)
    except TimeoutError:
        raise UfsError(f"it did not answer within {TIMEOUT_S:g} s; check {address} and the network.") from None
