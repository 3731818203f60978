"""The program without the system calls of Linux 5, which old clusters and some sandboxes lack."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.e2e import mounted
from tests.support.e2e.main_job import PROGRAMS, cache_of_a_bucket
from tests.support.e2e.up import PROGRAM, TIMEOUT_S
from tests.support.old_kernel import LINUX_4, SANDBOX
from tests.support.storage.s3_server import S3Server

pytestmark = pytest.mark.e2e

PROCESSES = """
import signal, subprocess
from pyalluxio.processes.hosts import side_by_side
from pyalluxio.processes.local.proc import Identity, start_ticks

with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as child:
    identity = Identity(child.pid, start_ticks(child.pid))
    former = Identity(child.pid, identity.start_ticks - 1)  # an ended process whose id was used again
    assert not former.signal(signal.SIGKILL) and former.wait(0)
    assert not identity.wait(0.05)
    assert identity.signal(signal.SIGTERM) and identity.wait(60)
    assert child.poll() == -signal.SIGTERM
    assert not identity.signal(signal.SIGTERM) and identity.wait(0)

command = side_by_side.Command(["sh", "-c", "echo done; exit 3"])
side_by_side.run([command], 1, 60, print, print)
assert (command.exit_code, command.output) == (3, b"done\\n"), command
"""


@pytest.mark.parametrize("system", [[], LINUX_4, SANDBOX], ids=["this kernel", "Linux 4", "sandbox"])
def test_processes_are_signalled_and_awaited(system: list[str]) -> None:
    """No server could be stopped, and no command run on other hosts."""
    command = [*system, sys.executable, "-c", PROCESSES]
    done = subprocess.run(command, capture_output=True, text=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0, done.stderr


@pytest.mark.full
@mounted.needs_fuse
def test_the_main_job(s3: S3Server, tmp_path: Path) -> None:
    with cache_of_a_bucket(s3, tmp_path / "home", [*LINUX_4, *PROGRAM]) as cache:
        user, folder = cache.user, tmp_path / "mounted"
        for interface in PROGRAMS:
            cache.check_program(interface, lambda text: user.run([*LINUX_4, sys.executable, "-c", text]))
        try:
            user.up("--mount", folder)
            cache.check("mount", lambda *paths: user.run(["cp", *(str(folder / Path(path).name) for path in paths)]))
        finally:
            user.alluxio("down")
        assert user.pids() == {} and not os.path.ismount(folder)  # it may be a link into /proc
