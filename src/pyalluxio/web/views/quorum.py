"""The quorum as one master sees it: the leader, the lag of the other members, and why there is no leader."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct

from pyalluxio.journal.status import JournalStatus, PeerStatus
from pyalluxio.raft.messages import Role
from pyalluxio.web.sources.other_masters import PeerReports
from pyalluxio.web.views import words


class MemberRow(Struct, frozen=True):
    """One master.

    page       the address of its pages, "" where it is not known
    is_silent  the leader misses it
    journal    `host:port` of its journal, by which it is elected
    may_lead   the leader can hand over to it
    """

    address: str
    page: str
    is_this: bool
    role: str
    is_silent: bool
    lag: str
    last_contact: str
    journal: str
    may_lead: bool


class QuorumView(Struct, frozen=True):
    """`leader` is None without a leader; then `reason` says why, in one line."""

    members: tuple[MemberRow, ...]
    leader: MemberRow | None
    reason: str
    term: str
    leading_for: str

    @property
    def other_leader(self) -> MemberRow | None:
        """The leader, if this master is a standby."""
        return None if self.leader is None or self.leader.is_this else self.leader


def quorum(
    status: JournalStatus,
    own_address: str,
    *,
    now_ms: int,
    rpc_addresses: Mapping[str, str],
    peer_reports: PeerReports,
    silent_after_ms: int,
) -> QuorumView:
    """Return the quorum with its members in the order of their addresses.

    own_address      `host:port` of this member's journal
    rpc_addresses    where clients reach each member, by the address of its journal
    peer_reports     the reports of the other masters
    silent_after_ms  a member counts as silent after this time without contact to the leader; the election timeout
    """
    leads = status.role is Role.LEADER
    # Followers do not talk to each other: only the leader knows how closely each follows, and can miss one.
    has_other_leader = not leads and any(peer.is_leader for peer in status.peers)
    is_current = has_other_leader and peer_reports.term == status.term
    from_leader = peer_reports.followers if is_current else {}

    def row(peer: PeerStatus) -> MemberRow:
        lag, contact_ms = peer.lag, peer.last_contact_ms
        if not peer.is_leader and peer.address in from_leader:
            lag, contact_ms = from_leader[peer.address].lag, from_leader[peer.address].last_contact_ms
        elif has_other_leader and not peer.is_leader:
            contact_ms = None  # this master has last heard from it during an election, which may be days ago
        address = rpc_addresses.get(peer.address, peer.address)
        is_this = peer.address == own_address
        is_missed = contact_ms is None or contact_ms > silent_after_ms
        is_silent = is_missed and not is_this and (leads or peer.address in from_leader)
        return MemberRow(
            address=address,
            page="" if is_this else peer_reports.pages.get(address, ""),
            is_this=is_this,
            role=_role(peer),
            is_silent=is_silent,
            # The leader's own disk may be an entry behind its memory, which does not delay anything.
            lag="0" if peer.is_leader else words.UNKNOWN if lag is None else f"{lag:,}",
            last_contact=words.UNKNOWN if is_this else words.ago(contact_ms),
            journal=peer.address,
            may_lead=leads and not is_this and not is_silent and _role(peer) == "voter",
        )

    members = tuple(row(peer) for peer in sorted(status.peers, key=lambda peer: peer.address))
    since_ms = status.leader_since_ms
    return QuorumView(
        members=members,
        leader=next((member for member in members if member.role == "leader"), None),
        reason=status.no_leader_reason,
        term=f"{status.term:,}",
        leading_for="" if since_ms is None else words.span(now_ms - since_ms),
    )


def _role(peer: PeerStatus) -> str:
    if peer.is_leader:
        return "leader"
    if peer.is_recovering:
        return "recovering"
    return "voter" if peer.votes else "catching up"
