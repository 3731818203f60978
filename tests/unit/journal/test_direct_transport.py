"""Direct links over real sockets: who gets one, what they carry, and what happens without one."""

from __future__ import annotations

import queue
import socket
import threading
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from cryptography import x509
from tests.support.certificates import Authority, Files
from tests.support.journal.transport_member import HOST, Member, answer_to, append, heartbeat, peer_at
from tests.support.ports import free_port
from tests.support.waiting import wait_until

from pyalluxio.errors import PermissionDenied
from pyalluxio.journal.transport.admission import Admission, SocketPeer
from pyalluxio.journal.transport.direct import handshake
from pyalluxio.journal.transport.direct.direct_transport import DirectTransport
from pyalluxio.journal.transport.direct.links import DIAL_RETRIES, Links, frame
from pyalluxio.journal.transport.options import TransportOptions
from pyalluxio.raft.messages import AppendReply, Message, Peer, PeerId
from pyalluxio.wire.auth.callers import NODE_UNIT, address_of
from pyalluxio.wire.auth.tls import Tls

A, B = PeerId("a"), PeerId("b")


class Direct:
    """A member whose thread serves the sockets, as a driver's does, and answers like a follower."""

    def __init__(self, tls: Tls | None = None, direct_port: int = 0, *, is_secure: bool = False) -> None:
        port = free_port()
        self.peer = peer_at(port)
        self.id = self.peer.id
        self.admission = Admission(lambda: [self.peer.address], has_certificates=tls is not None, is_secure=is_secure)
        self.transport = DirectTransport(
            self.peer, HOST, port, TransportOptions(tls=tls), admission=self.admission, direct_port=direct_port
        )
        self.directly: list[Message] = []
        self.by_grpc: list[Message] = []
        self.is_stopping = False
        self._work: queue.SimpleQueue[Callable[[], None]] = queue.SimpleQueue()
        self.transport.start(self)
        self.thread = threading.Thread(target=self._run, daemon=True)
        self.thread.start()

    def _run(self) -> None:
        while not self.is_stopping:
            for message in self.transport.wait(1.0):
                self.directly.append(message)
                self.send(answer_to(message))
            while not self._work.empty():
                self._work.get()()
        self.transport.stop(5)

    def received(self, message: Message) -> None:
        self.by_grpc.append(message)
        self.send(answer_to(message))

    def unreachable(self, peer: PeerId) -> None: ...

    def streams_closed(self, peer: PeerId) -> None: ...

    def send(self, message: Message | None) -> None:
        if message is not None:
            self._work.put(lambda: self.transport.send([message]))
            self.transport.wake()

    def connect(self, peer: Peer) -> None:
        self._work.put(lambda: self.transport.set_peers([peer]))

    def until_answered(self, request: Message, replies: list[Message]) -> None:
        def is_answered() -> bool:
            self.send(request)
            return answer_to(request) in replies

        wait_until(is_answered, what="the reply")

    def greeted(self, tls: Tls | None = None, secret: bytes = b"", to: str = "") -> socket.socket:
        listener = self.transport._listener
        return handshake.greet(HOST, listener.port, tls, (secret or listener._secret, A, PeerId(to or self.id)))


Start = Callable[..., Direct]


@pytest.fixture
def start(monkeypatch: pytest.MonkeyPatch) -> Iterator[Start]:
    # The simulator tests silent links; here a busy machine must not look like one.
    monkeypatch.setattr("pyalluxio.journal.transport.direct.links.SILENCE_S", 60)
    monkeypatch.setattr(handshake, "TIMEOUT_S", 20)
    members: list[Direct] = []

    def started(*arguments: Any, **options: Any) -> Direct:
        members.append(Direct(*arguments, **options))
        return members[-1]

    yield started
    for member in members:
        member.is_stopping = True
        member.thread.join(30)


def tls_of(files: Files) -> Tls:
    return Tls(str(files.authority), str(files.certificate), str(files.key))


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_appends_use_the_link_and_heartbeats_do_not(start: Start, tmp_path: Path, is_encrypted: bool) -> None:
    """An append that is larger than the sockets' buffers must neither block its sender nor delay a heartbeat."""
    tls = tls_of(Authority(tmp_path).issue("node", HOST)) if is_encrypted else None
    a, b = start(tls), start(tls)
    a.connect(b.peer)
    wait_until(lambda: a.transport.link_count == 1)
    sent = [append(a.id, b.id, number, number, size) for number, size in enumerate((1, 20 << 20, 70_000, 5))]
    for request in sent:
        a.send(request)
    a.until_answered(heartbeat(a.id, b.id, 9), a.by_grpc)
    wait_until(lambda: len(a.directly) == len(sent))
    assert b.directly == sent
    assert a.directly == [answer_to(request) for request in sent]


