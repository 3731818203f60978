"""Reads of files that keep changing, recorded for `tests.support.linearizability`.

A key is a directory `/h/<key>` with one folder, named d or e, in which the files x and y come and go. Every version of
a file has its own length, so a status tells which change it saw, and its content follows from that length.

A tree that changes all the time would get no lease, and prove nothing. So the writer of a key first waits until a
worker answers for the file, then changes it, and asks all workers again as soon as the change is acknowledged.
"""

from __future__ import annotations

import asyncio
import itertools
import random
import time
from collections import Counter
from collections.abc import Awaitable, Callable
from contextlib import suppress
from typing import Any, NamedTuple

from pyalluxio.client import AsyncFileSystem
from pyalluxio.errors import AlluxioError, Status
from pyalluxio.wire.blocks.read_frames import OPENS, PATH, REQUEST, WITH_STATUS
from pyalluxio.wire.client.channel import Channel
from tests.support import linearizability
from tests.support.linearizability import Call
from tests.support.waiting import pace, until_answered

ABSENT, DENIED = "absent", "denied"
REFUSALS = {Status.NOT_FOUND: ABSENT, Status.PERMISSION_DENIED: DENIED}
CHANGES = ("overwrite", "rename", "chmod", "delete", "rename folder", "chmod folder", "delete folder")
OTHER = {"d": "e", "e": "d", "x": "y", "y": "x"}
PAUSE_S = 0.03
LEASE_WAIT_S = 5.0
ANSWER_WAIT_S = 120.0
LINKS_BEFORE_PAUSE = 24


class Tree(NamedTuple):
    """The state of a key. A file is its length, 0 if it is absent; `private` is the name that others may not use."""

    folder: str = "d"
    x: int = 0
    y: int = 0
    private: str = ""

    def answer(self, folder: str, name: str) -> int | str:
        if folder != self.folder or not getattr(self, name):  # only secure mode hides which names a folder lacks
            return ABSENT
        return DENIED if self.private in (folder, name) else getattr(self, name)


def step(tree: Any, call: Call) -> Tree | None:
    """Return the state after a call. A key has one writer, so a change can name the state that it leaves."""
    if call.kind != "read":
        return Tree(*call.arguments)
    return tree if tree.answer(*call.arguments) == call.result else None


def content_of(length: int) -> bytes:
    return random.Random(length).randbytes(length)


