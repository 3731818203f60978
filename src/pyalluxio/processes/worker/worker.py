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
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import AsyncExitStack, suppress
from functools import partial
from pathlib import Path
from typing import Any

import uvloop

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
from pyalluxio.wire.auth.verifier import Verifier
from pyalluxio.wire.blocks.small_blocks import FIRST_READS
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.links.call_frames import Offer
from pyalluxio.wire.properties import properties_of
from pyalluxio.wire.server.access import Access
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.wire.server.handlers import Handler, handlers_of
from pyalluxio.wire.server.options import direct_port, group_mapping
from pyalluxio.wire.server.server import KeepSilent, Server
from pyalluxio.wire.server.version_service import SERVICE as VERSION_SERVICE
from pyalluxio.wire.server.version_service import ServiceVersionService
from pyalluxio.worker.disk import index_file
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.disk.headroom import Headroom
from pyalluxio.worker.disk.identity import Identity, Membership, are_missing
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.scrub import BackgroundScrub
from pyalluxio.worker.disk.startup import Saved
from pyalluxio.worker.disk.storage_check import StorageCheck
from pyalluxio.worker.disk.tier_config import permissions, tier_directories
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.table import LeaseTable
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
    async with AsyncExitStack() as on_exit:
        tls = Tls.of_server(conf, worker_host(conf))
        listener = bind(
            conf.text("alluxio.worker.web.bind.host"),
            conf.integer("alluxio.worker.web.port"),
            "alluxio.worker.web.port",
        )
        on_exit.callback(listener.close)
        web_port = int(listener.getsockname()[1])
        others = OtherMasters(channel_options(conf), time.monotonic)
        on_exit.push_async_callback(others.close)
        pages = WorkerPages(
            conf, partial(_master_pages, others, master_rpc_addresses(conf)), worker_host(conf), tls=tls
        )
        pages_guard = _guard_of_pages(pages, on_exit)
        web = WebServer(worker_app.build(pages, pages_guard), listener, tls)
        # Opened first, so that it shows what a missing worker waits for.
        web.start()
        on_exit.push_async_callback(web.stop)
        finder = LeaderFinder.of(conf, master_rpc_addresses(conf), channel_options(conf))
        membership = Membership()
        to_masters = channel_options(conf)._replace(more_headers=membership.headers)
        link = MasterLink(finder, to_masters)
        on_exit.push_async_callback(link.close)
        conf = pages.conf = await _with_cluster_defaults(pages, link)

        if conf.boolean(SECURE) and pages_guard is None:  # its pages are open already
            raise ConfigurationError(f"The masters are in secure mode: set {SECURE}=true on this worker, too.")
        refuse_foreign(conf)
        process_count = serving_pool.process_count(conf)
        # Its pages are served meanwhile.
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
        membership.begin(identity, blocks)
        index = index_file.IndexFile(blocks, identity)
        await index.import_history()
        on_exit.push_async_callback(index.close)
        blocks.abandoned = await _abandoned(identity)
        metrics = WorkerMetrics()
        metrics.watch(blocks.store)
        mounts = UfsMounts(link.mount_info, conf, link.take_allowance)
        on_exit.push_async_callback(mounts.close)
        # The address holds the RPC port, which is known once the server listens; the server needs the reporter.
        address = common_pb2.WorkerNetAddress()
        leases = LeaseTable()
        renewals = Renewals(leases, link.once)
        table_bytes = conf.size_bytes("alluxio.worker.lease.table.size")
        await renewals.open_saved(table_bytes, index.folder, has_same_blocks=blocks.is_as_saved)
        report_settings = _report_settings(conf, holds_leases=renewals.shared is not None)
        reporting = Reporting(
            link,
            blocks,
            metrics,
            address,
            report_settings,
            lambda: properties_of(conf, "WORKER"),
            identity=identity,
            masters=_reported_masters(conf),
            may_grow=conf.is_set(RPC_ADDRESSES_FILE),
            options=to_masters,
            same_master=lambda one, other: _same_master(conf, one, other),
        )
        on_exit.push_async_callback(reporting.close)
        peers = Peers(link, lambda: reporting.worker_id, channel_options(conf, streaming=True))
        on_exit.push_async_callback(peers.close)
        spares = SpareReplicas(blocks.store, peers, conf.size_bytes("alluxio.worker.block.hot.read.rate"))
        attributes = FetchedAttributes(link.report_attributes)
        hosts = TransferHosts(mounts, partial(metrics.add, BYTES_WRITTEN_PER_UFS))
        on_exit.push_async_callback(hosts.close)
        uploader = Uploader(blocks, mounts, metrics, channel_options(conf, streaming=True), hosts.anywhere)
        timeout_s = _timeout_s(conf, PERSIST_TIMEOUT_S)
        persister = Persister(link, lambda: reporting.worker_id, uploader, peers.holders, metrics, timeout_s=timeout_s)
        ranges = RangeHosts()
        service, cache_requests = _service(
            conf, link, uploader, persister.early.follow, reporting, metrics, address, peers, spares, attributes, ranges
        )
        on_exit.push_async_callback(service.reads.fetches.close)
        cache_requests.start()
        on_exit.push_async_callback(cache_requests.close)
        pins = PinList(link, blocks, timeout_s=_timeout_s(conf, REPORT_TIMEOUT_S))
        blocks.make_room = pins.make_room
        blocks.stored_files = pins.writers.stored_files
        # Before the first writer: its block must not evict one that waits to be persisted.
        await _until_it_works(pins.refresh, "load the list of pinned files", pages)
        shares = ShareSync(link, blocks, lambda: reporting.worker_id, lambda: pins.has_shares)
        await _until_it_works(shares.refresh, "load the quotas", pages)
        lengths = LengthCheck(blocks, lengths_of(link), many_lengths_of(link))
        blocks.length_of = lengths.length_of
        await _until_it_works(lengths.look, "compare the lengths of blocks", pages)
        await settle(
            blocks,
            link,
            lambda place: _is_place_of(place, identity.worker_id, _own_hosts(conf)),
            partial(_keep_elsewhere, BlockFetches(channel_options(conf), KEEP_TIMEOUT_S)),
        )
        times = CallTimes()
        groups = group_mapping(conf)
        verifier = worker_port.verifier_if_secure(conf)
        if verifier is not None:
            on_exit.push_async_callback(verifier.close)

        async def metrics_text() -> str:
            return text_of(worker_app.numbers_of(pages))

        check_superuser = superusers_of_worker(conf, groups)
        process = ProcessService(conf, metrics_text, check_superuser)
        copies = CopyProcess(conf)
        on_exit.push_async_callback(copies.close)
        block_handlers = [
            *handlers_of(SERVICE, service),
            *handlers_of(SMALL_BLOCKS, service),
            *handlers_of(FIRST_READS, FirstReadService(service.reads.fetches, reporting.report_changes)),
            *handlers_of(BLOCK_LINKS, service),
        ]
        access = BlockAccess(link, peers, service.short_circuit) if conf.boolean(SECURE) else None
        if access is not None:
            on_exit.push_async_callback(access.close)
            block_handlers = access.guard.guarded(block_handlers)
        own_handlers = [
            *block_handlers,
            *handlers_of(process_service.SERVICE, process),
            *handlers_of(copy_service.SERVICE, CopyService(copies, check_superuser)),
        ]
        of_pages = own_handlers if pages_guard is None else Access(check_superuser).enforced(own_handlers)
        pages.own_calls.serve(of_pages, times=times, on_fatal=worker_port.die)
        versions = ServiceVersionService({"BLOCK_WORKER_CLIENT_SERVICE"})
        handlers = [*own_handlers, *handlers_of(VERSION_SERVICE, versions, authenticated=False)]
        port = Port(conf.integer("alluxio.worker.rpc.port"), process_count > 1, tls)
        hits = SharedHits(blocks, service.reads, metrics, leases, access.guard if access else None, renewals, mounts)
        on_exit.callback(hits.close)
        server = await _listen(conf, port, handlers, groups, verifier, times, service.writes.paused.keep)
        hits.serve_links(server)
        service.writes.paused.is_in_service = reporting.is_in_service
        settings = _settings(conf, port._replace(number=server.port), server.offer, handlers)
        lender = Lender(
            handlers,
            service.reads,
            service.writes,
            worker_port.die,
            server.registry,
            access.guard if access else None,
            server.shares,
            hits,
            hosts,
            ranges,
        )
        pool = ServingPool(process_count - 1, settings._replace(leases=renewals.shared), lender, times, blocks.given_up)
        # Once the last stream has ended: until then writers commit their blocks.
        on_exit.push_async_callback(reporting.announce_stop)
        on_exit.push_async_callback(cache_requests.close)
        on_exit.push_async_callback(_stop, server, pool, blocks)
        address.CopyFrom(_address(conf, server.port, web_port))

        await _until_it_works(reporting.register, "register", pages)
        pages.status = WorkerStatus(conf, blocks, metrics, reporting, f"{address.host}:{server.port}", times)
        persister.start()
        on_exit.push_async_callback(persister.close)
        ready.announce(rpc=f"{address.host}:{server.port}", web=f"{address.host}:{web_port}")
        log.info("Serving blocks on %s:%d, pages on port %d", address.host, server.port, web_port)
        pool.start()
        pages.status.processes = pool
        OF_THIS_PROCESS.serving_pids = pool.pids
        storage = StorageCheck(blocks, identity=identity)
        journal, metastore = conf.text("alluxio.master.journal.folder"), conf.text("alluxio.master.metastore.dir")
        headroom = Headroom(blocks, Path(journal), Path(metastore))
        scrub = BackgroundScrub(
            blocks,
            metrics,
            conf.size_bytes("alluxio.worker.block.scrub.rate"),
            conf.duration_ms("alluxio.worker.block.scrub.interval") / 1000,
        )
        renewals.identify(f"{reporting.worker_id} at {address.host}:{server.port}")
        # First, since recalls are no longer answered.
        on_exit.push_async_callback(lambda: renewals.close(index.folder, index.stop_timeout_s))
        await _all_of(
            pool.watch(),
            hits.counter.run(),
            hits.arrivals.run(),
            reporting.run(),
            pins.run(),
            renewals.run(lambda: reporting.worker_id),
            shares.run(),
            persister.run(),
            persister.watch(),
            cache_requests.watch(),
            storage.run(),
            storage.run_lists(),
            *map(headroom.run, headroom.locations),
            scrub.run(),
            index.run(),
            spares.run(),
            attributes.run(),
            lengths.run(),
            lengths.run_found(),
            *([] if access is None else [access.run(server.registry)]),
        )


