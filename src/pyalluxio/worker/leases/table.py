"""The statuses with which a worker may answer, as each of its processes reads them.

They are in one LMDB file in memory, which only the main process writes. A lookup sees one transaction, takes no lock,
and asks no other process. So a recall is complete with its commit, even while a serving process is paused.

    HEAD              the lease
    a path            its `Leased`
    `permit_key(…)`   until when a user may read the files with certain ACLs
    `template_key(…)` what several statuses have in common

What the leader should know about the lookups goes to the main process in datagrams, some of which may be lost.
"""

from __future__ import annotations

import asyncio
import math
import os
import tempfile
import time
from contextlib import suppress
from functools import lru_cache, partial
from hashlib import blake2b
from pathlib import Path
from typing import Any, Final, NamedTuple
from zlib import crc32

import lmdb
from msgspec import Struct, msgpack

from pyalluxio.ids import SEQUENCE_MAX
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.auth import users
from pyalluxio.wire.auth.grants import GrantKey
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.read_frames import (
    CHECKS,
    FETCHES,
    FOLDERS,
    IS_AHEAD,
    KEEPS_ACCESS_TIME,
    LOOKS,
    OPENS,
    WITH_ATTRIBUTES,
    is_opened_by_program,
)
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.wire.gen.grant_pb2 import Grant
from pyalluxio.wire.leases import PATH_BYTES_MAX
from pyalluxio.worker.leases.object_table import HEAD as OBJECTS_HEAD
from pyalluxio.worker.leases.object_table import Form, Row, decode_head, decode_row, form_in
from pyalluxio.worker.leases.templates import Template

HEAD: Final = b"#"
NOTES_MAX: Final = 100  # in one datagram
USES_MAX: Final = 64
NOTE_MISSES_S: Final = 0.002
NOTE_HITS_S: Final = 0.2
PERMIT_AHEAD_S: Final = 10.0
GUEST_AHEAD_S: Final = 2.0
# An announced file is confirmed in this last part of its age. Listings of busy trees come earlier.
AHEAD_SHARE: Final = 0.05
# The leader hears of the uses of an object from this last part of its age on, as `busy_trees.py` expects.
EXPIRING_SHARE: Final = 0.25
PARSED_TEMPLATES_MAX: Final = 4096

# Unlike the monotonic clock, it goes on while the host is suspended.
boot_time_s = partial(time.clock_gettime, time.CLOCK_BOOTTIME)


class Shared(NamedTuple):
    """The descriptors that a serving process inherits."""

    data: int
    lock: int
    notes: int
    objects_data: int
    objects_lock: int


class Head(Struct, array_like=True, gc=False):
    """The lease.

    hidden      prefixes of recalled paths that are not all deleted yet
    loss_count  how often changes that need no recall, such as the time of a folder, may have been missed
    holder      0 until the first renewal
    """

    until_s: float = -math.inf
    hidden: tuple[bytes, ...] = ()
    grant_key: bytes = b""
    grant_expires_ms: int = 0
    loss_count: int = 0
    cluster_id: bytes = b""
    holder: int = 0


class Leased(Struct, array_like=True, gc=False):
    """A complete file that the caller may read, or a folder. The last fields are those of `Status` in lease.proto.

    has_replicas  several workers have one of its blocks
    stamp         a hash of `status`; never 0
    status        a serialized FileInfo, for this caller
    loss_count    that of the `Head` when it came
    template      a key. If it is set, the table has `values` in place of `status`, `grant` and `acls`: see `restore`
    """

    file_id: int
    length: int
    block_size: int
    block_ids: tuple[int, ...]
    has_replicas: bool
    stamp: int
    status: bytes
    is_folder: bool = False
    mount_id: int = 0
    loss_count: int = 0
    template: bytes = b""
    values: tuple[bytes, ...] = ()
    fresh_s: float = -math.inf
    age_s: float = 0.0
    access_due_s: float = math.inf
    acls: bytes = b""
    grant: bytes = b""
    lacks_attributes: bool = False
    same_upto_ms: int = 0


