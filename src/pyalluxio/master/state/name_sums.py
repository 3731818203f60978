"""A checksum of the names that a load has found in a tree. Pure.

A load leaves its small objects without inodes, so during an outage only the workers know their names. But a worker may
be down, or may have dropped some records, and a listing must not lack files. So the load stores a checksum on the inode
of its folder. If the workers' objects and the inodes together give the same one, no name is missing.

The checksum is a sum with one term for each file and folder from the bucket. What clients have created has inodes that
are never forgotten, and is left out. A deletion or rename through the cluster corrects the sum. Any other difference
makes it fail, until the next load. A name may have only its inode to show such a difference, so the sum ends when the
namespace drops a name that the bucket still has. It also ends when a folder comes from outside, with unknown names.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from zlib import crc32

from msgspec import Struct, msgpack
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath
from pyalluxio.ids import SEQUENCE_MAX, sequence_number
from pyalluxio.journal.entries import DeleteFileEntry, Entry, RenameEntry, UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.state import loaded
from pyalluxio.master.state.inode import STAND_IN_ID
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.intents import LOADED_NAMES
from pyalluxio.master.state.tx import ReadTx

_ONE_NAME = 1 << 32  # so that the sum also depends on the number of names


class NameSum(Struct, array_like=True):
    """youngest_ms  the latest time at which one of these objects was modified"""

    total: int = 0
    youngest_ms: int = 0


class Stored(Struct, frozen=True):
    """The sum on the inode of a folder."""

    top: str
    folder_id: int
    names: NameSum


_decode = msgpack.Decoder(NameSum).decode


def sum_of(named: Iterable[str]) -> int:
    """Return the terms of some paths. That of a folder ends with a slash."""
    return sum(crc32(path.encode(errors="replace")) + _ONE_NAME for path in named)


def is_summed(tx: ReadTx, inode_id: int) -> bool:
    """Return whether an inode or a stand-in comes from its storage."""
    return inode_id == STAND_IN_ID or bool(loaded.stable_id(tx, inode_id))


def stored_above(tx: ReadTx, folder: str) -> list[Stored]:
    """Return the sums of the trees that contain a folder within its mount, the smallest tree first."""
    try:
        found = lookup(tx, folder)
    except InvalidPath:
        return []
    sums = []
    for depth, inode in reversed(list(enumerate(found.inodes))):
        if inode.xattr and LOADED_NAMES in inode.xattr:
            sums.append(Stored(found.path_of(depth), inode.id, _decode(inode.xattr[LOADED_NAMES])))
        if inode.mount_point:
            break
    return sums


def entry_of(folder_id: int, names: NameSum | None) -> UpdateInodeEntry:
    """Return the entry that stores or removes the sum of a folder."""
    strategy = XAttrStrategy.DELETE_KEYS if names is None else XAttrStrategy.UNION_REPLACE
    return UpdateInodeEntry(id=folder_id, xattr={LOADED_NAMES: msgpack.encode(names)}, xattr_update_strategy=strategy)


def ends_above(tx: ReadTx, path: str) -> list[UpdateInodeEntry]:
    """Return the entries that remove all sums which a path counts for."""
    return [entry_of(stored.folder_id, None) for stored in stored_above(tx, path)]


def removals_in(batch: Sequence[Entry]) -> list[DeleteFileEntry | RenameEntry]:
    return [entry for entry in batch if isinstance(entry, (DeleteFileEntry, RenameEntry))]


def corrections(
    committed: ReadTx, tx: ReadTx, removals: Iterable[DeleteFileEntry | RenameEntry]
) -> list[UpdateInodeEntry]:
    """Return the entries that have to follow the deletions and renames of a batch, which `tx` has applied."""
    by_folder, ended = Counter[str](), set[int]()
    for entry in removals:
        slash = "/" * (sequence_number(entry.id) != SEQUENCE_MAX)
        if slash and isinstance(entry, RenameEntry) and entry.path and entry.new_path:
            above = stored_above(tx, paths.parent(entry.new_path))
            ended |= {stored.folder_id for stored in above if not paths.is_below(entry.path, stored.top)}
        if entry.path and is_summed(committed, entry.id):
            by_folder[paths.parent(entry.path)] -= sum_of([entry.path + slash])
            if isinstance(entry, RenameEntry) and entry.new_path:
                by_folder[paths.parent(entry.new_path)] += sum_of([entry.new_path + slash])
    sums: dict[int, NameSum] = {}
    for folder, difference in by_folder.items():
        for stored in stored_above(tx, folder):
            names = sums.get(stored.folder_id, stored.names)
            sums[stored.folder_id] = replace(names, total=names.total + difference)
    return [entry_of(folder_id, names) for folder_id, names in (sums | dict.fromkeys(sorted(ended))).items()]
