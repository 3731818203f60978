"""Write deploy/grafana/alluxio.json, the dashboard; `--check` only checks whether it is up to date.

Its content is this table; the rest is required by Grafana. A test runs every query on a real Prometheus.
"""

from __future__ import annotations

import json
import sys
from pathlib import Path
from typing import Any, NamedTuple

from reference_page import write_or_check

DASHBOARD = Path(__file__).resolve().parents[1] / "deploy" / "grafana" / "alluxio.json"

WIDTH = 24
STEP = "[$__rate_interval]"
# Calls of masters only, and of workers only, whatever the jobs of Prometheus are called.
OF_MASTERS = "and on (instance) alluxio_master_is_serving"
OF_WORKERS = "and on (instance) alluxio_worker_is_registered"


class Panel(NamedTuple):
    """queries   the legend of each; "stat" panels show the last value as a number"""

    title: str
    unit: str
    queries: dict[str, str]
    kind: str = "timeseries"
    width: int = 8
    about: str = ""


def quantiles(metric: str, condition: str = "") -> dict[str, str]:
    rate = f"rate({metric}_bucket{STEP}) {condition}".strip()
    return {f"{share:.0%}": f"histogram_quantile({share}, sum by (le) ({rate}))" for share in (0.5, 0.99)}


def hits_by(label: str) -> list[Panel]:
    hit, miss, fetched = (
        f"sum by ({label}) (rate(alluxio_{label}_{name}_bytes_total{STEP}))" for name in ("hit", "miss", "fetched")
    )
    legend = "{{" + label + "}}"
    return [
        Panel(f"Hit rate by {label}", "percentunit", {legend: f"{hit} / ({hit} + {miss} > 0)"}),
        Panel(
            f"Saved by {label}",
            "Bps",
            {legend: f"{hit} + {miss} - {fetched}"},
            about="Bytes read less bytes from under storages; negative while a load runs",
        ),
        Panel(f"Cached by {label}", "bytes", {legend: f"max by ({label}) (alluxio_{label}_cached_bytes)"}),
    ]


