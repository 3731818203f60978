"""Hits and bytes saved for every way of reading, against the bytes that a bucket has sent."""

from __future__ import annotations

import json
import shlex
import urllib.request
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

import pytest

from pyalluxio import FileSystem
from tests.peer.shells import OfficialShells
from tests.support.e2e import cluster
from tests.support.e2e.cluster import HOST, PROCESSES, Cluster
from tests.support.e2e.worker_processes import FIRST_SERVING, steer, until_serving
from tests.support.storage.generated_bucket import Folder, GeneratedBucket, generated_bucket
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

TIMEOUT_S = 30
COUNT, SMALL, LARGE, PAGE = 6, 20_000, 3 << 20, 128 << 10
REMOTE = {"user_short_circuit_enabled": "false", "user_hostname": "client.invalid"}
OPTIONS = {
    # A busy machine must not cause further requests.
    "alluxio.underfs.object.store.hedging.enabled": "false",
    "alluxio.underfs.s3.default.mode": "0755",
}


def twice(fs: FileSystem, paths: list[str]) -> None:
    for path in paths:
        fs.read_bytes(path)
    wait_until(lambda: all(fs.get_status(path).in_alluxio_percentage == 100 for path in paths), TIMEOUT_S, "the cache")
    for path in paths:
        fs.read_bytes(path)


def uncached(fs: FileSystem, paths: list[str]) -> None:
    for path in paths:
        fs.read_bytes(path, read_type="NO_CACHE")


def loaded(fs: FileSystem, paths: list[str]) -> None:
    fs.jobs.ended(fs.jobs.load(paths[0].rpartition("/")[0]))
    assert len(list(fs.read_many(paths))) == COUNT


def prefetched(fs: FileSystem, paths: list[str]) -> None:
    for path in fs.prefetching(paths):
        fs.read_bytes(path)


def in_parts(fs: FileSystem, paths: list[str]) -> None:
    with fs.open_file(paths[0]) as file:
        file.pread(8 * PAGE, PAGE)
        wait_until(lambda: fs.get_status(paths[0]).in_alluxio_percentage > 0, TIMEOUT_S, "the page")
        file.pread(8 * PAGE, 2 * PAGE)


def from_leases(fs: FileSystem, paths: list[str]) -> None:
    fs.jobs.ended(fs.jobs.load(paths[0]))
    with fs.open_file(paths[0]) as file:
        for number in range(10):
            file.pread(number * PAGE, 1000)


ALL = COUNT * SMALL
# How a user reads, whether from another host, the size of the files, and the bytes that hit, miss and are fetched.
WAYS: dict[str, tuple[Callable[[FileSystem, list[str]], None], bool, int, tuple[int, int, int]]] = {
    "remote": (twice, True, SMALL, (ALL, ALL, ALL)),
    "streams": (twice, True, LARGE, (COUNT * LARGE,) * 3),
    "local": (twice, False, SMALL, (ALL, ALL, ALL)),
    "uncached": (uncached, True, SMALL, (0, ALL, ALL)),
    "loaded": (loaded, True, SMALL, (ALL, 0, ALL)),
    "prefetched": (prefetched, True, SMALL, (0, ALL, ALL)),
    "parts": (in_parts, True, LARGE, (PAGE, 2 * PAGE, 2 * PAGE)),
    "leases": (from_leases, True, LARGE, (10_000, 0, LARGE)),
    "local-parts": (from_leases, False, LARGE, (10_000, 0, LARGE)),
}
FOLDERS = {name: Folder(name, COUNT, size, has_md5s=True) for name, (_, _, size, _) in WAYS.items()}
FOLDERS["unlisted"] = Folder("unlisted", 1, LARGE, has_md5s=True)
FOLDERS |= {
    name: Folder(name, COUNT, SMALL, has_md5s=True) for name in ("official-true", "official-false", "aged", "counted")
}


@dataclass
class Site:
    servers: Cluster
    bucket: GeneratedBucket
    admin: FileSystem

    def use(self) -> dict[str, Any]:
        port = self.servers.master.properties["alluxio.master.web.port"]
        with urllib.request.urlopen(f"http://{HOST}:{port}/api/v1/master/hits", timeout=TIMEOUT_S) as answer:
            return dict(json.load(answer))

    def expect(self, expected: dict[tuple[str, str], tuple[int, int, int]]) -> None:
        """Wait until each (table, name) has these bytes that hit, missed and were fetched."""
        seen: dict[tuple[str, str], Any] = {}

        def is_reported() -> bool:
            use = self.use()
            rows = {(table, row["name"]): row for table in ("mounts", "folders", "users") for row in use[table]}
            for key in expected:
                seen[key] = tuple(rows.get(key, {}).get(f"{kind}Bytes", 0) for kind in ("hit", "miss", "fetched"))
            return seen == expected

        with suppress(AssertionError):
            wait_until(is_reported, TIMEOUT_S)
        assert seen == expected


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with (
        generated_bucket(list(FOLDERS.values())) as bucket,
        cluster.running(tmp_path_factory.mktemp("hits"), worker={PROCESSES: "2"}) as servers,
        servers.file_system() as admin,
    ):
        until_serving(servers.worker, 1)
        steer(servers.worker, FIRST_SERVING)
        servers.add_worker()
        admin.mount("/b", bucket.address, read_only=True, properties=bucket.options | OPTIONS)
        yield Site(servers, bucket, admin)


