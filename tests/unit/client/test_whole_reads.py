"""When a client has a file fetched whole because of the files before it, and what wrong guesses cost."""

from __future__ import annotations

import os
import random

import pytest

from pyalluxio.client.read.predictors.interface import File, GuessedRanges
from pyalluxio.client.read.predictors.whole_reads import KINDS_MAX, WholeReads

SIZE = 4_000_000
HEADER = [(0, 1000)]
ARCHIVE = [(0, 1000), (SIZE - 500, SIZE), (1000, SIZE - 20_000)]
AT_ONCE = [(0, SIZE)]


def miss(client: WholeReads, file: File, begin: int, end: int) -> bool:
    file.read.add(begin, end)
    file.miss_count += 1
    return GuessedRanges(file, [range(SIZE)]) in list(client.predict(file, [range(begin, end)], 0))


def close(client: WholeReads, file: File) -> None:
    file.is_closed = True
    assert not list(client.predict(file, [], 0))


def read(client: WholeReads, ranges: list[tuple[int, int]], path: str = "/d/a.npz", mount_id: int = 1) -> bool:
    """Return whether the file was fetched whole with its first request."""
    file = File(path, SIZE, mount_id, is_evidence=True)
    guesses = [miss(client, file, begin, end) for begin, end in ranges]
    close(client, file)
    assert not any(guesses[1:])
    return any(guesses)


@pytest.fixture
def taught() -> WholeReads:
    client = WholeReads()
    assert [read(client, ARCHIVE) for _ in range(6)] == [False] * 4 + [True] * 2
    return client


@pytest.mark.parametrize("part", [HEADER, [(0, SIZE // 2)] * 3], ids=["a header", "one half again and again"])
def test_one_wrong_guess_ends_the_guessing(taught: WholeReads, part: list[tuple[int, int]]) -> None:
    assert [read(taught, part) for _ in range(3)] == [True, False, False]
    assert [read(taught, ARCHIVE) for _ in range(5)] == [False] * 4 + [True]


def test_other_kinds_of_files_are_judged_by_themselves(taught: WholeReads) -> None:
    assert not read(taught, HEADER, "/d/t.parquet") and not read(taught, HEADER, "/d.npz/t")
    assert not read(taught, HEADER, mount_id=2)
    assert read(taught, ARCHIVE, "/other/b.npz")
    assert [read(taught, ARCHIVE, f"/d/part.{number}") for number in range(5)][-1]


def test_files_that_take_one_request_or_none_change_nothing(taught: WholeReads) -> None:
    """At the S3 endpoint each GET opens its file, and a range says exactly what is needed."""
    assert not read(taught, AT_ONCE) and not read(taught, []) and read(taught, ARCHIVE)
    client = WholeReads()
    assert not any(read(client, ranges) for ranges in [AT_ONCE] * 20 + [HEADER])


def test_wrong_guesses_waste_at_most_a_quarter_of_what_is_read_whole() -> None:
    """Also with many files open at once, whose guesses are all made before the first turns out wrong."""
    seed = int(os.environ.get("SEED", random.getrandbits(32)))
    print(f"SEED={seed}")
    chance, client, whole_count, wrong_count = random.Random(seed), WholeReads(), 0, 0
    for _ in range(300):
        files = [File("/a", SIZE, is_evidence=True) for _ in range(chance.randrange(1, 20))]
        share = chance.choice([0, 0.8, 1])
        for file, is_guessed in [(file, miss(client, file, 0, 1000)) for file in files]:
            if is_whole := chance.random() < share:
                miss(client, file, 1000, SIZE)
            close(client, file)
            whole_count, wrong_count = whole_count + is_whole, wrong_count + (is_guessed and not is_whole)
            assert 4 * wrong_count <= whole_count
    assert wrong_count


def test_only_the_latest_kinds_are_kept(taught: WholeReads) -> None:
    for number in range(KINDS_MAX):
        read(taught, HEADER, f"/f.x{number}")
    assert not read(taught, ARCHIVE)
