"""The queue of stimuli for a member's driver, from the event loop, the transport and the state machine.

Rule 1: every method may be called from any thread, and none of them waits.
Rule 2: stimuli from the network are bounded in number; further messages are dropped, as on a bad network. Those from
        the event loop are bounded at their source (`queue_size_max_bytes`).
Rule 3: a token (`future`) is returned unchanged in a delivery; only the event loop's side uses it.
"""

from __future__ import annotations

import queue
import threading
from collections.abc import Callable
from typing import Any

from msgspec import Struct

from pyalluxio.ids import Index
from pyalluxio.raft.messages import Configuration, LogPosition, Message, PeerId

MESSAGES_MAX = 4096

# An asyncio future in `JournalNode`; any object in the simulator.
Token = Any


class Propose(Struct):
    data: bytes
    future: Token
    makes_room: bool = False


class Read(Struct):
    future: Token


class StateDurable(Struct):
    index: Index


class ChangeMembers(Struct):
    """The complete new list, `host:port` each; existing members keep their priority.

    instead_of  the members that it replaces; None: any
    """

    addresses: tuple[str, ...]
    instead_of: frozenset[str] | None
    future: Token


class SetPriorities(Struct):
    """New priorities by `host:port`; other members keep theirs."""

    priorities: dict[str, int]
    future: Token


class Transfer(Struct):
    """`target` is the `host:port` of a member, None: the best one."""

    target: str | None
    timeout_s: float
    future: Token


class JoinAnswered:
    """A leader has answered this member's request to join the quorum, so it need not give up yet."""


class Introduced(Struct):
    """A known master has named another one as a member of their quorum."""

    peer: PeerId


class InstallSnapshot(Struct):
    position: LogPosition
    configuration: Configuration | None
    restore: Callable[[], None]
    future: Token


class SnapshotUnavailable(Struct):
    pass


class StateFull(Struct):
    """The state machine has no space for new entries, with the reason; "": it has space again."""

    why: str


class StateFailing(Struct):
    """The state machine cannot apply committed entries, with the reason; "": it can again."""

    why: str


class Received(Struct):
    message: Message


class Unreachable(Struct):
    peer: PeerId


class StreamsClosed(Struct):
    peer: PeerId


class Stop:
    pass


class Wake:
    pass


Stimulus = (
    Propose
    | Read
    | StateDurable
    | ChangeMembers
    | SetPriorities
    | Transfer
    | JoinAnswered
    | Introduced
    | InstallSnapshot
    | SnapshotUnavailable
    | StateFailing
    | StateFull
    | Received
    | Unreachable
    | StreamsClosed
    | Stop
    | Wake
)


class Inbox:
    """The queue of stimuli, and the two counters of the event loop that the driver reads.

    applied_index   the last entry that the state machine has applied
    loop_beats      increases while the event loop runs
    dropped         messages dropped because the queue was full
    """

    def __init__(self, applied_index: Index) -> None:
        self._queue: queue.SimpleQueue[Stimulus] = queue.SimpleQueue()
        self._lock = threading.Lock()
        self.applied_index = applied_index
        self.is_driver_throttled = False
        self.loop_beats = 0
        self.dropped = 0

    def put(self, stimulus: Stimulus) -> None:
        self._queue.put(stimulus)

    def take(self, timeout_s: float) -> list[Stimulus]:
        """Wait for the first stimulus, at most `timeout_s`; return it with all others in the queue."""
        try:
            first = self._queue.get(timeout=timeout_s)
        except queue.Empty:
            return []
        return [first, *self.take_queued()]

    def take_queued(self) -> list[Stimulus]:
        """Return the stimuli in the queue, without waiting."""
        return [self._queue.get_nowait() for _ in range(self._queue.qsize())]

    # --- from the transport (`transport.Receiver`) -----------------------------------------------------------------

    def received(self, message: Message) -> None:
        if self._queue.qsize() >= MESSAGES_MAX:
            with self._lock:
                self.dropped += 1
            return
        self._queue.put(Received(message))

    def unreachable(self, peer: PeerId) -> None:
        if self._queue.qsize() < 2 * MESSAGES_MAX:
            self._queue.put(Unreachable(peer))

    def streams_closed(self, peer: PeerId) -> None:
        if self._queue.qsize() < 2 * MESSAGES_MAX:
            self._queue.put(StreamsClosed(peer))

    # --- from the loop ---------------------------------------------------------------------------------------------

    def set_applied(self, index: Index) -> None:
        """Publish the applied index; wakes the driver if it is waiting for space to deliver entries."""
        with self._lock:
            # A snapshot may have advanced the state beyond an `applied` that was already on its way.
            self.applied_index = max(index, self.applied_index)
        if self.is_driver_throttled:
            self._queue.put(Wake())

    def beat(self) -> None:
        """Show that the loop runs."""
        self.loop_beats += 1
