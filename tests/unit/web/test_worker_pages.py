"""The pages of a worker, from the moment its port is open."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.web.views.worker import worker
from pyalluxio.wire.server.call_times import CallTimes
from tests.support.web.cluster_facts import GB, visit
from tests.support.web.worker_site import PAGES, master, pages, state


class Running:
    """What the process of a running worker offers its pages."""

    def state(self) -> dict[str, Any]:
        return state()

    def gauges(self) -> dict[str, int]:
        return {"Worker.BlocksCached": 1_500}

    def counters(self) -> dict[str, int]:
        return {"Worker.BlocksEvicted": 4}

    def operations(self) -> dict[str, int]:
        return {"operationCount": 0, "rpcQueueLength": 0}

    call_times = CallTimes()
    reporting = SimpleNamespace(is_registered=True)
    processes = SimpleNamespace(serving_count=2, ended_count=0)


def test_what_a_worker_reports() -> None:
    view = worker(state(), PAGES)
    assert view.sentence == "This worker serves blocks and reports to h1:19998, which leads."
    assert [(tier.name, tier.space.percent) for tier in view.tiers] == [("MEM", 100), ("HDD", 0)]
    assert [(row.path, row.is_lost) for row in view.directories] == [
        ("/dev/shm/w", False),
        ("/disk1/w", False),
        ("/disk2/w", True),
    ]
    assert [(row.address, row.page, row.leads) for row in view.masters] == [
        ("h1:19998", "http://h1:19999/", True),
        ("h2:19998", "", False),
    ]


def test_a_worker_without_a_leader_says_so() -> None:
    """It looks healthy otherwise, and serves blocks; but nothing new can be written."""
    for masters in ([master("h1:19998", leads=True, error="refused")], [master("h2:19998")]):
        view = worker(state(masters=masters), {})
        assert (view.role, "not answered by a leading master" in view.sentence) == ("waiting", True)


async def test_a_starting_worker_says_what_it_waits_for() -> None:
    """It is missing in every report of the masters, and an operator wants to know why."""
    starting = pages(None)
    answer = await visit(starting, "/")
    assert answer.status == 200
    assert "It waits for a master to register: nobody leads." in answer.text
    answer = await visit(starting, "/api/v1/worker/info")
    assert (answer.status, answer.json["statusCode"]) == (503, "UNAVAILABLE")


async def test_pages_and_json_of_a_running_worker() -> None:
    running = pages(Running())
    html = (await visit(running, "/")).text
    assert "/disk1/w" in html.replace("<wbr>", "")
    assert 'href="http://h1:19999/"' in html
    assert "hunter2" not in (await visit(running, "/config")).text
    assert "evicted" in (await visit(running, "/numbers")).text
    info = (await visit(running, "/api/v1/worker/info")).json
    assert (info["metrics"]["Worker.BlocksEvicted"], info["configuration"]["s3a.secretKey"]) == (4, "******")
    assert (await visit(running, "/api/v1/worker/operations")).json["operationCount"] == 0
    assert (await visit(running, "/api/v1/worker/webui_overview")).json["usedBytes"] == "1024.00MB"
    official = "/api/v1/worker/webui"
    assert (await visit(running, f"{official}_init")).json["masterHostname"] == "h1"
    assert (await visit(running, f"{official}_metrics")).json["operationMetrics"]["BlocksEvicted"] == {"count": 4}
    assert (await visit(running, f"{official}_logs")).json["ntotalFile"] == 0
    assert "hunter2" not in (await visit(running, f"{official}_config")).text
    assert "Worker_BlocksCached 1500\n" in (await visit(running, "/metrics/prometheus")).text


async def test_a_worker_is_ready_once_a_master_counts_on_it() -> None:
    """A rolling update continues with the next worker when this one is ready."""
    starting = await visit(pages(None), "/health/ready")
    assert (starting.status, starting.json["isReady"]) == (503, False)
    assert starting.json["reason"].endswith("It waits for a master to register: nobody leads.")
    assert (await visit(pages(None), "/health/live")).status == 200
    assert (await visit(pages(Running()), "/health/ready")).status == 200
    unknown = Running()
    unknown.reporting = SimpleNamespace(is_registered=False)
    assert (await visit(pages(unknown), "/health/ready")).status == 503


@pytest.mark.parametrize(("pinned_bytes", "is_warning"), [(0, False), (GB // 2, False), (GB, True)])
def test_only_space_that_cannot_be_evicted_is_a_warning(pinned_bytes: int, is_warning: bool) -> None:
    """Every cache that is in use is full. A red bar for that would teach operators to ignore red bars."""
    full = {"tierAlias": "MEM", "dirPath": "/w", "capacityBytes": GB, "usedBytes": GB, "pinnedBytes": pinned_bytes}
    view = worker(state(storageDirs=[full]), {})
    assert view.directories[0].space.is_nearly_full == is_warning
    assert not any(tier.space.is_nearly_full for tier in view.tiers)
