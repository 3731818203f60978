"""Numbers by their 2.9 names, in the two forms that monitoring reads."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Mapping
from typing import Any, TypeVar

from prometheus_client import CONTENT_TYPE_LATEST, generate_latest
from prometheus_client.core import REGISTRY
from starlette.requests import Request
from starlette.responses import JSONResponse, Response
from starlette.routing import BaseRoute, Route

from pyalluxio.obs.exposition import Numbers, Samples, merged, text_of
from pyalluxio.obs.histogram import Histogram
from pyalluxio.obs.known_metrics import known
from pyalluxio.web.auth.access import sees_all_metrics
from pyalluxio.web.sources.process_numbers import OF_THIS_PROCESS
from pyalluxio.wire.auth.expiry import ends_in_use
from pyalluxio.wire.auth.tls import Tls

T = TypeVar("T")
Read = Callable[[], Awaitable[Numbers]]
# Takes whether the caller sees all metrics; returns the texts of a host's further workers, by their numbers.
ReadFurther = Callable[[bool], Awaitable[Mapping[int, str | None]]]
WORKER_LABEL = "worker"

_PERCENTILES = {"p50": 0.5, "p75": 0.75, "p95": 0.95, "p98": 0.98, "p99": 0.99, "p999": 0.999}


def of_certificates(tls: Tls | None) -> dict[str, Samples]:
    """Return the metric of the certificates in use."""
    samples: Samples = {(name,): ends_s for name, ends_s in ends_in_use(tls).items()}
    return {"alluxio_certificate_expiry_timestamp_seconds": samples}


def as_json(numbers: Numbers) -> dict[str, Any]:
    """Return the layout of `/metrics/json`."""
    return {
        "version": "4.0.0",
        "gauges": {name: {"value": value} for name, value in sorted({**numbers.gauges, **numbers.texts}.items())},
        "counters": {name: {"count": value} for name, value in sorted(numbers.counters.items())},
        "histograms": {},
        "meters": {},
        "timers": {name: _timer(timer) for name, timer in sorted(numbers.timers.items())},
    }


def _timer(timer: Histogram) -> dict[str, Any]:
    count = timer.count
    return {
        "count": count,
        "mean": 1000 * timer.sum_s / count if count else 0.0,
        **{name: 1000 * timer.quantile_s(share) for name, share in _PERCENTILES.items()},
        "duration_units": "milliseconds",
    }


class _OfAllProcesses:
    """The figures of Python's client, with those of a worker's serving processes."""

    def collect(self) -> Iterator[Any]:
        serving = OF_THIS_PROCESS.serving()
        more = {"process_cpu_seconds_total": serving.cpu_s, "process_resident_memory_bytes": serving.own_bytes}
        for family in REGISTRY.collect():
            family.samples = [each._replace(value=each.value + more.get(each.name, 0)) for each in family.samples]
            yield family


def _text(numbers: Numbers) -> str:
    # The process's own, such as its memory and processor time, follow under the names of Python's client.
    return text_of(numbers) + generate_latest(_OfAllProcesses()).decode()


def _shared(numbers: Numbers) -> Numbers:
    """Return the metrics without those of single users and under storages, whose names contain their addresses."""

    def kept(values: Mapping[str, T]) -> dict[str, T]:
        return {name: value for name, value in values.items() if "UFS:" not in name}

    labelled: dict[str, Samples] = {}
    for name, samples in numbers.labelled.items():
        if (metric := known(name)) is not None and {"user", "storage"}.isdisjoint(metric.labels):
            has_kind = metric.labels[:1] == ("kind",)  # a quota is of a user or of a folder
            labelled[name] = {key: value for key, value in samples.items() if not (has_kind and key[0] == "user")}
    return Numbers(kept(numbers.gauges), kept(numbers.counters), kept(numbers.timers), labelled, numbers.texts)


async def for_prometheus(numbers: Numbers, *, sees_all: bool) -> str:
    """Return the text of this process."""
    # In a thread: the loop, which also serves the cluster, gets its turn in between.
    return await asyncio.to_thread(_text, numbers if sees_all else _shared(numbers))


def routes(read: Read, scrape: Read | None = None, further: ReadFurther | None = None) -> list[BaseRoute]:
    """Return the routes of both forms; `read` gives the numbers of now, and the other two more for Prometheus."""

    async def json(request: Request) -> Response:
        numbers = await read()
        return JSONResponse(as_json(numbers if sees_all_metrics(request) else _shared(numbers)))

    async def prometheus(request: Request) -> Response:
        sees_all = sees_all_metrics(request)
        text = await for_prometheus(await (scrape or read)(), sees_all=sees_all)
        if further is not None and (others := await further(sees_all)):
            texts = {"1": text} | {str(number): answer or "" for number, answer in others.items()}
            text = await asyncio.to_thread(merged, texts, WORKER_LABEL)
        return Response(text, media_type=CONTENT_TYPE_LATEST)

    return [
        Route("/metrics/json", json),
        Route("/metrics/json/", json),
        Route("/metrics", prometheus),
        Route("/metrics/prometheus", prometheus),
        Route("/metrics/prometheus/", prometheus),
    ]
