"""The manual's lines that recover, change and upgrade a shared cache; old masters return at the worst moment."""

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
from tests.support.hosts.sharing import FOLDER, PORTS, START, lake_server, token_in, type_lines
from tests.support.hosts.sharing import PAGE as SHARING
from tests.support.hosts.users import Site, site_before
from tests.support.storage import seaweedfs_server
from tests.support.waiting import wait_until

pytestmark = [
    pytest.mark.full,
    pytest.mark.hosts,
    pytest.mark.timeout(900),
    pytest.mark.skipif(not seaweedfs_server.is_there(), reason=seaweedfs_server.WHY_MISSING),
]

PAGE = (Path(__file__).parents[3] / "docs/operate/recovery.md").read_text()
FORCE, BACKUP, RESTORE = (
    [*pages.typed(block)] for block in pages.blocks(PAGE) if block.heading.startswith("A shared cache")
)
WRITE_TYPE = "alluxio.user.file.writetype.default"
UPGRADE = "Upgrade under a job"


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    with lake_server(tmp_path) as server, site_before(server.endpoint, PORTS) as site:
        yield site


def write_only_copy(site: Site, host: str) -> None:
    local = "-Dalluxio.user.block.write.location.policy.class=alluxio.client.block.policy.LocalFirstPolicy"
    site.run(host, f"echo {host} > f; alluxio fs copyFromLocal f /lake/of-{host} -D{WRITE_TYPE}=MUST_CACHE {local}")


def runs_master(site: Site, host: str) -> bool:
    return "runs" in site.run(host, "ss -Hltn | grep -q :19998 && echo runs; true")


def reboot(site: Site, *hosts: str) -> None:
    for host in hosts:
        site.reboot(host, site.host(host).number)


def test_one_command_recovers_from_a_lost_majority(site: Site) -> None:
    """The lost masters return as a majority of the old quorum, and must not serve beside the new one."""
    type_lines(site, START[1:3], site.run("h1", START[0].command))
    write_only_copy(site, "h2")
    assert "has a leader" in site.run("h1", f"! {FORCE[0].command}")
    for host in ("h2", "h3"):
        site.host(host).power_off()
    wait_until(
        lambda: "the only member?" in site.run("h1", "! alluxio journal force-quorum < /dev/null"), 60, "no leader"
    )
    wait_until(lambda: runs_master(site, "h1"), 60, "the master that was stopped for the question", 0.5)
    printed = site.run("h1", FORCE[0].command)
    site.run("h1", "alluxio fs mkdir /lake/after && alluxio invite worker")

    reboot(site, "h2", "h3")
    for host in ("h2", "h3"):
        assert "recovered without this master" in site.run(host, "! alluxio up")
    site.run("h1", "alluxio down")
    assert "recovered without this master" in site.run("h3", "! alluxio up")
    site.run("h1", "alluxio up")
    type_lines(site, FORCE[1:], printed)
    site.run("h3", "alluxio journal format --yes && alluxio up")
    assert site.run("h3", "alluxio fs cat /lake/of-h2 2>/dev/null") == "h2\n"
    wait_until(lambda: "any 1 host" in site.run("h2", "alluxio status; true"), 120, "three masters", 1.0)


def test_a_restore_on_an_empty_host_takes_the_old_hosts_back(site: Site) -> None:
    """The old master does not know the new address, and starts as if nothing had happened."""
    type_lines(site, START[3:], site.run("h1", START[0].command))
    write_only_copy(site, "g1")
    site.run("h1", "alluxio up -Dalluxio.user.block.size.bytes.default=8MB")
    token_id = re.findall(r"id ([0-9a-f]+)", site.run("h1", "alluxio invite client ann"))[0]
    uri = re.findall(r"s3://\S+\.gz", site.run("h1", BACKUP[0].command))[0]
    site.run("h1", f"alluxio auth token revoke {token_id}")
    assert site.run("h1", "stat -c %a lake.authority") == "600\n"
    assert "PRIVATE" not in site.run("h1", f"alluxio fs cat /{uri[5:]} | zcat | tr -cd '[:print:]'")
    site.run("h5", f"cat > lake.authority <<'END'\n{site.run('h1', 'cat lake.authority')}END")
    restore = RESTORE[0].command.replace("BACKUP", uri)
    assert "still runs" in site.run("h5", f"! alluxio journal restore {uri} --authority lake.authority --yes")
    site.run("h5", f"! test -e {FOLDER}")

    site.host("h1").power_off()
    printed = site.run("h5", restore)
    assert f"{token_id}  ann" in printed
    site.run("h5", f"alluxio auth token revoke {token_id}")
    type_lines(site, RESTORE[1:], printed)
    assert site.run("h5", "alluxio fs cat /lake/of-g1 2>/dev/null") == "g1\n"
    assert "block.size.bytes.default=8MB" in site.run("h5", f"cat {FOLDER}/conf/adopted-settings")

    reboot(site, "h1")
    site.run("h1", "alluxio up; true")
    wait_until(lambda: not runs_master(site, "h1"), 60, "the end of the old master", 0.5)
    site.run("h1", f"alluxio join {token_in(printed, 'master')} --master")
    assert site.run("h1", "alluxio fs cat /lake/of-g1 2>/dev/null") == "g1\n"

    for host in ("h1", "h5"):
        site.run(host, "alluxio down --force --wait 0")
    assert "previous journal" in site.run("h1", f"alluxio journal restore {uri} --yes")
    assert "recovered without this master" in site.run("h5", "! alluxio up")
    wait_until(lambda: "g1" in site.run("h1", "timeout 20 alluxio fs cat /lake/of-g1; true").split(), 120, "g1", 1.0)


def test_a_setting_is_given_once(site: Site) -> None:
    """With another write type on each host, the same job would be durable on some of them only."""
    printed = site.run("h1", START[0].command)
    type_lines(site, START[3:], printed)
    site.run("g2", f"alluxio join {token_in(printed, 'worker')} && alluxio down")
    assert "The whole cache now has" in site.run("h1", "alluxio up --write-type ASYNC_THROUGH")
    wait_until(lambda: site.run("g1", f"alluxio conf get {WRITE_TYPE}") == "ASYNC_THROUGH\n", 60, "new programs", 1.0)
    for host in ("g1", "g2"):
        assert "(ASYNC_THROUGH)" in site.run(host, "alluxio up")
    assert "Only this host has" in site.run("g2", "alluxio up --write-type THROUGH")
    assert "Restarting" not in site.run("g2", "alluxio up")
    assert "(ASYNC_THROUGH)" in site.run("h1", "alluxio up")
    site.run("h1", "! alluxio up -Dalluxio.user.block.size.bytes.default=large")
    assert "large" not in site.run("g1", f"alluxio up; cat {FOLDER}/conf/cache-settings")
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
    """These are the steps of docs/operate/sharing.md, from the last release."""
    source, hosts, usual = older_program.source_of("612c462d", tmp_path / "old"), ["g1", "h3", "h2", "h1"], site.profile
    for host in hosts:
        shutil.copytree(source, site.host(host).root / "opt/old")
    site.profile += "export PYTHONPATH=/opt/old\n"
    type_lines(site, START[1:], site.run("h1", START[0].command))
    restart, upgrade_mount = next(each for each in pages.blocks(SHARING) if each.heading == UPGRADE).text.splitlines()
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
