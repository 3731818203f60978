"""A run in which several processes on each of two mounts lock the same files.

    python -m tests.sim.cluster.mounted_locks SEED [EVENTS]       replays a run, and prints its last events

With an even seed they increment a counter. With an odd one they make random calls, and move on to the next file with
their locks still held. At the end, each byte must be as free or as taken as its owners believe. Signals interrupt their
waits, and the mounts' processes are replaced, or paused until their sessions end.
"""

from __future__ import annotations

import asyncio
import fcntl
import itertools
import os
import random
from collections.abc import Coroutine
from contextlib import suppress
from typing import Any

from pyalluxio.journal.entries import SessionEntry
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.sessions import locks as leader
from tests.sim.checker import check
from tests.sim.cluster import cluster as plain
from tests.sim.cluster import system
from tests.sim.cluster.kernel import FOLDER, WHOLE, Descriptor, Mount
from tests.sim.cluster.lock_owners import BYTES, KINDS, Owner, Owners, rights
from tests.sim.cluster.mounts import OF_CLUSTER, MountedCluster, MountFaults
from tests.sim.cluster.traffic import Call
from tests.sim.cluster.workload import Client

TIMEOUT_S, FILE_S = 2.0, 1.5
FILES = ("a", "b", "c", "d")
COUNTER, GUARD = "counter", "counter.lock"
EXPIRED = "fault: a mount's session has ended"


class LockFaults(MountFaults):
    def pause_mount(self) -> None:
        self._rng.choice(self._cluster.mounts).process.pause(TIMEOUT_S * self._rng.choice([0.2, 1.3]))

    def ambush_lock(self) -> None:
        """Kill a mount's process around one of its next changes of a lock."""

        def kill(kind: str, call: Call) -> None:
            if call.name == "SetLock":
                self._cluster.after(0.005 * self._rng.random(), self.kill, call.client)
            else:
                self._ambushes.append((0, kill))

        self._ambushes.append((self._rng.randrange(20), kill))


