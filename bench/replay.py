"""Which policy gives the most hits? Replays typical loads against the workers' policy and well-known others.

    python bench/replay.py [--blocks 64 250 1000] [--seeds 3] [WORD]

Needs no cluster, and its results do not depend on the machine. Prints the table of docs/internals/cache-policy.md: the
percentage of bytes that were hits, as the mean over all cache sizes and seeds, and our worst difference to LRU in any
single run. WORD selects loads by their names; tests/support/cache_traces.py has them. Exits with 1 if a run is more
than 5 points below LRU.

The other policies follow their papers, with sizes counted in bytes. A written block counts as a use that missed.
"""

from __future__ import annotations

import argparse
import heapq
import math
import sys
from collections import Counter, OrderedDict
from collections.abc import Callable
from pathlib import Path
from statistics import fmean

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from tests.support.cache_traces import BLOCK_BYTES, LOADS, Cache, Loads, Trace, hit_percent

from pyalluxio.worker.store import SimulatedCache

BELOW_LRU_MAX = 5


class Queue(OrderedDict[int, int]):
    """Sizes by block, the oldest first, and their sum."""

    sum_bytes = 0

    def push(self, block: int, length: int) -> None:
        self[block] = length
        self.sum_bytes += length

    def take(self, block: int | None = None) -> tuple[int, int]:
        """Remove a block, by default the oldest."""
        block = next(iter(self)) if block is None else block
        self.sum_bytes -= self[block]
        return block, self.pop(block)


class Other:
    def __init__(self, capacity: int) -> None:
        self.capacity = capacity

    def use(self, block: int, length: int) -> bool:
        raise NotImplementedError

    def write(self, block: int, length: int) -> None:
        self.use(block, length)


class Lru(Other):
    def __init__(self, capacity: int) -> None:
        super().__init__(capacity)
        self.blocks = Queue()

    def use(self, block: int, length: int) -> bool:
        if block in self.blocks:
            self.blocks.move_to_end(block)
            return True
        self.blocks.push(block, length)
        while self.blocks.sum_bytes > self.capacity:
            self.blocks.take()
        return False


class Keep(Lru):
    """Keeps what is there: a full cache admits nothing."""

    def use(self, block: int, length: int) -> bool:
        return (block in self.blocks or self.blocks.sum_bytes + length <= self.capacity) and super().use(block, length)


class S3Fifo(Other):
    """Yang and others, 2023: a small queue of a tenth, a main queue with reinsertion, and a queue of evicted ids."""

    def __init__(self, capacity: int) -> None:
        super().__init__(capacity)
        self.small, self.main, self.ghosts = Queue(), Queue(), Queue()
        self.hits: dict[int, int] = {}

    def use(self, block: int, length: int) -> bool:
        if block in self.hits:
            self.hits[block] = min(3, self.hits[block] + 1)
            return True
        is_known = block in self.ghosts
        if is_known:
            self.ghosts.take(block)
        while self.small.sum_bytes + self.main.sum_bytes + length > self.capacity:
            self._step()
        (self.main if is_known else self.small).push(block, length)
        self.hits[block] = 0
        return False

    def _step(self) -> None:
        is_small = self.small.sum_bytes >= self.capacity / 10 or not self.main
        block, length = (self.small if is_small else self.main).take()
        hits = self.hits.pop(block)
        if hits > is_small:
            self.main.push(block, length)
            self.hits[block] = 0 if is_small else hits - 1
        elif is_small:
            self.ghosts.push(block, length)
            while self.ghosts.sum_bytes > 0.9 * self.capacity:
                self.ghosts.take()


