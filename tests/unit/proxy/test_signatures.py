"""Signatures of version 4 and bodies in chunks, with the figures of Amazon's own examples."""

from __future__ import annotations

import base64
import zlib

import pytest

from pyalluxio.proxy import signatures
from pyalluxio.proxy.payload import Payload
from pyalluxio.proxy.refusal import Refusal
from tests.support.signed_chunks import CHUNKED, CHUNKS, KEYS, NOW_S, content_of, exchange_of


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
