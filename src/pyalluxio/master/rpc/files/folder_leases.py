"""Gives a worker what it needs to own objects: folder leases, and ids.

Rule 1: a tree is lent, and journaled for its holder, before it is surveyed. All earlier batches are committed by then.
Rule 2: a path that the cluster may be changing in the bucket is an exception.
Rule 3: a bucket has one owner and mode for all its objects, so their permissions are known before they are.
"""

from __future__ import annotations

import asyncio
from contextlib import suppress
from functools import partial

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath
from pyalluxio.journal.entries import PERSISTED, LeaseEntry
from pyalluxio.master.leases import statuses
from pyalluxio.master.leases.changes import unsettled_paths
from pyalluxio.master.leases.id_stock import RANGE_CONTAINERS
from pyalluxio.master.leases.moved_ids import MovedIds
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.leases.supply import Supply
from pyalluxio.master.leases.survey import NAMES_BYTES_MAX, Look, Survey
from pyalluxio.master.leases.widening import Widening
from pyalluxio.master.namespace.freshness.max_ages import Ages
from pyalluxio.master.namespace.freshness.path_times import NEVER_S, Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.under_storages import fingerprint_text
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import load_metadata
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.file_info import file_info
from pyalluxio.master.rpc.files.file_messages import file_info_message
from pyalluxio.master.state import loaded
from pyalluxio.master.state.inode import NO_TTL
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.tx import PATH_PROPERTIES
from pyalluxio.passwords import shown_uri
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import IDS_PER_CALL, OWNED_BYTES_MAX

DRAWING_STEPS_MAX = 64  # for one call


class Offer(Struct):
    """A lease that is about to be made. is_name  it covers only the object at its top"""

    budget: int
    is_name: bool
    users: set[str]
    listed_bytes: int


