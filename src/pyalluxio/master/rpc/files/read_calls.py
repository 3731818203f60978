"""The calls that read the namespace, and load missing paths from the under storage.

A status call that finds its path replies in the same step of the event loop; it only becomes a task if it has to load
or compare metadata first.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator, Callable
from contextlib import aclosing, suppress
from functools import partial
from itertools import islice
from typing import Any

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import FileDoesNotExist, InvalidPath
from pyalluxio.fairness.turns import is_server_shared
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.calls import listings, lost_versions, object_options, writable_folders
from pyalluxio.master.namespace.calls.consistency import Consistency
from pyalluxio.master.namespace.calls.object_attributes import ObjectAttributes
from pyalluxio.master.namespace.freshness.path_times import NEVER_S, Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import Loading, Reader
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import checks, get_status, hidden_keys, list_status
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.list_children import Folder
from pyalluxio.master.ops.list_status import ListRequest, PartialList, PartialListRequest
from pyalluxio.master.ops.lost_files import HidesStoredVersion
from pyalluxio.master.ops.object_run import Siblings
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.rpc.files import file_requests as requests
from pyalluxio.master.rpc.files import info_bytes, key_pages
from pyalluxio.master.rpc.files.file_messages import bits_of, file_info_message, siblings_message
from pyalluxio.master.rpc.files.hidden_key_service import left_out_entries
from pyalluxio.master.rpc.files.info_bytes import InfoBytes
from pyalluxio.master.rpc.files.percentages import with_percentages
from pyalluxio.master.rpc.security.grant_service import GrantService
from pyalluxio.master.state.acl import READ, WRITE
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.tx import INODES
from pyalluxio.passwords import shown_uri
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.server.handlers import Call

NEVER, ONCE, ALWAYS = messages.NEVER, messages.ONCE, messages.ALWAYS
MakeInfo = Callable[..., bytes]
# Statuses of files with many blocks are large; clients refuse messages of more than some MB.
MESSAGE_BYTES_MAX = 3 << 20
LOCKS_REPORTED_MAX = 1000
# Statuses that a listing reads in one step while other users have calls.
SHARED_PAGE_INFOS = 25
REASON_MAX = 1000  # characters


class ReadCalls:
    """Part of `FileSystemMasterClientService`."""

    _master: FileSystemMaster
    _metadata: Metadata
    _infos: InfoBytes
    _objects: ObjectAttributes
    grants: GrantService | None = None  # in secure mode

    def _hides_passwords(self, call: Call) -> bool:
        """Return whether a caller can do without the exact URI of a file, since workers replace the one it names."""
        return self._master.settings.is_secure and not call.identity.is_node

    def _shown(self, make: MakeInfo, call: Call) -> MakeInfo:
        return partial(info_bytes.without_password, make) if self._hides_passwords(call) else make

    # --- one path --------------------------------------------------------------------------------------------------

    def get_status(self, request: Any, call: Call) -> Any:
        path = paths.parse(request.path)
        options = request.options
        if _is_for_tags(options):
            return self._tagged_status(path, options, call)
        return self._any_status(path, options, call)

    async def _tagged_status(self, path: str, options: Any, call: Call) -> Any:
        """Tags come from the bucket, which may have a newer version by now. Their reader has not seen that one."""
        self._master.check_reach(call.user, path)
        await self._metadata.take_over(path, Descendants.NONE)
        old = self._master.inode_at(path)
        with self._master.view() as context:
            confirmed_s = self._master.freshness.confirmed_s(path, context.mounts.mount_of(path).path, NEVER_S)
        if asyncio.iscoroutine(reply := self._any_status(path, options, call)):
            reply = await reply
        new = self._master.inode_at(path)
        if old is not None and new is not None and new.id != old.id:
            # Without a time, an earlier leader may have shown the old version just now.
            self._metadata.replaced[path] = self._master.freshness.now_s() if confirmed_s == NEVER_S else confirmed_s
        return reply

    def _any_status(self, path: str, options: Any, call: Call) -> Any:
        reply = self._young_status(path, options, call)
        if options.withObjectAttributes and (asyncio.iscoroutine(reply) or self._lacks_attributes(path, options)):
            return self._described_status(reply, path, options, call)
        return reply

    def _lacks_attributes(self, path: str, options: Any) -> bool:
        with self._master.view() as context:
            ages, _ = self._metadata.freshness.ages_at(context, path, _wanted(options))
            is_for_change = options.needsObjectAttributes and not options.describesNewest
            if is_for_change and self._objects.was_written_within(context, path, ages.known_s):
                return False
            return self._objects.are_due(context, path, again=options.withObjectTags or not ages.known_s)

    async def _described_status(self, reply: Any, path: str, options: Any, call: Call) -> Any:
        """Return a status with the attributes that the file has in its bucket; `reply` is the one without them."""
        if asyncio.iscoroutine(reply):
            reply = await reply
        if not self._lacks_attributes(path, options):
            return reply
        load = partial(self._objects.load, with_tags=options.withObjectTags, are_needed=options.needsObjectAttributes)
        # If another program has replaced the object, describe the new one. Appends handle that as a conflict.
        if await load(path) and (options.describesNewest or not options.needsObjectAttributes):
            await self._metadata.path_sync.resync(path)
            if self._lacks_attributes(path, options):
                await load(path)
        data = self._status(path, options, call)
        return messages.GetStatusPResponse.FromString(data) if isinstance(data, bytes) else data  # not for reuse

    def _young_status(self, path: str, options: Any, call: Call) -> Any:
        wanted = _wanted(options)
        try:
            data = self._status(path, options, call, wanted)
        except HidesStoredVersion:
            return self._reverted_status(path, options, call)
        except (FileDoesNotExist, InvalidPath):
            data = None  # absence has a shorter maximum age, or was never checked
        if data is not None:
            return data
        self._master.check_reach(call.user, path)
        reader = _reader(path, options, call)
        if reader is None and (options.confirmsAbsence or options.withObjectAttributes):
            needs_attributes = options.withObjectAttributes and not options.withObjectTags
            reader = Reader(path, call.user, needs_attributes=needs_attributes)
        return self._synced_status(path, replace(wanted, reader=reader), options, call)

    def _status(self, path: str, options: Any, call: Call, if_young: Wanted | None = None) -> Any:
        """Return the status of a path; with `if_young`, None if it is too old for that access."""
        has_mode = options.HasField("accessMode")
        opens = has_mode and bool(bits_of(options.accessMode) & READ)
        make: MakeInfo = self._opened_info if has_mode and options.updateTimestamps else self._infos.make
        if self._metadata.times.page_bytes:
            make = partial(self._counted_info, make)
        if self.grants is not None and (opens or options.HasField("willRead")):
            make = partial(self.grants.granted_info, make, call.user)
        with self._master.view(call.user, self._shown(make, call)) as context:
            if if_young is None:
                ages, _ = self._metadata.freshness.ages_at(context, path, _wanted(options))
            elif (young := self._metadata.use_status(context, path, if_young)) is None:
                return None
            else:
                ages = young
            data: bytes = get_status.run(context, path, opens=opens)
        if _is_for_program(options, opens=opens):
            self._metadata.note_read(path)
        if self._metadata.replaced and (opens or _shows_version(options)):
            self._metadata.replaced.note_shown(path)
        if ages.may_reuse:
            return data
        reply = messages.GetStatusPResponse.FromString(data)  # the reply cache keeps only serialized replies
        reply.fileInfo.isVolatile = True
        return reply

    def _counted_info(self, make: MakeInfo, context: ReadContext, inode: Inode, path: str, **options: bool) -> bytes:
        if inode.is_directory:
            inode = listings.counted(self._metadata.times, context, Folder.at(context, inode, path), StepBudget(1))
        return make(context, inode, path, **options)

    def _opened_info(self, context: ReadContext, inode: Inode, path: str, *, exclude_mount_info: bool = False) -> bytes:
        """Return the status of a file that is being opened, and record the access."""
        self._master.access_times.note(inode.id, inode.last_accessed_ms, context.now_ms)
        return self._infos.make(context, inode, path, exclude_mount_info=exclude_mount_info)

    async def _synced_status(self, path: str, wanted: Wanted, options: Any, call: Call) -> Any:
        began_s = None
        if _confirms_absence(options):
            began_s = now_s()
            is_answered = await self._metadata.access_to_open(path, wanted, may_be_directory=options.confirmsAbsence)
        else:
            is_answered = await self._metadata.access(path, wanted, Descendants.NONE)
        try:
            return self._status(path, options, call)
        except HidesStoredVersion:
            return await self._reverted_status(path, options, call)
        except InvalidPath:
            self._master.clashes.suspect_file_above(path)
            raise
        except FileDoesNotExist:
            if is_answered or (
                options.loadMetadataType == NEVER and not self._metadata.absences.may_be_forgotten(path)
            ):
                raise
            return await self._loaded_status(path, wanted, options, call, began_s)

    async def _reverted_status(self, path: str, options: Any, call: Call) -> Any:
        """Open a LOST file that the periodic check has not reverted: it runs only every few minutes."""
        await lost_versions.revert(self._master, path)
        return self._status(path, options, call)

    async def _loaded_status(
        self, path: str, wanted: Wanted, options: Any, call: Call, began_s: float | None = None
    ) -> Any:
        is_always = options.loadMetadataType == ALWAYS
        await self._metadata.load_missing(path, wanted, even_if_absent=is_always, began_s=began_s)
        return self._status(path, options, call)

    async def exists(self, request: Any, call: Call) -> Any:
        try:
            path = paths.parse(request.path)
        except InvalidPath:
            return messages.ExistsPResponse(exists=False)
        options = request.options
        wanted = _wanted(options)
        try:
            was_synced = await self._metadata.access(path, wanted, Descendants.ONE, lists=False)
            if self._exists(path, call):
                return messages.ExistsPResponse(exists=True)
            if was_synced or (options.loadMetadataType == NEVER and not self._metadata.absences.may_be_forgotten(path)):
                return messages.ExistsPResponse(exists=False)
            await self._metadata.load_missing(path, wanted, even_if_absent=options.loadMetadataType == ALWAYS)
        except (FileDoesNotExist, InvalidPath):
            return messages.ExistsPResponse(exists=False)
        return messages.ExistsPResponse(exists=self._exists(path, call))

    def _exists(self, path: str, call: Call) -> bool:
        with self._master.view(call.user) as context:
            return get_status.exists(context, path)

    async def get_file_path(self, request: Any, call: Call) -> Any:
        with self._master.view() as context:
            is_missing = context.tx.get(INODES, request.fileId) is None
        if is_missing and request.fileId > 0 and not call.identity.is_node:
            await self._metadata.owners().take_over_id(request.fileId)
        # A worker asks for the file of any block that it has.
        with self._master.view(None if call.identity.is_node else call.user) as context:
            return messages.GetFilePathPResponse(path=get_status.file_path(context, request.fileId))

    def check_access(self, request: Any, call: Call) -> Any:
        path, bits = paths.parse(request.path), bits_of(request.options.bits)
        if request.HasField("lateUploadBytes"):
            return self._judge_late_upload(path, request.lateUploadBytes, call)
        if request.newXattr:
            return self._judge_options(path, dict(request.newXattr), call)
        metadata = self._metadata
        if bits & WRITE or metadata.absences.may_be_forgotten(path) or metadata.may_be_object(path):
            return self._access_once_committed(path, bits, call)
        return self._checked_access(path, bits, call)

    async def _judge_options(self, path: str, xattr: dict[str, bytes], call: Call) -> Any:
        self._master.check_reach(call.user, path)
        await object_options.admitted(self._master, call, path, xattr)
        return messages.CheckAccessPResponse(takesOptions=True)

    async def _judge_late_upload(self, directory: str, length_bytes: int, call: Call) -> Any:
        self._checked_access(directory, WRITE, call)  # the answer may take a probe, which writes there
        with self._master.view() as context:
            ufs_path, mount = context.mounts.resolve(directory)
        ufs = self._master.under_storages.of_mount(mount.mount_id)
        any_file = f"{ufs_path.rstrip('/')}/file"
        is_decided = await ufs.decides_conditions(any_file, None if length_bytes < 0 else length_bytes)
        return messages.CheckAccessPResponse(isConditionDecided=is_decided)

    async def _access_once_committed(self, path: str, bits: int, call: Call) -> Any:
        metadata = self._metadata
        if metadata.absences.may_be_forgotten(path) or metadata.may_be_object(path):
            await metadata.bring_back(path)
        reply = self._checked_access(path, bits, call)
        if bits & WRITE:
            await writable_folders.require_replaceable(self._master, call.user, path)
        return reply

    def _checked_access(self, path: str, bits: int, call: Call) -> Any:
        with self._master.view(call.user) as context:
            checks.existing(context, path, bits=bits)
            if bits & WRITE:  # like access(2); a mounted folder would otherwise refuse a change only at its close
                checks.check_writable_mount(context, path)
        return messages.CheckAccessPResponse()

    async def check_consistency(self, request: Any, call: Call) -> Any:
        path = paths.parse(request.path)
        wanted = requests.metadata_wanted(request.options.commonOptions)
        options = request.options
        descendants = Descendants(options.descendants) if options.HasField("descendants") else Descendants.ALL
        was_synced = await self._metadata.access(path, wanted, descendants)
        consistency = Consistency(self._master, self._metadata)
        found = await consistency.check(call.user, path, descendants, lists_unknown=not was_synced)
        return messages.CheckConsistencyPResponse(inconsistentPaths=found.differing, directories=found.unchecked)

    def get_state_lock_holders(self, request: Any, call: Call) -> Any:
        """Return the operations that have locks on paths, and those that wait for one.

        2.9 has one lock on the whole state; here a backup reads a snapshot. Only superusers see the paths.
        """
        self._master.check_serving()
        with self._master.view(call.user) as context:
            may_see = checks.is_administrator(context)
        now_s = asyncio.get_running_loop().time()
        return messages.GetStateLockHoldersPResponse(
            threads=[
                f"{'holds' if lock.is_granted else 'waits for'} {', '.join(lock.paths) if may_see else 'a path'}, "
                f"{now_s - lock.asked_s:.1f} s"
                for lock in islice(self._master.locks.all(), LOCKS_REPORTED_MAX)
            ]
        )

    async def needs_sync(self, request: Any, call: Call) -> Any:
        """Make the next access to the path compare it with the under storage."""
        self._master.check_serving()
        path = paths.parse(request.path)
        if self._master.settings.is_secure:
            with self._master.view(call.user) as context, suppress(FileDoesNotExist):
                checks.existing(context, path, bits=READ)
        await self._metadata.stale.declare(path)
        return messages.NeedsSyncResponse()

    # --- listings --------------------------------------------------------------------------------------------------

    async def list_status(self, request: Any, call: Call) -> AsyncIterator[Any]:
        caches, path = self._metadata.owners().caches, paths.parse(request.path)
        async with aclosing(self._listed(request, call)) as replies:
            async for reply in replies:
                yield await with_percentages(reply, caches, path, request.options)

    async def _listed(self, request: Any, call: Call) -> AsyncGenerator[Any, None]:
        wanted = requests.list_request(request)
        if request.options.loadMetadataOnly:
            if unanswered := await self._load_listing(wanted.path, wanted.recursive, request.options, call):
                yield messages.ListStatusPResponse(unanswered=unanswered[0][:REASON_MAX])
            with self._master.view() as context:
                if lookup(context.tx, wanted.path).inode is None:
                    raise FileDoesNotExist.at(wanted.path)
            return
        source = self._listing(wanted, request.options)
        await source.begin(is_whole=True)
        cursor: list_status.Cursor | None = None
        has_warned = False
        count_max = self._master.settings.listing_infos
        message = ListingMessage(min(count_max, request.options.messageLength or count_max))
        is_volatile = self._is_volatile(wanted, request.options)
        make: MakeInfo = info_bytes.volatile if is_volatile else self._infos.make
        while True:
            if source.wanted.unanswered and not has_warned:
                has_warned = True
                yield messages.ListStatusPResponse(unanswered=source.wanted.unanswered[0][:REASON_MAX])
            with self._master.view(call.user, self._shown(make, call)) as context:
                page = list_status.page(
                    context, wanted, cursor, SHARED_PAGE_INFOS if is_server_shared() else list_status.PAGE_INFOS, source
                )
                listed = lookup(context.tx, wanted.path).inode if cursor is None else None
                if listed is not None and listed.is_directory:
                    self._master.access_times.note(listed.id, listed.last_accessed_ms, context.now_ms)
                    # Each status would be evicted before its next use.
                    if listed.child_count > info_bytes.CAPACITY and not is_volatile:
                        make = info_bytes.uncached
            for info in page.infos:
                if isinstance(info, Siblings):
                    message.add_siblings(info)
                elif full := message.add(info):
                    yield full
            if page.cursor is None:
                break
            # Before the first entry it starts again, since the storage may show that the directory is gone.
            cursor = page.cursor if page.cursor[0].after else None
            if page.unlisted is not None:
                if message.parts:
                    yield message.take()
                await page.unlisted.fill()
            await asyncio.sleep(0)  # other calls must not wait for the whole listing of a large directory
        if message.parts:
            yield message.take()

    async def list_status_partial(self, request: Any, call: Call) -> Any:
        if request.options.HasField("keys"):
            return await self._list_keys(paths.parse(request.path), request.options.keys, request.options.options, call)
        wanted = requests.partial_list_request(request)
        found = await self._batch(wanted, request.options.options, call)
        reply = messages.ListStatusPartialPResponse(isTruncated=found.is_truncated, fileCount=found.file_count)
        is_volatile, budget = self._is_volatile(wanted, request.options.options), LoopBudget(list_status.PAGE_INFOS)
        for info in found.infos:
            if isinstance(info, Siblings):
                reply.fileInfos[-1].siblings.CopyFrom(siblings_message(info))
                continue
            await budget.spend(info.path)
            if self._hides_passwords(call):
                info.ufs_path = shown_uri(info.ufs_path)
            reply.fileInfos.append(file_info_message(info))
            if is_volatile:
                reply.fileInfos[-1].isVolatile = True
        if request.options.options.withLeftOut and not found.is_truncated:
            reply.fileInfos.extend(
                await left_out_entries(self._master, call.user, wanted.path, request.options.startAfter)
            )
        return await with_percentages(reply, self._metadata.owners().caches, wanted.path, request.options.options)

    def _listing(self, request: ListRequest, options: Any) -> listings.Listing:
        return listings.Listing(
            *(self._master, self._metadata, request.path, _wanted(options)),
            recursive=request.recursive,
            with_ids=request.with_ids,
            skips_forgotten=options.skipsForgotten,
            is_forced=request.recursive and options.disableAreDescendantsLoadedCheck,
        )

    async def _batch(self, request: PartialListRequest, options: Any, call: Call) -> PartialList:
        source = self._listing(request, options)
        await source.begin(is_whole=request.recursive)
        steps = None
        while True:
            with self._master.view(call.user) as context:
                try:
                    unlisted = (
                        steps.send(context) if steps else next(steps := list_status.partial(context, request, source))
                    )
                except StopIteration as stop:
                    batch: PartialList = stop.value
                    return batch
            if unlisted is not None:
                await unlisted.fill()
            await asyncio.sleep(0)

    def _is_volatile(self, request: ListRequest, options: Any) -> bool:
        """Return whether a listing may show a path whose status clients must not reuse."""
        descendants = Descendants.ALL if request.recursive else Descendants.ONE
        ages_at, wanted = self._metadata.freshness.ages_at, _wanted(options)
        with self._master.view() as context:
            tops = [request.path, *(mount.path for mount in context.mounts.below(request.path) if request.recursive)]
            return not all(ages_at(context, top, wanted, descendants)[0].may_reuse for top in tops)

    async def _list_keys(self, path: str, keys: Any, options: Any, call: Call) -> Any:
        """Return a page of keys.

        Raises:   StorageFailed: a directory was never listed, and its under storage does not answer.
        """
        request, wanted = key_pages.request_of(path, keys, recursive=options.recursive), _wanted(options)
        found = await key_pages.page(self._master, self._metadata, call.user, request, wanted)
        reply = messages.ListStatusPartialPResponse(keys=key_pages.message_of(found, keys))
        with self._master.view() as context:
            if hidden_keys.may_be_in(context, request, found):
                reply.keys.mayLackKeys = True
        return reply

    async def _load_listing(self, path: str, recursive: bool, options: Any, call: Call) -> list[str]:
        """Compare or load all metadata of a listing if due; return the reasons why it may be old.

        Raises:   StorageFailed: it would be incomplete.
        """
        wanted = _wanted(options)
        descendants = Descendants.ALL if recursive else Descendants.ONE
        if await self._metadata.access(path, wanted, descendants) or options.loadMetadataType == NEVER:
            return wanted.unanswered
        always = options.loadMetadataType == ALWAYS
        with self._master.view(call.user) as context:
            inode = lookup(context.tx, path).inode
        if inode is None:
            await self._metadata.load_missing(path, wanted, even_if_absent=always)
        elif inode.is_directory and inode.direct_children_loaded and not recursive and not always:
            return wanted.unanswered
        await self._metadata.loader.load_children(
            path, wanted, recursive=recursive, always=always or options.disableAreDescendantsLoadedCheck
        )
        return wanted.unanswered


def _wanted(options: Any) -> Wanted:
    """Return how a call with a type of loading uses the under storage."""
    wanted = requests.metadata_wanted(options.commonOptions, is_read=True)
    return wanted if options.loadMetadataType == ONCE else replace(wanted, loading=Loading(options.loadMetadataType))


def _is_for_tags(options: Any) -> bool:
    """Return whether a caller only reads an object's tags, and neither changes nor copies the file."""
    return bool(options.withObjectTags and not (options.needsObjectAttributes or options.willRead))


