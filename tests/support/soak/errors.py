"""Which errors docs/operate/guarantees.md allows, and during which events. Every other error is a finding."""

from __future__ import annotations

import math
from dataclasses import dataclass

# What an event does to the cluster.
MASTER, WORKER, BUCKET, MOUNT, ENDPOINT, NETWORK = "master", "worker", "bucket", "mount", "endpoint", "network"
KILLED = "killed"  # the process had no time to abort its uploads
# For so long after an event, processes may still find their connections dead.
AFTERMATH_S = 10.0
READS, APPENDS = ("read", "names", "query"), ("log_line", "close_log")
WITHOUT_WORKER = ("rename", "delete")
# "A reader gets one version of a file, or an error": the one that it has opened is no longer in the bucket.
REPLACED = ("OUT_OF_RANGE", "ESTALE", "503", "disconnected")
_IN_PYTHON = ("UNAVAILABLE", "DEADLINE_EXCEEDED")
# How each interface says that a part has failed. `bucket` is the door of a program that bypasses the cache.
FAILED = {
    "python": _IN_PYTHON,
    "fsspec": _IN_PYTHON,
    "mount": ("EIO",),
    "endpoint": ("503",),
    "bucket": ("disconnected",),
}


@dataclass(slots=True)
class Event:
    name: str
    host: str
    failing: tuple[str, ...]
    began_s: float
    ended_s: float = math.inf

    def overlaps(self, began_s: float, ended_s: float) -> bool:
        return self.began_s <= ended_s and began_s <= self.ended_s + AFTERMATH_S

    def explains(self, host: str, door: str, step: str, kind: str) -> bool:
        """Return whether a step on some host may fail with this kind of error meanwhile."""
        own = self.failing if host == self.host else ()
        if (door, kind) == ("endpoint", "disconnected"):  # an answer that has begun can only be broken off
            return ENDPOINT in own or NETWORK in own or BUCKET in self.failing
        if kind == "unanswered":  # the endpoint waits for the bucket longer than its client
            return BUCKET in self.failing
        if step in APPENDS and self.failing == (MOUNT,):  # the bytes of a log survive the mount's process
            return False
        if (step, kind) == ("count", "ESTALE"):  # the holder of a lock has lost its session
            return NETWORK in own
        if kind not in FAILED[door] and not (kind == "ESTALE" and step in APPENDS):  # a failure during a rotation
            return False
        if BUCKET in self.failing or (NETWORK in own and door in ("endpoint", "bucket")):
            return True
        has_lost_worker = WORKER in self.failing and step not in WITHOUT_WORKER
        return step not in READS and (has_lost_worker or NETWORK in own or (MOUNT in own and door == "mount"))