class Expired(NamedTuple):
    """A file that the caller may read once its bucket has confirmed the status."""

    path: bytes
    leased: Leased


class Owned(Struct, gc=False):
    """An object of this worker that the caller may read. Most hits need no status, so that is made on demand."""

    path: bytes
    row: Row
    form: Form
    places: tuple[tuple[bytes, bool], ...]
    head: Head

    def stamp(self, directory: int | None) -> int:
        """directory  the number of the one that has the whole block"""
        place = 0 if directory is None else crc32(self.places[directory][0])
        return hash((self.row.block_id, self.row.stamp, place, self.head.grant_expires_ms)) | 1

    def leased(self, directory: int | None, identity: Identity, *, with_status: bool = True) -> Leased:
        row = self.row
        form = self.form
        head = self.head
        status = b""
        if with_status:
            path = self.path.decode()
            status = form.status(path, row, None if directory is None else self.places[directory])
            status += _signed(form.grant(path, row), head, identity) if head.grant_key else b""
        file_id = row.block_id | SEQUENCE_MAX
        stamp = self.stamp(directory)
        return Leased(file_id, row.length, form.block_size, (row.block_id,), False, stamp, status, False, form.mount_id)


decode_leased = msgpack.Decoder(Leased).decode
_decode_head = msgpack.Decoder(Head).decode
_grant_key = lru_cache(maxsize=2)(GrantKey)
# A key is a hash of its content, so no entry gets stale.
_templates: BoundedMap[bytes, Template] = BoundedMap(PARSED_TEMPLATES_MAX)


def open_environment(data: int, lock: int, size_bytes: int = 0) -> Any:
    """Open the table, once in a process; without a size, for reading. Raises OSError and lmdb.Error."""
    try:
        links = tempfile.TemporaryDirectory()
    except OSError:  # the disk is full or read-only
        links = tempfile.TemporaryDirectory(dir="/dev/shm")
    with links as folder:  # LMDB opens its files by name
        Path(folder, "data.mdb").symlink_to(f"/proc/self/fd/{data}")
        Path(folder, "lock.mdb").symlink_to(f"/proc/self/fd/{lock}")
        return lmdb.open(folder, map_size=size_bytes, readonly=not size_bytes, sync=False, max_readers=512)


@lru_cache(maxsize=4096)
def permit_key(user: str, acls: bytes) -> bytes:
    return b"!" + blake2b(msgpack.encode((user, acls)), digest_size=20).digest()


def template_key(template: bytes) -> bytes:
    return b"%" + blake2b(template, digest_size=12).digest()


def restore(tx: Any, path: bytes, leased: Leased) -> None:
    """Fill in the fields that a record has left to its template. It must not be stored again after that."""
    if key := leased.template:
        if (template := _templates.get(key)) is None:
            template = _templates[key] = Template(tx.get(key))
        leased.status, leased.grant, leased.acls = template.fill(path, leased.values)


