"""A run in which programs on several mounts share a log, a replaced file, a counter and a lock file.

    python -m tests.sim.cluster.mounts SEED [EVENTS]       replays a run, and prints its last events

Besides the cluster's faults, the mounts' processes are killed and replaced, often between a call and its reply.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import errno
import itertools
import os
import random
from collections import Counter
from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.errors import FileIncomplete, NotFound
from pyalluxio.fuse.kernel import callers, shared_memory
from pyalluxio.fuse.kernel.protocol import ROOT_ID, Op
from pyalluxio.fuse.read import holds
from pyalluxio.fuse.rules import logs
from pyalluxio.fuse.write import content, tail
from pyalluxio.runtime import system_calls
from tests.sim.checker import check
from tests.sim.cluster import cluster as plain
from tests.sim.cluster import faults, system
from tests.sim.cluster.kernel import FOLDER, Descriptor, Mount, device
from tests.sim.cluster.process import Process
from tests.sim.cluster.traffic import Call
from tests.sim.cluster.workload import Client

TROUBLE_S, DELAY_S = 5.0, 0.6
OF_MOUNTS = ["kill_some_client", "ambush_mount"]
OF_CLUSTER = ["lose_messages", "delay_messages", "partition", "ambush_message", "kill_some_master", "kill_some_worker"]
APPENDING = os.O_WRONLY | os.O_APPEND | os.O_CREAT
KILLED = "fault: mount's process killed"


class MountFaults(faults.Faults):
    _cluster: MountedCluster

    def kill(self, process: Process) -> None:
        cluster = self._cluster
        mount = next((mount for mount in cluster.mounts if mount.name == process.name), None)
        if mount is None:
            super().kill(process)
        elif process.is_alive and not cluster.is_calm:
            cluster.count(KILLED)
            cluster.trace(process.name, "is killed")
            process.kill()
            cluster.after(0.3 * self._rng.random(), mount.start)

    def kill_some_client(self) -> None:
        self.kill(self._rng.choice(self._cluster.mounts).process)

    def ambush_mount(self) -> None:
        """Kill the process that waits for one of the next commits, so that its reply is lost."""

        def kill(kind: str, call: Call) -> None:
            if call.name == "CompleteFile":
                self._cluster.after(0.002 * self._rng.random(), self.kill, call.client)
            else:
                self._ambushes.append((0, kill))

        self._ambushes += [(self._rng.randrange(100), kill) for _ in range(2)]


class MountedCluster(plain.Cluster):
    """Three mounts. The first one only reads the log, so that it counts as another host for all appends."""

    module = "tests.sim.cluster.mounts"
    worker_counts = (1, 2)

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.faults = MountFaults(self, self.chance("faults"))
        self.properties["alluxio.master.worker.connect.wait.time"] = "500ms"  # until then, no byte can be stored
        self.mounts: list[Mount] = []
        self._pids, self._numbers = itertools.count(1), itertools.count(1)
        self._descriptors: set[int] = set()  # of tails; a killed process cannot close them
        self._lines: set[bytes] = set()  # all that were written
        self._pieces: list[list[bytes]] = []  # for each successful close: what has to be in the log, in this order
        self._reader: Descriptor | None = None  # of the log on the first mount; it stays open to the end
        self._followed = b""  # the longest log that the first mount has read
        self._versions: set[bytes] = set()  # of the replaced file: those whose close has begun
        self._increments: Counter[str] = Counter()

    @staticmethod
    def fault_kinds(rng: random.Random) -> list[str]:
        return OF_MOUNTS + rng.sample(OF_CLUSTER, rng.choice([0, 0, 2, 4]))

    @property
    def is_healthy(self) -> bool:
        """Whether only mounts fail in this run, which appenders and readers must not notice."""
        return self.faults.kinds == OF_MOUNTS

    def is_file(self, key: str) -> bool:
        return key.startswith(f"main{FOLDER}/")

    def run(self) -> None:
        try:
            with system.changed(
                *device(self, lambda: self.mounts),
                (logs, "DELAY_S", DELAY_S),
                (logs, "RETRY_S", DELAY_S),
                (holds, "contextvars", system.StandIn(contextvars, Context=contextvars.copy_context)),
                (callers, "_lineage", lambda pid: {pid}),
                (callers, "_is_hidden", lambda pid: not pid),
                (callers, "_ask", lambda pid, question: False),  # no program shares a descriptor
                (
                    tail,
                    "system_calls",
                    system.StandIn(system_calls, memfd_create=self._noted(system_calls.memfd_create)),
                ),
                (tail, "os", system.StandIn(os, dup=self._noted(os.dup), close=self._close_noted)),
                *((module, "os", system.StandIn(os)) for module in (content, shared_memory)),
            ):
                super().run()
        finally:
            for descriptor in self._descriptors:
                os.close(descriptor)
            for mount in self.mounts:
                mount.free()

    def _noted(self, function: Callable[[Any], int]) -> Callable[[Any], int]:
        def call(argument: Any) -> int:
            self._descriptors.add(descriptor := function(argument))
            return descriptor

        return call

    def _close_noted(self, descriptor: int) -> None:
        self._descriptors.remove(descriptor)
        os.close(descriptor)

    async def _prepare(self, admin: Client) -> None:
        await admin.fs.create_directory(FOLDER)

    async def _make_trouble(self) -> None:
        write_type = self.rng.choice(["ASYNC_THROUGH", "ASYNC_THROUGH", "CACHE_THROUGH"])
        self.trace("cluster", write_type)
        first, *others = self.mounts = [Mount(self, f"host{number}", write_type) for number in (1, 2, 3)]
        programs = [(first, self.follow), (others[0], self.follow), (first, self.read_whole)]
        programs += [(mount, program) for mount in others for program in (self.append, self.replace, self.probe_lock)]
        programs += [(mount, self.increment) for mount in self.mounts]
        for mount in self.mounts:
            mount.start()
        tasks = [asyncio.create_task(self._guard(self._repeat(*each), each[0].name)) for each in programs]
        tasks.append(asyncio.create_task(self._guard(self.faults.run(), "faults")))
        await asyncio.sleep(TROUBLE_S)
        self.is_calm = True
        self.faults.heal()
        check(not (await asyncio.wait(tasks, timeout=plain.SETTLED_WITHIN_S))[1], "a call has no end")

    async def _repeat(self, mount: Mount, program: Callable[[Mount, int], Awaitable[None]]) -> None:
        pid, name = next(self._pids), program.__name__
        while not self.is_calm:
            try:
                await program(mount, pid)
                self.count(f"done: {name}")
            except OSError as error:
                self.count(f"failed: {name} {errno.errorcode[error.errno or 0]}")
                must_work = name == "append" or (name == "follow" and mount is self.mounts[0])
                check(not (must_work and self.is_healthy), f"{name} fails in a healthy cluster: {error}")
            await self._pause(0.3 if name == "append" else 1.0)

    async def _pause(self, longest_s: float) -> None:
        await asyncio.sleep(longest_s * self.rng.random())

    # --- programs ----------------------------------------------------------------------------------------------------

    async def _write_line(self, file: Descriptor) -> bytes:
        line = f"{file.mount.name} {next(self._numbers)};\n".encode()
        self._lines.add(line)
        self.trace(file.mount.name, f"appends {line!r}")
        await file.write(line)
        return line

    async def append(self, mount: Mount, pid: int) -> None:
        lines, pause_s = [], self.rng.choice([0.01, 0.01, DELAY_S])
        async with await mount.open("log", APPENDING, pid) as file:
            began_s = self.now_s
            for _ in range(self.rng.randint(1, 5)):
                lines.append(await self._write_line(file))
                await self._pause(pause_s)
            is_one_piece = self.now_s - began_s < DELAY_S
        self._pieces.append([b"".join(lines)] if is_one_piece else lines)

    async def follow(self, mount: Mount, pid: int) -> None:
        before = b""
        with contextlib.suppress(FileNotFoundError):
            if mount is self.mounts[0] and self._reader is None:
                self._reader = await mount.open("log", os.O_RDONLY, pid)
            async with await mount.open("log", os.O_RDONLY, pid) as file:
                while not self.is_calm:
                    await self._pause(0.6)
                    now = await file.read()
                    check(now.startswith(before), f"bytes that were read have changed: {before!r}, then {now!r}")
                    before = now
                    if mount is self.mounts[0]:
                        self._followed = now

    async def replace(self, mount: Mount, pid: int) -> None:
        part = b"version %d;" % next(self._numbers)
        async with await mount.open("whole", os.O_WRONLY | os.O_CREAT | os.O_TRUNC, pid) as file:
            for number in range(2):
                await file.write(part, number * len(part))
                await self._pause(2 * DELAY_S)
            self._versions.add(2 * part)

    async def read_whole(self, mount: Mount, pid: int) -> None:
        async with await mount.open("whole", os.O_RDONLY, pid) as file:
            data = await file.read()
            check(data in self._versions, f"a file has appeared in part: {data!r}")

    async def increment(self, mount: Mount, pid: int) -> None:
        async with await mount.open("counter", os.O_RDWR | os.O_CREAT, pid) as file:
            if not file.is_direct:
                await file.read()  # the kernel keeps these bytes
            await file.lock()
            value = int(await file.read() or 0)
            check(value >= self._increments["done"], f"a lock's holder reads {value} after {self._increments}")
            self._increments["begun"] += 1
            await self._pause(0.2)
            await file.write(b"%08d" % (value + 1))
            await file.sync()
            self._increments["done"] += 1

    async def probe_lock(self, mount: Mount, pid: int) -> None:
        """Open a lock file as `filelock` does, and sometimes delete it."""
        process = mount.process
        try:
            async with await mount.open("lock", os.O_RDWR | os.O_CREAT | os.O_TRUNC, pid):
                await self._pause(0.5)
                if self.rng.random() < 0.5:
                    with contextlib.suppress(FileNotFoundError):
                        await mount.call(Op.UNLINK, ROOT_ID, pid, b"lock\0")
        except OSError as error:
            check(not (self.is_healthy and process.is_alive), f"a lock file cannot be used: {error}")
            raise

    # --- the end -----------------------------------------------------------------------------------------------------

    async def _settle(self) -> None:
        """A log that stays open reaches an open reader on another host, and survives its own."""
        await self.faults.until_over()
        await self._until_none(plain.leaks.unavailable, "the cluster does not return")
        check(not self._descriptors or KILLED in self.checker.seen, "the tail of a closed log is left")
        writer = await self.mounts[1].open("log", APPENDING, next(self._pids))
        reader = self._reader or await self.mounts[0].open("log", os.O_RDONLY, next(self._pids))
        line = await self._write_line(writer)
        await asyncio.sleep(2 * DELAY_S if self.is_healthy else 10.0)
        self.mounts[1].process.kill()
        (data,) = await asyncio.gather(reader.read(), return_exceptions=True)
        check(isinstance(data, bytes) and data.endswith(line), f"an open log has not reached its reader: {data!r}")
        await self._as_admin(self._read_everything)
        self.count(plain.SETTLED)

    async def _read_everything(self, admin: Client) -> None:
        log, value = await admin.fs.read_bytes(f"{FOLDER}/log"), 0
        for line, count in Counter(log.splitlines(keepends=True)).items():
            check(line in self._lines and count == 1, f"the log has {line!r} {count} times")
        for pieces in self._pieces:
            offsets = [log.find(piece) for piece in pieces]
            check(min(offsets) >= 0 and offsets == sorted(offsets), f"closed lines are lost or torn: {pieces}")
        check(log.startswith(self._followed), "bytes that were read have changed in the end")
        with contextlib.suppress(NotFound, FileIncomplete):
            value = int(await admin.fs.read_bytes(f"{FOLDER}/counter") or 0)
        counts = self._increments
        check(counts["done"] <= value <= counts["begun"], f"the counter is {value} after {counts}")


if __name__ == "__main__":
    plain.main(MountedCluster)
