"""Reads cached bytes ahead in large pieces, where the kernel only sends small requests.

Unless root mounts, the kernel reads only 128 kB ahead, and with `direct_io` not at all. A program that maps a model
would then wait for each 128 kB to be fetched and verified, and the event loop would do all of that work. So the mount's
threads fetch the next megabytes, and the loop only hands parts of them to the kernel.

Rule 1: small reads that follow each other form a run. A descriptor may have several, one for each thread of a program.
Rule 2: when a run enters a piece, a quarter of its length is requested ahead, up to `AHEAD_MAX` pieces.
Rule 3: pieces count for the budget of `unread.py`, and are dropped when no run is about to read them.
"""

from __future__ import annotations

import asyncio
from time import monotonic

from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.client.read.unread import UNREAD
from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.fuse.kernel.protocol import TRANSFER_BYTES_MAX
from pyalluxio.fuse.read.cached_reads import CachedReads
from pyalluxio.runtime.bounded_map import BoundedMap

PIECE_BYTES = TRANSFER_BYTES_MAX
AHEAD_MAX = 3
RUNS_MAX = 8


class PiecesAhead:
    """The read-ahead of one descriptor, in the version that its reader has now. Reads are shorter than a piece."""

    used_s = 0.0

    def __init__(self, file: AsyncFileReader, reads: CachedReads) -> None:
        self._file, self._blocks, self._size_bytes = file, file.cached_blocks, file.version.length
        self._reads = reads
        self._loop = asyncio.get_running_loop()
        self._runs: BoundedMap[int, int] = BoundedMap(RUNS_MAX)  # their lengths by their ends
        self._pieces: dict[int, memoryview] = {}  # by index
        self._fetches: dict[int, asyncio.Future[None]] = {}

    def bytes_at(self, offset: int, count: int) -> memoryview | None:
        """Return a range that ends inside a piece that has arrived, to be sent at once; None if it needs `answer`."""
        index, start = divmod(offset, PIECE_BYTES)
        if (piece := self._pieces.get(index)) is None or start + count >= len(piece):
            return None
        self._extend_run(offset, count)
        return piece[start : start + count]

    async def answer(self, request_id: int, offset: int, count: int) -> bool:
        """Send a range within the file as the reply to a request; return False if it is not a hit."""
        end = offset + count
        run_bytes = self._extend_run(offset, count)
        first, last, following = offset // PIECE_BYTES, (end - 1) // PIECE_BYTES, end // PIECE_BYTES
        if following > first and run_bytes >= PIECE_BYTES:
            self._request(first, following + min(-(-run_bytes // (4 * PIECE_BYTES)), AHEAD_MAX))
        if self._fetches and (fetches := [self._fetches[each] for each in (first, last) if each in self._fetches]):
            await asyncio.wait(fetches)
        if first not in self._pieces or last not in self._pieces:
            return await self._reads.answer(request_id, self._blocks.fill, offset, count)
        data = self._pieces[first][offset % PIECE_BYTES :][:count]
        if last > first:
            data = memoryview(b"".join((data, self._pieces[last][: count - len(data)])))
        self._reads.send(request_id, data)
        if following > first:
            self._drop(first)
        return True

    def clear(self) -> None:
        """Drop all pieces, and cancel those that are under way."""
        for index in (*self._pieces, *self._fetches):
            self._drop(index)
        UNREAD.release(self)

    def give_way(self) -> None:
        """Leave the budget to other readers; from any thread."""
        self._loop.call_soon_threadsafe(self.clear)

    def _extend_run(self, offset: int, count: int) -> int:
        runs, self.used_s = self._runs, monotonic()
        run_bytes = runs[offset + count] = runs.pop(offset, 0) + count
        return run_bytes

    def _request(self, current: int, stop: int) -> None:
        """Fetch the pieces between two indexes. If the budget is short, this run's come before those of other runs."""
        held = self._pieces.keys() | self._fetches.keys()
        own = [index for index in range(current, stop) if index in held or (index > current and self._is_cached(index))]
        of_runs = {end // PIECE_BYTES + step for end in self._runs for step in range(-1, AHEAD_MAX)}
        kept = [*own, *(held & of_runs).difference(own)]
        if kept or held:
            del kept[UNREAD.claim(self, len(kept) * PIECE_BYTES, self.used_s) // PIECE_BYTES :]
        for index in held.difference(kept):
            self._drop(index)
        for index in kept:
            if index not in held:
                self._fetches[index] = quiet_task(self._fetch(index))

    def _is_cached(self, index: int) -> bool:
        """For other bytes the client reads ahead, and has to see the kernel's requests in their order."""
        start, cached_bytes_at = index * PIECE_BYTES, self._file.cached_bytes_at
        return bool(cached_bytes_at(start) and cached_bytes_at(min(start + PIECE_BYTES, self._size_bytes) - 1))

    async def _fetch(self, index: int) -> None:
        start = index * PIECE_BYTES
        piece = await self._reads.fetch(self._blocks.fill, start, min(PIECE_BYTES, self._size_bytes - start))
        if self._fetches.get(index) is asyncio.current_task():
            del self._fetches[index]
            if piece is not None:
                self._pieces[index] = piece

    def _drop(self, index: int) -> None:
        if index in self._pieces:
            self._reads.give_back(self._pieces.pop(index))
        else:
            self._fetches.pop(index).cancel()
