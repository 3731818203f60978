"""Fair shares in one worker's store, by counts: without them, one user's scan, loop or pins take the others' hits."""

from __future__ import annotations

import random
from collections import Counter
from contextlib import suppress

import pytest

from pyalluxio.errors import OutOfSpace
from pyalluxio.ids import BlockId, SessionId, block_id, file_id_of_block
from pyalluxio.worker.store import Role, SimulatedCache
from pyalluxio.worker.store import shares as module
from pyalluxio.worker.store.accounts import Priority
from pyalluxio.worker.store.saved_store import load, saved
from pyalluxio.worker.store.shares import Quota, Rules
from tests.support.cache_traces import LOADS, Loads, Use, hit_percent
from tests.support.worker.stores import MB, new_store

SESSION, BLOCKS = SessionId(1), 60
TEAM = "/team"


class Worker:
    """A store of `BLOCKS` blocks with shares; quotas are given in blocks."""

    def __init__(self, *, directories: int = 1, folder: Quota | None = None, **users: Quota) -> None:
        self.store, self.loads = new_store(*[BLOCKS * MB // directories] * directories), Loads(BLOCKS, 1)
        folders = {} if folder is None else {TEAM: folder}
        self.rules = Rules(BLOCKS * MB, 0.75, 0.5, Quota(), users, folders, {"s3://b/team": TEAM} if folders else {})
        self.store.set_rules(self.rules)

    def data(self, count: int) -> list[Use]:
        return self.loads.data(2 * count / BLOCKS)[:count]

    def read(self, user: str, uses: list[Use], path: str = "s3://b/f") -> int:
        """Read as a worker does, in two ranges of a partial block; return the number of hits."""
        store, hit_count = self.store, 0
        for block, length, _ in uses:
            store.note_read(block, length, 0, length // 2, user=user, ufs_path=path)
            if store.committed(block) is not None:
                hit_count += 1
            elif store.admits(block, length // 2):
                with suppress(OutOfSpace):
                    partial, _ = store.create_partial(block, length, length // 2)
                    try:
                        store.resize_partial(partial, length)
                    except OutOfSpace:
                        store.unlock(partial)
                        store.remove(block)
                        raise
                    store.unlock(store.complete_partial(partial))
            store.note_read(block, length, length // 2, length, user=user, ufs_path=path)
        return hit_count

    def put(self, user: str, uses: list[Use], *, is_written: bool = False, path: str = "") -> None:
        """Load or write blocks."""
        for block, length, _ in uses:
            self.store.shares.expect(block, user, path)
            self.store.evict_ahead(length, 250, block_id=block, pin=is_written)
            self.store.create(SESSION, block, length, pin=is_written)
            self.store.commit(SESSION, block, length)

    def usage(self) -> dict[str | None, int]:
        self.store.validate()
        users, folders = self.store.shares.usage()
        return {name: pool.used_bytes // MB for name, pool in {**users, **folders}.items() if name and pool.used_bytes}


def quota(cached: int | None = None, pinned: int | None = None, priority: Priority | None = None) -> Quota:
    return Quota(None if cached is None else cached * MB, None if pinned is None else pinned * MB, priority)


def files(uses: list[Use]) -> list[int]:
    return [file_id_of_block(use.block_id) for use in uses]


# --- a noisy neighbour ---------------------------------------------------------------------------------------------


@pytest.mark.parametrize("directories", [1, 2])
@pytest.mark.parametrize("noise", ["scan", "loop", "hot", "load", "pins"])
def test_a_user_within_her_share_keeps_her_hits(noise: str, directories: int) -> None:
    """He reads ten times as fast as she does, so by recency or frequency alone his blocks would win."""
    worker = Worker(directories=directories)
    hers = worker.data(27)
    worker.read("her", 2 * hers)
    his = {"loop": 6 * worker.data(90), "hot": worker.loads.shuffled(worker.data(54), 10)}.get(noise)
    his = his or worker.data(540)
    if noise == "pins":
        worker.store.change_master_pins(files(his), ())
    hit_count = 0
    for position, use in enumerate(2 * hers):
        with suppress(OutOfSpace):
            (worker.put if noise == "load" else worker.read)("him", his[10 * position : 10 * position + 10])
        hit_count += worker.read("her", [use])
    assert hit_count == 2 * len(hers)
    assert worker.usage()["him"] >= 30


@pytest.mark.parametrize(
    "title",
    [
        "epochs: shuffled, 1.5 times the cache",
        "loop: a fixed order, 1.5 times",
        "scan: a hot set of 0.4 after a scan of 2",
        "shift: a set of 0.7 replaces another",
        "Zipf 1.0",
        "newest first, mean age 0.5",
    ],
)
def test_the_policy_is_as_good_within_a_share_as_in_a_cache_of_that_size(title: str) -> None:
    """The other user has filled the whole cache first, and keeps scanning."""
    worker, trace = Worker(), LOADS[title](Loads(BLOCKS // 2, 7))
    worker.read("him", worker.data(BLOCKS))
    hit_counts = [0, 0]
    for is_counted, uses in enumerate(trace):
        for use in uses:
            hit_counts[is_counted] += worker.read("her", [use])
            worker.read("him", worker.data(1))
    alone = hit_percent(SimulatedCache(BLOCKS // 2 * MB), trace)
    assert 100 * hit_counts[1] / len(trace.counted) >= alone - 3


# --- quotas and priorities -----------------------------------------------------------------------------------------


def test_unused_share_is_lent_and_taken_back() -> None:
    worker = Worker(a=quota(10), b=quota(50))
    worker.read("a", 2 * worker.data(60))
    assert worker.usage() == {"a": 60}
    needed = worker.data(50)
    assert worker.read("b", 2 * needed) == 50
    worker.read("a", 3 * worker.data(30))
    assert worker.usage() == {"a": 10, "b": 50}


def test_a_quota_limits_a_user_in_favour_of_those_without_one() -> None:
    worker = Worker(a=quota(12))
    for user in "abc":
        worker.put(user, worker.data(60))
    assert worker.usage() == {"a": 12, "b": 24, "c": 24}


def test_a_quota_is_scaled_to_the_workers_part_of_the_cluster() -> None:
    worker = Worker()
    worker.store.set_rules(Rules(4 * BLOCKS * MB, users={"a": quota(40)}))
    for user in "ab":
        worker.put(user, worker.data(60))
    assert worker.usage() == {"a": 10, "b": 50}


def test_a_scan_above_its_share_takes_no_lent_space_but_a_working_set_does() -> None:
    worker = Worker(a=quota(10), b=quota(10))
    worker.put("a", worker.data(60))
    worker.read("b", worker.data(180))
    assert worker.usage() == {"a": 50, "b": 10}
    worker.read("b", 4 * worker.data(40))
    assert worker.usage()["a"] in range(30, 33)


def test_a_folder_has_its_share_whoever_reads_it_and_its_users_divide_it() -> None:
    worker = Worker(folder=quota(40))
    worker.put("c", worker.data(60))
    worker.read("a", worker.data(40), "s3://b/team/x/f")
    worker.put("c", worker.data(60), path="s3://b/teams/f")
    assert worker.usage() == {"a": 40, TEAM: 40, "c": 20}
    worker.read("b", worker.data(60), "s3://b/team/f")
    assert worker.usage() == {"a": 20, "b": 20, TEAM: 40, "c": 20}


def test_lent_space_is_taken_back_by_priority() -> None:
    low, high = quota(5, priority=Priority.LOW), quota(5, priority=Priority.HIGH)
    worker = Worker(low=low, normal=quota(5), high=high, owner=quota(45))
    for user in ("high", "low", "normal"):
        worker.put(user, worker.data(20))
    for expected in ((5, 20, 20), (5, 5, 20), (5, 5, 5)):
        worker.read("owner", worker.data(15))
        assert tuple(map(worker.usage().get, ("low", "normal", "high"))) == expected


def test_a_user_evicts_his_blocks_of_a_low_folder_first() -> None:
    worker = Worker(folder=quota(priority=Priority.LOW))
    kept = worker.data(30)
    worker.put("a", kept)
    worker.put("a", worker.data(30), path="s3://b/team/f")
    worker.put("a", worker.data(25))
    assert worker.usage()[TEAM] == 5
    assert worker.read("a", kept) == 30


def test_quotas_that_exceed_the_cache_shrink_in_proportion() -> None:
    worker = Worker(a=quota(40), b=quota(80))
    for user in "ab":
        worker.put(user, worker.data(60))
    assert worker.usage()["a"] in (20, 21)


def test_blocks_of_unknown_and_idle_users_go_first_and_a_reader_takes_them_over() -> None:
    worker = Worker()
    worker.store.set_rules(None)
    old = worker.data(30)
    worker.put("x", old)
    worker.store.set_rules(worker.rules)
    worker.put("a", worker.data(30))
    worker.read("b", old[:10])
    worker.read("b", worker.data(20))
    assert worker.usage() == {"a": 30, "b": 30}
    worker.store.shares.tick(1)
    worker.read("b", old[:1])
    worker.store.shares.tick(2 + module.IDLE_AFTER_S)
    worker.read("b", worker.data(30))
    assert worker.usage() == {"b": 60}


def test_a_shared_block_passes_to_the_reader_in_whose_share_it_is_safe() -> None:
    worker = Worker(him=quota(5))
    common = worker.data(20)
    worker.read("him", common)
    worker.read("her", common)
    worker.read("him", common)
    assert worker.usage() == {"him": 5, "her": 15}


def test_spare_replicas_are_charged_and_go_first_within_their_account() -> None:
    worker = Worker()
    blocks = worker.data(60)
    worker.put("a", blocks)
    worker.store.assign_role(blocks[-1].block_id, Role.REPLICA)
    assert worker.usage() == {"a": 60}
    worker.read("b", worker.data(1))
    assert worker.store.committed(blocks[-1].block_id) is None


# --- blocks that cannot be evicted ---------------------------------------------------------------------------------


def test_unpersisted_data_leaves_room_for_other_writers_and_for_readers() -> None:
    worker = Worker()
    his = worker.data(31)
    with pytest.raises(OutOfSpace, match=rf"user a has {30 * MB} bytes .* may have {30 * MB}.*quota set --user a"):
        worker.put("a", his, is_written=True)
    with pytest.raises(OutOfSpace, match=rf"{45 * MB} bytes of this worker .*unevictable.ratio allows {45 * MB}"):
        worker.put("b", worker.data(16), is_written=True)
    assert worker.read("c", 2 * worker.data(15)) == 15
    worker.store.release_creation_pins(files(his[:1]))
    worker.put("a", his[30:], is_written=True)


def test_a_writer_above_his_share_is_refused_instead_of_evicting_those_within_theirs() -> None:
    worker = Worker()
    for user in "abc":
        worker.put(user, worker.data(15))
    with pytest.raises(OutOfSpace, match="within the shares of other users"):
        worker.put("d", worker.data(16), is_written=True)
    assert worker.usage() == dict.fromkeys("abcd", 15)


def test_a_pinned_file_is_charged_to_whoever_has_pinned_it() -> None:
    """Otherwise his pins on her files would use up her share, and keep her from writing."""
    worker = Worker()
    blocks = worker.data(10)
    worker.read("her", blocks[:5])
    worker.store.change_master_pins(files(blocks), ())
    assert set(worker.store.shares.unplaced) == set(files(blocks[:5]))
    for file_id in files(blocks):
        worker.store.place(file_id, "", "him", is_pinned=True)
    worker.read("her", blocks)
    assert worker.usage() == {"him": 10}


def test_charges_and_orders_survive_a_restart() -> None:
    worker, other = Worker(folder=quota(20)), Worker(folder=quota(20))
    uses = worker.loads.popular(worker.data(120), 6, 0.8)
    readers = [("a", "s3://b/f"), ("b", "s3://b/f"), ("b", "s3://b/team/f")]
    turns = [(*readers[file_id_of_block(use.block_id) % 7 % 3], use) for use in uses]
    for user, path, use in turns[:200]:
        worker.read(user, [use], path)
    other.store.set_rules(None)
    load(other.store, b"".join(saved(worker.store)))
    other.store.set_rules(other.rules)
    assert other.usage() == worker.usage()
    hits = [[each.read(user, [use], path) for user, path, use in turns[200:]] for each in (worker, other)]
    assert hits[0] == hits[1]


def test_the_number_of_accounts_is_bounded(monkeypatch: pytest.MonkeyPatch) -> None:
    """Without secure mode a client can state a new name for every read."""
    monkeypatch.setattr(module, "ACCOUNTS_MAX", 8)
    worker = Worker()
    for number in range(100):
        worker.read(f"user{number}", worker.data(1))
    assert len(worker.store.shares.accounts) == 9
    worker.store.validate()


# --- any sequence --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("seed", range(12))
def test_in_any_sequence_no_user_above_a_quota_evicts_one_within_and_no_only_copy_is_lost(seed: int) -> None:
    chance = random.Random(seed)
    sizes = {user: chance.randint(0, 20) for user in "abc"}
    users = {user: quota(size, priority=chance.choice(list(Priority)[1:])) for user, size in sizes.items()}
    worker = Worker(directories=1 + seed % 2, folder=quota(priority=Priority.LOW), **users)
    store, only_copies = worker.store, set[BlockId]()

    def charged() -> dict[BlockId, tuple[str | None, int]]:
        return {one.block_id: (store.shares.accounts[one.account].user, one.length_bytes) for one in store.blocks()}

    for step in range(400):
        user, number = chance.choice("abcde"), chance.randrange(1, 150)
        use = Use(block_id(number, 0), MB * (1 + number % 4) // 2)
        before, used = charged(), Counter[str | None]()
        for holder, length in before.values():
            used[holder] += length
        action, path = chance.random(), chance.choice(["s3://b/f", "s3://b/team/f"])
        with suppress(OutOfSpace):
            if action < 0.7 or use.block_id in before:
                worker.read(user, [use], path)
            else:
                worker.put(user, [use], is_written=action < 0.85, path=path)
                only_copies |= {use.block_id} if action < 0.85 else set()
        after = charged()
        victims = {holder for block, (holder, _) in before.items() if block not in after} - {user}
        if user in sizes and used[user] > sizes[user] * MB:
            assert not [victim for victim in victims if victim in sizes and used[victim] <= sizes[victim] * MB]
        assert only_copies <= after.keys()
        assert sum(directory.pinned_bytes for directory in store.directories) <= 0.75 * BLOCKS * MB
        if step % 8 == 0 and only_copies:
            store.release_creation_pins([file_id_of_block(only_copies.pop())])
        if step % 40 == 0:
            store.place(file_id_of_block(use.block_id), chance.choice(["", TEAM]), user, is_pinned=False)
            store.validate()
            assert sum(pool.used_bytes for pool in store.shares.usage()[0].values()) == sum(
                n for _, n in after.values()
            )
