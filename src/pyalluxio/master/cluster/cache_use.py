"""What the cache does for each mount, top-level folder and user: the part that needs the namespace.

Every master looks up the files of the reads that workers report, a bounded number each second. So a standby has the
figures, too, when it takes over.

Cached bytes come from a census: a walk over all cached blocks in small steps. Counters that follow each change would be
wrong after a folder is moved, or changes its owner, and would have to be rebuilt by the same walk. A census only runs
when the figures are requested and something has changed since the last one.

Objects without inodes are summed by their workers (`owned_bytes.py`). Their folder may have no inode either; its row
then goes by its path until it gets one.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Awaitable, Callable, Collection, Hashable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, suppress
from itertools import islice
from typing import TypeVar

from msgspec import Struct, field

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath, Unavailable
from pyalluxio.ids import ROOT_INODE_ID, file_id_of_block, sequence_number
from pyalluxio.master.blocks.block_master import BlockMaster
from pyalluxio.master.blocks.workers import WorkerState
from pyalluxio.master.cluster.cluster_reads import ROWS_MAX, ClusterReads, Folder, Place, Use, UseTable
from pyalluxio.master.cluster.owned_bytes import OwnedBytes
from pyalluxio.master.namespace.sync.revalidation import Revalidation
from pyalluxio.master.ops import checks
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.acl import EXECUTE, READ
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import ancestors, inode_at, lookup, path_of
from pyalluxio.master.state.tx import BLOCKS, INODES, ReadTx, View
from pyalluxio.obs.exposition import Samples
from pyalluxio.obs.read_counts import OWNED, Origin, ReadCounts
from pyalluxio.ufs.limits import REQUESTS
from pyalluxio.wire.gen import cache_use_pb2 as pb
from pyalluxio.wire.gen.quota_pb2 import QuotaReport

K = TypeVar("K", bound=Hashable)

INTERVAL_S = 0.5
FILES_PER_INTERVAL = 500
# Records that are read in one step of the event loop: about 2 ms.
STEP_READS = 200
# Between two steps of a census; the first is used while a caller waits, and until there are figures at all.
HURRIED_PAUSE_S, PAUSE_S = 0.004, 0.06
CENSUS_WAIT_S = 2.0
CENSUS_KEYS_MAX, CENSUS_KEYS_KEPT = 10_000, 500
FOLDERS_KNOWN_MAX = 20_000
AGE_COSTS_MAX = 5
_INT64_MAX = (1 << 63) - 1


class Census(Struct):
    """The bytes on the workers, each replica counted; `owners` is by folder and the owner of the file."""

    began_ms: int
    version: int
    total_bytes: int = 0
    is_complete: bool = True  # every worker has answered
    mounts: Counter[Folder] = field(default_factory=Counter)
    folders: Counter[Folder] = field(default_factory=Counter)
    owners: Counter[tuple[Folder, str]] = field(default_factory=Counter)


class _Places:
    """Finds the places of files. It remembers those of folders, so it serves one pass only."""

    def __init__(self) -> None:
        self.read_count = 0
        self._of_folders: dict[int, Place] = {ROOT_INODE_ID: Place(ROOT_INODE_ID, ROOT_INODE_ID)}

    def file(self, tx: ReadTx, file_id: int) -> Inode | None:
        """Return a file. A scan passes by the store's cache of inodes, which is for the files that clients ask for."""
        self.read_count += 1
        if not 0 < file_id < _INT64_MAX:
            return None
        found = [inode for _, inode in tx.scan(INODES, file_id, file_id + 1)]
        return found[0] if found else None

    def at(self, tx: ReadTx, folder: str) -> tuple[Place, str] | None:
        """Return the place of the files in a folder that may have no inode, and the owner that they would get."""
        try:
            found = lookup(tx, paths.parse(folder))
        except (InvalidPath, Unavailable):
            return None
        self.read_count += 2 * len(found.inodes)
        if not found.deepest.is_directory:
            return None
        place = self.of(tx, found.deepest.id)
        if place.folder_id == place.mount_id and not found.is_complete:
            place = Place(place.mount_id, found.path_of(len(found.inodes)))
        return place, found.deepest.owner

    def of(self, tx: ReadTx, parent_id: int) -> Place:
        known, unknown, at = self._of_folders, [], parent_id
        if len(known) > FOLDERS_KNOWN_MAX:
            known = self._of_folders = {ROOT_INODE_ID: known[ROOT_INODE_ID]}
        while at not in known and (folder := tx.get(INODES, at)) is not None:
            unknown.append(folder)
            at = folder.parent_id
        self.read_count += len(unknown)
        place = known.get(at, known[ROOT_INODE_ID])
        for folder in reversed(unknown):
            if folder.mount_point:
                place = Place(folder.id, folder.id)
            elif place.folder_id == place.mount_id:
                place = Place(place.mount_id, folder.id)
            known[folder.id] = place
        return place

    def steps(self, view: Callable[[], View], ids: Iterable[K], visit: Callable[[ReadTx, K], None]) -> Iterator[None]:
        """Visit each id with a view of the state; yields, with the view closed, whenever a step has read enough."""
        rest = iter(ids)
        while True:
            limit = self.read_count + STEP_READS
            with view() as tx:
                for each in rest:
                    visit(tx, each)
                    self.read_count += 1
                    if self.read_count >= limit:
                        break
                else:
                    return
            yield


