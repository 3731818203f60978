"""Files against small servers that fail where told: what a program sees while workers and masters come and go."""

from __future__ import annotations

import asyncio
import random
import re
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio.client import context, silent_workers
from pyalluxio.client.file_info import WorkerInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.policy import Locality, Policy
from pyalluxio.client.read.block_reader import LocalBlockReader
from pyalluxio.client.settings import Settings
from pyalluxio.client.write import placement
from pyalluxio.errors import (
    BlockHasNoCopy,
    FailedPrecondition,
    FileIncomplete,
    InvalidArgument,
    InvalidPath,
    NotFound,
    OutOfRange,
    OutOfSpace,
    PermissionDenied,
    ResourceExhausted,
    Unavailable,
)
from pyalluxio.wire.blocks.small_blocks import INLINE_BYTES_MAX
from tests.support.client.files import DATA, write
from tests.support.client.small_cluster import BLOCK, CHUNK, SmallWorker, small_cluster
from tests.support.configuration import conf_of
from tests.support.waiting import until

BLOCK_SIZE = "alluxio.user.block.size.bytes.default"
SIZES = [0, 1, CHUNK, BLOCK - 1, BLOCK, BLOCK + 1, len(DATA)]


@pytest.mark.parametrize("write_type", ["MUST_CACHE", "CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH"])
async def test_what_was_written_is_read(write_type: str) -> None:
    """Sizes around a block's edge are where bytes get lost or doubled."""
    async with small_cluster() as cluster:
        for size in SIZES:
            await write(cluster, f"/f{size}", DATA[:size], write_type)
            assert await cluster.fs.read_bytes(f"/f{size}") == DATA[:size], size
        in_ufs = cluster.workers[0].ufs.get(f"/ufs/f{BLOCK}")
        assert in_ufs == (DATA[:BLOCK] if write_type in ("THROUGH", "CACHE_THROUGH") else None)
        last = cluster.names.completions[-1]
        assert last.HasField("asyncPersistOptions") == (write_type == "ASYNC_THROUGH")
        assert (last.ufsLength, last.contentHash) == ((len(DATA), "hash") if in_ufs is not None else (0, ""))


async def test_the_cache_of_another_user_is_not_called_missing() -> None:
    """It closes each connection, and no master could be started on its port."""
    async with await asyncio.start_server(lambda _, writer: writer.close(), "127.0.0.1", 0) as server:
        address = f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        with pytest.raises(Unavailable, match="`alluxio up` of another user"):
            await AsyncFileSystem.connect(address, configuration=conf_of({}), unreachable_max_ms=1000)


async def test_without_a_master_the_way_out_is_reported() -> None:
    with pytest.raises(Unavailable, match=r"Cannot reach 127.0.0.1:1: .*\. Start a master there, or name another"):
        await AsyncFileSystem.connect("127.0.0.1:1", configuration=conf_of({}), unreachable_max_ms=1000)


async def test_defaults_of_paths() -> None:
    """`pathConf add --property alluxio.user.file.writetype.default=THROUGH /ledger`, and clients that ignore it."""
    async with small_cluster() as cluster:
        cluster.names.path_defaults = {
            "/ledger": {"alluxio.user.file.writetype.default": "THROUGH", BLOCK_SIZE: "1MB"},
            "/ledger/scratch": {"alluxio.user.file.writetype.default": "MUST_CACHE"},
        }
        target = f"127.0.0.1:{cluster.masters[0].port}"
        properties = {"alluxio.user.short.circuit.enabled": "false"}
        async with await AsyncFileSystem.connect(target, configuration=conf_of(properties)) as fs:
            for path in ("/ledger/f", "/ledger/scratch/f", "/ledgers", f"alluxio://{target}/ledger/uri"):
                await fs.write_bytes(path, b"x", recursive=True)
            await fs.write_bytes("/ledger/asked", b"x", write_type="MUST_CACHE", recursive=True)
        assert sorted(cluster.workers[0].ufs) == ["/ufs/ledger/f", "/ufs/ledger/uri", "/ufs/ledgers"]
        completed = [options.HasField("asyncPersistOptions") for options in cluster.names.completions]
        assert completed == [False] * 5
        sizes = {path: file.blockSizeBytes for path, file in cluster.names.files.items()}
        assert sizes["/ledger/f"] == sizes["/ledger/scratch/f"] == 1 << 20, "each property is inherited, as in 2.9.6"
        assert sizes["/ledgers"] == 64 << 20
        deaf = conf_of({**properties, "alluxio.user.conf.cluster.default.enabled": "false"})
        async with await AsyncFileSystem.connect(target, configuration=deaf) as fs:
            await fs.write_bytes("/ledger/scratch/deaf", b"x", recursive=True)
        assert "/ufs/ledger/scratch/deaf" in cluster.workers[0].ufs


