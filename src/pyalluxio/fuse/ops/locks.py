"""The locks of flock(2) and fcntl(2): first among the programs of this mount (`lock_table`), then at the leader.

Rule 1: before an exclusive lock ends, its file is stored, and so are the files that were just closed. The unlock
        fails if changes of its file were discarded, also by another program's call or by a crash.
Rule 2: after a grant, the descriptor shows the latest version, and no name or status from before the last release
        counts (`kernel_cache`).
Rule 3: a lock stays in this mount with `local_locks`, with masters without sessions, and once its file has no path.
Rule 4: a lost lock still excludes this mount's other programs, which share the holder's draft. Until it is released,
        the leader refuses changes of its file, and what its process and that one's children store, rename or delete.
Rule 5: a call that is refused or interrupted leaves its owner's locks as they were. So exclusive bytes become shared
        only when all others are granted, and from then on a signal comes too late.

The kernel reports no close of a descriptor that only reads. So locks also end with the handle that took them.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import fcntl
import logging
import math
from collections.abc import Iterable, Iterator
from functools import partial, reduce
from time import monotonic
from typing import NamedTuple

from msgspec import Struct

from pyalluxio.client.masters.locks import GUARD, Granted, LockKey, SessionLocks
from pyalluxio.concurrency.shielding import quiet_task, shield
from pyalluxio.errors import AlluxioError, NotFound, ResourceExhausted, Unimplemented
from pyalluxio.fuse.inodes.kernel_cache import KernelCache
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import callers
from pyalluxio.fuse.kernel.connection import Handler
from pyalluxio.fuse.kernel.protocol import LOCK_FLOCK, LOCK_IN, Request
from pyalluxio.fuse.kernel.refusals import Refused
from pyalluxio.fuse.ops.files import Files
from pyalluxio.fuse.ops.lock_table import Claim, LockTable
from pyalluxio.obs.log import once
from pyalluxio.wire.sessions import LAST_BYTE, RANGES_MAX, Range, Ranges, common, covers, exclusive, with_range, without

log = logging.getLogger(__name__)

_ONLY_LOCAL = (
    "Locks exclude only the programs of this mount. Locks across hosts need pyalluxio masters with feature level 8; "
    "`alluxio quorum info` shows theirs."
)


class LockCall(NamedTuple):
    """The arguments of GETLK, SETLK and SETLKW."""

    handle_id: int
    owner: int
    is_flock: bool
    range: Range
    is_unlock: bool
    pid: int

    @classmethod
    def of(cls, request: Request) -> LockCall:
        handle_id, owner, first, last, kind, pid, flags = LOCK_IN.unpack_from(request.body)
        if kind not in (fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK) or not first <= last <= LAST_BYTE:
            raise Refused(errno.EINVAL)
        is_flock, wanted = bool(flags & LOCK_FLOCK), Range(first, last, kind == fcntl.F_WRLCK)
        return cls(handle_id, handle_id if is_flock else owner, is_flock, wanted, kind == fcntl.F_UNLCK, pid)


class SavedLock(Struct, array_like=True, gc=False):
    """A `Claim` for the mount's next process; without ranges it has ended."""

    owner: int
    is_flock: bool
    name: str
    handle_id: int
    pid: int
    ranges: Ranges
    path: str = ""
    epoch: int = 0


SavedLocks = dict[tuple[str, bool], SavedLock]


class _Link:
    """Connects a claim to the session of its user. `turn` lets one request at a time change it."""

    def __init__(self, session: SessionLocks, opener_pid: int) -> None:
        self.session = session
        self.opener_pid = opener_pid
        self.turn = asyncio.Lock()
        self.request_count = 0
        self.certain: Ranges | None = None  # while the rest of the claim may still be given back
        self.outdated_s = -math.inf  # that of the tree at the last grant


