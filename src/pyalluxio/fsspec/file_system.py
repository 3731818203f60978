"""An Alluxio cluster as fsspec sees it.

    fsspec.filesystem("alluxio")                                     the masters of the configuration
    fsspec.filesystem("alluxio", target="h1:19998,h2:19998")         these
    pandas.read_parquet("alluxio://h1:19998,h2:19998/data")          the same

Paths begin with `/`. Listings are always fresh. Missing parent directories are created by everything that writes.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
import math
import os
import weakref
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine, Iterable, Iterator
from datetime import UTC, datetime
from functools import partial
from glob import has_magic
from itertools import groupby
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple, ParamSpec, TypeVar

from fsspec.asyn import _run_coros_in_chunks, get_loop, sync, sync_wrapper
from fsspec.callbacks import DEFAULT_CALLBACK, Callback
from fsspec.exceptions import FSTimeoutError
from fsspec.mapping import FSMap
from fsspec.utils import isfilelike, stringify_path

from pyalluxio import path as paths
from pyalluxio.client.append.files import Append, AppendedText, AppendingFile, PendingBytes
from pyalluxio.client.blocking.blocking_files import NewText
from pyalluxio.client.blocking.session import Session
from pyalluxio.client.callers_thread import continued
from pyalluxio.client.copy.file_copy import ClusterFile, copy_to_cluster, copy_to_local, open_local, upload
from pyalluxio.client.copy.moving import Mover, is_other_mount
from pyalluxio.client.file_system import authority_of
from pyalluxio.client.object_attributes import open_to_copy
from pyalluxio.client.read.announcements import Announcement, PrefetchingSampler, move_window, off_the_loop
from pyalluxio.client.read.fallback_scope import falls_back_only_in
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.client.read.prefetching import reading_many
from pyalluxio.client.trees import fixed_prefix
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    DirectoryNotEmpty,
    FailedPrecondition,
    FileAlreadyExists,
    FileDoesNotExist,
    Internal,
    InvalidArgument,
    InvalidPath,
    IsDirectory,
    NotDirectory,
    NotFound,
    PermissionDenied,
)
from pyalluxio.fsspec import late_writer, reads
from pyalluxio.fsspec.async_file import AsyncAlluxioFile, AsyncAppendingFile
from pyalluxio.fsspec.clients import Clients
from pyalluxio.fsspec.compressed_writer import compressed
from pyalluxio.fsspec.details import Details, details_of, version_of
from pyalluxio.fsspec.file import AlluxioFile, PendingFile
from pyalluxio.fsspec.s3_options import picked
from pyalluxio.fsspec.urls import locate
from pyalluxio.fsspec.whole_copies import WholeCopies
from pyalluxio.ufs.attributes import of_copy

if TYPE_CHECKING:
    from pyalluxio import client

P = ParamSpec("P")
TEXT_OPTIONS = ("encoding", "errors", "newline")
R = TypeVar("R")

# Files that one call reads or writes at a time. Each may take a file descriptor, of which a process has 1024.
BATCH_SIZE = 64
CHUNK_BYTES = 4 << 20
# pandas repeats a refused open with `anon`, which is meant for S3. It has to get the same refusal again.
_IGNORED_OPTIONS = frozenset({"anon", "use_listings_cache", "listings_expiry_time", "max_paths"})
_MISSING = (NotFound, NotDirectory)
_NOT_LISTABLE = (*_MISSING, PermissionDenied)
_ONLY_READING = frozenset(
    {"info", "stat", "exists", "lexists", "isdir", "isfile", "size", "sizes", "created", "modified", "ukey", "checksum"}
    | {"ls", "listdir", "walk", "find", "glob", "expand_path", "du", "disk_usage", "tree", "get_mapper"}
    | {"cat", "cat_file", "cat_ranges", "read_bytes", "read_text", "read_block", "head", "tail"}
    | {"get", "get_file", "download", "open_reader", "close_reader", "prefetch", "prefetching"}
    | {"client", "run", "with_client", "begin_here", "post", "unstrip_protocol"}  # these serve other calls
)
# `_mv_file` is the only call of fsspec without a blocking form.
falls_back_to_read = falls_back_only_in(_ONLY_READING, opening={"open", "open_async"}, changing={"mv_file"})
# Its `pop` and `setdefault` read before they change. `fsspec.get_mapper` and pickle would not use a subclass, and other
# file systems do not notice this.
falls_back_only_in({"get", "getitems", "items", "keys", "values"})(FSMap)


class NotEmpty(DirectoryNotEmpty, OSError):
    """A directory cannot be deleted. Programs that remove one if it is empty expect an OSError."""

    errno = errno.ENOTEMPTY


@falls_back_to_read
class AlluxioFileSystem(WholeCopies):
    """A cluster for every program that knows fsspec; see `fsspec.spec.AbstractFileSystem` for the calls."""

    protocol = "alluxio"
    root_marker = "/"
    _details_of = staticmethod(details_of)
    _shows_ids = True  # in those details; the master then has to load each listed object

    def __init__(
        self,
        target: str = "",
        *,
        properties: dict[str, str] | None = None,
        asynchronous: bool = False,
        loop: asyncio.AbstractEventLoop | None = None,
        batch_size: int | None = None,
        **options: Any,
    ) -> None:
        """Take the address; the first call connects.

        target      `h1:19998,h2:19998`, `ebj@name` or `alluxio://…`; empty asks the configuration.
        properties  set for this file system, over files and environment. They may also be options of their own:
                    `storage_options={"alluxio.user.file.writetype.default": "THROUGH"}`.
        batch_size  files that one call reads or writes at the same time
        """
        named = {name: str(value) for name, value in options.items() if name.startswith("alluxio.")}
        unknown = sorted(options.keys() - named.keys() - _IGNORED_OPTIONS)
        if unknown:
            raise InvalidArgument(
                f"Unknown option {', '.join(unknown)}: storage options are target, properties, batch_size and the "
                "properties of Alluxio (alluxio.…)."
            )
        super().__init__(
            asynchronous=asynchronous, loop=loop, batch_size=batch_size or BATCH_SIZE, use_listings_cache=False
        )
        self._process_id = os.getpid()
        self._client_here: client.AsyncFileSystem | None = None  # that of `loop`
        self._authority = authority_of(target)
        self._clients = Clients(self._authority, {**(properties or {}), **named})
        # What is called with a URL on this object must be meant for this cluster.
        self._strip_protocol = self._own_path  # type: ignore[method-assign]
        weakref.finalize(self, self._clients.close_soon).atexit = False

    # --- where it runs ----------------------------------------------------------------------------------------------

    @property
    def loop(self) -> asyncio.AbstractEventLoop | None:
        """The loop that synchronous calls use; a forked child gets one of its own."""
        if self._process_id != os.getpid():
            self._loop, self._client_here = None if self.asynchronous else get_loop(), None
            self._process_id = self._pid = os.getpid()
        return self._loop

    async def client(self) -> client.AsyncFileSystem:
        """Return the client for the running loop, with everything that fsspec has no call for."""
        return await self._clients.here()

    async def _in_cluster(self, path: str) -> tuple[Any, str]:
        return await self.client(), path

    def run(self, function: Callable[P, Coroutine[Any, Any, R]], *args: P.args, **kwargs: P.kwargs) -> R:
        """Call a coroutine function from a synchronous program."""
        result: R = sync(self.loop, function, *args, **kwargs)
        return result

    def with_client(self, read: Callable[..., Coroutine[Any, Any, R]], *args: Any, **options: Any) -> R:
        """Call a function of `reads.py` from a synchronous program. Only the loop can keep fsspec's `timeout`."""
        connected = self._client_here
        if connected is None or self._process_id != os.getpid() or "timeout" in options:

            async def connect_and_read(**rest: Any) -> R:
                self._client_here = await self.client()
                return await read(self._client_here, *args, **rest)

            return self.run(connect_and_read, **options)
        return self.begin_here(read(connected, *args, **options))

    def begin_here(self, work: Coroutine[Any, Any, R]) -> R:
        """Return the result of a coroutine that works from any thread, with the errors of fsspec's `sync`."""
        loop = self._loop
        if loop is None or asyncio._get_running_loop() is loop or loop.is_closed():
            work.close()
            return self.run(lambda: work)  # which refuses it
        try:
            work.send(None)
        except StopIteration as end:
            result: R = end.value
            return result
        try:
            # After Ctrl-C, `sync` would leave the read running, and writing into its caller's buffer.
            return Session(loop).run(continued(work))
        except TimeoutError as error:
            if isinstance(error, AlluxioError):
                raise FSTimeoutError from error
            raise

    def close_reader(self, reader: AsyncFileReader) -> None:
        """Close a file without waiting for the loop; finalizers call this in any thread."""
        work = reader.close()
        if asyncio._get_running_loop() is self._loop:
            self.post(work)
            return
        try:
            work.send(None)
        except StopIteration:
            return
        self.post(continued(work))

    def post(self, work: Coroutine[Any, Any, Any]) -> None:
        """Start a coroutine without waiting for it."""
        if self.loop is None or not self.loop.is_running():
            work.close()
        else:
            asyncio.run_coroutine_threadsafe(self._keeping_open(work), self.loop)

    async def _keeping_open(self, work: Coroutine[Any, Any, Any]) -> None:
        """Run work with a reference to this file system, whose client is closed when it is freed."""
        await work

    # --- paths ------------------------------------------------------------------------------------------------------

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(one) for one in path]
        return locate(stringify_path(path)).path

    def _own_path(self, path: Any) -> Any:
        """Return paths without their address, which must be that of this file system."""
        if type(path) is str and path[:1] == "/":
            return "/" + path.strip("/")
        for one in path if isinstance(path, list) else [path]:
            authority = locate(stringify_path(one)).authority
            if authority and not self._clients.are_for(authority):
                raise InvalidPath(
                    f"{one} is in another cluster than this file system, which was opened for "
                    f"{self._authority or 'the masters of the configuration'}."
                )
        return type(self)._strip_protocol(path)

    @staticmethod
    def _get_kwargs_from_urls(path: str) -> dict[str, str]:
        authority = locate(path).authority
        return {"target": authority} if authority else {}

    def unstrip_protocol(self, name: str) -> str:
        """Return the URL of a path, with the address that this file system was opened with."""
        return f"alluxio://{self._authority}{self._strip_protocol(name)}"

    @property
    def fsid(self) -> str:
        """The same for every file system of this address."""
        return f"alluxio://{self._authority}"

    # --- looking ----------------------------------------------------------------------------------------------------

    def info(self, path: str, **options: Any) -> Details:
        """Return the details of a path."""
        return self._details_of(self._look(reads.status_of, path, options))

    def size(self, path: str, **options: Any) -> int:
        """Return the length of a file."""
        return int(self.info(path, **options)["size"])

    def exists(self, path: str, **options: Any) -> bool:
        """Return whether a path exists."""
        return self._look(reads.type_of, path, options) is not None

    def isfile(self, path: str, **options: Any) -> bool:
        """Return whether a path is a file; PyArrow asks for each one before it opens it."""
        return self._look(reads.type_of, path, options) == "file"

    def _look(self, read: Callable[..., Coroutine[Any, Any, R]], path: str, options: dict[str, Any]) -> R:
        known = options and picked(options, "timeout", "confirm_absence")
        return self.with_client(read, self._strip_protocol(path), **known)

    async def _info(self, path: str, *, confirm_absence: bool = True, **_: Any) -> Details:
        path = self._strip_protocol(path)
        return self._details_of(await reads.status_of(await self.client(), path, confirm_absence=confirm_absence))

    async def _type(self, path: str, *, confirm_absence: bool = False) -> str | None:
        path = self._strip_protocol(path)
        return await reads.type_of(await self.client(), path, confirm_absence=confirm_absence)

    async def _exists(self, path: str, **_: Any) -> bool:
        return await self._type(path, confirm_absence=True) is not None

    async def _isdir(self, path: str) -> bool:
        try:
            return await self._type(path) == "directory"
        except PermissionDenied:
            return False

    async def _isfile(self, path: str) -> bool:
        return await self._type(path, confirm_absence=True) == "file"

    async def _ls(
        self, path: str, detail: bool = True, *, with_ids: bool = True, name_prefix: str = "", **_: Any
    ) -> list[Any]:
        found = [one async for one in self._entries(self._strip_protocol(path), detail and with_ids, name_prefix)]
        return found if detail else [one["name"] for one in found]

    async def _entries(
        self, path: str, with_ids: bool, prefix: str, *, recursive: bool = False
    ) -> AsyncIterator[Details]:
        async for status in (await self.client()).iterate_status(
            path, recursive=recursive, with_ids=with_ids and self._shows_ids, with_percentages=False, prefix=prefix
        ):
            if status.is_completed:
                yield self._details_of(status)

    async def _find(
        self,
        path: str,
        maxdepth: int | None = None,
        withdirs: bool = False,
        detail: bool = False,
        *,
        with_ids: bool = True,
        name_prefix: str = "",
        **_: Any,
    ) -> Any:
        if maxdepth is not None and maxdepth < 1:
            raise ValueError(f"maxdepth is {maxdepth}; it must be at least 1.")
        path = self._strip_protocol(path)
        found: dict[str, Details] = {}
        with contextlib.suppress(*_MISSING):
            if withdirs:
                found[path] = await self._info(path)
            listed = path, detail and with_ids, name_prefix
            found |= await (self._tree(*listed) if maxdepth is None else self._levels(*listed, maxdepth))
        names = sorted(name for name, one in found.items() if withdirs or one["type"] == "file")
        return {name: found[name] for name in names} if detail else names

    async def _tree(self, path: str, with_ids: bool, prefix: str) -> dict[str, Details]:
        """Return everything below a path: by one listing, unless that fails for a single directory."""
        try:
            return {one["name"]: one async for one in self._entries(path, with_ids, prefix, recursive=True)}
        except _NOT_LISTABLE:
            return await self._levels(path, with_ids, prefix, math.inf)

    async def _levels(self, path: str, with_ids: bool, prefix: str, depth: float) -> dict[str, Details]:
        """Return what is at most `depth` levels below a path; the directories of one level are listed together.

        A directory below the path that has just been deleted, or may not be read, counts as empty.
        """
        found: dict[str, Details] = {}
        level = await self._ls(path, with_ids=with_ids, name_prefix=prefix)
        while level:
            found |= {one["name"]: one for one in level}
            depth -= 1
            folders = [one["name"] for one in level if depth and one["type"] == "directory"]
            listings = await self._batch([self._ls_if_possible(folder, with_ids) for folder in folders])
            level = [one for listing in listings for one in listing]
        return found

    async def _ls_if_possible(self, folder: str, with_ids: bool) -> list[Details]:
        try:
            return await self._ls(folder, with_ids=with_ids)
        except _NOT_LISTABLE:
            return []

    async def _glob(self, path: str, *args: Any, **options: Any) -> Any:
        options |= {"with_ids": options.get("detail", False), "name_prefix": fixed_prefix(self._strip_protocol(path))}
        matches = await super()._glob(path, *args, **options)
        (await self.client()).prefetcher.order.add_listing(list(matches))
        return matches

    def walk(
        self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = "omit", **options: Any
    ) -> Any:
        """Yield each directory with the names in it. Only missing and unreadable ones are omitted."""
        walk, options["with_ids"] = _Walk(path, maxdepth, topdown, on_error), options.get("detail", False)
        while walk.waiting:
            step = walk.waiting.pop()
            levels = [step.level] if step.level else super().walk(step.path, 1, on_error=step.on_error, **options)
            for level in levels:
                yield from walk.visit(step, level)

    async def _walk(
        self, path: str, maxdepth: int | None = None, topdown: bool = True, on_error: Any = "omit", **options: Any
    ) -> Any:
        walk, options["with_ids"] = _Walk(path, maxdepth, topdown, on_error), options.get("detail", False)
        while walk.waiting:
            step = walk.waiting.pop()
            level = step.level
            if level is None:
                (level,) = [one async for one in super()._walk(step.path, 1, on_error=step.on_error, **options)]
            for one in walk.visit(step, level):
                yield one

    async def _du(self, path: str, total: bool = True, maxdepth: int | None = None, **options: Any) -> Any:
        found = await self._find(path, maxdepth=maxdepth, detail=True, with_ids=False, **options)
        sizes = {name: one["size"] for name, one in found.items()}
        return sum(sizes.values()) if total else sizes

    def created(self, path: str) -> datetime:
        """Return when a path was created."""
        return datetime.fromtimestamp(self.info(path)["created"], UTC)

    def modified(self, path: str) -> datetime:
        """Return when a path was last modified."""
        return datetime.fromtimestamp(self.info(path)["mtime"], UTC)

    def ukey(self, path: str) -> str:
        """Return a key that changes with the content of a file."""
        return version_of(self.info(path))

    def checksum(self, path: str) -> int:
        """Return `ukey` as a number."""
        return int(self.ukey(path), 16)

    # --- changing the namespace -------------------------------------------------------------------------------------

    async def _mkdir(self, path: str, create_parents: bool = True, **options: Any) -> None:
        path = self._strip_protocol(path)
        try:
            await (await self.client()).create_directory(path, recursive=create_parents, **options)
        except (Internal, PermissionDenied):
            # Masters report a file at the path as an internal error. Official ones demand the permission to create a
            # directory that exists.
            kind = await self._type(path)
            if kind is None:
                raise
            if kind == "file" or not options.get("allow_exists"):
                raise FileAlreadyExists(f'Path "{path}" already exists, and is a {kind}.') from None

    async def _makedirs(self, path: str, exist_ok: bool = False) -> None:
        await self._mkdir(path, allow_exists=exist_ok)

    async def _rmdir(self, path: str) -> None:
        path = self._strip_protocol(path)
        if (found := await self._info(path))["type"] != "directory" or found.get("islink"):
            raise NotADirectoryError(errno.ENOTDIR, f"{path} is a file or a symbolic link; delete it with rm.")
        await self._rm_file(path)

    rmdir = sync_wrapper(_rmdir)

    async def _rm_file(self, path: str, **_: Any) -> None:
        await self._create_open_files()
        await self._delete(self._strip_protocol(path), recursive=False)

    async def _create_open_files(self) -> None:
        await late_writer.create_all(await self.client())

    async def _delete(self, path: str, *, recursive: bool, part_of: str | None = None) -> None:
        try:
            await (await self.client()).delete(path, recursive=recursive, part_of=part_of)
        except InvalidArgument:
            await self._info(path)  # raises NotDirectory if that is the reason
            raise
        except FailedPrecondition as error:
            if recursive or not await self._isdir(path):
                raise
            raise NotEmpty(str(error)) from None

    async def _rm(
        self, path: Any, recursive: bool = False, batch_size: int | None = None, maxdepth: int | None = None, **_: Any
    ) -> None:
        await self._checked(self._rm_shown(path, recursive, batch_size, maxdepth), path, None, False, None)

    async def _rm_shown(self, path: Any, recursive: bool, batch_size: int | None, maxdepth: int | None) -> None:
        await self._create_open_files()
        is_whole = recursive and maxdepth is None
        found = await (self._named(path) if maxdepth is None else self._expand_path(path, recursive, maxdepth))
        # A pattern, or the list that `find` returns, leads through symbolic links unnoticed.
        part_of = None if found == [self._strip_protocol(path)] else paths.ROOT
        by_depth = sorted(_outermost(found) if is_whole else found, key=_depth, reverse=True)
        for _level, level in groupby(by_depth, key=_depth):  # a directory must be empty before it is deleted
            await self._batch([self._delete(one, recursive=is_whole, part_of=part_of) for one in level], batch_size)

    async def _named(self, path: Any) -> list[str]:
        """Return the paths that an argument of `rm` or `mv` names.

        A path that exists is never a pattern, as in the local file system: `rm("a[1]")` must not delete `a1` instead.

        Raises:   FileNotFoundError: no pattern matches.
        """
        found: set[str] = set()
        for one in self._strip_protocol(path if isinstance(path, list) else [path]):
            found.update(await self._glob(one) if has_magic(one) and not await self._exists(one) else [one])
        if not found:
            raise FileDoesNotExist(f"No path matches {path}.")
        return sorted(found)

    async def _mv(self, path1: Any, path2: Any, recursive: bool = True, maxdepth: int | None = None, **_: Any) -> None:
        """Rename files and directories, or move them to another mount point; a file at the target is replaced."""
        await self._checked(self._mv_shown(path1, path2), path1, path2, False, None)

    async def _mv_shown(self, path1: Any, path2: Any) -> None:
        await self._create_open_files()
        if isinstance(path1, list) and isinstance(path2, list):
            pairs = list(zip(self._strip_protocol(path1), self._strip_protocol(path2), strict=True))
        else:
            sources = _outermost(await self._named(path1))
            target = self._strip_protocol(path2)
            is_one = sources == [self._strip_protocol(path1)]
            if is_one and sources == [target]:
                await self._mv_file(target, target)
                return
            into = not is_one or stringify_path(path2).endswith("/") or await self._isdir(target)
            pairs = [(one, paths.join(target, paths.name(one)) if into else target) for one in sources]
        source_of: dict[str, str] = {}
        for source, target in pairs:
            if source_of.setdefault(target, source) != source:
                raise FileAlreadyExists(
                    f"{source_of[target]} and {source} would both become {target}, and one would be lost. Nothing was "
                    "moved: give them different targets."
                )
        moves = [self._mv_file(source, target) for target, source in source_of.items()]
        # If a file takes the place of another one that is moved, too, they must be moved in the given order.
        is_chain = any(source != target and source in source_of for source, target in pairs)
        await self._batch(moves, 1 if is_chain else None)

    async def _mv_file(self, path1: str, path2: str) -> None:
        if path1 == path2:
            await self._info(path1)  # raises if it is missing
            return
        client = await self.client()
        try:
            await self._load_and_rename(path1, path2)
        except AlreadyExists:
            if await self._isdir(path1) or await self._isdir(path2):
                raise
            await client.replace(path1, path2)
        except InvalidArgument:
            await self._info(path1)  # raises NotDirectory if that is the reason
            if not await is_other_mount(client, path1, path2):
                raise
            await Mover(client, None, CHUNK_BYTES, overwrite=True).move(path1, path2)

    async def _load_and_rename(self, path1: str, path2: str) -> None:
        """Rename, also if the source is not loaded from the under storage yet, or the target's parent is missing."""
        client = await self.client()
        try:
            await client.rename(path1, path2)
        except NotFound:
            if not await self._exists(path1):
                raise
            await self._makedirs(self._parent(path2), exist_ok=True)
            await client.rename(path1, path2)

    mv = sync_wrapper(_mv)

    def touch(self, path: str, truncate: bool = True, **options: Any) -> None:
        """Create an empty file, in place of one that exists."""
        if not truncate and self.exists(path):
            raise NotImplementedError(
                f"{path} exists, and Alluxio cannot change the time of a file; truncate=True replaces it."
            )
        super().touch(path, truncate=True, **options)

    # --- files ------------------------------------------------------------------------------------------------------

    async def open_reader(self, path: str, **options: Any) -> AsyncFileReader:
        """Open a file with the client's own options."""
        return await (await self.client()).open_file(path, **options)

    async def open_writer(self, path: str, **options: Any) -> AsyncFileWriter:
        """Create a file with the client's own options."""
        return await (await self.client()).create_file(path, **options)

    def open(self, path: Any, mode: str = "rb", *args: Any, compression: str | None = None, **options: Any) -> Any:
        """Open a file, with the arguments of `fsspec.spec.AbstractFileSystem.open`."""
        if mode == "rb" and not (args or compression or options):
            return self._open(self._strip_protocol(path))
        if "r" in mode:
            return super().open(path, mode, *args, compression=compression, **options)
        if "b" not in mode:
            of_text = {name: options.pop(name) for name in TEXT_OPTIONS if name in options}
            binary = mode.replace("t", "") + "b"
            text = AppendedText if "a" in mode else NewText
            return text(self.open(path, binary, *args, compression=compression, **options), **of_text)
        file = super().open(path, mode, *args, **options)
        return compressed(file, compression) if compression else file

    def _open(
        self,
        path: str,
        mode: str = "rb",
        block_size: int | None = None,
        autocommit: bool = True,
        cache_options: dict[str, Any] | None = None,
        default_cache: str | None = None,
        **options: Any,
    ) -> AlluxioFile | AppendingFile:
        _require_mode(path, mode)
        options = options and without_text_options(options)
        if mode == "ab":
            return self._open_log(path, self._appending(path, options), autocommit=autocommit)
        if default_cache is not None:  # the name that s3fs has for it, and dask uses
            options.setdefault("cache_type", default_cache)
        return AlluxioFile(
            self, path, mode, block_size=block_size, autocommit=autocommit, cache_options=cache_options, **options
        )

    def _open_log(self, path: str, append: Append, **options: Any) -> AppendingFile:
        def loop() -> Any:
            return self.loop if self.loop is not None and self.loop.is_running() else get_loop()

        return AppendingFile(path, append, lambda work: self.run(lambda: work), loop, **options)

    def _appending(self, path: str, options: dict[str, Any]) -> Append:
        options = {"recursive": True} | {name: options[name] for name in options.keys() - {"cache_type", "size"}}

        async def append(data: Any, **more: Any) -> Any:
            return await (await self.client()).append(path, data, **options, **more)

        return append

    async def open_async(self, path: str, mode: str = "rb", **options: Any) -> AsyncAlluxioFile | AsyncAppendingFile:
        """Open a file for `await file.read()` and `await file.write(data)`."""
        path = self._strip_protocol(path)
        _require_mode(path, mode)
        options = without_text_options(options)
        if mode == "ab":
            await (pending := PendingBytes(append := self._appending(path, options))).open()
            return AsyncAppendingFile(self, self._open_log(path, append, opened=pending), pending)
        if mode == "rb":
            return AsyncAlluxioFile(self, path, mode, await self.open_reader(path, **options))
        options = {"recursive": True, **options, "overwrite": mode == "wb"}
        return AsyncAlluxioFile(self, path, mode, await self.open_writer(path, **options))

    async def _cat(self, path: Any, recursive: bool = False, *args: Any, **options: Any) -> Any:
        with batched(path, recursive):
            return await super()._cat(path, recursive, *args, **options)

    def cat(self, path: Any, *args: Any, **options: Any) -> Any:
        """Return the content of a file, or a dictionary of several."""
        if isinstance(path, str) and not (args or options or has_magic(path)):
            return self.cat_file(path)
        return self.run(self._cat, path, *args, **options)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> bytes:
        """Return the content of a file, or a slice of it."""
        return self.with_client(reads.content_of, self._strip_protocol(path), start, end, **options)

    async def _cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> bytes:
        path = self._strip_protocol(path)
        return await reads.content_of(await self.client(), path, start, end, **options)

    async def _prefetch(self, paths: Any, *, ahead: int = 64, read_type: str | None = None) -> Announcement:
        """Announce the files that will be read, in that order; see `pyalluxio.AsyncFileSystem.prefetch`."""
        return Announcement((await self.client()).prefetcher, paths, self._plain_path, ahead, read_type)

    def prefetch(self, paths: Iterable[Any], *, ahead: int = 64, read_type: str | None = None) -> Announcement:
        """Announce the files that will be read, in that order; see `pyalluxio.FileSystem.prefetch`."""
        return self.run(self._prefetch, off_the_loop(paths), ahead=ahead, read_type=read_type)

    def prefetching(
        self, sampler: Iterable[R], path_of: Callable[[R], Any] | None = None, *, ahead: int = 256
    ) -> PrefetchingSampler[R]:
        """Return a sampler that has the files of its next items fetched; see `pyalluxio.FileSystem.prefetching`."""
        return PrefetchingSampler(sampler, path_of, ahead, self._move_window)

    def _move_window(self, entered: list[Any], left: list[Any]) -> None:
        async def move() -> None:
            with contextlib.suppress(AlluxioError):  # the reads will report it
                move_window((await self.client()).prefetcher, self._plain_path, entered, left)

        if (connected := self._clients.connected(self.loop)) is None:
            self.post(move())
        else:
            move_window(connected.prefetcher, self._plain_path, entered, left)

    def _plain_path(self, path: Any) -> str:
        """Return a path as the client's `open_file` will spell it."""
        return paths.parse_own(self._strip_protocol(path))

    async def _cat_ranges(
        self,
        paths: list[str],
        starts: Any,
        ends: Any,
        max_gap: int | None = None,
        batch_size: int | None = None,
        on_error: str = "return",
        **options: Any,
    ) -> list[Any]:
        """Read ranges of files; each file is opened once. `max_gap` is a hint that is not needed here."""
        if not isinstance(paths, list):
            raise TypeError(f"paths must be a list, not {type(paths).__name__}.")
        starts = list(starts) if isinstance(starts, Iterable) else [starts] * len(paths)
        ends = list(ends) if isinstance(ends, Iterable) else [ends] * len(paths)
        if not len(paths) == len(starts) == len(ends):
            raise ValueError(f"There are {len(paths)} paths, {len(starts)} starts and {len(ends)} ends.")
        of_file: dict[str, list[int]] = {}
        for number, path in enumerate(paths):
            of_file.setdefault(self._strip_protocol(path), []).append(number)
        out: list[Any] = [None] * len(paths)

        async def read(path: str, numbers: list[int]) -> None:
            async with await self.open_reader(path, **options) as file:
                works = [
                    reads.slice_of(file, starts[number], ends[number], is_alone=len(numbers) == 1) for number in numbers
                ]
                for number, data in zip(numbers, await asyncio.gather(*works, return_exceptions=True), strict=True):
                    out[number] = data

        results = await self._batch([read(*one) for one in of_file.items()], batch_size, return_exceptions=True)
        for numbers, result in zip(of_file.values(), results, strict=True):
            if isinstance(result, BaseException):
                for number in numbers:
                    out[number] = result
        error = next((one for one in out if isinstance(one, BaseException)), None)
        if error is not None and on_error == "raise":
            raise error
        return out

    async def _pipe_file(self, path: str, value: Any, mode: str = "overwrite", **options: Any) -> None:
        options = {"recursive": True, **options, "overwrite": mode != "create"}
        path = self._strip_protocol(path)

        async def fill(writer: AsyncFileWriter) -> None:
            await writer.write(value)

        if self._is_in_transaction():
            await self._write_pending(path, fill, **{"expected_bytes": memoryview(value).nbytes, **options})
        else:
            await (await self.client()).write_bytes(path, value, **options)

    async def _cp_file(self, path1: str, path2: str, **options: Any) -> None:
        path1, path2 = self._strip_protocol(path1), self._strip_protocol(path2)
        if await self._isdir(path1):
            await self._makedirs(path2, exist_ok=True)
            return
        client = await self.client()
        reader, described = await open_to_copy(client, path1)
        async with reader:
            options = {"overwrite": True, "xattr": of_copy(described.xattr, path1), **options}
            await copy_to_cluster(client, ClusterFile(reader, CHUNK_BYTES), path2, **options)

    async def _put_file(
        self, lpath: str, rpath: str, mode: str = "overwrite", callback: Callback = DEFAULT_CALLBACK, **options: Any
    ) -> None:
        local = Path(lpath)
        if await asyncio.to_thread(local.is_dir):
            await self._makedirs(rpath, exist_ok=True)
            return
        rpath, options = self._strip_protocol(rpath), {**options, "overwrite": mode != "create"}
        with await open_local(local, CHUNK_BYTES, callback.relative_update) as source:
            callback.set_size(source.size_bytes)
            callback.absolute_update(0)
            if self._is_in_transaction():
                options.setdefault("expected_bytes", source.size_bytes)
                await self._write_pending(rpath, lambda writer: source.copy_to(writer.write), **options)
            else:
                await upload(await self.client(), source, rpath, **options)

    def _is_in_transaction(self) -> bool:
        """Return whether a write joins a transaction. That ends by a synchronous call, so only those can."""
        return bool(self._intrans) and asyncio.get_running_loop() is self.loop

    async def _write_pending(
        self, path: str, fill: Callable[[AsyncFileWriter], Awaitable[None]], **options: Any
    ) -> None:
        """Create a file that `fill` writes, and that the end of the transaction completes or discards."""
        writer = await self.open_writer(path, **{"recursive": True, **options})
        try:
            await fill(writer)
        except BaseException:
            await writer.cancel()
            raise
        if self._intrans:
            self.transaction.files.append(PendingFile(self, writer))
        else:  # it was another thread's, and has ended
            await writer.close()

    async def _get_file(self, rpath: str, lpath: Any, callback: Callback = DEFAULT_CALLBACK, **options: Any) -> None:
        try:
            opened = await self.open_reader(self._strip_protocol(rpath), **options)
        except IsDirectory:
            if isfilelike(lpath):
                raise
            await asyncio.to_thread(os.makedirs, lpath, exist_ok=True)
            return
        async with opened as reader:
            source = ClusterFile(reader, CHUNK_BYTES, callback.relative_update)
            callback.set_size(source.size_bytes)
            if isfilelike(lpath):
                await source.copy_to(partial(asyncio.to_thread, lpath.write))
            else:
                await copy_to_local(source, Path(lpath), follows_links=True)

    async def _batch(
        self, works: list[Any], batch_size: int | None = None, *, return_exceptions: bool = False
    ) -> list[Any]:
        """Run coroutines, so many at a time; the first error ends all."""
        batch_size = batch_size or self.batch_size
        results: list[Any] = await _run_coros_in_chunks(
            works, batch_size=batch_size, return_exceptions=return_exceptions
        )
        return results


