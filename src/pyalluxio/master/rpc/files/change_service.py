"""`ChangeService`: the leader's side of the small changes that workers make; see docs/internals/small-changes.md.

Rule 1: a path is locked from the grant until its worker tells, or for LOCKED_S. Whatever needs an inode is declined.
Rule 2: before a change is acknowledged, the evidence about its name has ended, and other workers have dropped it.
Rule 3: a write whose request may still arrive leaves a watch in the journal (`ops/publication_state.py`).
Rule 4: worker, client and timer each report an unknown outcome. A later leader has no timer, and relies on the others.
"""

from __future__ import annotations

import asyncio
import math
import sys
from collections.abc import Sequence
from contextlib import suppress
from functools import partial

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, InvalidArgument, InvalidPath
from pyalluxio.master.commit.confirmation import Fence
from pyalluxio.master.commit.path_locks import PathLock
from pyalluxio.master.leases.history import removal_of_missing
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.leases.supply import Supply
from pyalluxio.master.namespace.calls import empty_prefixes
from pyalluxio.master.namespace.freshness.max_ages import Ages
from pyalluxio.master.namespace.freshness.sync_times import END, NEVER_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync import hidden_marks
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import checks, load_metadata, owned_changes, watches
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.publication_state import Publication
from pyalluxio.master.ops.set_attribute import touch_folders
from pyalluxio.master.state import features
from pyalluxio.master.state.acl import WRITE
from pyalluxio.master.state.inode_tree import Lookup, lookup
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.wire.auth import users
from pyalluxio.wire.gen import owned_change_pb2 as pb
from pyalluxio.wire.gen.owned_change_pb2 import Verdict
from pyalluxio.wire.leases import may_be_fetched
from pyalluxio.wire.owned_changes import CHANGES_PER_CALL, LOCKED_S
from pyalluxio.wire.server.handlers import Call

TOUCH_AFTER_S = 1.0  # all folders that have changed meanwhile share one commit
TOUCHED_MAX = 10_000
DIGEST_LENGTH = 16


class _Grant(Struct):
    number: int
    lock: PathLock
    timer: asyncio.TimerHandle


