"""What the programs on all mounts know about their locks, by the rules of flock(2) and fcntl(2).

It sees only their calls and results, and counts single bytes, so it shares no code with the product's tables.
"""

from __future__ import annotations

import errno
import fcntl
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field

from tests.sim.checker import check
from tests.sim.cluster.kernel import WHOLE, Descriptor

BYTES = 4  # of each file that are looked at
REFUSALS = (errno.EAGAIN, errno.EINTR, errno.EDEADLK)
KINDS = {fcntl.F_RDLCK: "shared", fcntl.F_WRLCK: "exclusive", fcntl.F_UNLCK: "unlock"}

Rights = set[tuple[int, bool]]  # bytes, and whether they are exclusive; an exclusive byte counts as a shared one, too


def rights(kind: int, span: tuple[int, int] = WHOLE) -> Rights:
    modes = () if kind == fcntl.F_UNLCK else {False, kind == fcntl.F_WRLCK}
    return {(at, mode) for at in range(BYTES) if span[0] <= at <= span[1] for mode in modes}


def clash(ours: Rights, theirs: Rights) -> bool:
    return any((at, not is_exclusive) in theirs for at, is_exclusive in ours)


@dataclass(eq=False)
class Owner:
    """A process for fcntl(2), or an open file for flock(2).

    held          what it relies on
    possible      what it may have, also by a call that is under way or has failed
    expiry_count  that of its mount when it last had nothing
    """

    mount: str
    pid: int
    file: str
    is_flock: bool
    held: Rights = field(default_factory=set)
    possible: Rights = field(default_factory=set)
    expiry_count: int = 0

    def __str__(self) -> str:
        return f"{'flock' if self.is_flock else 'fcntl'} of {self.file} by {self.mount}:{self.pid}"


class Owners:
    """Makes the calls of all owners, and checks their results. `expiries` counts the ended sessions of each mount."""

    def __init__(self, trace: Callable[[str, str], None], count: Callable[[str], None]) -> None:
        self.expiries: Counter[str] = Counter()
        self._all: list[Owner] = []
        self._trace = trace
        self._count = count

    def add(self, mount: str, pid: int, file: str, *, is_flock: bool) -> Owner:
        self._all.append(Owner(mount, pid, file, is_flock))
        return self._all[-1]

    def may_have_lost(self, owner: Owner) -> bool:
        return owner.expiry_count != self.expiries[owner.mount]

    async def lock(
        self,
        owner: Owner,
        file: Descriptor,
        kind: int,
        span: tuple[int, int] = WHOLE,
        *,
        waits: bool = True,
        signal_s: float | None = None,
    ) -> None:
        """Like `Descriptor.lock`. A refused call changes nothing, but flock(2) gives up a lock of the other kind."""
        if not owner.possible:
            owner.expiry_count = self.expiries[owner.mount]
        held, possible = owner.held, owner.possible
        wanted, replaced = rights(kind, span), rights(fcntl.F_WRLCK, span)
        if owner.is_flock and held != wanted:
            held = set()
        owner.held, owner.possible = held - (replaced - wanted), possible | wanted
        call = f"{owner}: {KINDS[kind]} {'all' if span == WHOLE else span}"
        self._trace(owner.mount, f"{call} begins")
        try:
            await file.lock(kind, span, waits=waits, is_flock=owner.is_flock, signal_s=signal_s)
        except OSError as error:
            name = errno.errorcode[error.errno or 0]
            self._trace(owner.mount, f"{call} fails with {name}")
            self._count(f"lock: {name}")
            if error.errno in REFUSALS:
                owner.held, owner.possible = held, possible
            elif not wanted:
                owner.possible = possible - replaced
            raise
        else:
            self._trace(owner.mount, f"{call} succeeds")
            self._count(f"lock: {KINDS[kind]}")
            owner.held, owner.possible = (held - replaced) | wanted, (possible - replaced) | wanted
        finally:
            self.check_free(owner, owner.held)

    def check_free(self, owner: Owner, wanted: Rights) -> None:
        """Two owners overlap only if they are on two mounts, and one of them has lost its session."""
        for rival in self._rivals(owner):
            is_excused = rival.mount != owner.mount and (self.may_have_lost(rival) or self.may_have_lost(owner))
            check(is_excused or not clash(wanted, rival.held), f"two owners hold the same bytes: {owner}, {rival}")

    def check_taken(self, owner: Owner, wanted: Rights) -> None:
        """In a quiet cluster, only a lock of the same kind is a reason for a refusal."""
        is_taken = any(clash(wanted, rival.possible) for rival in self._rivals(owner))
        check(is_taken, f"a lock without an owner blocks the {owner}: {sorted(wanted)}")

    def _rivals(self, owner: Owner) -> Iterator[Owner]:
        return (
            one for one in self._all if one is not owner and (one.file, one.is_flock) == (owner.file, owner.is_flock)
        )