class FolderLeases:
    """Call `offer` for each question of a worker, and then `grant`."""

    def __init__(
        self, master: FileSystemMaster, metadata: Metadata, recalls: Recalls, supply: Supply, block_size_bytes: int
    ) -> None:
        self._master = master
        self._metadata = metadata
        self._recalls = recalls
        self._supply = supply
        self._options = load_metadata.LoadOptions(block_size_bytes)
        self._widening = Widening()

    def offer(
        self, offers: dict[str, Offer], context: ReadContext, found: Lookup, holder: int, question: pb.Question
    ) -> bool:
        """Add a lease for a path without an inode, unless one of the others contains it; return whether it has one."""
        path = found.path
        metadata = self._metadata
        top = next((above for above in paths.upwards(path) if above in offers), None)
        if top is None:
            ages = metadata.freshness.ages_at(context, path, Wanted())[0]
            mount = context.mounts.mount_of(path)
            bucket = metadata.keys.known_bucket(mount.mount_id)
            if bucket is None or not self._may_lend(context, found, ages):
                return False
            if not (question.isForChange or self._is_worth_reading(context, found, ages)):
                return False
            if not load_metadata.will_be_readable(context, path, bucket.implied, self._options):
                return False
            listed = metadata.times.entry(path, mount.path)
            listed_bytes = listed.status.length_bytes if listed and listed.status else 0
            if listed and listed.status and not 0 < listed_bytes <= OWNED_BYTES_MAX:
                return False
            survey = Survey(mount, bucket.implied, self._recalls.moved.filter, opens_ask=ages.opens_ask)
            chain = self._chain(context, found, survey)
            top, budget = self._widening.choose(holder, chain, self._master.clock.monotonic_s())
            inside = [offers.pop(each) for each in list(offers) if paths.is_below(each, top)]
            offers[top] = Offer(budget, top == path, {each for offer in inside for each in offer.users}, listed_bytes)
        offers[top].users.add(question.user)
        return True

    def _may_lend(self, context: ReadContext, found: Lookup, ages: Ages) -> bool:
        if (
            not ages.allow_folder_leases
            or self._supply.ids.is_exhausted
            or found.deepest.persistence_state != PERSISTED
        ):
            return False
        return not self._master.under_storages.health(context.mounts.mount_of(found.path).mount_id).is_away

    def _is_worth_reading(self, context: ReadContext, found: Lookup, ages: Ages) -> bool:
        """Return whether a reader's request to the bucket is worth sending."""
        if self._master.locks.is_held(found.path):  # it may be getting an inode, and would be fetched again for that
            return False
        mount = context.mounts.mount_of(found.path)
        metadata = self._metadata
        if metadata.times.is_absent(found.path_of(len(found.inodes)), mount.mount_id):  # a program polls for it
            return False
        is_final = not ages.opens_ask and metadata.absences.has_lacked(found, mount)
        return not is_final or metadata.freshness.is_due(context, found.path, Wanted(), Descendants.NONE)

    def _chain(self, context: ReadContext, found: Lookup, survey: Survey) -> list[tuple[str, int]]:
        """Return a missing path, and the folders whose lease would cover it, with their numbers of children."""
        chain = [(found.path, 0)]
        inodes = found.inodes
        borders = _borders(context)
        near = survey.look(context, found, 0)
        far = survey.look(context, found, 2)
        if near.file.acl != far.file.acl or not statuses.may_read(context, far.acls):
            return chain
        for depth in reversed(range(len(found.names))):
            is_plain = depth + 1 >= len(inodes) or survey.is_plain(context, inodes[depth], inodes[depth + 1])
            if not is_plain or chain[-1][0] in borders:
                break
            chain.append((found.path_of(depth), inodes[depth].child_count if depth < len(inodes) else 0))
        return chain

    async def grant(
        self, reply: pb.OpenResponse, offers: dict[str, Offer], holder: int, worker_id: int, moved_version: int
    ) -> None:
        """Add the leases to an OpenResponse. Raises NotLeader; Busy; DiskFull."""
        ledger = self._recalls.ledger
        size_bytes = 0
        slots = await self._supply.slots_of(worker_id)
        folders = [paths.parent(top) if offer.is_name else top for top, offer in offers.items()]
        for folder in folders:
            await self._metadata.owners().note_bypass(folder)
        if holder not in ledger.holders:
            return
        invalid_s = partial(self._metadata.times.invalid_s, descendants=Descendants.NONE, oldest_s=NEVER_S)
        trees = sorted({ledger.lend(holder, folder, slots, invalid_s(folder)) for folder in folders})

        def journal(context: OpContext) -> None:
            for tree in trees:
                if not ledger.covers(holder, tree):
                    context.emit(LeaseEntry(holder, tree, True))
            for marks in self._recalls.history.lending(context.tx, folders):
                context.emit(marks)

        moved = self._recalls.moved = MovedIds() if self._recalls.moved.is_worn else self._recalls.moved
        await self._master.write(None, journal)
        await self._master.read_in_parts(None, moved.scan)
        for tree in trees:  # a mounted folder also needs the statuses of the folders
            self._supply.demand.want(tree, self._master.clock.monotonic_s())
        reply.slots = slots
        for top, offer in offers.items():
            if size_bytes < NAMES_BYTES_MAX and ledger.covers(holder, top):
                with suppress(InvalidPath):  # a file has taken the place of a folder above it
                    if (lease := await self._lease(top, offer, slots)) is not None:
                        reply.leases.append(lease)
                        size_bytes += lease.ByteSize()
        if moved.filter.version != moved_version:
            reply.movedIds = bytes(moved.filter.bits)
            reply.movedVersion = moved.filter.version

    async def _lease(self, top: str, offer: Offer, slots: bytes) -> pb.FolderLease | None:
        with self._master.view() as context:
            found = lookup(context.tx, top)
            mount = context.mounts.mount_of(top)
            ages, _ = self._metadata.freshness.ages_at(context, top, Wanted())
            bucket = self._metadata.keys.known_bucket(mount.mount_id)
            changing = unsettled_paths(context.tx)
            changing += [each.entry.path for each in self._master.published.open.values()]
            if bucket is None or not ages.allow_folder_leases or shown_uri(mount.ufs_uri) != mount.ufs_uri:
                return None
            if not found.deepest.is_directory or any(paths.has_prefix(top, each) for each in changing):
                return None
            survey = Survey(mount, bucket.implied, self._recalls.moved.filter, opens_ask=ages.opens_ask)
            look = survey.look(context, found, len(found.missing) - 1 if offer.is_name else 2)
            if found.is_complete if offer.is_name else look.file.acl != survey.look(context, found, 0).file.acl:
                return None
            lease = pb.FolderLease(top=top, isName=offer.is_name, listingAgeS=ages.listing_s, opensAsk=ages.opens_ask)
            lease.base = found.path_of(len(found.inodes) - 1)
            lease.listedBytes = offer.listed_bytes
            now_s = self._metadata.freshness.now_s()
            folder = paths.parent(top) if offer.is_name else top
            lease.pageAgeS = now_s - min(now_s, self._metadata.times.oldest_page_s(folder))
            lease.stableId = loaded.stable_id(context.tx, found.deepest.id) or found.deepest.id
            self._describe(lease.form, context, found, look, ages)
            lease.form.fingerprint = fingerprint_text(bucket.ufs, replace(bucket.folder, is_directory=False))
            shared = lease.form.permissions
            shared.owner = bucket.folder.owner
            shared.group = bucket.folder.group
            shared.mode = bucket.folder.mode
            special = [each for each in (*changing, *_borders(context)) if paths.is_below(each, top)]
        if found.inode is not None:
            walk = partial(survey.walk, top=top, inode=found.inode, slots=slots, budget=offer.budget)
            if not await self._master.read_in_parts(None, walk):
                return None
        lease.exceptions.extend([*survey.exceptions, *(paths.relative(each, top) for each in special)])
        lease.folders.extend(survey.folders)
        return lease

    def _describe(self, form: pb.ObjectForm, context: ReadContext, found: Lookup, look: Look, ages: Ages) -> None:
        info = file_info_message(file_info(context, look.file, found.path))
        for name in ("fileId", "name", "path", "ufsPath", "stableId", "ufsFingerprint"):
            info.ClearField(name)
        info.blockSizeBytes = self._options.block_size_bytes
        info.cacheable = f"{found.path}/".startswith(context.settings.whitelist)
        info.ttlAction = self._options.ttl_action
        if not ages.may_reuse:
            info.isVolatile = True
        mount = context.mounts.mount_of(found.path)
        form.info = info.SerializeToString(deterministic=True)
        form.acls = look.acls
        form.ageS = ages.known_s
        form.mountPoint = mount.path
        form.mountUri = mount.ufs_uri
        form.mountPointId = found.inodes[len(paths.components(mount.path))].id
        form.accessPrecisionMs = self._master.access_times.due_ms(0)
        needs_inodes = look.file.pinned or any(folder.ttl_ms != NO_TTL for folder in found.inodes)
        form.lengthMax = 0 if needs_inodes else min(OWNED_BYTES_MAX, self._options.block_size_bytes)

    async def containers(self, worker_id: int, count: int) -> list[int]:
        """Return up to so many containers for a worker. Raises NotLeader; Busy; DiskFull."""
        stock = self._supply.ids
        count = min(count, IDS_PER_CALL)
        for _ in range(DRAWING_STEPS_MAX):
            if stock.count_for(worker_id) >= count or stock.is_exhausted:
                break
            if not stock.unused:
                stock.unused = await self._master.write(None, _reserve)
            stock.sort_some()
            await asyncio.sleep(0)
        return stock.take(worker_id, count)


def _reserve(context: OpContext) -> range:
    return context.ids.containers(context.tx, context.emit, RANGE_CONTAINERS)


def _borders(context: ReadContext) -> set[str]:
    """Return the paths at which other settings begin, whether or not they have inodes."""
    cached = (prefix.rstrip("/") for prefix in context.settings.whitelist)
    return {*context.mounts.mounts, *filter(None, cached), *(path for path, _ in context.tx.scan(PATH_PROPERTIES))}
