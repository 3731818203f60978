"""What S3 knows about an object beyond a file, kept in extended attributes; pure.

Those that go into a bucket are in `ufs/attributes.py`, and those that the master reads in `wire/key_folders.py`.
"""

from __future__ import annotations

import hashlib
import json
import re
from collections.abc import Mapping, Sequence
from urllib.parse import parse_qsl

from pyalluxio.client.file_info import FileInfo
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import documents
from pyalluxio.proxy.s3.settings import Settings
from pyalluxio.ufs import attributes as stored
from pyalluxio.ufs import stored_etag
from pyalluxio.ufs.attributes import AS_OF, CONTENT_TYPE, HEADERS, KEPT_HEADERS, TAGS, USER_PREFIX
from pyalluxio.ufs.attributes import WRITTEN as AS_WRITTEN
from pyalluxio.wire.key_folders import IMPLIED, WRITTEN

ETAG = stored_etag.ETAG
ETAG_OF_NOTHING = hashlib.md5(usedforsecurity=False).hexdigest()
DEFAULT_TYPE = "application/octet-stream"
KEPT_BYTES_MAX = 8 << 10
OBJECT_TAGS_MAX, BUCKET_TAGS_MAX, TAG_KEY_MAX, TAG_VALUE_MAX = 10, 50, 128, 256
TAGS_BYTES_MAX = 64 << 10
_ETAG = re.compile(rb'"?([0-9a-fA-F]{32}(?:-\d{1,5})?)"?')

Tags = Sequence[tuple[str, str]]


def etag(value: bytes, file_id: int, length: int) -> str:
    """Return the ETag of a file, without quotes.

    One that was not written through S3 gets a made-up one, with a suffix, so that clients do not take it for an MD5.
    """
    found = _ETAG.fullmatch(value) if value else None
    return found[1].decode() if found else f"{abs(file_id) if file_id < -1 else file_id:016x}{max(0, length):016x}-1"


def etag_of(status: FileInfo) -> str:
    """Return the ETag of an object, without quotes."""
    return ETAG_OF_NOTHING if status.is_directory else etag(status.xattr.get(ETAG, b""), status.file_id, status.length)


def is_object(folder: bytes, child_count: int) -> bool:
    """Return whether a directory is also the key `name/`: an empty one must be, so that S3 can show and delete it."""
    return folder == WRITTEN or (not child_count and folder != IMPLIED)


def of_request(headers: Mapping[str, str], settings: Settings) -> dict[str, bytes]:
    """Return the attributes for the headers of a request, without its tags. Raises Refusal: they are too large."""
    kept = {name: value for name, value in headers.items() if name.startswith(USER_PREFIX)}
    size = sum(len(name) - len(USER_PREFIX) + len(value) for name, value in kept.items())
    if 0 < settings.metadata_bytes_max < size:
        raise Refusal(
            "MetadataTooLarge",
            f"The user metadata has {size} bytes, and may have {settings.metadata_bytes_max}: shorten it, or raise "
            "alluxio.proxy.s3.header.metadata.max.size.",
        )
    standard = {name: headers[name] for name in KEPT_HEADERS if name in headers}
    codings = [coding.strip() for coding in standard.get("content-encoding", "").split(",")]
    if "aws-chunked" in codings:
        standard["content-encoding"] = ", ".join(coding for coding in codings if coding != "aws-chunked")
    content_type = headers.get("content-type", "")
    if (size := len(content_type) + sum(map(len, standard.values()))) > KEPT_BYTES_MAX:
        raise Refusal("MetadataTooLarge", f"The headers to store have {size} bytes, and may have {KEPT_BYTES_MAX}.")
    kept |= {name: value for name, value in standard.items() if value}
    return {
        CONTENT_TYPE: content_type.encode("latin-1"),
        HEADERS: json.dumps(kept).encode() if kept else b"",
        AS_OF: AS_WRITTEN,
    }


def headers_of(xattr: Mapping[str, bytes]) -> dict[str, str]:
    """Return the headers of a response for the stored attributes."""
    found = {"content-type": DEFAULT_TYPE} | stored.headers_of(xattr)
    if count := len(stored.tags_of(xattr)):
        found["x-amz-tagging-count"] = str(count)
    return found


def tags_in(document: bytes) -> Tags:
    """Return the tags of a document <Tagging>. Raises Refusal."""
    tags = documents.parse(document, "Tagging").iter("Tag")
    return [(key, value) for key, value in (documents.texts(tag, "Key", "Value") for tag in tags)]


def tags_of_request(headers: Mapping[str, str], settings: Settings) -> dict[str, bytes]:
    """Return the attribute for the header `x-amz-tagging`. Raises Refusal."""
    return of_tags(parse_qsl(headers.get("x-amz-tagging", ""), keep_blank_values=True), OBJECT_TAGS_MAX, settings)


def of_tags(tags: Tags, count_max: int, settings: Settings) -> dict[str, bytes]:
    """Return the attribute for tags. Raises Refusal."""
    keys = {key for key, _ in tags}
    if "" in keys or len(keys) < len(tags) or not all((key + value).isprintable() for key, value in tags):
        raise Refusal("InvalidTag", "Each tag needs a key of its own, and may hold printable characters only.")
    is_too_long = any(len(key) > TAG_KEY_MAX or len(value) > TAG_VALUE_MAX for key, value in tags)
    if settings.limits_tags and (is_too_long or len(tags) > count_max):
        raise Refusal(
            "InvalidTag",
            f"Up to {count_max} tags are allowed, with keys of up to {TAG_KEY_MAX} characters and values of up to "
            f"{TAG_VALUE_MAX}; there are {len(tags)}, and the longest value has {max(len(v) for _, v in tags)}.",
        )
    document = stored.tagging(dict(tags))
    if len(document) > TAGS_BYTES_MAX:
        raise Refusal("InvalidTag", f"The tags have {len(document)} bytes, and may have {TAGS_BYTES_MAX}.")
    return {TAGS: document}


def filled(xattr: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return the attributes for a new file: an empty one only serves to clear an earlier value."""
    return {name: value for name, value in xattr.items() if value}
