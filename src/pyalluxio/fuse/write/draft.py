"""A file that is being changed through the mount: runs its changes one at a time, as `rules/drafts.py` decides.

Appends to a stored file go to an `Appender`, and all other changes to a `WorkingCopy`. A draft never has bytes in both:
any other change stores the appended tail first.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import math
import mmap
import os
import time
from collections.abc import Awaitable, Callable
from copy import copy

from pyalluxio.client.read.fallback_scope import masters_only
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.errors import AlluxioError, NotFound, Unimplemented
from pyalluxio.fuse.inodes.copies import Copy
from pyalluxio.fuse.inodes.local_users import acting_as
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel.refusals import Refused, errno_of, is_stale
from pyalluxio.fuse.rules import logs
from pyalluxio.fuse.rules.drafts import DraftState, Write
from pyalluxio.fuse.rules.versions import NO_FILE_ID
from pyalluxio.fuse.write import linked_files, probes
from pyalluxio.fuse.write.appender import Appender
from pyalluxio.fuse.write.content import Budget, Local, Streamed
from pyalluxio.fuse.write.tail import Tail
from pyalluxio.fuse.write.working_copy import WorkingCopy

log = logging.getLogger(__name__)


class Draft:
    """The changes of one node, shared by all its descriptors. Callers are inside the gate.

    created  the writer of a file that was just created, empty and incomplete
    user     stores the changes, also when a request of another user causes that
    """

    def __init__(self, tree: Tree, node: Node, budget: Budget, created: AsyncFileWriter | None = None) -> None:
        self._tree = tree
        self._node = node
        self._budget = budget
        self._appender: Appender | None = None
        self._timer: asyncio.TimerHandle | asyncio.Future[None] | None = None  # stores a log that stays open
        self._is_timer_storing = False
        self.state = DraftState(is_new=created is not None, is_blank=created is not None)
        self.copy = WorkingCopy(tree, node, budget, self.state, created)
        self.user = tree.acting
        self.lock = asyncio.Lock()
        self.writers = 0
        node.is_dirty |= created is not None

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
            return await self.copy.read(offset, count)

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
            node.is_dirty |= is_mapped and bool(node.attributes.link_marks)  # the kernel has the refused bytes
            await linked_files.require_single_name(self._tree, node)
            is_stored = not node.is_dirty and not node.is_deleted and node.attributes.is_complete
            if is_append and (is_stored or self.only_appends):
                await self._append(call, offset, data, flags)
                return
            await self._end_appends()
            node.is_dirty |= is_mapped
            start = self._end_for(offset, len(data)) if is_append and flags & os.O_APPEND else offset
            await self.copy.write(call, start, data, flags, is_mapped=is_mapped)
            if is_append and not node.is_deleted and self.may_be_stored_early:
                self._set_timer(time.monotonic() + logs.DELAY_S)

        # A log that lacks a refused line is still worth continuing.
        await self._change(write, leaves_gap=not is_append)

    async def truncate(self, size_bytes: int, *, may_be_outdated: bool = False) -> None:
        """Shorten the file, or extend it with zeros. `may_be_outdated`: the caller has not just refreshed the node."""

        async def truncate() -> None:
            await linked_files.require_single_name(self._tree, self._node)
            await self._end_appends()
            await self.copy.truncate(size_bytes, may_be_outdated=may_be_outdated)

        await self._change(truncate)

    async def refuse(self, error: Exception) -> None:
        """Count an error that has kept a program from finishing its changes as a refused write."""

        async def refuse() -> None:
            raise error

        with contextlib.suppress(AlluxioError, OSError):
            await self._change(refuse, leaves_gap=True)

    async def upload(self) -> None:
        """Send the changes to the workers, where readers do not see them before `commit`. Raises like that."""

        async def upload() -> None:
            node, content = self._node, self.copy.content
            if node.is_dirty and not node.is_deleted and content is not None and not self.state.is_blank:
                await self.copy.next_version.send_ahead(content)

        await self._change(upload)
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
                await self._appender.store()
        elif self._node.is_dirty:
            await self.copy.original.merge_attributes()

    async def start_over(self) -> None:
        """Forget the version that a clean or blank draft began with. Needs the lock."""
        self._node.is_dirty = False
        await self._discard()
        self.state.start_over()

    async def keep_here(self) -> None:
        """Fetch the content of a file that is about to be deleted, if there is room for it."""
        async with self.lock:
            if self.copy.content is None and self.state.failure is None:
                try:
                    with acting_as(self.user):
                        await self._end_appends()
                        await self.copy.load(0)
                except (AlluxioError, OSError) as error:
                    log.warning('"%s" is deleted while open, and cannot be read any more: %s', self._node.name, error)
            self.keep()

    async def deleted(self) -> None:
        """Stop writing to the cluster, where the file no longer exists."""
        async with self.lock:
            if self.only_appends:  # `keep_here` has failed
                self.state.note_error(errno.ESTALE, is_dirty=True, leaves_gap=True)
                await self._discard()
            await self.copy.next_version.cancel()
            if isinstance(self.copy.content, Streamed):
                await self.copy.content.discard()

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
        return isinstance(self.copy.content, Local) and has_name and not self._is_timer_storing

    def keep(self) -> bool:
        """Let the content outlive this process, until its next change; return whether it will. None may be running."""
        return self.can_be_kept and (self._appender is not None or self.copy.keep())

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
            await self.copy.restore(kept, descriptor)
            self.keep()

    def resume(self) -> None:
        """Set the timer of a log, once the mount's state is restored and can be saved again."""
        appender = self._appender
        if appender is not None and appender.is_cheap and appender.log.due_s is not None and self.may_be_stored_early:
            self._set_timer(appender.log.due_s)

    # --- changing ---------------------------------------------------------------------------------------------------

    async def _change(self, change: Callable[[], Awaitable[None]], *, leaves_gap: bool = False) -> None:
        """Run a change. `leaves_gap`: if it fails, later changes would make a file with a part missing."""
        async with self.lock:
            self.state.check()
            if not self._node.is_dirty:
                self.copy.original.attributes = copy(self._node.attributes)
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

    # --- appending ----------------------------------------------------------------------------------------------------

    async def _append(self, call: Write, offset: int, data: bytes | memoryview, flags: int) -> None:
        self.state.check_gap(0, 0)
        if self._appender is None:
            await self.copy.discard()
            self._appender, self._node.is_pinned = Appender.begin(self._tree, self._node, self._budget), False
        appender = self._appender
        if not appender.log.length:
            appender.prepare()
        if not await appender.make_room(data):
            await appender.store_for_room()
        self._add(appender, call, offset, data, flags)

    def _add(self, appender: Appender, call: Write, offset: int, data: bytes | memoryview, flags: int) -> None:
        if data and call.begin():
            if offset > self._node.attributes.size_bytes and not appender.log.is_overtaken:
                self._end_for(offset, len(data))
            appender.add(offset, data, is_direct=self._tree.options.direct_io or bool(flags & os.O_DIRECT))
            self._node.attributes.touch(time.time_ns())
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
            await appender.store()
            self._appender, self.copy.original.attributes = None, copy(self._node.attributes)
            appender.close()
            self._stop_timer()
        self._node.is_pinned = True
        self._tree.copies.drop(self._node)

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

    async def _store_changes(self) -> None:
        if not self._node.is_dirty or self._node.is_deleted:
            return
        await probes.wait_for_token(self._tree)
        if self._appender is not None:
            await self._appender.store()
        else:
            await (self._commit_blank() if self.state.is_blank else self.copy.commit())
            self._tree.copies.drop(self._node)
        self._stop_timer()

    async def _commit_blank(self) -> None:
        """Complete a new, empty file if it is still there, or give a stored one its new time and attributes."""
        original = self.copy.original
        try:
            if self.state.is_new:
                await self.copy.commit()
            elif await original.merge_attributes() and original.attributes.is_complete:
                await self._renew_time()
        except (AlluxioError, OSError) as error:
            if not (isinstance(error, NotFound) or is_stale(error)):
                raise
        if self._node.is_dirty:
            self._node.known_s = -math.inf
        await self.start_over()

    async def _renew_time(self) -> None:
        """Store an emptied empty file again, since only a new version gives the storage a new time.

        Programs empty a lock file in each attempt to lock it, and new versions would fail what its holder writes.
        """
        if self.copy.original.attributes.ufs_fingerprint and not self._node.is_lock_file:
            with contextlib.suppress(Unimplemented):  # these masters might replace another client's version
                await self.copy.commit()
                return
        await self.copy.original.touch()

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
        await self.copy.discard()
