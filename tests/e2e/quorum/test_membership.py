"""Masters come and go while clients write: nothing that was acknowledged is lost, and all masters hold the same."""

from __future__ import annotations

import asyncio
import contextlib
import json
import time
import urllib.error
import urllib.request
from collections.abc import AsyncIterator, Awaitable
from pathlib import Path
from typing import Any

import pytest

from pyalluxio.client import AsyncFileSystem
from pyalluxio.journal.disk.format import format_journal
from tests.support.e2e.changing_members import Members, journal
from tests.support.e2e.cluster import HOST, ServerProcess, alluxio
from tests.support.waiting import pace, until, until_answered, wait_until

pytestmark = pytest.mark.e2e


@contextlib.asynccontextmanager
async def written(properties: dict[str, str]) -> AsyncIterator[list[str]]:
    """Make directories during the block; afterwards each that was acknowledged is there, once, and nothing else."""
    acknowledged: list[str] = []
    stop = asyncio.Event()

    async def write(fs: AsyncFileSystem, writer: int) -> None:
        count = 0
        while not stop.is_set():
            path = f"/a/{writer}-{count}"
            count += 1
            await fs.create_directory(path)
            acknowledged.append(path)
            await pace(0.03)

    async with await AsyncFileSystem.connect(properties=properties) as fs:
        await fs.create_directory("/a")
        tasks = [asyncio.create_task(write(fs, writer)) for writer in range(2)]
        try:
            yield acknowledged
        finally:
            stop.set()
            await asyncio.gather(*tasks)
        found = [each.path for each in await fs.list_status("/a")]
        assert sorted(found) == sorted(acknowledged)


async def enough(acknowledged: list[str], count: int = 20) -> None:
    goal = len(acknowledged) + count
    await until(lambda: len(acknowledged) >= goal, 60, "changes that go on")


async def ended_by_itself(master: ServerProcess) -> None:
    async def has_ended() -> bool:
        return not master.is_running

    await until_answered(has_ended, 60, "the end of a removed master")
    assert "was removed from the quorum" in master.log_text()


async def tree(fs: AsyncFileSystem) -> list[tuple[object, ...]]:
    found = await fs.list_status("/", recursive=True)
    return sorted((each.path, each.file_id, each.mode, each.last_modification_time_ms) for each in found)


def test_masters_come_and_go(tmp_path: Path) -> None:
    """The life of a cluster: one master becomes three, a fourth is added, members leave, dead and alive, and return."""
    members = Members(tmp_path / "cluster", 4)
    try:
        asyncio.run(_life(members))
    finally:
        members.end()


async def _life(members: Members) -> None:
    began = time.monotonic()

    async def told(what: str, act: Awaitable[object]) -> None:
        await act
        print(f"{time.monotonic() - began:5.1f} s: {what}")

    first = members.masters[0]
    format_journal(first.home / "journal")
    await asyncio.to_thread(members.spawn(1, 1).wait_until_ready)
    async with await AsyncFileSystem.connect(properties=members.client) as fs:
        for number in range(20):
            await fs.create_directory(f"/before/{number}", recursive=True)
        before = await tree(fs)
    assert await asyncio.to_thread(first.stop) == 0

    # One becomes three; the second has no journal at all, the third a formatted one.
    await asyncio.to_thread(members.spawn(1, 3).wait_until_ready)
    async with await AsyncFileSystem.connect(properties=members.client) as fs:
        assert await tree(fs) == before
    async with written(members.client) as writers:
        format_journal(members.masters[2].home / "journal")
        members.spawn(2, 3)
        members.spawn(3, 3)
        await told("one became three", members.until_members(1, 2, 3))
        await enough(writers)
        members.spawn(4, 4)
        await told("a fourth was added", members.until_members(1, 2, 3, 4))
        await enough(writers)

        # A living follower is removed: it ends, and does no harm when it is started again as it was.
        leader = await members.leader()
        gone = 4 if leader != 4 else 3
        stay = [number for number in (1, 2, 3, 4) if number != gone]
        await told("a living member was removed", members.remove(gone))
        await ended_by_itself(members.masters[gone - 1])
        await told("the others go on", members.until_members(*stay))
        await asyncio.to_thread(members.masters[gone - 1].spawn)
        await told("the removed one came back, and ended", ended_by_itself_again(members.masters[gone - 1]))
        await members.until_members(*stay)
        await enough(writers)

        # Formatted, it is added again; and elected.
        format_journal(members.masters[gone - 1].home / "journal")
        await asyncio.to_thread(members.masters[gone - 1].spawn)
        await told("added again", members.until_members(1, 2, 3, 4))
        await told("elected", members.elect(gone))
        assert await members.leader() == gone
        await enough(writers)

        # A dead member is removed, then the leader itself.
        dead = next(number for number in (1, 2, 3, 4) if number != gone)
        await asyncio.to_thread(members.masters[dead - 1].kill)
        await told("a dead member was removed", members.remove(dead))
        await enough(writers)
        await told("the leader was removed", members.remove(gone))
        await ended_by_itself(members.masters[gone - 1])
        rest = [number for number in (1, 2, 3, 4) if number not in (dead, gone)]
        await told("two are left", members.until_members(*rest))
        assert sorted(await members.listed()) == sorted(journal(members.masters[number - 1]) for number in rest)
        await enough(writers)

    # Each of those that are left holds the same, the namespace of the very first one included.
    trees = []
    for number in rest:
        if await members.leader() != number:
            await members.elect(number)
        async with await AsyncFileSystem.connect(properties=members.client) as fs:
            trees.append(await tree(fs))
    assert trees[0] == trees[1]
    assert set(before) <= set(trees[0]) | {each for each in before if each[0] == "/"}


