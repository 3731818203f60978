"""A worker's side of read links: the right bytes, for the right readers, cheaply, and within bounds."""

from __future__ import annotations

import asyncio
import errno
import gc
import os
import random
import ssl
import sys
import tempfile
import threading
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import AsyncExitStack, closing, suppress
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.errors import AccessDenied, AlluxioError, BlockDoesNotExist, OutOfSpace, Status
from pyalluxio.ids import block_id
from pyalluxio.runtime import system_calls
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.auth.tls import Tls, files_of
from pyalluxio.wire.blocks import read_frames as frames
from pyalluxio.wire.blocks.checksums import ATTRIBUTE, PIECE_BYTES, SPAN_BYTES
from pyalluxio.wire.blocks.read_frames import CACHED_ONLY, CHECKED, HAS_RANGE, LAST, MISS
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.gen import sasl_pb2
from pyalluxio.wire.links import call_frames
from pyalluxio.wire.server import direct_port, read_port
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.block_io import ReadFile
from pyalluxio.worker.disk.disk import Disk
from pyalluxio.worker.hits import cached_blocks, disk_hits, hit_log, replies
from pyalluxio.worker.hits.cached_blocks import CachedBlock, CachedBlocks
from pyalluxio.worker.leases.table import Leased
from pyalluxio.worker.serving.link import Link
from pyalluxio.worker.serving.ranges import HostedRanges
from pyalluxio.worker.ufs.range_copy import RangeCopy
from pyalluxio.worker.ufs.ufs_blocks import UfsBlocks
from tests.support.certificates import Authority
from tests.support.configuration import conf_of
from tests.support.waiting import until
from tests.support.worker.damage import flip
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest, running_worker
from tests.support.worker.read_link import RawLink

A, B, C = (block_id(number, 0) for number in (1, 2, 3))
SEED = 57
DATA = random.Random(SEED).randbytes(2_500_001)
SMALL = DATA[:100_000]
LONG = DATA * 5  # more than the buffers of both sockets hold

everywhere = pytest.mark.parametrize(("is_lent", "on_disk"), [(False, True), (True, False)])


class Site:
    """A worker, and links to it."""

    link: RawLink

    def __init__(self, worker: WorkerUnderTest, ending: AsyncExitStack) -> None:
        assert worker.server.offer is not None and worker.server.reads is not None
        self.worker, self.blocks = worker, worker.blocks
        self.offer, self.port = worker.server.offer, worker.server.reads
        self._ending = ending

    async def connect(self, *, greets: bool = True) -> RawLink:
        tls = self.worker.channel.options.tls
        link = await RawLink.connect(self.offer.port, files_of(tls).read().client if tls else None)
        self._ending.callback(link.close)
        assert not greets or (await link.greet(self.worker.channel.channel_id, self.offer.secret)).code == frames.OK
        return link

    def stored(self, content: bytes) -> dict[str, Any]:
        (self.worker.ufs / "file").write_bytes(content)
        return {"ufs_path": str(self.worker.ufs / "file"), "block_size": len(content), "mountId": MOUNT_ID}

    async def rest_in_long_reply(self) -> bytes:
        """Return the first frame of block A."""
        await self.worker.new_blocks.put(A, LONG)
        self.link.ask(A, 0, len(LONG))
        return (await self.link.frame()).data


Start = Callable[..., Awaitable[Site]]


@pytest.fixture
async def start(tmp_path: Path) -> AsyncIterator[Start]:
    async with AsyncExitStack() as ending:

        async def start(is_lent: bool = True, on_disk: bool = False, **settings: Any) -> Site:
            in_memory = ending.enter_context(tempfile.TemporaryDirectory(prefix="alluxio-test-", dir="/dev/shm"))
            settings.setdefault("options", ServerOptions(is_fair=True))
            name = "tier" if on_disk else in_memory
            running = running_worker(tmp_path, name=name, is_lent=is_lent, has_links=True, **settings)
            site = Site(await ending.enter_async_context(running), ending)
            await site.worker.channel.connect()
            site.link = await site.connect()
            return site

        yield start


