"""Access control lists: their entries, how these change, and what they permit.

Actions are ints of the familiar bits: READ 4, WRITE 2, EXECUTE 1. `mode` contains the base entries, nine bits; its
group bits are those of the owning group, never the mask. An ACL is *extended* when it has named users or groups.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache
from typing import Final

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.errors import Internal, InvalidArgument, InvariantViolated
from pyalluxio.journal.entries import AccessControlList, AclEntry, AclEntryType, NamedActions, SetAclAction

NONE: Final = 0
EXECUTE: Final = 1
WRITE: Final = 2
READ: Final = 4
ALL: Final = 7
MODE_MASK: Final = 0o777
_NOBODY: Final = "\0"  # a user whom no entry names


class Acl(Struct, frozen=True, gc=False):
    """An access or default ACL; hashable, shared freely. `mask` is None without named entries, unless it was set."""

    owner: str
    group: str
    mode: int
    users: tuple[tuple[str, int], ...] = ()
    groups: tuple[tuple[str, int], ...] = ()
    mask: int | None = None

    @property
    def is_extended(self) -> bool:
        return bool(self.users or self.groups)

    @property
    def masked_mode(self) -> int:
        """The mode for a storage, which gets no ACL: the owning group has only what the mask leaves it."""
        return self.mode & (0o707 | self.mask << 3) if self.mask is not None and self.is_extended else self.mode


@lru_cache(maxsize=4096)
def plain(owner: str, group: str, mode: int) -> Acl:
    """Return the ACL of an owner, a group and a mode; equal ACLs are the same object."""
    return Acl(owner, group, mode & MODE_MASK)


def with_base(acl: Acl, owner: str | None, group: str | None, mode: int | None) -> Acl:
    """Return `acl` with another owner, group or mode; None keeps a part."""
    return replace(
        acl,
        owner=acl.owner if owner is None else owner,
        group=acl.group if group is None else group,
        mode=acl.mode if mode is None else mode & MODE_MASK,
    )


# --- permission ----------------------------------------------------------------------------------------------------


def permitted(acl: Acl, user: str, groups: Sequence[str]) -> int:
    """Return a user's bits: as owner, else as named user, else through groups, else as other."""
    if user == acl.owner:
        return (acl.mode >> 6) & ALL
    mask = ALL if acl.mask is None or not acl.is_extended else acl.mask
    for name, bits in acl.users:
        if name == user:
            return bits & mask
    bits, is_member = 0, False
    if acl.group in groups:
        bits, is_member = (acl.mode >> 3) & ALL, True
    for name, named_bits in acl.groups:
        if name in groups:
            bits, is_member = bits | named_bits, True
    return bits & mask if is_member else acl.mode & ALL


def permits_more(acl: Acl, other: Acl) -> bool:
    """Return whether some user, in some groups, has a bit under `acl` that `other` withholds.

    Entries for users and for groups are independent, so few cases are enough: one group can give a bit under the first
    ACL, and a second can keep the user from the bits of "other" under the second one.
    """
    if acl == other:
        return False
    groups = sorted({*_groups_of(acl), *_groups_of(other)})
    singles = [(), *((name,) for name in groups)]
    gives, withholds = ({permitted(each, _NOBODY, one): one for one in singles} for each in (acl, other))
    pairs = [(*one, name) for one in (*gives.values(), *withholds.values()) for name in groups]
    users = {_NOBODY, acl.owner, other.owner, *dict(acl.users), *dict(other.users)}
    return any(
        permitted(acl, user, member_of) & ~permitted(other, user, member_of)
        for user in users
        for member_of in (singles + pairs if user == _NOBODY else (*gives.values(), *withholds.values()))
    )


def narrower(acl: Acl, other: Acl, superuser: str) -> Acl:
    """Return `acl` without the right to read in each entry that may reach a user whom `other` does not let read.

    An owner can always get that right, so the file may change hands, too.
    """
    if acl == other:
        return acl
    users, groups = _readers(acl)
    other_users, other_groups = _readers(other)
    owners = [each for each in (acl.owner, other.owner) if _surely_reads(acl, each) and _surely_reads(other, each)]
    owner = owners[0] if owners else superuser
    bars_no_user = all(reads or name in users for name, reads in other_users.items())

    def for_group(name: str) -> bool:
        return bars_no_user and other_groups.get(name, not name or _surely_reads(other, _NOBODY))

    bars_no_group = all(reads or name in groups for name, reads in other_groups.items())
    for_rest = bars_no_user and bars_no_group and other.mode & READ
    return replace(
        acl,
        owner=owner,
        mode=acl.mode & ~((0 if for_group(acl.group) else READ << 3) | (0 if for_rest else READ)),
        users=tuple((name, bits if _surely_reads(other, name) else bits & ~READ) for name, bits in acl.users),
        groups=tuple((name, bits if for_group(name) else bits & ~READ) for name, bits in acl.groups),
    )


