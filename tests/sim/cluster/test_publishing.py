"""Scripts for the simulated cluster, in which a write to the bucket meets one fault at the worst moment.

Each run also has all checks of the random ones, and has to settle without a leak.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any
from unittest.mock import AsyncMock, Mock

import pytest

from pyalluxio.client.write.attempt import Attempt
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.small import SmallWrite
from pyalluxio.errors import AlluxioError, AlreadyExists, FailedPrecondition, UfsAccessDenied, UfsError, Unavailable
from pyalluxio.journal.entries import (
    FeatureLevelEntry,
    PublicationClosedEntry,
    PublicationEntry,
    UpdateInodeEntry,
    UpdateInodeFileEntry,
    XAttrStrategy,
)
from pyalluxio.master.blocks.unknown_blocks import PATIENCE_MS
from pyalluxio.master.master import StoreBlockMetadata
from pyalluxio.master.ops import publish, write_through
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.persist import reconciler
from pyalluxio.master.state import apply, features
from pyalluxio.master.state.intents import PUBLISHED
from pyalluxio.ufs import ConditionFailed
from pyalluxio.ufs.objects.lost_replies import note_repetition
from pyalluxio.ufs.reserved_paths import CHECKSUMS_SUFFIX, overflowed_block_of
from pyalluxio.worker.ufs import publishing
from tests.sim.checker import Violation
from tests.sim.cluster import bucket
from tests.sim.cluster.checker import ADOPTED
from tests.sim.cluster.faults import PERIODIC
from tests.sim.cluster.history import Content
from tests.sim.cluster.process import current
from tests.sim.cluster.scripted import KEY, PATH, Scripted
from tests.sim.cluster.servers import stay_at_level_0
from tests.sim.cluster.system import Change, changed
from tests.sim.cluster.workload import Client, key_of

TOMORROW = {"persistence_wait_ms": 86_400_000}


async def until(condition: Callable[[], object]) -> None:
    while not condition():  # noqa: ASYNC110 - time is virtual, and the script has a deadline
        await asyncio.sleep(0.05)


def hold_next_upload(cluster: Scripted) -> list[Callable[[], object]]:
    """Let the next upload fail; the returned list gets its effect, which the script applies later."""
    held: list[Callable[[], object]] = []

    async def hold(effect: Callable[[], object]) -> None:
        held.append(effect)
        del cluster.bucket.upload
        raise UfsError("The request is held up.")

    cluster.bucket.upload = hold  # type: ignore[method-assign,assignment]
    return held


# --- overwriting another program's version ---------------------------------------------------------------------------


@pytest.mark.parametrize(("delay_s", "skew_s", "count"), [(0.03, 3600, 1), (0.5, -3600, 1), (0.9, 3600, 2)])
def test_an_overwrite_stays_however_slow_the_bucket_is(delay_s: float, skew_s: float, count: int) -> None:
    """The acknowledged write became a conflict with a version that was ten seconds older."""

    async def script(cluster: Scripted, admin: Client) -> None:
        cluster.bucket.skew_s = skew_s
        await cluster.write(admin, "CACHE_THROUGH")
        cluster.put_foreign()
        await asyncio.sleep(10)
        cluster.bucket.delay_s = delay_s
        versions = [await cluster.write(admin, "ASYNC_THROUGH") for _ in range(count)]
        await admin.fs.persist(PATH, wait_s=60)
        cluster.bucket.delay_s = 0
        assert (cluster.bucket.content(KEY), cluster.conflicts()) == (versions[-1], [])

    Scripted(script).run()


# --- between the commits of a small file; each script runs again with a bug that breaks its rule ----------------------


def before(owner: type, step: str, fault: Callable[[], Awaitable[object]]) -> Change:
    """Return the change by which a fault precedes the next call of a method."""
    usual, faults = getattr(owner, step), [fault]

    async def interrupted(*arguments: Any) -> Any:
        if faults:
            await faults.pop()()
        return await usual(*arguments)

    return owner, step, interrupted


async def fail_over(cluster: Scripted, pause_s: float = 30.0) -> None:
    cluster.kill_leader()
    await asyncio.sleep(pause_s)


async def a_lost_reservation_is_no_error(cluster: Scripted, admin: Client) -> None:
    for overwrite in (None, True):
        with changed(before(SmallWrite, "finish", lambda: fail_over(cluster))):
            data = await cluster.write(admin, "CACHE_THROUGH", overwrite=overwrite)
        assert cluster.bucket.content(KEY) == await admin.fs.read_bytes(PATH) == data


async def the_loser_of_a_race_knows_that_it_has_lost(cluster: Scripted, admin: Client) -> None:
    with changed(before(SmallWrite, "finish", lambda: cluster.write(admin, "CACHE_THROUGH"))):
        assert isinstance(await error_of_new_file(cluster, admin), AlreadyExists)


async def a_writer_does_not_lose_against_itself(cluster: Scripted, admin: Client) -> None:
    """A table's writer would commit its change twice. The leader has completed the file when a second worker asks."""
    put, calls = SmallWrite._put, list[object]()

    async def lose_reply(self: SmallWrite, *arguments: Any) -> Any:
        calls.append(reply := await put(self, *arguments))
        if len(calls) == 1:
            await self._attempt.complete(1000, reply.contentHash, {})
            raise Unavailable("The reply is lost.")
        return reply

    with changed((SmallWrite, "_put", lose_reply)):
        assert isinstance(await error_of_new_file(cluster, admin), Unavailable)
    assert cluster.bucket.content(KEY) == await admin.fs.read_bytes(PATH)


