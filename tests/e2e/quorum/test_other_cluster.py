"""Another cluster's master stands where a worker expects its own: hosts and ports are given to others."""

from __future__ import annotations

import http.client
import json
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import pytest

from pyalluxio.journal.disk.format import format_journal
from tests.support.e2e import cluster
from tests.support.e2e.cluster import Cluster, master_process
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

REFUSED = "The blocks of this worker belong to cluster"


@contextmanager
def other_cluster(folder: Path, address: str) -> Iterator[Cluster]:
    """Run the master of a new cluster at an address; its workers are ended with it."""
    (folder / "ufs").mkdir(parents=True)
    client, master = master_process(folder, {"alluxio.master.rpc.port": address.rpartition(":")[2]})
    format_journal(master.properties["alluxio.master.journal.folder"])
    client["alluxio.master.rpc.port"] = master.properties["alluxio.master.rpc.port"]
    other = Cluster(folder, client, master)
    try:
        master.start()
        yield other
    finally:
        other.tell()
        for server in other.processes:
            if server.is_running:
                server.kill()


def readiness(served: Cluster) -> dict[str, object]:
    connection = http.client.HTTPConnection(
        cluster.HOST, int(served.worker.properties["alluxio.worker.web.port"]), timeout=30
    )
    with closing(connection):
        connection.request("GET", "/health/ready")
        return json.load(connection.getresponse())


def test_only_a_worker_without_directories_calls_itself_new(tmp_path: Path) -> None:
    """While the masters are down, `helm uninstall` deletes new workers without persisting anything."""

    def is_new_without_a_master() -> bool:
        waits = own.worker.log_text().count("Waiting for a master to load")
        own.worker.spawn()
        wait_until(lambda: own.worker.log_text().count("Waiting for a master to load") > waits, 60, "its wait")
        answer = readiness(own)
        own.worker.kill()
        return answer.get("isNew", False)

    with cluster.running(tmp_path) as own:
        assert "isNew" not in readiness(own)
        own.master.kill()
        own.worker.kill()
        assert not is_new_without_a_master()
        own.worker.properties["alluxio.worker.tieredstore.level0.dirs.path"] = str(tmp_path / "unused")
        assert is_new_without_a_master()


def test_a_worker_keeps_to_its_cluster(tmp_path: Path) -> None:
    """Block ids begin at the same number everywhere, so readers of the other cluster got the bytes of this one."""
    with cluster.running(tmp_path / "own") as own:
        with own.file_system() as files:
            files.write_bytes("/f", b"own", write_type="MUST_CACHE")
        own.master.kill()
        with other_cluster(tmp_path / "other", own.address) as other:
            (other.ufs / "f").write_bytes(b"not")
            wait_until(lambda: REFUSED in own.worker.log_text(), 60, "a refusal")
            wait_until(lambda: not readiness(own)["isReady"], 60, "the worker's own report that it is not ready")
            other.add_worker()
            assert json.loads(other.alluxio("info", "report").stdout)["liveWorkers"] == 1
            with other.file_system() as files:
                assert files.read_bytes("/f") == b"not"
            # Started now, it says what to do, and touches nothing.
            own.worker.stop()
            own.worker.spawn()
            wait_until(lambda: not own.worker.is_running, 60, "the end of the worker")
            assert "alluxio cache format" in own.worker.last_words(5)
        own.master.start()
        own.worker.start()
        with own.file_system() as files:
            assert files.read_bytes("/f") == b"own"
