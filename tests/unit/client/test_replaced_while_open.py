"""Open files that are replaced, moved or deleted: a reader gets one whole version, or an error."""

from __future__ import annotations

import asyncio
import os

import pytest

from pyalluxio.errors import (
    AlluxioError,
    BlockDoesNotExist,
    FileIncomplete,
    InvalidPath,
    NotFound,
    OutOfRange,
    PermissionDenied,
    Unavailable,
)
from tests.support.client.connections import connect
from tests.support.client.files import DATA, write
from tests.support.client.small_cluster import BLOCK, CHUNK, SmallCluster, small_cluster

FINGERPRINT = "TYPE|FILE UFS|local OWNER|u GROUP|g MODE|420 CONTENT_HASH|old "


def other_fingerprint(cluster: SmallCluster) -> None:
    """Change the bytes behind an unchanged inode."""
    cluster.names.files["/f"].ufsFingerprint = FINGERPRINT.replace("old", "new")
    cluster.workers[0].ufs["/ufs/f"] = bytes(len(DATA))


@pytest.mark.parametrize("way", ["begun", "not begun", "positioned"])
@pytest.mark.parametrize(
    "length", [len(DATA), 2 * len(DATA), 100, None], ids=["same", "longer", "shorter", "same file"]
)
async def test_bytes_of_two_versions_are_never_mixed(way: str, length: int | None) -> None:
    """A reader that resumes in the file's successor returns bytes that no file ever had.

    One that has returned nothing yet reads the successor from its start: `cat` need not fail for that.
    """
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        cluster.names.files["/f"].ufsFingerprint = FINGERPRINT
        async with await cluster.fs.open_file("/f") as file:
            if way == "begun":
                assert await file.read(1) == DATA[:1]
            cluster.workers[0].read_errors.append(Unavailable("The worker is going down."))
            cluster.workers[0].bytes_before_error = CHUNK + 10
            if length is None:
                other_fingerprint(cluster)
            else:
                await cluster.fs.write_bytes(
                    "/f", bytes(length), write_type="THROUGH", block_size_bytes=BLOCK, overwrite=True
                )
            if way != "begun":
                new = bytes(len(DATA) if length is None else length)
                assert await (file.read() if way == "not begun" else file.pread(0, 2 * len(DATA))) == new
                return
            with pytest.raises(OutOfRange, match="/f was replaced while it was read"):
                await file.read()


