"""Catches up when this member's log ends before the leader's begins: it continues after another master's snapshot.

    journal: wanted(position) ──> a snapshot that reaches it: on this disk already, else fetched
                                      ──> a copy of it beside the live state ──> journal: install_snapshot
                                                journal's thread: restore ──> the event loop: the state is swapped

Rule 1: there is at most one attempt at a time. If it fails, the journal is informed that there is no snapshot; the
        leader asks again, and the next attempt begins after a pause that grows.
Rule 2: the journal decides whether a snapshot is still needed: the log may have overtaken it.
Rule 3: the state is not copied while it is swapped (`DurableState.installing`), so the journal's thread, which waits
        for the swap, never waits for a copy.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from typing import Protocol

from pyalluxio.concurrency.retry import RetryPolicy
from pyalluxio.errors import AlluxioError, DataLoss
from pyalluxio.ids import Index
from pyalluxio.journal.node import LogPosition
from pyalluxio.master.metastore.durable_state import DurableState
from pyalluxio.master.metastore.snapshots import Snapshot
from pyalluxio.raft.messages import Configuration

log = logging.getLogger(__name__)

RETRIES = RetryPolicy.endless(500, 10_000).without_jitter()
# The swap consists of two renames and opening a file.
RESTORE_TIMEOUT_S = 60.0


class Journal(Protocol):
    """The part of the journal that `CatchUp` uses; `JournalNode` is one."""

    def install_snapshot(
        self, position: LogPosition, configuration: Configuration | None, restore: Callable[[], None]
    ) -> asyncio.Future[bool]: ...
    def snapshot_unavailable(self) -> None: ...


class Fetch(Protocol):
    """Fetches a snapshot that contains everything up to an entry; `SnapshotFetch` is one."""

    async def fetch(self, needed: Index) -> Snapshot: ...


class CatchUp:
    """Fetches and installs the snapshots that the journal requests."""

    def __init__(
        self,
        state: DurableState,
        journal: Journal,
        fetch: Fetch,
        state_replaced: Callable[[], Awaitable[None]],
        *,
        retries: RetryPolicy = RETRIES,
    ) -> None:
        """
        state_replaced  called when the store contains another state
        retries         how long to wait after a failure
        """
        self._state = state
        self._journal = journal
        self._fetch = fetch
        self._state_replaced = state_replaced
        self._retries = retries
        self._wanted: LogPosition | None = None
        self._is_wanted = asyncio.Event()

    def wanted(self, position: LogPosition) -> None:
        """Request a snapshot, since the leader's log begins at `position`; called by the journal on the event loop."""
        if self._wanted is None:
            log.info("The leader's log begins at entry %d: this master needs a snapshot.", position.index)
        self._wanted = position
        self._is_wanted.set()

    async def run(self) -> None:
        """Fetch requested snapshots until cancelled."""
        failures = 0
        while True:
            await self._is_wanted.wait()
            wanted = self._wanted
            assert wanted is not None
            reached = Index(wanted.index - 1)
            try:
                reached = await self._catch_up(reached)
                failures = 0
            except (AlluxioError, OSError) as error:
                log.warning("This master cannot catch up yet: %s", error)
                failures += 1
                await asyncio.sleep(self._retries.pause_s(failures))
                self._journal.snapshot_unavailable()
            # A later one may be requested by now.
            if self._wanted is not None and self._wanted.index - 1 <= reached:
                self._wanted = None
                self._is_wanted.clear()

    async def _catch_up(self, needed: Index) -> Index:
        """Continue after a snapshot that reaches `needed`, if it is still needed; return how far it reaches."""
        # A crash may have ended an attempt after its snapshot had arrived.
        snapshot = await asyncio.to_thread(self._state.snapshots.newest)
        if snapshot is None or snapshot.position.index < needed:
            snapshot = await self._fetch.fetch(needed)
        async with self._state.installing():
            try:
                await asyncio.to_thread(self._state.prepare, snapshot)
            except DataLoss:
                await asyncio.to_thread(self._state.snapshots.discard, snapshot)
                raise
            configuration = None if snapshot.configuration is None else snapshot.configuration[1]
            is_in_place = await self._journal.install_snapshot(snapshot.position, configuration, self._restorer())
        if is_in_place:
            log.info("This master continues after the snapshot up to entry %d.", snapshot.position.index)
        else:
            log.info("The log has overtaken the snapshot up to entry %d.", snapshot.position.index)
        await asyncio.to_thread(self._state.remove_replaced)
        return snapshot.position.index

    def _restorer(self) -> Callable[[], None]:
        """Return the function by which the journal's thread swaps the state; it blocks until that is done."""
        loop = asyncio.get_running_loop()
        is_done = False

        async def swap() -> None:
            nonlocal is_done
            # The journal repeats all of its steps if its disk was full at a later one.
            if not is_done:
                await self._state.restore()
                await self._state_replaced()
                is_done = True

        def restore() -> None:
            asyncio.run_coroutine_threadsafe(swap(), loop).result(RESTORE_TIMEOUT_S)

        return restore
