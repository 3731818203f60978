"""A master that dies in the middle of a change."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from contextlib import asynccontextmanager
from typing import Any

import pytest

from pyalluxio.errors import NotLeader
from tests.support.master.master_harness import Disk, Harness

CHANGING = (
    "make_directory",
    "delete_file",
    "delete_directory",
    "rename_file",
    "rename_directory",
    "set_owner",
    "set_mode",
)
Call = Callable[[Harness, int], Coroutine[Any, Any, Any]]


class Death:
    """Stops a master before its n-th event: a proposal to the journal, or a change of the storage."""

    def __init__(self, cluster: Harness, after: int) -> None:
        self.events: list[str] = []
        self.came = asyncio.Event()
        self._after = after
        self._ufs = cluster.ufs
        propose = cluster.journal.propose

        def watched_propose(data: bytes, *, makes_room: bool) -> Any:
            if self._is_dead("propose"):
                cluster.journal.is_held = True
            return propose(data)

        cluster.journal.propose = watched_propose  # type: ignore[method-assign]
        for name in CHANGING:
            setattr(cluster.ufs, name, self._watched(name))

    def _watched(self, name: str) -> Any:
        method = getattr(type(self._ufs), name)

        async def watched(*arguments: Any, **options: Any) -> Any:
            if self._is_dead(name):
                await asyncio.Event().wait()
            return await method(self._ufs, *arguments, **options)

        return watched

    def _is_dead(self, event: str) -> bool:
        if len(self.events) >= self._after:
            self.came.set()
            return True
        self.events.append(event)
        return False

    def bury(self) -> None:
        for name in CHANGING:
            delattr(self._ufs, name)


@asynccontextmanager
async def dying(disk: Disk, call: Call, after: int) -> Any:
    """Run a call on a master that dies before its event `after`; gives the events, and whether it came to its end."""
    async with disk.master() as cluster:
        death = Death(cluster, after)
        task = asyncio.ensure_future(call(cluster, 9))
        dead = asyncio.ensure_future(death.came.wait())
        await asyncio.wait([task, dead], return_when=asyncio.FIRST_COMPLETED, timeout=20)
        ended = task.done()
        cluster.journal.lose()
        if not ended:
            cluster.master.file_system.give_up()
            task.cancel()
            with pytest.raises((NotLeader, asyncio.CancelledError)):
                await task
        dead.cancel()
        death.bury()
    yield death.events, ended
