"""What becomes of an unfinished file whose writer falls silent, or loses a lock.

Rule 1: the file of a silent session gets a temporary name, unless it has one because it is to replace another file.
        Listings hide it. If its writer returns and the name is still free, it gets that back. If the
        under storage has the whole file under that name already, the leader completes it instead.
Rule 2: a file that is written under a lock is bound to an epoch of its session. Once that has ended, the file is
        neither published in the under storage, nor completed, nor renamed.
Rule 3: the TTL of a temporary file is its writer's deadline, after which it is deleted (`given_up_files`).

    a Python client      renews while the file is open: `SILENT_MS` from then on. At feature level 0 it calls `renew`
    a Python worker      renews as well while it receives a block of the file: the client's event loop may be busy
    a new leader         gives at least `TAKEOVER_MS`: without a leader, writers could not renew

Official clients write at the path itself. Their unfinished files are listed, and stay until a user deletes them.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import FailedPrecondition, FileDoesNotExist
from pyalluxio.journal.entries import RenameEntry, TtlAction, UpdateInodeEntry, WriterEntry
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state import ttl
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at, lookup, path_of
from pyalluxio.master.state.intents import PUBLISHED
from pyalluxio.master.state.sessions import epoch_of
from pyalluxio.master.state.tx import EDGES, INODES, PUBLICATIONS, WRITERS

SILENT_MS = 10 * 60_000
TAKEOVER_MS = 2 * 60_000


class Session(NamedTuple):
    """The session of a call. `epoch` is its fence, or 0."""

    id: int
    user: str
    client: str
    epoch: int = 0


def record(context: OpContext, inode: Inode, session: Session | None) -> None:
    """Journal the writer of a new file. One that is complete at once needs none, unless its rename is fenced."""
    if session is not None and (not inode.completed or (session.epoch and paths.is_temporary(inode.name))):
        context.emit(WriterEntry(inode.id, *session))


# --- fences ----------------------------------------------------------------------------------------------------------


def check_fence(context: ReadContext, session: Session | None, path: str) -> None:
    """Refuse a change whose caller relies on a lock that it has lost. Raises FailedPrecondition."""
    if session is not None and session.epoch and session.epoch != epoch_of(context.tx, session.id):
        raise FailedPrecondition(
            f'"{paths.without_mark(path)}" is not changed: {session.client} has lost its lock, since it was silent for '
            "longer than alluxio.master.session.timeout. Lock the file again, and repeat the work."
        )


def check_file(context: ReadContext, file_id: int, path: str) -> None:
    """Refuse an unfinished file whose writer has lost its lock. Raises FailedPrecondition."""
    if (writer := context.tx.get(WRITERS, file_id)) is not None and writer.epoch:
        check_fence(context, Session(writer.session_id, writer.user, writer.client, writer.epoch), path)


def fence_versions(context: OpContext, path: str, session_id: int, epoch: int) -> None:
    """Bind a session's unfinished versions of a file to an epoch. They may have been begun before the lock."""
    parent = None if path == paths.ROOT else inode_at(context.tx, paths.parent(path))
    if parent is None:
        return
    first, last = (paths.name(paths.beside(path, number)) for number in (0, -1))
    hidden = [file_id for _, file_id in context.tx.scan(EDGES, (parent.id, first), (parent.id, f"{last}~"))]
    for file_id in filter(None, (context.tx.get(EDGES, (parent.id, paths.name(path))), *hidden)):
        writer = context.tx.get(WRITERS, file_id)
        if writer is not None and writer.session_id == session_id and not writer.epoch:
            context.emit(replace(writer, epoch=epoch))


# --- silent sessions -------------------------------------------------------------------------------------------------


def is_silent(context: ReadContext, file_id: int) -> bool:
    """Return whether a file is only kept in case its writer returns."""
    return (writer := context.tx.get(WRITERS, file_id)) is not None and writer.is_silent


def paths_of(context: ReadContext, writer: WriterEntry) -> tuple[str, ...]:
    """Return the path of a file, and the one that `resume` gives it; none if it is gone."""
    if (inode := context.tx.get(INODES, writer.file_id)) is None:
        return ()
    path = path_of(context.tx, inode)
    return path, paths.join(paths.parent(path), writer.own_name or inode.name)


def current_path(context: ReadContext, file_id: int, path: str) -> str:
    """Return the temporary path of a file if `hide` has taken it from `path`; else `path`."""
    writer = context.tx.get(WRITERS, file_id) if file_id > 0 else None
    both = () if writer is None else paths_of(context, writer)
    return both[0] if path in both else path


