"""The files and directories that a copy or move finds, a few at a time."""

from __future__ import annotations

from collections.abc import Callable, Collection

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.journal.entries import LOST
from pyalluxio.master.jobs.copy.file_job import File, PieceKind
from pyalluxio.master.jobs.cursor import INODES_MAX, Cursor, entries, may_list
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state.acl import READ
from pyalluxio.master.state.inode import Inode

# Workers that are named for one file.
HOLDERS_MAX = 3


class Page(Struct):
    """What one step has found; the fields are those of `cursor.Page`."""

    parts: list[File]
    cursor: Cursor | None = None
    directory: str = ""


def read(
    context: ReadContext,
    source: str,
    target: str,
    cursor: Cursor,
    workers_of: Callable[[int], Collection[int]],
    may_lack_children: Callable[[str, Inode], bool],
) -> Page:
    """Return the next files and directories at and below `source`, with their places at `target`.

    workers_of         the workers that have a block
    may_lack_children  whether a directory has to be compared with its under storage before it is read

    Raises:   FileDoesNotExist: there is nothing at `source` to begin with.
    """
    page = Page([])
    found = entries(context, source, cursor)
    last = cursor
    for path, inode in StepBudget(INODES_MAX).take(found):
        last = Cursor(path)
        if paths.is_temporary(path):
            continue  # it is being written, and gets its name later
        below = paths.relative(path, source)
        place = paths.join(target, below) if below else target
        page.parts.append(_file(context, path, place, inode, workers_of))
        if inode.is_directory and not page.parts[-1].problem and may_lack_children(path, inode):
            page.directory = path
            break
    else:
        if next(found, None) is None:
            return page
    page.cursor = last
    return page


def _file(
    context: ReadContext, path: str, place: str, inode: Inode, workers_of: Callable[[int], Collection[int]]
) -> File:
    if inode.is_directory:
        problem = "" if may_list(context, inode) else f"user {context.user} may not list this directory"
        return File(path, place, inode.id, kind=PieceKind.DIRECTORY, problem=problem)
    problem = ""
    if inode.persistence_state == LOST:
        problem = "its only copy was lost with a worker, and it was never persisted"
    elif not inode.completed:
        problem = "it is still being written"
    elif not checks.may(context, inode, READ):
        problem = f"user {context.user} may not read this file"
    holders = tuple(workers_of(inode.block_ids[0]))[:HOLDERS_MAX] if inode.block_ids else ()
    return File(path, place, inode.id, inode.length_bytes, worker_ids=holders, problem=problem)