async def a_block_waits_for_its_completion(cluster: Scripted, admin: Client) -> None:
    """No leader has it in its journal, and it is the only copy."""
    data = cluster.new_version(1000)
    with (
        changed(before(Attempt, "complete", lambda: fail_over(cluster, 3 * PATIENCE_MS / 1000))),
        admin.making(cluster.history.begin(PATH, "MUST_CACHE", Content(data, False))),
    ):
        async with await admin.fs.create_file(PATH, write_type="MUST_CACHE") as file:
            await file.write(data)
    assert await admin.fs.read_bytes(PATH) == data


async def error_of_new_file(cluster: Scripted, admin: Client) -> AlluxioError | None:
    try:
        await cluster.write(admin, "CACHE_THROUGH", overwrite=False)
    except AlluxioError as error:
        return error
    return None


BUGS: dict[Callable[[Scripted, Client], Awaitable[None]], Change] = {
    a_lost_reservation_is_no_error: (AsyncFileWriter, "is_refused", False),
    the_loser_of_a_race_knows_that_it_has_lost: (write_through, "before_storing", lambda error: error),
    a_writer_does_not_lose_against_itself: (SmallWrite, "_has_stored_nothing", lambda self, error: True),
    a_block_waits_for_its_completion: (StoreBlockMetadata, "is_orphan", lambda self, block: not self.is_listed(block)),
}


@pytest.mark.parametrize("script", BUGS)
def test_a_rule_holds_and_its_bug_is_found(script: Callable[[Scripted, Client], Awaitable[None]]) -> None:
    Scripted(script, 2).run()
    with changed(BUGS[script]), pytest.raises(Violation) as found:
        Scripted(script, 2).run()
    print(found.value.__cause__)


# --- lost replies -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("fails_over", [False, True])
@pytest.mark.parametrize("fate", ["deleted", "renamed", "replaced"])
def test_an_object_whose_reply_was_lost_does_not_come_back(fate: str, fails_over: bool) -> None:
    """It was loaded as another program's, or pushed the next version aside."""

    async def script(cluster: Scripted, admin: Client) -> None:
        cluster.when_stored, expected = cluster.lose_reply, None
        await cluster.write(admin, "ASYNC_THROUGH")
        await until(lambda: cluster.bucket.is_away)
        if fate == "deleted":
            await admin.delete(PATH)
        elif fate == "renamed":
            await admin.fs.create_directory("/a", write_type="MUST_CACHE")
            with admin.making(*admin.begin_transfer(PATH, "/a/1")):
                await admin.fs.rename(PATH, "/a/1")
        else:
            expected = await cluster.write(admin, "ASYNC_THROUGH")
        assert cluster.bucket.is_away
        if fails_over:
            cluster.kill_leader()
        await until(lambda: cluster.bucket.content(KEY) == expected)
        assert (await admin.fs.exists(PATH), cluster.conflicts()) == (expected is not None, [])

    Scripted(script).run()


