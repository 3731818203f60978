"""Raft without I/O: messages, ticks and proposals in; a `Ready` out that says what to persist, send and apply.

Rule 1: term, vote and role change in this file only. State that exists only while a member leads is in `leading.py`,
        following a leader's log in `following.py`; the concepts behind them have files of their own.
Rule 2: a *recovering* member lost a part of what it promised or acknowledged (an emptied or damaged disk). It grants
        nothing and never campaigns until a leader admits it. This is part of its hard state.
Rule 3: the driver calls `ready`, does what it says in its order, and calls `advance`; nothing is stepped in between.
Rule 4: no clock and no global randomness: time is `tick`, election timeouts come from the given random source.
Rule 5: the kinds of entries are Ratis 2.4.1's. A leader's first entry repeats the configuration; commit indexes are
        stored as metadata entries, which are written along with the next proposals instead of separately. A
        configuration counts as soon as it is in the log, and is rolled back when its entry is truncated.
Rule 6: a voter that accepted an append within the promise, or has just started, grants no vote, in any term.
Rule 7: a *new* member has never voted and never held an entry. Before it takes part, it makes sure that there is no
        history that it should remember; see `newcomer.py`.

    FOLLOWER ──(timeout)──> PRE_CANDIDATE ──(majority would)──> CANDIDATE ──(majority did)──> LEADER
        ^  └──────────────(StartLeaderElection)─────────────────────^  │                          │
        └──(refused, newer term, a leader's append, no quorum for an election timeout, excluded)──┘

A quorum of one skips all waiting: its first tick makes it leader.

Source: D. Ongaro, "Consensus: Bridging Theory and Practice", chapters 3, 4, 6.4, 9.6; Ratis 2.4.1 for entry kinds, vote
        rules, priorities, membership and transfer. Differs from Ratis: a candidate whose election times out begins
        again with a pre-vote, so that its term does not rise while it is isolated.
"""

from __future__ import annotations

import random
from collections.abc import Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

from pyalluxio import errors
from pyalluxio.ids import Index, Term
from pyalluxio.raft.confchange import Configurations
from pyalluxio.raft.following import Follower
from pyalluxio.raft.leading import Leadership
from pyalluxio.raft.lease import Promise
from pyalluxio.raft.log import RaftLog, Storage
from pyalluxio.raft.messages import (
    NO_INDEX,
    NO_PEER,
    AppendReply,
    AppendRequest,
    Configuration,
    HardState,
    InstallSnapshotReply,
    InstallSnapshotRequest,
    Lease,
    LogPosition,
    Message,
    Outcome,
    Peer,
    PeerId,
    ReadAnswer,
    Ready,
    Role,
    StartLeaderElectionReply,
    StartLeaderElectionRequest,
    VoteReply,
    VoteRequest,
)
from pyalluxio.raft.newcomer import (
    continues_history,
    knows_history,
    newcomer_result,
    replaces_history,
    shows_no_history,
)
from pyalluxio.raft.options import CoreOptions
from pyalluxio.raft.progress import Progress
from pyalluxio.raft.quorum import VoteResult, vote_result
from pyalluxio.raft.state import MemberState
from pyalluxio.raft.transfer import Transfer, able_target

__all__ = ["Core", "CoreOptions", "Proposal"]


class Proposal(NamedTuple):
    """A proposed state machine entry; the ids are for the retry caches of Java peers and unique to each entry."""

    data: bytes
    client_id: bytes = b""
    call_id: int = 0


