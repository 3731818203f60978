"""What a publication reads and changes in the namespace; `publication_state.py` decides when."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import FileDoesNotExist, InvalidPath, PublishedElsewhere
from pyalluxio.journal.entries import (
    PERSISTED,
    TO_BE_PERSISTED,
    AccessControlList,
    PublicationClosedEntry,
    PublicationEntry,
    UpdateInodeEntry,
    XAttrStrategy,
)
from pyalluxio.master.ops import (
    checks,
    live_writers,
    load_metadata,
    older_version,
    sync_metadata,
    target_write,
    write_through,
)
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.delete import remove_inode
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions
from pyalluxio.master.ops.publication_state import Holder, Kind, Publication, State
from pyalluxio.master.ops.target_write import TargetWrite
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state import features, intents
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.master.state.tx import INODES, PUBLICATIONS
from pyalluxio.wire import appends


def is_journaled(context: ReadContext) -> bool:
    """Return whether publications outlive their leader. At level 0 they are only in its memory."""
    return features.is_on(context.tx, features.Feature.EXTENSIONS)


def save(context: OpContext, entry: PublicationEntry) -> None:
    """Journal an open publication."""
    if is_journaled(context) and context.tx.get(PUBLICATIONS, (entry.file_id, entry.number)) != entry:
        context.emit(entry)


def close(context: OpContext, key: tuple[int, int]) -> None:
    """Remove a publication from the journal, if it is there."""
    if context.tx.get(PUBLICATIONS, key) is not None:
        context.emit(PublicationClosedEntry(*key))


def spare(context: OpContext, publications: Iterable[Publication], is_spared: bool) -> None:
    """Journal `Publication.spare` for those whose outcome is unknown."""
    for each in publications:
        if each.state is State.UNKNOWN and not paths.is_temporary(each.entry.path):
            each.spare(is_spared)
            if context.tx.get(PUBLICATIONS, each.key) is not None:
                save(context, each.entry)


def file_of(context: ReadContext, entry: PublicationEntry, write: TargetWrite) -> Inode:
    """Return the file of a publication. Raises FileDoesNotExist: it is no longer at its path, or needs none."""
    if entry.kind != Kind.PERSISTED:
        return write_through.file_at(context, write.path, entry.file_id)
    inode = inode_at(context.tx, entry.path)
    if inode is None or inode.id != write.file_id or not inode.completed or inode.persistence_state != TO_BE_PERSISTED:
        raise FileDoesNotExist(f'File {entry.file_id} no longer waits to be persisted at "{entry.path}".')
    return inode


def check_first(context: ReadContext, entry: PublicationEntry, inode: Inode, *, has_rival: bool) -> None:
    """Let only one worker write a file through, so that its client may try another one if the first does not answer.

    has_rival  the file has another open publication
    """
    is_repeated = context.tx.get(PUBLICATIONS, (entry.file_id, entry.number)) is not None
    was_granted = has_rival or intents.TARGET in (inode.xattr or ()) or inode.persistence_state != PERSISTED
    if was_granted and not is_repeated and entry.kind != Kind.PERSISTED and is_journaled(context):
        raise PublishedElsewhere(
            f'"{entry.path}" {PublishedElsewhere.MARKS[0]}. If that one has failed, write the file again.'
        )


def grant(
    context: OpContext, entry: PublicationEntry, write: TargetWrite, seen_hash: str | None, *, is_bucket: bool
) -> PublicationEntry:
    """Check and journal a publication; return it with its condition.

    seen_hash  of an object that the file may replace, "" for none; None: the namespace knows best

    Raises:    like `file_of` and `target_write.begin`; AccessDenied: the under storage is under maintenance.
    """
    inode = file_of(context, entry, write)
    live_writers.check_file(context, inode.id, entry.path)
    if entry.kind == Kind.PERSISTED:
        checks.check_ufs_mode(context, entry.path, "Persisting a file")
        entry = replace(entry, replaced_hash=older_version.hash_in(older_version.fingerprint_of(inode)))
    elif entry.kind == Kind.HIDDEN:
        entry = target_write.begin(context, write, entry)
    if seen_hash is not None and (entry.may_overwrite or entry.kind == Kind.IN_PLACE):
        entry = replace(entry, replaced_hash=seen_hash)
    is_temporary = paths.is_temporary(entry.path)
    # The older version is gone once a bucket has this one. And other programs may build on a conditional write at once,
    # as on a commit to a table.
    is_conditional = entry.kind != Kind.PERSISTED and not entry.may_overwrite
    entry = replace(
        entry,
        is_final=is_bucket and not is_temporary and (is_conditional or bool(entry.replaced_hash)),
        acl=acls.to_entry(inode.acl),
        xattr=intents.visible(inode.xattr),
        keeps_acl=(old := inode_at(context.tx, entry.path)) is not None and old.acl == inode.acl,
        is_unconditional=entry.is_unconditional or (bool(entry.upload_id) and entry.may_overwrite),
    )
    if is_bucket or not is_temporary:  # in a folder no request is late, and a temporary object goes with its file
        save(context, entry)
    return entry


def holder_of(context: ReadContext, entry: PublicationEntry, fingerprint: str) -> Holder:
    """Return what the namespace has at the path of a publication; `fingerprint` is that of the object there."""
    inode = inode_at(context.tx, entry.path)
    if inode is None or inode.is_directory:
        has_writer = entry.kind == Kind.HIDDEN and context.tx.get(INODES, entry.file_id) is not None
        has_directory = inode_at(context.tx, paths.parent(entry.path)) is not None
        # A new object goes with its directory, but only if it is certain whose it is.
        goes_with_directory = not has_directory and not entry.replaced_hash and (entry.is_stored or has_writer)
        stays = (entry.is_final or has_writer) and not goes_with_directory
        return Holder.OUTDATED if stays else Holder.NOBODY
    is_persisted = inode.persistence_state == PERSISTED
    if is_persisted and inode.completed:
        return Holder.OWNER if older_version.is_same(inode.ufs_fingerprint, fingerprint) else Holder.OUTDATED
    if inode.id in (entry.file_id, entry.replaced_id):
        return Holder.OUTDATED if inode.id != entry.file_id else Holder.WAITING if inode.completed else Holder.WRITING
    if is_persisted or not inode.completed:
        return Holder.OTHER_WRITER
    if older_version.is_at(inode, fingerprint):
        return Holder.OWNER
    is_needed = entry.kind != Kind.WATCH and (entry.is_final or inode.persistence_state == TO_BE_PERSISTED)
    return Holder.SUCCESSOR if is_needed or older_version.is_stored(inode) else Holder.NOBODY


def is_private(context: ReadContext, entry: PublicationEntry) -> bool:
    """Return whether the object of a publication is closed to the caller."""
    acl = object_acl(context, entry)
    return acl is not None and checks.is_closed(context, acl)


def object_acl(context: ReadContext, entry: PublicationEntry) -> acls.Acl | None:
    acl = _acl_of(context, entry)
    return None if acl is None else acls.from_entry(acl)


def _acl_of(context: ReadContext, entry: PublicationEntry) -> AccessControlList | None:
    """Return the permissions of a publication's object; `remove_inode` journals those that changed after the grant."""
    return (context.tx.get(PUBLICATIONS, (entry.file_id, entry.number)) or entry).acl


