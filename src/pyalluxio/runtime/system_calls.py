"""Calls of Linux that `os` and `signal` lack in Pythons that are built for old systems, such as conda's.

These take them from the C library of the host. They have the names and the errors of Python's own.
"""

from __future__ import annotations

import errno
import mmap
import os
import struct
from functools import cache
from typing import Any

RWF_NOWAIT = 8
_MFD_CLOEXEC = 1
# The same on all architectures. glibc has functions for them only from version 2.36 on.
_PIDFD_SEND_SIGNAL, _PIDFD_OPEN, _OPENAT2, _CACHESTAT = 424, 434, 437, 451
_AT_FDCWD, _RESOLVE_CACHED = -100, 0x20
_OPEN_HOW = struct.Struct("=QQQ")  # flags, mode, resolve
_PAIR = struct.Struct("=QQ")  # a range of a file, or of memory
_PROBED_PAGES_MAX = 192 << 10  # `mincore` answers with a byte for each


def memfd_create(name: str) -> int:
    """Return the descriptor of a new file in memory, which programs that are started do not inherit."""
    return _call("memfd_create", os.fsencode(name), _MFD_CLOEXEC)


def pidfd_open(pid: int) -> int:
    """Return a descriptor of a process, which becomes readable when that ends."""
    return _call("syscall", _PIDFD_OPEN, pid, 0)


def pidfd_send_signal(descriptor: int, number: int) -> None:
    """Send a signal to the process of a descriptor."""
    _call("syscall", _PIDFD_SEND_SIGNAL, descriptor, number, 0, 0)


def copy_file_range(source: int, target: int, count: int, source_offset: int) -> int:
    """Copy bytes to the position of another file, within the kernel; return their number."""
    ctypes, _ = _library()
    return _call("copy_file_range", source, ctypes.byref(ctypes.c_int64(source_offset)), target, 0, count, 0)


def pread_into(descriptor: int, view: memoryview, offset: int, flags: int = 0) -> int:
    """Read into `view` as `os.preadv` does, which is faster and therefore used if it takes the flags."""
    if not flags or hasattr(os, "RWF_NOWAIT"):
        return os.preadv(descriptor, [view], offset, flags)
    if not view:
        return 0
    ctypes, _ = _library()
    first = ctypes.c_char.from_buffer(view)
    try:
        vector = (ctypes.c_size_t * 2)(ctypes.addressof(first), view.nbytes)  # struct iovec
        return _call("preadv64v2", descriptor, vector, 1, ctypes.c_int64(offset), flags)
    finally:
        del first  # an error's traceback would keep the caller's buffer exported


def open_unnoticed(path: str, flags: int, may_wait: bool) -> int:
    """Open a file so that reading it writes no access time to its disk, if this user owns it.

    may_wait  otherwise it fails unless the kernel has the path in memory, and always before Linux 5.12
    """
    if may_wait:
        try:
            return os.open(path, flags | os.O_NOATIME)
        except PermissionError:
            return os.open(path, flags)
    how = _OPEN_HOW.pack(flags | os.O_NOATIME, 0, _RESOLVE_CACHED)
    descriptor: int = _typed().syscall(_OPENAT2, _AT_FDCWD, path.encode(errors="surrogateescape"), how, len(how))
    if descriptor < 0:
        raise BlockingIOError(errno.EAGAIN, "It cannot be opened without waiting", path)
    return descriptor


def map_file(descriptor: int, begin: int, length: int) -> int:
    """Return the address of a mapping for `is_in_page_cache`; 0 if there is none."""
    return max(0, int(_typed().mmap(0, length, mmap.PROT_READ, mmap.MAP_SHARED, descriptor, begin)))


def unmap(address: int, length: int) -> None:
    _typed().munmap(address, length)


def is_in_page_cache(descriptor: int, begin: int, end: int, mapped_at: int = 0) -> bool:
    """Return whether a range of a file is in memory, without asking its disk for any of it; for one thread only.

    For a single page, `cachestat` (Linux 6.5) is faster than a mapping. It also counts a page that is being read, which
    a read of one byte without waiting finds out.

    mapped_at  where the whole file is mapped, which is the fastest way
    """
    library, begin = _typed(), begin - begin % mmap.PAGESIZE
    if not (length := end - begin):
        return True
    if (
        not mapped_at
        and length <= mmap.PAGESIZE
        and not library.cachestat(_CACHESTAT, descriptor, _PAIR.pack(begin, length), library.scratch, 0)
        and library.scratch[0]
        and library.preadv64v2(descriptor, _PAIR.pack(library.scratch_at, 1), 1, begin, RWF_NOWAIT) == 1
    ):
        return True
    page_count = -(-length // mmap.PAGESIZE)
    if page_count > _PROBED_PAGES_MAX:
        return False
    if mapped_at:
        address = mapped_at + begin
    elif (address := library.mmap(0, length, mmap.PROT_READ, mmap.MAP_SHARED, descriptor, begin)) < 0:
        return False
    has_failed = library.mincore(address, length, library.scratch_at)
    if not mapped_at:
        library.munmap(address, length)
    return not has_failed and library.scratch_bytes.find(0, 0, page_count) < 0


@cache
def _typed() -> Any:
    """Return the C library with the types of the calls that a hit makes, which saves converting them in Python."""
    ctypes, _ = _library()
    library, number, text = ctypes.CDLL(None), ctypes.c_long, ctypes.c_char_p
    library.syscall.argtypes = number, number, text, text, number  # of openat2
    library.cachestat = library["syscall"]  # a second function object; its numbers are small, and need no types
    library.preadv64v2.argtypes = number, text, number, number, number
    library.scratch_bytes = bytearray(_PROBED_PAGES_MAX)
    library.scratch = (ctypes.c_uint64 * (_PROBED_PAGES_MAX // 8)).from_buffer(library.scratch_bytes)
    library.scratch_at = ctypes.addressof(library.scratch)
    library.mmap.argtypes, library.mmap.restype = (number,) * 6, number
    library.mincore.argtypes = number, number, number
    library.munmap.argtypes = number, number
    return library


@cache
def _library() -> tuple[Any, Any]:
    """Return ctypes, which most commands need not import, and the C library."""
    import ctypes

    return ctypes, ctypes.CDLL(None, use_errno=True)


def _call(name: str, *arguments: object) -> int:
    ctypes, library = _library()
    function = getattr(library, name, None)
    if function is None:
        raise OSError(errno.ENOSYS, f"The C library has no {name}; use a system with glibc 2.27 or newer")
    result: int = function(*(ctypes.c_long(each) if isinstance(each, int) else each for each in arguments))
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result
