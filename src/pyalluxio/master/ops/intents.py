"""Intents: operations are recorded before they begin, so that the next leader can complete them if this one dies.

`begin` writes the whole request to the journal, `end` removes it in the batch with the operation's own last entry. An
intent that a leader finds at the start of its term was begun and never ended: the leader carries out the operation
again, for the same user and with the same operation id. `state.intents` says where they are stored.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.errors import Internal, InvalidArgument
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.journal.entries import (
    AclEntry,
    AclEntryType,
    Entry,
    InodeDirectoryEntry,
    InodeFileEntry,
    OperationId,
    SetAclAction,
    TtlAction,
    UpdateInodeEntry,
    XAttrStrategy,
)
from pyalluxio.master.ops.changes import ChangeRequest
from pyalluxio.master.ops.create_directory import CreateDirectoryRequest
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.ops.create_path import XAttrPropagation
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.ops.live_writers import Session
from pyalluxio.master.ops.older_version import REWRITES
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.ops.set_acl import SetAclRequest
from pyalluxio.master.ops.set_attribute import SetAttributeRequest
from pyalluxio.master.ops.ufs_steps import ListAll, ProbeMount, ReadFingerprint, SetAttributes, UfsStep, is_bucket_step
from pyalluxio.master.ops.write_type import WriteType
from pyalluxio.master.state import features, intents
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.tx import INODES, INTENTS, ReadTx
from pyalluxio.path import is_temporary
from pyalluxio.wire.auth.users import NO_TERMS, Terms, terms_of, with_terms

_KINDS: dict[str, type[Any]] = {
    "createFile": CreateFileRequest,
    "createDirectory": CreateDirectoryRequest,
    "delete": DeleteRequest,
    "rename": RenameRequest,
    "setAttribute": SetAttributeRequest,
    "setAcl": SetAclRequest,
}
_OF_MOUNT_POINTS = (
    intents.HIDDEN_KEYS,
    intents.QUOTA_PREFIX,
    intents.STALE_TREES,
    intents.LENT_TREES,
    intents.REMOVED_TREES,
    intents.BYPASSED_TREES,
    intents.CACHE_SETTINGS,
)
_OF_FILES = {
    intents.STORED_AT,
    intents.OLDER_VERSION,
    REWRITES,
    intents.PUBLISHED,
    intents.TARGET,
    intents.PINNER,
    intents.ACTING_USER,
    intents.VERSION_OF,
    intents.EXTENDS,
    intents.LOADED_IN_DOUBT,
    intents.LOADED_NAMES,
}
_WITHOUT_PERMISSION_OPTIONS = {"permissions_of": "", "unmasked_mode": None, "sticky": None, "is_expiry": False}
_NAMES = {kind: name for name, kind in _KINDS.items()}


class Intent(Struct, frozen=True):
    """An operation that was begun.

    user   the caller, with the terms of the credential; None for the master itself
    paths  the paths that were locked for it; the same ones must be locked when it is carried out again
    """

    user: str | None
    request: ChangeRequest
    paths: tuple[str, ...]


def without_fence(request: ChangeRequest) -> ChangeRequest:
    """Return a request for its intent: once begun, a change must not stay half done because a lock is lost."""
    return replace(request, session=None) if isinstance(request, RenameRequest | DeleteRequest) else request


def resumed(request: ChangeRequest) -> ChangeRequest:
    """Return the request of an intent for a further attempt."""
    return replace(request, is_resumed=True) if isinstance(request, RenameRequest) else request


def changes_storage(step: UfsStep) -> bool:
    """Return whether a step changes the storage."""
    return not isinstance(step, (ReadFingerprint, ListAll, ProbeMount))


def is_only_for_namespace(step: UfsStep) -> bool:
    """Return whether a step sets an owner or mode in a bucket, which has none. So it cannot be left half done."""
    return isinstance(step, SetAttributes) and is_bucket_step(step)


# --- the journal ---------------------------------------------------------------------------------------------------


def begin(tx: ReadTx, emit: Callable[[Entry], None], intent: Intent, number: int) -> int:
    """Record an intent at the deepest existing inode of its path; return that inode's id."""
    inode = lookup(tx, intent.request.path).deepest
    if isinstance(intent.request, SetAttributeRequest | SetAclRequest):
        # The path stays locked from the check on, and older masters do not know the condition.
        intent = replace(intent, request=replace(intent.request, if_origin_id=None))
    if not features.is_on(tx, features.Feature.EXTENSIONS):
        unset = {name: value for name, value in _WITHOUT_PERMISSION_OPTIONS.items() if hasattr(intent.request, name)}
        intent = replace(intent, request=replace(intent.request, **unset))
    emit(intents.entry_of_begin(inode, number, encode(intent)))
    return inode.id


def is_begun(tx: ReadTx, inode_id: int, number: int) -> bool:
    """Return whether an intent is recorded and not ended."""
    return tx.get(INTENTS, (inode_id, number)) is not None


def end(tx: ReadTx, emit: Callable[[Entry], None], inode_id: int, number: int) -> None:
    """Remove an intent, unless it was deleted with its inode, or ended before."""
    inode = tx.get(INODES, inode_id)
    if inode is not None and intents.key_of(number) in (inode.xattr or ()):
        emit(intents.entry_of_end(inode, number))


