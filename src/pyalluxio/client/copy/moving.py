"""The one mover, for another mount point, where a rename is not possible: copy a file, then delete its source.

`check_deletable` alone decides whether a source may be deleted, and `delete_source` is the only code that deletes one.
Files are deleted one by one and directories only when they are empty, so whatever appears during a move stays.

`Mover` does all steps in this process, for `fs mv` and fsspec. A job does the same steps in batches (`batch_copy`).
"""

from __future__ import annotations

import contextlib
import math
from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pyalluxio import path as paths
from pyalluxio.client.copy.copy_items import Item, Items
from pyalluxio.client.copy.copying import Copier, copy_permissions, status_or_none
from pyalluxio.client.copy.file_copy import Advance, ClusterFile, copy_to_cluster
from pyalluxio.client.left_out import require_none_left_out
from pyalluxio.client.object_attributes import open_to_copy
from pyalluxio.client.read.file_reader import has_other_content
from pyalluxio.concurrency.parallel import for_each
from pyalluxio.errors import (
    Aborted,
    AlluxioError,
    AlreadyExists,
    FailedPrecondition,
    FileAlreadyExists,
    InvalidPath,
    NotFound,
    from_status,
    raise_all,
)
from pyalluxio.ufs.aliases import StoredPath, refuse_move_to_alias
from pyalluxio.ufs.attributes import AS_OF, REQUESTED, of_copy

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo, MountPoint
    from pyalluxio.client.path_calls import PathCalls


async def is_other_mount(fs: PathCalls, source: str, target: str) -> bool:
    """Return whether two paths are on different mount points.

    Raises:   InvalidPath: a mount point is at or below the source.
    """
    mounts = await fs.mount_table(check_ufs=False)
    inside = next((mount for mount in mounts if paths.has_prefix(mount, source)), None)
    if inside is not None:
        raise InvalidPath(f"{source} cannot be moved: {inside} is a mount point. Unmount it first.")
    return _mount_of(mounts, source) != _mount_of(mounts, target)


def _mount_of(mounts: Iterable[str], path: str) -> str:
    return max((mount for mount in mounts if paths.has_prefix(path, mount)), key=len, default=paths.ROOT)


def _stored(mounts: Mapping[str, MountPoint], path: str) -> StoredPath:
    mount = mounts[_mount_of(mounts, path)]
    return StoredPath(path, f"{mount.ufs_uri.rstrip('/')}/{paths.relative(path, mount.path)}", mount.properties)


# --- files ----------------------------------------------------------------------------------------------------------


def file_options(fs: PathCalls, source: FileInfo, target: str) -> dict[str, Any]:
    """Return the options of `create_file` for a moved file. `copy_permissions` gives it its exact mode afterwards.

    source  the status from `open_to_copy`
    """
    own = {name: value for name, value in source.xattr.items() if name not in (AS_OF, REQUESTED)}
    return {
        "write_type": _write_type(fs, target),
        "mode": 0o600 | source.masked_mode,  # official masters let only a user who may write a file complete it
        "xattr": own | of_copy(source.xattr, source.path),
        "ttl_ms": source.ttl_ms,
        "ttl_action": source.ttl_action,
    }


def _write_type(fs: PathCalls, path: str) -> str:
    """Return a write type that stores a file before it is complete, and caches it unless the default is not to."""
    default = fs.configuration.at_path(path).enum("alluxio.user.file.writetype.default")
    return "THROUGH" if default == "THROUGH" else "CACHE_THROUGH"


def check_deletable(moved: Item, source: FileInfo | None, copy: FileInfo | None) -> None:
    """Raise unless deleting the source of a moved file loses nothing.

    The copy must be the complete file that the move wrote. It must be in the under storage, which is at least as
    durable as any source. And the source must still be the version that was copied.

    moved         has the version that was read, and the id of the file that was written
    source, copy  what the two paths have now; None if nothing

    Raises:   FailedPrecondition: the copy is missing, incomplete or another file.  Aborted: one of the other reasons.
    """
    version = moved.status
    assert version is not None
    if copy is None or copy.file_id != moved.copy_id or not copy.is_completed or copy.length != version.length:
        raise FailedPrecondition(
            f"{moved.source} or its copy, {moved.target}, was changed after the copy was made. Both were kept: "
            "delete one of them."
        )
    if not copy.is_persisted:
        raise Aborted(f"{moved.target} is not in the under storage yet, so {moved.source} was kept.")
    if source is not None and has_other_content(version, source):
        raise Aborted(
            f"{moved.source} was changed while it was being moved, and was kept. {moved.target} is its older version."
        )


async def delete_source(fs: PathCalls, moved: Item, top: str) -> None:
    """Delete the source of a file that was copied, or raise the error of `check_deletable`.

    Our masters refuse the deletion if another file has taken the path since the check; official ones cannot.

    top  the moved tree; nothing is deleted through a symbolic link in it
    """
    # Another program may have changed either file in the under storage, without the cluster's knowledge.
    copy = await status_or_none(fs, moved.target, sync_interval_ms=0)
    source = await status_or_none(fs, moved.source, sync_interval_ms=0)
    check_deletable(moved, source, copy)
    if source is not None:
        with contextlib.suppress(NotFound):  # another attempt of a job may still be running
            await fs.delete(moved.source, file_id=source.file_id, part_of=top)


# --- directories ----------------------------------------------------------------------------------------------------


def refuse_link(source: FileInfo) -> None:
    """Raise InvalidPath for a symbolic link: another storage cannot get it, and what it points to has to stay."""
    if source.is_link:
        raise InvalidPath(
            f"{source.path} is a symbolic link, and cannot be moved to another storage. Delete the link first, or copy."
        )


