"""Moves a file or directory to another file system, which a rename cannot do.

Below one mounted folder there may be several: nested mounts, and links to folders elsewhere. A copy is made next to the
target, under a temporary name that metadata sync ignores, and is then renamed to the target; the source is deleted
last. So a crash leaves the source, or both, and a failure leaves only the source. Owner, mode and times are kept: a
modification time is a part of a file's version.

Other programs may write to the source meanwhile. Additions and changes are copied as well, in a few rounds; only files
that were copied and have not changed since are deleted. Files that are written even later stay at the old path, and are
logged.
"""

from __future__ import annotations

import contextlib
import errno
import logging
import os
import shutil
import stat
from collections.abc import Callable, Iterator
from pathlib import Path

from pyalluxio.path import is_temporary
from pyalluxio.ufs.local import local_trees

log = logging.getLogger(__name__)

ROUNDS_MAX = 5
NAMED_MAX = 5

# What distinguishes a file that was written to or replaced from the one that was copied: device, inode, length and
# times.
_Version = tuple[int, ...]
# Takes a source, a temporary name, a target, and a check that may raise before the copy gets the target's name.
Move = Callable[[str, str, str, Callable[[], None]], None]


def move_file(source: str, temporary: str, target: str, check: Callable[[], None]) -> None:
    """Move a file, replacing one at the target; `temporary` is in the target's directory.

    Raises:   OSError: nothing has changed; EBUSY: it is written to continuously.
    """
    origin, copy = Path(source), Path(temporary)
    _check_removable(origin)
    with _named_after(temporary, target):
        try:
            copied = _copy_unchanged(origin, copy)
            check()
            copy.rename(target)
        except BaseException:
            copy.unlink(missing_ok=True)
            raise
    _sync(copy.parent)
    if not _remove(origin, copied):
        _report_kept(source, target, [source])


def move_directory(source: str, temporary: str, target: str, check: Callable[[], None]) -> None:
    """Move a directory, or a link to one, to a free path.

    Raises:   OSError: nothing has changed.
    """
    origin, copy = Path(source), Path(temporary)
    _check_removable(origin)
    _discard_earlier(copy.parent, Path(target).name)
    with _named_after(temporary, target):
        try:
            if origin.is_symlink():
                copied = {"": _copy_link(origin, copy, origin)}
            else:
                copied = _copy_tree(origin, copy)
            check()
            copy.rename(target)
        except BaseException:
            _discard(copy)
            raise
    _sync(copy.parent)
    if kept := _remove_copied(origin, copied):
        _report_kept(source, target, kept)


def _report_kept(source: str, target: str, kept: list[str]) -> None:
    more = f" and {len(kept) - NAMED_MAX} more" if len(kept) > NAMED_MAX else ""
    log.warning(
        "%s was moved to %s, on another file system. Some of it stays at the old path, because another program has "
        "written it meanwhile or it cannot be deleted: %s%s.",
        source,
        target,
        ", ".join(kept[:NAMED_MAX]),
        more,
    )


# --- copying --------------------------------------------------------------------------------------------------------


def _copy_tree(source: Path, copy: Path) -> dict[str, _Version]:
    """Copy a directory until nothing in it changes; return the versions copied, by relative path.

    A file that changes in every round is left out: its copy would be a mixture.
    """
    copied: dict[str, _Version] = {}
    copy.mkdir(mode=0o700)
    for _ in range(ROUNDS_MAX):
        if not _copy_changes(source, copy, copied):
            break
    for folder, _, _ in local_trees.walk(copy, topdown=False):
        here = Path(folder)
        _sync(here)
        with contextlib.suppress(FileNotFoundError):  # deleted at the source since then
            _keep_attributes(here, source / here.relative_to(copy))
    return copied


def _copy_changes(source: Path, copy: Path, copied: dict[str, _Version]) -> bool:
    """Update a copy from its source; False if nothing has changed."""
    has_changed = False
    found: set[str] = set()
    for folder, folders, names in local_trees.walk(source, onerror=_raise_unless_gone):
        here = Path(folder)
        there = copy / here.relative_to(source)
        for name in (*folders, *names):
            origin, target = here / name, there / name
            relative = str(origin.relative_to(source))
            try:
                status = origin.lstat()
                if not _is_copied(status.st_mode):
                    continue  # a pipe, socket or device: it has no content
                found.add(relative)
                if stat.S_ISDIR(status.st_mode):
                    if not _is_directory(target):
                        _discard(target)
                        target.mkdir(mode=0o700)
                        has_changed = True
                    copied.pop(relative, None)
                elif copied.get(relative) != _version(status):
                    has_changed = True
                    copied.pop(relative, None)
                    _discard(target)
                    copied[relative] = _copy_entry(origin, target, source)
            except FileNotFoundError:
                if not there.is_dir():
                    raise  # the copy's own folder is gone
                found.discard(relative)  # deleted meanwhile
            except _Changing:
                continue
    for relative in sorted(_relative_paths(copy) - found):
        _discard(copy / relative)
        copied.pop(relative, None)
        has_changed = True
    return has_changed


class _Changing(OSError):
    """A file was written to while it was copied."""


