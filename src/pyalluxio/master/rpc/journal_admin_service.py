"""`JournalMasterClientService`: shows and changes the members and the leader of the quorum.

Official programs call it on the leader only. With the additional option `anyMember`, every member answers
`GetQuorumInfo`, so that a tool can report why there is no leader.

A transfer may take longer than a call: the first call begins it, and a second one requests its result by id. The master
that began it stores its errors under that id; if the transfer succeeded, that master no longer leads.
"""

from __future__ import annotations

import asyncio
import logging
import uuid
from collections.abc import Awaitable, Callable, Mapping, Sequence
from typing import Protocol

from pyalluxio import __version__
from pyalluxio.client.admin.problems import Problem
from pyalluxio.errors import (
    AlluxioError,
    FailedPrecondition,
    InvalidArgument,
    NotFound,
    NotLeader,
    ReconfigurationInProgress,
)
from pyalluxio.journal.status import JournalStatus, PeerStatus
from pyalluxio.master.cluster.takeovers import Leadership
from pyalluxio.raft.messages import Peer, Role
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.gen import journal_master_pb2 as pb
from pyalluxio.wire.gen import problems_pb2
from pyalluxio.wire.gen.common_pb2 import NetAddress
from pyalluxio.wire.server.handlers import Call

log = logging.getLogger(__name__)

SERVICE = "alluxio.grpc.journal.JournalMasterClientService"

# As in 2.9: how long a target that lacks many entries may take to catch up.
TRANSFER_TIMEOUT_S = 30.0
# There is one change at a time; a call waits this long for another one to end.
OTHER_CHANGE_WAIT_S = 10.0
OTHER_CHANGE_POLL_S = 0.02
# The client that began a transfer requests its result within minutes.
TRANSFERS_KEPT_MAX = 64
NORMAL_PRIORITY = 1


class Quorum(Protocol):
    """The administrative functions of the journal; `JournalNode` has them."""

    def status(self) -> JournalStatus: ...
    def transfer_leadership(self, target: str | None, timeout_s: float) -> Awaitable[None]: ...
    def change_members(self, addresses: Sequence[str], *, instead_of: Sequence[str]) -> Awaitable[None]: ...
    def set_priorities(self, priorities: Mapping[str, int]) -> Awaitable[None]: ...


