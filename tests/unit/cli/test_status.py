"""What `alluxio status` concludes, and the pauses of the supervisor."""

from __future__ import annotations

import pytest

from pyalluxio.cli.status import facts, text
from pyalluxio.processes.up.supervisor import Crashes


def servers(hosts: str) -> list[facts.Data]:
    """Each word is the host of a server; with `!` it is down, and with `?` it has no vote."""
    return [
        {"host": word.rstrip("!?"), "state": facts.SILENT if "!" in word else facts.RUNNING, "votes": "?" not in word}
        for word in hosts.split()
    ]


@pytest.mark.parametrize(
    ("masters", "workers", "counts"),
    [
        ("a", "a", (0, 0, 0)),
        ("a b c", "a b c", (1, 1, 2)),
        ("a b c!", "a b c!", (0, 0, 1)),
        ("a b c?", "a b", (0, 0, 1)),
        ("a a b", "a b", (0, 1, 1)),
        ("a b c", "d d", (0, 1, 1)),
        ("a a b c d", "a b c", (1, 2, 2)),
        ("a b! c!", "", (0, 0, 0)),
    ],
)
def test_it_counts_on_the_worst_failure(masters: str, workers: str, counts: tuple[int, int, int]) -> None:
    """An operator who reads that a host may fail will reboot one."""
    found = facts.survives(servers(masters), servers(workers))
    assert (found["hosts"], found["masters"], found["workers"]) == counts


def test_a_thousand_hosts_fit_on_a_screen_with_the_faulty_one_first() -> None:
    workers = servers(" ".join(f"w{number}" for number in range(999)) + " z!")
    lines = list(text.lines(facts.of_this_host(None) | {"workers": workers, "mounts": []}))
    assert lines[0] == "hosts     z     worker (not responding)"
    assert "992 more" in lines[text.ROWS_MAX] and len(lines) < 24


def test_the_pause_grows_until_a_process_runs_steadily() -> None:
    """A process that fails at once would keep a processor busy, and fill the disk with its log."""
    crashes, pauses_s = Crashes(), []
    for minute in (*range(9), 60):
        crashes.add(minute * 60_000, "")
        pauses_s.append(crashes.pause_s)
    assert pauses_s == [0.5, 1, 2, 4, 8, 16, 32, 60, 60, 0.5]