async def _stop(server: Server, pool: ServingPool, blocks: LocalBlocks) -> None:
    """End the running calls of all processes within a few seconds, including those that wait for a hung disk."""
    with worker_port.giving_up(blocks.give_up):
        await asyncio.gather(pool.stop(), server.stop(STOP_GRACE_S))


async def _abandoned(identity: Identity) -> dict[str, list[str]]:
    """Return the directories that were left behind with blocks; one may have been left because its disk hangs."""
    try:
        return await in_own_thread(identity.abandoned, timeout_s=ABANDONED_TIMEOUT_S)
    except TimeoutError:
        log.warning("The previous directories of this worker do not answer and are skipped")
        return {}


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


def _service(
    conf: Configuration,
    link: MasterLink,
    uploader: Uploader,
    upload_early: Callable[[int], None],
    reporting: Reporting,
    metrics: WorkerMetrics,
    address: Any,
    peers: Peers,
    spares: SpareReplicas,
    attributes: FetchedAttributes,
    ranges: RangeHosts,
) -> tuple[BlockWorkerService, CacheRequests]:
    async def report_changes() -> None:
        await asyncio.gather(attributes.report(), reporting.report_changes())

    blocks, mounts = uploader.blocks, uploader.mounts
    ufs_blocks = UfsBlocks(mounts, KnownFiles(link), attributes, ranges.open)
    blocks.mend = Mender(
        blocks,
        ufs_blocks,
        link.file_info,
        metrics,
        peers.channels,
        lambda place: place.workerId == reporting.worker_id,
    ).mend
    chunk_bytes_max = conf.size_bytes("alluxio.worker.network.reader.max.chunk.size.bytes")
    relay = OwnerRelay(peers, spares, mounts.is_limited)
    reads = ReadStreams(
        blocks,
        ufs_blocks,
        reporting.commit,
        metrics,
        chunk_bytes_max,
        relay=relay,
        heat=spares.heat,
        commit_small=reporting.commit_fetched,
    )
    cache_requests = CacheRequests(
        reads.fetches,
        mounts,
        own_hosts=_own_hosts(conf),
        own_port=lambda: address.rpcPort,
        channels=peers.channels,
        report_changes=report_changes,
        tasks_max=conf.integer("alluxio.worker.network.async.cache.manager.threads.max"),
        queue_max=conf.integer("alluxio.worker.network.async.cache.manager.queue.max"),
        relay=relay,
        note_spare=spares.note_spare,
    )
    service = BlockWorkerService(
        blocks,
        metrics,
        reads,
        WriteStreams(
            uploader,
            reporting.commit,
            link.commit_block_in_ufs,
            metrics,
            link.ask_of_mount,
            reporting.commit_small,
            upload_early,
        ),
        ShortCircuit(blocks, reporting.commit, metrics, upload_early),
        cache_requests,
        Extending(blocks, reporting.commit_all, reporting.may_grow_files, metrics),
    )
    return service, cache_requests


