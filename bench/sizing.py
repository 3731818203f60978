"""How much memory and disk a master needs for a million files, and a worker for a million blocks; and whether calls
get slower with so many.

    python bench/sizing.py [--files 100000 1000000] [--folder /tmp]

A master lists a folder of 1,000 files, which have one block each, and takes a backup. The files of the backup are
repeated in other folders until there are `--files`, and a new master begins with them. 100,000 files are listed, which
fills the master's caches. Then a worker starts that has a block of each file. The blocks are sparse: they take inodes
of `--folder`, but no space. The worker's history is as large as it can get. At the end one client asks for the status
of random files, and reads others from the worker.

Prints the memory of the processes and the size of their folders after each step. "Anonymous" is memory that a process
needs; "mapped" are pages of its files, which the system takes back when other programs need memory. The last
lines compare the median times for each number of files with those for the first; they need a quiet machine.
"""

from __future__ import annotations

import argparse
import asyncio
import os
import random
import statistics
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from msgspec.structs import replace

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT))

from tests.support.e2e import cluster  # noqa: E402

from pyalluxio import AsyncFileSystem  # noqa: E402
from pyalluxio.ids import BlockId, block_id, file_id  # noqa: E402
from pyalluxio.journal.backup import BackupWriter, entries_of  # noqa: E402
from pyalluxio.journal.entries import (  # noqa: E402
    BlockContainerIdGeneratorEntry,
    BlockInfoEntry,
    InodeDirectoryEntry,
    InodeDirectoryIdGeneratorEntry,
    InodeFileEntry,
    UpdateInodeEntry,
)
from pyalluxio.processes.master.backup_source import SOURCE  # noqa: E402
from pyalluxio.worker.disk.blocks import HISTORY_FILE  # noqa: E402
from pyalluxio.worker.store import BlockStore, DirectorySpec  # noqa: E402
from pyalluxio.worker.store.policy import HISTORY_PER_BLOCK  # noqa: E402
from pyalluxio.worker.store.saved_policy import saved  # noqa: E402

FOLDER_FILES = 1_000
FOLDER = "date=00000"
FILE = "part-{:05}.snappy.parquet"
FIRST_CONTAINER = 1 << 20
LISTED_FOLDERS = 100
LISTED_AT_ONCE = 4
TIMEOUT_S = 3600
TIMED_CALLS = 1500
QUIET_SHARE = 0.25
MB = 1_000_000


def make_sparse(path: Path) -> None:
    with path.open("wb") as file:
        file.truncate(1)


def take_backup(folder: Path) -> Path:
    """Return the backup of a namespace with one folder, whose files a master has found in its under storage."""
    with cluster.running(folder, workers=0) as running:
        (running.ufs / FOLDER).mkdir()
        for number in range(FOLDER_FILES):
            make_sparse(running.ufs / FOLDER / FILE.format(number))
        for words in (("fs", "ls", f"/{FOLDER}"), ("journal", "backup", folder)):
            done = running.alluxio(*words)
            assert done.returncode == 0, done.stderr
    (file,) = folder.glob("*.gz")
    return file


def multiply(source: Path, target: Path, folder_count: int) -> list[BlockId]:
    """Write a backup with more folders like the one in `source`; return the ids of all blocks."""
    with source.open("rb") as file:
        entries = [entry for entry, _ in entries_of(file, source)]
    (pattern,) = (each for each in entries if isinstance(each, InodeDirectoryEntry) and each.name == FOLDER)
    files = [each for each in entries if isinstance(each, InodeFileEntry)]
    (length_bytes,) = {each.length for each in entries if isinstance(each, BlockInfoEntry)}
    (fingerprint,) = (each for each in entries if isinstance(each, UpdateInodeEntry) and each.id == pattern.id)
    made_below = (
        BlockContainerIdGeneratorEntry,
        BlockInfoEntry,
        InodeDirectoryIdGeneratorEntry,
        InodeFileEntry,
        UpdateInodeEntry,
    )
    blocks: list[BlockId] = []
    with target.open("wb") as output:
        writer = BackupWriter(output.write)
        for entry in entries:
            if entry is not pattern and not isinstance(entry, made_below):
                writer.add(entry)
        container = FIRST_CONTAINER
        for number in range(folder_count):
            folder_id = pattern.id + number
            writer.add(replace(pattern, id=folder_id, name=f"date={number:05}"))
            writer.add(replace(fingerprint, id=folder_id))
            for each in files:
                blocks.append(block_id(container, 0))
                writer.add(replace(each, id=file_id(container), parent_id=folder_id, blocks=(blocks[-1],)))
                writer.add(BlockInfoEntry(blocks[-1], length_bytes))
                container += 1
        writer.add(BlockContainerIdGeneratorEntry(container))
        writer.add(InodeDirectoryIdGeneratorEntry(0, pattern.id + folder_count))
        writer.finish()
    return blocks


async def list_some(running: cluster.Cluster, folder_count: int) -> None:
    free = asyncio.Semaphore(LISTED_AT_ONCE)
    async with await AsyncFileSystem.connect(properties=running.client) as fs:

        async def look(number: int) -> None:
            async with free:
                assert len(await fs.list_status(f"/date={number:05}")) == FOLDER_FILES

        await asyncio.gather(*map(look, range(min(folder_count, LISTED_FOLDERS))))


