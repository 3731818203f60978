"""Tests run side by side in several processes; one that judges durations, marked `alone`, runs while no other does.

A test holds the room together with others, or for itself. The door, which everyone passes one at a time, keeps a test
that waits for an empty room from being overtaken for ever. Both are locks of the kernel on files of this folder, so a
process that is killed gives them back.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
from collections.abc import Iterator
from pathlib import Path

from tests.background import IS_IN_BACKGROUND

DOOR = Path(__file__)
ROOM = Path(__file__).with_name("__init__.py")
# A run that a test has started has that test's turn. At the door it would wait for a test that waits for its parent.
IS_NESTED = "PYTEST_CURRENT_TEST" in os.environ

_held: list[contextlib.ExitStack] = []  # the room, while this process has it


@contextlib.contextmanager
def turn(*, alone: bool, is_last_of_file: bool) -> Iterator[None]:
    """Hold the room for one test. A test in the background disturbs no other, and would hold it for minutes.

    A file that runs alone keeps the room until it ends, because its cluster may be under load between its tests.
    """
    if not (IS_NESTED or IS_IN_BACKGROUND or _held):
        _held.append(contextlib.ExitStack())
        room = _held[0].enter_context(_lock(ROOM))
        with _lock(DOOR) as door:
            fcntl.flock(door, fcntl.LOCK_EX)
            fcntl.flock(room, fcntl.LOCK_EX if alone else fcntl.LOCK_SH)
    try:
        yield
    finally:
        if _held and (is_last_of_file or not alone):
            _held.pop().close()


@contextlib.contextmanager
def _lock(file: Path) -> Iterator[int]:
    descriptor = os.open(file, os.O_RDONLY)
    try:
        yield descriptor
    finally:
        # Closing alone would leave it locked while a process that a test forked still has the descriptor.
        fcntl.flock(descriptor, fcntl.LOCK_UN)
        os.close(descriptor)
