"""Chooses how a file is written, and defines what every plan can do.

    SMALL      the whole content is in memory: one call gives it to a worker, which may also store it `small.py`
    STREAMED   the protocol of Alluxio 2.9: a stream for each block, and one to the under storage     `streamed.py`
    LINKED     the workers have the content already, as blocks of other files                         `block_links.py`

A plan only moves the content. All of them create and complete the file by the same calls of the master
(`attempt.py`), and the master decides how many commits those take (`master/ops/create_protocol.py`).
"""

from __future__ import annotations

from enum import Enum
from typing import NamedTuple, Protocol

from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX

WRITTEN_THROUGH = frozenset({"CACHE_THROUGH", "THROUGH"})


class WritePlan(Enum):
    """The ways in which the content of a file reaches the workers."""

    SMALL = "small"
    STREAMED = "streamed"
    LINKED = "linked"


class Support(NamedTuple):
    """What the servers can do beyond Alluxio 2.9. A client assumes everything until a server shows otherwise.

    file_ids     the master identifies a writer by its file's id, and deletes a file that its writer gives up
    small_calls  the workers answer PutBlock and PutFile
    """

    file_ids: bool = True
    small_calls: bool = True


def choose_plan(
    length_bytes: int | None,
    write_type: str,
    support: Support,
    *,
    block_size_bytes: int,
    replicas: int = 1,
    is_linked: bool = False,
) -> WritePlan:
    """Return the plan for a file; `length_bytes` is None if bytes have to be sent before its end is known."""
    if is_linked:
        return WritePlan.LINKED
    if length_bytes is None or not 0 < length_bytes <= min(SMALL_BLOCK_BYTES_MAX, block_size_bytes):
        return WritePlan.STREAMED
    if write_type == "THROUGH" or replicas > 1 or not support.small_calls:
        return WritePlan.STREAMED
    if write_type == "CACHE_THROUGH" and not support.file_ids:
        # Such a master keeps a failed file. A stream is opened at once, so a failure shows while the file is empty.
        return WritePlan.STREAMED
    return WritePlan.SMALL


class Plan(Protocol):
    """What a writer needs of a plan in order to end a file."""

    @property
    def may_be_stored(self) -> bool:
        """Whether a worker was told to publish the file, so that the under storage may have it."""

    async def finish(self) -> str | None:
        """Commit the blocks and publish a file that is written through; return its content hash, if it has one."""

    def cancel(self) -> None:
        """Drop everything that is not committed yet."""