class LeasedHistory:
    """The calls of all writers and readers; `workers` are channels of the readers' user.

    changes    how many of each kind followed an answer under a lease
    unasked    a paused worker: writers do not wait for its answers
    """

    def __init__(self, key_count: int, workers: list[Channel], rng: random.Random) -> None:
        self.trees = {f"k{number}": Tree() for number in range(key_count)}
        self.calls: list[Call] = []
        self.changes: Counter[str] = Counter()
        self.change_count = self.read_count = self.leased_read_count = 0
        self.unasked: Channel | None = None
        self.is_stopping = False
        self._failed_reads: list[Call] = []
        self._workers = workers
        self._rng = rng
        self._lengths = itertools.count(100)
        self._kinds = itertools.cycle(rng.sample(CHANGES, len(CHANGES)))

    def check(self) -> int:
        """Return the number of calls. Raises AssertionError: they are not linearizable, or a read failed by itself."""
        count = linearizability.check(self.calls, Tree(), step)
        changes = [call for call in self.calls if call.kind != "read"]
        for read in self._failed_reads:
            assert any(
                each.key == read.key and each.began_ns < (read.ended_ns or 0) and read.began_ns < (each.ended_ns or 0)
                for each in changes
            ), f"{read.key} did not change during {read}"
        return count

    # --- readers ----------------------------------------------------------------------------------------------------

    async def keep_reading(self, client: str, hits: Any, read: Callable[[str], Awaitable[bytes]]) -> None:
        """Read with a client, mostly in the folders that exist; `hits` are those of its context."""
        look_up, answers = hits.look_up, []

        async def watched(*arguments: Any) -> Any:
            answers.append(hit := await look_up(*arguments))
            return hit

        hits.look_up = watched
        while not self.is_stopping:
            key, tree = self._rng.choice(list(self.trees.items()))
            place = (tree.folder if self._rng.random() < 0.9 else OTHER[tree.folder], self._rng.choice("xy"))
            began_ns, calls = time.monotonic_ns(), self.calls
            answers.clear()
            try:
                content = await read("/".join(("/h", key, *place)))
                assert content == content_of(len(content)), f"{client} has read bytes that were never written"
                result: object = len(content)
                self.read_count += 1
                self.leased_read_count += any(answers)
            except AlluxioError as error:
                if (result := REFUSALS.get(error.status)) is None:  # such as a file that is replaced after its opening
                    result, calls = repr(error), self._failed_reads
            name = f"{client} (leased)" if any(answers) else client
            calls.append(Call(name, key, "read", place, result, began_ns, time.monotonic_ns()))
            await pace(PAUSE_S)

    async def _ask(self, worker: Channel, key: str, *place: str) -> bool:
        """Ask one worker for a path, and return whether it has answered. Unlike a client, wait for a paused one."""
        began_ns, path = time.monotonic_ns(), "/".join(("/h", key, *place)).encode()
        with suppress(AlluxioError):
            if link := await worker.read_link():
                try:
                    link.timeout_s = ANSWER_WAIT_S
                    await link.ask(REQUEST.pack(PATH, OPENS | WITH_STATUS, 0, len(path), 0, 0, 0) + path)
                    if await link.next_frame():
                        ended_ns = time.monotonic_ns()
                        self.calls.append(Call(worker.address, key, "read", place, link.file_bytes, began_ns, ended_ns))
                        return True
                finally:
                    link.release()
        return False

    async def prepare_pause(self, worker: Channel) -> None:
        """Open links in which questions can wait for a worker, so that it sees them first when it wakes."""
        self.unasked = worker
        links = []

        async def has_all() -> bool:  # a client opens none for some seconds after a slow or failed attempt
            while len(links) < LINKS_BEFORE_PAUSE and (link := await worker.read_link()):
                links.append(link)
            return len(links) == LINKS_BEFORE_PAUSE

        await until_answered(has_all, 90, "links to the worker")
        for link in links:
            link.release()

    # --- writers ----------------------------------------------------------------------------------------------------

    async def keep_changing(self, fs: AsyncFileSystem, key: str) -> None:
        """Be the writer of a key."""
        async with asyncio.TaskGroup() as questions:
            while not self.is_stopping:
                name = self._rng.choice("xy")
                if not getattr(self.trees[key], name):
                    await self._change(fs, key, "create", name)
                folder = self.trees[key].folder
                is_leased = await self._until_leased(questions, key, folder, name)
                await self._change(fs, key, kind := next(self._kinds), name)
                self.change_count += 1
                self.changes[kind] += is_leased
                await self._ask_all(questions, self._workers, key, folder, name + OTHER[name])
                if self.trees[key].private:
                    for _ in range(10):  # workers get the new status meanwhile, and must still refuse this user
                        await self._ask_all(questions, self._awake(), key, folder, name)
                    await self._change(fs, key, kind, name)

    def _awake(self) -> list[Channel]:
        return [worker for worker in self._workers if worker is not self.unasked]

    async def _ask_all(
        self, group: asyncio.TaskGroup, workers: list[Channel], key: str, folder: str, names: str
    ) -> bool:
        asked = [group.create_task(self._ask(worker, key, folder, name)) for name in names for worker in workers]
        await pace(PAUSE_S)
        done, _ = await asyncio.wait(asked, timeout=10 * PAUSE_S)
        return any(task.result() for task in done)

    async def _until_leased(self, group: asyncio.TaskGroup, key: str, folder: str, name: str) -> bool:
        """Wait for several answers, so that clients get theirs, too; return whether the last question had one."""
        deadline_s, answers_left = time.monotonic() + LEASE_WAIT_S, self._rng.randint(1, 20)
        while answers_left and time.monotonic() < deadline_s:
            answers_left -= await self._ask_all(group, self._awake(), key, folder, name)
        return not answers_left

    async def _change(self, fs: AsyncFileSystem, key: str, kind: str, name: str) -> None:
        tree, began_ns = self.trees[key], time.monotonic_ns()
        folder = f"/h/{key}/{tree.folder}"
        changed: dict[str, Any]
        match kind:
            case "create" | "overwrite":
                changed = {name: next(self._lengths)}
                await fs.write_bytes(f"{folder}/{name}", content_of(changed[name]), overwrite=True, recursive=True)
            case "rename":
                changed = {name: 0, OTHER[name]: getattr(tree, name)}
                move = fs.replace if getattr(tree, OTHER[name]) else fs.rename
                await move(f"{folder}/{name}", f"{folder}/{OTHER[name]}")
            case "chmod":
                changed = {"private": "" if tree.private else name}
                await fs.set_attribute(f"{folder}/{name}", mode=0o644 if tree.private else 0o600)
            case "delete":
                changed = {name: 0}
                await fs.delete(f"{folder}/{name}")
            case "rename folder":
                changed = {"folder": OTHER[tree.folder]}
                await fs.rename(folder, f"/h/{key}/{OTHER[tree.folder]}")
            case "chmod folder":
                changed = {"private": "" if tree.private else tree.folder}
                await fs.set_attribute(folder, mode=0o755 if tree.private else 0o700)
            case _:  # its files need not go at the same moment, so only one is left in it
                if getattr(tree, OTHER[name]):
                    await self._change(fs, key, "delete", OTHER[name])
                changed, began_ns = {"x": 0, "y": 0}, time.monotonic_ns()
                await fs.delete(folder, recursive=True)
        self.trees[key] = tree._replace(**changed)
        self.calls.append(Call("writer", key, kind, self.trees[key], "ok", began_ns, time.monotonic_ns()))
