"""Requests to Google Cloud Storage for keys that obstore cannot name. obstore signs their URLs."""

from __future__ import annotations

import asyncio
import base64
import re
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from email.utils import parsedate_to_datetime
from http import HTTPStatus
from typing import Any
from urllib.parse import quote, unquote_plus, urlencode
from xml.etree import ElementTree as ET

from pyalluxio.errors import AlreadyExists, UfsFileDoesNotExist
from pyalluxio.ufs.interface import UfsChecksums
from pyalluxio.ufs.objects.http_connections import Connections, Refused
from pyalluxio.ufs.objects.network import Network
from pyalluxio.ufs.objects.object_errors import NotOffered, Place, translated
from pyalluxio.ufs.objects.objects import Page, Stored
from pyalluxio.ufs.objects.unusual_keys import UnusualKeys, quoted

VALID_FOR = timedelta(minutes=15)
COPIED_BYTES = 1 << 20


class GcsRequests(UnusualKeys):
    """Requests to one bucket.

    open_store  returns obstore's store for a URL and a bucket there; None: requests are not signed
    """

    def __init__(
        self, endpoint: str, place: Place, open_store: Callable[[str, str], Any] | None, network: Callable[[], Network]
    ) -> None:
        self._network = network
        self._endpoint = endpoint
        self._place = place
        self._open_store = open_store
        self._pool: Any = None

    async def page(
        self, prefix: str, *, delimited: bool, page_max: int, after: str, start_after: str = ""
    ) -> tuple[Page, str]:
        """start_after  the key behind which the first page begins"""
        query = {"list-type": "2", "encoding-type": "url", "prefix": prefix, "max-keys": str(page_max)}
        query |= {"delimiter": "/"} if delimited else {}
        query |= {"continuation-token": after} if after else {"start-after": start_after} if start_after else {}
        answer = await self._ask("GET", "", query)
        return _listed(b"" if answer is None else answer.data)

    async def head(self, key: str) -> Stored | None:
        answer = await self._ask("HEAD", key)
        return None if answer is None else _described(key, answer.headers)

    async def checksums(self, key: str) -> UfsChecksums | None:
        """See `Ufs.checksums`."""
        answer = await self._ask("HEAD", key)
        if answer is None:
            return None
        found, hashes = _described(key, answer.headers), answer.headers.get("x-goog-hash", "")
        return UfsChecksums(found.length_bytes, found.content_hash or "", _hex(hashes, "crc32c"), _hex(hashes, "md5"))

    async def put_empty(self, key: str) -> None:
        await self._ask("PUT", key)

    async def copy(self, source: Stored, target: str) -> None:
        """Read and write it: a signed URL cannot contain the source of a copy within the service."""
        await self._translated(asyncio.to_thread(self._copy, source, target), source.key)

    async def delete(self, key: str) -> None:
        await self._ask("DELETE", key)

    async def _ask(self, method: str, key: str, query: Mapping[str, str] | None = None) -> Any:
        """Return the reply, None if there is no such object."""
        return await self._translated(asyncio.to_thread(self._request, method, key, query or {}), key)

    async def _translated(self, running: Any, key: str) -> Any:
        try:
            return await running
        except Exception as error:
            raise translated(error, self._place, f"{self._place.bucket}/{key}") from None

    def _request(self, method: str, key: str, query: Mapping[str, str], **more: Any) -> Any:
        address = self._signed(method, key, query)
        if self._pool is None:
            self._pool = Connections(self._network())
        answer = self._pool.request(method, address, **more)
        if answer.status == HTTPStatus.NOT_FOUND and key:
            return None
        if answer.status >= HTTPStatus.BAD_REQUEST:
            raise Refused(str(answer.status))
        return answer

    def _signed(self, method: str, key: str, query: Mapping[str, str]) -> str:
        import obstore

        # obstore appends its own bucket and path to a URL. After a `#`, they are neither signed nor sent.
        address = f"{self._endpoint}/{quote(self._place.bucket)}{f'/{quoted(key)}' if key else ''}"
        address += f"?{urlencode(query, quote_via=quote)}#" if query else "#"
        if self._open_store is None:
            return address.removesuffix("#")
        signed_for: Any = method
        try:
            return str(obstore.sign(self._open_store(address, "-"), signed_for, "-", VALID_FOR)).partition("#")[0]
        except Exception as error:
            raise NotOffered(
                f"The credentials for {self._place.bucket} in {self._place.service} cannot sign URLs: set "
                f"{self._place.keys}."
            ) from error

    def _copy(self, source: Stored, target: str) -> None:
        found = self._request("GET", source.key, {}, preload_content=False, decode_content=False)
        if found is None:
            raise UfsFileDoesNotExist(f"Under storage path {self._place.bucket}/{source.key} does not exist.")
        try:
            length = int(found.headers["Content-Length"])
            if length != source.length_bytes:
                raise AlreadyExists(f"{source.key} changed in the under storage while it was copied.")
            headers = {"Content-Length": str(length)}
            if "Content-Type" in found.headers:
                headers["Content-Type"] = found.headers["Content-Type"]
            # A stream cannot be sent twice.
            self._request("PUT", target, {}, body=found.stream(COPIED_BYTES), headers=headers, retries=False)
        finally:
            found.release_conn()


def _listed(body: bytes) -> tuple[Page, str]:
    root = ET.fromstring(body)
    for element in root.iter():
        element.tag = element.tag.rpartition("}")[2]  # without its namespace
    decode = unquote_plus if root.findtext("EncodingType") == "url" else str
    objects = [
        Stored(
            key=decode(item.findtext("Key") or ""),
            length_bytes=int(item.findtext("Size") or 0),
            last_modified_ms=_milliseconds(datetime.fromisoformat(item.findtext("LastModified") or "")),
            content_hash=(item.findtext("ETag") or "").strip('"') or None,
        )
        for item in root.iter("Contents")
    ]
    prefixes = [decode(item.findtext("Prefix") or "") for item in root.iter("CommonPrefixes")]
    return Page(objects, prefixes), root.findtext("NextContinuationToken") or ""


def _described(key: str, headers: Mapping[str, str]) -> Stored:
    return Stored(
        key=key,
        length_bytes=int(headers.get("x-goog-stored-content-length") or headers["Content-Length"]),
        last_modified_ms=_milliseconds(parsedate_to_datetime(headers["Last-Modified"])),
        content_hash=headers.get("ETag", "").strip('"') or None,
    )


def _hex(hashes: str, name: str) -> str:
    """Return one checksum of a header such as `crc32c=AAAAAA==, md5=…`; "" if it has none."""
    found = re.search(rf"\b{name}=((?:[\w+/]{{4}})+[\w+/]{{2}}==)", hashes, re.ASCII)
    return base64.b64decode(found[1]).hex() if found else ""


def _milliseconds(when: datetime) -> int:
    return int(when.timestamp() * 1000)
