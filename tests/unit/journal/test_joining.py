"""How a master asks to be added, and what Ratis' services answer, over real gRPC with members made up."""

from __future__ import annotations

import asyncio
import contextlib
import uuid
from collections.abc import Sequence
from concurrent import futures

import grpc
import pytest
from msgspec.structs import replace
from tests.support.journal.fake_member import STRANGER, FakeMember, served, status_of
from tests.support.waiting import until

from pyalluxio import errors
from pyalluxio.concurrency.shielding import shield
from pyalluxio.journal.quorum.joining import ORDERED, Joining
from pyalluxio.journal.quorum.who_may_join import WhoMayJoin
from pyalluxio.journal.status import JournalStatus
from pyalluxio.journal.transport.raft_wire import GROUP_ID
from pyalluxio.journal.transport.ratis_services import ADMIN_SERVICE, STREAMS_MAX, RatisServices
from pyalluxio.raft.messages import NO_PEER, Configuration, Peer, PeerId, Role
from pyalluxio.wire.gen import ratis_pb2

NEWCOMER = "n4:19200"


class Newcomer:
    """The member that asks; it becomes one as soon as the leader has added it."""

    def __init__(self, leader: FakeMember | None) -> None:
        self._leader = leader
        self.address = NEWCOMER
        self.answers = 0
        self.refusal = ""

    def status(self) -> JournalStatus:
        members = self._leader.status_now.configuration.peers if self._leader is not None else ()
        own = status_of(Configuration(()), NO_PEER, Role.FOLLOWER)
        return replace(own, was_member=any(peer.address == self.address for peer in members))

    def join_answered(self, refusal: str | None = "") -> None:
        self.answers += 1
        self.refusal = refusal


async def test_the_leader_is_found_by_what_a_follower_reports() -> None:
    """The new list may name the leader last, and masters that are down first."""
    leader = FakeMember(status_of(Configuration(()), NO_PEER, Role.LEADER))
    follower = FakeMember(status_of(Configuration(()), NO_PEER, Role.FOLLOWER))
    async with served(leader, Peer.at("a:1")) as leads, served(follower, Peer.at("b:1")) as follows:
        members = Configuration((Peer.at(leads), Peer.at(follows)))
        leader.status_now = replace(leader.status_now, configuration=members, leader=Peer.at(leads).id)
        follower.status_now = replace(follower.status_now, configuration=members, leader=Peer.at(leads).id)
        newcomer = Newcomer(leader)
        joining = Joining(newcomer, NEWCOMER, ["127.0.0.1:1", follows, NEWCOMER])
        await asyncio.wait_for(joining.run(), 20)
        assert leader.acts == [[leads, follows, NEWCOMER]]
        assert newcomer.answers == 1


async def test_a_busy_leader_is_asked_again() -> None:
    """Two masters are added at the same time: the second one waits, and does not give up for lack of a leader."""
    busy = errors.ReconfigurationInProgress("Another change of the quorum's members is in progress; try again.")
    leader = FakeMember(status_of(Configuration((Peer.at("a:1"),)), PeerId("a_1"), Role.LEADER), [busy, busy])
    again: list[str] = []
    async with served(leader, Peer.at("a:1"), again=again) as leads:
        newcomer = Newcomer(leader)
        await asyncio.wait_for(Joining(newcomer, NEWCOMER, [leads, NEWCOMER]).run(), 20)
        assert leader.acts == [["a:1", NEWCOMER]]
        assert newcomer.answers == 3
        assert again == [NEWCOMER] * 2, "who was let in stays so until it is a member"


