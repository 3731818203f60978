"""`ObjectService`: writes and deletes the small objects of this worker's paths; see docs/internals/small-changes.md.

    ask    the leader checks the permissions, and locks the path
    send   one request to the bucket, always on a condition. So a late one cannot destroy a later version
    tell   the leader ends its evidence about the name. Only then do readers get the new row

A change counts as the request of its path (`requests.py`). So lookups wait for it, and a claim voids it. After any
refusal or doubt the client takes the leader's route, which has the rules for slow buckets, outages and errors.
"""

from __future__ import annotations

import asyncio
import logging
import time
from contextlib import suppress

from pyalluxio import path as paths
from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.retry import now_s
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.errors import FINAL_IN_STORAGE, AlluxioError, InvalidArgument
from pyalluxio.ids import BlockId, block_id
from pyalluxio.obs.request_id import count_for
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, CreateOptions, attributes, object_options
from pyalluxio.ufs.digest import Digest
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.patience import briefly
from pyalluxio.ufs.reserved_paths import is_backup
from pyalluxio.ufs.stored_etag import etag_of
from pyalluxio.wire.auth import users
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.checksums import crc32c
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen import lease_pb2
from pyalluxio.wire.gen import owned_change_pb2 as pb
from pyalluxio.wire.gen.owned_change_pb2 import Verdict
from pyalluxio.wire.leases import may_be_fetched
from pyalluxio.wire.owned_changes import PREPARE_S, SEND_S
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker import metrics as counters
from pyalluxio.worker.disk.new_blocks import NewBlocks
from pyalluxio.worker.leases.folder_leases import FolderLease
from pyalluxio.worker.leases.object_table import Row
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.metrics import WorkerMetrics
from pyalluxio.worker.objects import versions
from pyalluxio.worker.objects.change_calls import ChangeCalls
from pyalluxio.worker.objects.copy_sources import CopySources
from pyalluxio.worker.objects.lookups import Lookups
from pyalluxio.worker.objects.requests import Declined, Request
from pyalluxio.worker.objects.wishes import Version
from pyalluxio.worker.store.withheld import top_folder
from pyalluxio.worker.uploads.transfer import Destination, Transfer
from pyalluxio.worker.uploads.upload import Uploader

log = logging.getLogger(__name__)

ASKS_MAX = 8  # the first ones may only learn that a page or a lease is needed, or that the path is locked
LOCKED_PAUSE_S = 0.05
PUTS_MAX = 3
SIBLINGS_MAX = 64  # rows of a folder, among which one is sought that is not void
PAUSE_S = 30.0  # after a bucket has failed or been too slow
MOUNTS_MAX = 1000


class _Obstacle(Declined):
    """Other changes in this folder would be declined, too."""

    def __init__(self, kind: Verdict.Kind = Verdict.UNFIT_FOLDER) -> None:
        self.kind = kind


class _Change:
    """One change, from its arrival to its reply.

    told      what the leader hears, once it has been asked
    replaced  the row that it began with, unless that was void
    written   the new object, once the bucket has it
    """

    lease: FolderLease
    ufs: ObjectUfs
    replaced: Row | None = None
    written: Version | None = None
    listed_hash = ""
    may_be_granted = False

    def __init__(self, message: pb.ObjectChange, identity: Identity) -> None:
        self.message = message
        self.wanted = message.change
        self.path: str = message.change.path
        self.user = identity.user
        self.wanted.user = users.holder_of(identity)
        self.wanted.lengthBytes = len(message.data)
        self.wanted.digest = str(Digest.of_bytes(message.data)) if message.data else ""
        for name in ("outcome", "mayArriveLate", "mayEndFolder", "asksForSibling"):
            self.wanted.ClearField(name)
        self.told = pb.Change()
        self.told.CopyFrom(self.wanted)
        self.told.outcome = pb.UNCHANGED

    @property
    def ufs_path(self) -> str:
        return self.lease.form.ufs_path(self.path)


