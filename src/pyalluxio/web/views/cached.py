"""The files that workers hold as a whole, found through the table of blocks: the namespace may be far larger."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from urllib.parse import urlencode

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.ids import file_id_of_block
from pyalluxio.master.namespace.calls.owned_files import CachedFiles
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import INODES
from pyalluxio.web.auth.visitor import Listed
from pyalluxio.web.views.entries import EntryRow, EntryRows

ROWS_MAX = 100
# Blocks scanned for one page; each takes a few microseconds.
BLOCKS_MAX = 10_000


class CachedView(Struct, frozen=True):
    """`hidden` files are not for visitors; `next` leads on, "" at the end; `blocks` is "" if it is unknown."""

    rows: tuple[EntryRow, ...]
    hidden: int
    blocks: str
    next: str
    is_first: bool


def cached(
    context: ReadContext, some: Callable[[int, int], Sequence[int]], block_count: int, begin: int = 0
) -> CachedView:
    """Return the files whose first block is at position `begin` of the table, or after it.

    some  returns part of the table: a number of block ids from a position on
    """
    maker, listed = EntryRows(context), Listed(context)
    rows: list[EntryRow] = []
    hidden, position, found = 0, begin, some(begin, BLOCKS_MAX)
    for block_id in found:
        if len(rows) == ROWS_MAX:
            break
        position += 1
        inode = context.tx.get(INODES, file_id_of_block(block_id))
        # By its first block each file is found once.
        if inode is None or not inode.block_ids or inode.block_ids[0] != block_id or not is_whole(context, inode):
            continue
        path = listed.path_of(inode)
        if path is None:
            hidden += 1
        else:
            rows.append(maker.row(inode, path, path))
    is_end = position - begin == len(found) and len(found) < BLOCKS_MAX
    return CachedView(tuple(rows), hidden, f"{block_count:,}", "" if is_end else f"/data?begin={position}", begin == 0)


def with_owned(context: ReadContext, view: CachedView, owned: CachedFiles) -> CachedView:
    """Continue the last page with the objects that workers own, whose blocks are not in the table."""
    maker = EntryRows(context)
    rows = [replace(maker.row(inode, path, path), cached="100 %") for path, inode in owned.files.items()]
    link = f"/data?{urlencode({'after': rows[-1].name})}" if rows and owned.has_more else ""
    blocks = "" if rows or owned.hidden_count else view.blocks
    return CachedView((*view.rows, *rows), view.hidden + owned.hidden_count, blocks, link, view.is_first)


def is_whole(context: ReadContext, inode: Inode) -> bool:
    """Return whether workers hold every block of a complete file; False for files with very many blocks."""
    return (
        inode.completed
        and len(inode.block_ids) <= BLOCKS_MAX
        and all(context.locations(one) for one in inode.block_ids)
    )
