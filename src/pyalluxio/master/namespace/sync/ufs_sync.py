"""Prepares the namespace for a call, which only looks at inodes.

The under storage may have paths that were never loaded, or that have changed since. This module decides what a call
needs of them. Then `loader` adds missing paths, and `path_sync` compares known ones. Under a maximum age,
`revalidation` decides what to ask.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import suppress
from enum import Enum
from functools import partial

from pyalluxio import path as paths
from pyalluxio.concurrency.parallel import for_each
from pyalluxio.concurrency.retry import now_s
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, DiskFull, FileDoesNotExist, InvalidPath, NotLeader
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.namespace.freshness.known_names import KnownNames
from pyalluxio.master.namespace.freshness.max_ages import IMMUTABLE, Ages
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import Loading, StorageFailed, Wanted
from pyalluxio.master.namespace.sync.absences import Absences
from pyalluxio.master.namespace.sync.key_lookups import KeyLookups
from pyalluxio.master.namespace.sync.loader import Loader, health_at, load_options
from pyalluxio.master.namespace.sync.owners import GetOwners
from pyalluxio.master.namespace.sync.path_sync import PathSync
from pyalluxio.master.namespace.sync.revalidation import Revalidation
from pyalluxio.master.namespace.sync.stale_marks import StaleMarks
from pyalluxio.master.namespace.sync.tree_sync import TreeSync
from pyalluxio.master.ops import load_metadata
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.loaded import has_forgotten
from pyalluxio.wire.key_folders import BOOKKEEPING

__all__ = ["FirstSync", "Metadata", "Needs", "StorageFailed", "Wanted"]

LOADED_AT_ONCE = 16
CLOCK_S = 1.0  # by which the storage's clock may be ahead


class FirstSync(Enum):
    """The state of the first comparison of a sync point."""

    SKIPPED = "skipped"
    RUNNING = "running"
    DONE = "done"


class Needs(Enum):
    """Which objects without inodes a change of a tree has to reach."""

    ALL = "all"
    AVAILABLE = "all, except during an outage: those that are loaded later get the change from their folder"
    SHOWN = "only those in kept pages: any other may be one that the cluster has never shown, and must not be deleted"


class Metadata:
    """Has paths loaded or compared as far as a call needs that."""

    def __init__(self, master: FileSystemMaster, conf: Configuration, owners: GetOwners) -> None:
        self._master = master
        self.owners = owners
        self._known = KnownNames(conf.integer("alluxio.master.ufs.path.cache.capacity"))
        self.freshness, self.times = master.freshness, master.freshness.times
        self.first_syncs: dict[str, FirstSync] = {}  # by sync point; `watched_paths` keeps it up to date
        options_of = load_options(conf, is_secure=master.settings.is_secure)
        # The comparisons of a path and of the tree below it call each other.
        trees = TreeSync(
            master, self.times, options_of, lambda path, wanted: self.path_sync.compare_path(path, wanted), owners
        )
        self.in_use, self.begin_loading = trees.in_use, trees.begin_loading
        self.replaced = trees.replaced
        self.missed = trees.missed
        self.keys, self.take_over = KeyLookups(master, trees), trees.take_over
        self.load_entry, self.packed, self.options_of = trees.load_entry, trees.packed, options_of
        self.absences = Absences(master, trees, self._known)
        self.loader = Loader(master, trees, self.keys, self.absences)
        self.path_sync: PathSync = PathSync(master, conf, trees, self.loader)
        self.revalidation = Revalidation(master, trees, self.path_sync.check_path, owners)
        self.stale = StaleMarks(master)

    def note_read(self, path: str) -> None:
        """Let a deletion remove the version of an inode, which a program has opened."""
        self.missed.note_seen(path)
        self.owners().forget_older_version(path)

    def reset(self) -> None:
        """Forget all findings at the begin of a term, since other masters may have led meanwhile.

        Syncs in the background end, too: they may hold a listing that is older than what another leader has changed.
        """
        self._master.syncs.cancel()
        self._known.clear()
        self.replaced.clear()
        self.missed.clear()
        self.times.clear()
        self.revalidation.reset()
        self._master.clashes.clear()

    async def insist(self, path: str, attempt: Callable[[], Awaitable[object]], began_s: float | None = None) -> object:
        """Repeat an attempt during a short outage of a path's storage. Raises StorageFailed.

        began_s  by the event loop's clock, if the call has waited for that storage before
        """
        return await health_at(self._master, path).insist(attempt, now_s() if began_s is None else began_s)

    def is_missed(self, path: str, file: Inode) -> bool:
        """Return whether a file existed when a listing without it was last shown, and no program has read it since."""
        if not self.missed.has_any:
            return False
        clock = self._master.clock
        written_s = clock.monotonic_s() - (clock.now_ms() - file.last_modified_ms) / 1000
        return written_s <= self.missed.missed_s(path) + CLOCK_S

    def wrote(self, path: str) -> None:
        """Note that a client has just written a file: the namespace is as current as any answer of the storage."""
        if self.freshness.has_max_age(path) and not paths.is_temporary(path):
            self.times.checked(path, self.freshness.now_s())

    def moved(self, source: str, target: str, *, is_known_version: bool = False) -> None:
        """Note a rename. The storage has moved what it had, which the namespace may not have known.

        is_known_version  the storage has shown that this was the file of the namespace
        """
        self.missed.note_arrived(target)
        if is_known_version or paths.is_temporary(source):
            self.wrote(target)
            return
        with suppress(InvalidPath, NotLeader), self._master.view() as context:
            inode = lookup(context.tx, target).inode
            if inode is not None and (inode.is_directory or self.freshness.has_max_age(target)):
                self.freshness.forget(target)

    def _mounts_below(self, path: str) -> list[str]:
        with self._master.view() as context:
            return [mount.path for mount in context.mounts.below(path)]

    async def bring_back(self, path: str, descendants: Descendants = Descendants.NONE, *, lists: bool = True) -> None:
        """Load what was forgotten or only listed of a path and its `descendants`, for a call that only looks at inodes.

        Otherwise it would deny that a file exists, or a recursive chmod would leave some files out.

        lists  False: descendants come only from kept pages, see `Needs.SHOWN`
        Raises:   StorageFailed, after a wait.
        """
        await self.revalidation.load_listed(path, Wanted(), descendants)
        if self.absences.may_be_forgotten(path) or self.may_be_object(path):
            with suppress(FileDoesNotExist, InvalidPath):  # the call reports these in its own words
                await self.load_missing(path, Wanted(), even_if_absent=False)
        if lists:
            await self._bring_back_below(path, descendants)
        if descendants is Descendants.ALL:
            await self.load_void(path)

    async def load_void(self, folder: str) -> None:
        """Ask the bucket about the objects in a tree that were handed over void. Unchanged ones keep their ids."""
        await for_each(self.owners().void_below(folder), self.load_object, LOADED_AT_ONCE)

    async def _bring_back_below(self, path: str, descendants: Descendants) -> None:
        if not descendants:
            return
        top = self._master.inode_at(path)
        if top is None or not top.is_directory:
            return
        directories, recursive = [path] * has_forgotten(top), descendants is Descendants.ALL
        if recursive and not directories:
            search = partial(load_metadata.topmost_directories, path=path, matches=has_forgotten)
            directories = await self._master.read_in_parts(None, search)
        for directory in directories:
            await self.loader.load_children(directory, Wanted(), recursive=recursive, always=False)

    def is_sync_due(self, path: str, wanted: Wanted, descendants: Descendants) -> bool:
        """Return whether a path, or its `descendants` in its mount, must be compared before an access."""
        with self._master.view() as context:
            return self.freshness.is_due(context, path, wanted, descendants)

    def is_current(self, path: str) -> bool:
        """Return whether a maximum age applies to a path, and the namespace is right about it within that age."""
        with self._master.view() as context:
            ages, _ = self.freshness.ages_at(context, path, Wanted())
            return not (ages.is_interval or self.freshness.is_due(context, path, Wanted(), Descendants.NONE))

    def use_status(self, context: ReadContext, path: str, wanted: Wanted) -> Ages | None:
        """Return the ages of a path whose status, if it exists here, is young enough; None if it must be compared."""
        ages, top = self.freshness.ages_at(context, path, wanted)
        if ages is IMMUTABLE and not self.times.is_declared_stale(path, Descendants.NONE):
            return ages
        return ages if self.revalidation.use_known(path, top, ages) else None

    async def access(self, path: str, wanted: Wanted, descendants: Descendants, *, lists: bool = True) -> bool:
        """Compare a path and its `descendants` as far as that is due; return whether they are certainly all loaded.

        That is so under a maximum age, and under a sync interval that has just passed, if the storage has answered.

        lists  False: the call does not look at the `descendants`; only a sync interval compares them, as in 2.9

        Raises:   like `PathSync.sync`.
        """
        return await self._access(path, wanted, descendants, lists=lists) is True

    async def _access(self, path: str, wanted: Wanted, descendants: Descendants, *, lists: bool) -> bool | None:
        """Return whether the storage has answered; None if a sync interval has not passed."""
        needed = descendants if lists else Descendants.NONE
        await self.revalidation.load_listed(path, wanted, needed)
        with self._master.view() as context:
            ages, _ = self.freshness.ages_at(context, path, wanted, needed)
            is_due = self.freshness.is_due(context, path, wanted, descendants if ages.is_interval else needed)
        if (ages.is_interval and is_due) or wanted.loading is Loading.NEVER:
            await self.owners().take_over_around(path)  # these only look at inodes
        is_answered: bool | None = True
        if ages.is_interval and is_due:
            return await self.path_sync.sync(path, wanted, descendants)
        if ages.is_interval:
            is_answered = None
            if self.absences.may_be_forgotten(path):
                try:
                    await self.loader.load_path(path, wanted, even_if_absent=False)
                except AlluxioError as error:
                    self.path_sync.bear(error, path, wanted, Descendants.NONE)
                    is_answered = False
        elif is_due:
            try:
                await self.revalidation.ensure(path, wanted, needed)
            except AlluxioError as error:
                self.path_sync.bear(error, path, wanted, needed)
                if isinstance(error, DiskFull) and wanted.is_read:
                    await self.path_sync.require_same_file(path, wanted, error)
                is_answered = False
        if needed is not Descendants.ALL:
            return is_answered
        below = self._mounts_below(path)
        # The recursion reaches the mounts inside others.
        nearest = [mount for mount in below if not any(paths.is_below(mount, other) for other in below)]
        answers = [is_answered, *[await self._access(mount, wanted, needed, lists=True) for mount in nearest]]
        return False if False in answers else None if None in answers else True

    async def access_to_open(self, path: str, wanted: Wanted, *, may_be_directory: bool) -> bool:
        """Like `access` to one path, but under the default ages a listing does not prove that it is missing.

        Only in an outage does that answer. A storage that throttles, or fails only for a moment, is waited for.

        Raises:   StorageFailed: the storage works, but refuses this path or keeps failing for it.
        """
        now_s = self.freshness.now_s()
        is_answered = await self.access(path, wanted, Descendants.NONE)

        async def confirm() -> None:
            try:
                await self.revalidation.confirm_absence(path, wanted, now_s, may_be_directory=may_be_directory)
            except StorageFailed as error:
                if not await health_at(self._master, path).stays_down():
                    raise
                wanted.note(error)

        if is_answered or wanted.unanswered:
            try:
                await self.insist(path, confirm)
            except StorageFailed as error:
                if await health_at(self._master, path).answers_probe():
                    raise
                self.path_sync.bear(error, path, wanted, Descendants.NONE)
        return is_answered

    async def access_existing(
        self, path: str, wanted: Wanted, descendants: Descendants, *, lists: bool = True, needs: Needs = Needs.ALL
    ) -> None:
        """Compare the path if due, for an operation that fails if the path does not exist.

        Raises:   StorageFailed: the path is unknown here, and the storage has not said that it is absent; or its
                  `descendants` may lack objects that were forgotten or only listed.
        """
        is_answered = await self._access(path, wanted, descendants, lists=lists)
        # A listing may have shown objects whose page is no longer kept, and whose answers do not expire.
        may_be_listed = is_answered is None and self.may_be_object(path)
        if is_answered is False or may_be_listed:
            with suppress(FileDoesNotExist, InvalidPath):  # the operation reports these in its own words
                await self.load_missing(path, wanted, even_if_absent=False)
        if not (lists and descendants) or (needs is Needs.SHOWN and not is_answered):
            return
        if needs is Needs.AVAILABLE and (is_answered is False or health_at(self._master, path).is_away):
            return
        await self._bring_back_below(path, descendants)
        if not is_answered:
            await self._load_objects(path, wanted, recursive=descendants is Descendants.ALL)

    async def _load_objects(self, path: str, wanted: Wanted, *, recursive: bool) -> None:
        """Load what a listing may have shown below a path without loading it. Raises like `load_children`."""
        for top in (path, *(self._mounts_below(path) if recursive else ())):
            inode = self._master.inode_at(top)
            # Every listing loads the objects in a directory that is not persisted.
            if inode is not None and inode.persistence_state == PERSISTED and self.revalidation.lists_pages(top):
                with suppress(InvalidPath):
                    await self.loader.load_children(top, wanted, recursive=recursive, always=False)

    def may_be_object(self, path: str) -> bool:
        """Return whether a path has no inode, and is in a bucket that has not been seen to lack it."""
        with suppress(InvalidPath), self._master.view() as context:
            found = lookup(context.tx, path)
            is_unknown = not (found.is_complete or self.absences.was_lacking(found, context.mounts.mount_of(path).path))
            return is_unknown and not paths.is_temporary(path) and self.revalidation.lists_pages(path)
        return False

    async def load_parent(self, path: str) -> None:
        """Load the directory that a new path needs, like `load_object`."""
        if path != paths.ROOT:
            await self.load_object(paths.parent(path))

    async def load_required_parent(self, path: str, wanted: Wanted) -> None:
        """Like `load_parent`, for a change of the storage that would report the directory as missing.

        wanted   that of the path's `access`, which goes on if the storage does not answer
        Raises:  StorageFailed, after a wait.
        """
        if path == paths.ROOT or BOOKKEEPING in paths.components(parent := paths.parent(path)):
            return
        if self.may_be_object(parent) or (wanted.unanswered and not self.path_sync.is_loaded(parent, Descendants.NONE)):
            with suppress(FileDoesNotExist, InvalidPath):
                await self.load_missing(parent, Wanted(), even_if_absent=False)

    async def load_object(self, path: str) -> None:
        """Load a path that a write is about to use, if only its bucket may know it; an outage does not stop the write.

        A listing may have shown it, and left no inode. A directory that was created in its place would count as not
        stored, so a rename or a recursive chmod would miss its objects.
        """
        if self.may_be_object(path) and BOOKKEEPING not in paths.components(path):
            try:
                with suppress(InvalidPath):
                    await self.loader.load_path(path, Wanted(), even_if_absent=False)
            except StorageFailed:
                await self.owners().load_in_outage(path)

    async def load_before_claim(self, directory: str) -> None:
        """In secure mode, load what the storage has of a directory that a user may be about to create.

        Otherwise that user would own it, and with it the way to the stored files in it. Raises StorageFailed.
        """
        if not self._master.settings.is_secure:
            return
        with suppress(FileDoesNotExist, InvalidPath):
            with self._master.view() as context:
                found, top = lookup(context.tx, directory), context.mounts.mount_of(directory).path
            if not (found.is_complete or self._has_just_lacked(found.path_of(len(found.inodes)), top)):
                await self.load_missing(directory, Wanted(), even_if_absent=False)

    def _has_just_lacked(self, missing: str, top: str) -> bool:
        """Return whether the storage has lacked a name within its maximum age. A user's word does not count."""
        return self.is_current(missing) and self.times.confirmed_s(missing, top) > self.times.trusted_s(missing)

    async def _load_has_lacked(self, path: str, failure: StorageFailed) -> bool:
        """Return whether a path is missing in a loaded tree whose names are all known."""
        if (pages := await self.owners().loaded.pages_at(paths.parent(path), failure)) is None:
            return False
        listed = pages.times.entry(path, paths.ROOT)
        return listed is not None and listed.status is None and self._master.inode_at(path) is None

    async def load_missing(
        self, path: str, wanted: Wanted, *, even_if_absent: bool, began_s: float | None = None
    ) -> None:
        """Load a path that an operation did not find, so that it can be repeated.

        Raises:   FileDoesNotExist: the storage does not have it either, or said so before it stopped answering.
                  StorageFailed, after a wait: it is not known whether it exists.  InvalidPath.
        """
        await self.revalidation.load_listed(path, wanted)
        if not even_if_absent and self.absences.is_known_absent(path):
            raise FileDoesNotExist.at(path)

        async def load() -> bool:
            try:
                return await self.loader.load_path(path, wanted, even_if_absent=even_if_absent)
            except StorageFailed as error:
                wanted.require_may_go_on(error)
                await self.owners().load_in_outage(path)
                with self._master.view() as context:
                    if (found := lookup(context.tx, path)).is_complete:
                        return True  # a worker has it, or a client has created it meanwhile
                    was_lacking = self.absences.was_lacking(found, context.mounts.mount_of(path).path)
                was_lacking = was_lacking or self.absences.is_known_absent(path)
                if not (was_lacking or await self._load_has_lacked(path, error)):
                    raise
                wanted.note(error)
                return False

        if not await self.insist(path, load, began_s):
            raise FileDoesNotExist.at(path)
