"""Beginning a multipart upload, its parts, listing and aborting; `completing.py` has the last step."""

from __future__ import annotations

import heapq
import logging
import time
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.write import passed_parts
from pyalluxio.errors import AlluxioError, PermissionDenied, Unimplemented
from pyalluxio.proxy import checksums, file_content
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import (
    attributes,
    conditions,
    copying,
    hidden_objects,
    listing,
    upload_checksums,
    uploads,
    writing,
)
from pyalluxio.proxy.s3.documents import fields, group, iso_time, person
from pyalluxio.proxy.s3.part_files import NewPart
from pyalluxio.proxy.s3.request import Request
from pyalluxio.proxy.s3.uploads import PARTS_MAX, Upload, Uploads
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs.attributes import requested_of
from pyalluxio.ufs.object_options import EXPECTED_OWNER
from pyalluxio.wire.key_folders import GAPLESS

log = logging.getLogger(__name__)

LISTED_MAX = 1000


async def begin(request: Request) -> None:
    """Begin an upload, if its user may write the object."""
    headers, settings, address = request.exchange.headers, request.settings, request.address
    xattr = attributes.of_request(headers, settings) | attributes.tags_of_request(headers, settings)
    request.exchange.receive_buffer.expect_uploads()
    if "x-amz-checksum-algorithm" in headers:
        xattr[GAPLESS] = b"1"
        xattr[uploads.ALGORITHM] = checksums.supported(headers["x-amz-checksum-algorithm"]).encode()
    above = None
    if await _is_hidden(request, xattr):
        xattr[uploads.HIDDEN] = b"1"
    else:
        above = await _checked_folder(request, xattr)
    async with request.users.client() as own:
        store, now_ms = Uploads(own), time.time_ns() // 1_000_000
        upload_id = await store.begin(address, request.user, attributes.filled(xattr), settings.upload_ttl_ms, now_ms)
        if above is not None and is_bucket(above.ufs_path) and settings.passes_parts(await request.write_type()):
            await _begin_in_bucket(request, store, await store.get(upload_id, address, request.user), above)
    await request.answer(
        "InitiateMultipartUploadResult",
        fields(Bucket=address.bucket, Key=address.key, UploadId=upload_id),
        headers=attributes.encryption_headers(xattr),
    )


async def _is_hidden(request: Request, xattr: Mapping[str, bytes]) -> bool:
    """Return whether the object will pass to the bucket under a key that no path can name. Its parts are staged."""
    address = request.address
    if not await hidden_objects.may_be_hidden(request.fs, address):
        return False
    await request.bucket()
    return await hidden_objects.is_taken(request.fs, address, xattr)


async def _checked_folder(request: Request, xattr: Mapping[str, bytes]) -> FileInfo:
    """Return the deepest existing folder above the object, if its user may write it there. Raises Refusal."""
    if request.address.is_folder:
        raise Refusal("InvalidArgument", "A key that ends with a slash is a folder here, and has no content.")
    path = request.address.new_path
    above = await _nearest_above(request, path)
    await request.fs.check_access(above.path, "-w-")
    await writing.check_options(request, path, xattr)  # the proxy's own user records the upload, with more rights
    return above


async def _begin_in_bucket(request: Request, store: Uploads, upload: Upload, above: FileInfo) -> None:
    """Let the upload pass its parts on if it can. Otherwise they are staged, and the completion reports a refusal."""
    path, policy = upload.address.new_path, uploads.SameWorker(upload.id)
    ufs_path = above.ufs_path.rstrip("/") + path.removeprefix(above.path)
    try:
        await passed_parts.begin(request.fs.context, path, upload.folder_id, above.mount_id, ufs_path, policy)
    except (Unimplemented, PermissionDenied) as reason:
        log.info("The parts of %s stay in the cluster until its upload is completed: %s", path, reason)
    except AlluxioError:
        with suppress(AlluxioError):
            await store.remove(upload)
        raise


async def _nearest_above(request: Request, path: str) -> FileInfo:
    """Return the deepest existing parent of a path. Raises Refusal: there is no such bucket."""
    bucket = await request.bucket()
    while (path := paths.parent(path)) != request.address.bucket_path:
        if (found := await request.status(path)) is not None:
            return found
    return bucket


@asynccontextmanager
async def named_upload(request: Request, *, may_have_ended: bool = False) -> AsyncIterator[tuple[Uploads, Upload]]:
    """Provide the upload that a request names. Raises Refusal.

    may_have_ended  the caller creates a file in the upload's folder, and so finds out itself if that is gone
    """
    async with request.users.client() as own:
        store, named = Uploads(own), (request.exchange.query["uploadId"], request.address, request.user)
        remembered = store.remembered(*named) if may_have_ended else None
        upload, owner = remembered or await store.get(*named), request.exchange.headers.get(EXPECTED_OWNER)
        try:
            if owner not in (None, requested_of(upload.xattr).get(EXPECTED_OWNER)):
                raise Refusal(
                    "AccessDenied", f"This upload was not begun with that {EXPECTED_OWNER}: begin another one."
                )
            yield store, upload
        except Refusal:
            if remembered is not None:  # a missing upload is reported first
                await store.get(*named)
            raise


