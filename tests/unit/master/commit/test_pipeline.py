"""The write path against a journal whose every step the test decides."""

from __future__ import annotations

import asyncio
import itertools
from collections.abc import Generator
from typing import Any

import pytest

from pyalluxio.errors import Busy, DiskFull, FileDoesNotExist, Internal, InvariantViolated, NotLeader
from pyalluxio.ids import Index, Term
from pyalluxio.journal import codec
from pyalluxio.journal.entries import BlockInfoEntry, JobProgressEntry
from pyalluxio.journal.node import CommittedEntry, EntryKind, LogPosition, Role
from pyalluxio.master.commit import batch as batch_module
from pyalluxio.master.commit.applied import read_applied, read_configuration
from pyalluxio.master.commit.batch import preparing_room
from pyalluxio.master.commit.pipeline import BUSY_QUEUE_LENGTH, Batch
from pyalluxio.raft.messages import Configuration, Peer
from tests.support.master.pipeline_harness import Cluster, add, look, settle
from tests.support.waiting import until


async def test_reply_leaves_after_the_commit() -> None:
    """A reply before the commit would acknowledge a change that a crash can still lose."""
    cluster = Cluster()
    cluster.lead()
    call = asyncio.ensure_future(cluster.pipeline.submit(add(5)))
    await settle()
    assert not call.done()
    assert cluster.length(5) is None
    cluster.journal.commit()
    assert await call == "added 5"
    assert cluster.length(5) == 7
    assert cluster.commits == [True]
    assert (cluster.pipeline.applied_index, cluster.journal.applied_to) == (1, 1)


async def test_calls_that_wait_share_one_entry() -> None:
    """One fsync for each call would cap the cluster at the disk's rate."""
    cluster = Cluster()
    cluster.lead()
    calls = [asyncio.ensure_future(cluster.pipeline.submit(add(block))) for block in range(100)]
    await settle()
    assert len(cluster.journal.pending) == 1
    cluster.journal.commit()
    assert await asyncio.gather(*calls) == [f"added {block}" for block in range(100)]


async def test_later_calls_wait_for_the_batch_under_way() -> None:
    cluster = Cluster()
    cluster.lead()
    first = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    await settle()
    second = asyncio.ensure_future(cluster.pipeline.submit(add(2)))
    await settle()
    assert len(cluster.journal.pending) == 1
    cluster.journal.commit()
    await first
    await settle()
    assert not second.done()
    cluster.journal.commit()
    assert await second == "added 2"


async def test_answer_in_a_clean_transaction_needs_no_commit() -> None:
    cluster = Cluster()
    cluster.lead()
    assert await cluster.pipeline.submit(look(1)) is None
    assert cluster.journal.pending == []


async def test_answer_computed_after_a_change_waits_with_it() -> None:
    """It has seen the uncommitted change: released early, it would show a state that a crash can undo."""
    cluster = Cluster()
    cluster.lead()
    change = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    answer = asyncio.ensure_future(cluster.pipeline.submit(look(1)))

    def fail(batch: Batch) -> None:
        raise FileDoesNotExist.at("/x")

    error = asyncio.ensure_future(cluster.pipeline.submit(fail))
    await settle()
    assert not answer.done()
    assert not error.done()
    cluster.journal.commit()
    await change
    assert await answer == 7
    with pytest.raises(FileDoesNotExist):
        await error


async def test_standby_refuses_and_new_leader_waits_for_its_own_term() -> None:
    """A leader that writes before it applied its predecessor's last entries would number its own wrongly."""
    cluster = Cluster()
    with pytest.raises(NotLeader):
        await cluster.pipeline.submit(add(1))
    cluster.role(Role.LEADER, 3, 1)
    cluster.journal.deliver(EntryKind.METADATA, 2)
    with pytest.raises(NotLeader):
        await cluster.pipeline.submit(add(1))
    cluster.journal.deliver(EntryKind.CONFIGURATION, 3)
    assert cluster.pipeline.is_leading


