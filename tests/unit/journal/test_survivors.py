"""Who lives: a quorum that moved on while this member was down must be found before another one is made."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace
from tests.support.journal.fake_member import FakeMember, served, status_of

from pyalluxio.ids import Index, Term
from pyalluxio.journal.quorum import survivors
from pyalluxio.journal.quorum.survivors import Answer, Witnesses, ask_journal, survey
from pyalluxio.journal.status import PeerStatus
from pyalluxio.raft.messages import NO_PEER, Configuration, Peer, Role

M1, M2, M3, M4, M5 = (f"m{number}:19200" for number in range(1, 6))


def test_everybody_is_asked_of_whom_anybody_reports() -> None:
    """Members 2 and 3 were replaced by 4 and 5; the properties of this host know 4 alone."""
    answers = {M4: Answer(M4, (M1, M4, M5)), M5: Answer(M5, (M1, M4, M5), M5)}
    seen = survey(M1, [M1, M2, M3], Witnesses((M1, M4), ask=answers.get))
    assert seen.asked == (M2, M3, M4, M5)
    assert seen.answers == (answers[M4], answers[M5])


def test_what_an_rpc_port_reports_leads_on() -> None:
    """The list of RPC addresses may be newer than that of the journals."""
    told = Answer(M4, (M4, M5))
    answers = {M4: Answer(M4), M5: Answer(M5, (M4, M5))}
    seen = survey(M1, [M2], Witnesses((), ask=answers.get, ask_others=lambda: [told]))
    assert seen.asked == (M2, M4, M5)
    assert seen.answers == (told, answers[M5]), "that somebody only listens does not outweigh what it told"


@pytest.mark.parametrize("has_vote", [True, False])
async def test_a_journal_reports_members_and_leader(has_vote: bool, monkeypatch: pytest.MonkeyPatch) -> None:
    """Asked as Ratis' own tools ask, so that Java masters answer as well."""
    monkeypatch.setattr(survivors, "ANSWER_TIMEOUT_S", 30)
    follower = FakeMember(status_of(Configuration(()), NO_PEER, Role.FOLLOWER))
    async with served(follower, Peer.at(M4)) as address:
        members = Configuration((Peer.at(M4), Peer.at(M5)))
        row = PeerStatus(M5, None, None, None, votes=True, is_recovering=False, is_leader=True)
        follower.status_now = replace(
            follower.status_now, configuration=members, peers=(row,), is_recovering=not has_vote
        )
        assert await asyncio.to_thread(ask_journal, address) == Answer(address, (M4, M5), M5, has_vote)
        follower.status_now = replace(follower.status_now, role=Role.LEADER, term=Term(7), last_index=Index(9))
        assert await asyncio.to_thread(ask_journal, address) == Answer(address, (M4, M5), M4, has_vote)


async def test_who_still_starts_listens(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(survivors, "ANSWER_TIMEOUT_S", 30)
    async with served(None, Peer.at(M4)) as address:
        assert await asyncio.to_thread(ask_journal, address) == Answer(address)
