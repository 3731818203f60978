"""The uploads in buckets for which the multipart uploads of the S3 endpoint stand.

Any worker may get a part or the completion, so the bucket's id for an upload is journaled, as a hidden attribute of the
upload's folder. Clients only name that folder. They never learn or choose the id, so they cannot reach the upload of
another user or program. When the folder is deleted, by an abort, by its TTL or by hand, the leader aborts the upload.

The leader checks for each part that its upload is still open. It does so when it creates the part's file, and replies
with a hash of the upload's record, the tag. A worker that has got that record for an earlier part then asks nothing.

Writes carry a condition as a fence, so that a late request cannot replace a newer object. But S3 ends an upload whose
conditional completion meets another write, so a completion carries it only if all its parts are cached. And a condition
holds again when a new key is deleted. So while the outcome of a completion is unknown, the reconciler aborts its upload
before the cluster changes that key in any other way, or unmounts it. Until then the client can repeat the completion.
The folder records such an abort, since a repetition that is bound to fail must not abort another upload in turn.
A bucket that does not allow aborts gets no parts: they are staged in the cluster.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
import math
import secrets
from collections import deque
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from weakref import WeakKeyDictionary

import msgspec

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import (
    AccessDenied,
    AlluxioError,
    FileDoesNotExist,
    StorageRefused,
    UfsAccessDenied,
    Unimplemented,
)
from pyalluxio.journal.entries import PublicationEntry, UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import write_through
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state.features import Feature, is_on, why_off
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.intents import BUCKET_UPLOAD
from pyalluxio.master.state.tx import INODES
from pyalluxio.ufs import attributes
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.ufs.objects.passed_parts import BucketUpload, StillCompleting
from pyalluxio.ufs.patience import briefly
from pyalluxio.wire import key_folders
from pyalluxio.wire.gen import publication_pb2 as pb

log = logging.getLogger(__name__)

COMPLETED_MAX = 1000
SECRET_BYTES = 16
PROBE_INTERVAL_S, PROBE_AGAIN_S = 600.0, 30.0


class _Record(msgspec.Struct, frozen=True):
    """An upload for the object at `path`; workers sign the receipts of its parts with `secret`."""

    path: str
    ufs_path: str
    upload: BucketUpload
    secret: bytes
    is_aborted: bool = False


class _AbortProbe:
    """Finds out whether one bucket allows aborts, by aborting an empty upload."""

    def __init__(self) -> None:
        self._lock = asyncio.Lock()
        self._valid_until_s = -math.inf
        self._refusal = ""

    async def require(self, bucket: ObjectUfs, ufs_path: str, begin: Callable[[], Awaitable[BucketUpload]]) -> None:
        """Raise Unimplemented if the bucket has refused the latest probe; repeat a probe that is too old."""
        async with self._lock:
            if now_s() >= self._valid_until_s:
                await self._try(bucket, ufs_path, await begin())
        if self._refusal:
            raise Unimplemented(self._refusal)

    async def _try(self, bucket: ObjectUfs, ufs_path: str, empty: BucketUpload) -> None:
        self._refusal, valid_s = "", PROBE_INTERVAL_S
        with briefly():
            try:
                with suppress(StillCompleting):
                    await bucket.abort_parts(ufs_path, empty.id)
            except (UfsAccessDenied, StorageRefused) as error:
                self._refusal = f"Parts are staged in the cluster until s3:AbortMultipartUpload is allowed: {error}"
                log.warning("%s", self._refusal)
            except AlluxioError:  # a busy service has not refused, and staged parts might not fit into the cache
                valid_s = PROBE_AGAIN_S
                await bucket.drop_parts(ufs_path, empty.id)
        self._valid_until_s = now_s() + valid_s


class BucketUploads:
    """Begins, names and aborts them on the leader."""

    def __init__(self, master: FileSystemMaster) -> None:
        self._master = master
        self._completed: deque[int] = deque(maxlen=COMPLETED_MAX)  # ids of folders; this only saves their aborts
        self._probes = WeakKeyDictionary[ObjectUfs, _AbortProbe]()

    async def answer(self, mount_id: int, step: pb.Step) -> pb.Reply:
        """Handle a step with `ofUpload`.

        Raises:   FileDoesNotExist: the folder.  AccessDenied.  Unimplemented: the bucket cannot get these parts.
        """
        if step.ofUpload == pb.END:
            self._completed.append(step.fileId)
            return pb.Reply()
        if step.ofUpload == pb.BEGIN:
            await self._begin(step.fileId, mount_id, step.ufsPath)
        with self._master.view() as context:
            return pb.Reply(upload=_writable_upload(context, step.fileId))

    async def _begin(self, folder_id: int, mount_id: int, ufs_path: str) -> None:
        with self._master.view() as context:
            if not is_on(context.tx, Feature.EXTENSIONS):
                raise Unimplemented(why_off(Feature.EXTENSIONS))
            xattr, path = _xattr_of(context, folder_id), write_through.path_at(context, mount_id, ufs_path)
            if key_folders.object_path(xattr) != path:
                raise AccessDenied(f'Folder {folder_id} is not that of an upload to "{path}".')
            ufs_path, mount = context.mounts.resolve(path)
            write_through.check_writable(context, mount.mount_id)
        if BUCKET_UPLOAD in xattr:
            return
        bucket = self._bucket(mount.mount_id)
        begin = partial(
            bucket.begin_parts, ufs_path, attributes.of_xattr(xattr), is_gapless=key_folders.GAPLESS in xattr
        )
        await self._probes.setdefault(bucket, _AbortProbe()).require(bucket, ufs_path, begin)
        upload = await begin()
        stored = msgspec.json.encode(_Record(path, ufs_path, upload, secrets.token_bytes(SECRET_BYTES)))

        def record(context: OpContext) -> bool:
            folder = context.tx.get(INODES, folder_id)
            if folder is None or BUCKET_UPLOAD in (folder.xattr or ()):
                return False
            new = {BUCKET_UPLOAD: stored, key_folders.PASSES_PARTS: b"1"}
            context.emit(UpdateInodeEntry(id=folder_id, xattr=new, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))
            return True

        if not await self._master.write(None, record):
            await self._abort(stored)

    def folder_deleted(self, folder_id: int, stored: bytes) -> None:
        """Abort an upload in the background; `stored` is the attribute that its folder had."""
        if folder_id not in self._completed:
            self._master.run_in_background(self._abort(stored), f"abort-upload-{folder_id}")

    async def _abort(self, stored: bytes) -> None:
        record = msgspec.json.decode(stored, type=_Record)
        try:
            with self._master.view() as context:
                mount_id = _mount_id_of(context, record)
            await self._bucket(mount_id).drop_parts(record.ufs_path, record.upload.id)
        except AlluxioError as error:
            log.warning("Parts of %s stay in its bucket until a rule removes them: %s", record.path, error)

    def _bucket(self, mount_id: int) -> ObjectUfs:
        if not isinstance(ufs := self._master.under_storages.of_mount(mount_id), ObjectUfs):
            raise Unimplemented(f"Mount {mount_id} is not a bucket, and takes no parts.")
        return ufs


async def abort_completion(master: FileSystemMaster, entry: PublicationEntry) -> None:
    """Return once the completion that an entry announces can no longer take effect. Raises StorageFailed."""
    with master.view() as context:
        ufs_path, mount = context.mounts.resolve(entry.path)  # the bucket may have been mounted again
    if isinstance(ufs := master.under_storages.of_mount(mount.mount_id), ObjectUfs):
        what = f'An earlier multipart upload could still replace "{entry.path}", and is not aborted yet'
        await master.under_storages.health(mount.mount_id).ask(
            partial(ufs.abort_parts, ufs_path, entry.upload_id), what
        )


def record_abort(context: OpContext, folder_id: int) -> None:
    """Let an upload take no further parts or completions."""
    with suppress(FileDoesNotExist, Unimplemented):
        record = msgspec.structs.replace(open_upload(context, folder_id), is_aborted=True)
        new = {BUCKET_UPLOAD: msgspec.json.encode(record)}
        context.emit(UpdateInodeEntry(id=folder_id, xattr=new, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))


def open_upload(context: ReadContext, folder_id: int) -> _Record:
    """Return the upload of a folder. Raises FileDoesNotExist: the folder.  Unimplemented: it has no open one."""
    if (stored := _xattr_of(context, folder_id).get(BUCKET_UPLOAD)) is None:
        raise Unimplemented(f"Folder {folder_id} has no upload in a bucket.")
    record = msgspec.json.decode(stored, type=_Record)
    if record.is_aborted:
        raise Unimplemented(f'The upload was aborted after a failed completion, for another change of "{record.path}".')
    return record


def passing_folder(context: ReadContext, path: str) -> int | None:
    """Return the id of a file's folder if that has an upload in a bucket."""
    folder = inode_at(context.tx, paths.parent(path))
    return folder.id if folder is not None and BUCKET_UPLOAD in (folder.xattr or ()) else None


