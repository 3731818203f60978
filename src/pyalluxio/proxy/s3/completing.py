"""CompleteMultipartUpload: makes the object in the first of three ways that is possible.

    assembled  its bucket has the parts, and completes its own upload. Those that are still cached become its blocks
    linked     it takes over the blocks of its parts, and their worker stores it if it is written through
    copied     the proxy reads the parts, and writes them as one file

All blocks of a file have one size, so parts can only become blocks if they have, too, as nearly all clients send them.
They are deleted last, so a failed request can be repeated.
"""

from __future__ import annotations

import hashlib
import logging
import re
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import aclosing, suppress
from itertools import pairwise
from typing import Any
from urllib.parse import quote
from xml.etree.ElementTree import Element

from pyalluxio.client.copy.file_copy import Source
from pyalluxio.client.file_info import BlockInfo, FileInfo
from pyalluxio.client.hidden_keys import NewObject
from pyalluxio.client.write import block_links
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.passed_parts import AssembledWrite
from pyalluxio.errors import AlluxioError, BlockIsGone, NotFound, StorageUnavailable, Unimplemented, UploadOvertaken
from pyalluxio.proxy import file_content
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import attributes, conditions, documents, hidden_objects, upload_checksums, writing
from pyalluxio.proxy.s3.attributes import ETAG
from pyalluxio.proxy.s3.part_files import NewPart
from pyalluxio.proxy.s3.request import Request
from pyalluxio.proxy.s3.uploads import PARTS_MAX, SameWorker, Upload, Uploads
from pyalluxio.ufs.attributes import of_object
from pyalluxio.wire.key_folders import RECEIPT, UPLOAD_ID

log = logging.getLogger(__name__)

_PART_ETAG = re.compile(r"[0-9a-f]{32}")


class _NotLinked(Exception):
    """The workers could not link the blocks; nothing was changed."""


async def complete(request: Request) -> None:
    """Make the object of the parts that the request names."""
    address, upload_id = request.address, request.exchange.query["uploadId"]
    try:
        document = await request.document("CompleteMultipartUpload", has_checksums=False)
        wanted = named_parts(document)
    except Refusal as refusal:
        if refusal.code == "InvalidPart":  # a missing upload is reported first
            async with request.users.client() as own:
                await Uploads(own).get(upload_id, address, request.user)
        raise
    conditions.of_write(request.exchange.headers)
    named = upload_checksums.NamedChecksums.of(request.exchange.headers, document)

    async def work() -> str:
        async with request.users.client() as own:
            etag = await _complete(request, Uploads(own), upload_id, wanted, named)
        location = quote(f"/{address.bucket}/{address.key}")
        return documents.fields(Location=location, Bucket=address.bucket, Key=address.key, ETag=f'"{etag}"')

    await request.answer_patiently("CompleteMultipartUploadResult", work())


def named_parts(document: Element) -> list[tuple[int, str]]:
    """Return the numbers and ETags in a request; pure. Raises Refusal."""
    parts = []
    for element in document.findall("Part"):
        number, etag = (text.strip() for text in documents.texts(element, "PartNumber", "ETag"))
        if not (number.isascii() and number.isdigit() and len(number) < 10):
            raise Refusal("MalformedXML", f"Invalid PartNumber: {number[:40]!r}. Use a number from 1 to {PARTS_MAX}.")
        if not _PART_ETAG.fullmatch(etag := etag.strip('"')):
            raise Refusal("InvalidPart", f"Invalid ETag of part {number}: {etag[:40]!r}. Name the one of its upload.")
        parts.append((int(number), etag))
    if not parts:
        raise Refusal("MalformedXML", "The request names no part: name at least one, or abort the upload.")
    if any(earlier >= later for (earlier, _), (later, _) in pairwise(parts)):
        raise Refusal("InvalidPartOrder", "The parts must be named in the order of their numbers, each once.")
    return parts


def chosen_parts(wanted: Sequence[tuple[int, str]], stored: Mapping[int, FileInfo], bytes_min: int) -> list[FileInfo]:
    """Return the files of the named parts; pure. Raises Refusal."""
    for number, etag in wanted:
        if number not in stored or attributes.etag_of(stored[number]) != etag:
            raise Refusal("InvalidPart", f"The upload has no part {number} with the ETag {etag[:40]!r}: send it again.")
    for number, _ in wanted[:-1]:
        if (length := stored[number].length) < bytes_min:
            raise Refusal(
                "EntityTooSmall",
                f"Part {number} has {length} bytes; all but the last need {bytes_min}: send larger ones.",
            )
    return [stored[number] for number, _ in wanted]


