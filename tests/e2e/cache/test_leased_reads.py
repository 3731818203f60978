"""Hits do not reach the leader: real processes in secure mode, where a hit has the most to check."""

from __future__ import annotations

import os
import signal
from collections.abc import Iterator

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.ownership import score, slot_of
from pyalluxio.errors import NotFound, PermissionDenied
from tests.support.e2e import secure
from tests.support.e2e.cluster import HOST
from tests.support.e2e.epochs import epoch, reader, stored
from tests.support.e2e.secure import SecureCluster
from tests.support.e2e.worker_processes import calls, metric, port_of, until_serving
from tests.support.waiting import wait_until

pytestmark = pytest.mark.usefixtures("patient")


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecureCluster]:
    folder = tmp_path_factory.mktemp("leases")
    with secure.running(folder, workers=2, worker={"alluxio.worker.serving.processes": "2"}) as it:
        for worker in it.cluster.workers:
            until_serving(worker, 1)
        yield it


def until_leased(site: SecureCluster, fs: FileSystem, paths: list[str]) -> None:
    wait_until(lambda: not epoch(site, fs, paths), what="an epoch without the master")


def test_first_pass_over_loaded_files(site: SecureCluster) -> None:
    """The leader would limit the whole cluster; a hit would take two round trips."""
    paths = stored(site, "/loaded", 400)
    with reader(site, "root") as root:
        root.jobs.ended(root.jobs.load("/loaded"))
        wait_until(lambda: metric(site.cluster.master, "Master_LeasedStatuses") >= len(paths))
        ports = list(map(port_of, site.cluster.workers))
        for status in map(root.get_status, paths[:30]):
            asked = max((score(slot_of(status.path.encode()), HOST, port, 1), port) for port in ports)[1]
            assert status.blocks[0].locations[0].address.rpc_port == asked
    for user in ("ann", "bob"):
        with reader(site, user) as fs:
            epoch(site, fs, paths[:10])  # logins
            assert (counted := epoch(site, fs, paths[10:])).total() <= 0.02 * len(paths), counted


def test_changes_are_visible_at_once(site: SecureCluster) -> None:
    """Readers would get old content. After a rename, the blocks are at other workers, which need a grant."""
    old = stored(site, "/old", 30)
    paths = [path.replace("/old", "/new") for path in old]
    with reader(site, "root") as root, reader(site, "ann") as ann:
        until_leased(site, ann, old)
        root.rename("/old", "/new")
        with pytest.raises(NotFound):
            ann.read_bytes(old[0])
        until_leased(site, ann, paths)
        with reader(site, "bob") as remote, site.file_system("eve") as local:
            for fs in (remote, local):
                assert epoch(site, fs, paths)["Authorize"] <= len(site.cluster.workers)  # for the leader's key
        root.write_bytes(paths[0], b"another", overwrite=True)
        assert ann.read_bytes(paths[0]) == b"another"
        root.set_attribute("/new", mode=0o700)
        for _ in range(2):
            with pytest.raises(PermissionDenied):
                ann.read_bytes(paths[1])
            until_leased(site, root, paths[1:])


def test_restart_pause_and_stop(site: SecureCluster) -> None:
    """A restarted master would forget its holders; a worker would wake up with old answers, or stop with a lease."""
    paths, master, worker = stored(site, "/kept", 20), site.cluster.master, site.cluster.worker
    with reader(site, "root") as fs:
        until_leased(site, fs, paths)
        assert master.stop() == 0
        master.start()
        wait_until(lambda: calls(master)["RenewLease"] > 4 and fs.get_status(paths[0]))
        assert metric(master, "Master_LeasedStatuses") == 0
        assert epoch(site, fs, paths)["GetStatus"] == 0
        os.kill(worker.pid, signal.SIGSTOP)
        try:
            fs.rename("/kept", "/moved")
        finally:
            os.kill(worker.pid, signal.SIGCONT)
        for path in paths:
            with pytest.raises(NotFound):
                fs.read_bytes(path)
        assert metric(master, "Master_LeaseExpiries") == 1
        until_leased(site, fs, [path.replace("/kept", "/moved") for path in paths])
        assert worker.stop() == 0
        fs.delete("/moved", recursive=True)
        assert metric(master, "Master_LeaseExpiries") == 1
    worker.start()
