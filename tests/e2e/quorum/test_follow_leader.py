"""A master that was added leads, and clients, commands and workers have the list from before."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem
from pyalluxio.client.admin.quorum import QuorumAdministration
from pyalluxio.journal.disk.format import format_journal
from pyalluxio.wire.client.channel import ChannelOptions
from tests.support.e2e.cluster import ServerProcess, alluxio, master_process
from tests.support.e2e.quorum import PATIENT
from tests.support.ports import free_port
from tests.support.waiting import until_answered

pytestmark = [pytest.mark.e2e, pytest.mark.full]

LISTED, ADDED = ("127.0.0.1", "127.0.0.2", "127.0.0.3"), "127.0.0.4"


@dataclass
class Hosts:
    """Masters with the same ports on addresses of their own, as on several hosts."""

    folder: Path
    rpc_port: int
    journal_port: int
    processes: list[ServerProcess]

    def client(self, *hosts: str) -> dict[str, str]:
        rpc = ",".join(f"{host}:{self.rpc_port}" for host in hosts)
        return {"alluxio.master.rpc.addresses": rpc, "alluxio.security.login.username": "root"}

    def master(self, host: str, hosts: tuple[str, ...]) -> ServerProcess:
        """Start a master with a list of its own."""
        _, process = master_process(self.folder, PATIENT)
        process.home = self.folder / host
        process.properties |= {
            "alluxio.home": str(process.home),
            "alluxio.master.hostname": host,
            "alluxio.master.bind.host": host,
            "alluxio.master.rpc.port": str(self.rpc_port),
            "alluxio.master.journal.folder": str(process.home / "journal"),
            "alluxio.master.metastore.dir": str(process.home / "metastore"),
            "alluxio.master.embedded.journal.port": str(self.journal_port),
            "alluxio.master.embedded.journal.addresses": ",".join(f"{each}:{self.journal_port}" for each in hosts),
        }
        format_journal(process.home / "journal")
        process.spawn()
        self.processes.append(process)
        return process

    def worker(self, *hosts: str) -> ServerProcess:
        home = self.folder / f"worker{len(self.processes)}"
        properties = {
            **self.client(*hosts),
            "alluxio.home": str(home),
            "alluxio.worker.hostname": "127.0.0.1",
            "alluxio.worker.rpc.port": str(free_port()),
            "alluxio.worker.web.port": str(free_port()),
            # Room for one block beside another that a fail-over keeps pinned for a while.
            "alluxio.worker.ramdisk.size": "256MB",
            "alluxio.worker.tieredstore.level0.dirs.path": str(home / "tier"),
        }
        worker = ServerProcess("worker", home, properties)
        self.processes.append(worker)
        worker.start()
        return worker

    async def until_it_votes(self, host: str) -> None:
        administration = QuorumAdministration([f"{LISTED[0]}:{self.rpc_port}"], ChannelOptions(user="root"))

        async def votes() -> bool:
            answer = (await administration.view()).of_leader
            return answer is not None and any(row.serverAddress.host == host and row.votes for row in answer.serverInfo)

        try:
            await until_answered(votes, 60, "the new master's vote")
        finally:
            await administration.close()


@pytest.fixture
def hosts(tmp_path: Path) -> Iterator[Hosts]:
    (tmp_path / "ufs").mkdir()
    hosts = Hosts(tmp_path, free_port(), free_port(), [])
    try:
        yield hosts
    finally:
        for process in hosts.processes:
            print(f"--- {process.home.name}\n{process.last_words(30)}")
            if process.is_running:
                process.kill()


async def test_a_leader_that_no_one_lists_is_found(hosts: Hosts) -> None:
    """Lists on many machines change one by one, or never; a fail-over does not wait for the last of them."""
    for master in [hosts.master(host, LISTED) for host in LISTED]:
        await asyncio.to_thread(master.wait_until_ready)
    await asyncio.to_thread(hosts.worker, *LISTED)
    old, one = hosts.client(*LISTED), hosts.client(LISTED[0])
    async with await AsyncFileSystem.connect(properties=old) as fs:
        await fs.write_bytes("/before", b"before")
        hosts.master(ADDED, (*LISTED, ADDED))
        await hosts.until_it_votes(ADDED)
        command = ("quorum", "elect", "--address", f"{ADDED}:{hosts.journal_port}")
        done = await asyncio.to_thread(alluxio, *command, overrides=hosts.client(*LISTED, ADDED))
        assert done.returncode == 0, done.stdout + done.stderr

        await fs.write_bytes("/after", b"after")
        assert await fs.leader() == f"{ADDED}:{hosts.rpc_port}"
        assert [await fs.read_bytes(path) for path in ("/before", "/after")] == [b"before", b"after"]

    for client in (old, one):
        done = await asyncio.to_thread(alluxio, "fs", "ls", "/", overrides=client)
        assert "/after" in done.stdout, done.stderr
    done = await asyncio.to_thread(alluxio, "quorum", "info", "--format", "json", overrides=old)
    assert json.loads(done.stdout)["leader"] == f"{ADDED}:{hosts.journal_port}", done.stdout + done.stderr

    # One that starts only now, and knows but one master.
    await asyncio.to_thread(hosts.worker, LISTED[0])
    done = await asyncio.to_thread(alluxio, "info", "report", overrides=old)
    assert json.loads(done.stdout)["liveWorkers"] == 2, done.stdout + done.stderr
