"""What is remembered of the under storages: absent paths."""

from __future__ import annotations

from pyalluxio.master.namespace.freshness.path_times import AbsentPaths


def test_absent_covers_what_lies_below_on_the_same_mount() -> None:
    absent = AbsentPaths(10)
    absent.add("/m/a", 5)
    assert absent.covers("/m/a/b/c", "/m", 5)
    assert not absent.covers("/m/ab", "/m", 5)
    assert not absent.covers("/m/a/b", "/m", 6)
    assert not absent.covers("/m/a/n/x", "/m/a/n", 7)


def test_creation_forgets_the_path_and_its_ancestors() -> None:
    """A path created through here exists in the storage from then on."""
    absent = AbsentPaths(10)
    absent.add("/a", 1)
    absent.forget("/a/b/c")
    assert not absent.covers("/a/b", "/", 1)


def test_absent_paths_are_bounded() -> None:
    absent = AbsentPaths(2)
    for name in ("/a", "/b", "/c"):
        absent.add(name, 1)
    assert [absent.covers(name, "/", 1) for name in ("/a", "/b", "/c")] == [False, True, True]


def test_rename_brings_along_what_lies_below() -> None:
    """The storage has `/b/f` now, if `/a` had `f`."""
    absent = AbsentPaths(10)
    absent.add("/b/f", 1)
    absent.add("/c/f", 1)
    absent.moved_to("/b")
    assert not absent.covers("/b/f", "/", 1)
    assert absent.covers("/c/f", "/", 1)
    absent.add("/b/f", 1)
    assert absent.covers("/b/f", "/", 1)


def test_renames_beyond_the_capacity_are_not_forgotten_wrongly() -> None:
    absent = AbsentPaths(2)
    absent.add("/a/f", 1)
    for name in ("/a", "/b", "/c"):
        absent.moved_to(name)
    assert not absent.covers("/a/f", "/", 1)
