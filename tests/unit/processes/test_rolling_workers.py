"""Restarting workers one by one, on a cluster that a test plays."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field, replace

import pytest

from pyalluxio.client.admin.workers import DECOMMISSIONED, IN_SERVICE, KnownWorker
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.rolling_workers import Member, RollingRestart, Stopped


def known(host: str) -> KnownWorker:
    return KnownWorker(1, host, 29999, 30000, IN_SERVICE, None, 0, 0, 0)


@dataclass
class PlayedWorkers:
    """Workers w1, w2, ...; a restarted one is back after some looks."""

    count: int
    states: dict[str, KnownWorker] = field(default_factory=dict)
    story: list[str] = field(default_factory=list)
    looks_until_back: int = 3
    coming: dict[str, int] = field(default_factory=dict)
    needed: dict[str, str] = field(default_factory=dict)  # host -> why it may not stop
    broken: dict[str, str] = field(default_factory=dict)  # host -> what its start says
    now_s: float = 0.0

    def __post_init__(self) -> None:
        self.states = {f"w{number}": known(f"w{number}") for number in range(1, self.count + 1)}

    def set(self, host: str, state: str) -> None:
        self.states[host] = replace(self.states[host], state=state)

    def list(self) -> Sequence[KnownWorker]:
        for host in list(self.coming):
            self.coming[host] -= 1
            if not self.coming[host]:
                del self.coming[host]
                self.set(host, IN_SERVICE)
        return list(self.states.values())

    def empty(self, group: Sequence[KnownWorker]) -> str:
        self.story += [f"empty {worker.host}" for worker in group]
        self.set(group[0].host, DECOMMISSIONED)
        return self.needed.get(group[0].host, "")

    def enable(self, worker: KnownWorker) -> None:
        self.story.append(f"enable {worker.host}")
        self.set(worker.host, IN_SERVICE)

    def restart(self, host: Host) -> str:
        away = [name for name, worker in self.states.items() if worker.state not in (IN_SERVICE, "Disabled")]
        assert away == [host.name], "two are away at once, or one that was not emptied"
        self.story.append(f"restart {host}")
        if host.name not in self.broken and self.looks_until_back:
            self.coming[host.name] = self.looks_until_back
        return self.broken.get(host.name, "")

    def sleep(self, seconds: float) -> None:
        self.now_s += seconds

    def roll(self) -> RollingRestart:
        members = [Member(Host(name), worker.rpc_address) for name, worker in self.states.items()]
        rolling = RollingRestart(self, self.restart, lambda text: None, 30, lambda: self.now_s, self.sleep)
        rolling.run(members)
        return rolling


def test_one_after_the_other_each_emptied_first() -> None:
    """With two away at once, a block that both had would be nowhere."""
    played = PlayedWorkers(3)
    played.roll()
    assert played.story == [f"{act} w{number}" for number in (1, 2, 3) for act in ("empty", "restart")]


def test_a_worker_that_is_still_needed_is_put_back_and_ends_it() -> None:
    """Otherwise it would stay out of service forever, unnoticed."""
    played = PlayedWorkers(3, needed={"w2": "3 blocks are nowhere else"})
    with pytest.raises(Stopped, match=r"w2 is still needed.*3 blocks") as stopped:
        played.roll()
    assert played.story == ["empty w1", "restart w1", "empty w2", "enable w2"]
    assert "Restarted: w1. Not restarted: w2, w3." in str(stopped.value)


def test_the_first_that_does_not_start_ends_it() -> None:
    """A mistake in the new configuration would stop one worker after the other."""
    played = PlayedWorkers(3, broken={"w1": "the quota is too small."})
    with pytest.raises(Stopped, match="w1 did not restart: the quota is too small") as stopped:
        played.roll()
    assert played.story == ["empty w1", "restart w1"]
    assert "Not restarted: w2, w3." in str(stopped.value)
    assert "`process start worker` on w1" in str(stopped.value)


def test_a_worker_that_runs_but_does_not_register_ends_it() -> None:
    played = PlayedWorkers(2, looks_until_back=0)
    with pytest.raises(Stopped, match="w1 runs, but the masters list it as decommissioned"):
        played.roll()
    assert played.now_s >= 30


def test_the_workers_of_a_large_host_are_emptied_together() -> None:
    """They restart together, so none of them can keep the blocks of another. A silent one is from an earlier layout."""
    played = PlayedWorkers(2, needed={"w1": "3 blocks are nowhere else"})
    first = played.states["w1"] = replace(played.states["w1"], group="w1")
    played.states["second"] = replace(first, rpc_port=30001, web_port=30002)
    played.states["former"] = replace(first, rpc_port=30003, web_port=30004, state=DECOMMISSIONED, silent_s=3600)
    with pytest.raises(Stopped, match="w1 is still needed"):
        played.roll()
    assert played.story == ["empty w1", "empty w1", "enable w1", "enable w1"]
    del played.states["w2"]
    with pytest.raises(Stopped, match="No other worker is in service"):
        played.roll()


def test_the_only_worker_is_not_restarted_without_a_pause() -> None:
    """Clients would find none, and there is nowhere to bring its blocks."""
    played = PlayedWorkers(1)
    with pytest.raises(Stopped, match="`process restart workers`"):
        played.roll()
    assert played.story == []


def test_workers_that_the_operator_disabled_are_left_alone() -> None:
    played = PlayedWorkers(3)
    played.set("w2", "Disabled")
    played.roll()
    assert played.story == ["empty w1", "restart w1", "empty w3", "restart w3"]
