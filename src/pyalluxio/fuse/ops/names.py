"""Operations on names: looking up, creating, linking, deleting and renaming."""

from __future__ import annotations

import asyncio
import contextlib
import copy
import errno
import logging
import math
import os
import secrets
import stat
from time import monotonic
from typing import Any

from pyalluxio import path as paths
from pyalluxio.client import hard_links
from pyalluxio.client.object_attributes import with_attributes
from pyalluxio.client.options import first_operation_id
from pyalluxio.client.write.whole_file import MayHaveWon, write_whole
from pyalluxio.concurrency.shielding import wait_for
from pyalluxio.errors import Aborted, AlluxioError, AlreadyExists, FailedPrecondition, InvalidArgument, NotFound
from pyalluxio.fuse.inodes import links
from pyalluxio.fuse.inodes.attributes import MTIME, REQUEST, SYMLINK, Attributes
from pyalluxio.fuse.inodes.linked_folders import FOLLOWED, is_link
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel import callers
from pyalluxio.fuse.kernel.protocol import NAME_BYTES_MAX, Request
from pyalluxio.fuse.kernel.refusals import Refused, is_stale, stale
from pyalluxio.fuse.ops.files import Files
from pyalluxio.fuse.ops.metadata import PERSIST_WAIT_S
from pyalluxio.fuse.rules import conditions
from pyalluxio.fuse.write import changes, linked_files, rotation
from pyalluxio.fuse.write.stale_reads import StaleReads
from pyalluxio.obs.log import once
from pyalluxio.ufs.attributes import for_new_content, of_copy

log = logging.getLogger(__name__)

PROC_WAIT_S = 0.2  # for /proc to say what a thread is doing
CREATING_S = 1.0  # after a creation, further ones are expected for so long
CREATIONS_MAX = 8  # for one open, while other clients create and delete that name


def existing_name(raw: bytes) -> str:
    """Return a name from the kernel as text. Raises ENOENT if the cluster cannot have it."""
    _require_one_name(raw)
    if len(raw) > NAME_BYTES_MAX:
        raise Refused(errno.ENAMETOOLONG)
    try:
        name = raw.decode()
    except UnicodeDecodeError:
        raise Refused(errno.ENOENT) from None
    if paths.problem_of_new_name(name):
        raise Refused(errno.ENOENT)
    return name


def new_name(raw: bytes) -> str:
    """Return a name to create as text. Raises EILSEQ if it is not UTF-8, and EINVAL if the cluster refuses it."""
    _require_one_name(raw)
    try:
        problem = paths.problem_of_new_name(raw.decode())
    except UnicodeDecodeError:
        raise Refused(errno.EILSEQ, f"The name {raw!r} is not UTF-8. Choose another name.") from None
    if problem:
        raise Refused(errno.EINVAL, f'"{raw.decode()}" cannot be created: in Alluxio {problem}. Choose another name.')
    if len(raw) > paths.NAME_BYTES_MAX:
        raise Refused(errno.ENAMETOOLONG)
    return raw.decode()


def _require_one_name(raw: bytes) -> None:
    """Refuse what would make a path to another directory, even one outside the mount."""
    if raw in (b"", b".", b"..") or b"/" in raw:
        raise Refused(errno.EINVAL)


