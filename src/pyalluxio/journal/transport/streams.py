"""The append streams that peers have opened to this member, and the detection of peers that have stopped.

A stream belongs to the peer named in its metadata; a Java peer's to the sender of its first message. If a peer's last
stream ends and no new one is opened within the grace period, it is reported once: its process was killed, or is
unreachable.

    open ──(names its peer)──> counted ──(ends)──> not counted ──(the last one, and none within the grace)──> reported
"""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable

import grpc

from pyalluxio.ids import Term
from pyalluxio.raft.messages import NO_PEER, AppendReply, AppendRequest, PeerId
from pyalluxio.runtime.bounded_map import BoundedMap

# Unanswered requests of one stream; Ratis allows a leader 128.
PENDING_MAX = 1024


class InboundStream:
    """One append stream of a peer. Replies are queued; the handler that owns the stream writes them."""

    def __init__(self, context: grpc.ServicerContext, opened_at: float) -> None:
        self.peer = NO_PEER
        self.opened_at = opened_at
        self.failure: BaseException | None = None
        self.failed_call: tuple[int, bool] | None = None
        self._context = context
        self._replies: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._pending: BoundedMap[tuple[int, bool], Term] = BoundedMap(PENDING_MAX)
        self._lock = threading.Lock()

    def expect(self, request: AppendRequest) -> None:
        """Record that a request arrived on this stream, which has to get the reply."""
        with self._lock:
            self._pending[request.call_id, request.is_heartbeat] = request.term

    def takes(self, reply: AppendReply) -> bool:
        """Return whether this stream waits for a reply, and stop waiting for it.

        A reply from before a request's term belongs to a request with the same number from an earlier leadership.
        """
        with self._lock:
            key = (reply.call_id, reply.is_heartbeat)
            term = self._pending.get(key)
            if term is None or reply.term < term:
                return False
            del self._pending[key]
            return True

    def answer(self, data: bytes) -> None:
        self._replies.put(data)

    def next_answer(self) -> bytes | None:
        """Wait for a reply to write; None: the stream has to end."""
        return self._replies.get()

    def end(self) -> None:
        """Make the handler end the stream after the queued replies."""
        self._replies.put(None)

    def cancel(self) -> None:
        self._context.cancel()


class StreamLedger:
    """All inbound append streams. Thread-safe."""

    def __init__(self, grace_s: float, clock: Callable[[], float]) -> None:
        self._grace_s = grace_s
        self._clock = clock
        self._lock = threading.Lock()
        self._streams: set[InboundStream] = set()
        self._by_peer: dict[PeerId, list[InboundStream]] = {}
        self._gone_at: dict[PeerId, float] = {}

    def __len__(self) -> int:
        return len(self._streams)

    def open(self, stream: InboundStream, streams_max: int) -> bool:
        """Add a stream; return False if there are too many."""
        with self._lock:
            if len(self._streams) >= streams_max:
                return False
            self._streams.add(stream)
            return True

    def name(self, stream: InboundStream, peer: PeerId, per_peer_max: int) -> InboundStream | None:
        """Assign a stream to its peer; return the peer's oldest one if it has to be closed."""
        with self._lock:
            if stream not in self._streams:
                return None
            stream.peer = peer
            streams = self._by_peer.setdefault(peer, [])
            streams.append(stream)
            self._gone_at.pop(peer, None)
            return streams[0] if len(streams) > per_peer_max else None

    def close(self, stream: InboundStream) -> bool:
        """Remove a stream; return True if it was its peer's last one, and the grace period begins. May be repeated."""
        with self._lock:
            if stream not in self._streams:
                return False
            self._streams.discard(stream)
            streams = self._by_peer.get(stream.peer)
            if streams is None:
                return False
            streams.remove(stream)
            if streams:
                return False
            del self._by_peer[stream.peer]
            self._gone_at[stream.peer] = self._clock()
            return True

    def take_stopped(self) -> list[PeerId]:
        """Return the peers whose grace period has ended, each once."""
        if not self._gone_at:
            return []
        with self._lock:
            latest = self._clock() - self._grace_s
            gone = [peer for peer, since in self._gone_at.items() if since <= latest]
            for peer in gone:
                del self._gone_at[peer]
            return gone

    def next_due_s(self) -> float | None:
        """Return in how many seconds the next grace period ends; None: there is none."""
        with self._lock:
            if not self._gone_at:
                return None
            return max(0.0, min(self._gone_at.values()) + self._grace_s - self._clock())

    def unnamed(self, before: float) -> list[InboundStream]:
        """Return the streams that were opened before this time and whose sender is still unknown."""
        with self._lock:
            return [each for each in self._streams if each.peer == NO_PEER and each.opened_at < before]

    def of_peer(self, peer: PeerId) -> list[InboundStream]:
        with self._lock:
            return list(self._by_peer.get(peer, ()))

    def all(self) -> list[InboundStream]:
        with self._lock:
            return list(self._streams)
