"""Our commands for jobs in a cluster with official masters, where a job master and job workers do the work.

The official shell runs the same commands on the same cluster, and both have to print the same.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator

import pytest

from pyalluxio.cli.main import run as run_program
from tests.peer import official
from tests.peer.official import OfficialMaster
from tests.peer.shells import OfficialShells
from tests.support.scale import IS_FULL
from tests.support.waiting import wait_until

# Two more Java processes than other tests, and nothing of our masters.
pytestmark = [
    pytest.mark.e2e,
    pytest.mark.java,
    pytest.mark.skipif(not IS_FULL, reason="takes a minute: PYALLUXIO_FULL=1"),
]

Ours = Callable[..., tuple[int, str, str]]
NUMBER = re.compile(r"\d{13}")


@pytest.fixture(scope="module")
def master(tmp_path_factory: pytest.TempPathFactory) -> Iterator[OfficialMaster]:
    folder = tmp_path_factory.mktemp("official")
    with official.official_master(folder) as running, official.official_worker(folder, running.properties):
        yield running


@pytest.fixture(scope="module")
def client(master: OfficialMaster) -> Iterator[dict[str, str]]:
    """The properties with which clients find the masters and the job master."""
    with official.official_job_service(master.folder, master.properties) as properties:
        yield properties


@pytest.fixture
def ours(client: dict[str, str], capfd: pytest.CaptureFixture[str]) -> Ours:
    # Our commands look for the job master on the master's host, and would warn that they do not use this property.
    options = [f"-D{name}={value}" for name, value in client.items() if name != "alluxio.job.master.hostname"]

    def run(*words: str) -> tuple[int, str, str]:
        capfd.readouterr()
        code = run_program([*words, *options])
        captured = capfd.readouterr()
        return code, captured.out, captured.err

    return run


@pytest.fixture(scope="module")
def source(master: OfficialMaster, client: dict[str, str], shells: OfficialShells) -> str:
    """A folder of three files, once the job service copies."""
    folder = master.ufs / "d"
    folder.mkdir()
    for number in range(3):
        (folder / f"f{number}").write_text("x" * number)
    wait_until(
        lambda: "failed file count is 0" in shells.fs(client, "distributedCp", "/d", "/first").text, 60, "a copy"
    )
    return "/d"


def masked(text: str) -> str:
    return NUMBER.sub("<id>", text)


def test_copying_prints_the_same(source: str, ours: Ours, client: dict[str, str], shells: OfficialShells) -> None:
    """Scripts read the id and the counts from these lines."""
    official_text = shells.fs(client, "distributedCp", source, "/theirs").text
    code, text, errors = ours("fs", "distributedCp", source, "/ours")
    assert (code, masked(text)) == (0, masked(official_text)), errors
    assert "Successfully copied path /d/f2" in text
    assert [line.split("/")[-1] for line in ours("fs", "ls", "/ours")[1].splitlines()] == ["f0", "f1", "f2"]
    official_text = shells.fs(client, "distributedCp", "--async", source, "/theirs-2").text
    code, text, errors = ours("job", "submit", "--type", "cp", "--src", source, "--dst", "/ours-2", "--async")
    assert (code, masked(text)) == (0, masked(official_text)), errors


def test_looking_at_jobs_prints_the_same(
    source: str, ours: Ours, client: dict[str, str], shells: OfficialShells
) -> None:
    """Both forms of the names and of the id work, since people bring habits from both command lines."""
    listed = shells.job(client, "ls").text.splitlines()
    lines = ours("job", "list")[1].splitlines()
    assert len(listed) >= 3
    # A job of another test may end between the two lists.
    assert [line.split()[:2] for line in lines] == [line.split()[:2] for line in listed]
    assert lines[0].split()[:3] == listed[0].split()
    assert f" {source}/f0, " in lines[0], "a list without paths says little"
    number = listed[0].split()[0]
    for words in (["stat", number], ["stat", "-v", number]):
        assert ours("job", *words)[1] == shells.job(client, *words).text
    plain = ours("job", "stat", number)
    assert ours("job", "job-status", "--id", number) == ours("job", "jobStatus", number) == plain
    command = json.loads(ours("fs", "distributedCp", source, "/looked-at", "--json")[1])["id"]
    official_text = shells.job(client, "getCmdStatus", str(command)).text
    assert ours("job", "cmd-status", "--id", str(command)) == (0, official_text, "")
    assert ours("job", "leader")[1] == shells.job(client, "leader").text
    assert ours("job", "cancel", number) == (0, shells.job(client, "cancel", number).text, "")


def test_failures_are_not_hidden(source: str, ours: Ours, client: dict[str, str], shells: OfficialShells) -> None:
    """The official command ends with 0 although no file was copied."""
    assert ours("fs", "distributedCp", source, "/there")[0] == 0
    words = ("fs", "distributedCp", "--overwrite", "false", source, "/there")
    assert shells.fs(client, *words[1:]).code == 0
    code, text, errors = ours(*words)
    assert code == 1
    assert "Total completed file count is 0, failed file count is 3" in text
    title, *files = errors.splitlines()
    assert title == "3 files of /d could not be copied:"
    assert all(re.match(rf"  /d/f{number}: .*\bexists\b", line) for number, line in enumerate(files)), files
    for unknown in ("stat", "getCmdStatus", "cancel"):
        assert shells.job(client, unknown, "1").code != 0
        assert ours("job", unknown, "1")[0] == 1


def test_what_official_job_masters_cannot_do_is_refused(source: str, ours: Ours, master: OfficialMaster) -> None:
    """A move that only copies would leave the data twice, and one that deletes after a failed copy loses it."""
    code, _, errors = ours("fs", "distributedMv", source, "/moved")
    assert code == 1 and "cannot move files" in errors
    assert ours("fs", "test", "-e", "/moved")[0] != 0
    assert ours("fs", "test", "-e", source)[0] == 0