def test_a_peer_without_links_gets_its_appends_by_grpc(start: Start) -> None:
    """Official masters, and ours of the first release."""
    a, old = start(), Member(answers=True).start()
    try:
        assert handshake.dial(a.id, old.peer, TransportOptions()) is None
        a.connect(old.peer)
        a.until_answered(append(a.id, old.id, 1), a.by_grpc)
    finally:
        old.transport.stop(5)


def test_a_blocked_port_is_reported_and_tried_again(start: Start, caplog: pytest.LogCaptureFixture) -> None:
    """Firewalls of existing clusters let only the journal's port through."""
    a, b = start(), start()
    listener = b.transport._listener
    port, listener.port = listener.port, free_port()
    a.connect(b.peer)
    a.until_answered(append(a.id, b.id, 1), a.by_grpc)
    wait_until(lambda: f"Cannot connect to port {listener.port}" in caplog.text)
    assert a.transport.blocked_peers == [b.peer.address]
    listener.port = port
    a.until_answered(append(a.id, b.id, 2), a.directly)
    assert not a.transport.blocked_peers


def test_a_taken_port_does_not_stop_a_master(start: Start, caplog: pytest.LogCaptureFixture) -> None:
    with socket.create_server((HOST, 0)) as taken:
        a, b = start(), start(direct_port=taken.getsockname()[1])
    assert handshake.PORT in caplog.text
    a.connect(b.peer)
    a.until_answered(append(a.id, b.id, 1), a.by_grpc)


@pytest.mark.skipif(not socket.has_dualstack_ipv6(), reason="this host has no IPv6")
@pytest.mark.parametrize("host", ["127.0.0.1", "::1"])
def test_the_port_for_all_addresses_takes_both_families(host: str, monkeypatch: pytest.MonkeyPatch) -> None:
    """In a Kubernetes with only IPv6, every commit would take the slower way."""
    monkeypatch.setattr(handshake, "TIMEOUT_S", 20)
    accepted: queue.SimpleQueue[socket.socket] = queue.SimpleQueue()
    listener = handshake.Listener(B, None, None, lambda _, connection, __: accepted.put(connection))
    listener.start("0.0.0.0", free_port())
    try:
        with handshake.greet(host, listener.port, None, (listener._secret, A, B)), accepted.get(timeout=30) as link:
            assert address_of(SocketPeer(link).peer()) == host
    finally:
        listener.stop()


def test_callers_need_the_secret_and_the_address_of_a_member(start: Start, monkeypatch: pytest.MonkeyPatch) -> None:
    """A caller that can append to the journal owns the cluster."""
    member = start()
    member.greeted().close()
    with pytest.raises(PermissionDenied, match="Another process"):
        member.greeted(secret=b"guessed")
    with pytest.raises(PermissionDenied, match="but this member is"):
        member.greeted(to="another")
    connect = socket.create_connection
    monkeypatch.setattr(socket, "create_connection", lambda *where: connect(*where, ("127.0.0.2", 0)))
    with pytest.raises(PermissionDenied, match=r"from 127\.0\.0\.2 is refused"):
        member.greeted()


def test_with_tls_callers_need_the_certificate_of_a_member(start: Start, tmp_path: Path) -> None:
    """Users have certificates of the same authority, and may work on a master's host."""
    authority = Authority(tmp_path)
    node = tls_of(authority.issue("node", HOST))
    member = start(node)
    with pytest.raises(PermissionDenied, match="its certificate is for no host"):
        member.greeted(tls_of(authority.issue("alice")))
    for without in (Tls(node.ca), None):
        with pytest.raises(OSError, match=r"(?i)certificate|closed|reset|EOF|pipe"):
            member.greeted(without)


