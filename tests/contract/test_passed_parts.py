"""Parts that the S3 endpoint passes on to a bucket: what protects their bytes, and which services get them."""

from __future__ import annotations

import base64
import hashlib
import os
import random
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from tests.support.certificates import Authority
from tests.support.storage.environment import storage_environment
from tests.support.storage.gcs_account import write_account
from tests.support.storage.google import google
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server

from pyalluxio import ufs
from pyalluxio.errors import Unimplemented
from pyalluxio.ufs import ABSENT, ConditionFailed
from pyalluxio.ufs.attributes import NO_ATTRIBUTES
from pyalluxio.ufs.digest import Digest
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.passed_parts import (
    BucketUpload,
    KnownSums,
    PartWriter,
    PassedParts,
    StillCompleting,
    StoredPart,
)
from pyalluxio.ufs.patience import briefly
from pyalluxio.ufs.s3.multipart import crc_in_base64
from pyalluxio.ufs.s3.passed_parts import takes_all_parts
from pyalluxio.ufs.s3.services import service_at
from pyalluxio.ufs.s3.signing import UNSIGNED

__all__ = ["google"]

DATA = b"a part"
MD5, SHA256 = hashlib.md5(DATA).hexdigest(), hashlib.sha256(DATA).hexdigest()


@pytest.fixture
def odd(s3: S3Server, tmp_path: Path) -> Iterator[OddService]:
    authority = Authority(tmp_path)
    with storage_environment(tmp_path), odd_service(s3.endpoint, tls=authority.issue("s3", "127.0.0.1")) as service:
        os.environ.update(HTTPS_PROXY=service.endpoint, SSL_CERT_FILE=str(authority.file))
        yield service


@asynccontextmanager
async def opened(root: str, options: dict[str, str]) -> AsyncIterator[PassedParts]:
    store = ufs.open(root, options)
    assert isinstance(store, ObjectUfs)
    try:
        yield await store.passed_parts()
    finally:
        await store.close()


def behind(s3: S3Server, odd: OddService, scheme: str = "http") -> dict[str, str]:
    return s3.options | {"alluxio.underfs.s3.endpoint": odd.endpoint.replace("http", scheme)}


async def digest_of(data: bytes) -> Digest:
    await (digest := Digest()).write(data)
    return digest


async def send(service: PassedParts, upload: BucketUpload, number: int = 1, sha256: str = "") -> StoredPart:
    writer = PartWriter(service, upload, number)
    writer.sums = KnownSums(MD5, sha256)
    await writer.write(DATA)
    return StoredPart(number, await writer.close(), await digest_of(DATA))


def is_part(request: Request) -> bool:
    return "partNumber" in request.query


@pytest.mark.parametrize(
    ("scheme", "known", "sent"), [("http", "0" * 64, "0" * 64), ("http", "", SHA256), ("https", "", UNSIGNED)]
)
async def test_a_sha256_is_computed_only_where_nothing_replaces_it(
    s3: S3Server, odd: OddService, scheme: str, known: str, sent: str
) -> None:
    """A false one shows that it was not computed again."""
    async with opened(f"s3://{s3.new_bucket()}", behind(s3, odd, scheme)) as service:
        await send(service, await service.begin("k", NO_ATTRIBUTES, is_gapless=False), sha256=known)
    (request,) = odd.seen(is_part)
    assert request.headers["x-amz-content-sha256"] == sent
    assert base64.b64decode(request.headers["content-md5"]).hex() == MD5
    assert "content-md5" in request.headers["authorization"]


async def test_a_policy_can_demand_signed_parts(s3: S3Server, odd: OddService) -> None:
    odd.answer(lambda each: is_part(each) and UNSIGNED in each.headers.values(), s3_error(403, "AccessDenied"))
    async with opened(f"s3://{s3.new_bucket()}", behind(s3, odd, "https")) as service:
        upload = await service.begin("k", NO_ATTRIBUTES, is_gapless=False)
        await send(service, upload)
        odd.requests.clear()
        await send(service, upload)
    assert [each.headers["x-amz-content-sha256"] for each in odd.seen(is_part)] == [SHA256]


