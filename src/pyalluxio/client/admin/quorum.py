"""Administration of the quorum from outside: asking every master for its view, electing, removing.

The calls of official masters suffice to elect and remove; from Python masters the standbys' views come too, so that a
quorum without a leader can be explained.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import Any

from pyalluxio.client.masters.leader import is_unreachable
from pyalluxio.concurrency.retry import is_retryable
from pyalluxio.errors import (
    AlluxioError,
    DeadlineExceeded,
    FailedPrecondition,
    LoginRefused,
    NoLeader,
    NotFound,
    Unreachable,
)
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import journal_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import NetAddress
from pyalluxio.wire.methods import method

SERVICE = "alluxio.grpc.journal.JournalMasterClientService"

# A person waits: a master that does not answer in that time is shown as one that does not.
ANSWER_TIMEOUT_S = 3.0
# Catching up before a vote, or waiting for a slow majority, is part of a change of members.
CHANGE_TIMEOUT_S = 120.0
# An election may be under way just now.
LEADER_WAIT_S = 5.0
POLL_S = 0.05
# Candidates contact every member several times in that time.
HEARD_WITHIN_MS = 5_000
CALLER, VISITOR = "CALLER", "VISITOR"


@dataclass(slots=True)
class QuorumView:
    """What the masters said, by the RPC address that was asked: either a view of the quorum or an error."""

    answers: dict[str, Any] = field(default_factory=dict)
    errors: dict[str, AlluxioError] = field(default_factory=dict)

    @property
    def best(self) -> Any | None:
        """The leader's answer; else that of the newest term, from an intact member if possible; None: no answer."""
        return self.of_leader or max(
            self.answers.values(),
            key=lambda answer: (not _has_forgotten(answer), answer.term, answer.lastIndex),
            default=None,
        )

    @property
    def of_leader(self) -> Any | None:
        """The answer of the master that leads, by its own account, in the newest term."""
        leading = [answer for answer in self.answers.values() if leads(answer)]
        return max(leading, key=lambda answer: answer.term, default=None)

    def said_by(self, address: str) -> Any | None:
        """Return the answer of the member whose journal is at `address`, None when it gave none."""
        return next((answer for answer in self.answers.values() if answer.answeredBy == address), None)

    def asked_of(self, answer: Any) -> str:
        """Return which RPC address gave an answer."""
        return next(address for address, given in self.answers.items() if given is answer)


def leads(answer: Any) -> bool:
    """Return whether the master that gave this answer leads. An official master answers only if it does."""
    if not answer.HasField("answeredBy"):
        return True
    return bool(leader_of(answer) == answer.answeredBy)


def leader_of(answer: Any) -> str:
    """Return `host:port` of the leader's journal, "" when the answering master knows none."""
    return next((address_of(row) for row in answer.serverInfo if row.isLeader), "")


def address_of(row: Any) -> str:
    return f"{row.serverAddress.host}:{row.serverAddress.rpcPort}"


