"""Does the work that official masters give to their job service: persisting files, and copying blocks.

Each job is about one file or block. The data of persisted files passes through this process.
"""

from __future__ import annotations

import random
from collections import Counter
from typing import TYPE_CHECKING

from pyalluxio.client.admin import local_loading
from pyalluxio.client.worker_groups import site_of
from pyalluxio.client.write.block_writer import RemoteWriter, WriteLimits, ufs_file_command
from pyalluxio.errors import BlockDoesNotExist, FailedPrecondition, InvalidArgument, WorkerNotFound
from pyalluxio.wire.blocks.small_blocks import WORKER
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.java.job_configs import JobConfig, MoveConfig, NoopPlanConfig, PersistConfig, SetReplicaConfig
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.file_info import BlockInfo, FileInfo
    from pyalluxio.client.path_calls import PathCalls

COPY_BYTES = 4 << 20
REMOVE_TIMEOUT_S = 10.0
MOVE_TIMEOUT_S = 180.0


async def carry_out(files: PathCalls, config: JobConfig, ordered_ms: int) -> None:
    """Carry out a job; return when it is done.

    ordered_ms  when the official master sent it

    Raises:   InvalidArgument: the job service of an official master has other programs for this job.  AlluxioError.
    """
    match config:
        case PersistConfig():
            await _persist(files, config, ordered_ms)
        case SetReplicaConfig():
            await _set_copies(files, config)
        case MoveConfig():
            await _move(files, config)
        case NoopPlanConfig():
            return
        case _:
            raise InvalidArgument(
                f"While an official master leads, this one does not run jobs of the class {config.java}: it only "
                "persists files and copies blocks for that master."
            )


async def _persist(files: PathCalls, config: PersistConfig, ordered_ms: int) -> None:
    """Write a file to the path in the under storage that the master chose.

    The master then renames it; in an object storage, this is the path of the file itself. The job names the file by
    its path only, which may be that of a newer one by now: the master would take its content for that of the older one.

    Raises:   FailedPrecondition: it is another file, or persisted already. The master tries again if necessary.
    """
    context = files._context
    file = await files.get_status(config.path)
    if file.is_persisted or file.creation_time_ms > ordered_ms:
        raise FailedPrecondition(f"{config.path} is persisted already, or a newer file than the one to be persisted.")
    reader = await files.open_file(config.path, read_type="NO_CACHE", status=file, is_checked=True)  # for the master
    try:
        addresses = [worker.address for worker in await context.workers()]
        held = Counter(place.address for block in file.blocks for place in block.locations)
        if not addresses:
            raise WorkerNotFound(f"{config.path} cannot be persisted: no worker is live.")
        random.shuffle(addresses)
        address = max(addresses, key=lambda each: held[each])
        command = ufs_file_command(
            ufs_path=config.ufs_path or file.ufs_path,
            mount_id=config.mount_id,
            owner=file.owner,
            group=file.group,
            mode=file.masked_mode,
            xattr=file.xattr,
        )
        writer = await RemoteWriter.open(context.channel(address), command, WriteLimits())
        try:
            while data := await reader.read(COPY_BYTES):
                await writer.write(memoryview(data))
            now = await files.get_status(config.path)
            if now.file_id != file.file_id or now.is_persisted:
                raise FailedPrecondition(f"{config.path} was replaced while it was being persisted.")
            await writer.close()
        except BaseException:
            writer.cancel()
            raise
    finally:
        await reader.close()


async def _set_copies(files: PathCalls, config: SetReplicaConfig) -> None:
    """Copy or remove a block until the wanted number of workers has it, or all workers.

    Data that are only in the cache must not be lost: which copies remain depends only on the file and the workers, so
    that two masters with the same job choose the same ones; and their workers first confirm that they have them, since
    the master lists the copies of a worker that has died for some minutes.
    """
    context = files._context
    file, block = await _located(files, config.path, config.block_id)
    holders = sorted(place.address for place in block.locations)
    sites = set(map(site_of, holders))
    others = [worker.address for worker in await context.workers(fresh=True)]
    random.shuffle(others)
    for address in others:
        if len(sites) < config.replicas and site_of(address) not in sites:
            await local_loading.cache(context, address, file, block)
            sites.add(site_of(address))
    # Never remove the last copy of a file that is not in the under storage.
    kept = max(config.replicas, 0 if file.is_persisted else 1)
    random.Random(file.file_id).shuffle(holders)
    one_for_each_site = {site_of(address): address for address in holders}.values()
    holders.sort(key=lambda address: address not in one_for_each_site)
    extra = holders[kept:]
    if extra and not file.is_persisted:
        source = tuple(place for place in block.locations if place.address == extra[0])
        for address in holders[:kept]:
            await local_loading.cache(context, address, file, block._replace(locations=source))
    for address in extra:
        request = pb.RemoveBlockRequest(block_id=block.block_id)
        await context.channel(address).unary(method(WORKER, "RemoveBlock"), request, REMOVE_TIMEOUT_S)


async def _move(files: PathCalls, config: MoveConfig) -> None:
    """Move a worker's copy to another medium."""
    _, block = await _located(files, config.path, config.block_id)
    for place in block.locations:
        if place.address.host.lower() == config.host.lower():
            request = pb.MoveBlockRequest(block_id=block.block_id, medium_type=config.medium)
            await files._context.channel(place.address).unary(method(WORKER, "MoveBlock"), request, MOVE_TIMEOUT_S)
            return
    raise BlockDoesNotExist(f"Worker {config.host} has no copy of block {config.block_id} of {config.path}.")


async def _located(files: PathCalls, path: str | None, block_id: int) -> tuple[FileInfo, BlockInfo]:
    if not path:
        raise FailedPrecondition(f"The job for block {block_id} names no file.")
    file = await files.get_status(path)
    for block in file.blocks:
        if block.block_id == block_id:
            return file, block
    raise BlockDoesNotExist(f"{path} has no block {block_id} any more.")
