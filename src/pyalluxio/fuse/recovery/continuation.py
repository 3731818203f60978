"""What the next process of a mount needs to continue: nodes, open files with their locks, and open directories.

Rule 1: whatever a reply lets the kernel know is in the log before the reply is sent. A read changes nothing there.
Rule 2: the reply to a change is in the same record. The next process sends the last record's reply again, which the
        kernel ignores if it has it already. All other taken requests run again; for changes of names see `repeated`.
Rule 3: a restored node is still one version of a file. Its reader opens the path again, and compares the versions.
Rule 4: a draft continues only if the supervisor has a copy of it (`copies`). Any other file with changes that the
        cluster lacks is lost: its node is detached, and every write, fsync, unlock and close of a writer fails.
Rule 5: a log continues. Its tail is always kept, and an append that has no reply yet has added nothing to it.

A change of the records needs a new `shared_memory.FORMAT`, unless it adds a field with a default at the end.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import math
import os
from collections.abc import Iterable, Mapping
from functools import partial
from time import monotonic

from msgspec import Struct, msgpack

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.errors import AlluxioError
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.copies import Copy
from pyalluxio.fuse.inodes.local_users import ClusterUser, LocalUsers, acting_as
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.openers import Opener
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import protocol
from pyalluxio.fuse.kernel.connection import Handler, Reply, is_unlock
from pyalluxio.fuse.kernel.protocol import NUMBER, ROOT_ID, WORD, Op, Request
from pyalluxio.fuse.kernel.refusals import Refused
from pyalluxio.fuse.kernel.routing import NUMBER_SHIFT
from pyalluxio.fuse.kernel.shared_memory import SharedMemory
from pyalluxio.fuse.ops.files import Files, is_writing
from pyalluxio.fuse.ops.listing import Listing, Listings
from pyalluxio.fuse.ops.locks import LockCall, Locks, SavedLock, SavedLocks, name_of
from pyalluxio.fuse.read.passthrough import Passthrough
from pyalluxio.fuse.recovery import repeated
from pyalluxio.fuse.rules.logs import Log
from pyalluxio.fuse.rules.restarts import Restart
from pyalluxio.fuse.rules.versions import NO_FILE_ID
from pyalluxio.wire.sessions import LAST_BYTE, Range

log = logging.getLogger(__name__)

# For deleting the files that the last process was creating. Programs wait meanwhile.
CLEAN_UP_TIMEOUT_S = 5.0
# Each process takes its ids of nodes and handles from a range of its own.
IDS_PER_PROCESS = 1 << 40
# A second run of these does no harm. At worst it counts a lookup twice, so that a node is never dropped.
# READDIRPLUS is a change: it moves the position of its handle, for which the kernel may have sent the next request.
_READING = frozenset({Op.LOOKUP, Op.GETATTR, Op.READLINK, Op.READ, Op.STATFS, Op.GETXATTR, Op.LISTXATTR, Op.ACCESS})
_WRITING = frozenset({Op.WRITE, Op.FALLOCATE})
_NEEDING_CHANGES = _WRITING | {Op.FSYNC, Op.FLUSH}
_OF_ATTRIBUTES = frozenset({Op.SETATTR, Op.SETXATTR, Op.REMOVEXATTR})
_LOST = "The mount's process has ended before the changes of this file were stored. Write the file again."


class _Node(Struct, array_like=True, gc=False):
    id: int
    last_parent_id: int
    is_attached: bool
    name: str
    inode: int
    lookups: int
    is_deleted: bool
    is_unstored: bool
    attributes: Attributes
    copy: Copy | None
    log: Log | None = None
    has_path: bool = False  # also if lookups lead to another node


class _File(Struct, array_like=True, gc=False):
    id: int
    node_id: int
    user: str
    pid: int
    writes: bool
    has_failed: bool = False  # later writes would leave a gap
    is_lock_exclusive: bool | None = None  # its flock(2), for processes of formats 1 and 2; None: it has none
    is_published: bool = False  # only keeps its place in the format
    backing_id: int = 0  # see `Passthrough`
    opened_with: tuple[int, int, int] | None = None  # flags, uid and gid; see `Opener`


class _Directory(Struct, array_like=True, gc=False):
    id: int
    node_id: int
    user: str
    first: int
    names: list[str | None]  # with `first`, the position of a `Listing`


class _Record(Struct, omit_defaults=True, gc=False):
    nodes: list[_Node] = []
    files: list[_File] = []
    directories: list[_Directory] = []
    dropped_nodes: list[int] = []
    closed_file: int = 0
    closed_directory: int = 0
    reply: Reply | None = None
    locks: list[SavedLock] = []
    restarts: list[Restart] = []


class Continuation:
    """Saves the state of one mount, and restores that of the process before."""

    def __init__(
        self,
        memory: SharedMemory,
        tree: Tree,
        files: Files,
        locks: Locks,
        listings: Listings,
        passthrough: Passthrough,
        local_users: LocalUsers | None,
    ) -> None:
        self._memory = memory
        self._tree = tree
        self._nodes = tree.nodes
        self._files = files
        self._locks = locks
        self._listings = listings
        self._passthrough = passthrough
        self._local_users = local_users
        self._open_files: dict[int, _File] = {}
        self._lost: set[int] = set()  # node ids
        self._repeated: set[int] = set()  # request ids
        self._encode = msgpack.Encoder().encode

    def handler(self, request: Request, usual: Handler) -> Handler:
        """Return what answers a request: its usual handler, unless a restart concerns it."""
        if self._lost and request.node_id in self._lost and self._needs_changes(request):
            self._repeated.discard(request.id)
            return partial(self._refuse_lost, usual)
        if request.op == Op.WRITE and self._is_append(request):
            self._memory.keep_body(request)
        if request.op in repeated.CREATING:
            usual = partial(repeated.create_once, self._memory.secret, usual)
        if self._repeated and request.id in self._repeated:
            self._repeated.remove(request.id)
            if request.op in (Op.SETLK, Op.SETLKW):
                return partial(self._lock_again, usual)
            if request.op in (Op.UNLINK, Op.RENAME, Op.RENAME2):
                return partial(self._move_again, usual)
            return usual if self._is_append(request) else repeated.handler(self._tree, request, usual)
        return usual

    def unkeepable_paths(self) -> list[str]:
        """Return the files that programs cannot go on using if this process ends."""
        return sorted(self._name_of(node) for node, draft in self._files.held_here().items() if not draft.can_be_kept)

    def keep_drafts(self) -> list[str]:
        """Prepare for the end of this process; return the files that would be lost. No change may be running."""
        return sorted(self._name_of(node) for node, draft in self._files.held_here().items() if not draft.keep())

    # --- saving -----------------------------------------------------------------------------------------------------

    def save(self, request: Request, number: int, result: bytes) -> None:
        """Log what has changed, before a request gets this errno or result. Raises OSError."""
        op, unsaved = request.op, self._nodes.unsaved
        if op in _READING and not number:
            if unsaved:
                self._log(_Record())
            return
        if op in _OF_ATTRIBUTES and request.node_id in self._tree.copies.kept:
            unsaved.add(self._nodes[request.node_id])
        record = _Record()
        self._note_handles(record, request, number, result)
        if op not in _READING and op not in protocol.WITHOUT_REPLY:
            record.reply = Reply(request.id, number, result)
            record.restarts = self._files.restarts.reply_to(request.pid)
        elif not (unsaved or record.files):
            return
        self._log(record)

    def save_nodes(self) -> None:
        """Log the nodes that have changed, outside a reply of this process. Raises OSError."""
        self._log(_Record())

    def _log(self, record: _Record) -> None:
        unsaved = self._nodes.unsaved
        for node in unsaved:
            if node.id in self._nodes:
                record.nodes.append(self._saved(node))
            else:
                record.dropped_nodes.append(node.id)
                self._lost.discard(node.id)
        if self._locks.unsaved:
            record.locks, self._locks.unsaved = [*self._locks.unsaved.values()], {}
        if self._memory.needs_snapshot:
            self._save_all(record.reply)
        else:
            self._memory.append(self._encode(record))
            unsaved.clear()

    def _note_handles(self, record: _Record, request: Request, number: int, result: bytes) -> None:
        op, handle_id = request.op, _first_number(request.body)
        if op == Op.RELEASE:
            record.closed_file = handle_id
            self._open_files.pop(handle_id, None)
        elif op == Op.RELEASEDIR:
            record.closed_directory = handle_id
        elif op in protocol.LOCKING and handle_id in self._open_files:  # a failure may have cost it another lock
            held = next(
                (one for each in self._locks.of_handle(handle_id) if each.is_flock for one in each.ranges), None
            )
            self._open_files[handle_id].is_lock_exclusive = None if held is None else held.is_exclusive
            record.files.append(self._open_files[handle_id])
        elif number:
            file = self._open_files.get(handle_id) if op in _WRITING or op == Op.READ else None
            if file is not None and file.writes and not self._is_append(request):
                file.has_failed = True
                record.files.append(file)
        elif op in (Op.OPEN, Op.CREATE):
            handle_id, _, backing_id = protocol.OPEN_OUT.unpack(result[-protocol.OPEN_OUT.size :])
            node_id = request.node_id if op == Op.OPEN else _first_number(result)
            writes = op == Op.CREATE or is_writing(*WORD.unpack_from(request.body))
            file = _File(handle_id, node_id, self._files.user_of(handle_id).name, request.pid, writes)
            file.backing_id = backing_id
            file.opened_with = WORD.unpack_from(request.body)[0], request.uid, request.gid
            self._open_files[handle_id] = file
            record.files.append(file)
        elif op in (Op.OPENDIR, Op.READDIRPLUS):
            handle_id = _first_number(result) if op == Op.OPENDIR else handle_id
            if (listing := self._listings.open.get(handle_id)) is not None:
                record.directories.append(_saved_directory(handle_id, listing))

    def _save_all(self, reply: Reply | None) -> None:
        nodes = [self._saved(node) for node in self._nodes]
        directories = [_saved_directory(*each) for each in self._listings.open.items()]
        locks = [self._locks.saved(claim) for claim in self._locks.links]
        record = _Record(nodes, [*self._open_files.values()], directories, reply=reply, locks=locks)
        record.restarts = self._files.restarts.all()
        self._memory.restart_log(self._encode(record))
        self._nodes.unsaved.clear()

    def _saved(self, node: Node) -> _Node:
        place = 0 if node.last_parent is None else node.last_parent.id, node.has_name, node.name
        is_unstored, kept = node.is_dirty or node.id in self._lost, self._tree.copies.kept.get(node.id)
        copy, tail = (None, kept) if isinstance(kept, Log) else (kept, None)
        facts = *place, node.inode, node.lookups, node.is_deleted, is_unstored, node.attributes
        return _Node(node.id, *facts, copy, tail, node.parent is not None)

    def _is_append(self, request: Request) -> bool:
        """Return whether a request is a write to a log."""
        if request.op != Op.WRITE or len(request.body) < protocol.WRITE_IN.size or request.node_id not in self._nodes:
            return False
        *_, kind, flags = protocol.WRITE_IN.unpack_from(request.body)
        return not kind & protocol.WRITE_MAPPED and self._files.is_log(self._nodes[request.node_id], flags)

    # --- restoring --------------------------------------------------------------------------------------------------

    async def restore(self, taken: Iterable[Request], copies: Mapping[int, int]) -> Reply | None:
        """Continue where the last process ended; return its last reply.

        taken   the requests that it has not answered
        copies  the descriptors that the supervisor has kept, by number
        """
        nodes, files, directories, locks, reply = self._read_log()
        taken = [request for request in taken if reply is None or request.id != reply.request_id]
        self._repeated = {request.id for request in taken if request.op not in _READING}
        first_id = (self._tree.siblings.number << NUMBER_SHIFT) + self._memory.generation * IDS_PER_PROCESS
        for table in (self._nodes, self._files, self._listings, self._tree.copies):
            table.continue_ids(first_id)
        self._restore_nodes(nodes)
        users = await self._users({file.user for file in files} | {each.user for each in directories})
        files = [file for file in files if file.node_id in self._nodes]
        writers = {file.node_id: users.get(file.user) for file in files if file.writes}
        writes_under_way = (request for request in taken if request.op in _WRITING and not self._is_append(request))
        lost = {request.node_id for request in writes_under_way if request.node_id in self._nodes}
        lost |= {file.node_id for file in files if file.has_failed}
        lost -= {saved.id for saved in nodes if saved.log and saved.log.length}
        openers = {file.node_id: users.get(file.user) for file in files} | writers
        drafts = [
            self._restore_draft(saved, copy, copies[copy.number], user)
            for saved in nodes
            if (copy := saved.copy or saved.log)
            and copy.number in copies
            and saved.id not in lost
            and (user := openers.get(saved.id))
        ]
        await asyncio.gather(*drafts)
        kept = self._tree.copies.kept
        lost |= {saved.id for saved in nodes if saved.is_unstored} - kept.keys()
        lost |= {node_id for node_id in writers if self._has_no_content(self._nodes[node_id])} - kept.keys()
        clean_ups = BackgroundTasks()
        for node_id in lost:
            self._lose(self._nodes[node_id], writers.get(node_id) or self._tree.own, clean_ups)
        await clean_ups.wait(CLEAN_UP_TIMEOUT_S)
        clean_ups.cancel()
        for file in files:
            if self._tree.options.passthrough:
                self._passthrough.restore(file.id, self._nodes[file.node_id], file.backing_id)
            if file.user in users:
                self._open_files[file.id] = file
                with acting_as(users[file.user]):
                    writes = file.writes and file.node_id not in lost
                    node = self._nodes[file.node_id]
                    self._files.restore(file.id, node, file.pid, writes=writes)
                if self._tree.options.separates_users:
                    node.has_moved = True
                    how = file.opened_with or (os.O_RDWR if file.writes else os.O_RDONLY, None, None)
                    self._tree.openers.add(node, file.id, Opener(users[file.user], file.pid, *how))
                if file.is_lock_exclusive is not None:
                    name, whole = name_of(file.id, file.id), (Range(0, LAST_BYTE, file.is_lock_exclusive),)
                    locks.setdefault((name, True), SavedLock(file.id, True, name, file.id, file.pid, whole))
        self._locks.restore(each for each in locks.values() if each.ranges and each.handle_id in self._open_files)
        for directory in directories:
            if directory.user in users and directory.node_id in self._nodes:
                with acting_as(users[directory.user]):
                    listing = self._listings.open[directory.id] = Listing(self._tree, self._nodes[directory.node_id])
                listing.position = directory.first, directory.names
        self._save_all(reply)
        self._tree.copies.save = self.save_nodes
        for number in copies.keys() - {copy.number for copy in kept.values()}:
            self._tree.copies.send(number, None)
        self._files.resume_logs()
        return reply

    def _has_no_content(self, node: Node) -> bool:
        """Return whether a clean node cannot be written on. One that was only replaced can append, or get a lock."""
        is_discarded = node.attributes.file_id == NO_FILE_ID and not node.attributes.origin_id
        return node.is_deleted or is_discarded

    async def _restore_draft(self, saved: _Node, kept: Copy | Log, descriptor: int, user: ClusterUser) -> None:
        node = self._nodes[saved.id]
        node.is_dirty = saved.is_unstored
        try:
            with acting_as(user):
                await self._files.restore_draft(node, kept, descriptor)
        except (AlluxioError, OSError) as error:
            log.warning("%s cannot be continued: %s", self._name_of(node), error)
            node.is_dirty = False

    def _read_log(self) -> tuple[list[_Node], list[_File], list[_Directory], SavedLocks, Reply | None]:
        nodes: dict[int, _Node] = {}
        files: dict[int, _File] = {}
        directories: dict[int, _Directory] = {}
        locks: SavedLocks = {}
        reply = None
        for record in map(msgpack.Decoder(_Record).decode, self._memory.records()):
            nodes.update((node.id, node) for node in record.nodes)
            files.update((file.id, file) for file in record.files)
            directories.update((directory.id, directory) for directory in record.directories)
            locks.update(((lock.name, lock.is_flock), lock) for lock in record.locks)
            self._files.restarts.apply(record.restarts)
            for node_id in record.dropped_nodes:
                nodes.pop(node_id, None)
            files.pop(record.closed_file, None)
            directories.pop(record.closed_directory, None)
            reply = record.reply
        return [*nodes.values()], [*files.values()], [*directories.values()], locks, reply

    def _restore_nodes(self, saved_nodes: list[_Node]) -> None:
        nodes, options = self._nodes, self._tree.options
        cached = -math.inf, monotonic() + max(options.attr_timeout, options.entry_timeout)
        for saved in saved_nodes:
            # Its attributes count as expired.
            node = nodes.root if saved.id == ROOT_ID else nodes.restore(saved.id, saved.attributes, -math.inf)
            node.name, node.inode = saved.name, saved.inode
            node.lookups, node.is_deleted = saved.lookups, saved.is_deleted
            node.cached_name = node.cached_attributes = cached
        for saved in saved_nodes:
            if saved.last_parent_id in nodes:
                nodes[saved.id].last_parent = nodes[saved.last_parent_id]
                if saved.is_attached:
                    nodes.move(nodes[saved.id], nodes[saved.last_parent_id], saved.name)
                elif saved.has_path:
                    nodes[saved.id].parent = nodes[saved.last_parent_id]

    async def _users(self, names: set[str]) -> dict[str, ClusterUser]:
        """Return the users who have something open. The handles of one who cannot log in any more become invalid."""
        users = {}
        for name in names:
            try:
                own, others = self._tree.own, self._local_users
                users[name] = own if others is None or name == own.name else await others.named(name)
            except (AlluxioError, Refused) as error:
                log.error("The open files of %s cannot be continued: %s", name, error)
        return users

    def _lose(self, node: Node, writer: ClusterUser, clean_ups: BackgroundTasks) -> None:
        """Give up the changes of a file, and begin to delete it if it was being created."""
        path, file_id = self._nodes.find_path(node), node.attributes.file_id
        self._lost.add(node.id)
        self._nodes.detach(node)
        node.attributes.file_id, node.attributes.origin_id = NO_FILE_ID, 0
        if path is None:
            return
        log.error("The changes of %s are discarded: the mount's process ended before they were stored.", path)
        if node.attributes.is_complete:  # else another client is creating it
            clean_ups.start(_delete_incomplete(writer, path, file_id), f"deletion of {path}")

    async def _lock_again(self, usual: Handler, request: Request) -> bytes:
        """Repeat a lock. The last process may have saved its grant or its new version, and not done the rest."""
        try:
            return await self._lock_and_catch_up(usual, request)
        except asyncio.CancelledError:
            if not self._locks.is_granted(LockCall.of(request)):
                raise
            return await self._lock_and_catch_up(usual, request)

    async def _lock_and_catch_up(self, usual: Handler, request: Request) -> bytes:
        self._tree.outdated_s = monotonic()
        self._tree.renew_pages(node := self._nodes[request.node_id])
        await self._tree.settle_pages(node)
        result, handle_id = await usual(request), _first_number(request.body)
        if any(claim.path for claim in self._locks.of_handle(handle_id)):
            await self._files.catch_up(handle_id)
        return result

    async def _move_again(self, usual: Handler, request: Request) -> bytes:
        """Repeat a rename or deletion. Its locks have to follow also if the last process has made it."""
        result = await repeated.handler(self._tree, request, usual)(request)
        await self._locks.follow_names()
        return result

    def _needs_changes(self, request: Request) -> bool:
        """Return whether a request adds to the changes of its file, or stores them."""
        return request.op in _NEEDING_CHANGES or (is_unlock(request) and not self._tree.options.local_locks)

    async def _refuse_lost(self, usual: Handler, request: Request) -> bytes:
        file = self._open_files.get(_first_number(request.body))
        if file is not None and (request.op == Op.FLUSH or is_unlock(request)):  # their locks end all the same
            result = await usual(request)
            if not file.writes:
                return result
        raise Refused(errno.EIO, _LOST)

    def _name_of(self, node: Node) -> str:
        return self._nodes.find_path(node) or f"{node.name} (deleted or replaced)"


async def _delete_incomplete(user: ClusterUser, path: str, file_id: int) -> None:
    try:
        status = await user.fs.get_status(path)
        if status.file_id == file_id and not status.is_completed:
            await user.fs.delete(path, file_id=file_id)
    except AlluxioError as error:
        log.info("%s is left as it is: %s", path, error)


def _saved_directory(listing_id: int, listing: Listing) -> _Directory:
    return _Directory(listing_id, listing.node.id, listing.user.name, *listing.position)


def _first_number(data: bytes) -> int:
    """Return the handle or node id with which arguments or a result begin; 0 if they are too short."""
    return int(NUMBER.unpack_from(data)[0]) if len(data) >= NUMBER.size else 0
