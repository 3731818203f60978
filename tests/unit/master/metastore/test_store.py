"""What only the LMDB store has: trust at start, copies, threads, its cache under a commit."""

from __future__ import annotations

import json
import resource
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import lmdb
import pytest

from pyalluxio.errors import InvariantViolated
from pyalluxio.master.metastore.store import READERS_MAX, LmdbStore, LmdbTx
from pyalluxio.master.metastore.store_marker import StoreMarker, Trust
from pyalluxio.master.metastore.store_reserve import StoreReserve
from pyalluxio.master.state.mount_table import MountInfo, MountTable
from pyalluxio.master.state.tx import BLOCKS, COUNTERS, EDGES, INODES, MOUNTS, TEXTS, StoreFailed
from tests.support.master.inodes import inode

SMALL = 1 << 24


def write_one(store: LmdbStore, text: str = "v") -> None:
    tx = store.begin()
    tx.put(TEXTS, "k", text)
    tx.commit()


def text_of(store: LmdbStore) -> str | None:
    with store.read() as view:
        return view.get(TEXTS, "k")


def test_new_folder_is_empty_and_a_clean_one_is_trusted(tmp_path: Path) -> None:
    """Each planned restart would otherwise replay the whole log."""
    marker = StoreMarker(tmp_path)
    assert marker.judge(False) is Trust.EMPTY
    marker.set_dirty()
    marker.set_clean()
    assert StoreMarker(tmp_path).judge(True) is Trust.TRUSTED


def test_killed_process_on_a_living_machine_is_trusted(tmp_path: Path) -> None:
    """After `kill -9` the page cache has every commit: the restart is immediate."""
    StoreMarker(tmp_path).set_dirty()
    assert StoreMarker(tmp_path).judge(True) is Trust.TRUSTED


@pytest.mark.parametrize("damage", ["another boot", "another device", "no marker", "garbage", "empty"])
def test_what_may_be_torn_is_not_trusted(tmp_path: Path, damage: str) -> None:
    """After a power failure pages may be missing: serving them would lose or invent files."""
    file = tmp_path / "marker.json"
    StoreMarker(tmp_path, boot_id="an earlier one" if damage == "another boot" else None).set_dirty()
    if damage == "another device":
        found = json.loads(file.read_text())
        file.write_text(json.dumps({**found, "device": found["device"] + 1}))
    elif damage == "no marker":
        file.unlink()
    elif damage in ("garbage", "empty"):
        file.write_text("" if damage == "empty" else "[1]")
    assert StoreMarker(tmp_path).judge(True) is Trust.LOST


def test_clean_survives_a_reboot_and_unknown_boot_ids_never_match(tmp_path: Path) -> None:
    """If the kernel reports no boot id, two unknown boots must not count as the same."""
    StoreMarker(tmp_path, boot_id="first").set_clean()
    assert StoreMarker(tmp_path, boot_id="second").judge(True) is Trust.TRUSTED
    StoreMarker(tmp_path, boot_id="").set_dirty()
    assert StoreMarker(tmp_path, boot_id="").judge(True) is Trust.LOST


def test_a_copy_holds_the_committed_state_and_can_be_opened(tmp_path: Path) -> None:
    """Snapshots are such copies; one taken while a batch is open must not hold half of it."""
    store = LmdbStore(tmp_path / "state", map_size_bytes=SMALL)
    write_one(store, "committed")
    tx = store.begin()
    tx.put(TEXTS, "k", "open")
    (tmp_path / "copy").mkdir()
    (tmp_path / "copy" / "data.mdb").write_bytes(b"".join(store.copied()))
    tx.abort()
    store.close()
    copy = LmdbStore(tmp_path / "copy", map_size_bytes=SMALL)
    assert text_of(copy) == "committed"
    copy.close()


def test_copy_that_is_given_up_sets_the_state_free(tmp_path: Path) -> None:
    """A master that stops, or whose disk is full, does not wait for gigabytes; the pipe's end must not kill it."""
    store = LmdbStore(tmp_path)
    tx = store.begin()
    for number in range(200_000):
        tx.put(TEXTS, f"{number:08d}", "x" * 50)
    tx.commit()
    parts = store.copied()
    first = next(parts)
    parts.close()
    assert len(first) < len(b"".join(store.copied()))
    store.sync()
    store.close()


