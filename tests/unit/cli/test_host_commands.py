"""Commands for one host that 2.9 had as scripts: its cache in memory, its properties, its processes."""

from __future__ import annotations

import secrets
import subprocess
import sys
from pathlib import Path

import pytest

from pyalluxio.cli.cluster import os_cache, process_watch
from pyalluxio.errors import Unavailable
from pyalluxio.processes.local import ready
from pyalluxio.processes.local.local_process import LocalProcess
from tests.support.waiting import wait_until
from tests.unit.cli.conftest import Run


def test_clearing_the_cache_of_the_kernel(alluxio: Run, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    switch = tmp_path / "drop_caches"
    monkeypatch.setattr(os_cache, "DROP_CACHES", switch)
    assert alluxio("clearCache") == (0, "", "")
    assert switch.read_text() == "3\n"


def test_the_properties_of_a_new_installation(alluxio: Run, tmp_path: Path) -> None:
    """A second call must not lose what was set since the first one."""
    conf = tmp_path / "home/conf"
    template = "# alluxio.master.hostname=master1.example.com\n# alluxio.work.dir=/var/lib/alluxio\n"
    (conf / "alluxio-site.properties.template").write_text(template)
    assert alluxio("bootstrapConf", "m1")[0] == 0
    assert alluxio("getConf", "alluxio.master.hostname")[1] == "m1\n"
    assert "# alluxio.work.dir=/var/lib/alluxio\n" in (conf / "alluxio-site.properties").read_text()
    code, _, err = alluxio("init", "bootstrap-conf", "m2")
    assert code == 1 and "exists already" in err
    assert alluxio("getConf", "alluxio.master.hostname")[1] == "m1\n"
    assert alluxio("init", "bootstrap-conf", "m1:19998")[0] == 1


def test_ending_processes_by_a_word(alluxio: Run) -> None:
    """Only servers of this program may end: the word is often in the command line of an editor, too."""
    word = secrets.token_hex(8)
    variable = {ready.READY_FILE_VARIABLE: f"/{word}"}
    wait = [sys.executable, "-c", "import time; time.sleep(600)"]
    server = subprocess.Popen([*wait, "process", "run", "worker", word], env=variable)
    other = subprocess.Popen([*wait, word], env=variable)
    try:
        wait_until(lambda: word in Path(f"/proc/{server.pid}/cmdline").read_text(), 10, "the processes")
        code, out, _ = alluxio("killAll", word)
        assert (code, out.split(" on ")[0]) == (0, "Killed 1 processes")
        assert server.wait(10) != 0
        assert other.poll() is None
    finally:
        for process in (server, other):
            process.kill()
            process.wait()


class Interrupted(Exception):
    """What ends the watch of a test."""


def test_a_master_is_started_whenever_it_has_ended(tmp_path: Path) -> None:
    """One that fails at once must not fill its log with attempts."""
    master = LocalProcess("master", "master", run=tmp_path, logs=tmp_path)
    reports: list[str] = []
    pauses: list[float] = []

    def start() -> None:
        raise Unavailable("The port is taken.")

    def sleep(duration_s: float) -> None:
        pauses.append(duration_s)
        if len(pauses) == 7:
            raise Interrupted

    with pytest.raises(Interrupted):
        process_watch.watch(master, start, reports.append, sleep)
    assert pauses == [4, 8, 16, 32, 60, 60, 60]
    assert reports[0] == "The port is taken. Next attempt in 4 s (Ctrl-C stops)."