def etag_of(wanted: Sequence[tuple[int, str]]) -> str:
    """Return the ETag of an object with these parts, as Amazon computes it; pure."""
    digests = b"".join(bytes.fromhex(etag) for _, etag in wanted)
    return f"{hashlib.md5(digests, usedforsecurity=False).hexdigest()}-{len(wanted)}"


async def _complete(
    request: Request,
    store: Uploads,
    upload_id: str,
    wanted: Sequence[tuple[int, str]],
    named: upload_checksums.NamedChecksums,
) -> str:
    """Make the object, unless another attempt of the client has made it, before or meanwhile. Return its ETag."""
    upload, of_bucket = None, None
    marks = {ETAG: etag_of(wanted).encode(), UPLOAD_ID: upload_id.encode("ascii", "replace")}

    async def is_made() -> bool:
        try:
            found = await request.status(request.address.path)
        except StorageUnavailable:
            return False  # the master would know an object that an earlier attempt has made
        return found is not None and found.is_completed and marks.items() <= found.xattr.items()

    try:
        upload = await store.get(upload_id, request.address, request.user)
        if not await is_made():
            parts = chosen_parts(wanted, await store.parts(upload), request.settings.part_bytes_min)
            named.verify(parts)
            of_bucket = await _make_any(request, store, upload, parts, {**upload.xattr, **marks})
    except (Refusal, AlluxioError):
        if not await is_made():
            raise
    if upload is not None:
        await _remove(store, upload)
    return of_bucket or etag_of(wanted)


async def _remove(store: Uploads, upload: Upload) -> None:
    try:
        await store.remove(upload)
    except AlluxioError as error:
        log.warning("The parts in %s stay until their time to live ends: %s", upload.folder, error)


async def _make_any(
    request: Request, store: Uploads, upload: Upload, parts: Sequence[FileInfo], xattr: Mapping[str, bytes]
) -> str | None:
    """Like `_make`, also for a key that no path can name. Return the bucket's ETag for such a key."""
    refusal = Refusal("InvalidRequest", "The bucket no longer takes this key beside its twin: choose another key.")
    # The twin of a key may have gone since its upload began.
    if not (upload.is_hidden and await hidden_objects.may_be_hidden(request.fs, request.address)):
        try:
            await _make(request, store, upload, parts, xattr)
            return None
        except Refusal as error:
            is_readable = _are_cached([part for part in parts if RECEIPT in part.xattr])
            if not (is_readable and await writing.is_for_hidden_key(request, error)):
                raise
            refusal = error

    async def fill(writer: AsyncFileWriter) -> None:
        await _JoinedParts(store, parts).copy_to(writer.write)

    length, part_bytes = sum(part.length for part in parts), parts[0].length
    return await writing.write_hidden(request, fill, NewObject(of_object(xattr), length, part_bytes), refusal)


async def _make(
    request: Request, store: Uploads, upload: Upload, parts: Sequence[FileInfo], xattr: Mapping[str, bytes]
) -> None:
    length = sum(part.length for part in parts)
    if passed := [part for part in parts if RECEIPT in part.xattr]:
        try:
            await _assemble(request, upload, [await _passed(store, upload, part) for part in parts], length, xattr)
            return
        except UploadOvertaken:
            # As in the bucket, the completion has succeeded, and the key has the object of the later write.
            with suppress(NotFound):
                await request.fs.get_status(request.address.new_path, sync_interval_ms=0)
            return
        except Unimplemented as reason:
            if not _are_cached(passed):
                raise Refusal("InvalidPart", f"{reason} Not all parts are cached: begin a new upload.") from None
            log.info("%s is made of the cached copies of its parts: %s", request.address.new_path, reason)
    try:
        await _link(request, upload, parts, length, xattr)
        return
    except _NotLinked as reason:
        log.info("The %d parts of %s are copied: %s", len(parts), request.address.new_path, reason)
    content = _JoinedParts(store, parts)

    async def fill(writer: AsyncFileWriter) -> None:
        await writing.fill_with(writer, content, xattr)

    await writing.write_object(request, fill, length, xattr, is_repeatable=True, outlives_client=True)


def _are_cached(parts: Sequence[FileInfo]) -> bool:
    return all(block.locations for part in parts for block in part.blocks)


