"""Who may speak to the journal's port."""

from __future__ import annotations

import math
import threading
from collections.abc import Iterator
from pathlib import Path

import grpc
import pytest
from cryptography import x509
from tests.support import strangers
from tests.support.certificates import Authority, Files
from tests.support.journal.callers import H1, H2, H3, Caller, Names
from tests.support.journal.transport_member import HOST, Member, answer_to, append, heartbeat
from tests.support.ports import free_port
from tests.support.waiting import wait_until

from pyalluxio.journal.transport.admission import ALLOWED, Admission
from pyalluxio.journal.transport.grpc_transport import GrpcTransport
from pyalluxio.journal.transport.options import TransportOptions, path
from pyalluxio.raft.messages import Message
from pyalluxio.wire.auth.callers import NODE_UNIT, KnownAddresses, address_of
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.server.admission import OF_THIS_PROCESS

JOURNALS = ["h1:19200", "h2:19200", "h3:19200"]


def admits(admission: Admission, address: str, *names: str) -> bool:
    return admission.refusal(Caller(address, names)) is None


def test_members_and_no_one_else(caplog: pytest.LogCaptureFixture) -> None:
    """Any other host could vote a leader out, or append its own entries. The log names each address once."""
    names = Names(h1=H1, h2=f"{H2} fe80::2", h3=H3)
    admission = Admission(lambda: JOURNALS, known=names.known)
    for address in (H1, H2, H3, "fe80::2", "::ffff:10.0.0.3", "127.0.0.1", "::1"):
        assert admits(admission, address), address
    for _ in range(3):
        why = admission.refusal(Caller("10.0.0.9"))
        assert why is not None
        assert "Journal traffic from 10.0.0.9 is refused: none of h1, h2, h3 has that address" in why
        assert ALLOWED in why
    assert not admits(admission, "127.0.0.2")
    assert len(caplog.records) == 2


def test_a_name_service_that_is_down_takes_no_quorum_apart() -> None:
    """Masters connect anew whenever a stream breaks, and names are looked up for that, for years."""
    names = Names(h1=H1, h2=H2, h3=H3)
    admission = Admission(lambda: JOURNALS, known=names.known)
    assert admits(admission, H2)
    names.is_down = True
    for hours in range(1, 5):
        names.now_s = hours * 3600.0
        assert admits(admission, H2)
        assert not admits(admission, "10.0.0.9")


def test_a_member_that_moved_is_let_in_at_once_and_its_old_address_later_not() -> None:
    """A container gets another address at each start, and the old one is soon reused by another host."""
    names = Names(h1=H1, h2=H2, h3=H3)
    admission = Admission(lambda: JOURNALS, known=names.known)
    assert admits(admission, H2)
    names.addresses["h2"] = ["10.0.0.22"]
    names.now_s = 2.0
    assert admits(admission, "10.0.0.22")
    assert admits(admission, H2), "streams of the old process may still end"
    names.now_s = 700.0
    assert not admits(admission, "10.0.0.9")  # looked up again
    assert not admits(admission, H2)


def test_a_dead_name_does_not_hold_up_the_others() -> None:
    """A removed master's name may be looked up for half a minute; elections take a second."""
    names = Names(h2=H2)
    wakes = threading.Event()

    def resolve(host: str) -> list[str]:
        if host == "h1":
            wakes.wait(30)
        return names.resolve(host)

    admission = Admission(lambda: ["h1:19200", "h2:19200"], known=KnownAddresses(resolve))
    try:
        assert admits(admission, H2)
    finally:
        wakes.set()


@pytest.mark.parametrize(
    ("allowed", "address", "does"),
    [
        (["10.1.0.0/16"], "10.1.2.3", True),
        (["10.1.0.0/16"], "10.2.2.3", False),
        (["10.1.2.3"], "10.1.2.3", True),
        (["gateway"], "10.9.9.9", True),
        (["*"], "8.8.8.8", True),
        ([], "10.9.9.9", False),
    ],
)
def test_further_hosts(allowed: list[str], address: str, does: bool) -> None:
    """Behind address translation a master is seen under an address that no name of a master leads to."""
    names = Names(h1=H1, gateway="10.9.9.9")
    assert admits(Admission(lambda: ["h1:19200"], allowed, known=names.known), address) is does


def test_newcomers() -> None:
    """A learner is heard before its name is in any list; who was let in and does not come is forgotten."""
    names = Names(h1=H1, h4="10.0.0.4", h5="10.0.0.5")
    admission = Admission(lambda: ["h1:19200"], known=names.known, clock=lambda: names.now_s)
    admission.set_members(["h1:19200", "h4:19200"])
    assert admits(admission, "10.0.0.4")
    assert admission.may_join("H1:19200")
    assert not admission.may_join("h5:19200")
    assert not admits(admission, "10.0.0.5")
    admission.invite("h5:19200")
    assert admission.may_join("h5:19200")
    assert admits(admission, "10.0.0.5")
    names.now_s = 700.0
    assert not admission.may_join("h5:19200")


