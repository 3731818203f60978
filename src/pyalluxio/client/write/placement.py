"""Chooses the workers for one file, and remembers those that have failed it.

A block, or the stream to the under storage, is opened on the worker that the policy picks. If that one is dead, silent
or full, the next one is tried. When none is left, the writer waits in three cases, and then tries all of them again:

- A worker has run out of file descriptors. It is healthy otherwise, so the writer waits as long as for a master.
- No worker is registered, as after a restart of the whole cluster. That wait is as long, too.
- The workers may be restarting, as in a rolling upgrade or after a crash. That takes a few seconds, but a running job
  whose workers cannot be reached waits as long as for their registration.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Awaitable, Callable, Collection, Iterator
from contextlib import contextmanager
from functools import partial
from typing import TYPE_CHECKING, TypeVar

from pyalluxio.client.policy import LocalFirst, LocalUntilFull, PathOwner, Policy, worker_for_block
from pyalluxio.client.worker_groups import at_sites_of
from pyalluxio.client.write.room import Room
from pyalluxio.concurrency.retry import RESTARTING, TRANSIENT, Retry, RetryPolicy, is_retryable
from pyalluxio.errors import (
    AlluxioError,
    Status,
    StorageUnavailable,
    TooManyOpenFiles,
    Unreachable,
    reworded,
)

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import WorkerAddress
    from pyalluxio.client.settings import Settings

log = logging.getLogger(__name__)

T = TypeVar("T")

# Four attempts within about six seconds.
RESTARTS = RetryPolicy.counted(4, 2_000, 3_000)
# A silent worker may just be paused. So a writer that cannot start over waits for a second unanswered probe.
PATIENCE_S = 15.0


def _is_fault_of_worker(error: AlluxioError) -> bool:
    """Return whether another worker may do better. For a storage that is away, the leader has waited already."""
    return is_retryable(error, RESTARTING | TRANSIENT) and not isinstance(error, StorageUnavailable)


class Placement:
    """The workers of one file.

    failed          those that were found dead, silent or full, and those that the caller wants to avoid
    can_start_over  the caller writes the file again if a worker fails
    patience_s      otherwise, how long a step waits before it may leave a silent worker, and so fails the file
    """

    def __init__(
        self, context: Context, settings: Settings, path: str, policy: Policy, avoid: Collection[WorkerAddress]
    ) -> None:
        self.policy = PathOwner(path) if type(policy) in (LocalFirst, LocalUntilFull) else policy
        self._room = context.shared(Room) if type(policy) is LocalUntilFull else None
        self.failed = set(avoid)
        self.can_start_over = False
        self.patience_s = math.inf
        self._context = context
        self._settings = settings
        self._path = path
        self._avoided = frozenset(avoid)
        self._full: set[WorkerAddress] = set()  # unlike a failure of the storage or the network, that does not pass
        self._shortage: Retry | None = None  # the wait for descriptors or for dead workers, until a worker accepts

    async def prefer_room(self, size_bytes: int) -> None:
        """Let the following steps pass over the nearest workers if those would have to evict for so many bytes."""
        if self._room is not None:
            self.policy = PathOwner(self._path, await self._room.workers_with(size_bytes, self._settings.locality))

    def count_cached(self, size_bytes: int) -> None:
        """Note bytes that were sent to a cache."""
        if self._room is not None:
            self._room.written_bytes += size_bytes

    async def open(
        self,
        open_on: Callable[[WorkerAddress], Awaitable[T]],
        size_bytes: int,
        *,
        least_bytes: int | None = None,
        block_id: int | None = None,
        used: Collection[WorkerAddress] = (),
        is_needed: bool = True,
        survives_restart: bool = True,
        when_full: Callable[[WorkerAddress], Awaitable[T]] | None = None,
        timeout_s: float | None = None,
    ) -> T:
        """Return the result of `open_on` for the first worker on which it succeeds.

        size_bytes        the capacity that a worker needs
        least_bytes       the capacity that will do if no worker has that much
        used              workers that have a replica of this block already; their groups get no other
        is_needed         False if the file can do without this step, which then never waits
        survives_restart  False if waiting for a restart is useless, since that ends the file's other streams
        when_full         the last resort for a full worker, if no other one is left
        timeout_s         for how long the last worker may be silent; by default as for a write

        Raises:   the error of a worker, or Unavailable if none could be tried.
        """
        failure: AlluxioError | None = None
        full: WorkerAddress | None = None
        timeout_s = timeout_s or self._settings.write_timeout_s
        restarts: Retry | None = None
        registration: Retry | None = None
        can_take_over = partial(self._can_take_over, gets_another_round=survives_restart or not is_needed)
        while True:
            workers = await self._context.answering_workers(self.failed, self.policy, fresh=failure is not None)
            try:
                excluded = self.failed | at_sites_of(used, workers)
                address = worker_for_block(
                    workers, size_bytes, self._settings.locality, self.policy, excluded, block_id, least_bytes
                )
            except AlluxioError as none_left:
                if full is not None and when_full is not None:
                    self.failed.discard(full)
                    with self.step(full, timeout_s):
                        return await when_full(full)
                if is_needed and not workers:
                    registration = registration or self._context.master.retry()
                    if not await self._wait_for_registration(registration):
                        raise
                    self.forget_failures()
                    continue
                if failure is None:
                    raise
                restarts = restarts or Retry(RESTARTS)
                if not (is_needed and await self._wait(failure, restarts if survives_restart else None)):
                    # A worker knows only blocks, so its error does not name the file.
                    raise reworded(failure, f"Cannot write {self._path}: {failure}") from none_left
                self.forget_failures()
                continue
            try:
                with self._context.silent.waiting(self._path, address, timeout_s, can_take_over):
                    opened = await open_on(address)
            except AlluxioError as error:
                if not _is_fault_of_worker(error):
                    raise
                log.info("The worker at %s cannot take %s: %s", address, self._path, error)
                # Of the errors in one round, a lack of descriptors counts most: it is the one that will pass.
                if failure is None or self.failed <= self._avoided or not isinstance(failure, TooManyOpenFiles):
                    failure = error
                self._note_failure(address, error)
                if error.status is Status.RESOURCE_EXHAUSTED:
                    full = full or address
            else:
                self._shortage = None
                return opened

    async def _wait_for_registration(self, retry: Retry) -> bool:
        """Commands give up as early as if no master answered."""
        if retry.policy.unreachable_max_ms is None:
            self._context.report_wait(self._path, "none is registered", retry.elapsed_s(), retry.remaining_s())
        return await retry.wait(unreachable=True)

    async def _wait(self, failure: AlluxioError, restarts: Retry | None) -> bool:
        """Pause before all workers are tried again; return False at once if that cannot help."""
        if isinstance(failure, TooManyOpenFiles):
            if self._shortage is None:
                log.warning("%s waits for a worker that has too many open files: %s", self._path, failure)
                self._shortage = self._context.master.retry()
            return await self._shortage.wait(failure)
        if restarts is not None and self._is_outage(failure):
            if self._shortage is None:
                log.warning("%s waits for the workers, which may be restarting: %s", self._path, failure)
                self._shortage = self._context.master.retry()
            return await self._shortage.wait()
        if restarts is None or not self.may_recover(failure):
            return False
        log.warning("%s waits for the workers, which may be restarting: %s", self._path, failure)
        return await restarts.wait()

    def _is_outage(self, error: AlluxioError) -> bool:
        """Return whether a job has found a worker dead. The master lists such a one for minutes."""
        return self._context.master.patience is not None and self._is_unreachable(error)

    def _is_unreachable(self, error: AlluxioError) -> bool:
        return isinstance(error, Unreachable) and any(each.target == error.address for each in self.failed)

    def may_recover(self, error: AlluxioError) -> bool:
        """Return whether waiting may help against this error of a worker.

        For a restart, the other workers need not have failed: one that is about to stop leaves the master's list first.
        An only worker that has answered with an error is not restarting.
        """
        if isinstance(error, TooManyOpenFiles) or self._is_outage(error):
            return self._shortage is None  # otherwise this file has waited until its deadline
        context = self._context
        is_away = not context.workers_known or self._is_unreachable(error)
        return is_retryable(error, RESTARTING) and (is_away or context.has_seen_several_workers)

    def forget_failures(self) -> None:
        """Give all workers another chance, except those to avoid."""
        self.failed &= self._avoided
        self._full.clear()

    async def has_other_workers(self) -> bool:
        """Return whether there is a live worker that has not failed."""
        return any(worker.address not in self.failed for worker in await self._context.workers(fresh=True))

    def _note_failure(self, address: WorkerAddress, error: AlluxioError) -> None:
        self.failed.add(address)
        if error.status is Status.RESOURCE_EXHAUSTED:
            self._full.add(address)

    def _can_take_over(self, address: WorkerAddress, *, gets_another_round: bool = False) -> bool:
        """Return whether a worker that answers is better than a silent one. One that has failed needs another round."""
        return address not in (self._full if gets_another_round or self.can_start_over else self.failed)

    @contextmanager
    def step(
        self, address: WorkerAddress, timeout_s: float, *, may_leave: Callable[[], bool] = lambda: True
    ) -> Iterator[None]:
        """Watch a step on a worker that has a part of the file, and remember the worker if it fails.

        may_leave  whether the step may end with Unavailable if its worker is silent while another one answers
        """
        clock = self._context.clock
        patient_until_s = clock() + (0 if self.can_start_over or address in self.failed else self.patience_s)

        def can_take_over(other: WorkerAddress) -> bool:
            return may_leave() and clock() >= patient_until_s and self._can_take_over(other)

        try:
            with self._context.silent.waiting(self._path, address, timeout_s, can_take_over):
                yield
        except AlluxioError as error:
            if _is_fault_of_worker(error):
                self._note_failure(address, error)
            raise
