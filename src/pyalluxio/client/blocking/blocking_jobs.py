"""The jobs of a cluster for synchronous programs: `fs.jobs.copy(...)`, `fs.jobs.ended(number)`."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any, Concatenate, ParamSpec, TypeVar

from pyalluxio.client.admin.jobs import Jobs

P = ParamSpec("P")
R = TypeVar("R")


def _blocking(
    method: Callable[Concatenate[Jobs, P], Coroutine[Any, Any, R]],
) -> Callable[Concatenate[BlockingJobs, P], R]:
    """Return the blocking form of a method, with its name, signature and documentation."""

    def call(self: BlockingJobs, /, *args: P.args, **kwargs: P.kwargs) -> R:
        result: R = self._run(method(self._jobs, *args, **kwargs))
        return result

    call.__name__, call.__qualname__, call.__doc__ = method.__name__, f"BlockingJobs.{method.__name__}", method.__doc__
    call.__wrapped__ = method  # type: ignore[attr-defined]  # help() and editors show the signature
    return call


class BlockingJobs:
    """Jobs that copy, move and load files with the workers; `Jobs` describes the options and errors."""

    def __init__(self, jobs: Jobs, run: Callable[[Coroutine[Any, Any, Any]], Any]) -> None:
        """Take the jobs, and the function that runs a coroutine on their event loop."""
        self._jobs = jobs
        self._run = run

    copy = _blocking(Jobs.copy)
    move = _blocking(Jobs.move)
    load = _blocking(Jobs.load)
    persist = _blocking(Jobs.persist)
    free = _blocking(Jobs.free)
    sync = _blocking(Jobs.sync)
    all = _blocking(Jobs.all)
    job = _blocking(Jobs.job)
    outcome = _blocking(Jobs.outcome)
    ended = _blocking(Jobs.ended)
    cancel = _blocking(Jobs.cancel)
    leader = _blocking(Jobs.leader)
