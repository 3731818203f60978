"""What both simulations share: one seed, virtual time, the trace, the network, and a quorum of masters."""

from __future__ import annotations

import asyncio
import hashlib
import logging
import random
import traceback
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

from pyalluxio.raft.messages import (
    AppendReply,
    AppendRequest,
    Message,
    Peer,
    PeerId,
    Role,
    VoteReply,
    VoteRequest,
)
from tests.sim.checker import Checker, Violation
from tests.sim.loop import VirtualLoop
from tests.sim.member import Member
from tests.sim.network import CLOSED_AFTER_S, Network
from tests.sim.node import SimNode

EVENTS_KEPT = 4000


class World(ABC):
    """One run. `watched` and `directories` are the paths whose committed values the checker records."""

    module: str  # the module that replays a seed
    shares_transactions = False  # whether members apply several entries in one transaction

    def __init__(
        self, seed: int, loop: VirtualLoop, watched: tuple[str, ...] = (), directories: tuple[str, ...] = ()
    ) -> None:
        self.seed = seed
        self.loop = loop
        self.rng = self.chance("cluster")
        self.is_calm = False
        self.failure: BaseException | None = None
        self.events: deque[tuple[float, str, str]] = deque(maxlen=EVENTS_KEPT)
        self._hash = hashlib.blake2b(digest_size=12)
        self.checker = Checker(self, watched, directories)
        self.network = Network(self.chance("network"), self.loop.time, self._at, self.checker.count)
        self.members: dict[PeerId, Member] = {}

    # --- parts -----------------------------------------------------------------------------------------------------

    def chance(self, name: str) -> random.Random:
        return chance(self.seed, name)

    @abstractmethod
    def new_master(self, member: Member) -> Any:
        """Return the master of a process that starts."""

    @abstractmethod
    def new_node(self, member: Member) -> SimNode:
        """Return the journal of a process that starts."""

    @abstractmethod
    def plan_restart(self, member: Member, restart_s: float | None) -> None:
        """Decide when a master that has crashed starts again."""

    def on_sent(self, message: Message) -> None:  # noqa: B027 - optional
        """Observe a message between masters."""

    def admits(self, message: Message) -> bool:
        """Return whether a message between masters that has arrived is delivered."""
        return True

    def leader(self) -> Member | None:
        leaders = [m for m in self.members.values() if m.is_alive and m.node.core.role is Role.LEADER]
        return max(leaders, key=lambda member: member.node.core.term, default=None)

    # --- time and events -------------------------------------------------------------------------------------------

    @property
    def now_s(self) -> float:
        return self.loop.time()

    def _at(self, due_s: float, function: Callable[..., None], *arguments: Any) -> None:
        self.loop.call_at(due_s, self.guarded, function, *arguments)

    def after(self, delay_s: float, function: Callable[..., None], *arguments: Any) -> None:
        self._at(self.now_s + delay_s, function, *arguments)

    def guarded(self, function: Callable[..., None], *arguments: Any) -> None:
        try:
            function(*arguments)
        except BaseException as error:
            self.fail(error, "simulation")

    def trace(self, who: str, what: str, detail: str = "") -> None:
        """Note an event. Its `detail` is only for the report, and may differ between equal runs."""
        self.events.append((self.now_s, who, f"{what}: {detail}" if detail else what))
        self.record(who, what)

    def record(self, who: str, what: str) -> None:
        """Add an event to the hash, but not to the report."""
        self._hash.update(f"{self.now_s!r} {who} {what}\n".encode())

    def trace_message(self, message: Message) -> None:
        self.trace(message.sender, describe(message))

    @property
    def event_hash(self) -> str:
        """Equal for equal runs."""
        return self._hash.hexdigest()

    def fail(self, error: BaseException, who: str) -> None:
        """Note the first thing that went wrong, and end the run."""
        if self.failure is None:
            self.failure = error
            self.trace(who, f"FAILED: {type(error).__name__}: {error}")

    # --- network ---------------------------------------------------------------------------------------------------

    def send(self, message: Message) -> None:
        self.trace_message(message)
        self.on_sent(message)
        target = self.members.get(message.to)
        if target is not None:
            if target.is_alive:
                self.network.send(message.sender, message.to, self.deliver, target, message)
            elif self.rng.random() < 0.3:
                self.after(0.001, self._tell_unreachable, message.sender, message.to)

    def deliver(self, target: Member, message: Message) -> None:
        if target.is_alive and self.admits(message):
            # Held back while the member is paused: the network keeps it in its buffers.
            target.later(0.0, target.receive, message)

    def _tell_unreachable(self, member: PeerId, peer: PeerId) -> None:
        told = self.members[member]
        if told.is_alive:
            told.later(0.0, lambda: told.node.inbox.unreachable(peer))

    def connection_lost(self, one: PeerId, other: PeerId, *, comes_back: bool) -> None:
        """A connection between two members breaks; both notice, sooner or later."""
        self.network.cut(one, other)
        for here, there in ((one, other), (other, one)):
            self.after(0.001, self._tell_unreachable, here, there)
            if not comes_back:
                self.after(CLOSED_AFTER_S, self._tell_closed, here, there)

    def _tell_closed(self, member: PeerId, peer: PeerId) -> None:
        told = self.members[member]
        if told.is_alive:
            told.later(0.0, lambda: told.node.inbox.streams_closed(peer))

    def crashed(self, member: Member, *, is_power_cut: bool, restart_s: float | None = None) -> None:
        """A process ends: the kernel closes the connections of a killed one, those of a machine without power hang.

        restart_s  when it starts again; None: whenever chaos wants it to
        """
        self.trace(member.id, "loses power" if is_power_cut else "is killed")
        self.checker.count("power cut" if is_power_cut else "killed")
        member.crash(is_power_cut=is_power_cut)
        for other in self.members:
            if other != member.id and not is_power_cut and self.rng.random() < 0.9:
                self.connection_lost(member.id, other, comes_back=False)
        self.plan_restart(member, restart_s)

    # --- the run ---------------------------------------------------------------------------------------------------

    @abstractmethod
    async def _run(self) -> None:
        """Make trouble, then heal; return early after a failure."""

    @abstractmethod
    def _check_end(self) -> None:
        """Check the state after a run without a failure."""

    def run(self) -> None:
        """Run to the end.

        Raises:  Violation, with the seed, the command that runs it again, and the last events.
        """
        asyncio.set_event_loop(self.loop)
        with self._logging():
            try:
                self.loop.run_until_complete(self._run())
                if self.failure is None:
                    self._check_end()
            except BaseException as error:
                self.fail(error, "simulation")
            finally:
                self._close()
        if isinstance(self.failure, KeyboardInterrupt):
            raise self.failure
        if self.failure is not None:
            raise Violation(self.report()) from self.failure

    @contextmanager
    def _logging(self) -> Iterator[None]:
        logging.disable(logging.CRITICAL)
        try:
            yield
        finally:
            logging.disable(logging.NOTSET)

    def _close(self) -> None:
        tasks = asyncio.all_tasks(self.loop)
        for task in tasks:
            task.cancel()
        if tasks:
            self.loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))
        asyncio.set_event_loop(None)
        self.loop.close()

    def report(self, count: int = 60) -> str:
        """Return what a person needs who has to find the reason."""
        lines = [f"{at:10.6f} {who:8} {what}" for at, who, what in list(self.events)[-count:]]
        error = self.failure
        where = "".join(traceback.format_exception(error)[-3:]) if error is not None else ""
        return "\n".join(
            [
                f"seed {self.seed}: {type(error).__name__}: {error}",
                f"run it again: python -m {self.module} {self.seed}",
                *lines,
                where,
            ]
        )


def chance(seed: int, name: str) -> random.Random:
    """Return a separate source of random numbers for each part, so that one part does not disturb the others."""
    return random.Random(f"{seed}/{name}")


def peer_of(number: int) -> Peer:
    return Peer.at(f"m{number}:1")


def describe(message: Message) -> str:
    """Return a message in a few words."""
    to = message.to
    if isinstance(message, AppendRequest):
        count = len(message.entries)
        previous = message.previous
        behind = "-" if previous is None else f"{previous.term}/{previous.index}"
        return f"-> {to} append term {message.term} +{count} after {behind} commit {message.leader_commit}"
    if isinstance(message, AppendReply):
        return (
            f"-> {to} {message.result.name} term {message.term} match {message.match_index} next {message.next_index}"
        )
    if isinstance(message, VoteRequest):
        kind = "pre-vote" if message.is_pre_vote else "vote"
        return f"-> {to} {kind} term {message.term} last {message.last.term}/{message.last.index}"
    if isinstance(message, VoteReply):
        kind = "pre-vote" if message.is_pre_vote else "vote"
        return f"-> {to} {kind} {'granted' if message.granted else 'refused'} term {message.term}"
    return f"-> {to} {type(message).__name__}"
