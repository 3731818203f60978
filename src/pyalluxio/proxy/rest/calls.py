"""`/api/v1/paths/<path>/<call>` and `/api/v1/streams/<id>/<call>`, with the answers of 2.9."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncGenerator, Callable
from typing import Any
from urllib.parse import quote

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.read.file_reader import AsyncFileReader, check_readable
from pyalluxio.errors import AccessDenied, AlluxioError, InvalidArgument, StorageUnavailable
from pyalluxio.proxy import credentials, file_content
from pyalluxio.proxy.exchange import Exchange, header_lines
from pyalluxio.proxy.payload import Payload
from pyalluxio.proxy.refusal import NotVerified, Refusal
from pyalluxio.proxy.rest import arguments, statuses, streams
from pyalluxio.proxy.rest.arguments import InvalidOptions
from pyalluxio.proxy.rest.streams import Calls, Streams
from pyalluxio.proxy.signatures import Chain
from pyalluxio.proxy.users import Account, Users
from pyalluxio.ufs.registry import host_path_of
from pyalluxio.wire.server import own_user

PATHS, STREAMS = "/api/v1/paths/", "/api/v1/streams/"
OF_PATHS, OF_STREAMS = (*arguments.CALLS, "download-file"), ("read", "write", "close")
OPTIONS_BYTES_MAX = 1 << 20
LISTED_AT_ONCE = 200
JSON = {"content-type": "application/json"}
BYTES = {"content-type": "application/octet-stream", "x-content-type-options": "nosniff"}


class NoSuchCall(InvalidArgument):
    """The URL or the method is not that of a call."""


def call_of(exchange: Exchange) -> tuple[str, str]:
    """Return the path or the stream id of a request, and the name of its call. Raises NoSuchCall."""
    prefix, known = (STREAMS, OF_STREAMS) if exchange.path.startswith(STREAMS) else (PATHS, OF_PATHS)
    subject, _, call = exchange.path.removeprefix(prefix).rstrip("/").rpartition("/")
    if call not in known or exchange.method != ("GET" if call == "download-file" else "POST"):
        raise NoSuchCall(f"{exchange.method} …/{call[:40]} is not a call; POST one of {', '.join(known)}.")
    return subject, call


class FileCalls:
    """Answers the requests of one process."""

    def __init__(self, users: Users, own: Streams, of_process: Callable[[int], Calls]) -> None:
        """of_process  returns the streams of another process"""
        self._users = users
        self._own = own
        self._of_process = of_process

    async def answer(self, exchange: Exchange, account: Account, chain: Chain | None) -> None:
        """Carry out a call. Raises what `fail` reports."""
        user, payload, (subject, call) = account.user, Payload(exchange, chain), call_of(exchange)
        if call in OF_STREAMS:
            await self._of_stream(exchange, streams.owner_of(account), subject, call, payload)
            return
        # In 2.9 the path has its own slash; a client that drops one of the two means the same.
        path = "/" + subject.lstrip("/")
        if call == "download-file":
            async with self._users.client(account) as fs:
                await _download(exchange, fs, path, user)
            return
        if call in ("mount", "unmount") and not account.identity.method and account != self._users.own:
            # A mount opens any folder that the servers can read, such as the one with the access keys.
            # In secure mode the call's rule has admitted only superusers.
            raise AccessDenied(
                f"only {self._users.own.user}, who runs this proxy, may {call} through it; {user} may not."
            )
        options = arguments.of(call, await payload.whole(OPTIONS_BYTES_MAX))
        if call == "mount" and not account.identity.method:
            await self._check_host_path(exchange, options)
        if call == "create-file":
            await _answer(exchange, await self._own.open(account, lambda fs: fs.create_file(path, **options)))
        elif call == "open-file":
            await _answer(exchange, await self._own.open(account, lambda fs: _open(fs, path, user, options)))
        else:
            async with self._users.client(account) as fs:
                await _of_path(exchange, fs, path, call, options)

    async def _check_host_path(self, exchange: Exchange, options: dict[str, Any]) -> None:
        """Apply the rule of `master/rpc/security/host_paths.py`: the master would take this proxy for the caller."""
        path = host_path_of(exchange.query.get("src", ""), options.get("properties") or {}, self._users.conf)
        if path and not await asyncio.to_thread(own_user.is_caller, exchange.peer):
            raise AccessDenied(
                f"This mount uses {path} of the servers' hosts. Without secure mode, only the masters' own Unix user "
                "may name such a path: use `alluxio fs mount` on the host of a running master, or turn on secure mode."
            )

    async def _of_stream(self, exchange: Exchange, user: str, number: str, call: str, payload: Payload) -> None:
        if not (number.isascii() and number.isdigit() and len(number) < 19):
            raise NoSuchCall(f"Invalid stream id: {number[:40]!r}. Use the number from create-file or open-file.")
        stream_id = int(number)
        process = streams.process_of(stream_id)
        owner = self._own if process == self._own.process else self._of_process(process)
        if call == "write":
            await _answer(exchange, await owner.write(stream_id, user, payload.pieces()))
        elif call == "read":
            await exchange.send_all(200, header_lines(BYTES), owner.read(stream_id, user))
        else:
            await owner.close(stream_id, user)
            await exchange.answer(200)


async def fail(exchange: Exchange, error: AlluxioError | Refusal) -> None:
    """Report an error. As in 2.9, those of the cluster have the status 500, and their own in the body.

    An outage of the under storage is the exception: 503 makes HTTP clients try again later.
    """
    headers = JSON
    if isinstance(error, NotVerified):
        code, name, headers = 401, "UNAUTHENTICATED", JSON | credentials.CHALLENGE
    elif isinstance(error, Refusal):
        code, name = error.status, "PERMISSION_DENIED" if error.status == 403 else "INVALID_ARGUMENT"
        name = "UNAVAILABLE" if code == 503 else "INTERNAL" if code >= 500 else name
    elif isinstance(error, StorageUnavailable):
        code, name = 503, "UNAVAILABLE"
    else:
        code = 400 if isinstance(error, InvalidOptions) else 404 if isinstance(error, NoSuchCall) else 500
        name = error.status.name
    await exchange.answer(code, json.dumps({"message": str(error), "statusCode": name}).encode(), headers)


async def _of_path(exchange: Exchange, fs: AsyncFileSystem, path: str, call: str, options: dict[str, Any]) -> None:
    if call == "list-status":
        await exchange.send_all(200, header_lines(JSON), _listing(fs, path, options))
    elif call == "get-status":
        await _answer(exchange, statuses.as_json(await fs.get_status(path, **options)))
    elif call == "exists":
        await _answer(exchange, await fs.exists(path, **options))
    else:
        other = {"rename": "dst", "mount": "src"}.get(call)
        if other is not None and other not in exchange.query:
            raise InvalidArgument(f"required '{other}' parameter is missing: add ?{other}=… to the URL.")
        more = [] if other is None else [exchange.query[other]]
        for text in more:
            paths.require_utf8(text)
        await getattr(fs, call.replace("-", "_"))(path, *more, **options)
        await exchange.answer(200)


async def _listing(fs: AsyncFileSystem, path: str, options: dict[str, Any]) -> AsyncGenerator[bytes, None]:
    held: list[str] = []
    before = "["
    async for status in fs.iterate_status(path, **options):
        held.append(before + json.dumps(statuses.as_json(status), separators=(",", ":")))
        before = ","
        if len(held) == LISTED_AT_ONCE:
            yield "".join(held).encode()
            held.clear()
    yield "".join([*held, "[]" if before == "[" else "]"]).encode()


async def _readable(fs: AsyncFileSystem, path: str, user: str) -> FileInfo:
    status = await fs.get_status(path)
    check_readable(status)
    await fs.require_readable(status, user)
    return status


async def _open(fs: AsyncFileSystem, path: str, user: str, options: dict[str, Any]) -> AsyncFileReader:
    return await fs.open_file(path, status=await _readable(fs, path, user), is_checked=True, **options)


async def _download(exchange: Exchange, fs: AsyncFileSystem, path: str, user: str) -> None:
    status = await _readable(fs, path, user)
    headers = {**BYTES, "content-disposition": f"attachment; filename*=UTF-8''{quote(status.name, safe='')}"}
    await exchange.send_all(200, header_lines(headers), file_content.views(fs, status, 0, status.length), status.length)


async def _answer(exchange: Exchange, content: object) -> None:
    await exchange.answer(200, json.dumps(content, separators=(",", ":")).encode(), JSON)
