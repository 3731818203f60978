"""The status of local files, and the entries of folders. The functions block.

Only regular files and directories exist here, and symbolic links to them. Pipes, sockets and devices are hidden, since
they have no content to cache; so is a link to a directory that contains the link itself, which would be an infinite
tree.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import logging
import os
import stat
from collections.abc import Iterator
from urllib.parse import quote

from pyalluxio.path import STICKY_XATTR, is_below, link_stays_within
from pyalluxio.ufs.fingerprint import ELSEWHERE
from pyalluxio.ufs.interface import (
    PAGE_ENTRIES,
    Entries,
    UfsStatus,
)
from pyalluxio.ufs.local import local_owners as owners
from pyalluxio.ufs.local.names import content_hash, escaped, unescaped
from pyalluxio.ufs.local.stamps import stamp_of
from pyalluxio.ufs.sorted_names import SortedNames

log = logging.getLogger(__name__)

# ELOOP also means a link to itself, ENAMETOOLONG a name that is too long for this file system.
_NOTHING_THERE = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG)


def status_of(path: str, root: str) -> UfsStatus | None:
    try:
        found = os.lstat(path)
        is_link = stat.S_ISLNK(found.st_mode)
        if is_link:
            found = os.stat(path)
    except OSError as error:
        if error.errno in _NOTHING_THERE:
            return None
        raise
    if not _is_shown(found.st_mode):
        return None
    if is_link and stat.S_ISDIR(found.st_mode) and path != root:
        return _linked_directory(path, found, root, _real_ancestors(path, root))
    return as_status(os.path.basename(path), found)


@contextlib.contextmanager
def opened_directory(path: str) -> Iterator[int]:
    """Open a directory: its descriptor stays valid even if its path changes meanwhile."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def list_folder(path: str, root: str) -> list[UfsStatus] | None:
    children: list[UfsStatus] = []
    ancestors: list[str] | None = None
    try:
        with opened_directory(path) as descriptor, os.scandir(descriptor) as entries:
            for entry in entries:
                try:
                    found = entry.stat()
                except OSError as error:
                    if error.errno in _NOTHING_THERE:
                        continue  # deleted meanwhile, or a broken link: a directory with one is still readable
                    raise
                if not _is_shown(found.st_mode):
                    continue
                if entry.is_symlink() and stat.S_ISDIR(found.st_mode):
                    where = os.path.join(path, entry.name)
                    ancestors = ancestors or _real_ancestors(where, root)
                    if (linked := _linked_directory(where, found, root, ancestors)) is not None:
                        children.append(linked)
                else:
                    children.append(as_status(entry.name, found))
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG):
            return None
        raise
    children.sort(key=lambda child: child.name)
    return children


