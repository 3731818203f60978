"""Which missing names the kernel may remember, and has to forget for a new holder of a lock."""

from __future__ import annotations

from pyalluxio.fuse.inodes.missing_names import NAMES_MAX, MissingNames


def test_only_lookups_that_began_after_a_release_count() -> None:
    """A slow lookup would hide the last holder's file, although its reply comes after the grant."""
    missing = MissingNames(60)
    assert missing.add((1, b"early"), 0, 1) == missing.add((1, b"late"), 6, 7) == 59
    missing.note_change(5)
    assert missing.add((1, b"slow"), 4, 8) == 0
    assert missing.outdated(8) == [(1, b"early")] and not missing.outdated(100)


def test_the_kernel_remembers_no_more_names_than_the_mount() -> None:
    """It could not be told to forget the others."""
    missing = MissingNames(60)
    assert all(missing.add((number, b"name"), 0, 0) for number in range(NAMES_MAX))
    assert [missing.add((1, b"more"), at_s, at_s) for at_s in (1, 100)] == [0, 60]
