"""A host with a mount: the product's `Connection` and `Requests`, between models of the kernel and the supervisor.

As in Linux, the kernel keeps a size and the read bytes for each node, appends at that size, and repeats an open once
after ESTALE. It keeps no names. When the mount's process is killed, the next one gets the unanswered requests.
"""

from __future__ import annotations

import asyncio
import errno
import fcntl
import itertools
import os
import select
import struct
from collections import defaultdict, deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from types import SimpleNamespace
from typing import TYPE_CHECKING

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.errors import AlluxioError
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import channel, connection, protocol, shared_memory
from pyalluxio.fuse.kernel.connection import Connection
from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.fuse.kernel.protocol import IN_HEADER, NUMBER, OUT_HEADER, ROOT_ID, WORD, Op
from pyalluxio.fuse.requests import Requests
from tests.sim.cluster import system
from tests.sim.cluster.process import Process, current
from tests.sim.cluster.servers import configuration
from tests.support.unmounted import CachelessKernel

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

FOLDER = "/mounted"
_ENTRY = struct.Struct("=Q40xQ")  # node id, size
_ATTRIBUTES = struct.Struct("=24xQ")  # size
WHOLE = (0, 2**63 - 1)


@dataclass
class _Inode:
    size: int = 0
    pages: bytes | None = None

    def set_size(self, size: int) -> None:
        if size != self.size:
            self.size, self.pages = size, None


def device(cluster: Cluster, mounts: Callable[[], list[Mount]]) -> list[system.Change]:
    """Return the changes that give each mount's process its /dev/fuse."""

    def own() -> Mount:
        return next(mount for mount in mounts() if mount.name == current().name)

    calls = system.StandIn(
        os,
        set_blocking=lambda *_: None,
        readv=lambda _, buffers: own().read_request(*buffers),
        writev=lambda _, parts: own().take_reply(parts),
        _exit=lambda _: None,  # the error that is logged before fails the run
    )
    poll = SimpleNamespace(register=lambda *_: None, poll=lambda _: bool(own().unread))
    return [
        (channel, "os", calls),
        (connection, "os", calls),
        (connection, "select", system.StandIn(select, poll=lambda: poll)),
        (cluster.sockets, "watch_other", lambda reader: own().watch(reader)),
    ]


