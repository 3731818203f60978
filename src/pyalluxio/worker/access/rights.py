"""What the callers of this worker may do, according to the leading master.

Rule 1: the right to read comes from a grant that the caller shows, from an earlier answer, or else from a question. It
        lasts until the time that the master has set, whichever way it came.
Rule 2: nothing else is cached. A file may be completed at any moment, and must not get a block after that. Only the
        creator of a small file has a grant for its block, which lasts about as long as an answer may be on its way.
Rule 3: each user has one call to the master under way. The questions that arise meanwhile share the next one, so a
        batch of reads costs one call, and a flood of refused requests delays only the user who sends it.
Rule 4: times are those of the master's clock, so the clocks of the hosts need not agree.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable
from itertools import islice
from typing import Any, NamedTuple

from pyalluxio.concurrency.background import BackgroundTasks
from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AlluxioError, InvalidArgument, ResourceExhausted, Status, Unavailable, from_status
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.auth.grants import QUESTIONS_MAX, GrantKey, key_id_of
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.auth.users import holder_of
from pyalluxio.wire.gen import grant_pb2 as pb

KEPT_MAX = 20_000
KEYS_MAX = 8  # of the latest leaders
# Questions of one user that wait for their call. An upload has up to 10,000 parts.
WAITING_MAX = 20_000
PATH_LENGTH_MAX = 8192
# A key is trusted for so long after an answer, since two clocks drift apart.
KEY_KEPT_S = 3600.0


class Question(NamedTuple):
    """The fields of the message with this name."""

    kind: Any
    id: int
    mount_id: int = 0
    ufs_path: str = ""
    target_ufs_path: str = ""


class _Signer(NamedTuple):
    """A master's key, and its clock: that showed at most `now_ms` when ours showed `asked_s`."""

    key: GrantKey
    now_ms: int
    asked_s: float

    def end_s(self, grant: Any) -> float:
        """Return when a grant ends on this worker's clock."""
        return self.asked_s + min(KEY_KEPT_S, int(grant.expiresMs - self.now_ms) / 1000)


class _Asker(NamedTuple):
    user: str
    connection_user: str


