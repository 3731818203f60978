"""The registry of workers: which are alive, which blocks they have, and which ones they must delete."""

from __future__ import annotations

from itertools import chain

import pytest
from msgspec.structs import replace

from pyalluxio.errors import Aborted, Internal, WorkerNotFound
from pyalluxio.ids import WorkerId, block_marks
from pyalluxio.master.blocks.block_locations import LocationState
from pyalluxio.master.blocks.removals import Removal
from pyalluxio.master.blocks.report_order import Numbering
from pyalluxio.master.blocks.workers import (
    FREE_COUNT_MAX,
    Command,
    CommandKind,
    Heartbeat,
    RegisterFacts,
    WorkerAddress,
    WorkerRegistry,
    WorkerState,
)

MEM = RegisterFacts(("MEM",), {"MEM": 1000}, {"MEM": 10})
NOTHING = Command(CommandKind.NOTHING)
REGISTER = Command(CommandKind.REGISTER)


def registry() -> WorkerRegistry:
    return WorkerRegistry(
        lambda block_ids: None,
        lambda block_ids: None,
        worker_timeout_ms=300_000,
        lost_worker_deletion_timeout_ms=1_800_000,
    )


def address(host: str = "w1", rpc_port: int = 29999, web_port: int = 30000) -> WorkerAddress:
    return WorkerAddress(host, rpc_port, web_port)


def registered(workers: WorkerRegistry, host: str = "w1", blocks: tuple[int, ...] = (), now_ms: int = 0) -> int:
    worker_id = workers.worker_id_for(address(host), now_ms)
    registration = workers.begin_registration(worker_id, MEM, now_ms)
    workers.register_blocks(registration, "MEM", "MEM", blocks, (), now_ms)
    workers.finish_registration(registration, now_ms)
    return worker_id


def holders(workers: WorkerRegistry, block_id: int) -> list[int]:
    return [location.worker_id for location in workers.blocks.of(block_id)]


def offered(workers: WorkerRegistry, block_id: int) -> list[int]:
    return [location.worker_id for location in workers.offered(block_id)]


def numbered(workers: WorkerRegistry, session: int, blocks: tuple[int, ...] = (1,), run: int = 0) -> int:
    """Register a worker of ours; its process is another one with each session, unless `run` says otherwise."""
    worker_id = workers.worker_id_for(address(), 0)
    facts = replace(MEM, report_session=session, report_number=1, run=run or 10 * session)
    registration = workers.begin_registration(worker_id, facts, 0)
    workers.register_blocks(registration, "MEM", "MEM", blocks, (), 0)
    workers.finish_registration(registration, 0)
    return worker_id


def numbered_report(session: int, number: int) -> Heartbeat:
    return Heartbeat(numbering=Numbering(session, number, 1, {}))


def goodbye(session: int) -> Heartbeat:
    return replace(numbered_report(session, 2), leaving=True)


def sweep(workers: WorkerRegistry) -> None:
    while workers.purge(3):
        pass


def test_a_restarted_worker_keeps_its_id() -> None:
    """With a new id, the old worker would be shown as live beside the new one until it times out."""
    workers = registry()
    worker_id = registered(workers)
    assert workers.worker_id_for(address(web_port=31000), 5) == worker_id
    assert workers.worker(worker_id).address.web_port == 31000
    assert workers.worker_id_for(address("w2"), 5) != worker_id


def test_a_worker_that_moved_keeps_the_id_that_its_disk_remembers() -> None:
    """A container gets another address at each start; the old one would be shown as lost beside it."""
    workers = registry()
    old_id = registered(workers, "w1", blocks=(1,))
    workers.leave(workers.live(old_id))
    assert workers.worker_id_for(address("w9"), 1, kept_id=old_id) == old_id
    assert workers.in_state(WorkerState.LOST) == []
    assert workers.worker_id_for(address("w8"), 1, kept_id=4711) == 4711, "a new leader knows no ids"


