"""Runs several requests at once, and always waits for all of them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

_T = TypeVar("_T")


async def in_parallel(steps: Sequence[Callable[[], Awaitable[_T]]], at_once: int) -> list[_T]:
    """Return the results of the steps, in their order; `at_once` of them run at a time.

    After a failure no further step begins, and the running ones end before it is raised: a request in a thread cannot
    be stopped, and would otherwise change the store after its caller has cleaned up.
    """
    results: dict[int, _T] = {}
    failures: list[Exception] = []
    rest = iter(enumerate(steps))

    async def work() -> None:
        for position, step in rest:
            try:
                results[position] = await step()
            except Exception as error:
                failures.append(error)
            if failures:
                return

    await asyncio.gather(*(work() for _ in range(min(at_once, len(steps)))))
    if failures:
        raise failures[0]
    return [results[position] for position in range(len(steps))]