async def test_paths_that_name_another_cluster() -> None:
    """A typo in the address must not delete the namesake on the cluster at hand."""
    async with small_cluster() as cluster:
        own = f"127.0.0.1:{cluster.masters[0].port}"
        await write(cluster, "/a", b"x")
        for other in ("//typohost/a", "//a", "alluxio://other:19998/a", f"alluxio://{own},other:19998/a"):
            with pytest.raises((InvalidPath, InvalidArgument), match="names no masters|does not match the configured"):
                await cluster.fs.delete(other)
        assert await cluster.fs.exists(f"//{own}/a")
        await cluster.fs.delete(f"alluxio://{own}/a")
        assert not await cluster.fs.exists("/a")


@pytest.mark.parametrize("path", ["/p?v=2", r"/d\..\out"])
async def test_nothing_is_created_under_another_name(path: str) -> None:
    """A crawler that names files after addresses wrote them all to the same one, and read back the last."""
    async with small_cluster() as cluster:
        await write(cluster, "/f", b"x")
        for attempt in (
            cluster.fs.write_bytes(path, b"y"),
            cluster.fs.create_directory(path),
            cluster.fs.rename("/f", path),
            cluster.fs.mount(path, "/storage"),
        ):
            with pytest.raises(InvalidPath, match="cannot be written: in Alluxio a "):
                await attempt
        assert list(cluster.names.files) == ["/f"]


HIDDEN = "report.alluxio.0x0123456789ABCDEF.tmp"


@pytest.mark.parametrize("path", [f"/{HIDDEN}", f"/{HIDDEN}/f"])
async def test_nothing_is_created_that_listings_hide(path: str) -> None:
    """A copy of another cluster's storage contained such names: the files were accepted, and never seen again."""
    why = (
        f'"{path}" cannot be written: .*"[.]alluxio[.]0x0123456789ABCDEF[.]tmp".* temporary files, which listings hide'
    )
    async with small_cluster() as cluster:
        await write(cluster, "/f", b"x")
        for attempt in (
            cluster.fs.write_bytes(path, b"y", recursive=True),
            cluster.fs.create_directory(path, recursive=True),
            cluster.fs.rename("/f", path),
            cluster.fs.mount(path, "/storage"),
        ):
            with pytest.raises(InvalidPath, match=why):
                await attempt
        assert list(cluster.names.files) == ["/f"]
        for similar in ("/a.alluxio.0x0123.tmp", f"/{HIDDEN}.csv"):
            await write(cluster, similar, b"y")


@pytest.mark.parametrize("path", ["/f?v=2", r"/d\f"])
async def test_no_call_takes_a_path_for_another(path: str) -> None:
    """`delete("/f?v=2")` deleted /f without a word."""
    async with small_cluster() as cluster:
        fs = cluster.fs
        await write(cluster, "/f", b"x")
        await cluster.fs.write_bytes("/d/f", b"y", recursive=True)
        before = sorted(cluster.names.files)
        assert not await fs.exists(path)
        for attempt in (
            fs.read_bytes(path),
            fs.get_status(path),
            fs.list_status(path),
            fs.list_status_partial(path),
            fs.load_metadata(path),
            fs.check_access(path, "r--"),
        ):
            with pytest.raises(NotFound, match=r'does not exist: in Alluxio a .*"(\?|\\)"'):
                await attempt
        for attempt in (
            fs.delete(path),
            fs.rename(path, "/g"),
            fs.set_attribute(path, pinned=True),
            fs.set_acl(path, "REMOVE_ALL"),
            fs.free(path),
            fs.persist(path),
            fs.unmount(path),
            fs.update_mount(path),
        ):
            with pytest.raises(InvalidPath, match=r'Path .* is invalid: in Alluxio a .*"(\?|\\)"'):
                await attempt
        assert sorted(cluster.names.files) == before


async def test_only_files_to_be_persisted_pin_their_blocks() -> None:
    """An ASYNC_THROUGH block evicted before it is persisted is lost data."""
    async with small_cluster() as cluster:
        await write(cluster, "/a", DATA[:10], "ASYNC_THROUGH")
        await write(cluster, "/m", DATA[:10], "MUST_CACHE")
        assert [command.pin_on_create for command in cluster.workers[0].commands] == [True, False]


async def test_small_writes_are_gathered_and_any_size_arrives_in_order() -> None:
    """A program that writes line by line must not send a message a line."""
    async with small_cluster() as cluster:
        chance, position = random.Random(1), 0
        async with await cluster.fs.create_file("/f", write_type="MUST_CACHE", block_size_bytes=BLOCK) as file:
            while position < len(DATA):
                size = chance.choice([1, 100, CHUNK - 1, CHUNK, 3 * CHUNK + 7])
                position += await file.write(DATA[position : position + size])
                assert file.tell() == position
        assert await cluster.fs.read_bytes("/f") == DATA


