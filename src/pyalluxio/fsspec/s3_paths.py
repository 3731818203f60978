"""`s3://` in fsspec, served by the cluster for the buckets that it has mounted.

    pyalluxio.fsspec.cache_s3()
    pandas.read_csv("s3://bucket/orders.csv")

Paths, details and errors are those of s3fs. Every call finds the mount of its path, and goes to the cluster's file
system; all other paths go to the implementation that `s3://` had before.
"""

from __future__ import annotations

import asyncio
import contextlib
import contextvars
import importlib
import logging
import os
import shutil
import time
from collections.abc import AsyncIterator, Iterator, Mapping
from datetime import UTC, datetime
from glob import has_magic
from typing import Any, ClassVar, NamedTuple

import fsspec
from fsspec.asyn import get_loop, sync, sync_wrapper
from fsspec.spec import make_instance

from pyalluxio.client import hidden_keys
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.object_attributes import open_to_copy
from pyalluxio.client.read.fallback_scope import needs_master
from pyalluxio.client.shown_status import shown_file
from pyalluxio.errors import FailedPrecondition, FileDoesNotExist, InvalidArgument, IsDirectory, NotDirectory, NotFound
from pyalluxio.fsspec import s3_options
from pyalluxio.fsspec.bucket_mounts import ENDPOINT, BucketMounts, Mounted
from pyalluxio.fsspec.details import Details
from pyalluxio.fsspec.file_system import CHUNK_BYTES, AlluxioFileSystem, batched, falls_back_to_read
from pyalluxio.fsspec.pandas_parquet import Redirection
from pyalluxio.fsspec.whole_copies import WholeCopies
from pyalluxio.ufs import attributes, fingerprint

log = logging.getLogger(__name__)

PROTOCOLS = ("s3", "s3a")
MOUNTS_VALID_S = 5.0
_NOT_OBJECTS = (NotDirectory, IsDirectory)
# `fsspec.registry` is a view of this dictionary; fsspec has no call that removes an entry.
_REGISTRY: dict[str, Any] = importlib.import_module("fsspec.registry")._registry
_BEFORE: dict[str, Any] = {}  # the classes that were registered; None for one that was not imported yet


class Cache(NamedTuple):
    """The arguments of `cache_s3`. As a context manager it calls `uncache_s3` at its end."""

    target: str = ""
    properties: Mapping[str, str] | None = None
    only_mounted: bool = False

    def __enter__(self) -> Cache:
        return self

    def __exit__(self, *_: object) -> None:
        uncache_s3()


def cache_s3(target: str = "", *, properties: Mapping[str, str] | None = None, only_mounted: bool = False) -> Cache:
    """Let `s3://` and `s3a://` in this process go through a cluster, until `uncache_s3`; the first use connects.

    target, properties  as for `AlluxioFileSystem`
    only_mounted        refuse buckets that the cluster has not mounted, instead of using them directly
    """
    CachedS3FileSystem.default = Cache(target, dict(properties or {}), only_mounted)
    CachedS3FileSystem.clear_instance_cache()
    for protocol in PROTOCOLS:
        _BEFORE.setdefault(protocol, _REGISTRY.get(protocol))
        fsspec.register_implementation(protocol, CachedS3FileSystem, clobber=True)
    _PARQUET.begin()
    return CachedS3FileSystem.default


def uncache_s3() -> None:
    """Undo `cache_s3`. File systems and files that the program already has stay with the cluster."""
    while _BEFORE:
        protocol, before = _BEFORE.popitem()
        if before is None:
            _REGISTRY.pop(protocol, None)
        else:
            _REGISTRY[protocol] = before
    CachedS3FileSystem.clear_instance_cache()


def _is_cached(url: str) -> bool:
    """Return whether a URL is the cluster's business now; the others must keep working without s3fs."""
    protocol, _, key = url.partition("://")
    if not key or _REGISTRY.get(protocol) is not CachedS3FileSystem:
        return False
    return CachedS3FileSystem.default.only_mounted or fsspec.filesystem(protocol)._mounted_now(url) is not None


_PARQUET = Redirection(_is_cached)


class _Cluster(AlluxioFileSystem):
    """The cluster, with the details of s3fs."""

    _shows_ids = False

    @staticmethod
    def _details_of(status: FileInfo) -> Details:
        if status.is_directory:
            return {"name": status.path, "type": "directory", "size": 0, "Size": 0, "StorageClass": "DIRECTORY"}
        stored = fingerprint.parse(status.ufs_fingerprint)
        etag = (stored and stored.content_hash) or f"{status.file_id:032x}-1"
        details = {"name": status.path, "type": "file", "size": status.length, "Size": status.length}
        modified = datetime.fromtimestamp(status.last_modification_time_ms / 1000, UTC)
        return details | {"ETag": f'"{etag}"', "LastModified": modified, "StorageClass": "STANDARD"}


