"""A deletion removes only what the cluster has shown, and `rmdir` lists no more than it has to."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from contextlib import nullcontext
from functools import partial

import pytest

from pyalluxio.errors import DirectoryNotEmpty, FailedPrecondition, FileDoesNotExist, OtherVersionKept, UfsAccessDenied
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.wire.gen import common_pb2
from tests.support.master.listing_calls import length
from tests.support.master.master_harness import Disk, Harness
from tests.support.master.memory_bucket import MemoryBucket, UnknownBucket, by_hash, methods
from tests.support.master.periodic_checks import checks
from tests.support.waiting import until

HOUR_MS = 3_600_000


def before(bucket: MemoryBucket, request: str, change: Callable[[], object], *, number: int = 1) -> None:
    """Let another program change the bucket right before it answers a request for the `number`th time."""

    def check() -> None:
        if bucket.requests.count(request) == number:
            bucket.on_request = int
            change()

    bucket.taken()
    bucket.on_request = check


def store_now(master: Harness, bucket: MemoryBucket, key: str) -> Stored:
    """Write an object as another program does, with the time of the master's clock."""
    new = bucket.store(key)
    bucket.objects[key] = Stored(key, new.length_bytes, master.clock.ms, new.content_hash)
    return bucket.objects[key]


@pytest.mark.parametrize("recursive", [False, True])
@pytest.mark.parametrize("waited_ms", [8000, HOUR_MS])
@pytest.mark.parametrize("age", ["1min", "immutable"])
async def test_a_hidden_version_survives_one_deletion(age: str, waited_ms: int, recursive: bool) -> None:
    """`mv` copied the cached version, and destroyed the only copy of the new one, however long the copy took."""
    bucket, path = MemoryBucket(["d/f", "d/g", "other"]), "/d" if recursive else "/d/f"
    async with bucket.disk(**{MAX_AGE: age}).master() as master:
        await master.names("/d")
        new = store_now(master, bucket, "d/f")
        master.clock.ms += waited_ms
        with pytest.raises(OtherVersionKept, match='"/d/f" was not deleted: another program'):
            await master.delete(path, recursive=recursive)
        assert bucket.objects["d/f"] == new
        assert await length(master, "/d/f") == new.length_bytes
        await master.delete(path, recursive=recursive)
        assert "d/f" not in bucket.objects


@pytest.mark.parametrize("key", ["d/new", "d/deep/er/new"])
async def test_an_object_that_a_listing_has_hidden_survives_one_deletion(key: str) -> None:
    """A folder that was downloaded by its cached listing, and then deleted, lost what that listing lacked."""
    bucket = MemoryBucket(["d/f", "other"])
    async with bucket.disk().master() as master:
        await master.names("/d", recursive=True, withoutIds=True)
        store_now(master, bucket, key)
        with pytest.raises(OtherVersionKept, match=f'"/{key}" was not deleted'):
            await master.delete("/d", recursive=True)
        assert set(bucket.objects) == {"d/f", key, "other"}
        await master.delete("/d", recursive=True)
        assert set(bucket.objects) == {"other"}


@pytest.mark.parametrize(("path", "key"), [("/d/f", "d/f"), ("/d", "d/f"), ("/d", "d/new"), ("/e", "e/new")])
async def test_what_was_never_hidden_is_deleted_at_once(path: str, key: str) -> None:
    """A cleanup must not fail because the cluster has shown an older version last week."""
    bucket = MemoryBucket(["d/f", "other"])
    async with bucket.disk().master() as master:
        await master.names("/d")
        master.clock.ms += HOUR_MS
        store_now(master, bucket, key)
        master.clock.ms += 1000
        await master.delete(path, recursive=path != "/d/f")
        assert key not in bucket.objects


