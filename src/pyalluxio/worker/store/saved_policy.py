"""Reads the file `.history`, in which versions 0.3 and 0.4 kept what the policy has learned; see `saved_store`.

    MAGIC, then sections of (kind, length, content), then a CRC-32 of all that

A section holds the records (`history`) of some cached blocks of one role, one bucket of the history, or the policy's
numbers. It belongs to the account that was selected last, at first to that of unknown users, whose numbers end the
file. So the charges of blocks survive, too. Saving takes many small steps while the cache is in use, so the parts may
disagree a little. That only costs hits: which blocks exist is decided by their files alone.
"""

from __future__ import annotations

import struct
import zlib
from bisect import bisect_right
from collections.abc import Iterator
from itertools import pairwise

import msgspec

from pyalluxio.errors import DataLoss
from pyalluxio.worker.store.accounts import Account
from pyalluxio.worker.store.block_store import BlockStore
from pyalluxio.worker.store.history import RECORD, History, unpacked
from pyalluxio.worker.store.policy import Policy
from pyalluxio.worker.store.recency import SPANS_MAX
from pyalluxio.worker.store.shares import ACCOUNTS_MAX
from pyalluxio.worker.store.use_order import Role

MAGIC = b"pyalluxio history 1\n"
_SECTION = struct.Struct("<BI")
_POSITION = struct.Struct("<I")  # of an account among those that were named before
_CRC = struct.Struct("<I")
_BUCKET, _NUMBERS, _ACCOUNT, _SELECT = 100, 101, 102, 103  # the other kinds are roles


class Numbers(msgspec.Struct):
    """What a policy has learned, apart from the uses of single blocks."""

    clock: int
    trial_share: float
    lead_bytes: float
    last_gain: int
    last_new: int
    span_starts: list[int]
    span_bytes: list[int]

    def __post_init__(self) -> None:
        times = [*self.span_starts, self.clock + 1, 1 << 62]
        if times[0] != 0 or any(one >= other for one, other in pairwise(times)):
            raise ValueError("its times are out of order")
        if len(self.span_starts) != len(self.span_bytes) or not 0 < len(self.span_bytes) <= SPANS_MAX:
            raise ValueError("its spans are incomplete")
        if not 0 <= self.trial_share <= 1 or not all(0 <= size < 1 << 62 for size in self.span_bytes):
            raise ValueError("its sizes are out of range")

    @classmethod
    def of(cls, policy: Policy) -> Numbers:
        spans = policy.recency.starts, policy.recency.span_bytes
        return cls(policy.clock, policy.trial_share, policy.lead_bytes, policy.last_gain, policy.last_new, *spans)

    def apply_to(self, policy: Policy) -> None:
        policy.clock = max(policy.clock, self.clock)
        policy.trial_share, policy.lead_bytes = self.trial_share, self.lead_bytes
        policy.last_gain, policy.last_new = self.last_gain, self.last_new
        policy.recency.starts, policy.recency.span_bytes = self.span_starts, self.span_bytes


class _Saved(msgspec.Struct):
    """The sections of one account."""

    user: str | None = None
    folder: str = ""
    numbers: Numbers | None = None
    buckets: list[bytearray] = []
    cached: list[tuple[Role, memoryview]] = []


def restore(store: BlockStore, data: bytes) -> None:
    """Give a store that has just adopted its blocks the content of the file. Blocks it lacks count as the newest.

    Raises:   DataLoss: the data is damaged or of another format; the store is unchanged.
    """
    found = [(store.shares.account(each.user, each.folder), each) for each in _parsed(data)]
    for account, each in found[1:]:
        for _, content in each.cached:
            for block_id, *_ in RECORD.iter_unpack(content):
                if (block := store.committed(block_id) or store.partial(block_id)) is not None:
                    store.charge(block, account)
    for account, each in found:
        if each.numbers is not None:
            _restore_policy(store, account, each, each.numbers)


def _restore_policy(store: BlockStore, account: Account, sections: _Saved, numbers: Numbers) -> None:
    policy = account.policy
    numbers.apply_to(policy)
    policy.history = History(sections.buckets)
    policy.capacity_bytes = policy.capacity_bytes or store.policy.capacity_bytes
    for order in account.orders.values():
        for entry in order:
            entry.last_use = 0
    for role, record in _by_last_use(sections.cached, numbers.span_starts):
        block_id = RECORD.unpack(record)[0]
        policy.history.take(block_id)
        block = store.committed(block_id) or store.partial(block_id)
        if block is not None and block.account == account.number:
            last_use, block.earlier_use, _ = unpacked(record, 0)
            block.last_use = min(last_use, policy.clock)
            account.orders[block.location].requeue(block, role)
    for order in account.orders.values():
        while (oldest := order.oldest(Role.KEPT)) is not None and not oldest.last_use:
            policy.history.take(oldest.block_id)
            policy.clock = oldest.last_use = policy.clock + 1
            policy.recency.add(policy.clock, oldest.length_bytes, policy.capacity_bytes)
            order.requeue(oldest, Role.KEPT)


def _parsed(data: bytes) -> list[_Saved]:
    body = memoryview(data)[: -_CRC.size]
    if not data.startswith(MAGIC) or _CRC.pack(zlib.crc32(body)) != data[-_CRC.size :]:
        raise DataLoss("its format is unknown, or its checksum is wrong")
    accounts = [selected := _Saved()]
    offset = len(MAGIC)
    try:
        while accounts[0].numbers is None:
            kind, length = _SECTION.unpack_from(body, offset)
            content = body[offset + _SECTION.size : offset + _SECTION.size + length]
            offset += _SECTION.size + length
            if kind == _NUMBERS:
                selected.numbers = msgspec.json.decode(content, type=Numbers)
            elif kind == _ACCOUNT and len(accounts) < 4 * ACCOUNTS_MAX:
                accounts.append(selected := _Saved(*msgspec.json.decode(content, type=tuple[str | None, str])))
            elif kind == _SELECT:
                selected = accounts[_POSITION.unpack(content)[0]]
            elif len(content) % RECORD.size:
                raise ValueError("a record is incomplete")
            elif kind == _BUCKET:
                selected.buckets.append(bytearray(content))
            else:
                selected.cached.append((Role(kind), content))
    except (struct.error, ValueError, IndexError, msgspec.DecodeError) as error:
        raise DataLoss(str(error)) from error
    return accounts


def _by_last_use(cached: list[tuple[Role, memoryview]], starts: list[int]) -> Iterator[tuple[Role, bytes]]:
    """Yield the records, the oldest first. They are sorted span by span, which needs little memory and no long step."""
    spans = [bytearray() for _ in starts]
    for role, content in cached:
        for offset in range(0, len(content), RECORD.size):
            span = spans[bisect_right(starts, max(0, RECORD.unpack_from(content, offset)[1])) - 1]
            span += content[offset : offset + RECORD.size]
            span.append(role)
    roles, size = list(Role), RECORD.size + 1
    for span in spans:
        for offset in sorted(range(0, len(span), size), key=lambda offset: RECORD.unpack_from(span, offset)[1]):
            yield roles[span[offset + RECORD.size]], bytes(span[offset : offset + RECORD.size])
        span.clear()
