"""`FileSystemMasterClientService`: converts requests to operations, and results to responses."""

from __future__ import annotations

import secrets
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import (
    AccessDenied,
    AlluxioError,
    DirectoryNotEmpty,
    FailedPrecondition,
    FileAlreadyExists,
    FileDoesNotExist,
    FileReplaced,
    InvalidArgument,
    InvalidPath,
)
from pyalluxio.journal.entries import NOT_PERSISTED, PERSISTED, TO_BE_PERSISTED
from pyalluxio.master.commit.batch import preparing_room
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.jobs.job import JobMaster
from pyalluxio.master.jobs.load.loads import Loads
from pyalluxio.master.namespace.calls import (
    empty_prefixes,
    linked_paths,
    lost_versions,
    object_options,
    renames,
    replaced_permissions,
    writable_folders,
)
from pyalluxio.master.namespace.calls.object_attributes import ObjectAttributes
from pyalluxio.master.namespace.calls.overwritten_files import OverwrittenFiles
from pyalluxio.master.namespace.calls.unlisted_files import UnlistedFiles
from pyalluxio.master.namespace.calls.unseen_versions import UnseenVersions
from pyalluxio.master.namespace.freshness.freshness import subject_of
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.reserved_files import SMALL_WRITE_S, USABLE_S
from pyalluxio.master.namespace.storage.storage_findings import Loading
from pyalluxio.master.namespace.sync.sync_tasks import SyncTasks
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Needs, StorageFailed, Wanted
from pyalluxio.master.ops import (
    append,
    checks,
    complete_file,
    create_file,
    create_protocol,
    create_small_file,
    create_whole_file,
    get_new_block_id,
    get_status,
    hidden_files,
    lost_files,
)
from pyalluxio.master.ops.complete_file import CompleteFileRequest
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.create_directory import lacks_only_write_permission
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.ops.create_path import XAttrPropagation
from pyalluxio.master.ops.create_protocol import Writer
from pyalluxio.master.ops.create_whole_file import ReservedFile
from pyalluxio.master.ops.delete import DeleteRequest, may_skip_listing
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.ops.write_type import WriteType
from pyalluxio.master.persist import bucket_uploads
from pyalluxio.master.persist.publications import Publications
from pyalluxio.master.rpc.files import file_requests as requests
from pyalluxio.master.rpc.files import key_pages
from pyalluxio.master.rpc.files.attribute_calls import AttributeCalls
from pyalluxio.master.rpc.files.call_ids import call_id
from pyalluxio.master.rpc.files.fallback_terms import Mirrors
from pyalluxio.master.rpc.files.file_messages import file_info_message
from pyalluxio.master.rpc.files.info_bytes import InfoBytes
from pyalluxio.master.rpc.files.job_calls import JobCalls
from pyalluxio.master.rpc.files.mount_calls import MountCalls
from pyalluxio.master.rpc.files.read_calls import ReadCalls
from pyalluxio.master.rpc.files.sync_calls import SyncCalls
from pyalluxio.master.rpc.files.writers import Writers
from pyalluxio.master.sessions.sessions import Sessions
from pyalluxio.master.state import features
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.tx import INODES
from pyalluxio.passwords import shown_uri
from pyalluxio.ufs.attributes import REQUESTED
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.key_folders import BOOKKEEPING, MISSING_KEY_ID, is_upload, object_path
from pyalluxio.wire.server.handlers import Call

SERVICE = "alluxio.grpc.file.FileSystemMasterClientService"

# A path may appear and disappear between the check and the creation of a file there; after this many attempts the call
# fails.
CREATIONS_MAX = 5


