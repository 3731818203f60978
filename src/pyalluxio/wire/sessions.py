"""What clients and masters agree on about sessions, and the arithmetic of locked byte ranges. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

SERVICE: Final = "pyalluxio.session.SessionService"
LAST_BYTE: Final = (1 << 63) - 1
RANGES_MAX: Final = 256  # of one owner in one file
WRITTEN_FILES_MAX: Final = 10_000  # in one renewal
NAME_LENGTH_MAX: Final = 512  # of a client or an owner


class Range(NamedTuple):
    """Locked bytes, including both ends."""

    first: int
    last: int
    is_exclusive: bool


# Those of one owner: in order, and without overlaps.
Ranges = tuple[Range, ...]


def without(ranges: Ranges, first: int, last: int) -> Ranges:
    """Return the ranges after some bytes are unlocked, which may split one."""
    before = [each._replace(last=min(each.last, first - 1)) for each in ranges if each.first < first]
    after = [each._replace(first=max(each.first, last + 1)) for each in ranges if each.last > last]
    return (*before, *after)


def with_range(ranges: Ranges, added: Range) -> Ranges:
    """Return the ranges after one is locked. It replaces what it covers, and joins neighbours of its kind."""
    joined: list[Range] = []
    for each in sorted((*without(ranges, added.first, added.last), added)):
        if joined and (joined[-1].last + 1, joined[-1].is_exclusive) == (each.first, each.is_exclusive):
            joined[-1] = joined[-1]._replace(last=each.last)
        else:
            joined.append(each)
    return tuple(joined)


def conflict(wanted: Ranges, held: Ranges) -> Range | None:
    """Return the first range of another owner that excludes a wanted one."""
    wanted_index = held_index = 0
    while wanted_index < len(wanted) and held_index < len(held):
        own, other = wanted[wanted_index], held[held_index]
        if own.first <= other.last and other.first <= own.last and (own.is_exclusive or other.is_exclusive):
            return other
        if own.last < other.last:
            wanted_index += 1
        else:
            held_index += 1
    return None


def covers(held: Ranges, wanted: Ranges) -> bool:
    """Return whether an owner holds all wanted bytes, and the exclusive ones exclusively."""
    index = 0
    for own in wanted:
        position = own.first
        while position <= own.last:
            while index < len(held) and held[index].last < position:
                index += 1
            if index == len(held) or held[index].first > position or own.is_exclusive > held[index].is_exclusive:
                return False
            position = held[index].last + 1
    return True


def common(held: Ranges, wanted: Ranges) -> Ranges:
    """Return what an owner holds both before and after a change."""
    return tuple(
        Range(max(one.first, other.first), min(one.last, other.last), one.is_exclusive and other.is_exclusive)
        for one in held
        for other in wanted
        if one.first <= other.last and other.first <= one.last
    )


def exclusive(ranges: Ranges) -> Ranges:
    """Return only the exclusive ranges."""
    return tuple(each for each in ranges if each.is_exclusive)


def as_numbers(ranges: Ranges) -> tuple[int, ...]:
    """Return ranges as messages and the journal have them."""
    return tuple(int(number) for each in ranges for number in each)


def ranges_of(numbers: Sequence[int]) -> Ranges:
    """Return the ranges of `as_numbers`."""
    return tuple(map(Range, numbers[::3], numbers[1::3], map(bool, numbers[2::3])))