async def _passed(store: Uploads, upload: Upload, part: FileInfo) -> FileInfo:
    """Return a part once the bucket has it. One of unknown length, or from an older proxy, has only been staged."""
    if RECEIPT in part.xattr:
        return part
    copy = NewPart.of_copy(int(part.name), _JoinedParts(store, [part]), upload_checksums.kept_by(part))
    await copy.pass_on(store, upload, part)
    passed = await store.fs.get_status(part.path)
    if RECEIPT not in passed.xattr or attributes.etag_of(passed) != attributes.etag_of(part):
        raise Refusal("InvalidPart", f"Part {int(part.name)} was replaced during the completion: name its new ETag.")
    return passed


async def _assemble(
    request: Request, upload: Upload, parts: Sequence[FileInfo], length: int, xattr: Mapping[str, bytes]
) -> None:
    receipts = [part.xattr[RECEIPT].decode() for part in parts]
    blocks = [block for part in parts for block in part.blocks]
    size = _block_size(request, blocks) if any(block.locations for block in blocks) else None
    plan: AssembledWrite | None = None

    def is_used_up() -> bool:
        return plan is not None and plan.is_stored

    async def fill(writer: AsyncFileWriter) -> None:
        nonlocal plan
        plan = await writer.fill_by(
            lambda attempt: AssembledWrite(
                attempt, upload.folder_id, receipts, blocks if size else (), is_cached=_are_cached(parts)
            )
        )
        writer.set_xattr(xattr)

    options = _linked_options(upload, "CACHE_THROUGH", size)
    await writing.write_object(
        request, fill, length, xattr, is_repeatable=True, outlives_client=True, is_used_up=is_used_up, **options
    )


def _block_size(request: Request, blocks: Sequence[BlockInfo]) -> int | None:
    """Return the block size of an object that consists of these blocks; None if their sizes differ."""
    size = block_links.common_block_size([block.length for block in blocks])
    # A reader of the under storage takes a block at a time, so a small object must not get tiny ones.
    return size if size is None or len(blocks) > 1 else max(size, request.fs.defaults.block_size_bytes)


def _linked_options(upload: Upload, write_type: str, block_size_bytes: int | None) -> dict[str, Any]:
    return {
        "write_type": write_type,
        "block_size_bytes": block_size_bytes,
        "policy": SameWorker(upload.id),
        "deferred": write_type == "CACHE_THROUGH",
        "linked": True,
        "hidden": True,
    }


class _JoinedParts(Source):
    """The parts of an upload, one after the other."""

    def __init__(self, store: Uploads, parts: Sequence[FileInfo]) -> None:
        super().__init__(sum(part.length for part in parts), file_content.PIECE_BYTES)
        self._fs = store.fs
        self._parts = parts

    async def pieces(self) -> AsyncGenerator[bytes, None]:
        for part in self._parts:
            async with aclosing(file_content.pieces(self._fs, part, 0, part.length)) as pieces:
                try:
                    async for piece in pieces:
                        yield piece
                except AlluxioError as error:
                    code = "InvalidPart" if isinstance(error, NotFound | BlockIsGone) else "ServiceUnavailable"
                    raise Refusal(code, f"Part {int(part.name)} cannot be read: send it again. {error}") from None


def _check_reachable(request: Request, parts: Sequence[FileInfo]) -> None:
    """Refuse parts that only silent workers have: copying them would wait for minutes."""
    for part in parts:
        holders = [location.address for block in part.blocks for location in block.locations]
        if holders and not part.is_persisted and request.fs.context.silent.are_all_silent(holders):
            raise Refusal(
                "ServiceUnavailable",
                f"Part {int(part.name)} is on the worker at {holders[0]}, which does not answer: send it again.",
            )


async def _link(
    request: Request, upload: Upload, parts: Sequence[FileInfo], length: int, xattr: Mapping[str, bytes]
) -> None:
    if not request.may_use_parts:
        raise _NotLinked("its user has a token")
    blocks = [block for part in parts for block in part.blocks]
    size = _block_size(request, blocks)
    if size is None or not all(block.locations for block in blocks):
        raise _NotLinked("their sizes differ" if size is None else "not all are cached")

    async def fill(writer: AsyncFileWriter) -> None:
        _check_reachable(request, parts)
        try:
            await writer.link(blocks)
        except AlluxioError as error:
            _check_reachable(request, parts)
            raise _NotLinked(str(error)) from None
        writer.set_xattr(xattr)

    write_type = await request.write_type()
    options = _linked_options(upload, "CACHE_THROUGH" if write_type == "THROUGH" else write_type, size)
    await writing.write_object(request, fill, length, xattr, is_repeatable=True, outlives_client=True, **options)
