"""`alluxio bench URL`: what the cache would give on a user's own storage."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Generator, Iterator, Mapping, Sequence
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.bench.loads import HOST_LOADS, LOADS, MB, File, Unsuitable
from pyalluxio.cli.forms import TEXT, form_options, printable, show
from pyalluxio.cli.fs.mount import properties_of
from pyalluxio.cli.fs.support import bytes_of
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.storage.opening import opened, option_option, options_for_other_cluster
from pyalluxio.errors import DeadlineExceeded, InvalidArgument, NotDirectory, NotFound
from pyalluxio.passwords import without_passwords
from pyalluxio.processes.up.storage import NO_OWNER, is_data

if TYPE_CHECKING:
    from pyalluxio.cli.bench.host import Setup
    from pyalluxio.cli.bench.trial import Result, Site
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.conf import Machine
    from pyalluxio.ufs import Ufs

WRITE, WRITE_MEANING = "write", "Small files, written through"
LISTED_MAX, LISTING_TIMEOUT_S = 20_000, 300.0
_LINE = "{:<11}{:<41}{:>9}{:>10}{:>10}{:>10}{:>9}"
_HOST_LINE = "{:<13}{:<10}{:>18}{:>9}{:>18}{:>9}"
PROCESSES_MAX = 1024
MEMORY_FOR_A_PROCESS_BYTES = 512 * MB
SHORT_PASS_S = 1.0


@click.command("bench", context_settings=HELP_NAMES)
@click.argument("url")
@click.option("--load", "names", multiple=True, type=click.Choice(list(LOADS)), help="Only this load; may be repeated.")
@click.option("--size", default="256MB", show_default=True, help="The most data that one load chooses.")
@click.option("--write", "may_write", is_flag=True, help="Also write 100 small files, into a temporary folder of URL.")
@click.option(
    "--host", "is_of_host", is_flag=True, help="Show the rates of this whole host instead, by each interface."
)
@click.option(
    "--processes", type=click.IntRange(1, PROCESSES_MAX), help="The readers of --host.  [default: one for each core]"
)
@click.option("--seed", type=int, default=1, show_default=True, help="Chooses the files and their order.")
@option_option
@form_options()
@click.pass_obj
def command(
    invocation: Invocation,
    url: str,
    names: Sequence[str],
    size: str,
    may_write: bool,
    is_of_host: bool,
    processes: int | None,
    seed: int,
    properties: Sequence[str],
    form: str,
) -> None:
    """Read a folder of your storage in typical ways, directly and through the cache, and print the comparison.

    Nothing is written there without --write. Each load gets a temporary cluster on this host, with its cache in
    $TMPDIR; -D sets its properties. All loads together download about 20 times --size, and --host 10 times.

    \b
    Examples:
      alluxio bench s3://bucket/training-data
      alluxio bench s3://bucket/training-data --host --size 4GB
      alluxio bench /mnt/nfs/tables --load columns --load crowd --size 2GB --json
    """
    from pyalluxio.cli.bench.host import Setup
    from pyalluxio.cli.bench.readers import FromStorage
    from pyalluxio.cli.bench.trial import Site
    from pyalluxio.processes.local import starting

    size_bytes, uri = bytes_of(size), url.rstrip("/") if "://" in url else str(Path(url).absolute())
    if size_bytes < MB:
        raise InvalidArgument(f"--size must be 1MB or more, not {size}.")
    if is_of_host and (names or may_write):
        raise click.UsageError("--host has its own loads, and only reads: leave out --load and --write.")
    if processes and not is_of_host:
        raise click.UsageError("--processes is for the rates of a host: add --host.")
    conf = invocation.configuration("master")
    options = options_for_other_cluster(conf, uri, properties_of(properties))
    with starting.interrupted_by_signals(), asyncio.Runner() as runner:
        stack = contextlib.AsyncExitStack()
        store = runner.run(stack.enter_async_context(opened(invocation, uri, options | NO_OWNER)))
        try:
            files = runner.run(_files_in(store, uri))
            if not (files or may_write):
                raise NotFound(f"{without_passwords(uri)} has no files with content. Name a folder with your data.")
            if is_of_host:
                storage = FromStorage(conf.with_path_defaults({}), uri, options | NO_OWNER)
                count = processes or _processes_for(conf.machine)
                setup = Setup(storage, [f"--option={each}" for each in properties], invocation.overrides, count)
                rows = _host_rows(setup, files, size_bytes, seed)
                lines = _host_lines(uri, files, rows, count)
            else:
                site = Site(runner, store, uri, options, invocation.overrides)
                chosen = [*dict.fromkeys(names or LOADS), *[WRITE] * may_write]
                rows = (_row(site, name, files, size_bytes, seed) for name in chosen)
                lines = _lines(uri, files, rows)
            with contextlib.closing(rows):  # which stops a temporary cache, also after an error of the output
                if form == TEXT:
                    for line in lines:
                        click.echo(line)
                else:
                    show(form, list(rows), list)
        finally:
            runner.run(stack.aclose())


async def _files_in(store: Ufs, uri: str) -> list[File]:
    """Return the first files below a folder, without empty and hidden ones, and those that no path can name."""
    files: list[File] = []
    listed = 0
    try:
        async with asyncio.timeout(LISTING_TIMEOUT_S):
            status = await store.status(uri)
            if status is None:
                raise NotFound(f"{without_passwords(uri)} does not exist. Name a folder with your data.")
            if not status.is_directory:
                raise NotDirectory(f"{without_passwords(uri)} is a file. Name its folder.")
            async for page in store.tree(uri):
                files += [File(at, each.length_bytes) for at, each in page.entries if is_data(at, each.length_bytes)]
                if (listed := listed + len(page.entries)) >= LISTED_MAX:
                    break
    except TimeoutError:
        if not files:
            message = f"{without_passwords(uri)} was not listed within {LISTING_TIMEOUT_S:.0f} s. Check its address."
            raise DeadlineExceeded(message) from None
    return files


def _row(site: Site, name: str, files: Sequence[File], size_bytes: int, seed: int) -> dict[str, Any]:
    from pyalluxio.cli.bench.trial import compare_reads, compare_writes

    if name == WRITE:
        return {"load": name, "meaning": WRITE_MEANING, **_figures(compare_writes(site))}
    row = {"load": name, "meaning": (LOADS[name].__doc__ or "").rstrip(".")}
    try:
        plan = LOADS[name](files, size_bytes, Random(seed))
    except Unsuitable as reason:
        return {**row, "skipped": str(reason)}
    return {**row, **_figures(compare_reads(site, plan))}


def _figures(result: Result) -> dict[str, Any]:
    return {
        "bytes": result.moved_bytes,
        "directSeconds": round(result.direct_s, 4),
        "cachedSeconds": round(result.cached_s, 4),
        "speedUp": round(result.direct_s / result.cached_s, 2),
        "fetchedBytes": result.fetched_bytes,
    }


def _lines(uri: str, files: Sequence[File], rows: Iterator[Mapping[str, Any]]) -> Iterator[str]:
    """Yield the table, each row as soon as its load has ended."""
    yield f"{_heading(uri, files)}\n"
    yield _LINE.format("LOAD", "", "MB", "DIRECT", "CACHED", "SPEED-UP", "FETCHED")
    for row in rows:
        if "skipped" in row:
            yield f"{row['load']:<11}skipped: {row['skipped']}"
            continue
        share = "" if row["fetchedBytes"] is None else f"{100 * row['fetchedBytes'] / row['bytes']:.0f} %"
        times = (f"{row[key]:.2f} s" for key in ("directSeconds", "cachedSeconds"))
        amount, speed_up = f"{row['bytes'] / MB:,.1f}", f"{row['speedUp']:.2f}x"
        yield _LINE.format(row["load"], row["meaning"], amount, *times, speed_up, share).rstrip()
    yield "\nThe figures are for one pass. FETCHED is what the storage sent to the cache, as a share of the bytes read."


def _heading(uri: str, files: Sequence[File]) -> str:
    total_bytes = sum(file.length_bytes for file in files)
    return f"{printable(without_passwords(uri))}: choosing from {len(files):,} files with {total_bytes / MB:,.1f} MB"


# --- the rates of a host ---------------------------------------------------------------------------------------------


def _processes_for(machine: Machine) -> int:
    return max(1, min(machine.cpus, machine.memory_bytes // MEMORY_FOR_A_PROCESS_BYTES, PROCESSES_MAX))


def _host_rows(setup: Setup, files: Sequence[File], size_bytes: int, seed: int) -> Generator[dict[str, Any]]:
    from pyalluxio.cli.bench.host import measure

    plans = {}
    for name, load in HOST_LOADS.items():
        try:
            plans[name] = load(files, size_bytes, Random(seed))
        except Unsuitable as reason:
            yield {"load": name, "skipped": str(reason)}
    if not plans:
        return
    with contextlib.closing(measure(setup, plans)) as measured:
        for rates in measured:
            row: dict[str, Any] = {"load": rates.load, "way": rates.way, "processes": setup.process_count}
            for state, rate in (("uncached", rates.uncached), ("cached", rates.cached)):
                if rate is not None:
                    row[state] = {
                        "readsPerSecond": round(rate.reads_per_s, 1),
                        "bytesPerSecond": round(rate.bytes_per_s),
                        "seconds": round(rate.took_s, 4),
                    }
            yield row | ({"skipped": rates.why_not} if rates.why_not else {})


def _host_lines(uri: str, files: Sequence[File], rows: Iterator[Mapping[str, Any]], count: int) -> Iterator[str]:
    """Yield the table, each row as soon as it is measured."""
    yield f"{_heading(uri, files)}; processes that read: {count}\n"
    yield _HOST_LINE.format("LOAD", "WAY", "UNCACHED READS/S", "MB/S", "CACHED READS/S", "MB/S")
    has_short_pass = False
    for row in rows:
        if "skipped" in row:
            yield f"{row['load']:<13}{row.get('way', ''):<10}skipped: {printable(row['skipped'])}"
            continue
        cells = []
        for rate in map(row.get, ("uncached", "cached")):
            cells += [f"{rate['readsPerSecond']:,.0f}", f"{rate['bytesPerSecond'] / MB:,.1f}"] if rate else ["", ""]
        has_short_pass |= row["uncached"]["seconds"] < SHORT_PASS_S
        yield _HOST_LINE.format(row["load"], row["way"], *cells).rstrip()
    yield "\nThe rates are those of all processes together, which share this host's cores with the cache."
    if has_short_pass:
        yield f"An uncached pass took less than {SHORT_PASS_S:g} s, so its rate is rough. Choose a larger --size."
