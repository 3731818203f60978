"""Damaged parts of S3 requests: each is refused as S3 does, or read as what its sender has signed."""

from __future__ import annotations

import re
import time
from contextlib import suppress
from typing import Any
from urllib.parse import urlsplit
from xml.etree import ElementTree

import pytest
from botocore.auth import HmacV1QueryAuth, S3SigV4Auth, S3SigV4QueryAuth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials

from pyalluxio.proxy import signatures
from pyalluxio.proxy.access_keys import Key
from pyalluxio.proxy.chunked_body import ChunkedBody
from pyalluxio.proxy.exchange import Exchange
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import attributes, completing, conditions, documents
from pyalluxio.proxy.s3.settings import Settings
from pyalluxio.ufs.attributes import tags_of
from tests.support.mutation import mutants
from tests.support.signed_chunks import CHUNKS, content_of

KEYS = {"ANNKEY": Key("secret-of-ann", "ann")}
DATE = b"Sun, 06 Nov 1994 08:49:37 GMT"


def signed_head(signer: Any) -> bytes:
    """Return a request without its body: the target on the first line, and a header on each of the others."""
    url = "http://s3.test/bucket/a%20b/%C3%BC?partNumber=1&uploadId=7"
    request = AWSRequest("PUT", url, {"x-amz-meta-note": "one two", "host": "s3.test"})
    signer.add_auth(request)
    target = urlsplit(request.url)._replace(scheme="", netloc="").geturl()
    return "\n".join([target, *(f"{name}:{value}" for name, value in request.headers.items())]).encode()


def exchange_of(head: bytes) -> Exchange:
    target, *lines = head.decode("latin-1").split("\n")
    path, _, query = target.partition("?")
    headers = {name.lower(): value.strip(" \t") for name, _, value in (line.partition(":") for line in lines)}
    return Exchange(None, "PUT", path, query, headers)  # type: ignore[arg-type]


def meaning_of(exchange: Exchange) -> tuple[object, ...]:
    note = exchange.headers.get("x-amz-meta-note", "").split()
    return exchange.path, exchange.query.get("partNumber"), exchange.query.get("uploadId"), note


def test_a_signature_holds_only_for_what_was_signed() -> None:
    credentials = Credentials("ANNKEY", "secret-of-ann")
    signers = [kind(credentials, "s3", "us-east-1") for kind in (S3SigV4Auth, S3SigV4QueryAuth)]
    samples, now_s = [signed_head(signer) for signer in (*signers, HmacV1QueryAuth(credentials))], time.time()
    originals = [exchange_of(sample) for sample in samples]
    assert [signatures.checked(each, KEYS.get, now_s).user for each in originals] == ["ann"] * 3
    for mutant in mutants(samples, usual=800, full=100_000):
        with mutant as data, suppress(Refusal):
            signatures.unchecked(exchange_of(data))
            exchange = exchange_of(data)
            assert signatures.checked(exchange, KEYS.get, now_s).user == "ann"
            assert meaning_of(exchange) == meaning_of(originals[0])


async def test_signed_chunks_give_their_content_or_nothing() -> None:
    """The chunk of 64 kB stays whole, or nearly every change would fall into its content."""
    for mutant in mutants([CHUNKS[1] + CHUNKS[2]], usual=200, full=20_000):
        with mutant as data, suppress(Refusal):
            assert await content_of(CHUNKS[0] + data) == b"a" * 66560


def decoded(body: bytes, size: int) -> tuple[bytes, dict[str, str]] | str:
    chunks = ChunkedBody(None)
    try:
        content = b"".join(part for at in range(0, len(body), size) for part in chunks.feed(body[at : at + size]))
        chunks.end()
    except Refusal as refusal:
        return refusal.code
    return content, chunks.trailers


def test_chunks_do_not_depend_on_how_they_arrive() -> None:
    samples = [
        b"2\r\nhe\r\nA\r\nllo\r\nworld\r\n0\r\nx-amz-checksum-crc32:AAAAAA==\r\n\r\n",
        b"3;chunk-signature=ab\r\nabc\r\n0;chunk-signature=cd\r\n\r\n",
    ]
    for mutant in mutants(samples, usual=500, full=50_000):
        with mutant as data:
            assert decoded(data, 1 << 20) == decoded(data, 1) == decoded(data, 7)


def read_parts(body: bytes) -> None:
    parts = completing.named_parts(documents.parse(body, "CompleteMultipartUpload"))
    assert re.fullmatch(r"[0-9a-f]{32}-\d+", completing.etag_of(parts))


def read_tags(body: bytes) -> None:
    tags = attributes.tags_in(body)
    assert list(tags_of(attributes.of_tags(tags, 10, Settings())).items()) == sorted(tags)


PART = b"<Part><PartNumber>%d</PartNumber><ETag>&quot;0123456789abcdef0123456789abcdef&quot;</ETag></Part>"
DOCUMENTS = {
    read_parts: b"<CompleteMultipartUpload>%s%s</CompleteMultipartUpload>" % (PART % 1, PART % 2),
    read_tags: b'<Tagging xmlns="urn:s3"><TagSet><Tag><Key>a&#252;</Key><Value><![CDATA[<&> x]]></Value></Tag></TagSet>'
    b"</Tagging>",
}


@pytest.mark.parametrize("read", DOCUMENTS)
def test_a_document_is_read_or_refused_by_a_document(read: Any) -> None:
    """A client that cannot parse an error repeats its request, and never shows the reason."""
    plain = DOCUMENTS[read]
    samples = [plain, plain.decode().encode("utf-16"), b'<?xml version="1.0" encoding="cp1252"?>' + plain]
    for sample in samples:
        read(sample)
    for mutant in mutants(samples, usual=500, full=50_000):
        with mutant as data:
            try:
                read(data)
            except Refusal as refusal:
                error = ElementTree.fromstring(documents.of_refusal(refusal, "/b", "1"))
                assert (error.findtext("Code"), refusal.status) == (refusal.code, 400)


def test_a_range_stays_within_its_object() -> None:
    for mutant in mutants([b"bytes=2-7", b"bytes=-3", b"bytes=9-", DATE, b'W/"e", "f"'], usual=800, full=100_000):
        with mutant as data:
            text = data.decode("latin-1")
            for name in ("if-match", "if-none-match", "if-modified-since", "if-unmodified-since"):
                conditions.verdict({name: text}, "e", 0)
            for headers in ({"range": text}, {"range": "bytes=1-2", "if-range": text}):
                with suppress(Refusal):
                    asked = conditions.asked_range(headers)
                    start, end = (asked and conditions.range_to_send(asked, headers, 10, "e", 0)) or (0, 10)
                    assert 0 <= start < end <= 10
            with suppress(Refusal):
                start, end = conditions.copied_range(text, 10)
                assert 0 <= start < end <= 10
