"""Every checksum that a request names is verified, or refused by the name of its algorithm."""

from __future__ import annotations

import base64
import hashlib
import threading
import zlib
from random import Random
from types import SimpleNamespace
from typing import Any

import botocore.session
import pytest

from pyalluxio.proxy import checksums
from pyalluxio.proxy.payload import Payload
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import documents, upload_checksums
from pyalluxio.proxy.s3.upload_checksums import NamedChecksums
from tests.support.signed_chunks import exchange_of

DATA, PARTS = b"123456789", (b"12", b"", b"3456789")
# The CRCs are the check values of their specifications.
DIGESTS = {"crc32": "cbf43926", "crc32c": "e3069283", "crc64nvme": "ae8b14860a799888"}
DIGESTS |= {name: hashlib.new(name, DATA).hexdigest() for name in ("md5", "sha1", "sha256", "sha512")}
VALUES = {name: base64.b64encode(bytes.fromhex(digest)).decode() for name, digest in DIGESTS.items()}
CHUNKED = {"x-amz-content-sha256": "STREAMING-UNSIGNED-PAYLOAD-TRAILER"}


async def received(place: str, algorithm: str, value: str, data: bytes = DATA) -> Payload:
    name = checksums.PREFIX + algorithm
    if "trailer" in place:
        body = b"9\r\n%s\r\n0\r\n%s:%s\r\n\r\n" % (data, name.encode(), value.encode())
        exchange = exchange_of(CHUNKED | ({"x-amz-trailer": name} if place == "trailer" else {}), body, (2,))
    else:
        exchange = exchange_of({"content-length": "9"}, data, (2,))
        (exchange.headers if place == "header" else exchange.query)[name] = value
    await (payload := Payload(exchange, None)).whole(9)
    return payload


@pytest.mark.parametrize("place", ["header", "trailer", "url"])
@pytest.mark.parametrize("algorithm", VALUES)
async def test_the_checksum_of_a_body_is_verified(algorithm: str, place: str) -> None:
    """A damaged upload of the `aws` command was stored."""
    assert (await received(place, algorithm, VALUES[algorithm])).checksums == {
        checksums.PREFIX + algorithm: VALUES[algorithm]
    }
    with pytest.raises(Refusal, match=algorithm) as caught:
        await received(place, algorithm, VALUES[algorithm], b"123456780")
    assert caught.value.code == "BadDigest"


async def test_no_algorithm_of_botocore_is_accepted_unchecked() -> None:
    for name in botocore.session.get_session().get_service_model("s3").shape_for("ChecksumAlgorithm").enum:
        for place in ("header", "trailer", "unannounced trailer", "url"):
            with pytest.raises(Refusal, match=f"(?i){name}"):
                await received(place, name.lower(), "AQAAAA==")


async def test_a_presigned_url_may_have_the_checksum_of_an_empty_body() -> None:
    assert (await received("url", "crc32", "AAAAAA==")).checksums == {}


def sum_of(algorithm: str, data: bytes) -> str:
    (summed := checksums.new(algorithm)).update(data)
    return checksums.value_of(summed)


def complete(kept: str, headers: dict[str, str], **of_first_part: str) -> None:
    """Verify a completion of parts whose files have kept one algorithm."""
    listed = documents.group("Part", documents.fields(**of_first_part)) + "<Part/>" * (len(PARTS) - 1)
    files: Any = [
        SimpleNamespace(name=str(number), length=len(data), xattr=upload_checksums.as_xattr({kept: sum_of(kept, data)}))
        for number, data in enumerate(PARTS, 1)
    ]
    NamedChecksums.of(headers, documents.parse(documents.root("Complete", listed), "Complete")).verify(files)


