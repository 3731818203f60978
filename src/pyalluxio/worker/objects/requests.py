"""Sends the GET or HEAD of a lookup, and writes the row from its reply.

Rule 1: a reply counts only if no claim has come since the request, and no page that shows another version.
Rule 2: a version that the leader's listings may lack is reported before a reader gets it.
Rule 3: after a claim, a slow GET goes on for the read of the block that the leader names. So none is sent twice.
Rule 4: readers do not wait for a bucket that has failed, until it answers a probe. A load does wait.
"""

from __future__ import annotations

import asyncio
import logging
from collections import deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import FINAL_IN_STORAGE, AlluxioError
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.patience import briefly
from pyalluxio.wire.auth import users
from pyalluxio.wire.auth.sasl import Identity
from pyalluxio.wire.blocks.read_frames import FETCHES, IS_AHEAD, STORAGE_WAIT_S, WITH_ATTRIBUTES
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.worker.leases.folder_leases import FolderLease
from pyalluxio.worker.leases.object_table import Row
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.objects import versions
from pyalluxio.worker.objects.contents import Contents, block_of
from pyalluxio.worker.objects.pages import Pages
from pyalluxio.worker.objects.questions import Questions
from pyalluxio.worker.objects.wishes import Get, Getter, Version, Wish
from pyalluxio.worker.ufs.fetches import Fetches
from pyalluxio.worker.ufs.ufs_mounts import UfsMounts

log = logging.getLogger(__name__)

MOUNTS_MAX = 1000
# The lengths of the latest objects are kept for so many folders and mounts.
PLACES_MAX = 5000
LENGTHS_KEPT = 4
HEAD_TIMEOUT_S = STORAGE_WAIT_S - 1
PAUSE_S = 2.0
# Of the GETs under way. Most objects are far shorter than what is requested, and take no more than their length.
REQUESTED_BYTES_MAX = 1 << 30
NO_GET = Get(0, "", 0, with_attributes=False)


class Declined(Exception):
    """The reader has to ask the leader."""


class Unanswered(Declined):
    """The leader has not answered this worker in time."""


class Reader(Struct):
    """Who wants what.

    get     sends a GET from the reader's process
    listed  only for a load: what the leader's listing has shown
    """

    identity: Identity
    path: str
    wish: Wish
    get: Getter
    listed: Version | None = None

    def question(self) -> pb.Question:
        flags = 0 if self.listed else self.wish.flags  # a load has no use for the status of an inode
        return pb.Question(path=self.path, user=users.holder_of(self.identity), flags=flags)


class Request:
    """A request to the bucket, and afterwards its result.

    ended     is done when readers need not wait for it any more
    left      is done when it is no longer under way
    block_id  of the `content`
    """

    version: Version | None = None
    is_void = False
    is_missing = False
    block_id = 0
    content = b""
    _keep_late: Callable[[Version | None], None] | None = None

    def __init__(self, get: Get, contents: Contents) -> None:
        self.get = get
        self.is_get = get.length_max > 0
        self.ended: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.left: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self.listed_meanwhile: list[Version | None] = []
        self._contents = contents

    def is_overtaken(self) -> bool:
        """Return whether a page has shown something else than the reply. Either of them may be the newer one."""
        found = self.version
        return not all(each is found or versions.is_listed(found, each) for each in self.listed_meanwhile)

    def void(self) -> None:
        """Leave the path to the leader, and the content to the readers of the block that it gets there."""
        if not self.is_void:
            self.is_void = True
            self._keep_late = self._contents.expect_late(self.get) if self.is_get else None
            self.ended.set_result(None)

    def end(self) -> None:
        if self._keep_late is not None:
            self._keep_late(self.version)
        self.left.set_result(None)
        if not self.is_void:
            self.ended.set_result(None)