class OpenFolder:
    """A folder that is read in parts, in key order; the methods block."""

    _descriptor = -1
    _names: SortedNames | None = None

    def __init__(self, path: str, root: str, after: str) -> None:
        self._path = path
        self._root = root
        self._ancestors: list[str] | None = None
        self._descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            with os.scandir(self._descriptor) as entries:
                self._names = SortedNames(name for name in map(self._position, entries) if name > after)
            self.first = self.next_part()
        except BaseException:
            self.close()
            raise

    def next_part(self) -> Entries:
        """Return the next children, none at the end."""
        assert self._names is not None
        part: Entries = []
        for position in self._names:
            name = position.removesuffix("/")
            status = self._status(unescaped(name))
            # Others were deleted or replaced meanwhile, or are broken links.
            if status is not None and status.is_directory == (name != position):
                part.append((position, status))
            if len(part) == PAGE_ENTRIES:
                break
        return part

    def _position(self, entry: os.DirEntry[str]) -> str:
        """Return the position of an entry in key order."""
        name = escaped(entry.name)
        try:
            return f"{name}/" if entry.is_dir() else name
        except OSError as error:
            if error.errno in _NOTHING_THERE:
                return name
            raise

    def _status(self, name: str) -> UfsStatus | None:
        try:
            found = os.stat(name, dir_fd=self._descriptor, follow_symlinks=False)
            is_link = stat.S_ISLNK(found.st_mode)
            if is_link:
                found = os.stat(name, dir_fd=self._descriptor)
        except OSError as error:
            if error.errno in _NOTHING_THERE:
                return None
            raise
        if not _is_shown(found.st_mode):
            return None
        if is_link and stat.S_ISDIR(found.st_mode):
            where = os.path.join(self._path, name)
            self._ancestors = self._ancestors or _real_ancestors(where, self._root)
            return _linked_directory(where, found, self._root, self._ancestors)
        return as_status(name, found)

    def close(self) -> None:
        """Release the folder; a second call does nothing."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
        if self._names is not None:
            self._names.close()

    def __del__(self) -> None:
        self.close()  # a caller that was cancelled while the folder was opened does not have it


def next_part(folder: OpenFolder, path: str) -> Entries:
    """Return the next children; subclasses check the path."""
    return folder.next_part()


def open_folder(path: str, root: str, after: str) -> OpenFolder | None:
    try:
        return OpenFolder(path, root, after)
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG):
            return None
        raise


def _is_shown(mode: int) -> bool:
    return stat.S_ISREG(mode) or stat.S_ISDIR(mode)


def _real_ancestors(path: str, root: str) -> list[str]:
    """Return the real paths of the directories above a path, from its parent up to the mounted one."""
    found: list[str] = []
    while path not in (root, "/"):
        path = os.path.dirname(path)
        found.append(os.path.realpath(path))
    return found


def _linked_directory(link: str, found: os.stat_result, root: str, ancestors: list[str]) -> UfsStatus | None:
    """Return the status of a link to a directory; None if it is not shown."""
    if _holds_itself(link, ancestors):
        return None
    try:
        target = os.fsencode(os.readlink(link))
    except OSError:
        return None  # deleted or replaced meanwhile
    stays = first_link(link, root, root) is None and link_stays_within(target, len(ancestors) - 1)
    return as_status(os.path.basename(link), found, quote(target) if stays else ELSEWHERE)


def first_link(path: str, top: str, root: str) -> str | None:
    """Return the topmost symbolic link above a path, from `top` on; the mounted folder itself does not count."""
    link = None
    while is_below(path, top):
        path = os.path.dirname(path)
        if is_below(path, root) and os.path.islink(path):
            link = path
    return link


def _holds_itself(link: str, ancestors: list[str]) -> bool:
    """Return whether a link leads to one of the directories above it."""
    target = os.path.realpath(link)
    below = target.rstrip("/") + "/"
    if not any(ancestor == target or ancestor.startswith(below) for ancestor in ancestors):
        return False
    _log_loop(link, target)
    return True


@functools.lru_cache(maxsize=1024)
def _log_loop(link: str, target: str) -> None:
    """Log a link that is not shown; once, however often its directory is listed."""
    log.warning(
        "%s is a link to %s, which contains it: it is not shown, since listing it would never end.", link, target
    )


def as_status(name: str, found: os.stat_result, link: str = "") -> UfsStatus:
    is_directory = stat.S_ISDIR(found.st_mode)
    modified_ms = found.st_mtime_ns // 1_000_000
    minute = owners.this_minute()
    return UfsStatus(
        name=escaped(name),
        is_directory=is_directory,
        length_bytes=0 if is_directory else found.st_size,
        owner=owners.user_name(found.st_uid, minute),
        group=owners.group_name(found.st_gid, minute),
        mode=found.st_mode & owners.MODE_BITS,
        last_modified_ms=modified_ms,
        content_hash=None if is_directory else content_hash(found.st_size, modified_ms),
        xattr=STICKY_XATTR if is_directory and found.st_mode & stat.S_ISVTX else {},
        stamp="" if is_directory else stamp_of(found),
        link=link,
    )
