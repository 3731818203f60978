"""The file in the cluster that a draft becomes.

Sending all bytes only at the last close would make that close slow, and its errors late. So the upload may begin while
the file is still being written. As long as this host has all bytes, an upload that fails or is outdated begins again.
"""

from __future__ import annotations

import contextlib
import errno
import logging
from collections.abc import AsyncIterator
from typing import Any

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.whole_file import write_whole
from pyalluxio.errors import AlluxioError, AlreadyExists, InvalidFileSize, NotFound, Unauthenticated, Unimplemented
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel.refusals import Refused, errno_of, replaced
from pyalluxio.fuse.rules.drafts import DraftState
from pyalluxio.fuse.write import admission, probes, replace_lock
from pyalluxio.fuse.write.content import CHUNK_BYTES, Content, Local, Streamed, chunks
from pyalluxio.fuse.write.original import Original
from pyalluxio.fuse.write.staging import Staged
from pyalluxio.obs.log import once

log = logging.getLogger(__name__)

UPLOADS_MAX, RACES_MAX = 2, 8
_WITHOUT_CONDITIONS = (
    "The masters cannot replace a file conditionally, so this mount takes a lock, which only mounts of this version "
    "respect. Conditions need pyalluxio masters with feature level 8; `alluxio quorum info` shows theirs."
)


