"""Publishes a file in the under storage with the master's permission, so that it never replaces another writer's file.

The master returns the file that is being written when the stream begins, and locks its path while the worker gives the
file its final name. Official masters do not support this: with them, a worker publishes by itself, like official
workers.
"""

from __future__ import annotations

import asyncio
import contextlib
import hmac
import math
import random
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from typing import Any

from msgspec import Struct

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError, AlreadyExists, DeadlineExceeded, Unimplemented, UploadOvertaken
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs import ABSENT, Condition, ConditionFailed, UfsWriter
from pyalluxio.ufs.digest import Digest
from pyalluxio.ufs.objects.lost_replies import OutcomeUnknown
from pyalluxio.ufs.objects.passed_parts import PartsRefused
from pyalluxio.wire.bucket_waits import BUCKET_STEP_MAX_S
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from pyalluxio.wire.gen import publication_pb2
from pyalluxio.worker.ufs.ufs_mounts import Mount

# Several times within the master's timeout for a silent worker.
RENEW_S = 1.5
NUMBER_BITS = 63
FENCES_MAX = 3
UPLOADS_KNOWN_MAX = 1000

# Sends a GetUfsInfo request to the leading master, through fail-overs.
AskMaster = Callable[[Any], Awaitable[Any]]


class Published(Struct):
    """The published file: None until it has its final name.

    condition  what must be at its path
    is_fence   the writer has not asked for that condition; see `Publication.close`
    was_repeated  an earlier request may still arrive, and store it again
    """

    condition: Condition | None = None
    is_fence: bool = False
    length_bytes: int | None = None
    content_hash: str | None = None
    was_repeated: bool = False


class Target(Struct, frozen=True):
    """The path to which a hidden file is renamed when it is complete, and the condition of that."""

    ufs_path: str
    only_new: bool = False
    if_file_id: int | None = None


