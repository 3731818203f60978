"""The whole content of a file that is being changed, which is needed since the cluster's files are immutable.

A small file is in memory, and a larger one is staged on the local disk; both can be changed anywhere. While a staged
file is written from its start to its end, it is streamed to the workers as well. If staging has no room, only the
stream goes on, and the file can only grow.
"""

from __future__ import annotations

import errno
import time

from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.fuse.inodes.attributes import Attributes
from pyalluxio.fuse.inodes.copies import Copy
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel.refusals import Refused, errno_of, replaced
from pyalluxio.fuse.read.reading import Reading
from pyalluxio.fuse.rules import drafts
from pyalluxio.fuse.rules.drafts import AtRestart, DraftState, Write
from pyalluxio.fuse.rules.versions import NO_FILE_ID
from pyalluxio.fuse.write import probes
from pyalluxio.fuse.write.content import (
    CHUNK_BYTES,
    FILE_BYTES_MAX,
    MOUNT_BYTES_MAX,
    Budget,
    Content,
    InMemory,
    Local,
    Streamed,
    taken_over,
)
from pyalluxio.fuse.write.next_version import NextVersion
from pyalluxio.fuse.write.original import Original
from pyalluxio.fuse.write.staging import NoRoom, Staged


class WorkingCopy:
    """Changes the bytes of one file, and moves them to where there is room. Callers hold the lock of its draft."""

    def __init__(
        self, tree: Tree, node: Node, budget: Budget, state: DraftState, created: AsyncFileWriter | None = None
    ) -> None:
        self._tree = tree
        self._node = node
        self._state = state
        self._budget = budget
        self.original = Original(tree, node, state)
        self.next_version = NextVersion(tree, node, state, self.original, created)
        self.content: Content | None = None if created is None else InMemory(budget)  # None: that of the original
        self._no_room = NoRoom(errno.EOPNOTSUPP)  # why the content is not staged, if it is streamed

    @property
    def is_new_stream(self) -> bool:
        """Whether a commit would make it readable, and would replace no older version."""
        return self._state.is_new and isinstance(self.content, Streamed) and not self._node.is_deleted

    async def read(self, offset: int, count: int) -> bytes | None:
        """Return a range of the bytes; None if the cluster has them."""
        content = self.content
        if isinstance(content, Streamed):
            if self._node.is_deleted:
                raise self._needs_staging("The deleted file cannot be read.", errno.ESTALE)
            raise self._needs_staging("The file cannot be read before its writer has closed it.", errno.EBUSY)
        if content is None:
            return None
        count = max(0, min(count, self._node.attributes.size_bytes - offset))
        return (await content.read(offset, count)).ljust(count, b"\0")

    async def write(
        self, call: Write, offset: int, data: bytes | memoryview, flags: int, *, is_mapped: bool = False
    ) -> None:
        """Write all of `data`, or nothing if the call is withdrawn in time."""
        if await self._is_stored_already(offset, data):
            return
        size, former = self._node.attributes.size_bytes, self.content
        plan = drafts.plan_write(
            offset,
            size,
            flags,
            is_mapped=is_mapped,
            is_deleted=self._node.is_deleted,
            is_staged=isinstance(former, Staged),
            can_stage=not self._budget.staging.is_off,
        )
        self._state.is_sequential &= former is not None and offset == former.length and not plan.needs_copy
        await self.next_version.cancel_upload(offset)
        content = await self._content_for(offset, offset + len(data), needs_copy=plan.needs_copy)
        if isinstance(content, Streamed) and plan.is_temporary:
            raise self._needs_staging("The bytes of a deleted file would be lost.")
        if isinstance(content, Streamed):
            await content.make_room(offset, len(data))
        if not call.begin():
            if content is not former and content.length == offset < size:
                raise Refused(errno.EIO, "A signal has interrupted a write that had begun to replace bytes.")
            if content.length > size:  # the zeros before the offset have been sent
                self._state.note_write(plan, is_mapped=is_mapped)
                self._changed(content.length)
            return
        self._node.is_dirty = True  # also if only a part is written
        await content.write(offset, data)
        self._state.note_write(plan, is_mapped=is_mapped)
        self._changed(max(size, offset + len(data)))

    async def truncate(self, size_bytes: int, *, may_be_outdated: bool) -> None:
        """Change the size; the arguments are those of `Draft.truncate`."""
        old_bytes, was_dirty = self._node.attributes.size_bytes, self._node.is_dirty
        if self._node.attributes.file_id == NO_FILE_ID:
            raise replaced(self._node.name)
        if size_bytes == 0:
            await self._require_attributes()
            former = self.content
            file_id = former.file_id if isinstance(former, Streamed) and self.is_new_stream else None
            await self._replace_content(InMemory(self._budget))
            if file_id is not None:
                await self.next_version.create_again(file_id)
        elif size_bytes == old_bytes:
            return
        else:
            content = await self._content_for(size_bytes, 0)
            if size_bytes < content.length and not isinstance(content, Streamed):
                await content.cut(size_bytes)
        await self.next_version.cancel_upload(size_bytes)
        self._state.note_truncation(old_bytes, size_bytes, was_dirty=was_dirty)
        self._changed(size_bytes)
        path = self._tree.nodes.find_path(self._node)
        if may_be_outdated and path and self._state.is_blank and not self._state.is_new:
            latest = await self._tree.status(path)  # another client may have filled it since it was opened
            self._state.is_blank = latest is None or not (latest.is_completed and latest.length)

    async def load(self, offset: int, keep_bytes: int | None = None) -> Content:
        """Start from a copy of the cluster's version, or of its first `keep_bytes`, to change it from `offset` on."""
        size = self._node.attributes.size_bytes
        self._state.is_copy = True
        length = size if keep_bytes is None else min(size, keep_bytes)
        content: Content
        if self._budget.allows(0, length):
            content = InMemory(self._budget)
        elif (no_room := self._budget.staging.refusal(length)) is None:
            content = Staged(self._budget.staging)
            content.reserve(length)
        else:
            self._no_room = no_room
            if not self._state.has_committed or offset < size:
                raise self._needs_staging(
                    f"Cannot copy a file of {size} bytes: memory takes {FILE_BYTES_MAX >> 20} MB a file, and "
                    f"{MOUNT_BYTES_MAX >> 20} MB for all open files."
                )
            refusal = self._needs_staging("Official masters would delete the file to be copied.")
            content = await self.next_version.stream(refusal)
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
        self.content = content
        return content

    async def commit(self) -> None:
        """Store the content as a complete file."""
        node, content = self._node, self.content
        if content is None:
            return
        path = self._tree.nodes.path(node)
        begun, completed = await self.next_version.store(path, content, node.attributes.size_bytes)
        if isinstance(content, Streamed):
            self.content = None
        self._state.note_commit()
        node.is_pinned = True
        await self.original.merge_committed(path, begun, completed)
        node.is_dirty = False

    async def discard(self) -> None:
        """Free the content, and cancel its upload."""
        await self.next_version.cancel()
        await self._replace_content(None)

    def keep(self) -> bool:
        """Give the local content to the supervisor; return whether that has worked."""
        content, state = self.content, self._state
        assert isinstance(content, Local)
        facts = state.is_new, state.is_copy, None, state.is_sized_ahead, bool(state.closed_in_doubt_s)
        kept = Copy(content.length, self.next_version.file_id, *facts, is_blank=state.is_blank)
        return self._tree.copies.keep(self._node, kept, content.as_file)

    async def restore(self, kept: Copy, descriptor: int) -> None:
        """Continue with what `keep` has saved in the last process. Raises ESTALE if the path has another file."""
        tree, node, state, original = self._tree, self._node, self._state, self.original
        state.is_new, state.is_blank, state.is_copy = kept.is_new, kept.is_blank, kept.is_copy
        state.is_sequential, state.is_sized_ahead = False, kept.is_sized_ahead
        state.is_conditional = True  # the flags of its creation are not kept
        state.closed_in_doubt_s = time.monotonic() if kept.is_closed_in_doubt else None
        if node.is_dirty and not node.is_deleted:
            path = tree.nodes.path(node)
            status = await tree.status(path)
            stored = status and Attributes.of(status)
            step = state.at_restart(node.attributes.file_id, kept.upload_id, stored.version if stored else None)
            if step is AtRestart.GIVE_UP:
                raise replaced(self._node.name)
            original.attributes = stored or original.attributes
            if step is AtRestart.ADOPT:
                node.attributes.file_id, state.is_new, state.is_copy = original.attributes.file_id, False, True
            elif step is AtRestart.YIELD:
                state.is_new = False
            elif step is AtRestart.CREATE_AGAIN:
                await tree.fs.delete(path, file_id=original.attributes.file_id)
                await self.next_version.create_again(None)
        node.is_pinned = True
        self.content = await taken_over(self._budget, descriptor, kept.length)
        tree.copies.kept[node.id] = kept

    async def _require_attributes(self) -> None:
        """Fail before the first change, and not at the commit, if the bucket cannot be asked for the attributes."""
        if self.content is None and self._node.attributes.ufs_fingerprint:
            await self.original.status()

    async def _content_for(self, offset: int, end: int, *, needs_copy: bool = False) -> Content:
        """Return content that can be changed from `offset` on, and can hold `end` bytes.

        needs_copy  the program will read the file, so it had better fail now than after it has been streamed
        """
        node = self._node
        self._state.check_gap(offset, node.attributes.size_bytes)
        if node.parent is None and not node.is_deleted:
            raise replaced(self._node.name)
        await self._require_attributes()
        content = self.content or await self.load(offset, keep_bytes=None if end else offset)
        if not isinstance(content, Streamed):
            try:
                content = await self._with_room(content, end)
            except NoRoom as error:
                if needs_copy or 0 < end < content.length:  # a stream would lack the bytes after this write
                    raise
                self._no_room = error
                local = self.content  # it may have been staged meanwhile
                assert isinstance(local, Local)
                content = await self.next_version.as_stream(local, min(offset, local.length))
                await self._replace_content(content)
        if isinstance(content, Streamed) and offset < content.length and not node.is_deleted:
            raise self._needs_staging(f"Cannot change byte {offset}: {content.length} bytes were sent to the workers.")
        return content

    async def _with_room(self, content: Local, end: int) -> Local:
        """Return local content that takes a write up to `end`; staged if memory does not suffice. Raises NoRoom."""
        if isinstance(content, InMemory):
            if self._budget.allows(content.length, end):
                return content
            staged = Staged(self._budget.staging)
            staged.reserve(max(end, content.length), is_spare=self._state.is_sequential)
            await staged.write(0, await content.read(0, content.length))
            await self._replace_content(staged)
            content = staged
        content.reserve(end, is_spare=self._state.is_sequential)
        if content.has_gathered_enough:
            if self._state.may_stream_along and not self._node.is_deleted:
                await self.next_version.stream_along(content)
            await content.write_out()
        return content

    async def _replace_content(self, content: Content | None) -> None:
        old, self.content = self.content, content
        if old is not None:
            await old.discard()

    async def _is_stored_already(self, offset: int, data: bytes | memoryview) -> bool:
        """Return whether a file that is too large to be changed has exactly these bytes there.

        After a refused write, a database writes the old pages back. If that failed too, it could not be read any more.
        """
        size = self._node.attributes.size_bytes
        can_change = self.content is not None or self._budget.allows(0, size) or not self._budget.staging.refusal(size)
        if can_change or self._node.is_dirty or offset + len(data) > size:
            return False
        return await probes.has_bytes(self._tree, self._node, offset, data)

    def _changed(self, size_bytes: int) -> None:
        node = self._node
        node.attributes.touch(time.time_ns())
        node.attributes.size_bytes, node.is_dirty, node.shown_bytes = size_bytes, True, None

    def _needs_staging(self, problem: str, number: int | None = None) -> Refused:
        """Return the error for what only a staged file can do, with the reason why this one is not staged."""
        return Refused(number or errno_of(self._no_room), f"{problem} {self._no_room.strerror}")
