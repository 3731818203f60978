"""How long the leading master's event loop stops while very many files wait to be persisted.

    python bench/waiting_files.py [--files 1000000] [--locks 10000] [--workers 4] [--seconds 30] [--show 12]

One master in this process on a real LMDB, whose state is made directly: `--files` complete files that wait to be
persisted, their blocks on the first worker, the under storage unavailable. `--locks` paths are locked. The workers
report every second as Python workers do. One more behaves as an official one: it reports copies of all blocks in one
heartbeat, their removal in the next, and asks for the whole list of pinned files every second. Clients create files
meanwhile.

Prints the longest steps of the loop in CPU time of its thread, which other programs on the machine lengthen little, and
how long heartbeats waited for their answers. The journal commits in memory, so its latency is not in these figures.
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import inspect
import sys
import tempfile
import time
from asyncio import events
from collections import defaultdict
from collections.abc import Awaitable, Callable, Iterator
from contextlib import AsyncExitStack
from pathlib import Path
from typing import Any, cast

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT))

from tests.support.master.block_master_fakes import block_list, first_message, net_address, stream_of  # noqa: E402
from tests.support.master.master_harness import OWNER, Disk, Harness  # noqa: E402
from tests.support.worker.pinned_blocks import Blocks  # noqa: E402

from pyalluxio.cli.cluster.process_run import GC_THRESHOLD  # noqa: E402
from pyalluxio.ids import block_id, container_id  # noqa: E402
from pyalluxio.journal.entries import PERSISTED  # noqa: E402
from pyalluxio.journal.entries import TO_BE_PERSISTED as WAITING  # noqa: E402
from pyalluxio.master.metastore.store import LmdbStore  # noqa: E402
from pyalluxio.master.state.acl import plain  # noqa: E402
from pyalluxio.master.state.inode import Inode  # noqa: E402
from pyalluxio.master.state.tx import (  # noqa: E402
    BLOCKS,
    CONTAINER_LIMIT,
    COUNTERS,
    EDGES,
    INODE_COUNT,
    INODES,
    TO_BE_PERSISTED,
)
from pyalluxio.wire.auth.sasl import Identity  # noqa: E402
from pyalluxio.wire.gen import block_master_pb2 as blocks_pb  # noqa: E402
from pyalluxio.wire.gen import file_system_master_pb2 as files_pb  # noqa: E402
from pyalluxio.wire.server.handlers import Call  # noqa: E402
from pyalluxio.worker.masters.pins import PinList  # noqa: E402

FOLDER_FILES = 10_000
BATCH_FILES = 50_000
MESSAGE_BLOCKS = 1_000
FIRST_CONTAINER = 1 << 20
CALL = Call(Identity(OWNER, OWNER))


class RealClock:
    """The time of the system."""

    def now_ms(self) -> int:
        return time.time_ns() // 1_000_000

    def monotonic_s(self) -> float:
        return time.monotonic()


class Steps:
    """The longest steps of the loop, by coroutine."""

    def __init__(self) -> None:
        self.longest_ms: dict[str, float] = defaultdict(float)
        self.count = 0
        self.is_watching = True

    def watch(self) -> None:
        """Measure every step from now on."""
        run = events.Handle._run  # type: ignore[attr-defined]

        def measured(handle: Any) -> None:
            before_s = time.thread_time()
            run(handle)
            took_ms = (time.thread_time() - before_s) * 1000
            self.count += 1
            if took_ms > 5 and self.is_watching:
                name = _name(handle)
                self.longest_ms[name] = max(self.longest_ms[name], took_ms)

        events.Handle._run = measured  # type: ignore[attr-defined]


def _name(handle: Any) -> str:
    owner = getattr(handle._callback, "__self__", None)
    if isinstance(owner, asyncio.Task):
        coroutine = owner.get_coro()
        return f"{owner.get_name()}: {getattr(coroutine, '__qualname__', coroutine)}"
    return str(getattr(handle._callback, "__qualname__", handle._callback))


def file_id(number: int) -> int:
    return (FIRST_CONTAINER + number) << 24 | 0xFFFFFF


def fill(store: LmdbStore, file_count: int) -> None:
    """Put complete files that wait to be persisted into folders of the root."""
    acl = plain("root", "root", 0o644)
    done = 0
    while done < file_count:
        tx = store.begin()
        root = cast(Inode, tx.get(INODES, 0)).copy()
        end = min(file_count, done + BATCH_FILES)
        for start in range(done, end, FOLDER_FILES):
            numbers = range(start, min(end, start + FOLDER_FILES))
            folder_id = start + 1
            name = f"d{start // FOLDER_FILES}"
            folder = Inode(folder_id, 0, name, True, 1, 1, 1, acl, PERSISTED, child_count=len(numbers))
            tx.put(INODES, folder_id, folder)
            tx.put(EDGES, (0, name), folder_id)
            root.child_count += 1
            for number in numbers:
                own = file_id(number)
                block = block_id(container_id(own), 0)
                inode = Inode(own, folder_id, f"f{number}", False, 1, 1, 1, acl, WAITING, block_size_bytes=1 << 26)
                inode.length_bytes, inode.completed, inode.block_ids = 5, True, (block,)
                tx.put(INODES, own, inode)
                tx.put(EDGES, (folder_id, inode.name), own)
                tx.put(TO_BE_PERSISTED, own, True)
                tx.put(BLOCKS, block, 5)
        tx.put(INODES, 0, root)
        tx.put(COUNTERS, INODE_COUNT, (tx.get(COUNTERS, INODE_COUNT) or 0) + end - done)
        tx.put(COUNTERS, CONTAINER_LIMIT, FIRST_CONTAINER + file_count)
        tx.commit()
        done = end


class Waits:
    """How long calls waited for their answers."""

    def __init__(self) -> None:
        self.by_call: dict[str, list[float]] = defaultdict(list)

    async def time(self, name: str, answer: Any) -> Any:
        began_s = time.perf_counter()
        found = await answer if inspect.isawaitable(answer) else answer
        self.by_call[name].append((time.perf_counter() - began_s) * 1000)
        return found


class Link:
    """The calls of a worker's pin list."""

    def __init__(self, cluster: Harness, waits: Waits) -> None:
        self._cluster = cluster
        self._waits = waits

    async def pinned_file_ids(
        self, timeout_s: float, list_id: int = 0, version: int = 0, next_file_id: int | None = None
    ) -> Any:
        request = files_pb.GetPinnedFileIdsPRequest(listId=list_id, version=version, nextFileId=next_file_id)
        answer = await self._waits.time("pins, Python", self._cluster.workers.get_pinned_file_ids(request, CALL))
        return files_pb.GetPinnedFileIdsPResponse.FromString(answer)