async def test_seeks_and_positioned_reads() -> None:
    """Columnar formats read the end first, then pieces from everywhere."""
    async with small_cluster() as cluster:
        await write(cluster, "/f")
        async with await cluster.fs.open_file("/f") as file:
            places = [(0, 10), (BLOCK - 5, 10), (len(DATA) - 3, 10), (len(DATA), 5), (7, 2 * BLOCK)]
            found = await asyncio.gather(*(file.pread(offset, count) for offset, count in places))
            assert found == [DATA[offset : offset + count] for offset, count in places]
            assert file.tell() == 0
            file.seek(-8, 2)
            assert await file.read() == DATA[-8:]
            file.seek(BLOCK - 2)
            assert await file.read(4) == DATA[BLOCK - 2 : BLOCK + 2]
            file.seek(10, 1)
            assert file.tell() == BLOCK + 12
            buffer = bytearray(100)
            assert await file.readinto(buffer) == 100
            assert buffer == DATA[BLOCK + 12 : BLOCK + 112]
            with pytest.raises(InvalidArgument, match="positions begin at 0"):
                file.seek(-1)


async def test_a_reader_goes_on_with_another_copy_where_the_first_failed() -> None:
    """A worker that dies in the middle of a block must cost the reader nothing but time."""
    async with small_cluster(workers=2) as cluster:
        await write(cluster, "/f")
        for worker in cluster.workers:  # both hold everything
            for other in cluster.workers:
                worker.blocks.update(other.blocks)
        for worker in cluster.workers:
            worker.read_errors.append(Unavailable("The worker is going down."))
            worker.bytes_before_error = CHUNK + 10
        assert await cluster.fs.read_bytes("/f") == DATA


async def test_a_block_without_a_copy_comes_through_a_worker_from_the_under_storage() -> None:
    """After an eviction the file must be readable as before, and be cached again."""
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        assert await cluster.fs.read_bytes("/f") == DATA
        asked = cluster.workers[0].reads[-1].open_ufs_block_options
        assert (asked.ufs_path, asked.offset_in_file, asked.mountId) == ("/ufs/f", 2 * BLOCK, 1)
        assert asked.no_cache is False
        await cluster.fs.read_bytes("/f", read_type="NO_CACHE")
        assert cluster.workers[0].reads[-1].open_ufs_block_options.no_cache is True


async def test_a_partly_read_block_is_asked_to_be_cached_once() -> None:
    """Random reads of a cold file would go to the under storage for ever."""
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        async with await cluster.fs.open_file("/f") as file:
            await file.pread(5, 10)
            await file.pread(50, 10)
            await file.pread(BLOCK + 5, 10)
        container = cluster.names.files["/f"].fileId >> 24 << 24
        await until(lambda: len(cluster.workers[0].cached) == 2, what="two cache requests")
        assert cluster.workers[0].cached == [container, container + 1]


async def test_a_worker_that_ends_early_is_reported_and_not_taken_for_the_end_of_the_file() -> None:
    """A file cut short without an error is silent data loss."""
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA[:BLOCK])
        cluster.workers[0].cut_short = True
        with pytest.raises(OutOfRange, match="the file changed meanwhile"):
            await cluster.fs.read_bytes("/f")


@pytest.mark.parametrize("way", ["in order", "positioned"])
async def test_a_block_file_that_was_cut_does_not_hide_the_other_copy(tmp_path: Path, way: str) -> None:
    """Reading failed after five minutes, with the whole file in the under storage."""
    async with small_cluster(own_host="127.0.0.1") as cluster:
        await write(cluster, "/f", DATA[:BLOCK], "THROUGH")
        worker, block = cluster.workers[0], cluster.names.files["/f"].blockIds[0]
        worker.blocks[block], worker.local_files[block] = DATA[:BLOCK], tmp_path / "cut"
        worker.local_files[block].write_bytes(DATA[:100])
        async with await cluster.fs.open_file("/f") as file:
            assert await (file.read() if way == "in order" else file.pread(0, BLOCK)) == DATA[:BLOCK]
        # By this the worker knows that its copy is too short.
        assert worker.reads[-1].open_ufs_block_options.block_size == BLOCK


