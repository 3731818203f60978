"""Lets a running job outwait an outage of the cluster.

A client that has never had an answer may have a wrong address, and should say so soon. One that has had an answer is
part of a job, which would lose hours if it failed. So it waits for `WAIT_MS`, unless the user has set a duration. A
forked child, such as a process of a data loader, continues the job of its parent.

A change waits that long only while the masters are seen to be down. Behind a cut network they may go on, and forget
that they have applied its first attempt (`docs/internals/applied-once.md`).
"""

from __future__ import annotations

import logging
import math
import os

from pyalluxio.concurrency.retry import Retry, now_s
from pyalluxio.errors import AlluxioError, ConnectionRefused, NoLeader, Status

log = logging.getLogger(__name__)

DURATION = "alluxio.user.rpc.retry.max.duration"
WAIT_MS = 900_000
REPORT_AFTER_S, REPORT_EVERY_S = 5.0, 60.0

# By the addresses of a cluster's masters: the process of the first job's client that they have answered.
_reached_by: dict[tuple[str, ...], int] = {}


class Patience:
    """The waits of one job's client; `has_duration`: the user has set one."""

    def __init__(self, addresses: tuple[str, ...], *, has_duration: bool) -> None:
        self._addresses = addresses
        self.has_duration = has_duration
        self._has_reached = _reached_by.get(addresses, os.getpid()) != os.getpid()
        self._report_at_s = -math.inf

    def note_answer(self) -> None:
        self._has_reached = True
        _reached_by.setdefault(self._addresses, os.getpid())

    def prolong(self, retry: Retry) -> None:
        """Give a retry the time of an outage, if this client waits that long."""
        if self._has_reached and not self.has_duration:
            retry.policy = retry.policy._replace(duration_max_ms=WAIT_MS)

    def note_failure(self, retry: Retry, error: AlluxioError, *, is_change: bool) -> None:
        """Prolong the retry of a master's call, and log why it waits."""
        if error.status is not Status.UNAVAILABLE:
            return
        if not is_change or _are_masters_down(error):
            self.prolong(retry)
        if retry.elapsed_s() >= REPORT_AFTER_S and retry.remaining_s() and now_s() >= self._report_at_s:
            self._report_at_s = now_s() + REPORT_EVERY_S
            log.warning("Waiting for a master, for up to %.0f s more (%s): %s", retry.remaining_s(), DURATION, error)


def _are_masters_down(error: AlluxioError) -> bool:
    """Return whether a master's host has answered, and has no leader to offer."""
    if isinstance(error, NoLeader):
        return not error.no_master_answered or any(map(_are_masters_down, error.answers))
    return isinstance(error, ConnectionRefused)
