"""The hits of each process, in a ring of shared memory, from which the main process counts them in batches.

    HIT     user, block id, its length, begin, end, may cache    a reply of one frame
    BEGIN   number, and the same                                 a reply that has to wait: its block is locked
    SENT    number, bytes                                        before its last frame, or when it breaks off
    END     number                                               the block is unlocked

A record is written before its bytes are sent. The main process reads all rings before it admits, evicts or removes a
block, and before it shows a counter. So it acts as if it had served each hit itself, although no hit wakes it.

A ring has one writer and one reader. Its first word has the number of bytes written, together with their checksum: some
processors show stores to other cores out of order. Its second word has the number of bytes read.
"""

from __future__ import annotations

import asyncio
import itertools
import mmap
import os
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Final, NamedTuple

from google_crc32c import extend
from msgspec import json

from pyalluxio.ids import BlockId
from pyalluxio.worker.disk.block_index import shared_memory
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.rpc.read_stream import ReadStreams
from pyalluxio.worker.store import CommittedBlock

HIT, BEGIN, SENT, END = range(4)

RING_BYTES: Final = 2 << 20
# Beyond this, about 10,000 hits, reads wait for the main process. The rest is for the ends of the replies under way.
UNREAD_BYTES_MAX = 512 << 10
UNDER_WAY_MAX: Final = 16_384
# The pause between two batches aims at so many records, which take about 2 ms.
BATCH_RECORDS: Final = 200
BUSY_S, IDLE_S = 0.002, 0.2

_WORDS_BYTES: Final = 16
_COUNT_MASK: Final = 0xFFFF_FFFF


class HitLog:
    """One end of a ring; the caller keeps the descriptor."""

    def __init__(self, descriptor: int) -> None:
        self._ring = mmap.mmap(descriptor, 0)
        self._words = memoryview(self._ring)[RING_BYTES:].cast("Q")
        self._count = self._crc = 0  # of the bytes that this end has written, or read
        self._numbers = itertools.count(1)
        self._under_way = 0

    def add(self, record: tuple[Any, ...]) -> bool:
        """Write a record; False if it is a further hit, and the main process is too far behind."""
        count = self._count
        if count - self._words[1] & _COUNT_MASK > UNREAD_BYTES_MAX and record[0] <= BEGIN:
            return False
        data, at = json.encode(record) + b",", count % RING_BYTES
        if (end := at + len(data)) <= RING_BYTES:
            self._ring[at:end] = data
        else:
            self._ring[at:RING_BYTES], self._ring[: end - RING_BYTES] = data[: RING_BYTES - at], data[RING_BYTES - at :]
        self._count = count = count + len(data) & _COUNT_MASK
        self._crc = crc = extend(self._crc, data)
        self._words[0] = crc << 32 | count
        return True

    def begin(self, user: str, block_id: int, block_bytes: int, begin: int, end: int, may_cache: bool) -> int:
        """Write a BEGIN, and return its number for `end`; 0 if there is no room. An empty range only locks."""
        number = next(self._numbers)
        record = (BEGIN, number, user, block_id, block_bytes, begin, end, may_cache)
        if self._under_way >= UNDER_WAY_MAX or not self.add(record):
            return 0
        self._under_way += 1
        return number

    def end(self, number: int) -> None:
        if number:
            self._under_way -= 1
            self.add((END, number))

    def take(self) -> list[list[Any]]:
        """Return the records since the last call."""
        crc, count = divmod(self._words[0], 1 << 32)
        if count == self._count:
            return []
        at, end = self._count % RING_BYTES, count % RING_BYTES
        data = self._ring[at:end] if at < end else self._ring[at:RING_BYTES] + self._ring[:end]
        if extend(self._crc, data) != crc:
            return []  # the last one is not visible yet
        self._words[1] = self._count = count
        self._crc = crc
        return json.decode(b"[" + data[:-1] + b"]")  # type: ignore[no-any-return]


class _Reply(NamedTuple):
    """A reply under way. in_curve  what it has added to the sums of the miss-ratio curve; None: it does not count"""

    user: str
    block_id: BlockId
    block_bytes: int
    locked: CommittedBlock | None
    in_curve: list[float] | None


class HitCounter:
    """Reads the rings in the main process, for the policy, the shares, the heat and the metrics."""

    def __init__(self, blocks: LocalBlocks, reads: ReadStreams, metrics: WorkerMetrics) -> None:
        self._blocks = blocks
        self._reads = reads
        self._metrics = metrics
        self._logs: dict[HitLog, dict[int, _Reply]] = {}
        self._record_count = 0  # since the last pause began
        blocks.count_hits = metrics.count_hits = self.count

    @contextmanager
    def new_log(self) -> Iterator[int]:
        """Give the descriptor of a ring for one process. Afterwards its last hits are counted, and its locks end."""
        descriptor = shared_memory("hit-log", RING_BYTES + _WORDS_BYTES)
        try:
            replies = self._logs[log := HitLog(descriptor)] = dict[int, _Reply]()
            try:
                yield descriptor
            finally:
                self.count()
                del self._logs[log]
                for reply in replies.values():
                    self._end(reply)
        finally:
            os.close(descriptor)

    async def run(self) -> None:
        pause_s = IDLE_S
        while True:
            self._record_count = 0
            await asyncio.sleep(pause_s)
            self.count()
            pause_s = min(max(BUSY_S, pause_s * BATCH_RECORDS / (self._record_count or 1)), 2 * pause_s, IDLE_S)

    def count(self) -> None:
        """Count all hits until now."""
        for log, replies in self._logs.items():
            if records := log.take():
                self._record_count += len(records)
                self._count(records, replies)

    def _count(self, records: list[list[Any]], replies: dict[int, _Reply]) -> None:
        store, use_up = self._blocks.store, self._reads.fetches.use_up
        sent: list[tuple[str, int, int, int]] = []
        for record in records:
            if (kind := record[0]) == HIT:
                _, user, block_id, block_bytes, begin, end, may_cache = record
                if not use_up(block_id, begin, end):
                    store.note_read(block_id, block_bytes, begin, end, may_cache=may_cache, user=user)
                    sent.append((user, block_id, block_bytes, end - begin))
            elif kind == BEGIN:
                replies[record[1]] = self._begin(*record[2:])
            elif kind == END:
                self._end(replies.pop(record[1]))
            elif (reply := replies[record[1]]).in_curve is not None:
                store.curve.take_back(reply.in_curve, record[2])
                sent.append((reply.user, reply.block_id, reply.block_bytes, record[2]))
        self._metrics.add_hits(sent)
        if (heat := self._reads.heat) is not None:
            for _, block_id, block_bytes, sent_bytes in sent:
                if not store.partial_count or store.partial(BlockId(block_id)) is None:
                    heat.note(block_id, block_bytes, sent_bytes)

    def _begin(self, user: str, block_id: BlockId, block_bytes: int, begin: int, end: int, may_cache: bool) -> _Reply:
        store, in_curve = self._blocks.store, None
        if begin < end and not self._reads.fetches.use_up(block_id, begin, end):
            before = store.curve.sums()
            store.note_read(block_id, block_bytes, begin, end, may_cache=may_cache, user=user)
            in_curve = [now - then for now, then in zip(store.curve.sums(), before, strict=True)]
        self._metrics.active_reads += 1
        return _Reply(user, block_id, block_bytes, store.lock(block_id, is_use=False), in_curve)

    def _end(self, reply: _Reply) -> None:
        self._metrics.active_reads -= 1
        if reply.locked is not None:
            self._blocks.unlock(reply.locked)
