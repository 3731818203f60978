"""Bytes that change between a bucket and the cluster are noticed, in both directions."""

from __future__ import annotations

import hashlib
import itertools
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace

import pytest
from tests.contract.test_odd_services import options, put
from tests.odd_service import Answer, OddService, Request, odd_service
from tests.s3_server import S3Server

from pyalluxio import ufs
from pyalluxio.errors import UfsError
from pyalluxio.ufs import ABSENT, Ufs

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


async def test_etags_that_only_look_like_md5s_cost_one_request(stored: tuple[Ufs, str], odd: OddService) -> None:
    """Under KMS no object matches; they must neither fail nor all be fetched twice."""

    def encrypt(request: Request, answer: Answer) -> Answer:
        headers = {name: text for name, text in answer.headers.items() if name.lower() != "etag"}
        return replace(answer, headers={**headers, "ETag": f'"{"a" * 32}"'})

    odd.change(is_download, encrypt)
    assert [await read(*stored) for _ in range(3)] == [CONTENT] * 3
    assert len(odd.seen(is_download)) == 4


async def test_every_upload_carries_the_sha256_of_its_bytes(stored: tuple[Ufs, str], odd: OddService) -> None:
    """S3 refuses a body that differs from it. Both libraries can be configured to send UNSIGNED-PAYLOAD instead."""
    store, path = stored
    await store.write(f"{path}.new", CONTENT, condition=ABSENT)
    await put(store, f"{path}.parts", CONTENT * 70)
    uploads = odd.seen(lambda request: request.method == "PUT" and len(request.body) >= len(CONTENT))
    assert len(uploads) >= 4
    for request in uploads:
        assert request.headers["x-amz-content-sha256"] == hashlib.sha256(request.body).hexdigest()