async def test_standby_applies_what_the_leader_wrote() -> None:
    leader, standby = Cluster(), Cluster()
    leader.lead()
    call = asyncio.ensure_future(leader.pipeline.submit(add(9)))
    await settle()
    leader.journal.commit()
    await call
    for entry in leader.journal.log:
        standby.journal.deliver(entry.kind, entry.term, entry.data)
    assert standby.length(9) == 7
    assert standby.commits == [False]
    assert read_applied(standby.store) == (1, 1)


def log_of(*kinds: EntryKind) -> list[CommittedEntry]:
    """Return entries of these kinds; those with data add the blocks 0, 1, 2 and so on."""
    entries = [CommittedEntry(Term(1), Index(index), kind) for index, kind in enumerate(kinds)]
    for block, entry in enumerate(entry for entry in entries if entry.kind is EntryKind.DATA):
        entry.data = codec.encode_batch([BlockInfoEntry(block, 7)], block)
    return entries


async def test_standby_shares_a_transaction_up_to_a_list_of_members() -> None:
    """A snapshot has the members as of its position: a list must neither be skipped, nor be stored too early."""
    data, metadata, members = EntryKind.DATA, EntryKind.METADATA, Configuration((Peer.at("m:1"),))
    log = log_of(data, metadata, data, metadata, EntryKind.CONFIGURATION, data, data, metadata)
    log[4].configuration = members
    standby = Cluster()
    standby.pipeline.on_committed(log)
    assert [standby.length(block) for block in range(4)] == [7] * 4
    assert standby.commits == [False, False]
    assert (read_applied(standby.store), read_configuration(standby.store)) == ((6, 1), (4, members))
    assert standby.journal.applied_to == 7


async def test_entries_of_a_shared_transaction_that_fails_are_all_applied_later() -> None:
    """None of them is in the store, so none may count as applied."""
    standby = Cluster()
    standby.store.fails = "commit"
    standby.pipeline.on_committed(log_of(EntryKind.DATA, EntryKind.METADATA, EntryKind.DATA))
    assert standby.journal.applied_to == -1
    standby.store.fails = None
    await until(lambda: standby.journal.applied_to == 2)
    assert [standby.length(block) for block in range(2)] == [7, 7]


@pytest.mark.parametrize(("waiting", "proposed"), [(1, 0), (BUSY_QUEUE_LENGTH, 1)], ids=["calm", "busy"])
async def test_a_busy_leader_proposes_before_it_replies(waiting: int, proposed: int) -> None:
    """Otherwise the quorum is idle during all replies of a batch; but a single reply must not wait for other work."""
    cluster = Cluster()
    cluster.lead()

    async def proposed_at_the_reply() -> int:
        await cluster.pipeline.submit(add(0))
        return len(cluster.journal.pending)

    first = asyncio.ensure_future(proposed_at_the_reply())
    await settle()
    others = asyncio.gather(*(cluster.pipeline.submit(add(block + 1)) for block in range(waiting)))
    await settle()
    cluster.journal.commit()
    assert await first == proposed
    await settle()
    cluster.journal.commit()
    await others


async def test_lost_leadership_then_committed_after_all_gives_the_real_reply() -> None:
    """A proposal cannot be withdrawn: the next leader may well commit it, and the caller must not repeat it then."""
    cluster = Cluster()
    cluster.lead()
    call = asyncio.ensure_future(cluster.pipeline.submit(add(4)))
    queued = None
    await settle()
    queued = asyncio.ensure_future(cluster.pipeline.submit(add(5)))
    await settle()
    cluster.role(Role.FOLLOWER, 2)
    with pytest.raises(NotLeader):
        await queued
    assert not call.done()
    cluster.journal.commit(term=1)
    assert await call == "added 4"
    assert cluster.length(4) == 7
    assert cluster.commits == [False]


async def test_lost_leadership_then_overwritten_fails_and_leaves_no_trace() -> None:
    cluster = Cluster()
    cluster.lead()
    call = asyncio.ensure_future(cluster.pipeline.submit(add(4)))
    await settle()
    cluster.role(Role.FOLLOWER, 2)
    _, future = cluster.journal.pending.pop()
    future.set_exception(NotLeader("overwritten"))
    with pytest.raises(NotLeader):
        await call
    assert cluster.length(4) is None
    cluster.lead(3)
    again = asyncio.ensure_future(cluster.pipeline.submit(add(6)))
    await settle()
    cluster.journal.commit(3)
    assert await again == "added 6"


