"""Three million cached files at one worker: what a hit, a restart and a fail-over cost, beside 100,000 files."""

from __future__ import annotations

import asyncio
import os
import random
import shutil
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, closing, suppress
from functools import partial
from pathlib import Path

from msgspec.structs import replace
from tests.support.e2e import cluster, quorum
from tests.support.waiting import wait_until

from pyalluxio.cli.bench.trial import QUOTA, REMOTE_CLIENT
from pyalluxio.ids import block_id, file_id
from pyalluxio.master.commit.applied import read_applied
from pyalluxio.master.metastore.store import LmdbStore
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.state import features, inode_tree
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import BLOCKS, COUNTERS, EDGES, INODE_COUNT, INODES, LOADED, Tx
from pyalluxio.wire.blocks.checksums import ATTRIBUTE, Checksums

from bench.bucket import BUCKET, FOLDER_KEYS, computed_key, computed_tag
from bench.interfaces import connect
from bench.meters import Cost, cost_of, cpu_s_of, memory_bytes, seconds
from bench.runner import Cell, Way, benchmark
from bench.site import START_TIMEOUT_S, TIMEOUT_S, Site

FILE_BYTES, SAMPLE_FILES, PASSES, PROBE_FILES = 4096, 2000, 5, 20
FIRST_CONTAINER = 1 << 22  # the masters' own ids stay below it
DEFAULT_AGE_S = 60
AWAY_S = 3  # the masters' periodic work has begun by then


def path_of(number: int) -> str:
    return f"/{BUCKET}/{computed_key(number)}"


def add_inodes(store: LmdbStore, numbers: range, unread_ms: int) -> None:
    """Add whole folders of files to a state, as copies of file 0 and its folder that were last read so long before."""
    chance = random.Random(1)

    def add(tx: Tx, inode: Inode) -> None:
        tx.put(INODES, inode.id, inode)
        tx.put(EDGES, (inode.parent_id, inode.name), inode.id)
        tx.put(LOADED, inode.id, (chance.getrandbits(63), True))

    old_tag = computed_tag(computed_key(0))
    for first in numbers[::FOLDER_KEYS]:
        tx = store.begin()
        *_, top, folder, file = inode_tree.lookup(tx, path_of(0)).inodes
        name = path_of(first).split("/")[-2]
        add(tx, folder := replace(folder, id=block_id(FIRST_CONTAINER, first), name=name, child_count=FOLDER_KEYS))
        for number in range(first, first + FOLDER_KEYS):
            key, container = computed_key(number), FIRST_CONTAINER + number
            new = replace(file, id=file_id(container), parent_id=folder.id, name=key.rpartition("/")[2])
            tag, new.block_ids = computed_tag(key), (block_id(container, 0),)
            new.ufs_fingerprint = file.ufs_fingerprint.replace(old_tag, tag)
            new.xattr = {name: value.replace(old_tag.encode(), tag.encode()) for name, value in file.xattr.items()}
            new.last_accessed_ms -= unread_ms
            add(tx, new)
            tx.put(BLOCKS, new.block_ids[0], FILE_BYTES)
        tx.put(INODES, top.id, replace(top, child_count=top.child_count + 1))
        tx.put(COUNTERS, INODE_COUNT, tx.get(COUNTERS, INODE_COUNT) + FOLDER_KEYS + 1)
        tx.commit()


def add_blocks(tier: Path, numbers: range) -> None:
    """Write sparse block files with their checksums."""
    (checksums := Checksums()).append(bytes(FILE_BYTES))
    record = checksums.record()
    for number in numbers:
        descriptor = os.open(f"{tier}/{block_id(FIRST_CONTAINER + number, 0)}", os.O_WRONLY | os.O_CREAT)
        os.ftruncate(descriptor, FILE_BYTES)
        os.setxattr(descriptor, ATTRIBUTE, record)
        os.close(descriptor)


def shared_bytes(pid: int, name: str = "") -> int:
    """Return the size of a worker's shared tables with a name, also the pages that it has not mapped."""
    tables = {}
    for link in Path(f"/proc/{pid}/fd").iterdir():
        with suppress(FileNotFoundError):
            if str(link.readlink()).startswith(f"/memfd:{name}"):
                tables[link.stat().st_ino] = link.stat().st_blocks * 512
    return sum(tables.values())


def needed_bytes(pid: int) -> int:
    return memory_bytes(pid, "RssAnon") + shared_bytes(pid)


