"""The children of a directory, as every listing reads them: the namespace, merged with pages of the storage.

Rule 1: an inode wins over a page's entry with its name. A page is compared with the namespace when it arrives, and
        later changes through the cluster are in the inodes.
Rule 2: an entry without an inode is shown as a stand-in: the inode that loading would create, without id and blocks.
Rule 3: the reader pulls. Where no page reaches, `Unlisted` is raised. The walk then returns what it has and where it
        is, and its caller decides whether to wait for the page.
Rule 4: a reader that asks for it gets neighbouring stand-ins of objects as one `ObjectRun`.

`Children` itself has no pages, and so shows the namespace alone. `namespace.calls.listings` adds them.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from heapq import merge
from itertools import repeat
from operator import itemgetter
from typing import TypeVar

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.key_order_walk import children_after
from pyalluxio.master.ops.listed_page import ListedPage
from pyalluxio.master.ops.object_run import OBJECTS_MAX, ObjectRun
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import children
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.master.state.tx import EDGES, INODES
from pyalluxio.ufs.key_order import END, LAST, before_by_name, just_before

T = TypeVar("T")

_first = itemgetter(0)

Child = tuple[str, Inode | ObjectRun | None]  # with its name or position; a run has that of its first object


class Unlisted(Exception):
    """A listing has reached a part that the storage must be asked for; it can continue after `fill`."""

    def __init__(self, fill: Callable[[], Awaitable[object]]) -> None:
        super().__init__()
        self.fill = fill


class Folder(Struct, frozen=True):
    """A directory or its stand-in, and its current path."""

    inode: Inode
    path: str
    mount: MountInfo

    @staticmethod
    def at(context: ReadContext, inode: Inode, path: str) -> Folder:
        return Folder(inode, path, context.mounts.mount_of(path))

    def below(self, context: ReadContext, child: Inode) -> Folder:
        path = paths.join(self.path, child.name)
        return Folder(child, path, context.mounts.mounts.get(path, self.mount))


class Stretch(Struct, frozen=True):
    """What is known of a folder up to a position: its inodes, and the `positions` of one page.

    stand_in  returns what to show for one of these that has no inode; None if it is deleted or hidden
    folder    the folder's position in the `page`
    existing  returns the positions that were not removed since; only these may be in runs
    """

    upto: str = END
    positions: Sequence[str] = ()
    stand_in: Callable[[str], Inode | None] = lambda position: None
    page: ListedPage | None = None
    folder: str = ""
    existing: Callable[[], Sequence[str]] = tuple

    def split(self, prefix: str) -> tuple[Sequence[str], Sequence[str]]:
        """Return the objects with a prefix that may be in runs, and the positions that have to be read one by one."""
        if self.page is None or not (existing := self.existing()):
            return (), self.positions
        objects, others = self.page.split(self.folder, existing)
        if len(existing) < len(self.positions):
            others = sorted(set(self.positions).difference(objects))
        if prefix:
            end = bisect_right(objects, prefix, key=lambda name: name[: len(prefix)])
            objects = objects[bisect_left(objects, prefix) : end]
        return objects, others

    def runs(self, names: Sequence[str]) -> Iterator[Child]:
        """Yield the runs of some neighbouring objects that have no inodes."""
        for index in range(0, len(names), OBJECTS_MAX):
            first, rest, page = self.stand_in(names[index]), names[index + 1 : index + OBJECTS_MAX], self.page
            assert first is not None and page is not None
            if rest:
                yield first.name, ObjectRun(first, rest, page.rows(page.numbers(self.folder, rest)), page, self.folder)
            else:
                yield first.name, first


class Children:
    """Reads directories in the order of names or of keys. All methods and their iterators may raise `Unlisted`.

    The iterators yield None in place of an entry that is not shown, so that it counts for the step's budget.
    """

    def stretch(self, context: ReadContext, folder: Folder, after: str) -> Stretch:
        """Return what is known right behind the position of a child."""
        return Stretch()

    def look_ahead(self, context: ReadContext, folder: Folder, after: str, position: str) -> None:
        """Prepare for a jump to a later position: if that is near, the pages on the way cost no additional request."""

    def assumed(self, context: ReadContext, folder: Folder, name: str) -> Inode | None:
        """Return a stand-in for a directory without an inode in which a listing continues; None if there is none."""
        return None

    def counted(self, context: ReadContext, folder: Folder, budget: StepBudget, *, is_entered: bool) -> Inode:
        """Return the inode of a folder with the number of its known children; `is_entered`: they are listed next."""
        return folder.inode

    def directory(self, context: ReadContext, folder: Folder, name: str) -> Folder | None:
        """Return the subdirectory in which a listing continues."""
        inode = _child(context, folder, name) or self.assumed(context, folder, name)
        if inode is not None and not inode.is_directory:
            self._at(context, folder, name)  # its page must be young enough: it may have become a directory
        return folder.below(context, inode) if inode is not None and inode.is_directory else None

    def by_key(self, context: ReadContext, folder: Folder, after: str, prefix: str = "") -> Iterator[Child]:
        """Yield the children behind a position whose names begin with a prefix, with their positions."""
        if (names := context.terms.names_in(folder.path)) is not None:
            for at in sorted(name + slash for name in names for slash in ("", "/")):
                if at > after and at.startswith(prefix) and (inode := self._at(context, folder, at)) is not None:
                    yield at, inode
            return
        for start, stretch in self._stretches(context, folder, after, prefix):
            yield from _by_key(context, folder, stretch, start, prefix)

    def by_name(
        self, context: ReadContext, folder: Folder, after: str, prefix: str = "", *, in_runs: bool
    ) -> Iterator[Child]:
        """Yield the children after a name whose names begin with a prefix, with their names.

        By key, a directory `part` comes after all files `part-…`. So if a page ends among those, a later one has to
        show whether that directory exists, before the first of them is returned.
        """
        if (names := context.terms.names_in(folder.path)) is not None:
            for name in sorted(name for name in names if name > after and name.startswith(prefix)):
                yield name, self._at(context, folder, name) or self._at(context, folder, f"{name}/")
            return
        for start, stretch in self._stretches(context, folder, after, prefix):
            yield from self._by_name(context, folder, stretch, max(start + "\0", prefix), prefix, in_runs)

    def _by_name(
        self, context: ReadContext, folder: Folder, stretch: Stretch, first: str, prefix: str, in_runs: bool
    ) -> Iterator[Child]:
        objects, others = stretch.split(prefix) if in_runs else ((), stretch.positions)
        tx, positions = context.tx, set(others)
        undecided = set() if stretch.upto == END else set(before_by_name(stretch.upto))
        listed = sorted([*(at.removesuffix("/") for at in others), *undecided])
        loaded = children(tx, folder.inode.id, first) if folder.inode.child_count else None
        both = _merged(loaded, listed[bisect_left(listed, first) :], stretch.upto, prefix)
        for names, child in _between(objects, both):
            if names:
                yield from stretch.runs(names)
            if child is not None:
                name, child_id = child
                inode = None if child_id is None else tx.get(INODES, child_id)
                if inode is None and name in positions:
                    inode = stretch.stand_in(name)
                if name in undecided and (inode is None or not inode.length_bytes):  # only these may be directories
                    self.look_ahead(context, folder, stretch.upto, f"{name}/")
                    inode = self._at(context, folder, f"{name}/") or (None if inode and inode.is_directory else inode)
                elif inode is None:
                    inode = stretch.stand_in(f"{name}/")
                yield name, inode

    def _stretches(
        self, context: ReadContext, folder: Folder, after: str, prefix: str
    ) -> Iterator[tuple[str, Stretch]]:
        after, end = (max(after, just_before(prefix)), prefix + LAST) if prefix else (after, END)
        while after < end:
            stretch = self.stretch(context, folder, after)
            yield after, stretch
            after = stretch.upto

    def _stretch_at(self, context: ReadContext, folder: Folder, position: str) -> Stretch:
        stretch = self.stretch(context, folder, just_before(position))
        while stretch.upto < position and stretch.upto != END:
            stretch = self.stretch(context, folder, stretch.upto)
        return stretch

    def _at(self, context: ReadContext, folder: Folder, position: str) -> Inode | None:
        """Return the child with exactly this position."""
        stretch = self._stretch_at(context, folder, position)
        inode = _child(context, folder, position.removesuffix("/")) or stretch.stand_in(position)
        return inode if inode is not None and inode.is_directory == position.endswith("/") else None


NAMESPACE = Children()


def _by_key(context: ReadContext, folder: Folder, stretch: Stretch, start: str, prefix: str) -> Iterator[Child]:
    loaded = children_after(context.tx, folder.inode.id, start) if folder.inode.child_count else None
    objects, others = stretch.split(prefix)
    for names, child in _between(objects, _merged(loaded, others, stretch.upto, prefix)):
        if names:
            # A directory hides the object of its name, although its own position is yet to come.
            later = before_by_name(names[-1]) if loaded else ()
            hidden = [name for name in later if name >= names[0] and _child(context, folder, name)]
            yield from stretch.runs([name for name in names if name not in hidden] if hidden else names)
        if child is not None:
            at, inode = child
            is_hidden = at < prefix or (inode is None and _child(context, folder, at.removesuffix("/")))
            yield at, None if is_hidden else inode or stretch.stand_in(at)


def _between(
    objects: Sequence[str], merged: Iterable[tuple[str, T | None]]
) -> Iterator[tuple[Sequence[str], tuple[str, T | None] | None]]:
    """Yield each merged child with the objects that come before it, and then the remaining objects with None.

    An inode wins over the object of its name, and an object over any other entry.
    """
    begin = 0
    for child in merged:
        end = bisect_left(objects, child[0], begin)
        is_object = end < len(objects) and objects[end] == child[0]
        if child[1] is not None or not is_object:
            yield objects[begin:end], child
            begin = end + is_object
    yield objects[begin:], None


def _merged(
    loaded: Iterable[tuple[str, T]] | None, listed: Sequence[str], upto: str, prefix: str
) -> Iterator[tuple[str, T | None]]:
    """Yield each child once and in order, as far as a stretch and a prefix reach; listed ones have no value."""
    both: Iterable[tuple[str, T | None]] = zip(listed, repeat(None))
    if loaded is not None:
        both = merge(loaded, both, key=_first) if listed else loaded
    last = ""
    for child in both:
        if (at := child[0]) > upto != END or (prefix and at > prefix and not at.startswith(prefix)):
            return
        if at != last:
            last = at
            yield child


def _child(context: ReadContext, folder: Folder, name: str) -> Inode | None:
    child_id = context.tx.get(EDGES, (folder.inode.id, name)) if name and folder.inode.child_count else None
    return None if child_id is None else context.tx.get(INODES, child_id)