class Locks:
    """Those of one mount. A wait ends with a signal to its program, and has no deadline.

    unsaved  what the mount's next process does not know yet, by name and `is_flock`
    """

    def __init__(self, tree: Tree, files: Files, kernel_cache: KernelCache) -> None:
        self._kernel_cache = kernel_cache
        self._tree = tree
        self._files = files
        self._table = LockTable()
        self.links: dict[Claim, _Link] = {}
        self._changed = asyncio.Event()
        self._closing: set[int] = set()  # handles with locks
        self._storing: set[asyncio.Future[None]] = set()  # one for each release that commits
        self.unsaved: SavedLocks = {}

    # --- requests ---------------------------------------------------------------------------------------------------

    async def set(self, call: LockCall, *, waits: bool) -> None:
        """Lock or unlock a range. Raises EAGAIN, EDEADLK, ENOLCK, and EIO for a lock that was lost."""
        with self._using(self._claim_for(call)) as claim:
            # As in the kernel, flock(2) first gives up a lock of the other kind, so two readers can both upgrade.
            if call.is_unlock or (call.is_flock and claim.ranges and not covers(claim.ranges, (call.range,))):
                await self._unlock(claim, call.range.first, call.range.last)
            if not call.is_unlock:
                self._files.note_locker(call.handle_id)
                try:
                    if not (self.is_granted(call) and _is_downgrade(claim, call)):
                        await self._lock(claim, call, waits=waits)
                    await self._finish_lock(claim, call)
                except asyncio.CancelledError:
                    if not self.is_granted(call):
                        raise
                    await self._finish_lock(claim, call)

    def is_granted(self, call: LockCall) -> bool:
        """Return whether an owner has at least the lock that it asks for."""
        claim = self._table.find(self._files.handle(call.handle_id).node, call.owner, call.is_flock)
        if claim is None or call.is_unlock:
            return False
        certain = self.links[claim].certain
        return covers(claim.ranges if certain is None else certain, (call.range,))

    async def test(self, call: LockCall) -> tuple[Range, int] | None:
        """Return a lock that is in the way, and its process; that of another mount is 0."""
        with self._using(self._claim_for(call)) as claim:
            for holder, held in self._table.in_the_way(claim, call.range):
                return held, holder.pid
            if path := claim.path or self._path_of(claim.node):
                with contextlib.suppress(Unimplemented, NotFound):
                    remote = await self.links[claim].session.conflict(_key(claim, path), call.range)
                    return remote and (remote, 0)
        return None

    async def flush(self, handle_id: int, owner: int, pid: int) -> None:
        """Handle the close of a descriptor, which ends its process's locks of fcntl(2) on that file."""
        claim = self._table.find(self._files.handle(handle_id).node, owner, False) if self.links else None
        if claim is None:
            return await self._files.flush(handle_id, pid)
        with self._using(claim):
            is_whole = False
            try:
                await self._files.flush(handle_id, pid)
                is_whole = True
            finally:
                await self._unlock(claim, stores=is_whole)

    def of_handle(self, handle_id: int) -> list[Claim]:
        """Return the locks that end with a handle."""
        is_locker = handle_id in self._files.lockers
        return [claim for claim in self.links if claim.handle_id == handle_id] if is_locker else []

    async def release(self, handle_id: int) -> None:
        """Drop a handle, and then its locks. The program's close has returned already."""
        if not self.links:
            return await self._files.release(handle_id)
        claims, stored = self.of_handle(handle_id), asyncio.get_running_loop().create_future()
        if self._files.handle(handle_id).node.is_dirty:
            self._storing.add(stored)
        self._closing.add(handle_id)
        try:
            await self._files.release(handle_id)
        finally:
            self._storing.discard(stored)
            stored.set_result(None)
            for claim in claims:
                await self._end(claim, handle_id)
            self._closing.discard(handle_id)

    async def close(self) -> None:
        """Release all locks, since the mount ends."""
        await asyncio.gather(*(self._end(claim, claim.handle_id) for claim in self.links))

    async def follow_names(self) -> None:
        """Move the leader's locks after this mount has renamed or deleted something."""
        moved = [claim for claim in self.links if self._has_moved(claim)]
        for claim in sorted(moved, key=lambda claim: not claim.node.is_deleted):  # a replaced file makes room first
            if claim in self.links:
                with self._using(claim):
                    async with self.links[claim].turn:
                        await self._follow_name(claim)
        self._wake()

    async def guarded(self, handler: Handler, request: Request) -> bytes:
        """Answer a request whose changes depend on the exclusive locks of its process."""
        before = GUARD.set(partial(self._guard_of, request.pid))
        try:
            return await handler(request)
        finally:
            GUARD.reset(before)

    def _guard_of(self, pid: int) -> int:
        session = self._tree.fs.context.session.locks
        claims = [one for one, link in self.links.items() if link.session is session and exclusive(one.ranges)]
        keys = [_key(each, each.path) for each in self._held_by(pid, claims)]
        return max(((session.is_lost(key), session.granted(key).epoch) for key in keys), default=(False, 0))[1]

    def has_locked_since(self, pid: int, known_s: float) -> bool:
        """Return whether a thread holds a lock whose grant has outdated what was known at that time (rule 2)."""
        return bool(self._held_by(pid, [one for one, link in self.links.items() if known_s <= link.outdated_s]))

    def _held_by(self, pid: int, claims: list[Claim]) -> list[Claim]:
        """Return those claims that belong to a thread's process or to one of its ancestors."""
        if not claims:
            return []
        is_own = callers.descends_from(pid)
        return [each for each in claims if is_own(each.pid) or is_own(self.links[each].opener_pid)]

    # --- outliving the process --------------------------------------------------------------------------------------

    def saved(self, claim: Claim) -> SavedLock:
        epoch = self.links[claim].session.granted(_key(claim, claim.path)).epoch
        return SavedLock(
            claim.owner, claim.is_flock, claim.name, claim.handle_id, claim.pid, claim.ranges, claim.path, epoch
        )

    def restore(self, locks: Iterable[SavedLock]) -> None:
        """Take over the locks of the mount's last process, after their handles."""
        for saved in locks:
            node = self._files.handle(saved.handle_id).node
            claim = Claim(
                node, saved.owner, saved.is_flock, saved.name, saved.handle_id, saved.pid, saved.ranges, saved.path
            )
            self._add(claim)
            self._files.lockers.add(saved.handle_id)
            node.note_lock()
            if saved.path:
                self.links[claim].outdated_s = monotonic()
                self.links[claim].session.inherit(_key(claim, saved.path), Granted(saved.epoch, saved.ranges))

    # --- claims -----------------------------------------------------------------------------------------------------

    def _claim_for(self, call: LockCall) -> Claim:
        node = self._files.handle(call.handle_id).node
        if (claim := self._table.find(node, call.owner, call.is_flock)) is None:
            name = name_of(call.handle_id, call.owner)
            self._add(claim := Claim(node, call.owner, call.is_flock, name, call.handle_id, call.pid))
        return claim

    def _add(self, claim: Claim) -> None:
        handle = self._files.handle(claim.handle_id)
        self._table.add(claim)
        self.links[claim] = _Link(handle.user.fs.context.session.locks, handle.opener_pid)

    @contextlib.contextmanager
    def _using(self, claim: Claim) -> Iterator[Claim]:
        """Keep a claim while a request works on it, and afterwards only if it holds something."""
        link = self.links[claim]
        link.request_count += 1
        try:
            yield claim
        finally:
            link.request_count -= 1
            if not (link.request_count or claim.ranges):
                self._table.remove(claim)
                del self.links[claim]

    def _record(self, claim: Claim, ranges: Ranges, path: str) -> None:
        claim.ranges, claim.path = ranges, path if ranges else ""
        self.unsaved[claim.name, claim.is_flock] = self.saved(claim)
        self._wake()

    def _wake(self) -> None:
        self._changed.set()
        self._changed = asyncio.Event()

    def _path_of(self, node: Node) -> str:
        """Return the path at which the leader keeps the locks of a file; "" if they stay here."""
        if self._tree.options.local_locks or node.is_deleted or node.last_parent is None:
            return ""
        folder = self._tree.nodes.prefix_of(node.last_parent)
        return folder + node.name if folder else ""

    def _has_moved(self, claim: Claim) -> bool:
        """Return whether a lock has to leave its path. It stays if another host has removed its directory."""
        return bool(claim.path) and (claim.node.is_deleted or self._path_of(claim.node) not in ("", claim.path))

    # --- locking and unlocking --------------------------------------------------------------------------------------

    async def _lock(self, claim: Claim, call: LockCall, *, waits: bool) -> None:
        """Add a range to a claim, whose exclusive bytes stay so."""
        claim.wanted += [call.range] * waits
        try:
            while True:
                if holders := self._table.in_the_way(claim, call.range):
                    if not (waits or all(holder.handle_id in self._closing for holder, _ in holders)):
                        raise Refused(errno.EAGAIN)
                    if waits and self._table.would_deadlock(claim, call.range):
                        raise Refused(errno.EDEADLK)
                    await self._changed.wait()
                    continue
                async with self.links[claim].turn:
                    if await self._try(claim, call, _grown(claim.ranges, call.range), waits=waits):
                        return
                if not waits:
                    raise Refused(errno.EAGAIN)
        finally:
            if waits:
                claim.wanted.remove(call.range)

    async def _finish_lock(self, claim: Claim, call: LockCall) -> None:
        """Do what is left after a grant; it waits for no other owner, and may be repeated."""
        if _is_downgrade(claim, call) or self._has_moved(claim):
            async with self.links[claim].turn:
                if _is_downgrade(claim, call):
                    await self._try(claim, call, with_range(claim.ranges, call.range), waits=False)
                await self._follow_name(claim)
        if claim.path:  # without the turn: the kernel waits for renames and deletions, and those need it
            await self._kernel_cache.drop_outdated((claim.pid, self.links[claim].opener_pid))

    async def _try(self, claim: Claim, call: LockCall, ranges: Ranges, *, waits: bool) -> bool:
        """Hold these ranges unless another owner is in the way. The leader may let that wait for some seconds."""
        session, before = self.links[claim].session, claim.ranges
        ranges, path = _limited(ranges), claim.path if before else self._path_of(claim.node)
        await self._store_before(claim, ranges)
        kept = self.links[claim].certain = common(before, ranges)
        try:
            try:
                quiet_s = await session.set(_key(claim, path), ranges, waits=waits) if path else 0.0
            except ResourceExhausted as error:
                raise Refused(errno.ENOLCK, str(error)) from None
            except (Unimplemented, NotFound) as error:
                if before:
                    raise
                if isinstance(error, Unimplemented):
                    once(log, logging.WARNING, _ONLY_LOCAL)
                path, quiet_s = "", 0.0
            if quiet_s is None:
                kept = session.granted(_key(claim, path)).ranges
            if quiet_s is None or self._table.in_the_way(claim, call.range):
                return False
            claim.node, claim.handle_id = self._files.handle(call.handle_id).node, call.handle_id
            self._record(claim, ranges, path)
            if path and not covers(before, ranges):
                self._kernel_cache.note_change(quiet_s)
                self.links[claim].outdated_s = self._tree.outdated_s
                await self._files.catch_up(call.handle_id)
            kept = ranges
        finally:
            self.links[claim].certain = None
            session.reduce(_key(claim, path), kept)
            if kept != claim.ranges:
                self._record(claim, kept, path)
        return True

    async def _unlock(
        self, claim: Claim, first: int = 0, last: int = LAST_BYTE, *, stores: bool = True, closed_id: int | None = None
    ) -> None:
        """Give up a range, also if that raises because its file cannot be stored, or the lock was lost.

        closed_id  the handle with which it ends, unless its owner has locked through another one by now
        """
        if not claim.ranges:
            return
        link = self.links[claim]
        async with link.turn:
            ranges = _limited(without(claim.ranges, first, last))
            if ranges == claim.ranges or closed_id not in (None, claim.handle_id):
                return
            failure = None
            try:
                if stores:
                    await self._store_before(claim, ranges)
            except (AlluxioError, OSError) as error:  # the draft has discarded its changes
                failure = error
            try:
                if claim.path:
                    await link.session.set(_key(claim, claim.path), ranges)
            finally:
                self._record(claim, ranges, claim.path)
            if failure is not None:
                raise failure

    async def _end(self, claim: Claim, handle_id: int) -> None:
        if claim in self.links:
            with self._using(claim):
                try:
                    await self._unlock(claim, closed_id=handle_id)
                except (AlluxioError, OSError) as error:
                    log.warning('The lock of "%s" has ended with an error: %s', claim.node.name, error)

    async def _store_before(self, claim: Claim, ranges: Ranges) -> None:
        """Follow rule 1 for a claim that is to keep only these ranges."""
        if claim.path and not covers(ranges, exclusive(claim.ranges)):
            await self._until_closed_are_stored()
            if claim.node.is_dirty or self._files.has_failed(claim.handle_id):
                await shield(quiet_task(self._files.sync(claim.node)))

    async def _until_closed_are_stored(self) -> None:
        if self._storing:
            await asyncio.wait(self._storing)

    async def _follow_name(self, claim: Claim) -> None:
        """Move a lock to the path that its file has now. If another host has locked that one, it counts as lost."""
        if self._has_moved(claim):
            session, old = self.links[claim].session, _key(claim, claim.path)
            if path := self._path_of(claim.node):
                await session.copy(old, _key(claim, path))
            if exclusive(claim.ranges):
                await self._until_closed_are_stored()
            self._record(claim, claim.ranges, path)
            with contextlib.suppress(AlluxioError):  # the session repeats it
                await session.set(old, ())


def name_of(handle_id: int, owner: int) -> str:
    """Return the name of a new claim. It is the same if the mount's next process repeats the request."""
    return f"{handle_id:x}.{owner:x}"


def _key(claim: Claim, path: str) -> LockKey:
    return LockKey(path, claim.name, claim.is_flock)


def _is_downgrade(claim: Claim, call: LockCall) -> bool:
    """Return whether a call makes exclusive bytes shared."""
    return not covers(with_range(claim.ranges, call.range), claim.ranges)


def _grown(ranges: Ranges, added: Range) -> Ranges:
    """Like `with_range`, but exclusive bytes stay so."""
    return reduce(
        with_range, exclusive(common(ranges, (added._replace(is_exclusive=True),))), with_range(ranges, added)
    )


def _limited(ranges: Ranges) -> Ranges:
    if len(ranges) > RANGES_MAX:
        raise Refused(errno.ENOLCK, f"A process can lock {RANGES_MAX} separate ranges of a file. Lock larger ones.")
    return ranges
