"""Holders of locks on two simulated mounts rename, delete and close files at the worst moments."""

from __future__ import annotations

import asyncio
import fcntl
import os
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any

import pytest

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.fuse.kernel.protocol import MKDIR_IN, ROOT_ID, Op
from pyalluxio.fuse.write.working_copy import WorkingCopy
from tests.sim.cluster.kernel import Descriptor, Mount
from tests.sim.cluster.mounts import APPENDING, MountedCluster

HOLDER, OTHER = 1, 2  # process ids
PAUSE_S = 10.0  # longer than a session's timeout
CREATING = os.O_RDWR | os.O_CREAT


class TwoMounts(MountedCluster):
    def __init__(self, script: Callable[[Mount, Mount], Awaitable[None]], write_type: str = "ASYNC_THROUGH") -> None:
        super().__init__(1)
        self._script, self._write_type = script, write_type

    async def _make_trouble(self) -> None:
        self.mounts = [Mount(self, name, self._write_type) for name in ("here", "there")]
        for mount in self.mounts:
            mount.start()
        await self._script(*self.mounts)

    async def _settle(self) -> None:
        """The script has checked its own files."""


async def write(mount: Mount, name: str, data: bytes) -> None:
    async with await mount.open(name, CREATING | os.O_TRUNC, OTHER) as file:
        await file.write(data)


async def read(mount: Mount, name: str) -> bytes:
    async with await mount.open(name, os.O_RDONLY, OTHER) as file:
        return await file.read()


async def locked(mount: Mount, name: str, flags: int = CREATING, **how: bool) -> Descriptor:
    file = await mount.open(name, flags, HOLDER)
    await file.lock(**how)
    return file


async def locked_after_a_change(here: Mount, there: Mount, name: str) -> Descriptor:
    """Lock a file whose name has got another node since it was opened."""
    await write(here, name, b"1")
    file = await here.open(name, os.O_RDWR, HOLDER)
    await write(there, name, b"2")
    assert await read(here, name) == b"2"
    await file.lock()
    return file


@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "CACHE_THROUGH"])
def test_a_former_holder_cannot_delete_the_work_of_the_next_one(write_type: str) -> None:
    """Programs clean up after the error that tells them of the loss."""

    async def script(here: Mount, there: Mount) -> None:
        await write(here, "lock", b"1")
        former = await locked(here, "lock")
        here.process.pause(PAUSE_S)
        await locked(there, "lock")
        await write(there, "result", b"built")
        for name in ("result", "lock"):
            with pytest.raises(OSError, match="Input/output"):
                await here.unlink(name, HOLDER)
        assert await read(there, "result") == b"built"
        await former.release()
        await here.unlink("result", HOLDER)

    TwoMounts(script, write_type).run()


@pytest.mark.parametrize("write_type", ["ASYNC_THROUGH", "CACHE_THROUGH"])
def test_a_former_holder_in_a_pod_changes_nothing(write_type: str) -> None:
    """The kernel reports all its programs with the id 0."""
    holder = child = 0

    async def script(here: Mount, there: Mount) -> None:
        async def overwrite(file: Descriptor) -> None:
            with suppress(OSError):  # it may be refused only after its close
                async with file:
                    await file.write(b"stale")

        for name in ("result", "draft"):
            await write(here, name, b"1")
        former = await here.open("lock", CREATING, holder)
        await former.lock()
        begun = await here.open("result", CREATING | os.O_TRUNC, child)
        here.process.pause(PAUSE_S)
        await locked(there, "lock")
        await write(there, "result", b"built")
        await overwrite(begun)
        await overwrite(await here.open("result", CREATING | os.O_TRUNC, child))
        assert await read(there, "result") == b"built"
        with pytest.raises(OSError, match="Input/output"):
            await here.rename("draft", "result", child)
        with pytest.raises(OSError, match="Input/output"):
            await here.unlink("result", child)
        with pytest.raises(OSError, match="Input/output"):
            await former.lock(fcntl.F_UNLCK)
        assert await read(there, "result") == b"built"
        await here.unlink("result", child)

    TwoMounts(script, write_type).run()


