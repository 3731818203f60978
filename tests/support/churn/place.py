"""One directory whose few files are changed and read by several clients at once, and what may be in it.

The work comes in rounds. In each, some quick operations run one after another while slow ones, which have a file open,
go on beside them; then every file is read, and one order of all calls must explain what they returned.
"""

from __future__ import annotations

import asyncio
import contextlib
import random
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import NamedTuple

from pyalluxio.client import AsyncFileSystem
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.errors import AlluxioError, FileIncomplete, NotFound, OutOfRange, Status
from tests.support.churn import model
from tests.support.churn.content import UNIT, version_of
from tests.support.churn.log import Log
from tests.support.churn.model import Call, Effect, Impossible, State
from tests.support.waiting import pace

BLOCK_SIZE = 10_000
LENGTH_MAX = 45_000
FOLDERS = ("a", "b")
NAMES = ("x", "y")
# Servers are killed and restarted while a file is read, on a machine that does other work as well.
ANSWER_S = 120.0
ROUND_S = 240.0
RETRY_S = 0.1
QUICK_MAX = 4
OUTSIDE_SHARE = 0.25

# The server or storage may be away; what the call did is unknown. As in 2.9, UNKNOWN is what a failing storage gives.
INTERRUPTED = frozenset(
    {Status.UNAVAILABLE, Status.CANCELLED, Status.DEADLINE_EXCEEDED, Status.RESOURCE_EXHAUSTED, Status.UNKNOWN}
)
# Another call was faster, and this one changed nothing.
REFUSED = frozenset({Status.ALREADY_EXISTS, Status.FAILED_PRECONDITION, Status.INVALID_ARGUMENT, Status.OUT_OF_RANGE})


class WrongAnswer(AssertionError):
    """An error that no fault and no other client explains."""


class Unanswered(AssertionError):
    """A call did not end for so long, although every server had been restarted."""


@dataclass(slots=True)
class Version:
    """What a version was written as. `may_be_stored`: it was only in the cluster, and is to be persisted by now."""

    length: int
    write_type: str
    may_be_stored: bool = False

    @property
    def fates(self) -> tuple[bool, ...]:
        """Whether it stays (True) when its directory disappears from the under storage; both, if that is open."""
        if self.write_type in ("THROUGH", "CACHE_THROUGH"):
            return (False,)
        return (True, False) if self.may_be_stored or self.write_type == "ASYNC_THROUGH" else (True,)


class Break:
    """Lets all directories rest at the same time, between two rounds."""

    def __init__(self) -> None:
        self._busy = 0
        self._is_break = False
        self._changed = asyncio.Condition()

    @contextlib.asynccontextmanager
    async def round(self) -> AsyncIterator[None]:
        async with self._changed:
            await self._changed.wait_for(lambda: not self._is_break)
            self._busy += 1
        try:
            yield
        finally:
            async with self._changed:
                self._busy -= 1
                self._changed.notify_all()

    @contextlib.asynccontextmanager
    async def rest(self) -> AsyncIterator[None]:
        async with self._changed:
            self._is_break = True
            await self._changed.wait_for(lambda: not self._busy)
        try:
            yield
        finally:
            async with self._changed:
                self._is_break = False
                self._changed.notify_all()


class Turns:
    """Lets slow operations go on when a number of quick ones has ended."""

    def __init__(self, quick: int) -> None:
        self.quick = quick
        self._ended = 0
        self._changed = asyncio.Condition()

    async def end(self) -> None:
        async with self._changed:
            self._ended += 1
            self._changed.notify_all()

    async def after(self, count: int) -> None:
        async with self._changed:
            await self._changed.wait_for(lambda: self._ended >= count)


