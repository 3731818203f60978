"""Decides which files a worker may request from their bucket before the leader knows their status.

A HEAD of the leader and then a GET of a worker would make a first read twice as slow as no cache. With a *ticket*, the
worker's GET brings both status and content, and the leader adopts the file afterwards (`adoption.py`).

Rule 1: a bucket has one owner and mode for all its objects, so the permissions of a path are known before it is. A user
        who could not read the file gets no ticket.
Rule 2: there is none where the cluster may be changing the bucket. `Ledger` voids it if that begins later.
Rule 3: there is none if its GET would probably be wasted: for a large file; or for a path that the bucket has lacked,
        if the leader would not ask again, or the last such ticket in its folder was in vain.
Rule 4: a reader may be ahead of the adoption only if no answer of the leader could contradict what it has read.
"""

from __future__ import annotations

import math
from collections.abc import Sequence
from typing import Any

from pyalluxio import path as paths
from pyalluxio.bounded_map import BoundedMap
from pyalluxio.master.leases.changes import unsettled_paths
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.namespace.freshness.max_ages import IMMUTABLE, Ages
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import load_metadata
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.state.inode_tree import Lookup
from pyalluxio.passwords import shown_uri
from pyalluxio.ufs.objects.object_store import key_of
from pyalluxio.ufs.objects.unusual_keys import is_path
from pyalluxio.wire.blocks.read_frames import needs_id

IN_VAIN_S = 60.0
FOLDERS_MAX = 10_000


class Tickets:
    """Issues the tickets of a leader."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, recalls: Recalls, block_size_bytes: int) -> None:
        self._master = master
        self._metadata = metadata
        self._recalls = recalls
        self._in_vain_s: BoundedMap[int, float] = BoundedMap(FOLDERS_MAX)  # by the id of the folder
        self._options = load_metadata.LoadOptions(block_size_bytes)

    def will_be_readable(self, context: ReadContext, path: str) -> bool:
        """Return whether a path without an inode is in a bucket, and the user may read it if it is there."""
        bucket = self._metadata.keys.known_bucket(context.mounts.mount_of(path).mount_id)
        return bucket is not None and load_metadata.will_be_readable(context, path, bucket.implied, self._options)

    def issue(self, ticket: Any, context: ReadContext, found: Lookup, holder: int, question: Any) -> None:
        """Fill in a Ticket if the rules allow one. The caller has checked the permissions."""
        path, metadata, ledger = found.path, self._metadata, self._recalls.ledger
        ufs_path, mount = context.mounts.resolve(path)
        ages, top = metadata.freshness.ages_at(context, path, Wanted())
        bucket = metadata.keys.known_bucket(mount.mount_id)
        if bucket is None or not self._may_request(context, path, mount.mount_id, ufs_path):
            return
        limit = min(question.lengthMax, self._options.block_size_bytes)
        inode, is_lacking = found.inode, False
        entry = metadata.times.entry(path, top) if inode is None and metadata.times.page_bytes else None
        if (listed := entry.status if entry else None) is not None:
            length = 0 if listed.is_directory else listed.length_bytes
        elif inode is not None:  # a sync interval compares more than a GET can
            length = inode.length_bytes if ages is IMMUTABLE or (ages.may_reuse and not ages.is_interval) else 0
        else:
            length = expected_bytes(bucket.lengths, limit)
            is_lacking = bool(entry) or metadata.absences.has_lacked(found, mount)
        if is_lacking and not self._may_have_appeared(context, found, ages):
            return
        if not 0 < length <= limit or (issued := ledger.issue(holder, path, metadata.freshness.now_s())) is None:
            return
        ticket.mountId, ticket.ufsPath, ticket.lengthMax = mount.mount_id, ufs_path, length
        ticket.issuedS, ticket.leadership = issued.issued_s, ledger.leadership
        issued.is_leased &= inode is None and not is_lacking and not needs_id(question.flags)
        if issued.is_leased:
            ticket.number = ledger.number
        if listed is not None:
            ticket.contentHash = listed.content_hash or ""

    def _may_request(self, context: ReadContext, path: str, mount_id: int, ufs_path: str) -> bool:
        storages = self._master.under_storages
        if storages.health(mount_id).is_away or storages.throttles(mount_id).has_waiters():
            return False  # the request would outlast its ticket
        is_changing = any(paths.has_prefix(path, each) for each in unsettled_paths(context.tx))
        is_plain = shown_uri(ufs_path) == ufs_path and is_path(key_of(ufs_path))
        return is_plain and not is_changing and not self._master.published.at(path)

    def _may_have_appeared(self, context: ReadContext, found: Lookup, ages: Ages) -> bool:
        if self._master.clock.monotonic_s() < self._in_vain_s.get(found.deepest.id, -math.inf) + IN_VAIN_S:
            return False
        return ages.opens_ask or self._metadata.freshness.is_due(context, found.path, Wanted(), Descendants.NONE)

    def note_in_vain(self, found: Lookup) -> None:
        """Note that a ticket has brought no object."""
        self._in_vain_s[found.deepest.id] = self._master.clock.monotonic_s()


def expected_bytes(latest: Sequence[int], limit: int) -> int:
    """Return how much to request of a file, by the lengths of the latest ones; 0 if most were beyond the limit."""
    fitting = [length for length in latest if length <= limit]
    return min(limit, max(1 << 20, 4 * max(fitting, default=0))) if 2 * len(fitting) >= len(latest) else 0