class CacheUse:
    """The figures of one master; `run` it in every role."""

    def __init__(
        self,
        reads: ClusterReads,
        blocks: BlockMaster,
        view: Callable[[], View],
        version: Callable[[], int],
        shares_of: Callable[[ReadContext, bool, Callable[[str], str | None]], QuotaReport | None],
        revalidation: Revalidation,
        ask_owners: Callable[[Collection[str]], Awaitable[OwnedBytes]],
    ) -> None:
        """view       opens the committed state
        version    rises whenever the namespace or the blocks of a worker change
        shares_of  returns the quotas that a reader may see, given whether it may see paths at all
        """
        self.reads = reads
        self.census: Census | None = None
        self._shares_of = shares_of
        self._revalidation = revalidation
        self._blocks = blocks
        self._view = view
        self._version: Callable[[], int] = lambda: version() + blocks.registry.owned_version
        self._ask_owners = ask_owners
        self._not_found = ReadCounts[Origin]()
        self._is_wanted = asyncio.Event()
        self._has_counted = asyncio.Event()
        self._waiting_count = 0

    # --- reads ------------------------------------------------------------------------------------------------------

    async def run(self) -> None:
        """Add the reported reads to the rows of their folders, until cancelled."""
        while True:
            await asyncio.sleep(INTERVAL_S)
            await self.place_reads()

    async def place_reads(self) -> None:
        reads, since_ms = self.reads, self.reads.since_ms
        counts, reads.waiting = reads.waiting, ReadCounts()
        again, self._not_found = self._not_found, ReadCounts()
        if counts.row_count or again.row_count:
            counts.thin(FILES_PER_INTERVAL)
            finder, places = _Places(), {}

            def visit(tx: ReadTx, origin: Origin) -> None:
                file_id, folder = origin
                if (file := finder.file(tx, file_id)) is not None:
                    places[origin] = finder.of(tx, file.parent_id)
                elif folder and (found := finder.at(tx, folder)) is not None:
                    # A client must not be able to invent rows, which become the labels of metrics.
                    key = found[0].folder_id
                    if file_id == OWNED or isinstance(key, int) or key in reads.folders.rows:
                        places[origin] = found[0]

            origins = {origin: None for part in (counts, again) for _, _, files in part for origin in files}
            for _ in finder.steps(self._view, origins, visit):
                await asyncio.sleep(0)
            if reads.since_ms != since_ms:  # cleared meanwhile
                return
            # A worker may report a new file before this master has applied its entry. It gets one more chance.
            for user, kind, files in counts:
                for origin in [each for each in files if each not in places]:
                    self._not_found.add(user, kind, origin, files.pop(origin))
            reads.place(again, places)
            reads.place(counts, places)
        reads.upkeep(self._blocks.clock.now_ms(), self._capacity_bytes())

    def _capacity_bytes(self) -> int:
        return sum(self._blocks.registry.capacity_on_tiers().values())

    # --- cached bytes -----------------------------------------------------------------------------------------------

    async def take_censuses(self) -> None:
        """Count the cached bytes whenever `refresh` asks for it, until cancelled."""
        while True:
            await self._is_wanted.wait()
            self._is_wanted.clear()
            census = Census(self._blocks.clock.now_ms(), self._version())
            if self.census is None or self.census.version != census.version or not self.census.is_complete:
                for _ in self._count(census):
                    await asyncio.sleep(HURRIED_PAUSE_S if self._waiting_count or self.census is None else PAUSE_S)
                await self._count_owned(census)
                self.census = census
            counted, self._has_counted = self._has_counted, asyncio.Event()
            counted.set()

    async def refresh(self, wait_s: float = 0.0) -> None:
        """Bring the rows up to date; wait at most `wait_s` for a new count of the cached bytes, if one is needed."""
        if self.reads.waiting.row_count:
            await self.place_reads()
        version = self._version()
        if self.census is not None and self.census.version == version and self.census.is_complete:
            self.census.began_ms = self._blocks.clock.now_ms()
            return
        self._is_wanted.set()
        if not wait_s:
            return
        self._waiting_count += 1
        try:
            with suppress(TimeoutError):
                async with asyncio.timeout(wait_s):
                    while self.census is None or self.census.version < version:
                        await self._has_counted.wait()
        finally:
            self._waiting_count -= 1

    def _count(self, census: Census) -> Iterator[None]:
        locations, partial, finder = self._blocks.registry.blocks, self._blocks.registry.partial, _Places()
        file: Inode | None = None

        def add(tx: ReadTx, block_id: int, replica_count: int, held_bytes: int) -> None:
            nonlocal file
            if file is None or file.id != file_id_of_block(block_id):
                file = finder.file(tx, file_id_of_block(block_id))
            if file is None or not (count := replica_count * _block_bytes(tx, file, block_id) + held_bytes):
                return
            place = finder.of(tx, file.parent_id)
            census.total_bytes += count
            _add(census.mounts, place.mount_id, count)
            _add(census.folders, place.folder_id, count)
            _add(census.owners, (place.folder_id, file.owner), count)

        def add_whole(tx: ReadTx, block_id: int) -> None:
            add(tx, block_id, len(locations.of(block_id)), 0)

        def add_partial(tx: ReadTx, block_id: int) -> None:
            add(tx, block_id, 0, sum(pages.held_bytes for pages in partial.of(block_id)))

        yield from finder.steps(self._view, locations.ids(), add_whole)
        yield from finder.steps(self._view, partial.ids(), add_partial)
        _keep_largest(census.mounts, CENSUS_KEYS_KEPT)
        _keep_largest(census.folders, CENSUS_KEYS_KEPT)
        _keep_largest(census.owners, CENSUS_KEYS_KEPT)

    async def _count_owned(self, census: Census) -> None:
        with self._view() as tx:
            shown = [name for key in self.reads.folders.rows if (name := _as_workers_write(tx, key))]
        owned, finder = await self._ask_owners(shown), _Places()
        census.total_bytes += owned.mounts.total() + owned.silent_bytes
        census.is_complete = not owned.silent_bytes

        def add_mount(tx: ReadTx, path: str) -> None:
            if (found := finder.at(tx, path)) is not None:
                census.mounts[found[0].mount_id] += owned.mounts[path]

        def add_folder(tx: ReadTx, path: str) -> None:
            if (found := finder.at(tx, path)) is not None:
                place, owner = found
                census.folders[place.folder_id] += owned.folders[path]
                census.owners[place.folder_id, owner] += owned.folders[path]

        for sums, add in ((owned.mounts, add_mount), (owned.folders, add_folder)):
            for _ in finder.steps(self._view, sums, add):
                await asyncio.sleep(0)

    def _identify_folders(self, tx: ReadTx) -> None:
        """Move the figures of folders that have got inodes to their ids, so that no folder has two rows."""
        census, rows = self.census or Census(0, 0), self.reads.folders.rows
        for path in [key for key in dict.fromkeys((*rows, *census.folders)) if isinstance(key, str)]:
            if (folder := inode_at(tx, path)) is not None and folder.is_directory:
                if path in rows:
                    self.reads.identify(path, folder.id)
                if path in census.folders:
                    census.folders[folder.id] += census.folders.pop(path)
                for owner in [owner for key, owner in census.owners if key == path]:
                    census.owners[folder.id, owner] += census.owners.pop((path, owner))

    # --- the figures ------------------------------------------------------------------------------------------------

    async def answer(
        self, request: pb.CacheUseRequest, view: Callable[[], AbstractContextManager[ReadContext]]
    ) -> pb.CacheUse:
        """Return the figures for the caller whose `view` this is."""
        await self.refresh(CENSUS_WAIT_S if request.waitsForCensus else 0.0)
        with view() as context:
            return self.figures(context, omits_retired=request.omitsRetired)

    def age_costs(self, context: ReadContext) -> list[pb.AgeCost]:
        """Return the folders in which readers wait most for the maximum age, among those that the user may see."""
        shown = (
            pb.AgeCost(folder=path, requestsPerHour=requests, waitsPerHour=waits)
            for path, requests, waits in self._revalidation.age_costs(context)
            if _is_listed(context, path)
        )
        return list(islice(shown, AGE_COSTS_MAX))

    def figures(
        self, context: ReadContext, *, shows_paths: bool = True, omits_retired: bool = False, names_users: bool = False
    ) -> pb.CacheUse:
        """Return the figures as the context's user may see them: folders that they cannot list are part of "other".

        So are the other users in secure mode, except for superusers, or with `names_users`.

        omits_retired  "other" lacks the sums of rows that were removed, so that it does not jump when one is
        """

        def shown_user(user: str) -> str | None:
            is_shown = not context.settings.is_secure or user == context.user or checks.is_administrator(context)
            return user if is_shown or names_users else None

        self._identify_folders(context.tx)
        reads, census, registry = self.reads, self.census, self._blocks.registry
        used: Counter[int] = Counter({worker.id: worker.used_bytes for worker in registry.in_state(WorkerState.LIVE)})
        answer = pb.CacheUse(
            sinceMs=reads.since_ms,
            nowMs=self._blocks.clock.now_ms(),
            censusMs=0 if census is None else census.began_ms,
            capacityBytes=self._capacity_bytes(),
            total=_row(None, reads.total, used.total()),
            curve=[pb.CurvePoint(sizeFactor=factor, hitRate=rate) for factor, rate in reads.curve().items()],
            shares=self._shares_of(context, shows_paths, shown_user),
            pageCacheOpens=min(reads.page_cache_opens, _INT64_MAX),
            pageCacheBytes=min(reads.page_cache_bytes, _INT64_MAX),
            traffic={name: min(count + REQUESTS.get(name, 0), _INT64_MAX) for name, count in reads.traffic.items()},
            ageCosts=self.age_costs(context) if shows_paths else (),
        )

        def rows(
            table: UseTable[K], cached: Counter[K], name_of: Callable[[K], str | None], total_bytes: int | None
        ) -> list[pb.UseRow]:
            rest, rest_bytes, found = Use(), total_bytes or 0, []
            largest = (key for key, _ in cached.most_common(ROWS_MAX))
            for key in dict.fromkeys((*table.rows, *largest)):
                name, use = name_of(key), table.rows.get(key, Use())
                if name is None:
                    rest.include(use)
                else:
                    found.append(_row(name, use, None if total_bytes is None else cached[key]))
                    rest_bytes -= found[-1].cachedBytes
            rest.include(table.other)
            if not omits_retired:
                rest.include(table.retired)
            found.sort(key=lambda row: (-row.hitBytes - row.missBytes, -row.cachedBytes, row.name))
            return [*found, _row(None, rest, None if total_bytes is None else rest_bytes)]

        def names_in(table: UseTable[Folder]) -> Callable[[Folder], str | None]:
            def name_of(key: Folder) -> str | None:
                if (folder := _inode_for(context.tx, key)) is None:
                    table.retire(key)
                if folder is None or not shows_paths:
                    return None
                if isinstance(key, int):
                    return listed_path(context, folder)
                return key if _is_listed(context, key) else None

            return name_of

        def address_of(worker_id: int) -> str | None:
            if (worker := registry.worker(worker_id)) is None:
                reads.workers.retire(worker_id)
                return None
            return f"{worker.address.host}:{worker.address.rpc_port}"

        counted = census or Census(0, 0)
        total_bytes = None if census is None else counted.total_bytes
        answer.mounts.extend(rows(reads.mounts, counted.mounts, names_in(reads.mounts), total_bytes))
        answer.folders.extend(rows(reads.folders, counted.folders, names_in(reads.folders), total_bytes))
        answer.users.extend(rows(reads.users, reads.cached_by_user(counted.owners), shown_user, total_bytes))
        answer.workers.extend(rows(reads.workers, used, address_of, used.total()))
        return answer


