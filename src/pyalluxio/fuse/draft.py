"""A file that is being changed through the mount. The cluster's files are immutable, so each commit is a new version.

Rule 1: the old version stays until `commit` has completed the new one.
Rule 2: a small file is in memory and can be changed anywhere. A larger one is staged on the local disk if the mount has
        a folder for that; else it is streamed, and can only grow.
Rule 3: a change that fails discards everything since the last commit, and all later calls fail with its errno. A file
        with a part missing is never stored.
Rule 4: a draft can be changed after a commit. It then starts from a copy of what was committed.
Rule 5: changes to a copy are refused if the path no longer has the original: they would undo another client's work.
        For the same reason, a new version gets the attributes that another client has set meanwhile.
"""

from __future__ import annotations

import asyncio
import copy
import errno
import logging
import time
from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_writer import AsyncFileWriter
from pyalluxio.client.whole_file import write_whole
from pyalluxio.errors import AlluxioError, NotFound
from pyalluxio.fuse import changes
from pyalluxio.fuse.attributes import MTIME, Attributes
from pyalluxio.fuse.content import (
    CHUNK_BYTES,
    FILE_BYTES_MAX,
    MOUNT_BYTES_MAX,
    Budget,
    Content,
    InMemory,
    Staged,
    Streamed,
)
from pyalluxio.fuse.nodes import Node
from pyalluxio.fuse.reading import Reading
from pyalluxio.fuse.refusals import Refused, errno_of, stale
from pyalluxio.fuse.tree import Tree

log = logging.getLogger(__name__)

# The cluster has no sparse files, so every zero is stored.
GAP_BYTES_MAX = 64 << 30
NO_FILE_ID = -1
_USE_STAGING = "Mount with -o staging=FOLDER to allow that."


