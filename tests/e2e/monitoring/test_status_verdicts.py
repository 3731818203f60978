"""What `alluxio status` concludes from the reports of real servers: waits, versions, settings and wrong addresses."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import pytest

from tests.support.e2e import cluster, older_program
from tests.support.e2e.cluster import HOST, Cluster, ServerProcess
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

WITHIN_S, PAUSE_S, READER_COUNT = 30, 2.0, 4
CONTENT = bytes(range(256)) * 200


@pytest.fixture
def one(tmp_path: Path) -> Iterator[Cluster]:
    with cluster.running(tmp_path, worker={cluster.PROCESSES: "1"}) as running:
        yield running


def until_shown(around: Cluster, kind: str, *, is_shown: bool = True) -> list[dict[str, Any]]:
    """Return the problems or waits of a kind, once `status` has some, or has none."""
    rows: list[dict[str, Any]] = []

    def is_as_expected() -> bool:
        status = json.loads(around.alluxio("status", "--json").stdout)
        print(shown := [*status["problems"], *(status["cache"] or {}).get("waits", ())])
        rows[:] = [each for each in shown if each["kind"] == kind]
        return bool(rows) == is_shown

    wait_until(is_as_expected, WITHIN_S, f"{kind} being shown: {is_shown}", PAUSE_S)
    return rows


def address_of(worker: ServerProcess) -> str:
    return f"{worker.properties['alluxio.worker.hostname']}:{worker.properties['alluxio.worker.rpc.port']}"


def page(around: Cluster, path: str) -> str:
    with urlopen(f"http://{HOST}:{around.master.properties['alluxio.master.web.port']}{path}", timeout=60) as reply:
        return str(reply.read().decode())


@contextlib.contextmanager
def repeated(step: Callable[[int], object]) -> Iterator[None]:
    """Let several readers repeat a step, each with its number."""
    is_over = threading.Event()

    def repeat(number: int) -> None:
        while not is_over.is_set():
            step(number)

    with ThreadPoolExecutor(READER_COUNT) as pool:
        readers = [pool.submit(repeat, number) for number in range(READER_COUNT)]
        try:
            yield
        finally:
            is_over.set()
    for reader in readers:
        reader.result()


@contextlib.contextmanager
def running_beside(*words: str) -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(words) as process:
        try:
            yield process
        finally:
            process.terminate()


@contextlib.contextmanager
def short_of_its_core(server: ServerProcess) -> Iterator[None]:
    """Another program takes most of the core on which a server's event loop runs."""
    cores, group = os.sched_getaffinity(0), Path(f"/proc/{server.pid}/autogroup")
    has_group = group.exists() and os.getsid(server.pid) != os.getsid(0)  # which the kernel then schedules as one

    def schedule(on: set[int], niceness: int) -> None:
        os.sched_setaffinity(server.pid, on)
        os.setpriority(os.PRIO_PROCESS, server.pid, niceness)
        if has_group:
            group.write_text(str(niceness))

    with running_beside(sys.executable, "-c", "import time\nwhile time.process_time() < 90: pass") as other:
        os.sched_setaffinity(other.pid, {min(cores)})
        schedule({min(cores)}, 7)
        try:
            yield
        finally:
            schedule(cores, 0)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root may raise a priority again")
@pytest.mark.parametrize("kind", ["processor", "leader"])
def test_readers_wait_for_a_server_that_is_short_of_its_core(one: Cluster, kind: str) -> None:
    """Its users would blame the bucket, and load files that are cached already."""
    server, address = (one.master, one.address) if kind == "leader" else (one.worker, address_of(one.worker))
    with one.file_system() as fs:
        fs.write_bytes("/file", CONTENT)
        step = (lambda _: fs.list_status("/")) if kind == "leader" else (lambda _: fs.read_bytes("/file"))
        with short_of_its_core(server), repeated(step):
            assert [each["subject"] for each in until_shown(one, kind)] == [address]
    until_shown(one, kind, is_shown=False)


@pytest.mark.skipif(shutil.which("strace") is None, reason="needs Debian's package strace")
def test_readers_wait_for_a_slow_disk(one: Cluster) -> None:
    """Each read of the worker's threads takes 200 ms longer, and the blocks keep leaving the page cache."""

    def read_from_disk(number: int) -> None:
        for block in filter(Path.is_file, one.tier.rglob("*")):
            with contextlib.suppress(OSError), block.open("rb") as file:
                os.fdatasync(file.fileno())
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        assert fs.read_bytes(f"/{number}") == CONTENT

    with one.file_system() as fs:
        for number in range(READER_COUNT):
            fs.write_bytes(f"/{number}", CONTENT, write_type="MUST_CACHE")
        slowly = ("-e", "trace=pread64", "-e", "inject=pread64:delay_enter=200000", "-o", os.devnull)
        with running_beside("strace", "-fq", *slowly, "-p", str(one.worker.pid)), repeated(read_from_disk):
            [wait] = until_shown(one, "disk")
    assert wait["subject"] == address_of(one.worker) and wait["requestSeconds"] > 0.05
    until_shown(one, "disk", is_shown=False)


def test_a_worker_of_the_last_release(one: Cluster, tmp_path: Path) -> None:
    """An upgrade that has left out one host would go unnoticed."""
    worker = one.add_worker(source=older_program.source_of(older_program.LAST, tmp_path / "older"))
    assert [each["servers"] for each in until_shown(one, "mixed-versions")] == [[address_of(worker)]]
    worker.stop()
    worker.source = None
    worker.start()
    until_shown(one, "mixed-versions", is_shown=False)


def test_a_worker_with_another_setting(one: Cluster) -> None:
    key = "alluxio.worker.register.to.all.masters"
    worker = one.add_worker({key: "false"})
    [problem] = until_shown(one, "settings-differ")
    assert key in problem["text"] and problem["servers"] == [address_of(worker)]
    worker.stop()
    del worker.properties[key]
    worker.start()
    until_shown(one, "settings-differ", is_shown=False)


def test_a_worker_that_registers_with_an_address_where_it_does_not_listen(one: Cluster) -> None:
    worker = one.add_worker({"alluxio.worker.hostname": "127.0.0.2"})
    [problem] = until_shown(one, "unreached-workers")
    assert problem["servers"] == [address_of(worker)] and "alluxio.worker.hostname" in problem["fix"]
    worker.stop()
    worker.properties["alluxio.worker.bind.host"] = "127.0.0.2"
    worker.start()
    until_shown(one, "unreached-workers", is_shown=False)


def test_commands_pages_and_alerts_have_the_same_list(one: Cluster) -> None:
    """Only `status` said that no worker serves, so no alert fired."""
    one.worker.stop()
    [problem] = until_shown(one, "no-workers")
    assert problem in json.loads(one.alluxio("info", "doctor", "problems", "--json").stdout)["problems"]
    assert problem["text"] in page(one, "/")
    wait_until(lambda: 'alluxio_problem{kind="no-workers",severity="error"' in page(one, "/metrics"), 2 * WITHIN_S)
    one.worker.start()
    until_shown(one, "no-workers", is_shown=False)
