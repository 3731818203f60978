"""One attempt to write a file: its options, its workers, and the calls of the master that all plans share.

A file that replaces another one is written beside it, at a temporary path that is hidden from listings, and renamed
over the old one when it is complete. While it is open it is renewed, so that the master can distinguish a slow writer
from a dead one (`client/masters/session.py`). An abandoned file is deleted. Official masters support neither: they
delete the old file first, and keep the incomplete one.

In a bucket, a worker stores the object of such a file at its final key, and CompleteFile includes the rename; see
`master/ops/target_write.py`. At feature level 0 it is stored under the temporary name, and the rename copies it.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client import options as request_options
from pyalluxio.client.write.block_writer import WriteLimits, ufs_file_command
from pyalluxio.client.write.new_file import NewFile
from pyalluxio.client.write.placement import PATIENCE_S, Placement
from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.errors import AlluxioError, AlreadyExists, FileReplaced, NotFound, ResourceExhausted, Unavailable
from pyalluxio.ids import first_block_id
from pyalluxio.schemes import is_bucket
from pyalluxio.wire.blocks.small_blocks import LENGTH_AS_STORED

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import FileInfo, WorkerAddress
    from pyalluxio.client.policy import Policy
    from pyalluxio.wire.gen.block_worker_pb2 import CopyOf

WRITTEN_THROUGH = frozenset({"CACHE_THROUGH", "THROUGH"})
LATE_S = 4.0  # before a worker can count as silent


class WriteOptions(NamedTuple):
    """Where the content of a file goes.

    MUST_CACHE, TRY_CACHE    to blocks
    CACHE_THROUGH            to blocks and the under storage; if the blocks fail, the file goes on without them
    THROUGH                  to the under storage
    ASYNC_THROUGH            to pinned blocks; the master persists the file after it is complete

    is_renamed  a hidden file's object gets a temporary name, too, and so never appears without the file's attributes
    """

    write_type: str
    replicas: int = 1
    persistence_wait_ms: int = 0
    policy: Policy | None = None
    avoid: Collection[WorkerAddress] = ()
    is_renamed: bool = False
    copy_of: CopyOf | None = None

    @property
    def is_cached(self) -> bool:
        return self.write_type != "THROUGH"

    @property
    def is_through(self) -> bool:
        return self.write_type in WRITTEN_THROUGH

    @property
    def may_overflow(self) -> bool:
        """Whether a worker may put a block into the under storage if it has no space for it."""
        return self.write_type == "ASYNC_THROUGH"


class Attempt:
    """A new file from its creation to its completion or deletion.

    expected_bytes  the length that the file will probably have
    is_refused      the master had only reserved the file, and it cannot be created that way any more
    is_stored_once  storing uses up its content, so a second attempt could not store it again
    final_mode      the mode that the completion gives the file, if the master can do that
    completed       the status of its path after the completion, if `returns_status` and the master can do that
    """

    def __init__(self, context: Context, file: NewFile, options: WriteOptions) -> None:
        self.context = context
        self.file = file
        self.options = options
        self.settings = settings = context.settings_at(file.path)
        self.limits = WriteLimits(
            settings.writer_chunk_bytes, settings.write_timeout_s, settings.flush_timeout_s, settings.close_timeout_s
        )
        self.workers = Placement(context, settings, file.path, options.policy or settings.write_policy, options.avoid)
        if options.is_through:
            self.workers.patience_s = PATIENCE_S
        self._publisher: WorkerAddress | None = None
        self.expected_bytes = file.length_bytes
        self.is_refused = self.returns_status = self.is_stored_once = False
        self.final_mode: int | None = None
        self.completed: FileInfo | None = None
        self._may_exist = not file.is_deferred
        self._renew()

    @property
    def storage_limits(self) -> WriteLimits:
        """The deadlines of steps that may wait for the under storage. `limits` then bounds their worker's silence."""
        return self.bucket_limits if is_bucket(self.file.created.ufs_path) else self.limits

    @property
    def bucket_limits(self) -> WriteLimits:
        deadlines = self.settings.for_bucket
        return WriteLimits(self.limits.chunk_bytes, deadlines.write_s, deadlines.flush_s, deadlines.close_s)

    @property
    def block_size_bytes(self) -> int:
        return self.file.created.block_size_bytes

    async def block_id(self, number: int, *, length_bytes: int | None = None, may_begin_again: bool = False) -> int:
        """Return the id of a block, and add it to the file unless the master did that when it created the file.

        length_bytes     of a file that has only this block; the worker's commit then needs no journal entry
        may_begin_again  no worker has anything of the file yet, so it can be created again if the master deleted it
        """
        if number == 0 and self.file.only_block_id is not None:
            return self.file.only_block_id
        created = self.file.created
        options = request_options.new_block(self.settings.defaults, created.file_id, length_bytes)
        try:
            block_id = await self.context.master.new_block_id(created.path, number, options)
        except NotFound:
            if not (may_begin_again and await self._begin_again()):
                raise
            return await self.block_id(number, length_bytes=length_bytes)
        if number == 0:
            self.file = self.file._replace(only_block_id=block_id, takes_only_block=False)
        return block_id

    async def _begin_again(self) -> bool:
        """Create a temporary file again; return whether that was possible.

        After a long sleep of the computer the master considers the writer dead. If the file to be replaced is missing
        as well, its directory was deleted and must not be created again.
        """
        file = self.file
        if not file.is_beside:
            return False
        try:
            await self.context.master.get_status(file.path, request_options.get_status(self.settings.defaults))
        except NotFound:
            return False
        file.options.commonOptions.operationId.CopyFrom(request_options.operation_id())
        self.file = await NewFile.create(self.context, file.path, file.options)
        self._renew()
        return True

    def check_may_overflow(self) -> None:
        """Raise ResourceExhausted if the file is only reserved: a block cannot overflow before its file exists."""
        if self.file.is_deferred:
            self.is_refused = True
            raise ResourceExhausted(f"Cannot write {self.file.path}: no worker has space for it.")

    def check_may_stream(self) -> None:
        """Raise Unavailable if the file waits for its publication, which an official worker would not announce."""
        if self.file.is_deferred and self.options.is_through:
            self.is_refused = True
            raise Unavailable(f"{self.file.path} was reserved for one call, but needs a stream: write it again.")

    def lost_race(self, refusal: AlreadyExists) -> AlluxioError:
        """Return the error of a file whose object was refused: FileReplaced for a compare-and-swap."""
        options = self.file.options
        return FileReplaced.at(self.file.path, options.ifFileId) if options.HasField("ifFileId") else refusal

    def ufs_command(self) -> Any:
        """Return the command that opens the file in the under storage."""
        status = self.file.created
        command = ufs_file_command(
            ufs_path=status.ufs_path,
            mount_id=status.mount_id,
            owner=status.owner,
            group=status.group,
            mode=status.masked_mode,
            file_id=status.file_id,
            xattr=self.file.options.xattr,
        )
        if self.options.copy_of is not None:
            command.copyOf.CopyFrom(self.options.copy_of)
        if self._names_target:
            options, created_with = command.create_ufs_file_options, self.file.options
            options.target_ufs_path = self.file.status().ufs_path
            if created_with.HasField("ifFileId"):
                options.if_file_id = created_with.ifFileId
            else:
                options.only_new = not created_with.overwrite
        return command

    @property
    def _names_target(self) -> bool:
        return self.file.is_beside and self.options.is_through and not self.options.is_renamed

    @contextmanager
    def publishing(self, address: WorkerAddress, timeout_s: float, *, in_parts: bool = False) -> Iterator[None]:
        """Watch the step in which a worker gives the file its name in the under storage.

        A silent worker may wake up after a newer file was written. So it is only left if its request goes to a
        temporary name, or has a condition that the storage decides. Not every bucket does, so a late step asks the
        leader.

        in_parts  the object is assembled from parts, however short it is
        """
        self._publisher, is_harmless = address, asyncio.Event()
        pending: asyncio.Handle | asyncio.Future[None]

        async def judge() -> None:
            if await self._is_late_request_harmless(None if in_parts else self.expected_bytes):
                is_harmless.set()

        def begin_judging() -> None:
            nonlocal pending
            pending = quiet_task(judge())

        late_s = 0 if self.context.silent.is_suspect(address) else LATE_S
        pending = asyncio.get_running_loop().call_later(late_s, begin_judging)
        try:
            with self.workers.step(address, timeout_s, may_leave=is_harmless.is_set):
                yield
        finally:
            pending.cancel()

    async def _is_late_request_harmless(self, length_bytes: int | None) -> bool:

        file = self.file
        if not file.publishes_once:
            return False
        if is_bucket(file.created.ufs_path) and (self._names_target or not file.is_beside):
            return await self.context.master.is_condition_decided(paths.parent(file.path), length_bytes)
        return file.is_beside or not file.options.overwrite

    async def complete_if_stored(self, xattr: Mapping[str, bytes]) -> bool:
        """Complete the file if its worker has stored it before falling silent; return whether it has.

        A second attempt at a new file would find its name taken by the first.
        """
        if self._publisher is None or self.file.is_beside:
            return False
        if not (self.is_stored_once or self.context.silent.are_all_silent([self._publisher])):
            return False
        try:
            await self.complete(LENGTH_AS_STORED, None, xattr)
        except AlluxioError:
            return False
        return True

    async def complete(self, length_bytes: int, content_hash: str | None, xattr: Mapping[str, bytes]) -> None:
        """Complete the file with these extended attributes, and give it its path if it was written beside it."""
        master, file, defaults = self.context.master, self.file, self.settings.defaults
        created, wait_ms = file.created, self.options.persistence_wait_ms
        if file.options.xattr:
            xattr = {**xattr, **self._mark_of_unstored_attributes()}
        completing = request_options.complete_file(
            defaults,
            ufs_length=length_bytes if self.options.is_through else None,
            content_hash=content_hash,
            file_id=created.file_id,
            persist=self.options.write_type == "ASYNC_THROUGH" and wait_ms != -1,
            persistence_wait_ms=wait_ms,
            xattr=xattr,
        )
        renaming = request_options.replace_file(file.options) if file.is_beside else None
        if file.takes_only_block and length_bytes and not self.options.is_through:
            completing.onlyBlockId, completing.onlyBlockBytes = first_block_id(created.file_id), length_bytes
        if renaming is not None and (self._names_target or not self.options.is_through):
            request_options.announce_rename(completing, created.path, file.path, renaming)
        if xattr and not file.knows_ids:
            # Such a master ignores the attributes in CompleteFile. Set afterwards, they would be lost in a crash.
            await self._set_xattr(xattr)
        if self.returns_status:
            completing.returnsStatus = True
        if self.final_mode is not None:
            completing.mode.CopyFrom(request_options.pmode(self.final_mode))
        self._may_exist = True
        try:
            took_xattr, is_renamed, self.completed = await master.complete_file(created.path, completing)
        except (NotFound, AlreadyExists):
            self.is_refused = file.is_deferred and not self.options.is_through
            raise
        if xattr and file.knows_ids and not took_xattr:  # an official master leads by now
            await self._set_xattr(xattr)
        if renaming is not None and not is_renamed and not await master.rename(created.path, file.path, renaming):
            # An official master leads by now, which has left the file the time to live of a temporary one.
            common = file.options.commonOptions
            await master.set_attribute(file.path, request_options.set_ttl(defaults, common.ttl, common.ttlAction))

    def _mark_of_unstored_attributes(self) -> dict[str, bytes]:
        """Return the mark by which the master keeps an object's attributes, if an official server may drop them."""
        if all(worker.stores_attributes for worker in self.context.workers_known):
            return {}
        from pyalluxio.ufs.attributes import AS_OF, of_object  # late: short commands do not load that package

        return {AS_OF: b""} if of_object(self.file.options.xattr) else {}

    async def _set_xattr(self, xattr: Mapping[str, bytes]) -> None:
        options = request_options.set_attribute(self.settings.defaults, xattr=xattr)
        await self.context.master.set_attribute(self.file.created.path, options)

    async def remove(self, *, may_be_stored: bool) -> bool:
        """Delete the unfinished file; return whether it is certain to be gone."""
        return await self.file.remove(self.context, may_be_stored=may_be_stored) or not self._may_exist

    def _renew(self) -> None:
        if self.file.renewal_ms or self.file.is_beside:
            self.context.session.add_writer(self, self.file.created, self.settings.defaults, self.file.renewal_ms)

    def end(self) -> None:
        """Stop renewing the file, which is complete or given up."""
        self.context.session.remove_writer(self)