class Mount:
    """One mount of `FOLDER`, through all its processes."""

    def __init__(self, cluster: Cluster, name: str, write_type: str) -> None:
        self.name = name
        self.process: Process
        self.inodes: defaultdict[int, _Inode] = defaultdict(_Inode)
        self._cluster = cluster
        self._properties = {"alluxio.user.file.writetype.default": write_type}
        self._memory = shared_memory.create()
        self._copies: dict[int, int] = {}
        self._ids = itertools.count(1)
        self.unread: deque[bytes] = deque()
        self._waiting: dict[int, asyncio.Future[bytes]] = {}
        self._reader: Callable[[], None] | None = None

    def start(self) -> None:
        """Start the first process, or the next one."""
        self._reader, self.process = None, Process(self._cluster, self.name, self.name)
        self.process.spawn(self._cluster._guard(self._continue(), self.name))

    def free(self) -> None:
        for descriptor in (*self._memory, *self._copies.values()):
            os.close(descriptor)

    async def _continue(self) -> None:
        conf = configuration(self._cluster, "client", self.name, self._properties)
        fs, root = await AsyncFileSystem.connect(configuration=conf, cluster_defaults=False), None
        while root is None:
            try:
                root = await fs.get_status(FOLDER)
            except AlluxioError:
                await asyncio.sleep(0.1)
        kernel = CachelessKernel(0)
        kernel.drop_pages = self._drop_pages
        tree = Tree(fs, root, MountOptions(attr_timeout=0.1, entry_timeout=0), kernel, self._keep)
        memory = shared_memory.SharedMemory(self._memory)
        memory.secret = self._cluster.chance(f"secret of {self.name}").getrandbits(63)
        fs.context.session.continue_as(memory.secret, self.name)
        requests = Requests(tree, memory)
        taken = memory.take_over()
        last_reply = await requests.continuation.restore((each.request for each in taken), dict(self._copies))
        Connection(kernel, requests, memory, 0).take_over(taken, last_reply)

    def _keep(self, number: int, descriptor: int | None) -> bool:
        if descriptor is None:
            os.close(self._copies.pop(number))
        else:
            self._copies[number] = os.dup(descriptor)
        return True

    async def _drop_pages(self, node_id: int, offset: int) -> bool:
        await asyncio.sleep(self.process.thread_delay_s())
        if offset >= 0:
            self.inodes[node_id].pages = None
        return True

    async def call(self, op: Op, node_id: int, pid: int, body: bytes, signal_s: float | None = None) -> bytes:
        """Make a request, and return its result. Its caller gets a harmless signal after `signal_s`. Raises OSError."""
        await asyncio.sleep(0.0002)
        request_id = self._queue(op, node_id, pid, body)
        reply = self._waiting[request_id] = self._cluster.loop.create_future()
        if signal_s is not None:
            self._cluster.after(signal_s, self._interrupt, request_id)
        return await reply

    def _interrupt(self, request_id: int) -> None:
        if request_id in self._waiting:
            self._queue(Op.INTERRUPT, 0, 0, NUMBER.pack(request_id))

    def _queue(self, op: Op, node_id: int, pid: int, body: bytes) -> int:
        request_id, length = next(self._ids), IN_HEADER.size + len(body)
        self.unread.append(IN_HEADER.pack(length, op, request_id, node_id, os.geteuid(), os.getegid(), pid) + body)
        if self._reader is not None:
            self.process.later(0, self._reader)
        return request_id

    def watch(self, reader: Callable[[], None]) -> None:
        self._reader = reader
        for _ in self.unread:
            self.process.later(0, reader)

    def read_request(self, buffer: memoryview) -> int:
        if not self.unread:
            raise BlockingIOError
        request = self.unread.popleft()
        buffer[: len(request)] = request
        return len(request)

    def take_reply(self, parts: Sequence[bytes]) -> None:
        (_, error, request_id), result = OUT_HEADER.unpack(parts[0]), bytes(parts[1])
        if (reply := self._waiting.pop(request_id, None)) is not None and not reply.done():
            reply.set_exception(OSError(-error, os.strerror(-error))) if error else reply.set_result(result)

    async def unlink(self, name: str, pid: int) -> None:
        await self.call(Op.LOOKUP, ROOT_ID, pid, f"{name}\0".encode())
        await self.call(Op.UNLINK, ROOT_ID, pid, f"{name}\0".encode())

    async def rename(self, name: str, new: str, pid: int) -> None:
        for each in (name, new):
            await self.call(Op.LOOKUP, ROOT_ID, pid, f"{each}\0".encode())
        await self.call(Op.RENAME, ROOT_ID, pid, NUMBER.pack(ROOT_ID) + f"{name}\0{new}\0".encode())

    async def open(self, name: str, flags: int, pid: int) -> Descriptor:
        try:
            return await self._open(name.encode() + b"\0", flags, pid)
        except OSError as error:
            if error.errno != errno.ESTALE:
                raise
        return await self._open(name.encode() + b"\0", flags, pid)

    async def _open(self, name: bytes, flags: int, pid: int) -> Descriptor:
        parent_id, (*folders, name) = ROOT_ID, name.split(b"/")
        for folder in folders:
            parent_id, _ = _ENTRY.unpack_from(await self.call(Op.LOOKUP, parent_id, pid, folder + b"\0"))
        node_id, size = _ENTRY.unpack_from(await self.call(Op.LOOKUP, parent_id, pid, name))
        if node_id:
            self.inodes[node_id].set_size(size)
            reply = await self.call(Op.OPEN, node_id, pid, WORD.pack(flags & ~os.O_CREAT))
        elif flags & os.O_CREAT:
            reply = await self.call(Op.CREATE, parent_id, pid, protocol.CREATE_IN.pack(flags, 0o644, 0) + name)
            node_id, size = _ENTRY.unpack_from(reply)
            self.inodes[node_id].set_size(size)
        else:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT))
        if flags & os.O_TRUNC:
            self.inodes[node_id].set_size(0)
        handle_id, caching, _ = protocol.OPEN_OUT.unpack(reply[-protocol.OPEN_OUT.size :])
        return Descriptor(self, node_id, handle_id, flags, pid, bool(caching & protocol.DIRECT_IO))


