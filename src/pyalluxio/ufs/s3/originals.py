"""Lets a bucket copy bytes that it already has, instead of uploading them again.

Clients of S3 rename by copying. At the endpoint a copy is an ordinary write, which fills the cache and has all checks,
but on a slow line it would take as long as the first upload. So its writer is told where the bytes came from.
That is only a hint: a copy counts if its ETag is the MD5 of the bytes at hand, and otherwise they are uploaded.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping
from typing import Any, Protocol

from msgspec.structs import replace

from pyalluxio.errors import REFUSALS, AlluxioError, AlreadyExists, InvalidArgument, NotFound
from pyalluxio.ufs.attributes import Attributes
from pyalluxio.ufs.interface import Condition, ConditionFailed, Original
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.ufs.objects.upload_buffer import UploadBuffer
from pyalluxio.ufs.s3.attributes import arguments_of, option_arguments_of
from pyalluxio.ufs.s3.encryption import has_opaque_etag

log = logging.getLogger(__name__)

# A shorter object is uploaded sooner than it is compared and copied.
COPIED_BYTES_MIN = 128 << 10


class CopyRequests(Protocol):
    """What this needs of a bucket."""

    type_name: str
    encryption: dict[str, str]

    def place_of(self, key: str) -> dict[str, str]: ...
    async def ask(self, operation: str, key: str, **arguments: Any) -> Any: ...
    async def describe(self, key: str, *, with_tags: bool) -> tuple[Stored, Attributes] | None: ...
    async def decides_copy(self, key: str, condition: Condition) -> bool: ...
    async def copy_whole(
        self, source: Stored, target: str, condition: Condition | None, **arguments: Any
    ) -> str | None: ...


async def copy_equal_object(
    objects: CopyRequests,
    original: Original,
    key: str,
    content: UploadBuffer,
    attributes: Attributes,
    condition: Condition | None,
) -> str | None:
    """Store a copy of an original with this content and these attributes; return its ETag, or None if none was made.

    Raises:   ConditionFailed; and the errors after which a copy may have been made.
    """
    if content.length < COPIED_BYTES_MIN or original.key == key:
        return None
    if has_opaque_etag(options := option_arguments_of(attributes, objects.type_name, objects.encryption)):
        return None
    try:
        if (described := await objects.describe(original.key, with_tags=True)) is None:
            return None
        (source, inherited), md5 = described, await content.md5()
        if source.content_hash != md5 or not _are_alike(inherited, attributes, objects.type_name):
            return None
        if condition is not None and not await objects.decides_copy(key, condition):
            return None  # the leader may count on the service, which decides that of an upload
        if original.excludes_annotations:
            options = {**options, "AnnotationDirective": "EXCLUDE"}
        source = replace(source, copy_arguments=tuple(options.items()))
        return await objects.copy_whole(source, key, condition, CopySourceIfMatch=f'"{md5}"')
    except ConditionFailed:
        raise
    except (AlreadyExists, NotFound, InvalidArgument, *REFUSALS) as error:
        log.debug("%s is uploaded, since %s cannot be copied: %s", key, original.key, error)
        return None


def _are_alike(stored: Attributes, new: Attributes, type_name: str) -> bool:
    """Return whether an upload with the new attributes would get the stored ones, as services add a default type."""
    of_stored, of_new = arguments_of(stored, type_name), arguments_of(new, type_name)
    if of_stored.get("ContentType", "").endswith("/octet-stream"):
        of_new.setdefault("ContentType", of_stored["ContentType"])
    return of_stored == of_new


async def copy_equal_part(
    objects: CopyRequests, original: Original, content: UploadBuffer, upload: Mapping[str, Any]
) -> str | None:
    """Copy a part, and return its ETag; None if the caller has to upload it, which replaces a wrong copy.

    upload  the arguments of that upload
    """
    arguments = {name: upload[name] for name in ("Key", "UploadId", "PartNumber")} | {
        "CopySource": objects.place_of(original.key),
        "CopySourceRange": f"bytes={original.offset}-{original.offset + content.length - 1}",
    }
    try:
        result = (await objects.ask("upload_part_copy", original.key, **arguments)).get("CopyPartResult", {})
    except AlluxioError as error:
        log.debug("A part of %s is uploaded, since %s cannot be copied: %s", upload["Key"], original.key, error)
        return None
    tag: str = result.get("ETag", "")
    has_checksum = upload.get("ChecksumCRC32C") in (None, result.get("ChecksumCRC32C"))  # the completion names it
    return tag if has_checksum and tag.strip('"') == await content.md5() else None
