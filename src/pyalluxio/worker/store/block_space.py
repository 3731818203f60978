"""The space of a worker: which blocks take it, to whom they are charged, and which are evicted for a new one.

`BlockStore` adds the life of a block. Without shares all blocks are in one account, whose policy sees the whole cache.
With them, `shares` chooses the accounts that give space, and the policy of each chooses its blocks.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator
from functools import partial

from msgspec import Struct

from pyalluxio.errors import InvariantViolated, OutOfSpace
from pyalluxio.ids import BlockId, InodeId, SessionId, block_mark, file_id_of_block
from pyalluxio.worker.store.accounts import Account
from pyalluxio.worker.store.block_table import BlockTable, CommittedBlock, Location, PartialBlock
from pyalluxio.worker.store.changes import ChangeLog
from pyalluxio.worker.store.file_ids import FileIds
from pyalluxio.worker.store.miss_curve import MissCurve
from pyalluxio.worker.store.policy import Policy
from pyalluxio.worker.store.shares import Demand, Rules, Shares
from pyalluxio.worker.store.tiers import Directory, DirectorySpec, build_directories
from pyalluxio.worker.store.use_order import Role, UseOrder
from pyalluxio.worker.store.withheld import WithheldBlocks


class TemporaryBlock(Struct):
    """A block being written by one session.

    planned_bytes  how large it may become, if that is more than it has reserved
    is_written     a client writes it; otherwise it is a copy
    role           see `assign_role`; None: it is written, and the policy decides when it is complete
    is_pinned      its reservation counts towards the limits on blocks that cannot be evicted
    """

    block_id: BlockId
    session_id: SessionId
    location: Location
    reserved_bytes: int
    planned_bytes: int = 0
    is_written: bool = False
    role: Role | None = None
    account: int = 0
    is_pinned: bool = False


class Evicted(Struct, frozen=True):
    """A block whose file the caller must delete: its space is already assigned."""

    block_id: BlockId
    location: Location
    is_partial: bool = False


class BlockSpace:
    """The blocks of one worker, and the space that they take."""

    def __init__(self, specs: list[DirectorySpec], *, is_lru: bool = False) -> None:
        if not specs:
            raise InvariantViolated("A block store needs at least one directory.")
        self._committed = BlockTable()
        self._directories = {each.location: each for each in build_directories(specs, self._committed)}
        self._usable = list(self._directories.values())  # those that take new blocks
        self._temporary: dict[BlockId, TemporaryBlock] = {}
        self.partial_count = 0
        self._sessions: dict[SessionId, set[BlockId]] = {}
        self._read: dict[BlockId, CommittedBlock] = {}  # blocks with readers
        self.master_pins = FileIds()  # changed by `change_master_pins` only
        self.waived_pins = FileIds()  # those of them that do not count; changed by `waive_pins` only
        self._creation_pins = FileIds()
        self.unreported = WithheldBlocks()  # see `withhold`
        self.knows_pins = True  # if not, any block may have a writer's pin, and none is evicted
        self._new_pins: list[InodeId] = []  # see `take_new_pins`
        # Files that the master reports as incomplete; `writers_pins` keeps this up to date.
        self.unfinished_files: Collection[InodeId] = ()
        self._change_logs: list[ChangeLog] = []
        # Is called when a block begins or ceases to be readable; a partial one is from its first reported pages on.
        self.on_readable: Callable[[CommittedBlock, bool], None] = lambda block, is_readable: None
        orders = {location: directory.evictable for location, directory in self._directories.items()}
        self.policy = Policy(list(orders.values()), sum(spec.capacity_bytes for spec in specs), is_lru=is_lru)
        table = self._committed
        self.shares = Shares(Account(0, None, "", orders, self.policy), lambda: {at: UseOrder(table) for at in orders})
        self._accounts = self.shares.accounts
        self.curve = MissCurve(0, (), 1)  # simulates no sizes, until the worker replaces it
        # Tier alias -> how many blocks it has, and their marks joined by xor.
        self._digests = {directory.location.tier_alias: (0, 0) for directory in self._directories.values()}

    # --- questions ----------------------------------------------------------------------------------------------

    @property
    def locations(self) -> list[Location]:
        return list(self._directories)

    @property
    def directories(self) -> list[Directory]:
        """The space of each directory, fastest tier first; only this store changes it."""
        return list(self._directories.values())

    @property
    def usable_locations(self) -> list[Location]:
        """The directories that have not failed."""
        return [location for location, directory in self._directories.items() if not directory.is_lost]

    def committed(self, block_id: BlockId) -> CommittedBlock | None:
        block = self._committed.get(block_id)
        return None if type(block) is PartialBlock else block

    def partial(self, block_id: BlockId) -> PartialBlock | None:
        block = self._committed.get(block_id)
        return block if type(block) is PartialBlock else None

    def temporary(self, block_id: BlockId) -> TemporaryBlock | None:
        return self._temporary.get(block_id)

    def files_being_written(self) -> set[InodeId]:
        """Return the files that have a block being written here."""
        return {file_id_of_block(block_id) for block_id in self._temporary}

    def blocks(self) -> Iterator[CommittedBlock]:
        """Yield every committed block; none may be added or removed meanwhile. See `parts`."""
        return (block for block in self._committed if type(block) is not PartialBlock)

    def parts(self, *, with_partial: bool = False) -> Iterator[list[CommittedBlock]]:
        """Yield all committed blocks in lists; blocks may be added and removed between two of them."""
        for part in self._committed.parts():
            is_filtered = self.partial_count and not with_partial
            yield [block for block in part if type(block) is not PartialBlock] if is_filtered else part

    def blocks_of_file(self, file_id: InodeId) -> list[BlockId]:
        """Return the committed blocks of a file, in file order."""
        return [block_id for block_id in self._committed.of_file(file_id) if self.partial(block_id) is None]

    @property
    def block_count(self) -> int:
        return len(self._committed) - self.partial_count

    def capacity_bytes_on_tiers(self) -> dict[str, int]:
        return self._sum_by_tier(lambda directory: directory.capacity_bytes)

    def offered_bytes_on_tiers(self, *, is_only_worker: bool) -> dict[str, int]:
        """Return the capacity to report, by which clients choose workers: that of the writable directories.

        Clients refuse a cluster without capacity. So an only worker without a disk presents itself as a full one.
        """
        counts_all = is_only_worker and not self._usable
        return self._sum_by_tier(lambda each: each.quota_bytes if each.is_writable or counts_all else 0)

    @property
    def quota_bytes(self) -> int:
        """The configured size of all directories, whether their disks work or not."""
        return sum(directory.quota_bytes for directory in self._directories.values())

    def used_bytes_on_tiers(self) -> dict[str, int]:
        return self._sum_by_tier(lambda directory: directory.used_bytes)

    def is_pinned(self, block_id: BlockId) -> bool:
        file_id = file_id_of_block(block_id)
        return (file_id in self.master_pins and file_id not in self.waived_pins) or file_id in self._creation_pins

    def has_creation_pin(self, block_id: BlockId) -> bool:
        """Return whether a client wrote this block's file here, at least in part, so that it may be the only copy."""
        return file_id_of_block(block_id) in self._creation_pins or not self.knows_pins

    def creation_pins_after(self, key: int) -> tuple[int, list[InodeId]]:
        """Return the next few thousand files with such a pin, and the key to continue after.

        Start with -1; the end is -1 and [].
        """
        return self._creation_pins.group_after(key)

    def take_new_pins(self) -> list[InodeId]:
        """Return the files to ask the master about, each once: newly pinned by writers, or unpinned by the master."""
        taken, self._new_pins = self._new_pins, []
        return taken

    # --- charges ------------------------------------------------------------------------------------------------

    @property
    def use_count(self) -> int:
        """A number that changes whenever a policy has learned something."""
        return sum(account.policy.clock for account in self._accounts.values())

    def set_rules(self, rules: Rules | None) -> None:
        """Divide the space as the master says. After None, `charge` every block to `shares.unowned`."""
        self.shares.configure(rules, sum(self.capacity_bytes_on_tiers().values()) or self.quota_bytes)

    def place(self, file_id: InodeId, folder: str, user: str, *, is_pinned: bool) -> None:
        """Charge the blocks of a file as the master says.

        user  who has pinned it, or else its owner, who only pays for blocks that have no other copy and no known user
        """
        self.shares.remember_place(file_id, user if is_pinned else None, folder)
        for block_id in self._committed.of_file(file_id):
            block = self._committed[block_id]
            payer = self._accounts[block.account].user
            is_users = is_pinned or (payer is None and not block.is_evictable)
            self.charge(block, self.shares.account(user if is_users else payer, folder))

    def charge(self, block: CommittedBlock, account: Account) -> None:
        """Move a block to another account, where it counts as just used."""
        if block.account == account.number:
            return
        is_evictable = block.is_evictable
        self._unlist(block)
        self._book(block, -1)
        block.account, block.earlier_use = account.number, 0
        account.policy.insert(block)
        self._book(block, 1)
        if is_evictable:
            self._list(block)

    def needs_pinner(self, block_id: BlockId, *, is_written: bool) -> bool:
        """Return whether to ask the master who is charged for a new block: its file may be pinned by another user."""
        file_id = file_id_of_block(block_id)
        if self.shares.rules is None or self.shares.is_placed(file_id):
            return False
        return self.shares.reader_of(block_id) is None or (file_id in self.master_pins and not is_written)

    def has_blocks_of(self, file_id: InodeId) -> bool:
        """Return whether a file has a committed or partial block here."""
        return bool(self._committed.of_file(file_id))

    def bytes_of_file(self, file_id: InodeId) -> int:
        return sum(self._committed[block_id].length_bytes for block_id in self._committed.of_file(file_id))

    def _account_of(self, block_id: BlockId) -> Account:
        """Return the account that a block is charged to, or would be."""
        if not self.shares.is_divided:
            return self.shares.unowned
        block = self._temporary.get(block_id) or self._committed.get(block_id)
        return self.shares.payer(block_id) if block is None else self._accounts[block.account]

    def _demand(self, block_id: BlockId, *, is_written: bool = False) -> Demand | None:
        """Return who needs the space of a new or growing block; None without shares."""
        if not self.shares.is_divided:
            return None
        account, block = self._account_of(block_id), self._temporary.get(block_id) or self._committed.get(block_id)
        role = block.role if block is not None else None if is_written else account.passes.role_of(block_id)
        return Demand(account, role is not Role.KEPT, is_written or self.is_pinned(block_id))

    def _refusal(self, demand: Demand | None, block_id: BlockId, more_bytes: int) -> str:
        """Return why a block may not take `more_bytes`, although the disk may have room."""
        if demand is None or not demand.is_pinned:
            return ""
        temporary, block = self._temporary.get(block_id), self._committed.get(block_id)
        block_bytes = temporary.reserved_bytes if temporary else block.length_bytes if block else 0
        why = self.shares.refusal(demand.account, more_bytes, block_bytes)
        return why and f"Cannot place block {block_id} ({block_bytes + more_bytes} bytes): {why}"

    def _allowed_demand(self, block_id: BlockId, more_bytes: int, *, is_written: bool = False) -> Demand | None:
        """Return `_demand`. Raises OutOfSpace: too much could not be evicted."""
        demand = self._demand(block_id, is_written=is_written)
        if demand is not None and (refusal := self._refusal(demand, block_id, more_bytes)):
            raise OutOfSpace(refusal)
        return demand

    def _reserve(self, block: TemporaryBlock, more_bytes: int) -> None:
        """Count a change of a reservation in its directory and its account."""
        account = self._accounts[block.account]
        self._directories[block.location].reserved_bytes += more_bytes
        account.reserved_bytes += more_bytes
        account.reserved_pinned_bytes += more_bytes if block.is_pinned else 0
        self.shares.changed.add(account)

    def _book(self, block: CommittedBlock, sign: int) -> None:
        account = self._accounts[block.account]
        account.block_count += sign
        account.committed_bytes += sign * block.length_bytes
        self.shares.changed.add(account)

    # --- blocks that come and go ------------------------------------------------------------------------------------

    def _add(self, block: CommittedBlock, role: Role = Role.KEPT) -> None:
        block.role = role
        self._accounts[block.account].policy.insert(block)
        self._committed.add(block)
        self._book(block, 1)
        self._directories[block.location].committed_bytes += block.length_bytes
        self._count(block, 1)
        self._make_evictable(block)
        if (rules := self.shares.rules) is not None:
            file_id = file_id_of_block(block.block_id)
            if rules.folders or file_id in self.master_pins or not (block.is_evictable or block.account):
                self.shares.ask_about(file_id)

    def _resize(self, block: CommittedBlock, length_bytes: int) -> None:
        """Change the space that a block takes; the caller has made room."""
        directory, account = self._directories[block.location], self._accounts[block.account]
        more_bytes = length_bytes - block.length_bytes
        if type(block) is not PartialBlock:
            self.unreported.count(block.block_id, 0, more_bytes)
        directory.committed_bytes += more_bytes
        directory.evictable_bytes += more_bytes if block.is_evictable else 0
        account.committed_bytes += more_bytes
        account.policy.resize(account.orders[block.location], block, length_bytes)
        self.shares.changed.add(account)

    def _delete(self, block: CommittedBlock) -> None:
        self._unlist(block)
        self._committed.remove(block.block_id)
        self._book(block, -1)
        self._directories[block.location].committed_bytes -= block.length_bytes
        self._count(block, -1)

    def _count(self, block: CommittedBlock, difference: int) -> None:
        """Count a block in or out, and have that reported."""
        if isinstance(block, PartialBlock):
            self.partial_count += difference
            if block.held_bytes:
                self._note(block.block_id, is_partial=True)
                self.on_readable(block, difference > 0)
                self._sum(block, difference)
            return
        self.on_readable(block, difference > 0)
        self._note(block.block_id)
        self._sum(block, difference)

    def _sum(self, block: CommittedBlock, difference: int) -> None:
        """Count a block in or out of the digests, or else of the sums of withheld blocks."""
        if isinstance(block, PartialBlock):
            self.unreported.count(block.block_id, 0, difference * block.held_bytes)
        elif block.block_id in self.unreported:
            self.unreported.count(block.block_id, difference, difference * block.length_bytes)
        else:
            count, marks = self._digests[block.location.tier_alias]
            self._digests[block.location.tier_alias] = (count + difference, marks ^ block_mark(block.block_id))

    def _note(self, block_id: BlockId, *, is_partial: bool = False) -> None:
        for log in () if block_id in self.unreported else self._change_logs:
            if log.of_partial is is_partial:
                log.note(block_id)

    def _touch(self, block: CommittedBlock) -> None:
        account = self._accounts[block.account]
        account.policy.refresh(account.orders[block.location], block)

    def _list(self, block: CommittedBlock) -> None:
        """Add a block to the eviction order of its account."""
        account = self._accounts[block.account]
        account.policy.add(account.orders[block.location], block)
        self._directories[block.location].evictable_bytes += block.length_bytes
        self.shares.changed.add(account)

    def _unlist(self, block: CommittedBlock, *, is_evicted: bool = False) -> None:
        if block.is_evictable:
            account = self._accounts[block.account]
            (account.policy.evict if is_evicted else account.policy.remove)(account.orders[block.location], block)
            self._directories[block.location].evictable_bytes -= block.length_bytes
            self.shares.changed.add(account)

    def _make_evictable(self, block: CommittedBlock) -> None:
        if not self.is_pinned(block.block_id):
            self._list(block)
        self.curve.note_placed(block, is_missed=self._accounts[block.account].passes.has_missed(block.block_id))

    def _refresh_evictable(self, file_ids: Iterable[InodeId]) -> None:
        """Bring the eviction order up to date after pins of these files changed; unpinned blocks count as just used."""
        for file_id in file_ids:
            for block_id in self._committed.of_file(file_id):
                block = self._committed[block_id]
                self._unlist(block)
                self._make_evictable(block)
        self._informed_policy(self.shares.unowned)

    def _informed_policy(self, account: Account, length_bytes: int = 0, *, is_new: bool = False) -> Policy:
        """Return the policy of an account, once it knows how much space it has for blocks of this length.

        To a policy, the space that other accounts would give looks free.
        """
        policy, usable = account.policy, self._usable
        policy.capacity_bytes, policy.reserved_bytes = 0, account.passes.promised_bytes()
        if length_bytes and self.shares.is_divided:
            claimed_bytes = policy.reserved_bytes + length_bytes
            policy.capacity_bytes = self.shares.claimable_bytes(Demand(account, is_new), claimed_bytes)
        for directory in usable:
            free_bytes = directory.available_bytes
            is_remainder = len(usable) > 1 and 0 < free_bytes < length_bytes  # a block cannot be spread over several
            policy.capacity_bytes += account.orders[directory.location].sum_bytes + (0 if is_remainder else free_bytes)
        policy.capacity_bytes += account.reserved_bytes
        policy.reserved_bytes += account.reserved_bytes
        return policy

    # --- space --------------------------------------------------------------------------------------------------

    def _wanted(self, tier: int, medium: str) -> list[Directory]:
        if medium:
            return [directory for directory in self._usable if directory.location.medium == medium]
        return [directory for directory in self._usable if directory.location.tier == tier]

    def _require_room(
        self, directory: Directory, block_id: BlockId, more: int, reserved: int, demand: Demand | None
    ) -> list[Evicted]:
        evicted = self._evict(directory, more, demand)
        if evicted is None:
            raise self._no_room(block_id, reserved + more, [directory])
        return evicted

    def _place(
        self, block_id: BlockId, length: int, tier: int, medium: str, demand: Demand | None
    ) -> tuple[Directory, list[Evicted]]:
        everywhere, wanted = self._usable, self._wanted(tier, medium)
        for group in (wanted, *self._tiers()):
            free = max(group, key=lambda directory: directory.available_bytes, default=None)
            if free is not None and free.available_bytes >= length:
                return free, []
        # The policy chooses among the blocks of all tiers: a slower tier would otherwise fill once and never change.
        for directory in self._by_oldest_use(length, demand, wanted if medium else [], everywhere):
            evicted = self._evict(directory, length, demand)
            if evicted is not None:
                return directory, evicted
        raise self._no_room(block_id, length, everywhere)

    def _by_oldest_use(self, length: int, demand: Demand | None, *groups: list[Directory]) -> Iterator[Directory]:
        for group in groups:
            yield from sorted(group, key=partial(self._oldest_use, length, demand)) if len(group) > 1 else group

    def _tiers(self) -> list[list[Directory]]:
        groups: dict[int, list[Directory]] = {}
        for directory in self._usable:
            groups.setdefault(directory.location.tier, []).append(directory)
        return [groups[tier] for tier in sorted(groups)]

    def _room_by_eviction(
        self, group: list[Directory], length: int, demand: Demand | None
    ) -> tuple[Directory, list[Evicted]] | None:
        by_room = sorted(group, key=lambda d: d.available_bytes + d.evictable_bytes, reverse=True)
        for directory in by_room:
            evicted = self._evict(directory, length, demand)
            if evicted is not None:
                return directory, evicted
        return None

    def _oldest_use(self, length: int, demand: Demand | None, directory: Directory) -> tuple[float, int]:
        """Return the rank of the next block to evict; a directory without any sorts last."""
        rank, account = 0, self.shares.unowned
        if demand is not None:
            if (found := self._donors(directory, length, demand)) is None:
                return float("inf"), 0
            rank, account = found[0], next(iter(found[1]), account)
        policy = self._informed_policy(account)
        return rank, next((use for use, _ in policy.victims(account.orders[directory.location], length)), policy.clock)

    def _donors(
        self, directory: Directory, length: int, demand: Demand | None
    ) -> tuple[int, dict[Account, int]] | None:
        """Return how many bytes each account gives so that `length` are available, as `Shares.donors` does."""
        missing = length - directory.available_bytes
        if missing > 0 and not self.knows_pins:
            return None
        if demand is None or missing <= 0:
            return (0, {self.shares.unowned: missing}) if missing <= self._evictable_now_bytes(directory) else None
        location = directory.location
        read: Counter[int] = Counter()
        for block in self._read.values():
            if block.is_evictable and block.location == location:
                read[block.account] += block.length_bytes
        return self.shares.donors(
            demand, length, missing, lambda one: one.orders[location].sum_bytes - read[one.number]
        )

    def _evict(
        self, directory: Directory, length: int, demand: Demand | None, count_max: int | None = None
    ) -> list[Evicted] | None:
        """Evict blocks without readers until `length` bytes are available, or `count_max` are gone.

        Return None, and change nothing, if so much cannot become available.
        """
        if directory.is_read_only:
            return None if length else []
        missing = length - directory.available_bytes
        if missing <= 0:
            return []
        if (found := self._donors(directory, length, demand)) is None:
            return None
        victims: list[CommittedBlock] = []
        for account, due_bytes in found[1].items():
            # A donor has no new block to make room for, and the last one of the previous donor may have been larger.
            new_bytes = length if demand is None or account is demand.account else 0
            missing_then = max(0, missing - due_bytes)
            for _, entry in self._informed_policy(account).victims(account.orders[directory.location], new_bytes):
                if missing <= missing_then or len(victims) == count_max:
                    break
                block = self._committed[entry.block_id]
                if not block.readers:
                    victims.append(block)
                    missing -= block.length_bytes
        return self._evict_all(victims)

    def evict_surplus(self, location: Location, count_max: int) -> list[Evicted]:
        """Evict up to `count_max` blocks that exceed what the disk can hold; [] if none does, or none may be evicted.

        No user needs this space, so each block comes from the account that has most copies in the directory.
        """
        directory, evicted = self._directories[location], list[Evicted]()
        donors = list(self._accounts.values()) if self.knows_pins and directory.is_writable else []
        while donors and directory.available_bytes < 0 and len(evicted) < count_max:
            donor = max(donors, key=lambda account: account.orders[location].sum_bytes)
            entries = self._informed_policy(donor).victims(donor.orders[location], 0)
            blocks = (self._committed[entry.block_id] for _, entry in entries)
            if (victim := next((block for block in blocks if not block.readers), None)) is None:
                donors = [account for account in donors if account is not donor]
            else:
                evicted += self._evict_all([victim])
        return evicted

    def _evict_all(self, victims: list[CommittedBlock]) -> list[Evicted]:
        for block in victims:
            self._unlist(block, is_evicted=True)
            self._delete(block)
        return [Evicted(block.block_id, block.location, type(block) is PartialBlock) for block in victims]

    def _evictable_now_bytes(self, directory: Directory) -> int:
        return directory.evictable_bytes - self._read_bytes(directory)

    def _no_room(self, block_id: BlockId, length: int, directories: list[Directory]) -> OutOfSpace:
        if not any(directory.is_writable for directory in directories):
            return OutOfSpace(
                f"Cannot place block {block_id} ({length} bytes): the disk of this worker has failed, or is read-only. "
                "Repair it, or write with CACHE_THROUGH; `alluxio status` names the directory."
            )
        if not self.knows_pins:
            return OutOfSpace(
                f"Cannot place block {block_id} ({length} bytes): this worker is full, and evicts nothing until it "
                "has checked its files after a crash. Try again in a minute."
            )
        places = []
        for alias in dict.fromkeys(directory.location.tier_alias for directory in directories):
            group = [directory for directory in directories if directory.location.tier_alias == alias]
            read = sum(self._read_bytes(directory) for directory in group)
            evictable = sum(directory.evictable_bytes for directory in group) - read
            pinned = sum(directory.pinned_bytes for directory in group)
            written = sum(directory.reserved_bytes for directory in group)
            places.append(
                f"tier {alias} has {evictable} bytes evictable of {sum(d.capacity_bytes for d in group)}; "
                f"{pinned} are pinned or have no other copy, {read} are being read, {written} are being written"
            )
            if withheld := sum(directory.withheld_bytes for directory in group):
                places.append(f"its disk is full, and other files take {withheld} bytes of the quota")
        text = (
            f"Cannot place block {block_id} ({length} bytes): {'; '.join(places)}. "
            "Unpin, persist or delete files, or raise alluxio.worker.ramdisk.size."
        )
        if self.shares.rules is not None:
            text += " Blocks within the shares of other users are not evicted: see `alluxio quota list`."
        if unfinished := self._unfinished_bytes():
            text += (
                f" {unfinished} bytes belong to incomplete files. Some are hidden from listings until they replace "
                "another file: the master deletes them ten minutes after their writer has died."
            )
        return OutOfSpace(text)

    def _unfinished_bytes(self) -> int:
        found = (
            self._committed[block_id] for one in self.unfinished_files for block_id in self._committed.of_file(one)
        )
        return sum(block.length_bytes for block in found)

    def _read_bytes(self, directory: Directory) -> int:
        read = [block for block in self._read.values() if block.is_evictable and block.location == directory.location]
        return sum(block.length_bytes for block in read)

    def _sum_by_tier(self, bytes_of: Callable[[Directory], int]) -> dict[str, int]:
        sums: dict[str, int] = {}
        for directory in self._directories.values():
            alias = directory.location.tier_alias
            sums[alias] = sums.get(alias, 0) + bytes_of(directory)
        return sums
