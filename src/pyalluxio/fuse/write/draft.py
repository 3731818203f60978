"""A file that is being changed through the mount. The cluster's files are immutable, so each commit is a new version.

Rule 1: the old version stays until `commit` has completed the new one.
Rule 2: a small file is in memory, and a larger one is staged on the local disk; both can be changed anywhere. While a
        staged file is written from its start to its end, it is streamed to the workers as well. If staging has no room
        for it, only the stream goes on, and the file can only grow.
Rule 3: a change that fails discards everything since the last commit, and all later calls fail with its errno. A file
        with a part missing is never stored. So after a refused write, later changes are refused, too, even if there was
        nothing to discard.
Rule 4: a draft can be changed after a commit. It then starts from a copy of what was committed.
Rule 5: changes to a copy are refused if the path no longer has the original: they would undo another client's work.
        The master checks that in the step that replaces the file. For the same reason, a new version gets the
        attributes that another client has set meanwhile.
Rule 6: appends undo nothing. If the path has another version by now, which begins with the original, they go to the end
        of that. The node is not that version, so it is detached, and its draft holds only the bytes to append.
"""

from __future__ import annotations

import asyncio
import contextlib
import copy
import errno
import logging
import os
import random
import stat
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from typing import Any, NamedTuple

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.whole_file import write_whole
from pyalluxio.errors import AlluxioError, AlreadyExists, FileReplaced, InvalidFileSize, NotFound, Unimplemented
from pyalluxio.fuse.inodes.attributes import MTIME, Attributes
from pyalluxio.fuse.inodes.copies import Copy
from pyalluxio.fuse.inodes.local_users import acting_as
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel.refusals import Refused, errno_of, is_stale, stale
from pyalluxio.fuse.read.reading import Reading
from pyalluxio.fuse.write import changes, replace_lock
from pyalluxio.fuse.write.content import (
    CHUNK_BYTES,
    FILE_BYTES_MAX,
    MOUNT_BYTES_MAX,
    Budget,
    Content,
    InMemory,
    Local,
    Streamed,
    checksum,
    chunks,
    taken_over,
)
from pyalluxio.fuse.write.staging import NoRoom, Staged
from pyalluxio.obs.log import once

log = logging.getLogger(__name__)

# The cluster has no sparse files, so every zero is stored.
GAP_BYTES_MAX = 64 << 30
NO_FILE_ID = -1
# An append is repeated for so long while other clients get ahead of it, with random pauses up to the second number.
APPEND_TIMEOUT_S, APPEND_PAUSE_S = 60.0, 0.03
UPLOADS_MAX = 2
_WITHOUT_CONDITIONS = (
    "The masters cannot replace a file conditionally, so this mount takes a lock, which only mounts of this version "
    "respect. Conditions need pyalluxio masters with feature level 3; `alluxio quorum info` shows theirs."
)


class _Original(NamedTuple):
    """The bytes that a file must begin with. They have no checksum if they were replaced before they were read."""

    length: int
    checksum: int | None


class Write:
    """Whether one write takes place. It waits for the cluster before it begins, and until then it can be withdrawn."""

    has_begun = False
    is_withdrawn = False

    def begin(self) -> bool:
        """Pass the point of no return; return False if the write was withdrawn."""
        self.has_begun = not self.is_withdrawn
        return self.has_begun


