"""A rolling upgrade from the last release, the way back, and the point of no return, under a running job."""

from __future__ import annotations

import asyncio
import contextlib
import random
import re
from collections.abc import AsyncIterator, Sequence
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem
from pyalluxio.master.cluster.level_rise import DELAY
from pyalluxio.master.state.features import HIGHEST
from tests.support.e2e import quorum
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess, alluxio, master_process
from tests.support.e2e.members import journal_address, until_caught_up
from tests.support.e2e.older_program import FIRST, LAST, LEVELS, source_of
from tests.support.e2e.owning import read_owned
from tests.support.e2e.quorum import Quorum
from tests.support.e2e.workload import Writer
from tests.support.ports import free_port
from tests.support.scale import IS_FULL
from tests.support.storage.odd_service import OddService, odd_service
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import pace, until, until_answered

pytestmark = pytest.mark.e2e

CALLS = 20 if IS_FULL else 8
STORED_FILES = 5
# Between calls. Without it the job takes both cores, and each restart takes three times as long.
PAUSE_S = 0.0 if IS_FULL else 0.04
LEVEL = LEVELS[LAST]


class ForeignObjects:
    """Reads what another program puts into a bucket. The workers own these objects."""

    def __init__(self, fs: AsyncFileSystem, s3: S3Server, recorder: OddService) -> None:
        self._fs, self._s3, self._recorder, self._bucket = fs, s3, recorder, s3.new_bucket()
        self._contents: dict[str, bytes] = {}
        self._cached: dict[str, bytes] = {}  # by the release, and not read again until the end

    async def prepare(self) -> None:
        options = self._s3.options | {"alluxio.underfs.s3.endpoint": self._recorder.endpoint}
        await self._fs.mount("/bucket", f"s3://{self._bucket}/", properties=options)
        for _ in range(STORED_FILES):
            await self._put("early")
        self._cached, self._contents = self._contents, {}

        async def are_cached() -> bool:
            await self._check(self._cached)
            return all([(await self._fs.get_status(path)).in_alluxio_percentage for path in self._cached])

        await until_answered(are_cached, 60, "cached objects")

    async def run(self, stop: asyncio.Event) -> None:
        """Read new and earlier objects, and replace some through the cluster."""
        chance = random.Random(len(self._contents))
        while not stop.is_set():
            new, earlier = await self._put("set"), chance.choice(list(self._contents))
            if chance.random() < 0.2:
                self._contents[earlier] += b"+"
                await self._fs.write_bytes(earlier, self._contents[earlier], overwrite=True, write_type="THROUGH")
            await self._check({path: self._contents[path] for path in (new, earlier)})
            await pace(0.05 + 10 * PAUSE_S)

    async def verify(self) -> None:
        self._recorder.requests.clear()
        await self._check(self._cached | self._contents)
        assert not [each.path for each in self._recorder.requests if each.method == "GET" and "/early/" in each.path]
        await read_owned(self._fs, await self._put("late"))

    async def _put(self, folder: str) -> str:
        key = f"{folder}/{len(self._contents)}"
        content = self._contents[f"/bucket/{key}"] = key.encode() * 1000
        await asyncio.to_thread(self._s3.put, self._bucket, key, content)
        return f"/bucket/{key}"

    async def _check(self, contents: dict[str, bytes]) -> None:
        for path, content in contents.items():
            assert await self._fs.read_bytes(path) == content, path


