"""What `alluxio status` concludes, and the pauses of the supervisor."""

from __future__ import annotations

import time
from typing import Any

import pytest

from pyalluxio import __version__
from pyalluxio.cli.status import facts, text
from pyalluxio.client.admin.quorum import QuorumView
from pyalluxio.client.masters.session import client_name
from pyalluxio.master.state.features import HIGHEST
from pyalluxio.processes.local.crashes import Crashes
from pyalluxio.processes.up.write_types import WRITE_TYPE
from pyalluxio.wire.gen import journal_master_pb2 as pb
from tests.support.configuration import conf_of


def servers(hosts: str) -> list[facts.Data]:
    """Each word is the host of a server; with `!` it is down, with `?` it has no vote, with `*` a fault."""
    return [
        {
            "host": word.rstrip("!?*"),
            "state": facts.SILENT if "!" in word else facts.RUNNING,
            "votes": "?" not in word,
            "fault": "cut off" * ("*" in word),
        }
        for word in hosts.split()
    ]


@pytest.mark.parametrize(
    ("masters", "workers", "counts"),
    [
        ("a", "a", (0, 0, 0)),
        ("a b c", "a b c", (1, 1, 2)),
        ("a b c!", "a b c!", (0, 0, 1)),
        ("a b c?", "a b", (0, 0, 1)),
        ("a b c*", "a b", (0, 0, 1)),
        ("a b c", "a b*", (0, 1, 0)),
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
    lines = list(text.lines(facts.of_this_host(None, conf_of({})) | {"workers": workers, "mounts": []}))
    assert lines[0] == "hosts     z     worker (not responding)"
    assert "992 more" in lines[text.ROWS_MAX] and len(lines) < 24


def answer_of(host: str, hosts: str = "a b", **fields: Any) -> pb.GetQuorumInfoPResponse:
    """Return the answer of one master while `a` leads."""
    members = [
        pb.QuorumServerInfo(serverAddress={"host": each, "rpcPort": 1}, isLeader=each == "a", serverState=pb.AVAILABLE)
        for each in hosts.split()
    ]
    return pb.GetQuorumInfoPResponse(answeredBy=f"{host}:1", serverInfo=members, isServing=host == "a", **fields)


def shown(view: QuorumView, **more: Any) -> str:
    status = facts.of_this_host(None, conf_of({})) | {"mounts": [], "problems": []} | more
    facts.add_quorum(status, view)
    facts.compare_versions(status)
    return "\n".join(text.lines(status))


def test_an_older_leader_and_an_older_mounted_folder_are_problems() -> None:
    """That leader finds nothing wrong with a folder of its own version, and knows no higher level."""
    view = QuorumView({"a": answer_of("a", featureLevel=8), "b": answer_of("b", release=__version__)})
    mount = {"folder": "/lake", "path": "/", "readAheadCommand": None, "version": "0.6 or older"}
    lines = shown(view, mounts=[mount])
    assert "a  master (leader, version 0.6 or older)" in lines and "b  master (standby)" in lines
    assert f"Feature level 8. Level {HIGHEST} needs a newer version on all masters" in lines
    assert f"the leader (0.6 or older), the mounted folder {client_name('/lake')} (0.6 or older)." in lines


@pytest.mark.parametrize(("level", "outlook"), [(HIGHEST - 1, f"It rises to {HIGHEST} in 70 s."), (HIGHEST, "")])
def test_the_level_is_shown_until_it_has_risen(level: int, outlook: str) -> None:
    leader = answer_of("a", release=__version__, featureLevel=level, featureLevelOutlook=outlook)
    lines = shown(QuorumView({"a": leader}))
    assert (f"Feature level {level}. {outlook}" in lines) == bool(outlook)
    assert f"version   {__version__}" in lines and "problems  none" in lines


def test_recent_failovers_are_collected_from_all_masters() -> None:
    """A master forgets them when it restarts, and one that was paused overrates the time without a leader."""

    def failover(term: int, ago_s: int, gap_ms: int) -> dict[str, Any]:
        return {"term": term, "leader": f"m{term}:2", "atMs": int(1000 * (time.time() - ago_s)), "gapMs": gap_ms}

    seen = [failover(5, 10, 90_000), failover(4, 100, 40), failover(3, facts.FAILOVERS_SHOWN_S + 1, 500)]
    view = QuorumView({"a": answer_of("a", failovers=[failover(5, 99, 1200)]), "b": answer_of("b", failovers=seen)})
    latest, earlier = (line for line in shown(view).splitlines() if "took over" in line)
    assert latest.startswith("failovers m5:2 took over at ") and latest.endswith("after 1,200 ms without a leader")
    assert "m4:2" in earlier
    assert "took over" not in shown(QuorumView({"a": answer_of("a", "a", failovers=seen)}))


@pytest.mark.parametrize(
    ("folders", "words"),
    [
        ([], "CACHE_THROUGH"),
        (["/lake"], "ASYNC_THROUGH"),
        (["/lake/runs"], "CACHE_THROUGH or ASYNC_THROUGH, depending on the folder"),
    ],
)
def test_the_write_types_are_those_in_force(folders: list[str], words: str) -> None:
    """A user who reads CACHE_THROUGH believes that every closed file is stored."""
    storage = {"path": "/lake", "uri": "s3://lake", "readOnly": False, "shared": False, "options": {}}
    storage["folders"] = {folder: {WRITE_TYPE: "ASYNC_THROUGH"} for folder in folders}
    status = facts.of_this_host(None, conf_of({})) | {"writeType": "CACHE_THROUGH", "storages": [storage]}
    assert f"writes    {words}" in list(text.lines(status))


def test_the_pause_grows_until_a_process_runs_steadily() -> None:
    """A process that fails at once would keep a processor busy, and fill the disk with its log."""
    crashes, pauses_s = Crashes(), []
    for minute in (*range(9), 60):
        crashes.add(minute * 60_000, "")
        pauses_s.append(crashes.pause_s)
    assert pauses_s == [0.5, 1, 2, 4, 8, 16, 32, 60, 60, 0.5]


def test_a_crash_loop_is_over_when_the_process_outlives_its_last_run() -> None:
    """A process that crashes every two minutes must stay listed between its crashes, and a repaired one must not."""
    crashes = Crashes()
    for at_s in (1000, 1120, 1241):
        assert not crashes.is_loop(at_s, 0)
        crashes.add(at_s * 1000, "")
    assert [crashes.is_loop(1243 + running_s, 1243) for running_s in (0, 239, 241)] == [True, True, False]
    for _ in range(6):  # now it fails at once
        crashes.add(crashes.last_ms + int(1000 * crashes.pause_s), "")
    last_s = crashes.last_ms / 1000
    assert crashes.is_loop(last_s + 70, last_s - 1) and not crashes.is_loop(last_s + 81, last_s + 60)
    assert not crashes.is_loop(last_s + 26, last_s + 5), "its user has started it during the pause"
