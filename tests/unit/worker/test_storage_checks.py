"""When a worker blames its own credentials. A wrong verdict fails reads, or makes clients retry a refusal."""

from __future__ import annotations

import asyncio
import gc
import weakref
from collections.abc import AsyncIterator
from contextlib import suppress

import pytest

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import AlluxioError, NoLeader, UfsAccessDenied, UfsError, WorkerOutOfUse, refusal_in
from pyalluxio.worker.ufs import storage_checks
from pyalluxio.worker.ufs.ufs_mounts import MountInfo, UfsMounts
from tests.support.waiting import until

MOUNT_ID = 7
DENIED = UfsAccessDenied("S3 denies access to lake.")


class World(UfsMounts):
    """The mounts of a worker whose storage, master and peers answer as the test says."""

    def __init__(self) -> None:
        super().__init__(self._record, others=self)
        self.fault: AlluxioError | None = None
        self.are_others_accepted = self.is_mounted = True
        self.probe_count = 0

    async def _record(self, mount_id: int) -> MountInfo:
        return MountInfo("s3://lake" if self.is_mounted else "", {})

    async def probe(self, mount_id: int) -> AlluxioError | None:
        self.probe_count += 1
        return self.fault

    async def is_any_accepted(self, mount_id: int) -> bool:
        return self.are_others_accepted

    def report_soon(self) -> None:
        pass

    async def request(self, error: AlluxioError | None) -> None:
        async with self.using(MOUNT_ID):
            if error is not None:
                raise error

    async def until_faults(self, count: int) -> None:
        await until(lambda: len(self.checks.faults()) == count)


@pytest.fixture
async def world(monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[World]:
    monkeypatch.setattr(storage_checks, "PAUSES", RetryPolicy.endless(1, 1))
    monkeypatch.setattr(storage_checks, "SUSPICION_S", 0.001)
    monkeypatch.setattr(storage_checks, "RESULT_KEPT_S", 0)
    yield (world := World())
    await world.close()


async def test_a_refusal_is_final_unless_the_folder_is_refused_and_another_worker_is_not(world: World) -> None:
    with pytest.raises(UfsAccessDenied):
        await world.request(DENIED)
    assert not world.checks.faults()
    world.fault, world.are_others_accepted = DENIED, False
    with pytest.raises(UfsAccessDenied):
        await world.request(DENIED)
    assert [(fault.isRefusal, fault.isOutOfUse) for fault in world.checks.faults()] == [(True, False)]


async def test_refused_requests_share_a_probe_and_later_ones_are_not_sent(world: World, monkeypatch) -> None:
    monkeypatch.setattr(storage_checks, "RESULT_KEPT_S", 3600)
    world.fault = DENIED
    errors = await asyncio.gather(*(world.request(DENIED) for _ in range(100)), return_exceptions=True)
    assert {type(error) for error in errors} == {WorkerOutOfUse} and world.probe_count == 1
    assert refusal_in(str(errors[0])) is None, "the leader would give up a persist"
    with pytest.raises(WorkerOutOfUse):
        await world.request(None)


async def test_another_worker_gets_no_earlier_success(world: World, monkeypatch) -> None:
    """When the keys of all have just ended, it would blame its own, and `status` would name the wrong cause."""
    monkeypatch.setattr(storage_checks, "RESULT_KEPT_S", 3600)
    assert await world.checks.check(MOUNT_ID) == ""
    world.fault = DENIED
    assert "denies access" in await world.checks.check(MOUNT_ID)


async def test_a_check_does_not_vouch_for_later_requests(world: World, monkeypatch) -> None:
    """Keys that are revoked just after a check would fail a job, although other workers could stand in."""
    monkeypatch.setattr(storage_checks, "RESULT_KEPT_S", 3600)
    assert await world.checks.check(MOUNT_ID) == ""
    world.fault = DENIED
    with pytest.raises(WorkerOutOfUse):
        await world.request(DENIED)


async def test_the_result_of_a_probe_does_not_keep_its_error(world: World) -> None:
    """The last one stays for good, and an error refers to the connection of its request."""
    world.fault = UfsError("S3 cannot be reached.")
    assert await world.checks.check(MOUNT_ID) == "S3 cannot be reached."
    error, world.fault = weakref.ref(world.fault), None
    gc.collect()
    assert error() is None


@pytest.mark.parametrize("end", ["repair", "unmount"])
async def test_a_fault_ends_by_itself(world: World, end: str) -> None:
    world.fault = DENIED
    with pytest.raises(WorkerOutOfUse):
        await world.request(DENIED)
    world.fault, world.is_mounted = (None, True) if end == "repair" else (DENIED, False)
    await world.until_faults(0)
    await world.request(None)


async def test_keys_that_may_read_but_not_list_are_no_lasting_fault(world: World) -> None:
    world.fault, world.are_others_accepted = DENIED, False
    with pytest.raises(UfsAccessDenied):
        await world.request(DENIED)
    await world.request(None)
    await world.until_faults(0)


async def test_a_worker_that_may_read_but_not_list_returns_to_use(world: World) -> None:
    """One denied object would take it out of use for good, if another worker may list."""
    world.fault = DENIED
    with pytest.raises(WorkerOutOfUse):
        await world.request(DENIED)
    async with world.reading(MOUNT_ID):
        pass
    await world.until_faults(0)
    await world.request(None)


async def test_an_outage_is_reported_but_takes_no_worker_out_of_use(world: World) -> None:
    world.fault = UfsError("S3 cannot be reached.")
    with pytest.raises(UfsError):
        await world.request(world.fault)
    await world.until_faults(1)
    assert world.probe_count >= 2
    await world.request(None)


async def test_a_failure_that_passes_or_is_not_of_the_storage_costs_no_probe(world: World) -> None:
    for error in (UfsError("S3 failed."), None, NoLeader("No master leads.", False)):
        with suppress(AlluxioError):
            await world.request(error)
    await world.checks._tasks.wait(30)
    assert world.probe_count == 0
