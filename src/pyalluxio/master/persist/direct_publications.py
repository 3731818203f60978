"""Persists a file under its final key in a bucket, with one conditional request and no copy.

A worker uses the same calls as for a file that is written through (see `publications`):

    BEGIN   the leader locks the path, checks that the file still waits there, and journals the announced content. It
            replies with the condition: the key must be free, or have the older version that the file replaces
    END     the worker reports the object, or that the condition failed. The leader records that, and unlocks the path

The master makes these calls itself for files that no worker can persist.

Whenever the result is not a report under the lock, the leader looks at the key and decides by what is there:

    the file's own content      the file is persisted. Without a predictable hash, the bytes are compared
    the older version           another attempt follows
    nothing                     the same; if another program has deleted the older version, the key must now be free
    anything else               a conflict; see `ops/conflicts.py`

The lock is given up when the worker or the bucket is silent, since clients must be able to replace, rename and delete
their files while the bucket is away. The request may still take effect afterwards. Its condition protects every other
object then, but it may leave one for a file that has gone. So the leader keeps such an attempt as a doubt, and looks at
the key a few more times. An object of a file that has gone is deleted, or becomes the older version of the next file;
until then no sync loads it.
"""

from __future__ import annotations

import asyncio
import logging
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterable
from contextlib import suppress
from functools import partial
from typing import Protocol

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, FileDoesNotExist, InvalidArgument, NotLeader
from pyalluxio.journal.entries import PERSISTED, TO_BE_PERSISTED
from pyalluxio.master.commit.confirmation import Fence
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.published_files import Content
from pyalluxio.master.namespace.storage.storage_findings import found_status
from pyalluxio.master.ops import older_version, persist_done, write_through
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.persist.leases import Lease, Leases, content_in
from pyalluxio.master.persist.publications import Place, described
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at, path_of
from pyalluxio.retry import now_s
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, Ufs, UfsWriter
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.wire.gen import publication_pb2

log = logging.getLogger(__name__)

# While a path is locked, the leader checks this often that the bucket still answers.
CHECK_S = 2.0
# Before each look at a doubtful key; a look that the bucket does not answer is repeated.
DOUBT_PAUSES_S = (3.0, 15.0, 60.0)
DOUBTS_MAX = 1000


class Outcomes(Protocol):
    """What `Persistence` does with the results."""

    def stored(self, file_id: int, path: str) -> None:
        """The file is persisted."""

    def repeat(self, file_id: int, why: str = "") -> None:
        """The file needs another attempt: at once, or after a pause if there is a reason to report."""

    async def has_content(self, file_id: int, ufs: Ufs, ufs_path: str) -> bool:
        """Return whether an object has the bytes of a file."""

    async def set_aside(self, file_id: int, path: str, stored: FoundStatus) -> bool:
        """The file has met another program's."""

    async def give_way(self, file_id: int, path: str, names: Iterable[str]) -> bool:
        """Return whether the file was moved aside, since a directory has its name or a file that of one above it."""


class _Report(Struct, frozen=True):
    """The end of an attempt: the stored object, or none, perhaps because the condition failed."""

    content: Content | None = None
    is_taken: bool = False


class _DirectLease(Lease):
    condition = ABSENT  # for the request, once the lease is granted
    report: _Report | None = None


class _Doubt(Struct):
    """An attempt whose request may have stored `content`, or may still do so."""

    path: str
    content: Content
    due_s: float
    look_count: int = 0


