"""The node runs as root on a developer's machine, and has to leave that as it was."""

from __future__ import annotations

import os
import signal
import subprocess
import sys
from pathlib import Path

from tests.peer.helm import ROOT
from tests.support.hosts.kubernetes.release import MARKS
from tests.support.waiting import wait_until

pytestmark = MARKS

WITH_A_POD = """
import pathlib, sys
from tests.support.hosts.kubernetes import images, node
with node.running(pathlib.Path(sys.argv[1])) as started:
    started.kubectl("run", "pod", f"--image={images.PAUSE}")
    started.wait_until_ready("pod")
    print(started.pid, flush=True)
    sys.stdin.read()
"""
# What a kubelet and its network plugins change on an ordinary node.
SETTINGS = ("vm/overcommit_memory", "kernel/panic", "kernel/panic_on_oops", "kernel/hostname", "net/ipv4/ip_forward")
FOLDERS = ("/opt", "/run", "/sys/class/net", "/usr/libexec", "/var/lib", "/var/log")


def machine() -> dict[str, object]:
    state: dict[str, object] = {name: Path("/proc/sys", name).read_text() for name in SETTINGS}
    return state | {name: set(Path(name).iterdir()) for name in FOLDERS}


def test_the_node_ends_with_a_killed_test_and_leaves_nothing(tmp_path: Path) -> None:
    """`make full` kills the process group of a part that misses its deadline."""
    before, command = machine(), [sys.executable, "-c", WITH_A_POD, tmp_path]
    with subprocess.Popen(command, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, process_group=0) as test:
        first_process = Path(f"/proc/{int(test.stdout.readline())}")
        name = (first_process / "cgroup").read_text().splitlines()[0].rpartition("/")[2]
        cgroups = list(Path("/sys/fs/cgroup").rglob(name))
        assert any((each / "kubepods").exists() for each in cgroups)
        assert "kubelet" in (first_process / "mountinfo").read_text()
        assert "/var/lib/kubelet" not in Path("/proc/self/mountinfo").read_text()
        os.killpg(test.pid, signal.SIGKILL)
    wait_until(lambda: not any(each.exists() for each in (first_process, *cgroups)), 120, "the node's end")
    assert machine() == before
