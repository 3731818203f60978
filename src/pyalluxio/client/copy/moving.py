"""Moving files to another mount point, where a rename is not possible: copy everything, then delete the source.

Nothing is deleted before all copies are complete and in the under storage. Then each file is deleted by itself, if it
is still the one that was copied; what has appeared in the meantime stays.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from pyalluxio import path as paths
from pyalluxio.client.copy.copy_plan import Plan
from pyalluxio.errors import AlluxioError, FailedPrecondition, FileAlreadyExists, InvalidPath, NotFound

if TYPE_CHECKING:
    from pyalluxio.client.copy.copy_items import Items
    from pyalluxio.client.copy.copying import Copier
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.file_system import AsyncFileSystem


async def is_other_mount(fs: AsyncFileSystem, source: str, target: str) -> bool:
    """Return whether two paths are on different mount points.

    Raises:   InvalidPath: a mount point is at or below the source.
    """
    mounts = await fs.mount_table(check_ufs=False)
    inside = next((mount for mount in mounts if paths.has_prefix(mount, source)), None)
    if inside is not None:
        raise InvalidPath(f"{source} cannot be moved: {inside} is a mount point. Unmount it first.")

    def mount_of(path: str) -> str:
        return max((mount for mount in mounts if paths.has_prefix(path, mount)), key=len, default=paths.ROOT)

    return mount_of(source) != mount_of(target)


async def move(fs: AsyncFileSystem, source: str, target: str, copier: Copier) -> None:
    """Copy a file or directory to a path that does not exist, and delete it.

    copier  must preserve attributes and write through to the under storage

    Raises:   FileAlreadyExists: the target.  FailedPrecondition: copied, but not deleted completely. Errors of copies:
              the source is complete.
    """
    assert copier.preserve and copier.write_type == "CACHE_THROUGH"
    if await fs.exists(target):
        raise FileAlreadyExists(f"Cannot move {source} to {target}, which exists already.")
    plan = Plan(fs, preserve=True, is_literal=True, report=copier.report)
    await plan.inside(source, target, recursive=True)
    try:
        await plan.carry_out(copier)
    except AlluxioError as error:
        raise AlluxioError(
            f"{error}\nNothing of {source} was deleted. Delete the incomplete copy, {target}, and repeat the command."
        ) from error
    await _delete_copied(fs, plan.items, copier.at_once)
    try:
        directory = await fs.get_status(source)
    except NotFound:
        return
    remaining = await delete_directories(fs, directory, _leave) if directory.is_directory else source
    if remaining:
        raise FailedPrecondition(f"{remaining} appeared while its directory was being moved, and was not moved.")


async def _leave(_: FileInfo) -> None:
    """Change nothing: the copies of the directories have their attributes already."""


async def _delete_copied(fs: AsyncFileSystem, items: Items, parallel: int) -> None:
    waiting = iter(items)

    async def worker() -> None:
        for item in waiting:
            assert item.status is not None
            try:
                # The under storage may have a newer version of which the cluster does not know.
                if (await fs.get_status(item.source, sync_interval_ms=0)).file_id == item.status.file_id:
                    await fs.delete(item.source, file_id=item.status.file_id)
            except NotFound:
                continue

    await asyncio.gather(*(worker() for _ in range(min(parallel, len(items)))))


async def delete_directories(
    fs: AsyncFileSystem, directory: FileInfo, before: Callable[[FileInfo], Awaitable[None]]
) -> str:
    """Delete the directories of a tree that are empty, the deepest first.

    before    gets each directory that is about to be deleted

    Returns:  the path of a file or mount point that is still there; "" if everything was deleted.
    """
    remaining = ""
    # Directories to list, and those that wait for their children; the latter with the number of paths kept until then.
    waiting: list[tuple[FileInfo, int | None]] = [(directory, None)]
    kept_count = 0
    while waiting:
        directory, kept_before = waiting.pop()
        with contextlib.suppress(NotFound):  # an earlier attempt may still be running
            if directory.is_mount_point:  # deleting it would unmount it
                remaining, kept_count = directory.path, kept_count + 1
            elif kept_before is None:
                # Only directories are remembered: many files may have stayed.
                below, kept_before = [], kept_count
                async for child in fs.iterate_status(directory.path):
                    if child.is_directory:
                        below.append(child)
                    else:
                        remaining, kept_count = remaining or child.path, kept_count + 1
                waiting += [(directory, kept_before), *((child, None) for child in reversed(below))]
            elif kept_count == kept_before:
                await before(directory)
                # Whatever the default is: other programs may have written files there that are unknown here.
                await fs.delete(directory.path, unchecked=False)
    return remaining
