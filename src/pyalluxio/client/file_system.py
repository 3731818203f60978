"""The file system for asyncio programs: every operation on the namespace, and files to read and write.

    async with await AsyncFileSystem.connect("alluxio://m1:19998,m2:19998") as fs:
        async with await fs.create_file("/a/b", recursive=True) as file:
            await file.write(b"hello")
        assert await fs.read_bytes("/a/b") == b"hello"

Paths may be plain (`/a/b`) or URIs (`alluxio://host:port/a/b`, whose authority must name this cluster). Times are
milliseconds. Errors are the classes of `pyalluxio.errors`, by the master's status.
"""

from __future__ import annotations

import contextlib
import fnmatch
import io
import os
import re
from collections.abc import (
    AsyncGenerator,
    AsyncIterable,
    AsyncIterator,
    Callable,
    Collection,
    Iterable,
    Mapping,
)
from functools import partial
from typing import IO, TYPE_CHECKING, Any, TypeVar, Unpack

from pyalluxio import path as paths
from pyalluxio.client.arguments import AppendArguments, Buffer, WriteArguments
from pyalluxio.client.context import Context, names_unshared_root
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.masters.connection import channel_options
from pyalluxio.client.masters.master_client import Advice, MasterClient
from pyalluxio.client.masters.patience import DURATION, Patience
from pyalluxio.client.path_calls import PathCalls, StrPath
from pyalluxio.client.read.fallback_scope import falls_back_only_in
from pyalluxio.client.tracebacks import end_at_caller
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import (
    AlluxioError,
    InvalidArgument,
)
from pyalluxio.runtime.forks import cached_property
from pyalluxio.wire.gen import file_system_master_pb2 as pb

if TYPE_CHECKING:
    from pyalluxio.client.admin.auth import Auth
    from pyalluxio.client.admin.jobs import Jobs
    from pyalluxio.client.admin.quotas import Quotas
    from pyalluxio.client.append.appender import Appended, Appender
    from pyalluxio.client.masters.outage import Outage
    from pyalluxio.client.read.announcements import Announcement, PrefetchingSampler
    from pyalluxio.client.read.fallback import Fallback, Gateway
    from pyalluxio.client.trees import Progress
    from pyalluxio.conf import Configuration
    from pyalluxio.wire.client.channel import ChannelOptions

T = TypeVar("T")

_ONLY_READING = frozenset(
    {"exists", "get_status", "get_object_status", "check_access", "require_readable", "mount_table", "workers"}
    | {"iterate_status", "list_status", "list_status_partial", "glob", "walk", "find"}
    | {"open_file", "read_bytes", "read_many", "get", "prefetch", "prefetching"}
)


