"""Google Cloud Storage with bearer tokens: obstore, and requests for the markers of Alluxio 2.9.

Those are empty objects `folder/`, a key that obstore cannot name.
"""

from __future__ import annotations

import logging
import os
from collections.abc import AsyncIterator, Mapping
from functools import cache, partial
from typing import Any

from pyalluxio.conf import Configuration
from pyalluxio.errors import UfsError
from pyalluxio.ufs.attributes import NO_ATTRIBUTES, Attributes
from pyalluxio.ufs.gcs.credentials import fetch_token, hidden_from_obstore
from pyalluxio.ufs.gcs.kms_upload import KmsUpload
from pyalluxio.ufs.gcs.requests import GcsRequests, kms_key_in
from pyalluxio.ufs.gcs.uploads import GcsWriter
from pyalluxio.ufs.interface import ABSENT, Condition, ConditionFailed, UfsChecksums, UfsWriter
from pyalluxio.ufs.objects.hedged_requests import LISTING
from pyalluxio.ufs.objects.http_connections import sender
from pyalluxio.ufs.objects.leftovers import Leftovers
from pyalluxio.ufs.objects.md5_check import md5_of_bytes
from pyalluxio.ufs.objects.network import READ_TIMEOUT_S, Network
from pyalluxio.ufs.objects.object_errors import Place, listed
from pyalluxio.ufs.objects.objects import Page, Permissions, Stored
from pyalluxio.ufs.objects.obstore_objects import (
    PAGE_KEYS,
    UPLOADED_BYTES,
    ObstoreObjects,
    upload_timeout_s,
)
from pyalluxio.ufs.objects.packed_objects import ACCEPT_GZIP
from pyalluxio.ufs.objects.tokens import Tokens
from pyalluxio.ufs.s3.settings import ANONYMOUS, gcs_endpoint, mode

log = logging.getLogger(__name__)

ACCOUNT = "fs.gcs.credential.path"
UPLOADS_MAX = 3  # of an object that arrives damaged


