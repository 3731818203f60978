"""Random reads, writes, listings and renames, and a model that says what they must give.

A program has several tasks, which run at the same time. Each takes its steps one after the other, in its own folder.
No object is read twice, or after it was written: such hits would make up for bytes that the cache wastes elsewhere.
"""

from __future__ import annotations

import random
import zlib
from typing import NamedTuple

MIB = 1 << 20


class Step(NamedTuple):
    """`size` is that of the file, and `other` the target of a rename."""

    call: str
    name: str = ""
    size: int = 0
    other: str = ""


Program = dict[str, list[Step]]  # by the folders of its tasks
READS, WRITES = ("read", "read_in_pieces"), ("write", "write_in_pieces")


def content(size: int) -> bytes:
    """Return the content of the files of this size. Its period is a prime, so that a misplaced part shows."""
    period = random.Random(size).randbytes(min(size, 1_000_003))
    return (period * (size // 1_000_003 + 1))[:size]


def digest(data: bytes) -> str:
    return f"{len(data)} bytes with the CRC {zlib.crc32(data):08x}"


def generate(seed: int, large_writes: int, large_reads: int) -> Program:
    """Return a program. Large files travel in several parts."""
    chance = random.Random(seed)

    def transfer(calls: tuple[str, str], name: str, size_min: int, size_max: int) -> Step:
        return Step(chance.choice(calls), name, chance.randint(size_min, size_max))

    def stored(size_min: int, size_max: int) -> list[Step]:
        return [transfer(WRITES, "new", size_min, size_max), Step("rename", "new", other="final"), Step("list")]

    changes = [
        transfer(WRITES, "a", 0, chance.choice([0, 1000, 300_000])),
        Step("rename", "a", other="b"),
        Step("delete", "a"),
    ]
    return {
        "changes": [transfer(READS, "a", 1, 100_000), chance.choice(changes), Step("list")],
        "folders": [
            Step("mkdir", "d"),
            transfer(WRITES, "d/a", 1, 1000),
            Step("rename_folder", "d", other="e"),
            Step("list", "e"),
        ],
        "listed": [Step("list"), *(transfer(READS, name, 0, 100_000) for name in "ab")],
        "read": [transfer(READS, "a", 2 * MIB, 3 * MIB)],
        "write": stored(300_000, 2 * MIB),
        **{f"large-read{number}": [transfer(READS, "a", 9 * MIB, 20 * MIB)] for number in range(large_reads)},
        **{f"large-write{number}": stored(17 * MIB, 20 * MIB) for number in range(large_writes)},
    }


def files_before(steps: list[Step]) -> dict[str, int]:
    """Return the sizes of the files that a task finds in its folder."""
    return {"bystander": 1} | {step.name: step.size for step in steps if step.call in READS}


def expected(steps: list[Step]) -> tuple[list[object], dict[str, int]]:
    """Return the answer of each step, and the sizes of the files that are left."""
    files = files_before(steps)
    answers = [_take(step, files) for step in steps]
    return answers, files


def _take(step: Step, files: dict[str, int]) -> object:
    prefix = f"{step.name}/".lstrip("/")
    below = {name.removeprefix(prefix): size for name, size in files.items() if name.startswith(prefix)}
    match step.call:
        case "read" | "read_in_pieces":
            return digest(content(files[step.name]))
        case "list":
            return below
        case "write" | "write_in_pieces":
            files[step.name] = step.size
        case "rename":
            files[step.other] = files.pop(step.name)
        case "rename_folder":
            files.update({f"{step.other}/{name}": files.pop(prefix + name) for name in below})
        case "delete":
            del files[step.name]
    return None
