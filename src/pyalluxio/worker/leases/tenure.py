"""Until when a worker may answer from its table. Pure: times are passed in.

Rule 1: one request is under way at a time. The reply to one that was given up is never applied.
Rule 2: a lease counts from before its request was sent, on a clock that goes on while the process or the host sleeps.
Rule 3: the statuses of a reply, then its recalls, and the new end of the lease become visible at once. Only the next
        request acknowledges them.
Rule 4: the table outlives a lease and a leader. It is void if the leader names another holder, has other settings, or
        has begun with an older journal than the table or a folder lease has seen.
Rule 5: a table that an earlier process has saved has no lease, until the leader names its holder as the predecessor.
"""

from __future__ import annotations

import math

from pyalluxio.wire.leases import Renewal

CLOCK_RATE_MIN = 0.97  # of this host against the leader's
WAIT_S = 0.7
# A renewal is due while so much of the lease is left, which has to bridge a fail-over.
RESERVE_S = 1.4


class Tenure:
    """`last` is the renewal that the next request acknowledges."""

    def __init__(self, saved: Renewal | None = None) -> None:
        self.last = saved or Renewal()
        self.is_saved = saved is not None  # `last` is that of an earlier process, so its holder must not be renewed
        self.until_s = -math.inf

    def wait_s(self, now_s: float) -> float:
        """Return for how long the leader may hold the next renewal back, if the lease is to continue."""
        return max(0.0, min(WAIT_S, self.until_s - RESERVE_S - now_s))

    def note_sequence(self, sequence: int) -> None:
        """Record how far the journal was at any reply of the present leadership. Replies overtake each other."""
        if sequence > self.last.sequence:
            self.last = self.last._replace(sequence=sequence)

    def accept(self, renewal: Renewal, asked_s: float) -> bool:
        """Take a reply; return whether the table has to be emptied first."""
        last, self.last = self.last, renewal
        if renewal.leadership == last.leadership:
            self.note_sequence(last.sequence)
        self.is_saved = False
        self.until_s = asked_s + renewal.lease_s * CLOCK_RATE_MIN
        is_rolled_back = renewal.leadership != last.leadership and renewal.first_sequence < last.sequence
        is_other_table = (renewal.predecessor or renewal.holder) != last.holder
        return is_other_table or renewal.settings != last.settings or is_rolled_back
