"""Workers, blocks and files as a client's policies see them."""

from __future__ import annotations

from pyalluxio.client.file_info import BlockInfo, BlockLocation, FileInfo, WorkerAddress, WorkerInfo
from pyalluxio.client.policy import (
    Locality,
)

MB = 1 << 20
HERE = Locality(frozenset({"here", "127.0.0.1"}), (("rack", "r1"),))


def address(host: str, rack: str = "", node: str = "") -> WorkerAddress:
    tiers = (("node", node),) if node else ()
    return WorkerAddress(host, 29999, 29999, 30000, tiers=(*tiers, *((("rack", rack),) if rack else ())))


def worker(host: str, capacity: int = 1024 * MB, used: int = 0, rack: str = "", node: str = "") -> WorkerInfo:
    return WorkerInfo(1, address(host, rack, node), "ACTIVE", capacity, used)


def file(persisted: bool = True, state: str = "") -> FileInfo:
    return FileInfo(
        1, "f", "/f", False, 10, 0o644, "u", "g", is_persisted=persisted, persistence_state=state or "NOT_PERSISTED"
    )


def block(*hosts: str) -> BlockInfo:
    return BlockInfo(16, 64 * MB, 0, tuple(BlockLocation(1, address(host), "MEM", "MEM") for host in hosts))