@dataclass(slots=True)
class Place:
    """A directory `root`, which is `ufs` in the under storage.

    clients   work in it, and differ in how they reach blocks
    storage   held while the under storage is changed from outside, or is away
    """

    root: str
    ufs: Path
    clients: Sequence[AsyncFileSystem]
    rng: random.Random
    log: Log
    storage: asyncio.Lock
    pauses: Break
    versions: dict[int, Version] = field(default_factory=dict)
    lengths: dict[int, int] = field(default_factory=dict)  # of the same versions
    states: set[State] = field(default_factory=lambda: {frozenset()})
    calls: list[Call] = field(default_factory=list)
    turns: Turns = field(default_factory=lambda: Turns(0))
    rounds: int = 0
    unfinished: set[str] = field(default_factory=set)  # files that a writer left behind while no master was there
    gone: list[Call] = field(default_factory=list)  # reads of files that were there when they were opened
    changes: list[Call] = field(default_factory=list)
    # The errors of this round that only a fault explains: call, status and message.
    interruptions: list[tuple[str, str, str]] = field(default_factory=list)
    # The calls of this round that only one worker could finish, since it has bytes that are not stored.
    bound: list[Call] = field(default_factory=list)
    present: set[tuple[str, int]] = field(default_factory=set)  # versions that are there or written in this round

    @property
    def folders(self) -> list[str]:
        return [f"{self.root}/{folder}" for folder in FOLDERS]

    @property
    def files(self) -> list[str]:
        return [f"{folder}/{name}" for folder in self.folders for name in NAMES]

    def client(self) -> AsyncFileSystem:
        return self.rng.choice(self.clients)

    def some_file(self) -> str:
        """Return the path of a file that is there, as far as can be known while others change it."""
        return self.rng.choice(sorted({path for path, _ in self.present}) or self.files)

    def new_version(self, path: str, write_type: str) -> int:
        """Return the number of a version that is about to be written to a path."""
        number = self.log.new_number()
        self.lengths[number] = self.rng.randint(UNIT, LENGTH_MAX)
        self.versions[number] = Version(self.lengths[number], write_type)
        self.present.add((path, number))
        return number

    def stored(self, path: str) -> Path:
        """Return where a path is in the under storage."""
        return self.ufs / path[len(self.root) + 1 :]

    # --- rounds -----------------------------------------------------------------------------------------------------

    async def run(self, stop: asyncio.Event, mix: Mix) -> None:
        """Work in rounds until `stop` is set. AssertionError: something is wrong with a file; the log says how."""
        while not stop.is_set():
            await self.next_round(mix)

    async def next_round(self, mix: Mix) -> None:
        quick = self.rng.choices(mix.quick, k=self.rng.randint(1, QUICK_MAX))
        slow = self.rng.choices(mix.slow, k=self.rng.randint(0, 2)) if mix.slow else []
        if mix.outside and self.rng.random() < OUTSIDE_SHARE:
            quick, slow = [self.rng.choice(mix.outside)], [self.rng.choice(mix.readers)] * self.rng.randint(0, 2)
        async with self.pauses.round():
            try:
                async with asyncio.timeout(ROUND_S):
                    await self.round(quick, slow)
            except TimeoutError:
                raise Unanswered(f"{self.root}: a call has not ended for {ROUND_S:g} s") from None

    async def round(self, quick: Sequence[Operation], slow: Sequence[Operation]) -> None:
        self.turns = Turns(len(quick))
        self.calls, self.changes, self.gone, self.interruptions, self.bound = [], [], [], [], []
        self.present = {file for state in self.states for file in state}
        names = [operation.__name__ for operation in (*quick, *slow)]
        self.log.add(self.root, f"--- round {self.rounds}: {' '.join(names)}")

        async def one_after_another() -> None:
            for operation in quick:
                try:
                    await operation(self)
                finally:
                    await self.turns.end()

        await together(one_after_another(), *(operation(self) for operation in slow))
        await together(*(self.look(self.client(), path) for path in self.files))
        self.check_gone()
        try:
            self.states = model.following(self.states, self.calls)
        except Impossible as error:
            raise Impossible(f"{self.root}: no order of the calls of round {self.rounds} explains them.") from error
        self.rounds += 1

    def check_gone(self) -> None:
        """Raise WrongAnswer if an open file could not be read to its end, and no change at that time explains it."""
        for read in self.gone:
            if not any(call.began_ns < read.ended_ns and call.ended_ns > read.began_ns for call in self.changes):
                raise WrongAnswer(f"{read.what}: the file was there, and nothing has changed it")

    async def look(self, fs: AsyncFileSystem, path: str) -> None:
        """Read a file until there is an answer: its content, or that it does not exist."""
        end_s = time.monotonic() + ANSWER_S
        while not await self.read(fs, path):
            self.check_gone()
            if time.monotonic() > end_s:
                raise Unanswered(f"{path} could not be read for {ANSWER_S:g} s")
            await pace(RETRY_S)

    async def read(
        self,
        fs: AsyncFileSystem,
        path: str,
        read_type: str = "CACHE",
        *,
        pause: int = 0,
        rest_of: Callable[[AsyncFileReader], Awaitable[bytes]] = AsyncFileReader.read,
    ) -> bool:
        """Read a file and compare it; return whether there was an answer.

        pause     read the first half, and the rest when so many quick operations have ended
        rest_of   reads what is left of an open file
        """
        is_gone = False

        async def work() -> Effect:
            nonlocal is_gone
            self.unfinished.discard(path)
            try:
                opened = await fs.open_file(path, read_type=read_type)
            except FileIncomplete as error:
                self.unfinished.add(path)
                call.found = str(error)
                return model.holds(path, None)
            try:
                async with opened as file:
                    first = await file.read(file.length // 2) if pause else b""
                    await self.turns.after(pause)
                    data = first + await rest_of(file)
            except (NotFound, OutOfRange, FileIncomplete) as error:
                call.found = f"{type(error).__name__}: {error}"
                is_gone = True
                return model.nothing
            finally:
                call.is_bound = not opened.status.is_persisted
            version = version_of(data, self.lengths)
            call.found = f"version {version}"
            return model.holds(path, version)

        call = _Running(f"read {path} {read_type}" + (f", pause of {pause}" if pause else ""))
        is_answered = await self.call(call, work, model.nothing, absent=model.holds(path, None))
        if is_gone:
            self.gone.append(self.calls[-1])
        return is_answered and not is_gone

    async def change(
        self,
        what: str,
        effect: Effect,
        work: Callable[[], Awaitable[object]],
        absent: Effect,
        refused: Callable[[str], Effect] | None = None,
        is_bound: bool = False,
    ) -> None:
        """Make a call that has an effect.

        absent    the effect of the answer that there is nothing
        refused   returns the effect of a refusal with this message, if it can have one
        """

        async def made() -> Effect:
            await work()
            return effect

        await self.call(_Running(what, is_bound=is_bound), made, model.maybe(effect), absent, refused)
        self.changes.append(self.calls[-1])

    async def call(
        self,
        running: _Running,
        work: Callable[[], Awaitable[Effect]],
        interrupted: Effect,
        absent: Effect,
        refused: Callable[[str], Effect] | None = None,
    ) -> bool:
        """Make a call and keep it with its effect; return whether it was answered.

        Raises:   WrongAnswer.
        """
        began_ns = time.monotonic_ns()
        number = self.log.add(self.root, f"{running.what} ...")
        is_answered = True
        try:
            effect = await work()
        except AlluxioError as error:
            running.found = f"{type(error).__name__}: {error}"
            effect = absent
            if error.status in INTERRUPTED:
                effect, is_answered = interrupted, False
                self.interruptions.append((running.what, error.status.name, str(error)))
            elif error.status in REFUSED:
                effect = model.nothing if refused is None else refused(str(error))
                is_answered = False
            elif error.status is not Status.NOT_FOUND:
                raise WrongAnswer(f"{running.what}: {running.found}") from error
        except BaseException as error:
            running.found = f"{type(error).__name__}: {error}"
            raise
        finally:
            self.log.add(self.root, f"{running.what}: {running.found}", number)
        self.calls.append(Call(running.what, effect, began_ns, time.monotonic_ns()))
        self.bound += self.calls[-1:] * running.is_bound
        return is_answered


Operation = Callable[[Place], Awaitable[None]]


class Mix(NamedTuple):
    """Operations to choose from; one of `outside` goes with `readers` alone."""

    quick: Sequence[Operation]
    slow: Sequence[Operation]
    outside: Sequence[Operation]
    readers: Sequence[Operation]


@dataclass(slots=True)
class _Running:
    what: str
    found: str = "done"
    is_bound: bool = False


async def together(*works: Awaitable[None]) -> None:
    """Await all; the first error ends the others and is raised."""
    tasks = [asyncio.ensure_future(work) for work in works]
    try:
        await asyncio.gather(*tasks)
    finally:
        for task in tasks:
            task.cancel()
        for task in tasks:
            with contextlib.suppress(asyncio.CancelledError, AssertionError, AlluxioError):
                await task