@pytest.mark.parametrize("with_ids", [False, True])
@pytest.mark.parametrize("key", ["d/new", "d/deep/er/new"])
async def test_a_file_that_a_reused_listing_has_missed_survives_one_deletion(key: str, with_ids: bool) -> None:
    """`mv` copied a folder by a cached listing, listed it again to delete it, and destroyed the new file."""
    bucket = MemoryBucket(["d/f", "other"])
    async with bucket.disk().master() as master:
        list_all = partial(master.names, "/d", recursive=True, withoutIds=not with_ids)
        await list_all()
        store_now(master, bucket, key)
        master.clock.ms += 500
        assert await list_all() == ["/d/f"]
        master.clock.ms += HOUR_MS
        assert f"/{key}" in await list_all()
        await master.status(f"/{key}")  # as the kernel does before an unlink
        await master.delete("/d/f")
        with pytest.raises(OtherVersionKept, match=f'"/{key}" was not deleted'):
            await master.delete(f"/{key}")
        assert key in bucket.objects
        await master.delete(f"/{key}")
        assert key not in bucket.objects


@pytest.mark.parametrize("is_reused", [False, True])
async def test_a_folder_that_was_still_shown_as_missing(is_reused: bool) -> None:
    """`aws s3 cp --recursive` copied nothing and succeeded, and `aws s3 rm --recursive` then found the file."""
    bucket = MemoryBucket(["other"])
    async with bucket.disk().master() as master:
        with pytest.raises(FileDoesNotExist):
            await master.names("/a/d")
        store_now(master, bucket, "a/d/new")
        if is_reused:
            with pytest.raises(FileDoesNotExist):
                await master.names("/a/d")
        master.clock.ms += HOUR_MS
        assert await master.names("/a/d") == ["/a/d/new"]
        with pytest.raises(OtherVersionKept) if is_reused else nullcontext():
            await master.delete("/a/d/new")
        assert ("a/d/new" in bucket.objects) == is_reused


@pytest.mark.parametrize(("source", "moved"), [("/old/f", "/d/moved"), ("/old", "/d/moved/f")])
async def test_what_is_renamed_into_a_folder_was_not_missed_there(source: str, moved: str) -> None:
    """The file is older than the answer that its new folder is missing, so its deletion was refused."""
    bucket = MemoryBucket(["old/f", "other"])
    async with bucket.disk().master() as master:
        with pytest.raises(FileDoesNotExist):
            await master.names("/d")
        store_now(master, bucket, "d/new")
        with pytest.raises(FileDoesNotExist):
            await master.names("/d")
        master.clock.ms += HOUR_MS
        await master.rename(source, "/d/moved")
        await master.delete(moved)
        assert moved[1:] not in bucket.objects
        with pytest.raises(OtherVersionKept):
            await master.delete("/d/new")


async def test_a_file_that_a_reused_listing_has_missed_in_a_file_system() -> None:
    """Folders and HDFS keep no pages to compare."""
    async with Disk(**{MAX_AGE: "1min"}).master() as master:
        await master.ufs.put("/data/d/f", b"old")
        await master.names("/d")
        await master.ufs.put("/data/d/new", b"only copy")
        assert await master.names("/d") == ["/d/f"]
        master.clock.ms += HOUR_MS
        assert await master.names("/d") == ["/d/f", "/d/new"]
        with pytest.raises(OtherVersionKept, match='"/d/new" was not deleted'):
            await master.delete("/d", recursive=True)
        await master.delete("/d", recursive=True)
        assert "/data/d/new" not in master.ufs.paths()


@pytest.mark.parametrize("why", ["it was opened", "no listing was reused", "it came after the reuse"])
async def test_a_new_file_that_no_caller_can_have_missed_is_deleted_at_once(why: str) -> None:
    """A program that polls a folder, and reads and deletes each new file, must not fail."""
    bucket = MemoryBucket(["d/f", "other"])
    async with bucket.disk().master() as master:
        list_all = partial(master.names, "/d", withoutIds=True)
        await list_all()
        if why == "it came after the reuse":
            await list_all()
            master.clock.ms += 2000
        store_now(master, bucket, "d/new")
        if why == "it was opened":
            assert await list_all() == ["/d/f"]
        master.clock.ms += HOUR_MS
        assert "/d/new" in await list_all()
        if why == "it was opened":
            await master.status("/d/new", accessMode=common_pb2.READ)
        await master.delete("/d/new")
        assert "d/new" not in bucket.objects