def test_a_master_that_no_one_lets_in(tmp_path: Path) -> None:
    """Only its own list is right, and its user is not a superuser: it would stay a standby, and look healthy."""
    members = Members(tmp_path / "cluster", 3)
    refused = members.masters[2]
    try:
        for number in (1, 2):
            format_journal(members.masters[number - 1].home / "journal")
            members.spawn(number, 2)
        asyncio.run(members.until_members(1, 2))
        refused.properties |= {
            "alluxio.master.embedded.journal.addresses": ",".join(map(journal, members.masters)),
            "alluxio.master.rpc.addresses": members.rpc,
            "alluxio.security.login.username": "mallory",
        }
        format_journal(refused.home / "journal")
        way_in = f"run `alluxio quorum add --address {journal(refused)}`"
        for word in ("start", "status"):
            done = alluxio("process", word, "master", overrides=refused.properties)
            assert done.returncode == 1, done.stdout + done.stderr
            assert way_in in done.stdout + done.stderr
        assert way_in in readiness(refused)["reason"]

        added = alluxio("quorum", "add", "--address", journal(refused), overrides=members.client)
        assert added.returncode == 0, added.stderr
        asyncio.run(members.until_members(1, 2, 3))
        wait_until(lambda: bool(readiness(refused)["isReady"]), 60, "a standby that is ready")
        assert alluxio("process", "status", "master", overrides=refused.properties).returncode == 0

        # It was a member once. After its removal it must not return by itself.
        asyncio.run(members.remove(3))
        wait_until(lambda: "was removed from the quorum" in refused.log_text(), 60, "the end of a removed master")
        alluxio("process", "stop", "master", overrides=refused.properties)
        format_journal(refused.home / "journal")
        again = alluxio("process", "start", "master", overrides=refused.properties)
        assert way_in in again.stderr, again.stdout + again.stderr
        assert len(asyncio.run(members.listed())) == 2
    finally:
        alluxio("process", "stop", "master", overrides=refused.properties)
        members.end()


def readiness(master: ServerProcess) -> dict[str, Any]:
    """Return the answer to a probe."""
    try:
        with urllib.request.urlopen(
            f"http://{HOST}:{master.properties['alluxio.master.web.port']}/health/ready"
        ) as page:
            return dict(json.load(page))
    except urllib.error.HTTPError as refusal:
        return dict(json.load(refusal))


async def ended_by_itself_again(master: ServerProcess) -> None:
    async def has_ended() -> bool:
        return not master.is_running

    await until_answered(has_ended, 60, "the end of a removed master that came back")
    assert master.log_text().count("was removed from the quorum") >= 2
