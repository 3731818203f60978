"""`OwnerService`: the leader's calls about the objects that this worker owns, and the upkeep of their catalog."""

from __future__ import annotations

import asyncio
import math
from collections.abc import Awaitable, Callable
from contextlib import suppress
from functools import partial
from heapq import nlargest

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, FailedPrecondition, InvalidArgument
from pyalluxio.ids import file_id_of_block
from pyalluxio.ufs.key_order import END
from pyalluxio.ufs.stored_etag import WRITTEN_ETAG, etag_of
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import PAGES_PER_CALL, PATH_BYTES_MAX, folder_bit, has_slot
from pyalluxio.wire.server.handlers import Call
from pyalluxio.worker.leases.catalog import STEP_ROWS
from pyalluxio.worker.leases.object_table import Row
from pyalluxio.worker.leases.renewals import Renewals
from pyalluxio.worker.leases.tenure import CLOCK_RATE_MIN
from pyalluxio.worker.objects import versions
from pyalluxio.worker.objects.cached_objects import CachedObjects
from pyalluxio.worker.objects.loads import ObjectLoads
from pyalluxio.worker.objects.page import Page
from pyalluxio.worker.objects.pages import Pages
from pyalluxio.worker.ufs.fetches import Fetches

UPKEEP_S = 1.0
SWEEPS_MAX = 40
REMOVE_TIMEOUT_S = 1.0
# A tree without objects is given back, so that its writers need no claims; but not so soon after it was asked for.
KEPT_EMPTY_S = 60.0
# Leases are not narrowed while readers keep entering new folders, since each of those would then need a new lease.
SETTLED_S = 2.0


