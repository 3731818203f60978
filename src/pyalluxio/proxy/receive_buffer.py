"""Keeps the kernels from taking megabytes of a body that leaves slowly for its bucket.

A client sees progress only while it writes to its socket. After its last write it waits in silence, until all that the
buffers of both sockets hold has reached the bucket. Linux gives them several megabytes each, and sizes the sender's by
the packets and the window that the receiver allows. So the proxy allows small ones.
"""

from __future__ import annotations

import asyncio
import mmap
import socket
import struct
import time
from contextlib import suppress
from functools import cache
from typing import Any

# Loopback has segments of 64 kB, for which a client's kernel holds up to 4 MB. Real networks have smaller ones anyway.
SEGMENT_BYTES_MAX = 15_000
SMALL_SEGMENTS_S = 15.0
NARROW_BYTES = 64 << 10  # Linux doubles it, which gives the size of a new socket's buffer
# A narrow buffer carries 32 MB/s over this round trip. It would hold back a client that is farther away.
ROUND_TRIP_US_MAX = 2_000
_SO_BUF_LOCK = 72  # from Linux 5.14 on; only this lets the kernel size a buffer again
_TCP_INFO = struct.Struct("=148xI")  # tcpi_min_rtt


class SmallSegments:
    """Gives new connections small segments while slow uploads are likely. They would make every hit cost more.

    Forks share it, like the port: the next part of an upload may arrive at any of them.
    """

    def __init__(self, listening: socket.socket) -> None:
        self._listening = listening
        self._until_s = memoryview(mmap.mmap(-1, 8)).cast("d")
        self._end: asyncio.TimerHandle | None = None

    def renew(self) -> None:
        self._until_s[0] = time.monotonic() + SMALL_SEGMENTS_S
        self._limit(SEGMENT_BYTES_MAX)
        if self._end is None:
            self.lift_when_due()

    def lift_when_due(self) -> None:
        """End the limit when no process has renewed it for a while. A new process does that for a crashed one."""
        if (left_s := self._until_s[0] - time.monotonic()) > 0:
            self._end = asyncio.get_running_loop().call_later(left_s, self.lift_when_due)
        else:
            self._end = None
            self._limit(0)

    def _limit(self, segment_bytes: int) -> None:
        with suppress(OSError):
            self._listening.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, segment_bytes)


@cache
def _can_widen() -> bool:
    try:
        with socket.socket() as probe:
            probe.getsockopt(socket.SOL_SOCKET, _SO_BUF_LOCK)
    except OSError:
        return False
    return True


class ReceiveBuffer:
    """That of one connection. It is either narrow, or grows as the kernel sees fit.

    It begins narrow: the first read would let it grow, and to shrink it drops packets, which stalls them for 200 ms.
    """

    def __init__(self, connection: Any, segments: SmallSegments | None = None) -> None:
        self.is_narrow = False
        self._connection = connection
        self._segments = segments
        self._set_narrow()

    @property
    def is_client_near(self) -> bool:
        with suppress(OSError, ValueError, struct.error):
            if self._connection is not None:
                info = self._connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, _TCP_INFO.size)
                return bool(_TCP_INFO.unpack(info)[0] <= ROUND_TRIP_US_MAX)
        return False

    def expect_uploads(self) -> None:
        """Prepare for the further connections that a client opens for parts and repetitions."""
        if self._segments is not None:
            self._segments.renew()

    def narrow(self) -> None:
        self.expect_uploads()
        if not self.is_narrow and self.is_client_near:
            self._set_narrow()

    def _set_narrow(self) -> None:
        if self._connection is not None and _can_widen():
            with suppress(OSError, ValueError):
                self._connection.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, NARROW_BYTES)
                self.is_narrow = True

    def widen(self) -> None:
        if self.is_narrow and self._connection is not None:
            self.is_narrow = False
            with suppress(OSError, ValueError):
                self._connection.setsockopt(socket.SOL_SOCKET, _SO_BUF_LOCK, 0)

    def close(self) -> None:
        """Forget the socket, whose descriptor may be reused from now on."""
        self._connection = None
