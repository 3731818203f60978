"""The state of a master that does not run: what a start would find, and nothing that it would not."""

from __future__ import annotations

import random
from contextlib import closing
from pathlib import Path

import pytest

from pyalluxio.errors import DataLoss
from pyalluxio.ids import Index, Term
from pyalluxio.master.commit.applied import CONFIGURATION, configuration_bytes
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.master.metastore.state_at_rest import StateAtRest
from pyalluxio.master.metastore.store_marker import StoreMarker
from pyalluxio.master.state.mount_table import MountInfo, MountTable
from pyalluxio.master.state.tx import BLOCKS, META, MOUNTS
from pyalluxio.raft.messages import Configuration, LogPosition, Peer
from tests.support.master.stored_state import add_block, reboot

MEMBERS = Configuration((Peer.at("m1:19200"), Peer.at("m2:19200")))


def killed(folder: Path, *, snapshot_at: int | None = None) -> None:
    """Leave the state of a master that applied entries 0 to 9 and was killed."""
    state = DurableState(folder)
    store = state.open()
    for number in range(10):
        add_block(store, number)
        if number == snapshot_at:
            state.take_snapshot()
    tx = store.begin()
    tx.put(META, CONFIGURATION, configuration_bytes(Index(0), MEMBERS))
    tx.commit()
    store.close()


def files(folder: Path) -> dict[str, bytes]:
    return {str(path): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_nothing_is_there(tmp_path: Path) -> None:
    state = StateAtRest(tmp_path / "metastore")
    assert (state.position(), state.configuration()) == (LogPosition(Term(0), Index(-1)), None)
    assert list(tmp_path.iterdir()) == []


def test_looking_changes_nothing(tmp_path: Path) -> None:
    killed(tmp_path)
    before = files(tmp_path)
    state = StateAtRest(tmp_path)
    assert (state.position(), state.configuration()) == (LogPosition(Term(1), Index(9)), MEMBERS)
    assert files(tmp_path) == before


@pytest.mark.parametrize(("snapshot_at", "expected"), [(5, 5), (None, -1)])
def test_after_a_power_cut_the_snapshot_counts(tmp_path: Path, snapshot_at: int | None, expected: int) -> None:
    """The live store is not used then, whatever it says."""
    killed(tmp_path, snapshot_at=snapshot_at)
    reboot(tmp_path)
    assert StateAtRest(tmp_path).position().index == expected


def test_what_was_secured_survives_a_power_cut(tmp_path: Path) -> None:
    """Behind a log that begins where the store ends, an older snapshot would be no state to start from."""
    killed(tmp_path, snapshot_at=5)
    assert StateAtRest(tmp_path).secure() == LogPosition(Term(1), Index(9))
    DurableState(tmp_path).open()
    reboot(tmp_path)
    assert StateAtRest(tmp_path).position() == LogPosition(Term(1), Index(9))


def test_a_store_that_cannot_be_read_is_reported(tmp_path: Path) -> None:
    killed(tmp_path)
    (tmp_path / "store" / "data.mdb").write_bytes(b"no database" * 1000)
    with pytest.raises(DataLoss, match="cannot be read"):
        StateAtRest(tmp_path).position()


@pytest.mark.parametrize("seed", range(8))
def test_scrubbing_keeps_all_rows_and_no_removed_key(
    tmp_path: Path, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """LMDB puts a long value into a used page without clearing the rest, which even a compacted copy keeps."""
    monkeypatch.setattr("pyalluxio.master.metastore.store.ROWS_AT_ONCE", 7)
    draw, table = random.Random(seed), MountTable()
    with closing(DurableState(tmp_path)) as state:
        store, count = state.open(), draw.randint(30, 40)
        changes = [(number, (("s3a.secretKey", "removed-key" * 4),)) for number in range(count)]
        for number, options in changes + [(number, ()) for number in draw.sample(range(count), count)]:
            uri = f"s3://the-bucket-of-team-{number}/with/a/folder"
            table = table.with_mount(MountInfo(f"/team-{number}", uri, number + 2, properties=options))
            tx = store.begin()
            tx.put(MOUNTS, 0, table)
            tx.commit()
        for number in range(10):
            add_block(store, number)
        if seed % 2:
            state.take_snapshot()
    assert StateAtRest(tmp_path, scrubs=True).secure() == LogPosition(Term(1), Index(9))
    for pattern in ("snapshots/*/data.mdb", "store/data.mdb"):
        assert [file.read_bytes().count(b"removed-key") for file in tmp_path.glob(pattern)] == [0], pattern
    for _ in ("the store", "its snapshot"):
        with closing(DurableState(tmp_path)) as state, state.open().read() as view:
            assert view.get(MOUNTS, 0) == table
            assert view.count(BLOCKS) == 10
        StoreMarker(tmp_path).set_lost()