def _copy(source: Path, target: Path) -> _Version:
    """Copy a file with its attributes, and return the version that was copied.

    Raises:   _Changing: it was written to meanwhile, and there is no copy.
    """
    version = _version(source.lstat())
    shutil.copyfile(source, target)
    _keep_attributes(target, source)
    if _version(source.lstat()) != version:
        target.unlink()
        raise _Changing(errno.EBUSY, "another program writes to it", str(source))
    _sync(target)
    return version


def _copy_unchanged(source: Path, target: Path) -> _Version:
    """Copy a file, again if it changes meanwhile."""
    if source.is_symlink():
        return _copy_link(source, target, source)
    for _ in range(ROUNDS_MAX - 1):
        with contextlib.suppress(_Changing):
            return _copy(source, target)
    return _copy(source, target)


def _copy_entry(source: Path, target: Path, top: Path) -> _Version:
    return _copy_link(source, target, top) if source.is_symlink() else _copy(source, target)


def _copy_link(source: Path, target: Path, top: Path) -> _Version:
    """Create a link to another one's target, which is neither copied nor deleted, as it may be used by others.

    top  the moved directory: only a link that stays inside it may remain relative
    """
    version = _version(source.lstat())
    leads_to = source.readlink()
    if not (source.parent / leads_to).resolve().is_relative_to(top.resolve() if top != source else top):
        leads_to = source.parent / leads_to
    target.symlink_to(leads_to)
    return version


def _version(found: os.stat_result) -> _Version:
    return found.st_dev, found.st_ino, found.st_size, found.st_mtime_ns, found.st_ctime_ns


def _is_copied(mode: int) -> bool:
    return stat.S_ISREG(mode) or stat.S_ISDIR(mode) or stat.S_ISLNK(mode)


def _is_directory(path: Path) -> bool:
    return path.is_dir() and not path.is_symlink()


def _relative_paths(folder: Path) -> set[str]:
    return {
        str((Path(where) / name).relative_to(folder))
        for where, folders, names in local_trees.walk(folder)
        for name in (*folders, *names)
    }


def _raise_unless_gone(error: OSError) -> None:
    if not isinstance(error, FileNotFoundError):
        raise error


def _keep_attributes(path: Path, source: Path) -> None:
    """Give a copy owner, mode and times; the owner where that is possible: it rarely is unless this runs as root."""
    found = source.stat()
    with contextlib.suppress(PermissionError):
        os.chown(path, found.st_uid, found.st_gid)
    shutil.copystat(source, path)


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOTSUP) or not stat.S_ISDIR(os.fstat(descriptor).st_mode):
            raise  # some network mounts cannot sync a directory
    finally:
        os.close(descriptor)


@contextlib.contextmanager
def _named_after(temporary: str, target: str) -> Iterator[None]:
    """Make errors contain the target, not its temporary name."""
    try:
        yield
    except OSError as error:
        for name in (error.filename2, error.filename):
            if isinstance(name, str) and (name == temporary or name.startswith(f"{temporary}/")):
                error.filename, error.filename2 = target + name[len(temporary) :], None
                break
        raise


# --- deleting -------------------------------------------------------------------------------------------------------


def _check_removable(source: Path) -> None:
    """Refuse a source that could be copied, but not deleted afterwards.

    Raises:   PermissionError.
    """
    folders = [str(source.parent)]
    if _is_directory(source):
        folders += (folder for folder, _, _ in local_trees.walk(source, onerror=_raise_unless_gone))
    for folder in folders:
        if not os.access(folder, os.W_OK | os.X_OK) and os.path.lexists(folder):
            raise PermissionError(errno.EACCES, "its content cannot be moved", folder)


def _remove_copied(source: Path, copied: dict[str, _Version]) -> list[str]:
    """Delete files that were copied and have not changed since, and empty directories; return the remaining paths."""
    if "" in copied:
        return [] if _remove(source, copied[""]) else [str(source)]
    kept: list[str] = []
    for folder, folders, names in local_trees.walk(source, topdown=False):
        here = Path(folder)
        for name in (*folders, *names):
            path = here / name
            if not _is_directory(path) and not _remove(path, copied.get(str(path.relative_to(source)))):
                kept.append(str(path))
        try:
            here.rmdir()
        except FileNotFoundError:
            continue
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.EEXIST):
                kept.append(folder)  # a mount point
    return kept


def _remove(path: Path, copied: _Version | None) -> bool:
    """Delete a file if it is the version that was copied; False if it is still there."""
    try:
        if _version(path.lstat()) != copied:
            return False
        path.unlink()
    except FileNotFoundError:
        return True
    except OSError:
        return False
    return True


def _discard_earlier(folder: Path, name: str) -> None:
    """Delete the copies left by a killed process that moved to this name: they may fill the target.

    Only moves make directories with temporary names.
    """
    for found in folder.iterdir():
        if found.name.startswith(f"{name}.alluxio.0x") and is_temporary(found.name) and _is_directory(found):
            _discard(found)


def _discard(path: Path) -> None:
    """Delete a copy, whatever modes it has."""
    if not _is_directory(path):
        path.unlink(missing_ok=True)
        return
    for folder, _, _ in local_trees.walk(path):
        Path(folder).chmod(0o700)
    with contextlib.suppress(OSError):
        local_trees.delete(str(path))