async def test_a_folder_that_a_deleted_object_has_hidden_is_found() -> None:
    """A copy of `a/below` failed as missing, right after the deletion of `a`."""
    bucket = MemoryBucket(["a", "a/below"])
    async with bucket.disk().master() as master:
        await master.delete("/a")
        assert await length(master, "/a/below") == bucket.objects["a/below"].length_bytes


@pytest.mark.parametrize("with_ids", [False, True])
@pytest.mark.parametrize("is_renamed", [False, True])
async def test_such_a_folder_is_in_the_next_listing(is_renamed: bool, with_ids: bool) -> None:
    """A second `rm -r` found the folder empty, and still could not remove it."""
    bucket = MemoryBucket(["d/a", "d/a/below", "d/b"])
    async with bucket.disk().master() as master:
        assert await master.names("/d", withoutIds=not with_ids) == ["/d/a", "/d/b"]
        await (master.rename("/d/a", "/moved") if is_renamed else master.delete("/d/a"))
        assert await master.names("/d", withoutIds=not with_ids) == ["/d/a", "/d/b"]
        await master.delete("/d/a/below")
        assert "d/a/below" not in bucket.objects


@pytest.mark.parametrize("waited_ms", [2000, HOUR_MS])
async def test_reading_tags_shows_no_version(waited_ms: int) -> None:
    """GET, GetObjectTagging and DELETE destroyed a version that only the request for the tags had found."""
    bucket = MemoryBucket(["f"])
    async with bucket.disk().master() as master:
        await master.status("/f")
        master.clock.ms += 2000
        new = store_now(master, bucket, "f")
        master.clock.ms += waited_ms
        for _ in range(2):
            await master.status("/f", withObjectAttributes=True, withObjectTags=True)
        with pytest.raises(OtherVersionKept):
            await master.delete("/f")
        assert bucket.objects["f"] == new


async def test_a_repeated_call_is_refused_again() -> None:
    """The client repeats a call whose reply was lost, and by then the cluster knows the new version."""
    bucket = MemoryBucket(["f"])
    async with bucket.disk().master() as master:
        await master.status("/f")
        bucket.store("f")
        for _ in range(2):
            with pytest.raises(OtherVersionKept):
                await master.delete("/f", operation=1)
        await master.delete("/f", operation=2)
        assert "f" not in bucket.objects


async def test_unchecked_deletes_any_version_with_one_request() -> None:
    """The caller has asked for that."""
    bucket = MemoryBucket(["f", "g"])
    async with bucket.disk().master() as master:
        await master.names("/")
        bucket.store("f")
        bucket.taken()
        await master.delete("/f", unchecked=True)
        assert bucket.taken() == ["DELETE f"]


@pytest.mark.parametrize("key", ["d/f", "d/new"])
async def test_what_is_written_during_a_recursive_deletion_stays(key: str) -> None:
    """The deletion listed the folder again after its check, and removed whatever it found."""
    bucket = MemoryBucket(["d/f", "d/g", "other"])
    async with bucket.disk().master() as master:
        await master.names("/d")
        before(bucket, "HEAD d", lambda: bucket.store(key))
        with pytest.raises(OtherVersionKept):
            await master.delete("/d", recursive=True)
        assert await length(master, f"/{key}") == bucket.objects[key].length_bytes


async def test_a_tree_takes_no_request_for_each_file() -> None:
    """Its listing has the versions."""
    bucket = MemoryBucket(["other", *(f"d/{number}" for number in range(200))])
    async with bucket.disk().master() as master:
        await master.names("/", recursive=True)
        bucket.taken()
        await master.delete("/d", recursive=True)
        assert methods(bucket) == {"LIST": 3, "HEAD": 1, "DELETE": 2}


