"""The miss-ratio curve: how many bytes would miss if this cache had half, twice or four times its size.

The policy is not LRU, so no stack distance gives the answer: for a loop over more data than fits, LRU has no hits, and
the policy keeps a part. Instead, the policy itself runs for each size, on a sample of the blocks that a hash of their
ids chooses. No I/O, clock or randomness.

The sample is weighted by size. Let a unit be 1/`UNITS` of the capacity. A block of at least one unit is always in the
sample. One of a tenth of a unit is in it with a chance of a tenth, and then stands for ten blocks: it takes a whole
unit of space, and its misses count tenfold. So the real size holds about `UNITS` simulated blocks, whether they have
1 kB or 1 GB, and a few large blocks among many small ones are not left to chance.

Blocks of which only some pages are read take less, so more of them fit. If they become too many, the sample is halved,
and it is doubled again when they have left.

Only the misses are estimated from the sample; the bytes that were read are counted exactly. A very popular block then
makes no difference, in the sample or not, since it hardly ever misses.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from pyalluxio.ids import SEQUENCE_BITS, SEQUENCE_MAX, BlockId
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.worker.store.block_table import CommittedBlock, PartialBlock
from pyalluxio.worker.store.history import History, Record
from pyalluxio.worker.store.policy import SimulatedCache
from pyalluxio.worker.store.use_order import Entry, Role

UNITS = 2048
ENTRIES_PER_UNIT_MAX = 2
RECORDS_PER_UNIT = 4
ROOMY_SHARE = 0.6
DECISIONS_MAX = 1024
PAGES_MAX = 1024  # of one block; a larger one has larger pages here

_MASK = (1 << 64) - 1
# The fractions of the golden ratio and of the root of 2, times 2^64. Their multiples spread more evenly than random
# numbers, so files or blocks whose numbers follow each other, as in a data set, get almost exactly their share.
_FILE_STEP, _BLOCK_STEP = 0x9E3779B97F4A7C15, 0x6A09E667F3BCC909
_ALL_PAGES = -1


class _Sampled(Entry, gc=False):
    """A simulated block; `pages` has a bit for each one that is cached."""

    block_bytes: int = 0
    pages: int = _ALL_PAGES


class _ShortHistory(History):
    """A history in proportion to the sample."""

    def __init__(self, count_max: int) -> None:
        super().__init__()
        self._count_max = count_max

    def put(self, block_id: BlockId, record: Record, count_max: int) -> None:
        super().put(block_id, record, min(count_max, self._count_max))


class _Simulation(SimulatedCache):
    """One size of the cache. Spaces are those in the sample, so a block takes that of all which it stands for."""

    def __init__(self, capacity_bytes: int, unit_count: int, *, is_lru: bool) -> None:
        super().__init__(capacity_bytes, is_lru=is_lru)
        self._policy.history = _ShortHistory(RECORDS_PER_UNIT * unit_count)
        self._capacity_bytes = capacity_bytes
        self.entries_max = ENTRIES_PER_UNIT_MAX * unit_count
        # Whether a block was admitted for its current use, if that may have further requests.
        self._decisions: BoundedMap[BlockId, Role | None] = BoundedMap(DECISIONS_MAX)

    def __len__(self) -> int:
        return len(self._entries)

    def __contains__(self, block_id: BlockId) -> bool:
        return block_id in self._entries

    def missing(self, block_id: BlockId, pages: int, is_new_use: bool) -> int:
        """Return those of the pages that are not cached. If there are none, count the hit.

        The policy only gets hits that can change its decisions, so that a cached read costs little. Further hits of one
        use cannot. Nor can those of a block that is known to be read again, while eviction is far off.
        """
        entry = self._entries.get(block_id)
        if type(entry) is not _Sampled:
            return pages
        if missing := pages & ~entry.pages:
            return missing
        if is_new_use and (not entry.earlier_use or self._order.sum_bytes > ROOMY_SHARE * self._policy.capacity_bytes):
            self._policy.note_hit(self._order, entry)
        return 0

    def fetch(
        self, block_id: BlockId, block_bytes: int, pages: int, space: int, block_space: int, is_new_use: bool
    ) -> None:
        """Count a request that has missed `pages`, which need `space`."""
        policy, entry = self._policy, self._entries.get(block_id)
        if isinstance(entry, _Sampled):
            (policy.note_hit if is_new_use else policy.refresh)(self._order, entry)
            if self._make_room(space) and block_id in self._entries:
                entry.pages |= pages
                policy.resize(self._order, entry, entry.length_bytes + space)
            return
        if is_new_use or block_id not in self._decisions:
            role = policy.admit(policy.note_miss(block_id, space), space, block_space)
            self._decisions.pop(block_id, None)
            if space < block_space:
                self._decisions[block_id] = role
        else:
            role = self._decisions[block_id]
            policy.note_further_miss(block_id, space, block_space)
        if role is not None and self._make_room(space):
            self._insert(_Sampled(block_id, space, role=role, block_bytes=block_bytes, pages=pages))

    def store(self, block_id: BlockId, block_bytes: int, space: int, *, is_written: bool) -> None:
        """Cache a whole block without asking for its admission."""
        self.remove(block_id)
        if self._make_room(space):
            role = self._policy.admit_written(space) if is_written else Role.KEPT
            self._insert(_Sampled(block_id, space, role=role, block_bytes=block_bytes))

    def remove(self, block_id: BlockId) -> None:
        if (entry := self._entries.get(block_id)) is not None:
            self._policy.remove(self._order, entry)
            del self._entries[block_id]

    def withhold(self, pinned_bytes: int) -> None:
        self._policy.capacity_bytes = max(0, self._capacity_bytes - pinned_bytes)
        self._make_room(0)

    def resample(self, is_sampled: Callable[[BlockId, int], bool], growth: float) -> None:
        """Drop the blocks that have left the sample; the others take `growth` times their space."""
        for entry in list(self._entries.values()):
            assert isinstance(entry, _Sampled)
            if is_sampled(entry.block_id, entry.block_bytes):
                self._policy.resize(self._order, entry, max(1, int(entry.length_bytes * growth)))
            else:
                self.remove(entry.block_id)
        self._make_room(0)


class MissCurve:
    """The simulated caches of one worker; its `BlockStore` feeds them."""

    def __init__(self, capacity_bytes: int, factors: Sequence[float], page_bytes: int, *, is_lru: bool = False) -> None:
        """factors  the sizes to simulate, as multiples of the capacity, the largest last"""
        self._unit_bytes = max(1, capacity_bytes // UNITS)
        self._page_bytes = page_bytes
        self._caches = [_Simulation(int(capacity_bytes * each), int(UNITS * each), is_lru=is_lru) for each in factors]
        self._halvings = 0  # of the sample
        self._read_bytes = 0
        self._missed_bytes = [0.0] * len(factors)

    @property
    def entry_count(self) -> int:
        return sum(map(len, self._caches))

    def note_request(
        self,
        cached: Entry | None,
        block_id: BlockId,
        block_bytes: int,
        begin: int,
        end: int,
        is_new_use: bool,
        may_cache: bool,
    ) -> None:
        """Count a request to the real cache. Pinned blocks and spare replicas are hits at any size."""
        if cached is None or (cached.is_evictable and cached.role is not Role.REPLICA):
            self.note_read(block_id, block_bytes, begin, end, is_new_use, may_cache)
        else:
            self._read_bytes += end - begin

    def sums(self) -> list[float]:
        """Return the bytes read since the last `take`, then those that missed at each size."""
        return [self._read_bytes, *self._missed_bytes]

    def take_back(self, counted: Sequence[float], sent_bytes: int) -> None:
        """Reduce a request whose reader has left early to the bytes that were sent.

        counted  by how much the request has raised `sums`
        """
        if sent_bytes < counted[0]:
            self._read_bytes -= int(counted[0]) - sent_bytes
            for position, missed_bytes in enumerate(counted[1:]):
                self._missed_bytes[position] -= missed_bytes * (1 - sent_bytes / counted[0])

    def note_read(
        self, block_id: BlockId, block_bytes: int, begin: int, end: int, is_new_use: bool, may_cache: bool = True
    ) -> None:
        """Count a request for the bytes from `begin` to `end` of a block."""
        self._read_bytes += end - begin
        if not self._is_sampled(block_id, block_bytes):
            return
        page_bytes = max(self._page_bytes, block_bytes // PAGES_MAX)
        page_count, first = -(-block_bytes // page_bytes), begin // page_bytes
        read_count = -(-end // page_bytes) - first
        pages = (1 << read_count) - 1 << first
        for position, cache in enumerate(self._caches):
            if missing := cache.missing(block_id, pages, is_new_use):
                missed_count, block_space = missing.bit_count(), self._space(block_bytes)
                self._missed_bytes[position] += (end - begin) * missed_count / read_count * block_space / block_bytes
                if may_cache:
                    space = max(1, block_space * missed_count // page_count)
                    cache.fetch(block_id, block_bytes, missing, space, block_space, is_new_use)
                    if cache is self._caches[-1]:
                        self._limit_sample()

    def note_unseen(self, cached: CommittedBlock | None, read_bytes: int) -> None:
        """Count further bytes that were read from a block without a request to the store, so without a further use."""
        if cached is None or read_bytes <= 0:
            return
        self._read_bytes += read_bytes
        block_id, block_bytes = cached.block_id, cached.length_bytes
        if cached.is_evictable and cached.role is not Role.REPLICA and self._is_sampled(block_id, block_bytes):
            for position, cache in enumerate(self._caches):
                if block_id not in cache:
                    self._missed_bytes[position] += read_bytes * self._space(block_bytes) / block_bytes

    def note_placed(self, block: CommittedBlock, *, is_missed: bool = False) -> None:
        """Count a block that has entered the real cache, or whose pin has changed.

        is_missed  it came for a reader, so each size has made its own decision
        """
        block_bytes = (block.held_bytes or block.block_bytes) if type(block) is PartialBlock else block.length_bytes
        if not block.is_evictable:
            self.note_removed(block.block_id)
        elif not is_missed and block.role is not Role.REPLICA:
            self.note_stored(block.block_id, block_bytes, is_written=block.role is Role.TRIAL)

    def note_found(self, blocks: Sequence[CommittedBlock]) -> None:
        """Count the blocks with which a worker starts. Most first blocks of files are ruled out without a call."""
        spread_max = (max((block.length_bytes for block in blocks), default=0) << 64) // self._unit_bytes
        for block in blocks:
            if block.block_id & SEQUENCE_MAX or (block.block_id >> SEQUENCE_BITS) * _FILE_STEP & _MASK <= spread_max:
                self.note_placed(block)

    def note_stored(self, block_id: BlockId, block_bytes: int, *, is_written: bool) -> None:
        """Cache a block at every size: after a write, a load or a restart."""
        if self._is_sampled(block_id, block_bytes):
            for cache in self._caches:
                cache.store(block_id, block_bytes, self._space(block_bytes), is_written=is_written)
            self._limit_sample()

    def note_removed(self, block_id: BlockId) -> None:
        """Forget a block that was deleted, freed or pinned."""
        for cache in self._caches:
            cache.remove(block_id)

    def take(self, pinned_bytes: int = 0) -> list[float]:
        """Return the bytes read since the last call, then those that missed at each size; [] if there are none.

        pinned_bytes  from now on, so much of each size is taken by blocks that cannot be evicted
        """
        for cache in self._caches:
            cache.withhold(pinned_bytes)
        if self._read_bytes <= 0:  # what was taken back is set off against later reads
            return []
        taken = self.sums()
        self._read_bytes, self._missed_bytes = 0, [0.0] * len(self._caches)
        return taken

    def _limit_sample(self) -> None:
        """Halve the sample if the largest cache has too many blocks, or double it if there is ample room."""
        largest = self._caches[-1]
        count = len(largest)
        if count > largest.entries_max or (self._halvings and count < largest.entries_max // 8):
            step = 1 if count > largest.entries_max else -1
            self._halvings += step
            for cache in self._caches:
                cache.resample(self._is_sampled, 2.0**step)

    def _space(self, block_bytes: int) -> int:
        return max(block_bytes, self._unit_bytes) << self._halvings

    def _is_sampled(self, block_id: int, block_bytes: int) -> bool:
        if not self._caches:
            return False
        spread = ((block_id >> SEQUENCE_BITS) * _FILE_STEP + (block_id & SEQUENCE_MAX) * _BLOCK_STEP) & _MASK
        return spread * self._space(block_bytes) >> 64 < block_bytes
