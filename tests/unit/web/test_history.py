"""The numbers behind the charts: what happened in each step, whatever happened to the counters."""

from __future__ import annotations

from typing import Any

from pyalluxio.master.cluster.takeovers import Leadership
from pyalluxio.obs.histogram import Histogram
from pyalluxio.raft.messages import PeerId
from pyalluxio.web.sources.history import STEPS_MAX, History, Reading
from pyalluxio.web.views.activity import charts
from pyalluxio.web.views.master import master
from tests.support.web.cluster_facts import NOW_MS, facts, pages, visit


class Master:
    """A master whose clients do things."""

    def __init__(self) -> None:
        self.history = History()
        self.calls = Histogram()
        self.read_bytes = self.now_ms = 0
        self.leads = True

    def step(self, read_bytes: int = 0, calls: int = 0, seconds: float = 0.01) -> None:
        self.now_ms += 5_000
        self.read_bytes += read_bytes
        if calls:
            self.calls.observe(seconds, calls)
        copy = Histogram()
        copy.counts, copy.sum_s = list(self.calls.counts), self.calls.sum_s
        self.history.add(Reading(self.now_ms, self.leads, self.read_bytes, 0, copy, 1 << 30, 4 << 30))


def test_a_step_has_what_happened_in_it() -> None:
    of = Master()
    of.step(1_000, 7)
    of.step(50_000, 10, seconds=0.01)
    of.step()
    busy, idle = of.history.steps
    assert (busy.read_bytes_s, busy.calls_s) == (10_000, 2)
    assert busy.median_ms is not None and 5 < busy.median_ms <= 10
    # Without calls a duration of 0 would be wrong, too.
    assert (idle.calls_s, idle.p99_ms) == (0, None)


def test_counters_that_were_set_back_begin_anew() -> None:
    """`metrics clear` must not draw a fall below nothing, nor a peak."""
    of = Master()
    of.step(1_000_000, 100)
    of.calls.clear()
    of.read_bytes = 0
    of.step(5_000, 5)
    assert (of.history.steps[-1].read_bytes_s, of.history.steps[-1].calls_s) == (1_000, 1)


def test_while_another_led_there_is_a_gap() -> None:
    of = Master()
    of.step()
    of.leads = False
    of.step()
    of.leads = True
    of.step(5_000)
    of.step(5_000)
    assert [step.read_bytes_s for step in of.history.steps] == [None, None, 1_000]
    assert [step.cached_bytes for step in of.history.steps] == [1 << 30] * 3, "workers report to every master"
    for _ in range(STEPS_MAX):
        of.step()
    assert len(of.history.steps) == STEPS_MAX


async def test_charts_in_words_and_as_numbers() -> None:
    """Who does not see a chart, or has no script, learns the same."""
    of = Master()
    of.step()
    of.step(500 << 20)
    of.step(5 << 20)
    data, calls, _, cache = charts(of.history.steps)
    assert (
        data.summary == "Data in the last hour. read: now 1 MB/s, at most 100 MB/s; written: now 0 B/s, at most 0 B/s."
    )
    assert calls.lines[0].now == "0/s"
    assert [line.now for line in cache.lines] == ["1 GB", "4 GB"]
    leaders = [Leadership(PeerId("h1_19200"), 7, NOW_MS, 0.34), Leadership(PeerId("h9_1"), 6, NOW_MS, None)]
    known = facts(steps=of.history.steps, leaders=leaders)

    async def read() -> Any:
        return known

    answer = await visit(pages(known.conf, read), "/api/v1/master/history")
    assert answer.json["read_bytes_s"] == [100 << 20, 1 << 20]
    assert answer.json["takeovers_ms"] == [NOW_MS]
    view = master(known)
    assert [(row.address, row.gap) for row in view.leaders] == [("h1:19998", "340 ms"), ("h9:1", "")]
    assert [chart.title for chart in master(facts(own=1, steps=of.history.steps)).charts] == ["Cache"]
