"""A folder of the namespace, read by name from where the page begins: a page costs the same in a folder of millions."""

from __future__ import annotations

import itertools
from collections.abc import Sequence

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import EDGES, INODES
from pyalluxio.web.links import browse_link
from pyalluxio.web.views.entries import EntryRow, EntryRows, crumbs, listed_row

ROWS_MAX = 100


class FolderView(Struct, frozen=True):
    """The content of the page of a folder.

    note              which part of the folder this is, "" for all of it
    begin             the prefix of a search
    first, previous, next  links to other parts, "" where there is none
    is_unread         its content in the under storage is not loaded, so only the leader can list it
    """

    path: str
    crumbs: tuple[tuple[str, str], ...]
    about: EntryRow
    rows: tuple[EntryRow, ...]
    total: str
    note: str
    begin: str
    first: str
    previous: str
    next: str
    is_unread: bool
    pinned: bool


def folder(
    context: ReadContext,
    path: str,
    inode: Inode,
    *,
    after: str = "",
    before: str = "",
    begin: str = "",
    rows_max: int = ROWS_MAX,
    listed: Sequence[FileInfo] = (),
) -> FolderView:
    """Return the entries after a name, or the last ones before another; `begin` keeps names that begin with it.

    listed  the same entries from the leader, with objects that have no inodes. A bucket cannot be listed backwards.

    Cost: one read per row, at any position.
    """
    if is_covered := context.terms.covers(path):
        named, has_less, has_more = _names(context, inode.id, after, before, begin, rows_max)
    else:
        named, has_less, has_more = _names_towards_limits(context, path, inode.id), False, False
    maker, by_name = EntryRows(context), {}
    for name, child_id in named:
        child = context.tx.get(INODES, child_id)
        if child is not None:
            by_name[name] = maker.row(child, paths.join(path, name))
    if is_paged := bool(listed) and not before and not inode.direct_children_loaded:
        by_name = {status.name: listed_row(context, status) for status in listed} | by_name
        has_more = has_more or len(by_name) > rows_max
    rows = [by_name[name] for name in sorted(by_name)[:rows_max]]
    total = f"{inode.child_count if is_covered and not is_paged else len(rows):,}"
    if is_paged and (has_less or has_more or begin):
        total = f"At least {max(inode.child_count, len(by_name)):,}"
    kept = {"begin": begin} if begin else {}
    is_part = has_less or has_more
    return FolderView(
        path=path,
        crumbs=crumbs(path),
        about=maker.row(inode, path, path),
        rows=tuple(rows),
        total=total,
        note=f"“{rows[0].name}” to “{rows[-1].name}”" if is_part and rows else "",
        begin=begin,
        first=browse_link(path, **kept) if has_less else "",
        previous=browse_link(path, before=rows[0].name, **kept) if has_less and rows and not is_paged else "",
        next=browse_link(path, after=rows[-1].name, **kept) if has_more and rows else "",
        is_unread=is_covered and not inode.direct_children_loaded,
        pinned=inode.pinned,
    )


def _names_towards_limits(context: ReadContext, path: str, directory_id: int) -> list[tuple[str, int]]:
    """Return the entries that lead to the paths to which the reader's token is limited."""
    below = (paths.relative(top, path) for top in context.terms.paths if paths.is_below(top, path))
    names = sorted({rest.partition("/")[0] for rest in below})
    return [(name, found) for name in names if (found := context.tx.get(EDGES, (directory_id, name))) is not None]


def _names(
    context: ReadContext, directory_id: int, after: str, before: str, begin: str, count_max: int
) -> tuple[list[tuple[str, int]], bool, bool]:
    """Return ([(name, inode id)], some come before, some come after)."""
    low, high = (directory_id, begin), (directory_id + 1, "")
    if before:
        down = context.tx.scan(EDGES, low, (directory_id, max(before, begin)), reverse=True)
        found = [(name, child_id) for (_, name), child_id in itertools.islice(down, count_max + 1)]
        return found[:count_max][::-1], len(found) > count_max, True
    up = context.tx.scan(EDGES, max(low, (directory_id, after)), high)
    fitting = itertools.takewhile(lambda row: row[0][1].startswith(begin), up)
    found = [
        (name, child_id)
        for (_, name), child_id in itertools.islice(fitting, count_max + 2)
        if not after or name != after
    ]
    return found[:count_max], bool(after), len(found) > count_max
