"""Simulated processes, and the event loop that runs them all.

Every callback of the loop is a step, and belongs to the process that scheduled it: `CURRENT` is a context variable, so
tasks and timers inherit it. Steps of a killed process never run. So it stops between any two steps, and none of its
`finally` blocks gets a chance to clean up, as after SIGKILL.
"""

from __future__ import annotations

import asyncio
import contextvars
import itertools
import random
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any
from weakref import ref

from tests.sim.loop import Step, VirtualLoop

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

CURRENT: contextvars.ContextVar[Process | None] = contextvars.ContextVar("process", default=None)
CANCELLATIONS_MAX = 50


class Process:
    """One life of a client, worker or master. `name` is its end of the network, and stays the same after a restart."""

    def __init__(self, cluster: Cluster, name: str, host: str) -> None:
        self.cluster = cluster
        self.name = name
        self.host = host
        self.is_alive = True
        self.rng = random.Random(cluster.rng.getrandbits(64))
        self.tasks: dict[asyncio.Future[Any], None] = {}
        self.files: dict[int, tuple[int, str]] = {}  # by simulated descriptor: the real one, and the path
        self.postponed: list[Step] | None = None  # while it is paused
        self.has_free_descriptors = True
        self._context = contextvars.Context()
        self._context.run(CURRENT.set, self)
        cluster.processes.append(self)

    def call(self, function: Callable[..., Any], *arguments: Any) -> Any:
        """Call a function now, as this process."""
        return self._context.copy().run(function, *arguments)

    def later(self, delay_s: float, function: Callable[..., object], *arguments: Any) -> None:
        """Call a function after a delay, unless this process is killed first."""
        self.cluster.loop.call_later(delay_s, function, *arguments, context=self._context.copy())

    def spawn(self, work: Coroutine[Any, Any, Any]) -> asyncio.Task[Any]:
        return self.call(self.cluster.loop.create_task, work)

    def thread_delay_s(self) -> float:
        """Return how long a call on another thread takes: mostly less than a message, and sometimes much more."""
        return self.rng.random() * (0.03 if self.rng.random() < 0.03 else 0.0005)

    def pause(self, seconds: float) -> None:
        """Stop the process for a time, as SIGSTOP does; its connections stay open."""
        if self.postponed is None:
            self.postponed = []
            self.cluster.trace(self.name, f"is paused for {seconds:.2f} s")
            self.cluster.after(seconds, self._continue)

    def _continue(self) -> None:
        postponed, self.postponed = self.postponed or [], None
        self.cluster.loop.ready.extend(postponed)

    def kill(self) -> None:
        """End the process; the kernel closes its files and connections."""
        self.is_alive = False
        self.cluster.disks.close_files(self)
        for socket in self.cluster.sockets.of(self):
            socket.close()


def current() -> Process:
    process = CURRENT.get()
    assert process is not None, "the product only runs in simulated processes"
    return process


class _Future(asyncio.Future[Any]):
    """Hashed by a serial number instead of its address, so that a set of futures has the same order in every run."""

    def __init__(self, loop: ClusterLoop) -> None:
        self._serial = next(loop.serials)
        super().__init__(loop=loop)

    def __hash__(self) -> int:
        return self._serial


class _Task(asyncio.Task[Any]):
    """Hashed like `_Future`."""

    def __init__(self, loop: ClusterLoop, work: Any, **options: Any) -> None:
        self._serial = next(loop.serials)
        super().__init__(work, loop=loop, **options)

    def __hash__(self) -> int:
        return self._serial


class ClusterLoop(VirtualLoop):
    """Skips the steps of killed processes, and calls `after_step` after all others."""

    def __init__(self, after_step: Callable[[], None]) -> None:
        super().__init__()
        self.serials = itertools.count(1)
        self.step_count = 0
        self.is_over = False
        self._after_step = after_step
        self._skipped: list[tuple[Callable[..., object], tuple[Any, ...], contextvars.Context]] = []
        self._tasks: list[ref[_Task]] = []  # `asyncio.all_tasks` would also visit those of earlier runs
        self.set_task_factory(self._new_task)

    def create_future(self) -> asyncio.Future[Any]:
        return _Future(self)

    def _new_task(self, loop: Any, work: Any, **options: Any) -> asyncio.Task[Any]:
        if (context := options.get("context")) is not None and CURRENT not in context:
            context.run(CURRENT.set, CURRENT.get())  # a task with an empty context still belongs to its process
        task = _Task(self, work, **options)
        self._tasks.append(ref(task))
        if (process := CURRENT.get()) is not None:
            # This reference also keeps the garbage collector from running the `finally` blocks of a killed process.
            process.tasks[task] = None
            task.add_done_callback(process.tasks.pop)
        return task

    call_soon_threadsafe = VirtualLoop.call_soon

    def take(self, step: Step) -> None:
        """A step may still be cancelled while its process is paused."""
        process = step.context.get(CURRENT)
        if self.is_over:
            super().take(step)
        elif process is not None and process.postponed is not None:
            process.postponed.append(step)
        elif process is None or process.is_alive:
            self.step_count += 1
            step.context.run(step.callback, *step.arguments)
            step.context.run(self._after_step)
        else:
            self._skipped.append((step.callback, step.arguments, step.context.copy()))

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        done = self.create_future()

        def run() -> None:
            if done.cancelled():
                return
            try:
                done.set_result(func(*args))
            except Exception as error:
                done.set_exception(error)

        self.call_later(current().thread_delay_s(), run)
        return done

    def end_all_tasks(self) -> None:
        """After a run, let every task end, also those of killed processes."""
        self.is_over = True
        for callback, args, context in self._skipped:
            self.call_soon(callback, *args, context=context)
        self._skipped.clear()
        for _ in range(CANCELLATIONS_MAX):
            tasks = [task for each in self._tasks if (task := each()) is not None and not task.done()]
            if not tasks:
                return
            for task in tasks:
                task.cancel()
            self.run_until_complete(asyncio.sleep(0.05))
