"""An empty file on the master, before and while its content is written, and how it is deleted if that fails."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client import options as request_options
from pyalluxio.concurrency.shielding import shield
from pyalluxio.errors import AlluxioError, AlreadyExists, FileReplaced, NotFound, Unimplemented
from pyalluxio.ids import REQUESTED_OPTIONS

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import FileInfo

log = logging.getLogger(__name__)

# Longer than the master keeps a path locked for a worker that died while it published a file.
REMOVE_TIMEOUT_S = 20.0
# After the caller was interrupted: whether the master has created the file is known by then, or it is not answering.
CREATED_WITHIN_S = 2.0


async def require_options(context: Context, path: str, xattr: Mapping[str, bytes], *, is_leader_able: bool) -> None:
    """Raise Unimplemented if a server might drop the requested options of an object.

    The leader stops older workers itself, but official ones do not ask it.
    """
    from pyalluxio.ufs.attributes import requested_of  # late: short commands do not load that package

    if not (is_leader_able and all(worker.stores_attributes for worker in await context.workers())):
        raise Unimplemented(
            f'"{path}" cannot be stored with {", ".join(requested_of(xattr))}: some servers are older than pyalluxio '
            "0.7, and would drop that. Upgrade them, or leave it out."
        )


class NewFile(NamedTuple):
    """A file that was just created, `created` being its status there, and belongs at `path`.

    knows_ids  the master looks at the file's id, so that calls for it never reach another file at the path
    only_block_id  the master has added this block, with the length in the options; or all blocks from this one on
    is_deferred  the master has only reserved its id, and creates it when it is published or completed
    publishes_once  the master lets only one worker store it
    renewal_ms  how often the session has to name it; 0 if it belongs to none
    takes_only_block  its first block may be written without asking for it, and CompleteFile adds that
    upload_tag  of the upload in a bucket that it is a part of; see `master/persist/bucket_uploads.py`
    """

    created: FileInfo
    path: str
    options: Any
    knows_ids: bool
    only_block_id: int | None = None
    is_deferred: bool = False
    publishes_once: bool = False
    renewal_ms: int = 0
    takes_only_block: bool = False
    upload_tag: bytes = b""

    @classmethod
    async def create(cls, context: Context, path: str, options: Any) -> NewFile:
        """Create an empty file on the master; `options` are those of CreateFile.

        If the caller is cancelled meanwhile, the file is deleted, since the master may have created it already.

        Raises:   Unimplemented: the options have a condition that the masters do not support.  Those of CreateFile.
        """
        options.session.CopyFrom(context.session.message_for(path))
        creation = asyncio.ensure_future(context.master.create_file(path, options))
        try:
            created, reply = await shield(creation)
        except asyncio.CancelledError:
            await context.to_its_end(cls._undo(context, path, options, creation))
            raise
        except AlreadyExists:
            if not options.HasField("ifFileId"):
                raise
            raise Unimplemented(
                f'"{path}" was not replaced: these masters cannot check which file it is. That needs pyalluxio masters '
                "with feature level 8; `alluxio quorum info` shows theirs."
            ) from None
        file = cls(
            created,
            path,
            options,
            reply.knowsFileIds,
            reply.onlyBlockId if reply.HasField("onlyBlockId") else None,
            reply.isDeferred,
            reply.publishesOnce,
            reply.sessionRenewalMs,
            reply.takesOnlyBlock,
            reply.uploadTag,
        )
        if options.HasField("ifFileId") and not reply.knowsIfFileId:  # such a master accepts a path that is free
            await context.to_its_end(file.remove(context))
            raise FileReplaced.at(path, options.ifFileId)
        if options.xattr.get(REQUESTED_OPTIONS):
            try:
                await require_options(context, path, options.xattr, is_leader_able=reply.takesOptions)
            except BaseException:
                await context.to_its_end(file.remove(context))
                raise
        return file

    @classmethod
    async def _undo(cls, context: Context, path: str, options: Any, creation: asyncio.Future[Any]) -> None:
        try:
            async with asyncio.timeout(CREATED_WITHIN_S):
                created, reply = await creation
        except (AlluxioError, TimeoutError):
            return
        await cls(created, path, options, reply.knowsFileIds).remove(context)

    @property
    def is_beside(self) -> bool:
        """Whether the file is to replace another one, which is still at `path`."""
        return self.created.path != self.path

    @property
    def length_bytes(self) -> int | None:
        """The length that the writer has announced, if it has."""
        return int(self.options.lengthBytes) if self.options.HasField("lengthBytes") else None

    def status(self) -> FileInfo:
        """Return the status with the names that the file will have."""
        if not self.is_beside:
            return self.created
        name = paths.name(self.path)
        folder = self.created.ufs_path.rpartition("/")[0]
        return self.created._replace(path=self.path, name=name, ufs_path=f"{folder}/{name}")

    async def remove(self, context: Context, *, may_be_stored: bool = False) -> bool:
        """Delete the unfinished file, unless it was completed after all. Another one at its path stays.

        may_be_stored  the under storage may have it already

        Returns:  whether it was deleted; if that fails, a warning names the file.
        """
        remove_at = self._remove_by_id if self.knows_ids else self._remove_by_path
        try:
            async with asyncio.timeout(REMOVE_TIMEOUT_S):
                try:
                    await remove_at(context, self.created.path, may_be_stored)
                except NotFound:
                    # It was renamed, or its directory was. No other client would ever delete it there.
                    await remove_at(context, await context.master.file_path(self.created.file_id), may_be_stored)
            return True
        except NotFound:
            return False
        except (AlluxioError, TimeoutError) as error:
            log.warning(
                "The unfinished file %s could not be deleted: %s", self.created.path, str(error) or "no answer in time"
            )
            return False

    async def _remove_by_id(self, context: Context, path: str, may_be_stored: bool) -> None:
        defaults = context.settings_at(self.path).defaults
        wanted = request_options.delete_unfinished(defaults, self.created.file_id, alluxio_only=not may_be_stored)
        await context.master.delete(path, wanted)

    async def _remove_by_path(self, context: Context, path: str, may_be_stored: bool) -> None:
        """Delete it on an official master, which would delete any file at the path: so look at it first."""
        defaults = context.settings_at(self.path).defaults
        found = await context.master.get_status(path, request_options.get_status(defaults))
        if found.file_id != self.created.file_id or found.is_completed:
            raise NotFound(f"File {self.created.file_id} is no longer at {path}.")
        await context.master.delete(
            path, request_options.delete(defaults, alluxio_only=not may_be_stored, unchecked=True)
        )