class Names:
    """The kernel has checked the types of the files, and holds the lock of a directory that is changed."""

    def __init__(self, tree: Tree, files: Files) -> None:
        self._tree = tree
        self._files = files
        self._stale_reads = StaleReads(tree)
        self._created_s = -math.inf

    async def look_up(self, parent: Node, name: str, pid: int) -> Node | None:
        """Return the node of a name for the thread `pid`; None if it does not exist."""
        async with self._tree.gate.using(parent.children.get(name, parent)):
            node = parent.children.get(name)
            if node is not None and node.is_dirty:
                await self._files.notice_rotation(node)
            if node is not None and node.is_dirty and node.has_name:
                if self._tree.options.impersonate:  # the master checks whether this user may enter the folder
                    await self._tree.fs.check_access(self._tree.nodes.path(parent), "--x")
                return node
            node = await self._tree.look_up(parent, name, pid)
            if node is None and await self._is_for_open(pid):
                return await self._tree.look_up(parent, name, confirm_absence=True)
        return node

    async def _is_for_open(self, pid: int) -> bool:
        """Return whether a lookup is that of an open, for which the bucket is asked; the kernel does not say so.

        Each creation begins with the lookup of a missing name, too, and must not cost a request. If /proc does not show
        the caller, all lookups count as those of opens unless names are being created.
        """
        try:
            is_opening = await wait_for(asyncio.to_thread(callers.is_opening, pid, PROC_WAIT_S), PROC_WAIT_S)
        except TimeoutError:  # a busy host must cost a request, and not give a wrong answer
            return True
        return monotonic() > self._created_s + CREATING_S if is_opening is None else is_opening

    async def _means_condition(self, pid: int) -> bool:
        """Return whether an exclusive call of a thread is a condition, which the storage has to decide."""
        try:
            return not await wait_for(asyncio.to_thread(callers.runs, pid, conditions.only_copies), PROC_WAIT_S)
        except TimeoutError:
            return True

    async def create(
        self, parent: Node, name: str, flags: int, mode: int, caller: Request, umask: int = 0
    ) -> tuple[Node, int]:
        """Create and open a file; return its node and handle. Of several clients that use O_EXCL, one succeeds."""
        is_last = self._files.is_restarted(parent, name, caller.pid)
        for _ in range(CREATIONS_MAX):
            try:
                return await self._create(parent, name, flags, mode, caller, umask)
            except (AlreadyExists, MayHaveWon):  # without O_EXCL, it does not matter who has created the file
                if flags & os.O_EXCL:
                    raise
            if not (flags & os.O_APPEND or is_last):
                break
            if (opened := await self._open_existing(parent, name, flags, caller)) is not None:
                return opened
        # The kernel starts again, and opens the file with its checks.
        raise self._files.restart_open(parent, name, caller.pid)

    async def _create(
        self, parent: Node, name: str, flags: int, mode: int, caller: Request, umask: int
    ) -> tuple[Node, int]:
        tree = self._tree
        is_exclusive = bool(flags & os.O_EXCL) and not conditions.is_temporary_file(flags, mode)
        is_conditional = is_exclusive and await self._means_condition(caller.pid)
        async with tree.gate.using(parent):
            path = tree.path_in(parent, name)
            is_log = self._files.is_log_name(parent, name, flags) and not tree.options.whole_appends
            options = {"mode": mode & 0o777, "umask": umask, "xattr": self._mark(caller)}
            if is_log and not flags & os.O_EXCL and await self._create_hidden(path, **options):
                try:
                    node = await self._made(parent, name, caller)
                except NotFound:  # another client has deleted it already
                    raise self._files.restart_open(parent, name, caller.pid) from None
                handle_id = self._files.open_created(node, None, caller.pid)
                await self._files.begin(handle_id, flags & ~os.O_TRUNC)
                return node, handle_id
            # The storage decides a condition at `close`, but a shell ignores that error. So the leader first compares
            # the name with the storage, and then refuses the creation itself. Only that effect is wanted here.
            if is_conditional:
                with contextlib.suppress(AlluxioError):
                    await tree.fs.get_status(path, sync_interval_ms=0)
            writer = await tree.fs.create_file(
                path, mode=mode & 0o777, umask=umask, overwrite=False, weak=not is_conditional
            )
            is_stored = writer.status.is_completed  # a log, by the mount's last process
            node = self._added(parent, name, Attributes.of(writer.status))
            node.attributes.is_complete = True
            handle_id = self._files.open_created(node, None if is_stored else writer, caller.pid)
            if (draft := self._files.handle(handle_id).draft) is not None:
                draft.state.is_conditional = is_conditional
            if self._is_for_another_user(caller):  # the commit applies it
                node.attributes.owner, node.attributes.group = self._names_of(caller)
            await self._files.begin(handle_id, flags, is_created=True)
            return node, handle_id

    async def _create_hidden(self, path: str, **options: Any) -> bool:
        """Store an empty log that other hosts never find incomplete; return False if the masters cannot append."""
        fs, options = self._tree.fs, {**options, "hidden": True, "length_bytes": 0}
        # After a crash, the next process opens this file like any other, and must not wait for half of it.
        with first_operation_id(secrets.token_bytes(16)):
            writer = await fs.create_file(path, **options)
        if not fs.context.master.keeps_permissions:
            await writer.cancel()
            return False
        await write_whole(fs, writer, lambda file: file.write(b""), **options)
        return True

    async def _open_existing(self, parent: Node, name: str, flags: int, caller: Request) -> tuple[Node, int] | None:
        """Open the file that another client has created first, if the kernel would have nothing to check."""
        tree = self._tree
        async with tree.gate.using(parent):
            node = await tree.look_up(parent, name)
        if node is None or node.attributes.kind != stat.S_IFREG:
            return None
        shown = tree.stat(node)
        is_allowed = shown.mode & 0o666 == 0o666 or (shown.uid == caller.uid and shown.mode & 0o600 == 0o600)
        try:
            if is_allowed or not tree.options.kernel_checks_permissions:
                return node, await self._files.open(node, flags, caller.pid)
        except Refused as error:
            if not is_stale(error):
                raise
        tree.nodes.forget(node.id, 0)
        return None

    async def make_directory(self, parent: Node, name: str, mode: int, caller: Request, umask: int = 0) -> Node:
        """Create a directory."""
        async with self._tree.gate.using(parent):
            path = self._tree.path_in(parent, name)
            await self._tree.fs.create_directory(path, mode=mode & 0o1777, umask=umask, xattr=self._mark(caller))
            return await self._made(parent, name, caller)

    async def make_file(
        self, parent: Node, name: str, mode: int, caller: Request, link_target: bytes = b"", umask: int = 0
    ) -> Node:
        """Create an empty file, or a symbolic link."""
        xattr = self._mark(caller) | ({SYMLINK: link_target, **links.MARKED} if link_target else {})
        content = links.content_of(link_target) if link_target else b""
        async with self._tree.gate.using(parent):
            await self._tree.fs.write_bytes(
                self._tree.path_in(parent, name), content, mode=mode, xattr=xattr, umask=umask
            )
            return await self._made(parent, name, caller)

    async def link(self, source: Node, parent: Node, name: str, caller: Request) -> Node:
        """Give a free name a copy of a file, which appears in one step; of two clients, only one gets the name.

        The cluster has no hard links, so both files refuse changes in place from now on; see `hard_links`. Programs
        mostly make a link to publish a file, and delete its first name right away. A rename would be cheaper for them,
        but would take that name from all others.
        """
        tree = self._tree
        if source.attributes.kind == stat.S_IFLNK:
            return await self.make_file(parent, name, 0o644, caller, source.attributes.xattr[SYMLINK])
        async with tree.gate.using(source, parent):
            path = tree.path_in(parent, name)
            async with self._files.copying(source, caller.pid) as fill:
                copied, facts = copy.copy(source.attributes), copy.copy(source.attributes)
                facts.set_lineage(None)
                xattr = {**hard_links.without_marks(facts.xattr), MTIME: facts.mtime_value(facts.modified_ns)}
                original = await tree.status(tree.nodes.last_path(source))
                if original is not None and original.file_id == facts.file_id:
                    kept = (await with_attributes(tree.fs, original)).xattr
                    # Only the same content has the same checksums.
                    xattr |= of_copy(for_new_content(kept, is_append=True) if source.is_dirty else kept, original.path)
                wanted: dict[str, Any] = {"mode": facts.mode_without_acl & 0o777, "xattr": xattr, "hidden": True}
                wanted |= {"overwrite": False, "weak": not await self._means_condition(caller.pid)}
                writer = await tree.fs.create_file(path, **wanted, length_bytes=facts.size_bytes)
                file_id = await changes.write_new(tree, writer, fill, **wanted)
            if facts.group_bits is not None and original is not None and rotation.is_file_of(source, original):
                with contextlib.suppress(Aborted):
                    await tree.fs.set_acl(path, "REPLACE", original.acl, if_origin_id=file_id)
            status = await tree.fs.get_status(path)
            if status.origin_id == file_id:
                await linked_files.join(tree, source, copied, status)
                status = await tree.status(path) or status
            stored = Attributes.of(status)
            if stored.origin_id == file_id:
                # Refused: like a new version of another user's file, it belongs to its writer.
                with contextlib.suppress(Refused, Aborted):
                    await changes.change_owner(tree, path, stored, facts.owner, facts.group)
                tree.nodes.link_numbers.note_link(stored, copied, source.inode)
            return self._added(parent, name, stored)

    async def unlink(self, parent: Node, name: str) -> None:
        """Delete a file."""
        tree = self._tree
        async with tree.gate.moving((parent, name), (parent, name + FOLLOWED)):
            await self._files.confirm_name(parent, name)
            for behind_link in parent.at(name + FOLLOWED):
                await self._files.commit_below(behind_link)
            node = parent.children.get(name)
            async with self._files.deleting(parent, name):
                try:
                    await self._stale_reads.delete(parent, name)
                except NotFound:
                    if node is None or not node.is_dirty:
                        raise
            parent.changed_s = monotonic()

    async def remove_directory(self, parent: Node, name: str) -> None:
        """Delete an empty directory."""
        async with self._tree.gate.moving((parent, name)):
            await self._remove_directory(parent, name)

    async def rename(self, parent: Node, name: str, new_parent: Node, new: str, pid: int, *, may_replace: bool) -> None:
        """Rename a file or directory. A file replaces another one in one step, a directory an empty one in two."""
        tree = self._tree
        async with tree.gate.moving((parent, name), (parent, name + FOLLOWED), (new_parent, new)):
            source, target = tree.path_in(parent, name), tree.path_in(new_parent, new)
            await self._files.confirm_name(parent, name)
            await self._files.confirm_name(new_parent, new)
            node = parent.children.get(name)
            if node is None:
                raise stale()  # the kernel looks the name up, and tries again
            for each in (*parent.at(name), *parent.at(name + FOLLOWED)):
                await self._files.commit_below(each)
            try:
                if not may_replace:
                    if node.attributes.kind == stat.S_IFREG and await self._means_condition(pid):
                        await self._store(source)
                    await tree.fs.rename(source, target)
                elif new in new_parent.children:
                    await self._replace(node, new_parent, new)
                else:
                    try:
                        await tree.fs.rename(source, target)
                    except AlreadyExists:
                        await self._replace(node, new_parent, new)
            except InvalidArgument as error:
                await self._refuse_other_storage(source, paths.parent(target), error)
                raise
            tree.nodes.rename(node, new_parent, new, self._files.overtaken_logs(node))
            parent.changed_s = new_parent.changed_s = monotonic()
            node.known_s = monotonic()  # an answer about the target that is still on its way must not detach the node
            if is_link(node.attributes):
                await self._retarget(node, parent.children.get(name + FOLLOWED), new_parent, new)

    async def _store(self, path: str) -> None:
        """Wait for the upload of a file: only then is its rename one in the storage, which refuses a taken name."""
        fs = self._tree.fs
        is_waiting = (await fs.get_status(path)).persistence_state == "TO_BE_PERSISTED"
        if is_waiting and not await fs.context.has_unshared_root():
            await fs.persist(path, wait_s=PERSIST_WAIT_S)

    async def _retarget(self, link: Node, behind_link: Node | None, new_parent: Node, new: str) -> None:
        """Have the kernel look a renamed link of the storage up again, since its target depends on its place."""
        if behind_link is not None:
            self._tree.nodes.move(behind_link, new_parent, new + FOLLOWED)
        self._tree.nodes.detach(link)
        await self._tree.kernel.drop_pages(link.id, 0)

    async def _replace(self, node: Node, new_parent: Node, new: str) -> None:
        tree = self._tree
        source, target = tree.nodes.path(node), tree.path_in(new_parent, new)
        if node.attributes.kind != stat.S_IFDIR:
            replaced = new_parent.children.get(new)
            if is_link(node.attributes) or (replaced is not None and is_link(replaced.attributes)):
                await self._replace_with_link(source, target, new_parent, new)
                return
            async with self._files.deleting(new_parent, new):
                await tree.fs.replace(source, target)
            return
        existing = await tree.status(target)
        if existing is not None:
            if not existing.is_directory:
                raise Refused(errno.ENOTDIR)
            await self._refuse_other_storage(source, target, None)
            await self._remove_directory(new_parent, new)
        await tree.fs.rename(source, target)

    async def _replace_with_link(self, source: str, target: str, new_parent: Node, new: str) -> None:
        """Replace a name in two steps: one of the two is a link of the storage, and so a directory of the cluster."""
        tree = self._tree
        await self._refuse_other_storage(source, target, None)
        async with self._files.deleting(new_parent, new):
            with contextlib.suppress(NotFound):
                await tree.fs.delete(target, part_of=tree.nodes.named_path(new_parent, new))
        await tree.fs.rename(source, target)

    async def _refuse_other_storage(self, source: str, target: str, cause: Exception | None) -> None:
        """Raise EXDEV between two under storages, on which `mv` copies; and EBUSY for a mount point of the cluster."""
        here, there = await self._tree.fs.get_status(source), await self._tree.fs.get_status(target)
        if here.is_mount_point:
            raise Refused(errno.EBUSY, f"{source} is a mount point of the cluster, and cannot be renamed.") from cause
        if here.mount_id != there.mount_id:
            raise Refused(errno.EXDEV) from cause

    async def _remove_directory(self, parent: Node, name: str) -> None:
        fs, path = self._tree.fs, self._tree.path_in(parent, name)
        async with self._files.deleting(parent, name):
            try:
                await fs.delete(path, part_of=self._tree.nodes.named_path(parent, name))
            except FailedPrecondition as error:
                # The status also stands for an under storage that refuses.
                is_plain = (await fs.get_status(path)).length > 0
                raise Refused(errno.ENOTEMPTY, "" if is_plain else str(error)) from error
        parent.changed_s = monotonic()

    def _added(self, parent: Node, name: str, attributes: Attributes) -> Node:
        parent.changed_s = self._created_s = monotonic()
        return self._tree.nodes.add(parent, name, attributes, monotonic())

    def _mark(self, caller: Request) -> dict[str, bytes]:
        """Return the attribute by which `_made` knows its path. It is the same if another process repeats the call."""
        return {REQUEST: b"%d %d" % (caller.uid, caller.id)} if self._is_for_another_user(caller) else {}

    async def _made(self, parent: Node, name: str, caller: Request) -> Node:
        path = self._tree.path_in(parent, name)
        attributes = Attributes.of(await self._tree.fs.get_status(path))
        if mark := self._mark(caller):
            taken = AlreadyExists(f"Another client has replaced {path} while it was being created.")
            if attributes.xattr.get(REQUEST) != mark[REQUEST]:
                raise taken
            try:
                await changes.change_owner(self._tree, path, attributes, *self._names_of(caller))
            except Aborted:
                raise taken from None
            except Refused:
                once(
                    log,
                    logging.WARNING,
                    "New files keep the mount's user as owner. To change that, it has to be the cluster's superuser, "
                    "and the under storage has to know the names of the other users.",
                )
        return self._added(parent, name, attributes)

    def _is_for_another_user(self, caller: Request) -> bool:
        tree = self._tree
        return caller.uid != os.geteuid() and tree.users.fixed is None and not tree.options.impersonate

    def _names_of(self, caller: Request) -> tuple[str, str]:
        return self._tree.users.name_of(caller.uid), self._tree.groups.name_of(caller.gid)
