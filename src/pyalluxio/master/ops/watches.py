"""The journal entries of watches, which follow closed publications; `publication_state.py` says what they are for."""

from __future__ import annotations

from msgspec.structs import replace

from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import PERSISTED, PublicationEntry
from pyalluxio.master.ops import older_version, publish
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.load_metadata import FoundStatus
from pyalluxio.master.ops.publication_state import Holder, Kind, Publication
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.tx import INODES, PUBLICATIONS

_NO_FILE = ROOT_INODE_ID


def key_of(entry: PublicationEntry) -> tuple[int, int]:
    """Return the key of the watch that follows an attempt, or of this watch."""
    return _NO_FILE, entry.number


def begin(context: OpContext, entry: PublicationEntry, *, is_final: bool, written_id: int | None = None) -> None:
    """Replace an attempt by its watch, or renew a watch.

    The permissions of its file may change unseen. So an object that has to be adopted is open only to its writer.

    written_id  the file that has got its bytes; it keeps its own permissions if they are stored again
    """
    if entry.kind != Kind.WATCH:
        publish.close(context, (entry.file_id, entry.number))
        acl, inode = publish.object_acl(context, entry), inode_at(context.tx, entry.path)
        is_there = inode is not None and inode.id == written_id and inode.persistence_state == PERSISTED
        entry = replace(
            entry,
            file_id=_NO_FILE,
            kind=Kind.WATCH.value,
            replaced_hash="",
            replaced_id=written_id if is_there and written_id is not None else -1,
            may_overwrite=False,
            is_stored=False,
            acl=None if acl is None else acls.to_entry(acls.plain(acl.owner, acl.group, acl.mode & 0o700)),
            keeps_acl=is_there,
        )
    context.emit(replace(entry, is_final=is_final))


def begin_at(context: OpContext, path: str, number: int, length_bytes: int, digest: str) -> PublicationEntry | None:
    """Watch the key of a write that has had no publication; return None if it is watched already."""
    if context.tx.get(PUBLICATIONS, (_NO_FILE, number)) is not None:
        return None
    mount_id = context.mounts.mount_of(path).mount_id
    entry = PublicationEntry(
        _NO_FILE, number, Kind.WATCH.value, mount_id, path, length_bytes, "", digest, is_final=True
    )
    context.emit(entry)
    return entry


def is_unclaimed(context: ReadContext, entry: PublicationEntry, found: FoundStatus | None) -> bool:
    """Return whether the object at a key may have the bytes of a publication, and no file knows it."""
    if found is None or found.length_bytes != entry.length:
        return False
    return publish.holder_of(context, entry, found.fingerprint) is not Holder.OWNER


def has_lost_its_file(context: ReadContext, entry: PublicationEntry) -> bool:
    """Return whether no file waits for the outcome of an attempt: its own is deleted, or complete at another path."""
    inode, at_path = context.tx.get(INODES, entry.file_id), inode_at(context.tx, entry.path)
    return inode is None or (inode.completed and (at_path is None or at_path.id != inode.id))


def has_stored_file(context: ReadContext, publication: Publication, *, is_whole: bool = False) -> bool:
    """Return whether the file at a publication's path has a version in the storage.

    is_whole  one that is still being written through does not count
    """
    inode = inode_at(context.tx, publication.entry.path)
    return inode is not None and older_version.is_stored(inode) and (inode.completed or not is_whole)
