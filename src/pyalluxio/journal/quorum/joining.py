"""Joins the quorum: a master asks the leader until its own journal lists it as a member.

The request is Alluxio's `AddQuorumServerRequest`, sent like Ratis' client sends it, so that the leader may be a Java
master. The leader sends the newcomer all entries that it lacks, as a learner, and then gives it a vote; the reply
follows after that.

Rule 1: a member only asks if its journal does not know it: a new disk, formatted or not. A member that was removed does
        not join again by itself; that would undo an administrator's decision.
Rule 2: it asks for as long as necessary. Two newcomers are added one after the other, the leader may change meanwhile,
        and a leader that dies half-way has forgotten the newcomer.
Rule 3: a newcomer that is refused requests its admission as the user that runs it, and asks again. So the properties of
        the other masters need not list it; but its user has to be a superuser.
Rule 4: a master that does not lead replies with the leader; a master only counts as the leader once it has accepted the
        request itself.
"""

from __future__ import annotations

import asyncio
import logging
import uuid
from collections.abc import Awaitable, Callable, Sequence
from typing import Final, Protocol

import grpc
from grpc import aio

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import AlluxioError, RemoteProtocolError
from pyalluxio.journal.status import JournalStatus
from pyalluxio.journal.transport.raft_wire import GROUP_ID
from pyalluxio.journal.transport.ratis_services import CLIENT_SERVICE, REFUSED
from pyalluxio.raft.messages import Peer
from pyalluxio.wire.auth.tls import Tls, connect_async
from pyalluxio.wire.gen import raft_journal_pb2, ratis_pb2
from pyalluxio.wire.gen.common_pb2 import NetAddress

log = logging.getLogger(__name__)

ORDERED: Final = f"/{CLIENT_SERVICE}/ordered"
# As in 2.9. A leader that must send gigabytes first is asked again, and replies that it is busy with that.
ANSWER_TIMEOUT_S: Final = 60.0
RETRY_S: Final = 0.5
LOOK_S: Final = 0.25
# After a refusal, a person has to act: the quorum must be free for other changes meanwhile. The pause doubles.
REFUSED_RETRIES: Final = RetryPolicy.endless(1_000, 8_000).without_jitter()
# An admission succeeds if any master gets it, and a busy leader may miss it. So a refusal is final only after so many.
INVITATIONS_MAX: Final = 3
CONNECT_TIMEOUT_MS: Final = 1000
# Longer chains of redirects are caused by a configuration mistake.
HINTS_MAX: Final = 3


class Newcomer(Protocol):
    """The member that asks; `JournalNode` is one."""

    def status(self) -> JournalStatus: ...
    def join_answered(self, refusal: str | None = "") -> None: ...


