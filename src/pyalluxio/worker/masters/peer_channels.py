"""A worker's channels to the others. They stay open: a new one, with TLS and a login, costs more than a small block."""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Collection, Iterable
from contextlib import asynccontextmanager

from pyalluxio.errors import Unavailable
from pyalluxio.wire.blocks.small_blocks import WORKER
from pyalluxio.wire.client.channel import Channel, ChannelOptions, Stream
from pyalluxio.wire.methods import method

# To addresses that requests have named, and that are not on the last list of live workers.
UNLISTED_MAX = 64


class PeerChannels:
    """One channel for each `host:port`; call `close` at the end."""

    def __init__(self, options: ChannelOptions) -> None:
        self._options = options
        self._channels: dict[str, Channel] = {}
        self._listed: Collection[str] = ()
        self._reads: Counter[str] = Counter()

    def of(self, target: str) -> Channel:
        channel = self._channels.get(target)
        if channel is None:
            channel = self._channels[target] = Channel(target, self._options)
        return channel

    @asynccontextmanager
    async def reading(self, target: str, timeout_s: float) -> AsyncIterator[Stream]:
        """Give a ReadBlock stream. Its channel stays open meanwhile, also to a worker that is being removed."""
        self._reads[target] += 1
        try:
            stream = await self._begin_read(target, timeout_s)
            try:
                yield stream
            finally:
                stream.cancel()
        finally:
            self._reads -= Counter((target,))
            await self._close(self._unlisted()[:-UNLISTED_MAX])

    async def _begin_read(self, target: str, timeout_s: float) -> Stream:
        channel = self.of(target)
        try:
            return await channel.stream(method(WORKER, "ReadBlock"), timeout_s)
        except Unavailable:
            # gRPC would pause for up to two minutes before it connects again, although the worker may be back.
            if self._reads[target] == 1 and self._channels.get(target) is channel:
                await self._close([target])
            raise

    async def keep_only(self, listed: Collection[str]) -> None:
        """Close the channels to workers that are no longer live."""
        self._listed = listed
        await self._close(self._unlisted())

    async def close(self) -> None:
        await self._close(list(self._channels))

    def _unlisted(self) -> list[str]:
        return [target for target in self._channels if target not in self._listed and target not in self._reads]

    async def _close(self, targets: Iterable[str]) -> None:
        await asyncio.gather(*(self._channels.pop(target).close() for target in targets), return_exceptions=True)
