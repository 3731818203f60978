"""`alluxio top`: the current rates of reads by mount, folder, user and worker, of writes, and of requests.

The leader has only counters. A rate is their difference over the last few seconds: workers report once a second, so the
difference between two samples that follow each other would jump.
"""

from __future__ import annotations

import asyncio
import os
import shutil
import signal
import sys
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, aclosing, suppress
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.forms import TEXT, form_options, printable, show
from pyalluxio.cli.invocation import Invocation
from pyalluxio.cli.lazy import HELP_NAMES
from pyalluxio.cli.master_calls import REPORT_GIVES_UP_AFTER_S, master_client, masters_at, patiently
from pyalluxio.cli.reports.report_cache import ROWS_MAX, TITLES, hit_rate, line, size
from pyalluxio.client.admin import cache_use, waits
from pyalluxio.errors import AlluxioError, Status, Unavailable, Unimplemented
from pyalluxio.obs.read_counts import REQUEST_KINDS, TO_CACHE, TO_STORAGE

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient
    from pyalluxio.conf import Configuration

Data = dict[str, Any]

WINDOW_MS = 5_000
ANSWER_S = 5.0
WAITS_MAX = 3
_HEADS = ("Hit rate", "Read", "From storage", "Saved", "Cached")
_PASSING = frozenset({Status.UNAVAILABLE, Status.DEADLINE_EXCEEDED, Status.CANCELLED})
# The alternate screen, no cursor, and no wrapping of long lines; and the way back.
_ENTER, _LEAVE = "\x1b[?1049h\x1b[?25l\x1b[?7l", "\x1b[?7h\x1b[?25h\x1b[?1049l"


@click.command("top", context_settings=HELP_NAMES)
@click.option(
    "--interval",
    "-d",
    "interval_s",
    type=click.FloatRange(1, 3600),
    default=2.0,
    show_default=True,
    metavar="SECONDS",
    help="The time between two updates.",
)
@click.option("--count", "-n", type=click.IntRange(1), metavar="N", help="Print so many updates, and end.")
@form_options()
@click.pass_obj
def command(invocation: Invocation, interval_s: float, count: int | None, form: str) -> None:
    """Show how fast each storage, top-level folder, user and worker reads, and how much of it the cache serves.

    The first lines also show the cluster's writes, its requests to buckets by kind, and what readers wait for.

    In a terminal the screen is updated until q or Ctrl-C is pressed. In a pipe, or with --count, the updates follow
    each other. --json and --yaml measure one interval, and end. Rates are averages of the last five seconds.

    \b
    Examples:
      alluxio top
      alluxio top --count 3 --interval 10 > rates.txt
      alluxio top --json
    """
    if interval_s != interval_s:
        raise click.BadParameter("nan is not a number of seconds.", param_hint="--interval")
    if form != TEXT and count not in (None, 1):
        raise click.UsageError(f"--count {count} cannot be combined with {form} output, which is printed once.")

    async def main() -> None:
        client = master_client(invocation)
        try:
            async with aclosing(updates(client, invocation.configuration(), interval_s)) as source:
                if form != TEXT:
                    await _print_once(source, form)
                elif count is None and sys.stdout.isatty() and os.environ.get("TERM", "dumb") != "dumb":
                    await _Screen().run(source)
                else:
                    await _print_each(source, count)
        finally:
            await client.close()

    if form == TEXT and count is None:  # Ctrl-C is then the usual way to end
        with suppress(KeyboardInterrupt):
            asyncio.run(main())
    else:
        asyncio.run(main())


# --- measuring --------------------------------------------------------------------------------------------------------


async def updates(
    client: MasterClient, configuration: Configuration, interval_s: float
) -> AsyncGenerator[Data | str, None]:
    """Yield the rates after each interval, or a sentence about why there are none.

    Raises:   Unavailable: no master leads at the start.  Unimplemented: the leader is an official or an older master.
    """
    look = masters_at(client.finder.addresses, configuration)

    async def sample(*, is_first: bool = False) -> Data:
        asking = cache_use.ask(client, waits_for_census=is_first, for_rates=True)
        use = await patiently(asking, client.outage, look, gives_up_after_s=REPORT_GIVES_UP_AFTER_S, prints_wait=False)
        if use is None:
            raise Unimplemented("The leading master does not count reads by folder and user. Upgrade the masters.")
        return use

    samples = [await sample(is_first=True)]
    yield "Measuring ..."
    while True:
        await asyncio.sleep(interval_s)
        try:
            async with asyncio.timeout(REPORT_GIVES_UP_AFTER_S + ANSWER_S):
                latest = await sample()
        except (AlluxioError, TimeoutError) as error:
            if isinstance(error, AlluxioError) and error.status not in _PASSING:
                raise
            yield f"{str(error).removesuffix('.') or 'The leading master does not answer'}; trying again."
            continue
        if latest["sinceMs"] != samples[-1]["sinceMs"] or latest["nowMs"] <= samples[-1]["nowMs"]:
            samples = [latest]
            yield "Another master leads, or the metrics were cleared; measuring again ..."
            continue
        samples.append(latest)
        while len(samples) > 2 and latest["nowMs"] - samples[1]["nowMs"] >= WINDOW_MS:
            del samples[0]
        yield rates(samples[0], latest)