async def test_a_busy_leader_refuses_no_one() -> None:
    """`process start` would call the second of two new masters unhealthy, which only has to wait for its turn."""
    busy = errors.ReconfigurationInProgress("Another change of the quorum's members is in progress; try again.")
    leader = FakeMember(status_of(Configuration((Peer.at("a:1"),)), PeerId("a_1"), Role.LEADER), [busy] * 100)

    async def invite() -> None:
        raise errors.AccessDenied("user=bob is not a superuser")

    async with served(leader, Peer.at("a:1")) as leads:
        newcomer = Newcomer(leader)
        asking = asyncio.create_task(Joining(newcomer, NEWCOMER, [leads], invite=invite).run())
        await until(lambda: newcomer.answers >= 1)
        asking.cancel()
        assert newcomer.refusal == ""


@pytest.mark.parametrize("missed_count", [0, 1, 2, 100])
async def test_a_leader_that_misses_an_admission_has_not_refused(missed_count: int) -> None:
    """Only a standby answered in time, so `up` failed with a refusal a second before its master was added."""
    leader = FakeMember(status_of(Configuration((Peer.at("a:1"),)), PeerId("a_1"), Role.LEADER))
    refusals, invited = [], set()

    async def invite() -> None:
        refusals.append(newcomer.refusal)
        if len(refusals) > missed_count:
            invited.add(STRANGER)

    async with served(leader, Peer.at("a:1"), invited) as leads:
        newcomer = Newcomer(leader)
        newcomer.address = STRANGER
        asking = asyncio.create_task(Joining(newcomer, STRANGER, [leads], invite=invite).run())
        await until(lambda: asking.done() or bool(newcomer.refusal))
        asking.cancel()
        assert (asking.done(), any(refusals), bool(newcomer.refusal)) == (missed_count < 3, False, missed_count >= 3)


async def test_no_one_leads() -> None:
    """During an election, or while all are starting, there is nothing to be said but "later"."""
    follower = FakeMember(status_of(Configuration(()), NO_PEER, Role.FOLLOWER))
    async with served(follower, Peer.at("b:1")) as follows, served(None, Peer.at("c:1")) as starting:
        newcomer = Newcomer(None)
        joining = asyncio.create_task(Joining(newcomer, NEWCOMER, [follows, starting, NEWCOMER]).run())
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(shield(joining), 0.7)
        assert not joining.done()
        joining.cancel()
        assert follower.acts == []


def header(group: uuid.UUID = GROUP_ID) -> ratis_pb2.RaftRpcRequestProto:
    return ratis_pb2.RaftRpcRequestProto(
        requestorId=b"c" * 16, replyId=b"a_1", raftGroupId=ratis_pb2.RaftGroupIdProto(id=group.bytes), callId=9
    )


async def call(address: str, method: str, request: object, reply: object) -> object:
    async with grpc.aio.insecure_channel(address) as channel:
        stub = channel.unary_unary(f"/{ADMIN_SERVICE}/{method}", type(request).SerializeToString, reply.FromString)  # type: ignore[attr-defined]
        return await stub(request, timeout=10)


async def test_administration() -> None:
    """Ratis' tools set members, with priorities, and hand over; an error has the class that Java expects."""
    peers = (Peer.at("a:1"), Peer.at("b:1"))
    leader = FakeMember(status_of(Configuration(peers), PeerId("a_1"), Role.LEADER))
    modes = ratis_pb2.SetConfigurationRequestProto.Mode
    added = ratis_pb2.RaftPeerProto(id=b"c_1", address="c:1", priority=1)
    async with served(leader, peers[0]) as address:
        request = ratis_pb2.SetConfigurationRequestProto(rpcRequest=header(), peers=[added], mode=modes.ADD)
        reply = await call(address, "setConfiguration", request, ratis_pb2.RaftClientReplyProto)
        assert reply.rpcReply.success
        assert (reply.rpcReply.callId, reply.rpcReply.requestorId) == (9, b"c" * 16)
        assert leader.acts == [["a:1", "b:1", "c:1"], {"a:1": 0, "b:1": 0, "c:1": 1}]

        leader.acts.clear()
        request = ratis_pb2.SetConfigurationRequestProto(
            rpcRequest=header(), peers=[added], mode=modes.COMPARE_AND_SET, currentPeers=[added]
        )
        with pytest.raises(grpc.aio.AioRpcError) as failure:
            await call(address, "setConfiguration", request, ratis_pb2.RaftClientReplyProto)
        assert ("exception-type", "java.io.IOException") in tuple(failure.value.trailing_metadata())

        moved = ratis_pb2.TransferLeadershipRequestProto(
            rpcRequest=header(), newLeader=ratis_pb2.RaftPeerProto(id=b"b_1", address="b:1")
        )
        assert (await call(address, "transferLeadership", moved, ratis_pb2.RaftClientReplyProto)).rpcReply.success
        created = ratis_pb2.SnapshotManagementRequestProto(
            rpcRequest=header(), create=ratis_pb2.SnapshotCreateRequestProto()
        )
        reply = await call(address, "snapshotManagement", created, ratis_pb2.RaftClientReplyProto)
        assert reply.logIndex == 7
        assert leader.acts == [("b:1", 10.0), "checkpoint"]


