"""A worker's channels to the others. They stay open: a new one, with TLS and a login, costs more than a small block.

But a read on the open channel to a host that has vanished would wait for minutes, and hold up other copies and loads.
So a channel that has not just been answered is probed before a read, and replaced by a new one if it fails.
"""

from __future__ import annotations

import asyncio
import math
from collections import Counter, deque
from collections.abc import AsyncIterator, Collection, Iterable
from contextlib import asynccontextmanager

from pyalluxio.concurrency.retry import now_s
from pyalluxio.wire.blocks.small_blocks import WORKER
from pyalluxio.wire.client.channel import Channel, ChannelOptions, Stream
from pyalluxio.wire.client.worker_probe import answers_probe
from pyalluxio.wire.methods import method

# To addresses that requests have named, and that are not on the last list of live workers.
UNLISTED_MAX = 64
TRUSTED_S, PROBE_TIMEOUT_S = 1.0, 2.0
# A replaced channel is closed later: its worker may only have been slow, and still be answering other calls on it.
REPLACED_FOR_S, REPLACED_MAX = 600.0, 32


class PeerChannels:
    """One channel for each `host:port`; call `close` at the end."""

    def __init__(self, options: ChannelOptions) -> None:
        # gRPC would give a new channel the dead connection of the one that it replaces.
        self._options = options._replace(extra=(*options.extra, ("grpc.use_local_subchannel_pool", 1)))
        self._channels: dict[str, Channel] = {}
        self._listed: Collection[str] = ()
        self._reads: Counter[str] = Counter()
        self._answered_s: dict[Channel, float] = {}
        self._replaced: deque[tuple[float, Channel]] = deque()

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
            channel = await self.working(target)
            stream = await channel.stream(method(WORKER, "ReadBlock"), timeout_s)
            try:
                yield stream
                if self._channels.get(target) is channel:
                    self._answered_s[channel] = now_s()
            finally:
                stream.cancel()
        finally:
            self._reads -= Counter((target,))
            await self._close(self._unlisted()[:-UNLISTED_MAX])

    async def working(self, target: str) -> Channel:
        """Return a channel that has just been answered, or a new one."""
        kept = self._channels.get(target)
        if kept is not None and now_s() - self._answered_s.get(kept, -math.inf) > TRUSTED_S:
            is_working = await answers_probe(kept, PROBE_TIMEOUT_S)
            if not is_working and self._channels.get(target) is kept:
                self._replaced.append((now_s() + REPLACED_FOR_S, self._channels.pop(target)))
                self._answered_s.pop(kept, None)
        return self.of(target)

    async def keep_only(self, listed: Collection[str]) -> None:
        """Close the channels to workers that are no longer live."""
        self._listed = listed
        await self._close(self._unlisted())

    async def close(self) -> None:
        await self._close(list(self._channels), replaced_max=0)

    def _unlisted(self) -> list[str]:
        return [target for target in self._channels if target not in self._listed and target not in self._reads]

    async def _close(self, targets: Iterable[str], replaced_max: int = REPLACED_MAX) -> None:
        channels = [self._channels.pop(target) for target in targets]
        while self._replaced and (len(self._replaced) > replaced_max or self._replaced[0][0] < now_s()):
            channels.append(self._replaced.popleft()[1])
        for channel in channels:
            self._answered_s.pop(channel, None)
        await asyncio.gather(*(channel.close() for channel in channels), return_exceptions=True)