class Changes:
    """Those of one worker, in its main process; `close` it."""

    def __init__(
        self, renewals: Renewals, lookups: Lookups, uploader: Uploader, new_blocks: NewBlocks, metrics: WorkerMetrics
    ) -> None:
        self._renewals = renewals
        self._catalog = renewals.catalog
        self._requests = lookups.requests
        self._questions = lookups.questions
        self._pages = lookups.pages
        self._uploader = uploader
        self._new_blocks = new_blocks
        self._metrics = metrics
        self._calls = ChangeCalls(renewals)
        self._sources = CopySources(renewals, lookups, uploader.mounts)
        self._tasks = BackgroundTasks(expected=AlluxioError)
        self._paused_s: BoundedMap[int, float] = BoundedMap(MOUNTS_MAX)  # until when, by mount

    async def close(self) -> None:
        await self._tasks.close()

    async def read_source(self, request: pb.SourceRequest, call: Call) -> pb.Source:
        return await self._sources.read(request, call.identity)

    async def change_object(self, request: pb.ObjectChange, call: Call) -> pb.ObjectChanged:
        _require_intact(request)
        path = request.change.path
        if not may_be_fetched(path) or is_backup(path) or _has_options(request):
            return pb.ObjectChanged()
        if not await self._renewals.is_running() or request.clusterId != self._catalog.state.cluster_id:
            return pb.ObjectChanged()
        if request.change.isDeletion and self._valid_row(path) is None:
            return pb.ObjectChanged()  # only the leader knows which version was shown
        count_for(call.identity.user)
        # The leader has to hear the outcome, also if the client hangs up.
        return await shield(self._tasks.start(self._make(_Change(request, call.identity)), "change-object"))

    async def _make(self, change: _Change) -> pb.ObjectChanged:
        until_s = now_s() + PREPARE_S
        while (other := self._requests.under_way.get(change.path)) is not None:
            if now_s() >= until_s:
                return pb.ObjectChanged()
            await asyncio.wait((other.left,), timeout=until_s - now_s())
        reply = pb.ObjectChanged()
        self._calls.under_way += 1
        try:
            with self._requests.holding(change.path) as request:
                await self._take_steps(change, request, reply, until_s)
        finally:
            self._calls.under_way -= 1
        return reply

    async def _take_steps(self, change: _Change, request: Request, reply: pb.ObjectChanged, until_s: float) -> None:
        try:
            async with asyncio.timeout_at(until_s):
                await self._ask(change, request)
        except (Declined, AlluxioError, TimeoutError) as error:
            if isinstance(error, _Obstacle):
                reply.obstacle = error.kind
            if change.may_be_granted:
                await self._calls.verdict_on(change.told)
            return
        new_id = None if change.wanted.isDeletion else block_id(self._catalog.containers.popleft(), 0)
        caching = None if new_id is None else quiet_task(self._cache(change, new_id))
        row = None
        try:
            await self._send(change, request)
            reply.outcome = await self._tell(change)
            if caching is not None:
                await caching
            if new_id is not None and change.written is not None and reply.outcome == pb.DONE:
                reply.etag = etag_of(change.written.content_hash, is_opaque=change.written.is_hash_opaque).decode()
                row = self._record(change, request, change.written, new_id)
        finally:
            if new_id is not None and row is None:
                self._catalog.unwanted.append(new_id)

    def _valid_row(self, path: str) -> Row | None:
        row = self._catalog.get(path)
        return None if row is None or self._catalog.is_void(path, row) else row

    # --- ask --------------------------------------------------------------------------------------------------------

    async def _ask(self, change: _Change, request: Request) -> None:
        """Get the leader's grant, and all else that the change needs. Raises Declined."""
        path = change.path
        wanted = change.wanted
        has_asked_page = False
        for _ in range(ASKS_MAX):
            if not await self._renewals.is_running() or self._catalog.is_full:
                raise Declined
            if (lease := self._catalog.leases.covering(path)) is not None:
                await self._prepare(change, lease)
            row = change.replaced = self._valid_row(path)
            wanted.row = pb.NO_ROW if row is None else pb.UNOPENED if row.is_unopened else pb.OPENED
            wanted.hasLease = lease is not None
            if row is None and wanted.isDeletion:
                raise Declined
            change.may_be_granted = True
            verdict = await self._calls.verdict_on(wanted)
            change.may_be_granted = verdict is None or verdict.kind == Verdict.GRANTED
            match None if verdict is None else verdict.kind:
                case Verdict.GRANTED if verdict is not None and self._may_send(change, request):
                    change.listed_hash = verdict.listedHash
                    return
                case Verdict.NEEDS_PAGE if not has_asked_page:
                    has_asked_page = True
                    await self._pages.have_listed(path)
                case Verdict.NEEDS_LEASE if await self._get_lease(change):
                    pass
                case Verdict.LOCKED:
                    await asyncio.sleep(LOCKED_PAUSE_S)
                case Verdict.UNFIT_FOLDER | Verdict.NEEDS_FOLDER as kind:
                    raise _Obstacle(kind)
                case _:
                    raise Declined
        raise Declined

    async def _get_lease(self, change: _Change) -> bool:
        question = lease_pb2.Question(path=change.path, user=change.wanted.user, isForChange=True)
        opening = await shield(self._questions.ask(question))
        return opening is not None and opening.isLeased

    async def _prepare(self, change: _Change, lease: FolderLease) -> None:
        """Check that the bucket can take a change in this way. Only the first one in a mount needs a request."""
        form = lease.form
        length = change.wanted.lengthBytes
        if now_s() < self._paused_s.get(form.mount_id, 0.0):
            raise _Obstacle
        if length > form.length_max:
            raise Declined
        self._uploader.mounts.require_in_use(form.mount_id)
        change.lease = lease
        change.ufs = ufs = await versions.bucket_of(self._uploader.mounts, form.mount_id)
        if change.wanted.isDeletion:
            return
        with briefly():
            if not await ufs.decides_conditions(change.ufs_path, length):
                raise _Obstacle  # only the leader's lock can keep two writers apart there
            if change.wanted.isKey and not await _gives_md5(ufs):
                raise _Obstacle  # S3 clients compare the ETag with it, so an inode has to record that
        if not self._questions.has_ids():
            await shield(self._questions.ask(lease_pb2.Question()))

    def _may_send(self, change: _Change, request: Request) -> bool:
        has_id = change.wanted.isDeletion or bool(self._catalog.containers)
        return has_id and not request.is_void and self._renewals.has_time_left

    # --- send -------------------------------------------------------------------------------------------------------

    async def _send(self, change: _Change, request: Request) -> None:
        """Change the bucket, and set the outcome that the leader is told."""
        mount_id = change.lease.form.mount_id
        told = change.told
        try:
            async with asyncio.timeout(SEND_S), self._uploader.mounts.using(mount_id):
                with briefly():
                    await (self._delete(change) if change.wanted.isDeletion else self._write(change, request))
        except (AlluxioError, TimeoutError) as error:
            log.debug("%s is left to the leader: %r", change.ufs_path, error)
            if not isinstance(error, FINAL_IN_STORAGE):
                self._paused_s[mount_id] = now_s() + PAUSE_S
            elif told.outcome == pb.UNKNOWN and not told.mayArriveLate:
                told.outcome = pb.UNCHANGED

    async def _write(self, change: _Change, request: Request) -> None:
        data = change.message.data
        options = CreateOptions(length_bytes=len(data), xattr=dict(change.message.xattr))
        transfer = self._uploader.local_transfer()
        self._metrics.active_writes += 1
        try:
            await transfer.open(Destination(change.lease.form.mount_id, change.ufs_path, options))
            await transfer.write(data)
            content_hash = await self._put(change, request, transfer)
        finally:
            self._metrics.active_writes -= 1
            change.told.mayArriveLate = transfer.was_repeated
            with suppress(AlluxioError):
                await transfer.abort()
        if change.told.outcome == pb.DONE:
            self._metrics.add(counters.BYTES_WRITTEN_REMOTE, len(data))
            change.written = await _version_of(change, content_hash)

    async def _put(self, change: _Change, request: Request, transfer: Transfer) -> str:
        """Store the object in place of the version that is there, if that is allowed; return its hash."""
        known_hash = change.listed_hash if change.replaced is None else change.replaced.content_hash
        may_overwrite = change.wanted.mayOverwrite
        for _ in range(PUTS_MAX):
            condition = Condition(known_hash) if known_hash and may_overwrite else ABSENT
            change.told.outcome = pb.UNKNOWN
            with suppress(ConditionFailed):
                closing = transfer.close_fenced(condition) if may_overwrite else transfer.close(condition=condition)
                content_hash = await closing
                change.told.outcome = pb.DONE
                return content_hash or ""
            change.told.outcome = pb.UNKNOWN if transfer.was_repeated else pb.UNCHANGED
            if not may_overwrite:
                break
            found = await change.ufs.examine(change.ufs_path)
            if not self._may_send(change, request):
                break
            known_hash = "" if found is None else found.content_hash or ""
        return ""

    async def _delete(self, change: _Change) -> None:
        """Delete the version that was shown. The leader's route decides about any other."""
        row = change.replaced
        assert row is not None, "a deletion is granted only for a row"
        change.told.outcome = pb.UNKNOWN
        if await change.ufs.delete_version(change.ufs_path, row.length, row.content_hash) is not None:
            change.told.outcome = pb.UNCHANGED
            return
        change.told.outcome = pb.DONE
        self._catalog.supersede(change.path)
        # Each worker's last deletion looks for other files afterwards, so one of them finds the folder empty.
        siblings = self._catalog.rows(paths.parent(change.path), count_max=1)
        if siblings and self._catalog.is_void(*siblings[0]):
            siblings = self._catalog.rows(paths.parent(change.path), count_max=SIBLINGS_MAX)
        if not all(self._catalog.is_void(*each) for each in siblings):
            return
        verdict = await self._calls.verdict_on(pb.Change(path=change.path, asksForSibling=True))
        if verdict is not None and verdict.kind == Verdict.HAS_SIBLING:
            return
        if change.wanted.isKey:
            change.told.mayEndFolder = True
        else:
            await change.ufs.keep_parent(change.ufs_path)

    async def _cache(self, change: _Change, new_id: BlockId) -> None:
        """Store the block while the request is under way. No reader finds it before it has a row."""
        store = self._new_blocks.blocks.store
        store.withhold(new_id, top_folder(change.path, change.lease.form.mount_point))
        if change.message.isCached:
            store.shares.expect(new_id, change.user, change.ufs_path)
            try:
                await self._new_blocks.put(new_id, change.message.data, may_wait=False)
            except AlluxioError as error:
                log.debug("%s is written, but not cached: %s", change.path, error)

    # --- tell -------------------------------------------------------------------------------------------------------

    async def _tell(self, change: _Change) -> pb.Outcome:
        """Return the outcome for the client, which has to report an UNKNOWN one itself."""
        outcome = change.told.outcome
        if outcome == pb.DONE:
            self._catalog.supersede(change.path)
        is_heard = await self._calls.verdict_on(change.told) is not None
        if outcome != pb.DONE:
            return outcome
        self._pages.note_change(change.path, is_deletion=change.wanted.isDeletion)
        if not is_heard:  # the leader's pages still have the old version
            self._catalog.claim(change.path, is_tree=False)
        return outcome if is_heard else pb.UNKNOWN

    def _record(self, change: _Change, request: Request, version: Version, new_id: BlockId) -> Row | None:
        """Write the row of a new object. If something has overtaken it, the bucket has to confirm it first."""
        request.version = version
        if not versions.is_usable(version):
            return None
        row = versions.record_written(self._catalog, change.lease, change.path, version, new_id)
        if row is not None and (request.is_void or request.is_overtaken() or not self._renewals.last.holder):
            row.stamp = 0
            self._catalog.update([(change.path, row)])
        return row