def test_a_copied_disk_gets_an_id_of_its_own() -> None:
    """Two workers under one id would take each other's blocks away with every registration."""
    workers = registry()
    first_id = registered(workers, "w1", blocks=(1,))
    copy_id = workers.worker_id_for(address("w2"), 1, kept_id=first_id)
    assert copy_id != first_id
    assert workers.worker_id_for(address("w2"), 2, kept_id=first_id) == copy_id
    assert holders(workers, 1) == [first_id]


def test_a_worker_shows_its_blocks_only_when_its_registration_is_complete() -> None:
    """A client sent to a half-registered worker would get errors for a worker that may never come."""
    workers = registry()
    worker_id = workers.worker_id_for(address(), 0)
    registration = workers.begin_registration(worker_id, MEM, 0)
    workers.register_blocks(registration, "MEM", "MEM", [1, 2], (), 0)
    assert holders(workers, 1) == []
    assert workers.in_state(WorkerState.LIVE) == []
    workers.finish_registration(registration, 0)
    assert holders(workers, 1) == [worker_id]
    assert workers.worker(worker_id).block_count == 2
    assert workers.capacity_on_tiers() == {"MEM": 1000}
    assert workers.used_on_tiers()["MEM"] == 10


def test_registering_again_drops_what_is_not_reported_any_more() -> None:
    """A block evicted while the master was down would be offered to readers forever."""
    workers = registry()
    worker_id = registered(workers, blocks=(1, 2, 3))
    registration = workers.begin_registration(worker_id, MEM, 0)
    workers.register_blocks(registration, "MEM", "MEM", [2], (), 0)
    assert holders(workers, 1) == [worker_id], "until the end of the registration the earlier report counts"
    workers.finish_registration(registration, 0)
    assert [holders(workers, block) for block in (1, 2, 3)] == [[], [worker_id], []]
    assert list(chain.from_iterable(workers.blocks_of(worker_id))) == [2]
    sweep(workers)
    assert workers.blocks.lost == {1, 3}


def test_a_broken_registration_of_a_live_worker_takes_nothing_away() -> None:
    """A connection lost during re-registration must not make cached data invisible until the next attempt."""
    workers = registry()
    worker_id = registered(workers, blocks=(1, 2))
    registration = workers.begin_registration(worker_id, MEM, 0)
    workers.register_blocks(registration, "MEM", "MEM", [2, 3], (), 0)
    workers.abort_registration(registration)
    assert [holders(workers, block) for block in (1, 2, 3)] == [[worker_id]] * 3
    assert sorted(chain.from_iterable(workers.blocks_of(worker_id))) == [1, 2, 3]
    assert workers.worker(worker_id).block_count == 3


def test_a_broken_first_registration_leaves_nothing_behind() -> None:
    """Blocks of a worker that never became live would fill the master's memory."""
    workers = registry()
    worker_id = workers.worker_id_for(address(), 0)
    registration = workers.begin_registration(worker_id, MEM, 0)
    workers.register_blocks(registration, "MEM", "MEM", [1], (), 0)
    workers.abort_registration(registration)
    assert workers.blocks.workers_of(1) == []
    assert list(chain.from_iterable(workers.blocks_of(worker_id))) == []


def test_a_worker_may_return_after_a_broken_first_registration() -> None:
    """A new leader marked the files with the blocks that it had just been told of as LOST, for good."""
    workers = registry()
    registration = workers.begin_registration(workers.worker_id_for(address(), 0), MEM, 6000)
    workers.register_blocks(registration, "MEM", "MEM", [1], (), 6000)
    workers.abort_registration(registration)
    assert workers.may_return(306_000) and not workers.may_return(306_001)


