"""The journaled feature level: it rises when no member can be stopped by it, and newer data are refused by name."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import ConfigurationError, DiskFull, FailedPrecondition, InvariantViolated, Unavailable
from pyalluxio.ids import Index, Term
from pyalluxio.journal import codec
from pyalluxio.journal.entries import FeatureLevelEntry
from pyalluxio.journal.status import JournalStatus, PeerStatus
from pyalluxio.master.cluster.level_rise import DELAY, ENABLED, INHERITED_MAX_S, SILENT_MS, LevelRise
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.master.state import features
from pyalluxio.master.state.apply import apply
from pyalluxio.master.state.backup import entries_of
from pyalluxio.master.state.features import HIGHEST, Feature
from pyalluxio.master.state.tx import COUNTERS, FEATURE_LEVEL, NEXT_SEQUENCE, View
from pyalluxio.raft.messages import Configuration, EntryKind, PeerId, Role
from tests.support.configuration import conf_of
from tests.support.master.master_harness import Disk
from tests.support.master.namespace import START_MS, Namespace

DELAY_S = 600.0


class Cluster:
    """The leading master of a quorum, with a clock that the test moves. `others`: the level of each other member."""

    def __init__(self, namespace: Namespace, others: Mapping[str, int | None], *, is_new: bool = False) -> None:
        self.namespace = namespace
        self.others = dict(others)
        self.silent_ms = dict.fromkeys(others, 100)
        self.start_time_ms = START_MS - 1 if is_new else START_MS + 1
        self.is_serving = True
        self.now_s = 0.0
        self.properties: dict[str, str] = {}
        self.rise = LevelRise(self, self.submit, self.status, lambda: conf_of(self.properties), self)

    def committed_state(self) -> View:
        return self.namespace.store.read()

    async def submit(self, operation: Callable[[Any], None]) -> None:
        with self.namespace.batch() as context:
            operation(context)

    def status(self) -> JournalStatus:
        def member(address: str, level: int | None, silent_ms: int, *, is_leader: bool = False) -> PeerStatus:
            return PeerStatus(address, Index(9), 0, silent_ms, True, False, is_leader, 0, level)

        peers = [member("m1:1", None, 0, is_leader=True)]
        peers += [member(address, level, self.silent_ms[address]) for address, level in self.others.items()]
        at = Index(9)
        return JournalStatus(
            Role.LEADER, Term(1), PeerId("m1_1"), at, at, at, at, 0, Configuration(()), False, peers=tuple(peers)
        )

    def now_ms(self) -> int:
        return START_MS

    def monotonic_s(self) -> float:
        return self.now_s

    async def after(self, seconds: float) -> int:
        """Let time pass, and return the level then."""
        self.now_s += seconds
        await self.rise.look()
        return self.rise.level()


async def test_a_new_cluster_has_the_highest_level_at_once(namespace: Namespace) -> None:
    """New features are there from the first day, without a wait for an upgrade that nobody makes."""
    assert await Cluster(namespace, {}, is_new=True).after(0) == HIGHEST


@pytest.mark.parametrize(
    ("others", "is_new", "level"),
    [
        ({}, True, HIGHEST),
        ({"m2:1": HIGHEST, "m3:1": HIGHEST}, True, HIGHEST),
        ({"m2:1": HIGHEST, "m3:1": None}, True, 0),
        ({"m2:1": HIGHEST, "m3:1": 0}, True, 0),
        ({}, False, 0),
    ],
)
async def test_the_same_rules_hold_before_a_leader_serves(namespace: Namespace, others, is_new, level) -> None:
    cluster = Cluster(namespace, others, is_new=is_new)
    cluster.is_serving = False
    await cluster.rise.before_serving()
    assert cluster.rise.level() == level


async def test_an_upgraded_cluster_leaves_time_to_return(namespace: Namespace) -> None:
    """An operator who sees after a few minutes that the new version does not work for him must be able to go back."""
    cluster = Cluster(namespace, {"m2:1": HIGHEST, "m3:1": HIGHEST})
    assert await cluster.after(0) == 0
    assert cluster.rise.outlook() == f"It rises to {HIGHEST} in 600 s, unless a master returns to an older version."
    assert await cluster.after(DELAY_S - 1) == 0
    assert await cluster.after(1) == HIGHEST
    assert cluster.rise.outlook() == ""


@pytest.mark.parametrize("is_new", [False, True])
async def test_an_older_member_keeps_the_level_down(namespace: Namespace, *, is_new: bool) -> None:
    """The entry would stop it: official masters, and the first released version, die on what they do not know."""
    cluster = Cluster(namespace, {"m2:1": HIGHEST, "m3:1": 0}, is_new=is_new)
    assert [await cluster.after(DELAY_S) for _ in range(3)] == [0, 0, 0]
    assert cluster.rise.outlook() == f"Level {HIGHEST} needs a newer version on all masters: m3:1 supports only 0."
    cluster.others["m3:1"] = HIGHEST
    assert await cluster.after(0) == 0, "it was upgraded just now"
    assert await cluster.after(DELAY_S) == HIGHEST


@pytest.mark.parametrize("level", [None, HIGHEST])
async def test_a_member_that_is_down_may_return_with_an_older_version(namespace: Namespace, level: int | None) -> None:
    cluster = Cluster(namespace, {"m2:1": HIGHEST, "m3:1": HIGHEST})
    assert await cluster.after(0) == 0
    cluster.others["m3:1"], cluster.silent_ms["m3:1"] = level, SILENT_MS + 1
    assert await cluster.after(DELAY_S) == 0
    assert cluster.rise.outlook() == f"Level {HIGHEST} needs a newer version on all masters: m3:1 does not answer."
    cluster.others["m3:1"], cluster.silent_ms["m3:1"] = HIGHEST, 0
    assert await cluster.after(0) == 0, "the time of its silence does not count"
    assert await cluster.after(DELAY_S) == HIGHEST


async def successor_at(namespace: Namespace, waited_s: float) -> Cluster:
    """Return a standby that has just heard from a leader which has waited for so long."""
    leader, standby = (Cluster(namespace, {"m2:1": HIGHEST, "m3:1": HIGHEST}) for _ in range(2))
    await leader.after(0)
    await leader.after(waited_s)
    standby.is_serving, standby.now_s = False, 5000.0
    standby.rise.inherit(leader.rise.progress)
    return standby


async def test_the_next_leader_continues_the_wait(namespace: Namespace) -> None:
    """With a fail-over every few minutes, the level would never rise."""
    cluster = await successor_at(namespace, DELAY_S - 100)
    await cluster.after(3)
    cluster.is_serving, cluster.others["m2:1"] = True, None
    assert [await cluster.after(DELAY_S) for _ in range(2)] == [0, 0], (
        "the last leader may return with an older version"
    )
    cluster.others["m2:1"] = HIGHEST
    assert cluster.rise.outlook().startswith(f"It rises to {HIGHEST} in 100 s")
    assert [await cluster.after(seconds) for seconds in (0, 99, 1)] == [0, 0, HIGHEST]


@pytest.mark.parametrize("third", [HIGHEST, None])
async def test_an_older_member_voids_the_inherited_wait(namespace: Namespace, third: int | None) -> None:
    """The fail-over may be the first step of the way back."""
    cluster = await successor_at(namespace, DELAY_S - 1)
    cluster.is_serving, cluster.others = True, {"m2:1": 0, "m3:1": third}
    assert [await cluster.after(DELAY_S) for _ in range(2)] == [0, 0]
    cluster.others = dict.fromkeys(cluster.others, HIGHEST)
    assert [await cluster.after(seconds) for seconds in (0, DELAY_S - 1, 1)] == [0, 0, HIGHEST]


async def test_an_old_report_of_the_wait_does_not_count(namespace: Namespace) -> None:
    """What the members supported long ago says nothing about the time since."""
    cluster = await successor_at(namespace, DELAY_S - 1)
    await cluster.after(INHERITED_MAX_S + 1)
    cluster.is_serving = True
    assert [await cluster.after(seconds) for seconds in (0, DELAY_S - 1, 1)] == [0, 0, HIGHEST]


async def test_a_much_later_leadership_begins_anew(namespace: Namespace) -> None:
    """What the members supported when this master led before says nothing about now."""
    cluster = Cluster(namespace, {"m2:1": HIGHEST})
    await cluster.after(0)
    cluster.is_serving = False
    assert await cluster.after(DELAY_S) == 0
    cluster.is_serving = True
    assert await cluster.after(0) == 0
    assert await cluster.after(DELAY_S) == HIGHEST


async def test_properties_delay_and_prevent_it(namespace: Namespace) -> None:
    cluster = Cluster(namespace, {"m2:1": HIGHEST})
    cluster.properties = {ENABLED: "false", DELAY: "1min"}
    assert [await cluster.after(DELAY_S) for _ in range(2)] == [0, 0]
    assert cluster.rise.outlook() == f"{ENABLED}=false keeps it there."
    cluster.properties[ENABLED] = "true"
    assert await cluster.after(0) == HIGHEST


async def test_a_member_that_returns_too_late_is_refused(namespace: Namespace) -> None:
    """An older version whose store is past the entry would not notice; it ends at the next one, which names it."""
    cluster = Cluster(namespace, {"m2:1": HIGHEST, "m3:1": HIGHEST}, is_new=True)
    await cluster.after(0)
    entries = len(namespace.journal)
    for round_ in (1, 2):
        cluster.others["m3:1"] = 0
        assert [await cluster.after(1) for _ in range(3)] == [HIGHEST] * 3
        assert namespace.journal[entries:] == [FeatureLevelEntry(HIGHEST)] * round_
        assert cluster.rise.outlook() == "m3:1 supports only 0: install the version there that the other masters run."
        cluster.others["m3:1"] = None
        await cluster.after(1)
    cluster.others = {"m2:1": 0, "m3:1": 0}
    await cluster.after(1)
    assert len(namespace.journal) == entries + 2, "without both there would be no majority"


@pytest.mark.parametrize(("oldest", "level"), [(2, 0), (7, 0), (8, 8)])
async def test_it_never_rises_to_a_level_of_earlier_releases(namespace: Namespace, oldest: int, level: int) -> None:
    cluster = Cluster(namespace, {"m2:1": HIGHEST, "m3:1": oldest})
    assert [await cluster.after(DELAY_S) for _ in range(2)] == [0, level]


@pytest.mark.parametrize("earlier", range(1, 8))
@pytest.mark.parametrize("others", [(), (8, 8), (HIGHEST, None), (HIGHEST, HIGHEST), (8, 6)], ids=str)
async def test_an_earlier_level_rises_to_that_of_0_6_before_a_leader_serves(namespace: Namespace, earlier, others):
    """Served like level 0, its tokens could not be revoked. With the highest level, there were no way back to 0.6."""
    namespace.emit(FeatureLevelEntry(earlier))
    cluster = Cluster(namespace, {f"m{number}:1": level for number, level in enumerate(others, 2)})
    cluster.is_serving, cluster.properties = False, {ENABLED: "false"}
    entries = len(namespace.journal)
    for _ in range(2):
        await cluster.rise.before_serving()
    assert namespace.journal[entries:] == [FeatureLevelEntry(8)]


@pytest.mark.parametrize("third", [6, None])
async def test_a_leader_ends_rather_than_a_majority_of_older_masters(namespace: Namespace, third: int | None) -> None:
    """One upgraded master would stop the whole cluster, with no way back."""
    namespace.emit(FeatureLevelEntry(6))
    cluster = Cluster(namespace, {"m2:1": 6, "m3:1": third})
    with pytest.raises(ConfigurationError, match=r"masters at m2:1.* do not support level 8\. Stop all masters"):
        await cluster.rise.before_serving()
    assert cluster.rise.level() == 6


# --- the state -----------------------------------------------------------------------------------------------------


def test_features_are_on_from_their_level_on(namespace: Namespace) -> None:
    with namespace.store.read() as tx:
        assert not features.is_on(tx, Feature.EXTENSIONS)
        assert "feature level 8" in features.why_off(Feature.EXTENSIONS)
    with namespace.batch() as context:
        context.emit(FeatureLevelEntry(8))
    with namespace.store.read() as tx:
        assert features.is_on(tx, Feature.EXTENSIONS)


def test_a_journal_of_a_newer_version_is_refused_by_its_level(namespace: Namespace) -> None:
    tx = namespace.store.begin()
    with pytest.raises(InvariantViolated, match=rf"has feature level {HIGHEST + 1}, and this version supports only"):
        apply(tx, tx.get(COUNTERS, NEXT_SEQUENCE) or 0, FeatureLevelEntry(HIGHEST + 1))
    tx.abort()


def test_a_backup_has_no_level(namespace: Namespace) -> None:
    """Official masters read our backups, and end at an entry that they do not know."""
    with namespace.batch() as context:
        context.emit(FeatureLevelEntry(8))
    with namespace.store.read() as tx:
        assert not any(isinstance(entry, FeatureLevelEntry) for entry in entries_of(tx))


def test_a_metastore_of_a_newer_version_is_refused(tmp_path: Path) -> None:
    """It may have rows that this version would ignore, or destroy."""
    state = DurableState(tmp_path)
    tx = state.open().begin()
    tx.put(COUNTERS, FEATURE_LEVEL, HIGHEST + 1)
    tx.commit()
    state.close()
    for _ in range(2):
        with pytest.raises(FailedPrecondition, match=rf"The namespace in {tmp_path}.* has feature level {HIGHEST + 1}"):
            DurableState(tmp_path).open()


async def test_a_master_journals_it_like_any_change() -> None:
    """A standby, and the next start, must have the same level."""
    disk = Disk()
    disk.feature_level = 0
    async with disk.master() as harness:
        master = harness.master
        alone = Cluster(Namespace(), {}).status
        rise = LevelRise(master, master.pipeline.submit, alone, lambda: master.configuration.conf, disk.clock)
        assert rise.level() == 0
        await rise.look()
        assert rise.level() == HIGHEST
        assert any(isinstance(entry, FeatureLevelEntry) for entry in disk_entries(disk))
    disk.check()


@pytest.mark.parametrize("error", [None, Unavailable, DiskFull])
async def test_no_client_sees_a_new_cluster_without_its_level(error) -> None:
    """A failed rise is repeated first, unless the disk is full."""
    disk, errors = Disk(), [error] if error else []
    async with disk.master(leads=False) as harness:
        master = harness.master

        async def submit(operation) -> None:
            assert not master.is_serving
            if errors:
                raise errors.pop()("not now")
            await master.pipeline.submit(operation)

        rise = LevelRise(master, submit, Cluster(Namespace(), {}).status, lambda: master.conf, disk.clock)
        master.prepare_with(rise.before_serving)
        harness.journal.lead()
        await asyncio.wait_for(master.wait_until_serving(), 30)
        assert rise.level() == (0 if error is DiskFull else HIGHEST)


def disk_entries(disk: Disk) -> list[object]:
    data = [entry.data for entry in disk.log if entry.kind is EntryKind.DATA]
    return [entry for each in data for _, entry in codec.decode_batch(each)]
