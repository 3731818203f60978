"""The memory of a leader that takes many small changes."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.methods import method
from tests.support.e2e import quorum
from tests.support.e2e.worker_processes import peak_memory_bytes

pytestmark = [pytest.mark.e2e, pytest.mark.full]

IN_FLIGHT, CHANGES_EACH = 128, 1600  # more than 40 MB of journal
MEMORY_BYTES_MAX = 120_000_000
TIMEOUT_S = 60
SERVICE = "alluxio.grpc.file.FileSystemMasterClientService"


async def test_a_leader_under_writes_needs_little_memory(tmp_path: Path) -> None:
    """A leader that keeps its entries or its finished calls in memory grows with every change."""
    create = messages.CreateDirectoryPRequest(path="/busy")
    options = messages.SetAttributePOptions(xattr={"value": bytes(200)})
    change = messages.SetAttributePRequest(path="/busy", options=options)
    with quorum.running(tmp_path) as masters:
        leader = await masters.leader()
        channel = Channel(masters.address(leader), ChannelOptions(user="root"))

        async def write() -> None:
            for _ in range(CHANGES_EACH):
                await channel.unary(method(SERVICE, "SetAttribute"), change, TIMEOUT_S)

        try:
            await channel.unary(method(SERVICE, "CreateDirectory"), create, TIMEOUT_S)
            await asyncio.gather(*(write() for _ in range(IN_FLIGHT)))
        finally:
            await channel.close()
        peak_bytes = peak_memory_bytes(leader.pid)
        journal_bytes = sum(file.stat().st_size for file in (leader.home / "journal").rglob("log_*"))
    print(f"{peak_bytes / 1e6:.0f} MB of memory for {journal_bytes / 1e6:.0f} MB of journal")
    assert journal_bytes > 40_000_000
    assert peak_bytes < MEMORY_BYTES_MAX
