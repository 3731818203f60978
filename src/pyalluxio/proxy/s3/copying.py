"""CopyObject, and the source of a copied part.

The bytes pass through the proxy. A bucket that has them already is spared their upload (`ufs/s3/originals.py`).
"""

from __future__ import annotations

import hashlib
import time
from collections.abc import Mapping
from contextlib import aclosing

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.errors import NotFound
from pyalluxio.proxy import file_content
from pyalluxio.proxy.exchange import form_decoded
from pyalluxio.proxy.file_content import HiddenObject
from pyalluxio.proxy.payload import Payload
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import attributes, conditions, documents, etags, hidden_objects, writing
from pyalluxio.proxy.s3.attributes import ETAG
from pyalluxio.proxy.s3.conditions import Verdict
from pyalluxio.proxy.s3.names import Address
from pyalluxio.proxy.s3.request import Request
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs.attributes import TAGS
from pyalluxio.ufs.object_options import KEPT_IN_S3
from pyalluxio.wire.gen.block_worker_pb2 import CopyOf
from pyalluxio.wire.gen.owned_change_pb2 import Source

SOURCE = "x-amz-copy-source"
_METADATA, _TAGGING = "x-amz-metadata-directive", "x-amz-tagging-directive"
_ANNOTATIONS = "x-amz-object-annotation-directive"  # the `aws` command sends EXCLUDE by default


async def copy(request: Request) -> None:
    """Copy an object; onto itself, only its metadata changes, for which a bucket needs a new version."""
    headers = request.exchange.headers
    address = request.address
    if headers.get(_ANNOTATIONS, "EXCLUDE") != "EXCLUDE":
        raise Refusal("NotImplemented", f"Annotations are not supported by this proxy: set {_ANNOTATIONS} to EXCLUDE.")
    named = await _source_address(request)
    if (small := await _small_source(request, named)) is not None:
        xattr = _attributes_of_copy(request, small.xattr)
        copying = _copy_small(request, small.data, xattr)
        await request.answer_patiently("CopyObjectResult", copying, headers=attributes.encryption_headers(xattr))
        return
    source = await _source_at(request, named, described=True)
    xattr = _attributes_of_copy(request, source.xattr)
    is_itself = address.text == source.path + "/" * source.is_directory
    replaces_any = _replaces(headers, _METADATA) or _replaces(headers, _TAGGING)
    if is_itself and not (replaces_any or any(name in headers for name in KEPT_IN_S3)):
        raise Refusal(
            "InvalidRequest",
            "An object is copied onto itself only with x-amz-metadata-directive: REPLACE, or with an encryption, a "
            "storage class or a redirect.",
        )
    only_new, if_match = conditions.of_write(headers)
    if is_itself and only_new:
        raise conditions.failure(attributes.etag_of(source))
    if is_itself and if_match is not None and not isinstance(source, HiddenObject):
        await writing.matching_object(request, if_match)
    length = 0 if source.is_directory else source.length

    async def work() -> str:
        etag = attributes.etag_of(source)
        if address.is_folder and not length:
            etag = attributes.ETAG_OF_NOTHING
            await writing.write_marker(request, xattr)
        elif is_itself and not (is_bucket(source.ufs_path) or isinstance(source, HiddenObject)):
            await request.fs.set_attribute(source.path, xattr=xattr)
        else:
            # An ETag without a suffix is the MD5, and need not be computed again.
            fill = CopyFill(request, source, 0, length, xattr if "-" in etag else {**xattr, ETAG: etag.encode()})
            place = stored_place(source, excludes_annotations=_ANNOTATIONS in headers)
            of_bucket = await writing.write_any(request, fill, length, xattr, is_repeatable=True, copy_of=place)
            if of_bucket is not None:
                return result(of_bucket, await hidden_objects.find(request.fs, address, for_change=True) or source)
            etag = fill.etag
        return result(etag, await request.status(address.path) or source)

    await request.answer_patiently("CopyObjectResult", work(), headers=attributes.encryption_headers(xattr))


def _attributes_of_copy(request: Request, of_source: Mapping[str, bytes]) -> dict[str, bytes]:
    headers = request.exchange.headers
    settings = request.settings
    replaces_metadata = _replaces(headers, _METADATA)
    replaces_tags = _replaces(headers, _TAGGING)
    xattr = attributes.of_request(headers, settings) if replaces_metadata else attributes.of_copy(of_source, headers)
    return xattr | (
        attributes.tags_of_request(headers, settings) if replaces_tags else {TAGS: of_source.get(TAGS, b"")}
    )


