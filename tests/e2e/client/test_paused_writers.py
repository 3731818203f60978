"""Real processes are stopped in the middle of their blocks, until the leader and the worker have found them silent.

With PYALLUXIO_PAUSE_S=540 all timeouts have their defaults, and a pause lasts that long.
"""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from pyalluxio.client.masters import connection
from pyalluxio.client.masters.session import Session
from pyalluxio.errors import NotFound, Unavailable
from pyalluxio.wire.links import read_links
from tests.support.e2e import cluster as clusters
from tests.support.e2e import mounted, paused_writer, secure
from tests.support.e2e.cluster import Cluster
from tests.support.e2e.paused_writer import DATA, NAMES, PAUSED_AT, REPEATS, WAYS, WRITE_TYPES
from tests.support.e2e.root_bucket import master_options
from tests.support.storage.s3_server import S3Server
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

PAUSE_S = float(os.environ.get("PYALLUXIO_PAUSE_S", "0"))
SHORT = {
    "alluxio.master.session.timeout": "3s",
    "alluxio.worker.network.keepalive.time": "1s",
    "alluxio.worker.network.keepalive.timeout": "2s",
}
SIZES = {"alluxio.user.block.size.bytes.default": "1MB"}
KEPT = "is silent; its streams are kept"


@pytest.fixture(scope="module")
def bucket(s3: S3Server) -> str:
    return s3.new_bucket()


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, s3: S3Server, bucket: str) -> Iterator[Cluster]:
    both = SIZES if PAUSE_S else SIZES | SHORT
    master, worker = both | master_options(s3, f"s3://{bucket}/"), both | {clusters.PROCESSES: "2"}
    with clusters.running(tmp_path_factory.mktemp("paused"), master=master, worker=worker) as running:
        yield running


@contextmanager
def stopped_writer(cluster: Cluster, folder: str, how: str = "stopped") -> Iterator[subprocess.Popen[bytes]]:
    with cluster.file_system() as fs:
        fs.create_directory(folder)
    command = [sys.executable, "-m", paused_writer.__name__, folder, json.dumps(cluster.client), how]
    with subprocess.Popen(command, cwd=mounted.ROOT, env=clusters.environment({})) as process:
        try:
            events = os.WSTOPPED | os.WEXITED | os.WNOHANG | os.WNOWAIT
            wait_until(lambda: os.waitid(os.P_PID, process.pid, events), 120, "the writer's pause")
            assert process.poll() is None
            wait_until_silent(cluster, folder)
            yield process
        finally:
            process.kill()


def wait_until_silent(cluster: Cluster, folder: str) -> None:
    kept_count, ends_s = cluster.worker.log_text().count(KEPT), time.monotonic() + PAUSE_S
    wait_until(lambda: time.monotonic() >= ends_s, PAUSE_S + 60, "the end of the pause")
    wait_until(lambda: cluster.worker.log_text().count(KEPT) > kept_count, 120, "the worker's keepalive")
    with cluster.file_system() as fs:
        wait_until(lambda: not list(fs.list_status(folder)), 120, "free names")


def unfinished_blocks(cluster: Cluster) -> list[str]:
    return [name for _, _, names in os.walk(cluster.tier / ".tmp_blocks") for name in names]


@pytest.mark.parametrize("how", ["stopped", pytest.param("suspended", marks=pytest.mark.full)])
def test_a_paused_program_completes_its_files(cluster: Cluster, s3: S3Server, bucket: str, how: str) -> None:
    """A job lost its checkpoint to a pause of a minute."""
    with stopped_writer(cluster, f"/{how}", how) as process:
        process.send_signal(signal.SIGCONT)
        assert process.wait(240) == 0
    with cluster.file_system() as fs:
        assert [name for name in NAMES if fs.read_bytes(f"/{how}/{name}") != DATA] == []
        assert fs.read_bytes(f"/{how}/large") == REPEATS * DATA
    for way in WAYS:
        assert s3.client.get_object(Bucket=bucket, Key=f"{how}/{way}-CACHE_THROUGH")["Body"].read() == DATA