def test_a_second_registration_ends_the_first() -> None:
    """After a broken connection the first stream may still deliver; its blocks would mix with the second's."""
    workers = registry()
    worker_id = workers.worker_id_for(address(), 0)
    first = workers.begin_registration(worker_id, MEM, 0)
    second = workers.begin_registration(worker_id, MEM, 0)
    with pytest.raises(Aborted):
        workers.register_blocks(first, "MEM", "MEM", [1], (), 0)
    with pytest.raises(Aborted):
        workers.finish_registration(first, 0)
    workers.finish_registration(second, 0)


@pytest.mark.parametrize(
    ("facts", "said"),
    [
        pytest.param(RegisterFacts(("HDD", "MEM"), {"HDD": 1, "MEM": 1}, {"HDD": 0, "MEM": 0}), "order", id="order"),
        pytest.param(RegisterFacts(("NVME",), {"NVME": 1}, {"NVME": 0}), "order", id="a tier nobody knows"),
        pytest.param(RegisterFacts(("MEM", "MEM"), {"MEM": 1}, {"MEM": 0}), "order", id="a tier twice"),
        pytest.param(RegisterFacts(("MEM",), {}, {"MEM": 0}), "capacity", id="no capacity"),
        pytest.param(RegisterFacts(("MEM",), {"MEM": 1}, {}), "usage", id="no usage"),
    ],
)
def test_a_worker_whose_tiers_make_no_sense_is_refused(facts: RegisterFacts, said: str) -> None:
    """Taken in, it would make the cluster's capacity per tier wrong in every report."""
    workers = registry()
    worker_id = workers.worker_id_for(address(), 0)
    with pytest.raises(Internal, match=said):
        workers.begin_registration(worker_id, facts, 0)


def test_strangers_are_reported_to_register() -> None:
    """An error instead would make the official worker drop its connection and look for another master."""
    workers = registry()
    assert workers.heartbeat(77, Heartbeat(), 0) == REGISTER
    worker_id = workers.worker_id_for(address(), 0)
    assert workers.heartbeat(worker_id, Heartbeat(), 0) == REGISTER
    with pytest.raises(WorkerNotFound):
        workers.begin_registration(77, MEM, 0)
    with pytest.raises(WorkerNotFound):
        workers.commit_block(worker_id, 1, "MEM", "MEM", 5, 0)


def test_heartbeats_move_blocks_and_usage() -> None:
    """Readers follow the locations, writers the free space."""
    workers = registry()
    worker_id = registered(workers, blocks=(1, 2))
    report = Heartbeat(
        added=[("MEM", "MEM", [3])],
        removed=[1],
        used_bytes={"MEM": 99, "SSD": 5},
        capacity_bytes={"MEM": 2000},
        lost_storage={"MEM": ["/mnt/a"]},
    )
    assert workers.heartbeat(worker_id, report, 4) == NOTHING
    assert workers.heartbeat(worker_id, Heartbeat(lost_storage={"MEM": ["/mnt/a", "/mnt/b"]}), 5) == NOTHING
    assert [holders(workers, block) for block in (1, 2, 3)] == [[], [worker_id], [worker_id]]
    worker = workers.worker(worker_id)
    assert (worker.used_on_tiers, worker.capacity_on_tiers) == ({"MEM": 99}, {"MEM": 2000})
    assert worker.lost_storage == {"MEM": ["/mnt/a", "/mnt/b"]}
    assert worker.last_contact_ms == 5
    assert workers.blocks.lost == {1}


def test_a_block_is_on_one_tier_of_a_worker_only() -> None:
    """A moved block shown on both tiers would be counted twice in what a file has in Alluxio."""
    workers = registry()
    worker_id = workers.worker_id_for(address(), 0)
    two = RegisterFacts(("MEM", "SSD"), {"MEM": 1, "SSD": 1}, {"MEM": 0, "SSD": 0})
    registration = workers.begin_registration(worker_id, two, 0)
    workers.register_blocks(registration, "MEM", "MEM", [1], (), 0)
    workers.finish_registration(registration, 0)
    workers.heartbeat(worker_id, Heartbeat(added=[("SSD", "SSD", [1])]), 1)
    assert [location.tier_alias for location in workers.blocks.of(1)] == ["SSD"]
    assert workers.worker(worker_id).block_count == 1
    with pytest.raises(Internal, match="HDD"):
        workers.heartbeat(worker_id, Heartbeat(added=[("HDD", "HDD", [2])]), 1)