@pytest.mark.parametrize("way", ["stream", "positioned"])
async def test_a_lost_block_is_reported_after_a_short_time(way: str) -> None:
    """A job that reads a file whose only worker died would hang for five minutes a block."""
    async with small_cluster(no_copy_wait_ms=200, block_read_ms=60_000) as cluster:
        await write(cluster, "/f", DATA)
        async with await cluster.fs.open_file("/f") as file:
            cluster.workers[0].blocks.clear()
            cluster.workers[0].read_errors += [Unavailable("The worker is going down.")] * 5
            async with asyncio.timeout(30):
                with pytest.raises(BlockHasNoCopy, match=r"Block \d+ of /f is lost: its only copy"):
                    await (file.read(10) if way == "stream" else file.pread(0, 10))


async def test_a_block_whose_worker_comes_back_in_time_is_read() -> None:
    """After a fail-over the new leader knows no copy until the workers have registered."""
    async with small_cluster(no_copy_wait_ms=30_000) as cluster:
        await write(cluster, "/f", DATA)
        kept = dict(cluster.workers[0].blocks)
        cluster.workers[0].blocks.clear()
        reading = asyncio.ensure_future(cluster.fs.read_bytes("/f"))
        await until(lambda: cluster.masters[0].calls.count("GetStatus") >= 3, what="the reader asking again")
        assert not reading.done()
        cluster.workers[0].blocks.update(kept)
        assert await reading == DATA


