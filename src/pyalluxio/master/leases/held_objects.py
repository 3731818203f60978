"""Gives inodes to the cached objects that mounts keep open, so that their blocks can be held (`blocks/holds.py`).

A mount names only ids. One that has no inode is that of a worker's object, or of a file that was deleted too early.
"""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping

from pyalluxio.concurrency.parallel import for_each
from pyalluxio.concurrency.retry import now_s
from pyalluxio.ids import file_id_of_block, first_block_id
from pyalluxio.master.leases.owner_calls import OwnerCalls
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.master.leases.supply import Supply
from pyalluxio.master.namespace.sync.owners import Owners
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.lease_calls import FIND_OBJECTS

ASK_AGAIN_S = 30.0  # its object may be cached by then
REMEMBERED_MAX = 100_000
TAKEN_AT_ONCE = 16


class HeldObjects:
    """Pass the result of `due` to `take_over`."""

    def __init__(self, recalls: Recalls, supply: Supply, calls: OwnerCalls, owners: Owners) -> None:
        self._recalls = recalls
        self._supply = supply
        self._calls = calls
        self._owners = owners
        self._asked_s: BoundedMap[int, float] = BoundedMap(REMEMBERED_MAX)  # by file id

    def due(self, file_ids: Iterable[int]) -> set[int]:
        """Return those of some ids without inodes for which workers should be asked now."""
        if not self._recalls.ledger.loans:
            return set()
        due = {one for one in file_ids if one > 0 and self._asked_s.get(one, -math.inf) < now_s() - ASK_AGAIN_S}
        self._asked_s.update(dict.fromkeys(due, now_s()))
        return due

    async def take_over(self, file_ids: set[int]) -> None:
        """An id leads to its worker, unless hosts have joined since it was drawn. Raises NotLeader; Busy."""
        loans = self._recalls.ledger.loans
        by_holder = dict[int, set[int]]()
        for file_id in file_ids:
            outbox = self._supply.outboxes.get(self._supply.owners.of_block(first_block_id(file_id)))
            if outbox is not None and outbox.holder in loans:
                by_holder.setdefault(outbox.holder, set()).add(file_id)
        rest = file_ids - await self._take_from(by_holder)
        await self._take_from({holder: rest - by_holder.get(holder, set()) for holder in loans})

    async def _take_from(self, by_holder: Mapping[int, set[int]]) -> set[int]:
        """Return the ids that these holders have had."""
        requests = [pb.ObjectsRequest(holder=holder, fileIds=ids) for holder, ids in by_holder.items() if ids]
        found = await self._calls.call_all(FIND_OBJECTS, requests)
        await for_each([path for reply in found for path in reply.paths], self._owners.take_over, TAKEN_AT_ONCE)
        return {file_id_of_block(block_id) for reply in found for block_id in reply.blockIds}
