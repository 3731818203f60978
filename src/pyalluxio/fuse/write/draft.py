"""A file that is being changed through the mount: moves its bytes as `rules/drafts.py` decides.

A small file is in memory, and a larger one is staged on the local disk; both can be changed anywhere. While a staged
file is written from its start to its end, it is streamed to the workers as well. If staging has no room, only the
stream goes on, and the file can only grow. A new version gets the attributes that another client has set meanwhile.

Appends to a stored file go to an `Appender` instead. A draft never has both: any other change stores the tail first.
"""

from __future__ import annotations

import asyncio
import contextlib
import copy
import errno
import logging
import math
import mmap
import os
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.quiet_task import quiet_task
from pyalluxio.client.read.fallback_scope import masters_only
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.whole_file import write_whole
from pyalluxio.errors import AlluxioError, AlreadyExists, InvalidFileSize, NotFound, Unauthenticated, Unimplemented
from pyalluxio.fuse.inodes.attributes import MTIME, Attributes
from pyalluxio.fuse.inodes.copies import Copy
from pyalluxio.fuse.inodes.local_users import acting_as
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel.refusals import Refused, errno_of, is_stale, replaced
from pyalluxio.fuse.read.reading import Reading
from pyalluxio.fuse.rules import drafts, logs
from pyalluxio.fuse.rules.drafts import AtRestart, DraftState, Write
from pyalluxio.fuse.rules.versions import NO_FILE_ID, Version
from pyalluxio.fuse.write import admission, changes, probes, replace_lock
from pyalluxio.fuse.write.appender import Appender
from pyalluxio.fuse.write.content import (
    CHUNK_BYTES,
    FILE_BYTES_MAX,
    MOUNT_BYTES_MAX,
    Budget,
    Content,
    InMemory,
    Local,
    Streamed,
    chunks,
    taken_over,
)
from pyalluxio.fuse.write.staging import NoRoom, Staged
from pyalluxio.fuse.write.tail import Tail
from pyalluxio.obs.log import once

log = logging.getLogger(__name__)

UPLOADS_MAX, RACES_MAX = 2, 8
_WITHOUT_CONDITIONS = (
    "The masters cannot replace a file conditionally, so this mount takes a lock, which only mounts of this version "
    "respect. Conditions need pyalluxio masters with feature level 3; `alluxio quorum info` shows theirs."
)