@pytest.mark.parametrize("way", ["stream", "positioned"])
async def test_a_file_to_be_persisted_is_there_again_with_its_worker(
    way: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """The default write type: a worker's restart must cost the readers of new files a moment, and not an error."""
    monkeypatch.setattr(context, "REPORT_WAIT_AFTER_S", 0.0)
    async with small_cluster(workers=2) as cluster:
        await write(cluster, "/f", DATA)
        cluster.names.files["/f"].persistenceState = "TO_BE_PERSISTED"
        kept = [dict(worker.blocks) for worker in cluster.workers]
        async with await cluster.fs.open_file("/f") as file:
            for worker in cluster.workers:
                worker.blocks.clear()
            reading = asyncio.ensure_future(file.read() if way == "stream" else file.pread(0, len(DATA)))
            await until(lambda: cluster.masters[0].calls.count("GetStatus") >= 4, what="the reader asking again")
            assert not reading.done()
            for worker, blocks in zip(cluster.workers, kept, strict=True):
                worker.blocks.update(blocks)
            assert await reading == DATA
    waits = [record.message for record in caplog.records if "is waiting for a worker" in record.message]
    assert len(waits) == 1 and waits[0].startswith("/f is waiting for a worker, for up to ")


async def test_a_file_to_be_persisted_that_is_lost_is_named() -> None:
    async with small_cluster(workers=2, no_copy_wait_ms=200, block_read_ms=60_000) as cluster:
        await write(cluster, "/f", DATA)
        cluster.names.files["/f"].persistenceState = "TO_BE_PERSISTED"
        for worker in cluster.workers:
            worker.blocks.clear()
        async with asyncio.timeout(30):
            with pytest.raises(BlockHasNoCopy, match=r"^Cannot read /f: Block \d+ is not here") as caught:
                await cluster.fs.read_bytes("/f")
    assert isinstance(caught.value, OSError) and not isinstance(caught.value, FileNotFoundError)


async def test_a_file_that_was_stored_and_evicted_since_its_open_is_not_missing() -> None:
    async with small_cluster(workers=1, no_copy_wait_ms=0) as cluster:
        await write(cluster, "/f", DATA, "CACHE_THROUGH")
        status = cluster.names.files["/f"]
        status.persistenceState, status.persisted = "TO_BE_PERSISTED", False
        async with await cluster.fs.open_file("/f") as file:
            status.persistenceState, status.persisted = "PERSISTED", True
            cluster.workers[0].blocks.clear()
            assert await file.read() == DATA


async def test_blocks_that_found_no_room_are_read_from_the_under_storage() -> None:
    """They are there before the file is: whoever waits for a worker to bring them waits for ever."""
    async with small_cluster(workers=2) as cluster:
        await write(cluster, "/f", DATA)
        cluster.names.files["/f"].persistenceState = "TO_BE_PERSISTED"
        for worker in cluster.workers:
            worker.ufs.update({f"/blocks/{block_id}": data for block_id, data in worker.blocks.items()})
            worker.blocks.clear()
        assert await cluster.fs.read_bytes("/f") == DATA
        assert cluster.masters[0].calls.count("GetStatus") == 1


async def test_a_file_that_the_master_gave_up_is_not_waited_for() -> None:
    """The master said LOST after it had waited for the worker itself."""
    async with small_cluster(no_copy_wait_ms=60_000, block_read_ms=60_000) as cluster:
        await write(cluster, "/f", DATA)
        cluster.workers[0].blocks.clear()
        cluster.names.files["/f"].persistenceState = "LOST"
        async with asyncio.timeout(30):
            with pytest.raises(BlockHasNoCopy, match="never persisted"):
                await cluster.fs.read_bytes("/f")
        assert cluster.masters[0].calls.count("GetStatus") == 1


def test_a_chosen_time_for_failing_reads_counts_for_lost_blocks_too() -> None:
    """Whoever restarts workers slowly has set the time for it."""
    assert Settings.of(conf_of()).no_copy_wait_ms == 20_000
    chosen = conf_of({"alluxio.user.block.read.retry.max.duration": "4min"})
    assert Settings.of(chosen).no_copy_wait_ms == 240_000


def test_defaults_that_the_master_hands_out_are_no_choice() -> None:
    """Every client that fetches them would wait five minutes for a lost block; what somebody set there counts."""
    key = "alluxio.user.block.read.retry.max.duration"
    plain = conf_of()
    fetched = plain.with_cluster_defaults([(key, plain.text(key), "DEFAULT")])
    assert Settings.of(fetched).no_copy_wait_ms == 20_000
    advised = plain.with_cluster_defaults([(key, plain.text(key), "SITE_PROPERTY (/conf/alluxio-site.properties)")])
    assert Settings.of(advised).no_copy_wait_ms == 300_000


async def test_an_error_that_every_worker_would_give_is_passed_on_at_once() -> None:
    """Asking every worker and waiting minutes would hide a missing permission."""
    async with small_cluster(workers=2) as cluster:
        await write(cluster, "/f", DATA[:100], "THROUGH")
        for worker in cluster.workers:
            worker.read_errors.append(PermissionDenied("The under storage refuses."))
        with pytest.raises(PermissionDenied, match="refuses"):
            await cluster.fs.read_bytes("/f")
        assert sum(len(worker.reads) for worker in cluster.workers) == 1


async def test_a_dead_worker_is_reported_with_the_file(monkeypatch: pytest.MonkeyPatch) -> None:
    """Which of a thousand files of a job failed, and where, must be in the one line that reaches the log."""
    monkeypatch.setattr(placement, "RESTARTS", placement.RESTARTS._replace(base_ms=0))
    async with small_cluster(block_read_ms=200) as cluster:
        await write(cluster, "/f", DATA[:100])
        cluster.workers[0].port = 1  # nobody listens there
        with pytest.raises(Unavailable, match=r"^Cannot read /f: Cannot reach 127.0.0.1:1: [^;(]*$"):
            await cluster.fs.read_bytes("/f")
        for write_type in ("MUST_CACHE", "THROUGH"):
            with pytest.raises(Unavailable, match=r"^Cannot write /g: Cannot reach 127.0.0.1:1: [^;(]*$"):
                await cluster.fs.write_bytes("/g", DATA[:100], write_type=write_type, overwrite=True)


async def test_a_silent_worker_is_left_after_the_deadline() -> None:
    """A hung machine must not hang every reader with it."""
    async with small_cluster(workers=2, read_timeout_s=0.2) as cluster:
        await write(cluster, "/f", DATA[:100])
        for worker, other in zip(cluster.workers, reversed(cluster.workers), strict=True):
            worker.blocks.update(other.blocks)
        cluster.workers[0].is_silent = True
        async with asyncio.timeout(30):
            assert await cluster.fs.read_bytes("/f") == DATA[:100]


@pytest.mark.parametrize("way", ["stream", "positioned", "write"])
async def test_a_wait_for_a_silent_worker_is_reported(
    way: str, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """It may take three minutes until a worker that hangs is given up; whoever sits there wants to know why."""
    monkeypatch.setattr(context, "REPORT_WAIT_AFTER_S", 0.0)
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA)
        monkeypatch.setattr(silent_workers, "ASK_AFTER_S", 0.01)
        monkeypatch.setattr(silent_workers, "ANSWERS_WITHIN_S", 0.1)
        cluster.workers[0].is_silent = True
        async with await cluster.fs.open_file("/f") as file:
            ways = {"stream": file.read, "positioned": lambda: file.pread(0, 10), "write": lambda: write(cluster, "/g")}
            waiting = asyncio.ensure_future(ways[way]())
            await until(lambda: "does not answer" in caplog.text, what="the wait being reported")
            waiting.cancel()
            await asyncio.wait({waiting})
    path = "/g" if way == "write" else "/f"
    told = rf"{path} is waiting for a worker, for up to \d+ s more: 127.0.0.1:{cluster.workers[0].port} does not answer"
    assert re.search(told, caplog.text)


async def test_a_slow_worker_is_not_called_silent(
    monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """An upload over a slow line looked like a worker that hangs; people restarted it."""
    monkeypatch.setattr(context, "REPORT_WAIT_AFTER_S", 0.0)
    monkeypatch.setattr(silent_workers, "ASK_AFTER_S", 0.01)
    monkeypatch.setattr(silent_workers, "REPORT_BUSY_AFTER_S", 0.2)
    async with small_cluster() as cluster:
        cluster.workers[0].is_slow = True
        waiting = asyncio.ensure_future(write(cluster, "/g"))
        await until(lambda: "is waiting for a worker" in caplog.text, what="the wait being reported")
        waiting.cancel()
        await asyncio.wait({waiting})
    assert re.search(r"busy with it for \d+ s; its disk or the under storage is slow", caplog.text)
    assert "does not answer" not in caplog.text


async def test_a_file_can_be_used_after_a_read_that_was_given_up() -> None:
    """The program's own `asyncio.timeout` ended a read; later ones, and closing, raised CancelledError."""
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA)
        cluster.workers[0].is_silent = True
        async with await cluster.fs.open_file("/f") as file:
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0.2):
                    await file.read()
            cluster.workers[0].is_silent = False
            assert await file.read() == DATA
            cluster.workers[0].is_silent = True
            file.seek(0)
            with pytest.raises(TimeoutError):
                async with asyncio.timeout(0.2):
                    await file.read()