ROWS: dict[str, list[Panel]] = {
    "Cluster": [
        Panel("Masters that lead", "none", {"leading": "sum(alluxio_master_is_serving)"}, "stat", 3, "0: no leader"),
        Panel("Masters that answer", "none", {"masters": "count(alluxio_master_is_serving)"}, "stat", 3),
        Panel("Workers", "none", {"live": "max(Cluster_Workers)", "lost": "max(Cluster_LostWorkers)"}, "stat", 4),
        Panel(
            "Cache",
            "bytes",
            {"used": "max(Cluster_CapacityUsed)", "of": "max(Cluster_CapacityTotal)"},
            "stat",
            4,
        ),
        Panel(
            "Root under storage",
            "bytes",
            {"used": "max(Cluster_RootUfsCapacityUsed)", "of": "max(Cluster_RootUfsCapacityTotal)"},
            "stat",
            4,
        ),
        Panel("Files and folders", "none", {"paths": "max(Master_TotalPaths)"}, "stat", 3),
        Panel("To be persisted", "none", {"files": "max(Master_FilesToBePersisted)"}, "stat", 3),
        Panel(
            "Who leads",
            "none",
            {"{{instance}}": "alluxio_master_is_serving"},
            width=12,
            about="1 on the master that answers clients",
        ),
        Panel(
            "Fail-overs",
            "s",
            {"{{instance}}": f"rate(alluxio_failover_seconds_sum{STEP}) / rate(alluxio_failover_seconds_count{STEP})"},
            width=12,
            about="Time without a leader, reported by the master that took over",
        ),
    ],
    "Calls to masters": [
        Panel(
            "Calls",
            "reqps",
            {"{{method}}": f"sum by (method) (rate(alluxio_rpc_seconds_count{STEP}) {OF_MASTERS})"},
        ),
        Panel(
            "Latency, 99th percentile",
            "s",
            {
                "{{method}}": "histogram_quantile(0.99, sum by (le, method) "
                f'(rate(alluxio_rpc_seconds_bucket{{method!="RenewLease"}}{STEP}) {OF_MASTERS}))'  # it is held back
            },
        ),
        Panel(
            "Calls that failed",
            "reqps",
            {"{{method}} {{code}}": f"sum by (method, code) (rate(alluxio_rpc_failures_total{STEP}) {OF_MASTERS})"},
        ),
    ],
    "Journal": [
        Panel("Commit latency of the journal", "s", quantiles("alluxio_journal_commit_seconds")),
        Panel("fsync", "s", quantiles("alluxio_journal_fsync_seconds"), about="A slow disk makes every change slow"),
        Panel(
            "Entries that a master is missing",
            "none",
            {"{{member}}": "max by (member) (alluxio_journal_member_lag_entries)"},
        ),
        Panel("Term", "none", {"{{instance}}": "alluxio_journal_term"}, about="It grows with every election"),
        Panel("Size of the log", "bytes", {"{{instance}}": "alluxio_journal_log_bytes"}),
        Panel("Free on the journal's disk", "percent", {"{{instance}}": "Master_JournalFreePercent"}),
    ],
    "Data": [
        Panel(
            "Read",
            "Bps",
            {
                "from files on the same host": f"sum(rate(Cluster_BytesReadLocal{STEP}))",
                "from caches, over the network": f"sum(rate(Cluster_BytesReadCache{STEP}))",
                "from under storages": f"sum(rate(Cluster_BytesReadUfsAll{STEP}))",
            },
        ),
        Panel(
            "Written",
            "Bps",
            {
                "to files on the same host": f"sum(rate(Cluster_BytesWrittenLocal{STEP}))",
                "over the network": f"sum(rate(Cluster_BytesWrittenRemote{STEP}))",
                "to under storages": f"sum(rate(Cluster_BytesWrittenUfsAll{STEP}))",
            },
        ),
        Panel("Share of bytes read from caches", "percentunit", {"hits": "max(Cluster_CacheHitRate)"}),
    ],
    "Hits": [
        *(panel for label in ("mount", "folder", "user") for panel in hits_by(label)),
        Panel(
            "Hit rate with another size of the cache",
            "percentunit",
            {"{{size}} times": "max by (size) (alluxio_cache_simulated_hit_rate)"},
            width=24,
            about="Estimated for recent reads",
        ),
    ],
    "Workers": [
        Panel("Cache in use", "percentunit", {"{{instance}}": "Worker_CapacityUsed / (Worker_CapacityTotal > 0)"}),
        Panel(
            "Open streams",
            "none",
            {"{{instance}} reading": "Worker_ActiveRpcReadCount", "{{instance}} writing": "Worker_ActiveRpcWriteCount"},
        ),
        Panel("Evicted blocks", "ops", {"{{instance}}": f"rate(Worker_BlocksEvicted{STEP})"}),
        Panel(
            "Calls that failed",
            "reqps",
            {"{{method}} {{code}}": f"sum by (method, code) (rate(alluxio_rpc_failures_total{STEP}) {OF_WORKERS})"},
        ),
        Panel(
            "Blocks lost",
            "none",
            {"blocks": "max(Master_LostBlockCount)", "files": "max(Master_LostFileCount)"},
            about="Blocks that neither a live worker nor an under storage has, and their files",
        ),
        Panel(
            "Calls", "reqps", {"{{method}}": f"sum by (method) (rate(alluxio_rpc_seconds_count{STEP}) {OF_WORKERS})"}
        ),
    ],
    "Processes": [
        Panel(title, unit, {"{{instance}}": f"{query} {OF_MASTERS} or {query} {OF_WORKERS}"})
        for title, unit, query in (
            ("Processor", "percentunit", f"rate(process_cpu_seconds_total{STEP})"),
            ("Memory", "bytes", "process_resident_memory_bytes"),
            ("Open files", "none", "process_open_fds"),
        )
    ],
}


def dashboard() -> dict[str, Any]:
    """Return the dashboard as Grafana (10 and later) imports it."""
    panels: list[dict[str, Any]] = []
    top = 0
    for title, row in ROWS.items():
        panels.append({"type": "row", "title": title, "gridPos": {"x": 0, "y": top, "w": WIDTH, "h": 1}})
        top, left = top + 1, 0
        for panel in row:
            height = 4 if panel.kind == "stat" else 8
            if left + panel.width > WIDTH:
                top, left = top + panels[-1]["gridPos"]["h"], 0
            panels.append(panel_of(panel, {"x": left, "y": top, "w": panel.width, "h": height}))
            left += panel.width
        top += panels[-1]["gridPos"]["h"]
    for number, made in enumerate(panels, start=1):
        made["id"] = number
    source = {"name": "datasource", "label": "Prometheus", "type": "datasource", "query": "prometheus"}
    return {
        "title": "Alluxio",
        "uid": "pyalluxio",
        "tags": ["alluxio"],
        "schemaVersion": 38,
        "editable": True,
        "refresh": "30s",
        "time": {"from": "now-1h", "to": "now"},
        "templating": {"list": [source]},
        "panels": panels,
    }


def panel_of(panel: Panel, place: dict[str, int]) -> dict[str, Any]:
    source = {"type": "prometheus", "uid": "${datasource}"}
    return {
        "type": panel.kind,
        "title": panel.title,
        "description": panel.about,
        "gridPos": place,
        "datasource": source,
        "fieldConfig": {"defaults": {"unit": panel.unit, "min": 0}, "overrides": []},
        "targets": [
            {"refId": chr(65 + number), "datasource": source, "expr": query, "legendFormat": legend}
            for number, (legend, query) in enumerate(panel.queries.items())
        ],
    }


if __name__ == "__main__":
    sys.exit(write_or_check(DASHBOARD, json.dumps(dashboard(), indent=2) + "\n"))