class Job:
    """A client that writes and reads while processes are replaced."""

    def __init__(self, fs: AsyncFileSystem, foreign: ForeignObjects) -> None:
        self.fs, self.foreign = fs, foreign
        self.writer = Writer(fs, "/job", random.Random(7), retries=True, pause_s=PAUSE_S)
        self.reads = 0

    async def prepare(self) -> None:
        await self.writer.prepare()
        await self.foreign.prepare()
        for number in range(STORED_FILES):
            await self.fs.write_bytes(f"/stored{number}", _content(number), write_type="CACHE_THROUGH")

    @contextlib.asynccontextmanager
    async def goes_on(self) -> AsyncIterator[None]:
        """Work during the block and for some calls after it; then everything that was acknowledged must be there."""
        stop = asyncio.Event()
        tasks = [asyncio.create_task(work(stop)) for work in (self.writer.run, self._read, self.foreign.run)]
        try:
            yield
            target = self.writer.acknowledged + CALLS
            await until(
                lambda: self.writer.acknowledged >= target or any(task.done() for task in tasks), 120, "further calls"
            )
        finally:
            stop.set()
            await asyncio.gather(*tasks)
        assert self.writer.interruption == "", "a restart must cost nothing but time"
        await self.writer.verify(self.fs, everything=True)

    async def _read(self, stop: asyncio.Event) -> None:
        while not stop.is_set():
            number = self.reads % STORED_FILES
            assert await self.fs.read_bytes(f"/stored{number}") == _content(number)
            self.reads += 1
            await pace(0.01 + PAUSE_S)


def _content(number: int) -> bytes:
    return bytes([number]) * 100_000


async def replace(masters: Quorum, process: ServerProcess, source: Path | None, delay: str) -> None:
    """Stop one process, and start it with another version; `delay`: when the level may rise."""
    assert await asyncio.to_thread(process.stop) == 0
    process.source = source
    if process.role == "master" and source is None:
        process.properties[DELAY] = delay
    await asyncio.to_thread(process.start)
    if process.role == "master":
        await until_caught_up(masters, process)


async def replace_all(
    masters: Quorum, workers: Sequence[ServerProcess], source: Path | None, delay: str, job: Job
) -> None:
    """Do it as the documentation says: the workers, the standbys, the leader; on the way back the workers last."""
    leader = await masters.leader()
    standbys = [master for master in masters.masters if master is not leader]
    for process in (*workers, *standbys, leader) if source is None else (*standbys, leader, *workers):
        async with job.goes_on():
            await replace(masters, process, source, delay)


async def standby(masters: Quorum) -> ServerProcess:
    leader = await masters.leader()
    return next(master for master in masters.masters if master is not leader)


def quorum_info(masters: Quorum) -> str:
    done = alluxio("quorum", "info", overrides=masters.client)
    assert done.returncode == 0, done.stderr
    return done.stdout


async def until_reported(masters: Quorum, text: str) -> None:
    """Wait until `quorum info` has a text."""

    async def is_reported() -> bool:
        return text in await asyncio.to_thread(quorum_info, masters)

    await until_answered(is_reported, 120, f"{text!r} in `quorum info`")


@pytest.mark.parametrize(
    "order",
    ["two back", *(pytest.param(each, marks=pytest.mark.full) for each in ("at once", "back first", "masters first"))],
)
async def test_from_the_last_release(tmp_path: Path, s3: S3Server, order: str) -> None:
    """An upgrade without an interruption, which can be undone until the documented point."""
    old = source_of(LAST, tmp_path / "released")
    with quorum.running(tmp_path / "masters", source=old) as masters, odd_service(s3.endpoint) as recorder:
        await until_reported(masters, f"Feature level {LEVEL}.")
        around = Cluster(tmp_path, masters.client, masters.masters[0])
        workers = [around.add_worker(source=old) for _ in range(2)]
        try:
            async with await AsyncFileSystem.connect(properties=masters.client) as fs:
                job = Job(fs, ForeignObjects(fs, s3, recorder))
                await job.prepare()
                if order == "back first":
                    await there_and_back(masters, workers, old, job)
                late = workers if order == "masters first" else []  # they hold leases when a new master takes over
                if order == "two back":
                    await replace_all(masters, workers, None, "1h", job)
                    await two_back_and_forth(masters, workers[0], old, job)
                else:
                    await replace_all(masters, [] if late else workers, None, "1s", job)
                await until_reported(masters, f"Feature level {HIGHEST}.")
                for worker in late:
                    async with job.goes_on():
                        await replace(masters, worker, None, "")
                async with job.goes_on():
                    pass
                if LEVEL < HIGHEST:
                    await too_late(masters, old)
                async with job.goes_on():
                    pass
                await job.foreign.verify()
        finally:
            for worker in workers:
                print(f"--- {worker.home.name}\n{worker.last_words(30)}")
                if worker.is_running:
                    worker.stop()


