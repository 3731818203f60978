"""The worker process: the start order of its parts, their connections, and the shutdown.

    web port open, with a page that shows the progress -> leader found, its configuration loaded -> blocks found on disk
    -> pin list -> RPC port open -> registered with the leader -> ready: reports to all masters, pin list, orders to
    persist, further processes on the same port

SIGTERM and SIGINT end it gracefully: no new calls, a few seconds for running ones, directories released. Blocks stay.
"""

from __future__ import annotations

import asyncio
import gc
import logging
import signal
import time
from collections.abc import Awaitable, Callable, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack, nullcontext, suppress
from functools import partial
from pathlib import Path
from typing import Any

import uvloop
from msgspec import Struct

from pyalluxio.client.admin.block_fetches import BlockFetches
from pyalluxio.client.copy_process import CopyProcess
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.client.masters.leader import LeaderFinder
from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import RPC_ADDRESSES_FILE, master_rpc_addresses, split, worker_host
from pyalluxio.errors import AlluxioError, ConfigurationError, Status, Unavailable
from pyalluxio.obs.exposition import text_of
from pyalluxio.processes import blocks_after_logout, process_service
from pyalluxio.processes.freed_memory import giving_back, keep_freed_memory
from pyalluxio.processes.local import ready
from pyalluxio.processes.process_service import ProcessService
from pyalluxio.processes.setup.memory_folder import refuse_foreign
from pyalluxio.processes.worker import serving_pool, worker_port
from pyalluxio.processes.worker.block_access import BlockAccess
from pyalluxio.processes.worker.serving_pool import ServingPool
from pyalluxio.processes.worker.superusers import superusers_of_worker
from pyalluxio.processes.worker.worker_port import STOP_GRACE_S, Port, Settings
from pyalluxio.retry import RETRYABLE, Retry, RetryPolicy, is_retryable
from pyalluxio.shielding import end_tasks
from pyalluxio.ufs.registry import load_libraries
from pyalluxio.web import worker_app
from pyalluxio.web.auth.access import Guard
from pyalluxio.web.server import WebServer, bind
from pyalluxio.web.sources.other_masters import OtherMasters
from pyalluxio.web.sources.process_numbers import OF_THIS_PROCESS
from pyalluxio.web.worker_app import WorkerPages
from pyalluxio.wire.auth.groups import GroupMapping
from pyalluxio.wire.auth.tls import ENABLED, SECURE, Tls
from pyalluxio.wire.blocks.small_blocks import FIRST_READS
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.links.call_frames import Offer
from pyalluxio.wire.properties import properties_of
from pyalluxio.wire.server.access import Access
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.wire.server.handlers import Handler, handlers_of
from pyalluxio.wire.server.options import direct_port, group_mapping
from pyalluxio.wire.server.server import Server
from pyalluxio.wire.server.version_service import SERVICE as VERSION_SERVICE
from pyalluxio.wire.server.version_service import ServiceVersionService
from pyalluxio.worker.disk import index_file
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.disk.extensions import Extensions
from pyalluxio.worker.disk.headroom import Headroom
from pyalluxio.worker.disk.identity import Identity, Membership, are_missing
from pyalluxio.worker.disk.local_blocks import BlockReaders, LocalBlocks, NewBlocks
from pyalluxio.worker.disk.paused_writers import PausedWriters
from pyalluxio.worker.disk.scrub import BackgroundScrub
from pyalluxio.worker.disk.startup import Saved
from pyalluxio.worker.disk.storage_check import StorageCheck
from pyalluxio.worker.disk.tier_config import permissions, tier_directories
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.table import LeaseTable, Shared
from pyalluxio.worker.masters.block_lengths import LengthCheck, lengths_of, many_lengths_of
from pyalluxio.worker.masters.heartbeat import ReportSettings
from pyalluxio.worker.masters.lowered_quota import settle
from pyalluxio.worker.masters.master_link import MasterLink
from pyalluxio.worker.masters.peers import Peers
from pyalluxio.worker.masters.persist import Persister
from pyalluxio.worker.masters.pins import PinList
from pyalluxio.worker.masters.reporting import Reporting
from pyalluxio.worker.masters.shares import ShareSync
from pyalluxio.worker.masters.spare_replicas import SpareReplicas
from pyalluxio.worker.metrics import BYTES_WRITTEN_PER_UFS, WorkerMetrics
from pyalluxio.worker.rpc import copy_service
from pyalluxio.worker.rpc.cache_requests import CacheRequests
from pyalluxio.worker.rpc.copy_service import CopyService
from pyalluxio.worker.rpc.extending import Extending
from pyalluxio.worker.rpc.first_reads import FirstReadService
from pyalluxio.worker.rpc.mending import Mender
from pyalluxio.worker.rpc.owner_relay import OwnerRelay
from pyalluxio.worker.rpc.read_stream import ReadStreams
from pyalluxio.worker.rpc.service import BLOCK_LINKS, SERVICE, SMALL_BLOCKS, BlockWorkerService
from pyalluxio.worker.rpc.short_circuit import ShortCircuit
from pyalluxio.worker.rpc.write_stream import WriteStreams
from pyalluxio.worker.serving.hit_sharing import SharedHits
from pyalluxio.worker.serving.lending import Lender
from pyalluxio.worker.serving.ranges import RangeHosts
from pyalluxio.worker.serving.transfers import TransferHosts
from pyalluxio.worker.status import WorkerStatus
from pyalluxio.worker.ufs.fetched_attributes import FetchedAttributes
from pyalluxio.worker.ufs.fetches import Fetches
from pyalluxio.worker.ufs.known_files import KnownFiles
from pyalluxio.worker.ufs.ufs_blocks import UfsBlocks
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts
from pyalluxio.worker.uploads.upload import Uploader

