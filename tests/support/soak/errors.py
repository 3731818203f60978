"""What docs/operate/guarantees.md allows during each event: which errors, and which waits. All else is a finding."""

from __future__ import annotations

import math
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from typing import NamedTuple

# What an event does to the cluster.
MASTER, WORKER, BUCKET, MOUNT, ENDPOINT, NETWORK = "master", "worker", "bucket", "mount", "endpoint", "network"
LOCKS = "locks"  # the host may hold one, and cannot give it back
KILLED = "killed"  # the process had no time to abort its uploads
# The names of events during which the cluster works.
ROTATED_KEYS, FULL_CORES, RESTART, NEW_MEMBER = (
    "rotated keys",
    "full cores",
    "rolling restart",
    "a host leaves and joins",
)
SLOW = "slow"  # bytes or requests get through, but fewer
# For so long after an event, processes may still find their connections dead.
AFTERMATH_S = 10.0
# The times of Guarantees: a job goes on without a failed part; calls give up in an outage; a log's bytes are stored.
GOES_ON_S, OUTAGE_S, LOG_S = 30.0, 20.0, 10.0
SESSION_S = 60.0  # a silent host keeps its locks for so long
# A writer gives up a silent worker, and the leader a silent session. Both may have been idle for a moment before.
SILENT_WORKER_S, SILENT_SESSION_S = 10.0 - 2, SESSION_S - 15
NOTICE_S = 4.0  # until the servers see that a bucket or a line is back
# A fail-over, or the leader's notice of an outage, and a busy machine.
CACHED_S = 15.0
READS, APPENDS = ("read", "reread", "names", "query"), ("log_line", "close_log")
WITHOUT_WORKER = ("rename", "delete")
# Writes without a condition, whose bytes can be sent again.
STARTING_OVER = ("write_whole", "copy")
ONE_REQUEST = (*WITHOUT_WORKER, *STARTING_OVER)  # at the endpoint
# One of these is many calls, of which several can meet an event.
ROUNDS = ("churn", "end_churn", "delta")
# "A reader gets one version of a file, or an error": the one that it has opened is no longer in the bucket.
REPLACED = ("OUT_OF_RANGE", "ESTALE", "503", "disconnected")
_IN_PYTHON = ("UNAVAILABLE", "DEADLINE_EXCEEDED")
# How each interface says that a part has failed. `bucket` is the door of a program that bypasses the cache.
FAILED = {
    "python": _IN_PYTHON,
    "fsspec": _IN_PYTHON,
    "mount": ("EIO",),
    "endpoint": ("503",),
    "bucket": ("disconnected", "503"),
}


class Step(NamedTuple):
    """A call of a job that has ended. `reread` reads a cached file.

    own_worker     the host of the worker that takes its writes; "" if any may
    is_in_parts    it may end with the completion of an upload, for which SeaweedFS decides no condition
    bound_calls_s  of a round: when each read of an only copy, and each stream to one, began and ended
    """

    host: str
    door: str
    name: str
    began_s: float
    ended_s: float
    own_worker: str = ""
    is_in_parts: bool = False
    bound_calls_s: Sequence[Sequence[float]] = ()


