"""The master's record of the files that mounts have open."""

from __future__ import annotations

import pytest

from pyalluxio.master.blocks import holds as module
from pyalluxio.master.blocks.holds import HeldFile, Holds
from pyalluxio.wire.holds import VALID_MS


def existing(file_id: int) -> HeldFile:
    return HeldFile(1, 1, [file_id * 10])


def deleted(_: int) -> None:
    return None


def test_blocks_are_released_with_their_last_holder() -> None:
    """One pod's exit would end the model of the others, and a dead pod would keep blocks for ever."""
    holds = Holds()
    holds.replace("ann", 1, [7, 8], existing, 0)
    holds.replace("bob", 1, [7], existing, 1000)
    assert holds.replace("ann", 1, [7], deleted, 2000) == [80]
    assert [holds.expire_one(1000 + VALID_MS) for _ in range(2)] == [[], None]
    assert (holds.file_of("ann", 7), holds.file_of("bob", 7)) == (existing(7), None)
    assert holds.expire_one(2000 + VALID_MS) == [70] and 7 not in holds


def test_only_a_user_who_held_a_file_can_hold_it_after_its_deletion() -> None:
    """A stranger would read a deleted file by its id. The next process of a mount has to, though."""
    holds = Holds()
    holds.replace("ann", 1, [7], existing, 0)
    for user in ("ann", "bob"):
        holds.replace(user, 2, [7], deleted, 1)
    assert holds.replace("ann", 1, [], deleted, 2) == []
    assert (holds.file_of("ann", 7), holds.file_of("bob", 7)) == (existing(7), None)


def test_a_withdrawal_ends_the_holds_of_all_mounts_of_a_user() -> None:
    """A second mount would keep the file, and give it back to the first."""
    holds = Holds()
    for user, holder_id, file_ids in (("ann", 1, [7]), ("bob", 1, [7, 8]), ("bob", 2, [7])):
        holds.replace(user, holder_id, file_ids, existing, 0)
    holds.withdraw("bob", 7)
    holds.replace("bob", 1, [7, 8], deleted, 0)
    assert (holds.users_of(7), holds.users_of(8)) == (["ann"], ["bob"])
    assert [holds.expire_one(VALID_MS) for _ in range(3)] == [[70], [80], None]


def test_one_user_cannot_take_all_holds(monkeypatch: pytest.MonkeyPatch) -> None:
    """They would fill the master's memory."""
    monkeypatch.setattr(module, "HOLDS_MAX", 5)
    monkeypatch.setattr(module, "HOLDS_OF_USER_MAX", 3)
    holds = Holds()
    for user in ("ann", "bob"):
        for file_id in range(9):
            holds.replace(user, file_id, [file_id], existing, 0)
    assert [sum(bool(holds.file_of(user, each)) for each in range(9)) for user in ("ann", "bob")] == [3, 2]
    assert len(list(iter(lambda: holds.expire_one(VALID_MS), None))) == 5