async def test_same_node_elected_again_does_not_take_an_old_entry_for_its_batch() -> None:
    """Committing the new transaction for the old entry would acknowledge changes that are in no log."""
    cluster = Cluster()
    cluster.lead()
    old = asyncio.ensure_future(cluster.pipeline.submit(add(4)))
    await settle()
    data, future = cluster.journal.pending.pop()
    cluster.role(Role.FOLLOWER, 2)
    cluster.role(Role.LEADER, 3, 2)
    cluster.journal.deliver(EntryKind.DATA, 1, data)
    cluster.journal.deliver(EntryKind.CONFIGURATION, 3)
    future.set_result(LogPosition(Term(1), Index(1)))
    assert await old == "added 4"
    new = asyncio.ensure_future(cluster.pipeline.submit(add(5)))
    await settle()
    cluster.journal.commit(3)
    assert await new == "added 5"
    assert cluster.fatal == []


@pytest.mark.parametrize("synchronous", [True, False], ids=["refused", "failed"])
async def test_full_disk_fails_the_batch_and_the_next_one_works(synchronous: bool) -> None:
    cluster = Cluster()
    cluster.lead()
    if synchronous:
        cluster.journal.refuse = DiskFull("full")
    call = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    await settle()
    if not synchronous:
        cluster.journal.pending.pop()[1].set_exception(DiskFull("full"))
    with pytest.raises(DiskFull):
        await call
    cluster.journal.refuse = None
    assert cluster.length(1) is None
    again = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    await settle()
    cluster.journal.commit()
    assert await again == "added 1"


async def test_bug_after_a_change_spoils_only_its_own_operation() -> None:
    """Half an operation must never reach the journal, and the rest of its batch must not fail."""
    cluster = Cluster()
    cluster.lead()

    def bug(batch: Batch) -> None:
        batch.emit(BlockInfoEntry(block_id=66, length=1))
        raise ZeroDivisionError

    before = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    bad = asyncio.ensure_future(cluster.pipeline.submit(bug))
    after = asyncio.ensure_future(cluster.pipeline.submit(add(2)))
    await settle()
    cluster.journal.commit()
    with pytest.raises(Internal):
        await bad
    assert [await before, await after] == ["added 1", "added 2"]
    assert [cluster.length(block) for block in (1, 2, 66)] == [7, 7, None]


async def test_entry_that_fails_halfway_spoils_its_batch(monkeypatch: pytest.MonkeyPatch) -> None:
    """The first entry of an operation may have changed rows before it failed; to commit those splits the members."""
    cluster = Cluster()
    cluster.lead()

    def torn(tx: Any, sequence_number: int, entry: Any) -> list[Any]:
        effects = batch_module.apply_entry(tx, sequence_number, entry)
        if entry.block_id == 66:
            raise ZeroDivisionError
        return effects

    monkeypatch.setattr(batch_module, "apply_entry", batch_module.apply, raising=False)
    monkeypatch.setattr(batch_module, "apply", torn)
    bad = asyncio.ensure_future(cluster.pipeline.submit(add(66)))
    good = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    await settle()
    cluster.journal.commit()
    with pytest.raises(Internal):
        await bad
    assert await good == "added 1"
    assert cluster.length(66) is None


async def test_entry_that_cannot_be_encoded_holds_up_nobody() -> None:
    """Its transaction stayed open, and the leader carried out no further change."""
    cluster = Cluster()
    cluster.lead()
    bad = JobProgressEntry(1, 0, failures=(("/a", "no access to \udcff"),), failure_codes=(7,))
    call = asyncio.ensure_future(cluster.pipeline.submit(lambda batch: batch.emit(bad)))
    await settle()
    with pytest.raises(Internal):
        await call
    again = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    await settle()
    cluster.journal.commit()
    assert await again == "added 1"


async def test_broken_invariant_stops_the_master() -> None:
    cluster = Cluster()
    cluster.lead()

    def broken(batch: Batch) -> None:
        raise InvariantViolated("the tree has two roots")

    call = asyncio.ensure_future(cluster.pipeline.submit(broken))
    await settle()
    assert len(cluster.fatal) == 1
    assert not cluster.pipeline.is_leading
    call.cancel()


