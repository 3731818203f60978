"""Permissions on the pages: anonymous visitors see what the permission bits for others allow.

Logged-in users see what their user may see, within the limits of their token. Secure mode has no anonymous visitors.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from typing import Protocol

from starlette.exceptions import HTTPException
from starlette.requests import Request

from pyalluxio.errors import AccessDenied, AlluxioError
from pyalluxio.ids import ROOT_INODE_ID
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.acl import EXECUTE, READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import Lookup, lookup, path_of
from pyalluxio.master.state.tx import INODES
from pyalluxio.web.auth.forms import person_of, verified_person
from pyalluxio.wire.auth import users

# No system has such a user, so nothing belongs to it, and no group has it as a member.
VISITOR = "(visitor of the web pages)"


class VisitorView(Protocol):
    """Gives the committed state as a visitor, or `user`, may read it, on leaders and standbys.

    Nothing may be awaited inside.
    """

    def __call__(self, user: str = VISITOR) -> AbstractContextManager[ReadContext]: ...


def user_of(request: Request) -> str:
    """Return the user of a request with the terms of the credential (see `wire/auth/users.py`), else a visitor."""
    person = person_of(request)
    return VISITOR if person is None else users.user_of(person.identity)


def verified_user_of(request: Request) -> str:
    """Return the same in secure mode; outside it always a visitor."""
    return VISITOR if verified_person(request) is None else user_of(request)


def has_namespace(context: ReadContext) -> bool:
    """Return whether there is a root yet: the first leader of a new cluster makes it."""
    return context.tx.get(INODES, ROOT_INODE_ID) is not None


def is_readable(context: ReadContext, found: Lookup) -> bool:
    """Return whether a visitor may read the content of a path: the bytes of a file, the names in a folder."""
    try:
        checks.check_permission(context, found, READ)
    except AccessDenied:
        return False
    inode = found.inode
    return inode is not None and (not inode.is_directory or checks.may(context, inode, EXECUTE))


def is_listed(context: ReadContext, path: str) -> bool:
    """Return whether the reader may list the folder of a path; the path itself need not exist."""
    if not path.startswith("/") or not context.terms.covers(path):
        return False
    try:
        found = lookup(context.tx, path)
    except AlluxioError:
        return False
    # All existing folders above the path must be readable.
    above = found.inodes[: len(found.names)] or found.inodes
    return all(checks.may(context, inode, READ | EXECUTE) for inode in above)


@contextmanager
def files(view: VisitorView, user: str = VISITOR) -> Iterator[ReadContext]:
    """Provide the namespace as the user may read it. Raises HTTPException: there is no namespace yet."""
    with view(user) as context:
        if not has_namespace(context):
            raise HTTPException(503, "This cluster has no files yet: its first leader creates the root.")
        yield context


class Listed:
    """Which files a visitor could have found, with the answer for each folder kept for one page."""

    def __init__(self, context: ReadContext) -> None:
        self._context = context
        self._is_open: dict[int, bool] = {}

    def path_of(self, inode: Inode) -> str | None:
        """Return the path of an inode, None if visitors may not see it."""
        if not self._folder_is_open(inode.parent_id):
            return None
        path = path_of(self._context.tx, inode)
        return path if self._context.terms.covers(path) else None

    def _folder_is_open(self, folder_id: int) -> bool:
        unknown: list[int] = []  # folders that are open if the next one above them is
        while (is_open := self._is_open.get(folder_id)) is None:
            unknown.append(folder_id)
            folder = self._context.tx.get(INODES, folder_id)
            is_open = folder is not None and checks.may(self._context, folder, READ | EXECUTE)
            if folder is None or not is_open or folder_id == ROOT_INODE_ID:
                break
            folder_id = folder.parent_id
        self._is_open.update(dict.fromkeys(unknown, is_open))
        return is_open
