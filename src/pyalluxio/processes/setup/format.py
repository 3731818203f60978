"""Emptying this host's journal and worker storage. Under storage is never touched.

Formatting is refused while the process that owns the folder runs: a master whose journal is deleted would lose the
changes that it acknowledges next.
"""

from __future__ import annotations

import os
import shutil
import stat
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING

from pyalluxio.errors import ConfigurationError, FailedPrecondition
from pyalluxio.journal.disk.format import format_journal, is_formatted, refuse_in_use
from pyalluxio.processes.local.local_process import LocalProcess, make_folder
from pyalluxio.processes.setup import group_layout
from pyalluxio.processes.setup.memory_folder import refuse_foreign
from pyalluxio.worker.disk import private_folder, saved_folder
from pyalluxio.worker.disk.blocks import IDENTITY_FILE, is_in_use

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

__all__ = [
    "Content",
    "check_master",
    "check_worker",
    "format_master",
    "format_worker",
    "is_formatted",
    "master_content",
    "refuse_while_running",
    "worker_content",
]

_LETTERS = "rwxrwxrwx"
# Counting stops here: an exact count of a million blocks is not needed to know that data would be lost.
COUNT_MAX = 100_000
# The files of an unused journal, and of a worker's directory without blocks: deleting them needs no confirmation.
NOTHING_TO_LOSE = {"raft-meta", "raft-meta.conf", "in_use.lock", IDENTITY_FILE, private_folder.MARK_FILE}
NOTHING_TO_LOSE |= {saved_folder.INDEX, saved_folder.SEAL, saved_folder.LEASES}


@dataclass(frozen=True, slots=True)
class Content:
    """The content of a folder that formatting would delete."""

    folder: Path
    file_count: int
    size_bytes: int

    def __str__(self) -> str:
        least = "at least " if self.file_count >= COUNT_MAX else ""
        return f"{self.folder}: {least}{self.file_count} files, {self.size_bytes:,} bytes"


def master_content(conf: Configuration) -> list[Content]:
    """Return the data that formatting the master would delete; empty if there is none."""
    journal, metastore = _master_folders(conf)
    return _contents([journal] if _was_never_used(metastore) else [journal, metastore])


def worker_content(conf: Configuration) -> list[Content]:
    """Return the data that formatting the worker would delete; empty if there is none."""
    return _contents([*_worker_folders(conf), *_group_folders(conf)])


def check_master(conf: Configuration, process: LocalProcess) -> None:
    """Raise the errors of `format_master`, without deleting anything."""
    journal, _ = folders = _master_folders(conf)
    _check(conf, process, folders)
    refuse_in_use(journal)


def check_worker(conf: Configuration, process: LocalProcess) -> None:
    """Raise the errors of `format_worker`, without deleting anything."""
    refuse_foreign(conf)
    folders = _worker_folders(conf)
    _check(conf, process, [*folders, *_group_folders(conf)])
    for folder in folders:
        # By default all installations of a user have the same folder in memory.
        if is_in_use(folder):
            raise FailedPrecondition(
                f"Another worker on this machine keeps its blocks in {folder}: stop it, or give this one its own "
                "alluxio.worker.tieredstore.level0.dirs.path. Nothing was formatted."
            )
    _mode(conf.text("alluxio.worker.data.folder.permissions"))


def format_master(conf: Configuration, process: LocalProcess) -> list[Path]:
    """Empty the journal and the metadata store; return the folders.

    Raises:  FailedPrecondition: the master runs.  ConfigurationError: a configured folder cannot be used.
    """
    check_master(conf, process)
    journal, metastore = folders = _master_folders(conf)
    # The store first: without it the journal is replayed; a store without its journal would be inconsistent.
    _empty(metastore)
    format_journal(journal)
    return folders


def format_worker(conf: Configuration, process: LocalProcess) -> list[Path]:
    """Delete and recreate the worker's folder in each directory of each tier; return them.

    The folders of a large host's further workers are deleted, so that its next start counts them again.

    Raises:  FailedPrecondition: the worker runs.  ConfigurationError: a configured folder cannot be used.
    """
    check_worker(conf, process)
    folders = _worker_folders(conf)
    mode = _mode(conf.text("alluxio.worker.data.folder.permissions"))
    for folder in folders:
        _empty(folder)
        if conf.boolean("alluxio.security.secure.mode.enabled"):  # or any local user could leave blocks there
            private_folder.close(str(folder), lambda: None)
        else:
            # Sticky: in folders that are writable for everyone, clients can only delete their own files.
            folder.chmod(mode | stat.S_ISVTX)
    for folder in _group_folders(conf):
        _empty(folder)
        folder.rmdir()
    return folders


def _master_folders(conf: Configuration) -> list[Path]:
    return [Path(conf.text("alluxio.master.journal.folder")), Path(conf.text("alluxio.master.metastore.dir"))]


def clusters_of_worker(conf: Configuration) -> set[str]:
    """Return the ids of the clusters that a worker's directories belong to."""
    from pyalluxio.worker.disk.identity import cluster_of  # late: it imports most of a worker

    return set(filter(None, map(cluster_of, _worker_folders(conf))))