async def test_another_group_is_refused() -> None:
    """Job masters keep a journal of their own on another port, and ports get mixed up."""
    leader = FakeMember(status_of(Configuration((Peer.at("a:1"),)), PeerId("a_1"), Role.LEADER))
    async with served(leader, Peer.at("a:1")) as address:
        with pytest.raises(grpc.aio.AioRpcError) as failure:
            request = ratis_pb2.GroupInfoRequestProto(rpcRequest=header(uuid.uuid4()))
            await call(address, "groupInfo", request, ratis_pb2.GroupInfoReplyProto)
        assert any("GroupMismatchException" in value for _, value in failure.value.trailing_metadata())


async def test_idle_streams_keep_no_one_out() -> None:
    """Ratis' clients leave their streams open: eight forgotten ones locked every master and tool out for good.

    Elections use the same threads, so there may not be many either: the one that is idle for longest ends.
    """
    leader = FakeMember(status_of(Configuration((Peer.at("a:1"),)), PeerId("a_1"), Role.LEADER))
    who_may_join = WhoMayJoin(lambda address: True, str.__eq__)
    services = RatisServices(Peer.at("a:1"), who_may_join.check, lambda address: None)

    async def checkpoint() -> None:
        pass

    services.serve(leader, asyncio.get_running_loop(), checkpoint)
    server = grpc.server(futures.ThreadPoolExecutor(STREAMS_MAX + 8), handlers=services.handlers())
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    watch = ratis_pb2.RaftClientRequestProto(rpcRequest=header(), watch=ratis_pb2.WatchRequestTypeProto())
    try:
        async with grpc.aio.insecure_channel(f"127.0.0.1:{port}") as channel:
            streams = []
            for _ in range(STREAMS_MAX + 2):
                stream = channel.stream_stream(ORDERED)(timeout=60)
                streams.append(stream)
                await stream.write(watch.SerializeToString())
                reply = ratis_pb2.RaftClientReplyProto.FromString(await stream.read())
                assert reply.rpcReply.success
            await until(lambda: sum(each.done() for each in streams) == 2)
            assert [await each.code() for each in streams[:2]] == [grpc.StatusCode.CANCELLED] * 2
            await streams[2].write(watch.SerializeToString())
            assert await streams[2].read() is not grpc.aio.EOF, "an idle stream is of use as before"
        listed = ratis_pb2.GroupListRequestProto(rpcRequest=header())
        assert await call(f"127.0.0.1:{port}", "groupList", listed, ratis_pb2.GroupListReplyProto)
    finally:
        await asyncio.to_thread(server.stop(0).wait, 10)