class Draft:
    """The changes of one node, shared by all its descriptors. Callers are inside the gate.

    created  the writer of a file that was just created, empty and incomplete
    user     stores the changes, also when a request of another user causes that
    """

    def __init__(self, tree: Tree, node: Node, budget: Budget, created: AsyncFileWriter | None = None) -> None:
        self._tree = tree
        self._node = node
        self._budget = budget
        self._created = created
        self._content: Content | None = None  # None: that of the cluster's version
        self._appender: Appender | None = None
        self._unchanged = copy.copy(node.attributes)  # of the stored version, as last seen
        self._gives_mode = True  # the next version is created with a mode of its own
        self._needs_lock = False  # the masters cannot check that the path still has the original
        self._uploaded: Streamed | None = None  # the first bytes of local content, which the workers have
        self._stored_status: FileInfo | None = None  # from the completion, until `_commit` has taken it
        self._no_room = NoRoom(errno.EOPNOTSUPP)  # why the content is not staged, if it is streamed
        self._timer: asyncio.TimerHandle | asyncio.Future[None] | None = None  # stores a log that stays open
        self._is_timer_storing = False
        self.state = DraftState(is_new=created is not None, is_blank=created is not None)
        self.user = tree.acting
        self.lock = asyncio.Lock()
        self.writers = 0
        if created is not None:
            self._content, node.is_dirty = InMemory(budget), True

    @property
    def is_new_stream(self) -> bool:
        """Whether a commit would make it readable, and would replace no older version."""
        return self.state.is_new and isinstance(self._content, Streamed) and not self._node.is_deleted

    @property
    def only_appends(self) -> bool:
        """Whether a commit would keep all stored bytes, and only add to them."""
        return self._appender is not None and self._appender.log.length > 0

    @property
    def may_be_stored_early(self) -> bool:
        """Whether it is stored before its close if it is a log. A new one is not with masters that cannot append."""
        can_append = self.user.fs.context.master.keeps_permissions
        return not self._tree.options.whole_appends and (can_append or not self.state.is_new)

    async def read(self, offset: int, count: int) -> bytes | None:
        """Return bytes of the draft; None if the cluster has them."""
        async with self.lock:
            self.state.check()
            if self._appender is not None and self.only_appends:
                return await self._appender.read(offset, count)
            content = self._content
            if isinstance(content, Streamed):
                if self._node.is_deleted:
                    raise self._needs_staging("The deleted file cannot be read.", errno.ESTALE)
                raise self._needs_staging("The file cannot be read before its writer has closed it.", errno.EBUSY)
            if content is None:
                return None
            count = max(0, min(count, self._node.attributes.size_bytes - offset))
            return (await content.read(offset, count)).ljust(count, b"\0")

    async def write(
        self,
        call: Write,
        offset: int,
        data: bytes | memoryview,
        flags: int,
        *,
        is_mapped: bool = False,
        is_log: bool = False,
    ) -> None:
        """Write all of `data` for a descriptor with these flags, or nothing if the call is withdrawn in time.

        is_mapped  the kernel keeps what was written to a memory map, even if this fails
        is_log     the option `logs` names the file, so a write at its end is an append
        """
        node, appender = self._node, self._appender
        is_at_end = is_log and offset in (node.attributes.size_bytes, appender and appender.log.next_offset)
        is_append = not is_mapped and (bool(flags & os.O_APPEND) or is_at_end)
        if is_append and self._is_timer_storing and appender is not None and appender.fits_in_memory(len(data)):
            self._add(appender, call, offset, data, flags)  # a program that logs does not wait for the cluster
            return

        async def write() -> None:
            if call.is_withdrawn:
                return
            is_stored = not node.is_dirty and not node.is_deleted and node.attributes.is_complete
            if is_append and (is_stored or self.only_appends):
                await self._append(call, offset, data, flags)
                return
            await self._end_appends()
            node.is_dirty |= is_mapped
            start = self._end_for(offset, len(data)) if is_append and flags & os.O_APPEND else offset
            await self._write(call, start, data, flags, is_mapped=is_mapped)
            if is_append and not node.is_deleted and self.may_be_stored_early:
                self._set_timer(time.monotonic() + logs.DELAY_S)

        # A log that lacks a refused line is still worth continuing.
        await self._change(write, leaves_gap=not is_append)

    async def truncate(self, size_bytes: int, *, may_be_outdated: bool = False) -> None:
        """Shorten the file, or extend it with zeros. `may_be_outdated`: the caller has not just refreshed the node."""

        async def truncate() -> None:
            self.state.check_unpublished()
            await self._end_appends()
            old_bytes, was_dirty = self._node.attributes.size_bytes, self._node.is_dirty
            if self._node.attributes.file_id == NO_FILE_ID:
                raise self._replaced()
            if size_bytes == 0:
                former = self._content
                file_id = former.file_id if isinstance(former, Streamed) and self.is_new_stream else None
                await self._replace_content(InMemory(self._budget))
                if file_id is not None:
                    await self._create_again(file_id)
            elif size_bytes == old_bytes:
                return
            else:
                content = await self._content_for(size_bytes, 0)
                if size_bytes < content.length and not isinstance(content, Streamed):
                    await content.cut(size_bytes)
            await self._cancel_upload(size_bytes)
            self.state.note_truncation(old_bytes, size_bytes, was_dirty=was_dirty)
            self._changed(size_bytes)
            path = self._tree.nodes.find_path(self._node)
            if may_be_outdated and path and self.state.is_blank and not self.state.is_new:
                latest = await self._tree.status(path)  # another client may have filled it since it was opened
                self.state.is_blank = latest is None or not (latest.is_completed and latest.length)

        await self._change(truncate)

    async def refuse(self, error: Exception) -> None:
        """Count an error that has kept a program from finishing its changes as a refused write."""

        async def refuse() -> None:
            raise error

        with contextlib.suppress(AlluxioError, OSError):
            await self._change(refuse, leaves_gap=True)

    async def upload(self) -> None:
        """Send the changes to the workers, where readers do not see them before `commit`. Raises like that."""
        await self._change(self._send_ahead)
        self.state.closed_in_doubt_s = time.monotonic()
        if self._node.is_dirty:  # no later call could report its loss
            self.keep()

    async def commit(self) -> None:
        """Store the changes as a complete file. Raises the error that discarded them, if one did."""
        await self._change(self._store_changes)

    async def catch_up(self) -> None:
        """Do `Appender.catch_up`. If the appends are discarded, their writer's next call reports that."""
        with contextlib.suppress(AlluxioError, OSError):
            await self._change(lambda: self._appender.catch_up() if self._appender else asyncio.sleep(0))

    async def prepare_attributes(self) -> None:
        """Get ready for a change of the attributes, which has to win over earlier ones. Needs the lock."""
        if self._appender is not None and self.only_appends:
            with acting_as(self.user):
                await self._appender.store(self._appender.log.length, self._rewrite)
        elif self._node.is_dirty:
            await self.merge_attributes()

    async def start_over(self) -> None:
        """Forget the version that a clean or blank draft began with. Needs the lock."""
        self._node.is_dirty = False
        await self._discard()
        self.state = DraftState(is_published=self.state.is_published, failure=self.state.failure)

    async def merge_attributes(self) -> bool:
        """Take over what other clients have set on the stored version; return whether it is there. Needs the lock."""
        node = self._node
        path = self._tree.nodes.find_path(node)
        found = None if self.state.is_new or path is None else await self._tree.status(path)
        if found is None or found.file_id != node.attributes.file_id:
            if found is not None and not (self.state.is_copy or self.state.is_blank):  # the commit rewrites that file
                await admission.succeed(self._tree, node, self._unchanged, found)
            return False
        if found.is_completed and found.length and not self._unchanged.is_complete:  # its creator has filled it
            return False
        before, self._unchanged = self._unchanged, Attributes.of(found)
        node.attributes.merge(before, self._unchanged)
        node.has_moved |= before.owner != found.owner
        return True

    async def keep_here(self) -> None:
        """Fetch the content of a file that is about to be deleted, if there is room for it."""
        async with self.lock:
            if self._content is None and self.state.failure is None:
                try:
                    with acting_as(self.user):
                        await self._end_appends()
                        await self._load(0)
                except (AlluxioError, OSError) as error:
                    log.warning('"%s" is deleted while open, and cannot be read any more: %s', self._node.name, error)
            self.keep()

    async def deleted(self) -> None:
        """Stop writing to the cluster, where the file no longer exists."""
        async with self.lock:
            if self.only_appends:  # `keep_here` has failed
                self.state.note_error(errno.ESTALE, is_dirty=True, leaves_gap=True)
                await self._discard()
            await self._cancel_writers()
            if isinstance(self._content, Streamed):
                await self._content.discard()

    async def close(self) -> None:
        """Free the content; changes that were not committed are lost."""
        async with self.lock:
            await self._discard()

    # --- outliving the process --------------------------------------------------------------------------------------

    @property
    def needs_copy(self) -> bool:
        """Whether it has content that the cluster does not have at its path."""
        return self.state.failure is None and (self._node.is_dirty or self._node.parent is None)

    @property
    def can_be_kept(self) -> bool:
        """Whether the whole content is on this host."""
        if self._appender is not None:
            return self._appender.is_kept
        has_name = self._node.parent is not None or self._node.is_deleted
        return isinstance(self._content, Local) and has_name and not self._is_timer_storing

    def keep(self) -> bool:
        """Let the content outlive this process, until its next change; return whether it will. None may be running."""
        if self._appender is not None or not self.can_be_kept:
            return self.can_be_kept
        content, created = self._content, self._created
        assert isinstance(content, Local)
        upload_id = self._uploaded.file_id if self._uploaded else created.status.file_id if created else None
        state = self.state
        facts = state.is_new, state.is_copy, None, state.is_sized_ahead, bool(state.closed_in_doubt_s)
        kept = Copy(content.length, upload_id, *facts, is_blank=state.is_blank)
        return self._tree.copies.keep(self._node, kept, content.as_file)

    async def keep_unstored(self) -> None:
        """Keep changes whose loss no call could report any more, such as those of a memory map after its munmap."""
        async with self.lock:
            if self._node.is_dirty and not self._node.is_deleted:
                self.keep()

    async def restore(self, kept: Copy | logs.Log, descriptor: int) -> None:
        """Continue with what the last process has kept. Raises ESTALE if the path has another file by now."""
        tree, node, budget = self._tree, self._node, self._budget
        if isinstance(kept, logs.Log):
            self._appender = Appender(tree, node, budget, kept, Tail.taken_over(budget, descriptor, kept.length))
            tree.copies.kept[node.id] = kept
            if kept.due_s is None:
                kept.note_interruption(time.monotonic())
        elif kept.appended_from is not None and node.is_dirty and not node.is_deleted:
            self._appender = Appender.begin(tree, node, budget)
            await self._appender.take_over(descriptor, kept.appended_from, kept.length)
        else:
            await self._restore_content(kept, descriptor)

    def resume(self) -> None:
        """Set the timer of a log, once the mount's state is restored and can be saved again."""
        appender = self._appender
        if appender is not None and appender.is_cheap and appender.log.due_s is not None and self.may_be_stored_early:
            self._set_timer(appender.log.due_s)

    async def _restore_content(self, kept: Copy, descriptor: int) -> None:
        tree, node = self._tree, self._node
        state = self.state = DraftState(kept.is_new, kept.is_blank, kept.is_copy, is_sequential=False)
        state.is_sized_ahead = kept.is_sized_ahead
        state.closed_in_doubt_s = time.monotonic() if kept.is_closed_in_doubt else None
        if node.is_dirty and not node.is_deleted:
            path = tree.nodes.path(node)
            status = await tree.status(path)
            stored = status and Attributes.of(status)
            step = state.at_restart(node.attributes.file_id, kept.upload_id, stored.version if stored else None)
            if step is AtRestart.GIVE_UP:
                raise self._replaced()
            self._unchanged = stored or self._unchanged
            if step is AtRestart.ADOPT:
                node.attributes.file_id, state.is_new, state.is_copy = self._unchanged.file_id, False, True
            elif step is AtRestart.YIELD:
                state.is_new = False
            elif step is AtRestart.CREATE_AGAIN:
                await tree.fs.delete(path, file_id=self._unchanged.file_id)
                await self._create_again(None)
        node.is_pinned = True
        self._content = await taken_over(self._budget, descriptor, kept.length)
        tree.copies.kept[node.id] = kept
        self.keep()

    # --- changing ---------------------------------------------------------------------------------------------------

    async def _change(self, change: Callable[[], Awaitable[None]], *, leaves_gap: bool = False) -> None:
        """Run a change. `leaves_gap`: if it fails, later changes would make a file with a part missing."""
        async with self.lock:
            self.state.check()
            if not self._node.is_dirty:
                self._unchanged = copy.copy(self._node.attributes)
                self._tree.openers.forget_closed(self._node)
            try:
                with acting_as(self.user), masters_only():
                    await change()
            except Exception as error:
                self.state.note_error(errno_of(error), is_dirty=self._node.is_dirty, leaves_gap=leaves_gap)
                if self.state.failure is None:
                    raise
                name = self._tree.nodes.find_path(self._node) or self._node.name
                log.error("The changes of %s are discarded: %s", name, error)
                await self._discard()
                if isinstance(error, AlluxioError | OSError):
                    raise Refused(self.state.failure) from error
                raise

    def _replaced(self) -> Refused:
        return replaced(self._node.name)

    def _needs_staging(self, problem: str, number: int | None = None) -> Refused:
        """Return the error for what only a staged file can do, with the reason why this one is not staged."""
        return Refused(number or errno_of(self._no_room), f"{problem} {self._no_room.strerror}")

    async def _write(
        self, call: Write, offset: int, data: bytes | memoryview, flags: int, *, is_mapped: bool = False
    ) -> None:
        self.state.check_unpublished()
        if await self._is_stored_already(offset, data):
            return
        size, former = self._node.attributes.size_bytes, self._content
        plan = drafts.plan_write(
            offset,
            size,
            flags,
            is_mapped=is_mapped,
            is_deleted=self._node.is_deleted,
            is_staged=isinstance(former, Staged),
            can_stage=not self._budget.staging.is_off,
        )
        self.state.is_sequential &= former is not None and offset == former.length and not plan.needs_copy
        await self._cancel_upload(offset)
        content = await self._content_for(offset, offset + len(data), needs_copy=plan.needs_copy)
        if isinstance(content, Streamed) and plan.is_temporary:
            raise self._needs_staging("The bytes of a deleted file would be lost.")
        if isinstance(content, Streamed):
            await content.make_room(offset, len(data))
        if not call.begin():
            if content is not former and content.length == offset < size:
                raise Refused(errno.EIO, "A signal has interrupted a write that had begun to replace bytes.")
            if content.length > size:  # the zeros before the offset have been sent
                self.state.note_write(plan, is_mapped=is_mapped)
                self._changed(content.length)
            return
        self._node.is_dirty = True  # also if only a part is written
        await content.write(offset, data)
        self.state.note_write(plan, is_mapped=is_mapped)
        self._changed(max(size, offset + len(data)))

    async def _is_stored_already(self, offset: int, data: bytes | memoryview) -> bool:
        """Return whether a file that is too large to be changed has exactly these bytes there.

        After a refused write, a database writes the old pages back. If that failed too, it could not be read any more.
        """
        size = self._node.attributes.size_bytes
        can_change = self._content is not None or self._budget.allows(0, size) or not self._budget.staging.refusal(size)
        if can_change or self._node.is_dirty or offset + len(data) > size:
            return False
        return await probes.has_bytes(self._tree, self._node, offset, data)

    def _changed(self, size_bytes: int) -> None:
        facts = self._node.attributes
        facts.size_bytes, facts.modified_ms = size_bytes, time.time_ns() // 1_000_000
        if MTIME in facts.xattr:
            facts.xattr = {name: value for name, value in facts.xattr.items() if name != MTIME}
        self._node.is_dirty = True
        if self._appender is None:
            self._node.shown_bytes = None

    async def _content_for(self, offset: int, end: int, *, needs_copy: bool = False) -> Content:
        """Return content that can be changed from `offset` on, and can hold `end` bytes.

        needs_copy  the program will read the file, so it had better fail now than after it has been streamed
        """
        node = self._node
        self.state.check_gap(offset, node.attributes.size_bytes)
        if node.parent is None and not node.is_deleted:
            raise self._replaced()
        if self._content is None:
            await probes.load_object_attributes(self._tree, node)
        content = self._content or await self._load(offset, keep_bytes=None if end else offset)
        if not isinstance(content, Streamed):
            try:
                content = await self._with_room(content, end)
            except NoRoom as error:
                if needs_copy or 0 < end < content.length:  # a stream would lack the bytes after this write
                    raise
                self._no_room = error
                content = await self._only_streamed(offset)
        if isinstance(content, Streamed) and offset < content.length and not node.is_deleted:
            raise self._needs_staging(f"Cannot change byte {offset}: {content.length} bytes were sent to the workers.")
        return content

    async def _with_room(self, content: Local, end: int) -> Local:
        """Return local content that takes a write up to `end`; staged if memory does not suffice. Raises NoRoom."""
        if isinstance(content, InMemory):
            if self._budget.allows(content.length, end):
                return content
            staged = Staged(self._budget.staging)
            staged.reserve(max(end, content.length), is_spare=self.state.is_sequential)
            await staged.write(0, await content.read(0, content.length))
            await self._replace_content(staged)
            content = staged
        content.reserve(end, is_spare=self.state.is_sequential)
        if content.has_gathered_enough:
            if self.state.may_stream_along and not self._node.is_deleted:
                await self._stream_along(content)
            await content.write_out()
        return content

    async def _stream_along(self, content: Staged) -> None:
        """Send the new bytes to the workers. If one of them fails, the commit sends the staged file instead."""
        try:
            if self._uploaded is None and (self.state.is_new or await probes.keeps_old_version(self._tree, self._node)):
                self._uploaded = await self._stream()
            if self._uploaded is not None:
                await self._send_rest(self._uploaded, content, content.length)
        except AlluxioError as error:
            may_pass = errno_of(error) == errno.EIO or isinstance(error, Unauthenticated)  # a token may come late
            if not (may_pass or self.state.note_lost_name(errno_of(error))):
                raise
            log.info('"%s" will be uploaded again: %s', self._node.name, error)
            await self._cancel_upload(0)
        self.state.is_sequential = self._uploaded is not None

    async def _only_streamed(self, offset: int) -> Streamed:
        """Give up the local content for a stream of its bytes before `offset`; the write covers the rest."""
        local = self._content
        assert isinstance(local, Local)
        self._uploaded = stream = self._uploaded or await self._stream()
        self._node.is_dirty = True  # a failure must end the draft, and with it the stream
        if not self._node.is_deleted:
            await self._send_rest(stream, local, min(offset, local.length))
        self._uploaded = None
        await self._replace_content(stream)
        return stream

    async def _load(self, offset: int, keep_bytes: int | None = None) -> Content:
        """Start from a copy of the cluster's version, or of its first `keep_bytes`, to change it from `offset` on."""
        size = self._node.attributes.size_bytes
        self.state.is_copy = True
        length = size if keep_bytes is None else min(size, keep_bytes)
        content: Content
        if self._budget.allows(0, length):
            content = InMemory(self._budget)
        elif (no_room := self._budget.staging.refusal(length)) is None:
            content = Staged(self._budget.staging)
            content.reserve(length)
        else:
            self._no_room = no_room
            if not self.state.has_committed or offset < size:
                raise self._needs_staging(
                    f"Cannot copy a file of {size} bytes: memory takes {FILE_BYTES_MAX >> 20} MB a file, and "
                    f"{MOUNT_BYTES_MAX >> 20} MB for all open files."
                )
            content = await self._stream(reads_original=True)
        reading = Reading(self._tree, self._node)
        try:
            for start in range(
                0, 0 if self._node.is_deleted and isinstance(content, Streamed) else length, CHUNK_BYTES
            ):
                await content.write(start, await reading.read(start, min(CHUNK_BYTES, length - start)))
        except BaseException:
            await content.discard()
            raise
        finally:
            await reading.close()
        self._content = content
        return content

    async def _stream(self, *, reads_original: bool = False) -> Streamed:
        await self._cancel_upload(0)
        return Streamed(None if self._node.is_deleted else await self._writer(reads_original=reads_original))

    async def _replace_content(self, content: Content | None) -> None:
        old, self._content = self._content, content
        if old is not None:
            await old.discard()

    # --- appending ----------------------------------------------------------------------------------------------------

    async def _append(self, call: Write, offset: int, data: bytes | memoryview, flags: int) -> None:
        self.state.check_unpublished()
        self.state.check_gap(0, 0)
        if self._appender is None:
            await self._replace_content(None)
            self._appender, self._node.is_pinned = Appender.begin(self._tree, self._node, self._budget), False
        appender = self._appender
        if not appender.log.length:
            appender.prepare()
        if not await appender.make_room(data):
            await appender.store_for_room(self._rewrite)
        self._add(appender, call, offset, data, flags)

    def _add(self, appender: Appender, call: Write, offset: int, data: bytes | memoryview, flags: int) -> None:
        if data and call.begin():
            if offset > self._node.attributes.size_bytes and not appender.log.is_overtaken:
                self._end_for(offset, len(data))
            appender.add(offset, data, is_direct=self._tree.options.direct_io or bool(flags & os.O_DIRECT))
            self._changed(self._node.attributes.size_bytes)
            self.resume()

    def _end_for(self, offset: int, count: int) -> int:
        """Return where an append goes. After a truncation, the kernel may have put its bytes at another offset."""
        end = self._node.attributes.size_bytes
        if offset < end or (offset > end and count >= mmap.PAGESIZE):  # beyond the end it keeps only whole pages
            self._tree.renew_pages(self._node)
        return end

    async def _end_appends(self) -> None:
        """Get ready to change the content, which begins as a copy of exactly the node's version."""
        if (appender := self._appender) is not None:
            await appender.store(appender.log.length, self._rewrite)
            self._appender, self._unchanged = None, copy.copy(self._node.attributes)
            appender.close()
            self._stop_timer()
        self._node.is_pinned = True
        self._tree.copies.drop(self._node)

    async def _rewrite(self, node: Node, tail: Tail, count: int) -> Version:
        other = Draft(self._tree, node, self._budget)
        other.state.has_committed = True  # so that the copy may be streamed
        try:
            for offset in range(0, count, CHUNK_BYTES):
                chunk = tail.read(offset, min(CHUNK_BYTES, count - offset))
                await other._write(Write(), node.attributes.size_bytes, chunk, os.O_APPEND)
            await other._commit()
            return node.attributes.version
        finally:
            await other._discard()

    def _set_timer(self, due_s: float) -> None:
        def start() -> None:
            self._timer = quiet_task(self._store_due())

        if self._timer is None:
            self._timer = asyncio.get_running_loop().call_later(due_s - time.monotonic(), start)

    def _stop_timer(self) -> None:
        timer, self._timer = self._timer, None
        if timer is not None and not isinstance(timer, asyncio.Future):  # a task finds that out once it has the lock
            timer.cancel()

    async def _store_due(self) -> None:
        """Store the appends that have waited long enough. If they are discarded, the next call reports that."""

        async def store() -> None:
            if self._timer is not asyncio.current_task():
                return
            self._is_timer_storing = True
            try:
                await (self._store_changes() if self._appender is None else self._appender.store_due())
            finally:
                self._is_timer_storing, self._timer = False, None
            self.resume()

        async with self._tree.gate.using(self._node):
            await self._change(store)

    # --- ending -----------------------------------------------------------------------------------------------------

    async def _writer(self, *, reads_original: bool = False) -> AsyncFileWriter:
        async with self._next_version(reads_original=reads_original) as (writer, _):
            return writer

    @contextlib.asynccontextmanager
    async def _next_version(
        self, *, reads_original: bool = False, **more: Any
    ) -> AsyncIterator[tuple[AsyncFileWriter, dict[str, Any]]]:
        """Give the writer of the next version, and the options that would create it again.

        reads_original  the stored version is yet to be copied
        """
        fs, is_emptied = self._tree.fs, self._created is None and not self.state.is_copy
        condition = await admission.condition(self._tree, self._node, self._unchanged) if is_emptied else {}
        wanted, created, self._created = self._wanted(), self._created, None
        if created is not None:
            yield created, {**wanted, "overwrite": not admission.restricted(self._tree, self._node)}
            return
        if is_emptied:
            yield await admission.create(self._tree, self._node, wanted, condition, **more)
            return
        path, conditional = self._tree.nodes.path(self._node), {**wanted, "if_file_id": self._node.attributes.file_id}
        try:
            created = await fs.create_file(path, **conditional, **more)
        except Unimplemented:
            once(log, logging.WARNING, _WITHOUT_CONDITIONS)
        self._needs_lock = created is None
        if created is not None:
            yield created, conditional
            return
        async with replace_lock.held(fs.context, path) as lock:
            if reads_original and not lock.knows_ids:
                raise self._needs_staging("Official masters would delete the file to be copied.")
            await self._check_original()
            yield await fs.create_file(path, **wanted, **more), wanted

    def _wanted(self) -> dict[str, Any]:
        facts = self._node.attributes
        if not self.state.is_new:
            facts.set_lineage(facts.lineage)
        self._gives_mode = self.state.is_new or (facts.mode != self._unchanged.mode and facts.group_bits is None)
        if self._gives_mode:
            return {"overwrite": True, "mode": facts.mode, "xattr": facts.xattr}
        # The master passes on the owner and the ACL, too.
        return {"overwrite": True, "default_mode": facts.mode_without_acl & 0o777, "xattr": facts.xattr}

    async def _check_original(self) -> None:
        """Take over other clients' attributes, and refuse a copy whose original is gone before it is uploaded."""
        path = self._tree.nodes.path(self._node)
        if await self.merge_attributes() or not self.state.is_copy:
            return
        # Official masters have deleted the original for this draft's own stream.
        status = await self._tree.status(path) if isinstance(self._content, Streamed) else None
        if status is None or not isinstance(self._content, Streamed) or status.file_id != self._content.file_id:
            raise self._replaced()

    async def _store_changes(self) -> None:
        if not self._node.is_dirty or self._node.is_deleted:
            return
        await probes.wait_for_token(self._tree)
        if self._appender is not None:
            await self._appender.store(self._appender.log.length, self._rewrite)
        else:
            await (self._commit_blank() if self.state.is_blank else self._commit())
            self._tree.copies.drop(self._node)
        self._stop_timer()

    async def _commit_blank(self) -> None:
        """Complete a new, empty file if it is still there, or give a stored one its new attributes."""
        tree, node, facts = self._tree, self._node, self._node.attributes
        try:
            if self.state.is_new:
                await self._commit()
            elif await self.merge_attributes() and self._unchanged.is_complete:
                facts.xattr = {MTIME: facts.mtime_value(facts.modified_ns, is_now=True), **facts.xattr}
                await changes.apply(tree, tree.nodes.path(node), self._unchanged, facts)
        except (AlluxioError, OSError) as error:
            if not (isinstance(error, NotFound) or is_stale(error)):
                raise
        if node.is_dirty:
            node.known_s = -math.inf
        await self.start_over()

    async def _commit(self) -> None:
        node, content = self._node, self._content
        if content is None:
            return
        path, size = self._tree.nodes.path(node), node.attributes.size_bytes
        if isinstance(content, Streamed):
            async with replace_lock.held(self._tree.fs.context, path) if self._needs_lock else contextlib.nullcontext():
                await self._check_original()
                begun = await content.complete(size)
            self._content = None
        else:
            begun = await self._store_last(content, size)
        self.state.note_commit()
        node.is_pinned = True
        status, self._stored_status = self._stored_status, None
        status = await self._tree.status(path, status)
        if status is not None and status.file_id == begun.file_id:
            stored, first = Attributes.of(status), Attributes.of(begun)
            if not self._gives_mode and self._tree.fs.context.master.keeps_permissions:
                node.attributes.merge_permissions(self._unchanged, stored)  # it has all changes by other clients
            if node.attributes.group == begun.group:  # else the under storage's choice would be undone
                node.attributes.group = stored.group
            for name in ("mode", "owner"):  # nor a change by another client during the upload
                if getattr(node.attributes, name) == getattr(first, name) == getattr(self._unchanged, name):
                    setattr(node.attributes, name, getattr(stored, name))
            await changes.apply_unless_replaced(self._tree, path, stored, node.attributes)
            node.attributes, node.known_s = stored, time.monotonic()
        else:  # another client was quick to append to it, or to replace or delete it
            node.attributes.file_id, node.attributes.origin_id, node.known_s = begun.file_id, 0, time.monotonic()
            if status is None or status.origin_id != begun.file_id:
                self._tree.nodes.detach(node)
            else:
                node.attributes.merge(Attributes.of(begun), stored := Attributes.of(status))
                await changes.apply_unless_replaced(self._tree, path, stored, node.attributes)
        node.is_dirty = False

    async def _store_last(self, content: Local, size: int) -> FileInfo:
        """Store local content, and again if another writer has taken the path during the upload."""
        for _ in range(RACES_MAX):
            await self._check_original()
            try:
                return await self._complete_uploaded(content, size) or await self._store(content, size)
            except AlluxioError as error:
                if not self.state.note_lost_name(errno_of(error)):
                    raise
                await self._cancel_writers()
        raise self._replaced()

    async def _store(self, content: Local, size: int) -> FileInfo:
        """Write the whole file, again if a worker fails; return the status with which it was created."""
        attempts = []

        async def fill(writer: AsyncFileWriter) -> None:
            attempts.append(writer)
            writer.request_status()
            writer.expect(size)
            async for chunk in chunks(content, 0, size):
                await writer.write(chunk)

        async with self._next_version(length_bytes=size) as (writer, wanted):
            await write_whole(self._tree.fs, writer, fill, **wanted)
        self._stored_status = attempts[-1].completed_status
        return attempts[-1].status

    # --- uploading before the commit --------------------------------------------------------------------------------

    async def _send_ahead(self) -> None:
        node, content = self._node, self._content
        if not node.is_dirty or node.is_deleted or content is None or self.state.is_blank:
            return
        await probes.wait_for_token(self._tree)
        await self._check_original()
        if isinstance(content, Streamed):
            await content.flush()
            return
        for attempt in range(1, UPLOADS_MAX + 1):
            try:
                self._uploaded = self._uploaded or await self._hidden_stream(content.length)
                if self._uploaded is not None:
                    await self._send_rest(self._uploaded, content, content.length)
                    await self._uploaded.flush()
                return
            except AlluxioError as error:
                may_repeat = self.state.note_lost_name(errno_of(error)) or not isinstance(error, NotFound)
                if attempt == UPLOADS_MAX or not may_repeat:
                    raise
                log.info('Uploading "%s" again: %s', node.name, error)
                await self._cancel_upload(0)

    async def _hidden_stream(self, length: int) -> Streamed | None:
        """Begin the next version without touching the stored one; None without bytes, or if the masters cannot."""
        if not length:
            return None
        path = self._tree.nodes.path(self._node)
        status = None if self.state.is_new else await self._tree.status(path)
        if status is None:
            writer = await self._writer()
        else:
            if not self.state.is_copy and not await admission.succeed(self._tree, self._node, self._unchanged, status):
                return None
            # Even a file that may replace any version names one: masters that would delete it first refuse that.
            file_id = self._node.attributes.file_id if self.state.is_copy else status.file_id
            try:
                writer = await self._tree.fs.create_file(path, **self._wanted(), if_file_id=file_id)
            except Unimplemented:
                return None
        try:
            writer.expect(max(length, CHUNK_BYTES))
        except InvalidFileSize as error:
            await writer.cancel()
            raise Refused(errno.EFBIG, str(error)) from None
        return Streamed(writer)

    async def _send_rest(self, stream: Streamed, content: Local, size: int) -> None:
        async for chunk in chunks(content, stream.length, size):
            await stream.write(stream.length, chunk)

    async def _complete_uploaded(self, content: Local, size: int) -> FileInfo | None:
        """Complete the upload that has begun; return None if the file has to be written from its start."""
        stream = self._uploaded
        if stream is None:
            return None
        try:
            await self._send_rest(stream, content, size)
            begun = await stream.complete(size)
        except AlluxioError as error:
            if isinstance(error, NotFound | AlreadyExists):  # another program has deleted or taken the name
                raise
            log.info('Uploading "%s" again: %s', self._node.name, error)
            await self._cancel_upload(0)
            return None
        self._uploaded = None
        return begun

    async def _cancel_upload(self, changed_from: int, *, keeps_name: bool = True) -> None:
        """Drop what was uploaded of local content, unless all of it comes before the offset `changed_from`."""
        stream = self._uploaded
        if stream is None or 0 < stream.length <= changed_from:
            return
        self._uploaded, file_id = None, stream.file_id
        await stream.discard()
        if self.state.is_new and keeps_name:
            await self._create_again(file_id)

    async def _create_again(self, file_id: int | None) -> None:
        """Take the name of a new file, which has gone with its writer."""
        path = self._tree.nodes.path(self._node)
        left = await self._tree.status(path)  # official masters keep what a writer gives up
        is_own = left is not None and left.file_id == file_id
        try:
            self._created = await self._tree.fs.create_file(path, **{**self._wanted(), "overwrite": is_own})
        except AlreadyExists:
            if self.state.note_lost_name(errno.EEXIST):
                return
            raise
        self._node.attributes.file_id = self._node.attributes.origin_id = self._created.status.file_id
        self._tree.nodes.unsaved.add(self._node)  # after a crash, the next process deletes the file with this id

    async def _discard(self) -> None:
        node = self._node
        if node.is_dirty:
            # The kernel has cached bytes that the cluster will never have: no read may add the old version's to them.
            self._tree.nodes.detach(node)
            node.attributes.file_id, node.attributes.origin_id, node.is_dirty = NO_FILE_ID, 0, False
        self._tree.copies.drop(node)
        self._stop_timer()
        node.is_pinned = False
        appender, self._appender = self._appender, None
        if appender is not None:
            appender.close()
        await self._cancel_writers()
        await self._replace_content(None)

    async def _cancel_writers(self) -> None:
        await self._cancel_upload(0, keeps_name=False)
        created, self._created = self._created, None
        if created is not None:
            await created.cancel()