class Requests:
    """Those of one worker. The coroutines raise Declined, and the errors that the reader's wish `ends_with`."""

    def __init__(
        self,
        renewals: Renewals,
        questions: Questions,
        pages: Pages,
        contents: Contents,
        fetches: Fetches,
        mounts: UfsMounts,
    ) -> None:
        self.under_way: dict[str, Request] = {}  # by path
        self._renewals = renewals
        self._catalog = renewals.catalog
        self._questions = questions
        self._pages = pages
        self._contents = contents
        self._fetches = fetches
        self._mounts = mounts
        self._requested_bytes = 0
        self._lengths: BoundedMap[str | int, deque[int]] = BoundedMap(PLACES_MAX)  # by folder, and by the id of a mount
        self._probe_s: BoundedMap[int, float] = BoundedMap(MOUNTS_MAX)  # when a mount that has failed is tried again

    def latest_lengths(self, lease: FolderLease, path: str) -> Sequence[int]:
        """Return those of the objects that were read beside a path, or else one that was listed, or its mount's."""
        folder = paths.parent(path)
        if lengths := self._lengths.get(folder):
            return lengths
        if lease.listed_bytes and lease.top in (path, folder):
            return (lease.listed_bytes,)
        return self._lengths.get(lease.form.mount_id) or ()

    def note_length(self, reader: Reader, lease: FolderLease, length: int) -> None:
        if reader.wish.flags & FETCHES:
            for place in (paths.parent(reader.path), lease.form.mount_id):
                lengths = self._lengths.use(place) or deque(maxlen=LENGTHS_KEPT)
                lengths.append(length)
                self._lengths[place] = lengths

    async def send(self, reader: Reader, lease: FolderLease, fetched_bytes: int) -> Request:
        """Send a GET, or a HEAD if no bytes are wanted, and record its result."""
        path = reader.path
        form = lease.form
        flags = reader.wish.flags
        get = Get(form.mount_id, form.ufs_path(path), fetched_bytes, bool(reader.listed or flags & WITH_ATTRIBUTES))
        if self._requested_bytes + fetched_bytes > REQUESTED_BYTES_MAX or (not reader.listed and self._has_failed(get)):
            raise Declined
        with self.holding(path, get) as request:
            asked = self._renewals.now()
            asked_s = self._catalog.now_s()
            request.version = await self._ask_bucket(reader, request)
            self._require_valid(request)
            page_age_s = min(form.age_s, self._renewals.now().own_s - lease.listed_s)
            old = self._catalog.get(path)
            is_news = versions.may_be_news(old, request.version, page_age_s)
            if is_news and not versions.is_listed(request.version, reader.listed):
                await self._report(reader, request)
            self._record(reader, lease, request, asked_s)
            if old is not None and not is_news and not request.is_get:
                self._renewals.note_check(path, asked, has_waited=not flags & IS_AHEAD, is_owned=True)
            return request

    @contextmanager
    def holding(self, path: str, get: Get = NO_GET) -> Iterator[Request]:
        """Give the one request for a path that has none under way. Claims and pages reach it, and lookups wait."""
        request = self.under_way[path] = Request(get, self._contents)
        self._catalog.leases.requests[path] = request.void
        self._pages.listed_meanwhile[path] = request.listed_meanwhile
        self._requested_bytes += get.length_max
        try:
            yield request
        finally:
            self._requested_bytes -= get.length_max
            self._catalog.leases.requests.pop(path, None)
            del self._pages.listed_meanwhile[path]
            del self.under_way[path]
            request.end()

    async def is_absent(self, lease: FolderLease, path: str) -> bool:
        """Return whether the bucket says in time that it has neither an object nor a folder at a path."""
        with suppress(AlluxioError, TimeoutError), briefly():
            async with asyncio.timeout(HEAD_TIMEOUT_S):
                ufs = await versions.bucket_of(self._mounts, lease.form.mount_id)
                return not (await ufs.may_exist(ufs_path := lease.form.ufs_path(path)) and await ufs.status(ufs_path))
        return False

    def _has_failed(self, get: Get) -> bool:
        """Apply rule 4, and begin a probe if one is due."""
        if (probe_s := self._probe_s.get(get.mount_id)) is not None and now_s() >= probe_s:
            self._probe_s[get.mount_id] = now_s() + HEAD_TIMEOUT_S + PAUSE_S
            self._fetches.start(self._probe(get), "probe-bucket")
        return probe_s is not None

    async def _probe(self, get: Get) -> None:
        with suppress(TimeoutError):
            with suppress(*FINAL_IN_STORAGE):
                await self._head(get)
            self._probe_s.pop(get.mount_id, None)

    async def _head(self, get: Get, known: Row | None = None) -> Version | None:
        async with asyncio.timeout(HEAD_TIMEOUT_S):
            return await versions.head_object(self._mounts, get, known)

    async def _ask_bucket(self, reader: Reader, request: Request) -> Version | None:
        get = request.get
        try:
            async with self._mounts.reading(get.mount_id):
                return await (reader.get(get) if request.is_get else self._head(get, self._catalog.get(reader.path)))
        except (AlluxioError, TimeoutError) as error:
            is_answer = reader.wish.ends_with(error) or (reader.listed and isinstance(error, AlluxioError))
            if is_answer and request.is_get and not request.is_void:
                raise
            log.debug("The leader has to look up %s: %r", get.ufs_path, error)
            if not (isinstance(error, FINAL_IN_STORAGE) or request.is_void):
                self._probe_s[get.mount_id] = now_s()
            raise Declined from None

    def _require_valid(self, request: Request) -> None:
        """Apply rule 1. A worker without a holder hears of no claims."""
        if request.is_void or request.is_overtaken() or not self._renewals.last.holder:
            request.void()
            raise Declined

    async def _report(self, reader: Reader, request: Request) -> None:
        """Apply rule 2, and then rule 1 again. A claim ends the wait, so the new block's readers find the content."""
        question = reader.question()
        question.seen.SetInParent()  # it stays empty for an object that is gone
        if (version := request.version) is not None:
            question.seen.lengthBytes = version.length
            question.seen.modifiedMs = version.modified_ms
            question.seen.contentHash = version.content_hash
        reply = self._questions.ask(question)
        await asyncio.wait((reply, request.ended), return_when=asyncio.FIRST_COMPLETED)
        opening = None if request.is_void else reply.result()
        if opening is None and not request.is_void:
            raise Unanswered
        if opening is None or opening.wasNews:
            self._pages.drop(paths.parent(reader.path))
        self._require_valid(request)

    def _record(self, reader: Reader, lease: FolderLease, request: Request, asked_s: float) -> None:
        path = reader.path
        version = request.version
        form = lease.form
        if version is None or not versions.is_usable(version):
            if (old := self._catalog.get(path)) is not None:
                self._catalog.remove([(path, old)])
            if version is not None:
                raise Declined
            request.is_missing = True
            self._pages.note_missing(lease, path, is_open=reader.wish.is_open)
            return
        if (row := versions.record(self._catalog, lease, path, version, asked_s, flags=reader.wish.flags)) is None:
            request.void()
            raise Declined
        self.note_length(reader, lease, row.length)
        request.block_id = row.block_id
        block = block_of(path, row, form)
        is_wanted = row.length <= form.length_max
        request.content = self._contents.arrived(
            block, form.mount_uri, version, reader.identity.user, is_wanted=is_wanted
        )