log = logging.getLogger(__name__)

KEEP_TIMEOUT_S = 10.0
ABANDONED_TIMEOUT_S = 10.0
IS_NEW_TIMEOUT_S = 2.0
REPORT_TIMEOUT_S = 15.0
PERSIST_TIMEOUT_S = 60.0
# A starting cluster has its leader within seconds; after a longer outage the masters are called less often.
START_RETRY = RetryPolicy(100, 500)
PATIENT_AFTER_S = 30.0
PATIENT_SLEEP_MAX_MS = 5_000
# A master that is about to lead has its port open, but not its services yet; a new leader does not know our channel.
# ABORTED: a late registration, of an earlier attempt or process, has replaced this one.
RETRYABLE_AT_START = RETRYABLE | {Status.DEADLINE_EXCEEDED, Status.NOT_FOUND, Status.ABORTED}


def run(conf: Configuration) -> int:
    """Serve until a signal; return the exit code.

    Raises:   ConfigurationError: a directory, an address or a property cannot be used.  Unavailable: no master was
              found for very long.
    """
    keep_freed_memory()
    signal.signal(signal.SIGPIPE, signal.SIG_IGN)  # `sendfile` has no flag against it
    with asyncio.Runner(loop_factory=uvloop.new_event_loop) as runner:
        return runner.run(giving_back(_main(conf)))


async def _main(conf: Configuration) -> int:
    stop = asyncio.Event()
    loop = asyncio.get_running_loop()
    for number in (signal.SIGTERM, signal.SIGINT):
        loop.add_signal_handler(number, stop.set)
    # The first error of any part ends the process: a worker that only looks alive is worse than none.
    serving = asyncio.create_task(_serve(conf), name="worker")
    stopping = asyncio.create_task(stop.wait())
    await asyncio.wait([serving, stopping], return_when=asyncio.FIRST_COMPLETED)
    if serving.done():
        stopping.cancel()
        await serving
        raise AssertionError("a worker serves until it is stopped")
    log.info("Stopping")
    serving.cancel()
    await asyncio.gather(serving, return_exceptions=True)
    log.info("Stopped")
    return 0


