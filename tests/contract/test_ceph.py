"""The contract of storages on a real Ceph gateway."""

from __future__ import annotations

import asyncio
import functools
from collections.abc import AsyncIterator

import pytest
from tests.support.storage.ceph_server import CephServer
from tests.support.storage.contract import S3Contract
from tests.support.storage.keys_of_others import check_full_placeholders, check_strange_keys

from pyalluxio import ufs
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, CreateOptions, Ufs
from pyalluxio.ufs.attributes import Attributes, as_xattr, of_xattr

pytestmark = [pytest.mark.full, pytest.mark.ceph]

WRITERS, ROUNDS = 16, 25


@pytest.fixture
def s3(ceph: CephServer) -> CephServer:
    return ceph


class TestCeph(S3Contract):
    async def test_one_of_many_writers_wins(self, store: Ufs, root: str) -> None:
        """Two commits of a table would both be acknowledged, or the loser would get an error that it does not know."""
        condition = ABSENT
        for number in range(ROUNDS):
            contents = [b"%d of round %d" % (writer, number) for writer in range(WRITERS)]
            writes = (store.write(f"{root}/f", content, condition=condition) for content in contents)
            results = zip(contents, await asyncio.gather(*writes, return_exceptions=True), strict=True)
            winners = {content: result for content, result in results if not isinstance(result, ConditionFailed)}
            assert list(winners) == [await store.read(f"{root}/f", 0, 99)], winners
            status = await store.status(f"{root}/f")
            assert status is not None
            condition = Condition(status.content_hash)

    @pytest.mark.parametrize("length", [0, 1, 17 << 20])
    async def test_attributes_and_hash_outlive_a_rename(self, store: Ufs, root: str, length: int) -> None:
        attributes = Attributes({"content-type": "text/csv"}, {"made-by": "ann"}, {"team": "a b+c"})
        before = await store.write(f"{root}/f", bytes(length), CreateOptions(xattr=as_xattr(attributes)))
        await store.rename_file(f"{root}/f", f"{root}/g")
        after = await store.describe(f"{root}/g", with_tags=True)
        assert before is not None and after is not None
        assert (of_xattr(after.xattr), after.content_hash) == (attributes, before.content_hash)

    async def test_a_bucket_with_object_lock(self, ceph: CephServer) -> None:
        """It keeps versions, and with those Ceph 16 fails every `If-Match`, and ignores `If-None-Match`."""
        ceph.client.create_bucket(Bucket="locked", ObjectLockEnabledForBucket=True)
        lock = {"ObjectLockEnabled": "Enabled", "Rule": {"DefaultRetention": {"Mode": "GOVERNANCE", "Days": 1}}}
        ceph.client.put_object_lock_configuration(Bucket="locked", ObjectLockConfiguration=lock)
        store = ufs.open("s3://locked", ceph.options)
        for name in ("a", "b"):
            first = await store.write("/f", b"old", condition=ABSENT)
            assert first is not None
            await store.write("/f", b"new", condition=Condition(first.content_hash))
            for stale in (ABSENT, Condition(first.content_hash)):
                with pytest.raises(ConditionFailed):
                    await store.write("/f", b"late", condition=stale)
            await store.rename_file("/f", f"/{name}", condition=ABSENT)
        assert ceph.keys("locked") == ["a", "b"] and await store.read("/b", 0, 9) == b"new"
        await store.close()

    @pytest.mark.parametrize("is_overwrite", [True, False])
    async def test_versions_are_turned_on_later(
        self, store: Ufs, root: str, ceph: CephServer, is_overwrite: bool
    ) -> None:
        """From then on Ceph fails every `If-Match`, and ignores `If-None-Match`."""
        condition = ABSENT
        for content in (b"1", b"2"):
            status = await store.write("/f", content, condition=condition)
            assert status is not None
            condition = Condition(status.content_hash)
        ceph.client.put_bucket_versioning(
            Bucket=root.removeprefix("s3://"), VersioningConfiguration={"Status": "Enabled"}
        )
        with pytest.raises(ConditionFailed):
            await store.write("/f", b"first after the change", condition=ABSENT)
        path = "/f" if is_overwrite else "/new"
        await store.write(path, b"3", condition=condition if is_overwrite else ABSENT)
        with pytest.raises(ConditionFailed):
            await store.write(path, b"late", condition=ABSENT)
        assert await store.read(path, 0, 9) == b"3"

    async def test_keys_of_other_programs(self, ceph: CephServer) -> None:
        for check in (check_strange_keys, check_full_placeholders):
            bucket = ceph.new_bucket()
            put, keys = functools.partial(ceph.put, bucket), functools.partial(ceph.keys, bucket)
            store = ufs.open(f"s3://{bucket}", ceph.options)
            await check(store, f"s3://{bucket}", put, keys)
            await store.close()


class TestCephWithTls(S3Contract):
    """In a folder of a bucket, under a company's own authority."""

    @pytest.fixture
    def root(self, ceph: CephServer) -> str:
        return f"s3://{ceph.new_bucket()}/a folder/of it"

    @pytest.fixture
    async def store(self, root: str, ceph: CephServer, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Ufs]:
        monkeypatch.setenv("AWS_CA_BUNDLE", str(ceph.authority))
        store = ufs.open(root, ceph.options | {"alluxio.underfs.s3.endpoint": ceph.tls_endpoint})
        yield store
        await store.close()
