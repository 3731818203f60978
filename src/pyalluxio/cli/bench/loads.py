"""Typical ways to read data, as plans for the files that a storage has. Pure: the benchmarks use them, too."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import accumulate, islice, takewhile
from random import Random
from typing import NamedTuple

MB = 1 << 20
PIECE_BYTES = 16 * MB  # larger files are read in ranges, which bounds the memory of concurrent reads
SMALL_BYTES_MAX, LARGE_BYTES_MIN = 4 * MB, 16 * MB
READS_MIN, READS_MAX = 8, 2_000
HOST_READS_MAX = 20_000
IN_ORDER_READS_MAX = 400  # each waits for the one before
COLUMNS, WANTED_COLUMNS, ROW_GROUP_BYTES, FOOTER_BYTES = 40, 2, 64 * MB, 64 << 10
CROWD_READERS, CROWD_WORKERS = 8, 4


class File(NamedTuple):
    """A file that is not empty; its name is relative to the folder that is measured."""

    name: str
    length_bytes: int


class Read(NamedTuple):
    """A range of a file."""

    file: File
    offset: int
    length_bytes: int

    @property
    def is_whole(self) -> bool:
        return self.length_bytes == self.file.length_bytes


Pass = Sequence[Read]


class Plan(NamedTuple):
    """What a load reads from an empty cache.

    measured     passes with the same reads, possibly in different orders
    before       passes that only fill the cache
    cache_bytes  of all workers together; 0: more than is read
    readers      so many clients make all reads, at the same time
    at_once      concurrent reads of each client
    is_listed    the client lists the files first, which is not measured
    """

    measured: Sequence[Pass]
    before: Sequence[Pass] = ()
    cache_bytes: int = 0
    workers: int = 1
    readers: int = 1
    at_once: int = 16
    is_listed: bool = False


class Unsuitable(Exception):
    """The storage lacks the files for a load; the text says which."""


# Gets the files in the order of their listing, and the most bytes that it may choose from them.
Load = Callable[[Sequence[File], int, Random], Plan]


def bytes_in(reads: Iterable[Read]) -> int:
    return sum(read.length_bytes for read in reads)


def repeat(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """Data that fits, read again."""
    reads = _first(_pieces(files), size_bytes, count_min=1)
    return Plan([_shuffled(reads, chance)], [reads], is_listed=True)


def first_read(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """Small files by name, first time."""
    small = _small(files)
    return Plan([_first(_pieces(chance.sample(small, len(small))), size_bytes)])


def in_order(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """A listing's small files, one by one."""
    return Plan([_first(_pieces(_small(files)[:IN_ORDER_READS_MAX]), size_bytes)], at_once=1, is_listed=True)


