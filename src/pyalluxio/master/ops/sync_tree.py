"""Metadata sync of whole directories: compares a page of a listing with the namespace, and applies the differences.

Both sides are streams in key order (`ufs.key_order`), so neither is ever held as a whole. `compare` reads, in steps;
`apply` writes, in chunks, and decides again: the namespace may have changed in between. What a listing alone cannot
settle is returned to the caller, who checks that path under a lock. This includes all paths that are missing in the
listing: nothing is deleted because of a listing alone.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Collection, Generator, Iterator, Sequence
from typing import Generic, TypeVar, cast

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath
from pyalluxio.journal.entries import PERSISTED, UpdateInodeDirectoryEntry
from pyalluxio.master.ops import load_metadata, sync_metadata
from pyalluxio.master.ops.context import Chunks, OpContext, ReadContext
from pyalluxio.master.ops.delete import remove_inode
from pyalluxio.master.ops.key_order_walk import KeyOrderWalk
from pyalluxio.master.ops.listed_entries import RESERVED, Found, ListedEntries
from pyalluxio.master.ops.listed_entries import is_reserved as is_reserved
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.ops.sync_metadata import Change, decide, turns_out_stored
from pyalluxio.master.ops.ufs_steps import StalePlan
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import children, lookup
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.tx import EDGES, View
from pyalluxio.ufs.attributes import AS_OF
from pyalluxio.ufs.fingerprint import is_same_content
from pyalluxio.ufs.key_order import END, LAST, before_by_name

# Of one step, which may take 10 ms. An inode takes about 15 us to read, and 80 us to write.
COMPARED_AT_ONCE = 250
WRITTEN_AT_ONCE = 100
SKIPPED_MIN = 8  # unchanged files that are worth a new walk behind them

F = TypeVar("F", bound=Sequence[Found])


class Area(Struct, frozen=True):
    """What is compared: a directory, `recursive` with everything below it in the same mount.

    only_new  paths that exist here already are not compared
    loads     False: new objects get no inodes, and stay in the page of their listing
    """

    path: str
    recursive: bool
    only_new: bool = False
    loads: bool = True


class Part(Struct, Generic[F], frozen=True):
    """A part of a listing: everything that the storage has behind `after` and up to `upto`; None: up to the end.

    unreadable  positions of directories that could not be listed
    begun       ids of the directories above `after` that were compared from their first child on
    """

    found: F
    after: str
    upto: str | None
    unreadable: Collection[str] = ()
    begun: Collection[int] = ()


class Difference(Struct, frozen=True, gc=False):
    """A path to change. `found` is None for a directory whose children are all known from now on.

    run  it stands for these indexes of `ListedEntries`, which are all new; `sort_out` resolves that
    """

    at: str
    found: FoundStatus | None = None
    run: range | None = None


class Differences(Struct):
    """What `compare` has found.

    unclear   positions that must be checked one by one
    replaced  the files of which the storage has other content, by position
    """

    to_apply: list[Difference] = field(default_factory=list)
    unclear: list[str] = field(default_factory=list)
    replaced: dict[str, Inode] = field(default_factory=dict)


class Applied(Struct):
    """What `apply` has done.

    unclear    positions that must be checked one by one
    conflicts  paths that exist only here, while the storage has another file or directory with the same name
    skipped    those that cannot be loaded, with the reason
    """

    changed: int = 0
    unclear: list[str] = field(default_factory=list)
    conflicts: list[Found] = field(default_factory=list)
    skipped: list[tuple[str, str]] = field(default_factory=list)


def path_of(area: Area, at: str) -> str:
    """Return the path of a position."""
    return paths.join(area.path, at.removesuffix("/")) if at else area.path


# --- comparing -----------------------------------------------------------------------------------------------------


def compare(context: ReadContext, area: Area, part: Part[F]) -> Generator[None, ReadContext, Differences]:
    """Compare a part of a listing with the same part of the namespace; it yields between steps.

    Raises:   StalePlan: the directory was deleted.  InvalidPath: its path now leads through a file.
    """
    comparison = _Comparison(context, area, part)
    while not comparison.step(context):
        context = yield
    return comparison.differences


class _Comparison(Generic[F]):
    def __init__(self, context: ReadContext, area: Area, part: Part[F]) -> None:
        self.differences = Differences()
        self._area = area
        self._part = part
        found: object = part.found
        self._entries = found if isinstance(found, ListedEntries) and not area.loads else None
        self._index = 0
        self._skips_from = 0  # the index from which on a run of unchanged files is looked for
        self._last = part.after
        self._mounts = [f"{paths.relative(each.path, area.path)}/" for each in context.mounts.below(area.path)]
        # A directory whose content is not compared.
        self._hidden = next((each for each in self._mounts if part.after.startswith(each)), "/")
        # Directories whose children were not all known before, and will be once the comparison leaves them.
        self._unlisted: list[str] = []
        if area.recursive and "/" in part.after:
            above = unlisted_above(context, area, part.after)
            self._unlisted = [at for at, inode_id in above if at and inode_id in part.begun]

    def step(self, context: ReadContext) -> bool:
        """Compare some more paths; return whether it was the last step."""
        area, part = self._area, self._part
        top = lookup(context.tx, area.path).inode
        if top is None or not top.is_directory:
            raise StalePlan.at(area.path)
        after = self._hidden + LAST if self._last.startswith(self._hidden) else self._last
        walk = KeyOrderWalk(context.tx, top.id, after, recursive=area.recursive)
        found, found_count, upto = part.found, len(part.found), part.upto
        here = walk.next()
        budget = StepBudget(COMPARED_AT_ONCE)
        while not budget.is_spent:
            if here is not None and upto is not None and here[0] > upto:
                here = None
            there = found[self._index] if self._index < found_count else None
            if here is None and there is None:
                if upto is None:
                    self._leave(LAST)
                    if not top.direct_children_loaded and (not part.after or top.id in part.begun):
                        self.differences.to_apply.append(Difference(""))
                return True
            inode, status = None, None
            if there is None or (here is not None and here[0] <= there[0]):
                assert here is not None
                at, inode = here
            if there is not None and (here is None or there[0] <= here[0]):
                at, status = there
                self._index += 1
            self._last = at
            budget.charge(at)
            if not at.startswith(self._hidden):
                self._leave(at)
                if inode is not None or not self._take_run(END if here is None else here[0]):
                    self._compare(at, inode, status)
                left = max(0, budget.left)
                if inode is not None and status is not None and (count := self._skip_unchanged(context, inode, left)):
                    budget.left -= max(count, SKIPPED_MIN)
                    walk = KeyOrderWalk(context.tx, top.id, self._last, recursive=area.recursive)
            if inode is not None:
                if inode.is_directory and area.recursive and not at.startswith(self._hidden):
                    walk.enter(at, inode)
                here = walk.next()
        return False

    def _take_run(self, next_inode: str) -> bool:
        """Note the last entry and its neighbours before a position as new, if they are a run; return whether so."""
        if self._entries is None or len(run := self._entries.run(self._index - 1, next_inode)) < 2:
            return False
        first, last = self._last, self._entries.positions[run[-1]]
        if any(first <= mount[:-1] <= last for mount in self._mounts):
            return False
        self.differences.to_apply.append(Difference(*self._entries[run.start], run))
        self._index, self._last = run.stop, last
        return True

    def _skip_unchanged(self, context: ReadContext, file: Inode, count_max: int) -> int:
        """Skip up to `count_max` unchanged files that follow one in its directory; return their number.

        A busy tree is compared every minute, and nearly all of it is unchanged.
        """
        found, first = self._part.found, self._index
        if file.is_directory or first < self._skips_from or first + SKIPPED_MIN > len(found):
            return 0
        above = self._last.removesuffix(file.name)
        if _split(found[first + SKIPPED_MIN - 1][0])[0] != above:
            return 0
        self._skips_from = first + 4 * SKIPPED_MIN
        # A directory `a` comes before the file `a-b` by name, and would be skipped with it.
        if any(
            name != file.name and context.tx.get(EDGES, (file.parent_id, name)) for name in before_by_name(file.name)
        ):
            return 0

        def files() -> Iterator[tuple[str, str, int]]:
            for index in range(first, min(first + count_max, len(found))):
                at, status = found[index]
                if status.is_directory or not status.fingerprint or at != above + status.name:
                    return
                yield status.name, status.fingerprint, status.last_modified_ms or 0

        count = cast(View, context.tx).count_stored(file.parent_id, file.name, files(), AS_OF)
        if count:
            self._index += count
            self._last = found[self._index - 1][0]
        if count >= SKIPPED_MIN:
            self._skips_from = self._index
        return count

    def _leave(self, at: str) -> None:
        """Note the directories that do not contain a position: all their children were seen, if they are readable."""
        while self._unlisted and not at.startswith(self._unlisted[-1]):
            left = self._unlisted.pop()
            if left not in self._part.unreadable:
                self.differences.to_apply.append(Difference(left))

    def _compare(self, at: str, inode: Inode | None, found: FoundStatus | None) -> None:
        is_directory = at.endswith("/")
        if self._is_left_out(at):
            self._hide(at)
            return
        if inode is None:
            self.differences.to_apply.append(Difference(at, found))
            if is_directory and self._area.recursive:
                self._unlisted.append(at)
            return
        if found is None:
            self._missing(at, inode)
            return
        if is_directory and self._area.recursive and not inode.direct_children_loaded:
            self._unlisted.append(at)
        is_same = inode.ufs_fingerprint == found.fingerprint and inode.persistence_state == PERSISTED
        is_same = is_same and not sync_metadata.is_rewritten(inode, found)
        if (self._area.only_new and not turns_out_stored(inode, found)) or (is_same and found.fingerprint):
            return
        change = decide(inode, found).change
        if change is not Change.NOTHING:
            self.differences.to_apply.append(Difference(at, found))
        if change is Change.RELOAD and not is_same_content(inode.ufs_fingerprint, found.fingerprint):
            self.differences.replaced[at] = inode

    def _missing(self, at: str, inode: Inode) -> None:
        """Decide how to handle a path that is missing in the listing."""
        if not self._area.only_new and not any(at.startswith(each) for each in self._part.unreadable):
            is_above = any(each.startswith(at) for each in self._mounts)
            decision = decide(inode, None, holds_mount_point=is_above)
            if decision.compares_children:
                return  # everything in it is missing, too
            if decision.change is not Change.NOTHING:
                self.differences.unclear.append(at)
        self._hide(at)

    def _is_left_out(self, at: str) -> bool:
        if self._mounts and (at in self._mounts or f"{at}/" in self._mounts):
            return True
        return RESERVED in at and is_reserved(paths.name(f"/{at.removesuffix('/')}"))

    def _hide(self, at: str) -> None:
        if at.endswith("/"):
            self._hidden = at


def begun_at_end(context: ReadContext, area: Area, part: Part[F], is_touched: Callable[[str], bool]) -> tuple[int, ...]:
    """Return `begun` for the part that follows, once this one is applied.

    Another directory may have got the path of one that is being compared: its first children were never seen.

    is_touched  whether a path may have changed since the storage was listed
    """
    assert part.upto is not None
    above = unlisted_above(context, area, part.upto)
    # Everything below a touched directory counts as touched, and each test walks a whole path.
    untouched = above[: bisect_left(above, True, key=lambda each: is_touched(path_of(area, each[0])))]
    return tuple(inode_id for at, inode_id in untouched if not part.after or at > part.after or inode_id in part.begun)


def unlisted_above(context: ReadContext, area: Area, position: str) -> list[tuple[str, int]]:
    """Return the positions and ids of the directories above a position whose children are not all known, top-down."""
    try:
        found = lookup(context.tx, path_of(area, position[: position.rfind("/") + 1] if area.recursive else ""))
    except InvalidPath:
        return []  # one of them is a file here
    depth = len(paths.components(area.path))
    return [
        (f"{paths.relative(found.path_of(depth + below), area.path)}/" if below else "", inode.id)
        for below, inode in enumerate(found.inodes[depth:])
        if inode.is_directory and not inode.direct_children_loaded
    ]


class Directories:
    """The directories of an area in one view or transaction, each looked up once."""

    def __init__(self, context: ReadContext, area: Area) -> None:
        self._context = context
        self._area = area
        self._directories: dict[str, Inode | None] = {}

    def at(self, at: str) -> Inode | None:
        """Return the directory at a position; None if it was deleted, or is a file here."""
        unknown = [] if at in self._directories else [at]
        while unknown and unknown[-1] and (above := _split(unknown[-1])[0]) not in self._directories:
            unknown.append(above)
        for position in reversed(unknown):
            found: Inode | None
            if position:
                above, name = _split(position)
                parent = self._directories[above]
                child_id = None if parent is None else self._context.tx.get(EDGES, (parent.id, name))
                found = None if child_id is None else inode_of(self._context.tx, child_id)
            else:
                found = lookup(self._context.tx, self._area.path).inode
            self._directories[position] = found if found is not None and found.is_directory else None
        return self._directories[at]


def sort_out(
    context: ReadContext,
    area: Area,
    entries: ListedEntries,
    differences: Sequence[Difference],
    options: LoadOptions,
    is_any_changing: Callable[[Sequence[str]], bool],
) -> Generator[None, ReadContext, tuple[list[Difference], set[str]]]:
    """Return the differences to apply although new objects stay unloaded, and the positions of all new paths.

    A directory gets its new children nevertheless if it has all others, is pinned, or does not count as stored yet.

    is_any_changing  whether a change of one of these positions may be under way, so that a page cannot stand for it
    """
    to_apply, pending = [], list(reversed(differences))
    new: set[str] = set()
    directories, budget = Directories(context, area), StepBudget(4 * COMPARED_AT_ONCE)
    while pending:
        difference = pending.pop()
        at, found, run = difference.at, difference.found, difference.run
        if budget.must_yield_before(at):
            context = yield
            directories = Directories(context, area)
        if found is None:
            continue
        parent, positions = directories.at(_split(at)[0]), entries.positions[run.start : run.stop] if run else [at]
        if parent is None:
            new.update(positions)
            continue
        has_inode = _has_child(context, parent, found.name, entries.statuses[run[-1]].name if run else found.name)
        must_apply = has_inode or _must_load(parent, found, options) or is_any_changing(positions)
        if must_apply and run:
            pending += (Difference(*entries[index]) for index in reversed(run))
            continue
        if must_apply:
            to_apply.append(difference)
        if not has_inode:
            new.update(positions)
    return to_apply, new


def _has_child(context: ReadContext, parent: Inode, first: str, last: str) -> bool:
    """Return whether a directory has a child in a range of names."""
    if first == last:
        return context.tx.get(EDGES, (parent.id, first)) is not None
    following = next(children(context.tx, parent.id, first), None)
    return following is not None and following[0] <= last


def _must_load(parent: Inode, found: FoundStatus, options: LoadOptions) -> bool:
    if parent.direct_children_loaded or parent.pinned or parent.persistence_state != PERSISTED:
        return True
    # Without a hash, the ETag comes from the file's id. The attempt to load logs a problem.
    return not (found.is_directory or found.content_hash) or bool(load_metadata.problem_of(found.name, found, options))


# --- applying ------------------------------------------------------------------------------------------------------


def apply(
    context: OpContext,
    area: Area,
    differences: Sequence[Difference],
    options: LoadOptions,
    is_touched: Callable[[str], bool],
) -> Chunks[Applied]:
    """Apply differences in their order; it yields after each chunk.

    is_touched  whether a path may have changed since the storage was listed
    """
    applied = Applied()
    chunk, budget = _Chunk(context, area, options, is_touched, applied), StepBudget(WRITTEN_AT_ONCE)
    for difference in differences:
        if budget.must_yield_before(path_of(area, difference.at)):
            chunk = _Chunk((yield), area, options, is_touched, applied)
        if difference.found is None:
            chunk.mark_listed(difference.at)
        else:
            chunk.apply(difference.at, difference.found)
    return applied


class _Chunk:
    """Changes of one transaction; directories are looked up once."""

    def __init__(
        self,
        context: OpContext,
        area: Area,
        options: LoadOptions,
        is_touched: Callable[[str], bool],
        applied: Applied,
    ) -> None:
        self._context = context
        self._is_touched = is_touched
        self._area = area
        self._options = options
        self._applied = applied
        self._directories = Directories(context, area)

    def mark_listed(self, at: str) -> None:
        directory = self._directories.at(at)
        if directory is None or self._is_touched(path_of(self._area, at)):
            return  # if it was replaced, the listing is that of another directory
        now = inode_of(self._context.tx, directory.id)
        if not now.direct_children_loaded:
            self._context.emit(UpdateInodeDirectoryEntry(id=now.id, direct_children_loaded=True))

    def apply(self, at: str, found: FoundStatus) -> None:
        above, name = _split(at)
        parent = self._directories.at(above)
        if parent is None:
            return
        context, applied = self._context, self._applied
        path = path_of(self._area, at)
        if self._is_touched(path):
            applied.unclear.append(at)
            return
        problem = load_metadata.problem_of(name, found, self._options)
        if problem is not None:
            applied.skipped.append((at, problem))
            return
        child_id = context.tx.get(EDGES, (parent.id, name))
        if child_id is None:
            self._load(path, above, parent, found)
            return
        inode = inode_of(context.tx, child_id)
        # Buckets can have an empty object with the name of a directory; it comes first, and is then taken for a file.
        if self._area.only_new and (inode.is_directory or not found.is_directory):
            if turns_out_stored(inode, found):
                load_metadata.mark_stored(context, inode, path)
            return
        if inode.is_directory != found.is_directory:
            applied.unclear.append(at)
            return
        match decide(inode, found).change:
            case Change.NOTHING:
                return
            case Change.UPDATE:
                sync_metadata.update(context, path, found, keeps_permissions=self._options.keeps_permissions)
            case Change.STORED:
                sync_metadata.mark_stored(context, path, found)
            case Change.RELOAD if not inode.is_directory:
                remove_inode(context, inode, path)
                loaded = self._load(path, above, parent, found)
                sync_metadata.inherit_permissions(context, loaded, inode, found, self._options)
                return
            case Change.CONFLICT:
                applied.conflicts.append((at, found))
                return
            case _:
                applied.unclear.append(at)
                return
        applied.changed += 1

    def _load(self, path: str, above: str, parent: Inode, found: FoundStatus) -> Inode:
        context, applied = self._context, self._applied
        if parent.persistence_state != PERSISTED:
            load_metadata.mark_stored(context, parent, path_of(self._area, above))
            self._directories = Directories(context, self._area)
            parent = inode_of(context.tx, parent.id)
        applied.changed += 1
        return load_metadata.add(context, parent, path, found, self._options)


def _split(at: str) -> tuple[str, str]:
    """Return the position of the directory above, and the name."""
    plain = at.removesuffix("/")
    end = plain.rfind("/") + 1
    return plain[:end], plain[end:]