async def cached(running: cluster.Cluster, path: str) -> None:
    """Wait until the master knows that a file is cached."""
    async with await AsyncFileSystem.connect(properties=running.client) as fs:
        end_s = time.monotonic() + TIMEOUT_S
        while (await fs.get_status(path)).in_alluxio_percentage < 100:
            assert time.monotonic() < end_s, f"{path} is not cached"
            await asyncio.sleep(1)


def write_history(path: Path, blocks: list[BlockId]) -> None:
    """Write the history of a worker whose blocks were read again, and which has missed many others."""
    store = BlockStore([DirectorySpec(0, "MEM", "MEM", len(blocks))])
    for block in blocks:
        store.adopt(block, 1, store.locations[0])
    for block in blocks:
        store.note_read(block)
    for number in range(HISTORY_PER_BLOCK * len(blocks)):
        store.policy.note_further_miss(block_id(FIRST_CONTAINER + len(blocks) + number, 0), 1, 1)
    with path.open("wb") as file:
        file.writelines(saved(store))


def until_quiet(running: cluster.Cluster) -> None:
    """Wait until the servers have done most of the work that follows a start."""

    def cpu_s() -> float:
        stats = (Path(f"/proc/{each.pid}/stat").read_text().rpartition(")")[2].split() for each in running.processes)
        return sum(int(fields[11]) + int(fields[12]) for fields in stats) / os.sysconf("SC_CLK_TCK")

    for _ in range(TIMEOUT_S // 3):
        before_s = cpu_s()
        time.sleep(3)
        if cpu_s() - before_s < 3 * QUIET_SHARE:
            return


def times_ms(running: cluster.Cluster, folder_count: int) -> dict[str, float]:
    """Return the median times of calls for random files; each is used once, so few are in the master's caches."""
    numbers = iter(random.Random(1).sample(range(folder_count * FOLDER_FILES), 4 * TIMED_CALLS))

    def median_ms(call: Callable[[str], object]) -> float:
        times_s = []
        for _ in range(TIMED_CALLS):
            folder, file = divmod(next(numbers), FOLDER_FILES)
            path, began_s = f"/date={folder:05}/{FILE.format(file)}", time.perf_counter()
            call(path)
            times_s.append(time.perf_counter() - began_s)
        return 1000 * statistics.median(times_s)

    with running.file_system(user_short_circuit_enabled="false") as fs:
        calls = {"status": fs.get_status, "read": fs.read_bytes}
        return {name: min(median_ms(call), median_ms(call)) for name, call in calls.items()}


def memory_mb(process: cluster.ServerProcess) -> str:
    lines = dict(line.split(":") for line in Path(f"/proc/{process.pid}/status").read_text().splitlines())
    anonymous, mapped, most = (int(lines[name].split()[0]) * 1024 / MB for name in ("RssAnon", "RssFile", "VmHWM"))
    return f"{anonymous:.0f} MB anonymous, {mapped:.0f} MB mapped, {most:.0f} MB at most"


def disk_mb(folder: Path) -> float:
    return sum(path.stat().st_blocks * 512 for path in folder.rglob("*") if path.is_file()) / MB


def report(running: cluster.Cluster, step: str) -> None:
    home = running.master.home
    print(f"{step}:\n  master: {memory_mb(running.master)}")
    print(f"  metastore {disk_mb(home / 'metastore'):.0f} MB, journal {disk_mb(home / 'journal'):.0f} MB", flush=True)


def measure(folder: Path, folder_count: int) -> dict[str, float]:
    source = folder / "backup.gz"
    blocks = multiply(take_backup(folder / "pattern"), source, folder_count)
    # The other folders are not in the under storage, and would count as deleted.
    master = {SOURCE: str(source), "alluxio.master.journal.sync.root.after.init.from.backup": "false"}
    with cluster.running(folder / "many", workers=0, master=master) as running:
        report(running, f"{len(blocks)} files restored")
        done = running.alluxio("journal", "checkpoint")
        assert done.returncode == 0, done.stderr
        report(running, "a snapshot taken")
        asyncio.run(list_some(running, folder_count))
        report(running, "caches full")

        worker = running.add_worker({"alluxio.worker.block.scrub.rate": "0"})
        print(f"a worker without blocks:\n  worker: {memory_mb(worker)}")
        worker.stop()
        for block in blocks:
            make_sparse(running.tier / str(block))
        write_history(running.tier / HISTORY_FILE, blocks)
        worker.start()
        asyncio.run(cached(running, f"/date={folder_count - 1:05}/{FILE.format(FOLDER_FILES - 1)}"))
        until_quiet(running)
        report(running, "a block of each file cached")
        print(f"  worker: {memory_mb(worker)}", flush=True)
        return times_ms(running, folder_count)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--files", type=int, nargs="+", default=[100_000, 1_000_000], help="at least 6,000")
    parser.add_argument("--folder", type=Path, default=Path(tempfile.gettempdir()))
    arguments = parser.parse_args()
    cluster.READY_TIMEOUT_S = TIMEOUT_S
    print(f"{os.cpu_count()} CPUs, load average {os.getloadavg()[0]:.1f}")
    results = []
    for file_count in arguments.files:
        with tempfile.TemporaryDirectory(prefix="sizing-", dir=arguments.folder) as folder:
            results.append(measure(Path(folder), file_count // FOLDER_FILES))
    for file_count, times in zip(arguments.files, results, strict=True):
        texts = (f"{name} {ms:.3f} ms ({ms / results[0][name]:.2f} times)" for name, ms in times.items())
        print(f"{file_count} files: {', '.join(texts)}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