def test_every_way_of_reading_counts_once(site: Site) -> None:
    """A way that is not counted, or counted twice, makes the cache look worse or better than it is."""
    site.bucket.counts(restart=True)
    expected = {}
    for name, (read, is_remote, size_bytes, figures) in WAYS.items():
        where = REMOTE if is_remote else {}
        with site.servers.file_system(security_login_username=name, user_hedging_enabled="false", **where) as fs:
            if size_bytes == LARGE:  # a look-up by name would fetch the start of the file, too
                fs.list_status(f"/b/{name}", recursive=True)
            read(fs, [f"/b/{key}" for key in FOLDERS[name].names()])
        expected["users", name] = expected["folders", f"/b/{name}"] = figures
    # The master reads a file from its worker to persist it, which is no user's read.
    site.admin.write_bytes("/written", b"x" * SMALL, write_type="ASYNC_THROUGH")
    wait_until(lambda: site.admin.get_status("/written").is_persisted, TIMEOUT_S, "persisting")
    site.admin.read_bytes("/b/unlisted/d000/f000000")
    hit, miss, _ = map(sum, zip(*(figures for *_, figures in WAYS.values()), strict=True))
    of_bucket = (hit, miss + LARGE, site.bucket.counts().sent_bytes)
    site.expect({**expected, ("mounts", "/b"): of_bucket, ("mounts", "/"): (0, 0, 0)})

    report = json.loads(site.servers.alluxio("info", "cache", "--json").stdout)
    folders = {row["name"]: row for row in report["use"]["folders"]}
    assert [folders[f"/b/{name}"]["savedBytes"] for name in ("remote", "loaded", "prefetched")] == [ALL, 0, 0]
    assert [folders[f"/b/{name}"]["cachedBytes"] for name in ("remote", "uncached", "parts")] == [ALL, 0, 2 * PAGE]
    assert report["usedBytes"] == report["use"]["total"]["cachedBytes"]


def test_top_shows_a_file_that_is_still_open(site: Site) -> None:
    """A model server keeps its files open for days, and reads them by short circuit."""
    site.admin.write_bytes("/open/f", b"x" * LARGE, recursive=True)  # a small one would come with its open
    with site.admin.open_file("/open/f") as file, ThreadPoolExecutor(1) as pool:
        running = pool.submit(site.servers.alluxio, "top", "--json", "--interval", "2.5")
        wait_until(lambda: file.pread(0, 1000) and running.done(), TIMEOUT_S, "top")
    busiest = json.loads(running.result().stdout)["folders"][0]
    assert (busiest["name"], busiest["hitRate"]) == ("/open", 1)
    assert busiest["readBytesPerSecond"] == busiest["savedBytesPerSecond"] > 0


def test_writes_and_requests_are_counted_as_the_bucket_counts_them(site: Site) -> None:
    """An operator compares them with the bill."""
    before = site.use()["traffic"]
    site.bucket.counts(restart=True)
    twice(site.admin, paths := [f"/b/{key}" for key in FOLDERS["counted"].names()])
    site.admin.get_status(paths[0], sync_interval_ms=0)
    site.admin.list_status("/b/counted")
    with site.servers.file_system(**REMOTE) as far:
        for number, (fs, length) in enumerate((fs, length) for fs in (site.admin, far) for length in (SMALL, LARGE)):
            fs.write_bytes(f"/through{number}", bytes(length), write_type="CACHE_THROUGH")
    counts = site.bucket.counts()
    expected = {
        "GET": counts.reads,
        "HEAD": counts.heads + counts.missed_heads,
        "LIST": counts.listings,
        "PUT": 0,
        "DELETE": 0,
    }
    expected |= dict.fromkeys(("toCache", "toStorage"), 2 * (SMALL + LARGE))

    def gained() -> dict[str, int]:
        return {name: count - before[name] for name, count in site.use()["traffic"].items()}

    with suppress(AssertionError):
        wait_until(lambda: gained() == expected, TIMEOUT_S)
    assert gained() == expected


def test_the_doctors_command_ends_the_waits_for_the_maximum_age(site: Site) -> None:
    alluxio, paths = site.servers.alluxio, [f"/b/{key}" for key in FOLDERS["aged"].names()] * 20
    alluxio("fsadmin", "pathConf", "add", "--property", "alluxio.underfs.metadata.max.age=0", "/b/aged")
    twice(site.admin, paths)
    (line,) = [line for line in alluxio("info", "doctor", "problems").stdout.splitlines() if "maximum age" in line]
    assert "in /b/aged/d000 (" in line
    assert "maximum age in /b/aged/d000" in alluxio("top", "-n", "1", "-d", "1").stdout
    alluxio(*shlex.split(line.partition("run: alluxio ")[2]))
    site.bucket.counts(restart=True)
    twice(site.admin, paths)
    assert (site.bucket.counts().heads, site.use()["ageCosts"]) == (0, [])


@pytest.mark.java
@pytest.mark.parametrize("short_circuit", ["true", "false"])
def test_official_clients(site: Site, shells: OfficialShells, short_circuit: str) -> None:
    """Their cold reads may be passed on by a worker, and they report only the sum of their reads of block files."""
    name = f"official-{short_circuit}"
    properties = {
        **site.servers.client,
        "alluxio.security.login.username": name,
        "alluxio.user.short.circuit.enabled": short_circuit,
        "alluxio.user.metrics.heartbeat.interval": "1s",
    }
    if short_circuit == "false":
        properties["alluxio.user.hostname"] = "client.invalid"
    site.bucket.counts(restart=True)
    for _ in range(2):
        assert shells.fs(properties, "cat", f"/b/{name}/d000/*").code == 0
    site.expect(dict.fromkeys([("users", name), ("folders", f"/b/{name}")], (ALL, ALL, ALL)))
    assert site.bucket.counts().sent_bytes == ALL
