"""Administration of the workers from outside: who there is, taking them out of service, waiting until they may stop."""

from __future__ import annotations

import asyncio
import json
import time
import urllib.request
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from pyalluxio.client.worker_groups import group_in
from pyalluxio.errors import NotFound
from pyalluxio.wire.gen import block_master_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.wire.releases import is_release

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient

SERVICE = "alluxio.grpc.block.BlockMasterClientService"

# What 2.9 calls the states that matter here.
IN_SERVICE, DECOMMISSIONED = "ACTIVE", "Decommissioned"

POLL_S = 1.0
# Streams come and go; one look between two of them does not make a worker idle.
IDLE_LOOKS = 2
SILENT_S = 15
PAGE_TIMEOUT_S = 3.0


@dataclass(frozen=True, slots=True)
class KnownWorker:
    """A worker as the leading master knows it.

    only_there      blocks that would be lost if it stopped now; None if it is in service or was not checked yet
    active_streams  that read or write there; None if it does not report them to its master
    silent_s        since the master last heard of it
    release         its version of pyalluxio; None for an official worker
    group           see `worker_groups.py`; "" if it is in none
    """

    worker_id: int
    host: str
    rpc_port: int
    web_port: int
    state: str
    only_there: int | None
    active_streams: int | None
    silent_s: int
    start_time_ms: int
    release: str | None = None
    group: str = ""

    @property
    def name(self) -> str:
        """The name by which 2.9's commands know it: host and web port."""
        return f"{self.host}:{self.web_port}"

    @property
    def rpc_address(self) -> str:
        return f"{self.host}:{self.rpc_port}"

    def has_name(self, name: str) -> bool:
        """Return whether `name` refers to this worker: its host, host and port of RPC or pages, or id."""
        ports = (self.rpc_port, self.web_port)
        return name in (self.host, str(self.worker_id), *(f"{self.host}:{port}" for port in ports))


class WorkerAdministration:
    """What an operator does with workers, through the leading master."""

    def __init__(self, client: MasterClient) -> None:
        self._client = client

    async def workers(self) -> list[KnownWorker]:
        """Return all workers that the leader knows, lost ones included."""
        request = pb.GetWorkerReportPOptions(workerRange=pb.WorkerRange.ALL)
        reply = await self._client.call(method(SERVICE, "GetWorkerReport"), request)
        return [_known(info) for info in reply.workerInfos]

    async def named(self, names: Sequence[str]) -> list[KnownWorker]:
        """Return the workers with these names, each once. The name of a host stands for its whole group.

        Raises:   NotFound: a name matches no worker, or several that are not one group.
        """
        workers = await self.workers()
        chosen: dict[str, KnownWorker] = {}
        for name in names:
            found = [worker for worker in workers if worker.has_name(name)]
            if len({worker.group or worker.name for worker in found}) != 1:
                whose = ", ".join(worker.name for worker in found or workers) or "none"
                why = f"Several workers are named {name}" if found else f"No worker is named {name}"
                raise NotFound(f"{why}. Name one by host and web port: {whose}.")
            chosen |= {worker.name: worker for worker in found}
        return list(chosen.values())

    async def remove(self, worker: KnownWorker, *, disable: bool) -> None:
        """Take a worker out of service: it gets no new blocks, and its only copies are copied elsewhere.

        disable  also after a restart, until `enable`
        """
        request = pb.DecommissionWorkerPOptions(
            workerHostname=worker.host, workerWebPort=worker.web_port, canRegisterAgain=not disable
        )
        await self._client.call(method(SERVICE, "DecommissionWorker"), request)

    async def enable(self, worker: KnownWorker) -> None:
        """Put a worker back into service."""
        request = pb.RemoveDisabledWorkerPOptions(workerHostname=worker.host, workerWebPort=worker.web_port)
        await self._client.call(method(SERVICE, "RemoveDisabledWorker"), request)

    async def until_idle(
        self,
        leaving: Sequence[KnownWorker],
        *,
        clients_ask_every_s: float,
        timeout_s: float,
        report: Callable[[KnownWorker], None] = lambda worker: None,
        clock: Callable[[], float] = time.monotonic,
    ) -> list[KnownWorker]:
        """Wait until workers out of service may be stopped; return those that may not after `timeout_s`, or are silent.

        clients_ask_every_s  so long after their removal, clients may still send new blocks there
        report               is called with a worker whenever the reason why it has to wait has changed
        """
        began_s = clock()
        waiting = {worker.name: worker for worker in leaving}
        quiet = dict.fromkeys(waiting, 0)
        while True:
            now = {worker.name: worker for worker in await self.workers()}
            for name, before in list(waiting.items()):
                worker = now.get(name)
                if worker is None:
                    continue
                if worker.active_streams is None:
                    worker = await _with_streams(worker)
                if (worker.only_there, worker.active_streams) != (before.only_there, before.active_streams):
                    report(worker)
                waiting[name] = worker
                is_idle = worker.only_there == 0 and not worker.active_streams
                quiet[name] = quiet[name] + 1 if is_idle else 0
                if quiet[name] >= IDLE_LOOKS and clock() - began_s >= clients_ask_every_s:
                    del waiting[name]
            is_over = clock() - began_s >= timeout_s
            if is_over or all(worker.silent_s >= SILENT_S for worker in waiting.values()):
                return list(waiting.values())
            await asyncio.sleep(POLL_S)


def group_of(worker: KnownWorker, workers: Sequence[KnownWorker]) -> list[KnownWorker]:
    """Return a worker, followed by those that divide its host with it and so stop with it, even if they are silent."""
    group = (other for other in workers if worker.group and (other.host, other.group) == (worker.host, worker.group))
    return [worker, *(other for other in group if other.name != worker.name)]


def what_keeps(worker: KnownWorker) -> str:
    """Return what keeps a worker from being stopped."""
    if worker.only_there is None:
        return f"Worker {worker.name}: the master is checking which blocks exist only there"
    if worker.only_there == 0 and worker.active_streams == 0:
        return f"Worker {worker.name}: all its blocks exist elsewhere, but clients may still write new ones there"
    streams = "an unknown number of streams" if worker.active_streams is None else f"{worker.active_streams} streams"
    return f"Worker {worker.name} has {worker.only_there} blocks that exist only there, and {streams}"


async def _with_streams(worker: KnownWorker) -> KnownWorker:
    """Return an official worker with the number of streams that its own page shows; unchanged if it does not answer."""

    def ask() -> int:
        url = f"http://{worker.host}:{worker.web_port}/api/v1/worker/operations"
        with urllib.request.urlopen(url, timeout=PAGE_TIMEOUT_S) as answer:
            page = json.load(answer)
        return int(page["operationCount"]) + int(page["rpcQueueLength"])

    try:
        streams = await asyncio.to_thread(ask)
    except (OSError, ValueError, KeyError, TypeError):
        return worker
    return replace(worker, active_streams=streams)


def _known(info: Any) -> KnownWorker:
    return KnownWorker(
        worker_id=info.id,
        host=info.address.host,
        rpc_port=info.address.rpcPort,
        web_port=info.address.webPort,
        state=info.state,
        only_there=info.onlyThere if info.HasField("onlyThere") else None,
        active_streams=info.activeStreams if info.HasField("activeStreams") else None,
        silent_s=info.lastContactSec,
        start_time_ms=info.startTimeMs,
        release=info.buildVersion.revision if is_release(info.buildVersion.revision) else None,
        group=group_in(info.address),
    )
