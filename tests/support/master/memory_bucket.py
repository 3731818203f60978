"""A bucket in memory that lists as S3 does and records its requests, as the root storage of a master."""

from __future__ import annotations

import asyncio
import hashlib
import itertools
from bisect import bisect_left, bisect_right, insort
from collections import Counter
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from typing import Any

from pyalluxio.errors import UfsError
from pyalluxio.ufs import Condition, registry
from pyalluxio.ufs.key_order import LAST
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.objects import Objects, Page, Permissions, Stored
from tests.support.master.master_harness import Disk

_buckets: dict[str, MemoryBucket] = {}
_versions = itertools.count(1)


class MemoryBucket(Objects):
    """Objects without content; each version has its own length and hash.

    requests  "HEAD key", "LIST prefix", "PUT key", …; without those for the master's own folders
    """

    type_name = "s3"
    lists_any_prefix = True

    def __init__(self, keys: Iterable[str] = (), *, page_keys: int = 1000, is_sorted: bool = True) -> None:
        self.objects = {key: _version(key) for key in keys}
        self._keys = sorted(self.objects)
        self._page_keys = page_keys
        self._is_sorted = is_sorted
        self.requests: list[str] = []
        self.is_away = False
        self.keeps_hashes = self.reports_copies = True
        self.on_request: Callable[[], object] = int
        self.uri = f"bucket://b{len(_buckets)}/"
        _buckets[self.uri] = self

    def disk(self, **properties: str) -> Disk:
        """Return the disk of a master whose root is this bucket."""
        return Disk(**{"alluxio.master.mount.table.root.ufs": self.uri, **properties})

    def store(self, key: str) -> Stored:
        """Write an object as another program does."""
        if key not in self.objects:
            insort(self._keys, key)
        self.objects[key] = _version(key)
        return self.objects[key]

    def remove(self, key: str) -> None:
        """Delete an object as another program does."""
        if self.objects.pop(key, None) is not None:
            self._keys.remove(key)

    def taken(self) -> list[str]:
        """Return the requests since the last call."""
        requests, self.requests = self.requests, []
        return requests

    async def _request(self, method: str, key: str) -> None:
        if not key.startswith(".alluxio"):
            self.requests.append(f"{method} {key}")
            self.on_request()
        await asyncio.sleep(0)
        if self.is_away:
            raise UfsError("The bucket is away.")

    def marker(self, directory: str) -> str:
        return f"{directory}/"

    async def head(self, key: str) -> Stored | None:
        await self._request("HEAD", key)
        return self.objects.get(key)

    def pages(self, prefix: str, *, delimited: bool = False, page_max: int = 1000) -> AsyncIterator[Page]:
        return self._pages(prefix, delimited, min(page_max, self._page_keys), "")

    def in_order(self, prefix: str, *, delimited: bool = False, after: str = "") -> AsyncIterator[Page] | None:
        return self._pages(prefix, delimited, self._page_keys, after) if self._is_sorted else None

    async def _pages(self, prefix: str, delimited: bool, page_max: int, after: str) -> AsyncIterator[Page]:
        while True:
            await self._request("LIST", prefix)
            objects: list[Stored] = []
            prefixes: list[str] = []
            while (key := self._following(prefix, after)) is not None and len(objects) + len(prefixes) < page_max:
                if delimited and (end := key.find("/", len(prefix)) + 1):
                    prefixes.append(key[:end])
                    after = key[:end] + LAST
                else:
                    objects.append(self.objects[key])
                    after = key
            yield Page(objects, prefixes, is_last=key is None)
            if key is None:
                return

    def _following(self, prefix: str, after: str) -> str | None:
        index = max(bisect_right(self._keys, after), bisect_left(self._keys, prefix))
        return self._keys[index] if index < len(self._keys) and self._keys[index].startswith(prefix) else None

    async def put(self, key: str, data: bytes, **_: Any) -> str | None:
        await self._request("PUT", key)
        return self.store(key).content_hash

    async def copy(self, source: Stored, target: str, *, condition: Condition | None = None) -> str | None:
        await self._request("COPY", target)
        if condition is not None:
            condition.check(target, self.objects[target].content_hash if target in self.objects else None)
        new_hash = self.store(target).content_hash
        content_hash = source.content_hash if self.keeps_hashes else new_hash
        self.objects[target] = Stored(target, source.length_bytes, 1000, content_hash)
        return content_hash if self.reports_copies else None

    async def delete(self, keys: Sequence[str]) -> None:
        await self._request("DELETE", keys[0])
        for key in keys:
            self.remove(key)

    async def permissions(self) -> Permissions:
        return Permissions("account", "account", 0o755)

    async def close(self) -> None:
        pass

    async def open_reader(self, *_: Any, **__: Any) -> Any:
        raise NotImplementedError("The objects have no content.")

    create = open_reader


class UnknownBucket(MemoryBucket):
    """A service that promises no order, and has the one of the sort key `order`."""

    def __init__(self, order: Callable[[str], Any], keys: Iterable[str] = (), *, page_keys: int = 1000) -> None:
        super().__init__(keys, page_keys=page_keys)
        self.order = order
        self.sorts_pages = False
        self.emptied: set[str] = set()  # folders without keys; as in SeaweedFS, they end a listing without a delimiter

    async def promises_key_order(self) -> bool:
        return False

    async def names_behind(self, prefix: str, after: str) -> AsyncIterator[list[str]]:
        async for page in self._pages(prefix, True, self._page_keys, after):
            yield [*(each.key for each in page.objects), *page.prefixes]

    async def _pages(self, prefix: str, delimited: bool, page_max: int, after: str) -> AsyncIterator[Page]:
        while True:
            await self._request("LIST", prefix)
            below = self._keys[bisect_left(self._keys, prefix) : bisect_left(self._keys, prefix + LAST)]
            emptied = [folder for folder in self.emptied if folder.startswith(prefix) and folder != prefix]
            below += emptied if delimited else []
            folders = {key[:end] for key in below if delimited and (end := key.find("/", len(prefix)) + 1)}
            files = {key for key in below if not delimited or "/" not in key[len(prefix) :]}
            rest = [key for key in folders | files if not after or self.order(key) > self.order(after)]
            rest.sort(key=self.order)
            if emptied and not delimited:
                del rest[max(0, page_max - len(emptied)) :]
            page, is_last = sorted(rest[:page_max]) if self.sorts_pages else rest[:page_max], len(rest) <= page_max
            objects = [self.objects[key] for key in page if key in files]
            yield Page(objects, [key for key in page if key in folders], is_last)
            if is_last:
                return
            after = rest[page_max - 1]


def by_folder(key: str) -> list[str]:
    """The order of a walk of folders, as in SeaweedFS."""
    return key.split("/")


def by_hash(key: str) -> list[bytes]:
    """The order of encrypted names, as in Storj."""
    return [hashlib.sha256(name.encode()).digest() for name in key.rstrip("/").split("/")]


def _version(key: str) -> Stored:
    number = next(_versions)
    return Stored(key, 0 if key.endswith("/") else number, 1000, f"{number:032x}")


registry.register("bucket", lambda uri, options, conf: ObjectUfs(uri, _buckets[uri]))


def methods(bucket: MemoryBucket) -> Counter[str]:
    return Counter(request.split()[0] for request in bucket.taken())