class Joining:
    """Asks the masters that may lead, one after the other."""

    def __init__(
        self,
        node: Newcomer,
        own_address: str,
        addresses: Sequence[str],
        tls: Tls | None = None,
        invite: Callable[[], Awaitable[None]] | None = None,
        feature_level: int = 0,
    ) -> None:
        """
        addresses      the journals of all masters, according to the properties
        invite         requests the admission of this master, as the user that runs it. AlluxioError: it is refused.
        feature_level  the highest one that this master supports
        """
        self._node = node
        self._own = Peer.at(own_address)
        self._addresses = [address for address in addresses if address != own_address]
        self._tls = tls
        self._invite = invite
        self._feature_level = feature_level
        self._invitation_count = 0
        self._refusals = 0
        self._client_id = uuid.uuid4().bytes
        self._call_id = 0
        self._last_text = ""

    async def run(self) -> None:
        """Ask until this master is a member."""
        while not self._node.status().was_member:
            wait_s = await self._ask_all()
            await asyncio.sleep(wait_s)

    async def _ask_all(self) -> float:
        """Ask every master once; return after how many seconds to ask again."""
        status = self._node.status()
        leader = status.configuration.peer(status.leader)
        waiting = [] if leader is None or leader.address == self._own.address else [leader.address]
        waiting += [address for address in self._addresses if address not in waiting]
        asked: set[str] = set()
        refusal, is_busy = "", False
        hints = 0
        while waiting:
            address = waiting.pop(0)
            if address in asked:
                continue
            asked.add(address)
            try:
                reply = await self._ask(address)
            except (grpc.RpcError, RemoteProtocolError, TimeoutError) as error:
                text = error.details() if isinstance(error, aio.AioRpcError) else str(error)
                log.debug("%s does not answer this master's request to join: %s", address, text)
                if isinstance(error, aio.AioRpcError) and error.code() is grpc.StatusCode.PERMISSION_DENIED:
                    refusal = f"{address} refuses this master: {text}"
                continue
            kind = reply.WhichOneof("ExceptionDetails")
            if kind == "notLeaderException":
                hint = reply.notLeaderException.suggestedLeader.address
                if hint and hint not in asked and hint != self._own.address and hints < HINTS_MAX:
                    hints += 1
                    waiting.insert(0, hint)
                continue
            if reply.rpcReply.success:
                self._node.join_answered()
                self._log_once(f"The leader {address} has added this master to the quorum.")
                return LOOK_S
            refusal = f"The leader {address} has not added this master yet: {_reason(reply, kind)}"
            is_busy = reply.stateMachineException.exceptionClassName != REFUSED
            break
        return await self._refused(refusal, is_busy=is_busy) if refusal else RETRY_S

    async def _refused(self, refusal: str, *, is_busy: bool) -> float:
        """Request this master's admission; return after how many seconds to ask again. Only a final refusal is logged.

        is_busy  the leader may only be busy with another change
        """
        if self._invite is not None:
            try:
                await self._invite()
            except AlluxioError as error:
                refusal = f"{refusal} Adding it as its own user failed, too: {error}"
            else:
                self._invitation_count += 1
                if self._invitation_count <= INVITATIONS_MAX:
                    # The reply to the next request only follows once the leader has added this master.
                    self._node.join_answered(None)
                    return 0.0
        self._node.join_answered("" if is_busy else refusal)
        self._refusals = 1 if is_busy else self._refusals + 1
        self._log_once(refusal)
        return REFUSED_RETRIES.pause_s(self._refusals)

    async def _ask(self, address: str) -> ratis_pb2.RaftClientReplyProto:
        host, _, port = self._own.address.rpartition(":")
        query = raft_journal_pb2.JournalQueryRequest(
            addQuorumServerRequest=raft_journal_pb2.AddQuorumServerRequest(
                serverAddress=NetAddress(host=host, rpcPort=int(port)), featureLevel=self._feature_level
            )
        )
        self._call_id += 1
        request = ratis_pb2.RaftClientRequestProto(
            rpcRequest=ratis_pb2.RaftRpcRequestProto(
                requestorId=self._client_id,
                replyId=Peer.at(address).id.encode(),
                raftGroupId=ratis_pb2.RaftGroupIdProto(id=GROUP_ID.bytes),
                callId=self._call_id,
                slidingWindowEntry=ratis_pb2.SlidingWindowEntry(seqNum=1, isFirst=True),
            ),
            message=ratis_pb2.ClientMessageEntryProto(content=query.SerializeToString()),
            read=ratis_pb2.ReadRequestTypeProto(),
        )
        options = (
            ("grpc.enable_http_proxy", 0),
            ("grpc.enable_retries", 0),
            ("grpc.min_reconnect_backoff_ms", CONNECT_TIMEOUT_MS),
            ("grpc.use_local_subchannel_pool", 1),
        )
        async with connect_async(address, options, self._tls) as channel:
            call = channel.stream_stream(
                ORDERED,
                request_serializer=ratis_pb2.RaftClientRequestProto.SerializeToString,
                response_deserializer=ratis_pb2.RaftClientReplyProto.FromString,
            )(timeout=ANSWER_TIMEOUT_S)
            await call.write(request)
            reply = await call.read()
            if not isinstance(reply, ratis_pb2.RaftClientReplyProto):
                raise RemoteProtocolError(f"{address} closed the stream without a reply.")
            call.cancel()
            return reply

    def _log_once(self, text: str) -> None:
        """Log a text unless it was the last one logged."""
        if text != self._last_text:
            self._last_text = text
            log.info("%s", text)


def _reason(reply: ratis_pb2.RaftClientReplyProto, kind: str | None) -> str:
    if kind is None:
        return "no reason given"
    return getattr(getattr(reply, kind), "errorMsg", "") or kind
