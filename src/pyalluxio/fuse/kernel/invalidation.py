"""Makes the kernel drop the attributes and cached pages of a file, or a name.

The kernel waits for pages that are being read, and no signal ends that wait. A mount's process that was killed in it
could neither answer the read nor exit, so its supervisor would never replace it. Therefore a small child process sends
these notifications. It is started for the first one, and ends with its parent. For a name, the kernel waits in the same
way for the requests in its directory.
"""

from __future__ import annotations

import asyncio
import logging
import socket
import subprocess
import sys

from pyalluxio.fuse.kernel import protocol

log = logging.getLogger(__name__)

TIMEOUT_S = 10.0
# Each message comes with a socket for its answer, and gets a thread, so that one slow file delays no other.
_CHILD = """
import _thread, os, socket

def notify(message, answer):
    try:
        try:
            os.write(1, message)
        except FileNotFoundError:  # the kernel has forgotten the file
            pass
        os.write(answer, b"1")
    finally:
        os.close(answer)

parent = socket.socket(fileno=0)
while (received := socket.recv_fds(parent, 8192, 1))[0]:
    _thread.start_new_thread(notify, (received[0], *received[1]))
"""


class Invalidation:
    """Notifies the kernel through the descriptor of one mount's device."""

    _channel: socket.socket

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._child: subprocess.Popen[bytes] | None = None

    async def drop_pages(self, node_id: int, offset: int) -> bool:
        """Drop a node's attributes, and its pages from the one with this offset on; return whether that is done."""
        return await self._notify(protocol.NOTIFY_INVAL_INODE, protocol.INVAL_INODE_OUT.pack(node_id, offset, 0))

    async def drop_name(self, parent_id: int, name: bytes) -> bool:
        """Have a name looked up again at its next use; return whether that is done."""
        fields = protocol.INVAL_ENTRY_OUT.pack(parent_id, len(name), protocol.EXPIRE_ONLY)
        return await self._notify(protocol.NOTIFY_INVAL_ENTRY, fields + name + b"\0")

    async def _notify(self, kind: int, body: bytes) -> bool:
        header = protocol.OUT_HEADER.pack(protocol.OUT_HEADER.size + len(body), kind, 0)
        try:
            if self._child is None or self._child.poll() is not None:
                self._start()
            answer, theirs = socket.socketpair()
            with answer:
                with theirs:
                    socket.send_fds(self._channel, [header + body], [theirs.fileno()])
                answer.setblocking(False)
                async with asyncio.timeout(TIMEOUT_S):
                    return bool(await asyncio.get_running_loop().sock_recv(answer, 1))
        except OSError as error:
            log.warning("The kernel has not dropped the outdated pages or name of a file: %r", error)
            return False

    def close(self) -> None:
        """Let the child end, which closes its copy of the device."""
        if self._child is not None:
            self._channel.close()

    def _start(self) -> None:
        self.close()
        self._channel, theirs = socket.socketpair(type=socket.SOCK_SEQPACKET)
        self._channel.setblocking(False)
        with theirs:
            self._child = subprocess.Popen(
                [sys.executable, "-I", "-S", "-c", _CHILD],
                stdin=theirs.fileno(),
                stdout=self._descriptor,
                stderr=subprocess.DEVNULL,
            )
