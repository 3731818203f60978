"""One method for each request of the kernel: it decodes the arguments, calls the operation, and encodes the reply."""

from __future__ import annotations

import asyncio
import errno
import fcntl
import logging
import os
import stat
import time
from functools import partial

from pyalluxio import __version__
from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.read.fallback_scope import masters_only
from pyalluxio.fuse.inodes.attributes import SYMLINK, Attributes, inode_number, kind_of
from pyalluxio.fuse.inodes.kernel_cache import KernelCache
from pyalluxio.fuse.inodes.linked_folders import is_link
from pyalluxio.fuse.inodes.links import is_unclear
from pyalluxio.fuse.inodes.local_users import ClusterUser, LocalUsers, acting_as
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.openers import for_caller
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import protocol
from pyalluxio.fuse.kernel.connection import Answering, Handler, is_unlock
from pyalluxio.fuse.kernel.mount_table import BUSY_ATTRIBUTE, PATH_ATTRIBUTE, PID_ATTRIBUTE, RELEASE_ATTRIBUTE
from pyalluxio.fuse.kernel.protocol import NUMBER, TRANSFER_IN, WORD, Op, Request, names
from pyalluxio.fuse.kernel.refusals import Refused, errno_of, is_worth_logging, stale
from pyalluxio.fuse.kernel.shared_memory import SharedMemory
from pyalluxio.fuse.ops.files import Files, is_writing
from pyalluxio.fuse.ops.listing import Listing, Listings
from pyalluxio.fuse.ops.locks import LockCall, Locks
from pyalluxio.fuse.ops.metadata import Metadata, Wanted
from pyalluxio.fuse.ops.names import Names, existing_name, new_name
from pyalluxio.fuse.ops.room import Rooms
from pyalluxio.fuse.read.busy_readers import BusyReaders
from pyalluxio.fuse.read.passthrough import Passthrough
from pyalluxio.fuse.recovery.continuation import Continuation
from pyalluxio.fuse.recovery.interrupted import InterruptedChanges

log = logging.getLogger(__name__)

# Beyond the first number the kernel is asked to forget the oldest nodes. If it does not, listings add none beyond the
# second. A node takes about 1 kB. The processes of a mount divide both numbers among them.
NODES_WANTED, LISTED_NODES_MAX = 80_000, 100_000
PRUNED_AT_ONCE = 1000
_BLOCK_BYTES = 4096
_FILES_FREE = 1 << 32
_UNKNOWN_KIND = 0  # DT_UNKNOWN: programs that need the type ask for the status
# These may get answers from the storage in an outage. For OPEN, its flags decide.
_ONLY_READING = frozenset(
    {Op.LOOKUP, Op.GETATTR, Op.ACCESS, Op.READLINK, Op.GETXATTR, Op.LISTXATTR, Op.STATFS}
    | {Op.OPEN, Op.READ, Op.OPENDIR, Op.READDIRPLUS, Op.RELEASEDIR}
)
_WITH_SECOND_NODE = frozenset({Op.LINK, Op.RENAME, Op.RENAME2})  # its id comes first in the body
_GIVING_ACCESS = frozenset({Op.OPEN, Op.CREATE, Op.SETATTR})
# A descriptor may be handed to a process of any user.
_OF_OPEN_FILES = frozenset(
    {Op.READ, Op.WRITE, Op.FALLOCATE, Op.FLUSH, Op.FSYNC, Op.RELEASE, Op.READDIRPLUS, Op.RELEASEDIR} | protocol.LOCKING
)
_LEARN_LISTED = "learn listed entries"
# By its name: what gives the kernel the node of a listed entry, and its inode number.
_Listed = dict[str, tuple[bytes, int]]


