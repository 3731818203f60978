"""A bucket deletes only the version that its caller knows: by a condition where it decides one, else after a look."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from tests.support.storage.gcs_account import write_account
from tests.support.storage.google import google
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server

from pyalluxio import ufs
from pyalluxio.conf import Configuration
from pyalluxio.ufs import ConditionFailed
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.ufs.s3.deletes import COMPARED_BEFORE_PROBE
from pyalluxio.ufs.s3.s3 import S3Objects
from pyalluxio.ufs.s3.services import Service
from pyalluxio.ufs.s3.settings import of_s3

__all__ = ["google"]


@pytest.fixture
def odd(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as service:
        yield service


@asynccontextmanager
async def opened(bucket: str, s3: S3Server, odd: OddService, service: Service) -> AsyncIterator[ObjectUfs]:
    options = s3.options | {"alluxio.underfs.s3.endpoint": odd.endpoint}
    settings = of_s3(bucket, Configuration().with_mount_options(options))
    store = ObjectUfs(f"s3://{bucket}", S3Objects(replace(settings, service=service)))
    try:
        yield store
    finally:
        await store.close()


async def delete(store: ObjectUfs, known: Stored | None) -> Stored | None:
    assert known is not None
    return await store.delete_version(f"/{known.key}", known.length_bytes, known.content_hash)


@pytest.mark.parametrize("condition", ["decided", "ignored", "not offered", "always fails"])
async def test_if_match_is_relied_on_only_after_a_probe(s3: S3Server, odd: OddService, condition: str) -> None:
    """A service that ignores the header would delete the newer version; one that decides it needs no HEAD."""
    bucket, keys = s3.new_bucket(), [f"f{number}" for number in range(COMPARED_BEFORE_PROBE + 2)]
    s3.put_many(bucket, [*keys, "replaced"])

    def answer(request: Request) -> Answer:
        if condition == "ignored":
            s3.client.delete_object(Bucket=bucket, Key=request.path.removeprefix(f"/{bucket}/"))
            return Answer(204)
        return s3_error(501, "NotImplemented") if condition == "not offered" else s3_error(412, "PreconditionFailed")

    if condition != "decided":
        odd.serve(lambda request: request.method == "DELETE" and "if-match" in request.headers, answer)
    async with opened(bucket, s3, odd, Service()) as store:
        *first, last, replaced = [await store.object_at(f"/{key}") for key in (*keys, "replaced")]
        for known in first:
            assert await delete(store, known) is None
        odd.requests.clear()
        assert await delete(store, last) is None
        assert {each.method for each in odd.requests} == ({"DELETE"} if condition == "decided" else {"HEAD", "DELETE"})
        assert await delete(store, last) is None, "a missing object is not an error"
        s3.put(bucket, "replaced", b"newer")
        assert await delete(store, replaced) == await store.object_at("/replaced")
    assert s3.keys(bucket) == ["replaced"]


async def test_amazon_gets_the_versions_of_a_listed_folder(s3: S3Server, odd: OddService) -> None:
    """An object may be replaced between the listing and the deletion of its page."""
    bucket = s3.new_bucket()
    s3.put_many(bucket, ["d/f", "d/g"])

    def refuse_one(request: Request) -> Answer:
        assert re.findall(r"<Key>([^<]*)</Key><ETag>", request.body.decode()) == ["d/f", "d/g"]
        s3.put(bucket, "d/f", b"newer")
        s3.client.delete_object(Bucket=bucket, Key="d/g")
        result = b"<DeleteResult><Error><Key>d/f</Key><Code>PreconditionFailed</Code></Error></DeleteResult>"
        return Answer(200, result, {"Content-Type": "application/xml"})

    odd.serve(lambda request: "delete" in request.query, refuse_one, times=1)
    async with opened(bucket, s3, odd, Service(deletes_by_version=True)) as store:
        with pytest.raises(ConditionFailed):
            await store.delete_directory("/d", recursive=True, may_delete=lambda name, status: True)
    assert s3.keys(bucket) == ["d/f"]


async def test_google_gets_the_generation(s3: S3Server, google: OddService, tmp_path: Path) -> None:
    """An object may be replaced between the look at it and its deletion."""
    bucket = s3.new_bucket()
    s3.put_many(bucket, ["f", "g"])
    with odd_service(google.endpoint) as odd:

        def replace_first(request: Request) -> Answer:
            s3.put(bucket, "f", b"newer")
            return odd.forwarded(request)

        odd.serve(lambda request: request.method == "DELETE", replace_first, times=1)
        account = write_account(tmp_path, odd.endpoint)
        options = {"fs.gcs.credential.path": str(account), "fs.gs.storage.root.url": odd.endpoint}
        store = ufs.open(f"gs://{bucket}", options)
        assert isinstance(store, ObjectUfs)
        try:
            assert await delete(store, await store.object_at("/f")) is not None
            assert await delete(store, await store.object_at("/g")) is None
        finally:
            await store.close()
    assert s3.keys(bucket) == ["f"]


async def test_google_gets_the_generations_of_a_listed_folder(s3: S3Server, google: OddService, tmp_path: Path) -> None:
    """An object may be replaced between the listing and the deletion of its page."""
    bucket = s3.new_bucket()
    s3.put_many(bucket, ["d/f", "d/g"])

    def replace_listed(name: str, status: object) -> bool:
        s3.put(bucket, "d/f", b"newer")
        return True

    account = write_account(tmp_path, google.endpoint)
    options = {"fs.gcs.credential.path": str(account), "fs.gs.storage.root.url": google.endpoint}
    store = ufs.open(f"gs://{bucket}", options)
    assert isinstance(store, ObjectUfs)
    try:
        with pytest.raises(ConditionFailed):
            await store.delete_directory("/d", recursive=True, may_delete=replace_listed)
    finally:
        await store.close()
    assert s3.keys(bucket) == ["d/f"]
