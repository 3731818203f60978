"""The calls that conda's Python lacks. Without them no worker could read its disk, and no mount or `up` could start."""

from __future__ import annotations

import errno
import io
import os
import re
import select
import signal
import subprocess
from pathlib import Path

import pytest

from pyalluxio.runtime import system_calls

SOURCE = Path(system_calls.__file__).parent
# What conda-forge's Python 3.11 lacks of Debian's.
MISSING = re.compile(
    r"\b(?:os|signal|fcntl|mmap|select|socket)\.(?:memfd_create|pidfd_\w+|copy_file_range|MFD_\w+|RWF_\w+|P_PIDFD"
    r"|F_\w*SEAL\w*|MADV_FREE|EPOLLEXCLUSIVE|TCP_NOTSENT_LOWAT|SO_INCOMING_CPU|IPPROTO_MPTCP)\b"
)


def test_the_program_does_not_take_them_from_python() -> None:
    assert [f"{file}: {name}" for file in SOURCE.rglob("*.py") for name in MISSING.findall(file.read_text())] == []


def test_a_file_in_memory_has_its_name_and_is_not_inherited() -> None:
    with os.fdopen(system_calls.memfd_create("näme"), "wb") as file:
        assert Path(f"/proc/self/fd/{file.fileno()}").readlink().name == "memfd:näme (deleted)"
        assert not os.get_inheritable(file.fileno())


def test_a_process_is_signalled_and_awaited() -> None:
    with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
        with os.fdopen(system_calls.pidfd_open(process.pid), "rb", buffering=0) as end:
            assert not select.select([end], [], [], 0)[0] and not os.get_inheritable(end.fileno())
            system_calls.pidfd_send_signal(end.fileno(), signal.SIGTERM)
            assert select.select([end], [], [], 30)[0] and process.wait() == -signal.SIGTERM
            with pytest.raises(ProcessLookupError):
                system_calls.pidfd_send_signal(end.fileno(), signal.SIGTERM)
        with pytest.raises(ProcessLookupError):
            system_calls.pidfd_open(process.pid)


@pytest.mark.parametrize("is_hidden", [False, True])
def test_a_read_with_flags(is_hidden: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    if is_hidden:
        monkeypatch.delattr(os, "RWF_NOWAIT", raising=False)
    far, high_priority, content = 5 << 30, 1, io.BytesIO(b"." * 8)  # not every file system takes RWF_NOWAIT
    with (tmp_path / "file").open("w+b") as file, content.getbuffer() as view:
        os.pwrite(file.fileno(), b"abcd", far)
        assert system_calls.pread_into(file.fileno(), view[1:3], far, high_priority) == 2
        assert system_calls.pread_into(file.fileno(), view[4:], far + 1, high_priority) == 3
        assert system_calls.pread_into(file.fileno(), view[:0], far, high_priority) == 0
        with pytest.raises(OSError, match="not supported") as refused:
            system_calls.pread_into(file.fileno(), view, far, 1 << 30)
    assert (content.getvalue(), refused.value.errno) == (b".ab.bcd.", errno.EOPNOTSUPP)
    content.truncate(0)  # the error does not hold the buffer
