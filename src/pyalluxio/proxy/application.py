"""The application of a proxy: who is calling, which interface answers, and how errors are reported."""

from __future__ import annotations

import asyncio
import json
import logging
import time
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from functools import lru_cache, partial
from typing import TypeVar

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.client.read.fallback_scope import only_reads
from pyalluxio.errors import AlluxioError, PermissionDenied, Unauthenticated, Unavailable
from pyalluxio.obs.request_id import current_request
from pyalluxio.proxy import credentials, signatures
from pyalluxio.proxy.access import Guard
from pyalluxio.proxy.access_keys import KEYS_FILE, AccessKeys
from pyalluxio.proxy.exchange import S3_OF_2_9, ClientGone, Exchange
from pyalluxio.proxy.outage import CHECK_AFTER_S, OutageCheck
from pyalluxio.proxy.refusal import NotVerified, Refusal
from pyalluxio.proxy.rest import calls
from pyalluxio.proxy.rest.calls import FileCalls
from pyalluxio.proxy.s3 import documents, hosts, operations
from pyalluxio.proxy.s3.names import Address
from pyalluxio.proxy.s3.request import Request
from pyalluxio.proxy.s3.settings import Settings
from pyalluxio.proxy.signatures import Caller, Chain
from pyalluxio.proxy.users import Account, Users

log = logging.getLogger(__name__)

_T = TypeVar("_T")

INFO = "/api/v1/proxy/info"
LIVE, READY = "/health/live", "/health/ready"
READY_WITHIN_S = 3.0
HOSTS_KEPT = 64
_FILE_CALLS = (calls.PATHS, calls.STREAMS)


class _Named(Struct, gc=False):
    """A request in the log. Tasks inherit it, and must not keep its connection alive."""

    request_id: str


