"""`process start|stop|status` for several hosts, with hosts that answer what the test says."""

from __future__ import annotations

import io
import json
from pathlib import Path

import pytest
from rich.console import Console

from pyalluxio.cli.cluster.host_table import LiveTable
from pyalluxio.processes.hosts.host_files import Host
from pyalluxio.processes.hosts.many_hosts import Job, Result
from tests.support.fake_ssh import FakeSsh
from tests.unit.cli.conftest import Run

MASTERS = ["203.0.113.1", "203.0.113.2", "203.0.113.3"]
WORKERS = ["203.0.113.4", "203.0.113.5"]
WELL = "echo '[ OK ] The process is in a healthy state' >&2"


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, alluxio: Run) -> FakeSsh:
    """Three masters and two workers; the second master leads."""
    for name, listed in (("masters", MASTERS), ("workers", WORKERS)):
        (tmp_path / "home/conf" / name).write_text("\n".join(listed))
    fake = FakeSsh(tmp_path / "ssh", monkeypatch)
    fake.does(WELL)
    for host in MASTERS:
        role = "LEADER" if host == MASTERS[1] else "STANDBY"
        row = {"process": "master", "pid": 7, "health": "healthy", "role": role, "journal": f"{host}:19200"}
        row["version"] = "0.2.0" if role == "LEADER" else "0.1.0"
        fake.does(f"case $1 in *status*) echo '{json.dumps([row])}';; *) {WELL};; esac", host)
    return fake


def called(hosts: FakeSsh, operation: str) -> list[str]:
    """Return the hosts on which `process <operation>` ran, in that order."""
    return [call.host for call in hosts.calls if operation in call.words]


def test_start_all_begins_with_the_masters(alluxio: Run, hosts: FakeSsh) -> None:
    code, out, err = alluxio("process", "start", "all", "--timeout", "9")
    assert (code, out) == (0, ""), err
    order = called(hosts, "start")
    assert sorted(order[:3]) == MASTERS
    assert sorted(order[3:]) == WORKERS
    assert hosts.calls[0].words[-5:] == ["process", "start", "master", "--timeout", "9"]
    assert err.count("healthy state") == 5
    assert err.endswith("[ OK ] Started all\n")


def test_one_master_missing_does_not_keep_the_workers_waiting(alluxio: Run, hosts: FakeSsh, tmp_path: Path) -> None:
    """Two of three masters are a cluster; that is what they are for."""
    hosts.does("echo 'ssh: connect to host x port 22: Connection refused' >&2; exit 255", MASTERS[0])
    hosts.does("echo 'The tier MEM is full.' >&2; exit 1", WORKERS[1])
    code, _, err = alluxio("process", "start", "all")
    assert code == 1
    assert called(hosts, "start")[3:] == WORKERS or called(hosts, "start")[3:] == WORKERS[::-1]
    failures = err[err.index("At least one error encountered") :]
    assert f"{MASTERS[0]} (master): ebj@{MASTERS[0]}, port 2222: no ssh server listens there" in failures
    assert f"{WORKERS[1]} (worker): The tier MEM is full." in failures
    assert f"its log: {WORKERS[1]}:{tmp_path}/home/logs/worker.log" in failures
    assert f"{tmp_path}/home/logs/task.log" in failures


def test_without_a_majority_of_masters_no_worker_starts(alluxio: Run, hosts: FakeSsh) -> None:
    for host in MASTERS[:2]:
        hosts.does("echo 'The journal is not formatted.' >&2; exit 1", host)
    code, _, err = alluxio("process", "start", "all")
    assert code == 1
    assert sorted(called(hosts, "start")) == MASTERS
    assert "The workers were not started: 1 of 3 masters serve." in err


def test_stop_all_ends_with_the_leader(alluxio: Run, hosts: FakeSsh) -> None:
    """A leader that goes first hands over to one that is about to go, and so on."""
    assert alluxio("process", "stop", "all", "--soft")[0] == 0
    order = called(hosts, "stop")
    assert sorted(order[:2]) == WORKERS
    assert sorted(order[2:4]) == [MASTERS[0], MASTERS[2]]
    assert order[4:] == [MASTERS[1]]
    assert "--soft" in hosts.calls[-1].words


