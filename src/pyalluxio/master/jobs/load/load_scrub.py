"""The first step of a load that verifies: the workers compare the blocks that they have with their checksums.

It covers every replica of the files below a path, also of those that are not in the under storage. The workers mend
what they can. Official and older workers verify nothing. A worker that does not answer is left out, and named.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Sequence
from typing import NamedTuple

from pyalluxio.errors import AlluxioError, FileDoesNotExist, NotLeader
from pyalluxio.fairness.token_bucket import TokenBucket
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.jobs import cursor as cursors
from pyalluxio.master.jobs.cursor import Cursor
from pyalluxio.master.jobs.scheduling.dispatcher import ANSWER_TIMEOUT_S, address_of
from pyalluxio.master.jobs.walk import leads_again
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.state.inode import Inode

log = logging.getLogger(__name__)

# Of one call. All workers are called at the same time, as soon as one of them has so much to do.
BATCH_BYTES = 256 << 20
BATCH_BLOCKS = 500
DAMAGED_FILES_MAX = 10_000
NAMED_MAX = 5
PAUSE_S_MAX = 1.0  # the user may raise the bandwidth meanwhile


class Verified(NamedTuple):
    """A worker's reply; `failures` has the reasons by block id."""

    verified_bytes: int
    mended_block_count: int
    failures: dict[int, str]
    missing: Collection[int] = ()  # those of the failures that have no file


class DamagedFile(NamedTuple):
    reason: str
    is_persisted: bool


class _Batch:
    def __init__(self) -> None:
        self.files: dict[int, tuple[str, bool]] = {}  # by block id: the path, and whether it is persisted
        self.length_bytes = 0


# Makes the worker at an address verify blocks within a number of seconds; None: as long as a batch may take.
Verify = Callable[[str, Sequence[int], float | None], Awaitable[Verified]]


async def wanted_files(
    master: FileSystemMaster, top: str, user: str | None, is_wanted: Callable[[str], bool]
) -> AsyncIterator[tuple[str, Inode]]:
    """Yield the known files at and below a path. Raises NotLeader: another master continues."""
    cursor: Cursor | None = Cursor()
    while cursor is not None:
        try:
            with master.view(user) as context:
                known = cursors.files(context, top, cursor)
        except NotLeader:
            await leads_again(master)
            continue
        except FileDoesNotExist:
            return  # the load reports that
        for path, inode in known.files:
            if is_wanted(path):
                yield path, inode
            await asyncio.sleep(0)  # a pattern may need 50 ms for one name
        cursor = known.cursor
        await asyncio.sleep(0)


async def within(bandwidth: TokenBucket, master: FileSystemMaster) -> None:
    """Wait until the bandwidth allows more."""
    while wait_ms := bandwidth.wait_ms(master.clock.now_ms()):  # noqa: ASYNC110 - it is a time, not an event
        await asyncio.sleep(min(PAUSE_S_MAX, wait_ms / 1000))


class LoadScrub:
    """The scrub of one load, and what it has found so far."""

    def __init__(self, master: FileSystemMaster, blocks: BlockMaster, verify: Verify, bandwidth: TokenBucket) -> None:
        self._master = master
        self._registry = blocks.registry
        self._verify = verify
        self._bandwidth = bandwidth
        self._batches: dict[int, _Batch] = {}  # by worker id
        self._answers: dict[int, bool] = {}
        self.verified_bytes = 0
        self.mended_block_count = 0
        self.damaged: dict[str, DamagedFile] = {}  # by path
        self._silent: list[str] = []

    @property
    def problem(self) -> str:
        """Why the scrub is incomplete; "" if it is not."""
        if not self._silent:
            return ""
        more = f" and {len(self._silent) - NAMED_MAX} more" if len(self._silent) > NAMED_MAX else ""
        return (
            f"The blocks on {', '.join(self._silent[:NAMED_MAX])}{more} were not verified, because there was no "
            "answer. Check the workers with `alluxio process status`, and run the load again."
        )

    def answers(self, worker_id: int) -> bool:
        """Return False if a worker has failed to answer."""
        return self._answers.get(worker_id, True)

    async def run(self, top: str, user: str | None, is_wanted: Callable[[str], bool]) -> None:
        """Scrub the wanted files at and below a path. Raises NotLeader: another master continues."""
        async for path, inode in wanted_files(self._master, top, user, is_wanted):
            await self._add(path, inode)
        await self._send_all()

    async def _add(self, path: str, inode: Inode) -> None:
        if inode.persistence_state != PERSISTED and self._registry.blocks.missing.has_file(inode.id):
            self._note(path, DamagedFile("Neither a worker nor the under storage has one of its blocks.", False))
        size = inode.block_size_bytes
        batch_bytes = min(BATCH_BYTES, self._bandwidth.per_s or BATCH_BYTES)
        for position, block_id in enumerate(inode.block_ids if inode.completed else ()):
            is_full = False
            for worker_id in self._registry.keepers_of(block_id):
                batch = self._batches.setdefault(worker_id, _Batch())
                batch.files[block_id] = path, inode.persistence_state == PERSISTED
                batch.length_bytes += min(size, inode.length_bytes - position * size)
                is_full |= batch.length_bytes >= batch_bytes or len(batch.files) >= BATCH_BLOCKS
            if is_full:
                await self._send_all()

    async def _send_all(self) -> None:
        batches, self._batches = self._batches, {}
        if batches:
            await within(self._bandwidth, self._master)
        await asyncio.gather(*(self._send(worker_id, batch) for worker_id, batch in batches.items()))

    async def _send(self, worker_id: int, batch: _Batch) -> None:
        worker = self._registry.worker(worker_id)
        if worker is None or not self.answers(worker_id):
            return
        try:
            if worker_id not in self._answers:  # a dead worker counts as live for minutes
                await self._verify(address_of(worker), (), ANSWER_TIMEOUT_S)
                self._answers[worker_id] = True
            reply = await self._verify(address_of(worker), list(batch.files), None)
        except AlluxioError as error:
            log.warning("The blocks of worker %s are not verified: %s", address_of(worker), error)
            self._answers[worker_id] = False
            self._silent.append(address_of(worker))
            return
        self._bandwidth.spend(reply.verified_bytes)
        self.verified_bytes += reply.verified_bytes
        self.mended_block_count += reply.mended_block_count
        for block_id, reason in reply.failures.items():
            if block_id not in batch.files:
                continue
            path, is_persisted = batch.files[block_id]
            if block_id in reply.missing and (is_persisted or {*self._registry.keepers_of(block_id)} - {worker_id}):
                log.warning("Worker %s has lost a copy of %s: %s", address_of(worker), path, reason)
                self.mended_block_count += 1  # the load fetches it again, unless another worker has it
            else:
                self._note(path, DamagedFile(reason, is_persisted))

    def _note(self, path: str, damaged: DamagedFile) -> None:
        if len(self.damaged) < DAMAGED_FILES_MAX:
            self.damaged.setdefault(path, damaged)
