"""Runs the real `cp` as a program that has nothing to do with the test's locks and descriptors.

The threads of a test stand for processes, but a mount treats all threads and children of a lock's holder as holders. So
the shell that starts `cp` is an orphan.
"""

from __future__ import annotations

import contextlib
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

# Takes a folder and a name; returns the content of the copy, or the reason that `cp` gives.
Copier = Callable[[Path, str], bytes | str]
_SCRIPT = 'while read -r folder && read -r name; do echo $(cd "$folder" && cp "$name" "$0" 2>&1); done <&1 &'


@contextlib.contextmanager
def running(target: Path, timeout_s: float) -> Iterator[Copier]:
    """The shell ends when its socket is closed."""

    def copy(folder: Path, name: str) -> bytes | str:
        with turn:
            target.unlink(missing_ok=True)
            ours.sendall(f"{folder}\n{name}\n".encode())
            return replies.readline().strip().rpartition(": ")[2] or target.read_bytes()

    (ours, theirs), turn = socket.socketpair(), threading.Lock()
    with ours, ours.makefile() as replies:
        with theirs:
            subprocess.run(["sh", "-c", _SCRIPT, target], stdout=theirs.fileno(), check=True, timeout=timeout_s)
        ours.settimeout(timeout_s)
        yield copy
