"""Open files: which descriptor reads or writes what, and when a draft is committed.

The kernel sends FLUSH for every close(2), also of a duplicate or in a child process, and only its result reaches the
program. RELEASE follows the last one, unseen by the program. So FLUSH commits, unless /proc shows that the file is
still open for writing and another FLUSH will come.

Another client's incomplete file can be opened, so that it can be locked. It must not pass for an empty one, though:
reads and changes fail with EBUSY until it is complete. Only under a lock it is empty, since no holder has stored more.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import math
import os
import stat
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from functools import partial
from itertools import count
from time import monotonic
from typing import NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.hits import Hit
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.errors import AlluxioError, FileIncomplete, IsDirectory, NotDirectory, NotFound
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.copies import Copy
from pyalluxio.fuse.inodes.local_users import ClusterUser, acting_as
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.openers import CALLER, Opener
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import callers
from pyalluxio.fuse.kernel.connection import SENT
from pyalluxio.fuse.kernel.protocol import TRANSFER_BYTES_MAX, Request
from pyalluxio.fuse.kernel.refusals import Refused, is_stale, replaced, stale
from pyalluxio.fuse.read.cached_reads import CachedReads
from pyalluxio.fuse.read.holds import Holder
from pyalluxio.fuse.read.reading import Reading
from pyalluxio.fuse.rules import drafts, logs, versions
from pyalluxio.fuse.rules.drafts import AtClose, Write
from pyalluxio.fuse.rules.restarts import Open, Restarts
from pyalluxio.fuse.rules.versions import NO_FILE_ID, AfterLock
from pyalluxio.fuse.write import admission, linked_files, rotation
from pyalluxio.fuse.write.content import CHUNK_BYTES, Budget
from pyalluxio.fuse.write.draft import Draft
from pyalluxio.fuse.write.staging import Staging

log = logging.getLogger(__name__)

PROC_TIMEOUT_S = 1.0
# Of the threads that have written through a handle, so many are remembered.
WRITERS_MAX = 8
# A new holder of a lock waits so long for programs that read a replaced file without one.
READERS_WAIT_S = 2.0
# An appender waits so long for a file that another client is creating, as `echo line >> file` does in a moment.
CREATION_WAIT_S, CREATION_POLL_S = 2.0, 0.02
_NOT_REPEATED = "A signal has interrupted a write, and the program has not repeated it."


class Handle(NamedTuple):
    """One open(2) with all its duplicates; `draft` is None if it only reads."""

    node: Node
    reading: Reading
    draft: Draft | None
    user: ClusterUser
    opener_pid: int
    writer_pids: list[int]  # the latest last
    unwritten: set[int]  # the offsets of interrupted writes that were not repeated yet


class Files:
    """The open files of one mount."""

    def __init__(self, tree: Tree, has_locked_since: Callable[[int, float], bool]) -> None:
        """has_locked_since  as that of `Locks`"""
        self._tree = tree
        self._has_locked_since = has_locked_since
        self._budget = Budget(Staging(tree.options))
        self._handles: dict[int, Handle] = {}
        self._handle_ids = count(1)
        self._drafts: dict[Node, Draft] = {}
        self._writes: dict[int, Write] = {}  # the running ones, by the id of their request
        self.restarts = Restarts()
        self._holder = Holder(self._read_from_cluster)
        self._page_cache = tree.page_cache
        self._readers: dict[int, tuple[float, int]] = {}  # by handle: when it was opened, and its node's `read_bytes`
        self._cached_reads = CachedReads(tree.kernel.write_reply)
        self.lockers: set[int] = set()  # the handles that have asked for a lock
        self._appending: set[int] = set()  # the handles that were opened with O_APPEND
        self._restored: set[int] = set()  # the writers of the mount's last process, whose flags are unknown
        self._locked_empty: set[Node] = set()  # open files that were incomplete when their lock was granted

    async def open(self, node: Node, flags: int, pid: int) -> int:
        """Return a new handle. It has the version that the master has now, or for a reader within `open_timeout`."""
        tree, writes = self._tree, is_writing(flags)
        async with tree.gate.using(node):
            file: AsyncFileReader | FileInfo | Hit | None = None
            if node.is_dirty:
                await self.notice_rotation(node)
            is_here = (
                (node.is_dirty or node.handles) if node.is_deleted else (node.is_dirty and node.parent is not None)
            )
            if is_here:
                self._require_own(node, writes=writes)
            elif writes:
                await self._check_open(node, flags, pid)
            elif not node.attributes.is_complete and await self._is_incomplete(node):
                await tree.fs.check_access(tree.nodes.path(node), "r--")
            else:
                file = (
                    tree.status_to_open(node) or await tree.open_at_worker(node, pid) or await self._open_reader(node)
                )
            draft = self._join_draft(node) if writes else None
            reading = Reading(tree, node, file, follows=draft is None)
            await reading.confirm_version()
            handle_id = self._add(Handle(node, reading, draft, tree.acting, pid, [], set()))
            self._note_opener(node, handle_id, flags)
            if file is not None:
                self._readers[handle_id] = monotonic(), node.read_bytes
                self._page_cache.held_bytes += len(reading.content)
            if draft is not None:
                node.former = None  # /proc has to show the number by which its writers are recognized
                await self.begin(handle_id, flags)
            elif (former := node.former) is not None and former.is_in_use(monotonic()):
                has_old = any((one.node.id, one.opener_pid) == (former.node_id, pid) for one in self._handles.values())
                if not has_old and not self._has_locked_since(pid, former.known_s):
                    former.note_open(handle_id, pid, monotonic())
            return handle_id

    async def notice_rotation(self, node: Node) -> None:
        """Take its name from a log with unstored bytes, if that has another file now. The caller is inside the gate.

        Otherwise a logger that opens its file again would get the old one. Once this mount has had a lock, other hosts'
        appends count, too, and the own ones are stored after them: a holder has to see both.
        """
        tree, draft = self._tree, self._drafts.get(node)
        if draft is None or not draft.only_appends or tree.fs.context.master.keeps_permissions is False:
            return
        origin_id, path = node.attributes.origin_id, tree.nodes.find_path(node)
        status = None if path is None else await tree.status_for(node, path)
        if status is not None and status.is_direct:
            return
        is_rotated = status is None or status.origin_id != node.attributes.version.origin_id
        if is_rotated and draft.only_appends and origin_id == node.attributes.origin_id:
            tree.nodes.detach(node)
        if tree.outdated_s > -math.inf and (status is None or status.file_id != node.attributes.file_id):
            await draft.catch_up()

    def open_created(self, node: Node, writer: AsyncFileWriter | None, pid: int) -> int:
        """Return the handle of a file that was just created."""
        self.restarts.end(_open_of(node.parent, node.name, pid))
        self._drafts[node] = Draft(self._tree, node, self._budget, writer)
        reading, draft = Reading(self._tree, node), self._join_draft(node)
        return self._add(Handle(node, reading, draft, self._tree.acting, pid, [], set()))

    async def begin(self, handle_id: int, flags: int, *, is_created: bool = False) -> None:
        """Finish an open for writing, or else drop its handle. The caller is inside the gate.

        A log that it creates or empties is stored at once, so that all hosts can append to it.
        """
        node, _, draft, *_ = self.handle(handle_id)
        assert draft is not None
        self._note_opener(node, handle_id, flags)
        if flags & os.O_APPEND:
            self._appending.add(handle_id)
        try:
            if node.parent is not None and node.parent.attributes.file_id == NO_FILE_ID:
                await self._tree.refresh(node.parent)  # `rotation` follows a renamed folder by its id
            if is_created:
                draft.state.may_replace = flags & (os.O_TRUNC | os.O_EXCL) == os.O_TRUNC
            elif flags & os.O_TRUNC:
                if draft.only_appends:
                    await self._catch_up_log(node, draft)
                await draft.truncate(0)
            if (is_created or flags & os.O_TRUNC) and self._is_open_log(node, draft):
                await draft.commit()
        except BaseException:
            await self._release(handle_id)
            raise

    def _note_opener(self, node: Node, handle_id: int, flags: int) -> None:
        if (caller := CALLER.get()) is not None:
            opener = Opener(self._tree.acting, caller.pid, flags, caller.uid, caller.gid)
            self._tree.openers.add(node, handle_id, opener)

    async def _admit(self, node: Node, status: FileInfo) -> bool:
        """Like `admission.require`, before a node is switched. An overtaken log may have moved without its readers."""
        is_other = not rotation.is_file_of(node, status)
        if not is_other and node.attributes.file_id != NO_FILE_ID:
            return True
        ask = partial(admission.restricted, self._tree, node, os.R_OK | (os.W_OK if is_other else 0))
        return await admission.require(self._tree, openers := ask(), status.path, status) and {*ask()} <= {*openers}

    def _is_open_log(self, node: Node, draft: Draft) -> bool:
        return self._is_appended_to(node, draft) and draft.may_be_stored_early

    def _is_appended_to(self, node: Node, draft: Draft) -> bool:
        has_flag = any(self._handles[each].node is node for each in self._appending)
        return has_flag or draft.only_appends or self.is_log(node)

    async def _catch_up_log(self, node: Node, draft: Draft) -> None:
        """Bring a log that is about to be truncated to its latest version. Raises ESTALE if it has left its path."""
        tree = self._tree
        if draft.only_appends:
            await draft.commit()
        async with draft.lock:
            if node.is_dirty or node.is_deleted:
                return
            asked_s, status = monotonic(), await tree.status(tree.nodes.last_path(node))
            if status is None or not rotation.is_file_of(node, status) or not await self._admit(node, status):
                tree.nodes.detach(node)
                raise replaced(node.name)
            if status.file_id != node.attributes.file_id or node.parent is None:
                await draft.start_over()
                tree.nodes.switch(node, Attributes.of(status), asked_s)
                tree.renew_pages(node)

    def is_log(self, node: Node, flags: int = 0) -> bool:
        """Return whether the flags of a descriptor, or the option `logs`, make a file a log."""
        return self.is_log_name(node.last_parent, node.name, flags)

    def is_log_name(self, directory: Node | None, name: str, flags: int) -> bool:
        """Like `is_log`, for a name that need not exist."""
        nodes, patterns = self._tree.nodes, self._tree.options.logs
        if flags & os.O_APPEND or not patterns or directory is None:
            return bool(flags & os.O_APPEND)
        folder = (nodes.prefix_of(directory) or "").removeprefix(nodes.prefix_of(nodes.root) or "")
        return logs.matches(patterns.split(":"), folder + name)

    def resume_logs(self) -> None:
        """Go on storing the tails of the mount's last process."""
        for draft in self._drafts.values():
            draft.resume()

    def restore(self, handle_id: int, node: Node, pid: int, *, writes: bool) -> None:
        """Take over a handle of the mount's last process. Its file is opened again by its first read."""
        draft = self._draft(node) if writes else None
        if draft is not None:
            self._restored.add(handle_id)
            draft.writers += 1
        reading = Reading(self._tree, node, follows=draft is None)
        self._add(Handle(node, reading, draft, self._tree.acting, pid, [], set()), handle_id)

    async def restore_draft(self, node: Node, kept: Copy | logs.Log, descriptor: int) -> None:
        """Take over a draft of the mount's last process, before its handles. Raises like `Draft.restore`."""
        draft = Draft(self._tree, node, self._budget)
        await draft.restore(kept, descriptor)
        self._drafts[node] = draft

    def continue_ids(self, after: int) -> None:
        """Give new handles ids above a number, up to which earlier processes have used them."""
        self._handle_ids = count(after + 1)

    def held_here(self) -> dict[Node, Draft]:
        """Return the open files whose content the cluster does not have at their paths."""
        return {node: draft for node, draft in self._drafts.items() if draft.needs_copy}

    def user_of(self, handle_id: int) -> ClusterUser:
        """Return the user who has opened a handle."""
        return self.handle(handle_id).user

    def status_of(self, handle_id: int) -> FileInfo | None:
        """Return the status with which a handle was opened for reading, if there is one."""
        return self.handle(handle_id).reading.status

    async def discard_created(self, handle_id: int) -> None:
        """Delete a file that was just created, since its handle has not reached the program."""
        node, _, draft, *_ = self.handle(handle_id)
        assert draft is not None
        async with self._tree.gate.using(node):
            try:
                await draft.refuse(Refused(errno.EINTR, "A signal has interrupted its creation."))
            finally:
                await self._release(handle_id)

    def restart_open(self, directory: Node | None, name: str, pid: int) -> Refused:
        """Return the error on which the kernel looks a name up and opens it again, which it does only once."""
        self.restarts.note(_open_of(directory, name, pid), monotonic())
        return stale()

    def is_restarted(self, directory: Node | None, name: str, pid: int) -> bool:
        """Return whether an open is the kernel's second and last attempt."""
        return self.restarts.is_last(_open_of(directory, name, pid), monotonic())

    def content_at(self, handle_id: int, offset: int, count: int) -> memoryview | None:
        """Return what `read` would, if these bytes are in memory already; else None."""
        handle = self._handles.get(handle_id)
        if handle is None or (node := handle.node) in self._drafts:
            return None
        if (data := handle.reading.bytes_at(offset, count)) is not None:
            node.was_read = True
            node.read_bytes += count
        return data

    async def read(self, request: Request, handle_id: int, offset: int, count: int) -> bytes | memoryview:
        """Return `count` bytes, fewer only at the end of the file; or SENT if the request has got them."""
        handle = self.handle(handle_id)
        node, pid = handle.node, request.pid
        node.read_bytes += count
        if node not in self._drafts and await handle.reading.send_hit(self._cached_reads, request.id, offset, count):
            return SENT
        if node in self._drafts and self._drafts[node].copy.is_new_stream and self._belongs_to_writer(handle):
            # Git reads a pack before it closes it. If this reader is killed, another process may still want the file.
            await shield(quiet_task(self.sync(node)))
        async with self._tree.gate.using(node):
            if not node.attributes.is_complete and not await self._require_content(node):
                return b""
            draft = self._drafts.get(node)
            try:
                if draft is None and count <= TRANSFER_BYTES_MAX:
                    await self._cached_reads.answer_miss(request.id, partial(handle.reading.read, offset, count))
                    return SENT
                data = None if draft is None else await draft.read(offset, count)
                return await handle.reading.read(offset, count) if data is None else data
            except (AlluxioError, OSError) as error:
                if handle.draft is not None and await self._ask_proc(callers.has_mapped, node, pid) is not False:
                    await handle.draft.refuse(error)  # the program gets SIGBUS amid its changes
                raise

    async def write(
        self, request: Request, handle_id: int, offset: int, data: memoryview, flags: int, *, is_mapped: bool
    ) -> None:
        """Write all of `data`; `flags` are those that the descriptor has now."""
        write = self._writes.setdefault(request.id, Write())
        try:
            node, _, draft, *_, writer_pids, unwritten = self.handle(handle_id)
            if draft is None:
                raise Refused(errno.EBADF)
            if not is_mapped and request.pid not in writer_pids:
                writer_pids[:] = [*writer_pids, request.pid][-WRITERS_MAX:]
            if flags & os.O_APPEND:  # also by fcntl(2), or before the mount's process was replaced
                self._appending.add(handle_id)
            async with self._tree.gate.using(node):
                if not node.attributes.is_complete:
                    await self._require_content(node, CREATION_WAIT_S if flags & os.O_APPEND else 0)
                await draft.write(write, offset, data, flags, is_mapped=is_mapped, is_log=self.is_log(node))
            if unwritten and not write.is_withdrawn:
                unwritten -= {start for start in unwritten if offset <= start < offset + len(data)}
        finally:
            del self._writes[request.id]

    def withdraw_write(self, request_id: int, handle_id: int, offset: int, flags: int) -> bool:
        """Keep a running write from writing any byte; return False if it has begun to."""
        write = self._writes.setdefault(request_id, Write())  # it may still wait for an earlier request
        if write.has_begun:
            return False
        write.is_withdrawn = True
        handle = self._handles.get(handle_id)
        if handle is not None and not self.is_log(handle.node, flags):  # a log that lacks a line is worth keeping
            handle.unwritten.add(offset)
        return True

    async def truncate(self, node: Node, size_bytes: int) -> None:
        """Change a file's size; at once if it is a log, or not open for writing. The caller is inside the gate."""
        is_open = self._has_writers(node)
        if not is_open and not node.is_deleted:
            await self._check_writable(node, replaces=size_bytes == 0)
        if size_bytes:
            await self._require_content(node)
        draft, call_id = self._join_draft(node), next(self._handle_ids)
        self._note_opener(node, call_id, os.O_WRONLY)
        try:
            if is_log := is_open and self._is_open_log(node, draft):
                await self._catch_up_log(node, draft)
            await draft.truncate(size_bytes, may_be_outdated=is_open)
            if is_log:  # or its commit would undo what other hosts append until then
                await draft.commit()
        finally:
            self._tree.openers.remove(node, call_id)
            await self._leave_draft(node, draft)

    async def extend(self, handle_id: int, size_bytes: int) -> None:
        """Make a file at least this long."""
        node, _, draft, *_ = self.handle(handle_id)
        if draft is None:
            raise Refused(errno.EBADF)
        async with self._tree.gate.using(node):
            await self._require_content(node)
            if size_bytes > node.attributes.size_bytes:
                await draft.truncate(size_bytes)

    async def flush(self, handle_id: int, pid: int) -> None:
        """Handle the close of one descriptor."""
        node, _, draft, _, opener_pid, writer_pids, unwritten = self.handle(handle_id)
        if draft is None:
            return
        action = AtClose.COMMIT
        if node.is_dirty and not node.is_deleted:
            question = partial(callers.is_still_written, counts_maps=draft.state.is_sized_ahead)
            is_held = await self._ask_proc(question, node, [opener_pid, *writer_pids], pid)
            if is_held and not node.has_name and self._has_namesake(node):
                is_held = False
            if node.is_dirty:
                action = drafts.at_close(
                    is_still_written=is_held, lacks_a_write=bool(unwritten), only_appends=draft.only_appends
                )
        if action is AtClose.FAIL:
            raise Refused(errno.EIO, _NOT_REPEATED)
        if action is not AtClose.NOTHING:
            async with self._tree.gate.using(node):
                await (draft.upload() if action is AtClose.UPLOAD else draft.commit())

    async def sync(self, node: Node) -> None:
        """Commit what any descriptor has written to a file."""
        if (draft := self._drafts.get(node)) is not None:
            async with self._tree.gate.using(node):
                await draft.commit()

    def has_failed(self, handle_id: int) -> bool:
        """Return whether a handle is open for writing, and the changes of its file were discarded."""
        handle = self._handles.get(handle_id)
        return handle is not None and handle.draft is not None and handle.draft.state.failure is not None

    def note_locker(self, handle_id: int) -> None:
        """Note that a handle asks for a lock. From now on, a blank draft outlives a crash of this process."""
        node, _, draft, *_ = self.handle(handle_id)
        self.lockers.add(handle_id)
        node.note_lock()
        if draft is not None and node.is_dirty and draft.state.is_blank and not draft.lock.locked():
            draft.keep()

    async def catch_up(self, handle_id: int) -> None:
        """Let a handle that has just got a lock see what the last holder has stored. The caller is outside the gate.

        Raises ESTALE if it cannot, since the holder would act on old bytes.
        """
        node = self.handle(handle_id).node
        if node.is_dirty:
            async with self._tree.gate.using(node):
                await self.notice_rotation(node)
        ends_s = monotonic() + READERS_WAIT_S
        while (step := await self._switch_version(node)) in (AfterLock.WAIT, AfterLock.FAIL):
            if step is AfterLock.FAIL or monotonic() > ends_s:
                self._tree.nodes.detach(node)  # so that no change of the old file replaces the new one
                raise replaced(node.name)
            await asyncio.sleep(CREATION_POLL_S)
        await self._tree.settle_pages(node)  # perhaps for another holder of a shared lock
        if handle_id in self._appending and node.was_resized and not node.is_dirty:
            await self._show_end(self.handle(handle_id))

    async def _show_end(self, handle: Handle) -> None:
        """Give the kernel a file's last byte, and so its length, for which it does not ask before an append."""
        node, version, last = handle.node, handle.node.attributes.version, b""
        with contextlib.suppress(AlluxioError, Refused):  # the log then counts as overtaken
            async with self._tree.gate.using(node):
                last = bytes(await handle.reading.read(version.size_bytes - 1, 1)) if version.size_bytes else b""
        if last and version == node.attributes.version and not node.is_dirty:
            await self._tree.kernel.store(node.id, version.size_bytes - 1, last)
            if node.is_dirty or version != node.attributes.version:  # a program without the lock has changed it
                self._tree.renew_pages(node)
                await self._tree.settle_pages(node)

    async def _switch_version(self, node: Node) -> AfterLock:
        tree, draft = self._tree, self._drafts.get(node)
        if node.is_deleted or node.attributes.kind != stat.S_IFREG:
            return AfterLock.STAY
        async with tree.gate.using(node), contextlib.nullcontext() if draft is None else draft.lock:
            asked_s, status = monotonic(), await tree.status(tree.nodes.last_path(node))
            latest = None if status is None else Attributes.of(status)
            is_file = latest is not None and latest.kind == stat.S_IFREG
            is_admitted = status is None or not is_file or await self._admit(node, status)
            if not is_admitted or draft is not self._drafts.get(node):
                return AfterLock.WAIT
            if latest is None or not is_file:
                latest = node.attributes
            readers = {key for key, each in self._handles.items() if each.node is node and each.draft is None}
            step = versions.after_lock(
                node.attributes.version,
                node.attributes.version if node.attributes.is_same_file(latest) else latest.version,
                has_changes=node.is_dirty and not (draft is not None and draft.state.is_blank),
                has_other_readers=not readers <= self.lockers,
                is_in_place=node.attributes.lineage == latest.lineage,
                is_copy=draft is not None and draft.state.is_copy and not draft.only_appends,
            )
            if step is AfterLock.SWITCH and tree.options.passthrough and node.is_pinned:
                raise replaced(node.name)
            if step is AfterLock.SWITCH:
                if draft is not None:
                    await draft.start_over()
                tree.nodes.switch(node, latest, asked_s)
                tree.renew_pages(node)
            elif step is AfterLock.STAY and node.attributes.file_id == NO_FILE_ID:
                tree.renew_pages(node)  # so that its reads fail
            if not node.attributes.is_complete:
                self._locked_empty.add(node)
            return step

    def release_at_once(self, handle_id: int) -> bool:
        """Drop a handle that has nothing to close or to commit; return False if it needs `release`."""
        handle = self._handles.get(handle_id)
        if handle is None or not handle.reading.is_unused or handle.node in self._drafts:
            return False
        node = self._remove(handle_id).node
        if not handle.reading.content and (path := self._tree.nodes.find_path(node)) is not None:
            handle.user.fs.prefetcher.order.add_open(path)  # no reader has, and the next files may not be cached
        node.handles -= 1
        self._tree.nodes.forget(node.id, 0)
        return True

    async def release(self, handle_id: int) -> None:
        """Drop a handle; the last writer commits what no close has, such as changes through a memory map."""
        async with self._tree.gate.using(self.handle(handle_id).node):
            await self._release(handle_id)

    @contextlib.asynccontextmanager
    async def between_changes(self, node: Node) -> AsyncIterator[None]:
        """Keep a node from being written or committed while its attributes are changed."""
        draft = self._drafts.get(node)
        async with contextlib.nullcontext() if draft is None else draft.lock:
            if node.is_dirty or node.is_deleted:
                self._require_own(node, writes=True)
            if draft is not None:
                await draft.prepare_attributes()
            yield

    @contextlib.asynccontextmanager
    async def copying(self, node: Node, pid: int) -> AsyncIterator[Callable[[AsyncFileWriter], Awaitable[None]]]:
        """Store a file, and give a function that writes its content to a link. The caller is inside the gate."""
        if (draft := self._drafts.get(node)) is not None:
            self._require_own(node, writes=False)
            await self._refuse_link_of_log(node, pid)
            await draft.commit()
        reading = Reading(self._tree, node, await self._open_reader(node))
        await reading.confirm_version()

        async def fill(writer: AsyncFileWriter) -> None:
            for offset in range(0, node.attributes.size_bytes, CHUNK_BYTES):
                await writer.write(await reading.read(offset, CHUNK_BYTES))

        try:
            yield fill
        finally:
            await reading.close()

    async def _refuse_link_of_log(self, node: Node, pid: int) -> None:
        """Raise EPERM while another program appends to a file: all its further lines would be refused."""
        appending = (self._handles[handle_id] for handle_id in self._appending)
        pids = [handle.opener_pid for handle in appending if handle.node is node and handle.opener_pid != pid]
        question = partial(callers.is_still_written, counts_maps=False)
        if pids and await self._ask_proc(question, node, pids, pids[0]):
            raise Refused(errno.EPERM, f'"{node.name}" cannot be linked while process {pids[0]} appends. Copy it.')

    def changed_below(self, top: Node) -> list[Node]:
        """Return the files at and below a node that have changes which the cluster lacks."""
        return [node for node in self._drafts if node.is_dirty and not node.is_deleted and top in node.upwards()]

    async def commit_below(self, top: Node) -> None:
        """Commit the drafts at and below a node that is about to be renamed: their writers know only the old path."""
        for node, draft in list(self._drafts.items()):
            named = (
                node.last_parent.children.get(node.name, node.last_parent)
                if draft.only_appends and node.last_parent
                else node
            )
            if node.is_dirty and top in named.upwards():  # an overtaken log has left its name to another node
                await draft.commit()

    def overtaken_logs(self, node: Node) -> list[Node]:
        """Return the nodes that still append to a node's file, although they have left its name to that node."""
        place = node.last_parent, node.name, node.attributes.version.origin_id
        detached = (each for each in self._drafts if each.parent is None and each is not node)
        return [each for each in detached if (each.last_parent, each.name, each.attributes.origin_id) == place]

    async def confirm_name(self, parent: Node, name: str) -> None:
        """Before a name is removed, take it from written files that have left it: the kernel may not have asked."""
        for node in filter(self._changes_stored_file, parent.at(name)):
            if not rotation.is_file_of(node, await self._tree.status(self._tree.path_in(parent, name))):
                self._tree.nodes.detach(node)

    def _changes_stored_file(self, node: Node) -> bool:
        """Return whether a node's writers depend on its file. A new or emptied one replaces whatever has its name."""
        draft = self._drafts.get(node)
        return draft is not None and (not node.is_dirty or draft.only_appends or draft.state.is_copy)

    def _follows_rotation(self, node: Node) -> bool:
        draft = self._drafts.get(node)
        if draft is None or (node.is_dirty and not draft.only_appends):
            return False
        return self._is_appended_to(node, draft) or any(self._handles[one].node is node for one in self._restored)

    @contextlib.asynccontextmanager
    async def deleting(self, parent: Node, name: str) -> AsyncIterator[None]:
        """Let descriptors of a file outlive its name, which the body removes from the cluster."""
        async with contextlib.AsyncExitStack() as stack:
            for node in parent.at(name):
                await stack.enter_async_context(self._deleting(node))
            yield

    @contextlib.asynccontextmanager
    async def _deleting(self, node: Node) -> AsyncIterator[None]:
        draft, may_escape, is_log = None, self._changes_stored_file(node), self._follows_rotation(node)
        if node.handles:
            # The deleting user may not be allowed to read the file.
            openers = (each.user for each in self._handles.values() if each.node is node)
            with acting_as(next(openers, self._tree.acting)):
                draft = self._draft(node)
            await draft.keep_here()
        yield
        node.is_deleted = not (may_escape and await rotation.has_escaped(self._tree, node, is_log=is_log))
        self._tree.nodes.detach(node)
        if draft is not None and node.is_deleted:
            await draft.deleted()
        if node.is_deleted:
            await linked_files.leave(self._tree, node)

    async def close(self, *, is_unused: bool, unmounted_s: float | None) -> None:
        """End all drafts, since the mount ends. Files that programs still have open are discarded, except logs.

        is_unused  no program has one: the kernel drops the last RELEASE if that ends a lazily unmounted folder
        unmounted_s  when the kernel disconnected, if it did: it drops the RELEASE of a file that was closed just before
        """
        self._holder.close()
        self._cached_reads.close()
        half_written = {handle.node for handle in self._handles.values() if handle.unwritten}
        for node, draft in list(self._drafts.items()):
            is_closed = (is_unused or draft.state.is_closed_by(unmounted_s)) and node not in half_written
            if is_closed or (draft.only_appends and draft.may_be_stored_early):
                with contextlib.suppress(AlluxioError, OSError):  # the draft logs it
                    await draft.commit()
            elif node.is_dirty and not node.is_deleted:
                path = self._tree.nodes.find_path(node) or node.name
                log.error("The changes of %s are discarded: it is still open while the mount ends.", path)
            await draft.close()

    async def _open_reader(self, node: Node) -> AsyncFileReader | Hit:
        """Open a file that may not be cached. One whose content comes with that needs no reader."""
        nodes, asked_s = self._tree.nodes, monotonic()
        self._tree.drop_status(node)  # after a refusal, no earlier answer counts
        try:
            opened = await self._tree.fs._open(nodes.path(node))
            version = opened.version
            file = version if isinstance(version, Hit) and version.data is not None else opened.reader()
        except FileIncomplete as error:
            raise Refused(errno.EBUSY, str(error)) from error
        except (NotFound, IsDirectory, NotDirectory):
            nodes.update(node, None, asked_s)
            raise stale() from None
        fs, status = self._tree.fs, file.status if isinstance(file, Hit) else file.version
        self._tree.note_open(file if isinstance(file, Hit) else status)
        try:
            if not nodes.update(node, Attributes.of(status), asked_s):
                raise stale()
            # A master that grants leases also checks each open, unlike official ones.
            if status.is_direct or not any(worker.holds_leases for worker in fs.context.workers_known):
                await fs.require_readable(status, self._tree.acting.name)
        except BaseException:
            if not isinstance(file, Hit):
                await file.close()
            raise
        if isinstance(file, Hit) and status.file_id != node.attributes.file_id:
            file.data = None  # the node has changed meanwhile
        self._tree.keep_status(node, status, asked_s)
        if node.known_s == asked_s and node.parent is not None:
            node.opened_s = node.parent.opened_s = asked_s
        return file

    async def _check_writable(self, node: Node, *, replaces: bool, reads: bool = False) -> None:
        """Refuse what the commit would: many programs ignore an error of `close`."""
        tree = self._tree
        keeps_version = not replaces or not node.attributes.size_bytes
        # Changes of a version that another program has replaced could not be stored.
        await tree.refresh(node, asks_storage=keeps_version and bool(node.attributes.ufs_fingerprint))
        path = tree.nodes.path(node)
        # A new version begins as a copy of the old one, which the master only lets a user open who may read it.
        await self._check_access(path, reads=reads or (not replaces and node.attributes.size_bytes > 0))
        if node.attributes.is_direct:  # an outage has come between
            await tree.refresh(node)
        await linked_files.require_single_name(tree, node)

    async def _check_open(self, node: Node, flags: int, pid: int) -> None:
        """Like `_check_writable`. But a log or a lock file may have another version in every attempt.

        The kernel's second and last attempt keeps its node then, as if the open had come just before that change. An
        append goes to the latest version, and so does a lock. An emptied file replaces it.
        """
        replaces, reads, appends = bool(flags & os.O_TRUNC), not flags & os.O_WRONLY, bool(flags & os.O_APPEND)
        # Threads outside the pid namespace share the id 0, so for them it is only a guess.
        is_last = (bool(pid) or appends) and self.is_restarted(node.last_parent, node.name, pid)
        if pid:
            self.restarts.end(_open_of(node.last_parent, node.name, pid))
        try:
            await self._check_writable(node, replaces=replaces, reads=reads)
        except (Refused, NotFound) as error:
            if not (is_stale(error) or isinstance(error, NotFound)):
                raise
            if not is_last:
                raise self.restart_open(node.last_parent, node.name, pid) from None
            if node.is_deleted:  # by this mount, since the lookup; its content is gone
                if replaces or not node.attributes.size_bytes:
                    return
                raise
            with contextlib.suppress(NotFound):
                await self._check_access(self._tree.nodes.last_path(node), reads=reads)
            if replaces and not node.is_dirty:
                node.parent = node.last_parent
        # Only a lookup gives the kernel the new end.
        if appends and node.shown_bytes is not None and not is_last:
            raise self.restart_open(node.last_parent, node.name, pid)

    async def _is_incomplete(self, node: Node) -> bool:
        """Return whether another client is still creating a file."""
        if not node.attributes.is_complete and not node.is_dirty:
            await self._tree.refresh(node)
        return not node.attributes.is_complete and not node.is_dirty

    async def _require_content(self, node: Node, wait_s: float = 0) -> bool:
        """Raise EBUSY for a file that another client is creating; return False if a lock makes it count as empty."""
        if node in self._locked_empty or node.is_deleted:
            return node.attributes.is_complete or node.is_dirty
        ends_s = monotonic() + wait_s
        while await self._is_incomplete(node):
            if monotonic() >= ends_s:
                raise Refused(errno.EBUSY, f'"{node.name}" is incomplete: another client is writing it, or has died.')
            await asyncio.sleep(CREATION_POLL_S)
        return True

    async def _check_access(self, path: str, *, reads: bool) -> None:
        await self._tree.fs.check_access(path, "rw-" if reads else "-w-")
        await self._tree.fs.check_access(paths.parent(path), "-w-")  # each version is a new file

    async def _ask_proc(self, question: Callable[..., bool | None], node: Node, *arguments: object) -> bool | None:
        """Ask a question of `callers` about a file; None if /proc does not answer in time."""
        file = callers.File(node.name, node.inode, self._tree.device)
        try:
            async with asyncio.timeout(PROC_TIMEOUT_S):
                return await asyncio.to_thread(question, file, *arguments)
        except TimeoutError:
            return None

    def handle(self, handle_id: int) -> Handle:
        """Return an open file. Raises EBADF."""
        try:
            return self._handles[handle_id]
        except KeyError:
            raise Refused(errno.EBADF) from None

    def _add(self, handle: Handle, handle_id: int = 0) -> int:
        handle_id = handle_id or next(self._handle_ids)
        self._handles[handle_id] = handle
        handle.node.handles += 1
        handle.node.readers += handle.draft is None
        self._holder.note_open()
        return handle_id

    def _read_from_cluster(self) -> Iterator[tuple[ClusterUser, Attributes]]:
        for node, _, draft, user, *_ in self._handles.values():
            if draft is None and not node.is_dirty and node.id not in self._tree.copies.kept:
                yield user, node.attributes

    def _remove(self, handle_id: int) -> Handle:
        """Take a handle out of the tables, and count what the page cache has done for it."""
        node, reading, _, user, *_ = handle = self._handles.pop(handle_id)
        self.lockers.discard(handle_id)
        self._appending.discard(handle_id)
        self._restored.discard(handle_id)
        self._tree.openers.remove(node, handle_id)
        node.readers -= handle.draft is None
        if node.former is not None:
            node.former.note_close(handle_id)
        if node.handles == 1:
            self._locked_empty.discard(node)
        if handle_id in self._readers:
            opened_s, bytes_before = self._readers.pop(handle_id)
            self._page_cache.held_bytes -= len(reading.content)
            served_bytes = self._page_cache.note_close(node, bytes_before, monotonic() - opened_s)
            if served_bytes and not (reading.content or self._tree.options.direct_io):  # a worker counts the content
                folder = self._tree.nodes.find_path(node.last_parent or node) or ""
                user.fs.context.moved.served_by_page_cache(node.attributes.file_id, folder, served_bytes)
        return handle

    async def _release(self, handle_id: int) -> None:
        node, reading, draft, *_, unwritten = self._remove(handle_id)
        try:
            if draft is not None:
                if unwritten and draft.writers == 1:
                    await draft.refuse(Refused(errno.EIO, _NOT_REPEATED))
                if draft.writers == 1:
                    await draft.keep_unstored()
                await self._leave_draft(node, draft)
        finally:
            node.handles -= 1
            await self._drop_unused_draft(node)
            self._tree.nodes.forget(node.id, 0)
            await reading.close()

    def _belongs_to_writer(self, handle: Handle) -> bool:
        """Return whether a handle writes its file, or was opened by a thread that does."""
        writers = (one for one in self._handles.values() if one.node is handle.node and one.draft is not None)
        return any(one is handle or one.opener_pid == handle.opener_pid != 0 for one in writers)

    def _has_namesake(self, node: Node) -> bool:
        """Return whether /proc would take the writers of another version of a file for those of this node."""
        return any(each is not node and each.inode == node.inode for each in self._drafts)

    def _has_writers(self, node: Node) -> bool:
        return node in self._drafts and self._drafts[node].writers > 0

    def _draft(self, node: Node) -> Draft:
        if node not in self._drafts:
            self._drafts[node] = Draft(self._tree, node, self._budget)
        return self._drafts[node]

    def _join_draft(self, node: Node) -> Draft:
        if self._has_writers(node) or node.is_dirty or node.is_deleted:
            self._require_own(node, writes=True)
        draft = self._draft(node)
        draft.user = self._tree.acting
        draft.writers += 1
        return draft

    def _require_own(self, node: Node, *, writes: bool) -> None:
        """Keep other users from a state of a file that only this mount has, which the master cannot check."""
        if not self._tree.options.impersonate:
            return
        user, draft = self._tree.acting, self._drafts.get(node)
        if node.is_deleted:
            handles = (each for each in self._handles.values() if each.node is node and each.user is user)
            if not any(each.draft is not None or not writes for each in handles):
                raise stale()
        elif draft is not None and draft.user is not user:
            raise Refused(errno.EBUSY, f'"{node.name}" is being written by {draft.user.name}. Wait until it is closed.')

    async def _leave_draft(self, node: Node, draft: Draft) -> None:
        draft.writers -= 1
        try:
            if not draft.writers and node.is_dirty:
                await draft.commit()
        finally:
            await self._drop_unused_draft(node)

    async def _drop_unused_draft(self, node: Node) -> None:
        draft = self._drafts.get(node)
        # A dirty one without writers is being committed by another task, which drops it afterwards.
        if draft is not None and not draft.writers and not (node.handles if node.is_deleted else node.is_dirty):
            del self._drafts[node]
            self._tree.openers.forget_closed(node)
            await draft.close()


def is_writing(flags: int) -> bool:
    """Return whether the flags of open(2) ask for changes."""
    return bool(flags & (os.O_ACCMODE | os.O_TRUNC))


def _open_of(directory: Node | None, name: str, pid: int) -> Open:
    return pid, 0 if directory is None else directory.id, name
