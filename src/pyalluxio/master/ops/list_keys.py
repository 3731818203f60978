"""Lists a directory page by page in the order of a bucket's keys, for the S3 endpoint; see `ufs.key_order`."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.errors import FileDoesNotExist
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.list_children import Child, Children, Folder, Unlisted
from pyalluxio.master.ops.object_run import ObjectRun
from pyalluxio.master.ops.step_budget import StepBudget
from pyalluxio.master.state.acl import EXECUTE, READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.ufs.key_order import LAST, among_children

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

    runs      by the position of their first object, which alone is among the `entries`
    next      more may follow after this position; None at the end
    unlisted  the page ends because the storage has to be asked for what follows
    """

    entries: list[tuple[str, Inode]] = field(default_factory=list)
    runs: dict[str, ObjectRun] = field(default_factory=dict)
    next: str | None = None
    unlisted: Unlisted | None = None


# A directory that is being read: its position, and its remaining children.
_Open = tuple[str, Folder, Iterator[Child]]


def page(context: ReadContext, request: KeysRequest, source: Children) -> KeyPage:
    """Return the next entries. The content of directories that the user may not list is left out.

    Raises:  AccessDenied; FileDoesNotExist: the path is not a directory; InvalidPath.
    """
    top = Folder.at(context, _directory(context, request.path), request.path)
    found, budget = KeyPage(next=request.after), StepBudget(EXAMINED_MAX)
    entries_max = request.count_max
    try:
        stack = _stack_after(context, request, top, source)
        while stack:
            above, folder, rest = stack[-1]
            if (following := next(rest, None)) is None:
                stack.pop()
                budget.charge(above)
                if stack and budget.is_spent and above + LAST > (found.next or ""):
                    found.next = above + LAST
                    return found
                continue
            if (budget.is_spent and found.next != request.after) or len(found.entries) >= entries_max:
                return found
            at, inode = above + following[0], following[1]
            budget.charge(at)
            if isinstance(inode, ObjectRun):
                run = found.runs[at] = inode.limited(entries_max - len(found.entries))
                found.entries.append((at, run.first))
                entries_max -= len(run.names)
                budget.charge(at, len(run.names))
                at = found.next = above + run.last_name
                if run.last_name != inode.last_name:
                    return found
            elif inode is None or (inode.name.endswith(".tmp") and paths.is_temporary(inode.name)):
                at += LAST if at.endswith("/") else ""
            elif inode.is_directory:
                below, is_entered = folder.below(context, inode), request.recursive and _may_list(context, inode)
                found.entries.append((at, source.counted(context, below, budget, is_entered=is_entered)))
                if is_entered:
                    stack.append((at, below, source.by_key(context, below, "")))
            elif inode.completed:
                found.entries.append((at, inode))
            found.next = at
        found.next = None
    except Unlisted as unlisted:
        found.unlisted = unlisted.with_traceback(None)
    return found


def _stack_after(context: ReadContext, request: KeysRequest, top: Folder, source: Children) -> list[_Open]:
    """Open the directories that contain the position `after`, as far as the user may list them."""
    stack: list[_Open] = []
    above, folder, prefix = "", top, request.prefix
    while True:
        child = among_children(request.after[len(above) :])
        stack.append((above, folder, source.by_key(context, folder, child, prefix)))
        if not (request.recursive and child.endswith("/") and child.startswith(prefix)):
            return stack
        below = None if paths.is_temporary(child[:-1]) else source.directory(context, folder, child[:-1])
        if below is None or not _may_list(context, below.inode):
            return stack
        above, folder, prefix = above + child, below, ""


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


def _may_list(context: ReadContext, directory: Inode) -> bool:
    return checks.may(context, directory, READ) and checks.may(context, directory, EXECUTE)
