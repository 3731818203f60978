"""Caches whole replies of status calls, by the bytes of the request, until anything changes.

Jobs request the status of the same few paths repeatedly between writes; such a call then only takes two dictionary
look-ups. A reply is dropped with the next commit or change of a block location, for any path, and at the latest after
`AGE_S`, because group memberships and sync intervals depend on the time.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Hashable
from dataclasses import replace
from typing import Any

from pyalluxio.wire.server.handlers import Call, Handler

CAPACITY = 10_000
AGE_S = 1.0


class ReplyCache:
    """Serialized replies of one version of the state."""

    def __init__(
        self,
        version: Callable[[], int],
        capacity: int = CAPACITY,
        age_s: float = AGE_S,
        monotonic_s: Callable[[], float] = time.monotonic,
    ) -> None:
        """version  a number that increases with every change that could affect a reply"""
        self._version = version
        self._capacity = capacity
        self._age_s = age_s
        self._monotonic_s = monotonic_s
        self._of_version = -1
        self._until_s = 0.0
        self._replies: dict[Hashable, bytes] = {}

    def get(self, key: Hashable) -> bytes | None:
        """Return the reply to this request, if nothing changed since it was put."""
        if self._version() != self._of_version or self._monotonic_s() > self._until_s:
            self._replies.clear()
            self._of_version = self._version()
            self._until_s = self._monotonic_s() + self._age_s
            return None
        return self._replies.get(key)

    def put(self, key: Hashable, reply: bytes) -> None:
        """Store a reply; there must be no `await` between the `get` of the same request and this."""
        if len(self._replies) >= self._capacity:
            self._replies.clear()
        self._replies[key] = reply

    def clear(self) -> None:
        self._replies.clear()


def cached(handler: Handler, cache: ReplyCache) -> Handler:
    """Return a handler of status calls that uses the cache if possible.

    A cached reply does not prove that this master may answer: `LeaderCalls`, which wraps this handler, checks that it
    leads. Only replies that are returned without waiting are cached, and none for requests with their own sync
    interval, which may be shorter than the cache's age limit.
    """
    function, parse = handler.function, handler.parse

    def answer(payload: bytes, call: Call) -> Any:
        key = (payload, call.identity)  # with the groups and limits of the credential
        reply = cache.get(key)
        if reply is not None:
            return reply
        request = parse(payload)
        response = function(request, call)
        if type(response) is bytes and not request.options.commonOptions.HasField("syncIntervalMs"):
            cache.put(key, response)
        return response

    return replace(handler, function=answer, raw_request=True)
