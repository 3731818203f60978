"""The answer for a path that the tables lack, or have only with an expired or void row.

    no lease covers it ──OpenFiles──> leader ─> a folder lease, or the status of an inode
    a lease covers it ─┬─ its bytes are wanted, and not here ──> one GET brings version and content
                       └─ otherwise ──> a page of the leader's listing, or else one HEAD

Rule 1: the bucket is asked only under a folder lease, and for a user who may read the object.
Rule 2: one request is under way for a path. Further readers wait for it, and share its content.
Rule 3: its result counts only if no claim has come meanwhile, and a reader gets it only while the lease runs.
Rule 4: a version that the leader's listings may lack is reported before a reader gets it.
Rule 5: after any doubt the reader asks the leader, which has the rules for outages, folders and large files. It takes
        the row over, and a slow GET goes on for the read of the block. So no request is sent twice.
Rule 6: a load has no better place to wait, so it is patient with the bucket and with the leader.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import nullcontext, suppress
from functools import partial
from typing import Any

import lmdb

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import Retry, RetryPolicy, now_s
from pyalluxio.concurrency.shielding import quiet_task
from pyalluxio.errors import FINAL_IN_STORAGE, AlluxioError, Unavailable
from pyalluxio.obs.request_id import count_for
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.patience import briefly
from pyalluxio.ufs.reserved_paths import is_backup
from pyalluxio.wire.auth import users
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.read_frames import (
    CONFIRMS_ABSENCE,
    FETCHES,
    IS_AHEAD,
    LOOKS,
    PASSES_FOLDER,
    STORAGE_WAIT_S,
    WITH_ATTRIBUTES,
    WITH_STATUS,
)
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import OWNED_BYTES_MAX
from pyalluxio.worker.leases.folder_leases import LENGTHS_KEPT, FolderLease
from pyalluxio.worker.leases.object_table import Form, Row
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.table import AHEAD_SHARE, LeaseTable, Owned, is_access_due
from pyalluxio.worker.objects import versions
from pyalluxio.worker.objects.contents import Contents, block_of
from pyalluxio.worker.objects.loaded_files import LoadedFiles
from pyalluxio.worker.objects.pages import Pages
from pyalluxio.worker.objects.passed_folders import folder_in
from pyalluxio.worker.objects.questions import Questions
from pyalluxio.worker.objects.wishes import Answer, Get, Getter, Version, Wish
from pyalluxio.worker.rpc.read_stream import ReadStreams
from pyalluxio.worker.ufs.stored_ranges import StoredBlock
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

log = logging.getLogger(__name__)

QUESTIONS_MAX = 3  # for a lease; the first may bring one in which the path is an exception
STEPS_MAX = 10  # of one lookup; each has waited for something
MOUNTS_MAX, FOLDERS_MAX = 1000, 10_000
HEAD_TIMEOUT_S = STORAGE_WAIT_S - 1
PAUSE_S = 2.0
LOAD_RETRIES = RetryPolicy.counted(8, 100, 4000).without_jitter()
# Of the GETs under way. Most objects are far shorter than what is requested, and take no more than their length.
REQUESTED_BYTES_MAX = 1 << 30
LOOKS_MIN = 4  # in a folder, before lookups without reads are worth a lease


class _Declined(Exception):
    """The reader has to ask the leader."""


class _Unanswered(_Declined):
    """The leader has not answered this worker in time."""


class _Request:
    """A request to the bucket, and afterwards its result.

    ended      is done when others need not wait for it any more
    block_id   of the `content`
    keep_late  takes the `version` in place of a row
    """

    version: Version | None = None
    keep_late: Callable[[Version | None], None] | None = None
    is_void = is_missing = False
    block_id, content = 0, b""

    def __init__(self, get: Get, contents: Contents) -> None:
        self.get, self.is_get = get, get.length_max > 0
        self.ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._contents = contents

    def void(self) -> None:
        """Leave the path to the leader, and the content to the readers of the block that it gets there."""
        if not self.is_void:
            self.is_void = True
            self.keep_late = self._contents.expect_late(self.get) if self.is_get else None
            self.ended.set_result(None)

    def end(self) -> None:
        if self.keep_late is not None:
            self.keep_late(self.version)
        if not self.is_void:
            self.ended.set_result(None)


class _Lookup:
    """One reader's way to its answer. last  the request that it has sent (`is_own`), or has waited for"""

    def __init__(self, identity: Identity, path: str, wish: Wish, get: Getter) -> None:
        self.identity, self.path, self.wish, self.get = identity, path, wish, get
        self.last: _Request | None = None
        self.is_own = self.has_tried_page = self.has_asked_permit = False
        self.question_count = 0
        self.listed: Version | None = None  # only for a load: what the leader's listing has shown
        self.block: StoredBlock | None = None  # the result of that

    def fetched_bytes_max(self, form: Form) -> int:
        """Return the length up to which its next request may fetch an object; 0 if that is not to be a GET."""
        if not self.wish.flags & FETCHES or (self.last is not None and self.last.is_get):
            return 0
        return min(self.wish.fetched_bytes_max, int(form.block_size))