class LockedMounts(MountedCluster):
    module = "tests.sim.cluster.mounted_locks"
    worker_counts = (1,)

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.faults = LockFaults(self, self.chance("faults"))
        self.properties["alluxio.master.session.timeout"] = f"{TIMEOUT_S:g}s"
        self.owners = Owners(self.trace, self.count)
        self._is_random = seed % 2 == 1
        self.locked_name = self.rng.choice([COUNTER, COUNTER, GUARD])
        self._counts_by_flock = self.rng.random() < 0.5
        # An increment adds a word of its own, so that one with an unknown outcome cannot make up for a lost one.
        self._acknowledged: set[bytes] = set()
        self._tasks: list[asyncio.Future[Any]] = []

    @staticmethod
    def fault_kinds(rng: random.Random) -> list[str]:
        of_mounts = rng.sample(["kill_some_client", "ambush_mount", "ambush_lock", "pause_mount"], 2)
        return of_mounts + rng.sample([each for each in OF_CLUSTER if each != "kill_some_worker"], rng.choice([0, 2]))

    def run(self) -> None:
        end_epoch = leader.end_epoch

        def noted(context: OpContext, silent: SessionEntry) -> bool:
            if has_ended := end_epoch(context, silent):
                self.owners.expiries[silent.client] += 1
                self.count(EXPIRED)
            return has_ended

        with system.changed((leader, "end_epoch", noted)):
            super().run()

    async def _prepare(self, admin: Client) -> None:
        await super()._prepare(admin)
        for name in FILES if self._is_random else (COUNTER, GUARD):
            await admin.fs.write_bytes(f"{FOLDER}/{name}", b"0" * (name == COUNTER), write_type="CACHE_THROUGH")

    async def _make_trouble(self) -> None:
        write_type = self.rng.choice(["ASYNC_THROUGH", "CACHE_THROUGH"])
        self.trace("cluster", write_type)
        self.mounts = [Mount(self, f"host{number}", write_type) for number in (1, 2)]
        for mount in self.mounts:
            mount.start()
            for _ in range(2):
                self._begin(self._lock_all_files(mount) if self._is_random else self._repeat(mount, self.increment))
        self._begin(self.faults.run())
        await asyncio.sleep(FILE_S * len(FILES))
        self.is_calm = True
        self.faults.heal()
        check(not (await asyncio.wait(self._tasks, timeout=60))[1], "a call has no end")

    def _begin(self, work: Coroutine[Any, Any, None]) -> None:
        self._tasks.append(asyncio.create_task(self._guard(work, "program")))

    # --- programs ----------------------------------------------------------------------------------------------------

    async def _lock_all_files(self, mount: Mount) -> None:
        began_s, pid = self.now_s, next(self._pids)
        for number, name in enumerate(FILES, 1):
            process = self.owners.add(mount.name, pid, name, is_flock=False)
            files: list[tuple[Descriptor, Owner]] = []
            while self.now_s < began_s + number * FILE_S:
                with suppress(OSError):
                    await self._make_a_call(mount, process, files)
                await self._pause(self.rng.choice([0, 0.2]))

    async def _make_a_call(self, mount: Mount, process: Owner, files: list[tuple[Descriptor, Owner]]) -> None:
        rng = self.rng
        if len(files) < 2:
            file = await mount.open(process.file, rng.choice([os.O_RDWR, os.O_RDWR, os.O_RDONLY]), process.pid)
            files.append((file, self.owners.add(mount.name, process.pid, process.file, is_flock=True)))
            return
        file, owner = rng.choice(files)
        (call,) = rng.choices(["fcntl", "flock", "close", "child closes"], [10, 4, 2, 1])
        if call == "close":
            files.remove((file, owner))
            await self._close_file(file, process, owner)
        elif call == "child closes":
            await file.flush(next(self._pids))
        else:
            kind, span = rng.choice(list(KINDS)), WHOLE
            if call == "fcntl":
                owner, span = process, (first := rng.randrange(BYTES), min(first + rng.choice([0, 0, 1, 3]), BYTES - 1))
                kind = fcntl.F_RDLCK if kind == fcntl.F_WRLCK and not file.flags else kind
            await self.owners.lock(owner, file, kind, span, waits=rng.random() < 0.5, signal_s=0.2 * rng.random())

    async def _close_file(self, file: Descriptor, *owners: Owner) -> None:
        """The kernel reports no close of a reader, so that one need not end its process's locks of fcntl(2)."""
        self.trace(file.mount.name, f"{owners[0]}: close, flags {file.flags}")
        for owner in owners:
            owner.held = set()
            if owner.is_flock or file.flags:
                owner.possible = set()

        try:
            await file.flush(file.pid)
        finally:
            self._tasks.append(asyncio.gather(file.release(), return_exceptions=True))

    async def increment(self, mount: Mount, pid: int) -> None:
        """Increment a few times through one descriptor. An unlock, an fsync or a close acknowledges each."""
        rng, owners = self.rng, self.owners
        owner = owners.add(mount.name, pid, self.locked_name, is_flock=self._counts_by_flock)
        file, word = await mount.open(owner.file, os.O_RDWR, pid), None
        try:
            while word is None:
                await owners.lock(owner, file, fcntl.F_WRLCK, signal_s=rng.choice([None, None, 0.2 * rng.random()]))
                word = await self._add_word(owner, file)
                if rng.random() < 0.2:
                    await file.sync()
                    self._acknowledge(owner, word)
                if rng.random() < 0.4:
                    await owners.lock(owner, file, fcntl.F_UNLCK)
                    self._acknowledge(owner, word)
                    word = None
        finally:
            await self._close_file(file, owner)
        self._acknowledge(owner, word)

    async def _add_word(self, owner: Owner, locked: Descriptor) -> bytes:
        word, mount = b"%d" % next(self._numbers), locked.mount
        if owner.file == COUNTER:
            data = await locked.read()
        else:
            async with await mount.open(COUNTER, os.O_RDONLY, owner.pid) as file:
                data = await file.read()
        if not self.owners.may_have_lost(owner):
            self._check_counter(data)
        await self._pause(0.2)
        self.trace(mount.name, f"{owner}: writes {word!r} after {data[-12:]!r}")
        if owner.file == COUNTER:
            await locked.write(b" " + word, len(data))
        else:  # this has no condition, so only the lock's fence protects the other increments
            async with await mount.open(COUNTER, os.O_WRONLY | os.O_TRUNC, owner.pid) as file:
                await file.write(data + b" " + word)
            self._acknowledge(owner, word)
        await self._pause(0.1)
        return word

    def _acknowledge(self, owner: Owner, word: bytes) -> None:
        self.trace(owner.mount, f"{owner}: {word!r} is acknowledged")
        self._acknowledged.add(word)

    def _check_counter(self, data: bytes) -> None:
        lost = sorted(self._acknowledged - set(data.split()))
        check(not lost, f"the counter has lost the increments {lost}: {data!r}")

    # --- the end -----------------------------------------------------------------------------------------------------

    async def _settle(self) -> None:
        await self.faults.until_over()
        await self._until_none(plain.leaks.unavailable, "the cluster does not return")
        await asyncio.sleep(2 * TIMEOUT_S)  # for pauses, and for releases that a session repeats
        for mount, name in itertools.product(self.mounts, FILES if self._is_random else [self.locked_name]):
            async with await mount.open(name, os.O_RDWR, next(self._pids)) as file:
                for kind in (fcntl.F_RDLCK, fcntl.F_WRLCK):
                    await self._probe(name, file, kind)
        if not self._is_random:
            await self._as_admin(self._read_everything)
        self.count(plain.SETTLED)

    async def _probe(self, name: str, file: Descriptor, kind: int) -> None:
        owners, mount = self.owners, file.mount.name
        process = Owner(mount, file.pid, name, is_flock=False, expiry_count=owners.expiries[mount])
        for span in ((at, at) for at in range(BYTES)):
            (owners.check_free if await file.is_free(kind, span) else owners.check_taken)(process, rights(kind, span))
        owner = Owner(mount, file.pid, name, is_flock=True)
        try:
            await owners.lock(owner, file, kind, waits=False)
        except BlockingIOError:
            owners.check_taken(owner, rights(kind))
        await owners.lock(owner, file, fcntl.F_UNLCK)

    async def _read_everything(self, admin: Client) -> None:
        self._check_counter(await admin.fs.read_bytes(f"{FOLDER}/{COUNTER}"))


if __name__ == "__main__":
    plain.main(LockedMounts)