async def _small_source(request: Request, source: Address) -> Source | None:
    """Return a small object from the worker that owns it. Neither it nor its copy then needs an inode."""
    has_condition = any(name.startswith(f"{SOURCE}-if-") for name in request.exchange.headers)
    is_plain = not (source.is_folder or request.address.is_folder or source.text == request.address.text)
    if source.path is None or has_condition or not (is_plain and request.settings.reads_attributes):
        return None
    return await request.fs.owned_changes.read_source(source.path)


async def _copy_small(request: Request, data: bytes, xattr: Mapping[str, bytes]) -> str:
    md5 = hashlib.md5(data, usedforsecurity=False).hexdigest()
    etag = await writing.write_small(request, data, md5, xattr) or md5
    return documents.fields(LastModified=documents.iso_time(int(time.time()) * 1000), ETag=f'"{etag}"')


class CopyFill:
    """Fills a new file with a range of one version of another; then `etag` is that of the new one."""

    def __init__(self, request: Request, source: FileInfo, start: int, end: int, xattr: Mapping[str, bytes]) -> None:
        self.etag = ""
        self._source = file_content.source(request.fs, source, start, end)
        self._xattr = xattr

    async def __call__(self, writer: AsyncFileWriter) -> None:
        try:
            self.etag = await writing.fill_with(writer, self._source, self._xattr)
        except NotFound as error:
            raise Refusal("ServiceUnavailable", f"A file was deleted during the copy: try again. {error}") from None


async def source_of(request: Request) -> FileInfo:
    """Return the object to copy from, if its conditions are met. Raises Refusal."""
    return await _source_at(request, await _source_address(request), described=False)


async def _source_address(request: Request) -> Address:
    await _require_no_body(request)
    text, _, query = request.exchange.headers[SOURCE].partition("?")
    address = Address.of(form_decoded(text))  # as at Amazon: Go's clients write a space as a plus sign
    if not address.bucket or not address.key:
        raise Refusal("InvalidArgument", f"Invalid {SOURCE}: {text[:80]!r}. Write BUCKET/KEY, encoded as in a URL.")
    if query not in ("", "versionId=null"):
        raise Refusal("NoSuchVersion", "Objects have no versions here: leave versionId out.")
    return address


async def _source_at(request: Request, address: Address, *, described: bool) -> FileInfo:
    headers = request.exchange.headers
    source = await request.object(address, described=described, with_tags=described, will_read=True)
    etag = etags.as_named(source, conditions.listed_etags(headers, f"{SOURCE}-"))
    if conditions.verdict(headers, etag, source.last_modification_time_ms, f"{SOURCE}-") is not Verdict.GO_ON:
        raise conditions.failure(etag)
    return source


def stored_place(source: FileInfo, offset: int = 0, *, excludes_annotations: bool = False) -> CopyOf | None:
    """Return where a bucket has the source of a copy; None if none has it."""
    if source.is_directory or not (source.is_persisted and is_bucket(source.ufs_path)):
        return None
    return CopyOf(
        fileId=source.file_id,
        mountId=source.mount_id,
        ufsPath=source.ufs_path,
        offset=offset,
        excludesAnnotations=excludes_annotations,
    )


async def _require_no_body(request: Request) -> None:
    if request.exchange.content_length != 0:
        async with aclosing(Payload(request.exchange, request.chain, has_checksums=False).pieces()) as pieces:
            if await anext(pieces, b""):
                raise Refusal("InvalidRequest", f"This request has both {SOURCE} and a body: send one of them.")


def result(etag: str, status: FileInfo) -> str:
    """Return the content of the answer to a copy."""
    return documents.fields(LastModified=documents.iso_time(status.last_modification_time_ms), ETag=f'"{etag}"')


def _replaces(headers: Mapping[str, str], name: str) -> bool:
    word = headers.get(name, "COPY")
    if word not in ("COPY", "REPLACE"):
        raise Refusal("InvalidArgument", f"Invalid {name}: {word[:40]!r}. Use COPY or REPLACE.")
    return word == "REPLACE"
