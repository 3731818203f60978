"""The pure parts of the proxy: ranges, conditions, stored headers and the file of keys."""

from __future__ import annotations

import json

import pytest

from pyalluxio.errors import ConfigurationError
from pyalluxio.proxy import access_keys
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import attributes, conditions, documents
from pyalluxio.proxy.s3.conditions import Verdict

MODIFIED_MS = 1_000_000_500
BEFORE, SAME = documents.http_time(MODIFIED_MS - 1000), documents.http_time(MODIFIED_MS)


@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        ({"range": "bytes=2-99"}, (2, 10)),
        ({"range": "bytes=-99"}, (0, 10)),
        ({"range": "bytes=9-"}, (9, 10)),
        ({"range": "bytes=5-2"}, None),
        ({"range": "bytes=0-1,4-5"}, None),
        ({"range": "bytes=-"}, None),
        ({"range": "bytes=1-1", "if-range": '"e"'}, (1, 2)),
        ({"range": "bytes=1-1", "if-range": SAME}, (1, 2)),
        ({"range": "bytes=1-1", "if-range": '"other"'}, None),
    ],
)
def test_ranges(headers: dict[str, str], expected: tuple[int, int] | None) -> None:
    """A download that resumes with If-Range would join two versions."""
    asked = conditions.asked_range(headers)
    assert (asked and conditions.range_to_send(asked, headers, 10, "e", MODIFIED_MS)) == expected


@pytest.mark.parametrize(("header", "length"), [("bytes=10-", 10), ("bytes=-0", 10), ("bytes=0-", 0), ("bytes=-1", 0)])
def test_a_range_outside_is_refused(header: str, length: int) -> None:
    with pytest.raises(Refusal, match=f"has {length} bytes"):
        conditions.range_to_send(
            conditions.asked_range({"range": header}) or (0, 1), {"range": header}, length, "e", MODIFIED_MS
        )


@pytest.mark.parametrize(
    ("headers", "expected"),
    [
        ({"if-match": '"x", "e"', "if-unmodified-since": BEFORE}, Verdict.GO_ON),
        ({"if-match": '"x"'}, Verdict.FAILED),
        ({"if-unmodified-since": BEFORE}, Verdict.FAILED),
        ({"if-unmodified-since": SAME}, Verdict.GO_ON),
        ({"if-none-match": "*"}, Verdict.NOT_MODIFIED),
        ({"if-none-match": '"x"', "if-modified-since": SAME}, Verdict.GO_ON),
        ({"if-modified-since": SAME}, Verdict.NOT_MODIFIED),
        ({"if-modified-since": "yesterday"}, Verdict.GO_ON),
    ],
)
def test_conditions(headers: dict[str, str], expected: Verdict) -> None:
    assert conditions.verdict(headers, "e", MODIFIED_MS) is expected


def test_attributes_of_other_clients_cannot_forge_headers() -> None:
    """Any user of the cluster can set them on a file that another user downloads."""
    stored = {"set-cookie": "a", "x-amz-meta-a": "1\r\nlocation: x", "x-amz-meta-b c": "1", "x-amz-meta-ok": "1"}
    xattr = {"s3_headers": json.dumps(stored).encode(), "s3_content_type": b"a\nb", "s3_tags": b"<"}
    assert attributes.headers_of(xattr) == {"x-amz-meta-ok": "1", "content-type": "application/octet-stream"}
    assert attributes.etag(b'"><x', 1, 2).endswith("-1")


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("key topsecret1", "line 1 has 2 words"),
        ("\nkey top secret user", "line 2 has 4 words"),
        ("a/b topsecret1 ann", "an access key has"),
        ("key top ann", "at least 8"),
        ("key topsecret1 ann\nkey topsecret2 bob", "line 2 repeats"),
    ],
)
def test_a_faulty_file_of_keys_is_explained_without_its_secrets(text: str, words: str) -> None:
    with pytest.raises(ConfigurationError, match=words) as caught:
        access_keys.parse(text, "keys")
    assert "top" not in str(caught.value)
