"""A master that dies in the middle of a change: the next one completes it, or finds that it never began."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import suppress
from itertools import cycle
from typing import Any

import pytest

from pyalluxio.errors import (
    AlluxioError,
    Busy,
    DiskFull,
    InvalidArgument,
    NoMajority,
    NotLeader,
    UfsError,
    Unavailable,
    Unknown,
)
from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master import master
from pyalluxio.master.commit import confirmation, whole_changes
from pyalluxio.master.namespace.storage.mounted_folder import NotMounted
from pyalluxio.master.state.intents import PREFIX
from pyalluxio.master.state.tx import INODES, INTENTS, StoreFailed
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.dying import Call, dying
from tests.support.master.master_harness import CACHE_THROUGH, Disk, Harness, settle
from tests.support.master.namespace import Namespace
from tests.support.scale import sample
from tests.support.storage.memory_ufs import MemoryUfs
from tests.support.waiting import until

NEVER = messages.NEVER
MANY = 220


async def prepared(disk: Disk, many: int = 0) -> None:
    """Fill a new disk: stored and cached files, and a directory that takes several batches if it has `many` files."""
    async with disk.master() as cluster:
        for name in ("f", "g", "e/h", "e/i"):
            await cluster.through_file(f"/d/{name}")
        await cluster.create("/d/cached")
        await cluster.create("/c/only/here")
        await asyncio.gather(*(cluster.create(f"/many/{n}") for n in range(many)))


async def acl_of_all(cluster: Harness, operation: int) -> None:
    await cluster.call(
        "set_acl",
        messages.SetAclPRequest(
            path="/many",
            action=messages.MODIFY,
            entries=[messages.PAclEntry(type=messages.NamedUser, subject="u", actions=[messages.Read])],
            options=messages.SetAclPOptions(
                recursive=True,
                commonOptions=messages.FileSystemMasterCommonPOptions(
                    operationId=messages.FsOpPId(mostSignificantBits=77, leastSignificantBits=operation)
                ),
            ),
        ),
    )


CALLS: dict[str, Call] = {
    "delete a file": lambda c, n: c.delete("/d/f", operation=n),
    "delete a tree": lambda c, n: c.delete("/d", recursive=True, operation=n),
    "delete unchecked": lambda c, n: c.delete("/d/e", recursive=True, unchecked=True, operation=n),
    "delete many that are only here": lambda c, n: c.delete("/many", recursive=True, operation=n),
    "rename a file": lambda c, n: c.rename("/d/f", "/d/x", operation=n),
    "rename a directory": lambda c, n: c.rename("/d", "/moved", operation=n),
    "rename into what is only here": lambda c, n: c.rename("/d/f", "/c/only/f", operation=n),
    "rename over a stored file": lambda c, n: c.rename(
        "/d/f", "/d/g", operation=n, persist=True, s3SyntaxOptions=messages.S3SyntaxOptions(overwrite=True)
    ),
    "rename over a directory of many": lambda c, n: c.rename(
        "/d/f", "/many", operation=n, s3SyntaxOptions=messages.S3SyntaxOptions(overwrite=True)
    ),
    "rename a new file over the old one": lambda c, n: c.rename(
        "/d/f",
        "/d/g",
        operation=n,
        replaceFile=True,
        commonOptions=messages.FileSystemMasterCommonPOptions(ttl=-1),
    ),
    "rename what is only here over a stored file": lambda c, n: c.rename(
        "/d/cached",
        "/d/g",
        operation=n,
        replaceFile=True,
        commonOptions=messages.FileSystemMasterCommonPOptions(ttl=-1),
    ),
    "overwrite": lambda c, n: c.create("/d/f", operation=n, overwrite=True),
    "overwrite, stored": lambda c, n: c.create("/d/f", operation=n, overwrite=True, write_type=CACHE_THROUGH),
    "create with parents": lambda c, n: c.create("/x/y/f", operation=n, write_type=CACHE_THROUGH),
    "mkdir with parents": lambda c, n: c.mkdir("/c/only/y/z", operation=n, write_type=CACHE_THROUGH),
    "chmod -R": lambda c, n: c.set("/d", operation=n, mode=0o700, recursive=True),
    "chown": lambda c, n: c.set("/d/f", operation=n, owner="ann", group="staff"),
    "chmod -R of many": lambda c, n: c.set("/many", operation=n, mode=0o700, recursive=True),
    "setfacl -R of many": acl_of_all,
}


async def summary(cluster: Harness) -> tuple[list[Any], list[Any]]:
    """Return what namespace and storage look like to users: without ids and times."""
    await until(lambda: len(cluster.master.file_system.locks) == 0)
    infos = await cluster.infos("/", load=NEVER, recursive=True)
    here = [
        (
            info.path,
            info.folder,
            info.completed,
            info.persistenceState,
            info.owner,
            info.group,
            info.mode,
            str(info.acl),
        )
        for info in infos
    ]
    there = []
    for path in cluster.ufs.paths():
        status = await MemoryUfs.status(cluster.ufs, path)
        assert status is not None
        there.append((path, status.is_directory, status.length_bytes, status.mode, status.owner, status.group))
    with cluster.store.read() as view:
        assert list(view.scan(INTENTS)) == []
    return sorted(here), there


async def state_of(disk: Disk) -> tuple[list[Any], list[Any]]:
    async with disk.master() as cluster:
        return await summary(cluster)


@pytest.mark.parametrize("name", CALLS)
async def test_whole_or_absent(name: str) -> None:
    """The client is gone, too, so the call is not repeated. Files would lose their bytes, and deleted ones reappear."""
    call, many = CALLS[name], MANY if "many" in name else 0
    untouched, model = Disk(), Disk()
    await prepared(untouched, many)
    before = await state_of(untouched)
    await prepared(model, many)
    async with model.master() as cluster:
        await call(cluster, 9)
    after = await state_of(model)
    assert before != after
    outcomes = []
    for number in range(100):
        disk = Disk()
        await prepared(disk, many)
        async with dying(disk, call, number) as (events, ended):
            pass
        async with disk.master() as cluster:
            assert len(cluster.master.file_system.locks) == 0  # no call is served before it is complete
            state = await summary(cluster)
            # Before the intent is in the journal, nothing has happened; after that, all of it will.
            wanted = after if "propose" in events else before
            assert state == wanted, f"killed after {events}"
            outcomes.append(state == after)
            if state == after:
                entries = len(disk.log)
                await call(cluster, 9)  # the client repeats the call after all, and gets the result
                assert len(disk.log) == entries
                assert await summary(cluster) == after
        disk.check()
        if ended:
            break
    assert outcomes[0] is False and outcomes[1:] and all(outcomes[1:])


async def test_the_second_leader_dies_as_well() -> None:
    """Machines that crash do so again: completing is interrupted, too."""
    call = CALLS["delete a tree"]
    model = Disk()
    await prepared(model)
    async with model.master() as cluster:
        await call(cluster, 9)
    after = await state_of(model)
    disk = Disk()
    await prepared(disk)
    async with dying(disk, call, 1):
        pass
    disk.ufs.waiting["delete_directory"] = asyncio.Event()
    async with disk.master() as cluster:
        await until(lambda: bool(disk.ufs.asked("delete_directory")))
        cluster.journal.lose()
    disk.ufs.waiting.clear()
    assert await state_of(disk) == after
    disk.check()


async def test_locked_until_it_is_complete(monkeypatch: pytest.MonkeyPatch) -> None:
    """A client that comes first after the fail-over must not meet a rename half done, or load the new name."""
    monkeypatch.setattr(master, "COMPLETE_WAIT_S", 0.001)
    disk = Disk()
    await prepared(disk)
    async with dying(disk, CALLS["rename a file"], 2):
        pass
    disk.ufs.waiting["status /data/d/f"] = asyncio.Event()
    async with disk.master() as cluster:
        creating = asyncio.create_task(cluster.create("/d/f"))
        looking = asyncio.create_task(cluster.status("/d/x", load=messages.ALWAYS))
        await settle()
        assert not creating.done()
        assert not looking.done()
        disk.ufs.waiting["status /data/d/f"].set()
        await creating
        assert (await looking).persistenceState == "PERSISTED"
    disk.check()


async def test_concurrent_intents_share_a_commit() -> None:
    """One commit more for each deletion of a stored file would halve their number."""
    disk = Disk()
    async with disk.master() as cluster:
        await asyncio.gather(*(cluster.through_file(f"/s/{n}") for n in range(50)))
        start = len(disk.log)
        await asyncio.gather(*(cluster.delete(f"/s/{n}") for n in range(50)))
        assert len(disk.log) - start <= 25
    disk.check()


async def test_cheap_where_no_storage_is_changed() -> None:
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.create("/d/f")
        start = len(disk.log)
        await cluster.rename("/d/f", "/d/g")
        await cluster.set("/d", mode=0o700, recursive=True)
        await cluster.delete("/d", recursive=True)
        assert len(disk.log) == start + 3


async def test_invisible() -> None:
    """Attributes of the master's own would show up in listings, and be copied into other files by tools."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/d/f")
        await cluster.set("/d/f", xattr={"k": b"v"})
        gate = disk.ufs.waiting["rename_file"] = asyncio.Event()
        renaming = asyncio.create_task(cluster.rename("/d/f", "/d/g"))
        await until(lambda: bool(disk.ufs.asked("rename_file")))
        with disk.store.read() as view:
            assert len(list(view.scan(INTENTS))) == 1
        assert dict((await cluster.status("/d/f", load=NEVER)).xattr) == {"k": b"v"}
        gate.set()
        await renaming
        assert dict((await cluster.status("/d/g", load=NEVER)).xattr) == {"k": b"v"}
        with disk.store.read() as view:
            assert list(view.scan(INTENTS)) == []
    disk.check()


