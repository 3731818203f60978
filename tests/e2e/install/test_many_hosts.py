"""Commands for many hosts, typed on one of four that share a network: real ssh, own file systems, an ordinary user.

The guide's own steps are in test_guide.py; here is what a reader of it does later, or gets wrong.
"""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from tests.support.hosts import archive
from tests.support.hosts.cluster import Cluster
from tests.support.hosts.network import Network
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.hosts, pytest.mark.full]

MASTERS = ["h1", "h2", "h3"]
SITE = """\
alluxio.master.hostname=h1
alluxio.master.embedded.journal.addresses=h1:19200,h2:19200,h3:19200
alluxio.master.mount.table.root.ufs=/mnt/ufs
alluxio.worker.ramdisk.size=128MB
"""
SECRET = "hush-hush"
# Writes until it is stopped, then reads all of it again.
WRITER = """
import pathlib, time, pyalluxio
count, longest_s = 0, 0.0
with pyalluxio.FileSystem() as fs:
    while not pathlib.Path("/tmp/stop").exists():
        began_s = time.monotonic()
        fs.write_bytes(f"/rolled/{count}", b"%d" % count, recursive=True, write_type="CACHE_THROUGH")
        longest_s = max(longest_s, time.monotonic() - began_s)
        count += 1
        pathlib.Path("/tmp/begun").touch()
    lost = [number for number in range(count) if fs.read_bytes(f"/rolled/{number}") != b"%d" % number]
print("written", count, "lost", lost, "longest call", round(longest_s, 1), "s")
"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    packed = archive.make()
    with Network([*MASTERS, "w1"]) as network:
        # One host has no rsync.
        network["h3"].run_as_root("touch /run/none; rsync=$(command -v rsync) && mount --bind /run/none $rsync || true")
        cluster = Cluster(network, "h1")
        cluster.install(packed, MASTERS, ["w1"], SITE)
        cluster.alluxio("init format")
        cluster.alluxio(f"process start all -Ds3a.secretKey={SECRET}")
        yield cluster


def test_every_master_keeps_its_own_name(cluster: Cluster) -> None:
    """Two masters of one name would be one member of the quorum with two journals."""
    for host in ("h2", "h3"):
        name = cluster.network[host].run("grep hostname alluxio/conf/alluxio-site.properties").stdout
        assert name == f"alluxio.master.hostname={host}\n"
    assert {row["journal"] for row in cluster.masters().values()} == {f"{host}:19200" for host in MASTERS}


@pytest.mark.parametrize("host", ["h1", "h2", "w1"])
def test_a_credential_is_on_no_command_line(cluster: Cluster, host: str) -> None:
    """`ps` shows command lines to all users of a host; the environment belongs to one."""
    count = "cat /proc/[0-9]*/{} 2> /dev/null | tr '\\0' '\\n' | grep -c '[h]ush-hush'; true"
    assert cluster.network[host].run_as_root(count.format("cmdline")) == "0\n"
    assert int(cluster.network[host].run_as_root(count.format("environ"))) > 0


def test_masters_are_restarted_under_a_writing_client(cluster: Cluster) -> None:
    """This is the purpose of a rolling restart: it needs no maintenance window."""
    worker = cluster.network["w1"]
    (worker.root / "tmp/writer.py").write_text(WRITER)
    environ = "PYTHONPATH=$(echo ~/alluxio/lib/*-python*) ALLUXIO_CONF_DIR=~/alluxio/conf"
    worker.run(f"{environ} nohup python3 -P /tmp/writer.py > /tmp/written 2>&1 &")
    before = cluster.masters()
    wait_until((worker.root / "tmp/begun").exists, 120, "the first file")
    said = cluster.alluxio("process restart masters --rolling")
    worker.run("touch /tmp/stop")
    wait_until(lambda: worker.run("pgrep -f [w]riter.py").returncode, 120, "the end of the writer")
    written = worker.run("cat /tmp/written").stdout
    assert "lost []" in written, written
    after = cluster.masters()
    assert all(after[host]["pid"] != before[host]["pid"] for host in MASTERS)
    (leader,) = (host for host in MASTERS if before[host]["role"] == "LEADER")
    assert said.index(f"{leader}: restarting") > said.index("moving the leadership"), said


def test_the_first_master_that_does_not_come_back_ends_the_restart(cluster: Cluster) -> None:
    before = cluster.masters()
    first = next(host for host in MASTERS if before[host]["role"] == "STANDBY")
    site = "alluxio/conf/alluxio-site.properties"
    cluster.network[first].run(f"echo alluxio.master.web.port=22 >> {site}")
    said = cluster.alluxio("process restart masters --rolling", exit_code=1)
    assert f"The master of {first} did not restart" in said
    after = cluster.masters()
    assert [after[host]["pid"] == before[host]["pid"] for host in MASTERS] == [host != first for host in MASTERS]
    said = cluster.alluxio("process restart masters --rolling", exit_code=1)
    assert f"{first}:19200 does not participate" in said, "one more would cost the majority"
    cluster.network[first].run(f"sed -i /web.port/d {site}")
    assert "already running" in cluster.alluxio("process start masters")
    assert [row["health"] for row in cluster.masters().values()] == ["healthy"] * 3


def test_an_emptied_master_follows_one_that_its_properties_do_not_list(cluster: Cluster) -> None:
    """Its journal knows nothing of the new one either, which leads by now."""
    network, site = cluster.network, "alluxio/conf/alluxio-site.properties"
    network["w1"].run(f"cp {site} /tmp/site && sed -i 's/hostname=.*/hostname=w1/; s/h3:19200/&,w1:19200/' {site}")
    cluster.alluxio("process stop master", at="h3")
    assert "Start h3:19200" in cluster.alluxio("process start master", exit_code=1, at="w1"), "not all answer"
    cluster.alluxio("process start master", at="h3")
    elect = "cd ~/alluxio && bin/alluxio quorum elect -address w1:19200"
    wait_until(lambda: network["w1"].run(elect).returncode == 0, 60, "a fourth member, which leads")
    cluster.alluxio("process stop master", at="h3")
    cluster.alluxio("journal format -y", at="h3")
    cluster.alluxio("process start master", at="h3")
    wait_until(lambda: "UNAVAILABLE" not in cluster.alluxio("quorum info"), 60, "an answer of h3 to its leader")
    cluster.alluxio("quorum elect -address h1:19200")
    cluster.alluxio("quorum remove -domain MASTER -address w1:19200")
    network["w1"].run(f"cp /tmp/site {site}")
    assert [row["health"] for row in cluster.masters().values()] == ["healthy"] * 3


def test_a_worker_whose_mount_is_missing_stores_nothing(cluster: Cluster) -> None:
    """After a restart of its host every file would go to the folder below the mount point, invisible to other hosts."""
    worker = cluster.network["w1"]
    worker.run_as_root("mount -t tmpfs -o mode=1777 tmpfs /mnt/ufs")
    copy = (
        "fs copyFromLocal -Dalluxio.user.file.writetype.default=CACHE_THROUGH -Dalluxio.user.rpc.retry.max.duration=2s"
    )
    said = cluster.alluxio(f"{copy} README.md /stored", exit_code=1)
    assert "/mnt/ufs on w1 is not the master's folder" in said
    assert worker.run("find /mnt/ufs -type f").stdout == ""
    worker.run_as_root("umount /mnt/ufs")
    cluster.alluxio(f"{copy} README.md /stored_now")
    assert "stored_now" in cluster.network["h1"].run("ls /mnt/ufs").stdout


def test_formatting_asks_once_for_all_and_leaves_the_under_storage(cluster: Cluster) -> None:
    checksums = "cd /mnt/ufs && find . -type f | sort | xargs md5sum"
    before = cluster.network["h1"].run(checksums).stdout
    assert before.count("\n") > 0
    assert "Nothing was formatted on any host" in cluster.alluxio("init format -y", exit_code=1)
    cluster.alluxio("process stop all")
    said = cluster.alluxio("init format", exit_code=2)
    assert all(f"\n  {host}\n    /" in said for host in MASTERS)
    assert "Add -y" in said
    cluster.alluxio("init format -y")
    assert cluster.network["h1"].run(checksums).stdout == before
    cluster.alluxio("process start all")
    assert "/rolled/0" in cluster.alluxio("fs ls /rolled"), "the files are found again"