class Application:
    """Answers the requests of one process."""

    def __init__(
        self,
        users: Users,
        outage: OutageCheck,
        keys: AccessKeys | None,
        settings: Settings,
        file_calls: FileCalls,
        info: Callable[[], Mapping[str, object]],
        own_names: frozenset[str] = frozenset(),
        guard: Guard | None = None,
        *,
        checks_host: bool = False,
        up_id: str = "",
    ) -> None:
        """keys       None: signatures are not checked, so the port must be on loopback
        info       returns the answer of `/api/v1/proxy/info`
        own_names  by which this host is called, beside `localhost` and its addresses
        guard      verifies all callers in secure mode, with or without keys
        checks_host  web pages and other names are refused also with keys
        up_id      of the cache that this endpoint belongs to, which clients compare (`conf/up_cluster.py`)
        """
        self._guard = guard
        self._checks_host = checks_host
        self._liveness = b'{"isLive":true,"upId":%s}' % json.dumps(up_id).encode() if up_id else b'{"isLive":true}'
        self._users = users
        self._outage = outage
        self._keys = keys
        self.settings = settings
        self._file_calls = file_calls
        self._info = info
        self._own_names = own_names | settings.domains | {"localhost"}
        self._meaning_of_host = lru_cache(HOSTS_KEPT)(self._read_host)

    async def answer(self, exchange: Exchange) -> None:
        """Answer a request, also if it fails."""
        only_reads.set(False)
        current_request.set(_Named(exchange.request_id))
        exchange.host_bucket, is_own_host = self._meaning_of_host(exchange.headers.get("host", "localhost"))
        path = _own_path(exchange)
        try:
            if path in (LIVE, READY) and exchange.method in ("GET", "HEAD") and not signatures.is_signed(exchange):
                await self._report_health(exchange)
            elif (guard := self._guard) is None:
                user, chain = self._caller(exchange, is_own_host)
                account = Account.stated(user) if user and not self._users.is_personal else self._users.own
                await self._route(exchange, path, account, chain)
            else:
                account, chain = await _guarded(exchange, guard.identify(exchange))
                with credentials.WhileValid(partial(guard.confirm, exchange, account), guard.interval_s):
                    await self._route(exchange, path, account, chain)
        except ClientGone as gone:
            log.info("%s %s was given up: %s", exchange.method, exchange.raw_path, gone)
            exchange.keeps_alive = False
            await self._fail(exchange, Refusal("RequestTimeout", str(gone)))
        except (AlluxioError, Refusal) as error:
            if exchange.has_answered or Refusal.of(error).status in (500, 503):
                log.warning("%s %s failed: %s", exchange.method, exchange.raw_path, error)
            await self._fail(exchange, error)
        except Exception:
            log.exception("%s %s failed because of a bug", exchange.method, exchange.raw_path)
            sentence = f"The proxy failed unexpectedly: see request {exchange.request_id} in its log."
            await self._fail(exchange, Refusal("InternalError", sentence))

    async def _route(self, exchange: Exchange, path: str, account: Account, chain: Chain | None) -> None:
        guard, users = self._guard, self._users
        if "upgrade" in exchange.headers and exchange.content_length != 0:
            # The parser takes such a body for the new protocol, and the request would look empty.
            raise Refusal("InvalidRequest", "A request with a body cannot have an Upgrade header: use HTTP/1.1.")
        if path.startswith(_FILE_CALLS):
            call = calls.call_of(exchange)[1]
            if guard is not None:
                await _guarded(exchange, guard.admit(call, account))
            await self._file_calls.answer(exchange, account, chain)
        elif path.rstrip("/") == INFO:
            if guard is not None:
                await _guarded(exchange, guard.admit("info", account))
            await exchange.answer(200, json.dumps(self._info()).encode(), calls.JSON)
        else:
            address = _address(exchange)
            operation = operations.of(exchange, address)
            if guard is not None:
                await _guarded(exchange, guard.admit(operations.name_of(operation), account))
            only_reads.set(operation in operations.ONLY_READING)
            with credentials.WhileValid(partial(self._watch, exchange, address), CHECK_AFTER_S):
                async with users.client(account) as fs:
                    await operation(
                        Request(exchange, address, account.user, fs, users, self.settings, chain, not account.token)
                    )

    async def _watch(self, exchange: Exchange, address: Address) -> None:
        """End a slow request if the cluster is away, and keep its client from giving up if it waits for a bucket."""
        await self._end_in_outage(exchange)
        if exchange.has_answered or (exchange.takes_interim_response and await self._is_in_bucket(address)):
            exchange.show_progress()

    async def _is_in_bucket(self, address: Address) -> bool:
        with suppress(AlluxioError, Refusal):
            async with self._users.client() as fs:
                return await fs.context.master.is_in_bucket(address.path or address.bucket_path)
        return False

    async def _end_in_outage(self, exchange: Exchange) -> None:
        """Answer 503 and raise if the cluster is away. The answer cannot wait for the cleanup, which needs a master."""
        if not exchange.has_answered and (error := await self._outage.failure()) and not exchange.has_answered:
            exchange.keeps_alive = False
            await self._fail(exchange, error)
            raise error

    def _read_host(self, header: str) -> tuple[str, bool]:
        """Return the bucket in a Host header, if any, and whether the header cannot be that of a foreign web site."""
        name = hosts.name_of(header)
        bucket = hosts.bucket_of(name, self.settings.domains)
        return bucket, bool(bucket) or name in self._own_names or hosts.is_address(name)

    def _caller(self, exchange: Exchange, is_own_host: bool) -> Caller:
        keys = self._keys
        # Any web page can make a browser on this host send requests to loopback, also under a name of its own.
        if (keys is None or self._checks_host) and (not is_own_host or exchange.is_of_page):
            name = hosts.name_of(exchange.headers.get("host", "localhost"))
            setting = KEYS_FILE if keys is None else f"{hosts.CHECK}=false"
            raise Refusal(
                "AccessDenied",
                f"This proxy serves only programs that call it 127.0.0.1 or localhost, not {name[:80]!r} and no web "
                f"page: use that address, or set {setting}.",
            )
        return signatures.unchecked(exchange) if keys is None else signatures.checked(exchange, keys.get, time.time())

    async def _report_health(self, exchange: Exchange) -> None:
        if exchange.path == LIVE:
            await exchange.answer(200, self._liveness, calls.JSON)
            return
        try:
            async with asyncio.timeout(READY_WITHIN_S), self._users.client() as fs:
                await fs.exists(paths.ROOT, load_metadata_type="NEVER")
            is_ready, reason = True, "This proxy reaches the leading master."
        except (AlluxioError, TimeoutError) as error:
            is_ready, reason = False, str(error) or f"No leading master has answered within {READY_WITHIN_S:g} s."
            if self._users.gateway is not None and self._users.gateway.serves_everyone:
                is_ready, reason = True, f"{reason} This proxy reads the under storage meanwhile."
        body = json.dumps({"isReady": is_ready, "reason": reason}).encode()
        await exchange.answer(200 if is_ready else 503, body, calls.JSON)

    async def _fail(self, exchange: Exchange, error: AlluxioError | Refusal) -> None:
        """Report an error. If the response has begun, the server closes the connection before its end."""
        if exchange.has_answered:
            return
        if _own_path(exchange).startswith(_FILE_CALLS):
            await calls.fail(exchange, error)
            return
        refusal = Refusal.of(error)
        body = documents.DECLARATION + documents.of_refusal(refusal, exchange.path, exchange.request_id)
        await exchange.answer(refusal.status, body, {**documents.HEADERS, **refusal.headers})


async def _guarded(exchange: Exchange, check: Awaitable[_T]) -> _T:
    """Give the guard's errors the statuses of HTTP, also in file calls, where those of the cluster have 500."""
    try:
        return await check
    except Unauthenticated as error:
        raise NotVerified("InvalidToken" if signatures.is_signed(exchange) else "AccessDenied", str(error)) from None
    except PermissionDenied as error:
        raise Refusal("AccessDenied", str(error)) from None
    except Unavailable as error:
        raise Refusal("ServiceUnavailable", str(error)) from None


def _own_path(exchange: Exchange) -> str:
    """Return the path that may name a call other than S3. A virtual host has none: there every path is a key."""
    return "" if exchange.host_bucket else exchange.path


def _address(exchange: Exchange) -> Address:
    """Return the bucket and key of an S3 request. Raises Refusal."""
    path = exchange.path
    has_prefix = path.startswith(S3_OF_2_9) and paths.has_prefix(path, S3_OF_2_9)
    if not exchange.host_bucket:
        return Address.of(path.removeprefix(S3_OF_2_9) if has_prefix else path)
    if has_prefix:
        raise Refusal(
            "InvalidRequest",
            f"At a virtual host, {S3_OF_2_9} could be part of the endpoint or of the key: use an endpoint without that "
            "path, or path-style addresses.",
        )
    return Address(exchange.host_bucket, path.removeprefix("/"))
