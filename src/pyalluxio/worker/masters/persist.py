"""Persists files on the master's command.

The master sends a file's id, its blocks and a temporary name; this worker copies the blocks into a file with that name
in the under storage and reports that with its next heartbeat. The master then gives the file its final name, which may
have changed meanwhile. A file that fails is tried again a few times, after pauses that double; then it waits until the
master assigns it again.

Blocks that are not here come from their workers, or from the storage if they have overflowed.

In a bucket, the master also sends the file's key. The worker then stores it there with the master's permission, like a
file that is written through, and the end of that publication is its report.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable, Sequence
from typing import Any

from msgspec.structs import replace

from pyalluxio.client.file_info import WorkerAddress
from pyalluxio.client.read.server_reads import BlockPlaces
from pyalluxio.concurrency.retry import RetryPolicy, is_retryable
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import (
    REFUSALS,
    AlluxioError,
    BlockDoesNotExist,
    DataLoss,
    InvalidArgument,
    InvariantViolated,
    NotFound,
    UfsError,
    UfsFileDoesNotExist,
    Unavailable,
    WorkerOutOfUse,
)
from pyalluxio.ids import BlockId
from pyalluxio.obs.request_id import count_for
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs import ConditionFailed, CreateOptions, attributes, fingerprint
from pyalluxio.wire.appends import stored_part_of
from pyalluxio.wire.gen.news_pb2 import News
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.extensions import OpenOutgrown
from pyalluxio.worker.masters.master_link import MasterLink, PersistOrder
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.parallel_tasks import ParallelTasks
from pyalluxio.worker.ufs.publishing import Publication
from pyalluxio.worker.uploads.transfer import Destination
from pyalluxio.worker.uploads.upload import SMALL_BYTES_MAX, Upload, Uploader, require_block

log = logging.getLogger(__name__)

# Files at a time. A small one waits for the storage most of the time; a large one has many connections.
SMALL_TASKS_MAX, LARGE_TASKS_MAX = 32, 8
FILES_MAX = 1024  # further ones wait at the master
# Together less than the time after which the master assigns the file again, perhaps to another worker.
RETRY = RetryPolicy.counted(6, 1_000, 16_000)
REFUSED_PAUSE_S = 30.0
# A report costs the master two commits, however many files it has. So it waits this long for files that are queued.
GATHER_S = 0.05
# While a writer adds a few files between any two reports, their commits would take a good part of its time.
STEADY_GATHER_S = 0.2
# With fewer new files than this, the master has no backlog, and the next ones are fetched together.
BACKLOG_FILES = 32


class Persister:
    """Persists files in a few tasks; call `start` before, and `close` after."""

    def __init__(
        self,
        link: MasterLink,
        worker_id: Callable[[], int],
        uploader: Uploader,
        open_outgrown: OpenOutgrown,
        holders_of: Callable[[int], Awaitable[Sequence[WorkerAddress]]],
        metrics: WorkerMetrics,
        interval_s: float = 1.0,
        timeout_s: float = 300.0,
    ) -> None:
        self._link = link
        self._worker_id = worker_id
        self._uploader = uploader
        self._open_outgrown = open_outgrown
        self._holders_of = holders_of
        self._metrics = metrics
        self._interval_s = interval_s
        self._timeout_s = timeout_s
        self._small: asyncio.Queue[PersistOrder] = asyncio.Queue()
        self._large: asyncio.Queue[PersistOrder] = asyncio.Queue()
        self._busy: dict[int, PersistOrder] = {}
        self._later: dict[int, PersistOrder] = {}  # orders for busy files, perhaps with a new key
        self._done: dict[int, str] = {}  # file id -> fingerprint, until the master has recorded it
        self._failures: dict[int, int] = {}  # busy file id -> failed attempts
        self._reasons: dict[int, str] = {}  # why files were not written, for the next report
        queues = [self._small] * SMALL_TASKS_MAX + [self._large] * LARGE_TASKS_MAX
        self._tasks = ParallelTasks("persist", len(queues), lambda: self._work(queues.pop()))
        self._something_is_done = asyncio.Event()
        self._is_idle = asyncio.Event()

    def start(self) -> None:
        self._tasks.start()

    async def close(self) -> None:
        await self._tasks.close()

    async def watch(self) -> None:
        """Wait indefinitely; raise the error of a task that ended, since the other tasks would soon fail, too."""
        await self._tasks.watch()

    async def run(self) -> None:
        """Report and fetch assignments until cancelled, and soon after a file is done."""
        failing = False
        while True:
            pause_s, count, has_reported = self._interval_s * self._link.poll_factor, 0, bool(self._done)
            try:
                count = await self.exchange()
                failing = False
            except AlluxioError as error:
                # An official master has this call, but replies INTERNAL: its own job service persists files.
                if not is_retryable(error):
                    pause_s = REFUSED_PAUSE_S
                if not failing:
                    log.warning("Cannot fetch the list of files to persist: %s", error)
                failing = True
            if failing or not self._done:
                self._something_is_done.clear()
            await wait_for_event(self._something_is_done, pause_s)
            if self._something_is_done.is_set():
                await self._gather(has_backlog=count >= BACKLOG_FILES, is_steady=has_reported and count > 1)
            elif not (failing or self._busy or self._done or self._reasons):
                await self._until_called(pause_s)

    async def _until_called(self, pause_s: float) -> None:
        """Wait until the leader may have orders."""
        news = self._link.news
        while not news.is_due(_may_have_orders, pause_s):
            await news.pause(_may_have_orders, pause_s, has_called=False)

    async def _gather(self, *, has_backlog: bool, is_steady: bool) -> None:
        """Let more files be written before the next report."""
        if not has_backlog:
            await asyncio.sleep(STEADY_GATHER_S if is_steady else GATHER_S)
        elif self._busy:
            self._is_idle.clear()
            await wait_for_event(self._is_idle, GATHER_S)

    async def exchange(self) -> int:
        """Report completed files and queue assigned ones; return how many were assigned."""
        if not self._worker_id():
            return 0
        reported = dict(self._done)
        failed, self._reasons = self._reasons, {}
        orders = await self._link.files_to_persist(
            self._worker_id(), reported, failed, self._timeout_s, self._uploading()
        )
        for file_id in reported:
            del self._done[file_id]
        for order in orders:
            self._accept(order)
        return len(orders)

    def _uploading(self) -> list[int]:
        """Return the files that only wait for a bucket, so that no other worker would store them sooner."""
        orders = (order for order in self._busy.values() if order.file_id not in self._failures)
        return [order.file_id for order in orders if is_bucket(order.temp_ufs_path)]

    def _accept(self, order: PersistOrder) -> None:
        if order.file_id in self._busy:
            self._later[order.file_id] = order
        elif order.file_id not in self._done and len(self._busy) < FILES_MAX:
            self._busy[order.file_id] = order
            self._queue(order)

    def _queue(self, order: PersistOrder) -> None:
        (self._small if _is_small(order) else self._large).put_nowait(order)

    async def _work(self, queue: asyncio.Queue[PersistOrder]) -> None:
        while True:
            order = await queue.get()
            try:
                text = await self.persist(order)
                if text:
                    self._done[order.file_id] = text
                if text is not None:
                    self._metrics.add(counters.FILES_PERSISTED)
                later = self._later.get(order.file_id)
                self._leave(order.file_id)
                if text is None and later is not None:
                    self._accept(later)  # the master would not repeat this order for a minute
                self._something_is_done.set()
            except AlluxioError as error:
                self._fail(order, error)
            except InvariantViolated:
                raise
            except Exception as error:
                # The library of an under storage may raise any error; it must only fail this attempt, not all files.
                log.exception("File %d was not persisted because of an unexpected error", order.file_id)
                self._fail(order, Unavailable(f"{type(error).__name__}: {error}"))

    def _fail(self, order: PersistOrder, error: AlluxioError) -> None:
        file_id = order.file_id
        self._reasons[file_id] = str(error)
        failures = self._failures.get(file_id, 0) + 1
        if (
            isinstance(error, (BlockDoesNotExist, DataLoss, WorkerOutOfUse, *REFUSALS))
            or failures >= RETRY.attempts_max
        ):
            log.error("File %d was not persisted; the master chooses the worker that tries next: %s", file_id, error)
            self._leave(file_id)
            return
        self._failures[file_id] = failures
        pause_s = RETRY.pause_s(failures)
        log.warning("File %d was not persisted, next attempt in %.1f s: %s", file_id, pause_s, error)
        asyncio.get_running_loop().call_later(pause_s, self._queue, order)

    def _leave(self, file_id: int) -> None:
        self._busy.pop(file_id, None)
        self._later.pop(file_id, None)
        self._failures.pop(file_id, None)
        if not self._busy:
            self._is_idle.set()

    async def persist(self, order: PersistOrder) -> str | None:
        """Write one file, and return the fingerprint to report; "" if the master has recorded the file already.

        None if the order is outdated: the file was deleted or renamed, or another object has its key.
        """
        # A further attempt may have another mount, and a large file is worth the question whether it still exists.
        is_known = _is_small(order) and order.file_id not in self._failures
        info = order.info if is_known else await self._file(order.file_id)
        if info is None:
            return None
        count_for(info.owner)  # whose part of the storage's limits it uses
        try:
            async with self._uploader.mounts.using(info.mountId):
                return await self._write(order, info)
        except BlockDoesNotExist:
            if is_known and await self._file(order.file_id) is None:
                return None
            raise

    async def _write(self, order: PersistOrder, info: Any) -> str | None:
        if order.info is not None and order.info.ufsPath:
            return await self._publish(order, order.info)
        path, mount = order.temp_ufs_path, await self._uploader.mounts.get(info.mountId)
        options = replace(_options_of(info), is_provisional=True)
        await self._upload(order, info, Destination(info.mountId, path, options), None)
        status = await mount.ufs.status(path)
        if status is None or status.length_bytes != info.length:
            raise UfsError(f"{path} does not have {info.length} bytes after it was written.")
        log.debug("Wrote file %d to %s for the master to publish", order.file_id, path)
        return fingerprint.of_status(mount.ufs.type_name, status).text()

    async def _publish(self, order: PersistOrder, info: Any) -> str | None:
        """Store a file under its key in a bucket; return as `persist`."""
        publication = Publication(self._ask_master, info.mountId, info.ufsPath, order.file_id, "")
        stored = stored_part_of(info.xattr, order.file_id)
        options = replace(_options_of(info), extended_hash=None if stored is None else stored.content_hash)
        try:
            await self._upload(order, info, Destination(info.mountId, info.ufsPath, options), publication)
        except (ConditionFailed, NotFound) as error:
            if isinstance(error, (BlockDoesNotExist, UfsFileDoesNotExist)):
                raise
            return None
        return ""

    async def _ask_master(self, request: Any) -> Any:
        request.options.publication.isPersisted = True
        return await self._link.ask_of_mount(request)

    async def _file(self, file_id: int) -> Any | None:
        try:
            return await self._link.file_info(file_id)
        except NotFound:
            return None

    async def _upload(
        self, order: PersistOrder, info: Any, destination: Destination, publication: Publication | None
    ) -> None:
        """Store a file. What the storage has of one that has grown is copied there, if it can be."""
        block_ids = order.block_ids or tuple(info.blockIds)
        upload = await self._uploader.open(destination)
        try:
            stored = None if order.info is None else stored_part_of(order.info.xattr, order.file_id)
            if stored is not None and info.ufsPath:
                await upload.transfer.copy_start(*stored, info.ufsPath)
                await upload.transfer.rewind()
            for block_id in block_ids:
                await self._append(upload, order, BlockId(block_id))
            if (length_bytes := upload.transfer.position) != info.length:
                raise Unavailable(f"File {order.file_id} has {info.length} bytes; its blocks here have {length_bytes}.")
            await upload.publish(publication)
        finally:
            await upload.discard()

    async def _append(self, upload: Upload, order: PersistOrder, block_id: BlockId) -> None:
        """Append a block from wherever it is. Raises BlockDoesNotExist."""
        info = order.info
        reader = await self._uploader.readers.open(block_id) or await self._open_outgrown(block_id)
        if reader is not None or not order.is_scattered:
            await upload.append(require_block(block_id, reader))
            return
        mount = await self._uploader.mounts.get(info.mountId)
        stored_at = mount.block_path(block_id) if block_id in order.overflowed_ids else None
        length_bytes = min(info.blockSizeBytes, info.length - upload.transfer.position)
        try:
            places = BlockPlaces(block_id, length_bytes, await self._holders_of(block_id), stored_at)
            await upload.transfer.append_foreign(places)
        except (NotFound, InvalidArgument) as error:  # its worker may be restarting, or its file be deleted
            raise Unavailable(f"Block {block_id} cannot be read from another place: {error}") from error


def _may_have_orders(news: News) -> bool:
    return news.mayHaveOrders


def _is_small(order: PersistOrder) -> bool:
    return order.info is not None and bool(order.info.length <= SMALL_BYTES_MAX)


def _options_of(info: Any) -> CreateOptions:
    xattr = attributes.of_object(info.xattr)
    return CreateOptions(info.owner, info.group, info.mode & 0o777, length_bytes=info.length, xattr=xattr)