def _readers(acl: Acl) -> tuple[dict[str, bool], dict[str, bool]]:
    """Return whether each named user, and each group that has an entry, may read."""
    users = {name: _surely_reads(acl, name) for name, _ in acl.users}
    return users, {name: bool(permitted(acl, _NOBODY, (name,)) & READ) for name in _groups_of(acl)}


def _surely_reads(acl: Acl, user: str) -> bool:
    """Return whether a user owns a path, or may read it whatever their groups are."""
    memberships = [(), *((name,) for name in _groups_of(acl))]
    return user == acl.owner or all(permitted(acl, user, groups) & READ for groups in memberships)


def _groups_of(acl: Acl) -> list[str]:
    return [name for name in (acl.group, *dict(acl.groups)) if name]


def format_bits(bits: int) -> str:
    """Return `r-x` for 5."""
    return ("r" if bits & READ else "-") + ("w" if bits & WRITE else "-") + ("x" if bits & EXECUTE else "-")


def format_mode(mode: int) -> str:
    """Return `rwxr-xr-x` for 0o755."""
    return format_bits(mode >> 6) + format_bits(mode >> 3) + format_bits(mode)


# --- inheritance ---------------------------------------------------------------------------------------------------


def inherited(default: Acl, owner: str, group: str, mode: int) -> Acl:
    """Return the access ACL of a new child below a directory with a default ACL.

    The child belongs to its creator. Its mode restricts owner and other, and the mask of an extended ACL, else the
    group.
    """
    if default.is_extended:
        kept = default.mode & (mode | 0o070)
        mask = (ALL if default.mask is None else default.mask) & (mode >> 3) & ALL
        return Acl(owner, group, kept, default.users, default.groups, mask)
    return plain(owner, group, default.mode & mode)


# --- changes -------------------------------------------------------------------------------------------------------

_SHIFTS = {AclEntryType.OWNER: 6, AclEntryType.OWNING_GROUP: 3, AclEntryType.OTHER: 0}
_MASKED = (AclEntryType.NAMED_USER, AclEntryType.NAMED_GROUP, AclEntryType.OWNING_GROUP)


def changed(
    access: Acl, default: Acl | None, action: SetAclAction, entries: Sequence[AclEntry]
) -> tuple[Acl, Acl | None]:
    """Return the access and default ACL of an inode after one `setfacl` action; a default ACL that is empty is None.

    Raises:  Internal: an access base entry would be removed.  InvalidArgument: the mask of an extended ACL would be.
    """
    if action is SetAclAction.REMOVE_ALL:
        return plain(access.owner, access.group, access.mode), default
    if action is SetAclAction.REMOVE_DEFAULT:
        return access, None
    if action is SetAclAction.REMOVE:
        for entry in entries:
            if entry.is_default:
                default = _removed(default, entry, access) if default is not None else None
            else:
                access = _removed(access, entry, None)
    else:
        if action is SetAclAction.REPLACE and any(not entry.is_default for entry in entries):
            access = plain(access.owner, access.group, 0)
        for entry in entries:
            if entry.is_default:
                if default is None:
                    default = plain(access.owner, access.group, access.mode)
                default = _with(default, entry)
            else:
                access = _with(access, entry)
    access = _masked(access, [entry for entry in entries if not entry.is_default])
    if default is not None:
        default = _masked(default, [entry for entry in entries if entry.is_default])
    return access, default


def _with(acl: Acl, entry: AclEntry) -> Acl:
    kind = entry.type
    if kind in _SHIFTS:
        shift = _SHIFTS[kind]
        return replace(acl, mode=(acl.mode & ~(ALL << shift)) | (entry.actions << shift))
    if kind is AclEntryType.MASK:
        return replace(acl, mask=entry.actions)
    if kind is AclEntryType.NAMED_USER:
        return replace(acl, users=_put(acl.users, entry.subject, entry.actions))
    return replace(acl, groups=_put(acl.groups, entry.subject, entry.actions))


