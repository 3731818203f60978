"""The guess of the next files: right for readers in the order of a listing, and silent for all others."""

from __future__ import annotations

import random
from collections.abc import Iterable, Sequence
from itertools import chain

import pytest

from pyalluxio.client.read.predictors.read_order import EVIDENCE_MAX, EVIDENCE_MIN, RIGHT_TO_FORGIVE, ReadOrder

SEED = 44


def files(count: int, folder: str = "/data") -> list[str]:
    return [f"{folder}/{number:06}" for number in range(count)]


def listed(*listings: Sequence[str], paths_max: int = 100_000) -> ReadOrder:
    order = ReadOrder(paths_max)
    for listing in listings:
        order.add_listing(listing)
    return order


def replay(order: ReadOrder, reads: Iterable[str]) -> tuple[int, int]:
    """Return how many reads were not guessed before, and how many guessed files were not read afterwards."""
    guessed, surprises = set[str](), 0
    for path in reads:
        surprises += path not in guessed
        guessed.discard(path)
        order.add_open(path)
        guessed.update(order.guess(32))
    return surprises, len(guessed)


def by_threads(paths: Sequence[str], threads: int) -> list[str]:
    """Return the order in which threads that take paths from one queue may open them."""
    chance = random.Random(SEED)
    return [path for _, path in sorted((at + chance.uniform(0, threads), path) for at, path in enumerate(paths))]


def test_a_reader_in_order_is_known_after_three_files() -> None:
    assert replay(listed(files(300)), files(300)) == (3, 0)
    assert replay(listed(files(300)), files(300)[100:]) == (4, 0)


@pytest.mark.parametrize("shards", [2, 8, 64])
def test_every_nth_file(shards: int) -> None:
    assert replay(listed(files(3000)), files(3000)[1::shards]) == (5, 0)


@pytest.mark.parametrize(("threads", "shards", "surprises_max"), [(4, 1, 20), (12, 1, 60), (32, 1, 150), (4, 3, 20)])
def test_threads_slightly_out_of_order(threads: int, shards: int, surprises_max: int) -> None:
    paths = files(1000 * shards)
    surprises, wasted = replay(listed(paths), by_threads(paths[::shards], threads))
    assert surprises <= surprises_max and wasted <= 1, f"seed {SEED}"


