"""Uploads to Google Cloud Storage. Each part carries its MD5, which the service verifies.

Source:   https://cloud.google.com/storage/docs/multipart-uploads
"""

from __future__ import annotations

import base64
from typing import Any, Protocol
from xml.sax.saxutils import escape

from pyalluxio.crc import joined
from pyalluxio.errors import UfsError
from pyalluxio.retry import Retry
from pyalluxio.ufs.attributes import Attributes
from pyalluxio.ufs.gcs.requests import GcsRequests
from pyalluxio.ufs.interface import Condition
from pyalluxio.ufs.limits import Limiter
from pyalluxio.ufs.objects import metadata_names
from pyalluxio.ufs.objects.network import CONNECT_TIMEOUT_S
from pyalluxio.ufs.objects.obstore_objects import CONDITIONAL_RETRIES, UPLOADED_BYTES, upload_timeout_s
from pyalluxio.ufs.objects.parted_writer import GROWING, PartedWriter
from pyalluxio.ufs.objects.upload_buffer import UploadBuffer

PARTS_MAX = 10_000


class Bucket(Protocol):
    """What an upload needs of `GcsObjects`."""

    limiter: Limiter

    async def put(
        self, key: str, data: bytes, *, condition: Condition | None, attributes: Attributes
    ) -> str | None: ...
    async def abort_upload(self, key: str, upload_id: str) -> None: ...
    async def compare_instead(self, key: str, condition: Condition) -> None: ...
    async def hash_of_upload(self, key: str, length_bytes: int, crc32c: int) -> str | None: ...


class GcsWriter(PartedWriter):
    """Uploads a file. The service decides no condition for parts, so one request takes a larger file than elsewhere."""

    def __init__(self, bucket: Bucket, requests: GcsRequests, key: str, attributes: Attributes) -> None:
        super().__init__(key, GROWING, PARTS_MAX, UPLOADED_BYTES - 1)
        self._bucket = bucket
        self._requests = requests
        self._key = key
        self._attributes = attributes
        self._upload: dict[str, str] = {}  # the query that names it
        self._length_bytes = self._crc32c = 0

    async def _begin_upload(self) -> None:
        await self._bucket.limiter.send("POST")
        headers = headers_of(self._attributes)
        begun = await self._requests.post(self._key, {"uploads": ""}, "InitiateMultipartUploadResult", headers=headers)
        if not (upload_id := begun.findtext("UploadId")):  # requests without it would change the object itself
            raise UfsError(f"The service has begun the upload of {self._key} without an id. Check its address.")
        self._upload = {"uploadId": upload_id}
        self._on_begun(upload_id)

    async def _send_part(self, number: int, part: UploadBuffer) -> str:
        self._length_bytes += part.length
        self._crc32c = joined(self._crc32c, part.crc32c, part.length)
        query, retry = {"partNumber": str(number), **self._upload}, Retry(CONDITIONAL_RETRIES)
        while True:
            await self._bucket.limiter.send("PUT", part.length)
            try:
                return await put_buffer(self._requests, self._key, part, {}, query)
            except UfsError:
                if not await retry.wait():
                    raise

    async def close(self, *, condition: Condition | None = None) -> str | None:
        if self._is_whole:
            async with self._buffer.loaded() as data:
                return await self._bucket.put(self._key, data, condition=condition, attributes=self._attributes)
        parts = "".join(
            f"<Part><PartNumber>{number}</PartNumber><ETag>{escape(tag)}</ETag></Part>"
            for number, tag in enumerate(await self._all_parts(), start=1)
        )
        if condition is not None:
            await self._bucket.compare_instead(self._key, condition)
        await self._bucket.limiter.send("POST")
        body = f"<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>".encode()
        result, limits = "CompleteMultipartUploadResult", _time_limits(UPLOADED_BYTES)
        await self._requests.post(self._key, self._upload, result, body=body, timeout=limits)
        self._upload = {}
        return await self._bucket.hash_of_upload(self._key, self._length_bytes, self._crc32c)

    async def abort(self) -> None:
        await super().abort()
        upload, self._upload = self._upload, {}
        if upload:
            await self._bucket.abort_upload(self._key, upload["uploadId"])


def headers_of(attributes: Attributes) -> dict[str, str]:
    """Return the headers that give a new object its attributes."""
    kept = metadata_names.as_stored(attributes, "gcs")
    return {**kept.headers, **{f"x-goog-meta-{name}": text for name, text in kept.metadata.items()}}


async def put_buffer(
    requests: GcsRequests, key: str, body: UploadBuffer, headers: dict[str, str], query: dict[str, str]
) -> str:
    """Send an object or a part once, with its MD5; return its ETag."""
    md5 = base64.b64encode(bytes.fromhex(await body.md5())).decode()
    headers = headers | {"Content-MD5": md5, "Content-Length": str(body.length)}
    limits = _time_limits(body.length)
    reply = await requests.send("PUT", key, query, headers=headers, body=body.rewound(), retries=False, timeout=limits)
    return str(reply.headers.get("ETag", ""))


def _time_limits(length_bytes: int) -> Any:
    import urllib3

    return urllib3.Timeout(connect=CONNECT_TIMEOUT_S, read=upload_timeout_s(min(length_bytes, UPLOADED_BYTES)))
