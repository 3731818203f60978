"""The data types of the Raft core: log entries, configurations, messages between members, and `Ready`.

Everything here is plain data. Names follow Ratis 2.4.1, whose protocol and log format the members use. Ratis' unsigned
2^64-1 is -1 here (`NO_INDEX`); it is converted at the wire.
"""

from __future__ import annotations

import dataclasses
from enum import Enum
from typing import Final, NamedTuple, NewType

from msgspec import Struct, field

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import Index, Term

PeerId = NewType("PeerId", str)

NO_INDEX: Final = Index(-1)
NO_PEER: Final = PeerId("")
NO_TERM: Final = Term(0)

# The size of an entry without its payload: term, index, client and call id, length and checksum on disk.
ENTRY_OVERHEAD_BYTES: Final = 48


class Role(Enum):
    FOLLOWER = "FOLLOWER"
    PRE_CANDIDATE = "PRE_CANDIDATE"
    CANDIDATE = "CANDIDATE"
    LEADER = "LEADER"


class EntryKind(Enum):
    """The three kinds of log entry; only DATA means something to the state machine."""

    DATA = "DATA"
    CONFIGURATION = "CONFIGURATION"
    METADATA = "METADATA"


class LogPosition(Struct, frozen=True, order=True):
    """The position of an entry: two logs with the same position have the same entries up to it.

    Compares by term first, as the election rule requires.
    """

    term: Term
    index: Index


class Peer(Struct, frozen=True):
    """A member as recorded by all members; compared by the text of its id, never by address."""

    id: PeerId
    address: str
    priority: int = 0

    @classmethod
    def at(cls, address: str) -> Peer:
        """Return the peer whose address is `host:port`; its id is `host_port`, as Ratis peers expect it."""
        host, _, port = address.rpartition(":")
        return cls(PeerId(f"{host}_{port}"), address)


# Not a Struct: `voters` and `members` are derived from the lists.
@dataclasses.dataclass(frozen=True, slots=True)
class Configuration:
    """The voters. While `old_peers` is not empty the change is in its joint phase: both majorities decide.

    voters  every id that has a vote in either half, in the order of the lists, without duplicates; cached, since each
            message uses it several times
    members  the peers of both halves, each once
    """

    peers: tuple[Peer, ...]
    old_peers: tuple[Peer, ...] = ()
    voters: tuple[PeerId, ...] = dataclasses.field(init=False, repr=False, compare=False)
    members: tuple[Peer, ...] = dataclasses.field(init=False, repr=False, compare=False)

    def __post_init__(self) -> None:
        voters = tuple(dict.fromkeys(peer.id for peer in (*self.peers, *self.old_peers)))
        object.__setattr__(self, "voters", voters)
        members = {peer.id: peer for peer in (*self.old_peers, *self.peers)}
        object.__setattr__(self, "members", tuple(members.values()))

    @property
    def is_joint(self) -> bool:
        return bool(self.old_peers)

    def peer(self, id: PeerId) -> Peer | None:  # noqa: A002 - the field's word
        for peer in (*self.peers, *self.old_peers):
            if peer.id == id:
                return peer
        return None

    def lists_before(self, id: PeerId, other: PeerId) -> bool:  # noqa: A002 - the field's word
        """Return whether one voter is listed before another one; False if it is not a voter."""
        return id in self.voters and self.voters.index(id) < self.voters.index(other)

    def name(self, id: PeerId) -> str:  # noqa: A002 - the field's word
        """Return a peer's name for people: its address, or its id if it is not a member."""
        peer = self.peer(id)
        return id if peer is None else peer.address


class Entry(Struct):
    """One slot of the log.

    `data` belongs to DATA, `configuration` to CONFIGURATION, `commit_index` to METADATA. `client_id` (16 bytes) and
    `call_id` identify a DATA entry for the retry caches of Java peers; the driver chooses them, the core passes them
    on.
    """

    term: Term
    index: Index
    kind: EntryKind
    data: bytes = b""
    configuration: Configuration | None = None
    commit_index: Index = NO_INDEX
    client_id: bytes = b""
    call_id: int = 0

    @property
    def position(self) -> LogPosition:
        return LogPosition(self.term, self.index)

    @property
    def size_bytes(self) -> int:
        return len(self.data) + ENTRY_OVERHEAD_BYTES


