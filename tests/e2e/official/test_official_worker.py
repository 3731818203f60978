"""An official worker under the Python master: all four write types, read back by official and by Python clients."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio.client import FileSystem
from tests.peer import official
from tests.peer.shells import OfficialShells
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.scale import sample
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full, pytest.mark.java]

WRITE_TYPES = ["MUST_CACHE", "CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH"]


@pytest.fixture(scope="module")
def crossed(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    folder = tmp_path_factory.mktemp("crossed")
    (folder / "official").mkdir()
    with (
        cluster.running(folder / "python", workers=0) as running,
        official.official_worker(folder / "official", running.client),
        running.file_system() as fs,
    ):
        wait_until(fs.workers, 60, "the official worker being registered")
        yield running


def digest(path: Path) -> str:
    with path.open("rb") as file:
        return hashlib.file_digest(file, "sha256").hexdigest()


@pytest.mark.parametrize(
    ("write_type", "short_circuit"),
    sample(
        [*((write_type, "true") for write_type in WRITE_TYPES), ("MUST_CACHE", "false"), ("ASYNC_THROUGH", "false")],
        ("ASYNC_THROUGH", "false"),
    ),
)
def test_official_client_writes(
    crossed: Cluster,
    shells: OfficialShells,
    local_files: dict[str, Path],
    tmp_path: Path,
    write_type: str,
    short_circuit: str,
) -> None:
    """ASYNC_THROUGH is the case that matters: such a worker cannot persist, so the master has to fetch the blocks."""
    path, local = f"/java-{write_type}-{short_circuit}", local_files["block"]
    properties = {
        **crossed.client,
        "alluxio.user.file.writetype.default": write_type,
        "alluxio.user.short.circuit.enabled": short_circuit,
    }
    written = shells.fs(properties, "copyFromLocal", str(local), path)
    assert written.code == 0, written.text
    read = shells.fs(properties, "copyToLocal", path, str(tmp_path / "back"))
    assert read.code == 0, read.text
    assert digest(tmp_path / "back") == digest(local)
    with crossed.file_system(user_short_circuit_enabled=short_circuit) as fs:
        assert hashlib.sha256(fs.read_bytes(path)).hexdigest() == digest(local)
        check_stored(crossed, fs, path, write_type, digest(local))
        fs.delete(path)


@pytest.mark.parametrize("content", [b"", b"small"])
def test_small_files_are_written_through_by_streams(crossed: Cluster, content: bytes) -> None:
    """This worker has no calls for them, and is asked for a sign of life even before the first byte."""
    with crossed.file_system() as fs:
        fs.write_bytes(f"/small-{len(content)}", content, write_type="CACHE_THROUGH")
    assert (crossed.ufs / f"small-{len(content)}").read_bytes() == content


@pytest.mark.parametrize("write_type", sample(WRITE_TYPES, "CACHE_THROUGH"))
def test_python_client_writes(
    crossed: Cluster, shells: OfficialShells, local_files: dict[str, Path], tmp_path: Path, write_type: str
) -> None:
    path, local = f"/python-{write_type}", local_files["block"]
    with crossed.file_system() as fs:
        fs.write_bytes(path, local.read_bytes(), write_type=write_type)
        assert hashlib.sha256(fs.read_bytes(path)).hexdigest() == digest(local)
        read = shells.fs(crossed.client, "copyToLocal", path, str(tmp_path / "back"))
        assert read.code == 0, read.text
        assert digest(tmp_path / "back") == digest(local)
        check_stored(crossed, fs, path, write_type, digest(local))
        fs.delete(path)


def check_stored(crossed: Cluster, fs: FileSystem, path: str, write_type: str, expected: str) -> None:
    """The under storage has the file exactly when the write type says so."""
    stored = crossed.ufs / path[1:]
    if write_type == "ASYNC_THROUGH":
        wait_until(lambda: fs.get_status(path).is_persisted, 60, "the master persisting the file")
    if write_type == "MUST_CACHE":
        assert not stored.exists()
    else:
        assert digest(stored) == expected


def test_it_loads_files_from_the_under_storage(crossed: Cluster) -> None:
    """It calls no failure worth another attempt, and takes a file that has become shorter for the whole one."""
    folder = crossed.ufs / "warm"
    folder.mkdir()
    for number in range(60):
        (folder / f"f{number:02}").write_bytes(b"x" * 1000)
    assert crossed.alluxio("fs", "ls", "-R", "/warm").returncode == 0
    (folder / "f07").unlink()
    (folder / "f08").write_bytes(b"short")
    done = crossed.alluxio("fs", "load", "/warm")
    assert done.returncode == 1
    assert done.stderr.startswith("2 files of /warm could not be loaded:\n"), done.stderr
    assert [line.split(":")[0] for line in sorted(done.stderr.splitlines()[1:])] == ["  /warm/f07", "  /warm/f08"]
    with crossed.file_system() as fs:
        cached = {file.name for file in fs.find("/warm") if file.in_alluxio_percentage == 100}
    assert cached == {f"f{number:02}" for number in range(60)} - {"f07", "f08"}


def test_runner_passes(crossed: Cluster, tmp_path: Path) -> None:
    printed = official.run(tmp_path, crossed.client, official.TEST_RUNNER)
    assert printed.count("Passed the test!") == 24, printed


def test_it_copies_and_removes_blocks_for_the_master(crossed: Cluster) -> None:
    """A cluster that is being migrated has workers of both kinds, and its files ask for copies on either."""
    host = "127.0.0.2"
    crossed.add_worker({"alluxio.worker.hostname": host, "alluxio.worker.bind.host": host})
    paths = {"/here": "127.0.0.1", "/there": host}
    for path, near in paths.items():
        with crossed.file_system(user_hostname=near) as fs:
            fs.write_bytes(path, path.encode() * 1000, write_type="MUST_CACHE")
    with crossed.file_system() as fs:

        def counts() -> set[int]:
            return {len(fs.get_status(path).blocks[0].locations) for path in paths}

        for words, count in ((["--min", "2"], 2), (["--min", "0", "--max", "1"], 1)):
            for path in paths:
                assert crossed.alluxio("fs", "setReplication", *words, path).returncode == 0
            wait_until(lambda: counts() == {count}, 60, "as many copies as wanted")  # noqa: B023 - called at once
            for path in paths:
                assert fs.read_bytes(path) == path.encode() * 1000