@pytest.mark.parametrize("is_gapless", [False, True])
async def test_only_an_upload_without_gaps_gets_a_crc(s3: S3Server, odd: OddService, is_gapless: bool) -> None:
    """Amazon would refuse the completion of another one, when its parts cannot be sent again."""
    echoed = {"x-amz-checksum-algorithm": "CRC32C", "x-amz-checksum-type": "FULL_OBJECT"}
    odd.change(lambda each: "uploads" in each.query, lambda _, answer: replace(answer, headers=echoed))
    async with opened(f"s3://{s3.new_bucket()}", behind(s3, odd)) as service:
        upload = await service.begin("k", NO_ATTRIBUTES, is_gapless=is_gapless)
        part = await send(service, upload)
        assert await service.complete(upload, [part], NO_ATTRIBUTES, ABSENT) == service.expected_hash([part])
    sent = [each.headers.get("x-amz-checksum-crc32c") for each in odd.seen(lambda each: "uploadId" in each.query)]
    assert sent == [crc_in_base64(part.digest.crc32c) if is_gapless else None] * 2


async def test_a_completion_without_an_object_is_not_a_success(s3: S3Server, odd: OddService) -> None:
    bucket = s3.new_bucket()
    async with opened(f"s3://{bucket}", behind(s3, odd)) as service:
        upload = await service.begin("k", NO_ATTRIBUTES, is_gapless=False)
        parts = [await send(service, upload)]
        odd.change(
            lambda each: each.method == "POST",
            lambda _, answer: s3.client.delete_object(Bucket=bucket, Key="k") and answer,
        )
        with pytest.raises(Unimplemented, match="was deleted"):
            await service.complete(upload, parts, NO_ATTRIBUTES, None)


async def test_an_abort_counts_once_the_upload_is_no_longer_listed(s3: S3Server, odd: OddService) -> None:
    """Amazon may confirm it while a completion goes on. The documented policy does not allow the listing."""
    bucket = s3.new_bucket()
    async with opened(f"s3://{bucket}", behind(s3, odd)) as service:
        first, second = [await service.begin("k", NO_ATTRIBUTES, is_gapless=False) for _ in range(2)]
        odd.answer(lambda each: each.method == "DELETE", Answer(204), times=1)
        with pytest.raises(StillCompleting):
            await service.abort(first)
        for _ in ("open", "ended"):
            await service.abort(first)
        odd.answer(lambda each: "uploads" in each.query, s3_error(409, "OperationAborted"), times=1)
        with pytest.raises(StillCompleting, match="cannot be verified"), briefly():
            await service.abort(first)
        odd.answer(lambda each: "uploads" in each.query, s3_error(403, "AccessDenied"))
        await service.abort(second)
    assert s3.unfinished_uploads(bucket) == []


@pytest.mark.parametrize(
    ("host", "takes"),
    [("s3.amazonaws.com", True), ("a.r2.cloudflarestorage.com", False), ("s3.fr-par.scw.cloud", False)],
)
def test_a_service_with_stricter_rules_gets_no_parts(host: str, takes: bool) -> None:
    assert takes_all_parts(service_at(f"https://{host}").limits) == takes


async def test_the_digests_of_parts_give_that_of_their_object() -> None:
    """By that, the leader recognizes the object after a lost reply."""
    parts = [random.Random(length).randbytes(length) for length in (70_000, 0, 1, 65_521)] + [b"\xff" * 300_000]
    digests = [Digest.parse(str(await digest_of(part)), len(part)) for part in parts]
    assert vars(Digest.of_all(digests)) == vars(await digest_of(b"".join(parts)))


async def test_google_takes_parts_from_any_process(s3: S3Server, google: OddService, tmp_path: Path) -> None:
    bucket, account = s3.new_bucket(), write_account(tmp_path, google.endpoint)
    options = {"fs.gcs.credential.path": str(account), "fs.gs.storage.root.url": google.endpoint}
    async with opened(f"gs://{bucket}", options) as first, opened(f"gs://{bucket}", options) as second:
        upload = await first.begin("k", NO_ATTRIBUTES, is_gapless=False)
        parts = [await send(second, upload, 7)]
        s3.put(bucket, "k")
        with pytest.raises(ConditionFailed):
            await first.complete(upload, parts, NO_ATTRIBUTES, ABSENT)
        content_hash = await first.complete(upload, parts, NO_ATTRIBUTES, None)
        other = await first.begin("k", NO_ATTRIBUTES, is_gapless=False)
        for _ in ("open", "ended"):
            await second.abort(other)
    assert s3.unfinished_uploads(bucket) == []
    stored = s3.client.get_object(Bucket=bucket, Key="k")
    assert (stored["Body"].read(), stored["ETag"]) == (DATA, f'"{content_hash}"')
