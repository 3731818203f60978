"""The users of a mount with `-o impersonate`: each request reaches the cluster as the user of its program.

Rule 1: every user has a client of their own, which logs in with the mount's credentials and acts for that user. The
        servers allow that only by an impersonation rule.
Rule 2: the kernel caches no names and no attributes, so the master checks every path for its user. Cached pages are
        shared, as on a local disk: a program gets them only after the master has allowed its open.
Rule 3: an open file stays with the user who opened it, whichever process uses its descriptor.
Rule 4: the master cannot check what only the mount has: changes that are not stored yet, and deleted files that are
        still open. Other users cannot open or change those (`Files`).
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import NamedTuple

from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.concurrency.shielding import retrieve_error, shield
from pyalluxio.errors import Unauthenticated
from pyalluxio.fuse.kernel.refusals import Refused

# Clients stay until the mount ends, since open files and drafts keep using them.
USERS_MAX = 256


class ClusterUser(NamedTuple):
    """A user of the cluster, and the client that acts as that user."""

    name: str
    fs: AsyncFileSystem


# The user of the current task; None: the mount's own.
ACTING: ContextVar[ClusterUser | None] = ContextVar("acting", default=None)


@contextmanager
def acting_as(user: ClusterUser) -> Iterator[None]:
    """Let the calls in the block, and the tasks that it starts, act as a user."""
    before = ACTING.set(user)
    try:
        yield
    finally:
        ACTING.reset(before)


class LocalUsers:
    """The clients of the users other than the mount's own."""

    def __init__(self, connect: Callable[[str], Awaitable[AsyncFileSystem]]) -> None:
        """connect  returns a client that has logged in for a user"""
        self._connect = connect
        self._users: dict[str, asyncio.Task[ClusterUser]] = {}

    async def named(self, name: str) -> ClusterUser:
        """Return a user. Raises EACCES if no rule allows acting for that one, and the client's errors."""
        user = self._users.get(name)
        if user is None:
            if len(self._users) >= USERS_MAX:
                raise Refused(errno.EUSERS, f"This mount serves {USERS_MAX} users, its limit. Mount it once more.")
            user = self._users[name] = asyncio.create_task(self._logged_in(name))
            user.add_done_callback(retrieve_error)  # its callers may be gone
        return user.result() if user.done() else await shield(user)

    async def _logged_in(self, name: str) -> ClusterUser:
        try:
            return ClusterUser(name, await self._connect(name))
        except BaseException as error:
            self._users.pop(name, None)
            if isinstance(error, Unauthenticated):
                raise Refused(errno.EACCES, str(error)) from None
            raise

    async def aclose(self) -> None:
        """Close all clients."""
        tasks = list(self._users.values())
        for task in tasks:
            task.cancel()
        for user in await asyncio.gather(*tasks, return_exceptions=True):
            if isinstance(user, ClusterUser):
                await user.fs.close()
