"""The linked plan gives a new file the blocks of other files: their workers link them, and no byte is sent.

Each block takes one LinkBlock. If the file is written through, StoreBlocks then lets one worker that has all of them
store it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from contextlib import nullcontext
from functools import partial
from typing import TYPE_CHECKING

from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.errors import AlluxioError, BlockHasNoCopy, InvalidArgument, NotFound, Unimplemented
from pyalluxio.schemes import is_bucket
from pyalluxio.wire.blocks.small_blocks import BLOCK_LINKS
from pyalluxio.wire.bucket_waits import BUCKET_STEP_MAX_S
from pyalluxio.wire.gen import block_link_pb2
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import BlockInfo, WorkerAddress
    from pyalluxio.client.policy import Policy
    from pyalluxio.client.write.attempt import Attempt

AT_ONCE = 16
# The time for the under storage: this much, and a second more for each `STORED_BYTES_PER_S`.
STORED_WITHIN_S = 120.0
STORED_BYTES_PER_S = 5 << 20
# A worker that takes longer for a link is left out, if the file can do without its copies.
OPTIONAL_LINK_TIMEOUT_S = 10.0


class LinkedWrite:
    """A file that consists of `sources`."""

    def __init__(self, attempt: Attempt, sources: Sequence[BlockInfo]) -> None:
        self.may_be_stored = False
        self.length_bytes = sum(source.length for source in sources)
        self._attempt = attempt
        self._sources = sources
        self._storing_worker: WorkerAddress | None = None

    async def fill(self) -> None:
        """Commit the blocks under the ids of the new file. Raises like `AsyncFileWriter.link`."""
        attempt, sources, file = self._attempt, self._sources, self._attempt.file
        size, block_size = common_block_size([source.length for source in sources]) or 0, attempt.block_size_bytes
        if not (attempt.options.is_cached and (size == block_size or (len(sources) == 1 and 0 < size < block_size))):
            raise InvalidArgument(
                f"{file.path} cannot be made of these blocks: all but the last must have {block_size} bytes, and the "
                "file must be cached."
            )
        if file.only_block_id is None or not file.options.withAllBlocks:
            raise Unimplemented(f"The master has not given {file.path} its {len(sources)} blocks at once.")
        if attempt.options.is_through:
            self._storing_worker = await worker_with_all(attempt.context, sources, attempt.workers.policy)
        timeout_s = attempt.limits.data_timeout_s
        link = partial(_link, attempt.context, copies=attempt.options.replicas, timeout_s=timeout_s)
        with attempt.workers.step(self._storing_worker, timeout_s) if self._storing_worker else nullcontext():
            await _for_each(file.only_block_id, sources, link)

    async def finish(self) -> str | None:
        attempt, address = self._attempt, self._storing_worker
        if address is None:
            return None
        request = block_link_pb2.StoreBlocksRequest(
            command=attempt.ufs_command(),
            blockIds=[source.block_id for source in self._sources],
            length=self.length_bytes,
        )
        self.may_be_stored = True
        return await store_blocks(attempt, address, request)

    def cancel(self) -> None:
        """Do nothing: no stream is open, and the master frees the linked blocks with the file."""


async def store_blocks(
    attempt: Attempt, address: WorkerAddress, request: block_link_pb2.StoreBlocksRequest
) -> str | None:
    """Let a worker store and publish a file; return its content hash, if it has one."""
    timeout_s = STORED_WITHIN_S + request.length / STORED_BYTES_PER_S
    deadline_s = max(timeout_s, BUCKET_STEP_MAX_S) if is_bucket(attempt.file.created.ufs_path) else timeout_s
    with attempt.publishing(address, timeout_s, in_parts=True):
        reply = await attempt.context.channel(address).unary(method(BLOCK_LINKS, "StoreBlocks"), request, deadline_s)
    return str(reply.contentHash) or None


def common_block_size(lengths: Sequence[int]) -> int | None:
    """Return the block size of a file whose blocks have these lengths; None if there can be no such file."""
    if not lengths or lengths[-1] < 1:
        return None
    size = lengths[0]
    return size if all(length == size for length in lengths[:-1]) and lengths[-1] <= size else None


async def link_cached(
    context: Context, first_id: int, sources: Sequence[BlockInfo], failed: Collection[WorkerAddress]
) -> None:
    """Link the blocks from `first_id` on, except those that are evicted or whose workers fail."""
    left_out = set(failed)

    async def link(block_id: int, source: BlockInfo) -> None:
        addresses = {location.address for location in source.locations}
        try:
            if addresses - left_out:
                await _link(context, block_id, source, 1, OPTIONAL_LINK_TIMEOUT_S)
        except NotFound:
            pass
        except AlluxioError:
            left_out.update(addresses)

    await _for_each(first_id, sources, link)


async def _for_each(
    first_id: int, sources: Sequence[BlockInfo], link: Callable[[int, BlockInfo], Awaitable[None]]
) -> None:
    waiting = enumerate(sources, first_id)

    async def link_some(rest: Iterator[tuple[int, BlockInfo]]) -> None:
        for block_id, source in rest:
            await link(block_id, source)

    tasks = [asyncio.create_task(link_some(waiting)) for _ in range(min(AT_ONCE, len(sources)))]
    try:
        await asyncio.gather(*tasks)
    finally:
        await cancel_and_wait(*tasks)


async def _link(context: Context, block_id: int, source: BlockInfo, copies: int, timeout_s: float) -> None:
    """Commit a block on up to `copies` workers that have its source. Raises the last error if none has done so."""
    request = block_link_pb2.LinkBlockRequest(id=block_id, sourceId=source.block_id, length=source.length)
    failure: AlluxioError = BlockHasNoCopy(f"No live worker has block {source.block_id}.")
    linked = 0
    for location in source.locations:
        try:
            await context.channel(location.address).unary(method(BLOCK_LINKS, "LinkBlock"), request, timeout_s)
        except AlluxioError as error:
            failure = error
            continue
        linked += 1
        if linked == copies:
            return
    if not linked:
        raise failure


async def worker_with_all(context: Context, sources: Sequence[BlockInfo], policy: Policy) -> WorkerAddress:
    """Return the policy's choice among the workers that have all these blocks. Raises BlockHasNoCopy."""
    common = set.intersection(*({location.address for location in source.locations} for source in sources))
    for fresh in (False, True):
        if candidates := [each for each in await context.workers(fresh=fresh) if each.address in common]:
            return policy.pick(candidates, context.settings.locality).address
    raise BlockHasNoCopy(f"No live worker has all {len(sources)} blocks from {sources[0].block_id} on.")