def _removed(acl: Acl, entry: AclEntry, access: Acl | None) -> Acl:
    """Return `acl` without an entry; base entries of a default ACL are reset to those of `access`."""
    kind = entry.type
    if kind in _SHIFTS:
        if access is None:
            raise Internal(f"The base ACL entry {kind.name.lower()} cannot be removed; modify it instead.")
        shift = _SHIFTS[kind]
        return _with(acl, AclEntry(kind, "", (access.mode >> shift) & ALL))
    if kind is AclEntryType.MASK:
        if acl.is_extended:
            raise InvalidArgument("The mask of an extended ACL cannot be removed; remove the named entries first.")
        return replace(acl, mask=None)
    if kind is AclEntryType.NAMED_USER:
        return replace(acl, users=tuple(pair for pair in acl.users if pair[0] != entry.subject))
    return replace(acl, groups=tuple(pair for pair in acl.groups if pair[0] != entry.subject))


def _masked(acl: Acl, entries: Iterable[AclEntry]) -> Acl:
    """Return `acl` with its mask recomputed, if the entries changed what it covers without setting it."""
    kinds = {entry.type for entry in entries}
    if not acl.is_extended:
        return acl if AclEntryType.MASK in kinds or not kinds else replace(acl, mask=None)
    if AclEntryType.MASK in kinds or (acl.mask is not None and kinds.isdisjoint(_MASKED)):
        return acl
    mask = (acl.mode >> 3) & ALL
    for _, bits in acl.users + acl.groups:
        mask |= bits
    return replace(acl, mask=mask)


def _put(pairs: tuple[tuple[str, int], ...], name: str, bits: int) -> tuple[tuple[str, int], ...]:
    if any(pair[0] == name for pair in pairs):
        return tuple((name, bits) if pair[0] == name else pair for pair in pairs)
    return (*pairs, (name, bits))


# --- in journal entries --------------------------------------------------------------------------------------------


def from_entry(entry: AccessControlList) -> Acl:
    """Return the ACL of a journal entry or an inode record."""
    return _from_parts(
        entry.owning_user,
        entry.owning_group,
        entry.user_actions,
        entry.group_actions,
        entry.other_actions or 0,
        entry.mask_actions,
    )


@lru_cache(maxsize=4096)
def _from_parts(
    owner: str,
    group: str,
    users: tuple[NamedActions, ...],
    groups: tuple[NamedActions, ...],
    other: int,
    mask: int | None,
) -> Acl:
    mode = other
    for shift, pairs in ((6, users), (3, groups)):
        for name, bits in pairs:
            if not name:
                mode |= bits << shift
    named_users = tuple((name, bits) for name, bits in users if name)
    named_groups = tuple((name, bits) for name, bits in groups if name)
    if mode > MODE_MASK:
        raise InvariantViolated(f"The ACL of owner {owner!r} has actions beyond rwx: {mode:o}.")
    return Acl(owner, group, mode, named_users, named_groups, mask)


@lru_cache(maxsize=4096)
def to_entry(acl: Acl, is_default: bool = False) -> AccessControlList:
    """Return the ACL for a journal entry; the result is shared and must not be changed."""
    return AccessControlList(
        owning_user=acl.owner,
        owning_group=acl.group,
        user_actions=(
            NamedActions("", (acl.mode >> 6) & ALL),
            *(NamedActions(name, bits) for name, bits in acl.users),
        ),
        group_actions=(
            NamedActions("", (acl.mode >> 3) & ALL),
            *(NamedActions(name, bits) for name, bits in acl.groups),
        ),
        other_actions=acl.mode & ALL,
        mask_actions=acl.mask,
        is_default=is_default,
    )


def default_from_entry(entry: AccessControlList | None) -> Acl | None:
    """Return a default ACL, None if it is missing or empty."""
    return None if entry is None or entry.is_empty else from_entry(entry)


@lru_cache(maxsize=4096)
def default_to_entry(acl: Acl | None, owner: str, group: str) -> AccessControlList:
    """Return a default ACL for a journal entry, marked empty if there is none."""
    if acl is None:
        return AccessControlList(owner, group, (), (), 0, None, True, True)
    return to_entry(acl, True)
