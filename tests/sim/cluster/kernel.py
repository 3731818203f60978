"""A host with a mount: the product's `Requests`, with models of the kernel and of the supervisor around them.

As in Linux, the kernel keeps a size and the read bytes for each node, appends at that size, and repeats an open once
after ESTALE. It keeps no names. When the mount's process is killed, the next one gets the unanswered requests.
"""

from __future__ import annotations

import asyncio
import errno
import fcntl
import itertools
import os
import struct
from collections import defaultdict
from dataclasses import dataclass
from typing import TYPE_CHECKING

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.errors import AlluxioError
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import protocol, shared_memory
from pyalluxio.fuse.kernel.connection import SENT
from pyalluxio.fuse.kernel.options import MountOptions
from pyalluxio.fuse.kernel.protocol import NUMBER, ROOT_ID, WORD, Op, Request
from pyalluxio.fuse.kernel.refusals import errno_of
from pyalluxio.fuse.requests import Requests
from tests.sim.cluster.process import Process
from tests.sim.cluster.servers import configuration

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

FOLDER = "/mounted"
_ENTRY = struct.Struct("=Q40xQ")  # node id, size
_ATTRIBUTES = struct.Struct("=24xQ")  # size


@dataclass
class _Inode:
    size: int = 0
    pages: bytes | None = None

    def set_size(self, size: int) -> None:
        if size != self.size:
            self.size, self.pages = size, None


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
        self._waiting: dict[int, tuple[Request, asyncio.Future[bytes]]] = {}
        self._taken: dict[int, Request] = {}
        self._requests: Requests | None = None

    def start(self) -> None:
        """Start the first process, or the next one."""
        self._requests, self.process = None, Process(self._cluster, self.name, self.name)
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
        tree = Tree(fs, root, MountOptions(attr_timeout=0.1, entry_timeout=0))
        tree.copies.send, tree.drop_pages = self._keep, self._drop_pages
        memory = shared_memory.SharedMemory(self._memory)
        memory.secret = self._cluster.chance(f"secret of {self.name}").getrandbits(63)
        fs.context.session.continue_as(memory.secret, self.name)
        requests = Requests(tree, memory)
        requests.cached_reads.send = lambda request_id, data: self._reply(request_id, 0, bytes(data))
        await requests.continuation.restore(list(self._taken.values()), dict(self._copies))
        self._requests = requests
        for request, _ in list(self._waiting.values()):
            self._deliver(request)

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

    async def call(self, op: Op, node_id: int, pid: int, body: bytes) -> bytes:
        """Make a request, and return its result. Raises OSError."""
        await asyncio.sleep(0.0002)
        request = Request(op, next(self._ids), node_id, os.geteuid(), os.getegid(), pid, body)
        _, reply = self._waiting[request.id] = request, self._cluster.loop.create_future()
        self._deliver(request)
        return await reply

    def _deliver(self, request: Request) -> None:
        if self._requests is not None and self.process.is_alive:
            self._taken[request.id] = request
            self.process.spawn(self._cluster._guard(self._serve(self._requests, request), self.name))

    async def _serve(self, requests: Requests, request: Request) -> None:
        handler, number, result = requests.handler(request), 0, b""
        assert handler is not None
        try:
            result = await handler(request)
        except (AlluxioError, OSError) as error:
            number = errno_of(error)
            self._cluster.trace(self.name, f"{Op(request.op).name} of thread {request.pid} fails", str(error))
        if result is not SENT:
            requests.save(request, number, result)
            self._reply(request.id, number, bytes(result))

    def _reply(self, request_id: int, number: int, result: bytes) -> None:
        del self._taken[request_id]
        if not (reply := self._waiting.pop(request_id)[1]).done():
            reply.set_exception(OSError(number, os.strerror(number))) if number else reply.set_result(result)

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
            if self.flags & os.O_ACCMODE:
                await self._call(Op.FLUSH, NUMBER.pack(self.handle_id) + bytes(16))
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

    async def lock(self, kind: int = fcntl.F_WRLCK, *, waits: bool = True, is_flock: bool = True) -> None:
        """Lock or unlock the whole file."""
        owner, flags = (self.handle_id, protocol.LOCK_FLOCK) if is_flock else (self.pid, 0)
        body = protocol.LOCK_IN.pack(self.handle_id, owner, 0, 2**63 - 1, kind, self.pid, flags)
        await self._call(Op.SETLKW if waits else Op.SETLK, body)

    async def release(self) -> None:
        """Send what follows the last close, in the background."""
        await self._call(Op.RELEASE, NUMBER.pack(self.handle_id) + bytes(16))

    async def _call(self, op: Op, body: bytes) -> bytes:
        return await self.mount.call(op, self.node_id, self.pid, body)
