"""Which worker to write to, and where to read a block from. Pure: lists in, one choice out.

Rule 1: a worker is considered for a new block only if its total capacity holds the block, free or not; it evicts.
Rule 2: distance is measured by tiers of locality (`node`, then `rack`): the first tier on which a worker agrees with
        this host decides. Agreement on `node` means the same host.
Rule 3: a block is read from a copy if a live worker has one, nearest first, and readers spread over equally near
        ones. Otherwise, if the under storage has it, it is read through a worker that the policy picks: by default its
        owner (`ownership.py`). Workers that failed in this stream are tried last.
Rule 4: a file that waits to be persisted has its blocks on workers, but for those that found no room there: they lie in
        the under storage, each by itself. So a few workers are asked for a block that no live worker has, and then the
        one that had it is waited for.
Rule 5: a source that fails is followed by the next one at once. A read pauses only when every source has failed.

Source: Alluxio 2.9 LocalFirstPolicy, AlluxioBlockStore.getInStream.
"""

from __future__ import annotations

import random
from abc import ABC, abstractmethod
from bisect import bisect_right
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from enum import Enum
from itertools import accumulate
from typing import TYPE_CHECKING, ClassVar

from pyalluxio.client.file_info import BlockInfo, FileInfo, WorkerAddress, WorkerInfo
from pyalluxio.client.official_hashes import by_capacity_hash, by_hash
from pyalluxio.client.ownership import owner, ranked, slot_of
from pyalluxio.errors import BlockHasNoCopy, Status, Unavailable
from pyalluxio.ids import sequence_number

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

READ_POLICY = "alluxio.user.ufs.block.read.location.policy"
WRITE_POLICY = "alluxio.user.block.write.location.policy.class"
FILE_SHARE_OF_WORKER = 1 / 4


@dataclass(frozen=True, slots=True)
class Locality:
    """Where this process runs: the names its host goes by, and the outer tiers such as rack."""

    hosts: frozenset[str]
    outer_tiers: tuple[tuple[str, str], ...] = ()

    def is_local(self, address: WorkerAddress) -> bool:
        """Say whether a worker runs on this host."""
        node = dict(address.tiers).get("node", "")
        return node in self.hosts or address.host in self.hosts

    def distance(self, address: WorkerAddress) -> int:
        """Return 0 for this host, then 1 per tier further out, and one more when nothing agrees."""
        if self.is_local(address):
            return 0
        tiers = dict(address.tiers)
        for position, (name, value) in enumerate(self.outer_tiers, start=1):
            if tiers.get(name) == value:
                return position
        return len(self.outer_tiers) + 1


class Policy(ABC):
    """How a worker is picked for a new block; `pick` sees only workers that could hold it."""

    needs_usage: ClassVar[bool] = True  # it may look at the used bytes of workers

    @abstractmethod
    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        """Return one of the candidates, of which there is at least one."""

    def pick_for(
        self, block_id: int | None, length_bytes: int, candidates: Sequence[WorkerInfo], locality: Locality
    ) -> WorkerInfo:
        """Like `pick`, for policies that depend on the block. Its id is None if it has none yet."""
        return self.pick(candidates, locality)


@dataclass(slots=True)
class LocalFirst(Policy):
    """The nearest worker; among equally near ones by chance, so that writers spread."""

    needs_usage = False
    random: random.Random = field(default_factory=random.Random)

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        return candidates[0] if len(candidates) == 1 else self.random.choice(_nearest(candidates, locality))


@dataclass(slots=True)
class LocalUntilFull(LocalFirst):
    """The default for writes: the blocks of a file that is written through pass over a full host (`write/room.py`)."""


