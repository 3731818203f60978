"""Keeps forgetting apart from work that reads the namespace in several steps.

A listing loads a folder and then reads it page by page; a rename loads its source and then changes it. So nothing is
forgotten within the reach of such work, and work that begins while inodes in its reach are being forgotten waits for
that commit. Unlike with path locks, work never waits for other work.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import asynccontextmanager, contextmanager

from pyalluxio import path as paths
from pyalluxio.master.namespace.freshness.path_times import Descendants

Use = tuple[str, Descendants]
# Evaluated only while inodes are forgotten, so that other calls pay next to nothing.
Uses = Callable[[], Iterable[Use]]


class Reach:
    """A set of paths: those that are used, their ancestors, and their descendants as far as they are used."""

    def __init__(self, uses: Iterable[Use]) -> None:
        self._depths: dict[str, Descendants] = {}
        for path, descendants in uses:
            self._depths[path] = max(descendants, self._depths.get(path, descendants))
            above = path
            while above != paths.ROOT and (above := paths.parent(above)) not in self._depths:
                self._depths[above] = Descendants.NONE

    def __contains__(self, path: str) -> bool:
        height = 0
        while self._depths.get(path, -1) < min(height, Descendants.ALL):
            if path == paths.ROOT:
                return False
            path, height = paths.parent(path), height + 1
        return True


class PathsInUse:
    """leaving  the paths of the inodes that an uncommitted batch forgets"""

    def __init__(self) -> None:
        self.leaving: list[str] = []
        self._users: set[Uses] = set()
        self._has_left = asyncio.Event()

    def all(self) -> Iterator[Use]:
        for uses in self._users:
            yield from uses()

    def must_wait(self, uses: Uses) -> bool:
        return bool(self.leaving) and any(map(Reach(uses()).__contains__, self.leaving))

    async def enter(self, uses: Uses) -> None:
        """Begin work; call `leave` afterwards, also if this is cancelled."""
        self._users.add(uses)
        if self.must_wait(uses):
            await self._has_left.wait()

    def leave(self, uses: Uses) -> None:
        self._users.discard(uses)

    @asynccontextmanager
    async def using(self, path: str, descendants: Descendants) -> AsyncIterator[None]:
        """Surround work at one path."""

        def uses() -> list[Use]:
            return [(path, descendants)]

        try:
            await self.enter(uses)
            yield
        finally:
            self.leave(uses)

    @contextmanager
    def forgetting(self) -> Iterator[list[str]]:
        """Surround an operation that adds to `leaving`, and its commit."""
        self._has_left = asyncio.Event()
        try:
            yield self.leaving
        finally:
            self.leaving = []
            self._has_left.set()
