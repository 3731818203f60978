"""Google Cloud Storage with bearer tokens: obstore, and requests for the markers of Alluxio 2.9.

Those are empty objects `folder/`, a key that obstore cannot name.
"""

from __future__ import annotations

import logging
import os
from collections.abc import AsyncIterator, Mapping, Sequence
from functools import cache, partial
from typing import Any

from msgspec.structs import replace

from pyalluxio.conf import Configuration
from pyalluxio.errors import AlreadyExists, UfsError, UfsFileDoesNotExist
from pyalluxio.ufs.attributes import NO_ATTRIBUTES, Attributes
from pyalluxio.ufs.gcs.credentials import fetch_token, hidden_from_obstore
from pyalluxio.ufs.gcs.requests import GcsRequests, kms_key_in
from pyalluxio.ufs.gcs.uploads import LIMITS, GcsParts, GcsWriter
from pyalluxio.ufs.interface import UfsChecksums, UfsWriter
from pyalluxio.ufs.object_options import shown_by
from pyalluxio.ufs.objects.http_connections import lazy_requests
from pyalluxio.ufs.objects.leftovers import Leftovers
from pyalluxio.ufs.objects.network import ONE_ATTEMPT, Network
from pyalluxio.ufs.objects.object_errors import Place, listed
from pyalluxio.ufs.objects.objects import Page, Permissions, Stored
from pyalluxio.ufs.objects.obstore_objects import (
    PAGE_KEYS,
    ObstoreObjects,
)
from pyalluxio.ufs.objects.packed_objects import ACCEPT_GZIP
from pyalluxio.ufs.objects.tokens import Tokens
from pyalluxio.ufs.patience import Patience
from pyalluxio.ufs.s3.settings import ANONYMOUS, gcs_endpoint, mode

log = logging.getLogger(__name__)

ACCOUNT = "fs.gcs.credential.path"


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
        host, proxy = self._endpoint.partition("://")[2], Network.shown_proxy(self._endpoint)
        place = Place("Google Cloud Storage", bucket, host, keys, "the network", proxy=proxy)
        permissions = Permissions("", "", mode(conf, "alluxio.underfs.gcs.default.mode"))
        super().__init__("gcs", place, self._open, permissions, Patience.of(conf))
        send = lazy_requests(self._network)
        if not conf.boolean(ANONYMOUS) and os.environ.get("GOOGLE_SKIP_SIGNATURE", "").lower() not in ("1", "true"):
            self._tokens = Tokens(partial(fetch_token, self._account, send), place)
        self._unusual_keys = self._keys = GcsRequests(self._endpoint, place, self._tokens, send, self.sender)

    async def decides_conditions(self, key: str, length_bytes: int | None) -> bool:
        return length_bytes is not None and length_bytes <= LIMITS.whole_bytes_max

    def _open(self) -> Any:
        from obstore.store import GCSStore

        # Without a provider, obstore reads the environment's credentials, and fails for types that it does not know.
        provider: Any = self._tokens or (lambda: {"token": "", "expires_at": None})
        config: Any = {"base_url": self._endpoint, "skip_signature": self._tokens is None}
        options = self._network().client_options()
        with hidden_from_obstore():
            return GCSStore(
                self._bucket,
                config=config,
                client_options=options,
                retry_config=ONE_ATTEMPT,
                credential_provider=provider,
            )

    async def in_order(self, prefix: str, *, delimited: bool = False, after: str = "") -> AsyncIterator[Page]:
        token = ""
        while True:
            request = self._keys.page(prefix, delimited=delimited, page_max=PAGE_KEYS, after=token, start_after=after)
            page, token = await listed(request, self._place)
            yield Page(page.objects, page.prefixes, is_last=not token)
            if not token:
                return

    async def _send_accepting_gzip(self, method: str, key: str, byte_range: str) -> tuple[Mapping[str, str], Any]:
        headers = ACCEPT_GZIP | ({"Range": byte_range} if byte_range else {})
        is_head = method == "HEAD"
        reply = await self._keys.send(method, key, headers=headers, preload_content=is_head, decode_content=False)
        return {name.lower(): text for name, text in reply.headers.items()}, reply

    async def checksums(self, key: str) -> UfsChecksums | None:
        return await self._keys.checksums(key)

    async def create(
        self, key: str, length_bytes: int | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> UfsWriter:
        return GcsWriter(self, self._keys, key, length_bytes, attributes)

    async def passed_parts(self) -> GcsParts:
        return GcsParts(self, self._keys)

    async def abort_upload(self, key: str, upload_id: str) -> None:
        abort = partial(self._keys.send, "DELETE", key, {"uploadId": upload_id})
        await self._leftovers.remove(f"An upload of {key}", abort)

    async def create_grown(
        self, key: str, length_bytes: int | None, attributes: Attributes, old_hash: str
    ) -> UfsWriter:
        return GcsWriter(self, self._keys, key, length_bytes, attributes, await self._kms_key(key))

    async def describe(self, key: str, *, with_tags: bool) -> tuple[Stored, Attributes] | None:
        found = await super().describe(key, with_tags=with_tags)
        if found is None or not with_tags:
            return found
        return found[0], replace(found[1], kept=shown_by(await self._keys.headers(key), self.type_name))

    async def _kms_key(self, key: str) -> str:
        return kms_key_in(await self._keys.headers(key))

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

    async def delete_listed(self, objects: Sequence[Stored]) -> list[Stored]:
        return await self.delete_unchanged(objects)

    async def _delete_same(self, known: Stored) -> Stored | None:
        """The service compares generations, which have to be looked up."""
        if not (found := await self._keys.headers(known.key)):
            return None
        generation = found.get("x-goog-generation")
        if not generation or found.get("ETag", "").strip('"') != known.content_hash:
            return await super()._delete_same(known)
        try:
            await self._keys.send("DELETE", known.key, headers={"x-goog-if-generation-match": generation})
        except UfsFileDoesNotExist:
            return None
        except AlreadyExists:
            return await self.head(known.key)
        return None

    async def _delete_marker(self, directory: str) -> None:
        await super()._delete_marker(directory)
        await self._keys.delete(f"{directory}/")

    async def close(self) -> None:
        self._leftovers.close()
        self._keys.close()