def test_status_of_all(alluxio: Run, hosts: FakeSsh) -> None:
    row = {"process": "worker", "pid": None, "health": "not running"}
    hosts.does(f"echo '{json.dumps([row])}'; exit 1", WORKERS[0])
    hosts.does("echo 'ssh: connect to host x port 22: No route to host' >&2; exit 255", WORKERS[1])
    code, out, _ = alluxio("process", "status", "all")
    assert code == 1
    lines = out.splitlines()
    assert len(lines) == 6
    assert "LEADER" in lines[2]
    assert "0.2.0" in lines[2], "half way through an upgrade it is the only one"
    assert lines[4].endswith("not running")
    assert "there is no route to this host" in lines[5]
    code, out, _ = alluxio("process", "status", "masters", "--json")
    assert code == 0
    assert [row["host"] for row in json.loads(out)] == MASTERS


@pytest.mark.parametrize(
    ("words", "called_there"),
    [
        (("alluxio-start.sh", "workers"), "process start worker --timeout 60"),
        (("alluxio-start.sh", "-a", "-N", "workers", "NoMount"), "process start worker --async"),
        (("alluxio-start.sh", "-N", "-w", "workers"), "process start worker --timeout 60"),
        (("alluxio-start.sh", "restart_workers"), "process start worker --timeout 60"),
        (("alluxio-start.sh", "-m", "workers"), "process status worker --json"),
        (("alluxio-stop.sh", "-s", "workers"), "process stop worker --timeout 120 --soft"),
    ],
    ids=" ".join,
)
def test_the_scripts_of_2_9(alluxio: Run, hosts: FakeSsh, words: tuple[str, ...], called_there: str) -> None:
    alluxio(*words)
    assert [call.host for call in hosts.calls] in (WORKERS, WORKERS[::-1])
    assert hosts.calls[0].command.endswith(called_there)


@pytest.mark.parametrize("target", ["job_masters", "job-worker"])
def test_a_process_whose_work_others_do_is_skipped(alluxio: Run, hosts: FakeSsh, target: str) -> None:
    """Scripts for 2.9 start them after the masters, and end at the first failure."""
    for words in (("process", "start", target), ("alluxio-start.sh", target), ("process", "stop", target)):
        code, out, err = alluxio(*words)
        assert (code, out) == (0, "")
        assert err.startswith(f"Nothing to do for {target}: the ")
    assert not hosts.calls


def test_proxies_start_once_on_every_host(alluxio: Run, hosts: FakeSsh, tmp_path: Path) -> None:
    """As in 2.9; a host may have a master and a worker."""
    (tmp_path / "home/conf/workers").write_text("\n".join([*WORKERS, MASTERS[0]]))
    assert alluxio("process", "start", "proxies")[0] == 0
    assert sorted(called(hosts, "proxy")) == MASTERS + WORKERS


@pytest.mark.parametrize("target", ["logserver", "secondary_master"])
def test_a_process_that_only_alluxio_has_is_reported_in_a_sentence(alluxio: Run, target: str) -> None:
    """Scripts for 2.9 start them; "invalid choice" would look like a mistake in the script."""
    for words in (("process", "start", target), ("alluxio-stop.sh", target)):
        code, out, err = alluxio(*words)
        assert (code, out) == (1, "")
        assert err.startswith("There is no ")
        assert err.count("\n") == 1


@pytest.mark.parametrize(
    "words", [("alluxio-start.sh", "-i"), ("process", "start", "--journal-backup-file")], ids=["2.9", "ours"]
)
def test_masters_are_reported_which_backup_to_begin_with(
    alluxio: Run, hosts: FakeSsh, tmp_path: Path, words: tuple[str, ...]
) -> None:
    """One that did not hear of it might lead first, with an empty namespace."""
    hosts.does(f"cat >> {tmp_path}/given", *MASTERS)
    alluxio(*words, "/backup.gz", "masters")
    assert sorted(call.host for call in hosts.calls) == MASTERS
    given = (tmp_path / "given").read_text()
    assert given.count("alluxio.master.journal.init.from.backup") == given.count("/backup.gz") == len(MASTERS)