def test_one_object_settles_only_one_of_two_equal_attempts() -> None:
    """Both counted as over, so the object of the late one was loaded without the permissions of its writer."""

    async def script(cluster: Scripted, admin: Client) -> None:
        data, held = cluster.new_version(1000), []

        async def upload(effect: Callable[[], object]) -> None:
            held.append(effect)
            if len(held) == 2:
                held[0]()
            raise UfsError("The bucket does not answer in time.")

        with changed((cluster.bucket, "upload", upload)):
            while len(held) < 2:
                change = cluster.history.begin(PATH, "CACHE_THROUGH", Content(data, True))
                with suppress(AlluxioError), admin.making(change):
                    await admin.fs.write_bytes(PATH, data, write_type="CACHE_THROUGH")
        assert await admin.fs.read_bytes(PATH) == data
        await admin.delete(PATH)
        held[1]()
        await asyncio.sleep(sum(reconciler.PAUSES_S))
        assert cluster.checker.seen[ADOPTED] == 2

    Scripted(script).run()


@pytest.mark.parametrize("then", ["another program writes", "the folder is listed", "the folder is renamed"])
def test_the_key_of_a_deleted_file_is_settled_before_it_is_used(then: str) -> None:
    """Its object must neither appear nor move, and another one of the same length must stay."""

    async def script(cluster: Scripted, admin: Client) -> None:
        cluster.when_stored = cluster.lose_reply
        data = await cluster.write(admin, "ASYNC_THROUGH")
        await until(lambda: cluster.bucket.is_away)
        await admin.delete(PATH)
        theirs = cluster.put_foreign() if then == "another program writes" else None
        cluster.bucket.is_away = False
        if then == "the folder is renamed":
            with admin.making(*admin.begin_transfer("/b/0", "/c/0")):
                await admin.fs.rename("/b", "/c")
        else:
            listed = await admin.fs.list_status("/b", sync_interval_ms=0)
            assert len(listed) == (1 if theirs is None else 2)
        assert data not in [found.data for found in cluster.bucket.objects.values()]
        assert cluster.bucket.content(KEY) == theirs

    Scripted(script).run()


def test_at_feature_level_0_no_publication_is_journaled(monkeypatch: pytest.MonkeyPatch) -> None:
    """Such an entry would stop official masters, and writes have to go on."""
    stay_at_level_0(monkeypatch)
    for entry in (PublicationEntry, PublicationClosedEntry):
        monkeypatch.delitem(apply._HANDLERS, entry)

    async def script(cluster: Scripted, admin: Client) -> None:
        for write_type in ("CACHE_THROUGH", "CACHE_THROUGH", "ASYNC_THROUGH"):
            if write_type == "ASYNC_THROUGH":  # at this level, such an overwrite deletes the old object first
                await admin.delete(PATH)
            cluster.when_stored = cluster.kill_leader
            data = await cluster.write(admin, write_type)
            await admin.fs.persist(PATH, wait_s=60)
            assert await admin.read_whole(PATH) == cluster.bucket.content(KEY) == data
        await admin.delete(PATH)
        await overflow(cluster, admin)
        await admin.fs.delete("/b/large")

    Scripted(script).run()


def test_a_publication_that_a_leader_of_0_3_has_granted_is_settled(monkeypatch: pytest.MonkeyPatch) -> None:
    """Only its inode has a record. The next leader has to know the object by that, and need no second upload."""

    def save_in_inode(context: OpContext, entry: PublicationEntry) -> None:
        xattr = {PUBLISHED: f"{entry.length} {entry.content_hash}".encode()}
        context.emit(UpdateInodeFileEntry(id=entry.file_id, temp_ufs_path=context.mounts.resolve(entry.path).ufs_path))
        context.emit(UpdateInodeEntry(id=entry.file_id, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))

    async def script(cluster: Scripted, admin: Client) -> None:
        def upgrade() -> None:
            monkeypatch.setattr(publish, "save", save)
            cluster.kill_leader()
            cluster.after(0.0, cluster.faults.kill_worker, cluster.workers["w1"])

        save = publish.save
        monkeypatch.setattr(publish, "save", save_in_inode)
        cluster.when_stored = upgrade
        data = await cluster.write(admin, "ASYNC_THROUGH")
        await until(lambda: KEY in cluster.bucket.objects)
        monkeypatch.setattr(cluster.bucket, "upload", uploads := AsyncMock(wraps=cluster.bucket.upload))
        await admin.fs.persist(PATH, wait_s=60)
        assert (cluster.bucket.content(KEY), uploads.call_count) == (data, 0)

    Scripted(script).run()


