"""GetObject and HeadObject."""

from __future__ import annotations

from collections.abc import Mapping

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.read.file_reader import FileReplaced
from pyalluxio.errors import FileIncomplete, IsDirectory, NotFound
from pyalluxio.proxy import file_content
from pyalluxio.proxy.exchange import header_lines
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import attributes, conditions, documents
from pyalluxio.proxy.s3.conditions import Verdict
from pyalluxio.proxy.s3.request import Request
from pyalluxio.ufs.attributes import KEPT_HEADERS, is_header_value

ATTEMPTS_MAX = 5


async def get(request: Request) -> None:
    """Send an object or a range of it. If it is replaced before the first byte, the new one is sent."""
    will_read = request.exchange.method == "GET" and not request.address.is_folder
    for attempts_left in reversed(range(ATTEMPTS_MAX)):
        try:
            await _send(request, await request.object(described=True, will_read=will_read))
            return
        except (FileReplaced, FileIncomplete, IsDirectory, NotFound):
            if request.exchange.has_answered or not attempts_left:
                raise


async def _send(request: Request, status: FileInfo) -> None:
    exchange = request.exchange
    etag, modified_ms = attributes.etag_of(status), status.last_modification_time_ms
    headers = {"etag": f'"{etag}"', "last-modified": documents.http_time(modified_ms)}
    verdict = conditions.verdict(exchange.headers, etag, modified_ms)
    if verdict is Verdict.FAILED:
        raise conditions.failure(etag)
    if verdict is Verdict.NOT_MODIFIED:
        await exchange.answer(304, headers=headers)
        return
    length = 0 if status.is_directory else status.length
    headers |= attributes.headers_of(status.xattr) | _overrides(exchange.query)
    headers["accept-ranges"] = "bytes"
    # An object is a user's text: a browser must not run it as a page of this address, which also has other calls.
    headers["content-security-policy"] = "sandbox"
    if "partNumber" in exchange.query:
        part = _only_part(request, length)
    else:
        part = conditions.wanted_range(exchange.headers, length, etag, modified_ms)
    start, end = part or (0, length)
    if part is not None:
        headers["content-range"] = f"bytes {start}-{end - 1}/{length}"
    code = 200 if part is None else 206
    if exchange.method == "HEAD":
        exchange.begin(code, header_lines(headers), end - start)
        await exchange.send(b"", is_last=True)
    else:
        await exchange.send_all(
            code, header_lines(headers), file_content.views(request.fs, status, start, end), end - start
        )


def _only_part(request: Request, length: int) -> tuple[int, int] | None:
    """Return the range for `partNumber`, from which clients take the object's length. Raises Refusal."""
    if request.number("partNumber", 1) != 1:
        raise Refusal("InvalidPart", "A complete object has one part here: ask for a Range instead.")
    if "range" in request.exchange.headers:
        raise Refusal("InvalidRequest", "This request has both a Range and a partNumber: send one of them.")
    return (0, length) if length else None


def _overrides(query: Mapping[str, str]) -> dict[str, str]:
    """Return the headers that the parameters `response-…` ask for. Raises Refusal."""
    found = {}
    for name in ("content-type", *KEPT_HEADERS) if query else ():
        if (text := query.get(f"response-{name}")) is not None:
            found[name] = text.encode("utf-8", "surrogateescape").decode("latin-1").strip(" \t")
            if not is_header_value(found[name]):
                raise Refusal("InvalidArgument", f"response-{name} has a control character: remove it.")
    return found
