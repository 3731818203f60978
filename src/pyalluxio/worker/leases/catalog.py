"""Writes the table of the objects that a worker owns (`object_table.py`), and applies claims to it.

Rule 1: an id stands for one version of one object. Masters hear of its block only once its row has been handed over.
Rule 2: a claim makes rows void. They keep their bytes until a release, or until an inode has taken them (`copies.py`).
Rule 3: all rows are void when the holder changes, since it may have missed claims.
Rule 4: a row outlives its block for a while, so that the eviction policy recognizes an object that returns.
Rule 5: where others have asked the bucket while this worker was away, its rows are *bypassed*: they are void, and
        do not count even in an outage.
Rule 6: once others have asked the bucket, the rows in the slots that this worker has lost are void, too.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections import deque
from collections.abc import Iterable, Iterator, Sequence
from contextlib import ExitStack
from itertools import islice, takewhile
from typing import Any

from msgspec import Struct, field, msgpack
from msgspec.structs import replace

from pyalluxio.ids import BlockId, InodeId
from pyalluxio.path import ROOT, parent, relative, upwards
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.runtime.system_calls import memfd_create
from pyalluxio.ufs.key_order import END
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import PATH_BYTES_MAX, RELEASE, Renewal, Trees, claimed_by, joined_slots
from pyalluxio.worker.leases import table
from pyalluxio.worker.leases.folder_leases import FolderLease, FolderLeases
from pyalluxio.worker.leases.object_table import HEAD, IDS, Form, ObjectsHead, Row, decode_row, form_in, id_key
from pyalluxio.worker.leases.table_writer import SIZE, bytes_in
from pyalluxio.worker.store import BlockStore
from pyalluxio.worker.store.withheld import top_folder

log = logging.getLogger(__name__)

SPARE_BYTES = 256 << 20  # for the pages that a transaction copies
STEP_ROWS = 500
ROWS_PER_BLOCK = 3  # as far as the policy remembers
ROWS_MIN = 150_000
RELEASED_MAX = 10_000
MOUNTS_MAX = 1000
UNSAVED_MAX = 200_000

Change = tuple[bytes, bytes | None]


class State(Struct):
    """What a catalog knows beside its rows.

    trees, slots     where it may have rows, which it tells each leader
    holder           under which its rows count
    may_have_inodes  its rows were saved, but not at the end of their holder: some may have been handed over since
    settings         the `objectSettings` of the leader, from which their forms follow
    overtaken_ms     trees, with the time of `Catalog.now_s` before which their rows must not have been confirmed
    last_bypass      see `RenewResponse`
    """

    cluster_id: str = ""
    holder: int = 0
    stamp: int = 0
    trees: list[str] = field(default_factory=list)
    slots: bytes = b""
    may_have_inodes: bool = False
    settings: int = 0
    highest_container: int = 0
    overtaken_ms: dict[str, int] = field(default_factory=dict)
    last_bypass: int = 0


class Catalog:
    """`open` it in the main process, and `close` it. Its methods raise lmdb.Error.

    containers  for the ids of new rows
    forgotten   where this process has dropped rows that no inode has replaced
    unwanted    blocks whose rows are gone; remove and `disclose` them
    unsaved     the changes for the log; None if there were too many, so that all has to be saved
    """

    def __init__(self, store: BlockStore) -> None:
        self.environment: Any = None
        self.head = ObjectsHead()
        self.state = State()
        self.leases = FolderLeases()
        self.containers: deque[int] = deque()
        self.forgotten = Trees()
        self.unwanted: deque[BlockId] = deque()
        self.unsaved: list[Change] | None = []
        self.has_changed = asyncio.Event()  # since the caller has cleared it
        self._store = store
        self._files = ExitStack()
        self._swept_key = IDS
        self._forms: BoundedMap[str, Form] = BoundedMap(MOUNTS_MAX)  # the latest one, by the URI of its mount
        self._has_warned = False
        self._has_saved_rows = False  # and no renewal yet
        self._released: BoundedMap[str, str] = BoundedMap(RELEASED_MAX)  # trees, with the position that is reached

    def open(self, size_bytes: int, data: int | None = None) -> None:
        """Begin with an empty table, or with the saved one in `data`; then call `resume`. Raises OSError, too."""
        self._files.callback(os.close, data := memfd_create("objects") if data is None else data)
        self._files.callback(os.close, lock := memfd_create("object-readers"))
        self.environment = self._files.enter_context(table.open_environment(data, lock, 2 * size_bytes + SPARE_BYTES))
        self.descriptors = (data, lock)
        self._size_bytes = size_bytes

    def resume(self, state: State, head: ObjectsHead) -> None:
        self.state = state
        self.leases = FolderLeases(state.stamp)
        self._write_head(head)
        self._has_saved_rows = self.row_count > 0
        with self.environment.begin() as tx:
            for key, record in _following(tx, b"/", b"/"):
                row = decode_row(record)
                self._note_row(key.decode(), row, form_in(tx, row))

    def _note_row(self, path: str, row: Row, form: Form) -> None:
        self._store.withhold(row.block_id, top_folder(path, form.mount_point))
        self.leases.used.add(parent(path))
        if self._forms.get(form.mount_uri) is not form:
            self._forms[form.mount_uri] = form

    def close(self) -> None:
        self.environment = None
        self._files.close()

    def now_s(self) -> float:
        return table.boot_time_s() + self.head.shift_s

    def set_places(self, places: Sequence[tuple[bytes, bool]]) -> None:
        if tuple(places) != self.head.places:
            self._write_head(replace(self.head, places=tuple(places)))

    # --- reading ----------------------------------------------------------------------------------------------------

    @property
    def row_count(self) -> int:
        """A few too many, if there are many forms."""
        return 0 if self.environment is None else int(self.environment.stat()["entries"] - 1) // 2

    @property
    def is_full(self) -> bool:
        return bytes_in(self.environment) >= self._size_bytes

    def get(self, path: str) -> Row | None:
        with self.environment.begin() as tx:
            return None if (record := tx.get(path.encode())) is None else decode_row(record)

    def form_of(self, row: Row) -> Form:
        with self.environment.begin() as tx:
            return form_in(tx, row)

    def find_object(self, mount_uri: str, ufs_path: str) -> tuple[str, Row] | None:
        """Return the path and row of an object by its place in a storage."""
        if (form := self._forms.get(mount_uri)) is None or self.environment is None:
            return None
        path = form.path_of(ufs_path)
        row = self.get(path) if len(path.encode()) <= PATH_BYTES_MAX else None
        return (path, row) if row and self.form_of(row).ufs_path(path) == ufs_path else None

    def path_of(self, block_id: int) -> str | None:
        if block_id not in self._store.unreported or self.environment is None:
            return None
        with self.environment.begin() as tx:
            return None if (path := tx.get(id_key(block_id))) is None else str(path.decode())

    def is_void(self, path: str, row: Row) -> bool:
        return self.head.is_void(path.encode(), row)

    def is_bypassed(self, path: str, row: Row) -> bool:
        trees = self.state.overtaken_ms
        return bool(trees) and any(row.confirmed_s * 1000 < trees[top] for top in upwards(path) if top in trees)

    def rows(
        self, folder: str, after: str = "", upto: str = END, *, recursive: bool = True, count_max: int = STEP_ROWS
    ) -> list[tuple[str, Row]]:
        """Return the first paths and rows behind a position in a folder."""
        prefix = folder.rstrip("/").encode() + b"/"
        start = prefix + after.encode() + b"\0"
        last = prefix + upto.encode()
        found = list[tuple[str, Row]]()
        with self.environment.begin() as tx, tx.cursor() as cursor:
            while len(found) < count_max and cursor.set_range(start[: PATH_BYTES_MAX + 1]):
                if not (key := cursor.key()).startswith(prefix) or key > last:
                    break
                if (slash := -1 if recursive else key.find(b"/", len(prefix))) < 0:
                    found.append((key.decode(), decode_row(cursor.value())))
                start = key + b"\0" if slash < 0 else key[:slash] + b"0"  # "0" follows the slash
        return found

    def ids_after(self, block_id: int, count_max: int) -> list[BlockId]:
        with self.environment.begin() as tx:
            following = islice(_following(tx, id_key(block_id + 1), IDS), count_max)
            return [BlockId(int.from_bytes(key[1:])) for key, _ in following]

    def declaration(self) -> pb.Owned:
        return pb.Owned(trees=self.state.trees, slots=self.state.slots, highestContainer=self.state.highest_container)

    # --- writing ----------------------------------------------------------------------------------------------------

    def put(self, path: str, row: Row, form: Form) -> None:
        """Add or replace a row. The caller has a lease for it, and no claim has come since it asked the bucket."""
        key = path.encode()
        row.stamp = self.leases.next_stamp()
        row.form = form.key
        changes: list[Change] = [(key, msgpack.encode(row))]
        with self.environment.begin(write=True) as tx:
            old = None if (record := tx.get(key)) is None else decode_row(record).block_id
            if tx.get(form.key) is None:
                changes.insert(0, (form.key, form.serialized))
            if old != row.block_id:
                changes += [(id_key(row.block_id), key), *([] if old is None else [(id_key(old), None)])]
            apply(tx, changes)
        self._log(changes)
        self._note_row(path, row, form)
        if old is not None and old != row.block_id:
            self.unwanted.append(old)

    def update(self, rows: Iterable[tuple[str, Row]]) -> None:
        """Write the ages of rows, or that they are void. That is not logged, since a crash voids them all."""
        with self.environment.begin(write=True) as tx:
            apply(tx, [(path.encode(), msgpack.encode(row)) for path, row in rows])

    def remove(self, rows: Sequence[tuple[str, Row]], *, keeps_blocks: bool = False) -> None:
        """Delete rows. With `keeps_blocks`, the caller has to `disclose` these."""
        changes: list[Change] = [(key, None) for path, row in rows for key in (path.encode(), id_key(row.block_id))]
        with self.environment.begin(write=True) as tx:
            apply(tx, changes)
        self._log(changes)
        for path, row in () if keeps_blocks else rows:
            self.unwanted.append(row.block_id)
            self.forgotten.cover(parent(path))

    def supersede(self, path: str) -> None:
        """Delete the row of an object that this worker has replaced or deleted. Nothing is forgotten by that."""
        if (row := self.get(path)) is not None:
            self.remove([(path, row)], keeps_blocks=True)
            self.unwanted.append(row.block_id)

    def release(self, rows: Sequence[tuple[str, Row]]) -> None:
        """Delete rows whose ids have inodes, and have their blocks reported."""
        self.remove(rows, keeps_blocks=True)
        for _, row in rows:
            self._store.disclose(row.block_id)

    def sweep(self) -> bool:
        """Drop some rows without blocks, the oldest first, if there are too many; return whether to go on."""
        store = self._store
        if self.row_count <= max(ROWS_MIN, ROWS_PER_BLOCK * store.block_count) and not self.is_full:
            return False
        with self.environment.begin() as tx:
            found = list(islice(_following(tx, self._swept_key, IDS), STEP_ROWS))
            uncached = (path for key, path in found if not store.has_blocks_of(InodeId(int.from_bytes(key[1:]))))
            rows = [(path.decode(), decode_row(tx.get(path))) for path in uncached]
        self._swept_key = found[-1][0] + b"\0" if len(found) == STEP_ROWS else IDS
        self.remove(rows)
        if self._swept_key == IDS and self.is_full and not self._has_warned:
            self._has_warned = True
            log.warning("Owned objects fill %d MB, so further ones get inodes. Raise %s", self._size_bytes >> 20, SIZE)
        return self._swept_key != IDS

    def drop_released(self) -> bool:
        """Drop some of the void rows in released trees; return whether there were any trees."""
        if (top := next(iter(self._released), None)) is None:
            return False
        rows = self.rows(top, self._released.pop(top))
        self.remove([(path, row) for path, row in rows if self.is_void(path, row)])
        if len(rows) == STEP_ROWS:
            self._released[top] = relative(rows[-1][0], top)
        return True

    def _log(self, changes: list[Change]) -> None:
        if changes:
            self.has_changed.set()
        if self.unsaved is not None:
            self.unsaved += changes
            if len(self.unsaved) > UNSAVED_MAX:
                self.unsaved = None

    def _write_head(self, head: ObjectsHead) -> None:
        with self.environment.begin(write=True) as tx:
            tx.put(HEAD, msgpack.encode(head))
        self.head = head

    # --- leases and claims ------------------------------------------------------------------------------------------

    def take_leases(self, reply: pb.OpenResponse, stamp: int, asked_s: float) -> None:
        """Apply an OpenResponse of the leadership that has renewed this holder last, which knows of its leases."""
        self.containers += reply.containers
        self.state.highest_container = max((self.state.highest_container, *reply.containers))
        trees = Trees(dict.fromkeys(self.state.trees, 0))
        slots = reply.slots
        slots = self.state.slots if slots == self.state.slots else slots  # one copy for all leases
        if reply.HasField("movedVersion"):
            self.leases.moved_ids.bits = bytearray(reply.movedIds)
            self.leases.moved_ids.version = reply.movedVersion
        for message in reply.leases:
            self.leases.add(FolderLease(message, slots, stamp, asked_s))
            trees.cover(parent(message.top) if message.isName else message.top)
        if reply.leases:
            self.state.trees = list(trees)
            self.state.slots = joined_slots(self.state.slots, slots)

    def renewed(self, renewal: Renewal, cluster_id: str, settings: int = 0, *, is_void: bool) -> None:
        """Apply the claims of a renewal, before its lease counts."""
        self.environment.reader_check()
        state = self.state
        if state.cluster_id != cluster_id:  # blocks with these ids are other files, and may be their only copies
            while rows := self.rows(ROOT):
                self.release(rows)
            state.cluster_id = cluster_id
            state.trees = []
            state.highest_container = 0
        if is_void or settings != state.settings or (renewal.predecessor or renewal.holder) != state.holder:
            self.claim(ROOT, is_tree=True)
            self.containers.clear()
            state.may_have_inodes |= self._has_saved_rows
        self._has_saved_rows = False
        state.holder = renewal.holder
        state.settings = settings
        for path, is_tree in filter(None, map(claimed_by, renewal.recalled)):
            self.claim(path, is_tree=is_tree)
        self._released.update(
            {scope.removesuffix(RELEASE): "" for scope in renewal.recalled if scope.endswith(RELEASE)}
        )

    def note_bypassed(self, missed: Iterable[str], last_bypass: int) -> None:
        """Apply the trees that were bypassed while this worker was away, before its lease counts."""
        overtaken = Trees(self.state.overtaken_ms)
        for top in missed:
            if self.rows(top, count_max=1):
                self.claim(top, is_tree=True)
                overtaken.add(top, int(self.now_s() * 1000))
        if last_bypass != self.state.last_bypass:
            self.state.overtaken_ms = dict(overtaken)
            self.state.last_bypass = last_bypass
            self._log([(HEAD, msgpack.encode(self.head))] * (self.row_count > 0))  # the state is saved with any change

    def note_slots(self, present: bytes) -> None:
        """Apply rule 6 after a bypass. A new leader that does not count this worker yet gives it no slots at all."""
        kept = int.from_bytes(present, "little")
        if kept and (lost := int.from_bytes(self.state.slots, "little") & ~kept):
            self.leases.end_all()
            moved_slots = joined_slots(self.head.moved_slots, lost.to_bytes(len(self.state.slots), "little"))
            self._write_head(replace(self.head, moved_slots=moved_slots, moved_s=self.now_s()))
            self._log([(HEAD, msgpack.encode(self.head))])

    def claim(self, path: str, *, is_tree: bool) -> None:
        if len(path.encode()) > PATH_BYTES_MAX:
            return
        self.leases.claim(path, is_tree=is_tree)
        rows = [] if (row := self.get(path)) is None else [(path, row)]
        if is_tree:
            rows += self.rows(path)
        if rows:
            self.update((each, replace(row, stamp=0)) for each, row in rows)
        if len(rows) >= STEP_ROWS:
            self._void_tree(path)

    def _void_tree(self, top: str) -> None:
        tops = (tree.decode().removesuffix("/") or ROOT for tree in self.head.void_trees)
        trees = Trees(zip(tops, self.head.void_stamps, strict=True))
        trees.add(top, self.leases.stamp)
        prefixes = tuple(each.rstrip("/").encode() + b"/" for each in trees)
        self._write_head(replace(self.head, void_trees=prefixes, void_stamps=tuple(trees.values())))


def apply(tx: Any, changes: Iterable[Change]) -> None:
    for key, value in changes:
        if value is None:
            tx.delete(key)
        else:
            tx.put(key, value)


def _following(tx: Any, start: bytes, prefix: bytes) -> Iterator[tuple[bytes, bytes]]:
    cursor = tx.cursor()
    return takewhile(lambda item: item[0].startswith(prefix), cursor if cursor.set_range(start) else ())
