"""Runs several steps at once. The functions differ in what happens to the other steps when one fails."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from itertools import chain, islice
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


async def for_each(items: Iterable[_T], action: Callable[[_T], Awaitable[object]], at_once: int) -> None:
    """Await an action for each item, `at_once` at a time. There may be millions, since a few tasks share one iterator.

    As with `asyncio.gather`, a failure is raised immediately, and does not stop the other tasks.
    """
    rest = iter(items)
    first = list(islice(rest, at_once))
    waiting = chain(first, rest)

    async def work() -> None:
        for item in waiting:
            await action(item)

    await asyncio.gather(*(work() for _ in first))


async def finish_all(steps: Iterable[Awaitable[None]]) -> None:
    """Await all steps at the same time; the first error is raised after all have ended."""
    for result in await asyncio.gather(*steps, return_exceptions=True):
        if isinstance(result, BaseException):
            raise result
