"""A worker never serves, copies or stores a damaged byte, and mends it where another copy exists."""

from __future__ import annotations

import asyncio
import errno
import os
import random
import re
import tarfile
from collections.abc import AsyncIterator
from contextlib import AsyncExitStack, closing, suppress
from itertools import combinations
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.client.read.block_reader import (
    LocalBlockReader,
    ReadRange,
    UfsBlock,
)
from pyalluxio.client.write.block_writer import (
    LocalBlockWriter,
    RemoteWriter,
    Space,
    WriteLimits,
    block_command,
    put_block,
    put_file,
    ufs_file_command,
)
from pyalluxio.errors import DataLoss, NotFound, Unavailable
from pyalluxio.ids import BlockId
from pyalluxio.wire.blocks import frames
from pyalluxio.wire.blocks.buffers import HUGE_PAGES_FROM_BYTES, blank
from pyalluxio.wire.blocks.checksums import ATTRIBUTE, FOLDER, PIECE_BYTES, SPAN_BYTES, Checksums, Mismatch
from pyalluxio.wire.client.channel import Stream
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.gen import file_system_master_pb2
from pyalluxio.wire.gen.small_block_pb2 import PutBlockRequest
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk import scrub
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.new_blocks import new_session
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.rpc.mending import Mender
from pyalluxio.worker.rpc.short_circuit import STREAMED_S, Glances
from pyalluxio.worker.store import DirectorySpec
from pyalluxio.worker.ufs.known_files import KnownFiles
from pyalluxio.worker.ufs.ufs_blocks import UfsBlocks
from pyalluxio.worker.uploads.transfer import LocalTransfer
from pyalluxio.worker.uploads.upload import Upload
from tests.support import archives
from tests.support.scale import rounds
from tests.support.waiting import until
from tests.support.worker.damage import flip
from tests.support.worker.harness import MOUNT_ID, WorkerUnderTest, running_worker
from tests.support.worker.local_blocks import adding_to
from tests.support.worker.ranges import read_range

A, B = BlockId(1 << 24), BlockId(2 << 24)
CONTENT = random.Random(43).randbytes(5 * SPAN_BYTES + 1234)
LIMITS = WriteLimits(chunk_bytes=100_000, data_timeout_s=30, close_timeout_s=30)


def counts(worker: WorkerUnderTest) -> tuple[int, int]:
    return worker.metrics.value(counters.PIECES_DAMAGED), worker.metrics.value(counters.PIECES_MENDED)


def lose_checksums(worker: WorkerUnderTest) -> None:
    os.setxattr(worker.folder / str(A), ATTRIBUTE, b"")
    worker.blocks.index.keep_checksums(A, worker.blocks.index.find(A), None)  # as after a restart


class Workers:
    """Workers that each have block A, and a master's knowledge of its file."""

    def __init__(self, folder: Path, held: AsyncExitStack) -> None:
        self._folder, self._held = folder, held
        self.info = file_system_master_pb2.FileInfo(
            path="/file", ufsPath=f"{folder}/ufs/file", mountId=MOUNT_ID, blockSizeBytes=len(CONTENT)
        )
        self.places = self.info.fileBlockInfos.add().blockInfo
        self.places.blockId, self.places.length = A, len(CONTENT)

    async def add(self, *, is_lent: bool = False, has_block: bool = True) -> WorkerUnderTest:
        number = len(self.places.locations)
        worker = await self._held.enter_async_context(running_worker(self._folder, name=f"{number}", is_lent=is_lent))
        address = self.places.locations.add(workerId=number).workerAddress
        address.host, address.dataPort = "127.0.0.1", worker.server.port

        async def file_info(file_id: int) -> Any:
            return self.info

        worker.cluster.mend = Mender(
            worker.blocks,
            UfsBlocks(worker.caching._mounts, KnownFiles(worker.files)),
            file_info,
            worker.metrics,
            worker.caching._channels,
            lambda place: place.workerId == number,
        ).mend
        if has_block:
            await worker.write_block(A, CONTENT, chunk=70_001)
        return worker

    def persist(self, content: bytes = CONTENT) -> None:
        Path(self.info.ufsPath).write_bytes(content)
        self.info.persistenceState = "PERSISTED"


@pytest.fixture
async def workers(tmp_path: Path) -> AsyncIterator[Workers]:
    async with AsyncExitStack() as held:
        yield Workers(tmp_path, held)


