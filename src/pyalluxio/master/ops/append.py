"""An append: a hidden file whose content begins with that of another one, which it replaces by compare-and-swap.

It is created, written, completed and renamed like any replacement. It differs in what it takes over in that rename.
Users know an append as a change of the content alone, so the new version gets the attributes that the old one has at
that moment. It also gets its place in the queue of files to persist, so that many appends share one upload.
"""

from __future__ import annotations

from msgspec import Struct

from pyalluxio.errors import FailedPrecondition
from pyalluxio.journal.entries import PERSISTED, TO_BE_PERSISTED, UpdateInodeEntry, UpdateInodeFileEntry, XAttrStrategy
from pyalluxio.master.ops import checks, older_version, pin_quotas
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state import acl as acls
from pyalluxio.master.state import intents
from pyalluxio.master.state.acl import READ
from pyalluxio.master.state.effects import FileGrew
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode as inode_of
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.intents import EXTENDS, PINNER
from pyalluxio.ufs import attributes
from pyalluxio.wire import appends
from pyalluxio.wire.appends import StoredPart

NEVER = -1  # as a wait: the file is only persisted on request


class Extends(Struct, frozen=True):
    """What a hidden file records of its append: the old version, and its writer's wait before it is persisted."""

    file_id: int
    persistence_wait_ms: int

    def as_xattr(self) -> dict[str, bytes]:
        return {EXTENDS: f"{self.file_id} {self.persistence_wait_ms}".encode()}

    @classmethod
    def of(cls, xattr: dict[str, bytes] | None) -> Extends | None:
        return cls(*map(int, xattr[EXTENDS].split())) if xattr and EXTENDS in xattr else None


def check(context: ReadContext, path: str, length_bytes: int) -> None:
    """Check that the caller may append to what a path has. It may have to read the old bytes, and send them again.

    Raises:  AccessDenied.  FailedPrecondition: the file is incomplete.  OutOfSpace: a quota for pins.
    """
    found = lookup(context.tx, path)
    checks.check_parent_permission(context, found, acls.WRITE)
    if found.inode is None or found.inode.is_directory:
        return  # the compare-and-swap fails
    checks.check_permission(context, found, READ)
    # As for an overwrite, its owner may have had it open since before it became read-only.
    checks.check_writer(context, found, is_own=found.inode.owner == context.user)
    if not found.inode.completed:
        raise FailedPrecondition(f'Cannot append to "{path}": it is still being written. Wait until it is closed.')
    pin_quotas.check_growth(context, path, found.inode, length_bytes)


def take_over(context: OpContext, old: Inode | None, new_id: int, path: str) -> None:
    """Finish an append whose version has just been renamed to `path`, in the place of `old`."""
    new = inode_of(context.tx, new_id)
    extends = Extends.of(new.xattr)
    assert extends is not None and new.xattr is not None, "the caller has seen the record"
    xattr = {name: value for name, value in new.xattr.items() if name != EXTENDS}
    context.emit(UpdateInodeEntry(id=new_id, xattr={EXTENDS: b""}, xattr_update_strategy=XAttrStrategy.DELETE_KEYS))
    old_id = new_id
    if old is not None and old.id == extends.file_id:  # or a bucket has decided the condition, and it was reloaded
        _inherit(context, old, new, xattr)
        old_id = old.id
    is_excluded = any(part in path for part in context.settings.persistence_blacklist)
    persists = new.persistence_state == TO_BE_PERSISTED and extends.persistence_wait_ms != NEVER and not is_excluded
    context.effects.append(
        FileGrew(old_id, new_id, new.length_bytes, extends.persistence_wait_ms if persists else None)
    )


def _inherit(context: OpContext, old: Inode, new: Inode, xattr: dict[str, bytes]) -> None:
    own = {name: xattr[name] for name in xattr if name in appends.OF_CONTENT or name.startswith(intents.OWN_PREFIXES)}
    kept = attributes.for_new_content(appends.inherited(intents.visible(old.xattr)), is_append=True)
    xattr = {appends.MARKS: b""} | kept | own  # an empty set changes nothing
    if old.xattr and PINNER in old.xattr:
        xattr[PINNER] = old.xattr[PINNER]
    if new.persistence_state != PERSISTED and (stored := stored_part(old)) is not None:
        xattr |= appends.with_stored_part(new.id, stored)
    context.emit(
        UpdateInodeEntry(
            id=new.id,
            creation_time_ms=old.creation_time_ms,  # a TTL counts from it
            ttl=old.ttl_ms,
            ttl_action=old.ttl_action,
            acl=None if new.acl == old.acl else acls.to_entry(old.acl),
            pinned=old.pinned if old.pinned or new.pinned else None,
            medium_type=old.medium_types,
            xattr=xattr,
            xattr_update_strategy=XAttrStrategy.TRUNCATE,
        )
    )
    if (new.replication_min, new.replication_max) != (old.replication_min, old.replication_max):
        context.emit(
            UpdateInodeFileEntry(id=new.id, replication_min=old.replication_min, replication_max=old.replication_max)
        )
    if old.pinned or new.pinned:
        context.pins.note(context.tx, new.id)


def stored_part(inode: Inode) -> StoredPart | None:
    """Return the object at the path of a file if it is known to have the file's first bytes."""
    content_hash = older_version.hash_in(older_version.stored_fingerprint(inode))
    if inode.persistence_state == PERSISTED:
        return StoredPart(inode.length_bytes, content_hash)
    part = appends.stored_part_of(inode.xattr, inode.id)
    is_current = part is not None and part.content_hash == content_hash and part.length_bytes <= inode.length_bytes
    return part if is_current else None


def extended_object(inode: Inode) -> StoredPart | None:
    """Like `stored_part`, but any object that a grown file is to replace counts, if only with a length of 0."""
    content_hash = older_version.hash_in(older_version.fingerprint_of(inode))
    has_grown = appends.origin_of(inode.xattr, inode.id) is not None
    return stored_part(inode) or (StoredPart(0, content_hash) if has_grown and content_hash else None)


def record_stored_part(context: OpContext, inode: Inode, length_bytes: int, fingerprint: str) -> None:
    """Record that a version was persisted which a waiting file has outgrown meanwhile."""
    older_version.replace(context, inode, fingerprint)
    xattr = appends.with_stored_part(inode.id, StoredPart(length_bytes, older_version.hash_in(fingerprint)))
    context.emit(UpdateInodeEntry(id=inode.id, xattr=xattr, xattr_update_strategy=XAttrStrategy.UNION_REPLACE))
