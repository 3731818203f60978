"""The real core of direct links between simulated masters: connections deliver bytes in pieces, break, or fall silent.

A connection that has fallen silent stays so when the network is mended, as behind a firewall that has forgotten it.
"""

from __future__ import annotations

import random
from collections import deque
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from pyalluxio.journal.transport.direct.links import Link, Links
from pyalluxio.raft.messages import AppendReply, AppendRequest, Message, PeerId
from tests.sim.checker import check

if TYPE_CHECKING:
    from tests.sim.member import Member
    from tests.sim.simulation import Simulation

TICK_S = 0.05
BREAKS, FALLS_SILENT = 0.01, 0.002  # shares of all pieces
TROUBLES = ("direct message", "frame torn", "link broken", "link half-open", "link replaced")


@dataclass(eq=False)
class End:
    """One end of a connection: the messages on their way from here, and the appends that have arrived here."""

    host: Host
    link: Link
    other: End = field(init=False)
    on_the_way: deque[Message] = field(default_factory=deque)
    asked: set[int] = field(default_factory=set)
    is_silent: bool = False


class Host:
    """The direct links of one process."""

    def __init__(self, sim: Simulation, member: Member, rng: random.Random) -> None:
        self._sim = sim
        self._member = member
        self._rng = rng
        self._links = Links(member.id, frame_bytes_max=1 << 20, unsent_bytes_max=1 << 20)
        self._ends: dict[Link, End] = {}
        member.later(0.0, self._tick)

    @property
    def is_alive(self) -> bool:
        return self._member.is_alive and self._member.direct is self

    def takes(self, message: Message) -> bool:
        """Send a message if a link carries it, and return whether one does."""
        if self._links.route([message], self._sim.now_s):
            return False
        end = self._ends[self._links.writable[-1]]
        if isinstance(message, AppendReply):
            check(message.call_id in end.asked, f"{message} is sent over a connection that did not ask for it")
        end.on_the_way.append(message)
        self._carry_out()
        return True

    def _tick(self) -> None:
        self._links.set_peers([peer for peer in self._sim.members if peer != self._member.id], self._sim.now_s)
        for peer in self._links.tick(self._sim.now_s):
            self._dial(peer)
        self._carry_out()
        self._member.later(TICK_S, self._tick)

    def _dial(self, peer: PeerId) -> None:
        sim, callee = self._sim, self._sim.members[peer].direct
        assert callee is not None
        if not callee.is_alive or sim.network.is_blocked(self._member.id, peer):
            self._links.dial_later(peer, sim.now_s)
            return
        if self._member.id in callee._links.incoming:
            sim.checker.count("link replaced")
        here, there = self._open(peer, is_outgoing=True), callee._open(self._member.id, is_outgoing=False)
        here.other, there.other = there, here

    def _open(self, peer: PeerId, *, is_outgoing: bool) -> End:
        link = self._links.opened(peer, self._sim.now_s, is_outgoing=is_outgoing)
        end = self._ends[link] = End(self, link)
        return end

    def _carry_out(self) -> None:
        links = self._links
        while links.writable:
            self._write(self._ends[links.writable.pop()])
        while links.closed:
            end = self._ends.pop(links.closed.pop())
            self._sim.trace(self._member.id, f"closes a link with {end.link.peer}: {end.link.why_closed}")
            if any(isinstance(message, AppendRequest) for message in end.on_the_way):
                check(end.link.peer in links.unreachable, f"appends to {end.link.peer} are lost without a report")
            self._pass_on(end, b"")
        while links.unreachable:
            self._member.node.inbox.unreachable(links.unreachable.pop())

    def _write(self, end: End) -> None:
        sim, rng, unsent = self._sim, self._rng, end.link.unsent
        while unsent:
            count = rng.choice([len(unsent), rng.randint(1, len(unsent)), 2])
            self._pass_on(end, bytes(unsent[:count]))
            del unsent[:count]
            fate = 1.0 if sim.is_calm or end.is_silent else rng.random()
            if fate < FALLS_SILENT:
                sim.checker.count("link half-open")
                end.is_silent = True
                end.other.is_silent |= rng.random() < 0.5  # once bytes are lost, no later ones may arrive
            elif fate < BREAKS:
                sim.checker.count("frame torn" if unsent else "link broken")
                end.is_silent = rng.random() < 0.5  # the other end may not notice
                self._links.close(end.link, "it was reset", sim.now_s)

    def _pass_on(self, end: End, data: bytes) -> None:
        """Let bytes arrive at the other end; none stand for the end of the connection."""
        host, network = end.other.host, self._sim.network
        end.is_silent = end.is_silent or network.is_blocked(self._member.id, end.link.peer)
        if host.is_alive and not end.is_silent:
            delay_s = network.weather.delay_s * self._rng.random()
            host._member.later_in_order(f"link {self._member.id}", delay_s, host._arrive, end.other, data)

    def _arrive(self, end: End, data: bytes) -> None:
        if not data:
            self._links.close(end.link, "the peer has closed it", self._sim.now_s)
        why_closed = end.link.why_closed
        for message in self._links.received(end.link, data, self._sim.now_s):
            sent = end.other.on_the_way
            check(bool(sent) and sent.popleft() == message, f"{message} arrives, but was not sent")
            self._sim.checker.count("direct message")
            if isinstance(message, AppendRequest):
                end.asked.add(message.call_id)
            self._sim.deliver(self._member, message)
        check(end.link.why_closed == why_closed, f"correct bytes are refused: {end.link.why_closed}")
        self._carry_out()
