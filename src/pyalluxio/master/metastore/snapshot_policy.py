"""When a snapshot is taken, and how far the log is shortened after it."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from pyalluxio.errors import DiskFull
from pyalluxio.ids import Index
from pyalluxio.journal.node import JournalStatus, Role
from pyalluxio.master.metastore.durable_state import DurableState

log = logging.getLogger(__name__)

SNAPSHOT_LOG_BYTES = 256 << 20
SYNC_INTERVAL_S = 30.0
CHECK_INTERVAL_S = 1.0
RETRY_INTERVAL_S = 60.0
COMPACT_INTERVAL_S = 30.0
LIVING_MS = 5_000


async def take_snapshots(
    state: DurableState,
    log_bytes: Callable[[], int],
    state_durable: Callable[[Index], None],
    log_bytes_max: int = SNAPSHOT_LOG_BYTES,
    retained_bytes: int = 0,
) -> None:
    """Take a snapshot whenever the log has grown by `log_bytes_max`, in every role, until cancelled.

    If the disk is short of space after many deletions, the store is compacted, and a snapshot shortens the log.

    log_bytes       the size of the log on disk
    state_durable   gets the index of each snapshot: the log up to it may be deleted
    retained_bytes  how much of the log may be kept on purpose after a snapshot, without causing another one
    """
    # The size of the log after the last snapshot; measured a round later, when the log has been shortened.
    stayed_bytes: int | None = 0
    waited_s = 0.0
    version, compacts_in_s, retries_in_s = None, 0.0, 0.0
    while True:
        await asyncio.sleep(CHECK_INTERVAL_S)
        waited_s += CHECK_INTERVAL_S
        if waited_s >= SYNC_INTERVAL_S:
            waited_s = 0.0
            # Write-back errors show up here, long before the disk is needed for a snapshot.
            await state.write_back()
        if stayed_bytes is None:
            stayed_bytes = min(log_bytes(), retained_bytes)
        before, version = version, state.store.version
        compacts_in_s -= CHECK_INTERVAL_S
        retries_in_s -= CHECK_INTERVAL_S
        try:
            has_shrunk = compacts_in_s <= 0 and version == before and state.should_compact()
            if has_shrunk:
                compacts_in_s = COMPACT_INTERVAL_S
                await state.compact()
            if has_shrunk or (retries_in_s <= 0 and log_bytes() - stayed_bytes >= log_bytes_max):
                await state.checkpoint(state_durable)
                stayed_bytes = None
        except (DiskFull, OSError) as error:
            log.error("No snapshot of the namespace could be taken, the log keeps growing: %s", error)
            retries_in_s = RETRY_INTERVAL_S  # compaction goes on, since that is what makes room


def purgeable(status: JournalStatus, snapshot_index: Index, kept_bytes_max: int) -> Index:
    """Return up to which entry the log may be deleted, at most `snapshot_index`.

    A member that fetches a snapshot, or reads the log after one, would never catch up if the leader's log were
    shortened ahead of it every minute. So entries that a live member lacks are kept; a member that does not answer is
    not waited for, and gets a snapshot later.

    kept_bytes_max   a longer log is shortened even if members need it
    """
    if status.role is not Role.LEADER or status.log_size_bytes > kept_bytes_max:
        return snapshot_index
    needed = [
        peer.match_index
        for peer in status.peers
        if peer.match_index is not None and peer.last_contact_ms is not None and peer.last_contact_ms <= LIVING_MS
    ]
    return min([snapshot_index, *needed])
