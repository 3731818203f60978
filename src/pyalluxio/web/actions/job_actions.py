"""The actions on the page Jobs: load a path into the cache, cancel a job. Both act as the logged-in user."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Protocol, TypeVar
from urllib.parse import urlencode

from pyalluxio import path as paths
from pyalluxio.conf.values import parse_size_bytes
from pyalluxio.errors import InvalidArgument, NotLeader
from pyalluxio.master.jobs.job import JobKind, JobMaster, JobRequest
from pyalluxio.web.links import browse_link
from pyalluxio.wire.server.handlers import Call

T = TypeVar("T")

# A new leader first reads its jobs, and looking at the path may take a listing of the under storage.
TIMEOUT_S = 120.0
# The journal has 64 bits for it.
BANDWIDTH_END = 1 << 63
# Hidden field of the form on the page of a folder, which is shown again afterwards.
FROM_FOLDER = "from-folder"


class Audit(Protocol):
    """Carries out an action and records it in the audit log, if there is one."""

    async def __call__(self, command: str, source: str, call: Call, work: Callable[[], Awaitable[T]]) -> T: ...


async def without_audit(command: str, source: str, call: Call, work: Callable[[], Awaitable[T]]) -> T:
    """Carry out an action that need not be recorded."""
    return await work()


async def load(jobs: JobMaster, audit: Audit, fields: Mapping[str, str], call: Call) -> str:
    """Begin to load `path` into the cache. Returns a message about the result, as the other one does."""
    path = paths.parse(fields.get("path", "").strip())
    request = JobRequest(
        kind=JobKind.LOAD, path=path, bandwidth=_bandwidth(fields.get("bandwidth", "")), verifies="verify" in fields
    )
    number = await audit("load", path, call, lambda: jobs.submit_job(call.user, request, call.identity))
    return f"“{path}” is being loaded into the cache by job {number}."


async def cancel_job(jobs: JobMaster, audit: Audit, fields: Mapping[str, str], call: Call) -> str:
    """Cancel the job `number`; finished files are kept."""
    text = fields.get("number", "")
    if not (text.isascii() and text.isdigit() and len(text) < 19):
        raise InvalidArgument(f"Invalid number of a job: {text[:100]!r}. The page Jobs shows the numbers.")
    number = int(text)
    path = (await jobs.job(call.user, number)).request.path
    if await audit("cancelJob", path, call, lambda: jobs.cancel_job(call.user, number)):
        return f"Job {number} was cancelled. Files that it had finished are kept."
    return f"Job {number} had already ended."


JOB_ACTIONS: dict[str, Any] = {"load": load, "cancel-job": cancel_job}


async def carry_out(name: str, jobs: JobMaster | None, audit: Audit, fields: Mapping[str, str], call: Call) -> str:
    """Carry out an action on the leader's jobs.

    Raises:   NotLeader: `jobs` is None.  TimeoutError.  The errors of `JobMaster`.
    """
    if jobs is None:
        raise NotLeader("This master is a standby.")
    async with asyncio.timeout(TIMEOUT_S):
        return str(await JOB_ACTIONS[name](jobs, audit, fields, call))


def place_after(name: str, fields: Mapping[str, str], *, is_done: bool) -> str:
    """Return the page that shows the effect of an action; after a failure the form still has its contents."""
    if name == "load" and FROM_FOLDER in fields:
        return browse_link(fields.get("path", ""))
    if name == "load" and not is_done:
        kept = {key: fields[key] for key in ("path", "bandwidth", "verify") if fields.get(key)}
        return f"/jobs?{urlencode(kept)}"
    return "/jobs"


def _bandwidth(text: str) -> int | None:
    """Return bytes a second; None without a limit."""
    if not text.strip():
        return None
    try:
        bandwidth = parse_size_bytes(text.strip().removesuffix("/s"))
    except ValueError as error:
        raise InvalidArgument(f"Invalid bandwidth: {text[:100]!r}. For bytes a second, {error}.") from None
    if bandwidth >= BANDWIDTH_END:
        raise InvalidArgument(f"The bandwidth {text[:100]!r} is too large; leave the field empty for no limit.")
    return bandwidth