async def test_acknowledgements_follow_what_arrived() -> None:
    """A worker stops when 4 MB are not acknowledged: without acknowledgements large reads hang."""
    async with small_cluster() as cluster:
        data = random.Random(2).randbytes(9 << 20)
        await cluster.fs.write_bytes("/big", data, write_type="MUST_CACHE", block_size_bytes=16 << 20)
        assert await cluster.fs.read_bytes("/big") == data
        acknowledged = cluster.workers[0].acknowledged
        assert acknowledged == sorted(acknowledged)
        assert acknowledged[:2] == [2 << 20, 4 << 20]


async def test_a_block_goes_to_another_worker_when_the_first_is_gone() -> None:
    """The list of workers is two minutes old at times; a worker that left must not fail the write."""
    async with small_cluster(workers=1) as cluster:
        gone = SmallWorker(port=1)  # nothing listens there
        cluster.names.workers.insert(0, gone)
        for number in range(4):  # the choice is by chance
            await write(cluster, f"/f{number}", DATA[:100])
            assert await cluster.fs.read_bytes(f"/f{number}") == DATA[:100]


@pytest.mark.parametrize("write_type", ["MUST_CACHE", "THROUGH"])
async def test_content_at_hand_survives_a_worker_that_dies_with_half_of_it(write_type: str) -> None:
    """A worker is killed in the middle of a job that writes: nobody but the writer still has the bytes."""
    async with small_cluster(workers=3) as cluster:
        for worker in cluster.workers[1:]:
            worker.bytes_before_error = CHUNK
            worker.write_errors.append(Unavailable("Socket closed"))
        doomed = {worker.port for worker in cluster.workers[1:]}

        class DoomedFirst(Policy):
            def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
                return max(candidates, key=lambda worker: worker.address.rpc_port in doomed)

        await cluster.fs.write_bytes("/f", DATA, write_type=write_type, policy=DoomedFirst())
        assert await cluster.fs.read_bytes("/f") == DATA
        assert not any(worker.write_errors for worker in cluster.workers), "no worker died"


async def test_a_storage_that_is_down_is_reported_as_that(monkeypatch: pytest.MonkeyPatch) -> None:
    """Then the half-written file cannot be deleted either, which is nobody's question."""

    async def refused(path: str, **_: object) -> None:
        raise FailedPrecondition(f"Failed to delete 1 paths: {path}")

    async with small_cluster(workers=2) as cluster:
        for worker in cluster.workers:
            worker.write_errors.append(Unavailable("S3 cannot be reached"))
        monkeypatch.setattr(cluster.fs, "delete", refused)
        with pytest.raises(Unavailable, match="S3 cannot be reached"):
            await cluster.fs.write_bytes("/f", DATA, write_type="THROUGH")


async def test_a_full_worker_fails_a_cached_write_and_not_a_written_through_one() -> None:
    """With the under storage at hand a full cache is no reason to lose the write; without it, it must be told."""
    async with small_cluster() as cluster:
        worker = cluster.workers[0]
        worker.bytes_before_error = CHUNK
        worker.write_errors.append(OutOfSpace("Cannot place the block: tier MEM is full."))
        with pytest.raises(ResourceExhausted, match="tier MEM is full"):
            await write(cluster, "/m", DATA, "MUST_CACHE")
        assert not cluster.names.files["/m"].completed
        with pytest.raises(FileIncomplete):
            await cluster.fs.open_file("/m")


