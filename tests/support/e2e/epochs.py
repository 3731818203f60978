"""A data set in a secure cluster, and remote readers whose calls to the master are counted."""

from __future__ import annotations

import random
from collections import Counter

from pyalluxio.client import FileSystem
from tests.support.e2e.secure import SecureCluster
from tests.support.e2e.worker_processes import calls

REMOTE = {
    "alluxio.user.hedging.enabled": "false",  # a busy machine would cause further requests
    "alluxio.user.short.circuit.enabled": "false",
    "alluxio.user.hostname": "client.invalid",
}
# The calls that reads cause; the others follow the time.
OF_READS = ("GetStatus", "GetBlockInfo", "GetFileInfo", "Authorize", "ReportReads")


def reader(site: SecureCluster, user: str) -> FileSystem:
    return FileSystem(properties=site.certified(user) | REMOTE)


def stored(site: SecureCluster, top: str, count: int) -> list[str]:
    """Store files whose content is their name, and return their paths in a shuffled order."""
    paths = [f"{top}/{number % 10}/{number}" for number in range(count)]
    for path in paths:
        file = site.cluster.ufs / path[1:]
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(file.name)
    return random.Random(1).sample(paths, count)


def epoch(site: SecureCluster, fs: FileSystem, paths: list[str]) -> Counter[str]:
    """Read files, and return the calls to the master for that."""
    before = calls(site.cluster.master)
    for path in paths:
        assert fs.read_bytes(path).decode() == path.rpartition("/")[2]
    return Counter({rpc: count for rpc, count in (calls(site.cluster.master) - before).items() if rpc in OF_READS})
