"""Restores and an upgrade that need a shared cache of their own; `test_sharing_events.py` has the other recoveries."""

from __future__ import annotations

import re
import shlex
import shutil
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from pyalluxio import __version__
from tests.support.e2e import older_program
from tests.support.hosts import pages
from tests.support.hosts.sharing import BACKUP, FOLDER, PORTS, RESTORE, START, lake_server, type_lines, write_only_copy
from tests.support.hosts.users import Site, site_before
from tests.support.storage import seaweedfs_server
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.full,
    pytest.mark.hosts,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not seaweedfs_server.is_there(), reason=seaweedfs_server.WHY_MISSING),
]

UPGRADE = pages.blocks((Path(__file__).parents[3] / "docs/operate/upgrade.md").read_text())


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with lake_server(tmp_path) as server, site_before(server.endpoint, PORTS) as site:
        yield site


def test_a_backup_is_restored_on_its_master_and_without_the_authority(site: Site) -> None:
    """The worker keeps running through the first restore, after which the terms begin again."""
    type_lines(site, START[3:], site.run("h1", START[0].command))
    write_only_copy(site, "g1")
    uri = re.findall(r"s3://\S+\.gz", site.run("h1", BACKUP[0].command))[0]
    for _ in range(3):
        site.run("h1", "alluxio down --force --wait 0 && alluxio up")
    site.run("h1", "alluxio down --force --wait 0")
    assert "There is no backup s3://lake/none.gz" in site.run("h1", "! alluxio journal restore s3://lake/none.gz --yes")
    assert "previous journal" in site.run("h1", f"alluxio journal restore {uri} --yes")
    wait_until(lambda: "g1" in site.run("h1", "timeout 20 alluxio fs cat /lake/g1; true").split(), 120, "g1", 1.0)
    site.run("g1", "alluxio leave")

    site.host("h1").power_off()
    assert "--dir" in site.run("h5", f"! alluxio journal restore {uri} --yes")
    printed = site.run("h5", f"alluxio journal restore {uri} --dir {FOLDER} --yes")
    assert "old hosts are shut out" in printed
    type_lines(site, RESTORE[1:], printed)
    assert site.run("g1", "alluxio fs cat /lake/private/plan") == "secret"


def test_a_worker_neither_changes_settings_nor_replaces_the_quorum(site: Site) -> None:
    """Either would give it the power of a master."""
    type_lines(site, START[3:], site.run("h1", START[0].command))
    assert "only masters" in site.python("g1", AS_WORKER)


AS_WORKER = """
import asyncio
from pyalluxio import errors
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.processes.up import shared_cluster
from pyalluxio.wire.methods import method
async def main():
    async with await AsyncFileSystem.connect() as fs:
        try:
            await shared_cluster.ask(fs, "ChangeSettings", properties={"alluxio.master.worker.timeout": "1s"})
            raise SystemExit("a worker has changed the settings")
        except errors.PermissionDenied:
            pass
        rpc = method("pyalluxio.recovery.RecoveryService", "CompareQuorums")
        try:
            await fs.context.master.call(rpc, rpc.request_class(recovered_ms=1 << 50, is_leader=True, masters=["g1:1"]))
        except errors.PermissionDenied as error:
            print(error)
asyncio.run(main())
"""


# Reads and writes by the client and the folder, until `stop` exists.
JOB = """
import itertools, os, time, pyalluxio
with pyalluxio.FileSystem() as fs, open("lake/images/1", "rb", 0) as held:
    for count in itertools.takewhile(lambda _: not os.path.exists("stop"), itertools.count()):
        number = 1 + count % 11
        assert fs.read_bytes(f"/lake/images/{number}") == bytes([number]) * 50_000
        assert os.pread(held.fileno(), 1, count) == bytes([1])
        with open(f"lake/log-{count}", "w") as log:
            log.write("done")
        open("rounds", "a").write("+")
        time.sleep(0.5)
"""


def test_hosts_are_upgraded_one_by_one_under_a_job(site: Site, tmp_path: Path) -> None:
    """These are the steps of docs/operate/upgrade.md, from the last release."""
    source = older_program.source_of(older_program.LAST, tmp_path / "old")
    hosts, usual = ["g1", "h3", "h2", "h1"], site.profile
    for host in hosts:
        shutil.copytree(source, site.host(host).root / "opt/old")
        site.open_only(host, [*PORTS, 19201])  # `join` of 0.6 demands this second port between masters
    site.profile += "export PYTHONPATH=/opt/old\n"
    type_lines(site, START[1:], site.run("h1", START[0].command))
    (of_host,) = (each for each in UPGRADE if each.heading == "A shared cache" and "fuse upgrade" in each.text)
    restart, upgrade_mount = of_host.text.splitlines()
    with ThreadPoolExecutor(1) as background:
        job = background.submit(site.host("g1").run, f"{site.profile}python -c {shlex.quote(JOB)}", 800.0)
        site.profile = usual

        def rounds() -> int:
            assert not job.done(), job.result().stdout
            return int(site.run("g1", "touch rounds; wc -c < rounds"))

        try:
            for host in hosts:
                assert f"with version {__version__}" in site.run(host, restart)
                if host == "g1":
                    site.run(host, upgrade_mount)
                wait_until(lambda: "any 1 host" in site.run("g1", "alluxio status; true"), 120, "spare hosts", 1.0)
                before = rounds()
                wait_until(lambda before=before: rounds() > before, 120, "the job", 1.0)
        finally:
            site.run("g1", "touch stop")
        assert job.result().returncode == 0, job.result().stdout
    assert "Restarting" not in site.run("h1", restart)