class FullCache(Site):
    """Three masters and a worker, which has cached the files of `numbers`."""

    def fill(self, count: int, unread_ms: int = 0) -> None:
        """Read one file through the cluster, and multiply it in the states of the stopped masters."""
        self.numbers, self.title = range(FOLDER_KEYS, FOLDER_KEYS + count), f"{count:,} files"
        self.chance = random.Random(1)
        self.bucket.compute(self.numbers.stop, FILE_BYTES)
        self.bucket.set_delays(0, 0)
        folder, cluster.READY_TIMEOUT_S, cluster.STOP_TIMEOUT_S = self.new_folder(), TIMEOUT_S, TIMEOUT_S
        self.run = self.enter_context(asyncio.Runner()).run
        self.quorum = self.enter_context(quorum.running(folder))
        self.cluster = cluster.Cluster(folder, self.quorum.client, self.run(self.quorum.leader()))
        # The scrub's CPU time follows the clock, and not the hits.
        worker = self.cluster.add_worker({QUOTA: "1TB", "alluxio.worker.block.scrub.rate": "0"})
        self.callback(worker.kill)
        raised = f"The feature level is now {features.HIGHEST}"
        wait_until(lambda: raised in self.cluster.master.log_text(), START_TIMEOUT_S, "the feature level of leases")
        self.fs = connect(self, {**self.quorum.client, **REMOTE_CLIENT})
        self.fs.mount(f"/{BUCKET}", f"s3://{BUCKET}/", read_only=True, properties=self.bucket.options)
        self.fs.read_bytes(path_of(0))
        wait_until(lambda: self.fs.get_status(path_of(0)).xattr, START_TIMEOUT_S, "the attributes of the first file")
        worker.stop()
        for master in self.quorum.masters:
            master.kill()
        with ExitStack() as opened:
            folders = [master.home / "metastore" / "store" for master in self.quorum.masters]
            stores = {each: opened.enter_context(closing(LmdbStore(each))) for each in folders}
            oldest = min(stores, key=lambda each: read_applied(stores[each]))  # all logs continue from there
            add_inodes(stores[oldest], self.numbers, unread_ms)
        for each in set(folders) - {oldest}:
            shutil.copyfile(oldest / "data.mdb", each / "data.mdb")

    def start_masters(self) -> None:
        for master in (stopped := [each for each in self.quorum.masters if not each.is_running]):
            master.spawn()
        for master in stopped:
            master.wait_until_ready()
        self.cluster.master = self.run(self.quorum.leader())

    def set_age(self, load: str) -> None:
        words = ("add", "--property", f"{MAX_AGE}={load}") if load == "immutable" else ("remove", "--keys", MAX_AGE)
        done = self.cluster.alluxio("fsadmin", "pathConf", *words, f"/{BUCKET}")
        assert done.returncode == 0, done.stderr

    def sample(self, count: int = SAMPLE_FILES) -> list[str]:
        return [path_of(number) for number in self.chance.sample(self.numbers, min(count, len(self.numbers) // 10))]

    def read(self, paths: Sequence[str]) -> None:
        for path in paths:
            assert self.fs.read_bytes(path) == bytes(FILE_BYTES), path

    def cost(self, work: Callable[[], object]) -> Cost:
        return cost_of(work, {"worker": [self.cluster.worker.pid], "leader": [self.cluster.master.pid]})

    def leader_calls(self) -> int:
        """Count at the client: a request for the leader's metrics would start a census of all blocks."""
        return self.fs._core.context.master.answer_count

    def until_leased(self) -> None:
        """Ask for a few files each second, until the worker answers for all of a sample."""

        def is_answered(count: int) -> bool:
            look_up = self.fs._core.context.hits.look_up  # without a flag, it is answered only from the table
            return None not in [self.fs._run(look_up(path, 0)) for path in self.sample(count)]

        def is_complete() -> bool:
            time.sleep(1)
            return all(map(is_answered, (PROBE_FILES, 10 * PROBE_FILES, SAMPLE_FILES)))

        wait_until(is_complete, TIMEOUT_S, "the statuses of all files at the worker")

    def reads(self, paths: Sequence[str], step: str, table: str) -> Iterator[Cell]:
        """Read files, and yield the cost of one."""
        cell, before = partial(Cell, f"{step}, {self.title}", table=table), self.leader_calls()
        self.bucket.counts()
        cost = self.cost(partial(self.read, paths))
        for role, spent_s in (*cost.cpu_s.items(), ("sum", cost.cpu_s.total()), ("elapsed", cost.wall_s)):
            yield cell(role, 1e6 * spent_s / len(paths), "{:,.0f} us")
        yield cell("calls to the leader", (self.leader_calls() - before) / len(paths), "{:.3f}")
        yield cell("requests to the bucket", self.bucket.counts()["requests"] / len(paths), "{:.3f}")

    def slowest_call_s(self) -> float:
        slowest_s, end_s = 0.0, time.monotonic() + AWAY_S
        while time.monotonic() < end_s:
            slowest_s = max(slowest_s, seconds(self.fs.get_status, "/"))
            time.sleep(0.1)
        return slowest_s

    def restart(self, load: str) -> Iterator[Cell]:
        """Set the maximum age, which recalls all statuses, and start the worker. Wait until all masters know it."""
        worker, cell = self.cluster.worker, partial(Cell, column=self.title, form="{:,.1f} s", table=f"{load}: start")
        if worker.is_running:
            worker.stop()
        self.start_masters()
        self.set_age(load)
        expected = worker.log_text().count("Registered with") + len(self.quorum.masters)
        cost = cost_of(worker.start, {"leader": [self.cluster.master.pid]})
        yield cell("until the worker serves", value=cost.wall_s)
        yield cell("its CPU time", value=cpu_s_of(worker.pid))
        yield cell("its peak memory until then", value=memory_bytes(worker.pid, "VmHWM") / 1e6, form="{:,.0f} MB")
        yield cell("the leader's CPU time", value=cost.cpu_s["leader"])
        wait_until(lambda: worker.log_text().count("Registered with") >= expected, TIMEOUT_S, "all registrations")

    def restart_after(self, event: str, load: str) -> Iterator[Cell]:
        """Restart the worker. Except after a crash, count until it answers for all files of a sample."""
        worker, masters = self.cluster.worker, self.quorum.masters
        cell = partial(Cell, column=self.title, form="{:,.2f} s", table=f"{load}: a start after {event}")
        before_s = {self.cluster.master.pid: cpu_s_of(self.cluster.master.pid)}
        yield cell("the worker ends", value=seconds(worker.kill if event == "a crash" else worker.stop))
        yield cell("the slowest call while it is away", value=self.slowest_call_s())
        for master in masters if event == "a stop of the cluster" else ():
            master.stop()
        self.start_masters()
        expected, leader = worker.log_text().count("Registered with") + len(masters), self.cluster.master.pid
        yield cell("until it serves", value=seconds(worker.start))
        yield cell("its CPU time until then", value=cpu_s_of(worker.pid))
        wait_until(lambda: worker.log_text().count("Registered with") >= expected, TIMEOUT_S, "all registrations")
        self.bucket.counts()
        self.read(self.sample(PROBE_FILES))
        if event != "a crash":
            self.until_leased()
        yield cell("the leader's CPU time since the end", value=cpu_s_of(leader) - before_s.get(leader, 0))
        yield cell("objects fetched again", value=self.bucket.counts()["reads"], form="{:,.0f}")

    def lease(self, load: str) -> Iterator[Cell]:
        cell, pid = partial(Cell, column=self.title, table=f"{load}: start"), self.cluster.worker.pid
        cost = self.cost(self.until_leased)
        for role in ("worker", "leader"):
            yield cell(f"until all is leased: CPU time of the {role}", value=cost.cpu_s[role], form="{:,.1f} s")
        yield cell("the worker's memory", value=needed_bytes(pid) / 1e6, form="{:,.0f} MB")
        yield cell(
            "the leader's memory", value=memory_bytes(self.cluster.master.pid, "RssAnon") / 1e6, form="{:,.0f} MB"
        )

    def fail_over(self, paths: Sequence[str], load: str) -> Iterator[Cell]:
        cell = partial(Cell, column=self.title, form="{:.3f} s", table=f"{load}: the leader is killed")
        self.read(paths)
        self.cluster.master.kill()
        killed_s = time.monotonic()
        yield cell("the slowest of the next hits", value=max(seconds(self.read, [path]) for path in paths[:100]))
        self.cluster.master = self.run(self.quorum.leader())
        yield cell("until another one serves", value=time.monotonic() - killed_s)
        yield from self.reads(paths, "after a fail-over", load)


def full_caches(site: Site) -> list[FullCache]:
    caches = [site.enter_context(FullCache(site.scale, {})) for _ in range(2)]
    for cache, folder_count in zip(caches, (100, 3000), strict=True):
        cache.fill(site.scaled(folder_count) * FOLDER_KEYS)
        add_blocks(cache.cluster.tier, cache.numbers)
    return caches


def hits(caches: Sequence[FullCache], load: str) -> Iterator[Cell]:
    """The sizes take turns, so that a change of the machine's speed hits both alike."""
    samples = [(cache, cache.sample()) for _ in range(PASSES) for cache in caches]
    for cache, paths in samples:
        yield from cache.reads(paths, "the first hit after a start", load)
        yield from cache.reads(paths, "a hit", load)
    if load != "immutable":
        time.sleep(DEFAULT_AGE_S)
        for cache, paths in samples:
            yield from cache.reads(paths, "a hit after the maximum age", load)
    for cache, paths in samples[-len(caches) :]:
        yield from cache.fail_over(paths, load)


@benchmark({"ours": Way("pyalluxio", full_caches)}, loads=("immutable", "default"), is_long=True)
def many_files(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """Hits, a worker's start and a fail-over with 100,000 and with 3 million cached files.

    The files are prepared in the servers' folders, and their blocks are sparse; that needs 6 GB and 3 million inodes
    in $TMPDIR. The Python client reads random samples of them, whose pages stay in memory.
    """
    caches = site.once(way.start)
    for cache in caches:
        yield from cache.restart(load)
        yield from cache.reads(cache.sample(), "a hit before the files are leased", load)
        yield from cache.lease(load)
        yield from cache.restart_after("a stop", load)
        yield from cache.restart_after("a stop of the cluster", load)
    yield from hits(caches, load)
    for cache in caches:
        yield from cache.restart_after("a crash", load)