async def test_cache_through_goes_on_without_the_cache() -> None:
    """CACHE_THROUGH promises the under storage; the cache is a favour."""
    async with small_cluster() as cluster:
        worker = cluster.workers[0]
        worker.refuses_blocks = OutOfSpace("full")
        await write(cluster, "/c", DATA, "CACHE_THROUGH")
        assert worker.ufs["/ufs/c"] == DATA
        assert worker.blocks == {}
        assert await cluster.fs.read_bytes("/c") == DATA


async def test_a_write_cancelled_by_an_exception_leaves_no_complete_file() -> None:
    """Readers must never take the half of a file for the whole."""
    async with small_cluster() as cluster:
        with pytest.raises(KeyError):
            async with await cluster.fs.create_file("/f", write_type="MUST_CACHE", block_size_bytes=BLOCK) as file:
                await file.write(DATA)
                raise KeyError
        assert not cluster.names.files["/f"].completed
        with pytest.raises(InvalidArgument, match="cancelled"):
            await file.write(b"more")


@pytest.mark.parametrize("knows_file_ids", [True, False], ids=["Python master", "official master"])
@pytest.mark.parametrize("step", ["CreateFile", "GetWorkerInfoList"])
async def test_an_interrupted_creation_leaves_no_file(step: str, knows_file_ids: bool) -> None:
    """Ctrl-C before the first byte left an empty file, on which the next attempt failed: it exists already."""
    async with small_cluster() as cluster:
        names = cluster.names
        names.knows_file_ids, names.stops_after = knows_file_ids, step
        creation = asyncio.create_task(cluster.fs.create_file("/f", write_type="THROUGH"))
        await asyncio.wait_for(names.stopped.wait(), 30)
        assert list(names.files) == ["/f"]
        creation.cancel()
        await asyncio.sleep(0)
        names.goes_on.set()
        with pytest.raises(asyncio.CancelledError):
            await creation
        assert list(names.files) == []


async def test_a_file_system_that_is_closed_discards_unfinished_files() -> None:
    """What a forgotten writer leaves behind would refuse the next one."""
    async with small_cluster() as cluster:
        cluster.names.knows_file_ids = True
        file = await cluster.fs.create_file("/f", write_type="MUST_CACHE")
        await file.write(b"half")
        await cluster.fs.close()
        assert list(cluster.names.files) == []


async def test_a_close_on_the_way_out_of_a_failed_block_completes_nothing() -> None:
    """`finally: await file.close()` in a function that was given the file."""
    async with small_cluster() as cluster:
        with pytest.raises(KeyError):
            async with await cluster.fs.create_file("/f", write_type="MUST_CACHE") as file:
                try:
                    await file.write(b"half")
                    raise KeyError
                finally:
                    await file.close()
        assert not cluster.names.files["/f"].completed


@pytest.mark.parametrize("lost", ["CreateFile", "GetNewBlockIdForFile", "CompleteFile", "GetStatus"])
async def test_a_fail_over_that_swallows_an_answer_is_not_noticed(lost: str) -> None:
    """The call happened, the answer did not come, another master leads: sent again it must not happen twice."""
    async with small_cluster(masters=3) as cluster:
        cluster.masters[0].lose_answers.add(lost)
        original = cluster.masters[0]._leave

        def leave(name: str, reply: object) -> object:
            if name == lost and cluster.masters[0].is_leading:
                cluster.elect(1)
            return original(name, reply)

        cluster.masters[0]._leave = leave  # type: ignore[method-assign]
        await write(cluster, "/f")
        assert await cluster.fs.read_bytes("/f") == DATA
        assert len(cluster.names.files["/f"].blockIds) == 3
        assert cluster.masters[1].is_leading
        assert lost in cluster.masters[0].calls


async def test_a_repeated_call_takes_no_block_of_the_file_that_is_there_now() -> None:
    """Two jobs write one path, and the leader dies: a block of one was cached as a block of the other's file."""
    async with small_cluster(masters=3) as cluster:
        first = cluster.masters[0]
        original = first._leave

        def leave(name: str, reply: object) -> object:
            if name == "GetNewBlockIdForFile" and first.is_leading:
                cluster.names.files["/f"].fileId += 1 << 24  # another writer's file has taken its place
                cluster.elect(1)
            return original(name, reply)

        first.lose_answers.add("GetNewBlockIdForFile")
        first._leave = leave  # type: ignore[method-assign]
        with pytest.raises(NotFound, match="another file now"):
            await write(cluster, "/f")
        assert not any(worker.blocks for worker in cluster.names.workers)


