"""The stored version that a draft replaces.

While a file is being written here, another client may change its mode or owner, and the commit must not undo that. So
the attributes are merged three ways: those that the draft began with, those of its node, and those in the cluster.
"""

from __future__ import annotations

import copy
import stat
import time
from typing import Any

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.object_attributes import of_newest, status_with_attributes, with_attributes
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.fuse.inodes.attributes import GID, MTIME, UID, Attributes
from pyalluxio.fuse.inodes.nodes import Node
from pyalluxio.fuse.inodes.tree import Tree
from pyalluxio.fuse.kernel.refusals import replaced
from pyalluxio.fuse.rules.drafts import DraftState
from pyalluxio.fuse.write import admission, changes, linked_files
from pyalluxio.fuse.write.content import Streamed
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs.attributes import AS_OF, WRITTEN, for_new_content, of_object


class Original:
    """Merges the attributes of one draft with those of other clients. Callers hold the draft's lock."""

    def __init__(self, tree: Tree, node: Node, state: DraftState) -> None:
        self._tree = tree
        self._node = node
        self._state = state
        self.attributes = copy.copy(node.attributes)  # as last seen
        self._gives_mode = True  # the next version is created with a mode of its own
        self._replacement: Attributes | None = None  # of another client's file that an emptied draft will replace
        self._described_id: int | None = None  # the file whose attributes the master has read from its bucket
        self._rewritten_id: int | None = None  # the file that was the newest when a rewrite began its upload

    async def status(self) -> FileInfo | None:
        """Return the stored version with the attributes of its object. Raises StorageUnavailable, after a wait."""
        path = self._tree.nodes.find_path(self._node)
        if self._state.is_new or path is None:
            return None
        described = await status_with_attributes(self._tree.fs, path) if self._described_id is None else None
        found = await self._tree.status(path, described)
        if found is not None and described is not None:
            self._described_id = found.file_id
        elif found is not None and found.file_id != self._described_id:
            found = await self._tree.status(found.path, await with_attributes(self._tree.fs, found))
            self._described_id = None if found is None else found.file_id
        return found

    async def _replaced(self) -> FileInfo | None:
        """Like `status`. An emptied draft asks again, unless the cluster has just written that version."""
        found = await self.status()
        is_rewrite = not (self._state.is_copy or self._state.is_blank)
        was_asked_for = found is not None and (found.loaded_id or found.xattr.get(AS_OF, b"").isdigit())
        if is_rewrite and found is not None and was_asked_for and found.file_id != self._rewritten_id:
            found = await self._tree.status(found.path, await of_newest(self._tree.fs, found))
            self._described_id = self._rewritten_id = None if found is None else found.file_id
        return found

    async def merge_attributes(self) -> bool:
        """Take over what other clients have set on the stored version; return whether it is there."""
        node, found = self._node, await self._replaced()
        if found is None or found.file_id != node.attributes.file_id:
            if found is not None and not (self._state.is_copy or self._state.is_blank):  # the commit rewrites that file
                await self._succeed(found)
            return False
        if found.is_completed and found.length and not self.attributes.is_complete:  # its creator has filled it
            return False
        before, self.attributes = self.attributes, Attributes.of(found)
        node.attributes.merge(before, self.attributes)
        node.has_moved |= before.owner != found.owner
        return True

    async def _succeed(self, found: FileInfo) -> None:
        """Make an emptied draft the next version of another file."""
        theirs = Attributes.of(found)
        if await admission.succeed(self._tree, self._node, self.attributes, found) and theirs.kind == stat.S_IFREG:
            self._replacement = theirs

    async def check(self, stream: Streamed | None = None) -> None:
        """Take over other clients' attributes, and refuse a copy whose original is gone before it is uploaded.

        It also refuses the changes of a file that another mount has linked since it was opened.
        """
        path = self._tree.nodes.path(self._node)
        if await self.merge_attributes():
            await linked_files.require_single_name(self._tree, self._node)
            return
        if not self._state.is_copy:
            return
        # Official masters have deleted the original for this draft's own stream.
        status = await self._tree.status(path) if stream else None
        if status is None or stream is None or status.file_id != stream.file_id:
            raise replaced(self._node.name)

    def next_options(self) -> dict[str, Any]:
        """Return the options of `create_file` that give the next version its attributes and its condition."""
        facts = self._node.attributes
        if self._replacement is not None:  # not earlier: an upload that has begun cannot get other metadata
            for each in (facts, self.attributes):
                each.take_object_attributes(self._replacement)
            self._replacement = None
        if not self._state.is_copy:
            facts.xattr = for_new_content(facts.xattr, is_append=False)
        if not self._state.is_new:
            facts.set_lineage(facts.lineage)
        self._gives_mode = self._state.is_new or (facts.mode != self.attributes.mode and facts.group_bits is None)
        is_own = not self._state.needs_free_name  # any condition is the mount's, and not the program's
        # Without this mark, the master would never again ask the bucket for the object's attributes.
        mark = {AS_OF: WRITTEN} if of_object(facts.xattr) else {}
        options = {"overwrite": is_own, "weak": is_own, "xattr": {**facts.xattr, **mark}}
        if self._gives_mode:
            return options | {"mode": facts.mode}
        # The master passes on the owner and the ACL, too.
        return options | {"default_mode": facts.mode_without_acl & 0o777}

    def pass_changes(self, writer: AsyncFileWriter) -> None:
        """Let the completion of a new file set the time, ids and mode that it has got since its creation.

        `tar x` and `cp -p` set them before they close each file. `merge_committed` sets what the master has left out.
        """
        facts, created = self._node.attributes, writer.status
        if not (self._state.is_new and self._tree.fs.context.master.keeps_permissions):
            return
        noted = {name: facts.xattr[name] for name in (MTIME, UID, GID) if name in facts.xattr}
        writer.set_xattr({name: value for name, value in noted.items() if created.xattr.get(name) != value})
        if facts.mode != created.mode and facts.group_bits is None:
            writer.request_mode(facts.mode)

    async def touch(self) -> None:
        """Give the stored version the attributes of a blank draft, which were just merged."""
        tree, node, facts = self._tree, self._node, self._node.attributes
        facts.xattr = {MTIME: facts.mtime_value(facts.modified_ns, is_now=True), **facts.xattr}
        await changes.apply(tree, tree.nodes.path(node), self.attributes, facts)

    def _is_given_away(self, first: Attributes, stored: Attributes) -> bool:
        """Return whether a version has got another owner or group while it was open, as with the fchown of `tar`."""
        own = self._node.attributes
        return (own.owner, own.group) == (stored.owner, stored.group) != (first.owner, first.group)

    async def merge_committed(self, path: str, begun: FileInfo, completed: FileInfo | None) -> None:
        """Make the node the version that was just stored, and set the attributes that this version still lacks.

        begun, completed  its status when it was created, and at its completion if the master has sent one
        """
        self._replacement = None
        node, status = self._node, await self._tree.status(path, completed)
        if status is not None and status.file_id == begun.file_id:
            stored, first = Attributes.of(status), Attributes.of(begun)
            has_stored_owner = status.is_persisted and not is_bucket(status.ufs_path)
            is_given_away = has_stored_owner and self._is_given_away(first, stored)
            if not self._gives_mode and self._tree.fs.context.master.keeps_permissions:
                node.attributes.merge_permissions(self.attributes, stored)  # it has all changes by other clients
            if node.attributes.group == begun.group:  # else the under storage's choice would be undone
                node.attributes.group = stored.group
            for name in ("mode", "owner"):  # nor a change by another client during the upload
                if getattr(node.attributes, name) == getattr(first, name) == getattr(self.attributes, name):
                    setattr(node.attributes, name, getattr(stored, name))
            if is_given_away:  # the master knows that, but the worker has stored the file for its first owner
                stored.owner, stored.group = first.owner, first.group
            await changes.apply_unless_replaced(self._tree, path, stored, node.attributes)
            node.attributes, node.known_s = stored, time.monotonic()
        else:  # another client was quick to append to it, or to replace or delete it
            node.attributes.file_id, node.attributes.origin_id, node.known_s = begun.file_id, 0, time.monotonic()
            if status is None or status.origin_id != begun.file_id:
                self._tree.nodes.detach(node)
            else:
                node.attributes.merge(Attributes.of(begun), stored := Attributes.of(status))
                await changes.apply_unless_replaced(self._tree, path, stored, node.attributes)
