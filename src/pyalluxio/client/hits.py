"""Asks a worker for a path in place of the leader: one round trip brings a file's status and bytes.

The worker answers under a lease, or asks the leader itself (`docs/internals/leases.md`). So its answer is
the one that the leader would give. `read/routes.py` decides what is asked; this module chooses the worker.

Rule 1: the path's worker follows from a hash (`ownership.py`). A hot file is asked for at a worker that has the range,
        which saves the second round trip, and spreads its readers over its replicas.
Rule 2: only a missing name, and a read that the bucket refuses for good, fail here. After any other refusal or error,
        or a late reply, the caller asks the leader.
Rule 3: no read waits for a worker that has failed here, or for a newer list of workers. Both are asked in the
        background, so that readers of cached files do not notice a fail-over.
Rule 4: a reader beside a worker asks like any other, and counts what other hosts send it (`local_copies.py`). Only if
        it can open block files without a request does it take no more than small ranges from its own host.
Rule 5: a request names its cluster, since a worker of another one may have taken the address of a listed worker.
Rule 6: the path's worker may have to ask the leader or the bucket. It says so first; that wait is hedged as cold.
Rule 7: a worker that has just answered for an object of its own is left only if it stalls, and not if it is merely
        busy. The leader would have to ask it, too, and would keep an inode of each such object.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections import deque
from collections.abc import Callable
from contextlib import AbstractContextManager, suppress
from functools import partial
from typing import TYPE_CHECKING, NamedTuple, Protocol

from pyalluxio.client.callers_thread import on_loop
from pyalluxio.client.file_info import FileInfo, WorkerAddress, WorkerInfo, file_info
from pyalluxio.client.file_version import FileVersion
from pyalluxio.client.local_copies import UnreportedReads, allows_another_copy, request_copy
from pyalluxio.client.ownership import owner, slot_of
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import FINAL_IN_STORAGE, AlluxioError, DeadlineExceeded, FileDoesNotExist
from pyalluxio.hedging.policy import SAMPLES_MAX, STORAGE_AFTER_S, STORAGE_BYTES_MAX
from pyalluxio.wire.blocks.read_frames import (
    ASKS_STORAGE,
    DATA_BYTES_MAX,
    FETCHES,
    HAS_RANGE,
    HAS_REPLICAS,
    IS_ABSENT,
    IS_FETCHED,
    IS_OWNED,
    LOOKS,
    MOVES,
    NO_CACHE,
    ONLY_WHOLE,
    PATH,
    REQUEST,
    STORAGE_WAIT_S,
    WITH_STATUS,
)
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.links.read_link import LATE_S
from pyalluxio.wire.pace import poll_factor

if TYPE_CHECKING:
    import random

    from pyalluxio.client.settings import Settings
    from pyalluxio.client.silent_workers import SilentWorkers
    from pyalluxio.wire.client.channel import Channel
    from pyalluxio.wire.links.read_link import ReadLink

log = logging.getLogger(__name__)

# A worker waits neither for its disks nor for the leader before it answers.
TIMEOUT_S = 1.0
OWNER_FACTOR = 3
ASK_AGAIN_AFTER_S = 1.0
FIRST_LIST_WAIT_S = 0.25
# Recent statuses are kept, and sent and parsed again only when they have changed. Parsed, they take ten times as much.
KEPT_MAX, KEPT_BYTES_MAX = 256, 2 << 20
# Other workers than the path's have to ask the leader for a status every few seconds, which only a hot file is worth.
# One that has replicas is probably read by other clients, too.
HOT_READS_PER_S, HOT_REPLICATED_READS_PER_S = 50, 4
OFFSET_MAX = 1 << 62


class Context(Protocol):
    """What this needs of a client's context."""

    loop: asyncio.AbstractEventLoop
    clock: Callable[[], float]
    chance: random.Random
    workers_known: list[WorkerInfo]

    @property
    def settings(self) -> Settings: ...
    @property
    def silent(self) -> SilentWorkers: ...
    def settings_at(self, path: str) -> Settings: ...
    def channel(self, address: WorkerAddress) -> Channel: ...
    def has_called(self, address: WorkerAddress) -> bool: ...
    async def workers(self) -> list[WorkerInfo]: ...


