"""Sessions and locks in a simulated cluster: under random faults, with planted bugs, and in scripts."""

from __future__ import annotations

import asyncio
import inspect
import textwrap
from collections.abc import Awaitable, Callable
from typing import Any

import pytest

from pyalluxio.client.masters.locks import LockKey, LockLost, SessionLocks
from pyalluxio.client.write.attempt import Attempt
from pyalluxio.errors import AlluxioError
from pyalluxio.master.ops import live_writers
from pyalluxio.master.sessions import locks, silence
from pyalluxio.master.state import sessions
from pyalluxio.master.state.tx import COUNTERS, NEXT_SEQUENCE
from pyalluxio.wire import sessions as ranges
from tests.sim.cluster.locking import PATH, TIMEOUT_S, WHOLE, LockingCluster
from tests.sim.cluster.workload import Client, key_of
from tests.support.scale import rounds

SEEDS = rounds("PYALLUXIO_LOCK_SEEDS", 4, 300)
NEW, KEY = "/tally/new", LockKey(PATH, "owner")
LOST, TWO, LACKS = "lost an addition", "two owners", "the leader lacks"
TYPES = ("ASYNC_THROUGH", "CACHE_THROUGH")

# A function, a text in it, what replaces that, and how the simulation notices.
BUGS: dict[str, tuple[Any, str, str, str]] = {
    "no fence": (live_writers.check_fence, "session is not None", "False", LOST),
    "early version is not fenced": (live_writers.fence_versions, "not writer.epoch", "False", LOST),
    "client sends no fence": (SessionLocks.fence_for, "not self._granted", "True", LOST),
    "late call counts": (locks.judge, "sequence < session.sequence", "False", f"{LACKS}|given up|{LOST}"),
    "writer ignores readers": (sessions.rivals_of, "own & _ONLY_SHARED", "True", TWO),
    "last byte is free": (ranges.conflict, "own.first <= other.last", "own.first < other.last", TWO),
    "interrupted wait keeps its lock": (SessionLocks.settle, "list(self._unsettled)", "()", "given up"),
    "client gives up after the call": (SessionLocks.set, "common(before.ranges, ranges)", "before.ranges", LACKS),
    "sessions never end": (silence.Silence.visit, "> ROUNDS", "< 0", "a session is left"),
}


def test_no_acknowledged_addition_is_lost() -> None:
    """Two holders, or one that has slept through the end of its session, would undo each other's work."""
    added_count = 0
    for cluster in map(LockingCluster, range(SEEDS)):
        cluster.run()
        added_count += len(cluster.acknowledged)
    assert added_count > 5 * SEEDS