def _shows_version(options: Any) -> bool:
    return options.loadMetadataType != Loading.NEVER.value and not _is_for_tags(options)


def _confirms_absence(options: Any) -> bool:
    """Return whether the caller of GetStatus needs more than a young listing to take a path for missing."""
    if options.HasField("confirmsAbsence"):
        return bool(options.confirmsAbsence)
    return bool(options.withObjectAttributes or options.HasField("accessMode"))


def _is_for_program(options: Any, *, opens: bool) -> bool:
    """Return whether a program reads the file next. A prefetch and the lookup of a mount confirm no absence."""
    return (opens or options.willRead) and _confirms_absence(options)


def _reader(path: str, options: Any, call: Call) -> Reader | None:
    """Return the caller of GetStatus if it reads the file next. Official clients ask with the mode READ for that."""
    opens = options.HasField("accessMode") and bool(bits_of(options.accessMode) & READ)
    if not (options.willRead if options.HasField("willRead") else opens):
        return None
    return Reader(path, call.user, options.withObjectAttributes)


class ListingMessage:
    """Serialized statuses for one message of bounded count and size; its last status or run may exceed them."""

    __slots__ = ("_count", "_count_max", "_size", "_size_max", "parts")

    def __init__(self, count_max: int, size_max: int = MESSAGE_BYTES_MAX) -> None:
        self._count_max = count_max
        self._size_max = size_max
        self._count = self._size = 0
        self.parts: list[bytes] = []

    def add(self, data: bytes) -> bytes:
        """Add a status; return the previous message if it was full, else b""."""
        is_full = self._count >= self._count_max or self._size + len(data) > self._size_max
        full = self.take() if self.parts and is_full else b""
        self.parts.append(data)
        self._size += len(data)
        self._count += 1
        return full

    def add_siblings(self, siblings: Siblings) -> None:
        """Add the objects that follow the last status."""
        last = messages.GetStatusPResponse.FromString(self.parts[-1])
        last.fileInfo.siblings.CopyFrom(siblings_message(siblings))
        self.parts[-1] = last.SerializeToString()
        self._size += len(self.parts[-1])
        self._count += len(siblings.names)

    def take(self) -> bytes:
        """Return the current message, and begin the next."""
        message = b"".join(self.parts)
        self.parts, self._count, self._size = [], 0, 0
        return message
