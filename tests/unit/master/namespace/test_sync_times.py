"""The evidence about under storages: wrong evidence would let an old answer pass as young."""

from __future__ import annotations

import random

import pytest

from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import END, NEVER_S, Span, SyncTimes

NONE, ONE, ALL = Descendants.NONE, Descendants.ONE, Descendants.ALL


@pytest.mark.parametrize("seed", range(20))
def test_each_position_has_the_time_of_the_youngest_page_that_covered_it(seed: int) -> None:
    """Pages overlap, and arrive in another order than they were requested."""
    rng, times = random.Random(seed), SyncTimes(1000)
    names = [f"{number:02}" for number in range(30)]
    asked_s = dict.fromkeys(names, NEVER_S)
    for at_s in rng.sample(range(100), 12):
        first, last = sorted(rng.sample(range(len(names)), 2))
        times.listed("/d", Span(f"{names[first]}~", f"{names[last]}~", at_s), recursive=False)
        asked_s |= {name: max(asked_s[name], at_s) for name in names[first + 1 : last + 1]}
        assert {name: times.confirmed_s(f"/d/{name}", "/") for name in names} == asked_s
        start, since_s = rng.randrange(len(names)), rng.randrange(100)
        end = next((at for at in range(start + 1, len(names)) if asked_s[names[at]] <= since_s), len(names))
        assert times.confirmed_upto("/d", "/", f"{names[start]}~", since_s, recursive=False) == f"{names[end - 1]}~"


@pytest.mark.parametrize(
    ("recursive", "path", "top", "is_confirmed"),
    [
        (False, "/a/b", "/", True),
        (False, "/a/b/c", "/", False),
        (False, "/a", "/", False),
        (True, "/a/b/c", "/", True),
        (True, "/ab", "/", False),
        (True, "/a/mount/c", "/a/mount", False),
    ],
)
def test_which_paths_a_listing_confirms(recursive: bool, path: str, top: str, is_confirmed: bool) -> None:
    times = SyncTimes(10)
    times.listed("/a", Span("", END, 5), recursive=recursive)
    assert times.confirmed_s(path, top) == (5 if is_confirmed else NEVER_S)


def test_a_page_of_a_tree_confirms_the_folders_that_lie_wholly_in_it() -> None:
    times = SyncTimes(10)
    times.listed("/", Span("a/m", "c/m", 5), recursive=True)
    reached = [times.confirmed_upto(path, "/", "", 0, recursive=True) for path in ("/a", "/b", "/c", "/d")]
    assert reached == ["", END, "m", ""]
    assert times.confirmed_upto("/a", "/", "m", 0, recursive=False) == END


def test_a_name_needs_both_its_positions() -> None:
    """A directory `a` comes after the file `a-b`, so a page that ends there has not shown that `a` is missing."""
    times = SyncTimes(10)
    times.listed("/", Span("", "a-b", 5), recursive=False)
    assert times.confirmed_s("/a", "/") == NEVER_S


@pytest.mark.parametrize(
    ("path", "descendants", "is_stale"),
    [("/a/b", NONE, True), ("/a/b/c", NONE, True), ("/a", ONE, True), ("/", ALL, True), ("/a", NONE, False),
     ("/", ONE, False), ("/x", ALL, False)],
)  # fmt: skip
def test_which_calls_a_stale_path_concerns(path: str, descendants: Descendants, is_stale: bool) -> None:
    times = SyncTimes(10)
    times.declare_stale("/a/b", 100)
    assert times.is_declared_stale(path, descendants) is is_stale
    assert times.since_s(path, descendants, 7) == (100 if is_stale else 7)


def test_lack_of_room_loses_evidence_but_no_invalidation() -> None:
    times = SyncTimes(10)
    for number in range(100):
        times.whole(f"/{number}", number)
        times.forget(f"/forgotten/{number}", number)
    assert sum(times.confirmed_s(f"/{number}/below", "/") != NEVER_S for number in range(100)) == 10
    assert sum(times.confirmed_s(f"/{number}", "/") != NEVER_S for number in range(100)) == 10
    assert times.since_s("/forgotten/3", NONE, NEVER_S) >= 3


def test_absent_paths_are_bounded_and_belong_to_their_mount() -> None:
    times = SyncTimes(2)
    for path in ("/a", "/b", "/c"):
        times.lacked(path, 1, 0.0)
    assert [times.is_absent(path, 1) for path in ("/a", "/b", "/c")] == [False, True, True]
    assert not times.is_absent("/c", 2)
