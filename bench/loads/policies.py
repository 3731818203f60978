"""The workers' eviction policy beside well-known others, on traces. The results do not depend on the machine.

The other policies follow their papers, with sizes counted in bytes. A written block counts as a use that missed.
"""

from __future__ import annotations

import functools
import heapq
import math
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Iterator
from statistics import fmean

from tests.support.cache_traces import BLOCK_BYTES, LOADS, Loads, Trace, hit_percent

from pyalluxio.worker.store import SimulatedCache

from bench.runner import Cell, Tables, Way, benchmark
from bench.site import Site

CACHE_BLOCKS = (64, 250, 1000)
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


POLICIES = {
    "lru": Way("LRU", lambda capacity, _: Lru(capacity)),
    "s3-fifo": Way("S3-FIFO", lambda capacity, _: S3Fifo(capacity)),
    "lirs": Way("LIRS", lambda capacity, _: Lirs(capacity)),
    "w-tinylfu": Way("W-TinyLFU", lambda capacity, _: TinyLfu(capacity)),
    "keep": Way("keep", lambda capacity, _: Keep(capacity)),
    "ours": Way("ours", lambda capacity, _: SimulatedCache(capacity)),
    "belady": Way("Belady", Belady),
}


@functools.lru_cache(len(CACHE_BLOCKS))
def trace_of(load: str, block_count: int, seed: int) -> tuple[int, Trace]:
    """Return the capacity of a cache, and the trace for it."""
    loads = Loads(block_count, seed)
    return loads.capacity_bytes, LOADS[load](loads)


def compare_with_lru(tables: Tables) -> Iterator[Cell]:
    leads = defaultdict(list)  # by policy, the worst run of each load
    for load, runs in tables.values("load").items():
        for policy, percents in runs.items():
            yield Cell("**mean**", policy, fmean(percents), "{:.0f}", "load", fmean)
            if "LRU" in runs:
                leads[policy].append(min(own - lru for own, lru in zip(percents, runs["LRU"], strict=True)))
        if "ours" in leads:
            yield Cell(load, "ours − LRU, worst run", leads["ours"][-1], "{:+.1f}", "load")
    for policy, points in leads.items():
        yield Cell("**worst run, compared with LRU**", policy, min(points), "{:+.0f}", "load")
    assert min(leads["ours"], default=0) >= -BELOW_LRU_MAX, f"A run is more than {BELOW_LRU_MAX} points below LRU."


@benchmark(POLICIES, loads=LOADS, rounds=3, derive=compare_with_lru)
def policies(site: Site, way: Way, load: str) -> Iterator[Cell]:
    """The percentage of bytes that are hits, as the mean of three cache sizes, and a seed for each round."""
    for block_count in sorted({site.scaled(count, min(CACHE_BLOCKS)) for count in CACHE_BLOCKS}):
        capacity_bytes, trace = trace_of(load, block_count, site.round - 1)
        yield Cell(load, way.title, hit_percent(way.start(capacity_bytes, trace), trace), "{:.0f}", "load", fmean)
