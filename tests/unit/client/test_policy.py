"""Which worker gets a block, and which one it is read from: rules that decide where the bytes of a cluster go."""

from __future__ import annotations

import random
from collections.abc import Mapping

import pytest

from pyalluxio.client.file_info import BlockInfo, FileInfo, WorkerAddress, WorkerInfo
from pyalluxio.client.policy import (
    READ_POLICY,
    LocalFirst,
    MostAvailable,
    NextStep,
    OfficialHash,
    Owner,
    Policy,
    RoundRobin,
    Source,
    SourceKind,
    after_failure,
    policy_of,
    source_for_block,
    worker_for_block,
)
from pyalluxio.errors import BlockHasNoCopy, Status, Unavailable
from tests.support.client.statuses import HERE, MB, address, block, file, worker
from tests.support.configuration import conf_of

RESERVED = "alluxio.user.block.avoid.eviction.policy.reserved.size.bytes"


@pytest.mark.parametrize(
    ("workers", "expected"),
    [
        pytest.param([worker("far"), worker("here")], "here", id="the worker on this host comes first"),
        pytest.param([worker("far"), worker("near", rack="r1")], "near", id="else one in the same rack"),
        pytest.param([worker("x", node="here"), worker("near", rack="r1")], "x", id="the node tier names the host"),
        pytest.param(
            [worker("here", capacity=63 * MB), worker("far")], "far", id="a worker smaller than a block is passed over"
        ),
        pytest.param(
            [worker("here", used=1024 * MB), worker("far")], "here", id="a full worker is taken: it can evict"
        ),
    ],
)
def test_local_first_takes_the_nearest_that_is_large_enough(workers: list[WorkerInfo], expected: str) -> None:
    """A wrong choice sends every block over the network, or to a worker that can never hold it."""
    chosen = worker_for_block(workers, 64 * MB, HERE, LocalFirst(random.Random(1)))
    assert chosen.host == expected


def test_equally_near_workers_are_all_used() -> None:
    """Always taking the first would fill one worker and leave the others idle."""
    policy, workers = LocalFirst(random.Random(7)), [worker("a"), worker("b"), worker("c")]
    assert {worker_for_block(workers, MB, HERE, policy).host for _ in range(50)} == {"a", "b", "c"}


@pytest.mark.parametrize(
    ("workers", "failed", "words"),
    [
        pytest.param([], [], "no worker is registered", id="none"),
        pytest.param([worker("a")], ["a"], "every live worker failed", id="all failed"),
        pytest.param([worker("a", capacity=MB)], [], "Lower alluxio.user.block.size.bytes.default", id="all too small"),
    ],
)
def test_no_worker_says_why(workers: list[WorkerInfo], failed: list[str], words: str) -> None:
    """`No available worker` alone sends people looking in the wrong place."""
    with pytest.raises(Unavailable, match="No available Alluxio worker found") as caught:
        worker_for_block(workers, 64 * MB, HERE, LocalFirst(), {address(host) for host in failed})
    assert words in str(caught.value)


def test_round_robin_takes_turns_and_most_available_the_emptiest() -> None:
    """A big copyFromLocal from one host must not put all of it on that host's worker."""
    workers = [worker("b"), worker("here"), worker("a", used=MB)]
    turns = RoundRobin()
    assert [worker_for_block(workers, MB, HERE, turns).host for _ in range(4)] == ["a", "b", "here", "a"]
    assert worker_for_block([worker("a", used=5), worker("b", used=3)], 1, HERE, MostAvailable()).host == "b"


def named(name: str, properties: Mapping[str, str] | None = None) -> Policy:
    """Return the policy for cold reads of a client whose site file names a class of 2.9."""
    conf = conf_of({READ_POLICY: f"alluxio.client.block.policy.{name}", **(properties or {})})
    return policy_of(conf, READ_POLICY, random.Random(1))