def _outermost(named: list[str]) -> list[str]:
    """Return the paths that are not below another one of them."""
    outermost: list[str] = []
    for path in sorted(named, key=lambda one: one.split("/")):
        if not outermost or not paths.is_below(path, outermost[-1]):
            outermost.append(path)
    return outermost


def _depth(path: str) -> int:
    return path.count("/")


_Level = tuple[str, Any, Any]  # a directory, its directories, and its files


class _Step(NamedTuple):
    """A directory that a walk has to list; with `level`, one that has waited for everything below it."""

    path: str
    depth_left: float
    on_error: Any
    level: _Level | None = None


class _Walk:
    """The order of a walk. That of fsspec calls itself for each level, so it fails in the deepest trees."""

    def __init__(self, path: str, maxdepth: int | None, topdown: bool, on_error: Any) -> None:
        if maxdepth is not None and maxdepth < 1:
            raise ValueError(f"maxdepth is {maxdepth}; it must be at least 1.")
        self._topdown = topdown
        self.waiting = [_Step(path, maxdepth or math.inf, _omit if on_error == "omit" else on_error)]

    def visit(self, step: _Step, level: _Level) -> Iterator[_Level]:
        """Yield a level if it is its turn. Directories that the caller then removes from it are not visited."""
        if self._topdown or step.level:
            yield level
        else:
            self.waiting.append(step._replace(level=level))
        if step.level is None and step.depth_left > 1:
            # As in fsspec, the caller's `on_error` is for the top alone.
            below = [_Step(paths.join(level[0], name), step.depth_left - 1, _omit) for name in level[1]]
            self.waiting += reversed(below)


def _omit(error: OSError) -> None:
    """Let a walk leave out a directory. fsspec would do that after a timeout, too, and its files would seem deleted."""
    if not isinstance(error, _NOT_LISTABLE):
        raise error


def batched(path: Any, is_recursive: bool) -> contextlib.AbstractContextManager[None]:
    """Return the context for a `cat`, which leads to no guesses if it may name several files."""
    is_many = len(path) > 1 if isinstance(path, list) else has_magic(stringify_path(path))
    return reading_many() if is_many or is_recursive else contextlib.nullcontext()


def without_text_options(options: dict[str, Any]) -> dict[str, Any]:
    """Return the options for a binary file. Libraries pass those of Python's `open`, which have no meaning there."""
    return {name: value for name, value in options.items() if name not in (*TEXT_OPTIONS, "buffering")}


def _require_mode(path: str, mode: str) -> None:
    """Raise ValueError for modes that change a file."""
    if mode not in ("rb", "wb", "xb", "ab"):
        raise ValueError(
            f'{path} cannot be opened with mode "{mode}": a file of Alluxio is only written at its end. Use '
            '"ab" to append, or read the file and write all of it again.'
        )
