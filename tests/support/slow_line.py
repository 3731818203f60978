"""A line that carries few bytes a second to a server, as between an office and a cloud."""

from __future__ import annotations

import socket
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from urllib.parse import urlsplit

PIECE_BYTES = 16_384
LATE_S = 0.1  # that a busy machine may make up for


@contextmanager
def slow_line(endpoint: str, bytes_per_s: int) -> Iterator[str]:
    """Return an address on this machine that leads to the server at `endpoint`; only requests are slow."""
    server = urlsplit(endpoint)
    ended = threading.Event()
    with socket.socket() as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * PIECE_BYTES)  # else the kernel takes it all
        listener.bind(("127.0.0.1", 0))
        listener.listen()

        def carry(source: socket.socket, target: socket.socket, pause_s: float) -> None:
            due_s = 0.0
            with suppress(OSError):
                while piece := source.recv(PIECE_BYTES):
                    target.sendall(piece)
                    due_s = max(due_s, time.monotonic() - LATE_S) + pause_s * len(piece)
                    ended.wait(max(0.0, due_s - time.monotonic()))  # the time that the line takes
            for end in (source, target):
                with suppress(OSError):
                    end.shutdown(socket.SHUT_RDWR)

        def accept() -> None:
            with suppress(OSError):
                while True:
                    client, _ = listener.accept()
                    upstream = socket.create_connection((server.hostname or "", server.port or 0))
                    for ends in ((client, upstream, 1 / bytes_per_s), (upstream, client, 0.0)):
                        threading.Thread(target=carry, args=ends, daemon=True).start()

        threading.Thread(target=accept, name="slow line", daemon=True).start()
        yield f"http://127.0.0.1:{listener.getsockname()[1]}"
        ended.set()
        with suppress(OSError):
            listener.shutdown(socket.SHUT_RDWR)
