"""A Python worker under an official master, used by official clients: what is written is what is read."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest

from pyalluxio import FileSystem
from tests.peer import official
from tests.support.e2e.python_worker import PythonWorker
from tests.support.scale import sample
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.e2e,
    pytest.mark.java,
]

BIG = (64 << 20) + 1  # one block and one byte


@pytest.fixture(scope="module")
def master(tmp_path_factory: pytest.TempPathFactory) -> Iterator[official.OfficialMaster]:
    with official.official_master(tmp_path_factory.mktemp("official")) as running:
        yield running


@pytest.fixture(scope="module")
def worker(tmp_path_factory: pytest.TempPathFactory, master: official.OfficialMaster) -> Iterator[PythonWorker]:
    running = PythonWorker(tmp_path_factory.mktemp("worker"), master)
    running.start()
    try:
        yield running
    finally:
        with contextlib.suppress(ProcessLookupError):
            running.end(signal.SIGTERM)


@pytest.fixture(scope="module")
def big_file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("data") / "big"
    path.write_bytes(os.urandom(BIG))
    return path


@pytest.mark.parametrize("short_circuit", sample(["true", "false"], "false"))
def test_runner_passes_with_every_type(
    master: official.OfficialMaster, worker: PythonWorker, short_circuit: str
) -> None:
    """The official self-test: every read type with every write type, over both ways to reach a worker."""
    printed = master.run(
        official.TEST_RUNNER,
        "--operation",
        "BASIC",
        "--directory",
        f"/runner-{short_circuit}",
        user_short_circuit_enabled=short_circuit,
    )
    assert printed.count("Passed the test!") == 12, printed
    assert "Failed" not in printed


@pytest.mark.full
@pytest.mark.parametrize(
    ("write_type", "short_circuit"),
    [
        ("MUST_CACHE", "false"),
        pytest.param("CACHE_THROUGH", "true", marks=pytest.mark.full),
        pytest.param("MUST_CACHE", "true", marks=pytest.mark.full),
        pytest.param("THROUGH", "false", marks=pytest.mark.full),
        pytest.param("CACHE_THROUGH", "false", marks=pytest.mark.full),
        pytest.param("THROUGH", "true", marks=pytest.mark.full),
    ],
)
def test_file_of_two_blocks_comes_back(
    master: official.OfficialMaster,
    worker: PythonWorker,
    big_file: Path,
    tmp_path: Path,
    write_type: str,
    short_circuit: str,
) -> None:
    """A block boundary, a block of one byte, and every path that bytes can take."""
    options = {"user_short_circuit_enabled": short_circuit, "user_file_writetype_default": write_type}
    path = f"/big-{write_type}-{short_circuit}"
    before = worker.info()["blockCount"]
    master.shell("copyFromLocal", str(big_file), path, **options)
    master.shell("copyToLocal", path, str(tmp_path / "back"), **options)
    assert (tmp_path / "back").read_bytes() == big_file.read_bytes()
    in_ufs = master.ufs / path[1:]
    assert in_ufs.exists() is (write_type != "MUST_CACHE")
    if in_ufs.exists():
        assert in_ufs.read_bytes() == big_file.read_bytes()
    master.shell("rm", path)
    wait_until(
        lambda: worker.info()["blockCount"] == before, 30, "the master's Free for the blocks of the deleted file"
    )


def test_files_are_freed_right_after_they_were_written(master: official.OfficialMaster, worker: PythonWorker) -> None:
    """The next heartbeat named their blocks as new, which withdrew the master's order."""
    before = worker.info()["blockCount"]
    with FileSystem(properties={**master.properties, "alluxio.home": str(master.folder / "python")}) as fs:
        for number in range(10):
            fs.write_bytes(f"/freed{number}", b"data", write_type="CACHE_THROUGH")
            fs.free(f"/freed{number}")
    wait_until(lambda: worker.info()["blockCount"] == before, 30, "the master's Free for all ten blocks")


@pytest.mark.full
def test_killed_worker_keeps_its_blocks(
    master: official.OfficialMaster, worker: PythonWorker, big_file: Path, tmp_path: Path
) -> None:
    """kill -9: blocks that only live in memory must be there after the restart, and found under the same worker."""
    master.shell("copyFromLocal", str(big_file), "/kept", user_file_writetype_default="MUST_CACHE")
    before = worker.info()["workerId"]
    worker.end(signal.SIGKILL)
    worker.start()
    assert worker.info()["workerId"] == before
    master.shell("copyToLocal", "/kept", str(tmp_path / "back"))
    assert (tmp_path / "back").read_bytes() == big_file.read_bytes()


def test_worker_stops_well(worker: PythonWorker) -> None:
    """SIGTERM: exit code 0, and the directory is free for the next worker at once."""
    assert worker.end(signal.SIGTERM) == 0
    worker.start()