class Lookups:
    """Those of one worker, in its main process."""

    def __init__(self, table: LeaseTable, renewals: Renewals, mounts: UfsMounts, reads: ReadStreams) -> None:
        self._table = table
        self._renewals = renewals
        self._catalog = renewals.catalog
        self._mounts = mounts
        self._fetches = reads.fetches
        self._contents = Contents(reads)
        self._loaded = LoadedFiles(table, self._contents, reads.fetches, mounts)
        self._questions = Questions(table, renewals)
        self.pages = Pages(renewals, self._questions, mounts)
        self._requests: dict[str, _Request] = {}
        self._requested_bytes = 0
        self._lengths: BoundedMap[int, deque[int]] = BoundedMap(MOUNTS_MAX)  # of the latest objects, by mount
        self._failed_s: BoundedMap[int, float] = BoundedMap(MOUNTS_MAX)  # when a mount is tried again
        self._look_counts: BoundedMap[str, int] = BoundedMap(FOLDERS_MAX)

    async def find(self, identity: Identity, path: str, wish: Wish, get: Getter) -> Answer | None:
        """Return the answer for a path; None if the leader has to give it. Raises what `ends_with` accepts."""
        lookup = _Lookup(identity, path, wish, get)
        count_for(identity.user)
        try:
            for _ in range(STEPS_MAX):
                if (answer := await self._step(lookup)) is not None:
                    return answer
        except _Declined:
            pass
        except lmdb.Error as error:
            log.warning("The table of objects cannot be written, so readers ask the leader: %s", error)
        if wish.flags & (FETCHES | LOOKS):
            self._table.note_miss(path.encode())
        return None

    async def find_for_load(self, identity: Identity, path: str, listed: Version) -> tuple[StoredBlock, bytes] | None:
        """Return the block of a listed object, with its content if that was fetched; None if it needs an inode.

        Raises:   the error of the bucket; Unavailable: the leader does not answer.
        """
        wish, get = Wish(FETCHES, 0, OWNED_BYTES_MAX), partial(versions.get_object, self._mounts, is_brief=False)
        lookup = _Lookup(identity, path, wish, get)
        lookup.listed = listed
        count_for(identity.user)
        async for _ in Retry(LOAD_RETRIES):
            try:
                for _step in range(STEPS_MAX):
                    await self._step(lookup)
                    if (block := lookup.block) is not None:
                        last = lookup.last
                        return block, last.content if last and last.block_id == block.block_id else b""
                return None
            except _Unanswered:
                lookup.question_count, lookup.has_asked_permit = 0, False
            except (_Declined, lmdb.Error):
                return None
        raise Unavailable(f"The leader has given this worker no lease for {path}.")

    async def _step(self, lookup: _Lookup) -> Answer | None:
        """Return the answer, or wait for one thing that it lacks. Anything may have changed after a wait."""
        path, catalog, flags = lookup.path, self._catalog, lookup.wish.flags
        if not await self._renewals.is_running():
            raise _Unanswered
        if is_backup(path):
            raise _Declined
        row = catalog.get(path)
        form = None if row is None else catalog.form_of(row)
        is_current = bool(row and form and self._is_current(lookup, row, form))
        fetched_bytes = self._missing_bytes(lookup, row, form) if row and form else 0
        if row and form and is_current and not fetched_bytes:
            return await self._answer(lookup, row, form) if await self._may_read(lookup, form.acls) else None
        lease = catalog.leases.covering(path)
        if lease is None and flags & PASSES_FOLDER and (above := catalog.leases.covering(path, or_folder=True)):
            return await self._pass_folder(lookup, above)
        if lease is None:
            return await self._ask_leader(lookup, is_known=row is not None)
        if not await self._may_read(lookup, lease.form.acls):
            return None
        if (other := self._requests.get(path)) is not None:
            lookup.last, lookup.is_own = other, False
            await asyncio.wait((other.ended,))
            return None
        if (row is None and catalog.is_full) or (lookup.listed and lookup.listed.length > lease.form.length_max):
            raise _Declined
        if not self._questions.has_ids():
            await self._questions.ask(pb.Question())
            if not self._questions.has_ids():
                raise _Unanswered
            return None
        if row is None:
            fetched_bytes = self._expected_bytes(lookup, lease)
        if row is None or catalog.is_void(path, row):
            is_doubtful = not fetched_bytes or row is not None or self.pages.has_had_misses(path)
            if (page := self.pages.kept(lease, path)) is None and is_doubtful and not lookup.has_tried_page:
                lookup.has_tried_page = True
                await self.pages.get(lease, path)
                return None
            if page is not None and (version := page.versions.get(paths.name(path))) is None:
                if flags & PASSES_FOLDER and (folder := folder_in(page, lease, path)):
                    return folder
                return await self._missing(lookup, lease, fetched_bytes, is_lacking=page.lacks(paths.name(path)))
            if page is not None and version is not None and lookup.last is None:
                self._note_length(lookup, lease, version.length)
                if version.length > lease.form.length_max:
                    raise _Declined
                if versions.record(catalog, lease, path, version, page.confirmed_s, flags=flags) is None:
                    raise _Declined
                return None
        if lookup.last is not None and (lookup.last.is_missing or (lookup.is_own and not is_current)):
            raise _Declined
        # A reader that has the id of the block already waits for this GET, too.
        with self._fetches.loading(row.block_id, is_patient=True) if row and fetched_bytes else nullcontext():
            await self._ask_bucket(lookup, lease, fetched_bytes)
        return None

    def _is_current(self, lookup: _Lookup, row: Row, form: Form) -> bool:
        flags, catalog = lookup.wish.flags, self._catalog
        if catalog.is_void(lookup.path, row) or (row.xattr is None and flags & WITH_ATTRIBUTES):
            return False
        if form.mount_id in self._renewals.away_mounts:
            return True  # the leader would give the same answer, but only after a hand-over
        age_s = form.age_s * (1 - AHEAD_SHARE if flags & IS_AHEAD else 1)
        is_just_found = lookup.is_own and lookup.last is not None and lookup.last.block_id == row.block_id
        return is_just_found or versions.is_listed(row, lookup.listed) or catalog.now_s() - row.confirmed_s < age_s

    def _missing_bytes(self, lookup: _Lookup, row: Row, form: Form) -> int:
        """Return the length of a known object if a GET should bring it, and otherwise 0."""
        is_wanted = row.length <= lookup.fetched_bytes_max(form)
        return row.length if is_wanted and self._contents.are_needed(row.block_id, lookup.wish) else 0

    def _expected_bytes(self, lookup: _Lookup, lease: FolderLease) -> int:
        """Return how much of an unknown object a GET should ask for; 0 if it would probably be wasted."""
        if not (limit := lookup.fetched_bytes_max(lease.form)):
            return 0
        if lookup.listed is not None:
            return min(lookup.listed.length, limit)
        return expected_bytes(lease.lengths or self._lengths.get(lease.form.mount_id) or (), limit)

    def _note_length(self, lookup: _Lookup, lease: FolderLease, length: int) -> None:
        if lookup.wish.flags & FETCHES:
            lease.lengths.append(length)
            self._lengths.setdefault(lease.form.mount_id, deque(maxlen=LENGTHS_KEPT)).append(length)

    async def _answer(self, lookup: _Lookup, row: Row, form: Form) -> Answer:
        path, wish, last = lookup.path, lookup.wish, lookup.last
        if row.length > form.length_max:
            raise _Declined
        if lookup.listed is not None:
            lookup.block = block_of(path, row, form)
            return Answer(None)
        if is_access_due(row, form, wish.flags):
            row.accessed_ms = int(time.time() * 1000)
            self._catalog.put(path, row, form)
        owned, part = (
            Owned(path.encode(), row, form, self._catalog.head.places, self._table.head()),
            wish.part_of(row.length),
        )
        if last is not None and last.content and last.block_id == row.block_id:
            file = owned.leased(None, lookup.identity, with_status=bool(wish.flags & WITH_STATUS or not part))
            await self._contents.use(block_of(path, row, form), last.content, wish, lookup.identity.user)
            return Answer(file, True, b"" if lookup.is_own else last.content[part.start : part.stop], lookup.is_own)
        file = owned.leased(directory := self._contents.directory_of(row.block_id), lookup.identity)
        if directory is not None or not wish.flags & FETCHES:
            return Answer(file)
        return Answer(file, True, await self._contents.read(file, wish))

    async def _pass_folder(self, lookup: _Lookup, lease: FolderLease) -> Answer | None:
        """Go on with a folder that has an inode, as after a listing of it."""
        if not await self._may_read(lookup, lease.form.acls):
            return None
        if (page := self.pages.kept(lease, lookup.path)) is None and not lookup.has_tried_page:
            lookup.has_tried_page = True
            await self.pages.get(lease, lookup.path)
            return None
        if page is None or (folder := folder_in(page, lease, lookup.path)) is None:
            raise _Declined
        return folder

    async def _missing(
        self, lookup: _Lookup, lease: FolderLease, fetched_bytes: int, *, is_lacking: bool
    ) -> Answer | None:
        """Go on with a name that is no object in its page."""
        path, flags, last = lookup.path, lookup.wish.flags, lookup.last
        if not (is_lacking and flags & LOOKS):
            raise _Declined
        is_probed = last is not None and lookup.is_own and last.is_missing and not flags & CONFIRMS_ABSENCE
        if is_probed or not (lookup.wish.is_open and self.pages.must_probe(lease, path)):
            return Answer(None)
        if not flags & CONFIRMS_ABSENCE:
            await self._ask_bucket(lookup, lease, fetched_bytes)
            return None
        with suppress(AlluxioError, TimeoutError), briefly():  # it may also be a new folder
            async with asyncio.timeout(HEAD_TIMEOUT_S):
                ufs = await versions.bucket_of(self._mounts, lease.form.mount_id)
                if not (await ufs.may_exist(ufs_path := lease.form.ufs_path(path)) and await ufs.status(ufs_path)):
                    self.pages.note_missing(lease, path, is_open=True)
                    return Answer(None)  # as it was when the reader asked
        self.pages.drop(paths.parent(path))
        raise _Declined

    # --- the leader -------------------------------------------------------------------------------------------------

    async def _question(self, lookup: _Lookup, **fields: Any) -> Any:
        user = users.holder_of(lookup.identity)
        flags = 0 if lookup.listed else lookup.wish.flags  # a load has no use for the status of an inode
        question = pb.Question(path=lookup.path, user=user, flags=flags, **fields)
        if (opening := await self._questions.ask(question)) is None:
            raise _Unanswered
        return opening

    async def _may_read(self, lookup: _Lookup, acls: bytes) -> bool:
        """Return True without a wait, or ask for the user's permit."""
        if self._table.may_read(lookup.identity, lookup.path.encode(), acls):
            return True
        if not acls or lookup.has_asked_permit:
            raise _Declined
        lookup.has_asked_permit = True
        await self._question(lookup, acls=acls)
        return False

    async def _ask_leader(self, lookup: _Lookup, *, is_known: bool) -> Answer | None:
        wish, lookup.question_count = lookup.wish, lookup.question_count + 1
        if lookup.last is not None or lookup.question_count > QUESTIONS_MAX:
            raise _Declined
        if not (wish.flags & FETCHES or is_known or self._is_worth_a_lease(paths.parent(lookup.path))):
            raise _Declined
        if (opening := await self._question(lookup)).isLeased:
            self._look_counts.pop(paths.parent(lookup.path), None)
            return None
        if (answer := await self._loaded.answer(lookup.identity, opening, wish, lookup.get)) is None:
            raise _Declined
        return answer

    def _is_worth_a_lease(self, folder: str) -> bool:
        """Ask ever more seldom in vain: the leader has to answer for an inode anyway."""
        count = self._look_counts[folder] = self._look_counts.get(folder, 0) + 1
        return count >= LOOKS_MIN and (count.bit_count() == 1 or count <= 4 * LOOKS_MIN)

    # --- the bucket -------------------------------------------------------------------------------------------------

    async def _ask_bucket(self, lookup: _Lookup, lease: FolderLease, fetched_bytes: int) -> None:
        """Send a GET, or a HEAD if no bytes are wanted, and record its result."""
        path, form, requests = lookup.path, lease.form, self._catalog.leases.requests
        if self._requested_bytes + fetched_bytes > REQUESTED_BYTES_MAX:
            raise _Declined
        with_attributes = bool(lookup.listed or lookup.wish.flags & WITH_ATTRIBUTES)
        get = Get(form.mount_id, form.ufs_path(path), fetched_bytes, with_attributes)
        if form.mount_id in self._failed_s and not lookup.listed:  # readers do not wait for a bucket that has failed
            if now_s() >= self._failed_s[form.mount_id]:
                self._failed_s[form.mount_id] = now_s() + HEAD_TIMEOUT_S + PAUSE_S
                self._fetches.start(self._try_again(get), "probe-bucket")
            raise _Declined
        request = lookup.last = self._requests[path] = _Request(get, self._contents)
        lookup.is_own, requests[path] = True, request.void
        self._requested_bytes += fetched_bytes
        try:
            asked, asked_s = self._renewals.now(), self._catalog.now_s()
            await self._send(lookup, request)
            if await self._record(lookup, lease, request, asked_s) and not fetched_bytes:
                self._renewals.note_check(path, asked, has_waited=not lookup.wish.flags & IS_AHEAD, is_owned=True)
        finally:
            self._requested_bytes -= fetched_bytes
            requests.pop(path, None)
            del self._requests[path]
            request.end()

    async def _head(self, get: Get, known: Row | None = None) -> Version | None:
        async with asyncio.timeout(HEAD_TIMEOUT_S):
            return await versions.head_object(self._mounts, get, known)

    async def _try_again(self, get: Get) -> None:
        with suppress(TimeoutError):
            with suppress(*FINAL_IN_STORAGE):
                await self._head(get)
            self._failed_s.pop(get.mount_id, None)

    async def _send(self, lookup: _Lookup, request: _Request) -> None:
        get = request.get
        try:
            async with self._mounts.reading(get.mount_id):
                sending = lookup.get(get) if request.is_get else self._head(get, self._catalog.get(lookup.path))
                request.version = await sending
        except (AlluxioError, TimeoutError) as error:
            is_answer = lookup.wish.ends_with(error) or (lookup.listed and isinstance(error, AlluxioError))
            if is_answer and request.is_get and not request.is_void:
                raise
            log.debug("The leader has to look up %s: %r", get.ufs_path, error)
            if not (isinstance(error, FINAL_IN_STORAGE) or request.is_void):
                self._failed_s[get.mount_id] = now_s()
            raise _Declined from None

    async def _report(self, lookup: _Lookup, request: _Request) -> None:
        """Tell the leader of a version. A claim ends the wait, so that readers of the new block find the content."""
        seen = pb.Version()
        if (version := request.version) is not None:
            seen.lengthBytes, seen.modifiedMs = version.length, version.modified_ms
            seen.contentHash = version.content_hash
        reply = quiet_task(self._question(lookup, seen=seen))
        await asyncio.wait((reply, request.ended), return_when=asyncio.FIRST_COMPLETED)
        if request.is_void or reply.result().wasNews:
            self.pages.drop(paths.parent(lookup.path))

    async def _record(self, lookup: _Lookup, lease: FolderLease, request: _Request, asked_s: float) -> bool:
        """Write what the bucket has said; return whether that has only confirmed a row."""
        path, catalog, version = lookup.path, self._catalog, request.version
        if request.is_void or not self._renewals.last.holder:
            raise _Declined
        page_age_s = min(lease.form.age_s, self._renewals.now().own_s - lease.listed_s)
        is_news = versions.may_be_news(old := catalog.get(path), version, page_age_s)
        if is_news and not versions.is_listed(version, lookup.listed):
            await self._report(lookup, request)
            if request.is_void or not self._renewals.last.holder:
                request.void()
                raise _Declined
            old = catalog.get(path)
        if version is None or not versions.is_usable(version):
            catalog.remove([] if old is None else [(path, old)])
            if version is not None:
                raise _Declined
            request.is_missing = True
            self.pages.note_missing(lease, path, is_open=lookup.wish.is_open)
            return False
        if (row := versions.record(catalog, lease, path, version, asked_s, flags=lookup.wish.flags)) is None:
            request.void()
            raise _Declined
        self._note_length(lookup, lease, row.length)
        request.block_id = row.block_id
        form, user = lease.form, lookup.identity.user
        request.content = self._contents.arrived(
            block_of(path, row, form), form.mount_uri, version, user, is_wanted=row.length <= form.length_max
        )
        return old is not None and not is_news


def expected_bytes(latest: Sequence[int], limit: int) -> int:
    """Return how much to request of a file, by the lengths of the latest ones; 0 if most were beyond the limit."""
    fitting = [length for length in latest if length <= limit]
    if 2 * len(fitting) < len(latest):
        return 0
    # Even beyond the limit: an image that is somewhat larger than the others should not take a second request.
    return min(OWNED_BYTES_MAX, max(min(limit, 1 << 20), 4 * max(fitting, default=0)))