@pytest.mark.parametrize("seed", range(3))
def test_exactly_the_reads_of_a_damaged_piece_fail(tmp_path: Path, seed: int) -> None:
    """Writers and readers cut a block at any byte, so no boundary may hide damage or invent it."""
    chance, path, checksums = random.Random(seed), tmp_path / "block", Checksums()
    while (start := checksums.length_bytes) < len(CONTENT):
        checksums.append(CONTENT[start : start + chance.choice((0, 1, PIECE_BYTES, chance.randrange(2 * SPAN_BYTES)))])
    backwards = Checksums(len(CONTENT))
    for start in reversed(range(0, len(CONTENT), SPAN_BYTES)):
        backwards.put(start, CONTENT[start : start + SPAN_BYTES])
    assert backwards.record() == checksums.record()
    path.write_bytes(CONTENT)
    flip(path, damaged := (len(CONTENT) - 1, SPAN_BYTES, chance.randrange(len(CONTENT)))[seed])
    first = damaged - damaged % PIECE_BYTES
    edges = [0, len(CONTENT), first, min(first + PIECE_BYTES, len(CONTENT)), SPAN_BYTES, 3 * SPAN_BYTES]
    with path.open("rb") as file:
        for _ in range(200):
            begin, end = sorted(chance.choice([*edges, *chance.sample(range(len(CONTENT)), 6)]) for _ in range(2))
            view = memoryview(bytearray(end - begin))
            if begin < end and begin < first + PIECE_BYTES and first < end:
                with pytest.raises(Mismatch):
                    checksums.pread(file.fileno(), end - begin, begin)
                with pytest.raises(Mismatch):
                    checksums.pread_into(file.fileno(), view, begin)
            else:
                assert checksums.pread(file.fileno(), end - begin, begin) == CONTENT[begin:end]
                assert checksums.pread_into(file.fileno(), view, begin) == len(view)
                assert view == CONTENT[begin:end]


@pytest.mark.parametrize("is_lent", [False, True])
async def test_readers_do_not_notice_damage_that_the_storage_can_mend(workers: Workers, is_lent: bool) -> None:
    """Streams, positioned reads and summed ranges each have their own way to the file; no whole block is fetched."""
    worker = await workers.add(is_lent=is_lent)
    workers.persist()
    path = worker.folder / str(A)
    for offset in (5, 3 * SPAN_BYTES):
        flip(path, offset)
    assert await worker.read_block(A, 0, len(CONTENT)) == CONTENT
    flip(path, 200_000)
    assert await worker.read_block(A, 199_000, 4096) == CONTENT[199_000:203_096]
    flip(path, 300_000)
    assert await read_range(worker.channel, ReadRange(A, 299_999, 2)) == CONTENT[299_999:300_001]
    assert path.read_bytes() == CONTENT
    assert counts(worker) == (4, 4)
    first_two_bytes = 3 * SPAN_BYTES + PIECE_BYTES  # one step of a read found both, so one request fetched them
    assert worker.metrics.value(counters.BYTES_READ_PER_UFS, str(worker.ufs)) == first_two_bytes + 2 * PIECE_BYTES


async def test_two_damaged_replicas_mend_each_other(workers: Workers) -> None:
    """Deleting each replica because the other one exists would lose the block."""
    one, other = await workers.add(), await workers.add(is_lent=True)
    for worker, pieces in ((one, (0, 2)), (other, (1, 3))):
        for piece in pieces:
            flip(worker.folder / str(A), piece * PIECE_BYTES)
    assert await one.read_block(A, 0, len(CONTENT)) == CONTENT
    assert await other.read_block(A, 0, len(CONTENT)) == CONTENT
    assert counts(one) == counts(other) == (2, 2)


