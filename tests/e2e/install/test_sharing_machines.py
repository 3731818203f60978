"""Changes of machines that need a cache of their own; `test_sharing_events.py` has the others."""

from __future__ import annotations

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support.hosts import disks
from tests.support.hosts.sharing import PORTS, lake_server, token_in, write_only_copy
from tests.support.hosts.users import Site, site_before
from tests.support.storage import seaweedfs_server

pytestmark = [
    pytest.mark.full,
    pytest.mark.hosts,
    pytest.mark.timeout(1200),
    pytest.mark.skipif(not seaweedfs_server.is_there(), reason=seaweedfs_server.WHY_MISSING),
]

SMALL = "--cache-size 200MB"


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with lake_server(tmp_path) as server, site_before(server.endpoint, PORTS) as site:
        yield site


def share(site: Site) -> tuple[str, str]:
    """Start the cache on `h1`, and return the commands with which masters and workers join."""
    printed = site.run("h1", f"alluxio up s3://lake --share --host {site.host('h1').address} {SMALL}")
    master, worker = (f"alluxio join {token_in(printed, role)} {SMALL}" for role in ("master", "worker"))
    return f"{master} --master", worker


def check_only_copies(site: Site, reader: str, *names: str) -> None:
    assert site.run(reader, " && ".join(f"alluxio fs cat /lake/{name}" for name in names)).split() == list(names)


def test_a_clone_that_resolves_its_name_to_itself_is_refused(site: Site) -> None:
    """Debian has such a line in /etc/hosts."""
    _, join = share(site)
    site.run("g1", f"{join} --host g1")
    site.clone("g1", "g2")
    site.host("g2").run_as_root("hostname g1 && echo '127.0.1.1 g1' > /etc/hosts")
    for command in ("up", "leave --force"):
        assert "Another machine runs as g1" in site.run("g2", f"! alluxio {command}")
    site.run("g1", "alluxio fs cat /lake/private/plan")


def test_private_caches_start_in_one_home_folder_at_the_same_time(site: Site) -> None:
    """Two masters on one journal would destroy it."""
    for name in ("p1", "p2"):
        site.share_home(name)
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda name: site.run(name, f"alluxio up s3://lake {SMALL}"), ("p1", "p2")))
    site.run("p1", "alluxio down")
    assert site.run("p2", "alluxio fs cat /lake/private/plan") == "secret"


def test_the_only_master_is_cloned_and_moves(site: Site) -> None:
    """After a power cut, it has no quorum that could admit it at its new address."""
    _, join_worker = share(site)
    write_only_copy(site, "h1")
    site.clone("h1", "copy")
    assert "still runs" in site.run("copy", "! alluxio up --host copy")
    site.run("g1", join_worker)
    address = site.reboot("h1", 50)
    assert "`alluxio up --host ADDRESS" in site.run("h1", "! alluxio up")
    site.run("h1", f"alluxio up --host {address}")
    site.run("g1", f"{join_worker} --via {address}")
    check_only_copies(site, "g1", "h1")


def test_hosts_lose_power_seconds_after_their_first_command(site: Site) -> None:
    """Their disks then have the names of all new files, but only the bytes that were synced."""

    def cut_power(name: str) -> None:
        site.run(name, "touch .local/any && sync .local/any")  # as any other program's fsync
        disks.cut_power(site.host(name))
        site.reboot(name, site.host(name).number)
        disks.attach(site.host(name))

    for name in ("private", "h1", "g1"):
        disks.install(site.host(name))
    site.run("private", f"alluxio up s3://lake --mount ~/lake {SMALL} && echo one > lake/one")
    cut_power("private")
    assert site.run("private", "alluxio up && cat lake/one").endswith("one\n")
    _, join = share(site)
    cut_power("h1")
    site.run("h1", "alluxio up")
    site.run("g1", f"{join} --mount ~/lake && echo g1 > lake/g1")
    cut_power("g1")
    assert site.run("g1", "alluxio up && cat lake/g1").endswith("g1\n")