async def _listen(
    conf: Configuration,
    port: Port,
    handlers: Sequence[Handler],
    groups: GroupMapping,
    verifier: Verifier | None,
    times: CallTimes,
    keep_silent: KeepSilent,
) -> Server:
    direct = direct_port(conf, "worker")
    if not port.is_shared:
        return await worker_port.listen(conf, port, handlers, groups, verifier, times, keep_silent, direct)
    with worker_port.claimed(conf.text("alluxio.worker.bind.host"), port.number) as number:
        return await worker_port.listen(
            conf, port._replace(number=number), handlers, groups, verifier, times, keep_silent, direct
        )


def _settings(conf: Configuration, port: Port, offer: Offer | None, handlers: Sequence[Handler]) -> Settings:
    calls = [(handler.method.service, handler.method.name, handler.authenticated) for handler in handlers]
    # A new configuration, without what this one has cached.
    return Settings(conf.with_path_defaults({}), port, calls, gc.get_threshold(), offer)


async def _keep_elsewhere(fetches: BlockFetches, place: Any, block_id: int, length_bytes: int) -> None:
    """Have another worker keep its copy of a block, named as its own source: this one does not serve yet."""
    await fetches.copy(place.workerAddress, place.workerAddress, block_id, length_bytes)


def _is_place_of(place: Any, worker_id: int, hosts: set[str]) -> bool:
    """Return whether a `BlockLocation` is this worker; without an id, any location on its host matches."""
    return bool(place.workerId == worker_id if worker_id else place.workerAddress.host in hosts)


def _own_hosts(conf: Configuration) -> set[str]:
    container = conf.text_or_none("alluxio.worker.container.hostname")
    return {worker_host(conf), *([container] if container else [])}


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
        rpc_timeout_s=_timeout_s(conf, REPORT_TIMEOUT_S),
        give_up_after_s=conf.duration_ms("alluxio.worker.block.heartbeat.timeout") / 1000,
        blocks_per_message_max=conf.integer("alluxio.worker.register.stream.batch.size"),
        register_deadline_s=conf.duration_ms("alluxio.worker.register.stream.deadline") / 1000,
        asks_for_lease=conf.boolean("alluxio.worker.register.lease.enabled"),
        holds_leases=holds_leases,
        follows_pace=not conf.is_set_by_user("alluxio.worker.block.heartbeat.interval"),
        build_version=conf.text("alluxio.version"),
    )


def _timeout_s(conf: Configuration, own_s: float) -> float:
    """Return the timeout of a periodic call: as set by the user, else less than the five minutes of 2.9.

    A paused master holds a call until its deadline, while another one leads; repeating a call is harmless.
    """
    key = "alluxio.worker.master.periodical.rpc.timeout"
    return conf.duration_ms(key) / 1000 if conf.is_set_by_user(key) else own_s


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
