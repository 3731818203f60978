"""Keeps a new default ACL from giving any user more than it would if every object that was read had an inode.

An object gets its ACL from its folder when it is first used, and keeps that. So the known children of a folder are
loaded before its default ACL changes. But workers cannot always say what was read (`leases/history.py`). The objects in
doubt then get the narrower of the two ACLs: they are loaded if the new one only adds rights, and inherit it if it only
takes some away. A change that does both is refused.
"""

from __future__ import annotations

from contextlib import suppress

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import FailedPrecondition, FileDoesNotExist, Internal, InvalidArgument, InvalidPath
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import LOADED_AT_ONCE, Metadata, StorageFailed, Wanted
from pyalluxio.master.ops import load_metadata, set_acl
from pyalluxio.master.ops.set_acl import SetAclRequest
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state import tree_marks
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.parallel import for_each


class InheritedAcls:
    """Prepares the changes of one master. Its methods raise StorageFailed, after a wait."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata) -> None:
        self._master = master
        self._metadata = metadata

    async def before_default_acl(self, request: SetAclRequest) -> None:
        """Load the children of a folder that must not inherit its next default ACL. Raises FailedPrecondition."""
        metadata, folder = self._metadata, request.path
        await metadata.take_over(folder, wanted := Wanted(), Descendants.ALL)  # only their objects show the subfolders
        await metadata.bring_back(folder, Descendants.ONE)
        await self._load_toward(folder, metadata.owners().void_below(folder))
        in_doubt = [] if request.recursive else metadata.owners().missed_around(folder)
        if not (in_doubt and await self._adds_rights(request)):
            return
        if not tree_marks.contains(in_doubt, folder):
            await self._load_toward(folder, in_doubt)
            return
        await metadata.loader.load_children(folder, wanted, recursive=False, always=True)
        if wanted.unanswered:
            raise StorageFailed(f'"{folder}" has to be listed for this change; try again. {wanted.unanswered[0]}')

    async def _load_toward(self, folder: str, below: list[str]) -> None:
        """Load the children of a folder that lead to some paths."""

        async def load(path: str) -> None:
            with suppress(FileDoesNotExist, InvalidPath):
                await self._metadata.load_missing(path, Wanted(), even_if_absent=False)

        children = {paths.join(folder, paths.relative(each, folder).partition("/")[0]) for each in below}
        await for_each([each for each in sorted(children) if not self._master.inode_at(each)], load, LOADED_AT_ONCE)

    async def _adds_rights(self, request: SetAclRequest) -> bool:
        """Return whether the change gives a user more rights on new objects. Raises if it also takes some away."""
        with self._master.view() as context:
            mount = context.mounts.mount_of(request.path)
        bucket = await self._metadata.keys.bucket(mount.mount_id)
        with self._master.view() as context:
            folder = inode_at(context.tx, request.path)
            if bucket is None or folder is None or not folder.is_directory:
                return False
            try:
                changed = replace(folder, default_acl=set_acl.default_after(context, request, folder))
            except (Internal, InvalidArgument):  # the change itself reports that, after its check of the caller
                return False
            pairs = [
                [
                    load_metadata.acls_of(context, parent, bucket.implied, mount, is_directory=is_directory)[0]
                    for parent in (folder, changed)
                ]
                for is_directory in (False, True)
            ]
        adds = any(acls.permits_more(new, old) for old, new in pairs)
        if adds and any(acls.permits_more(old, new) for old, new in pairs):
            raise FailedPrecondition(
                f'The new default ACL of "{request.path}" both adds and removes rights, and the workers cannot say '
                "which objects were read under the old one. Remove rights in one change and add them in another, or "
                "change all objects with `setfacl -R`. Nothing was changed."
            )
        return adds
