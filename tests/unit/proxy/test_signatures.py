"""Signatures of version 4 and bodies in chunks, with the figures of Amazon's own examples."""

from __future__ import annotations

import base64
import random
import zlib
from datetime import UTC, datetime
from typing import Any

import pytest

from pyalluxio.proxy import signatures
from pyalluxio.proxy.access_keys import Key
from pyalluxio.proxy.exchange import Exchange
from pyalluxio.proxy.payload import Payload
from pyalluxio.proxy.refusal import Refusal

NOW_S = datetime(2013, 5, 24, tzinfo=UTC).timestamp()
KEYS = {"AKIAIOSFODNN7EXAMPLE": Key("wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY", "ann")}
CHUNKED = {
    "host": "s3.amazonaws.com",
    "x-amz-date": "20130524T000000Z",
    "x-amz-storage-class": "REDUCED_REDUNDANCY",
    "x-amz-content-sha256": "STREAMING-AWS4-HMAC-SHA256-PAYLOAD",
    "content-encoding": "aws-chunked",
    "x-amz-decoded-content-length": "66560",
    "content-length": "66824",
}
CHUNKED["authorization"] = (
    "AWS4-HMAC-SHA256 Credential=AKIAIOSFODNN7EXAMPLE/20130524/us-east-1/s3/aws4_request,"
    f"SignedHeaders={';'.join(sorted(CHUNKED))},"
    "Signature=4f232c4386841ef735655705268965c44a0e4690baa4adea153f7db9fa80a0a9"
)
CHUNKS = [
    b"%x;chunk-signature=%s\r\n%s\r\n" % (length, signature, b"a" * length)
    for length, signature in [
        (65536, b"ad80c730a21e5b8d04586a2213dd63b9a0e99e0e2307b0ade35a65485a288648"),
        (1024, b"0055627c9e194cb4542bae2aa5492e3c1575bbb81b612b7d234b86a503ef5497"),
        (0, b"b6c6ea8a5354eaf15b3cb7646744f4275b71ea724fed81ceb9323e279d449df9"),
    ]
]


def exchange_of(headers: dict[str, str], body: bytes = b"", sizes: Any = (1 << 20,)) -> Exchange:
    """Return a PUT whose body arrives in pieces of these sizes."""
    chance, rest = random.Random(1), [body]

    async def receive() -> dict[str, Any]:
        size = chance.choice(sizes)
        piece, rest[0] = rest[0][:size], rest[0][size:]
        return {"type": "http.request", "body": piece, "more_body": bool(rest[0])}

    async def send(message: dict[str, Any]) -> None:
        raise AssertionError(message)

    raw = [(name.encode(), value.encode("latin-1")) for name, value in headers.items()]
    scope = {"method": "PUT", "raw_path": b"/examplebucket/chunkObject.txt", "query_string": b"", "headers": raw}
    return Exchange(scope, receive, send, "1")


async def content_of(body: bytes, sizes: Any = (1 << 20,)) -> bytes:
    exchange = exchange_of(CHUNKED, body, sizes)
    return await Payload(exchange, signatures.checked(exchange, KEYS.get, NOW_S).chain).whole(1 << 20)


@pytest.mark.parametrize("sizes", [(1 << 20,), (1, 2, 3, 80, 5000)])
async def test_signed_chunks_are_decoded(sizes: tuple[int, ...]) -> None:
    """Java's clients send these; their frames would end up in the object."""
    assert await content_of(b"".join(CHUNKS), sizes) == b"a" * 66560


@pytest.mark.parametrize(
    ("body", "code"),
    [
        (b"".join(CHUNKS).replace(b"aaaa\r\n0", b"aaab\r\n0"), "SignatureDoesNotMatch"),
        (CHUNKS[1] + CHUNKS[0] + CHUNKS[2], "SignatureDoesNotMatch"),
        (CHUNKS[0] + CHUNKS[2], "SignatureDoesNotMatch"),
        (b"".join(CHUNKS) + b"x-amz-checksum-crc32:AAAAAA==\r\n", "SignatureDoesNotMatch"),
        (CHUNKS[0] + CHUNKS[1], "IncompleteBody"),
        (CHUNKS[0][:-5], "IncompleteBody"),
        (b"plain content\n", "InvalidRequest"),
        (b"1" * 5000, "InvalidRequest"),
    ],
    ids=["changed", "swapped", "left out", "added trailer", "no end", "cut", "not chunked", "endless line"],
)
async def test_a_changed_body_is_refused(body: bytes, code: str) -> None:
    with pytest.raises(Refusal) as caught:
        await content_of(body)
    assert caught.value.code == code


@pytest.mark.parametrize(
    ("checksum", "length", "code"), [(b"hello", 5, ""), (b"other", 5, "BadDigest"), (b"hello", 4, "IncompleteBody")]
)
async def test_a_checksum_after_the_body_is_compared(checksum: bytes, length: int, code: str) -> None:
    """boto3 sends this over TLS."""
    headers = {
        "x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
        "x-amz-trailer": "x-amz-checksum-crc32",
        "x-amz-decoded-content-length": str(length),
    }
    trailer = b"x-amz-checksum-crc32:" + base64.b64encode(zlib.crc32(checksum).to_bytes(4, "big"))
    payload = Payload(exchange_of(headers, b"2\r\nhe\r\n3\r\nllo\r\n0\r\n%s\r\n\r\n" % trailer, (3,)), None)
    if not code:
        assert await payload.whole(10) == b"hello"
        return
    with pytest.raises(Refusal) as caught:
        await payload.whole(10)
    assert caught.value.code == code


@pytest.mark.parametrize(
    ("changed", "later_s", "code"),
    [
        ({}, 901, "RequestTimeTooSkewed"),
        ({}, -901, "RequestTimeTooSkewed"),
        ({"x-amz-date": "20130524T990000Z"}, 0, "AuthorizationHeaderMalformed"),
        ({"x-amz-date": "", "date": f"1 Jan {10**20} 00:00:00 GMT"}, 0, "AuthorizationHeaderMalformed"),
        ({"x-amz-date": "20130525T000000Z"}, 86_400, "AuthorizationHeaderMalformed"),
        ({"x-amz-content-sha256": "UNSIGNED-PAYLOAD"}, 0, "SignatureDoesNotMatch"),
        ({"authorization": CHUNKED["authorization"] + "é"}, 0, "SignatureDoesNotMatch"),
        ({"authorization": CHUNKED["authorization"].replace("host;", "")}, 0, "AccessDenied"),
        ({"authorization": "AWS4-HMAC-SHA256 Credential=a"}, 0, "AuthorizationHeaderMalformed"),
        ({"authorization": "AWS AKIAIOSFODNN7EXAMPLE:abc"}, 0, "InvalidRequest"),
    ],
)
def test_a_changed_or_old_request_is_refused(changed: dict[str, str], later_s: int, code: str) -> None:
    """A recorded request could be sent again for ever, or with another body."""
    with pytest.raises(Refusal) as caught:
        signatures.checked(exchange_of(CHUNKED | changed), KEYS.get, NOW_S + later_s)
    assert caught.value.code == code