class Publication:
    """One file that is being written.

    stored_path  the path that gets its content: its own, or that of its target
    is_completed_at_once  its client sends CompleteFile next, which may then report the object in place of END
    is_small  it has come with its block in one call
    completion  the fields of its steps that describe the multipart upload which it completes
    omits_fence  a fence is only compared, since a conflict would end an upload whose parts have no other copy
    """

    def __init__(
        self,
        ask_master: AskMaster,
        mount_id: int,
        ufs_path: str,
        file_id: int,
        unfinished_path: str,
        target: Target | None = None,
    ) -> None:
        self.stored_path = ufs_path if target is None else target.ufs_path
        self.is_completed_at_once = self.is_small = self.omits_fence = False
        self.completion: publication_pb2.Step | None = None
        self._target = target
        self.unfinished_path = unfinished_path
        self._ask_master = ask_master
        self._mount_id = mount_id
        self._ufs_path = ufs_path
        self._file_id = file_id
        self._number = random.getrandbits(NUMBER_BITS)
        self._renewed_s = -math.inf

    @asynccontextmanager
    async def agreed(
        self, length_bytes: int, expected_hash: str | None, digest: Digest | None
    ) -> AsyncIterator[Published]:
        """Keep the path locked while the caller publishes a file with this content, and fills in the result.

        If the caller raises AlreadyExists or UploadOvertaken, the master is informed that another file is stored there.

        Raises:   NotFound: the file is no longer at its path, and the published one was deleted again.
        """
        begin = partial(
            self._step,
            publication_pb2.BEGIN,
            length=length_bytes,
            contentHash=expected_hash,
            digest=None if digest is None else str(digest),
            isCompletedAtOnce=self.is_small,
        )
        renewing = asyncio.create_task(self._renew(partial(begin, isRenewal=True)), name="renew-publication")
        published = Published()
        try:
            begun = await self._until_granted(begin)
            published.condition, published.is_fence = _condition_of(begun)
            granted_s = now_s()
            yield published
        except BaseException as error:
            renewing.cancel()
            with contextlib.suppress(AlluxioError):
                await self._end(published, isTaken=isinstance(error, AlreadyExists | UploadOvertaken))
            raise
        renewing.cancel()
        # After a pause the lease may be over, and the client may have given up.
        is_optional = begun is not None and begun.isEndOptional and now_s() - granted_s < RENEW_S
        if published.was_repeated or not (self.is_completed_at_once and is_optional):
            await self._end(published)

    async def close(self, writer: UfsWriter, published: Published) -> str | None:
        """Publish the file within `agreed`; return its content hash.

        A fence fails if another program has changed the path, or if the lease has ended and another writer of the
        cluster has. The master answers a new BEGIN with another condition, or refuses it. If that does not help, the
        file is stored without a fence.
        """
        condition, is_fence = published.condition, published.is_fence
        for attempt in range(FENCES_MAX):
            try:
                if is_fence and self.omits_fence:
                    return await writer.close_fenced(condition)
                return await writer.close(condition=condition)
            except PartsRefused:
                if attempt == 0 and self.completion is not None:
                    self.completion.arePartsRefused = True
                raise
            except (ConditionFailed, OutcomeUnknown):
                if not is_fence:
                    raise
            failed = condition
            condition, is_fence = _condition_of(await self._step(publication_pb2.BEGIN))
            if is_fence and condition == failed:
                break
        return await writer.close(condition=None if is_fence else condition)

    async def _end(self, published: Published, **more: Any) -> None:
        more |= {"length": published.length_bytes, "contentHash": published.content_hash}
        await self._step(publication_pb2.END, wasRepeated=published.was_repeated, **more)

    async def _renew(self, begin: Callable[[], Awaitable[object]]) -> None:
        while True:
            await asyncio.sleep(RENEW_S)
            with contextlib.suppress(AlluxioError):  # the end of the publication reports the result
                await begin()
                self._renewed_s = now_s()

    async def _until_granted(self, begin: Callable[[], Awaitable[Any | None]]) -> Any | None:
        """Return the reply to BEGIN. In a bucket it may wait long for another upload, while the leader answers."""
        end_s = now_s() + BUCKET_STEP_MAX_S
        while True:
            asked_s = now_s()
            try:
                return await begin()
            except DeadlineExceeded:
                if not (is_bucket(self._ufs_path) and asked_s < self._renewed_s < end_s):
                    raise

    async def _step(self, kind: Any, **more: Any) -> Any | None:
        if (target := self._target) is not None:
            more |= {"targetUfsPath": target.ufs_path, "onlyNew": target.only_new, "ifFileId": target.if_file_id}
        options = publication_pb2.Step(
            kind=kind,
            ufsPath=self._ufs_path,
            fileId=self._file_id,
            number=self._number,
            keepsEncryption=True,
            takesOptions=True,
            **more,
        )
        if self.completion is not None:
            options.MergeFrom(self.completion)
        return await _send(self._ask_master, self._mount_id, options)


