"""A master's state on disk: filling it, reading it, and rebooting its host."""

from __future__ import annotations

import json
from pathlib import Path

from pyalluxio.ids import Index, Term
from pyalluxio.journal.entries import BlockInfoEntry
from pyalluxio.master.commit.applied import write_applied
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.master.metastore.snapshots import Snapshot
from pyalluxio.master.metastore.store import LmdbStore
from pyalluxio.master.state.apply import apply
from pyalluxio.master.state.tx import BLOCKS
from pyalluxio.raft.messages import Entry, EntryKind
from tests.support.master.snapshot_chunks import chunks


def add_block(store: LmdbStore, number: int) -> None:
    tx = store.begin()
    apply(tx, number, BlockInfoEntry(block_id=number, length=10 + number))
    write_applied(tx, Entry(term=Term(1), index=Index(number), kind=EntryKind.DATA, data=b""))
    tx.commit()


def blocks(store: LmdbStore) -> dict[int, int]:
    with store.read() as view:
        return dict(view.scan(BLOCKS))


def reboot(folder: Path) -> None:
    """Make the marker look as if it was written before the machine last went down."""
    marker = folder / "marker.json"
    content = json.loads(marker.read_text())
    marker.write_text(json.dumps({**content, "boot_id": "another"}))


def others_snapshot(tmp_path: Path, state: DurableState) -> Snapshot:
    """Receive a snapshot of a master that is further on: blocks 10, 11 and 12."""
    other = DurableState(tmp_path / "other")
    store = other.open()
    for number in range(13):
        add_block(store, number)
    receiving = state.snapshots.receive()
    for chunk in chunks(other.take_snapshot(), size_bytes=10_000):
        receiving.write(chunk)
    other.close()
    return receiving.finish()


EVERYTHING = {number: 10 + number for number in range(13)}
