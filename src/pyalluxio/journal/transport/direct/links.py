"""Framing, flow control and reconnection of direct links. Pure: the caller moves the bytes and passes the time.

    frame    | length, 4 bytes big-endian | content |        a frame without content is a sign of life

Rule 1: a link carries appends with entries from the member that dialled, and their replies back. All other messages,
        and all messages for a peer without a link, are left to gRPC. So no election or heartbeat waits for a link.
Rule 2: nothing outlives its link: not a part of a frame, and not a request that waits for its reply.
Rule 3: both ends send something at least every `SIGN_OF_LIFE_S`. A link on which nothing arrived for `SILENCE_S` is
        closed: a firewall may have dropped it while heartbeats still pass.
Rule 4: unsent bytes are bounded. An append that is dropped, or that a closed link has not answered, is reported.
Rule 5: a peer is dialled by one attempt at a time, with growing pauses, and at once when it is heard from anew.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable
from typing import Final

from msgspec import Struct, field

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import RemoteProtocolError
from pyalluxio.ids import Term
from pyalluxio.journal.transport.direct import append_codec
from pyalluxio.raft.messages import AppendReply, AppendRequest, Message, PeerId
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.links.link_frames import FrameReader, Framing

FRAMING: Final = Framing(">I")
LIMIT_PROPERTY: Final = "alluxio.master.embedded.journal.transport.max.inbound.message.size"
SIGN_OF_LIFE_S: Final = 0.2
SILENCE_S: Final = 0.8
DIAL_RETRIES: Final = RetryPolicy.endless(100, 60_000).without_jitter()
# A link that lasted this long has worked: the pauses begin anew after it.
STEADY_S: Final = 5.0
# Of one link. A member whose disk is full answers nothing.
UNANSWERED_MAX: Final = 1024
INCOMING_MAX: Final = 32


def frame(content: bytes) -> bytes:
    """Return content as a frame."""
    return FRAMING.frame(0, 0, content)


class Link(Struct, eq=False):
    """One connection.

    unsent      what the caller has to write; it deletes what it has written
    unanswered  the terms of appends by their call ids
    why_closed  "" while it is open
    """

    peer: PeerId
    is_outgoing: bool
    opened_at_s: float
    heard_at_s: float
    sent_at_s: float
    unread: FrameReader
    unsent: bytearray = field(default_factory=bytearray)
    unanswered: BoundedMap[int, Term] = field(default_factory=lambda: BoundedMap(UNANSWERED_MAX))
    why_closed: str = ""


class _Dial(Struct):
    """When a peer is dialled next; never while an attempt is in progress or a link is open."""

    due_at_s: float = -math.inf
    failures: int = 0


class Links:
    """All direct links of one member.

    After each call the caller carries out these three and empties them:

    writable     links with new unsent bytes
    closed       links whose sockets are to be closed
    unreachable  peers for which appends were lost
    """

    def __init__(self, own_id: PeerId, *, frame_bytes_max: int, unsent_bytes_max: int) -> None:
        self._own_id = own_id
        self._frame_bytes_max = frame_bytes_max
        self._unsent_bytes_max = unsent_bytes_max
        self._dials: dict[PeerId, _Dial] = {}
        self.outgoing: dict[PeerId, Link] = {}
        self.incoming: dict[PeerId, Link] = {}
        self.writable: list[Link] = []
        self.closed: list[Link] = []
        self.unreachable: list[PeerId] = []

    # --- messages --------------------------------------------------------------------------------------------------

    def route(self, messages: Iterable[Message], now_s: float) -> list[Message]:
        """Queue the messages that a link carries; return the rest."""
        rest: list[Message] = []
        for message in messages:
            if type(message) is AppendRequest and message.entries and (link := self.outgoing.get(message.to)):
                if len(link.unsent) >= self._unsent_bytes_max:
                    self.unreachable.append(link.peer)
                else:
                    link.unanswered[message.call_id] = message.term
                    self._queue(link, append_codec.encode_request(message), now_s)
            elif type(message) is AppendReply and (link := self._asker_of(message)):
                if len(link.unsent) >= self._unsent_bytes_max:
                    self.close(link, "it does not read its replies", now_s)
                else:
                    self._queue(link, append_codec.encode_reply(message), now_s)
            else:
                rest.append(message)
        return rest

    def _asker_of(self, reply: AppendReply) -> Link | None:
        """Return the link that waits for a reply, and stop waiting. Call ids begin anew in each term."""
        link = self.incoming.get(reply.to)
        if link is None or reply.is_heartbeat or reply.term < link.unanswered.get(reply.call_id, math.inf):
            return None
        del link.unanswered[reply.call_id]
        return link

    def _queue(self, link: Link, content: bytes, now_s: float) -> None:
        if not link.unsent:
            self.writable.append(link)
        link.unsent += frame(content)
        link.sent_at_s = now_s

    def received(self, link: Link, data: bytes | memoryview, now_s: float) -> list[Message]:
        """Return the messages that further bytes of a link complete. Invalid ones close the link."""
        messages: list[Message] = []
        if link.why_closed:
            return messages
        link.heard_at_s = now_s
        try:
            for _, _, _, content in link.unread.feed(bytes(data)):
                if content:
                    messages.append(self._decode(link, content))
        except RemoteProtocolError as error:
            self.close(link, str(error), now_s)
        return messages

    def _decode(self, link: Link, content: bytes) -> Message:
        if link.is_outgoing:
            reply = append_codec.decode_reply(content, link.peer, self._own_id)
            if reply.term >= link.unanswered.get(reply.call_id, math.inf):
                del link.unanswered[reply.call_id]
            return reply
        request = append_codec.decode_request(content, link.peer, self._own_id)
        link.unanswered[request.call_id] = request.term
        return request

    # --- connections -----------------------------------------------------------------------------------------------

    def set_peers(self, peers: Collection[PeerId], now_s: float) -> None:
        """Set the peers to dial. Incoming links stay: a leader may be unknown here."""
        for peer in [peer for peer in self.outgoing if peer not in peers]:
            self.close(self.outgoing[peer], "it is no longer a member", now_s)
        self._dials = {peer: self._dials.get(peer) or _Dial() for peer in peers}

    def tick(self, now_s: float) -> list[PeerId]:
        """Do what is due, after everything that has arrived was read; return the peers to dial now."""
        for link in (*self.outgoing.values(), *self.incoming.values()):
            if now_s - link.heard_at_s > SILENCE_S:
                self.close(link, f"nothing has arrived for {now_s - link.heard_at_s:.1f} s", now_s)
            elif now_s - link.sent_at_s >= SIGN_OF_LIFE_S and not link.unsent:
                self._queue(link, b"", now_s)
        due = [peer for peer, dial in self._dials.items() if dial.due_at_s <= now_s]
        for peer in due:
            self._dials[peer].due_at_s = math.inf
        return due

    def heard_of(self, peer: PeerId) -> None:
        """Handle a new gRPC stream of a peer: it is running, perhaps with another version than before."""
        if dial := self._dials.get(peer):
            dial.failures = 0
            if dial.due_at_s < math.inf:
                dial.due_at_s = -math.inf

    def dial_later(self, peer: PeerId, now_s: float) -> None:
        """Handle an attempt that has failed."""
        if (dial := self._dials.get(peer)) and peer not in self.outgoing:
            dial.failures += 1
            dial.due_at_s = now_s + DIAL_RETRIES.pause_s(dial.failures)

    def opened(self, peer: PeerId, now_s: float, *, is_outgoing: bool) -> Link:
        """Return the link for a new connection. It replaces an earlier one; an unwanted one is closed at once."""
        links = self.outgoing if is_outgoing else self.incoming
        if earlier := links.get(peer):
            self.close(earlier, "a new connection replaces it", now_s)
        unread = FrameReader(FRAMING, self._frame_bytes_max, LIMIT_PROPERTY)
        link = links[peer] = Link(peer, is_outgoing, now_s, now_s, now_s, unread)
        if not is_outgoing:
            if len(links) > INCOMING_MAX:
                self.close(link, f"{INCOMING_MAX} peers are connected already", now_s)
        elif dial := self._dials.get(peer):
            dial.due_at_s = math.inf
        else:
            self.close(link, "it is no longer a member", now_s)
        return link

    def close(self, link: Link, why: str, now_s: float) -> None:
        """End a link; may be repeated."""
        if link.why_closed:
            return
        link.why_closed = why
        link.unsent.clear()
        self.closed.append(link)
        if not link.is_outgoing:
            del self.incoming[link.peer]
            return
        del self.outgoing[link.peer]
        if link.unanswered:
            self.unreachable.append(link.peer)
        if now_s - link.opened_at_s >= STEADY_S and (dial := self._dials.get(link.peer)):
            dial.failures = 0
        self.dial_later(link.peer, now_s)
