"""The messages of the kernel's FUSE protocol, as far as this file system uses them.

A request is a header and the arguments of its operation; a reply is a header and a result, or an errno alone. Numbers
have the host's byte order. The kernel names files by node ids, which it gets from replies and returns with FORGET.

Source:  fuse(4), and the layouts of <linux/fuse.h> 7.31; for passthrough, 7.40.
"""

from __future__ import annotations

from enum import IntEnum, IntFlag
from struct import Struct, error
from typing import NamedTuple

MAJOR, MINOR = 7, 31
MINOR_MIN = 23  # Linux 3.15; earlier versions have other layouts
MINOR_WITH_EXPIRE_ONLY = 38  # Linux 6.2
MINOR_WITH_PRUNE = 45  # Linux 6.18
ROOT_ID = 1
TRANSFER_BYTES_MAX = 1 << 20
NAME_BYTES_MAX = 1024  # one longer name makes the kernel fail a whole listing
NS = 1_000_000_000


class Op(IntEnum):
    LOOKUP = 1
    FORGET = 2
    GETATTR = 3
    SETATTR = 4
    READLINK = 5
    SYMLINK = 6
    MKNOD = 8
    MKDIR = 9
    UNLINK = 10
    RMDIR = 11
    RENAME = 12
    LINK = 13
    OPEN = 14
    READ = 15
    WRITE = 16
    STATFS = 17
    RELEASE = 18
    FSYNC = 20
    SETXATTR = 21
    GETXATTR = 22
    LISTXATTR = 23
    REMOVEXATTR = 24
    FLUSH = 25
    INIT = 26
    OPENDIR = 27
    RELEASEDIR = 29
    GETLK = 31
    SETLK = 32
    SETLKW = 33
    ACCESS = 34
    CREATE = 35
    INTERRUPT = 36
    BATCH_FORGET = 42
    FALLOCATE = 43
    READDIRPLUS = 44
    RENAME2 = 45


LOCKING = frozenset({Op.GETLK, Op.SETLK, Op.SETLKW})
WITHOUT_REPLY = frozenset({Op.FORGET, Op.BATCH_FORGET, Op.INTERRUPT})


class Feature(IntFlag):
    """What this file system asks for."""

    ASYNC_READ = 1 << 0
    POSIX_LOCKS = 1 << 1
    ATOMIC_O_TRUNC = 1 << 3  # O_TRUNC arrives with the open, so the old content can stay until the close
    BIG_WRITES = 1 << 5
    DONT_MASK = 1 << 6  # the umask arrives beside the mode, since it does not apply below a default ACL
    FLOCK_LOCKS = 1 << 10
    # A read first asks for attributes that have lapsed. Otherwise one that ends within the old length of a shortened
    # file asks nothing, and gets zeros behind the new end.
    AUTO_INVAL_DATA = 1 << 12
    READDIRPLUS = 1 << 13
    PARALLEL_DIROPS = 1 << 18
    MAX_PAGES = 1 << 22
    CACHE_SYMLINKS = 1 << 23
    HANDLE_KILLPRIV_V2 = 1 << 28  # or every write is preceded by a request for `security.capability`


# The feature that makes the kernel read the second word of features, and one in that word.
MORE_FEATURES, PASSTHROUGH_FEATURE = 1 << 30, 1 << 5
# Fields of SETATTR that are set.
SET_MODE, SET_UID, SET_GID, SET_SIZE, SET_MTIME, SET_MTIME_NOW = 1, 2, 4, 8, 32, 256
# The flag of a WRITE whose bytes a program has put into the page cache through a memory map.
WRITE_MAPPED = 1
# Flags in the reply to an open.
DIRECT_IO, KEEP_CACHE, NO_FLUSH, PASSTHROUGH = 1, 2, 32, 128
RENAME_NOREPLACE = 1
LOCK_FLOCK = 1
NOTIFY_INVAL_INODE, NOTIFY_INVAL_ENTRY, NOTIFY_STORE, NOTIFY_PRUNE = 2, 3, 4, 9
EXPIRE_ONLY = 1  # the name stays in use until it is looked up again; ignored before Linux 6.2

