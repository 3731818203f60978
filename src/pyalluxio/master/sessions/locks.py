"""The rules of advisory locks, as operations on the journaled state. Pure.

Rule 1: a lock belongs to a path, whatever file that has, and to one epoch of a session.
Rule 2: a call states all that its owner is to hold, so repeating it is harmless. It is refused after a later call of
        its session: a delayed unlock must not end the next lock.
Rule 3: an epoch ends before any of its locks is freed, and never comes back. The step that frees a lock also binds the
        session's unfinished versions of that file to the ended epoch, so that they cannot be stored.
"""

from __future__ import annotations

from collections.abc import Iterable
from enum import Enum
from typing import Final, NamedTuple

from msgspec.structs import replace

from pyalluxio.errors import AccessDenied, FileDoesNotExist, ResourceExhausted, Unavailable
from pyalluxio.journal.entries import LockEntry, SessionEntry
from pyalluxio.master.ops import checks, live_writers
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.live_writers import Session
from pyalluxio.master.state import sessions
from pyalluxio.master.state.acl import READ, WRITE
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.tx import LOCKS, SESSIONS
from pyalluxio.wire.sessions import Range, Ranges, conflict, covers, exclusive, ranges_of

LOCKS_OF_SESSION_MAX: Final = 4096
# More than a process has unanswered calls. Its successor skips so many numbers.
_SEQUENCE_GAP: Final = 1 << 32


class Outcome(Enum):
    """As in SetLockResponse."""

    DONE = 1
    CONFLICT = 2
    OVERTAKEN = 3
    EPOCH_ENDED = 4


class Answer(NamedTuple):
    """`held` is what the owner had before."""

    outcome: Outcome
    sequence: int = 0
    conflict: Range | None = None
    held: Ranges = ()

    def ends_exclusive(self, lock: LockEntry) -> bool:
        return not covers(ranges_of(lock.ranges), exclusive(self.held))


def open_session(context: OpContext, session: Session) -> SessionEntry:
    """Begin an epoch, or continue the current one. Raises Unavailable while the last one's locks are being freed."""
    entry = context.tx.get(SESSIONS, session.id)
    if entry is None:
        entry = SessionEntry(session.id, (context.random_id() >> 1) + 1, session.user, session.client)
    elif entry.has_ended:
        raise Unavailable(f"The expired session of {entry.client} still has {entry.lock_count} locks; try again.")
    else:
        entry = replace(entry, sequence=entry.sequence + _SEQUENCE_GAP)
    context.emit(entry)
    return entry


def judge(context: ReadContext, session_id: int, sequence: int, lock: LockEntry) -> Answer:
    """Return what `set_lock` would do. Giving bytes up needs no permission.

    Raises:  AccessDenied; FileDoesNotExist; InvalidPath; ResourceExhausted.
    """
    session = context.tx.get(SESSIONS, session_id)
    if session is None or session.has_ended or session.epoch != lock.epoch:
        return Answer(Outcome.EPOCH_ENDED)
    if sequence < session.sequence:
        return Answer(Outcome.OVERTAKEN, session.sequence)
    before = context.tx.get(LOCKS, sessions.key_of(lock))
    held, wanted = () if before is None else ranges_of(before.ranges), ranges_of(lock.ranges)
    if not covers(held, wanted):
        _check_access(context, lock.path)
        if not held and session.lock_count >= LOCKS_OF_SESSION_MAX:
            raise ResourceExhausted(
                f'"{lock.path}" cannot be locked: {session.client} holds {LOCKS_OF_SESSION_MAX} locks, the limit. '
                "Close some files, or mount with local_locks."
            )
        for rival in sessions.rivals_of(context.tx, lock):
            if (in_the_way := conflict(wanted, ranges_of(rival.ranges))) is not None:
                return Answer(Outcome.CONFLICT, conflict=in_the_way)
    return Answer(Outcome.DONE, held=held)


def set_lock(context: OpContext, session_id: int, sequence: int, lock: LockEntry) -> Answer:
    """Replace what an owner holds of a path, if nothing is in the way. Raises like `judge`."""
    answer = judge(context, session_id, sequence, lock)
    if answer.outcome is Outcome.DONE and (session := context.tx.get(SESSIONS, session_id)) is not None:
        lock_count = session.lock_count + bool(lock.ranges) - bool(answer.held)
        context.emit(replace(session, sequence=sequence, lock_count=lock_count))
        context.emit(lock)
    return answer


def _check_access(context: ReadContext, path: str) -> None:
    """As on a local disk, a user may lock a file who could open it, or create it."""
    checks.check_reach(context, path)
    found = lookup(context.tx, path)
    if found.inode is not None:
        checks.check_permission(context, found, READ if checks.may(context, found.inode, READ) else WRITE)
        return
    try:
        checks.check_parent_permission(context, found, WRITE)
    except AccessDenied:
        raise FileDoesNotExist.at(path) from None


def end_epoch(context: OpContext, silent: SessionEntry) -> bool:
    """Refuse all further calls of an epoch; its locks stay until `free`. Return False if it has just made a call."""
    session = context.tx.get(SESSIONS, silent.id)
    if session is not None and session.epoch == silent.epoch and not session.has_ended:
        if session != silent:
            return False
        context.emit(replace(session, has_ended=True))
    return True


def free(context: OpContext, session_id: int, locks: Iterable[LockEntry]) -> None:
    """Free some locks of an epoch that has ended."""
    for lock in locks:
        session = context.tx.get(SESSIONS, session_id)
        if session is not None and context.tx.get(LOCKS, sessions.key_of(lock)) is not None:
            live_writers.fence_versions(context, lock.path, session_id, lock.epoch)
            context.emit(replace(lock, ranges=()))
            context.emit(replace(session, lock_count=session.lock_count - 1))
