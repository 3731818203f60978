"""Tasks that go on after the call that started them has returned.

asyncio refers to a task only weakly, so an unreferenced one can vanish halfway. It reports a task's error only when the
task is collected, and it does not end the task when its owner stops. `BackgroundTasks` takes care of all three.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Coroutine, Iterator
from contextvars import Context
from typing import Any, TypeVar

from pyalluxio.concurrency.shielding import end_tasks

log = logging.getLogger(__name__)

T = TypeVar("T")


class BackgroundTasks:
    """The running tasks of one owner, which calls `close` or `cancel` when it stops.

    expected  errors that are logged only for debugging, since callers get them from the task or they do no harm
    """

    def __init__(self, expected: type[BaseException] | tuple[type[BaseException], ...] = ()) -> None:
        self._expected = expected
        self._running: set[asyncio.Task[Any]] = set()

    def __len__(self) -> int:
        return len(self._running)

    def __iter__(self) -> Iterator[asyncio.Task[Any]]:
        return iter(list(self._running))

    def start(self, work: Coroutine[Any, Any, T], name: str, context: Context | None = None) -> asyncio.Task[T]:
        """Run work as a task, which callers may also await; if it fails, the log has its name."""
        task = asyncio.create_task(work, name=name, context=context)
        self._running.add(task)
        task.add_done_callback(self._ended)
        return task

    async def wait(self, timeout_s: float) -> None:
        """Wait until the tasks that run now have ended, or the time is over; none is cancelled."""
        if self._running:
            await asyncio.wait(self._running, timeout=timeout_s)

    def cancel(self) -> None:
        """Cancel the tasks without waiting for their end."""
        for task in self:
            task.cancel()

    async def close(self) -> None:
        """Cancel the tasks and wait for their end; a task that calls this goes on itself."""
        await end_tasks(self._running - {asyncio.current_task()})

    def _ended(self, task: asyncio.Task[Any]) -> None:
        self._running.discard(task)
        if not task.cancelled() and (error := task.exception()) is not None:
            level = logging.DEBUG if isinstance(error, self._expected) else logging.ERROR
            log.log(level, "The background task %s failed.", task.get_name(), exc_info=error)