@end_at_caller
@falls_back_only_in(_ONLY_READING)
class AsyncFileSystem(PathCalls):
    """A cluster as a file system; belongs to one event loop, safe for many of its tasks."""

    @classmethod
    async def connect(
        cls,
        target: str = "",
        *,
        configuration: Configuration | None = None,
        properties: Mapping[str, str] | None = None,
        cluster_defaults: bool = True,
        path_defaults: bool | None = None,
        only_workers: Collection[str] = (),
        unreachable_max_ms: int | None = None,
        outage: Outage | None = None,
        may_fall_back: bool = True,
        user: str = "",
        impersonated: str = "",
        token: str = "",
        is_job: bool | None = None,
        gateway: Gateway | None = None,
    ) -> AsyncFileSystem:
        """Return a file system for the masters that `target` names, else the configuration.

        target:              `alluxio://authority[/…]` or the authority alone; empty asks the configuration.
        properties:          set for this client, over files and environment.
        cluster_defaults:    fetch the leader's defaults for clients; they never override what is set here.
        path_defaults:       fetch its defaults for paths (`pathConf`), by default along with `cluster_defaults`; they
                             override files and environment, but not `properties` and the arguments of calls.
        only_workers:        read and write through these workers only: `host:port` as reports show them.
        unreachable_max_ms:  give up earlier than `alluxio.user.rpc.retry.max.duration` while no master answers at all.
        outage:              records how long calls have been looking for a master.
        may_fall_back:       read the under storage in an outage. Programs that act for other users must not: the
                             under storage does not know the permissions of those.
        user, impersonated:  the name to log in with, and the user to act for, instead of those in the properties. They
                             are taken literally, so programs that get names from others must pass them here.
        token:               a token or a JWT to log in with, instead of the configured one or the certificate.
        is_job:              wait 15 minutes in an outage, once the cluster has answered; by default as `may_fall_back`.
        gateway:             what the clients of the S3 endpoint share.

        Raises:   Unavailable: no leader in time. Without defaults to fetch, the first call raises it instead.
        """
        from pyalluxio import conf
        from pyalluxio.conf import up_cluster
        from pyalluxio.conf.addresses import master_rpc_addresses

        if configuration is None:
            configuration = conf.load("client", overrides=properties)
        elif properties:
            configuration = configuration.with_overrides(properties)
        addresses = master_rpc_addresses(configuration, authority_of(target))
        configuration = up_cluster.for_masters(configuration, addresses)
        rpc_options = channel_options(configuration, token=token)
        login: dict[str, Any] = {
            "user": user or rpc_options.user,
            "impersonated": impersonated or rpc_options.impersonated,
        }
        rpc_options = rpc_options._replace(**login)
        patience = Patience(tuple(addresses), has_duration=configuration.is_set_by_user(DURATION))
        is_job = may_fall_back if is_job is None else is_job
        master = MasterClient.of(
            configuration,
            addresses,
            rpc_options,
            unreachable_max_ms=unreachable_max_ms,
            outage=outage,
            patience=patience if is_job else None,
        )
        path_defaults = cluster_defaults if path_defaults is None else path_defaults
        wants_advice = cluster_defaults or path_defaults
        fallback, advice, asked_s = None, None, now_s()
        fall_back = partial(_fallback, master, rpc_options, gateway)
        try:
            fallback = fall_back(configuration, None) if may_fall_back else None
            if wants_advice and configuration.boolean("alluxio.user.conf.cluster.default.enabled"):
                advice = await (fallback or master).advice(cluster=cluster_defaults, paths=path_defaults)
                configuration = configuration.with_cluster_defaults(advice.cluster).with_path_defaults(advice.paths)
                patience.has_duration = configuration.is_set_by_user(DURATION)
                fallback = fallback or (fall_back(configuration, advice) if may_fall_back else None)
            # A cluster default must not change the user of a client that is already connected.
            streaming = channel_options(configuration, streaming=True, token=token)._replace(**login)
            context = Context(master, streaming, configuration, only_workers=only_workers, fallback=fallback)
            context.had_unshared_root = advice is not None and names_unshared_root(advice)
            if advice is not None and path_defaults:
                context.follow_path_defaults(advice.paths, asked_s)
            if fallback is not None:
                await fallback.serve(context, configuration, advice if cluster_defaults and path_defaults else None)
        except BaseException:
            if fallback is not None:
                await fallback.close()
            await master.close()
            raise
        return cls(context, configuration)

    async def close(self) -> None:
        """Close all connections. Reads and writes of open files fail."""
        await self.prefetcher.close()
        if "jobs" in vars(self):
            await self.jobs.close()
        await self._context.close()

    async def __aenter__(self) -> AsyncFileSystem:
        return self

    async def __aexit__(self, *_: object) -> None:
        await self.close()

    @cached_property
    def jobs(self) -> Jobs:
        """Jobs that copy, move and load files with the workers."""
        from pyalluxio.client.admin.jobs import Jobs

        return Jobs.of(self._master, self.configuration)

    @property
    def quotas(self) -> Quotas:
        """Quotas and priorities of users and folders; for superusers."""
        from pyalluxio.client.admin.quotas import Quotas

        return Quotas(self._master)

    @cached_property
    def auth(self) -> Auth:
        """This client's verified user, and the tokens and certificates that it may manage."""
        from pyalluxio.client.admin.auth import Auth

        return Auth(self._master)

    @cached_property
    def _appender(self) -> Appender:
        from pyalluxio.client.append.appender import Appender

        return Appender(self)

    async def append(
        self,
        path: StrPath,
        data: Buffer | IO[bytes] | io.IOBase,
        *,
        create: bool = True,
        if_file_id: int | None = None,
        if_origin_id: int | None = None,
        mark: tuple[int, int] | None = None,
        **wanted: Unpack[AppendArguments],
    ) -> Appended:
        """Add bytes to the end of a file, in one piece and once; return the `file_id`, `origin_id` and `length` then.

        The further options are those of `create_file`. An existing file keeps its attributes, so only `write_type`,
        `replication_durable`, `persistence_wait_ms` and `policy` apply to it.

        data          bytes, or a seekable binary file from its position to its end
        create        create the file if it is missing
        if_file_id    append only to this version; a condition, as for `create_file`
        if_origin_id  append only to this file, however it has grown; see `FileInfo.origin_id`
        mark          a random id of the writer, and a number that rises with each of its appends. A call whose mark the
                      file has reached appends nothing, so it can be repeated after a crash. A file remembers 64 writers
        Raises:       Aborted: a condition fails.  FileIncomplete.  Unimplemented: the masters are official or too old.
        """
        from pyalluxio.client.append.appender import Target

        target = Target(self._new_path(path), if_file_id, if_origin_id, create)
        return await self._appender.append(target, data, mark, dict(wanted))

    # --- many files ---------------------------------------------------------------------------------------------------

    async def read_many(
        self, paths: Iterable[StrPath], *, parallel: int = 32, read_type: str | None = None
    ) -> AsyncIterator[bytes]:
        """Yield the content of each file, in the order of `paths`; up to `parallel` of them are read at a time.

        A file's error is raised at its place in the order.
        """
        async with contextlib.aclosing(self._content_pages(paths, parallel=parallel, read_type=read_type)) as pages:
            async for page in pages:
                for content in page:
                    yield content

    def _content_pages(
        self, paths: Iterable[StrPath], *, parallel: int = 32, read_type: str | None = None
    ) -> AsyncGenerator[list[bytes], None]:
        """Yield what `read_many` yields, as it arrives."""
        from pyalluxio.client import trees

        return trees.read_many(self, paths, parallel, read_type)

    async def prefetch(
        self, paths: Iterable[StrPath] | AsyncIterable[StrPath], *, ahead: int = 64, read_type: str | None = None
    ) -> Announcement:
        """Announce the files that this client will read, in that order; workers fetch them shortly before.

        It returns at once. `paths` may be endless: it is consumed only `ahead` files beyond the last one that was
        opened. Files above 8 MB are left out. A file that cannot be fetched raises its error when it is read.
        """
        from pyalluxio.client.read.announcements import Announcement

        return Announcement(self.prefetcher, paths, self._path_to_read, ahead, read_type)

    def prefetching(
        self, sampler: Iterable[T], path_of: Callable[[T], Any] | None = None, *, ahead: int = 256
    ) -> PrefetchingSampler[T]:
        """Return a sampler with the same items, which has workers fetch the files of the next ones meanwhile.

        Unlike with `prefetch`, other processes may read them, such as those of PyTorch's `DataLoader`.

        path_of  returns the path of an item, or a list of paths; by default the item is that itself
        ahead    files beyond the last item that was taken
        """
        from pyalluxio.client.read.announcements import PrefetchingSampler, move_window

        return PrefetchingSampler(sampler, path_of, ahead, partial(move_window, self.prefetcher, self._path_to_read))

    async def write_many(
        self,
        files: Mapping[Any, Any] | Iterable[tuple[StrPath, Any]],
        *,
        parallel: int = 64,
        **wanted: Unpack[WriteArguments],
    ) -> None:
        """Create files from pairs of path and content, `parallel` at a time; the options are those of `create_file`.

        Raises:   the first error, after the files in progress have ended; no further file is begun.
        """
        from pyalluxio.client import trees

        await trees.write_many(self, files.items() if isinstance(files, Mapping) else files, parallel, wanted)

    # --- whole directories ------------------------------------------------------------------------------------------

    async def persist(self, path: StrPath, *, wait_s: float | None = None, delay_ms: int | None = None) -> None:
        """Have a file, or all below a directory, written to the under storage; with `wait_s`, wait until that is done.

        Raises:   DeadlineExceeded: not persisted within `wait_s`; the master keeps trying.
                  AlreadyExists: another program has stored a file there, and this one was moved aside.
                  FileIncomplete: a file below the directory is still being written.
                  DataLoss: its worker was lost meanwhile.
                  FailedPrecondition: the master has not queued the file, or has given up.
        """
        from pyalluxio.client import persisting

        await persisting.persist(self, self._path(path), wait_s, delay_ms)

    async def glob(self, pattern: StrPath) -> list[str]:
        """Return the paths that match, sorted; none is an empty list.

        `*`, `?` and `[a-z]` match within a name, names that begin with a dot included. `**` matches any number of
        directories, and at the end everything below. `[*]` is the character itself.
        """
        from pyalluxio.client import trees

        text = os.fspath(pattern)
        self._require_own_cluster(text)
        matches = await trees.glob(self, text)
        self.prefetcher.order.add_listing(matches)
        return matches

    async def walk(self, path: StrPath) -> AsyncIterator[tuple[str, list[str], list[str]]]:
        """Yield (directory, names of its directories, names of its files) for a directory and all below, as `os.walk`.

        Names that the caller removes from the first list are not visited. Raises NotFound and NotDirectory.
        """
        from pyalluxio.client import trees

        async for found in trees.walk(self, self._path_to_read(path)):
            yield found

    async def find(self, path: StrPath, name: str = "*") -> AsyncIterator[FileInfo]:
        """Yield the status of every file below a directory whose name matches, such as `*.parquet`."""
        async for page in self._found_pages(path, name):
            for found in page:
                yield found

    async def _found_pages(self, path: StrPath, name: str = "*") -> AsyncIterator[list[FileInfo]]:
        """Yield what `find` yields, as it arrives."""
        pattern = re.compile(fnmatch.translate(name))

        def is_match(found: FileInfo) -> bool:
            return not found.is_directory and pattern.match(found.name) is not None

        async for page in self._status_pages(path, recursive=True, only=is_match):
            yield page

    async def copy(
        self,
        source: StrPath,
        target: StrPath,
        *,
        recursive: bool = False,
        overwrite: bool | None = None,
        parallel: int = 8,
        progress: Progress | None = None,
    ) -> None:
        """Copy a file inside the cluster, or with `recursive` a directory. An existing directory gets a copy inside.

        overwrite  as for `create_file`
        parallel   files at a time
        progress   is called with the bytes copied so far, and those of all files

        Raises:   the error of the copy that failed. If several did, an AlluxioError with a line for each; what can be
                  copied is there.
        """
        from pyalluxio.client import trees

        options = {"overwrite": overwrite, "parallel": parallel, "progress": progress}
        await trees.copy(self, self._path(source), self._new_path(target), recursive, **options)

    async def get(
        self,
        source: StrPath,
        target: StrPath,
        *,
        recursive: bool = False,
        parallel: int = 8,
        progress: Progress | None = None,
    ) -> None:
        """Copy a file to this machine, into `target` if that is a directory. Existing local files are replaced.

        With `recursive`, the content of a directory is copied into `target`. The rest is as for `copy`.
        """
        from pyalluxio.client import trees

        await trees.get(self, self._path(source), target, recursive, parallel=parallel, progress=progress)

    async def put(
        self,
        source: StrPath,
        target: StrPath,
        *,
        recursive: bool = False,
        overwrite: bool | None = None,
        parallel: int = 8,
        progress: Progress | None = None,
    ) -> None:
        """Copy a local file into the cluster, into `target` if that is a directory.

        With `recursive`, the content of a local folder is copied into `target`. The rest is as for `copy`.
        """
        from pyalluxio.client import trees

        options = {"overwrite": overwrite, "parallel": parallel, "progress": progress}
        await trees.put(self, source, self._new_path(target), recursive, **options)

    # --- loading into the cache -------------------------------------------------------------------------------------

    async def submit_load(
        self, path: StrPath, *, bandwidth: int | None = None, verify: bool = False, partial_listing: bool = False
    ) -> str:
        """Let the workers load a path into the cache in the background; return the id of the load.

        Returns "" if that path is being loaded already: then that load continues with the new options.

        bandwidth        bytes a second that all workers together may read for it
        verify           look again afterwards, and load what is missing
        partial_listing  do not count the files first, so that the total remains unknown
        """
        from pyalluxio.client.admin.metadata_walk import sync_if_due
        from pyalluxio.wire.java import load_request

        path = self._path_to_read(path)
        await sync_if_due(self._master, self.configuration, path)
        options = pb.LoadJobPOptions(verify=verify, partialListing=partial_listing)
        if bandwidth is not None:
            options.bandwidth = bandwidth
        return await self._master.submit_job(load_request.write(load_request.LoadRequest(path, options)))

    async def load_here(self, path: StrPath) -> AsyncIterator[tuple[str, AlluxioError | None]]:
        """Cache the files at and below a path on the workers of this host; yield each with its error, if any.

        Raises:   FailedPrecondition: no worker runs here.  ResourceExhausted, at the end: the files do not fit there.
        """
        from pyalluxio.client.admin import local_loading

        workers = await local_loading.local_workers(self._context)
        cached_ids, has_loaded = set(), False
        async for file in self.iterate_status(path, recursive=True):
            if file.is_directory or not file.is_completed:
                continue
            error: AlluxioError | None = None
            try:
                has_loaded |= await local_loading.load(self._context, workers, file)
                cached_ids.add(file.file_id)
            except AlluxioError as failure:
                error = failure
            yield file.path, error
        if has_loaded:
            await local_loading.require_kept(self, workers, self._path_to_read(path), cached_ids)

    async def stop_load(self, path: StrPath) -> bool:
        """Stop loading a path; return False if it is not being loaded. Cached data is kept."""
        return await self._master.stop_load(self._path_to_read(path))

    async def load_progress(self, path: StrPath, *, as_json: bool = True, verbose: bool = False) -> str:
        """Return how far a load is, as 2.9 reports it; `verbose` adds the files that failed. Raises NotFound."""
        return await self._master.load_progress(self._path_to_read(path), as_json=as_json, verbose=verbose)