def _require_intact(request: pb.ObjectChange) -> None:
    """Raise InvalidArgument unless a change has the bytes that it needs."""
    data = request.data
    if bool(data) == request.change.isDeletion or len(data) > SMALL_BLOCK_BYTES_MAX or crc32c(data) != request.crc32c:
        raise InvalidArgument(
            f"ChangeObject has {len(data)} bytes with the CRC32C {crc32c(data):08x}. A write needs 1 to "
            f"{SMALL_BLOCK_BYTES_MAX} bytes with their checksum, and a deletion none. Send it again."
        )


def _has_options(request: pb.ObjectChange) -> bool:
    """Return whether an object would be stored in a way that only the leader may allow, or has other attributes."""
    xattr = dict(request.xattr)
    return bool(attributes.kept_of(xattr)) or not xattr.keys() <= {*attributes.OF_OBJECT}


async def _encryption_of(ufs: ObjectUfs) -> dict[str, str]:
    return object_options.kept_in(ufs.encryption or await ufs.default_encryption(), ufs.type_name)


async def _gives_md5(ufs: ObjectUfs) -> bool:
    if ufs.type_name != "s3" or await ufs.writes_opaque_hashes():
        return False
    return (await _encryption_of(ufs)).get(object_options.ENCRYPTION) in (None, object_options.AES256)


async def _version_of(change: _Change, content_hash: str) -> Version:
    """Return what a HEAD would show. The reply to a PUT has no time, and a bucket keeps whole seconds."""
    modified_ms = int(time.time()) * 1000
    length = change.wanted.lengthBytes
    status = await change.ufs.status_of_written(change.ufs_path, length, content_hash)
    xattr = None
    if change.wanted.isKey:  # the endpoint needs them for each reply; for other files it asks the bucket
        xattr = attributes.with_kept({attributes.TAGS: b"", **change.message.xattr}, await _encryption_of(change.ufs))
    return Version(length, modified_ms, content_hash, status is not None and status.is_hash_opaque, xattr)
