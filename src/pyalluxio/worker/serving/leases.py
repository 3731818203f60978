"""Blocks that a serving process keeps open and locked for a moment after a positioned read.

Readers of tables ask for many small ranges of one block. Asking the main process each time would add a third to the
cost of each read.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.worker.disk.block_io import Mend, ReadFile
from pyalluxio.worker.rpc.sending import FileRange
from pyalluxio.worker.serving.link import Exchange
from pyalluxio.worker.serving.messages import packed

# Deleting the block waits for so long, and so does a writer that finds no other space.
LEASE_S = 0.25
LEASES_MAX = 128


class Leases:
    """The leases of one serving process. Each identity has its own: it was checked, and its bytes count for it."""

    def __init__(self) -> None:
        self._by_block: dict[tuple[int, Identity], Lease] = {}

    @property
    def has_room(self) -> bool:
        return len(self._by_block) < LEASES_MAX

    def find(self, request: Any, identity: Identity) -> Lease | None:
        """Return the lease that answers a request, unless the main process has to decide."""
        lease, options = self._by_block.get((request.block_id, identity)), request.open_ufs_block_options
        if lease is None or (options.ufs_path and options.block_size > lease.length_bytes):
            return None
        return lease

    def add(self, block_id: int, identity: Identity, lease: Lease) -> None:
        self._by_block[block_id, identity] = lease
        asyncio.get_running_loop().call_later(LEASE_S, self._expire, (block_id, identity), lease)

    def _expire(self, key: tuple[int, Identity], lease: Lease) -> None:
        if self._by_block.get(key) is lease:
            del self._by_block[key]
        lease.release()


class Lease:
    """A lent block; it owns the exchange and the file, and gives both back after its time and its last reader.

    A block that is lent for one stream only is a lease whose time ends at once.
    """

    def __init__(self, exchange: Exchange, file: ReadFile, length_bytes: int) -> None:
        self.length_bytes = length_bytes
        self._exchange = exchange
        self._file = file
        self._holders = 1  # its time, and each reader
        self._read_count = 0
        self._sent_bytes = 0

    @contextmanager
    def reading(self, offset: int, length: int, mend: Mend | None = None) -> Iterator[FileRange]:
        # A ReadFile has one buffer, so each reader gets its own.
        file = ReadFile(self._file.disk, self._file.descriptor, self._file.path, self._file.checksums, mend)
        source = FileRange(file, offset, min(self.length_bytes, offset + length))
        self._holders += 1
        try:
            yield source
        finally:
            self._read_count += 1
            self._sent_bytes += source.sent_bytes
            self.release()

    def release(self) -> None:
        self._holders -= 1
        if not self._holders:
            self._file.close()
            self._exchange.post(packed((self._read_count, self._sent_bytes)))
            self._exchange.close(cancels=False)
