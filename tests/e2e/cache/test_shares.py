"""Fair shares in a real cluster, with stated names: a charge that is lost on its way would void the quotas."""

from __future__ import annotations

import json
import os
import urllib.request
from collections.abc import Iterator
from contextlib import suppress

import pytest

from pyalluxio import FileSystem
from pyalluxio.errors import FailedPrecondition, InvalidArgument, NotFound, ResourceExhausted
from tests.support.e2e import cluster
from tests.support.e2e.cluster import HOST, Cluster
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

MB = 1 << 20
FILE, CACHE = MB // 2, 16 * MB
REMOTE = {"user_short_circuit_enabled": "false"}


@pytest.fixture(scope="module")
def running(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    master, worker = {"alluxio.user.block.size.bytes.default": "1MB"}, {"alluxio.worker.ramdisk.size": "16MB"}
    with cluster.running(tmp_path_factory.mktemp("shares"), master=master, worker=worker) as running:
        yield running


@pytest.fixture
def root(running: Cluster) -> Iterator[FileSystem]:
    """The superuser's client, in an empty cache whose worker knows that there are shares."""
    with running.file_system() as fs:

        def is_set() -> bool:
            with suppress(FailedPrecondition):  # a new cluster raises its feature level after a moment
                return fs.quotas.set(default=True, priority="normal") is not None
            return False

        wait_until(is_set)
        [probe] = stored(running, "probe", 1)
        with user(running, "probe") as other:
            wait_until(lambda: other.read_bytes(probe) and cached(fs).get("probe"), what="a charge")
        fs.delete("/probe", recursive=True)
        yield fs
        for info in fs.list_status("/"):
            fs.delete(info.path, recursive=True, unchecked=True)
        wait_until(lambda: not cached(fs), what="an empty cache")
        for quota in fs.quotas.all():
            if quota.kind != "default":
                fs.quotas.remove(**{quota.kind: quota.name})


def user(running: Cluster, name: str, **properties: str) -> FileSystem:
    return running.file_system(security_login_username=name, **properties)


def stored(running: Cluster, folder: str, count: int) -> list[str]:
    """Put files that anyone may pin into the under storage."""
    (running.ufs / folder).mkdir()
    for number in range(count):
        (running.ufs / folder / str(number)).write_bytes(os.urandom(FILE))
        (running.ufs / folder / str(number)).chmod(0o666)
    (running.ufs / folder).chmod(0o777)
    return [f"/{folder}/{number}" for number in range(count)]


def cached(root: FileSystem, figure: str = "cached_bytes") -> dict[str, int]:
    """Return the usage in files."""
    return {quota.name: getattr(quota, figure) // FILE for quota in root.quotas.all() if getattr(quota, figure)}


def until_cached(root: FileSystem, expected: dict[str, int], figure: str = "cached_bytes") -> None:
    with suppress(AssertionError):
        wait_until(lambda: cached(root, figure) == expected)
    assert cached(root, figure) == expected


def read(fs: FileSystem, paths: list[str]) -> None:
    for path in paths:
        assert len(fs.read_bytes(path)) == FILE


def hit_count(fs: FileSystem, paths: list[str]) -> int:
    return sum(fs.get_status(path).in_alluxio_percentage == 100 for path in paths)


def test_she_keeps_her_data_beside_his_scan_loop_and_pins_and_after_a_restart(
    running: Cluster, root: FileSystem
) -> None:
    hers, his = stored(running, "hers", 14), stored(running, "his", 96)
    with user(running, "her") as her, user(running, "him", **REMOTE) as him:
        read(her, hers)
        read(him, his + 3 * his[:24])
        for path in his[-16:]:
            him.set_attribute(path, pinned=True)
        with pytest.raises(ResourceExhausted, match=r"user him has 8,388,608 bytes pinned.*quota set --user him"):
            him.set_attribute(his[0], pinned=True)
        until_cached(root, {"him": 16}, "unevictable_bytes")
        until_cached(root, {"her": 14, "him": 18})
        assert hit_count(her, hers) == 14
        running.worker.stop()
        running.worker.start()
        root.jobs.ended(him.jobs.load(his[50]))
        read(him, 3 * his[:8])
        read(her, stored(running, "more", 2))
        until_cached(root, {"her": 16, "him": 16})
        assert hit_count(her, hers) == 14


def test_a_folder_is_charged_for_reads_loads_and_writes_and_follows_renames(running: Cluster, root: FileSystem) -> None:
    team, outside = stored(running, "team", 6), stored(running, "outside", 2)
    with user(running, "ann") as ann:
        read(ann, team[:1])
        done = running.alluxio("quota", "set", "--folder", "/team", "--cached", "4MB", "--priority", "high")
        assert done.stdout.split()[-4:] == ["MB", "high", "folder", "/team"], done.stderr
        until_cached(root, {"ann": 1, "/team": 1})
        read(ann, team[1:3] + outside)
        ann.jobs.ended(ann.jobs.load("/team"))
        ann.write_bytes("/team/new", bytes(FILE), write_type="MUST_CACHE")
        until_cached(root, {"ann": 9, "/team": 7})
        ann.rename("/team/new", "/outside/new")
        until_cached(root, {"ann": 9, "/team": 6})
        root.rename("/outside", "/team/inside")
        until_cached(root, {"ann": 9, "/team": 9})
    [row] = [
        one
        for one in json.loads(running.alluxio("quota", "list", "--json").stdout)["quotas"]
        if one["priority"] == "high"
    ]
    assert (row["name"], row["cachedBytes"], row["cachedQuotaBytes"]) == ("/team", 9 * FILE, 4 * MB)
    web = f"http://{HOST}:{running.master.properties['alluxio.master.web.port']}"
    with urllib.request.urlopen(f"{web}/metrics/prometheus/", timeout=30) as answer:
        assert 'alluxio_quota_cached_limit_bytes{kind="folder",name="/team"} 4' in answer.read().decode()
    refused = running.alluxio("quota", "remove", "--folder", "/team", security_login_username="ann")
    assert refused.returncode != 0
    assert "superuser" in refused.stderr


def test_unpersisted_data_and_pins_together_leave_room_and_no_only_copy_is_lost(
    running: Cluster, root: FileSystem
) -> None:
    pinned, content = stored(running, "d", 16), os.urandom(FILE)
    with user(running, "writer") as writer, user(running, "pinner") as pinner:
        read(pinner, pinned)
        for number in range(16):
            writer.write_bytes(f"/d/only{number}", content, write_type="MUST_CACHE")
        with pytest.raises(ResourceExhausted, match="user writer has 8388608 bytes on this worker"):
            writer.write_bytes("/d/more", content, write_type="MUST_CACHE")
        for write_type in ("CACHE_THROUGH", "ASYNC_THROUGH"):
            writer.write_bytes(f"/d/{write_type}", content, write_type=write_type)
            wait_until((running.ufs / "d" / write_type).exists)
        for path in pinned:
            pinner.set_attribute(path, pinned=True)
        until_cached(root, {"writer": 16, "pinner": 8}, "unevictable_bytes")
        with user(running, "reader") as reader:
            read(reader, stored(running, "e", 4))
            wait_until(lambda: cached(root).get("reader") == 4)
        assert all(writer.read_bytes(f"/d/only{number}") == content for number in range(16))
        for number in range(16):
            writer.delete(f"/d/only{number}")
        wait_until(lambda: cached(root, "unevictable_bytes").get("pinner", 0) >= 12, what="pins that count again")


def test_bad_values_are_refused_and_the_list_shows_sizes(running: Cluster, root: FileSystem) -> None:
    for values in ({"cached": "-1GB"}, {"cached": "ten"}, {"pinned": 1 << 63}, {"priority": "top"}, {}):
        with pytest.raises(InvalidArgument):
            root.quotas.set(user="ann", **values)
    with pytest.raises(NotFound):
        root.quotas.set(folder="/typo", cached="1MB")
    root.quotas.set(user="ann", cached="1.5MB", pinned=0)
    assert not root.quotas.remove(user="bob")
    wait_until(lambda: "probe" not in cached(root), what="the end of the fixture's charge")
    assert [line.split() for line in running.alluxio("quota", "list").stdout.splitlines()[2:]] == [
        ["CACHED", "QUOTA", "PINNED", "LIMIT", "PRIORITY", "HOLDER"],
        ["-", "equal", "-", "-", "normal", "default"],
        ["0", "B", "1.5", "MB", "0", "B", "0", "B", "normal", "user", "ann"],
    ]


def test_after_the_last_quota_is_removed_one_user_may_fill_the_cache_again(running: Cluster, root: FileSystem) -> None:
    with user(running, "her") as her, user(running, "him") as him:
        read(her, stored(running, "hers", 8))
        assert root.quotas.remove(default=True)
        assert root.quotas.all() == []
        wait_until(lambda: "fair shares are off" in running.worker.log_text().lower())
        for number in range(CACHE // FILE):
            him.write_bytes(f"/hers/only{number}", bytes(FILE), write_type="MUST_CACHE")