class Requests:
    """The file system of one mount."""

    def __init__(self, tree: Tree, memory: SharedMemory, local_users: LocalUsers | None = None) -> None:
        """local_users  None: all requests are those of the mount's user"""
        self._tree = tree
        self._local_users = local_users
        self._nodes = tree.nodes
        self._files = Files(tree, self._has_locked_since)
        self.kernel_cache = KernelCache(tree)
        self.locks = Locks(tree, self._files, self.kernel_cache)
        self._names = Names(tree, self._files)
        self._metadata = Metadata(tree, self._files)
        self._interrupted = InterruptedChanges(tree, self._files)
        self._listings = Listings()
        self.passthrough = Passthrough(tree)
        self.continuation = Continuation(
            memory, tree, self._files, self.locks, self._listings, self.passthrough, local_users
        )
        self.save = self.continuation.save
        self._rooms = Rooms(tree)
        self.busy_readers = BusyReaders()
        self._lookups_over_limit = 0
        self._nodes_wanted = NODES_WANTED // tree.siblings.count
        self._listed_nodes_max = LISTED_NODES_MAX // tree.siblings.count
        tree.siblings.handle(_LEARN_LISTED, self._learn_for_sibling)
        self._handlers = {int(op): getattr(self, f"_{op.name.lower()}", None) for op in Op}
        if tree.options.passthrough:  # also after `mount -o remount,rw`
            self._handlers[Op.CREATE] = self._handlers[Op.SETATTR] = _refuse_change
        if tree.siblings.others:  # a change could concern the nodes of all of them
            for op in set(Op) - _ONLY_READING - _OF_OPEN_FILES - protocol.WITHOUT_REPLY - {Op.INIT}:
                self._handlers[op] = _refuse_change
        # The kernel admits either the mount's user alone or all users.
        self._only_users = (0, os.geteuid()) if tree.options.allow_root else ()

    def result_at_once(self, request: Request) -> bytes | memoryview | None:
        """Return the result of a READ or RELEASE that can neither wait nor fail; None if it needs its `handler`."""
        body = request.body
        if request.op == Op.READ:
            return self._files.content_at(*TRANSFER_IN.unpack(body)) if len(body) == TRANSFER_IN.size else None
        is_plain = len(body) >= NUMBER.size and not self._tree.options.passthrough
        if is_plain and self.locks.links and self.locks.of_handle(*NUMBER.unpack_from(body)):
            return None
        return b"" if is_plain and self._files.release_at_once(*NUMBER.unpack_from(body)) else None

    def handler(self, request: Request) -> Handler | None:
        """Return the method for a request; None if there is none."""
        if self._tree.options.cluster_permissions and request.uid and request.op not in _OF_OPEN_FILES:
            self._tree.show_as_owner(request.uid, request.gid)
        handler, users = self._handlers.get(request.op), self._only_users
        if handler is None:
            return None
        self.busy_readers.request_counts[request.op] += 1
        if users and request.uid not in users and request.op not in _OF_OPEN_FILES:
            return _refuse_user
        if request.op in _GIVING_ACCESS and self._tree.options.separates_users:
            handler = partial(for_caller, handler)
        if not _only_reads(request):
            handler = partial(self._as_change, handler)
        handler = self.continuation.handler(request, handler)
        if self._interrupted.pending:
            handler = self._interrupted.handler(request, handler)
        if self.locks.links:
            handler = partial(self.locks.guarded, handler)
        if self._local_users is not None:
            return partial(self._as_its_user, self._local_users, handler)
        return handler

    async def _as_change(self, handler: Handler, request: Request) -> bytes:
        """Serve a request with a master's answers alone, also about the nodes that the kernel has looked up for it."""
        with masters_only():
            if self._tree.has_fallback and request.op not in _OF_OPEN_FILES:
                second = NUMBER.unpack_from(request.body) if request.op in _WITH_SECOND_NODE else ()
                for node_id in (request.node_id, *second):
                    await self._tree.confirm(self._nodes[node_id], request.uid)
            return await handler(request)

    async def _as_its_user(self, local_users: LocalUsers, handler: Handler, request: Request) -> bytes:
        if request.op in _OF_OPEN_FILES:
            user = self._opener(request)
        elif (name := self._tree.users.name_of(request.uid)) == self._tree.own.name:
            user = self._tree.own
        else:
            user = await local_users.named(name)
        with acting_as(user):
            return await handler(request)

    def _opener(self, request: Request) -> ClusterUser:
        (handle_id,) = NUMBER.unpack_from(request.body)
        if request.op not in (Op.READDIRPLUS, Op.RELEASEDIR):
            return self._files.user_of(handle_id)
        return self._listings[handle_id].user

    def withdraw_write(self, request: Request) -> bool:
        """Keep a running write from writing any byte; return False if it has begun to."""
        handle_id, offset, _, _, flags = protocol.WRITE_IN.unpack_from(request.body)
        return self._files.withdraw_write(request.id, handle_id, offset, flags)

    def continue_interrupted(self, request: Request, answering: Answering, *, may_be_repeated: bool) -> None:
        """Take over a running change of a name, whose caller gets EINTR."""
        self._interrupted.add(request, answering, may_be_repeated=may_be_repeated)

    def forget(self, node_id: int, lookups: int) -> None:
        """Take note that the kernel has dropped a node."""
        self._nodes.forget(node_id, lookups)

    def report(self, request: Request, error: Exception) -> None:
        """Log why a request failed, since the program sees only the errno."""
        if is_worth_logging(error):
            try:
                path = self._nodes.path(self._nodes[request.node_id])
            except Refused:
                path = "a deleted file"
            reason = error.strerror if isinstance(error, Refused) else error
            name = errno.errorcode[errno_of(error)]
            log.warning("%s at %s by process %d: %s: %s", Op(request.op).name, path, request.pid, name, reason)

    async def close(self, *, is_unused: bool, unmounted_s: float | None) -> None:
        """End the files that are still being written; store them if no program uses the mount any more."""
        await self._files.close(is_unused=is_unused, unmounted_s=unmounted_s)
        await self.locks.close()
        self._interrupted.close()

    # --- names ------------------------------------------------------------------------------------------------------

    async def _lookup(self, request: Request) -> bytes:
        (name,) = names(request.body, 1)
        asked_s = time.monotonic()
        directory_id = request.node_id
        parent = (
            self._nodes[directory_id] if directory_id in self._nodes else await self._tree.folders.get(directory_id)
        )
        node = await self._names.look_up(parent, existing_name(name), request.pid)
        if node is None and len(name) > paths.NAME_BYTES_MAX:  # only other clients can create such a name
            raise Refused(errno.ENAMETOOLONG)
        if node is not None and node.shown_bytes is not None:
            await self._show_growth(node)
        if node is not None:
            self.kernel_cache.note_lookup(node, request.pid)
            return self._entry(node)
        valid_s = self._tree.options.negative_timeout
        if valid_s and not self._tree.options.local_locks:
            valid_s = self.kernel_cache.missing.add((request.node_id, name), asked_s, time.monotonic())
        return protocol.missing_entry(valid_s)

    async def _create(self, request: Request) -> bytes:
        flags, mode, umask = protocol.CREATE_IN.unpack_from(request.body)
        name = new_name(*names(request.body[protocol.CREATE_IN.size :], 1))
        node, handle_id = await self._names.create(self._nodes[request.node_id], name, flags, mode, request, umask)
        return self._entry(node) + self._opened(handle_id, node, is_written=True)

    async def _mkdir(self, request: Request) -> bytes:
        mode, umask = protocol.MKDIR_IN.unpack_from(request.body)
        name = new_name(*names(request.body[protocol.MKDIR_IN.size :], 1))
        return self._entry(await self._names.make_directory(self._nodes[request.node_id], name, mode, request, umask))

    async def _mknod(self, request: Request) -> bytes:
        mode, umask = protocol.MKNOD_IN.unpack_from(request.body)
        if not stat.S_ISREG(mode):
            raise Refused(errno.EPERM, "The cluster has no devices, pipes or sockets.")
        name = new_name(*names(request.body[protocol.MKNOD_IN.size :], 1))
        return self._entry(
            await self._names.make_file(self._nodes[request.node_id], name, mode & 0o777, request, umask=umask)
        )

    async def _symlink(self, request: Request) -> bytes:
        name, target = names(request.body, 2)
        parent = self._nodes[request.node_id]
        return self._entry(await self._names.make_file(parent, new_name(name), 0o644, request, target))

    async def _readlink(self, request: Request) -> bytes:
        node = self._node(request.node_id, stat.S_IFLNK)
        if is_link(node.attributes) and not node.has_name:
            raise stale()  # its target depends on its name
        return node.attributes.xattr[SYMLINK]

    async def _link(self, request: Request) -> bytes:
        (source_id,), name = NUMBER.unpack_from(request.body), new_name(*names(request.body[NUMBER.size :], 1))
        return self._entry(await self._names.link(self._nodes[source_id], self._nodes[request.node_id], name, request))

    async def _unlink(self, request: Request) -> bytes:
        await self._names.unlink(self._nodes[request.node_id], existing_name(*names(request.body, 1)))
        await self.locks.follow_names()
        return b""

    async def _rmdir(self, request: Request) -> bytes:
        await self._names.remove_directory(self._nodes[request.node_id], existing_name(*names(request.body, 1)))
        return b""

    async def _rename(self, request: Request) -> bytes:
        return await self._renamed(request, NUMBER.unpack_from(request.body)[0], 0, request.body[NUMBER.size :])

    async def _rename2(self, request: Request) -> bytes:
        new_parent_id, flags = protocol.RENAME2_IN.unpack_from(request.body)
        return await self._renamed(request, new_parent_id, flags, request.body[protocol.RENAME2_IN.size :])

    async def _renamed(self, request: Request, new_parent_id: int, flags: int, body: bytes) -> bytes:
        if flags & ~protocol.RENAME_NOREPLACE:
            raise Refused(errno.EINVAL)
        old, new = names(body, 2)
        parent, new_parent = self._nodes[request.node_id], self._nodes[new_parent_id]
        await self._names.rename(
            parent, existing_name(old), new_parent, new_name(new), request.pid, may_replace=not flags
        )
        self.kernel_cache.missing.remove((new_parent_id, new))
        await self.locks.follow_names()
        return b""

    async def _show_growth(self, node: Node) -> None:
        """Like `Tree.settle_pages`, for a node that the kernel may forget meanwhile."""
        node.handles += 1
        try:
            await self._tree.settle_pages(node)
        finally:
            node.handles -= 1

    def _node(self, node_id: int, kind: int) -> Node:
        """Return a node that must be of this type."""
        node = self._nodes[node_id]
        if node.attributes.kind != kind:
            raise Refused(errno.EINVAL)
        return node

    def _entry(self, node: Node) -> bytes:
        """Return the reply that hands a node to the kernel, which counts that as a lookup."""
        tree = self._tree
        node.lookups += 1
        if tree.options.negative_timeout and node.parent is not None:
            self.kernel_cache.missing.remove((node.parent.id, node.name.encode()))
        if self._node_count() > self._nodes_wanted:
            self._lookups_over_limit += 1
            if self._lookups_over_limit % (PRUNED_AT_ONCE // 2) == 0:
                tree.kernel.prune([each for each in self._nodes.take_oldest(PRUNED_AT_ONCE) if each != node.id])
        cache = self.kernel_cache
        return protocol.entry(node.id, tree.stat(node), cache.lend_name(node), cache.lend_attributes(node))

    def _node_count(self) -> int:
        """Return how many nodes this process has given to the kernel."""
        return len(self._nodes) - len(self._tree.folders.copy_ids)

    # --- attributes -------------------------------------------------------------------------------------------------

    async def _getattr(self, request: Request) -> bytes:
        node = self._nodes[request.node_id]
        await self._metadata.current(node)
        await self._tree.settle_pages(node)
        shown = self._tree.stat(node)
        if node.former is not None and node.former.note_stat(request.pid, time.monotonic()):
            shown = shown._replace(inode=node.former.inode)
        return protocol.attributes(shown, self.kernel_cache.lend_attributes(node))

    async def _setattr(self, request: Request) -> bytes:
        fields, size, seconds, nanoseconds, mode, uid, gid = protocol.SETATTR_IN.unpack_from(request.body)
        modified_ns = time.time_ns() if fields & protocol.SET_MTIME_NOW else seconds * protocol.NS + nanoseconds
        wanted = Wanted(
            size if fields & protocol.SET_SIZE else None,
            mode if fields & protocol.SET_MODE else None,
            uid if fields & protocol.SET_UID else None,
            gid if fields & protocol.SET_GID else None,
            modified_ns if fields & protocol.SET_MTIME and not fields & protocol.SET_SIZE else None,
            is_now=bool(fields & protocol.SET_MTIME_NOW),
            is_by_root=request.uid == 0,
        )
        node = self._nodes[request.node_id] if wanted.size_bytes is None else self._node(request.node_id, stat.S_IFREG)
        if is_link(node.attributes):
            raise Refused(errno.EPERM, "The owner and times of a link in the storage can only be changed there.")
        try:
            await self._metadata.set(node, wanted)
        finally:
            if fields & (protocol.SET_MODE | protocol.SET_UID | protocol.SET_GID):
                self._tree.note_permissions(node)
        await self.kernel_cache.drop_successor(node)
        return protocol.attributes(self._tree.stat(node), self.kernel_cache.lend_attributes(node))

    async def _access(self, request: Request) -> bytes:
        await self._metadata.check_access(self._nodes[request.node_id], *WORD.unpack_from(request.body))
        return b""

    async def _getxattr(self, request: Request) -> bytes:
        (name,) = names(request.body[WORD.size :], 1)
        if name == PID_ATTRIBUTE:
            return _sized(str(self._tree.siblings.first_pid).encode(), request)
        if name == BUSY_ATTRIBUTE:
            return _sized(b"%d" % (0 if self._tree.siblings.others else self.busy_readers.percent), request)
        if name == RELEASE_ATTRIBUTE:
            return _sized(__version__.encode(), request)
        if name == PATH_ATTRIBUTE:
            return _sized(os.fsencode(self._tree.source), request)
        return _sized(await self._metadata.xattr(self._nodes[request.node_id], name), request)

    async def _listxattr(self, request: Request) -> bytes:
        listed = await self._metadata.xattr_names(self._nodes[request.node_id])
        return _sized("".join(f"{name}\0" for name in listed).encode(), request)

    async def _setxattr(self, request: Request) -> bytes:
        size, flags = protocol.SETXATTR_IN.unpack_from(request.body)
        name, _, value = request.body[protocol.SETXATTR_IN.size :].partition(b"\0")
        await self._metadata.set_xattr(self._nodes[request.node_id], name, value[:size], flags)
        return b""

    async def _removexattr(self, request: Request) -> bytes:
        (name,) = names(request.body, 1)
        await self._metadata.set_xattr(self._nodes[request.node_id], name, None)
        return b""

    async def _statfs(self, request: Request) -> bytes:
        path = self._nodes.find_path(self._nodes[request.node_id]) or self._nodes.path(self._nodes.root)
        total, free = (size_bytes // _BLOCK_BYTES for size_bytes in await self._rooms.at(path))
        return protocol.STATFS_OUT.pack(
            total, free, free, _FILES_FREE, _FILES_FREE, _BLOCK_BYTES, paths.NAME_BYTES_MAX, _BLOCK_BYTES
        )

    # --- open files -------------------------------------------------------------------------------------------------

    async def _open(self, request: Request) -> bytes:
        (flags,) = WORD.unpack_from(request.body)
        node = self._node(request.node_id, stat.S_IFREG)
        if self._tree.siblings.others and is_writing(flags):
            return await _refuse_change(request)
        if self._tree.options.passthrough:
            return await (
                _refuse_change(request) if is_writing(flags) else self._open_through(node, flags, request.pid)
            )
        return self._opened(await self._open_handle(node, flags, request.pid), node, is_written=is_writing(flags))

    async def _open_handle(self, node: Node, flags: int, pid: int) -> int:
        with masters_only(when=node.is_written):
            handle_id = await self._files.open(node, flags, pid)
        if node.shown_bytes is not None or node.was_resized:
            try:
                await self._tree.settle_pages(node)
            except BaseException:
                await self._end_handle(handle_id)
                raise
        return handle_id

    def _has_locked_since(self, pid: int, known_s: float) -> bool:
        return self.locks.has_locked_since(pid, known_s) or self.kernel_cache.has_locked_elsewhere(pid, known_s)

    async def _open_through(self, node: Node, flags: int, pid: int) -> bytes:
        handle_id = await self._open_handle(node, flags, pid)
        # The kernel would open the backing file with O_DIRECT, too, which ramfs refuses.
        status = None if flags & os.O_DIRECT else self._files.status_of(handle_id)
        try:
            backing_id = await self.passthrough.join(handle_id, node, status)
        except BaseException:
            await self._end_handle(handle_id)
            raise
        if not backing_id:
            return self._opened(handle_id, node, is_written=False)
        return protocol.OPEN_OUT.pack(handle_id, protocol.PASSTHROUGH | protocol.NO_FLUSH, backing_id)

    def _opened(self, handle_id: int, node: Node, *, is_written: bool) -> bytes:
        # A node is one version of a file, so its cached pages stay right. But the kernel would take an incomplete
        # file for an empty one, and answer its reads by itself.
        is_cached = not self._tree.options.direct_io and (node.attributes.is_complete or node.is_dirty)
        caching = protocol.KEEP_CACHE if is_cached else protocol.DIRECT_IO
        return protocol.OPEN_OUT.pack(handle_id, caching | (0 if is_written else protocol.NO_FLUSH), 0)

    async def _read(self, request: Request) -> bytes | memoryview:
        """Return the chunk as it has arrived. Unlike other replies, this one is only sent, and never saved."""
        handle_id, offset, size = TRANSFER_IN.unpack_from(request.body)
        return await self._files.read(request, handle_id, offset, size)

    async def _write(self, request: Request) -> bytes:
        handle_id, offset, size, kind, flags = protocol.WRITE_IN.unpack_from(request.body)
        data = memoryview(request.body)[protocol.WRITE_IN.size :]
        if len(data) != size:
            raise Refused(errno.EINVAL, f"A write of {size} bytes has come with {len(data)}.")
        await self._files.write(request, handle_id, offset, data, flags, is_mapped=bool(kind & protocol.WRITE_MAPPED))
        return WORD.pack(size)

    async def _fallocate(self, request: Request) -> bytes:
        """Set the size only. If this failed, the C library would write to every block, which starts a stream."""
        handle_id, offset, length, mode = protocol.FALLOCATE_IN.unpack_from(request.body)
        if mode:
            raise Refused(errno.EOPNOTSUPP)
        await self._files.extend(handle_id, offset + length)
        return b""

    async def _flush(self, request: Request) -> bytes:
        handle_id, owner = protocol.FLUSH_IN.unpack_from(request.body)
        await self.locks.flush(handle_id, owner, request.pid)
        await self.kernel_cache.drop_successor(self._nodes[request.node_id])
        return b""

    async def _fsync(self, request: Request) -> bytes:
        await self._files.sync(self._nodes[request.node_id])
        await self.kernel_cache.drop_successor(self._nodes[request.node_id])
        return b""

    async def _getlk(self, request: Request) -> bytes:
        if (in_the_way := await self.locks.test(LockCall.of(request))) is None:
            return protocol.LOCK_OUT.pack(0, 0, fcntl.F_UNLCK, 0)
        (first, last, is_exclusive), pid = in_the_way
        return protocol.LOCK_OUT.pack(first, last, fcntl.F_WRLCK if is_exclusive else fcntl.F_RDLCK, pid)

    async def _setlk(self, request: Request) -> bytes:
        await self.locks.set(LockCall.of(request), waits=request.op == Op.SETLKW)
        if is_unlock(request):
            await self.kernel_cache.drop_successor(self._nodes[request.node_id])
        return b""

    _setlkw = _setlk

    async def _release(self, request: Request) -> bytes:
        await self._end_handle(*NUMBER.unpack_from(request.body))
        return b""

    async def _end_handle(self, handle_id: int) -> None:
        try:
            await self.locks.release(handle_id)
        finally:
            await self.passthrough.leave(handle_id)

    # --- open directories -------------------------------------------------------------------------------------------

    async def _opendir(self, request: Request) -> bytes:
        listing_id = self._listings.add(Listing(self._tree, self._node(request.node_id, stat.S_IFDIR)))
        return protocol.OPEN_OUT.pack(listing_id, 0, 0)

    async def _releasedir(self, request: Request) -> bytes:
        self._listings.open.pop(NUMBER.unpack_from(request.body)[0], None)
        return b""

    async def _readdirplus(self, request: Request) -> bytes:
        """Return entries with their attributes. Offsets 0 and 1 are `.` and `..`."""
        listing_id, offset, size = TRANSFER_IN.unpack_from(request.body)
        listing, start = self._listings[listing_id], max(0, offset - 2)
        directory = listing.node
        if offset == 0:
            listing.rewind()
        async with self._tree.gate.using(directory):
            found = await listing.entries_from(start)
        reply = bytearray()
        for name, node in ((b".", directory), (b"..", directory.parent or directory))[offset:]:
            offset += 1
            reply += protocol.NO_ENTRY + protocol.directory_entry(name, node.inode, stat.S_IFDIR, offset)
        entries = _fitting(found, size - len(reply))
        listed = await self._learn_listed(request, listing, entries)
        for status in entries:
            offset += 1
            if status.name in listed:
                entry, inode = listed[status.name]
            else:  # the kernel looks it up when it needs it
                entry = protocol.NO_ENTRY
                inode = self._inode_of(directory, status)
            reply += entry + protocol.directory_entry(status.name.encode(), inode, _listed_kind(status), offset)
        listing.note_sent(start, offset - 2)
        return bytes(reply)

    async def _learn_listed(self, request: Request, listing: Listing, entries: list[FileInfo]) -> _Listed:
        """Give listed entries their nodes, each in the process that has its name."""
        tree = self._tree
        directory = listing.node
        asked_s = listing.asked_s
        parts = tree.by_owner(directory, [one for one in entries if one.has_id and _listed_kind(one) != _UNKNOWN_KIND])
        own_part = parts.pop(tree.siblings.number, [])
        listed = {}
        if parts:
            facts = directory.id, asked_s, request.uid, request.gid
            calls = (tree.siblings.ask(owner, _LEARN_LISTED, part, *facts) for owner, part in parts.items())
            for answer in await asyncio.gather(*calls):
                listed.update(answer)
        return listed | self._learn(directory, own_part, asked_s, keeps_statuses=listing.is_unchanged)

    async def _learn_for_sibling(
        self, entries: list[FileInfo], directory_id: int, asked_s: float, uid: int, gid: int
    ) -> _Listed:
        """If the listing's reply never reaches the kernel, these nodes stay, as after a lookup that counts twice."""
        try:
            directory = await self._tree.folders.get(directory_id)
        except Refused:  # it has lost its path since the page was listed
            return {}
        if self._tree.options.cluster_permissions and uid:
            self._tree.show_as_owner(uid, gid)
        listed = self._learn(directory, entries, asked_s, keeps_statuses=asked_s > self._tree.outdated_s)
        self.continuation.save_nodes()
        return listed

    def _learn(self, directory: Node, entries: list[FileInfo], asked_s: float, *, keeps_statuses: bool) -> _Listed:
        listed = {}
        for status in entries:
            may_learn = directory.changed_s <= asked_s and self._node_count() < self._listed_nodes_max
            node = self._nodes.learn(directory, status.name, Attributes.of(status), asked_s) if may_learn else None
            if node is not None:
                if keeps_statuses:
                    self._tree.keep_status(node, status, asked_s)
                listed[status.name] = self._entry(node), node.inode
            else:
                listed[status.name] = protocol.NO_ENTRY, self._inode_of(directory, status)
        return listed

    def _inode_of(self, directory: Node, status: FileInfo) -> int:
        """Return the number of a listed entry that gets no node. That of a borrowed one may be outdated."""
        known = directory.children.get(status.name)
        if known is None or known.id in self._tree.folders.copy_ids:
            return inode_number(status.origin_id)
        return known.inode


def _fitting(entries: list[FileInfo], room_bytes: int) -> list[FileInfo]:
    """Return as many of the first entries as a reply has room for."""
    for index, status in enumerate(entries):
        room_bytes -= len(protocol.NO_ENTRY) + protocol.directory_entry_bytes(status.name.encode())
        if room_bytes < 0:
            return entries[:index]
    return entries


def _listed_kind(status: FileInfo) -> int:
    if status.is_link:
        return stat.S_IFLNK
    # A key that cannot be a path has no id. Its lookup fails, so that a copy of the folder reports it.
    return _UNKNOWN_KIND if is_unclear(status) or not status.file_id else kind_of(status)


def _only_reads(request: Request) -> bool:
    if request.op == Op.OPEN and len(request.body) >= WORD.size:
        return not is_writing(*WORD.unpack_from(request.body))
    return request.op in _ONLY_READING


async def _refuse_user(request: Request) -> bytes:
    raise Refused(errno.EACCES)


async def _refuse_change(request: Request) -> bytes:
    raise Refused(errno.EROFS)


def _sized(value: bytes, request: Request) -> bytes:
    """Return the reply to a request for extended attributes; one for 0 bytes asks for the size."""
    (size,) = WORD.unpack_from(request.body)
    if size and len(value) > size:
        raise Refused(errno.ERANGE)
    return value if size else WORD.pack(len(value))
