"""What pages know from elsewhere: asked in the background, bounded, and never waited for."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

import pytest

from pyalluxio.client.admin.quorum import QuorumView
from pyalluxio.errors import Unavailable
from pyalluxio.web.sources import other_masters
from pyalluxio.web.sources.other_masters import Follower, OtherMasters, PeerReports, reports_from
from pyalluxio.web.sources.storage_spaces import REFRESH_S, StorageSpaces
from pyalluxio.wire.client.channel import ChannelOptions
from pyalluxio.wire.gen import journal_master_pb2 as pb
from pyalluxio.wire.gen.common_pb2 import NetAddress
from tests.support.waiting import until


def answer(of: str, leader: str, web_port: int) -> pb.GetQuorumInfoPResponse:
    reply = pb.GetQuorumInfoPResponse(answeredBy=f"{of}:19200", term=4, webPort=web_port)
    for host in ("h1", "h2"):
        row = reply.serverInfo.add(
            serverAddress=NetAddress(host=host, rpcPort=19200), isLeader=host == leader, votes=True
        )
        if of == leader:
            row.lagEntries, row.lastContactMs = 3, 50
    return reply


def test_what_the_masters_answers_mean() -> None:
    view = QuorumView({"h1:19998": answer("h1", "h1", 19999), "h2:19998": answer("h2", "h1", 20001)})
    peer_reports = reports_from(view)
    assert peer_reports.pages == {"h1:19998": "//h1:19999/", "h2:19998": "//h2:20001/"}
    assert (peer_reports.term, peer_reports.followers["h2:19200"]) == (4, Follower(3, 50))


def test_a_page_is_known_while_its_master_is_silent() -> None:
    """A restarted master has its pages where it had them; without a leader nothing is known of lags."""
    peer_reports = reports_from(
        QuorumView({"h2:19998": answer("h2", "", 20001)}), PeerReports({"h1:19998": "//h1:19999/"}, {}, 3)
    )
    assert set(peer_reports.pages) == {"h1:19998", "h2:19998"}
    assert not peer_reports.followers


async def test_masters_that_do_not_answer_hold_no_page_up() -> None:
    """The first visitor of a quorum that is half gone must see that, not wait for it."""
    writers: list[asyncio.StreamWriter] = []  # a forgotten one closes its connection
    silent = await asyncio.start_server(lambda reader, writer: writers.append(writer), "127.0.0.1", 0)
    port = silent.sockets[0].getsockname()[1]
    others = OtherMasters(ChannelOptions(), asyncio.get_running_loop().time)
    try:
        assert await others.peer_reports([f"127.0.0.1:{port}"]) == PeerReports()
        assert others._asking is not None
        assert not others._asking.done(), "the page waited for the end of the question"
    finally:
        await others.close()
        for each in (silent, *writers):
            each.close()


async def test_a_visitor_after_an_hour_sees_no_lags_of_an_hour_ago(monkeypatch: pytest.MonkeyPatch) -> None:
    """They would show a master that died meanwhile as a healthy one."""
    now_s, answers = 0.0, [answer("h1", "h1", 19999)]

    class Asked:
        def __init__(self, addresses: Sequence[str], options: ChannelOptions) -> None:
            self.addresses = addresses

        async def view(self, problems_for: str) -> QuorumView:
            if not answers:
                await asyncio.Event().wait()
            return QuorumView({"h1:19998": answers.pop()})

        async def close(self) -> None: ...

    monkeypatch.setattr(other_masters, "QuorumAdministration", Asked)
    others = OtherMasters(ChannelOptions(), lambda: now_s)
    assert (await others.peer_reports(["h1:19998"])).followers
    now_s = 3600.0
    assert await others.peer_reports(["h1:19998"]) == PeerReports({"h1:19998": "//h1:19999/"})
    await others.close()


async def test_a_storage_that_hangs_holds_no_page_up() -> None:
    now_s, asked = 0.0, []

    async def ask(mount_id: int) -> tuple[int, int]:
        asked.append(mount_id)
        if mount_id == 2:
            raise Unavailable("down")
        return 100, 10

    spaces = StorageSpaces(ask, lambda: now_s)
    assert spaces.of([1, 2]) == {}
    await until(lambda: spaces.of([1, 2]) == {1: (100, 10)})
    assert asked == [1, 2]
    now_s = REFRESH_S
    spaces.of([1])
    await until(lambda: asked == [1, 2, 1])
    await spaces.close()
