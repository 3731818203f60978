"""Passes the files of a walk to a job, as fast as the workers process them."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Sequence
from contextlib import aclosing
from typing import Any, Protocol

from pyalluxio.errors import AlluxioError, NotLeader
from pyalluxio.master.jobs.scheduling.settled import Settled
from pyalluxio.master.jobs.walk import Step

log = logging.getLogger(__name__)

SLICE_S = 0.005


class Fed(Protocol):
    """The work of a job on files."""

    problem: str
    settled: Settled

    @property
    def has_room(self) -> bool: ...
    @property
    def is_pass_over(self) -> bool: ...
    def found(self, part: Any, /) -> None: ...
    def read_to_end(self) -> None: ...


async def feed(
    work: Fed,
    steps: AsyncGenerator[Step, None],
    unlisted: Callable[[str, str], Any],
    has_changes: asyncio.Event,
    wake: Callable[[], None],
    wanted: Callable[[Sequence[Any]], Iterable[Any]] = iter,
) -> None:
    """Pass all files to a job, and wait until each is done or given up.

    unlisted     returns the part for a directory that cannot be listed, from its path and the reason
    has_changes  is set whenever a piece of the job has ended
    wake         is called when there may be more to do
    wanted       chooses among the parts that were found

    Raises:   NotLeader: another master continues.
    """
    try:
        async with aclosing(steps):
            async for step in steps:
                async for part in _each(step.parts, wanted):
                    work.found(part)
                if step.problem:
                    work.found(unlisted(step.directory, step.problem))
                if step.cursor is not None:
                    work.settled.read(step.cursor.after, step.cursor.block)
                wake()
                while not work.has_room:
                    if work.problem:
                        return  # there will be no room
                    has_changes.clear()
                    await has_changes.wait()
        work.read_to_end()
        wake()
    except NotLeader:
        raise
    except AlluxioError as error:
        work.problem = str(error)
    while not work.is_pass_over:
        has_changes.clear()
        await has_changes.wait()


async def _each(parts: Sequence[Any], wanted: Callable[[Sequence[Any]], Iterable[Any]]) -> AsyncIterator[Any]:
    """Yield the wanted parts, and let other calls run in between: a pattern may need 50 ms for one name."""
    began_s = time.perf_counter()
    for each in parts:
        for part in wanted((each,)):
            yield part
        if time.perf_counter() - began_s > SLICE_S:
            await asyncio.sleep(0)
            began_s = time.perf_counter()


async def total(
    path: str,
    steps: AsyncGenerator[Step, None],
    size_of: Callable[[Any], tuple[int, int]],
    wanted: Callable[[Sequence[Any]], Iterable[Any]] = iter,
) -> tuple[int, int] | None:
    """Return how many files a walk finds, and their bytes; None if it fails.

    size_of  returns both for one part
    wanted   chooses among the parts that were found
    """
    file_count = size_bytes = 0
    try:
        async with aclosing(steps):
            async for step in steps:
                async for part in _each(step.parts, wanted):
                    count, length_bytes = size_of(part)
                    file_count += count
                    size_bytes += length_bytes
    except AlluxioError as error:
        log.info("The files below %s cannot be counted: %s", path, error)
        return None
    return file_count, size_bytes
