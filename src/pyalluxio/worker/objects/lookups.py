"""The answer for a path that the tables lack, or have only with an old or void row.

A lookup gathers the facts, has `steps.py` choose a step, and takes it. Anything may change during a wait, so it then
begins again. Its version is chosen from facts that were gathered while the lease ran, and without a wait since.

    a hit             Serve
    a shared request  ShareRequest, Serve
    a first read      GetLease once for a tree, SendRequest, Serve
    a lookup          GetPage once for many names, RecordListed, Serve
    any doubt         AskLeader
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import nullcontext
from functools import partial

import lmdb
from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import Retry, RetryPolicy
from pyalluxio.errors import Unavailable
from pyalluxio.obs.request_id import count_for
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.reserved_paths import is_backup
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.read_frames import FETCHES, IS_AHEAD, LOOKS, PASSES_FOLDER, WITH_ATTRIBUTES, WITH_STATUS
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import OWNED_BYTES_MAX
from pyalluxio.worker.leases.folder_leases import FolderLease
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.table import AHEAD_SHARE, LeaseTable, Owned, is_open_noted
from pyalluxio.worker.objects import steps, versions
from pyalluxio.worker.objects.contents import Contents, block_of
from pyalluxio.worker.objects.loaded_files import LoadedFiles
from pyalluxio.worker.objects.page import Page
from pyalluxio.worker.objects.pages import Pages
from pyalluxio.worker.objects.passed_folders import folder_in
from pyalluxio.worker.objects.questions import Questions
from pyalluxio.worker.objects.requests import Declined, Reader, Request, Requests, Unanswered
from pyalluxio.worker.objects.steps import Facts, Known, Outcome, RowState
from pyalluxio.worker.objects.wishes import Answer, Getter, Version, Wish
from pyalluxio.worker.rpc.read_stream import ReadStreams
from pyalluxio.worker.ufs.stored_ranges import StoredBlock
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

log = logging.getLogger(__name__)

QUESTIONS_MAX = 3  # for a lease; the first may bring one in which the path is an exception
STEPS_MAX = 10  # of one lookup; each has waited for something
FOLDERS_MAX = 10_000
LOAD_RETRIES = RetryPolicy.counted(8, 100, 4000).without_jitter()
LOOKS_MIN = 4  # in a folder, before lookups without reads are worth a lease
MISSING = Answer(None)


class _Lookup(Struct):
    """What one reader has tried so far. `request` is the last one that it has sent or shared."""

    reader: Reader
    outcome: Outcome = Outcome.NO_REQUEST
    request: Request | None = None
    has_asked_page: bool = False
    has_asked_permit: bool = False
    lease_count: int = 0

    def request_for(self, block_id: int) -> Request | None:
        """Return that request if it has found the version with an id."""
        return self.request if self.request is not None and self.request.block_id == block_id else None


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
        self.questions = Questions(table, renewals)
        self.pages = Pages(renewals, self.questions, mounts)
        self.requests = Requests(renewals, self.questions, self.pages, self._contents, reads.fetches, mounts)
        self._look_counts: BoundedMap[str, int] = BoundedMap(FOLDERS_MAX)

    async def find(self, identity: Identity, path: str, wish: Wish, get: Getter) -> Answer | None:
        """Return the answer for a path; None if the leader has to give it. Raises what `ends_with` accepts."""
        lookup = _Lookup(Reader(identity, path, wish, get))
        count_for(identity.user)
        try:
            found = await self._pursue(lookup)
            return await self._serve(lookup, found) if isinstance(found, Known) else found
        except Declined:
            pass
        except lmdb.Error as error:
            log.warning("The table of objects cannot be written, so readers ask the leader: %s", error)
        if wish.flags & (FETCHES | LOOKS):
            self._table.note_miss(path.encode())
        return None

    async def find_for_load(self, identity: Identity, path: str, listed: Version) -> tuple[StoredBlock, bytes] | None:
        """Return the block of a listed object, with its content if that was fetched; None if it needs an inode.

        A load has no better place to wait, so it is patient with the bucket and with the leader.

        Raises:   the error of the bucket; Unavailable: the leader does not answer.
        """
        get = partial(versions.get_object, self._mounts, is_brief=False)
        lookup = _Lookup(Reader(identity, path, Wish(FETCHES, 0, OWNED_BYTES_MAX), get, listed))
        count_for(identity.user)
        async for _ in Retry(LOAD_RETRIES):
            try:
                found = await self._pursue(lookup)
            except Unanswered:
                lookup.lease_count = 0
                lookup.has_asked_permit = False
                continue
            except (Declined, lmdb.Error):
                return None
            if not isinstance(found, Known):
                return None
            request = lookup.request_for(found.row.block_id)
            return block_of(path, found.row, found.form), request.content if request else b""
        raise Unavailable(f"The leader has given this worker no lease for {path}.")

    async def _pursue(self, lookup: _Lookup) -> Known | Answer:
        """Take steps until there is a row to serve, or another answer. Raises Declined."""
        path = lookup.reader.path
        for _ in range(STEPS_MAX):
            if not await self._renewals.is_running():
                raise Unanswered
            if is_backup(path):
                raise Declined
            match steps.next_step(facts := self._facts(lookup)):
                case steps.Serve(known) if known.row.length <= known.form.length_max:
                    return known
                case steps.ShareRequest():
                    await self._share_request(lookup)
                case steps.SendRequest(lease):
                    await self._send_request(lookup, lease, facts)
                case steps.GetPage(lease):
                    lookup.has_asked_page = True
                    await self.pages.get(lease, path)
                case steps.RecordListed(lease, page):
                    self._record_listed(lookup.reader, lease, page)
                case steps.PassFolder(lease, page) if folder := folder_in(page, lease, path):
                    return folder
                case steps.Missing():
                    return MISSING
                case steps.ConfirmAbsence(lease):
                    return await self._confirm_absence(lease, path)
                case steps.GetPermit(acls):
                    await self._get_permit(lookup, acls)
                case steps.GetIds():
                    await self._get_ids()
                case steps.GetLease():
                    if not (opening := await self._get_lease(lookup, facts)).isLeased:
                        return await self._from_status(lookup.reader, opening)
                case _:  # AskLeader, an object that is too long, or a folder whose id is taken
                    raise Declined
        raise Declined

    # --- the facts --------------------------------------------------------------------------------------------------

    def _facts(self, lookup: _Lookup) -> Facts:
        reader = lookup.reader
        catalog = self._catalog
        path = reader.path
        flags = reader.wish.flags
        row = catalog.get(path)
        known = None if row is None else Known(row, catalog.form_of(row))
        state = RowState.ABSENT if known is None else self._state_of(lookup, known)
        of_object = catalog.leases.covering(path)
        lease = of_object or (catalog.leases.covering(path, or_folder=True) if flags & PASSES_FOLDER else None)
        form = None if lease is None else lease.form
        if known is not None and state is RowState.CURRENT:
            form = known.form
        is_refused = form is not None and not self._table.may_read(reader.identity, path.encode(), form.acls)
        facts = Facts(
            name=paths.name(path),
            flags=flags,
            outcome=lookup.outcome,
            may_ask_page=not lookup.has_asked_page,
            state=state,
            known=known,
            fetched_bytes=self._fetched_bytes(lookup, known, lease),
            lease=lease,
            unpermitted=form.acls if form and is_refused else None,
            is_folder=lease is not of_object,
        )
        if lease is not None and not is_refused:
            self._add_leased_facts(facts, reader, lease)
        return facts

    def _add_leased_facts(self, facts: Facts, reader: Reader, lease: FolderLease) -> None:
        path = reader.path
        is_too_long = reader.listed is not None and reader.listed.length > lease.form.length_max
        facts.is_requested = path in self.requests.under_way
        facts.has_room = not is_too_long and (facts.known is not None or not self._catalog.is_full)
        facts.has_id = self.questions.has_ids()
        if facts.is_folder or facts.state in (RowState.ABSENT, RowState.VOID):
            facts.page = self.pages.kept(lease, path)
            facts.has_had_misses = self.pages.has_had_misses(path)
            facts.is_folder_missing = facts.known is None and not reader.listed and self.pages.is_folder_missing(path)
            facts.must_probe = facts.page is not None and reader.wish.is_open and self.pages.must_probe(lease, path)

    def _state_of(self, lookup: _Lookup, known: Known) -> RowState:
        reader = lookup.reader
        row = known.row
        catalog = self._catalog
        if catalog.is_void(reader.path, row):
            return RowState.VOID
        if row.xattr is None and reader.wish.flags & WITH_ATTRIBUTES:
            return RowState.OLD
        if known.form.mount_id in self._renewals.away_mounts:
            return RowState.CURRENT  # the leader would give the same answer, but only after a hand-over
        is_own_reply = lookup.outcome is Outcome.OWN and lookup.request_for(row.block_id) is not None
        if is_own_reply or versions.is_listed(row, reader.listed):
            return RowState.CURRENT  # however long that has taken
        age_s = known.form.age_s * (1 - AHEAD_SHARE if reader.wish.flags & IS_AHEAD else 1)
        return RowState.CURRENT if catalog.now_s() - row.confirmed_s < age_s else RowState.OLD

    def _fetched_bytes(self, lookup: _Lookup, known: Known | None, lease: FolderLease | None) -> int:
        """Return how much a GET should ask for; 0 if it is not wanted, or would probably be wasted."""
        reader = lookup.reader
        wish = lookup.reader.wish
        if not wish.flags & FETCHES or (lookup.request is not None and lookup.request.is_get):
            return 0
        if known is not None:
            is_wanted = known.row.length <= min(wish.fetched_bytes_max, known.form.block_size)
            return known.row.length if is_wanted and self._contents.are_needed(known.row.block_id, wish) else 0
        if lease is None:
            return 0
        limit = min(wish.fetched_bytes_max, lease.form.block_size)
        if reader.listed is not None:
            return min(reader.listed.length, limit)
        return steps.expected_bytes(self.requests.latest_lengths(lease, reader.path), limit)

    # --- hits and requests ------------------------------------------------------------------------------------------

    async def _serve(self, lookup: _Lookup, known: Known) -> Answer:
        identity = lookup.reader.identity
        path = lookup.reader.path
        wish = lookup.reader.wish
        row = known.row
        form = known.form
        if is_open_noted(row, form, wish.flags):
            versions.note_open(row, form, wish.flags)
            self._catalog.put(path, row, form)
        owned = Owned(path.encode(), row, form, self._catalog.head.places, self._table.head())
        if (request := lookup.request_for(row.block_id)) is not None and request.content:
            part = wish.part_of(row.length)
            file = owned.leased(None, identity, with_status=bool(wish.flags & WITH_STATUS or not part))
            await self._contents.use(block_of(path, row, form), request.content, wish, identity.user)
            if lookup.outcome is Outcome.OWN:
                return Answer(file, is_fetched=True, is_own_get=True)
            return Answer(file, is_fetched=True, data=request.content[part.start : part.stop])
        directory = self._contents.directory_of(row.block_id)
        file = owned.leased(directory, identity)
        if directory is not None or not wish.flags & FETCHES:
            return Answer(file)
        return Answer(file, is_fetched=True, data=await self._contents.read(file, wish))

    async def _share_request(self, lookup: _Lookup) -> None:
        request = lookup.request = self.requests.under_way[lookup.reader.path]
        await asyncio.wait((request.ended,))
        lookup.outcome = Outcome.SHARED_MISSING if request.is_missing else Outcome.SHARED

    async def _send_request(self, lookup: _Lookup, lease: FolderLease, facts: Facts) -> None:
        """A reader that has the id of the block already waits for this GET, too."""
        refetched = facts.known if facts.fetched_bytes else None
        with self._fetches.loading(refetched.row.block_id, is_patient=True) if refetched else nullcontext():
            lookup.request = await self.requests.send(lookup.reader, lease, facts.fetched_bytes)
        lookup.outcome = Outcome.OWN_MISSING if lookup.request.is_missing else Outcome.OWN

    # --- pages ------------------------------------------------------------------------------------------------------

    def _record_listed(self, reader: Reader, lease: FolderLease, page: Page) -> None:
        version = page.versions[paths.name(reader.path)]
        self.requests.note_length(reader, lease, version.length)
        if version.length > lease.form.length_max:
            raise Declined
        if not versions.record(self._catalog, lease, reader.path, version, page.confirmed_s, flags=reader.wish.flags):
            raise Declined

    async def _confirm_absence(self, lease: FolderLease, path: str) -> Answer:
        if not await self.requests.is_absent(lease, path):
            self.pages.drop(paths.parent(path))
            raise Declined
        self.pages.note_missing(lease, path, is_open=True)
        return MISSING  # as it was when the reader asked

    # --- the leader -------------------------------------------------------------------------------------------------

    async def _ask(self, question: pb.Question) -> pb.Opening:
        if (opening := await self.questions.ask(question)) is None:
            raise Unanswered
        return opening

    async def _get_permit(self, lookup: _Lookup, acls: bytes) -> None:
        """Without ACLs, the path is beyond the limits of the reader's token."""
        if not acls or lookup.has_asked_permit:
            raise Declined
        lookup.has_asked_permit = True
        question = lookup.reader.question()
        question.acls = acls
        await self._ask(question)

    async def _get_ids(self) -> None:
        await self.questions.ask(pb.Question())
        if not self.questions.has_ids():
            raise Unanswered

    async def _get_lease(self, lookup: _Lookup, facts: Facts) -> pb.Opening:
        folder = paths.parent(lookup.reader.path)
        lookup.lease_count += 1
        if lookup.lease_count > QUESTIONS_MAX:
            raise Declined
        if not (facts.flags & FETCHES or facts.known or self._is_worth_a_lease(folder)):
            raise Declined
        if (opening := await self._ask(lookup.reader.question())).isLeased:
            self._look_counts.pop(folder, None)
        return opening

    def _is_worth_a_lease(self, folder: str) -> bool:
        """Ask ever more seldom in vain: the leader has to answer for an inode anyway."""
        count = self._look_counts[folder] = self._look_counts.get(folder, 0) + 1
        return count >= LOOKS_MIN and (count.bit_count() == 1 or count <= 4 * LOOKS_MIN)

    async def _from_status(self, reader: Reader, opening: pb.Opening) -> Answer:
        if (answer := await self._loaded.answer(reader.identity, opening, reader.wish, reader.get)) is None:
            raise Declined
        return answer
