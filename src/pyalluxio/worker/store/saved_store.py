"""A store as bytes: its blocks, pins and charges, and what its policies have learned. Pure.

A worker may have millions of blocks, and each call of a Python function for one of them adds a second to its start. So
blocks are saved in columns, and `load` builds a store from whole lists.

The bytes are frames of msgpack, each after its length. Saving takes many small steps. If the store changes between
them, the frames disagree a little with each other, and with the files of the blocks; `disk/startup.py` corrects that.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator
from itertools import islice, pairwise
from typing import Final, Literal

from msgspec import DecodeError, Struct, msgpack

from pyalluxio.errors import DataLoss
from pyalluxio.ids import BlockId, InodeId
from pyalluxio.worker.store.block_store import BlockStore
from pyalluxio.worker.store.block_table import CommittedBlock, Location, PartialBlock
from pyalluxio.worker.store.history import History
from pyalluxio.worker.store.policy import Policy
from pyalluxio.worker.store.recency import SPANS_MAX
from pyalluxio.worker.store.use_order import Role

BUCKETS_PER_FRAME: Final = 128
IDS_PER_FRAME: Final = 10_000
_LENGTH_BYTES: Final = 4

_Payer = tuple[str | None, str]  # the user and the folder of an account


class Numbers(Struct):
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


class _Head(Struct, tag="head"):
    format: Literal[1]
    cluster_id: str


class _Ids(Struct, tag="ids"):
    kind: Literal["master pins", "creation pins", "unchecked"]
    ids: list[int]


class _Blocks(Struct, tag="blocks"):
    """Some blocks of one part of the table. Only partial ones have `block_bytes`."""

    directory: tuple[int, int]  # the first fields of its `Location`
    payer: _Payer
    role: Role
    ids: list[BlockId]
    lengths: list[int]
    last_uses: list[int]
    earlier_uses: list[int]
    block_bytes: list[int]


class _Buckets(Struct, tag="buckets"):
    buckets: list[bytearray]  # of the history of the next `_Policy`


class _Policy(Struct, tag="policy"):
    payer: _Payer
    numbers: Numbers


_Frame = _Head | _Ids | _Blocks | _Buckets | _Policy
_decode = msgpack.Decoder(_Frame).decode


def saved(store: BlockStore, cluster_id: str = "", unchecked: Iterable[BlockId] = ()) -> Iterator[bytes]:
    """Yield the bytes in small pieces; the store may change between two of them.

    unchecked  the blocks whose lengths no master has confirmed yet
    """
    for frame in _frames(store, cluster_id, iter(unchecked)):
        data = msgpack.encode(frame)
        yield len(data).to_bytes(_LENGTH_BYTES) + data


def _frames(store: BlockStore, cluster_id: str, unchecked: Iterator[BlockId]) -> Iterator[_Frame]:
    yield _Head(1, cluster_id)
    while ids := list[int](islice(unchecked, IDS_PER_FRAME)):
        yield _Ids("unchecked", ids)
    for part in store.parts(with_partial=True):
        yield from _columns(store, part)
    for kind, group_after in (("master", store.master_pins.group_after), ("creation", store.creation_pins_after)):
        key, file_ids = group_after(-1)
        while file_ids:
            yield _Ids("master pins" if kind == "master" else "creation pins", list(file_ids))
            key, file_ids = group_after(key)
    for account in list(store.shares.accounts.values()):
        buckets = list(account.policy.history.buckets)  # a split replaces a bucket, so these keep their layout
        for start in range(0, len(buckets), BUCKETS_PER_FRAME):
            yield _Buckets(buckets[start : start + BUCKETS_PER_FRAME])
        yield _Policy((account.user, account.folder), Numbers.of(account.policy))


def _columns(store: BlockStore, part: list[CommittedBlock]) -> list[_Blocks]:
    groups: defaultdict[tuple[Location, int, Role, type], list[CommittedBlock]] = defaultdict(list)
    for block in part:
        groups[block.location, block.account, block.role, type(block)].append(block)
    accounts = store.shares.accounts
    return [
        _Blocks(
            location[:2],
            (accounts[account].user, accounts[account].folder),
            role,
            [block.block_id for block in blocks],
            [block.length_bytes for block in blocks],
            [block.last_use for block in blocks],
            [block.earlier_use for block in blocks],
            [block.block_bytes for block in blocks if type(block) is PartialBlock],
        )
        for (location, account, role, _), blocks in groups.items()
    ]


def load(store: BlockStore, data: bytes, cluster_id: str = "") -> set[BlockId]:
    """Fill an empty store, even beyond its quotas; return the unchecked blocks.

    Raises:   DataLoss: the data has another format, or is from another cluster. The store is useless then.
    """
    locations = {location[:2]: location for location in store.locations}
    groups: list[list[CommittedBlock]] = []
    buckets: list[bytearray] = []
    unchecked: set[BlockId] = set()
    for frame in _parsed(memoryview(data)):
        match frame:
            case _Head() if frame.cluster_id != cluster_id:
                raise DataLoss(f"it is from the cluster {frame.cluster_id!r}, but the blocks are from {cluster_id!r}")
            case _Ids("unchecked"):
                unchecked.update(map(BlockId, frame.ids))
            case _Ids("master pins"):
                store.master_pins.add_all(frame.ids)
            case _Ids("creation pins"):
                store.adopt_creation_pins(list(map(InodeId, frame.ids)))
            case _Blocks() if frame.directory in locations:
                groups.append(_blocks_of(frame, locations[frame.directory], store.shares.account(*frame.payer).number))
            case _Buckets():
                buckets += frame.buckets
            case _Policy():
                policy = store.shares.account(*frame.payer).policy
                frame.numbers.apply_to(policy)
                policy.history, buckets = History(buckets), []
                policy.capacity_bytes = policy.capacity_bytes or store.policy.capacity_bytes
    store.adopt_all(groups)
    return unchecked


def _parsed(data: memoryview) -> Iterator[_Frame]:
    while data:
        end = _LENGTH_BYTES + int.from_bytes(data[:_LENGTH_BYTES])
        try:
            yield _decode(data[_LENGTH_BYTES:end])
        except DecodeError as error:
            raise DataLoss(f"its format is unknown: {error}") from error
        data = data[end:]


def _blocks_of(frame: _Blocks, location: Location, account: int) -> list[CommittedBlock]:
    rows, role = zip(frame.ids, frame.lengths, frame.last_uses, frame.earlier_uses, strict=True), frame.role
    if frame.block_bytes:
        return [
            PartialBlock(*row, role, location=location, account=account, block_bytes=block_bytes, held_bytes=row[1])
            for row, block_bytes in zip(rows, frame.block_bytes, strict=True)
        ]
    return [
        CommittedBlock(block_id, length, last_use, earlier_use, role, location=location, account=account)
        for block_id, length, last_use, earlier_use in rows
    ]