async def test_a_call_on_a_paused_leader_moves_to_the_next_one() -> None:
    """A stopped process keeps its connections: without asking the others, callers would hang for a minute."""
    async with small_cluster(masters=3) as cluster:
        await write(cluster, "/f", DATA[:10])
        cluster.masters[0].is_paused = True
        waiting = asyncio.ensure_future(cluster.fs.get_status("/f"))
        await until(lambda: cluster.masters[0].calls[-1] == "GetStatus", what="the call")
        cluster.elect(2)
        assert (await asyncio.wait_for(waiting, 10)).length == 10
        assert "GetStatus" in cluster.masters[2].calls


@pytest.mark.parametrize("paused", [False, True], ids=["the leader dies", "the leader is paused"])
async def test_a_listing_goes_on_at_the_next_leader(paused: bool) -> None:
    """Names listed twice are files copied twice; a listing that ends early is a directory half deleted."""
    async with small_cluster(masters=3) as cluster:
        for name in ("a", "b", "b!", "c", "d"):
            await write(cluster, f"/{name}", DATA[:10])
        first = cluster.masters[0]
        first.lists_until, first.is_paused = 3, paused
        listing = asyncio.ensure_future(cluster.fs.list_status("/"))
        await asyncio.wait_for(first.listing_stopped.wait(), 10)
        cluster.names.files["/0"] = cluster.names.files["/a"]
        cluster.elect(1)
        assert [file.path for file in await asyncio.wait_for(listing, 10)] == ["/a", "/b", "/b!", "/c", "/d"]


async def test_a_listing_without_order_is_not_put_together_from_two() -> None:
    """Where it cannot be known what was seen, an error is better than a listing with holes."""
    async with small_cluster(masters=3) as cluster:
        for name in "abc":
            await write(cluster, f"/{name}", DATA[:10])
        cluster.masters[0].lists_backwards, cluster.masters[0].lists_until = True, 2
        with pytest.raises(Unavailable, match="within a listing"):
            await cluster.fs.list_status("/")


@pytest.mark.parametrize("lost", ["Mount", "Unmount"])
async def test_a_mount_whose_answer_is_lost_is_no_error(lost: str) -> None:
    """Masters refuse to mount twice, so a call that is simply sent again fails although it was done."""
    async with small_cluster(masters=3) as cluster:
        cluster.masters[0].lose_answers.add(lost)
        await cluster.fs.mount("/m", "s3://bucket/")
        await cluster.fs.unmount("/m")
        assert cluster.names.mounts == {}
        assert cluster.masters[0].calls.count(lost) == 1


async def test_closing_after_a_failed_write_raises_and_completes_nothing() -> None:
    """A program that catches the error of a write and closes must not believe, nor publish, a file with a hole."""
    async with small_cluster() as cluster:
        worker = cluster.workers[0]
        worker.bytes_before_error = CHUNK
        worker.write_errors.append(OutOfSpace("full"))
        file = await cluster.fs.create_file("/f", write_type="MUST_CACHE", block_size_bytes=BLOCK)
        with pytest.raises(ResourceExhausted):
            await file.write(DATA)
            await file.flush()
        with pytest.raises(ResourceExhausted):
            await file.close()
        with pytest.raises(InvalidArgument):
            await file.write(b"more")
        assert not cluster.names.files["/f"].completed


async def test_copies_are_made_at_once_when_asked_for() -> None:
    """Two copies must be on two workers, or one failure loses both."""
    async with small_cluster(workers=3) as cluster:
        await cluster.fs.write_bytes("/f", DATA, write_type="MUST_CACHE", block_size_bytes=BLOCK, replication_min=2)
        holders = [worker for worker in cluster.workers if worker.blocks]
        copies = [block for worker in holders for block in worker.blocks]
        assert sorted(copies) == sorted(list(cluster.names.files["/f"].blockIds) * 2)
        assert await cluster.fs.read_bytes("/f") == DATA


async def test_no_file_is_reported_with_its_path() -> None:
    """The sentence is what a user sees."""
    async with small_cluster() as cluster:
        with pytest.raises(NotFound, match=r'(?m)^Path "/nope" does not exist\.$'):
            await cluster.fs.open_file("alluxio:///nope")


async def test_a_cancelled_read_leaves_the_buffer_and_no_open_file(tmp_path: Path) -> None:
    """It waited for a thread; the caller may use its buffer for other data by the time that one is free."""
    (tmp_path / "block").write_bytes(b"x" * (INLINE_BYTES_MAX + 1))
    reader, buffer = LocalBlockReader(None, f"{tmp_path}/block", 1, lambda _: None), bytearray(INLINE_BYTES_MAX + 1)
    with ThreadPoolExecutor(1) as threads:
        asyncio.get_running_loop().set_default_executor(threads)
        is_free = threading.Event()
        threads.submit(is_free.wait, 30)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(reader.pread(memoryview(buffer), 0), 0.01)
        await reader.close()
        is_free.set()
    assert (any(buffer), reader._users) == (False, 0)
