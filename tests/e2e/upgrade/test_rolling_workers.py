"""`process restart workers --rolling` on two hosts, with a changed quota, under a reader.

The hosts are addresses of loopback, each with a folder and a configuration of its own, and `ssh` is a program of the
test that runs the command with the folder of the host.
"""

from __future__ import annotations

import asyncio
import os
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem
from tests.support.fake_ssh import FakeSsh
from tests.support.ports import free_port

pytestmark = [pytest.mark.e2e, pytest.mark.full]

PROGRAM = Path(__file__).resolve().parents[3] / "bin/alluxio"
MASTER, WORKERS = "127.0.0.2", ("127.0.0.3", "127.0.0.4")
TIMEOUT_S = 240
SIZE = (3 << 20) + 1


class Hosts:
    """A master and two workers; commands are typed on the master's host."""

    def __init__(self, folder: Path, fake: FakeSsh) -> None:
        self.folder = folder
        ports = {name: free_port() for name in ("rpc", "web", "journal", "worker", "worker_web")}
        self.client = {
            "alluxio.master.hostname": MASTER,
            "alluxio.master.rpc.port": str(ports["rpc"]),
            "alluxio.security.login.username": "root",
        }
        (folder / "ufs").mkdir()
        for host in (MASTER, *WORKERS):
            self.write(
                host,
                {
                    **self.client,
                    "alluxio.master.embedded.journal.port": str(ports["journal"]),
                    "alluxio.master.web.port": str(ports["web"]),
                    "alluxio.master.mount.table.root.ufs": str(folder / "ufs"),
                    "alluxio.worker.hostname": host,
                    "alluxio.worker.rpc.port": str(ports["worker"]),
                    "alluxio.worker.web.port": str(ports["worker_web"]),
                    **{f"alluxio.{role}.bind.host": host for role in ("master", "worker")},
                    **{f"alluxio.{role}.web.bind.host": host for role in ("master", "worker")},
                    "alluxio.worker.ramdisk.size": "64MB",
                    "alluxio.worker.tieredstore.level0.dirs.path": str(folder / host / "blocks"),
                },
            )
            (folder / host / "conf/masters").write_text(MASTER)
            (folder / host / "conf/workers").write_text("\n".join(WORKERS))
        for host in WORKERS:
            fake.does(f'exec sh -c "$(printf %s "$1" | sed "s#{folder}/{MASTER}#{folder}/{host}#g")"', host)

    def write(self, host: str, properties: Mapping[str, str]) -> None:
        """Add properties to those of a host; the last one counts."""
        file = self.folder / host / "conf/alluxio-site.properties"
        file.parent.mkdir(parents=True, exist_ok=True)
        lines = file.read_text().splitlines() if file.exists() else []
        kept = [line for line in lines if line.partition("=")[0] not in properties]
        file.write_text("".join(f"{line}\n" for line in [*kept, *(f"{k}={v}" for k, v in properties.items())]))

    def alluxio(self, *words: str) -> subprocess.CompletedProcess[str]:
        environ = {name: value for name, value in os.environ.items() if not name.startswith("ALLUXIO_")}
        environ["ALLUXIO_HOME"] = str(self.folder / MASTER)
        return subprocess.run(
            [str(PROGRAM), *words], env=environ, capture_output=True, text=True, timeout=TIMEOUT_S, check=False
        )


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Hosts]:
    hosts = Hosts(tmp_path, FakeSsh(tmp_path / "ssh", monkeypatch))
    for words in (("journal", "format", "--yes"), ("process", "start", "all")):
        done = hosts.alluxio(*words)
        assert done.returncode == 0, done.stderr
    try:
        yield hosts
    finally:
        stopped = hosts.alluxio("process", "stop", "all")
        assert stopped.returncode == 0, stopped.stderr


async def test_workers_take_a_new_quota_one_by_one(hosts: Hosts) -> None:
    """The usual reason to restart them all; files that are in memory only must be readable throughout."""
    async with await AsyncFileSystem.connect(properties=hosts.client) as fs:
        contents = {f"/f{number}": bytes([number]) * SIZE for number in range(4)}
        for path, content in contents.items():
            await fs.write_bytes(path, content, write_type="MUST_CACHE", block_size_bytes=1 << 20)
        for host in WORKERS:
            hosts.write(host, {"alluxio.worker.ramdisk.size": "48MB"})
        restarting = asyncio.create_task(asyncio.to_thread(hosts.alluxio, "process", "restart", "workers", "--rolling"))
        rounds = 0
        while not restarting.done():
            for path, content in contents.items():
                assert await fs.read_bytes(path) == content
            rounds += 1
        done = await restarting
        print(f"{rounds} rounds of reads\n{done.stdout}{done.stderr}")
        assert done.returncode == 0
        assert "Restarted 2 workers, one by one" in done.stderr
        assert sorted(worker.capacity_bytes for worker in await fs.workers()) == [48 << 20] * 2
        for path, content in contents.items():
            assert await fs.read_bytes(path) == content
