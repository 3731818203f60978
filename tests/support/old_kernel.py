"""Runs a command without some system calls, as on an older Linux or in a sandbox; its children lack them, too."""

from __future__ import annotations

import ctypes
import errno
import os
import struct
import sys

# From 424 on, all architectures have the same numbers, in the order in which Linux 5.1 and later added the calls.
FIRST_OF_LINUX_5, PIDFD_OPEN, LAST = 424, 434, 1023
_LOAD_WORD, _JUMP_IF_AT_LEAST, _JUMP_IF_ABOVE, _RETURN = 0x20, 0x35, 0x25, 0x06
_FAIL, _ALLOW = 0x0005_0000, 0x7FFF_0000
_SET_NO_NEW_PRIVS, _SET_SECCOMP, _MODE_FILTER = 38, 22, 2


def _without(first: int, last: int, error: int) -> list[str]:
    return [sys.executable, "-P", __file__, str(first), str(last), str(error)]


# The words to put before a command.
LINUX_4 = _without(FIRST_OF_LINUX_5, LAST, errno.ENOSYS)
SANDBOX = _without(PIDFD_OPEN, PIDFD_OPEN, errno.EPERM)


def _refuse(first: int, last: int, error: int) -> None:
    """Install a seccomp filter in this process."""
    steps = [
        (_LOAD_WORD, 0, 0, 0),  # the number of the call
        (_JUMP_IF_AT_LEAST, 0, 2, first),
        (_JUMP_IF_ABOVE, 1, 0, last),
        (_RETURN, 0, 0, _FAIL | error),
        (_RETURN, 0, 0, _ALLOW),
    ]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
    program = ctypes.create_string_buffer(struct.pack("HP", len(steps), ctypes.addressof(code)))
    library = ctypes.CDLL(None, use_errno=True)
    for arguments in ((_SET_NO_NEW_PRIVS, 1, 0, 0, 0), (_SET_SECCOMP, _MODE_FILTER, ctypes.addressof(program), 0, 0)):
        assert library.prctl(*map(ctypes.c_ulong, arguments)) == 0, os.strerror(ctypes.get_errno())
    assert (library.syscall(PIDFD_OPEN, os.getpid(), 0), ctypes.get_errno()) == (-1, error)


if __name__ == "__main__":
    _refuse(*map(int, sys.argv[1:4]))
    os.execvp(sys.argv[4], sys.argv[4:])
