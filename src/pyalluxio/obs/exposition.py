"""A snapshot of the metrics of a process, and its text format for Prometheus.

The text is created while the event loop serves the cluster, and both need the interpreter's lock: 1,400 lines take 15
ms with Python's client library, and 1 to 2 ms here. Unchanged lines are reused. Tests parse the text with that library.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import accumulate

from pyalluxio.obs.histogram import Histogram, quantiles_s
from pyalluxio.obs.known_metrics import HISTOGRAM, known

# Samples by the values of their labels.
Samples = dict[tuple[str, ...], float | Histogram]

QUANTILES = (0.5, 0.75, 0.95, 0.98, 0.99, 0.999)
# More than the histograms of a process: some are kept as they were before.
_WRITTEN_MAX = 1024
_FORBIDDEN = re.compile(r"[^a-zA-Z0-9_:]")


@dataclass(frozen=True, slots=True)
class Numbers:
    """The metrics of a process.

    gauges, counters, timers   by their 2.9 names; they have no labels
    labelled                   new metrics: the samples of each, by the values of its labels
    texts                      gauges that are not numbers, by their 2.9 names; Prometheus does not get them
    """

    gauges: Mapping[str, float] = field(default_factory=dict)
    counters: Mapping[str, float] = field(default_factory=dict)
    timers: Mapping[str, Histogram] = field(default_factory=dict)
    labelled: Mapping[str, Samples] = field(default_factory=dict)
    texts: Mapping[str, str] = field(default_factory=dict)


def text_of(numbers: Numbers) -> str:
    """Return the text; as in 2.9, counters under its names are gauges there, since a restart sets them back."""
    return "".join(_lines(numbers))


def merged(texts: Mapping[str, str], label: str) -> str:
    """Return the texts of several processes as one; the samples of each get its key as the value of a label.

    Prometheus requires all samples of a metric to follow its comments, which may appear only once.
    """
    families: dict[str, tuple[dict[str, None], list[str]]] = {}
    for key, text in texts.items():
        added = _labels([label], [key])
        samples: list[str] = []
        for line in filter(None, text.split("\n")):
            if line.startswith("#"):
                comments, samples = families.setdefault(line.split(" ", 3)[2], ({}, []))
                comments[line] = None
            elif "{" in line:
                samples.append(line.replace("{", f"{{{added},", 1))
            else:
                samples.append(line.replace(" ", f"{{{added}}} ", 1))
    return "".join(f"{line}\n" for comments, samples in families.values() for line in (*comments, *samples))


def _lines(numbers: Numbers) -> Iterator[str]:
    for name, value in sorted({**numbers.gauges, **numbers.counters}.items()):
        yield f"{_head(name, 'gauge')}{_plain(name)} {value}\n"
    for name, timer in sorted(numbers.timers.items()):
        yield _summary(name, tuple(timer.bounds_s), tuple(timer.counts), timer.sum_s)
    for name, samples in sorted(numbers.labelled.items()):
        metric = known(name)
        assert metric is not None, name
        yield _head(name, metric.kind)
        for values, sample in samples.items():
            labels = _labels(metric.labels, values)
            if metric.kind != HISTOGRAM:
                yield f"{name}{{{labels}}} {sample}\n" if labels else f"{name} {sample}\n"
            else:
                assert isinstance(sample, Histogram)
                # All lines come from this copy, so that they are consistent while other threads keep counting.
                yield _histogram(name, labels, tuple(sample.bounds_s), tuple(sample.counts), sample.sum_s)


@lru_cache(_WRITTEN_MAX)
def _summary(name: str, bounds_s: tuple[float, ...], counts: tuple[int, ...], sum_s: float) -> str:
    plain = _plain(name)
    quantiles = zip(QUANTILES, quantiles_s(bounds_s, counts, QUANTILES), strict=True)
    lines = "".join([f'{plain}{{quantile="{share}"}} {seconds:.6g}\n' for share, seconds in quantiles])
    return f"{_head(name, 'summary')}{lines}{plain}_sum {sum_s:.6f}\n{plain}_count {sum(counts)}\n"


@lru_cache(_WRITTEN_MAX)
def _histogram(name: str, labels: str, bounds_s: tuple[float, ...], counts: tuple[int, ...], sum_s: float) -> str:
    before = f'{name}_bucket{{{labels}{"," if labels else ""}le="'
    *below, total = accumulate(counts)
    lines = "".join([f'{before}{bound}"}} {count}\n' for bound, count in zip(_words(bounds_s), below, strict=True)])
    after = f"{{{labels}}}" if labels else ""
    return f'{lines}{before}+Inf"}} {total}\n{name}_sum{after} {sum_s:.6f}\n{name}_count{after} {total}\n'


@lru_cache
def _words(bounds_s: tuple[float, ...]) -> tuple[str, ...]:
    return tuple(map(str, bounds_s))


@lru_cache(maxsize=4096)
def _plain(name: str) -> str:
    return _FORBIDDEN.sub("_", name)


@lru_cache(maxsize=4096)
def _head(name: str, kind: str) -> str:
    metric = known(name)
    plain = _plain(name)
    text = "" if metric is None else f"# HELP {plain} {metric.meaning}\n"
    return f"{text}# TYPE {plain} {kind}\n"


def _labels(names: Sequence[str], values: Sequence[str]) -> str:
    return ",".join(f'{name}="{_escaped(value)}"' for name, value in zip(names, values, strict=True))


def _escaped(value: str) -> str:
    return value.replace("\\", r"\\").replace('"', r"\"").replace("\n", r"\n")
