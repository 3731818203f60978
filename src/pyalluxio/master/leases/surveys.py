"""Finds the trees in which workers may fetch files by themselves; see "Open trees" in docs/internals/leases.md.

A worker knows no inodes of uncached files. So a *survey* visits those below a folder, and names the few for which the
bucket's answer, with the permissions of a newly loaded object, would not be the leader's. `Ledger` keeps it true.
"""

from __future__ import annotations

import math
from collections import OrderedDict
from typing import Any

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.leases.changes import unsettled_paths
from pyalluxio.master.leases.demand import Demand
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.leases.statuses import acls_of
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import found_status
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.forget_vanished import is_under_way
from pyalluxio.master.ops.load_metadata import FoundStatus, StandIns
from pyalluxio.master.state import features
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.passwords import shown_uri
from pyalluxio.ufs.objects.object_store import ObjectUfs
from pyalluxio.wire.blocks.small_blocks import LOOKED_UP_BYTES_MAX, SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.leases import OPEN, PATH_BYTES_MAX

VOTES_MIN = 8  # of `Demand` for one folder, so about 32 cold reads
PAUSE_S = 10.0  # between two surveys of a tree, so that its writers seldom wait for a recall
SURVEYS_MAX = 256
CANDIDATES_MAX = 10_000
EXCEPTIONS_MAX = 256
CLOCK_SKEW_S = 60.0  # between a worker and its bucket


class Survey:
    """`visit` each inode below its folder; `status` is then what the workers get.

    folder, file  what loading an object there would create
    """

    def __init__(self, status: Any, folder: Inode, file: Inode) -> None:
        self.status = status
        self.offered_s = math.inf  # when workers last got it
        self._folder, self._file = folder, file

    @property
    def is_complete(self) -> bool:
        return self.offered_s < math.inf

    @property
    def has_failed(self) -> bool:
        return len(self.status.tree.exceptions) > EXCEPTIONS_MAX

    def visit(self, path: str, inode: Inode) -> bool:
        """Return whether the bucket may answer for an inode, and for new paths below it."""
        if inode.is_directory:
            is_plain = inode.acl == self._folder.acl and _handed_down(inode) == _handed_down(self._folder)
        else:  # the leader knows the status of a large or empty file without a request
            is_small = 0 < inode.length_bytes <= LOOKED_UP_BYTES_MAX and len(inode.block_ids) == 1
            is_plain = is_small and inode.acl == self._file.acl and not is_under_way(inode)
        if not is_plain or inode.persistence_state != PERSISTED or inode.mount_point or inode.pinned:
            if len(path) <= PATH_BYTES_MAX:
                self.status.tree.exceptions.append(path)
            return False
        if inode.length_bytes > SMALL_BLOCK_BYTES_MAX:
            self.status.tree.lengthMax = LOOKED_UP_BYTES_MAX
        return True


def _handed_down(folder: Inode) -> object:
    return folder.default_acl and replace(folder.default_acl, owner="", group="")


class Surveys:
    """The surveys of one leadership, by the tops of their trees. `due` are those to `begin`."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, recalls: Recalls) -> None:
        self.due: dict[str, None] = {}
        self._master = master
        self._metadata = metadata
        self._recalls = recalls
        self._demand = Demand((), 0.0)
        self._votes: OrderedDict[str, tuple[int, float]] = OrderedDict()  # their number, and from when they count
        self._by_top: OrderedDict[str, Survey] = OrderedDict()

    def count(self, path: str, now_s: float) -> None:
        """Count the read of a small file that is not cached."""
        if (top := self._demand.missed(path, now_s)) is not None and top != path:
            count, from_s = self._votes.pop(top, (0, now_s))
            self._votes[top] = count + (now_s >= from_s), from_s
            if count + 1 >= VOTES_MIN and now_s >= from_s:
                self.due[top], self._votes[top] = None, (0, now_s + PAUSE_S)
            if len(self._votes) > CANDIDATES_MAX:
                self._votes.popitem(last=False)

    def valid(self, top: str) -> Survey | None:
        return self._by_top.get(top) if top in self._recalls.ledger.surveyed else None

    async def begin(self, top: str) -> Survey | None:
        """Return a new survey; None if the tree cannot be opened."""
        storages = self._master.under_storages
        try:
            with self._master.view() as context:
                mount_id = context.mounts.mount_of(top).mount_id
            ufs = storages.of_mount(mount_id)
            if not isinstance(ufs, ObjectUfs) or ufs.is_limited or storages.health(mount_id).is_away:
                return None
            like = found_status(ufs, await self._metadata.first_reads.any_folder(mount_id, ufs), "")
            # In a batch, since all earlier ones are committed then, and this one is still to be compared.
            return await self._master.write(None, lambda context: self._begin(context, top, mount_id, like))
        except AlluxioError:
            return None

    def _begin(self, context: ReadContext, top: str, mount_id: int, like: FoundStatus) -> Survey | None:
        found, (ufs_path, mount) = lookup(context.tx, top), context.mounts.resolve(top)
        ages, _ = self._metadata.revalidation.ages_at(context, top, Wanted(), Descendants.ALL)
        inode, is_usable = found.inode, features.is_on(context.tx, features.Feature.OPEN_TREES) and ages.may_reuse
        if inode is None or not inode.is_directory or inode.pinned or not is_usable or ages.known_s < PAUSE_S:
            return None
        if mount.mount_id != mount_id or shown_uri(ufs_path) != ufs_path:
            return None
        if any(paths.has_prefix(path, top) or paths.has_prefix(top, path) for path in unsettled_paths(context.tx)):
            return None
        made = StandIns(context, inode, mount, 0)
        folder, file = made.of(like), made.of(replace(like, is_directory=False))
        status = pb.Status(path=top + OPEN, ageS=ages.known_s, acls=acls_of(context, [*found.inodes, folder, file]))
        settled_s = max((age_s for age_s in (ages.known_s, ages.stretched_s) if age_s < math.inf), default=0.0)
        status.tree.mountId, status.tree.ufsPath = mount_id, ufs_path
        status.tree.lengthMax, status.tree.settledS = SMALL_BLOCK_BYTES_MAX, settled_s + CLOCK_SKEW_S
        self._by_top.pop(top, None)
        if len(self._by_top) >= SURVEYS_MAX:
            self._recalls.close(self._by_top.popitem(last=False)[0])
        self._recalls.ledger.begin_survey(top)
        survey = self._by_top[top] = Survey(status, folder, file)
        return survey