class ChangeService:
    """Those of one master."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, recalls: Recalls, supply: Supply) -> None:
        self._master = master
        self._metadata = metadata
        self._recalls = recalls
        self._supply = supply
        self._grants: dict[str, _Grant] = {}  # by path; the table of locks bounds them
        self._touched: set[int] = set()  # the ids of folders
        self._touching: asyncio.Task[None] | None = None

    async def ask_and_tell(self, request: pb.Changes, call: Call) -> pb.Verdicts:
        """Only what is told needs a confirmed leadership. The worker's lease vouches for a grant, as for a read."""
        if len(request.changes) > CHANGES_PER_CALL:
            raise InvalidArgument(f"The call has {len(request.changes)} changes; send at most {CHANGES_PER_CALL}.")
        self._master.check_serving()
        fence = self._master.pipeline.fence()
        told = [each for each in request.changes if each.HasField("outcome")]
        if told:
            await self._hear(told, request.holder)
            await fence.confirm()
        reply = pb.Verdicts()
        replacing = []
        for change in request.changes:
            verdict = reply.verdicts.add(kind=Verdict.HEARD if change.HasField("outcome") else Verdict.DECLINED)
            if verdict.kind == Verdict.DECLINED and may_be_fetched(change.path):
                with suppress(AlluxioError):  # the leader's route has the words for it
                    self._answer(verdict, change, request.holder, fence)
            if verdict.kind == Verdict.GRANTED and (change.isDeletion or change.row != pb.NO_ROW):
                replacing.append(paths.parent(change.path))
        if replacing:
            await self._record_removals(set(replacing))
        return reply

    async def report_doubt(self, request: pb.Change, call: Call) -> Verdict:
        path = request.path
        if not may_be_fetched(path) or len(request.digest) > DIGEST_LENGTH:
            raise InvalidArgument(f"No worker changes {path[:600]!r} with this digest, so nothing is in doubt.")
        self._master.check_reach(call.user, path)
        fence = self._master.pipeline.fence()
        with self._master.view(call.user) as context:
            checks.check_parent_permission(context, lookup(context.tx, path), WRITE)
            mount = context.mounts.mount_of(path)
            is_possible = self._master.is_bucket(mount) and not mount.read_only and self._is_on(context)
        if is_possible:
            await self._hear([_in_doubt(request)], holder=0)
        await fence.confirm()
        return Verdict(kind=Verdict.HEARD if is_possible else Verdict.UNFIT_FOLDER)

    def _is_on(self, context: ReadContext) -> bool:
        """A leader of 0.6 could not be told."""
        return self._supply.is_enabled and features.is_on(context.tx, features.Feature.OBJECT_OPTIONS)

    # --- asking -----------------------------------------------------------------------------------------------------

    def _answer(self, verdict: Verdict, change: pb.Change, holder: int, fence: Fence) -> None:
        path = change.path
        if change.asksForSibling:
            if self._master.current_names.has_stored_sibling(path):
                verdict.kind = Verdict.HAS_SIBLING
            return
        with self._master.view(users.from_text(change.user)) as context:
            verdict.kind = self._judge(verdict, context, change, holder)
        if verdict.kind != Verdict.GRANTED:
            return
        verdict.kind = Verdict.LOCKED
        if (lock := self._master.locks.take_for_worker(path)) is not None:
            timer = asyncio.get_running_loop().call_later(LOCKED_S, self._expire, _in_doubt(change), fence)
            self._grants[path] = _Grant(change.number, lock, timer)
            verdict.kind = Verdict.GRANTED

    def _judge(self, verdict: Verdict, context: ReadContext, change: pb.Change, holder: int) -> Verdict.Kind:
        path = change.path
        master = self._master
        mount = context.mounts.mount_of(path)
        ages, _ = master.freshness.ages_at(context, path, Wanted())
        expires = ages.allow_folder_leases and 0 < ages.listing_s < math.inf  # else only an inode shows a new file
        if not (expires and master.is_bucket(mount) and self._is_on(context)):
            return Verdict.UNFIT_FOLDER
        if self._metadata.owners().loaded.contains(context, paths.parent(path)):
            return Verdict.UNFIT_FOLDER  # only inodes keep its names known through an outage
        found = owned_changes.check(context, path)
        if master.published.at(path) or master.under_storages.health(mount.mount_id).is_away:
            return Verdict.DECLINED
        if not owned_changes.is_plain(found) or (change.isKey and len(found.inodes) < 2):
            return Verdict.DECLINED  # the folder, or the endpoint's bucket, may be about to be stored
        if (bucket := self._metadata.keys.known_bucket(mount.mount_id)) is None:
            return Verdict.NEEDS_LEASE
        loans = self._recalls.ledger.loans.get(holder)
        if change.isDeletion:
            if self._may_be_unseen(change) or self._may_leave_folder(change, found, mount):
                return Verdict.DECLINED
        else:
            acl, _ = load_metadata.acls_of(context, found.deepest, bucket.implied, mount, is_directory=False)
            if not owned_changes.keeps_access(context, found, acl, change.mode):
                return Verdict.UNFIT_FOLDER
            if change.row == pb.NO_ROW and (kind := self._judge_name(verdict, change, found, mount, ages)) is not None:
                # Only a worker with a lease gets a page.
                return Verdict.NEEDS_LEASE if kind == Verdict.NEEDS_PAGE and loans is None else kind
        # A claim that is still on its way belongs to a change which the lock would not stop any more.
        is_lent = change.hasLease and loans is not None and loans.claim_at(path, is_tree=False) is None
        return Verdict.GRANTED if is_lent else Verdict.NEEDS_LEASE

    def _may_be_unseen(self, change: pb.Change) -> bool:
        """Return whether `unseen_versions.py` has to decide about a deletion."""
        may_be_missed = change.row != pb.OPENED and self._metadata.missed.missed_s(change.path) > -math.inf
        return may_be_missed or change.path in self._metadata.replaced

    def _may_leave_folder(self, change: pb.Change, found: Lookup, mount: MountInfo) -> bool:
        """Return whether a key's folder could stay listed without it. `empty_prefixes.py` needs its inode to end it."""
        if not change.isKey or len(found.missing) < 2:
            return False
        ufs = self._master.under_storages.of_mount(mount.mount_id)
        return isinstance(ufs, ObjectUfs) and ufs.lists_emptied_folders

    def _judge_name(
        self, verdict: Verdict, change: pb.Change, found: Lookup, mount: MountInfo, ages: Ages
    ) -> Verdict.Kind | None:
        """Return what keeps a file from a name that may be a folder's; None if nothing does.

        S3 clients may have both. And in a folder with several pages, each random name would need a listing.
        """
        times = self._metadata.times
        listed = times.entry(change.path, mount.path)
        if listed is not None and listed.status is not None:
            if listed.status.is_directory or not listed.status.length_bytes:
                return Verdict.DECLINED
            verdict.listedHash = listed.status.content_hash or ""
        if change.isKey:
            return None
        if len(found.missing) > 1:
            return Verdict.NEEDS_FOLDER
        if listed is not None and listed.segment.span.asked_s > self._master.freshness.now_s() - ages.listing_s:
            return None
        first = times.segment(paths.parent(change.path), mount.path, "", NEVER_S, is_compared=False)
        return None if first is not None and first.upto != END else Verdict.NEEDS_PAGE

    async def _record_removals(self, folders: set[str]) -> None:
        """A worker that crashes may get an old row back, which no later leader must serve in an outage."""

        def record(context: OpContext) -> None:
            for folder in sorted(folders):
                for marks in removal_of_missing(context.tx, folder):
                    context.emit(marks)

        with self._master.view() as context:
            is_new = any(removal_of_missing(context.tx, folder) for folder in folders)
        if is_new:
            await self._master.write(None, record)

    # --- telling ----------------------------------------------------------------------------------------------------

    def _expire(self, change: pb.Change, fence: Fence) -> None:
        if fence.holds():
            self._master.run_in_background(self._hear([change], holder=0), "doubt-change")
        else:
            self._unlock(change)

    def _unlock(self, change: pb.Change) -> None:
        if (grant := self._grants.get(change.path)) is not None and grant.number == change.number:
            del self._grants[change.path]
            grant.timer.cancel()
            self._master.locks.give_back(grant.lock)

    async def _hear(self, told: Sequence[pb.Change], holder: int) -> None:
        """Apply rules 2 and 3, and unlock the paths. `holder` drops its own rows and pages.

        In a doubt, workers keep the old version, which so stays readable in an outage.
        """
        changed = [each for each in told if each.outcome != pb.UNCHANGED and may_be_fetched(each.path)]
        done = [each for each in changed if each.outcome == pb.DONE]
        loaded = self._metadata.owners().loaded
        try:
            with self._master.view() as context:
                found = {each.path: self._end_evidence(context, each, holder) for each in changed}
                folders = {paths.parent(each.path) for each in done}
                outdated = {each: sys.maxsize for each in folders if loaded.contains(context, each)}
            claiming = self._recalls.claiming_changed([each.path for each in done], holder)
            await self._journal(changed, [each for each in found.values() if each is not None])
            if outdated:  # a load has begun since the grant
                await loaded.note_listed(outdated)
            if claiming is not None:
                await claiming
        finally:
            for change in told:
                self._unlock(change)
        for change in done:
            if (above := found[change.path]) is None or above.is_complete:  # another leader has made an inode there
                await self._metadata.path_sync.resync(change.path)
            elif change.mayEndFolder:
                await empty_prefixes.forget_ended(self._master, above.path_of(len(above.inodes) - 1))

    def _end_evidence(self, context: ReadContext, change: pb.Change, holder: int) -> Lookup | None:
        """Return what has inodes of the path; None if it leads through a file."""
        path = change.path
        metadata = self._metadata
        try:
            found = lookup(context.tx, path)
        except InvalidPath:
            return None
        now_s = self._master.clock.monotonic_s()
        is_removed = change.isDeletion and change.outcome == pb.DONE and len(found.missing) == 1
        if is_removed and not hidden_marks.has_twin(context, path):
            metadata.times.removed(path, now_s, is_directory=False)  # so `rm -r` goes on with its listing
        else:
            metadata.times.changed_by_worker(found.path_of(min(len(found.inodes), len(found.names))), now_s)
        metadata.absences.note_unloaded_in(found.deepest.id)
        if change.outcome == pb.DONE:
            metadata.missed.note_seen(path)
            metadata.replaced.note_shown(path)
            metadata.owners().forget_version(path)
            if (loans := self._recalls.ledger.loans.get(holder)) is not None:
                loans.note_vacant(path, self._master.freshness.now_s())
        if found.deepest.is_directory and len(self._touched) < TOUCHED_MAX:
            self._touched.add(found.deepest.id)
            if self._touching is None or self._touching.done():
                self._touching = self._master.run_in_background(self._touch_soon(), "touch-folders")
        return found

    async def _journal(self, changed: Sequence[pb.Change], found: Sequence[Lookup]) -> None:
        """Commit what a later leader has to know; mostly there is nothing."""
        listed_ids = {each.deepest.id for each in found if each.deepest.direct_children_loaded}
        late = [each for each in changed if each.digest and (each.mayArriveLate or each.outcome == pb.UNKNOWN)]

        def record(context: OpContext) -> list[Publication]:
            owned_changes.note_unloaded(context, listed_ids)
            begun = (watches.begin_at(context, each.path, each.number, each.lengthBytes, each.digest) for each in late)
            return [Publication(entry) for entry in begun if entry is not None]

        if listed_ids or late:
            for watch in await self._master.write(None, record):
                self._master.published.add(watch)

    async def _touch_soon(self) -> None:
        """Python's imports, for one, list a folder again only if its time has changed."""
        while self._touched:
            await asyncio.sleep(TOUCH_AFTER_S)
            touched, self._touched = self._touched, set()
            await self._master.write(None, partial(touch_folders, folder_ids=touched))


def _in_doubt(change: pb.Change) -> pb.Change:
    """Return a change with an unknown outcome."""
    doubt = pb.Change(path=change.path, number=change.number, lengthBytes=change.lengthBytes, digest=change.digest)
    doubt.outcome = pb.UNKNOWN
    return doubt
