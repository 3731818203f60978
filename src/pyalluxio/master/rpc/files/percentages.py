"""Adds to a listing without ids which of its objects are cached. That takes one call to each worker for a message."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pyalluxio.master.namespace.sync.owners import Caches
from pyalluxio.master.state.inode import STAND_IN_ID
from pyalluxio.ufs.stored_etag import ETAG
from pyalluxio.wire.gen.file_system_master_pb2 import ListStatusPResponse


async def with_percentages(reply: Any, caches: Caches, top: str, options: Any) -> Any:
    """Return a response with its `cachedObjects`, if the caller wants them. That of ListStatus may be serialized."""
    is_older_client = options.withoutIds and not options.takesSiblings  # before 0.6, it cannot say what it wants
    if not ((options.withPercentages or is_older_client) and caches.may_have(top)):
        return reply
    if isinstance(reply, bytes):
        reply = ListStatusPResponse.FromString(reply)
    by_worker = await caches.among(top, _versions(reply.fileInfos))
    if is_older_client:
        _set_percentages(reply.fileInfos, by_worker)
        return reply
    for cached in by_worker:
        if not options.withLocations:
            cached.ClearField("locations")
            cached.ClearField("blockIds")
        reply.cachedObjects.append(cached.SerializeToString())
    return reply


def _set_percentages(infos: Any, by_worker: list[Any]) -> None:
    by_path = {info.path: info for info in infos}
    for cached in by_worker:
        rows = zip(cached.paths, cached.heldBytes, cached.lengths, cached.directories, strict=True)
        for path, held_bytes, length, directory in rows:
            info, percentage = by_path[path], held_bytes * 100 // length
            info.inAlluxioPercentage = max(info.inAlluxioPercentage, percentage)
            info.inMemoryPercentage = max(info.inMemoryPercentage, percentage * cached.areInTopTier[directory])


def _versions(infos: Any) -> Iterator[tuple[str, bytes]]:
    for info in infos:
        if info.fileId == STAND_IN_ID and not info.folder:
            yield info.path, info.xattr.get(ETAG, b"")
            folder, siblings = info.path.removesuffix(info.name), info.siblings
            yield from zip([folder + name for name in siblings.names], siblings.etags, strict=True)