class Draft:
    """The changes of one node, shared by all its descriptors. Callers are inside the gate.

    created  the writer of a file that was just created, empty and incomplete
    """

    def __init__(self, tree: Tree, node: Node, budget: Budget, created: AsyncFileWriter | None = None) -> None:
        self._tree = tree
        self._node = node
        self._budget = budget
        self._created = created
        self._content: Content | None = None  # None: that of the cluster's version
        self._is_new = created is not None  # no version of it was stored yet
        self._unchanged = copy.copy(node.attributes)  # of the stored version, as last seen
        self._has_committed = False
        self._is_copy = False
        self._failure: int | None = None
        self.lock = asyncio.Lock()
        self.writers = 0
        self.is_closed_in_doubt = False  # no change since a close that may have been the last one
        if created is not None:
            self._content, node.is_dirty = InMemory(budget), True

    @property
    def is_new_stream(self) -> bool:
        """Whether a commit would make it readable, and would replace no older version."""
        return self._is_new and isinstance(self._content, Streamed) and not self._node.is_deleted

    async def read(self, offset: int, count: int) -> bytes | None:
        """Return bytes of the draft; None if the cluster has them."""
        async with self.lock:
            self._check()
            content = self._content
            if isinstance(content, Streamed):
                if self._node.is_deleted:
                    raise stale(f"A deleted file above {FILE_BYTES_MAX >> 20} MB cannot be read. {_USE_STAGING}")
                raise Refused(errno.EBUSY, f"The file cannot be read before its writer has closed it. {_USE_STAGING}")
            if content is None:
                return None
            count = max(0, min(count, self._node.attributes.size_bytes - offset))
            return (await content.read(offset, count)).ljust(count, b"\0")

    async def write(self, offset: int, data: bytes | memoryview, *, is_mapped: bool = False) -> None:
        """Write all of `data`. The kernel keeps what was written to a memory map, even if this fails."""

        async def write() -> None:
            self._node.is_dirty |= is_mapped
            if await self._is_stored_already(offset, data):
                return
            content = await self._content_for(offset, offset + len(data))
            self._node.is_dirty = True  # also if only a part is written
            await content.write(offset, data)
            self._changed(max(self._node.attributes.size_bytes, offset + len(data)))

        await self._change(write)

    async def truncate(self, size_bytes: int) -> None:
        """Shorten the file, or extend it with zeros."""

        async def truncate() -> None:
            if size_bytes == 0:
                was_new_stream = self.is_new_stream
                await self._replace_content(InMemory(self._budget))
                self._is_copy = False
                if was_new_stream:  # its name has gone with its writer
                    self._created = await self._writer()
            elif size_bytes == self._node.attributes.size_bytes:
                return
            else:
                content = await self._content_for(size_bytes, 0)
                if size_bytes < content.length and not isinstance(content, Streamed):
                    await content.cut(size_bytes)
            self._changed(size_bytes)

        await self._change(truncate)

    async def commit(self) -> None:
        """Store the changes as a complete file. Raises the error that discarded them, if one did."""
        await self._change(self._commit)

    async def merge_attributes(self) -> bool:
        """Take over what other clients have set on the stored version; return whether it is there. Needs the lock."""
        node = self._node
        path = self._tree.nodes.find_path(node)
        found = None if self._is_new or path is None else await self._tree.status(path)
        if found is None or found.file_id != node.attributes.file_id:
            return False
        before, self._unchanged = self._unchanged, Attributes.of(found)
        node.attributes.merge(before, self._unchanged)
        return True

    async def keep_here(self) -> None:
        """Fetch the content of a file that is about to be deleted, if it is small, or staged and open for writing."""
        async with self.lock:
            facts = self._node.attributes
            is_wanted = self._budget.allows(0, facts.size_bytes) or (self.writers and self._tree.options.staging)
            if self._content is None and self._failure is None and is_wanted:
                try:
                    await self._load(facts.size_bytes)
                except (AlluxioError, OSError) as error:
                    log.info('"%s" is deleted while open, and cannot be read any more: %s', self._node.name, error)

    async def deleted(self) -> None:
        """Stop writing to the cluster, where the file no longer exists."""
        async with self.lock:
            await self._cancel_created()
            if isinstance(self._content, Streamed):
                await self._content.discard()

    async def close(self) -> None:
        """Free the content; changes that were not committed are lost."""
        async with self.lock:
            await self._discard()

    # --- changing ---------------------------------------------------------------------------------------------------

    async def _change(self, change: Callable[[], Awaitable[None]]) -> None:
        async with self.lock:
            self._check()
            if not self._node.is_dirty:
                self._unchanged = copy.copy(self._node.attributes)
            try:
                await change()
            except Exception as error:
                if not self._node.is_dirty:
                    raise
                # The file exists for the program, so "no such file" would mislead it.
                self._failure = errno.ESTALE if isinstance(error, NotFound) else errno_of(error)
                name = self._tree.nodes.find_path(self._node) or self._node.name
                log.error("The changes of %s are discarded: %s", name, error)
                await self._discard()
                if isinstance(error, AlluxioError | OSError):
                    raise Refused(self._failure) from error
                raise

    def _check(self) -> None:
        if self._failure is not None:
            raise Refused(self._failure)

    async def _is_stored_already(self, offset: int, data: bytes | memoryview) -> bool:
        """Return whether a file that is too large to be changed has exactly these bytes there.

        After a refused write, a database writes the old pages back. If that failed too, it could not be read any more.
        """
        size = self._node.attributes.size_bytes
        can_change = self._content is not None or self._tree.options.staging or self._budget.allows(0, size)
        if can_change or self._node.is_dirty or offset + len(data) > size:
            return False
        reading = Reading(self._tree, self._node)
        try:
            return await reading.read(offset, len(data)) == data
        finally:
            await reading.close()

    def _changed(self, size_bytes: int) -> None:
        facts = self._node.attributes
        facts.size_bytes, facts.modified_ms = size_bytes, time.time_ns() // 1_000_000
        if MTIME in facts.xattr:
            facts.xattr = {name: value for name, value in facts.xattr.items() if name != MTIME}
        self._node.is_dirty = True
        self.is_closed_in_doubt = False

    async def _content_for(self, offset: int, end: int) -> Content:
        """Return content that can be changed from `offset` on, and can hold `end` bytes."""
        node, staging = self._node, self._tree.options.staging
        if offset - node.attributes.size_bytes > GAP_BYTES_MAX:
            raise Refused(errno.EFBIG, f"Byte {offset} is more than {GAP_BYTES_MAX >> 30} GB behind the file's end.")
        if node.parent is None and not node.is_deleted:
            raise stale(f'"{node.name}" was replaced or deleted by another client while it was open. Open it again.')
        content = self._content or await self._load(offset, keep_bytes=None if end else offset)
        if isinstance(content, InMemory) and not self._budget.allows(content.length, end):
            small = await content.read(0, min(offset, content.length))  # the write covers the rest
            content = await self._filled(Staged(staging) if staging else await self._stream(), small)
        if isinstance(content, Streamed) and offset < content.length and not node.is_deleted:
            raise Refused(
                errno.EOPNOTSUPP,
                f"Cannot change byte {offset}: {content.length} bytes were already sent to the workers. {_USE_STAGING}",
            )
        return content

    async def _filled(self, content: Content, data: bytes) -> Content:
        await self._replace_content(content)
        self._node.is_dirty = True  # the former content is gone, so a failure must end the draft
        await content.write(0, data)
        return content

    async def _load(self, offset: int, keep_bytes: int | None = None) -> Content:
        """Start from a copy of the cluster's version, or of its first `keep_bytes`, to change it from `offset` on."""
        size, staging = self._node.attributes.size_bytes, self._tree.options.staging
        length = size if keep_bytes is None else min(size, keep_bytes)
        content: Content
        if self._budget.allows(0, length):
            content = InMemory(self._budget)
        elif staging:
            content = Staged(staging)
        elif self._has_committed and offset >= size:
            content = await self._stream()
        else:
            raise Refused(
                errno.EOPNOTSUPP,
                f"Cannot change an existing file of {size} bytes: the limit is {FILE_BYTES_MAX >> 20} MB a file, and "
                f"{MOUNT_BYTES_MAX >> 20} MB for all open files. {_USE_STAGING}",
            )
        reading = Reading(self._tree, self._node)
        try:
            for start in range(
                0, 0 if self._node.is_deleted and isinstance(content, Streamed) else length, CHUNK_BYTES
            ):
                await content.write(start, await reading.read(start, min(CHUNK_BYTES, length - start)))
        except BaseException:
            await content.discard()
            raise
        finally:
            await reading.close()
        self._content, self._is_copy = content, True
        return content

    async def _stream(self) -> Streamed:
        return Streamed(None if self._node.is_deleted else await self._writer())

    async def _replace_content(self, content: Content | None) -> None:
        old, self._content = self._content, content
        if old is not None:
            await old.discard()

    # --- ending -----------------------------------------------------------------------------------------------------

    async def _writer(self, **more: Any) -> AsyncFileWriter:
        created, self._created = self._created, None
        return created or await self._tree.fs.create_file(self._tree.nodes.path(self._node), **self._wanted(), **more)

    def _wanted(self) -> dict[str, Any]:
        facts = self._node.attributes
        return {"overwrite": True, "mode": facts.mode, "xattr": facts.xattr}

    async def _commit(self) -> None:
        node, content = self._node, self._content
        if not node.is_dirty or node.is_deleted or content is None:
            return
        path, size = self._tree.nodes.path(node), node.attributes.size_bytes
        if not await self.merge_attributes() and self._is_copy:
            raise stale(f"{path} was replaced, renamed or deleted by another client while it was open.")
        if isinstance(content, Streamed):
            begun = await content.complete(size)
            self._content = None
        else:
            begun = await self._upload(content, size)
        self._has_committed, self._is_copy, self._is_new = True, True, False
        status = await self._tree.status(path)
        if status is not None and status.file_id == begun.file_id:
            stored = Attributes.of(status)
            if node.attributes.group == begun.group:  # else the under storage's choice would be undone
                node.attributes.group = stored.group
            await changes.apply(self._tree, path, stored, node.attributes)
            node.attributes, node.known_s = stored, time.monotonic()
        else:  # another client was quick to replace or delete it
            self._tree.nodes.detach(node)
        node.is_dirty = False

    async def _upload(self, content: InMemory | Staged, size: int) -> FileInfo:
        """Write the whole file, again if a worker fails; return the status with which it was created."""
        attempts = []

        async def fill(writer: AsyncFileWriter) -> None:
            attempts.append(writer.status)
            writer.expect(size)
            for start in range(0, size, CHUNK_BYTES):
                count = min(CHUNK_BYTES, size - start)
                await writer.write((await content.read(start, count)).ljust(count, b"\0"))

        await write_whole(self._tree.fs, await self._writer(length_bytes=size), fill, **self._wanted())
        return attempts[-1]

    async def _discard(self) -> None:
        node = self._node
        if node.is_dirty:
            # The kernel has cached bytes that the cluster will never have: no read may add the old version's to them.
            self._tree.nodes.detach(node)
            node.attributes.file_id, node.is_dirty = NO_FILE_ID, False
        await self._cancel_created()
        await self._replace_content(None)

    async def _cancel_created(self) -> None:
        created, self._created = self._created, None
        if created is not None:
            await created.cancel()