@pytest.mark.filterwarnings("error:(?s).*Existing exports of data")  # which Python 3.13 would print in the log
async def test_damage_without_a_good_copy_is_an_error_and_the_block_stays(workers: Workers) -> None:
    """Both replicas have the same bad piece. The rest can be saved, and nothing passes the piece on."""
    one, other, empty = await workers.add(), await workers.add(), await workers.add(has_block=False)
    for worker in (one, other):
        flip(worker.folder / str(A), SPAN_BYTES)
    with pytest.raises(DataLoss, match=f"Block {A} of /file is damaged: the piece at byte {SPAN_BYTES} "):
        await one.read_block(A, 0, len(CONTENT))
    transfer = LocalTransfer(None, None, None)
    transfer.write = lambda data: pytest.fail("damaged bytes would be stored")
    with pytest.raises(DataLoss):
        await Upload(one.new_blocks.readers, None, transfer).append_block(A)
    with pytest.raises(DataLoss):
        request = pb.CacheRequest(block_id=A, length=len(CONTENT), source_host="127.0.0.1", source_port=one.server.port)
        await empty.unary("Cache", request)
    assert not empty.committed
    assert await one.read_block(A, 0, SPAN_BYTES) == CONTENT[:SPAN_BYTES]
    assert counts(one) == (1, 0), "one piece is counted once"


async def may_open_file(worker: WorkerUnderTest) -> bool:
    """Clients on the worker's host ask like this, and use a stream only after NOT_FOUND."""
    try:

        async def open_file(stream: Any, reply: Any) -> LocalBlockReader:
            return LocalBlockReader(stream, reply.path, A, lambda _: None)

        reader = await LocalBlockReader.open(worker.channel, A, False, b"", 30, open_file)
    except NotFound:
        return False
    await reader.close()
    return True


async def test_a_block_is_verified_each_time_that_an_official_client_opens_it(workers: Workers) -> None:
    """It reads the file itself, and got the damage until the next scrub."""
    worker = await workers.add()

    async def read_like_java() -> bytes:
        stream = await worker.stream("OpenLocalBlock")
        await stream.write(pb.OpenLocalBlockRequest(block_id=A))
        data = Path((await stream.read()).path).read_bytes()
        await stream.done_writing()
        assert await stream.read() is None
        return data

    assert await read_like_java() == CONTENT
    flip(worker.folder / str(A), 999)
    with pytest.raises(NotFound, match="is damaged"):
        await read_like_java()
    workers.persist()
    assert await worker.read_block(A, 0, len(CONTENT)) == CONTENT
    flip(worker.folder / str(A), 999)
    assert await read_like_java() == CONTENT


def test_a_reader_that_jumps_between_blocks_does_not_have_them_verified() -> None:
    """Each of its small reads would cost as much as a whole block. A footer and then a scan stay local."""
    glances = Glances()
    for open_s, is_worth_it in ((0.001, True), (0.1, True), (0.001, True), (0.001, False)):
        glances.note_closed(A, 64 << 20, open_s, 100)
        assert glances.is_worth_verifying(A, 100) == is_worth_it
    assert glances.is_worth_verifying(A, 100 + STREAMED_S)


async def test_the_file_of_a_block_with_known_damage_is_not_handed_out(workers: Workers) -> None:
    """The scrub found the damage and could not mend it, and official clients on the host still read the bytes."""
    worker = await workers.add()
    for offset in (5, 3 * SPAN_BYTES):
        flip(worker.folder / str(A), offset)
    with pytest.raises(DataLoss):
        await scrub.scrub(worker.new_blocks.readers, worker.metrics, A)
    assert not await may_open_file(worker)
    workers.persist()
    assert await worker.read_block(A, 0, 10) == CONTENT[:10]
    assert not await may_open_file(worker), "one piece is left"
    assert await worker.read_block(A, 0, len(CONTENT)) == CONTENT
    assert await may_open_file(worker)

    workers.info.persistenceState = "NOT_PERSISTED"
    flip(worker.folder / str(A), 5)
    with pytest.raises(DataLoss):
        await worker.read_block(A, 0, 10)
    await until(lambda: not worker.metrics.active_reads)
    await worker.blocks.remove(A)
    await worker.write_block(A, CONTENT)
    assert await may_open_file(worker), "this is another copy"


@pytest.mark.parametrize("is_lent", [False, True])
async def test_an_only_copy_whose_file_is_cut_keeps_its_other_pieces(workers: Workers, is_lent: bool) -> None:
    """The scrub deleted all of it for a few missing bytes, and reported nothing."""
    worker = await workers.add(is_lent=is_lent)
    worker.blocks.keep(A)
    os.truncate(path := worker.folder / str(A), 4 * SPAN_BYTES + 7)
    assert not await may_open_file(worker)
    with pytest.raises(DataLoss, match=f"the piece at byte {4 * SPAN_BYTES} "):
        await scrub.scrub(worker.new_blocks.readers, worker.metrics, A)
    assert await worker.read_block(A, 0, 4 * SPAN_BYTES) == CONTENT[: 4 * SPAN_BYTES]
    await workers.add()
    assert await worker.read_block(A, len(CONTENT) - 5, 5) == CONTENT[-5:]
    assert not await may_open_file(worker), "the file has its length again, but a hole"
    assert (await scrub.scrub(worker.new_blocks.readers, worker.metrics, A)).is_mended
    assert path.read_bytes() == CONTENT
    assert await may_open_file(worker)
    assert counts(worker) == (9, 9)


