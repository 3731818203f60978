"""The test of a crashing master notices a master that forgets."""

from __future__ import annotations

import asyncio
import random
from types import SimpleNamespace
from typing import Any

import pytest

from pyalluxio.cli.cluster.journal_crash import CREATE, DELETE, RENAME, Client, crash_repeatedly
from tests.support.waiting import pace


class Namespace:
    """Names in memory."""

    def __init__(self) -> None:
        self.names: set[str] = set()

    async def exists(self, path: str) -> bool:
        return path in self.names

    async def delete(self, path: str, *, recursive: bool = False) -> None:
        self.names.remove(path)

    async def rename(self, source: str, target: str) -> None:
        self.names.remove(source)
        self.names.add(target)

    async def create_directory(self, path: str, *, recursive: bool = False) -> None:
        return

    async def write_bytes(self, path: str, data: bytes, *, write_type: str) -> None:
        self.names.add(path)
        await asyncio.sleep(0)

    async def list_status(self, path: str) -> list[Any]:
        prefix = f"{path}/"
        return [SimpleNamespace(name=name.removeprefix(prefix)) for name in self.names if name.startswith(prefix)]


@pytest.mark.parametrize(
    ("kind", "lost", "returned"),
    [(CREATE, "/t/0", ""), (DELETE, "", "/t/0"), (RENAME, "/t/0-rename", ""), (RENAME, "", "/t/0")],
)
async def test_a_lost_change_is_found(kind: str, lost: str, returned: str) -> None:
    """The master forgets a change in its third crash."""
    names, client, crashes = Namespace(), Client(kind, "/t"), 0

    async def crash() -> None:
        nonlocal crashes
        crashes += 1
        if crashes == 3:
            names.names = names.names - {lost} | {returned}

    rounds, wrong = await crash_repeatedly(
        names, [client], crash, alive_max_s=0.001, total_s=30, chance=random.Random(1)
    )
    assert (rounds, wrong) == (3, [lost or returned])


async def test_a_slow_master_is_killed_only_after_it_has_acknowledged_changes() -> None:
    class SlowNamespace(Namespace):
        async def write_bytes(self, path: str, data: bytes, *, write_type: str) -> None:
            await pace(0.02)
            self.names.add(path)

    clients, done_at_crash = [Client(CREATE, "/a"), Client(RENAME, "/b")], []

    async def crash() -> None:
        done_at_crash.append(min(client.done for client in clients))

    await crash_repeatedly(SlowNamespace(), clients, crash, alive_max_s=0.001, total_s=0.01, chance=random.Random(1))
    assert done_at_crash[0] >= 2