def rates(earlier: Mapping[str, Any], later: Mapping[str, Any]) -> Data:
    """Return the rates between two answers of one master; in each table the busiest row comes first."""
    seconds = (later["nowMs"] - earlier["nowMs"]) / 1000

    def of_row(before: Mapping[str, Any], now: Mapping[str, Any]) -> Data:
        hit, miss, fetched = (
            max(0, now[key] - before.get(key, 0)) for key in ("hitBytes", "missBytes", "fetchedBytes")
        )
        gained = cache_use.figures_of(hit, miss, fetched, None)
        per_second = {
            f"{key}PerSecond": round(gained[key] / seconds) for key in ("readBytes", "fetchedBytes", "savedBytes")
        }
        return {"hitRate": gained["hitRate"], **per_second, "cachedBytes": now["cachedBytes"]}

    def of_table(table: str) -> list[Data]:
        before = {row["name"]: row for row in earlier[table]}
        rows = [{"name": row["name"], **of_row(before.get(row["name"], {}), row)} for row in later[table]]
        return sorted(rows, key=lambda row: (-_activity(row), -(row["cachedBytes"] or 0), row["name"]))

    def of_traffic(names: Sequence[str], digits: int | None) -> Data | None:
        before, now = earlier["traffic"], later["traffic"]  # empty from an older master
        return {name: round((now[name] - before[name]) / seconds, digits) for name in names} if now else None

    return {
        "seconds": seconds,
        "capacityBytes": later["capacityBytes"],
        "total": of_row(earlier["total"], later["total"]),
        "writtenBytesPerSecond": of_traffic((TO_CACHE, TO_STORAGE), None),
        "requestsPerSecond": of_traffic(REQUEST_KINDS, 1),
        "ageCosts": later["ageCosts"],
        "waits": later["waits"],
        **{table: of_table(table) for table in cache_use.TABLES},
    }


def _activity(row: Mapping[str, Any]) -> int:
    return int(max(row["readBytesPerSecond"], row["fetchedBytesPerSecond"]))


# --- showing ----------------------------------------------------------------------------------------------------------


def as_text(update: Mapping[str, Any], lines_max: int | None = None) -> Iterator[str]:
    """Yield the lines of an update; with `lines_max`, the tables share the lines that there are."""
    total = update["total"]
    yield (
        f"{time.strftime('%H:%M:%S')}  read {_rate(total['readBytesPerSecond'])}, hits {hit_rate(total['hitRate'])}, "
        f"from storage {_rate(total['fetchedBytesPerSecond'])}, cache {size(total['cachedBytes'])} of "
        f"{size(update['capacityBytes'])}"
    )
    yield from (notes := list(_traffic_lines(update)))
    lengths = [len(update[table]) for table in cache_use.TABLES]
    shares = (
        [ROWS_MAX] * len(lengths)
        if lines_max is None
        else _shares(lengths, lines_max - 1 - len(notes) - 2 * len(lengths))
    )
    for table, share in zip(cache_use.TABLES, shares, strict=True):
        rows = update[table]
        yield ""
        title = TITLES[table] if len(rows) <= share else f"{TITLES[table]} ({share} of {len(rows)})"
        yield click.style(line(_HEADS, title), bold=True)
        for row in rows[:share]:
            speeds = (_rate(row[f"{name}BytesPerSecond"]) for name in ("read", "fetched", "saved"))
            yield line((hit_rate(row["hitRate"]), *speeds, size(row["cachedBytes"])), row["name"])


def _traffic_lines(update: Mapping[str, Any]) -> Iterator[str]:
    if written := update["writtenBytesPerSecond"]:
        yield f"written   {_rate(written[TO_CACHE])} to the cache, {_rate(written[TO_STORAGE])} to storage"
    if requests := update["requestsPerSecond"]:
        yield "requests  " + ", ".join(f"{kind} {rate:,.{int(0 < rate < 10)}f}/s" for kind, rate in requests.items())
    for wait in update["waits"][:WAITS_MAX]:
        yield f"waits     for {printable(waits.text(wait))}"
    for cost in update["ageCosts"][:1]:
        yield f"hits wait for the maximum age in {printable(cost['folder'])}; see alluxio info doctor"


