"""What /proc says about the programs that use the mount."""

from __future__ import annotations

import contextlib
import os
import signal
from collections.abc import Iterable
from itertools import islice
from pathlib import Path

DESCRIPTORS_MAX = 4096


def is_being_killed(pid: int) -> bool:
    """Return whether a thread has got a fatal signal, which the kernel turns into a pending SIGKILL."""
    try:
        pending = _fields(Path(f"/proc/{pid}/status"))["SigPnd"]
    except (OSError, KeyError):
        return False
    return bool(int(pending, 16) >> (signal.SIGKILL - 1) & 1)


def still_write(pids: Iterable[int], name: str, inode: int) -> bool | None:
    """Return whether one of the processes has a descriptor that writes a file; None if that cannot be seen.

    A descriptor that is being closed is no longer listed. May block while a process is in exec(2).
    """
    answer: bool | None = False
    for pid in pids:
        try:
            if pid and _writes(pid, name, inode):
                return True
            answer = answer if pid else None
        except (FileNotFoundError, ProcessLookupError):
            continue  # it has ended
        except (OSError, KeyError):  # the latter: before Linux 5.14
            answer = None
    return answer


def _writes(pid: int, name: str, inode: int) -> bool:
    with os.scandir(f"/proc/{pid}/fd") as descriptors:
        for descriptor in islice(descriptors, DESCRIPTORS_MAX):
            with contextlib.suppress(FileNotFoundError):  # closed meanwhile
                if os.readlink(descriptor.path).endswith(f"/{name}"):  # noqa: PTH115 - runs for every descriptor
                    facts = _fields(Path(f"/proc/{pid}/fdinfo/{descriptor.name}"))
                    if int(facts["ino"]) == inode and int(facts["flags"], 8) & os.O_ACCMODE:
                        return True
    return False


def _fields(file: Path) -> dict[str, str]:
    lines = file.read_text(errors="replace").splitlines()
    return {name: value.strip() for name, _, value in (line.partition(":") for line in lines)}
