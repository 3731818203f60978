"""The worker process: the start order of its parts, their connections, and the shutdown.

    web port open, with a page that shows the progress -> leader found, its configuration loaded -> blocks found on disk
    -> pin list -> RPC port open -> registered with the leader -> ready: reports to all masters, pin list, orders to
    persist, further processes on the same port

On a large host, this process is the first of several workers, and starts the others once it has found its blocks
(`further_workers.py`).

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
from typing import Any, TypeVar

import uvloop

from pyalluxio.client import worker_groups
from pyalluxio.client.admin import storage_checks
from pyalluxio.client.copy_process import CopyProcess
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.client.masters.leader import LeaderFinder
from pyalluxio.concurrency.retry import RETRYABLE, Retry, RetryPolicy, is_retryable
from pyalluxio.concurrency.shielding import cancel_and_wait, end_tasks
from pyalluxio.conf import Configuration
from pyalluxio.conf.addresses import master_rpc_addresses, worker_host
from pyalluxio.errors import AlluxioError, ConfigurationError, Status, Unavailable
from pyalluxio.obs.exposition import text_of
from pyalluxio.processes import process_service
from pyalluxio.processes.freed_memory import giving_back, keep_freed_memory
from pyalluxio.processes.local import ready
from pyalluxio.processes.process_service import ProcessService
from pyalluxio.processes.setup import group_layout
from pyalluxio.processes.setup.memory_folder import refuse_foreign
from pyalluxio.processes.worker import further_workers, group_size, serving_pool, worker_port
from pyalluxio.processes.worker.data_path import DataPath
from pyalluxio.processes.worker.disks import Disks, open_disks
from pyalluxio.processes.worker.master_sync import MasterSync
from pyalluxio.processes.worker.serving_pool import ServingPool
from pyalluxio.processes.worker.superusers import superusers_of_worker
from pyalluxio.processes.worker.worker_port import STOP_GRACE_S, Port, Settings
from pyalluxio.ufs.objects import upload_buffer
from pyalluxio.web import worker_app
from pyalluxio.web.auth.access import Guard
from pyalluxio.web.server import WebServer, bind
from pyalluxio.web.sources.other_masters import OtherMasters
from pyalluxio.web.sources.process_numbers import OF_THIS_PROCESS
from pyalluxio.web.worker_app import WorkerPages
from pyalluxio.wire.auth.groups import GroupMapping
from pyalluxio.wire.auth.tls import ENABLED, SECURE, Tls
from pyalluxio.wire.gen import common_pb2
from pyalluxio.wire.links.call_frames import Offer
from pyalluxio.wire.server.access import Access
from pyalluxio.wire.server.call_times import CallTimes
from pyalluxio.wire.server.handlers import Handler, handlers_of
from pyalluxio.wire.server.options import direct_port, group_mapping
from pyalluxio.wire.server.server import Server
from pyalluxio.wire.server.version_service import SERVICE as VERSION_SERVICE
from pyalluxio.wire.server.version_service import ServiceVersionService
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.disk.identity import Membership, are_missing
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.tier_config import tier_directories
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.saved_catalog import SavedCatalog
from pyalluxio.worker.leases.table import LeaseTable, Shared
from pyalluxio.worker.masters.master_link import MasterLink
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.rpc import copy_service
from pyalluxio.worker.rpc.copy_service import CopyService
from pyalluxio.worker.rpc.storage_check_service import StorageCheckService
from pyalluxio.worker.status import WorkerStatus

log = logging.getLogger(__name__)

Result = TypeVar("Result")

IS_NEW_TIMEOUT_S = 2.0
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
    await cancel_and_wait(serving)
    log.info("Stopped")
    return 0


async def _serve(conf: Configuration) -> None:
    """Start the parts, each of which needs only earlier ones. They stop in the reverse order."""
    async with AsyncExitStack() as on_exit:
        # Opened first, so that they show what a missing worker waits for.
        pages, web_port, are_pages_guarded = _open_pages(conf, on_exit)
        further = pages.further = further_workers.FurtherWorkers()
        on_exit.push_async_callback(further.stop)
        if further_workers.is_further_worker():
            further_workers.answer_first_worker(pages, on_exit)
        membership = Membership()
        to_masters = channel_options(conf)._replace(more_headers=membership.headers)
        link = MasterLink(LeaderFinder.of(conf, master_rpc_addresses(conf), channel_options(conf)), to_masters)
        on_exit.push_async_callback(link.close)
        conf = pages.conf = await _with_cluster_defaults(pages, link)
        if conf.boolean(SECURE) and not are_pages_guarded:
            raise ConfigurationError(f"The masters are in secure mode: set {SECURE}=true on this worker, too.")
        refuse_foreign(conf)
        disks = await _open_own_share(pages, link, further, on_exit)
        conf = pages.conf
        process_count = serving_pool.process_count(conf)

        membership.begin(disks.identity, disks.blocks)
        metrics = WorkerMetrics()
        metrics.watch(disks.blocks.store)
        leases = LeaseTable()
        renewals = Renewals(leases, Catalog(store := disks.blocks.store), link.once, link.news)
        table_bytes = conf.size_bytes("alluxio.worker.lease.table.size")
        catalog = SavedCatalog(renewals.catalog, disks.index)
        await catalog.load(
            table_bytes, has_blocks=bool(store.block_count or store.partial_count or disks.blocks.beyond_quota)
        )
        on_exit.push_async_callback(lambda: catalog.close(disks.index.stop_timeout_s))
        await renewals.open_saved(table_bytes, disks.index.folder, has_same_blocks=disks.blocks.is_as_saved)
        masters = MasterSync(conf, link, to_masters, disks, metrics, renewals, pages.tls, on_exit)
        await masters.catch_up(partial(_until_it_works, pages=pages))
        pages.storage_uri = masters.mounts.uri_of
        data = DataPath(conf, disks.blocks, masters, leases, metrics, on_exit)

        times, groups = CallTimes(), group_mapping(conf)
        handlers = _handlers(pages, data, groups, times, on_exit, are_pages_guarded=are_pages_guarded)
        server = await _listen(pages, data, handlers, groups, times, on_exit, is_shared=process_count > 1)
        settings = _settings(conf, Port(server.port, True, pages.tls), server.offer, handlers, renewals.shared)
        lender = data.lender(server, handlers)
        pool = ServingPool(process_count - 1, settings, lender, times, disks.blocks.given_up, masters.mounts.schemes)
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
        log.info("Serving blocks on %s, pages on port %d", rpc_address, web_port)
        pool.start()
        OF_THIS_PROCESS.serving_pids = pool.pids
        renewals.identify(f"{masters.worker_id()} at {rpc_address}")
        # First, since recalls are no longer answered.
        on_exit.push_async_callback(lambda: renewals.close(disks.index.folder, disks.index.stop_timeout_s))
        on_exit.callback(further.terminate)
        group = further.watch(partial(ready.announce, rpc=rpc_address, web=f"{masters.address.host}:{web_port}"))
        await _all_of(group, pool.watch(), catalog.run(), *masters.loops(), *data.loops(server), *disks.loops(conf))


async def _open_own_share(
    pages: WorkerPages, link: MasterLink, further: further_workers.FurtherWorkers, on_exit: AsyncExitStack
) -> Disks:
    """Open this worker's directories. A large host is divided first, and `pages.conf` then has this worker's share."""
    of_host = pages.conf
    serving_pool.process_count(of_host)
    size = group_size.GroupSize(1)
    if not further_workers.is_further_worker():
        size = await _until_it_works(partial(group_size.decide, of_host, link), "count this host's workers", pages)
    if size.worker_count == 1:
        return await open_disks(of_host, on_exit)
    log.info("This host divides its cache among %d workers, of which this is the first", size.worker_count)
    own, *others = group_layout.shares(of_host, size.worker_count)
    conf = pages.conf = of_host.with_overrides(own)
    upload_buffer.OF_THIS_PROCESS.configure(conf.size_bytes(upload_buffer.PROPERTY), conf.items(upload_buffer.FOLDERS))
    disks = await open_disks(conf, on_exit)  # first, since its locks keep a second group from starting
    if size.is_new:
        await group_size.record(of_host, size.worker_count)
    further.start(of_host, others)
    return disks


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
        *handlers_of(storage_checks.SERVICE, StorageCheckService(data.storage_checks, check_superuser)),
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
    if conf.boolean(worker_groups.ENABLED):
        node = conf.text_or_none("alluxio.locality.node") or host  # in containers, each worker has a host name
        tiers.append(common_pb2.LocalityTier(tierName=worker_groups.TIER, value=node))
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


async def _until_it_works(attempt: Callable[[], Awaitable[Result]], what: str, pages: WorkerPages) -> Result:
    """Repeat while no master answers, for at most `alluxio.worker.master.connect.retry.timeout`; the page says so."""
    timeout_ms = pages.conf.duration_ms("alluxio.worker.master.connect.retry.timeout")
    retry = Retry(START_RETRY._replace(duration_max_ms=timeout_ms))
    while True:
        try:
            return await attempt()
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
