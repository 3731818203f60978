"""The order in which buckets list keys, and in which metadata sync compares all storages.

The position of a file is its path below the listed directory; that of a directory ends with a slash: `a`, `a-b`, `a/`,
`a/b`, `a0`. So a directory comes right before its content, but after names such as `a-b`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import TypeVar

from pyalluxio.errors import InvariantViolated

T = TypeVar("T")

# Follows every name; a position `a/` + LAST comes after everything in the directory `a`.
LAST = "\U0010ffff"
END = LAST * 2  # follows every position


def in_key_order(children: Iterable[tuple[str, bool, T]]) -> Iterator[tuple[str, T]]:
    """Yield (position, value) for the children of one directory.

    children  (name, whether it is a directory, value), sorted by name; at most as many are held as a name has letters
    """
    held: list[tuple[str, T]] = []  # directories whose position follows; each name begins with the one before
    last = ""
    for name, is_directory, value in children:
        if name <= last:
            raise InvariantViolated(f"{name!r} follows {last!r} in a list that should be sorted.")
        last = name
        while held and held[-1][0] < name:
            yield held.pop()
        if is_directory:
            held.append((f"{name}/", value))
        else:
            yield name, value
    while held:
        yield held.pop()


def before_by_name(position: str) -> Iterator[str]:
    """Yield the names that sort before that of a child, while a directory with the name would come after its position.

    position  of a child: a name, with a slash at its end for a directory
    """
    name = position.removesuffix("/")
    for end in range(1, len(name)):
        if name[end] < "/":
            yield name[:end]
    if name == position and name:
        yield name


def just_before(name: str) -> str:
    """Return a position of a child that comes shortly before all names that begin with `name`."""
    previous = ord(name[-1]) - 1 if name else 0
    previous -= previous == ord("/")  # a slash would name a directory
    if previous < ord(" ") or 0xD800 <= previous <= 0xDFFF:  # neither these nor surrogates are text
        return name[:-1]
    return name[:-1] + chr(previous) + LAST


def among_children(position: str) -> str:
    """Return the position of the child that a position is in."""
    name, slash, _ = position.partition("/")
    return name + slash
