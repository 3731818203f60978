"""Decides how long a worker keeps a client that has stopped answering its keepalive probes.

Such a client is dead or only paused. A reader can begin again, and is dropped at once. A writer no longer has the bytes
that it has sent. So it is kept as long as the leader keeps its hidden file, unless it is in the way: another writer
lacks space, or this worker is taken out of service. Dropping it discards its blocks and aborts its uploads.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable, Collection

from pyalluxio.concurrency.retry import now_s
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.obs.request_id import current_request, current_user

log = logging.getLogger(__name__)

KEPT_S = 600.0
CHECK_S = 1.0


class PausedWriters:
    """Those of one worker, in whichever of its processes their connections are."""

    def __init__(self, is_in_service: Callable[[], bool]) -> None:
        self._is_in_service = is_in_service
        # By channel id, which is "" without authentication: the user of each stream, or None if it has no block.
        self._streams: dict[str, list[str | None]] = {}
        self._kept: dict[asyncio.Event, Collection[str]] = {}  # setting one drops the client with these channels

    def begin_stream(self, *, has_block: bool = True) -> Callable[[], None]:
        """Note that the current call writes; return the function to call at its end."""
        channel_id = getattr(current_request.get(), "channel_id", None) or ""
        user = current_user() if has_block else None
        self._streams.setdefault(channel_id, []).append(user)

        def end() -> None:
            self._streams[channel_id].remove(user)
            if not self._streams[channel_id]:
                del self._streams[channel_id]

        return end

    async def keep(self, peer: str, channel_ids: Collection[str]) -> None:
        """Return when a silent connection with these channels has to be dropped. Cancel it if the client answers."""
        ends_s, given_up = now_s() + KEPT_S, asyncio.Event()
        if not self._may_stay(channel_ids):
            return
        log.info("The writer at %s is silent; its streams are kept for up to %g s.", peer, KEPT_S)
        self._kept[given_up] = channel_ids
        try:
            while now_s() < ends_s and not given_up.is_set() and self._may_stay(channel_ids):
                await wait_for_event(given_up, CHECK_S)
        finally:
            self._kept.pop(given_up, None)

    def give_up(self, user: str) -> bool:
        """Drop the silent writers that have a block of a user, or with "" of any; return whether there was one."""
        count = len(self._kept)
        for given_up, channel_ids in list(self._kept.items()):
            users = {each for key in channel_ids for each in self._streams.get(key, ())} - {None}
            if users and (not user or user in users):
                del self._kept[given_up]
                given_up.set()
        return len(self._kept) < count

    def _may_stay(self, channel_ids: Collection[str]) -> bool:
        return self._is_in_service() and any(each in self._streams for each in channel_ids)
