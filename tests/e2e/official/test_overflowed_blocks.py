"""Blocks that official clients write into the under storage because no worker has room for them."""

from __future__ import annotations

import random
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.peer.shells import OfficialShells
from tests.support.e2e.cluster import Cluster, running
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.java]

BLOCK = 1 << 20
ROOM = 4  # blocks
OVERFLOW = {
    "alluxio.user.file.ufs.tier.enabled": "true",
    "alluxio.user.short.circuit.enabled": "false",
    "alluxio.user.block.size.bytes.default": str(BLOCK),
    "alluxio.user.file.reserved.bytes": str(BLOCK),
    "alluxio.user.file.writetype.default": "ASYNC_THROUGH",
}


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with running(tmp_path / "cluster", worker={"alluxio.worker.ramdisk.size": str(ROOM * BLOCK)}) as one:
        yield one


def overflowed(cluster: Cluster) -> list[str]:
    return [file.name for file in cluster.ufs.glob(".alluxio_ufs_blocks*/*")]


@pytest.mark.parametrize("persists", [True, False])
def test_a_file_larger_than_the_worker_is_whole_and_leaves_nothing(
    cluster: Cluster, shells: OfficialShells, tmp_path: Path, persists: bool
) -> None:
    """It waited forever to be persisted, and parts of it stayed in the storage after it was deleted."""
    data = random.Random(7).randbytes((ROOM + 2) * BLOCK + 5)
    (tmp_path / "local").write_bytes(data)

    def fs(*words: str) -> str:
        wait = {"alluxio.user.file.persistence.initial.wait.time": "0" if persists else "-1"}
        outcome = shells.fs({**cluster.client, **OVERFLOW, **wait}, *words)
        assert outcome.code == 0, outcome.text
        return outcome.text

    fs("copyFromLocal", str(tmp_path / "local"), "/f")
    if persists:
        wait_until(lambda: " PERSISTED " in fs("ls", "/f"), 60, "the file being persisted")
        assert (cluster.ufs / "f").read_bytes() == data
    else:
        assert overflowed(cluster)
        with cluster.file_system() as client:
            assert client.read_bytes("/f") == data
        fs("copyToLocal", "/f", str(tmp_path / "back"))
        assert (tmp_path / "back").read_bytes() == data
        fs("rm", "/f")
    wait_until(lambda: not overflowed(cluster), 60, "the blocks in the under storage being deleted")
