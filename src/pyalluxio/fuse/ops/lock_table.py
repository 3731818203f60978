"""Which programs of one mount hold which locks, and who waits for whom. Pure.

All versions of a file share the locks of their name. A file that is deleted or replaced through this mount takes its
locks with it, as on a local disk.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field

from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.wire.sessions import Range, Ranges, conflict


@dataclass(eq=False, slots=True)
class Claim:
    """What one owner holds of a file, and waits for.

    owner      for flock(2) the handle; else the kernel's number for a process, or for an open file
    name       of the owner at the leader
    handle_id  through which it was last locked
    path       at which the leader has it; "" if it counts only in this mount
    """

    node: Node
    owner: int
    is_flock: bool
    name: str
    handle_id: int
    pid: int
    ranges: Ranges = ()
    path: str = ""
    wanted: list[Range] = field(default_factory=list)


class LockTable:
    def __init__(self) -> None:
        self.by_owner: dict[tuple[int, bool], list[Claim]] = {}

    def __iter__(self) -> Iterator[Claim]:
        return (claim for claims in self.by_owner.values() for claim in claims)

    def find(self, node: Node, owner: int, is_flock: bool) -> Claim | None:
        return next((each for each in self.by_owner.get((owner, is_flock), ()) if _is_one_file(each.node, node)), None)

    def add(self, claim: Claim) -> None:
        self.by_owner.setdefault((claim.owner, claim.is_flock), []).append(claim)

    def remove(self, claim: Claim) -> None:
        claims = self.by_owner[claim.owner, claim.is_flock]
        claims.remove(claim)
        if not claims:
            del self.by_owner[claim.owner, claim.is_flock]

    def in_the_way(self, claim: Claim, wanted: Range) -> list[tuple[Claim, Range]]:
        """Return the other owners who exclude a range, each with one of theirs."""
        rivals = (each for each in self if each.is_flock == claim.is_flock and each.owner != claim.owner)
        of_file = (each for each in rivals if _is_one_file(each.node, claim.node))
        return [(each, held) for each in of_file if (held := conflict((wanted,), each.ranges)) is not None]

    def would_deadlock(self, claim: Claim, wanted: Range) -> bool:
        """Return whether an owner would wait for one that waits for it. As in the kernel, flock(2) is not checked."""
        seen: set[int] = set()
        waits = [] if claim.is_flock else [(claim, wanted)]
        while waits:
            for holder, _ in self.in_the_way(*waits.pop()):
                if holder.owner not in seen:
                    seen.add(holder.owner)
                    waits += [(each, one) for each in self.by_owner[holder.owner, False] for one in each.wanted]
        return claim.owner in seen


def _is_one_file(one: Node, other: Node) -> bool:
    if one is other or one.is_deleted or other.is_deleted:
        return one is other
    return one.name == other.name and one.last_parent is other.last_parent
