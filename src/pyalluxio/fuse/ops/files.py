"""Open files: which descriptor reads or writes what, and when a draft is committed.

The kernel sends FLUSH for every close(2), also of a duplicate or in a child process, and only its result reaches the
program. RELEASE follows the last one, unseen by the program. So FLUSH commits, unless /proc shows that the file is
still open for writing and another FLUSH will come.

If /proc does not show the processes, a commit could put a half-written file in place of the old one. FLUSH then only
uploads, which finds most errors, and RELEASE commits. Appends are the exception: they replace no bytes, and a close
that succeeds must mean that they are stored.

A write that was interrupted and not repeated shows that its program was killed, or gave up, in the middle of the file.
The close of that handle fails, and its release discards the draft unless the file has other writers.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator
from functools import partial
from itertools import count
from time import monotonic
from typing import NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.hits import Hit
from pyalluxio.client.quiet_task import quiet_task
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.errors import AlluxioError, FileIncomplete, IsDirectory, NotDirectory, NotFound
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.copies import Copy
from pyalluxio.fuse.inodes.local_users import ClusterUser, acting_as
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import callers
from pyalluxio.fuse.kernel.connection import SENT
from pyalluxio.fuse.kernel.protocol import Request
from pyalluxio.fuse.kernel.refusals import Refused, is_stale, stale
from pyalluxio.fuse.ops.locks import Locks
from pyalluxio.fuse.read.cached_reads import CachedReads
from pyalluxio.fuse.read.holds import Holder
from pyalluxio.fuse.read.page_cache import PageCache
from pyalluxio.fuse.read.reading import Reading
from pyalluxio.fuse.write.content import CHUNK_BYTES, Budget
from pyalluxio.fuse.write.draft import Draft, Write
from pyalluxio.fuse.write.staging import Staging

log = logging.getLogger(__name__)

PROC_TIMEOUT_S = 1.0
# Of the threads that have written through a handle, so many are remembered.
WRITERS_MAX = 8
# The RELEASE after a last close arrives within this time.
RELEASE_WITHIN_S = 2.0
# An appender waits so long for a file that another client is creating, as `echo line >> file` does in a moment.
CREATION_WAIT_S, CREATION_POLL_S = 2.0, 0.02
# Opens that the kernel was told to start again are remembered for so long, and so many of them.
RESTARTED_S, RESTARTED_MAX = 10.0, 1024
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

    def __init__(self, tree: Tree) -> None:
        self._tree = tree
        self._budget = Budget(Staging(tree.options))
        self._handles: dict[int, Handle] = {}
        self._handle_ids = count(1)
        self._drafts: dict[Node, Draft] = {}
        self._writes: dict[int, Write] = {}  # the running ones, by the id of their request
        self._restarted: dict[tuple[int, Node | None, str], float] = {}  # by thread, directory and name
        self._holder = Holder(self._read_from_cluster)
        self._page_cache = PageCache()
        self._readers: dict[int, tuple[float, int]] = {}  # by handle: when it was opened, and its node's `read_bytes`
        self.cached_reads = CachedReads()
        self.locks = Locks()

    async def open(self, node: Node, flags: int, pid: int) -> int:
        """Return a new handle. It has the version that the master has now, or for a reader within `open_timeout`."""
        tree, writes = self._tree, is_writing(flags)
        async with tree.gate.using(node):
            file: AsyncFileReader | FileInfo | Hit | None = None
            is_here = (
                (node.is_dirty or node.handles) if node.is_deleted else (node.is_dirty and node.parent is not None)
            )
            if is_here:
                self._require_own(node, writes=writes)
            elif flags & os.O_APPEND and writes and not flags & os.O_TRUNC:
                await self._check_appendable(node, pid, reads=not flags & os.O_WRONLY)
            elif writes:
                await self._check_writable(node, replaces=bool(flags & os.O_TRUNC), reads=not flags & os.O_WRONLY)
            else:
                file = (
                    tree.status_to_open(node)
                    or await tree.open_at_worker(node, self._page_cache.bytes_to_bring(node))
                    or await self._open_reader(node)
                )
            draft = self._join_draft(node) if writes else None
            reading = Reading(tree, node, file, follows=draft is None)
            await reading.confirm_version()
            handle_id = self._add(Handle(node, reading, draft, tree.acting, pid, [], set()))
            if file is not None:
                self._readers[handle_id] = monotonic(), node.read_bytes
                self._page_cache.held_bytes += len(reading.content)
            if draft is not None and flags & os.O_TRUNC:
                try:
                    await draft.truncate(0)
                except BaseException:
                    await self._release(handle_id)
                    raise
            return handle_id

    def open_created(self, node: Node, writer: AsyncFileWriter, pid: int) -> int:
        """Return the handle of a file that was just created."""
        self._drafts[node] = Draft(self._tree, node, self._budget, writer)
        reading, draft = Reading(self._tree, node), self._join_draft(node)
        return self._add(Handle(node, reading, draft, self._tree.acting, pid, [], set()))

    def restore(self, handle_id: int, node: Node, pid: int, *, writes: bool, is_published: bool) -> None:
        """Take over a handle of the mount's last process. Its file is opened again by its first read."""
        draft = self._draft(node) if writes else None
        if draft is not None:
            draft.writers += 1
            draft.is_published |= is_published
        reading = Reading(self._tree, node, follows=draft is None)
        self._add(Handle(node, reading, draft, self._tree.acting, pid, [], set()), handle_id)

    async def restore_draft(self, node: Node, kept: Copy, descriptor: int) -> None:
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
        return self._handle(handle_id).user

    def status_of(self, handle_id: int) -> FileInfo | None:
        """Return the status with which a handle was opened for reading, if there is one."""
        return self._handle(handle_id).reading.status

    async def discard_created(self, handle_id: int) -> None:
        """Delete a file that was just created, since its handle has not reached the program."""
        node, _, draft, *_ = self._handle(handle_id)
        assert draft is not None
        async with self._tree.gate.using(node):
            try:
                await draft.refuse(Refused(errno.EINTR, "A signal has interrupted its creation."))
            finally:
                await self._release(handle_id)

    def restart_open(self, directory: Node | None, name: str, pid: int) -> Refused:
        """Return the error on which the kernel looks a name up and opens it again, which it does only once."""
        self._restarted.pop((pid, directory, name), None)
        self._restarted[pid, directory, name] = monotonic()
        if len(self._restarted) > RESTARTED_MAX:
            del self._restarted[next(iter(self._restarted))]
        return stale()

    def content_at(self, handle_id: int, offset: int, count: int) -> memoryview | None:
        """Return what `read` would, if the file's content has come with its open; else None."""
        handle = self._handles.get(handle_id)
        if handle is None or not handle.reading.content:
            return None
        node, reading = handle.node, handle.reading
        if node in self._drafts or node.attributes.file_id != reading.opened_file_id:
            return None
        node.was_read = True
        node.read_bytes += count
        return memoryview(reading.content)[offset : offset + count]

    async def read(self, request: Request, handle_id: int, offset: int, count: int) -> bytes | memoryview:
        """Return `count` bytes, fewer only at the end of the file; or SENT if the request has got them."""
        handle = self._handle(handle_id)
        node, pid = handle.node, request.pid
        node.read_bytes += count
        if node not in self._drafts and await handle.reading.send_hit(self.cached_reads, request.id, offset, count):
            return SENT
        if node in self._drafts and self._drafts[node].is_new_stream and self._belongs_to_writer(handle):
            # Git reads a pack before it closes it. If this reader is killed, another process may still want the file.
            await asyncio.shield(quiet_task(self.sync(node)))
        async with self._tree.gate.using(node):
            draft = self._drafts.get(node)
            try:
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
            node, _, draft, *_, writer_pids, unwritten = self._handle(handle_id)
            if draft is None:
                raise Refused(errno.EBADF)
            if not is_mapped and request.pid not in writer_pids:
                writer_pids[:] = [*writer_pids, request.pid][-WRITERS_MAX:]
            async with self._tree.gate.using(node):
                await draft.write(write, offset, data, flags, is_mapped=is_mapped)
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
        if not flags & os.O_APPEND and handle_id in self._handles:  # a log that lacks a line is still worth keeping
            self._handles[handle_id].unwritten.add(offset)
        return True

    async def truncate(self, node: Node, size_bytes: int) -> None:
        """Change a file's size; at once if it is not open for writing. The caller is inside the gate."""
        if not self._has_writers(node) and not node.is_deleted:
            await self._check_writable(node, replaces=size_bytes == 0)
        draft = self._join_draft(node)
        try:
            await draft.truncate(size_bytes)
        finally:
            await self._leave_draft(node, draft)

    async def extend(self, handle_id: int, size_bytes: int) -> None:
        """Make a file at least this long."""
        node, _, draft, *_ = self._handle(handle_id)
        if draft is None:
            raise Refused(errno.EBADF)
        async with self._tree.gate.using(node):
            if size_bytes > node.attributes.size_bytes:
                await draft.truncate(size_bytes)

    async def flush(self, handle_id: int, pid: int) -> None:
        """Handle the close of one descriptor."""
        node, _, draft, _, opener_pid, writer_pids, unwritten = self._handle(handle_id)
        if draft is None:
            return
        is_held: bool | None = False
        if node.is_dirty and not node.is_deleted:
            question = partial(callers.is_still_written, counts_maps=draft.is_sized_ahead)
            is_held = await self._ask_proc(question, node, [opener_pid, *writer_pids], pid)
            if is_held and node.is_dirty:
                return
            if unwritten:  # only the release discards: this may be a child's close, while its parent repeats the write
                raise Refused(errno.EIO, _NOT_REPEATED)
        async with self._tree.gate.using(node):
            await (draft.upload() if is_held is None and not draft.only_appends else draft.commit())

    async def sync(self, node: Node) -> None:
        """Commit what any descriptor has written to a file."""
        if (draft := self._drafts.get(node)) is not None:
            async with self._tree.gate.using(node):
                await draft.commit()

    async def lock(self, handle_id: int, kind: int, *, waits: bool) -> None:
        """Take or drop the lock of flock(2)."""
        await self.locks.set(handle_id, self._handle(handle_id).node, kind, waits=waits)

    def release_at_once(self, handle_id: int) -> bool:
        """Drop a handle that has nothing to close or to commit; return False if it needs `release`."""
        handle = self._handles.get(handle_id)
        if handle is None or not handle.reading.is_unused or handle.node in self._drafts:
            return False
        self.locks.unlock(handle_id)
        node = self._remove(handle_id).node
        if (path := self._tree.nodes.find_path(node)) is not None:
            handle.user.fs.prefetcher.order.add_open(path)  # no reader has, and the next files may not be cached
        node.handles -= 1
        self._tree.nodes.forget(node.id, 0)
        return True

    async def release(self, handle_id: int) -> None:
        """Drop a handle; the last writer commits what no close has, such as changes through a memory map."""
        self.locks.unlock(handle_id)  # at once: the program's close has returned already
        async with self._tree.gate.using(self._handle(handle_id).node):
            await self._release(handle_id)

    @contextlib.asynccontextmanager
    async def between_changes(self, node: Node) -> AsyncIterator[None]:
        """Keep a node from being written or committed while its attributes are changed."""
        draft = self._drafts.get(node)
        async with contextlib.nullcontext() if draft is None else draft.lock:
            if node.is_dirty or node.is_deleted:
                self._require_own(node, writes=True)
            if draft is not None and node.is_dirty:
                await draft.merge_attributes()  # first, so that the later change wins
            yield

    @contextlib.asynccontextmanager
    async def copying(self, node: Node, pid: int) -> AsyncIterator[Callable[[AsyncFileWriter], Awaitable[None]]]:
        """Store a file, and give a function that writes its content to a link. The caller is inside the gate."""
        if (draft := self._drafts.get(node)) is not None:
            self._require_own(node, writes=False)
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
        if draft is not None and any(each.draft is draft and each.opener_pid == pid for each in self._handles.values()):
            draft.is_published = True

    def changed_below(self, top: Node) -> list[Node]:
        """Return the files at and below a node that have changes which the cluster lacks."""
        return [node for node in self._drafts if node.is_dirty and not node.is_deleted and top in node.upwards()]

    async def commit_below(self, top: Node) -> None:
        """Commit the drafts at and below a node that is about to be renamed: their writers know only the old path."""
        for node, draft in list(self._drafts.items()):
            if node.is_dirty and top in node.upwards():
                await draft.commit()

    @contextlib.asynccontextmanager
    async def deleting(self, node: Node | None) -> AsyncIterator[None]:
        """Let descriptors of a file outlive its name, which the body removes from the cluster."""
        if node is None:
            yield
            return
        draft = None
        if node.handles:
            # The deleting user may not be allowed to read the file.
            openers = (each.user for each in self._handles.values() if each.node is node)
            with acting_as(next(openers, self._tree.acting)):
                draft = self._draft(node)
            await draft.keep_here()
        yield
        node.is_deleted = True
        self._tree.nodes.detach(node)
        if draft is not None:
            await draft.deleted()

    async def close(self, *, is_unused: bool, unmounted_s: float | None) -> None:
        """End all drafts, since the mount ends. Files that programs still have open are discarded.

        is_unused  no program has one: the kernel drops the last RELEASE if that ends a lazily unmounted folder
        unmounted_s  when the kernel disconnected, if it did: it drops the RELEASE of a file that was closed just before
        """
        self._holder.close()
        self.cached_reads.close()
        half_written = {handle.node for handle in self._handles.values() if handle.unwritten}
        for node, draft in list(self._drafts.items()):
            closed_s = draft.closed_in_doubt_s
            is_closed = is_unused or (
                closed_s is not None and unmounted_s is not None and unmounted_s - closed_s < RELEASE_WITHIN_S
            )
            if is_closed and node not in half_written:
                with contextlib.suppress(AlluxioError, OSError):  # the draft logs it
                    await draft.commit()
            elif node.is_dirty and not node.is_deleted:
                path = self._tree.nodes.find_path(node) or node.name
                log.error("The changes of %s are discarded: it is still open while the mount ends.", path)
            await draft.close()

    async def _open_reader(self, node: Node) -> AsyncFileReader:
        nodes, asked_s = self._tree.nodes, monotonic()
        self._tree.drop_status(node)  # after a refusal, no earlier answer counts
        try:
            file = await self._tree.fs.open_file(nodes.path(node))
        except FileIncomplete as error:
            raise Refused(errno.EBUSY, str(error)) from error
        except (NotFound, IsDirectory, NotDirectory):
            nodes.update(node, None, asked_s)
            raise stale() from None
        self._tree.note_open(file.version)
        try:
            if not nodes.update(node, Attributes.of(file.version), asked_s):
                raise stale()
            await self._tree.fs.require_readable(file.version, self._tree.acting.name)
        except BaseException:
            await file.close()
            raise
        self._tree.keep_status(node, file.version, asked_s)
        if node.known_s == asked_s and node.parent is not None:
            node.opened_s = node.parent.opened_s = asked_s
        return file

    async def _check_writable(self, node: Node, *, replaces: bool, reads: bool = False) -> None:
        """Refuse what the commit would: many programs ignore an error of `close`."""
        tree = self._tree
        # Changes of a version that another program has replaced could not be stored.
        await tree.refresh(node, asks_storage=not replaces and bool(node.attributes.ufs_fingerprint))
        path = tree.nodes.path(node)
        if not node.attributes.is_complete and not node.is_dirty and not replaces:
            raise Refused(errno.EBUSY, f"{path} is incomplete: another client is writing it, or its writer died.")
        # A new version begins as a copy of the old one, which the master only lets a user open who may read it.
        await self._check_access(path, reads=reads or (not replaces and node.attributes.size_bytes > 0))

    async def _check_appendable(self, node: Node, pid: int, *, reads: bool) -> None:
        """Like `_check_writable`. But where other clients append, too, the version may have changed in every attempt.

        The kernel's second and last attempt keeps its node then, and the draft appends to the latest version.
        """
        tree, key = self._tree, (pid, node.last_parent, node.name)
        # Threads outside the pid namespace share the id 0.
        restarted_s = self._restarted.pop(key, None) if pid else self._restarted.get(key)
        try:
            ends_s = monotonic() + CREATION_WAIT_S
            while not node.attributes.is_complete and monotonic() < ends_s:
                await tree.refresh(node)
                await asyncio.sleep(CREATION_POLL_S)
            await self._check_writable(node, replaces=False, reads=reads)
        except Refused as error:
            if not is_stale(error) or node.is_deleted:
                raise
            if restarted_s is None or monotonic() - restarted_s > RESTARTED_S:
                raise self.restart_open(node.last_parent, node.name, pid) from None
            await self._check_access(tree.nodes.last_path(node), reads=reads)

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

    def _handle(self, handle_id: int) -> Handle:
        try:
            return self._handles[handle_id]
        except KeyError:
            raise Refused(errno.EBADF) from None

    def _add(self, handle: Handle, handle_id: int = 0) -> int:
        handle_id = handle_id or next(self._handle_ids)
        self._handles[handle_id] = handle
        handle.node.handles += 1
        self._holder.note_open()
        return handle_id

    def _read_from_cluster(self) -> Iterator[tuple[ClusterUser, Attributes]]:
        for node, _, draft, user, *_ in self._handles.values():
            if draft is None and not node.is_dirty and node.id not in self._tree.copies.kept:
                yield user, node.attributes

    def _remove(self, handle_id: int) -> Handle:
        """Take a handle out of the tables, and count what the page cache has done for it."""
        node, reading, _, user, *_ = handle = self._handles.pop(handle_id)
        if handle_id in self._readers:
            opened_s, bytes_before = self._readers.pop(handle_id)
            self._page_cache.held_bytes -= len(reading.content)
            served_bytes = self._page_cache.note_close(node, bytes_before, monotonic() - opened_s)
            if served_bytes and not (reading.content or self._tree.options.direct_io):  # a worker counts the content
                user.fs.context.moved.served_by_page_cache(node.attributes.file_id, served_bytes)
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
            await draft.close()


def is_writing(flags: int) -> bool:
    """Return whether the flags of open(2) ask for changes."""
    return bool(flags & (os.O_ACCMODE | os.O_TRUNC))