class NextVersion:
    """Creates, fills and completes the next version of one file. Callers hold the lock of its draft."""

    def __init__(
        self, tree: Tree, node: Node, state: DraftState, original: Original, created: AsyncFileWriter | None
    ) -> None:
        self._tree = tree
        self._node = node
        self._state = state
        self._original = original
        self._created = created  # the writer of a new file, until it is used
        self._needs_lock = False  # the masters cannot check that the path still has the original
        self._uploaded: Streamed | None = None  # the first bytes of local content, which the workers have

    @property
    def file_id(self) -> int | None:
        """The id of the incomplete file that `store` would complete for local content."""
        return self._uploaded.file_id if self._uploaded else self._created.status.file_id if self._created else None

    async def stream(self, if_original_is_lost: Refused | None = None) -> Streamed:
        """Begin the version as a stream. A caller that has yet to read the original names the error for losing it."""
        await self.cancel_upload(0)
        if self._node.is_deleted:
            return Streamed(None)
        await self._original.merge_attributes()
        async with self._writing(if_original_is_lost) as (writer, _):
            return Streamed(writer)

    async def stream_along(self, content: Staged) -> None:
        """Send the new bytes to the workers. If one of them fails, the commit sends the staged file instead."""
        tree, node = self._tree, self._node
        try:
            if self._uploaded is None and (self._state.is_new or await probes.keeps_old_version(tree, node)):
                self._uploaded = await self.stream()
            if self._uploaded is not None:
                await self._uploaded.catch_up(content, content.length)
        except AlluxioError as error:
            may_pass = errno_of(error) == errno.EIO or isinstance(error, Unauthenticated)  # a token may come late
            if not (may_pass or self._state.note_lost_name(errno_of(error))):
                raise
            await self._begin_again(error)
        self._state.is_sequential = self._uploaded is not None

    async def as_stream(self, content: Local, length: int) -> Streamed:
        """Return a stream with the first bytes of local content, which belongs to the caller from now on."""
        self._uploaded = stream = self._uploaded or await self.stream()
        self._node.is_dirty = True  # a failure must end the draft, and with it the stream
        if not self._node.is_deleted:
            await stream.catch_up(content, length)
        self._uploaded = None
        return stream

    async def send_ahead(self, content: Content) -> None:
        """Send all bytes to the workers, where readers do not see them before `store`."""
        await probes.wait_for_token(self._tree)
        await self._original.check(content if isinstance(content, Streamed) else None)
        if isinstance(content, Streamed):
            await content.flush()
            return
        for attempt in range(1, UPLOADS_MAX + 1):
            try:
                self._uploaded = self._uploaded or await self._hidden_stream(content.length)
                if self._uploaded is not None:
                    await self._uploaded.catch_up(content, content.length)
                    await self._uploaded.flush()
                return
            except AlluxioError as error:
                may_repeat = self._state.note_lost_name(errno_of(error)) or not isinstance(error, NotFound)
                if attempt == UPLOADS_MAX or not may_repeat:
                    raise
                await self._begin_again(error)

    async def store(self, path: str, content: Content, size: int) -> tuple[FileInfo, FileInfo | None]:
        """Complete the version; return its status when it was created, and now if the master has sent that.

        Local content is sent again if another writer has taken the path during the upload.
        """
        if isinstance(content, Streamed):
            async with replace_lock.held(self._tree.fs.context, path) if self._needs_lock else contextlib.nullcontext():
                await self._original.check(content)
                return await content.complete(size), None
        for _ in range(RACES_MAX):
            await self._original.check()
            try:
                begun = await self._complete_uploaded(content, size)
                return (begun, None) if begun else await self._write_whole(content, size)
            except AlluxioError as error:
                if not self._state.note_lost_name(errno_of(error)):
                    raise
                await self.cancel()
        raise replaced(self._node.name)

    async def cancel_upload(self, changed_from: int, *, keeps_name: bool = True) -> None:
        """Drop what was uploaded of local content, unless all of it comes before the offset `changed_from`."""
        stream = self._uploaded
        if stream is None or 0 < stream.length <= changed_from:
            return
        self._uploaded, file_id = None, stream.file_id
        await stream.discard()
        if self._state.is_new and keeps_name:
            await self.create_again(file_id)

    async def cancel(self) -> None:
        """Give up the incomplete file, and with it the name of a new one."""
        await self.cancel_upload(0, keeps_name=False)
        created, self._created = self._created, None
        if created is not None:
            await created.cancel()

    async def create_again(self, file_id: int | None) -> None:
        """Take the name of a new file, which has gone with its writer."""
        path = self._tree.nodes.path(self._node)
        left = await self._tree.status(path)  # official masters keep what a writer gives up
        options = {**self._original.next_options(), "overwrite": left is not None and left.file_id == file_id}
        try:
            self._created = await self._tree.fs.create_file(path, **options)
        except AlreadyExists:
            if self._state.note_lost_name(errno.EEXIST):
                return
            raise
        self._node.attributes.file_id = self._node.attributes.origin_id = self._created.status.file_id
        self._tree.nodes.unsaved.add(self._node)  # after a crash, the next process deletes the file with this id

    @contextlib.asynccontextmanager
    async def _writing(
        self, if_original_is_lost: Refused | None = None, **more: Any
    ) -> AsyncIterator[tuple[AsyncFileWriter, dict[str, Any]]]:
        """Give the writer of the next version, and the options that would create it again."""
        fs, original = self._tree.fs, self._original
        replaces_any = not self._state.is_copy and (self._state.is_new or not self._state.is_blank)
        is_emptied = self._created is None and replaces_any
        condition = await admission.condition(self._tree, self._node, original.attributes) if is_emptied else {}
        wanted, created, self._created = original.next_options(), self._created, None
        if created is not None:
            yield created, {**wanted, "overwrite": False} if admission.restricted(self._tree, self._node) else wanted
            return
        if is_emptied:
            yield await admission.create(self._tree, self._node, wanted, condition, **more)
            return
        path, conditional = self._tree.nodes.path(self._node), {**wanted, "if_file_id": self._node.attributes.file_id}
        try:
            created = await fs.create_file(path, **conditional, **more)
        except Unimplemented:
            if self._state.is_blank:
                raise
            once(log, logging.WARNING, _WITHOUT_CONDITIONS)
        self._needs_lock = created is None
        if created is not None:
            yield created, conditional
            return
        async with replace_lock.held(fs.context, path) as lock:
            if if_original_is_lost is not None and not lock.knows_ids:
                raise if_original_is_lost
            await original.check()
            yield await fs.create_file(path, **wanted, **more), wanted

    async def _hidden_stream(self, length: int) -> Streamed | None:
        """Begin the next version without touching the stored one; None without bytes, or if the masters cannot."""
        if not length:
            return None
        path, unchanged = self._tree.nodes.path(self._node), self._original.attributes
        status = None if self._state.is_new else await self._tree.status(path)
        if status is None:
            async with self._writing() as created:
                writer, _ = created
        else:
            if not self._state.is_copy and not await admission.succeed(self._tree, self._node, unchanged, status):
                return None
            # Even a file that may replace any version names one: masters that would delete it first refuse that.
            file_id = self._node.attributes.file_id if self._state.is_copy else status.file_id
            try:
                writer = await self._tree.fs.create_file(path, **self._original.next_options(), if_file_id=file_id)
            except Unimplemented:
                return None
        try:
            writer.expect(max(length, CHUNK_BYTES))
        except InvalidFileSize as error:
            await writer.cancel()
            raise Refused(errno.EFBIG, str(error)) from None
        return Streamed(writer)

    async def _complete_uploaded(self, content: Local, size: int) -> FileInfo | None:
        """Complete the upload that has begun; return None if the file has to be written from its start."""
        stream = self._uploaded
        if stream is None:
            return None
        try:
            await stream.catch_up(content, size)
            begun = await stream.complete(size)
        except AlluxioError as error:
            if isinstance(error, NotFound | AlreadyExists):  # another program has deleted or taken the name
                raise
            await self._begin_again(error)
            return None
        self._uploaded = None
        return begun

    async def _write_whole(self, content: Local, size: int) -> tuple[FileInfo, FileInfo | None]:
        """Write the whole file, again if a worker fails; return the same as `store`."""
        attempts = []

        async def fill(writer: AsyncFileWriter) -> None:
            attempts.append(writer)
            writer.request_status()
            self._original.pass_changes(writer)
            writer.expect(size)
            async for chunk in chunks(content, 0, size):
                await writer.write(chunk)

        async with self._writing(length_bytes=size) as (writer, wanted):
            await write_whole(self._tree.fs, writer, fill, **wanted)
        return attempts[-1].status, attempts[-1].completed_status

    async def _begin_again(self, error: AlluxioError) -> None:
        log.info('Uploading "%s" again: %s', self._node.name, error)
        await self.cancel_upload(0)
