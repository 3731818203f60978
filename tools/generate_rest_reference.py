"""Write docs/reference/rest.md from the routes of the web ports; `--check` only checks whether it is up to date."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import Any
from unittest.mock import Mock

from reference_page import write_or_check

ROOT = Path(__file__).resolve().parents[1]
sys.path.insert(0, str(ROOT / "src"))

from starlette.routing import BaseRoute, Route

from pyalluxio.conf import Configuration
from pyalluxio.web import (
    health,
    master_app,
    metrics,
    worker_app,
)
from pyalluxio.web.auth import access

PAGE = ROOT / "docs" / "reference" / "rest.md"

HEADER = """\
# REST

Written by `tools/generate_rest_reference.py` from the routes that are served; change those instead.

The HTTP interface on the web ports of masters (19999) and workers (30000). JSON under `/api/v1` has the paths and keys
of Alluxio 2.9.6, unless marked as new. Standby masters answer, too, but without the data that only the leader has;
`/leader` names the leader. Times that a master does not know are `"N/A"`, unknown numbers `null`. `revision` is the
version of this product, `version` the version of Alluxio that it is compatible with.

In [secure mode](../operate/pages.md#secure-mode) the last column says who may use a path. Programs send a token or a
JWT in `Authorization: Bearer`, or show a client certificate. Without a valid one the status is 401.

An error is an HTTP status with `{"statusCode": …, "message": …}`.

```sh
curl -s http://master1:19999/api/v1/master/webui_overview
```

"""

PARTS = "`offset` (0), `limit` (20)"
LOG_PARTS = "`path`, `offset` (0), `end`, `limit` (20)"
RAW = "`raw_configuration` (false)"

# The purpose of each route, and its parameters with their defaults. Aliases share one entry.
JSON_OF_MASTERS = {
    "/api/v1/master/info": ("Everything in numbers: configuration, metrics, space, mount points, workers", RAW),
    "/api/v1/master/jobs": (
        "New: running and recently finished jobs that the reader may see; only on the leader",
        "",
    ),
    "/api/v1/master/jobs/{number}": ("New: one job, with up to 500 files that failed and the reasons", ""),
    "/api/v1/master/hits": ("New: hits, bytes saved and cached bytes that the reader may see; only on the leader", ""),
    "/api/v1/master/history": ("New: the last hour in steps, and the leaders", ""),
    "/api/v1/master/webui_init": ("Basic data of a page: ports and refresh interval", ""),
    "/api/v1/master/webui_overview": ("Leader, space, number of paths and blocks, problems", ""),
    "/api/v1/master/webui_browse": ("The part of a folder or file that visitors may see", "`path` (/), " + PARTS),
    "/api/v1/master/webui_data": ("Files that are completely in the cache", PARTS),
    "/api/v1/master/webui_workers": ("Live and lost workers", ""),
    "/api/v1/master/webui_masters": ("The leading master, standbys and lost ones", ""),
    "/api/v1/master/webui_mounttable": ("Mount points with their space", ""),
    "/api/v1/master/webui_config": ("Properties with their sources, credentials masked", ""),
    "/api/v1/master/webui_metrics": ("Counters, throughput and use of space", ""),
    "/api/v1/master/webui_logs": ("The files of the log, or a part of one", LOG_PARTS),
}
JSON_OF_WORKERS = {
    "/api/v1/worker/info": ("Everything in numbers: configuration, metrics, space by tier", RAW),
    "/api/v1/worker/operations": ("Number of current reads and writes", ""),
    "/api/v1/worker/webui_init": ("Basic data of a page: leading master and refresh interval", ""),
    "/api/v1/worker/webui_overview": ("Address, space by tier and folder, number of blocks", ""),
    "/api/v1/worker/webui_config": ("Properties with their sources, credentials masked", ""),
    "/api/v1/worker/webui_metrics": ("Counters and use of space", ""),
    "/api/v1/worker/webui_logs": ("The files of the log, or a part of one", LOG_PARTS),
}
MONITORING = {
    "/health/live": ("200 while the process works", ""),
    "/health/ready": (
        "200 while it is ready, else 503 with the reason; `isNew` if a worker has never reached a master",
        "",
    ),
    "/leader": ("Masters: 200 on the one that answers clients, else 503 with the address of the leader", ""),
    "/metrics": ("[Metrics](metrics.md) for Prometheus; also `/metrics/prometheus/`", ""),
    "/metrics/json": ("The same as JSON, in 2.9's layout", ""),
}
MEANINGLESS = {
    "`journalCheckpointTimeWarning`": ("absent", "`lastCheckpointTime`, `journalEntriesSinceCheckpoint`"),
    "`timeSeriesMetrics`": ("`[]`", "`/api/v1/master/history`"),
    "`ufsOpsSaved`": ("`{}`", "`ufsOps`"),
    "`lastAccessTimeMs`, `blocksOnTier` of masters": ("`-1`, `{}`, as in 2.9", "`locations`, `onTierPercentages`"),
    "`pathConfigLastUpdateTime`": ("`null`", "`pathConfigHash`"),
    "`clusterConfigHash` and similar keys on workers": ('`"N/A"`', "`configHash` of a master"),
}
NOT_ANSWERED = {
    "`POST /api/v1/master/logLevel`, `/api/v1/worker/logLevel`": "`alluxio conf log`, which authenticates the user",
    "`/api/v1/worker/webui_blockinfo`": "`alluxio fs stat`, `alluxio fsadmin getBlockInfo`",
    "`/stacks`, `/jmx`": "`alluxio info collect` has the stacks, `/metrics` the numbers",
    "ports 20002 and 30003 (jobs)": "these processes do not exist; use the clients",
}


def routes() -> tuple[set[str], set[str]]:
    """Return the paths of masters and those of workers."""
    monitoring = [*metrics.routes(Mock()), *health.routes(Mock())]
    master = master_app.build(Configuration(role="master"), Mock(), Mock(), monitoring)
    pages = worker_app.WorkerPages(Configuration(role="worker"), Mock(), "worker")
    return paths_of(master.routes), paths_of(worker_app.build(pages).routes)


def paths_of(routes: list[BaseRoute]) -> set[str]:
    return {route.path.replace(":int}", "}") for route in routes if isinstance(route, Route)}


def callers_of(path: str) -> str:
    """Return who may use a path in secure mode."""
    rule = access.RULES.get(path.replace("{number}", "{number:int}"))
    if rule is None:
        sys.exit(f"src/pyalluxio/web/auth/access.py: give {path} a rule")
    return rule.value


def page() -> str:
    """Return the text of the whole page."""
    of_masters, of_workers = routes()
    for_programs = {**JSON_OF_MASTERS, **JSON_OF_WORKERS, **MONITORING}
    served = {path.rstrip("/") or "/" for path in of_masters | of_workers}
    is_data = {path for path in served if path.startswith(("/api/", "/health/", "/metrics", "/leader"))}
    undescribed = is_data - {*for_programs, "/metrics/prometheus"}
    removed = {*for_programs} - served
    if undescribed or removed:
        sys.exit(f"tools/generate_rest_reference.py: describe {sorted(undescribed)}, remove {sorted(removed)}")
    parts = [HEADER]
    for title, rows in (("Masters", JSON_OF_MASTERS), ("Workers", JSON_OF_WORKERS), ("Monitoring", MONITORING)):
        lines = [(f"`{path}`", *words, callers_of(path)) for path, words in rows.items()]
        parts += table(title, ("Path", "", "Parameters", "In secure mode"), lines)
    keys = [(key, value, instead) for key, (value, instead) in MEANINGLESS.items()]
    parts += table("Keys of 2.9 without meaning here", ("Key", "Always", "Instead"), keys)
    parts += table("Paths of 2.9 that are not served", ("Path", "Instead"), NOT_ANSWERED.items())
    parts.append("## Web pages\n\nSee [pages](../operate/pages.md). The words in bold apply in secure mode.\n\n")
    for who, paths in (("Masters", of_masters), ("Workers", of_workers)):
        shown = sorted({path.rstrip("/") or "/" for path in paths} - is_data)
        by_rule = {rule: [f"`{path}`" for path in shown if callers_of(path) == rule.value] for rule in access.Rule}
        listed = "; ".join(f"**{rule.value}:** {', '.join(found)}" for rule, found in by_rule.items() if found)
        parts.append(f"{who}: {listed}.\n")
        parts.append("\n" if who == "Masters" else "")
    return "".join(parts)


def table(title: str, heads: tuple[str, ...], rows: Any) -> list[str]:
    lines = [f"| {' | '.join(cells)} |\n" for cells in (heads, ["---"] * len(heads), *rows)]
    return [f"## {title}\n\n", *lines, "\n"]


if __name__ == "__main__":
    sys.exit(write_or_check(PAGE, page()))