class _Status:
    """A serialized FileInfo. Parsing all of it would add a fifth to a hit, so that is left until it is needed."""

    message: pb.FileInfo | None = None
    parsed: FileInfo | None = None
    has_replicas = False
    warm_until_s = 0.0  # each read moves it

    def __init__(self, stamp: int, text: bytes) -> None:
        self.stamp, self.text = stamp, text
        self.holders: dict[int, _Route | None] = {}  # of a hot file, by the index of the block

    def decode(self) -> pb.FileInfo:
        if self.message is None:
            assert self.text, "the caller has asked for the status"
            self.message = pb.FileInfo.FromString(self.text)
        return self.message

    def parse(self) -> FileInfo:
        parsed = self.parsed = file_info(self.decode())
        return parsed

    def is_hot(self, now_s: float) -> bool:
        """Count a read, and return whether the recent ones are half a second ahead of the rate of a hot file."""
        rate = HOT_REPLICATED_READS_PER_S if self.has_replicas else HOT_READS_PER_S
        self.warm_until_s = min(max(self.warm_until_s, now_s) + 1 / rate, now_s + 2)
        return self.warm_until_s > now_s + 0.5


_NO_STATUS = _Status(0, b"")


class Hit(FileVersion):
    """A worker's answer for a complete file that this user may read. Its `stamp` changes with the status."""

    is_owned = False  # see IS_OWNED

    def __init__(self, length: int, stamp: int, encoded: _Status, is_fetched: bool) -> None:
        self.length, self.stamp, self._encoded, self.is_fetched = length, stamp, encoded, is_fetched

    @property
    def message(self) -> pb.FileInfo:
        """The status as it travels, for callers that need few of its fields."""
        return self._encoded.decode()

    @property
    def status(self) -> FileInfo:
        return self._encoded.parsed or self._encoded.parse()

    @property
    def is_directory(self) -> bool:
        return self.message.folder

    @property
    def is_cached(self) -> bool:
        return all(block.blockInfo.locations for block in self.message.fileBlockInfos)


class _Route(NamedTuple):
    """A worker, and the longest range that is requested together with a path.

    is_elsewhere  it is on another host, while this one has a worker, too
    """

    address: WorkerAddress
    channel: Channel
    bytes_max: int
    is_elsewhere: bool


