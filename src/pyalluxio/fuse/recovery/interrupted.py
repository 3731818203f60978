"""Changes of names whose callers got EINTR while the cluster did not answer.

A rename that was sent to the master cannot be taken back, but its caller cannot die until the mount has answered. So
the mount answers EINTR, and the change goes on. If the signal was harmless, the program repeats its call, and must not
find its own work in the way: "no such file" for a rename, or "file exists" for an exclusive create. Therefore:

- The same request, if it comes again, gets the result of the first one.
- Until then, lookups show the names as they were before, since the kernel checks them before it repeats the request.
- Other requests that use these names or their nodes wait. They may rest on such an outdated lookup, so if the change
  succeeds and is not repeated, they fail with ESTALE, on which the kernel looks their paths up again.

A change that is not repeated soon after its end stays in effect. Only a file that was created for writing is deleted
again, because no program will ever write it.
"""

from __future__ import annotations

import asyncio
import struct
from dataclasses import dataclass, field
from functools import partial

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.shielding import shield
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import protocol
from pyalluxio.fuse.kernel.connection import Answering, Handler
from pyalluxio.fuse.kernel.protocol import NUMBER, Op, Request, Stat
from pyalluxio.fuse.kernel.refusals import Refused, stale
from pyalluxio.fuse.ops.files import Files

# The repetition may itself have waited for the cluster, to look up the directories of its path.
REPEATED_WITHIN_S = 5.0

# Where the name begins in the arguments of each request.
_NAME_OFFSETS: dict[int, int] = {
    **dict.fromkeys((Op.LOOKUP, Op.SYMLINK, Op.UNLINK, Op.RMDIR, Op.REMOVEXATTR), 0),
    Op.CREATE: protocol.CREATE_IN.size,
    Op.MKDIR: protocol.MKDIR_IN.size,
    Op.MKNOD: protocol.MKNOD_IN.size,
    Op.LINK: NUMBER.size,
    Op.RENAME: NUMBER.size,
    Op.RENAME2: protocol.RENAME2_IN.size,
    Op.SETXATTR: protocol.SETXATTR_IN.size,
}
_CREATING = frozenset({Op.CREATE, Op.MKDIR, Op.MKNOD, Op.SYMLINK, Op.LINK})
_RENAMING = frozenset({Op.RENAME, Op.RENAME2})
_OF_XATTR = frozenset({Op.SETXATTR, Op.REMOVEXATTR})
# These may have reached their node by a path. Requests for open files do not depend on names.
_BY_PATH = frozenset({*_NAME_OFFSETS, Op.OPEN, Op.OPENDIR, Op.SETATTR})

# The id of a directory and a name in it; or that of any node and "/" with the name of an extended attribute.
Name = tuple[int, bytes]


@dataclass(eq=False)
class _Change:
    """One interrupted request.

    before      the node id and attributes that each name had; None if it did not exist
    is_expired  a repetition comes too late
    settled     becomes whether lookups have shown names that are gone for good
    """

    request: Request
    answering: Answering
    names: list[Name]
    before: dict[Name, tuple[int, Stat] | None] = field(default_factory=dict)
    is_expired: bool = False
    settled: asyncio.Future[bool] = field(default_factory=asyncio.Future)

    @property
    def node_ids(self) -> list[int]:
        return [entry[0] for entry in self.before.values() if entry is not None]

    def is_repeated_by(self, request: Request) -> bool:
        first = self.request
        return not self.is_expired and request._replace(id=first.id, pid=first.pid) == first


class InterruptedChanges:
    """The interrupted changes of one mount. There is at most one for each thread that got a signal while it waited."""

    def __init__(self, tree: Tree, files: Files) -> None:
        self._tree = tree
        self._files = files
        self._watchers = BackgroundTasks()
        self.pending: list[_Change] = []

    def add(self, request: Request, answering: Answering, *, may_be_repeated: bool) -> None:
        """Take over a running request whose caller gets EINTR."""
        change = _Change(request, answering, _names_in(request))
        for name in () if request.op in _OF_XATTR else change.names:
            directory_id, text = name
            node = self._tree.nodes[directory_id].children.get(text.decode(errors="replace"))
            is_source = name == change.names[0]
            if request.op in _CREATING or (node is None and not is_source):
                change.before[name] = None
            elif node is not None:
                node.lookups += 1  # the kernel may forget it before it repeats the request
                change.before[name] = node.id, self._tree.stat(node)
        self.pending.append(change)
        self._watchers.start(self._watch(change, REPEATED_WITHIN_S if may_be_repeated else 0), "interrupted change")

    def close(self) -> None:
        """Stop waiting for repetitions, since the mount ends."""
        self._watchers.cancel()

    def handler(self, request: Request, usual: Handler) -> Handler:
        """Return what answers a request while changes are pending: its usual handler, if none of them concerns it."""
        if request.op not in _BY_PATH:
            return usual
        try:
            names = _names_in(request)
        except struct.error:
            return usual  # it refuses the request
        for change in self.pending:
            if change.is_repeated_by(request):
                self._settle(change, is_outdated=False)
                return partial(_result_of, change.answering)
        for change in self.pending:
            if request.op == Op.LOOKUP and names[0] in change.before:
                return partial(_reply, self._entry_before(change.before[names[0]]))
            if request.node_id in change.node_ids or any(name in change.names for name in names):
                return partial(_after, change, usual)
        return usual

    def _entry_before(self, before: tuple[int, Stat] | None) -> bytes:
        """Return the reply to a lookup, which the kernel may not cache."""
        if before is None:
            return protocol.missing_entry(0)
        self._tree.nodes[before[0]].lookups += 1
        return protocol.entry(*before, 0, 0)

    async def _watch(self, change: _Change, within_s: float) -> None:
        """Wait for the end of a change and for its repetition. If none comes, release what the kernel never got."""
        number, reply = await shield(change.answering)
        if not number:  # after a failure, the repetition is simply another attempt
            await asyncio.wait([change.settled], timeout=within_s)
        if change.settled.done():
            return
        change.is_expired = True
        try:
            if not number and change.request.op == Op.CREATE:
                await self._files.discard_created(*protocol.OPEN_OUT.unpack_from(reply, len(protocol.NO_ENTRY))[:1])
        finally:
            if not number and change.request.op in _CREATING:
                self._tree.nodes.forget(NUMBER.unpack_from(reply)[0], 1)
            self._settle(change, is_outdated=not number and bool(change.before))

    def _settle(self, change: _Change, *, is_outdated: bool) -> None:
        self.pending.remove(change)
        for node_id in change.node_ids:
            self._tree.nodes.forget(node_id, 1)
        change.settled.set_result(is_outdated)


def _names_in(request: Request) -> list[Name]:
    """Return the names that a request looks up or changes. Raises struct.error."""
    if request.op not in _NAME_OFFSETS:
        return []
    texts = request.body[_NAME_OFFSETS[request.op] :]
    if request.op in _RENAMING:
        old, new = protocol.names(texts, 2)
        return [(request.node_id, old), (NUMBER.unpack_from(request.body)[0], new)]
    name = texts.partition(b"\0")[0]
    return [(request.node_id, b"/" + name if request.op in _OF_XATTR else name)]


async def _reply(reply: bytes, _: Request) -> bytes:
    return reply


async def _result_of(answering: Answering, _: Request) -> bytes:
    number, reply = await shield(answering)
    if number:
        raise Refused(number)
    return reply


async def _after(change: _Change, usual: Handler, request: Request) -> bytes:
    if await shield(change.settled):
        raise stale()
    return await usual(request)