@pytest.mark.parametrize(
    ("write_type", "replaces"), [("CACHE_THROUGH", False), ("CACHE_THROUGH", True), ("ASYNC_THROUGH", False)]
)
def test_the_level_rises_during_a_write(write_type: str, replaces: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """It was granted without a journal entry, and ends under the rules of level 8."""
    stay_at_level_0(monkeypatch)

    async def script(cluster: Scripted, admin: Client) -> None:
        async def rise_first(effect: Callable[[], object]) -> object:
            del cluster.bucket.upload
            monkeypatch.setattr(features, "HIGHEST", 8)
            leader = cluster.serving_master()
            assert leader is not None
            await cluster.leader().process.spawn(leader.pipeline.submit(lambda batch: batch.emit(FeatureLevelEntry(8))))
            return await cluster.bucket.upload(effect)

        if replaces:
            await cluster.write(admin, "CACHE_THROUGH")
        cluster.bucket.upload = rise_first  # type: ignore[method-assign,assignment]
        data = await cluster.write(admin, write_type, overwrite=replaces or None)
        await admin.fs.persist(PATH, wait_s=60)
        assert await admin.read_whole(PATH) == cluster.bucket.content(KEY) == data

    Scripted(script).run()


# --- writers that die -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("victims", ["writer", "writer, workers and leader"])
def test_the_overwrite_of_a_killed_writer_has_its_owner_and_mode(victims: str) -> None:
    """A mount was killed after the bucket had the object. The file came back with the bucket's owner and mode."""

    async def script(cluster: Scripted, admin: Client) -> None:
        old = await cluster.write(admin, "CACHE_THROUGH", mode=0o640)
        await admin.fs.set_attribute(PATH, owner="ann")
        mount = Client(cluster, "mount", "mount", cluster.chance("mount"))

        def kill() -> None:
            mount.process.kill()
            if victims != "writer":
                cluster.kill_leader()
                for worker in cluster.workers.values():
                    cluster.faults.kill_worker(worker)

        async def overwrite() -> None:
            await mount.connect()
            await cluster.write(mount, "CACHE_THROUGH", xattr={"user.a": b"1"})

        cluster.when_stored = kill
        mount.process.spawn(overwrite())
        await until(lambda: not mount.process.is_alive)
        await asyncio.sleep(5)
        status = await admin.fs.get_status(PATH, sync_interval_ms=0)
        assert (status.owner, status.mode, status.xattr["user.a"]) == ("ann", 0o640, b"1")
        assert await admin.read_whole(PATH) == cluster.bucket.content(KEY) != old

    Scripted(script).run()


def test_a_swap_that_has_lost_against_itself_is_not_refused() -> None:
    """Its second attempt said that nothing was changed, so the caller appended its bytes a second time."""

    async def script(cluster: Scripted, admin: Client) -> None:
        async def lose_reply(effect: Callable[[], object]) -> None:
            effect()
            raise UfsError("The reply is lost.")

        async def create_slowly(*arguments: Any, **options: Any) -> Any:
            await asyncio.sleep(5)  # the leader settles the attempt before
            return await create(*arguments, **options)

        old, create = await cluster.write(admin, "CACHE_THROUGH"), admin.fs.create_file
        file_id = (await admin.fs.get_status(PATH)).file_id
        faults = (cluster.bucket, "upload", lose_reply), (admin.fs, "create_file", create_slowly)
        with changed(*faults), pytest.raises(AlluxioError, match="reply is lost"):
            await cluster.write(admin, "CACHE_THROUGH", if_file_id=file_id)
        assert await admin.read_whole(PATH) != old

    Scripted(script, worker_count=2).run()


def test_an_unsettled_overwrite_undoes_no_later_chmod() -> None:
    """The file got back the permissions that it had when the write began."""

    async def script(cluster: Scripted, admin: Client) -> None:
        held: list[Callable[[], object]] = []

        async def hold(effect: Callable[[], object]) -> None:
            held.append(effect)
            raise UfsAccessDenied("The request is held up, and its repetition is denied.")

        old = await cluster.write(admin, "CACHE_THROUGH", mode=0o644)
        with changed((cluster.bucket, "upload", hold)), pytest.raises(AlluxioError, match="held up"):
            await cluster.write(admin, "CACHE_THROUGH")
        await admin.fs.set_attribute(PATH, mode=0o600)
        held[0]()
        cluster.kill_leader()
        await asyncio.sleep(15)
        assert await admin.read_whole(PATH) != old
        assert (await admin.fs.get_status(PATH)).mode == 0o600

    Scripted(script).run()


@pytest.mark.parametrize("moment", ["before it persists", "while it persists"])
def test_rm_keeps_the_stored_version_right_after_the_worker_was_killed(moment: str) -> None:
    """Until the leader missed the worker, both versions were deleted."""

    async def script(cluster: Scripted, admin: Client) -> None:
        old = await cluster.write(admin, "CACHE_THROUGH")
        await cluster.write(admin, "ASYNC_THROUGH", **TOMORROW)
        if moment == "while it persists":
            cluster.bucket.is_away, leader = True, cluster.serving_master()
            await admin.fs.persist(PATH)
            await until(lambda: leader is not None and leader.file_system.published.at(PATH))
        for worker in cluster.workers.values():
            worker.kill()
        cluster.bucket.is_away = False
        with pytest.raises(AlluxioError, match="newest version"):
            await admin.delete(PATH)
        assert cluster.bucket.content(KEY) is not None
        assert moment == "while it persists" or cluster.bucket.content(KEY) == old
        for worker in cluster.workers.values():
            cluster.after(0.0, worker.start)
        await admin.delete(PATH)
        assert cluster.bucket.content(KEY) is None

    Scripted(script).run()


def test_a_silent_worker_that_may_be_storing_a_file_is_waited_for() -> None:
    """If another one stored the file, too, the first could wake up later and replace a newer file in a folder."""

    async def script(cluster: Scripted, admin: Client) -> None:
        calls: set[Any] = set()
        close, uploads = bucket._Upload.close, []

        async def close_after_a_pause(upload: Any, **options: Any) -> str | None:
            uploads.append(current().name)
            for way in ((current().name, "admin"), ("admin", current().name)):
                cluster.network.weather.blocked[way] = True
                cluster.after(15, cluster.network.weather.blocked.pop, way, None)
            await asyncio.sleep(20)
            return await close(upload, **options)

        cluster.sockets.on_send = lambda kind, call: calls.add(call)
        with changed((bucket._Upload, "close", close_after_a_pause)):
            data = await cluster.write(admin, "CACHE_THROUGH", overwrite=False)
        assert (sum(call.name == "PutFile" for call in calls), len(uploads)) == (2, 1)
        assert await admin.read_whole(PATH) == data

    Scripted(script, worker_count=2).run()


@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "CACHE_THROUGH"])
@pytest.mark.parametrize("fate", ["deleted", "replaced"])
def test_a_request_that_arrives_after_its_failure_changes_nothing(write_type: str, fate: str) -> None:
    """A second attempt has succeeded by then, and the user has gone on."""

    async def script(cluster: Scripted, admin: Client) -> None:
        held = hold_next_upload(cluster)
        await cluster.write(admin, write_type)
        await admin.fs.persist(PATH, wait_s=60)
        expected = await (admin.delete(PATH) if fate == "deleted" else cluster.write(admin, "CACHE_THROUGH"))
        with suppress(ConditionFailed):
            held[0]()
        assert len(await admin.fs.list_status("/b", sync_interval_ms=0)) == (1 if expected is None else 2)
        assert cluster.bucket.content(KEY) == expected

    Scripted(script, worker_count=2).run()


