"""How soon the blocks of a lost worker get new copies, among very many files that want copies.

    python bench/lost_worker.py [--files 1000000] [--workers 10]

One master in this process on a real LMDB, whose state is made directly: every file has one block, wants two copies, and
has them. One worker stops answering. Prints how long the master takes to find all of its blocks, and the CPU time of
that. Workers copy in no time: how long they take depends on the network and the size of the blocks.
"""

from __future__ import annotations

import argparse
import asyncio
import gc
import sys
import tempfile
import time
from pathlib import Path
from typing import Any, cast

ROOT = Path(__file__).resolve().parent.parent
sys.path.insert(0, str(ROOT))

from tests.support.master.master_harness import Disk  # noqa: E402
from tests.support.master.replicated import SECOND_MS, FakeWorkers  # noqa: E402

from pyalluxio.cli.cluster.process_run import GC_THRESHOLD  # noqa: E402
from pyalluxio.ids import block_id, file_id  # noqa: E402
from pyalluxio.journal.entries import NOT_PERSISTED, PERSISTED  # noqa: E402
from pyalluxio.master.metastore.store import LmdbStore  # noqa: E402
from pyalluxio.master.replication import replication  # noqa: E402
from pyalluxio.master.state.acl import plain  # noqa: E402
from pyalluxio.master.state.inode import Inode  # noqa: E402
from pyalluxio.master.state.tx import (  # noqa: E402
    BLOCKS,
    CONTAINER_LIMIT,
    COUNTERS,
    EDGES,
    INODE_COUNT,
    INODES,
    PINNED,
)

FOLDER_FILES = 10_000
FIRST_CONTAINER = 1 << 20


def fill(store: LmdbStore, file_count: int) -> None:
    """Put complete files with a minimum of two copies into folders of the root."""
    acl = plain("root", "root", 0o644)
    for start in range(0, file_count, FOLDER_FILES):
        tx = store.begin()
        root = cast(Inode, tx.get(INODES, 0)).copy()
        numbers = range(start, min(file_count, start + FOLDER_FILES))
        folder_id, name = start + 1, f"d{start // FOLDER_FILES}"
        tx.put(INODES, folder_id, Inode(folder_id, 0, name, True, 1, 1, 1, acl, PERSISTED, child_count=len(numbers)))
        tx.put(EDGES, (0, name), folder_id)
        root.child_count += 1
        for number in numbers:
            own, block = file_id(FIRST_CONTAINER + number), block_of(number)
            inode = Inode(own, folder_id, f"f{number}", False, 1, 1, 1, acl, NOT_PERSISTED, block_size_bytes=1 << 26)
            inode.length_bytes, inode.completed, inode.block_ids = 5, True, (block,)
            inode.pinned, inode.replication_min = True, 2
            tx.put(INODES, own, inode)
            tx.put(EDGES, (folder_id, inode.name), own)
            tx.put(PINNED, own, True)
            tx.put(BLOCKS, block, 5)
        tx.put(INODES, 0, root)
        tx.put(COUNTERS, INODE_COUNT, (tx.get(COUNTERS, INODE_COUNT) or 0) + len(numbers))
        tx.put(COUNTERS, CONTAINER_LIMIT, FIRST_CONTAINER + file_count)
        tx.commit()


def block_of(number: int) -> int:
    return block_id(FIRST_CONTAINER + number, 0)


async def measure(folder: Path, file_count: int, worker_count: int) -> None:
    store = LmdbStore(folder / "store")
    disk = Disk(cast(Any, store))
    async with disk.master():
        pass  # makes the root
    fill(store, file_count)
    async with disk.master() as cluster:
        workers = FakeWorkers(cluster)
        for number in range(worker_count):
            holds = [block_of(one) for one in range(file_count) if (number - one) % worker_count in (0, 1)]
            worker = await cluster.worker(f"w{number}", holds)
            workers.by_host[f"w{number}"] = workers_own(worker, holds)
        gc.freeze()
        gc.set_threshold(*GC_THRESHOLD)
        looks = [time.perf_counter(), time.thread_time()]
        await workers.pass_time(1)
        print(f"a look at all {file_count} files: {time.perf_counter() - looks[0]:.1f} s", end="")
        print(f", CPU {time.thread_time() - looks[1]:.1f} s")
        lost = workers.by_host["w0"]
        lost.is_alive = False
        await workers.pass_time(replication.SILENT_MS // SECOND_MS)
        began_s, began_cpu_s, made = time.perf_counter(), time.thread_time(), 0
        ended_s = began_s
        looking = asyncio.create_task(workers.pass_time(1))
        while not looking.done():
            await asyncio.sleep(0.01)
            if len(workers.made) > made:
                made, ended_s = len(workers.made), time.perf_counter()
        looking.result()
        print(
            f"{made} of {len(lost.blocks)} blocks copied {ended_s - began_s:.1f} s after the loss was noticed", end=""
        )
        print(f", CPU {time.thread_time() - began_cpu_s:.1f} s until the look ended")


def workers_own(worker_id: int, holds: list[int]) -> Any:
    from tests.support.master.replicated import FakeWorker

    return FakeWorker(worker_id, dict.fromkeys(holds, "MEM"))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, default=1_000_000)
    parser.add_argument("--workers", type=int, default=10)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        asyncio.run(measure(Path(folder), arguments.files, arguments.workers))


if __name__ == "__main__":
    main()
