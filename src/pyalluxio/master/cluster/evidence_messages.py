"""Carries an `Inheritance` in the replies to the heartbeats of standbys."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress

from pyalluxio.master.namespace.freshness.inheritance import Evidence, Inheritance
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.state import features
from pyalluxio.master.state.tx import View
from pyalluxio.wire.gen import evidence_pb2 as pb

PIECES_MAX = 500  # in one reply, which is one step of the event loop


class EvidenceMessages:
    """Both ends, for one master; `view` opens its committed state."""

    def __init__(self, inheritance: Inheritance, view: Callable[[], View], now_s: Callable[[], float]) -> None:
        self._inheritance = inheritance
        self._view = view
        self.now_s = now_s

    def after(self, position: int) -> pb.EvidenceBatch:
        """Return the leader's next batch for a standby."""
        with self._view() as tx:
            if not features.is_on(tx, features.Feature.EXTENSIONS):
                return pb.EvidenceBatch()
        pieces, position, has_more = self._inheritance.after(position, PIECES_MAX)
        batch, now_s = pb.EvidenceBatch(position=position, hasMore=has_more), self.now_s()
        for each in pieces:
            with suppress(ValueError):  # a name in a storage may not be UTF-8
                piece = pb.Evidence(path=each.path, after=each.after, upto=each.upto, version=map(int, each.version))
                piece.ageS, piece.descendants = max(0.0, now_s - each.asked_s), each.descendants
                batch.pieces.append(piece)
        return batch

    def take(self, batch: pb.EvidenceBatch, reported_s: float) -> None:
        """Add the reply to a heartbeat that this standby sent at a time of `now_s`."""
        for each in batch.pieces:
            depth, version = Descendants(each.descendants), tuple(each.version)
            self._inheritance.take(Evidence(each.path, -each.ageS, depth, each.after, each.upto, version), reported_s)
