"""A state as a backup, and a new master that begins with one."""

from __future__ import annotations

import time
from collections.abc import Iterable
from pathlib import Path

import pytest

from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.journal.backup import BackupWriter
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.entries import (
    TO_BE_PERSISTED,
    AclEntry,
    AclEntryType,
    AddMountPointEntry,
    Entry,
    PathPropertiesEntry,
    SetAclAction,
    SetAclEntry,
    TtlAction,
    UfsMode,
    UpdateInodeEntry,
    UpdateUfsModeEntry,
)
from pyalluxio.master.backup import restore
from pyalluxio.master.backup.restore import SOURCE
from pyalluxio.master.leases.id_stock import RANGE_CONTAINERS
from pyalluxio.master.state import intents
from pyalluxio.master.state.apply import apply
from pyalluxio.master.state.backup import entries_of
from pyalluxio.master.state.ids import SKIPPED_CONTAINERS
from pyalluxio.master.state.tx import INODES
from pyalluxio.wire.gen.lease_pb2 import OpenResponse
from tests.support.master.dict_store import DictStore
from tests.support.master.leasing import leasing
from tests.support.master.master_harness import Disk, Harness
from tests.support.master.namespace import BLOCK, Namespace
from tests.support.master.state_digest import differences
from tests.support.master.trees import inode, persisted_tree
from tests.support.waiting import until

# What a backup does not hold: how many entries made the state, and which calls they were.
NOT_KEPT = ("counters['next_sequence']", "counters['operation_ring_next']", "operations[", "operation_ring[")


def furnished(namespace: Namespace) -> Namespace:
    """Return a namespace with something of every kind that a backup has to keep."""
    persisted_tree(namespace)
    namespace.completed_file(
        "/a/b/c/deep", [BLOCK, 9], xattr={"user.k": b"\x00\xff"}, ttl_ms=5000, ttl_action=TtlAction.FREE
    )
    namespace.file("/a/being written", replication_max=3, replication_min=1)
    directory = inode(namespace, "/a/b").id
    ann = AclEntry(AclEntryType.NAMED_USER, "ann", 5)
    by_default = AclEntry(AclEntryType.NAMED_GROUP, "staff", 7, is_default=True)
    namespace.emit(
        SetAclEntry(directory, 1, SetAclAction.MODIFY, (ann, by_default)),
        UpdateInodeEntry(id=inode(namespace, "/a/b/c/deep").id, pinned=True, medium_type=("SSD",)),
        UpdateInodeEntry(id=directory, pinned=True, ttl=99),
        UpdateInodeEntry(id=inode(namespace, "/a/being written").id, persistence_state=TO_BE_PERSISTED),
        AddMountPointEntry("/d/m", "s3://bucket/x", 77, True, True, (("s3a.accessKeyId", "k"),)),
        UpdateUfsModeEntry("s3://bucket", UfsMode.READ_ONLY),
        PathPropertiesEntry("/a", {"alluxio.user.file.writetype.default": "THROUGH"}),
    )
    return namespace


def test_the_entries_of_a_state_make_the_same_state(namespace: Namespace) -> None:
    """Whatever is forgotten here is lost on the day when the backup is all there is."""
    replica = DictStore()
    tx = replica.begin()
    with furnished(namespace).store.read() as view:
        for number, entry in enumerate(entries_of(view)):
            apply(tx, number, entry)
        tx.commit()
        with replica.read() as other:
            assert [line for line in differences(view, other, 1000) if not line.startswith(NOT_KEPT)] == []


def test_a_change_that_was_under_way_is_no_part_of_a_backup(namespace: Namespace) -> None:
    """Its steps in the storage were done or undone long ago, and the attribute that records it would stay forever."""
    with namespace.batch() as context:
        root = context.tx.get(INODES, 0)
        assert root is not None
        context.emit(intents.entry_of_begin(root, 5, b"x"))
    with namespace.store.read() as view:
        entries = list(entries_of(view))
    assert not any(key.startswith(intents.PREFIX) for entry in entries for key in getattr(entry, "xattr", None) or ())
    namespace.emit(intents.entry_of_end(root, 5))


