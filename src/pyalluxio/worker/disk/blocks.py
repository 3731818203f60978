"""The files that hold block bytes, in the layout of Alluxio 2.9, so that clients on this machine can open them.

    <dirs.path>/alluxioworker/                                   storage directory, locked while a worker uses it
        16777216                                                 committed block: its id in decimal
        .tmp_blocks/<session mod 1024>/<session hex>-<block id>  block being written
        .new-<session hex>-<block id>                            small block being written in one call
        .checksums/16777216                                      its checksums, unless they are an attribute of its file
        .partial/16777217.pages                                  some pages of a block (`page_file`)
        .worker                                                  which worker the disk belongs to (`identity`)
        .saved/                                                  the index, leases and the catalog (`saved_folder`)
        .private                                                 only the worker's user has access (`private_folder`)

Outside secure mode everything is world-writable: short-circuit clients run as other users, and write temporary files.
The sticky bit, which has no effect on files, marks blocks that a client wrote and that may be the only copy: this must
survive a restart. Format 1 only marked those that were to be persisted; official workers mark none. So if `.worker` is
missing or has a format below 2, all blocks are marked when the directory is opened. Format 3 adds the checksums
(`wire.checksums`); blocks without any are read unverified until the scrub has adopted them. Format 4 adds the partial
blocks; official and older workers delete their folder when they start, like everything else that is not a block.
In format 5 a file may be longer than its block, whose checksums then have the length (`extensions`). Format 6 has
`.saved` in place of `.history`. Format 7 adds the catalog of owned objects to it. A worker of format 6 neither updates
nor deletes that, and may join a new or restored cluster in which its ids mean other files. So it is deleted after one.

Committing stores the checksums and then renames the file: a crash leaves a temporary file or checksums without a block,
which the next start deletes, or a complete block, which it adds. Every call here may wait for a disk, so `disk.Disk`
decides where it runs.
"""

from __future__ import annotations

import errno
import fcntl
import itertools
import json
import logging
import os
import shutil
import stat
import threading
from array import array
from collections import OrderedDict
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, TypeVar

from pyalluxio.errors import ConfigurationError, InvariantViolated, Unavailable
from pyalluxio.ids import BlockId, SessionId
from pyalluxio.ufs.local.host_mounts import file_system_type
from pyalluxio.wire.blocks import checksums as records
from pyalluxio.wire.blocks.checksums import Checksums, record_path, stored_checksums
from pyalluxio.worker.disk import private_folder, saved_folder
from pyalluxio.worker.disk.block_io import failed, write_all
from pyalluxio.worker.disk.page_file import Pages, read_pages
from pyalluxio.worker.store import Location
from pyalluxio.worker.store.file_ids import GROUP_BITS

log = logging.getLogger(__name__)

TEMPORARY_FOLDER = ".tmp_blocks"
PARTIAL_FOLDER, PARTIAL_SUFFIX = ".partial", ".pages"
IDENTITY_FILE = ".worker"
FORMAT = 7
FORMAT_WITH_MARKS, FORMAT_WITH_CATALOG = 2, 7
SUBFOLDERS_MAX = 1024
PERMISSIONS = 0o777
PINNED_BIT = stat.S_ISVTX
# Linux writes data to disk after 30 s (vm.dirty_expire_centisecs), or later when the disk is busy.
UNWRITTEN_S_MAX = 1800.0
PROGRESS_S = 60.0
# Each positioned read opens its block, and loading the checksums of a large one would take longer than the read. So
# those of the latest blocks of such lengths stay in memory: 16 kB for each block of 64 MB.
REMEMBERED_LENGTHS = range(4 << 20, (1 << 30) + 1)
REMEMBERED_MAX = 64

_MEMORY_TYPES = ("tmpfs", "ramfs")
_PROBE = "probe"
_ATTEMPTS_MAX = 5
_INODES_PER_GROUP = 512
# Errors that pass, and say nothing about a file: the process or its host is short of something.
_SHORTAGES = frozenset({errno.EMFILE, errno.ENFILE, errno.ENOMEM, errno.ENOBUFS, errno.EAGAIN, errno.EINTR})
# Errors that do not indicate a failing disk.
_NOT_THE_DISK = _SHORTAGES | {errno.ENOSPC, errno.EDQUOT}
# Errors that prove that a path is not a regular file: it is missing, a symbolic link, or a socket.
_NOT_A_FILE = frozenset({errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENXIO})
# Errors of a disk. Others at a start, such as a missing permission, are mistakes in the configuration.
_OF_DISKS = frozenset(
    {errno.EROFS, errno.ENOSPC, errno.EDQUOT, errno.EIO, errno.ENODEV, errno.ENXIO, errno.ESTALE, errno.ENOTCONN}
)

