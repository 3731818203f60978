"""What /proc says about the programs that use the mount.

Each answer may be None: /proc does not show the process. That is so outside the mount's pid namespace, where the kernel
reports the id 0, for other users' processes unless root has mounted, and if /proc belongs to another pid namespace.
"""

from __future__ import annotations

import contextlib
import ctypes
import os
import signal
import struct
import sys
import time
from collections.abc import Callable, Sequence
from functools import cache, partial
from pathlib import Path
from typing import NamedTuple

DESCRIPTORS_MAX = 4096
COMMAND_BYTES_MAX = 4096  # `cp *` can have megabytes of arguments, and is asked about for each of them
_AT_FDCWD, _AT_STATX_DONT_SYNC = -100, 0x4000
_STAT_FLAGS, _PF_SIGNALED = 6, 0x400  # the column of /proc/PID/stat, counted from the state, and its bit
_STATX_DEVICE = struct.Struct("=136xII112x")  # major, minor
# The numbers of the system calls that open a file, with the position of their flags; execve(2) has none.
_OPENS: dict[int, int | None] = {
    "x86_64": {2: 2, 257: 3, 59: None},
    "aarch64": {56: 3, 221: None},
}.get(os.uname().machine, {})
_OPENAT2 = 437  # its flags are in the caller's memory
_POLL_S = 0.005


class File(NamedTuple):
    """How a file of the mount is recognized in /proc. Only the device, `major:minor`, differs between two mounts."""

    name: str
    inode: int
    device: str | None

    def is_on(self, device: str | None) -> bool:
        return None in (device, self.device) or device == self.device


def descends_from(pid: int) -> Callable[[int], bool]:
    """Return a test whether a thread belongs to a process or its children. Hidden callers count as one process."""
    return _is_hidden if _is_hidden(pid) else _lineage(pid).__contains__


def _is_hidden(pid: int) -> bool:
    return _ask(pid, lambda shown: bool(_status(shown))) is None


def _lineage(pid: int) -> set[int]:
    """Return a thread, its process and that one's ancestors, as far as /proc shows them."""
    pids: set[int] = set()
    while pid and pid not in pids:
        try:
            status = Path(f"/proc/{pid}/status").read_bytes()
        except OSError:
            break
        process, parent = (int(status.partition(name)[2].split(maxsplit=1)[0]) for name in (b"\nTgid:", b"\nPPid:"))
        pids |= {pid, process}
        pid = parent
    return pids


def is_in_group(pid: int, uid: int, gid: int) -> bool | None:
    """Return whether a thread still belongs to a user, and has a supplementary group."""

    def has_group(shown: int) -> bool:
        status = _status(shown)
        return status["Uid"].split()[-1] == str(uid) and str(gid) in status["Groups"].split()

    return _ask(pid, has_group)


def runs(pid: int, test: Callable[[Sequence[str]], bool]) -> bool | None:
    """Return whether the command line of a thread passes a test. May block while a process is in exec(2)."""

    def passes(shown: int) -> bool:
        with Path(f"/proc/{shown}/cmdline").open("rb") as file:
            return test(os.fsdecode(file.read(COMMAND_BYTES_MAX)).split("\0"))

    return _ask(pid, passes)


def is_being_killed(pid: int) -> bool | None:
    """Return whether a thread has got a fatal signal, or is closing its files because of one."""
    return _ask(pid, _is_being_killed)


def _is_being_killed(pid: int) -> bool:
    # The kernel turns every fatal signal into a pending SIGKILL, and that into a flag when the thread begins to exit.
    if int(_status(pid)["SigPnd"], 16) >> (signal.SIGKILL - 1) & 1:
        return True
    after_name = Path(f"/proc/{pid}/stat").read_bytes().rpartition(b")")[2].split()
    return bool(int(after_name[_STAT_FLAGS]) & _PF_SIGNALED)


def is_opening(pid: int, timeout_s: float) -> bool | None:
    """Return whether a thread may be opening a file that it will not create. May block while a process is in exec(2).

    timeout_s  for the thread to fall asleep in its request; on a busy host it may still be waiting for a processor
    """
    return _ask(pid, partial(_is_opening, time.monotonic() + timeout_s)) if _OPENS else None


def _is_opening(ends_s: float, pid: int) -> bool | None:
    while (call := Path(f"/proc/{pid}/syscall").read_text().split()) == ["running"]:  # else its number and arguments
        if time.monotonic() >= ends_s:
            return True
        time.sleep(_POLL_S)
    if not call or not call[0].isdigit():
        return None
    if int(call[0]) == _OPENAT2:
        with Path(f"/proc/{pid}/mem").open("rb", buffering=0) as memory:
            memory.seek(int(call[3], 16))
            return not int.from_bytes(memory.read(8), sys.byteorder) & os.O_CREAT
    if int(call[0]) not in _OPENS:
        return False
    position = _OPENS[int(call[0])]
    return position is None or not int(call[position], 16) & os.O_CREAT


