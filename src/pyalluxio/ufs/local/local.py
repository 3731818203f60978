"""Under storage on a local or network-mounted file system, by system calls.

Every call that can touch a disk runs in a bounded pool of threads shared by the process, so that a slow NAS only delays
its own callers and never the event loop. A file is written next to its final name and renamed when it is complete and
on disk, so a crash leaves the old file, the new one, or a `….alluxio.0x….tmp` that is ignored everywhere.

Only regular files and directories exist here, and symbolic links to them. Pipes, sockets and devices are hidden, since
they have no content to cache; so is a link to a directory that contains the link itself, which would be an infinite
tree.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import functools
import logging
import os
import secrets
import shutil
import socket
import stat
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import ParamSpec, TypeVar

from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    InvalidArgument,
    UfsAccessDenied,
    UfsError,
    UfsFileChanged,
    UfsFileDoesNotExist,
    UfsRefused,
)
from pyalluxio.path import is_temporary
from pyalluxio.ufs.blocking import to_the_end
from pyalluxio.ufs.interface import (
    DEFAULT_DIRECTORY,
    DEFAULT_FILE,
    PAGE_ENTRIES,
    Confirm,
    CreateOptions,
    Entries,
    MkdirOptions,
    Ufs,
    UfsReader,
    UfsStatus,
    UfsWriter,
    without_scheme,
)
from pyalluxio.ufs.local import local_deletes
from pyalluxio.ufs.local import local_owners as owners
from pyalluxio.ufs.local.cross_device import move_directory, move_file
from pyalluxio.ufs.local.host_mounts import is_same_mount
from pyalluxio.ufs.local.inherited_group import group_to_set
from pyalluxio.ufs.local.shared_folder import inode_for_others
from pyalluxio.ufs.sorted_names import SortedNames

log = logging.getLogger(__name__)

THREADS_MAX = 16
_DEFAULT_ACL = "system.posix_acl_default"

WRITE_BEHIND_BYTES = 4 << 20
# File systems allow names of 255 bytes, some (eCryptfs) 143. The mark of a temporary name takes 31.
_NAME_START_BYTES_MAX = 100

_P = ParamSpec("_P")
_T = TypeVar("_T")

# ext4, xfs and NFS clients block inside the system call; 16 such calls keep a disk busy without starving the two
# or four cores a cache node usually has.
threads = ThreadPoolExecutor(THREADS_MAX, thread_name_prefix="ufs-local")


class LocalUfs(Ufs):
    """A directory tree of this machine; owners and groups are names of this machine."""

    type_name = "local"

    def __init__(self, root: str) -> None:
        self.root = local_path(root)

    async def _run(self, function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Run a blocking function on files of this storage; subclasses add checks of the storage itself."""
        return await in_thread(function, *args, **kwargs)

    async def _find(self, function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Like `_run`, for a function without changes, which returns None for a missing path."""
        return await self._run(function, *args, **kwargs)

    async def _change(self, function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Like `_run`, for a function that changes a path: it fails, or returns False, if that is missing."""
        return await self._run(function, *args, **kwargs)

    async def inode_for_others(self) -> int | None:
        """Return the inode number by which other hosts identify the mounted folder; see `shared_folder`."""
        return await in_thread(inode_for_others, self.root)

    async def status(self, path: str) -> UfsStatus | None:
        return await self._find(_status, local_path(path), self.root)

    async def list(self, path: str) -> list[UfsStatus] | None:
        return await self._find(_list, local_path(path), self.root)

    async def children(self, path: str, after: str = "") -> AsyncIterator[Entries]:
        where = local_path(path)
        folder = await self._find(_open_folder, where, self.root, after)
        if folder is None:
            raise UfsFileDoesNotExist(f"Under storage directory {where} does not exist.")
        try:
            while part := folder.first or await self._run(_next_part, folder, where):
                folder.first = []
                yield part
        finally:
            await in_thread(folder.close)

    async def read(self, path: str, offset: int, length: int) -> bytes:
        return await self._run(_read, local_path(path), offset, length)

    async def open_reader(self, path: str, offset: int = 0, length: int | None = None) -> UfsReader:
        where = local_path(path)
        descriptor, found = await _open(lambda opened: os.close(opened[0]), _open_for_read, where)
        return _LocalReader(where, descriptor, found, offset)

    async def create(self, path: str, options: CreateOptions = DEFAULT_FILE) -> UfsWriter:
        where = local_path(path)
        names = [temporary_name(where)]
        if options.unfinished_path:
            names.append(temporary_name(local_path(options.unfinished_path)))
        descriptor = await _open(
            lambda opened: _discard(opened, names[-1]), _open_for_write, where, names, options, self.root
        )
        return _LocalWriter(where, names[-1], descriptor, self.root)

    async def write(self, path: str, data: bytes, options: CreateOptions = DEFAULT_FILE) -> UfsStatus | None:
        return await self._run(write_file, local_path(path), data, options, self.root)

    async def publish(self, source: str, target: str, options: CreateOptions) -> UfsStatus | None:
        """Give a written file its final name, durably, in one step on a thread; return its status.

        Returns None, without any change, unless this is the usual case: the file has the length and the attributes in
        `options`, and the name is free, in a folder of the same file system that gives no group to its files.
        """
        return (await self.publish_all([(source, target, options)]))[0]

    async def publish_all(self, files: Sequence[tuple[str, str, CreateOptions]]) -> Sequence[UfsStatus | None]:
        """Like `publish`, for the sources, targets and options of several files; each folder is synced once."""
        paths = [local_path(path) for source, target, _ in files for path in (source, target)]
        return await self._change(_publish_all_written, [options for _, _, options in files], *paths)

    async def make_directory(self, path: str, options: MkdirOptions = DEFAULT_DIRECTORY) -> bool:
        return await self._run(_make_directory, local_path(path), options, self.root)

    async def delete_file(self, path: str) -> bool:
        return await self._change(local_deletes.delete_file, local_path(path))

    async def delete_directory(self, path: str, *, recursive: bool = False, confirm: Confirm | None = None) -> bool:
        return await self._change(local_deletes.delete_directory, local_path(path), recursive)

    async def rename_file(self, source: str, target: str) -> None:
        await self._change(_rename_file, local_path(source), local_path(target))

    async def rename_directory(self, source: str, target: str, *, confirm: Confirm | None = None) -> None:
        await self._change(_rename_directory, local_path(source), local_path(target))

    async def given_group(self, path: str) -> str:
        return await self._run(owners.given_group, local_path(path))

    async def set_owner(self, path: str, owner: str, group: str) -> None:
        await self._change(owners.set_owner, local_path(path), owner, group)

    async def set_mode(self, path: str, mode: int) -> None:
        await self._change(owners.set_mode, local_path(path), mode)

    async def space(self) -> tuple[int, int]:
        total, used, _ = await self._run(shutil.disk_usage, self.root)
        return total, used


class _LocalReader(UfsReader):
    def __init__(self, path: str, descriptor: int, found: os.stat_result, offset: int) -> None:
        self.file_bytes = found.st_size
        self.content_hash = _content_hash_of(found)
        self._path = path
        self._descriptor = descriptor
        self._version = _version(found)
        self._offset = offset

    async def read(self, length: int) -> bytes:
        data = await in_thread(_pread_version, self._descriptor, self._offset, length, self._path, self._version)
        self._offset += len(data)
        return data

    async def close(self) -> None:
        if self._descriptor >= 0:
            descriptor, self._descriptor = self._descriptor, -1
            await in_thread(os.close, descriptor)


class _LocalWriter(UfsWriter):
    def __init__(self, path: str, temporary: str, descriptor: int, root: str) -> None:
        self._path = path
        self._temporary = temporary
        self._descriptor = descriptor
        self._root = root
        self._unsynced_bytes = 0
        self._syncing: asyncio.Task[None] | None = None

    @property
    def is_beside(self) -> bool:
        return os.path.dirname(self._temporary) == os.path.dirname(self._path)

    async def write(self, data: bytes | memoryview) -> None:
        await in_thread(_write_all, self._descriptor, data, self._path)
        self._unsynced_bytes += len(data)
        if self._unsynced_bytes >= WRITE_BEHIND_BYTES and (self._syncing is None or self._syncing.done()):
            await self._synced()
            # While the next bytes arrive, so that the final fsync has little left to do.
            own = await _open(os.close, os.dup, self._descriptor)
            self._unsynced_bytes, self._syncing = 0, asyncio.create_task(in_thread(_sync_and_close, own))
            self._syncing.add_done_callback(lambda done: done.cancelled() or done.exception())  # after `abort`

    async def _synced(self) -> None:
        """Raise the error of the latest sync: Linux reports it once, and the final fsync would succeed."""
        if self._syncing is not None:
            await asyncio.shield(self._syncing)

    async def close(self, *, only_new: bool = False) -> str | None:
        try:
            await self._synced()
        except BaseException:
            await self.abort()
            raise
        descriptor, self._descriptor = self._descriptor, -1
        return await in_thread(_publish, descriptor, self._temporary, self._path, self._root, only_new)

    async def abort(self) -> None:
        if self._descriptor >= 0:
            descriptor, self._descriptor = self._descriptor, -1
            await in_thread(_discard, descriptor, self._temporary)

    async def redirect(self, path: str, options: CreateOptions) -> bool:
        where = local_path(path)
        if not await in_thread(_can_become, self._descriptor, self._temporary, where, self._root):
            return False
        await in_thread(_set_attributes, self._descriptor, self._temporary, options)
        self._path = where
        return True


def local_path(path: str) -> str:
    """Return the path of this machine named by `path` or `file://path`. Raises InvalidArgument if it is relative."""
    plain = without_scheme(path.removeprefix("file:") if path.startswith("file:/") and "://" not in path else path)
    if not plain.startswith("/") or "\0" in plain:
        raise InvalidArgument(f"The under storage path {path!r} is not absolute; write /folder or file:///folder.")
    return plain.rstrip("/") or "/"


def temporary_name(path: str) -> str:
    """Return a name next to `path` that metadata sync ignores, in the format of Alluxio 2.9.

    It only contains the beginning of a long name, so that it is valid wherever the final name is.
    """
    folder, slash, name = path.rpartition("/")
    start = os.fsencode(name)[:_NAME_START_BYTES_MAX].decode(errors="ignore")
    return f"{folder}{slash}{start}.alluxio.0x{secrets.randbits(64):016X}.tmp"


def content_hash(length_bytes: int, last_modified_ms: int) -> str:
    """Return 2.9's content hash for file systems that have none."""
    return f"(len:{length_bytes}, modtime:{last_modified_ms})"


def _content_hash_of(found: os.stat_result) -> str:
    return content_hash(found.st_size, found.st_mtime_ns // 1_000_000)


async def in_thread(function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
    """Run a blocking function in the pool, and convert its OSError."""
    try:
        return await to_the_end(threads, functools.partial(function, *args, **kwargs))
    except AlluxioError:
        raise
    except OSError as error:
        raise _translated(error) from error


async def _open(undo: Callable[[_T], None], function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
    """Open something in the pool, and return it; if the caller is cancelled meanwhile, undo that."""
    opened: list[_T] = []

    def run() -> _T:
        opened.append(function(*args, **kwargs))
        return opened[0]

    try:
        return await in_thread(run)
    except asyncio.CancelledError:
        for one in opened:
            undo(one)
        raise


_REFUSALS = (errno.ENOSPC, errno.EDQUOT, errno.EROFS, errno.EFBIG)


def _translated(error: OSError) -> AlluxioError:
    # With the host's name, since the message is read on the client's host, where the folder may exist.
    where = str(error.filename2 or error.filename or "the under storage")
    # Names of files may be any bytes; messages and the journal have UTF-8 only.
    where = where.encode("utf-8", "surrogateescape").decode("utf-8", "replace")
    if error.errno in (errno.ENOENT, errno.ENOTDIR):
        return UfsFileDoesNotExist(f"Under storage path {where} does not exist.")
    if error.errno in (errno.EACCES, errno.EPERM):
        return UfsAccessDenied(f"Under storage denies access to {where} on {socket.gethostname()}: {error.strerror}.")
    if error.errno in _REFUSALS:
        return UfsRefused(f"Under storage refuses writes at {where} on {socket.gethostname()}: {error.strerror}.")
    if error.errno == errno.EISDIR:
        return UfsFileDoesNotExist(f"Under storage path {where} is a directory, not a file.")
    if error.errno == errno.ENAMETOOLONG:
        longest = max(len(os.fsencode(name)) for name in str(where).split("/"))
        return InvalidArgument(
            f"Under storage path {where} is too long for the file system of {socket.gethostname()}: its longest name "
            f"has {longest} bytes, the path {len(os.fsencode(where))}; most file systems allow 255 and 4095."
        )
    return UfsError(f"Under storage failed at {where} on {socket.gethostname()}: {error.strerror or error}.")


# --- blocking halves, run in the pool -------------------------------------------------------------------------------


def _status(path: str, root: str) -> UfsStatus | None:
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
    if is_link and stat.S_ISDIR(found.st_mode) and _holds_itself(path, _real_ancestors(path, root)):
        return None
    return _as_status(os.path.basename(path), found)


@contextlib.contextmanager
def _opened_directory(path: str) -> Iterator[int]:
    """Open a directory: its descriptor stays valid even if its path changes meanwhile."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def _list(path: str, root: str) -> list[UfsStatus] | None:
    children: list[UfsStatus] = []
    ancestors: list[str] | None = None
    try:
        with _opened_directory(path) as descriptor, os.scandir(descriptor) as entries:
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
                    if _holds_itself(where, ancestors):
                        continue
                children.append(_as_status(entry.name, found))
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG):
            return None
        raise
    children.sort(key=lambda child: child.name)
    return children


class _Folder:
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
            status = self._status(name)
            # Others were deleted or replaced meanwhile, or are broken links.
            if status is not None and status.is_directory == (name != position):
                part.append((position, status))
            if len(part) == PAGE_ENTRIES:
                break
        return part

    def _position(self, entry: os.DirEntry[str]) -> str:
        """Return the position of an entry in key order; "" if no path can contain its name."""
        try:
            entry.name.encode()
        except UnicodeEncodeError:
            _log_undecodable(self._path, entry.name)
            return ""
        try:
            return f"{entry.name}/" if entry.is_dir() else entry.name
        except OSError as error:
            if error.errno in _NOTHING_THERE:
                return entry.name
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
            if _holds_itself(where, self._ancestors):
                return None
        return _as_status(name, found)

    def close(self) -> None:
        """Release the folder; a second call does nothing."""
        if self._descriptor >= 0:
            os.close(self._descriptor)
            self._descriptor = -1
        if self._names is not None:
            self._names.close()

    def __del__(self) -> None:
        self.close()  # a caller that was cancelled while the folder was opened does not have it


@functools.lru_cache(maxsize=1024)
def _log_undecodable(folder: str, name: str) -> None:
    """Log a name that is not shown; once, however often its folder is listed."""
    log.warning("%r in the under storage folder %s is not shown: the name is not UTF-8.", name, folder)


def _next_part(folder: _Folder, path: str) -> Entries:
    """Return the next children; subclasses check the path."""
    return folder.next_part()


def _open_folder(path: str, root: str, after: str) -> _Folder | None:
    try:
        return _Folder(path, root, after)
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG):
            return None
        raise


# ELOOP also means a link to itself, ENAMETOOLONG a name that is too long for this file system.
_NOTHING_THERE = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG)


def _is_shown(mode: int) -> bool:
    return stat.S_ISREG(mode) or stat.S_ISDIR(mode)


def _real_ancestors(path: str, root: str) -> list[str]:
    """Return the real paths of the directories above a path, from its parent up to the mounted one."""
    found: list[str] = []
    while path not in (root, "/"):
        path = os.path.dirname(path)
        found.append(os.path.realpath(path))
    return found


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


def _as_status(name: str, found: os.stat_result) -> UfsStatus:
    is_directory = stat.S_ISDIR(found.st_mode)
    modified_ms = found.st_mtime_ns // 1_000_000
    minute = owners.this_minute()
    return UfsStatus(
        name=name,
        is_directory=is_directory,
        length_bytes=0 if is_directory else found.st_size,
        owner=owners.user_name(found.st_uid, minute),
        group=owners.group_name(found.st_gid, minute),
        mode=found.st_mode & owners.MODE_BITS,
        last_modified_ms=modified_ms,
        content_hash=None if is_directory else content_hash(found.st_size, modified_ms),
    )


def _read(path: str, offset: int, length: int) -> bytes:
    descriptor, _ = _open_for_read(path)
    try:
        return _pread(descriptor, offset, length, path)
    finally:
        os.close(descriptor)


def _open_for_read(path: str) -> tuple[int, os.stat_result]:
    # Without O_NONBLOCK opening a pipe waits for its writer, perhaps for ever, and blocks a thread of the pool.
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
    found = os.fstat(descriptor)
    if not stat.S_ISREG(found.st_mode):
        os.close(descriptor)
        raise IsADirectoryError(errno.EISDIR, "not a regular file", path)
    return descriptor, found


def _version(found: os.stat_result) -> tuple[int, int]:
    """Return values that change when a file is written to."""
    return found.st_size, found.st_mtime_ns


def _pread_version(descriptor: int, offset: int, length: int, path: str, version: tuple[int, int]) -> bytes:
    """Read from a file, if it has not changed since it was opened.

    Raises:   UfsFileChanged: it was written to in place, and some of the bytes may be new.
    """
    data = _pread(descriptor, offset, length, path)
    if _version(os.fstat(descriptor)) != version:
        raise UfsFileChanged(f"Under storage file {path} was written to while it was being read. Read it again.")
    return data


def _pread(descriptor: int, offset: int, length: int, path: str) -> bytes:
    try:
        data = os.pread(descriptor, length, offset)
        if not data or len(data) == length:
            return data
        parts = [data]
        have = len(data)
        while have < length and (data := os.pread(descriptor, length - have, offset + have)):
            parts.append(data)
            have += len(data)
        return b"".join(parts)
    except OSError as error:
        error.filename = path
        raise


def _open_for_write(path: str, names: list[str], options: CreateOptions, root: str) -> int:
    """Open a new file under the last of the temporary names that can be moved to `path`; others are removed."""
    if len(names) > 1 and not _can_move(names[-1], path, root):
        names.pop()
    temporary = names[-1]
    if options.create_parents:
        parent = os.path.dirname(temporary)
        if not os.path.isdir(parent):
            _check_root(root, parent)
            _make_directory(parent, MkdirOptions(), root)
    if options.unfinished_path or len(path) > len(temporary):
        # A name that is too long must fail now, not after the whole file has been written under the shorter one.
        with contextlib.suppress(FileNotFoundError):
            os.lstat(path)
    try:
        descriptor = os.open(
            temporary, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, options.mode & owners.MODE_BITS
        )
    except OSError as error:
        error.filename = path  # the message should not have the temporary name
        raise
    _set_attributes(descriptor, temporary, options)
    return descriptor


def _set_attributes(descriptor: int, temporary: str, options: CreateOptions) -> None:
    os.fchmod(descriptor, options.mode & owners.MODE_BITS)
    owners.try_owner(temporary, options.owner, group_to_set(temporary, options.owner, options.group))


def _can_become(descriptor: int, temporary: str, path: str, root: str) -> bool:
    """Return whether an open file still has its temporary name, and may be renamed to `path`."""
    try:
        is_there = os.path.samestat(os.fstat(descriptor), os.lstat(temporary))
    except OSError:
        return False
    return is_there and (os.path.dirname(temporary) == os.path.dirname(path) or _can_move(temporary, path, root))


def _write_all(descriptor: int, data: bytes | memoryview, path: str) -> None:
    view = memoryview(data)
    try:
        while view:
            view = view[os.write(descriptor, view) :]
    except OSError as error:
        error.filename = path
        raise


def _sync_and_close(descriptor: int) -> None:
    try:
        os.fdatasync(descriptor)
    finally:
        os.close(descriptor)


def write_file(path: str, data: bytes, options: CreateOptions, root: str) -> UfsStatus | None:
    """The blocking half of `LocalUfs.write`."""
    temporary = temporary_name(path)
    descriptor = _open_for_write(path, [temporary], options, root)
    try:
        _write_all(descriptor, data, path)
    except OSError:
        _discard(descriptor, temporary)
        raise
    _publish(descriptor, temporary, path, root, only_new=False, is_provisional=options.is_provisional)
    return _status(path, root)


def _publish_all_written(options: Sequence[CreateOptions], *paths: str) -> list[UfsStatus | None]:
    """`paths` has the source and the target of each file."""
    targets = paths[1::2]
    statuses = [_publish_written(*file) for file in zip(paths[::2], targets, options, strict=True)]
    published = (target for target, status in zip(targets, statuses, strict=True) if status is not None)
    for target in {os.path.dirname(target): target for target in published}.values():
        _sync_name(target)
    return statuses


def _publish_written(source: str, target: str, options: CreateOptions) -> UfsStatus | None:
    folder, name = os.path.split(target)
    try:
        status = _as_status(name, os.lstat(source))
        found = CreateOptions(status.owner, status.group, status.mode, length_bytes=status.length_bytes)
        if found != options or os.stat(folder).st_mode & stat.S_ISGID or os.path.lexists(target):
            return None
        os.rename(source, target)
    except OSError:
        return None  # the caller takes the single steps, and reports their errors
    return status


def _sync_name(path: str) -> None:
    """Make the name of a published file survive a power cut, after which the cache may have dropped the file.

    A failure is only logged: the file has its name, and would be left behind if the rename counted as failed.
    """
    try:
        with _opened_directory(os.path.dirname(path)) as folder:
            _sync_directory(folder)
    except OSError as error:
        log.warning("The name of %s may be lost in a power cut: its folder cannot be synced (%s).", path, error)


def _can_move(source: str, path: str, root: str) -> bool:
    """Create the folder of `source`; return whether a file may be written there and be renamed to `path`.

    False if the folder of `path` is on another file system or a bind mount, or if new files inherit a group or an ACL
    from it.
    """
    folder, target = os.path.dirname(source), os.path.dirname(path)
    while not os.path.isdir(target) and target != root:
        target = os.path.dirname(target)
    try:
        found = os.stat(target)
        if found.st_mode & stat.S_ISGID or _has_default_acl(target):
            return False
        _make_directory(folder, DEFAULT_DIRECTORY, root)
        is_one_device = os.stat(folder).st_dev == found.st_dev
        return is_one_device and os.access(folder, os.W_OK | os.X_OK) and is_same_mount(folder, target)
    except (OSError, AlreadyExists):
        return False


def _has_default_acl(path: str) -> bool:
    try:
        return _DEFAULT_ACL in os.listxattr(path)
    except OSError:
        return False  # a file system without attributes has no ACLs either


def _publish(
    descriptor: int, temporary: str, path: str, root: str, only_new: bool, *, is_provisional: bool = False
) -> str:
    give_name: Callable[[str, str], None] = _rename_to_free if only_new else os.rename
    if not is_provisional:
        give_name = functools.partial(_name_durably, give_name)
    try:
        try:
            # Without the sync a power cut could leave an empty file under the final name, after "persisted" was
            # reported.
            os.fsync(descriptor)
            found = os.fstat(descriptor)
        finally:
            os.close(descriptor)
        try:
            give_name(temporary, path)
        except FileNotFoundError:
            parent = os.path.dirname(path)
            if os.path.dirname(temporary) == parent:
                raise
            _make_directory(parent, DEFAULT_DIRECTORY, root)
            give_name(temporary, path)
    except (OSError, AlluxioError):
        _unlink_if_there(temporary)
        raise
    return _content_hash_of(found)


def _name_durably(give_name: Callable[[str, str], None], source: str, target: str) -> None:
    # Opened first: if its disk were unmounted after the rename, a file that has its name would be reported as failed.
    with _opened_directory(os.path.dirname(target)) as folder:
        give_name(source, target)
        _sync_directory(folder)


# The errors of FAT, and some network and FUSE mounts, for a second name of a file.
_NO_LINKS = (errno.EPERM, errno.EACCES, errno.ENOTSUP, errno.ENOSYS, errno.EINVAL, errno.EMLINK)


def _rename_to_free(source: str, target: str) -> None:
    """Rename a file to a free name, in one step if the file system supports it.

    Raises:   AlreadyExists: the name is taken.
    """
    try:
        os.link(source, target)
    except FileExistsError:
        # A network mount repeats a request whose reply was lost, and then finds the file itself.
        if not os.path.samestat(os.lstat(source), os.lstat(target)):
            raise AlreadyExists(f"{target} exists in the under storage.") from None
    except OSError as error:
        if error.errno not in _NO_LINKS:
            raise
        if os.path.lexists(target):
            raise AlreadyExists(f"{target} exists in the under storage.") from None
        os.rename(source, target)
        return
    with contextlib.suppress(OSError):  # the file already has its name
        os.unlink(source)


def _sync_directory(descriptor: int) -> None:
    try:
        os.fsync(descriptor)
    except OSError as error:
        if error.errno not in (errno.EINVAL, errno.ENOTSUP):  # some network mounts cannot sync a directory
            raise


def _discard(descriptor: int, temporary: str) -> None:
    os.close(descriptor)
    _unlink_if_there(temporary)


def _unlink_if_there(path: str) -> None:
    try:
        os.unlink(path)
    except FileNotFoundError:
        return


def _check_root(root: str, path: str) -> None:
    """Refuse to create the mounted folder as the parent of a path in it.

    If it is missing, its disk is not mounted; new files would fill the disk below, and be hidden once the right one is
    mounted.
    """
    if (path == root or path.startswith(root.rstrip("/") + "/")) and not os.path.isdir(root):
        raise UfsFileDoesNotExist(
            f"The under storage {root} does not exist on {socket.gethostname()}: mount its disk, or create the folder."
        )


def _make_directory(path: str, options: MkdirOptions, root: str) -> bool:
    if path != root:
        _check_root(root, path)
    missing: list[str] = []
    where = path
    while not os.path.isdir(where):
        if os.path.lexists(where):
            raise AlreadyExists(f"Cannot make directory {path}: {where} is a file.")
        missing.append(where)
        where = os.path.dirname(where)
        if not options.create_parents:
            break
    for directory in reversed(missing):
        try:
            os.mkdir(directory, options.mode & owners.MODE_BITS)
        except FileExistsError:
            continue  # created by another process meanwhile
        owners.set_new_mode(directory, options.mode)
        owners.try_owner(directory, options.owner, group_to_set(directory, options.owner, options.group))
    return bool(missing)


def _rename_file(source: str, target: str) -> None:
    if os.path.isdir(source):
        raise IsADirectoryError(errno.EISDIR, "is a directory", source)
    if os.path.isdir(target):
        raise AlreadyExists(f"Cannot rename {source} to {target}: the target is a directory.")
    if os.path.exists(target) and not os.path.isfile(target):
        raise AlreadyExists(f"Cannot rename {source} to {target}: the target is a pipe, a socket or a device.")
    found = os.stat(source)  # so that an error has the source, not the target
    if is_temporary(source):
        owners.take_group(source, found, os.path.dirname(target))
    _move(source, target, move_file)
    if is_temporary(source):
        _sync_name(target)


def _rename_directory(source: str, target: str) -> None:
    if not stat.S_ISDIR(os.stat(source).st_mode):  # `isdir` would take any error for a missing directory
        raise FileNotFoundError(errno.ENOENT, "no such directory", source)
    if os.path.lexists(target):
        raise AlreadyExists(f"Cannot rename {source} to {target}: the target exists.")
    _move(source, target, move_directory)


def _move(source: str, target: str, copy: Callable[[str, str, str], None]) -> None:
    try:
        os.rename(source, target)
    except OSError as error:
        if error.errno != errno.EXDEV:
            raise
        copy(source, temporary_name(target), target)