async def test_caller_that_gave_up_is_not_served() -> None:
    cluster = Cluster()
    cluster.lead()
    first = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    await settle()
    second = asyncio.ensure_future(cluster.pipeline.submit(add(2)))
    await settle()
    second.cancel()
    await settle()
    cluster.journal.commit()
    await first
    await settle()
    assert cluster.journal.pending == []
    assert cluster.length(2) is None


async def test_long_operation_lets_others_in_between() -> None:
    """A recursive delete of a million files must not stop every other write."""
    cluster = Cluster()
    cluster.lead()

    def long(batch: Batch) -> Generator[None, Batch, str]:
        for block in range(10, 13):
            batch.emit(BlockInfoEntry(block_id=block, length=1))
            batch = yield
        return "done"

    slow = asyncio.ensure_future(cluster.pipeline.submit_long(long))
    await settle()
    quick = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    for _ in range(3):
        await settle()
        cluster.journal.commit()
    assert await quick == "added 1"
    assert await slow == "done"
    assert [cluster.length(block) for block in (10, 11, 12)] == [1, 1, 1]


async def test_cancelled_long_operation_stops_between_chunks() -> None:
    cluster = Cluster()
    cluster.lead()
    chunks: list[int] = []

    def long(batch: Batch) -> Generator[None, Batch, None]:
        for block in range(10):
            chunks.append(block)
            batch.emit(BlockInfoEntry(block_id=block, length=1))
            batch = yield

    slow = asyncio.ensure_future(cluster.pipeline.submit_long(long))
    await settle()
    slow.cancel()
    await settle()
    cluster.journal.commit()
    await settle()
    assert chunks == [0]
    assert cluster.journal.pending == []


async def test_write_below_a_lock_waits_and_others_do_not() -> None:
    cluster = Cluster()
    cluster.lead()
    async with cluster.locks.hold(["/a"], 1) as lock:
        blocked = asyncio.ensure_future(cluster.pipeline.submit(add(1), paths=("/a/b",)))
        free = asyncio.ensure_future(cluster.pipeline.submit(add(2), paths=("/b",)))
        own = asyncio.ensure_future(cluster.pipeline.submit(add(3), paths=("/a/c",), own_lock=lock))
        await settle()
        cluster.journal.commit()
        assert [await free, await own] == ["added 2", "added 3"]
        assert not blocked.done()
    await settle()
    cluster.journal.commit()
    assert await blocked == "added 1"


async def test_writes_that_waited_for_one_lock_do_not_wait_for_each_other() -> None:
    """Each one took the path's lock briefly when it woke, found another lock there, and started again, endlessly."""
    cluster = Cluster()
    cluster.lead()
    async with cluster.locks.hold(["/a"], 1):
        waiting = [asyncio.ensure_future(cluster.pipeline.submit(add(number), paths=("/a/b",))) for number in (1, 2, 3)]
        await settle()
    async with asyncio.timeout(10):
        while not all(one.done() for one in waiting):
            await settle()
            if cluster.journal.pending:
                cluster.journal.commit()
    assert [one.result() for one in waiting] == ["added 1", "added 2", "added 3"]


async def test_writes_that_waited_for_one_lock_share_a_batch() -> None:
    """One commit each, they would stay as slow as long as any two of them are busy, though the lock is long gone."""
    cluster = Cluster()
    cluster.lead()
    async with cluster.locks.hold(["/a"], 1):
        waiting = [asyncio.ensure_future(cluster.pipeline.submit(add(number), paths=("/a/b",))) for number in (1, 2, 3)]
        await settle()
        later = asyncio.ensure_future(hold_for_a_moment(cluster))
        await settle()
    await settle()
    newcomer = asyncio.ensure_future(cluster.pipeline.submit(look(1), paths=("/a/b",)))
    assert not later.done()
    cluster.journal.commit()
    await settle()
    assert [one.result() for one in waiting if one.done()] == ["added 1", "added 2", "added 3"]
    await asyncio.gather(newcomer, later)
    assert len(cluster.locks) == 0


async def hold_for_a_moment(cluster: Cluster) -> None:
    async with cluster.locks.hold(["/a"], 10):
        pass