async def test_damage_at_the_end_and_inside_of_one_read_is_mended(workers: Workers) -> None:
    """The ends of a large read are verified by themselves; the damage inside then looked like a failed mending."""
    worker = await workers.add()
    workers.persist()
    for offset in (SPAN_BYTES, 2 * SPAN_BYTES + 1):
        flip(worker.folder / str(A), offset)
    reader = await worker.new_blocks.readers.open(A)
    assert reader is not None
    with closing(reader):
        assert await reader.read(5, 2 * SPAN_BYTES) == CONTENT[5:][: 2 * SPAN_BYTES]


async def test_a_copy_whose_checksums_are_lost_gives_way_only_to_a_sound_one(workers: Workers) -> None:
    """No bytes can mend it. If it stayed, it would count as a replica, and a persist could choose it for ever."""
    one, other = await workers.add(), await workers.add()
    for worker in (one, other):
        lose_checksums(worker)
    assert not await may_open_file(one)
    with pytest.raises(NotFound):
        await one.new_blocks.link(new_session(), B, A, len(CONTENT))
    with pytest.raises(DataLoss):
        await one.read_block(A, 0, 10)
    await workers.add()
    with pytest.raises(Unavailable, match="is deleted"):
        await one.read_block(A, 0, 10)
    await until(lambda: one.blocks.store.committed(A) is None)


@pytest.mark.parametrize("seed", range(rounds("SEEDS", 36, 200)))
async def test_no_order_of_reads_loses_what_a_power_cut_has_left(workers: Workers, seed: int) -> None:
    """Each replica may lack its checksums and some of its bytes. Together they may still have the whole block."""
    chance = random.Random(seed)
    replicas = [await workers.add() for _ in range(chance.choice((2, 3, 3)))]
    sound, bare = chance.choice(replicas), None  # the first keeps its checksums
    for start in range(0, len(CONTENT), SPAN_BYTES):
        for worker in chance.sample(replicas, chance.randrange(len(replicas))):
            flip(worker.folder / str(A), start + chance.randrange(1000))
    for worker in replicas:
        if worker is not sound and (fate := chance.random()) < 0.9:
            lose_checksums(worker)
            if fate > 0.6 and not bare:  # as a block of an older worker, which nothing verifies
                os.removexattr((bare := worker).folder / str(A), ATTRIBUTE)
    if chance.random() < 0.5:  # a copy that was cut, and then got checksums for what it has
        await (await workers.add(has_block=False)).write_block(A, CONTENT[: chance.randrange(1, len(CONTENT))])

    async def read(worker: WorkerUnderTest) -> None:
        start = chance.randrange(len(CONTENT) - 10)
        with suppress(DataLoss, NotFound, Unavailable):
            assert await worker.read_block(A, start, 10) == CONTENT[start : start + 10] or worker is bare

    for _ in range(4):
        await asyncio.gather(*map(read, chance.choices(replicas, k=chance.randint(1, 3))))
    assert await sound.read_block(A, 0, len(CONTENT)) == CONTENT


async def test_a_copy_that_the_storage_contradicts_is_deleted(workers: Workers) -> None:
    """Its checksums were computed from bad bytes, so no source can ever match them."""
    worker = await workers.add()
    workers.persist(stored := bytes(len(CONTENT)))
    flip(worker.folder / str(A), 0)
    with pytest.raises(Unavailable, match="is deleted"):
        await worker.read_block(A, 0, 10)
    await until(lambda: worker.blocks.store.committed(A) is None)
    assert await worker.read_block(A, 0, 10, ufs_path=workers.info.ufsPath, block_size=len(stored)) == stored[:10]


