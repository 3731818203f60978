"""How much of a large file is fetched around its readers."""

from __future__ import annotations

import random
from collections.abc import Iterable

import pytest

from pyalluxio.client.read.predictors import file_pattern
from pyalluxio.client.read.predictors.file_pattern import Coverage, Ranges, Run

MB = 1 << 20
FILE_MB = 2000
MODEL = "/model-00001-of-00002.safetensors"


def replay(pieces: Iterable[range], reader_count: int = 1, path: str = "/data") -> tuple[set[int], set[int], set[int]]:
    """Read pieces of megabytes; return those that were read, fetched ahead, and read without having been fetched."""
    file, read, ahead, missed = Coverage(path, FILE_MB * MB), set(), set(), set()
    for number, piece in enumerate(pieces):
        for megabyte in piece:
            file.note_read(number % reader_count, megabyte * MB, (megabyte + 1) * MB)
            read.add(megabyte)
            missed |= {megabyte} - ahead
            for gap in (gap for cell in file.take_cells(megabyte * MB, lambda *_: False) for gap in cell):
                fetched = set(range(gap.start // MB, gap.stop // MB))
                assert fetched.isdisjoint(read) and fetched.isdisjoint(ahead) and gap.stop <= FILE_MB * MB
                ahead |= fetched
        assert len(ahead - read) <= (8 if path == MODEL else 0.5) * len(read)
    return read, ahead, missed


def tensors(size_mb: int) -> list[range]:
    return [range(start, start + size_mb) for start in range(0, FILE_MB, size_mb)]


def by_layer(size_mb: int) -> list[range]:
    """Return tensors in layers of five, which are sorted as texts in the file, and are each taken backwards."""
    pieces = tensors(size_mb)
    names = sorted(range(len(pieces) // 5), key=str)
    return [pieces[5 * names.index(layer) + part] for layer in sorted(names) for part in reversed(range(5))]


@pytest.mark.parametrize(
    ("pieces", "reader_count", "missed_share_max"),
    [
        (by_layer(4), 1, 0.25),
        (by_layer(20), 1, 0.25),
        (tensors(10)[::-1], 1, 0.1),
        (random.Random(1).sample(tensors(5), FILE_MB // 5), 1, 0.65),
        (tensors(4), 8, 0.1),
    ],
    ids=["small layers", "large layers", "backwards", "shuffled", "processes that share a map"],
)
def test_a_whole_file_is_fetched_ahead_in_any_order(
    pieces: list[range], reader_count: int, missed_share_max: float
) -> None:
    """A model would arrive at the speed of one or two connections to the bucket."""
    read, _, missed = replay(pieces, reader_count)
    assert len(read) == FILE_MB and len(missed) <= missed_share_max * FILE_MB
    assert len(replay(pieces, reader_count, MODEL)[2]) <= 0.03 * FILE_MB


@pytest.mark.parametrize("pieces", [[range(4), range(500, 1000)], tensors(1)[::200]], ids=["one tensor", "a glance"])
def test_a_look_at_a_model_does_not_fetch_it(pieces: list[range]) -> None:
    assert not replay(pieces, path=MODEL)[1]


def test_cached_parts_of_a_model_are_passed_over() -> None:
    file = Coverage(MODEL, 160 * MB)
    for begin in (0, 16 * MB, 32 * MB):
        file.note_read(0, begin, begin + 8 * MB)
    cells = file.take_cells(32 * MB, lambda _, end: end <= 152 * MB)
    assert list(cells) == [[range(152 * MB, 160 * MB)]]


@pytest.mark.parametrize(
    "pieces",
    [
        tensors(4)[::5],
        tensors(100)[::4],
        [piece for start in range(0, FILE_MB, 80) for piece in (range(start + 4, start + 8), range(start, start + 4))],
        [range(4), range(500, 1000)],
        by_layer(4)[100:105],
        random.Random(1).sample(tensors(1), FILE_MB // 3),
    ],
    ids=["columns", "wide columns", "neighbouring columns", "a slice", "one layer", "a sample"],
)
def test_nothing_is_fetched_around_sparse_readers(pieces: list[range]) -> None:
    """The bucket would send, and the cache would hold, a multiple of what a query needs."""
    assert not replay(pieces)[1]


def test_ranges_are_a_set_of_bytes() -> None:
    chance = random.Random(2)
    for _ in range(100):
        ranges, members = Ranges(), set()
        for _ in range(12):
            begin = chance.randrange(60)
            end = begin + chance.randrange(8)
            ranges.add(begin, end)
            members |= set(range(begin, end))
            assert ranges.total_bytes == len(members)
            at = chance.randrange(70)
            gaps, around, after = ranges.gaps(at, at + 20), ranges.around(at), ranges.after(at)
            assert all(gaps) and [byte for gap in gaps for byte in gap] == sorted(set(range(at, at + 20)) - members)
            assert (at in around) == (at in members) and members >= {*around, *after} and around.stop not in members
            starts = [byte for byte in sorted(members) if byte > at and byte - 1 not in members]
            assert list(after[:1]) == starts[:1]


def test_scattered_reads_take_bounded_memory() -> None:
    """A database keeps its file open for months."""
    ranges = Ranges()
    for number in range(2 * file_pattern.RANGES_MAX):
        ranges.add(10 * number, 10 * number + 1)
    assert ranges.total_bytes == file_pattern.RANGES_MAX
    ranges.add(0, 11)
    assert ranges.around(5) == range(11)


@pytest.mark.parametrize(("s_per_mb", "ahead_mb"), [(0.01, 80), (2.0, 1), (60.0, 0.5)])
def test_a_slow_line_gets_little_read_ahead(s_per_mb: float, ahead_mb: float) -> None:
    """The reader of a file's first megabytes would share its line with eight times as many that it never reads."""
    run = Run(0)
    for _ in range(10):
        run.reached += MB
        run.note_wait(MB, s_per_mb)
    assert run.ahead_bytes(is_cached=False) == ahead_mb * MB
    assert run.ahead_bytes(is_cached=True) == 80 * MB


def test_read_ahead_recovers_from_a_stall() -> None:
    """One outage would slow down all the rest of a large file."""
    run = Run(0)
    for waited_s in [60.0] + [0.01] * 100:
        run.reached += MB
        run.note_wait(MB, waited_s)
    assert run.ahead_bytes(is_cached=False) > 64 * MB