def tag_of(context: ReadContext, folder_id: int) -> bytes:
    """Return the tag of a folder's upload if that takes parts now. Otherwise the worker asks, and gets the reason."""
    try:
        return _writable_upload(context, folder_id).tag
    except AlluxioError:
        return b""


def _writable_upload(context: ReadContext, folder_id: int) -> pb.BucketUpload:
    """Return a folder's upload for a worker. Raises like `BucketUploads.answer`."""
    record = open_upload(context, folder_id)
    write_through.check_writable(context, mount_id := _mount_id_of(context, record))
    key, upload_id, is_summed = record.upload
    upload = pb.BucketUpload(
        mountId=mount_id,
        ufsPath=record.ufs_path,
        key=key,
        id=upload_id,
        isSummed=is_summed,
        secret=record.secret,
        folderId=folder_id,
    )
    upload.tag = hashlib.sha256(upload.SerializeToString()).digest()
    return upload


def _xattr_of(context: ReadContext, folder_id: int) -> dict[str, bytes]:
    if (folder := context.tx.get(INODES, folder_id)) is None or not folder.is_directory:
        raise FileDoesNotExist(f"The upload with folder {folder_id} was completed or aborted.")
    return folder.xattr or {}


def _mount_id_of(context: ReadContext, record: _Record) -> int:
    """Return the current id of an upload's mount, which changes with its options."""
    ufs_path, mount = context.mounts.resolve(record.path)
    if ufs_path != record.ufs_path:
        raise Unimplemented(f'"{record.path}" is no longer in the bucket in which its upload began.')
    return mount.mount_id