@pytest.mark.parametrize("is_lent", [False, True])
async def test_bytes_that_change_on_their_way_are_refused(
    workers: Workers, monkeypatch: pytest.MonkeyPatch, is_lent: bool
) -> None:
    """A worker that computed its checksums from them would defend the damage for ever."""
    worker, source = await workers.add(is_lent=is_lent, has_block=False), await workers.add()
    write = Stream.write
    monkeypatch.setattr(Stream, "write", lambda self, message, tail=b"": write(self, message, bytes(tail)[::-1]))
    stored = ufs_file_command(ufs_path=f"{worker.ufs}/new", mount_id=MOUNT_ID, owner="", group="", mode=0o644)
    for command in (block_command(A, tier=0, medium="", pin=False, space=Space(100)), stored):
        writer = await RemoteWriter.open(worker.channel, command, LIMITS)
        await writer.write(memoryview(CONTENT))
        with pytest.raises(Unavailable, match="damaged on their way"):
            await writer.close()

    unary = worker.channel.unary

    async def damaging(rpc: Any, request: Any, timeout_s: float) -> Any:
        request.data = request.data[::-1]
        return await unary(rpc, request, timeout_s)

    with monkeypatch.context() as patched:
        patched.setattr(worker.channel, "unary", damaging)
        with pytest.raises(Unavailable, match="damaged on their way"):
            await put_block(worker.channel, PutBlockRequest(id=A), b"small", LIMITS)
        with pytest.raises(Unavailable, match="damaged on their way"):
            await put_file(worker.channel, stored, b"small", LIMITS)

    read = type(await worker.stream("ReadBlock")).read

    async def damaging_chunks(stream: Any) -> Any:
        if (response := await read(stream)) is not None and response.HasField("chunk"):
            response.chunk.data = response.chunk.data[::-1]
        return response

    monkeypatch.setattr("pyalluxio.wire.client.channel.Stream.read", damaging_chunks)
    request = pb.CacheRequest(block_id=A, length=len(CONTENT), source_host="127.0.0.1", source_port=source.server.port)
    with pytest.raises(Unavailable, match="damaged on their way"):
        await worker.unary("Cache", request)
    assert not worker.committed
    assert not (worker.ufs / "new").exists()


@pytest.mark.parametrize("is_lent", [False, True])
async def test_a_remote_reader_refuses_chunks_that_change_on_their_way(
    workers: Workers, monkeypatch: pytest.MonkeyPatch, is_lent: bool
) -> None:
    """The worker takes a chunk's checksum from the stored ones where it can, so all kinds of edges are tried."""
    worker = await workers.add(is_lent=is_lent)
    workers.persist()
    stored = UfsBlock(workers.info.ufsPath, 0, len(CONTENT), MOUNT_ID, no_cache=True)
    edges = [0, 5, PIECE_BYTES, SPAN_BYTES, 2 * SPAN_BYTES + PIECE_BYTES, 4 * SPAN_BYTES + 1, len(CONTENT)]
    ranges = [ReadRange(A, begin, end - begin, chunk_bytes=2 * SPAN_BYTES) for begin, end in combinations(edges, 2)]
    ranges.append(ReadRange(B, 7, 1000, stored))

    for what in ranges:
        assert await read_range(worker.channel, what) == CONTENT[what.offset :][: what.length]

    read = Stream.read

    async def damaging_chunks(stream: Any) -> Any:
        frame = await read(stream)
        return frame[:-9] + bytes([frame[-9] ^ 1]) + frame[-8:] if isinstance(frame, bytes) else frame

    monkeypatch.setattr(Stream, "read", damaging_chunks)
    for what in ranges:
        with pytest.raises(Unavailable, match="damaged on their way"):
            await read_range(worker.channel, what)


@pytest.mark.skipif(not Path("/sys/kernel/mm/transparent_hugepage").exists(), reason="the kernel has no huge pages")
def test_the_buffer_of_a_large_read_asks_for_huge_pages() -> None:
    """That saves more time than the checksums take. It must leave the buffer free to become the result."""
    content = blank(HUGE_PAGES_FROM_BYTES)
    assert content.getvalue() is content.getvalue()
    middle = id(content.getvalue()) + HUGE_PAGES_FROM_BYTES // 2
    areas = re.findall(r"(?ms)^([0-9a-f]+)-([0-9a-f]+) .*?^VmFlags:(.*?)$", Path("/proc/self/smaps").read_text())
    (flags,) = (flags for begin, end, flags in areas if int(begin, 16) <= middle < int(end, 16))
    assert "hg" in flags.split()