class QuorumAdministration:
    """One connection to each of the masters at `addresses` (`host:port` of their RPC), and to a leader they name."""

    def __init__(
        self, addresses: Sequence[str], options: ChannelOptions, *, clock: Callable[[], float] = time.monotonic
    ) -> None:
        self.addresses = tuple(addresses)
        self._options = options
        self._channels = {address: Channel(address, options) for address in addresses}
        self._clock = clock

    async def close(self) -> None:
        await asyncio.gather(*(channel.close() for channel in self._channels.values()))

    async def view(self, problems_for: str | None = None) -> QuorumView:
        """Ask all masters at once, and then the leader that they name, if it is none of them.

        problems_for  CALLER or VISITOR: the answers include the problems, with the paths that this reader may see
        """
        view = QuorumView()
        options = pb.GetQuorumInfoPOptions(anyMember=True, problemsFor=problems_for)
        request = pb.GetQuorumInfoPRequest(options=options)

        async def ask(address: str) -> None:
            try:
                view.answers[address] = await self._call(address, "GetQuorumInfo", request)
            except AlluxioError as error:
                view.errors[address] = error

        await asyncio.gather(*map(ask, self.addresses))
        best = view.best
        if (
            best is not None
            and not leads(best)
            and best.leaderRpcAddress
            and best.leaderRpcAddress not in self.addresses
        ):
            await self._ask_unlisted(best.leaderRpcAddress, leader_of(best), view, ask)
        return view

    async def _ask_unlisted(
        self, address: str, journal: str, view: QuorumView, ask: Callable[[str], Awaitable[None]]
    ) -> None:
        """Ask the leader whose journal is at `journal`. Any other master there belongs to another cluster."""
        if address not in self._channels:
            for other in [each for each in self._channels if each not in self.addresses]:
                await self._channels.pop(other).close()
            self._channels[address] = Channel(address, self._options)
        await ask(address)
        if address in view.answers and view.answers[address].answeredBy != journal:
            del view.answers[address]

    async def admit(self, address: str) -> None:
        """Let the master whose journal is at `address` ("host:port") join the quorum within the next minutes.

        Raises:   What the masters refuse it with, AccessDenied for one; Unavailable: none answered.
        """
        request = pb.GetQuorumInfoPRequest(options=pb.GetQuorumInfoPOptions(anyMember=True, admits=address))
        results = await asyncio.gather(
            *(self._call(each, "GetQuorumInfo", request) for each in self.addresses), return_exceptions=True
        )
        errors = [each for each in results if isinstance(each, BaseException)]
        if len(errors) < len(results):
            return
        answered = [error for error in errors if not (isinstance(error, AlluxioError) and is_unreachable(error))]
        raise (answered or errors)[0]

    async def remove(self, host: str, port: int) -> None:
        """Take a member out; returns when it is out.

        Raises:   NotFound: no such member.  NoLeader.  The leader's error, if it refuses.
        """
        leader = await self._leader()
        _require_member(leader.answer, f"{host}:{port}")
        request = pb.RemoveQuorumServerPRequest(serverAddress=NetAddress(host=host, rpcPort=port))
        await self._call(leader.address, "RemoveQuorumServer", request, CHANGE_TIMEOUT_S)

    async def elect(self, host: str, port: int, timeout_s: float) -> float:
        """Make a member the leader; return the seconds until it was seen leading.

        Raises:   FailedPrecondition: it leads already, is none of the masters at `addresses`, or the transfer failed;
                  the text has the reason.
                  NotFound: no such member.  NoLeader.  DeadlineExceeded: nothing was decided in `timeout_s`.
        """
        leader = await self._leader()
        target = _require_member(leader.answer, f"{host}:{port}")
        if leader_of(leader.answer).lower() == target.lower():
            raise FailedPrecondition(f"{target} leads already.")
        view = await self.view()
        if not view.errors and view.said_by(target) is None:
            raise FailedPrecondition(
                f"{target} is not one of the masters named here ({', '.join(self.addresses)}). Official "
                "clients and workers with the same list would lose the cluster: add it to their "
                "alluxio.master.embedded.journal.addresses and restart the workers, then elect it."
            )
        began_s = self._clock()
        target_host, _, target_port = target.rpartition(":")
        address = NetAddress(host=target_host, rpcPort=int(target_port))
        request = pb.TransferLeadershipPRequest(serverAddress=address)
        transfer_id = (await self._call(leader.address, "TransferLeadership", request)).transferId
        while self._clock() - began_s < timeout_s:
            await asyncio.sleep(POLL_S)
            message = await self._message(leader.address, transfer_id)
            if message:
                raise FailedPrecondition(message)
            answer = (await self.view()).of_leader
            # A Python master says besides whether it serves already.
            if answer is not None and leader_of(answer).lower() == target.lower() and serves(answer):
                return self._clock() - began_s
        raise DeadlineExceeded(f"The transfer was not confirmed within {timeout_s:g} s; look at `quorum info`.")

    async def _message(self, address: str, transfer_id: str) -> str:
        request = pb.GetTransferLeaderMessagePRequest(transferId=transfer_id)
        try:
            return str((await self._call(address, "GetTransferLeaderMessage", request)).transMsg.msg)
        except AlluxioError as error:
            # The old leader may restart its port on stepping down, or no longer serve this call: the new leader shows
            # the result as well.
            if is_retryable(error):
                return ""
            raise

    async def _leader(self) -> _Leader:
        """Return the leader and its view. NoLeader: none was found for some seconds."""
        ends_s = self._clock() + LEADER_WAIT_S
        while True:
            view = await self.view()
            answer = view.of_leader
            if answer is not None:
                return _Leader(view.asked_of(answer), answer)
            if self._clock() > ends_s or not view.answers:
                raise no_leader(view)
            await asyncio.sleep(POLL_S)

    async def _call(self, address: str, rpc: str, request: Any, timeout_s: float = ANSWER_TIMEOUT_S) -> Any:
        try:
            async with asyncio.timeout(timeout_s):
                return await self._channels[address].unary(method(SERVICE, rpc), request, timeout_s)
        except AlluxioError:
            raise
        except TimeoutError:
            raise Unreachable.at(address, f"no answer within {timeout_s:g} s") from None


@dataclass(frozen=True, slots=True)
class _Leader:
    address: str
    answer: Any


def no_leader(view: QuorumView) -> NoLeader:
    """Return the error that says why there is no leader."""
    is_silent = not view.answers and all(is_unreachable(error) for error in view.errors.values())
    return NoLeader(why_no_leader(view), is_silent)


