"""The metrics that people read: what they need to find a slow storage or a cold cache without a monitoring system."""

from __future__ import annotations

from pyalluxio.errors import Status
from pyalluxio.master.metastore.journal_disk import JournalDisk
from pyalluxio.web.sources.master_facts import MasterFacts
from pyalluxio.web.views.numbers import NumbersView, of_master, of_worker
from pyalluxio.wire.server.call_times import CallTimes
from tests.support.web.cluster_facts import GB, NOW_MS, facts, pages, visit
from tests.support.web.worker_site import pages as worker_pages
from tests.support.web.worker_site import state

COUNTERS = {
    "Cluster.BytesReadLocal": 2 * GB,
    "Cluster.BytesReadRemote": 2 * GB,
    "Cluster.BytesReadCache": GB,
    "Cluster.BytesReadUfsAll": GB,
    "Cluster.BytesReadPerUfs.UFS:%2Fdata": GB / 4,
    "Cluster.BytesReadPerUfs.UFS:s3:%2F%2Flogs": GB / 2,
    "Cluster.BytesWrittenPerUfs.UFS:%2Fdata": GB / 8,
}


def times() -> CallTimes:
    made = CallTimes()
    made.of("Remove").observe(0.2)
    made.of("GetStatus").observe(0.0002, 1_200)
    made.failed("Remove", Status.NOT_FOUND)
    made.of("Rename")
    return made


def rows(view: NumbersView, table_id: str) -> list[tuple[str, ...]]:
    [table] = [table for table in view.tables if table.id == table_id]
    assert {len(row) for row in table.rows} <= {len(table.columns)}
    return list(table.rows)


def test_the_cluster_on_its_leader() -> None:
    gauges = {"Cluster.CacheHitRate": 0.75, "Cluster.BytesReadLocalThroughput": GB, "Master.FilesPinned": 1_500}
    disk = JournalDisk("/dev/sda1", "/", 10 * GB, 3 * GB, 7 * GB, 5, NOW_MS - 60_000)
    view = of_master(facts(counters=COUNTERS, gauges=gauges, journal_disk=disk), times())
    assert view.figures[:2] == (("From the cache", "75 %"), ("Read by clients", "4 GB"))
    assert rows(view, "data")[0][1:] == ("2 GB", "0 B", "1 GB", "0 B")
    assert len(rows(view, "data")) == 3, "nobody uses Unix sockets"
    assert rows(view, "storages") == [("s3://logs", "512 MB", "0 B"), ("/data", "256 MB", "128 MB")]
    assert [row[:3] for row in rows(view, "calls")] == [("GetStatus", "1,200", "0"), ("Remove", "1", "1")]
    assert ("Free on its disk", "7 GB of 10 GB") in rows(view, "journal")
    assert ("Newest snapshot", "1 min ago") in rows(view, "journal")
    assert rows(view, "files")[0] == ("pinned", "1,500")


def test_nothing_is_made_up_before_anything_happened() -> None:
    """A cache hit rate of 0 % would make an operator look for a fault."""
    view = of_master(facts(), CallTimes())
    assert view.figures[0] == ("From the cache", "–")
    assert rows(view, "storages") == rows(view, "calls") == []
    assert ("Disk", "does not answer") in rows(view, "journal")


def test_a_worker_hides_the_credentials_of_under_storages() -> None:
    counted = {"Worker.BytesReadPerUfs.UFS:https:%2F%2Fann:hunter2@host%2Fd": GB, "Worker.BlocksLost": 3}
    view = of_worker(state(), counted, times())
    [(uri, read, _)] = rows(view, "storages")
    assert ("hunter2" in uri, read) == (False, "1 GB")
    assert ("damaged, or on a disk that failed", "3") in rows(view, "blocks")


async def test_the_pages() -> None:
    async def standby() -> MasterFacts:
        return facts(own=1)

    text = (await visit(pages(facts().conf, standby, call_times=times()), "/numbers")).text
    assert "This master does not lead" in text
    assert "GetStatus" in text
    starting = await visit(worker_pages(None), "/numbers")
    assert (starting.status, "This worker is starting." in starting.text) == (503, True)