async def _serve(conf: Configuration) -> None:
    """Start the parts, each of which needs only earlier ones. They stop in the reverse order."""
    async with AsyncExitStack() as on_exit:
        # Opened first, so that they show what a missing worker waits for.
        pages, web_port, are_pages_guarded = _open_pages(conf, on_exit)
        membership = Membership()
        to_masters = channel_options(conf)._replace(more_headers=membership.headers)
        link = MasterLink(LeaderFinder.of(conf, master_rpc_addresses(conf), channel_options(conf)), to_masters)
        on_exit.push_async_callback(link.close)
        conf = pages.conf = await _with_cluster_defaults(pages, link)
        if conf.boolean(SECURE) and not are_pages_guarded:
            raise ConfigurationError(f"The masters are in secure mode: set {SECURE}=true on this worker, too.")
        refuse_foreign(conf)
        process_count = serving_pool.process_count(conf)

        disks = await open_disks(conf, on_exit)
        membership.begin(disks.identity, disks.blocks)
        metrics = WorkerMetrics()
        metrics.watch(disks.blocks.store)
        leases = LeaseTable()
        renewals = Renewals(leases, link.once)
        table_bytes = conf.size_bytes("alluxio.worker.lease.table.size")
        await renewals.open_saved(table_bytes, disks.index.folder, has_same_blocks=disks.blocks.is_as_saved)
        masters = MasterSync(conf, link, to_masters, disks, metrics, renewals, on_exit)
        await masters.catch_up(partial(_until_it_works, pages=pages))
        data = DataPath(conf, disks.blocks, masters, leases, metrics, on_exit)

        times, groups = CallTimes(), group_mapping(conf)
        handlers = _handlers(pages, data, groups, times, on_exit, are_pages_guarded=are_pages_guarded)
        server = await _listen(pages, data, handlers, groups, times, on_exit, is_shared=process_count > 1)
        settings = _settings(conf, Port(server.port, True, pages.tls), server.offer, handlers, renewals.shared)
        pool = ServingPool(process_count - 1, settings, data.lender(server, handlers), times, disks.blocks.given_up)
        # Once the last stream has ended: until then writers commit their blocks.
        on_exit.push_async_callback(masters.reporting.announce_stop)
        on_exit.push_async_callback(data.cache_requests.close)
        on_exit.push_async_callback(_stop, server, pool, disks.blocks)

        masters.address.CopyFrom(_address(conf, server.port, web_port))
        await _until_it_works(masters.reporting.register, "register", pages)
        rpc_address = f"{masters.address.host}:{server.port}"
        pages.status = WorkerStatus(conf, disks.blocks, metrics, masters.reporting, rpc_address, times, processes=pool)
        data.persister.start()
        on_exit.push_async_callback(data.persister.close)
        ready.announce(rpc=rpc_address, web=f"{masters.address.host}:{web_port}")
        log.info("Serving blocks on %s, pages on port %d", rpc_address, web_port)
        pool.start()
        OF_THIS_PROCESS.serving_pids = pool.pids
        renewals.identify(f"{masters.worker_id()} at {rpc_address}")
        # First, since recalls are no longer answered.
        on_exit.push_async_callback(lambda: renewals.close(disks.index.folder, disks.index.stop_timeout_s))
        await _all_of(pool.watch(), *masters.loops(), *data.loops(server), *disks.loops(conf))


def _open_pages(conf: Configuration, on_exit: AsyncExitStack) -> tuple[WorkerPages, int, bool]:
    """Serve the web pages; return them, their port, and whether they ask for a login."""
    tls, port_key = Tls.of_server(conf, worker_host(conf)), "alluxio.worker.web.port"
    listener = bind(conf.text("alluxio.worker.web.bind.host"), conf.integer(port_key), port_key)
    on_exit.callback(listener.close)
    port = int(listener.getsockname()[1])
    others = OtherMasters(channel_options(conf), time.monotonic)
    on_exit.push_async_callback(others.close)
    pages = WorkerPages(conf, partial(_master_pages, others, master_rpc_addresses(conf)), worker_host(conf), tls=tls)
    guard = _guard_of_pages(pages, on_exit)
    web = WebServer(worker_app.build(pages, guard), listener, tls)
    web.start()
    on_exit.push_async_callback(web.stop)
    return pages, port, guard is not None


def _handlers(
    pages: WorkerPages,
    data: DataPath,
    groups: GroupMapping,
    times: CallTimes,
    on_exit: AsyncExitStack,
    *,
    are_pages_guarded: bool,
) -> list[Handler]:
    """Return the handlers of the RPC port, and let the pages call them."""

    async def metrics_text() -> str:
        return text_of(worker_app.numbers_of(pages))

    check_superuser = superusers_of_worker(pages.conf, groups)
    copies = CopyProcess(pages.conf)
    on_exit.push_async_callback(copies.close)
    handlers = [
        *data.handlers,
        *handlers_of(process_service.SERVICE, ProcessService(pages.conf, metrics_text, check_superuser)),
        *handlers_of(copy_service.SERVICE, CopyService(copies, check_superuser)),
    ]
    of_pages = Access(check_superuser).enforced(handlers) if are_pages_guarded else handlers
    pages.own_calls.serve(of_pages, times=times, on_fatal=worker_port.die)
    versions = ServiceVersionService({"BLOCK_WORKER_CLIENT_SERVICE"})
    return [*handlers, *handlers_of(VERSION_SERVICE, versions, authenticated=False)]


