"""A hit of one frame whose bytes are not in the page cache, as in every data set that is larger than memory.

A thread of the block's disk reads the bytes, and the event loop then sends them. A task around that would cost more
than the rest of the hit, so it takes only a callback. If the disk is slow or fails, the request gets the reply that it
would get without this, which can be hedged and mended. So no client takes a slow disk for a silent worker.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from typing import Final, NamedTuple

from pyalluxio.wire.server.read_port import ReadLink, Rest
from pyalluxio.worker.hits.cached_blocks import CachedBlock, CachedBlocks

# Below the time after which a client hedges.
DISK_WAIT_S = 0.04
# Of one disk. Each may hold a file and a frame, also after its request has stopped waiting.
UNDER_WAY_MAX: Final = 64

Runs = tuple[int, list[int]]


class BlockRange(NamedTuple):
    """The arguments of `CachedBlocks.open`."""

    block_id: int
    block_bytes: int
    begin: int
    end: int


class DiskHit:
    """One such reply.

    block      its open file, which is closed here; None if opening it needs the disk, too
    send       sends the bytes of that block, whose file may be closed by then; False if it cannot
    otherwise  replies in another way, like `read_port.Answer`
    """

    def __init__(
        self,
        cached: CachedBlocks,
        link: ReadLink,
        wanted: BlockRange,
        block: CachedBlock | None,
        send: Callable[[CachedBlock, bytes, Runs], bool],
        otherwise: Callable[[], Rest | None],
    ) -> None:
        self._cached = cached
        self._link = link
        self._wanted = wanted
        self._block = block
        self._send = send
        self._otherwise = otherwise
        self._entry = cached.index.find(wanted.block_id) if block is None else block.entry
        self._was_open = block is not None
        self._is_late = False
        self._frame: tuple[bytes, Runs] | None = None

    def begin(self) -> Rest | None:
        """Return like `read_port.Answer`."""
        disk = self._cached.disk_of(self._entry)
        if not self._entry or disk.why_given_up or disk.unawaited_count >= UNDER_WAY_MAX:
            self._cached.close(self._block)
            return self._otherwise()
        self._timer = asyncio.get_running_loop().call_later(DISK_WAIT_S, self._give_up)
        disk.transfer_then(self._read, self._finish, self._link.identity.user)
        return self._link.postpone()

    def _read(self) -> None:
        """Read the bytes and their checksums, in a thread of the disk."""
        _, _, begin, end = self._wanted
        if self._block is None and not self._is_late:
            self._block = self._cached.open(*self._wanted, self._entry)
        if (block := self._block) and block.checksums and end <= block.length_bytes and not self._is_late:
            data = os.pread(block.descriptor, end - begin, begin)
            if len(data) == end - begin:
                self._frame = data, block.checksums.of_runs(block.descriptor, begin, end)

    def _finish(self) -> None:
        self._timer.cancel()
        if not self._was_open:
            self._block = self._cached.opened_in_thread(self._block)
        try:
            if not self._is_late:
                self._link.resume(self._reply)
        finally:
            self._cached.close(self._block)

    def _reply(self) -> Rest | None:
        return None if self._block and self._frame and self._send(self._block, *self._frame) else self._otherwise()

    def _give_up(self) -> None:
        if self._frame is None:  # otherwise only this loop is late
            self._is_late = True
            self._link.resume(self._otherwise)