@pytest.mark.parametrize("algorithm", checksums.CRCS)
def test_the_crc_of_a_whole_object_is_verified(algorithm: str) -> None:
    header = checksums.PREFIX + algorithm
    complete(algorithm, {header: VALUES[algorithm], "x-amz-checksum-type": "FULL_OBJECT", "x-amz-mp-object-size": "9"})
    complete(algorithm, {header: VALUES[algorithm]})
    for wrong in ({header: sum_of(algorithm, b"x")}, {header: VALUES[algorithm], "x-amz-checksum-type": "COMPOSITE"}):
        with pytest.raises(Refusal, match="do not match"):
            complete(algorithm, wrong)


@pytest.mark.parametrize("suffix", ["", "-3"])
def test_a_composite_checksum_is_verified(suffix: str) -> None:
    crcs = b"".join(zlib.crc32(part).to_bytes(4) for part in PARTS)
    complete("crc32", {"x-amz-checksum-crc32": base64.b64encode(zlib.crc32(crcs).to_bytes(4)).decode() + suffix})
    hashes = b"".join(hashlib.sha256(part).digest() for part in PARTS)
    complete("sha256", {"x-amz-checksum-sha256": sum_of("sha256", hashes) + suffix})
    with pytest.raises(Refusal, match="do not match"):
        complete("sha256", {"x-amz-checksum-sha256": VALUES["sha256"] + suffix})


@pytest.mark.parametrize(
    ("headers", "of_part", "words"),
    [
        ({}, {"ChecksumSHA1": VALUES["sha1"]}, "Part 1 has another SHA1"),
        ({}, {"ChecksumCRC32": VALUES["crc32"]}, "without a CRC32"),
        ({}, {"ChecksumXXHASH3": "AA=="}, "XXHASH3"),
        ({"x-amz-checksum-crc32": VALUES["crc32"]}, {}, "without a CRC32"),
        ({"x-amz-checksum-xxhash64": "AA=="}, {}, "XXHASH64"),
        ({"x-amz-checksum-sha1": VALUES["sha1"], "x-amz-checksum-type": "FULL_OBJECT"}, {}, "must be a CRC"),
        ({"x-amz-checksum-type": "OTHER"}, {}, "Invalid"),
        ({"x-amz-mp-object-size": "10"}, {}, "have 9 bytes"),
    ],
)
def test_a_completion_with_a_false_or_unverifiable_claim_is_refused(
    headers: dict[str, str], of_part: dict[str, str], words: str
) -> None:
    complete("sha1", {}, ChecksumSHA1=sum_of("sha1", PARTS[0]))
    with pytest.raises(Refusal, match=words):
        complete("sha1", headers, **of_part)


@pytest.mark.parametrize("is_beside_write", [False, True])
async def test_long_and_short_pieces_are_summed_in_order(is_beside_write):
    """Long ones go to threads, and a short one that overtook them would give an object a wrong ETag."""
    pieces = [Random(length).randbytes(length) for length in (1 << 20, 7, checksums.INLINE_BYTES_MAX + 1, 1 << 20, 0)]
    hashes = {algorithm: checksums.new(algorithm) for algorithm in DIGESTS}
    summing = checksums.Summing(hashes.values())
    written = []

    async def write(piece: bytes) -> None:
        written.append(piece)

    for piece in pieces:
        await (summing.beside(write) if is_beside_write else summing.add)(piece)
    if is_beside_write:
        assert written == pieces
    else:
        await summing.finish()
    for algorithm, summed in hashes.items():
        (whole := checksums.new(algorithm)).update(b"".join(pieces))
        assert summed.digest() == whole.digest(), algorithm


async def test_the_hashes_of_a_long_piece_run_at_the_same_time():
    """MD5 and SHA-256 would add up for each upload, and on the event loop they would delay all hits."""
    both = threading.Barrier(2)
    arrivals = []
    waiting: Any = SimpleNamespace(update=lambda piece: arrivals.append(both.wait(timeout=60)))
    summing = checksums.Summing([waiting, waiting])
    await summing.add(bytes(1 << 20))
    await summing.finish()
    assert sorted(arrivals) == [0, 1]
