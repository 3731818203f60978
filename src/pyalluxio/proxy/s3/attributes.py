"""What S3 knows about an object beyond a file, kept in extended attributes; pure. The first four are those of 2.9."""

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

ETAG = "s3_etag"
CONTENT_TYPE = "s3_content_type"
TAGS = "s3_tags"  # the document <Tagging>
UPLOAD_ID = "s3_uploads_mulitpartupload_id"
HEADERS = "s3_headers"  # JSON: user metadata, Cache-Control and the like
# Of a directory: it was written as an object, or exists only for the keys below it.
FOLDER, WRITTEN, IMPLIED = "s3_folder", b"written", b"implied"

ETAG_OF_NOTHING = hashlib.md5(usedforsecurity=False).hexdigest()
DEFAULT_TYPE = "application/octet-stream"
KEPT_HEADERS = ("cache-control", "content-disposition", "content-encoding", "content-language", "expires")
KEPT_BYTES_MAX = 8 << 10
USER_PREFIX = "x-amz-meta-"
OBJECT_TAGS_MAX, BUCKET_TAGS_MAX, TAG_KEY_MAX, TAG_VALUE_MAX = 10, 50, 128, 256
TAGS_BYTES_MAX = 64 << 10
_ETAG = re.compile(rb'"?([0-9a-fA-F]{32}(?:-\d{1,5})?)"?')
_HEADER_NAME = re.compile(r"[a-z0-9!#$%&'*+.^_`|~-]+")
_HEADER_VALUE = re.compile("[\t -~\x80-\xff]*")

Tags = Sequence[tuple[str, str]]


def etag(stored: bytes, file_id: int, length: int) -> str:
    """Return the ETag of a file, without quotes.

    One that was not written through S3 gets a made-up one, with a suffix, so that clients do not take it for an MD5.
    """
    found = _ETAG.fullmatch(stored)
    return found[1].decode() if found else f"{file_id:016x}{max(0, length):016x}-1"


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
    return {CONTENT_TYPE: content_type.encode("latin-1"), HEADERS: json.dumps(kept).encode() if kept else b""}


def headers_of(xattr: Mapping[str, bytes]) -> dict[str, str]:
    """Return the headers that were stored. Any client may have set these attributes, so invalid ones are left out."""
    found: dict[str, str] = {}
    try:
        stored = json.loads(xattr[HEADERS]) if xattr.get(HEADERS) else {}
    except (ValueError, RecursionError):
        stored = {}
    for name, value in stored.items() if isinstance(stored, dict) else ():
        is_kept = name in KEPT_HEADERS or (name.startswith(USER_PREFIX) and _HEADER_NAME.fullmatch(name))
        if is_kept and isinstance(value, str) and is_header_value(value):
            found[name] = value
    content_type = xattr.get(CONTENT_TYPE, b"").decode("latin-1")
    found["content-type"] = content_type if content_type and is_header_value(content_type) else DEFAULT_TYPE
    if count := len(tags_of(xattr)):
        found["x-amz-tagging-count"] = str(count)
    return found


def is_header_value(text: str) -> bool:
    """Return whether a text stays one value in a response."""
    return _HEADER_VALUE.fullmatch(text) is not None


def tags_of(xattr: Mapping[str, bytes]) -> Tags:
    """Return the stored tags."""
    try:
        return tags_in(xattr[TAGS]) if xattr.get(TAGS) else ()
    except Refusal:
        return ()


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
    document = documents.group("Tagging", tag_set(tags)).encode() if tags else b""
    if len(document) > TAGS_BYTES_MAX:
        raise Refusal("InvalidTag", f"The tags have {len(document)} bytes, and may have {TAGS_BYTES_MAX}.")
    return {TAGS: document}


def tag_set(tags: Tags) -> str:
    """Return the element <TagSet>."""
    each = (documents.group("Tag", documents.fields(Key=key, Value=value)) for key, value in sorted(tags))
    return documents.group("TagSet", *each)


def filled(xattr: Mapping[str, bytes]) -> dict[str, bytes]:
    """Return the attributes for a new file: an empty one only serves to clear an earlier value."""
    return {name: value for name, value in xattr.items() if value}
