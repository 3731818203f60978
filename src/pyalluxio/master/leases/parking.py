"""Remembers what changes while a worker restarts, so that it can keep the rest of its table. Pure.

Handing out three million statuses takes the leader twenty minutes. So a worker that stops saves its table, and the
leader *parks* its holder. A parked holder answers no reader, so no change waits for it. Its recalls are journaled
instead, at the latest in the batch of their change, and therefore survive a fail-over.

For example, holder 7 has the tree `/data` and is parked, and then `/data/a` is deleted. The worker starts again, and
names 7 as its predecessor. It becomes holder 8 with the same trees, and its first renewal recalls `/data/a`. The new
number keeps a late request of the old process from parking a holder that answers again.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from pyalluxio.path import ROOT

_HOLDER_MAX = 1 << 62
PARKED_S = 3600.0
# For all parked holders together: about 12,000 paths. One batch, and one reply, may have to carry all of them.
RECORDED_BYTES_MAX = 1 << 20
_ENTRY_BYTES = 32
_IS_PARKED = "/??"  # recorded like a scope, and contains no path


class Lease(NamedTuple):
    """The fields of a `LeaseEntry`."""

    holder: int
    path: str
    is_held: bool


class Missed(NamedTuple):
    """A scope that was recalled from a parked holder.

    The journal's format has it as a lease of a number above all holders. Its path ends with a question mark, which no
    name has, so that none lies below another.
    """

    holder: int
    scope: str

    @staticmethod
    def from_journal(number: int, path: str) -> Missed:
        return Missed(number - _HOLDER_MAX, path[:-1])

    def for_journal(self) -> Lease:
        return Lease(self.holder + _HOLDER_MAX, self.scope + "?", is_held=True)


def is_holder(number: int) -> bool:
    """Return whether a lease in the journal is a real one, and does not stand for a `Missed`."""
    return number <= _HOLDER_MAX


class Parking:
    """The parked holders of one leadership.

    journaled  (number, path) of all leases in the journal
    """

    def __init__(self, journaled: Iterable[tuple[int, str]]) -> None:
        self._missed: dict[int, set[str]] = {}  # scopes by holder
        self.unjournaled: dict[Lease, None] = {}  # what the next batch has to contain
        for missed in (Missed.from_journal(number, path) for number, path in journaled if not is_holder(number)):
            self._missed.setdefault(missed.holder, set()).add(missed.scope)
        self._recorded_bytes = sum(map(_size_bytes, self._missed.values()))

    def __contains__(self, holder: int) -> bool:
        return holder in self._missed

    @property
    def holders(self) -> list[int]:
        return list(self._missed)

    def missed(self, holder: int) -> list[str]:
        """Return the scopes that were recalled from a holder since it was parked."""
        return sorted(self._missed.get(holder, set()) - {_IS_PARKED})

    def record(self, holder: int, scopes: Iterable[str]) -> bool:
        """Park a holder, and add to what it has missed. Return False if that is too much: the holder has to end."""
        missed = self._missed.setdefault(holder, set())
        new = sorted({_IS_PARKED, *scopes} - missed)
        missed.update(new)
        self.unjournaled |= dict.fromkeys(Missed(holder, scope).for_journal() for scope in new)
        self._recorded_bytes += _size_bytes(new)
        return self._recorded_bytes <= RECORDED_BYTES_MAX

    def end(self, holder: int) -> None:
        """Drop the records of a holder that ends, if it has any."""
        if holder in self._missed:
            self._recorded_bytes -= _size_bytes(self._missed.pop(holder))
            number = Missed(holder, ROOT).for_journal().holder
            self.unjournaled = {lease: None for lease in self.unjournaled if lease.holder != number}
            self.unjournaled[Lease(number, ROOT, is_held=False)] = None


def _size_bytes(scopes: Iterable[str]) -> int:
    return sum(_ENTRY_BYTES + len(scope.encode(errors="replace")) for scope in scopes)