class Files:
    """The leases of /small, which is block A, of /two, which is blocks A and B, and of /empty."""

    def __init__(self) -> None:
        self._files = {
            path: Leased(1, len(ids) * len(SMALL), len(SMALL), ids, False, 7, b"status")
            for path, ids in {b"/small": (A,), b"/two": (A, B), b"/empty": ()}.items()
        }

    def find(self, path: bytes, identity: object, flags: int) -> Leased | None:
        return self._files.get(path)


class Permissions:
    """A guard whose verdicts last `valid_s`."""

    def __init__(self, valid_s: float) -> None:
        self.valid_s = valid_s
        self.refusal: AlluxioError | None = None

    async def check_read(self, *question: object) -> None:
        if self.refusal is not None:
            raise self.refusal

    async def reader_until_s(self, *question: object) -> float:
        await self.check_read()
        return time.monotonic() + self.valid_s


# --- bytes ----------------------------------------------------------------------------------------------------------


@everywhere
async def test_any_range_has_its_checksums(start: Start, is_lent: bool, on_disk: bool) -> None:
    """A wrong checksum at the edge of a piece, a span or a frame would make readers take a good block for damaged."""
    site = await start(is_lent, on_disk)
    await site.worker.new_blocks.put(A, DATA)
    edges = [0, 1, PIECE_BYTES, PIECE_BYTES + 9, SPAN_BYTES - 1, SPAN_BYTES, (1 << 20) + 1, len(DATA) - 1, len(DATA)]
    ranges = [(begin, end) for begin in edges for end in edges if begin < end]
    for begin, end in ranges:
        assert await site.link.read(A, begin, end - begin, CACHED_ONLY) == DATA[begin:end], (begin, end)
    assert site.worker.metrics.value(counters.BYTES_READ_CACHE) == sum(end - begin for begin, end in ranges)
    assert site.worker.metrics.value(counters.BLOCKS_READ_REMOTE) == len(ranges)
    assert await site.link.read(A, len(DATA) - 5, 100) == DATA[-5:]
    assert await site.link.read(A, len(DATA) + 5, 100) == b""
    assert (await site.link.block(A, len(DATA) - 5, 100, CACHED_ONLY)).code == MISS
    assert (await site.link.block(A, 0, 1, CACHED_ONLY, ufs_path="/f", block_size=len(DATA) + 1)).code == MISS


@everywhere
async def test_a_miss_is_fetched_and_its_pages_are_hits(start: Start, is_lent: bool, on_disk: bool) -> None:
    """The holes between cached pages must never be sent."""
    site = await start(is_lent, on_disk)
    link, stored = site.link, site.stored(DATA)
    assert (await link.block(A, 200_000, 1000, CACHED_ONLY, **stored)).code == MISS
    assert (await link.block(A, 0, 1)).code == Status.NOT_FOUND
    assert await link.read(A, 200_000, 100_000, **stored) == DATA[200_000:300_000]
    await until(lambda: site.blocks.index.find(A))
    assert await link.read(A, 140_000, 200_000, CACHED_ONLY, **stored) == DATA[140_000:340_000]
    assert (await link.block(A, 140_000, 300_000, CACHED_ONLY, **stored)).code == MISS
    assert site.worker.metrics.value(counters.BYTES_READ_CACHE) == 200_000
    assert await link.read(A, 0, len(DATA), **stored) == DATA
    assert A in site.worker.committed
    assert await link.read(A, 0, len(DATA), CACHED_ONLY, **stored) == DATA


def files_of_uncached_ranges() -> list[Path]:
    found = []
    for descriptor in list(Path("/proc/self/fd").iterdir()):
        with suppress(OSError):
            found += [descriptor] if "uncached-range" in str(descriptor.readlink()) else []
    return found


