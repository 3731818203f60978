"""How many workers a host runs, what each of them gets, and how their copies count."""

from __future__ import annotations

import errno
import json
import os
from pathlib import Path
from unittest.mock import Mock

import pytest

from pyalluxio import conf
from pyalluxio.client import worker_groups
from pyalluxio.client.file_info import WorkerAddress, WorkerInfo
from pyalluxio.errors import ConfigurationError, InvalidArgument
from pyalluxio.processes import local_cluster
from pyalluxio.processes.local.worker_shares import PROCESSES, SIZE_MAX, UPLOAD_MEMORY, workers_beside
from pyalluxio.processes.master.group_service import GRANT_MS, GroupService
from pyalluxio.processes.setup import group_layout
from pyalluxio.processes.setup.group_layout import Content
from pyalluxio.processes.up import fitting, sizes
from pyalluxio.processes.up.host_cache import HostCache
from pyalluxio.processes.up.sizes import GB, MB, QUOTA
from pyalluxio.processes.worker import group_size
from pyalluxio.processes.worker.worker import _address
from pyalluxio.worker.disk.tier_config import tier_directories
from pyalluxio.worker.masters.spare_replicas import _candidates


def pretend(monkeypatch: pytest.MonkeyPatch, cpus: int, memory_gb: int) -> None:
    machine = conf.Machine(cpus=cpus, memory_bytes=memory_gb * GB)
    monkeypatch.setattr(conf.Machine, "room_bytes", lambda self, folder: 1000 * GB)
    monkeypatch.setattr(conf, "Machine", lambda: machine)


def cache_with(folder: Path, count: int, properties: dict[str, str]) -> HostCache:
    cluster = local_cluster.make(folder, 1, 1, properties, lambda moved: None)
    cluster.set_group(count)
    return HostCache(folder, print, cluster=cluster)