class DirectPublications:
    """The leases and doubts of one master."""

    def __init__(self, master: FileSystemMaster, outcomes: Outcomes) -> None:
        self._master = master
        self._outcomes = outcomes
        self._leases = Leases[_DirectLease](master)  # by the numbers that their writers have chosen
        self._doubts: OrderedDict[Place, _Doubt] = OrderedDict()

    # --- writers ---------------------------------------------------------------------------------------------------

    async def answer(self, mount_id: int, request: publication_pb2.Step) -> publication_pb2.Reply:
        """Handle one request of a worker.

        Raises:   FileDoesNotExist: the file no longer waits at this path.  StorageFailed.
        """
        place = Place(request.fileId, mount_id, request.ufsPath)
        self._bucket_of(place)
        content = content_in(request)
        if request.isRenewal:
            if (lease := self._leases.get(request.number)) is not None:
                lease.renew()
            return publication_pb2.Reply(fileId=place.file_id)
        if request.kind == publication_pb2.BEGIN and content is not None:
            older_hash = (await self._begin(place, request.number, content, is_own=False)).content_hash
            return publication_pb2.Reply(fileId=place.file_id, onlyNew=older_hash is None, ifHash=older_hash)
        await self._end(place, request.number, _Report(content, request.isTaken))
        return publication_pb2.Reply(fileId=place.file_id)

    async def close(self, place: Place, writer: UfsWriter, length_bytes: int) -> None:
        """Publish a file that this master has written. Raises like `answer`, and the errors of the storage."""
        number = -place.file_id  # those of workers are not negative
        announced = Content(length_bytes, await writer.expected_hash() or "")
        condition = await self._begin(place, number, announced, is_own=True)
        try:
            content_hash = await writer.close(condition=condition)
        except AlluxioError as error:
            await self._end(place, number, _Report(is_taken=isinstance(error, ConditionFailed)))
            raise
        except BaseException:
            if (lease := self._leases.get(number)) is not None:
                lease.expires = True  # like that of a dead worker
            raise
        await self._end(place, number, _Report(Content(length_bytes, content_hash or "")))

    def _bucket_of(self, place: Place) -> ObjectUfs:
        ufs = self._master.under_storages.of_mount(place.mount_id)
        if not isinstance(ufs, ObjectUfs):
            raise InvalidArgument(f"{place.ufs_path} is not in a bucket: persist it under its temporary name.")
        return ufs

    async def _begin(self, place: Place, number: int, announced: Content, *, is_own: bool) -> Condition:
        lease = self._leases.get(number)
        if lease is None or not lease.holds():
            self._master.under_storages.health(place.mount_id).check(f"{place.ufs_path} cannot be written")
            lease = _DirectLease(self._master.pipeline.fence())
            lease.expires = not is_own
            self._leases.start(number, place.file_id, lease, partial(self._run, place, announced))
        else:
            lease.renew()
        await asyncio.shield(lease.granted)
        return lease.condition

    async def _end(self, place: Place, number: int, report: _Report) -> None:
        lease = self._leases.get(number)
        if lease is not None and lease.granted.done() and lease.holds():
            lease.report = lease.report or report
            lease.end()
            await asyncio.shield(lease.ended)
        elif report.content is not None:
            self._doubt(place, report.content)
            await self._look_later(place, report)
        elif report.is_taken:
            await self._look_later(place, report)

    # --- under the lock --------------------------------------------------------------------------------------------

    async def _run(self, place: Place, announced: Content, lease: _DirectLease) -> None:
        try:
            await self._hold(place, lease, announced)
        except FileDoesNotExist:
            if not lease.granted.done():
                self._outcomes.repeat(place.file_id)  # it may wait at another path
            raise

    async def _hold(self, place: Place, lease: _DirectLease, announced: Content) -> None:
        with self._master.view() as context:
            path = path_of(context.tx, _waiting_at(context, place))
        # No condition keeps the keys `a` and `a/b` apart.
        if await self._outcomes.give_way(place.file_id, path, self._master.clashes.at_or_above(path)):
            raise FileDoesNotExist(f"File {place.file_id} no longer waits to be persisted at {place.ufs_path}.")
        async with self._master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
            lease.condition = await self._master.write(
                None,
                lambda context: persist_done.announce(
                    context, _waiting_at(context, place, path), place.ufs_path, *_fields(announced)
                ),
                (path,),
                lock,
            )
            self._doubt(place, announced)
            lease.grant()
            report = await self._wait(place, lease)
            if report.content is not None:
                await self._record(place, path, report.content, lock, lease.fence)
                return
            rival = await self._look(place, path, report, lock, lease.fence)
        await self._meet(place, path, rival)

    async def _wait(self, place: Place, lease: _DirectLease) -> _Report:
        """Return the writer's report, or an empty one if the writer or the bucket has fallen silent."""
        waiting = asyncio.create_task(lease.wait())
        try:
            while not (await asyncio.wait([waiting], timeout=CHECK_S))[0] and await self._answers(place):
                continue
        finally:
            waiting.cancel()
        lease.is_over = lease.report is None
        return lease.report or _Report()

    async def _answers(self, place: Place) -> bool:
        with suppress(AlluxioError):
            await self._status(place)
        return not self._master.under_storages.health(place.mount_id).is_away

    async def _status(self, place: Place) -> FoundStatus | None:
        """Return what the bucket has at a key. Raises StorageFailed, within seconds if the bucket is away."""
        status = await self._master.under_storages.status(place.mount_id, place.ufs_path)
        return None if status is None else found_status(self._bucket_of(place), status, paths.name(f"/{status.name}"))

    async def _record(self, place: Place, path: str, content: Content, lock: PathLock, fence: Fence) -> None:
        """Record that the file that waits at a locked path is stored."""
        stored = await described(self._master, place, content)
        with self._master.view() as context:
            parents = persist_done.parent_steps(context, path)
        results = await self._master.under_storages.carry_out(parents, fence)
        results.by_path[path] = stored
        fence.check()
        is_new = await self._master.write(
            None, lambda context: persist_done.run(context, place.file_id, results), (path,), lock
        )
        self._forget(place)
        if is_new:
            self._outcomes.stored(place.file_id, path)

    async def _look(self, place: Place, path: str, report: _Report, lock: PathLock, fence: Fence) -> FoundStatus | None:
        """Act on what is at a key, whose path is locked; return it if it may be another program's."""
        found = await self._status(place)
        with self._master.view() as context:
            inode = inode_at(context.tx, path)
        if inode is None or inode.id != place.file_id or inode.persistence_state != TO_BE_PERSISTED:
            if report.is_taken:
                self._forget(place)  # whatever is there was there before
            elif found is not None and self._is_doubted(place, found):
                await self._remove(place, path, inode, found, lock, fence)
            return None
        if found is None or found.is_directory:
            if report.is_taken:
                await self._master.write(
                    None, lambda context: persist_done.forget_older_version(context, inode), (path,), lock
                )
                was_deleted = bool(older_version.fingerprint_of(inode))
                self._outcomes.repeat(
                    inode.id, "" if was_deleted else "The bucket refused a key that seems to be free."
                )
        elif older_version.is_at(inode, found.fingerprint) and report.content is None:
            if report.is_taken:
                self._outcomes.repeat(inode.id, "The bucket refused to replace the version that it seems to have.")
        elif self._is_doubted(place, found):
            await self._record(place, path, _content_of(found), lock, fence)
        elif earlier := [each for each in self._doubts if _is_same_key(each, place) and self._is_doubted(each, found)]:
            await self._remove(earlier[0], path, inode, found, lock, fence)
        else:
            return found
        return None

    async def _remove(
        self, place: Place, path: str, inode: Inode | None, found: FoundStatus, lock: PathLock, fence: Fence
    ) -> None:
        """Deal with the object of a file that no longer waits at its path; `inode` is there now."""
        if inode is not None and not inode.is_directory and inode.persistence_state == PERSISTED:
            if not inode.completed:  # it is being written through, and may replace the object
                self._master.published.leave(path, _content_of(found))
        elif inode is not None and not inode.is_directory and _replaces_stored(inode):
            await self._master.write(
                None, lambda context: older_version.replace(context, inode, found.fingerprint), (path,), lock
            )
            self._outcomes.repeat(inode.id)
        else:
            async with fence.confirmed():
                await self._bucket_of(place).delete_object(place.ufs_path)
            log.info("Deleted %s, which was persisted for a file that is no longer there.", place.ufs_path)
        self._forget(place)

    async def _meet(self, place: Place, path: str, rival: FoundStatus | None) -> None:
        """Decide whether an unknown object is the file's own after all. This may take long, so it takes no lock."""
        if rival is None:
            return
        ufs = self._master.under_storages.of_mount(place.mount_id)
        doubt = self._doubts.get(place)
        may_be_own = doubt is None or doubt.content.length_bytes == rival.length_bytes
        if may_be_own and await self._outcomes.has_content(place.file_id, ufs, place.ufs_path):
            self._doubt(place, _content_of(rival))
            await self._look_later(place, _Report(_content_of(rival)), meets=False)
        else:
            self._forget(place)
            await self._outcomes.set_aside(place.file_id, path, rival)
            self._outcomes.repeat(place.file_id)

    # --- without a lease -------------------------------------------------------------------------------------------

    async def finish(self, place: Place, announced: Content) -> None:
        """Look at the key of an attempt that an earlier leader has permitted. Its path is locked without a pause."""
        self._doubt(place, announced)
        await self._look_later(place, _Report())

    async def _look_later(self, place: Place, report: _Report, *, meets: bool = True) -> None:
        fence = self._master.pipeline.fence()
        with self._master.view() as context:
            path = write_through.path_at(context, place.mount_id, place.ufs_path)
        async with self._master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
            await self._master.pipeline.submit(lambda batch: None)  # earlier changes of the path are committed
            rival = await self._look(place, path, report, lock, fence)
        if meets:
            await self._meet(place, path, rival)

    def _doubt(self, place: Place, content: Content) -> None:
        with self._master.view() as context:
            path = write_through.path_at(context, place.mount_id, place.ufs_path)
        self._forget(place)
        self._doubts[place] = _Doubt(path, content, now_s() + DOUBT_PAUSES_S[0])
        self._master.published.doubted.setdefault(path, {})[place.file_id] = content
        if len(self._doubts) > DOUBTS_MAX:
            self._forget(next(iter(self._doubts)))

    def _forget(self, place: Place) -> None:
        doubt, doubted = self._doubts.pop(place, None), self._master.published.doubted
        if doubt is not None and doubt.path in doubted:
            doubted[doubt.path].pop(place.file_id, None)
            if not doubted[doubt.path]:
                del doubted[doubt.path]

    def _is_doubted(self, place: Place, found: FoundStatus) -> bool:
        """Return whether an object is the one that an attempt has announced or reported."""
        doubt = self._doubts.get(place)
        return doubt is not None and bool(found.content_hash) and doubt.content == _content_of(found)

    async def watch_doubts(self) -> None:
        """Look at doubtful keys when they are due, until cancelled or no longer leading."""
        try:
            while True:
                await asyncio.sleep(DOUBT_PAUSES_S[0])
                for place in [place for place, doubt in self._doubts.items() if doubt.due_s <= now_s()]:
                    await self._check(place)
        finally:
            # The next leader may persist these files, and then delete them in the cluster only.
            self._doubts.clear()
            self._master.published.doubted.clear()

    async def _check(self, place: Place) -> None:
        doubt = self._doubts.get(place)
        if doubt is None or self._master.under_storages.health(place.mount_id).is_away:
            return
        try:
            await self._look_later(place, _Report())
        except NotLeader:
            return
        except FileDoesNotExist:
            doubt.look_count = len(DOUBT_PAUSES_S)  # it was unmounted
        except AlluxioError as error:
            log.debug("%s is checked again later: %s", place.ufs_path, error)
            doubt.due_s = now_s() + DOUBT_PAUSES_S[1]
            return
        doubt.look_count += 1
        if doubt.look_count < len(DOUBT_PAUSES_S):
            doubt.due_s = now_s() + DOUBT_PAUSES_S[doubt.look_count]
        elif self._doubts.get(place) is doubt:
            self._forget(place)