# --- restoring -----------------------------------------------------------------------------------------------------


@pytest.fixture(autouse=True)
def _no_leases(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(restore, "LEASE_S", 0)


async def test_a_restore_outlasts_the_old_leases(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Workers would answer for files of the discarded namespace while the restored one is served."""
    monkeypatch.setattr(restore, "LEASE_S", 0.6)
    disk, began_s = Disk(**{SOURCE: str(backup_of(Namespace(), tmp_path / "b.gz"))}), time.monotonic()
    async with disk.master():
        assert time.monotonic() > began_s + 0.5


def written(path: Path, entries: Iterable[Entry]) -> Path:
    with path.open("wb") as file:
        writer = BackupWriter(file.write)
        for entry in entries:
            writer.add(entry)
        writer.finish()
    return path


def backup_of(namespace: Namespace, path: Path) -> Path:
    with namespace.store.read() as view:
        return written(path, entries_of(view))


@pytest.fixture
def backup(tmp_path: Path) -> Path:
    namespace = Namespace()
    for number in range(1200):  # some batches
        namespace.file(f"/many/{number:04}")
    return backup_of(furnished(namespace), tmp_path / "b.gz")


def disk_for(source: object) -> Disk:
    return Disk(**{SOURCE.replace(".", "__"): str(source)})


async def test_a_new_master_begins_with_the_backup(backup: Path) -> None:
    disk = disk_for(backup)
    async with disk.master() as harness:
        assert harness.master.cluster_id() == "cluster-1"
        status = harness.master.file_system
        with status.view() as context:
            assert "/d/m" in context.mounts.mounts
            assert intents.RESTORING not in (context.tx.get(INODES, 0).xattr or {})
    disk.check()
    entry_count = len(disk.log)
    async with disk.master():
        """The next start finds a namespace, and leaves it alone."""
    assert len(disk.log) < entry_count + 5


async def test_a_restored_namespace_is_still_compared_after_a_restart(tmp_path: Path) -> None:
    """Files that were replaced after the backup would keep their old length for good."""
    before = Disk()
    async with before.master() as harness:
        await before.ufs.put("/data/f", b"1")
        await harness.status("/f")
    with before.store.read() as view:
        disk = disk_for(written(tmp_path / "b.gz", entries_of(view)))
    async with disk.master():
        await disk.ufs.put("/data/f", b"22")
    async with disk.master() as harness:
        assert (await harness.status("/f")).length == 2


async def test_new_files_never_get_the_ids_of_files_made_after_the_backup(backup: Path) -> None:
    """Workers may still hold blocks of those, and would serve them as the new file's content."""
    disk = disk_for(backup)
    async with disk.master() as harness:
        made_later = await harness.master.file_system.write(
            None, lambda context: context.ids.file(context.tx, context.emit)
        )
    assert made_later >> 24 > 1 << 28


async def reserved(harness: Harness, count: int) -> list[range]:
    """Allocate so many ranges of containers, as for workers."""
    return await harness.master.file_system.write(
        None, lambda context: [context.ids.containers(context.tx, context.emit, RANGE_CONTAINERS) for _ in range(count)]
    )


@pytest.mark.parametrize("way", ["backup", "forced quorum"])
async def test_no_id_is_reused_after_workers_have_used_a_billion(tmp_path: Path, way: str) -> None:
    """That takes them less than a day. A new file would show the bytes of an object that one of them has cached."""
    lost, mark = Disk(), JournalFolder(tmp_path).forced_mark
    async with lost.master() as harness:
        if way == "backup":
            with lost.store.read() as view:
                disk = disk_for(written(tmp_path / "b.gz", entries_of(view)))
        else:
            disk = Disk(alluxio__master__journal__folder=str(tmp_path))
            disk.log = list(lost.log)
            mark.parent.mkdir(parents=True)
            mark.touch()
        used = await reserved(harness, 4 * SKIPPED_CONTAINERS // RANGE_CONTAINERS)
    async with leasing(disk) as (harness, (holder,)):
        early = await reserved(harness, 30)
        assert not any(old.start < early[-1].stop and early[0].start < old.stop for old in used)
        assert not mark.exists()

        ledger, stock = harness.master.recalls.ledger, OpenResponse(leases=[{"top": "/"}], containers=used[-1][:9])
        holder.renewals.catalog.take_leases(stock, 0, 0.0)
        harness.master.recalls.end(holder.renewals.last.holder)  # so it comes as a stranger, as after a recovery
        await until(lambda: ledger.loans)
        assert (await reserved(harness, 1))[0].start > used[-1].stop


async def test_a_restore_that_was_interrupted_begins_again(backup: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A leader that dies halfway must not leave half a namespace to the next one."""
    monkeypatch.setattr(restore.random, "choice", min)
    disk = disk_for(backup)
    async with disk.master(leads=False) as harness:
        harness.journal.lead()
        await harness.journal.hold_after(3)
        harness.journal.lose()
        assert not harness.master.is_serving
    async with disk.master():
        pass
    disk.check()
    whole = disk_for(backup)
    async with whole.master():
        pass
    with disk.store.read() as view, whole.store.read() as other:
        assert [line for line in differences(view, other, 1000) if not line.startswith(NOT_KEPT)] == []


async def refusal(disk: Disk) -> BaseException:
    """Return why a master that leads ends."""
    async with disk.master(leads=False) as harness:
        harness.journal.lead()
        await until(lambda: harness.fatal)
        (reason,) = harness.fatal
        harness.fatal.clear()
        assert not harness.master.is_serving
        assert isinstance(reason, AlluxioError)
        return reason


async def test_half_a_backup_is_never_served(backup: Path) -> None:
    """The next leader may be a host without the property: it must say so, not go on with the part that is there."""
    disk = disk_for(backup)
    async with disk.master(leads=False) as harness:
        harness.journal.lead()
        await harness.journal.hold_after(3)
        harness.journal.lose()
    with disk.store.read() as view, pytest.raises(FailedPrecondition, match="is restoring"):
        next(entries_of(view))  # nor is it a backup
    del disk.properties[SOURCE]
    assert f"{SOURCE} is not set here" in str(await refusal(disk))


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        pytest.param(lambda path: path.unlink(), "There is no backup", id="missing"),
        pytest.param(lambda path: path.write_bytes(path.read_bytes()[:-5]), "ends too early", id="cut off"),
        pytest.param(lambda path: path.write_bytes(b"text"), "not a backup", id="another file"),
    ],
)
async def test_an_unusable_backup_ends_the_master_and_leaves_the_journal_empty(backup: Path, damage, message) -> None:  # type: ignore[no-untyped-def]
    """A master that served an empty namespace instead would let jobs write into it."""
    damage(backup)
    disk = disk_for(backup)
    assert message in str(await refusal(disk))
    with disk.store.read() as view:
        assert list(view.scan(INODES)) == []


async def test_the_backup_of_another_user_is_refused(tmp_path: Path) -> None:
    namespace = Namespace()
    namespace.emit(UpdateInodeEntry(id=0, owner="alluxio"))
    disk = disk_for(backup_of(namespace, tmp_path / "b.gz"))
    assert "Start the masters as alluxio" in str(await refusal(disk))


async def test_a_backup_comes_from_an_under_storage_too(backup: Path, tmp_path: Path) -> None:
    disk = Disk(alluxio__master__metastore__dir=str(tmp_path))
    await disk.ufs.make_directory("/data")
    await disk.ufs.put("/backups/b.gz", backup.read_bytes())
    disk.properties[SOURCE] = f"mem://{disk.bucket}/backups/b.gz"
    async with disk.master() as harness:
        assert harness.master.cluster_id() == "cluster-1"