class JournalMasterClientService:
    """`alluxio.grpc.journal.JournalMasterClientService`."""

    def __init__(
        self,
        quorum: Quorum,
        own_address: str,
        is_serving: Callable[[], bool],
        *,
        unavailable_after_ms: int,
        web_port: int = 0,
        leader_rpc_address: Callable[[], str] = str,
        rpc_address: Callable[[str], str] | None = None,
        admit: Callable[[str, str], None] | None = None,
        check_superuser: Callable[[str], None],
        feature_level: Callable[[], int] = int,
        feature_level_outlook: Callable[[], str] = str,
        problems: Callable[[str | None], Awaitable[Sequence[Problem]]] | None = None,
        leaders: Sequence[Leadership] = (),
    ) -> None:
        """Administer `quorum`.

        own_address           `host:port` of this member's journal
        is_serving            whether this master serves clients
        unavailable_after_ms  a member that was silent for this long is shown as unavailable; the election timeout
        web_port              the port of this master's web pages
        leader_rpc_address    the RPC address of another member that leads; "" if none does
        rpc_address           gives that of the member with an id
        admit                 lets the journal at `host:port` join for a user; raises AccessDenied unless allowed. None:
                              this master is the only one with a journal
        check_superuser       raises AccessDenied if a user may not change the members or the leader
        feature_level         the journaled feature level
        feature_level_outlook whether it will rise, and which members prevent it
        problems              those that this master sees, for a user or (None) for a visitor of the pages
        leaders               the recent ones; the caller keeps this list current
        """
        self._quorum = quorum
        self._own_address = own_address
        self._is_serving = is_serving
        self._admit = admit or _alone
        self._check_superuser = check_superuser
        self._unavailable_after_ms = unavailable_after_ms
        self._web_port = web_port
        self._leader_rpc_address = leader_rpc_address
        self._rpc_address = rpc_address
        self._feature_level = feature_level
        self._feature_level_outlook = feature_level_outlook
        self._problems = problems
        self._leaders = leaders
        self._transfers: BoundedMap[str, str] = BoundedMap(TRANSFERS_KEPT_MAX)
        self._transfer: asyncio.Task[None] | None = None

    # --- status -----------------------------------------------------------------------------------------------------

    async def get_quorum_info(self, request: pb.GetQuorumInfoPRequest, call: Call) -> pb.GetQuorumInfoPResponse:
        if request.options.admits:
            self._admit(call.user, request.options.admits)
        problems = None
        if request.options.HasField("problemsFor") and self._problems is not None:
            seen = await self._problems(call.user if request.options.problemsFor == problems_pb2.CALLER else None)
            problems = problems_pb2.ClusterProblems(
                problems=[problems_pb2.ClusterProblem(**problem._asdict()) for problem in seen]
            )
        status = self._quorum.status()
        of_any_member = request.options.anyMember
        if not of_any_member:
            _check_leads(status)
        response = pb.GetQuorumInfoPResponse(
            domain=pb.JournalDomain.MASTER,
            term=status.term,
            answeredBy=self._own_address,
            isServing=self._is_serving(),
            noLeaderReason=" ".join(filter(None, _complaints(status))),
            lastIndex=status.last_index,
            webPort=self._web_port,
            leaderRpcAddress=self._leader_rpc_address(),
            featureLevel=self._feature_level(),
            featureLevelOutlook=self._feature_level_outlook(),
            problems=problems,
            release=__version__,
        )
        for each in self._leaders:
            if each.gap_s is not None and self._rpc_address is not None:
                leader, gap_ms = self._rpc_address(each.leader), int(1000 * each.gap_s)
                response.failovers.add(term=each.term, leader=leader, atMs=each.since_ms, gapMs=gap_ms)
        if status.leader_since_ms is not None:
            response.leaderSinceMs = status.leader_since_ms
        members = {peer.address for peer in status.configuration.peers}
        for peer in sorted(status.peers, key=lambda peer: peer.address):
            # Official programs count the rows, so a newcomer without a vote is left out.
            if of_any_member or peer.address in members:
                response.serverInfo.append(self._row(peer, status))
        return response

    def _row(self, peer: PeerStatus, status: JournalStatus) -> pb.QuorumServerInfo:
        row = pb.QuorumServerInfo(
            serverAddress=_net_address(peer.address),
            isLeader=peer.is_leader,
            priority=peer.priority,
            votes=peer.votes,
            isRecovering=peer.is_recovering,
        )
        if self._rpc_address is not None:
            row.rpcAddress = self._rpc_address(Peer.at(peer.address).id)
        is_own = peer.address == self._own_address
        heard_ms = 0 if is_own else peer.last_contact_ms
        if heard_ms is not None:
            row.lastContactMs = heard_ms
        if peer.match_index is not None:
            row.matchIndex = peer.match_index
        if peer.lag is not None:
            row.lagEntries = peer.lag
        # Followers do not communicate with each other: only the leader knows that one is unavailable.
        if status.role is Role.LEADER or is_own or peer.is_leader:
            is_available = heard_ms is not None and heard_ms <= self._unavailable_after_ms
            states = pb.QuorumServerState
            row.serverState = states.AVAILABLE if is_available else states.UNAVAILABLE
        return row

    async def get_node_state(self, request: pb.GetNodeStatePRequest, call: Call) -> pb.GetNodeStatePResponse:
        return pb.GetNodeStatePResponse(node_state=pb.NodeState.PRIMARY if self._is_serving() else pb.NodeState.STANDBY)

    def _check_leads_for(self, call: Call) -> None:
        """Refuse a change of the quorum unless this master leads, and so can check that the user is a superuser."""
        _check_leads(self._quorum.status())
        self._check_superuser(call.user)

    # --- changing the members ---------------------------------------------------------------------------------------

    async def remove_quorum_server(
        self, request: pb.RemoveQuorumServerPRequest, call: Call
    ) -> pb.RemoveQuorumServerPResponse:
        """Remove a member; return once the smaller quorum is in force.

        Raises:   NotFound: no such member.  FailedPrecondition: it is the only one, or another change is in progress.
                  AccessDenied, unlike 2.9: the user is not a superuser.
        """
        self._check_leads_for(call)
        loop = asyncio.get_running_loop()
        ends_at = loop.time() + OTHER_CHANGE_WAIT_S
        target = ""
        while True:
            # Read again each time: the other change may have added a member, or removed this one.
            status = self._quorum.status()
            _check_leads(status)
            if target and target not in _addresses(status):
                break
            target = _member(status, request.serverAddress)
            rest = [address for address in _addresses(status) if address != target]
            if not rest:
                raise FailedPrecondition(f"{target} is the only member: without it there is no journal.")
            try:
                await self._quorum.change_members(rest, instead_of=_addresses(status))
                break
            except ReconfigurationInProgress:
                # A newcomer that cannot be added retries continuously; this change can begin between two attempts.
                if loop.time() >= ends_at:
                    raise
                await asyncio.sleep(OTHER_CHANGE_POLL_S)
        log.info("%s was removed from the quorum; it consists of %s.", target, ", ".join(rest))
        return pb.RemoveQuorumServerPResponse()

    async def reset_priorities(self, request: pb.ResetPrioritiesPRequest, call: Call) -> pb.ResetPrioritiesPResponse:
        """Give all members priority 1, as 2.9 does at the end of an official `elect`; they start with 0 there, too."""
        self._check_leads_for(call)
        status = self._quorum.status()
        if any(peer.priority != NORMAL_PRIORITY for peer in status.configuration.peers):
            await self._quorum.set_priorities(dict.fromkeys(_addresses(status), NORMAL_PRIORITY))
        return pb.ResetPrioritiesPResponse()

    # --- handing the leadership over --------------------------------------------------------------------------------

    async def transfer_leadership(
        self, request: pb.TransferLeadershipPRequest, call: Call
    ) -> pb.TransferLeadershipPResponse:
        """Begin a transfer; the client requests its error, if any, by the id."""
        self._check_leads_for(call)
        status = self._quorum.status()
        transfer_id = str(uuid.uuid4())
        try:
            target = self._check_transfer(status, request.serverAddress)
        except AlluxioError as error:
            self._transfers[transfer_id] = str(error)
        else:
            self._transfers[transfer_id] = ""
            self._transfer = asyncio.create_task(self._hand_over(transfer_id, target))
        return pb.TransferLeadershipPResponse(transferId=transfer_id)

    def _check_transfer(self, status: JournalStatus, address: NetAddress) -> str:
        if self._transfer is not None and not self._transfer.done():
            raise FailedPrecondition("This master is already transferring the leadership; wait until it is done.")
        if not self._is_serving():
            raise FailedPrecondition("This master is still gaining primacy; try again when it serves.")
        target = _member(status, address)
        if target == self._own_address:
            raise FailedPrecondition(f"{target} leads already.")
        return target

    async def _hand_over(self, transfer_id: str, target: str) -> None:
        try:
            await self._quorum.transfer_leadership(target, TRANSFER_TIMEOUT_S)
            log.info("The leadership was transferred to %s.", target)
        except AlluxioError as error:
            log.warning("The leadership was not transferred to %s: %s", target, error)
            self._transfers[transfer_id] = str(error) or type(error).__name__

    async def get_transfer_leader_message(
        self, request: pb.GetTransferLeaderMessagePRequest, call: Call
    ) -> pb.GetTransferLeaderMessagePResponse:
        """Return why a transfer failed; empty if it has not, or if the id is from another master."""
        message = pb.TransferLeaderMessage(msg=self._transfers.get(request.transferId, ""))
        return pb.GetTransferLeaderMessagePResponse(transMsg=message)