def test_keepalive_ends_a_write_to_a_silent_worker(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The time for last calls is for a worker that stops. After keepalive's verdict it only delays the next attempt."""
    monkeypatch.setattr(read_links, "LAST_CALLS_S", 3600)
    monkeypatch.setattr(read_links, "OPEN_WAIT_S", 30)
    monkeypatch.setattr(read_links, "OPEN_TIMEOUT_S", 30)
    # While the worker's kernel acknowledges packets, gRPC waits a minute for a ping's answer.
    monkeypatch.setattr(connection, "_DATA", (*connection._DATA, ("grpc.http2.ping_timeout_ms", 15_000)))
    with clusters.running(tmp_path, worker={clusters.PROCESSES: "1"}) as own:
        keepalive = {"user_network_streaming_keepalive_time": "4s", "user_network_streaming_keepalive_timeout": "15s"}
        deadline = {"user_streaming_writer_close_timeout": "1min"}
        with own.file_system(user_short_circuit_enabled="false", **keepalive, **deadline) as fs:
            file = fs.create_file("/f", write_type="MUST_CACHE")
            file.write(4 * DATA)
            file.flush()
            assert any(link.has_call for link in read_links._all_links())
            os.kill(own.worker.pid, signal.SIGSTOP)
            try:
                with pytest.raises(Unavailable):
                    file.close()
            finally:
                os.kill(own.worker.pid, signal.SIGCONT)


@pytest.mark.full
@mounted.needs_fuse
def test_paused_mounts_without_staging_complete_their_files(cluster: Cluster) -> None:
    """They have no copy that they could send again."""
    names = [(way, kind) for way in ("local", "link") for kind in WRITE_TYPES]
    with ExitStack() as stack:
        fs, mounts, files = stack.enter_context(cluster.file_system()), [], []
        fs.create_directory("/mounted")
        for way, kind in names:
            client = cluster.client | WAYS[way] | {"alluxio.user.file.writetype.default": kind}
            host = stack.enter_context(mounted.host(cluster.folder / f"{way}-{kind}", client))
            mounts.append(host.mount("staging_size=0", "/mounted"))
        for mount, (way, kind) in zip(mounts, names, strict=True):
            files.append(stack.enter_context((mount.here / f"{way}-{kind}").open("wb")))
            files[-1].write(3 * DATA + DATA[:PAUSED_AT])
        with ExitStack() as pause:
            for process in (each for mount in mounts for each in (mount.supervisor, mount.process) if each):
                process.signal(signal.SIGSTOP)
                pause.callback(process.signal, signal.SIGCONT)
            wait_until_silent(cluster, "/mounted")
        for file in files:
            file.write(DATA[PAUSED_AT:])
            file.close()
        assert [(way, kind) for way, kind in names if fs.read_bytes(f"/mounted/{way}-{kind}") != 4 * DATA] == []


@pytest.mark.full
def test_secure_mode_lets_a_writer_close_before_it_has_renewed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The worker checks the right to store a file again at its end, when the file may still be hidden."""
    monkeypatch.setattr(Session, "add_writer", lambda *_: None)
    with secure.running(tmp_path, master=SHORT) as site, site.file_system("root") as fs:
        free, taken = (fs.create_file(path, write_type="THROUGH") for path in ("/free", "/taken"))
        for file in (free, taken):
            file.write(DATA)
        wait_until(lambda: not list(fs.list_status("/")), what="free names")
        fs.write_bytes("/taken", b"next", write_type="THROUGH")
        free.close()
        with pytest.raises(NotFound):
            taken.close()
        assert [(site.cluster.ufs / name).read_bytes() for name in ("free", "taken")] == [DATA, b"next"]


@pytest.mark.full
def test_a_silent_writer_blocks_neither_its_names_nor_a_drain(cluster: Cluster, s3: S3Server, bucket: str) -> None:
    """This test comes last, since it takes the worker out of service."""
    with stopped_writer(cluster, "/dead") as process, cluster.file_system() as fs:
        for name in NAMES:
            fs.write_bytes(f"/dead/{name}", b"next", write_type="CACHE_THROUGH")
        for status in list(fs.list_status("/")):
            if status.name != "dead":
                fs.delete(status.path, recursive=True, unchecked=True)  # only this worker has some of these files
        assert unfinished_blocks(cluster) and s3.unfinished_uploads(bucket)
        drain = cluster.alluxio("process", "remove-worker", clusters.HOST, user_worker_list_refresh_interval="1s")
        assert drain.returncode == 0, drain.stdout + drain.stderr
        wait_until(lambda: not (unfinished_blocks(cluster) or s3.unfinished_uploads(bucket)), what="the clean-up")
        process.send_signal(signal.SIGCONT)
        assert process.wait(120) == 1
    assert {s3.client.get_object(Bucket=bucket, Key=f"dead/{name}")["Body"].read() for name in NAMES} == {b"next"}
