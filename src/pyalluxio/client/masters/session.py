"""A client's session with the leader: one renewal for the files that it writes, those that it holds, and its locks.

It is renewed only while it has any of these, so a file that is written within seconds costs no call. Official
masters have no sessions, and at feature level 0 files are renewed one by one. See docs/internals/sessions.md.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import os
import secrets
import socket
from collections.abc import Set
from itertools import islice
from typing import TYPE_CHECKING
from weakref import WeakKeyDictionary

from pyalluxio.client.masters.locks import SessionLocks
from pyalluxio.client.masters.renewals import Renewals
from pyalluxio.concurrency.shielding import wait_for_event
from pyalluxio.errors import AlluxioError, Unimplemented
from pyalluxio.wire import holds
from pyalluxio.wire.gen import session_pb2 as pb
from pyalluxio.wire.methods import method
from pyalluxio.wire.sessions import NAME_LENGTH_MAX, SERVICE, WRITTEN_FILES_MAX

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.masters.master_client import MasterClient
    from pyalluxio.client.options import Defaults

log = logging.getLogger(__name__)


def client_name(part: object) -> str:
    """Return the name of a process or mounted folder of this host."""
    return f"{socket.gethostname()}:{part}".encode(errors="replace").decode()[:NAME_LENGTH_MAX]


class Session:
    """That of one event loop and user."""

    def __init__(self, master: MasterClient) -> None:
        self._master = master
        self._identity = pb.Session(id=secrets.randbits(64), client=client_name(os.getpid()))
        self.locks = SessionLocks(master, self._identity, self._keep_alive)
        self._written: WeakKeyDictionary[object, int] = WeakKeyDictionary()  # file ids by their writers
        self._without_session = Renewals(master)
        self._held: Set[int] = frozenset()
        self._interval_s = holds.RENEWAL_S
        self._is_due = asyncio.Event()
        self._task: asyncio.Task[None] | None = None

    def continue_as(self, session_id: int, client: str) -> None:
        """Take an identity that outlives this process, before the session is used."""
        self._identity.id, self._identity.client = session_id, client

    def message_for(self, *paths: str) -> pb.Session:
        """Return what a change of some paths says about its session: with a fence, if a lock guards it."""
        epoch = self.locks.fence_for(paths)
        return pb.Session(id=self._identity.id, client=self._identity.client, epoch=epoch) if epoch else self._identity

    def add_writer(self, writer: object, created: FileInfo, defaults: Defaults, renewal_ms: int) -> None:
        """Keep an incomplete file until `remove_writer`, or until its writer is garbage-collected.

        renewal_ms  from the reply to its creation; 0 if the master has recorded no session for it
        """
        if renewal_ms:
            self._written[writer] = created.file_id
            self._keep_alive(renewal_ms)
        else:
            self._without_session.add(writer, created, defaults)

    def remove_writer(self, writer: object) -> None:
        self._written.pop(writer, None)
        self._without_session.remove(writer)

    def hold(self, file_ids: Set[int]) -> None:
        """Have the blocks of exactly these files kept, even if they are deleted."""
        if file_ids != self._held:
            self._held = file_ids
            self._keep_alive(0)

    async def end_dead(self, client: str) -> None:
        """Free the locks and names of this user's client that is known to be dead, if the masters can."""
        with contextlib.suppress(Unimplemented):
            await self._master.call(method(SERVICE, "EndSessions"), pb.EndSessionsRequest(client=client))

    async def close(self) -> None:
        """Renew nothing more."""
        await self._without_session.close()
        if self._task is not None:
            self._task.cancel()
            await asyncio.wait([self._task])

    def _keep_alive(self, renewal_ms: int) -> None:
        """Renew at this interval from now on; 0: at once."""
        is_running = self._task is not None and not self._task.done()
        if not renewal_ms or (is_running and renewal_ms / 1000 < self._interval_s):
            self._is_due.set()
        self._interval_s = renewal_ms / 1000 or self._interval_s
        if not is_running:
            self._task = asyncio.create_task(self._run(), name="renew-session")

    async def _run(self) -> None:
        while True:
            await wait_for_event(self._is_due, self._interval_s)
            if not (self._written or self._held or self.locks or self._is_due.is_set()):
                return
            self._is_due.clear()
            try:
                async with asyncio.timeout(self._interval_s):
                    await self._renew()
                    await self.locks.settle()
            except TimeoutError:
                self._is_due.set()  # a call that hangs must not use up the session's time
            except AlluxioError as error:
                log.log(
                    logging.DEBUG if isinstance(error, Unimplemented) else logging.INFO,
                    "Cannot renew the session: %s",
                    error,
                )

    async def _renew(self) -> None:
        written, epoch = iter(list(self._written.values())), self.locks.epoch
        for _ in range(0, max(1, len(self._written)), WRITTEN_FILES_MAX):
            file_ids = list(islice(written, WRITTEN_FILES_MAX))
            request = pb.RenewSessionRequest(session=self._identity, writtenFileIds=file_ids, heldFileIds=self._held)
            reply = await self._master.call(method(SERVICE, "RenewSession"), request)
        self._interval_s = reply.renewalMs / 1000
        self.locks.note_epoch(epoch, reply.epoch)