_T = TypeVar("_T")


class BlockUnreadable(Unavailable):
    """The disk refuses to open a block's file. The file may be intact, so it stays."""


class DiskFailed(ConfigurationError):
    """A directory cannot be opened because of its disk, which may work again later."""


class Fault(NamedTuple):
    """Why a directory takes no new blocks. is_read_only  the old ones can still be read"""

    why: str
    is_read_only: bool = False


class FoundBlock(NamedTuple):
    """A block as the start-up scan finds it."""

    block_id: BlockId
    length_bytes: int
    is_pinned: bool  # written by a client, and perhaps the only copy
    written_s: float = 0.0  # when its last byte was written, seconds since 1970


class FoundPartial(NamedTuple):
    """A partial block as the start-up scan finds it."""

    block_id: BlockId
    block_bytes: int
    held_bytes: int


Stamp = tuple[str, int, int]


def stamp_of(directory: str) -> Stamp:
    """Return what changes whenever a directory gains or loses a name, and cannot be set back."""
    status = os.stat(directory)
    return directory, status.st_ino, status.st_ctime_ns


class Known(NamedTuple):
    """What a saved index says about a directory.

    stamp     if the directory still has it, the index has exactly its blocks
    can_wait  returns whether the file of a block may be examined later
    """

    stamp: Stamp | None = None
    can_wait: Callable[[BlockId], bool] | None = None


_UNKNOWN = Known()


class OpenBlock(NamedTuple):
    """A block's file and its checksums, if it has any."""

    descriptor: int
    checksums: Checksums | None
    is_cut: bool = False  # the file is shorter than the block


def unwritten(found: Collection[FoundBlock], boot_s: float) -> set[BlockId]:
    """Return the blocks whose last bytes the host may only have had in memory when it went down.

    They were written before it started at `boot_s`, and not long before the last of those.
    """
    before = [block for block in found if block.written_s < boot_s]
    last_s = max((block.written_s for block in before), default=0.0)
    return {block.block_id for block in before if block.written_s >= last_s - UNWRITTEN_S_MAX}


def _in_order(found: Iterable[FoundBlock]) -> list[FoundBlock]:
    """Return the blocks by their ids, sorted in groups: one large sort would stop all threads for a second."""
    groups: dict[int, list[FoundBlock]] = {}
    for block in found:
        groups.setdefault(block.block_id >> GROUP_BITS, []).append(block)
    return [block for key in sorted(groups) for block in sorted(groups[key])]


def _despite_cleaners(work: Callable[[], _T]) -> _T:
    """Repeat work that misses a file: another program may be deleting the folder right now."""
    for _ in range(_ATTEMPTS_MAX - 1):
        with suppress(FileNotFoundError):
            return work()
    return work()


def is_in_use(directory: str | Path) -> bool:
    """Return whether a worker on this machine, of any user, uses a storage directory."""
    try:
        descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    except FileNotFoundError:
        return False
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return True
    finally:
        os.close(descriptor)
    return False


