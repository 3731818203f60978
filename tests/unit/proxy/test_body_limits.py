"""A small request must not take the endpoint's memory, and an endless one must end."""

from __future__ import annotations

import tracemalloc

import pytest

from pyalluxio.proxy.chunked_body import ChunkedBody
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import documents
from pyalluxio.ufs import attributes


def numbered(pattern: bytes, count: int) -> bytes:
    return b"".join(pattern % number for number in range(count))


BODIES = {
    "nested": (lambda: b"<a>" * 1_000_000, "more than 32 deep"),
    "huge namespace": (lambda: b'<a xmlns="%s">%s</a>' % (b"n" * 100_000, numbered(b"<a%d/>", 10_000)), "8192 bytes"),
    "long namespace": (lambda: b'<a xmlns:n="%s"%s/>' % (b"n" * 8000, numbered(b' n:a%d=""', 700)), "256 characters"),
    "elements": (lambda: b"<a/>" * 1_000_000, "100000 elements"),
    "names": (lambda: numbered(b"<a%d/>", 10_000), "256 different names"),
    "attributes": (lambda: b"<a%s/>" % numbered(b' a%d=""', 300_000), "8192 bytes"),
    "prefixes": (lambda: numbered(b'<a xmlns:p%d="n"/>', 10_000), "256 different names"),
    "comments": (lambda: (b"<a/>" + b"<!----><?a?>" * 500) * 600, "100000 elements"),
}


@pytest.mark.parametrize("name", BODIES)
def test_a_costly_document_is_refused_with_its_limit(name: str) -> None:
    make, limit = BODIES[name]
    body = b"<Delete>%s</Delete>" % make()
    tracemalloc.start()
    try:
        with pytest.raises(Refusal, match=limit) as caught:
            documents.parse(body, "Delete")
        assert tracemalloc.get_traced_memory()[1] < 30 << 20
    finally:
        tracemalloc.stop()
    assert caught.value.code == "MalformedXML"


def test_stored_tags_have_the_same_limits() -> None:
    """Any writer can set that attribute, and masters and workers parse it."""
    document = b'<Tagging xmlns="%s"><Tag><Key>k</Key><Value>v</Value></Tag></Tagging>'
    assert attributes.tags_in(document % documents.NAMESPACE.encode()) == {"k": "v"}
    assert attributes.tags_in(document % (b"n" * 1000)) == {}


def test_the_largest_documents_of_s3_are_accepted() -> None:
    sums = {f"Checksum{name}": "A" for name in ("CRC32", "CRC32C", "CRC64NVME", "SHA1", "SHA256")}
    part = documents.group("Part", documents.fields(PartNumber=1, ETag="e", **sums))
    assert len(documents.parse(documents.root("Complete", part * 10_000), "Complete").findall("Part")) == 10_000
    body = documents.root("Delete", f"<Object><Key>{'&quot;' * 1024}</Key></Object>" * 100)
    assert [key.text for key in documents.parse(body, "Delete").iter("Key")] == ['"' * 1024] * 100


@pytest.mark.parametrize("line", [b"\r\n", b"\n", b"  \r\n", b"x-amz-checksum-crc32:AAAAAA==\r\n"])
def test_trailers_end(line: bytes) -> None:
    body = ChunkedBody(None)
    assert body.feed(b"1\r\nx\r\n0\r\n" + line * 32) == [b"x"]
    with pytest.raises(Refusal, match="up to 32 lines"):
        body.feed(line)