async def test_deletions_at_the_same_moment_share_a_request(monkeypatch: pytest.MonkeyPatch) -> None:
    """DeleteObjects would otherwise take two requests for each key. A refusal of one key must not fail the others."""
    names = [f"f{number}" for number in range(20)]
    bucket, batches = MemoryBucket([*names, "locked", "replaced"]), []
    delete_unchanged = bucket.delete_unchanged

    async def record(objects: Sequence[Stored]) -> list[Stored]:
        batches.append(len(objects))
        if any(each.key == "locked" for each in objects):
            raise UfsAccessDenied("The bucket denies access to locked.")
        return await delete_unchanged(objects)

    monkeypatch.setattr(bucket, "delete_unchanged", record)
    ufs, known = ObjectUfs("/", bucket), dict(bucket.objects)
    new = bucket.store("replaced")

    async def delete(*keys: str) -> list[object]:
        batches.clear()
        calls = [ufs.delete_version(f"/{key}", known[key].length_bytes, known[key].content_hash) for key in keys]
        return await asyncio.gather(*calls, return_exceptions=True)

    assert await delete(*names[:10], "replaced") == [*[None] * 10, new]
    assert batches == [11]
    *others, refusal = await delete(*names[10:], "locked")
    assert (others, type(refusal)) == ([None] * 10, UfsAccessDenied)
    assert set(bucket.objects) == {"locked", "replaced"}


async def test_a_time_to_live_does_not_delete_a_newer_version() -> None:
    """It was set for the old one."""
    bucket = MemoryBucket(["f"])
    async with bucket.disk().master() as master:
        await master.status("/f")
        await master.set("/f", commonOptions={"ttl": 1000, "ttlAction": "DELETE"})
        new = bucket.store("f")
        master.clock.ms += 2000
        for _ in range(2):
            await checks(master).expire_ttl()
        assert bucket.objects["f"] == new
        assert await length(master, "/f") == new.length_bytes


@pytest.mark.parametrize("recursive", [False, True])
async def test_a_file_system_is_asked_first(recursive: bool) -> None:
    """Folders and HDFS have no conditions."""
    path = "/d" if recursive else "/d/f"
    async with Disk().master() as master:
        await master.ufs.put("/data/d/f", b"old")
        await master.names("/d")
        await master.ufs.put("/data/d/f", b"newer")
        with pytest.raises(OtherVersionKept):
            await master.delete(path, recursive=recursive)
        assert await length(master, "/d/f") == 5
        await master.delete(path, recursive=recursive)
        assert "/data/d/f" not in master.ufs.paths()


async def test_rmdir_keeps_a_file_that_appears_in_a_file_system() -> None:
    """The empty folder was deleted recursively."""
    async with Disk().master() as master:
        await master.ufs.make_directory("/data/d")
        await master.status("/d")
        gate = master.ufs.waiting["delete_directory"] = asyncio.Event()
        deletion = asyncio.ensure_future(master.delete("/d"))
        await until(lambda: master.ufs.asked("delete_directory"))
        await master.ufs.put("/data/d/new")
        gate.set()
        with pytest.raises(FailedPrecondition):
            await deletion
        assert "/data/d/new" in master.ufs.paths()


@pytest.mark.parametrize("is_known", [False, True])
@pytest.mark.parametrize("age", ["1min", "immutable"])
@pytest.mark.parametrize("is_sorted", [True, False])
async def test_rmdir_of_a_large_folder_reads_its_first_page(is_sorted: bool, age: str, is_known: bool) -> None:
    """`os.removedirs` tries the parent of each folder that it removes, which may hold a whole data set."""
    keys = [f"images/{number:05}.png" for number in range(8000)]
    bucket = MemoryBucket(keys) if is_sorted else UnknownBucket(by_hash, keys)
    async with bucket.disk(**{MAX_AGE: age}).master() as master:
        await master.status("/images/00007.png" if is_known else "/images")
        master.clock.ms += HOUR_MS
        bucket.taken()
        with pytest.raises(DirectoryNotEmpty):
            await master.delete("/images")
        assert methods(bucket)["LIST"] == 1
