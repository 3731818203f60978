"""The answer for a path without a lease, in the process that has the reader's link.

    reader ──path──> this process ──OpenFiles──> leader ─> a status: as for a hit, or from the fetch of its block
                          │                            └─> a ticket
                          ├──one GET──> bucket ─> the reader gets its range from memory
                          └─> the main process returns the ticket with others, and caches the content (`arrivals.py`)

Rule 1: a reader waits for that return unless its ticket is leased, was not recalled until the bucket's reply, and the
        reader needs no id.
Rule 2: a ticket is returned in any case, also if its reader has left: others may wait for it.
Rule 3: after any doubt the reader asks the leader. Only a final refusal of the bucket is its answer, and only if it is
        reading: an archived object can still be opened.
Rule 4: a slow GET is not broken off. Its ticket is returned unused, and its reader comes back by way of the leader
        for the same bytes (`ufs/late_objects.py`). So does the reader of an object that is longer than the GET.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable
from contextlib import AbstractAsyncContextManager, suppress
from typing import Any, Final, NamedTuple, Protocol

from pyalluxio.background import BackgroundTasks
from pyalluxio.errors import FINAL_IN_STORAGE, AlluxioError
from pyalluxio.shielding import quiet_task
from pyalluxio.ufs import fingerprint
from pyalluxio.ufs.attributes import as_xattr
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.objects import Fetched
from pyalluxio.ufs.patience import briefly
from pyalluxio.ufs.stored_etag import ETAG, etag_of
from pyalluxio.wire.auth import users
from pyalluxio.wire.blocks import read_frames as frames
from pyalluxio.wire.blocks.checksums import Bytes
from pyalluxio.wire.blocks.frames import data_and_checksum
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.gen.block_worker_pb2 import ReadRequest
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.wire.leases import FETCHED_WITHIN_S, PATH_BYTES_MAX, Standing, may_be_fetched
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.leases.questions import CallLeader, Questions
from pyalluxio.worker.leases.table import Leased, LeaseTable, boot_time_s
from pyalluxio.worker.leases.table_writer import leased_of, stamp_of
from pyalluxio.worker.rpc.arrivals import Arrival
from pyalluxio.worker.rpc.sending import Source
from pyalluxio.worker.ufs.late_objects import LateObject, ObjectPlace
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

log = logging.getLogger(__name__)

WHOLE_BYTES_MAX: Final = 4 << 20  # from here on, several connections are faster than one
UNDER_WAY_MAX: Final = 1024
# Of the requests under way. Most objects are far shorter than what is requested, and take no more than their length.
REQUESTED_BYTES_MAX = 256 << 20


class Keeper(Protocol):
    """What this needs of the main process."""

    def opened(self, call: Call, request: Any, *, finishes: bool = True) -> AbstractAsyncContextManager[Source]:
        """Check a ReadRequest, and give its source. finishes  the caller is going to call its `finish`"""

    def hand_over(self, arrival: Arrival) -> None:
        """Have a ticket returned, and its content cached."""

    async def adopt(self, call: Call, arrival: Arrival) -> bytes:
        """Do the same at once, and return the serialized Status of the file; empty if the leader has refused."""

    async def share_late(self, place: ObjectPlace, request: Awaitable[LateObject]) -> None:
        """Await a GET that has outlasted its ticket, and let the readers of its block have the result."""


class Wish(NamedTuple):
    """What a reader wants of a path; see `read_frames`."""

    flags: int
    begin: int
    length: int

    def ends_with(self, error: Exception) -> bool:
        """Return whether an error of the bucket is the answer, by rule 3."""
        is_reading = self.length and (self.flags & frames.ONLY_HEADERS or not self.flags & frames.WITH_STATUS)
        return bool(is_reading) and isinstance(error, FINAL_IN_STORAGE)

    @property
    def fetched_bytes_max(self) -> int:
        """The length up to which a file is fetched as a whole. Whoever only opens it may need little of it."""
        is_read_whole = self.flags & frames.IS_AHEAD or (
            self.flags & frames.ONLY_WHOLE and not frames.needs_id(self.flags)
        )
        return WHOLE_BYTES_MAX if is_read_whole else min(max(self.length, SMALL_BLOCK_BYTES_MAX), WHOLE_BYTES_MAX)

    def part_of(self, file_bytes: int) -> range:
        """Return what is sent of a file that has just been fetched."""
        part = range(file_bytes) if self.flags & frames.ONLY_WHOLE else range(file_bytes)[self.begin :][: self.length]
        return part if len(part) <= frames.DATA_BYTES_MAX else range(0)


class Answer(NamedTuple):
    """A file that was not cached. Without `data`, the reader opens it by its status."""

    length: int
    stamp: int
    status: bytes
    data: Bytes


Found = Leased | Answer | AlluxioError | None


class Misses:
    """The misses of one process."""

    def __init__(self, table: LeaseTable, call_leader: CallLeader, mounts: UfsMounts, main: Keeper) -> None:
        self._table = table
        self._questions = Questions(table, call_leader)
        self._mounts = mounts
        self._main = main
        self._tasks = BackgroundTasks(expected=AlluxioError)
        self._requested_bytes = 0

    def begin(self, call: Call, subject: bytes, wish: Wish) -> asyncio.Task[Found] | None:
        """Begin to find a file, in a task that outlives its reader; None if the leader has to be asked."""
        head = self._table.head()
        path = (key := subject.removeprefix(head.cluster_id)).decode(errors="surrogateescape")
        if key[:1] != b"/" or len(key) > PATH_BYTES_MAX:  # as after the id of another cluster
            return None
        if not (may_be_fetched(path) and self._questions.are_answered(head) and len(self._tasks) < UNDER_WAY_MAX):
            self._table.note_miss(key)
            return None
        return self._tasks.start(self._find(call, path, wish), "miss")

    def close(self) -> None:
        self._tasks.cancel()

    async def _find(self, call: Call, path: str, wish: Wish) -> Found:
        user, began_s = users.holder_of(call.identity), boot_time_s()
        question = pb.Question(path=path, user=user, flags=wish.flags, lengthMax=wish.fetched_bytes_max)
        opening, holder = await self._questions.ask(question)
        while opening.isBusy and boot_time_s() < began_s + frames.STORAGE_WAIT_S:
            opening, holder = await self._questions.ask_again(question)
        try:
            if opening.HasField("ticket"):
                report = pb.FetchedObject(question=question, ticket=opening.ticket)
                return await self._by_ticket(call, report, holder, wish, began_s)
        except AlluxioError as error:  # of the main process
            log.debug("%s has to be opened at the leader: %s", path, error)
        if not opening.isOwner:
            self._table.note_miss(path.encode())
        file = self._file_of(opening.status, call, wish)
        return await self._by_block(call, file, wish) if file and opening.isOwner else file

    def _file_of(self, status: Any, call: Call, wish: Wish) -> Leased | None:
        if not status.info or (status.lacksAttributes and wish.flags & frames.WITH_ATTRIBUTES):
            return None
        return self._table.for_caller(leased_of(status, FileInfo.FromString(status.info), 0.0, 0), call.identity)

    async def _by_block(self, call: Call, file: Leased, wish: Wish) -> Found:
        """Read a small file whose status is known, by the fetch that all readers of its block share."""
        data: Bytes = b""
        if file.length <= SMALL_BLOCK_BYTES_MAX and len(wish.part_of(file.length)) == file.length:
            info = FileInfo.FromString(file.status)
            request = ReadRequest(block_id=file.block_ids[0], length=file.length, grant=info.grant or None)
            options, version = request.open_ufs_block_options, fingerprint.parse(info.ufsFingerprint)
            options.mountId, options.ufs_path, options.block_size = file.mount_id, info.ufsPath, file.length
            options.no_cache = bool(wish.flags & frames.NO_CACHE)
            options.contentHash = (version and version.content_hash) or ""
            try:
                async with self._main.opened(call, request, finishes=False) as source:
                    data = data_and_checksum(await source.response(file.length, is_summed=False))[0]
            except AlluxioError as error:
                if wish.ends_with(error):  # the read of the open file reports any other
                    return error
        return Answer(file.length, file.stamp, file.status, data if len(data) == file.length else b"")

    async def _by_ticket(self, call: Call, report: Any, holder: int, wish: Wish, began_s: float) -> Found:
        ticket, flags = report.ticket, wish.flags

        def return_unused() -> None:
            self._main.hand_over(Arrival(report.SerializeToString(), holder, call.identity.user, "", b"", 0, 0))

        request = quiet_task(self._get(ticket, with_attributes=bool(flags & frames.WITH_ATTRIBUTES)))
        try:
            await asyncio.wait((request,), timeout=began_s + frames.STORAGE_WAIT_S - boot_time_s())
            if not request.done():
                return_unused()
                path = (await self._mounts.get(ticket.mountId)).path_below(ticket.ufsPath)
                await self._main.share_late((ticket.mountId, path), _late_object(request))
                return None
        finally:
            request.cancel()
        try:
            fetched, uri = request.result()
        except AlluxioError as error:
            if wish.ends_with(error):
                return_unused()
                return error
            log.debug("The leader has to look up %s: %r", ticket.ufsPath, error)
            fetched, uri = None, ""
        content = (fetched and fetched.content) or b""
        part = wish.part_of(len(content))
        data = memoryview(content)[part.start : part.stop]
        if fetched is not None:
            describe(report.found, fetched)
        is_valid = ticket.HasField("number") and self._table.honours(Standing(holder, ticket.leadership, ticket.number))
        is_valid = is_valid and boot_time_s() < began_s + FETCHED_WITHIN_S
        is_expected = not ticket.HasField("contentHash") or ticket.contentHash == report.found.contentHash
        headers = _headers(report.found) if flags & frames.ONLY_HEADERS else b""
        report.wantsStatus = not (is_valid and is_expected and data and (headers or not flags & frames.WITH_STATUS))
        content = content or (fetched.start if fetched else b"")
        arrival = Arrival(report.SerializeToString(), holder, call.identity.user, uri, content, part.start, part.stop)
        if not report.wantsStatus:
            self._main.hand_over(arrival)
            return Answer(len(content), stamp_of(headers) if headers else 0, headers, data)
        file = self._file_of(pb.Status.FromString(await self._main.adopt(call, arrival)), call, wish)
        return None if file is None else Answer(file.length, file.stamp, file.status, data)

    async def _get(self, ticket: Any, *, with_attributes: bool) -> tuple[Fetched | None, str]:
        """Return the object of a ticket whatever its version is, and the URI of its mount."""
        self._requested_bytes += ticket.lengthMax
        try:
            mount = await self._mounts.get(ticket.mountId)
            if isinstance(mount.ufs, ObjectUfs) and self._requested_bytes <= REQUESTED_BYTES_MAX:
                with briefly():  # after an error the reader asks the leader, which knows of outages
                    fetched = await mount.ufs.fetch(ticket.ufsPath, ticket.lengthMax, with_attributes=with_attributes)
                return fetched, mount.uri
        finally:
            self._requested_bytes -= ticket.lengthMax
        return None, ""


async def _late_object(request: Awaitable[tuple[Fetched | None, str]]) -> LateObject:
    with suppress(AlluxioError):  # the read of the block sends its own request, and reports the error of that
        fetched, _ = await request
        if fetched is not None and (content_hash := (found := fetched.found).content_hash):
            return LateObject(fetched.content or fetched.start, content_hash, found.length_bytes, found.is_hash_opaque)
    return LateObject()


def describe(found: Any, fetched: Fetched) -> None:
    """Fill in a FoundObject."""
    stored = fetched.found
    found.lengthBytes, found.isHashOpaque = stored.length_bytes, stored.is_hash_opaque
    if stored.last_modified_ms is not None:
        found.lastModifiedMs = stored.last_modified_ms
    if stored.content_hash is not None:
        found.contentHash = stored.content_hash
    if fetched.attributes is not None:
        found.xattr.update(as_xattr(fetched.attributes))


def _headers(found: Any) -> bytes:
    """Return the part of its future status that a FoundObject shows; empty if the leader has to make some of it up."""
    if not (found.contentHash and found.HasField("lastModifiedMs") and found.xattr):
        return b""
    info = FileInfo(length=found.lengthBytes, lastModificationTimeMs=found.lastModifiedMs, xattr=found.xattr)
    info.xattr[ETAG] = etag_of(found.contentHash, is_opaque=found.isHashOpaque)
    return bytes(info.SerializeToString())
