"""The content of a request: decoded, and compared with every length and checksum that the client has named.

The comparison comes after the last piece, so a reader must not publish anything before the iteration has ended.
"""

from __future__ import annotations

import base64
import binascii
import hashlib
import math
import re
import time
from collections.abc import AsyncGenerator, AsyncIterator

from pyalluxio.client.write.passed_parts import Credit
from pyalluxio.proxy import checksums
from pyalluxio.proxy.chunked_body import ChunkedBody
from pyalluxio.proxy.exchange import Exchange
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.signatures import Chain
from pyalluxio.ufs.s3.signing import UNSIGNED

BODY_BYTES_MAX = 5 << 40  # the largest object of S3
# A multiple of the chunks that writers send, which they would otherwise copy once more.
PIECE_BYTES = 2 << 20
PARTS_HELD_MAX = 4096
# With this much credit, even wide buffers empty within a second. A long wait for less shows a slow line.
AMPLE_CREDIT_BYTES, LONG_WAIT_S = 32 << 20, 0.2
_SHA256 = re.compile(r"[0-9a-fA-F]{64}")
_SIGNED_CHUNKS = ("STREAMING-AWS4-HMAC-SHA256-PAYLOAD", "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER")
_UNSIGNED_CHUNKS = "STREAMING-UNSIGNED-PAYLOAD-TRAILER"


