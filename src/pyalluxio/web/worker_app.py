"""The pages and the JSON of a worker on :30000."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from enum import Enum
from functools import partial
from pathlib import Path
from typing import Any, Protocol

from msgspec import Struct, field
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import Route

from pyalluxio import __version__
from pyalluxio.conf import Configuration
from pyalluxio.obs import waits
from pyalluxio.obs.exposition import Numbers, Samples
from pyalluxio.obs.official_words import size, span, time_text
from pyalluxio.passwords import without_passwords
from pyalluxio.ufs import limits
from pyalluxio.ufs.objects import hedged_requests
from pyalluxio.web import health, metrics
from pyalluxio.web.actions.own_calls import OwnCalls
from pyalluxio.web.auth.access import Guard
from pyalluxio.web.pages import login_pages
from pyalluxio.web.pages.configuration_page import VisibleConfiguration, configuration_page, official_configuration
from pyalluxio.web.pages.log_page import level_routes, log_page, log_route
from pyalluxio.web.pages.site import FILES, Site
from pyalluxio.web.sources.log_files import LogFiles
from pyalluxio.web.sources.process_numbers import OF_THIS_PROCESS
from pyalluxio.web.views.numbers import of_worker
from pyalluxio.web.views.words import percent
from pyalluxio.web.views.worker import worker
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.worker.status import WorkerStatus

_STORAGE_METRICS = {
    waits.STORAGE_REQUESTS: "alluxio_storage_reads_total",
    waits.STORAGE: "alluxio_storage_wait_seconds_total",
    waits.RETRIES: "alluxio_storage_retries_total",
    waits.THROTTLED: "alluxio_storage_throttled_total",
}
NAVIGATION = (("/", "Overview"), ("/numbers", "Metrics"), ("/logs", "Log"), ("/config", "Configuration"))


class Question(Enum):
    """What the first worker of a large host asks the further ones, for its own pages; see `answer`."""

    LIVE = "live"
    READY = "ready"
    METRICS = "metrics"
    ALL_METRICS = "all metrics"


class Further(Protocol):
    """The workers that this one has started on its host."""

    async def ask(self, question: Question) -> Mapping[int, str | None]:
        """Return the answer of each by its number; None if it gives none in time."""


class WorkerPages(Struct):
    """The data for the pages of a worker; its process fills it in as it starts.

    status       None until the worker has opened its directories and port
    waiting_for  what a starting worker waits for, one sentence
    is_new       it waits for its first master, and has not created its directories
    pages        returns the web addresses of the masters by their RPC address
    own_calls    the handlers of actions
    storage_uri  returns the address of the mount with an id
    further      are included in its health checks, and in its metrics for Prometheus
    """

    conf: Configuration
    pages: Callable[[], Awaitable[Mapping[str, str]]]
    name: str
    status: WorkerStatus | None = None
    waiting_for: str = "It is opening its directories."
    is_new: bool = False
    own_calls: OwnCalls = field(default_factory=OwnCalls)
    tls: Tls | None = None
    storage_uri: Callable[[int], str] = lambda mount_id: ""
    further: Further | None = None


def build(source: WorkerPages, guard: Guard | None = None) -> Any:
    """Return the ASGI application."""
    site = Site("worker", NAVIGATION, source.conf, guard)
    visible = VisibleConfiguration()
    logs = LogFiles(Path(source.conf.text("alluxio.logs.dir")), "worker")

    def status() -> WorkerStatus:
        if source.status is None:
            raise HTTPException(503, f"This worker is starting. {source.waiting_for}")
        return source.status

    async def overview_page(request: Request) -> Response:
        if source.status is None:
            return await site.page(request, "starting.html", source, name=source.name)
        return await site.page(
            request, "worker.html", worker(source.status.state(), await source.pages()), name=source.name
        )

    async def numbers_page(request: Request) -> Response:
        found = status()
        view = of_worker(found.state(), found.counters(), found.call_times)
        # The template refers visitors of a standby to the leader; a worker always has all its numbers.
        return await site.page(request, "numbers.html", view, name=source.name, leads=True)

    async def own_configuration(request: Request) -> Response:
        return await configuration_page(site, request, visible, source.conf, name=source.name)

    async def own_log(request: Request) -> Response:
        return await log_page(site, request, source.conf, logs, source.own_calls, name=source.name)

    async def info(request: Request) -> Response:
        is_raw = request.query_params.get("raw_configuration") == "true"
        found, entries = status(), await visible.entries(source.conf)
        listed = {entry.name: entry.raw if is_raw else entry.value for entry in entries}
        numbers = {**found.gauges(), **found.counters()}
        return JSONResponse(
            {
                **found.state(),
                "revision": __version__,
                "configuration": listed,
                "metrics": dict(sorted(numbers.items())),
            }
        )

    async def operations(request: Request) -> Response:
        return JSONResponse(status().operations())

    async def overview(request: Request) -> Response:
        return JSONResponse(official_overview(status().state()))

    async def official_init(request: Request) -> Response:
        conf = source.conf
        leader = next((row["address"] for row in status().state()["masters"] if row["leads"]), "")
        body = {
            "debug": False,
            "webFileInfoEnabled": conf.boolean(FILES),
            "securityAuthorizationPermissionEnabled": conf.boolean("alluxio.security.authorization.permission.enabled"),
            "masterHostname": leader.rpartition(":")[0],
            "masterPort": conf.integer("alluxio.master.web.port"),
            "refreshInterval": conf.duration_ms("alluxio.web.refresh.interval"),
        }
        return JSONResponse(body)

    async def official_metrics(request: Request) -> Response:
        return JSONResponse(official_numbers(status().state(), status().gauges(), status().counters()))

    async def configuration(request: Request) -> Response:
        # The values that this worker loaded at its start may be older than those of the masters.
        unknown = ("clusterConfigHash", "pathConfigHash", "clusterConfigLastUpdateTime", "pathConfigLastUpdateTime")
        found = official_configuration(await visible.entries(source.conf))
        return JSONResponse({**found, **dict.fromkeys(unknown, "N/A")})

    async def numbers() -> Numbers:
        return numbers_of(source)

    async def ask_further(question: Question) -> Mapping[int, str | None]:
        return {} if source.further is None else await source.further.ask(question)

    async def further_metrics(sees_all: bool) -> Mapping[int, str | None]:
        return await ask_further(Question.ALL_METRICS if sees_all else Question.METRICS)

    async def further_fault(question: Question) -> str:
        for number, reason in (await ask_further(question)).items():
            if reason != "":
                return f"Worker {number} of this host: {reason or 'It does not answer.'}"
        return ""

    return site.application(
        [
            Route("/", overview_page),
            Route("/overview", overview_page),
            Route("/logs", own_log),
            Route("/numbers", numbers_page),
            Route("/config", own_configuration),
            Route("/api/v1/worker/info", info),
            Route("/api/v1/worker/operations", operations),
            Route("/api/v1/worker/webui_init", official_init),
            Route("/api/v1/worker/webui_overview", overview),
            Route("/api/v1/worker/webui_metrics", official_metrics),
            Route("/api/v1/worker/webui_config", configuration),
            log_route(source.conf, "/api/v1/worker", logs, source.own_calls),
            *login_pages.routes(site, source.name),
            *level_routes(site, source.own_calls),
            *metrics.routes(numbers, further=further_metrics),
            *health.routes(
                partial(_readiness, source),
                partial(further_fault, Question.LIVE),
                partial(further_fault, Question.READY),
            ),
        ]
    )


def _readiness(source: WorkerPages) -> health.Readiness:
    if source.status is None:
        return health.Readiness(False, f"This worker is starting. {source.waiting_for}", source.is_new)
    if not source.status.reporting.is_registered:
        return health.Readiness(False, "This worker is not registered with a master; it is registering again.")
    return health.Readiness(True, "This worker serves blocks.")


async def answer(source: WorkerPages, question: Question) -> str:
    """Return this worker's metrics as text, or the reason why it is not live or ready; "" if it is."""
    match question:
        case Question.LIVE:
            return ""
        case Question.READY:
            readiness = _readiness(source)
            return "" if readiness.is_ready else readiness.sentence
        case Question.METRICS | Question.ALL_METRICS:
            return await metrics.for_prometheus(numbers_of(source), sees_all=question is Question.ALL_METRICS)