@dataclass(slots=True)
class Event:
    """The fault lasts until `over_s`, and at `ended_s` the cluster is whole again.

    stopped  the host and the role of each process that it may end
    """

    name: str
    host: str
    failing: tuple[str, ...]
    began_s: float
    over_s: float = math.inf
    ended_s: float = math.inf
    stopped: Collection[tuple[str, str]] = ()

    def overlaps(self, began_s: float, ended_s: float) -> bool:
        return self.began_s <= ended_s and began_s <= self.ended_s + AFTERMATH_S

    def explains(self, step: Step, kind: str) -> bool:
        """Return whether a step may fail with this kind of error meanwhile."""
        own, door, name = self.failing if step.host == self.host else (), step.door, step.name
        if door == "bucket":
            return kind in FAILED[door] and (BUCKET in self.failing or SLOW in self.failing or NETWORK in own)
        back_s = self.over_s + NOTICE_S
        has_lasted = step.began_s <= back_s and min(step.ended_s, back_s) - self.began_s >= OUTAGE_S - 1
        # A log's call can report what has happened to earlier bytes.
        since_s = self.began_s if name in APPENDS else max(self.began_s, step.began_s)
        silent_s = min(step.ended_s, self.over_s) - since_s
        lacks_bucket = BUCKET in self.failing and has_lasted and name != "reread"
        is_cut_off = NETWORK in own and has_lasted
        if (door, kind) == ("endpoint", "disconnected"):  # an answer that has begun can only be broken off
            return ENDPOINT in own or is_cut_off or lacks_bucket
        if kind == "unanswered":  # the endpoint waits for the bucket longer than its client
            return lacks_bucket
        if name in APPENDS and self.failing == (MOUNT,):  # the bytes of a log survive the mount's process
            return False
        if (name, kind) == ("count", "ESTALE"):  # the holder of a lock has lost its session
            return NETWORK in own and min(step.ended_s, self.over_s) - self.began_s >= SILENT_SESSION_S
        if kind not in FAILED[door] and not (kind == "ESTALE" and name in APPENDS):  # a failure during a rotation
            return False
        if lacks_bucket or (is_cut_off and door == "endpoint"):
            return True
        if name in (*READS, *WITHOUT_WORKER):
            return False
        has_met_kill = KILLED in self.failing and since_s <= self.began_s + NOTICE_S
        has_lost_worker = self._takes_worker_of(step) and (has_met_kill or silent_s >= SILENT_WORKER_S)
        has_lost_mount = MOUNT in own and door == "mount" and step.began_s <= back_s
        return ((has_lost_worker or is_cut_off) and name not in STARTING_OVER) or has_lost_mount

    def hides_bucket_at(self, began_s: float) -> bool:
        """Return whether a read that has met the event may get an answer of any age. A mount keeps one for a second."""
        return BUCKET in self.failing and began_s <= self.over_s + NOTICE_S + 1

    def delays_log_of(self, host: str) -> bool:
        """Return whether the bytes of a host's log may take more than LOG_S meanwhile."""
        if self.name in (ROTATED_KEYS, FULL_CORES, RESTART, NEW_MEMBER) or self.failing == (ENDPOINT,):
            return False
        has_no_server = self.failing in ((MOUNT,), (NETWORK, LOCKS))  # the latter: a colleague's host is cut off
        return host == self.host or not has_no_server

    def holds_up(self, step: Step) -> bool:
        """Return whether a step may have to wait until the fault is over."""
        gets_503 = step.door == "endpoint" and step.name in ONE_REQUEST
        is_cut_off = NETWORK in self.failing and step.host == self.host and not gets_503
        lacks_bucket = BUCKET in self.failing and step.name != "reread"
        is_bound = step.is_in_parts or any(began_s <= self.over_s <= ended_s for began_s, ended_s in step.bound_calls_s)
        return is_cut_off or lacks_bucket or SLOW in self.failing or (is_bound and self._takes_worker_of(step))

    def _takes_worker_of(self, step: Step) -> bool:
        return WORKER in self.failing and step.own_worker in ("", self.host)


def limit_s(step: Step, events: list[Event]) -> float:
    """Return how long a step may take, successful or not, during the events that it has met."""
    waits_s = [event.over_s - step.began_s for event in events if event.holds_up(step)]
    if step.name == "count":
        waits_s += [
            min(each.over_s, each.began_s + SESSION_S) - step.began_s for each in events if LOCKS in each.failing
        ]
    if step.name == "reread" and not waits_s and not any(WORKER in event.failing for event in events):
        return CACHED_S
    return max([0.0, *waits_s]) + GOES_ON_S * (2 if step.name in ROUNDS else 1)
