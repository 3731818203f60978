"""A copy and a move during which the leading master and a worker are killed."""

from __future__ import annotations

import asyncio
import random
from collections.abc import Awaitable, Callable
from pathlib import Path

import pytest

from pyalluxio.client.admin.jobs import Outcome
from pyalluxio.client.file_system import AsyncFileSystem
from tests.support.e2e import quorum as quorums
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.loads import stop
from tests.support.scale import IS_FULL
from tests.support.waiting import until_answered

pytestmark = pytest.mark.e2e

FILES = 400 if IS_FULL else 150
SEED = 7


def test_the_leader_and_a_worker_die_during_a_copy_and_a_move(tmp_path: Path) -> None:
    """Official jobs lose all files of a dead worker, and `distributedMv` deleted sources that had no copy."""
    with quorums.running(tmp_path) as quorum:
        served = Cluster(tmp_path, quorum.client, quorum.masters[0])
        try:
            for _ in range(3):
                served.add_worker()
            asyncio.run(copy_and_move(served, quorum, tmp_path))
        finally:
            stop(served.workers)


async def copy_and_move(served: Cluster, quorum: quorums.Quorum, folder: Path) -> None:
    chance = random.Random(SEED)
    source, target = served.ufs / "data", folder / "archive"
    target.mkdir()
    expected = {}
    for number in range(FILES):
        file = source / f"d{number % 7}" / f"{number}"
        file.parent.mkdir(parents=True, exist_ok=True)
        content = chance.randbytes(chance.choice((0, 1, 1000, 100_000)))
        file.write_bytes(content)
        expected[str(file.relative_to(source))] = content
    properties = {"alluxio.home": str(folder / "client"), **quorum.client}
    async with await AsyncFileSystem.connect(properties=properties) as files:
        await files.mount("/archive", str(target))

        async def with_deaths(begin: Callable[[], Awaitable[int]], victim: int) -> Outcome:
            number = await begin()

            async def is_under_way() -> bool:
                progress = (await files.jobs.outcome(number)).progress
                return progress is not None and progress.file_count > FILES // 5

            await until_answered(is_under_way, 60, "a part of the files")
            served.workers[victim].kill()
            leader = await quorum.leader()
            leader.kill()
            outcome = await files.jobs.ended(number)
            leader.start()
            return outcome

        copied = await with_deaths(lambda: files.jobs.copy("/data", "/archive/copy"), 0)
        assert (copied.state, copied.failures) == ("COMPLETED", ())
        assert copied.file_count == FILES
        assert await content_below(files, "/archive/copy") == expected
        served.workers[0].start()
        moved = await with_deaths(lambda: files.jobs.move("/data", "/archive/moved"), 1)
        assert (moved.state, moved.failures) == ("COMPLETED", ())
        assert await content_below(files, "/archive/moved") == expected
        assert not await files.exists("/data")
    assert not source.exists()
    moved_to = target / "moved"
    there = {str(file.relative_to(moved_to)): file.read_bytes() for file in moved_to.rglob("*") if file.is_file()}
    assert there == expected, "the under storage has everything, and no temporary file"


async def content_below(files: AsyncFileSystem, top: str) -> dict[str, bytes]:
    """Return the content of all files below a path, by relative path."""
    found = [each async for each in files.find(top)]
    names = [each.path.removeprefix(f"{top}/") for each in found]
    return dict(zip(names, [data async for data in files.read_many(each.path for each in found)], strict=True))
