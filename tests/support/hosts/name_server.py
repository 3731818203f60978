"""A DNS server for test pods: it knows the IPv4 addresses that the test gives it, and no other name."""

from __future__ import annotations

import socket
import struct
import threading
import time

_HEADER = struct.Struct("!6H")
_ANSWER, _NO_SUCH_NAME = 0x8580, 0x8583
_TYPE_A = 1
TTL_S = 5


class NameServer:
    """Answers on a bound UDP socket until it is closed.

    delay_s  for how long the previous answer is still given after a change, as by a cache
    """

    def __init__(self, bound: socket.socket) -> None:
        self.delay_s = 0.0
        self._socket = bound
        self._changes: dict[str, list[tuple[float, str | None]]] = {}
        self._is_closed = False
        bound.settimeout(0.1)
        self._thread = threading.Thread(target=self._serve, name="name-server", daemon=True)
        self._thread.start()

    def publish(self, name: str, address: str | None) -> None:
        """Give a name another address, or none."""
        self._changes.setdefault(name, []).append((time.monotonic() + self.delay_s, address))

    def is_current(self) -> bool:
        """Return whether all changes are visible."""
        return all(changes[-1][0] <= time.monotonic() for changes in list(self._changes.values()))

    def close(self) -> None:
        self._is_closed = True
        self._thread.join(5)
        self._socket.close()

    def _address(self, name: str) -> str | None:
        due = [address for at_s, address in self._changes.get(name, ()) if at_s <= time.monotonic()]
        return due[-1] if due else None

    def _serve(self) -> None:
        while not self._is_closed:
            try:
                query, sender = self._socket.recvfrom(512)
            except TimeoutError:
                continue
            self._socket.sendto(self._reply(query), sender)

    def _reply(self, query: bytes) -> bytes:
        labels, at = [], _HEADER.size
        while query[at]:
            labels.append(query[at + 1 : at + 1 + query[at]].decode().lower())
            at += 1 + query[at]
        address = self._address(".".join(labels))
        record = b""
        if address is not None and struct.unpack_from("!H", query, at + 1) == (_TYPE_A,):
            # 0xC00C points to the name in the question.
            record = struct.pack("!HHHIH", 0xC00C, _TYPE_A, 1, TTL_S, 4) + socket.inet_aton(address)
        flags = _NO_SUCH_NAME if address is None else _ANSWER
        header = _HEADER.pack(_HEADER.unpack_from(query)[0], flags, 1, int(bool(record)), 0, 0)
        return header + query[_HEADER.size : at + 5] + record
