"""The locks of a session, as its client knows them. `master/sessions/locks.py` has the leader's rules.

Rule 1: the client never believes that it holds more than the leader has granted. It gives bytes up before the call, and
        takes them after the reply. If a call has no reply, `settle` later makes the leader agree.
Rule 2: a lock stays in its epoch. If that ends, the lock is lost, but remains here until its owner releases it. So
        changes of its file still carry the old epoch as their fence, and the leader refuses them.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from contextlib import suppress
from contextvars import ContextVar
from typing import TYPE_CHECKING, NamedTuple

from pyalluxio.errors import AlluxioError, FailedPrecondition
from pyalluxio.wire.gen import session_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.wire.sessions import SERVICE, Range, Ranges, as_numbers, common, covers, ranges_of

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient

_Reply = pb.SetLockResponse
_NEVER_GRANTED = -1  # in place of an epoch

# Returns the epoch of a lock under which the current task changes other files than the locked one; 0 if there is none.
GUARD: ContextVar[Callable[[], int]] = ContextVar("guard", default=int)


class LockKey(NamedTuple):
    path: str
    owner: str
    is_flock: bool = False


class Granted(NamedTuple):
    epoch: int
    ranges: Ranges


class LockLost(FailedPrecondition):
    """The session has expired while it held a lock."""

    @classmethod
    def of(cls, path: str) -> LockLost:
        return cls(
            f'The lock of "{path}" is lost: this client was silent for longer than alluxio.master.session.timeout. '
            "Close the file, and lock it again."
        )


class SessionLocks:
    """Callers change one lock at a time for each key.

    keep_alive  has the session renewed at an interval in ms, or with 0 at once
    """

    def __init__(self, master: MasterClient, identity: pb.Session, keep_alive: Callable[[int], None]) -> None:
        self._master = master
        self._identity = identity
        self._keep_alive = keep_alive
        self.epoch = 0  # the current one, as far as is known
        self._renewal_ms = 0
        self._sequence = 0
        self._granted: dict[str, dict[LockKey, Granted]] = {}  # by path
        self._changing: set[LockKey] = set()
        self._unsettled: dict[LockKey, None] = {}  # the leader may have more of these than `_granted`
        self._is_inherited = False  # from another process, and not yet compared with the leader's locks
        self._opening = asyncio.Lock()

    def __bool__(self) -> bool:
        return bool(self._granted or self._changing or self._unsettled or self._is_inherited)

    def granted(self, key: LockKey) -> Granted:
        """Return what is held, or was until it was lost."""
        return self._granted.get(key.path, {}).get(key, Granted(0, ()))

    def is_lost(self, key: LockKey) -> bool:
        """Return whether a lock is known to be lost."""
        return self.granted(key).epoch not in (0, self.epoch) and not self._is_inherited

    def fence_for(self, paths: Iterable[str]) -> int:
        """Return the epoch that must last for a change of some paths; 0 if no lock guards it."""
        if not self._granted:
            return 0
        epochs = {each.epoch for path in paths for each in self._granted.get(path, {}).values()} | {GUARD.get()()}
        return max(epochs - {0, self.epoch} or epochs)  # a lost one comes first

    def note_epoch(self, expected: int, current: int) -> None:
        """Note which epoch the leader has, by a call that began when this client had the `expected` one."""
        if self.epoch == expected != current:
            self.epoch = 0
            self._is_inherited |= current != 0

    def inherit(self, key: LockKey, granted: Granted) -> None:
        """Take over a lock of the session's last process. Any others that the leader has are released."""
        self._record(key, granted)
        self._is_inherited = True
        self._keep_alive(0)

    def reduce(self, key: LockKey, ranges: Ranges) -> None:
        """Keep only these ranges of a lock; the leader learns of it in the background."""
        if not covers(ranges, (granted := self.granted(key)).ranges):
            self._record(key, granted._replace(ranges=ranges))
            self._unsettled[key] = None
            self._keep_alive(0)

    async def copy(self, key: LockKey, new_key: LockKey) -> None:
        """Hold the ranges of a lock at another path, too. If that fails, they count as lost there."""
        granted = self.granted(key)
        with suppress(AlluxioError):
            await self.set(new_key, granted.ranges)
        if self.granted(new_key) != granted:
            self.reduce(new_key, ())
            self._record(new_key, granted._replace(epoch=_NEVER_GRANTED))

    async def set(self, key: LockKey, ranges: Ranges, *, waits: bool = False) -> float | None:
        """Hold exactly these ranges; return None if another owner is in the way. With `waits` that takes some seconds.

        Returns:  for how many seconds no exclusive lock of the path has been released.
        Raises:   LockLost, also from a release; Unimplemented: the masters have no locks.  Those of SetLock.
        """
        before, was_unsettled = self.granted(key), key in self._unsettled
        self._record(key, before._replace(ranges=common(before.ranges, ranges)))
        self._changing.add(key)
        self._unsettled[key] = None
        if self.epoch:
            self._keep_alive(self._renewal_ms)
        try:
            epoch, reply, was_resent = await self._ask(key, ranges, before.epoch, waits=waits)
            if reply.outcome == _Reply.DONE:
                self._record(key, Granted(epoch, ranges))
                del self._unsettled[key]
                return reply.quietMs / 1000
            # An earlier copy of a refused call may still be under way, and succeed.
            if not (was_resent or was_unsettled):
                self._record(key, before)
                del self._unsettled[key]
            return None
        finally:
            self._changing.remove(key)
            if not self.epoch:  # there is none, or the next `_open` finds what is left
                self._unsettled.pop(key, None)
            elif key in self._unsettled:
                self._keep_alive(0)

    async def conflict(self, key: LockKey, wanted: Range) -> Range | None:
        """Return a range of another owner that is in the way. Raises like `set`."""
        _, reply, _ = await self._ask(key, (wanted,), 0, isTest=True)
        return next(iter(ranges_of(reply.conflict)), None)

    async def settle(self) -> None:
        """Release what calls without a reply may have left at the leader."""
        if self._is_inherited:
            await self._open()
        for key in list(self._unsettled):
            if key not in self._unsettled or key in self._changing:
                continue
            del self._unsettled[key]
            is_settled = False
            try:
                # A `set` that begins meanwhile has a higher number, so this call cannot undo it.
                request = self._request(key, () if self.is_lost(key) else self.granted(key).ranges, self.epoch)
                reply = await self._master.call(method(SERVICE, "SetLock"), request)
                self._sequence = max(self._sequence, reply.sequence)
                is_settled = reply.outcome != _Reply.OVERTAKEN
            finally:
                if not is_settled:
                    self._unsettled[key] = None

    async def _ask(self, key: LockKey, ranges: Ranges, own_epoch: int, **flags: bool) -> tuple[int, _Reply, bool]:
        """Return the epoch in which the leader has decided, its reply, and whether the call was sent twice."""
        resends: list[None] = []

        async def note_resend() -> None:
            resends.append(None)

        while True:
            if self._is_inherited or not (own_epoch or self.epoch):
                await self._open()
            epoch = own_epoch or self.epoch
            request = self._request(key, ranges, epoch, **flags)
            reply = await self._master.call(method(SERVICE, "SetLock"), request, before_resend=note_resend)
            self._sequence = max(self._sequence, reply.sequence)
            if reply.outcome == _Reply.EPOCH_ENDED:
                self.note_epoch(epoch, 0)
                if own_epoch:
                    raise LockLost.of(key.path)
            elif reply.outcome != _Reply.OVERTAKEN:
                return epoch, reply, bool(resends)

    def _request(self, key: LockKey, ranges: Ranges, epoch: int, **flags: bool) -> pb.SetLockRequest:
        self._sequence += 1
        lock = pb.Lock(path=key.path, owner=key.owner, isFlock=key.is_flock, ranges=as_numbers(ranges))
        session = pb.Session(id=self._identity.id, epoch=epoch)
        return pb.SetLockRequest(session=session, sequence=self._sequence, lock=lock, **flags)

    async def _open(self) -> None:
        async with self._opening:
            if self.epoch:
                self._is_inherited = False
                return
            reply = await self._master.call(
                method(SERVICE, "OpenSession"), pb.OpenSessionRequest(session=self._identity)
            )
            self.epoch, self._renewal_ms, self._is_inherited = reply.epoch, reply.renewalMs, False
            self._keep_alive(reply.renewalMs)
            self._sequence = max(self._sequence, reply.sequence)
            known = dict.fromkeys(LockKey(each.path, each.owner, each.isFlock) for each in reply.locks)
            self._unsettled |= known
            for of_path in self._granted.values():
                for key in of_path.keys() - known:  # the last process may have ended while it moved one
                    of_path[key] = of_path[key]._replace(epoch=_NEVER_GRANTED)

    def _record(self, key: LockKey, granted: Granted) -> None:
        of_path = self._granted.setdefault(key.path, {})
        of_path[key] = granted
        if not granted.ranges:
            del of_path[key]
        if not of_path:
            del self._granted[key.path]