async def put_part(request: Request) -> None:
    """Store the body as a part, or a range of another object. It replaces an earlier part with that number."""
    exchange, number = request.exchange, request.number("partNumber", 0)
    if not 1 <= number <= PARTS_MAX:
        raise Refusal("InvalidArgument", f"Invalid partNumber: {number}. Use a number from 1 to {PARTS_MAX}.")
    is_copy = copying.SOURCE in exchange.headers
    async with named_upload(request, may_have_ended=not is_copy) as (store, upload):
        if is_copy:
            await _copy_part(request, store, upload, number)
            return
        payload = writing.payload_of(request)
        for algorithm in upload.algorithms:
            payload.compute(algorithm)
        part = await NewPart.of_body(number, payload)
        async with request.exchange.while_connected():
            await part.write(store, upload)
    await exchange.answer(200, headers={"etag": f'"{payload.md5}"', **payload.checksums})


async def _copy_part(request: Request, store: Uploads, upload: Upload, number: int) -> None:
    source = await copying.source_of(request)
    header = request.exchange.headers.get(f"{copying.SOURCE}-range")
    start, end = conditions.copied_range(header, 0 if source.is_directory else source.length)

    async def work() -> str:
        part = NewPart.of_copy(
            number,
            file_content.source(request.fs, source, start, end),
            upload.algorithms,
            copying.stored_place(source, start),
        )
        async with request.exchange.while_connected():
            await part.write(store, upload)
        status = await store.fs.get_status(upload.path_of(number))
        return copying.result(part.etag, status) + _checksum_fields(upload, status)

    await request.answer_patiently("CopyPartResult", work())


def _checksum_fields(upload: Upload, part: FileInfo) -> str:
    """Return the checksum of a part in the algorithm of its upload, for the client to name in the completion."""
    kept = upload_checksums.kept_by(part)
    return fields(**{f"Checksum{algorithm.upper()}": kept.get(algorithm) for algorithm in upload.algorithms})


async def abort(request: Request) -> None:
    async with named_upload(request) as (store, upload):
        await store.remove(upload)
    await request.exchange.answer(204)


async def list_parts(request: Request) -> None:
    after, count_max = request.number("part-number-marker", 0), min(request.number("max-parts", LISTED_MAX), LISTED_MAX)
    async with named_upload(request) as (store, upload):
        following = [(number, part) for number, part in (await store.parts(upload)).items() if number > after]
    listed = following[:count_max]
    head = fields(
        Bucket=upload.address.bucket,
        Key=upload.address.key,
        UploadId=upload.id,
        StorageClass=attributes.storage_class(upload.xattr),
        PartNumberMarker=after,
        NextPartNumberMarker=listed[-1][0] if listed else after,
        MaxParts=count_max,
        IsTruncated=0 < count_max < len(following),
    )
    parts = (
        group(
            "Part",
            fields(PartNumber=number, Size=part.length),
            copying.result(attributes.etag_of(part), part),
            _checksum_fields(upload, part),
        )
        for number, part in listed
    )
    await request.answer(
        "ListPartsResult", head, person("Initiator", upload.user), person("Owner", upload.user), *parts
    )


async def list_uploads(request: Request) -> None:
    """Answer with the user's uploads into a bucket, by key and age."""
    query, coded = request.exchange.query, listing.coding_of(request)
    prefix, delimiter = query.get("prefix", ""), query.get("delimiter", "")
    key_marker, id_marker = query.get("key-marker", ""), query.get("upload-id-marker", "")
    count_max = min(request.number("max-uploads", LISTED_MAX), LISTED_MAX)
    await request.bucket()
    found: dict[tuple[str, str], Upload] = {}  # by key and id; a common prefix has no id
    async with request.users.client() as own:
        async for upload in uploads.Uploads(own).all():
            bucket, key = upload.address
            end = key.find(delimiter, len(prefix)) if delimiter else -1
            place = (key, upload.id) if end < 0 else (key[: end + len(delimiter)], "")
            is_after = place > (key_marker, id_marker) if id_marker else place[0] > key_marker
            if bucket == request.address.bucket and key.startswith(prefix) and is_after and upload.is_of(request.user):
                found[place] = upload
            if len(found) > 4 * LISTED_MAX:
                found = {place: found[place] for place in heapq.nsmallest(count_max + 1, found)}
    listed = heapq.nsmallest(count_max, found)
    last_key, last_id = listed[-1] if listed else ("", "")
    head = fields(
        Bucket=request.address.bucket,
        KeyMarker=coded(key_marker),
        UploadIdMarker=id_marker,
        NextKeyMarker=coded(last_key),
        NextUploadIdMarker=last_id,
        Prefix=coded(prefix),
        Delimiter=coded(delimiter) or None,
        MaxUploads=count_max,
        EncodingType=query.get("encoding-type"),
        IsTruncated=0 < count_max < len(found),
    )
    people = person("Initiator", request.user) + person("Owner", request.user)
    begun = (
        group(
            "Upload",
            fields(Key=coded(key), UploadId=its_id, Initiated=iso_time(found[key, its_id].began_ms)),
            people,
            fields(StorageClass=attributes.storage_class(found[key, its_id].xattr)),
        )
        for key, its_id in listed
        if its_id
    )
    prefixes = (group("CommonPrefixes", fields(Prefix=coded(key))) for key, its_id in listed if not its_id)
    await request.answer("ListMultipartUploadsResult", head, *begun, *prefixes)