def test_free_is_repeated_until_the_worker_reports_the_blocks_removed() -> None:
    """After a lost answer a deleted file's blocks would otherwise stay in the worker's memory forever."""
    workers = registry()
    worker_id = registered(workers, blocks=(1, 2, 3))
    workers.free_blocks([1, 2, 9])
    for _ in range(2):
        command = workers.heartbeat(worker_id, Heartbeat(), 1)
        assert (command.kind, set(command.block_ids)) == (CommandKind.FREE, {1, 2})
    assert set(workers.heartbeat(worker_id, Heartbeat(removed=[1]), 1).block_ids) == {2}
    assert workers.heartbeat(worker_id, Heartbeat(removed=[2]), 1) == NOTHING


def test_a_standby_gives_no_orders() -> None:
    """Two masters of different knowledge that both free blocks would destroy what the other still needs."""
    workers = registry()
    worker_id = registered(workers, blocks=(1,))
    workers.free_blocks([1])
    assert workers.heartbeat(worker_id, Heartbeat(), 1, leads=False) == NOTHING


def test_a_large_free_is_split() -> None:
    """A command of millions of ids would exceed what the worker takes in one message, and none would be removed."""
    workers = registry()
    blocks = tuple(range(FREE_COUNT_MAX + 5))
    worker_id = registered(workers, blocks=blocks)
    workers.free_blocks(blocks)
    first = workers.heartbeat(worker_id, Heartbeat(), 1).block_ids
    assert len(first) == FREE_COUNT_MAX
    rest = workers.heartbeat(worker_id, Heartbeat(removed=first), 1).block_ids
    assert set(first) | set(rest) == set(blocks)


def test_a_block_committed_again_is_not_freed() -> None:
    """Freed and read again at once, the block would vanish right after the client cached it."""
    workers = registry()
    worker_id = registered(workers, blocks=(1,))
    workers.free_blocks([1])
    workers.commit_block(worker_id, 1, "MEM", "MEM", 64, 1)
    assert workers.heartbeat(worker_id, Heartbeat(), 1) == NOTHING
    assert workers.worker(worker_id).used_on_tiers == {"MEM": 64}


def test_deleted_blocks_are_not_lost_blocks() -> None:
    """Otherwise each deleted file would stay in the set of lost blocks, which the lost-file check scans."""
    workers = registry()
    worker_id = registered(workers, blocks=(1, 2))
    workers.delete_blocks([1], 0)
    workers.heartbeat(worker_id, Heartbeat(removed=[1, 2]), 1)
    assert workers.blocks.lost == {2}
    workers.delete_blocks([2], 2)
    assert workers.blocks.lost == set()
    assert len(workers.unknown) == 0


def test_a_silent_worker_is_lost_and_may_come_back() -> None:
    """Readers keep trying a dead worker unless its locations go; its blocks must return with it."""
    workers = registry()
    worker_id = registered(workers, blocks=(1, 2))
    other_id = registered(workers, "w2", blocks=(2,))
    workers.heartbeat(other_id, Heartbeat(), 300_000)
    assert workers.detect_lost(300_000) == []
    assert [worker.id for worker in workers.detect_lost(300_001)] == [worker_id]
    assert workers.worker(worker_id).state is WorkerState.LOST
    assert (holders(workers, 1), holders(workers, 2)) == ([], [other_id])
    assert workers.worker(worker_id).block_count == 0
    sweep(workers)
    assert workers.blocks.lost == {1}
    assert workers.heartbeat(worker_id, Heartbeat(), 300_002) == REGISTER
    assert registered(workers, blocks=(1, 2), now_ms=300_003) == worker_id
    assert (holders(workers, 1), holders(workers, 2)) == ([worker_id], [other_id, worker_id])
    assert workers.blocks.lost == set()