IN_HEADER = Struct("=IIQQIII4x")  # length, operation, request id, node id, uid, gid, thread id
OUT_HEADER = Struct("=IiQ")  # length, negative errno, request id
NUMBER = Struct("=Q")  # a handle, a request id, a node id or a count of lookups, depending on the operation
WORD = Struct("=I4x")  # flags, a size or a count
INIT_IN = Struct("=IIII")  # major, minor, read-ahead, features
# The same; then background requests, how many of them count as congestion, bytes of a write, clock step, pages,
# further features, and how many file systems may be stacked below this one
INIT_OUT = Struct("=IIIIHHIIH2xII24x")
FORGET_ONE = Struct("=QQ")  # node id, lookups
SETATTR_IN = Struct("=I12xQ16xq12xI4xI4xII4x")  # fields that are set, size, mtime, its nanoseconds, mode, uid, gid
CREATE_IN = Struct("=III4x")  # flags, mode, umask
MKDIR_IN = Struct("=II")  # mode, umask
MKNOD_IN = Struct("=I4xI4x")  # mode, umask
RENAME2_IN = Struct("=QI4x")  # new parent, flags
TRANSFER_IN = Struct("=QQI20x")  # of READ and READDIRPLUS: handle, offset, size
WRITE_IN = Struct("=QQII8xI4x")  # handle, offset, size, flags of the write, flags of the descriptor
FALLOCATE_IN = Struct("=QQQI4x")  # handle, offset, length, mode
LOCK_IN = Struct("=QQQQIII4x")  # handle, owner, first byte, last byte, kind of lock, process, flags
LOCK_OUT = Struct("=QQII")  # first byte, last byte, kind of lock, process
FLUSH_IN = Struct("=Q8xQ")  # handle, owner of locks
INVAL_INODE_OUT = Struct("=Qqq")  # node id; offset, -1 for no pages; length, 0 for up to the end
INVAL_ENTRY_OUT = Struct("=QII")  # node id of the directory, length of the name, flags
STORE_OUT = Struct("=QQI4x")  # node id, offset, count of the bytes that follow
SETXATTR_IN = Struct("=II")  # size, flags
OPEN_OUT = Struct("=QIi")  # handle, flags, backing file
STATFS_OUT = Struct("=QQQQQIII28x")  # blocks: all, free, available; files: all, free; I/O size, name length, block size
PRUNE_OUT = Struct("=I12x")  # count of the node ids that follow
_ATTRIBUTES = Struct("=QQQqqqIIIIIII4xI4x")
_ENTRY = Struct("=Q8xQQII")
_VALIDITY = Struct("=QI4x")
_DIRECTORY_ENTRY = Struct("=QQII")

NO_ENTRY = bytes(_ENTRY.size + _ATTRIBUTES.size)


class Request(NamedTuple):
    """One request of the kernel; `pid` is the calling thread, 0 if it is outside this process's pid namespace."""

    op: int
    id: int
    node_id: int
    uid: int
    gid: int
    pid: int
    body: bytes


class Stat(NamedTuple):
    """What stat(2) shows."""

    inode: int
    size_bytes: int
    mode: int
    links: int
    uid: int
    gid: int
    accessed_ns: int
    modified_ns: int
    changed_ns: int
    io_bytes: int


def names(body: bytes, count: int) -> list[bytes]:
    """Return the texts at the end of a request, each of which ends with a zero byte. Raises struct.error."""
    *texts, rest = body.split(b"\0")
    if rest or len(texts) != count:
        raise error(f"expected {count} names")
    return texts


def attributes(stat: Stat, valid_s: float) -> bytes:
    """Return the reply to GETATTR and SETATTR."""
    return _VALIDITY.pack(*_split(valid_s)) + _packed(stat)


def entry(node_id: int, stat: Stat, name_valid_s: float, stat_valid_s: float) -> bytes:
    """Return the reply to LOOKUP, and to operations that create a name."""
    (name_s, name_ns), (stat_s, stat_ns) = _split(name_valid_s), _split(stat_valid_s)
    return _ENTRY.pack(node_id, name_s, stat_s, name_ns, stat_ns) + _packed(stat)


def missing_entry(valid_s: float) -> bytes:
    """Return the reply to LOOKUP that lets the kernel remember that a name does not exist."""
    seconds, nanoseconds = _split(valid_s)
    return _ENTRY.pack(0, seconds, 0, nanoseconds, 0) + bytes(_ATTRIBUTES.size)


def directory_entry(name: bytes, inode: int, mode: int, next_offset: int) -> bytes:
    """Return one record of READDIRPLUS, where it follows an `entry` or `NO_ENTRY`."""
    return _DIRECTORY_ENTRY.pack(inode, next_offset, len(name), mode >> 12) + name + bytes(-len(name) % 8)


def directory_entry_bytes(name: bytes) -> int:
    """Return the length of a `directory_entry`."""
    return _DIRECTORY_ENTRY.size + len(name) + -len(name) % 8


def _packed(stat: Stat) -> bytes:
    inode, size_bytes, mode, links, uid, gid, accessed_ns, modified_ns, changed_ns, io_bytes = stat
    return _ATTRIBUTES.pack(
        inode, size_bytes, (size_bytes + 511) // 512,
        accessed_ns // NS, modified_ns // NS, changed_ns // NS, accessed_ns % NS, modified_ns % NS, changed_ns % NS,
        mode, links, uid, gid, io_bytes,
    )  # fmt: skip


def _split(seconds: float) -> tuple[int, int]:
    return divmod(int(seconds * NS), NS) if seconds > 0 else (0, 0)
