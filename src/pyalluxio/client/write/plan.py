"""Chooses how a file's content reaches the workers.

The streams of Alluxio 2.9 work for every file and server (`streamed.py`). Two other plans exist because they save at
least a third of the cost: one message for a small file (`small.py`), and no bytes at all for content that the workers
or a bucket have already (`block_links.py`, `passed_parts.py`). A plan only moves the content: all of them create and
complete the file by the same calls of the master (`attempt.py`).
"""

from __future__ import annotations

from enum import Enum, auto
from typing import TYPE_CHECKING, Protocol

from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX

if TYPE_CHECKING:
    from pyalluxio.client.write.attempt import WriteOptions
    from pyalluxio.wire.gen.file_system_master_pb2 import CreateFilePOptions


class PlanKind(Enum):
    SMALL = auto()
    STREAMED = auto()
    LINKED = auto()


def choose_plan(
    creating: CreateFilePOptions,
    options: WriteOptions,
    length_bytes: int,
    *,
    workers_need_streams: bool,
    is_master_official: bool,
) -> PlanKind:
    """Return the plan for a file of this length, none of whose bytes have been sent yet."""
    if creating.withAllBlocks:
        return PlanKind.LINKED
    fits_one_message = 0 < length_bytes <= min(SMALL_BLOCK_BYTES_MAX, creating.blockSizeBytes)
    if not fits_one_message or options.replicas != 1 or workers_need_streams:
        return PlanKind.STREAMED
    if options.is_through and is_master_official:
        return PlanKind.STREAMED  # such a master keeps a failed file; a stream fails while that is still empty
    if not options.is_cached and not creating.HasField("lengthBytes"):
        return PlanKind.STREAMED  # its stream is opened when it is created
    return PlanKind.SMALL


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