class LeaseTable:
    """One for each process. It is empty until it is attached to the worker's shared table."""

    def __init__(self) -> None:
        self._environment: Any = None
        self._objects: Any = None
        self._socket = -1
        self._notes: list[tuple[str, Any]] = []  # each with the name of its field in `Reads`
        self._used: set[bytes] = set()
        self._is_sending_soon = False

    def attach(self, shared: Shared, environment: Any = None, objects: Any = None) -> None:
        """Read the shared tables from now on; the main process passes the environments that it writes."""
        self._environment = environment or open_environment(shared.data, shared.lock)
        self._objects = objects or open_environment(shared.objects_data, shared.objects_lock)
        self._socket = shared.notes

    def detach(self) -> None:
        self._send_notes()
        self._environment = None
        self._socket = -1

    def find(self, subject: bytes, identity: Identity, flags: int) -> Leased | Owned | Expired | None:
        """Return the file at a path; None if the leader has to answer. Call it on the event loop.

        subject, flags  of a PATH in `read_frames`. Only CHECKS finds an `Expired`. After FETCHES or LOOKS, the caller
                        has to `note_miss` if it finds no answer either
        """
        if self._environment is None:
            return None
        with self._environment.begin() as tx:
            head = _decode_head(tx.get(HEAD))
            path = subject.removeprefix(head.cluster_id)
            if len(path) > PATH_BYTES_MAX or path[:1] != b"/":  # as after the id of another cluster
                return None
            record = tx.get(path)
            now_s = boot_time_s()
            if record is None or path.startswith(head.hidden):
                if (owned := self._find_owned(tx, head, path, identity, flags)) is not None:
                    return owned
                if not flags & (FETCHES | LOOKS):
                    self._note_miss("missed", path)
                return None
            leased = decode_leased(record)
            is_doubtful = leased.loss_count != head.loss_count and (
                leased.is_folder or (leased.lacks_attributes and flags & WITH_ATTRIBUTES)
            )
            is_old = now_s >= leased.fresh_s
            if now_s >= head.until_s or is_doubtful or (is_old and not (flags & CHECKS and leased.same_upto_ms)):
                self._note_miss("expired", path)
                return None
            restore(tx, path, leased)
            if leased.acls and not self._has_permit(tx, identity, leased.acls, now_s):
                return None
        if identity.paths and not _is_within_limits(identity, path.decode()):
            return None
        if (leased.is_folder and not flags & FOLDERS) or (leased.lacks_attributes and flags & WITH_ATTRIBUTES):
            return None
        if is_old or (flags & IS_AHEAD and flags & CHECKS and _expires_soon(leased, now_s)):
            return Expired(path, leased)
        if len(self._used) < USES_MAX and path not in self._used:
            self._note_use(path, leased, now_s)
        if now_s > leased.access_due_s and flags & (OPENS | KEEPS_ACCESS_TIME) == OPENS:
            self._note("opened", path)
        if leased.grant:
            _add_grant(leased, head, identity)
        return leased

    def _find_owned(self, tx: Any, head: Head, path: bytes, identity: Identity, flags: int) -> Owned | None:
        """The lease is read before the row: a renewal applies its claims first."""
        with self._objects.begin() as objects:
            if (record := objects.get(path)) is None:
                return None
            row = decode_row(record)
            state = decode_head(objects.get(OBJECTS_HEAD))
            form = form_in(objects, row)
            now_s = boot_time_s()
        spent = (now_s + state.shift_s - row.confirmed_s) / form.age_s
        if (
            now_s >= head.until_s
            or not spent < (1 - AHEAD_SHARE if flags & IS_AHEAD else 1)
            or state.is_void(path, row)
        ):
            return None
        if row.length > form.length_max or (row.xattr is None and flags & WITH_ATTRIBUTES):
            return None
        if is_open_noted(row, form, flags) or not self._may_read(tx, identity, path, form.acls, now_s):
            return None
        if (spent > 1 - EXPIRING_SHARE or row.is_listed) and len(self._used) < USES_MAX and path not in self._used:
            self._note("used", path)
            self._remember(path)
        elif not self._used:  # so that the lease is renewed
            self._note("used", b"/")
            self._remember(b"/")
        return Owned(path, row, form, state.places, head)

    def may_read(self, identity: Identity, path: bytes, acls: bytes) -> bool:
        """Return whether a caller has a permit for some ACLs, and a credential that reaches a path."""
        with self._environment.begin() as tx:
            return self._may_read(tx, identity, path, acls, boot_time_s())

    def _may_read(self, tx: Any, identity: Identity, path: bytes, acls: bytes, now_s: float) -> bool:
        is_within = not identity.paths or _is_within_limits(identity, path.decode())
        return is_within and (not acls or self._has_permit(tx, identity, acls, now_s))

    def has_object(self, path: bytes, identity: Identity) -> bool:
        """Return whether this worker owns an object. A caller that may not read it must not notice that it exists."""
        with self._objects.begin() as objects:
            record = objects.get(path)
            return record is not None and self.may_read(identity, path, form_in(objects, decode_row(record)).acls)

    def head(self) -> Head:
        if self._environment is None:
            return Head()
        with self._environment.begin() as tx:
            return _decode_head(tx.get(HEAD))

    def note_miss(self, path: bytes) -> None:
        """Note that a path had no status, although its file may be cached."""
        self._note_miss("missed", path)

    def for_caller(self, leased: Leased, identity: Identity) -> Leased:
        """Complete a status that is not in the table as `find` would."""
        if leased.grant and (head := self.head()).grant_key:
            _add_grant(leased, head, identity)
        return leased

    def _has_permit(self, tx: Any, identity: Identity, acls: bytes, now_s: float) -> bool:
        user = users.holder_of(identity)
        record = tx.get(key := permit_key(user, acls))
        until_s = -math.inf if record is None else float(record)
        if now_s >= until_s:
            self._note_miss("questions", (user, acls))
        elif now_s >= until_s - PERMIT_AHEAD_S and key not in self._used:
            self._remember(key)
            self._note("questions", (user, acls))
        return now_s < until_s

    # --- notes for the leader --------------------------------------------------------------------------------------

    def _note_use(self, path: bytes, leased: Leased, now_s: float) -> None:
        """Note a hit. Where statuses never expire, one now and then shows that their tree is in use."""
        if leased.fresh_s != math.inf or not self._used:
            self._note("used", path)
        if not leased.age_s and now_s >= leased.fresh_s - GUEST_AHEAD_S:
            self._note("expired", path)
        self._remember(path)

    def _remember(self, key: bytes) -> None:
        if not self._used:
            asyncio.get_running_loop().call_later(NOTE_HITS_S, self._end_period)
        self._used.add(key)

    def _end_period(self) -> None:
        self._used.clear()
        self._send_notes()

    def _note_miss(self, kind: str, subject: Any) -> None:
        if not self._is_sending_soon:
            self._is_sending_soon = True
            asyncio.get_running_loop().call_later(NOTE_MISSES_S, self._send_notes)
        self._note(kind, subject)

    def _note(self, kind: str, subject: Any) -> None:
        self._notes.append((kind, subject))
        if len(self._notes) >= NOTES_MAX:
            self._send_notes()

    def _send_notes(self) -> None:
        notes = self._notes
        self._notes = []
        has_misses = self._is_sending_soon
        self._is_sending_soon = False
        if notes:
            with suppress(OSError):
                os.write(self._socket, msgpack.encode((has_misses, notes)))


