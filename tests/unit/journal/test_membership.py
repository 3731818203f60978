"""Members that are added and taken out: neither an earlier time in the log nor an outdated list may mislead them."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from concurrent import futures
from pathlib import Path

import grpc
import pytest
from tests.support.journal.quorum import Quorum, address_of
from tests.support.waiting import until

from pyalluxio.errors import ReconfigurationInProgress
from pyalluxio.journal.disk.meta_file import MetaFiles
from pyalluxio.journal.quorum.joining import Joining
from pyalluxio.journal.transport.ratis_services import RatisServices
from pyalluxio.raft.messages import NO_INDEX, Peer


async def test_a_newcomer_that_dies_while_it_catches_up_still_asks_to_be_added(tmp_path: Path) -> None:
    """Killed half-way, it took itself for one that had been removed, and ended until it was formatted once more."""
    async with Quorum(tmp_path, size=4).start() as quorum:
        leader = await quorum.leader()
        await leader.propose(b"x")
        await quorum.agree(b"x")
        again = quorum.followers()[0]
        await again.stop()
        everybody = [member.address for member in quorum.members.values()]
        rest = [address for address in everybody if address != again.address]
        await asyncio.wait_for(leader.node.change_members(rest), 20)
        # What it holds is the beginning of the log, as after a format and half of the way; all four are members there.
        MetaFiles(again.current).begin_joining()
        again.start()
        assert not again.node.status().was_member
        await asyncio.wait_for(leader.node.change_members(everybody), 20)
        await until(lambda: again.node.status().was_member, what="it is a member")
        assert not any(role.is_removed for role in again.roles)
        assert not MetaFiles(again.current).is_joining


async def test_a_newcomer_is_marked_before_its_first_entry(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Marked later, it could die between the two."""
    held_then: list[int] = []
    begin = MetaFiles.begin_joining
    async with Quorum(tmp_path).start() as quorum:
        leader = await quorum.leader()
        await leader.propose(b"x")
        addresses = [address_of(number) for number in range(1, 5)]
        added = quorum.add(4, addresses).start()

        def noted(meta: MetaFiles) -> None:
            held_then.append(added.node.status().last_index)
            begin(meta)

        monkeypatch.setattr(MetaFiles, "begin_joining", noted)
        await asyncio.wait_for(leader.node.change_members(addresses), 20)
        await until(lambda: added.node.status().was_member, what="it is a member")
        assert held_then == [NO_INDEX]
        assert not MetaFiles(added.current).is_joining


async def test_no_one_knows_the_lag_of_a_member_that_never_answered(tmp_path: Path) -> None:
    """A new leader showed the whole log as the lag of one that was killed with nearly all of it."""
    async with Quorum(tmp_path).start() as quorum:
        leader = await quorum.leader()
        await leader.propose(b"x")
        await leader.stop()
        successor = await quorum.leader(other_than=leader)
        await successor.propose(b"y")

        def lags() -> dict[str, int | None]:
            return {peer.address: peer.lag for peer in successor.node.status().peers}

        other = next(member for member in quorum.followers() if member is not leader)
        await until(lambda: lags()[other.address] == 0, what="the lag of the follower that answers")
        assert lags()[leader.address] is None


async def test_a_newcomer_does_not_push_out_one_that_joins_meanwhile(tmp_path: Path) -> None:
    """Its list of members was made before the slow check of its name, and lacked the other one, which then ended."""
    async with Quorum(tmp_path).start() as quorum:
        leader = await quorum.leader()
        addresses = [address_of(number) for number in range(1, 6)]
        quorum.add(4, addresses).start()
        last = quorum.add(5, addresses).start()

        async def check_slowly(newcomers: Sequence[str], members: Sequence[str], level: int | None) -> None:
            if len(members) == 3:
                await leader.node.change_members(addresses[:4])

        services = RatisServices(Peer.at(leader.address), check_slowly, lambda address: None)
        services.serve(leader.node, asyncio.get_running_loop(), lambda: asyncio.sleep(0))
        server = grpc.server(futures.ThreadPoolExecutor(2), handlers=services.handlers())
        door = f"127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
        server.start()
        joining = Joining(last.node, last.address, [door])
        ask = joining._ask
        joining._ask = lambda address: ask(door)  # type: ignore[method-assign]  # the members' names are made up
        try:
            await asyncio.wait_for(joining.run(), 30)
        finally:
            await asyncio.to_thread(server.stop(0).wait, 10)
        assert sorted(peer.address for peer in leader.node.status().configuration.peers) == addresses


async def test_an_outdated_list_does_not_bring_a_removed_member_back(tmp_path: Path) -> None:
    """Two administrators remove one member each at the same time."""
    async with Quorum(tmp_path, size=5).start() as quorum:
        leader = await quorum.leader()
        await leader.propose(b"x")
        everybody = [leader.address, *(member.address for member in quorum.followers())]
        await asyncio.wait_for(leader.node.change_members(everybody[:4], instead_of=everybody), 20)
        with pytest.raises(ReconfigurationInProgress, match="have just changed"):
            await asyncio.wait_for(leader.node.change_members([*everybody[:3], everybody[4]], instead_of=everybody), 20)
        assert [peer.address for peer in leader.node.status().configuration.peers] == everybody[:4]