async def test_queue_is_bounded() -> None:
    cluster = Cluster(queue_length_max=2)
    cluster.lead()
    calls = [asyncio.ensure_future(cluster.pipeline.submit(add(block))) for block in range(3)]
    await asyncio.sleep(0)
    with pytest.raises(Busy):
        await calls[2]
    await settle()
    cluster.journal.commit()
    await asyncio.gather(*calls[:2])


async def test_a_full_disk_lends_little_to_prepare_deletions(monkeypatch: pytest.MonkeyPatch) -> None:
    """Loading a huge tree for `rm -R` would use up the reserves, without which a master cannot even serve reads."""
    cluster, may_use_reserve = Cluster(), []
    cluster.lead()
    propose = cluster.journal.propose

    def record(data: bytes, *, makes_room: bool) -> asyncio.Future[LogPosition]:
        monkeypatch.setattr("pyalluxio.master.commit.pipeline.LENT_BYTES_MAX", len(data) * 5 // 2)
        may_use_reserve.append(makes_room)
        return propose(data)

    monkeypatch.setattr(cluster.journal, "propose", record)
    for block in range(1, 5):
        with preparing_room():
            call = asyncio.ensure_future(cluster.pipeline.submit(add(block)))
        await settle()
        cluster.journal.commit()
        await call
    assert may_use_reserve == [True, True, False, True], "the third commit has shown that there is space"


async def test_long_operation_ends_when_a_chunk_of_it_is_lost() -> None:
    """One that went on after its first chunk was undone would remove a directory that still has children."""
    cluster = Cluster()
    cluster.lead()

    def operation(batch: Batch) -> Generator[None, Batch, str]:
        batch.emit(BlockInfoEntry(block_id=1, length=1))
        batch = yield
        batch.emit(BlockInfoEntry(block_id=2, length=1))
        return "done"

    propose = cluster.journal.propose

    def refuse_once(data: bytes, *, makes_room: bool) -> asyncio.Future[LogPosition]:
        cluster.journal.propose = propose  # type: ignore[method-assign]
        raise DiskFull("no space")

    cluster.journal.propose = refuse_once  # type: ignore[method-assign]
    call = asyncio.ensure_future(cluster.pipeline.submit_long(operation))
    await settle()
    assert cluster.journal.pending == []
    with pytest.raises(DiskFull):
        await call
    other = asyncio.ensure_future(cluster.pipeline.submit(add(3)))
    await settle()
    cluster.journal.commit()
    await other
    assert (cluster.length(1), cluster.length(2), cluster.length(3)) == (None, None, 7)


async def test_operation_that_breaks_an_invariant_is_answered_too() -> None:
    """The process stops after it; a caller without an answer would wait for its deadline first."""
    cluster = Cluster()
    cluster.lead()

    def broken(batch: Batch) -> None:
        raise InvariantViolated("two roots")

    change = asyncio.ensure_future(cluster.pipeline.submit(add(1)))
    call = asyncio.ensure_future(cluster.pipeline.submit(broken))
    await settle()
    assert len(cluster.fatal) == 1
    for waiting in (change, call):
        with pytest.raises(Internal):
            await waiting
    assert cluster.length(1) is None


async def test_a_long_delivery_leaves_the_loop_to_others() -> None:
    """A standby that catches up is handed 32 MB of entries: it answered no worker until all were applied."""
    now_s = itertools.count(0.0, 0.002)
    cluster = Cluster(monotonic_s=lambda: next(now_s))
    source = Cluster()
    source.lead()
    for block in range(100):
        call = asyncio.ensure_future(source.pipeline.submit(add(block)))
        await settle()
        source.journal.commit()
        await call
    applied: list[int] = []
    cluster.role(Role.FOLLOWER, 1)
    cluster.pipeline.on_committed(source.journal.log[:60])
    while (count := sum(cluster.length(block) is not None for block in range(100))) < 100:
        applied.append(count)
        if len(applied) == 2:
            cluster.pipeline.on_committed(source.journal.log[60:])
        await asyncio.sleep(0)
    assert len(applied) > 10
    assert applied == sorted(applied)
    assert cluster.pipeline.applied_index == source.pipeline.applied_index
    assert cluster.fatal == []
