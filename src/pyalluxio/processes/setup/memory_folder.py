"""Checks the owner of the default folder in shared memory of a worker."""

from __future__ import annotations

import os
import stat
from pathlib import Path

from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError

KEY = "alluxio.worker.tieredstore.level0.dirs.path"
# A folder that an administrator prepared cannot belong to an attacker.
PREPARED = "/mnt/ramdisk"
ROOT_ID = 0


def refuse_foreign(conf: Configuration) -> None:
    """Refuse the default memory folder if another user created it.

    All users may create folders in /dev/shm. The owner of this one could read and change every block.

    Raises:  ConfigurationError: it belongs to another user, or is not a folder.
    """
    folder = conf.machine.memory_folder
    if folder is None or folder == PREPARED or folder not in conf.items(KEY):
        return
    try:
        found = os.lstat(Path(folder))
    except FileNotFoundError:
        return
    if not stat.S_ISDIR(found.st_mode):
        raise ConfigurationError(f"{folder} is a file or a link, not a folder: remove it, or set {KEY}.")
    if found.st_uid not in (conf.machine.user_id, ROOT_ID):
        raise ConfigurationError(
            f"{folder} was created by another user (id {found.st_uid}), who could change the data in it: have it "
            f"removed, or set {KEY} to your own folder."
        )
