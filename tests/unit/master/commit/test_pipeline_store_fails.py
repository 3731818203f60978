"""The write path when its store cannot be written: committed changes are kept, and callers get no wrong answers."""

from __future__ import annotations

import asyncio

import pytest

from pyalluxio.errors import InvariantViolated, NotLeader
from pyalluxio.journal.node import Role
from pyalluxio.master.commit.applied import write_applied
from pyalluxio.master.state.tx import BLOCKS
from tests.support.master.dict_store import DictTx
from tests.support.master.pipeline_harness import Cluster, ScriptedStore, add, look, settle
from tests.support.waiting import until


async def test_store_that_cannot_commit_ends_the_leadership_and_not_the_process() -> None:
    """The entry is in the journal: it is applied as on a standby once there is room, and its caller learns that."""
    cluster = Cluster()
    cluster.lead()
    call = asyncio.ensure_future(cluster.pipeline.submit(add(4)))
    await settle()
    queued = asyncio.ensure_future(cluster.pipeline.submit(add(5)))
    await settle()
    cluster.store.fails = "commit"
    cluster.journal.commit()
    await settle()
    assert not call.done()
    with pytest.raises(NotLeader, match="/full.*free space"):
        await queued
    assert (cluster.pipeline.is_leading, cluster.length(4), cluster.journal.applied_to) == (False, None, 0)
    with pytest.raises(NotLeader, match="/full"):
        await cluster.pipeline.submit(add(6))
    assert len(cluster.journal.told) == 1
    assert "/full" in cluster.journal.told[0]
    cluster.role(Role.FOLLOWER, 2)
    cluster.store.fails = None
    assert await call == "added 4"
    assert (cluster.length(4), cluster.journal.applied_to, cluster.commits) == (7, 1, [False])
    assert cluster.journal.told[1:] == [""]
    assert not cluster.pipeline.is_leading
    cluster.lead(3)
    again = asyncio.ensure_future(cluster.pipeline.submit(add(6)))
    await settle()
    cluster.journal.commit(3)
    assert await again == "added 6"
    assert cluster.fatal == []


async def test_only_master_serves_again_when_its_store_can_be_written() -> None:
    """It has no other master to hand over to, and needs no new election."""
    leading: list[bool] = []
    cluster = Cluster(on_leading=leading.append)
    cluster.lead()
    call = asyncio.ensure_future(cluster.pipeline.submit(add(4)))
    await settle()
    cluster.store.fails = "commit"
    cluster.journal.commit()
    await settle()
    assert leading == [True, False]
    cluster.store.fails = None
    assert await call == "added 4"
    assert leading == [True, False, True]
    again = asyncio.ensure_future(cluster.pipeline.submit(add(6)))
    await settle()
    cluster.journal.commit()
    assert await again == "added 6"
    assert cluster.fatal == []


async def test_fence_ends_with_the_leadership_although_the_term_goes_on() -> None:
    """Another leader completes what the journal contains by then: two at one change would leave half of it."""
    cluster = Cluster()
    cluster.lead()
    fence = cluster.pipeline.fence()
    fence.check()
    cluster.store.fails = "begin"
    with pytest.raises(NotLeader):
        await cluster.pipeline.submit(add(4))
    cluster.store.fails = None
    await until(lambda: cluster.pipeline.is_leading)
    with pytest.raises(NotLeader, match="has regained it"):
        fence.check()
    cluster.pipeline.fence().check()


async def test_callers_of_an_entry_that_cannot_be_applied_do_not_wait_for_ever() -> None:
    cluster = Cluster(outcome_wait_s=0.0)
    cluster.lead()
    call = asyncio.ensure_future(cluster.pipeline.submit(add(4)))
    await settle()
    cluster.store.fails = "commit"
    cluster.journal.commit()
    with pytest.raises(NotLeader, match="/full"):
        await call
    assert cluster.length(4) is None
    cluster.store.fails = None
    await until(lambda: cluster.length(4) == 7)


@pytest.mark.parametrize("step", ["begin", "put"])
async def test_store_that_fails_before_the_proposal_fails_the_batch(step: str) -> None:
    """Nothing is in the journal: the callers go to the next leader, and nothing is half done here."""
    cluster = Cluster()
    cluster.lead()
    before = asyncio.ensure_future(cluster.pipeline.submit(look(1)))
    calls = [asyncio.ensure_future(cluster.pipeline.submit(add(number))) for number in (1, 2)]
    cluster.store.fails = step
    await settle()
    for call in calls:
        with pytest.raises(NotLeader, match="/full"):
            await call
    assert before.done()
    assert (cluster.journal.pending, cluster.length(1), cluster.pipeline.is_leading) == ([], None, False)
    cluster.store.fails = None
    await until(lambda: cluster.pipeline.is_leading)
    again = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    await settle()
    cluster.journal.commit()
    assert await again == "added 1"
    assert cluster.fatal == []


async def test_standby_whose_store_fails_applies_everything_in_order_later() -> None:
    """What is delivered meanwhile waits; nothing may be applied before what could not be."""
    leader, standby = Cluster(), Cluster()
    leader.lead()
    for number in (7, 8, 9):
        call = asyncio.ensure_future(leader.pipeline.submit(add(number)))
        await settle()
        leader.journal.commit()
        await call
    standby.role(Role.FOLLOWER, 1)
    standby.store.fails = "commit"
    for entry in leader.journal.log:
        standby.journal.deliver(entry.kind, entry.term, entry.data)
    assert [standby.length(number) for number in (7, 8, 9)] == [None, None, None]
    assert standby.journal.applied_to == 0
    standby.store.fails = None
    await until(lambda: standby.journal.applied_to == 3)
    assert [standby.length(number) for number in (7, 8, 9)] == [7, 7, 7]
    assert (standby.fatal, standby.journal.told[-1]) == ([], "")


async def test_snapshot_in_place_of_a_store_that_failed_answers_the_batch() -> None:
    """Otherwise the batch would stay in progress forever, and no other one could begin."""
    cluster = Cluster()
    cluster.lead()
    call = asyncio.ensure_future(cluster.pipeline.submit(add(4)))
    await settle()
    cluster.store.fails = "commit"
    cluster.journal.commit()
    cluster.role(Role.FOLLOWER, 2)
    cluster.store = cluster.pipeline._store = ScriptedStore()
    tx = cluster.store.begin()
    tx.put(BLOCKS, 4, 7)
    write_applied(tx, cluster.journal.log[1])
    tx.commit()
    cluster.pipeline.restored()
    assert await call == "added 4"
    await until(lambda: cluster.journal.told[-1] == "")
    cluster.lead(3)
    again = asyncio.ensure_future(cluster.pipeline.submit(add(6)))
    await settle()
    cluster.journal.commit(3)
    assert await again == "added 6"


async def test_broken_invariant_on_a_store_that_failed_stops_the_master() -> None:
    """Only a disk may pass; a mistake of ours is none the better for trying again."""
    cluster = Cluster()
    cluster.lead()
    call = asyncio.ensure_future(cluster.pipeline.submit(add(4)))
    await settle()
    cluster.store.fails = "commit"
    cluster.journal.commit()
    cluster.store.fails = None

    def broken() -> DictTx:
        raise InvariantViolated("broken")

    cluster.store.begin = broken  # type: ignore[method-assign]
    await until(lambda: bool(cluster.fatal))
    assert isinstance(cluster.fatal[0], InvariantViolated)
    call.cancel()
