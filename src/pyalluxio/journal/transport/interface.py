"""The interface between a journal member and the network to its peers.

Rule 1: a transport may lose, delay, repeat and reorder messages; it never changes or invents one.
Rule 2: it never blocks the driver. Messages that do not fit into a peer's bounded queue are dropped and reported as
        `unreachable`.
Rule 3: replies are sent with `send`, like requests; the transport finds the stream or the call that waits for one.

`GrpcTransport` speaks Ratis 2.4.1's services. The simulator has its own.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from pyalluxio.raft.messages import Message, Peer, PeerId


class Receiver(Protocol):
    """Receives messages and events of a transport. Called on the transport's threads; never blocks, never raises."""

    def received(self, message: Message) -> None:
        """Handle a message to this member. Its sender may not be in the list of peers."""

    def unreachable(self, peer: PeerId) -> None:
        """Handle the loss of all messages on their way to the peer: `core.report_unreachable`. May be repeated."""

    def streams_closed(self, peer: PeerId) -> None:
        """Handle the end of all streams from the peer, if none was reopened within 50 ms.

        This indicates a killed process: `core.report_streams_closed`.
        """


class Transport(Protocol):
    """Carries messages to and from peers."""

    def start(self, receiver: Receiver) -> None:
        """Open the port and begin to deliver to `receiver`. Once only.

        Raises:  ConfigurationError: the port is taken; names the port, and the process that uses it if known.
        """

    def set_peers(self, peers: Sequence[Peer]) -> None:
        """Set the peers, voters and learners, without this member. At any time, from one thread."""

    def send(self, messages: Sequence[Message]) -> None:
        """Queue messages, each for its `to`; never blocks. Messages to one peer keep their order, except heartbeats.

        A message to a peer that is neither listed nor waiting for this reply is dropped.
        """

    def stop(self, timeout_s: float) -> None:
        """Close the port and all streams, and end all threads. May be repeated, and called without `start`."""