class FileSystemMasterClientService(ReadCalls, AttributeCalls, MountCalls, JobCalls, SyncCalls):
    """The calls of clients, shells and Hadoop that use the namespace."""

    def __init__(
        self,
        master: FileSystemMaster,
        metadata: Metadata,
        infos: InfoBytes,
        loads: Loads,
        jobs: JobMaster,
        are_readable: Callable[[Sequence[int]], Awaitable[bool]],
        publications: Publications,
        sessions: Sessions,
    ) -> None:
        self._publications = publications
        self._sessions = sessions
        self._are_readable = are_readable
        self._jobs = jobs
        self._loads = loads
        self._master = master
        self._metadata = metadata
        self._infos = infos
        self._mirrors = Mirrors(master)
        self._writers = Writers()
        self._objects = ObjectAttributes(master)
        self._overwritten = OverwrittenFiles(master, metadata)
        self._unlisted = UnlistedFiles(master, metadata)
        self._unseen = UnseenVersions(master, metadata)
        self._syncs = SyncTasks(metadata)

    async def _sync(self, request: Any, path: str, write_type: WriteType) -> None:
        """Compare a path that is to be created, if that is due."""
        wanted = requests.metadata_wanted(request.options.commonOptions)
        if not (write_type.is_through or write_type.is_async) and self._metadata.freshness.has_max_age(path):
            # A cache-only file's own name costs no request, unless a file that the storage may have lost is in the way.
            with self._master.view() as context:
                if not get_status.exists(context, path):
                    wanted = replace(wanted, loading=Loading.NEVER)
        if not self._metadata.freshness.has_max_age(path):  # otherwise the storage shows what is in the way
            await self._metadata.owners().take_over_around(path)
        await self._metadata.access(path, wanted, Descendants.ONE, lists=False)
        if not write_type.is_through:
            await self._metadata.load_parent(path)
        elif not request.options.recursive:  # otherwise the storage reports which parents it has
            await self._metadata.load_required_parent(path, wanted)

    # --- creating --------------------------------------------------------------------------------------------------

    async def create_file(self, request: messages.CreateFilePRequest, call: Call) -> messages.CreateFilePResponse:
        creation = requests.create_file_request(request, is_secure=self._master.settings.is_secure)
        writer = requests.writer_of(request.options, self._condition(call.user, request.options))
        if writer.if_file_id is not None:
            creation.overwrite = True
        # Before the storage is asked for the path, and before a temporary name shortens it.
        with self._master.view(call.user) as context:
            create_file.check_limits(context, creation, writer.length_bytes)
            requests.limit_mode(context, creation, request.options)
            has_extensions = features.is_on(context.tx, features.Feature.EXTENSIONS)
            if request.options.HasField("session") and has_extensions:
                creation.session = requests.session_of(request.options.session, call.user)
            is_append = request.options.HasField("appenderId") and has_extensions
        await self._compare_file_above(creation.path, request.options.commonOptions)
        if creation.write_type.is_through or creation.write_type.is_async:
            object_options.require_new_objects(self._master, creation.path)
        if creation.xattr:
            creation.xattr = await object_options.admitted(self._master, call, creation.path, creation.xattr)
        if is_append:
            await self._begin_append(call.user, creation, writer, request.options)
        await self._metadata.load_before_claim(paths.parent(creation.path))
        await replaced_permissions.load_overwritten(self._master, self._metadata, call.user, creation)
        if creation.write_type.is_through:
            loading = requests.metadata_wanted(request.options.commonOptions)
            await self._prepare_through(call.user, creation, loading)
            if not writer.length_bytes:  # a writer that has all its bytes hears the refusal in the same call
                await writable_folders.require_writable(self._master, call.user, creation.path)
        elif not is_append:  # whose writer has just asked for the status
            await self._sync(request, creation.path, creation.write_type)
        if creation.write_type.is_async and not creation.overwrite:
            await self._unlisted.check_free(call.user, creation)
        is_only_here = creation.overwrite and await self._is_only_here(call.user, creation, writer.if_file_id)
        may_replace = creation.overwrite and not creation.write_type.is_through and not self._is_free(creation.path)
        with self._metadata.absences.creating(creation.path, is_directory=False):
            if writer.links_blocks and creation.write_type is WriteType.MUST_CACHE:
                reply = await self._create_linked(call, creation, writer)
            else:
                reply = await self._create(call.user, creation, writer)
        if is_append:  # it replaces only the version that it extends: any other object is a rival, and stays
            self._master.append_turns.writes(creation.path, request.options.appenderId, reply.fileInfo.fileId)
        elif creation.overwrite and not is_only_here:
            self._master.published.overwrite(reply.fileInfo.fileId)
            if may_replace and not _is_unstored_part(creation):
                self._overwritten.look(creation.path, reply.fileInfo.fileId)
        reply.knowsFileIds = reply.knowsDefaultMode = True
        if REQUESTED in creation.xattr:
            reply.takesOptions = True
        if self._hides_passwords(call):
            reply.fileInfo.ufsPath = shown_uri(reply.fileInfo.ufsPath)
        if creation.write_type.is_through:
            reply.publishesOnce = has_extensions
        if writer.if_file_id is not None:
            reply.knowsIfFileId = True
        if reply.isDeferred and creation.write_type.is_through:
            reply.sessionRenewalMs = self._sessions.renewal_ms
        elif not reply.isDeferred:
            self._writers.created(reply.fileInfo.path, call)
            if self._master.has_session(reply.fileInfo.fileId):  # a repeated call may be from a lower feature level
                reply.sessionRenewalMs = self._sessions.renewal_ms
            else:
                self._sessions.leftovers.add(reply.fileInfo.fileId)
        return reply

    async def _compare_file_above(self, path: str, common: Any) -> None:
        """A file that another program has deleted must not refuse the paths below its name for good."""
        with self._master.view() as context:
            above = subject_of(context, path)
        if above.inode is not None and above.path != path:
            await self._metadata.access(above.path, requests.metadata_wanted(common), Descendants.NONE)

    async def _begin_append(
        self, user: str, request: CreateFileRequest, writer: Writer, options: messages.CreateFilePOptions
    ) -> None:
        """Check an append, let its request record the file that it extends, and wait for its turn."""
        if writer.if_file_id is None:
            raise InvalidArgument(f'An append to "{request.path}" needs ifFileId and hiddenUntilComplete.')
        with self._master.view(user) as context:
            append.check(context, request.path, writer.length_bytes)
        request.xattr = request.xattr | append.Extends(writer.if_file_id, options.persistenceWaitTime).as_xattr()
        request.xattr_propagation, request.permissions_of = XAttrPropagation.LEAF_NODE, request.path
        await self._master.published.until_looked_up(request.path)  # only the old version can record what it replaces
        await self._master.append_turns.take(request.path, options.appenderId, options.appenderSendsBytes)

    def _is_free(self, path: str) -> bool:
        """Return whether the storage lacked a path within its maximum age. A file that appears later is a conflict."""
        with self._master.view() as context:
            return not get_status.exists(context, path) and self._metadata.is_current(path)

    def _condition(self, user: str, options: messages.CreateFilePOptions) -> int | None:
        """Return the id of the file that a new one must replace."""
        if not (options.HasField("ifFileId") and options.hiddenUntilComplete):
            return None
        with self._master.view(user) as context:
            return options.ifFileId if create_protocol.supports_conditions(context) else None

    async def _create_linked(
        self, call: Call, request: CreateFileRequest, writer: Writer
    ) -> messages.CreateFilePResponse:
        """Like `_create`, for a file that may be a passed part of a multipart upload.

        A secure worker has the leader check each step of a caller that is not a server. Such a part would fail if a
        fail-over lost its reservation, and a tag would let its writer skip a check. So it gets neither.
        """
        with self._master.view() as context:
            folder_id = bucket_uploads.passing_folder(context, request.path)
            is_trusted = not context.settings.is_secure or call.identity.is_node
            tag = bucket_uploads.tag_of(context, folder_id) if folder_id is not None and is_trusted else b""
        if folder_id is not None and not is_trusted:
            writer = replace(writer, can_start_over=False)
        reply = await self._create(call.user, request, writer)
        if tag:
            reply.uploadTag = tag
        return reply

    async def _create(self, user: str, request: CreateFileRequest, writer: Writer) -> messages.CreateFilePResponse:
        """Create or reserve a file, as `create_protocol` decides; the status in the reply has the path that it got."""
        if writer == create_protocol.PLAIN_WRITER:
            return await self._create_now(user, request, writer)
        master, operation_id = self._master, request.operation_id
        number = secrets.randbits(64) if operation_id is None else operation_id.most_significant_bits
        attempts_left = CREATIONS_MAX
        while True:
            attempts_left -= 1
            with master.view(user) as context:
                may_reserve = master.reserved.has_room()
                is_reserved, chosen = create_protocol.choose(context, request, writer, number, may_reserve=may_reserve)
                if is_reserved:
                    parent = create_file.check(context, chosen).deepest
                    acl = create_file.acl_of(context, parent, chosen) if chosen.write_type.is_through else None
                    (ufs_path, mount), fence = context.mounts.resolve(chosen.path), master.pipeline.fence()
                    file_id = master.journaled_file_id(context)
                    break
            try:
                return await self._create_now(user, chosen, writer)
            except FileAlreadyExists:
                # A file to replace has appeared at a path that was free: now the new one belongs beside it.
                was_free = request.overwrite and not chosen.overwrite and chosen.path == request.path
                if not (was_free and attempts_left):
                    raise
        if file_id is None:
            file_id = await master.write(user, lambda context: context.ids.file(context.tx, context.emit))
        file = ReservedFile(file_id, replace(chosen, recursive=False), writer.length_bytes, acl, mount.mount_id)
        held_s = USABLE_S if writer.is_hidden else SMALL_WRITE_S if chosen.write_type.is_through else 0.0
        master.reserved.add(file, user, fence, holds_directory_s=held_s)
        info = messages.FileInfo(
            fileId=file.id, path=chosen.path, ufsPath=ufs_path, blockSizeBytes=chosen.block_size_bytes
        )
        if acl is not None:
            info.mountId, info.owner, info.group, info.mode = mount.mount_id, acl.owner, acl.group, acl.masked_mode
        # Only here: the reply for a file that is created at once may come from the retry cache, long after its end.
        if self.grants is not None:
            info.grant = self.grants.for_new_block(file.block_ids[0], user)
        if chosen.write_type.is_through:
            return messages.CreateFilePResponse(fileInfo=info, takesOnlyBlock=True, isDeferred=True)
        return messages.CreateFilePResponse(fileInfo=info, onlyBlockId=file.block_ids[0], isDeferred=True)

    async def _create_now(self, user: str, request: CreateFileRequest, writer: Writer) -> messages.CreateFilePResponse:
        """Journal a new file, with its blocks if their lengths are known."""
        run = partial(create_small_file.run, length_bytes=writer.length_bytes, all_blocks=writer.links_blocks)
        info, block_id, takes_only_block = await self._master.change(user, request, run=run)
        return messages.CreateFilePResponse(
            fileInfo=file_info_message(info), onlyBlockId=block_id, takesOnlyBlock=takes_only_block or None
        )

    async def _prepare_through(self, user: str, request: CreateFileRequest, wanted: Wanted) -> None:
        """Learn what is needed of the path of a file to be written through.

        A bucket decides when it gets the object. So a known file is replaced without a request, and it is only a reason
        to refuse a new one if the bucket still has it.
        """
        with self._master.view(user) as context:
            mount_id = context.mounts.mount_of(request.path).mount_id
            is_known = create_file.has_stored_file(context, request)
        with suppress(StorageFailed):  # it may still be back before the file is closed
            await self._master.under_storages.health(mount_id).until_back(request.path)
        is_bucket = self._master.under_storages.of_mount(mount_id).is_object_store
        if is_bucket and is_known:
            if not request.overwrite:
                await self._publications.compare(request.path)
        elif not await self._metadata.access(request.path, wanted, Descendants.NONE):
            await self._load_stored(user, request, wanted)
        if not request.overwrite and await writable_folders.has_unknown_name(self._master, request.path):
            await self._publications.compare(request.path)

    async def _load_stored(self, user: str, request: CreateFileRequest, wanted: Wanted) -> None:
        """Load the under storage's file at a path if it may be unknown here.

        Raises:   StorageFailed: the storage does not answer, so the new file could not be stored either.
        """
        with self._master.view(user) as context:
            if not create_file.may_be_stored(context, request):
                return
        await self._before_writing_through(request.path, partial(self._metadata.loader.load_path, request.path, wanted))

    async def _before_writing_through(self, path: str, ask: Callable[[], Awaitable[object]]) -> object:
        """Return the storage's answer about a path. Raises StorageFailed, after a wait."""
        try:
            return await self._metadata.insist(path, ask)
        except StorageFailed as error:
            raise StorageFailed(f'File "{path}" cannot be written through: {error}') from error

    async def _is_only_here(self, user: str, request: CreateFileRequest, if_file_id: int | None) -> bool:
        """Return whether the file to overwrite was never stored: another program's file may appear at its path.

        Raises:   FileAlreadyExists: there is one already.  FileReplaced: the same, if it will take the place of the
                  file `if_file_id` as a conflict.  StorageFailed: the storage does not answer.
        """
        with self._master.view(user) as context:
            if not create_file.may_hide_another(context, request):
                return False
        if not request.write_type.is_through:
            # Another program's file is noticed when the new one is persisted.
            return request.path not in self._master.published.lookups
        await self._master.published.until_looked_up(request.path)
        # Under the lock: the file may be about to get its name in the storage.
        async with self._master.locks.hold((request.path,), LOCK_TIMEOUT_S) as lock:
            await self._master.pipeline.submit(lambda batch: None)
            await self._master.published.reconciler.settle_all(lock)
            with self._master.view(user) as context:
                if not create_file.may_hide_another(context, request):
                    return False
                ufs_path = context.mounts.resolve(request.path).ufs_path
            found = await self._before_writing_through(
                request.path, partial(self._metadata.loader.status_of, request.path)
            )
        if found is None:
            return True
        hiding = self._master.inode_at(request.path)
        if if_file_id is not None and hiding is not None and hiding.persistence_state == TO_BE_PERSISTED:
            raise FileReplaced.at(request.path, if_file_id)
        raise hidden_files.refusal(request.path, ufs_path)

    async def create_directory(self, request: Any, call: Call) -> Any:
        wanted = requests.create_directory_request(request, is_secure=self._master.settings.is_secure)
        if wanted.xattr:  # the folder of a multipart upload has those of its object
            path = paths.parse(object_path(wanted.xattr) or wanted.path)
            wanted.xattr = await object_options.admitted(self._master, call, path, wanted.xattr)
        with self._master.view(call.user) as context:
            requests.limit_mode(context, wanted, request.options)
        await self._sync(request, wanted.path, wanted.write_type)
        if not wanted.write_type.is_through:
            await self._metadata.load_object(wanted.path)
        await self._metadata.load_before_claim(wanted.path)
        try:
            with self._metadata.absences.creating(wanted.path, is_directory=True):
                await self._master.change(call.user, wanted)
        except AccessDenied as refusal:
            with self._master.view(call.user) as context:
                if not lacks_only_write_permission(context, wanted.path):
                    raise
            # It needs none if it exists, and so far only the under storage may know that.
            loading = requests.metadata_wanted(request.options.commonOptions)
            try:
                await self._metadata.load_missing(wanted.path, loading, even_if_absent=False)
            except (FileDoesNotExist, InvalidPath):
                raise refusal from None
            await self._master.change(call.user, wanted)
        return messages.CreateDirectoryPResponse()

    async def get_new_block_id_for_file(
        self, request: messages.GetNewBlockIdForFilePRequest, call: Call
    ) -> messages.GetNewBlockIdForFilePResponse:
        path = paths.parse(request.path)
        file_id = request.options.fileId if request.options.HasField("fileId") else None
        if file_id is None:
            self._writers.check(path, call)
        await self._sessions.resume(file_id, call.user)
        operation_id = call_id(request.options.commonOptions, call.user, "GetNewBlockIdForFile", path)
        length_bytes = request.options.lengthBytes
        block_id = await self._master.write(
            call.user, lambda context: get_new_block_id.run(context, path, operation_id, file_id, length_bytes), (path,)
        )
        return messages.GetNewBlockIdForFilePResponse(id=block_id)

    async def complete_file(self, request: messages.CompleteFilePRequest, call: Call) -> messages.CompleteFilePResponse:
        wanted = requests.complete_file_request(request)
        if wanted.xattr:
            wanted.xattr = await object_options.admitted(self._master, call, wanted.path, wanted.xattr)
            if request.options.HasField("ufsLength"):
                wanted.xattr = await object_options.as_stored(self._master, wanted.path, wanted.xattr)
        if wanted.file_id is None:
            self._writers.check(wanted.path, call)
        await self._sessions.resume(wanted.file_id, call.user)
        options = request.options
        move = requests.rename_request(options.nextRename) if options.HasField("nextRename") else None
        own_move = move if move is not None and renames.follows_completion(move, wanted.path) else None
        if wanted.file_id is not None and self._master.reserved.protects(wanted.file_id):
            await self._master.create_reserved(call.user, wanted.file_id, wanted, own_move)
        elif self._publications.target_of(wanted.file_id, wanted.path) is not None:
            move = requests.rename_request(options.nextRename)
            await self._publications.complete_hidden(call.user, wanted, move)
        elif own_move is not None and not options.HasField("ufsLength"):
            loading = requests.metadata_wanted(options.nextRename.options.commonOptions)
            await self._complete_and_rename(call.user, wanted, own_move, loading)
        else:
            await self._publications.complete(call.user, wanted)
        if wanted.file_id is not None and wanted.only_block_bytes:
            self._master.adopt_only_block(wanted.file_id)
        is_renamed = move is not None and self._master.is_done(move.operation_id)
        if move is not None and is_renamed:
            self._metadata.wrote(move.new_path)
            self._overwritten.completed(move.new_path)
        self._metadata.wrote(wanted.path)
        self._writers.completed(wanted.path)
        self._overwritten.completed(wanted.path)
        if wanted.ufs_length:
            path = wanted.path if move is None else move.new_path
            self._master.costly_writes.stored(path, wanted.ufs_length, self._master.clock.monotonic_s())
        reply = messages.CompleteFilePResponse(tookXattr=bool(wanted.xattr) or None, isRenamed=is_renamed or None)
        path = move.new_path if move is not None and is_renamed else wanted.path
        if options.returnsStatus and not paths.is_temporary(path):
            with suppress(AlluxioError):  # the file is complete, and the writer's own GetStatus gets that error
                data = self._status(path, messages.GetStatusPOptions(commonOptions=options.commonOptions), call)
                status = messages.GetStatusPResponse.FromString(data) if isinstance(data, bytes) else data
                reply.fileInfo.CopyFrom(status.fileInfo)
        return reply

    async def _complete_and_rename(
        self, user: str, completion: CompleteFileRequest, move: RenameRequest, loading: Wanted
    ) -> None:
        """Complete a hidden file that is only cached, and give it its path in the same commit if possible."""

        def run(context: OpContext) -> None:
            complete_file.run(context, completion)
            if context.is_done(completion.operation_id):  # else the writer's own Rename could not be recognized
                create_whole_file.rename_if_possible(context, move)

        await renames.prepare_completion(self._master, self._metadata, user, move, loading)
        await self._master.write(user, run, (move.path, move.new_path))

    # --- moving and removing ---------------------------------------------------------------------------------------

    async def rename(self, request: Any, call: Call) -> Any:
        wanted = requests.rename_request(request)
        if request.options.session.epoch:
            wanted.session = requests.session_of(request.options.session, call.user)
        metadata_wanted = requests.metadata_wanted(request.options.commonOptions)
        is_heeded = wanted.replaces_file or wanted.completes_file
        if not (is_heeded and self._master.is_done(wanted.operation_id)):  # by CompleteFile
            await renames.rename(self._master, self._metadata, call.user, wanted, metadata_wanted)
        if wanted.replaces_file:
            self._overwritten.completed(wanted.new_path)
        return messages.RenamePResponse(replacedFile=True) if is_heeded else messages.RenamePResponse()

    async def remove(self, request: Any, call: Call) -> Any:
        wanted = requests.delete_request(request)
        try:
            return await self._remove(request, wanted, call)
        except FileDoesNotExist:  # the endpoint, and most callers, take that for success
            await self._metadata.owners().note_deleted(wanted.path)
            raise

    async def _remove(self, request: Any, wanted: DeleteRequest, call: Call) -> Any:
        if request.options.session.epoch:
            wanted.session = requests.session_of(request.options.session, call.user)
        self._unseen.check_repetition(wanted)
        is_missing = wanted.is_key and wanted.file_id == MISSING_KEY_ID
        if is_missing and not await self._master.published.reconciler.abort_at_missing_key(call.user, wanted.path):
            raise FileDoesNotExist.at(wanted.path)
        file_id = wanted.unfinished_id
        if file_id is not None:
            self._master.append_turns.ended(file_id)
        if file_id is not None and self._master.give_up_reserved(file_id, wanted.path, call.user):
            return messages.DeletePResponse()
        is_awaited = not wanted.recursive and self._master.reserved.has_any_in(wanted.path)
        if is_awaited and not self._master.is_done(wanted.operation_id):
            raise DirectoryNotEmpty(f'A file is being written in "{wanted.path}": wait for it, or delete recursively.')
        with preparing_room():
            if wanted.alluxio_only:
                await self._prepare_drop(call.user, wanted)
            elif file_id is None:
                await self._master.published.until_looked_up(wanted.path)
                await self._sync_deleted(call.user, wanted, requests.metadata_wanted(request.options.commonOptions))
                named = paths.parse(request.options.namedPath) if request.options.HasField("namedPath") else None
                await linked_paths.prepare_deletion(self._master, call.user, wanted, named)
                await self._load_unchecked(call.user, wanted)
                await self._keep_stored_version(call.user, wanted)
        left = None if file_id is None else self._left_by(file_id, wanted)
        if wanted.is_key:
            with self._master.view(call.user) as context:
                wanted.is_key = features.is_on(context.tx, features.Feature.EXTENSIONS)
        async with self._unseen.deleting(wanted):
            if wanted.is_key:
                await empty_prefixes.delete_key(self._master, call.user, wanted)
            else:
                await self._master.change(call.user, wanted)
        if file_id is not None:
            empty_prefixes.keep_after_failed_write(self._master, wanted.path)
        if left is not None:  # the loser of a race reads the winner's file next
            await self._publications.compare(left)
        return messages.DeletePResponse()

    async def _prepare_drop(self, user: str, deletion: DeleteRequest) -> None:
        """Load what the checks need of a path that stays in the storage, and no more: the disk may be full."""
        metadata, path = self._metadata, deletion.path
        await metadata.bring_back(path)
        with self._master.view(user) as context:
            inode, is_strict = inode_at(context.tx, path), checks.is_strict(context)
        if inode is not None and inode.is_directory:
            if deletion.recursive and is_strict:  # files of other users may owe their ACLs to this folder
                await metadata.bring_back(path, Descendants.ALL)
            elif not (deletion.recursive or inode.child_count):
                await metadata.bring_back(path, Descendants.ONE)
        if deletion.sync_parent_next_time is False and metadata.revalidation.lists_pages(path):
            deletion.sync_parent_next_time = None  # its folder would count as complete without its listed objects
        metadata.absences.dropping(path)

    def _left_by(self, file_id: int, deletion: DeleteRequest) -> str | None:
        """Return the path to compare with the storage once an unfinished file is deleted, if it may have changed."""
        path = deletion.path
        if paths.is_temporary(path):
            return self._publications.target_of(file_id, path)
        with self._master.view() as context:
            inode = context.tx.get(INODES, file_id)
        was_refused = inode is not None and inode.persistence_state == NOT_PERSISTED and not deletion.alluxio_only
        return path if was_refused or self._master.published.at(path, file_id) else None

    async def _sync_deleted(self, user: str, deletion: DeleteRequest, wanted: Wanted) -> None:
        """Compare a path that is to be deleted. Raises OtherVersionKept.

        Under a maximum age, no earlier answer counts for a missing name or a whole tree: callers take "does not exist"
        for success, and a new object would fail the deletion of its tree.
        """
        metadata, path = self._metadata, deletion.path
        with self._master.view() as context:
            if _is_unstored_upload(context, path):
                return  # its abort must not wait for a storage
            is_missing = not get_status.exists(context, path)
        at_once = replace(wanted, loading=Loading.ALWAYS, is_read=is_missing)  # "does not exist" is an answer
        async with self._unseen.comparing(user, deletion, wanted):
            if deletion.recursive:
                await metadata.access_existing(path, at_once, Descendants.ALL, needs=Needs.SHOWN)
                return
            if is_missing:
                await metadata.access_existing(path, at_once, Descendants.NONE)
                if (inode := self._master.inode_at(path)) is not None and inode.is_directory:
                    await self._sync_known(deletion, wanted)
            else:
                await self._sync_known(deletion, wanted)
        if wanted.unanswered:
            deletion.unchecked = False  # the folder may only look empty

    async def _sync_known(self, deletion: DeleteRequest, wanted: Wanted) -> None:
        """Compare a file, or a folder that has to be empty. One child shows that it is not."""
        inode = self._master.inode_at(deletion.path)
        if inode is not None and inode.is_directory:
            if deletion.is_key and inode.child_count:  # it only loses its marker
                await self._metadata.access_existing(deletion.path, wanted, Descendants.NONE)
                return
            if await key_pages.load_any_child(self._master, self._metadata, deletion.path, wanted):
                return
        await self._metadata.access_existing(deletion.path, wanted, Descendants.ONE)

    async def _load_unchecked(self, user: str, deletion: DeleteRequest) -> None:
        """Load a tree that is to be deleted unchecked, if its caller may only delete what permissions allow."""
        if deletion.unchecked and deletion.recursive:
            with self._master.view(user) as context:
                if may_skip_listing(context):
                    return
            await self._metadata.loader.load_children(deletion.path, Wanted(), recursive=True, always=True)

    async def _keep_stored_version(self, user: str, request: DeleteRequest) -> None:
        """Revert a LOST file instead of deleting it: the user sees a broken file, not the good version behind it.

        Raises:   FailedPrecondition: it was reverted.  StorageFailed; AccessDenied.
        """
        with self._master.view(user) as context:
            inode = lost_files.deleted_overwrite(context, request)
        if inode is None or await self._are_readable(inode.block_ids):
            return
        with self._master.view(user) as context:
            lost_files.check_lost(context, request.path, inode)
        if await lost_versions.revert(self._master, request.path):
            raise FailedPrecondition(
                f'"{request.path}" was not deleted. Its newest version was lost, and it now has its older version from '
                "the under storage again. Delete it once more to remove that version, too."
            )


def _is_unstored_part(request: CreateFileRequest) -> bool:
    """Return whether a new file is a part of a multipart upload that will replace nothing in the storage."""
    return request.write_type is WriteType.MUST_CACHE and BOOKKEEPING in paths.components(request.path)


def _is_unstored_upload(context: ReadContext, path: str) -> bool:
    """Return whether a path is the folder of a multipart upload of which the storage has got nothing."""
    inode = inode_at(context.tx, path) if BOOKKEEPING in paths.components(path) else None
    return inode is not None and is_upload(inode.xattr) and inode.persistence_state != PERSISTED
