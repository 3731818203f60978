"""No listing shows a file that is to replace another: what dead writers leave must go by itself, but nothing else."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import AccessDenied, DirectoryNotEmpty, FileDoesNotExist
from pyalluxio.master.ops.live_writers import SILENT_MS, TAKEOVER_MS
from pyalluxio.master.persist import given_up_files
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.server.handlers import Call
from tests.support.master.master_harness import OWNER, Disk, Harness, eventually
from tests.support.master.overwrites import overwrite, take_place
from tests.support.waiting import until_answered

MINUTE_MS = 60_000


@pytest.fixture(autouse=True)
def _soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(given_up_files, "LOOK_INTERVAL_S", 0.01)
    monkeypatch.setattr(given_up_files, "RETRIES", RetryPolicy.endless(1, 60_000))


async def written_beside(cluster: Harness, path: str = "/d/f", **options: Any) -> Any:
    """Let a Python client begin to overwrite a file."""
    await cluster.create(path, **options)
    return await overwrite(cluster, path, **options)


async def renew(cluster: Harness, path: str, file_id: int, user: str = OWNER) -> None:
    options = messages.SetAttributePOptions(writtenFileId=file_id)
    options.commonOptions.ttl = 1  # what official masters heed
    await cluster.call("set_attribute", messages.SetAttributePRequest(path=path, options=options), user)


async def rest_ms(cluster: Harness, info: Any) -> int:
    found = await cluster.status(info.path, load=messages.NEVER)
    return int(found.creationTimeMs + found.ttl - cluster.clock.ms)


async def is_gone(cluster: Harness, path: str) -> bool:
    return not await cluster.exists(path, load=messages.NEVER)


async def test_what_a_dead_writer_leaves_is_gone_within_minutes() -> None:
    """Its blocks filled a worker for a day, and users had to delete files that they cannot see."""
    disk = Disk()
    async with disk.master() as cluster:
        new = await written_beside(cluster)
        worker = await cluster.worker()
        block_id = await cluster.block(new.path, worker, 5)
        cluster.clock.ms += SILENT_MS
        await until_answered(lambda: is_gone(cluster, new.path))
        assert await cluster.exists("/d/f")
        assert cluster.master.block_master.metadata.block_length(block_id) is None
    disk.check()


async def test_a_writer_that_renews_lives_for_hours() -> None:
    async with Disk().master() as cluster:
        new = await written_beside(cluster)
        other = await written_beside(cluster, "/d/dead")
        for _ in range(30):
            cluster.clock.ms += SILENT_MS - MINUTE_MS
            await renew(cluster, new.path, new.fileId)
            assert await rest_ms(cluster, new) == SILENT_MS
        await until_answered(lambda: is_gone(cluster, other.path))
        await cluster.complete(new.path, fileId=new.fileId)
        await renew(cluster, new.path, new.fileId)  # its rename may have to wait for a leader
        await take_place(cluster, new.path, "/d/f")
        found = await cluster.status("/d/f")
        assert (found.fileId, found.ttl) == (new.fileId, -1)


async def test_a_read_only_file_is_renewed_by_its_owner() -> None:
    """The mode is that of the finished file; it does not restrict its writer."""
    async with Disk().master() as cluster:
        await cluster.mkdir("/ann", mode=0o777)
        await cluster.create("/ann/f", user="ann")
        new = await overwrite(cluster, "/ann/f", user="ann")
        await cluster.set(new.path, mode=0o444)
        cluster.clock.ms += MINUTE_MS
        with pytest.raises(AccessDenied):
            await renew(cluster, new.path, new.fileId, "bob")
        await renew(cluster, new.path, new.fileId, "ann")
        assert await rest_ms(cluster, new) == SILENT_MS


async def test_a_late_renewal_gives_no_other_file_an_end() -> None:
    """It may arrive after the rename; the complete file must not be deleted ten minutes later."""
    async with Disk().master() as cluster:
        new = await written_beside(cluster)
        await cluster.complete(new.path, fileId=new.fileId)
        await take_place(cluster, new.path, "/d/f")
        for path in (new.path, "/d/f"):
            with pytest.raises(FileDoesNotExist):
                await renew(cluster, path, new.fileId)
        assert (await cluster.status("/d/f")).ttl == -1


async def test_a_worker_that_receives_blocks_renews_for_a_busy_client() -> None:
    """An event loop that computes for an hour between two writes sends no renewals; its connections stay open."""
    async with Disk().master() as cluster:
        new = await written_beside(cluster)
        listed = await cluster.create("/d/g")
        request = messages.GetPinnedFileIdsPRequest(
            askedFileIds=[new.fileId, listed.fileId], writtenFileIds=[new.fileId, listed.fileId]
        )
        for _ in range(30):
            cluster.clock.ms += SILENT_MS - MINUTE_MS
            answer = await cluster.workers.get_pinned_file_ids(request, Call(Identity(OWNER, OWNER)))
            assert [*answer.unfinishedFileIds] == [new.fileId, listed.fileId]
            assert await rest_ms(cluster, new) == SILENT_MS
        assert (await cluster.status("/d/g")).ttl == -1


async def test_a_new_leader_gives_writers_time_to_find_it() -> None:
    """No master led for an hour, so writers could not renew."""
    disk = Disk()
    async with disk.master() as cluster:
        new = await written_beside(cluster)
    disk.clock.ms += 60 * MINUTE_MS
    async with disk.master() as cluster:
        await eventually(lambda: rest_ms(cluster, new), TAKEOVER_MS)
        cluster.clock.ms += TAKEOVER_MS
        await until_answered(lambda: is_gone(cluster, new.path))


async def test_a_directory_with_a_live_writer_says_so() -> None:
    """It looks empty: the message has to name what is in it."""
    async with Disk().master() as cluster:
        await written_beside(cluster)
        await cluster.delete("/d/f")
        with pytest.raises(DirectoryNotEmpty, match=r"/d/f is being written"):
            await cluster.delete("/d")
