"""The calls that a leader has not answered, and what they wait for: the first question when a job hangs."""

from __future__ import annotations

import asyncio

from pyalluxio.master.rpc.calls_under_way import SLOW_S, CallsUnderWay
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen import job_master_pb2 as jobs
from pyalluxio.wire.methods import method
from tests.support.master.block_master_fakes import CALL
from tests.support.master.master_harness import OWNER
from tests.support.master.served_calls import serving
from tests.support.waiting import until


async def test_a_change_that_waits_for_the_quorum() -> None:
    async with serving() as (cluster, served):
        known = cluster.master.calls.under_way
        cluster.journal.leases = False
        asked = served.begin("GetStatus", messages.GetStatusPRequest(path="/d"))
        await until(lambda: bool(cluster.journal.rounds))
        (call,) = known.longest(10)
        assert (call.rpc, call.path, call.user) == ("GetStatus", "/d", OWNER)
        assert call.waits_for == "a majority of the masters to confirm who leads"
        await cluster.journal.end_rounds(asked)
        assert not known.by_task


async def test_a_change_of_a_locked_path() -> None:
    async with serving() as (cluster, served):
        known = cluster.master.calls.under_way
        async with cluster.master.file_system.locks.hold(("/d",), 10.0):
            asked = served.begin("Remove", messages.DeletePRequest(path="/d/f"))
            await until(lambda: [call.waits_for for call in known.longest(10)] == ["another change of the same path"])
        await asked


async def test_slow_calls_are_remembered() -> None:
    async with serving() as (cluster, served):
        known = cluster.master.calls.under_way
        now_s = [0.0]
        known.monotonic_s = lambda: now_s[0]
        for took_s in (SLOW_S / 2, SLOW_S * 2):
            async with cluster.master.file_system.locks.hold(("/d",), 10.0):
                asked = served.begin("Remove", messages.DeletePRequest(path="/d/f"))
                await until(lambda: bool(known.by_task))
                now_s[0] += took_s
            await asyncio.gather(asked, return_exceptions=True)
        assert [(call.path, call.took_s) for call in known.slow] == [("/d/f", SLOW_S * 2)]


async def test_replies_that_are_held_back_are_not_slow() -> None:
    """One official `distributedCp` of an hour would push all slow calls out of the list."""
    now_s = 0.0
    calls = CallsUnderWay(lambda: now_s)
    for name in ("GetCmdStatus", "ListAll"):
        task = calls.enter(method("alluxio.grpc.job.JobMasterClientService", name), jobs.ListAllPRequest(), CALL)
        now_s += 2 * SLOW_S
        calls.leave(task)
    assert [call.rpc for call in calls.slow] == ["ListAll"]