def samples_of(figures: pb.CacheUse) -> dict[str, Samples]:
    """Return the figures as metrics with labels."""
    metrics: dict[str, Samples] = {
        "alluxio_cache_simulated_hit_rate": {(f"{point.sizeFactor:g}",): point.hitRate for point in figures.curve}
    }
    for label, rows in (("mount", figures.mounts), ("folder", figures.folders), ("user", figures.users)):
        for row in rows:
            values = {
                "hit_bytes_total": row.hitBytes,
                "miss_bytes_total": row.missBytes,
                "fetched_bytes_total": row.fetchedBytes,
                "saved_bytes": max(0, row.hitBytes + row.missBytes - row.fetchedBytes),
                **({"cached_bytes": row.cachedBytes} if row.HasField("cachedBytes") else {}),
            }
            for name, value in values.items():
                metrics.setdefault(f"alluxio_{label}_{name}", {})[row.name or "other",] = value
    return metrics


def _row(name: str | None, use: Use, cached_bytes: int | None) -> pb.UseRow:
    hit, miss, fetched = (
        min(max(0, count), _INT64_MAX) for count in (use.hit_bytes, use.miss_bytes, use.fetched_bytes)
    )
    return pb.UseRow(name=name, hitBytes=hit, missBytes=miss, fetchedBytes=fetched, cachedBytes=cached_bytes)