@dataclass(slots=True)
class PathOwner(Policy):
    """LocalFirst for the blocks of one file: among the nearest workers, the one that readers ask for its path.

    So one worker receives, stores and serves the whole file. A file that would take more than `FILE_SHARE_OF_WORKER`
    of its cache goes on at the next worker in that order.

    with_room  if none of the nearest workers is among these, the nearest of these take their place
    """

    needs_usage = False
    path: str
    with_room: Collection[WorkerAddress] = ()

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        return self.pick_for(None, 0, candidates, locality)

    def pick_for(
        self, block_id: int | None, length_bytes: int, candidates: Sequence[WorkerInfo], locality: Locality
    ) -> WorkerInfo:
        if len(candidates) == 1:
            return candidates[0]
        nearest = _nearest(candidates, locality)
        if self.with_room and not any(one.address in self.with_room for one in nearest):
            nearest = _nearest([one for one in candidates if one.address in self.with_room] or nearest, locality)
        workers = ranked(slot_of(self.path.encode()), nearest)
        if block_id is None or not (number := sequence_number(block_id)):
            return workers[0]
        counts = (max(1, int(one.capacity_bytes * FILE_SHARE_OF_WORKER) // max(1, length_bytes)) for one in workers)
        ends = list(accumulate(counts))
        return workers[bisect_right(ends, number % ends[-1])]


def _nearest(workers: Sequence[WorkerInfo], locality: Locality) -> list[WorkerInfo]:
    distance = min(locality.distance(worker.address) for worker in workers)
    return [worker for worker in workers if locality.distance(worker.address) == distance]


@dataclass(slots=True)
class Owner(LocalFirst):
    """The owner of the block, which is the same for all clients."""

    def pick_for(
        self, block_id: int | None, length_bytes: int, candidates: Sequence[WorkerInfo], locality: Locality
    ) -> WorkerInfo:
        return self.pick(candidates, locality) if block_id is None else owner(block_id, candidates)


@dataclass(slots=True)
class RoundRobin(Policy):
    """One after the other, in the order of their addresses."""

    needs_usage = False
    turn: int = 0

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        ordered = sorted(candidates, key=lambda worker: worker.address.target)
        chosen = ordered[self.turn % len(ordered)]
        self.turn += 1
        return chosen


@dataclass(slots=True)
class MostAvailable(Policy):
    """The worker with most free bytes."""

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        return max(candidates, key=lambda worker: worker.capacity_bytes - worker.used_bytes)


@dataclass(slots=True)
class LocalFirstWithRoom(LocalFirst):
    """The nearest worker that has the block and `reserved_bytes` free; if none has, the nearest of all."""

    needs_usage = True
    reserved_bytes: int = 0

    def pick_for(
        self, block_id: int | None, length_bytes: int, candidates: Sequence[WorkerInfo], locality: Locality
    ) -> WorkerInfo:
        needed_bytes = length_bytes + self.reserved_bytes
        with_room = [one for one in candidates if one.capacity_bytes - one.used_bytes >= needed_bytes]
        return self.pick(with_room or candidates, locality)


@dataclass(slots=True)
class AnyWorker(Policy):
    """A worker by chance."""

    needs_usage = False
    random: random.Random = field(default_factory=random.Random)

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        return self.random.choice(candidates)


@dataclass(slots=True)
class SpecificHost(AnyWorker):
    """The worker at a host and port, else another one on that host, else any."""

    host: str = ""
    rpc_port: int = 0

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        on_host = [one for one in candidates if one.address.host == self.host]
        at_port = [one for one in on_host if one.address.rpc_port == self.rpc_port]
        return self.random.choice(at_port or on_host[:1] or candidates)


@dataclass(slots=True)
class ByCapacity(AnyWorker):
    """A worker by chance, in proportion to its capacity."""

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        return self.random.choices(candidates, [max(1, one.capacity_bytes) for one in candidates])[0]


@dataclass(slots=True)
class OfficialHash(AnyWorker):
    """One of the `shards` workers that a hash policy of 2.9 gives a block."""

    workers_for: Callable[[int, int, Sequence[WorkerInfo], int], list[WorkerInfo]] = by_hash
    shards: int = 1

    def pick_for(
        self, block_id: int | None, length_bytes: int, candidates: Sequence[WorkerInfo], locality: Locality
    ) -> WorkerInfo:
        hashed = [] if block_id is None else self.workers_for(block_id, length_bytes, candidates, self.shards)
        return self.random.choice(hashed or candidates)


def policy_of(conf: Configuration, key: str, chance: random.Random) -> Policy:
    """Return the policy that a property names by a Java class of 2.9; LocalFirst for a class of the user's own.

    The default of `READ_POLICY` is meant for official clients, which cannot compute the owner of a block.
    """
    if key == READ_POLICY and not conf.is_set_by_user(key):
        return Owner(chance)
    if key == WRITE_POLICY and not conf.is_set_by_user(key):
        return LocalUntilFull(chance)
    name = conf.text(key).rpartition(".")[2]
    if name in ("DeterministicHashPolicy", "CapacityBasedDeterministicHashPolicy"):
        shards = max(1, conf.integer("alluxio.user.ufs.block.read.location.policy.deterministic.hash.shards"))
        return OfficialHash(chance, by_hash if name == "DeterministicHashPolicy" else by_capacity_hash, shards)
    if name == "LocalFirstAvoidEvictionPolicy":
        reserved_bytes = conf.size_bytes("alluxio.user.block.avoid.eviction.policy.reserved.size.bytes")
        return LocalFirstWithRoom(chance, reserved_bytes)
    if name == "SpecificHostPolicy":
        host = conf.text_or_none("alluxio.worker.hostname") or ""
        return SpecificHost(chance, host, conf.integer("alluxio.worker.rpc.port"))
    if name == "CapacityBaseRandomPolicy":
        return ByCapacity(chance)
    if name == "RoundRobinPolicy":
        return RoundRobin()
    return MostAvailable() if name == "MostAvailableFirstPolicy" else LocalFirst(chance)


def worker_for_block(
    workers: Sequence[WorkerInfo],
    block_size_bytes: int,
    locality: Locality,
    policy: Policy,
    failed: Collection[WorkerAddress] = (),
    block_id: int | None = None,
    least_bytes: int | None = None,
) -> WorkerAddress:
    """Return the worker that shall take a new block.

    least_bytes  if no worker can hold a full block, the largest ones will do, provided that they hold this much

    Raises:   Unavailable: no worker is live, all failed, or none is large enough; the text says which.
    """
    if not workers:
        raise Unavailable("No available Alluxio worker found: no worker is registered. Start one, or wait for it.")
    healthy = [worker for worker in workers if worker.address not in failed]
    if not healthy:
        names = ", ".join(sorted(str(address) for address in failed))
        raise Unavailable(f"No available Alluxio worker found: every live worker failed in this stream ({names}).")
    largest = max(worker.capacity_bytes for worker in healthy)
    if least_bytes is not None:
        block_size_bytes = min(block_size_bytes, max(least_bytes, largest))
    large = [worker for worker in healthy if worker.capacity_bytes >= block_size_bytes]
    if not large:
        raise Unavailable(
            f"No available Alluxio worker found: the largest of {len(healthy)} has {largest} bytes, a block needs "
            f"{block_size_bytes}. Lower alluxio.user.block.size.bytes.default or enlarge the worker."
        )
    # The position of a block in 2.9's DeterministicHashPolicy counts the small workers, too.
    candidates = healthy if isinstance(policy, OfficialHash) and block_id is not None else large
    return policy.pick_for(block_id, block_size_bytes, candidates, locality).address


class SourceKind(Enum):
    """How a block is read."""

    FILE = "file"  # this process opens the file of a replica on this host
    LOCAL = "local"  # a worker on this host sends its replica
    REMOTE = "remote"  # a worker on another host sends its replica
    UFS = "ufs"  # a worker fetches the block from the under storage


@dataclass(frozen=True, slots=True)
class Source:
    """Which worker to read a block from."""

    address: WorkerAddress
    kind: SourceKind


# Any worker can look into the under storage; a few are asked, as one may be unable to for reasons of its own.
OVERFLOW_ASKS_MAX = 3


def is_in_ufs(file: FileInfo) -> bool:
    """Say whether any worker can read all blocks of a file from the under storage."""
    return file.is_persisted


def may_have_overflowed(file: FileInfo) -> bool:
    """Say whether blocks of a file may lie in the under storage although the file does not."""
    return not file.is_persisted and file.persistence_state == "TO_BE_PERSISTED"


def source_for_block(
    file: FileInfo,
    block: BlockInfo,
    workers: Sequence[WorkerInfo],
    locality: Locality,
    policy: Policy,
    failed: Collection[WorkerAddress] = (),
    may_open_files: Callable[[WorkerAddress], bool] | None = None,
    turn: int = 0,
) -> Source:
    """Return where to read a block of a file from.

    may_open_files  returns whether the files of a worker on this host may be opened; None: those of no worker
    turn            selects among equally near replicas; a reader that keeps its number stays with its replicas

    Raises:   BlockHasNoCopy: neither a worker nor the under storage has it.  Unavailable: no worker could fetch it.
    """
    live = {worker.address for worker in workers}
    copies = [location.address for location in block.locations]
    healthy = [address for address in copies if address in live and address not in failed]
    if not healthy:
        if file.is_owned and (holders := [one for one in workers if one.holds_leases and one.address not in failed]):
            # No other worker could cache it. The owner of its id is the same one only until a further worker joins.
            return Source(owner(slot_of(file.path.encode()), holders).address, SourceKind.UFS)
        if is_in_ufs(file):
            # A block that no worker can hold is still read, through one of the largest.
            fetcher = worker_for_block(workers, block.length, locality, policy, failed, block.block_id, least_bytes=0)
            return Source(fetcher, SourceKind.UFS)
        if may_have_overflowed(file):
            others = [worker for worker in workers if worker.address not in copies]
            unasked = [worker for worker in others if worker.address not in failed]
            if unasked and len(others) - len(unasked) < OVERFLOW_ASKS_MAX:
                return Source(policy.pick(unasked, locality).address, SourceKind.UFS)
            if not copies:
                raise Unavailable(f"No worker found block {block.block_id} of {file.path}. Start one that has it.")
        # Only these had it and may restart; the list of live workers may be old.
        healthy = [address for address in copies if address not in failed] or copies
    if not healthy:
        raise BlockHasNoCopy(
            f"Block {block.block_id} of {file.path} is lost: its only copy was on a worker that is down or has deleted "
            "it, and the file was never persisted. Restart a worker that has it, or write the file again."
        )
    chosen = healthy[0]
    if len(healthy) > 1:
        distance = min(map(locality.distance, healthy))
        nearest = [address for address in healthy if locality.distance(address) == distance]
        # On this host there is no network to share, and the page cache should hold one copy.
        chosen = nearest[turn % len(nearest) if distance else 0]
    if not locality.is_local(chosen):
        return Source(chosen, SourceKind.REMOTE)
    return Source(
        chosen, SourceKind.FILE if may_open_files is not None and may_open_files(chosen) else SourceKind.LOCAL
    )


class NextStep(Enum):
    """What a read does after an error."""

    NEXT_SOURCE = "next source"
    PAUSE = "pause"  # and then try every source again, if the retry policy allows it
    GIVE_UP = "give up"


# Errors that every other source would return, too.
_FINAL = frozenset({Status.PERMISSION_DENIED, Status.INVALID_ARGUMENT, Status.UNIMPLEMENTED})


def after_failure(status: Status, *, was_last_resort: bool, has_other_replica: bool) -> NextStep:
    """Return what follows the failure of a source.

    A block that ends early (OUT_OF_RANGE) is a damaged replica, or a file that has changed in the under storage.
    Another replica helps in both cases, but neither waiting nor reading the storage through another worker does.
    The same holds for bytes that fail their checksums (DATA_LOSS): the worker has already tried to mend them.

    was_last_resort    no source could be chosen, or only one that had failed before
    has_other_replica  another place stores the block, and has not failed
    """
    if status in _FINAL or (status in (Status.OUT_OF_RANGE, Status.DATA_LOSS) and not has_other_replica):
        return NextStep.GIVE_UP
    return NextStep.PAUSE if was_last_resort else NextStep.NEXT_SOURCE
