"""The mount tells the lookups of opens from others by the system call in which their thread waits."""

from __future__ import annotations

import ctypes
import math
import os
import struct
import subprocess
import sys
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from pyalluxio.fuse.kernel import callers
from pyalluxio.fuse.ops import names
from tests.support.waiting import wait_until

AT_FDCWD, OPENAT2 = -100, 437


def openat2(path: Path, flags: int = os.O_RDONLY) -> int:
    """Return -1 if that fails."""
    long, how = ctypes.c_long, struct.pack("=QQQ", flags, 0, 0)
    return int(ctypes.CDLL(None).syscall(long(OPENAT2), long(AT_FDCWD), bytes(path), how, long(len(how))))


@pytest.mark.skipif(not Path("/proc/self/syscall").exists(), reason="needs /proc/PID/syscall")
@pytest.mark.parametrize(
    ("opens", "expected"),
    [
        (lambda path: os.open(path, os.O_RDONLY), True),
        (lambda path: os.open(path, os.O_CREAT), False),
        (openat2, True),
        (lambda path: openat2(path, os.O_CREAT), False),
    ],
    ids=["open", "create", "openat2", "create-by-openat2"],
)
def test_an_open_is_recognized(tmp_path: Path, opens: Callable[[Path], int], expected: bool | None) -> None:
    """The flags of openat2 are not among its arguments, but it must not be taken for a `stat`."""
    (tmp_path / "file").touch()
    if (descriptor := opens(tmp_path / "file")) < 0:
        pytest.skip("this kernel lacks the call")
    os.close(descriptor)
    os.mkfifo(pipe := tmp_path / "pipe")
    thread = threading.Thread(target=lambda: os.close(opens(pipe)), daemon=True)
    thread.start()
    assert thread.native_id is not None
    call = Path(f"/proc/{thread.native_id}/syscall")
    wait_until(lambda: "".join(call.read_text().split()[1:2]).endswith(f"{AT_FDCWD & 0xFFFFFFFF:x}"))
    found = callers.is_opening(thread.native_id, 60)
    os.close(os.open(pipe, os.O_WRONLY))
    thread.join()
    assert found is expected


@pytest.mark.skipif(not Path("/proc/self/syscall").exists(), reason="needs /proc/PID/syscall")
def test_a_thread_that_is_not_asleep_yet_may_be_opening():
    """On a busy host it was taken for a creation, and so did not find an object that was just written."""
    with subprocess.Popen(
        [sys.executable, "-c", "print(flush=True)\nwhile True: pass"], stdout=subprocess.PIPE
    ) as busy:
        try:
            busy.stdout.readline()
            assert callers.is_opening(busy.pid, 0.02) is True
        finally:
            busy.kill()


async def test_a_lookup_counts_as_an_open_if_proc_answers_late(monkeypatch):
    """Also just after a creation, when that of a hidden caller does not."""
    mount, has_ended = names.Names(None, None), threading.Event()
    mount._created_s = math.inf
    assert not await mount._is_for_open(0)
    monkeypatch.setattr(callers, "is_opening", lambda *_: has_ended.wait(60) and None)
    try:
        assert await mount._is_for_open(os.getpid())
    finally:
        has_ended.set()
