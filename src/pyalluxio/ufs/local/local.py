"""Under storage on a local or network-mounted file system, by system calls in a pool of threads."""

from __future__ import annotations

import os
import shutil
from collections.abc import AsyncIterator, Callable, Sequence
from typing import ParamSpec, TypeVar

from pyalluxio.errors import (
    AlluxioError,
    UfsFileDoesNotExist,
)
from pyalluxio.ufs.fingerprint import Rewrite
from pyalluxio.ufs.interface import (
    DEFAULT_DIRECTORY,
    DEFAULT_FILE,
    Condition,
    Confirm,
    CreateOptions,
    Entries,
    MkdirOptions,
    Ufs,
    UfsReader,
    UfsStatus,
    UfsWriter,
)
from pyalluxio.ufs.limits import CONFIRMED_S, confirm_again, confirm_in_thread
from pyalluxio.ufs.local import local_deletes
from pyalluxio.ufs.local import local_owners as owners
from pyalluxio.ufs.local.listing import first_link, list_folder, next_part, open_folder, status_of
from pyalluxio.ufs.local.names import local_path, temporary_name
from pyalluxio.ufs.local.reading import LocalReader, open_for_read, read_range
from pyalluxio.ufs.local.shared_folder import inode_for_others
from pyalluxio.ufs.local.thread_pool import in_thread, open_in_thread
from pyalluxio.ufs.local.writable import write_refusal
from pyalluxio.ufs.local.writing import (
    LocalWriter,
    discard,
    is_other_file_system,
    make_directory,
    open_for_write,
    publish_all_written,
    rename_directory,
    rename_file,
    write_file,
)

_P = ParamSpec("_P")
_T = TypeVar("_T")


class LocalUfs(Ufs):
    """A directory tree of this machine; owners and groups are names of this machine."""

    type_name = "local"

    def __init__(self, root: str) -> None:
        self.root = local_path(root)

    async def _run(self, function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Run a blocking function on files of this storage; subclasses add checks of the storage itself."""
        return await in_thread(function, *args, **kwargs)

    async def _find(self, function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Like `_run`, for a function without changes, which returns None for a missing path."""
        return await self._run(function, *args, **kwargs)

    async def _change(self, function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Like `_run`, for a function that changes a path: it fails, or returns False, if that is missing."""
        return await self._run(function, *args, **kwargs)

    async def _as_leader(self, function: Callable[_P, _T], *args: _P.args, **kwargs: _P.kwargs) -> _T:
        """Call `_change`, unless a master has lost its leadership during the earlier calls of its step."""
        await confirm_again(CONFIRMED_S)
        return await self._change(function, *args, **kwargs)

    async def inode_for_others(self) -> int | None:
        """Return the inode number by which other hosts identify the mounted folder; see `shared_folder`."""
        return await in_thread(inode_for_others, self.root)

    async def status(self, path: str) -> UfsStatus | None:
        return await self._find(status_of, local_path(path), self.root)

    async def is_link(self, path: str) -> bool:
        return await self._run(os.path.islink, local_path(path))

    async def link_above(self, path: str, top: str) -> str | None:
        """Return the topmost symbolic link through which a path leads, from the directory `top` on."""
        return await self._run(first_link, local_path(path), local_path(top), self.root)

    async def list(self, path: str) -> list[UfsStatus] | None:
        return await self._find(list_folder, local_path(path), self.root)

    async def children(self, path: str, after: str = "") -> AsyncIterator[Entries]:
        where = local_path(path)
        folder = await self._find(open_folder, where, self.root, after)
        if folder is None:
            raise UfsFileDoesNotExist(f"Under storage directory {where} does not exist.")
        try:
            while part := folder.first or await self._run(next_part, folder, where):
                folder.first = []
                yield part
        finally:
            await in_thread(folder.close)

    async def read(self, path: str, offset: int, length: int) -> bytes:
        return await self._run(read_range, local_path(path), offset, length)

    async def open_reader(self, path: str, offset: int = 0, length: int | None = None) -> UfsReader:
        where = local_path(path)
        descriptor, found = await open_in_thread(lambda opened: os.close(opened[0]), open_for_read, where)
        return LocalReader(where, descriptor, found, offset)

    async def create(self, path: str, options: CreateOptions = DEFAULT_FILE) -> UfsWriter:
        where = local_path(path)
        names = [temporary_name(where)]
        if options.unfinished_path:
            names.append(temporary_name(local_path(options.unfinished_path)))
        descriptor = await open_in_thread(
            lambda opened: discard(opened, names[-1]), open_for_write, where, names, options, self.root
        )
        return LocalWriter(where, names[-1], descriptor, self.root)

    async def write(
        self, path: str, data: bytes, options: CreateOptions = DEFAULT_FILE, *, condition: Condition | None = None
    ) -> UfsStatus | None:
        return await self._run(write_file, local_path(path), data, options, self.root, condition)

    async def publish(self, source: str, target: str, options: CreateOptions) -> UfsStatus | None:
        """Give a written file its final name, durably, in one step on a thread; return its status.

        Returns None, without any change, unless this is the usual case: the file has the length and the attributes in
        `options`, and the name is free, in a folder of the same file system that gives no group to its files.
        """
        return (await self.publish_all([(source, target, options)]))[0]

    async def publish_all(self, files: Sequence[tuple[str, str, CreateOptions]]) -> Sequence[UfsStatus | None]:
        """Like `publish`, for the sources, targets and options of several files; each folder is synced once."""
        paths = [local_path(path) for source, target, _ in files for path in (source, target)]
        return await self._as_leader(publish_all_written, [options for _, _, options in files], *paths)

    async def make_directory(self, path: str, options: MkdirOptions = DEFAULT_DIRECTORY) -> bool:
        return await self._run(make_directory, local_path(path), options, self.root)

    async def delete_file(self, path: str) -> bool:
        return await self._as_leader(local_deletes.delete_file, local_path(path))

    async def delete_directory(self, path: str, *, recursive: bool = False, confirm: Confirm | None = None) -> bool:
        return await self._as_leader(local_deletes.delete_directory, local_path(path), recursive, self.root)

    async def rename_file(
        self, source: str, target: str, *, condition: Condition | None = None, rewrite: Rewrite | None = None
    ) -> None:
        """rewrite  the source only brings new content for the target; see `rewriting`"""
        paths = local_path(source), local_path(target)
        await self._as_leader(rename_file, *paths, condition, confirm_in_thread(), rewrite)

    async def rename_directory(self, source: str, target: str, *, confirm: Confirm | None = None) -> None:
        await self._as_leader(rename_directory, local_path(source), local_path(target), confirm_in_thread())

    async def is_other_file_system(self, source: str, target: str) -> bool:
        """Return whether a rename has to copy."""
        return await self._run(is_other_file_system, local_path(source), local_path(target))

    async def given_group(self, path: str) -> str:
        return await self._run(owners.given_group, local_path(path))

    async def set_owner(self, path: str, owner: str, group: str) -> None:
        await self._as_leader(owners.set_owner, local_path(path), owner, group)

    async def set_mode(self, path: str, mode: int, *, sticky: bool | None = None) -> None:
        await self._as_leader(owners.set_mode, local_path(path), mode, sticky)

    async def space(self) -> tuple[int, int]:
        usage = await self._run(shutil.disk_usage, self.root)
        return usage.total, usage.total - usage.free  # the blocks that are reserved for root count as used

    async def write_refusal(self, path: str) -> AlluxioError | None:
        """Return the error that a new file at a path would get, if that is known beforehand."""
        return await self._run(write_refusal, local_path(path))