def test_a_former_member_is_still_heard() -> None:
    """A host that was down when it was removed returns, asks for votes, and must learn that it is not a member.

    It must not do more: the machine may belong to another user by then.
    """
    names = Names(h1=H1, h4="10.0.0.4")
    admission = Admission(lambda: ["h1:19200"], known=names.known, clock=lambda: names.now_s)
    admission.set_members(["h1:19200", "h4:19200"])
    admission.set_members(["h1:19200"])
    assert not admits(admission, "10.0.0.4"), "the whole state is not for it"
    assert admission.refusal(Caller("10.0.0.4"), former_s=60.0) is None, "a leader that was taken out hands over"
    names.now_s = 61.0
    assert admission.refusal(Caller("10.0.0.4"), former_s=60.0) is not None
    assert admission.refusal(Caller("10.0.0.4"), former_s=math.inf) is None
    assert not admission.may_join("h4:19200")


def test_whoever_is_removed_was_let_in_once() -> None:
    """It would return as an unwanted voter, and count against the majority when it is gone."""
    admission = Admission(lambda: ["h1:19200"], known=Names(h1=H1, h4="10.0.0.4").known)
    admission.invite("H4:19200")
    admission.set_members(["h1:19200", "h4:19200"])
    assert admission.may_join("h4:19200")
    admission.set_members(["h1:19200"])
    assert not admission.may_join("h4:19200")


def test_with_certificates_the_name_in_it_counts() -> None:
    """A user's certificate is signed by the same authority, and makes no master of him, wherever he is."""
    admission = Admission(lambda: JOURNALS, has_certificates=True)
    assert admits(admission, "192.168.7.7", "h2")
    assert not admits(admission, H2)
    assert not admits(admission, H2, "laptop7")


@pytest.mark.parametrize(
    ("peer", "address"), [("ipv4:10.0.0.1:99", "10.0.0.1"), ("ipv6:%5Bfe80::1%25eth0%5D:99", "fe80::1"), ("unix:", "")]
)
def test_how_grpc_names_a_caller(peer: str, address: str) -> None:
    assert address_of(peer) == address


# --- through a real port -------------------------------------------------------------------------------------------


def tls_of(files: Files) -> Tls:
    return Tls(str(files.authority), str(files.certificate), str(files.key))


@pytest.fixture
def members() -> Iterator[list[Member]]:
    made: list[Member] = []
    yield made
    for member in made:
        member.transport.stop(5)


def started(members: list[Member], admission: Admission, tls: Tls | None = None) -> Member:
    port = free_port()
    member = Member(port, answers=True)
    member.transport = GrpcTransport(member.peer, HOST, port, options=TransportOptions(tls=tls), admission=admission)
    members.append(member)
    return member.start()


def vote_of_a_stranger(port: int, credentials: grpc.ChannelCredentials | None = None) -> grpc.StatusCode:
    """Ask for a vote from 127.0.0.2 or, with credentials, over TLS; return how that ended."""
    address = f"{HOST}:{port}"
    if credentials is None:
        channel = grpc.insecure_channel(address, options=[("grpc.use_local_subchannel_pool", 1)])
    else:
        channel = grpc.secure_channel(address, credentials)
    with channel, pytest.raises(grpc.RpcError) as caught:
        channel.unary_unary(path("requestVote"))(b"", timeout=10)
    code = caught.value.code()
    assert isinstance(code, grpc.StatusCode)
    return code


@strangers.needs_root
def test_a_local_quorum_refuses_other_unix_users(members: list[Member], monkeypatch: pytest.MonkeyPatch) -> None:
    """They call from the members' address, and could append any entry to the journal."""
    monkeypatch.setattr(OF_THIS_PROCESS, "is_restricted", True)
    admission = Admission(lambda: [f"{HOST}:1"])
    a, b = started(members, admission), started(members, admission)
    a.transport.set_peers([b.peer])

    def is_answered() -> bool:
        a.transport.send([heartbeat(a.id, b.id, 7)])
        return bool(a.messages)

    wait_until(is_answered, what="an answer to the own user")
    assert strangers.is_refused_by_grpc(b.port, path("requestVote"))