def _shares(lengths: Sequence[int], line_count: int) -> list[int]:
    """Divide lines among tables: equally, but at least one each, and short tables leave their rest to longer ones."""
    shares = [0] * len(lengths)
    for done, position in enumerate(sorted(range(len(lengths)), key=lengths.__getitem__)):
        shares[position] = min(lengths[position], max(1, line_count // (len(lengths) - done)))
        line_count -= shares[position]
    return shares


def _clipped(text: str, width: int) -> str:
    """Return a line that fits, so that the end of a long name is not mistaken for a whole one."""
    plain = click.unstyle(text)
    return text if len(plain) <= width else f"{plain[: max(0, width - 1)]}…"


def _rate(bytes_per_s: int) -> str:
    return f"{size(bytes_per_s)}/s"


async def _print_once(source: AsyncIterator[Data | str], form: str) -> None:
    """Print the first rates; a fail-over in their interval costs another one, and a longer outage is an error."""
    notes: list[str] = []
    async for update in source:
        if not isinstance(update, str):
            show(form, update, list)
            return
        notes.append(update)
        if len(notes) > 3:
            raise Unavailable(update.replace("; trying again.", "."))


async def _print_each(source: AsyncIterator[Data | str], count: int | None) -> None:
    await anext(source)  # that it measures
    printed = 0
    async for update in source:
        if isinstance(update, str):
            click.echo(update, err=True)
            continue
        click.echo("\n".join([*[""] * bool(printed), *as_text(update)]))
        printed += 1
        if printed == count:
            return


class _Screen:
    """A terminal that shows the latest update. It is restored however the command ends, and while it is suspended."""

    def __init__(self) -> None:
        self._update: Data | None = None
        self._note = ""
        self._restoring = ExitStack()
        self._is_ending = asyncio.Event()

    async def run(self, source: AsyncIterator[Data | str]) -> None:
        self._note = str(await anext(source))  # an error at the start is printed on the usual screen
        loop = asyncio.get_running_loop()
        actions: dict[int, Callable[[], None]] = {
            **dict.fromkeys((signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT), self._is_ending.set),
            signal.SIGWINCH: self._draw,
            signal.SIGTSTP: self._suspend,
        }
        for number, action in actions.items():
            loop.add_signal_handler(number, action)
        tasks = [asyncio.create_task(self._follow(source)), asyncio.create_task(self._is_ending.wait())]
        try:
            self._enter()
            for done in (await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED))[0]:
                done.result()
        finally:
            for task in tasks:
                task.cancel()
            for number in (signal.SIGWINCH, signal.SIGTSTP):
                loop.remove_signal_handler(number)
            self._restoring.close()
            await asyncio.wait(tasks)

    async def _follow(self, source: AsyncIterator[Data | str]) -> None:
        async for update in source:
            self._update, self._note = (self._update, update) if isinstance(update, str) else (update, "")
            self._draw()

    def _enter(self) -> None:
        import termios
        import tty

        if sys.stdin is not None and sys.stdin.isatty():
            keys, loop = sys.stdin.fileno(), asyncio.get_running_loop()
            mode = termios.tcgetattr(keys)

            def restore() -> None:
                loop.remove_reader(keys)
                with suppress(termios.error):  # the terminal was closed
                    termios.tcsetattr(keys, termios.TCSAFLUSH, mode)

            self._restoring.callback(restore)
            tty.setcbreak(keys, termios.TCSANOW)
            loop.add_reader(keys, self._read_keys, keys)
        self._write(_ENTER)
        self._restoring.callback(self._write, _LEAVE)
        self._draw()

    def _suspend(self) -> None:
        self._restoring.close()
        os.kill(os.getpid(), signal.SIGSTOP)
        self._enter()

    def _read_keys(self, keys: int) -> None:
        try:
            pressed = os.read(keys, 256)
        except OSError:
            pressed = b""
        if not pressed or b"q" in pressed.lower():
            self._is_ending.set()

    def _draw(self) -> None:
        width, height = shutil.get_terminal_size()
        height = max(2, height)
        lines = [] if self._update is None else list(as_text(self._update, height - 1))[: height - 1]
        lines += [""] * (height - 1 - len(lines))
        text = "\n".join(
            f"\x1b[2K{_clipped(each, width)}" for each in [*lines, " ".join(self._note.split()) or "Press q to quit."]
        )
        self._write(f"\x1b[H{text}")

    def _write(self, text: str) -> None:
        try:
            sys.stdout.write(text)
            sys.stdout.flush()
        except OSError:  # the terminal was closed
            self._is_ending.set()
