"""Locks on paths for operations that wait: under-storage work, and changes too large for one batch.

Rules:

1. A lock on a path covers everything below it. Two locks conflict when one path is the other's, or lies above it.
2. An operation takes all its locks at once, so no two can wait for each other.
3. First come, first served: a lock is not granted before an earlier one that waits and conflicts with it.
4. Ordinary writes take no lock. They only test whether a path they change conflicts with one (`blocks`), inside their
   batch, and wait outside it if so. The table is almost always empty, which makes the test free.
5. A write that waits takes a shared lock, which conflicts with exclusive ones only, so that all writes that waited for
   one path go into one batch afterwards. With exclusive locks they would need one commit each.
6. The cost of a test, a lock and a release grows with the depth of the paths, not with the number of locks: a sync of
   a large folder holds thousands. A release checks only waiters that it may have unblocked, a slice at a time.
7. A wait does not time out behind a lock whose holder waits for a bucket, nor behind another such wait. That work ends
   by itself, but may take minutes on a slow line (`wire/bucket_waits.py`).
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterable, Iterator
from contextlib import suppress
from heapq import merge
from itertools import count
from operator import attrgetter
from typing import Any

from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import Busy, DeadlineExceeded
from pyalluxio.master.commit.touched_paths import TouchedPaths
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.path import upwards
from pyalluxio.wire.bucket_waits import BUCKET_STEP_MAX_S

LOCKS_MAX = 10_000
# Waiters checked in one step of the loop: including their own work once they are served, it takes about 10 ms.
LOOKS_AT_ONCE = 200

_number = attrgetter("number")


class PathLock:
    """Paths that one operation holds, or waits for."""

    __slots__ = (
        "asked_s",
        "granted",
        "is_for_worker",
        "is_looked_at",
        "is_shared",
        "number",
        "paths",
        "users",
        "waits_for_bucket",
    )

    def __init__(
        self, number: int, paths: tuple[str, ...], granted: asyncio.Future[None], *, is_shared: bool = False
    ) -> None:
        self.number = number  # rises in the order of requests
        self.paths = paths
        self.granted = granted
        self.is_shared = is_shared
        self.is_for_worker = False  # which changes an object without an inode
        self.is_looked_at = False  # a release may have unblocked it
        self.waits_for_bucket = False  # see rule 7; its holder sets it
        self.asked_s = granted.get_loop().time()
        self.users: tuple[asyncio.Future[Any], ...] = ()

    def keep_for(self, user: asyncio.Future[Any]) -> None:
        """Hold the lock until `user` has ended, even if its holder leaves earlier; there may be several."""
        self.users = (*self.users, user)

    @property
    def is_granted(self) -> bool:
        return self.granted.done()


class _Index:
    """Locks by their paths; every group is in the order in which its locks were requested."""

    def __init__(self) -> None:
        self.locks: dict[PathLock, None] = {}
        self._at: dict[str, dict[PathLock, None]] = {}
        self._below: dict[str, dict[PathLock, None]] = {}

    def add(self, lock: PathLock) -> None:
        self.locks[lock] = None
        for path in lock.paths:
            self._at.setdefault(path, {})[lock] = None
            for above in upwards(path)[1:]:
                self._below.setdefault(above, {})[lock] = None

    def remove(self, lock: PathLock) -> None:
        if lock not in self.locks:
            return
        del self.locks[lock]
        for path in lock.paths:
            _drop(self._at, path, lock)
            for above in upwards(path)[1:]:
                _drop(self._below, above, lock)

    def covering(self, path: str) -> Iterator[dict[PathLock, None]]:
        """Yield the locks on the path, then those on each directory above it; no group is empty."""
        at = self._at
        if path in at:
            yield at[path]
        for above in upwards(path)[1:]:
            if above in at:
                yield at[above]

    def below(self, path: str) -> Iterator[dict[PathLock, None]]:
        """Yield the locks on paths below this one, as one group, if there are any."""
        if path in self._below:
            yield self._below[path]

    def conflicting(self, path: str) -> Iterator[dict[PathLock, None]]:
        """Yield all groups of locks that conflict with one on `path`."""
        yield from self.covering(path)
        yield from self.below(path)


def _drop(groups: dict[str, dict[PathLock, None]], path: str, lock: PathLock) -> None:
    group = groups.get(path)
    if group is not None:
        group.pop(lock, None)
        if not group:
            del groups[path]


class PathLocks:
    """The lock table of one leading master; used on its event loop only."""

    def __init__(self, locks_max: int = LOCKS_MAX) -> None:
        # Each by whether they are shared.
        self._granted = {False: _Index(), True: _Index()}
        self._waiting = {False: _Index(), True: _Index()}
        self._numbers = count()
        self._to_look_at: deque[PathLock] = deque()
        self._locks_max = locks_max
        self._watches: set[TouchedPaths] = set()

    def watch(self, top: str) -> TouchedPaths:
        """Return a record of the paths that are changed from now on, or are locked already; end it with `unwatch`."""
        watch = TouchedPaths(top)
        for index in self._granted.values():
            for group in index.conflicting(top):
                for lock in group:
                    for path in lock.paths:
                        watch.note(path, is_by_worker=lock.is_for_worker)
        self._watches.add(watch)
        return watch

    def unwatch(self, watch: TouchedPaths) -> None:
        """End a record; a second call does nothing."""
        self._watches.discard(watch)

    def _note(self, path: str, *, is_by_worker: bool = False) -> None:
        for watch in self._watches:
            watch.note(path, is_by_worker=is_by_worker)

    def __len__(self) -> int:
        return sum(len(index.locks) for index in (*self._granted.values(), *self._waiting.values()))

    def all(self) -> Iterator[PathLock]:
        """Yield the locks that are held, then those that wait, in the order in which they will be served."""
        yield from self._granted[False].locks
        yield from self._granted[True].locks
        yield from merge(self._waiting[False].locks, self._waiting[True].locks, key=_number)

    def hold(self, paths: Iterable[str], timeout_s: float | None, *, is_shared: bool = False) -> _Holding:
        """Hold locks on all `paths` for the length of an `async with` block.

        Raises:   DeadlineExceeded: not granted within `timeout_s`.  Busy: too many operations wait already.
        """
        return _Holding(self, tuple(paths), timeout_s, is_shared=is_shared)

    def take_for_worker(self, path: str) -> PathLock | None:
        """Return an exclusive lock if that needs no wait; `give_back` ends it. Raises Busy."""
        lock = self._new_lock((path,), is_shared=False)
        if not self._is_free(lock):
            return None
        lock.is_for_worker = True
        self._grant(lock)
        return lock

    def give_back(self, lock: PathLock) -> None:
        self._leave(lock)

    def _new_lock(self, paths: tuple[str, ...], *, is_shared: bool) -> PathLock:
        if len(self) >= self._locks_max:
            raise Busy
        granted = asyncio.get_running_loop().create_future()
        return PathLock(next(self._numbers), paths, granted, is_shared=is_shared)

    def _ask(self, paths: tuple[str, ...], *, is_shared: bool) -> PathLock:
        """Return a lock that is granted, or waits."""
        lock = self._new_lock(paths, is_shared=is_shared)
        if self._is_free(lock):
            self._grant(lock)
        else:
            self._waiting[is_shared].add(lock)
        return lock

    def _leave(self, lock: PathLock) -> None:
        user = next((user for user in lock.users if not user.done()), None)
        if user is None:
            self._release(lock)
        else:
            user.add_done_callback(lambda ended: self._leave(lock))

    def _release(self, lock: PathLock) -> None:
        self._granted[lock.is_shared].remove(lock)
        self._waiting[lock.is_shared].remove(lock)
        lock.granted.cancel()
        is_looking = bool(self._to_look_at)
        for waiter in sorted(self._blocked_by(lock), key=_number):
            if not waiter.is_looked_at:
                waiter.is_looked_at = True
                self._to_look_at.append(waiter)
        if not is_looking:
            self._look()

    def _blocked_by(self, lock: PathLock) -> set[PathLock]:
        """Return the waiters that may be free without `lock`."""
        found: set[PathLock] = set()
        for path in lock.paths:
            alone = self._waiting[False]
            # Of those that want one path alone, the first holds up the rest.
            found.update(next(iter(group)) for group in alone.covering(path))
            found.update(*alone.below(path))
            if not lock.is_shared:
                found.update(*self._waiting[True].conflicting(path))
        return found

    def _look(self) -> None:
        """Grant what can be granted; the rest of a long queue in the loop's next steps."""
        to_look_at = self._to_look_at
        for _ in range(min(LOOKS_AT_ONCE, len(to_look_at))):
            lock = to_look_at.popleft()
            lock.is_looked_at = False
            waiting = self._waiting[lock.is_shared]
            if lock in waiting.locks and self._is_free(lock):
                waiting.remove(lock)
                self._grant(lock)
        if to_look_at:
            asyncio.get_running_loop().call_soon(self._look)

    def _is_free(self, lock: PathLock) -> bool:
        """Return whether a lock can be granted: none that is held conflicts with it, and no earlier waiter."""
        for kind in (False,) if lock.is_shared else (False, True):
            for path in lock.paths:
                if any(self._granted[kind].conflicting(path)):
                    return False
                if any(next(iter(group)).number < lock.number for group in self._waiting[kind].conflicting(path)):
                    return False
        return True

    def _is_behind_bucket(self, lock: PathLock) -> bool:
        """Return whether rule 7 applies to a waiter. Earlier waiters have been checked before it."""
        kinds = (False,) if lock.is_shared else (False, True)
        indexes = [locks[kind] for locks in (self._granted, self._waiting) for kind in kinds]
        groups = (group for index in indexes for path in lock.paths for group in index.conflicting(path))
        return any(other.waits_for_bucket and other.number < lock.number for group in groups for other in group)

    def _grant(self, lock: PathLock) -> None:
        self._granted[lock.is_shared].add(lock)
        for path in lock.paths:
            self._note(path, is_by_worker=lock.is_for_worker)
        lock.granted.set_result(None)

    def is_held(self, path: str) -> bool:
        """Return whether an operation holds an exclusive lock on a path, or on a directory above it."""
        return any(self._granted[False].covering(path))

    def blocks(self, path: str, own: PathLock | None = None) -> bool:
        """Return whether a change of `path` has to wait for another operation's lock.

        A lock below the path counts too: a rename of a directory would move what is being worked on there. A shared one
        does not: it is a write itself, and writes have their order in the batches.
        """
        if self._watches:
            self._note(path)
        held = self._granted[False]
        return bool(held.locks) and any(len(group) > (own in group) for group in held.conflicting(path))


