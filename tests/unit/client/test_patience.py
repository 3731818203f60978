"""How long calls wait for masters that are away, in simulated time; and which addresses a fallback believes."""

from __future__ import annotations

import asyncio
import os

import pytest

from pyalluxio.client.masters import patience
from pyalluxio.client.masters.leader import LeaderFinder
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.client.masters.patience import Patience
from pyalluxio.client.read.fallback_rules import is_same_service
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import Unavailable, unreachable
from pyalluxio.wire.client.channel import ChannelOptions
from tests.sim.loop import VirtualLoop

MASTERS = ("m1.invalid:1", "m2.invalid:1")


@pytest.mark.parametrize(
    ("client", "call", "why", "expected_s"),
    [
        ("running", "exists", "timed out", 900),
        ("forked", "exists", "timed out", 900),
        ("new", "exists", "timed out", 120),
        ("with a duration", "exists", "timed out", 120),
        ("running", "delete", "Connection refused", 900),
        ("running", "delete", "timed out", 120),
    ],
)
def test_only_a_running_job_outwaits_an_outage(
    client: str, call: str, why: str, expected_s: int, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """A job would die after two minutes, or a wrong address would take a quarter of an hour to show."""
    monkeypatch.setattr(patience, "_reached_by", {MASTERS: os.getppid() if client == "forked" else os.getpid()})
    waits = Patience(MASTERS, has_duration=client == "with a duration")
    if client not in ("new", "forked"):
        waits.note_answer()

    async def probe(address: str) -> None:
        raise unreachable(address, why)

    async def waited_s() -> float:
        master, began_s = MasterClient(LeaderFinder(MASTERS, probe), ChannelOptions(), patience=waits), now_s()
        with pytest.raises(Unavailable):
            await getattr(master, call)("/a", None)
        return now_s() - began_s

    with asyncio.Runner(loop_factory=VirtualLoop) as runner:
        assert round(runner.run(waited_s())) == expected_s
    assert sum(why in line and "Waiting for a master" in line for line in caplog.messages) == expected_s // 60


@pytest.mark.parametrize(
    ("address", "master", "is_same"),
    [
        ("https://s3.example.com", "m1:1", True),
        ("http://127.0.0.1:9000", "localhost:1", True),
        ("http://localhost:9000", "m1:1", False),
        ("http://[::1]:9000", "m1:1", False),
        ("", "localhost:1", False),
    ],
)
def test_the_leaders_loopback_is_another_service(address: str, master: str, is_same: bool) -> None:
    """A bucket of the same name on the client's own host would be taken for the cluster's."""
    assert is_same_service(address, [master], is_single_user=False) == is_same
