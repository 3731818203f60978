"""Multipart uploads in progress. They are in the cluster, so every proxy can continue one.

    /.alluxio_s3_api_metadata/multipart/<id>/        attributes: the object's, and `s3_upload`; it has a TTL
                                             00001   a file for each part, with its ETag

All of it belongs to the proxy's own user. Only the user who began an upload can see or change it.

If the object is written through to a bucket, each part is passed on to that (`client/write/passed_parts.py`), and the
content of its file is only a copy. Any other part is staged: its file has the only content until the completion.
"""

from __future__ import annotations

import hashlib
import json
import re
import secrets
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.context import Context
from pyalluxio.client.file_info import FileInfo, WorkerInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.policy import Locality, Policy
from pyalluxio.errors import NotFound, PermissionDenied
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3.names import Address
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs import nowhere
from pyalluxio.ufs.attributes import as_written
from pyalluxio.wire.auth.users import terms_of
from pyalluxio.wire.key_folders import BOOKKEEPING, OBJECT_PATH, PASSES_PARTS, UPLOAD, UPLOADER

FOLDER = f"/{BOOKKEEPING}/multipart"
UNCACHED = "s3_upload_uncached"  # the cache had no room for a part
HIDDEN = "s3_upload_hidden"  # no path can name its key, see `hidden_objects.py`
ALGORITHM = "s3_upload_checksum"  # of the checksum that each part keeps
PARTS_MAX = 10_000
# A part is one block, which the object takes over. A larger part has blocks of this size.
BLOCK_BYTES_MAX = 256 << 20
# After this time a staged part is persisted, so that a slow or abandoned upload does not hold on to the cache.
CACHED_MS = 10 * 60_000
# While an upload is completed, its blocks count twice; other files need space, too.
SHARE_OF_WORKER_MAX = 1 / 3
REMEMBERED_MAX = 1000
_ID = re.compile(r"[0-9a-f]{32}")


class Upload(NamedTuple):
    """An upload that was begun; `xattr` is for the object."""

    id: str
    address: Address
    user: str
    began_ms: int
    xattr: Mapping[str, bytes]
    is_uncached: bool = False
    folder_id: int = 0
    passes_parts: bool = False
    parent: str = FOLDER
    has_storage: bool = True  # for its parts
    algorithms: Sequence[str] = ()  # the one of its checksums, if its client has named one
    is_hidden: bool = False

    @property
    def folder(self) -> str:
        return f"{self.parent}/{self.id}"

    def is_of(self, user: str) -> bool:
        """Return whether a user has begun the upload, and has a credential for its key; the cluster sees neither."""
        return self.user == user and terms_of(user).covers(self.address.text)

    def path_of(self, number: int) -> str:
        return f"{self.folder}/{number:05d}"


@dataclass(slots=True)
class SameWorker(Policy):
    """Every proxy picks the same worker for all parts of an upload, which can then persist the object by itself."""

    needs_usage = False
    upload_id: str

    def pick(self, candidates: Sequence[WorkerInfo], locality: Locality) -> WorkerInfo:
        return max(candidates, key=lambda each: hashlib.sha256(f"{self.upload_id} {each.address}".encode()).digest())


class _Remembered:
    """The uploads with passed parts that this process has seen, by id. Nothing that such a part needs ever changes."""

    def __init__(self, _: Context) -> None:
        self.uploads: BoundedMap[str, Upload] = BoundedMap(REMEMBERED_MAX)

    async def close(self) -> None:
        """Do nothing: no work is under way."""