async def _listen(
    pages: WorkerPages,
    data: DataPath,
    handlers: Sequence[Handler],
    groups: GroupMapping,
    times: CallTimes,
    on_exit: AsyncExitStack,
    *,
    is_shared: bool,
) -> Server:
    """Open the RPC port of the main process; serving processes can join a shared one."""
    conf = pages.conf
    if (verifier := worker_port.verifier_if_secure(conf)) is not None:
        on_exit.push_async_callback(verifier.close)
    host, configured = conf.text("alluxio.worker.bind.host"), conf.integer("alluxio.worker.rpc.port")
    with worker_port.claimed(host, configured) if is_shared else nullcontext(configured) as number:
        port, direct = Port(number, is_shared, pages.tls), direct_port(conf, "worker")
        server = await worker_port.listen(conf, port, handlers, groups, verifier, times, data.paused.keep, direct)
    data.hits.serve_links(server)
    return server


def _settings(
    conf: Configuration, port: Port, offer: Offer | None, handlers: Sequence[Handler], leases: Shared | None
) -> Settings:
    calls = [(handler.method.service, handler.method.name, handler.authenticated) for handler in handlers]
    # A new configuration, without what this one has cached.
    return Settings(conf.with_path_defaults({}), port, calls, gc.get_threshold(), offer, leases)


def _address(conf: Configuration, rpc_port: int, web_port: int) -> Any:
    host = worker_host(conf)
    tiers = []
    for name in conf.items("alluxio.locality.order"):
        value = conf.text_or_none(f"alluxio.locality.{name}") or (host if name == "node" else None)
        tiers.append(common_pb2.LocalityTier(tierName=name, value=value))
    return common_pb2.WorkerNetAddress(
        host=host,
        containerHost=conf.text_or_none("alluxio.worker.container.hostname") or "",
        rpcPort=rpc_port,
        dataPort=rpc_port,
        webPort=web_port,
        domainSocketPath="",
        tieredIdentity=common_pb2.TieredIdentity(tiers=tiers),
    )


async def _stop(server: Server, pool: ServingPool, blocks: LocalBlocks) -> None:
    """End the running calls of all processes within a few seconds, including those that wait for a hung disk."""
    with worker_port.giving_up(blocks.give_up):
        await asyncio.gather(pool.stop(), server.stop(STOP_GRACE_S))


async def _all_of(*parts: Coroutine[Any, Any, None]) -> None:
    """Run parts that never end; the first error of one ends all and is raised as it is."""
    tasks = [asyncio.create_task(part) for part in parts]
    try:
        done, _ = await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
        for task in done:
            task.result()
    finally:
        await end_tasks(tasks)


async def _with_cluster_defaults(pages: WorkerPages, link: MasterLink) -> Configuration:
    """Return the configuration with the leading master's values; waits until there is a leader."""
    conf = pages.conf
    found: list[tuple[str, str, str]] = []

    async def ask() -> None:
        found[:] = await link.cluster_defaults(conf.duration_ms("alluxio.user.master.polling.timeout") / 1000)

    with suppress(OSError, ConfigurationError):  # a disk fails or hangs, or the masters name the directories
        pages.is_new = await in_own_thread(are_missing, tier_directories(conf), timeout_s=IS_NEW_TIMEOUT_S)
    await _until_it_works(ask, "load the configuration of the cluster", pages)
    pages.is_new = False
    return conf.with_cluster_defaults(found)


async def _until_it_works(attempt: Any, what: str, pages: WorkerPages) -> None:
    """Repeat while no master answers, for at most `alluxio.worker.master.connect.retry.timeout`; the page says so."""
    timeout_ms = pages.conf.duration_ms("alluxio.worker.master.connect.retry.timeout")
    retry = Retry(START_RETRY._replace(duration_max_ms=timeout_ms))
    while True:
        try:
            await attempt()
            return
        except AlluxioError as error:
            if not is_retryable(error, RETRYABLE_AT_START):
                raise
            pages.waiting_for = f"It waits for a master to {what}: {error}"
            if not retry.attempts:
                log.warning("Waiting for a master to %s: %s", what, error)
            if retry.elapsed_s() > PATIENT_AFTER_S:
                retry.policy = retry.policy._replace(sleep_max_ms=PATIENT_SLEEP_MAX_MS)
            if not await retry.wait():
                raise Unavailable(f"This worker could not {what}: {error}") from error