class GcsObjects(ObstoreObjects):
    """One bucket."""

    def __init__(self, bucket: str, conf: Configuration) -> None:
        self._bucket = bucket
        self._leftovers = Leftovers(bucket)
        self._account = conf.text_or_none(ACCOUNT)
        self._endpoint = gcs_endpoint(conf)
        self._network = cache(partial(Network.of_environment, self._endpoint))
        suffix = "alluxio.underfs.gcs.directory.suffix"
        if conf.text_or_none(suffix) not in (None, "/"):
            log.warning(
                "%s=%s has no effect with a service account: its folders show up as empty files. Use "
                "fs.gcs.accessKeyId and fs.gcs.secretAccessKey.",
                suffix,
                conf.text(suffix),
            )
        keys = ACCOUNT if self._account else f"GOOGLE_APPLICATION_CREDENTIALS or {ACCOUNT}"
        place = Place("Google Cloud Storage", bucket, self._endpoint.partition("://")[2], keys, "the network")
        permissions = Permissions("", "", mode(conf, "alluxio.underfs.gcs.default.mode"))
        super().__init__("gcs", place, self._open, permissions, self._open_patiently, self._open_once)
        send = sender(self._network)
        if not conf.boolean(ANONYMOUS) and os.environ.get("GOOGLE_SKIP_SIGNATURE", "").lower() not in ("1", "true"):
            self._tokens = Tokens(partial(fetch_token, self._account, send), place)
        self._unusual_keys = self._keys = GcsRequests(self._endpoint, place, self._tokens, send)

    async def decides_conditions(self, key: str, length_bytes: int | None) -> bool:
        return length_bytes is not None and length_bytes < UPLOADED_BYTES

    def _open_patiently(self) -> Any:
        return self._open(upload_timeout_s(UPLOADED_BYTES))

    def _open_once(self) -> Any:
        return self._open(upload_timeout_s(UPLOADED_BYTES), {"max_retries": 0})

    def _open(self, read_timeout_s: float = READ_TIMEOUT_S, retries: Any = None) -> Any:
        from obstore.store import GCSStore

        # Without a provider, obstore reads the environment's credentials, and fails for types that it does not know.
        provider: Any = self._tokens or (lambda: {"token": "", "expires_at": None})
        config: Any = {"base_url": self._endpoint, "skip_signature": self._tokens is None}
        options = self._network().client_options(read_timeout_s)
        with hidden_from_obstore():
            return GCSStore(
                self._bucket, config=config, client_options=options, retry_config=retries, credential_provider=provider
            )

    async def in_order(self, prefix: str, *, delimited: bool = False, after: str = "") -> AsyncIterator[Page]:
        token = ""
        while True:
            request = partial(
                self._keys.page, prefix, delimited=delimited, page_max=PAGE_KEYS, after=token, start_after=after
            )
            page, token = await listed(self.hedged.send(LISTING, request), self._place)
            yield Page(page.objects, page.prefixes, is_last=not token)
            if not token:
                return

    async def _send_accepting_gzip(self, method: str, key: str, byte_range: str) -> tuple[Mapping[str, str], Any]:
        await self.limiter.send(method)
        headers = ACCEPT_GZIP | ({"Range": byte_range} if byte_range else {})
        is_head = method == "HEAD"
        reply = await self._keys.send(method, key, headers=headers, preload_content=is_head, decode_content=False)
        return {name.lower(): text for name, text in reply.headers.items()}, reply

    async def checksums(self, key: str) -> UfsChecksums | None:
        await self.limiter.send("HEAD")
        return await self._keys.checksums(key)

    async def create(
        self, key: str, length_bytes: int | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> UfsWriter:
        return GcsWriter(self, self._keys, key, attributes)

    async def abort_upload(self, key: str, upload_id: str) -> None:
        abort = partial(self._keys.send, "DELETE", key, {"uploadId": upload_id})
        await self._leftovers.remove(f"An upload of {key}", abort)

    async def create_grown(
        self, key: str, length_bytes: int | None, attributes: Attributes, old_hash: str
    ) -> UfsWriter:
        if kms_key := await self._kms_key(key):
            return KmsUpload(self._keys, self.limiter, key, attributes, kms_key)
        return await self.create(key, length_bytes, attributes)

    async def has_encryption_key(self, key: str) -> bool:
        return bool(await self._kms_key(key))

    async def _kms_key(self, key: str) -> str:
        await self.limiter.send("HEAD")
        return kms_key_in(await self._keys.headers(key))

    async def put(
        self, key: str, data: bytes, *, condition: Condition | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> str | None:
        """Compare the ETag of the new object with the MD5 of `data`: obstore cannot send that with the request."""
        content_hash = await super().put(key, data, condition=condition, attributes=attributes)
        for attempts_left in reversed(range(UPLOADS_MAX)):
            md5 = self._md5_check.md5_of(Stored(key, len(data), None, content_hash))
            if not (data and md5) or md5 == await md5_of_bytes(data):
                break
            if await self.hash_if_equal(key, data):
                self._md5_check.pause(key)
                break
            if not attempts_left:
                raise self._damaged(key)
            log.error("%s/%s was damaged on its way to the under storage, and is sent again", self._bucket, key)
            try:
                content_hash = await super().put(key, data, condition=Condition(md5), attributes=attributes)
            except ConditionFailed:
                break  # another program has replaced it since
        return content_hash

    async def hash_of_upload(self, key: str, length_bytes: int, crc32c: int) -> str | None:
        """Return the content hash of an object that was just uploaded in parts. Raises UfsError if it is damaged."""
        found = await self.checksums(key)
        if found is not None and found.length_bytes == length_bytes and found.crc32c not in ("", f"{crc32c:08x}"):
            raise self._damaged(key)  # it is not deleted, since it may be another program's by now
        return None if found is None else found.content_hash or None

    def _damaged(self, key: str) -> UfsError:
        return UfsError(
            f"{self._bucket}/{key} does not have the checksum of the bytes that were sent. Write it again, and check "
            "the network and any proxy before the storage."
        )

    async def _delete_marker(self, directory: str) -> None:
        await super()._delete_marker(directory)
        await self._keys.delete(f"{directory}/")

    async def _copy_path(self, source: Stored, target: str, *, overwrite: bool) -> None:
        if not overwrite:  # other servers with this interface ignore the condition of a copy
            await self.compare(target, ABSENT)
        for method in ("HEAD", "PUT"):
            await self.limiter.send(method)
        await self._keys.copy(source, target, overwrite=overwrite)

    async def close(self) -> None:
        self._leftovers.close()
        self._keys.close()