async def test_attributes_of_parents_leave_intents_alone() -> None:
    """A creation gives its parent new attributes, while another one's intent is kept there."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.mkdir("/d")
        gate = disk.ufs.waiting["make_directory /data/d"] = asyncio.Event()
        making = asyncio.create_task(cluster.mkdir("/d/x", write_type=CACHE_THROUGH))
        await until(lambda: bool(disk.ufs.asked("make_directory")))
        await cluster.call(
            "create_directory",
            messages.CreateDirectoryPRequest(
                path="/y", options=messages.CreateDirectoryPOptions(recursive=True, xattr={"k": b"v"})
            ),
        )
        with disk.store.read() as view:
            assert len(list(view.scan(INTENTS))) == 1
        gate.set()
        await making
        with disk.store.read() as view:
            assert list(view.scan(INTENTS)) == []
    disk.check()


@pytest.mark.parametrize("name", ["set", "create", "mkdir"])
async def test_no_one_may_forge_one(name: str) -> None:
    """Otherwise the next leader would carry out, as any user, what a client wrote there."""
    forged = {f"{PREFIX}{5:016x}": b'{"operation":"delete","user":"root","paths":["/"],"request":{"path":"/d"}}'}
    calls: dict[str, Callable[[Harness], Coroutine[Any, Any, Any]]] = {
        "set": lambda c: c.set("/d/f", xattr=forged),
        "create": lambda c: c.create("/d/new", xattr=forged),
        "mkdir": lambda c: c.mkdir("/d/new", xattr=forged),
    }
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/d/f")
        with pytest.raises(InvalidArgument, match="reserved for the master"):
            await calls[name](cluster)


def test_only_what_a_leader_wrote_counts(namespace: Namespace) -> None:
    """An attribute that came through an official master, from a storage or a backup must not be carried out."""
    with namespace.reading() as context:
        root = context.tx.get(INODES, 0)
    assert root is not None
    key = f"{PREFIX}{5:016x}"
    with namespace.batch() as context:
        context.emit(UpdateInodeEntry(id=0, xattr={key: b"x"}, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))
    with namespace.reading() as context:
        assert list(context.tx.scan(INTENTS)) == []
    with namespace.batch() as context:
        context.emit(
            UpdateInodeEntry(
                id=0,
                creation_time_ms=root.creation_time_ms,
                xattr={key: b"x"},
                xattr_update_strategy=XAttrStrategy.UNION_REPLACE,
            )
        )
    with namespace.reading() as context:
        assert list(context.tx.scan(INTENTS)) == [((0, 5), True)]
    with namespace.batch() as context:
        context.emit(UpdateInodeEntry(id=0, xattr={"k": b"v"}))
    with namespace.reading() as context:
        assert list(context.tx.scan(INTENTS)) == []


async def test_failure_is_the_last_word() -> None:
    """The caller got an error: if it were done at the next fail-over, it would be unexpected."""
    disk = Disk()
    await prepared(disk)
    async with disk.master() as cluster:
        disk.ufs.break_down("rename_file")
        with pytest.raises(Unknown):
            await cluster.rename("/d/f", "/d/x")
        disk.ufs.failing.clear()
        before = await summary(cluster)
    assert await state_of(disk) == before
    disk.check()


async def test_impossible_after_all(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    """A storage that always refuses must not keep the path locked, and the log must report it."""
    monkeypatch.setattr(whole_changes, "RETRY_S", 0.001)
    disk = Disk()
    await prepared(disk)
    async with dying(disk, CALLS["rename a file"], 1):
        pass
    disk.ufs.break_down("rename_file")
    async with disk.master() as cluster:
        await summary(cluster)
        assert "Rename of /d/f was left unfinished and cannot be completed" in caplog.text
        assert (await cluster.status("/d/f", load=NEVER)).persistenceState == "PERSISTED"
    disk.check()


async def test_a_storage_that_comes_back(monkeypatch: pytest.MonkeyPatch) -> None:
    """After a power cut of the whole site the storage may need longer than the master."""
    monkeypatch.setattr(whole_changes, "RETRY_S", 0.001)
    monkeypatch.setattr(whole_changes, "ATTEMPTS_MAX", 1_000_000)
    monkeypatch.setattr(master, "COMPLETE_WAIT_S", 0.001)
    disk = Disk()
    await prepared(disk)
    async with dying(disk, CALLS["rename a file"], 2):
        pass
    disk.ufs.break_down("status", "rename_file")
    async with disk.master() as cluster:
        await until(lambda: len(disk.ufs.asked("status")) > 2)
        disk.ufs.failing.clear()
        await until(lambda: len(cluster.master.file_system.locks) == 0)
        assert (await cluster.status("/d/x", load=NEVER)).persistenceState == "PERSISTED"
    disk.check()


@pytest.mark.parametrize("error", [UfsError("It is down."), NotMounted("It is not mounted.")], ids=str)
@pytest.mark.parametrize("name", [name for name in CALLS if "many" not in name])
async def test_every_change_waits_for_its_storage(name: str, error: UfsError, monkeypatch: pytest.MonkeyPatch) -> None:
    """The storage was changed, and is away when the next leader begins. Deleted files would be listed as stored."""
    monkeypatch.setattr(whole_changes, "RETRY_S", 0.001)
    monkeypatch.setattr(whole_changes, "ATTEMPTS_MAX", 1_000_000)
    monkeypatch.setattr(master, "COMPLETE_WAIT_S", 0.001)
    model, disk = Disk(), Disk()
    await prepared(model)
    async with dying(model, CALLS[name], 100) as (events, _):
        after = await state_of(model)
    await prepared(disk)
    async with dying(disk, CALLS[name], len(events) - 1):
        pass
    disk.ufs.break_down()
    disk.ufs.failing = dict.fromkeys(disk.ufs.failing, error)
    disk.ufs.calls.clear()
    async with disk.master() as cluster:
        await until(lambda: len(disk.ufs.calls) > 20 or len(cluster.master.file_system.locks) == 0)
        disk.ufs.failing.clear()
        assert await summary(cluster) == after
    disk.check()


async def test_the_last_attempt_deletes_what_it_can(monkeypatch: pytest.MonkeyPatch) -> None:
    """A file that the storage never lets go must not keep its deleted neighbours in the namespace."""
    monkeypatch.setattr(whole_changes, "RETRY_S", 0.001)
    disk = Disk()
    await prepared(disk)
    async with dying(disk, CALLS["delete a tree"], 1):
        pass
    await disk.ufs.delete_file("/data/d/f")
    disk.ufs.break_down("delete_directory")
    async with disk.master() as cluster:
        here, _ = await summary(cluster)
    assert len(disk.ufs.asked("delete_directory")) == whole_changes.ATTEMPTS_MAX
    assert {"/d/f", "/d/g"} & {path for path, *_ in here} == {"/d/g"}
    disk.check()


async def test_given_up_between_chunks() -> None:
    """Ctrl-C on `chmod -R` leaves it half done, as it says; a later leader must not go on with it."""
    disk = Disk()
    await prepared(disk, MANY)
    async with disk.master() as cluster:
        cluster.journal.is_held = True
        task = asyncio.create_task(cluster.set("/many", mode=0o700, recursive=True))
        await until(lambda: bool(cluster.journal.pending))
        cluster.journal.commit_one()
        await until(lambda: bool(cluster.journal.pending))
        task.cancel()
        cluster.journal.release()
        with pytest.raises(asyncio.CancelledError):
            await task
        before = await summary(cluster)
    assert await state_of(disk) == before
    disk.check()


async def test_one_of_another_version(caplog: pytest.LogCaptureFixture) -> None:
    """A master of a later version began what this one does not know."""
    disk = Disk()
    async with disk.master() as cluster:
        await cluster.through_file("/d/f")
        key = f"{PREFIX}{5:016x}"

        def begin(batch: Any) -> None:
            batch.emit(
                UpdateInodeEntry(
                    id=0, creation_time_ms=1, xattr={key: b"{}"}, xattr_update_strategy=XAttrStrategy.UNION_REPLACE
                )
            )

        await cluster.master.pipeline.submit(begin)
    async with disk.master() as cluster:
        await until(lambda: "cannot be read" in caplog.text)
        await cluster.delete("/d/f")

        def is_forgotten() -> bool:
            with disk.store.read() as view:
                return list(view.scan(INTENTS)) == []

        await until(is_forgotten)
    disk.check()


async def test_leader_again_itself() -> None:
    """The intent was committed although its leader lost the leadership: the same process completes it later."""
    disk = Disk()
    await prepared(disk)
    async with disk.master() as cluster:
        cluster.journal.is_held = True
        task = asyncio.create_task(cluster.delete("/d", recursive=True))
        await until(lambda: bool(cluster.journal.pending))
        cluster.journal.lose(survives=True)
        with pytest.raises(AlluxioError):
            await task
        cluster.journal.is_held = False
        cluster.journal.lead()
        await until(lambda: cluster.master.is_serving)
        here, there = await summary(cluster)
        assert not [path for path, *_ in here if path.startswith("/d")]
        assert not [path for path, *_ in there if path.startswith("/data/d")]
    disk.check()


async def test_leads_again_in_the_same_term(monkeypatch: pytest.MonkeyPatch) -> None:
    """The disk was full for a moment during a storage's step: its task must not end what `finish` is to complete."""
    monkeypatch.setattr(master, "COMPLETE_WAIT_S", 60)
    disk, model = Disk(), Disk()
    for each in (disk, model):
        await prepared(each)
    async with model.master() as cluster:
        await CALLS["rename a file"](cluster, 9)
    async with disk.master() as cluster:
        gate = disk.ufs.waiting["rename_file"] = asyncio.Event()
        renaming = asyncio.create_task(CALLS["rename a file"](cluster, 9))
        await until(lambda: bool(disk.ufs.asked("rename_file")))

        def full() -> Any:
            raise StoreFailed("full")

        with monkeypatch.context() as patch:
            patch.setattr(disk.store, "begin", full)
            with pytest.raises(NotLeader, match="full"):
                await cluster.mkdir("/other")
        await until(lambda: cluster.master.pipeline.is_leading)
        await settle()
        assert not cluster.master.is_serving
        gate.set()
        with pytest.raises(NotLeader):
            await renaming
        await until(lambda: cluster.master.is_serving)
        assert await summary(cluster) == await state_of(model)
    disk.check()