def epochs(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """1.5 times the cache, shuffled."""
    reads = _first(_pieces(files), size_bytes)
    passes = [_shuffled(reads, chance) for _ in range(5)]
    return Plan(passes[2:], passes[:2], round(bytes_in(reads) / 1.5))


def loop(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """1.5 times the cache, in order."""
    reads = _first(_pieces(files), size_bytes)
    return Plan([reads] * 3, [reads] * 2, round(bytes_in(reads) / 1.5))


def scan(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """A hot set after a large scan."""
    hot, once = _split(_first(_pieces(files), size_bytes), 1 / 6)
    return Plan([hot], [*[hot] * 4, once], round(bytes_in(hot) / 0.4))


def shift(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """A new working set."""
    old, new = _split(_first(_pieces(files), size_bytes), 1 / 2)
    passes = [_shuffled(reads, chance) for reads in [*[old] * 6, *[new] * 4]]
    return Plan(passes[8:], passes[:8], round(max(bytes_in(old), bytes_in(new)) / 0.7))


def columns(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """A twentieth of large files, first time."""
    tables = _large(files)
    wanted = sorted(chance.sample(range(COLUMNS), WANTED_COLUMNS))
    ranges = (read for file in tables for read in _ranges_of_columns(file, wanted))
    return Plan([_first(ranges, size_bytes * WANTED_COLUMNS // COLUMNS, count_min=1)])


def crowd(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """8 readers of the same files, first time."""
    largest_first = sorted(files, key=lambda file: -file.length_bytes)
    reads = _first(_pieces(largest_first), size_bytes // 2, count_min=1)
    return Plan([reads], workers=CROWD_WORKERS, readers=CROWD_READERS, at_once=2)


LOADS: dict[str, Load] = {
    load.__name__: load for load in (repeat, first_read, in_order, epochs, loop, scan, shift, columns, crowd)
}


def small_files(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """Small files, shuffled."""
    chosen = _small(files)
    reads = _first(_pieces(chance.sample(chosen, len(chosen))), size_bytes, count_max=HOST_READS_MAX)
    return Plan([reads], at_once=8)


def large_files(files: Sequence[File], size_bytes: int, chance: Random) -> Plan:
    """Large files, in ranges."""
    return Plan([_first(_pieces(_large(files)), size_bytes, count_min=1, count_max=HOST_READS_MAX)], at_once=2)


# For the rates of a host. Its processes divide the reads among them, and each has `at_once` under way.
HOST_LOADS: dict[str, Load] = {load.__name__: load for load in (small_files, large_files)}


def _large(files: Sequence[File]) -> list[File]:
    if not (found := [file for file in files if file.length_bytes >= LARGE_BYTES_MIN]):
        raise Unsuitable(f"it needs a file of {LARGE_BYTES_MIN // MB} MB or more")
    return found


def _small(files: Sequence[File]) -> list[File]:
    small = [file for file in files if file.length_bytes <= SMALL_BYTES_MAX]
    if len(small) < READS_MIN:
        raise Unsuitable(f"it needs {READS_MIN} files of up to {SMALL_BYTES_MAX // MB} MB, and there are {len(small)}")
    return small


def _pieces(files: Iterable[File]) -> Iterator[Read]:
    for file in files:
        for offset in range(0, file.length_bytes, PIECE_BYTES):
            yield Read(file, offset, min(PIECE_BYTES, file.length_bytes - offset))


def _ranges_of_columns(file: File, wanted: Sequence[int]) -> Iterator[Read]:
    """Yield what a reader of some columns requests from a table: the footer, and a range in each group of rows."""
    rows_bytes = file.length_bytes - FOOTER_BYTES
    yield Read(file, rows_bytes, FOOTER_BYTES)
    groups = max(1, round(rows_bytes / ROW_GROUP_BYTES))
    column_bytes = rows_bytes // groups // COLUMNS
    for group in range(groups):
        for column in wanted:
            yield Read(file, (group * COLUMNS + column) * column_bytes, column_bytes)


def _first(
    reads: Iterable[Read], size_bytes: int, count_min: int = READS_MIN, count_max: int = READS_MAX
) -> list[Read]:
    """Return the first reads that fit into a size. Raises Unsuitable."""
    candidates = list(islice(reads, count_max))
    sums = accumulate(read.length_bytes for read in candidates)
    count = sum(1 for _ in takewhile(lambda total: total <= size_bytes, sums))
    if len(candidates) < count_min:
        raise Unsuitable(f"it needs {count_min} files, or {count_min * PIECE_BYTES // MB} MB")
    if count < count_min:
        raise Unsuitable("it needs a larger --size for these files")
    return candidates[:count]


def _split(reads: Sequence[Read], share: float) -> tuple[Pass, Pass]:
    """Return the first reads with about this share of the bytes, and the rest; neither is empty."""
    limit_bytes = share * bytes_in(reads)
    count = sum(total <= limit_bytes for total in accumulate(read.length_bytes for read in reads))
    count = min(max(count, 1), len(reads) - 1)
    return reads[:count], reads[count:]


def _shuffled(reads: Pass, chance: Random) -> Pass:
    return chance.sample(reads, len(reads))
