"""Restarts all workers without an interruption: one by one, each after its unique blocks are copied elsewhere.

A worker is taken out of service first, so that clients do not write there, and other workers hold copies of its blocks
during the restart. The restart puts it back into service; the next one follows when it is registered again, with its
blocks. The first worker that cannot be emptied, or does not recover, ends the work. The workers that divide a large
host restart together, and so are emptied together.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Protocol, Self, TypeVar

from pyalluxio.client.admin.workers import (
    DECOMMISSIONED,
    IN_SERVICE,
    SILENT_S,
    KnownWorker,
    WorkerAdministration,
    group_of,
    what_keeps,
)
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.client.masters.master_client import MasterClient
from pyalluxio.conf.addresses import master_rpc_addresses
from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.processes.hosts.host_files import Host

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

Result = TypeVar("Result")

POLL_S = 0.5


class Stopped(FailedPrecondition):
    """Not all workers were restarted; the text says which were, why it stopped, and how to continue."""


class Workers(Protocol):
    """The calls to the leading master; `LiveWorkers` makes them."""

    def list(self) -> Sequence[KnownWorker]:
        """Return all workers that the master knows."""

    def empty(self, group: Sequence[KnownWorker]) -> str:
        """Take workers out of service and wait until they are safe to stop; return the reason if not, else ""."""

    def enable(self, worker: KnownWorker) -> None:
        """Put a worker back into service."""


class LiveWorkers:
    """The workers of the cluster that a configuration names; to be closed by `with`."""

    def __init__(self, conf: Configuration, empty_timeout_s: float) -> None:
        """empty_timeout_s  how long a worker may take until its data is elsewhere, and no client uses it"""
        self._conf = conf
        self._empty_timeout_s = empty_timeout_s
        # One loop for all calls: gRPC's thread would keep using a closed one.
        self._runner = asyncio.Runner()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *error: object) -> None:
        self._runner.close()

    def list(self) -> Sequence[KnownWorker]:
        return self._runner.run(self._ask(lambda workers: workers.workers()))

    def empty(self, group: Sequence[KnownWorker]) -> str:
        interval_s = self._conf.duration_ms("alluxio.user.worker.list.refresh.interval") / 1000

        async def work(workers: WorkerAdministration) -> Sequence[KnownWorker]:
            for worker in group:
                await workers.remove(worker, disable=False)
            return await workers.until_idle(group, clients_ask_every_s=interval_s, timeout_s=self._empty_timeout_s)

        return "; ".join(what_keeps(one) for one in self._runner.run(self._ask(work)))

    def enable(self, worker: KnownWorker) -> None:
        self._runner.run(self._ask(lambda workers: workers.enable(worker)))

    async def _ask(self, work: Callable[[WorkerAdministration], Awaitable[Result]]) -> Result:
        client = MasterClient.of(self._conf, master_rpc_addresses(self._conf), channel_options(self._conf))
        try:
            return await work(WorkerAdministration(client))
        finally:
            await client.close()


@dataclass(frozen=True, slots=True)
class Member:
    """A worker that runs on a host of `conf/workers`; `address` is that of its RPC port."""

    host: Host
    address: str


@dataclass(slots=True)
class RollingRestart:
    """One rolling restart of all workers.

    restart    restarts the worker of a host and returns "" when its process serves, else the problem
    report     gets a sentence for each step
    timeout_s  how long a restarted worker may take until it is registered again
    """

    workers: Workers
    restart: Callable[[Host], str]
    report: Callable[[str], None]
    timeout_s: float
    clock: Callable[[], float] = time.monotonic
    sleep: Callable[[float], None] = time.sleep
    done: list[Member] = field(default_factory=list)
    left: list[Member] = field(default_factory=list)

    def run(self, members: Sequence[Member]) -> None:
        """Restart all of `members`; return when the last one is in service again.

        Raises:  Stopped: no other worker is in service, one is still needed after the timeout, or does not recover.
        """
        self.left = list(members)
        while self.left:
            member = self.left[0]
            known = {worker.rpc_address: worker for worker in self.workers.list()}
            worker = known.get(member.address)
            if worker is None:
                raise self._stopped(f"No master knows of the worker {member.address} of {member.host}.", member)
            if worker.state != IN_SERVICE and worker.state != DECOMMISSIONED:
                self.report(f"{member.host}: its worker is {worker.state.lower()} and is skipped")
                self.left.remove(member)
                continue
            # A silent one may be from a time when the host had more. A restart keeps its blocks anyway.
            heard = [each for each in known.values() if each.silent_s < SILENT_S]
            group = [each for each in group_of(worker, heard) if each.state in (IN_SERVICE, DECOMMISSIONED)]
            if not any(other.state == IN_SERVICE for other in known.values() if other not in group):
                raise self._stopped(
                    f"No other worker is in service that could replace that of {member.host}; `process restart "
                    "workers` restarts all with an interruption."
                )
            self.report(f"{member.host}: waiting until its worker is safe to stop")
            self._empty(member, group)
            self.report(f"{member.host}: restarting its worker")
            problem = self.restart(member.host)
            if problem:
                raise self._stopped(f"The worker of {member.host} did not restart: {problem}", member)
            self._wait_until_recovered(member)
            for other in group[1:]:  # if an operator has started them separately, they were not restarted
                self.workers.enable(other)
            self.left.remove(member)
            self.done.append(member)
            self.report(f"{member.host}: back in service ({len(self.done)} of {len(members)})")

    def _empty(self, member: Member, group: Sequence[KnownWorker]) -> None:
        try:
            why = self.workers.empty(group)
            if not why:
                return
        except AlluxioError as error:
            why = str(error)
        # It was not restarted, so it has to be put back into service here.
        for worker in group:
            self.workers.enable(worker)
        raise self._stopped(f"The worker of {member.host} is still needed and was put back into service: {why}")

    def _wait_until_recovered(self, member: Member) -> None:
        ends_s = self.clock() + self.timeout_s
        while True:
            state = next((one.state for one in self.workers.list() if one.rpc_address == member.address), "unknown")
            if state == IN_SERVICE:
                return
            if self.clock() >= ends_s:
                why = f"The worker of {member.host} runs, but the masters list it as {state.lower()}."
                raise self._stopped(why, member)
            self.sleep(POLL_S)

    def _stopped(self, why: str, failed: Member | None = None) -> Stopped:
        names = ", ".join(str(member.host) for member in self.done)
        rest = ", ".join(str(member.host) for member in self.left if member is not failed)
        first = f"`process start worker` on {failed.host}, then " if failed is not None else ""
        lines = [
            why,
            f"Restarted: {names or 'none'}. Not restarted: {rest or 'none'}.",
            f"To continue, fix this, {first}repeat the command; restarting a worker twice does no harm.",
        ]
        return Stopped("\n".join(lines))
