"""What a batch of a copy or move must not lose or damage, against a master in the same process."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

import pytest

from pyalluxio.client.copy import batch_copy, file_copy
from pyalluxio.client.copy.batch_copy import Batch, Failed, Order, Wanted
from pyalluxio.errors import Aborted, Status
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from tests.support.client.master_in_process import Files, copy_to_cluster
from tests.support.client.small_cluster import BLOCK, CHUNK, small_cluster
from tests.support.master.master_harness import DAY_MS, Disk, Harness

COPY, MOVE = Order("job-1", overwrites=True), Order("job-2", overwrites=True, moves=True)


@pytest.fixture
async def cluster(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Harness]:
    """A master with a second mount, /archive."""
    monkeypatch.setattr(batch_copy, "copy_to_cluster", copy_to_cluster)
    async with Disk().master() as cluster:
        await cluster.new_mount("/archive")
        yield cluster


async def carry_out(cluster: Harness, order: Order, *wanted: Wanted, **properties: str) -> list[Failed]:
    return await Batch(Files(cluster, **properties), order).copy(wanted)


def file(source: str, target: str) -> Wanted:
    return Wanted(1, source, target)


def last(source: str, target: str) -> Wanted:
    return Wanted(1, source, target, is_last=True)


# --- attributes ----------------------------------------------------------------------------------------------------


async def test_a_copy_leaves_the_attributes_of_its_directory_alone(cluster: Harness) -> None:
    """The mark of the job took their place, for example that of the tags of a bucket."""
    await cluster.through_file("/a/f")
    await cluster.mkdir("/archive/a", xattr={"tag": b"1"})
    assert await carry_out(cluster, COPY, file("/a/f", "/archive/a/f")) == []
    assert dict((await cluster.status("/archive/a")).xattr) == {"tag": b"1"}


async def test_a_moved_file_keeps_its_attributes_and_its_time_to_live(cluster: Harness) -> None:
    await cluster.through_file("/a/f", xattr={"tag": b"1"}, xattrPropStrat=pb.LEAF_NODE)
    await cluster.set("/a/f", ttl=DAY_MS)
    assert await carry_out(cluster, MOVE, file("/a/f", "/archive/a/f")) == []
    moved = await cluster.status("/archive/a/f")
    assert (moved.xattr["tag"], moved.ttl) == (b"1", DAY_MS)
    assert not await cluster.exists("/a/f")


# --- the last step of a move ---------------------------------------------------------------------------------------


async def test_a_directory_stays_if_a_file_is_in_its_place(cluster: Harness) -> None:
    """The directory was deleted, and the file got its mode, so that others could read it."""
    await cluster.mkdir("/a/d")
    await cluster.create("/archive/a/d")
    await cluster.complete("/archive/a/d")
    await cluster.set("/archive/a/d", mode=0o600)
    (failed,) = await carry_out(cluster, MOVE, last("/a", "/archive/a"))
    assert failed.reason == "/a/d was not moved: /archive/a/d is a file."
    assert await cluster.exists("/a/d")
    assert (await cluster.status("/archive/a/d")).mode == 0o600


async def test_a_directory_that_appears_during_a_move_is_moved(cluster: Harness) -> None:
    await cluster.mkdir("/a/d", mode=0o750)
    assert await carry_out(cluster, MOVE, last("/a", "/archive/a")) == []
    assert (await cluster.status("/archive/a/d")).mode == 0o750
    assert not await cluster.exists("/a")


async def test_a_directory_that_existed_keeps_its_mode(cluster: Harness) -> None:
    """A shared folder became private when files were moved into it; users who do not own it got an error."""
    await cluster.mkdir("/a", mode=0o700)
    await cluster.mkdir("/archive/shared", mode=0o777)
    cluster.clock.ms += 1000
    order = MOVE._replace(began_ms=cluster.clock.ms)
    wanted = Wanted(1, "/a/new", "/archive/shared/new", is_directory=True)
    await cluster.mkdir("/a/new", mode=0o750)
    assert await carry_out(cluster, order, wanted) == []
    assert await carry_out(cluster, order, last("/a", "/archive/shared")) == []
    assert (await cluster.status("/archive/shared")).mode == 0o777
    assert (await cluster.status("/archive/shared/new")).mode == 0o750


async def test_files_of_other_programs_stay(cluster: Harness) -> None:
    """Many clusters delete without looking into the storage, which is faster; a move must look."""
    await cluster.through_file("/a/f")
    assert await carry_out(cluster, MOVE, file("/a/f", "/archive/a/f")) == []
    await cluster.names("/a")
    await cluster.ufs.put("/data/a/new", b"1")
    (failed,) = await carry_out(cluster, MOVE, last("/a", "/archive/a"), alluxio__user__file__delete__unchecked="true")
    assert "has files unknown here" in failed.reason
    assert "/data/a/new" in cluster.ufs.paths()


async def test_a_mount_point_that_appears_during_a_move_stays(cluster: Harness) -> None:
    await cluster.mkdir("/a")
    await cluster.new_mount("/a/mounted")
    (failed,) = await carry_out(cluster, MOVE, last("/a", "/archive/a"))
    assert failed.reason.startswith("/a/mounted appeared")
    assert (await cluster.status("/a/mounted")).mountPoint


# --- several attempts ----------------------------------------------------------------------------------------------


async def test_another_attempt_may_delete_the_source_first(cluster: Harness) -> None:
    """The master repeats a batch if its worker does not answer, which may still be working."""
    await cluster.through_file("/a/f")
    files = Files(cluster)
    delete = files.delete

    async def delete_twice(path: Any, **options: Any) -> None:
        await delete(path, **options)
        await delete(path, **options)

    files.delete = delete_twice  # type: ignore[method-assign]
    assert await Batch(files, MOVE).copy([file("/a/f", "/archive/f")]) == []


@pytest.mark.parametrize("order", [COPY, MOVE])
async def test_a_late_attempt_does_not_replace_newer_files(
    cluster: Harness, order: Order, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A worker may stand still for a minute; meanwhile the job has ended, and a user has changed the copy."""
    await cluster.through_file("/a/f")
    new_ids: list[int] = []

    async def slowly(*arguments: Any, **wanted: Any) -> None:
        *rest, before_end = arguments

        async def later() -> None:
            monkeypatch.setattr(batch_copy, "copy_to_cluster", copy_to_cluster)
            assert await carry_out(cluster, order, file("/a/f", "/archive/f")) == []
            new = await cluster.create("/archive/f", overwrite=True)
            await cluster.complete("/archive/f")
            new_ids.append(new.fileId)
            await before_end()

        await copy_to_cluster(*rest, later, **wanted)

    monkeypatch.setattr(batch_copy, "copy_to_cluster", slowly)
    (failed,) = await carry_out(cluster, order, file("/a/f", "/archive/f"))
    assert (failed.status, failed.is_retryable) == (Status.ABORTED, True)
    assert [(await cluster.status("/archive/f")).fileId] == new_ids


