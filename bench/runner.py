"""Runs each load of a benchmark through each of its ways, round after round, and prints the cells as tables."""

from __future__ import annotations

import io
import itertools
import os
import platform
import statistics
import sys
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import nullcontext, redirect_stdout
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from bench.charts import Chart
from bench.site import Missing, Site

LOG_CHARACTERS_MAX = 20_000


class Way(NamedTuple):
    """An interface of ours or a peer. `start` usually takes a site, and returns what the loads work with."""

    title: str
    start: Callable[..., Any]


class Cell(NamedTuple):
    """One measurement, and its place.

    table    the heading of its table's first column
    summary  makes one figure of all measurements with this place, which `form` then formats
    """

    row: str
    column: str
    value: float
    form: str = "{:.2f} s"
    table: str = ""
    summary: Callable[[list[float]], float] = statistics.median


class Tables:
    """All measurements of a benchmark. Tables, rows and columns are in the order of their first cells."""

    def __init__(self) -> None:
        self._cells: dict[str, dict[str, dict[str, list[Cell]]]] = {}

    def add(self, cell: Cell) -> None:
        self._cells.setdefault(cell.table, {}).setdefault(cell.row, {}).setdefault(cell.column, []).append(cell)

    def values(self, table: str = "") -> dict[str, dict[str, list[float]]]:
        """Return a table's measurements by row and column, in the order of their rounds."""
        return {
            row: {column: [cell.value for cell in cells] for column, cells in columns.items()}
            for row, columns in self._cells.get(table, {}).items()
        }

    def markdown(self) -> Iterator[str]:
        def text(cells: list[Cell] | None) -> str:
            return cells[0].form.format(cells[0].summary([cell.value for cell in cells])) if cells else ""

        for table, rows in self._cells.items():
            columns = list(dict.fromkeys(itertools.chain(*rows.values())))
            lines = [[table, *columns], ["---"] * (len(columns) + 1)]
            lines += [[row, *(text(cells.get(column)) for column in columns)] for row, cells in rows.items()]
            yield "".join(f"| {' | '.join(line)} |\n" for line in lines)


@dataclass(frozen=True)
class Benchmark:
    """A function that measures one load through one way, and how to repeat it.

    measure   takes a site, a way, and the name of a load if there are `loads`; its docstring states the method
    settings  a named tuple of numbers and texts, which `--set` changes; `measure` takes it last
    warms_up  a round with the number 0 comes first, and does not count
    is_fresh  each call gets a new site, with empty caches; otherwise all calls share one
    is_long   it takes an hour or more, so `all` runs it only at a smaller scale
    derive    yields further cells at the end, such as ratios between ways
    charts    the tables whose medians `--charts` draws
    """

    measure: Callable[..., Iterable[Cell]]
    ways: Mapping[str, Way]
    loads: Collection[str] = ()
    settings: Any = None
    rounds: int = 1
    warms_up: bool = False
    is_fresh: bool = False
    is_long: bool = False
    derive: Callable[[Tables], Iterable[Cell]] = lambda tables: ()
    charts: Collection[Chart] = ()

    @property
    def name(self) -> str:
        return self.measure.__name__.replace("_", "-")

    @property
    def title(self) -> str:
        return (self.measure.__doc__ or "").partition("\n")[0]


def benchmark(ways: Mapping[str, Way], **fields: Any) -> Callable[[Callable[..., Iterable[Cell]]], Benchmark]:
    """Make a function a benchmark; `fields` are further ones of `Benchmark`."""
    return lambda measure: Benchmark(measure, ways, **fields)


def run(benchmark: Benchmark, scale: float, charts_folder: Path | None = None) -> None:
    """Print a benchmark's tables. After a failure, print what was measured until then, and the servers' logs."""
    machine = f"{platform.machine()}, {os.cpu_count()} cores, load average {os.getloadavg()[0]:.1f}"
    if benchmark.settings:
        machine += "".join(f", {name}={value}" for name, value in benchmark.settings._asdict().items())
    print(f"## {benchmark.name}\n\n{benchmark.title} ({machine}, scale {scale:g})\n", flush=True)
    tables, logs = Tables(), io.StringIO()
    missing: dict[str, str] = {}
    try:
        with redirect_stdout(logs):  # the tests' harness prints the log of each server that it stops
            _measure(benchmark, scale, tables, missing)
        for cell in benchmark.derive(tables):
            tables.add(cell)
    except Exception:
        print(logs.getvalue()[-LOG_CHARACTERS_MAX:], file=sys.stderr)
        raise
    finally:
        notes = [f"Not measured: {name}. {reason}\n" for name, reason in missing.items()]
        print(*tables.markdown(), *notes, sep="\n", flush=True)
    if charts_folder:
        _draw(benchmark.charts, tables, charts_folder)


def _draw(charts: Iterable[Chart], tables: Tables, folder: Path) -> None:
    for chart in charts:
        medians = {
            row: {column: statistics.median(values) for column, values in columns.items()}
            for row, columns in tables.values(chart.table).items()
        }
        if medians:
            (folder / f"{chart.name}.svg").write_text(chart.svg(medians))


def _measure(benchmark: Benchmark, scale: float, tables: Tables, missing: dict[str, str]) -> None:
    names, loads = list(benchmark.ways), [(load,) for load in benchmark.loads] or [()]
    settings = [benchmark.settings] if benchmark.settings else []
    results: dict[str, object] = {}
    with Site(scale, results) as shared:
        for number in range(0 if benchmark.warms_up else 1, benchmark.rounds + 1):
            # The ways take turns, and another one begins each round, so a change of the machine's speed hits all alike.
            first = (number - 1) % len(names)
            for load, name in itertools.product(loads, names[first:] + names[:first]):
                if name in missing:
                    continue
                with Site(scale, results) if benchmark.is_fresh else nullcontext(shared) as site:
                    site.round = number
                    try:
                        for cell in benchmark.measure(site, benchmark.ways[name], *load, *settings):
                            if number:
                                tables.add(cell)
                    except Missing as reason:
                        missing[name] = str(reason)
