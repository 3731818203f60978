"""Checks whether the ports of the cluster are open between its hosts, before its processes listen there.

Every host listens on the ports that its processes will have, and connects to those of all others. Listeners ask callers
for their name; a host is done when it has reached all others and all have reached it, which is quick in a healthy
network. If a server listens already, a connection is enough.

Only a large host knows that it will run several workers. So its listener answers with their ports, which the caller
then tries, too.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import Sequence
from dataclasses import dataclass, field

from pyalluxio.processes.local.worker_shares import WORKERS_MAX

QUESTION = b"pyalluxio: who is there?\n"
CONNECT_TIMEOUT_S = 3.0
RETRY_S = 0.1
# A listener that does not send this question is a regular server.
ANSWER_TIMEOUT_S = 1.0
BACKLOG = 1024


@dataclass(frozen=True, slots=True)
class Listener:
    """One port of this host; `callers` are the numbers of the hosts that must connect.

    further_ports  of this host's further workers, which they must reach as well
    """

    bind_host: str
    port: int
    callers: frozenset[int]
    further_ports: tuple[int, ...] = ()


@dataclass(frozen=True, slots=True)
class Target:
    """One port of another host, and the property that sets it; `is_further` if that host's listener has named it."""

    host: str
    port: int
    key: str
    is_further: bool = False


@dataclass(slots=True)
class _Opened:
    server: asyncio.Server
    missing: set[int]
    done: asyncio.Event = field(default_factory=asyncio.Event)


async def unreachable(
    own: int, listeners: Sequence[Listener], targets: Sequence[Target], timeout_s: float
) -> dict[Target, str]:
    """Return the targets that this host, which has the number `own`, cannot reach within `timeout_s`, with the reason.

    listeners  the free ports among its own; they are open until every caller has connected, or the time is over
    """
    ends_s = asyncio.get_running_loop().time() + timeout_s
    further = [Listener(each.bind_host, port, each.callers) for each in listeners for port in each.further_ports]
    opened = [await _open(listener) for listener in (*further, *listeners)]
    try:
        reasons = await asyncio.gather(*(_reach(own, target, ends_s) for target in targets))
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout_at(ends_s):
                await asyncio.gather(*(each.done.wait() for each in opened))
    finally:
        for each in opened:
            each.server.close()
    return {target: reason for each in reasons for target, reason in each.items()}


async def _open(listener: Listener) -> _Opened:
    async def ask(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.suppress(OSError, TimeoutError, ValueError):
            async with asyncio.timeout(ANSWER_TIMEOUT_S):
                writer.write(QUESTION)
                opened.missing.discard(int((await reader.readline())[:10]))
                writer.write(b" ".join(b"%d" % port for port in listener.further_ports))
        if not opened.missing:
            opened.done.set()
        writer.close()

    server = await asyncio.start_server(ask, listener.bind_host, listener.port, limit=64, backlog=BACKLOG)
    opened = _Opened(server, set(listener.callers))
    if not opened.missing:
        opened.done.set()
    return opened


async def _reach(own: int, target: Target, ends_s: float) -> dict[Target, str]:
    """Return why a port, or any that it names, cannot be reached. The other host may start a little later."""
    while True:
        try:
            async with asyncio.timeout(CONNECT_TIMEOUT_S):
                reader, writer = await asyncio.open_connection(target.host, target.port)
            named = await _answer(own, reader, writer)
            further = [] if target.is_further else [Target(target.host, port, target.key, True) for port in named]
            reasons = await asyncio.gather(*(_reach(own, each, ends_s) for each in further))
            return {each: reason for found in reasons for each, reason in found.items()}
        except TimeoutError:
            reason = "no answer"
        except OSError as error:
            # For several addresses of a host asyncio joins the errors into one text without a number.
            reason = (os.strerror(error.errno) if error.errno and error.errno > 0 else str(error)).lower()
        if asyncio.get_running_loop().time() >= ends_s:
            return {target: reason}
        await asyncio.sleep(RETRY_S)


async def _answer(own: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> list[int]:
    """Give a listener this host's number; return the further ports that it names."""
    ports: list[int] = []
    with contextlib.suppress(OSError, TimeoutError, ValueError):
        async with asyncio.timeout(ANSWER_TIMEOUT_S):
            if await reader.read(len(QUESTION)) == QUESTION:
                writer.write(b"%d\n" % own)
                ports = [int(word) for word in (await reader.readline()).split()[:WORKERS_MAX]]
    writer.close()
    return ports
