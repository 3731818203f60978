"""Reads the files below a path in steps, each of which continues after the last path of the one before.

A cursor is a text and a number, not a list or an open transaction: a job may stop anywhere, wait for hours, and
continue on another master. Paths that are created, deleted or renamed meanwhile do no harm.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.errors import FileDoesNotExist
from pyalluxio.journal.entries import LOST, PERSISTED
from pyalluxio.master.jobs.file_parts import Block, FilePart
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state.acl import EXECUTE, READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import children, lookup
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.tx import EDGES, INODES

# Of one step, which takes up to 5 ms: an inode takes about 60 us, a block 2 us.
INODES_MAX = 64
BLOCKS_MAX = 500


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
    """

    parts: list[FilePart]
    cursor: Cursor | None = None
    directory: str = ""


def read(
    context: ReadContext,
    top: str,
    cursor: Cursor,
    has_copy: Callable[[int], bool],
    may_lack_children: Callable[[str, Inode], bool],
) -> Page:
    """Return the next files at and below `top` that the context's user may list.

    has_copy           whether a worker has a block
    may_lack_children  whether a directory has to be compared with its under storage before it is read

    Raises:   FileDoesNotExist: there is nothing at `top` to begin with.
    """
    page = Page([])
    found = entries(context, top, cursor)
    block_count = 0
    last = cursor
    for path, inode in StepBudget(INODES_MAX).take(found):
        if inode.is_directory:
            last = Cursor(path)
            if not may_list(context, inode):
                page.parts.append(FilePart(path, problem=f"user {context.user} may not list this directory"))
            elif may_lack_children(path, inode):
                page.directory = path
                break
            continue
        begin = last.block if path == last.after else 0
        end = min(len(inode.block_ids), begin + BLOCKS_MAX - block_count)
        part = _part(context, path, inode, begin, end, has_copy)
        if part is not None:
            page.parts.append(part)
        block_count += end - begin
        last = Cursor(path, 0 if end == len(inode.block_ids) else end)
        if block_count >= BLOCKS_MAX:
            break
    else:
        if next(found, None) is None:
            return page
    page.cursor = last
    return page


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
    tx = context.tx
    found = lookup(tx, top).inode
    if found is None:
        if not cursor.after:
            raise FileDoesNotExist.at(top)
        return
    if not cursor.after or (cursor.block and cursor.after == top):
        yield top, found
        if not found.is_directory:
            return
    # Each open directory, with the name of the child to begin with.
    stack: list[tuple[str, int, str]] = []
    if found.is_directory and may_list(context, found):
        stack.append((top, found.id, ""))
    rest = paths.relative(cursor.after, top) if cursor.after else ""
    names = rest.split("/") if rest else []
    for position, name in enumerate(names):
        if len(stack) <= position:
            break
        path, directory_id, _ = stack[-1]
        # A file that was read in part comes again.
        is_open = cursor.block and position == len(names) - 1
        stack[-1] = (path, directory_id, name if is_open else name + "\0")
        child_id = tx.get(EDGES, (directory_id, name))
        child = None if child_id is None else tx.get(INODES, child_id)
        if child is not None and child.is_directory and may_list(context, child):
            stack.append((paths.join(path, name), child.id, ""))
    while stack:
        path, directory_id, first = stack.pop()
        for name, child_id in children(tx, directory_id, first):
            child = inode_of(tx, child_id)
            child_path = paths.join(path, name)
            yield child_path, child
            if child.is_directory and may_list(context, child):
                stack += [(path, directory_id, name + "\0"), (child_path, child_id, "")]
                break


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
