"""Finds out whether a storage fails or refuses this worker, and takes the worker out of use if others are accepted.

Credentials come from each host's environment, so one worker may have old keys. A refusal is final for clients, since
they assume that every worker would get it. That one worker would thus fail its share of everyone's reads.

So after a refusal the worker *probes* the storage with the status of the mounted folder. If that is accepted, the
refusal was about one object, and stands. If not, it asks a few other workers to probe. If one of them is accepted, this
worker is *out of use* for the storage: it answers all that needs the storage with `WorkerOutOfUse`, at once. Clients of
every version then go to another worker, and the leader gives loads and persists to others. What it has cached is still
served. If none is accepted, every worker would get the refusal, and it stands, too.

Other failures only lead to a probe in the background: clients fail over from them anyway. A fault is reported to the
masters, and probed again until it has ended. A storage that works gets no probes.
"""

from __future__ import annotations

import asyncio
import logging
import socket
from contextvars import Context
from typing import Final, NamedTuple, Protocol

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.retry import RetryPolicy, now_s
from pyalluxio.concurrency.shielding import shield, wait_for_event
from pyalluxio.errors import AlluxioError, StorageRefused, UfsAccessDenied, WorkerOutOfUse
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.gen import problems_pb2 as pb

log = logging.getLogger(__name__)

# The answers of a storage that may depend on the credentials or the settings of one host.
REFUSED: Final = (UfsAccessDenied, StorageRefused)
PAUSES: Final = RetryPolicy.endless(1_000, 5_000).without_jitter()
# A failed request is followed by a probe after this time, unless another one has succeeded meanwhile.
SUSPICION_S: Final = 1.0
# For so long a probe's result answers further questions, so that denied objects do not double the requests.
RESULT_KEPT_S: Final = 1.0
# A refused request waits for the verdict at most this long.
VERDICT_WAIT_S: Final = 15.0
MOUNTS_MAX: Final = 1000
REASON_CHARACTERS_MAX: Final = 600


class _Failure(NamedTuple):
    """What is kept of an error. The error itself refers to the frames of its request, and so to its connection."""

    text: str
    is_refusal: bool

    @property
    def reason(self) -> str:
        return self.text.removesuffix(f" {StorageRefused.MARKS[0]}.")[:REASON_CHARACTERS_MAX]


_Result = tuple[_Failure | None, float]  # of a probe, and when it ended


class Storages(Protocol):
    """What this needs of the worker's mounts."""

    async def probe(self, mount_id: int) -> AlluxioError | None:
        """Return why a storage does not answer. Raises the errors of the master."""

    async def is_unmounted(self, mount_id: int) -> bool: ...


class Others(Protocol):
    """What this needs of the rest of the cluster."""

    async def is_any_accepted(self, mount_id: int) -> bool:
        """Return whether another worker's probe of a storage succeeds."""

    def report_soon(self) -> None:
        """Send a heartbeat to the masters, since the faults have changed."""


class _Watch:
    """One storage from a suspicion until a probe succeeds. `fault` is reported to the masters."""

    def __init__(self) -> None:
        self.fault: pb.StorageFault | None = None
        self.may_try_read = False
        self.is_urgent = asyncio.Event()  # a refused request waits
        self.has_verdict = asyncio.Event()  # of the next probe
        self.failed_s: float | None = now_s()  # when the latest request has failed; None if it has succeeded


