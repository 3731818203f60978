"""Asks a worker for a path in place of the leader: one round trip brings a cached file's status and bytes.

The worker answers under a lease (`docs/internals/leases.md`), so its answer is the one that the leader would give.

Rule 1: the path's worker follows from a hash (`ownership.py`). A file with replicas that is read again and again is
        asked for at one of them.
Rule 2: nothing here fails. After a miss, an error or a late reply, the caller asks the leader.
Rule 3: no read waits for a worker that has failed here, or for a newer list of workers. Both are asked in the
        background, so that readers of cached files do not notice a fail-over.
Rule 4: a reader beside a worker gets only small ranges, and only from that worker. Otherwise it opens the file, to read
        the blocks on its host itself.
"""

from __future__ import annotations

import asyncio
import logging
import math
from collections.abc import Callable, Coroutine
from contextlib import AbstractContextManager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple, Protocol

from pyalluxio.client.callers_thread import on_loop
from pyalluxio.client.file_info import FileInfo, WorkerAddress, WorkerInfo, file_info
from pyalluxio.client.ownership import owner, slot_of
from pyalluxio.client.quiet_task import quiet_task
from pyalluxio.errors import AlluxioError, DeadlineExceeded
from pyalluxio.wire.blocks.buffers import blank
from pyalluxio.wire.blocks.read_frames import (
    DATA_BYTES_MAX,
    HAS_RANGE,
    HAS_REPLICAS,
    KEEPS_ACCESS_TIME,
    LAST,
    NO_CACHE,
    ONLY_WHOLE,
    PATH,
    REQUEST,
    WITH_STATUS,
)
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.links.read_link import LATE_S, LinkFailed

if TYPE_CHECKING:
    import random

    from pyalluxio.client.settings import Settings
    from pyalluxio.client.silent_workers import SilentWorkers
    from pyalluxio.wire.client.channel import Channel
    from pyalluxio.wire.links.read_link import ReadLink

log = logging.getLogger(__name__)

# A worker waits neither for its disks nor for the leader before it answers.
TIMEOUT_S = 1.0
ASK_AGAIN_AFTER_S = 1.0
FIRST_LIST_WAIT_S = 0.25
# The status of a file with many blocks is kept, and sent and parsed again only when it has changed.
KEPT_FROM_BYTES, KEPT_MAX = 1 << 10, 256
REPLICATED_MAX = 1024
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

    message: Any = None
    parsed: FileInfo | None = None

    def __init__(self, stamp: int, text: bytes) -> None:
        self.stamp, self.text = stamp, text


_NO_STATUS = _Status(0, b"")


class Hit:
    """A worker's answer for a file that this user may read. It has a status with WITH_STATUS, or if it has no data.

    length  of the file
    stamp   changes with the status
    data    the range; None if it has to be read from the open file
    """

    __slots__ = ("_status", "data", "length", "stamp")

    def __init__(self, length: int, stamp: int, status: _Status) -> None:
        self.length, self.stamp, self._status = length, stamp, status
        self.data: bytes | None = None

    @property
    def message(self) -> Any:
        """The status as it travels, for callers that need few of its fields."""
        status = self._status
        if status.message is None:
            assert status.text, "the caller has asked for the status"
            status.message = pb.FileInfo.FromString(status.text)
        return status.message

    @property
    def status(self) -> FileInfo:
        status = self._status
        if status.parsed is None:
            status.parsed = file_info(self.message)
        return status.parsed


class _Route(NamedTuple):
    """A worker, and the longest range that is requested together with a path."""

    address: WorkerAddress
    channel: Channel
    bytes_max: int