def test_a_worker_that_comes_back_before_its_blocks_were_swept_keeps_them() -> None:
    """The sweep of the lost generation runs later, and must not remove blocks that were registered since."""
    workers = registry()
    worker_id = registered(workers, blocks=(1, 2, 3))
    workers.detect_lost(300_001)
    registered(workers, blocks=(1, 2), now_ms=300_002)
    sweep(workers)
    assert sorted(chain.from_iterable(workers.blocks_of(worker_id))) == [1, 2]
    assert workers.blocks.lost == {3}
    assert workers.worker(worker_id).block_count == 2


def test_workers_lost_for_long_are_forgotten() -> None:
    """Workers on short-lived machines would fill the report and the memory."""
    workers = registry()
    worker_id = registered(workers)
    never_registered = workers.worker_id_for(address("w3"), 0)
    workers.detect_lost(300_001)
    assert workers.worker(worker_id) is not None
    workers.detect_lost(2_100_001)
    assert workers.worker(worker_id) is None
    assert workers.worker(never_registered) is None
    assert workers.worker_id_for(address(), 2_100_002) == worker_id, "so that clients find again what they remember"


def test_a_worker_that_says_goodbye_is_lost_at_once() -> None:
    """Readers would be sent to it until it times out, and writers, too."""
    workers = registry()
    worker_id = numbered(workers, session=7)
    assert workers.heartbeat(worker_id, goodbye(session=7), 1) == NOTHING
    assert workers.worker(worker_id).state is WorkerState.LOST
    assert holders(workers, 1) == []
    assert numbered(workers, session=8) == worker_id
    workers.heartbeat(worker_id, goodbye(session=7), 3)
    assert holders(workers, 1) == [worker_id], "the goodbye of the process before came late"


def test_a_decommissioned_worker_is_read_only_while_no_one_else_has_the_block() -> None:
    """Its only copies must stay readable until they are elsewhere, and a worker that is read can never be stopped."""
    workers = registry()
    leaving = numbered(workers, session=7, blocks=(1, 2))
    staying = registered(workers, "w2", blocks=(2,))
    workers.set_removals({"w1:30000": Removal(run=70)})
    assert workers.in_state(WorkerState.LIVE) == [workers.worker(staying)]
    assert workers.in_state(WorkerState.DECOMMISSIONED) == workers.leaving() == [workers.worker(leaving)]
    assert [offered(workers, block) for block in (1, 2)] == [[leaving], [staying]]
    workers.commit_block(leaving, 3, "MEM", "MEM", 10, 1)
    workers.set_only_there(workers.live(leaving), 0)
    assert offered(workers, 3) == []
    workers.commit_block(leaving, 4, "MEM", "MEM", 10, 1)
    assert offered(workers, 4) == [leaving], "a writer did not know yet that the worker leaves"
    assert workers.heartbeat(leaving, numbered_report(7, 2), 1) == Command(CommandKind.DECOMMISSIONED)


def test_a_decommissioned_worker_serves_again_when_it_was_restarted() -> None:
    """After an upgrade the operator starts it and expects it to work; after a fail-over alone it stays out."""
    workers = registry()
    worker_id = numbered(workers, session=7)
    workers.set_removals({"w1:30000": Removal(run=70)})
    numbered(workers, session=8, run=70)
    assert workers.in_state(WorkerState.LIVE) == [], "the same process registered again"
    assert workers.outdated_removals(knows_all=False) == []
    numbered(workers, session=9)
    assert workers.in_state(WorkerState.LIVE) == [workers.worker(worker_id)]
    assert workers.outdated_removals(knows_all=False) == ["w1:30000"]


