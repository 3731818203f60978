"""Uploads to Google Cloud Storage. Each request carries its MD5, which the service verifies.

Source:   https://cloud.google.com/storage/docs/multipart-uploads
          https://cloud.google.com/storage/docs/xml-api/put-object-upload
"""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Protocol
from xml.sax.saxutils import escape

from pyalluxio.errors import AlreadyExists, UfsError, UfsFileDoesNotExist
from pyalluxio.runtime.crc import joined
from pyalluxio.ufs.attributes import Attributes
from pyalluxio.ufs.digest import Digest
from pyalluxio.ufs.gcs.requests import KMS_KEY, GcsRequests
from pyalluxio.ufs.interface import ABSENT, Condition, ConditionFailed, Original
from pyalluxio.ufs.objects import metadata_names
from pyalluxio.ufs.objects.lost_replies import OutcomeUnknown, failure_after
from pyalluxio.ufs.objects.object_errors import code_of, follows_lost_reply
from pyalluxio.ufs.objects.parted_writer import PartedWriter
from pyalluxio.ufs.objects.passed_parts import (
    BucketUpload,
    KnownSums,
    StoredPart,
    ending_if_refused,
    object_is_gone,
    unless_ended,
)
from pyalluxio.ufs.objects.sender import rechecking
from pyalluxio.ufs.objects.upload_buffer import UploadBuffer
from pyalluxio.ufs.s3.multipart import PartLimits

# The service decides no condition for parts, so one request takes a larger file than elsewhere.
LIMITS = PartLimits(whole_bytes_max=(32 << 20) - 1)


class Bucket(Protocol):
    """What an upload needs of `GcsObjects`."""

    async def abort_upload(self, key: str, upload_id: str) -> None: ...
    async def compare_instead(self, key: str, condition: Condition) -> None: ...
    async def hash_of_upload(self, key: str, length_bytes: int, crc32c: int) -> str | None: ...


class GcsWriter(PartedWriter):
    """Uploads a file.

    kms_key  of its own. Such a file is collected, on disk if it is large, and sent with one request
    """

    def __init__(
        self,
        bucket: Bucket,
        requests: GcsRequests,
        key: str,
        length_bytes: int | None,
        attributes: Attributes,
        kms_key: str = "",
    ) -> None:
        kms_key = kms_key or attributes.kept.get(KMS_KEY, "")
        whole_bytes_max = sys.maxsize if kms_key else LIMITS.whole_bytes_max
        super().__init__(key, LIMITS.of_upload(length_bytes), LIMITS.parts_max, whole_bytes_max)
        self._bucket = bucket
        self._requests = requests
        self._key = key
        self._headers = _headers_of(attributes) | ({KMS_KEY: kms_key} if kms_key else {})
        self._upload: dict[str, str] = {}  # the query that names it
        self._length_bytes = self._crc32c = 0

    async def _begin_upload(self) -> None:
        upload_id = await _begin(self._requests, self._key, self._headers)
        self._upload = {"uploadId": upload_id}
        self._on_begun(upload_id)

    async def _send_part(self, number: int, part: UploadBuffer) -> str:
        self._length_bytes += part.length
        self._crc32c = joined(self._crc32c, part.crc32c, part.length)
        return await self._requests.put(self._key, part, {}, {"partNumber": str(number), **self._upload})

    async def close(self, *, condition: Condition | None = None) -> str | None:
        if self._is_whole:
            async with self._buffer.being_read():
                content_hash = await self._put_whole(condition)
            self._buffer.discard()
            return content_hash
        tags = dict(enumerate(await self._all_parts(), start=1))
        upload = BucketUpload(self._key, self._upload["uploadId"])
        await _complete(self._bucket, self._requests, upload, tags, condition)
        self._upload = {}
        return await self._bucket.hash_of_upload(self._key, self._length_bytes, self._crc32c)

    async def _put_whole(self, condition: Condition | None) -> str | None:
        headers = dict(self._headers)
        if condition is not None:
            headers["x-goog-if-generation-match"] = await self._generation(condition)
        try:
            return (await self._requests.put(self._key, self._buffer, headers, {})).strip('"') or None
        except (AlreadyExists, UfsFileDoesNotExist) as refusal:
            if condition is None:
                raise
            # Only after a lost reply can an equal object be its own.
            there = await self._requests.checksums(self._key) if follows_lost_reply(refusal) else None
            if there is not None and await self._buffer.md5() in (there.md5, there.content_hash):
                return there.content_hash
            raise failure_after(refusal, condition, self._key) from None

    async def _generation(self, condition: Condition) -> str:
        """Return the service's form of a condition. It compares generations, which have to be looked up."""
        if condition == ABSENT:
            return "0"
        found = await self._requests.headers(self._key)
        condition.check(self._key, found.get("ETag", "").strip('"') if found else None)
        return found["x-goog-generation"]

    async def abort(self) -> None:
        await super().abort()
        upload, self._upload = self._upload, {}
        if upload:
            await self._bucket.abort_upload(self._key, upload["uploadId"])


