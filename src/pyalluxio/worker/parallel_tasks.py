"""A few tasks that do the same work while the worker runs; if one of them ends, `watch` raises its error."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Coroutine
from typing import Any

from pyalluxio.concurrency.shielding import end_tasks


class ParallelTasks:
    """Call `start` first, `watch` while the worker serves, and `close` at the end."""

    def __init__(self, name: str, size: int, work: Callable[[], Coroutine[Any, Any, None]]) -> None:
        """Set up `size` tasks of `work`, which never returns."""
        self._name = name
        self._size = size
        self._work = work
        self._tasks: list[asyncio.Task[None]] = []

    def start(self) -> None:
        self._tasks = [asyncio.create_task(self._work(), name=f"{self._name}-{n}") for n in range(self._size)]

    async def watch(self) -> None:
        """Wait indefinitely; raise the error of the first task that ends, or has already ended."""
        done, _ = await asyncio.wait(self._tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()
        raise AssertionError(f"the work of {self._name} never returns")

    async def close(self) -> None:
        await end_tasks(self._tasks)
