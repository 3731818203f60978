"""However a cluster was installed, it has the same defaults and the same guards.

Each of them also has a test of its own in the gate.
"""

from __future__ import annotations

import re
import shlex

import pytest

from tests.peer import helm
from tests.support.hosts.installations import FOLDER, WAYS, Installation
from tests.support.hosts.network import HOME
from tests.support.hosts.users import Site, site_and_listener
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.e2e, pytest.mark.hosts, pytest.mark.full, pytest.mark.timeout(600)]

PUBLIC = "203.0.113.5"  # for documentation, and only on the test's own switch
NETWORKS = "alluxio.security.allowed.networks"
OTHER_USER = "setpriv --reuid 61234 --regid 61234 --clear-groups env HOME=/nonexistent"
AS_SUPERUSER = "-Dalluxio.security.login.username=alluxio -Dalluxio.user.rpc.retry.max.duration=3s"
WRITE = """
import os, pyalluxio
with pyalluxio.FileSystem() as fs:
    for number in range(10):
        fs.write_bytes(f"{path}/out/{{number}}", b"result", recursive=True)
        assert open(f"{folder}/out/{{number}}").read() == "result"
        assert fs.get_status(f"{path}/out/{{number}}").is_persisted
"""


@pytest.mark.parametrize(
    "way",
    [
        *("up", "quickstart", "guide"),
        pytest.param("compose", marks=helm.needs("docker-compose")),
        pytest.param("chart", marks=helm.needs("helm")),
    ],
)
def test_defaults_and_guards(way: str) -> None:
    """A cluster that followed the guide lost acknowledged files, never saw its folder change, and let anyone in."""
    with site_and_listener([22], {}) as (site, _):
        for name in ("h1", "neighbour"):
            site.host(name).open_ports()
        site.run("h1", f"mkdir {FOLDER}")
        cluster = WAYS[way](site)
        for check in (
            a_closed_file_is_in_the_storage,
            changes_of_the_storage_appear,
            only_its_own_user_names_paths_of_its_hosts,
            public_addresses_are_refused,
            the_pages_answer_no_web_site,
            a_backup_has_no_keys,
        ):
            print(check.__name__)
            check(site, cluster)


def typed(site: Site, cluster: Installation, line: str) -> str:
    return site.run(cluster.hosts[0], f"export {cluster.variables}; {line}")


def a_closed_file_is_in_the_storage(site: Site, cluster: Installation) -> None:
    typed(site, cluster, f"python -c {shlex.quote(WRITE.format(path=cluster.path, folder=FOLDER))}")


def changes_of_the_storage_appear(site: Site, cluster: Installation) -> None:
    listing = f"alluxio fs ls {cluster.path}/out"
    assert "added" not in typed(site, cluster, f"{listing}; echo new > {FOLDER}/out/added")
    wait_until(lambda: "added" in typed(site, cluster, listing), what="the new file", pause_min_s=1)
    content = f"alluxio fs cat {cluster.path}/out/0"
    assert typed(site, cluster, f"{content}; printf replaced > {FOLDER}/out/0") == "result"
    wait_until(lambda: typed(site, cluster, content) == "replaced", 70, "the new version", pause_min_s=2)


def only_its_own_user_names_paths_of_its_hosts(site: Site, cluster: Installation) -> None:
    """The others say that they are the superuser, and get the cluster's addresses."""
    first = site.host(cluster.hosts[0])
    address = typed(site, cluster, "alluxio info report | grep masterAddress").split('"')[3]
    site.run(first.name, "mkdir -m 700 own && echo secret > own/key")
    for words in (f"fs mount /own {HOME}/own", f"journal backup --local {HOME}/own"):
        line = f"alluxio {words} {AS_SUPERUSER} -Dalluxio.master.rpc.addresses={address}"
        said = [first.run_as_root(f"{site.profile}cd /tmp; ! {OTHER_USER} {line}")]
        if not address.startswith("127."):
            said.append(site.run("neighbour", f"! {line}"))
        assert all(re.search(r"own (Unix )?user", each) for each in said), said
    assert site.run(first.name, "ls own") == "key\n"
    assert "/own" not in typed(site, cluster, "alluxio fs ls /")


def public_addresses_are_refused(site: Site, cluster: Installation) -> None:
    outsider = site.host("outsider")
    outsider.ip(f"address add {PUBLIC}/32 dev eth0")
    outsider.ip(f"route replace 10.77.0.0/24 dev eth0 src {PUBLIC}")
    for host in map(site.host, cluster.hosts):
        host.ip(f"route add {PUBLIC} dev eth0")
        listening = re.findall(r"(?m)^LISTEN +\d+ +\d+ +(\S+):(\d+) ", site.run(host.name, "ss -ltn"))
        ports = {int(port) for address, port in listening if "127." not in address and port != "22"}
        for port in ports & {19999, 30000, 39999}:
            assert NETWORKS in site.run("outsider", f"curl -s -m 30 http://{host.address}:{port}/")
        if 19998 in ports:
            masters = f"-Dalluxio.master.rpc.addresses={host.address}:19998"
            assert NETWORKS in site.run("outsider", f"! alluxio fs ls / {masters} {AS_SUPERUSER}")
        assert bool(ports) != cluster.variables.endswith(("up/conf", "local/conf"))


def the_pages_answer_no_web_site(site: Site, cluster: Installation) -> None:
    """A site can point its own name at a server, and then read from a visitor's browser."""
    status = f"curl -s -o /dev/null -w '%{{http_code}}' http://{cluster.pages}/"
    assert typed(site, cluster, status) == "200"
    assert typed(site, cluster, f"{status} -H 'Host: site.example'") == "403"
    assert "alluxio.web.allowed.hosts" in typed(site, cluster, f"curl -s -H 'Host: site.example' {cluster.pages}")


def a_backup_has_no_keys(site: Site, cluster: Installation) -> None:
    typed(site, cluster, "alluxio fs mount /second /var/log --readonly --option s3a.secretKey=not-for-backups")
    backup = "alluxio journal backup --local /mnt/ufs/backups"
    found = typed(site, cluster, f"{backup} && zcat /mnt/ufs/backups/*.gz")
    assert "s3a.secretKey" in found and "not-for-backups" not in found
