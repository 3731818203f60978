"""Seeded mutations of valid inputs, for the tests of every parser that is written here.

    for mutant in mutants([a_valid_input, another], usual=300, full=30_000):
        with mutant as data, contextlib.suppress(TheParsersOwnError):
            parse(data)                                 # or await, or send it to a server

Whatever leaves the `with` block shows the seed, the round and the input. The gate always uses the same seed, so that it
fails only after a change. `make full` draws a new one; SEED=n replays it, and PYALLUXIO_MUTATIONS=n sets the rounds.
"""

from __future__ import annotations

import os
import random
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from tests.support.scale import IS_FULL, rounds

GATE_SEED = 1
SHOWN_BYTES_MAX = 2000


@dataclass(frozen=True)
class Mutant:
    """One damaged input. As a context manager it gives its bytes, and adds itself to the report of a failure."""

    data: bytes
    original: bytes
    seed: int
    round: int

    def __enter__(self) -> bytes:
        return self.data

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if error is not None:
            rest = "..." if len(self.data) > SHOWN_BYTES_MAX else ""
            error.add_note(
                f"Replay with SEED={self.seed} PYALLUXIO_MUTATIONS={self.round}. "
                f"The input has {len(self.data)} bytes: {self.data[:SHOWN_BYTES_MAX].hex()}{rest}"
            )


def mutants(samples: Sequence[bytes], *, usual: int, full: int) -> Iterator[Mutant]:
    """Print the seed, then yield mutations of the samples: `usual` in the gate, and `full` in `make full`."""
    seed = int(os.environ.get("SEED") or (random.SystemRandom().getrandbits(32) if IS_FULL else GATE_SEED))
    print(f"SEED={seed}")
    for number in range(1, rounds("PYALLUXIO_MUTATIONS", usual, full) + 1):
        chance = random.Random(f"{seed}/{number}")
        original = chance.choice(samples)
        yield Mutant(mutate(original, chance, samples), original, seed, number)


def mutate(original: bytes, chance: random.Random, samples: Sequence[bytes] = ()) -> bytes:
    """Return bytes that differ from the original by one to four changes; splices take their bytes from the samples."""
    data = bytearray(original)
    while data == original:
        for _ in range(chance.choice((1, 1, 1, 2, 2, 4))):
            _change(data, chance, chance.choice(samples or [original]))
    return bytes(data)


def _change(data: bytearray, chance: random.Random, donor: bytes) -> None:
    # Headers are short and decide most, so a third of the changes fall into the first bytes.
    at = chance.randint(0, min(len(data), 32) if chance.random() < 1 / 3 else len(data))
    count = chance.choice((1, 2, 4, 8, 32, 256))
    match chance.choice(("flip", "flip", "length", "length", "noise", "truncate", "delete", "repeat", "splice")):
        case "flip" if at < len(data):
            data[at] ^= 1 << chance.randrange(8)
        case "length":
            field = _extreme_length(chance)
            data[at : at + chance.choice((len(field), len(field), 1))] = field
        case "truncate":
            del data[at:]
        case "delete":
            del data[at : at + count]
        case "repeat":
            data[at:at] = data[at : at + count] * chance.choice((1, 2, 50))
        case "splice":
            start = chance.randint(0, len(donor))
            data[at : at + chance.choice((0, count, len(data)))] = donor[start : start + chance.choice((count, 4096))]
        case _:
            data[at : at + count] = chance.randbytes(count)


def _extreme_length(chance: random.Random) -> bytes:
    """Return a number at the edge of a type's range: as a fixed-width field, as a varint, or in decimal digits."""
    width = chance.choice((1, 2, 3, 4, 4, 8))
    top = 1 << 8 * width
    number = chance.choice((0, 1, top // 2 - 1, top // 2, top - 2, top - 1))
    match chance.choice(("big", "big", "little", "varint", "digits")):
        case "big":
            return number.to_bytes(width, "big")
        case "little":
            return number.to_bytes(width, "little")
        case "varint":
            groups = [number >> shift & 0x7F for shift in range(0, max(number.bit_length(), 1), 7)]
            return bytes([group | 0x80 for group in groups[:-1]] + groups[-1:])
        case _:
            return str(chance.choice((number, -number))).encode()
