"""What a worker believes about its callers' rights, for how long, and how often it asks the master."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from pyalluxio.errors import NotFound, PermissionDenied, Status, Unavailable
from pyalluxio.wire.auth.grants import NEW_BLOCK_VALID_MS, QUESTIONS_MAX, VALID_MS, GrantKey
from pyalluxio.wire.auth.sasl import TOKEN, Identity
from pyalluxio.wire.auth.users import holder_of
from pyalluxio.wire.gen import grant_pb2 as pb
from pyalluxio.worker.access.rights import Question, Rights

ALICE, BOB = Identity("alice", "alice", TOKEN), Identity("bob", "bob", TOKEN)
FILE = 7


class Leader:
    """Its clock is far from the worker's, which is `now_s`."""

    def __init__(self) -> None:
        self.key = GrantKey(b"first")
        self.now_s = 0.0
        self.calls: list[Any] = []
        self.refusal = Status.OK
        self.silent_for: dict[str, asyncio.Future[None]] = {}
        self.rights = Rights(self.ask, lambda: self.now_s)

    def grant(self, file_id: int) -> Any:
        return pb.Grant(fileId=file_id, lengthBytes=1, expiresMs=int(self.now_s * 1000) + 10**9 + VALID_MS)

    def signed(self, identity: Identity) -> bytes:
        return self.key.signed(self.grant(FILE), holder_of(identity))

    async def ask(self, request: Any) -> Any:
        self.calls.append(request)
        if request.user in self.silent_for:
            await self.silent_for[request.user]
        answers = [
            pb.Answer(status=self.refusal) if self.refusal else pb.Answer(grant=self.grant(question.id))
            for question in request.questions
        ]
        return pb.AuthorizeResponse(answers=answers, key=self.key.secret, nowMs=int(self.now_s * 1000) + 10**9)


@pytest.fixture
async def leader() -> Leader:
    """The worker has its key."""
    leader = Leader()
    await leader.rights.to_read(BOB, 1)
    leader.calls.clear()
    return leader


async def test_a_grant_holds_for_one_login_and_one_file(leader: Leader) -> None:
    """A limited token could borrow the grants of its user's other logins, and any user those of another."""
    signed, known = leader.signed(ALICE), leader.rights.known
    assert known(ALICE._replace(credential="renewed"), FILE, signed) is not None
    for other in (BOB, ALICE._replace(paths=("/a",)), ALICE._replace(groups=("staff",))):
        assert known(other, FILE, signed) is None
    assert known(ALICE, FILE + 1, signed) is None
    for position in range(len(signed)):
        assert known(ALICE, FILE, signed[:position]) is None
        assert known(ALICE, FILE, signed[:position] + bytes([signed[position] ^ 1]) + signed[position + 1 :]) is None


async def test_grants_and_answers_end_on_time(leader: Leader) -> None:
    """A chmod would never reach a reader who keeps reading."""
    signed = leader.signed(ALICE)
    await leader.rights.to_read(BOB, FILE)
    assert leader.rights.known(BOB._replace(paths=("/a",)), FILE) is None
    for leader.now_s, is_valid in ((VALID_MS / 1000 - 1, True), (VALID_MS / 1000, False)):
        assert (leader.rights.known(ALICE, FILE, signed) is not None) == is_valid
        assert (leader.rights.known(BOB, FILE) is not None) == is_valid


async def test_a_grant_for_a_new_block_is_brief_and_good_for_nothing_else(leader: Leader) -> None:
    """A reader could otherwise replace the file's content on other workers, and its creator could do so much later."""
    rights, grant = leader.rights, pb.Grant(newBlockId=FILE, expiresMs=10**9 + NEW_BLOCK_VALID_MS)
    signed = leader.key.signed(grant, holder_of(ALICE))
    assert rights.may_put(ALICE, FILE, signed)
    assert not any(rights.may_put(other, FILE, signed) for other in (BOB, ALICE._replace(paths=("/a",))))
    assert not any(rights.may_put(ALICE, block_id, leader.signed(ALICE)) for block_id in (0, FILE))
    assert not rights.may_put(ALICE, FILE + 1, signed) and not rights.may_put(ALICE, FILE, b"")
    assert [rights.known(ALICE, file_id, signed) for file_id in (0, FILE)] == [None, None]
    leader.now_s = NEW_BLOCK_VALID_MS / 1000
    assert not rights.may_put(ALICE, FILE, signed)


async def test_a_refusal_ends_the_cached_answer(leader: Leader) -> None:
    await leader.rights.to_read(BOB, FILE)
    leader.refusal = Status.PERMISSION_DENIED
    with pytest.raises(PermissionDenied):
        await leader.rights.to_read(BOB, FILE)
    assert leader.rights.known(BOB, FILE) is None


async def test_a_new_leader_costs_one_question(leader: Leader) -> None:
    """Its first grant may be for a file that is being looked up, about which it cannot answer yet."""
    old = leader.signed(ALICE)
    leader.key, leader.refusal = GrantKey(b"second"), Status.NOT_FOUND
    new = leader.signed(ALICE)
    assert leader.rights.known(ALICE, FILE, new) is None
    assert (await leader.rights.to_read(ALICE, FILE, new)).fileId == FILE
    assert all(leader.rights.known(ALICE, FILE, signed) is not None for signed in (old, new))
    with pytest.raises(NotFound):
        await leader.rights.to_read(BOB, FILE, new)


async def test_questions_share_calls_and_the_cache_is_bounded(leader: Leader, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(leader.rights._kept, "limit", 10)
    file_ids = range(2 * QUESTIONS_MAX)
    await asyncio.gather(*(leader.rights.to_read(ALICE, file_id) for file_id in [*file_ids, *file_ids]))
    assert [len(call.questions) for call in leader.calls] == [QUESTIONS_MAX] * 2
    assert sum(leader.rights.known(ALICE, file_id) is not None for file_id in file_ids) == 10


async def test_one_users_wait_holds_up_no_other_and_fails_closed(leader: Leader) -> None:
    """A caller that gives up must not cancel the question of the others who share it."""
    silence = leader.silent_for["alice"] = asyncio.get_running_loop().create_future()
    question = Question(pb.Question.WRITE_BLOCK, FILE)
    leaving, waiting = (asyncio.create_task(leader.rights.answer(ALICE, question)) for _ in range(2))
    await leader.rights.answer(BOB, question)
    leaving.cancel()
    silence.set_exception(NotFound("No master has this service."))
    with pytest.raises(Unavailable, match="No master"):
        await waiting
    del leader.silent_for["alice"]
    assert (await leader.rights.answer(ALICE, question)).fileId == FILE