def test_a_revoked_certificate_loses_its_link_and_its_streams(start: Start, tmp_path: Path) -> None:
    """Whoever has stolen a master's key could otherwise write the journal, and so restore the certificate."""
    authority = Authority(tmp_path)
    stolen, own = (authority.issue(name, HOST, unit=NODE_UNIT) for name in ("a", "b"))
    a, b = start(tls_of(stolen), is_secure=True), start(tls_of(own), is_secure=True)
    a.connect(b.peer)
    wait_until(lambda: a.transport.link_count == 1)
    a.until_answered(heartbeat(a.id, b.id, 1), a.by_grpc)

    serial = x509.load_pem_x509_certificate(stolen.certificate.read_bytes()).serial_number
    b.admission.revoked = frozenset({f"{serial:X}"})
    wait_until(lambda: a.transport.link_count == 0, what="the end of the link")
    late = heartbeat(a.id, b.id, 2)
    with pytest.raises(PermissionDenied, match="was revoked"):
        b.greeted(tls_of(stolen))
    b.greeted(tls_of(own)).close()
    for _ in range(3):  # on the open stream, and on those that replace it
        a.send(late)
        b.admission.has_refused = False
        wait_until(lambda: b.admission.has_refused, what="a refused call")

    b.admission.revoked = frozenset()
    assert late not in b.by_grpc
    a.until_answered(heartbeat(a.id, b.id, 3), a.by_grpc)


@pytest.mark.parametrize("was_connected", [True, False])
def test_a_revoked_member_is_sent_nothing_until_it_has_a_new_certificate(
    start: Start, tmp_path: Path, caplog: pytest.LogCaptureFixture, was_connected: bool
) -> None:
    """The journal has the credentials of mounts, also those that replace the ones it has seen."""
    authority = Authority(tmp_path)
    own, revoked = (authority.issue(name, HOST, unit=NODE_UNIT) for name in ("a", "b"))
    a, b = start(tls_of(own), is_secure=True), start(tls_of(revoked), is_secure=True)
    if was_connected:
        a.connect(b.peer)
        a.until_answered(append(a.id, b.id, 1), a.directly)
        a.until_answered(heartbeat(a.id, b.id, 2), a.by_grpc)

    serial = x509.load_pem_x509_certificate(revoked.certificate.read_bytes()).serial_number
    a.admission.revoked = frozenset({f"{serial:X}"})
    a.connect(b.peer)
    late = [append(a.id, b.id, 3), heartbeat(a.id, b.id, 4)]

    def is_refused() -> bool:
        for request in late:
            a.send(request)
        return all(text in caplog.text for text in ("gets no data", "gets no heartbeat"))

    wait_until(is_refused, what="the end of both streams")
    all_sent = threading.Event()
    a._work.put(all_sent.set)
    assert all_sent.wait(30)

    authority.issue("b", HOST, unit=NODE_UNIT)
    a.until_answered(heartbeat(a.id, b.id, 5), a.by_grpc)
    a.until_answered(append(a.id, b.id, 6), a.directly)
    assert not [request for request in late if request in (*b.directly, *b.by_grpc)]


def test_a_renewed_certificate_needs_no_restart(start: Start, tmp_path: Path) -> None:
    authority = Authority(tmp_path)
    node = tls_of(authority.issue("node", HOST))
    member = start(node)
    numbers = set()
    for _ in range(2):
        connection: Any
        with member.greeted(node) as connection:
            numbers.add(connection.getpeercert()["serialNumber"])
        authority.issue("node", HOST)
    assert len(numbers) == 2


# --- the core alone --------------------------------------------------------------------------------------------------


def links() -> Links:
    made = Links(A, frame_bytes_max=1000, unsent_bytes_max=1000)
    made.set_peers([B], 0)
    return made


@pytest.mark.parametrize("data", [frame(b"nonsense"), frame(b"\x90"), b"\x00\x01\x00\x00"])
@pytest.mark.parametrize("is_outgoing", [False, True])
def test_invalid_bytes_end_only_their_link(data: bytes, is_outgoing: bool) -> None:
    """An exception would end the journal's thread, and with it the master."""
    core = links()
    link = core.opened(B, 0, is_outgoing=is_outgoing)
    assert core.received(link, data, 0) == []
    assert core.closed == [link]


def test_a_peer_that_does_not_read_fills_no_memory() -> None:
    core = links()
    link = core.opened(B, 0, is_outgoing=True)
    assert core.route([append(A, B, number) for number in range(100)], 0) == []
    assert len(link.unsent) < 1200
    assert set(core.unreachable) == {B}


def test_a_reply_to_a_heartbeat_returns_by_grpc() -> None:
    core = links()
    core.opened(B, 0, is_outgoing=False)
    reply = answer_to(heartbeat(B, A, 1))
    assert isinstance(reply, AppendReply)
    assert core.route([reply], 0) == [reply]


def test_a_peer_without_links_is_dialled_rarely_until_it_restarts() -> None:
    core, attempts = links(), 0
    for now_s in range(3600):
        for peer in core.tick(now_s):
            attempts += 1
            core.dial_later(peer, now_s)
    assert attempts < 3_600_000 / DIAL_RETRIES.sleep_max_ms + 12
    core.heard_of(B)
    assert core.tick(3599) == [B]
