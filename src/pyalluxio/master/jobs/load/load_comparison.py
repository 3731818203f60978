"""The last step of a load that verifies: large cached files are compared with the checksums of their storage.

The checksums of a block prove that it is what the worker received. This step finds bytes that had changed before that.
Small objects are compared when they are read (`ufs/objects/md5_check.py`), and are not worth a request here.

Rule 1: a CRC32C is joined from those of the blocks, wherever they are. An MD5 cannot be, so it needs a single block.
Rule 2: a mismatch is only a suspicion, since a storage's checksum may not be what it seems. The workers then read the
        blocks from the storage again, and replace those that differ. So a good block is never dropped for its ETag.
Rule 3: only the version that the master knows is compared.
"""

from __future__ import annotations

import logging
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial
from typing import Protocol

from pyalluxio.crc import joined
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
from pyalluxio.parallel import in_parallel
from pyalluxio.retry import is_retryable
from pyalluxio.ufs import fingerprint
from pyalluxio.ufs.interface import UfsChecksums
from pyalluxio.ufs.objects.md5_check import OBJECT_BYTES_MAX

log = logging.getLogger(__name__)

FILES_AT_ONCE = 8
REPLACEMENTS_MAX = 3  # of one file
# After so many files of a mount were read again for nothing, that kind of checksum is ignored there for this load.
FALSE_ALARMS_MAX = 3
FAILURES_MAX = 20  # then the rest is not compared: each may have taken a time-out

Copies = dict[int, dict[str, str]]  # by block id and the address of a worker: the checksum there


class Comparing(Protocol):
    """The calls to workers; they raise AlluxioError."""

    async def sums(self, address: str, block_ids: Sequence[int], *, wants_md5: bool) -> dict[int, str]:
        """Return the CRC32Cs or MD5s of those blocks for which a worker has one, in hex."""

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
        self._false_alarms: Counter[tuple[int, str]] = Counter()  # by mount id and kind of checksum
        self._matched_count = self._failure_count = 0
        self.replaced_block_count = 0
        self.problem = ""  # the first one

    async def run(self, top: str, user: str | None, is_wanted: Callable[[str], bool]) -> None:
        """Compare the wanted files at and below a path. Raises NotLeader: another master continues."""
        steps = []
        async for path, inode in wanted_files(self._master, top, user, is_wanted):
            if self._failure_count >= FAILURES_MAX:
                break
            if inode.completed and inode.persistence_state == PERSISTED and inode.length_bytes > OBJECT_BYTES_MAX:
                steps.append(partial(self._try, path, inode))
            if len(steps) == FILES_AT_ONCE:
                await in_parallel(steps, FILES_AT_ONCE)
                steps = []
        await in_parallel(steps, FILES_AT_ONCE)
        log.info("%d large files of %s match the checksums of their under storage", self._matched_count, top)

    async def _try(self, path: str, inode: Inode) -> None:
        blocks = await self._blocks_of(path, inode)
        try:
            if blocks and (stored := await self._stored(inode, blocks[0])) is not None:
                await self._compare(path, blocks, stored)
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

    async def _stored(self, inode: Inode, block: Block) -> UfsChecksums | None:
        """Return the storage's checksums of this version of a file, if it has and shows any."""
        known = fingerprint.parse(inode.ufs_fingerprint)
        if known is None:
            return None
        try:
            stored = await self._master.under_storages.of_mount(block.mount_id).checksums(block.ufs_path)
        except AlluxioError as error:
            if is_retryable(error):
                raise
            log.info("The under storage does not show the checksums of %s: %s", block.path, error)
            return None
        if stored is None or stored.length_bytes != inode.length_bytes:
            return None
        return stored if fingerprint.written_hash(stored.content_hash) == known.content_hash else None

    async def _compare(self, path: str, blocks: Sequence[Block], stored: UfsChecksums) -> None:
        wants_md5 = not stored.crc32c
        expected, kind = (stored.md5, "MD5") if wants_md5 else (stored.crc32c, "CRC32C")
        alarm = blocks[0].mount_id, kind
        if not expected or (wants_md5 and len(blocks) > 1) or self._false_alarms[alarm] >= FALSE_ALARMS_MAX:
            return
        for replacement_count in range(REPLACEMENTS_MAX + 1):
            copies = await self._copies(blocks, wants_md5=wants_md5)
            if len(copies) < len(blocks):
                return
            if _whole(blocks, copies) == expected:
                self._matched_count += 1
                return
            if replacement_count < REPLACEMENTS_MAX and not await self._replace(blocks, copies):
                log.warning("%s is cached as its under storage sends it, but %s is not its %s", path, expected, kind)
                self._false_alarms[alarm] += 1
                return
        self.problem = self.problem or (
            f"{path} arrived with other bytes each time, and never with the {kind} {expected}. Free it, and check the "
            "network and any proxy before the under storage."
        )

    async def _copies(self, blocks: Sequence[Block], *, wants_md5: bool) -> Copies:
        held: dict[str, list[int]] = {}
        for block in blocks:
            for worker_id in filter(self._answers, self._registry.keepers_of(block.block_id)):
                if (worker := self._registry.worker(worker_id)) is not None:
                    held.setdefault(address_of(worker), []).append(block.block_id)
        copies: Copies = {}
        for address, block_ids in held.items():
            if wants_md5:
                await self._spend(blocks[0])
            for block_id, text in (await self._workers.sums(address, block_ids, wants_md5=wants_md5)).items():
                copies.setdefault(block_id, {})[address] = text
        return copies

    async def _replace(self, blocks: Sequence[Block], copies: Copies) -> bool:
        """Have all copies compared with the bytes of the storage; return whether one was replaced."""
        has_replaced = False
        for block in blocks:
            for address in copies[block.block_id]:
                await self._spend(block)
                if await self._workers.replace_if_other(address, block):
                    log.error("Block %d of %s on %s was wrong; it is replaced", block.block_id, block.path, address)
                    self.replaced_block_count += 1
                    has_replaced = True
        return has_replaced

    async def _spend(self, block: Block) -> None:
        await within(self._bandwidth, self._master)
        self._bandwidth.spend(block.length_bytes)


def _whole(blocks: Sequence[Block], copies: Copies) -> str:
    """Return the checksum of a file; "" if the replicas of a block differ."""
    sums = [set(copies[block.block_id].values()) for block in blocks]
    if any(len(of_block) > 1 for of_block in sums):
        return ""
    if len(blocks) == 1:
        return sums[0].pop()
    crc = 0
    for block, (text,) in zip(blocks, sums, strict=True):
        crc = joined(crc, int(text, 16), block.length_bytes)
    return f"{crc:08x}"
