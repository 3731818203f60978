"""KMS keys at Google's interface for S3 clients, where a reply shows an object's key, but no upload can name it."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any, Protocol

from pyalluxio.errors import StorageRefused
from pyalluxio.ufs.objects.default_key import DefaultKey
from pyalluxio.ufs.s3.conditions import probe_key
from pyalluxio.ufs.s3.replies import key_at_google


class Bucket(Protocol):
    """What this needs of a bucket."""

    async def put(self, key: str, data: bytes) -> str | None: ...
    async def head_reply(self, key: str) -> Any: ...


class GoogleKeys:
    """Refuses the writes to one bucket that would drop an object's KMS key."""

    def __init__(self, bucket: Bucket, drop_probe: Callable[[str], Awaitable[None]]) -> None:
        self._bucket = bucket
        self._drop_probe = drop_probe
        self._default = DefaultKey(self._probe)

    async def require_default(self, key: str, kms_key: str) -> None:
        """Raise StorageRefused unless a new object gets this KMS key by default; "" stands for no key."""
        if kms_key and not await self._default.matches(kms_key, key):
            raise StorageRefused(
                f"Writing {key} would drop its KMS key. Mount the bucket with fs.gcs.credential.path instead of "
                "fs.gcs.accessKeyId."
            )

    async def _probe(self, beside: str) -> str:
        await self._bucket.put(probe := probe_key(beside), b"")
        try:
            return key_at_google(await self._bucket.head_reply(probe))
        finally:
            await self._drop_probe(probe)
