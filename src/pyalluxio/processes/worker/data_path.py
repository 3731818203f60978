"""Puts together the parts of a worker that read, fetch, write and upload blocks."""

from __future__ import annotations

from collections.abc import Coroutine, Sequence
from contextlib import AsyncExitStack
from functools import partial
from typing import Any

from pyalluxio.client.masters.connection import channel_options
from pyalluxio.conf import Configuration
from pyalluxio.processes.worker import worker_port
from pyalluxio.processes.worker.block_access import BlockAccess
from pyalluxio.processes.worker.master_sync import MasterSync, own_hosts, periodic_timeout_s
from pyalluxio.wire.auth.tls import SECURE
from pyalluxio.wire.blocks.small_blocks import FIRST_READS
from pyalluxio.wire.gen.common_pb2 import BlockLocation
from pyalluxio.wire.hidden_keys import TRANSFERS as KEY_TRANSFERS
from pyalluxio.wire.leases import OWNERS
from pyalluxio.wire.owned_changes import OBJECTS
from pyalluxio.wire.server.handlers import Handler, handlers_of
from pyalluxio.wire.server.server import Server
from pyalluxio.worker.disk.extensions import Extensions
from pyalluxio.worker.disk.local_blocks import BlockReaders, LocalBlocks
from pyalluxio.worker.disk.new_blocks import NewBlocks
from pyalluxio.worker.disk.paused_writers import PausedWriters
from pyalluxio.worker.disk.scrub import BackgroundScrub
from pyalluxio.worker.leases.table import LeaseTable
from pyalluxio.worker.masters.persist import Persister
from pyalluxio.worker.metrics import BYTES_WRITTEN_PER_UFS, WorkerMetrics
from pyalluxio.worker.objects.changes import Changes
from pyalluxio.worker.objects.copies import Copies
from pyalluxio.worker.objects.loads import ObjectLoads
from pyalluxio.worker.objects.owner_service import OwnerService
from pyalluxio.worker.rpc.cache_requests import CacheRequests
from pyalluxio.worker.rpc.extending import Extending
from pyalluxio.worker.rpc.first_reads import FirstReadService
from pyalluxio.worker.rpc.key_transfers import KeyTransfers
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
from pyalluxio.worker.ufs.fetches import Fetches
from pyalluxio.worker.ufs.known_files import KnownFiles
from pyalluxio.worker.ufs.ufs_blocks import UfsBlocks
from pyalluxio.worker.uploads.upload import Uploader

PERSIST_TIMEOUT_S = 60.0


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
        self._mounts, self.storage_checks = masters.mounts, masters.storage_checks
        self._ranges = RangeHosts()
        files = KnownFiles(masters.files)
        copies = Copies(masters.renewals.catalog, blocks)
        ufs_blocks = UfsBlocks(self._mounts, files, masters.attributes, self._ranges.open, copies.open)
        mender = Mender(
            blocks,
            ufs_blocks,
            masters.files.file_info,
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
        uploader = Uploader(
            self._readers, self._mounts, metrics, channel_options(conf, streaming=True), self._hosts.anywhere
        )
        self._writes, self.persister = self._write_path(uploader)
        self._reads, self.cache_requests = self._read_path(ufs_blocks, on_exit)
        short_circuit = ShortCircuit(self._new_blocks, masters.lengths.length_of, masters.reporting.commit, metrics)
        self._access = (
            BlockAccess(link, masters.renewals, masters.peers, short_circuit) if conf.boolean(SECURE) else None
        )
        if self._access is not None:
            on_exit.push_async_callback(self._access.close)
        self._guard = self._access.guard if self._access else None
        self.hits = SharedHits(blocks, self._reads, metrics, leases, self._guard, masters.renewals, self._mounts)
        on_exit.callback(self.hits.close)
        loads = ObjectLoads(masters.renewals, self.hits.lookups, self._reads.fetches, self.cache_requests)
        self._owner = OwnerService(
            masters.renewals, self.hits.lookups.pages, self._reads.fetches, loads, self._report_to_all
        )
        changes = Changes(masters.renewals, self.hits.lookups, uploader, self._new_blocks, metrics)
        on_exit.push_async_callback(changes.close)
        self.handlers = [
            *self._guarded_handlers(short_circuit),
            *handlers_of(OWNERS, self._owner),
            *handlers_of(OBJECTS, changes),
            *handlers_of(KEY_TRANSFERS, KeyTransfers(link, self._mounts)),
        ]

    async def _report_to_all(self) -> None:
        await self._masters.reporting.report_changes()
        self._masters.reporting.report_soon()

    def _places(self) -> list[tuple[bytes, bool]]:
        """Return the BlockLocation of each directory, and whether it is in the cluster's first tier."""
        own = partial(BlockLocation, workerId=self._masters.worker_id(), workerAddress=self._masters.address)
        top = self._conf.text("alluxio.master.tieredstore.global.level0.alias")
        return [
            (own(tierAlias=each.tier_alias, mediumType=each.medium).SerializeToString(), each.tier_alias == top)
            for each in self._readers.blocks.store.locations
        ]

    def _write_path(self, uploader: Uploader) -> tuple[WriteStreams, Persister]:
        conf, masters, metrics = self._conf, self._masters, self._metrics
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
            self._owner.run(self._places),
            self.persister.run(),
            self.persister.watch(),
            self.cache_requests.watch(),
            scrub.run(),
            *([] if self._access is None else [self._access.run(server.registry)]),
        ]