@dataclass
class Descriptor:
    """An open file; as a context it is closed at the end."""

    mount: Mount
    node_id: int
    handle_id: int
    flags: int
    pid: int
    is_direct: bool

    async def __aenter__(self) -> Descriptor:
        return self

    async def __aexit__(self, *_: object) -> None:
        try:
            await self.flush(self.pid)
        finally:
            await asyncio.gather(self.release(), return_exceptions=True)

    async def read(self) -> bytes:
        """Return the whole file."""
        inode = self.mount.inodes[self.node_id]
        request = protocol.TRANSFER_IN.pack(self.handle_id, 0, 256 << 10)
        if self.is_direct:
            return await self._call(Op.READ, request)
        inode.set_size(*_ATTRIBUTES.unpack_from(await self._call(Op.GETATTR, bytes(16))))
        if inode.pages is None or len(inode.pages) < inode.size:
            inode.pages = await self._call(Op.READ, request) if inode.size else b""
        return inode.pages[: inode.size]

    async def write(self, data: bytes, offset: int = 0) -> None:
        inode = self.mount.inodes[self.node_id]
        offset = inode.size if self.flags & os.O_APPEND else offset
        await self._call(Op.WRITE, protocol.WRITE_IN.pack(self.handle_id, offset, len(data), 0, self.flags) + data)
        inode.size, inode.pages = max(inode.size, offset + len(data)), None

    async def sync(self) -> None:
        await self._call(Op.FSYNC, NUMBER.pack(self.handle_id) + bytes(8))

    async def lock(
        self,
        kind: int = fcntl.F_WRLCK,
        span: tuple[int, int] = WHOLE,
        *,
        waits: bool = True,
        is_flock: bool = True,
        signal_s: float | None = None,
    ) -> None:
        """Lock or unlock the bytes from the first to the last of `span`."""
        owner, flags = (self.handle_id, protocol.LOCK_FLOCK) if is_flock else (self.pid, 0)
        body = protocol.LOCK_IN.pack(self.handle_id, owner, *span, kind, self.pid, flags)
        await self.mount.call(Op.SETLKW if waits else Op.SETLK, self.node_id, self.pid, body, signal_s)

    async def is_free(self, kind: int, span: tuple[int, int]) -> bool:
        """Return what F_GETLK says."""
        reply = await self._call(Op.GETLK, protocol.LOCK_IN.pack(self.handle_id, self.pid, *span, kind, self.pid, 0))
        return protocol.LOCK_OUT.unpack(reply)[2] == fcntl.F_UNLCK

    async def flush(self, pid: int) -> None:
        """Close the copy that a process has of this descriptor."""
        if self.flags & os.O_ACCMODE:
            await self.mount.call(Op.FLUSH, self.node_id, pid, protocol.FLUSH_IN.pack(self.handle_id, pid))

    async def release(self) -> None:
        """Send what follows the last close, in the background."""
        await self._call(Op.RELEASE, NUMBER.pack(self.handle_id) + bytes(16))

    async def _call(self, op: Op, body: bytes) -> bytes:
        return await self.mount.call(op, self.node_id, self.pid, body)
