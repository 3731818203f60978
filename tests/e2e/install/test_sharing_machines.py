"""The machines of a shared cache are cloned, get other addresses and names, share a home folder, or vanish."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.hosts.sharing import FOLDER, PORTS, age_certificate, lake_server, token_in
from tests.support.hosts.users import Site, site_before
from tests.support.storage import seaweedfs_server
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.full,
    pytest.mark.hosts,
    pytest.mark.timeout(1200),
    pytest.mark.skipif(not seaweedfs_server.is_there(), reason=seaweedfs_server.WHY_MISSING),
]

SMALL = "--cache-size 200MB"
JOB = """
import os, time, pyalluxio
with pyalluxio.FileSystem() as fs:
    while not os.path.exists("stop"):
        for number in range(1, 12):
            assert fs.read_bytes(f"/lake/images/{number}") == bytes([number]) * 50_000
        open("epochs", "a").write("\\n")
        time.sleep(1)
"""


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with lake_server(tmp_path) as server, site_before(server.endpoint, PORTS) as site:
        yield site


def share(site: Site, more: str = "") -> tuple[str, str]:
    """Start the cache on `h1`, and return the commands with which masters and workers join."""
    printed = site.run("h1", f"alluxio up s3://lake --share --host {site.host('h1').address} {SMALL} {more}")
    master, worker = (f"alluxio join {token_in(printed, role)} {SMALL}" for role in ("master", "worker"))
    return f"{master} --master", worker


def write_only_copy(site: Site, name: str) -> None:
    """Write a file that is named after a host, and that only this host has."""
    only = "-Dalluxio.user.file.writetype.default=MUST_CACHE"
    only += (
        " -Dalluxio.user.file.copyfromlocal.block.location.policy.class=alluxio.client.block.policy.SpecificHostPolicy"
    )
    only += f" -Dalluxio.worker.hostname={site.host(name).address}"
    site.run(name, f"echo {name} > only && alluxio fs copyFromLocal only /lake/{name} {only}")
    assert re.findall(r"10\.77\.0\.\d+", site.run(name, f"alluxio fs location /lake/{name}")) == [
        site.host(name).address
    ]


def check_only_copies(site: Site, reader: str, *names: str) -> None:
    assert site.run(reader, " && ".join(f"alluxio fs cat /lake/{name}" for name in names)).split() == list(names)


def workers(site: Site) -> set[str]:
    """Return the addresses of the workers that the leader knows."""
    program = """
import asyncio, json
from pyalluxio.client.admin.workers import WorkerAdministration
from pyalluxio.client.file_system import AsyncFileSystem
async def main():
    async with await AsyncFileSystem.connect() as fs:
        print(json.dumps([each.host for each in await WorkerAdministration(fs.context.master).workers()]))
