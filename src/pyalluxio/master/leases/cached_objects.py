"""Asks workers which of their objects are cached, and has them freed. None of these gets an inode."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator, Callable, Iterable

from pyalluxio.client.ownership import slot_of
from pyalluxio.errors import NotLeader
from pyalluxio.master.leases.owner_calls import OwnerCalls
from pyalluxio.master.leases.recalls import Recalls
from pyalluxio.wire.gen import lease_pb2 as pb
from pyalluxio.wire.lease_calls import FIND_OBJECTS, FREE_OBJECTS


class CachedObjects:
    """The `Caches` of a master."""

    def __init__(self, recalls: Recalls, calls: OwnerCalls) -> None:
        self._recalls = recalls
        self._calls = calls

    def may_have(self, top: str) -> bool:
        return bool(self._recalls.ledger.keepers_at(top, is_tree=True))

    async def among(self, top: str, versions: Iterable[tuple[str, bytes]]) -> list[pb.CachedObjects]:
        ledger = self._recalls.ledger
        etags = defaultdict[int, dict[str, bytes]](dict)
        for path, etag in versions:
            for holder in ledger.borrowers_of(slot_of(path.encode())):
                etags[holder][path] = etag
        requests = [
            pb.ObjectsRequest(holder=holder, paths=etags[holder].keys(), etags=etags[holder].values())
            for holder in ledger.keepers_at(top, is_tree=True)
            if holder in etags
        ]
        return [reply for reply in await self._calls.call_all(FIND_OBJECTS, requests) if reply.paths]

    async def below(self, top: str, after: str) -> list[pb.CachedObjects]:
        holders = self._recalls.ledger.keepers_at(top, is_tree=True)
        requests = [pb.ObjectsRequest(holder=holder, top=top, after=after) for holder in holders]
        return await self._calls.call_all(FIND_OBJECTS, requests)

    async def free(
        self, top: str, select: Callable[[Iterable[str]], list[str]] | None
    ) -> AsyncIterator[pb.CachedObjects]:
        ledger = self._recalls.ledger
        is_missed = False
        positions = dict.fromkeys(ledger.keepers_at(top, is_tree=True), "")
        while positions:
            requests = [pb.ObjectsRequest(holder=holder, top=top, after=after) for holder, after in positions.items()]
            replies = await asyncio.gather(*(self._free_some(request, select) for request in requests))
            if self._recalls.ledger is not ledger:
                raise NotLeader(f"This master has stopped leading while it freed {top}; ask the next leader.")
            is_missed |= None in replies
            positions = {
                one: reply.after for one, reply in zip(positions, replies, strict=True) if reply and reply.after
            }
            for reply in filter(None, replies):
                yield reply
        if is_missed and select is None:
            await self._recalls.release(top)

    async def _free_some(
        self, request: pb.ObjectsRequest, select: Callable[[Iterable[str]], list[str]] | None
    ) -> pb.CachedObjects | None:
        found = None
        if select is not None:
            if (found := await self._calls.call(FIND_OBJECTS, request)) is None:
                return None
            request = pb.ObjectsRequest(holder=request.holder, paths=select(found.paths))
        freed = await self._calls.call(FREE_OBJECTS, request)
        if freed is not None and found is not None:
            freed.after = found.after
        return freed