def hide(context: OpContext, file_id: int) -> bool:
    """Free the name of a silent writer's file.

    Returns False if the under storage may have its object under that name. Such a file is completed or given up.
    """
    writer, inode = context.tx.get(WRITERS, file_id), context.tx.get(INODES, file_id)
    if writer is None or inode is None or writer.is_silent:
        return True
    if paths.is_temporary(inode.name):
        if _has_writer(inode):
            _set_rest(context, inode, SILENT_MS)
    elif PUBLISHED in (inode.xattr or ()) or any(context.tx.scan(PUBLICATIONS, (file_id, 0), (file_id + 1, 0))):
        return False
    else:
        writer = replace(writer, own_name=inode.name, own_ttl_ms=inode.ttl_ms, own_ttl_action=int(inode.ttl_action))
        _rename(context, inode, paths.name(paths.beside(f"/{inode.name}", context.random_id())))
        context.emit(UpdateInodeEntry(id=file_id, ttl_action=TtlAction.DELETE))
        _set_rest(context, inode, SILENT_MS)
    context.emit(replace(writer, is_silent=True))
    return True


def resume(context: OpContext, file_id: int) -> None:
    """Undo `hide`. Raises FailedPrecondition: its lock is lost; FileDoesNotExist: its name is taken."""
    writer, inode = context.tx.get(WRITERS, file_id), context.tx.get(INODES, file_id)
    if writer is None or inode is None or not writer.is_silent:
        return
    _, path = paths_of(context, writer)
    check_file(context, file_id, path)
    if writer.own_name:
        if context.tx.get(EDGES, (inode.parent_id, writer.own_name)) is not None:
            raise FileDoesNotExist(
                f'"{path}" is another file now: its writer was silent for longer than alluxio.master.session.timeout, '
                "and another client has taken the name."
            )
        context.emit(UpdateInodeEntry(id=file_id, ttl=writer.own_ttl_ms, ttl_action=TtlAction(writer.own_ttl_action)))
    elif _has_writer(inode):
        _set_rest(context, inode, SILENT_MS)
    context.emit(replace(writer, is_silent=False, own_name=""))
    if writer.own_name:
        _rename(context, inode, writer.own_name)


def _rename(context: OpContext, inode: Inode, name: str) -> None:
    path = path_of(context.tx, inode)
    new_path = paths.join(paths.parent(path), name)
    context.emit(
        RenameEntry(
            id=inode.id,
            op_time_ms=context.now_ms,
            new_parent_id=inode.parent_id,
            new_name=name,
            path=path,
            new_path=new_path,
        )
    )


# --- deadlines of temporary files ------------------------------------------------------------------------------------


def renew(context: OpContext, path: str, file_id: int) -> None:
    """Renew the deadline of a temporary file's writer; a complete file may still wait for its rename.

    Raises:  FileDoesNotExist: the file does not exist; InvalidPath; AccessDenied: the caller may not write it.
    """
    found = lookup(context.tx, path)
    inode = found.inode
    checks.check_writer(context, found, is_own=inode is not None and inode.acl.owner == context.user)
    if inode is None or inode.id != file_id or not paths.is_temporary(path):
        raise FileDoesNotExist(f'Path "{path}" is not a temporary file with a live writer.')
    _set_rest(context, inode, SILENT_MS)


def received(context: OpContext, file_ids: Iterable[int]) -> None:
    """Record that these files are still being written; most are not temporary, and have no deadline."""
    for file_id in file_ids:
        inode = context.tx.get(INODES, file_id)
        if inode is not None and needs_renewal(context, inode):
            _set_rest(context, inode, SILENT_MS)


def needs_renewal(context: ReadContext, inode: Inode) -> bool:
    """Return whether the deadline of a temporary file is so near that it is worth a journal entry to extend it."""
    return _has_writer(inode) and _rest_ms(context, inode) < SILENT_MS // 2


def due_after_takeover(
    context: ReadContext, count_max: int, start: tuple[int, int] | None = None
) -> tuple[list[int], tuple[int, int] | None]:
    """Return files whose writers may live and cannot renew in time with a new leader; and where the next call starts.

    At most `count_max` inodes are checked.
    """
    found: list[int] = []
    for looked_at, key in enumerate(ttl.due(context.tx, context.now_ms + TAKEOVER_MS, start)):
        if looked_at >= count_max:
            return found, key
        inode = context.tx.get(INODES, key[1])
        if inode is not None and _has_writer(inode):
            found.append(inode.id)
    return found, None


def took_over(context: OpContext, file_ids: Iterable[int]) -> None:
    """Extend the deadline of these files, so that their writers can find the new leader."""
    for file_id in file_ids:
        inode = context.tx.get(INODES, file_id)
        if inode is not None and _has_writer(inode) and _rest_ms(context, inode) < TAKEOVER_MS:
            _set_rest(context, inode, TAKEOVER_MS)


def _has_writer(inode: Inode) -> bool:
    """Return whether a file is temporary, and its writer has not abandoned it."""
    return not inode.is_directory and inode.ttl_ms > 0 and paths.is_temporary(f"/{inode.name}")


def _rest_ms(context: ReadContext, inode: Inode) -> int:
    return inode.creation_time_ms + inode.ttl_ms - context.now_ms


def _set_rest(context: OpContext, inode: Inode, rest_ms: int) -> None:
    context.emit(UpdateInodeEntry(id=inode.id, ttl=max(0, context.now_ms - inode.creation_time_ms) + rest_ms))