class OwnerService:
    """report  tells the leader about the new blocks of this worker"""

    def __init__(
        self,
        renewals: Renewals,
        pages: Pages,
        fetches: Fetches,
        loads: ObjectLoads,
        report: Callable[[], Awaitable[None]],
    ) -> None:
        self._renewals = renewals
        self._catalog = renewals.catalog
        self._pages = pages
        self._fetches = fetches
        self._report = report
        self._used_count = 0  # of folders
        self._entered_s = -math.inf  # when that has last been seen to rise
        cached = CachedObjects(renewals.catalog, fetches, self._check_holder)
        self.find_objects = cached.find_objects
        self.free_objects = cached.free_objects
        self.load_objects = loads.load_objects
        self.check_loaded = loads.check_loaded

    async def hand_over(self, request: pb.HandOverRequest, call: Call) -> pb.OwnerResponse:
        self._check_holder(request.holder)
        catalog = self._catalog
        if not request.isPreview and self._rows_for(request, count_max=1):
            await self._renewals.catch_up()  # after a pause the leader has gone on, and would drop the blocks
            self._check_holder(request.holder)
        rows = self._rows_for(request, count_max=STEP_ROWS)
        reply = pb.OwnerResponse(hasMore=len(rows) == STEP_ROWS)
        if request.isPreview:
            if not request.previewsAll:
                rows = nlargest(1, rows, key=lambda each: (not catalog.is_void(*each), each[1].confirmed_s))
            for path, row in rows:
                self._describe(reply.objects.add(path=path), row)
            return reply
        if request.HasField("range"):
            folder = paths.parse(request.range.folder)
        else:
            folder = paths.parent(path := paths.parse(request.path))
            catalog.leases.claim(path, is_tree=False)
        for path, row in rows:
            catalog.leases.claim(path, is_tree=False)
            self._describe(reply.objects.add(path=path), row)
        catalog.remove(rows, keeps_blocks=True)
        self._finish(reply, folder)
        self._narrow(reply, [request.range])
        block_ids = [row.block_id for _, row in rows]
        try:
            await self._fetches.until_kept(block_ids)
        finally:
            has_blocks = [self._fetches.blocks.store.disclose(block_id) for block_id in block_ids]
        if any(has_blocks):
            await self._report()
        return reply

    def _rows_for(self, request: pb.HandOverRequest, count_max: int) -> list[tuple[str, Row]]:
        if request.HasField("range"):
            wanted = request.range
            folder = paths.parse(wanted.folder)
            return self._catalog.rows(
                folder, wanted.after, wanted.upto, recursive=wanted.isRecursive, count_max=count_max
            )
        path = paths.parse(request.path)
        row = self._catalog.get(path) if len(path.encode()) <= PATH_BYTES_MAX else None
        return [] if row is None else [(path, row)]

    def _describe(self, owned: pb.OwnedObject, row: Row) -> None:
        catalog = self._catalog
        version = owned.version
        owned.ufsPath = catalog.form_of(row).ufs_path(owned.path)
        owned.fileId = file_id_of_block(row.block_id)
        version.lengthBytes = row.length
        version.modifiedMs = row.modified_ms
        version.contentHash = row.content_hash
        version.isHashOpaque = row.is_hash_opaque
        owned.accessedMs = row.accessed_ms
        owned.isUnopened = row.is_unopened
        version.xattr.update(row.xattr or {})
        if row.is_written:
            version.xattr[WRITTEN_ETAG] = etag_of(row.content_hash, is_opaque=row.is_hash_opaque)
        owned.permissions.CopyFrom(catalog.form_of(row).permissions)
        owned.mountPointId = catalog.form_of(row).mount_point_id
        age_s = (catalog.now_s() - row.confirmed_s) / CLOCK_RATE_MIN
        if catalog.is_void(owned.path, row):
            owned.voidAgeS = math.inf if catalog.is_bypassed(owned.path, row) else age_s
            if catalog.head.has_moved(owned.path.encode(), row):
                owned.formerHolder = self._renewals.last.holder
        else:
            owned.ageS = age_s

    async def sum_folders(self, request: pb.FolderSumsRequest, call: Call) -> pb.FolderSums:
        self._check_holder(request.holder)
        sums = self._fetches.blocks.store.unreported
        folders = dict(sums.folder_bytes.most_common(request.largestCount))
        folders |= {folder: sums.folder_bytes[folder] for folder in request.folders if folder in sums.folder_bytes}
        return pb.FolderSums(mounts=sums.mount_bytes, folders=folders)

    async def compare_page(self, request: pb.Page, call: Call) -> pb.OwnerResponse:
        if len(request.more) >= PAGES_PER_CALL:
            raise InvalidArgument(f"The call has {1 + len(request.more)} pages; send at most {PAGES_PER_CALL}.")
        reply = await self._compare(request)
        for page in request.more:
            reply.more.append(await self._compare(page))
        self._narrow(reply, [page.listing for page in (request, *request.more)])
        return reply

    async def _compare(self, request: pb.Page) -> pb.OwnerResponse:
        """A row that differs becomes void, and the reply names it. Its next reader finds out which version is right."""
        self._check_holder(request.holder)
        catalog = self._catalog
        listing = request.listing
        reply = pb.OwnerResponse()
        columns = request.lengths, request.modifiedMs, request.hashes, request.areHashesOpaque
        if any(len(column) != len(request.names) for column in columns):
            raise InvalidArgument(f"The page has {len(request.names)} names; each of its columns needs as many values.")
        folder = paths.parse(listing.folder)
        after = listing.after
        confirmed_s = -math.inf
        if request.leadership == self._renewals.last.leadership:
            confirmed_s = min(catalog.now_s(), self._renewals.own_time_of(listing.askedS) + catalog.head.shift_s)
        page = Page(request, confirmed_s)
        self._pages.note_shown(page, recursive=listing.isRecursive)
        if not listing.isRecursive:
            await self._void_lacking_folders(request.holder, page)
        next_rows = partial(catalog.rows, folder, upto=listing.upto, recursive=listing.isRecursive)
        while not request.hasOnlyFolders and (rows := next_rows(after)):
            for path, row in rows:
                version = page.versions.get(after := paths.relative(path, folder))
                if version is not None:
                    versions.adopt_time(row, version)
                if version is not None and versions.is_unchanged(row, version):
                    if catalog.head.has_moved(path.encode(), row):
                        continue  # its present worker may see a newer version at any time
                    reply.confirmedCount += 1
                    row.confirmed_s = max(row.confirmed_s, confirmed_s)
                    row.is_listed = True
                    row.xattr = versions.attributes_after(row, version)
                elif page.has_slot_of(path):
                    if version is not None and row.confirmed_s > -math.inf:
                        reply.objects.add(path=path, voidAgeS=catalog.now_s() - row.confirmed_s)
                    row.stamp = 0
                    row.confirmed_s = -math.inf
            catalog.update(rows)
            await asyncio.sleep(0)
            self._check_holder(request.holder)
        self._finish(reply, folder)
        return reply

    async def _void_lacking_folders(self, holder: int, page: Page) -> None:
        catalog = self._catalog
        after = page.after
        while rows := catalog.rows(page.folder, after, page.upto + END, count_max=1):
            name, slash, _ = paths.relative(rows[0][0], page.folder).partition("/")
            if name + slash > page.upto:
                return
            after = name + slash + END if slash else name
            if slash and name + slash > page.after and name not in page.folders:
                catalog.claim(paths.join(page.folder, name), is_tree=True)
                await asyncio.sleep(0)
                self._check_holder(holder)

    def _check_holder(self, holder: int) -> None:
        """Addresses are reused, but the number of a holder is known only to it and its own cluster."""
        if not holder or holder != self._renewals.last.holder:
            raise FailedPrecondition(
                f"This worker is not the holder {holder} of leases. Only its leader may call this."
            )

    def _finish(self, reply: pb.OwnerResponse, folder: str) -> None:
        """Give back an empty tree around a folder, and name the forgotten ones: the leader will not ask again."""
        reply.vacated = self._vacate(folder)
        top = reply.vacated or folder
        forgotten = self._catalog.forgotten
        reply.forgotten.extend(each for each in forgotten if paths.has_prefix(each, top) or paths.has_prefix(top, each))

    def _narrow(self, reply: pb.OwnerResponse, listings: list[pb.Listing]) -> None:
        """Narrow the leases to the used folders, if that would have spared the leader one of these listings."""
        leases = self._catalog.leases
        bits = (folder_bit(listing.folder) for listing in listings if listing.takesUsedFolders)
        if not all(has_slot(leases.used.bits, bit) for bit in bits) and self._has_settled():
            reply.usedFolders = leases.narrow()

    def _has_settled(self) -> bool:
        """Return whether readers have lately stayed in the folders that they had used before."""
        self._note_used_folders()
        unsettled_s = max(self._entered_s, self._catalog.leases.asked_s(paths.ROOT))
        return self._renewals.now().own_s >= unsettled_s + SETTLED_S

    def _note_used_folders(self) -> None:
        if (count := len(self._catalog.leases.used.folders)) != self._used_count:
            self._used_count = count
            self._entered_s = self._renewals.now().own_s

    def _vacate(self, folder: str) -> str:
        """Give back the highest tree around a folder that has no objects, and return it; "" if there is none."""
        catalog = self._catalog
        top = ""
        now_s = self._renewals.now().own_s
        for above in paths.upwards(folder) if len(folder.encode()) <= PATH_BYTES_MAX else ():
            is_new = catalog.leases.asked_s(above) > now_s - KEPT_EMPTY_S
            if is_new or catalog.get(above) or catalog.rows(above, count_max=1) or catalog.leases.requests_in(above):
                break
            top = above
        if top:
            catalog.leases.claim(top, is_tree=True)
        return top

    async def run(self, places: Callable[[], list[tuple[bytes, bool]]]) -> None:
        """Drop old rows, and the blocks that have none, until cancelled. places  see `ObjectsHead`"""
        catalog = self._catalog
        blocks = self._fetches.blocks
        while True:
            if catalog.environment is not None:
                catalog.set_places(places())
                self._note_used_folders()
                for _ in range(SWEEPS_MAX):
                    if not (catalog.drop_released() or catalog.sweep()):
                        break
                    await asyncio.sleep(0)
            for _ in range(len(catalog.unwanted)):
                block_id = catalog.unwanted.popleft()
                if blocks.store.has_blocks_of(file_id_of_block(block_id)):
                    with suppress(AlluxioError):  # it is in use; the leader will free it as unknown
                        await blocks.remove(block_id, REMOVE_TIMEOUT_S)
                blocks.store.disclose(block_id)
            await asyncio.sleep(UPKEEP_S)
