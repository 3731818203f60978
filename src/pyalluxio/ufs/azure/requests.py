"""Requests to Azure that obstore does not offer: results in headers, keys that end with a slash, and checksums."""

from __future__ import annotations

import base64
import hashlib
import hmac
import os
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from email.utils import formatdate
from functools import partial
from http import HTTPStatus
from typing import Any, BinaryIO
from urllib.parse import quote, urlencode, urlsplit
from xml.etree import ElementTree as ET

from pyalluxio.ufs.azure.credentials import Credentials
from pyalluxio.ufs.azure.settings import AzureSettings
from pyalluxio.ufs.objects import hedged_requests
from pyalluxio.ufs.objects.http_connections import CONNECTIONS_MAX, document_in
from pyalluxio.ufs.objects.object_errors import ErrorReply
from pyalluxio.ufs.objects.request_threads import in_thread
from pyalluxio.ufs.objects.sender import Sender
from pyalluxio.ufs.objects.tokens import Send
from pyalluxio.ufs.objects.unusual_keys import quoted

VERSION = "2021-12-02"

# The headers whose values are signed without their names, in this order.
_SIGNED = [f"Content-{name}" for name in ("Encoding", "Language", "Length", "MD5", "Type")]
_SIGNED += ["Date", "If-Modified-Since", "If-Match", "If-None-Match", "If-Unmodified-Since", "Range"]


class AzureRequests:
    """Requests to one container. They raise ErrorReply, urllib3's errors, and those of `Tokens`."""

    def __init__(self, settings: AzureSettings, credentials: Credentials, send: Send, sender: Sender) -> None:
        self._sender = sender
        self._account = settings.config["account_name"]
        self._address = f"{settings.config['endpoint']}/{settings.container}"
        self._credentials = credentials
        self._send = send
        self.encryption = _customer_key()
        self._threads = ThreadPoolExecutor(CONNECTIONS_MAX, thread_name_prefix="ufs-azure")
        # Separate threads: an upload keeps one for minutes on a slow connection.
        self._uploading = ThreadPoolExecutor(CONNECTIONS_MAX, thread_name_prefix="ufs-azure")

    def url(self, key: str, **query: str) -> str:
        """Return the URL of a blob or of the container, with the SAS, which the source of a copy needs, too."""
        fields = "&".join(filter(None, (self._credentials.sas, urlencode(query, quote_via=quote))))
        return self._address + (f"/{quoted(key)}" if key else "") + (f"?{fields}" if fields else "")

    async def ask(
        self, method: str, key: str, headers: Mapping[str, str] | None = None, **query: str
    ) -> Mapping[str, str]:
        """Return the headers of the reply, with case-insensitive names."""
        own = {**(headers or {}), **(self.encryption if method == "HEAD" else {})}
        found: Mapping[str, str] = (await self._in_thread(method, key, own, query)).headers
        return found

    async def list(self, query: Mapping[str, str]) -> ET.Element:
        """Return the document of a listing. Raises ParseError, too."""
        attempt = partial(in_thread, self._threads, partial(self._ask, "GET", "", {}, query))
        reply = await self._sender.read(hedged_requests.listing(int(query["maxresults"])), attempt)
        return document_in(reply, "EnumerationResults")

    async def tags(self, key: str, document: bytes = b"") -> bytes:
        """Return the document with a blob's tags, or replace them by `document`."""
        headers = {"Content-Length": str(len(document)), "Content-Type": "application/xml"} if document else {}
        method = "PUT" if document else "GET"
        reply = await self._in_thread(method, key, headers, {"comp": "tags"}, document or None)
        return bytes(reply.data)

    async def upload(
        self, key: str, body: Callable[[], BinaryIO], headers: Mapping[str, str], query: Mapping[str, str]
    ) -> Mapping[str, str]:
        """Send a PUT, and return the headers of the reply; `body` returns the content for each attempt."""
        own = {**headers, **self.encryption}
        attempt = partial(in_thread, self._uploading, lambda: self._ask("PUT", key, own, query, body()))
        found: Mapping[str, str] = (await self._sender.send("PUT", attempt, int(own["Content-Length"]))).headers
        return found

    def close(self) -> None:
        for threads in (self._threads, self._uploading):
            threads.shutdown(wait=False, cancel_futures=True)

    async def _in_thread(self, method: str, *arguments: Any) -> Any:
        return await self._sender.send(method, partial(in_thread, self._threads, lambda: self._ask(method, *arguments)))

    def _ask(
        self,
        method: str,
        key: str,
        headers: Mapping[str, str],
        query: Mapping[str, str],
        body: bytes | BinaryIO | None = None,
    ) -> Any:
        url, credentials = self.url(key, **query), self._credentials
        own = {"x-ms-date": formatdate(usegmt=True), "x-ms-version": VERSION, **headers}
        if credentials.account_key:
            own["Authorization"] = _shared_key(method, url, own, query, self._account, credentials.account_key)
        elif credentials.tokens is not None:
            own["Authorization"] = f"Bearer {credentials.tokens.current()}"
        encoded = {name: text.encode().decode("latin-1") for name, text in own.items()}  # UTF-8, as they are signed
        reply = self._send(method, url, headers=encoded, body=body)
        if reply.status >= HTTPStatus.MULTIPLE_CHOICES:
            raise ErrorReply(reply)
        return reply


def _customer_key() -> dict[str, str]:
    """Return the headers for the encryption key that obstore takes from the environment, and reads blobs with."""
    key = os.environ.get("AZURE_STORAGE_ENCRYPTION_KEY")
    if not key:
        return {}
    digest = base64.b64encode(hashlib.sha256(base64.b64decode(key)).digest()).decode()
    return {"x-ms-encryption-key": key, "x-ms-encryption-key-sha256": digest, "x-ms-encryption-algorithm": "AES256"}


def _shared_key(
    method: str, address: str, own: Mapping[str, str], query: Mapping[str, str], account: str, account_key: str
) -> str:
    """Return the authorization that Azure calls SharedKey, for a request with the headers `own`."""
    signed = {**own, "Content-Length": ""} if own.get("Content-Length") == "0" else own
    lines = [method, *(signed.get(name, "") for name in _SIGNED)]
    ordered = sorted(own, key=lambda name: name.replace("_", "."))  # Azure sorts an underscore before the digits
    lines += [f"{name}:{own[name]}" for name in ordered if name.startswith("x-ms-")]
    lines += [f"/{account}{urlsplit(address).path}", *(f"{name}:{query[name]}" for name in sorted(query))]
    digest = hmac.digest(base64.b64decode(account_key), "\n".join(lines).encode(), hashlib.sha256)
    return f"SharedKey {account}:{base64.b64encode(digest).decode()}"