# --- requests that arrive after their repetition ----------------------------------------------------------------------


async def write_repeated(cluster: Scripted, admin: Client, write_type: str, **options: Any) -> Any:
    """Write a file whose request is repeated; return the effect of each request that was lost."""
    held = []

    async def upload(effect: Callable[[], object]) -> object:
        held.append(effect)
        del cluster.bucket.upload
        note_repetition()
        return await cluster.bucket.upload(effect)

    cluster.bucket.upload = upload  # type: ignore[method-assign,assignment]
    await cluster.write(admin, write_type, **options)
    await admin.fs.persist(PATH, wait_s=60)
    return held[0]


@pytest.mark.parametrize("fails_over", ["never", "before the report", "after the write"])
@pytest.mark.parametrize("fate", ["deleted", "renamed"])
@pytest.mark.parametrize("overwrite", [False, True])
@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "CACHE_THROUGH"])
def test_lost_requests_bring_back_no_file(write_type: str, overwrite: bool, fate: str, fails_over: str) -> None:
    """The leader heard only of the success, and took their objects for another program's."""

    async def script(cluster: Scripted, admin: Client) -> None:
        cluster.when_stored = cluster.kill_leader if fails_over == "before the report" else None
        arrive = await write_repeated(cluster, admin, write_type, overwrite=overwrite or None)
        if fails_over == "after the write":
            await fail_over(cluster, 0.1)
        if fate == "deleted":
            await admin.delete(PATH)
        else:
            with admin.making(*admin.begin_transfer(PATH, "/c/1")):
                await admin.fs.create_directory("/c")
                await admin.fs.rename(PATH, "/c/1")
        arrive()
        assert len(await admin.fs.list_status("/b", sync_interval_ms=0)) == 1
        assert cluster.bucket.content(KEY) is None
        arrive()
        await until(lambda: cluster.bucket.content(KEY) is None)

    Scripted(script).run()


