"""Creates empty journals; no other code does.

The new folder is created next to the old one and replaces it with one rename, so that a crash leaves the old journal or
the new one, never a part of either.
"""

from __future__ import annotations

import shutil
from pathlib import Path

from pyalluxio import errors
from pyalluxio.journal.disk.folder import JournalFolder, make_folder
from pyalluxio.journal.disk.meta_file import HARD_STATE_NAME, hard_state_text
from pyalluxio.raft.messages import HardState
from pyalluxio.runtime import durable

_NEW_SUFFIX = ".new"
_OLD_SUFFIX = ".old"


def is_formatted(root: str | Path) -> bool:
    """Return whether a journal folder (`alluxio.master.journal.folder`) has a journal, empty or not."""
    return JournalFolder(Path(root)).is_formatted


def require_formatted(root: str | Path) -> None:
    """Raise JournalNotFormatted, with the command that helps, unless the folder has a journal."""
    JournalFolder(Path(root)).require_formatted()


def refuse_in_use(root: str | Path) -> None:
    """Raise FailedPrecondition while a process uses the journal (its pid is named)."""
    folder = JournalFolder(Path(root))
    if folder.path.is_dir():
        folder.take_lock()
        folder.unlock()


def format_journal(root: str | Path) -> None:
    """Replace any journal in the folder by an empty one; other files in the folder are not changed.

    Raises:  FailedPrecondition: a running process uses the journal (its pid is named). ConfigurationError: the path is
             a file, or may not be written.
    """
    folder = JournalFolder(Path(root))
    try:
        _replace(folder)
    except (NotADirectoryError, FileExistsError):
        raise errors.ConfigurationError(
            f"The journal folder {root} is a file, or below one. Set alluxio.master.journal.folder to a folder."
        ) from None
    except PermissionError as error:
        raise errors.ConfigurationError(
            f"The journal folder {root} cannot be written ({error.strerror}: {error.filename}). Set "
            "alluxio.master.journal.folder to a folder of the user who runs the master."
        ) from error


def _replace(folder: JournalFolder) -> None:
    parent = folder.path.parent
    make_folder(parent)
    new = folder.path.with_name(folder.path.name + _NEW_SUFFIX)
    old = folder.path.with_name(folder.path.name + _OLD_SUFFIX)
    is_locked = folder.path.is_dir()
    if is_locked:
        folder.take_lock()
    try:
        for leftover in (new, old):
            if leftover.exists():
                shutil.rmtree(leftover)
        for name in ("current", "sm", "tmp"):
            make_folder(new / name)
        durable.replace_file(new / "current" / HARD_STATE_NAME, hard_state_text(HardState()).encode("latin-1"))
        durable.sync(new)
        if is_locked:
            folder.path.rename(old)
        new.rename(folder.path)
        durable.sync(parent)
        if is_locked:
            shutil.rmtree(old)
    finally:
        folder.unlock()
