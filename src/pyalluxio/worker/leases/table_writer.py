"""Applies the leader's replies to the shared table of `table.py`.

A recall or a listing may concern millions of paths. Such work is done in steps, while recalled paths are hidden.
"""

from __future__ import annotations

import logging
from collections import OrderedDict, deque
from collections.abc import Iterable
from hashlib import blake2b
from typing import Any
from zlib import crc32

from msgspec import Struct, msgpack

from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.wire.leases import PATH_BYTES_MAX, claimed_by, folder_of
from pyalluxio.worker.leases import templates
from pyalluxio.worker.leases.table import HEAD, Head, Leased, decode_leased, permit_key, template_key

log = logging.getLogger(__name__)

SIZE = "alluxio.worker.lease.table.size"
STEP_KEYS = 1000
LISTINGS_MAX = 10_000
# Permits, and statuses of other workers' paths: the leader never says when they are no longer needed.
TRANSIENT_MAX = 20_000
# Templates stay until the table is emptied. Statuses that would need further ones, and long ones, are stored whole.
TEMPLATES_MAX = 50_000
TEMPLATE_BYTES_MAX = 2048
SEEN_ONCE_MAX = 4096


class _Sweep(Struct):
    """A pass over the paths in a folder, which continues at the key `start`."""

    prefix: bytes
    start: bytes
    is_recursive: bool
    # Of a listing:
    upto: bytes = b""
    mount_id: int = 0
    asked_s: float = 0.0


class Suspended(Struct):
    """What the writer of the next process needs beside the table."""

    recalls: list[_Sweep]
    loss_count: int
    template_count: int


class TableWriter:
    """Its methods raise lmdb.Error; the next reply must then be applied as void."""

    def __init__(self, environment: Any, size_bytes: int, suspended: Suspended | None = None) -> None:
        self._environment = environment
        self._size_bytes = size_bytes
        self._head = Head()
        self._recalls: deque[_Sweep] = deque()
        self._listings: deque[_Sweep] = deque(maxlen=LISTINGS_MAX)
        self._transient: OrderedDict[bytes, None] = OrderedDict()
        self._seen_once: BoundedMap[bytes, None] = BoundedMap(
            SEEN_ONCE_MAX
        )  # the keys of templates that are not stored
        self._has_warned = False
        self._serial = self._template_count = 0
        if suspended is None:
            self.clear()
            return
        self._recalls += suspended.recalls
        self._head.loss_count = suspended.loss_count
        self._template_count = suspended.template_count
        self.step()

    def suspend(self) -> Suspended:
        """End the lease for good, and keep only lasting statuses and their templates."""
        with self._environment.begin(write=True) as tx, tx.cursor() as cursor:
            for key in self._transient:
                tx.delete(key)
            start = b"\0"
            while cursor.set_range(start):
                if (first := cursor.key()[0]) in b"/%":
                    start = bytes([first + 1])
                else:
                    cursor.delete()
            tx.put(HEAD, msgpack.encode(Head()))
        return Suspended(list(self._recalls), self._head.loss_count, self._template_count)

    @property
    def has_work(self) -> bool:
        """Whether `step` has something to do."""
        return bool(self._recalls or self._listings)

    def lacking(self, paths: Iterable[str]) -> list[str]:
        """Return the paths that have no status."""
        with self._environment.begin() as tx:
            return [path for path in paths if len(key := path.encode()) <= PATH_BYTES_MAX and not tx.get(key)]

    def clear(self) -> None:
        """End the lease, and empty the table."""
        self._head = Head()
        self._recalls.clear()
        self._listings.clear()
        self._transient.clear()
        self._template_count = 0
        with self._environment.begin(write=True) as tx:
            tx.drop(self._environment.open_db(txn=tx), delete=False)
            tx.put(HEAD, msgpack.encode(self._head))

    def apply(self, reply: pb.RenewResponse, asked_s: float, until_s: float) -> None:
        """Apply a RenewResponse in one transaction."""
        self._environment.reader_check()  # a process that was killed in a lookup would keep old pages in use
        has_room = not reply.statuses or self._has_room()
        loss_count = self._head.loss_count + (reply.serial != self._serial + 1)
        self._serial = reply.serial
        with self._environment.begin(write=True) as tx:
            for status in sorted(reply.statuses, key=_scattered):
                if len(key := status.path.encode()) > PATH_BYTES_MAX:
                    continue
                old = tx.get(key)
                if status.info and (has_room or old):
                    info = FileInfo.FromString(status.info)
                    leased = leased_of(status, info, asked_s, loss_count)
                    self._share_template(tx, key, leased, info)
                    if old and status.ageS:  # it was not recalled, and a new leader does not know how fresh it is
                        leased.fresh_s = max(leased.fresh_s, decode_leased(old).fresh_s)
                    self._put(tx, key, msgpack.encode(leased), is_transient=not status.ageS)
                else:
                    tx.delete(key)
            self._put_permits(tx, reply.permits, asked_s)
            for scope in reply.renewal.recalled:
                self._recall(tx, scope)
            for each in reply.listings:
                prefix = _prefix(each.folder)
                start = prefix + each.after.encode() + b"\0"
                upto = prefix + each.upto.encode()
                self._listings.append(
                    _Sweep(prefix, start, each.isRecursive, upto, each.mountId, asked_s + each.askedS)
                )
            self._head = Head(until_s, (), reply.grantKey, reply.grantExpiresMs, loss_count, reply.clusterId.encode())
            self._head.holder = reply.renewal.holder
            self._step(tx)

    def add_permits(self, permits: Iterable[pb.Permit], asked_s: float) -> None:
        with self._environment.begin(write=True) as tx:
            self._put_permits(tx, permits, asked_s)

    def _put_permits(self, tx: Any, permits: Iterable[pb.Permit], asked_s: float) -> None:
        for permit in permits:
            self._put(tx, permit_key(permit.user, permit.acls), b"%a" % (asked_s + permit.untilS), is_transient=True)

    def step(self) -> None:
        """Continue the recalls and listings."""
        with self._environment.begin(write=True) as tx:
            self._step(tx)

    def confirm(self, path: bytes, file_id: int, asked_s: float) -> None:
        """Record that the bucket had a version of a file at a time."""
        with self._environment.begin(write=True) as tx:
            if (record := tx.get(path)) and (leased := decode_leased(record)).file_id == file_id:
                leased.fresh_s = max(leased.fresh_s, asked_s + leased.age_s)
                tx.put(path, msgpack.encode(leased))

    def _has_room(self) -> bool:
        used_bytes = bytes_in(self._environment)
        if used_bytes >= self._size_bytes and not self._has_warned:
            self._has_warned = True
            log.warning("Leased statuses fill %d MB, so the leader answers for more. Raise %s", used_bytes >> 20, SIZE)
        return used_bytes < self._size_bytes

    def _share_template(self, tx: Any, path: bytes, leased: Leased, info: FileInfo) -> None:
        """Take out of a record what it has in common with an earlier one."""
        if len(leased.status) + len(leased.acls) > TEMPLATE_BYTES_MAX:
            return
        template, values = templates.split(path, info, leased.status, leased.grant, leased.acls)
        if tx.get(key := template_key(template)) is None:
            if key not in self._seen_once or self._template_count >= TEMPLATES_MAX:
                self._seen_once[key] = None
                return
            tx.put(key, template)
            self._template_count += 1
        leased.template = key
        leased.values = values
        leased.status = leased.grant = leased.acls = b""

    def _put(self, tx: Any, key: bytes, value: bytes, *, is_transient: bool) -> None:
        tx.put(key, value)
        self._transient.pop(key, None)
        if is_transient:
            self._transient[key] = None
            if len(self._transient) > TRANSIENT_MAX:
                tx.delete(self._transient.popitem(last=False)[0])

    def _recall(self, tx: Any, scope: str) -> None:
        if claimed_by(scope):
            return
        folder = folder_of(scope)
        if folder is None and len(key := scope.encode()) <= PATH_BYTES_MAX:
            tx.delete(key)
        prefix = _prefix(folder or scope)
        self._recalls.appendleft(_Sweep(prefix, prefix, is_recursive=folder is None))  # most are done at once

    def _step(self, tx: Any) -> None:
        left = STEP_KEYS
        while left > 0 and (sweeps := self._recalls or self._listings):
            sweep = sweeps[0]
            keys, visited_count = _next_keys(tx, sweep, left)
            if visited_count < left:
                sweeps.popleft()
            left -= visited_count
            for key in keys:
                if sweeps is self._recalls:
                    tx.delete(key)
                else:
                    _confirm(tx, key, sweep)
        self._head.hidden = tuple({sweep.prefix for sweep in self._recalls})
        tx.put(HEAD, msgpack.encode(self._head))


