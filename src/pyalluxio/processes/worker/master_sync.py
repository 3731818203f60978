"""Puts together the parts of a worker that report to the masters and follow them; see `worker/masters`."""

from __future__ import annotations

import asyncio
import gc
from collections.abc import Awaitable, Callable, Coroutine
from contextlib import AsyncExitStack, suppress
from functools import partial
from typing import Any

from pyalluxio.client.admin.block_fetches import BlockFetches
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import RPC_ADDRESSES_FILE, master_rpc_addresses, masters_in, split, worker_host
from pyalluxio.errors import AlluxioError
from pyalluxio.processes.host_watch import HostWatch
from pyalluxio.processes.worker.disks import Disks
from pyalluxio.processes.worker.host_report import OtherWorkers, host_report
from pyalluxio.schemes import scheme_of
from pyalluxio.ufs.registry import load_libraries
from pyalluxio.wire.auth.tls import Tls
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.gen.problems_pb2 import HostReport
from pyalluxio.wire.properties import properties_of
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.masters.block_lengths import LengthCheck
from pyalluxio.worker.masters.heartbeat import ReportSettings
from pyalluxio.worker.masters.lowered_quota import settle
from pyalluxio.worker.masters.master_link import MasterLink
from pyalluxio.worker.masters.peers import Peers
from pyalluxio.worker.masters.pins import PinList
from pyalluxio.worker.masters.reporting import Reporting
from pyalluxio.worker.masters.shares import ShareSync
from pyalluxio.worker.masters.spare_replicas import SpareReplicas
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.objects.own_files import OwnFiles
from pyalluxio.worker.ufs.fetched_attributes import FetchedAttributes
from pyalluxio.worker.ufs.ufs_mounts import MASTER_TIMEOUT_S, UfsMounts

KEEP_TIMEOUT_S = 10.0
REPORT_TIMEOUT_S = 15.0


class MasterSync:
    """Keeps a worker in step with the masters: reports, pins, quotas, lengths of blocks, leases, mounts and peers."""

    def __init__(
        self,
        conf: Configuration,
        link: MasterLink,
        options: ChannelOptions,
        disks: Disks,
        metrics: WorkerMetrics,
        renewals: Renewals,
        tls: Tls | None,
        on_exit: AsyncExitStack,
    ) -> None:
        self._conf = conf
        self._disks = disks
        self.link = link
        self.renewals = renewals
        self.files = files = OwnFiles(renewals.catalog, link)
        # The address holds the RPC port, which is known once the server listens; the server needs the reporter.
        self.address = common_pb2.WorkerNetAddress()
        self.reporting = Reporting(
            link,
            disks.blocks,
            metrics,
            self.address,
            _report_settings(conf, holds_leases=renewals.shared is not None),
            lambda: properties_of(conf, "WORKER"),
            identity=disks.identity,
            masters=_reported_masters(conf),
            listed=partial(masters_in, conf.text(RPC_ADDRESSES_FILE)) if conf.is_set(RPC_ADDRESSES_FILE) else None,
            options=options,
            same_master=partial(_same_master, conf),
            host_report=self._host_report,
        )
        on_exit.push_async_callback(self.reporting.close)
        self.peers = Peers(link, self.worker_id, channel_options(conf, streaming=True))
        on_exit.push_async_callback(self.peers.close)
        self.mounts = UfsMounts(link.mount_info, conf, link.take_allowance, OtherWorkers(self.peers, self.reporting))
        on_exit.push_async_callback(self.mounts.close)
        assert self.mounts.checks is not None, "it has got the other workers"
        self.storage_checks, self._host = self.mounts.checks, HostWatch(tls=tls)
        self.spares = SpareReplicas(
            disks.blocks.store, self.peers, conf.size_bytes("alluxio.worker.block.hot.read.rate"), files.require_inode
        )
        self.attributes = FetchedAttributes(link.report_attributes, files.keep_attributes)
        self.pins = PinList(link, disks.blocks, timeout_s=periodic_timeout_s(conf, REPORT_TIMEOUT_S))
        self.shares = ShareSync(link, disks.blocks, self.worker_id, self.pins, files.path_of)
        self.lengths = LengthCheck(disks.blocks, files.length, files.lengths)

    def worker_id(self) -> int:
        return self.reporting.worker_id

    def _host_report(self) -> HostReport | None:
        return host_report(self._host, self.storage_checks.faults(), self.reporting.unreached_masters())

    async def catch_up(self, until_it_works: Callable[[Callable[[], Awaitable[None]], str], Awaitable[None]]) -> None:
        """Learn what must be known before the first call: a new block must not evict one that waits to be persisted."""
        await until_it_works(self.pins.refresh, "load the list of pinned files")
        await until_it_works(self.shares.refresh, "load the quotas")
        await until_it_works(self.lengths.look, "compare the lengths of blocks")
        await self._load_libraries()
        await settle(
            self._disks.blocks,
            self.link,
            lambda place: _is_place_of(place, self._disks.identity.worker_id, own_hosts(self._conf)),
            partial(_keep_elsewhere, BlockFetches(channel_options(self._conf), KEEP_TIMEOUT_S)),
        )

    async def _load_libraries(self) -> None:
        """Otherwise the first reader of each worker would wait for them, one worker after the other."""
        with suppress(AlluxioError):  # then that reader loads them
            self.mounts.schemes.update(map(scheme_of, await self.link.mounted_uris(MASTER_TIMEOUT_S)))
        await in_own_thread(load_libraries, self.mounts.schemes)
        gc.freeze()

    async def report_changes(self) -> None:
        await asyncio.gather(self.attributes.report(), self.reporting.report_changes())

    def loops(self) -> list[Coroutine[Any, Any, None]]:
        parts = self.reporting, self.pins, self.shares, self.spares, self.attributes, self.lengths, self.files
        return [
            *(part.run() for part in parts),
            self.lengths.run_found(),
            self.renewals.run(self.worker_id),
            self._host.run(),
        ]