def test_a_lock_outlasts_a_time_in_which_its_directory_is_away() -> None:
    """The deletion of any other file through the holder's mount released it."""

    async def script(here: Mount, there: Mount) -> None:
        await here.call(Op.MKDIR, ROOT_ID, HOLDER, MKDIR_IN.pack(0o755, 0) + b"folder\0")
        for name in ("folder/lock", "unrelated"):
            await write(here, name, b"1")
        await locked(here, "folder/lock")
        await there.rename("folder", "away", OTHER)
        await here.call(Op.LOOKUP, ROOT_ID, OTHER, b"folder\0")
        await there.rename("away", "folder", OTHER)
        await here.unlink("unrelated", OTHER)
        with pytest.raises(BlockingIOError):
            await locked(there, "folder/lock", waits=False)

    TwoMounts(script).run()


def test_the_appends_of_a_former_holder_are_not_stored_after_its_unlock() -> None:
    async def script(here: Mount, there: Mount) -> None:
        await write(here, "log", b"1")
        former = await locked(here, "log", APPENDING)
        await former.write(b"stale")
        here.process.pause(PAUSE_S)
        await locked(there, "log")
        with pytest.raises(OSError, match="Input/output"):
            await former.lock(fcntl.F_UNLCK)
        await asyncio.gather(former.release(), return_exceptions=True)
        assert await read(there, "log") == b"1"

    TwoMounts(script).run()


def test_a_late_release_leaves_the_next_lock_of_its_process() -> None:
    """The kernel reports the close of a reader in the background, so the next lock can overtake that."""

    async def script(here: Mount, there: Mount) -> None:
        await write(here, "file", b"1")
        reader, writer = [await here.open("file", flags, HOLDER) for flags in (os.O_RDONLY, os.O_RDWR)]
        await reader.lock(fcntl.F_RDLCK, is_flock=False)
        await asyncio.gather(writer.lock(is_flock=False), reader.release())
        with pytest.raises(BlockingIOError):
            await locked(there, "file", is_flock=False, waits=False)

    TwoMounts(script).run()


def test_deleting_a_lock_file_waits_for_the_files_that_were_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    """In a pod, a file is committed only after its close has returned."""
    commit = WorkingCopy.commit

    async def commit_slowly(copy: WorkingCopy) -> None:
        await asyncio.sleep(1)
        await commit(copy)

    monkeypatch.setattr(WorkingCopy, "commit", commit_slowly)

    async def script(here: Mount, there: Mount) -> None:
        async def read_as_next_holder() -> bytes:
            await waiter.lock()
            return await read(there, "counter")

        await write(here, "counter", b"1")
        await locked(here, "lock")
        waiter, counter = await there.open("lock", CREATING, HOLDER), await here.open("counter", os.O_RDWR, HOLDER)
        await counter.write(b"2")
        seen, *_ = await asyncio.gather(read_as_next_holder(), counter.release(), here.unlink("lock", HOLDER))
        assert seen == b"2"

    TwoMounts(script, "CACHE_THROUGH").run()


def test_a_lock_and_its_changes_follow_the_rename_of_a_newer_version() -> None:
    async def script(here: Mount, there: Mount) -> None:
        async with await locked_after_a_change(here, there, "file") as file:
            await file.write(b"3")
            await here.rename("file", "moved", HOLDER)
            with pytest.raises(BlockingIOError):
                await locked(there, "moved", waits=False)
            await file.write(b"4", 1)
        assert await read(there, "moved") == b"34"

    TwoMounts(script).run()


def test_a_holder_can_delete_a_newer_version_that_it_has_changed() -> None:
    """As a lock file with a process id in it. Its close failed with ESTALE."""

    async def script(here: Mount, there: Mount) -> None:
        async with await locked_after_a_change(here, there, "file") as file:
            await file.write(b"3")
            await here.unlink("file", HOLDER)
        with pytest.raises(FileNotFoundError):
            await read(there, "file")

    TwoMounts(script).run()