@pytest.mark.parametrize(
    "way", ["pread", "pread of a part", "pread_into", "read", "read of a part", "readinto", "read_start"]
)
@pytest.mark.parametrize("told_by", ["length", "status"])
async def test_a_longer_successor_is_not_cut_to_the_old_length(way: str, told_by: str) -> None:
    """Who reads by the length from `open` would take the first half of the new file for all of it."""
    new = bytes(2 * len(DATA))
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        async with await cluster.fs.open_file("/f") as file:
            length = file.length if told_by == "length" else file.status.length
            cluster.workers[0].read_errors.append(OutOfRange("Replaced."))
            await cluster.fs.write_bytes("/f", new, write_type="THROUGH", block_size_bytes=BLOCK, overwrite=True)
            if way == "read_start":  # as `fs head` does, which knows no length
                assert await file.read_start(100) == new[:100]
                return
            reads = {
                "pread": lambda: file.pread(0, length + 1),
                "pread of a part": lambda: file.pread(0, length // 2),
                "pread_into": lambda: file.pread_into(0, bytearray(length)),
                "read": lambda: file.read(length),
                "read of a part": lambda: file.read(length // 2),
                "readinto": lambda: file.readinto(bytearray(length)),
            }
            with pytest.raises(OutOfRange, match="/f was replaced while it was read"):
                await reads[way]()


@pytest.mark.parametrize("length", [len(DATA), 2 * len(DATA), 100], ids=["same", "longer", "shorter"])
@pytest.mark.parametrize("way", ["seek", "read_end", "middle", "positioned"])
async def test_the_end_of_a_file_that_was_replaced(way: str, length: int) -> None:
    """`fs tail` failed once after every rotation of a log; a place in the middle may make no sense in the new file."""
    new = bytes(length - 50) + DATA[:50]
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        async with await cluster.fs.open_file("/f") as file:
            cluster.workers[0].read_errors.append(OutOfRange("Replaced."))
            await cluster.fs.write_bytes("/f", new, write_type="THROUGH", block_size_bytes=BLOCK, overwrite=True)
            if way == "seek":
                end = file.seek(-50, 2)
                assert await file.read() == DATA[:50]
                if length != len(DATA):
                    with pytest.raises(OutOfRange, match="was replaced"):
                        file.seek(end - 10)
                assert file.tell() == length
                file.seek(length - 60)
                assert await file.read() == new[-60:]
            elif way == "read_end":
                assert await file.read_end(200) == new[-200:]
                assert await file.read_end(20, 10) == new[-30:-10]
            else:
                file.seek(BLOCK)
                with pytest.raises(OutOfRange, match="was replaced"):
                    await (file.read(10) if way == "middle" else file.pread(BLOCK, 10))


async def test_a_place_that_the_new_file_is_too_short_for() -> None:
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        async with await cluster.fs.open_file("/f") as file:
            cluster.workers[0].read_errors.append(OutOfRange("Replaced."))
            await write(cluster, "/g", DATA[:100], "THROUGH")
            cluster.names.files["/f"] = cluster.names.files["/g"]
            file.seek(-200, 2)
            with pytest.raises(OutOfRange, match="was replaced"):
                await file.read()


async def test_a_read_that_failed_is_repeated_from_its_beginning() -> None:
    """A program that tried again got the rest of the file without what the failed read had taken."""
    async with small_cluster(block_read_ms=0) as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        async with await cluster.fs.open_file("/f") as file:
            cluster.workers[0].read_errors.append(PermissionDenied("Not now."))
            cluster.workers[0].bytes_before_error = CHUNK
            with pytest.raises(PermissionDenied):
                await file.read()
            assert await file.read() == DATA


@pytest.mark.parametrize(("successor", "error"), [("file", FileIncomplete), ("directory", InvalidPath)])
async def test_what_took_the_place_of_an_open_file_must_be_a_whole_one(
    successor: str, error: type[AlluxioError]
) -> None:
    """A reader that had returned nothing yet went on with the new file, which was empty while it was written."""
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        async with await cluster.fs.open_file("/f") as file:
            cluster.workers[0].read_errors.append(OutOfRange("Replaced."))
            now = cluster.names.files["/f"]
            now.fileId, now.length = now.fileId + (1 << 24), 0
            now.completed, now.folder = successor == "directory", successor == "directory"
            with pytest.raises(error):
                await file.read()


async def test_a_moved_file_is_not_reported_as_a_missing_block() -> None:
    """The number of a block that is nowhere looks like lost data."""
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        async with await cluster.fs.open_file("/f") as file:
            assert await file.read(1) == DATA[:1]
            cluster.names.files["/moved"] = cluster.names.files.pop("/f")
            cluster.workers[0].read_errors += [BlockDoesNotExist("Block 7 is nowhere.")] * 3
            with pytest.raises(NotFound, match='Path "/f" does not exist'):
                await file.read()


async def test_a_worker_that_finds_too_few_bytes_makes_the_reader_look_again() -> None:
    """The reader must hear that the file is another one now, or gone, and not only that bytes are missing."""
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        async with await cluster.fs.open_file("/f") as file:
            assert await file.read(1) == DATA[:1]
            cluster.workers[0].read_errors += [OutOfRange("Too short.")] * 3
            with pytest.raises(OutOfRange, match="Too short"):
                await file.read()
            await write(cluster, "/g")
            cluster.names.files["/f"].fileId = cluster.names.files["/g"].fileId
            with pytest.raises(OutOfRange, match="was replaced while it was read"):
                await file.read()
            await cluster.fs.delete("/f")
            with pytest.raises(NotFound, match="/f"):
                await file.read()


async def test_a_file_that_is_persisted_while_it_is_read_is_no_other_file() -> None:
    """A fingerprint appears when the file is persisted; its bytes stay the same."""
    async with small_cluster(workers=2) as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        async with await cluster.fs.open_file("/f") as file:
            for worker in cluster.workers:
                worker.read_errors.append(Unavailable("The worker is going down."))
            cluster.names.files["/f"].ufsFingerprint = FINGERPRINT
            cluster.names.files["/f"].lastModificationTimeMs += 1
            assert await file.read() == DATA


@pytest.mark.parametrize("way", ["status", "seek"])
async def test_a_buffered_file_is_not_cut_to_the_old_length(way: str) -> None:
    """Its buffer hides how many bytes the program has asked for."""
    async with small_cluster() as cluster:
        await write(cluster, "/f", b"old" * 100, "THROUGH")
        fs = await asyncio.to_thread(connect, cluster)
        try:
            file = await asyncio.to_thread(fs.open, "/f")
            length = file.status.length if way == "status" else file.seek(0, os.SEEK_END)
            file.seek(0)
            await cluster.fs.write_bytes("/f", b"new" * 200, write_type="THROUGH", overwrite=True)
            cluster.workers[0].read_errors.append(OutOfRange("Replaced."))
            with pytest.raises(OutOfRange, match="/f was replaced while it was read"):
                await asyncio.to_thread(file.read, length)
            await asyncio.to_thread(file.close)
        finally:
            await asyncio.to_thread(fs.close)


async def test_a_whole_read_outlasts_several_replacements(monkeypatch: pytest.MonkeyPatch) -> None:
    """It went on with one new version only, although its caller had seen nothing yet."""
    async with small_cluster() as cluster:
        await write(cluster, "/f", DATA, "THROUGH")
        versions, get_status = [b"last", b"second"], cluster.fs.context.master.get_status

        async def replace_afterwards(path: str, options: object) -> object:
            status = await get_status(path, options)
            if versions:
                monkeypatch.undo()
                await cluster.fs.write_bytes("/f", versions.pop(), write_type="THROUGH", overwrite=True)
                cluster.workers[0].read_errors.append(OutOfRange("Replaced."))
                monkeypatch.setattr(cluster.fs.context.master, "get_status", replace_afterwards)
            return status

        monkeypatch.setattr(cluster.fs.context.master, "get_status", replace_afterwards)
        assert await cluster.fs.read_bytes("/f") == b"last"
