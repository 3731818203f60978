"""How the first process of a proxy passes connections on. `tests/e2e/s3/test_s3_endpoint.py` has real processes."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from pyalluxio.proxy import receive_buffer
from pyalluxio.proxy.receive_buffer import SEGMENT_BYTES_MAX, SmallSegments
from pyalluxio.proxy.spreading import Inbox, Spreader


@pytest.fixture
def spreader() -> Iterator[Spreader]:
    found = Spreader(socket.create_server(("127.0.0.1", 0)), 2)
    yield found
    found.close()


def client_ports(inbox: Inbox) -> list[int]:
    """Empty an inbox, and return where its connections come from."""
    ports = []
    while connections := list(inbox.connections()):
        for connection in connections:
            with connection:
                ports.append(connection.getpeername()[1])
    return ports


def test_no_connection_is_lost_while_processes_hang(spreader: Spreader) -> None:
    """One that hangs must not hold up the port, and when all do, clients wait as at a busy server."""
    for sender in spreader._senders:
        sender.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1)
    with ExitStack() as on_exit:
        clients = [on_exit.enter_context(socket.create_connection(spreader.listening.getsockname())) for _ in range(60)]
        ports = [client.getsockname()[1] for client in clients]
        assert not spreader.spread()
        served = client_ports(spreader.inboxes[1])
        assert served == ports[1::2][: len(served)]
        for _ in clients:
            spreader.spread()
            served += client_ports(spreader.inboxes[1])
        waiting = client_ports(spreader.inboxes[0])
        assert 0 < len(waiting) < 15 and sorted(served + waiting) == sorted(ports)


async def test_small_segments_last_until_no_process_needs_them(
    spreader: Spreader, monkeypatch: pytest.MonkeyPatch
) -> None:
    """They belong to the port. One process must not end those of another, and a crash must not leave them for good."""

    def is_limited() -> bool:
        return spreader.listening.getsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG) == SEGMENT_BYTES_MAX

    segments: SmallSegments = spreader.inboxes[0].segments
    segments.renew()
    spreader.inboxes[1].segments.lift_when_due()
    assert is_limited()
    monkeypatch.setattr(receive_buffer, "SMALL_SEGMENTS_S", 0.0)
    segments.renew()
    assert is_limited(), "its timer is still that of the first upload, as if the process had crashed"
    spreader.inboxes[1].segments.lift_when_due()
    assert not is_limited()
