"""The client's calls for jobs, against small masters on loopback."""

from __future__ import annotations

import pytest

from pyalluxio.client.admin.jobs import Jobs, Progress
from pyalluxio.client.masters.leader import JOB_MASTER, LeaderFinder, version_probe
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.errors import Unimplemented
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import job_master_pb2 as pb
from tests.support.client.small_cluster import QUICK
from tests.support.client.small_job_master import NUMBER, SmallJobMaster, client_of
from tests.support.ports import free_port


def not_asked() -> MasterClient:
    raise AssertionError("the masters answer")


async def test_waiting_survives_a_change_of_the_leader(monkeypatch: pytest.MonkeyPatch) -> None:
    """A copy of a day must not have to be watched anew because a master was restarted."""
    monkeypatch.setattr("pyalluxio.client.admin.jobs.POLL_S", 0.01)
    steps = [pb.RUNNING, pb.RUNNING, pb.RUNNING, pb.FAILED]
    second = SmallJobMaster(steps, is_leading=False)
    first = SmallJobMaster(steps, leads_for=2, successor=second)
    shown: list[Progress] = []
    async with client_of(first, second) as client:
        outcome = await Jobs(client, not_asked).ended(NUMBER, lambda progress, _: shown.append(progress))
    assert [progress.file_count for progress in shown] == [6, 7, 8, 9]
    assert (outcome.state, outcome.verb, outcome.done) == ("FAILED", "copied", ("/a,b",))
    assert outcome.failures == (("/c", "It is gone."),)
    assert not first.is_leading


async def test_masters_without_jobs_have_job_masters() -> None:
    """Official masters refuse the calls. A move must never become a copy there."""
    official = SmallJobMaster([], is_official=True)
    async with client_of(None) as masters, client_of(official, service=JOB_MASTER) as job_masters:
        jobs = Jobs(masters, lambda: job_masters)
        with pytest.raises(Unimplemented, match="cannot move files"):
            await jobs.move("/a", "/b")
        assert await jobs.copy("/a", "/b") == NUMBER
        assert len(official.submitted) == 1


async def test_without_any_job_master_both_are_named() -> None:
    port = free_port()
    options = ChannelOptions(user="tester")
    async with client_of(None) as masters:
        absent = MasterClient(
            LeaderFinder([f"127.0.0.1:{port}"], version_probe(options, 1.0, JOB_MASTER)),
            options,
            QUICK._replace(unreachable_max_ms=100),
        )
        with pytest.raises(Unimplemented, match=f"does not run such jobs: .*127.0.0.1:{port}"):
            await Jobs(masters, lambda: absent).copy("/a", "/b")
