"""The memory and disk that a master needs for a million files, and a worker for a million blocks."""

from __future__ import annotations

import json
import random
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from msgspec.structs import replace
from tests.support.e2e import cluster
from tests.support.waiting import wait_until

from pyalluxio.ids import BlockId, block_id, file_id
from pyalluxio.journal.backup import BackupWriter, entries_of
from pyalluxio.journal.entries import (
    BlockContainerIdGeneratorEntry,
    BlockInfoEntry,
    InodeDirectoryEntry,
    InodeDirectoryIdGeneratorEntry,
    InodeFileEntry,
    UpdateInodeEntry,
)
from pyalluxio.processes.master.backup_source import SOURCE
from pyalluxio.worker.disk.saved_folder import INDEX, SavedFolder
from pyalluxio.worker.store import BlockStore, DirectorySpec
from pyalluxio.worker.store.policy import HISTORY_PER_BLOCK
from pyalluxio.worker.store.saved_store import saved

from bench.interfaces import NO_SHORT_CIRCUIT, connect, pids_of
from bench.meters import cost_of, in_threads, median_ms, memory_bytes
from bench.runner import Cell, Way, benchmark
from bench.site import TIMEOUT_S, Site

FOLDER_FILES = 1_000
FOLDER = "date=00000"
FILE = "part-{:05}.snappy.parquet"
FIRST_CONTAINER = 1 << 20
LISTED_FOLDERS, TIMED_CALLS, QUIET_SHARE = 100, 1500, 0.25
# A process needs its anonymous memory. The system takes mapped pages back when other programs need them.
MEMORY = {"anonymous": "RssAnon", "mapped": "RssFile", "at most": "VmHWM"}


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


def write_history(tier: Path, blocks: list[BlockId]) -> None:
    """Write the history of a worker whose blocks were read again, and which has missed many others."""
    store = BlockStore([DirectorySpec(0, "MEM", "MEM", len(blocks))])
    for block in blocks:
        store.adopt(block, 1, store.locations[0])
    for block in blocks:
        store.note_read(block)
    for number in range(HISTORY_PER_BLOCK * len(blocks)):
        store.policy.note_further_miss(block_id(FIRST_CONTAINER + len(blocks) + number, 0), 1, 1)
    (folder := SavedFolder(str(tier))).begin(INDEX)
    folder.append(INDEX, b"".join(saved(store, json.loads((tier / ".worker").read_text())["clusterId"])))
    folder.publish(INDEX)


def path_of(number: int) -> str:
    return f"/date={number // FOLDER_FILES:05}/{FILE.format(number % FOLDER_FILES)}"


def restored(site: Site, folder_count: int) -> tuple[cluster.Cluster, list[BlockId]]:
    """Start a master from a backup with so many folders; return its cluster, and the blocks of its files."""
    source = site.new_folder() / "backup.gz"
    blocks = multiply(take_backup(site.new_folder()), source, folder_count)
    # The folders are not in the under storage, and would count as deleted.
    master = {SOURCE: str(source), "alluxio.master.journal.sync.root.after.init.from.backup": "false"}
    cluster.READY_TIMEOUT_S = TIMEOUT_S
    return site.enter_context(cluster.running(site.new_folder(), workers=0, master=master)), blocks


def sizes(servers: cluster.Cluster, table: str, step: str) -> Iterator[Cell]:
    cell = partial(Cell, step, form="{:,.0f} MB", table=table)
    for name in ("metastore", "journal"):
        files = filter(Path.is_file, (servers.master.home / name).rglob("*"))
        yield cell(name, sum(file.stat().st_blocks * 512 for file in files) / 1e6)
    for process in servers.processes:
        for title, field in MEMORY.items():
            yield cell(f"{process.role}: {title}", memory_bytes(process.pid, field) / 1e6)


@benchmark({"ours": Way("pyalluxio", restored)}, loads=("100000", "1000000"), is_fresh=True)
def sizing(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """The sizes of a master and a worker with many files of one block, and the times of calls among them.

    The blocks are sparse: they take inodes of $TMPDIR, but no space. The worker's history is as large as it can get.
    """
    folder_count = site.scaled(int(load) // FOLDER_FILES)
    servers, blocks = way.start(site, folder_count)
    title, fs = f"{len(blocks):,} files", connect(site, servers.client | NO_SHORT_CIRCUIT)
    yield from sizes(servers, title, "restored")
    done = servers.alluxio("journal", "checkpoint")
    assert done.returncode == 0, done.stderr
    yield from sizes(servers, title, "a snapshot taken")

    folders = [f"/date={number:05}" for number in range(min(folder_count, LISTED_FOLDERS))]
    assert set(in_threads(4, lambda folder: len(fs.list_status(folder)), folders)) == {FOLDER_FILES}
    worker = servers.add_worker({"alluxio.worker.block.scrub.rate": "0"})
    yield from sizes(servers, title, "the master's caches full, the worker empty")

    worker.stop()
    for block in blocks:
        make_sparse(servers.tier / str(block))
    write_history(servers.tier, blocks)
    worker.start()
    wait_until(lambda: fs.get_status(path_of(len(blocks) - 1)).in_alluxio_percentage == 100, TIMEOUT_S, "all blocks")
    resting = partial(cost_of, partial(time.sleep, 3), pids_of(servers))
    wait_until(lambda: resting().cpu_s.total() < 3 * QUIET_SHARE, TIMEOUT_S, "the end of the work after a start")
    yield from sizes(servers, title, "a block of each file cached")

    # Each file is used once, so few are in the master's caches. The better one of two series counts.
    paths = list(map(path_of, random.Random(1).sample(range(len(blocks)), min(len(blocks), 4 * TIMED_CALLS))))
    for name, call, own in (("status", fs.get_status, paths[::2]), ("read", fs.read_bytes, paths[1::2])):
        yield Cell(name, title, min(median_ms(call, own[::2]), median_ms(call, own[1::2])), "{:.2f} ms", "random file")
