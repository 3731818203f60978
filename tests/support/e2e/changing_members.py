"""Masters that join and leave a quorum."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

from pyalluxio.client.admin.quorum import QuorumAdministration, address_of
from pyalluxio.wire.client.channel import ChannelOptions
from tests.support.e2e.cluster import HOST, ServerProcess, alluxio, master_process
from tests.support.e2e.quorum import PATIENT, Quorum
from tests.support.ports import free_port
from tests.support.waiting import until_answered

# Writes go on meanwhile: a few entries are always under way.
LAG_MAX = 20


class Members:
    """Masters on free ports, each started with the list that is right at its time."""

    def __init__(self, folder: Path, count: int) -> None:
        (folder / "ufs").mkdir(parents=True)
        self.masters: list[ServerProcess] = []
        for number in range(1, count + 1):
            _, process = master_process(folder, PATIENT)
            process.home = folder / f"master{number}"
            process.properties |= {
                "alluxio.home": str(process.home),
                "alluxio.master.journal.folder": str(process.home / "journal"),
                "alluxio.master.metastore.dir": str(process.home / "metastore"),
                "alluxio.master.embedded.journal.port": str(free_port()),
            }
            self.masters.append(process)
        self.rpc = ",".join(f"{HOST}:{each.properties['alluxio.master.rpc.port']}" for each in self.masters)
        self.client = {"alluxio.master.rpc.addresses": self.rpc, "alluxio.security.login.username": "root"}
        self.quorum = Quorum(self.masters, self.client)

    def spawn(self, number: int, listed: int) -> ServerProcess:
        """Start a master with the list of the first `listed` masters."""
        master = self.masters[number - 1]
        master.properties["alluxio.master.embedded.journal.addresses"] = ",".join(map(journal, self.masters[:listed]))
        master.properties["alluxio.master.rpc.addresses"] = ",".join(self.rpc.split(",")[:listed])
        master.spawn()
        return master

    async def members(self) -> dict[str, Any]:
        """Return what the leader says of each member, by its address; nothing without a leader."""
        administration = QuorumAdministration(self.rpc.split(","), ChannelOptions(user="root"))
        try:
            answer = (await administration.view()).of_leader
        finally:
            await administration.close()
        return {address_of(row): row for row in answer.serverInfo} if answer is not None else {}

    async def until_members(self, *numbers: int) -> None:
        """Wait until these masters and no others vote and lack nothing."""
        wanted = {journal(self.masters[number - 1]) for number in numbers}
        last: dict[str, Any] = {}

        async def are() -> bool:
            nonlocal last
            last = await self.members()
            return last.keys() == wanted and all(
                row.votes and (row.isLeader or row.lagEntries <= LAG_MAX) for row in last.values()
            )

        try:
            await until_answered(are, 60, "the members")
        except AssertionError as error:
            raise AssertionError(f"{sorted(wanted)} expected, {last} found") from error

    async def listed(self) -> list[str]:
        """Return the members as `quorum info` shows them to people."""
        done = await asyncio.to_thread(alluxio, "quorum", "info", "--format", "json", overrides=self.client)
        return [each["address"] for each in json.loads(done.stdout)["members"] if each["votes"]]

    async def remove(self, number: int) -> None:
        address = journal(self.masters[number - 1])
        done = await asyncio.to_thread(
            alluxio, "quorum", "remove", "--domain", "MASTER", "--address", address, overrides=self.client
        )
        assert done.returncode == 0, done.stdout + done.stderr

    async def elect(self, number: int) -> None:
        address = journal(self.masters[number - 1])
        done = await asyncio.to_thread(alluxio, "quorum", "elect", "--address", address, overrides=self.client)
        assert done.returncode == 0, done.stdout + done.stderr

    async def leader(self) -> int:
        """Return the number of the master that leads."""
        return 1 + self.masters.index(await self.quorum.leader())

    def end(self) -> None:
        for master in self.masters:
            if master.process is not None:
                print(f"--- {master.home.name}\n{master.last_words(40)}")
            if master.is_running:
                master.kill()


def journal(master: ServerProcess) -> str:
    return f"{HOST}:{master.properties['alluxio.master.embedded.journal.port']}"
