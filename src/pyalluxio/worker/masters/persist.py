"""Persists files on the master's command.

The master sends a file's id, its blocks and a temporary name; this worker copies the blocks into a file with that name
in the under storage and reports that with its next heartbeat. The master then gives the file its final name, which may
have changed meanwhile. A file that fails is tried again a few times, after pauses that double; then it waits until the
master assigns it again.

In a bucket, the master also sends the file's key. The worker then stores it there with the master's permission, like a
file that is written through, and the end of that publication is its report.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing, suppress
from typing import Any

from msgspec.structs import replace

from pyalluxio.errors import (
    REFUSALS,
    AlluxioError,
    BlockDoesNotExist,
    DataLoss,
    InvariantViolated,
    NotFound,
    UfsError,
    UfsFileDoesNotExist,
    Unavailable,
)
from pyalluxio.ids import BlockId
from pyalluxio.obs.request_id import count_for
from pyalluxio.retry import RetryPolicy, is_retryable
from pyalluxio.ufs import ConditionFailed, CreateOptions, UfsWriter, attributes, fingerprint
from pyalluxio.ufs.digest import Digest
from pyalluxio.wire.appends import stored_part_of
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.local_blocks import LocalBlocks
from pyalluxio.worker.masters.master_link import MasterLink, PersistOrder
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.parallel_tasks import ParallelTasks
from pyalluxio.worker.ufs.publishing import Publication
from pyalluxio.worker.ufs.ufs_mounts import Mount, UfsMounts

log = logging.getLogger(__name__)

TASKS_MAX = 4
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
_COPY_BYTES = 4 << 20


class Persister:
    """Persists files in a few tasks; call `start` before, and `close` after."""

    def __init__(
        self,
        link: MasterLink,
        worker_id: Callable[[], int],
        blocks: LocalBlocks,
        mounts: UfsMounts,
        metrics: WorkerMetrics,
        interval_s: float = 1.0,
        timeout_s: float = 300.0,
    ) -> None:
        self._link = link
        self._worker_id = worker_id
        self._blocks = blocks
        self._mounts = mounts
        self._metrics = metrics
        self._interval_s = interval_s
        self._timeout_s = timeout_s
        self._queue: asyncio.Queue[PersistOrder] = asyncio.Queue()
        self._busy: set[int] = set()
        self._later: dict[int, PersistOrder] = {}  # orders for busy files, perhaps with a new key
        self._done: dict[int, str] = {}  # file id -> fingerprint, until the master has recorded it
        self._failures: dict[int, int] = {}  # busy file id -> failed attempts
        self._reasons: dict[int, str] = {}  # why files were not written, for the next report
        self._tasks = ParallelTasks("persist", TASKS_MAX, self._work)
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
            with suppress(TimeoutError):
                async with asyncio.timeout(pause_s):
                    await self._something_is_done.wait()
                await self._gather(has_backlog=count >= BACKLOG_FILES, is_steady=has_reported and count > 1)

    async def _gather(self, *, has_backlog: bool, is_steady: bool) -> None:
        """Let more files be written before the next report. Raises TimeoutError."""
        if not has_backlog:
            await asyncio.sleep(STEADY_GATHER_S if is_steady else GATHER_S)
        elif self._busy:
            self._is_idle.clear()
            async with asyncio.timeout(GATHER_S):
                await self._is_idle.wait()

    async def exchange(self) -> int:
        """Report completed files and queue assigned ones; return how many were assigned."""
        if not self._worker_id():
            return 0
        reported = dict(self._done)
        failed, self._reasons = self._reasons, {}
        orders = await self._link.files_to_persist(self._worker_id(), reported, failed, self._timeout_s)
        for file_id in reported:
            del self._done[file_id]
        for order in orders:
            self._accept(order)
        return len(orders)

    def _accept(self, order: PersistOrder) -> None:
        if order.file_id in self._busy:
            self._later[order.file_id] = order
        elif order.file_id not in self._done and len(self._busy) < FILES_MAX:
            self._busy.add(order.file_id)
            self._queue.put_nowait(order)

    async def _work(self) -> None:
        while True:
            order = await self._queue.get()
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
        if isinstance(error, (BlockDoesNotExist, DataLoss, *REFUSALS)) or failures >= RETRY.attempts_max:
            log.error("File %d was not persisted; the master chooses the worker that tries next: %s", file_id, error)
            self._leave(file_id)
            return
        self._failures[file_id] = failures
        pause_s = RETRY.pause_s(failures)
        log.warning("File %d was not persisted, next attempt in %.1f s: %s", file_id, pause_s, error)
        asyncio.get_running_loop().call_later(pause_s, self._queue.put_nowait, order)

    def _leave(self, file_id: int) -> None:
        self._busy.discard(file_id)
        self._later.pop(file_id, None)
        self._failures.pop(file_id, None)
        if not self._busy:
            self._is_idle.set()

    async def persist(self, order: PersistOrder) -> str | None:
        """Write one file, and return the fingerprint to report; "" if the master has recorded the file already.

        None if the order is outdated: the file was deleted or renamed, or another object has its key.
        """
        # A further attempt may have another mount, and a large file is worth the question whether it still exists.
        is_known = order.info is not None and order.info.length <= _COPY_BYTES and order.file_id not in self._failures
        info = order.info if is_known else await self._file(order.file_id)
        if info is None:
            return None
        count_for(info.owner)  # whose part of the storage's limits it uses
        try:
            return await self._write(order, info)
        except BlockDoesNotExist:
            if is_known and await self._file(order.file_id) is None:
                return None
            raise

    async def _write(self, order: PersistOrder, info: Any) -> str | None:
        if order.info is not None and order.info.ufsPath:
            return await self._publish(order, order.info)
        path, mount = order.temp_ufs_path, await self._mounts.get(info.mountId)
        options = replace(_options_of(info), is_provisional=True)
        if info.length <= _COPY_BYTES:
            async with aclosing(self._content(order, info)) as parts:
                status = await mount.ufs.write(path, b"".join([part async for part in parts]), options)
            self._metrics.add(counters.BYTES_WRITTEN_PER_UFS, info.length, mount.uri)
        else:
            writer = await mount.ufs.create(path, options)
            try:
                await self._fill(writer, order, info, mount)
                await writer.close()
            except BaseException:
                await writer.abort()
                raise
            status = await mount.ufs.status(path)
        if status is None or status.length_bytes != info.length:
            raise UfsError(f"{path} does not have {info.length} bytes after it was written.")
        log.debug("Wrote file %d to %s for the master to publish", order.file_id, path)
        return fingerprint.of_status(mount.ufs.type_name, status).text()

    async def _publish(self, order: PersistOrder, info: Any) -> str | None:
        """Store a file under its key in a bucket; return as `persist`."""
        mount = await self._mounts.get(info.mountId)
        publication = Publication(self._ask_master, info.mountId, info.ufsPath, order.file_id, "")
        stored = stored_part_of(info.xattr, order.file_id)
        options = replace(_options_of(info), extended_hash=None if stored is None else stored.content_hash)
        writer = await mount.ufs.create(info.ufsPath, options)
        digest = Digest()
        try:
            await self._fill(writer, order, info, mount, digest)
            async with publication.agreed(info.length, await writer.expected_hash(), digest) as published:
                published.content_hash = await writer.close(condition=published.condition)
                published.length_bytes = info.length
        except (ConditionFailed, NotFound) as error:
            await writer.abort()
            if isinstance(error, (BlockDoesNotExist, UfsFileDoesNotExist)):
                raise
            return None
        except BaseException:
            await writer.abort()
            raise
        return ""

    async def _ask_master(self, request: Any) -> Any:
        request.options.publication.isPersisted = True
        return await self._link.ask_of_mount(request)

    async def _file(self, file_id: int) -> Any | None:
        try:
            return await self._link.file_info(file_id)
        except NotFound:
            return None

    async def _fill(
        self, writer: UfsWriter, order: PersistOrder, info: Any, mount: Mount, digest: Digest | None = None
    ) -> None:
        """Write the content of a file. What the storage has of one that has grown is copied there, if it can be."""
        stored, copied_bytes = None if order.info is None else stored_part_of(order.info.xattr, order.file_id), 0
        if stored is not None and info.ufsPath:
            copied_bytes = await writer.copy_start(*stored, info.ufsPath)
        async with aclosing(self._content(order, info)) as parts:
            async for part in parts:
                if digest is not None:
                    await digest.write(part)
                rest, copied_bytes = part[copied_bytes:], max(0, copied_bytes - len(part))
                await (writer.write(rest) if rest else asyncio.sleep(0))
                self._metrics.add(counters.BYTES_WRITTEN_PER_UFS, len(rest), mount.uri)

    async def _content(self, order: PersistOrder, info: Any) -> AsyncGenerator[bytes, None]:
        """Yield the bytes of a file in parts. Raises BlockDoesNotExist; Unavailable: they are not its length."""
        length_bytes = 0
        for block_id in order.block_ids or info.blockIds:
            reader = await self._blocks.open_reader(BlockId(block_id))
            reader = reader or await self._blocks.open_outgrown(BlockId(block_id))
            if reader is None:
                raise BlockDoesNotExist(f"Block {block_id} is not on this worker.")
            try:
                length_bytes += reader.length_bytes
                if length_bytes > info.length:
                    break
                for position in range(0, reader.length_bytes, _COPY_BYTES):
                    yield await reader.read(position, min(_COPY_BYTES, reader.length_bytes - position))
            finally:
                reader.close()
        if length_bytes != info.length:
            raise Unavailable(f"File {order.file_id} has {info.length} bytes; its blocks here have {length_bytes}.")


def _options_of(info: Any) -> CreateOptions:
    xattr = attributes.of_object(info.xattr)
    return CreateOptions(info.owner, info.group, info.mode & 0o777, length_bytes=info.length, xattr=xattr)
