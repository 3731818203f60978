"""The disk of one simulated master: what it keeps through a crash, and what it loses.

Two ways to crash: *killed*, the operating system still writes what was written; *power cut*, only what was synced is
sure to be there, any part of the rest may be, and the store, which is never synced, falls back to the last snapshot.
A crash can be armed to strike at any later write: before it, in its middle, or after it.
"""

from __future__ import annotations

import errno
import random
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any, Protocol

from pyalluxio.ids import Index, Term
from pyalluxio.master.commit.applied import read_applied
from pyalluxio.master.state.tx import StoreFailed
from pyalluxio.raft.messages import Configuration, Entry, HardState, LogPosition, Restore
from tests.raft.memory_storage import MemoryStorage
from tests.support.master.dict_store import DictStore


class Crash(BaseException):
    """The member ends here and now, in the middle of whatever it does."""


class Witness(Protocol):
    """Gets every event of a disk."""

    def count(self, what: str) -> None: ...
    def stored(self, entry: Entry, previous_term: Term | None) -> None: ...


StoreImage = dict[str, dict[Any, Any]]  # rows by table


class SimStore(DictStore):
    """The namespace of one member, which reports what each commit changes; a commit is complete or absent."""

    def __init__(self, disk: SimDisk, on_write: Callable[[SimStore, Index, dict[str, dict[Any, Any]]], None]) -> None:
        """on_write  gets the index that was applied before a transaction, and its rows"""
        super().__init__()
        self._disk = disk
        self._on_write = on_write
        self.is_closed = False

    def _write(self, changes: dict[str, dict[Any, Any]]) -> None:
        if self.is_closed:
            raise StoreFailed("The process has ended.")
        self._disk.commit_state(lambda: self._commit(changes))

    def _commit(self, changes: dict[str, dict[Any, Any]]) -> None:
        before, _ = read_applied(self)
        super()._write(changes)
        self._on_write(self, before, changes)

    def image(self) -> StoreImage:
        """Return a copy of the committed state."""
        return {name: dict(rows) for name, rows in self._rows.items()}

    def load(self, image: StoreImage) -> None:
        """Take over a copy; an open transaction is forgotten."""
        for name, rows in image.items():
            self._rows[name] = dict(rows)
            self._keys[name] = sorted(rows)
        self._writing = False


@dataclass(frozen=True, slots=True)
class Snapshot:
    """A state with the position of the last entry in it, and the members as of then."""

    position: LogPosition
    image: StoreImage
    members: Configuration