class GcsParts:
    """The `PassedParts` of one bucket."""

    def __init__(self, bucket: Bucket, requests: GcsRequests) -> None:
        self._bucket = bucket
        self._requests = requests

    async def begin(self, key: str, attributes: Attributes, *, is_gapless: bool) -> BucketUpload:
        return BucketUpload(key, await _begin(self._requests, key, _headers_of(attributes)))

    async def put(
        self,
        upload: BucketUpload,
        number: int,
        content: UploadBuffer,
        sums: KnownSums,
        original: Original | None = None,
    ) -> str:
        content.use_md5(sums.md5)
        with ending_if_refused(upload):
            return await self._requests.put(upload.key, content, {}, {"partNumber": str(number), "uploadId": upload.id})

    def expected_hash(self, parts: Sequence[StoredPart]) -> None:
        """Return nothing, since it cannot be predicted."""

    async def complete(
        self,
        upload: BucketUpload,
        parts: Sequence[StoredPart],
        attributes: Attributes,
        condition: Condition | None,
        *,
        is_fence: bool = False,
    ) -> str | None:
        whole, tags = Digest.of_all(part.digest for part in parts), {part.number: part.tag for part in parts}
        with ending_if_refused(upload):
            await _complete(self._bucket, self._requests, upload, tags, condition)
        if (content_hash := await self._bucket.hash_of_upload(upload.key, whole.end, whole.crc32c)) is None:
            raise object_is_gone(upload)
        return content_hash

    async def abort(self, upload: BucketUpload) -> None:
        with unless_ended():
            await self._requests.send("DELETE", upload.key, {"uploadId": upload.id})


async def _begin(requests: GcsRequests, key: str, headers: Mapping[str, str]) -> str:
    if not (upload_id := await requests.begin_upload(key, headers)):  # requests without it would change the object
        raise UfsError(f"The service has begun the upload of {key} without an id. Check its address.")
    return upload_id


async def _complete(
    bucket: Bucket,
    requests: GcsRequests,
    upload: BucketUpload,
    tags: Mapping[int, str],
    condition: Condition | None,
) -> None:
    """Make the object of the parts with these numbers and ETags. Raises ConditionFailed, OutcomeUnknown."""
    parts = "".join(
        f"<Part><PartNumber>{number}</PartNumber><ETag>{escape(tag)}</ETag></Part>" for number, tag in tags.items()
    )
    compare = None if condition is None else partial(bucket.compare_instead, upload.key, condition)
    if compare is not None:
        await compare()
    body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
    try:
        with rechecking(compare):
            await requests.complete_upload(upload.key, {"uploadId": upload.id}, body)
    except (ConditionFailed, UfsError) as error:
        if follows_lost_reply(error) and (isinstance(error, ConditionFailed) or code_of(error) == "NoSuchUpload"):
            raise OutcomeUnknown.at(upload.key) from None  # an equal CRC would prove nothing; see `ufs/digest.py`
        raise


def _headers_of(attributes: Attributes) -> dict[str, str]:
    """Return the headers that give a new object its attributes."""
    kept = metadata_names.as_stored(attributes, "gcs")
    headers = {"content-type": "application/octet-stream", **kept.headers, **kept.kept}
    headers |= {f"x-goog-meta-{name}": text for name, text in kept.metadata.items()}
    return {name: text.encode().decode("latin-1") for name, text in headers.items()}  # so urllib3 sends UTF-8