@pytest.mark.parametrize(
    ("name", "properties", "hosts"),
    [
        ("LocalFirstPolicy", {}, {"here"}),
        ("OfTheUsersOwn", {}, {"here"}),
        ("RoundRobinPolicy", {}, {"here", "near", "far"}),
        ("MostAvailableFirstPolicy", {}, {"far"}),
        ("CapacityBaseRandomPolicy", {}, {"far"}),
        ("SpecificHostPolicy", {"alluxio.worker.hostname": "near"}, {"near"}),
        ("SpecificHostPolicy", {"alluxio.worker.hostname": "gone"}, {"here", "near", "far"}),
        ("LocalFirstAvoidEvictionPolicy", {}, {"near"}),
        ("LocalFirstAvoidEvictionPolicy", {RESERVED: "64MB"}, {"far"}),
        ("LocalFirstAvoidEvictionPolicy", {RESERVED: "1PB"}, {"here"}),
    ],
)
def test_policies_go_by_the_names_of_2_9(name: str, properties: dict[str, str], hosts: set[str]) -> None:
    """A site file written for Java clients must keep its meaning."""
    workers = [worker("here", 64 * MB, used=1), worker("near", 64 * MB, rack="r1"), worker("far", MB * MB)]
    policy = named(name, properties)
    assert {worker_for_block(workers, 64 * MB, HERE, policy, (), 16).host for _ in range(30)} == hosts


@pytest.mark.parametrize(
    ("name", "shards", "official"),
    [
        ("DeterministicHashPolicy", 1, "2 2 0 2 2 4 2 2 2 1 2 1 4 2 0 4 4 3 0 1"),
        ("DeterministicHashPolicy", 2, "24 24 02 24 24 34 24 24 24 01 24 12 34 24 02 14 34 13 02 12"),
        ("CapacityBasedDeterministicHashPolicy", 1, "4 4 0 1 0 3 4 4 4 2 2 2 4 1 4 4 2 1 1 1"),
        ("CapacityBasedDeterministicHashPolicy", 2, "24 24 02 14 01 3 24 24 34 2 24 24 24 01 24 4 24 12 14 12"),
    ],
)
def test_hash_policies_choose_the_workers_that_official_clients_choose(name: str, shards: int, official: str) -> None:
    """Else Java and Python readers with one site file fetch twice. The classes of 2.9.6 have printed these choices."""
    places = [("b", 29999, 100), ("a-1", 29999, 200), ("B2", 29999, 300), ("a", 9999, 150), ("a", 10000, 250)]
    workers = [WorkerInfo(1, WorkerAddress(host, port, port), "ACTIVE", size * MB, 0) for host, port, size in places]
    numbers = {one.address: str(number) for number, one in enumerate(workers)}
    policy, choices = named(name, {f"{READ_POLICY}.deterministic.hash.shards": str(shards)}), []
    for n in range(1, 21):
        length, block_id = 1 if n % 4 else 160 * MB, (n << 24) + n % 3
        chosen = {numbers[worker_for_block(workers, length, HERE, policy, (), block_id)] for _ in range(20)}
        choices.append("".join(sorted(chosen)))
    assert " ".join(choices) == official


@pytest.mark.parametrize(
    ("at_master", "kind"), [(None, Owner), ("LocalFirstPolicy", LocalFirst), ("DeterministicHashPolicy", OfficialHash)]
)
def test_the_default_for_official_clients_is_not_taken_for_a_users_choice(at_master: str | None, kind: type) -> None:
    """And a choice in the master's site file holds, even if it names that default or the one of 2.9."""
    master = conf_of({READ_POLICY: f"alluxio.client.block.policy.{at_master}"} if at_master else {})
    sent = [(entry.name, entry.value or "", entry.source) for entry in master.cluster_properties()]
    (value,) = (value for name, value, _ in sent if name == READ_POLICY)
    assert value == f"alluxio.client.block.policy.{at_master or 'DeterministicHashPolicy'}"
    assert type(policy_of(conf_of().with_cluster_defaults(sent), READ_POLICY, random.Random())) is kind


TO_PERSIST = file(False, "TO_BE_PERSISTED")
LIVE = [worker("here"), worker("near", rack="r1"), worker("far")]


