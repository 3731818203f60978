"""Keeps the tables for background jobs consistent with the inodes: TTL, pins, files to persist or publish, limits."""

from __future__ import annotations

from pyalluxio.journal.entries import TO_BE_PERSISTED as STATE_TO_BE_PERSISTED
from pyalluxio.master.state import intents
from pyalluxio.master.state.effects import Effect, PinChanged
from pyalluxio.master.state.inode import NO_REPLICATION_MAX, Inode
from pyalluxio.master.state.ttl import due_time_ms
from pyalluxio.master.state.tx import PINNED, PUBLISHING, REPLICATION_LIMITED, TO_BE_PERSISTED, TTL, WRITERS, Tx


def keeps_blocks(inode: Inode) -> bool:
    """Return whether workers must not evict blocks of an inode: a pinned file, or one that waits to be persisted."""
    return not inode.is_directory and (inode.pinned or inode.persistence_state == STATE_TO_BE_PERSISTED)


def couple_pin(tx: Tx, inode: Inode, pinned: bool) -> None:
    """Set the pin of a file that is being changed, and adjust its replication.

    Pinned: at least one copy, and a maximum of 0 becomes none. Unpinned: no minimum, and no pinned media.
    """
    if pinned:
        inode.pinned = True
        if inode.replication_min == 0:
            inode.replication_min = 1
        if inode.replication_max == 0:
            inode.replication_max = NO_REPLICATION_MAX
        tx.put(PINNED, inode.id, True)
    else:
        inode.pinned = False
        inode.replication_min = 0
        inode.medium_types = ()
        tx.delete(PINNED, inode.id)
    if inode.replication_max != NO_REPLICATION_MAX:
        tx.put(REPLICATION_LIMITED, inode.id, True)


def add(tx: Tx, inode: Inode, effects: list[Effect]) -> None:
    """Add a new inode; `couple_pin` adds pins."""
    due = due_time_ms(inode)
    if due is not None:
        tx.put(TTL, (due, inode.id), True)
    if inode.persistence_state == STATE_TO_BE_PERSISTED and not inode.is_directory:
        tx.put(TO_BE_PERSISTED, inode.id, True)
    if inode.temp_ufs_path:
        tx.put(PUBLISHING, inode.id, True)
    if keeps_blocks(inode):
        effects.append(PinChanged(inode.id, True))


def update(tx: Tx, before: Inode, after: Inode, effects: list[Effect]) -> None:
    """Update the tables after a change of an inode."""
    old_due, new_due = due_time_ms(before), due_time_ms(after)
    if old_due != new_due:
        if old_due is not None:
            tx.delete(TTL, (old_due, before.id))
        if new_due is not None:
            tx.put(TTL, (new_due, after.id), True)
    if before.persistence_state != after.persistence_state and not after.is_directory:
        if after.persistence_state == STATE_TO_BE_PERSISTED:
            tx.put(TO_BE_PERSISTED, after.id, True)
        else:
            tx.delete(TO_BE_PERSISTED, after.id)
    is_pinned = keeps_blocks(after)
    if is_pinned != keeps_blocks(before):
        effects.append(PinChanged(after.id, is_pinned))


def set_temp_ufs_path(tx: Tx, inode: Inode, temp_ufs_path: str) -> None:
    """Set the temporary path of a file that is being persisted; "" once it has none."""
    if temp_ufs_path and not inode.temp_ufs_path:
        tx.put(PUBLISHING, inode.id, True)
    elif inode.temp_ufs_path and not temp_ufs_path:
        tx.delete(PUBLISHING, inode.id)
    inode.temp_ufs_path = temp_ufs_path


def remove(tx: Tx, inode: Inode, effects: list[Effect]) -> None:
    """Remove a deleted inode."""
    due = due_time_ms(inode)
    if due is not None:
        tx.delete(TTL, (due, inode.id))
    intents.remove(tx, inode)
    if inode.is_directory:
        return
    if inode.pinned:
        tx.delete(PINNED, inode.id)
    if inode.persistence_state == STATE_TO_BE_PERSISTED:
        tx.delete(TO_BE_PERSISTED, inode.id)
    if inode.temp_ufs_path:
        tx.delete(PUBLISHING, inode.id)
    tx.delete(REPLICATION_LIMITED, inode.id)
    tx.delete(WRITERS, inode.id)
    if keeps_blocks(inode):
        effects.append(PinChanged(inode.id, False))