@pytest.mark.parametrize(("is_lent", "is_admitted"), [(False, True), (True, True), (True, False)])
async def test_a_large_miss_is_neither_read_back_nor_relayed(
    start: Start, monkeypatch: pytest.MonkeyPatch, is_lent: bool, is_admitted: bool
) -> None:
    """Otherwise the main process limits how fast a worker fills its cache, whatever cores it has."""
    site, copied, read_back, hosted = await start(is_lent), [], [], []
    queue, response, serve = Link.queue, ReadFile.response, HostedRanges._serve
    monkeypatch.setattr(Link, "queue", lambda *frame: copied.extend(map(len, frame[3:4])) or queue(*frame))
    monkeypatch.setattr(ReadFile, "response", lambda *at, **how: read_back.append(at[2]) or response(*at, **how))
    monkeypatch.setattr(HostedRanges, "_serve", lambda *order: hosted.append(order[3].length) or serve(*order))
    monkeypatch.setattr(UfsBlocks, "is_bucket", lambda *_: asyncio.sleep(0, True))
    monkeypatch.setattr(site.blocks.store, "admits", lambda *_: is_admitted)
    assert await site.link.read(A, 7, len(LONG) - 7, **site.stored(LONG)) == LONG[7:]
    assert sum(read_back) <= PIECE_BYTES and sum(copied) < len(LONG) // 100
    assert (sum(hosted) >= len(LONG) - 7, A in site.worker.committed) == (is_lent, is_admitted)
    assert not files_of_uncached_ranges()


