"""What happens between the reservation of a small file's id and the commit that creates it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from pyalluxio import FileSystem
from pyalluxio.client.write.attempt import Attempt
from pyalluxio.client.write.small import SmallWrite
from pyalluxio.errors import AlreadyExists, NotFound
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster
from tests.support.scale import sample

pytestmark = pytest.mark.e2e

Interrupt = Callable[[str, Callable[[], object]], None]


@pytest.fixture(scope="module")
def served(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    master = {"alluxio.master.worker.connect.wait.time": "1s"}
    with cluster.running(tmp_path_factory.mktemp("small"), master=master) as running:
        yield running


@pytest.fixture
def fs(served: Cluster) -> Iterator[FileSystem]:
    with served.file_system() as files:
        yield files


@pytest.fixture
def before(monkeypatch: pytest.MonkeyPatch) -> Iterator[Interrupt]:
    """Run a function once, before a step of the next write."""
    deferred: list[bool] = []

    def interrupt(step: str, function: Callable[[], object]) -> None:
        usual = getattr(Attempt, step)

        async def interrupted(attempt: Attempt, *arguments: Any, **named: Any) -> Any:
            monkeypatch.setattr(Attempt, step, usual)
            deferred.append(attempt.file.is_deferred)
            await asyncio.to_thread(function)
            return await usual(attempt, *arguments, **named)

        monkeypatch.setattr(Attempt, step, interrupted)

    yield interrupt
    assert deferred == [True]


@pytest.mark.parametrize(
    ("step", "old"), sample([("block_id", None), ("complete", None), ("complete", b"old")], ("complete", b"old"))
)
def test_a_new_leader_does_not_fail_the_write(
    served: Cluster, fs: FileSystem, before: Interrupt, step: str, old: bytes | None
) -> None:
    folder = f"/{step}-{old is None}"
    fs.create_directory(folder)
    if old is not None:
        fs.write_bytes(f"{folder}/f", old)
    before(step, lambda: (served.master.kill(), served.master.start()))
    fs.write_bytes(f"{folder}/f", b"new", overwrite=old is not None or None)
    fs.persist(f"{folder}/f", wait_s=60)
    assert fs.read_bytes(f"{folder}/f") == b"new"
    assert {path.name: path.read_bytes() for path in (served.ufs / folder[1:]).iterdir()} == {"f": b"new"}


def test_another_writer_keeps_the_path_that_it_took(fs: FileSystem, before: Interrupt) -> None:
    before("complete", lambda: fs.write_bytes("/taken", b"theirs"))
    with pytest.raises(AlreadyExists, match="/taken"):
        fs.write_bytes("/taken", b"ours")
    assert fs.read_bytes("/taken") == b"theirs"


def test_an_overwrite_replaces_a_file_that_has_appeared(fs: FileSystem, before: Interrupt) -> None:
    before("complete", lambda: fs.write_bytes("/replaced", b"theirs"))
    fs.write_bytes("/replaced", b"ours", overwrite=True)
    assert fs.read_bytes("/replaced") == b"ours"


@pytest.mark.parametrize("recursive", [False, True])
def test_a_deleted_directory_fails_the_write(fs: FileSystem, before: Interrupt, recursive: bool) -> None:
    """If it were a mount point and came back, the file would be persisted to another storage."""
    fs.create_directory("/gone")
    before("complete", lambda: fs.delete("/gone"))
    with pytest.raises(NotFound, match="gone"):
        fs.write_bytes("/gone/f", b"ours", recursive=recursive)
    assert not fs.exists("/gone")


def test_a_file_is_not_stored_beneath_a_new_mount_point(
    fs: FileSystem, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    """It would count as persisted in the new storage, with its object in the old one."""
    finish = SmallWrite.finish

    async def mount_first(write: SmallWrite) -> str | None:
        monkeypatch.undo()
        await asyncio.to_thread(lambda: (fs.delete("/moved", recursive=True), fs.mount("/moved", str(tmp_path))))
        return await finish(write)

    fs.create_directory("/moved", write_type="CACHE_THROUGH")
    monkeypatch.setattr(SmallWrite, "finish", mount_first)
    fs.write_bytes("/moved/f", b"ours", write_type="CACHE_THROUGH")
    assert (tmp_path / "f").read_bytes() == b"ours"