def _guard_of_pages(pages: WorkerPages, on_exit: AsyncExitStack) -> Guard | None:
    """Return the guard in secure mode. The supergroup may only come with the defaults of the cluster."""
    conf = pages.conf
    verifier = worker_port.verifier_if_secure(conf) if conf.boolean(ENABLED) else None
    if verifier is None:
        return None
    on_exit.push_async_callback(verifier.close)
    groups = group_mapping(conf)
    return Guard(conf, verifier, lambda user: superusers_of_worker(pages.conf, groups)(user))


async def _master_pages(others: OtherMasters, addresses: Sequence[str]) -> Mapping[str, str]:
    """Return the web addresses of the masters by their RPC address, as far as they are known."""
    return (await others.peer_reports(addresses)).pages


class Disks(Struct):
    """The open directories of a worker: their blocks, and what they record about the worker and its cache."""

    blocks: LocalBlocks
    identity: Identity
    index: index_file.IndexFile

    def loops(self, conf: Configuration) -> list[Coroutine[Any, Any, None]]:
        """Return the endless tasks that check the disks, keep space free on them, and save the index."""
        storage = StorageCheck(self.blocks, identity=self.identity)
        journal, metastore = conf.text("alluxio.master.journal.folder"), conf.text("alluxio.master.metastore.dir")
        headroom = Headroom(self.blocks, Path(journal), Path(metastore))
        return [storage.run(), storage.run_lists(), *map(headroom.run, headroom.locations), self.index.run()]


async def open_disks(conf: Configuration, on_exit: AsyncExitStack) -> Disks:
    """Find the blocks of the last run, in threads, so that the pages are served meanwhile."""
    is_lru = conf.is_set_by_user("alluxio.worker.block.annotator.class")
    blocks = await in_own_thread(_open_blocks, conf, await index_file.load(tier_directories(conf), is_lru=is_lru))
    on_exit.callback(blocks.close)
    # Otherwise the first reader of each worker would wait for it, one worker after the other.
    await in_own_thread(load_libraries, conf.text("alluxio.master.mount.table.root.ufs"))
    # The data of a million blocks stays in memory; scanning it again and again would pause the worker.
    gc.freeze()
    if warning := blocks_after_logout.warning(conf):
        log.warning("%s", warning)
    lost = {path for paths in blocks.lost_storage.values() for path in paths}
    identity = Identity(tier_directories(conf), lost)
    index = index_file.IndexFile(blocks, identity)
    await index.import_history()
    on_exit.push_async_callback(index.close)
    blocks.abandoned = await _abandoned(identity)
    return Disks(blocks, identity, index)


async def _abandoned(identity: Identity) -> dict[str, list[str]]:
    """Return the directories that were left behind with blocks; one may have been left because its disk hangs."""
    try:
        return await in_own_thread(identity.abandoned, timeout_s=ABANDONED_TIMEOUT_S)
    except TimeoutError:
        log.warning("The previous directories of this worker do not answer and are skipped")
        return {}


def _open_blocks(conf: Configuration, saved: Saved) -> LocalBlocks:
    if conf.enum("alluxio.worker.block.store.type") != "FILE":
        raise ConfigurationError("alluxio.worker.block.store.type must be FILE; a paged store is not offered.")
    directories = tier_directories(conf)
    blocks = LocalBlocks.open(
        directories,
        conf.text("alluxio.worker.data.folder.tmp"),
        conf.integer("alluxio.worker.data.tmp.subdir.max"),
        permissions(conf),
        saved=saved,
        is_private=conf.boolean(SECURE),
    )
    for directory in directories:
        spec = directory.spec
        log.info("Tier %s: %s, %d MB", spec.tier_alias, directory.path, spec.capacity_bytes >> 20)
    log.info("Found %d blocks%s", blocks.store.block_count, ", as at the last stop" if blocks.is_as_saved else "")
    return blocks


