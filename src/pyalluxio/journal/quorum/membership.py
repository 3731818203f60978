"""Tracks whether a member belongs to the quorum, belonged to it, or is joining it; and detects foreign leaders.

The log contains every list of members. If a member was removed, its log ends with a list without it, so it knows at
every start that it has to stop. A newcomer receives the same log from the beginning, and may be in lists from before it
was removed: these do not count until a leader treats it as a voter.
"""

from __future__ import annotations

import logging
from collections.abc import Mapping, Sequence, Set

from msgspec.structs import replace

from pyalluxio.errors import NotFound, ReconfigurationInProgress
from pyalluxio.journal.disk.disk import Disk
from pyalluxio.raft.core import Core
from pyalluxio.raft.messages import NO_INDEX, AppendRequest, InstallSnapshotRequest, Message, Peer, PeerId, Role

log = logging.getLogger(__name__)

# How many foreign leaders are logged.
FOREIGN_MAX = 16


class Membership:
    """What one member knows about its own membership; belongs to the driver's thread.

    was_member  the journal knows this member as one of the quorum, now or earlier
    introduced  members named by known ones, in addition to those in the properties and the journal
    """

    def __init__(self, core: Core, disk: Disk, *, was_member: bool) -> None:
        self.was_member = was_member
        self.introduced: set[PeerId] = set()
        self._core = core
        self._disk = disk
        self._is_treated_as_voter = False
        self._foreign: set[PeerId] = set()

    def look(self) -> bool:
        """Return `was_member`, after checking the current log."""
        core = self._core
        if not self.was_member and core.is_member and (self._is_treated_as_voter or core.role is Role.LEADER):
            self.was_member = True
            self._disk.end_joining()
        return self.was_member

    def takes(self, message: Message) -> bool:
        """Return whether this member should process a message, and record what it shows about its membership."""
        if self.was_member:
            return True
        if self._is_foreign(message):
            return False
        if isinstance(message, AppendRequest) and message.term >= self._core.term:
            self._is_treated_as_voter = message.initializing
        return True

    def _is_foreign(self, message: Message) -> bool:
        """Return whether an unknown leader claims this member while its journal is empty.

        A new cluster may use the address of a member that another cluster still waits for.
        """
        core = self._core
        if not isinstance(message, AppendRequest | InstallSnapshotRequest) or core.log.last_index != NO_INDEX:
            return False
        voters = core.configuration.voters
        if not voters or message.sender in voters or message.sender in self.introduced:
            return False
        if message.sender not in self._foreign and len(self._foreign) < FOREIGN_MAX:
            self._foreign.add(message.sender)
            log.warning(
                "%s considers this master a member of its quorum, but alluxio.master.embedded.journal.addresses here "
                "does not list it. It is ignored: list it, or remove this address from that quorum.",
                message.sender,
            )
        return True


def check_unchanged(present: Sequence[Peer], expected: Set[str]) -> None:
    """Raise ReconfigurationInProgress unless the members have exactly the `expected` addresses."""
    addresses = [peer.address for peer in present]
    if {*addresses} != expected:
        raise ReconfigurationInProgress(f"The members have just changed to {', '.join(addresses)}; try again.")


def members_at(present: Sequence[Peer], addresses: Sequence[str]) -> tuple[Peer, ...]:
    """Return a member for each address, `host:port`; existing members are not changed."""
    known = {peer.address: peer for peer in present}
    # A newcomer with a lower priority could not win an election: the other members would not vote for it.
    priority = min((peer.priority for peer in known.values()), default=0)
    return tuple(known.get(address) or replace(Peer.at(address), priority=priority) for address in addresses)


def with_priorities(present: Sequence[Peer], priorities: Mapping[str, int]) -> tuple[Peer, ...]:
    """Return the same members with other priorities, given by address.

    Raises:   NotFound: an address is not that of a member.
    """
    unknown = sorted(set(priorities) - {peer.address for peer in present})
    if unknown:
        members = ", ".join(peer.address for peer in present)
        raise NotFound(f"{', '.join(unknown)} is not a member of the quorum: {members}.")
    return tuple(Peer(peer.id, peer.address, priorities.get(peer.address, peer.priority)) for peer in present)