def test_members_hear_each_other_under_tls_and_a_user_is_refused(tmp_path: Path, members: list[Member]) -> None:
    """The journal's port always requires a certificate, and every member has one."""
    authority = Authority(tmp_path)
    node, person = authority.issue("node", HOST), authority.issue("alice")
    admission = Admission(lambda: [f"{HOST}:1"], has_certificates=True)
    a, b = started(members, admission, tls_of(node)), started(members, admission, tls_of(node))
    a.transport.set_peers([b.peer])

    def is_answered() -> bool:
        a.transport.send([heartbeat(a.id, b.id, 7)])
        return bool(a.messages)

    wait_until(is_answered, what="an answer over TLS")
    assert vote_of_a_stranger(b.port) is grpc.StatusCode.UNAVAILABLE
    assert vote_of_a_stranger(b.port, tls_of(person).channel_credentials()) is grpc.StatusCode.PERMISSION_DENIED
    without = Tls(str(person.authority)).channel_credentials()
    assert vote_of_a_stranger(b.port, without) is grpc.StatusCode.UNAVAILABLE


def test_a_master_of_0_6_is_offered_no_second_port(members: list[Member]) -> None:
    """It asks each peer for one, and uses gRPC if the call is unknown. A refusal would be logged as a stranger's."""
    admission = Admission(lambda: [f"{HOST}:1"])
    member = started(members, admission)
    with grpc.insecure_channel(member.peer.address) as channel, pytest.raises(grpc.RpcError) as caught:
        channel.unary_unary("/pyalluxio.DirectAppends/offer")(b"", timeout=10)
    assert caught.value.code() is grpc.StatusCode.UNIMPLEMENTED
    assert not admission.has_refused


def secure_member(members: list[Member], files: Files) -> tuple[Member, Admission]:
    admission = Admission(lambda: [f"{HOST}:1"], has_certificates=True, is_secure=True)
    return started(members, admission, tls_of(files)), admission


def serial_of(files: Files) -> str:
    return f"{x509.load_pem_x509_certificate(files.certificate.read_bytes()).serial_number:X}"


def send_until_answered(sender: Member, request: Message) -> None:
    def is_answered() -> bool:
        sender.transport.send([request])
        return answer_to(request) in sender.messages

    wait_until(is_answered, what="the reply")


def test_a_revoked_certificate_loses_its_streams(tmp_path: Path, members: list[Member]) -> None:
    """A thief of a master's key could otherwise write the journal, and so restore the certificate."""
    authority = Authority(tmp_path)
    stolen, own = (authority.issue(name, HOST, unit=NODE_UNIT) for name in ("a", "b"))
    a, _ = secure_member(members, stolen)
    b, admission = secure_member(members, own)
    a.transport.set_peers([b.peer])
    send_until_answered(a, heartbeat(a.id, b.id, 1))
    send_until_answered(a, append(a.id, b.id, 2))

    admission.revoked = frozenset({serial_of(stolen)})
    late = [heartbeat(a.id, b.id, 3), append(a.id, b.id, 4)]
    for _ in range(3):  # on the open streams, and on those that replace them
        a.transport.send(late)
        admission.has_refused = False
        wait_until(lambda: admission.has_refused, what="a refused call")
    assert not [request for request in late if request in b.messages]

    admission.revoked = frozenset()
    send_until_answered(a, heartbeat(a.id, b.id, 5))


@pytest.mark.parametrize("was_connected", [True, False])
def test_a_revoked_member_is_sent_nothing_until_it_has_a_new_certificate(
    tmp_path: Path, members: list[Member], caplog: pytest.LogCaptureFixture, was_connected: bool
) -> None:
    """The journal has the credentials of mounts, also those that replace the ones it has seen."""
    authority = Authority(tmp_path)
    own, revoked = (authority.issue(name, HOST, unit=NODE_UNIT) for name in ("a", "b"))
    a, admission = secure_member(members, own)
    b, _ = secure_member(members, revoked)
    if was_connected:
        a.transport.set_peers([b.peer])
        send_until_answered(a, append(a.id, b.id, 1))
        send_until_answered(a, heartbeat(a.id, b.id, 2))

    admission.revoked = frozenset({serial_of(revoked)})
    a.transport.set_peers([b.peer])
    late = [append(a.id, b.id, 3), heartbeat(a.id, b.id, 4)]

    def is_refused() -> bool:
        a.transport.send(late)
        return all(text in caplog.text for text in ("gets no data", "gets no heartbeat"))

    wait_until(is_refused, what="the end of both streams")

    authority.issue("b", HOST, unit=NODE_UNIT)
    send_until_answered(a, heartbeat(a.id, b.id, 5))
    send_until_answered(a, append(a.id, b.id, 6))
    assert not [request for request in late if request in b.messages]
