"""The pages of jobs, and the same as JSON. Only the leading master knows the jobs; standbys link to it."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from pyalluxio.errors import AlluxioError, NotFound
from pyalluxio.master.jobs.job import JobInfo, JobMaster
from pyalluxio.master.jobs.jobs import SAVE_WAIT_S
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.web.auth.visitor import files, is_listed, user_of
from pyalluxio.web.pages.site import Site, page_number
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.sources.master_sources import MasterSources
from pyalluxio.web.views import jobs as views
from pyalluxio.web.views.master import quorum_of

# A new leader first reads its jobs, and the journal may take `SAVE_WAIT_S` for their latest progress.
TIMEOUT_S = SAVE_WAIT_S + 2.0


def routes(
    site: Site,
    api: str,
    read: Callable[[], Awaitable[MasterFacts]],
    shown: Callable[[], Awaitable[MasterFacts]],
    sources: MasterSources,
) -> list[Route]:
    """Return the routes; `shown` gives the facts of this master, unless its pages are closed, `read` in any case."""

    async def all_jobs(request: Request) -> Response:
        facts, user = await shown(), user_of(request)
        infos = await _asked(sources, lambda jobs: jobs.jobs(user))
        view = None
        if infos is not None:
            with files(sources.view, user) as context:
                view = views.jobs(context, infos, page_number(request))
        return await site.page(
            request,
            "jobs.html",
            view,
            name=facts.address,
            leader=None if facts.is_serving else quorum_of(facts).leader,
            filled={key: request.query_params.get(key, "") for key in ("path", "bandwidth", "verify")},
        )

    async def one_job(request: Request) -> Response:
        facts, user, number = await shown(), user_of(request), request.path_params["number"]
        info = await _asked(sources, lambda jobs: jobs.job(user, number))
        if info is None:
            raise _only_the_leader(facts)
        with files(sources.view, user) as context:
            view = views.job(context, info)
        return await site.page(request, "job.html", view, name=facts.address, renews=info.is_running)

    async def all_as_json(request: Request) -> Response:
        user = user_of(request)
        infos = await _asked(sources, lambda jobs: jobs.jobs(user))
        if infos is None:
            raise _only_the_leader(await read())
        with files(sources.view, user) as context:
            return JSONResponse({"jobs": [as_dict(context, info) for info in infos]})

    async def one_as_json(request: Request) -> Response:
        user, number = user_of(request), request.path_params["number"]
        info = await _asked(sources, lambda jobs: jobs.job(user, number))
        if info is None:
            raise _only_the_leader(await read())
        with files(sources.view, user) as context:
            failures = [each for each in info.failures if is_listed(context, each.path)]
            found = [{"path": each.path, "reason": each.reason} for each in failures]
            return JSONResponse({**as_dict(context, info), "failures": found})

    return [
        Route("/jobs", all_jobs),
        Route("/jobs/{number:int}", one_job),
        Route(f"{api}/jobs", all_as_json),
        Route(f"{api}/jobs/{{number:int}}", one_as_json),
    ]


async def _asked(sources: MasterSources, question: Callable[[JobMaster], Awaitable[Any]]) -> Any:
    """Return an answer of the leader's jobs; None if this master does not lead.

    Raises:   HTTPException: there is no such job, or no answer in time.
    """
    jobs = sources.jobs()
    if jobs is None:
        return None
    try:
        async with asyncio.timeout(TIMEOUT_S):
            return await question(jobs)
    except NotFound as error:
        raise HTTPException(404, str(error)) from None
    except (AlluxioError, TimeoutError) as error:
        text = str(error) or "This master has just been elected and is still loading its jobs."
        raise HTTPException(503, f"{text} Try again in a few seconds.", {"retry-after": "5"}) from None


def _only_the_leader(facts: MasterFacts) -> HTTPException:
    leader = quorum_of(facts).leader
    where = "No master is leading now." if leader is None else f"It is {leader.address}."
    return HTTPException(503, f"Only the leading master can show jobs. {where}")


def as_dict(context: ReadContext, info: JobInfo) -> dict[str, Any]:
    """Return a job for JSON, without its failures.

    Paths that the reader may not see are missing, and so are texts that may name them.
    """
    request = info.request
    body = {
        "id": info.number,
        "kind": request.kind.value,
        "path": request.path,
        "destination": request.destination or None,
        "user": info.user,
        "state": "RUNNING" if info.is_running else info.state.name,
        "problem": info.problem,
        "beganMs": info.began_ms or None,
        "endedMs": info.ended_ms,
        "fileCount": info.file_count,
        "failedFileCount": info.failed_file_count,
        "totalFileCount": info.total_file_count,
        "doneBytes": info.done_bytes,
        "totalBytes": info.total_bytes,
        "bytesPerSecond": info.bytes_per_s,
    }
    for name, path in (("path", request.path), ("destination", request.destination)):
        if path and not is_listed(context, path):
            body |= {name: None, "problem": ""}
    return body
