"""What monitoring reads, with the eyes of Prometheus' own library."""

from __future__ import annotations

import re
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families
from starlette.applications import Starlette

from pyalluxio.obs.absent_metrics import ABSENT
from pyalluxio.obs.exposition import Numbers, text_of
from pyalluxio.obs.histogram import Histogram, together
from pyalluxio.obs.known_metrics import METRICS, known
from pyalluxio.web import metrics
from tests.support.web.cluster_facts import visit


def histogram(*seconds: float) -> Histogram:
    made = Histogram()
    for each in seconds:
        made.observe(each)
    return made


NUMBERS = Numbers(
    gauges={"Cluster.Workers": 2},
    texts={"Cluster.LeaderId": "h1_19200"},
    counters={"Cluster.BytesReadPerUfs.UFS:/data": 5},
    timers={"Master.GetStatus": histogram(0.0002, 0.0002, 0.3)},
    labelled={
        "alluxio_rpc_seconds": {("GetStatus",): histogram(0.0002, 0.3, 99.0)},
        "alluxio_rpc_failures_total": {('odd "name"\\\n', "NOT_FOUND"): 3},
        "alluxio_journal_term": {(): 7},
    },
)


def test_prometheus_understands_every_line() -> None:
    """A line that it does not understand costs the whole scrape, and so all alerts."""
    families = {family.name: family for family in text_string_to_metric_families(text_of(NUMBERS))}
    samples = {
        (sample.name, *sorted(sample.labels.items())): sample.value
        for family in families.values()
        for sample in family.samples
    }
    assert samples["Cluster_Workers",] == 2
    assert samples["Cluster_BytesReadPerUfs_UFS:_data",] == 5
    assert samples["alluxio_journal_term",] == 7
    assert samples["alluxio_rpc_failures_total", ("code", "NOT_FOUND"), ("method", 'odd "name"\\\n')] == 3
    assert samples["Master_GetStatus", ("quantile", "0.5")] == pytest.approx(0.0002, rel=0.25)
    assert samples["Master_GetStatus_count",] == 3
    assert families["alluxio_rpc_seconds"].type == "histogram"
    assert families["Cluster_Workers"].documentation == "workers that report"
    by_end = {dict(key[1:])["le"]: value for key, value in samples.items() if key[0] == "alluxio_rpc_seconds_bucket"}
    assert (by_end["0.0001"], by_end["0.00025"], by_end["0.5"], by_end["30.0"], by_end["+Inf"]) == (0, 1, 2, 2, 3)


async def test_metrics_in_both_forms() -> None:
    """Prometheus takes names without dots; a scraper's address may lack the last slash."""

    async def read() -> Numbers:
        return NUMBERS

    app = Starlette(routes=metrics.routes(read))
    body = (await visit(app, "/metrics/json/")).json
    assert body["gauges"]["Cluster.Workers"] == {"value": 2}
    assert body["gauges"]["Cluster.LeaderId"] == {"value": "h1_19200"}
    assert body["counters"]["Cluster.BytesReadPerUfs.UFS:/data"] == {"count": 5}
    assert body["timers"]["Master.GetStatus"]["count"] == 3
    for address in ("/metrics", "/metrics/prometheus", "/metrics/prometheus/"):
        text = (await visit(app, address)).text
        assert "\nCluster_Workers 2\n" in text
        assert "process_cpu_seconds_total" in text
        assert (await visit(app, address, "POST")).status == 405


def test_quantiles() -> None:
    """Dashboards made for 2.9 show these, and an empty timer must not leave a gap."""
    assert histogram().quantile_s(0.99) == 0
    many = histogram(*[0.002] * 90, *[0.2] * 10)
    assert 0.001 <= many.quantile_s(0.5) <= 0.0025
    assert 0.1 <= many.quantile_s(0.95) <= 0.25
    assert histogram(99).quantile_s(0.5) == 30
    assert together([many, histogram(0.2)]).count == 101


@pytest.mark.parametrize(
    ("name", "row"),
    [
        ("Cluster.CapacityTotal", "Cluster.CapacityTotal"),
        ("Cluster.CapacityTotalTierMEM", "Cluster.CapacityTotalTier<TIER>"),
        ("Master.GetStatus", "Master.<Rpc>"),
        ("Master.GetStatusFailures", "Master.<Rpc>Failures"),
        ("Cluster.BytesReadRemoteThroughput", "Cluster.BytesReadRemoteThroughput"),
        ("Master.ListStatus.UFS:%2Fdata.UFS_TYPE:local", "Master.<Op>.UFS:<URI>.UFS_TYPE:<TYPE>"),
        ("Master.PerUfsOpListStatus.UFS:%2Fdata", "Master.PerUfsOp<Op>.UFS:<URI>"),
        ("heap.used", "heap.used"),
        ("Nonsense", None),
    ],
)
def test_which_row_describes_a_metric(name: str, row: str | None) -> None:
    found = known(name)
    assert (None if found is None else found.name) == row


def test_no_metric_is_described_twice() -> None:
    names = [metric.name for metric in METRICS]
    assert len(names) == len(set(names))


def test_every_metric_of_official_masters_and_workers_is_there_or_explained() -> None:
    """Users who move dashboards from 2.9 find each panel filled, or the reason why it is empty.

    The list is what 2.9.6 reports at `/metrics` and what its class of names has, with `<…>` for what varies. The tests
    of running clusters show that what is described is reported.
    """
    official = Path(__file__).with_name("metrics-of-2.9.6.txt").read_text().splitlines()
    assert len(official) > 450
    reported = {metric.name for metric in METRICS}
    variable = re.compile("<[^>]*>")
    patterns = {
        name: re.compile(".+".join(map(re.escape, variable.split(name)))) for absent in ABSENT for name in absent.names
    }
    explained = {name: [each for each, pattern in patterns.items() if pattern.fullmatch(name)] for name in official}
    assert [name for name in official if name not in reported and not explained[name]] == []
    assert [name for name in official if name in reported and explained[name]] == []
    assert {each for found in explained.values() for each in found} == set(patterns), "an official name is misspelt"
