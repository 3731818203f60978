"""Evidence that a leader passes on to its standbys, so that a fail-over does not make every answer old. Pure.

The leader logs its evidence, and each report of a standby fetches what is new and still valid. Ages travel instead of
times, and count from before the report, so clocks need not agree.

A standby misses whatever the leader invalidates last. So it inherits only what the journal can disprove:

- The age of existing inodes. A rename, a mount or `stale_entry` ends it. An inode that is loaded later is younger.
- The listing of a completely loaded folder, while that has the `version_of` that it had then.

Absent paths and pages of objects without inodes are not passed on.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Hashable
from itertools import islice

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.conf import Configuration
from pyalluxio.journal.entries import AddMountPointEntry, Entry, LeaseEntry, RenameEntry
from pyalluxio.master.namespace.freshness.path_times import NEVER_S, Descendants
from pyalluxio.master.namespace.freshness.sync_times import END, Span, SyncTimes
from pyalluxio.master.state.inode import Inode
from pyalluxio.runtime.bounded_map import BoundedMap

_NO_HOLDER = 0


class Evidence(Struct, frozen=True, gc=False):
    """A check of a path, or a span of its `descendants`; with a `version`, the whole listing of a loaded folder."""

    path: str
    asked_s: float
    descendants: Descendants = Descendants.NONE
    after: str = ""
    upto: str = ""
    version: tuple[int, ...] = ()

    @property
    def subject(self) -> Hashable:
        """What was asked."""
        if not self.descendants:
            return self.path
        return self.path, self.descendants, self.after, self.upto, bool(self.version)


def stale_entry(path: str) -> Entry:
    """Return the entry by which standbys learn that a tree was declared stale. It changes no state."""
    return LeaseEntry(_NO_HOLDER, path, is_held=False)


def version_of(folder: Inode) -> tuple[int, ...]:
    """Return what changes when a folder gains or loses a name."""
    return folder.id, folder.child_count, folder.last_modified_ms, folder.direct_children_loaded


class LeaderTimes(SyncTimes):
    """The evidence of this master's own leadership, which it also passes to standbys, and to workers with leases.

    on_listed   gets the directory and the span of each compared listing, and whether that is recursive
    on_invalid  gets the top of each tree whose evidence no longer counts
    """

    def __init__(
        self,
        conf: Configuration,
        inode_at: Callable[[str], Inode | None],
        on_listed: Callable[[str, Span, bool], None],
        on_invalid: Callable[[str], None],
    ) -> None:
        capacity = conf.integer("alluxio.master.ufs.path.cache.capacity")
        super().__init__(capacity, conf.size_bytes("alluxio.master.ufs.listing.cache.size"))
        self.inheritance = Inheritance(self, capacity)
        self._inode_at = inode_at
        self._on_listed = on_listed
        self._on_invalid = on_invalid

    def checked(self, path: str, asked_s: float, *, by_worker: bool = False) -> None:
        if not by_worker:  # workers keep their own checks over a fail-over
            self.inheritance.log(Evidence(path, asked_s))
        super().checked(path, asked_s)

    def listed(self, directory: str, span: Span, *, recursive: bool) -> None:
        super().listed(directory, span, recursive=recursive)
        if span.is_compared and span.after < span.upto and self.is_usable(span):
            self._on_listed(directory, span, recursive)
            self._pass_on(directory, span, recursive)

    def _pass_on(self, directory: str, span: Span, recursive: bool) -> None:
        descendants = Descendants.ALL if recursive else Descendants.ONE
        self.inheritance.log(Evidence(directory, span.asked_s, descendants, span.after, span.upto))
        if recursive or span.upto != END or (loaded_s := self.loaded_s(directory)) == NEVER_S:
            return
        is_valid = loaded_s > self.since_s(directory, descendants, NEVER_S)
        if is_valid and (folder := self._inode_at(directory)) is not None and folder.direct_children_loaded:
            self.inheritance.log(Evidence(directory, loaded_s, descendants, version=version_of(folder)))

    def forget(self, path: str, now_s: float) -> None:
        super().forget(path, now_s)
        self._on_invalid(path)

    def remounted(self, mount_point: str, now_s: float) -> None:
        super().remounted(mount_point, now_s)
        self._on_invalid(mount_point)

    def declare_stale(self, path: str, now_s: float) -> None:
        super().declare_stale(path, now_s)
        self._on_invalid(path)


class Inheritance:
    """What this master has got from earlier leaders, and the last `capacity` pieces for later ones.

    own  the evidence of its own leadership
    """

    def __init__(self, own: SyncTimes, capacity: int) -> None:
        self._own = own
        self._capacity = capacity
        self._log: deque[Evidence | None] = deque()  # None where a later piece has the same subject
        self._positions: dict[Hashable, int] = {}  # in the log, by subject
        self._logged_count = 0
        self._times = SyncTimes(capacity)
        self._folders: BoundedMap[str, Evidence] = BoundedMap(capacity)
        self.clear(NEVER_S)

    def clear(self, now_s: float) -> None:
        """Forget everything: there were entries that `applied` has not seen."""
        self._cleared_s, self._newest_s = now_s, NEVER_S
        self._log.clear()
        self._positions.clear()
        self._times.clear()
        self._folders.clear()

    # --- a leader --------------------------------------------------------------------------------------------------

    def log(self, evidence: Evidence) -> None:
        """Keep a piece in place of the older one about its subject: most checks are of a few busy paths."""
        subject = evidence.subject
        if (position := self._positions.get(subject)) is not None:
            earlier = self._log[position - self._logged_count]
            if earlier and earlier.asked_s > evidence.asked_s and earlier.version == evidence.version:
                evidence = earlier  # the answers have overtaken each other
            self._log[position - self._logged_count] = None
        self._positions[subject] = self._logged_count
        self._log.append(evidence)
        self._logged_count += 1
        if len(self._log) > self._capacity and (oldest := self._log.popleft()):
            del self._positions[oldest.subject]

    def after(self, position: int, count_max: int) -> tuple[list[Evidence], int, bool]:
        """Return valid evidence from a position of the log on, the next position, and whether more follows."""
        rest = min(len(self._log), max(0, self._logged_count - position))
        part = list(islice(reversed(self._log), max(0, rest - count_max), rest))[::-1]
        kept = filter(None, part)
        valid = [each for each in kept if each.asked_s > self._invalid_s(each.path, each.descendants, each.asked_s)]
        return valid, self._logged_count - rest + len(part), rest > len(part)

    def _invalid_s(self, path: str, descendants: Descendants, asked_s: float) -> float:
        return self._times.invalid_s(path, descendants, self._own.invalid_s(path, descendants, asked_s - 1))

    def confirmed_s(self, path: str, top: str, since_s: float) -> float:
        """Return when an earlier leader asked about a path that has an inode; NEVER_S unless after `since_s`."""
        if self._newest_s <= since_s:
            return NEVER_S
        confirmed_s = self._times.confirmed_s(path, top)
        return confirmed_s if confirmed_s > self._times.invalid_s(path, Descendants.NONE, since_s) else NEVER_S

    def confirmed_upto(self, directory: str, top: str, after: str, since_s: float) -> str:
        """Return how far the inodes of a tree need no new listing; see `SyncTimes.confirmed_upto`."""
        since_s = self._times.invalid_s(directory, Descendants.NONE, since_s)
        return self._times.confirmed_upto(directory, top, after, since_s, recursive=True)

    def adopt_listing(self, path: str, folder: Inode) -> None:
        """Make the inherited listing of a folder this leader's own, if it is still valid."""
        listing = self._folders.pop(path, None)
        if listing is None or listing.version != version_of(folder):
            return
        if listing.asked_s > self._invalid_s(path, Descendants.ONE, listing.asked_s):
            self._own.listed(path, Span("", END, listing.asked_s), recursive=False)

    # --- a standby -------------------------------------------------------------------------------------------------

    def take(self, evidence: Evidence, reported_s: float) -> None:
        """Add evidence from the reply to a report; its time is relative to when that was sent."""
        if reported_s < self._cleared_s:
            return
        self.log(evidence := replace(evidence, asked_s=evidence.asked_s + reported_s))
        path, asked_s = evidence.path, evidence.asked_s
        self._newest_s = max(self._newest_s, asked_s)
        if evidence.version:
            self._folders[path] = evidence
        elif evidence.descendants:
            span = Span(evidence.after, evidence.upto, asked_s)
            self._times.listed(path, span, recursive=evidence.descendants is Descendants.ALL)
        else:
            self._times.checked(path, asked_s)

    def applied(self, entry: RenameEntry | LeaseEntry | AddMountPointEntry, now_s: float) -> None:
        """Note an entry of another leader. A file that leaves its temporary name has just been written."""
        if isinstance(entry, LeaseEntry):
            if entry.holder == _NO_HOLDER:
                self._times.forget(entry.path, now_s)
        elif isinstance(entry, AddMountPointEntry):
            self._times.forget(entry.alluxio_path, now_s)
        elif not (entry.path and paths.is_temporary(entry.path)):
            self._times.forget(entry.new_path or paths.ROOT, now_s)
