"""Calls `LookUp` of the workers that own blocks, for `namespace.first_reads`.

The master can always ask the bucket itself. So it waits only briefly, and then leaves that worker out for a while. A
worker that stalls is left even sooner, and only until it is fast again, as by any reader (`client/silent_workers.py`).
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable
from contextlib import AbstractContextManager, nullcontext
from typing import Any

from pyalluxio.client.file_info import WorkerInfo, worker_address
from pyalluxio.client.ownership import score
from pyalluxio.client.silent_workers import SilentWorkers
from pyalluxio.errors import AlluxioError, Unimplemented
from pyalluxio.master.blocks.worker_facts import Worker
from pyalluxio.retry import now_s
from pyalluxio.ufs import Ufs
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.wire.blocks.small_blocks import FIRST_READS
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen.first_read_pb2 import LookUpResponse
from pyalluxio.wire.methods import method

log = logging.getLogger(__name__)

WAIT_S = 1.0
FIRST_WAIT_S = 5.0  # for a mount that the worker has not opened yet
USUAL_FACTOR = 5  # a distant bucket gets so many times its usual latency, up to FIRST_WAIT_S
LEFT_OUT_S = 5.0

UfsOfMount = Callable[[int], Ufs]


class _Reader:
    """The master in the role of a client, for `SilentWorkers`. It has no user to report to."""

    def __init__(self, workers: Callable[[], list[Worker]]) -> None:
        self._workers = workers
        self.clock: Callable[[], float] = now_s
        self.moved = self

    @property
    def workers_known(self) -> list[WorkerInfo]:
        return [
            WorkerInfo(worker.id, worker_address(worker.address.message), "", worker.capacity_bytes, 0)
            for worker in self._workers()
            if worker.address.message is not None
        ]

    def hedged(self, *, has_won: bool) -> None:
        """Do nothing."""

    def report_wait(self, path: str, reason: str, waited_s: float, left_s: float) -> None:
        """Do nothing."""


class _Fetcher:
    """One run of one worker."""

    def __init__(self, worker: Worker, options: ChannelOptions, silent: SilentWorkers, ufs_of: UfsOfMount) -> None:
        self.run = worker.run
        self.address = message = worker.address.message
        self.channel = Channel(f"{message.containerHost or message.host}:{message.dataPort}", options)
        self._watched = worker_address(message)
        self._silent = silent
        self._ufs_of = ufs_of
        self._left_out_until_s = -math.inf
        self._usual_s: dict[int, float] = {}  # by mount

    @property
    def is_left_out(self) -> bool:
        return now_s() < self._left_out_until_s or self._silent.is_avoided(self._watched)

    def _watch(self, request: Any, wait_s: float) -> AbstractContextManager[object]:
        ufs = self._ufs_of(request.mountId)
        if isinstance(ufs, ObjectUfs) and not ufs.is_hedged:
            return nullcontext()
        return self._silent.leaving(request.ufsPath, self._watched, wait_s, request.mountId, is_cold=True)

    async def look_up(self, request: Any) -> Any:
        request.run = self.run
        began_s, usual_s = now_s(), self._usual_s.get(request.mountId)
        wait_s = FIRST_WAIT_S if usual_s is None else min(max(WAIT_S, USUAL_FACTOR * usual_s), FIRST_WAIT_S)
        try:
            async with asyncio.timeout(wait_s):
                with self._watch(request, wait_s):
                    reply = await self.channel.unary(method(FIRST_READS, "LookUp"), request, 2 * wait_s)
        except (AlluxioError, TimeoutError) as error:
            log.debug("%s has not looked up %s: %r", self.channel.address, request.ufsPath, error)
            ufs = self._ufs_of(request.mountId) if isinstance(error, TimeoutError) else None
            is_throttled = isinstance(ufs, ObjectUfs) and ufs.is_limited
            if not is_throttled and not self._silent.is_avoided(self._watched):
                self._left_out_until_s = math.inf if isinstance(error, Unimplemented) else now_s() + LEFT_OUT_S
                if usual_s is not None:
                    self._usual_s[request.mountId] = 0.9 * usual_s + 0.1 * wait_s
            return LookUpResponse(result=LookUpResponse.FAILED)
        self._usual_s[request.mountId] = 0.0 if usual_s is None else 0.9 * usual_s + 0.1 * (now_s() - began_s)
        return reply


class LookUpCalls:
    """Keeps one connection for each worker; `workers` returns those that clients choose from."""

    def __init__(self, workers: Callable[[], list[Worker]], options: ChannelOptions, ufs_of: UfsOfMount) -> None:
        self._workers = workers
        self._options = options
        self._silent = SilentWorkers(_Reader(workers), options, is_hedging=True)
        self._ufs_of = ufs_of
        self._fetchers: dict[int, _Fetcher] = {}  # by worker id
        self._closing: set[asyncio.Task[None]] = set()

    def owner_of(self, block_id: int) -> _Fetcher | None:
        """Return the owner of a block; None if there is none, or it is official, older, or has just failed."""
        workers = self._workers()

        def claim(worker: Worker) -> float:
            return score(block_id, worker.address.host, worker.address.rpc_port, worker.capacity_bytes)

        owner = max(workers, key=claim, default=None)
        if owner is None or owner.run <= 0 or owner.address.message is None:
            return None
        fetcher = self._fetchers.get(owner.id)
        if fetcher is None or fetcher.run != owner.run:
            self._forget_others({worker.id: worker.run for worker in workers})
            fetcher = self._fetchers[owner.id] = _Fetcher(owner, self._options, self._silent, self._ufs_of)
        return None if fetcher.is_left_out else fetcher

    def _forget_others(self, runs: dict[Any, int]) -> None:
        for worker_id in [each for each, fetcher in self._fetchers.items() if runs.get(each) != fetcher.run]:
            closing = asyncio.create_task(self._fetchers.pop(worker_id).channel.close())
            self._closing.add(closing)
            closing.add_done_callback(self._closing.discard)

    async def close(self) -> None:
        """End all connections."""
        self._forget_others({})
        await self._silent.close()
        await asyncio.gather(*self._closing, return_exceptions=True)
