"""The same master under two names, `localhost` and `127.0.0.1` here, a short and a full one elsewhere.

Taken for two masters it made a quorum of four, one of which never answers: the next that died took the service along.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from pyalluxio.client import AsyncFileSystem
from pyalluxio.journal.disk.format import format_journal
from tests.support.e2e.changing_members import Members, journal
from tests.support.e2e.cluster import HOST, ServerProcess
from tests.support.waiting import until

pytestmark = [pytest.mark.e2e, pytest.mark.full]

LIST = "alluxio.master.embedded.journal.addresses"


@pytest.fixture
def members(tmp_path: Path) -> Iterator[Members]:
    made = Members(tmp_path / "cluster", 3)
    for master in made.masters:
        format_journal(master.home / "journal")
    yield made
    made.end()


def spawn(members: Members, number: int, respelt: Sequence[int]) -> ServerProcess:
    """Start a master with a list of all three in which some have their other name."""
    addresses = [journal(master) for master in members.masters]
    for one in respelt:
        addresses[one - 1] = addresses[one - 1].replace(HOST, "localhost")
    master = members.masters[number - 1]
    master.properties |= {LIST: ",".join(addresses), "alluxio.master.rpc.addresses": members.rpc}
    master.spawn()
    return master


async def test_names_change_from_one_start_to_the_next(members: Members) -> None:
    """An operator puts full names into the properties, and restarts one master after the other, as in the guide."""
    for number in (1, 2, 3):
        spawn(members, number, [])
    await members.until_members(1, 2, 3)
    async with await AsyncFileSystem.connect(properties=members.client) as fs:
        await fs.create_directory("/before")
        for number in (3, 1, 2):
            assert await asyncio.to_thread(members.masters[number - 1].stop) == 0
            await asyncio.to_thread(spawn(members, number, [1, 2, 3]).wait_until_ready)
            await members.until_members(1, 2, 3)
        assert await fs.exists("/before")
    assert f"The quorum knows this master as {journal(members.masters[2])}" in members.masters[2].log_text()


async def test_one_master_with_another_name_becomes_three(members: Members) -> None:
    first = members.masters[0]
    first.properties[LIST] = journal(first)
    first.start()
    async with await AsyncFileSystem.connect(properties=members.client) as fs:
        await fs.create_directory("/before")
    assert await asyncio.to_thread(first.stop) == 0
    for number in (1, 2, 3):
        spawn(members, number, [1])
    await members.until_members(1, 2, 3)
    async with await AsyncFileSystem.connect(properties=members.client) as fs:
        assert await fs.exists("/before")


async def test_a_new_master_with_a_name_of_its_own_is_reported(members: Members) -> None:
    """One of three files has another spelling from the beginning: that host reports it, and does not count twice."""
    for number in (1, 2):
        spawn(members, number, [])
    third = spawn(members, 3, [3])
    wanted = f"is another name of {journal(third)}, which is a member already: write {journal(third)} in {LIST}"
    await until(lambda: wanted in third.log_text(), 60, "the reason")
    assert await members.members() != {}
    assert (await members.members()).keys() == {journal(master) for master in members.masters}
    third.kill()
    spawn(members, 3, [])
    await members.until_members(1, 2, 3)