class _Holding:
    """What `hold` returns. A generator would be three more objects per lock for the garbage collector to look at."""

    __slots__ = ("_is_shared", "_lock", "_locks", "_paths", "_timeout_s")

    def __init__(self, locks: PathLocks, paths: tuple[str, ...], timeout_s: float | None, *, is_shared: bool) -> None:
        self._locks = locks
        self._paths = paths
        self._timeout_s = timeout_s
        self._is_shared = is_shared
        self._lock: PathLock | None = None

    async def __aenter__(self) -> PathLock:
        lock = self._locks._ask(self._paths, is_shared=self._is_shared)
        if not lock.is_granted:
            try:
                with waiting_for(Wait.LOCK):
                    await self._until_granted(lock)
            except BaseException:
                self._locks._leave(lock)
                raise
        self._lock = lock
        return lock

    async def _until_granted(self, lock: PathLock) -> None:
        for rounds in count(1):
            with suppress(TimeoutError):
                async with asyncio.timeout(self._timeout_s):
                    await shield(lock.granted)
            if lock.is_granted or self._timeout_s is None:
                return
            lock.waits_for_bucket, waited_s = self._locks._is_behind_bucket(lock), rounds * self._timeout_s
            if not lock.waits_for_bucket or waited_s >= BUCKET_STEP_MAX_S:
                raise DeadlineExceeded(
                    f"Path {lock.paths[0]} was locked by another operation for {waited_s:g} s; try again."
                )

    async def __aexit__(self, *failure: object) -> None:
        if self._lock is not None:
            self._locks._leave(self._lock)
