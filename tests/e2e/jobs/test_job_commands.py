"""Commands for jobs with real processes, next to the official shells on the same cluster.

Both have to print the same lines; ours add what official ones leave out, and fail when a file failed.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from pyalluxio.cli.main import run as run_program
from tests.peer.shells import OfficialShells
from tests.support.e2e.cluster import Cluster, running
from tests.support.e2e.loads import stored

pytestmark = [pytest.mark.e2e, pytest.mark.full]

Ours = Callable[..., tuple[int, str, str]]
NUMBER = re.compile(r"\d{13,}")


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running(tmp_path_factory.mktemp("jobs"), workers=2) as served:
        yield served


@pytest.fixture
def ours(cluster: Cluster, capfd: pytest.CaptureFixture[str]) -> Ours:
    """Our commands, in this process: exit code, output, errors."""
    # Our commands reach the jobs at the master's port, and would warn that they do not use the other one.
    options = [f"-D{name}={value}" for name, value in cluster.client.items() if name != "alluxio.job.master.rpc.port"]

    def run(*words: str) -> tuple[int, str, str]:
        capfd.readouterr()
        code = run_program([*words, *options])
        captured = capfd.readouterr()
        return code, captured.out, captured.err

    return run


def official(cluster: Cluster) -> dict[str, str]:
    """The properties of official clients, with the job service on the port of the master."""
    return {**cluster.client, "alluxio.job.master.rpc.port": cluster.client["alluxio.master.rpc.port"]}


def masked(text: str) -> list[str]:
    """Return the lines without numbers of jobs, sorted: files are done in any order."""
    return sorted(NUMBER.sub("<id>", text).splitlines())


def content(folder: Path) -> dict[str, bytes]:
    return {str(file.relative_to(folder)): file.read_bytes() for file in folder.rglob("*") if file.is_file()}


def test_loading_on_chosen_workers(cluster: Cluster, ours: Ours, tmp_path: Path) -> None:
    """People keep the names of their hosts in files that Windows wrote."""
    paths = stored(cluster.ufs, "chosen", 5)
    (tmp_path / "hosts").write_bytes(b"\xef\xbb\xbf# new ones\r\n\r\n127.0.0.1\r\n")
    code, out, err = ours("fs", "distributedLoad", "--host-file", str(tmp_path / "hosts"), "/chosen")
    assert code == 0, err
    assert sorted(line for line in out.splitlines() if line.startswith("Successfully loaded path ")) == [
        f"Successfully loaded path {path}" for path in paths
    ]
    assert "Total completed file count is 5, failed file count is 0\n" in out
    with cluster.file_system() as fs:
        assert {file.in_alluxio_percentage for file in fs.find("/chosen")} == {100}
    code, _, err = ours("fs", "distributedLoad", "--hosts", "w7", "/chosen")
    assert (code, err) == (1, "No worker is registered on w7. Hosts with workers: 127.0.0.1.\n")


def test_a_list_of_paths_is_loaded(cluster: Cluster, ours: Ours, tmp_path: Path) -> None:
    stored(cluster.ufs, "listed", 250)
    index = tmp_path / "index"
    index.write_text("/listed/d00\n/listed/d01\n/listed/none\n/listed/d02\n")
    code, out, err = ours("fs", "distributedLoad", "--index", str(index))
    assert code == 1
    assert sorted(out.splitlines()) == [
        "/listed/d00: 100 files loaded",
        "/listed/d01: 100 files loaded",
        "/listed/d02: 50 files loaded",
    ]
    assert err.startswith("/listed/none: ") and err.count("\n") == 1


def test_metadata_alone_and_names_of_a_pattern(cluster: Cluster, ours: Ours) -> None:
    folder = cluster.ufs / "patterns"
    folder.mkdir()
    for name in ("a.parquet", "b.parquet", "c.csv"):
        (folder / name).write_text("x")
    assert ours("job", "load", "--path", "/patterns", "--metadata-only")[0] == 0
    with cluster.file_system() as fs:
        known = fs.list_status("/patterns", load_metadata_type="NEVER")
        assert [(file.name, file.in_alluxio_percentage) for file in known] == [
            ("a.parquet", 0),
            ("b.parquet", 0),
            ("c.csv", 0),
        ]
        code, _, err = ours("job", "load", "--path", "/patterns", "--file-filter-regx", r".*\.parquet")
        assert code == 0, err
        cached = [file.name for file in fs.list_status("/patterns") if file.in_alluxio_percentage == 100]
        assert cached == ["a.parquet", "b.parquet"]


def test_copying_a_folder(cluster: Cluster, ours: Ours) -> None:
    stored(cluster.ufs, "source", 120)
    code, out, err = ours("fs", "distributedCp", "/source", "/copies/ours")
    assert code == 0, err
    assert "Total completed file count is 120, failed file count is 0\n" in out
    with cluster.file_system() as fs:
        assert [file.path.removeprefix("/copies/ours") for file in fs.find("/copies/ours")] == [
            file.path.removeprefix("/source") for file in fs.find("/source")
        ]
        assert fs.read_bytes("/copies/ours/d01/f0119") == b"x" * 1000


def test_moving_keeps_what_could_not_be_copied(cluster: Cluster, ours: Ours) -> None:
    """The command of the newer tree deletes the source in any case."""
    paths = stored(cluster.ufs, "moved", 10)
    there = cluster.folder / "other" / paths[3][1:]
    there.parent.mkdir(parents=True)
    there.write_text("older")
    assert ours("fs", "mount", "/other", str(cluster.folder / "other"))[0] == 0
    code, out, err = ours("fs", "distributedMv", "--overwrite", "false", "/moved", "/other/moved")
    assert code == 1, out
    assert "Total completed file count is 9, failed file count is 1\n" in out
    assert err.startswith(f"1 file of /moved could not be moved:\n  {paths[3]}: "), err
    with cluster.file_system() as fs:
        assert [file.path for file in fs.find("/moved")] == [paths[3]]
        assert len(list(fs.find("/other/moved"))) == 10
    assert there.read_text() == "older"


def test_bad_input_is_refused_at_once(ours: Ours) -> None:
    for words, why in (
        (("fs", "distributedCp", "/x"), "requires at least 2 arguments"),
        (("fs", "distributedCp", "--batch-size", "0", "/x", "/y"), "0 is not in the range"),
        (("fs", "distributedCp", "/x/*", "/y"), "without wildcards"),
        (("job", "submit", "--type", "rm", "--src", "/x", "--dst", "/y"), "'rm' is not one of"),
        (("job", "stat", "seven"), "'seven' is not a valid integer"),
        (("job", "cancel"), "Expected the id of one job"),
        (("job", "stat", "--id", "1"), "Job 1 does not exist"),
        (("job", "load", "--path", "/x", "--file-filter-regx", "["), "[ is not a regular expression"),
    ):
        code, _, err = ours(*words)
        assert code == 1
        assert why in err, err


@pytest.mark.java
def test_official_shells_see_the_same(cluster: Cluster, ours: Ours, shells: OfficialShells) -> None:
    """A team moves its scripts one by one."""
    client = official(cluster)
    stored(cluster.ufs, "shared", 3)
    theirs = shells.fs(client, "distributedCp", "/shared", "/copies/theirs")
    code, out, err = ours("fs", "distributedCp", "/shared", "/copies/ours-too")
    assert (code, masked(out)) == (theirs.code, masked(theirs.text)), err
    # Files of the copies are still being persisted, which changes from one list to the next.
    listed = [line for line in shells.job(client, "ls").text.splitlines() if " Persist " not in line]
    own = [line for line in ours("job", "list")[1].splitlines() if " Persist " not in line]
    assert [line.split()[:3] for line in own] == [line.split() for line in listed]
    number = listed[-1].split()[0]
    official_text = shells.job(client, "stat", "-v", number).text
    assert ours("job", "stat", "-v", number)[1].startswith(official_text.rstrip("\n"))
    official_text = shells.job(client, "getCmdStatus", number).text
    assert ours("job", "cmd-status", "--id", number) == (0, official_text, "")
    assert ours("job", "leader")[1] == shells.job(client, "leader").text
    assert json.loads(ours("job", "list", "--json")[1])[-1]["fileCount"] == 3
