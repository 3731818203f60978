"""Typical loads of a cache as lists of uses, for a cache of any size. A benchmark compares policies on them."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Sequence
from itertools import accumulate, count
from random import Random
from typing import NamedTuple, Protocol

from pyalluxio.ids import BlockId, block_id

BLOCK_BYTES = 1 << 20
# The least percentage of hits for four methods of `Loads`.
GOALS = {"epochs": 62, "loop": 62, "scan": 95, "shift": 90}


class Use(NamedTuple):
    block_id: BlockId
    length_bytes: int
    is_write: bool = False


class Trace(NamedTuple):
    """The uses that warm a cache up, and those whose hits count."""

    before: list[Use]
    counted: list[Use]


class Cache(Protocol):
    def use(self, block_id: BlockId, length_bytes: int) -> bool: ...

    def write(self, block_id: BlockId, length_bytes: int) -> None: ...


def hit_percent(cache: Cache, trace: Trace) -> float:
    """Replay a trace, and return the share of the counted bytes that were hits."""
    hit_bytes = read_bytes = 0
    for is_counted, uses in enumerate(trace):
        for block, length, is_write in uses:
            if is_write:
                cache.write(block, length)
            else:
                hit_bytes += is_counted * cache.use(block, length) * length
                read_bytes += is_counted * length
    return 100 * hit_bytes / read_bytes


class Loads:
    """Makes traces. Sizes of data are multiples of the cache, which holds `block_count` blocks of the usual size."""

    def __init__(self, block_count: int, seed: int) -> None:
        self.capacity_bytes = block_count * BLOCK_BYTES
        self._block_count = block_count
        self._chance = Random(seed)
        self._files = count(self._chance.randrange(1 << 30))

    def data(self, caches: float, *, is_mixed: bool = False) -> list[Use]:
        """Return new blocks; mixed ones have a sixteenth to four times the usual size."""
        blocks: list[Use] = []
        rest = caches * self.capacity_bytes
        while rest > 0:
            length = int(BLOCK_BYTES * 2 ** self._chance.uniform(-4, 2)) if is_mixed else BLOCK_BYTES
            blocks.append(Use(block_id(next(self._files), 0), length))
            rest -= length
        return blocks

    def shuffled(self, blocks: Sequence[Use], passes: int) -> list[Use]:
        return [use for _ in range(passes) for use in self._chance.sample(blocks, len(blocks))]

    def popular(self, blocks: Sequence[Use], caches: float, skew: float) -> list[Use]:
        weights = list(accumulate(rank**-skew for rank in range(1, len(blocks) + 1)))
        return self._chance.choices(blocks, cum_weights=weights, k=int(caches * self._block_count))

    def mixed(self, *loads: list[Use]) -> list[Use]:
        """Return the uses of jobs that run at the same time."""
        jobs = [iter(load) for load in loads]
        turns = [job for job, load in zip(jobs, loads, strict=True) for _ in load]
        self._chance.shuffle(turns)
        return [next(job) for job in turns]

    def recent(self, caches: float, age: float, reads: int, *, is_written: bool = False) -> list[Use]:
        """Return new blocks, each followed by reads of older ones, whose mean age is `age` times the cache."""
        blocks, uses = self.data(caches), []
        for index, new in enumerate(blocks):
            uses.append(new._replace(is_write=is_written))
            ages = (int(self._chance.expovariate(1 / (age * self._block_count))) for _ in range(reads))
            uses += [blocks[index - each] for each in ages if each <= index]
        return uses

    # --- the loads --------------------------------------------------------------------------------------------------

    def epochs(self, caches: float = 1.5, *, is_mixed: bool = False) -> Trace:
        blocks = self.data(caches, is_mixed=is_mixed)
        return Trace(self.shuffled(blocks, 2), self.shuffled(blocks, 3))

    def loop(self, caches: float = 1.5) -> Trace:
        blocks = self.data(caches)
        return Trace(2 * blocks, 3 * blocks)

    def scan(
        self, hot_caches: float = 0.4, scanned_caches: float = 2, reads: int = 1, *, is_mixed: bool = False
    ) -> Trace:
        hot, scanned = self.data(hot_caches, is_mixed=is_mixed), self.data(scanned_caches, is_mixed=is_mixed)
        return Trace(4 * hot + [use for use in scanned for _ in range(reads)], hot)

    def shift(self, old_caches: float = 0.7, new_caches: float = 0.7) -> Trace:
        old, new = self.data(old_caches), self.data(new_caches)
        return Trace(self.shuffled(old, 6) + self.shuffled(new, 2), self.shuffled(new, 2))

    def after(self, first: Trace, second: Trace) -> Trace:
        return Trace(first.before + first.counted + second.before, second.counted)

    def zipf(self, skew: float, *, is_mixed: bool = False) -> Trace:
        return _steady(self.popular(self.data(10, is_mixed=is_mixed), 30, skew))

    def moving_zipf(self) -> Trace:
        return _steady(_joined(self.popular(self.data(5), 6, 1.0) for _ in range(5)))

    def newest_first(self, age: float, reads: int, *, is_written: bool = False) -> Trace:
        return _steady(self.recent(30 / (1 + reads), age, reads, is_written=is_written))

    def projects(self, caches: float, passes: int) -> Trace:
        return _steady(_joined(self.shuffled(self.data(caches), passes) for _ in range(math.ceil(24 / passes))))

    def turns(self, set_count: int, caches: float, passes: int) -> Trace:
        sets = [self.data(caches) for _ in range(set_count)]
        return _steady(_joined(self.shuffled(sets[turn % set_count], passes) for turn in range(36 // passes)))

    def stages(self) -> Trace:
        outputs = [self.data(0.4) for _ in range(24)]
        return _steady(_joined(_written(output) + self.shuffled(output, 1) for output in outputs))

    def checkpoints(self) -> Trace:
        blocks, uses = self.data(1.5), []
        for epoch in range(9):
            checkpoint = self.data(0.2)
            uses += self.shuffled(blocks, 1) + _written(checkpoint) + (checkpoint if epoch % 4 == 3 else [])
        return _steady(uses)

    def zipf_and_scans(self) -> Trace:
        blocks = self.data(5)
        return _steady(_joined(self.popular(blocks, 4, 1.0) + self.data(1.5) for _ in range(6)))

    def zipf_beside_epochs(self) -> Trace:
        return _steady(self.mixed(self.popular(self.data(5), 15, 1.0), self.shuffled(self.data(1.5), 10)))

    def newest_beside_loop(self) -> Trace:
        return _steady(self.mixed(self.recent(5, 0.05, 2), 8 * self.data(2)))

    def day_and_night(self) -> Trace:
        blocks = self.data(1.5)
        return _steady(_joined(self.recent(2, 0.2, 2) + self.shuffled(blocks, 3) for _ in range(4)))


def _steady(uses: list[Use]) -> Trace:
    """Count the hits after the first quarter."""
    return Trace(uses[: len(uses) // 4], uses[len(uses) // 4 :])


def _joined(parts: Iterable[list[Use]]) -> list[Use]:
    return [use for part in parts for use in part]


def _written(blocks: list[Use]) -> list[Use]:
    return [use._replace(is_write=True) for use in blocks]


LOADS: dict[str, Callable[[Loads], Trace]] = {
    "epochs: shuffled, 1.5 times the cache": Loads.epochs,
    "epochs, 1.1 times": lambda loads: loads.epochs(1.1),
    "epochs, 4 times": lambda loads: loads.epochs(4),
    "epochs, blocks of mixed sizes": lambda loads: loads.epochs(is_mixed=True),
    "epochs with checkpoints": Loads.checkpoints,
    "epochs after other epochs": lambda loads: loads.after(loads.epochs(), loads.epochs()),
    "loop: a fixed order, 1.5 times": Loads.loop,
    "loop, 4 times": lambda loads: loads.loop(4),
    "loop after newest first": lambda loads: loads.after(loads.newest_first(0.3, 2), loads.loop()),
    "scan: a hot set of 0.4 after a scan of 2": Loads.scan,
    "scan: 0.8 after a scan of 10": lambda loads: loads.scan(0.8, 10),
    "scan that reads each block twice in a row": lambda loads: loads.scan(reads=2),
    "scan of 10, blocks of mixed sizes": lambda loads: loads.scan(0.4, 10, is_mixed=True),
    "scan, in a full cache": lambda loads: loads.after(loads.epochs(), loads.scan()),
    "shift: a set of 0.7 replaces another": Loads.shift,
    "shift: 0.3 replaces 0.95": lambda loads: loads.shift(0.95, 0.3),
    "shift: 0.2 replaces 1": lambda loads: loads.shift(1, 0.2),
    "shift after epochs": lambda loads: loads.after(loads.epochs(), loads.shift(0, 0.9)),
    "new sets of 0.7, each read twice": lambda loads: loads.projects(0.7, 2),
    "new sets of 0.9, each read four times": lambda loads: loads.projects(0.9, 4),
    "new sets of 1.3, each read three times": lambda loads: loads.projects(1.3, 3),
    "new sets of 1.1, each read twice": lambda loads: loads.projects(1.1, 2),
    "2 sets of 0.8 in turns, each read three times": lambda loads: loads.turns(2, 0.8, 3),
    "4 sets of 0.7 in turns, each read twice": lambda loads: loads.turns(4, 0.7, 2),
    "3 sets of 1.2 in turns, each read three times": lambda loads: loads.turns(3, 1.2, 3),
    "Zipf 0.7": lambda loads: loads.zipf(0.7),
    "Zipf 1.0": lambda loads: loads.zipf(1.0),
    "Zipf 0.9, blocks of mixed sizes": lambda loads: loads.zipf(0.9, is_mixed=True),
    "Zipf whose favourites change": Loads.moving_zipf,
    "newest first, mean age 0.1": lambda loads: loads.newest_first(0.1, 1),
    "newest first, mean age 0.5": lambda loads: loads.newest_first(0.5, 3),
    "newest first, written, mean age 1": lambda loads: loads.newest_first(1, 3, is_written=True),
    "newest first, mean age 2": lambda loads: loads.newest_first(2, 3),
    "stages: written, then read once": Loads.stages,
    "Zipf with scans": Loads.zipf_and_scans,
    "Zipf beside epochs": Loads.zipf_beside_epochs,
    "newest first beside a loop": Loads.newest_beside_loop,
    "newest first and epochs in turns": Loads.day_and_night,
}
