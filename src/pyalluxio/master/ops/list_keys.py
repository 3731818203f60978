"""Lists a directory page by page in the order of a bucket's keys, for the S3 endpoint; see `ufs.key_order`."""

from __future__ import annotations

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.errors import FileDoesNotExist
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.key_order_walk import KeyOrderWalk
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state.acl import EXECUTE, READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.tx import EDGES, INODES
from pyalluxio.ufs.key_order import LAST, just_before
from pyalluxio.wire.auth.users import Terms

EXAMINED_MAX = 1100  # in one step of the loop; a little more than a page of S3


class KeysRequest(Struct):
    """The positions below `path` that begin with `prefix`, a part of a name, and follow `after`."""

    path: str
    prefix: str = ""
    after: str = ""
    count_max: int = 1000
    recursive: bool = False


class KeyPage(Struct):
    """Complete files and directories, by their positions.

    next      more may follow after this position; None at the end
    unloaded  the directory at `next`, whose children must be loaded from the under storage before it is listed
    """

    entries: list[tuple[str, Inode]] = field(default_factory=list)
    next: str | None = None
    unloaded: str | None = None


def page(context: ReadContext, request: KeysRequest, *, upto: str | None, loads_from: str | None) -> KeyPage:
    """Return the next entries. The content of directories that the user may not list is left out.

    upto        the last position that may be shown, since the under storage was not asked about later ones
    loads_from  from this position on, the page ends at a directory whose children were never loaded

    Raises:  AccessDenied; FileDoesNotExist: the path is not a directory; InvalidPath.
    """
    top = _directory(context, request.path)
    found, prefix = KeyPage(), request.prefix
    after = _allowed(context, top, request.after) if request.recursive else among_children(request.after)
    # Where the listing continues if the namespace has nothing more to show.
    rest = None if upto is None or upto >= prefix + LAST else max(after, _allowed(context, top, upto))
    if rest is not None and rest > after:
        rest = _without_hidden_name(context.terms, request.path, rest)
    if upto is not None and upto < prefix:
        return KeyPage(next=rest)
    if after < prefix:
        after = prefix
        exact = _child(context, top, prefix)
        if exact is not None and not exact.is_directory and exact.completed and not paths.is_temporary(prefix):
            found.entries += [(prefix, exact)] if context.terms.covers(paths.join(request.path, prefix)) else []

    def names_in(at: str) -> set[str] | None:
        return context.terms.names_in(paths.join(request.path, at[:-1]) if at else request.path)

    walk = KeyOrderWalk(context.tx, top.id, after, recursive=request.recursive, names_in=names_in)
    budget = StepBudget(EXAMINED_MAX)
    while not budget.is_spent:
        following = walk.next()
        if following is None or not following[0].startswith(prefix) or (upto is not None and following[0] > upto):
            found.next = rest
            return found
        if len(found.entries) >= request.count_max:
            break
        after, inode = following
        budget.charge(after)
        if inode.name.endswith(".tmp") and paths.is_temporary(inode.name):
            after += LAST if inode.is_directory else ""
            continue
        if inode.is_directory and request.recursive and _may_list(context, inode):
            if loads_from is not None and after >= loads_from and not inode.direct_children_loaded:
                found.unloaded = after
                break
            walk.enter(after, inode)
        if inode.is_directory or inode.completed:
            found.entries.append((after, inode))
    found.next = after
    return found


def directory_at(context: ReadContext, path: str, position: str) -> Inode | None:
    """Return the directory at a position, unless it was deleted or replaced."""
    at: Inode | None = lookup(context.tx, path).inode
    for name in position.split("/")[:-1]:
        at = None if at is None else _child(context, at, name)
    return at if at is not None and at.is_directory else None


def _directory(context: ReadContext, path: str) -> Inode:
    found = lookup(context.tx, path)
    inode = found.inode
    if inode is None or not inode.is_directory:
        checks.check_traversal(context, found)
        raise FileDoesNotExist(f'There is no directory "{path}".')
    checks.check_listing(context, found)
    if not checks.may(context, inode, EXECUTE):
        raise checks.denied(context.user, EXECUTE, path, inode)
    return inode


def among_children(position: str) -> str:
    """Return the position of the child that a position is in."""
    name, slash, _ = position.partition("/")
    return name + slash


def _allowed(context: ReadContext, top: Inode, position: str) -> str:
    """Return the position, or the end of the first directory on its way that may not be listed."""
    at, inode = "", top
    for name in position.split("/")[:-1]:
        child = _child(context, inode, name)
        if child is None or not child.is_directory:
            break
        at, inode = f"{at}{name}/", child
        if not _may_list(context, child) or paths.is_temporary(name):
            return at + LAST
    return position


def _without_hidden_name(terms: Terms, path: str, position: str) -> str:
    """Return a position, or a later one if it has a name that the credential hides; no shown entry lies in between."""
    at = ""
    for name in position.split("/"):
        shown = terms.names_in(paths.join(path, at[:-1]) if at else path)
        if shown is None:
            break
        if name not in shown:
            rest = position[len(at) :]
            # Each shown name has two positions, as a file and as a directory.
            stops = [(each, just_before(each)) for each in shown] + [(f"{each}/", f"{each}.{LAST}") for each in shown]
            _, before = min((stop for stop in stops if stop[0] > rest), default=("", LAST))
            return at + max(before, rest)
        at += f"{name}/"
    return position


def _may_list(context: ReadContext, directory: Inode) -> bool:
    return checks.may(context, directory, READ) and checks.may(context, directory, EXECUTE)


def _child(context: ReadContext, directory: Inode, name: str) -> Inode | None:
    child_id = context.tx.get(EDGES, (directory.id, name)) if name else None
    return None if child_id is None else context.tx.get(INODES, child_id)
