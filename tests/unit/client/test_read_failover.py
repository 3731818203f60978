"""Every way to read fails over between sources by the same rules."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from pyalluxio.errors import AlluxioError, InvalidArgument, OutOfRange, StorageUnavailable, Unavailable
from pyalluxio.wire.gen import block_worker_pb2
from tests.support.client.files import DATA, write
from tests.support.client.small_cluster import BLOCK, CHUNK, SmallCluster, SmallWorker, small_cluster
from tests.support.waiting import until

if TYPE_CHECKING:
    from pyalluxio.client.read.file_reader import AsyncFileReader

CONTENT = DATA[:BLOCK]
Read = Callable[["AsyncFileReader"], Awaitable[bytes]]


async def in_chunks(file: AsyncFileReader) -> bytes:
    return b"".join([bytes(piece) async for piece in file.chunks()])


every_way = pytest.mark.parametrize(
    "read",
    [
        pytest.param(lambda file: file.read(), id="sequential"),
        pytest.param(in_chunks, id="chunks"),
        pytest.param(lambda file: file.pread(0, BLOCK), id="positioned"),
    ],
)


@asynccontextmanager
async def replicated(folder: Path | None = None, content: bytes = CONTENT) -> AsyncIterator[SmallCluster]:
    """Run two workers that both have the only block of /f. With a folder, the first one has its file there."""
    async with small_cluster(workers=2, own_host="elsewhere" if folder is None else "127.0.0.1") as cluster:
        await write(cluster, "/f", content, "THROUGH")  # these workers take no blocks by short circuit
        cluster.names.files["/f"].persisted = False
        (block_id,) = cluster.names.files["/f"].blockIds
        for worker in cluster.workers:
            worker.blocks[block_id] = content
        if folder is not None:
            cluster.workers[0].local_files[block_id] = folder / "block"
        cluster.masters[0].calls.clear()
        yield cluster


def offsets(worker: SmallWorker) -> list[int]:
    return [request.offset for request in worker.reads]


def pauses(cluster: SmallCluster) -> int:
    """Return how often the file's status was fetched after it was opened."""
    return cluster.masters[0].calls.count("GetStatus") - 1


@every_way
async def test_the_next_source_continues_where_the_last_one_failed(read: Read) -> None:
    """A large range that starts over after each failure may never end while workers are restarted in turn."""
    async with replicated() as cluster, await cluster.fs.open_file("/f") as file:
        first, second = cluster.workers
        first.read_errors, first.bytes_before_error = [Unavailable("The worker is going down.")], CHUNK + 10
        assert await read(file) == CONTENT
        assert (offsets(first), offsets(second), pauses(cluster)) == ([0], [CHUNK + 10], 0)


@every_way
async def test_a_short_replica_does_not_hide_a_whole_one(read: Read) -> None:
    """One worker's power failure would make a file unreadable, although it was replicated against just that."""
    async with replicated() as cluster:
        cluster.workers[0].cut_short = True
        async with await cluster.fs.open_file("/f") as file:
            assert await read(file) == CONTENT
        for worker in cluster.workers:
            (block_id,) = worker.blocks
            worker.cut_short, worker.blocks[block_id] = False, CONTENT[:100]
            worker.reads.clear()
        async with await cluster.fs.open_file("/f") as file:
            with pytest.raises(OutOfRange, match="ended at byte 100"):
                await read(file)
        assert [len(worker.reads) for worker in cluster.workers] == [1, 1], "waiting would not help"


@every_way
async def test_an_outage_is_not_reported_as_a_deletion(read: Read, monkeypatch: pytest.MonkeyPatch) -> None:
    """A worker takes a forgotten file for deleted. Only the master can tell, and here it cannot load the file again."""

    async def get_status(*_: object) -> None:
        raise StorageUnavailable("The bucket does not answer.")

    async with replicated() as cluster, await cluster.fs.open_file("/f") as file:
        monkeypatch.setattr(cluster.fs.context.master, "get_status", get_status)
        for worker in cluster.workers:
            worker.read_errors = [OutOfRange("It was deleted or replaced after it was opened.")]
        with pytest.raises(AlluxioError, match="Cannot read /f: .*The bucket does not answer") as failure:
            await read(file)
        assert not isinstance(failure.value, OutOfRange) and all(worker.reads for worker in cluster.workers)


@every_way
async def test_a_block_file_that_cannot_be_read_is_streamed(tmp_path: Path, read: Read) -> None:
    """A disk's I/O error must not reach the program while a worker can send the block. A folder fails like that."""
    (tmp_path / "block" / "entry").mkdir(parents=True)  # on some file systems an empty folder has no size
    async with replicated(tmp_path, b"x") as cluster, await cluster.fs.open_file("/f") as file:
        await file.open_at(0)
        assert not file.can_open_at(0) and file.bytes_now(0, 1) is file.pread_now(0, memoryview(bytearray(1))) is None
        assert (await read(file), pauses(cluster)) == (b"x", 0)


