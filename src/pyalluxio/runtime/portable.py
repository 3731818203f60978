"""What the client needs of the operating system, in forms that also work on macOS and Windows.

Servers run on Linux only, and use its calls directly or through `system_calls.py`.
"""

from __future__ import annotations

import os
import socket
import struct
import sys
import threading
from collections.abc import Callable
from contextlib import suppress

IS_LINUX = sys.platform == "linux"
IS_WINDOWS = sys.platform == "win32"


def at_fork(**hooks: Callable[[], object]) -> None:
    """Register the hooks of `os.register_at_fork`, if this system has forks."""
    if sys.platform != "win32":
        os.register_at_fork(**hooks)


def reset_on_close(connection: socket.socket) -> None:
    """Let a close of the socket, also by the death of the process, discard what the kernel has not delivered yet."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("HH" if IS_WINDOWS else "ii", 1, 0))


# A second thread, or a fork, would take the mask that `umask` sets for a moment as the real one.
_umask_lock = threading.Lock()
at_fork(before=_umask_lock.acquire, after_in_parent=_umask_lock.release, after_in_child=_umask_lock.release)


def umask() -> int:
    """Return the umask of this process."""
    if IS_LINUX:  # Setting it, the only other way to learn it, affects the files of other threads meanwhile.
        with suppress(OSError, ValueError), open("/proc/self/status", "rb", buffering=0) as status:  # noqa: PTH123
            return int(status.read(512).partition(b"\nUmask:")[2].partition(b"\n")[0], 8)
    with _umask_lock:
        mask = os.umask(0o077)
        os.umask(mask)
        return mask


def cpu_count() -> int:
    """Return the number of processors that this process may run on."""
    if sys.platform == "linux":
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1
