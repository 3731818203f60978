"""The fork server must not hide from a test what the real command would have done."""

from __future__ import annotations

import os
import signal
import subprocess
from pathlib import Path

import pytest

from tests.support.e2e import cluster, local_cluster, released
from tests.support.e2e.launching import LAUNCHER, Forked

pytestmark = pytest.mark.e2e


@pytest.mark.parametrize(("name", "code"), [("alluxio.master.hostname", 0), ("--no-such-option", 1)])
def test_a_forked_command_answers_like_the_real_one(name: str, code: int) -> None:
    results = []
    for is_forked in (True, False):
        with LAUNCHER.forking(is_forked):
            done = cluster.alluxio("conf", "get", name, overrides={"alluxio.master.hostname": "localhost"})
        results.append((done.returncode, done.stdout, done.stderr))
    assert results[0] == results[1] and results[0][0] == code


def test_variables_of_the_interpreter_take_effect(tmp_path: Path) -> None:
    """A test of an older release would run this one instead, and pass."""
    (tmp_path / "sitecustomize.py").write_text("print('customized')")
    with LAUNCHER.forking(True):
        assert "customized" in cluster.alluxio("--version", variables={"PYTHONPATH": str(tmp_path)}).stdout


def test_a_forked_server_uses_the_usual_grpc_and_reports_its_end(tmp_path: Path) -> None:
    with LAUNCHER.forking(True), cluster.running(tmp_path) as servers:
        process = servers.worker.process
        assert isinstance(process, Forked)
        assert "memfd:cygrpc" not in Path(f"/proc/{process.pid}/maps").read_text()
        with pytest.raises(subprocess.TimeoutExpired):
            process.wait(0)
        servers.worker.kill()
        assert (process.returncode, servers.master.stop()) == (-signal.SIGKILL, 0)


def test_the_servers_of_a_forked_command_look_like_real_ones(tmp_path: Path) -> None:
    """Tests look for secrets in command lines, and the program finds its servers by their variables."""
    with LAUNCHER.forking(True), local_cluster.stopped_at_the_end(tmp_path):
        released.run("start", tmp_path, *released.own_ports())
        pids = local_cluster.processes_of(tmp_path)
        lines = [Path(f"/proc/{pid}/cmdline").read_text().split("\0")[:-1] for pid in pids]
        assert lines == [local_cluster.command("process", "run", role) for role in ("master", "worker")]
        assert [os.getsid(pid) for pid in pids] == pids
