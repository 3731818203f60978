"""Objects with `Content-Encoding: gzip` are read as they are stored, also from services that unpack them."""

from __future__ import annotations

import gzip
import hashlib
import random
from collections.abc import AsyncIterator, Iterator
from dataclasses import replace
from urllib.parse import unquote

import pytest
from tests.support.storage.odd_buckets import options
from tests.support.storage.odd_service import Answer, OddService, Request, odd_service, s3_error
from tests.support.storage.s3_server import KEY_ID, SECRET, S3Server

from pyalluxio import ufs
from pyalluxio.errors import UfsError
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.patience import briefly

PLAIN = random.Random(1).randbytes(1000) * 3
PACKED = gzip.compress(PLAIN)


@pytest.fixture
def odd(s3: S3Server) -> Iterator[OddService]:
    with odd_service(s3.endpoint) as service:
        yield service


@pytest.fixture(params=["R2", "Google by keys", "Google"])
async def store(request: pytest.FixtureRequest, s3: S3Server, odd: OddService) -> AsyncIterator[ufs.Ufs]:
    bucket = s3.new_bucket()
    s3.client.put_object(Bucket=bucket, Key="packed", Body=PACKED, ContentEncoding="gzip", ACL="public-read")
    s3.client.put_object(Bucket=bucket, Key="plain", Body=PLAIN, ACL="public-read")
    google = {"fs.gs.storage.root.url": odd.endpoint}
    scheme, given = {
        "R2": ("s3", options(s3, odd)),
        "Google by keys": ("gs", google | {"fs.gcs.accessKeyId": KEY_ID, "fs.gcs.secretAccessKey": SECRET}),
        "Google": ("gs", google | {"alluxio.underfs.object.store.anonymous.enabled": "true"}),
    }[request.param]
    opened = ufs.open(f"{scheme}://{bucket}", given)
    yield opened
    await opened.close()


def accepts_gzip(request: Request) -> bool:
    return "gzip" in request.headers.get("accept-encoding", "")


def unpack(odd: OddService, streamed: bytes | None = None) -> None:
    """Imitate Google. With `streamed`, a client that accepts gzip gets those bytes, without a length or a range."""

    def serve(request: Request) -> Answer:
        if "accept-encoding" in request.headers.get("authorization", ""):
            return s3_error(403, "SignatureDoesNotMatch")
        answer = odd.forwarded(replace(request, target=unquote(request.target)))
        headers = {name.lower(): text for name, text in answer.headers.items()}
        if "content-encoding" not in headers or (accepts_gzip(request) and streamed is None):
            return answer
        common = {"last-modified": headers["last-modified"], "x-goog-stored-content-length": str(len(PACKED))}
        if accepts_gzip(request):
            return Answer(
                200, headers=common | {"etag": headers["etag"], "content-encoding": "gzip"}, pieces=[streamed]
            )
        return Answer(200, headers=common | {"etag": f"W/{headers['etag']}"}, pieces=[PLAIN])

    odd.serve(lambda _: True, serve)


@pytest.mark.parametrize("streamed", [None, PACKED], ids=["with ranges", "streamed"])
async def test_every_read_returns_the_stored_bytes(store: ObjectUfs, odd: OddService, streamed: bytes | None) -> None:
    """They were listed with their stored length, and could not be read."""
    unpack(odd, streamed)
    assert await store.read("/plain", 5, 9) == PLAIN[5:14]
    assert not odd.seen(accepts_gzip), "a CDN would pack it"
    for ask in (store.status, store.describe, store.checksums):
        about = await ask("/packed")
        assert about and (about.length_bytes, about.content_hash) == (len(PACKED), hashlib.md5(PACKED).hexdigest())
    assert await store.has_file("/packed")
    assert await store.read("/packed", 5, 9) == PACKED[5:14]
    assert await store.read("/packed", len(PACKED), 9) == b""
    async with await store.open_reader("/packed") as reader:
        assert await reader.read(len(PLAIN)) == PACKED
    fetched = await store.fetch("/packed", len(PLAIN), with_attributes=True)
    assert fetched and fetched.attributes and fetched.content == PACKED
    assert fetched.attributes.headers["content-encoding"] == "gzip"


async def test_a_stream_that_ends_early_is_an_error(store: ObjectUfs, odd: OddService) -> None:
    """Without a length, only the stored one shows that the rest is missing."""
    unpack(odd, PACKED[:-1])
    with briefly(), pytest.raises(UfsError, match="only a part of packed"):
        await store.read("/packed", 1, len(PACKED))