def _fallback(
    master: MasterClient,
    login: ChannelOptions,
    gateway: Gateway | None,
    configuration: Configuration,
    advice: Advice | None,
) -> Fallback | None:
    """Return the fallback of a client that may have a use for one; the others do not even import it."""
    from pyalluxio.client.read import fallback_rules
    from pyalluxio.conf.host import process_user

    is_wanted = fallback_rules.choice(configuration)
    if is_wanted is None:
        is_wanted = advice is not None and advice.has_read_only_buckets
        if gateway is not None:  # it often starts before its buckets are mounted
            is_wanted |= bool(gateway.storage.mounts) or not configuration.boolean(fallback_rules.PERMISSIONS)
        elif is_wanted:
            is_wanted = login.user == process_user() and not login.impersonated and login.token is None
    if not is_wanted:
        return None
    from pyalluxio.client.read.fallback import Fallback

    return Fallback(master, configuration, gateway)


def authority_of(target: str) -> str:
    """Return the authority of `alluxio://authority/path`; other text than a URI or a path is the authority itself."""
    if not target or target.startswith("/"):
        return paths.authority(target)
    scheme, separator, rest = target.partition("://")
    if not separator:
        return target
    if scheme != "alluxio":
        raise InvalidArgument(f"{target} is not the address of an Alluxio cluster; write alluxio://host:port/.")
    return rest.partition("/")[0]