def within(entries: list[Entry], bytes_max: int) -> list[Entry]:
    """Return the first entries: at least one, then as many as `bytes_max` allows."""
    if len(entries) > 1:
        size_bytes = 0
        for count, entry in enumerate(entries):
            size_bytes += len(entry.data) + ENTRY_OVERHEAD_BYTES
            if count and size_bytes > bytes_max:
                return entries[:count]
    return entries


class HardState(Struct, frozen=True):
    """State that a voter must never lose. (Ratis does not store the commit index here, but in METADATA entries.)

    `is_recovering`: this member lost a part of what it had promised or acknowledged. It grants nothing and never
    campaigns until a leader has admitted it again.
    `is_new`: according to its disk it has never voted or held an entry: a new quorum, or an emptied disk.
    """

    term: Term = NO_TERM
    voted_for: PeerId = NO_PEER
    is_recovering: bool = False
    is_new: bool = False


class AppendResult(Enum):
    SUCCESS = 0
    NOT_LEADER = 1
    INCONSISTENCY = 2


class VoteRequest(Struct, frozen=True):
    """`term` is the term of the election; in a pre-vote it is the candidate's unchanged term.

    `transfer_term` is the token of a leadership transfer: the leader of that term asked the candidate to campaign,
    which releases the voters from their promise to that leader. None in all other elections.
    """

    sender: PeerId
    to: PeerId
    term: Term
    last: LogPosition
    is_pre_vote: bool
    transfer_term: Term | None = None


class VoteReply(Struct, frozen=True):
    """`term` is the voter's own, after it handled the request; `election_term` repeats the request's.

    `should_shutdown`: a leader's committed configuration excludes the candidate, which may stop asking.
    `is_recovering`: the voter grants no vote until a leader admits it; only for reports. `knows_nothing`: it refuses
    because it has no journal, and knows of none: that counts like no reply.
    """

    sender: PeerId
    to: PeerId
    term: Term
    election_term: Term
    is_pre_vote: bool
    granted: bool
    should_shutdown: bool = False
    is_recovering: bool = False
    knows_nothing: bool = False


class AppendRequest(Struct, frozen=True):
    """`previous` is None if the first entry of the log is sent. No entries: a heartbeat.

    `initializing` is Ratis 2.4.1's word and means the opposite: True for voters, False while a new peer catches up.
    `admits_recovery` repeats the number with which a recovering member answers: it has everything, and votes again.
    """

    sender: PeerId
    to: PeerId
    term: Term
    previous: LogPosition | None
    entries: tuple[Entry, ...]
    leader_commit: Index
    call_id: int
    initializing: bool = True
    admits_recovery: int = 0

    @property
    def is_heartbeat(self) -> bool:
        return not self.entries


class AppendReply(Struct, frozen=True):
    """`match_index` is -1 in replies to heartbeats; `next_index` is authoritative if the result is INCONSISTENCY.

    `promise_ticks`: how long after the request the sender grants no vote; 0: it makes no promise (Java). The wire
    carries milliseconds. `recovery` is not 0 while the sender is recovering, with a new number for each recovery.
    `feature_level`: the highest level that the sender supports; it does not concern the core.
    """

    sender: PeerId
    to: PeerId
    term: Term
    result: AppendResult
    next_index: Index
    match_index: Index
    call_id: int
    is_heartbeat: bool
    follower_commit: Index = NO_INDEX
    promise_ticks: int = 0
    recovery: int = 0
    feature_level: int = 0


class StartLeaderElectionRequest(Struct, frozen=True):
    """The leader asks the receiver, whose log must reach `leader_last`, to become leader without a pre-vote."""

    sender: PeerId
    to: PeerId
    leader_last: LogPosition


class StartLeaderElectionReply(Struct, frozen=True):
    """Return whether the receiver campaigns now.

    is_unwilling  it cannot lead at present, and would refuse again; False from Java, which does not report it
    """

    sender: PeerId
    to: PeerId
    accepted: bool
    is_unwilling: bool = False


