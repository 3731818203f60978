"""Three masters keep their leader while it lists very wide and very deep trees of a local storage."""

from __future__ import annotations

import asyncio
import subprocess
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem
from tests.support.e2e import quorum

pytestmark = [pytest.mark.e2e, pytest.mark.full]


@pytest.mark.parametrize(("width", "depth"), [(30_000, 1), (1, 998)], ids=["wide", "deep"])
async def test_a_repeated_listing_causes_no_election(tmp_path: Path, width: int, depth: int) -> None:
    """The second one waits for no storage. If it stalls the leader, its repetition stalls each successor."""
    storage = tmp_path / "storage"
    storage.mkdir()
    try:
        for number in range(width):
            folder = storage
            for _ in range(depth):
                (folder := folder / str(number)).mkdir()
        with quorum.running(tmp_path / "masters") as masters:
            async with await AsyncFileSystem.connect(properties=masters.client) as fs:
                await fs.mount("/t", str(storage))
                roles = [master.log_text().count("This master is") for master in masters.masters]
                for interval_ms in (0, -1):  # a sync loads many folders with each commit
                    infos = await fs.list_status("/t", recursive=True, sync_interval_ms=interval_ms)
                    assert len(infos) == width * depth
                assert [master.log_text().count("This master is") for master in masters.masters] == roles
    finally:  # pytest's own cleaning is recursive
        await asyncio.to_thread(subprocess.run, ["rm", "-rf", storage], check=True, timeout=120)