@pytest.mark.parametrize(
    ("cpus", "memory_gb", "size_gb", "workers", "processes"),
    [
        (2, 8, None, 1, 1),
        (15, 512, None, 1, 7),
        (16, 31, None, 1, 7),
        (16, 32, None, 2, 4),
        (32, 256, None, 8, 4),
        (64, 512, None, 16, 4),
        (200, 2048, None, 16, 4),
        (200, 8, None, 1, 4),
        (64, 512, 3, 3, 5),
    ],
)
def test_the_workers_follow_the_host(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    cpus: int,
    memory_gb: int,
    size_gb: int | None,
    workers: int,
    processes: int,
) -> None:
    """Together they must take no more than the host has, and a small host or container runs one, as ever."""
    pretend(monkeypatch, cpus, memory_gb)
    fit = fitting.fit(HostCache(tmp_path, print), size_gb and size_gb * GB, None, {})
    cluster = cache_with(tmp_path, fit.worker_count, fit.properties).existing
    own = [cluster.properties_of(member) for member in cluster.workers]
    assert [int(each[PROCESSES]) for each in own] == [processes] * workers
    assert sum(int(each[QUOTA]) for each in own) == (size_gb or 500) * GB
    assert sum(int(each[UPLOAD_MEMORY]) for each in own) == min(workers * 512 * MB, memory_gb * GB // 16)


def test_a_large_cluster_gets_one_worker_for_a_host() -> None:
    """A hundred hosts with 16 each would be too many for the leader, and for each process of a job."""
    counts: list[int] = []
    for _ in range(100):
        counts.append(min(12, workers_beside(sum(counts))))
    assert counts == [12] * 10 + [8] + [1] * 89


def test_a_folder_keeps_its_workers_until_an_option_changes_them(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another number would lose most of its hits."""
    pretend(monkeypatch, 64, 512)
    kept = {QUOTA: str(100 * GB), UPLOAD_MEMORY: str(512 * MB), PROCESSES: "16"}
    cache = cache_with(tmp_path, 1, kept)
    assert [fitting.fit(cache, size, None, {}).worker_count for size in (None, 200 * GB)] == [1, 1]
    changed = fitting.fit(cache, None, "auto", {})
    assert (changed.worker_count, changed.properties[UPLOAD_MEMORY]) == (16, str(8 * GB))
    assert changed.properties[PROCESSES] == "64" and QUOTA not in changed.properties
    assert (
        UPLOAD_MEMORY not in fitting.fit(cache_with(tmp_path, 1, kept | {UPLOAD_MEMORY: "1GB"}), None, 4, {}).properties
    )
    for size_bytes, given in ((512 * MB, {}), (None, {sizes.QUOTA: "512MB"})):
        with pytest.raises(InvalidArgument, match="too small for 16 workers, which need 1 GB"):
            fitting.fit(cache_with(tmp_path, 16, kept), size_bytes, None, given)


def test_the_directories_of_a_user_are_divided(tmp_path: Path) -> None:
    """Two workers cannot have one folder, and each with the whole quota would overfill the disks."""
    tiers = {
        "alluxio.worker.tieredstore.levels": "2",
        QUOTA: "2GB",
        "alluxio.worker.tieredstore.level1.alias": "HDD",
        "alluxio.worker.tieredstore.level1.dirs.path": "/a,/b/",
        "alluxio.worker.tieredstore.level1.dirs.quota": "4GB,8GB",
    }
    cluster = cache_with(tmp_path, 2, tiers).existing
    cluster.write()
    assert json.loads((tmp_path / "cluster.json").read_text()).keys().isdisjoint({"members", "own"}), "as 0.6 reads it"
    assert local_cluster.open_existing(tmp_path) == cluster
    found = [tier_directories(cluster.configuration_of(member)) for member in cluster.workers]
    assert [[(Path(each.path).parent, each.spec.capacity_bytes // GB) for each in own] for own in found] == [
        [(tmp_path / "worker1/tier", 1), (Path("/a"), 2), (Path("/b"), 4)],
        [(tmp_path / "worker2/tier", 1), (Path("/a/worker2"), 2), (Path("/b/worker2"), 4)],
    ]


def by_hand(folder: Path, cpus: int, memory_gb: int, more: dict[str, str]) -> conf.Configuration:
    own = {"alluxio.home": str(folder), "alluxio.worker.tieredstore.level0.dirs.path": str(folder), QUOTA: "100GB"}
    return conf.Configuration(machine=conf.Machine(cpus=cpus, memory_bytes=memory_gb * GB)).with_overrides(own | more)


@pytest.mark.parametrize(
    ("cpus", "memory_gb", "in_memory_gb", "more", "size"),
    [
        (64, 512, 0, {}, 16),
        (15, 512, 0, {}, 1),
        pytest.param(200, 5, 1, {}, 1, id="the limit of the chart"),
        pytest.param(64, 128, 110, {}, 4, id="a limit that the cache nearly fills"),
        (64, 512, 0, {SIZE_MAX: "3"}, 3),
        (64, 512, 0, {worker_groups.ENABLED: "true"}, 1),
        (64, 512, 0, {"alluxio.worker.rpc.port": "0"}, 1),
    ],
)
def test_a_worker_by_hand_follows_its_host(
    tmp_path: Path, cpus: int, memory_gb: int, in_memory_gb: int, more: dict[str, str], size: int
) -> None:
    """A pod would be killed at its limit if the buffers of its workers did not fit beside the cache."""
    host = by_hand(tmp_path, cpus, memory_gb, more)
    assert group_layout.fitting_size(host, [Content(None, in_memory_gb * GB)]) == size


def test_the_workers_by_hand_have_one_range_of_ports_and_the_sizes_of_up(tmp_path: Path) -> None:
    host = by_hand(tmp_path, 64, 512, {group_layout.DIRECT_PORT: "29996"})
    workers = [host.with_overrides(share) for share in group_layout.shares(host, 16)]
    keys = (group_layout.RPC_PORT, group_layout.WEB_PORT)
    assert [each.integer(key) for each in workers for key in keys] == list(range(29999, 30031))
    assert [each.integer(group_layout.DIRECT_PORT) for each in workers] == [29996] + [0] * 15
    assert len({tier_directories(each)[0].path for each in workers}) == 16
    found = {(each.integer(PROCESSES), each.size_bytes(UPLOAD_MEMORY), *each.sizes_bytes(QUOTA)) for each in workers}
    assert found == {(4, 512 * MB, 100 * GB // 16)}


def test_a_directory_says_how_many_workers_have_used_it(tmp_path: Path) -> None:
    """With more, its hits would be lost, and with fewer its unstored files."""

    def size(more: dict[str, str]) -> int | None:
        directories = group_layout.directories(by_hand(tmp_path, 64, 512, more))
        return group_layout.kept_size([*map(group_layout.examine, directories), Content(None)])

    assert size({}) is None
    assert size({"alluxio.worker.data.folder": "/"}) == 1, "that worker would delete the subfolders"
    (tmp_path / "alluxioworker").mkdir()
    (tmp_path / "alluxioworker/16777216").touch()
    assert size({}) == 1
    group_layout.record(tmp_path, 3)
    assert size({SIZE_MAX: "1"}) == 3
    if os.geteuid() == 0:
        os.chown(tmp_path / group_layout.name_of(3), 54321, -1)
        assert size({}) == 2, "another user has made that folder"


async def test_a_failing_disk_does_not_make_a_host_run_one_worker(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After its repair, the unstored files of all further workers were missing."""
    monkeypatch.setattr(group_layout, "numbers_in", Mock(side_effect=OSError(errno.EIO, "Input/output error")))
    with pytest.raises(ConfigurationError, match="cannot be read"):
        await group_size.decide(by_hand(tmp_path, 64, 512, {}), Mock())
    for host in (by_hand(tmp_path, 64, 512, {SIZE_MAX: "1"}), by_hand(tmp_path, 8, 32, {})):
        assert (await group_size.decide(host, Mock())).worker_count == 1


def test_hosts_that_start_together_share_the_limit_of_the_cluster() -> None:
    """None of their workers has registered when they ask."""
    live: list[str] = []
    now_ms = 0
    leader = GroupService(lambda: live, lambda: now_ms)
    assert [leader.grant(f"host{number}", 12) for number in range(100)] == [12] * 10 + [8] + [1] * 89
    live += [f"host{number}" for number in range(10) for _ in range(12)]
    assert leader.grant("host0", 12) == 12, "a pod that is replaced keeps its share"
    now_ms += GRANT_MS
    assert leader.grant("late", 12) == 8


def test_the_pods_of_a_node_are_one_group() -> None:
    """Each has a host name of its own, but they fail together."""

    def group_of(pod: str, is_enabled: str) -> str:
        own = {"alluxio.worker.hostname": pod, "alluxio.locality.node": "10.0.0.7", worker_groups.ENABLED: is_enabled}
        return worker_groups.group_in(_address(conf.Configuration().with_overrides(own), 29999, 30000))

    assert [group_of("a", "true"), group_of("b", "true"), group_of("c", "false")] == ["10.0.0.7", "10.0.0.7", ""]


def worker(host: str, port: int, *, is_grouped: bool = True) -> WorkerInfo:
    tiers = ((worker_groups.TIER, host),) if is_grouped else ()
    return WorkerInfo(port, WorkerAddress(host, port, port, tiers=tiers), "ACTIVE", GB, 0)


def test_a_hot_block_goes_to_other_hosts_first() -> None:
    """A second copy of a model on its host would only take CPU time and the page cache."""
    a1, a2, b1, b2 = workers = [worker(host, port) for host in "ab" for port in (1, 2)]
    assert _candidates(workers, {a1.address}, 64 * MB) == _candidates(workers, {a1.address}, MB) == [b1, b2]
    assert _candidates(workers, {a1.address, b1.address}, 64 * MB) == []
    assert _candidates(workers, {a1.address, b1.address}, MB) == [a2, b2]
    by_hand = [worker("a", port, is_grouped=False) for port in (1, 2)]
    assert _candidates(by_hand, {by_hand[0].address}, 64 * MB) == by_hand[1:]
