"""What a mount sends to the kernel: replies, and notifications that make it drop attributes, pages or names.

The kernel waits for pages that are being read, and no signal ends that wait. A mount's process that was killed in it
could neither answer the read nor exit, so its supervisor would never replace it. Therefore a small child process sends
these notifications. It is started for the first one, and ends with its parent. For a name, the kernel waits in the same
way for the requests in its directory.
"""

from __future__ import annotations

import asyncio
import errno
import logging
import os
import socket
import struct
import subprocess
import sys
from collections.abc import Sequence

from pyalluxio.fuse.kernel import protocol
from pyalluxio.fuse.kernel.protocol import OUT_HEADER
from pyalluxio.fuse.kernel.shared_memory import SharedMemory

log = logging.getLogger(__name__)

TIMEOUT_S = 10.0
NAMES_AT_ONCE = 60  # the longest ones fill the 64 kB that the child receives
# Each batch comes with a socket for its answer, and gets a thread, so that one slow file delays no other.
_CHILD = """
import _thread, os, socket, sys

def notify(batch, answer):
    try:
        while length := int.from_bytes(batch[:4], sys.byteorder):
            try:
                os.write(1, batch[:length])
            except FileNotFoundError:  # the kernel has forgotten the file
                pass
            batch = batch[length:]
        os.write(answer, b"1")
    finally:
        os.close(answer)

parent = socket.socket(fileno=0)
while (received := socket.recv_fds(parent, 65536, 1))[0]:
    _thread.start_new_thread(notify, (received[0], *received[1]))
"""


class KernelChannel:
    """Writes to the device of one mount, and owns its `descriptor`, which is -1 after `close`."""

    _to_child: socket.socket

    def __init__(self, descriptor: int, memory: SharedMemory) -> None:
        self.descriptor = descriptor
        self._memory = memory
        self._child: subprocess.Popen[bytes] | None = None

    def write_reply(self, request_id: int, result: bytes | memoryview, error: int = 0) -> None:
        """Hand a reply to the kernel, in any thread. It ignores one for a request that has been answered."""
        try:
            os.writev(self.descriptor, (OUT_HEADER.pack(OUT_HEADER.size + len(result), error, request_id), result))
        except OSError as failure:
            if failure.errno not in (errno.ENOENT, errno.ENODEV) and self.descriptor >= 0:  # unmounted meanwhile
                log.error("The kernel refused a reply of %d bytes: %s", len(result), failure)

    def prune(self, node_ids: Sequence[int]) -> None:
        """Ask the kernel to forget those of the nodes that are not in use; older kernels wait for memory pressure."""
        if self._memory.kernel_minor >= protocol.MINOR_WITH_PRUNE:
            ids = struct.pack(f"={len(node_ids)}Q", *node_ids)
            self.write_reply(0, protocol.PRUNE_OUT.pack(len(node_ids)) + ids, protocol.NOTIFY_PRUNE)

    def expire(self, node_id: int) -> None:
        """Make the kernel drop the attributes of a node. Unlike dropping pages, that never waits."""
        self.write_reply(0, protocol.INVAL_INODE_OUT.pack(node_id, -1, 0), protocol.NOTIFY_INVAL_INODE)

    def can_expire_names(self) -> bool:
        """Return whether `drop_names` can leave a name in place until it is looked up again."""
        return self._memory.kernel_minor >= protocol.MINOR_WITH_EXPIRE_ONLY

    async def drop_pages(self, node_id: int, offset: int) -> bool:
        """Drop a node's attributes, and its pages from the one with this offset on; return whether that is done."""
        return await self._notify(protocol.NOTIFY_INVAL_INODE, protocol.INVAL_INODE_OUT.pack(node_id, offset, 0))

    async def store(self, node_id: int, offset: int, data: bytes) -> bool:
        """Put a few bytes into the page cache, which makes the file at least that long; return whether that is done."""
        return await self._notify(protocol.NOTIFY_STORE, protocol.STORE_OUT.pack(node_id, offset, len(data)) + data)

    async def drop_names(self, names: Sequence[tuple[int, bytes]], removes: bool) -> bool:
        """Have names, each with the node id of its directory, looked up again; return whether that is done.

        removes  they count as deleted, and no reply that is under way can renew them
        """
        flags = 0 if removes else protocol.EXPIRE_ONLY
        for start in range(0, len(names), NAMES_AT_ONCE):
            bodies = (
                protocol.INVAL_ENTRY_OUT.pack(parent_id, len(name), flags) + name + b"\0"
                for parent_id, name in names[start : start + NAMES_AT_ONCE]
            )
            if not await self._notify(protocol.NOTIFY_INVAL_ENTRY, *bodies):
                return False
        return True

    async def _notify(self, kind: int, *bodies: bytes) -> bool:
        if self.descriptor < 0:
            return False
        batch = [OUT_HEADER.pack(OUT_HEADER.size + len(body), kind, 0) + body for body in bodies]
        try:
            if self._child is None or self._child.poll() is not None:
                self._start()
            answer, theirs = socket.socketpair()
            with answer:
                with theirs:
                    socket.send_fds(self._to_child, batch, [theirs.fileno()])
                answer.setblocking(False)
                async with asyncio.timeout(TIMEOUT_S):
                    return bool(await asyncio.get_running_loop().sock_recv(answer, 1))
        except OSError as error:
            log.warning("The kernel has not dropped the outdated pages or name of a file: %r", error)
            return False

    def close(self) -> None:
        """Disconnect; programs with open files get ENOTCONN."""
        descriptor, self.descriptor = self.descriptor, -1
        os.close(descriptor)
        self._end_child()

    def _end_child(self) -> None:
        """Let the child end, which closes its copy of the device."""
        if self._child is not None:
            self._to_child.close()

    def _start(self) -> None:
        self._end_child()
        self._to_child, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._to_child.setblocking(False)
        with theirs:
            self._child = subprocess.Popen(
                [sys.executable, "-I", "-S", "-c", _CHILD],
                stdin=theirs.fileno(),
                stdout=self.descriptor,
                stderr=subprocess.DEVNULL,
            )
