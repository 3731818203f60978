"""One side of a TLS connection, between its socket and HTTP/2 or a direct link. Pure: the owner moves the bytes.

The event loop's own TLS transport does not fit the bounds of a server. It has a buffer of 256 kB for each connection,
hides a connection during its handshake, and hides how many encrypted bytes wait for the socket.

OpenSSL's memory buffers never shrink, so bytes pass through them one record at a time.
"""

from __future__ import annotations

import ssl
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import Final

from pyalluxio.wire.auth.callers import auth_context_of
from pyalluxio.wire.auth.tls import ServerContexts
from pyalluxio.wire.budget import Account, Budget

RECORD_BYTES: Final = 16 << 10
# With its header and its tag.
_SEALED_RECORD_BYTES_MAX = RECORD_BYTES + 256
# Larger pieces are encrypted where they are: copying them would cost more than the short records at their ends.
_JOINED_BYTES_MAX = 4 * RECORD_BYTES
# What a client can make an unfinished handshake hold. A usual one takes 50 kB, but OpenSSL allocates for a message of
# up to 128 kB as soon as it has read its length.
HANDSHAKE_BYTES: Final = 256 << 10


class TlsSession:
    """Decrypts and encrypts the bytes of one connection. The owner sends `take_output()` after every other method.

    is_established  the handshake is complete, and the session has neither failed nor been closed by this side
    has_ended       the other side has announced that it sends nothing more
    auth_context    the names in the other side's verified certificate; empty if it was not asked for one
    handshake       counts the memory of a server's handshake until it is complete
    """

    def __init__(self, context: ssl.SSLContext, server_name: str | None = None) -> None:
        """server_name  makes this the client's side, which demands a certificate for that name or address"""
        self.is_established = self.has_ended = False
        self.auth_context: dict[str, list[bytes]] = {}
        self.handshake: Account | None = None
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._ssl = context.wrap_bio(self._incoming, self._outgoing, server_name is None, server_name)
        self._output: list[bytes] = []
        if server_name is not None:
            with suppress(ssl.SSLWantReadError):
                self._ssl.do_handshake()
            self._collect()

    def decrypt(self, data: memoryview, into: memoryview) -> memoryview:
        """Return the plain bytes that `data` completes, as a view of `into`, which must be `RECORD_BYTES` longer.

        Raises:   ssl.SSLError: the handshake has failed, or a record is damaged.
        """
        count, size, incoming, read = 0, len(data), self._incoming, self._ssl.read
        for end in range(RECORD_BYTES, size + RECORD_BYTES, RECORD_BYTES):
            incoming.write(data[end - RECORD_BYTES : end])
            # A read takes one whole record. If it finds only a part, its error costs a third as much as the decryption.
            # So bytes that may be such a part wait for the rest of `data`.
            waiting_bytes_max = _SEALED_RECORD_BYTES_MAX if end < size else 0
            try:
                if not self.is_established:
                    self._shake_hands()
                while incoming.pending > waiting_bytes_max:
                    more: int = read(RECORD_BYTES, into[count:])  # type: ignore[assignment]  # it has a buffer
                    if not more:
                        self.has_ended = True
                        return into[:count]
                    count += more
            except ssl.SSLWantReadError:
                self._collect()
            except ssl.SSLError:
                # The alert is not sent. grpcio reports one about its certificate as corrupted data, and our clients
                # look for the reason of a refusal only if the connection is closed.
                self.is_established = False
                self._output.clear()
                raise
        self._collect()
        return into[:count]

    def _shake_hands(self) -> None:
        self._ssl.do_handshake()
        self.is_established, self.auth_context = True, auth_context_of(self._ssl.getpeercert())
        self.release()

    def encrypt(self, pieces: Sequence[bytes | memoryview]) -> None:
        """Add plain bytes to the output of an established session; small pieces share a record."""
        small: list[bytes | memoryview] = []
        for piece in pieces:
            if len(piece) <= _JOINED_BYTES_MAX:
                small.append(piece)
            else:
                self._encrypt(b"".join(small))
                self._encrypt(piece)
                small.clear()
        self._encrypt(b"".join(small))

    def _encrypt(self, piece: bytes | memoryview) -> None:
        data, at, size = memoryview(piece), 0, len(piece)
        write, take, add = self._ssl.write, self._outgoing.read, self._output.append
        while at < size:
            at += write(data[at : at + RECORD_BYTES])
            add(take())

    def close(self) -> None:
        """Announce that this side of an established session sends nothing more."""
        self.is_established = False
        with suppress(ssl.SSLError):  # it would wait for the other side's answer
            self._ssl.unwrap()
        self._collect()

    def release(self) -> None:
        """Give the memory of the handshake back to the budget."""
        if self.handshake is not None:
            self.handshake.close()
            self.handshake = None

    def discard(self) -> None:
        """Free all but `auth_context` when the connection is lost; its owner may wait long for the collector."""
        self.release()
        self.is_established = False
        del self._ssl, self._incoming, self._outgoing

    def take_output(self) -> list[bytes]:
        """Return the bytes for the socket, and forget them."""
        output, self._output = self._output, []
        return output

    def _collect(self) -> None:
        if self._outgoing.pending:
            self._output.append(self._outgoing.read())


def accept(contexts: ServerContexts, budget: Budget, drop: Callable[[str], None]) -> TlsSession | None:
    """Return the server's session for a client whose first bytes have arrived; None if there is no memory for it.

    The handshake counts like a call without a login, so it loses its memory to newer ones.

    drop  ends the connection for the given reason. It must forget the session at once: another handshake may get the
          memory in the same step.
    """
    context = contexts.current()
    account = Account(budget, lambda error: drop("its TLS handshake is unfinished, and its memory is needed"))
    if not account.hold_small(HANDSHAKE_BYTES):
        account.close()
        drop("other clients have filled the server's buffers, so there is no memory for its TLS handshake")
        return None
    account.set_anonymous(True)
    session = TlsSession(context)
    session.handshake = account
    return session
