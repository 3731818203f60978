"""Writes and renames local files, and creates folders. Plain functions block, and run in `thread_pool`.

A file is written next to its final name and renamed when it is complete and on disk, so a crash leaves the old file,
the new one, or a `….alluxio.0x….tmp` that is ignored everywhere.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import functools
import logging
import os
import socket
import stat
from collections.abc import Callable, Sequence

from pyalluxio.concurrency.shielding import retrieve_error, shield
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    InvalidArgument,
    UfsFileDoesNotExist,
)
from pyalluxio.path import is_temporary
from pyalluxio.runtime import system_calls
from pyalluxio.ufs.fingerprint import Rewrite, written_hash
from pyalluxio.ufs.interface import (
    ABSENT,
    DEFAULT_DIRECTORY,
    Condition,
    CreateOptions,
    MkdirOptions,
    UfsStatus,
    UfsWriter,
    warn_of_gap,
)
from pyalluxio.ufs.local import local_owners as owners
from pyalluxio.ufs.local.cross_device import Move, move_directory, move_file
from pyalluxio.ufs.local.host_mounts import is_same_mount
from pyalluxio.ufs.local.inherited_group import group_to_set
from pyalluxio.ufs.local.listing import as_status, opened_directory, status_of
from pyalluxio.ufs.local.names import content_hash_of, local_path, temporary_name
from pyalluxio.ufs.local.rewriting import refuse_broken_link, rewrite
from pyalluxio.ufs.local.thread_pool import in_thread, open_in_thread

log = logging.getLogger(__name__)

_DEFAULT_ACL = "system.posix_acl_default"
WRITE_BEHIND_BYTES = 4 << 20
COPIED_AT_ONCE_BYTES = 64 << 20
# The errors of FAT, and some network and FUSE mounts, for a second name of a file.
_NO_LINKS = (errno.EPERM, errno.EACCES, errno.ENOTSUP, errno.ENOSYS, errno.EINVAL, errno.EMLINK)


class LocalWriter(UfsWriter):
    def __init__(self, path: str, temporary: str, descriptor: int, root: str) -> None:
        self._path = path
        self._temporary = temporary
        self._descriptor = descriptor
        self._root = root
        self._unsynced_bytes = 0
        self._syncing: asyncio.Task[None] | None = None

    async def write(self, data: bytes | memoryview) -> None:
        await in_thread(_write_all, self._descriptor, data, self._path)
        self._unsynced_bytes += len(data)
        if self._unsynced_bytes >= WRITE_BEHIND_BYTES and (self._syncing is None or self._syncing.done()):
            await self._synced()
            # While the next bytes arrive, so that the final fsync has little left to do.
            own = await open_in_thread(os.close, os.dup, self._descriptor)
            self._unsynced_bytes, self._syncing = 0, asyncio.create_task(in_thread(_sync_and_close, own))
            self._syncing.add_done_callback(retrieve_error)  # after `abort`

    async def copy_start(self, length_bytes: int, content_hash: str, path: str) -> int:
        copied_bytes = 0
        while copied_bytes < length_bytes:
            step = self._descriptor, local_path(path), length_bytes, content_hash, copied_bytes
            if not (count := await in_thread(_copy_range, *step)):
                break
            copied_bytes += count
        return copied_bytes

    async def _synced(self) -> None:
        """Raise the error of the latest sync: Linux reports it once, and the final fsync would succeed."""
        if self._syncing is not None:
            await shield(self._syncing)

    async def expected_hash(self) -> str | None:
        return content_hash_of(await in_thread(os.fstat, self._descriptor))

    async def close(self, *, condition: Condition | None = None) -> str | None:
        try:
            await self._synced()
        except BaseException:
            await self.abort()
            raise
        descriptor, self._descriptor = self._descriptor, -1
        return await in_thread(_publish, descriptor, self._temporary, self._path, self._root, condition)

    async def abort(self) -> None:
        if self._descriptor >= 0:
            descriptor, self._descriptor = self._descriptor, -1
            await in_thread(discard, descriptor, self._temporary)


def open_for_write(path: str, names: list[str], options: CreateOptions, root: str) -> int:
    """Open a new file under the last of the temporary names that can be moved to `path`; others are removed."""
    if len(names) > 1 and not _can_move(names[-1], path, root):
        names.pop()
    temporary = names[-1]
    if options.create_parents:
        parent = os.path.dirname(temporary)
        if not os.path.isdir(parent):
            _check_root(root, parent)
            make_directory(parent, MkdirOptions(), root)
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


def _write_all(descriptor: int, data: bytes | memoryview, path: str) -> None:
    view = memoryview(data)
    try:
        while view:
            view = view[os.write(descriptor, view) :]
    except OSError as error:
        error.filename = path
        raise


def _copy_range(descriptor: int, path: str, length_bytes: int, content_hash: str, offset: int) -> int:
    """Append a range of one version of a file; return its length. The file system may share its blocks."""
    with contextlib.suppress(OSError):  # not every file system has that call
        source = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK)
        try:
            count = system_calls.copy_file_range(
                source, descriptor, min(COPIED_AT_ONCE_BYTES, length_bytes - offset), offset
            )
            found = os.fstat(source)
        finally:
            os.close(source)
        if (found.st_size, written_hash(content_hash_of(found))) == (length_bytes, content_hash):
            return count
    os.ftruncate(descriptor, offset)
    os.lseek(descriptor, offset, os.SEEK_SET)
    return 0


def _sync_and_close(descriptor: int) -> None:
    try:
        os.fdatasync(descriptor)
    finally:
        os.close(descriptor)


def write_file(
    path: str, data: bytes, options: CreateOptions, root: str, condition: Condition | None = None
) -> UfsStatus | None:
    """The blocking half of `LocalUfs.write`."""
    temporary = temporary_name(path)
    descriptor = open_for_write(path, [temporary], options, root)
    try:
        _write_all(descriptor, data, path)
    except OSError:
        discard(descriptor, temporary)
        raise
    _publish(descriptor, temporary, path, root, condition, is_provisional=options.is_provisional)
    return status_of(path, root)


def publish_all_written(options: Sequence[CreateOptions], *paths: str) -> list[UfsStatus | None]:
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
        status = as_status(name, os.lstat(source))
        found = CreateOptions(status.owner, status.group, status.mode, length_bytes=status.length_bytes)
        if found != options or os.stat(folder).st_mode & stat.S_ISGID or os.path.lexists(target):
            return None
        os.rename(source, target)
    except OSError:
        return None  # the caller takes the single steps, and reports their errors
    try:
        renamed = as_status(name, os.lstat(target))  # the rename has changed its stamp
    except OSError:
        return status
    return renamed if renamed.content_hash == status.content_hash else status


def _sync_name(path: str) -> None:
    """Make the name of a published file survive a power cut, after which the cache may have dropped the file.

    A failure is only logged: the file has its name, and would be left behind if the rename counted as failed.
    """
    try:
        with opened_directory(os.path.dirname(path)) as folder:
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
        make_directory(folder, DEFAULT_DIRECTORY, root)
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
    descriptor: int, temporary: str, path: str, root: str, condition: Condition | None, *, is_provisional: bool = False
) -> str:
    give_name: Callable[[str, str], None] = functools.partial(_rename_if, condition)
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
            make_directory(parent, DEFAULT_DIRECTORY, root)
            give_name(temporary, path)
    except (OSError, AlluxioError):
        _unlink_if_there(temporary)
        raise
    return content_hash_of(found)


def _name_durably(give_name: Callable[[str, str], None], source: str, target: str) -> None:
    # Opened first: if its disk were unmounted after the rename, a file that has its name would be reported as failed.
    with opened_directory(os.path.dirname(target)) as folder:
        give_name(source, target)
        _sync_directory(folder)


def _rename_if(condition: Condition | None, source: str, target: str) -> None:
    if condition == ABSENT:
        _rename_to_free(source, target)
        return
    if condition is not None:
        _compare(condition, target)
    elif is_temporary(source):
        refuse_broken_link(target)
    os.rename(source, target)


def _compare(condition: Condition, path: str) -> None:
    """Check a condition right before a rename that cannot decide it."""
    warn_of_gap("A folder", condition)
    try:
        current_hash: str | None = content_hash_of(os.stat(path))
    except FileNotFoundError:
        current_hash = "" if os.path.lexists(path) else None
    condition.check(path, current_hash)


def _rename_to_free(source: str, target: str) -> None:
    """Rename a file to a free name, in one step if the file system supports it.

    Raises:   ConditionFailed: the name is taken.
    """
    try:
        os.link(source, target)
    except FileExistsError:
        # A network mount repeats a request whose reply was lost, and then finds the file itself.
        if not os.path.samestat(os.lstat(source), os.lstat(target)):
            raise ABSENT.failure(target) from None
    except OSError as error:
        if error.errno not in _NO_LINKS:
            raise
        _compare(ABSENT, target)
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


def discard(descriptor: int, temporary: str) -> None:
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


def make_directory(path: str, options: MkdirOptions, root: str) -> bool:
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
        sticky_bit = stat.S_ISVTX if options.is_sticky and directory == path else 0
        try:
            os.mkdir(directory, options.mode & owners.MODE_BITS | sticky_bit)
        except FileExistsError:
            continue  # created by another process meanwhile
        owners.set_new_mode(directory, options.mode)
        owners.try_owner(directory, options.owner, group_to_set(directory, options.owner, options.group))
    return bool(missing)


def rename_file(
    source: str, target: str, condition: Condition | None, confirm: Callable[[], None], wanted: Rewrite | None = None
) -> None:
    """`confirm` is called after a copy to another file system, and may raise."""
    if os.path.isdir(source):
        raise IsADirectoryError(errno.EISDIR, "is a directory", source)
    if os.path.isdir(target):
        raise AlreadyExists(f"Cannot rename {source} to {target}: the target is a directory.")
    if os.path.exists(target) and not os.path.isfile(target):
        raise AlreadyExists(f"Cannot rename {source} to {target}: the target is a pipe, a socket or a device.")
    found = os.stat(source)  # so that an error has the source, not the target
    if os.path.islink(source) and os.path.realpath(source) == _name_without_links_above(target):
        # Clients see two files. The link would replace the only copy, and lead to itself.
        raise InvalidArgument(f"Cannot rename {source} to {target}: it is a link to that file. Delete the link.")
    if is_temporary(source):
        owners.take_group(source, found, os.path.dirname(target))

    def move(path: str) -> None:
        _move(source, path, move_file, condition, confirm)
        if is_temporary(source):
            _sync_name(path)

    if wanted is None or condition == ABSENT:
        move(target)
    else:
        rewrite(source, target, wanted, move, functools.partial(_check, condition, target, confirm))


def _name_without_links_above(path: str) -> str:
    return os.path.join(os.path.realpath(os.path.dirname(path)), os.path.basename(path))


def is_other_file_system(source: str, target: str) -> bool:
    """Return whether a rename has to copy; False if it will fail anyway."""
    here, there = os.path.dirname(source), os.path.dirname(target)
    try:
        return os.stat(here).st_dev != os.stat(there).st_dev or not is_same_mount(here, there)
    except OSError:
        return False


def rename_directory(source: str, target: str, confirm: Callable[[], None]) -> None:
    if not stat.S_ISDIR(os.stat(source).st_mode):  # `isdir` would take any error for a missing directory
        raise FileNotFoundError(errno.ENOENT, "no such directory", source)
    if os.path.lexists(target):
        raise AlreadyExists(f"Cannot rename {source} to {target}: the target exists.")
    _move(source, target, move_directory, None, confirm)


def _check(condition: Condition | None, target: str, confirm: Callable[[], None]) -> None:
    confirm()
    if condition is not None:
        _compare(condition, target)


def _move(source: str, target: str, copy: Move, condition: Condition | None, confirm: Callable[[], None]) -> None:
    check = functools.partial(_check, condition, target, confirm)
    try:
        _rename_if(condition, source, target)
    except OSError as error:
        if error.errno != errno.EXDEV:
            raise
        check()
        copy(source, temporary_name(target), target, check)
