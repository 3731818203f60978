"""Keeps two machines from using one folder at the same time, as with a home folder on NFS.

Neither sees the other's processes, so each would take the cache for stopped, and start it again or delete it. A record
of the owner's name would not do: a container that is made anew has another name, and its predecessor leaves no word.

So the supervisor and the commands of a machine hold a shared lock on one byte of a file, at an offset that stands for
that machine. A lock on any other byte means that another machine uses the folder. File servers keep such locks for all
their clients. A file system without locks gives no protection.

Most servers drop the locks of a client that has ended, but NFSv3 keeps them until that same client boots again. A
machine that was deleted looks like one that is only paused or cut off, and that would continue to write its journal.
So no time limit ends a claim: the refusal gives the user a command that deletes the locked files.
"""

from __future__ import annotations

import contextlib
import fcntl
import os
import shlex
import socket
import struct
import zlib
from collections.abc import Iterator
from pathlib import Path

from pyalluxio.errors import FailedPrecondition

CLAIM_FILE = ".hosts"
# All files that a running cache keeps locked. They have no data, and the next start creates them.
_LOCKED_FILES = f"{CLAIM_FILE} .lock master1/journal/raft/*/in_use.lock master1/metastore/*/lock.mdb"
# Locks of an open file, which stay when the process closes another descriptor of it. Not every Python has their names.
_GET_LOCK, _SET_LOCK = 36, 37
_LOCK = struct.Struct("hhqqi4x")  # type, whence, start, length, pid


class UsedElsewhere(FailedPrecondition):
    """Another machine uses a folder."""

    @classmethod
    def at(cls, folder: Path) -> UsedElsewhere:
        return cls(
            f"Another host runs the cache in {folder}, and shares that folder with this one: run this command there, "
            f"or name a folder of this host with --dir. {advice_on_takeover(folder)}"
        )


def advice_on_takeover(folder: Path) -> str:
    """Return how to continue the cache of a machine whose locks have outlived it."""
    name = shlex.quote(str(folder))
    return (
        "If that host no longer exists, NFSv3 keeps its locks; only then, take its cache over with "
        f"`(cd {name} && rm -f {_LOCKED_FILES}) && alluxio up --dir {name}`."
    )


def is_used_elsewhere(folder: Path) -> bool:
    """Return whether another machine has claimed a folder."""
    own = _own_offset()
    try:
        with (folder / CLAIM_FILE).open("rb") as file:
            others = ((0, own), (own + 1, 0))  # a length of 0 means all that follows
            return any(_lock(file.fileno(), _GET_LOCK, fcntl.F_WRLCK, *each) != fcntl.F_UNLCK for each in others)
    except OSError:
        return False


@contextlib.contextmanager
def held(folder: Path) -> Iterator[None]:
    """Mark an existing folder as used by this machine, if its disk allows that."""
    with contextlib.ExitStack() as on_exit:
        with contextlib.suppress(OSError):
            descriptor = os.open(folder / CLAIM_FILE, os.O_RDONLY | os.O_CREAT, 0o600)
            on_exit.callback(os.close, descriptor)
            _lock(descriptor, _SET_LOCK, fcntl.F_RDLCK, _own_offset(), 1)
        yield


@contextlib.contextmanager
def claimed(folder: Path) -> Iterator[None]:
    """Like `held`, unless another machine uses the folder. Raises UsedElsewhere; in a race, both machines may."""
    if is_used_elsewhere(folder):  # first, so that the owner's commands never see this machine's lock
        raise UsedElsewhere.at(folder)
    with held(folder):
        if is_used_elsewhere(folder):
            raise UsedElsewhere.at(folder)
        yield


def _lock(descriptor: int, command: int, kind: int, start: int, length: int) -> int:
    return int(_LOCK.unpack(fcntl.fcntl(descriptor, command, _LOCK.pack(kind, os.SEEK_SET, start, length, 0)))[0])


def _own_offset() -> int:
    """Return the same positive number for all processes that have this kernel and its loopback, also after a rename."""
    try:
        machine = f"{Path('/proc/sys/kernel/random/boot_id').read_text()} {Path('/proc/self/ns/net').readlink()}"
    except OSError:
        machine = socket.gethostname()
    return 1 + zlib.crc32(os.fsencode(machine))