class BlockFiles:
    """The storage directories of one worker."""

    def __init__(
        self,
        directories: Mapping[Location, str],
        *,
        temporary_folder: str = TEMPORARY_FOLDER,
        subfolders_max: int = SUBFOLDERS_MAX,
        permissions: int = PERMISSIONS,
        is_private: bool = False,
    ) -> None:
        """is_private  no other user gets access, whatever `permissions` say"""
        self.is_private = is_private
        self._directories = dict(directories)
        self._temporary_folder = temporary_folder
        self._subfolders_max = subfolders_max
        self._permissions = private_folder.PRIVATE if is_private else permissions
        self._locks: dict[Location, int] = {}
        self._devices: dict[Location, int] = {}  # on which the directories were last locked
        self._taken: set[Location] = set()  # by another worker, whose restart must not pass for a repair
        self._openers: dict[Location, threading.Thread] = {}
        self.headroom_bytes = dict.fromkeys(directories, 0)  # of the free space, not for blocks: see `headroom`
        self.saving_bytes: dict[Location, int] = {}  # likewise: see `IndexFile.make_room`
        self.types: dict[Location, str] = {}  # of the file systems
        self._in_memory: set[Location] = set()
        self._found_count: dict[Location, int] = {}  # grows while a directory is opened
        self._remembered: OrderedDict[BlockId, Checksums] = OrderedDict()  # threads share it without a lock
        self.found_partial: dict[Location, list[FoundPartial]] = {}  # by `open`, until its caller takes them
        self.unchanged: set[Location] = set()  # directories in which `open` has found the known stamp
        self.unexamined: dict[Location, array[int]] = {}  # blocks that it has only listed, in the order of the disk
        self.emptied: set[Location] = set()  # directories that were created again; `storage_check` clears this

    def open_all(
        self, capacities: Mapping[Location, int], known: Mapping[Location, Known]
    ) -> dict[Location, list[FoundBlock] | ConfigurationError]:
        """Open all directories at the same time; return the blocks in each, or why it cannot be used.

        One in which nothing is found for `PROGRESS_S` counts as hung, and its thread is left behind.
        """
        outcomes: dict[Location, list[FoundBlock] | ConfigurationError] = {}

        def open_one(location: Location) -> None:
            self._note_device(location)
            try:
                outcomes[location] = self.open(location, capacities[location], known[location])
            except ConfigurationError as error:
                outcomes[location] = error

        threads = self._openers = {
            location: threading.Thread(target=open_one, args=(location,), name=f"open {path}", daemon=True)
            for location, path in self._directories.items()
        }
        for thread in threads.values():
            thread.start()
        for location, thread in threads.items():
            progress = -1
            while thread.is_alive() and progress != self._found_count.get(location, 0):
                progress = self._found_count.get(location, 0)
                thread.join(PROGRESS_S)
            if thread.is_alive():
                path = self._directories[location]
                outcomes[location] = DiskFailed(f"{path} has not answered for {PROGRESS_S:g} s.")
            elif location not in outcomes:
                raise InvariantViolated(f"Opening {self._directories[location]} failed; its thread printed the error.")
        return dict(outcomes)

    def _note_device(self, location: Location) -> None:
        """Keep `reopen` from replacing a directory that fails at the start, when its disk is unmounted for repair."""
        self._devices[location] = -1  # unknown, if the disk hangs or fails
        try:
            self._devices[location] = os.stat(self._directories[location]).st_dev
        except OSError as error:
            if error.errno not in _OF_DISKS:
                del self._devices[location]

    def open(self, location: Location, capacity_bytes: int, known: Known = _UNKNOWN) -> list[FoundBlock]:
        """Lock the directory and clean it up; return the blocks in it, except those that `known` spares.

        Deletes everything that is not a block, as 2.9 does: other files take space that the quota does not count.
        Raises:   ConfigurationError: another worker uses the directory, it cannot be created, or it is too small.
        """
        path = self._directories[location]

        def attempt() -> list[FoundBlock]:
            self.unlock(location)
            self._make_directory(path)
            stamp = stamp_of(path)  # closing the directory to other users renews it, but moves no block
            self._lock(location, path)
            self._check_room(location, path, capacity_bytes)
            if 0 < _format_of(path) < FORMAT_WITH_CATALOG:
                saved_folder.SavedFolder(path).delete(saved_folder.OBJECTS)
            is_unchanged = stamp == known.stamp and _has_marks(path)
            self._empty_temporary_folder(path)
            if is_unchanged:
                self.found_partial[location] = sorted(self._scan_partial(location))
                self.unchanged.add(location)
                return []
            found = _in_order(self._scan(location, known.can_wait))
            self._delete_stray_checksums(location)
            self.found_partial[location] = sorted(self._scan_partial(location))
            return found

        try:
            return _despite_cleaners(attempt)
        except OSError as error:
            raise (DiskFailed if error.errno in _OF_DISKS else ConfigurationError)(
                f"Cannot use {path} for blocks: {error.strerror or error}. Make it writable for this user or change "
                f"alluxio.worker.tieredstore.level{location.tier}.dirs.path."
            ) from error

    def reopen(self, location: Location, capacity_bytes: int) -> list[FoundBlock]:
        """Like `open`, for a directory that has failed. Raises OSError or ConfigurationError unless it is writable.

        A deleted one is created again, but not on another disk because its own is unmounted, and not if the folder
        above the configured path was deleted, too.
        """
        path = self._directories[location]
        if location in self._taken:
            raise ConfigurationError(f"Another worker has used {path}. Give each its own, and restart this one.")
        if location in self._openers and self._openers[location].is_alive():
            raise DiskFailed(f"{path} still does not answer.")
        if location in self._devices and not os.path.isdir(path):
            above = Path(path).parent
            device = (above if above.is_dir() else above.parent).stat().st_dev
            if device != self._devices[location] and not above.is_mount():
                raise DiskFailed(f"{path} is missing, and its disk is not mounted. Mount it, or create the directory.")
        self._make_directory(path)
        self._make_folder(f"{path}/{self._temporary_folder}")
        self._write_probe(f"{path}/{self._temporary_folder}/{_PROBE}-again")
        return self.open(location, capacity_bytes)

    def close(self) -> None:
        """Release the directories for the next worker."""
        for location in self._directories:
            self.unlock(location)

    def unlock(self, location: Location) -> None:
        """Release one directory, so that its disk can be unmounted."""
        if (descriptor := self._locks.pop(location, None)) is not None:
            os.close(descriptor)

    def is_in_memory(self, location: Location) -> bool:
        """Return whether reading and writing here never waits for a disk."""
        return location in self._in_memory

    def directory(self, location: Location) -> str:
        return self._directories[location]

    def block_path(self, location: Location, block_id: BlockId) -> str:
        return f"{self._directories[location]}/{block_id}"

    def temporary_path(self, location: Location, session_id: SessionId, block_id: BlockId) -> str:
        folder = session_id % self._subfolders_max
        return f"{self._directories[location]}/{self._temporary_folder}/{folder}/{session_id:x}-{block_id}"

    def create_temporary(self, location: Location, session_id: SessionId, block_id: BlockId, pin: bool = False) -> str:
        """Create the empty file of a block being written; return its path."""
        path = self.temporary_path(location, session_id, block_id)
        os.close(self._create_block(path, self._permissions | (PINNED_BIT if pin else 0)))
        return path

    def _create_block(self, path: str, mode: int) -> int:
        """Create an empty file, and its folder if that is missing; return its descriptor."""
        try:
            try:
                descriptor = self._create(path)
            except FileNotFoundError:
                self._make_folder(os.path.dirname(path))
                descriptor = self._create(path)
            try:
                os.fchmod(descriptor, mode)
            except OSError:
                os.close(descriptor)
                raise
        except OSError as error:
            raise failed(error, path) from error
        return descriptor

    def link(self, source_path: str, path: str, length: int) -> bool:
        """Replace the empty file of a pinned block by a hard link; False if the file system cannot do that."""
        linked = f"{path}.link"
        try:
            os.link(source_path, linked, follow_symlinks=False)
        except OSError:
            return False
        try:
            if os.lstat(linked).st_size != length:
                return False  # the copy reports it
            os.chmod(linked, self._permissions | PINNED_BIT)
            os.rename(linked, path)
        except OSError as error:
            raise failed(error, path) from error
        finally:
            self._unlink(linked)
        return True

    def link_pinned(self, source_path: str, path: str, length: int) -> None:
        """Give a block's file the name of another block, and the mark of a writer's pin. Raises OSError."""
        found = os.lstat(source_path)
        if not stat.S_ISREG(found.st_mode) or found.st_size != length:
            raise OSError(f"it is not a file of {length} bytes")
        if not found.st_mode & PINNED_BIT:
            os.chmod(source_path, self._permissions | PINNED_BIT)
        os.link(source_path, path, follow_symlinks=False)

    def commit(self, location: Location, session_id: SessionId, block_id: BlockId, checksums: Checksums) -> None:
        """Give a written file its checksums and its block name. Raises Unavailable: it has another length."""
        self._commit(self.temporary_path(location, session_id, block_id), location, block_id, checksums)

    def put(
        self,
        location: Location,
        session_id: SessionId,
        block_id: BlockId,
        content: bytes | memoryview,
        checksums: Checksums,
        pin: bool = False,
    ) -> None:
        """Create, write and commit the file of a block; a failure leaves no file, so that it can be repeated."""
        # For a rename between two folders Linux locks the whole file system, which all workers of a host may share.
        path = f"{self._directories[location]}/.new-{session_id:x}-{block_id}"
        try:
            descriptor = self._create_block(path, self._permissions | (PINNED_BIT if pin else 0))
            try:
                write_all(descriptor, content, 0)
            finally:
                os.close(descriptor)
            self._commit(path, location, block_id, checksums)
        except BaseException:
            self._unlink(path)
            raise

    def _commit(self, path: str, location: Location, block_id: BlockId, checksums: Checksums) -> None:
        block_path = self.block_path(location, block_id)
        self._remembered.pop(block_id, None)
        try:
            if (length := os.stat(path).st_size) != checksums.length_bytes:
                raise Unavailable(
                    f"The file of block {block_id} has {length} bytes, but {checksums.length_bytes} were written: "
                    "another program has changed it. Write the file again."
                )
            self._store_checksums(path, block_path, checksums)
            os.rename(path, block_path)
        except OSError as error:
            self._unlink(record_path(block_path))
            raise failed(error, path) from error

    def adopt(self, location: Location, block_id: BlockId, checksums: Checksums) -> None:
        """Store the checksums of a committed block that had none."""
        path = self.block_path(location, block_id)
        try:
            self._store_checksums(path, path, checksums, is_in_use=True)
        except OSError as error:
            raise failed(error, path) from error

    def _store_checksums(self, path: str, block_path: str, checksums: Checksums, *, is_in_use: bool = False) -> None:
        """Store them for the file at `path`, which has or gets the name `block_path`."""
        record = checksums.record()
        if len(record) <= records.ATTRIBUTE_BYTES_MAX:
            with suppress(OSError):  # the file system has no attributes, or the file belongs to another user
                os.setxattr(path, records.ATTRIBUTE, record)
                return
        self.store_beside(block_path, record, is_in_use=is_in_use)

    def detach_checksums(self, location: Location, block_id: BlockId, checksums: Checksums) -> None:
        """Move a block's checksums out of its file's attributes, which all names of that file share; if possible."""
        path = self.block_path(location, block_id)
        with suppress(OSError):
            if records.ATTRIBUTE in os.listxattr(path):
                self.store_beside(path, checksums.record())
                os.removexattr(path, records.ATTRIBUTE)

    def store_beside(self, block_path: str, record: bytes, *, is_in_use: bool = False) -> None:
        """Store the checksums for one name of a file. Raises OSError.

        is_in_use  the block is read without them until now; an incomplete record would make it count as damaged
        """
        beside = record_path(block_path)
        self._make_folder(os.path.dirname(beside))
        self._unlink(beside)
        if len(record) <= records.LINK_BYTES_MAX:
            with suppress(OSError):  # nor has every file system links
                os.symlink(record.hex(), beside)
                return
        if (draft := f"{beside}.new" if is_in_use else beside) != beside:
            self._unlink(draft)
        descriptor = self._create(draft)
        try:
            os.fchmod(descriptor, self._permissions & 0o644)
            write_all(descriptor, record, 0)
            if is_in_use:
                os.fsync(descriptor)
                os.rename(draft, beside)
        except OSError:
            self._unlink(draft)
            raise
        finally:
            os.close(descriptor)

    def problem(self, location: Location) -> Fault | None:
        """Return why a directory can no longer be used, None while it works; may wait for its disk.

        A full disk counts as working. A folder that was deleted from a memory file system is created again, empty; on a
        disk it may be missing because the disk is not mounted.
        """
        try:
            _despite_cleaners(lambda: self._probe(location))
        except ConfigurationError:
            return Fault("it was deleted, and another worker has taken its place")
        except OSError as error:
            if error.errno not in _NOT_THE_DISK:
                return Fault(str(error.strerror or error), is_read_only=error.errno == errno.EROFS)
        return None

    def _probe(self, location: Location) -> None:
        path = f"{self._directories[location]}/{self._temporary_folder}/{_PROBE}"
        if location in self._in_memory or not os.path.isdir(os.path.dirname(path)):
            self._make_again(location)
        self._write_probe(path)

    def _write_probe(self, path: str) -> None:
        descriptor = os.open(path, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, self._permissions)
        try:
            os.pwrite(descriptor, b"x", 0)
            os.pread(descriptor, 1, 0)
        finally:
            os.close(descriptor)
        os.unlink(path)

    def kept_free_bytes(self, location: Location) -> int:
        return self.headroom_bytes[location] + self.saving_bytes.get(location, 0)

    def room_bytes(self, location: Location, unfinished: Iterable[tuple[SessionId, BlockId]]) -> int | None:
        """Return the bytes that are free for blocks on a disk, plus those of unfinished blocks; None: unknown."""
        try:
            disk = os.statvfs(self._directories[location])
        except OSError:
            return None  # `problem` judges the disk
        if not disk.f_blocks:
            return None  # ramfs has no size
        room_bytes = disk.f_bavail * disk.f_frsize - self.kept_free_bytes(location)
        for session_id, block_id in unfinished:
            # A block that is being committed may have its final name already.
            for path in (self.temporary_path(location, session_id, block_id), self.block_path(location, block_id)):
                with suppress(OSError):
                    room_bytes += os.stat(path).st_size
                    break
        return room_bytes

    def listed(self, location: Location) -> set[int]:
        """Return the ids of all existing block files, however many; not for an event loop."""
        with os.scandir(self._directories[location]) as entries:
            return {int(entry.name) for entry in entries if entry.name.isascii() and entry.name.isdigit()}

    def missing(self, location: Location, block_ids: Iterable[BlockId]) -> set[BlockId]:
        """Return the blocks whose files are missing. Raises OSError: the disk does not say."""
        missing = set()
        for block_id in block_ids:
            try:
                os.lstat(self.block_path(location, block_id))
            except (FileNotFoundError, NotADirectoryError):
                missing.add(block_id)
        return missing

    def pin(self, location: Location, block_id: BlockId) -> None:
        """Mark a committed block as pinned by its writer."""
        try:
            os.chmod(self.block_path(location, block_id), self._permissions | PINNED_BIT)
        except OSError as error:
            log.warning("Block %d may be evicted after a restart, though it may be the only copy: %s", block_id, error)

    def unpin(self, location: Location, block_id: BlockId) -> None:
        """Remove the mark of a writer's pin from a committed block, unless a linked one shares it."""
        path = self.block_path(location, block_id)
        try:
            if os.stat(path).st_nlink == 1:
                os.chmod(path, self._permissions)
        except FileNotFoundError:
            return  # `storage_check` detects that
        except OSError as error:
            # The only effect of the mark is that a restart asks the master about the file again.
            log.warning("Cannot remove the pin mark of block %d: %s", block_id, error)

    def remove(self, location: Location, block_id: BlockId) -> None:
        """Delete a committed block's file and then its checksums; a missing one is not an error."""
        path = self.block_path(location, block_id)
        self._unlink(path)
        self._unlink(record_path(path))

    def remove_all(self, location: Location, block_ids: Iterable[BlockId]) -> None:
        for block_id in block_ids:
            self.remove(location, block_id)

    def remove_temporary(self, location: Location, session_id: SessionId, block_id: BlockId) -> None:
        self._unlink(self.temporary_path(location, session_id, block_id))

    def open_block(
        self, location: Location, block_id: BlockId, length_bytes: int, may_be_only: bool
    ) -> OpenBlock | None:
        """Open a block for reading; return None if its file is missing, not a regular file, or too short.

        may_be_only  there may be no other copy, so a part of it is worth opening if its checksums can vouch for that

        Raises:   Unavailable: no descriptor or memory is free now.  BlockUnreadable: any other error.
        """
        path, descriptor = self.block_path(location, block_id), -1
        try:
            descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NOFOLLOW)
            found = os.fstat(descriptor)
            if stat.S_ISREG(found.st_mode) and found.st_size >= length_bytes:
                return OpenBlock(descriptor, self._remembered.get(block_id) or self._load(block_id, descriptor, path))
            is_partly_left = may_be_only and stat.S_ISREG(found.st_mode) and found.st_size > 0
            if is_partly_left and (checksums := stored_checksums(descriptor, path)) and not checksums.are_lost:
                return OpenBlock(descriptor, checksums, is_cut=True)
        except OSError as error:
            if descriptor >= 0:
                os.close(descriptor)
            if error.errno in _SHORTAGES:
                raise failed(error, path) from error
            log.error("Block %d cannot be opened: %s", block_id, error)
            # Without its directory, an only copy may be on an unmounted disk; `problem` decides that.
            if error.errno in _NOT_A_FILE and (not may_be_only or os.path.isdir(self._directories[location])):
                return None
            raise BlockUnreadable(f"Block file {path}: {error.strerror}. Check its disk and its mode.") from error
        os.close(descriptor)
        log.error("Block %d should have %d bytes; %s has %d", block_id, length_bytes, path, found.st_size)
        return None

    def _load(self, block_id: BlockId, descriptor: int, path: str) -> Checksums | None:
        checksums = stored_checksums(descriptor, path)
        if checksums is not None and checksums.length_bytes in REMEMBERED_LENGTHS:
            self._remembered[block_id] = checksums
            if len(self._remembered) > REMEMBERED_MAX:
                self._remembered.popitem(last=False)
        return checksums

    # --- partial blocks -----------------------------------------------------------------------------------------

    def partial_path(self, location: Location, block_id: BlockId) -> str:
        return f"{self._directories[location]}/{PARTIAL_FOLDER}/{block_id}{PARTIAL_SUFFIX}"

    def create_partial(self, location: Location, block_id: BlockId) -> int:
        """Create the empty file of a partial block, and return its descriptor."""
        return self._create_block(self.partial_path(location, block_id), self._permissions)

    def open_partial(self, location: Location, block_id: BlockId) -> int:
        """Return a descriptor for reading and writing the file of a partial block. Raises OSError."""
        return os.open(self.partial_path(location, block_id), os.O_RDWR | os.O_CLOEXEC | os.O_NOFOLLOW)

    def complete_partial(self, location: Location, block_id: BlockId, descriptor: int, checksums: Checksums) -> None:
        """Turn the file of a partial block that has all its pages into that of a committed one."""
        path = self.partial_path(location, block_id)
        try:
            if os.fstat(descriptor).st_size > checksums.length_bytes:
                os.ftruncate(descriptor, checksums.length_bytes)
        except OSError as error:
            raise failed(error, path) from error
        self._commit(path, location, block_id, checksums)

    def remove_partial(self, location: Location, block_ids: Iterable[BlockId]) -> None:
        for block_id in block_ids:
            self._unlink(self.partial_path(location, block_id))

    # --- start-up -----------------------------------------------------------------------------------------------

    def _make_directory(self, path: str) -> None:
        if self.is_private:  # its parents must not keep local clients out if secure mode is turned off again
            os.makedirs(os.path.dirname(path), 0o755, exist_ok=True)
        self._make_folder(path)

    def _make_folder(self, path: str) -> None:
        missing = []
        while not os.path.isdir(path):
            missing.append(path)
            path = os.path.dirname(path)
        for folder in reversed(missing):
            try:
                os.mkdir(folder)
            except FileExistsError:
                continue
            os.chmod(folder, self._permissions)

    def _lock(self, location: Location, path: str) -> None:
        # The directory itself is locked: a lock file in it would be deleted by an official worker's start-up.
        descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            os.close(descriptor)
            if error.errno in (errno.EWOULDBLOCK, errno.EACCES):
                self._taken.add(location)
                raise ConfigurationError(
                    f"Another worker on this machine keeps its blocks in {path}. Stop it, or give this one its own "
                    f"alluxio.worker.tieredstore.level{location.tier}.dirs.path."
                ) from error
            raise
        self._locks[location], self._devices[location] = descriptor, os.fstat(descriptor).st_dev

        def progress() -> None:
            self._found_count[location] = self._found_count.get(location, 0) + 1

        if self.is_private:
            private_folder.close(path, progress)
        else:
            private_folder.reopen(path, self._permissions, progress)

    def _check_room(self, location: Location, path: str, capacity_bytes: int) -> None:
        self.types[location] = file_system_type(path)
        if self.types[location] not in _MEMORY_TYPES:
            return
        self._in_memory.add(location)
        room = os.statvfs(path)
        total_bytes = room.f_blocks * room.f_frsize
        if 0 < total_bytes < capacity_bytes:
            raise ConfigurationError(
                f"{path} is in a memory file system of {total_bytes} bytes, too small for the quota of "
                f"{capacity_bytes}. Lower alluxio.worker.ramdisk.size or mount a larger one."
            )

    def _make_again(self, location: Location) -> None:
        """Create a missing directory again if it would be on the same file system; lock one that a writer created."""
        path = self._directories[location]
        if (locked := self._locks.get(location)) is None:  # it is being reopened
            return
        ours = os.fstat(locked)
        if os.path.isdir(path) and os.path.samestat(os.stat(path), ours):
            self._make_folder(f"{path}/{self._temporary_folder}")
            return
        parent = path
        while not os.path.isdir(parent):
            parent = os.path.dirname(parent)
        if location not in self._in_memory or os.stat(parent).st_dev != ours.st_dev:
            return
        log.error("Another program deleted %s, with all blocks in it; continuing without them", path)
        self._make_folder(f"{path}/{self._temporary_folder}")
        self._lock(location, path)
        os.close(locked)
        self.emptied.add(location)

    def _empty_temporary_folder(self, path: str) -> None:
        folder = f"{path}/{self._temporary_folder}"
        shutil.rmtree(folder, ignore_errors=True)
        self._make_folder(folder)

    def _scan(self, location: Location, can_wait: Callable[[BlockId], bool] | None) -> list[FoundBlock]:
        path = self._directories[location]
        blocks: list[FoundBlock] = []
        has_marks, progress = _has_marks(path), itertools.count(1)
        # A folder lists its names by their hashes. In that order each status would be a random read of the disk.
        by_inodes: dict[int, list[str]] = {}
        with os.scandir(path) as entries:
            for entry in entries:
                if (name := entry.name).isdigit() and name.isascii() and entry.is_file(follow_symlinks=False):
                    by_inodes.setdefault(entry.inode() // _INODES_PER_GROUP, []).append(name)
                    self._found_count[location] = next(progress)
                    continue
                if entry.name in (self._temporary_folder, IDENTITY_FILE, private_folder.MARK_FILE):
                    continue
                if name in (records.FOLDER, PARTIAL_FOLDER, saved_folder.FOLDER) and entry.is_dir(
                    follow_symlinks=False
                ):
                    continue
                if entry.is_dir(follow_symlinks=False):
                    log.warning("Deleting folder %s: it contains no blocks", entry.path)
                    shutil.rmtree(entry.path)
                else:
                    log.warning("Deleting file %s: it is not a block", entry.path)
                    os.unlink(entry.path)
        unexamined = self.unexamined[location] = array("q")
        for group in sorted(by_inodes):
            self._found_count[location] = next(progress)
            for name in by_inodes.pop(group):
                if can_wait is not None and has_marks and can_wait(block_id := BlockId(int(name))):
                    unexamined.append(block_id)
                    continue
                found = os.lstat(f"{path}/{name}")
                is_pinned = bool(found.st_mode & PINNED_BIT) or not has_marks
                if not has_marks:
                    with suppress(PermissionError):
                        os.chmod(f"{path}/{name}", self._permissions | PINNED_BIT)
                blocks.append(FoundBlock(BlockId(int(name)), found.st_size, is_pinned, found.st_mtime))
                self._found_count[location] = next(progress)
        return blocks

    def examine(self, location: Location, block_ids: Iterable[int]) -> list[FoundBlock]:
        """Return what the disk says about some `unexamined` blocks. One that it does not describe counts as pinned."""
        blocks, path = [], self._directories[location]
        for block_id in map(BlockId, block_ids):
            try:
                found = os.lstat(f"{path}/{block_id}")
                blocks.append(FoundBlock(block_id, found.st_size, bool(found.st_mode & PINNED_BIT)))
            except OSError:
                blocks.append(FoundBlock(block_id, 0, is_pinned=True))
        return blocks

    def _scan_partial(self, location: Location) -> list[FoundPartial]:
        """Return the partial blocks that have recorded pages, and delete everything else in their folder."""
        folder, found = f"{self._directories[location]}/{PARTIAL_FOLDER}", list[FoundPartial]()
        if not os.path.isdir(folder):
            return found
        with os.scandir(folder) as entries:
            for entry in entries:
                self._found_count[location] = self._found_count.get(location, 0) + 1
                name = entry.name.removesuffix(PARTIAL_SUFFIX)
                is_named = name != entry.name and name.isascii() and name.isdigit() and int(name) < 1 << 63
                is_file = is_named and name == str(int(name)) and entry.is_file(follow_symlinks=False)
                pages = self._recorded_pages(location, BlockId(int(name))) if is_file else None
                if pages is not None and pages.numbers:
                    found.append(FoundPartial(BlockId(int(name)), pages.checksums.length_bytes, pages.held_bytes))
                elif entry.is_dir(follow_symlinks=False):
                    shutil.rmtree(entry.path)
                else:
                    self._unlink(entry.path)
        return found

    def _recorded_pages(self, location: Location, block_id: BlockId) -> Pages | None:
        with suppress(OSError):  # the under storage has the pages, too
            descriptor = self.open_partial(location, block_id)
            try:
                return read_pages(descriptor, block_id)
            finally:
                os.close(descriptor)
        return None

    def _delete_stray_checksums(self, location: Location) -> None:
        path = self._directories[location]
        if os.path.isdir(f"{path}/{records.FOLDER}"):
            with os.scandir(f"{path}/{records.FOLDER}") as entries:
                for entry in entries:
                    self._found_count[location] = self._found_count.get(location, 0) + 1
                    if not os.path.lexists(f"{path}/{entry.name}"):
                        self._unlink(entry.path)

    # --- parts --------------------------------------------------------------------------------------------------

    def _create(self, path: str) -> int:
        return os.open(path, os.O_RDWR | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, self._permissions)

    def _unlink(self, path: str) -> None:
        try:
            os.unlink(path)
        except FileNotFoundError:
            return
        except OSError as error:
            # The space is already assigned to another block, whose write must not fail because of this file.
            log.error(
                "Cannot delete %s: %s. Delete it by hand; it takes space that the quota does not count.", path, error
            )


def _has_marks(path: str) -> bool:
    return _format_of(path) >= FORMAT_WITH_MARKS


def _format_of(path: str) -> int:
    """Return the format of the last worker that has registered with a directory; 0 if that is unknown."""
    try:
        return int(json.loads(Path(path, IDENTITY_FILE).read_bytes())["format"])
    except (OSError, ValueError, KeyError, TypeError, OverflowError):
        return 0