def is_member(row: Any) -> bool:
    """Return whether a row is a member: a newcomer that is catching up has no vote and is not recovering."""
    return bool(not row.HasField("votes") or row.votes or row.isRecovering)


def is_recovering(row: Any, view: QuorumView) -> bool:
    """Return whether a member has lost its vote. Its own answer has priority: without a leader, only it knows."""
    own = view.said_by(address_of(row))
    rows = [row] if own is None else [each for each in own.serverInfo if address_of(each) == own.answeredBy] or [row]
    return bool(rows[0].isRecovering)


def why_no_master_serves(view: QuorumView) -> str:
    """Return in one line why no master serves: what the leader is doing, else why there is none."""
    leader = view.of_leader
    if leader is None:
        return why_no_leader(view)
    # An official master says neither where its journal is nor more than who leads: itself.
    name = leader_of(leader) or view.asked_of(leader)
    if serves(leader):
        return f"{name} leads and serves, but did not answer this command in time; try again."
    why = str(leader.noLeaderReason) or "it is bringing its state up to date."
    return f"{name} leads, but does not serve yet: {why}"


def why_no_leader(view: QuorumView) -> str:
    """Return in one line why there is no leader: from the members' answers, else the error of each address."""
    best = view.best
    if best is None and (refusals := [error for error in view.errors.values() if isinstance(error, LoginRefused)]):
        return str(refusals[0])
    if best is not None and not leader_of(best) and best.HasField("answeredBy"):
        missing = _missing_votes(view)
        if missing:
            return missing
    if best is not None and best.noLeaderReason:
        return str(best.noLeaderReason)
    if best is not None and leader_of(best) and view.said_by(leader_of(best)) is not None:
        return f"The leader is changing: {best.answeredBy} follows {leader_of(best)}, which does not lead; try again."
    if best is not None and leader_of(best) and not view.errors:
        return f"{best.answeredBy} follows {leader_of(best)}, which is not one of the masters named here: name it, too."
    if best is not None and leader_of(best):
        return f"{best.answeredBy} follows {leader_of(best)}, which did not answer: {_errors(view)}"
    return f"No leading master was found. {_errors(view)}"


def _missing_votes(view: QuorumView) -> str:
    """Return why too few members have a vote, as no single one of them knows; "" when enough have, or none lost its."""
    assert view.best is not None, "a member answered"
    members = [row for row in view.best.serverInfo if is_member(row)]
    recovering = [address_of(row) for row in members if is_recovering(row, view)]
    silent = [address_of(row) for row in members if address_of(row) not in recovering and not _was_heard(row, view)]
    able = [address_of(row) for row in members if address_of(row) not in (*recovering, *silent)]
    needed = len(members) // 2 + 1
    if not recovering or len(able) >= needed:
        return ""
    can = f"only {', '.join(able)}" if able else "none"
    text = (
        f"No leader: of the {len(members)} members {can} can vote, {needed} are needed; {', '.join(recovering)} "
        f"{'is' if len(recovering) == 1 else 'are'} recovering, and cannot vote until a leader has restored their "
        "journal"
    )
    if silent:
        return f"{text}; {', '.join(silent)} {'does' if len(silent) == 1 else 'do'} not answer: start stopped masters."
    return f"{text}. The majority is lost; if no other journal can be saved, use `journal force-quorum`."


def _has_forgotten(answer: Any) -> bool:
    return any(row.isRecovering for row in answer.serverInfo if address_of(row) == answer.answeredBy)


def _was_heard(row: Any, view: QuorumView) -> bool:
    """Return whether a member is alive: it answered, or another one has heard from it within seconds."""
    address = address_of(row)
    if view.said_by(address) is not None:
        return True
    seen = [each for answer in view.answers.values() for each in answer.serverInfo if address_of(each) == address]
    return any(each.HasField("lastContactMs") and each.lastContactMs < HEARD_WITHIN_MS for each in seen)


def _errors(view: QuorumView) -> str:
    return "; ".join(f"{address}: {str(error).removesuffix('.')}" for address, error in sorted(view.errors.items()))


def serves(answer: Any) -> bool:
    """Return whether the master that gave this answer serves clients. An official master answers only if it does."""
    return bool(answer.isServing or not answer.HasField("isServing"))


def _require_member(answer: Any, wanted: str) -> str:
    """Return a member as the quorum spells it."""
    members = [address_of(row) for row in answer.serverInfo]
    for member in members:
        if member.lower() == wanted.lower():
            return member
    raise NotFound(
        f"{wanted} is not part of the quorum, which consists of {', '.join(members)}. Give the address of the "
        "journal, not of the RPC port."
    )