def adopt(
    context: OpContext, entry: PublicationEntry, found: FoundStatus, folder: FoundStatus | None, block_size_bytes: int
) -> None:
    """Let a path show an object whose writer has not completed its file, unless the path can have no file now.

    folder  the status of the directories that its key implies, if some are missing
    """
    path, options = entry.path, LoadOptions(block_size_bytes, keeps_permissions=True)
    if folder is not None:
        with suppress(InvalidPath, FileDoesNotExist):
            implied = {each.path: folder for each in load_metadata.missing(context, paths.parent(path))}
            load_metadata.load_path(context, paths.parent(path), implied, options)
    old, parent = inode_at(context.tx, path), inode_at(context.tx, paths.parent(path))
    has_place = parent is not None and parent.is_directory and (old is None or not old.is_directory)
    if not has_place or load_metadata.problem_of(paths.name(path), found, options):
        return
    if old is not None:
        remove_inode(context, old, path)
    new = load_metadata.load_path(context, path, {path: found}, options)
    if old is not None:
        sync_metadata.inherit_permissions(context, new, old, found, options)
    is_inherited = entry.keeps_acl and old is not None and old.id in (entry.file_id, entry.replaced_id)
    acl, strategy = None if is_inherited else _acl_of(context, entry), XAttrStrategy.UNION_REPLACE
    xattr = entry.xattr
    if xattr and (origin_id := appends.origin_of(xattr, appends.UNKNOWN_ID)) is not None:
        xattr = xattr | appends.with_origin(new.id, origin_id)
    context.emit(UpdateInodeEntry(id=new.id, acl=acl, xattr=xattr, xattr_update_strategy=strategy))
