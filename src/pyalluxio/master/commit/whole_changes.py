"""Changes that are applied completely or not at all, although they take several steps and their leader may die.

    begin   the intent is in the journal                      one commit, shared with other changes
    steps   the under storage is changed, idempotently
    end     the operation's last entries, and the end of the intent, in one batch

Rule 1: an operation that changes a storage begins before its first step. One that only takes several batches begins in
        the first of them; one that is a single batch needs no intent.
Rule 2: an operation that fails ends its intent before the caller gets the error, in the batch of its answer or in one
        of its own. If even that cannot be journaled, the operation is completed later, under its lock, as in rule 3.
        So is one whose steps are done when the journal refuses its batch.
Rule 3: the next leader carries out again every intent that was not ended, before it serves clients. Those that take
        long, since the storage does, stay locked and continue while other calls are served. Impossible ones are ended
        and logged.
        A leader that keeps leading although a change was refused with NotLeader does so itself: it tried in vain to
        hand over the leadership. An intent whose steps are done is never ended because of that.
Rule 4: the lock outlives the intent, so that no two intents and no other write touch one path.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Generator
from contextvars import ContextVar
from typing import Any

from msgspec import Struct

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import (
    AlluxioError,
    Busy,
    DiskFull,
    NotLeader,
    StorageRefused,
    UfsAccessDenied,
    Unavailable,
    Unknown,
)
from pyalluxio.master.commit.confirmation import REFUSALS, Fence
from pyalluxio.master.commit.path_locks import PathLock, PathLocks
from pyalluxio.master.commit.pipeline import Batch, Pipeline
from pyalluxio.master.ops import intents
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.ops.intents import Intent
from pyalluxio.master.ops.ufs_steps import Interrupted, StalePlan

log = logging.getLogger(__name__)

# How long a leader waits to try again after its journal refused a change, for a full disk perhaps.
RETRY_S = 1.0
# After this many refusals by a storage the operation is given up.
ATTEMPTS_MAX = 30


# Set in the tasks that complete an earlier leader's changes: they may work before clients are served.
is_completing: ContextVar[bool] = ContextVar("is_completing", default=False)


class Whole:
    """One operation that is applied completely or not at all, from its intent to its end."""

    __slots__ = (
        "changes_storage",
        "inode_id",
        "intent",
        "is_carried_out",
        "is_resumed",
        "is_retried",
        "number",
        "on_failure",
    )

    def __init__(self, intent: Intent, number: int, inode_id: int | None = None) -> None:
        """inode_id  where the intent is in the journal already; None if it is not"""
        self.intent = intent
        self.number = number
        self.inode_id = inode_id
        self.changes_storage = False
        # The storage has been changed, and only the namespace has yet to follow.
        self.is_carried_out = False
        # Another task ends it.
        self.is_resumed = inode_id is not None
        # If the storage fails, another attempt follows.
        self.is_retried = False
        # Runs in the batch that gives the operation up.
        self.on_failure: Callable[[Batch], None] | None = None

    def begin(self, batch: Batch) -> None:
        """Record the intent."""
        batch.frees_space |= isinstance(self.intent.request, DeleteRequest)
        self.inode_id = intents.begin(batch.tx, batch.emit, self.intent, self.number)

    def is_begun(self, batch: Batch) -> bool:
        """Return whether the intent is recorded."""
        return self.inode_id is not None and intents.is_begun(batch.tx, self.inode_id, self.number)

    def end(self, batch: Batch) -> None:
        """Remove the intent, if there is one."""
        if self.inode_id is not None:
            batch.frees_space |= isinstance(self.intent.request, DeleteRequest)
            intents.end(batch.tx, batch.emit, self.inode_id, self.number)

    def give_up(self, batch: Batch) -> None:
        """End an operation that has failed."""
        if self.on_failure is not None and self.is_begun(batch):
            self.on_failure(batch)
        self.end(batch)

    def around(self, operation: Callable[[Batch], Any]) -> Callable[[Batch], Any]:
        """Return the operation with the end of the intent in its last batch, whether it succeeds or fails."""

        def run(batch: Batch) -> Any:
            try:
                result = operation(batch)
            except (StalePlan, Interrupted):
                raise  # it is planned again, under the same intent or another one
            except AlluxioError:
                self.give_up(batch)
                raise
            if isinstance(result, Generator):
                return self._in_chunks(result, batch)
            self.end(batch)
            return result

        return run

    def _in_chunks(self, chunks: Generator[None, Batch, Any], batch: Batch) -> Generator[None, Batch, Any]:
        try:
            next(chunks)
            while True:
                if self.inode_id is None:
                    self.begin(batch)
                batch = yield
                chunks.send(batch)
        except StopIteration as stop:
            self.end(batch)
            return stop.value
        except (StalePlan, Interrupted):
            raise
        except AlluxioError:
            self.give_up(batch)
            raise
        finally:
            chunks.close()


# The intent of an operation, in the journal already, and the lock on its paths.
Begun = tuple[Whole, PathLock]


class Change(Struct, frozen=True):
    """An operation under way: its lock, the leadership that it belongs to, and its intent if it has one."""

    lock: PathLock
    fence: Fence
    whole: Whole | None = None


class WholeChanges:
    """Begins, ends and settles intents on the leading master."""

    def __init__(
        self,
        pipeline: Pipeline,
        locks: PathLocks,
        carry_out: Callable[[Whole, PathLock], Awaitable[Any]],
        at_work: BackgroundTasks,
    ) -> None:
        """
        carry_out  runs the operation of an intent, under a lock that is held already
        at_work    tasks that are cancelled when the process ends
        """
        self._pipeline = pipeline
        self._locks = locks
        self._carry_out = carry_out
        self._at_work = at_work
        self._is_closed = False

    def close(self) -> None:
        """Begin no more changes: the process ends, and the next leader completes the unfinished ones."""
        self._is_closed = True

    async def begin(self, change: Change) -> None:
        """Return once the intent is in the journal: before the first step in a storage.

        Raises:   NotLeader; Busy; DiskFull: the change was not begun, or is completed later.
        """
        whole = change.whole
        if whole is None or whole.inode_id is not None:
            return
        whole.changes_storage = True
        change.fence.check()
        await self._pipeline.submit(whole.begin, (), change.lock)

    async def failed(self, change: Change, error: BaseException) -> None:
        """End the intent of an operation that ended with `error`, which the caller raises afterwards.

        Raises:   NotLeader: the next leader, or this one, may complete it, so `error` is not the last word.
        """
        whole, lock, fence = change.whole, change.lock, change.fence
        if whole is None or whole.inode_id is None or whole.is_resumed or self._is_closed:
            return
        if not fence.holds():
            return  # the intent in the journal is up to the next leadership, this member's or another one's
        needs_only_commit = (
            whole.is_carried_out
            and isinstance(error, Busy | DiskFull | Unavailable)
            and not isinstance(error, StalePlan)
        )
        if not (needs_only_commit or isinstance(error, asyncio.CancelledError | NotLeader | Interrupted)):
            try:
                await self._end(whole, lock, fence)
                return
            except NotLeader as refused:
                if fence.holds():
                    self._settle_later(whole, lock, fence, refused)
                raise
            except AlluxioError as refused:
                log.warning("%s failed and is to be completed later: %s", _described(whole), refused)
        self._settle_later(whole, lock, fence, error)

    def _settle_later(self, whole: Whole, lock: PathLock, fence: Fence, error: BaseException) -> None:
        lock.keep_for(self._at_work.start(self._settle(whole, lock, fence, error), "settle-intent"))

    async def _end(self, whole: Whole, lock: PathLock, fence: Fence) -> None:
        fence.check()
        await self._pipeline.submit(whole.give_up, (), lock)

    async def _settle(self, whole: Whole, lock: PathLock, fence: Fence, error: BaseException) -> None:
        """Complete an operation that has changed a storage, or was refused with NotLeader, which promises nothing.

        Other operations, given up between two chunks, are ended.

        error  the error that the caller receives
        """
        if whole.changes_storage or isinstance(error, NotLeader):
            await self._resume(whole, lock, fence)
        else:
            await self._forget(whole, lock, fence)

    async def finish(self, found: tuple[int, int, bytes]) -> None:
        """Complete an earlier leader's change: (inode id, number, recorded intent).

        To be run in a task of its own, before any call is served. It takes its lock in its first step.
        """
        is_completing.set(True)
        inode_id, number, value = found
        try:
            intent = intents.decode(value)
        except AlluxioError as error:
            log.warning("%s", error)
            fence = self._pipeline.fence()
            await self._journaled(fence, lambda batch: intents.end(batch.tx, batch.emit, inode_id, number), None)
            return
        async with self._locks.hold(intent.paths, None) as lock:
            await self._resume(Whole(intent, number, inode_id), lock, self._pipeline.fence())

    async def _resume(self, whole: Whole, lock: PathLock, fence: Fence) -> None:
        """Carry out an unfinished operation again; an impossible one is ended."""
        whole.is_resumed = True
        if not await self._journaled(fence, whole.is_begun, lock):
            return
        attempts = 0
        while True:
            try:
                fence.check()
                whole.is_retried = attempts + 1 < ATTEMPTS_MAX
                await self._carry_out(whole, lock)
                log.info("%s was left unfinished; it is completed now.", _described(whole))
                return
            except AlluxioError as error:
                if not fence.holds():
                    return
                is_passing = isinstance(error, REFUSALS)
                # Half of it may be done, so it also waits for credentials that are being renewed.
                if not is_passing and isinstance(error, (Unknown, Unavailable, UfsAccessDenied, StorageRefused)):
                    attempts += 1
                    is_passing = whole.is_retried
                if is_passing:
                    log.warning("%s is not completed yet, another attempt follows: %s", _described(whole), error)
                    await asyncio.sleep(RETRY_S)
                    continue
                log.warning("%s was left unfinished and cannot be completed: %s", _described(whole), error)
                await self._forget(whole, lock, fence)
                return
            except Exception:
                # A bug; tried at every start, it would keep the cluster down.
                log.exception("%s was left unfinished; completing it failed and is not tried again.", _described(whole))
                await self._forget(whole, lock, fence)
                return

    async def _forget(self, whole: Whole, lock: PathLock, fence: Fence) -> None:
        await self._journaled(fence, whole.give_up, lock)

    async def _journaled(self, fence: Fence, operation: Callable[[Batch], Any], lock: PathLock | None) -> Any:
        """Repeat an operation until the journal accepts it; None once the leadership is lost."""
        while fence.holds():
            try:
                return await self._pipeline.submit(operation, (), lock)
            except AlluxioError as error:
                if not fence.holds():
                    break
                log.warning("The journal accepts no changes now; retrying: %s", error)
            await asyncio.sleep(RETRY_S)
        return None


def _described(whole: Whole) -> str:
    request = whole.intent.request
    return f"{type(request).__name__.removesuffix('Request')} of {request.path}"