class MasterSync:
    """Keeps a worker in step with the masters: reports, pins, quotas, the lengths of blocks, leases and peers."""

    def __init__(
        self,
        conf: Configuration,
        link: MasterLink,
        options: ChannelOptions,
        disks: Disks,
        metrics: WorkerMetrics,
        renewals: Renewals,
        on_exit: AsyncExitStack,
    ) -> None:
        self._conf = conf
        self._disks = disks
        self.link = link
        self.renewals = renewals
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
            may_grow=conf.is_set(RPC_ADDRESSES_FILE),
            options=options,
            same_master=partial(_same_master, conf),
        )
        on_exit.push_async_callback(self.reporting.close)
        self.peers = Peers(link, self.worker_id, channel_options(conf, streaming=True))
        on_exit.push_async_callback(self.peers.close)
        self.spares = SpareReplicas(
            disks.blocks.store, self.peers, conf.size_bytes("alluxio.worker.block.hot.read.rate")
        )
        self.attributes = FetchedAttributes(link.report_attributes)
        self.pins = PinList(link, disks.blocks, timeout_s=periodic_timeout_s(conf, REPORT_TIMEOUT_S))
        self.shares = ShareSync(link, disks.blocks, self.worker_id, self.pins)
        self.lengths = LengthCheck(disks.blocks, lengths_of(link), many_lengths_of(link))

    def worker_id(self) -> int:
        return self.reporting.worker_id

    async def catch_up(self, until_it_works: Callable[[Callable[[], Awaitable[None]], str], Awaitable[None]]) -> None:
        """Learn what must be known before the first call: a new block must not evict one that waits to be persisted."""
        await until_it_works(self.pins.refresh, "load the list of pinned files")
        await until_it_works(self.shares.refresh, "load the quotas")
        await until_it_works(self.lengths.look, "compare the lengths of blocks")
        await settle(
            self._disks.blocks,
            self.link,
            lambda place: _is_place_of(place, self._disks.identity.worker_id, own_hosts(self._conf)),
            partial(_keep_elsewhere, BlockFetches(channel_options(self._conf), KEEP_TIMEOUT_S)),
        )

    async def report_changes(self) -> None:
        await asyncio.gather(self.attributes.report(), self.reporting.report_changes())

    def loops(self) -> list[Coroutine[Any, Any, None]]:
        parts = self.reporting, self.pins, self.shares, self.spares, self.attributes, self.lengths
        return [*(part.run() for part in parts), self.lengths.run_found(), self.renewals.run(self.worker_id)]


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