class Lirs(Other):
    """Jiang and Zhang, 2002: 99 % for blocks with a low reuse distance. The stack is unbounded, and kept as times."""

    def __init__(self, capacity: int) -> None:
        super().__init__(capacity)
        self.low, self.high = Queue(), Queue()
        self.low_capacity = capacity - max(BLOCK_BYTES, capacity // 100)
        self.times: dict[int, int] = {}
        self.now = 0

    def use(self, block: int, length: int) -> bool:
        is_in_stack = bool(self.low) and self.times.get(block, 0) > self.times[next(iter(self.low))]
        self.now = self.times[block] = self.now + 1
        if block in self.low:
            self.low.move_to_end(block)
            return True
        is_hit = block in self.high
        if is_hit:
            self.high.take(block)
        is_low = is_in_stack or self.low.sum_bytes + length <= self.low_capacity
        (self.low if is_low else self.high).push(block, length)
        while self.low.sum_bytes > self.low_capacity:
            self.high.push(*self.low.take())
        while self.low.sum_bytes + self.high.sum_bytes > self.capacity:
            self.high.take()
        return is_hit


class TinyLfu(Other):
    """W-TinyLFU of Einziger and others, 2017: a window of 1 % before a segmented LRU, and exact counts up to 15."""

    def __init__(self, capacity: int) -> None:
        super().__init__(capacity)
        self.window, self.probation, self.protected = Queue(), Queue(), Queue()
        self.main_capacity = capacity - max(BLOCK_BYTES, capacity // 100)
        self.counts: Counter[int] = Counter()
        self.sampled_bytes = 0

    def use(self, block: int, length: int) -> bool:
        self.counts[block] = min(15, self.counts[block] + 1)
        self.sampled_bytes += length
        if self.sampled_bytes >= 10 * self.capacity:
            self.sampled_bytes //= 2
            self.counts = Counter({each: count // 2 for each, count in self.counts.items() if count > 1})
        if block in self.probation:
            self.protected.push(*self.probation.take(block))
            while self.protected.sum_bytes > 0.8 * self.main_capacity:
                self.probation.push(*self.protected.take())
            return True
        for queue in (self.window, self.protected):
            if block in queue:
                queue.move_to_end(block)
                return True
        self.window.push(block, length)
        while self.window.sum_bytes > self.capacity - self.main_capacity:
            self._admit(*self.window.take())
        return False

    def _admit(self, block: int, length: int) -> None:
        while self.probation.sum_bytes + self.protected.sum_bytes + length > self.main_capacity:
            queue = self.probation or self.protected
            if not queue or self.counts[block] <= self.counts[next(iter(queue))]:
                return
            queue.take()
        self.probation.push(block, length)


class Belady(Other):
    """Evicts the block whose next use is furthest away: the optimum over a whole trace, if all blocks have one size."""

    def __init__(self, capacity: int, trace: Trace) -> None:
        super().__init__(capacity)
        self.blocks = Queue()
        self.furthest: list[tuple[float, int]] = []
        self.next_uses: list[float] = []  # of each use, from the last to the first
        seen: dict[int, int] = {}
        for index, use in reversed(list(enumerate(trace.before + trace.counted))):
            self.next_uses.append(seen.get(use.block_id, math.inf))
            seen[use.block_id] = index

    def use(self, block: int, length: int) -> bool:
        is_hit = block in self.blocks
        if not is_hit:
            self.blocks.push(block, length)
        # Earlier items of the same block lie in the past, so they never come to the top while it is cached.
        heapq.heappush(self.furthest, (-self.next_uses.pop(), block))
        while self.blocks.sum_bytes > self.capacity:
            self.blocks.take(heapq.heappop(self.furthest)[1])
        return is_hit


POLICIES: dict[str, Callable[[int, Trace], Cache]] = {
    "LRU": lambda capacity, _: Lru(capacity),
    "S3-FIFO": lambda capacity, _: S3Fifo(capacity),
    "LIRS": lambda capacity, _: Lirs(capacity),
    "W-TinyLFU": lambda capacity, _: TinyLfu(capacity),
    "keep": lambda capacity, _: Keep(capacity),
    "ours": lambda capacity, _: SimulatedCache(capacity),
    "Belady": Belady,
}


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("word", nargs="?", default="")
    parser.add_argument("--blocks", type=int, nargs="+", default=[64, 250, 1000], help="sizes of the cache")
    parser.add_argument("--seeds", type=int, default=3)
    arguments = parser.parse_args()
    print("| load |", " | ".join(POLICIES), "| ours − LRU, worst run |\n| --- |" + " ---: |" * (len(POLICIES) + 1))
    means: dict[str, list[float]] = {name: [] for name in POLICIES}
    worst = dict.fromkeys(POLICIES, math.inf)
    for title, make in LOADS.items():
        if arguments.word not in title:
            continue
        runs = []
        for block_count in arguments.blocks:
            for seed in range(arguments.seeds):
                loads = Loads(block_count, seed)
                trace = make(loads)
                runs.append(
                    {name: hit_percent(new(loads.capacity_bytes, trace), trace) for name, new in POLICIES.items()}
                )
        leads = {name: min(run[name] - run["LRU"] for run in runs) for name in POLICIES}
        for name in POLICIES:
            means[name].append(fmean(run[name] for run in runs))
            worst[name] = min(worst[name], leads[name])
        print(f"| {title} |", *(f"{each[-1]:.0f} |" for each in means.values()), f"{leads['ours']:+.1f} |", flush=True)
    print("| **mean** |", *(f"{fmean(each):.0f} |" for each in means.values()), "|")
    print("| **worst run, compared with LRU** |", *(f"{each:+.0f} |" for each in worst.values()), "|")
    return int(worst["ours"] < -BELOW_LRU_MAX)


if __name__ == "__main__":
    sys.exit(main())
