"""The last step of a load that verifies: cached files are compared with the checksums of their bucket, or its bytes.

The checksums of a block prove that it is what the worker received. This step finds bytes that had changed before that.

Rule 1: a CRC is joined from those of the blocks, wherever they are. Other checksums need a single block. The ETag of a
        small object is tried as its MD5, which takes no request.
Rule 2: only a match approves a file. Otherwise the workers read the blocks from the bucket again, and replace those
        that differ. So a good block is never dropped for its ETag, and a file without a checksum is compared, too.
Rule 3: only the version that the master knows is compared.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.concurrency.retry import is_retryable
from pyalluxio.errors import AlluxioError, NotLeader, Status
from pyalluxio.fairness.token_bucket import TokenBucket
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.jobs.file_parts import Block
from pyalluxio.master.jobs.load.load_scrub import wanted_files, within
from pyalluxio.master.jobs.scheduling.dispatcher import address_of
from pyalluxio.master.jobs.walk import leads_again
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.state.inode import Inode
from pyalluxio.ufs import fingerprint
from pyalluxio.ufs.checksums import CRC32C, MD5, Checksum, RunningSum, can_be_joined
from pyalluxio.ufs.objects.download_check import OBJECT_BYTES_MAX

log = logging.getLogger(__name__)

FILES_AT_ONCE = 8
REPLACEMENTS_MAX = 3  # of one file
FAILURES_MAX = 20  # then the rest is not compared: each may have taken a time-out

Copies = dict[int, dict[str, str]]  # by block id and the address of a worker: the checksum there


class Comparing(Protocol):
    """The calls to workers; they raise AlluxioError."""

    async def sums(self, address: str, block_ids: Sequence[int], algorithm: str) -> dict[int, str]:
        """Return the checksums of those blocks for which a worker has one, in hex."""

    async def replace_if_other(self, address: str, block: Block) -> bool:
        """Make a worker load a block again if the under storage has other bytes; return whether it had."""


class LoadComparison:
    """The comparison of one load.

    answers  returns False for the id of a worker that is not worth asking
    """

    def __init__(
        self,
        master: FileSystemMaster,
        blocks: BlockMaster,
        workers: Comparing,
        bandwidth: TokenBucket,
        answers: Callable[[int], bool],
    ) -> None:
        self._master = master
        self._registry = blocks.registry
        self._workers = workers
        self._bandwidth = bandwidth
        self._answers = answers
        self._matched_count = self._failure_count = 0
        self.replaced_block_count = 0
        self.problem = ""  # the first one

    async def run(self, top: str, user: str | None, is_wanted: Callable[[str], bool]) -> None:
        """Compare the wanted files at and below a path. Raises NotLeader: another master continues."""
        steps = []
        async for path, inode in wanted_files(self._master, top, user, is_wanted):
            if self._failure_count >= FAILURES_MAX:
                break
            if inode.completed and inode.persistence_state == PERSISTED and inode.length_bytes:
                steps.append(partial(self._try, path, inode))
            if len(steps) == FILES_AT_ONCE:
                await in_parallel(steps, FILES_AT_ONCE)
                steps = []
        await in_parallel(steps, FILES_AT_ONCE)
        log.info("%d files of %s match the checksums of their under storage", self._matched_count, top)

    async def _try(self, path: str, inode: Inode) -> None:
        blocks = await self._blocks_of(path, inode)
        try:
            if blocks and self._master.under_storages.of_mount(blocks[0].mount_id).is_object_store:
                await self._compare(path, blocks, await self._checksum_of(inode, blocks))
        except AlluxioError as error:
            log.warning("%s was not compared with its under storage: %s", path, error)
            if error.status not in (Status.NOT_FOUND, Status.OUT_OF_RANGE):  # else it was deleted or replaced
                self._failure_count += 1
                self.problem = self.problem or f"{path} could not be compared with its under storage: {error}"

    async def _blocks_of(self, path: str, inode: Inode) -> list[Block]:
        while True:
            try:
                with self._master.view() as context:
                    ufs_path, mount = context.mounts.resolve(path)
                break
            except NotLeader:
                await leads_again(self._master)
        size, length = inode.block_size_bytes, inode.length_bytes
        return [
            Block(block_id, min(size, length - position * size), position * size, mount.mount_id, ufs_path, path)
            for position, block_id in enumerate(inode.block_ids)
        ]

    async def _checksum_of(self, inode: Inode, blocks: Sequence[Block]) -> Checksum | None:
        """Return the bucket's checksum of this version of a file, if it shows one that the workers can compute."""
        known, first = fingerprint.parse(inode.ufs_fingerprint), blocks[0]
        if known is None:
            return None
        if inode.length_bytes <= OBJECT_BYTES_MAX:
            return Checksum(MD5, known.content_hash) if known.content_hash and len(blocks) == 1 else None
        try:
            stored = await self._master.under_storages.of_mount(first.mount_id).checksums(first.ufs_path)
        except AlluxioError as error:
            if is_retryable(error):
                raise
            log.info("The under storage does not show the checksums of %s: %s", first.path, error)
            return None
        if stored is None or stored.best is None or stored.length_bytes != inode.length_bytes:
            return None
        is_usable = len(blocks) == 1 or can_be_joined(stored.best.algorithm)
        return (
            stored.best if is_usable and fingerprint.written_hash(stored.content_hash) == known.content_hash else None
        )

    async def _compare(self, path: str, blocks: Sequence[Block], expected: Checksum | None) -> None:
        for replacement_count in range(REPLACEMENTS_MAX + 1):
            copies = await self._copies(blocks, expected.algorithm if expected else CRC32C)
            if expected and len(copies) == len(blocks) and _whole(blocks, copies, expected.algorithm) == expected.value:
                self._matched_count += 1
                return
            if replacement_count < REPLACEMENTS_MAX and not await self._replace(blocks, copies):
                if expected and expected.is_certain and len(copies) == len(blocks):
                    log.warning("%s is cached as its under storage sends it, but without its %s", path, expected)
                return
        self.problem = self.problem or (
            f"{path} arrived with other bytes each time. Free it, and check the network and any proxy before the under "
            "storage."
        )

    async def _copies(self, blocks: Sequence[Block], algorithm: str) -> Copies:
        held: dict[str, list[int]] = {}
        for block in blocks:
            for worker_id in filter(self._answers, self._registry.keepers_of(block.block_id)):
                if (worker := self._registry.worker(worker_id)) is not None:
                    held.setdefault(address_of(worker), []).append(block.block_id)
        copies: Copies = {}
        for address, block_ids in held.items():
            for block in blocks if algorithm != CRC32C else ():  # the worker has to read them
                if block.block_id in block_ids:
                    await self._spend(block)
            for block_id, text in (await self._workers.sums(address, block_ids, algorithm)).items():
                copies.setdefault(block_id, {})[address] = text
        return copies

    async def _replace(self, blocks: Sequence[Block], copies: Copies) -> bool:
        """Have all copies compared with the bytes of the storage; return whether one was replaced."""
        has_replaced = False
        for block in blocks:
            for address in copies.get(block.block_id, ()):
                await self._spend(block)
                if await self._workers.replace_if_other(address, block):
                    log.error("Block %d of %s on %s was wrong; it is replaced", block.block_id, block.path, address)
                    self.replaced_block_count += 1
                    has_replaced = True
        return has_replaced

    async def _spend(self, block: Block) -> None:
        await within(self._bandwidth, self._master)
        self._bandwidth.spend(block.length_bytes)


def _whole(blocks: Sequence[Block], copies: Copies, algorithm: str) -> str:
    """Return the checksum of a file; "" if the replicas of a block differ."""
    sums = [set(copies[block.block_id].values()) for block in blocks]
    if any(len(of_block) > 1 for of_block in sums):
        return ""
    if len(blocks) == 1:
        return sums[0].pop()
    whole = RunningSum(algorithm)
    for block, (text,) in zip(blocks, sums, strict=True):
        whole.join(text, block.length_bytes)
    return whole.value