class Hits:
    """The workers of one client, as far as hits need them. `live` and `local` may be read in any thread."""

    def __init__(self, context: Context) -> None:
        self.live: dict[WorkerAddress, WorkerInfo] = {}
        self.local: WorkerAddress | None = None  # a worker on this host
        self._context = context
        self._workers: list[WorkerInfo] | None = None
        self._listed_until_s = -math.inf
        self._holders: list[WorkerInfo] = []  # of leases
        self._routes: dict[int, _Route] = {}  # by slot
        self._replicated: dict[str, _Route | None] = {}  # by path; None after its first read
        self._kept: dict[str, _Status] = {}  # by path
        self._failed: dict[WorkerAddress, float] = {}  # when each is tried again
        self._tasks: set[asyncio.Future[None]] = set()
        self._is_closed = False

    async def look_up(
        self, path: str, flags: int, offset: int = 0, length: int = 0, read_type: str | None = None
    ) -> Hit | None:
        """Return a file and a range of it, from any thread; None if the leader has to be asked.

        flags  those of a PATH in `read_frames.py`; the ones that follow from settings are added here
        """
        context = self._context
        settings = context.settings_at(path)
        if self._workers is not context.workers_known or context.clock() > self._listed_until_s:
            await self.follow_workers()
        if not (self._holders and settings.uses_leases and -OFFSET_MAX < offset < OFFSET_MAX):
            return None
        name = path.encode()
        route = self._replicated.get(path) or self._routes.get(slot := slot_of(name)) or await self._route_of(slot)
        if route is None or context.silent.is_suspect(route.address):
            return None
        read_type = read_type or settings.defaults.read_type
        if read_type == "CACHE_PROMOTE":
            length = 0
        elif length > route.bytes_max:
            length = route.bytes_max if flags & ONLY_WHOLE else 0
        if not length:
            flags |= WITH_STATUS
        if not settings.update_access_time:
            flags |= KEEPS_ACCESS_TIME
        if read_type == "NO_CACHE":
            flags |= NO_CACHE

        link = (None if self._failed else route.channel.idle_link()) or await self._link_to(route, path)
        if link is None:
            return None
        try:
            status = self._kept.get(path, _NO_STATUS)
            link.timeout_s, link.when_late = TIMEOUT_S, partial(self._watch, path, route.address)
            await link.ask(REQUEST.pack(PATH, flags, 0, len(name), status.stamp, offset, length) + name)
            is_hit = await link.next_frame()
            context.silent.hit_count += 1
            if not is_hit:
                return None
            if link.stamp != status.stamp:
                status = self._status_of(path, link) if link.text else _NO_STATUS
            hit, marks = Hit(link.file_bytes, link.stamp, status), link.marks
            if marks & HAS_RANGE and length:
                hit.data = await _data_of(link)
        except AlluxioError as error:
            log.debug("The worker at %s has not answered for %s: %s", route.address, path, error)
            if isinstance(error, DeadlineExceeded):
                self._failed.setdefault(route.address, 0.0)
            return None
        finally:
            link.release()
        if marks & HAS_REPLICAS:
            await self._spread(path, hit)
        elif self._replicated:
            self._replicated.pop(path, None)
        return hit

    def _status_of(self, path: str, link: ReadLink) -> _Status:
        status = _Status(link.stamp, link.text)
        if len(link.text) >= KEPT_FROM_BYTES:
            if len(self._kept) >= KEPT_MAX:
                self._kept.clear()
            self._kept[path] = status
        return status

    async def close(self) -> None:
        """End the work in the background."""
        self._is_closed, self._holders = True, []
        for task in self._tasks:
            task.cancel()
        await asyncio.gather(*self._tasks, return_exceptions=True)

    # --- which worker is asked --------------------------------------------------------------------------------------

    async def follow_workers(self) -> None:
        """Take over the client's list of workers, and have an old one renewed; from any thread."""
        context = self._context
        if self._workers is context.workers_known and context.clock() <= self._listed_until_s:
            return
        await on_loop(context.loop)
        if context.clock() > self._listed_until_s and not self._is_closed:
            self._listed_until_s = math.inf
            self._start(self._list_workers())
        if self._workers is None and self._tasks:
            await asyncio.wait(self._tasks, timeout=FIRST_LIST_WAIT_S)
        if self._is_closed:
            return
        workers, _ = context.workers_known, context.silent  # which is made on the loop
        self.live = {worker.address: worker for worker in workers}
        local = next(filter(context.settings.locality.is_local, self.live), None)
        holders = [worker for worker in workers if worker.holds_leases]
        if local != self.local or _claims(holders) != _claims(self._holders):
            self.local, self._holders = local, holders
            self._routes, self._replicated = {}, {}
            self._failed = {address: at_s for address, at_s in self._failed.items() if address in self.live}
        self._workers = workers

    async def _list_workers(self) -> None:
        try:
            await self._context.workers()
        finally:
            self._listed_until_s = self._context.clock() + self._context.settings.workers_refresh_s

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
        bytes_max = DATA_BYTES_MAX
        if self.local is not None:
            bytes_max = SMALL_BLOCK_BYTES_MAX if context.settings.locality.is_local(address) else 0
        return _Route(address, context.channel(address), bytes_max)

    async def _spread(self, path: str, hit: Hit) -> None:
        """Note that a file has replicas, and choose one of the nearest for its further reads."""
        replicated, context = self._replicated, self._context
        if path not in replicated:
            if len(replicated) >= REPLICATED_MAX:
                replicated.clear()
            replicated[path] = None
        elif replicated.get(path) is None and len(blocks := hit.status.blocks) == 1:
            workers = filter(None, (self.live.get(location.address) for location in blocks[0].locations))
            addresses = [worker.address for worker in workers if worker.holds_leases]
            context.chance.shuffle(addresses)
            if addresses:
                replicated[path] = await self._route_to(min(addresses, key=context.settings.locality.distance))

    # --- workers that do not answer at once -------------------------------------------------------------------------

    def _watch(self, path: str, address: WorkerAddress) -> AbstractContextManager[object]:
        return self._context.silent.leaving(path, address, TIMEOUT_S, "path").after(LATE_S)

    async def _link_to(self, route: _Route, path: str) -> ReadLink | None:
        """Return a link, after a login if necessary; None if the worker fails, or has failed before."""
        context, address = self._context, route.address
        if address not in self._failed and (link := route.channel.idle_link()):
            return link
        await on_loop(context.loop)
        if address in self._failed:
            if self._failed[address] <= context.clock():
                self._failed[address] = math.inf
                self._start(self._try_again(route))
            return None
        with suppress(AlluxioError, TimeoutError):
            async with asyncio.timeout(TIMEOUT_S):
                with context.silent.leaving(path, address, TIMEOUT_S, "link", is_repeated=False):
                    return await route.channel.read_link()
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

    def _start(self, work: Coroutine[Any, Any, None]) -> None:
        task = quiet_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)


async def _data_of(link: ReadLink) -> bytes:
    """Return the range of a reply whose first head has arrived. It is nearly always one frame, and then not copied."""
    data = b""
    while True:
        if link.left_bytes:
            content = blank(link.left_bytes)
            await link.fill(content.getbuffer())
            data += content.getvalue()
        if link.marks & LAST:
            return data
        if len(data) > DATA_BYTES_MAX or not await link.next_frame():
            raise LinkFailed("The worker has not sent the range that was requested.")


def _claims(workers: list[WorkerInfo]) -> set[tuple[WorkerAddress, int]]:
    return {(worker.address, worker.capacity_bytes) for worker in workers}