class Draft:
    """The changes of one node, shared by all its descriptors. Callers are inside the gate.

    created  the writer of a file that was just created, empty and incomplete
    user     stores the changes, also when a request of another user causes that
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
        self._gives_mode = True  # the next version is created with a mode of its own
        self._is_copy = False
        self._needs_lock = False  # the masters cannot check that the path still has the original
        self._failure: int | None = None
        self._refusal: int | None = None  # the errno of a write that failed while nothing was changed
        self._appended_from: int | None = None  # where the changes begin, if all are appends to a stored version
        self._original: _Original | None = None  # set once the content is only the appended bytes; see rule 6
        self._uploaded: Streamed | None = None  # the first bytes of local content, which the workers have
        self._is_sequential = True  # each write has continued the one before
        self._no_room = NoRoom(errno.EOPNOTSUPP)  # why the content is not staged, if it is streamed
        self.user = tree.acting
        self.lock = asyncio.Lock()
        self.writers = 0
        self.is_sized_ahead = False  # it was extended without bytes, as for a memory map, and no map has written yet
        self.is_published = False  # its writer has linked it, and would expect further changes in that copy
        self.closed_in_doubt_s: float | None = None  # the time of a close that may be the last, if no change followed
        if created is not None:
            self._content, node.is_dirty = InMemory(budget), True

    @property
    def is_new_stream(self) -> bool:
        """Whether a commit would make it readable, and would replace no older version."""
        return self._is_new and isinstance(self._content, Streamed) and not self._node.is_deleted

    @property
    def only_appends(self) -> bool:
        """Whether a commit would keep all stored bytes, and only add to them."""
        return self._appended_from is not None and not isinstance(self._content, Streamed)

    async def read(self, offset: int, count: int) -> bytes | None:
        """Return bytes of the draft; None if the cluster has them."""
        async with self.lock:
            self._check()
            self._check_is_whole()
            content = self._content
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
        """Write all of `data` for a descriptor with these flags, or nothing if the call is withdrawn in time.

        The kernel keeps what was written to a memory map, even if this fails.
        """
        node = self._node
        is_append = bool(flags & os.O_APPEND) and not is_mapped

        async def write() -> None:
            if call.is_withdrawn:
                return
            self._tree.copies.drop(node)
            size, was_dirty = node.attributes.size_bytes, node.is_dirty
            node.is_dirty |= is_mapped
            if not is_append or (offset != size and self._original is None):
                self._appended_from = None
            elif not was_dirty:
                self._appended_from = size
            if self._original is None or not is_append:
                try:
                    await self._write(call, offset, data, flags, is_mapped=is_mapped)
                    return
                except (AlluxioError, OSError) as error:
                    if not await self._keep_only_appended(error):
                        raise
            if call.begin():
                await self._write_appended(data)

        # A log that lacks a refused line is still worth continuing.
        await self._change(write, leaves_gap=not is_append)

    async def truncate(self, size_bytes: int) -> None:
        """Shorten the file, or extend it with zeros."""

        async def truncate() -> None:
            self._check_may_change()
            self._tree.copies.drop(self._node)
            if size_bytes == 0:
                former = self._content
                file_id = former.file_id if isinstance(former, Streamed) and self.is_new_stream else None
                await self._replace_content(InMemory(self._budget))
                self._is_copy, self._refusal, self._is_sequential = False, None, True
                if file_id is not None:
                    await self._create_again(file_id)
            elif size_bytes == self._node.attributes.size_bytes:
                return
            else:
                content = await self._content_for(size_bytes, 0)
                if size_bytes < content.length and not isinstance(content, Streamed):
                    await content.cut(size_bytes)
            await self._cancel_upload(size_bytes)
            self._appended_from = None
            self.is_sized_ahead = size_bytes > self._node.attributes.size_bytes
            self._changed(size_bytes)

        await self._change(truncate)

    async def refuse(self, error: Exception) -> None:
        """Count an error that has kept a program from finishing its changes as a refused write."""

        async def refuse() -> None:
            raise error

        with contextlib.suppress(AlluxioError, OSError):
            await self._change(refuse, leaves_gap=True)

    async def upload(self) -> None:
        """Send the changes to the workers, where readers do not see them before `commit`. Raises like that."""
        await self._change(self._send_ahead)
        self.closed_in_doubt_s = time.monotonic()
        if self._node.is_dirty:  # no later call could report its loss
            self.keep()

    async def commit(self) -> None:
        """Store the changes as a complete file. Raises the error that discarded them, if one did."""

        async def commit() -> None:
            if not self._node.is_dirty or self._node.is_deleted:
                return
            if self._appended_from is not None:  # the next process could not tell whether they were appended
                self._tree.copies.drop(self._node)
            if self._original is None:
                try:
                    await self._commit()
                    self._tree.copies.drop(self._node)
                    return
                except (AlluxioError, OSError) as error:
                    if not await self._keep_only_appended(error):
                        raise
            await self._commit_appended()

        await self._change(commit)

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
        """Fetch the content of a file that is about to be deleted, if there is room for it."""
        async with self.lock:
            if self._content is None and self._failure is None:
                try:
                    with acting_as(self.user):
                        await self._load(0)
                except (AlluxioError, OSError) as error:
                    log.warning('"%s" is deleted while open, and cannot be read any more: %s', self._node.name, error)
            self.keep()

    async def deleted(self) -> None:
        """Stop writing to the cluster, where the file no longer exists."""
        async with self.lock:
            await self._cancel_writers()
            if isinstance(self._content, Streamed):
                await self._content.discard()

    async def close(self) -> None:
        """Free the content; changes that were not committed are lost."""
        async with self.lock:
            await self._discard()

    # --- outliving the process --------------------------------------------------------------------------------------

    @property
    def needs_copy(self) -> bool:
        """Whether it has content that the cluster does not have at its path."""
        return self._failure is None and (self._node.is_dirty or self._node.parent is None)

    @property
    def can_be_kept(self) -> bool:
        """Whether the whole content is on this host."""
        has_name = self._node.parent is not None or self._node.is_deleted
        return isinstance(self._content, Local) and self._original is None and has_name

    def keep(self) -> bool:
        """Let the content outlive this process, until its next change; return whether it will. None may be running."""
        if not self.can_be_kept:
            return False
        content, created = self._content, self._created
        assert isinstance(content, Local)
        upload_id = self._uploaded.file_id if self._uploaded else created.status.file_id if created else None
        facts = self._is_new, self._is_copy, self._appended_from, self.is_sized_ahead, bool(self.closed_in_doubt_s)
        return self._tree.copies.keep(self._node, Copy(content.length, upload_id, *facts), content.as_file)

    async def keep_unstored(self) -> None:
        """Keep changes whose loss no call could report any more, such as those of a memory map after its munmap."""
        async with self.lock:
            if self._node.is_dirty and not self._node.is_deleted:
                self.keep()

    async def restore(self, kept: Copy, descriptor: int) -> None:
        """Continue with what `keep` has left. Raises ESTALE if the path has another file by now."""
        tree, node = self._tree, self._node
        self._is_new, self._is_copy, self._appended_from = kept.is_new, kept.is_copy, kept.appended_from
        self.is_sized_ahead, self._is_sequential = kept.is_sized_ahead, False
        self.closed_in_doubt_s = time.monotonic() if kept.is_closed_in_doubt else None
        if node.is_dirty and not node.is_deleted and kept.appended_from is None:
            status = await tree.status(tree.nodes.path(node))
            if status is None or status.file_id not in (node.attributes.file_id, kept.upload_id):
                raise self._replaced()
            self._unchanged = Attributes.of(status)
            if status.is_completed and (kept.is_new or status.file_id == kept.upload_id):
                # Its commit has got that far. Another one sets the attributes, and replaces no other client's version.
                node.attributes.file_id, self._is_new, self._is_copy = status.file_id, False, True
            elif kept.is_new:  # its writer has ended with the process
                await tree.fs.delete(status.path, file_id=status.file_id)
                await self._create_again(None)
        self._content = await taken_over(self._budget, descriptor, kept.length)
        tree.copies.kept[node.id] = kept
        self.keep()

    # --- changing ---------------------------------------------------------------------------------------------------

    async def _change(self, change: Callable[[], Awaitable[None]], *, leaves_gap: bool = False) -> None:
        """Run a change. `leaves_gap`: if it fails, later changes would make a file with a part missing."""
        async with self.lock:
            self._check()
            if not self._node.is_dirty:
                self._unchanged = copy.copy(self._node.attributes)
            try:
                with acting_as(self.user):
                    await change()
            except Exception as error:
                if not self._node.is_dirty:
                    self._refusal = errno_of(error) if leaves_gap else self._refusal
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

    def _check_is_whole(self) -> None:
        if self._original is not None:
            raise self._replaced()

    def _check_may_change(self) -> None:
        self._check_is_whole()
        if self.is_published:
            raise Refused(errno.EPERM, "A link is a copy, and would lack this change. Finish the file, then link it.")

    def _replaced(self) -> Refused:
        name = self._node.name
        return stale(f'"{name}" was replaced, renamed or deleted by another client while it was open. Open it again.')

    def _needs_staging(self, problem: str, number: int | None = None) -> Refused:
        """Return the error for what only a staged file can do, with the reason why this one is not staged."""
        return Refused(number or errno_of(self._no_room), f"{problem} {self._no_room.strerror}")

    async def _write(
        self, call: Write, offset: int, data: bytes | memoryview, flags: int, *, is_mapped: bool = False
    ) -> None:
        self._check_may_change()
        if await self._is_stored_already(offset, data):
            return
        size, former = self._node.attributes.size_bytes, self._content
        reads = flags & os.O_ACCMODE == os.O_RDWR
        # Programs give a file its size by writing its last byte, and then map it, for which they need to read it.
        sets_size = offset > size and reads
        will_be_mapped = is_mapped or (sets_size and not isinstance(former, Staged))
        is_temporary = reads and self._node.is_deleted
        needs_copy = is_temporary or (will_be_mapped and not self._budget.staging.is_off)
        self._is_sequential &= former is not None and offset == former.length and not needs_copy
        await self._cancel_upload(offset)
        content = await self._content_for(offset, offset + len(data), needs_copy=needs_copy)
        if isinstance(content, Streamed) and is_temporary:
            raise self._needs_staging("The bytes of a deleted file would be lost.")
        if isinstance(content, Streamed):
            await content.make_room(offset, len(data))
        if not call.begin():
            if content is not former and content.length == offset < size:
                raise Refused(errno.EIO, "A signal has interrupted a write that had begun to replace bytes.")
            if content.length > size:  # the zeros before the offset have been sent
                self._changed(content.length)
            return
        self._node.is_dirty = True  # also if only a part is written
        await content.write(offset, data)
        self.is_sized_ahead = (self.is_sized_ahead or sets_size) and not is_mapped
        self._changed(max(size, offset + len(data)))

    async def _is_stored_already(self, offset: int, data: bytes | memoryview) -> bool:
        """Return whether a file that is too large to be changed has exactly these bytes there.

        After a refused write, a database writes the old pages back. If that failed too, it could not be read any more.
        """
        size = self._node.attributes.size_bytes
        can_change = self._content is not None or self._budget.allows(0, size) or not self._budget.staging.refusal(size)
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
        self.closed_in_doubt_s = None

    async def _content_for(self, offset: int, end: int, *, needs_copy: bool = False) -> Content:
        """Return content that can be changed from `offset` on, and can hold `end` bytes.

        needs_copy  the program will read the file, so it had better fail now than after it has been streamed
        """
        node = self._node
        if self._refusal is not None:
            raise Refused(self._refusal)
        if offset - node.attributes.size_bytes > GAP_BYTES_MAX:
            raise Refused(errno.EFBIG, f"Byte {offset} is more than {GAP_BYTES_MAX >> 30} GB behind the file's end.")
        if node.parent is None and not node.is_deleted:
            raise self._replaced()
        content = self._content or await self._load(offset, keep_bytes=None if end else offset)
        if not isinstance(content, Streamed):
            try:
                content = await self._with_room(content, end)
            except NoRoom as error:
                if needs_copy or 0 < end < content.length:  # a stream would lack the bytes after this write
                    raise
                self._no_room = error
                content = await self._only_streamed(offset)
        if isinstance(content, Streamed) and offset < content.length and not node.is_deleted:
            raise self._needs_staging(f"Cannot change byte {offset}: {content.length} bytes were sent to the workers.")
        return content

    async def _with_room(self, content: Local, end: int) -> Local:
        """Return local content that takes a write up to `end`; staged if memory does not suffice. Raises NoRoom."""
        if isinstance(content, InMemory):
            if self._budget.allows(content.length, end):
                return content
            staged = Staged(self._budget.staging)
            staged.reserve(max(end, content.length), is_spare=self._is_sequential)
            await staged.write(0, await content.read(0, content.length))
            await self._replace_content(staged)
            content = staged
        content.reserve(end, is_spare=self._is_sequential)
        if content.has_gathered_enough:
            if self._is_sequential and not self._is_copy and not self._node.is_deleted:
                await self._stream_along(content)
            await content.write_out()
        return content

    async def _stream_along(self, content: Staged) -> None:
        """Send the new bytes to the workers. If one of them fails, the commit sends the staged file instead."""
        try:
            if self._uploaded is None and (self._is_new or await self._masters_keep_old_version()):
                self._uploaded = await self._stream()
            if self._uploaded is not None:
                await self._send_rest(self._uploaded, content, content.length)
        except AlluxioError as error:
            if errno_of(error) != errno.EIO:
                raise
            log.info('"%s" will be uploaded again: %s', self._node.name, error)
            await self._cancel_upload(0)
        self._is_sequential = self._uploaded is not None

    async def _masters_keep_old_version(self) -> bool:
        """Return whether a stream would leave the stored version alone. Masters that know conditions do."""
        try:
            path, file_id = self._tree.nodes.path(self._node), self._node.attributes.file_id
            await (await self._tree.fs.create_file(path, if_file_id=file_id, write_type="MUST_CACHE")).cancel()
        except (Unimplemented, FileReplaced):
            return False
        return True

    async def _only_streamed(self, offset: int) -> Streamed:
        """Give up the local content for a stream of its bytes before `offset`; the write covers the rest."""
        local = self._content
        assert isinstance(local, Local)
        self._uploaded = stream = self._uploaded or await self._stream()
        self._node.is_dirty = True  # a failure must end the draft, and with it the stream
        if not self._node.is_deleted:
            await self._send_rest(stream, local, min(offset, local.length))
        self._uploaded = None
        await self._replace_content(stream)
        return stream

    async def _load(self, offset: int, keep_bytes: int | None = None) -> Content:
        """Start from a copy of the cluster's version, or of its first `keep_bytes`, to change it from `offset` on."""
        size = self._node.attributes.size_bytes
        self._is_copy = True
        length = size if keep_bytes is None else min(size, keep_bytes)
        content: Content
        if self._budget.allows(0, length):
            content = InMemory(self._budget)
        elif (no_room := self._budget.staging.refusal(length)) is None:
            content = Staged(self._budget.staging)
            content.reserve(length)
        else:
            self._no_room = no_room
            if not self._has_committed or offset < size:
                raise self._needs_staging(
                    f"Cannot copy a file of {size} bytes: memory takes {FILE_BYTES_MAX >> 20} MB a file, and "
                    f"{MOUNT_BYTES_MAX >> 20} MB for all open files."
                )
            content = await self._stream(reads_original=True)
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
        self._content = content
        return content

    async def _stream(self, *, reads_original: bool = False) -> Streamed:
        await self._cancel_upload(0)
        return Streamed(None if self._node.is_deleted else await self._writer(reads_original=reads_original))

    async def _replace_content(self, content: Content | None) -> None:
        old, self._content = self._content, content
        if old is not None:
            await old.discard()

    # --- appending to the versions of other clients -----------------------------------------------------------------

    async def _keep_only_appended(self, error: Exception) -> bool:
        """Reduce the draft to its appended bytes, if an error allows rule 6; return whether it did."""
        node, content, start = self._node, self._content, self._appended_from
        if not is_stale(error) or start is None or isinstance(content, Streamed) or node.is_deleted:
            return False
        status = await self._tree.status(self._tree.nodes.last_path(node))
        if status is None or status.is_directory or (status.is_completed and status.length < start):
            return False
        staging = self._budget.staging
        no_room = staging.refusal(node.attributes.size_bytes - start + FILE_BYTES_MAX)
        appended = InMemory(self._budget) if no_room else Staged(staging)
        self._no_room = no_room or self._no_room
        self._content, self._original = appended, _Original(start, None)
        self._tree.nodes.detach(node)
        node.attributes.file_id = NO_FILE_ID
        if content is not None:
            try:
                self._original = _Original(start, await checksum(content, start))
                async for chunk in chunks(content, start, node.attributes.size_bytes):
                    await appended.write(appended.length, chunk)
            finally:
                await content.discard()
        return True

    async def _write_appended(self, data: bytes | memoryview) -> None:
        appended = self._content
        assert isinstance(appended, Local)
        if isinstance(appended, InMemory) and not self._budget.allows(appended.length, appended.length + len(data)):
            raise self._needs_staging(f"Cannot append more than {FILE_BYTES_MAX >> 20} MB.")
        self._node.is_dirty = True
        await appended.write(appended.length, data)
        self._changed(self._node.attributes.size_bytes + len(data))

    async def _commit_appended(self) -> None:
        """Append to the file at the path, again and again until no other client was quicker."""
        tree, node, appended = self._tree, self._node, self._content
        assert isinstance(appended, Local) and self._original is not None
        ends_s = time.monotonic() + APPEND_TIMEOUT_S
        while time.monotonic() < ends_s:
            path = tree.nodes.last_path(node)
            status = await tree.status(path)
            facts = status and Attributes.of(status)
            if facts is None or facts.kind != stat.S_IFREG:
                raise self._replaced()
            if facts.is_complete:
                successor = Draft(tree, tree.nodes.successor(node, facts, time.monotonic()), self._budget)
                try:
                    original = await successor._append_for(self, appended, self._original)
                except (AlluxioError, OSError) as error:
                    if not is_stale(error):
                        raise
                else:
                    if original is None:
                        raise self._replaced()
                    self._original, node.is_dirty = original, False
                    await appended.cut(0)
                    return
                finally:
                    await successor._discard()
            await asyncio.sleep(random.uniform(0, APPEND_PAUSE_S))
        raise Refused(errno.EBUSY, f'Other clients have kept writing "{node.name}" for {APPEND_TIMEOUT_S:g} s.')

    async def _append_for(self, other: Draft, appended: Local, original: _Original) -> _Original | None:
        """Store the bytes and attributes of another draft; return what this file has then, None if it is unrelated."""
        facts = self._node.attributes
        if facts.size_bytes < original.length:
            return None
        content = await self._load(facts.size_bytes)
        assert isinstance(content, Local)
        if original.checksum not in (None, await checksum(content, original.length)):
            return None
        own = copy.copy(other._node.attributes)
        own.merge(other._unchanged, facts)
        facts.mode, facts.owner, facts.group, facts.xattr = own.mode, own.owner, own.group, own.xattr
        async for chunk in chunks(appended, 0, appended.length):
            await self._write(Write(), facts.size_bytes, chunk, os.O_APPEND)
        await self._commit()
        if isinstance(self._content, Local):
            return _Original(facts.size_bytes, await checksum(self._content, facts.size_bytes))
        return _Original(facts.size_bytes, None)

    # --- ending -----------------------------------------------------------------------------------------------------

    async def _writer(self, *, reads_original: bool = False) -> AsyncFileWriter:
        async with self._next_version(reads_original=reads_original) as (writer, _):
            return writer

    @contextlib.asynccontextmanager
    async def _next_version(
        self, *, reads_original: bool = False, **more: Any
    ) -> AsyncIterator[tuple[AsyncFileWriter, dict[str, Any]]]:
        """Give the writer of the next version, and the options that would create it again.

        reads_original  the stored version is yet to be copied
        """
        fs, wanted, created, self._created = self._tree.fs, self._wanted(), self._created, None
        if created is not None or not self._is_copy:
            yield created or await fs.create_file(self._tree.nodes.path(self._node), **wanted, **more), wanted
            return
        path, conditional = self._tree.nodes.path(self._node), {**wanted, "if_file_id": self._node.attributes.file_id}
        try:
            created = await fs.create_file(path, **conditional, **more)
        except Unimplemented:
            once(log, logging.WARNING, _WITHOUT_CONDITIONS)
        self._needs_lock = created is None
        if created is not None:
            yield created, conditional
            return
        async with replace_lock.held(fs.context, path) as lock:
            if reads_original and not lock.knows_ids:
                raise self._needs_staging("Official masters would delete the file to be copied.")
            await self._check_original()
            yield await fs.create_file(path, **wanted, **more), wanted

    def _wanted(self) -> dict[str, Any]:
        facts = self._node.attributes
        self._gives_mode = self._is_new or (facts.mode != self._unchanged.mode and facts.group_bits is None)
        if self._gives_mode:
            return {"overwrite": True, "mode": facts.mode, "xattr": facts.xattr}
        # The master passes on the owner and the ACL, too.
        return {"overwrite": True, "default_mode": facts.mode_without_acl & 0o777, "xattr": facts.xattr}

    async def _check_original(self) -> None:
        """Take over other clients' attributes, and refuse a copy whose original is gone before it is uploaded."""
        path = self._tree.nodes.path(self._node)
        if await self.merge_attributes() or not self._is_copy:
            return
        # Official masters have deleted the original for this draft's own stream.
        status = await self._tree.status(path) if isinstance(self._content, Streamed) else None
        if status is None or not isinstance(self._content, Streamed) or status.file_id != self._content.file_id:
            raise self._replaced()

    async def _commit(self) -> None:
        node, content = self._node, self._content
        if content is None:
            return
        path, size = self._tree.nodes.path(node), node.attributes.size_bytes
        if isinstance(content, Streamed):
            async with replace_lock.held(self._tree.fs.context, path) if self._needs_lock else contextlib.nullcontext():
                await self._check_original()
                begun = await content.complete(size)
            self._content = None
        else:
            await self._check_original()
            begun = await self._complete_uploaded(content, size) or await self._store(content, size)
        self._has_committed, self._is_copy, self._is_new, self._is_sequential = True, True, False, False
        self._appended_from, self.is_sized_ahead = None, False
        status = await self._tree.status(path)
        if status is not None and status.file_id == begun.file_id:
            stored, first = Attributes.of(status), Attributes.of(begun)
            if not self._gives_mode and self._tree.fs.context.master.keeps_permissions:
                node.attributes.merge_permissions(self._unchanged, stored)  # it has all changes by other clients
            if node.attributes.group == begun.group:  # else the under storage's choice would be undone
                node.attributes.group = stored.group
            for name in ("mode", "owner"):  # nor a change by another client during the upload
                if getattr(node.attributes, name) == getattr(first, name) == getattr(self._unchanged, name):
                    setattr(node.attributes, name, getattr(stored, name))
            await changes.apply(self._tree, path, stored, node.attributes)
            node.attributes, node.known_s = stored, time.monotonic()
        else:  # another client was quick to replace or delete it
            self._tree.nodes.detach(node)
        node.is_dirty = False

    async def _store(self, content: Local, size: int) -> FileInfo:
        """Write the whole file, again if a worker fails; return the status with which it was created."""
        attempts = []

        async def fill(writer: AsyncFileWriter) -> None:
            attempts.append(writer.status)
            writer.expect(size)
            async for chunk in chunks(content, 0, size):
                await writer.write(chunk)

        async with self._next_version(length_bytes=size) as (writer, wanted):
            await write_whole(self._tree.fs, writer, fill, **wanted)
        return attempts[-1]

    # --- uploading before the commit --------------------------------------------------------------------------------

    async def _send_ahead(self) -> None:
        node, content = self._node, self._content
        if not node.is_dirty or node.is_deleted or content is None:
            return
        await self._check_original()
        if isinstance(content, Streamed):
            await content.flush()
            return
        for attempt in range(1, UPLOADS_MAX + 1):
            try:
                self._uploaded = self._uploaded or await self._hidden_stream(content.length)
                if self._uploaded is not None:
                    await self._send_rest(self._uploaded, content, content.length)
                    await self._uploaded.flush()
                return
            except AlluxioError as error:
                if attempt == UPLOADS_MAX or isinstance(error, NotFound):
                    raise
                log.info('Uploading "%s" again: %s', node.name, error)
                await self._cancel_upload(0)

    async def _hidden_stream(self, length: int) -> Streamed | None:
        """Begin the next version without touching the stored one; None without bytes, or if the masters cannot."""
        if not length:
            return None
        path = self._tree.nodes.path(self._node)
        status = None if self._is_new else await self._tree.status(path)
        if status is None:
            writer = await self._writer()
        else:
            # Even a file that may replace any version names one: masters that would delete it first refuse that.
            file_id = self._node.attributes.file_id if self._is_copy else status.file_id
            try:
                writer = await self._tree.fs.create_file(path, **self._wanted(), if_file_id=file_id)
            except Unimplemented:
                return None
        try:
            writer.expect(max(length, CHUNK_BYTES))
        except InvalidFileSize as error:
            await writer.cancel()
            raise Refused(errno.EFBIG, str(error)) from None
        return Streamed(writer)

    async def _send_rest(self, stream: Streamed, content: Local, size: int) -> None:
        async for chunk in chunks(content, stream.length, size):
            await stream.write(stream.length, chunk)

    async def _complete_uploaded(self, content: Local, size: int) -> FileInfo | None:
        """Complete the upload that has begun; return None if the file has to be written from its start."""
        stream = self._uploaded
        if stream is None:
            return None
        try:
            await self._send_rest(stream, content, size)
            begun = await stream.complete(size)
        except AlluxioError as error:
            if isinstance(error, NotFound | AlreadyExists):  # another program has deleted or taken the name
                raise
            log.info('Uploading "%s" again: %s', self._node.name, error)
            await self._cancel_upload(0)
            return None
        self._uploaded = None
        return begun

    async def _cancel_upload(self, changed_from: int, *, keeps_name: bool = True) -> None:
        """Drop what was uploaded of local content, unless all of it comes before the offset `changed_from`."""
        stream = self._uploaded
        if stream is None or 0 < stream.length <= changed_from:
            return
        self._uploaded, file_id = None, stream.file_id
        await stream.discard()
        if self._is_new and keeps_name:
            await self._create_again(file_id)

    async def _create_again(self, file_id: int | None) -> None:
        """Take the name of a new file, which has gone with its writer. Fails if another client has taken it."""
        path = self._tree.nodes.path(self._node)
        left = await self._tree.status(path)  # official masters keep what a writer gives up
        is_own = left is not None and left.file_id == file_id
        self._created = await self._tree.fs.create_file(path, **{**self._wanted(), "overwrite": is_own})
        self._node.attributes.file_id = self._created.status.file_id
        self._tree.nodes.unsaved.add(self._node)  # after a crash, the next process deletes the file with this id

    async def _discard(self) -> None:
        node = self._node
        if node.is_dirty:
            # The kernel has cached bytes that the cluster will never have: no read may add the old version's to them.
            self._tree.nodes.detach(node)
            node.attributes.file_id, node.is_dirty = NO_FILE_ID, False
        self._tree.copies.drop(node)
        await self._cancel_writers()
        await self._replace_content(None)

    async def _cancel_writers(self) -> None:
        await self._cancel_upload(0, keeps_name=False)
        created, self._created = self._created, None
        if created is not None:
            await created.cancel()