def unfinished(tx: ReadTx) -> list[tuple[int, int, bytes]]:
    """Return (inode id, number, recorded intent) of all intents that were not ended."""
    found = []
    for (inode_id, number), _ in tx.scan(INTENTS):
        inode = tx.get(INODES, inode_id)
        value = (inode.xattr or {}).get(intents.key_of(number)) if inode is not None else None
        if value is not None:
            found.append((inode_id, number, value))
    return found


def guarded(tx: ReadTx, entry: Entry) -> Entry:
    """Return an operation's entry without changes to intents, so that it can be journaled."""
    if not isinstance(entry, (UpdateInodeEntry, InodeFileEntry, InodeDirectoryEntry)) or not entry.xattr:
        return entry
    if isinstance(entry, UpdateInodeEntry) and entry.xattr.keys() & _OF_FILES:
        return entry  # the master's own: `check_names` refuses such a request
    if isinstance(entry, UpdateInodeEntry) and all(key.startswith(_OF_MOUNT_POINTS) for key in entry.xattr):
        return entry  # likewise
    if isinstance(entry, UpdateInodeEntry) and intents.BUCKET_UPLOAD in entry.xattr:
        return entry  # likewise
    if isinstance(entry, InodeFileEntry) and intents.EXTENDS in entry.xattr and is_temporary(entry.name):
        return entry  # likewise; no such name is loaded from a storage
    if isinstance(entry, InodeDirectoryEntry) and entry.id == ROOT_INODE_ID:
        return entry  # only `bootstrap` creates the root
    xattr = intents.visible(entry.xattr)
    if isinstance(entry, UpdateInodeEntry) and entry.xattr_update_strategy in (None, XAttrStrategy.TRUNCATE):
        inode = tx.get(INODES, entry.id)
        if inode is not None and inode.xattr and intents.has_own(inode.xattr):
            kept = {key: value for key, value in inode.xattr.items() if key.startswith(intents.OWN_PREFIXES)}
            xattr = {**(xattr or {}), **kept}
    return entry if xattr is entry.xattr else replace(entry, xattr=xattr)


def check_names(xattr: dict[str, bytes]) -> None:
    """Refuse the names of the master's own attributes in a request.

    Raises:  InvalidArgument.
    """
    for key in xattr:
        if key.startswith(intents.OWN_PREFIXES):
            prefix = next(filter(key.startswith, intents.OWN_PREFIXES))
            raise InvalidArgument(
                f'The extended attribute "{key}" is reserved for the master; choose a name without "{prefix}".'
            )


# --- as bytes ------------------------------------------------------------------------------------------------------


def encode(intent: Intent) -> bytes:
    """Return an intent as JSON; default values are left out."""
    given = intent.request
    names = given.__struct_fields__
    required = names[: len(names) - len(given.__struct_defaults__)]
    bare = type(given)(*[getattr(given, name) for name in required])
    request = {
        name: _ENCODERS.get(name, _same)(value)
        for name in names
        if (value := getattr(given, name)) != getattr(bare, name) or name in required
    }
    parts: dict[str, Any] = {
        "operation": _NAMES[type(intent.request)],
        "user": intent.user,
        "paths": intent.paths,
        "request": request,
    }
    if (terms := terms_of(intent.user)) != NO_TERMS:
        parts["terms"] = terms
    return json.dumps(parts, separators=(",", ":"), ensure_ascii=False).encode()


def decode(data: bytes) -> Intent:
    """Parse an intent.

    Raises:  Internal: this version cannot parse it.
    """
    try:
        parts = json.loads(data)
        kind = _KINDS[parts["operation"]]
        given = {name: _DECODERS.get(name, _same)(value) for name, value in parts["request"].items()}
        user = parts["user"]
        if "terms" in parts:
            groups, is_read_only, tops = parts["terms"]
            user = with_terms(user, Terms(tuple(groups), is_read_only, tuple(tops)))
        return Intent(user, kind(**given), tuple(parts["paths"]))
    except (ValueError, KeyError, TypeError) as error:
        raise Internal(f"An operation that another master began cannot be read ({error}): {data[:200]!r}") from error


def _same(value: Any) -> Any:
    return value


def _encode_xattr(xattr: dict[str, bytes]) -> dict[str, str]:
    return {key: value.decode("latin-1") for key, value in xattr.items()}


def _decode_xattr(xattr: dict[str, str]) -> dict[str, bytes]:
    return {key: value.encode("latin-1") for key, value in xattr.items()}


def _encode_entries(entries: tuple[AclEntry, ...]) -> list[list[Any]]:
    return [[int(entry.type), entry.subject, entry.actions, entry.is_default] for entry in entries]


def _decode_entries(entries: list[list[Any]]) -> tuple[AclEntry, ...]:
    return tuple(AclEntry(AclEntryType(kind), *rest) for kind, *rest in entries)


# By the name of the field; types of JSON need none.
_ENCODERS: dict[str, Callable[[Any], Any]] = {"xattr": _encode_xattr, "entries": _encode_entries}
_DECODERS: dict[str, Callable[[Any], Any]] = {
    "xattr": _decode_xattr,
    "entries": _decode_entries,
    "operation_id": lambda halves: OperationId(*halves),
    "session": lambda fields: Session(*fields),
    "write_type": WriteType,
    "ttl_action": TtlAction,
    "xattr_propagation": XAttrPropagation,
    "xattr_strategy": XAttrStrategy,
    "action": SetAclAction,
    "owner_groups": tuple,
    "pinned_media": tuple,
}
