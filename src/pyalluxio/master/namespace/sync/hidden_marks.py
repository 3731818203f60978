"""Records where a storage has hidden keys, so that no listing of keys and no copy leaves them out unnoticed.

The marks (`ufs/key_marks.py`) are an internal attribute of the mount point. A listing of the storage journals them
before it counts as evidence. So they hold as long as the namespace answers for a folder, also after a
fail-over.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from contextlib import suppress

from pyalluxio import path as paths
from pyalluxio.errors import DiskFull, NotLeader
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import hidden_keys
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.ufs import key_marks
from pyalluxio.ufs.interface import TreePage, Ufs
from pyalluxio.ufs.objects.object_store import ObjectUfs


async def add(master: FileSystemMaster, mount: MountInfo, marks: Collection[str]) -> None:
    """Return once the journal has these marks of a mount. Raises NotLeader; DiskFull."""

    def emit(context: OpContext) -> None:
        hidden_keys.store_marks(context, mount, key_marks.including(hidden_keys.marks_in(context, mount), marks))

    with master.view() as context:
        known = tuple(hidden_keys.marks_in(context, mount))
    if not all(mark.startswith(known) for mark in marks):
        await master.write(None, emit)


async def remove(master: FileSystemMaster, mount: MountInfo, unused: Collection[str], write_count: int) -> None:
    """Remove marks under which a listing has found nothing, unless a key may have been stored since it began."""

    def emit(context: OpContext) -> None:
        if write_count == master.clashes.hidden_write_count:
            kept = [mark for mark in hidden_keys.marks_in(context, mount) if mark not in unused]
            hidden_keys.store_marks(context, mount, kept)

    with suppress(DiskFull):
        await master.write(None, emit)


async def add_listed(master: FileSystemMaster, ufs: Ufs, directory: str, after: str, page: TreePage | None) -> None:
    """Add the marks for what a page has left out, or has under a name that no path can have.

    after  the position behind which its listing began
    """
    left_out = ufs.left_out.marks if isinstance(ufs, ObjectUfs) else []
    positions = [at for at, _ in page.entries] if page else []
    letters = "".join(positions)
    # The folder of an object comes after all names such as `name-1`, so the object may be in an earlier listing.
    late_twins = [at[:-1] for at in positions if at[-1] == "/" and _may_follow_twin(at[:-1], after)] if after else []
    if not (left_out or late_twins or "?" in letters or "\\" in letters):
        return
    with master.view() as context:
        ufs_path, mount = context.mounts.resolve(directory)
    folder = hidden_keys.top_of_folder(directory).removeprefix(hidden_keys.top_of(mount))
    marks = [*left_out, *(key_marks.mark_of(folder + at) for at in positions if "?" in at or "\\" in at)]
    for name in late_twins:
        if isinstance(ufs, ObjectUfs) and await ufs.examine(f"{ufs_path.rstrip('/')}/{name}") is not None:
            marks += key_marks.marks_of_twins(folder + name)
    await add(master, mount, marks)
    if isinstance(ufs, ObjectUfs):
        ufs.left_out.marks = [mark for mark in ufs.left_out.marks if mark not in left_out]


def _may_follow_twin(name: str, after: str) -> bool:
    return name <= after < f"{name}/"


def has_twin(context: ReadContext, path: str) -> bool:
    """Return whether a listing has found both an object and a folder at a path, and so has left out one of them."""
    mount = context.mounts.mount_of(path)
    return f"{paths.relative(path, mount.path)}/" in hidden_keys.marks_in(context, mount)


def uncover(master: FileSystemMaster, path: str) -> None:
    """Have the next listing show what a path has hidden, which was deleted or renamed."""
    with suppress(NotLeader), master.view() as context:
        if has_twin(context, path):
            master.freshness.forget(path)


async def follow(master: FileSystemMaster, source: str, target: str) -> None:
    """Mark the new place of the hidden keys in a renamed folder. If that fails, its next listing does."""
    with suppress(NotLeader, DiskFull):  # the rename has happened, and its caller must learn that
        with master.view() as context:
            mount = context.mounts.mount_of(target)
            marks = hidden_keys.marks_in(context, mount)
        if marks:
            old, new = (f"{paths.relative(path, mount.path)}/" for path in (source, target))
            await add(master, mount, [*_moved(marks, old, new)])


def _moved(marks: list[str], old: str, new: str) -> Iterator[str]:
    for mark in key_marks.overlapping(marks, old):
        yield new + mark[len(old) :]