def official_numbers(
    state: Mapping[str, Any], gauges: Mapping[str, float], counters: Mapping[str, float]
) -> dict[str, Any]:
    """Return the answer of `webui_metrics` in the words of 2.9."""
    used = percent(state["capacity"]["used"], state["capacity"]["total"])
    return {
        "workerCapacityUsedPercentage": used,
        "workerCapacityFreePercentage": 100 - used,
        "operationMetrics": {
            **{name.partition(".")[2]: {"value": value} for name, value in gauges.items()},
            **{name.partition(".")[2]: {"count": value} for name, value in counters.items()},
        },
    }


def official_overview(state: dict[str, Any]) -> dict[str, Any]:
    """Return the answer of `webui_overview` in the words of 2.9."""
    return {
        "workerInfo": {
            "workerAddress": state["rpcAddress"],
            "startTime": time_text(state["startTimeMs"]),
            "uptime": span(state["uptimeMs"]),
        },
        "capacityBytes": size(state["capacity"]["total"]),
        "usedBytes": size(state["capacity"]["used"]),
        "blockCount": state["blockCount"],
        "usageOnTiers": [
            {"tierAlias": alias, "capacityBytes": tier["total"], "usedBytes": tier["used"]}
            for alias, tier in state["tierCapacity"].items()
        ],
        "storageDirs": [{key: row[key] for key in row if key != "pinnedBytes"} for row in state["storageDirs"]],
        "version": state["version"],
        "revision": __version__,
    }