async def test_only_the_newest_large_blocks_keep_their_checksums(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    """They outlive their blocks, so a worker would grow with each one that it has ever served."""
    site, remember, remembered = await start(), CachedBlocks._remember, []
    monkeypatch.setattr(cached_blocks, "REMEMBERED_BYTES_MAX", 2 * len(LONG))
    monkeypatch.setattr(CachedBlocks, "_remember", lambda *of: remembered.append(of[0]._remembered) or remember(*of))
    for block in (A, B, C):
        await site.worker.new_blocks.put(block, LONG)
        assert await site.link.read(block, 0, len(LONG), CACHED_ONLY) == LONG
    assert [block for block, _ in remembered[-1]] == [B, C]


async def test_a_load_is_fetched_by_a_serving_process(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    site, serve, hosted = await start(), HostedRanges._serve, []
    monkeypatch.setattr(HostedRanges, "_serve", lambda *order: hosted.append(order[3].length) or serve(*order))
    block = pb.Block(block_id=A, length=len(LONG), ufs_path=site.stored(LONG)["ufs_path"], mountId=MOUNT_ID)
    request = pb.LoadRequest(blocks=[block], options=pb.UfsReadOptions(tag="", position_short=False))
    assert (await site.worker.unary("Load", request)).status == pb.SUCCESS
    assert hosted == [len(LONG)] and await site.link.read(A, 0, len(LONG), CACHED_ONLY) == LONG


async def test_a_reader_that_leaves_frees_its_uncached_ranges(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    site = await start()
    monkeypatch.setattr(UfsBlocks, "is_bucket", lambda *_: asyncio.sleep(0, True))
    monkeypatch.setattr(site.blocks.store, "admits", lambda *_: False)
    site.link.ask(A, 0, 2 * len(LONG), **site.stored(2 * LONG))
    await site.link.frame()
    await until(files_of_uncached_ranges)
    site.link.close()
    await until(lambda: not (files_of_uncached_ranges() or site.worker.reads.fetches.budget.used_bytes))


async def test_a_fetch_outlives_its_serving_process(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    site, copy = await start(), RangeCopy.copy
    (hosting,) = (task for task in asyncio.all_tasks() if task.get_name() == "ranges")

    async def ending(self: RangeCopy, file: ReadFile, position: int, *rest: Any) -> Any:
        if position and hosting.cancel():
            await asyncio.Event().wait()
        return await copy(self, file, position, *rest)

    monkeypatch.setattr(RangeCopy, "copy", ending)
    assert await site.link.read(A, 0, len(DATA), **site.stored(DATA)) == DATA
    assert hosting.done() and A in site.worker.committed


@everywhere
async def test_a_damaged_page_within_a_miss_is_fetched_again(start: Start, is_lent: bool, on_disk: bool) -> None:
    site = await start(is_lent, on_disk)
    stored = site.stored(DATA)
    await site.link.read(A, 0, 300_000, **stored)
    flip(site.worker.folder / ".partial" / f"{A}.pages", 150_000)
    assert not (await site.link.block(A, 0, 1_000_000, **stored)).is_intact
    assert await site.link.read(A, 0, 1_000_000, CHECKED, **stored) == DATA[:1_000_000]


async def test_a_path_gets_its_status_or_its_range(start: Start) -> None:
    site = await start(leases=Files())
    await site.worker.new_blocks.put(A, SMALL)
    alone, size = (LAST, b"status", b""), len(SMALL)
    for request, expected in {
        (b"/small", 0, 1 << 20, frames.ONLY_WHOLE): (LAST | HAS_RANGE, b"", SMALL),
        (b"/small", -10, 99, frames.WITH_STATUS): (LAST | HAS_RANGE, b"status", SMALL[-10:]),
        (b"/small", 1, 2, frames.WITH_STATUS, 7): (LAST | HAS_RANGE, b"", SMALL[1:3]),
        (b"/small", size + 1, 5): (LAST | HAS_RANGE, b"", b""),
        (b"/empty", 0, 5, frames.ONLY_WHOLE): (LAST | HAS_RANGE, b"", b""),
        (b"/small", 0, 0): alone,
        (b"/small", 0, 10, frames.ONLY_WHOLE): alone,
        (b"/two", size - 1, 2): alone,
        (b"/two", size, 2): alone,
    }.items():
        assert await site.link.path(*request) == (frames.OK, *expected, True), request
    assert (await site.link.path(b"/other", 0, 1)).code == MISS
    await site.worker.new_blocks.put(B, DATA[size : 2 * size])
    assert (await site.link.path(b"/two", size + 3, 2)).data == DATA[size + 3 : size + 5]


@pytest.mark.parametrize("damaged_at", [20_001, 40_000, 69_999])
async def test_damage_reaches_the_reader_as_a_mismatch(start: Start, damaged_at: int) -> None:
    """A checksum that the worker computes for a cut piece must not vouch for damaged bytes."""
    site = await start()
    await site.worker.new_blocks.put(A, SMALL)
    flip(site.worker.folder / str(A), damaged_at)
    assert not (await site.link.block(A, 20_000, 50_000, CACHED_ONLY)).is_intact

    async def mend(block_id: int, begin: int, end: int) -> None:
        (site.worker.folder / str(A)).write_bytes(SMALL)

    assert (await site.link.block(A, 20_000, 50_000, CHECKED)).code == Status.DATA_LOSS
    site.worker.cluster.mend = mend
    assert await site.link.read(A, 20_000, 50_000, CACHED_ONLY | CHECKED) == SMALL[20_000:70_000]


@everywhere
async def test_blocks_that_are_cut_or_lack_checksums(start: Start, is_lent: bool, on_disk: bool) -> None:
    site = await start(is_lent, on_disk)
    for block in (A, B):
        await site.worker.new_blocks.put(block, SMALL)
    os.truncate(site.worker.folder / str(A), 50_000)
    assert await site.link.read(A, 0, len(SMALL), **site.stored(SMALL)) == SMALL
    site.blocks.files.remove(site.blocks.store.locations[0], B)
    (site.worker.folder / str(B)).write_bytes(SMALL)
    assert await site.link.read(B, 5, 90_000, CACHED_ONLY) == SMALL[5:90_005]


@everywhere
async def test_a_block_is_not_served_after_the_store_has_dropped_it(start: Start, is_lent: bool, on_disk: bool) -> None:
    """Its file may still exist, or be that of a new copy with other bytes."""
    site = await start(is_lent, on_disk)
    for content in (DATA * 2, DATA[::-1] * 2):
        await site.worker.new_blocks.put(A, content)
        assert await site.link.read(A, 0, 10, CACHED_ONLY) == content[:10]
        assert await site.link.read(A, len(content) - 10, 10, CACHED_ONLY) == content[-10:]
        site.blocks.store.remove(A)
        assert (await site.link.block(A, 0, 10, CACHED_ONLY)).code == MISS
    await until(
        lambda: (
            not any(f"{site.worker.folder}/{A}" in os.path.realpath(each) for each in Path("/proc/self/fd").iterdir())
        )
    )
    assert f"{site.worker.folder}/{A}" not in Path("/proc/self/maps").read_text()
    await site.worker.new_blocks.put(B, SMALL)
    await site.blocks.lose(site.blocks.store.locations[0], "it hangs")
    assert (await site.link.block(B, 0, 10, CACHED_ONLY)).code == MISS


# --- costs ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("on_disk", "calls_max"), [(False, 17), (True, 20)])
async def test_a_hit_takes_few_calls_and_nothing_else(
    start: Start, monkeypatch: pytest.MonkeyPatch, on_disk: bool, calls_max: int
) -> None:
    """A task, a thread or a message to the main process would each cost more than the whole hit, even the first."""
    monkeypatch.setattr(hit_log, "IDLE_S", 3600)
    monkeypatch.setattr(read_port, "SWEEP_S", 3600)
    site, calls = await start(on_disk=on_disk, leases=Files()), list[str]()
    await site.worker.new_blocks.put(A, SMALL)
    await site.link.block(B, 0, 10, CACHED_ONLY)  # the user and the subject are known, but the block is new
    try:
        os.getxattr(site.worker.folder / str(A), ATTRIBUTE)
        os.close(system_calls.open_unnoticed(str(site.worker.folder / str(A)), os.O_RDONLY, may_wait=not on_disk))
    except OSError:
        pytest.skip("this kernel or file system needs further calls")
    with monkeypatch.context() as patch:
        for owner, name in ((Link, "queue"), (Disk, "transfer"), (read_port.ReadLink, "_begin_task")):
            patch.delattr(owner, name)

        def note(frame: Any, event: str, argument: object) -> None:
            caller = frame
            while event == "call" and caller is not None:
                if caller.f_code is read_port.ReadLink._receive.__code__:
                    calls.append(frame.f_code.co_qualname)
                caller = caller.f_back

        for hit in (site.link.path(b"/small", 0, 30_000), site.link.block(A, 0, 30_000, CACHED_ONLY)):
            calls.clear()
            gc.collect()  # the callbacks and finalizers of a collection would count as calls
            sys.setprofile(note)
            try:
                assert (await hit).data == SMALL[:30_000]
            finally:
                sys.setprofile(None)
            assert 0 < len(calls) <= calls_max, " ".join(calls)


def drop_from_memory(site: Site, block: int) -> None:
    if site.blocks.disk(site.blocks.store.locations[0]).is_in_memory:
        pytest.skip("the temporary folder is not on a disk")
    with (site.worker.folder / str(block)).open("rb") as file:
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@pytest.mark.parametrize("has_checksums", [True, False], ids=["read", "opened and read"])
async def test_a_hit_from_the_disk_takes_one_request_and_one_step_of_a_thread(
    start: Start, monkeypatch: pytest.MonkeyPatch, has_checksums: bool
) -> None:
    """It took a second request and a task, in every data set that is larger than memory."""
    monkeypatch.setattr(disk_hits, "DISK_WAIT_S", 60)
    site, steps, transfer = await start(on_disk=True, leases=Files()), [], Disk.transfer_then
    await site.worker.new_blocks.put(A, SMALL)
    with monkeypatch.context() as patch:
        patch.delattr(read_port.ReadLink, "_begin_task")
        patch.setattr(Disk, "transfer_then", lambda *arguments: steps.append(transfer(*arguments)))
        for hit in (site.link.path(b"/small", 5, 30_000), site.link.block(A, 5, 30_000, CACHED_ONLY)):
            drop_from_memory(site, A)
            if not has_checksums:
                site.worker.hits.replies._cached.forget(A)
            assert (await hit).data == SMALL[5:30_005]
    assert len(steps) == 2 and site.worker.metrics.value(counters.BYTES_READ_CACHE) == 60_000


async def test_a_hanging_disk_delays_no_other_reader(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    site = await start(on_disk=True, leases=Files())
    for block in (A, B):
        await site.worker.new_blocks.put(block, SMALL)
        await site.link.read(block, 0, 1)
    drop_from_memory(site, A)
    hangs, answers, pread = threading.Event(), threading.Event(), os.pread

    def hanging(descriptor: int, length: int, offset: int) -> bytes:
        if Path(f"/proc/self/fd/{descriptor}").readlink().name == str(A):
            hangs.set()
            assert answers.wait(20)
        return pread(descriptor, length, offset)

    monkeypatch.setattr(os, "pread", hanging)
    assert not (await site.link.path(b"/small", 0, len(SMALL))).marks & HAS_RANGE
    cold = asyncio.create_task(site.link.read(A, 3, 90_000, CACHED_ONLY))
    await until(hangs.is_set)
    assert await (await site.connect()).read(B, 0, len(SMALL)) == SMALL
    answers.set()
    assert await cold == SMALL[3:90_003]


# --- bookkeeping ----------------------------------------------------------------------------------------------------


async def test_an_eviction_sees_the_hits_before_it(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(hit_log, "IDLE_S", 3600)
    site = await start(capacity=2 * len(SMALL))
    site.blocks.store.policy.is_lru = True
    for block in (A, B):
        await site.worker.new_blocks.put(block, SMALL)
    await site.link.read(A, 0, len(SMALL))
    await site.worker.new_blocks.put(C, SMALL)
    assert {block.block_id for block in site.blocks.store.blocks()} == {A, C}


async def test_no_hit_is_lost_while_the_main_process_is_behind(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    """The ring is so small here that it fills, and wraps many times."""
    for name, value in {"IDLE_S": 3600, "RING_BYTES": 512, "UNREAD_BYTES_MAX": 200}.items():
        monkeypatch.setattr(hit_log, name, value)
    site = await start()
    await site.worker.new_blocks.put(A, SMALL)
    for offset in range(100):
        assert await site.link.read(A, offset, 10, CACHED_ONLY) == SMALL[offset : offset + 10]
    assert site.worker.metrics.value(counters.BYTES_READ_CACHE) == 1000


@everywhere
async def test_a_resting_reply_keeps_its_block_until_it_ends(start: Start, is_lent: bool, on_disk: bool) -> None:
    """If it were evicted, its open file would hold space that the quota has given to another block."""
    site = await start(is_lent, on_disk, capacity=len(LONG))
    first = await site.rest_in_long_reply()
    with pytest.raises(OutOfSpace, match=f"{len(LONG)} are being read"):
        await site.worker.new_blocks.put(B, SMALL)
    assert site.worker.metrics.active_reads == 1
    removing = asyncio.create_task(site.blocks.remove(A))
    assert first + (await site.link.reply()).data == LONG
    assert await removing


@pytest.mark.parametrize("flags", [0, CHECKED])
async def test_a_reply_can_be_stopped_or_left(start: Start, flags: int) -> None:
    site = await start()
    await site.worker.new_blocks.put(A, LONG)
    site.link.ask(A, 0, len(LONG), flags)
    site.link.writer.write(frames.request(frames.STOP))
    sent = (await site.link.reply()).data
    assert len(sent) < len(LONG) and LONG.startswith(sent)
    await until(lambda: site.worker.metrics.value(counters.BYTES_READ_REMOTE) == len(sent))
    site.link.writer.write(
        frames.request(frames.STOP)
    )  # it has crossed the last frame, and must not end the next reply
    assert await site.link.read(A, 0, len(DATA), flags) == DATA
    site.link.ask(A, 0, len(LONG), flags)
    await site.link.frame()
    site.link.close()
    assert await site.blocks.remove(A, 30)


# --- access ---------------------------------------------------------------------------------------------------------


async def test_a_link_needs_the_secret_and_a_login_and_ends_with_it(start: Start) -> None:
    site = await start()
    await site.rest_in_long_reply()
    channel_id = site.worker.channel.channel_id
    for greeting in ((channel_id, b"guessed"), ("unknown", site.offer.secret), None):
        link = await site.connect(greets=False)
        reply = await (link.greet(*greeting) if greeting else link.block(A, 0, 10))
        assert reply.code == Status.UNAUTHENTICATED
        await link.until_closed()
    link = await site.connect(greets=False)
    link.writer.write(frames.request(frames.GREETING) + frames.request(frames.BLOCK, 0, A, 0, 100))
    assert LONG[:100] not in await link.reader.read()
    site.worker.server.registry.forget(channel_id)
    with pytest.raises((asyncio.IncompleteReadError, ConnectionError)):
        await site.link.reply()


@pytest.mark.parametrize("is_lent", [False, True])
async def test_a_right_is_for_one_file_and_ends(start: Start, is_lent: bool) -> None:
    site = await start(is_lent, guard=(guard := Permissions(3600)))
    for block in (A, B, C):
        await site.worker.new_blocks.put(block, SMALL)
    await site.link.read(A, 0, 10)
    guard.valid_s = 0
    await site.link.read(B, 0, 10)
    guard.refusal = AccessDenied("no")
    assert await site.link.read(A, 0, 10) == SMALL[:10]
    for block in (B, C, block_id(4, 0)):
        for flags in (0, CACHED_ONLY, CHECKED):
            assert (await site.link.block(block, 0, 10, flags)).code == Status.PERMISSION_DENIED


@pytest.mark.parametrize(
    ("refusal", "code"), [(AccessDenied, Status.PERMISSION_DENIED), (BlockDoesNotExist, Status.OK)]
)
async def test_a_long_reply_ends_with_its_right_but_outlasts_its_file(
    start: Start, monkeypatch: pytest.MonkeyPatch, refusal: type[AlluxioError], code: Status
) -> None:
    monkeypatch.setattr(replies, "RECHECK_S", 0)
    site = await start(guard=(guard := Permissions(0)))
    first = await site.rest_in_long_reply()
    guard.refusal = refusal("no")
    reply = await site.link.reply()
    assert (reply.code, first + reply.data == LONG) == (code, code is Status.OK)


async def test_tls_demands_a_certificate_and_bounds_its_memory(start: Start, tmp_path: Path) -> None:
    """Encrypted frames wait in memory, unlike those that are sent from a file."""
    authority = Authority(tmp_path)
    conf = conf_of(authority.issue("node", "127.0.0.1").properties(mutual=True), role="worker")
    site = await start(options=ServerOptions(tls=Tls.of_server(conf, "127.0.0.1"), is_fair=True))
    first, budget = await site.rest_in_long_reply(), site.worker.server.budget
    await until(lambda: budget.reply_bytes)
    assert budget.reply_bytes < 2 * frames.DATA_BYTES_MAX
    assert first + (await site.link.reply()).data == LONG
    assert await site.link.read(A, 7, 70_000, CACHED_ONLY) == LONG[7:70_007]
    assert budget.reply_bytes == 0
    for context in (None, ssl.create_default_context(cafile=authority.file)):
        with (
            pytest.raises((asyncio.IncompleteReadError, ConnectionError, ssl.SSLError)),
            closing(await RawLink.connect(site.offer.port, context)) as link,
        ):
            await link.greet(site.worker.channel.channel_id, site.offer.secret)


# --- limits ---------------------------------------------------------------------------------------------------------


async def test_bad_requests_are_refused(start: Start) -> None:
    site = await start()
    await site.worker.new_blocks.put(A, SMALL)
    for request in ((-1, 0, 1), (A, -1, 1), (A, 0, 0), (A, 5, -1)):
        assert (await site.link.block(*request)).code == Status.INVALID_ARGUMENT
    site.link.writer.write(frames.request(frames.BLOCK, 0, A, 0, 1, b"\xff"))
    assert b"not a ReadRequest" in (await site.link.reply()).text
    assert await site.link.read(A, 2**63 - 1, 2**63 - 1) == b""
    for byte in frames.request(frames.BLOCK, 0, A, 0, 3, name=b"slow"):
        site.link.writer.write(bytes([byte]))
        await asyncio.sleep(0)
    assert (await site.link.reply()).data == SMALL[:3]
    for kind, subject_bytes, words in ((9, 0, b"kind 9"), (frames.GREETING, 0, b"kind 0"), (1, 1 << 30, b"limits")):
        link = await site.connect()
        link.writer.write(frames.REQUEST.pack(kind, 0, 0, subject_bytes, 0, 0, 0))
        assert words in (await link.reply()).text
        await link.until_closed()


@pytest.mark.parametrize("content", [SMALL, DATA], ids=["at once", "by a task"])
async def test_an_error_after_the_last_frame_is_no_second_reply(
    start: Start, content: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    """From then on each read would get the bytes of the one before it, with valid checksums."""

    def fail(_: object, block: CachedBlock) -> None:
        block.close()
        raise OSError(errno.EIO, "The file cannot be closed")

    site = await start()
    await site.worker.new_blocks.put(A, content)
    with monkeypatch.context() as patch:
        patch.setattr(CachedBlocks, "release", fail)
        patch.setattr(CachedBlocks, "close", fail)
        await site.link.read(A, 0, len(content))
    assert await site.link.read(A, 5, 10) == content[5:15]


async def test_requests_do_not_pile_up_behind_a_reply(start: Start) -> None:
    site = await start()
    await site.rest_in_long_reply()
    site.link.writer.write(frames.request(frames.BLOCK, 0, A, 0, 1) * 5000)
    await until(lambda: not site.port.links)


async def test_idle_links_make_room_and_busy_ones_do_not(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(read_port, "LINKS_MAX", 1)
    site = await start()
    idle, site.link = site.link, await site.connect()
    await idle.until_closed()
    first = await site.rest_in_long_reply()
    further = await site.connect(greets=False)
    assert (await further.greet(site.worker.channel.channel_id, site.offer.secret)).code == Status.UNAVAILABLE
    assert first + (await site.link.reply()).data == LONG


async def test_a_full_direct_port_still_takes_read_links(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    """A job has more processes than that port has places."""
    monkeypatch.setattr(direct_port, "LINKS_MAX", 1)
    site = await start(options=ServerOptions())
    await site.worker.new_blocks.put(A, SMALL)
    greeting = sasl_pb2.SaslMessage(clientId=site.worker.channel.channel_id, directSecret=site.offer.secret)
    async with AsyncExitStack() as ending:
        for status in (Status.OK, Status.UNAVAILABLE):
            reader, writer = await asyncio.open_connection("127.0.0.1", site.offer.port)
            ending.callback(writer.close)
            writer.write(call_frames.PREFACE + call_frames.frame(0, call_frames.GREETING, greeting.SerializeToString()))
            assert (await call_frames.FRAMING.read(reader.readexactly, 1000))[1] == status
        assert await (await site.connect()).read(A, 0, 10) == SMALL[:10]


async def test_a_user_with_many_requests_lets_another_in(start: Start) -> None:
    site = await start()
    await site.worker.new_blocks.put(A, SMALL)
    site.worker.server.registry.register("other", Identity("bob", "bob"), 0)
    other = await site.connect(greets=False)
    await other.greet("other", site.offer.secret)
    await other.read(A, 0, 1)
    users, answer = list[str](), site.port.answer
    site.port.answer = lambda link, *request: users.append(link.identity.user) or answer(link, *request)  # type: ignore[func-returns-value]
    site.link.writer.write(frames.request(frames.BLOCK, 0, A, 1, 1) * 500)
    await site.link.reply()
    await other.read(A, 0, 1)
    await until(lambda: len(users) == 501)
    assert users[-1] == "tester"


async def test_silent_and_stuck_clients_are_disconnected(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(read_port, "SWEEP_S", 0.01)
    site = await start()
    await site.rest_in_long_reply()
    monkeypatch.setattr(read_port, "GREETING_TIMEOUT_S", 0)
    await (await site.connect(greets=False)).until_closed()
    assert site.port.links
    monkeypatch.setattr(site.port, "_idle_s", 0)
    assert await site.blocks.remove(A, 30)


async def test_a_reader_that_rests_on_evicted_pages_is_disconnected(
    start: Start, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(read_port, "SWEEP_S", 0.01)
    site = await start()
    stored = site.stored(LONG)
    await site.link.read(A, 0, 11 << 20, **stored)
    await until(lambda: site.blocks.index.find(A))
    site.link.ask(A, 0, 11 << 20, CACHED_ONLY, **stored)
    assert (await site.link.frame()).data
    assert await site.blocks.remove(A, 30)
    await until(lambda: not site.port.links)


async def test_a_stopping_worker_finishes_its_replies(start: Start) -> None:
    site = await start()
    first, idle = await site.rest_in_long_reply(), await site.connect()
    stopping = asyncio.create_task(site.worker.server.stop(30))
    await idle.until_closed()
    assert first + (await site.link.reply()).data == LONG
    await stopping