def bytes_in(environment: Any) -> int:
    facts = environment.stat()
    return int(facts["psize"] * (facts["branch_pages"] + facts["leaf_pages"] + facts["overflow_pages"]))


def _scattered(status: pb.Status) -> int:
    """Order the files of a reply by chance: ascending keys would leave LMDB's pages half empty."""
    return crc32(status.path.encode())


def _prefix(folder: str) -> bytes:
    return folder.rstrip("/").encode() + b"/"


def _next_keys(tx: Any, sweep: _Sweep, count: int) -> tuple[list[bytes], int]:
    """Advance a sweep by `count` keys, or fewer at its end; return those that it concerns, and how many it passed."""
    keys: list[bytes] = []
    with tx.cursor() as cursor:
        for visited_count in range(count):
            key = cursor.key() if cursor.set_range(sweep.start[: PATH_BYTES_MAX + 1]) else b""
            if not key.startswith(sweep.prefix) or (sweep.upto and key > sweep.upto):
                return keys, visited_count
            slash = -1 if sweep.is_recursive else key.find(b"/", len(sweep.prefix))
            if slash < 0:
                keys.append(key)
            sweep.start = key + b"\0" if slash < 0 else key[:slash] + b"0"  # "0" follows the slash
    return keys, count


def _confirm(tx: Any, key: bytes, listing: _Sweep) -> None:
    leased = decode_leased(tx.get(key))
    fresh_s = listing.asked_s + leased.age_s
    # As in `sync_times.py`, the span must also have the position that the name would have as a folder.
    if leased.mount_id == listing.mount_id and key + b"/" <= listing.upto and fresh_s > leased.fresh_s:
        leased.fresh_s = fresh_s
        tx.put(key, msgpack.encode(leased))


def stamp_of(status: bytes) -> int:
    return int.from_bytes(blake2b(status, digest_size=8).digest()) >> 1 | 1


def leased_of(status: pb.Status, info: FileInfo, asked_s: float, loss_count: int) -> Leased:
    data = status.info
    return Leased(
        file_id=info.fileId,
        length=0 if info.folder else info.length,
        block_size=info.blockSizeBytes,
        block_ids=tuple(info.blockIds),
        has_replicas=any(len(block.blockInfo.locations) > 1 for block in info.fileBlockInfos),
        stamp=stamp_of(data),
        status=data,
        is_folder=info.folder,
        mount_id=info.mountId,
        loss_count=loss_count,
        fresh_s=asked_s + status.freshS,
        age_s=status.ageS,
        access_due_s=asked_s + status.accessDueS,
        acls=status.acls,
        grant=status.grant,
        lacks_attributes=status.lacksAttributes,
        same_upto_ms=status.sameUptoMs,
    )