class Publisher:
    """Begins publications; it caches the path for unfinished files of each mount."""

    def __init__(self, ask_master: AskMaster) -> None:
        self._ask_master = ask_master
        # By mount id, the parts of the path before and after the file's id.
        self._unfinished: dict[int, tuple[str, str]] = {}
        self._knows_targets = False  # once true, it is true of all later leaders
        self._uploads: BoundedMap[int, publication_pb2.BucketUpload] = BoundedMap(UPLOADS_KNOWN_MAX)  # by folder id

    async def begin(
        self, mount_id: int, ufs_path: str, file_id: int | None, target: Target | None = None
    ) -> Publication | None:
        """Return the publication of a file at a path; None if the master leaves publishing to the worker.

        file_id  the file id from the client; official ones send none, and the master is asked each time
        target   of a hidden file in a bucket; its object is stored there if the master supports that

        Raises:   NotFound: the file no longer exists.
        """
        known = self._unfinished.get(mount_id)
        if file_id is not None and known is not None and (target is None or self._knows_targets):
            return Publication(self._ask_master, mount_id, ufs_path, file_id, f"{known[0]}{file_id}{known[1]}", target)
        step = publication_pb2.Step(kind=publication_pb2.ASK, ufsPath=ufs_path, fileId=file_id)
        found = await _send(self._ask_master, mount_id, step)
        if found is None:
            return None
        folder, slash, name = found.unfinishedUfsPath.rpartition("/")
        self._unfinished[mount_id] = (folder + slash, name.removeprefix(str(found.fileId)))
        self._knows_targets = found.knowsTargets
        target = target if found.knowsTargets else None
        return Publication(self._ask_master, mount_id, ufs_path, found.fileId, found.unfinishedUfsPath, target)

    async def begin_upload(self, folder_id: int, mount_id: int, ufs_path: str) -> None:
        """Let the leader begin the upload in a bucket for the folder of a multipart upload. Raises like `upload_of`."""
        await self._about_upload(folder_id, publication_pb2.BEGIN, mount_id, ufs_path)

    async def upload_of(self, folder_id: int, tag: bytes = b"") -> publication_pb2.BucketUpload:
        """Return that upload.

        tag      by which the leader has just confirmed it to the caller; if that is known, the leader is not asked

        Raises:  NotFound: the folder is gone.  Unimplemented: it has none that can be used.
        """
        if tag and (known := self._uploads.get(folder_id)) is not None and hmac.compare_digest(known.tag, tag):
            return known
        return await self._about_upload(folder_id, publication_pb2.ASK)

    async def end_upload(self, folder_id: int) -> None:
        """Report that it is completed, which saves the leader an abort."""
        step = publication_pb2.Step(kind=publication_pb2.ASK, fileId=folder_id, ofUpload=publication_pb2.END)
        with contextlib.suppress(AlluxioError):
            await _send(self._ask_master, 0, step)

    async def _about_upload(
        self, folder_id: int, kind: publication_pb2.Kind, mount_id: int = 0, ufs_path: str = ""
    ) -> publication_pb2.BucketUpload:
        step = publication_pb2.Step(kind=publication_pb2.ASK, fileId=folder_id, ofUpload=kind, ufsPath=ufs_path)
        reply: publication_pb2.Reply | None = await _send(self._ask_master, mount_id, step)
        if reply is None or not reply.HasField("upload"):
            raise Unimplemented("The leading master keeps no uploads in buckets: that needs release 0.6 or newer.")
        self._uploads[folder_id] = reply.upload
        return reply.upload

    async def announce_overflowed(
        self, mount_id: int, file_id: int, path: str, length_bytes: int, digest: Digest
    ) -> bool:
        """Announce an object of an overflowed block; return whether any leader will delete it after its use."""
        step = publication_pb2.Step(
            kind=publication_pb2.ASK,
            fileId=file_id,
            number=random.getrandbits(NUMBER_BITS),
            overflowedUfsPath=path,
            length=length_bytes,
            digest=str(digest),
        )
        found = await _send(self._ask_master, mount_id, step)
        return found is not None and bool(found.isJournaled)


def target_of(options: Any, mount: Mount) -> Target | None:
    """Return the target in a client's `CreateUfsFileOptions`. Outside of buckets a rename is cheap, and is kept."""
    if not (options.target_ufs_path and mount.ufs.is_object_store):
        return None
    if_file_id = options.if_file_id if options.HasField("if_file_id") else None
    return Target(mount.path_below(options.target_ufs_path), options.only_new, if_file_id)


def _condition_of(begun: Any | None) -> tuple[Condition | None, bool]:
    """Return the condition in the reply to BEGIN, and whether it is a fence."""
    if begun is None:
        return None, False
    return ABSENT if begun.onlyNew else Condition(begun.ifHash) if begun.ifHash else None, begun.isFence


async def _send(ask_master: AskMaster, mount_id: int, publication: Any) -> Any | None:
    options = messages.GetUfsInfoPOptions(publication=publication)
    reply = await ask_master(messages.GetUfsInfoPRequest(mountId=mount_id, options=options))
    return reply.publication if reply.HasField("publication") else None
