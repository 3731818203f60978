"""Requests to Azure that obstore does not offer: results in headers, keys that end with a slash, and checksums.

They are signed with the account's key, or have a token of the registered application. Without either, obstore signs
their URL with the credentials that it finds.
"""

from __future__ import annotations

import asyncio
import base64
import hashlib
import hmac
import threading
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta
from email.utils import formatdate
from functools import partial
from http import HTTPStatus
from typing import Any, BinaryIO
from urllib.parse import quote, urlencode, urlsplit

from pyalluxio.ufs.objects.http_connections import CONNECTIONS_MAX, Connections, Refused
from pyalluxio.ufs.objects.network import CONNECT_TIMEOUT_S, Network
from pyalluxio.ufs.objects.unusual_keys import quoted

VERSION = "2021-12-02"
VALID_FOR = timedelta(minutes=15)
SCOPE = "https://storage.azure.com/.default"  # in every cloud
RENEWED_BEFORE_S = 300

# The headers whose values are signed without their names, in this order.
_SIGNED = [f"Content-{name}" for name in ("Encoding", "Language", "Length", "MD5", "Type")]
_SIGNED += ["Date", "If-Modified-Since", "If-Match", "If-None-Match", "If-Unmodified-Since", "Range"]


class AzureRequests:
    """Requests to one container.

    open_store  returns obstore's store for a container and a path above it; an empty container stands for a slash
    """

    def __init__(self, container: str, open_store: Callable[[str, str], Any], network: Callable[[], Network]) -> None:
        self._network = network
        self._container = container
        self._open_store = open_store
        self._pool: Any = None
        # Separate threads: an upload keeps one for minutes on a slow connection.
        self._uploading = ThreadPoolExecutor(CONNECTIONS_MAX, thread_name_prefix="ufs-azure")
        self._renewing = threading.Lock()
        self._token = ""
        self._token_until_s = 0.0

    async def ask(
        self, store: Any, method: str, key: str, headers: Mapping[str, str] | None = None, **query: str
    ) -> Mapping[str, str] | None:
        """Return the headers of the reply, with case-insensitive names; None if there is no such object.

        store  the container's

        Raises:   Refused: by the service.  urllib3's HTTPError: no reply.
        """
        answer = await asyncio.to_thread(self._ask, store, method, key, headers or {}, query)
        found: Mapping[str, str] | None = None if answer is None else answer.headers
        return found

    async def list(self, store: Any, query: Mapping[str, str]) -> bytes:
        """Return the body of a listing. Raises like `ask`; needs the account's key or an application's token."""
        answer = await asyncio.to_thread(self._ask, store, "GET", "", {}, query)
        if answer is None:
            raise Refused("ContainerNotFound")
        return bytes(answer.data)

    async def tags(self, store: Any, key: str, document: bytes = b"") -> bytes | None:
        """Return the document with a blob's tags, or replace them by `document`; None if there is no such blob."""
        headers = {"Content-Length": str(len(document)), "Content-Type": "application/xml"} if document else {}
        method = "PUT" if document else "GET"
        answer = await asyncio.to_thread(self._ask, store, method, key, headers, {"comp": "tags"}, document or None)
        return None if answer is None else bytes(answer.data)

    async def upload(
        self, store: Any, key: str, body: BinaryIO, headers: Mapping[str, str], query: Mapping[str, str], wait_s: float
    ) -> Mapping[str, str]:
        """Send one PUT, without repeating it, and return the headers of the reply. Raises like `list`.

        wait_s  for the reply, after the last byte was handed to the kernel
        """
        import urllib3

        limits = urllib3.Timeout(connect=CONNECT_TIMEOUT_S, read=wait_s)
        send = partial(self._ask, store, "PUT", key, headers, query, body, retries=False, timeout=limits)
        answer = await asyncio.get_running_loop().run_in_executor(self._uploading, send)
        if answer is None:  # if the blob were meant, its condition would have failed
            raise Refused("BlobNotFound" if "If-Match" in headers else "ContainerNotFound")
        if answer.status >= HTTPStatus.MULTIPLE_CHOICES:
            raise Refused(str(answer.status))
        found: Mapping[str, str] = answer.headers
        return found

    def close(self) -> None:
        self._uploading.shutdown(wait=False, cancel_futures=True)

    def _ask(
        self,
        store: Any,
        method: str,
        key: str,
        headers: Mapping[str, str],
        query: Mapping[str, str],
        body: bytes | BinaryIO | None = None,
        **options: Any,
    ) -> Any:
        known = store.config
        address = f"{known['endpoint']}/{self._container}{f'/{quoted(key)}' if key else ''}"
        if self._pool is None:
            self._pool = Connections(self._network())
        if known.get("skip_signature") in (True, "true"):
            headers = {**headers, "x-ms-version": VERSION}
        elif account_key := known.get("account_key"):
            headers = _signed(method, address, headers, query, known["account_name"], account_key)
        elif known.get("client_secret"):
            headers = {**headers, "x-ms-version": VERSION, "Authorization": f"Bearer {self._current_token(known)}"}
        elif not key:
            raise Refused("AuthenticationFailed")  # obstore signs addresses of blobs, not of listings
        else:
            address = self._signed_address(store, method, key)
        more = urlencode(query)
        if more:
            address += f"{'&' if '?' in address else '?'}{more}"
        encoded = {name: text.encode().decode("latin-1") for name, text in headers.items()}  # UTF-8, as they are signed
        answer = self._pool.request(method, address, headers=encoded, body=body, **options)
        if answer.status == HTTPStatus.NOT_FOUND:
            return None
        if answer.status >= HTTPStatus.BAD_REQUEST:
            raise Refused(answer.headers.get("x-ms-error-code") or str(answer.status))
        return answer

    def _current_token(self, known: Mapping[str, str]) -> str:
        with self._renewing:
            if time.monotonic() > self._token_until_s:
                fields = {name: known[name] for name in ("client_id", "client_secret")}
                fields |= {"grant_type": "client_credentials", "scope": SCOPE}
                address = f"{known['authority_host']}/{known['tenant_id']}/oauth2/v2.0/token"
                answer = self._pool.request("POST", address, fields=fields, encode_multipart=False)
                if answer.status >= HTTPStatus.BAD_REQUEST:
                    raise Refused("AuthenticationFailed")
                found = answer.json()
                self._token = found["access_token"]
                self._token_until_s = time.monotonic() + int(found["expires_in"]) - RENEWED_BEFORE_S
            return self._token

    def _signed_address(self, store: Any, method: str, key: str) -> str:
        import obstore

        if key.endswith("/"):
            store, key = self._open_store("", f"/{self._container}/{quote(key.rstrip('/'))}"), ""
        # Only obstore's GET includes the permission to read, which a HEAD needs.
        signed_for: Any = "GET" if method == "HEAD" else method
        try:
            return str(obstore.sign(store, signed_for, key, VALID_FOR))
        except Exception:  # it has credentials that cannot sign, such as a URL signed elsewhere
            raise Refused("AuthenticationFailed") from None


def _signed(
    method: str, address: str, headers: Mapping[str, str], query: Mapping[str, str], account: str, account_key: str
) -> dict[str, str]:
    """Return the headers of a request, and the signature that Azure calls SharedKey."""
    own = {"x-ms-date": formatdate(usegmt=True), "x-ms-version": VERSION, **headers}
    signed = {**own, "Content-Length": ""} if own.get("Content-Length") == "0" else own
    lines = [method, *(signed.get(name, "") for name in _SIGNED)]
    ordered = sorted(own, key=lambda name: name.replace("_", "."))  # Azure sorts an underscore before the digits
    lines += [f"{name}:{own[name]}" for name in ordered if name.startswith("x-ms-")]
    lines += [f"/{account}{urlsplit(address).path}", *(f"{name}:{query[name]}" for name in sorted(query))]
    digest = hmac.digest(base64.b64decode(account_key), "\n".join(lines).encode(), hashlib.sha256)
    return {**own, "Authorization": f"SharedKey {account}:{base64.b64encode(digest).decode()}"}
