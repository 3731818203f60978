"""The limits of the journal, read once from the configuration."""

from __future__ import annotations

from typing import TYPE_CHECKING

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.conf import heartbeats
from pyalluxio.raft.options import CoreOptions

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

MB = 1 << 20
# The unit of time of the core. Times on the wire are milliseconds.
TICK_MS = 20
# A busy leader's next append contains the commit index: separate messages for it would double their number.
COMMIT_WAIT_TICKS = 1
# The rest is a margin for clocks that run at different speeds.
LEASE_PERCENT = 70


class JournalOptions(Struct, frozen=True):
    """Bounds of one journal; the defaults are those of the configuration table where a property exists.

    segment_size_max_bytes   a log segment is closed before it grows beyond this
    entry_size_max_bytes     a larger proposal is refused
    queue_size_max_bytes     proposals that wait for their commit; beyond it, callers have to try again
    batch_size_max_bytes     the size of one write with one fsync
    apply_window_bytes       committed entries that were delivered to the state machine and are not applied yet
    retain_bytes             the size of the log that is kept although the state no longer needs it
    free_space_min_bytes     with less free space, no new entries are proposed
    wait_for_space_s         for this long after that, callers are told to try again: a worker may be making room
    cache_bytes              newest entries kept in memory, so that recent entries are not read from disk; as
                             objects, small ones take three times their size
    fsync                    False trades durability for speed (`…unsafe.flush.enabled`)
    election_timeout_min_ms, election_timeout_max_ms  as in Raft; a quorum of one does not wait
    heartbeat_ms             the interval of a leader's heartbeats
    promise_ms               how long a voter does not grant votes after an append, and after its own start
    lease_percent            the part of the promise that a leader's lease uses; 0: no lease, every read needs a
                             majority
    append_size_max_bytes    entries in one request to a follower
    watchdog_s               a leader hands over if its event loop makes no progress for this long; 0: never
    join_timeout_s           how long a member without a journal waits for a leader before it gives up
    feature_level            the highest feature level that this member supports, which it reports to the leader
    gathers_entries          a follower delivers committed entries once per tick, which saves much of their CPU time
    """

    segment_size_max_bytes: int = 10 * MB
    entry_size_max_bytes: int = 10 * MB
    queue_size_max_bytes: int = 160 * MB
    batch_size_max_bytes: int = 16 * MB
    apply_window_bytes: int = 32 * MB
    retain_bytes: int = 64 * MB
    free_space_min_bytes: int = 64 * MB
    wait_for_space_s: float = 0.0
    cache_bytes: int = 2 * MB
    fsync: bool = True
    election_timeout_min_ms: int = 1000
    election_timeout_max_ms: int = 2000
    heartbeat_ms: int = 100
    promise_ms: int = 300
    lease_percent: int = LEASE_PERCENT
    append_size_max_bytes: int = 1 * MB
    watchdog_s: float = 2.0
    join_timeout_s: float = 30.0
    feature_level: int = 0
    gathers_entries: bool = True

    def core_options(self) -> CoreOptions:
        """Return the options of the core, which counts ticks."""
        return replace(
            CoreOptions.of_ms(
                tick_ms=TICK_MS,
                election_timeout_min_ms=self.election_timeout_min_ms,
                election_timeout_max_ms=self.election_timeout_max_ms,
                heartbeat_ms=self.heartbeat_ms,
                promise_ms=self.promise_ms,
            ),
            lease_percent=self.lease_percent,
            append_bytes_max=self.append_size_max_bytes,
            feature_level=self.feature_level,
            commit_wait_ticks=COMMIT_WAIT_TICKS,
        )

    @classmethod
    def of(cls, conf: Configuration) -> JournalOptions:
        """Return the options from the master's properties."""
        return cls(
            segment_size_max_bytes=conf.size_bytes("alluxio.master.journal.log.size.bytes.max"),
            entry_size_max_bytes=conf.size_bytes("alluxio.master.embedded.journal.entry.size.max"),
            queue_size_max_bytes=conf.size_bytes("alluxio.master.embedded.journal.flush.size.max"),
            retain_bytes=conf.size_bytes("alluxio.master.embedded.journal.log.retained.size"),
            fsync=not conf.boolean("alluxio.master.embedded.journal.unsafe.flush.enabled"),
            election_timeout_min_ms=conf.duration_ms("alluxio.master.embedded.journal.election.timeout.min"),
            election_timeout_max_ms=conf.duration_ms("alluxio.master.embedded.journal.election.timeout.max"),
            # A longer timeout for a silent leader also applies to one that hangs.
            watchdog_s=conf.duration_ms("alluxio.master.embedded.journal.election.timeout.max") / 1000,
            heartbeat_ms=heartbeats.interval_ms(conf),
            promise_ms=conf.duration_ms("alluxio.master.embedded.journal.promise.duration"),
            lease_percent=LEASE_PERCENT if conf.boolean("alluxio.master.embedded.journal.lease.enabled") else 0,
        )
