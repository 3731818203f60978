"""Decodes a body in the coding `aws-chunked`; pure.

400;chunk-signature=…\\r\\n  <0x400 bytes>  \\r\\n     the signatures are optional
0;chunk-signature=…\\r\\n
x-amz-checksum-crc32:…\\r\\n                         optional: headers that follow the body
x-amz-trailer-signature:…\\r\\n
\\r\\n
"""

from __future__ import annotations

import hashlib
import re
from enum import Enum, auto

from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.signatures import Chain

LINE_BYTES_MAX = 1024
TRAILER_LINES_MAX = 32  # blank ones and repeated names count, too
_TRAILER_SIGNATURE = "x-amz-trailer-signature"
_HEAD = re.compile(r"([0-9A-Fa-f]{1,12})(?:;chunk-signature=(\S*))?")


class _Next(Enum):
    HEAD = auto()
    DATA = auto()
    END_OF_DATA = auto()
    TRAILER = auto()


class ChunkedBody:
    """`feed` it everything, then call `end`. A chunk's bytes are returned before its signature is checked."""

    def __init__(self, chain: Chain | None) -> None:
        """chain  checks the signatures; None: there are none, or they do not count"""
        self.trailers: dict[str, str] = {}
        self._chain = chain
        self._next = _Next.HEAD
        self._line = b""
        self._left = 0
        self._trailer_lines = 0
        self._signature = ""
        self._hash = hashlib.sha256()

    def feed(self, data: bytes) -> list[memoryview]:
        """Return the content in these bytes. Raises Refusal."""
        content, view, at = [], memoryview(data), 0
        while at < len(data):
            if self._next is _Next.DATA:
                piece = view[at : at + self._left]
                content.append(piece)
                at += len(piece)
                self._take(piece)
                continue
            end = data.find(b"\n", at, at + LINE_BYTES_MAX + 1) + 1
            self._line += data[at : end or at + LINE_BYTES_MAX + 1]
            if len(self._line) > LINE_BYTES_MAX:
                raise _malformed(f"a line has more than {LINE_BYTES_MAX} bytes")
            if not end:
                break
            line, self._line, at = self._line.decode("latin-1").strip(), b"", end
            self._take_line(line)
        return content

    def end(self) -> None:
        """Check that the body was complete. Raises Refusal."""
        if self._next is not _Next.TRAILER or self._line.strip():
            raise Refusal("IncompleteBody", "The body ended before its last chunk: send the request again.")
        signature = self.trailers.pop(_TRAILER_SIGNATURE, "")
        if self._chain is not None and self.trailers:
            text = "".join(f"{name}:{value}\n" for name, value in sorted(self.trailers.items()))
            self._chain.check_trailer(hashlib.sha256(text.encode("latin-1")).hexdigest(), signature)

    def _take(self, piece: memoryview) -> None:
        self._left -= len(piece)
        if self._chain is not None:
            self._hash.update(piece)
        if not self._left:
            self._check_chunk()
            self._next = _Next.END_OF_DATA

    def _take_line(self, line: str) -> None:
        if self._next is _Next.HEAD:
            head = _HEAD.fullmatch(line)
            if head is None:
                raise _malformed(f"a chunk begins with {line[:40]!r}, not with its length")
            self._left, self._signature = int(head[1], 16), head[2] or ""
            self._next = _Next.DATA if self._left else _Next.TRAILER
            if not self._left:
                self._check_chunk()
        elif self._next is _Next.END_OF_DATA:
            if line:
                raise _malformed("a chunk is longer than it says")
            self._next = _Next.HEAD
        else:
            self._trailer_lines += 1
            name, colon, value = line.partition(":")
            if (line and not colon) or self._trailer_lines > TRAILER_LINES_MAX:
                raise _malformed(f"up to {TRAILER_LINES_MAX} lines of headers may follow the last chunk, and no more")
            if line:
                self.trailers[name.strip().lower()] = value.strip()

    def _check_chunk(self) -> None:
        if self._chain is not None:
            self._chain.check_chunk(self._hash.hexdigest(), self._signature)
            self._hash = hashlib.sha256()


def _malformed(why: str) -> Refusal:
    return Refusal("InvalidRequest", f"The body is not valid aws-chunked: {why}.")
