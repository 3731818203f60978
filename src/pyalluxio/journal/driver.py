"""Drives the Raft core: takes stimuli, persists, sends, applies, and delivers the results to the loop once per turn.

Rule 1: `step(stimuli)` and `tick()` do everything, on one thread and without waiting; `run` is the thin loop around
        them. A simulator calls them itself, with its own inbox, disk, transport and clock.
Rule 2: for each `Ready`: persist, then send, then apply, then advance. Only a leader's appends leave before its own
        disk is done (thesis, 10.2.1): they promise nothing about it, and the commit counts it afterwards.
Rule 3: the inbox is emptied before a tick. A tick may come late, never early, and missed ticks are not made up for: a
        process that slept for a minute must read its messages before it suspects the leader.
Rule 4: the lease is withdrawn before any message is sent that ends it.
Rule 5: a full disk stalls the member: the current `Ready` is tried again, no time passes for the core, messages are
        lost, and requests of the loop are refused. The other members continue without it.
Rule 6: a member must not lead while its event loop hangs or its state cannot be written. It hands over the leadership,
        and does not campaign until both work again.

Only the callback `deliver`, which the node supplies, runs on the event loop.
"""

from __future__ import annotations

import logging
import os
from collections import deque
from collections.abc import Callable

from pyalluxio import errors
from pyalluxio.ids import Index
from pyalluxio.journal.delivery import Delivery, Waiters
from pyalluxio.journal.disk.disk import Disk, DiskIsFull, Folder, LogFiles, Meta
from pyalluxio.journal.inbox import (
    ChangeMembers,
    Inbox,
    InstallSnapshot,
    Introduced,
    JoinAnswered,
    Propose,
    Read,
    Received,
    SetPriorities,
    SnapshotUnavailable,
    StateDurable,
    StateFailing,
    StateFull,
    Stimulus,
    Stop,
    StreamsClosed,
    Token,
    Transfer,
    Unreachable,
)
from pyalluxio.journal.options import TICK_MS, JournalOptions
from pyalluxio.journal.progress_watch import ProgressWatch
from pyalluxio.journal.quorum.membership import Membership, check_unchanged, members_at, with_priorities
from pyalluxio.journal.status import (
    JournalStatus,
    LeaderlessWatch,
    PeerStatus,
    RoleChange,
    no_leader_reason,
    peer_statuses,
)
from pyalluxio.journal.transport.interface import Transport
from pyalluxio.raft.core import Core, Proposal
from pyalluxio.raft.messages import (
    NO_PEER,
    AppendReply,
    AppendRequest,
    Entry,
    Lease,
    Message,
    Peer,
    PeerId,
    Ready,
    Role,
    VoteReply,
    VoteRequest,
)

log = logging.getLogger(__name__)

TICK_S = TICK_MS / 1000
DISK_FULL_RETRY_INTERVAL_S = 0.2
# A quorum of one needs no clock; it still wakes up now and then, so that no wait is without a deadline.
IDLE_WAIT_MAX_S = 5.0
# How long a proposal waits after a lost leadership for another leader to commit it.
UNKNOWN_FATE_WAIT_S = 10.0
HAND_OVER_WAIT_S = 1.0
# How often a leader whose disk is full asks again whether another member has room.
LOOK_FOR_SPACE_S = 10.0
PEERS_REPORT_TICKS = 5