@falls_back_to_read
class CachedS3FileSystem(WholeCopies):
    """What `fsspec.filesystem("s3")` returns after `cache_s3`; it takes the options of s3fs."""

    protocol = PROTOCOLS
    root_marker = ""
    default: ClassVar[Cache] = Cache()

    def __init__(self, *, alluxio: Cache | None = None, asynchronous: bool = False, loop: Any = None, **options: Any):
        """alluxio  the cluster; by default that of `cache_s3`"""
        super().__init__(asynchronous=asynchronous, loop=loop, batch_size=options.get("batch_size") or 64)
        self._wanted = wanted = Cache(*(alluxio or self.default))
        self._options = options
        self._how = {"asynchronous": asynchronous, "loop": loop}
        properties = s3_options.properties_of(options) | dict(wanted.properties or {})
        self._cluster = _Cluster(wanted.target, properties=properties, **self._how)
        self._why_direct = s3_options.why_direct(options)
        self._mounts: BucketMounts | None = None
        self._mounts_until_s = 0.0
        self._of_site: str | None = None  # the masters' address of S3
        self._direct_of: tuple[int, Any] = 0, None  # with the id of the process that made it

    def __reduce__(self) -> tuple[Any, ...]:
        """Name the cluster, since a worker of Dask has not called `cache_s3`."""
        return make_instance, (type(self), (), {**self.storage_options, "alluxio": self._wanted})

    @property
    def loop(self) -> asyncio.AbstractEventLoop | None:
        """The loop that synchronous calls use; a forked child gets one of its own."""
        if self._pid != os.getpid():  # type: ignore[has-type]
            self._pid, self._loop = os.getpid(), None if self.asynchronous else get_loop()
        return self._loop

    # --- finding the file system of a path --------------------------------------------------------------------------

    async def _fetch_mounts(self) -> BucketMounts:
        self._mounts_until_s = time.monotonic() + MOUNTS_VALID_S  # concurrent calls use the old ones
        of_variables = os.environ.get("AWS_ENDPOINT_URL_S3") or os.environ.get("AWS_ENDPOINT_URL", "")
        endpoint = s3_options.endpoint_of(self._options) or of_variables
        try:
            client = await self._cluster.client()
            table = await client.mount_table(check_ufs=False)
            if endpoint and self._of_site is None:
                advice = await client.context.lookups.advice(cluster=True, paths=False)
                self._of_site = next((value for name, value, _ in advice.cluster if name == ENDPOINT), "")
        except BaseException:
            self._mounts_until_s = 0.0
            raise
        self._mounts = BucketMounts(table.values(), endpoint, self._of_site or of_variables)
        return self._mounts

    async def _mounted(self, path: str) -> Mounted | None:
        """Return the place of a path in the cluster; None if it has none.

        In an outage, the saved mounts suffice to send a change straight to its bucket. One that goes to the cluster
        waits for a master's, since the mount point may have another bucket by now.
        """
        if self._why_direct:
            return None
        key, mounts = self._strip_protocol(path), self._mounts
        if mounts is None or time.monotonic() > self._mounts_until_s:
            mounts = await asyncio.create_task(self._fetch_mounts(), context=contextvars.Context())
        if mounts.are_saved and needs_master() and mounts.find(key) is not None:
            mounts = await self._fetch_mounts()
        return mounts.find(key)

    async def _in_cluster(self, path: str) -> tuple[Any, str] | None:
        return None if (at := await self._mounted(path)) is None else (await self._cluster.client(), at.path)

    def _mounted_now(self, path: str) -> Mounted | None:
        mounts = self._mounts
        if mounts is not None and not mounts.are_saved and time.monotonic() <= self._mounts_until_s:
            return mounts.find(self._strip_protocol(path))
        found: Mounted | None = sync(self.loop, self._mounted, path)
        return found

    def _direct(self, path: str) -> Any:
        """Return the file system that `s3://` had before. Raises InvalidArgument, ImportError."""
        why = self._why_direct or "no mount of the cluster has it at this service"
        path = self._strip_protocol(path)
        if self._wanted.only_mounted:
            raise InvalidArgument(f"s3://{path} cannot be cached: {why}. Mount it, or leave out only_mounted.")
        if self._direct_of[0] != os.getpid():
            try:
                kind = _BEFORE.get("s3") or importlib.import_module("s3fs").S3FileSystem
            except ImportError as error:
                raise ImportError(f"s3://{path} cannot be cached: {why}. Mount it, or install s3fs.") from error
            log.info("s3://%s is used without the cache: %s.", path, why)
            self._direct_of = os.getpid(), kind(**self._how, **self._options)
        return self._direct_of[1]

    async def _call(self, name: str, path: str, *arguments: Any, **options: Any) -> Any:
        """Make a call that has no options in the cluster, and no path in its result."""
        at = await self._mounted(path)
        if at is None:
            return await getattr(self._direct(path), name)(path, *arguments, **options)
        with _only_objects(path):
            return await getattr(self._cluster, name)(at.path, *arguments)

    def _call_here(self, name: str, path: str, *arguments: Any, **options: Any) -> Any:
        """Make a synchronous call. Without options it stays in this thread if the object is cached."""
        at = None if options else self._mounted_now(path)
        if at is None:
            return sync(self.loop, getattr(self, f"_{name}"), path, *arguments, **options)
        try:
            result = getattr(self._cluster, name)(at.path, *arguments)
        except _NOT_OBJECTS:
            raise FileDoesNotExist.at(path) from None
        return at.named(result) if name == "info" else result

    # --- looking ----------------------------------------------------------------------------------------------------

    def info(self, path: str, **options: Any) -> Any:
        """Return the details of a key."""
        return self._call_here("info", path, **options)

    def size(self, path: str, **options: Any) -> Any:
        """Return the length of an object."""
        return self._call_here("size", path, **options)

    def exists(self, path: str, **options: Any) -> Any:
        """Return whether a key is an object or a folder."""
        return self._call_here("exists", path, **options)

    def isfile(self, path: str, **options: Any) -> Any:
        """Return whether a key is an object."""
        return self._call_here("isfile", path, **options)

    async def _info(self, path: str, **options: Any) -> Any:
        at = None if options.get("version_id") else await self._mounted(path)
        if at is None:
            return await self._direct(path)._info(path, **options)
        if options.get("refresh"):
            await (await self._cluster.client()).needs_sync(at.path)
        with _only_objects(path):
            return at.named(await self._cluster._info(at.path))

    async def _exists(self, path: str, **options: Any) -> Any:
        return await self._call("_exists", path, **options)

    async def _isdir(self, path: str) -> Any:
        return await self._call("_isdir", path)

    async def _isfile(self, path: str) -> Any:
        return await self._call("_isfile", path)

    async def _ls(self, path: str, detail: bool = False, **options: Any) -> Any:
        at = None if options.get("versions") else await self._mounted(path)
        if at is None:
            return await self._direct(path)._ls(path, detail=detail, **options)
        if options.get("refresh"):
            await (await self._cluster.client()).needs_sync(at.path)
        with _only_objects(path):
            found = at.all_named(await self._cluster._ls(at.path))
        return found if detail else [one["name"] for one in found]

    async def _find(
        self, path: str, maxdepth: int | None = None, withdirs: bool = False, detail: bool = False, **options: Any
    ) -> Any:
        at = await self._mounted(path)
        if at is None:
            return await self._direct(path)._find(path, maxdepth=maxdepth, withdirs=withdirs, detail=detail, **options)
        prefix = options.get("prefix") or ""
        below = await self._cluster._find(
            at.path, maxdepth, withdirs, detail=True, name_prefix=prefix.partition("/")[0]
        )
        found = at.all_named(below.values())
        if prefix:
            found = [one for one in found if one["name"].startswith(f"{self._strip_protocol(path)}/{prefix}")]
        return {one["name"]: one for one in found} if detail else [one["name"] for one in found]

    async def _walk(self, path: str, maxdepth: int | None = None, **options: Any) -> AsyncIterator[Any]:
        at = await self._mounted(path)
        source = self._direct(path) if at is None else self._cluster
        async for level in source._walk(path if at is None else at.path, maxdepth=maxdepth, **options):
            yield level if at is None else at.level_named(level)

    def walk(self, path: str, maxdepth: int | None = None, *arguments: Any, **options: Any) -> Iterator[Any]:
        """Yield each directory with the names in it."""
        at = self._mounted_now(path)
        if at is None:
            yield from self._direct(path).walk(path, maxdepth, *arguments, **options)
        else:
            yield from map(at.level_named, self._cluster.walk(at.path, maxdepth, *arguments, **options))

    def modified(self, path: str, **options: Any) -> datetime:
        """Return when an object was last modified."""
        details = self.info(path, **options)
        if details["type"] == "directory":
            raise IsADirectoryError(f"s3://{details['name']} is a folder, which has no time.")
        modified: datetime = details["LastModified"]
        return modified.replace(microsecond=0)

    def invalidate_cache(self, path: str | None = None) -> None:
        """Forget the listings of buckets that are used directly; those of the cluster are not kept here."""
        if self._direct_of[0] == os.getpid():
            self._direct_of[1].invalidate_cache(path)

    def sign(self, path: str, expiration: int = 100, **options: Any) -> Any:
        """Return a presigned URL of the bucket itself."""
        return self._direct(path).sign(path, expiration, **options)

    # --- reading ----------------------------------------------------------------------------------------------------

    async def _cat(self, path: Any, recursive: bool = False, *arguments: Any, **options: Any) -> Any:
        with batched(path, recursive):
            return await super()._cat(path, recursive, *arguments, **options)

    def cat(self, path: Any, *arguments: Any, **options: Any) -> Any:
        """Return the content of an object, or a dictionary of several."""
        if isinstance(path, str) and not (arguments or options or has_magic(path)):
            return self.cat_file(path)
        return sync(self.loop, self._cat, path, *arguments, **options)

    def cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> Any:
        """Return the content of an object, or a slice of it."""
        return self._call_here("cat_file", path, start, end, **options)

    async def _cat_file(self, path: str, start: int | None = None, end: int | None = None, **options: Any) -> Any:
        at = None if options.get("version_id") else await self._mounted(path)
        if at is None:
            return await self._direct(path)._cat_file(path, start=start, end=end, **options)
        with _only_objects(path):
            return await self._cluster._cat_file(at.path, start, end)

    async def _get_file(self, rpath: str, lpath: Any, **options: Any) -> None:
        at = None if options.get("version_id") else await self._mounted(rpath)
        if at is None:
            await self._direct(rpath)._get_file(rpath, lpath, **options)
            return
        with _only_objects(rpath):
            await self._cluster._get_file(at.path, lpath, **s3_options.picked(options, "callback"))

    def open(self, path: Any, mode: str = "rb", *arguments: Any, **options: Any) -> Any:
        """Open a file. The cluster's own wrappers for text and compression discard it if the program fails."""
        is_plain = "r" in mode or "a" in mode or self._intrans or arguments
        at = None if is_plain else self._mounted_now(path)
        if at is None:
            return super().open(path, mode, *arguments, **options)
        of_wrappers = s3_options.picked(options, "compression", "encoding", "errors", "newline")
        rest = {name: value for name, value in options.items() if name not in of_wrappers}
        return self._cluster.open(at.path, mode, **of_wrappers, **s3_options.of_open(self._options, rest, mode))

    def _open(self, path: str, mode: str = "rb", **options: Any) -> Any:
        at = None if options.get("version_id") else self._mounted_now(path)
        if at is None:
            return self._direct(path)._open(path, mode, **options)
        wanted = s3_options.of_open(self._options, options, mode)
        if mode == "rb":
            with _only_objects(path):
                return self._cluster._open(at.path, mode, **wanted)
        if mode != "ab":
            return self._cluster._open(at.path, mode, **wanted)
        try:
            described = sync(self.loop, self._described, at.path)
            old = self._cluster._open(at.path)
        except NotFound:
            return self._cluster._open(at.path, "wb", **wanted)
        kept = attributes.of_xattr(attributes.for_new_content(described.xattr, is_append=True))
        wanted |= s3_options.of_write(self._options, options, kept)
        with old, contextlib.ExitStack() as on_failure:
            new = self._cluster._open(at.path, "wb", **wanted)
            on_failure.callback(new.discard)
            shutil.copyfileobj(old, new, CHUNK_BYTES)
            on_failure.pop_all()
        return new

    async def _described(self, path: str) -> FileInfo:
        reader, described = await open_to_copy(await self._cluster.client(), path)
        await reader.close()
        return described

    async def open_async(self, path: str, mode: str = "rb", **options: Any) -> Any:
        """Open a file for `await file.read()` and `await file.write(data)`."""
        at = await self._mounted(path)
        if at is None:
            return await self._direct(path).open_async(path, mode, **options)
        return await self._cluster.open_async(at.path, mode, **({} if "r" in mode else self._of_write(options)))

    # --- changing ---------------------------------------------------------------------------------------------------

    def _of_write(self, options: Mapping[str, Any]) -> dict[str, Any]:
        return s3_options.of_write(self._options, options)

    async def _pipe_file(self, path: str, value: Any, mode: str = "overwrite", **options: Any) -> None:
        at = await self._mounted(path)
        if at is None:
            await self._direct(path)._pipe_file(path, value, mode=mode, **options)
        else:
            await self._cluster._pipe_file(at.path, value, mode, **self._of_write(options))

    async def _put_file(self, lpath: str, rpath: str, mode: str = "overwrite", **options: Any) -> None:
        at = await self._mounted(rpath)
        if at is None:
            await self._direct(rpath)._put_file(lpath, rpath, mode=mode, **options)
        elif not await asyncio.to_thread(os.path.isdir, lpath):
            wanted = self._of_write(s3_options.with_guessed_type(lpath, self._options, options))
            await self._cluster._put_file(lpath, at.path, mode, **s3_options.picked(options, "callback"), **wanted)

    async def _cp_file(self, path1: str, path2: str, **options: Any) -> None:
        source, target = await self._mounted(path1), await self._mounted(path2)
        if source is None or target is None or s3_options.arguments_in(options):
            await self._direct(path1 if source is None else path2)._cp_file(path1, path2, **options)
            if target is not None:
                await (await self._cluster.client()).needs_sync(target.path)
            return
        # As in the bucket, a copy is of the current version: `mv` deletes that one next.
        with _only_objects(path1):
            client = await self._cluster.client()
            status = await client.get_status(source.path, confirm_absence=True, sync_interval_ms=0)
        if not status.is_directory:
            await self._cluster._cp_file(source.path, target.path)

    async def _rm_file(self, path: str, **options: Any) -> None:
        at = await self._mounted(path)  # unlike in `rm`, the name is not a pattern
        await (self._direct(path)._rm_file(path, **options) if at is None else self._delete(at.path, recursive=False))

    async def _rm(self, path: Any, recursive: bool = False, batch_size: int | None = None, **options: Any) -> None:
        cached, direct = [], []
        for named in path if isinstance(path, list) else [path]:
            matches = await self._glob(named) if has_magic(named) else [named]
            try:
                await self._require_all(self._strip_protocol(named), False, None)
            except FailedPrecondition:  # it also matches keys that only the bucket lists
                direct.append(named)
            for one in matches:
                at = await self._mounted(one)
                if at is None:
                    direct.append(one)
                elif at.path == at.point and recursive:  # a mount point cannot be deleted
                    cached += await self._cluster._ls(at.path, detail=False)
                else:
                    cached.append(at.path)
        if direct:
            await self._direct(direct[0])._rm(direct, recursive=recursive, **options)
        await self._cluster._batch([self._delete(one, recursive=recursive) for one in cached], batch_size)

    async def _delete(self, path: str, *, recursive: bool) -> None:
        """As in a bucket, a missing key is not an error, and a folder that has keys stays unless `recursive`."""
        client = await self._cluster.client()
        await self._cluster._create_open_files()
        try:
            status = await shown_file(client, path) or await client.get_status(path)
            if recursive or not (status.is_directory and await self._has_keys(path)):
                await client.delete(path, recursive=recursive, as_key=True)
        except NotFound:
            pass
        except NotDirectory:  # a bucket can have `x/a` beside `x`
            found = await hidden_keys.describe(client.context, path, for_change=True)
            if found.HasField("length"):
                await hidden_keys.delete(client.context, path, found.contentHash)

    async def _has_keys(self, folder: str) -> bool:
        """Return whether a folder of the cluster lists anything; its first page shows that."""
        async with contextlib.aclosing(self._cluster._entries(folder, False, "")) as entries:  # type: ignore[type-var]
            return await anext(entries, None) is not None

    async def _mkdir(self, path: str, create_parents: bool = True, **options: Any) -> None:
        """Do nothing in a mounted bucket: as with s3fs, a folder begins with its first key."""
        if await self._mounted(path) is None:
            await self._direct(path)._mkdir(path, create_parents=create_parents, **options)

    async def _makedirs(self, path: str, exist_ok: bool = False) -> None:
        if await self._mounted(path) is None:
            await self._direct(path)._makedirs(path, exist_ok=exist_ok)

    async def _rmdir(self, path: str) -> None:
        await self._call("_rmdir", path)

    rmdir = sync_wrapper(_rmdir)


@contextlib.contextmanager
def _only_objects(path: str) -> Iterator[None]:
    """A bucket has no other reason than absence why a key cannot be read."""
    try:
        yield
    except _NOT_OBJECTS:
        raise FileDoesNotExist.at(path) from None
