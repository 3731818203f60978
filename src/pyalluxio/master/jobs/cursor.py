"""Reads the files below a path in steps, each of which continues after the last path of the one before.

A cursor is a text and a number, not a list or an open transaction: a job may stop anywhere, wait for hours, and
continue on another master. Paths that are created, deleted or renamed meanwhile do no harm.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Protocol

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.errors import FileDoesNotExist
from pyalluxio.journal.entries import LOST, PERSISTED
from pyalluxio.master.jobs.file_parts import Block, FilePart, ListedObject
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.list_children import NAMESPACE, Child, Children, Folder, Unlisted
from pyalluxio.master.ops.object_run import ObjectRun
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state.acl import EXECUTE, READ
from pyalluxio.master.state.inode import STAND_IN_ID, Inode
from pyalluxio.master.state.inode_tree import inode_at, lookup
from pyalluxio.ufs import fingerprint

# Of one step, which takes up to 5 ms: an inode takes about 60 us, a block 2 us.
INODES_MAX = 64
BLOCKS_MAX = 500
OBJECTS_PER_INODE = 16


class Cursor(Struct, frozen=True):
    """A position among the paths at and below a job's own, parents before their children, children by name.

    after  the last path that was read; "" before the first
    block  if not 0, the file at `after` was read up to its block with this position only
    """

    after: str = ""
    block: int = 0


class Page(Struct):
    """What one step has found.

    cursor     where the next step begins; None at the end
    directory  a directory whose children may not be known here yet: load them before the next step; "" for none
    unlisted   if set, the next step needs only this page of that directory's bucket
    unloaded   if set, it needs only the inodes of these objects
    """

    parts: list[FilePart | list[ListedObject]]
    cursor: Cursor | None = None
    directory: str = ""
    unlisted: Unlisted | None = None
    unloaded: list[str] = field(default_factory=list)


class Buckets(Protocol):
    """Lets a walk find objects without inodes."""

    def source_of(self, context: ReadContext, folder: Folder) -> Children:
        """Return what knows the children of a folder."""

    def needing_inodes(self, objects: Sequence[ListedObject], *, are_pinned: bool) -> list[str]:
        """Return the paths of those objects that the walk may pass only as inodes."""


def read(
    context: ReadContext,
    top: str,
    cursor: Cursor,
    has_copy: Callable[[int], bool],
    may_lack_children: Callable[[str, Inode], bool],
    buckets: Buckets | None = None,
) -> Page:
    """Return the next files at and below `top` that the context's user may list.

    has_copy           whether a worker has a block
    may_lack_children  whether a directory has to be compared with its under storage before it is read

    Raises:   FileDoesNotExist: there is nothing at `top` to begin with.
    """
    page, budget = Page([]), StepBudget(INODES_MAX)
    found = _entries(context, top, cursor, buckets)
    block_count = 0
    last = cursor
    for path, entry in budget.take(found):
        if isinstance(entry, _Objects):
            assert buckets is not None
            objects = entry.objects
            budget.left -= len(objects) // OBJECTS_PER_INODE
            page.unloaded += buckets.needing_inodes(objects, are_pinned=entry.are_pinned)
            if page.unloaded:
                page.directory = paths.parent(path)
            else:
                page.parts.append(objects)
                last = Cursor(objects[-1].path)
        elif page.unloaded:
            continue  # the next step comes here again; this one only finds more objects to load together
        elif isinstance(entry, Unlisted):
            page.directory, page.unlisted = path, entry
            break
        elif entry.is_directory:
            last = Cursor(path)
            if not may_list(context, entry):
                page.parts.append(FilePart(path, problem=f"user {context.user} may not list this directory"))
            elif may_lack_children(path, entry):
                page.directory = path
                break
        else:
            begin = last.block if path == last.after else 0
            end = min(len(entry.block_ids), begin + BLOCKS_MAX - block_count)
            part = _part(context, path, entry, begin, end, has_copy)
            if part is not None:
                page.parts.append(part)
            block_count += end - begin
            last = Cursor(path, 0 if end == len(entry.block_ids) else end)
            if block_count >= BLOCKS_MAX:
                break
    else:
        if not page.unloaded and next(found, None) is None:
            return page
    page.cursor = last
    return page


class _Objects(Struct):
    objects: list[ListedObject]
    are_pinned: bool


def _objects(path: str, run: ObjectRun | Inode) -> _Objects:
    """Return the objects of a run that begins at a path, or that of a single stand-in."""
    first, inside = run.first if isinstance(run, ObjectRun) else run, path[: path.rindex("/") + 1]
    version = fingerprint.parse(first.ufs_fingerprint)
    objects = [ListedObject(path, first.length_bytes, first.last_modified_ms, (version and version.content_hash) or "")]
    for name, row in zip(run.names, run.rows, strict=True) if isinstance(run, ObjectRun) else ():
        objects.append(ListedObject(inside + name, row.length_bytes, row.modified_ms, row.content_hash))
    return _Objects(objects, first.pinned)


class Known(Struct):
    """The files that one step has found among those that are known here.

    closed  the directories that the user may not list
    """

    files: list[tuple[str, Inode]]
    closed: list[str]
    cursor: Cursor | None = None


def files(context: ReadContext, top: str, cursor: Cursor) -> Known:
    """Return the next files at and below `top`, without asking the under storage.

    Raises:   FileDoesNotExist: there is nothing at `top` to begin with.
    """
    known = Known([], [])
    found = entries(context, top, cursor)
    last = cursor
    for path, inode in StepBudget(INODES_MAX).take(found):
        last = Cursor(path)
        if not inode.is_directory:
            known.files.append((path, inode))
        elif not may_list(context, inode):
            known.closed.append(path)
    if next(found, None) is not None:
        known.cursor = last
    return known


def may_list(context: ReadContext, inode: Inode) -> bool:
    return checks.may(context, inode, READ | EXECUTE)


def entries(context: ReadContext, top: str, cursor: Cursor) -> Iterator[tuple[str, Inode]]:
    """Yield the paths and inodes from a cursor on; nothing if the top is gone."""
    return ((path, entry) for path, entry in _entries(context, top, cursor, None) if isinstance(entry, Inode))


def _entries(
    context: ReadContext, top: str, cursor: Cursor, buckets: Buckets | None
) -> Iterator[tuple[str, Inode | _Objects | Unlisted]]:
    """With `buckets`, also yield what only their pages have, and end with the first folder that needs a further one."""
    found = lookup(context.tx, top).inode
    if found is None:
        if not cursor.after:
            raise FileDoesNotExist.at(top)
        return
    if not cursor.after or (cursor.block and cursor.after == top):
        yield top, found
    if not (found.is_directory and may_list(context, found)):
        return
    stack: list[tuple[Folder, Iterator[Child]]] = []  # each open directory, with the rest of its children

    def enter(folder: Folder, after: str) -> Children:
        source = NAMESPACE if buckets is None else buckets.source_of(context, folder)
        stack.append((folder, source.by_name(context, folder, after, in_runs=True)))
        return source

    folder = Folder.at(context, found, top)
    rest = paths.relative(cursor.after, top) if cursor.after else ""
    try:
        for name in rest.split("/") if rest else ():
            below = enter(folder, name).directory(context, folder, name)
            is_open = cursor.block and paths.join(folder.path, name) == cursor.after
            if is_open and (inode := inode_at(context.tx, cursor.after)) is not None:
                yield cursor.after, inode  # a file that was read in part comes again
            if below is None or not may_list(context, below.inode):
                break
            folder = below
        else:
            enter(folder, "")
        while stack:
            folder, children = stack[-1]
            for name, child in children:
                if child is None:
                    continue
                path = paths.join(folder.path, name)
                if isinstance(child, ObjectRun) or (child.id == STAND_IN_ID and not child.is_directory):
                    yield path, _objects(path, child)
                    continue
                yield path, child
                if child.is_directory and may_list(context, child):
                    enter(folder.below(context, child), "")
                    break
            else:
                stack.pop()
    except Unlisted as unlisted:
        yield folder.path, unlisted.with_traceback(None)


def _part(
    context: ReadContext, path: str, inode: Inode, begin: int, end: int, has_copy: Callable[[int], bool]
) -> FilePart | None:
    """Return the blocks `begin` to `end` of a file; None if the under storage does not have it."""
    ufs_path, mount = context.mounts.resolve(path)
    if inode.persistence_state == LOST:
        return FilePart(path, ufs_path, problem="its only copy was lost with a worker, and it was never persisted")
    if not inode.completed or inode.persistence_state != PERSISTED:
        return None
    size = inode.block_size_bytes
    missing, cached_bytes = [], 0
    for position in range(begin, end):
        block_id = inode.block_ids[position]
        length_bytes = min(size, inode.length_bytes - position * size)
        if has_copy(block_id):
            cached_bytes += length_bytes
        else:
            missing.append(Block(block_id, length_bytes, position * size, mount.mount_id, ufs_path, path))
    is_last = end == len(inode.block_ids)
    return FilePart(path, ufs_path, tuple(missing), cached_bytes, is_last, block_ids=inode.block_ids[begin:end])