def test_a_write_that_has_succeeded_takes_back_its_failed_attempt() -> None:
    """That had a condition, so its object stayed, although the file was deleted after its writer had succeeded."""

    async def script(cluster: Scripted, admin: Client) -> None:
        held = hold_next_upload(cluster)
        await cluster.write(admin, "CACHE_THROUGH", overwrite=False)
        await admin.delete(PATH)
        held[0]()
        await until(lambda: cluster.bucket.content(KEY) is None)
        assert not await admin.fs.exists(PATH)

    Scripted(script, worker_count=2).run()


@pytest.mark.parametrize("is_private", [False, True])
def test_a_watched_object_stays_if_its_file_only_leaves_the_namespace(is_private: bool) -> None:
    """Its publication stays open if the caller may not read what was written, as before a `chmod`."""

    async def script(cluster: Scripted, admin: Client) -> None:
        await write_repeated(cluster, admin, "CACHE_THROUGH")
        data = cluster.bucket.content(KEY)
        with changed((publish, "is_private", lambda *_: is_private)):
            await admin.fs.delete(PATH, alluxio_only=True)
        cluster.faults.count_as_foreign(PATH)
        await asyncio.sleep(30)
        assert cluster.bucket.content(KEY) == data

    Scripted(script).run()


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_watch_does_not_keep_permissions_from_changing_in_an_outage(is_deleted: bool) -> None:
    """It ends only after answered looks, so the calls failed for as long as the outage lasted."""

    async def script(cluster: Scripted, admin: Client) -> None:
        await write_repeated(cluster, admin, "CACHE_THROUGH")
        if is_deleted:
            await admin.delete(PATH)
        cluster.lose_reply()
        await admin.fs.set_attribute("/b", mode=0o700)
        assert cluster.bucket.is_away

    Scripted(script).run()


def test_a_watch_does_not_read_a_later_version() -> None:
    """A checkpoint is overwritten with as many bytes. Calls failed while the leader downloaded it for a comparison."""

    async def script(cluster: Scripted, admin: Client) -> None:
        await write_repeated(cluster, admin, "CACHE_THROUGH")
        with changed((reconciler, "digest_of", read := Mock(wraps=reconciler.digest_of))):
            await cluster.write(admin, "CACHE_THROUGH")
            await admin.delete(PATH)
        assert read.call_count == 0

    Scripted(script).run()


def test_at_feature_level_0_no_watch_is_begun(monkeypatch: pytest.MonkeyPatch) -> None:
    """The journal could not hold it."""
    stay_at_level_0(monkeypatch)

    async def script(cluster: Scripted, admin: Client) -> None:
        await write_repeated(cluster, admin, "CACHE_THROUGH")
        leader = cluster.serving_master()
        assert leader is not None and not leader.file_system.published.open

    Scripted(script).run()


def test_an_incomplete_file_is_not_renamed_with_the_object_of_a_deleted_one() -> None:
    """The object lost its publication on the way, and was loaded at the target without its permissions."""

    async def script(cluster: Scripted, admin: Client) -> None:
        arrive = await write_repeated(cluster, admin, "CACHE_THROUGH")
        await admin.delete(PATH)
        with suppress(EOFError):
            async with await admin.fs.create_file(PATH, write_type="CACHE_THROUGH"):
                arrive()
                with pytest.raises(FailedPrecondition, match="object of an earlier write"):
                    await admin.fs.rename("/b", "/c")
                raise EOFError
        await until(lambda: cluster.bucket.content(KEY) is None)

    Scripted(script).run()


@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "CACHE_THROUGH"])
def test_the_key_of_a_single_request_is_not_watched(write_type: str) -> None:
    """That would cost every write three more requests, and endanger equal objects of other programs."""

    async def script(cluster: Scripted, admin: Client) -> None:
        leader = cluster.serving_master()
        for _ in ("new", "replaced"):
            await cluster.write(admin, write_type)
            await admin.fs.persist(PATH, wait_s=60)
            assert leader is not None and not leader.file_system.published.open

    Scripted(script).run()


