"""A worker as a master knows it, its reports, and the commands for it."""

from __future__ import annotations

import dataclasses
from array import array
from collections.abc import Collection, Mapping, Sequence
from enum import Enum
from typing import Any

from msgspec import Struct, field

from pyalluxio.ids import WorkerId
from pyalluxio.master.blocks.block_ids import BlockIds
from pyalluxio.master.blocks.block_locations import Location
from pyalluxio.master.blocks.removals import Removal
from pyalluxio.master.blocks.report_order import Numbering, ReportOrder


class WorkerState(Enum):
    """The states of a worker; the values are the texts that 2.9.6 puts into reports."""

    TEMPORARY = "Temporary"
    LIVE = "ACTIVE"
    LOST = "LOST"
    DECOMMISSIONED = "Decommissioned"
    DISABLED = "Disabled"


class CommandKind(Enum):
    NOTHING = 1
    REGISTER = 2
    FREE = 3
    DECOMMISSIONED = 6


class Command(Struct, frozen=True):
    """The reply to a heartbeat."""

    kind: CommandKind
    block_ids: tuple[int, ...] = ()


# Not a Struct: equal addresses may have different messages.
@dataclasses.dataclass(frozen=True, slots=True)
class WorkerAddress:
    """The address of a worker; `message` is its own WorkerNetAddress, which clients get unchanged."""

    host: str
    rpc_port: int
    web_port: int
    container_host: str = ""
    message: Any = dataclasses.field(default=None, compare=False)

    @property
    def name(self) -> str:
        """`host:port` of its RPCs, as reports show it."""
        return f"{self.host}:{self.rpc_port}"

    @property
    def key(self) -> tuple[str, str, int]:
        """The identity of a worker: no two can listen on the same port of a host."""
        return (self.host, self.container_host, self.rpc_port)


class RegisterFacts(Struct, frozen=True):
    """What a worker sends when it registers, except for its blocks; maps are tier alias -> bytes.

    `configuration` is ((property, source, value), …), for the comparison of configurations. `report_session` and
    `report_number` are those of the registration, which later reports continue; 0 for official workers.
    `kept_digests` are (count, marks) of the blocks that it has kept from a clean stop.
    """

    storage_tiers: tuple[str, ...]
    capacity_bytes: Mapping[str, int]
    used_bytes: Mapping[str, int]
    lost_storage: Mapping[str, Sequence[str]] = field(default_factory=dict)
    version: str = ""
    revision: str = ""
    vcpu_count: int = 0
    configuration: tuple[tuple[str, str, str], ...] = ()
    report_session: int = 0
    report_number: int = 0
    run: int = 0
    holds_leases: bool = False
    kept_digests: Mapping[str, tuple[int, int]] = field(default_factory=dict)


class DirectorySpace(Struct, frozen=True):
    """One storage directory of a worker; official and older workers do not report theirs.

    pinned_bytes     of blocks that must not be evicted: they are pinned, or exist nowhere else
    disk_free_bytes  None until the worker has checked the disk
    """

    path: str
    quota_bytes: int
    used_bytes: int
    pinned_bytes: int
    disk_free_bytes: int | None


class OwnedBlocks(Struct, frozen=True):
    """What a worker has cached of objects without inodes. Masters have no locations of these blocks."""

    block_count: int = 0
    cached_bytes: int = 0
    change_count: int = 0


class Heartbeat(Struct, frozen=True):
    """What changed on a worker since its last heartbeat.

    `added` is [(tier alias, medium type, block ids)], `unknown` are the ids in it that the master does not know; maps
    are by tier alias. `leaving` means that the worker stops after this report. Official workers send neither this nor
    `numbering`. `continues` means that earlier parts of the same report were already applied. `partial`
    is [(block id, tier alias, bytes)], see `partial_blocks`.
    """

    added: Sequence[tuple[str, str, Sequence[int]]] = ()
    removed: Sequence[int] = ()
    unknown: Collection[int] = ()
    used_bytes: Mapping[str, int] = field(default_factory=dict)
    capacity_bytes: Mapping[str, int] = field(default_factory=dict)
    lost_storage: Mapping[str, Sequence[str]] = field(default_factory=dict)
    numbering: Numbering | None = None
    leaving: bool = False
    active_streams: int | None = None
    continues: bool = False
    directories: Sequence[DirectorySpace] = ()
    partial: Sequence[tuple[int, str, int]] = ()
    owned: OwnedBlocks = OwnedBlocks()


