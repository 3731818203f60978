"""Finds inodes whose TTL has expired, and expires them."""

from __future__ import annotations

from collections.abc import Container

from msgspec import Struct

from pyalluxio.journal.entries import TtlAction, UpdateInodeEntry
from pyalluxio.master.ops import free, older_version, ttl_rights
from pyalluxio.master.ops.context import Chunks, OpContext, ReadContext
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.ops.free import FreeRequest, FreeResult
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state import ttl
from pyalluxio.master.state.inode import NO_TTL, Inode
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.inode_tree import path_of
from pyalluxio.master.state.tx import INODES


class Due(Struct, frozen=True):
    """An inode whose TTL has expired. `free_expired` does FREE; other actions delete it by `delete_request`."""

    inode_id: int
    path: str
    action: TtlAction
    is_directory: bool
    user: str | None = None  # whose rights delete it; None: the master's

    def delete_request(self) -> DeleteRequest:
        """Return how it is deleted; DELETE_ALLUXIO leaves the under storage alone."""
        return DeleteRequest(
            self.path,
            recursive=self.is_directory,
            alluxio_only=self.action is TtlAction.DELETE_ALLUXIO,
            is_expiry=self.user is not None,
        )


def due(
    context: ReadContext, count_max: int, skipped: Container[int] = frozenset(), start: tuple[int, int] | None = None
) -> tuple[list[Due], tuple[int, int] | None]:
    """Return inodes that are due, longest overdue first, without the `skipped` ids; and where the next call starts.

    At most `count_max` are checked, including skipped ones. An inode below another that is due may be deleted before
    its turn; that is not a failure.
    """
    found: list[Due] = []
    budget = StepBudget(count_max)
    for key in ttl.due(context.tx, context.now_ms, start):
        if budget.is_spent:
            return found, key
        _, inode_id = key
        item = None if inode_id in skipped else _due(context, inode_of(context.tx, inode_id))
        if item is not None:
            found.append(item)
        budget.charge("" if item is None else item.path)
    return found, None


def due_by_id(context: ReadContext, inode_id: int) -> Due | None:
    """Return an inode if it is due; None if it is not, or was deleted."""
    inode = context.tx.get(INODES, inode_id)
    if inode is None or not ttl.is_over(inode, context.now_ms):
        return None
    return _due(context, inode)


def _due(context: ReadContext, inode: Inode) -> Due | None:
    if inode.ttl_action is TtlAction.DELETE_ALLUXIO and older_version.is_guarded(context, inode):
        return None  # until it is stored: its older version would be loaded without its permissions
    user = ttl_rights.expiring_user(context, inode)
    return Due(inode.id, path_of(context.tx, inode), inode.ttl_action, inode.is_directory, user)


def is_due(context: ReadContext, item: Due) -> bool:
    """Return whether an inode is still due, and still at its path: both may have changed meanwhile."""
    return due_by_id(context, item.inode_id) == item


def free_expired(context: OpContext, inode_id: int) -> Chunks[FreeResult]:
    """Free an inode whose TTL has expired, with everything below it, by force; then remove its pin and its TTL.

    A deleted inode, or one that is no longer due, is not changed. If the result has an `error`, the TTL stays, so that
    the shell tries again.
    """
    inode = context.tx.get(INODES, inode_id)
    if inode is None or not ttl.is_over(inode, context.now_ms) or inode.ttl_action is not TtlAction.FREE:
        return FreeResult()
    request = FreeRequest(path_of(context.tx, inode), recursive=True, forced=True)
    chunks = free.run(context, request)
    try:
        next(chunks)
        while True:
            context = yield
            chunks.send(context)
    except StopIteration as stop:
        result: FreeResult = stop.value
    if result.error is None and context.tx.get(INODES, inode_id) is not None:
        context.emit(UpdateInodeEntry(id=inode_id, ttl=NO_TTL, ttl_action=TtlAction.DELETE, pinned=False))
    return result
