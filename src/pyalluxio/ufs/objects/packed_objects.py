"""Reads the stored bytes of objects with `Content-Encoding: gzip`, which Google Cloud and R2 unpack on the way.

An unpacked reply ignores the range, has no length, and has a weak ETag or none. The request is then repeated with
`Accept-Encoding: gzip`. That cannot be a header of all requests, nor can obstore send it:

- With it, a proxy or CDN may pack objects that are stored unpacked.
- obstore signs it, and Google changes it before it checks the signature.
- obstore needs `Content-Length`, which Google also leaves out for large packed objects.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator, Mapping
from contextlib import closing
from email.utils import parsedate_to_datetime
from typing import Any

from pyalluxio.errors import UfsError
from pyalluxio.ufs.objects import metadata_names

ACCEPT_GZIP = {"Accept-Encoding": "gzip"}
_OBSTORE_ERRORS = re.compile(r"source: (?:MissingContentLength|MissingEtag|NotPartial)\b")
_CONTENT_RANGE = re.compile(r"bytes (\d+)-\d+/(\d+)")


def is_sign_of_unpacking(error: Exception) -> bool:
    """Return whether obstore has refused a reply for what an unpacked one lacks."""
    return _OBSTORE_ERRORS.search(str(error)) is not None


def is_weak(etag: str | None) -> bool:
    return etag is not None and etag.startswith("W/")


def stored_length(headers: Mapping[str, str]) -> int | None:
    """Return the length of the whole object; None if the reply may have other bytes. Names are in lower case."""
    is_unpacked = headers.get("x-goog-stored-content-encoding") == "gzip" and "content-encoding" not in headers
    if is_unpacked or is_weak(headers.get("etag")):
        return None
    if "content-range" in headers:
        part = _CONTENT_RANGE.fullmatch(headers["content-range"])
        return int(part[2]) if part else None
    length = headers.get("content-length") or headers.get("x-goog-stored-content-length")
    return int(length) if length else None


class PackedReply:
    """A reply with a `stored_length`, in the form of obstore's results.

    body         has a blocking `read` that does not unpack, and `close`
    offset, end  the range that was requested; None is the end of the object
    """

    def __init__(self, key: str, headers: Mapping[str, str], body: Any, offset: int, end: int | None) -> None:
        length = stored_length(headers) or 0
        modified = parsedate_to_datetime(headers.get("last-modified", "1 Jan 1970 00:00:00 GMT"))
        self.meta = {"path": key, "size": length, "last_modified": modified, "e_tag": headers.get("etag")}
        self.meta["version"] = headers.get("x-goog-generation")
        self.attributes = {name.title(): headers[name] for name in metadata_names.HEADERS if name in headers}
        for name, text in headers.items():
            if name.startswith(("x-amz-meta-", "x-goog-meta-")):
                self.attributes[name.partition("-meta-")[2]] = text
        part = _CONTENT_RANGE.fullmatch(headers.get("content-range", ""))
        self._position = int(part[1]) if part else 0  # a service may ignore the range for such objects
        self._body, self._offset, self._end = body, offset, min(end or length, length)

    async def stream(self, piece_bytes: int) -> AsyncIterator[bytes]:
        """Yield the requested range. Raises UfsError: the reply has only a part of it."""
        has_start = self._position <= self._offset
        with closing(self._body):
            while self._position < self._end:
                piece = await asyncio.to_thread(self._body.read, min(piece_bytes, self._end - self._position))
                if not piece or not has_start:
                    raise UfsError(f"The under storage sent only a part of {self.meta['path']}. Read it again.")
                skipped_bytes = max(self._offset - self._position, 0)
                self._position += len(piece)
                if skipped_bytes < len(piece):
                    yield piece[skipped_bytes:]