class Rights:
    """`ask` sends an AuthorizeRequest to the leader, through fail-overs. Call `close` at the end."""

    def __init__(self, ask: Callable[[Any], Awaitable[Any]], clock: Callable[[], float] = time.monotonic) -> None:
        self._ask = ask
        self._clock = clock
        self._signers: BoundedMap[bytes, _Signer] = BoundedMap(KEYS_MAX)  # by the id of the key
        self._kept: BoundedMap[tuple[str, int], tuple[Any, float]] = BoundedMap(KEPT_MAX)  # by holder and file
        self._waiting: dict[_Asker, dict[Question, asyncio.Future[Any]]] = {}
        self._tasks = BackgroundTasks()

    async def close(self) -> None:
        await self._tasks.close()

    def shown(self, identity: Identity, file_id: int, signed: bytes) -> Any | None:
        """Return the Grant that a caller shows, if it is valid now for this caller and this file."""
        grant = self._valid(identity, signed)
        return grant if grant is not None and grant.HasField("fileId") and grant.fileId == file_id else None

    def may_put(self, identity: Identity, block_id: int, signed: bytes) -> bool:
        """Return whether a caller shows a valid grant to write the block of a new file."""
        grant = self._valid(identity, signed)
        return grant is not None and grant.HasField("newBlockId") and grant.newBlockId == block_id

    def _valid(self, identity: Identity, signed: bytes) -> Any | None:
        signer = self._signers.get(key_id_of(signed))
        grant = None if signer is None else signer.key.verified(signed, holder_of(identity))
        return None if signer is None or grant is None or signer.end_s(grant) <= self._clock() else grant

    def known(self, identity: Identity, file_id: int, signed: bytes = b"") -> Any | None:
        """Return a Grant to read a file if that takes no call."""
        if signed and (grant := self.shown(identity, file_id, signed)) is not None:
            return grant
        kept = self._kept.get((holder_of(identity), file_id))
        return kept[0] if kept is not None and self._clock() < kept[1] else None

    def known_until_s(self, identity: Identity, file_id: int, signed: bytes) -> float:
        """Return when the grant of `known` ends; a time in the past if there is none."""
        if signed and (grant := self.shown(identity, file_id, signed)) is not None:
            return self._signers[key_id_of(signed)].end_s(grant)
        return self._kept.get((holder_of(identity), file_id), (None, 0.0))[1]

    async def to_read(self, identity: Identity, file_id: int, signed: bytes = b"") -> Any:
        """Return a new Grant to read a file. Raises like `answer`."""
        try:
            return await self.answer(identity, Question(pb.Question.READ, file_id))
        except AlluxioError as error:
            # A file that is being looked up has no inode yet, and the answer may have brought the key to its grant.
            if error.status is Status.NOT_FOUND and (grant := self.shown(identity, file_id, signed)) is not None:
                return grant
            raise

    async def answer(self, identity: Identity, question: Question) -> Any:
        """Return the Grant that the master gives now.

        Raises:   PermissionDenied.  NotFound: there is no such file.  Unavailable: no master answers.
        """
        return _grant_of(await shield(self._enqueue(identity, question)))

    async def require_all(self, identity: Identity, questions: Iterable[Question]) -> None:
        """Return if the master grants all of them. Raises like `answer`."""
        for answer in [self._enqueue(identity, question) for question in questions]:
            _grant_of(await shield(answer))

    def _enqueue(self, identity: Identity, question: Question) -> asyncio.Future[Any]:
        if (length := max(len(question.ufs_path), len(question.target_ufs_path))) > PATH_LENGTH_MAX:
            raise InvalidArgument(f"The under storage path has {length} characters; the limit is {PATH_LENGTH_MAX}.")
        proxy = identity.connection_user
        asker = _Asker(holder_of(identity), "" if proxy == identity.user else proxy)
        waiting = self._waiting.get(asker)
        if waiting is None:
            waiting = self._waiting[asker] = {}
            self._tasks.start(self._ask_for(asker, waiting), "authorize")
        answer = waiting.get(question)
        if answer is None:
            if len(waiting) >= WAITING_MAX:
                raise ResourceExhausted(
                    f"{WAITING_MAX} requests of {identity.user} wait for their permission, the maximum. Try again."
                )
            answer = waiting[question] = asyncio.get_running_loop().create_future()
        return answer

    async def _ask_for(self, asker: _Asker, waiting: dict[Question, asyncio.Future[Any]]) -> None:
        """Ask the questions of one user until none is left."""
        batch: dict[Question, asyncio.Future[Any]] = {}
        why = "this worker is stopping."
        try:
            while waiting:
                batch = {question: waiting.pop(question) for question in list(islice(waiting, QUESTIONS_MAX))}
                await self._ask_batch(asker, batch)
        except AlluxioError as error:
            why = str(error)
        finally:
            del self._waiting[asker]
            failure = pb.Answer(status=Status.UNAVAILABLE, error=f"No master can be asked for the permission: {why}")
            for answer in (*batch.values(), *waiting.values()):
                if not answer.done():
                    answer.set_result(failure)

    async def _ask_batch(self, asker: _Asker, batch: dict[Question, asyncio.Future[Any]]) -> None:
        request = pb.AuthorizeRequest(user=asker.user, connectionUser=asker.connection_user)
        for kind, inode_id, mount_id, ufs_path, target in batch:
            request.questions.add(kind=kind, id=inode_id, mountId=mount_id, ufsPath=ufs_path, targetUfsPath=target)
        asked_s = self._clock()
        response = await self._ask(request)
        if len(response.answers) != len(batch):
            raise Unavailable(f"it has answered {len(response.answers)} of {len(batch)} questions.")
        signer = _Signer(GrantKey(response.key), response.nowMs, asked_s)
        self._signers[signer.key.id] = signer
        for (question, future), answer in zip(batch.items(), response.answers, strict=True):
            if question.kind == pb.Question.READ and answer.grant.lengthBytes:
                grant = pb.Grant()
                grant.CopyFrom(answer.grant)  # a part of a message would keep all of it in memory
                self._kept[asker.user, question.id] = grant, signer.end_s(grant)
            elif question.kind == pb.Question.READ:  # refused, or incomplete and about to change
                self._kept.pop((asker.user, question.id), None)
            future.set_result(answer)


def _grant_of(answer: Any) -> Any:
    if answer.HasField("grant"):
        return answer.grant
    raise from_status(Status(answer.status), answer.error)