def _of_storages(uri_of: Callable[[int], str]) -> dict[str, Samples]:
    """Return the totals of `obs/waits.py` by address: a mount gets a new id when its options change."""
    ids_by_uri: dict[str, list[int]] = {}
    for mount_id in {subject for name, subject in waits.TOTALS if name in _STORAGE_METRICS}:
        ids_by_uri.setdefault(without_passwords(uri_of(mount_id)), []).append(mount_id)
    # A storage has all metrics from its first request on, or a rate would miss the first retries.
    return {
        metric: {(uri,): sum(waits.TOTALS.get((name, each), 0) for each in ids) for uri, ids in ids_by_uri.items()}
        for name, metric in _STORAGE_METRICS.items()
    }


def numbers_of(source: WorkerPages) -> Numbers:
    """Return the metrics of a worker; a starting one only has those of its process, and is not registered."""
    own, texts = OF_THIS_PROCESS.gauges("Worker"), OF_THIS_PROCESS.texts()
    status, labelled = source.status, metrics.of_certificates(source.tls)
    if status is None:
        return Numbers(own, labelled={**labelled, "alluxio_worker_is_registered": {(): 0}}, texts=texts)
    labelled |= status.call_times.labelled()
    labelled["alluxio_worker_is_registered"] = {(): int(status.reporting.is_registered)}
    labelled |= {name: {(): count} for name, count in (hedged_requests.TOTALS | limits.TOTALS).items()}
    labelled |= _of_storages(source.storage_uri)
    if status.processes is not None:
        labelled["alluxio_worker_serving_processes"] = {(): status.processes.serving_count}
        labelled["alluxio_worker_serving_processes_ended_total"] = {(): status.processes.ended_count}
    return Numbers({**own, **status.gauges()}, status.counters(), labelled=labelled, texts=texts)
