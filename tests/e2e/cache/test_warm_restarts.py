"""Restarts keep the cache warm: no block is fetched again, and the leader hands out no status again."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

import pytest

from pyalluxio.client import FileSystem
from pyalluxio.client.file_info import WorkerAddress
from pyalluxio.errors import NotFound, PermissionDenied, Unavailable
from pyalluxio.master.namespace.freshness.max_ages import MAX_AGE
from tests.support.e2e import secure
from tests.support.e2e.cluster import ServerProcess
from tests.support.e2e.epochs import epoch, reader, stored
from tests.support.e2e.secure import SecureCluster
from tests.support.e2e.worker_processes import metric
from tests.support.waiting import wait_until

pytestmark = pytest.mark.usefixtures("patient")

KEPT_TABLE, KEPT_LOCATIONS = "Keeping the saved table", "those of its last stop"
FILE_COUNT = 200


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SecureCluster]:
    with secure.running(tmp_path_factory.mktemp("warm"), workers=2, master={MAX_AGE: "immutable"}) as it:
        yield it


def until_leased(fs: FileSystem, paths: list[str]) -> None:
    look_up = fs._core.context.hits.look_up
    wait_until(lambda: None not in [fs._run(look_up(path, 0)) for path in paths], what="all statuses at the workers")


def reaches(fs: FileSystem, worker: WorkerAddress) -> bool:
    """gRPC waits for up to a second before it connects again. Until then the worker is still away for that client."""

    async def connect() -> bool:
        with suppress(Unavailable):
            await fs._core.context.channel(worker).connect()
            return True
        return False

    return fs._run(connect())


def leased(site: SecureCluster, fs: FileSystem, top: str) -> list[str]:
    paths = stored(site, top, FILE_COUNT)
    fs.jobs.ended(fs.jobs.load(top))
    until_leased(fs, paths)
    return paths


def only_cached(site: SecureCluster, paths: list[str]) -> None:
    """Delete files behind the cluster's back, so that a second fetch fails."""
    for path in paths:
        (site.cluster.ufs / path[1:]).unlink()


def start(worker: ServerProcess) -> None:
    before = worker.log_text().count(KEPT_TABLE)
    worker.start()
    wait_until(lambda: worker.log_text().count(KEPT_TABLE) > before, what="the first renewal")


def test_a_rolling_restart_in_an_epoch(site: SecureCluster) -> None:
    """Each upgrade would send a job to the storage, or serve what was deleted or closed during it."""
    master = site.cluster.master
    with reader(site, "root") as root, reader(site, "ann") as ann:
        paths = leased(site, root, "/rolling")
        changed, while_away, rest = paths[:16], paths[16:24], paths[24:]
        only_cached(site, rest)
        until_leased(ann, paths)
        kept_count = master.log_text().count(KEPT_LOCATIONS)
        for number, worker in enumerate(site.cluster.workers):
            assert worker.stop() == 0
            epoch(site, ann, while_away[number::2])
            for deleted, closed in (pairs := list(zip(changed[number::4], changed[number + 2 :: 4], strict=True))):
                root.delete(deleted)
                root.set_attribute(closed, mode=0o600)
            start(worker)
            wait_until(lambda: all(reaches(ann, each.address) for each in root.workers()))
            epoch(site, ann, rest[number::2])
            for deleted, closed in pairs:
                with pytest.raises(NotFound):
                    ann.read_bytes(deleted)
                with pytest.raises(PermissionDenied):
                    ann.read_bytes(closed)
        assert master.log_text().count(KEPT_LOCATIONS) == kept_count + 2
        assert metric(master, "Master_LeaseExpiries") == 0


def test_the_whole_cluster_restarts(site: SecureCluster) -> None:
    """`down` and `up` would cost the leader a status for each file. One worker finds no leader when it stops."""
    master, (first, second) = site.cluster.master, site.cluster.workers
    with reader(site, "root") as fs:
        only_cached(site, paths := leased(site, fs, "/whole"))
    assert [each.stop() for each in (first, master, second)] == [0, 0, 0]
    master.start()
    start(second)
    start(first)
    with reader(site, "root") as fs:
        until_leased(fs, paths)
    assert metric(master, "Master_LeasedStatuses") < FILE_COUNT / 10
