"""`HoldService`: mounts find the blocks of open files that were deleted. Their sessions name these files."""

from __future__ import annotations

from array import array
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from pyalluxio.errors import AccessDenied, AlluxioError, FileDoesNotExist, InvalidArgument
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.blocks.holds import HeldFile
from pyalluxio.master.leases.held_objects import HeldObjects
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.acl import READ
from pyalluxio.master.state.tx import INODES, WriteTx
from pyalluxio.wire.auth import users
from pyalluxio.wire.gen import hold_pb2 as pb
from pyalluxio.wire.holds import FILES_MAX
from pyalluxio.wire.server.handlers import Call

WAITING_MAX = 1000  # further holders get their objects with a later renewal


class HoldService:
    def __init__(self, master: FileSystemMaster, blocks: BlockMaster, objects: HeldObjects) -> None:
        self._master = master
        self._blocks = blocks
        self._objects = objects
        self._waiting: dict[tuple[str, int], Sequence[int]] = {}  # holders that wait for inodes, with their latest ids

    def replace(self, user: str, holder_id: int, file_ids: Sequence[int]) -> None:
        """Set the files of a session. Those that the user may not read are left out, without an error."""
        if len(file_ids) > FILES_MAX:
            raise InvalidArgument(f"A client cannot hold {len(file_ids)} files; the limit is {FILES_MAX}.")
        with self._master.view(user) as context:
            readable = partial(_readable, context)
            unheld = self._blocks.holds.replace(users.text_of(user), holder_id, file_ids, readable, context.now_ms)
            unknown = [one for one in file_ids if one not in self._blocks.holds and not context.tx.get(INODES, one)]
        if unheld:
            self._blocks.free_unheld(unheld)
        if (holder := (users.text_of(user), holder_id)) in self._waiting:
            self._waiting[holder] = file_ids
        elif len(self._waiting) < WAITING_MAX and (due := self._objects.due(unknown)):
            taking = self._master.syncs.start(self._take_over(due), "hold-objects")
            self._waiting[holder] = file_ids
            taking.add_done_callback(lambda _: self._hold_again(user, holder_id))

    async def _take_over(self, file_ids: set[int]) -> None:
        with suppress(AlluxioError):  # a later renewal tries again
            await self._objects.take_over(file_ids)

    def _hold_again(self, user: str, holder_id: int) -> None:
        with suppress(AlluxioError):  # this master no longer leads
            self.replace(user, holder_id, self._waiting.pop((users.text_of(user), holder_id)))

    def check_deletions(self, batch: WriteTx) -> None:
        """End the holds of users who may no longer read a file that a batch deletes.

        From then on a hold is all that a reader needs, so it would bring a withdrawn right back.
        """
        holds = self._blocks.holds
        for file_id in batch.changed_inodes() if holds else ():
            if file_id in holds and batch.get(INODES, file_id) is None:
                with self._master.view() as committed:
                    for user in holds.users_of(file_id):
                        if _readable(self._master.read_context(committed.tx, users.from_text(user)), file_id) is None:
                            holds.withdraw(user, file_id)

    def get_deleted_file(self, request: pb.GetDeletedFileRequest, call: Call) -> pb.GetDeletedFileResponse:
        file = self._blocks.holds.file_of(users.text_of(call.user), request.fileId)
        with self._master.view(call.user) as context:
            if file is None or context.tx.get(INODES, request.fileId) is not None:
                raise FileDoesNotExist(f"File {request.fileId} is not a deleted file that this user has kept open.")
        response = pb.GetDeletedFileResponse(lengthBytes=file.length_bytes, blockBytes=file.block_size_bytes)
        for index, block_id in enumerate(file.block_ids):
            length = min(file.block_size_bytes, file.length_bytes - index * file.block_size_bytes)
            response.blocks.add(blockId=block_id, length=length, locations=self._blocks.locations(block_id))
        return response


def _readable(context: ReadContext, file_id: int) -> HeldFile | None:
    inode = context.tx.get(INODES, file_id)
    if inode is None or inode.is_directory or not inode.completed:
        return None
    try:
        checks.check_file(context, file_id, READ)
    except AccessDenied:
        return None
    return HeldFile(inode.length_bytes, inode.block_size_bytes, array("q", inode.block_ids))