class Core:
    """One member's Raft state. Not thread-safe: one driver owns it."""

    def __init__(
        self,
        id: PeerId,  # noqa: A002 - the field's word
        storage: Storage,
        *,
        hard_state: HardState,
        initial_configuration: Configuration,
        applied_index: Index,
        options: CoreOptions,
        rng: random.Random,
    ) -> None:
        """Start as a follower with the log in the storage.

        initial_configuration  counts until the log holds a configuration entry
        applied_index          the state machine has everything up to here, so all of it is committed
        """
        self.id = id
        self.log = RaftLog(storage, applied_index)
        self._state = MemberState(
            id,
            options,
            self.log,
            Configurations(initial_configuration, storage.configurations()),
            hard_state.term,
            hard_state.voted_for,
            hard_state.is_recovering,
            hard_state.is_new,
        )
        self.role = Role.FOLLOWER
        self.leader = NO_PEER
        self.is_removed = False
        self._is_willing = self._takes_over = True
        self._leading: Leadership | None = None
        self._transfer: Transfer | None = None
        self._following = Follower(self._state, rng)
        self._rng = rng
        self._persisted = hard_state
        self._votes: dict[PeerId, bool] = {}
        self._unreachable: set[PeerId] = set()
        self._transfer_term: Term | None = None
        self._pending_ready: Ready | None = None
        self._promise = Promise(hard_state.term)
        self._heard_at: int | None = None
        self._is_leader_lost = False
        self._lost_leader = NO_PEER
        self._lost_rounds = 0
        self._asked_before: set[PeerId] = set()
        self._deferred_to = NO_PEER
        self._defer_until = 0
        self._election_at = 0
        self._restart_election_timer()

    # --- status, for reports ---------------------------------------------------------------------------------------

    @property
    def term(self) -> Term:
        return self._state.term

    @property
    def voted_for(self) -> PeerId:
        return self._state.voted_for

    @property
    def configuration(self) -> Configuration:
        """The current configuration: the newest one in the log, committed or not."""
        return self._state.configurations.newest

    @property
    def commit_index(self) -> Index:
        return self._state.log.commit_index

    @property
    def is_member(self) -> bool:
        """Whether an entry of the log names this member as a voter; the initial configuration does not count."""
        configurations = self._state.configurations
        return configurations.newest_index != NO_INDEX and self.id in configurations.newest.voters

    @property
    def is_recovering(self) -> bool:
        """Return whether this member lost a part of its log or its votes, and has not been admitted again."""
        return self._state.is_recovering

    @property
    def is_alone(self) -> bool:
        """Return whether this member is the whole quorum: then no time matters and no message is sent."""
        return self._state.configurations.newest.voters == (self.id,) and not self.progress

    @property
    def progress(self) -> Mapping[PeerId, Progress]:
        """A leader's view of its peers; empty for other roles. For reports; do not change it."""
        return MappingProxyType(self._leading.progress if self._leading is not None else {})

    @property
    def peers(self) -> tuple[Peer, ...]:
        """The peers that a driver has to connect to: all members, including this one, and those being added."""
        members = self._state.configurations.newest.members
        if self._leading is None or self._leading.change is None:
            return members
        return tuple({peer.id: peer for peer in (*members, *self._leading.staged_peers)}.values())

    @property
    def quorum_heard_tick(self) -> int | None:
        """The newest tick since which a majority has answered this leader, or its first one; None: not leading."""
        return self._leading.quorum_heard_tick if self._leading is not None else None

    @property
    def is_new(self) -> bool:
        """Return whether this member has never voted and never held an entry."""
        return self._state.is_new

    @property
    def term_first_index(self) -> Index | None:
        """The index of the first entry of a leader's own term; None for other roles."""
        return self._leading.term_first_index if self._leading is not None else None

    @property
    def lease(self) -> Lease | None:
        """The leader's lease, None without one. Valid for reads at the commit index until it expires or is None."""
        return self._leading.lease if self._leading is not None else None

    @property
    def tick_count(self) -> int:
        """The current tick, the unit of `Lease.since_tick`."""
        return self._state.now

    @property
    def purgeable_index(self) -> Index:
        """The last index that Raft itself no longer needs on disk."""
        return self.log.handed_index

    # --- input -----------------------------------------------------------------------------------------------------

    def tick(self) -> None:
        """Let one unit of time pass."""
        self._check_no_ready_pending()
        self._state.now += 1
        if self._leading is not None:
            if not self._leading.tick():
                self._become_follower(self.term)
        elif self.is_recovering or self.is_removed or not self._is_willing:
            if self._state.now >= self._election_at:
                # It does not campaign, but must stop referring clients to a dead leader.
                self._become_follower(self.term)
                if not self.is_removed and all(peer.id != self.id for peer in self.configuration.peers):
                    # A member that was removed learns it only from the refusal of a vote.
                    self._ask_for_votes(is_pre_vote=True)
        elif self.is_alone:
            # The last of several members may still be bound to the leader that made it the only one.
            if self._heard_at is None or not self._promise.binds(self._state.now, self._state.options.promise_ticks):
                self._become_candidate()
        elif self._state.now >= self._election_at:
            self._election_timed_out()
        self._settle_transfer()

    def step(self, message: Message) -> None:
        """Handle a message from a peer. Messages may be lost, late, repeated and out of order."""
        self._check_no_ready_pending()
        assert message.to == self.id, f"{message} is not for {self.id}"
        if isinstance(message, AppendRequest):
            self._on_append_request(message)
        elif isinstance(message, (AppendReply, InstallSnapshotReply)):
            self._on_reply(message)
        elif isinstance(message, VoteRequest):
            self._on_vote_request(message)
        elif isinstance(message, VoteReply):
            self._on_vote_reply(message)
        elif isinstance(message, StartLeaderElectionRequest):
            self._on_start_leader_election(message)
        elif isinstance(message, StartLeaderElectionReply):
            if self._leading is not None and message.is_unwilling:
                self._leading.on_unwilling(message.sender)
        elif isinstance(message, InstallSnapshotRequest):
            self._on_install_snapshot_request(message)
        self._leave_if_excluded()
        self._settle_transfer()

    def propose(self, proposals: Sequence[Proposal]) -> LogPosition:
        """Append state machine entries; return the position of the first; the rest follow without a gap.

        Raises:  NotLeader: nothing was appended; this member does not lead, or is handing the leadership over.
        """
        assert proposals
        return self._leadership().append_data(proposals)

    def read_index(self, context: int) -> None:
        """Ask for the index that makes a read linearizable; `Ready.reads` answers with the same `context`."""
        self._check_no_ready_pending()
        if self._leading is not None:
            self._leading.read_index(context)
        else:
            self._state.reads.append(ReadAnswer(context, None))

    def change_configuration(self, context: int, peers: Sequence[Peer]) -> None:
        """Make `peers` the members, or change their priorities; `Ready.outcomes` reports the result with `context`.

        Raises:  NotLeader; InvalidArgument: an empty list, or a member twice; FailedPrecondition: a transfer is in
                 progress; ReconfigurationInProgress: another change is, or the last one is not committed yet.
        """
        self._leadership().change_configuration(context, tuple(peers))

    def transfer_leadership(self, context: int, target: PeerId | None, timeout_ticks: int) -> None:
        """Hand the leadership to a voter, None: to the best one. `Ready.outcomes` reports the result with `context`.

        Raises:  NotLeader; NotFound: no such voter; FailedPrecondition: another transfer is in progress, the voter does
                 not answer or is recovering, or no voter can take over; ReconfigurationInProgress.
        """
        leading = self._leadership()
        if self._transfer is not None or leading.transfer is not None:
            raise errors.FailedPrecondition("Another transfer of the leadership is under way; try again.")
        if target == self.id:
            self._state.outcomes.append(Outcome(context))
            return
        heard_since = self._state.now - self._state.options.election_timeout_min_ticks // 2
        target = able_target(self.configuration, self.id, target, leading.progress, heard_since)
        transfer = Transfer(context, target, self.term, self._state.now + timeout_ticks)
        leading.begin_transfer(transfer)
        self._transfer = transfer

    def step_down(self) -> None:
        """Stop leading without a successor, or stop campaigning; the term stays."""
        self._check_no_ready_pending()
        if self.role is not Role.FOLLOWER:
            self._become_follower(self.term)
            self._settle_transfer()

    def set_willing(self, is_willing: bool, *, takes_over: bool = True) -> None:
        """Set whether this member may campaign, and whether it `takes_over` from a live leader. It always votes."""
        self._check_no_ready_pending()
        self._takes_over = is_willing and takes_over
        if is_willing and not self._is_willing:
            self._restart_election_timer()
        self._is_willing = is_willing
        if not is_willing and self.role in (Role.PRE_CANDIDATE, Role.CANDIDATE):
            self.step_down()

    def report_unreachable(self, peer: PeerId) -> None:
        """Handle a broken connection to a peer: messages in flight are lost."""
        self._check_no_ready_pending()
        if self.role is Role.PRE_CANDIDATE and self.is_new and peer not in self._votes:
            self._unreachable.add(peer)
            self._count_votes()
        if self._leading is not None and peer in self._leading.progress:
            self._leading.progress[peer].connection_broke()

    def report_start(self) -> None:
        """Handle the start of this member: once its promise ends, it asks its peers whether they have a leader.

        A new member, or one that its log shows as removed, waits for the usual election timeout instead.
        """
        if self.leader == NO_PEER and not self.is_new and self._may_campaign:
            self._is_leader_lost = True
            self._restart_election_timer()

    def report_streams_closed(self, peer: PeerId) -> None:
        """Handle the end of all streams of a peer, none of which was reopened at once.

        If it is the leader, it is probably dead: the election begins when the promise ends instead of after the
        election timeout. If it is alive, its next append cancels this.
        """
        self._check_no_ready_pending()
        if self.role is Role.FOLLOWER and peer == self.leader:
            self._is_leader_lost, self._lost_leader = True, peer
            self._restart_election_timer()

    def install_snapshot(self, position: LogPosition, configuration: Configuration | None) -> bool:
        """Offer a snapshot that was fetched, up to and including `position`; return whether it is needed.

        True: `Ready.restore` asks for it. False: the log has overtaken it, and it is to be discarded.

        configuration  the members as of `position`. None for snapshots of Java, which lack them: then the leader's last
                       ones apply, as in Ratis; a change of members during the download is missed.
        """
        self._check_no_ready_pending()
        assert self._leading is None or position.index <= self.commit_index, "a leader's log has all committed entries"
        return self._following.install_snapshot(position, configuration)

    def snapshot_unavailable(self) -> None:
        """Report to the leader that no peer has the snapshot that it announced; the leader may ask again."""
        self._check_no_ready_pending()
        self._following.install.unavailable()

    # --- output ----------------------------------------------------------------------------------------------------

    @property
    def may_be_ready(self) -> bool:
        """False if `ready` would be empty, which it is after most steps; this takes a fifth of its time."""
        state, following = self._state, self._following
        return bool(
            state.messages
            or self.log.has_work
            or state.reads
            or state.outcomes
            or following.restore is not None
            or following.install.is_news
            or (self._leading is not None and self._leading.reads)
            or HardState(state.term, state.voted_for, state.is_recovering, state.is_new) != self._persisted
        )

    def ready(self, committed_bytes_max: int = 1 << 62) -> Ready:
        """Return the work for the driver; an empty `Ready` needs no `advance`.

        committed_bytes_max  how much the state machine can accept now; 0: nothing
        """
        self._check_no_ready_pending()
        if self._leading is not None and self._leading.reads:
            self._leading.continue_reads()
        state, log, following = self._state, self.log, self._following
        hard_state = HardState(state.term, state.voted_for, state.is_recovering, state.is_new)
        ready = Ready(
            hard_state=None if hard_state == self._persisted else hard_state,
            restore=following.restore,
            truncate_from=log.truncate_from,
            entries=log.unstable,
            messages=state.messages,
            # The log of a member that is being restored is read only when the storage has been restored, too.
            committed=[] if following.restore is not None else log.to_hand_out(committed_bytes_max),
            reads=state.reads,
            snapshot_wanted=following.install.take_news(),
            outcomes=state.outcomes,
        )
        state.messages, state.reads, state.outcomes = [], [], []
        if ready:
            self._pending_ready = ready
        return ready

    def advance(self, ready: Ready) -> None:
        """Confirm that the driver has done everything in `ready`."""
        assert ready is self._pending_ready, "advance expects the latest Ready"
        self._pending_ready = None
        if ready.hard_state is not None:
            self._persisted = ready.hard_state
        if ready.restore is not None:
            self._following.restore = None
        self.log.made_stable(ready.entries, ready.truncate_from)
        if ready.committed:
            self.log.handed_index = ready.committed[-1].index
        if ready.entries and self._leading is not None:
            self._leading.advance_commit()
            self._leave_if_excluded()

    def _check_no_ready_pending(self) -> None:
        assert self._pending_ready is None, "call advance first: the last Ready is not completed yet"

    def _leadership(self) -> Leadership:
        self._check_no_ready_pending()
        if self._leading is None:
            raise errors.NotLeader(f"{self.id} does not lead.")
        return self._leading

    # --- roles -----------------------------------------------------------------------------------------------------

    def _become_follower(self, term: Term, leader: PeerId = NO_PEER) -> None:
        state = self._state
        assert term >= state.term
        if term > state.term:
            state.term, state.voted_for = term, NO_PEER
        if self._leading is not None:
            self._leading.end()
            self._leading = None
        self.role = Role.FOLLOWER
        self.leader = leader
        self._restart_election_timer()

    def _become_pre_candidate(self) -> None:
        self.role = Role.PRE_CANDIDATE
        self.leader = NO_PEER
        self._campaign(is_pre_vote=True)

    def _become_candidate(self, transfer_term: Term | None = None) -> None:
        self.role = Role.CANDIDATE
        self.leader = NO_PEER
        self._state.term = Term(self.term + 1)
        self._state.voted_for = self.id
        self._state.is_new = False
        self._campaign(is_pre_vote=False, transfer_term=transfer_term)

    def _become_leader(self) -> None:
        self.role = Role.LEADER
        self.leader = self.id
        self._has_leader_again()
        self._leading = Leadership(self._state)

    def _leave_if_excluded(self) -> None:
        """Step down after a committed change that removed this leader."""
        if self._leading is not None and self._leading.is_excluded:
            self.is_removed = True
            self._become_follower(self.term)

    @property
    def _may_campaign(self) -> bool:
        return self._state.configurations.may_campaign(self.id, self.commit_index)

    # --- elections -------------------------------------------------------------------------------------------------

    def _restart_election_timer(self) -> None:
        options, now = self._state.options, self._state.now
        if self._is_leader_lost:
            # One tick after this member's promise, since its peers' may end a little later; randomised, so that the
            # followers of a dead leader do not all ask at once. After a failure it asks again soon, since a pre-vote is
            # harmless; after several failures less often.
            promise_end = self._promise.made_at + options.promise_ticks + 1
            spread_ticks = min(options.promise_ticks, 2 << self._lost_rounds)
            self._election_at = max(promise_end, now) + 1 + self._rng.randint(0, spread_ticks)
        else:
            self._election_at = now + self._usual_timeout_ticks()

    def _usual_timeout_ticks(self) -> int:
        options = self._state.options
        return self._rng.randint(options.election_timeout_min_ticks, options.election_timeout_max_ticks)

    def _election_timed_out(self) -> None:
        if not self._may_campaign:
            # A committed configuration excludes this member, and it has no leader that could inform it.
            self.is_removed = True
        elif self.role is not Role.FOLLOWER and vote_result(self.configuration, self._votes) is VoteResult.WON:
            # It has a majority; only a peer of higher priority has not answered in time.
            self._won()
        else:
            self._become_pre_candidate()

    def _campaign(self, *, is_pre_vote: bool, transfer_term: Term | None = None) -> None:
        self._votes = {self.id: True}
        self._unreachable.clear()
        self._transfer_term = transfer_term
        self._lost_rounds = min(self._lost_rounds + 1, self._state.options.promise_ticks)
        self._await_round()
        self._ask_for_votes(is_pre_vote=is_pre_vote, transfer_term=transfer_term)
        self._count_votes()

    def _ask_for_votes(self, *, is_pre_vote: bool, transfer_term: Term | None = None) -> None:
        last = self.log.last_position
        for peer in self.configuration.voters:
            if peer != self.id:
                self._state.messages.append(VoteRequest(self.id, peer, self.term, last, is_pre_vote, transfer_term))

    def _await_round(self) -> None:
        """Give an election, this member's or another one's, time to finish."""
        options = self._state.options
        patience_ticks = self._usual_timeout_ticks()
        if self._is_leader_lost:
            patience_ticks = options.promise_ticks + self._rng.randint(0, options.promise_ticks)
        self._election_at = self._state.now + patience_ticks

    def _count_votes(self) -> None:
        """Act once the votes decide: a rejection by a peer of higher priority loses, its silence delays."""
        votes = self._votes
        if self._lost_leader != NO_PEER:
            # A dead leader's vote counts as a rejection, so that a lost round is recognised without waiting for it.
            votes = {self._lost_leader: False, **votes}
        result = vote_result(self.configuration, votes)
        if self.is_new and result is VoteResult.WON:
            result = newcomer_result(self.configuration, self._votes, self._unreachable)
        own = self.configuration.peer(self.id)
        own_priority = own.priority if own is not None else 0
        higher = [peer.id for peer in self.configuration.peers if peer.priority > own_priority]
        if self._transfer_term is not None:
            # The leader itself asked for this election: priorities would only undo that.
            higher = []
        if result is VoteResult.LOST or any(self._votes.get(peer) is False for peer in higher):
            self._become_follower(self.term)
        elif result is VoteResult.WON and all(peer in self._votes for peer in higher):
            self._won()

    def _won(self) -> None:
        if self.role is Role.PRE_CANDIDATE:
            self._become_candidate()
        else:
            self._become_leader()

    def _on_vote_request(self, request: VoteRequest) -> None:
        if self.is_new and knows_history(request) and request.sender in self.configuration.voters:
            self._begin_recovery()
            self._state.term = max(self.term, request.last.term)  # remembered: see `knows_nothing`
        granted = self._decide_vote(request)
        if granted and not request.is_pre_vote:
            self._state.voted_for = request.sender
            self._state.is_new = False
            self._await_round()
        elif granted and self._is_leader_lost:
            granted = self._defers_to(request)
        state, is_excluded = self._state, self._has_excluded(request)
        answer = (self.id, request.sender, state.term, request.term, request.is_pre_vote, granted, is_excluded)
        state.messages.append(VoteReply(*answer, state.is_recovering, state.knows_nothing))

    def _decide_vote(self, request: VoteRequest) -> bool:
        options, now = self._state.options, self._state.now
        if self.is_recovering or request.sender not in self.configuration.voters:
            return False
        if not self._is_released(request):
            if self._promise.binds(now, options.promise_ticks):
                return False
            if self._leading is not None and self._leading.has_live_majority(options.promise_ticks):
                return False
            if (request.is_pre_vote or request.term == self.term) and self._has_live_leader():
                return False
        if not request.is_pre_vote:
            if request.term < self.term:
                return False
            if request.term > self.term:
                self._become_follower(request.term)
            elif self.voted_for not in (NO_PEER, request.sender):
                return False
        return self._is_log_good_enough(request)

    def _defers_to(self, request: VoteRequest) -> bool:
        """Return whether to let another candidate go first after the loss of a leader: parallel elections split votes.

        Of members that ask at the same time, the one with the longer log continues, of equals the one listed first; a
        member that is not asking defers to one at a time. None is deferred to twice: its election may be failing.
        """
        now, own_last, sender = self._state.now, self.log.last_position, request.sender
        is_first_time = sender not in self._asked_before
        self._asked_before.add(sender)
        if self.role is Role.CANDIDATE:
            return request.last > own_last
        if self.role is Role.PRE_CANDIDATE:
            if request.last == own_last and self.configuration.lists_before(self.id, sender):
                return not is_first_time
            self._become_follower(self.term)
        elif now < self._defer_until and sender != self._deferred_to:
            return False
        if is_first_time:
            self._deferred_to, self._defer_until = sender, now + max(1, self._state.options.promise_ticks // 3)
            self._election_at = max(self._election_at, self._defer_until)
        return True

    def _is_released(self, request: VoteRequest) -> bool:
        """Return whether the candidate shows the token of the leader that was promised, or of this one."""
        if self._leading is not None:
            return request.transfer_term is not None and request.transfer_term >= self.term
        return self._promise.is_released_by(request.transfer_term)

    def _has_live_leader(self) -> bool:
        patience_ticks = self._state.options.election_timeout_min_ticks
        if self._leading is not None:
            return self._leading.has_live_majority(patience_ticks)
        if self._heard_at is None or self.leader == NO_PEER or self._is_leader_lost:
            return False
        return self._state.now - self._heard_at < patience_ticks

    def _has_excluded(self, request: VoteRequest) -> bool:
        """Return whether the candidate can never win: only a leader whose configuration is committed can know."""
        configurations = self._state.configurations
        return (
            self._leading is not None
            and not configurations.newest.is_joint
            and configurations.newest_index <= self.commit_index
            and request.sender not in configurations.newest.voters
            and request.sender not in self._leading.progress
            # A member added by a later leader, unknown to this one, holds an entry of that leader's term.
            and request.last.term <= self.term
        )

    def _is_log_good_enough(self, request: VoteRequest) -> bool:
        own_last = self.log.last_position
        if request.last != own_last:
            return request.last > own_last
        own, candidate = self.configuration.peer(self.id), self.configuration.peer(request.sender)
        if own is None or candidate is None or request.transfer_term is not None:
            return True
        return own.priority <= candidate.priority

    def _on_vote_reply(self, reply: VoteReply) -> None:
        if reply.term > self.term:
            self._become_follower(reply.term)
        if reply.sender == self._lost_leader:
            self._lost_leader = NO_PEER
        expected = Role.PRE_CANDIDATE if reply.is_pre_vote else Role.CANDIDATE
        if reply.should_shutdown and self._leading is None:
            self.is_removed = True
            self._become_follower(self.term)
        if self.role is not expected or reply.election_term != self.term:
            return
        if self.is_new and reply.knows_nothing:
            self._unreachable.add(reply.sender)
        else:
            self._votes.setdefault(reply.sender, reply.granted)
        self._count_votes()

    def _on_start_leader_election(self, request: StartLeaderElectionRequest) -> None:
        # A leader's last entry is of its own term. A message from an earlier term is not a token for this one, in
        # which the same leader may hold a lease.
        accepted = (
            self.role is Role.FOLLOWER
            and self.leader == request.sender
            and self.term == request.leader_last.term
            and self._may_campaign
            and not self.is_recovering
            and self._takes_over
            and self.log.last_position >= request.leader_last
        )
        reply = StartLeaderElectionReply(self.id, request.sender, accepted, is_unwilling=not self._takes_over)
        self._state.messages.append(reply)
        if accepted:
            self._become_candidate(transfer_term=self.term)

    def _settle_transfer(self) -> None:
        """Report how a transfer ended, as soon as that is known; a transfer outlives the leadership that began it."""
        leading = self._leading
        if self._transfer is not None:
            outcome = self._transfer.outcome(self.configuration, self.id, self.term, self.leader, self._state.now)
            if outcome is not None:
                self._state.outcomes.append(outcome)
                if leading is not None and leading.transfer is self._transfer:
                    leading.end_transfer()
                self._transfer = None
        elif leading is not None and leading.transfer is not None and leading.transfer.deadline_at <= self._state.now:
            leading.end_transfer()

    # --- following -------------------------------------------------------------------------------------------------

    def _recognises(self, term: Term, leader: PeerId) -> bool:
        """Record a message from the leader of `term`; return False if this member does not follow it."""
        is_foreign = term == self.term and self.leader not in (NO_PEER, leader)
        # The only voter takes part in every election and every change of members: a leader without its vote belongs to
        # another quorum, whose members were given this one's address.
        is_foreign = is_foreign or (term > self.term and self.configuration.voters == (self.id,))
        if term < self.term or is_foreign:
            return False
        self.is_removed = False
        self._has_leader_again()
        if term > self.term or self.role is not Role.FOLLOWER or self.leader == NO_PEER:
            self._become_follower(term, leader)
        self._heard_at = self._state.now
        self._promise = Promise(term, self._state.now)
        self._restart_election_timer()
        return True

    def _has_leader_again(self) -> None:
        self._is_leader_lost = False
        if self._lost_rounds or self._lost_leader:
            self._lost_leader, self._lost_rounds = NO_PEER, 0
            self._asked_before.clear()

    def _begin_recovery(self) -> None:
        """Mark this member as recovering: it is not new but has lost everything, and grants nothing until admitted."""
        self._state.is_new, self._state.is_recovering = False, True
        self._following.begin_recovery()
        if self.role is not Role.FOLLOWER:
            self._become_follower(self.term)

    def _on_append_request(self, request: AppendRequest) -> None:
        if self.is_new and request.term >= self.term:
            if shows_no_history(request):
                return
            if continues_history(request):
                self._begin_recovery()
        if self._recognises(request.term, request.sender):
            self._following.on_append_request(request)
        else:
            self._following.refuse(request)

    def _on_install_snapshot_request(self, request: InstallSnapshotRequest) -> None:
        if self.is_new and request.term >= self.term and replaces_history(request):
            self._begin_recovery()
        is_recognised = self._recognises(request.term, request.sender)
        self._following.on_install_snapshot_request(request, is_recognised=is_recognised)

    # --- leading ---------------------------------------------------------------------------------------------------

    def _on_reply(self, reply: AppendReply | InstallSnapshotReply) -> None:
        if reply.term > self.term:
            self._become_follower(reply.term)
        elif self._leading is not None and reply.term == self.term:
            if isinstance(reply, AppendReply):
                self._leading.on_append_reply(reply)
            else:
                self._leading.on_install_snapshot_reply(reply)
