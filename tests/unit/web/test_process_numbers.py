"""The figures of a process under the names of a Java machine, which dashboards made for 2.9 show."""

from __future__ import annotations

import resource
from pathlib import Path

import pytest

from pyalluxio.web.sources import process_numbers
from pyalluxio.web.sources.process_numbers import ProcessNumbers

MB = 1 << 20
STATUS = """Name:\tpython
VmRSS:\t   71680 kB
RssAnon:\t   51200 kB
RssFile:\t   20480 kB
RssShmem:\t       0 kB
Threads:\t7
"""


class Host:
    """A host with one process, whose clock and files the test sets."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.now_s = 100.0
        (folder / "self/fd").mkdir(parents=True)
        (folder / "self/status").write_text(STATUS)
        (folder / "meminfo").write_text("MemTotal: 1024000 kB\nMemFree: 204800 kB\nHugePages_Total: 3\n")
        self.worked(in_use=200, idle=800)
        self.numbers = ProcessNumbers(folder, lambda: self.now_s)

    def worked(self, *, in_use: int, idle: int) -> None:
        (self.folder / "stat").write_text(f"cpu  {in_use} 0 0 {idle} 0 0 0 0 0 0\ncpu0 1 2 3 4\n")


def test_memory_and_threads(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(process_numbers, "_limits_bytes", lambda: [200 * MB, 1 << 60])
    found = Host(tmp_path).numbers.gauges("Master")
    assert (found["heap.used"], found["non-heap.used"], found["total.used"]) == (50 * MB, 20 * MB, 70 * MB)
    assert (found["heap.max"], found["heap.usage"]) == (200 * MB, 0.25), "the limit of its container"
    assert (found["os.totalPhysicalMemory"], found["os.freePhysicalMemory"]) == (1000 * MB, 200 * MB)
    assert found["count"] == 7
    assert found["os.maxFileCount"] == resource.getrlimit(resource.RLIMIT_NOFILE)[0]


def test_processor_load_is_that_since_the_last_reading(tmp_path: Path) -> None:
    host = Host(tmp_path)
    assert host.numbers.gauges("Master")["os.cpuLoad"] == 0.2, "since the host started"
    host.worked(in_use=275, idle=825)
    assert host.numbers.gauges("Master")["os.cpuLoad"] == 0.2, "another reader in the same second"
    host.now_s += 15
    assert host.numbers.gauges("Master")["os.cpuLoad"] == 0.75


def test_pauses_and_the_state_of_the_event_loop(tmp_path: Path) -> None:
    """A loop that hangs answers no calls: panels for pauses of the Java machine show it."""
    numbers = Host(tmp_path).numbers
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


def test_a_system_without_these_files(tmp_path: Path) -> None:
    """A scrape that fails would take all other metrics with it."""
    found = ProcessNumbers(tmp_path / "nothing").gauges("Master")
    assert (found["heap.used"], found["os.cpuLoad"], found["os.openFileCount"]) == (0, 0, 0)


def test_this_process() -> None:
    found = process_numbers.OF_THIS_PROCESS.gauges("Master")
    assert 10 * MB < found["heap.used"] < found["total.used"] < found["total.max"] <= found["os.totalPhysicalMemory"]
    assert found["os.openFileCount"] >= 3
    assert found["count"] >= 1