@pytest.mark.parametrize("order", [COPY, MOVE])
async def test_a_mixture_of_two_versions_never_gets_the_path(
    cluster: Harness, order: Order, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Large files are read in steps, and another program may replace the object in between."""
    monkeypatch.setattr(batch_copy, "BUFFER_BYTES", 4)
    await cluster.through_file("/a/f")
    assert await carry_out(cluster, Order("earlier"), file("/a/f", "/archive/f")) == []
    old = await cluster.status("/archive/f")

    async def while_it_changes(*arguments: Any, **wanted: Any) -> None:
        monkeypatch.setattr(batch_copy, "copy_to_cluster", copy_to_cluster)
        await cluster.ufs.put("/data/a/f", b"a newer version")
        await copy_to_cluster(*arguments, **wanted)

    monkeypatch.setattr(batch_copy, "copy_to_cluster", while_it_changes)
    (failed,) = await carry_out(cluster, order, file("/a/f", "/archive/f"))
    assert (failed.status, failed.is_retryable) == (Status.ABORTED, True)
    assert (await cluster.status("/archive/f")).fileId == old.fileId
    assert await carry_out(cluster, order, file("/a/f", "/archive/f")) == []
    assert (await cluster.status("/archive/f")).length == len(b"a newer version")


# --- content -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("length", [0, 3 * BLOCK + 1])
async def test_a_copy_that_is_refused_at_the_end_leaves_nothing(length: int) -> None:
    async def refuse() -> None:
        raise Aborted("The target has changed.")

    async with small_cluster() as small:
        files = small.fs
        await files.write_bytes("/f", bytes(length), write_type="MUST_CACHE")
        async with await files.open_file("/f") as reader:
            arguments = files, file_copy.ClusterFile(reader, CHUNK), "/copy"
            with pytest.raises(Aborted):
                await file_copy.copy_to_cluster(*arguments, refuse, write_type="MUST_CACHE")
            assert not await files.exists("/copy")
            await file_copy.copy_to_cluster(*arguments, write_type="MUST_CACHE")
        assert await files.read_bytes("/copy") == bytes(length)