async def _keep_elsewhere(fetches: BlockFetches, place: Any, block_id: int, length_bytes: int) -> None:
    """Have another worker keep its copy of a block, named as its own source: this one does not serve yet."""
    await fetches.copy(place.workerAddress, place.workerAddress, block_id, length_bytes)


def _is_place_of(place: Any, worker_id: int, hosts: set[str]) -> bool:
    """Return whether a `BlockLocation` is this worker; without an id, any location on its host matches."""
    return bool(place.workerId == worker_id if worker_id else place.workerAddress.host in hosts)


def own_hosts(conf: Configuration) -> set[str]:
    container = conf.text_or_none("alluxio.worker.container.hostname")
    return {worker_host(conf), *([container] if container else [])}


def _reported_masters(conf: Configuration) -> list[str]:
    """Return the masters to report to; none means only the leader."""
    return master_rpc_addresses(conf) if conf.boolean("alluxio.worker.register.to.all.masters") else []


def _same_master(conf: Configuration, one: str, other: str) -> bool:
    """Return whether two addresses are the same master under two names."""
    (host, port), (other_host, other_port) = split(one), split(other)
    return port == other_port and conf.machine.same_host(host, other_host)


def _report_settings(conf: Configuration, *, holds_leases: bool = False) -> ReportSettings:
    return ReportSettings(
        interval_s=conf.duration_ms("alluxio.worker.block.heartbeat.interval") / 1000,
        rpc_timeout_s=periodic_timeout_s(conf, REPORT_TIMEOUT_S),
        give_up_after_s=conf.duration_ms("alluxio.worker.block.heartbeat.timeout") / 1000,
        blocks_per_message_max=conf.integer("alluxio.worker.register.stream.batch.size"),
        register_deadline_s=conf.duration_ms("alluxio.worker.register.stream.deadline") / 1000,
        asks_for_lease=conf.boolean("alluxio.worker.register.lease.enabled"),
        holds_leases=holds_leases,
        follows_pace=not conf.is_set_by_user("alluxio.worker.block.heartbeat.interval"),
        build_version=conf.text("alluxio.version"),
    )


def periodic_timeout_s(conf: Configuration, own_s: float) -> float:
    """Return the timeout of a periodic call: as set by the user, else less than the five minutes of 2.9.

    A paused master holds a call until its deadline, while another one leads; repeating a call is harmless.
    """
    key = "alluxio.worker.master.periodical.rpc.timeout"
    return conf.duration_ms(key) / 1000 if conf.is_set_by_user(key) else own_s