def _worker_folders(conf: Configuration) -> list[Path]:
    return [path / _data_folder(conf) for path in _directories(conf)]


def _group_folders(conf: Configuration) -> list[Path]:
    folders = []
    for path in _directories(conf):
        with suppress(OSError):  # the check of the first worker's folder names what is wrong there
            numbers = group_layout.numbers_in(path, path / _data_folder(conf))
            folders += [path / group_layout.name_of(number) for number in numbers]
    return folders


def _data_folder(conf: Configuration) -> str:
    return conf.text("alluxio.worker.data.folder").strip("/")


def _directories(conf: Configuration) -> list[Path]:
    levels = range(conf.integer("alluxio.worker.tieredstore.levels"))
    return [Path(path) for level in levels for path in conf.items(f"alluxio.worker.tieredstore.level{level}.dirs.path")]


def _check(conf: Configuration, process: LocalProcess, folders: Iterable[Path]) -> None:
    # All checks come before the first deletion, since a partly formatted host is useless.
    refuse_while_running(process)
    _refuse_under_storage(conf, folders)
    for folder in folders:
        _refuse_unremovable(folder)


def _refuse_unremovable(folder: Path) -> None:
    """Raise ConfigurationError unless this user may empty the folder, or make it."""
    existing = folder
    while not os.path.lexists(existing):
        existing = existing.parent
    if not existing.is_dir():
        raise ConfigurationError(f"{existing} is a file, not a folder: remove it, or set another folder.")
    below = [Path(parent) for parent, _, _ in os.walk(folder)]
    for place in [existing, *below]:
        # To remove a file is to write to its folder.
        if not os.access(place, os.R_OK | os.W_OK | os.X_OK):
            raise ConfigurationError(
                f"This user may not change {place}; nothing was formatted. Run the command as the user of the "
                "process, or set another folder."
            )


def refuse_while_running(process: LocalProcess) -> None:
    """Raise FailedPrecondition while `process` runs."""
    identity = process.running()
    if identity is not None:
        raise FailedPrecondition(
            f"The {process.role} runs (pid {identity.pid}): stop it with `{process.stopping}`, then format."
        )


def _refuse_under_storage(conf: Configuration, folders: Iterable[Path]) -> None:
    root = conf.text_or_none("alluxio.master.mount.table.root.ufs") or ""
    is_here = "://" not in root or root.startswith("file://")
    ufs = Path(os.path.abspath(root.removeprefix("file://")))  # noqa: PTH100 - must not resolve links
    for folder in folders:
        if is_here and (ufs == folder or folder in ufs.parents):
            raise ConfigurationError(
                f"The root under storage {ufs} is in {folder}, which formatting empties: set "
                "alluxio.master.mount.table.root.ufs to another folder."
            )
        if len(folder.parts) < 3:
            raise ConfigurationError(
                f"{folder} is too close to the root of the file system to be emptied: set a deeper folder."
            )


def _was_never_used(metastore: Path) -> bool:
    """Return whether a store holds no entry of a journal: its master was started before it was formatted."""
    store = metastore / "store"
    if not (store / "data.mdb").is_file() or any((metastore / "snapshots").rglob("*")):
        return False
    # Imported here: most hosts have no such folder.
    import lmdb

    from pyalluxio.master.commit.applied import read_applied
    from pyalluxio.master.metastore.store import LmdbStore

    try:
        opened = LmdbStore(store, is_read_only=True)
    except lmdb.Error:
        return False  # damaged: ask for confirmation
    try:
        return read_applied(opened)[0] < 0
    finally:
        opened.close()


def _contents(folders: Iterable[Path]) -> list[Content]:
    found = []
    for folder in folders:
        count = size = 0
        for parent, _, names in os.walk(folder):
            for name in set(names) - NOTHING_TO_LOSE:
                count += 1
                size += (Path(parent) / name).lstat().st_size
            if count >= COUNT_MAX:
                break
        if count:
            found.append(Content(folder, count, size))
    return found


def _empty(folder: Path) -> None:
    try:
        for child in folder.iterdir() if folder.is_dir() else ():
            if child.is_dir() and not child.is_symlink():
                shutil.rmtree(child)
            else:
                child.unlink()
    except OSError as error:
        raise ConfigurationError(
            f"{error.filename} cannot be removed ({error.strerror}): run the command as the user of the process."
        ) from error
    make_folder(folder)


def _mode(text: str) -> int:
    """Return the mode for `rwxr-xr-x` or `755`."""
    if len(text) == 9 and all(given in (letter, "-") for given, letter in zip(text, _LETTERS, strict=True)):
        return int("".join("0" if letter == "-" else "1" for letter in text), 2)
    try:
        return int(text, 8) & 0o777
    except ValueError:
        raise ConfigurationError(
            f'alluxio.worker.data.folder.permissions: "{text}" is not a mode; write rwxr-xr-x or 755.'
        ) from None
