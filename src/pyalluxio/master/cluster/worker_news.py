"""Tells each worker which of its periodic calls would bring something new, so that an idle one makes none of them.

Pins, shares, orders to persist and the commands of heartbeats each have their own call, as in 2.9. A worker that made
each of them every second would cost the leader three times as much as its lease does. So the replies to its renewals
and heartbeats have a `News` message, and the worker makes a call only if that differs from what it knows
(`worker/masters/leader_news.py`).
"""

from __future__ import annotations

from collections.abc import Callable

from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.cluster.shares import Shares
from pyalluxio.master.persist.persistence import Persistence
from pyalluxio.master.persist.pinned_files import PinnedFiles
from pyalluxio.wire.gen.news_pb2 import News


class WorkerNews:
    """The news of one master, for as long as it leads. `masters_version` is that of a heartbeat's reply."""

    def __init__(
        self,
        blocks: BlockMaster,
        pins: PinnedFiles,
        shares: Shares,
        persistence: Persistence,
        masters_version: Callable[[], int],
    ) -> None:
        self._blocks = blocks
        self._pins = pins
        self._shares = shares
        self._persistence = persistence
        self._masters_version = masters_version

    def note_alive(self, worker_id: int) -> None:
        """Count a renewal as the heartbeat of a worker that has nothing to report."""
        self._blocks.registry.note_alive(worker_id, self._blocks.clock.now_ms())

    def fill(self, news: News, worker_id: int) -> None:
        """Write the news for a worker into a reply. Costs O(1), however many workers and files there are."""
        registry = self._blocks.registry
        news.pinListId = self._pins.list_id
        news.pinVersion = self._pins.version
        if self._shares.is_on:
            news.sharesMark = self._shares.mark()
        if self._persistence.may_have_orders(worker_id):
            news.mayHaveOrders = True
        if not registry.needs_heartbeat(worker_id):
            news.reportMark = hash((self._blocks.term(), registry.worker_count, self._masters_version())) | 1
