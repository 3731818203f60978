"""The files to be persisted: until then only workers have them."""

from __future__ import annotations

from itertools import islice

from msgspec import Struct

from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.tx import INODES, TO_BE_PERSISTED
from pyalluxio.web.auth.visitor import Listed
from pyalluxio.web.links import browse_link
from pyalluxio.web.sources.master_facts import Persists
from pyalluxio.web.views import words
from pyalluxio.web.views.entries import EntryRow, EntryRows

ROWS_MAX = 100


class FailureRow(Struct, frozen=True):
    """An attempt that failed; path and link are "" for files that are not for visitors."""

    path: str
    link: str
    when: str
    error: str


class PersistingView(Struct, frozen=True):
    """`rows` are (file, is being written now); `hidden` files are not for visitors."""

    rows: tuple[tuple[EntryRow, bool], ...]
    hidden: int
    failures: tuple[FailureRow, ...]
    summary: str
    next: str


def persisting(context: ReadContext, known: Persists | None, after: int = -1) -> PersistingView:
    """Return the waiting files after an id, and the latest attempts that failed; `known` is None on a standby."""
    running = known.running if known is not None else ()
    maker, listed = EntryRows(context), Listed(context)
    file_ids = [file_id for file_id, _ in islice(context.tx.scan(TO_BE_PERSISTED, after + 1), ROWS_MAX + 1)]
    rows, hidden = [], 0
    for file_id in file_ids[:ROWS_MAX]:
        inode = context.tx.get(INODES, file_id)
        path = None if inode is None else listed.path_of(inode)
        if inode is None or path is None:
            hidden += 1
        else:
            rows.append((maker.row(inode, path, path), file_id in running))
    failures = []
    for attempt in known.history.failures if known is not None else ():
        inode = context.tx.get(INODES, attempt.file_id)
        path = None if inode is None else listed.path_of(inode)
        if inode is not None:  # skip files that were deleted meanwhile
            when = words.ago(context.now_ms - attempt.ended_ms)
            # The sentence of a storage names the file, too.
            failures.append(
                FailureRow(path or "", browse_link(path) if path else "", when, attempt.error if path else "")
            )
    return PersistingView(
        rows=tuple(rows),
        hidden=hidden,
        failures=tuple(failures),
        summary=_summary(known),
        next=f"/persisting?after={file_ids[ROWS_MAX - 1]}" if len(file_ids) > ROWS_MAX else "",
    )


def _summary(known: Persists | None) -> str:
    if known is None:
        return "Only the leader knows which of them are being written, and which failed."
    history = known.history
    return (
        f"{known.waiting:,} {'waits' if known.waiting == 1 else 'wait'}. Since this master leads, "
        f"{history.persisted_count:,} were written and {history.given_up_count:,} given up."
    )
