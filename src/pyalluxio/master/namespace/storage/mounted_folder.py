"""A folder as under storage, which the master refuses to use while its disk or network share is not mounted.

Before each change, and after each read, the master checks that the folder is still the same. Otherwise it would
acknowledge writes into the folder below the mount point, and treat all stored files as deleted.

Disks and network shares that are mounted inside the folder are checked in the same way, each for the paths below it.
"""

from __future__ import annotations

import contextlib
import functools
import logging
import os
import socket
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Sequence
from typing import ParamSpec, TypeVar

from msgspec import Struct

from pyalluxio.errors import AlluxioError, UfsError, UfsFileDoesNotExist
from pyalluxio.path import is_below
from pyalluxio.ufs.interface import (
    DEFAULT_DIRECTORY,
    DEFAULT_FILE,
    Confirm,
    CreateOptions,
    Entries,
    MkdirOptions,
    Ufs,
    UfsReader,
    UfsStatus,
    UfsWriter,
)
from pyalluxio.ufs.local.known_folder import KnownFolder, is_unmounted, look_at, number_of
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.ufs.local.names import local_path
from pyalluxio.ufs.local.nested_mounts import KnownMount, NestedMounts
from pyalluxio.ufs.local.shared_folder import SAME_FOR_ALL, mark_for_others
from pyalluxio.ufs.local.thread_pool import in_thread

log = logging.getLogger(__name__)

CHECK_KEY = "alluxio.master.mount.folder.check.enabled"
LOOKS_MAX = 5

_P = ParamSpec("_P")
_T = TypeVar("_T")


class NotMounted(UfsError):
    """A disk or network share is missing on this master's host."""


class FolderRecord(Struct, frozen=True):
    """The journaled record of a folder, and functions to replace it, which return False if that is not possible yet.

    mounts  the mounts inside the folder
    term    the current term: other masters may have changed the record before
    has_stamps  whether fingerprints may have stamps and links
    has_remote_masters  whether a later leader may be on another host
    """

    known: Callable[[], KnownFolder | None]
    record: Callable[[KnownFolder], Awaitable[bool]]
    mounts: Callable[[], Sequence[KnownMount]]
    record_mounts: Callable[[Sequence[KnownMount]], Awaitable[bool]]
    term: Callable[[], int]
    has_stamps: Callable[[], bool] = lambda: True
    has_remote_masters: Callable[[], bool] = lambda: False


