"""The calls that wait for a lock, and when each path was last released. Not journaled."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from pyalluxio.runtime.bounded_map import BoundedMap

RELEASES_MAX = 10_000


class Waiters:
    def __init__(self, now_s: Callable[[], float]) -> None:
        self._now_s = now_s
        self._waiting: dict[str, dict[asyncio.Future[None], None]] = {}  # by path, in the order of their arrival
        self._released_s: BoundedMap[str, float] = BoundedMap(RELEASES_MAX, self._evicted)
        self._known_since_s = now_s()

    async def wait(self, path: str, timeout_s: float) -> None:
        """Return when a lock of the path was released, or the time is over."""
        released = asyncio.get_running_loop().create_future()
        waiting = self._waiting.setdefault(path, {})
        waiting[released] = None
        try:
            await asyncio.wait([released], timeout=timeout_s)
        finally:
            del waiting[released]
            if not waiting:
                del self._waiting[path]

    def wake(self, path: str) -> None:
        """Let the waiters try again. They come before the next call of the last holder, which has no reply yet."""
        for released in self._waiting.get(path, ()):
            if not released.done():
                released.set_result(None)

    def note_release(self, path: str) -> None:
        """Note that an exclusive lock ends, whose holder may have changed any files."""
        self._released_s[path] = self._now_s()

    def _evicted(self, path: str, released_s: float) -> None:
        self._known_since_s = released_s

    def quiet_s(self, path: str) -> float:
        """Return for how long, at least, no exclusive lock of a path has ended."""
        return self._now_s() - self._released_s.get(path, self._known_since_s)
