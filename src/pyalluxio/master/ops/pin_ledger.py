"""The pinned bytes of each user and folder, and the limits on them. No I/O and no clock.

The sums are not in the journal: every master derives them from the table PINNED, and follows each commit
(`cluster/shares.py`). An operation also notes its pins at once, so the next one in the same batch sees them. If that
batch is discarded, the next commit corrects the sums.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable
from sys import intern

from msgspec import Struct

from pyalluxio.master.id_map import IdMap
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import path_of
from pyalluxio.master.state.intents import PINNER
from pyalluxio.master.state.quotas import NO_QUOTA, Quota, Quotas
from pyalluxio.master.state.tx import INODES, PINNED, ReadTx

FRACTION = "alluxio.master.quota.unevictable.ratio"
USER_FRACTION = "alluxio.master.quota.user.unevictable.ratio"


class Pin(Struct, frozen=True, gc=False):
    """What one pinned file is charged; `folder` is "" outside of all folders with a quota."""

    user: str
    folder: str
    size_bytes: int


class Charges:
    """Sums of pinned bytes."""

    def __init__(self) -> None:
        self.total_bytes = 0
        self.users: Counter[str] = Counter()
        self.folders: Counter[str] = Counter()

    def add(self, pin: Pin | None, sign: int = 1) -> None:
        if pin is None:
            return
        self.total_bytes += sign * pin.size_bytes
        for sums, name in ((self.users, pin.user), (self.folders, pin.folder)):
            sums[name] += sign * pin.size_bytes
            if not sums[name]:
                del sums[name]


def pinner_of(inode: Inode) -> str:
    """Return the user who is charged for a pin: the recorded one, or else the owner."""
    recorded = inode.xattr and inode.xattr.get(PINNER)
    return recorded.decode("utf-8", "replace") if recorded else inode.owner


def bytes_of(file: Inode) -> int:
    """Return the bytes of one copy of a file; while it is being written, those of its full blocks."""
    return max(0, file.length_bytes if file.completed else (len(file.block_ids) - 1) * file.block_size_bytes)


class PinLedger:
    """The pins of one master. While shares are off, it counts nothing and limits nothing."""

    def __init__(
        self, capacity_bytes: Callable[[], int], fraction: float, user_fraction: float, *, is_always_on: bool
    ) -> None:
        """The cache's size, or 0 if unknown; the fractions of it for all pins, and for a user without a quota."""
        self.fraction = fraction
        self.user_fraction = min(user_fraction, fraction)
        self._is_always_on = is_always_on
        self.capacity_bytes = capacity_bytes
        self.quotas = Quotas({})
        self.is_on = is_always_on
        self.refused_count = 0
        self.clear()

    def clear(self) -> None:
        """Forget all pins; `is_counted` is False until the caller has refreshed them again."""
        self.is_counted = False
        self.charges = Charges()
        self._pins: IdMap[Pin] = IdMap()
        self._uncommitted: set[int] = set()

    def set_quotas(self, quotas: Quotas) -> None:
        self.quotas, self.is_on = quotas, self._is_always_on or bool(quotas.by_holder)
        if not self.is_on:
            self.clear()

    def pin_of(self, file_id: int) -> Pin | None:
        return self._pins.get(file_id)

    def folder_of(self, tx: ReadTx, file: Inode) -> str:
        return self.quotas.folder_of(path_of(tx, file)) if self.quotas.folders else ""

    # --- counting ---------------------------------------------------------------------------------------------------

    def note(self, tx: ReadTx, file_id: int) -> None:
        """Count a file as it is in the open transaction."""
        if self.is_on:
            self._uncommitted.add(file_id)
            self.refresh(tx, (file_id,))

    def committed(self, tx: ReadTx, changed: Iterable[int]) -> None:
        uncommitted, self._uncommitted = self._uncommitted, set()
        self.refresh(tx, uncommitted.union(changed))

    def recount(self, tx: ReadTx, file_ids: Iterable[int]) -> None:
        """Count files as they are committed, except those that the open transaction has changed."""
        self.refresh(tx, (file_id for file_id in file_ids if file_id not in self._uncommitted))

    def refresh(self, tx: ReadTx, file_ids: Iterable[int]) -> None:
        for file_id in file_ids:
            self.charges.add(self._pins.pop(file_id), -1)
            if tx.get(PINNED, file_id) and (file := tx.get(INODES, file_id)) is not None:
                size_bytes = bytes_of(file) * max(1, file.replication_min)
                pin = self._pins[file_id] = Pin(intern(pinner_of(file)), intern(self.folder_of(tx, file)), size_bytes)
                self.charges.add(pin)

    # --- limits -----------------------------------------------------------------------------------------------------

    def total_bytes_max(self) -> int | None:
        return int(self.fraction * capacity_bytes) if (capacity_bytes := self.capacity_bytes()) else None

    def user_limit(self, user: str) -> tuple[int, str] | None:
        """Return how many bytes a user may pin, and the name of that limit."""
        limit = _limit_of(self.quotas.of_user(user))
        if self.quotas.of_user(user).pinned_bytes is not None or not (capacity_bytes := self.capacity_bytes()):
            return limit
        by_fraction = int(self.user_fraction * capacity_bytes), f"limit for one user ({USER_FRACTION})"
        return by_fraction if limit is None else min(limit, by_fraction)

    def folder_limit(self, folder: str) -> tuple[int, str] | None:
        return _limit_of(self.quotas.folders.get(folder, NO_QUOTA))

    def refusal(self, path: str, more: Charges) -> str:
        """Return why so many further bytes cannot be pinned; "" if they can. Sums that fall are never refused."""
        for holders, sums, limit_of, words, option in (
            (more.users, self.charges.users, self.user_limit, "user", "--user"),
            (more.folders, self.charges.folders, self.folder_limit, "folder", "--folder"),
        ):
            for name, more_bytes in holders.items():
                if more_bytes > 0 and (limit := limit_of(name)) is not None and sums[name] + more_bytes > limit[0]:
                    return (
                        f'Cannot pin {more_bytes:,} more bytes at "{path}": {words} {name} has {sums[name]:,} bytes '
                        f"pinned, and the {limit[1]} is {limit[0]:,} bytes. Unpin other files, or ask a superuser for "
                        f"`alluxio quota set {option} {name} --pinned SIZE`."
                    )
        total_bytes, bytes_max = self.charges.total_bytes, self.total_bytes_max()
        if more.total_bytes > 0 and bytes_max is not None and total_bytes + more.total_bytes > bytes_max:
            return (
                f'Cannot pin {more.total_bytes:,} more bytes at "{path}": the cluster has {total_bytes:,} bytes '
                f"pinned, and {FRACTION}={self.fraction:g} allows {bytes_max:,} bytes. Unpin other files, or add "
                "workers."
            )
        return ""


def _limit_of(quota: Quota) -> tuple[int, str] | None:
    """Pinned bytes cannot be taken back, so a quota for cached bytes also limits them, unless they have their own."""
    if quota.pinned_bytes is not None:
        return quota.pinned_bytes, "quota for pinned bytes"
    return None if quota.cached_bytes is None else (quota.cached_bytes, "quota for cached bytes")
