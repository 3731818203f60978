"""Says which files are small, and what every way to send a file's content can do.

A file is streamed (`streamed.py`), unless one message can carry it (`small.py`), or the workers have its content
already as blocks of other files (`block_links.py`), or a bucket has it as parts (`passed_parts.py`). A plan only moves
the content: all of them create and complete the file by the same calls of the master (`attempt.py`).
"""

from __future__ import annotations

from typing import Protocol

from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX

WRITTEN_THROUGH = frozenset({"CACHE_THROUGH", "THROUGH"})


def is_small(length_bytes: int, block_size_bytes: int, replicas: int) -> bool:
    """Return whether one message to one worker can carry a file."""
    return replicas == 1 and 0 < length_bytes <= min(SMALL_BLOCK_BYTES_MAX, block_size_bytes)


class Plan(Protocol):
    """What a writer needs of a plan in order to end a file."""

    @property
    def may_be_stored(self) -> bool:
        """Whether a worker was told to publish the file, so that the under storage may have it."""

    async def finish(self) -> str | None:
        """Commit the blocks and publish a file that is written through; return its content hash, if it has one."""

    def cancel(self) -> None:
        """Drop everything that is not committed yet."""


class WholePlan(Plan, Protocol):
    """A plan that has the whole content of its file, and takes no bytes from the writer."""

    length_bytes: int

    async def fill(self) -> None:
        """Move the content to where it waits for `finish`."""