def test_the_order_for_a_worker_that_never_came_back_is_forgotten_late() -> None:
    """A new leader does not know a worker that is about to register; its order must not go for that."""
    workers = registry()
    workers.set_removals({"w1:30000": Removal(run=70), "w2:30000": Removal(run=None)})
    assert workers.outdated_removals(knows_all=False) == []
    assert workers.outdated_removals(knows_all=True) == ["w1:30000"]


def test_a_disabled_worker_stays_out_whatever_process_it_is() -> None:
    """A broken machine that restarts by itself must get no new data, but its unique blocks are still needed."""
    workers = registry()
    workers.set_removals({"w1:30000": Removal(run=None)})
    worker_id = numbered(workers, session=7)
    numbered(workers, session=8)
    assert workers.in_state(WorkerState.DISABLED) == [workers.worker(worker_id)]
    assert offered(workers, 1) == [worker_id]
    assert workers.removed_names("w1", None) == workers.removed_names("w1", 30000) == ["w1:30000"]
    assert workers.removed_names("w1", 1) == workers.removed_names("w2", None) == []


def test_ids_given_by_another_master_are_taken_over() -> None:
    """A worker that reports to all masters has one id; a standby that chose its own would not know it as the same."""
    workers = registry()
    own_id = workers.worker_id_for(address(), 0)
    workers.introduce(4711, address(), 0)
    assert workers.worker(own_id) is None
    assert workers.worker_id_for(address(), 0) == 4711
    workers.introduce(4711, address("w9"), 0)
    assert workers.worker(4711).address.host == "w9"


def test_the_array_of_a_busy_worker_does_not_grow() -> None:
    """A worker that caches and evicts all day would otherwise make the master's memory grow until it dies."""
    workers = registry()
    worker_id = registered(workers)
    for turn in range(50):
        blocks = list(range(turn * 100, turn * 100 + 100))
        workers.heartbeat(worker_id, Heartbeat(added=[("MEM", "MEM", blocks)]), turn)
        workers.heartbeat(worker_id, Heartbeat(removed=blocks), turn)
        for _ in workers.compact():
            pass
    assert len(workers.worker(worker_id).block_ids) <= 1200
    assert workers.worker(worker_id).block_count == 0


def test_an_array_is_compacted_while_its_worker_goes_on() -> None:
    """A block that the array lacks would stay known forever when the worker is lost."""
    workers = registry()
    worker_id = registered(workers)
    workers.heartbeat(worker_id, Heartbeat(added=[("MEM", "MEM", list(range(5000)))]), 0)
    workers.heartbeat(worker_id, Heartbeat(removed=list(range(1000, 5000))), 0)
    compacting = workers.compact(100)
    for turn in range(10):
        next(compacting)
        again = list(range(500 + turn, 1500 + turn))
        workers.heartbeat(worker_id, Heartbeat(removed=again), 0)
        workers.heartbeat(worker_id, Heartbeat(added=[("MEM", "MEM", again)]), 0)
    steps = sum(1 for _ in compacting)
    assert steps > 10
    assert sorted(chain.from_iterable(workers.blocks_of(worker_id))) == list(range(1509))
    workers.leave(workers.live(worker_id))
    while workers.purge():
        pass
    assert len(workers.blocks) == 0


def test_orders_to_free_are_for_blocks_that_the_worker_has() -> None:
    """After a restart it may have lost what it was to remove; an official worker logs an error for each."""
    workers = registry()
    worker_id = registered(workers)
    workers.heartbeat(worker_id, Heartbeat(added=[("MEM", "MEM", [1, 2, 3])]), 0)
    workers.live(worker_id).to_remove.update((2, 3, 4))
    assert workers.heartbeat(worker_id, Heartbeat(), 0) == Command(CommandKind.FREE, (2, 3))
    assert workers.live(worker_id).to_remove == {2, 3}


