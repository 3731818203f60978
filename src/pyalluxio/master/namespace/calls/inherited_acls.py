"""Keeps a new default ACL from giving any user more than it would if every object that was read had an inode.

An object gets its ACL from its folder when it is first used, and keeps that. So the known children of a folder are
loaded before its default ACL changes. But workers cannot always say what was read (`leases/history.py`). The objects in
doubt then get the narrower of the two ACLs: they are loaded if the new one only adds rights, and inherit it if it only
takes some away. A change that does both is refused.

Once loaded, they no longer inherit anything, although some were never read. So the folder records the default ACL under
which that has happened, and refuses a later one that is narrower, until a recursive change has reached them.
"""

from __future__ import annotations

from collections.abc import Generator
from contextlib import suppress
from itertools import islice

from msgspec import msgpack
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.concurrency.parallel import for_each
from pyalluxio.errors import FailedPrecondition, FileDoesNotExist, Internal, InvalidArgument, InvalidPath
from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import LOADED_AT_ONCE, Metadata, StorageFailed, Wanted
from pyalluxio.master.ops import checks, load_metadata, set_acl
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.set_acl import SetAclRequest
from pyalluxio.master.state import tree_marks
from pyalluxio.master.state.acl import Acl, permits_more
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import children, inode_at, lookup
from pyalluxio.master.state.intents import LOADED_IN_DOUBT

STEP_NAMES = 2000

_decode = msgpack.Decoder(Acl | None).decode


class InheritedAcls:
    """Carries out one change of a default ACL."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, user: str | None, request: SetAclRequest) -> None:
        self._master = master
        self._metadata = metadata
        self._user = user
        self._request = request
        self._path = request.path

    async def change(self) -> None:
        """Raises like `set_acl.run`; FailedPrecondition; StorageFailed, after a wait."""
        metadata, path = self._metadata, self._path
        await metadata.take_over(path, Descendants.ALL)  # only their objects show the subfolders
        await metadata.bring_back(path, Descendants.ONE)
        await self._load_toward(metadata.owners().void_below(path))
        folder = self._master.inode_at(path)
        record = self._recorded()
        if folder is not None and folder.is_directory and not self._request.recursive:
            await self._settle_doubt(folder, record)
        await self._master.change(self._user, self._request)
        if record is not None and self._request.recursive:
            await self._record(None)

    async def _settle_doubt(self, folder: Inode, record: bytes | None) -> None:
        if not (in_doubt := self._metadata.owners().missed_around(self._path)) and record is None:
            return
        with self._master.view(self._user) as context:
            checks.check_owner(context, lookup(context.tx, self._path))
            try:
                old, new = folder.default_acl, set_acl.default_after(context, self._request, folder)
            except (Internal, InvalidArgument):  # the change itself reports that
                return
        if record is not None and await self._permits_more(folder, _decode(record), new):
            raise FailedPrecondition(
                f'The objects in "{self._path}" were loaded for an earlier change of its default ACL, so this one '
                "would not close them. Repeat it with `setfacl -R`, and with entries for the files, too. Nothing was "
                "changed."
            )
        if not (in_doubt and await self._permits_more(folder, new, old)):
            return
        if await self._permits_more(folder, old, new):
            raise FailedPrecondition(
                f'The new default ACL of "{self._path}" both adds and removes rights, and the workers cannot say which '
                "objects were read under the old one. First remove rights and then add some, in two changes, or change "
                "all objects with `setfacl -R`. Nothing was changed."
            )
        await self._load_in_doubt(folder, in_doubt)

    async def _load_in_doubt(self, folder: Inode, in_doubt: list[str]) -> None:
        """The record comes first: after a fail-over, the repeated change may find nothing left to load.

        It stays unless the folder ends with the very same children, even if another call has taken it back meanwhile.
        """
        before = await self._sum_of_children(folder)
        record = self._recorded()  # only now, since the sum may include what another call has just loaded
        await self._record(new_record := msgpack.encode(folder.default_acl))
        wanted = Wanted()
        try:
            if tree_marks.contains(in_doubt, self._path):
                await self._metadata.loader.load_children(self._path, wanted, recursive=False, always=True)
            else:
                await self._load_toward(in_doubt)
        finally:
            await self._record(record if await self._sum_of_children(folder) == before else new_record)
        if wanted.unanswered:
            raise StorageFailed(f'"{self._path}" has to be listed for this change; try again. {wanted.unanswered[0]}')

    async def _sum_of_children(self, folder: Inode) -> int:
        """Return the sum of their ids. Their number would hide a load beside a deletion."""

        def add_up(context: ReadContext) -> Generator[None, ReadContext, int]:
            total, first = 0, ""
            while named := list(islice(children(context.tx, folder.id, first), STEP_NAMES)):
                total, first = total + sum(inode_id for _, inode_id in named), named[-1][0] + "\0"
                context = yield
            return total

        return int(await self._master.read_in_parts(None, add_up))

    async def _load_toward(self, below: list[str]) -> None:
        """Load the children of the folder that lead to some paths."""

        async def load(path: str) -> None:
            with suppress(FileDoesNotExist, InvalidPath):
                await self._metadata.load_missing(path, Wanted(), even_if_absent=False)

        leading = {paths.join(self._path, paths.relative(each, self._path).partition("/")[0]) for each in below}
        await for_each([each for each in sorted(leading) if not self._master.inode_at(each)], load, LOADED_AT_ONCE)

    async def _permits_more(self, folder: Inode, default_acl: Acl | None, other: Acl | None) -> bool:
        """Return whether one default ACL gives some user more than another on the new objects and subfolders."""
        with self._master.view() as context:
            mount = context.mounts.mount_of(self._path)
        if (bucket := await self._metadata.keys.bucket(mount.mount_id)) is None:
            return False

        def acl_under(inherited: Acl | None, is_directory: bool) -> Acl:
            parent = replace(folder, default_acl=inherited)
            with self._master.view() as context:
                return load_metadata.acls_of(context, parent, bucket.implied, mount, is_directory=is_directory)[0]

        return any(permits_more(acl_under(default_acl, kind), acl_under(other, kind)) for kind in (False, True))

    def _recorded(self) -> bytes | None:
        folder = self._master.inode_at(self._path)
        return folder.xattr.get(LOADED_IN_DOUBT) if folder is not None and folder.xattr else None

    async def _record(self, value: bytes | None) -> None:
        strategy = XAttrStrategy.DELETE_KEYS if value is None else XAttrStrategy.UNION_REPLACE

        def emit(context: OpContext) -> None:
            if (folder := inode_at(context.tx, self._path)) is not None:
                xattr = {LOADED_IN_DOUBT: value or b""}
                context.emit(UpdateInodeEntry(id=folder.id, xattr=xattr, xattr_update_strategy=strategy))

        await self._master.write(None, emit)
