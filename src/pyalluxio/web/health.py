"""Health checks for service managers: is the process alive, and is it ready?

    /health/live    200 from a process whose event loop runs. Restart one that does not answer.
    /health/ready   200 from a process that is ready, 503 with the reason from one that is not

A standby that follows a leader is ready: a rolling update must not wait for it to lead. `/leader` shows which master
answers clients. The first worker of a large host answers for all workers that it has started.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import NamedTuple

from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import BaseRoute, Route

from pyalluxio.journal.status import JournalStatus

# A standby that is further behind would take a while to become the leader; under load it is always slightly behind.
LAG_MAX_ENTRIES = 10_000

Fault = Callable[[], Awaitable[str]]  # returns a sentence, or "" if all is well


class Readiness(NamedTuple):
    """Return whether a process does its part, and a sentence that says how or why not.

    is_new  a worker has never reached a master, so it has no data. The Helm chart asks that before an uninstall
    """

    is_ready: bool
    sentence: str
    is_new: bool = False


def of_master(journal: JournalStatus, leader: str, *, is_serving: bool) -> Readiness:
    """Return the state of a master; `leader` is the RPC address of the leading one."""
    if is_serving:
        return Readiness(True, "This master leads and serves.")
    if journal.state_failure:
        return Readiness(False, journal.state_failure)
    if not journal.leader:
        return Readiness(False, journal.no_leader_reason or "No leader is known yet.")
    if journal.role.value == "LEADER":
        return Readiness(False, "This master has just been elected and does not serve yet.")
    if journal.is_recovering:
        return Readiness(False, f"This master is restoring its journal from {leader}.")
    lag = journal.commit_index - journal.applied_index
    if lag > LAG_MAX_ENTRIES:
        return Readiness(False, f"This master is catching up with {leader}: {lag} journal entries are missing.")
    return Readiness(True, f"This master is a standby; {leader} leads.")


async def _no_fault() -> str:
    return ""


def routes(
    read: Callable[[], Readiness], why_others_hang: Fault = _no_fault, why_others_are_not_ready: Fault = _no_fault
) -> list[BaseRoute]:
    """Return the routes of both questions. The others are the processes for which this one answers, too."""

    async def live(request: Request) -> Response:
        if reason := await why_others_hang():
            return JSONResponse({"isLive": False, "reason": reason}, 503)
        return JSONResponse({"isLive": True})

    async def ready(request: Request) -> Response:
        found = read()
        if found.is_ready and (reason := await why_others_are_not_ready()):
            found = Readiness(False, reason)
        body = {"isReady": found.is_ready, "reason": found.sentence} | ({"isNew": True} if found.is_new else {})
        return JSONResponse(body, 200 if found.is_ready else 503)

    return [Route("/health/live", live), Route("/health/ready", ready)]
