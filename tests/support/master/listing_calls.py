"""The forms of listings, as their clients call them, and what they should show of a bucket."""

from __future__ import annotations

from typing import Any

from pyalluxio.errors import FileDoesNotExist, InvalidPath
from pyalluxio.wire.gen import file_system_master_pb2 as messages
from tests.support.master.master_harness import OWNER, Harness
from tests.support.master.memory_bucket import MemoryBucket


async def length(master: Harness, path: str, **options: Any) -> int | None:
    """Return the length of a file, which tells its versions apart; None if there is no such file."""
    try:
        info = await master.status(path, **options)
    except (FileDoesNotExist, InvalidPath):
        return None
    return None if info.folder else int(info.length)


async def keys(
    master: Harness,
    path: str,
    *,
    prefix: str = "",
    after: str = "",
    recursive: bool = True,
    count: int = 1 << 20,
    user: str = OWNER,
) -> dict[str, int]:
    """Return up to `count` positions with their lengths as the S3 endpoint gathers them; directories have 0."""
    found: dict[str, int] = {}
    while len(found) < count:
        request = messages.ListStatusPartialPRequest(path=path)
        request.options.options.recursive, request.options.options.loadMetadataType = recursive, messages.ONCE
        asked = request.options.keys
        asked.prefix, asked.after, asked.count = prefix, after, min(1000, count - len(found))
        try:
            page = (await master.call("list_status_partial", request, user)).keys
        except (FileDoesNotExist, InvalidPath):
            break
        found |= {at: 0 if at.endswith("/") else size for at, size in zip(page.positions, page.lengths, strict=True)}
        if not page.HasField("next"):
            break
        assert page.next > after
        after = page.next
    return found


async def batch(master: Harness, path: str, after: str, size: int, *, with_ids: bool = True) -> list[str]:
    """Return the names in one batch of a partial listing, as a mount asks for them."""
    request = messages.ListStatusPartialPRequest(path=path)
    request.options.options.loadMetadataType = messages.ONCE
    request.options.startAfter, request.options.batchSize = after, size
    request.options.options.withoutIds = not with_ids
    try:
        infos = (await master.call("list_status_partial", request)).fileInfos
    except (FileDoesNotExist, InvalidPath):
        return []
    return [info.name for info in infos if info.path != path]


def tree_of(buckets: dict[str, MemoryBucket]) -> dict[str, int]:
    """Return the positions and lengths of everything in some buckets, which are mounted at these positions."""
    tree = dict.fromkeys(filter(None, buckets), 0)
    for mount, bucket in buckets.items():
        for key, stored in bucket.objects.items():
            tree[mount + key] = stored.length_bytes
            tree |= {mount + key[: end + 1]: 0 for end, letter in enumerate(key) if letter == "/"}
    return dict(sorted(tree.items()))
