"""Bytes that change between a bucket and the cluster are noticed, in both directions."""

from __future__ import annotations

import asyncio
import base64
import hashlib
import itertools
import logging
import zlib
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace

import pytest
from tests.support.storage.odd_buckets import options, put
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import S3Server

from pyalluxio import ufs
from pyalluxio.errors import UfsError
from pyalluxio.ufs import ABSENT, Ufs
from pyalluxio.ufs.checked_reader import open_checked
from pyalluxio.ufs.checksums import ALGORITHMS, Checksum, RunningSum, can_be_joined, offered_in, value_of
from pyalluxio.ufs.objects import download_check
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.storage_keys import keys_of
from pyalluxio.wire.blocks.checksums import crc32c

CONTENT = bytes(range(256)) * 1000


@pytest.fixture
def odd(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as service:
        yield service


@pytest.fixture
async def stored(s3: S3Server, odd: OddService) -> AsyncIterator[tuple[Ufs, str]]:
    root = f"s3://{s3.new_bucket()}"
    store = ufs.open(root, options(s3, odd))
    await put(store, f"{root}/file", CONTENT)
    yield store, f"{root}/file"
    await store.close()


def is_download(request: Request) -> bool:
    return request.method == "GET" and request.path.endswith("/file")


async def read(store: Ufs, path: str) -> bytes:
    async with await store.open_reader(path, 0, len(CONTENT)) as reader:
        return await reader.read(len(CONTENT))


async def test_a_damaged_download_is_repeated(stored: tuple[Ufs, str], odd: OddService) -> None:
    """A worker would compute its checksums from the damaged bytes, and serve them for as long as they are cached."""
    places = itertools.count(1)

    def damage(request: Request, answer: Answer) -> Answer:
        place = next(places)
        return replace(answer, body=answer.body[:place] + b"\xff" + answer.body[place + 1 :])

    assert await read(*stored) == CONTENT
    assert len(odd.seen(is_download)) == 1
    odd.change(is_download, damage, times=2)
    assert await read(*stored) == CONTENT
    odd.change(is_download, damage)
    with pytest.raises(UfsError, match="other bytes each of 3 times"):
        await read(*stored)


async def test_the_same_damage_twice_is_not_taken_for_a_wrong_etag(stored: tuple[Ufs, str], odd: OddService) -> None:
    """A proxy that has cached a damaged reply sends it again."""
    offered = {"x-amz-checksum-crc32c": in_base64(CONTENT)}
    odd.change(is_download, lambda request, answer: replace(answer, body=b"\xff" + answer.body[1:]))
    odd.change(
        lambda one: one.method == "HEAD", lambda _, answer: replace(answer, headers={**answer.headers, **offered})
    )
    with pytest.raises(UfsError, match="with its CRC32C"):
        await read(*stored)


@pytest.mark.parametrize("key", ["a//file", "why?/file"])
@pytest.mark.parametrize("is_large", [False, True])
async def test_a_key_that_cannot_be_a_path_is_compared_with_its_checksum(
    stored: tuple[Ufs, str], odd: OddService, key: str, is_large: bool
) -> None:
    """The endpoint passes such an object on uncached. Under KMS, only its CRC shows that it has arrived damaged."""
    store, path = stored
    keys = keys_of(store, path.removesuffix("/file"))
    content = LARGE if is_large else CONTENT
    headers = {"ETag": f'"{"a" * 32}-2"', "Last-Modified": "Mon, 01 Jan 2024 00:00:00 GMT"}
    described = {**headers, "Content-Length": str(len(content)), "x-amz-checksum-crc32c": in_base64(content)}
    headers["Content-Range"] = f"bytes 0-{len(content) - 1}/{len(content)}"
    odd.answer(lambda request: request.method == "HEAD", Answer(200, headers=described))

    async def read_whole() -> bytes:
        async with await keys.open_reader(key, 0, len(content)) as reader:
            return await reader.read(len(content))

    odd.answer(is_download, Answer(206, content, headers), times=1)
    assert await read_whole() == content
    odd.answer(is_download, Answer(206, b"\xff" + content[1:], headers))
    with pytest.raises(UfsError, match="damaged on its way" if is_large else "other bytes each of 3 times"):
        await read_whole()


async def test_etags_that_only_look_like_md5s_cost_one_request(
    stored: tuple[Ufs, str], odd: OddService, caplog: pytest.LogCaptureFixture
) -> None:
    """Under KMS no object matches; they must neither fail nor all be fetched twice."""

    def encrypt(request: Request, answer: Answer) -> Answer:
        headers = {name: text for name, text in answer.headers.items() if name.lower() != "etag"}
        return replace(answer, headers={**headers, "ETag": f'"{"a" * 32}"'})

    odd.change(is_download, encrypt)
    caplog.set_level(logging.INFO, download_check.__name__)
    assert await asyncio.gather(*(read(*stored) for _ in range(3))) == [CONTENT] * 3
    assert caplog.text.count("is not its MD5") == 1
    odd.requests.clear()
    assert await read(*stored) == CONTENT
    assert len(odd.seen(is_download)) == 1


DIGESTS = {
    "crc32": zlib.crc32(CONTENT).to_bytes(4),
    "crc32c": crc32c(CONTENT).to_bytes(4),
    "sha1": hashlib.sha1(CONTENT, usedforsecurity=False).digest(),
    "sha256": hashlib.sha256(CONTENT).digest(),
}


@pytest.mark.parametrize("algorithm", DIGESTS)
async def test_the_checksum_in_a_reply_is_compared(stored: tuple[Ufs, str], odd: OddService, algorithm: str) -> None:
    """Under KMS nothing else shows the damage. As in S3, only a request without a range gets the checksum."""
    store, path = stored
    assert isinstance(store, ObjectUfs)
    damages = [False]

    def under_kms(request: Request, answer: Answer) -> Answer:
        headers = {name: text for name, text in answer.headers.items() if "checksum" not in name.lower()}
        headers["x-amz-server-side-encryption"] = "aws:kms"
        if request.headers.get("x-amz-checksum-mode") == "ENABLED" and "range" not in request.headers:
            headers[f"x-amz-checksum-{algorithm}"] = base64.b64encode(DIGESTS[algorithm]).decode()
        return replace(answer, headers=headers, body=b"\xff" + answer.body[1:] if damages.pop(0) else answer.body)

    async def fetched(length_max: int = 1 << 20) -> bytes:
        found = await store.fetch(path, length_max, with_attributes=False)
        assert found is not None and not damages
        return found.content or found.start

    odd.change(is_download, under_kms)
    assert await fetched() == CONTENT
    damages += [True, False]
    assert await fetched() == CONTENT
    damages += [True] * 3  # the same wrong bytes each time, which boto3 does not accept either
    with pytest.raises(UfsError, match=f"with its {algorithm.upper()}"):
        await fetched()
    damages += [False]
    assert await fetched(1000) == CONTENT[:1000]


@pytest.mark.parametrize("algorithm", [name for name in ALGORITHMS if can_be_joined(name)])
def test_the_crcs_of_blocks_give_that_of_their_file(algorithm: str) -> None:
    whole = RunningSum(algorithm)
    for block in (CONTENT[:1], CONTENT[1:70_001], CONTENT[70_001:]):
        whole.join(value_of(algorithm, block), len(block))
    assert whole.value == value_of(algorithm, CONTENT)


def test_only_checksums_of_whole_objects_count() -> None:
    """Every object that was uploaded in parts would seem damaged."""
    assert offered_in({"x-amz-checksum-crc32": "AAAAAQ=="}) == Checksum("crc32", "00000001")
    assert offered_in({"x-goog-hash": "md5=unused, crc32c=AAAAAQ=="}) == Checksum("crc32c", "00000001")
    assert offered_in({"x-amz-checksum-crc32": "AAAAAQ==-2"}) is None
    assert offered_in({"x-amz-checksum-crc32": "AAAAAQ==", "x-amz-checksum-type": "COMPOSITE"}) is None
    assert offered_in({"x-amz-checksum-sha256": "AAAAAQ=="}) is None


async def test_every_upload_carries_the_sha256_of_its_bytes(stored: tuple[Ufs, str], odd: OddService) -> None:
    """S3 refuses a body that differs from it. Both libraries can be configured to send UNSIGNED-PAYLOAD instead."""
    store, path = stored
    await store.write(f"{path}.new", CONTENT, condition=ABSENT)
    await put(store, f"{path}.parts", CONTENT * 70)
    uploads = odd.seen(lambda request: request.method == "PUT" and len(request.body) >= len(CONTENT))
    assert len(uploads) >= 4
    for request in uploads:
        assert request.headers["x-amz-content-sha256"] == hashlib.sha256(request.body).hexdigest()


LARGE = CONTENT * 22  # two parts of 5 MB


async def put_in_parts(store: Ufs, path: str) -> None:
    writer = await store.create(path)
    writer.use_parts(5 << 20)
    await writer.write(LARGE)
    await writer.close()


def in_base64(data: bytes) -> str:
    return base64.b64encode(crc32c(data).to_bytes(4)).decode()


def is_beginning(request: Request) -> bool:
    return request.method == "POST" and "uploads" in request.query


async def test_an_upload_in_parts_stores_the_crc32c_that_a_whole_read_compares(
    stored: tuple[Ufs, str], odd: OddService
) -> None:
    """Its ETag is no checksum of its content, and a damaged block from the storage would be persisted."""
    store, path = stored
    odd.requests.clear()
    await put_in_parts(store, path)
    *parts, completion = odd.seen(lambda request: "uploadId" in request.query)
    assert [part.headers["x-amz-checksum-crc32c"] for part in parts] == [in_base64(part.body) for part in parts]
    assert all(in_base64(part.body).encode() in completion.body for part in parts)
    assert completion.headers["x-amz-checksum-crc32c"] == in_base64(LARGE)
    async with await open_checked(store, path) as reader:
        assert await reader.read(len(LARGE)) == LARGE
    assert len(odd.seen(is_download)) == 1
    odd.change(is_download, lambda request, answer: replace(answer, body=b"\xff" + answer.body[1:]), times=1)
    async with await open_checked(store, path) as reader:
        await reader.read(1 << 20)
        with pytest.raises(UfsError, match="damaged on its way"):
            await reader.read(len(LARGE))


@pytest.mark.parametrize("is_refused", [False, True])
async def test_a_service_without_checksums_of_parts_gets_none(
    stored: tuple[Ufs, str], odd: OddService, s3: S3Server, is_refused: bool
) -> None:
    """Some refuse the request for them, and others ignore a part of it."""
    store, path = stored

    def asks(request: Request) -> bool:
        return is_beginning(request) and "x-amz-checksum-type" in request.headers

    def without_type(request: Request, answer: Answer) -> Answer:
        return replace(answer, headers={name: text for name, text in answer.headers.items() if "sum-type" not in name})

    if is_refused:
        odd.answer(asks, s3_error(501, "NotImplemented"))
    else:
        odd.change(asks, without_type)
    await put_in_parts(store, path)
    assert await store.read(path, 0, len(LARGE)) == LARGE
    assert not odd.seen(lambda request: "x-amz-checksum-crc32c" in request.headers)
    assert s3.unfinished_uploads(path.split("/")[2]) == []