class Driver:
    """Owns the core, the log and the meta files of one member. Every method belongs to one thread.

    Read from other threads: `status`, `lease_clock.deadline_s`.
    """

    def __init__(
        self,
        core: Core,
        store: LogFiles,
        meta: Meta,
        folder: Folder,
        inbox: Inbox,
        deliver: Callable[[Delivery], None],
        *,
        transport: Transport | None,
        options: JournalOptions,
        clock: Callable[[], float],
        wall_clock_ms: Callable[[], int],
        client_id: bytes | None = None,
        join_deadline: float | None = None,
        was_member: bool = True,
    ) -> None:
        """Begin at the current time of `clock`.

        clock          monotonic seconds, running through suspend
        client_id      16 bytes, for the retry caches of Java peers; None: random
        join_deadline  by when a leader must have answered a member that has no journal yet; None: no deadline
        was_member     the journal already knows this member as one of the quorum
        """
        self._core = core
        free_min_bytes = options.free_space_min_bytes
        self._disk = Disk(store, meta, folder, free_space_min_bytes=free_min_bytes, is_newcomer=not was_member)
        self._inbox = inbox
        self._deliver = deliver
        self._transport = transport
        self._options = options
        self._clock = clock
        self._wall_clock_ms = wall_clock_ms
        self._client_id = client_id if client_id is not None else os.urandom(16)
        self._join_deadline = join_deadline
        self._membership = Membership(core, self._disk, was_member=was_member)
        self._now = clock()
        self._ticked_at = float("-inf")
        self.lease_clock = LeaseClock(TICK_S, self._now)
        self._call_id = 0
        self._context = 0
        self._delivery = Delivery()
        self._waiters = Waiters()
        self._orphaned_at: float | None = None
        self._asked: dict[int, Token] = {}
        self._restore: InstallSnapshot | None = None
        self._stalled: Ready | None = None
        self._retried_at = float("-inf")
        self._window: deque[tuple[Index, int]] = deque()
        self._window_bytes = 0
        self._published_role: RoleChange | None = None
        self._members: tuple[Peer, ...] = ()
        self._connected: tuple[Peer, ...] = ()
        self._heard: dict[PeerId, float] = {}
        self._lost: set[PeerId] = set()
        # By the members' own replies; another version may run after a process has ended.
        self._feature_levels: dict[PeerId, int] = {}
        self._loop_watch = ProgressWatch(TICK_S, options.watchdog_s)
        self._state_failure = self._state_full = ""
        self._full_since: float | None = None
        self._unfit_since: int | None = None
        self._hand_over: int | None = None
        self._look_again_at = float("-inf")
        self._leader_since_ms: int | None = None
        self._peers_status: tuple[PeerStatus, ...] = ()
        self._recovering: list[bool] = []
        self._no_leader_reason = ""
        self._leaderless = LeaderlessWatch()
        self.is_stopping = False
        # For the loop, which watches this thread: how often it woke, and whether it is working or idle.
        self.turns = 0
        self.is_working = False
        core.report_start()
        self._connect()
        self._report_peers()
        self.status = self._status_now()

    # --- the thread ------------------------------------------------------------------------------------------------

    def run(self) -> None:
        """Drive the core until a `Stop` arrives; the last delivery settles all waiting futures."""
        try:
            while not self.is_stopping:
                self.is_working = False
                stimuli = self._inbox.take(max(0.0, self.next_tick_at - self._clock()))
                self.turns += 1
                self.is_working = True
                if stimuli:
                    self.step(stimuli)
                if self._clock() >= self.next_tick_at and not self.is_stopping:
                    self.tick()
            self.close(None)
        except BaseException as error:
            log.critical("The journal in %s has failed.", self._disk.folder.path, exc_info=True)
            self.close(error)

    @property
    def next_tick_at(self) -> float:
        """When `tick` is due, on the given clock."""
        is_idle = self._core.is_alone and self._core.role is Role.LEADER and self._stalled is None
        return self._ticked_at + (IDLE_WAIT_MAX_S if is_idle else TICK_S)

    def tick(self) -> None:
        """Let one unit of time pass, and do the work that is due."""
        self._now = self._ticked_at = self._clock()
        self._flush_delivery()
        if self._stalled is not None:
            if self._now - self._retried_at >= DISK_FULL_RETRY_INTERVAL_S:
                self._turn()
            return
        self.lease_clock.begin_tick(self._now)
        self._core.tick()
        self._watch_fitness()
        self._forget_orphans()
        if self._core.tick_count % PEERS_REPORT_TICKS == 0:
            self._report_peers()
        if self._join_deadline is not None:
            self._check_join(self._join_deadline)
        self._turn()

    def step(self, stimuli: list[Stimulus]) -> None:
        """Handle stimuli and carry out their consequences."""
        self._now = self._clock()
        batch: list[Propose] = []
        batch_bytes = 0
        for stimulus in stimuli:
            if type(stimulus) is Propose:
                batch.append(stimulus)
                batch_bytes += len(stimulus.data)
                if batch_bytes >= self._options.batch_size_max_bytes:
                    self._propose(batch)
                    self._turn()
                    batch, batch_bytes = [], 0
            elif type(stimulus) is Received:
                self._receive(stimulus.message)
            else:
                self._handle(stimulus)
        if batch:
            self._propose(batch)
        self._turn()

    # --- stimuli ---------------------------------------------------------------------------------------------------

    def _receive(self, message: Message) -> None:
        if not self._membership.takes(message):
            return
        # A member that the leader cannot reach, as at a wrong address, keeps asking for votes, so these do not count.
        if type(message) is not VoteRequest or self._core.role is not Role.LEADER:
            self._heard[message.sender] = self._now
        self._lost.discard(message.sender)
        if type(message) is VoteReply:
            self._leaderless.asked(message)
        elif type(message) is AppendReply and self._feature_levels.get(message.sender) != message.feature_level:
            self._feature_levels[message.sender] = message.feature_level
            self._report_peers()  # at once: a new leader asks for the levels before it serves
        if self._stalled is None:
            self._core.step(message)

    def _handle(self, stimulus: Stimulus) -> None:
        if isinstance(stimulus, StateDurable):
            self._purge(stimulus.index)
        elif isinstance(stimulus, Stop):
            self.is_stopping = True
        elif isinstance(stimulus, Unreachable):
            self._lost.add(stimulus.peer)
            if self._stalled is None:
                self._core.report_unreachable(stimulus.peer)
        elif isinstance(stimulus, StreamsClosed):
            self._feature_levels.pop(stimulus.peer, None)
            if self._stalled is None:
                self._core.report_streams_closed(stimulus.peer)
        elif isinstance(stimulus, Read | ChangeMembers | SetPriorities | Transfer | InstallSnapshot):
            if self._stalled is not None:
                self._delivery.answered.append((stimulus.future, self._disk.full_error()))
            else:
                self._ask(stimulus)
        elif isinstance(stimulus, JoinAnswered):
            if self._join_deadline is not None:
                self._join_deadline = self._now + self._options.join_timeout_s
        elif isinstance(stimulus, Introduced):
            self._membership.introduced.add(stimulus.peer)
        elif isinstance(stimulus, StateFailing):
            self._state_failure = stimulus.why
        elif isinstance(stimulus, StateFull):
            self._state_full = stimulus.why
        elif isinstance(stimulus, SnapshotUnavailable) and self._stalled is None:
            self._core.snapshot_unavailable()

    def _ask(self, stimulus: Read | ChangeMembers | SetPriorities | Transfer | InstallSnapshot) -> None:
        """Pass a question on to the core; the answer comes with a `Ready`, or at once when it is refused."""
        core = self._core
        self._context += 1
        self._asked[self._context] = stimulus.future
        try:
            if isinstance(stimulus, Read):
                core.read_index(self._context)
            elif isinstance(stimulus, ChangeMembers):
                if core.role is Role.LEADER and stimulus.instead_of is not None:
                    check_unchanged(core.configuration.peers, stimulus.instead_of)
                core.change_configuration(self._context, members_at(core.configuration.peers, stimulus.addresses))
            elif isinstance(stimulus, SetPriorities):
                peers = with_priorities(core.configuration.peers, stimulus.priorities)
                core.change_configuration(self._context, peers)
            elif isinstance(stimulus, Transfer):
                target = None if stimulus.target is None else Peer.at(stimulus.target).id
                core.transfer_leadership(self._context, target, max(1, int(stimulus.timeout_s / TICK_S)))
            elif core.install_snapshot(stimulus.position, stimulus.configuration):
                del self._asked[self._context]
                self._restore = stimulus
            else:
                self._answer(self._context, result=False)
        except errors.NotLeader:
            self._answer(self._context, errors.NotLeader(self._not_leader_text()))
        except errors.AlluxioError as error:
            self._answer(self._context, error)

    def _answer(self, context: int, result: object) -> None:
        self._delivery.answered.append((self._asked.pop(context), result))

    def _propose(self, batch: list[Propose]) -> None:
        error = self._why_not(batch)
        if error is not None:
            self._delivery.refuse(batch, error)
            return
        proposals = []
        for item in batch:
            self._call_id += 1
            proposals.append(Proposal(item.data, self._client_id, self._call_id))
        try:
            position = self._core.propose(proposals)
        except errors.NotLeader as refusal:
            self._delivery.refuse(batch, refusal)
            return
        self._waiters.add(position, batch, self._delivery)

    def _has_space(self) -> bool:
        """Return whether both the log and the state have space for new entries."""
        has_space = self._disk.has_space(self._now) and not self._state_full
        if has_space and self._stalled is None:
            self._full_since = None
        elif self._full_since is None:
            self._full_since = self._now
        return has_space

    def _no_space(self) -> errors.AlluxioError:
        """Return the refusal of a full disk. At first it is one that all clients repeat, as during a hand-over."""
        is_of_state = self._state_full and not self._disk.is_full
        error = errors.DiskFull(self._state_full) if is_of_state else self._disk.full_error()
        if self._full_since is None:
            self._full_since = self._now
        return errors.NotLeader(str(error)) if self._now - self._full_since < self._options.wait_for_space_s else error

    def _may_use_reserve(self, batch: list[Propose]) -> bool:
        return all(item.makes_room for item in batch) and self._disk.reserve_holds(
            sum(len(item.data) for item in batch)
        )

    def _why_not(self, batch: list[Propose]) -> errors.AlluxioError | None:
        """Return why these entries may not be proposed now, or None."""
        core = self._core
        if core.role is not Role.LEADER:
            return errors.NotLeader(self._not_leader_text())
        if self._stalled is not None:
            return self._no_space()
        if not (self._has_space() or self._may_use_reserve(batch)):
            is_final = core.is_alone or (self._hand_over is None and self._now < self._look_again_at)
            if not is_final:
                return errors.NotLeader("The leadership is being handed over.")
            return self._no_space()
        if self._now < self.lease_clock.deadline_s or core.is_alone:
            return None
        heard_tick = core.quorum_heard_tick
        assert heard_tick is not None
        silence_s = self._now - self.lease_clock.time_of_tick(heard_tick)
        if silence_s > 3 * self._options.promise_ms / 1000:
            return errors.NoMajority(
                f"This master leads, but no majority of {len(core.configuration.voters)} masters has answered for "
                f"{silence_s:.1f} s; nothing was written. Try again."
            )
        return None

    def _purge(self, state_index: Index) -> None:
        up_to = Index(min(state_index, self._core.purgeable_index, self._inbox.applied_index))
        names = self._disk.store.purge(up_to, retain_bytes=self._options.retain_bytes)
        if names:
            log.info("Deleted %d journal segments up to entry %d.", len(names), self._disk.store.first_index - 1)

    def _not_leader_text(self) -> str:
        leader = self._core.configuration.peer(self._core.leader)
        where = leader.address if leader is not None else self._core.leader
        return f"This master does not lead; {f'{where} does' if where else 'no leader is known'}."

    # --- one turn --------------------------------------------------------------------------------------------------

    def _turn(self) -> None:
        """Carry out every `Ready` that the core has, then deliver the results to the loop."""
        core = self._core
        while self._stalled is not None or core.may_be_ready:
            ready = self._stalled
            if ready is None:
                ready = core.ready(self._room())
                if not ready:
                    break
                self._connect()
                self.lease_clock.publish(core.lease, is_alone=core.is_alone)
                self._send_ahead(ready)
            if not self._carry_out(ready):
                break
        self.lease_clock.publish(core.lease, is_alone=core.is_alone)
        self._publish_role()
        recovering = [progress.recovery != 0 for progress in core.progress.values()]
        if recovering != self._recovering:
            # At once: a call that waits for a member's vote would otherwise return its previous one.
            self._recovering = recovering
            self._report_peers()
        self.status = self._status_now()
        if core.role is not Role.FOLLOWER or self._delivery.is_urgent or not self._options.gathers_entries:
            self._flush_delivery()

    def _carry_out(self, ready: Ready) -> bool:
        """Do what a `Ready` asks for; returns False while the disk is full."""
        try:
            self._disk.carry_out(ready, None if self._restore is None else self._restore.restore)
        except DiskIsFull:
            self._stalled, self._retried_at = ready, self._now
            return False
        self._stalled = None
        if ready.messages:
            self._send(ready.messages)
        self._publish_role()
        if ready.restore is not None:
            self._take_over(ready.restore.position.index)
        if ready.committed:
            self._apply(ready.committed)
        for answer in ready.reads:
            is_safe = answer.index is not None
            self._answer(answer.context, answer.index if is_safe else errors.NotLeader(self._not_leader_text()))
        if ready.snapshot_wanted is not None:
            self._delivery.snapshot_wanted = ready.snapshot_wanted
        for outcome in ready.outcomes:
            if outcome.context == self._hand_over:
                self._hand_over = None
            else:
                self._answer(outcome.context, outcome.error)
        self._core.advance(ready)
        return True

    def _send_ahead(self, ready: Ready) -> None:
        """Let the followers write while this member's disk writes. Everything else waits for the disk."""
        if self._core.role is not Role.LEADER or ready.hard_state is not None or not ready.entries:
            return
        ahead: list[Message] = [message for message in ready.messages if type(message) is AppendRequest]
        if ahead:
            ready.messages = [message for message in ready.messages if type(message) is not AppendRequest]
            self._send(ahead)

    def _send(self, messages: list[Message]) -> None:
        assert self._transport is not None, "a quorum of one has no peers to write to"
        self._transport.send(messages)

    def _connect(self) -> None:
        """Update the transport's peers whenever they change."""
        members = self._core.peers
        if members is self._members:
            return
        self._members = members
        peers = tuple(peer for peer in members if peer.id != self._core.id)
        if peers != self._connected and self._transport is not None:
            self._connected = peers
            self._transport.set_peers(peers)

    def _take_over(self, index: Index) -> None:
        """Record that the state machine has everything up to `index` from a snapshot."""
        assert self._restore is not None
        self._waiters.settle_unknown(self._delivery, "a snapshot replaced the log", up_to=index)
        self._window.clear()
        self._window_bytes = 0
        self._inbox.set_applied(index)
        self._delivery.answered.append((self._restore.future, True))
        self._restore = None

    def _flush_delivery(self) -> None:
        if not self._delivery:
            return
        delivery, self._delivery = self._delivery, Delivery()
        self._deliver(delivery)

    def _room(self) -> int:
        """Return how many more bytes may be handed to the state machine; 0 asks it to wake us by `set_applied`."""
        room = self._room_now()
        if room > 0:
            self._inbox.is_driver_throttled = False
            return room
        # Set the flag, then check again: otherwise an `applied` between check and flag would not wake this thread.
        self._inbox.is_driver_throttled = True
        return max(0, self._room_now())

    def _room_now(self) -> int:
        applied = self._inbox.applied_index
        while self._window and self._window[0][0] <= applied:
            self._window_bytes -= self._window.popleft()[1]
        return self._options.apply_window_bytes - self._window_bytes

    def _apply(self, committed: list[Entry]) -> None:
        size_bytes = 0
        for entry in committed:
            size_bytes += entry.size_bytes
            self._waiters.committed(entry, self._delivery)
        self._delivery.committed.extend(committed)
        self._window.append((committed[-1].index, size_bytes))
        self._window_bytes += size_bytes

    # --- what others see -------------------------------------------------------------------------------------------

    def _publish_role(self) -> None:
        core = self._core
        is_removed = self._membership.look() and core.is_removed
        change = RoleChange(core.role, core.term, core.leader, core.term_first_index, is_removed)
        last = self._published_role
        if change != last:
            # Entries that were committed before the change go out before it, in a delivery of their own.
            if self._delivery.committed:
                self._flush_delivery()
            if last is None or change.leader != last.leader or change.term != last.term:
                self._leader_since_ms = None if change.leader == NO_PEER else self._wall_clock_ms()
            if change.role is not Role.LEADER:
                self._feature_levels.clear()
            self._published_role = change
            self._delivery.role_change = change
            self._report_peers()

    def _report_peers(self) -> None:
        core = self._core
        heard_ms = {peer: max(0, int((self._now - at) * 1000)) for peer, at in self._heard.items()}
        self._peers_status = peer_statuses(core, heard_ms, self._leaderless.voteless, self._feature_levels)
        reachable = {peer: ms for peer, ms in heard_ms.items() if peer not in self._lost}
        statuses = peer_statuses(core, reachable, self._leaderless.voteless)
        within_ms = 2 * self._options.election_timeout_max_ms
        self._no_leader_reason = no_leader_reason(core, statuses, reachable_within_ms=within_ms)
        if news := self._leaderless.news(self._no_leader_reason, self._now):
            log.warning("%s", news)

    def _status_now(self) -> JournalStatus:
        core, store = self._core, self._disk.store
        return JournalStatus(
            role=core.role,
            term=core.term,
            leader=core.leader,
            commit_index=core.log.commit_index,
            first_index=store.first_index,
            last_index=store.last_index,
            applied_index=self._inbox.applied_index,
            log_size_bytes=store.size_bytes,
            configuration=core.configuration,
            is_disk_full=self._disk.is_full,
            is_recovering=core.is_recovering,
            leader_since_ms=self._leader_since_ms,
            no_leader_reason=self._no_leader_reason,
            was_member=self._membership.was_member,
            state_failure=self._state_failure,
            state_full=self._state_full,
            peers=self._peers_status,
            flush_failures=self._disk.failure_count,
        )

    # --- what time brings ------------------------------------------------------------------------------------------

    def _watch_fitness(self) -> None:
        """Hand over the leadership while this member cannot do its work, and do not campaign meanwhile."""
        core = self._core
        silent_s = self._loop_watch.silent_s(self._inbox.loop_beats, core.tick_count)
        loop_hangs = f"The master's event loop has made no progress for {silent_s:.1f} s." if silent_s else ""
        why = loop_hangs or self._state_failure
        if not why or core.is_alone:
            self._unfit_since = None
            has_space = self._has_space() or core.is_alone
            core.set_willing(True, takes_over=has_space)
            # A member with room for writes should lead. While there is none, this one continues: it answers reads.
            is_due = core.role is Role.LEADER and self._hand_over is None and self._now >= self._look_again_at
            if not has_space and is_due and not self._begin_hand_over():
                self._look_again_at = self._now + LOOK_FOR_SPACE_S
            return
        core.set_willing(False)
        if self._unfit_since is None:
            self._unfit_since = core.tick_count
        if core.role is Role.LEADER and self._hand_over is None:
            log.error("The leadership is handed over. %s", why)
            if not self._begin_hand_over():
                core.step_down()
        elif core.tick_count - self._unfit_since > int(2 * HAND_OVER_WAIT_S / TICK_S):
            core.step_down()

    def _begin_hand_over(self) -> bool:
        """Ask the best other voter to lead; return whether there is one."""
        self._context += 1
        try:
            self._core.transfer_leadership(self._context, None, int(HAND_OVER_WAIT_S / TICK_S))
        except errors.AlluxioError as error:
            log.info("No other master can take over the leadership: %s", error)
            return False
        self._hand_over = self._context
        return True

    def _forget_orphans(self) -> None:
        """Fail proposals of a lost leadership that no new leader commits or overwrites in time."""
        term = self._core.term if self._core.role is Role.LEADER else None
        if not self._waiters.has_older_than(term):
            self._orphaned_at = None
        elif self._orphaned_at is None:
            self._orphaned_at = self._now
        elif self._now - self._orphaned_at >= UNKNOWN_FATE_WAIT_S:
            self._waiters.settle_unknown(self._delivery, "this master lost the leadership", older_than=term)
            self._orphaned_at = None

    def _check_join(self, deadline: float) -> None:
        if self._core.leader != NO_PEER:
            self._join_deadline = None
        elif self._now >= deadline:
            peers = ", ".join(peer.address for peer in self._connected)
            raise errors.JournalNotFormatted(
                f"The journal folder {self._disk.folder.path} is not formatted, and no leader answered among {peers}. "
                "Start them first; or, for a new cluster, run `alluxio init format`."
            )

    # --- the end ---------------------------------------------------------------------------------------------------

    def close(self, failure: BaseException | None) -> None:
        """Settle all waiting futures; the fate of their entries can no longer be known."""
        self.lease_clock.publish(None, is_alone=False)
        text = "The journal of this master is stopped." if failure is None else f"The journal failed: {failure}"
        delivery, self._delivery = self._delivery, Delivery()
        delivery.failure = failure
        self._waiters.close(delivery, text)
        tokens = list(self._asked.values())
        if self._restore is not None:
            tokens.append(self._restore.future)
        for stimulus in self._inbox.take_queued():
            if isinstance(stimulus, Propose):
                delivery.settled.append((stimulus.future, errors.Unavailable(text)))
                delivery.settled_bytes += len(stimulus.data)
            elif isinstance(stimulus, Read | ChangeMembers | SetPriorities | Transfer | InstallSnapshot):
                tokens.append(stimulus.future)
        delivery.answered += [(token, errors.Unavailable(text)) for token in tokens]
        self._asked.clear()
        self._restore = None
        if delivery:
            self._deliver(delivery)


