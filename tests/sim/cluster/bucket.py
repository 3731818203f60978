"""The bucket, behind the interface of object stores. The real `ObjectUfs` makes directories and renames of it.

A request takes effect at one instant, and its caller does not know which: once it is sent, it also takes effect if the
caller is cancelled or killed, and its reply may be lost. The request that stores an upload may even take effect after
its caller has seen it fail, or its repetition succeed. An upload in parts stays open until it is completed or aborted.
Both mounts use this bucket, with different prefixes.
"""

from __future__ import annotations

import asyncio
import math
import random
import zlib
from collections.abc import AsyncIterator, Callable, Mapping, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple, TypeVar

from pyalluxio.errors import AlluxioError, UfsError, UfsFileDoesNotExist
from pyalluxio.ufs import Condition
from pyalluxio.ufs.attributes import NO_ATTRIBUTES, Attributes
from pyalluxio.ufs.interface import Ufs, UfsReader, UfsWriter
from pyalluxio.ufs.objects.lost_replies import note_repetition
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.objects import Fetched, Objects, Page, Permissions, Stored, is_unchanged
from tests.sim.cluster.process import Process, current
from tests.sim.cluster.system import EPOCH_S, UPTIME_S

if TYPE_CHECKING:
    from tests.sim.cluster.cluster import Cluster

SCHEME = "sim"
LATENCY_S = 0.004
TIMEOUT_S = 6.0
LATE_S = 8.0
PIECE_BYTES = 100_000
PART_BYTES = 200_000

_T = TypeVar("_T")


class Object(NamedTuple):
    stored: Stored
    data: bytes


def hash_of(data: bytes | bytearray) -> str:
    return f"{zlib.crc32(data):08x}{len(data):x}"


