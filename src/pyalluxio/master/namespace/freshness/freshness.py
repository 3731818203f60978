"""Decides whether what the namespace shows of an under storage is young enough; it sends no requests.

`max_ages` says how old an answer may be, and `sync_times` and `inheritance` how old it is. Changes of a bucket skip
their checks while an answer counts (`storage/current_names.py`), and `sync/revalidation.py` renews the others.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.conf import Configuration
from pyalluxio.errors import InvalidPath
from pyalluxio.ids import SEQUENCE_MAX, sequence_number
from pyalluxio.journal.entries import AddMountPointEntry, DeleteFileEntry, Entry, LeaseEntry, RenameEntry
from pyalluxio.master.namespace.freshness.inheritance import LeaderTimes
from pyalluxio.master.namespace.freshness.max_ages import IMMUTABLE, UNSET_INTERVAL_MS, Ages, MaxAges
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import END, NEVER_S
from pyalluxio.master.namespace.storage.storage_findings import Loading, Wanted
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup, mount_point_at
from pyalluxio.master.state.intents import UNSHARED, text_at
from pyalluxio.master.state.mount_table import MountTable, is_local
from pyalluxio.master.state.tx import PATH_PROPERTIES
from pyalluxio.ufs.interface import PAGE_ENTRIES


class Subject(Struct, frozen=True):
    """The path whose state decides the answer about another: itself, its first missing component, or a file above it.

    parent  of a missing one
    """

    path: str
    inode: Inode | None
    parent: Inode | None = None


class Freshness:
    """The ages of one master's answers; `rules` is None until they are read again."""

    def __init__(self, conf: Configuration, times: LeaderTimes, monotonic_s: Callable[[], float]) -> None:
        self._conf = conf
        self.times, self.inheritance = times, times.inheritance
        self._monotonic_s = monotonic_s
        self._mounts = MountTable()
        self.rules: MaxAges | None = None

    def properties_changed(self) -> None:
        """Read the properties of paths again."""
        self.rules = None
        self.times.version += 1  # cached replies may be too old now

    def rules_of(self, context: ReadContext) -> MaxAges:
        mounts = context.mounts
        if self.rules is None or mounts is not self._mounts:
            before, self._mounts = self._mounts.mounts, mounts
            for path in before.keys() | mounts.mounts.keys() if before else ():
                if before.get(path) != mounts.mounts.get(path):
                    self.times.remounted(path, self._monotonic_s())
            unshared = {
                path
                for path, mount in mounts.mounts.items()
                if is_local(mount.ufs_uri) and text_at(mount_point_at(context.tx, path), UNSHARED) == mount.ufs_uri
            }
            self.rules = MaxAges(self._conf, mounts, dict(context.tx.scan(PATH_PROPERTIES)), unshared)
        return self.rules

    def is_uniform(self, directory: str) -> bool:
        """A listing in the background must not compare a part of the tree that is immutable, or has an interval."""
        return self.rules is not None and self.rules.is_uniform(directory)

    def ages_at(
        self, context: ReadContext, path: str, wanted: Wanted, descendants: Descendants = Descendants.NONE
    ) -> tuple[Ages, str]:
        """Return the ages for a call, and the mount point of its path."""
        rules = self.rules_of(context)
        ages, top = rules.at(path)
        if wanted.interval_ms is not None and wanted.interval_ms != UNSET_INTERVAL_MS:
            return Ages.of_interval(wanted.interval_ms), top
        if descendants:
            ages = rules.of_listing(path, recursive=descendants is Descendants.ALL)
        if wanted.loading is Loading.ONCE or ages.is_interval:
            return ages, top
        return IMMUTABLE if wanted.loading is Loading.NEVER else replace(ages, listing_s=0.0, stretched_s=0.0), top

    def has_max_age(self, path: str) -> bool:
        """Return whether a maximum age applied to a path when the rules were last read; needs no view."""
        return self.rules is not None and not self.rules.at(path)[0].is_interval

    def now_s(self) -> float:
        """Return the time for a call that arrives now, or a request that is sent now."""
        return self.times.stamp(self._monotonic_s())

    def confirmed_s(self, path: str, top: str, since_s: float, *, exists: bool = True) -> float:
        """Return when the storage was last asked about a path; if not after `since_s`, perhaps by an earlier leader."""
        confirmed_s = self.times.confirmed_s(path, top)
        if confirmed_s > since_s or not exists:
            return confirmed_s
        return max(confirmed_s, self.inheritance.confirmed_s(path, top, since_s))

    def fresh_until(self, context: ReadContext, path: str) -> tuple[Ages, float | None]:
        """Return the ages of a known path, and until when its status is young enough, which may be in the past.

        None: no earlier evidence counts any more, or none ever does.
        """
        ages, top = self.ages_at(context, path, Wanted())
        if ages is IMMUTABLE and not self.times.is_declared_stale(path, Descendants.NONE):
            return ages, math.inf
        since_s = self.times.since_s(path, Descendants.NONE, NEVER_S)
        confirmed_s = self.confirmed_s(path, top, since_s)
        if not ages.known_s or (since_s > self.now_s() - ages.known_s and confirmed_s <= since_s):
            return ages, None
        return ages, NEVER_S if confirmed_s == NEVER_S else confirmed_s + ages.known_s

    def is_due(self, context: ReadContext, path: str, wanted: Wanted, descendants: Descendants) -> bool:
        """Return whether the storage must be asked before a call about a path and its `descendants` in its mount."""
        ages, top = self.ages_at(context, path, wanted, descendants)
        if ages is IMMUTABLE and not self.times.is_declared_stale(path, descendants):
            return False
        now_s, subject = self.now_s(), subject_of(context, path)
        if descendants and subject.inode is not None and subject.inode.is_directory:
            recursive = descendants is Descendants.ALL
            since_s = self.listing_since_s(path, subject.inode, "", ages, now_s, recursive=recursive)
            return self.times.confirmed_upto(path, top, "", since_s, recursive=recursive) != END
        return not self.is_confirmed(subject, top, self.status_since_s(subject, path, ages, now_s))

    def is_confirmed(self, subject: Subject, top: str, since_s: float) -> bool:
        if subject.inode is None and self.times.is_unloaded(subject.path, top):
            return False
        return self.confirmed_s(subject.path, top, since_s, exists=subject.inode is not None) > since_s

    def is_young(self, context: ReadContext, path: str) -> bool:
        """Return whether a lookup would need no request. Under a sync interval, that of a missing name may need one."""
        if self.ages_at(context, path, Wanted())[0].is_interval and subject_of(context, path).inode is None:
            return False
        return not self.is_due(context, path, Wanted(), Descendants.NONE)

    def listed_after(self, context: ReadContext, path: str) -> Iterator[str]:
        """Yield the files after a path in its directory that one page shows, if it is young enough for a lookup."""
        directory, name = paths.parent(path), paths.name(path)
        ages, top = self.ages_at(context, directory, Wanted())
        since_s = self.times.since_s(directory, Descendants.ONE, self.now_s() - ages.known_s)
        if (segment := self.times.segment(directory, top, name, since_s, is_compared=False)) is not None:
            for child in self.times.existing(segment, directory, name):
                if not child.endswith("/"):
                    yield paths.join(directory, child)

    def status_since_s(self, subject: Subject, path: str, ages: Ages, now_s: float) -> float:
        age_s = ages.known_s if subject.inode is not None and subject.path == path else ages.listing_s
        since_s = self.times.since_s(path, Descendants.NONE, now_s - age_s)
        if subject.inode is None and subject.path != path:  # a deleted object may have hidden a folder
            since_s = max(since_s, self.times.file_removed_s(subject.path))
        return self.times.since_s(subject.path, Descendants.NONE, since_s, is_missing=subject.inode is None)

    def listing_since_s(
        self, path: str, directory: Inode, after: str, ages: Ages, now_s: float, *, recursive: bool
    ) -> float:
        """Return the time after which the pages of a listing from behind a position must date."""
        self.inheritance.adopt_listing(path, directory)
        page_count, waited_s = self.times.cost(path, after, recursive=recursive)
        if not after:
            page_count = max(page_count, math.ceil(directory.child_count / PAGE_ENTRIES))
        descendants = Descendants.ALL if recursive else Descendants.ONE
        return self.times.since_s(path, descendants, now_s - ages.of_listing(page_count, waited_s))

    def forget(self, path: str) -> None:
        """Note that earlier answers of the storage about a path, and about everything below it, no longer count."""
        self.times.forget(path, self._monotonic_s())

    def committed(self, entries: Sequence[Entry]) -> None:
        """Note the deletions and renames of a commit, which kept pages do not show."""
        for entry in entries:
            if isinstance(entry, (DeleteFileEntry, RenameEntry)) and entry.path and not paths.is_temporary(entry.path):
                is_directory = sequence_number(entry.id) != SEQUENCE_MAX
                self.times.removed(entry.path, self._monotonic_s(), is_directory=is_directory)
                if isinstance(entry, RenameEntry) and entry.new_path and is_directory:
                    self.forget(entry.new_path)  # a directory has brought its unloaded objects

    def applied(self, entries: Sequence[Entry]) -> None:
        """Note the entries that this master has applied without leading, which may outdate inherited evidence."""
        for entry in entries:
            if isinstance(entry, (RenameEntry, LeaseEntry, AddMountPointEntry)):
                self.inheritance.applied(entry, self._monotonic_s())


def subject_of(context: ReadContext, path: str) -> Subject:
    while True:
        try:
            found = lookup(context.tx, path)
        except InvalidPath:
            path = paths.parent(path)  # it leads through a file
            continue
        if found.inode is not None:
            return Subject(path, found.inode)
        return Subject(found.path_of(len(found.inodes)), None, found.deepest)
