"""Leaders that cannot work: a loop or a disk that hangs, or no space. Others take over, and callers get an error."""

from __future__ import annotations

import asyncio
import threading
from contextlib import suppress
from pathlib import Path

import pytest
from msgspec.structs import replace
from tests.support.journal.quorum import OPTIONS, Member, Quorum
from tests.support.waiting import until, until_answered

from pyalluxio import errors
from pyalluxio.journal.disk.folder import JournalFolder
from pyalluxio.journal.disk.log_store import LogStore
from pyalluxio.journal.node import Role


async def test_a_leader_whose_loop_hangs_hands_over(tmp_path: Path) -> None:
    """A master that is alive for its peers and dead for its clients would be the worst of all leaders."""
    async with Quorum(tmp_path, options=replace(OPTIONS, watchdog_s=3)).start() as quorum:
        leader = await quorum.leader()
        assert leader.node._beat is not None
        leader.node._beat.cancel()  # what a loop that does not run looks like from the driver's thread
        successor = await quorum.leader(other_than=leader)
        await successor.propose(b"served")
        driver = leader.node._driver
        assert driver is not None
        assert not driver._core._is_willing
        leader.node._show_that_the_loop_runs()
        await until(lambda: driver._core._is_willing, what="it may lead again")


async def test_a_leader_whose_disk_hangs_ceases_to_lead(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """It can neither acknowledge nor learn who leads now; its callers have to use the other masters, which know it."""
    async with Quorum(tmp_path, options=replace(OPTIONS, watchdog_s=3)).start() as quorum:
        leader = await quorum.leader()
        gate = threading.Event()
        sync = LogStore.sync

        def hangs(self: LogStore) -> None:
            if self._folder == leader.current:
                gate.wait(60)
            sync(self)

        monkeypatch.setattr(LogStore, "sync", hangs)
        waiting = leader.node.propose(b"waits for the disk")
        try:
            await until(lambda: not leader.leads, what="it ceases to lead")
            status = leader.node.status()
            assert (status.role, status.leader) == (Role.FOLLOWER, "")
            assert "has not answered" in status.no_leader_reason
            successor = await quorum.leader(other_than=leader)
            await successor.propose(b"served")
        finally:
            gate.set()
        await until(lambda: leader.node.status().leader == successor.id, what="it follows")
        with suppress(errors.AlluxioError):  # whether that one is committed was up to chance
            await asyncio.wait_for(waiting, 10)
        await until(lambda: leader.data == successor.data, what="both hold the same")


async def test_a_leader_whose_disk_hung_leads_on_if_no_one_else_does(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The others cannot replace it, so this member is the missing one."""
    async with Quorum(tmp_path, options=replace(OPTIONS, watchdog_s=3)).start() as quorum:
        leader = await quorum.leader()
        gate = threading.Event()
        sync = LogStore.sync
        monkeypatch.setattr(LogStore, "sync", lambda self: (gate.wait(60), sync(self))[1])
        waiting = leader.node.propose(b"committed late")
        try:
            await until(lambda: not leader.leads, what="it ceases to lead")
        finally:
            gate.set()
        await until(lambda: any(member.leads for member in quorum.running), what="somebody leads")
        with suppress(errors.AlluxioError):
            await asyncio.wait_for(waiting, 10)
        await (await quorum.leader()).propose(b"served")


async def test_a_leader_whose_state_cannot_be_written_hands_over(tmp_path: Path) -> None:
    """Its disk is full, those of the others may not be. It may lead again once there is space."""
    async with Quorum(tmp_path).start() as quorum:
        leader = await quorum.leader()
        leader.node.state_failing("The namespace in /full cannot be written.")
        successor = await quorum.leader(other_than=leader)
        await successor.propose(b"served")
        await until(lambda: leader.node.status().state_failure.startswith("The namespace in /full"), what="the report")
        with pytest.raises(errors.FailedPrecondition, match=f"{leader.address} refuses to lead"):
            await successor.node.transfer_leadership(leader.address, 30)
        assert successor.node.status().role is Role.LEADER
        leader.node.state_failing("")
        await until(lambda: leader.node.status().state_failure == "", what="the report")
        await until_answered(lambda: transferred(successor, leader), what="it leads again")
        await leader.propose(b"served again")


async def test_a_leader_without_room_for_its_journal_hands_over(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """One master has room: writes must not be refused for the sake of the two that have none."""
    async with Quorum(tmp_path, options=replace(OPTIONS, free_space_min_bytes=1)).start() as quorum:
        leader = await quorum.leader()
        other, roomy = quorum.followers()
        full = {leader.folder, other.folder}
        monkeypatch.setattr(JournalFolder, "free_bytes", lambda self: 0 if full & set(self.path.parents) else 1 << 40)
        await until(lambda: roomy.leads, what="the member with room leads")
        await roomy.propose(b"served")
        with pytest.raises(errors.FailedPrecondition, match=f"{other.address} refuses to lead: its disk is full"):
            await roomy.node.transfer_leadership(other.address, 30)
        full.add(roomy.folder)
        await until_answered(lambda: has_no_room(roomy), what="nobody has room, and the caller is told so")
        assert await asyncio.wait_for(roomy.node.read_index(), 10) >= 0, "reads need no room"


async def has_no_room(leader: Member) -> bool:
    try:
        await leader.propose(b"refused")
    except errors.NotLeader:  # it still looks for a successor
        return False
    except errors.DiskFull:
        return True
    return False


async def transferred(leader: Member, target: Member) -> bool:
    with suppress(errors.AlluxioError):
        await leader.node.transfer_leadership(target.address, 5)
    return target.node.status().role is Role.LEADER


async def test_an_only_member_leads_whatever_its_state(tmp_path: Path) -> None:
    """No other member could lead; it reports itself that it does not serve."""
    async with Quorum(tmp_path, size=1).start() as quorum:
        leader = await quorum.leader()
        leader.node.state_failing("The namespace in /full cannot be written.")
        await until(lambda: leader.node.status().state_failure != "", what="the report")
        await leader.propose(b"committed")
        assert leader.node.status().role is Role.LEADER
