"""The directories above keys. S3 has none, so those that were created for a key are deleted with their last key."""

from __future__ import annotations

import asyncio
import logging
import stat
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable
from contextlib import asynccontextmanager, suppress
from typing import Any, TypeVar

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.errors import AlluxioError, AlreadyExists, NotDirectory, NotFound
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3.request import Request
from pyalluxio.schemes import is_bucket
from pyalluxio.wire.key_folders import FOLDER, IMPLIED

log = logging.getLogger(__name__)

T = TypeVar("T")

# Another request may delete an empty directory right after this one has created it.
ATTEMPTS_MAX = 10
PRUNE_WITHIN_S = 5.0


async def with_parents(request: Request, path: str, create: Callable[[], Awaitable[T]]) -> T:
    """Return the result of `create`, which makes `path`; missing parents are created for it.

    Raises:  Refusal: the bucket is missing, or a parent is a file.
    """
    try:
        for _ in range(ATTEMPTS_MAX):
            with suppress(NotFound):
                return await create()
            with suppress(NotFound):
                await _create_parents(request, path)
    except NotDirectory:
        await request.bucket()
        raise Refusal(
            "ObjectParentIsFile",
            f'"{request.address.key}" cannot be written: a part of it before a slash is an object. Here a name is '
            "either a file or a folder; choose another key.",
        ) from None
    raise Refusal("SlowDown", f'The folder of "{path}" was deleted {ATTEMPTS_MAX} times in a row: try again.')


async def _create_parents(request: Request, path: str) -> None:
    """Create the missing parents. A bucket is not asked for them, and gets no markers: the key will imply them."""
    top, missing, above = request.address.bucket_path, [], None
    while (path := paths.parent(path)) != top and (above := await _known(request, path)) is None:
        missing.append(path)
    above = above or await request.bucket()
    is_in_bucket = is_bucket(above.ufs_path)
    options: dict[str, Any] = {"write_type": await request.write_type()}
    if is_in_bucket:
        options = {"write_type": "MUST_CACHE", "sync_interval_ms": -1}
        if above.mode & stat.S_IWOTH:  # whoever writes the first key with a prefix must not lock out the other users
            options["mode"] = 0o777
    for each in reversed(missing):
        if is_in_bucket or await request.status(each) is None:
            with suppress(AlreadyExists):
                await request.fs.create_directory(each, xattr={FOLDER: IMPLIED}, **options)


async def _known(request: Request, path: str) -> FileInfo | None:
    """Return the status of a path that the namespace has; the under storage is not asked."""
    try:
        return await request.fs.get_status(path, load_metadata_type="NEVER", sync_interval_ms=-1)
    except (NotFound, NotDirectory):
        return None


@asynccontextmanager
async def pruned_after_failure(request: Request, path: str) -> AsyncIterator[None]:
    """Delete the directories that were created for `path` if writing it fails."""
    try:
        yield
    except Exception:
        with suppress(TimeoutError):  # the cluster may be the reason
            async with asyncio.timeout(PRUNE_WITHIN_S):
                await prune(request, [path])
        raise


async def delete_key(request: Request, found: FileInfo) -> None:
    """Delete a file or an empty directory. Raises FailedPrecondition: it was replaced, or has content."""
    alluxio_only = not request.settings.deletes_stored
    await request.fs.delete(found.path, alluxio_only=alluxio_only, unchecked=False, file_id=found.file_id, as_key=True)


async def prune(request: Request, deleted: Iterable[str]) -> None:
    """Delete the empty directories above deleted paths that were created for keys only."""
    top = request.address.bucket_path
    waiting = {paths.parent(path) for path in deleted}
    while waiting := waiting - {top}:
        path = max(waiting, key=len)
        waiting.remove(path)
        try:
            found = await _known(request, path)
            if found is None:
                waiting.add(paths.parent(path))
            elif found.is_directory and not found.length and found.xattr.get(FOLDER) == IMPLIED:
                await delete_key(request, found)
                waiting.add(paths.parent(path))
        except AlluxioError as error:  # most often it has a new key; an empty one is not listed
            log.debug("The folder %s stays: %s", path, error)