class StorageChecks:
    """Those of one worker, in its main process; `close` it."""

    def __init__(self, storages: Storages, others: Others) -> None:
        self._storages = storages
        self._others = others
        self._watches: dict[int, _Watch] = {}
        self._probes: BoundedMap[int, asyncio.Task[_Result]] = BoundedMap(MOUNTS_MAX)
        self._tasks = BackgroundTasks(expected=AlluxioError)

    def faults(self) -> list[pb.StorageFault]:
        return [watch.fault for watch in self._watches.values() if watch.fault is not None]

    def require_in_use(self, mount_id: int) -> None:
        """Raise WorkerOutOfUse if other workers have to do what needs this storage."""
        watch = self._watches.get(mount_id)
        if watch is not None and watch.fault is not None and watch.fault.isOutOfUse:
            raise WorkerOutOfUse.of(socket.gethostname(), mount_id)

    def admit_read(self, mount_id: int) -> None:
        """Like `require_in_use`, but let one read through after each probe: the keys may only lack the right to list.

        If that read is refused, too, its reader goes to another worker. A write could not always do so.
        """
        if (watch := self._watches.get(mount_id)) is not None and watch.may_try_read:
            watch.may_try_read = False
        else:
            self.require_in_use(mount_id)

    def note_success(self, mount_id: int) -> None:
        if (watch := self._watches.get(mount_id)) is not None:
            watch.failed_s = None

    def note_failure(self, mount_id: int) -> None:
        """Probe a storage soon, unless another request succeeds first."""
        self._watch_of(mount_id).failed_s = now_s()

    async def judge_refusal(self, mount_id: int) -> None:
        """Return if a refusal that a request has just got is final. Raises WorkerOutOfUse: it is this worker's own."""
        watch = self._watch_of(mount_id)
        watch.failed_s = now_s()
        if watch.fault is None or not watch.fault.isRefusal:
            watch.is_urgent.set()
            await wait_for_event(watch.has_verdict, VERDICT_WAIT_S)
        self.require_in_use(mount_id)

    async def check(self, mount_id: int) -> str:
        """Probe a storage for another worker, or for a command that has just added it; return its fault, or "".

        An earlier success does not count: the storage may have begun to refuse all workers since.
        """
        asked_s = now_s()
        error, ended_s = await self._probe(mount_id)
        if error is None and ended_s < asked_s:
            self._probes.pop(mount_id, None)
            error, _ = await self._probe(mount_id)
        if error is None:
            self._probes.pop(mount_id, None)  # else a refusal in the next second would count as final
            return ""
        if (watch := self._watch_of(mount_id)).fault is None:
            watch.is_urgent.set()
        return error.reason

    async def close(self) -> None:
        await self._tasks.close()

    def _watch_of(self, mount_id: int) -> _Watch:
        if (watch := self._watches.get(mount_id)) is None:
            watch = _Watch()
            if len(self._watches) < MOUNTS_MAX:
                self._watches[mount_id] = watch
                self._tasks.start(self._follow(mount_id, watch), "watch-storage", Context())
            else:
                watch.has_verdict.set()
        return watch

    async def _follow(self, mount_id: int, watch: _Watch) -> None:
        """Probe a storage until it answers a probe or another request: keys may only lack the right to list."""
        try:
            await wait_for_event(watch.is_urgent, SUSPICION_S)
            failure_count = 0
            while watch.failed_s is not None or watch.is_urgent.is_set():
                try:
                    error, ended_s = await self._probe(mount_id)
                    if error is not None:
                        failure_count += 1
                        await self._record(mount_id, watch, error, failure_count)
                    elif watch.fault is not None or ended_s >= (watch.failed_s or ended_s):
                        return  # else the result is older than the failure, and another probe follows
                except AlluxioError as unknown:
                    log.debug("Mount %d cannot be probed now: %s", mount_id, unknown)
                watch.is_urgent.clear()
                judged, watch.has_verdict = watch.has_verdict, asyncio.Event()
                judged.set()
                await wait_for_event(watch.is_urgent, PAUSES.pause_s(max(1, failure_count)))
                if await self._storages.is_unmounted(mount_id):
                    return
        finally:
            del self._watches[mount_id]
            watch.has_verdict.set()
            if watch.fault is not None:
                log.info("The fault of mount %d has ended.", mount_id)
                self._others.report_soon()

    async def _record(self, mount_id: int, watch: _Watch, error: _Failure, failure_count: int) -> None:
        """A single failure other than a refusal may be chance, so it is not reported yet."""
        is_refusal = error.is_refusal
        if not is_refusal and failure_count == 1:
            return
        is_out = is_refusal and await self._others.is_any_accepted(mount_id)
        before, watch.may_try_read = watch.fault, is_out
        watch.fault = pb.StorageFault(mountId=mount_id, reason=error.reason, isRefusal=is_refusal, isOutOfUse=is_out)
        if before is None or before.isOutOfUse != is_out:
            result = "is left to other workers, which it accepts" if is_out else "cannot be used"
            log.warning("The under storage of mount %d %s: %s", mount_id, result, error.text)
            self._others.report_soon()

    async def _probe(self, mount_id: int) -> _Result:
        """Return the result of a probe that is under way or has just ended, or else of a new one."""

        async def probe() -> _Result:
            error = await self._storages.probe(mount_id)
            return None if error is None else _Failure(str(error), isinstance(error, REFUSED)), now_s()

        task = self._probes.get(mount_id)
        if task is None or (task.done() and not _is_recent(task)):
            task = self._probes[mount_id] = self._tasks.start(probe(), "probe-storage", Context())
        return await shield(task)


def _is_recent(probe: asyncio.Task[_Result]) -> bool:
    return not probe.cancelled() and probe.exception() is None and now_s() - probe.result()[1] < RESULT_KEPT_S