class DataPath:
    """The parts that move the bytes of blocks between clients, disks and under storages, and their `handlers`."""

    def __init__(
        self,
        conf: Configuration,
        blocks: LocalBlocks,
        masters: MasterSync,
        leases: LeaseTable,
        metrics: WorkerMetrics,
        on_exit: AsyncExitStack,
    ) -> None:
        self._conf, self._masters, self._metrics = conf, masters, metrics
        link, pins = masters.link, masters.pins
        self._mounts = UfsMounts(link.mount_info, conf, link.take_allowance)
        on_exit.push_async_callback(self._mounts.close)
        self._ranges = RangeHosts()
        ufs_blocks = UfsBlocks(self._mounts, KnownFiles(link), masters.attributes, self._ranges.open)
        mender = Mender(
            blocks,
            ufs_blocks,
            link.file_info,
            metrics,
            masters.peers.channels,
            lambda place: place.workerId == masters.worker_id(),
        )
        self._readers = BlockReaders(blocks, mender.mend)
        self.paused = PausedWriters(masters.reporting.is_in_service)
        self._new_blocks = NewBlocks(
            self._readers, self.paused, pins.make_room, pins.writers.stored_files, masters.shares.learn_pinner
        )
        self._extensions = Extensions(self._new_blocks, masters.reporting.may_grow_files)
        self._hosts = TransferHosts(self._mounts, partial(metrics.add, BYTES_WRITTEN_PER_UFS))
        on_exit.push_async_callback(self._hosts.close)
        self._writes, self.persister = self._write_path()
        self._reads, self.cache_requests = self._read_path(ufs_blocks, on_exit)
        short_circuit = ShortCircuit(
            self._new_blocks, masters.lengths.length_of, masters.reporting.commit, metrics, self.persister.early.follow
        )
        self._access = BlockAccess(link, masters.peers, short_circuit) if conf.boolean(SECURE) else None
        if self._access is not None:
            on_exit.push_async_callback(self._access.close)
        self._guard = self._access.guard if self._access else None
        self.hits = SharedHits(blocks, self._reads, metrics, leases, self._guard, masters.renewals, self._mounts)
        on_exit.callback(self.hits.close)
        self.handlers = self._guarded_handlers(short_circuit)

    def _write_path(self) -> tuple[WriteStreams, Persister]:
        conf, masters, metrics = self._conf, self._masters, self._metrics
        peer_options = channel_options(conf, streaming=True)
        uploader = Uploader(self._readers, self._mounts, metrics, peer_options, self._hosts.anywhere)
        persister = Persister(
            masters.link,
            masters.worker_id,
            uploader,
            self._extensions.open_outgrown,
            masters.peers.holders,
            metrics,
            timeout_s=periodic_timeout_s(conf, PERSIST_TIMEOUT_S),
        )
        writes = WriteStreams(
            self._new_blocks,
            uploader,
            masters.pins.writers.overflowing_file,
            masters.reporting.commit,
            masters.link.commit_block_in_ufs,
            metrics,
            masters.link.ask_of_mount,
            masters.reporting.commit_small,
            persister.early.follow,
        )
        return writes, persister

    def _read_path(self, ufs_blocks: UfsBlocks, on_exit: AsyncExitStack) -> tuple[ReadStreams, CacheRequests]:
        conf, masters, reports = self._conf, self._masters, self._masters.reporting
        fetches = Fetches(
            self._new_blocks, ufs_blocks, reports.commit, reports.commit_fetched, reports.report_soon, self._metrics
        )
        on_exit.push_async_callback(fetches.close)
        chunk_bytes_max = conf.size_bytes("alluxio.worker.network.reader.max.chunk.size.bytes")
        relay = OwnerRelay(masters.peers, masters.spares, self._mounts.is_limited)
        reads = ReadStreams(
            fetches, self._extensions.open_outgrown, chunk_bytes_max, relay=relay, heat=masters.spares.heat
        )
        cache_requests = CacheRequests(
            fetches,
            self._mounts,
            own_hosts=own_hosts(conf),
            own_port=lambda: masters.address.rpcPort,
            channels=masters.peers.channels,
            report_changes=masters.report_changes,
            tasks_max=conf.integer("alluxio.worker.network.async.cache.manager.threads.max"),
            queue_max=conf.integer("alluxio.worker.network.async.cache.manager.queue.max"),
            relay=relay,
            note_spare=masters.spares.note_spare,
        )
        cache_requests.start()
        on_exit.push_async_callback(cache_requests.close)
        return reads, cache_requests

    def _guarded_handlers(self, short_circuit: ShortCircuit) -> list[Handler]:
        reporting = self._masters.reporting
        service = BlockWorkerService(
            self._new_blocks,
            self._masters.pins.writers.stored_files,
            self._metrics,
            self.hits.read_block,
            self._reads,
            self._writes,
            short_circuit,
            self.cache_requests,
            Extending(self._extensions, reporting.commit_all, self._metrics),
        )
        handlers = [
            *handlers_of(SERVICE, service),
            *handlers_of(SMALL_BLOCKS, service),
            *handlers_of(FIRST_READS, FirstReadService(self._reads.fetches, reporting.report_changes)),
            *handlers_of(BLOCK_LINKS, service),
        ]
        return handlers if self._guard is None else self._guard.guarded(handlers)

    def lender(self, server: Server, handlers: Sequence[Handler]) -> Lender:
        """Return what answers the serving processes that share the port of a server."""
        return Lender(
            handlers,
            self._reads,
            self._writes,
            worker_port.die,
            server.registry,
            self._guard,
            server.shares,
            self.hits,
            self._hosts,
            self._ranges,
        )

    def loops(self, server: Server) -> list[Coroutine[Any, Any, None]]:
        scrub = BackgroundScrub(
            self._readers,
            self._metrics,
            self._conf.size_bytes("alluxio.worker.block.scrub.rate"),
            self._conf.duration_ms("alluxio.worker.block.scrub.interval") / 1000,
        )
        return [
            self.hits.counter.run(),
            self.hits.arrivals.run(),
            self.persister.run(),
            self.persister.watch(),
            self.cache_requests.watch(),
            scrub.run(),
            *([] if self._access is None else [self._access.run(server.registry)]),
        ]