@every_way
async def test_a_block_file_that_is_cut_while_it_is_open_costs_no_pause(tmp_path: Path, read: Read) -> None:
    (tmp_path / "block").write_bytes(CONTENT)
    async with replicated(tmp_path) as cluster, await cluster.fs.open_file("/f") as file:
        assert await file.pread(0, 10) == CONTENT[:10]
        (tmp_path / "block").write_bytes(CONTENT[:100])
        assert (await read(file), pauses(cluster)) == (CONTENT, 0)
        assert offsets(cluster.workers[0]) == [100]


@every_way
async def test_an_empty_chunk_is_not_the_end(read: Read, monkeypatch: pytest.MonkeyPatch) -> None:
    """A copy that takes it for the end of the file would lose the rest without an error."""
    read_block = SmallWorker.read_block

    async def with_empty_chunks(self: SmallWorker, requests: AsyncIterator[Any], call: Any) -> AsyncIterator[Any]:
        async for response in read_block(self, requests, call):
            yield block_worker_pb2.ReadResponse()
            yield response

    monkeypatch.setattr(SmallWorker, "read_block", with_empty_chunks)
    async with replicated() as cluster, await cluster.fs.open_file("/f") as file:
        assert await read(file) == CONTENT
        assert [offsets(worker) for worker in cluster.workers] == [[0], []]


async def test_concurrent_reads_all_go_on_to_the_next_worker() -> None:
    """If all but the first took the failed worker for the last one, they would pause and then ask it again."""
    async with replicated() as cluster, await cluster.fs.open_file("/f") as file:
        cluster.workers[0].read_errors += [Unavailable("The worker is going down.")] * 100
        found = await asyncio.gather(*(file.pread(offset, 10) for offset in range(8)))
        assert (found, pauses(cluster)) == ([CONTENT[offset : offset + 10] for offset in range(8)], 0)


@every_way
async def test_a_cancelled_read_is_no_fault_of_its_worker(read: Read) -> None:
    """After the program's own timeout, the rest of the file would come from a more distant worker."""
    async with replicated() as cluster, await cluster.fs.open_file("/f") as file:
        first, second = cluster.workers
        first.is_silent = True
        reading = asyncio.ensure_future(read(file))
        await until(lambda: first.reads, what="the request")
        reading.cancel()
        await asyncio.wait({reading})
        first.is_silent = False
        assert (await read(file), second.reads) == (CONTENT, [])


@pytest.mark.parametrize("is_positioned", [False, True])
async def test_the_callers_buffer_is_free_after_a_fail_over(is_positioned: bool) -> None:
    """An error that is kept with its frames would keep a bytearray from growing, and an mmap from being closed."""
    async with replicated() as cluster, await cluster.fs.open_file("/f") as file:
        cluster.workers[0].read_errors.append(Unavailable("The worker is going down."))
        buffer = bytearray(BLOCK)
        await (file.pread_into(0, buffer) if is_positioned else file.readinto(buffer))
        buffer += b"more"
        assert buffer == CONTENT + b"more"


async def test_a_block_file_that_arrives_after_close_is_not_kept(tmp_path: Path) -> None:
    """Its worker could not evict the block for as long as the program runs."""
    (tmp_path / "block").write_bytes(CONTENT)
    async with replicated(tmp_path) as cluster:
        await cluster.fs.context.workers()
        file = await cluster.fs.open_file("/f")
        reading = asyncio.ensure_future(file.pread(0, 10))
        await asyncio.sleep(0)  # it has chosen the file, and waits for the worker
        await file.close()
        with pytest.raises(InvalidArgument, match="/f is closed"):
            await reading
        assert cluster.workers[0].opened and file.bytes_now(0, 10) is None


async def test_a_read_of_the_old_version_keeps_another_from_the_new_one(monkeypatch: pytest.MonkeyPatch) -> None:
    """The second read begins while the first asks the master what became of the file. Both are of one open file."""
    async with replicated() as cluster, await cluster.fs.open_file("/f") as file:
        await cluster.fs.write_bytes("/f", bytes(BLOCK), write_type="MUST_CACHE", overwrite=True)
        for worker in cluster.workers:
            worker.read_errors += [Unavailable("The worker is going down.")] * 2
        master = cluster.fs.context.master
        file_path, found = master.file_path, []

        async def with_a_read_meanwhile(file_id: int) -> str:
            for worker in cluster.workers:
                worker.read_errors.clear()
            found.append(await file.pread(0, 10))
            return await file_path(file_id)

        monkeypatch.setattr(master, "file_path", with_a_read_meanwhile)
        with pytest.raises(OutOfRange, match="/f was replaced while it was read"):
            await file.read()
        assert found == [CONTENT[:10]]
