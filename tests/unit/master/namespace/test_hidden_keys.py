"""A listing at the S3 endpoint has every key of its bucket, wherever pages end and however wide the marks are."""

from __future__ import annotations

import random
from types import SimpleNamespace

import pytest

from pyalluxio.client import hidden_keys, key_listing
from pyalluxio.client.key_page import page_in, page_of
from pyalluxio.errors import AlluxioError
from pyalluxio.master.rpc.files.hidden_key_service import HiddenKeyService
from pyalluxio.proxy.s3 import keys
from pyalluxio.proxy.s3.names import Address
from pyalluxio.ufs import key_marks, raw_keys
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen.hidden_keys_pb2 import ListRequest
from pyalluxio.wire.server.handlers import Call
from tests.support.master.master_harness import OWNER, Disk
from tests.support.master.memory_bucket import MemoryBucket, UnknownBucket, by_folder, methods
from tests.support.scale import rounds

NAMES = ["x", "x", "x-1", "x.a", "x0", "y", "", ".", "..", "why?", "a\\b", "\x01"]
CALL = Call(Identity(OWNER, OWNER))


class Endpoint:
    """The listings of a proxy, whose calls go straight to a master. Its bucket is the folder `/b`."""

    def __init__(self, cluster, monkeypatch):
        self.service = HiddenKeyService(cluster.master.file_system, cluster.master.metadata)

        async def page(_, path, *, recursive, attributes, **wanted):
            options = {"options": {"recursive": recursive, "loadMetadataType": messages.ONCE}, "keys": wanted}
            request = messages.ListStatusPartialPRequest(path=path, options=options)
            return page_in(await cluster.call("list_status_partial", request))

        async def hidden_page(_, prefix, after, *, recursive):
            request = ListRequest(path=prefix, after=after, recursive=recursive)
            return page_of(await self.service.list_hidden_keys(request, CALL))

        async def bucket():
            return SimpleNamespace(is_direct=False)

        async def status(_):
            return None

        monkeypatch.setattr(key_listing, "page", page)
        monkeypatch.setattr(hidden_keys, "page", hidden_page)
        fs = SimpleNamespace(context=None)
        self._request = SimpleNamespace(address=Address("b"), fs=fs, bucket=bucket, status=status)

    async def list(self, prefix="", delimiter="", count=1000):
        listed, after = [], ""
        while True:
            found = await keys.find(self._request, keys.Query(prefix, delimiter, after, count))
            listed += sorted([*(found.folder + entry.position for entry in found.objects), *found.prefixes])
            if not found.is_truncated:
                return listed
            after = found.last

    async def left_out(self):
        return list((await self.service.find_left_out(ListRequest(path="/b", recursive=True), CALL)).keys)


def as_in_s3(stored, prefix, delimiter):
    ends = {key: key.find(delimiter, len(prefix)) if delimiter else -1 for key in stored if key.startswith(prefix)}
    return sorted({key if end < 0 else key[: end + 1] for key, end in ends.items()})


def random_keys(chance, count):
    made = ("/".join(chance.choice(NAMES) for _ in range(chance.randint(1, 3))) for _ in range(count))
    return {key for key in made if not key.endswith("/") and key and ".." not in key.split("/")[:-1] and key != ".."}


@pytest.mark.parametrize("seed", range(rounds("PYALLUXIO_KEY_SEEDS", 40, 2000)))
async def test_random_listings(seed, monkeypatch):
    chance = random.Random(seed)
    monkeypatch.setattr(key_marks, "CHARACTERS_MAX", chance.choice([20, 40, 2000]))
    monkeypatch.setattr(raw_keys, "PAGE_ENTRIES", chance.choice([3, 1000]))
    outer, inner, page_keys = random_keys(chance, 25), random_keys(chance, 6), chance.choice([2, 5, 1000])
    stored = [f"b/{key}" for key in outer]
    order = chance.choice([None, None, str, by_folder])  # the first promises the order of keys, and the third has it
    bucket = UnknownBucket(order, stored, page_keys=page_keys) if order else MemoryBucket(stored, page_keys=page_keys)
    async with bucket.disk(
        **{"alluxio.underfs.metadata.max.age": chance.choice(["1h", "immutable"])}
    ).master() as cluster:
        if inner and chance.random() < 0.3:
            await cluster.status("/b")
            await cluster.mount("/b/x5", MemoryBucket(inner, page_keys=page_keys).uri)
            outer |= {f"x5/{key}" for key in inner}
        endpoint = Endpoint(cluster, monkeypatch)
        for _ in range(8):
            key = chance.choice(sorted(outer))
            prefix, delimiter = (
                chance.choice(["", key[: chance.randint(0, len(key))]]),
                chance.choice(["", "/", "/", "-"]),
            )
            listed = await endpoint.list(prefix, delimiter, chance.choice([1, 3, 1000]))
            assert listed == as_in_s3(outer, prefix, delimiter), (prefix, delimiter)


async def test_only_the_page_with_a_hidden_key_costs_a_request_also_under_the_next_leader(monkeypatch):
    stored = sorted([*(f"{number:04}" for number in range(30)), "0015?"])
    bucket = MemoryBucket(f"b/{key}" for key in stored)
    disk = bucket.disk(**{"alluxio.underfs.metadata.max.age": "immutable"})
    async with disk.master() as cluster:
        assert len(await cluster.names("/b")) == 30
    async with disk.master() as cluster:
        endpoint = Endpoint(cluster, monkeypatch)
        bucket.taken()
        assert await endpoint.list(count=10) == stored
        assert methods(bucket) == {"LIST": 1}
        assert await endpoint.left_out() == ["0015?"]
        bucket.remove("b/0015?")
        assert await endpoint.left_out() == []
        bucket.taken()
        assert len(await endpoint.list(count=10)) == 30
        assert not bucket.taken()


@pytest.mark.parametrize(
    ("name", "key"),
    [("caf\udce9.csv", r"caf\xe9.csv"), ("\udcff/é", r"\xff/é"), (r"caf\xe9.csv", r"caf\x5cxe9.csv"), (r"a\b", r"a\b")],
    ids=["file", "folder", "like an escape", "backslash"],
)
async def test_a_name_in_a_folder_that_is_not_utf8_is_a_hidden_key(name, key, tmp_path, monkeypatch):
    """A copy would succeed without the file, and its user would then delete the original."""
    file = tmp_path / "old" / name
    file.parent.mkdir(parents=True)
    file.write_bytes(b"only copy")
    (tmp_path / "old/a").write_bytes(b"a")
    async with Disk().master() as cluster:
        await cluster.mount("/b", f"file://{tmp_path}")
        endpoint = Endpoint(cluster, monkeypatch)
        assert await endpoint.list() == sorted(["old/a", f"old/{key}"])
        assert await endpoint.left_out() == [f"old/{key}"]
        with pytest.raises(AlluxioError, match="files unknown here"):
            await cluster.delete("/b/old", recursive=True)
    assert await LocalUfs(str(tmp_path)).read(f"{tmp_path}/old/{key}", 0, 100) == b"only copy"


async def test_a_data_set_below_an_odd_name_is_not_listed_as_a_whole_for_its_first_page(monkeypatch):
    bucket = MemoryBucket((f"b/set//{number:04}" for number in range(2000)), page_keys=100)
    async with bucket.disk(**{"alluxio.underfs.metadata.max.age": "1h"}).master() as cluster:
        await cluster.status("/b")
        bucket.taken()
        found = await keys.find(Endpoint(cluster, monkeypatch)._request, keys.Query(count_max=50))
        assert len(found.objects) == 50
        assert methods(bucket)["LIST"] <= 4
