"""The server's side of one TLS connection, between its socket and HTTP/2. Pure: the owner moves the bytes.

The event loop's own TLS transport does not fit the bounds of a server. It has a buffer of 256 kB for each connection,
hides a connection during its handshake, and hides how many encrypted bytes wait for the socket.

OpenSSL's memory buffers never shrink, so bytes pass through them one record at a time.
"""

from __future__ import annotations

import ssl
from collections.abc import Sequence
from contextlib import suppress
from typing import Final

from pyalluxio.wire.callers import auth_context_of

RECORD_BYTES: Final = 16 << 10
# What a client can make an unfinished handshake hold. A usual one takes 50 kB, but OpenSSL allocates for a message of
# up to 128 kB as soon as it has read its length.
HANDSHAKE_BYTES: Final = 256 << 10


class TlsSession:
    """Decrypts and encrypts the bytes of one connection. The owner sends `take_output()` after every other method.

    is_established  the handshake is complete, and the session has neither failed nor been closed by this side
    has_ended       the client has announced that it sends nothing more
    auth_context    the names in the client's verified certificate; empty if it was not asked for one
    """

    def __init__(self, context: ssl.SSLContext) -> None:
        self.is_established = self.has_ended = False
        self.auth_context: dict[str, list[bytes]] = {}
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._ssl = context.wrap_bio(self._incoming, self._outgoing, server_side=True)
        self._output: list[bytes] = []

    def decrypt(self, data: memoryview, into: memoryview) -> memoryview:
        """Return the plain bytes that `data` completes, as a view of `into`, which must be `RECORD_BYTES` longer.

        Raises:   ssl.SSLError: the handshake has failed, or a record is damaged.
        """
        count = 0
        for at in range(0, len(data), RECORD_BYTES):
            self._incoming.write(data[at : at + RECORD_BYTES])
            try:
                if not self.is_established:
                    self._ssl.do_handshake()
                    self.is_established, self.auth_context = True, auth_context_of(self._ssl.getpeercert())
                while more := self._ssl.read(RECORD_BYTES, into[count:]):
                    count += more  # type: ignore[operator]  # with a buffer, it returns a number
            except ssl.SSLWantReadError:
                self._collect()
            except ssl.SSLError:
                # The alert is not sent. grpcio reports one about its certificate as corrupted data, and our clients
                # look for the reason of a refusal only if the connection is closed.
                self.is_established = False
                self._output.clear()
                raise
            else:
                self.has_ended = True
                break
        return into[:count]

    def encrypt(self, pieces: Sequence[bytes | memoryview]) -> None:
        """Add plain bytes to the output of an established session; small pieces share a record."""
        data = memoryview(b"".join(pieces))
        while data:
            data = data[self._ssl.write(data[:RECORD_BYTES]) :]
            self._collect()

    def close(self) -> None:
        """Announce that this side of an established session sends nothing more."""
        self.is_established = False
        with suppress(ssl.SSLError):  # it would wait for the client's answer
            self._ssl.unwrap()
        self._collect()

    def take_output(self) -> list[bytes]:
        """Return the bytes for the socket, and forget them."""
        output, self._output = self._output, []
        return output

    def _collect(self) -> None:
        if self._outgoing.pending:
            self._output.append(self._outgoing.read())