def test_masters_that_no_one_listed_are_reported(alluxio: Run, hosts: FakeSsh, tmp_path: Path) -> None:
    """With the file of a new installation one master of three would start, and silently wait for the others."""
    addresses = ",".join(f"{host}:19200" for host in [*MASTERS, "203.0.113.9"])
    words = ("process", "start", "masters", f"-Dalluxio.master.embedded.journal.addresses={addresses}")
    code, _, err = alluxio(*words)
    assert code == 0
    assert f"Warning: {tmp_path}/home/conf/masters does not list 203.0.113.9, which" in err
    (tmp_path / "home/conf/masters").write_text("\n".join([*MASTERS, "203.0.113.9"]))
    (warning,) = (line for line in alluxio(*words)[2].splitlines() if "Warning" in line)
    assert "does not verify users" in warning, "only the one about open ports is left"


def test_restart_without_more_is_a_stop_and_a_start(alluxio: Run, hosts: FakeSsh) -> None:
    assert alluxio("process", "restart", "workers")[0] == 0
    assert sorted(called(hosts, "stop")) == sorted(called(hosts, "start")) == WORKERS
    assert "start" in hosts.calls[-1].words


def test_nothing_is_stopped_where_a_process_could_not_start_again(alluxio: Run, hosts: FakeSsh) -> None:
    """One wrong path in the properties of all hosts would end a cluster that runs."""
    wrong = "Cannot read /etc/nix.pem (alluxio.network.tls.ca.path)."
    hosts.does(f"case $* in *check*) echo '{wrong}' >&2; exit 1;; *) {WELL};; esac", WORKERS[1])
    code, _, err = alluxio("process", "restart", "workers")
    assert code == 1
    assert f"{WORKERS[1]} (worker): {wrong}" in err
    assert "Nothing was stopped." in err
    assert called(hosts, "stop") == called(hosts, "start") == []


def test_a_host_that_cannot_be_reached_leaves_no_other_stopped(alluxio: Run, hosts: FakeSsh) -> None:
    hosts.does("echo 'ssh: connect to host x port 22: Connection timed out' >&2; exit 255", WORKERS[0])
    code, _, err = alluxio("process", "restart", "workers")
    assert code == 1
    assert "does not answer" in err
    assert WORKERS[1] in called(hosts, "start")


def test_a_rolling_restart_begins_only_when_every_host_can_be_reached(alluxio: Run, hosts: FakeSsh) -> None:
    """Found out half-way, it would leave masters with two configurations."""
    hosts.does("echo 'ebj@x: Permission denied (publickey).' >&2; exit 255", MASTERS[2])
    code, _, err = alluxio("process", "restart", "masters", "--rolling")
    assert code == 1
    assert f"Nothing was restarted. The master of {MASTERS[2]} is unknown: " in err
    assert "ssh-copy-id" in err
    assert called(hosts, "restart") == []


def test_on_a_terminal_there_is_a_table() -> None:
    """Its rows are what a host says, which must not be taken for markup."""
    jobs = [Job(Host(name), (), name="worker") for name in ("w1", "w2", "w3", "w4")]
    table = LiveTable(jobs)
    for job in jobs[:3]:
        table.began(job)
    table.printed(jobs[0], "[bold]replaying the journal")
    table.ended(Result(jobs[1], 0, lines=("[ OK ] The worker is healthy",)))
    table.ended(Result(jobs[2], 1, problem="The disk is full."))
    shown = io.StringIO()
    Console(width=80, file=shown).print(table.drawn())
    rows = [line.split() for line in shown.getvalue().splitlines()]
    assert rows == [
        ["HOST", "PROCESS", "STATE"],
        ["w1", "worker", "working", "[bold]replaying", "the", "journal"],
        ["w2", "worker", "ok", "The", "worker", "is", "healthy"],
        ["w3", "worker", "FAILED"],
        ["w4", "worker", "waiting"],
    ]