@pytest.mark.parametrize(
    "bug", [name if name == "no fence" else pytest.param(name, marks=pytest.mark.full) for name in BUGS]
)
def test_planted_bug_is_found(bug: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """The simulation would pass whatever the rules do."""
    function, right, wrong, finding = BUGS[bug]
    source, names = textwrap.dedent(inspect.getsource(function)), dict(function.__globals__)
    assert source.count(right) == 1
    exec(source.replace(right, wrong), names)
    monkeypatch.setattr(function, "__code__", names[function.__name__].__code__)
    with pytest.raises(AssertionError, match=finding):
        any(LockingCluster(seed).run() for seed in range(40))


class Scripted(LockingCluster):
    """A script runs in the process of a client, which can sleep through its session while another one works."""

    def __init__(self, script: Callable[[Scripted, Client], Awaitable[None]]) -> None:
        super().__init__(1)
        self._script = script

    def is_file(self, key: str) -> bool:
        return key in (key_of(PATH), key_of(NEW))

    async def _make_trouble(self) -> None:
        self.other = Client(self, "other", "other", self.chance("other"))
        await self.other.process.spawn(self.other.connect())
        await self._as_admin(lambda admin: self._script(self, admin))  # type: ignore[arg-type,return-value]
        await self.other.process.spawn(self.other.fs.close())

    async def while_paused(
        self, client: Client, work: Callable[[Any], Awaitable[Any]], pause_s: float = 2 * TIMEOUT_S
    ) -> Any:
        async def later() -> Any:
            await asyncio.sleep(0.75 * pause_s)
            return await work(self.other.fs)

        client.process.pause(pause_s)
        return await self.other.process.spawn(later())

    def entry_count(self) -> int | None:
        with self.serving_master().committed_state() as state:
            return state.get(COUNTERS, NEXT_SEQUENCE)


@pytest.mark.parametrize("write_type", TYPES)
@pytest.mark.parametrize("is_taken", [False, True])
def test_a_paused_writer_completes_unless_its_name_is_taken(write_type: str, is_taken: bool) -> None:
    """The file of a dead host would stay busy, or a laptop's sleep would cost its upload."""

    async def meanwhile(fs: Any) -> None:
        assert [each.path for each in await fs.list_status("/tally")] == [PATH]
        if is_taken:
            await fs.write_bytes(NEW, b"other", write_type=write_type)

    async def script(cluster: Scripted, client: Client) -> None:
        file, data = await client.fs.create_file(NEW, write_type=write_type), cluster.new_version(400_000)
        await file.write(data)
        await cluster.while_paused(client, meanwhile)
        if is_taken:
            with pytest.raises(AlluxioError, match="another client has taken the name"):
                await file.close()
        else:
            await file.close()
        await client.fs.persist(NEW, wait_s=60)
        assert (
            await client.fs.read_bytes(NEW) == cluster.bucket.content(key_of(NEW)) == (b"other" if is_taken else data)
        )
        assert (await client.fs.get_status(NEW)).ttl_ms == -1

    Scripted(script).run()


@pytest.mark.parametrize(
    ("path", "size", "overwrite", "is_replaced"),
    [
        (NEW, 100, False, False),
        (NEW, 400_000, False, False),
        (NEW, 400_000, True, False),
        (PATH, 400_000, True, False),
        (NEW, 100, False, True),
    ],
)
def test_a_writer_completes_that_is_paused_when_its_file_is_stored(
    path: str, size: int, overwrite: bool, is_replaced: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Its close failed, although the bucket had the whole file."""

    async def script(cluster: Scripted, client: Client) -> None:
        complete, data = Attempt.complete, cluster.new_version(size)

        async def meanwhile(fs: Any) -> None:
            assert await fs.read_bytes(path) == data
            if is_replaced:
                await fs.write_bytes(path, data[::-1], overwrite=True, write_type="CACHE_THROUGH")

        async def complete_late(attempt: Attempt, length: int, content_hash: str, xattr: dict[str, bytes]) -> None:
            monkeypatch.undo()
            await cluster.while_paused(client, meanwhile, pause_s=30)
            await complete(attempt, length, content_hash, {**xattr, "user.late": b"1"})

        file = await client.fs.create_file(path, write_type="CACHE_THROUGH", overwrite=overwrite)
        await file.write(data)
        monkeypatch.setattr(Attempt, "complete", complete_late)
        if is_replaced:
            with pytest.raises(AlluxioError, match="another file now"):
                await file.close()
            data = data[::-1]
        else:
            await file.close()
        assert await client.fs.read_bytes(path) == cluster.bucket.content(key_of(path)) == data
        assert ("user.late" in (await client.fs.get_status(path)).xattr) != is_replaced

    Scripted(script).run()


@pytest.mark.parametrize("size", [100, 400_000])
def test_the_next_holder_sees_a_version_whose_writer_has_crashed(size, monkeypatch):
    """It read the old version, which was replaced under its lock a few seconds later."""

    async def script(cluster, client):
        data, crashed = cluster.new_version(size), []

        async def crash(*_, **__):
            crashed.append(True)
            await asyncio.Event().wait()

        async def hold_next():
            assert await cluster.other.fs.context.session.locks.set(KEY, WHOLE) is not None
            return await cluster.other.fs.read_bytes(PATH)

        await client.fs.context.session.locks.set(KEY, WHOLE)
        monkeypatch.setattr(Attempt, "complete", crash)
        writing = asyncio.create_task(client.fs.write_bytes(PATH, data, overwrite=True, write_type="CACHE_THROUGH"))
        await asyncio.sleep(1)
        assert crashed and cluster.bucket.content(key_of(PATH)) == data
        await client.fs.context.session.locks.set(KEY, ())
        assert await cluster.other.process.spawn(hold_next()) == data
        writing.cancel()
        await asyncio.wait([writing])

    Scripted(script).run()


def test_the_folder_of_a_dead_writer_can_be_removed() -> None:
    """`rm -r` of a checkpoint would fail for a file that no listing shows."""

    async def script(cluster: Scripted, client: Client) -> None:
        file = await client.fs.create_file("/tally/step/shard", recursive=True, write_type="CACHE_THROUGH")
        await cluster.while_paused(client, lambda fs: fs.delete("/tally/step"))
        await file.cancel()
        assert not await client.fs.exists("/tally/step")

    Scripted(script).run()


@pytest.mark.parametrize("write_type", TYPES)
def test_a_holder_that_has_lost_its_session_changes_nothing(write_type: str) -> None:
    """Neither in the namespace nor in the bucket, in whichever way it writes, and also in a later epoch."""

    async def script(cluster: Scripted, client: Client) -> None:
        fs, own, options = client.fs, client.fs.context.session.locks, {"overwrite": True, "write_type": write_type}
        await fs.write_bytes(NEW, b"stale", **options)
        before = await fs.create_file(PATH, length_bytes=5, **options)
        await own.set(KEY, WHOLE)
        after = await fs.create_file(PATH, length_bytes=5, **options)
        await before.write(b"stale")
        await after.write(b"stale")
        assert await cluster.while_paused(client, lambda other: other.context.session.locks.set(KEY, WHOLE)) is not None
        await own.set(LockKey("/tally/another", ""), WHOLE)
        for change in (
            before.close,
            after.close,
            lambda: fs.write_bytes(PATH, b"stale", **options),
            lambda: fs.replace(NEW, PATH),
            lambda: fs.append(PATH, b"stale", write_type=write_type),
        ):
            with pytest.raises(AlluxioError, match="has lost its lock"):
                await change()
        assert await fs.read_bytes(PATH) == cluster.bucket.content(key_of(PATH)) == b"start"
        with pytest.raises(LockLost):
            await own.set(KEY, ())
        await fs.write_bytes(PATH, b"without a lock", **options)

    Scripted(script).run()


def test_a_session_costs_no_entries_and_outlasts_a_time_without_a_leader() -> None:
    """Renewals would fill the journal, or an outage of the masters would end every job's locks and files."""

    async def script(cluster: Scripted, client: Client) -> None:
        own, file = client.fs.context.session.locks, await client.fs.create_file(NEW)
        await own.set(KEY, WHOLE)
        entry_count = cluster.entry_count()
        await asyncio.sleep(3 * TIMEOUT_S)
        assert cluster.entry_count() == entry_count
        cluster.leader().process.pause(3 * TIMEOUT_S)
        await asyncio.sleep(5 * TIMEOUT_S)
        cluster.after(0.0, cluster.faults.kill, cluster.leader().process)
        await asyncio.sleep(5 * TIMEOUT_S)
        assert await own.set(KEY._replace(owner="second"), WHOLE) is None
        assert await client.fs.exists(NEW)
        await file.close()
        await own.set(KEY, ())

    Scripted(script).run()


def test_the_next_process_keeps_only_the_locks_that_it_knows() -> None:
    """A lock that was granted just before a mount's crash would stay for as long as the mount."""

    async def script(cluster: Scripted, client: Client) -> None:
        first, second = cluster.other.fs.context.session, client.fs.context.session
        for session in (first, second):
            session.continue_as(7, "host:/mnt")
        for key in (KEY, LockKey(NEW, "unsaved")):
            await cluster.other.process.spawn(first.locks.set(key, WHOLE))
        await cluster.other.process.spawn(first.close())
        second.locks.inherit(KEY, first.locks.granted(KEY))
        await asyncio.sleep(2 * TIMEOUT_S)
        assert [key for _, key, _ in cluster.leader_locks()] == [KEY]
        await client.fs.write_bytes(PATH, b"under the lock", overwrite=True)
        file = await client.fs.create_file(NEW)
        await second.close()
        await second.end_dead("host:/mnt")
        assert not list(cluster.leader_locks()) and not await client.fs.exists(NEW)
        await file.cancel()

    Scripted(script).run()