@pytest.mark.parametrize(
    ("of", "at", "failed", "expected"),
    [
        pytest.param(file(), block("far", "here"), [], Source(address("here"), SourceKind.LOCAL), id="a copy here"),
        pytest.param(file(), block("far"), [], Source(address("far"), SourceKind.REMOTE), id="a copy elsewhere"),
        pytest.param(
            file(), block(), [], Source(address("here"), SourceKind.UFS), id="no copy: through the worker here"
        ),
        pytest.param(
            file(), block("gone"), [], Source(address("here"), SourceKind.UFS), id="a copy on a worker that is not live"
        ),
        pytest.param(
            file(), block("here", "far"), ["here"], Source(address("far"), SourceKind.REMOTE), id="the near copy failed"
        ),
        pytest.param(
            file(False),
            block("gone"),
            [],
            Source(address("gone"), SourceKind.REMOTE),
            id="only copy: the list may be old",
        ),
        pytest.param(
            file(False), block("far"), ["far"], Source(address("far"), SourceKind.REMOTE), id="only copy failed: again"
        ),
        pytest.param(
            TO_PERSIST, block("far"), [], Source(address("far"), SourceKind.REMOTE), id="to be persisted: from its copy"
        ),
        pytest.param(
            TO_PERSIST, block(), [], Source(address("here"), SourceKind.UFS), id="to be persisted, no copy: overflowed"
        ),
        pytest.param(
            TO_PERSIST,
            block("far"),
            ["far"],
            Source(address("here"), SourceKind.UFS),
            id="to be persisted, only copy failed: it may have overflowed before it was cached",
        ),
    ],
)
def test_where_a_block_is_read(of: FileInfo, at: BlockInfo, failed: list[str], expected: Source) -> None:
    """Reading from the wrong place is slow; reading from nowhere although a copy exists is an outage."""
    found = source_for_block(of, at, LIVE, HERE, LocalFirst(random.Random(1)), {address(host) for host in failed})
    assert found == expected


def test_a_block_that_no_worker_can_hold_is_read_from_the_storage() -> None:
    """A small cache before large files must not be worse than none."""
    small = [worker("a", capacity=1), worker("b", capacity=2)]
    assert source_for_block(file(), block(), small, HERE, LocalFirst()) == Source(address("b"), SourceKind.UFS)
    assert source_for_block(file(), block(), small, HERE, LocalFirst(), {address("b")}).address == address("a")


def test_few_workers_are_asked_for_an_overflowed_block() -> None:
    """All see the same under storage: a hundred would give the same answer, one after the other, in each attempt."""
    live = [worker(str(number)) for number in range(100)]
    asked: set[WorkerAddress] = set()
    while (found := source_for_block(TO_PERSIST, block("99"), live, HERE, LocalFirst(), asked)).kind is SourceKind.UFS:
        asked.add(found.address)
        assert len(asked) < 10
    assert found.address == address("99")


def test_a_lost_block_names_the_file() -> None:
    """Whoever reads lost data must learn which file, and that waiting helps only if a worker comes back."""
    with pytest.raises(BlockHasNoCopy, match=r"Block 16 of /f is lost: its only copy .*never persisted"):
        source_for_block(file(False), block(), LIVE, HERE, LocalFirst())


@pytest.mark.parametrize(
    ("host", "may_open", "kind"),
    [("here", True, SourceKind.FILE), ("here", False, SourceKind.LOCAL), ("far", True, SourceKind.REMOTE)],
)
def test_only_a_replica_on_this_host_is_read_from_its_file(host: str, may_open: bool, kind: SourceKind) -> None:
    found = source_for_block(file(), block(host), LIVE, HERE, LocalFirst(), (), lambda worker: may_open)
    assert found == Source(address(host), kind)


@pytest.mark.parametrize(
    ("status", "was_last_resort", "has_other_replica", "step"),
    [
        pytest.param(Status.UNAVAILABLE, False, False, NextStep.NEXT_SOURCE, id="another worker may fetch it"),
        pytest.param(Status.UNAVAILABLE, True, False, NextStep.PAUSE, id="every source has failed"),
        pytest.param(Status.NOT_FOUND, False, True, NextStep.NEXT_SOURCE, id="evicted"),
        pytest.param(Status.PERMISSION_DENIED, False, True, NextStep.GIVE_UP, id="every source would refuse"),
        pytest.param(Status.OUT_OF_RANGE, False, True, NextStep.NEXT_SOURCE, id="one replica is short"),
        pytest.param(Status.OUT_OF_RANGE, False, False, NextStep.GIVE_UP, id="the last replica is short"),
        pytest.param(Status.OUT_OF_RANGE, True, False, NextStep.GIVE_UP, id="the master has another version"),
    ],
)
def test_what_follows_a_failure(status: Status, was_last_resort: bool, has_other_replica: bool, step: NextStep) -> None:
    assert after_failure(status, was_last_resort=was_last_resort, has_other_replica=has_other_replica) is step
