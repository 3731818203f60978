"""Caching whole files on the workers of this host, block by block, whatever other hosts have."""

from __future__ import annotations

import contextlib
from collections.abc import Collection, Sequence
from typing import TYPE_CHECKING

from pyalluxio.client.ownership import owner
from pyalluxio.client.read.block_reader import UfsBlock
from pyalluxio.client.worker_groups import site_of
from pyalluxio.errors import AlluxioError, FailedPrecondition, ResourceExhausted
from pyalluxio.wire.blocks.small_blocks import WORKER
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import BlockInfo, FileInfo, WorkerAddress, WorkerInfo
    from pyalluxio.client.path_calls import PathCalls

BLOCK_TIMEOUT_S = 600.0
REPORT_TIMEOUT_S = 10.0


async def local_workers(context: Context) -> list[WorkerInfo]:
    """Return a worker of this host, with the rest of its group.

    Raises:   FailedPrecondition: there is none.
    """
    if local := [one for one in await context.workers() if context.settings.locality.is_local(one.address)]:
        return [one for one in local if site_of(one.address) == site_of(local[0].address)]
    raise FailedPrecondition(
        "No worker runs on this host. Run this on a worker's host, or let all workers load the files."
    )


async def load(context: Context, workers: Sequence[WorkerInfo], file: FileInfo) -> bool:
    """Return when each block of a file is on one of some workers; the result is False if they had all before.

    Raises:   the worker's error for the first block that it cannot get.
    """
    missing = _missing(workers, file)
    for block in missing:
        await cache(context, owner(block.block_id, workers).address, file, block)
    return bool(missing)


async def require_kept(fs: PathCalls, workers: Sequence[WorkerInfo], path: str, file_ids: Collection[int]) -> None:
    """Raise ResourceExhausted if workers have evicted some of the files below a path that they have just cached."""
    # A request without blocks makes the worker report its evictions to the master; official workers may refuse it.
    request = pb.LoadRequest(options=pb.UfsReadOptions(tag="", position_short=False))
    for worker in workers:
        with contextlib.suppress(AlluxioError):
            await fs.context.channel(worker.address).unary(method(WORKER, "Load"), request, REPORT_TIMEOUT_S)
    evicted_count = 0
    async for file in fs.iterate_status(path, recursive=True, load_metadata_type="NEVER", sync_interval_ms=-1):
        evicted_count += file.file_id in file_ids and bool(_missing(workers, file))
    if evicted_count:
        raise ResourceExhausted(
            f"Only {len(file_ids) - evicted_count:,} of {len(file_ids):,} files of {path} are cached on this host: the "
            "later ones have evicted the rest. Load less, or give the worker more space."
        )


def _missing(workers: Sequence[WorkerInfo], file: FileInfo) -> list[BlockInfo]:
    here = {worker.address for worker in workers}
    return [block for block in file.blocks if block.length and here.isdisjoint(one.address for one in block.locations)]


async def cache(context: Context, worker: WorkerAddress, file: FileInfo, block: BlockInfo) -> None:
    """Return when a worker has a block, from another worker or the under storage.

    Raises:   the worker's error.
    """
    await context.channel(worker).unary(method(WORKER, "Cache"), _request(worker, file, block), BLOCK_TIMEOUT_S)


def _request(worker: WorkerAddress, file: FileInfo, block: BlockInfo) -> pb.CacheRequest:
    # A worker that is named as its own source reads the under storage.
    source = block.locations[0].address if block.locations else worker
    request = pb.CacheRequest(block_id=block.block_id, length=block.length)
    request.source_host, request.source_port = source.container_host or source.host, source.data_port
    if file.is_persisted:
        ufs = UfsBlock(file.ufs_path, block.offset, block.length, file.mount_id, no_cache=False)
        request.open_ufs_block_options.CopyFrom(ufs.message())
    return request
