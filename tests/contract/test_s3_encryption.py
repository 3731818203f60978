"""Which ETags of a bucket are not MD5s. A wrong answer fails downloads, or the comparisons of programs."""

from __future__ import annotations

import hashlib
import threading
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager

import pytest
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server

from pyalluxio import ufs
from pyalluxio.ufs import Ufs
from pyalluxio.ufs.s3 import encryption as s3_encryption

IS_MD5 = "alluxio.underfs.object.store.etag.is.md5"
KINDS = {"a-kms": "aws:kms", "b-dsse": "aws:kms:dsse", "c-aes": "AES256"}


@pytest.fixture
def odd(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as service:
        yield service


@pytest.fixture(scope="module")
def mixed(s3: S3Server) -> str:
    bucket = s3.new_bucket()
    for key, kind in KINDS.items():
        s3.client.put_object(Bucket=bucket, Key=key, Body=b"x", ServerSideEncryption=kind)
    s3.put(bucket, "plain/file")
    return bucket


@asynccontextmanager
async def opened(bucket: str, s3: S3Server, odd: OddService, more: dict[str, str]) -> AsyncIterator[Ufs]:
    store = ufs.open(f"s3://{bucket}", {**s3.options, "alluxio.underfs.s3.endpoint": odd.endpoint, **more})
    try:
        yield store
    finally:
        await store.close()


def asks_for_default(request: Request) -> bool:
    return "encryption" in request.query


def is_head(request: Request) -> bool:
    return request.method == "HEAD"


async def listed(store: Ufs, path: str = "/") -> set[bool]:
    """Return `is_hash_opaque` of the files in a directory, by both kinds of listings."""
    found = [status async for page in store.tree(path, recursive=False) for _, status in page.entries]
    return {status.is_hash_opaque for status in [*found, *(await store.list(path) or ())] if not status.is_directory}


async def test_the_one_request_for_a_file_shows_its_encryption(mixed: str, s3: S3Server, odd: OddService) -> None:
    async with opened(mixed, s3, odd, {}) as store:
        found = [await store.status(f"/{key}") for key in (*KINDS, "plain/file")]
    assert [status and status.is_hash_opaque for status in found] == [True, True, False, False]
    assert {status and status.content_hash for status in found} == {hashlib.md5(b"x").hexdigest()}
    assert len(odd.seen(lambda request: "acl" not in request.query)) == len(found)


async def test_a_burst_of_lookups_assumes_the_same_until_one_differs(
    mixed: str, s3: S3Server, odd: OddService, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(s3_encryption, "ALIKE_COUNT", 2)
    steps = [("a-kms", 600), ("a-kms", 600), ("c-aes", 600), ("c-aes", 0), ("a-kms", 600), ("c-aes", 600)]
    found = []
    async with opened(mixed, s3, odd, {}) as store:
        for key, every_s in steps:
            monkeypatch.setattr(s3_encryption, "CHECKED_EVERY_S", every_s)
            found.append(await store.status(f"/{key}"))
    assert [status and status.is_hash_opaque for status in found] == [True, True, True, False, True, False]


@pytest.mark.parametrize("kind", ["aws:kms", "AES256"])
async def test_listings_follow_the_default_of_the_bucket(kind: str, s3: S3Server, odd: OddService) -> None:
    bucket = s3.new_bucket()
    s3.encrypt(bucket, kind)
    s3.put(bucket, "file")
    async with opened(bucket, s3, odd, {}) as store:
        assert await listed(store) == {kind == "aws:kms"}
    assert (len(odd.seen(asks_for_default)), odd.seen(is_head)) == (1, [])


@pytest.mark.parametrize(("path", "is_opaque"), [("/", True), ("/plain", False)])
async def test_one_object_decides_if_the_default_is_denied(
    path: str, is_opaque: bool, mixed: str, s3: S3Server, odd: OddService
) -> None:
    odd.answer(asks_for_default, s3_error(403, "AccessDenied"))
    async with opened(mixed, s3, odd, {}) as store:
        assert await listed(store, path) == {is_opaque}
    assert len(odd.seen(is_head)) == 1


@pytest.mark.parametrize(
    ("options", "in_listing", "by_name"),
    [
        ({IS_MD5: "true"}, False, [False, False]),
        ({IS_MD5: "false"}, True, [True, True]),
        ({"fs.s3a.encryption.algorithm": "SSE-KMS"}, True, [True, False]),
    ],
)
async def test_options_need_no_request(
    options: dict[str, str], in_listing: bool, by_name: list[bool], mixed: str, s3: S3Server, odd: OddService
) -> None:
    async with opened(mixed, s3, odd, options) as store:
        assert await listed(store, "/plain") == await listed(store) == {in_listing}
        assert not odd.seen(asks_for_default) and not odd.seen(is_head)
        found = [await store.status(path) for path in ("/a-kms", "/plain/file")]
    assert [status and status.is_hash_opaque for status in found] == by_name


async def test_a_listing_survives_silence_and_refusals(
    mixed: str, s3: S3Server, odd: OddService, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The question is also repeated, so that a bad moment does not decide for the life of the master."""
    monkeypatch.setattr(s3_encryption, "FIRST_WAIT_S", 0.05)
    monkeypatch.setattr(s3_encryption, "REPEATED_AFTER_S", 0.0)
    has_listed = threading.Event()

    def late(_: Request) -> Answer:
        has_listed.wait(60)
        return s3_error(403, "AccessDenied")

    odd.serve(asks_for_default, late)
    odd.answer(is_head, Answer(403), times=1)
    async with opened(mixed, s3, odd, {}) as store:
        assert await listed(store) == {False}
        assert not odd.seen(is_head), "the listing has not waited for the answer"
        has_listed.set()
        for _ in range(200):
            if await listed(store) == {True}:
                break
        assert (await listed(store), len(odd.seen(is_head))) == ({True}, 2)