async def register(cluster: Harness, host: str, file_count: int) -> int:
    request = blocks_pb.GetWorkerIdPRequest(workerNetAddress=net_address(host))
    worker_id: int = (await cluster.blocks.get_worker_id(request, CALL)).workerId

    def messages() -> Iterator[Any]:
        yield first_message(worker_id)
        for start in range(0, file_count, MESSAGE_BLOCKS):
            numbers = range(start, min(file_count, start + MESSAGE_BLOCKS))
            held = [block_id(container_id(file_id(number)), 0) for number in numbers]
            yield blocks_pb.RegisterWorkerPRequest(workerId=worker_id, currentBlocks=[block_list(held)])

    async for _ in cluster.blocks.register_worker_stream(stream_of(messages()), CALL):
        await asyncio.sleep(0)
    return worker_id


async def every_second(act: Callable[[], Awaitable[Any]]) -> None:
    while True:
        await act()
        await asyncio.sleep(1)


async def measure(arguments: argparse.Namespace, folder: Path) -> int:
    store = LmdbStore(folder)
    disk = Disk(store)
    disk.clock = RealClock()  # type: ignore[assignment]
    async with disk.master():
        pass
    began_s = time.perf_counter()
    fill(store, arguments.files)
    print(f"{arguments.files} files made in {time.perf_counter() - began_s:.0f} s", flush=True)
    disk.ufs.break_down()

    held = [block_id(container_id(file_id(number)), 0) for number in range(arguments.files)]
    long_reports = [{"addedBlocks": [block_list(held)]}, {"removedBlockIds": held}]
    long_requests = [blocks_pb.BlockHeartbeatPRequest(**fields) for fields in long_reports]
    del held, long_reports

    steps, waits = Steps(), Waits()
    gc.freeze()
    gc.set_threshold(*GC_THRESHOLD)
    steps.watch()
    async with disk.master() as cluster, AsyncExitStack() as held, asyncio.TaskGroup() as tasks:
        cluster.master.start()
        for number in range(arguments.locks):
            await held.enter_async_context(cluster.master.file_system.locks.hold([f"/locked/{number}"], 1))
            await asyncio.sleep(0)

        async def beat(worker_id: int) -> None:
            request = blocks_pb.BlockHeartbeatPRequest(workerId=worker_id, usedBytesOnTiers={"MEM": 1})
            await waits.time("heartbeat", cluster.blocks.block_heartbeat(request, CALL))
            files = files_pb.FileSystemHeartbeatPRequest(workerId=worker_id)
            await waits.time("files to persist", cluster.workers.file_system_heartbeat(files, CALL))

        async def report_all() -> None:
            worker_id = await register(cluster, "official", 0)
            for request in long_requests:
                request.workerId = worker_id
                await waits.time("all blocks at once", cluster.blocks.block_heartbeat(request, CALL))

        async def ask_as_official() -> None:
            request = files_pb.GetPinnedFileIdsPRequest()
            await waits.time("pins, official", cluster.workers.get_pinned_file_ids(request, CALL))

        running = []
        for number in range(arguments.workers):
            worker_id = await register(cluster, f"w{number}", 0 if number else arguments.files)
            pins = PinList(cast(Any, Link(cluster, waits)), cast(Any, Blocks()))
            running.append(tasks.create_task(every_second(lambda worker_id=worker_id: beat(worker_id)), name="beat"))
            running.append(tasks.create_task(every_second(pins.refresh), name="worker's pins"))
        running.append(tasks.create_task(every_second(ask_as_official), name="official"))
        running.append(tasks.create_task(report_all(), name="long reports"))
        end_s = time.monotonic() + arguments.seconds
        number = 0
        while time.monotonic() < end_s:
            number += 1
            await waits.time("create", cluster.create(f"/new/{number}"))
            await asyncio.sleep(0.002)
        steps.is_watching = False  # the harness compares all tables at its end
        before_s = time.thread_time()
        gc.collect()
        collected_ms = (time.thread_time() - before_s) * 1000
        for task in running:
            task.cancel()

    print(f"{steps.count} steps; those of more than 5 ms, by what ran, the longest of each (CPU ms):")
    for name, took_ms in sorted(steps.longest_ms.items(), key=lambda item: -item[1])[: arguments.show]:
        print(f"  {took_ms:7.1f}  {name}")
    print(f"  {collected_ms:7.1f}  a full round of the garbage collector, made at the end")
    print("answers (ms):            count   median      99 %  longest")
    for name, all_ms in waits.by_call.items():
        ordered = sorted(all_ms)
        at = [ordered[int(part * (len(ordered) - 1))] for part in (0.5, 0.99, 1)]
        print(f"  {name:20} {len(ordered):8} " + " ".join(f"{value:8.1f}" for value in at))
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--files", type=int, default=1_000_000)
    parser.add_argument("--locks", type=int, default=10_000)
    parser.add_argument("--workers", type=int, default=4)
    parser.add_argument("--seconds", type=float, default=30)
    parser.add_argument("--show", type=int, default=12)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        return asyncio.run(measure(arguments, Path(folder)))


if __name__ == "__main__":
    sys.exit(main())
