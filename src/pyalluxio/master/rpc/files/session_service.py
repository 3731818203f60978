"""`SessionService`: checks the requests for sessions and locks, and converts them."""

from __future__ import annotations

from functools import partial
from itertools import pairwise

from pyalluxio import path as paths
from pyalluxio.errors import InvalidArgument, ResourceExhausted, Unimplemented
from pyalluxio.journal.entries import LockEntry
from pyalluxio.master.cluster.programs import Programs
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata
from pyalluxio.master.ops import limits
from pyalluxio.master.rpc.files.file_requests import session_of
from pyalluxio.master.rpc.files.hold_service import HoldService
from pyalluxio.master.sessions import locks
from pyalluxio.master.sessions.sessions import Sessions
from pyalluxio.master.state import features
from pyalluxio.master.state.features import Feature
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.sessions import epoch_of, locks_of
from pyalluxio.wire.gen import session_pb2 as pb
from pyalluxio.wire.server.handlers import Call
from pyalluxio.wire.sessions import NAME_LENGTH_MAX, RANGES_MAX, WRITTEN_FILES_MAX, as_numbers, ranges_of

SESSIONS_OF_USER_MAX = 50_000
SEQUENCE_MAX = 1 << 60


class SessionService:
    def __init__(
        self, master: FileSystemMaster, metadata: Metadata, sessions: Sessions, holds: HoldService, programs: Programs
    ) -> None:
        self._programs = programs
        self._master = master
        self._metadata = metadata
        self._sessions = sessions
        self._holds = holds

    async def renew_session(self, request: pb.RenewSessionRequest, call: Call) -> pb.RenewSessionResponse:
        if (count := len(request.writtenFileIds)) > WRITTEN_FILES_MAX:
            raise InvalidArgument(f"RenewSession names {count} written files; the limit is {WRITTEN_FILES_MAX}.")
        session = session_of(request.session, call.user)
        self._programs.name_login(call.channel_id, session.client)
        self._holds.replace(call.user, request.session.id, request.heldFileIds)
        epoch = await self._sessions.renew(session.id, [each for each in request.writtenFileIds if each > 0])
        return pb.RenewSessionResponse(epoch=epoch, renewalMs=self._sessions.renewal_ms)

    async def open_session(self, request: pb.OpenSessionRequest, call: Call) -> pb.OpenSessionResponse:
        session, counts = session_of(request.session, call.user), self._sessions.counts
        with self._master.view(call.user) as context:
            if not features.is_on(context.tx, Feature.EXTENSIONS):
                raise Unimplemented(features.why_off(Feature.EXTENSIONS))
            is_new = not epoch_of(context.tx, session.id)
        if is_new and counts[session.user] >= SESSIONS_OF_USER_MAX:
            raise ResourceExhausted(f"{session.user} has {SESSIONS_OF_USER_MAX} sessions, the limit; end some mounts.")
        counts[session.user] += is_new
        await self._sessions.renew(session.id, ())
        entry = await self._master.write(call.user, partial(locks.open_session, session=session))
        reply = pb.OpenSessionResponse(epoch=entry.epoch, renewalMs=self._sessions.renewal_ms, sequence=entry.sequence)
        with self._master.view(call.user) as context:
            for lock in locks_of(context.tx, entry.epoch):
                reply.locks.add(path=lock.path, owner=lock.owner, isFlock=lock.is_flock)
        return reply

    async def set_lock(self, request: pb.SetLockRequest, call: Call) -> pb.SetLockResponse:
        session, lock, sequence = session_of(request.session, call.user), _lock_of(request), request.sequence
        if lock.ranges:
            await self._load(call.user, lock.path)
        if request.isTest:
            with self._master.view(call.user) as context:
                answer = locks.judge(context, session.id, sequence, lock)
        else:
            answer = await self._sessions.set_lock(call.user, session.id, sequence, lock, waits=request.waits)
        return pb.SetLockResponse(
            outcome=answer.outcome.name,
            sequence=answer.sequence,
            conflict=as_numbers(() if answer.conflict is None else (answer.conflict,)),
            quietMs=int(1000 * self._sessions.waiters.quiet_s(lock.path)),
        )

    async def _load(self, user: str, path: str) -> None:
        """Load a file that the namespace has forgotten, since its permissions count."""
        self._master.check_reach(user, path)
        with self._master.view(user) as context:
            if inode_at(context.tx, path) is not None:
                return
        await self._metadata.bring_back(path)

    async def end_sessions(self, request: pb.EndSessionsRequest, call: Call) -> pb.EndSessionsResponse:
        await self._sessions.end(str(call.user), request.client)
        return pb.EndSessionsResponse()


def _lock_of(request: pb.SetLockRequest) -> LockEntry:
    lock = request.lock
    limits.check_text("The owner of a lock", lock.owner)
    if len(lock.owner) > NAME_LENGTH_MAX:
        raise InvalidArgument(f"The owner of a lock has {len(lock.owner)} characters; the limit is {NAME_LENGTH_MAX}.")
    if not 0 <= request.sequence <= SEQUENCE_MAX:
        raise InvalidArgument(f"The sequence number {request.sequence} is not between 0 and {SEQUENCE_MAX}.")
    if len(lock.ranges) % 3 or len(lock.ranges) > 3 * RANGES_MAX:
        raise InvalidArgument(f"A lock has {len(lock.ranges)} numbers; it needs 3 each for up to {RANGES_MAX} ranges.")
    ranges = ranges_of(lock.ranges)
    are_apart = all(one.last < other.first for one, other in pairwise(ranges))
    if not (are_apart and all(0 <= each.first <= each.last for each in ranges)):
        raise InvalidArgument(f'The locked ranges of "{lock.path}" must be in order, apart, and not negative.')
    return LockEntry(request.session.epoch, paths.parse(lock.path), lock.owner, lock.isFlock, as_numbers(ranges))