def test_a_dropped_place_is_marked_once_for_all_its_blocks() -> None:
    """Losing a worker of a million blocks must not stop the master; the sweep runs in slices afterwards."""
    workers = registry()
    worker_id = registered(workers, blocks=tuple(range(10)))
    (location,) = workers.worker(worker_id).locations.values()
    workers.detect_lost(300_001)
    assert location.state is LocationState.GONE
    assert location.count == 10
    assert workers.purge(4) == 6
    assert location.count == 6


def returned(workers: WorkerRegistry, worker_id: WorkerId, blocks: tuple[int, ...]) -> bool:
    """Register a worker by the digest of its blocks; return whether that was enough."""
    facts = replace(MEM, kept_digests={"MEM": (len(blocks), block_marks(blocks))})
    registration = workers.begin_registration(worker_id, facts, 0)
    list(workers.find_missing(registration, 1))
    workers.finish_registration(registration, 0)
    return registration.has_parked_blocks


def test_a_worker_returns_to_its_parked_locations() -> None:
    """Each restart would cost two passes over all its blocks; a deleted one would stay, or a file count as missing."""
    moved: list[int] = []
    workers = WorkerRegistry(moved.extend, lambda block_ids: None)
    worker_id = numbered(workers, 7, blocks=(1, 2, 3))
    moved.clear()
    workers.heartbeat(worker_id, goodbye(7), 0)
    sweep(workers)
    assert not (workers.blocks.of(1) or workers.blocks.workers_of(1) or workers.blocks.lost)
    workers.blocks.missing.update((1, 9))
    workers.delete_blocks([3], 0)
    assert returned(workers, worker_id, (1, 2, 3))
    assert workers.blocks.of(1) and not moved
    assert list(workers.blocks.missing) == [9] and 3 in workers.unknown


@pytest.mark.parametrize("returns", [True, False])
def test_parked_locations_are_dropped_unless_they_are_right(returns: bool) -> None:
    """Clients would be sent to a block that is gone, and its loss would never be noticed."""
    workers = registry()
    worker_id = numbered(workers, 7, blocks=(1, 2))
    workers.heartbeat(worker_id, goodbye(7), 0)
    assert not (returned(workers, worker_id, (1, 3)) if returns else workers.detect_lost(300_001))
    sweep(workers)
    assert set(workers.blocks.lost) == {1, 2} and not len(workers.blocks)


@pytest.mark.parametrize("at_start", [False, True])
def test_one_of_several_disks_gets_as_long_to_return_as_a_worker(at_start: bool) -> None:
    """Its files would be given up at once; or, with a disk that is never repaired, no file ever."""
    workers, failed = registry(), {"MEM": ["/mnt/a"]}
    worker_id = registered(workers, blocks=(1, 2))
    assert not workers.may_return(1000)
    if at_start:
        facts = replace(MEM, lost_storage=failed)
        workers.finish_registration(workers.begin_registration(worker_id, facts, 1000), 1000)
    else:
        workers.take_part(worker_id, Heartbeat(removed=[1], lost_storage=failed), 1000)
    workers.heartbeat(worker_id, Heartbeat(removed=[2], lost_storage=failed), 200_000)
    workers.clock_jumped(5000)
    assert workers.may_return(306_000) and not workers.may_return(306_001)


def test_the_last_disk_of_a_cluster_is_awaited_and_a_read_only_one_from_its_unmounting() -> None:
    workers, report = registry(), Heartbeat(lost_storage={"MEM": ["/mnt/a"]}, active_streams=0)
    worker_id = registered(workers, blocks=(1,))
    workers.heartbeat(worker_id, report, 0)
    assert workers.may_return(900_000)
    registered(workers, "w2")
    assert not workers.may_return(900_000)
    workers.heartbeat(worker_id, replace(report, removed=[1]), 900_000)
    assert workers.may_return(1_200_000)