async def test_a_stranger_is_no_member() -> None:
    """Otherwise any host that reaches the port could add its own majority, and control the namespace."""
    leader = FakeMember(status_of(Configuration((Peer.at("a:1"),)), PeerId("a_1"), Role.LEADER))
    modes = ratis_pb2.SetConfigurationRequestProto.Mode
    stranger = ratis_pb2.RaftPeerProto(id=Peer.at(STRANGER).id.encode(), address=STRANGER)
    async with served(leader, Peer.at("a:1")) as leads:
        request = ratis_pb2.SetConfigurationRequestProto(rpcRequest=header(), peers=[stranger], mode=modes.ADD)
        with pytest.raises(grpc.aio.AioRpcError, match=f"quorum add --address {STRANGER}"):
            await call(leads, "setConfiguration", request, ratis_pb2.RaftClientReplyProto)

        newcomer = Newcomer(leader)
        asking = asyncio.create_task(Joining(newcomer, STRANGER, [leads]).run())
        await until(lambda: newcomer.answers >= 2)
        asking.cancel()
        assert leader.acts == []
        assert f"quorum add --address {STRANGER}" in newcomer.refusal


async def test_who_is_refused_has_itself_let_in(caplog: pytest.LogCaptureFixture) -> None:
    """A reader of the guide starts a master with the new list, which no other master has yet."""
    leader = FakeMember(status_of(Configuration((Peer.at("a:1"),)), PeerId("a_1"), Role.LEADER))
    invited: set[str] = set()
    failures = [errors.AccessDenied("user=bob is not a superuser")]

    async def invite() -> None:
        if failures:
            raise failures.pop()
        invited.add(STRANGER)

    async with served(leader, Peer.at("a:1"), invited) as leads:
        newcomer = Newcomer(leader)
        newcomer.address = STRANGER
        caplog.set_level("INFO")
        await asyncio.wait_for(Joining(newcomer, STRANGER, [leads], invite=invite).run(), 20)
        assert leader.acts == [["a:1", STRANGER]]
    assert "user=bob is not a superuser" in caplog.text


async def test_who_is_let_in_waits_for_a_slow_leader() -> None:
    """On a busy host the new master gave up after half a minute, although the leader was about to add it."""
    invited: set[str] = set()
    may_add = asyncio.Event()

    class SlowLeader(FakeMember):
        async def change_members(self, addresses: Sequence[str], *, instead_of: Sequence[str]) -> None:
            await may_add.wait()
            await super().change_members(addresses, instead_of=instead_of)

    async def invite() -> None:
        invited.add(STRANGER)

    leader = SlowLeader(status_of(Configuration((Peer.at("a:1"),)), PeerId("a_1"), Role.LEADER))
    async with served(leader, Peer.at("a:1"), invited) as leads:
        newcomer = Newcomer(leader)
        newcomer.address = STRANGER
        joining = asyncio.create_task(Joining(newcomer, STRANGER, [leads], invite=invite).run())
        await until(lambda: newcomer.answers, what="an answer that prolongs the wait")
        assert leader.acts == []
        assert newcomer.refusal is None, "the starter would report a healthy master, which may still be refused"
        may_add.set()
        await asyncio.wait_for(joining, 20)
        assert leader.acts == [["a:1", STRANGER]]


async def test_an_older_version_is_not_let_in() -> None:
    """Official masters and the first released version ask without a level."""
    leader = FakeMember(status_of(Configuration((Peer.at("a:1"),)), PeerId("a_1"), Role.LEADER))
    async with served(leader, Peer.at("a:1"), level=1) as leads:
        newcomer = Newcomer(leader)
        asking = asyncio.create_task(Joining(newcomer, NEWCOMER, [leads]).run())
        await until(lambda: newcomer.answers >= 2)
        asking.cancel()
        assert leader.acts == []
        assert f"{NEWCOMER} supports only feature level 0, and this quorum has level 1" in newcomer.refusal
        await asyncio.wait_for(Joining(newcomer, NEWCOMER, [leads], feature_level=1).run(), 20)
        assert leader.acts == [["a:1", NEWCOMER]]
