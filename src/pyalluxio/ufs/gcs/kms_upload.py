"""Uploads an object with a KMS key of its own, which obstore cannot name.

Source:   https://cloud.google.com/storage/docs/xml-api/put-object-upload
"""

from __future__ import annotations

from pyalluxio.errors import AlreadyExists, UfsError
from pyalluxio.retry import Retry
from pyalluxio.ufs.attributes import Attributes
from pyalluxio.ufs.gcs.requests import KMS_KEY, GcsRequests
from pyalluxio.ufs.gcs.uploads import headers_of, put_buffer
from pyalluxio.ufs.interface import ABSENT, Condition, UfsWriter
from pyalluxio.ufs.limits import Limiter
from pyalluxio.ufs.objects.obstore_objects import CONDITIONAL_RETRIES
from pyalluxio.ufs.objects.upload_buffer import UploadBuffer


class KmsUpload(UfsWriter):
    """Collects the file, on disk if it is large, and sends one request, whose MD5 and condition the service checks."""

    def __init__(self, requests: GcsRequests, limiter: Limiter, key: str, attributes: Attributes, kms_key: str) -> None:
        self._requests, self._limiter, self._key = requests, limiter, key
        self._headers = headers_of(attributes) | {KMS_KEY: kms_key}
        self._buffer = UploadBuffer()

    async def write(self, data: bytes | memoryview) -> None:
        await self._buffer.write(memoryview(data))

    async def close(self, *, condition: Condition | None = None) -> str | None:
        md5, retry = await self._buffer.md5(), Retry(CONDITIONAL_RETRIES)
        headers = dict(self._headers)
        if condition is not None:
            headers["x-goog-if-generation-match"] = await self._generation(condition)
        while True:
            try:
                return await self._put(headers)
            except AlreadyExists:
                # Only after a repetition can an equal object be its own.
                there = await self._requests.checksums(self._key) if retry.attempts else None
                if there is not None and there.md5 == md5:
                    return there.content_hash
                raise (condition or ABSENT).failure(self._key) from None
            except UfsError:
                if not await retry.wait():
                    raise

    async def _generation(self, condition: Condition) -> str:
        if condition == ABSENT:
            return "0"
        await self._limiter.send("HEAD")
        found = await self._requests.headers(self._key)
        if found.get("ETag", "").strip('"') != condition.content_hash:
            raise condition.failure(self._key)
        return found["x-goog-generation"]

    async def _put(self, headers: dict[str, str]) -> str | None:
        await self._limiter.send("PUT", self._buffer.length)
        etag = await put_buffer(self._requests, self._key, self._buffer, headers, {})
        self._buffer.discard()
        return etag.strip('"') or None

    async def abort(self) -> None:
        self._buffer.discard()