async def there_and_back(masters: Quorum, workers: Sequence[ServerProcess], old: Path, job: Job) -> None:
    """Upgrade all processes and keep the feature level; then one master returns, and then all do."""
    await replace_all(masters, workers, None, "1h", job)
    if LEVEL < HIGHEST:
        await until_reported(masters, f"Feature level {LEVEL}. It rises to {HIGHEST} in ")
        await wait_survives_failover(masters)
    behind = await standby(masters)
    async with job.goes_on():
        await replace(masters, behind, old, "")
    if LEVEL < HIGHEST:
        await until_reported(masters, f"{journal_address(behind)} supports only {LEVEL}")
    await replace_all(masters, workers, old, "", job)


async def wait_survives_failover(masters: Quorum) -> None:
    """With a delay of an hour, the next leader must not begin again at 3,600 s."""

    async def left_s() -> int:
        left = re.search(r"It rises to \d+ in (\d+) s", await asyncio.to_thread(quorum_info, masters))
        return int(left[1]) if left else 3600

    async def has_waited() -> bool:
        return await left_s() <= 3580

    await until_answered(has_waited, 120, "20 s of the delay")
    words = "quorum", "elect", "--address", journal_address(await standby(masters))
    elected = await asyncio.to_thread(alluxio, *words, overrides=masters.client)
    assert elected.returncode == 0, elected.stderr
    await until_reported(masters, "It rises to")
    assert await left_s() <= 3590


async def two_back_and_forth(masters: Quorum, worker: ServerProcess, old: Path, job: Job) -> None:
    """Let a master and a worker of the release open what this version has written; then the level may rise.

    This is the short form of `there_and_back`.
    """
    master = await standby(masters)
    for source in (old, None):
        async with job.goes_on():
            await asyncio.gather(replace(masters, master, source, "1s"), replace(masters, worker, source, ""))
    # The leader's delay counts, and only this master has the short one.
    words = "quorum", "elect", "--address", journal_address(master)
    elected = await asyncio.to_thread(alluxio, *words, overrides=masters.client)
    assert elected.returncode == 0, elected.stderr


async def too_late(masters: Quorum, old: Path) -> None:
    """A master that returns to the released version after the level has risen ends, and says why."""
    behind = await standby(masters)
    assert await asyncio.to_thread(behind.stop) == 0
    behind.source = old
    behind.spawn()
    await until(lambda: not behind.is_running, 120, "the end of a master of the released version")
    assert f"has feature level {HIGHEST}, and this version supports only {LEVEL}" in behind.log_text()
    behind.source = None
    await asyncio.to_thread(behind.start)
    await until_caught_up(masters, behind)


async def test_a_new_master_of_the_first_release_is_refused(tmp_path: Path) -> None:
    """It would become a voter, and end at the next entry that it does not know."""
    old = source_of(FIRST, tmp_path / "released")
    with quorum.running(tmp_path / "masters") as masters:
        await until_reported(masters, f"Feature level {HIGHEST}.")
        port = free_port()
        _, stranger = master_process(tmp_path / "masters", quorum.PATIENT)
        journals = ",".join([*map(journal_address, masters.masters), f"{HOST}:{port}"])
        own = f"{HOST}:{stranger.properties['alluxio.master.rpc.port']}"
        stranger.home, stranger.source = tmp_path / "stranger", old
        stranger.properties |= {
            "alluxio.home": str(stranger.home),
            "alluxio.master.journal.folder": str(stranger.home / "journal"),
            "alluxio.master.metastore.dir": str(stranger.home / "metastore"),
            "alluxio.master.embedded.journal.port": str(port),
            "alluxio.master.embedded.journal.addresses": journals,
            "alluxio.master.rpc.addresses": ",".join([*masters.addresses, own]),
        }
        stranger.spawn()
        try:
            refusal = f"{HOST}:{port} supports only feature level 0, and this quorum has level {HIGHEST}"
            await until(lambda: refusal in stranger.log_text(), 60, "the refusal")
        finally:
            stranger.kill()
            print(stranger.last_words())
