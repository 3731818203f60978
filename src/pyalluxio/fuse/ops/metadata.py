"""Operations on the attributes of a node: stat, chmod, chown, utimens, truncate, access and extended attributes."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import errno
import os
import stat
from collections.abc import Callable
from time import monotonic
from typing import NamedTuple

from pyalluxio.client.file_info import mode_bits
from pyalluxio.errors import Aborted, DeadlineExceeded, FileIncomplete, NotFound
from pyalluxio.fuse.inodes.attributes import GID, MTIME, UID, USER_PREFIX, Attributes
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel.refusals import Refused, stale
from pyalluxio.fuse.ops.files import Files
from pyalluxio.fuse.write import admission, changes

# Of one file. They are sent with its status, also in every listing.
XATTR_BYTES_MAX = 64 << 10
# Reading it waits until a file, or all below a directory, is in the under storage. Setting an attribute would not do:
# the kernel locks the directory during that call.
PERSISTED_ATTRIBUTE = b"system.alluxio.persisted"
PERSIST_WAIT_S = 1200.0
CLOSE_WAIT_S, CLOSE_POLL_S = 5.0, 0.02


class Wanted(NamedTuple):
    """What a program sets; None keeps an attribute."""

    size_bytes: int | None
    mode: int | None
    uid: int | None
    gid: int | None
    modified_ns: int | None
    is_now: bool = False  # the program named no time, as `touch` does
    is_by_root: bool = False


class Metadata:
    """Changes of a file that is being written wait for its commit, except those of the owner, which may be refused."""

    def __init__(self, tree: Tree, files: Files) -> None:
        self._tree = tree
        self._files = files

    async def current(self, node: Node) -> Attributes:
        """Return attributes that are no older than `attr_timeout`."""
        if self._tree.valid_s(node) <= 0:
            async with self._tree.gate.using(node):
                await self._tree.make_current(node)
        return node.attributes

    async def set(self, node: Node, wanted: Wanted) -> None:
        """Change attributes."""
        # `tar x` and `cp -a` fail if root cannot give a file away, also where all files are shown with one owner.
        notes_uid = wanted.is_by_root and wanted.uid is not None and self._tree.users.fixed is not None
        notes_gid = wanted.is_by_root and wanted.gid is not None and self._tree.groups.fixed is not None
        uid, gid = None if notes_uid else wanted.uid, None if notes_gid else wanted.gid

        def edit(facts: Attributes) -> None:
            if notes_uid:
                facts.note_id(UID, wanted.uid, self._tree.users.fixed)
            if notes_gid:
                facts.note_id(GID, wanted.gid, self._tree.groups.fixed)
            if wanted.mode is not None:
                facts.set_mode(wanted.mode)
            if wanted.modified_ns is not None:
                facts.xattr = {**facts.xattr, MTIME: facts.mtime_value(wanted.modified_ns, is_now=wanted.is_now)}

        async with self._tree.gate.using(node):
            if wanted.size_bytes is not None:
                await self._files.truncate(node, wanted.size_bytes)
            if uid is not None or gid is not None:
                await self._change_owner(node, uid, gid)
            if notes_uid or notes_gid or wanted.mode is not None or wanted.modified_ns is not None:
                await self._change(node, edit, sets_time=wanted.modified_ns is not None and not wanted.is_now)

    async def check_access(self, node: Node, mask: int) -> None:
        """Raise EACCES unless the master grants the bits of access(2)."""
        facts = node.attributes
        if (
            not mask
            or node.is_dirty
            or (mask == os.X_OK and facts.kind == stat.S_IFDIR and facts.mode & 0o111 == 0o111)
        ):
            return
        if mask & os.X_OK and facts.kind != stat.S_IFDIR:
            shown = self._tree.options.shown_mode(facts.full_mode)
            if not shown & 0o111:
                raise Refused(errno.EACCES)  # the master allows its superuser everything
            if shown != facts.full_mode or shown & 0o111 == 0o111:  # the kernel runs files by the mode that it sees
                mask &= ~os.X_OK
            if not mask:
                return
        async with self._tree.gate.using(node):
            fs, path = self._tree.fs, self._tree.nodes.path(node)
            if not (mask == os.R_OK and facts.kind == stat.S_IFREG and await fs.routes.is_readable_at_worker(path)):
                await fs.check_access(path, mode_bits(mask))

    async def xattr(self, node: Node, raw_name: bytes) -> bytes:
        """Return the value of an extended attribute."""
        if raw_name == PERSISTED_ATTRIBUTE:
            await self._persist(node)
            return b"true"
        name = raw_name.decode(errors="replace")
        if not name.startswith(USER_PREFIX):
            raise Refused(errno.EOPNOTSUPP)
        tree, facts = self._tree, await self.current(node)
        value = facts.xattr.get(name)
        # The master leaves it out for those who may not read the file, but another user may have fetched this status.
        may_be_closed = tree.options.impersonate or (value is None and not facts.mode & stat.S_IROTH)
        if may_be_closed and facts.owner != tree.acting.name:
            async with tree.gate.using(node):
                await tree.fs.check_access(tree.nodes.path(node), "r--")
        if value is None:
            raise Refused(errno.ENODATA)
        return value

    async def xattr_names(self, node: Node) -> list[str]:
        """Return the names of the extended attributes that programs see."""
        return sorted(name for name in (await self.current(node)).xattr if name.startswith(USER_PREFIX))

    async def set_xattr(self, node: Node, raw_name: bytes, value: bytes | None, flags: int = 0) -> None:
        """Set an extended attribute with the flags of setxattr(2); None removes it."""
        try:
            name = raw_name.decode()
        except UnicodeDecodeError:
            raise Refused(errno.EILSEQ, f"The attribute name {raw_name!r} is not UTF-8.") from None
        if not name.startswith(USER_PREFIX):
            raise Refused(errno.EOPNOTSUPP)

        def edit(facts: Attributes) -> None:
            if name in facts.xattr and flags & os.XATTR_CREATE:
                raise Refused(errno.EEXIST)
            if name not in facts.xattr and (value is None or flags & os.XATTR_REPLACE):
                raise Refused(errno.ENODATA)
            facts.xattr = {key: old for key, old in facts.xattr.items() if key != name}
            if value is not None:
                facts.xattr[name] = value
                if (size := sum(len(key) + len(each) for key, each in facts.xattr.items())) > XATTR_BYTES_MAX:
                    reason = f"The extended attributes would have {size} bytes; the limit is {XATTR_BYTES_MAX}."
                    raise Refused(errno.ENOSPC, reason)

        async with self._tree.gate.using(node):
            await self._change(node, edit)

    async def _persist(self, node: Node) -> None:
        if "ro" in self._tree.options.kernel_flags:
            raise Refused(errno.EROFS)
        # If /proc does not show a writer, its file is stored a moment after the last close.
        ends_s = monotonic() + CLOSE_WAIT_S
        while changed := self._files.changed_below(node):
            if monotonic() > ends_s:
                path = self._tree.nodes.path(changed[0])
                raise Refused(errno.EBUSY, f"{path} cannot be persisted while it has changes: close or fsync it first.")
            await asyncio.sleep(CLOSE_POLL_S)
        async with self._tree.gate.using(node):
            path = self._tree.nodes.path(node)
        try:  # outside the gate, since it would delay renames and deletions
            await self._tree.fs.persist(path, wait_s=PERSIST_WAIT_S)
        except FileIncomplete as error:
            raise Refused(errno.EBUSY, str(error)) from None
        except DeadlineExceeded as error:
            raise Refused(errno.ETIMEDOUT, str(error)) from None

    async def _change(self, node: Node, edit: Callable[[Attributes], None], *, sets_time: bool = False) -> None:
        async with self._files.between_changes(node):
            is_here = node.is_dirty or node.is_deleted
            if not is_here:
                await self._tree.refresh(node)  # the call names a path, which may have another file by now
            stored, wanted = copy.copy(node.attributes), copy.copy(node.attributes)
            edit(wanted)
            if sets_time or wanted.full_mode != stored.full_mode:
                await admission.require_owner(self._tree, node)
            if not is_here:
                try:
                    await changes.apply(self._tree, self._tree.nodes.path(node), stored, wanted)
                except NotFound:
                    raise stale() from None
            node.attributes.mode, node.attributes.xattr, node.known_s = wanted.mode, wanted.xattr, monotonic()

    async def _change_owner(self, node: Node, uid: int | None, gid: int | None) -> None:
        tree = self._tree
        async with self._files.between_changes(node):
            if not node.is_dirty and not node.is_deleted:
                await tree.refresh(node)
            facts = copy.copy(node.attributes)
            owner = facts.owner if uid is None or uid == tree.users.id_of(facts.owner) else tree.users.name_of(uid)
            group = facts.group if gid is None or gid == tree.groups.id_of(facts.group) else tree.groups.name_of(gid)
            if (owner != facts.owner and tree.users.fixed is not None) or (
                group != facts.group and tree.groups.fixed is not None
            ):
                raise Refused(errno.EPERM, "The mount shows all files with one uid or gid, which only root can change.")
            if (owner, group) != (facts.owner, facts.group):
                await admission.require_owner(tree, node, by_path=True)
            if not node.is_deleted:
                # A draft keeps the change for its commit, whichever version the path has until then.
                with contextlib.suppress(Aborted) if node.is_dirty else contextlib.nullcontext():
                    await changes.change_owner(tree, tree.nodes.path(node), facts, owner, group)
            node.attributes.owner, node.attributes.group, node.known_s = owner, group, monotonic()