def _alone(user: str, address: str) -> None:
    raise FailedPrecondition(
        f"This master is the only one with a journal, so {address} cannot join it: list both in "
        "alluxio.master.embedded.journal.addresses, and restart this one first."
    )


def _complaints(status: JournalStatus) -> tuple[str, ...]:
    full = "The disk of its journal is full, or nearly: free space there." if status.is_disk_full else ""
    return status.no_leader_reason, status.state_failure or status.state_full, full


def _check_leads(status: JournalStatus) -> None:
    if status.role is not Role.LEADER:
        raise NotLeader("Quorum operations are only supported on Raft leader")


def _addresses(status: JournalStatus) -> list[str]:
    return [peer.address for peer in status.configuration.peers]


def _member(status: JournalStatus, address: NetAddress) -> str:
    """Return a member's address as written in the quorum. NotFound: there is no such member."""
    if not address.host or not address.rpcPort:
        raise InvalidArgument("The request has no address: set the host and journal port of a member.")
    wanted = f"{address.host}:{address.rpcPort}"
    members = _addresses(status)
    for member in members:
        if member.lower() == wanted.lower():
            return member
    raise NotFound(
        f"{wanted} is not part of the quorum, which consists of {', '.join(members)}. Addresses are those of the "
        "journal, not of the RPC port."
    )


def _net_address(address: str) -> NetAddress:
    host, _, port = address.rpartition(":")
    return NetAddress(host=host, rpcPort=int(port))