class MountedFolder(LocalUfs):
    """A `LocalUfs` that only works while its folder is the one that was used before.

    Raises:   UfsError, from every method that touches files: the folder is missing, or its file system not mounted. A
              missing folder itself has no status, as in any storage, and can be created.
    """

    def __init__(self, root: str, record: FolderRecord, *, is_checked: bool = True) -> None:
        """is_checked  False accepts any folder, and remembers it from now on"""
        super().__init__(root)
        self._record = record
        self.has_stamps = record.has_stamps
        self._is_checked = is_checked
        self._number: tuple[int, int] | None = None  # device and inode of the last accepted folder
        self._accepted: KnownFolder | None = None
        self._is_recorded = False
        self._is_refused = False
        self._inside = NestedMounts(self.root)
        self._term: int | None = None  # the term in which the record of `_inside` was read
        self._refused_mounts: set[str] = set()

    # --- the check -------------------------------------------------------------------------------------------------

    async def _run(self, function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Run a function on the right folder only: it is checked before and after, in the same thread."""
        work = functools.partial(function, *args, **kwargs)
        return await self._guarded(work, lambda result: False, self._paths(args))

    def _paths(self, args: Sequence[object]) -> Sequence[str]:
        """Return the arguments that are paths of this storage."""
        return [argument for argument in args if isinstance(argument, str) and is_below(argument, self.root)]

    async def _guarded(self, function: Callable[[], _T], is_sure: Callable[[_T], bool], paths: Sequence[str]) -> _T:
        """
        is_sure  whether a result can only come from the right folder: then it is not checked again
        paths    the paths that the function accesses
        """

        def guarded() -> tuple[_T, bool] | None:
            if not self._is_same(paths):
                return None
            result = function()
            return result, is_sure(result) or self._is_same(paths)

        for _ in range(LOOKS_MAX):
            if not self._is_up_to_date:
                await self._require_mounted(*paths)
            done = await in_thread(guarded)
            if done is None:
                await self._require_mounted(*paths)
                continue
            result, is_same = done
            if not is_same:
                await self._require_mounted(*paths)
            return result
        raise UfsError(f"The under storage {self.root} on {socket.gethostname()} keeps being replaced.")

    async def _find(self, function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Look twice before a path counts as missing: the folder may have been mounted right after the first look."""
        look, paths = functools.partial(function, *args, **kwargs), self._paths(args)

        def look_twice() -> tuple[_T, bool]:
            """Return the result, and whether it is final; each new file's path is missing, so this saves a step."""
            found = look()
            if found or not self._is_same(paths):
                return found, bool(found)
            return look(), True

        found, is_final = await self._guarded(look_twice, lambda result: False, paths)
        return found if is_final else await self._run(function, *args, **kwargs)

    async def _change(self, function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Report a change as done, even if the folder disappears right afterwards.

        If it were reported as failed, the namespace would keep a file that is deleted, or the old name of one that is
        renamed.
        """
        work, paths = functools.partial(function, *args, **kwargs), self._paths(args)
        result = await self._guarded(work, lambda result: result is not False, paths)
        return await self._guarded(work, lambda result: result is not False, paths) if result is False else result

    @property
    def _is_up_to_date(self) -> bool:
        """Return whether the record and the current findings agree."""
        return self._is_recorded and self._term == self._record.term()

    def _is_same(self, paths: Sequence[str] = ()) -> bool:
        try:
            return number_of(self.root) == self._number and self._inside.is_settled(paths)
        except FileNotFoundError:
            return False

    async def _require_mounted(self, *paths: str) -> None:
        """Accept the current folder, and the mounts inside it that contain the paths, or raise UfsError."""
        if self._is_up_to_date and await in_thread(self._is_same, paths):
            return
        await self._require_root()
        if self._term != self._record.term():
            await self._read_mounts()
        for path in paths:
            await self._require_inside(path)
        await in_thread(self._inside.use, paths)
        self._is_recorded = await self._remember_mounts() and self._is_recorded

    async def _require_root(self) -> None:
        """Accept the current folder, or raise UfsError."""
        try:
            number = await in_thread(number_of, self.root)
            if number == self._number and self._is_recorded:
                return
            now = await in_thread(look_at, self.root)
        except UfsFileDoesNotExist as error:
            raise NotMounted(
                f"The under storage {self.root} does not exist on {socket.gethostname()}: mount its disk, or make the "
                "folder."
            ) from error
        recorded = self._record.known()
        for known in (self._accepted, recorded):
            if known is not None and self._is_checked and await in_thread(is_unmounted, known, now):
                raise self._refused(known)
        if self._is_refused:
            log.warning("The under storage %s is mounted again.", self.root)
        self._number, self._accepted, self._is_refused = number, now, False
        self._is_recorded = await self._remember(now, recorded)

    def _refused(self, known: KnownFolder) -> NotMounted:
        error = NotMounted(
            f"The under storage {self.root} is refused on {socket.gethostname()}: nothing is mounted at "
            f"{known.mount_point}, where its files were ({known.kind}). Mount it again. If the files have moved for "
            f"good, start the masters once with {CHECK_KEY}=false."
        )
        if not self._is_refused:
            self._is_refused = True
            log.error("%s", error)
        return error

    async def _remember(self, now: KnownFolder, recorded: KnownFolder | None) -> bool:
        """Record a folder for later leaders if needed; False if it has to be tried again.

        The root of a host is always mounted, so it cannot be missing. But another host has another one.
        """
        if recorded is None and now.mount_point in ("", "/") and not self._record.has_remote_masters():
            return True
        # Hosts may mount the same folder at different paths; the first record is sufficient.
        if recorded is not None and (recorded.path, recorded.inode) == (now.path, now.inode):
            return True
        try:
            return await self._record.record(now)
        except AlluxioError as error:
            log.debug("The mount of %s is not recorded yet: %s", self.root, error)
            return False

    # --- what is mounted inside ------------------------------------------------------------------------------------

    async def _read_mounts(self) -> None:
        term = self._record.term()
        self._inside.replace(self._record.mounts())
        if not self._is_checked:
            for mount in self._inside.used:
                with contextlib.suppress(AlluxioError):  # an automount that fails may work again later
                    await self._require_inside(mount.path)
        self._term = term

    async def _require_inside(self, path: str, *, is_whole: bool = False) -> None:
        """Raise UfsError if a mount is missing that contains a path or, with `is_whole`, something below it.

        If the check is off, the missing mount is forgotten.
        """
        while (mount := await in_thread(self._inside.missing, path, is_whole=is_whole)) is not None:
            if self._is_checked:
                raise self._refused_inside(path, mount)
            self._inside.forget(mount.path)
        for mount_point in [at for at in self._refused_mounts if self._inside.is_mounted(at)]:
            self._refused_mounts.discard(mount_point)
            log.warning("%s in the under storage %s is mounted again.", mount_point, self.root)

    def _refused_inside(self, path: str, mount: KnownMount) -> NotMounted:
        error = NotMounted(
            f"{path} is refused on {socket.gethostname()}: nothing is mounted at {mount.path}, where its files were "
            f"({mount.kind}). Mount it again. If that mount was removed for good, start the masters once with "
            f"{CHECK_KEY}=false."
        )
        if mount.path not in self._refused_mounts:
            self._refused_mounts.add(mount.path)
            log.error("%s", error)
        return error

    async def _remember_mounts(self) -> bool:
        """Record the mounts inside for later leaders if needed; False if it has to be tried again."""
        used = self._inside.used
        if used == tuple(self._record.mounts()):
            return True
        try:
            return await self._record.record_mounts(used)
        except AlluxioError as error:
            log.debug("The mounts in %s are not recorded yet: %s", self.root, error)
            return False

    # --- for workers -----------------------------------------------------------------------------------------------

    def mounts_for_others(self) -> Sequence[KnownMount] | None:
        """Return the mounts inside, which a worker must have before it uses paths below them; None: not known yet."""
        return self._inside.known if self._term == self._record.term() else None

    async def inode_for_others(self) -> int | None:
        """Return the inode number by which workers identify the folder, even while it is not mounted."""
        try:
            await self._require_mounted()
        except AlluxioError:
            known = self._accepted or self._record.known()
            return known.inode if known is not None and known.kind in SAME_FOR_ALL else None
        return await super().inode_for_others()

    async def mark_for_others(self) -> str:
        """Return the mark by which workers tell this folder from one of their own with its inode number; "" if none."""
        with contextlib.suppress(AlluxioError):
            await self._require_mounted()
            return await in_thread(mark_for_others, self.root) if self._is_checked else ""
        return ""

    # --- opening files, and the folder itself ---------------------------------------------------------------------

    async def status(self, path: str) -> UfsStatus | None:
        found = None if await self._is_missing(path) else await super().status(path)
        if found is None:
            await self._require_gone(path)
        return found

    async def list(self, path: str) -> list[UfsStatus] | None:
        """Return the content of a directory; for a mount point whose mount is missing, only the name is certain.

        Without that name, all files below it would be treated as deleted.
        """
        found = await super().list(path)
        if found is None:
            await self._require_gone(path)
            return None
        folder = local_path(path)
        if shown := self._inside.new_in(folder):
            await self._require_mounted(*shown)
        await self._use_links(folder, found)
        away = self._inside.away_in(folder)
        if not away:
            return found
        certain = [status for status in found if not away.get(status.name)]
        names = {status.name for status in certain}
        certain += [UfsStatus(name, is_directory=True) for name in away if name not in names]
        return sorted(certain, key=lambda status: status.name)

    async def children(self, path: str, after: str = "") -> AsyncIterator[Entries]:
        """Yield the children of a directory in parts; one with mounts in it is read as a whole, as `list` checks it."""
        folder = local_path(path)
        try:
            async for part in super().children(path, after):
                if self._has_mounts_to_check(folder):
                    break
                await self._use_links(folder, (status for _, status in part))
                yield part
                after = part[-1][0]
        except UfsFileDoesNotExist:
            await self._require_gone(path)
            raise
        if self._has_mounts_to_check(folder):
            async for part in Ufs.children(self, path, after):
                yield part

    async def _use_links(self, folder: str, listed: Iterable[UfsStatus]) -> None:
        """Record the mounts behind the listed directories that are links, like listed mount points."""
        if not self._inside.has_new:
            return
        directories = [f"{folder.rstrip('/')}/{status.name}" for status in listed if status.is_directory]
        if directories and (links := await in_thread(self._inside.links_to_new, directories)):
            await self._require_mounted(*links)

    def _has_mounts_to_check(self, folder: str) -> bool:
        return bool(self._inside.new_in(folder) or self._inside.away_in(folder))

    async def _require_gone(self, path: str) -> None:
        """Raise UfsError if a missing path is on a missing mount: its files still exist there."""
        where = local_path(path)
        if where != self.root and self._inside.away_in(where):
            await self._require_inside(where, is_whole=True)

    async def delete_directory(self, path: str, *, recursive: bool = False, confirm: Confirm | None = None) -> bool:
        await self._require_whole(path)
        return await super().delete_directory(path, recursive=recursive, confirm=confirm)

    async def rename_directory(self, source: str, target: str, *, confirm: Confirm | None = None) -> None:
        await self._require_whole(source)
        await super().rename_directory(source, target, confirm=confirm)
        if await in_thread(self._inside.moved, local_path(source), local_path(target)):
            self._is_recorded = await self._remember_mounts() and self._is_recorded

    async def _require_whole(self, path: str) -> None:
        """Raise UfsError if a mount below a path is missing: its files would no longer be found."""
        if not self._is_up_to_date:
            await self._require_mounted()
        await self._require_inside(local_path(path), is_whole=True)

    async def make_directory(self, path: str, options: MkdirOptions = DEFAULT_DIRECTORY) -> bool:
        if await self._is_missing(path):
            return await LocalUfs(self.root).make_directory(path, options)
        return await super().make_directory(path, options)

    async def _is_missing(self, path: str) -> bool:
        return local_path(path) == self.root and not await in_thread(os.path.isdir, self.root)

    async def open_reader(self, path: str, offset: int = 0, length: int | None = None) -> UfsReader:
        await self._require_mounted(local_path(path))
        return await super().open_reader(path, offset, length)

    async def create(self, path: str, options: CreateOptions = DEFAULT_FILE) -> UfsWriter:
        await self._require_mounted(local_path(path))
        return await super().create(path, options)
