"""A new folder, the rename of a new file and a new file's mode need no answer that the leader has already."""

from __future__ import annotations

from typing import Any

import pytest

from pyalluxio.client.options import pmode
from pyalluxio.errors import FileAlreadyExists
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from pyalluxio.master.namespace.storage.current_names import JUST_WRITTEN_MS
from pyalluxio.ufs.attributes import CONTENT_TYPE
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.clocks import count_only_waiting
from tests.support.master.master_harness import CACHE_THROUGH, MUST_CACHE, Disk, Harness, plain
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.master.publishing import BEGIN, END, step


@pytest.fixture(autouse=True)
async def _own_clock(monkeypatch: pytest.MonkeyPatch) -> None:
    """Listings are cut into portions by the loop's time."""
    count_only_waiting(monkeypatch)


async def write(master: Harness, bucket: MemoryBucket, path: str, **options: Any) -> None:
    """Write a file through, as a client and its worker do."""
    info = await master.create(path, write_type=CACHE_THROUGH, **options)
    await step(master, BEGIN, info.ufsPath, fileId=info.fileId, number=7)
    stored = bucket.store(path[1:])
    report = {"fileId": info.fileId, "contentHash": stored.content_hash}
    await step(master, END, info.ufsPath, number=7, length=stored.length_bytes, **report)
    await master.complete(path, ufsLength=stored.length_bytes, **report)


async def test_a_secure_leader_makes_a_folder_with_one_request() -> None:
    """It asked twice for each name that the listing of the parent had just lacked."""
    bucket = MemoryBucket(["d/f"])
    async with bucket.disk(**{SECURE: "true"}).master() as master:
        await master.names("/d")
        bucket.taken()
        for path in ("/d/a", "/d/b", "/d/a/c"):
            await master.mkdir(path, write_type=CACHE_THROUGH)
        assert bucket.taken() == ["PUT d/a/", "PUT d/b/", "PUT d/a/c/"]


@pytest.mark.parametrize("how", ["expired", "immutable", "trusted"])
async def test_only_a_young_answer_of_the_storage_lets_a_user_own_a_new_folder(how: str) -> None:
    """The user would own the way to another program's files. Any writer of a folder may declare it as compared."""
    bucket = MemoryBucket(["d/f"])
    async with bucket.disk(**{SECURE: "true", MAX_AGE: how if how == "immutable" else "1min"}).master() as master:
        await master.names("/d")
        await master.set("/d", mode=0o777)
        bucket.store("d/theirs/secret")
        master.clock.ms += 6_000
        if how == "trusted":
            request = messages.SetAttributePRequest(path="/d", options={"countsAsSynced": True})
            await master.call("set_attribute", request, "ann")
        with pytest.raises(FileAlreadyExists):
            await master.mkdir("/d/theirs", user="ann", write_type=CACHE_THROUGH)
        assert (await master.status("/d/theirs")).owner != "ann"


@pytest.mark.parametrize(
    "how", ["just written", "a while ago", "with attributes", "without an age", "by another program"]
)
async def test_a_rename_asks_for_its_source_unless_that_was_just_written(how: str) -> None:
    """Only a HEAD shows the KMS key and the storage class that the copy of any other object has to ask for."""
    bucket = MemoryBucket(["d/other"])
    async with bucket.disk(**{MAX_AGE: "0" if how == "without an age" else "1min"}).master() as master:
        await master.names("/d")
        if how == "by another program":
            bucket.store("d/f.partial")
            await master.status("/d/f.partial", confirmsAbsence=True)
        else:
            xattr = {CONTENT_TYPE: b"text/csv"} if how == "with attributes" else {}
            await write(master, bucket, "/d/f.partial", xattr=xattr)
        master.clock.ms += JUST_WRITTEN_MS if how == "a while ago" else 0
        bucket.taken()
        await master.rename("/d/f.partial", "/d/f")
        requests = bucket.taken()
        head_count = {"just written": 0, "without an age": 2}.get(how, 1)  # without an age, the lookup takes one, too
        assert requests[: requests.index("COPY d/f")].count("HEAD d/f.partial") == head_count
        assert sorted(bucket.objects) == ["d/f", "d/other"]


@pytest.mark.parametrize(
    ("user", "write_type", "mode"),
    [("ann", MUST_CACHE, 0o640), ("bob", MUST_CACHE, 0o666), ("ann", CACHE_THROUGH, 0o666)],
)
async def test_a_completion_sets_only_a_mode_that_needs_nothing_else(user: str, write_type: int, mode: int) -> None:
    """Other writers of a file may not change its mode, and a folder has to get that of a stored file, too."""
    async with Disk().master() as master:
        await master.mkdir("/d", mode=0o777, write_type=CACHE_THROUGH)
        info = await master.create("/d/f", user="ann", write_type=write_type)
        await master.set("/d/f", user="ann", mode=0o666)
        if write_type == CACHE_THROUGH:
            await master.ufs.put(plain(info.ufsPath))
        await master.complete("/d/f", user=user, mode=pmode(0o640))
        assert (await master.status("/d/f")).mode == mode
