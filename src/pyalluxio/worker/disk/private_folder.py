"""Closes a storage directory to other local users in secure mode and in a local cluster, and else opens it again.

The directory's own mode would keep others out. Its files are changed too, because a reader who gets a descriptor could
open the file again through /proc, for writing. That takes a pass over all files, so a mark records that it is done.
"""

from __future__ import annotations

import logging
import os
import stat
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from pyalluxio.worker.disk import saved_folder

log = logging.getLogger(__name__)

MARK_FILE = ".private"
PRIVATE = 0o700


def close(path: str, progress: Callable[[], None]) -> None:
    """Give a directory and everything in it to this process's user alone. Raises OSError.

    progress  is called for each file
    """
    _protect_name(Path(path).resolve())
    top, mark = Path(path).stat(), Path(path, MARK_FILE)
    with suppress(FileNotFoundError):
        if stat.S_IMODE(top.st_mode) == PRIVATE and top.st_uid == mark.lstat().st_uid == os.geteuid():
            return
    _take(path, top, PRIVATE)
    with os.scandir(path) as entries:
        for entry in entries:
            if entry.is_symlink() or entry.name == MARK_FILE:  # any user may have made it
                Path(entry.path).unlink()
    _change_all(path, lambda each, found: _take(each, found, PRIVATE | found.st_mode & stat.S_ISVTX), progress)
    mark.touch(PRIVATE)


def reopen(path: str, mode: int, progress: Callable[[], None]) -> None:
    """Give `mode` to a directory that `close` has closed, and to everything in it; leave any other as it is."""
    top, mark = Path(path).stat(), Path(path, MARK_FILE)
    if stat.S_IMODE(top.st_mode) == PRIVATE and mark.exists():
        _change_all(path, lambda each, found: Path(each).chmod(mode | found.st_mode & stat.S_ISVTX), progress)
        Path(path).chmod(mode)
        mark.unlink()


def _take(path: str, found: os.stat_result, mode: int) -> None:
    if found.st_uid != os.geteuid():
        try:
            os.chown(path, os.geteuid(), -1)
        except PermissionError as error:
            why = f"to keep other users out, {path} must belong to the worker's user, not to user {found.st_uid}"
            raise PermissionError(error.errno, why) from None
    Path(path).chmod(mode)


def _change_all(top: str, change: Callable[[str, os.stat_result], None], progress: Callable[[], None]) -> None:
    """Change each folder before its content, so that no other user can replace a file by a link meanwhile.

    The saved folder is always private, and only counts with the owner and the modes that a worker has given it.
    """
    folders, saved = [top], saved_folder.SavedFolder(top).path
    while folders:
        with os.scandir(folders.pop()) as entries:
            for entry in entries:
                progress()
                if entry.path == saved:
                    continue
                if not entry.is_symlink():
                    change(entry.path, entry.stat(follow_symlinks=False))
                if entry.is_dir(follow_symlinks=False):
                    folders.append(entry.path)


def _protect_name(path: Path) -> None:
    """Keep others from putting a folder of their own in its place: outside secure mode, workers create open parents."""
    for parent in path.parents:
        found = parent.stat()
        if found.st_mode & stat.S_IWOTH and not found.st_mode & stat.S_ISVTX:
            try:
                parent.chmod(stat.S_IMODE(found.st_mode) | stat.S_ISVTX)
            except OSError:
                log.warning("Any local user can replace %s with a folder of their own. Run: chmod +t %s", path, parent)
