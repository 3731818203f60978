"""Multipart uploads in progress. They are in the cluster, so every proxy can continue one.

    /.alluxio_s3_api_metadata/multipart/<id>/        attributes: the object's, and `s3_upload`; it has a TTL
                                             00001   a file for each part, with its ETag

All of it belongs to the proxy's own user. Only the user who began an upload can see or change it.

If objects are written through, the worker of the parts begins to store the object while they arrive: its head start.
"""

from __future__ import annotations

import asyncio
import hashlib
import json
import logging
import re
import secrets
from collections.abc import AsyncIterator, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo, WorkerAddress, WorkerInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.policy import Locality, Policy
from pyalluxio.client.write import block_links
from pyalluxio.client.write.block_links import HeadStart
from pyalluxio.errors import AlluxioError, NotFound, PermissionDenied
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3.names import BOOKKEEPING, Address
from pyalluxio.ufs import nowhere
from pyalluxio.ufs.attributes import as_written, of_object
from pyalluxio.wire.auth.users import terms_of

log = logging.getLogger(__name__)

FOLDER = f"/{BOOKKEEPING}/multipart"
RECORD = "s3_upload"  # JSON: bucket, key, user
TARGET = "s3_upload_target"  # JSON: the `Target`, if the object is written through
UNCACHED = "s3_upload_uncached"  # the cache had no room for a part
PARTS_MAX = 10_000
# A part is one block, which the object takes over. A larger part has blocks of this size.
BLOCK_BYTES_MAX = 256 << 20
# After this time a part is persisted, so that a slow or abandoned upload does not hold on to the cache.
CACHED_MS = 10 * 60_000
# While an upload is completed, its blocks count twice; other files need space, too.
SHARE_OF_WORKER_MAX = 1 / 3
_ID = re.compile(r"[0-9a-f]{32}")


class Target(NamedTuple):
    """The place of a key in the under storage when its upload began."""

    mount_id: int
    ufs_path: str
    is_taken: bool


class Upload(NamedTuple):
    """An upload that was begun; `xattr` is for the object."""

    id: str
    address: Address
    user: str
    began_ms: int
    xattr: Mapping[str, bytes]
    is_uncached: bool = False
    head_start: HeadStart | None = None
    parent: str = FOLDER
    has_storage: bool = True  # for its parts

    @property
    def folder(self) -> str:
        return f"{self.parent}/{self.id}"

    def is_of(self, user: str) -> bool:
        """Return whether a user has begun the upload, and has a credential for its key; the cluster sees neither."""
        return self.user == user and terms_of(user).covers(self.address.new_path)

    def path_of(self, number: int) -> str:
        return f"{self.folder}/{number:05d}"


@dataclass(slots=True)
class SameWorker(Policy):
    """Every proxy picks the same worker for all parts of an upload, which can then persist the object by itself."""

    needs_usage = False
    upload_id: str

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        return max(candidates, key=lambda each: hashlib.sha256(f"{self.upload_id} {each.address}".encode()).digest())