class InstallSnapshotResult(Enum):
    """Ratis' results; SUCCESS belongs to chunks, which are never sent here."""

    SUCCESS = 0
    NOT_LEADER = 1
    IN_PROGRESS = 2
    ALREADY_INSTALLED = 3
    CONF_MISMATCH = 4
    SNAPSHOT_INSTALLED = 5
    SNAPSHOT_UNAVAILABLE = 6


class InstallSnapshotRequest(Struct, frozen=True):
    """A notification: the leader's log begins at `first_available`; earlier ones are only available as a snapshot.

    `last_configuration` is the leader's newest configuration and the index of its entry.
    """

    sender: PeerId
    to: PeerId
    term: Term
    first_available: LogPosition
    last_configuration: tuple[Index, Configuration]


class InstallSnapshotReply(Struct, frozen=True):
    """`snapshot_index` belongs to SNAPSHOT_INSTALLED and ALREADY_INSTALLED; Ratis does not distinguish 0 from none."""

    sender: PeerId
    to: PeerId
    term: Term
    result: InstallSnapshotResult
    snapshot_index: Index = NO_INDEX
    recovery: int = 0


Message = (
    VoteRequest
    | VoteReply
    | AppendRequest
    | AppendReply
    | StartLeaderElectionRequest
    | StartLeaderElectionReply
    | InstallSnapshotRequest
    | InstallSnapshotReply
)


class ReadAnswer(Struct, frozen=True):
    """The result of a read: it is safe on any state that has applied `index`; None: this member does not lead."""

    context: int
    index: Index | None


class Outcome(Struct, frozen=True):
    """The end of a configuration change or a transfer: `error` is None if it succeeded."""

    context: int
    error: AlluxioError | None = None


class Lease(NamedTuple):
    """No other member leads for `length_ticks` after the driver began the tick `since_tick`.

    The driver records the time of each tick on a clock that continues during suspend, and compares with that clock.
    """

    since_tick: int
    length_ticks: int


class Restore(Struct, frozen=True):
    """The log restarts after `position`, the last entry in the snapshot.

    `configuration` applies from then on, and replaces the last committed one on disk.
    """

    position: LogPosition
    configuration: Configuration


class Ready(Struct):
    """What the driver must do for one step, in this order: persist, then send, then apply.

    hard_state  None if term and vote are unchanged. Fsynced before `messages` leave.
    restore     None, or the replacement of the whole log: first the state of the snapshot, then the empty log after it,
                both durable before `messages` leave.
    truncate_from  None, or the first index that must disappear from the log before `entries` are written.
    entries     Fsynced before `messages` leave. Contiguous; the first one follows the log, as truncated.
    messages    Sent in order for each receiver. Losing any of them is harmless.
    committed   Passed to the state machine in index order, each index once. Never beyond what is fsynced here.
    reads       Answers to `read_index`; released once the state machine has applied their index.
    snapshot_wanted  None, or the first entry that is still available: fetch a snapshot that reaches at least to the one
                before it, then `install_snapshot`, or `snapshot_unavailable`. A later one replaces it.
    outcomes    Ends of configuration changes and transfers.

    Source: `Ready` in etcd-io/raft node.go; differs: the commit index is not part of the hard state (Ratis).
    """

    hard_state: HardState | None = None
    restore: Restore | None = None
    truncate_from: Index | None = None
    entries: list[Entry] = field(default_factory=list)
    messages: list[Message] = field(default_factory=list)
    committed: list[Entry] = field(default_factory=list)
    reads: list[ReadAnswer] = field(default_factory=list)
    snapshot_wanted: LogPosition | None = None
    outcomes: list[Outcome] = field(default_factory=list)

    def __bool__(self) -> bool:
        return bool(
            self.entries
            or self.committed
            or self.messages
            or self.hard_state is not None
            or self.restore is not None
            or self.truncate_from is not None
            or self.reads
            or self.snapshot_wanted is not None
            or self.outcomes
        )
