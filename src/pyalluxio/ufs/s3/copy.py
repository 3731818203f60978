"""Copies within a bucket, without transferring data through this machine.

One request copies an object of up to 5 GiB. Larger ones are copied in parts, several at a time. So are those that were
uploaded here in parts, since they keep their content hash that way. Services have different limits for copies in one
request, and some cannot copy parts: if one of the two is refused, the other is tried.
"""

from __future__ import annotations

import asyncio
import functools
import logging
from typing import Any

from pyalluxio.errors import AlluxioError, AlreadyExists, InvalidArgument, UfsError
from pyalluxio.ufs.objects.in_parallel import in_parallel
from pyalluxio.ufs.objects.object_errors import NotOffered
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.ufs.s3.parts import PartLimits
from pyalluxio.ufs.s3.requests import S3Requests
from pyalluxio.ufs.s3.services import Service

log = logging.getLogger(__name__)

COPIED_PARTS_AT_ONCE = 8
# A copy of thousands of parts may take hours, and must not fail because the service is busy for a while.
PART_PAUSES_S = (1.0, 4.0, 16.0)
_KEPT = ("ContentType", "ContentEncoding", "CacheControl", "ContentDisposition", "ContentLanguage", "Metadata")


async def copy(objects: S3Requests, service: Service, source: Stored, target: str) -> None:
    """Copy an object, replacing one with the target's key. Raises AlreadyExists: it changed meanwhile."""
    length_bytes, limits = source.length_bytes, service.limits
    if not service.copies_parts or not length_bytes:
        return await _copy_whole(objects, limits, source, target)
    preferred, fallback = _copy_whole, _copy_parts
    if length_bytes > limits.copied_max_bytes or limits.is_uploaded_here(length_bytes, source.content_hash):
        preferred, fallback = _copy_parts, _copy_whole
    try:
        await preferred(objects, limits, source, target)
    except (NotOffered, InvalidArgument):
        await fallback(objects, limits, source, target)


def _condition(source: Stored) -> dict[str, str]:
    return {"CopySourceIfMatch": f'"{source.content_hash}"'} if source.content_hash else {}


async def _copy_whole(objects: S3Requests, limits: PartLimits, source: Stored, target: str) -> None:
    request = functools.partial(
        objects.ask,
        "copy_object",
        source.key,
        Key=target,
        CopySource=objects.place_of(source.key),
        **objects.encryption,
    )
    try:
        await request(**_condition(source))
    except NotOffered:
        if source.content_hash is None:
            raise
        # Some services support no conditions.
        found = await objects.head(source.key)
        if found is None or found.content_hash != source.content_hash:
            raise AlreadyExists(f"{source.key} changed in the under storage while it was copied.") from None
        await request()


async def _copy_parts(objects: S3Requests, limits: PartLimits, source: Stored, target: str) -> None:
    about, first_bytes = await _about(objects, source)
    cut = limits.of_copy(source.length_bytes, source.content_hash, first_bytes)
    upload_id = await objects.begin_upload(target, **{name: about[name] for name in _KEPT if about.get(name)})

    async def copy_part(number: int, begin: int, end: int) -> str:
        part = await objects.ask(
            "upload_part_copy",
            source.key,
            Key=target,
            UploadId=upload_id,
            PartNumber=number,
            CopySource=objects.place_of(source.key),
            CopySourceRange=f"bytes={begin}-{end - 1}",
            **_condition(source),
        )
        if "ETag" not in part.get("CopyPartResult", {}):
            # The service has treated the request as the upload of an empty part.
            raise NotOffered(f"{source.key} was not copied: the service does not support copying parts.")
        return str(part["CopyPartResult"]["ETag"])

    async def copy_part_patiently(number: int, begin: int, end: int) -> str:
        for pause_s in PART_PAUSES_S:
            try:
                return await copy_part(number, begin, end)
            except NotOffered:
                raise
            except UfsError as error:
                log.info("Part %d of %s is copied again in %g s: %s", number, source.key, pause_s, error)
            await asyncio.sleep(pause_s)
        return await copy_part(number, begin, end)

    ranges = enumerate(cut.ranges(source.length_bytes), start=1)
    parts = [functools.partial(copy_part_patiently, number, *ends) for number, ends in ranges]
    try:
        tags = await in_parallel(parts, COPIED_PARTS_AT_ONCE)
        content_hash = await objects.complete_upload(target, upload_id, tags)
    except BaseException:
        await objects.abort_upload(target, upload_id)
        raise
    if content_hash != source.content_hash:
        # The source may be deleted next, and only an equal hash proves that the copy is complete.
        found = await objects.head(target)
        if found is None or found.length_bytes != source.length_bytes:
            there = "nothing" if found is None else f"{found.length_bytes} bytes"
            raise UfsError(f"The copy {target} of {source.key} has {there} instead of {source.length_bytes} bytes.")


async def _about(objects: S3Requests, source: Stored) -> tuple[dict[str, Any], int | None]:
    """Return the attributes of an object, and the size of its first part if the service knows it."""
    if "-" in (source.content_hash or ""):
        try:
            found = await objects.ask("head_object", source.key, Key=source.key, PartNumber=1)
            return found, found["ContentLength"] if found.get("PartsCount") else None
        except AlluxioError:
            # Services without part numbers have different errors for this; if the object is the reason, the next
            # request fails as well.
            log.debug("The first part of %s is not known", source.key)
    return await objects.ask("head_object", source.key, Key=source.key), None
