"""A journal as an official master leaves it after a checkpoint: the log begins where a snapshot ends."""

from __future__ import annotations

from pathlib import Path

from pyalluxio.ids import Index, Term
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.disk.format import format_journal
from pyalluxio.journal.disk.log_store import LogStore
from pyalluxio.raft.messages import Entry, EntryKind, LogPosition
from pyalluxio.wire.gen import journal_pb2

FIRST = 127


def make(root: Path, snapshot_index: int = 132) -> Path:
    """Make the journal in `root`, with one entry, and return `root`."""
    format_journal(root)
    folder = JournalFolder(root)
    store = LogStore.open(folder.current)
    store.restore(LogPosition(Term(1), Index(FIRST - 1)))
    store.append([Entry(Term(1), Index(FIRST), EntryKind.DATA, data=journal_pb2.JournalEntry().SerializeToString())])
    store.close()
    (folder.path / "sm" / f"snapshot.1_{snapshot_index}").mkdir(parents=True)
    return root
