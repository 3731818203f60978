"""What readers wait for, as plain data and in the words of `status`, `top` and the first page."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from pyalluxio.obs import waits

if TYPE_CHECKING:
    from pyalluxio.wire.gen.problems_pb2 import Wait

_NAMES = {
    waits.STORAGE: "{}",
    waits.DISK: "the disk of the worker {}",
    waits.PROCESSOR: "the processor of the worker {}",
    waits.LEADER: "the leader {}",
    waits.MOUNT: "a mounted folder on {}",
}


def content(wait: Wait) -> dict[str, Any]:
    """Return a wait as plain data; `requestSeconds` is None for a processor, and if no request has ended."""
    return {
        "kind": wait.kind,
        "subject": wait.subject,
        "load": round(wait.load, 2),
        "requestSeconds": round(wait.load / wait.requestsPerS, 4) if wait.requestsPerS else None,
        "retriesPerSecond": round(wait.retriesPerS, 1),
        "throttledPerSecond": round(wait.throttledPerS, 1),
    }


def text(wait: Mapping[str, Any]) -> str:
    """Return the words after "Readers wait for", such as `s3://lake: 2.0 s a request, 8.0 at a time`."""
    name = _NAMES.get(wait["kind"], "{}").format(wait["subject"])
    if wait["kind"] not in (waits.STORAGE, waits.DISK):
        return f"{name}: busy {100 * wait['load']:.0f} % of the time, on one core"
    seconds, parts = wait["requestSeconds"], [f"{wait['load']:,.1f} at a time"]
    if seconds:
        parts.insert(0, f"{seconds:,.1f} s a request" if seconds >= 1 else f"{1000 * seconds:.3g} ms a request")
    if wait["retriesPerSecond"]:
        parts.append(f"{wait['retriesPerSecond']:,.1f} retries/s")
    if wait["throttledPerSecond"]:
        parts.append(f"{wait['throttledPerSecond']:,.1f} of them after throttling")
    return f"{name}: {', '.join(parts)}"