def test_commit_on_another_thread_is_refused(tmp_path: Path) -> None:
    """LMDB would hang in the next transaction instead of raising an error."""
    store = LmdbStore(tmp_path, map_size_bytes=SMALL)
    tx = store.begin()
    tx.put(COUNTERS, "n", 1)
    caught: list[BaseException] = []

    def commit() -> None:
        try:
            tx.commit()
        except InvariantViolated as error:
            caught.append(error)

    thread = threading.Thread(target=commit)
    thread.start()
    thread.join()
    assert len(caught) == 1
    tx.abort()
    write_one(store)
    store.close()


def test_full_map_is_a_failed_store_and_the_state_stays(tmp_path: Path) -> None:
    """This is not a bug: the master steps down and keeps what was committed."""
    store = LmdbStore(tmp_path, map_size_bytes=1 << 19)
    write_one(store, "before")
    tx = store.begin()
    for number in range(10_000):
        tx.put(INODES, number, inode(number, name="x" * 300))
    with pytest.raises(StoreFailed):
        tx.commit()
    tx.abort()
    assert text_of(store) == "before"
    tx = store.begin()
    with pytest.raises(StoreFailed):
        for number in range(10_000):
            tx.put(TEXTS, f"t{number}", "x" * 300)
    tx.abort()
    assert text_of(store) == "before"
    write_one(store, "after")
    store.close()


@pytest.fixture
def file_size_limit() -> Iterator[Callable[[int], None]]:
    """Let files grow to so many bytes and no further; -1: as before. What the disk refuses looks the same to LMDB."""
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    yield lambda limit: resource.setrlimit(resource.RLIMIT_FSIZE, (soft if limit < 0 else limit, hard))
    resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))


def test_file_that_cannot_grow_fails_the_commit_and_leaves_no_trace(
    tmp_path: Path, file_size_limit: Callable[[int], None]
) -> None:
    """What was not committed must not be read from the cache either, and the next commit works once there is room."""
    store = LmdbStore(tmp_path / "state")
    tx = store.begin()
    tx.put(INODES, 1, inode(1, name="old"))
    tx.commit()
    with store.read() as view:
        assert view.get(INODES, 1).name == "old"  # type: ignore[union-attr]
    file_size_limit((tmp_path / "state" / "data.mdb").stat().st_size + 4096)
    for _ in range(2):
        tx = store.begin()
        for number in range(1, 2000):
            tx.put(INODES, number, inode(number, name="new"))
        with pytest.raises(StoreFailed, match=r"state cannot be written .*: free space"):
            tx.commit()
        with store.read() as view:
            assert view.get(INODES, 1).name == "old"  # type: ignore[union-attr]
            assert view.get(INODES, 2) is None
    file_size_limit(-1)
    tx = store.begin()
    tx.put(INODES, 1, inode(1, name="new"))
    tx.commit()
    with store.read() as view:
        assert view.get(INODES, 1).name == "new"  # type: ignore[union-attr]
    store.close()


def test_the_store_reports_a_full_disk_before_a_commit_fails(
    tmp_path: Path, file_size_limit: Callable[[int], None]
) -> None:
    """A commit that fails after its entry is journaled would stop reads, too."""
    store = LmdbStore(tmp_path)
    reports: list[str] = []
    reserve = store.keep_reserve(reports.append)
    file_size_limit((tmp_path / "data.mdb").stat().st_size)

    def commit_a_batch(number: int) -> None:
        tx = store.begin()
        tx.put(TEXTS, f"t{number}", "x" * (1 << 20))
        tx.commit()

    batch_count = 0
    while not reports:
        commit_a_batch(batch_count := batch_count + 1)
    for number in range(8):
        commit_a_batch(100 + number)
        reserve.refill()
    file_size_limit(-1)
    reserve.refill()
    assert ["free space" in text for text in reports] == [True, False]
    store.close()


def test_environment_that_lmdb_gave_up_is_opened_anew(tmp_path: Path) -> None:
    """After a failed write of its meta page LMDB refuses everything; only a new environment helps."""
    store = LmdbStore(tmp_path)
    write_one(store, "before")

    class GivenUp:
        def __init__(self, environment: Any) -> None:
            self.close = environment.close

        def begin(self, write: bool) -> None:
            raise lmdb.PanicError("MDB_PANIC")

    store._environment = GivenUp(store._environment)  # type: ignore[assignment]
    with pytest.raises(StoreFailed):
        store.begin()
    assert text_of(store) == "before"
    write_one(store, "after")
    store.close()


