"""A writer that knows the original of its bytes lets the bucket copy them, but only ever stores what was written."""

from __future__ import annotations

import random
from collections.abc import AsyncIterator
from dataclasses import dataclass

import pytest
from botocore.session import Session
from tests.support.storage.odd_buckets import options
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server

from pyalluxio import ufs
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, Ufs
from pyalluxio.ufs.interface import Original

pytestmark = pytest.mark.seaweedfs

LARGE = random.Random(1).randbytes(17 << 20)
SMALL = LARGE[:200_000]
both_sizes = pytest.mark.parametrize("data", [SMALL, LARGE], ids=["whole", "parts"])


@dataclass
class Bucket:
    server: S3Server
    odd: OddService
    name: str
    store: Ufs

    async def copy(self, data: bytes, condition: Condition | None = ABSENT, **of_original: bool) -> int:
        """Write "new" as a copy of "old", check the object, and return how many bytes were uploaded."""
        writer = await self.store.create("/new")
        writer.use_original(Original("old", **of_original))
        await writer.write(data)
        content_hash = await writer.close(condition=condition)
        stored = self.server.client.get_object(Bucket=self.name, Key="new")
        assert (stored["Body"].read() == data, stored["ETag"], stored["Metadata"]) == (True, f'"{content_hash}"', {})
        return sum(len(request.body) for request in self.odd.requests if request.method == "PUT")


def is_copy(request: Request) -> bool:
    return request.headers.get("x-amz-copy-source", "").endswith("/old")


@pytest.fixture
async def bucket(seaweedfs: S3Server) -> AsyncIterator[Bucket]:
    with odd_service(seaweedfs.endpoint) as odd:
        name = seaweedfs.new_bucket()
        store = ufs.open(f"s3://{name}", options(seaweedfs, odd))
        yield Bucket(seaweedfs, odd, name, store)
        await store.close()


@both_sizes
async def test_equal_bytes_are_not_uploaded(bucket: Bucket, data: bytes) -> None:
    bucket.server.put(bucket.name, "old", data)
    assert await bucket.copy(data) == 0
    with pytest.raises(ConditionFailed):
        await bucket.copy(data)


@both_sizes
@pytest.mark.parametrize("original", ["changed", "deleted", "refused"])
async def test_other_bytes_are_uploaded(bucket: Bucket, data: bytes, original: str) -> None:
    """Otherwise the cache and the bucket would have different files under one name."""
    if original != "deleted":
        bucket.server.put(bucket.name, "old", data[:-4] + b"diff" if original == "changed" else data)
    if original == "refused":
        bucket.odd.answer(is_copy, s3_error(403, "AccessDenied"))
    assert await bucket.copy(data) > 0


async def test_a_copy_does_not_inherit_other_metadata(bucket: Bucket) -> None:
    bucket.server.client.put_object(Bucket=bucket.name, Key="old", Body=SMALL, Metadata={"m": "1"})
    assert await bucket.copy(SMALL) == len(SMALL)


async def test_a_botocore_that_cannot_exclude_annotations_uploads(
    bucket: Bucket, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Release 1.43.11 does not know them, and refuses the argument."""
    shapes = Session().get_component("data_loader").load_service_model("s3", "service-2", api_version=None)["shapes"]
    monkeypatch.delitem(shapes["CopyObjectRequest"]["members"], "AnnotationDirective")
    bucket.server.put(bucket.name, "old", data := LARGE[: 3 << 20])
    assert await bucket.copy(data, excludes_annotations=True) == len(data)


@pytest.mark.parametrize("heeds_condition", [True, False])
async def test_the_original_changes_just_before_its_copy(bucket: Bucket, heeds_condition: bool) -> None:
    def change_first(request: Request) -> Answer:
        bucket.server.put(bucket.name, "old", b"other")
        if heeds_condition:
            return bucket.odd.forwarded(request)
        reply = bucket.server.client.copy_object(Bucket=bucket.name, Key="new", CopySource=f"{bucket.name}/old")
        return Answer(
            200, f"<CopyObjectResult><ETag>{reply['CopyObjectResult']['ETag']}</ETag></CopyObjectResult>".encode()
        )

    bucket.server.put(bucket.name, "old", SMALL)
    bucket.odd.serve(is_copy, change_first)
    assert await bucket.copy(SMALL) == len(SMALL)
    assert bucket.odd.seen(is_copy)
