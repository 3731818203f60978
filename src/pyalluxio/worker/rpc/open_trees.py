"""Fetches the small files of open trees without asking the leader, and has that adopt them in batches.

    reader ──path──> this worker ──GET──> bucket
                          ├─> the content, at once
                          └─> with others: AdoptObjects ─> the id of the block, under which the content is cached

Rule 1: content is sent only if its tree was open from before the request until after the bucket's reply.
Rule 2: a reader waits for the adoption if it needs a status; and if the object is young, or has arrived before the
        reader, since the leader might otherwise contradict what it has read. It also waits if the leader is behind.
Rule 3: a read is counted, and its content admitted or not, once the block has its id. From then on all is as usual.
Rule 4: requests for missing and large files are wasted. A tree with too many of them is left to the leader.
Rule 5: nothing here fails. After any doubt the reader asks the leader.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import OrderedDict
from contextlib import suppress
from functools import partial
from typing import Any, NamedTuple

from pyalluxio.errors import AlluxioError
from pyalluxio.ids import BlockId
from pyalluxio.obs.request_id import count_for
from pyalluxio.ufs.objects.objects import Fetched
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks import read_frames as frames
from pyalluxio.wire.blocks.frames import data_and_checksum
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.gen.block_worker_pb2 import ReadRequest
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.wire.leases import ADOPTED_MAX
from pyalluxio.worker.leases.renewals import Moment, Renewals
from pyalluxio.worker.leases.table import Leased, LeaseTable, OpenTree, Uncached
from pyalluxio.worker.leases.table_writer import leased_of
from pyalluxio.worker.rpc.first_reads import response_for
from pyalluxio.worker.rpc.read_stream import ReadStreams
from pyalluxio.worker.ufs.memory_fetch import MemoryFetch

log = logging.getLogger(__name__)

GATHER_S = 0.4  # unless a reader waits
BUSY_PAUSE_S, BUSY_FOR_S = 0.02, 5.0
BACKLOG_MAX = 2 * ADOPTED_MAX
ADOPTED_KEPT = 4096
# A wasted request takes 1, and eight useful ones give it back.
CREDIT_MAX, CREDIT_PER_FILE = 4.0, 1 / 8
TREES_MAX = 1000


class Answer(NamedTuple):
    """What a reader gets; `data` is None if it has to open the file by its status."""

    length: int
    stamp: int
    status: bytes
    data: bytes | None


class _Object:
    """One request, until its adoption. readers  those that have had all of it: user, and whether it may be cached"""

    def __init__(self, file: Uncached, fetch: MemoryFetch, asked: Moment, user: str) -> None:
        self.tree, self.fetch, self.asked, self.user = file.tree, fetch, asked, user
        self.report = pb.FetchedObject(
            path=file.path, mountId=file.tree.mount_id, leadership=file.tree.leadership, askedS=asked.leaders_s
        )
        self.readers: list[tuple[str, bool]] = []
        self.is_settled = self.is_awaited = False
        self.has_arrived, self.has_ended = asyncio.Event(), asyncio.Event()
        self.status: Leased | None = None


class OpenTrees:
    """`run` it in the main process."""

    def __init__(self, table: LeaseTable, renewals: Renewals, reads: ReadStreams) -> None:
        self._table = table
        self._renewals = renewals
        self._reads = reads
        self._fetches = reads.fetches
        self._objects: dict[str, _Object] = {}  # by path; bounded by the memory for fetches
        self._arrived: list[_Object] = []
        self._has_arrivals, self._is_due = asyncio.Event(), asyncio.Event()
        # By tree and path, for the open that follows a lookup or an announcement.
        self._adopted: OrderedDict[tuple[int, str], Leased] = OrderedDict()
        self._credits: dict[int, float] = {}  # by the number of the tree

    # --- readers ----------------------------------------------------------------------------------------------------

    async def read(self, file: Uncached, identity: Identity, flags: int, begin: int, length: int) -> Answer | None:
        """Answer a PATH of `read_frames`; None if the leader has to."""
        status = self._adopted.get((file.tree.number, file.path))
        if not (
            status and status.block_ids[0] in self._fetches.running and self._renewals.now().own_s < status.fresh_s
        ):
            new = self._objects.get(file.path) or self._begin(file, flags, identity.user)
            if new is None or new.tree.number != file.tree.number:
                return None
            new.report.isOpened |= flags & (frames.OPENS | frames.KEEPS_ACCESS_TIME) == frames.OPENS
            if flags & (frames.ONLY_WHOLE | frames.WITH_STATUS) == frames.ONLY_WHOLE and not new.has_arrived.is_set():
                await new.has_arrived.wait()
                is_early = new.is_settled and len(self._arrived) <= BACKLOG_MAX
                if is_early and (content := new.fetch.content) and not new.has_ended.is_set():
                    new.readers.append((identity.user, not flags & frames.NO_CACHE))
                    return Answer(len(content), 0, b"", content)
            new.report.wantsStatus = True
            await self._until_adopted(new)
            status = new.status
        if (
            status is None
            or status.acls != file.tree.acls
            or (status.lacks_attributes and flags & frames.WITH_ATTRIBUTES)
        ):
            return None
        status = self._table.for_caller(file.path, status, identity, flags)
        return Answer(status.length, status.stamp, status.status, await self._range(status, flags, begin, length))

    async def _range(self, status: Leased, flags: int, begin: int, length: int) -> bytes | None:
        wanted = range(status.length) if flags & frames.ONLY_WHOLE else range(status.length)[begin:][:length]
        block_id = BlockId(status.block_ids[0])
        is_here = isinstance(self._fetches.running.get(block_id), MemoryFetch)
        if not (wanted and is_here and status.length <= min(frames.DATA_BYTES_MAX, status.block_size)):
            return None
        request = ReadRequest(block_id=block_id, offset=wanted.start, length=len(wanted))
        options = request.open_ufs_block_options
        options.block_size, options.no_cache = status.length, bool(flags & frames.NO_CACHE)
        with suppress(AlluxioError):
            async with self._reads.opened(request) as source:
                data = bytes(data_and_checksum(await source.response(len(wanted), is_summed=False))[0])
                return data if len(data) == len(wanted) else None
        return None

    async def _until_adopted(self, new: _Object) -> None:
        new.is_awaited = True
        if new.has_arrived.is_set() and not new.has_ended.is_set():
            self._is_due.set()
        await new.has_ended.wait()

    # --- the bucket -------------------------------------------------------------------------------------------------

    def _begin(self, file: Uncached, flags: int, user: str) -> _Object | None:
        tree, fetches, asked = file.tree, self._fetches, self._renewals.now()
        ufs_path = f"{tree.ufs_path.removesuffix('/')}/{file.path.removeprefix(tree.prefix)}"
        if ufs_path in fetches.unnamed or fetches.has_just_fetched(ufs_path):
            return None
        with_attributes = bool(flags & frames.WITH_ATTRIBUTES)
        if (
            fetch := fetches.begin_unnamed(tree.mount_id, ufs_path, tree.length_max, with_attributes=with_attributes)
        ) is None:
            return None
        new = self._objects[file.path] = _Object(file, fetch, asked, user)
        fetches.unnamed[ufs_path] = partial(self._until_adopted, new)
        fetch.request.add_done_callback(partial(self._arrive, new))
        return new

    def _arrive(self, new: _Object, request: asyncio.Task[Any]) -> None:
        has_failed = request.cancelled() or request.exception() is not None
        fetched: Fetched | None = None if has_failed else request.result()
        self._pay(new.tree, CREDIT_MAX if has_failed else 1 if new.fetch.content is None else -CREDIT_PER_FILE)
        new.has_arrived.set()
        if fetched is None or not fetched.found.length_bytes or not self._renewals.is_open(new.tree):
            self._end(new)
            return
        modified_ms = fetched.found.last_modified_ms
        new.is_settled = modified_ms is not None and modified_ms / 1000 < time.time() - new.tree.settled_s
        new.report.found.CopyFrom(response_for(fetched))
        self._queue(new)

    def _pay(self, tree: OpenTree, cost: float) -> None:
        if len(self._credits) >= TREES_MAX:
            self._credits.clear()
        credit = self._credits[tree.number] = min(CREDIT_MAX, self._credits.get(tree.number, CREDIT_MAX) - cost)
        if credit <= 0:
            self._renewals.give_up(tree)

    # --- the leader -------------------------------------------------------------------------------------------------

    def _queue(self, new: _Object) -> None:
        self._arrived.append(new)
        self._has_arrivals.set()
        if new.is_awaited or len(self._arrived) >= ADOPTED_MAX:
            self._is_due.set()

    async def run(self) -> None:
        """Report until cancelled. One call is under way at a time, so that waiting readers share the next one."""
        while await self._has_arrivals.wait():
            with suppress(TimeoutError):
                async with asyncio.timeout(GATHER_S):
                    await self._is_due.wait()
            batch, self._arrived = self._arrived[:ADOPTED_MAX], self._arrived[ADOPTED_MAX:]
            if not self._arrived:
                self._has_arrivals.clear()
                self._is_due.clear()
            await self._report(batch)

    async def _report(self, batch: list[_Object]) -> None:
        sent_s = self._renewals.now().own_s
        try:
            adoptions = (await self._renewals.adopt(pb.AdoptRequest(objects=[new.report for new in batch]))).adoptions
        except AlluxioError as error:
            log.debug("%d files were read without caching them: %s", len(batch), error)
            batch, self._arrived = batch + self._arrived, []
            adoptions = [pb.Adoption()] * len(batch)
        for new, adoption in zip(batch, adoptions, strict=True):
            if adoption.isBusy and sent_s < new.asked.own_s + BUSY_FOR_S:
                asyncio.get_running_loop().call_later(BUSY_PAUSE_S, self._queue, new)
                continue
            if not adoption.isWanted or adoption.hasOtherOwner:
                self._pay(new.tree, 1)
            if adoption.status.info:
                self._keep_status(new, leased_of(adoption.status, FileInfo.FromString(adoption.status.info), sent_s, 0))
            await self._count(new, BlockId(adoption.blockId), is_wanted=adoption.isWanted)
            self._end(new)

    def _keep_status(self, new: _Object, status: Leased) -> None:
        status.fresh_s = new.asked.own_s + new.tree.age_s
        new.status = self._adopted[new.tree.number, new.report.path] = status
        if len(self._adopted) > ADOPTED_KEPT:
            self._adopted.popitem(last=False)

    async def _count(self, new: _Object, block_id: BlockId, *, is_wanted: bool) -> None:
        """Do for the readers so far what a read by the id of the block does."""
        fetch, blocks, length = new.fetch, self._fetches.blocks, new.report.found.lengthBytes
        is_named = bool(block_id) and fetch.name(block_id, is_wanted=is_wanted)
        for user, may_cache in new.readers:
            count_for(user)
            self._fetches.metrics.count_read(block_id, length, 0, 0, length)
            if is_named:
                blocks.count_hits()
                blocks.store.note_read(
                    block_id, length, 0, length, may_cache=may_cache, user=user, ufs_path=fetch.block.ufs_path
                )
                if held := await fetch.read(0, length, may_cache=may_cache):
                    await held.close()

    def _end(self, new: _Object) -> None:
        del self._objects[new.report.path], self._fetches.unnamed[new.fetch.block.ufs_path]
        new.has_ended.set()
        count_for(new.user)  # the fetch of content that is never read
        new.fetch.leave()