class Payload:
    """The body of one request; it can be read once. `length` is None if the client has not named it."""

    def __init__(self, exchange: Exchange, chain: Chain | None, *, has_checksums: bool = True) -> None:
        """Read the headers.

        has_checksums  False: the headers `x-amz-checksum-…` are about something else than this body

        Raises:  Refusal: one of them is invalid, or names an unknown algorithm.
        """
        headers = exchange.headers
        self._exchange = exchange
        self.length = exchange.content_length
        self.checksums: dict[str, str] = {}  # the headers that were found true
        self._md5 = hashlib.md5(usedforsecurity=False)
        self._wanted_md5 = _md5_of(headers.get("content-md5"))
        self._chunks: ChunkedBody | None = None
        self._hashes: dict[str, checksums.Hash] = {}
        self._wanted_sha256 = ""
        kind = headers.get("x-amz-content-sha256", UNSIGNED)
        if kind in _SIGNED_CHUNKS or kind == _UNSIGNED_CHUNKS:
            self._chunks = ChunkedBody(chain if kind in _SIGNED_CHUNKS else None)
            self.length = _decoded_length(headers.get("x-amz-decoded-content-length"))
        elif _SHA256.fullmatch(kind):
            self._wanted_sha256, self._hashes["sha256"] = kind.lower(), hashlib.sha256()
        elif kind != UNSIGNED:
            raise Refusal(
                "InvalidArgument", f"Invalid x-amz-content-sha256: {kind[:80]!r}. Send a hash, or {UNSIGNED}."
            )
        if self._chunks is None and "aws-chunked" in headers.get("content-encoding", ""):
            raise Refusal("InvalidRequest", "A body in aws-chunked needs an x-amz-content-sha256 of STREAMING-….")
        if (self.length or 0) > BODY_BYTES_MAX:
            raise Refusal("EntityTooLarge", f"The body has {self.length} bytes, and may have {BODY_BYTES_MAX}.")
        announced = (name.strip().lower() for name in headers.get("x-amz-trailer", "").split(","))
        self._in_trailers = checksums.algorithms_in(announced)
        self._named: list[tuple[str, str]] = []
        if has_checksums:
            self._named += [*checksums.named_in(headers).items(), *checksums.named_in_url(exchange.query).items()]
        for algorithm in (*self._in_trailers, *dict(self._named)):
            self.compute(algorithm)

    def compute(self, algorithm: str) -> None:
        """Add a checksum to `sums`; call it before the body is read."""
        if algorithm not in self._hashes:
            self._hashes[algorithm] = checksums.new(algorithm)

    @property
    def sums(self) -> dict[str, str]:
        """The checksums of the content by their algorithms, once it is read."""
        return {algorithm: checksums.value_of(summed) for algorithm, summed in self._hashes.items()}

    @property
    def md5(self) -> str:
        """The MD5 of the content, once it is read."""
        return self._md5.hexdigest()

    @property
    def sha256(self) -> str:
        """The SHA-256 of the content, once it is read; "" unless the client has named it."""
        return self._hashes["sha256"].digest().hex() if "sha256" in self._hashes else ""

    async def whole(self, length_max: int) -> bytes:
        """Return all of a small body. Raises Refusal; ClientGone."""
        pieces, length = [], 0
        if (self.length or 0) <= length_max:
            async for piece in self.pieces():
                pieces.append(piece)
                if (length := length + len(piece)) > length_max:
                    break
            else:
                return b"".join(pieces)
        raise Refusal("MaxMessageLengthExceeded", f"The body of this request may have up to {length_max} bytes.")

    async def pieces(self, credit: Credit | None = None) -> AsyncGenerator[bytes, None]:
        """Yield the content in pieces, no faster than `credit` allows. Raises Refusal; ClientGone."""
        length = 0
        summing = checksums.Summing((self._md5, *self._hashes.values()))
        async for piece in self._gathered(credit):
            length += len(piece)
            if self.length is not None and length > self.length:
                break
            await summing.add(piece)  # which goes on while the piece is written, and the next one arrives
            yield piece
        await summing.finish()
        if self.length is not None and length != self.length:
            raise Refusal("IncompleteBody", f"The request names {self.length} bytes, but its body has {length}.")
        self._compare()

    async def _gathered(self, credit: Credit | None) -> AsyncIterator[bytes]:
        held: list[bytes | memoryview] = []
        size, taken_bytes, allowed_bytes = 0, 0, await self._allowed_bytes(credit)
        async for data in self._exchange.body():
            for part in (memoryview(data),) if self._chunks is None else self._chunks.feed(data):
                while len(part) >= (missing := int(min(PIECE_BYTES, allowed_bytes - taken_bytes)) - size):
                    piece, held, size, part = b"".join([*held, part[:missing]]), [], 0, part[missing:]
                    yield piece
                    if (taken_bytes := taken_bytes + len(piece)) == allowed_bytes:
                        allowed_bytes += (
                            math.inf if taken_bytes >= (self.length or 0) else await self._allowed_bytes(credit)
                        )
                held.append(part)
                size += len(part)
                if len(held) > PARTS_HELD_MAX:  # tiny chunks would take far more memory than their bytes
                    held = [b"".join(held)]
        if self._chunks is not None:
            self._chunks.end()
        if size:
            yield b"".join(held)

    async def _allowed_bytes(self, credit: Credit | None) -> float:
        """Wait until more of the body may be taken, and return how much."""
        asked_s, credit_bytes = time.monotonic(), 0
        if credit is not None and self.length:
            credit_bytes = await credit(self.length, (self._wanted_md5 or b"").hex(), self._wanted_sha256)
        buffer = self._exchange.receive_buffer
        if not (0 < credit_bytes < AMPLE_CREDIT_BYTES and buffer.is_client_near):
            buffer.widen()
        elif time.monotonic() - asked_s > LONG_WAIT_S:
            buffer.narrow()
        return credit_bytes or math.inf

    def _compare(self) -> None:
        if self._wanted_sha256 and self._hashes["sha256"].digest().hex() != self._wanted_sha256:
            raise Refusal("XAmzContentSHA256Mismatch", _differs("x-amz-content-sha256"))
        if self._wanted_md5 is not None and self._md5.digest() != self._wanted_md5:
            raise Refusal("BadDigest", _differs("Content-MD5"))
        trailing = checksums.named_in({} if self._chunks is None else self._chunks.trailers)
        if unannounced := trailing.keys() - self._in_trailers:
            raise Refusal(
                "InvalidRequest", f"The trailer {checksums.PREFIX}{min(unannounced)} is not in x-amz-trailer."
            )
        for algorithm, value in (*self._named, *((each, trailing.get(each, "")) for each in self._in_trailers)):
            if value != checksums.value_of(self._hashes[algorithm]):
                raise Refusal("BadDigest", _differs(checksums.PREFIX + algorithm))
            self.checksums[checksums.PREFIX + algorithm] = value


def _differs(header: str) -> str:
    return f"The body does not match its {header}. Nothing was changed; send the request again."


def _md5_of(text: str | None) -> bytes | None:
    if text is None:
        return None
    try:
        digest = base64.b64decode(text, validate=True)
    except (binascii.Error, ValueError):
        digest = b""
    if len(digest) != 16:
        raise Refusal("InvalidDigest", f"Invalid Content-MD5: {text[:40]!r}. Send the 16 bytes of an MD5 in base64.")
    return digest


def _decoded_length(text: str | None) -> int | None:
    if text is not None and not (text.isascii() and text.isdigit() and len(text) < 19):
        raise Refusal("InvalidArgument", f"Invalid x-amz-decoded-content-length: {text[:40]!r}. Send a number.")
    return None if text is None else int(text)
