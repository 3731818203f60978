"""Lets the workers on this host know what its programs keep reading from other hosts.

A copy on the reader's own host saves the network and TLS, but making it costs as much as several reads. It pays for a
model that the host loads again and again, and not for a sample that it reads once in an epoch. Each load may be another
process, so only the worker can decide that (`worker/store/remote_reads.py`). A client just counts the bytes of each
block, and reports them when they are many enough to be worth a call. So an epoch over small files reports nothing. A
process that only loads a small model would never get that far, so its first few whole blocks are reported, too.

Of several workers on a host, all programs choose the block's `owner` among them. So their reports add up, and the
copies fill the workers evenly.
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import TYPE_CHECKING, Any

from pyalluxio.wire.blocks.small_blocks import WORKER
from pyalluxio.wire.gen import block_worker_pb2
from pyalluxio.wire.methods import method

if TYPE_CHECKING:
    from pyalluxio.client.file_info import BlockInfo, FileInfo, WorkerAddress
    from pyalluxio.wire.client.channel import Channel

REPORTED_BYTES = 16 << 20
EARLY_BYTES_MIN, EARLY_REPORTS_MAX = 1 << 20, 8
COUNTS_MAX = 1024
CACHE_REQUEST_TIMEOUT_S = 30.0


class UnreportedReads:
    """The counts of one client, from any thread. Threads that race may lose a few bytes, which only delays a copy."""

    def __init__(self) -> None:
        self._bytes: dict[Hashable, int] = {}
        self._early_count = 0

    def add(self, key: Hashable, count: int, block_bytes: int = 0) -> int:
        """Count bytes of a block or a path; return their sum if it is to be reported now, else 0."""
        if (total := self._bytes.pop(key, 0) + count) >= REPORTED_BYTES:
            return total
        if EARLY_BYTES_MIN < block_bytes <= total and self._early_count < EARLY_REPORTS_MAX:
            self._early_count += 1
            return total
        if len(self._bytes) >= COUNTS_MAX:
            self._bytes = {}
        self._bytes[key] = total
        return 0


def allows_another_copy(status: FileInfo, block: BlockInfo) -> bool:
    return not 0 < status.replication_max <= max(1, len(block.locations))


async def request_copy(
    target: Channel,
    source: WorkerAddress,
    status: FileInfo,
    block: BlockInfo,
    ufs_options: Any = None,
    read_bytes: int | None = None,
) -> None:
    """Ask a worker to cache a block in the background.

    ufs_options  the OpenUfsBlockOptions, if it may fetch the block from the under storage
    read_bytes   that this client has read from `source`; the worker then copies the block only once that pays
    """
    request = block_worker_pb2.CacheRequest(
        block_id=block.block_id, length=block.length, grant=status.grant or None, readBytes=read_bytes
    )
    request.source_host = source.container_host or source.host
    request.source_port = source.data_port
    setattr(request, "async", True)
    if ufs_options is not None:
        request.open_ufs_block_options.CopyFrom(ufs_options)
    await target.unary(method(WORKER, "Cache"), request, CACHE_REQUEST_TIMEOUT_S)