@pytest.mark.parametrize("batch", [4, 32, 100])
def test_a_loader_process_that_gets_every_third_batch(batch: int) -> None:
    """Only the end of the first batch comes unexpected."""
    paths = files(60 * batch)
    surprises, wasted = replay(listed(paths), (path for at, path in enumerate(paths) if at // batch % 3 == 1))
    assert surprises <= 10 and wasted <= min(32, 2 * batch)


def test_the_order_of_the_listing_and_that_of_the_names() -> None:
    """A walk lists directories in another order than a sorted list of paths has them."""
    folders = [files(40, f"/data/{name}") for name in "dbeac"]
    for paths in (list(chain(*folders)), sorted(chain(*folders))):
        surprises, wasted = replay(listed(*folders), paths)
        assert surprises <= 5 and not wasted


def test_images_and_labels_in_turn() -> None:
    images, labels = files(1000, "/images"), files(1000, "/labels")
    assert replay(listed(images, labels), chain(*zip(images, labels, strict=True))) == (6, 0)


def test_a_guess_stays_in_the_directory_that_is_being_read() -> None:
    train = [*files(30, "/set/train/cats"), *files(30, "/set/train/dogs")]
    everything = [*train, *files(100, "/set/validation/cats")]
    assert replay(listed(everything), train[:30]) == (3, 0)
    assert replay(listed(everything), train) == (4, 0)


@pytest.mark.parametrize("count", [30, 200, 3000])
def test_shuffled_and_backward_readers_get_no_guess(count: int) -> None:
    chance, paths = random.Random(SEED), files(count)
    for reads in (*(chance.sample(paths, count) for _ in range(3)), paths[::-1]):
        assert replay(listed(paths), reads) == (count, 0), f"seed {SEED}"


def test_shuffled_folders_of_shuffled_files_get_no_guess() -> None:
    """Each folder is a dense range of positions, as threads produce one."""
    chance, folders = random.Random(SEED), [files(50, f"/data/{number:02}") for number in range(20)]
    reads = [path for folder in chance.sample(folders, 20) for path in chance.sample(folder, 50)]
    assert replay(listed(*folders), reads) == (1000, 0), f"seed {SEED}"


def test_a_guess_ends_with_the_order() -> None:
    paths = files(400)
    assert replay(listed(paths), paths[:3]) == (3, 6), "twice the evidence"
    _, wasted = replay(listed(paths), [*paths[:200], *random.Random(SEED).sample(paths[240:], 50)])
    assert wasted == 32


def test_wrong_guesses_demand_more_evidence_until_right_ones_follow() -> None:
    order = listed(files(300))
    for _ in range(10):
        order.note_outcome(EVIDENCE_MIN, was_opened=False)  # files of the same guess
    assert replay(order, files(300)) == (2 * EVIDENCE_MIN - 1, 0)
    for _ in range(10):
        order.note_outcome(order.evidence_min, was_opened=False)
    assert order.evidence_min == EVIDENCE_MAX
    for _ in range(10 * RIGHT_TO_FORGIVE):
        order.note_outcome(order.evidence_min, was_opened=True)
    assert order.evidence_min == EVIDENCE_MIN


def test_listing_again_does_not_disturb_a_reader() -> None:
    order, paths = listed(), files(50)

    def reads() -> Iterable[str]:
        for path in paths:
            order.add_listing(paths)
            yield path

    assert (replay(order, reads()), len(order)) == ((3, 0), 50)


def test_memory_is_bounded_and_kept_for_what_is_read_next() -> None:
    paths, order = files(2000), listed(files(500, "/old"), paths_max=400)
    pages = [paths[first : first + 100] for first in range(0, 2000, 100)]
    for page in pages:
        order.add_listing(page, is_continued=page is not pages[0])
    assert len(order) == 400
    assert replay(order, paths[:400]) == (3, 0), "a program that lists first begins at the start"

    order = listed(paths_max=400)

    def while_listing() -> Iterable[str]:
        for page in pages:
            order.add_listing(page, is_continued=page is not pages[0])
            assert len(order) <= 400
            yield from page

    assert replay(order, while_listing()) == (2 + len(pages), 0)


def test_random_calls_guess_only_listed_files() -> None:
    """Positions refer to listings that may have been dropped, replaced or sorted since."""
    chance, order = random.Random(SEED), listed(paths_max=150)
    paths = [*files(200, "/a"), *files(200, "/a/b"), *files(100, "")]
    for _ in range(300):
        first = chance.randrange(len(paths))
        some = paths[first : first + chance.randrange(120) : chance.choice([1, 1, 2])]
        order.add_listing(some, is_continued=chance.random() < 0.5)
        for path in some[: chance.randrange(20)]:
            order.add_open(path)
        assert set(order.guess(32)) <= set(paths) and len(order) <= 150, f"seed {SEED}"


def replay_unlisted(stored: Sequence[str], reads: Iterable[str]) -> tuple[int, int, int]:
    """Return what `replay` does for a program that lists nothing, and the number of pages that its client lists."""
    order, page_count = ReadOrder(), 0
    guessed, surprises = set[str](), 0
    for path in reads:
        surprises += path not in guessed
        guessed.discard(path)
        order.add_open(path)
        guessed.update(order.guess(32))
        while page := order.wanted_page():
            page_count += 1
            below = [one for one in stored if one > page.after and one.startswith(page.directory)]
            rest = [one for one in below if page.is_recursive or "/" not in one.removeprefix(page.directory)]
            order.add_page(page, rest[:500], rest[499] if len(rest) > 500 else None)
            guessed.update(order.guess(32))
    return surprises, len(guessed), page_count


def test_a_program_that_reads_by_name_gets_a_listing() -> None:
    """It may have its paths from a manifest, or from the process that has spawned it."""
    flat = files(2000)
    assert replay_unlisted(flat, flat) == (6, 0, 4)
    assert replay_unlisted(flat, flat[3::4]) == (6, 0, 4)
    nested = [path for number in range(50) for path in files(20, f"/data/{number:02}")]
    assert replay_unlisted([*nested, *files(100, "/other")], nested) == (7, 0, 3)


def test_other_programs_get_next_to_no_listing() -> None:
    chance, paths = random.Random(SEED), files(3000)
    assert replay_unlisted(paths, chance.sample(paths, 3000)) == (3000, 0, 0), f"seed {SEED}"
    many = files(100_000)
    surprises, wasted, page_count = replay_unlisted(many, sorted(chance.sample(many, 1000)))
    assert (surprises, wasted) == (1000, 0) and page_count <= 5, f"seed {SEED}"
