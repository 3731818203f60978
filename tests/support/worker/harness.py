"""A worker's RPC port without a master: commits are noted, mounts are given."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

from pyalluxio.errors import AlluxioError, FileDoesNotExist
from pyalluxio.ufs.fingerprint import written_hash
from pyalluxio.ufs.local.names import content_hash
from pyalluxio.wire.client.channel import Channel, ChannelOptions
from pyalluxio.wire.gen import block_worker_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.wire.server.engine import ServerOptions
from pyalluxio.wire.server.handlers import handlers_of
from pyalluxio.wire.server.server import Server
from pyalluxio.worker.disk.extensions import Extensions
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.disk.new_blocks import NewBlocks
from pyalluxio.worker.disk.tier_config import TierDirectory
from pyalluxio.worker.hits.misses import Misses
from pyalluxio.worker.leases.catalog import Catalog
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.table import LeaseTable
from pyalluxio.worker.masters.peer_channels import PeerChannels
from pyalluxio.worker.metrics import BYTES_WRITTEN_PER_UFS, WorkerMetrics
from pyalluxio.worker.rpc.cache_requests import CacheRequests
from pyalluxio.worker.rpc.extending import Extending
from pyalluxio.worker.rpc.read_stream import ReadStreams
from pyalluxio.worker.rpc.service import BLOCK_LINKS, SERVICE, SMALL_BLOCKS, BlockWorkerService
from pyalluxio.worker.rpc.short_circuit import ShortCircuit
from pyalluxio.worker.rpc.write_stream import WriteStreams
from pyalluxio.worker.serving.borrowing import Borrower
from pyalluxio.worker.serving.hit_sharing import BorrowedHits, SharedHits
from pyalluxio.worker.serving.lending import Lender
from pyalluxio.worker.serving.link import Exchange, Link
from pyalluxio.worker.serving.logins import LinkedLogins
from pyalluxio.worker.serving.mounts import BorrowedMounts
from pyalluxio.worker.serving.ranges import HostedRanges, RangeHosts
from pyalluxio.worker.serving.transfers import HostedTransfers, TransferHosts
from pyalluxio.worker.store import CommittedBlock, DirectorySpec
from pyalluxio.worker.ufs.fetches import Fetches
from pyalluxio.worker.ufs.known_files import KnownFile, KnownFiles
from pyalluxio.worker.ufs.ufs_blocks import UfsBlocks
from pyalluxio.worker.ufs.ufs_mounts import MountInfo, UfsMounts
from pyalluxio.worker.uploads.upload import Uploader
from tests.support.worker.local_blocks import Cluster, adding_to

MOUNT_ID = 1
TASKS_MAX = 2  # blocks that are cached at the same time


class NamesOfOneFile:
    """A master whose only file is `/file`; it knows the last version that a worker has shown to it.

    With `sees_changes` off it compares nothing, as if its under storage were another one.
    """

    def __init__(self, ufs: Path) -> None:
        self._stored = ufs / "file"
        self.path: str | None = "/file"
        self.known: KnownFile | None = None
        self.calls: list[str] = []
        self.sees_changes = True

    async def request_hand_over(self, ufs_path: str) -> bool:
        return False

    async def known_file(self, file_id: int) -> KnownFile:
        self.calls.append("known_file")
        if self.path is None:
            raise FileDoesNotExist(f"File {file_id} does not exist.")
        if self.known is None:
            found = self._stored.stat()
            version = written_hash(content_hash(found.st_size, found.st_mtime_ns // 1_000_000))
            self.known = KnownFile(self.path, str(self._stored), found.st_size, version)
        return self.known

    async def file_path(self, file_id: int) -> str:
        self.calls.append("file_path")
        if self.path is None:
            raise FileDoesNotExist(f"File {file_id} does not exist.")
        return self.path

    async def resync(self, path: str) -> None:
        """Find the file replaced, which gives the new version another id."""
        self.calls.append("resync")
        if self.sees_changes:
            self.path = None


@dataclass
class WorkerUnderTest:
    """The worker, a channel to it, and its requests to its master."""

    blocks: LocalBlocks
    metrics: WorkerMetrics
    folder: Path
    ufs: Path
    server: Server
    channel: Channel
    files: NamesOfOneFile
    caching: CacheRequests
    reads: ReadStreams
    hits: SharedHits
    new_blocks: NewBlocks
    cluster: Cluster
    committed: dict[int, int] = field(default_factory=dict)
    committed_in_ufs: dict[int, int] = field(default_factory=dict)
    commit_error: AlluxioError | None = None

    async def commit(self, block: CommittedBlock) -> None:
        if self.commit_error is not None:
            raise self.commit_error
        self.committed[block.block_id] = block.length_bytes

    async def commit_in_ufs(self, block_id: int, length: int) -> None:
        if self.commit_error is not None:
            raise self.commit_error
        self.committed_in_ufs[block_id] = length

    async def stream(self, name: str) -> Any:
        return await self.channel.stream(method(SERVICE, name), 30)

    async def unary(self, name: str, request: Any) -> Any:
        return await self.channel.unary(method(SERVICE, name), request, 30)

    async def write_block(self, block_id: int, data: bytes, chunk: int = 1 << 20, **command: Any) -> None:
        stream = await self.stream("WriteBlock")
        command.setdefault("space_to_reserve", 1024)
        await stream.write(pb.WriteRequest(command=pb.WriteRequestCommand(id=block_id, **command)))
        for start in range(0, len(data), chunk):
            await stream.write(pb.WriteRequest(chunk=pb.Chunk(data=data[start : start + chunk])))
        await stream.done_writing()
        assert await stream.read() is None

    async def read_block(self, block_id: int, offset: int, length: int, chunk: int = 1 << 20, **options: Any) -> bytes:
        """Read as official clients do: every chunk is acknowledged."""
        request = pb.ReadRequest(block_id=block_id, offset=offset, length=length, chunk_size=chunk)
        if options:
            options.setdefault("mountId", MOUNT_ID)
            for name, value in options.items():
                setattr(request.open_ufs_block_options, name, value)
        stream = await self.stream("ReadBlock")
        await stream.write(request)
        parts = []
        position = offset
        while position < offset + length:
            response = await stream.read()
            if response is None:
                break
            assert response.chunk.data, "an empty chunk confuses clients"
            parts.append(response.chunk.data)
            position += len(response.chunk.data)
            request.offset_received = position
            await stream.write_unless_ended(request)
        await stream.done_writing()
        assert await stream.read() is None
        return b"".join(parts)


@asynccontextmanager
async def running_worker(
    tmp_path: Path,
    capacity: int = 64 << 20,
    own_hosts: frozenset[str] = frozenset({"here"}),
    name: str = "tier",
    cache_queue_max: int = 512,
    is_lent: bool = False,
    has_links: bool = False,
    leases: Any = None,
    guard: Any = None,
    options: ServerOptions | None = None,
) -> AsyncIterator[WorkerUnderTest]:
    """
    is_lent    the port has the handlers of a serving process, which reach the worker through a link
    has_links  it has a direct port, whose read links use `leases` and `guard`
    """
    folder, store = tmp_path / name / "alluxioworker", tmp_path / "ufs"
    store.mkdir(exist_ok=True)
    blocks = LocalBlocks.open(
        [TierDirectory(DirectorySpec(0, "MEM", "MEM", capacity), str(folder))], ".tmp_blocks", 1024
    )
    metrics = WorkerMetrics()
    worker: WorkerUnderTest

    async def commit(block: CommittedBlock) -> None:
        await worker.commit(block)

    async def commit_in_ufs(block_id: int, length: int) -> None:
        await worker.commit_in_ufs(block_id, length)

    async def may_grow() -> bool:
        return True

    async def mount_info(mount_id: int) -> MountInfo:
        return MountInfo(str(store) if mount_id == MOUNT_ID else "", {})

    mounts = UfsMounts(mount_info)
    files = NamesOfOneFile(store)
    ranges = RangeHosts()
    ufs_blocks = UfsBlocks(mounts, KnownFiles(files), open_hosted=ranges.open)
    new_blocks = adding_to(blocks, cluster := Cluster())
    extensions = Extensions(new_blocks, may_grow)
    reads = ReadStreams(
        Fetches(new_blocks, ufs_blocks, commit, commit, lambda: None, metrics), extensions.open_outgrown
    )
    caching = CacheRequests(
        reads.fetches,
        mounts,
        own_hosts=own_hosts,
        channels=(channels := PeerChannels(ChannelOptions(user="worker"))),
        tasks_max=TASKS_MAX,
        queue_max=cache_queue_max,
    )

    async def commit_all(made: Any) -> None:
        for block in made:
            await commit(block)

    hosts = TransferHosts(mounts, partial(metrics.add, BYTES_WRITTEN_PER_UFS))
    uploader = Uploader(new_blocks.readers, mounts, metrics, ChannelOptions(user="tester"), hosts.anywhere)
    leases = leases or LeaseTable()
    hits = SharedHits(blocks, reads, metrics, leases, guard, Renewals(leases, Catalog(blocks.store), None), mounts)
    writes = WriteStreams(
        new_blocks, uploader, lambda file: cluster.overflowing_file(file), commit, commit_in_ufs, metrics
    )
    service = BlockWorkerService(
        new_blocks,
        lambda file_ids: cluster.stored_files(file_ids),
        metrics,
        hits.read_block,
        reads,
        writes,
        ShortCircuit(new_blocks, lambda block: cluster.length_of(block), commit, metrics),
        caching,
        Extending(extensions, commit_all, metrics),
    )
    handlers = [handler for name in (SERVICE, SMALL_BLOCKS, BLOCK_LINKS) for handler in handlers_of(name, service)]
    links, mistakes = [], []
    replies, counting = hits.replies, asyncio.create_task(hits.counter.run())
    if is_lent:
        lender = Lender(handlers, reads, writes, mistakes.append, guard=guard, hits=hits, hosts=hosts, ranges=ranges)
        ends = socket.socketpair()
        links = [Link(ends[0], partial(lender.answer, no_upkeep)), Link(ends[1])]
        calls = [(handler.method.service, handler.method.name, handler.authenticated) for handler in handlers]
        borrowed_mounts = BorrowedMounts(links[1], None)
        transfers = HostedTransfers(links[1], borrowed_mounts, ChannelOptions)
        await transfers.begin()
        borrower = Borrower(links[1], reads.chunk_bytes_max, transfers)
        fetching = asyncio.create_task(HostedRanges(links[1], borrowed_mounts, borrower.lent_file).run(), name="ranges")
        transferring = asyncio.create_task(transfers.run(borrower.open_lent))
        replies = await BorrowedHits(links[1]).replies(
            leases, borrower, Misses(leases, mounts, borrower), borrower.disks
        )
        handlers = borrower.handlers(calls, replies)
    keep_silent = LinkedLogins(links[1]).keep_silent if is_lent else writes.paused.keep
    server = Server(
        "127.0.0.1",
        0,
        handlers,
        options=options,
        direct_port=0 if has_links else None,
        keep_silent=keep_silent,
    )
    await server.start()
    if server.direct is not None and (read_port := server.serve_reads(replies.answer, replies.is_cached)) is not None:
        server.direct.pass_links(read_port.adopt, read_port.adopt)
    caching.start()
    channel = Channel(f"127.0.0.1:{server.port}", ChannelOptions(user="tester", tls=options.tls if options else None))
    worker = WorkerUnderTest(
        blocks, metrics, folder, store, server, channel, files, caching, reads, hits, new_blocks, cluster
    )
    try:
        yield worker
    finally:
        await channel.close()
        await caching.close()
        await channels.close()
        await server.stop(0.2)
        await reads.fetches.close()
        if is_lent:
            await transfers.close()
            transferring.cancel()
            fetching.cancel()
        for link in links:
            link.close()
            await link.until_answered(30)
        counting.cancel()
        hits.close()
        blocks.close()
    assert not mistakes


async def no_upkeep(exchange: Exchange) -> None:
    raise AssertionError("this link has no upkeep")
