"""The leader's side of sessions: it hears renewals, lets calls wait for locks, and cleans up after silent clients.

A renewal only resets counters in memory. Each round reads the journaled sessions and writers, so a new leader needs no
other way to learn them. An incomplete file has a counter of its own: a client that lives may have forgotten it.
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import AsyncIterator, Callable, Coroutine, Iterable, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from typing import Any, TypeVar

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError, FileDoesNotExist, NotLeader
from pyalluxio.journal.entries import LockEntry, SessionEntry, WriterEntry
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import live_writers
from pyalluxio.master.ops.context import OpContext
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.ops.publication_state import Kind
from pyalluxio.master.persist.publications import Publications
from pyalluxio.master.sessions import locks
from pyalluxio.master.sessions.leftovers import Leftovers
from pyalluxio.master.sessions.locks import Answer, Outcome
from pyalluxio.master.sessions.silence import ROUNDS, Silence
from pyalluxio.master.sessions.waiters import Waiters
from pyalluxio.master.state.sessions import epoch_of, locks_of
from pyalluxio.master.state.tx import INODES, SESSIONS, WRITERS, Table
from pyalluxio.wire.holds import RENEWAL_S

log = logging.getLogger(__name__)

TIMEOUT_MIN_S = 1.0
RENEWALS_PER_TIMEOUT = 4
# A waiting call is answered after this time, and repeated.
WAIT_S = 5.0
PAGE = 200
FREED_AT_ONCE = 32
# Further silent clients wait for the next round.
CLEAN_UPS_MAX = 2000

V = TypeVar("V")


class Sessions:
    """Those of one master."""

    def __init__(
        self, master: FileSystemMaster, publications: Publications, leftovers: Leftovers, timeout_s: float
    ) -> None:
        self.leftovers = leftovers
        self._master = master
        self._publications = publications
        self._timeout_s = max(TIMEOUT_MIN_S, timeout_s)
        self.renewal_ms = round(1000 * min(RENEWAL_S, self._timeout_s / RENEWALS_PER_TIMEOUT))
        self.take_over()

    def take_over(self) -> None:
        """Forget what was heard in an earlier term."""
        self._sessions: Silence[int] = Silence()
        self._files: Silence[tuple[int, int]] = Silence()  # by the ids of session and file
        self._clean_ups: dict[int, asyncio.Task[None]] = {}  # by session
        self.counts: Counter[str] = Counter()  # of sessions by user
        self.waiters = Waiters(now_s)

    # --- clients that live -------------------------------------------------------------------------------------------

    async def renew(self, session_id: int, file_ids: Sequence[int]) -> int:
        """Note that a client lives and writes these files; return its epoch, or 0."""
        self._sessions.heard(session_id)
        for start in range(0, len(file_ids), PAGE):
            await self._renew_files(session_id, file_ids[start : start + PAGE])
        with self._master.view() as context:
            return epoch_of(context.tx, session_id)

    async def _renew_files(self, session_id: int, file_ids: Iterable[int]) -> None:
        silent, expiring = [], []
        with self._master.view() as context:
            for file_id in file_ids:
                writer, inode = context.tx.get(WRITERS, file_id), context.tx.get(INODES, file_id)
                if writer is not None and inode is not None and writer.session_id == session_id:
                    self._files.heard((session_id, file_id))
                    if writer.is_silent:
                        silent.append(file_id)
                    elif live_writers.needs_renewal(context, inode):
                        expiring.append(file_id)
        await asyncio.sleep(0)
        if expiring:
            await self._master.write(None, partial(live_writers.received, file_ids=expiring))
        for file_id in silent:
            with suppress(AlluxioError):  # the writer's next call for that file reports it
                await self.resume(file_id, None)

    async def resume(self, file_id: int | None, user: str | None) -> None:
        """Give a file its name back if its writer was silent, and calls for it again. Raises like that operation.

        user  the caller; None for a worker
        """
        with self._master.view() as context:
            writer = None if file_id is None or file_id < 0 else context.tx.get(WRITERS, file_id)
            if writer is None or (user is not None and writer.user != user):
                return
            self._files.heard((writer.session_id, writer.file_id))
            if not writer.is_silent:
                return
            locked = live_writers.paths_of(context, writer)
        await self._master.write(None, partial(live_writers.resume, file_id=writer.file_id), locked)

    async def set_lock(self, user: str, session_id: int, sequence: int, lock: LockEntry, *, waits: bool) -> Answer:
        """Change a lock, waiting for up to WAIT_S. A conflict costs no commit. Raises like `locks.judge`."""
        self._sessions.heard(session_id)
        waiters, ends_s = self.waiters, now_s() + WAIT_S * waits

        def change(context: OpContext) -> Answer:
            answer = locks.set_lock(context, session_id, sequence, lock)
            if answer.ends_exclusive(lock):
                waiters.note_release(lock.path)
            return answer

        while True:
            with self._master.view(user) as context:
                answer = locks.judge(context, session_id, sequence, lock)
            if answer.outcome is Outcome.DONE:
                # A holder whose process has crashed may have a version on its way, which the next holder has to see.
                is_storing = any(each.entry.kind != Kind.PERSISTED for each in self._master.published.at(lock.path))
                awaited = (lock.path,) if is_storing and answer.ends_exclusive(lock) else ()
                answer = await self._master.write(user, change, awaited)
                if answer.held:
                    waiters.wake(lock.path)
            elif answer.outcome is Outcome.CONFLICT and now_s() < ends_s:
                await waiters.wait(lock.path, ends_s - now_s())
            if answer.outcome is not Outcome.CONFLICT or now_s() >= ends_s:
                return answer

    # --- silent clients ----------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Make rounds until cancelled."""
        clean_ups = self._clean_ups
        try:
            while True:
                await asyncio.sleep(self._timeout_s / ROUNDS)
                with suppress(NotLeader):
                    await self.make_round()
        finally:
            for task in clean_ups.values():
                task.cancel()

    async def make_round(self) -> list[asyncio.Task[None]]:
        """Count a round of silence; return the running clean-ups. One that waits for a storage delays no other."""
        self._sessions.begin_round()
        self._files.begin_round()
        counts: Counter[str] = Counter()

        def visit(session: SessionEntry) -> bool:
            counts[session.user] += 1
            return self._sessions.visit(session.id)

        silent = await self._find(visit, lambda writer: self._files.visit((writer.session_id, writer.file_id)))
        self.counts = counts
        for session_id, clean_up in silent.items():
            if session_id not in self._clean_ups and len(self._clean_ups) < CLEAN_UPS_MAX:
                self._clean_ups[session_id] = asyncio.create_task(self._try(session_id, clean_up), name="end-session")
                await asyncio.sleep(0)
        return list(self._clean_ups.values())

    async def _try(self, session_id: int, clean_up: Callable[[], Coroutine[Any, Any, None]]) -> None:
        clean_ups = self._clean_ups
        try:
            await clean_up()
        except AlluxioError as error:
            log.info("The session of a silent client is ended in a later round: %s", error)
        finally:
            del clean_ups[session_id]

    async def end(self, user: str, client: str) -> None:
        """Clean up at once after a user's client that is known to be dead."""

        def is_dead(row: SessionEntry | WriterEntry) -> bool:
            return (row.user, row.client) == (user, client)

        for clean_up in (await self._find(is_dead, is_dead)).values():
            await clean_up()

    async def _find(
        self, is_over: Callable[[SessionEntry], bool], is_left: Callable[[WriterEntry], bool]
    ) -> dict[int, Callable[[], Coroutine[Any, Any, None]]]:
        """Return the clean-ups for such sessions and files, by session."""
        ended = {each.id: each async for each in self._rows(SESSIONS) if is_over(each) or each.has_ended}
        files: dict[int, list[WriterEntry]] = {session_id: [] for session_id in ended}
        async for writer in self._rows(WRITERS):
            # The next holder of a lock must find the names free, also those of the newest files.
            had_lock = writer.session_id in ended and ended[writer.session_id].lock_count > 0
            if (is_left(writer) or had_lock) and not writer.is_silent:
                files.setdefault(writer.session_id, []).append(writer)
        return {key: partial(self._clean_up, ended.get(key), writers) for key, writers in files.items()}

    async def _rows(self, table: Table[int, V]) -> AsyncIterator[V]:
        start = 0
        while True:
            with self._master.view() as context:
                page = list(islice(context.tx.scan(table, start), PAGE))
            for _, row in page:
                yield row
            if len(page) < PAGE:
                return
            start = page[-1][0] + 1
            await asyncio.sleep(0)

    async def _clean_up(self, session: SessionEntry | None, writers: Sequence[WriterEntry]) -> None:
        if session is not None and not await self._master.write(None, partial(locks.end_epoch, silent=session)):
            return
        for writer in writers:
            try:
                await self._free_name(writer)
            except NotLeader:
                raise
            except AlluxioError as error:
                log.info("File %d of the silent client %s stays for now: %s", writer.file_id, writer.client, error)
        if session is not None:
            await self._free_locks(session)

    async def _free_name(self, writer: WriterEntry) -> None:
        with self._master.view() as context:
            locked = live_writers.paths_of(context, writer)
        if not locked:
            return
        log.info("%s has not completed %s, and is silent.", writer.client, locked[0])
        if not await self._master.write(None, partial(live_writers.hide, file_id=writer.file_id), locked):
            if not await self._publications.complete_stored(locked[0], writer.file_id):
                deletion = DeleteRequest(locked[0], unchecked=True, unfinished_id=writer.file_id)
                with suppress(FileDoesNotExist):
                    await self._master.delete(None, deletion)
            await self._publications.compare(locked[0])

    async def _free_locks(self, session: SessionEntry) -> None:
        while True:
            with self._master.view() as context:
                page = list(islice(locks_of(context.tx, session.epoch), FREED_AT_ONCE))
            if not page:
                return
            locked = tuple(lock.path for lock in page)
            log.warning("%s is silent, and loses its locks of %s.", session.client, ", ".join(locked))
            for path in locked:
                self.waiters.note_release(path)
            # This waits for a publication of these files that was granted before the epoch ended.
            await self._master.write(None, partial(locks.free, session_id=session.id, locks=page), locked)
            for path in locked:
                self.waiters.wake(path)
