"""`init format`: one question for all hosts, and nothing erased while anything speaks against it."""

from __future__ import annotations

import io
import json
import sys
from pathlib import Path

import pytest

from pyalluxio.cli.cluster import formatting
from tests.support.fake_ssh import FakeSsh
from tests.unit.cli.conftest import Run

MASTERS = ["203.0.113.1", "203.0.113.2"]
WORKER = "203.0.113.3"


class Terminal(io.StringIO):
    """Standard input of an interactive terminal."""

    def isatty(self) -> bool:
        return True


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch, alluxio: Run) -> FakeSsh:
    (tmp_path / "home/conf/masters").write_text("\n".join(MASTERS))
    (tmp_path / "home/conf/workers").write_text(WORKER)
    fake = FakeSsh(tmp_path / "ssh", monkeypatch)
    would_lose(fake)
    return fake


def would_lose(fake: FakeSsh, *content: str, at: str = "any") -> None:
    fake.does(f"case $1 in *--check*) echo '{json.dumps(content)}';; esac", at)


def formatted(fake: FakeSsh) -> list[tuple[str, str]]:
    """Return host and command of each call that erased something."""
    return [(call.host, " ".join(call.words[-3:])) for call in fake.calls if "--check" not in call.words]


def test_with_nothing_to_lose_there_is_no_question(alluxio: Run, hosts: FakeSsh) -> None:
    code, out, err = alluxio("init", "format")
    assert (code, out) == (0, "Format successful on master and workers.\n"), err
    assert formatted(hosts)[0] == (WORKER, "cache format --yes")
    assert sorted(formatted(hosts)[1:]) == [(master, "journal format --yes") for master in MASTERS]


def test_without_a_terminal_the_option_is_named(alluxio: Run, hosts: FakeSsh) -> None:
    would_lose(hosts, "/j: 3 files, 9 bytes", at=MASTERS[1])
    code, out, err = alluxio("init", "format")
    assert (code, out) == (2, "")
    assert f"  {MASTERS[1]}\n    /j: 3 files, 9 bytes\n" in err
    assert MASTERS[0] not in err
    assert "Add -y" in err
    assert formatted(hosts) == []
    assert alluxio("init", "format", "-y")[0] == 0
    assert len(formatted(hosts)) == 3


@pytest.mark.parametrize(("answer", "count"), [("y\n", 3), ("n\n", 0), ("\n", 0)])
def test_one_question_for_all_hosts(
    alluxio: Run, hosts: FakeSsh, monkeypatch: pytest.MonkeyPatch, answer: str, count: int
) -> None:
    would_lose(hosts, "/j: 3 files, 9 bytes")
    monkeypatch.setattr(sys, "stdin", Terminal(answer))
    code, _, err = alluxio("init", "format")
    assert code == (0 if count else 1)
    assert err.count("Continue?") == 1
    assert len(formatted(hosts)) == count


@pytest.mark.parametrize("options", [(), ("-y",)])
def test_a_running_process_anywhere_keeps_all_hosts_from_being_formatted(
    alluxio: Run, hosts: FakeSsh, options: tuple[str, ...]
) -> None:
    """Half of a formatted cluster is the loss of the other half."""
    hosts.does("echo 'The master runs (pid 7): stop it.' >&2; exit 1", MASTERS[1])
    code, _, err = alluxio("init", "format", *options)
    assert code == 1
    assert f"{MASTERS[1]} (master): The master runs (pid 7): stop it." in err
    assert "Nothing was formatted on any host." in err
    assert formatted(hosts) == []


def test_a_host_that_fails_while_it_formats(alluxio: Run, hosts: FakeSsh) -> None:
    hosts.does("case $1 in *--check*) echo '[]';; *) echo 'The disk is gone.' >&2; exit 1;; esac", WORKER)
    code, out, err = alluxio("init", "format")
    assert (code, out) == (1, "")
    assert "Formatting is incomplete" in err
    assert [host for host, _ in formatted(hosts)] == [WORKER]


def test_on_this_host_alone(alluxio: Run, tmp_path: Path) -> None:
    """A new installation on one machine, and the same one later."""
    words = ("init", "format", f"-Dalluxio.worker.tieredstore.level0.dirs.path={tmp_path}/ram")
    code, _, err = alluxio(*words)
    assert code == 0, err
    assert alluxio(*words)[0] == 0, "an empty journal is nothing to lose"
    (tmp_path / "ram/alluxioworker/16777216").write_text("a block")
    code, _, err = alluxio(*words)
    assert code == formatting.NeedsConfirmation.exit_code == 2
    assert f"{tmp_path}/ram/alluxioworker: 1 files, 7 bytes" in err
    code, out, _ = alluxio("cache", "format", "--check", *words[2:])
    assert (code, json.loads(out)) == (0, [f"{tmp_path}/ram/alluxioworker: 1 files, 7 bytes"])
    assert alluxio(*words, "-y")[0] == 0
    assert not (tmp_path / "ram/alluxioworker/16777216").exists()