def _is_within_limits(identity: Identity, path: str) -> bool:
    return not identity.paths or users.terms_of(users.user_of(identity)).covers(path)


def _expires_soon(leased: Leased, now_s: float) -> bool:
    return bool(leased.same_upto_ms) and now_s >= leased.fresh_s - leased.age_s * AHEAD_SHARE


def is_open_noted(row: Row, form: Form, flags: int) -> bool:
    """Return whether a request changes a row, which only the main process can do."""
    return (row.is_unopened and is_opened_by_program(flags)) or is_access_due(row, form, flags)


def is_access_due(row: Row, form: Form, flags: int) -> bool:
    is_open = flags & (OPENS | KEEPS_ACCESS_TIME) == OPENS
    return is_open and time.time() * 1000 > row.accessed_ms + max(1000.0, form.access_precision_ms)


def _add_grant(leased: Leased, head: Head, identity: Identity) -> None:
    leased.status += _signed(Grant.FromString(leased.grant), head, identity)
    leased.stamp ^= head.grant_expires_ms << 1


def _signed(grant: Grant, head: Head, identity: Identity) -> bytes:
    """Sign a grant in the leader's name, with which the caller can read the blocks at any worker; as a FileInfo."""
    grant.expiresMs = head.grant_expires_ms
    return FileInfo(grant=_grant_key(head.grant_key).signed(grant, users.holder_of(identity))).SerializeToString()
