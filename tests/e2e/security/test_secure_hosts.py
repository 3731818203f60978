"""`init secure` on four hosts that share a network: real ssh, own file systems, an ordinary user."""

from __future__ import annotations

import pytest

from tests.support.hosts import archive
from tests.support.hosts.cluster import Cluster
from tests.support.hosts.network import Network

pytestmark = [pytest.mark.e2e, pytest.mark.hosts, pytest.mark.full]

MASTERS = ["h1", "h2", "h3"]
SITE = """\
alluxio.master.hostname=h1
alluxio.master.embedded.journal.addresses=h1:19200,h2:19200,h3:19200
alluxio.master.mount.table.root.ufs=/mnt/ufs
alluxio.worker.ramdisk.size=128MB
alluxio.worker.serving.processes=1
"""


def test_a_quorum_is_secured_and_gets_a_further_host() -> None:
    """Each certificate needs the names that the other hosts use, and a copy of `conf` must not spread a key."""
    packed = archive.make()
    with Network([*MASTERS, "w1"]) as network:
        cluster = Cluster(network, "h1")
        cluster.install(packed, MASTERS, ["h2"], SITE)
        cluster.alluxio("init secure")
        cluster.name_hosts("workers", ["w1"])
        cluster.alluxio("init copy-dir .")
        said = cluster.alluxio("init secure")
        assert ("w1: new certificate for w1" in said, said.count("is still good")) == (True, 3), said
        keys = {host: network[host].run("find alluxio/conf -name '*.key' -exec cksum {} +").stdout for host in MASTERS}
        assert [len(listed.splitlines()) for listed in keys.values()] == [2, 1, 1]
        assert keys["h2"] != keys["h3"]

        cluster.alluxio("init format")
        assert "Warning" not in cluster.alluxio("process start all")
        cluster.alluxio("fs copyFromLocal README.md /README.md")
        assert "pyalluxio" in cluster.alluxio("fs head /README.md", at="w1")
        cluster.alluxio("auth certificate create alice --output /mnt/ufs/alice")
        refused = network["w1"].run("ALLUXIO_CONF_DIR=/mnt/ufs/alice alluxio/bin/alluxio fs rm /README.md")
        assert "user=alice" in refused.stdout
