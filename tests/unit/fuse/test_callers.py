"""The mount tells the lookups of opens from others by the system call in which their thread waits."""

from __future__ import annotations

import ctypes
import os
import threading
from collections.abc import Callable
from pathlib import Path

import pytest

from pyalluxio.fuse.kernel import callers
from tests.support.waiting import wait_until

AT_FDCWD, OPENAT2 = -100, 437


def openat2(path: Path) -> int:
    """Open for reading; return -1 if that fails."""
    long, how = ctypes.c_long, bytes(24)
    return int(ctypes.CDLL(None).syscall(long(OPENAT2), long(AT_FDCWD), bytes(path), how, long(len(how))))


@pytest.mark.skipif(not Path("/proc/self/syscall").exists(), reason="needs /proc/PID/syscall")
@pytest.mark.parametrize(
    ("opens", "expected"),
    [(lambda path: os.open(path, os.O_RDONLY), True), (lambda path: os.open(path, os.O_CREAT), False), (openat2, None)],
    ids=["open", "create", "openat2"],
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
    found = callers.is_opening(thread.native_id)
    os.close(os.open(pipe, os.O_WRONLY))
    thread.join()
    assert found is expected
