"""Copies of blocks with real workers: they are made, replaced after a loss, and removed; never the only one."""

from __future__ import annotations

import random
from collections.abc import Iterator

import pytest

from pyalluxio import FileSystem
from tests.peer.shells import OfficialShells
from tests.support.e2e.cluster import Cluster, running
from tests.support.waiting import wait_until

pytestmark = pytest.mark.e2e

SIZE = 300_000
BLOCK = 100_000


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    settings = {"alluxio.master.replication.check.interval": "4s"}
    with running(tmp_path_factory.mktemp("replication"), workers=3, master=settings) as one:
        yield one


def write(fs: FileSystem, path: str, write_type: str) -> bytes:
    data = random.Random(path).randbytes(SIZE)
    with fs.open(path, "wb", write_type=write_type, block_size_bytes=BLOCK) as file:
        file.write(data)
    return data


def holders(fs: FileSystem, path: str) -> list[set[int]]:
    """Return the ports of the workers that have each block."""
    return [{place.address.rpc_port for place in block.locations} for block in fs.get_status(path).blocks]


def counts(fs: FileSystem, path: str) -> list[int]:
    return [len(ports) for ports in holders(fs, path)]


def set_replication(cluster: Cluster, *words: str) -> str:
    done = cluster.alluxio("fs", "setReplication", *words)
    assert done.returncode == 0, done.stderr
    return done.stdout


def test_a_file_survives_the_worker_that_had_it(cluster: Cluster) -> None:
    """The result of a job that was written to the cache only has no other place to come back from."""
    with cluster.file_system() as fs:
        data = write(fs, "/result", "MUST_CACHE")
        first = holders(fs, "/result")
        shown = set_replication(cluster, "--min", "2", "/result")
        assert shown == "Changed the replication level of /result\nreplicationMin was set to 2\n\n"
        wait_until(lambda: counts(fs, "/result") == [2, 2, 2], what="the second copies")
        port = first[0].pop()
        lost = next(each for each in cluster.workers if each.properties["alluxio.worker.rpc.port"] == str(port))
        lost.kill()
        with fs.open("/result", "rb") as file:
            assert file.read() == data
        wait_until(
            lambda: [len(ports - {port}) for ports in holders(fs, "/result")] == [2, 2, 2],
            60,
            "copies on other workers",
        )
        lost.start()

        set_replication(cluster, "--min", "0", "--max", "1", "/result")
        wait_until(lambda: counts(fs, "/result") == [1, 1, 1], what="one copy of each block")
        with fs.open("/result", "rb") as file:
            assert file.read() == data


def test_a_stored_file_is_loaded_and_released(cluster: Cluster) -> None:
    """A lookup table that every job reads should be on every worker before the first one begins."""
    (cluster.ufs / "table").write_bytes(b"t" * SIZE)
    assert cluster.alluxio("fs", "ls", "/table").returncode == 0
    with cluster.file_system(user_block_size_bytes_default=str(BLOCK)) as fs:
        set_replication(cluster, "-R", "--min", "3", "/table")
        wait_until(lambda: set(counts(fs, "/table")) == {3}, what="three copies")
        set_replication(cluster, "--min", "0", "--max", "2", "/table")
        wait_until(lambda: set(counts(fs, "/table")) == {2}, what="two copies")


def test_a_pinned_file_is_moved_to_its_medium(cluster: Cluster) -> None:
    """The other workers have memory only: one with an SSD gets a copy, and then moves it there."""
    tiers = {"alluxio.worker.tieredstore.levels": "2"}
    for level, alias in enumerate(("MEM", "SSD")):
        prefix = f"alluxio.worker.tieredstore.level{level}"
        tiers[f"{prefix}.alias"] = alias
        tiers[f"{prefix}.dirs.path"] = str(cluster.folder / f"tier-{alias}")
        tiers[f"{prefix}.dirs.mediumtype"] = alias
        tiers[f"{prefix}.dirs.quota"] = "100MB"
    with cluster.file_system() as fs:
        data = write(fs, "/lookup", "MUST_CACHE")
        cluster.add_worker(tiers)
        assert cluster.alluxio("fs", "pin", "/lookup", "SSD").returncode == 0

        def media() -> list[set[str]]:
            return [{place.medium_type for place in block.locations} for block in fs.get_status("/lookup").blocks]

        wait_until(lambda: all("SSD" in each for each in media()), what="copies on the SSD")
        with fs.open("/lookup", "rb") as file:
            assert file.read() == data


def test_a_file_is_copied_to_the_host_that_reads_it(cluster: Cluster) -> None:
    """A job that reads its data again and again should not load the network each time."""
    with cluster.file_system() as fs:
        data = write(fs, "/read", "MUST_CACHE")
    host = "127.0.0.2"
    cluster.add_worker({"alluxio.worker.hostname": host, "alluxio.worker.bind.host": host})
    with cluster.file_system(user_hostname=host, user_file_passive_cache_enabled="true") as fs:

        def hosts() -> list[set[str]]:
            return [{place.address.host for place in block.locations} for block in fs.get_status("/read").blocks]

        assert not any(host in each for each in hosts())
        assert fs.read_bytes("/read") == data
        wait_until(lambda: all(host in each for each in hosts()), what="copies on the reader's host")


@pytest.mark.java
def test_the_official_command_says_the_same(cluster: Cluster, shells: OfficialShells) -> None:
    """Scripts compare the output, and branch on the exit code."""
    with cluster.file_system() as fs:
        write(fs, "/same", "MUST_CACHE")
    for words in (["--min", "1", "/same"], ["-R", "--max", "3", "--min", "1", "/same"], ["--max", "-1", "/same"]):
        official = shells.fs(cluster.client, "setReplication", *words)
        assert (official.code, official.text) == (0, set_replication(cluster, *words))
    for words in (["/same"], ["--min", "-2", "/same"], ["--min", "3", "--max", "2", "/same"]):
        official = shells.fs(cluster.client, "setReplication", *words)
        own = cluster.alluxio("fs", "setReplication", *words)
        print(official.code, official.text, own.returncode, own.stdout, own.stderr)
        assert official.code != 0 and own.returncode != 0
