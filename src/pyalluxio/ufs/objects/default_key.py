"""The encryption key that a bucket gives new objects.

Some requests cannot name a key: a copy in Azure, and every write at Google's interface for S3 clients. They must be
refused for an object with another key, since the key decides who can read it. Credentials for objects often may not
read the bucket's settings, so an empty object shows the default.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from pyalluxio.concurrency.retry import now_s

KNOWN_FOR_S = 60.0  # so that the objects of a renamed folder share a probe


class DefaultKey:
    """Compares the names of encryption keys with the default of one bucket.

    probe  stores an empty object beside the given one, deletes it, and returns the name of the key that it had
    """

    def __init__(self, probe: Callable[[str], Awaitable[str]]) -> None:
        self._probe = probe
        self._probing = asyncio.Lock()
        self._name = ""
        self._known_until_s = 0.0

    async def matches(self, name: str, beside: str) -> bool:
        """Return whether a new object at `beside` gets this key. A mismatch is always confirmed by a new probe."""
        async with self._probing:
            if name != self._name or now_s() >= self._known_until_s:
                self._name = await self._probe(beside)
                self._known_until_s = now_s() + KNOWN_FOR_S
            return name == self._name