async def make_directory(fs: PathCalls, source: str, target: str, mode: int) -> None:
    """Create the copy of a directory, also in the under storage. Its owner may write there until the move ends."""
    try:
        await fs.create_directory(
            target, recursive=True, allow_exists=True, mode=0o700 | mode, write_type=_write_type(fs, target)
        )
    except AlreadyExists:
        raise AlreadyExists(f"The directory {source} cannot be copied: {target} is a file.") from None


async def finish_directories(fs: PathCalls, source: str, target: str, *, new_since_ms: float) -> None:
    """Delete the directories of a moved tree that are empty, each once it has a copy.

    new_since_ms  copies that were created since then get the permissions of their sources; older ones keep their own

    Raises:   FailedPrecondition: a file or mount point is still there.
    """

    async def before(directory: FileInfo) -> None:
        path = _below(target, directory.path, source)
        copy = await status_or_none(fs, path)
        if copy is None:  # the directory appeared during the move
            await make_directory(fs, directory.path, path, directory.mode)
        elif not copy.is_directory:
            raise FailedPrecondition(f"{directory.path} was not moved: {path} is a file.")
        elif copy.creation_time_ms < new_since_ms:
            return
        await copy_permissions(fs, path, directory)

    top = await status_or_none(fs, source)
    if top is None:
        return
    if not top.is_directory:
        raise FailedPrecondition(f"{source} appeared while it was being moved, and was not moved.")
    remaining = await delete_directories(fs, top, before)
    if remaining:
        raise FailedPrecondition(f"{remaining} appeared while its directory was being moved, and was not moved.")


def _below(target: str, path: str, source: str) -> str:
    """Return where a path at or below `source` is moved to."""
    return target if path == source else paths.join(target, paths.relative(path, source))


async def delete_directories(fs: PathCalls, directory: FileInfo, before: Callable[[FileInfo], Awaitable[None]]) -> str:
    """Delete the directories of a tree that are empty, the deepest first.

    before    gets each directory that is about to be deleted

    Returns:  the path of a file or mount point that is still there; "" if everything was deleted.
    """
    remaining, top = "", directory.path
    # Directories to list, and those that wait for their children; the latter with the number of paths kept until then.
    waiting: list[tuple[FileInfo, int | None]] = [(directory, None)]
    kept_count = 0
    while waiting:
        directory, kept_before = waiting.pop()
        with contextlib.suppress(NotFound):  # an earlier attempt may still be running
            if directory.is_mount_point or directory.is_link:  # it would be unmounted, or lost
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
                await fs.delete(directory.path, unchecked=False, part_of=top)
    return remaining


# --- a whole move in this process -----------------------------------------------------------------------------------


@dataclass(slots=True)
class Mover(Copier):
    """One move of a file or directory. Nothing is deleted before all copies are complete."""

    _copied: Items = field(default_factory=Items, init=False)

    async def move(self, source: str, target: str) -> None:
        """Move a path to one that does not exist; with `overwrite`, a file may replace a file.

        Raises:   FileAlreadyExists: the target.  InvalidPath: both are the same in the under storage.  The errors of
                  copies: then the source is whole.  The errors of `check_deletable` and `finish_directories`:
                  everything else was moved.
        """
        mounts = await self.fs.mount_table(check_ufs=False)
        refuse_move_to_alias(_stored(mounts, source), _stored(mounts, target))
        top = await self.fs.get_status(source)
        if (top.is_directory or not self.overwrite) and await self.fs.exists(target):
            raise FileAlreadyExists(f"Cannot move {source} to {target}, which exists already.")
        try:
            await self._copy_tree(top, target)
        except AlluxioError as error:
            advice = f" Delete the incomplete copy, {target}, and repeat the command." if top.is_directory else ""
            raise from_status(error.status, f"{error}\nNothing of {source} was deleted.{advice}") from error
        failures = await self._delete_sources(source)
        try:
            await finish_directories(self.fs, source, target, new_since_ms=math.inf)
        except FailedPrecondition:
            if not failures:  # otherwise it names one of the files that were kept
                raise
        raise_all(failures)

    async def _copy_tree(self, top: FileInfo, target: str) -> None:
        files, directories = Items(), Items()

        async def add(status: FileInfo) -> None:
            refuse_link(status)
            path = _below(target, status.path, top.path)
            if status.is_directory:
                await make_directory(self.fs, status.path, path, status.mode)
                directories.add(Item(status.path, path, 0, status))
                self.report(f"Created directory: {path}")
            else:
                files.add(Item(status.path, path, status.length))

        await add(top)
        if top.is_directory:
            async for child in self.fs.iterate_status(top.path, recursive=True):
                await add(child)
            await require_none_left_out(self.fs.context, top.path)
        await self.copy(files)
        for directory in directories:
            assert directory.status is not None
            await copy_permissions(self.fs, directory.target, directory.status)

    async def _between(self, item: Item, advance: Advance) -> None:
        reader, described = await open_to_copy(self.fs, item.source)
        async with reader:
            options = file_options(self.fs, described, item.target)
            source = ClusterFile(reader, self.buffer_bytes, advance)
            copy_id = await copy_to_cluster(self.fs, source, item.target, overwrite=self.overwrite, **options)
            version = reader.version._replace(blocks=())
        await copy_permissions(self.fs, item.target, version)
        self._copied.add(Item(item.source, item.target, version.length, version, copy_id))

    async def _delete_sources(self, top: str) -> list[AlluxioError]:
        """Delete the sources of all copies; return why some were kept."""
        failures: list[AlluxioError] = []

        async def delete(moved: Item) -> None:
            try:
                await delete_source(self.fs, moved, top)
            except AlluxioError as error:
                failures.append(error)

        await for_each(self._copied, delete, self.at_once)
        return failures