# --- objects that the reconciler has to leave -------------------------------------------------------------------------


async def refuse(effect: Callable[[], object]) -> None:
    raise UfsAccessDenied("The bucket denies the upload.")


@pytest.mark.parametrize("overwrite", [False, True])
@pytest.mark.parametrize("has_folder", [True, False])
def test_a_failed_write_may_be_repeated_without_the_cluster(overwrite: bool, has_folder: bool) -> None:
    """A program that falls back on the bucket stores the same bytes. They were deleted as those of the failed write."""

    async def script(cluster: Scripted, admin: Client) -> None:
        with changed((cluster.bucket, "upload", refuse)), pytest.raises(AlluxioError, match="denies"):
            await cluster.write(admin, "CACHE_THROUGH", overwrite=overwrite, mode=0o600)
        if not has_folder:
            await admin.delete("/b/0")
            cluster.bucket.remove(key_of("/b/"))
            assert not await admin.fs.list_status("/", sync_interval_ms=0)
        cluster.bucket.store(KEY, data := list(cluster.history.names)[-1])
        cluster.kill_leader()
        await asyncio.sleep(30)
        assert cluster.bucket.content(KEY) == data
        assert (await admin.fs.get_status(PATH)).mode == 0o600

    Scripted(script).run()


def test_a_late_report_deletes_no_persisted_file() -> None:
    """The leader has found the object by itself, and the file has left the namespace, as by its time to live."""

    async def script(cluster: Scripted, admin: Client) -> None:
        end = publishing.Publication._end

        async def end_after_a_pause(*arguments: Any, **options: Any) -> None:
            await asyncio.sleep(15)
            await end(*arguments, **options)

        with changed((publishing.Publication, "_end", end_after_a_pause)):
            data = await cluster.write(admin, "ASYNC_THROUGH")
            await admin.fs.persist(PATH, wait_s=12)
        await admin.fs.delete(PATH, alluxio_only=True)
        cluster.faults.count_as_foreign(PATH)
        await asyncio.sleep(20)
        assert cluster.bucket.content(KEY) == data

    Scripted(script).run()


def test_a_failed_attempt_deletes_no_file_whose_folder_gets_hidden() -> None:
    """The second attempt has stored it. Then another program's object takes the name of its folder."""

    async def script(cluster: Scripted, admin: Client) -> None:
        async def fail_once(effect: Callable[[], object]) -> None:
            del cluster.bucket.upload
            raise UfsError("The bucket is busy.")

        cluster.bucket.upload = fail_once  # type: ignore[method-assign,assignment]
        data = await cluster.write(admin, "ASYNC_THROUGH")
        await admin.fs.persist(PATH, wait_s=60)
        cluster.bucket.store(key_of("/b"), cluster.new_version(10))
        assert not (await admin.fs.get_status("/b", sync_interval_ms=0)).is_directory
        await asyncio.sleep(30)
        assert cluster.bucket.content(KEY) == data
        for path in ("/b/0", PATH):
            cluster.faults.count_as_foreign(path)
        cluster.bucket.remove(key_of("/b"))
        await admin.fs.list_status("/b", sync_interval_ms=0)

    Scripted(script).run()


def test_many_failed_writes_of_one_key_are_settled_together() -> None:
    """A program repeats a denied write. The work grew with the cube of its attempts, and each read the object."""

    async def script(cluster: Scripted, admin: Client) -> None:
        leader = cluster.serving_master()
        assert leader is not None
        count, published = 20, leader.file_system.published
        with changed((cluster.bucket, "upload", refuse)):
            for _ in range(count):
                with pytest.raises(AlluxioError, match="denies"):
                    await cluster.write(admin, "CACHE_THROUGH")
        assert len(published.open) == count
        cluster.put_foreign()
        decide, read = Mock(wraps=publish.holder_of), Mock(wraps=reconciler.digest_of)
        with changed((publish, "holder_of", decide), (reconciler, "digest_of", read)):
            await asyncio.sleep(25)
        assert (len(published.open), read.call_count, decide.call_count <= 10 * count) == (0, 1, True)
        await admin.fs.get_status(PATH, sync_interval_ms=0)

    Scripted(script).run()


