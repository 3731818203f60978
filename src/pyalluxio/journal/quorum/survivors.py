"""Finds the live members of a quorum.

A member that was stopped for a while only knows the quorum of that time. Every member that answers is asked for the
members that it knows, those are asked as well, and so on: this finds the newest quorum if there is a chain of known
addresses that answer.
"""

from __future__ import annotations

import socket
import uuid
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor

import grpc
from google.protobuf.message import DecodeError
from msgspec import Struct, field

from pyalluxio.journal.transport.raft_wire import GROUP_ID
from pyalluxio.journal.transport.ratis_services import ADMIN_SERVICE
from pyalluxio.wire.auth.tls import Tls, connect
from pyalluxio.wire.gen import ratis_pb2

ANSWER_TIMEOUT_S = 2.0
ASKED_AT_ONCE_MAX = 32


class Answer(Struct, frozen=True):
    """The reply of a live master.

    address   `host:port` of its journal, or of its RPC port if that is all that is known
    members   the quorum that it knows; empty if it listens, but did not answer the request
    leader    the leader that it knows, "" if none
    has_vote  False for one that cannot vote now: it is recovering, or the disk of its journal is full
    """

    address: str
    members: tuple[str, ...] = ()
    leader: str = ""
    has_vote: bool = True


Ask = Callable[[str], Answer | None]
AskOthers = Callable[[], Sequence[Answer]]


def ask_journal(address: str, tls: Tls | None = None) -> Answer | None:
    """Ask the journal's port at `host:port`; None if no process listens there."""
    host, _, port = address.rpartition(":")
    try:
        socket.create_connection((host, int(port)), ANSWER_TIMEOUT_S).close()
    except OSError:
        return None
    group = ratis_pb2.RaftGroupIdProto(id=GROUP_ID.bytes)
    header = ratis_pb2.RaftRpcRequestProto(requestorId=uuid.uuid4().bytes, raftGroupId=group)
    request = ratis_pb2.GroupInfoRequestProto(rpcRequest=header, groupId=group)
    options = (("grpc.enable_http_proxy", 0), ("grpc.enable_retries", 0), ("grpc.use_local_subchannel_pool", 1))
    try:
        with connect(address, options, tls) as channel:
            call = channel.unary_unary(
                f"/{ADMIN_SERVICE}/groupInfo",
                request_serializer=ratis_pb2.GroupInfoRequestProto.SerializeToString,
                response_deserializer=ratis_pb2.GroupInfoReplyProto.FromString,
            )
            return _answer_of(address, call(request, timeout=ANSWER_TIMEOUT_S))
    except (grpc.RpcError, DecodeError):
        # A process is listening: it may be starting, hanging, or not be a member.
        return Answer(address)


def _answer_of(address: str, reply: ratis_pb2.GroupInfoReplyProto) -> Answer:
    role = reply.role
    leader = role.followerInfo.leaderInfo.id.address
    if role.role == ratis_pb2.RaftPeerRole.LEADER:
        leader = role.self.address or address
    members = tuple(peer.address for peer in reply.group.peers)
    return Answer(address, members, leader, has_vote=reply.isRaftStorageHealthy)


class Witnesses(Struct, frozen=True):
    """Sources of answers besides the members that the journal knows.

    listed       the journals that the properties list
    ask          asks one of them
    ask_others   asks ports other than those of journals
    """

    listed: tuple[str, ...] = ()
    ask: Ask = ask_journal
    ask_others: AskOthers = field(default=tuple)


class Survey(Struct, frozen=True):
    """The masters that were asked, and the answers."""

    asked: tuple[str, ...]
    answers: tuple[Answer, ...]


def survey(own_address: str, known: Iterable[str], witnesses: Witnesses) -> Survey:
    """Ask all masters except `own_address`: the known ones, and those that they name."""
    answers = {answer.address: answer for answer in witnesses.ask_others() if answer.address != own_address}
    asked: dict[str, None] = {}
    waiting = [*known, *witnesses.listed, *_heard(answers.values())]
    while waiting := [each for each in dict.fromkeys(waiting) if each != own_address and each not in asked]:
        asked |= dict.fromkeys(waiting)
        with ThreadPoolExecutor(max_workers=min(len(waiting), ASKED_AT_ONCE_MAX)) as pool:
            heard = [answer for answer in pool.map(witnesses.ask, waiting) if answer is not None]
        # An answer of a journal contains as much as one of the same master's RPC port.
        answers |= {answer.address: answer for answer in heard if answer.members or answer.address not in answers}
        waiting = _heard(heard)
    return Survey(tuple(asked), tuple(answers.values()))


def _heard(answers: Iterable[Answer]) -> list[str]:
    return [address for answer in answers for address in (*answer.members, answer.leader) if address]
