"""The log as the core sees it: the entries in the storage, those not yet durable, and two indexes.

    first_index        handed_index    commit_index    stable_index    last_index
    | applied or on its way  | committed      | durable        | unstable   |

`commit_index` may be beyond `stable_index` on a follower; only entries up to the smaller of the two are handed out.
"""

from __future__ import annotations

from typing import Protocol

from pyalluxio.errors import InvariantViolated
from pyalluxio.ids import Index, Term
from pyalluxio.raft.messages import NO_TERM, Configuration, Entry, LogPosition, within


class Storage(Protocol):
    """The core's read access to durable storage. Changes are only made through `Ready`."""

    @property
    def first_index(self) -> Index: ...
    @property
    def last_index(self) -> Index: ...
    def term(self, index: Index) -> Term | None: ...
    def entries(self, low: Index, high: Index, bytes_max: int) -> list[Entry]: ...
    def configurations(self) -> list[tuple[Index, Configuration]]: ...
    def last_commit_index(self) -> Index: ...


class RaftLog:
    """Entries by index, in storage and in the unstable tail. Only the core changes it."""

    def __init__(self, storage: Storage, applied_index: Index) -> None:
        self._storage = storage
        self._unstable: list[Entry] = []
        self.stable_index = self.last_index = storage.last_index
        self.truncate_from: Index | None = None
        self.commit_index = Index(max(applied_index, min(storage.last_commit_index(), storage.last_index)))
        self.handed_index = applied_index
        self._restored: LogPosition | None = None

    @property
    def first_index(self) -> Index:
        return self._storage.first_index

    @property
    def last_position(self) -> LogPosition:
        """The position of the last entry, or of the snapshot before an empty log.

        Without either it is (0, 0), as Ratis sends it to voters.
        """
        last_index = self.last_index
        term = self.term(last_index)
        return LogPosition(NO_TERM, Index(0)) if term is None else LogPosition(term, last_index)

    @property
    def unstable(self) -> list[Entry]:
        """A copy of the entries that are not durable yet."""
        return list(self._unstable)

    def term(self, index: Index) -> Term | None:
        """Return the term of an entry, None if it is not (or no longer) in the log."""
        if index > self.stable_index:
            at = index - self.stable_index - 1
            return self._unstable[at].term if at < len(self._unstable) else None
        if self._restored is not None and index <= self._restored.index:
            return self._restored.term if index == self._restored.index else None
        return self._storage.term(index)

    def holds(self, position: LogPosition) -> bool:
        """Return whether the log has this very entry, and therefore everything before it."""
        return self.term(position.index) == position.term

    def entries(self, low: Index, high: Index, bytes_max: int) -> list[Entry]:
        """Return entries of [low, high): at least one, then as many as `bytes_max` allows."""
        if low > self.stable_index:
            at = low - self.stable_index - 1
            return within(self._unstable[at : at + high - low], bytes_max)
        stable_high = Index(min(high, self.stable_index + 1))
        stored = self._storage.entries(low, stable_high, bytes_max)
        if high > stable_high and len(stored) == stable_high - low:
            return within(stored + self._unstable[: high - stable_high], bytes_max)
        return stored

    @property
    def has_work(self) -> bool:
        """Whether there is something to write, or to hand out."""
        return (
            self.last_index > self.stable_index
            or (self.handed_index < self.commit_index and self.handed_index < self.stable_index)
            or self.truncate_from is not None
        )

    def to_hand_out(self, bytes_max: int) -> list[Entry]:
        """Return the next committed and durable entries, at most `bytes_max` or one; none when that is 0."""
        high = Index(min(self.commit_index, self.stable_index) + 1)
        low = Index(self.handed_index + 1)
        return self.entries(low, high, bytes_max) if bytes_max > 0 and low < high else []

    def append(self, entries: list[Entry]) -> None:
        """Append entries."""
        assert not entries or entries[0].index == self.last_index + 1
        self._unstable.extend(entries)
        self.last_index = Index(self.last_index + len(entries))

    def merge(self, entries: tuple[Entry, ...]) -> Index | None:
        """Add a leader's entries, whose predecessor matches; return the index of the first new one, or None.

        Existing entries stay: an old message that arrives late must not shorten the log.
        """
        for at, entry in enumerate(entries):
            term = self.term(entry.index)
            if term == entry.term:
                continue
            if term is not None:
                self._truncate(entry.index)
            self.append(list(entries[at:]))
            return entry.index
        return None

    def restore(self, position: LogPosition) -> None:
        """Restart the log after a snapshot; the driver does the same with the storage before it calls anything else."""
        assert position.index > self.commit_index
        self._unstable.clear()
        self._restored = position
        self.truncate_from = None
        self.last_index = self.stable_index = self.commit_index = self.handed_index = position.index

    def first_index_of_term_at(self, index: Index) -> Index:
        """Return the lowest index above the commit index from which on all terms equal that of `index`."""
        term = self.term(index)
        while index - 1 > max(self.commit_index, self.first_index - 1) and self.term(Index(index - 1)) == term:
            index = Index(index - 1)
        return index

    def commit_to(self, index: Index) -> bool:
        """Raise the commit index; return whether it moved."""
        if index <= self.commit_index:
            return False
        if index > self.last_index:
            raise InvariantViolated(f"Commit index {index} is beyond the last entry {self.last_index}.")
        self.commit_index = index
        return True

    def made_stable(self, entries: list[Entry], truncated_from: Index | None) -> None:
        """Record that the driver has written the entries of a `Ready`."""
        if truncated_from is not None:
            self.truncate_from = None
        if entries:
            assert entries[-1].index == self.last_index and entries[0].index == self.stable_index + 1
            self.stable_index = entries[-1].index
            self._unstable.clear()

    def _truncate(self, from_index: Index) -> None:
        if from_index <= self.commit_index:
            raise InvariantViolated(f"Entry {from_index} is committed (up to {self.commit_index}); it cannot change.")
        self.last_index = Index(from_index - 1)
        if from_index > self.stable_index:
            del self._unstable[from_index - self.stable_index - 1 :]
            return
        self._unstable.clear()
        self.stable_index = Index(from_index - 1)
        self.truncate_from = from_index if self.truncate_from is None else min(self.truncate_from, from_index)
