"""The rows of sessions, locks and writers: how their entries are applied, and how they are found."""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import blake2b

from pyalluxio.journal.entries import LockEntry, SessionEntry, WriterEntry
from pyalluxio.master.state.effects import Effect
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import LOCKS, PATH_LOCKS, SESSIONS, WRITERS, ReadTx, Tx
from pyalluxio.path import is_temporary

# In the keys of a path's locks, so that a reader need not look at all other readers.
_ONLY_SHARED = 1 << 62


def number_of(*parts: object) -> int:
    """Return 62 bits that stand for some names and numbers in a key."""
    return int.from_bytes(blake2b("\0".join(map(str, parts)).encode(), digest_size=8).digest(), "big") >> 2


def epoch_of(tx: ReadTx, session_id: int) -> int:
    """Return the current epoch of a session; 0 if it has none."""
    session = tx.get(SESSIONS, session_id)
    return 0 if session is None or session.has_ended else session.epoch


def key_of(lock: LockEntry) -> tuple[int, int]:
    """Return the key of a lock in `LOCKS`."""
    return lock.epoch, number_of(lock.epoch, lock.path, lock.is_flock, lock.owner)


def locks_of(tx: ReadTx, epoch: int) -> Iterator[LockEntry]:
    """Yield the locks of a session's epoch."""
    return (lock for _, lock in tx.scan(LOCKS, (epoch, 0), (epoch + 1, 0)))


def rivals_of(tx: ReadTx, lock: LockEntry) -> Iterator[LockEntry]:
    """Yield the locks of other owners that may conflict with one."""
    number, own = _path_key(lock)
    for _, other in tx.scan(PATH_LOCKS, (number, 0), (number, _ONLY_SHARED) if own & _ONLY_SHARED else (number + 1, 0)):
        if other.path == lock.path and (other.epoch, other.owner) != (lock.epoch, lock.owner):
            yield other


def _path_key(lock: LockEntry) -> tuple[int, int]:
    return number_of(lock.path, lock.is_flock), key_of(lock)[1] | (0 if any(lock.ranges[2::3]) else _ONLY_SHARED)


def apply_session(tx: Tx, entry: SessionEntry, effects: list[Effect]) -> None:
    if entry.has_ended and not entry.lock_count:
        tx.delete(SESSIONS, entry.id)
    else:
        tx.put(SESSIONS, entry.id, entry)


def apply_lock(tx: Tx, entry: LockEntry, effects: list[Effect]) -> None:
    if (before := tx.get(LOCKS, key := key_of(entry))) is not None:
        tx.delete(LOCKS, key)
        tx.delete(PATH_LOCKS, _path_key(before))
    if entry.ranges:
        tx.put(LOCKS, key, entry)
        tx.put(PATH_LOCKS, _path_key(entry), entry)


def apply_writer(tx: Tx, entry: WriterEntry, effects: list[Effect]) -> None:
    tx.put(WRITERS, entry.file_id, entry)


def drop_finished_writer(tx: Tx, inode: Inode) -> None:
    """Forget the writer of a file that is complete and has its own name."""
    if inode.completed and not is_temporary(inode.name):
        tx.delete(WRITERS, inode.id)