class Uploads:
    """The uploads of the cluster, through the client of the proxy's own user."""

    def __init__(self, fs: AsyncFileSystem) -> None:
        self.fs = fs
        self._folder = fs.configuration.text_or_none("alluxio.proxy.s3.uploads.folder") or FOLDER
        self._remembered = fs.context.shared(_Remembered).uploads

    async def begin(self, address: Address, user: str, xattr: Mapping[str, bytes], ttl_ms: int, now_ms: int) -> str:
        """Record an upload and return its id; ids sort by time. Raises Refusal."""
        upload_id = f"{now_ms:012x}{secrets.token_hex(10)}"
        record = json.dumps([*address, user]).encode()
        options: dict[str, Any] = {"mode": 0o700, "write_type": "MUST_CACHE"}

        async def create() -> None:
            own = {
                **xattr,
                UPLOAD: record,
                OBJECT_PATH: (address.path or address.text).encode(),
                UPLOADER: user.encode(),
            }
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
                    if found.passes_parts:
                        self._remembered[upload_id] = found
                    return found
        self._remembered.pop(upload_id, None)
        raise missing(upload_id)

    def remembered(self, upload_id: str, address: Address, user: str) -> Upload | None:
        """Like `get` without a call, for an upload that passes its parts on. It may have ended since."""
        found = self._remembered.get(upload_id)
        return found if found is not None and found.address == address and found.is_of(user) else None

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

    async def has_room(self, upload: Upload, number: int, length: int) -> bool:
        """Return whether the upload's worker should cache a part, judged as if all earlier ones had its length."""
        if not (workers := await self.fs.context.workers()):
            return False
        worker = SameWorker(upload.id).pick(workers, Locality(frozenset()))
        return number * length <= worker.capacity_bytes * SHARE_OF_WORKER_MAX

    def passed_part_options(self, upload: Upload, length: int) -> dict[str, Any]:
        """Return the options of `create_file` for a passed part. Nothing pins or persists it."""
        return _OF_PART | {
            "write_type": "MUST_CACHE",
            "replication_min": 0,
            "length_bytes": length,
            "block_size_bytes": min(length + 1, BLOCK_BYTES_MAX),
            "linked": True,
            "policy": SameWorker(upload.id),
        }

    async def part_options(self, upload: Upload, number: int, length: int | None) -> dict[str, Any]:
        """Return those for a staged part; the parts of a very large upload go to the under storage."""
        policy, has_room = SameWorker(upload.id), await self.has_room(upload, number, length or 0)
        options = _OF_PART | {"length_bytes": length}
        if not upload.has_storage:
            options |= {"write_type": "MUST_CACHE", "replication_min": 1}  # which pins it
            if length is not None:
                options["block_size_bytes"] = min(length + 1, BLOCK_BYTES_MAX)
            is_spread = upload.is_uncached or not has_room
            return options | {"policy": SameWorker(upload.path_of(number)) if is_spread else policy}
        if upload.is_uncached or length is None or not has_room:
            return options | {"write_type": "THROUGH"}
        # With one byte to spare, the master adds the block when it creates the file.
        options["block_size_bytes"] = min(length + 1, BLOCK_BYTES_MAX)
        return options | {"write_type": "ASYNC_THROUGH", "persistence_wait_ms": CACHED_MS, "policy": policy}

    async def stop_caching(self, upload: Upload) -> None:
        """Let further parts go to the under storage, whichever proxy gets them."""
        with suppress(NotFound):
            await self.fs.set_attribute(upload.folder, xattr={UNCACHED: b"1"})

    async def remove(self, upload: Upload) -> None:
        """Delete an upload with its parts; the leader then aborts its upload in the bucket."""
        self._remembered.pop(upload.id, None)
        with suppress(NotFound):
            await self.fs.delete(upload.folder, recursive=True, unchecked=True)


_OF_PART: dict[str, Any] = {"overwrite": True, "ttl_ms": -1, "mode": 0o600}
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
        bucket, key, user = json.loads(status.xattr[UPLOAD])
    except (KeyError, ValueError, TypeError):
        return None
    return Upload(
        status.name,
        Address(bucket, key),
        user,
        status.creation_time_ms,
        as_written(status.xattr),
        is_uncached=UNCACHED in status.xattr,
        is_hidden=HIDDEN in status.xattr,
        algorithms=status.xattr.get(ALGORITHM, b"").decode().split(),
        folder_id=status.file_id,
        passes_parts=PASSES_PARTS in status.xattr,
        parent=paths.parent(status.path),
        has_storage=not status.ufs_path.startswith(f"{nowhere.SCHEME}://"),
    )