def test_damaged_file_is_no_failure_that_passes(tmp_path: Path) -> None:
    """A master that waited for the error to disappear would wait forever."""
    store = LmdbStore(tmp_path)
    assert isinstance(store.failure(lmdb.CorruptedError("page")), InvariantViolated)
    assert isinstance(store.failure(lmdb.BadTxnError("ended")), InvariantViolated)
    store.close()


def test_readers_beside_a_writer_never_see_a_mixture(tmp_path: Path) -> None:
    """Every commit gives all inodes one length; a reader that sees two lengths read a torn state through the cache."""
    store = LmdbStore(tmp_path, map_size_bytes=SMALL, cached_inodes_max=5)
    torn: list[set[int]] = []
    done = threading.Event()

    def read() -> None:
        while not done.is_set():
            with store.read() as view:
                lengths = {found.length_bytes for number in range(8) if (found := view.get(INODES, number))}
            if len(lengths) > 1:
                torn.append(lengths)

    threads = [threading.Thread(target=read) for _ in range(3)]
    for thread in threads:
        thread.start()
    for length in range(300):
        tx = store.begin()
        for number in range(8):
            tx.put(INODES, number, inode(number, length_bytes=length))
        tx.commit()
    done.set()
    for thread in threads:
        thread.join()
    assert torn == []
    store.close()


def test_an_id_that_cannot_be_names_nothing(tmp_path: Path) -> None:
    """Any client may ask for inode -1: it gets "does not exist", not a mistake of ours with a traceback."""
    store = LmdbStore(tmp_path)
    with store.read() as view:
        assert view.get(INODES, -1) is None
        assert view.get(BLOCKS, 1 << 64) is None
        assert view.get(EDGES, (-5, "a")) is None
    tx = store.begin()
    assert tx.get(INODES, -1) is None
    assert tx.get(BLOCKS, -(1 << 63)) is None
    tx.abort()
    store.close()


def test_closed_views_hold_no_reader(tmp_path: Path) -> None:
    """Calls that wait keep their closed views in variables; a thousand of them would make every further call fail."""
    store = LmdbStore(tmp_path)
    write_one(store)
    kept = []
    for _ in range(READERS_MAX + 1):
        with store.read() as view:
            assert next(view.scan(TEXTS)) == ("k", "v")
            kept.append(view)
    assert text_of(store) == "v"
    store.close()


def test_the_writer_starts_from_the_committed_state(tmp_path: Path) -> None:
    """It keeps rows decoded between transactions: those of an aborted batch or a replaced state would be served."""
    store = LmdbStore(tmp_path, map_size_bytes=SMALL)

    def write(number: int) -> LmdbTx:
        tx = store.begin()
        tx.put(COUNTERS, "n", number)
        tx.put(INODES, 7, inode(length_bytes=number))
        tx.put(MOUNTS, 0, mounts(number))
        return tx

    def mounts(number: int) -> MountTable:
        return MountTable().with_mount(MountInfo("/m", "/ufs", number))

    def seen() -> tuple[object, ...]:
        tx = store.begin()
        found = tx.get(COUNTERS, "n"), tx.get(INODES, 7), tx.get(MOUNTS, 0)
        tx.commit()
        return found

    write(1).commit()
    write(2).abort()
    assert seen() == (1, inode(length_bytes=1), mounts(1))
    store.replace((tmp_path / "data.mdb").unlink)
    assert seen() == (None, None, None)
    store.close()


@pytest.mark.parametrize(("first_mb", "floor_mb"), [(5000, 504), (304, 154)])
def test_growth_stops_early_but_not_by_a_start(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, first_mb: int, floor_mb: int
) -> None:
    """Version 0.3 took writes with less free space than half of the state."""
    (path := tmp_path / "data.mdb").touch()
    usage, reports = SimpleNamespace(free=0), list[str]()
    monkeypatch.setattr("shutil.disk_usage", lambda _: usage)
    reserve = StoreReserve(path, int, reports.append, lambda: 1000 << 20)
    for free_mb in (first_mb, floor_mb, floor_mb - 1):
        usage.free = free_mb << 20
        reserve.refill()
        assert len(reports) == (free_mb < floor_mb)