def listed_path(context: ReadContext, folder: Inode) -> str | None:
    """Return the path of a folder if the reader could find it by listing the folders above it."""
    chain = ancestors(context.tx, folder)
    if not all(checks.may(context, above, READ | EXECUTE) for above in chain[:-1]):
        return None
    path = "/" + "/".join(each.name for each in chain[1:])
    return path if context.terms.shows(path) else None


def _is_listed(context: ReadContext, path: str) -> bool:
    """Like `listed_path`, for a folder that may have no inode. Secure mode takes those above it for closed."""
    try:
        found = lookup(context.tx, path)
    except InvalidPath:
        return False
    if not context.terms.shows(path) or (len(found.missing) > 1 and checks.is_strict(context)):
        return False
    return all(checks.may(context, above, READ | EXECUTE) for above in found.inodes[: len(found.names)])


def _inode_for(tx: ReadTx, folder: Folder) -> Inode | None:
    """Return the inode of a folder, or that of its mount point if it goes by its path; None if it is gone."""
    if isinstance(folder, int):
        return tx.get(INODES, folder)
    above = inode_at(tx, paths.parent(folder))
    return above if above is not None and (above.mount_point or above.id == ROOT_INODE_ID) else None


def _as_workers_write(tx: ReadTx, folder: Folder) -> str:
    """Return a folder as `top_folder` would; "" if it is gone."""
    if isinstance(folder, str):
        return folder
    if (inode := tx.get(INODES, folder)) is None:
        return ""
    return path_of(tx, inode).removesuffix("/") + "/" if inode.mount_point else path_of(tx, inode)


def _block_bytes(tx: ReadTx, file: Inode, block_id: int) -> int:
    if not file.completed or file.length_bytes < 0:
        return max(0, tx.get(BLOCKS, block_id) or 0)
    return max(0, min(file.block_size_bytes, file.length_bytes - sequence_number(block_id) * file.block_size_bytes))


def _add(sums: Counter[K], key: K, count: int) -> None:
    sums[key] += count
    if len(sums) > CENSUS_KEYS_MAX:
        _keep_largest(sums, CENSUS_KEYS_MAX // 2)


def _keep_largest(sums: Counter[K], count: int) -> None:
    kept: Mapping[K, int] = dict(sums.most_common(count))
    sums.clear()
    sums.update(kept)
