"""The pages and the JSON of a master on :19999; a standby has them too, even without a leader."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import BaseRoute, Route

from pyalluxio.client.admin import waits
from pyalluxio.conf import Configuration
from pyalluxio.master.cluster.config_report import config_report
from pyalluxio.web.auth.access import Guard
from pyalluxio.web.auth.visitor import has_namespace, user_of
from pyalluxio.web.pages import (
    action_pages,
    activity_pages,
    files_json,
    job_pages,
    login_pages,
    master_json,
    namespace_pages,
)
from pyalluxio.web.pages.configuration_page import VisibleConfiguration, configuration_page, official_configuration
from pyalluxio.web.pages.log_page import level_routes, log_page
from pyalluxio.web.pages.site import Site, closed, page_number
from pyalluxio.web.sources import history
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.sources.master_sources import MasterSources
from pyalluxio.web.views import numbers
from pyalluxio.web.views.hits import hits, savings
from pyalluxio.web.views.master import master, quorum_of
from pyalluxio.web.views.mounts import mounts
from pyalluxio.web.views.workers import workers

NAVIGATION = (
    ("/", "Overview"),
    ("/hits", "Hits"),
    ("/browse", "Files"),
    ("/data", "In the cache"),
    ("/persisting", "To be persisted"),
    ("/jobs", "Jobs"),
    ("/workers", "Workers"),
    ("/mounttable", "Mounts"),
    ("/calls", "Calls"),
    ("/numbers", "Metrics"),
    ("/logs", "Log"),
    ("/config", "Configuration"),
)
CENSUS_WAIT_S = 0.3
STANDBY_PAGES = "alluxio.standby.master.web.enabled"


def build(
    conf: Configuration,
    read: Callable[[], Awaitable[MasterFacts]],
    sources: MasterSources,
    more: Sequence[BaseRoute] = (),
    guard: Guard | None = None,
) -> Any:
    """Return the ASGI application; `read` returns the state of this master, `more` routes are for monitoring."""
    refresh_ms = conf.duration_ms("alluxio.web.refresh.interval")
    site = Site("master", NAVIGATION, conf, guard)
    visible = VisibleConfiguration()

    async def shown() -> MasterFacts:
        facts = await read()
        if not facts.is_serving and not conf.boolean(STANDBY_PAGES):
            raise closed(STANDBY_PAGES)
        return facts

    def known_to_caller(request: Request, facts: MasterFacts) -> MasterFacts:
        if guard is None:
            return facts
        with sources.view(user_of(request)) as context:
            return facts.known_to(context) if has_namespace(context) else facts

    async def overview_page(request: Request) -> Response:
        facts = await shown()
        view = master(known_to_caller(request, facts))
        use = await sources.hits(user_of(request), None)
        saving = {} if use is None else savings(use["total"])
        waited_for = [] if use is None else [waits.text(wait) for wait in use["waits"]]
        return await site.page(
            request, "master.html", view, name=facts.address, leads=facts.is_serving, saving=saving, waits=waited_for
        )

    async def hits_page(request: Request) -> Response:
        name = (await shown()).address
        use = await sources.hits(user_of(request), CENSUS_WAIT_S)
        return await site.page(request, "hits.html", use and hits(use), name=name)

    async def hits_json(request: Request) -> Response:
        if (use := await sources.hits(user_of(request), CENSUS_WAIT_S)) is None:
            raise HTTPException(503, "This master does not lead; /leader names the one that does.")
        return JSONResponse(use)

    async def workers_page(request: Request) -> Response:
        facts = await shown()
        view = workers(facts.workers, facts.now_ms, page=page_number(request))
        leader = quorum_of(facts).other_leader
        return await site.page(request, "workers.html", view, name=facts.address, leads=facts.is_serving, leader=leader)

    async def mounts_page(request: Request) -> Response:
        facts = known_to_caller(request, await shown())
        view = mounts(facts.mounts, facts.spaces, page=page_number(request))
        return await site.page(request, "mounts.html", view, name=facts.address, leader=quorum_of(facts).other_leader)

    async def numbers_page(request: Request) -> Response:
        facts = await shown()
        view = numbers.of_master(facts, sources.call_times)
        return await site.page(request, "numbers.html", view, name=facts.address, leads=facts.is_serving)

    async def own_configuration(request: Request) -> Response:
        facts = await shown()
        return await configuration_page(site, request, visible, facts.conf, name=facts.address)

    async def own_log(request: Request) -> Response:
        facts = await shown()
        return await log_page(site, request, conf, sources.logs, sources.own_calls, name=facts.address)

    async def health(request: Request) -> Response:
        """Answer 200 on the master that serves and 503 on others, for load balancers."""
        known = sources.leadership()
        body = {"isServing": known.is_serving, "leader": known.address, "reason": known.reason}
        return JSONResponse(body, 200 if known.is_serving else 503)

    async def info(request: Request) -> Response:
        facts = await read()
        entries = await visible.entries(facts.conf)
        is_raw = request.query_params.get("raw_configuration") == "true"
        return JSONResponse(master_json.info(facts, entries, is_raw=is_raw))

    async def configuration(request: Request) -> Response:
        facts = await read()
        entries = await visible.entries(facts.conf)
        hashes = await asyncio.to_thread(master_json.configuration_hash, facts, sources.path_properties())
        return JSONResponse({**official_configuration(entries), "configHash": hashes})

    async def official_overview(request: Request) -> Response:
        servers = sources.servers()
        # In a thread: a hundred servers have a hundred thousand properties.
        report = await asyncio.to_thread(config_report, servers) if servers else None
        return JSONResponse(master_json.overview(await read(), report))

    async def official_init(request: Request) -> Response:
        return JSONResponse(master_json.init(await read(), refresh_ms))

    async def official_mounts(request: Request) -> Response:
        return JSONResponse(master_json.mount_table(known_to_caller(request, await read())))

    def official(answer: Callable[[MasterFacts], dict[str, Any]]) -> Callable[[Request], Awaitable[Response]]:
        async def respond(request: Request) -> Response:
            return JSONResponse(answer(await read()))

        return respond

    api = "/api/v1/master"
    return site.application(
        [
            *more,  # first, since they are requested most often
            Route("/", overview_page),
            Route("/overview", overview_page),
            Route("/masters", overview_page),
            Route("/hits", hits_page),
            Route("/workers", workers_page),
            Route("/mounttable", mounts_page),
            Route("/numbers", numbers_page),
            Route("/config", own_configuration),
            Route("/leader", health),
            Route("/logs", own_log),
            *namespace_pages.routes(site, conf, shown, sources),
            *activity_pages.routes(site, conf, shown, sources),
            *job_pages.routes(site, api, read, shown, sources),
            *login_pages.routes(site, conf.text_or_none("alluxio.master.hostname") or "this master"),
            *action_pages.routes(site, shown, sources),
            *level_routes(site, sources.own_calls),
            Route(f"{api}/info", info),
            Route(f"{api}/hits", hits_json),
            Route(f"{api}/history", official(lambda facts: history.as_json(facts.steps, facts.leaders))),
            Route(f"{api}/webui_init", official_init),
            Route(f"{api}/webui_overview", official_overview),
            Route(f"{api}/webui_workers", official(master_json.workers)),
            Route(f"{api}/webui_masters", official(master_json.masters)),
            Route(f"{api}/webui_mounttable", official_mounts),
            Route(f"{api}/webui_config", configuration),
            Route(f"{api}/webui_metrics", official(master_json.metrics)),
            *files_json.routes(conf, api, read, sources),
        ]
    )
