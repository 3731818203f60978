"""Objects that are listed in runs must look exactly like those that are listed one by one."""

from __future__ import annotations

import random
from contextlib import suppress

import pytest
from msgspec.structs import replace

from pyalluxio.client.file_info import listed_files
from pyalluxio.client.key_page import page_in
from pyalluxio.errors import AlluxioError
from pyalluxio.master.ops import list_children
from pyalluxio.master.ops.listed_page import ListedPage
from pyalluxio.ufs.stored_etag import ETAG
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.memory_bucket import MemoryBucket
from tests.support.scale import rounds

NAMES = ("a", "a-1", "a-2", "a-2-x", "a.b", "a0", "a1", "b", "c", "d e", "f", "g", "é")


async def streamed(master, path, **options):
    pages = [page async for page in master.pages(path, withoutIds=True, takesSiblings=True, **options)]
    return [info for page in pages for info in messages.ListStatusPResponse.FromString(page).fileInfos]


async def partial(master, path, recursive=False, **more):
    options = {"withoutIds": True, "takesSiblings": True, "loadMetadataType": messages.ONCE, "recursive": recursive}
    request = messages.ListStatusPartialPRequest(path=path, options={"options": options, **more})
    return await master.call("list_status_partial", request)


async def random_listing(master, seed):
    chance = random.Random(seed)
    recursive, count = chance.random() < 0.5, chance.choice([1, 2, 3, 7, 1000])
    after, prefix = chance.choice(["", chance.choice(NAMES), "b/a0"]), chance.choice(["", "", "a", "a-"])
    offset = chance.choice([{"startAfter": after}, {"offsetCount": 2}, {"prefix": f"/{prefix}"}, {"prefix": "/b/a"}])
    batch = await partial(master, "/d", recursive, batchSize=count, **offset)
    keys = {"count": count, "after": after, "prefix": prefix, "fileAttribute": chance.choice([ETAG, "other"])}
    options = {"namePrefix": prefix, "resumeAfter": after, "excludeMountInfo": chance.random() < 0.3}
    return (
        listed_files(await streamed(master, "/d", recursive=recursive, messageLength=count, **options)),
        (listed_files(batch.fileInfos), batch.isTruncated, batch.fileCount),
        page_in(await partial(master, "/d", recursive, keys=keys)),
    )


@pytest.mark.parametrize("seed", range(rounds("PYALLUXIO_RUN_SEEDS", 12, 300)))
async def test_runs_change_no_answer(seed, monkeypatch):
    chance = random.Random(seed)
    monkeypatch.setattr(list_children, "OBJECTS_MAX", chance.choice([2, 4, 250]))
    folders = chance.sample(NAMES, 3)
    keys = [f"d/{folder}/{name}" for folder in folders for name in chance.sample(NAMES, 9)]
    keys += [f"d/{name}" for name in NAMES if chance.random() < (0.2 if name in folders else 0.9)]
    bucket = MemoryBucket(keys, page_keys=chance.choice([5, 1000]))
    for odd in ({"length_bytes": 0}, {"content_hash": "a b|c"}, {"content_hash": "f" * 32, "is_hash_opaque": True}):
        for key in chance.sample(keys, 2):
            bucket.objects[key] = replace(bucket.objects[key], **odd)
    async with bucket.disk().master() as master:
        assert any(info.siblings.names for info in await streamed(master, "/d", recursive=True))
        for step in range(6):
            with suppress(AlluxioError):
                path = "/" + chance.choice(keys)
                await (master.delete(path) if step % 2 else master.set(path, mode=0o600))
            await random_listing(master, f"{seed} {step}")  # so that both find the same pages
            in_runs = await random_listing(master, f"{seed} {step}")
            with monkeypatch.context() as patch:
                patch.setattr(ListedPage, "row_numbers", lambda *_: {})
                assert in_runs == await random_listing(master, f"{seed} {step}")


async def test_a_folder_of_objects_takes_few_statuses():
    """Each status costs the leader as much as twenty objects in a run."""
    async with MemoryBucket(f"d/{number:04}" for number in range(1000)).disk().master() as master:
        for infos in (await streamed(master, "/d"), (await partial(master, "/d", batchSize=1000)).fileInfos):
            assert (len(infos), len(listed_files(infos))) == (4, 1000)
