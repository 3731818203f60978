"""The metrics of a master or a worker, for people: data by source, calls, the journal.

Programs use `/metrics`, which has the same counters.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Any

from msgspec import Struct

from pyalluxio.conf.masked import masked
from pyalluxio.web.views import words
from pyalluxio.wire.server.call_times import CallTimes

if TYPE_CHECKING:
    # Workers use this module, too, and do not need the modules of a master.
    from pyalluxio.web.sources.master_facts import MasterFacts

# A cluster may have thousands of under storages; the busiest come first.
STORAGES_MAX = 50


class Table(Struct, frozen=True):
    """`columns` names them, that of the row headers first; `note` is shown instead of an empty table."""

    id: str
    title: str
    columns: tuple[str, ...]
    rows: tuple[tuple[str, ...], ...]
    note: str = ""


class NumbersView(Struct, frozen=True):
    """`figures` is ((name, value), …)."""

    sentence: str
    figures: tuple[tuple[str, str], ...]
    tables: tuple[Table, ...]


def of_master(facts: MasterFacts, times: CallTimes) -> NumbersView:
    """Return the page of a master: of the whole cluster if it leads, else only its own."""
    since = words.span(facts.now_ms - facts.started_ms)
    calls, journal = _calls(times), _journal(facts)
    if not facts.is_serving:
        return NumbersView("This master does not lead: these numbers cover this master only.", (), (journal, calls))
    counted, gauges = facts.counters, facts.gauges
    read = [("Local", "by clients, in the files of a worker on their host"), ("Remote", "over the network")]
    sources = [*read, ("Domain", "through a Unix socket"), ("UfsAll", "by workers, in under storages")]
    data = Table(
        "data",
        "Data read and written",
        ("Transfer", "Read", "Written", "Read in a minute", "Written in a minute"),
        tuple(
            (
                title,
                *(_size(counted, f"Cluster.Bytes{verb}{source}") for verb in ("Read", "Written")),
                *(_size(gauges, f"Cluster.Bytes{verb}{source}Throughput") for verb in ("Read", "Written")),
            )
            for source, title in sources
            if source != "Domain" or any(counted.get(f"Cluster.Bytes{verb}Domain") for verb in ("Read", "Written"))
        ),
    )
    files = Table(
        "files",
        "Files",
        ("Files that are", "Now"),
        tuple(
            (title, _count(gauges, f"Master.{name}"))
            for name, title in (
                ("FilesPinned", "pinned"),
                ("TTLInodes", "to be deleted or freed when their TTL expires"),
                ("FilesToBePersisted", "to be persisted"),
                ("LostFileCount", "lost: neither on a worker nor in the under storage"),
            )
        ),
    )
    return NumbersView(
        f"This master's counters since it started {since} ago, or since its metrics were cleared.",
        (
            ("From the cache", _hit_rate(counted, gauges)),
            ("Read by clients", words.size(_sum(counted, "Cluster.BytesRead", ("Local", "Remote", "Domain")))),
            ("Written by clients", words.size(_sum(counted, "Cluster.BytesWritten", ("Local", "Remote", "Domain")))),
            ("Files persisted", _count(counted, "Master.FilesPersisted")),
        ),
        (data, _storages("Cluster", counted), files, journal, calls),
    )


def of_worker(state: Mapping[str, Any], counted: Mapping[str, float], times: CallTimes) -> NumbersView:
    """Return the page of a worker.

    state    what `WorkerStatus.state` gives
    counted  its counters by their 2.9 names
    """
    blocks = (
        ("BlocksReadRemote", "sent"),
        ("BlocksReadLocal", "read by clients on this host"),
        ("BlocksReadUfs", "read from an under storage"),
        ("CacheSucceededBlocks", "cached in the background"),
        ("CacheFailedBlocks", "that could not be cached"),
        ("BlocksEvicted", "evicted"),
        ("BlocksDeleted", "deleted with their files"),
        ("BlocksLost", "damaged, or on a disk that failed"),
    )
    return NumbersView(
        f"This worker's counters since it started {words.span(state['uptimeMs'])} ago, or since its metrics "
        "were cleared.",
        (
            ("Sent", _size(counted, "Worker.BytesReadRemote")),
            ("From its cache", _size(counted, "Worker.BytesReadCache")),
            ("Received", _size(counted, "Worker.BytesWrittenRemote")),
            ("Written by clients on this host", _size(counted, "Worker.BytesWrittenDirect")),
        ),
        (
            _storages("Worker", counted),
            Table(
                "blocks",
                "Blocks",
                ("Blocks", "Count"),
                tuple((title, _count(counted, f"Worker.{name}")) for name, title in blocks),
            ),
            _calls(times),
        ),
    )


def _storages(whose: str, counted: Mapping[str, float]) -> Table:
    """Return the bytes read from and written to each under storage, the busiest first."""
    moved: dict[str, list[float]] = {}
    for position, verb in enumerate(("Read", "Written")):
        before = f"{whose}.Bytes{verb}PerUfs.UFS:"
        for name, value in counted.items():
            if name.startswith(before):
                uri = masked(name.removeprefix(before).replace("%2F", "/"))
                moved.setdefault(uri, [0, 0])[position] += value
    busiest = sorted(moved.items(), key=lambda each: (-sum(each[1]), each[0]))[:STORAGES_MAX]
    rows = tuple((uri, words.size(int(read)), words.size(int(written))) for uri, (read, written) in busiest)
    return Table("storages", "Under storages", ("Under storage", "Read", "Written"), rows, "None was used yet.")


def _calls(times: CallTimes) -> Table:
    """Return the calls by kind, the most frequent first."""
    called = sorted(times.called.items(), key=lambda each: (-each[1].count, each[0]))
    rows = tuple(
        (
            rpc,
            f"{histogram.count:,}",
            f"{times.failure_count(rpc):,}",
            words.milliseconds(1000 * histogram.quantile_s(0.5)),
            words.milliseconds(1000 * histogram.quantile_s(0.99)),
        )
        for rpc, histogram in called
    )
    return Table("calls", "Calls by kind", ("Call", "Count", "Failed", "Median", "99 % below"), rows, "None yet.")


def _journal(facts: MasterFacts) -> Table:
    disk, journal = facts.journal_disk, facts.journal
    rows = [
        ("Log on this master's disk", words.size(journal.log_size_bytes)),
        ("Entries applied", f"{max(0, journal.applied_index + 1):,}"),
    ]
    if disk is None:
        rows.append(("Disk", "does not answer"))
    else:
        rows += [
            ("Free on its disk", f"{words.size(disk.free_bytes)} of {words.size(disk.total_bytes)}"),
            ("Newest snapshot", words.ago(facts.now_ms - disk.snapshot_ms) if disk.snapshot_ms else "none yet"),
            ("Entries since then", _count(facts.gauges, "Master.JournalEntriesSinceCheckPoint")),
        ]
    if journal.flush_failures:
        rows.append(("Writes that failed on a full disk", f"{journal.flush_failures:,}"))
    return Table("journal", "Journal", ("Journal", "Now"), tuple(rows))


def _hit_rate(counted: Mapping[str, float], gauges: Mapping[str, float]) -> str:
    """Return the share of bytes read that came from caches; unknown before anything was read."""
    has_read = _sum(counted, "Cluster.BytesRead", ("Local", "Remote", "Domain"))
    return f"{100 * gauges.get('Cluster.CacheHitRate', 0):.0f} %" if has_read else words.UNKNOWN


def _sum(counted: Mapping[str, float], before: str, names: Iterable[str]) -> int:
    return int(sum(counted.get(f"{before}{name}", 0) for name in names))


def _size(numbers: Mapping[str, float], name: str) -> str:
    return words.size(int(numbers.get(name, 0)))


def _count(numbers: Mapping[str, float], name: str) -> str:
    return f"{int(numbers.get(name, 0)):,}"
