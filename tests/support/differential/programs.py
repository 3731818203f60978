"""A program is plain data, and every part of its steps is a program, too. So a failing one can shrink."""

from __future__ import annotations

import random
from collections.abc import Callable, Sequence
from typing import NamedTuple

MOUNTS = ("A", "B", "C")
CLIENTS = (*MOUNTS, "python", "s3")
_OF_FILES = "write write read read append patch truncate unlink rename publish list copy overlap create"
_OF_LOCKED = "get get set set add cut watch keep"
_OF_DESCRIPTORS = "open open pread pread pwrite ftruncate close"
_OF_ROTATIONS = "rotate rotate_and_create compress delete replace empty truncate ftruncate burst"
# By the kind of group; a repeated call is more frequent.
CALLS = {
    "locked": f"{_OF_FILES} {_OF_LOCKED} {_OF_DESCRIPTORS} mkdir rmdir point point link stat stat chmod walk",
    "counter": _OF_LOCKED,
    "unlocked": _OF_FILES,
    "log": f"line line line line line sync reopen {_OF_ROTATIONS}",
    "race": "write write publish read append create mkdir count chmod",
}
_NAMES = {"locked": ("a", "b", "d", "e", "d/a", "d/b", "e/a"), "unlocked": ("a", "b", "c"), "race": ("a", "b")}
FOREIGN = {
    "locked": ("locked", "a", "b", "d/a", "d/b"),
    "counter": ("locked",),
    "unlocked": ("locked", "a", "b", "c"),
    "log": ("job.log",),
}
_SIZES = (0, 1, 9, 30, 30, 200, 4096, 5000, 70_000)
LARGE_BYTES = 9 << 20  # more than a mount keeps in memory


class Step(NamedTuple):
    """One call; `number` makes its bytes unlike those of all others."""

    client: str
    call: str
    name: str = "a"
    other: str = "b"
    size: int = 9
    number: int = 0

    @property
    def data(self) -> bytes:
        word = b"%d;" % self.number
        return (word * (self.size // len(word) + 1))[: self.size]


class Group(NamedTuple):
    """Steps in a folder of their own. `variant` chooses the kind of lock, and how the locked file is opened.

    is_foreign  the folder begins with `FOREIGN` objects, which another program has put into the bucket
    """

    kind: str
    steps: list[Step]
    variant: int = 0
    is_foreign: bool = False


Program = list[Group]


def generate(seed: int, kinds: Sequence[str] = (), calls: str = "", length: int = 40) -> Program:
    """Return the program of a seed; by default with every kind of group, and a random choice of its calls."""
    rng = random.Random(seed)
    return [
        _group(rng, kind, calls, length, is_foreign=not kinds and kind in FOREIGN and number % 2 == 0)
        for number, kind in enumerate(kinds or (*CALLS, "locked", "counter"), seed)
    ]


def _group(rng: random.Random, kind: str, only: str, length: int, *, is_foreign: bool) -> Group:
    # With only some of the calls and names, the same file meets the same few calls in many orders.
    calls = only.split() or [call for call in CALLS[kind].split() if rng.random() < 0.7] or CALLS[kind].split()
    names = _NAMES.get(kind, ("a", "b"))
    names = tuple(rng.sample(names, rng.randint(2, len(names))))
    steps, client = [], "A"
    if kind == "locked" and not is_foreign:
        steps = [Step("A", "mkdir", "d"), Step("A", "write", "d/a"), Step("A", "write", "a", size=30)]
    for number in range(1, length + 1):
        if rng.random() < 0.5:
            client = rng.choice(MOUNTS if kind == "counter" else MOUNTS + CLIENTS)
        size = LARGE_BYTES if rng.random() < 0.002 else rng.choice(_SIZES)
        steps.append(Step(client, rng.choice(calls), *rng.sample(names, 2), size, number))
    return Group(kind, steps, rng.randrange(4), is_foreign)


def shrink(program: Program, still_fails: Callable[[Program], bool]) -> Program:
    """Return a part of a failing program that still fails: first without groups, then without ever fewer steps."""
    for group in program[::-1]:
        if len(program) > 1 and still_fails(rest := [each for each in program if each is not group]):
            program = rest
    for index in range(len(program)):
        count = len(program[index].steps)
        while count := count // 2:
            for end in range(len(program[index].steps), 0, -count):
                group = program[index]
                shorter = group._replace(steps=group.steps[: max(0, end - count)] + group.steps[end:])
                if still_fails(candidate := [*program[:index], shorter, *program[index + 1 :]]):
                    program = candidate
    return program


def as_source(program: Program) -> str:
    """Return a program as Python, to be pasted into a test."""
    lines = []
    for kind, steps, variant, is_foreign in program:
        lines += [f"Group({kind!r}, [", *(f"    Step{tuple(step)}," for step in steps), f"], {variant}, {is_foreign}),"]
    return "\n".join(lines)
