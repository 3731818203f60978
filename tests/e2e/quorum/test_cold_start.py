"""Three masters that all start, in any order or with one missing."""

from __future__ import annotations

import asyncio
import itertools
import os
import time
from collections.abc import Sequence
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem
from tests.support.e2e import quorum
from tests.support.e2e.cluster import ServerProcess
from tests.support.e2e.quorum import Quorum
from tests.support.scale import rounds

pytestmark = [pytest.mark.e2e, pytest.mark.alone]

ORDERS = rounds("PYALLUXIO_COLD_STARTS", 1, full=2)
# Ten times what is aimed at, since machines that run tests are busy, but for the soak on an idle one.
COLD_START_MAX_S = 3.0 if os.environ.get("PYALLUXIO_IDLE") else 30.0
FILES = 200


async def serving_after_s(cluster: Quorum, order: Sequence[ServerProcess]) -> float:
    """Start masters one right after the other; return the seconds until one of them serves."""
    began_s = time.monotonic()
    for master in order:
        master.spawn()
    await cluster.leader()
    return time.monotonic() - began_s


async def test_a_cold_start_is_quick_in_any_order(tmp_path: Path) -> None:
    """After a power outage the hosts start in any order, one of them not at all, and all clients wait."""
    with quorum.running(tmp_path / "cluster", properties=quorum.AS_SHIPPED) as cluster:
        async with await AsyncFileSystem.connect(properties=cluster.client) as fs:
            for number in range(FILES):
                await fs.create_directory(f"/d{number}")
        masters = cluster.masters
        orders = list(itertools.permutations(masters))[:ORDERS]
        with_one_missing = list(itertools.permutations(masters, 2))[: max(1, ORDERS // 2)]
        figures: dict[str, list[float]] = {"all three": [], "one missing": []}
        for order in itertools.chain(orders, with_one_missing):
            for master in masters:
                if master.is_running:
                    await asyncio.to_thread(master.kill)
            took_s = await serving_after_s(cluster, order)
            figures["all three" if len(order) == 3 else "one missing"].append(took_s)
            async with await AsyncFileSystem.connect(properties=cluster.client) as fs:
                assert len(await fs.list_status("/")) == FILES
        for what, took in figures.items():
            print(f"cold start, {what}: served after {', '.join(f'{seconds:.2f}' for seconds in took)} s")
            assert max(took) < COLD_START_MAX_S
