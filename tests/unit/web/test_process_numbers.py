"""The figures of a process under the names of a Java machine, which dashboards made for 2.9 show."""

from __future__ import annotations

import resource
from types import SimpleNamespace

import psutil
import pytest

from pyalluxio.web.sources import process_numbers
from pyalluxio.web.sources.process_numbers import ProcessNumbers

MB = 1 << 20


class Host:
    """A host with one process, whose clock and figures the test sets."""

    def __init__(self, patch: pytest.MonkeyPatch) -> None:
        self.now_s = 100.0
        self.worked(in_use=200, idle=800)
        patch.setattr(psutil.Process, "memory_info", lambda _: SimpleNamespace(rss=70 * MB, shared=20 * MB))
        patch.setattr(psutil.Process, "num_threads", lambda _: 7)
        patch.setattr(psutil, "virtual_memory", lambda: SimpleNamespace(total=1000 * MB, free=200 * MB))
        patch.setattr(psutil, "cpu_times", lambda: self._times)
        self.numbers = ProcessNumbers(lambda: self.now_s)

    def worked(self, *, in_use: int, idle: int) -> None:
        self._times = SimpleNamespace(user=in_use, idle=idle, nice=0, system=0, iowait=0, irq=0, softirq=0, steal=0)


def test_memory_and_threads(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process_numbers, "_limits_bytes", lambda: [200 * MB, 1 << 60])
    found = Host(monkeypatch).numbers.gauges("Master")
    assert (found["heap.used"], found["non-heap.used"], found["total.used"]) == (50 * MB, 20 * MB, 70 * MB)
    assert (found["heap.max"], found["heap.usage"]) == (200 * MB, 0.25), "the limit of its container"
    assert (found["os.totalPhysicalMemory"], found["os.freePhysicalMemory"]) == (1000 * MB, 200 * MB)
    assert found["count"] == 7
    assert found["os.maxFileCount"] == resource.getrlimit(resource.RLIMIT_NOFILE)[0]


def test_processor_load_is_that_since_the_last_reading(monkeypatch: pytest.MonkeyPatch) -> None:
    host = Host(monkeypatch)
    assert host.numbers.gauges("Master")["os.cpuLoad"] == 0.2, "since the host started"
    host.worked(in_use=275, idle=825)
    assert host.numbers.gauges("Master")["os.cpuLoad"] == 0.2, "another reader in the same second"
    host.now_s += 15
    assert host.numbers.gauges("Master")["os.cpuLoad"] == 0.75


def test_pauses_and_the_state_of_the_event_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    """A loop that hangs answers no calls: panels for pauses of the Java machine show it."""
    numbers = Host(monkeypatch).numbers
    assert numbers.state == "IDLE"
    for passed_s, used_s, state in (
        (1.0, 0.01, "IDLE"),
        (1.1, 0.6, "ACTIVE"),
        (3.0, 2.5, "STRESSED"),
        (12.0, 12.0, "OVERLOADED"),
    ):
        numbers.looked(passed_s, used_s)
        assert numbers.state == state
    found = numbers.gauges("Worker")
    pauses = [found[f"Worker.Server.JvmPauseMonitor{name}"] for name in ("InfoTimeExceeded", "WarnTimeExceeded")]
    assert pauses == [1, 1]
    assert found["Worker.Server.JvmPauseMonitorTotalExtraTime"] == 13_100


def test_a_process_that_cannot_open_files() -> None:
    """A scrape that fails would take all other metrics with it."""
    limits, numbers = resource.getrlimit(resource.RLIMIT_NOFILE), ProcessNumbers()
    process_numbers._limits_bytes()
    resource.setrlimit(resource.RLIMIT_NOFILE, (0, limits[1]))
    try:
        found = numbers.gauges("Master")
    finally:
        resource.setrlimit(resource.RLIMIT_NOFILE, limits)
    assert (found["heap.used"], found["os.cpuLoad"]) == (0, 0)


def test_this_process() -> None:
    found = process_numbers.OF_THIS_PROCESS.gauges("Master")
    assert 10 * MB < found["heap.used"] < found["total.used"] < found["total.max"] <= found["os.totalPhysicalMemory"]
    assert found["os.openFileCount"] >= 3
    assert found["count"] >= 1