class Handover:
    """Refuses proposals from the n-th on with NotLeader, as a leader does while it tries to hand over."""

    def __init__(self, cluster: Harness, after: int, count: int | None, error=None) -> None:
        """count  how many are refused; None: all until the test ends it"""
        self.refused = 0
        self.is_over = False
        self._left = after
        propose = cluster.journal.propose

        def watched(data: bytes, *, makes_room: bool) -> Any:
            self._left -= 1
            if self._left < 0 and not self.is_over and self.refused != count:
                self.refused += 1
                raise error or NotLeader("m_1 is handing the leadership over to m_2.")
            return propose(data)

        cluster.journal.propose = watched  # type: ignore[method-assign]


@pytest.mark.parametrize("count", sample([1, None], None), ids=["over at once", "goes on"])
@pytest.mark.parametrize("name", CALLS)
async def test_leads_on_after_a_transfer_that_failed(
    name: str, count: int | None, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No other leader completes it: the storage would stay changed for weeks, but not the namespace."""
    monkeypatch.setattr(whole_changes, "RETRY_S", 0.001)
    call, many = CALLS[name], MANY if "many" in name else 0
    untouched, model = Disk(), Disk()
    await prepared(untouched, many)
    before = await state_of(untouched)
    await prepared(model, many)
    async with model.master() as cluster:
        await call(cluster, 9)
    after = await state_of(model)
    for number in range(100):
        disk = Disk()
        await prepared(disk, many)
        async with disk.master() as cluster:
            handover = Handover(cluster, number, count)
            task = asyncio.ensure_future(call(cluster, 9))
            await asyncio.wait([task], timeout=20)
            handover.is_over = True
            if not handover.refused:
                await task
                break
            with pytest.raises(NotLeader):
                await task
            assert await summary(cluster) == (after if number else before), f"refused from proposal {number} on"
        disk.check()
    assert number > 0


async def test_failure_during_a_transfer_that_fails(monkeypatch: pytest.MonkeyPatch) -> None:
    """The end of its intent was refused as well: the path would have an intent that its leader has forgotten."""
    monkeypatch.setattr(whole_changes, "RETRY_S", 0.001)
    disk, model = Disk(), Disk()
    for each in (disk, model):
        await prepared(each)
    async with model.master() as cluster:
        await CALLS["rename a file"](cluster, 9)
    async with disk.master() as cluster:
        handover = Handover(cluster, 1, None)
        disk.ufs.break_down("rename_file")
        with pytest.raises(NotLeader):
            await CALLS["rename a file"](cluster, 9)
        disk.ufs.failing.clear()
        handover.is_over = True
        assert await summary(cluster) == await state_of(model)
    disk.check()


@pytest.mark.parametrize("kind", [Unavailable, Busy, DiskFull])
@pytest.mark.parametrize("name", [name for name in CALLS if "many" not in name])
async def test_the_namespace_follows_its_storage_after_a_refused_batch(name, kind):
    """A second without a majority ended the intent: a renamed file lost its owner, and an overwritten one its bytes."""
    disk, model = Disk(), Disk()
    await prepared(model)
    async with model.master() as cluster:
        await CALLS[name](cluster, 9)
        after = await summary(cluster)
    await prepared(disk)
    async with disk.master() as cluster:
        Handover(cluster, 1, 1, Busy() if kind is Busy else kind("Nothing was written."))
        with pytest.raises(kind):
            await CALLS[name](cluster, 9)
        assert await summary(cluster) == after
        await CALLS[name](cluster, 9)
        assert await summary(cluster) == after
    disk.check()


@pytest.mark.parametrize("name", [name for name in CALLS if "many" not in name])
async def test_a_change_outlasts_a_majority_that_comes_and_goes(name, monkeypatch):
    """It was given up between two steps, or the journal's refusals used up the attempts of its storage."""

    async def confirm():
        if next(fails):
            raise NoMajority("No majority answers.")

    monkeypatch.setattr(confirmation, "MAJORITY_PAUSE_S", 0)
    monkeypatch.setattr(whole_changes, "RETRY_S", 0)
    monkeypatch.setattr(whole_changes, "ATTEMPTS_MAX", 2)
    disk, model, fails = Disk(), Disk(), cycle((False, True))
    await prepared(model)
    async with model.master() as cluster:
        await CALLS[name](cluster, 9)
        after = await summary(cluster)
    await prepared(disk)
    async with disk.master() as cluster:
        cluster.master.pipeline.confirmation.wait = confirm
        Handover(cluster, 1, 5, NoMajority("Nothing was written."))
        with suppress(NoMajority):
            await CALLS[name](cluster, 9)
        assert await summary(cluster) == after
    disk.check()
