"""Which worker owns a block, and which ones come next. Pure: every process computes the same order.

The owner fetches a block that no worker has. If all readers and jobs ask it, the cluster fetches each byte once, and
caches as much as all of its workers together.

Rule 1: each worker draws a score for each block from a hash of both, and the best score wins. So a worker that joins or
        leaves changes the owner of its own blocks only, and the second in the order is the owner without the first.
Rule 2: a worker owns a share of the blocks that is its share of the cluster's capacity.
Rule 3: a worker is known by `host:rpc_port`, which a restart of workers or masters does not change.

All releases must compute the same scores, or their clients would fetch a block twice; a test holds some of them.

Source: weighted rendezvous hashing, Schindelhauer and Schomaker 2005; the mixer is that of SplitMix64.
"""

from __future__ import annotations

import hashlib
import zlib
from collections.abc import Sequence
from functools import lru_cache
from math import log
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from pyalluxio.client.file_info import WorkerInfo

# Paths share slots, so that a client can remember their owners: a hit costs the same with a thousand workers.
PATH_SLOTS = 1 << 14
STEP, FIRST_FACTOR, SECOND_FACTOR = 0x9E3779B97F4A7C15, 0xBF58476D1CE4E5B9, 0x94D049BB133111EB
_MASK = (1 << 64) - 1


def score(block_id: int, host: str, rpc_port: int, capacity_bytes: int) -> float:
    """Return a worker's claim to a block; the highest one owns it."""
    mixed = (block_id * STEP + seed_of(host, rpc_port)) & _MASK
    mixed = ((mixed ^ mixed >> 30) * FIRST_FACTOR) & _MASK
    mixed = ((mixed ^ mixed >> 27) * SECOND_FACTOR) & _MASK
    uniform = (((mixed ^ mixed >> 31) >> 12) + 0.5) / (1 << 52)  # above 0 and below 1
    return capacity_bytes / -log(uniform)


def ranked(block_id: int, workers: Sequence[WorkerInfo]) -> list[WorkerInfo]:
    """Return the workers in the order in which they are asked for a block, the owner first."""
    return sorted(workers, key=lambda worker: _score_of(block_id, worker), reverse=True)


def owner(block_id: int, workers: Sequence[WorkerInfo]) -> WorkerInfo:
    """Return the first of `ranked`; there must be a worker."""
    return workers[0] if len(workers) == 1 else max(workers, key=lambda worker: _score_of(block_id, worker))


def slot_of(path: bytes) -> int:
    """Return the slot of a path in UTF-8. Its `owner` among the workers that hold leases is asked for the path."""
    return zlib.crc32(path) % PATH_SLOTS


def _score_of(block_id: int, worker: WorkerInfo) -> float:
    return score(block_id, worker.address.host, worker.address.rpc_port, worker.capacity_bytes)


@lru_cache(maxsize=16_384)
def seed_of(host: str, rpc_port: int) -> int:
    return int.from_bytes(hashlib.blake2b(f"{host}:{rpc_port}".encode(), digest_size=8).digest())
