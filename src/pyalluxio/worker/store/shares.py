"""Fair shares of one worker's space: which account gives way to which. No I/O, clock or randomness.

The *share* of a user or a folder is its quota for cached bytes, scaled to this worker. Users without one divide the
rest equally. An account is *above* its share if its user's or its folder's quota is exceeded; without either quota, if
its user has more than an equal share. Its *fill* is the ratio of usage to share.

Free space goes to anyone. In a full cache, a new block takes its space in this order:

    1. from accounts that rank lower: those above their share before those within it, then by priority, then the
       highest fill first. Each gives only until it ranks equal, so one within its share never gives to one above it.
    2. from the largest or lower accounts in its own share, such as other users of the same folder
    3. from its own account
    4. if it has to be stored: from all that are above their share, and for an account within its share from any

Accounts above their share thus divide the lent space in proportion. But a block that was never used before takes none
from an account of the same rank, so a scan above its share only replaces its own blocks.

Nothing is computed for a hit on a user's own block. A change of bytes marks its account, and the next decision updates
the rankings with a few binary searches.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from heapq import merge
from itertools import count

from msgspec import Struct, field

from pyalluxio.ids import BlockId, InodeId, file_id_of_block
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.worker.store.accounts import Account, Pool, Priority, Ranking
from pyalluxio.worker.store.block_table import Location
from pyalluxio.worker.store.policy import Policy
from pyalluxio.worker.store.use_order import UseOrder

# Further users have one account together.
ACCOUNTS_MAX = 1_000
IDLE_AFTER_S = 24 * 3600.0
# An empty account still has its history, which lets it recognize a loop.
EMPTY_KEPT_S = 3600.0
# So many accounts have the whole memory of a policy; more divide it, down to the minimum.
MEMORIES, MEMORY_SHARE_MIN = 4, 1 / 32
REMEMBERED_MAX, UNPLACED_MAX = 16_384, 200_000
_UNLIMITED = 1 << 62


class Quota(Struct, frozen=True):
    """Sizes are for the whole cluster; None means not set."""

    cached_bytes: int | None = None
    pinned_bytes: int | None = None
    priority: Priority | None = None


class Rules(Struct, frozen=True):
    """What the master has set.

    users           their values include those of `default`
    folder_of_path  the folder with a quota for a path in an under storage, which applies to all below it
    """

    cluster_bytes: int
    unevictable_fraction: float = 1.0
    user_unevictable_fraction: float = 1.0
    default: Quota = Quota()
    users: Mapping[str, Quota] = field(default_factory=dict)
    folders: Mapping[str, Quota] = field(default_factory=dict)
    folder_of_path: Mapping[str, str] = field(default_factory=dict)


class Demand(Struct, frozen=True):
    """Who needs space for a block.

    is_new     the block was not used before
    is_pinned  it cannot be evicted, so it counts towards the limits on such blocks
    """

    account: Account
    is_new: bool = False
    is_pinned: bool = False


_Offer = tuple[Iterable[Account], int]  # accounts, and how many bytes they give together


class Shares:
    """The accounts of one store. While `rules` is None, every new block goes to `unowned`."""

    def __init__(self, unowned: Account, new_orders: Callable[[], dict[Location, UseOrder]]) -> None:
        self.rules: Rules | None = None
        self.capacity_bytes = 0
        self.unowned = unowned
        self.accounts = {unowned.number: unowned}
        self.is_divided = False  # there are rules, or blocks in several accounts
        self.changed: set[Account] = set()  # the store adds each account whose bytes it changes
        self.unplaced: dict[InodeId, None] = {}  # files to ask the master about, the oldest first
        self._by_name: dict[tuple[str | None, str], Account] = {(None, ""): unowned}
        self._new_orders = new_orders
        self._numbers = count(1)
        self._now_s = 0.0
        self._readers: BoundedMap[BlockId, tuple[str | None, str | None]] = BoundedMap(REMEMBERED_MAX)  # user, folder
        self._places: BoundedMap[InodeId, tuple[str | None, str]] = BoundedMap(REMEMBERED_MAX)  # pinner, folder
        self._regroup()

    # --- rules ------------------------------------------------------------------------------------------------------

    def configure(self, rules: Rules | None, capacity_bytes: int) -> None:
        """Follow new rules. Nothing is evicted until a block needs space."""
        if (rules, capacity_bytes) != (self.rules, self.capacity_bytes):
            self.rules, self.capacity_bytes = rules, capacity_bytes
            self._regroup()

    def tick(self, now_s: float) -> None:
        """Notice idle and empty accounts; call it every few seconds."""
        is_first, self._now_s, is_changed = not self._now_s, now_s, False
        for account in list(self.accounts.values()):
            if is_first or account.policy.clock != account.seen_clock:
                account.seen_clock, account.used_at_s = account.policy.clock, now_s
            idle_s = now_s - account.used_at_s
            is_needless = self.rules is None or len(self.accounts) >= ACCOUNTS_MAX or idle_s > EMPTY_KEPT_S
            if is_needless and not account.block_count and account is not self.unowned:
                del self.accounts[account.number], self._by_name[account.user, account.folder]
                is_changed = True
            elif account.is_idle != (idle_s > IDLE_AFTER_S):
                account.is_idle, is_changed = not account.is_idle, True
        if is_changed:
            self._regroup()
        for account in self.accounts.values():
            account.policy.memory_share = max(MEMORY_SHARE_MIN, min(1.0, MEMORIES / len(self.accounts)))

    def quota_of(self, user: str | None) -> Quota:
        return Quota() if self.rules is None or user is None else self.rules.users.get(user, self.rules.default)

    def _scaled(self, size_bytes: int | None) -> int | None:
        if size_bytes is None or self.rules is None:
            return None
        return size_bytes * self.capacity_bytes // max(1, self.rules.cluster_bytes, self.capacity_bytes)

    # --- who is charged ---------------------------------------------------------------------------------------------

    def account(self, user: str | None, folder: str) -> Account:
        """Return the account of a user in a folder, and open it if necessary."""
        found = self._by_name.get((user, folder))
        if found is None and user and len(self.accounts) >= ACCOUNTS_MAX:
            return self.account("", folder)
        if found is None:
            user, orders = user and str(user), self._new_orders()  # a plain name, without its credential
            policy = Policy(list(orders.values()), self.capacity_bytes, is_lru=self.unowned.policy.is_lru)
            found = self._by_name[user, folder] = Account(next(self._numbers), user, folder, orders, policy)
            found.used_at_s = self._now_s
            self.accounts[found.number], self.is_divided = found, True
            self._assign(found)
        return found

    def expect(self, block_id: BlockId, user: str | None, ufs_path: str = "") -> None:
        """Note for whom a block may be created next. Its path in the storage tells its folder until the master does."""
        if self.rules is None:
            return
        folder = self._readers.pop(block_id, (None, None))[1]
        if ufs_path and self.rules.folder_of_path:
            while ufs_path and ufs_path not in self.rules.folder_of_path:
                ufs_path = ufs_path.rpartition("/")[0]
            folder = self.rules.folder_of_path.get(ufs_path, "")
        self._readers[block_id] = user, folder

    def payer(self, block_id: BlockId) -> Account:
        """Return the account for a block that is not here. That of a pinned file belongs to the user who pinned it."""
        if self.rules is None:
            return self.unowned
        user, guessed = self._readers.get(block_id, (None, None))
        pinner, folder = self._places.get(file_id_of_block(block_id), (None, guessed or ""))
        account = self.account(user if pinner is None else pinner, folder if folder in self.rules.folders else "")
        if account.is_idle:
            account.is_idle, account.used_at_s = False, self._now_s
            self._regroup()
        return account

    def current(self, account: Account, block_id: BlockId) -> Account:
        """Return the account for a block that was begun in `account`: the master may have placed its file since."""
        if self.rules is None:
            return self.unowned
        pinner, folder = self._places.get(file_id_of_block(block_id), (None, account.folder))
        return self.account(account.user if pinner is None else pinner, folder)

    def heir(self, holder: Account, user: str, length_bytes: int) -> Account | None:
        """Return the account that takes over a block which another user reads: if it is safer there."""
        if self.rules is None:
            return None
        reader = self.account(user, holder.folder)
        if reader is holder or holder.priority is Priority.IDLE:
            return None if reader is holder else reader
        self._settle()
        equal_bytes = self._equal_bytes(reader, 0)
        is_safer = self._fill(reader, length_bytes, equal_bytes)[0] <= 1 < self._fill(holder, 0, equal_bytes)[0]
        return reader if is_safer else None

    def is_placed(self, file_id: InodeId) -> bool:
        return file_id in self._places

    def reader_of(self, block_id: BlockId) -> str | None:
        return self._readers.get(block_id, (None, None))[0]

    def remember_place(self, file_id: InodeId, pinner: str | None, folder: str) -> None:
        self._places[file_id] = pinner, folder

    def forget_places(self, file_ids: Iterable[InodeId] | None = None) -> None:
        """Forget what the master has said about files that were moved, pinned or unpinned; by default about all."""
        for file_id in list(self._places) if file_ids is None else file_ids:
            self._places.pop(file_id, None)

    def ask_about(self, file_id: InodeId) -> None:
        if self.rules is not None and file_id not in self._places and len(self.unplaced) < UNPLACED_MAX:
            self.unplaced[file_id] = None

    # --- who gives way ----------------------------------------------------------------------------------------------

    def claimable_bytes(self, demand: Demand, length_bytes: int) -> int:
        """Return how much other accounts would give; the count stops once it covers `length_bytes`."""
        self._settle()
        given: dict[Account, int] = {}
        for accounts, offered_bytes in self._offers(demand, length_bytes):
            _take(given, accounts, offered_bytes, _evictable_bytes, length_bytes - sum(given.values()), is_exact=False)
            if sum(given.values()) >= length_bytes:
                break
        return sum(given.values())

    def donors(
        self, demand: Demand, length_bytes: int, missing_bytes: int, evictable_of: Callable[[Account], int]
    ) -> tuple[int, dict[Account, int]] | None:
        """Return how many bytes each account gives so that `missing_bytes` become free; None if they cannot.

        The first result ranks the answers for several directories: the lowest hurts least.

        evictable_of  how much an account can give now, in the directory in question
        """
        self._settle()
        given: dict[Account, int] = {}
        rank = 0
        for accounts, offered_bytes in self._all_offers(demand, length_bytes):
            rank += not given
            missing_bytes -= _take(given, accounts, offered_bytes, evictable_of, missing_bytes, is_exact=True)
            if missing_bytes <= 0:
                return rank, given
        return None

    def _offers(self, demand: Demand, length_bytes: int) -> Iterator[_Offer]:
        """Yield the steps 1 and 2 of the order above."""
        own = demand.account
        equal_bytes = self._equal_bytes(own, length_bytes)
        fill, binding = self._fill(own, length_bytes, equal_bytes)
        for are_above in (True,) if fill > 1 else (True, False):
            for priority in Priority:
                is_same_standing = are_above == (fill > 1)
                is_same_rank = is_same_standing and priority == own.priority
                if (is_same_standing and priority > own.priority) or (is_same_rank and are_above and demand.is_new):
                    break
                yield from self._fuller(priority, fill if is_same_rank else float(are_above), equal_bytes, binding)
        for members in binding.members[: own.priority]:
            yield members, _UNLIMITED
        for other in binding.members[own.priority]:
            if other.used_bytes <= own.used_bytes + length_bytes:
                break
            yield (other,), other.used_bytes - own.used_bytes - length_bytes

    def _all_offers(self, demand: Demand, length_bytes: int) -> Iterator[_Offer]:
        own = demand.account
        yield from self._offers(demand, length_bytes)
        yield (own,), _UNLIMITED
        equal_bytes = self._equal_bytes(own, length_bytes)
        fill, binding = self._fill(own, length_bytes, equal_bytes)
        for members in binding.members:
            yield members, _UNLIMITED
        # A superuser has promised this space for pins, even if it exceeds the user's share.
        promised_bytes = (self._scaled(self.quota_of(own.user).pinned_bytes) or 0) if demand.is_pinned else 0
        is_entitled = fill <= 1 or self._users[own.user].unevictable_bytes + length_bytes <= promised_bytes
        for floor in (1.0, 0.0) if is_entitled else (1.0,):
            for priority in Priority:
                yield from self._fuller(priority, floor, equal_bytes, binding)

    def _fuller(self, priority: Priority, floor: float, equal_bytes: int, excluded: Pool) -> Iterator[_Offer]:
        """Yield what the pools can give without falling below the fill `floor`, the fullest first."""

        def fill_of(pool: Pool) -> float:
            return pool.used_bytes / _share_bytes(pool, equal_bytes)

        with_quota, with_equal_share = self._with_quota[priority], self._with_equal_share[priority]
        if not (with_quota or with_equal_share):
            return
        for pool in merge(with_quota, with_equal_share, key=fill_of, reverse=True):
            surplus_bytes = pool.used_bytes - round(floor * _share_bytes(pool, equal_bytes))
            if fill_of(pool) <= floor:
                return
            if pool is not excluded:
                yield pool.members[priority], surplus_bytes + (pool.share_bytes == 0)

    def _fill(self, account: Account, more_bytes: int, equal_bytes: int) -> tuple[float, Pool]:
        """Return the highest fill among the shares of an account, once it has `more_bytes`, and that share."""
        fills = [(pool.used_bytes + more_bytes) / _share_bytes(pool, equal_bytes) for pool in account.pools]
        return max(fills), account.pools[fills.index(max(fills))]

    def _equal_bytes(self, account: Account, more_bytes: int) -> int:
        """Return the share of a user without a quota: an equal part of the space that quotas do not claim now."""
        pool = account.pools[0]
        claimed_bytes = min(self._claimed_bytes, self._with_any_quota.used_bytes)
        if all(each.share_bytes is not None and each.used_bytes < each.share_bytes for each in account.pools):
            claimed_bytes += more_bytes
        user_count = self._equal_count + (pool.share_bytes is None and not pool.used_bytes)
        return (self.capacity_bytes - claimed_bytes) // max(1, user_count)

    # --- blocks that cannot be evicted ------------------------------------------------------------------------------

    def unevictable_room_bytes(self) -> int:
        """Return how many further bytes may be pinned or unpersisted; negative if there are too many."""
        self._settle()
        fraction = 1.0 if self.rules is None else self.rules.unevictable_fraction
        return int(fraction * self.capacity_bytes) - self._all.unevictable_bytes

    def refusal(self, account: Account, more_bytes: int, block_bytes: int) -> str:
        """Return why a block that cannot be evicted may not grow from `block_bytes`; "" if it may."""
        if self.rules is None or more_bytes <= 0:
            return ""
        if more_bytes > (room_bytes := self.unevictable_room_bytes()):
            held_bytes = self._all.unevictable_bytes
            return (
                f"{held_bytes} bytes of this worker are pinned or have no other copy, and "
                f"alluxio.master.quota.unevictable.ratio allows {held_bytes + room_bytes}. Unpin, persist or delete "
                "files, or write with CACHE_THROUGH."
            )
        quota, held_bytes = self.quota_of(account.user), self._users[account.user].unevictable_bytes
        bytes_max = int(self.rules.user_unevictable_fraction * self.capacity_bytes)
        if (share_bytes := self._scaled(quota.cached_bytes)) is not None:
            bytes_max = min(bytes_max, share_bytes)
        bytes_max = max(bytes_max, self._scaled(quota.pinned_bytes) or 0)
        # A share may be smaller than a block, so every user may have one.
        if account.user is None or held_bytes <= block_bytes or held_bytes + more_bytes <= bytes_max:
            return ""
        return (
            f"user {account.user} has {held_bytes} bytes on this worker that are pinned or have no other copy, and "
            f"may have {bytes_max}. Unpin, persist or delete files, write with CACHE_THROUGH, or ask a superuser for "
            f"`alluxio quota set --user {account.user} --pinned SIZE`."
        )

    def usage(self) -> tuple[Mapping[str | None, Pool], Mapping[str, Pool]]:
        """Return the sums of each user and of each folder."""
        self._settle()
        return self._users, self._folders

    # --- the sums and rankings --------------------------------------------------------------------------------------

    def _regroup(self) -> None:
        """Put all accounts into new pools."""
        self.is_divided = self.rules is not None or len(self.accounts) > 1
        self._users: dict[str | None, Pool] = {}
        self._folders: dict[str, Pool] = {}
        self._equal_shares: dict[str, Pool] = {}
        self._all, self._with_any_quota, self._without_share = Pool(0), Pool(0), Pool(0)
        self._with_quota: list[Ranking[Pool]] = [Ranking() for _ in Priority]  # by fill
        self._with_equal_share: list[Ranking[Pool]] = [Ranking() for _ in Priority]  # by bytes
        self._claimed_bytes = 0  # of all quotas, as far as they are used
        self._equal_count = 0  # of the users who have blocks in an equal share
        self.changed.clear()
        for account in self.accounts.values():
            self._assign(account)

    def _assign(self, account: Account) -> None:
        user, folder, rules = account.user, account.folder, self.rules
        of_user, of_folder = self.quota_of(user), Quota() if rules is None else rules.folders.get(folder, Quota())
        if user not in self._users:
            self._users[user] = Pool(self._scaled(of_user.cached_bytes))
        if folder not in self._folders:
            self._folders[folder] = Pool(self._scaled(of_folder.cached_bytes))
        sums = self._users[user], self._folders[folder]
        is_idle = account.is_idle or user is None or rules is None
        account.priority = Priority.IDLE if is_idle else of_folder.priority or of_user.priority or Priority.NORMAL
        account.pools = tuple(pool for pool in sums if pool.share_bytes is not None)
        if account.pools:
            other = self._with_any_quota
        elif rules is None and account is self.unowned:  # the other accounts are being dissolved
            other, account.priority = Pool(_UNLIMITED), Priority.NORMAL
        elif is_idle or user is None:
            other = self._without_share
        else:
            other = self._equal_shares.get(user) or self._equal_shares.setdefault(user, Pool(None))
        account.pools = account.pools or (other,)
        account.sums, account.counted = (*sums, other, self._all), (0, 0)
        self.changed.add(account)

    def _settle(self) -> None:
        """Bring the sums and rankings up to date with the accounts that have changed."""
        while self.changed:
            account = self.changed.pop()
            used_bytes, evictable_bytes = account.used_bytes, account.evictable_bytes
            unevictable_bytes = account.committed_bytes - evictable_bytes + account.reserved_pinned_bytes
            self._count_claims(account, -1)
            for pool in account.sums:
                pool.used_bytes += used_bytes - account.counted[0]
                pool.unevictable_bytes += unevictable_bytes - account.counted[1]
            account.counted = used_bytes, unevictable_bytes
            self._count_claims(account, 1)
            for pool in account.pools:
                pool.members[account.priority].set(account, used_bytes if evictable_bytes else None)
                rankings = self._with_equal_share if pool.share_bytes is None else self._with_quota
                for ranking, members in zip(rankings, pool.members, strict=True):
                    ranking.set(pool, pool.used_bytes / _share_bytes(pool, 1) if members else None)

    def _count_claims(self, account: Account, sign: int) -> None:
        for pool in account.pools:
            if pool.share_bytes is None:
                self._equal_count += sign * (pool.used_bytes > 0)
            else:
                self._claimed_bytes += sign * min(pool.used_bytes, pool.share_bytes)


def _share_bytes(pool: Pool, equal_bytes: int) -> int:
    """Return a share, but at least one byte, so that a fill is finite."""
    return max(1, equal_bytes if pool.share_bytes is None else pool.share_bytes)


def _evictable_bytes(account: Account) -> int:
    return account.evictable_bytes


def _take(
    given: dict[Account, int],
    accounts: Iterable[Account],
    offered_bytes: int,
    evictable_of: Callable[[Account], int],
    missing_bytes: int,
    *,
    is_exact: bool,
) -> int:
    """Add one offer to `given`, and return the further bytes. It ends at `missing_bytes`, or with the account there."""
    taken_bytes = 0
    for account in accounts:
        before = given.get(account, 0)
        more_bytes = min(offered_bytes, evictable_of(account)) - before
        if is_exact:
            more_bytes = min(more_bytes, missing_bytes - taken_bytes)
        if more_bytes > 0:
            given[account] = before + more_bytes
            taken_bytes += more_bytes
        offered_bytes -= given.get(account, 0)
        if offered_bytes <= 0 or taken_bytes >= missing_bytes:
            break
    return taken_bytes