def is_still_written(file: File, users: Sequence[int], closer: int, *, counts_maps: bool) -> bool | None:
    """Return whether a process can still write a file, one of whose descriptors the thread `closer` is closing.

    A descriptor that is being closed is no longer listed. May block while a process is in exec(2).

    users        the threads that have opened or written it
    counts_maps  a shared, writable memory map counts as a descriptor
    """

    def writes(pid: int) -> bool | None:
        return (counts_maps and _maps(file, pid, "rw-s")) or _writes(file, pid)

    answers = set()
    for pid in dict.fromkeys((*users, closer)):
        # A child has inherited the descriptor. The thread of its parent that opened the file may have ended.
        if pid not in users and _ask(pid, lambda child: _ask(int(_status(child)["PPid"]), writes)):
            return True
        if answer := _ask(pid, writes):
            return True
        answers.add(answer)
    return None if None in answers else False


def has_mapped(file: File, pid: int) -> bool | None:
    """Return whether a process has a memory map of a file."""
    return _ask(pid, partial(_maps, file))


def _ask(pid: int, question: Callable[[int], bool | None]) -> bool | None:
    """Return the answer for a thread; False if it has ended."""
    if not pid or not _has_own_proc():
        return None
    try:
        return question(pid)
    except (OSError, KeyError):  # the latter: before Linux 5.14
        return False if _has_ended(pid) else None


def _has_ended(pid: int) -> bool:
    """Return whether a thread is gone, or is exiting and has given up its descriptors."""
    with contextlib.suppress(OSError, KeyError):
        return _status(pid)["FDSize"] == "0"  # only root may list them from then on
    try:
        os.kill(pid, 0)  # with `hidepid`, /proc lacks living processes, too
    except OSError as error:
        return isinstance(error, ProcessLookupError)
    except OverflowError:  # no process has such an id
        return True
    return False


@cache
def _has_own_proc() -> bool:
    """Return whether /proc knows processes by the ids of this pid namespace, as the kernel's requests do."""
    try:
        return _fields(Path("/proc/self/status")).get("NSpid", str(os.getpid())) == str(os.getpid())
    except OSError:
        return False


def _writes(file: File, pid: int) -> bool | None:
    with os.scandir(f"/proc/{pid}/fd") as descriptors:
        for number, descriptor in enumerate(descriptors):
            if number == DESCRIPTORS_MAX:
                return None
            with contextlib.suppress(FileNotFoundError):  # closed meanwhile
                if os.readlink(descriptor.path).endswith(f"/{file.name}"):  # noqa: PTH115 - runs for every descriptor
                    facts = _fields(Path(f"/proc/{pid}/fdinfo/{descriptor.name}"))
                    is_writable = int(facts["flags"], 8) & os.O_ACCMODE
                    if int(facts["ino"]) == file.inode and is_writable and file.is_on(_device_of(descriptor.path)):
                        return True
    return False


def _device_of(path: str) -> str | None:
    """Return the device of a file without a request to its file system, which stat(2) would wait for."""
    statx, result = getattr(ctypes.CDLL(None), "statx", None), ctypes.create_string_buffer(_STATX_DEVICE.size)
    if statx is None or statx(_AT_FDCWD, os.fsencode(path), _AT_STATX_DONT_SYNC, 0, result):
        return None
    return "{}:{}".format(*_STATX_DEVICE.unpack(result.raw))


def _maps(file: File, pid: int, access: str = "") -> bool:
    inode, ending = str(file.inode), "/" + file.name.replace("\n", "\\012") + "\n"
    with Path(f"/proc/{pid}/maps").open(encoding="utf-8", errors="replace", newline="\n") as lines:
        # The columns are addresses, access, offset, device, inode and path.
        rows = (line.split(maxsplit=5) for line in lines if line.endswith(ending))
        devices = (row[3].split(":") for row in rows if row[4] == inode and row[1].startswith(access))
        return any(file.is_on(f"{int(major, 16)}:{int(minor, 16)}") for major, minor in devices)


def _status(pid: int) -> dict[str, str]:
    return _fields(Path(f"/proc/{pid}/status"))


def _fields(file: Path) -> dict[str, str]:
    lines = file.read_text(errors="replace").splitlines()
    return {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}