TICKS_MAX = 4000
NEVER = float("-inf")
ALWAYS = float("inf")


class LeaseClock:
    """The start times of the last ticks, and the deadline of the last published lease.

    A tick's time is recorded before anything is sent in it, so a lease that counts from there ends early, never late.
    Other threads read `deadline_s` without a lock: it is a single reference that is replaced atomically.
    """

    def __init__(self, tick_s: float, now: float) -> None:
        self._tick_s = tick_s
        self._first_tick = 0
        self._moments = deque([now])
        self.deadline_s = NEVER

    def begin_tick(self, now: float) -> None:
        """Record that the next tick begins now."""
        self._moments.append(now)
        if len(self._moments) > TICKS_MAX:
            self._moments.popleft()
            self._first_tick += 1

    def time_of_tick(self, tick: int) -> float:
        """Return when a tick began; `NEVER` for one that is too long ago."""
        at = tick - self._first_tick
        return self._moments[at] if 0 <= at < len(self._moments) else NEVER

    def publish(self, lease: Lease | None, *, is_alone: bool) -> None:
        """Publish a lease to readers; None ends it at once. `is_alone`: no other member could lead."""
        if lease is None:
            self.deadline_s = NEVER
        elif is_alone:
            self.deadline_s = ALWAYS
        else:
            self.deadline_s = self.time_of_tick(lease.since_tick) + lease.length_ticks * self._tick_s