def test_long_comparisons_end_although_there_are_many(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each new one cancelled the oldest, so the large shards of a checkpoint were read for ever."""
    digest_of = reconciler.digest_of

    async def slow_digest_of(*place: Any) -> Any:
        await asyncio.sleep(15)
        return await digest_of(*place)

    async def script(cluster: Scripted, admin: Client) -> None:
        leader = cluster.serving_master()
        assert leader is not None
        for path in (PATH, "/a/1"):
            with changed((cluster.bucket, "upload", refuse)), pytest.raises(AlluxioError, match="denies"):
                await cluster.write(admin, "CACHE_THROUGH", path)
            cluster.bucket.store(key_of(path), list(cluster.history.names)[-1])
        await asyncio.sleep(45)
        assert cluster.checker.seen[ADOPTED] == 2
        await asyncio.sleep(sum(reconciler.PAUSES_S))
        assert not leader.file_system.published.open

    monkeypatch.setattr(reconciler, "digest_of", slow_digest_of)
    monkeypatch.setattr(reconciler, "COMPARISONS_MAX", 1)
    Scripted(script).run()


# --- overflowed blocks -----------------------------------------------------------------------------------------------


async def overflow(cluster: Scripted, admin: Client) -> tuple[bytes, list[str]]:
    """Write a file that is larger than the cache; return its content, and the keys of its overflowed blocks."""
    data = cluster.new_version(sum(worker.quota_bytes for worker in cluster.workers.values()) + cluster.block_bytes)
    async with await admin.fs.create_file("/b/large", write_type="ASYNC_THROUGH", **TOMORROW) as file:  # type: ignore[arg-type]
        await file.write(data)
    keys = [key for key in cluster.bucket.objects if overflowed_block_of(key) and not key.endswith(CHECKSUMS_SUFFIX)]
    assert keys
    return data, keys


def test_overflowed_blocks_go_with_a_file_that_is_deleted_before_a_fail_over() -> None:
    """They stayed for ever. But another cluster may use the same names."""

    async def script(cluster: Scripted, admin: Client) -> None:
        _, (reused, *_) = await overflow(cluster, admin)
        await admin.fs.delete("/b/large")
        cluster.kill_leader()
        cluster.bucket.store(reused, bytes(len(cluster.bucket.objects[reused].data)))
        await asyncio.sleep(30)
        assert list(filter(overflowed_block_of, cluster.bucket.objects)) == [reused]
        cluster.bucket.remove(reused)

    Scripted(script).run()


def test_a_damaged_overflowed_block_is_neither_read_nor_persisted() -> None:
    """It may be the only copy. One without checksums, as older workers store it, has to stay readable."""

    async def script(cluster: Scripted, admin: Client) -> None:
        data, (key, *_) = await overflow(cluster, admin)
        async with await admin.fs.open_file("/b/large") as file:
            for offset in range(7, len(data), len(data) // 9):
                assert await file.pread(offset, 70_001) == data[offset : offset + 70_001]
        objects, intact = cluster.bucket.objects, cluster.bucket.objects[key]
        objects[key] = intact._replace(data=intact.data[:-1] + bytes([intact.data[-1] ^ 1]))
        with pytest.raises(AlluxioError, match="do not match their checksums"):
            await admin.fs.read_bytes("/b/large")
        with pytest.raises(AlluxioError):
            await admin.fs.persist("/b/large", wait_s=5)
        assert key_of("/b/large") not in objects
        objects[key] = intact
        del objects[key + CHECKSUMS_SUFFIX]
        assert await admin.fs.read_bytes("/b/large") == data
        await admin.fs.persist("/b/large", wait_s=60)
        assert cluster.bucket.content(key_of("/b/large")) == data
        await admin.fs.delete("/b/large")

    Scripted(script).run()


# --- costs -----------------------------------------------------------------------------------------------------------


def test_a_small_file_with_an_inode_is_written_through_with_five_calls() -> None:
    """They are those of all processes together, whether the file is new or replaces one."""

    async def script(cluster: Scripted, admin: Client) -> None:
        await cluster.write(admin, "CACHE_THROUGH", "/b/0")  # connects
        calls: set[Any] = set()
        cluster.sockets.on_send = lambda kind, call: calls.add(call)
        for overwrite in (False, True):
            calls.clear()
            await cluster.write(admin, "CACHE_THROUGH", overwrite=overwrite)
            names = Counter(call.name for call in calls if call.name not in set(PERIODIC) - {"getServiceVersion"})
            assert names == Counter(["CreateFile", "PutFile", "GetUfsInfo", "CommitBlock", "CompleteFile"])
            assert (await admin.fs.get_status(PATH)).in_alluxio_percentage == 100

    Scripted(script).run()
