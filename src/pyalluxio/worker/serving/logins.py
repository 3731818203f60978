"""The logins of a worker with several processes: a channel that has logged in to one of them is known to all.

A client sends its calls on the connection of its login, but a proxy may spread them over connections that reach other
processes. So the main process registers every login, and a serving process asks it about channels that it does not
know. Both kinds of exchange last as long as the login, which therefore ends everywhere with its stream or its process.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable, Collection
from contextlib import closing, suppress

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError, Unavailable
from pyalluxio.wire.auth.sasl import ANONYMOUS, NAME_LENGTH_MAX, ChannelRegistry, Identity
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.serving import messages
from pyalluxio.worker.serving.link import Exchange, Link
from pyalluxio.worker.serving.messages import opening, packed, unpacked

# Questions that the main process has not answered yet. Anyone can cause one, with an invented channel id.
QUESTIONS_MAX = 1024


class AllLogins:
    """The main process's side; `registry` is that of its own server."""

    def __init__(self, registry: ChannelRegistry) -> None:
        self._registry = registry

    async def keep(self, exchange: Exchange, call: Call) -> None:
        """Register the login of a serving process until that cancels the exchange."""
        channel_id = call.channel_id or ""
        self._registry.register(channel_id, call.identity, time.monotonic())
        ended = asyncio.Event()
        self._registry.when_ended(channel_id, lambda _: ended.set())
        try:
            exchange.post(b"")
            await ended.wait()
        finally:
            if not ended.is_set():
                self._registry.forget(channel_id)

    async def watch(self, exchange: Exchange, call: Call) -> None:
        """Send the identity of a channel, if it has one, and return when its login has ended."""
        if call.channel_id and (identity := self._registry.find(call.channel_id)) is not None:
            exchange.post(packed(identity))
            ended = asyncio.Event()
            withdraw = self._registry.when_ended(call.channel_id, lambda _: ended.set())
            try:
                await ended.wait()
            finally:
                withdraw()


class LinkedLogins:
    """The serving process's side: the `SharedLogins` of its server."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._questions: dict[str, asyncio.Event] = {}  # are set when they have been answered
        self._tasks = BackgroundTasks()  # they end with the link

    async def publish(self, channel_id: str, identity: Identity) -> Callable[[], None]:
        exchange = self._link.begin(opening(messages.LOGIN, Call(identity, channel_id)))
        try:
            await exchange.receive()
        except BaseException:
            exchange.close()
            raise
        return exchange.close

    async def look_up(self, channel_id: str, registry: ChannelRegistry) -> None:
        if len(channel_id) > NAME_LENGTH_MAX:
            return
        answered = self._questions.get(channel_id)
        if answered is None:
            if len(self._questions) >= QUESTIONS_MAX:
                raise Unavailable(f"This worker is checking {QUESTIONS_MAX} logins already, the maximum; try again.")
            exchange = self._link.begin(opening(messages.WHO, Call(ANONYMOUS, channel_id)))
            answered = self._questions[channel_id] = asyncio.Event()
            self._tasks.start(self._follow(exchange, channel_id, registry), "login")
        await answered.wait()

    async def keep_silent(self, peer: str, channel_ids: Collection[str]) -> None:
        """Like `PausedWriters.keep`: only the main process knows all streams of a channel."""
        with (
            suppress(AlluxioError),
            closing(self._link.begin(opening(messages.SILENT, Call(ANONYMOUS, None)))) as asked,
        ):
            asked.post(packed((peer, tuple(channel_ids))))
            await asked.receive()

    async def _follow(self, exchange: Exchange, channel_id: str, registry: ChannelRegistry) -> None:
        # After an error the channel stays unknown here, and its client logs in again.
        with closing(exchange), suppress(AlluxioError):
            try:
                answer = await exchange.receive()
                if answer is None or registry.find(channel_id) is not None:
                    return
                registry.register(channel_id, Identity(*unpacked(answer.payload)), time.monotonic())
            finally:
                self._questions.pop(channel_id).set()
            try:
                await exchange.receive()
            finally:
                registry.forget(channel_id)
