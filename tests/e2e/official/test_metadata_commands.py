"""Commands that compare the cluster with its under storages, and that look at or empty the cache.

Where 2.9.6 has a command, the official shell runs the same steps on the same cluster, and has to get the same answers.
"""

from __future__ import annotations

import contextlib
import json
import re
import shutil
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.cli.fs import consistent_hash
from pyalluxio.cli.main import run as run_program
from pyalluxio.errors import NotFound
from pyalluxio.processes.local import handover
from tests.peer.shells import OfficialShells
from tests.support.e2e.cluster import HOST, Cluster, running
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

OFFICIAL = pytest.param("official", marks=[pytest.mark.java, pytest.mark.full])
Shell = Callable[..., tuple[bool, str]]


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with running(tmp_path_factory.mktemp("cluster")) as cluster:
        yield cluster


@pytest.fixture
def ours(served: Cluster, capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Shell:
    """Our `fs` commands, in this process: whether one succeeded, and what it printed."""
    monkeypatch.setenv(handover.OVERRIDES_VARIABLE, json.dumps(served.client))

    def run(*words: str) -> tuple[bool, str]:
        capfd.readouterr()
        code = run_program(["fs", *words])
        return code == 0, "".join(capfd.readouterr())

    return run


@pytest.fixture(params=[OFFICIAL, "ours"])
def shell(request: pytest.FixtureRequest, served: Cluster) -> Shell:
    """One of the two shells, on the same cluster."""
    if request.param == "ours":
        chosen: Shell = request.getfixturevalue("ours")
        return chosen
    shells = request.getfixturevalue("shells")

    def run(*words: str) -> tuple[bool, str]:
        outcome = shells.fs(served.client, *words)
        return outcome.code == 0, outcome.text

    return run


@pytest.fixture
def folder(served: Cluster, request: pytest.FixtureRequest) -> Iterator[Path]:
    """A folder of the under storage for one test, with a file and a folder that the cluster knows."""
    made = served.ufs / re.sub(r"\W", "-", request.node.name)
    (made / "sub").mkdir(parents=True)
    (made / "old").write_text("old")
    (made / "sub/deep").write_text("deep")
    with served.file_system() as fs:
        assert len(fs.list_status(f"/{made.name}", recursive=True)) == 3
        yield made
        with contextlib.suppress(NotFound):
            fs.delete(f"/{made.name}", recursive=True, unchecked=True)


def change(folder: Path) -> None:
    """Do what other programs do with an under storage."""
    (folder / "old").write_text("another content")
    (folder / "new").write_text("new")
    (folder / "sub/deep").unlink()
    (folder / "sub/fresh").write_text("fresh")


def names(served: Cluster, path: str) -> dict[str, int]:
    """Return the files that the cluster knows, with their lengths, without a look at the under storage."""
    with served.file_system() as fs:
        found = fs.list_status(path, recursive=True, load_metadata_type="NEVER")
    return {file.path.removeprefix(path): file.length for file in found if not file.is_directory}


def test_loading_metadata(served: Cluster, folder: Path, shell: Shell) -> None:
    """New files stay invisible in a directory that was listed before, and jobs miss them."""
    path = f"/{folder.name}"
    change(folder)
    succeeded, text = shell("loadMetadata", path)
    assert succeeded and re.fullmatch(r"Time elapsed \d+\n", text)
    assert names(served, path) == {"/old": 3, "/new": 3, "/sub/deep": 4}
    assert shell("loadMetadata", "-R", path)[0]
    assert names(served, path) == {"/old": 3, "/new": 3, "/sub/deep": 4, "/sub/fresh": 5}
    assert shell("loadMetadata", "-R", "-F", path)[0]
    assert names(served, path) == {"/old": 15, "/new": 3, "/sub/fresh": 5}
    (folder / "new").unlink()
    for missing in (f"{path}/none", f"{path}/new"):
        assert shell("loadMetadata", "-F", missing) == (False, f'Path "{missing}" does not exist.\n')
    assert names(served, path) == {"/old": 15, "/sub/fresh": 5}


def test_a_folder_is_kept_in_sync(served: Cluster, folder: Path, shell: Shell) -> None:
    """Other programs write into the folder all the time, and jobs list it without a sync of their own."""
    path = f"/{folder.name}"
    assert shell("startSync", path) == (
        True,
        f"Starting a full sync of '{path}'. You can check the status of the sync using getSyncPathList cmd\n"
        f"Started automatic syncing of '{path}'.\n",
    )
    done = f"The following paths are under active sync\n{path}\tInitial Sync Done\n"
    wait_until(lambda: shell("getSyncPathList") == (True, done), 30, "the first sync")
    change(folder)
    wait_until(lambda: names(served, path) == {"/old": 15, "/new": 3, "/sub/fresh": 5}, 60, "the changes")
    assert shell("stopSync", path) == (True, f"Stopped automatic syncing of '{path}'.\n")
    succeeded, text = shell("stopSync", path)
    assert not succeeded and "is not a sync point" in text


def test_loading_metadata_on_the_master(served: Cluster, folder: Path, shell: Shell) -> None:
    path = f"/{folder.name}"
    change(folder)
    succeeded, text = shell("loadMetadata", "-v2", "-R", path)
    assert succeeded, text
    assert "State: SUCCEEDED" in text and "Load Metadata Completed." in text
    assert names(served, path) == {"/old": 15, "/new": 3, "/sub/fresh": 5}
    succeeded, text = shell("loadMetadata", "-o", "get", "-id", "99999")
    assert not succeeded and "Task group id 99999 not found" in text


def test_marking_a_path_for_its_next_access(served: Cluster, folder: Path, shell: Shell) -> None:
    path = f"/{folder.name}"
    change(folder)
    assert names(served, path) == {"/old": 3, "/sub/deep": 4}
    assert shell("needsSync", path) == (True, "")
    assert names(served, path) == {"/old": 15, "/new": 3, "/sub/fresh": 5}
    assert shell("needsSync", f"{path}/not/there/yet") == (True, "")


def test_marking_a_directory_does_what_it_prints(served: Cluster, folder: Path, ours: Shell) -> None:
    """In 2.9 `true` does nothing, and `false` makes the next listing load new names."""
    path = f"/{folder.name}"
    change(folder)
    for word, what in (("true", "trigger"), ("false", "skip")):
        printed = f"Successfully marked the dir {path} to {what} metadata sync on next access\n"
        assert ours("syncDirNextTime", word, path) == (True, printed)
    assert names(served, path) == {"/old": 3, "/sub/deep": 4}
    assert ours("syncDirNextTime", "true", path)[0]
    assert names(served, path) == {"/old": 15, "/new": 3, "/sub/fresh": 5}
    assert 'Expected true or false, not "yes".' in ours("syncDirNextTime", "yes", path)[1]


@pytest.mark.full
@pytest.mark.java
def test_the_official_mark_is_that_of_2_9(served: Cluster, folder: Path, shells: OfficialShells) -> None:
    path = f"/{folder.name}"
    change(folder)
    with served.file_system() as fs:
        for word, count in (("true", 2), ("false", 3)):
            assert shells.fs(served.client, "syncDirNextTime", word, path).code == 0
            assert len(fs.list_status(path)) == count


def test_differences_from_the_under_storage(served: Cluster, folder: Path, shell: Shell) -> None:
    """Scripts rely on the texts, and on 0 for both answers."""
    path = f"/{folder.name}"
    assert shell("checkConsistency", path) == (True, f"{path} is consistent with the under storage system.\n")
    change(folder)
    listed = "".join(f"{path}/{name}\n" for name in ("new", "old", "sub/deep", "sub/fresh"))
    assert shell("checkConsistency", path) == (True, f"The following files are inconsistent:\n{listed}")
    succeeded, text = shell("checkConsistency", "-r", "-t", "1", path)
    assert succeeded, text
    assert text.startswith(f"{path} has: 4 inconsistent files. Repairing with 1 threads.\n")
    assert f"repairing path: {path}/old\n{path}/old repaired\n" in text
    assert names(served, path) == {"/old": 15, "/new": 3, "/sub/fresh": 5}
    assert shell("checkConsistency", path) == (True, f"{path} is consistent with the under storage system.\n")


def test_a_repair_keeps_the_only_copy(served: Cluster, folder: Path, ours: Shell) -> None:
    """The official repair deletes a vanished folder with the results in it that were never persisted."""
    path = f"/{folder.name}"
    with served.file_system() as fs:
        for name in ("sub/result", "taken"):
            fs.write_bytes(f"{path}/{name}", b"only here", write_type="MUST_CACHE")
        shutil.rmtree(folder / "sub")
        (folder / "taken").write_text("of another program")
        succeeded, text = ours("checkConsistency", "-r", path)
        assert not succeeded
        assert f"{path}/taken was not repaired: it exists only in Alluxio" in text
        assert fs.read_bytes(f"{path}/sub/result") == fs.read_bytes(f"{path}/taken") == b"only here"
        (folder / "taken").unlink()
        assert json.loads(ours("checkConsistency", "--json", path)[1])[0]["inconsistent"] == []


def test_freeing_a_worker(served: Cluster, folder: Path, shell: Shell) -> None:
    """The official worker deletes its folder: only copies are lost, and its capacity is 0 until it is restarted."""
    path = f"/{folder.name}"
    with served.file_system() as fs:
        fs.write_bytes(f"{path}/result", b"only here", write_type="MUST_CACHE")
        fs.write_bytes(f"{path}/stored", b"stored", write_type="CACHE_THROUGH")
        capacity_bytes = fs.workers()[0].capacity_bytes
        succeeded, text = shell("freeWorker", "w999")
        assert not succeeded and text.startswith("Worker w999 is not found in Alluxio.")
        _, text = shell("freeWorker", HOST)

        def cached(name: str) -> int:
            return fs.get_status(f"{path}/{name}").in_alluxio_percentage

        wait_until(lambda: cached("stored") == 0, what="the worker reporting its blocks")
        assert fs.read_bytes(f"{path}/result") == b"only here"
        assert cached("result") == 100
        assert fs.workers()[0].capacity_bytes == capacity_bytes > 0
        if "successfully" not in text:
            assert "It keeps 1 of files that are not in the under storage" in text
            fs.persist(f"{path}/result", wait_s=30)
            assert shell("freeWorker", HOST) == (True, "Target worker has been freed successfully.\n")


def cached(served: Cluster, path: str) -> set[int]:
    """Return the percentages to which the files below a path are cached."""
    with served.file_system() as fs:
        return {file.in_alluxio_percentage for file in fs.find(path)}


@pytest.mark.parametrize("options", ["", "--local", "--submit --partial-listing"])
def test_loading(served: Cluster, folder: Path, shell: Shell, options: str) -> None:
    path = f"/{folder.name}"
    succeeded, text = shell("load", path, *options.split())
    assert succeeded, text
    assert ("is successfully submitted" if "--submit" in options else f"{path} loaded\n") in text
    wait_until(lambda: cached(served, path) == {100})


def test_persisting_and_copying(served: Cluster, folder: Path, shell: Shell) -> None:
    path = f"/{folder.name}"
    with served.file_system() as fs:
        fs.write_bytes(f"{path}/sub/result", b"new", write_type="MUST_CACHE")
        printed = f"Found 1 files to persist.\n(1/1) Successfully persisted file: {path}/sub/result\n"
        assert shell("persist", path) == (True, printed)
        assert (folder / "sub/result").read_text() == "new"
        assert shell("cp", "--thread", "2", "-R", f"{path}/sub", f"{path}/copy")[0]
        assert names(served, f"{path}/copy") == {"/deep": 4, "/result": 3}


def test_a_load_right_after_a_free(served: Cluster, folder: Path) -> None:
    """The copies that the worker is about to remove counted as cached, so the load succeeded and left nothing."""
    path = f"/{folder.name}"
    with served.file_system() as fs:
        for _ in range(2):
            fs.free(path, recursive=True)
            assert fs.jobs.ended(fs.jobs.load(path)).is_complete
            assert json.loads(fs.load_progress(path))["mLoadedByteCount"] == 7
    assert cached(served, path) == {100}


def test_every_form_of_load_prints_json(folder: Path, ours: Shell) -> None:
    path = f"/{folder.name}"
    assert json.loads(ours("load", path, "--stop", "--json")[1]) == {"path": path, "stopped": False}
    assert json.loads(ours("load", path, "--local", "--json")[1]) == {"paths": [path], "errors": []}
    assert json.loads(ours("load", path, "--submit", "--json")[1])["jobId"]


def test_jobs_that_sync_persist_and_free(served: Cluster, folder: Path) -> None:
    path = f"/{folder.name}"
    change(folder)
    with served.file_system() as fs:
        fs.write_bytes(f"{path}/result", b"new", write_type="MUST_CACHE")
    for kind, code in (("sync", 0), ("free", 1), ("persist", 0), ("free", 0)):
        done = served.alluxio("job", "submit", "--type", kind, "--src", path)
        assert done.returncode == code, done.stderr
        assert (f"{path}/result" in done.stderr) == bool(code), "an only copy is named, and kept"
    assert names(served, path) == {"/old": 15, "/new": 3, "/sub/fresh": 5, "/result": 3}
    assert (folder / "result").read_text() == "new"
    wait_until(lambda: cached(served, path) == {0})


def test_what_is_cached(served: Cluster, folder: Path, ours: Shell) -> None:
    path = f"/{folder.name}"
    with served.file_system() as fs:
        fs.write_bytes(f"{path}/cached", b"12345", write_type="CACHE_THROUGH")
    succeeded, text = ours("check-cached", path)
    assert succeeded
    assert text.startswith("Total files checked: 2\nFully cached files count: 1\nPartially cached files count: 0\n")
    found: dict[str, Any] = json.loads(ours("check-cached", "--json", path)[1])[0]
    assert (found["fullyCached"]["samples"], found["notCached"]["samples"]) == ([f"{path}/cached"], [f"{path}/old"])
    assert (found["bytes"], found["cachedBytes"]) == (8, 5)
    assert "must be a directory" in ours("check-cached", f"{path}/old")[1]


def test_records_of_where_files_are_cached(served: Cluster, ours: Shell, monkeypatch: pytest.MonkeyPatch) -> None:
    """After a change of the workers, an operator wants to know whether clients still find the data in the cache."""
    monkeypatch.setattr(consistent_hash, "FILES", 20)
    records = []

    def is_cached() -> bool:
        with served.file_system() as fs:
            return fs.get_status("/consistent-hash-check-data_ALLUXIO/file19").in_alluxio_percentage > 0

    for free in (True, False):
        succeeded, text = ours("consistent-hash", "--create", "--json")
        assert succeeded, text
        records.append(json.loads(text)["path"])
        assert ours("consistent-hash", "--compare", records[0], records[-1])[1] == (
            '{"hashRingChanged":false,"dataLost":false}\n' if free else '{"hashRingChanged":true,"dataLost":true}\n'
        )
        if free:
            assert ours("freeWorker", HOST)[0]
            wait_until(lambda: not is_cached(), what="the worker's report")
    assert ours("consistent-hash", "--clean")[0]
    with served.file_system() as fs:
        assert not fs.exists("/consistent-hash-check-data_ALLUXIO")


def test_moving_to_another_mount_point(served: Cluster, folder: Path, tmp_path: Path, ours: Shell) -> None:
    """A rename cannot do it, and a copy followed by `rm` deletes what was not copied."""
    path, archive = f"/{folder.name}", f"/archive-of-{folder.name}"
    (tmp_path / "archive").mkdir()
    with served.file_system() as fs:
        fs.mount(archive, str(tmp_path / "archive"))
        fs.write_bytes(f"{path}/sub/cached", b"cached", write_type="MUST_CACHE")
        assert "different mount points" in ours("mv", path, f"{archive}/moved")[1]
        succeeded, text = ours("mv", "--thread", "2", path, f"{archive}/moved")
        assert succeeded, text
        assert not fs.exists(path) and not folder.exists()
        stored = tmp_path / "archive/moved"
        assert {str(file.relative_to(stored)): file.read_text() for file in stored.rglob("*") if file.is_file()} == {
            "old": "old",
            "sub/deep": "deep",
            "sub/cached": "cached",
        }
        assert "exists already" in ours("mv", "--thread", "2", f"{archive}/moved", "/")[1]
        fs.unmount(archive)