def test_data_that_ends_like_a_checksum_is_data() -> None:
    """Official and older workers send no checksum, whatever the reader asks for."""
    summed = pb.ReadResponse(chunk=pb.Chunk(data=b"abc"), chunkChecksum=77).SerializeToString()
    assert frames.data_and_checksum(summed) == (b"abc", 77)
    assert frames.data_and_checksum(frames.read_response(summed)) == (summed, None)


@pytest.mark.parametrize("is_official", [False, True])
async def test_blocks_written_by_short_circuit_have_checksums(workers: Workers, is_official: bool) -> None:
    """Those of a Python writer are from its own bytes, so they also cover the time before the commit."""
    worker = await workers.add(has_block=False)
    writer = await LocalBlockWriter.open(
        worker.channel, A, tier=0, medium="", pin=False, space=Space(100), limits=LIMITS, count=lambda _: None
    )
    if is_official:
        writer._checksums = None
    await writer.write(memoryview(CONTENT))
    if not is_official:
        flip(next(worker.folder.glob(".tmp_blocks/*/*")), 7)
    await writer.close()
    if is_official:
        flip(worker.folder / str(A), 7)
    with pytest.raises(DataLoss):
        await worker.read_block(A, 0, 10)
    reader = LocalBlockReader(None, f"{worker.folder}/{A}", A, lambda _: None)
    assert (reader.read_now(0, 10), reader.pread_now(memoryview(bytearray(10)), 0)) == (b"", 0)
    assert reader.read_now(PIECE_BYTES, 10) == CONTENT[PIECE_BYTES : PIECE_BYTES + 10]
    reader.close_now()


def without_attributes(*arguments: object) -> None:
    raise OSError(errno.ENOTSUP, os.strerror(errno.ENOTSUP))


@pytest.mark.parametrize(("length", "place"), [(1000, "attribute"), (1000, "link"), (len(CONTENT), "file")])
async def test_checksums_follow_their_block(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, length: int, place: str
) -> None:
    """Through a link, a move and a restart, also on a tmpfs without attributes; and they are deleted with it."""
    if place != "attribute":
        monkeypatch.setattr(os, "setxattr", without_attributes)
        monkeypatch.setattr(os, "getxattr", without_attributes)
    media = ("MEM", "SSD")
    tiers = [TierDirectory(DirectorySpec(n, name, name, 8 << 20), f"{tmp_path}/{name}") for n, name in enumerate(media)]
    blocks, session = LocalBlocks.open(tiers, ".tmp_blocks", 16), new_session()
    Path(await adding_to(blocks).create(session, A, length)).write_bytes(CONTENT[:length])
    await adding_to(blocks).commit(session, A)
    await adding_to(blocks).link(new_session(), B, A, length)
    await adding_to(blocks).move(new_session(), A, "SSD")
    flip(tmp_path / "MEM" / str(B), 0)
    with pytest.raises(DataLoss):
        await adding_to(blocks).move(new_session(), B, "SSD")
    blocks.close()
    flip(tmp_path / "SSD" / str(A), length - 1)
    (tmp_path / "SSD" / FOLDER).mkdir(exist_ok=True)
    (tmp_path / "SSD" / FOLDER / "77").write_bytes(b"of a block whose commit was interrupted")

    blocks = LocalBlocks.open(tiers, ".tmp_blocks", 16)
    beside = {record.name: "link" if record.is_symlink() else "file" for record in tmp_path.glob(f"*/{FOLDER}/*")}
    assert beside == ({} if place == "attribute" else {str(A): place, str(B): place})
    for block_id in (A, B):
        reader = await blocks.open_reader(block_id)
        assert reader is not None
        with pytest.raises(DataLoss):
            await reader.read(0, length)
        reader.close()
        await blocks.remove(block_id)
    blocks.close()
    assert not list(tmp_path.glob(f"*/{FOLDER}/*"))