asyncio.run(main())
"""
    return set(json.loads(site.python("h1", program)))


@contextmanager
def job_on(site: Site, name: str) -> Iterator[None]:
    """Read files all the time, none of which may fail."""
    with ThreadPoolExecutor(1) as background:
        job = background.submit(site.python, name, JOB, timeout_s=1200.0)
        try:
            yield
            site.run(name, "rm epochs; for _ in $(seq 120); do test -e epochs && exit; sleep 1; done; exit 1")
        finally:
            site.run(name, "touch stop")
            job.result()


def test_workers_are_cloned_move_and_expire(site: Site) -> None:
    """The only copy of a file has to survive all this, since its disk does."""
    _, join = share(site)
    site.run("g1", f"{join} --mount lake")
    write_only_copy(site, "g1")
    with job_on(site, "h1"):
        site.clone("g1", "g2")
        for command in ("up", "leave --force"):
            assert "this machine does not have that address" in site.run("g2", f"! alluxio {command}")
        assert "Nothing to stop" in site.run("g2", "alluxio down")
        assert "so this host uses" in site.run("g2", f"{join} && alluxio leave && test -e {FOLDER}/up.json")
        check_only_copies(site, "g1", "g1")

        address = site.reboot("g1", 50)
        assert "needs a token for another address" in site.run("g1", f"! alluxio up --host {address}")
        assert f"enrolled again as {address}" in site.run("g1", join)
        assert site.run("g1", "cat lake/g1") == "g1\n"
        wait_until(lambda: "10.77.0.2" not in workers(site), 90, "the end of the former worker", 3.0)

        site.reboot("g1", 50, "container")
        site.run("g1", "alluxio up")
        site.reboot("g1", 51, "renamed")
        assert "enrolled again" in site.run("g1", join)
        check_only_copies(site, "h1", "g1")

        site.run("g1", "alluxio down --force --wait 0")
        age_certificate(site, "g1", "h1", days=-0.001)
        assert "certificate expired" in site.run("g1", "! alluxio up")
        assert "enrolled again" in site.run("g1", join)
        site.run("h1", "alluxio leave 10.77.0.51 --force")
        assert "enrolls this host again" in site.run("g1", "alluxio down --force --wait 0 >/dev/null; ! alluxio up")
        assert "enrolled again" in site.run("g1", join)
        check_only_copies(site, "h1", "g1")


def test_a_clone_that_resolves_its_name_to_itself_is_refused(site: Site) -> None:
    """Debian has such a line in /etc/hosts."""
    _, join = share(site)
    site.run("g1", f"{join} --host g1")
    site.clone("g1", "g2")
    site.host("g2").run_as_root("hostname g1 && echo '127.0.1.1 g1' > /etc/hosts")
    for command in ("up", "leave --force"):
        assert "Another machine runs as g1" in site.run("g2", f"! alluxio {command}")
    site.run("g1", "alluxio fs cat /lake/private/plan")


def test_vanished_workers_are_forgotten_unless_a_file_needs_them(site: Site) -> None:
    """Spot workers come and go all day, and one lost file must not make each of them a case for the owner."""
    times = {"worker.timeout": "15s", "lost.worker.deletion.timeout": "30s", "lost.worker.detection.interval": "1s"}
    _, join = share(site, " ".join(f"-Dalluxio.master.{key}={value}" for key, value in times.items()))
    for name in ("g1", "g2", "g3"):
        site.run(name, join)
    write_only_copy(site, "g1")
    needed, removed, _ = (site.host(name).address for name in ("g1", "g2", "g3"))
    for name in ("g1", "g2", "g3"):
        site.host(name).power_off()

    def leave(address: str) -> str:
        line = f"alluxio leave {address} 2>&1"
        return site.run("h1", f'while said=$({line}); [[ $said == *"still runs"* ]]; do :; done; echo "$said"')

    assert "is removed" in leave(removed)
    assert "only copy of /lake/g1" in leave(needed)
    wait_until(lambda: workers(site) == {site.host("h1").address, needed}, 120, "the end of two workers", 3.0)
    site.reboot("g1", 50)
    site.run("g1", join)
    check_only_copies(site, "h1", "g1")
    assert needed not in workers(site)


def test_hosts_share_a_home_folder(site: Site) -> None:
    """As under Slurm, where they also start at the same time."""
    for name in ("h1", "g1", "g2"):
        site.share_home(name)
    _, join = share(site)
    write_only_copy(site, "h1")
    assert "not part of a shared cache" in site.run("g1", "! alluxio leave --force")
    for command in ("down", "up", "leave --force"):
        assert "Another host runs the cache" in site.run("g1", f"! alluxio {command} --dir {FOLDER}")
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: site.run(name, join), ("g1", "g2")))
    write_only_copy(site, "g1")
    site.run("g2", f"alluxio leave --force && test ! -e {FOLDER}-g2")
    check_only_copies(site, "g1", "h1", "g1")
    site.run("h1", "alluxio down --force --wait 0")
    assert "this machine does not have that address" in site.run("g2", "! alluxio leave --force")
    site.run("h1", "alluxio up")
    check_only_copies(site, "h1", "h1", "g1")


def test_private_caches_start_in_one_home_folder_at_the_same_time(site: Site) -> None:
    """Two masters on one journal would destroy it."""
    for name in ("p1", "p2"):
        site.share_home(name)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: site.run(name, f"alluxio up s3://lake {SMALL}"), ("p1", "p2")))
    site.run("p1", "alluxio down")
    assert site.run("p2", "alluxio fs cat /lake/private/plan") == "secret"


def test_masters_move_and_are_cloned(site: Site) -> None:
    """First the only master after a power cut, and then one of three, which must not leave a dead vote behind."""
    join, join_worker = share(site)
    write_only_copy(site, "h1")
    site.clone("h1", "copy")
    assert "still runs" in site.run("copy", "! alluxio up --host copy")
    site.run("g1", join_worker)
    address = site.reboot("h1", 50)
    assert "`alluxio up --host ADDRESS" in site.run("h1", "! alluxio up")
    site.run("h1", f"alluxio up --host {address}")
    site.run("g1", f"{join_worker} --via {address}")
    check_only_copies(site, "g1", "h1")

    for name in ("h2", "h3"):
        site.run(name, f"{join} --via {address}")
    write_only_copy(site, "h2")
    with job_on(site, "g1"):
        site.run("copy", "rm -r .local")
        site.clone("h2", "copy")
        assert "still runs" in site.run("copy", "! alluxio up --host copy")
        survives = "has 3 masters, and now survives the failure of 1"
        assert survives in site.run("h2", f"alluxio up --host {site.reboot('h2', 51)}")
        assert survives in site.run("h3", "alluxio up --host h3")
        site.reboot("h1", 52)
        assert survives in site.run("h1", f"{join} --via h3")
        site.host("h3").power_off()
        check_only_copies(site, "g1", "h1", "h2")


def test_all_masters_get_new_addresses(site: Site) -> None:
    """A cloud does this to machines that are stopped overnight. No majority is left that could admit them."""
    join, _ = share(site)
    for name in ("h2", "h3"):
        site.run(name, join)
    write_only_copy(site, "h3")
    address, *_ = (site.reboot(name, 50 + number) for number, name in enumerate(("h1", "h2", "h3")))
    assert "first run `alluxio journal force-quorum`" in site.run("h1", f"! alluxio up --host {address}")
    site.run("h1", f"alluxio journal force-quorum --yes && alluxio up --host {address}")
    site.run("h2", f"{join} --via {address}")
    assert "has 3 masters, and now survives the failure of 1" in site.run("h3", f"{join} --via {address}")
    check_only_copies(site, "h2", "h3")
    wait_until(lambda: re.search("problems +none", site.run("h2", "alluxio status; true")), 60, "no problems", 3.0)