class ParkedBlocks(Struct, frozen=True):
    """The fields of a `Worker` when it announced its stop."""

    locations: dict[tuple[str, str], Location]
    block_ids: array[int]

    def match(self, digests: Mapping[str, tuple[int, int]]) -> bool:
        """Return whether these are the blocks with a count and marks on each tier."""
        rest = dict(digests)
        for location in self.locations.values():
            count, marks = rest.get(location.tier_alias, (0, 0))
            rest[location.tier_alias] = count - location.count, marks ^ location.marks
        return rest.keys() == digests.keys() and set(rest.values()) == {(0, 0)}


class Worker(Struct, eq=False):
    """One worker; only `WorkerRegistry` changes it."""

    id: WorkerId
    address: WorkerAddress
    start_time_ms: int
    last_contact_ms: int
    contact: WorkerState = WorkerState.TEMPORARY  # TEMPORARY, LIVE or LOST
    removal: Removal | None = None  # set while the operator has it out of service
    storage_tiers: tuple[str, ...] = ()
    capacity_on_tiers: dict[str, int] = field(default_factory=dict)
    used_on_tiers: dict[str, int] = field(default_factory=dict)
    lost_storage: dict[str, list[str]] = field(default_factory=dict)
    disk_failed_ms: int | None = None  # when blocks may last have gone with a disk
    version: str = ""
    revision: str = ""
    vcpu_count: int = 0
    configuration: tuple[tuple[str, str, str], ...] = ()
    to_remove: BlockIds = field(default_factory=BlockIds)
    locations: dict[tuple[str, str], Location] = field(default_factory=dict)
    earlier_locations: list[Location] = field(default_factory=list)
    block_ids: array[int] = field(default_factory=lambda: array("q"))
    registration: Registration | None = None
    registration_count: int = 0  # completed ones; a worker registers again after a restart
    registered_ms: int = 0
    run: int = 0
    holds_leases: bool = False
    active_streams: int | None = None  # None if the worker does not report it
    directories: Sequence[DirectorySpace] = ()
    owned: OwnedBlocks = OwnedBlocks()
    only_there: int | None = None  # blocks to copy before it may stop; None until counted
    # The ids that it had when it was lost, with some that it had dropped before; and whether a file needs one of them.
    last_block_ids: array[int] | None = None
    holds_only_copies: bool = False
    has_reported: bool = False  # whether a whole report has come since this master began to lead
    copied_ms: int | None = None  # when a worker at another address has last shown this one's id
    silent_since_ms: int | None = None  # its last contact, from when its heartbeats were found missing
    reports: ReportOrder = field(default_factory=ReportOrder)
    # Blocks committed since the first part of a long report; None: no such report, or a registration has ended it.
    committed_meanwhile: set[int] | None = None

    @property
    def is_silent(self) -> bool:
        """Whether its last heartbeats are missing. It keeps its blocks and paths, and any contact ends this."""
        return self.silent_since_ms == self.last_contact_ms

    @property
    def has_no_disk(self) -> bool:
        """Whether it reports that all its directories have failed. An official worker does not list the others."""
        return bool(self.lost_storage) and self.active_streams is not None and not self.directories

    @property
    def state(self) -> WorkerState:
        """Return its removal, if any, else whether it is heard."""
        if self.removal is None or self.contact is WorkerState.TEMPORARY:
            return self.contact
        return WorkerState.DISABLED if self.removal.is_disabled else WorkerState.DECOMMISSIONED

    @property
    def capacity_bytes(self) -> int:
        return sum(self.capacity_on_tiers.values())

    @property
    def used_bytes(self) -> int:
        return sum(self.used_on_tiers.values())

    @property
    def block_count(self) -> int:
        """The number of its blocks; 0 unless it is live."""
        return sum(location.count for location in self.all_locations) + self.owned.block_count

    @property
    def all_locations(self) -> list[Location]:
        """Return its locations, including those from before a registration that is not complete."""
        return [*self.locations.values(), *self.earlier_locations]


class Registration(Struct, eq=False):
    """A registration in progress; a newer one of the same worker replaces it."""

    worker: Worker
    facts: RegisterFacts
    earlier_ids: array[int]
    has_parked_blocks: bool = False  # so the worker need not list them