def test_a_lock_follows_a_rename_during_which_the_mounts_process_ends(monkeypatch: pytest.MonkeyPatch) -> None:
    async def script(here: Mount, there: Mount) -> None:
        rename, is_renamed = AsyncFileSystem.rename, asyncio.Event()

        async def rename_and_hang(*arguments: Any) -> None:
            await rename(*arguments)
            is_renamed.set()
            await asyncio.Future()

        monkeypatch.setattr(AsyncFileSystem, "rename", rename_and_hang)
        await write(here, "file", b"1")
        await locked(here, "file")
        renaming = asyncio.create_task(here.rename("file", "moved", HOLDER))
        await is_renamed.wait()
        here.process.kill()
        here.start()
        await renaming
        with pytest.raises(BlockingIOError):
            await locked(there, "moved", waits=False)

    TwoMounts(script).run()


def test_an_interrupted_wait_keeps_the_exclusive_bytes_of_its_owner() -> None:
    """They became shared at the start of the wait, so other programs read what their holder was still changing."""

    async def script(here: Mount, there: Mount) -> None:
        await write(here, "file", b"1")
        ours, neighbour = [await here.open("file", os.O_RDWR, pid) for pid in (HOLDER, OTHER)]
        theirs = await there.open("file", os.O_RDWR, OTHER)
        await ours.lock(span=(0, 0), is_flock=False)
        await theirs.lock(span=(1, 1), is_flock=False)
        with pytest.raises(InterruptedError):
            await ours.lock(fcntl.F_RDLCK, (0, 1), is_flock=False, signal_s=0.1)
        assert [await file.is_free(fcntl.F_RDLCK, (0, 0)) for file in (neighbour, theirs)] == [False, False]
        await theirs.flush(OTHER)
        await ours.lock(fcntl.F_RDLCK, (0, 1), is_flock=False)
        assert [await theirs.is_free(kind, (0, 1)) for kind in (fcntl.F_RDLCK, fcntl.F_WRLCK)] == [True, False]

    TwoMounts(script).run()


@pytest.mark.parametrize("end", ["unlock", "close"])
@pytest.mark.parametrize("cause", ["crash", "another program's close"])
def test_the_end_of_a_lock_reports_discarded_changes(cause: str, end: str) -> None:
    """The unlock acknowledged them, and the close of one of two descriptors kept the lock."""

    async def script(here: Mount, there: Mount) -> None:
        await write(here, "file", b"1")
        file, other = await locked(here, "file", is_flock=False), await here.open("file", os.O_RDWR, OTHER)
        await file.write(b"2")
        if cause == "crash":
            here.process.kill()
            here.start()
        else:
            await write(there, "file", b"3")
            with pytest.raises(OSError, match="Stale"):
                await other.flush(OTHER)
        with pytest.raises(OSError, match=r"Input/output|Stale"):
            await (file.lock(fcntl.F_UNLCK, is_flock=False) if end == "unlock" else file.flush(HOLDER))
        await locked(there, "file", is_flock=False, waits=False)

    TwoMounts(script).run()


@pytest.mark.parametrize(("kind", "signal_s"), [(fcntl.F_RDLCK, None), (fcntl.F_WRLCK, 0.01)])
def test_a_thread_does_not_rely_on_a_grant_that_another_one_gives_back(kind: int, signal_s: float | None) -> None:
    """Its call succeeded, although its process had no lock and saw an old version."""

    async def script(here: Mount, there: Mount) -> None:
        await write(here, "file", b"1")
        file = await here.open("file", os.O_RDWR, HOLDER)
        await here.open("file", os.O_RDONLY, OTHER)  # this reader keeps a file that is replaced
        await write(there, "new", b"2")
        await there.rename("new", "file", OTHER)
        first = asyncio.ensure_future(file.lock(is_flock=False))
        await asyncio.sleep(0.1)
        assert not first.done()
        for call in (file.lock(kind, is_flock=False, signal_s=signal_s), first):
            with pytest.raises(OSError, match=r"Stale|Interrupted"):
                await call

    TwoMounts(script).run()
