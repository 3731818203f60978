"""Admission and eviction: which missed blocks enter the cache, and which blocks leave it. No I/O, clock or randomness.

    miss ──has earned a place, or there is room──> KEPT <──hit that earns a place── TRIAL
      ├───is new, and the trial share has room───────────────────────────────────────^
      └───otherwise it is served without being cached

LRU is best when recent data is read again soon, and worst when more data than the cache holds is read in rounds: it
evicts each block just before its next use. This policy computes for every use whether LRU would have had a hit
(`recency`), also for blocks that are not cached (`history`), and moves between LRU and keeping what is there.

A *loss* is a miss that LRU would have hit; a *gain* is a hit that LRU would have missed. Two numbers follow them:

The *lead* is recent gains minus recent losses. A block earns a place if it was used twice since the oldest cached block
was last used. But in shuffled epochs that happens all the time, although the oldest block is about to be read. So while
the policy leads, it takes three uses.

The *trial share* is the part of the cache for new blocks. Losses raise it, up to the whole cache, which is LRU. It
falls when blocks that outlived a stream of new ones are hit, and slowly by itself. A scan cannot evict more than that.

Some loads mislead both numbers. So there is a *debt*: all losses minus all gains, less a small share of all uses. While
it is too high, the policy acts as LRU. That bounds how far any load stays below LRU in the long run.

The policy knows ids and sizes only. `BlockStore` uses it for a worker's blocks, and `SimulatedCache` without any.
Times are counts of uses. docs/internals/cache-policy.md compares the policy with others; after any change of a rule or
a constant, run `python -m bench policies`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from enum import Enum, auto
from heapq import merge
from operator import attrgetter

from pyalluxio.ids import BlockId
from pyalluxio.worker.store.history import History, Record
from pyalluxio.worker.store.recency import Recency
from pyalluxio.worker.store.use_order import Entry, Role, UseOrder

TRIAL_SHARE_MIN = 0.01
# By how many bytes the trial share changes for each byte of a loss, of a gain, and of any other use.
LOSS_STEP, GAIN_STEP, IDLE_STEP = 2.0, -1.0, -0.02
# A loss raises the trial share to at most this many times what would have avoided it, or by so many blocks
# beyond that, since distances are only accurate to about one block. In a tiny cache, the last number limits those.
TRIAL_MARGIN, TRIAL_MARGIN_BLOCKS, TRIAL_MARGIN_SHARE_MAX = 1.25, 2, 0.125
# The lead is at most this share of the cache, or this many blocks in a small one, so that it follows a change quickly.
LEAD_SHARE_MAX, LEAD_BLOCKS_MAX = 0.08, 8
# A miss that keeping might have avoided counts as this much of a gain. Without it, LRU could never be left again.
MISSED_GAIN = 0.3
# The debt is too high above this share of the cache, and does not fall below minus the second one.
DEBT_SHARE_MAX, CREDIT_SHARE_MAX = 0.5, 1.0
# Each use pays off this share of its bytes.
DEBT_STEP = 0.03
# Reuse distances, in multiples of the cache. A second use within CORRELATED earns no place. A loss within SOON is cheap
# to avoid, so it raises the trial share even while leading. A block beyond FORGOTTEN counts as new, and a cached block
# beyond EXPIRED gives way to any other.
CORRELATED, SOON, FORGOTTEN, EXPIRED = 0.03, 0.1, 3, 32
# A block also counts as new if it has been idle this many times as long as between its last two uses.
PAUSE_RATIO = 3
# How many blocks the history remembers: so many for each cached one, but at least the minimum.
HISTORY_PER_BLOCK, HISTORY_MIN = 2, 100_000

_UNKNOWN = Record(0, 0, 0)


class Claim(Enum):
    """What the past of a missed block entitles it to."""

    EARNED = auto()  # it may evict kept blocks
    RETURNED = auto()  # it may use the trial share, and room that kept blocks have left
    NEW = auto()  # it may use the trial share
    WAITING = auto()  # it is no better than the kept blocks, so it may only use room that they have left


class Policy:
    """The decisions for one cache, which has a `UseOrder` for each directory."""

    def __init__(self, orders: list[UseOrder], capacity_bytes: int, *, is_lru: bool = False) -> None:
        self.is_lru = is_lru
        # The cache keeps these two up to date: its size without pinned blocks, and the space promised to new ones.
        self.capacity_bytes = capacity_bytes
        self.reserved_bytes = 0
        self.clock = 0
        self.trial_share = TRIAL_SHARE_MIN
        self.lead_bytes = float(capacity_bytes)
        self.debt_bytes = 0.0
        self.last_gain = 0
        self.last_new = 0  # when a new block was last read or written
        self.memory_share = 1.0  # of the usual room for the history and for passes, if a cache has many policies
        self.history = History()
        self.recency = Recency()
        self._orders = orders
        self._count = 0
        self._last_use_by_rules = 0  # the policy has acted as LRU since then, if it does now

    # --- uses -------------------------------------------------------------------------------------------------------

    def note_hit(self, order: UseOrder, entry: Entry) -> None:
        """Count a use of a cached block."""
        role, last_use = entry.role, entry.last_use
        if entry.is_evictable and role is not Role.REPLICA and not self.is_lru:
            self._learn_from_hit(entry)
            if role is Role.TRIAL and self._has_earned(last_use, entry.earlier_use, self._oldest_use()):
                role = Role.KEPT
        entry.earlier_use = last_use
        self._renew(order, entry, role)

    def note_miss(self, block_id: BlockId, length_bytes: int) -> Claim:
        """Count a use of a block that is not cached."""
        if self.is_lru:
            return Claim.EARNED
        last_use, earlier_use, known_bytes = self._recall(block_id)
        oldest_use, is_new, step = self._oldest_use(), not last_use, IDLE_STEP
        weight_bytes, share_max = max(length_bytes, known_bytes), 1.0
        self._change_debt(-DEBT_STEP * weight_bytes)
        if last_use:
            # The block has just left the spans, in the middle of one.
            distance = max(weight_bytes, self.recency.distance(last_use, self.clock) + weight_bytes / 2, 1)
            distance /= max(1, self.capacity_bytes)
            if distance <= 1:
                self._change_lead(-weight_bytes)
                # Readers that miss together are no loss. Nor is a miss after a use as LRU: distances are estimates.
                if distance >= SOON and (last_use <= self._last_use_by_rules or not self._acts_as_lru()):
                    self._change_debt(weight_bytes)
                if self.last_new >= last_use and (distance < SOON or not self._leads_since(last_use)):
                    margin = TRIAL_MARGIN_BLOCKS * weight_bytes / max(1, self.capacity_bytes)
                    enough = max(TRIAL_MARGIN * distance, distance + min(margin, TRIAL_MARGIN_SHARE_MAX))
                    step, share_max = LOSS_STEP, min(1.0, max(self.trial_share, enough))
            else:
                has_paused = earlier_use > 0 and self.clock - last_use > PAUSE_RATIO * (last_use - earlier_use)
                is_new = has_paused or distance > FORGOTTEN
                if last_use < oldest_use and not is_new:
                    self.last_gain = self.clock
                    self._change_lead(MISSED_GAIN * weight_bytes / distance)
        self._change_trial_share(step * weight_bytes, share_max)
        if self._acts_as_lru() or self._has_earned(last_use, earlier_use, oldest_use) or self._has_expired(oldest_use):
            claim = Claim.EARNED
        elif is_new:
            claim = Claim.RETURNED if last_use else Claim.NEW
            self.last_new = self.clock + 1
        else:
            claim = Claim.WAITING if self._leads_since(last_use) else Claim.RETURNED
        self._remember(block_id, last_use, length_bytes)
        return claim

    def note_further_miss(self, block_id: BlockId, more_bytes: int, block_bytes: int) -> None:
        """Count further bytes that the same use of a block has missed."""
        if not self.is_lru:
            last_use, earlier_use, length_bytes = self._recall(block_id)
            if not earlier_use or last_use == self.last_new:
                self.last_new = self.clock + 1
            self._remember(block_id, earlier_use, min(block_bytes, length_bytes + more_bytes))

    def refresh(self, order: UseOrder, entry: Entry) -> None:
        """Count a cached block as just used, but not as used again."""
        if entry.last_use != self.clock:
            self._renew(order, entry, entry.role)

    # --- decisions --------------------------------------------------------------------------------------------------

    def admit(self, claim: Claim, length_bytes: int, block_bytes: int, locked_bytes: int = 0) -> Role | None:
        """Return the role in which `length_bytes` of a missed block are cached; None if they are not.

        block_bytes   how large the block may become
        locked_bytes  of replicas and trial blocks that cannot be evicted now
        """
        if claim is Claim.EARNED or self.is_lru:
            return Role.KEPT
        free_bytes = self._free_bytes()
        if self._has_kept_room(block_bytes) and (claim is not Claim.NEW or block_bytes <= free_bytes):
            return Role.KEPT
        trial_bytes, spare_bytes = self._role_bytes(Role.TRIAL), free_bytes + self._role_bytes(Role.REPLICA)
        if length_bytes <= max(free_bytes, spare_bytes - locked_bytes):
            return Role.TRIAL
        if claim is Claim.WAITING:
            return None
        fits_share = trial_bytes + self.reserved_bytes + block_bytes <= self.trial_share * self.capacity_bytes
        return Role.TRIAL if fits_share or block_bytes <= spare_bytes + trial_bytes - locked_bytes else None

    def admit_written(self, length_bytes: int) -> Role:
        """Return the role of a block that a client has written.

        It replaces blocks that were never read again, unless such old blocks have been paying off.
        """
        self.last_new = self.clock + 1
        oldest = self._oldest()
        is_oldest_unused = oldest is not None and not oldest.earlier_use and self.last_gain < oldest.last_use
        is_kept = self._acts_as_lru() or is_oldest_unused or self._has_kept_room(length_bytes)
        return Role.KEPT if is_kept else Role.TRIAL

    def victims(self, order: UseOrder, length_bytes: int) -> Iterator[tuple[int, Entry]]:
        """Yield the entries of a directory in the order in which they make room for `length_bytes`.

        Each comes after its rank: of several directories, the one with the lowest rank should evict.
        """
        for entry in order.of_role(Role.REPLICA):
            yield entry.last_use - 2 * self.clock - 2, entry
        trial = order.of_role(Role.TRIAL)
        surplus_bytes = self._role_bytes(Role.TRIAL) + self.reserved_bytes + length_bytes
        surplus_bytes -= int(self.trial_share * self.capacity_bytes)
        while surplus_bytes > 0 and not self._acts_as_lru() and (first := next(trial, None)) is not None:
            surplus_bytes -= first.length_bytes
            yield first.last_use - self.clock - 1, first
        for entry in merge(trial, order.of_role(Role.KEPT), key=attrgetter("last_use")):
            yield entry.last_use, entry

    # --- blocks that come and go ------------------------------------------------------------------------------------

    def insert(self, entry: Entry) -> None:
        """Move the past of a new block from the history into its entry; `add` follows unless it is pinned."""
        entry.earlier_use = self._recall(entry.block_id).earlier_use
        self.clock = entry.last_use = self.clock + 1

    def add(self, order: UseOrder, entry: Entry) -> None:
        """Make a block evictable, as the most recently used one."""
        self.clock = entry.last_use = self.clock + 1
        self.recency.add(self.clock, entry.length_bytes, self.capacity_bytes)
        order.append(entry)
        self._count += 1

    def add_saved(self, order: UseOrder, entries: Sequence[Entry]) -> None:
        """Make blocks of one role evictable, in the order of their saved uses, which `recency` has counted."""
        order.extend(entries)
        self.clock = max(self.clock, entries[-1].last_use)
        self._count += len(entries)

    def remove(self, order: UseOrder, entry: Entry) -> None:
        """Stop considering a block, because it is deleted, moved or pinned."""
        if entry.is_evictable:
            self.recency.change(entry.last_use, -entry.length_bytes)
            order.remove(entry)
            self._count -= 1

    def evict(self, order: UseOrder, entry: Entry) -> None:
        """Remove one of the `victims`, and remember its uses."""
        if self.is_lru or entry.role is Role.REPLICA:
            self.remove(order, entry)
            return
        order.remove(entry)
        self._count -= 1
        self._put(entry.block_id, Record(entry.last_use, entry.earlier_use, entry.length_bytes))

    def resize(self, order: UseOrder, entry: Entry, length_bytes: int) -> None:
        if entry.is_evictable:
            self.recency.change(entry.last_use, length_bytes - entry.length_bytes)
        order.resize(entry, length_bytes)

    # --- learning ---------------------------------------------------------------------------------------------------

    def _learn_from_hit(self, entry: Entry) -> None:
        step = IDLE_STEP
        self._change_debt(-DEBT_STEP * entry.length_bytes)
        if self.recency.distance(entry.last_use, self.clock) > self.capacity_bytes:
            self.last_gain = self.clock
            self._change_lead(entry.length_bytes)
            self._change_debt(-entry.length_bytes)
            if entry.earlier_use and self.last_new > entry.last_use:
                step = GAIN_STEP
        self._change_trial_share(step * entry.length_bytes)

    def _change_lead(self, more_bytes: float) -> None:
        limit_bytes = max(LEAD_SHARE_MAX, LEAD_BLOCKS_MAX / max(1, self._count)) * self.capacity_bytes
        self.lead_bytes = max(-limit_bytes / 2, min(limit_bytes, self.lead_bytes) + more_bytes)

    def _change_trial_share(self, more_bytes: float, share_max: float = 1.0) -> None:
        share = self.trial_share + more_bytes / max(1, self.capacity_bytes)
        self.trial_share = TRIAL_SHARE_MIN if share < TRIAL_SHARE_MIN else min(share_max, share)

    def _change_debt(self, more_bytes: float) -> None:
        if not self._acts_as_lru():
            self._last_use_by_rules = self.clock + 1
        self.debt_bytes = max(-CREDIT_SHARE_MAX * self.capacity_bytes, self.debt_bytes + more_bytes)

    def _acts_as_lru(self) -> bool:
        return self.is_lru or self.debt_bytes > DEBT_SHARE_MAX * self.capacity_bytes

    def _leads_since(self, last_use: int) -> bool:
        """Return whether keeping old blocks is better than LRU, and has paid off since `last_use`."""
        return self.lead_bytes > 0 and self.last_gain >= last_use

    def _has_earned(self, last_use: int, earlier_use: int, oldest_use: int) -> bool:
        if earlier_use > oldest_use:
            return True
        if last_use <= oldest_use or self._leads_since(last_use):
            return False
        # A scan may read each block twice in a row, for example to compute a checksum first.
        return self.recency.distance(last_use, self.clock) >= CORRELATED * self.capacity_bytes

    def _has_expired(self, last_use: int) -> bool:
        return last_use > 0 and self.recency.distance(last_use, self.clock) > EXPIRED * self.capacity_bytes

    # --- parts ------------------------------------------------------------------------------------------------------

    def _oldest(self) -> Entry | None:
        oldest = None
        for order in self._orders:
            for first in (order.oldest(Role.KEPT), order.oldest(Role.TRIAL)):
                if first is not None and (oldest is None or first.last_use < oldest.last_use):
                    oldest = first
        return oldest

    def _oldest_use(self) -> int:
        oldest = self._oldest()
        return 0 if oldest is None else oldest.last_use

    def _role_bytes(self, role: Role) -> int:
        sum_bytes = 0
        for order in self._orders:
            sum_bytes += order.role_bytes[role]
        return sum_bytes

    def _free_bytes(self) -> int:
        return self.capacity_bytes - self.reserved_bytes - sum(order.sum_bytes for order in self._orders)

    def _has_kept_room(self, length_bytes: int) -> bool:
        taken_bytes = self._role_bytes(Role.KEPT) + self.reserved_bytes
        return taken_bytes + length_bytes <= (1 - self.trial_share) * self.capacity_bytes

    def _renew(self, order: UseOrder, entry: Entry, role: Role) -> None:
        self.clock += 1
        if entry.is_evictable:
            self.recency.change(entry.last_use, -entry.length_bytes)
            self.recency.add(self.clock, entry.length_bytes, self.capacity_bytes)
        entry.last_use = self.clock
        order.requeue(entry, role)

    def _recall(self, block_id: BlockId) -> Record:
        """Remove a block from the history, and return its record."""
        record = self.history.take(block_id)
        if record is None:
            return _UNKNOWN
        self.recency.change(record.last_use, -record.length_bytes)
        return record

    def _remember(self, block_id: BlockId, earlier_use: int, length_bytes: int) -> None:
        """Record a use of a block that is not cached."""
        self.clock += 1
        self.recency.add(self.clock, length_bytes, self.capacity_bytes)
        self._put(block_id, Record(self.clock, earlier_use, length_bytes))

    def _put(self, block_id: BlockId, record: Record) -> None:
        self.history.put(block_id, record, max(int(HISTORY_MIN * self.memory_share), HISTORY_PER_BLOCK * self._count))


class SimulatedCache:
    """A cache without data, which makes the decisions of a worker with that capacity."""

    def __init__(self, capacity_bytes: int, *, is_lru: bool = False) -> None:
        self._entries: dict[BlockId, Entry] = {}
        self._order = UseOrder(self._entries)
        self._policy = Policy([self._order], capacity_bytes, is_lru=is_lru)

    def use(self, block_id: BlockId, length_bytes: int) -> bool:
        """Count one use of a block; return whether it was a hit."""
        policy = self._policy
        if (entry := self._entries.get(block_id)) is not None:
            policy.note_hit(self._order, entry)
            return True
        role = policy.admit(policy.note_miss(block_id, length_bytes), length_bytes, length_bytes)
        if role is not None and self._make_room(length_bytes):
            self._insert(Entry(block_id, length_bytes, role=role))
        return False

    def write(self, block_id: BlockId, length_bytes: int) -> None:
        """Cache a new block that a client writes."""
        if self._make_room(length_bytes):
            self._insert(Entry(block_id, length_bytes, role=self._policy.admit_written(length_bytes)))

    def _make_room(self, length_bytes: int) -> bool:
        policy, order = self._policy, self._order
        if length_bytes > policy.capacity_bytes:
            return False
        while order.sum_bytes + length_bytes > policy.capacity_bytes:
            _, victim = next(policy.victims(order, length_bytes))
            policy.evict(order, victim)
            del self._entries[victim.block_id]
        return True

    def _insert(self, entry: Entry) -> None:
        self._entries[entry.block_id] = entry
        self._policy.insert(entry)
        self._policy.add(self._order, entry)