class Bucket:
    """The objects, and the condition of the service."""

    def __init__(self, cluster: Cluster, rng: random.Random) -> None:
        self._cluster = cluster
        self._rng = rng
        self.objects: dict[str, Object] = {}
        self.has_predictable_hashes = cluster.seed % 2 == 0  # as S3 has, unlike Azure and Google Cloud
        self.is_away = False
        self.is_silent = False
        self.delay_s = 0.0
        self.skew_s = (cluster.seed % 3 - 1) * 60.0  # of its clock
        self.troubled_s = -math.inf  # until when a request has failed, or was very slow
        self.late_count = 0  # so many of the next uploads fail, and take effect afterwards
        self.late_until_s = -math.inf
        self.repeated_count = 0  # of so many, the first request is held up, and the second succeeds
        self._held: dict[str, list[Callable[[], None]]] = {}  # those first requests, by key
        self._once_stored: set[tuple[str, str]] = set()  # keys and hashes
        self.came_back: dict[str, bytes] = {}  # by key: a deleted version that a late request has stored again
        # Uploads and downloads that were begun and not ended.
        self.transfers: dict[object, tuple[Process, str]] = {}

    def open(self, uri: str, options: Mapping[str, str], conf: object) -> Ufs:
        return ObjectUfs(uri, SimObjects(self))

    def content(self, key: str) -> bytes | None:
        found = self.objects.get(key)
        return None if found is None else found.data

    def store(self, key: str, data: bytes, *, condition: Condition | None = None) -> str:
        if condition is not None:
            condition.check(key, self.objects[key].stored.content_hash if key in self.objects else None)
        content_hash = hash_of(data)
        now_ms = int((EPOCH_S + UPTIME_S + self.skew_s + self._cluster.now_s) * 1000)
        self.objects[key] = Object(Stored(key, len(data), now_ms, content_hash), data)
        self._once_stored.add((key, content_hash))
        self.came_back.pop(key, None)
        self._changed(key, f"stores {key}, {len(data)} bytes")
        return content_hash

    def preload(self, key: str, data: bytes, *, age_s: float) -> None:
        """Add an object that another program has stored before the run."""
        modified_ms = int((EPOCH_S + UPTIME_S + self.skew_s - age_s) * 1000)
        self.objects[key] = Object(Stored(key, len(data), modified_ms, hash_of(data)), data)

    def remove(self, key: str) -> None:
        if self.objects.pop(key, None) is not None:
            self._changed(key, f"deletes {key}")
            for arrive in self._held.pop(key, ()):
                self._cluster.after(0.1 + self._rng.random(), arrive)

    def _changed(self, key: str, what: str) -> None:
        self._cluster.trace("bucket", what)
        self._cluster.object_changed(key)

    def _troubled(self, seconds: float) -> None:
        self.troubled_s = max(self.troubled_s, self._cluster.now_s + seconds)

    def hold_first_request(self, store: _Store) -> None:
        """Let a request that is about to be repeated arrive soon after its key is deleted, or else after `LATE_S`."""
        if not store.would_succeed():
            return
        pending = [store]

        def arrive() -> None:
            if pending:
                self._arrive_late(pending.pop(), "fault: request applied after its repetition")

        self.repeated_count -= 1
        self._held.setdefault(store.key, []).append(arrive)
        self.late_until_s = max(self.late_until_s, self._cluster.now_s + LATE_S)
        self._cluster.after(LATE_S, arrive)
        note_repetition()

    async def upload(self, store: _Store) -> str:
        """Like `request`; but one that fails may be held up on its way, as by a proxy."""
        cluster, rng = self._cluster, self._rng
        if not (self.late_count or ((self.is_away or self.is_silent) and rng.random() < 0.3)):
            return await self.request(store)
        self.late_count = max(0, self.late_count - 1)
        fails_s = rng.random() * rng.choice([0.01, 1.0])
        arrives_s = fails_s + rng.random() * rng.choice([0.05, 1.0, LATE_S])
        self.late_until_s = max(self.late_until_s, cluster.now_s + arrives_s)
        cluster.after(arrives_s, self._arrive_late, store, "fault: request applied after its failure")
        await asyncio.sleep(fails_s)
        raise UfsError("The simulated bucket does not answer in time.")

    def _arrive_late(self, store: _Store, fault: str) -> None:
        """Guarantees names two limits: a rename of the key, and a condition that holds again. Neither is met here."""
        cluster = self._cluster
        if cluster.is_being_renamed(store.key):
            self.late_until_s = max(self.late_until_s, cluster.now_s + 0.05)
            cluster.after(0.05, self._arrive_late, store, fault)
        elif not store.names_replaced_version():
            with suppress(AlluxioError):
                is_back = store.key not in self.objects and (store.key, hash_of(store.data)) in self._once_stored
                store()
                cluster.count(fault)
                if is_back:
                    self.came_back[store.key] = store.data

    async def request(self, effect: Callable[[], _T]) -> _T:
        """Send a request; return the result of its effect."""
        cluster, rng = self._cluster, self._rng
        if self.delay_s:
            cluster.count("fault: request to a slow bucket")
            if self.delay_s > 0.5:
                self._troubled(2 * self.delay_s)
            await asyncio.sleep(self.delay_s * rng.random())
        if self.is_away or self.is_silent:
            cluster.count(f"fault: request to a bucket that is {'away' if self.is_away else 'silent'}")
            wait_s = rng.random() * rng.choice([0.01, 1.0]) if self.is_away else TIMEOUT_S
            self._troubled(wait_s)
            await asyncio.sleep(wait_s)
            raise UfsError("The simulated bucket cannot be reached.")
        outcome: list[Any] = []

        def arrive() -> None:
            try:
                outcome.append(effect())
            except AlluxioError as error:
                outcome.append(error)

        arrives_s = LATENCY_S * rng.random()
        cluster.after(arrives_s, arrive)
        await asyncio.sleep(arrives_s + 1e-6 + (LATENCY_S + self.delay_s) * rng.random())
        if self.is_away:
            self._troubled(0.0)
            cluster.count("fault: reply of the bucket lost")
            raise UfsError("The simulated bucket does not answer in time.")
        if isinstance(outcome[0], AlluxioError):
            raise outcome.pop()
        return outcome[0]