class Uploads:
    """The uploads of the cluster, through the client of the proxy's own user."""

    def __init__(self, fs: AsyncFileSystem) -> None:
        self.fs = fs
        self._folder = fs.configuration.text_or_none("alluxio.proxy.s3.uploads.folder") or FOLDER

    async def begin(
        self, address: Address, user: str, xattr: Mapping[str, bytes], target: Target | None, ttl_ms: int, now_ms: int
    ) -> str:
        """Record an upload and return its id; ids sort by time. Raises Refusal."""
        upload_id = f"{now_ms:012x}{secrets.token_hex(10)}"
        record = json.dumps([*address, user]).encode()
        options: dict[str, Any] = {"mode": 0o700, "write_type": "MUST_CACHE"}

        async def create() -> None:
            own = {**xattr, RECORD: record} | ({} if target is None else {TARGET: json.dumps(target).encode()})
            await self.fs.create_directory(
                f"{self._folder}/{upload_id}", ttl_ms=ttl_ms, ttl_action="DELETE", xattr=own, **options
            )

        try:
            try:
                await create()
            except NotFound:
                await self.fs.create_directory(self._folder, recursive=True, allow_exists=True, ttl_ms=-1, **options)
                await create()
        except PermissionDenied as error:
            raise Refusal(
                "AccessDenied",
                f"The proxy cannot keep uploads in {self._folder}: create that directory, and give it to the user "
                f"who runs the proxy. {error}",
            ) from None
        return upload_id

    async def get(self, upload_id: str, address: Address, user: str) -> Upload:
        """Return an upload of this user for this key. Raises Refusal."""
        with suppress(NotFound):
            if _ID.fullmatch(upload_id):
                found = _upload_of(await self.fs.get_status(f"{self._folder}/{upload_id}", **_KNOWN))
                if found is not None and found.address == address and found.is_of(user):
                    return found
        raise missing(upload_id)

    async def all(self) -> AsyncIterator[Upload]:
        """Yield every upload."""
        with suppress(NotFound):
            async for status in self.fs.iterate_status(self._folder, exclude_mount_info=True, **_KNOWN):
                if (found := _upload_of(status)) is not None:
                    yield found

    async def parts(self, upload: Upload) -> dict[int, FileInfo]:
        """Return the complete parts by number, in order. Raises Refusal."""
        try:
            listed = await self.fs.list_status(upload.folder, **_KNOWN)
        except NotFound:
            raise missing(upload.id) from None
        return {int(part.name): part for part in listed if part.is_completed and part.name.isdecimal()}

    async def part_options(self, upload: Upload, number: int, length: int | None) -> dict[str, Any]:
        """Return the options of `create_file` for a part; those of a very large upload go to the under storage."""
        policy, workers = SameWorker(upload.id), await self.fs.context.workers()
        room = policy.pick(workers, Locality(frozenset())).capacity_bytes * SHARE_OF_WORKER_MAX if workers else 0
        options: dict[str, Any] = {"overwrite": True, "length_bytes": length, "ttl_ms": -1, "mode": 0o600}
        if not upload.has_storage:
            options |= {"write_type": "MUST_CACHE", "replication_min": 1}  # which pins it
            if length is not None:
                options["block_size_bytes"] = min(length + 1, BLOCK_BYTES_MAX)
            is_spread = upload.is_uncached or number * (length or 0) > room
            return options | {"policy": SameWorker(upload.path_of(number)) if is_spread else policy}
        if upload.is_uncached or length is None or number * length > room:
            return options | {"write_type": "THROUGH"}
        # With one byte to spare, the master adds the block when it creates the file.
        options["block_size_bytes"] = min(length + 1, BLOCK_BYTES_MAX)
        return options | {"write_type": "ASYNC_THROUGH", "persistence_wait_ms": CACHED_MS, "policy": policy}

    async def store_ahead(self, upload: Upload, number: int, part: FileInfo | None, writer: AsyncFileSystem) -> None:
        """Let the worker of a part add it to the head start. A failure only leaves more work for the completion.

        part    its status, if the master has sent that with the completion
        writer  the client of the upload's user, who may write the object
        """
        if upload.head_start is None:
            return
        try:
            blocks = (part or await self.fs.get_status(upload.path_of(number), **_KNOWN)).blocks
            if blocks and all(block.locations for block in blocks):
                await block_links.store_ahead(writer.context, upload.head_start, number, blocks, SameWorker(upload.id))
        except AlluxioError as error:
            log.info("Part %d of %s is not stored ahead: %s", number, upload.address.new_path, error)

    async def drop_head_start(self, upload: Upload, parts: Iterable[FileInfo]) -> None:
        """Free what workers have stored ahead; otherwise they do so after some idle minutes.

        If a worker has joined meanwhile, the earlier parts are not where the next one would go.
        """
        if (start := upload.head_start) is None:
            return
        addresses = {location.address for part in parts for block in part.blocks for location in block.locations}
        with suppress(AlluxioError):
            if workers := await self.fs.context.workers():  # the upload's worker may have evicted its parts
                addresses.add(SameWorker(upload.id).pick(workers, Locality(frozenset())).address)

        async def drop_at(address: WorkerAddress) -> None:
            with suppress(AlluxioError):
                await block_links.drop_head_start(self.fs.context, start, address)

        await asyncio.gather(*map(drop_at, addresses))

    async def stop_caching(self, upload: Upload) -> None:
        """Let further parts go to the under storage, whichever proxy gets them."""
        with suppress(NotFound):
            await self.fs.set_attribute(upload.folder, xattr={UNCACHED: b"1"})

    async def remove(self, upload: Upload) -> None:
        """Delete an upload with its parts."""
        with suppress(NotFound):
            await self.fs.delete(upload.folder, recursive=True, unchecked=True)


# Only proxies write here, so the under storage has nothing to add.
_KNOWN: dict[str, Any] = {"load_metadata_type": "NEVER", "sync_interval_ms": -1}


def missing(upload_id: str) -> Refusal:
    return Refusal(
        "NoSuchUpload",
        f"This user has no upload {upload_id[:64]!r} for this key: it was completed, aborted or too old. "
        "Begin a new one.",
    )


def _upload_of(status: FileInfo) -> Upload | None:
    try:
        bucket, key, user = json.loads(status.xattr[RECORD])
    except (KeyError, ValueError, TypeError):
        return None
    xattr = as_written(status.xattr)
    start = None
    if TARGET in status.xattr:
        mount_id, ufs_path, is_taken = json.loads(status.xattr[TARGET])
        start = HeadStart(status.file_id, mount_id, ufs_path, is_taken, of_object(xattr))
    is_uncached = UNCACHED in status.xattr
    place = paths.parent(status.path), not status.ufs_path.startswith(f"{nowhere.SCHEME}://")
    return Upload(status.name, Address(bucket, key), user, status.creation_time_ms, xattr, is_uncached, start, *place)
