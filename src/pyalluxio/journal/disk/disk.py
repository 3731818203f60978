"""The driver's disk: writes what a `Ready` requires, and watches the free space.

Rule 1: everything that a `Ready` requires is written in one call, in the order of its contract. The call may be
        repeated after a full disk: completed steps are not done twice.
Rule 2: a failed fsync is final (`DataLoss`); a full disk (`DiskIsFull`) is not.
Rule 3: a snapshot replaces the log in this order, so that the next start can complete it after a crash between any two
        steps (`recovery.finish_restore`):

            record the intention -> the state -> the members -> the empty log -> delete the record

The simulator's disk implements the three protocols without files.
"""

from __future__ import annotations

import errno
import logging
from collections.abc import Callable
from pathlib import Path
from typing import Protocol

from pyalluxio import errors
from pyalluxio.ids import Index
from pyalluxio.raft.log import Storage
from pyalluxio.raft.messages import Configuration, Entry, EntryKind, HardState, LogPosition, Ready, Restore

log = logging.getLogger(__name__)

FREE_SPACE_CHECK_INTERVAL_S = 0.1
LAST_BYTES = 1 << 20  # of the reserve: for votes, and the first entries of new leaders
# Other programs do not respect the reserve. So this much is allocated, until a deletion or a begun write needs it.
SPARE_BYTES = 4 << 20


class LogFiles(Storage, Protocol):
    """The log; see `log_store.LogStore`."""

    @property
    def size_bytes(self) -> int: ...
    def append(self, entries: list[Entry]) -> None: ...
    def sync(self) -> None: ...
    def truncate(self, from_index: Index) -> None: ...
    def purge(self, up_to: Index, *, retain_bytes: int) -> list[str]: ...
    def restore(self, position: LogPosition) -> None: ...


class Meta(Protocol):
    """Term and vote, the members, a restore in progress; see `meta_file.MetaFiles`."""

    def write_hard_state(self, hard_state: HardState) -> None: ...
    def write_configuration(self, entry: Entry) -> None: ...
    def write_restore(self, restore: Restore) -> None: ...
    def clear_restore(self) -> None: ...
    def begin_joining(self) -> None: ...
    def end_joining(self) -> None: ...


class Folder(Protocol):
    """The folder of the journal; see `folder.JournalFolder`."""

    @property
    def path(self) -> Path: ...
    def free_bytes(self) -> int: ...
    def hold_spare(self, size_bytes: int) -> None: ...
    def release_spare(self) -> None: ...


class DiskIsFull(Exception):
    """The disk has no space; the same call may be repeated."""


class Disk:
    """The disk of one member, as its driver uses it."""

    def __init__(
        self, store: LogFiles, meta: Meta, folder: Folder, *, free_space_min_bytes: int, is_newcomer: bool = False
    ) -> None:
        """`is_newcomer`: the first entries that are written begin a log that this member is catching up with."""
        self.store = store
        self._meta = meta
        self._folder = folder
        self._free_space_min_bytes = free_space_min_bytes
        self._is_newcomer = is_newcomer
        self._checked_at = float("-inf")
        self.is_full = False
        self.failure_count = 0

    @property
    def folder(self) -> Folder:
        return self._folder

    def carry_out(self, ready: Ready, restore: Callable[[], None] | None) -> None:
        """Write what a `Ready` requires, durably. `restore` installs the snapshot of `ready.restore`.

        Raises:  DiskIsFull: repeat the call.  Any other error: the member cannot continue.
        """
        try:
            if ready.hard_state is not None:
                self._meta.write_hard_state(ready.hard_state)
            if self._is_newcomer and (ready.entries or ready.restore is not None):
                self._meta.begin_joining()
                self._is_newcomer = False
            if ready.restore is not None:
                assert restore is not None
                self._restore(ready.restore, restore)
            store = self.store
            if ready.truncate_from is not None and ready.truncate_from <= store.last_index:
                store.truncate(ready.truncate_from)
            if ready.entries:
                store.append(ready.entries)
                store.sync()
            for entry in ready.committed:
                if entry.kind is EntryKind.CONFIGURATION:
                    self._meta.write_configuration(entry)
        except OSError as error:
            if error.errno not in (errno.ENOSPC, errno.EDQUOT):
                raise
            self._checked_at = float("-inf")
            self.failure_count += 1
            self._folder.release_spare()
            if not self.is_full:
                log.error("The journal folder %s is full, writes wait for space: %s", self._folder.path, error)
            self.is_full = True
            raise DiskIsFull from error

    def end_joining(self) -> None:
        """Record that this member belongs to the quorum: from now on its log shows whether it still does."""
        self._is_newcomer = False
        self._meta.end_joining()

    def has_space(self, now: float) -> bool:
        """Return whether new entries may be proposed; checks the disk at most every 0.1 s."""
        if now - self._checked_at >= FREE_SPACE_CHECK_INTERVAL_S:
            self._checked_at = now
            free_bytes = self._folder.free_bytes()
            if free_bytes >= self._free_space_min_bytes + 2 * SPARE_BYTES:
                self._folder.hold_spare(SPARE_BYTES)
            is_full = free_bytes < self._free_space_min_bytes
            if is_full != self.is_full:
                self.is_full = is_full
                if is_full:
                    log.error("%s", self.full_error())
                else:
                    log.info("The journal folder %s has space again.", self._folder.path)
        return not self.is_full

    def reserve_holds(self, size_bytes: int) -> bool:
        """Return whether entries fit, although the disk may count as full; uses the spare space if needed."""
        if self._folder.free_bytes() < size_bytes + LAST_BYTES:
            self._folder.release_spare()
        return self._folder.free_bytes() >= size_bytes + LAST_BYTES

    def full_error(self) -> errors.DiskFull:
        return errors.DiskFull(
            f"The disk of the journal folder {self._folder.path} has {self._folder.free_bytes()} bytes free, "
            f"{self._free_space_min_bytes} are kept as reserve: nothing is written until space is freed."
        )

    def _restore(self, wanted: Restore, restore: Callable[[], None]) -> None:
        self._meta.write_restore(wanted)
        restore()
        finish_restore(self.store, self._meta, wanted)


def finish_restore(store: LogFiles, meta: Meta, wanted: Restore) -> None:
    """Make members and log match the restored state; may be repeated after a crash at any point."""
    meta.write_configuration(configuration_entry(wanted.position, wanted.configuration))
    store.restore(wanted.position)
    meta.clear_restore()


def configuration_entry(position: LogPosition, configuration: Configuration) -> Entry:
    """Return the members as of a position as a configuration entry, as the last committed one is stored."""
    return Entry(position.term, position.index, EntryKind.CONFIGURATION, configuration=configuration)