class SimDisk:
    """One member's log, meta files, newest snapshot and store."""

    def __init__(self, configuration: Configuration, rng: random.Random, witness: Witness) -> None:
        self.rng = rng
        self._witness = witness
        self.log = MemoryStorage()
        self.synced_index = Index(-1)
        self.hard_state = HardState(is_new=True)
        self.configured = self.configuration = configuration
        self.snapshot: Snapshot | None = None
        self.restore: Restore | None = None
        self.image: StoreImage | None = None  # of the store, as the last process left it
        self.latency_s = 0.0
        self.is_full = False
        self.is_store_full = False
        self.writes_until_crash: int | None = None
        self.spent_s = 0.0

    # --- what a driver does ----------------------------------------------------------------------------------------

    def write_hard_state(self, hard_state: HardState) -> None:
        self._write(lambda: setattr(self, "hard_state", hard_state))

    def write_configuration(self, entry: Entry) -> None:
        assert entry.configuration is not None
        self._write(lambda: setattr(self, "configuration", entry.configuration))

    def write_restore(self, restore: Restore | None) -> None:
        self._write(lambda: setattr(self, "restore", restore))

    def truncate(self, from_index: Index) -> None:
        # Crashed half-way it leaves a longer log.
        rest = self.log.last_index - from_index
        self._write(
            lambda: self._truncate(from_index),
            lambda: self._truncate(Index(from_index + self.rng.randint(0, max(0, rest)))),
        )

    def append(self, entries: list[Entry]) -> None:
        """Write at the end of the log; repeated after a full disk it continues where it stopped."""
        rest = entries[max(0, self.log.last_index + 1 - entries[0].index) :]
        if self.is_full and rest:
            self._append(self._some(rest[:-1]))
            self._witness.count("write to a full disk")
            raise OSError(errno.ENOSPC, "the simulated disk is full")
        self._write(lambda: self._append(rest), lambda: self._tear(rest))

    def sync(self) -> None:
        self._write(self._sync)
        if self.latency_s:
            self._witness.count("write to a slow disk")
        self.spent_s += self.latency_s * self.rng.random()

    def purge(self, up_to: Index) -> None:
        if self.log.first_index <= up_to <= self.log.last_index:
            self._write(lambda: self.log.purge(up_to))

    def restore_log(self, position: LogPosition) -> None:
        def change() -> None:
            self.log.restore(position)
            self.synced_index = position.index

        self._write(change)

    # --- what the state machine does -------------------------------------------------------------------------------

    def commit_state(self, change: Callable[[], None]) -> None:
        """Commit a transaction of the store, which may have a disk of its own."""
        if self.is_store_full:
            self._witness.count("commit to a full store")
            raise StoreFailed("The simulated store is full.")
        self._write(change)

    def keep_snapshot(self, snapshot: Snapshot) -> None:
        """Have a copy of the state that survives a power cut."""
        self._write(lambda: setattr(self, "snapshot", snapshot))

    def newest_configuration(self) -> Configuration:
        """Return the members that a process would start with."""
        in_log = self.log.configurations()
        return in_log[-1][1] if in_log else self.configuration

    # --- what happens to it ----------------------------------------------------------------------------------------

    def crash(self, image: StoreImage, *, is_power_cut: bool) -> None:
        self.writes_until_crash = None
        self.spent_s = 0.0
        if not is_power_cut:
            self.image = image
            self._sync()  # as the next process does when it opens the log
            return
        cut = self.rng.randint(self.synced_index, self.log.last_index)
        if self.log.last_index - self.synced_index > 1:  # such tails are rare, so half of them are torn
            cut = min(max(cut, self.synced_index + 1), self.log.last_index - 1)
        left = self.rng.choice([self.synced_index, cut])
        if left < self.log.last_index:
            self._witness.count("unsynced tail lost")
            if left > self.synced_index:
                self._witness.count("unsynced tail torn")
        self._truncate(Index(left + 1))
        self._sync()  # what has survived one power cut is on the disk, and survives the next
        self.image = None if self.snapshot is None else self.snapshot.image

    def lose_tail(self) -> None:
        """Lose the last part of the log and everything else that goes with damage; the member notices at its start."""
        low = max(self.log.first_index, 0)
        if low <= self.log.last_index:
            self._truncate(Index(self.rng.choice([low, self.rng.randint(low, self.log.last_index)])))
        if self.snapshot is not None and self.snapshot.position.index > self.log.last_index:
            self._witness.count("log damaged before its store")
        self.image = None if self.snapshot is None else self.snapshot.image
        self.hard_state = HardState(self.hard_state.term, self.hard_state.voted_for, is_recovering=True)

    def wipe(self, *, is_formatted: bool = False) -> None:
        """Be empty; the member knows that it has lost something, unless the disk was formatted by hand."""
        self.log = MemoryStorage()
        self.synced_index = Index(-1)
        self.hard_state = HardState(is_new=True) if is_formatted else HardState(is_recovering=True)
        self.configuration = self.configured
        self.snapshot = self.image = self.restore = None

    def _write(self, change: Callable[[], object], half: Callable[[], object] = lambda: None) -> None:
        if self.writes_until_crash is None:
            change()
            return
        self.writes_until_crash -= 1
        if self.writes_until_crash >= 0:
            change()
            return
        self.writes_until_crash = None
        moment, what = self.rng.choice([("before", lambda: None), ("in the middle of", half), ("behind", change)])
        self._witness.count(f"crashed {moment} a write")
        what()
        raise Crash

    def _append(self, entries: list[Entry]) -> None:
        for entry in entries:
            self._witness.stored(entry, self.log.term(Index(entry.index - 1)))
            self.log.append([entry])

    def _tear(self, entries: list[Entry]) -> None:
        left = self._some(entries)
        self._append(left)
        if len(left) < len(entries):
            self._witness.count("write torn")

    def _some(self, entries: list[Entry]) -> list[Entry]:
        return entries[: self.rng.randint(0, len(entries))]

    def _sync(self) -> None:
        self.synced_index = self.log.last_index

    def _truncate(self, from_index: Index) -> None:
        self.log.truncate(from_index)
        self.synced_index = Index(min(self.synced_index, from_index - 1))
