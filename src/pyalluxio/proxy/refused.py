"""Tells an HTTP client why its connection is not admitted (`wire/server/admission.py`), without parsing its request."""

from __future__ import annotations

import asyncio
from typing import Any

from pyalluxio.proxy.exchange import last_response
from pyalluxio.wire.server.listener import Slot


class RefusedConnection(asyncio.Protocol):
    """Answers the first bytes with 403, and discards the rest.

    The client closes, or else the listener, since the connection stays idle. Closing while a request still arrives
    would reset the connection, and the client would lose the answer.
    """

    def __init__(self, slot: Slot, body: str) -> None:
        self._slot = slot
        self._response = last_response(403, body)

    def connection_made(self, transport: Any) -> None:
        self._transport = transport
        self._slot.attach(transport.abort)

    def data_received(self, data: bytes) -> None:
        if self._response:
            self._transport.write(self._response)
            self._response = b""
            if self._transport.can_write_eof():
                self._transport.write_eof()

    def connection_lost(self, exc: Exception | None) -> None:
        self._slot.release()