async def test_the_scrub_adopts_mends_and_keeps_its_rate(workers: Workers, monkeypatch: pytest.MonkeyPatch) -> None:
    """It must not look like a reader, or the blocks that were scrubbed last would be evicted last."""
    worker = await workers.add()
    workers.persist()
    await worker.write_block(B, b"small")
    os.removexattr(path := worker.folder / str(A), ATTRIBUTE)  # as an older worker has stored it
    uses, pauses, sleep = [block.last_use for block in worker.blocks.store.blocks()], [], asyncio.sleep
    monkeypatch.setattr(scrub, "asyncio", SimpleNamespace(sleep=lambda seconds: pauses.append(seconds) or sleep(0)))
    scrubber = scrub.BackgroundScrub(worker.new_blocks.readers, worker.metrics, scrub.BLOCK_BYTES_MIN, 3600)
    await scrubber.scrub_all()
    assert sum(pauses) == pytest.approx(len(CONTENT) / scrub.BLOCK_BYTES_MIN + 1)
    flip(path, len(CONTENT) - 1)
    await scrubber.scrub_all()
    assert path.read_bytes() == CONTENT
    assert counts(worker) == (1, 1)
    assert [block.last_use for block in worker.blocks.store.blocks()] == uses


async def test_an_adoption_that_fails_leaves_the_block_readable(
    workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Half a record would make an intact only copy count as damaged."""
    worker = await workers.add()
    os.removexattr(worker.folder / str(A), ATTRIBUTE)
    monkeypatch.setattr(os, "setxattr", without_attributes)
    with monkeypatch.context() as patch, pytest.raises(Unavailable):
        patch.setattr(os, "pwrite", without_attributes)
        await scrub.scrub(worker.new_blocks.readers, worker.metrics, A)
    assert not list((worker.folder / FOLDER).iterdir())
    for verified_bytes in (0, len(CONTENT)):
        assert (await scrub.scrub(worker.new_blocks.readers, worker.metrics, A)).verified_bytes == verified_bytes


@pytest.mark.parametrize(
    "sample", sorted(Path(__file__).parents[2].glob("e2e/data/*.tar.gz")), ids=lambda file: file.name[:7]
)
async def test_blocks_of_released_versions_are_adopted(tmp_path: Path, sample: Path) -> None:
    """Their folders have formats 1 and 2. Each block stays readable, keeps its bytes, and is protected afterwards."""
    with tarfile.open(sample) as archive:
        members = [
            member for member in archive if member.name.startswith("masters1") and "alluxioworker" in member.name
        ]
        archives.unpack(archive, tmp_path, members)
    (folder,) = tmp_path.rglob("alluxioworker")
    contents = {BlockId(int(file.name)): file.read_bytes() for file in folder.glob("[0-9]*")}
    assert contents
    blocks = LocalBlocks.open([TierDirectory(DirectorySpec(0, "MEM", "MEM", 1 << 30), str(folder))], ".tmp_blocks", 16)

    async def read(block_id: BlockId) -> bytes:
        reader = await blocks.open_reader(block_id)
        assert reader is not None
        with closing(reader):
            return await reader.read(0, reader.length_bytes)

    assert {block_id: await read(block_id) for block_id in contents} == contents
    await scrub.BackgroundScrub(adding_to(blocks).readers, WorkerMetrics(), 1 << 40, 3600).scrub_all()
    for block_id, content in contents.items():
        assert await read(block_id) == content == (folder / str(block_id)).read_bytes()
        flip(folder / str(block_id), 0)
        with pytest.raises(DataLoss):
            await read(block_id)
    blocks.close()


async def test_a_damaged_stream_leaves_neither_its_file_nor_its_block(workers: Workers) -> None:
    """A carried block is committed before the end of its stream."""
    worker = await workers.add(has_block=False)
    command = ufs_file_command(ufs_path=f"{worker.ufs}/new", mount_id=MOUNT_ID, owner="", group="", mode=0o644)
    file = await RemoteWriter.open(worker.channel, command, LIMITS)
    await file.confirm(30, beginsBlock=pb.WriteRequestCommand(id=A))
    await file.write(memoryview(CONTENT))
    file._crc ^= 1
    with pytest.raises(Unavailable, match="were damaged"):
        await file.confirm(30, endsBlock=True)
    assert not (worker.ufs / "new").exists() and not worker.committed


async def test_a_block_that_is_cached_again_has_its_new_checksums(
    workers: Workers, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Those of large blocks stay in memory, and the old ones may have been the reason for its deletion."""
    monkeypatch.setattr("pyalluxio.worker.disk.blocks.REMEMBERED_LENGTHS", range(1 << 30))
    worker = await workers.add()
    assert await worker.read_block(A, 0, 10) == CONTENT[:10]
    await worker.blocks.remove(A)
    await worker.write_block(A, CONTENT[::-1])
    assert await worker.read_block(A, 0, 10) == CONTENT[::-1][:10]