class Comparison(UfsWriter):
    """Compares what is written to it with a stored file."""

    def __init__(self, read: Callable[[int], Awaitable[bytes]]) -> None:
        self._read = read

    async def write(self, data: bytes | memoryview) -> None:
        """Raises ConditionFailed at the first difference."""
        if await self._read(len(data)) != data:
            raise ConditionFailed("The stored file has other content.")

    async def close(self, *, condition: Condition | None = None) -> str | None:
        return None

    async def abort(self) -> None:
        """Do nothing: the reader belongs to the caller."""


def _waiting_at(context: ReadContext, place: Place, path: str = "") -> Inode:
    """Return a complete file that waits to be persisted at its place, and at this path. Raises FileDoesNotExist."""
    inode = persist_done.waiting(context, place.file_id)
    if inode is not None and inode.completed:
        now_at = path_of(context.tx, inode)
        ufs_path, mount = context.mounts.resolve(now_at)
        if (mount.mount_id, ufs_path) == (place.mount_id, place.ufs_path) and path in ("", now_at):
            return inode
    raise FileDoesNotExist(f"File {place.file_id} no longer waits to be persisted at {place.ufs_path}.")


def _replaces_stored(inode: Inode) -> bool:
    return inode.persistence_state == TO_BE_PERSISTED or older_version.is_stored(inode)


def _is_same_key(one: Place, other: Place) -> bool:
    return (one.mount_id, one.ufs_path) == (other.mount_id, other.ufs_path)


def _content_of(found: FoundStatus) -> Content:
    return Content(found.length_bytes, found.content_hash or "")


def _fields(content: Content) -> tuple[int, str]:
    return content.length_bytes, content.content_hash