class Hits:
    """The workers of one client, as far as hits need them. `live` and `local` may be read in any thread."""

    def __init__(self, context: Context) -> None:
        self.live: dict[WorkerAddress, WorkerInfo] = {}
        self.local: list[WorkerInfo] = []  # the workers on this host
        self.unreported = UnreportedReads()
        self._context = context
        self._workers: list[WorkerInfo] | None = None
        self._listed_until_s = -math.inf
        self._holders: list[WorkerInfo] = []  # of leases
        self.cluster_id = ""
        self._routes: dict[int, _Route] = {}  # by slot
        self._kept: dict[str, _Status] = {}  # by path
        self._kept_bytes = 0
        self._failed: dict[WorkerAddress, float] = {}  # when each is tried again
        self._is_reading_owned = False  # by the latest answer
        self._unwatched_s: deque[float] = deque(maxlen=SAMPLES_MAX)  # of misses that were answered in time
        self._tasks = BackgroundTasks(expected=AlluxioError)
        self._is_closed = False

    async def look_up(self, path: str, flags: int, offset: int = 0, length: int = 0) -> Hit | None:
        """Send a PATH request of `read_frames.py`, from any thread; return None if the leader has to be asked."""
        now_s = self._context.clock()
        if self._workers is not self._context.workers_known or now_s > self._listed_until_s:
            await self.follow_workers()
        if not (self._holders and -OFFSET_MAX < offset < OFFSET_MAX):
            return None
        status = self._kept.get(path, _NO_STATUS)
        route = self._routes.get(slot := slot_of(path.encode())) or await self._route_of(slot)
        if length and status is not _NO_STATUS and status.is_hot(now_s):
            holder = await self._holder_of(status, offset)
            if (
                holder
                and holder != route
                and (hit := await self._ask(holder, path, status, flags & ~(FETCHES | LOOKS), offset, length))
            ):
                return hit
        return None if route is None else await self._ask(route, path, status, flags, offset, length)

    async def _ask(self, route: _Route, path: str, status: _Status, flags: int, offset: int, length: int) -> Hit | None:
        """status  the one that is kept for the path"""
        address, channel, bytes_max, is_elsewhere = route
        silent, name = self._context.silent, (self.cluster_id + path).encode()
        if silent.is_suspect(address) and (not self._is_reading_owned or silent.has_stalled(address)):
            return None
        is_counted = is_elsewhere and not flags & NO_CACHE
        if is_counted and self._context.settings_at(path).copies_at_once:
            length = 0  # the open file requests its copy
        elif length > bytes_max:
            length = bytes_max if flags & ONLY_WHOLE else 0
        link = (None if self._failed else channel.idle_link()) or await self._link_to(route, path)
        if link is None:
            return None
        try:
            link.timeout_s, link.when_late = self._timeout_s(), partial(self._watch, path, address)
            await link.ask(REQUEST.pack(PATH, flags, 0, len(name), status.stamp, offset, length) + name)
            is_hit = await link.next_frame()
            silent.hit_count += 1
            if link.marks & ASKS_STORAGE:
                link.timeout_s, link.when_late = (
                    STORAGE_WAIT_S + link.timeout_s,
                    partial(self._watch_cold, path, address),
                )
                link.late_s, began_s = STORAGE_AFTER_S, self._context.clock()
                is_hit = await link.next_frame()
                if link.marks & MOVES:
                    link.idle = None
                if (waited_s := self._context.clock() - began_s) < STORAGE_AFTER_S:
                    self._unwatched_s.append(waited_s)
            if not is_hit:
                return None
            if link.marks & IS_ABSENT:
                raise _absent(path)
            if link.stamp != status.stamp:
                status = self._keep(path, _Status(link.stamp, link.text)) if link.text else _NO_STATUS
            hit = Hit(link.file_bytes, link.stamp, status, link.marks & IS_FETCHED != 0)
            if hit.length:  # not for the folders on its way
                hit.is_owned = self._is_reading_owned = link.marks & IS_OWNED != 0
            if link.marks & HAS_RANGE:
                status.has_replicas = bool(link.marks & HAS_REPLICAS)
                hit.data = await link.whole_frame()
                if is_counted and (read_bytes := self.unreported.add(path, len(hit.data))):
                    report = partial(self._report, path, address, offset, read_bytes)
                    self._context.loop.call_soon_threadsafe(lambda: self._tasks.start(report(), "report-reads"))
            return hit
        except (*FINAL_IN_STORAGE, FileDoesNotExist):
            raise
        except AlluxioError as error:
            log.debug("The worker at %s has not answered for %s: %s", address, path, error)
            if isinstance(error, DeadlineExceeded):
                self._failed.setdefault(address, 0.0)
            return None
        finally:
            link.release()

    async def _report(self, path: str, source: WorkerAddress, offset: int, read_bytes: int) -> None:
        """Report the bytes of a path as those of the block that was read last, which is right on average."""
        hit = await self.look_up(path, WITH_STATUS) if self._context.settings_at(path).passive_cache else None
        if hit is None or not (local := self.local) or not hit.length:
            return
        file = hit.status
        index = (max(0, file.length + offset) if offset < 0 else offset) // file.block_size_bytes
        if index < len(file.blocks) and allows_another_copy(file, block := file.blocks[index]):
            target = self._context.channel(owner(block.block_id, local).address)
            await request_copy(target, source, file, block, read_bytes=read_bytes)

    def _keep(self, path: str, status: _Status) -> _Status:
        if len(self._kept) >= KEPT_MAX or self._kept_bytes >= KEPT_BYTES_MAX:
            # Readers' threads share this map, and evicting single entries would need a lock.
            self._kept, self._kept_bytes = {}, 0
        self._kept[path] = status
        self._kept_bytes += len(status.text)
        return status

    async def close(self) -> None:
        """End the work in the background."""
        self._is_closed, self._holders = True, []
        await self._tasks.close()

    # --- which worker is asked --------------------------------------------------------------------------------------

    async def follow_workers(self) -> None:
        """Take over the client's list of workers, and have an old one renewed; from any thread."""
        context = self._context
        if self._workers is context.workers_known and context.clock() <= self._listed_until_s:
            return
        await on_loop(context.loop)
        if context.clock() > self._listed_until_s and not self._is_closed:
            self._listed_until_s = math.inf
            self._tasks.start(self._list_workers(), "list-workers")
        if self._workers is None:
            await self._tasks.wait(FIRST_LIST_WAIT_S)
        if self._is_closed or self._workers is context.workers_known:
            return
        workers, _ = context.workers_known, context.silent  # which is made on the loop
        self.live = {worker.address: worker for worker in workers}
        local = [worker for worker in workers if context.settings.locality.is_local(worker.address)]
        holders = [worker for worker in workers if worker.holds_leases]
        if holders:
            self.cluster_id = holders[0].cluster_id
        if _claims(local) != _claims(self.local) or _claims(holders) != _claims(self._holders):
            self.local, self._holders = local, holders
            self._routes, self._kept, self._kept_bytes = {}, {}, 0
            self._failed = {address: at_s for address, at_s in self._failed.items() if address in self.live}
        self._workers = workers

    async def worker_of(self, path: str) -> WorkerAddress | None:
        """Return the worker that owns a path; None without leases, and if it has failed here."""
        await self.follow_workers()
        route = self._routes.get(slot := slot_of(path.encode())) or await self._route_of(slot)
        return None if route is None or route.address in self._failed else route.address

    async def _list_workers(self) -> None:
        try:
            await self._context.workers()
        finally:
            # An old list only causes misses, and those renew it at the usual interval.
            factor = poll_factor(len(self._context.workers_known))
            self._listed_until_s = self._context.clock() + factor * self._context.settings.workers_refresh_s

    async def _route_of(self, slot: int) -> _Route | None:
        routes, holders = self._routes, self._holders  # in this order: the loop may replace both meanwhile
        if not holders:
            return None
        route = routes[slot] = await self._route_to(owner(slot, holders).address)
        return route

    async def _route_to(self, address: WorkerAddress) -> _Route:
        context = self._context
        if not context.has_called(address):
            await on_loop(context.loop)
        channel, is_local = context.channel(address), context.settings.locality.is_local(address)
        opens_files = is_local and context.settings.short_circuit and channel.options.tls is None
        bytes_max = SMALL_BLOCK_BYTES_MAX if opens_files else DATA_BYTES_MAX
        return _Route(address, channel, bytes_max, bool(self.local) and not is_local)

    async def _holder_of(self, status: _Status, offset: int) -> _Route | None:
        """Return one of the nearest workers that have the block at an offset, and the same one next time."""
        file = status.parsed or status.parse()
        if offset < 0:
            offset = max(0, file.length + offset)
        if offset >= file.length or not file.blocks:
            return None
        if (index := offset // file.block_size_bytes) not in status.holders:
            workers = (
                self.live.get(one.address) for block in file.blocks[index : index + 1] for one in block.locations
            )
            addresses = [worker.address for worker in workers if worker and worker.holds_leases]
            self._context.chance.shuffle(addresses)
            nearest = min(addresses, key=self._context.settings.locality.distance, default=None)
            status.holders[index] = None if nearest is None else await self._route_to(nearest)
        return status.holders[index]

    # --- workers that do not answer at once -------------------------------------------------------------------------

    def _timeout_s(self) -> float:
        return TIMEOUT_S * OWNER_FACTOR if self._is_reading_owned else TIMEOUT_S

    def _detour_bytes(self, usual: int = 0) -> int:
        """Return what leaving a worker costs, as so many bytes from the storage."""
        return STORAGE_BYTES_MAX if self._is_reading_owned else usual

    def _watch(self, path: str, address: WorkerAddress) -> AbstractContextManager[object]:
        return self._context.silent.leaving(path, address, TIMEOUT_S, "path", self._detour_bytes()).after(LATE_S)

    def _watch_cold(self, path: str, address: WorkerAddress) -> AbstractContextManager[object]:
        timeout_s, leaving = STORAGE_WAIT_S + TIMEOUT_S, self._context.silent.leaving
        while self._unwatched_s:
            self._context.silent.hedges.record("miss", self._unwatched_s.popleft())
        size_bytes = self._detour_bytes(SMALL_BLOCK_BYTES_MAX)
        return leaving(path, address, timeout_s, "miss", size_bytes, is_cold=True).after(STORAGE_AFTER_S)

    async def _link_to(self, route: _Route, path: str) -> ReadLink | None:
        """Return a link, after a login if necessary; None if the worker fails, or has failed before."""
        context, address = self._context, route.address
        if address not in self._failed and (link := route.channel.idle_link()):
            return link
        await on_loop(context.loop)
        if address in self._failed:
            if self._failed[address] <= context.clock():
                self._failed[address] = math.inf
                self._tasks.start(self._try_again(route), "probe-worker")
            return None
        with suppress(AlluxioError, TimeoutError):
            async with asyncio.timeout(self._timeout_s()):
                with context.silent.leaving(path, address, TIMEOUT_S, "link", self._detour_bytes(), is_repeated=False):
                    return await route.channel.read_link(is_patient=self._is_reading_owned)
        self._failed.setdefault(address, 0.0)
        return None

    async def _try_again(self, route: _Route) -> None:
        try:
            if link := await route.channel.read_link():
                try:
                    link.timeout_s = TIMEOUT_S
                    await link.ask(REQUEST.pack(PATH, 0, 0, 1, 0, 0, 0) + b"/")
                    await link.next_frame()
                finally:
                    link.release()
            self._failed.pop(route.address, None)
        except AlluxioError:
            self._failed[route.address] = self._context.clock() + ASK_AGAIN_AFTER_S


def _claims(workers: list[WorkerInfo]) -> set[tuple[WorkerAddress, int]]:
    return {(worker.address, worker.capacity_bytes) for worker in workers}


def _absent(path: str) -> FileDoesNotExist:
    """A worker says that a name is missing only if it has a page of the folder; see `worker/objects/pages.py`."""
    error = FileDoesNotExist.at(path)
    error.is_parent_known = True
    return error
