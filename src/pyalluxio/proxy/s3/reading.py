"""GetObject and HeadObject.

A worker is asked first, and brings the status of an object together with up to a megabyte of it. It answers only
if the user may read the object, which also proves that its bucket exists. So does its answer that a key is missing.
The leader decides all other cases.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.hits import Hit
from pyalluxio.client.read.fallback_scope import masters_only
from pyalluxio.client.read.file_reader import FileReplaced
from pyalluxio.errors import FileDoesNotExist, FileIncomplete, IsDirectory, NotDirectory, NotFound
from pyalluxio.proxy import file_content
from pyalluxio.proxy.exchange import header_lines
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import attributes, conditions, documents, etags
from pyalluxio.proxy.s3.conditions import AskedRange, Verdict
from pyalluxio.proxy.s3.request import Request, no_such_key
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs.attributes import KEPT_HEADERS, OF_OBJECT, is_header_value

ATTEMPTS_MAX = 5
# With one of these, only the status shows which bytes are needed, and often none are.
_REVALIDATIONS = frozenset({"if-none-match", "if-modified-since", "if-range"})
_CONDITIONS = _REVALIDATIONS | {"if-match", "if-unmodified-since"}
VERSIONS_KEPT = 256

# The ETag, the time of the last change in ms, the header lines with these two, and the stored attributes.
_Description = tuple[str, int, str, tuple[bytes | None, ...]]
# Of objects that are read in ranges, by the stamp of their status.
_described: BoundedMap[int, _Description] = BoundedMap(VERSIONS_KEPT)


async def get(request: Request) -> None:
    """Send an object or a range of it. If it is replaced before the first byte, the new one is sent."""
    exchange, path = request.exchange, None if request.address.is_folder else request.address.path
    will_read, asked = exchange.method == "GET" and path is not None, conditions.asked_range(exchange.headers)
    version = None if path is None else await _find(request, path, asked)
    attempts_left = ATTEMPTS_MAX
    while True:
        try:
            await _send(request, version or await request.object(described=True, will_read=will_read), asked)
            return
        except (FileReplaced, FileIncomplete, IsDirectory, NotFound):
            version, attempts_left = None, attempts_left - 1
            if exchange.has_answered or not attempts_left:
                raise


async def _find(request: Request, path: str, asked: AskedRange | None) -> Hit | FileInfo:
    """Return the object of a request, with either all bytes of the response or none. Raises like `Request.object`."""
    fs, is_get, described = request.fs, request.exchange.method == "GET", request.settings.reads_attributes
    try:
        if is_get and _REVALIDATIONS.isdisjoint(request.exchange.headers):
            offset, length = asked or (0, conditions.TO_THE_END)
            version = await fs.routes.read_object(path, offset, length, with_attributes=described)
        else:
            version = await fs.routes.stat(path, confirm_absence=True, will_read=is_get, with_attributes=described)
        if not isinstance(version, Hit):
            return await request.require_object(request.address, version.status)
    except (NotFound, NotDirectory) as error:
        if isinstance(error, FileDoesNotExist) and error.is_parent_known and not request.address.is_odd:
            raise no_such_key(request.address) from None
        return await request.require_object(request.address, None, is_below_file=isinstance(error, NotDirectory))
    if version.data is not None and version.is_fetched:
        fs.prefetcher.opening(path, read_type := fs.context.defaults_at(path).read_type)
        fs.prefetcher.looked_up(path, version.length, read_type)
    elif version.data is not None:
        fs.prefetcher.order.add_open(path)  # the next objects may not be cached
    return version


async def _send(request: Request, version: Hit | FileInfo, asked: AskedRange | None) -> None:
    exchange = request.exchange
    if isinstance(version, Hit):
        length, data = version.length, version.data
        description = _described.get(version.stamp) or _describe_hit(request, version, is_kept=asked is not None)
    else:
        length, data = 0 if version.is_directory else version.length, None
        description = _describe(attributes.etag_of(version), version.last_modification_time_ms, version.xattr)
        if not (version.is_direct or version.is_directory or isinstance(version, file_content.HiddenObject)):
            _note_etag(request, version.ufs_fingerprint, description[0])
    etag, modified_ms, lines, stored = description
    if not _CONDITIONS.isdisjoint(exchange.headers):
        if (listed := conditions.listed_etags(exchange.headers)) and not conditions.matches(listed, etag):
            named = etags.as_named(version.status if isinstance(version, Hit) else version, listed)
            etag, _, lines, _ = _describe(named, modified_ms, {})
        verdict = conditions.verdict(exchange.headers, etag, modified_ms)
        if verdict is Verdict.FAILED and isinstance(version, FileInfo) and etags.may_be_unknown(version, listed):
            with masters_only():
                version = await request.object(described=True, will_read=exchange.method == "GET")
            await _send(request, version, asked)
            return
        if verdict is Verdict.FAILED:
            raise conditions.failure(etag)
        if verdict is Verdict.NOT_MODIFIED:
            exchange.begin(304, lines, 0)
            await exchange.send(b"", is_last=True)
            return
    lines += _attribute_lines(stored, _overrides(exchange.query) if exchange.query else ())
    if "partNumber" in exchange.query:
        part = _only_part(request, length)
    else:
        part = asked and conditions.range_to_send(asked, exchange.headers, length, etag, modified_ms)
    code, (start, end) = (206, part) if part else (200, (0, length))
    if part:
        lines += f"content-range: bytes {start}-{end - 1}/{length}\r\n"
    if data is not None or exchange.method == "HEAD":
        exchange.begin(code, lines, end - start)
        await exchange.send(data or b"", is_last=True)
    else:
        status = version.status if isinstance(version, Hit) else version
        pieces = file_content.views(request.fs, status, start, end)
        is_uncached = is_bucket(status.ufs_path) and not all(block.locations for block in status.blocks)
        may_pause = is_uncached or isinstance(status, file_content.HiddenObject)
        await exchange.send_all(code, lines, pieces, end - start, may_pause=may_pause)


def _note_etag(request: Request, ufs_fingerprint: str, etag: str) -> None:
    """Let the object keep its ETag in an outage."""
    if (gateway := request.users.gateway) is not None and (path := request.address.path) is not None:
        gateway.storage.note_etag(path, ufs_fingerprint, etag)


def _describe_hit(request: Request, hit: Hit, *, is_kept: bool) -> _Description:
    message = hit.message  # converting it to a status would take longer than all the rest
    xattr = message.xattr
    etag = attributes.etag(xattr.get(attributes.ETAG) or b"", message.fileId, hit.length)
    description = _describe(etag, message.lastModificationTimeMs, xattr)
    _note_etag(request, message.ufsFingerprint, etag)
    if is_kept:
        _described[hit.stamp] = description
    return description


def _describe(etag: str, modified_ms: int, xattr: Mapping[str, bytes]) -> _Description:
    lines = f'etag: "{etag}"\r\nlast-modified: {documents.http_time(modified_ms)}\r\n'
    return etag, modified_ms, lines, tuple(map(xattr.get, OF_OBJECT))


@lru_cache(maxsize=64)
def _attribute_lines(stored: tuple[bytes | None, ...], overrides: tuple[tuple[str, str], ...]) -> str:
    """Return the headers that do not depend on an object's content. Most objects of a data set have the same."""
    headers = attributes.headers_of({name: value for name, value in zip(OF_OBJECT, stored, strict=True) if value})
    # An object is a user's text: a browser must not run it as a page of this address, which also has other calls.
    return header_lines(headers | dict(overrides) | {"accept-ranges": "bytes", "content-security-policy": "sandbox"})


def _only_part(request: Request, length: int) -> tuple[int, int] | None:
    """Return the range for `partNumber`, from which clients take the object's length. Raises Refusal."""
    if request.number("partNumber", 1) != 1:
        raise Refusal("InvalidPart", "A complete object has one part here: ask for a Range instead.")
    if "range" in request.exchange.headers:
        raise Refusal("InvalidRequest", "This request has both a Range and a partNumber: send one of them.")
    return (0, length) if length else None


def _overrides(query: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """Return the headers that the parameters `response-…` ask for. Raises Refusal."""
    found = {}
    for name in ("content-type", *KEPT_HEADERS):
        if (text := query.get(f"response-{name}")) is not None:
            found[name] = text.encode("utf-8", "surrogateescape").decode("latin-1").strip(" \t")
            if not is_header_value(found[name]):
                raise Refusal("InvalidArgument", f"response-{name} has a control character: remove it.")
    return tuple(found.items())
