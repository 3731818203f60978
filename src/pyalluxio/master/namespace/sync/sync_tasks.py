"""Metadata syncs that run by themselves: `SyncMetadata` of 2.9 and its relatives start, watch and cancel them.

These are the syncs of a single folder; a recursive one is a job if the feature level allows it. They end with their
leadership, and the next leader does not know their ids.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import OrderedDict
from contextlib import suppress
from enum import Enum

from msgspec import Struct, field

from pyalluxio.errors import AlluxioError, FileDoesNotExist, NotFound, ResourceExhausted
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import checks
from pyalluxio.master.state.acl import READ

log = logging.getLogger(__name__)

RUNNING_MAX = 100
ENDED_MAX = 100  # that are remembered


class State(Enum):
    """How far a sync is; the names are those of 2.9."""

    RUNNING = "RUNNING"
    SUCCEEDED = "SUCCEEDED"
    FAILED = "FAILED"
    CANCELED = "CANCELED"


class SyncTask(Struct):
    """One sync of a path. `compared`: paths of the under storage that it has looked at."""

    id: int
    path: str
    descendants: Descendants
    began_s: float
    ended_s: float | None = None
    state: State = State.RUNNING
    compared: int = 0
    problem: str = ""
    runner: asyncio.Task[None] | None = field(default=None)
    user: str | None = None  # in secure mode, where users have their own syncs

    @property
    def duration_ms(self) -> int:
        return round(((self.ended_s or time.monotonic()) - self.began_s) * 1000)

    def saw(self, count: int) -> None:
        self.compared += count


async def check_sync(master: FileSystemMaster, metadata: Metadata, user: str, path: str) -> None:
    """Refuse a path that the user may not read; one that is not known here may be found by the sync.

    A sync runs with the master's rights and reports what it finds, so secure mode loads the path first.
    """
    with master.view(user) as context:
        is_strict = checks.is_strict(context)
    if is_strict:
        await metadata.loader.load_path(path, Wanted())
    with suppress(FileDoesNotExist), master.view(user) as context:
        checks.existing(context, path, bits=READ)


class SyncTasks:
    """The syncs of this master, by id from 0."""

    def __init__(self, metadata: Metadata) -> None:
        self._metadata = metadata
        self._tasks: OrderedDict[int, SyncTask] = OrderedDict()
        self._next_id = 0

    def start(self, path: str, descendants: Descendants, user: str | None = None) -> SyncTask:
        """Start a sync, or return the one that is running for the same path, depth and user.

        Raises:   ResourceExhausted: too many are running.
        """
        running = [task for task in self._tasks.values() if task.state is State.RUNNING]
        wanted = (path, descendants, user)
        same = next((task for task in running if (task.path, task.descendants, task.user) == wanted), None)
        if same is not None:
            return same
        if len(running) >= RUNNING_MAX:
            raise ResourceExhausted(f"{len(running)} metadata syncs are running. Wait for one, or cancel it.")
        ended = [task.id for task in self._tasks.values() if task.state is not State.RUNNING]
        for task_id in ended[: max(0, len(ended) - ENDED_MAX + 1)]:
            del self._tasks[task_id]
        task = SyncTask(self._next_id, path, descendants, time.monotonic(), user=user)
        self._next_id += 1
        self._tasks[task.id] = task
        task.runner = self._metadata.revalidation.start(self._run(task), f"sync-{task.id}")
        return task

    async def _run(self, task: SyncTask) -> None:
        wanted = Wanted(interval_ms=0, saw=task.saw)
        try:
            await self._metadata.path_sync.sync(task.path, wanted, task.descendants)
            task.problem = wanted.unanswered[0] if wanted.unanswered else ""
            task.state = State.FAILED if task.problem else State.SUCCEEDED
        except asyncio.CancelledError:
            task.state = State.CANCELED
        except AlluxioError as error:
            task.state, task.problem = State.FAILED, str(error)
        finally:
            task.ended_s = time.monotonic()
            log.info("Metadata sync %d of %s: %s %s", task.id, task.path, task.state.value, task.problem)

    def __contains__(self, task_id: int) -> bool:
        return task_id in self._tasks

    def get(self, task_id: int) -> SyncTask:
        """Return a sync. NotFound: there is none with this id, or it ended long ago."""
        if task_id not in self._tasks:
            raise NotFound(f"Task group id {task_id} not found")
        return self._tasks[task_id]

    def cancel(self, task_id: int) -> bool:
        """Cancel a sync; return whether it was running. Raises NotFound like `get`."""
        task = self.get(task_id)
        if task.state is not State.RUNNING or task.runner is None:
            return False
        task.state, task.ended_s = State.CANCELED, time.monotonic()  # it may not have begun yet
        return task.runner.cancel()
