"""How many processes a worker starts, what happens when they fail, and who may share their port."""

from __future__ import annotations

import asyncio
import signal
import socket
import sys
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.conf import Configuration
from pyalluxio.errors import ConfigurationError
from pyalluxio.processes.local import proc
from pyalluxio.processes.worker import serving_pool
from pyalluxio.processes.worker.serving_pool import PROCESSES, ServingPool, process_count
from pyalluxio.processes.worker.worker_port import Port, Settings, claimed
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.worker.serving import upkeep
from pyalluxio.worker.serving.hit_sharing import SharedHits
from pyalluxio.worker.serving.lending import Lender
from pyalluxio.worker.serving.ranges import RangeHosts
from pyalluxio.worker.serving.transfers import TransferHosts
from tests.support.configuration import conf_of
from tests.support.ports import free_port
from tests.support.waiting import until
from tests.support.worker.harness import running_worker

NO_STREAMS: Any = None


@pytest.fixture
async def hits(tmp_path: Path) -> AsyncIterator[SharedHits]:
    async with running_worker(tmp_path) as worker:
        yield worker.hits


def pool_of_one(hits: SharedHits | None = None) -> ServingPool:
    conf = Configuration(role="worker").with_overrides(
        {"alluxio.worker.bind.host": "127.0.0.1", "alluxio.master.rpc.addresses": f"127.0.0.1:{free_port()}"}
    )
    settings = Settings(conf, Port(free_port(), True, None), [], (700, 10, 10))
    return ServingPool(
        1,
        settings,
        Lender(
            [], NO_STREAMS, NO_STREAMS, pytest.fail, hits=hits, hosts=TransferHosts(None, None), ranges=RangeHosts()
        ),
        CallTimes(),
        dict,
        set(),
    )  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("cpus", "memory_gb", "count"), [(1, 64, 1), (2, 1, 2), (96, 8, 4), (96, 32, 8), (96, 999, 16)]
)
def test_one_process_for_each_core_up_to_a_limit(cpus: int, memory_gb: int, count: int) -> None:
    assert process_count(conf_of(role="worker", cpus=cpus, memory_bytes=memory_gb << 30)) == count


@pytest.mark.parametrize("count", ["0", "65"])
def test_an_absurd_number_is_refused(count: str) -> None:
    with pytest.raises(ConfigurationError, match=f"is {count}; set a number from 1 to 64"):
        process_count(conf_of({PROCESSES: count}, role="worker"))


@pytest.mark.parametrize("host", ["127.0.0.1", "0.0.0.0", "localhost"])
def test_a_port_is_claimed_by_one_worker_only(host: str) -> None:
    """Two that start at the same time must not both find it free."""
    with claimed(host, free_port()) as port, socket.socket() as server:
        with pytest.raises(ConfigurationError, match=f"using port {port}"), claimed(host, port):
            pass
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        server.bind((host, port))
        server.listen()


async def test_a_process_that_keeps_failing_is_given_up(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """Starting it again and again would take the processor time of the processes that work."""
    monkeypatch.setattr(serving_pool, "RESTART", RetryPolicy.counted(3, 0, 0))
    monkeypatch.setattr(sys, "executable", "false")
    pool = pool_of_one()
    pool.start()
    await until(lambda: "exit code 1. It is not replaced after 2 attempts" in caplog.text)
    assert (pool.ended_count, pool.serving_count, pool.pids()) == (3, 1, [])
    await pool.stop()


async def test_a_process_of_another_version_does_not_serve(
    monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    """An upgrade replaces the program on disk before the worker is restarted; the link has no versions."""
    monkeypatch.setattr(serving_pool, "RESTART", RetryPolicy.counted(1, 0, 0))
    monkeypatch.setattr(serving_pool, "__version__", "0.0.1")
    pool = pool_of_one()
    pool.start()
    await until(lambda: pool.ended_count, 60)
    await pool.stop()
    assert "This worker runs version 0.0.1, but" in capfd.readouterr().err


async def test_a_process_that_hangs_is_killed(
    hits: SharedHits, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """It would keep its locks, and the kernel would keep giving it a share of the new connections."""
    monkeypatch.setattr(serving_pool, "RESTART", RetryPolicy.counted(1, 0, 0))
    pool = pool_of_one(hits)
    pool.start()
    try:
        await until(lambda: pool.serving_count == 2, 60)
        (pid,) = pool.pids()
        proc.Identity(pid, proc.start_ticks(pid) or 0).signal(signal.SIGSTOP)
        monkeypatch.setattr(upkeep, "REPORT_INTERVAL_S", 0.001)
        await until(lambda: f"Serving process {pid} did not respond and was killed" in caplog.text)
        assert proc.start_ticks(pid) is None
    finally:
        await asyncio.wait_for(pool.stop(), 30)