class SimObjects(Objects):
    """One process's client of the bucket."""

    type_name = "s3"

    def __init__(self, bucket: Bucket) -> None:
        self._bucket = bucket

    async def decides_conditions(self, key: str, length_bytes: int | None) -> bool:
        return True

    def marker(self, directory: str) -> str:
        return f"{directory}/"

    def _stored(self, key: str) -> Stored | None:
        found = self._bucket.objects.get(key)
        return None if found is None else found.stored

    async def head(self, key: str) -> Stored | None:
        return await self._bucket.request(lambda: self._stored(key))

    async def fetch(self, key: str, length_max: int, *, with_attributes: bool) -> Fetched | None:
        found = await self._bucket.request(lambda: self._bucket.objects.get(key))
        return found and Fetched(found.stored, found.data if len(found.data) <= length_max else None, Attributes())

    def pages(self, prefix: str, *, delimited: bool = False, page_max: int = 1000) -> AsyncIterator[Page]:
        return self._pages(prefix, delimited, page_max, "")

    def in_order(self, prefix: str, *, delimited: bool = False, after: str = "") -> AsyncIterator[Page]:
        return self._pages(prefix, delimited, 1000, after)

    async def _pages(self, prefix: str, delimited: bool, page_max: int, after: str) -> AsyncIterator[Page]:
        def listing() -> list[tuple[str, Stored | None]]:
            found: dict[str, Stored | None] = {}  # None: a common prefix
            for key in sorted(key for key in self._bucket.objects if key.startswith(prefix)):
                end = key.find("/", len(prefix)) + 1 if delimited else 0
                found[key[:end] or key] = None if end else self._stored(key)
            return [entry for entry in found.items() if entry[0] > after]

        while True:
            rest = await self._bucket.request(listing)
            page = rest[:page_max]
            yield Page([stored for _, stored in page if stored], [name for name, stored in page if not stored])
            if len(rest) <= page_max:
                return
            after = page[-1][0]

    async def open_reader(self, key: str, offset: int, length: int | None) -> UfsReader | None:
        found = await self._bucket.request(lambda: self._bucket.objects.get(key))
        return None if found is None else _Download(self._bucket, found, offset, length)

    async def put(
        self, key: str, data: bytes, *, condition: Condition | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> str | None:
        return await self._bucket.request(lambda: self._bucket.store(key, data, condition=condition))

    async def create(
        self, key: str, length_bytes: int | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> UfsWriter:
        return _Upload(self._bucket, key)

    async def copy(self, source: Stored, target: str, *, condition: Condition | None = None) -> str | None:
        def copy() -> str:
            found = self._bucket.objects.get(source.key)
            if found is None:
                raise UfsFileDoesNotExist(f"Under storage path {source.key} does not exist.")
            return self._bucket.store(target, found.data, condition=condition)

        return await self._bucket.request(copy)

    async def delete(self, keys: Sequence[str]) -> None:
        await self._bucket.request(lambda: [self._bucket.remove(key) for key in keys])

    async def delete_unchanged(self, objects: Sequence[Stored]) -> list[Stored]:
        """Delete on a condition, as Amazon S3 does."""

        def delete() -> list[Stored]:
            for known in objects:
                if (found := self._stored(known.key)) is not None and is_unchanged(known, found):
                    self._bucket.remove(known.key)
            return [found for known in objects if (found := self._stored(known.key)) is not None]

        return await self._bucket.request(delete)

    async def permissions(self) -> Permissions:
        return Permissions("alluxio", "alluxio", 0o777)

    async def close(self) -> None:
        pass


class _Download(UfsReader):
    """The body of one GET: it belongs to one version, arrives in pieces, and may break off."""

    def __init__(self, bucket: Bucket, found: Object, offset: int, length: int | None) -> None:
        self.file_bytes = len(found.data)
        self.content_hash = found.stored.content_hash
        self._bucket = bucket
        self._rest = found.data[offset : None if length is None else offset + length]
        bucket.transfers[self] = current(), f"the download of {found.stored.key}"

    async def read(self, length: int) -> bytes:
        pieces = []
        while length > 0 and (piece := await self.read_some(length)):
            pieces.append(piece)
            length -= len(piece)
        return b"".join(pieces)

    async def read_some(self, length_max: int) -> bytes:
        if self._rest:
            await self._bucket.request(tuple)
        count = min(length_max, PIECE_BYTES)
        piece, self._rest = self._rest[:count], self._rest[count:]
        return piece

    async def close(self) -> None:
        self._bucket.transfers.pop(self, None)


class _Store:
    """The effect of the request that stores an upload."""

    def __init__(self, bucket: Bucket, key: str, data: bytes, condition: Condition | None) -> None:
        self.key, self.data = key, data
        self._bucket, self._condition = bucket, condition
        self._before = bucket.objects.get(key)

    def __call__(self) -> str:
        return self._bucket.store(self.key, self.data, condition=self._condition)

    def would_succeed(self) -> bool:
        return self._condition in (None, Condition(self._before and self._before.stored.content_hash))

    def names_replaced_version(self) -> bool:
        has_version = self._condition is not None and self._condition.content_hash is not None
        return has_version and self._bucket.objects.get(self.key) is not self._before


class _Upload(UfsWriter):
    """An object that is sent in parts, and appears when it is closed."""

    def __init__(self, bucket: Bucket, key: str) -> None:
        self._bucket = bucket
        self._key = key
        self._data = bytearray()
        bucket.transfers[self] = current(), f"the upload of {key}"

    async def write(self, data: bytes | memoryview) -> None:
        parts = len(self._data) // PART_BYTES
        self._data += data
        if len(self._data) // PART_BYTES > parts:
            await self._bucket.request(tuple)

    async def expected_hash(self) -> str | None:
        return hash_of(self._data) if self._bucket.has_predictable_hashes else None

    async def close(self, *, condition: Condition | None = None) -> str | None:
        store = _Store(self._bucket, self._key, bytes(self._data), condition)
        # Like the real writers, it aborts the upload if that cannot be completed.
        try:
            if self._bucket.repeated_count:
                self._bucket.hold_first_request(store)
            return await self._bucket.upload(store)
        finally:
            await self.abort()

    async def abort(self) -> None:
        self._bucket.transfers.pop(self, None)
