"""The calls of the asyncio client on one path at a time; what works on whole directories is built on them."""

from __future__ import annotations

import contextlib
import os
from collections.abc import (
    AsyncGenerator,
    AsyncIterator,
    Callable,
    Collection,
    Mapping,
    Sequence,
)
from typing import TYPE_CHECKING, Any, NamedTuple, Unpack

from pyalluxio import path as paths
from pyalluxio.client import acl as acl_text
from pyalluxio.client import options
from pyalluxio.client.arguments import Buffer, InternalArguments, WriteArguments
from pyalluxio.client.callers_thread import on_loop
from pyalluxio.client.context import Context
from pyalluxio.client.file_info import AclEntry, FileInfo, MountPoint, WorkerInfo
from pyalluxio.client.file_version import FileVersion
from pyalluxio.client.options import READ_TYPES, WRITE_TYPES, one_of
from pyalluxio.client.path_errors import TranslateNotDirectory, path_to_read
from pyalluxio.client.read.prefetching import Prefetcher
from pyalluxio.client.read.routes import Routes
from pyalluxio.client.read.scheduler import WantedFile
from pyalluxio.client.tracebacks import end_at_caller
from pyalluxio.client.write.write_order import Change
from pyalluxio.concurrency.retry import Retry
from pyalluxio.errors import (
    AlreadyExists,
    DirectoryExists,
    InvalidArgument,
    InvalidPath,
    NewestVersionAway,
    NotFound,
    OutOfRange,
)
from pyalluxio.runtime.forks import cached_property
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.gen import journal_file_pb2

if TYPE_CHECKING:
    from pyalluxio.client.file_info import WorkerAddress
    from pyalluxio.client.policy import Policy
    from pyalluxio.client.read.file_reader import AsyncFileReader
    from pyalluxio.client.write.file_writer import AsyncFileWriter
    from pyalluxio.client.write.owned import OwnedChanges
    from pyalluxio.conf import Configuration
    from pyalluxio.wire.gen.block_worker_pb2 import CopyOf

StrPath = str | os.PathLike[str]

OVERWRITE_RACES_MAX = 3


class OpenedFile(NamedTuple):
    """The result of an open. If its version has the `data`, a caller can save the cost of a reader."""

    version: FileVersion
    read_type: str
    prefetcher: Prefetcher
    prefetched: WantedFile | None

    def reader(self) -> AsyncFileReader:
        """Return a reader, which the caller closes. Raises IsDirectory, FileIncomplete."""
        status = self.version.status
        if status.is_directory or not status.is_completed:
            from pyalluxio.client.read.file_reader import check_readable

            check_readable(status)
        reader = self.prefetcher.reader(status, self.read_type, self.prefetched)
        if self.version.data is not None:
            reader.hold(self.version.data)
        return reader


class _InternalOptions(NamedTuple):
    """The options of `create_file` that other parts of pyalluxio use. Released versions documented them.

    avoid     workers that must not get any of the file
    hidden    the path does not exist until the file is complete; official masters ignore this
    renamed   see `WriteOptions.is_renamed`
    linked    the content will come from `link`; needs `length_bytes`
    deferred  the caller is `write_whole`, which can start over, so a small file may be created only by `close`
    umask     as for `create_directory`
    default_mode  without `mode`, that of the file to be replaced: official masters do not keep it by themselves
    source_mode  as for `create_directory`
    copy_of   the stored file from which the content is read
    weak      the master alone may decide the condition, since no program has asked for it
    """

    avoid: Collection[WorkerAddress] = ()
    hidden: bool = False
    linked: bool = False
    deferred: bool = False
    renamed: bool = False
    umask: int = 0
    default_mode: int | None = None
    source_mode: int | None = None
    copy_of: CopyOf | None = None
    weak: bool = False

    @classmethod
    def of(cls, keywords: Mapping[str, Any]) -> _InternalOptions:
        for name in keywords:
            if name not in cls._fields:
                raise TypeError(f"create_file() got an unexpected keyword argument {name!r}")
        return cls(**keywords)


@end_at_caller
class PathCalls:
    """The part of `AsyncFileSystem` that looks at, changes, reads and writes single paths."""

    def __init__(self, context: Context, configuration: Configuration) -> None:
        """Take the parts; programs call `connect`."""
        self._context = context
        self._master = context.master
        self._lookups = context.lookups
        self.configuration = configuration
        self._own_authorities: set[str] = set()
        self.routes = Routes(context)
        self.prefetcher = Prefetcher(context, configuration)
        self._awaited_cold_count = 0

    @property
    def context(self) -> Context:
        """The connections and settings, for other packages of pyalluxio."""
        return self._context

    @property
    def defaults(self) -> options.Defaults:
        """The options of calls that set none, for paths without defaults of their own."""
        return self._context.defaults_at(None)

    def _defaults_at(self, path: str) -> options.Defaults:
        return self._context.defaults_at(path)

    def _path(self, named: StrPath) -> str:
        """Return the path of a file or directory to change.

        Raises:   InvalidPath: it belongs to another cluster or file system, or is not a valid path.
        """
        text = os.fspath(named)
        self._require_own_cluster(text)
        return paths.parse_own(text)

    def _path_to_read(self, named: StrPath) -> str:
        """Return a path to read; an invalid one raises FileDoesNotExist, like any other missing path."""
        text = os.fspath(named)
        if paths.is_plain(text):
            return text
        self._require_own_cluster(text)
        return path_to_read(text)

    def _require_own_cluster(self, text: str) -> None:
        authority = paths.authority(text)
        if authority and authority not in self._own_authorities:
            from pyalluxio.conf.addresses import master_rpc_addresses

            if not set(master_rpc_addresses(self.configuration, authority)) <= set(self.master_addresses):
                raise InvalidPath(
                    f"The URI authority {authority} does not match the configured value of "
                    f"{','.join(self.master_addresses)}: connect to that cluster, or leave the authority out."
                )
            self._own_authorities.add(authority)

    def _new_path(self, named: StrPath) -> str:
        """Return a path to create. Raises InvalidPath also if the master would create another path, or hide it."""
        paths.require_name(os.fspath(named))
        return self._path(named)

    def _naming_files_on_the_way(self, path: str) -> TranslateNotDirectory:
        """Let a call fail with NotDirectory if that is why: a part of the path is a file."""
        return TranslateNotDirectory(self._context, path)

    async def leader(self) -> str:
        """Return `host:port` of the leading master, looking for it if it is not known."""
        return await self._master.retry().run(self._master.finder.leader)

    @property
    def master_addresses(self) -> tuple[str, ...]:
        """Every master of the cluster, as configured."""
        return self._master.finder.addresses

    # --- looking ----------------------------------------------------------------------------------------------------

    async def exists(self, path: StrPath, *, load_metadata_type: str | None = None) -> bool:
        """Return whether a path exists."""
        try:
            path = self._path_to_read(path)
        except NotFound:
            return False
        return await self.routes.exists(path, load_metadata_type)

    async def get_status(
        self,
        path: StrPath,
        *,
        load_metadata_type: str | None = None,
        sync_interval_ms: int | None = None,
        confirm_absence: bool = False,
        will_read: bool = False,
    ) -> FileInfo:
        """Return the status of a path. Raises NotFound if it does not exist.

        confirm_absence  ask the bucket for a name that a young listing lacks, as an open does
        will_read        the file is read next, so its status comes with the right to read its blocks
        """
        version = await self.routes.stat_exact(
            self._path_to_read(path),
            confirm_absence=confirm_absence,
            will_read=will_read,
            load_metadata_type=load_metadata_type,
            sync_interval_ms=sync_interval_ms,
        )
        return version.status

    async def get_object_status(
        self, path: StrPath, *, with_tags: bool = False, will_read: bool = False, is_read_whole: bool = False
    ) -> FileInfo:
        """Return a status whose `xattr` has the content type and user metadata that the file has in its bucket.

        The master requests them once for each version. With `with_tags` it requests them again, with the tags.
        `will_read` is as for `get_status`. `is_read_whole` has no effect.
        """
        path = self._path_to_read(path)
        version = await self.routes.stat_exact(path, will_read=will_read, with_attributes=True, with_tags=with_tags)
        return version.status

    async def iterate_status(
        self,
        path: StrPath,
        *,
        recursive: bool = False,
        load_metadata_type: str | None = None,
        exclude_mount_info: bool = False,
        sync_interval_ms: int | None = None,
        with_ids: bool = True,
        prefix: str = "",
        with_percentages: bool = True,
    ) -> AsyncIterator[FileInfo]:
        """Yield a directory's children, all descendants parents first when `recursive`, or a file itself.

        with_ids  False: the master keeps no record of objects that are new to it; see `FileInfo.has_id`
        prefix    only the children whose names begin with it, and what is below them
        with_percentages  False: entries without an id count as uncached, which saves the master calls to workers
        """
        pages = self._status_pages(
            path,
            with_ids=with_ids,
            with_percentages=with_percentages,
            prefix=prefix,
            recursive=recursive,
            load_metadata_type=load_metadata_type,
            exclude_mount_info=exclude_mount_info,
            sync_interval_ms=sync_interval_ms,
        )
        async with contextlib.aclosing(pages):
            async for page in pages:
                for found in page:
                    yield found

    async def _status_pages(
        self,
        path: StrPath,
        *,
        recursive: bool = False,
        load_metadata_type: str | None = None,
        load_metadata_only: bool = False,
        exclude_mount_info: bool = False,
        sync_interval_ms: int | None = None,
        with_ids: bool = True,
        with_percentages: bool = True,
        with_locations: bool = False,
        prefix: str = "",
        unanswered: Callable[[str], None] | None = None,
        only: Callable[[FileInfo], bool] | None = None,
    ) -> AsyncGenerator[list[FileInfo], None]:
        """Yield what `iterate_status` yields, as it arrives.

        unanswered  gets the reason if the under storage could not be checked; by default it is logged
        only        selects the statuses
        with_locations  cached entries without an id have their `blocks`
        """
        path = self._path_to_read(path)
        wanted = options.list_status(
            self._defaults_at(path),
            recursive=recursive,
            load_metadata_type=load_metadata_type,
            load_metadata_only=load_metadata_only,
            exclude_mount_info=exclude_mount_info,
            sync_interval_ms=sync_interval_ms,
            with_ids=with_ids,
            with_percentages=with_percentages,
            with_locations=with_locations,
            prefix=prefix,
        )
        is_continued, begin = False, f"{path.rstrip('/')}/{prefix}"
        async with self._naming_files_on_the_way(path):
            async for page in self._lookups.list_status(path, wanted, unanswered):
                selected = page if only is None else list(filter(only, page))
                if prefix:
                    selected = [found for found in selected if found.path.startswith(begin)]
                self.prefetcher.listed(selected, is_continued=is_continued)
                is_continued = True
                yield selected

    async def list_status(self, path: StrPath, **wanted: Any) -> list[FileInfo]:
        """Return what `iterate_status` yields."""
        return [found async for page in self._status_pages(path, **wanted) for found in page]

    async def list_status_partial(
        self,
        path: StrPath,
        *,
        recursive: bool = False,
        batch_size: int | None = None,
        offset_id: int | None = None,
        start_after: str | None = None,
        offset_count: int | None = None,
        prefix: str | None = None,
        load_metadata_type: str | None = None,
        with_ids: bool = True,
        with_percentages: bool = True,
        with_left_out: bool = False,
    ) -> tuple[list[FileInfo], bool, int]:
        """Return one page of a listing: (files, more remain, number of direct children or -1 if recursive).

        The next page starts after the id of the last file (`offset_id`), after a path (`start_after`), or after a
        number of entries (`offset_count`). `prefix` limits the listing to paths that begin with it, relative to `path`.
        Without ids, as in `iterate_status`, a page may be shorter although more remain, and the last may be empty.
        With `with_left_out`, the last page ends with entries of the id 0 for the keys that cannot be paths.
        """
        path = self._path_to_read(path)
        page = await self._lookups.list_status_partial(
            path,
            options.list_status(
                self._defaults_at(path),
                recursive=recursive,
                load_metadata_type=load_metadata_type,
                with_ids=with_ids,
                with_percentages=with_percentages,
                with_left_out=with_left_out,
            ),
            offset_id=offset_id,
            start_after=start_after,
            offset_count=offset_count,
            batch_size=batch_size,
            # The master takes it only with the slash.
            prefix="/" + prefix.lstrip("/") if prefix else None,
        )
        self.prefetcher.listed(page[0], is_continued=bool(offset_id or start_after or offset_count))
        return page

    async def load_metadata(self, path: StrPath, *, recursive: bool = False, always: bool = True) -> None:
        """Load metadata of a directory from the under storage, without returning it."""
        path = self._path_to_read(path)
        wanted = options.list_status(
            self._defaults_at(path),
            recursive=recursive,
            load_metadata_type="ALWAYS" if always else "ONCE",
            load_metadata_only=True,
        )
        async for _ in self._master.list_status(path, wanted):
            continue

    async def check_access(self, path: StrPath, bits: str) -> None:
        """Raise PermissionDenied unless this user has the permissions `bits` (such as `rw-`) on a path."""
        path = self._path_to_read(path)
        wanted = options.check_access(self._defaults_at(path), acl_text.bits_of(bits))
        await self._lookups.check_access(path, wanted)

    async def require_readable(self, status: FileInfo, user: str) -> None:
        """Raise PermissionDenied unless `user`, who is this client's user, may read a file whose status is known.

        The leader checks this when a file is opened. Programs that serve files to other users call it as well, because
        they answer from a status, and because official masters do not check an open.
        """
        if not status.is_readable_by(user):
            await self.check_access(status.path, "r--")

    async def inconsistent_paths(self, path: StrPath) -> list[str]:
        """Return the paths at and below `path` that differ from the under storage, which is listed again for this."""
        path = self._path_to_read(path)
        wanted = pb.CheckConsistencyPOptions(commonOptions=options.common(self._defaults_at(path)))
        return list((await self._master.check_consistency(path, wanted)).inconsistentPaths)

    async def needs_sync(self, path: StrPath) -> None:
        """Make the next access to a path compare it with the under storage, regardless of the sync interval."""
        await self._master.needs_sync(self._path(path))

    async def skip_sync(self, path: StrPath) -> None:
        """Let accesses to a path trust the known metadata, as if it had just been compared with the under storage."""
        await self._master.set_attribute(self._path(path), pb.SetAttributePOptions(countsAsSynced=True))

    async def start_sync(self, path: StrPath) -> None:
        """Keep the metadata at and below a path in sync with the under storage."""
        path = self._path(path)
        await self._master.start_sync(path, options.for_change(self._defaults_at(path)))

    async def stop_sync(self, path: StrPath) -> None:
        """Stop keeping a path in sync that was passed to `start_sync`."""
        path = self._path(path)
        await self._master.stop_sync(path, options.for_change(self._defaults_at(path)))

    async def synced_paths(self) -> dict[str, str]:
        """Return the paths of `start_sync`; the state of the first sync: Syncing, Initially_Synced, or not."""
        return await self._master.synced_paths()

    async def get_file_path(self, file_id: int) -> str:
        """Return the path of a file or directory id."""
        return await self._master.file_path(file_id)

    async def workers(self) -> list[WorkerInfo]:
        """Return the live workers, freshly fetched from the leader."""
        return await self._context.workers(fresh=True, with_usage=True)

    # --- changing the namespace -------------------------------------------------------------------------------------

    async def create_directory(
        self,
        path: StrPath,
        *,
        recursive: bool = False,
        allow_exists: bool = False,
        mode: int | None = None,
        write_type: str | None = None,
        ttl_ms: int | None = None,
        ttl_action: str | None = None,
        xattr: Mapping[str, bytes] | None = None,
        sync_interval_ms: int | None = None,
        umask: int = 0,
        source_mode: int | None = None,
    ) -> None:
        """Create a directory, with `recursive` also its parents. If it exists: AlreadyExists unless `allow_exists`.

        mode   may have the sticky bit, as in 0o1777
        umask  bits to take out of `mode`, unless the parent has a default ACL
        source_mode  of what is being copied. Without `mode`, a path in a folder gets no more rights than this and the
               umask of the process give
        """
        path = self._new_path(path)
        if allow_exists and path == paths.ROOT:
            return  # masters refuse it all the same
        wanted = options.create_directory(
            await self._context.defaults_for_write(path),
            write_type=write_type,
            mode=mode,
            recursive=recursive,
            allow_exists=allow_exists,
            ttl_ms=ttl_ms,
            ttl_action=ttl_action,
            xattr=xattr,
            sync_interval_ms=sync_interval_ms,
            umask=umask,
            source_mode=source_mode,
        )
        async with self._naming_files_on_the_way(path):
            await self._master.create_directory(path, wanted)

    async def delete(
        self,
        path: StrPath,
        *,
        recursive: bool = False,
        alluxio_only: bool = False,
        unchecked: bool | None = None,
        delete_mount_point: bool = False,
        sync_parent_next_time: bool | None = None,
        file_id: int | None = None,
        as_key: bool = False,
        part_of: str | None = None,
    ) -> None:
        """Delete a path. Without `recursive`, a directory that is not empty raises FailedPrecondition.

        `alluxio_only` keeps the data in the under storage; `unchecked` deletes it without comparing metadata. With
        `file_id`, another file that has taken the path raises FailedPrecondition. With `as_key`, directories in a
        bucket end with their last file unless they have a marker, as after a deletion by an S3 client.

        A symbolic link in a folder is deleted without what it points to. A program that deletes a tree path by path
        names that tree in `part_of`: a path behind a link in it then raises PermissionDenied.
        """
        from pyalluxio.client.write.owned import Outcome

        path = self._path(path)
        is_plain = not (alluxio_only or as_key or delete_mount_point) and file_id is None
        outcome = await self.owned_changes.delete(path) if is_plain else Outcome.UNCHANGED
        if outcome is Outcome.DONE:
            return
        wanted = options.delete(
            self._defaults_at(path),
            recursive=recursive,
            alluxio_only=alluxio_only,
            unchecked=unchecked,
            delete_mount_point=delete_mount_point,
            sync_parent_next_time=sync_parent_next_time,
            file_id=file_id,
        )
        wanted.namedPath = path if part_of is None else self._path(part_of)
        if as_key:
            wanted.isKey = True
        wanted = self._fenced(wanted, path)
        try:
            async with self._naming_files_on_the_way(path):
                await self._master.delete(path, wanted)
        except NotFound:
            if outcome is Outcome.UNCHANGED:
                raise
        except NewestVersionAway:
            if not await self._returns_to_a_worker(path):
                raise
            await self._master.delete(path, wanted)
        Change(self._context, path).note_done()

    async def _returns_to_a_worker(self, path: str) -> bool:
        """Wait like a read for the restart of the worker with an unstored file.

        False if the path has another file by then: that may be its stored version, which the refusal protects.
        """
        context, settings = self.context, self.context.settings
        wanted = options.get_status(self._defaults_at(path), sync_interval_ms=-1)
        away = await self._master.get_status(path, wanted)
        policy = settings.block_read_retry._replace(duration_max_ms=settings.no_copy_wait_ms)
        retry = Retry(policy, context.clock, context.chance)
        while not away.is_persisted and await retry.wait():
            now = await self._master.get_status(path, wanted)
            if now.file_id != away.file_id:
                return False
            if now.is_persisted or now.in_alluxio_percentage == 100:
                return True
            context.report_wait(path, "no live worker has its newest version", retry.elapsed_s(), retry.remaining_s())
        return False

    async def rename(self, source: StrPath, target: StrPath) -> None:
        """Rename a file or directory. An existing target is refused, even if it is a directory.

        The storage decides that only for a file that it has, so a commit by a rename calls `persist` first.
        """
        target = self._new_path(target)
        await self._rename(self._path(source), target, options.rename(self._defaults_at(target)))

    async def replace(self, source: StrPath, target: StrPath) -> None:
        """Rename a file over another one in one step. Official masters delete the other one first.

        Raises:   AlreadyExists: the target is a directory.
        """
        status, target = await self.get_status(source), self._new_path(target)
        defaults = self._defaults_at(target)
        wanted = pb.RenamePOptions(
            persist=defaults.persist_on_rename or status.persistence_state != "NOT_PERSISTED",
            s3SyntaxOptions=pb.S3SyntaxOptions(overwrite=True),
            replaceFile=True,
            # The master gives the file the TTL of the request.
            commonOptions=options.common(defaults, ttl_ms=status.ttl_ms, ttl_action=status.ttl_action, with_id=True),
        )
        await self._rename(status.path, target, wanted)

    async def _rename(self, source: str, target: str, wanted: Any) -> None:
        async with self._naming_files_on_the_way(source), self._naming_files_on_the_way(target):
            await self._master.rename(source, target, self._fenced(wanted, source, target))
        Change(self._context, target).note_done()

    def _fenced(self, wanted: Any, *changed: str) -> Any:
        """Return the options of a change of some paths, with the fence of a lock that guards it."""
        if (session := self.context.session.message_for(*changed)).epoch:
            wanted.session.CopyFrom(session)
        return wanted

    async def set_attribute(
        self,
        path: StrPath,
        *,
        mode: int | None = None,
        owner: str | None = None,
        group: str | None = None,
        pinned: bool | None = None,
        pinned_media: Sequence[str] = (),
        ttl_ms: int | None = None,
        ttl_action: str | None = None,
        replication_min: int | None = None,
        replication_max: int | None = None,
        recursive: bool = False,
        xattr: Mapping[str, bytes] | None = None,
        if_origin_id: int | None = None,
    ) -> None:
        """Change attributes; None leaves one unchanged. Pins and replication always apply to the whole subtree.

        xattr         extended attributes to add or replace
        if_origin_id  raise FileReplaced unless the path has this `origin_id`. Official masters ignore it,
                      also in `remove_xattr` and `set_acl`
        """
        path = self._path(path)
        wanted = options.set_attribute(
            self._defaults_at(path),
            mode=mode,
            owner=owner,
            group=group,
            pinned=pinned,
            pinned_media=pinned_media,
            ttl_ms=ttl_ms,
            ttl_action=ttl_action,
            replication_min=replication_min,
            replication_max=replication_max,
            recursive=recursive,
            xattr=xattr,
            if_origin_id=if_origin_id,
        )
        async with self._naming_files_on_the_way(path):
            await self._master.set_attribute(path, wanted)

    async def remove_xattr(self, path: StrPath, *names: str, if_origin_id: int | None = None) -> None:
        """Remove extended attributes; names that the path does not have are ignored."""
        path = self._path(path)
        wanted = options.set_attribute(self._defaults_at(path), if_origin_id=if_origin_id)
        wanted.xattr.update(dict.fromkeys(names, b""))
        wanted.xattrUpdateStrategy = journal_file_pb2.DELETE_KEYS
        await self._master.set_attribute(path, wanted)

    async def set_acl(
        self,
        path: StrPath,
        action: str,
        entries: Sequence[AclEntry | str] = (),
        *,
        recursive: bool = False,
        if_origin_id: int | None = None,
    ) -> None:
        """Change access control lists.

        action:   REPLACE, MODIFY, REMOVE (each with entries), REMOVE_ALL, REMOVE_DEFAULT.
        entries:  such as `user:alice:rwx` or `default:group::r-x`; REMOVE takes them without bits.
        """
        path = self._path(path)
        word = one_of(action, pb.SetAclAction.keys(), "ACL action")
        parsed = [
            entry if isinstance(entry, AclEntry) else acl_text.parse_entry(entry, with_bits=word != "REMOVE")
            for entry in entries
        ]
        wanted = pb.SetAclPOptions(
            recursive=recursive, ifOriginId=if_origin_id, commonOptions=options.for_change(self._defaults_at(path))
        )
        messages = [acl_text.message(entry) for entry in parsed]
        await self._master.set_acl(path, pb.SetAclAction.Value(word), messages, wanted)

    async def free(self, path: StrPath, *, recursive: bool = False, forced: bool = False) -> None:
        """Drop cached copies of persisted files; `forced` unpins first."""
        path = self._path(path)
        if (cold_count := self.prefetcher.cold_count) > self._awaited_cold_count:
            from pyalluxio.client.read.new_copies import until_cached

            await until_cached(self._context)
            self._awaited_cold_count = cold_count
        await self._master.free(path, options.free(self._defaults_at(path), recursive=recursive, forced=forced))

    # --- mounts -----------------------------------------------------------------------------------------------------

    async def mount(
        self,
        path: StrPath,
        ufs_uri: str,
        *,
        read_only: bool = False,
        shared: bool = False,
        properties: Mapping[str, str] | None = None,
        remount: bool = False,
    ) -> None:
        """Mount a folder of an under storage at a path that does not exist yet."""
        path = self._new_path(path)
        wanted = options.mount(
            self._defaults_at(path), read_only=read_only, shared=shared, properties=properties, remount=remount
        )
        await self._master.mount(path, ufs_uri, wanted)

    async def unmount(self, path: StrPath) -> None:
        """Remove a mount point; the data in the under storage stays."""
        path = self._path(path)
        wanted = pb.UnmountPOptions(commonOptions=options.for_change(self._defaults_at(path)))
        await self._master.unmount(path, wanted)

    async def update_mount(
        self,
        path: StrPath,
        *,
        read_only: bool = False,
        shared: bool = False,
        properties: Mapping[str, str] | None = None,
    ) -> None:
        """Replace the options of a mount point; it keeps its under storage and gets a new mount id."""
        path = self._path(path)
        wanted = options.mount(self._defaults_at(path), read_only=read_only, shared=shared, properties=properties)
        await self._master.update_mount(path, wanted)

    async def mount_table(self, *, check_ufs: bool = True) -> dict[str, MountPoint]:
        """Return all mount points by path, the root's included."""
        return await self._lookups.mount_table(check_ufs)

    async def reverse_resolve(self, ufs_uri: str) -> str:
        """Return the path under which an under storage's URI is mounted."""
        return await self._master.reverse_resolve(ufs_uri)

    # --- files ------------------------------------------------------------------------------------------------------

    async def open_file(
        self,
        path: StrPath,
        *,
        read_type: str | None = None,
        status: FileInfo | None = None,
        is_checked: bool = False,
        began_s: float | None = None,
    ) -> AsyncFileReader:
        """Open a file for reading.

        read_type:  CACHE (default), CACHE_PROMOTE, NO_CACHE: whether workers cache what they fetch.
        status:     the file's status, if the caller has it. The master is then asked only for the read permission,
                    and not even for that if all users have it or with `is_checked`.
        began_s:    has no effect.
        Raises:     NotFound.  InvalidPath: a directory.  FileIncomplete: still being written.  PermissionDenied.
        """
        opened = await self._open(path, read_type, status)
        if status is not None and not (is_checked or status.is_directory or status.is_readable_by_all):
            await on_loop(self._context.loop)
            await self.check_access(status.path, "r--")
        return opened.reader()

    async def _open(
        self, path: StrPath, read_type: str | None = None, status: FileInfo | None = None, *, is_whole: bool = False
    ) -> OpenedFile:
        """Open a file and report that to the prefetcher, from any thread. With `is_whole` it is one `Routes.read`."""
        context, path = self._context, self._path_to_read(path)
        kind = context.defaults_at(path).read_type if read_type is None else one_of(read_type, READ_TYPES, "Read type")
        prefetched = self.prefetcher.opening(path, kind)
        if status is not None:
            version = FileVersion(status)
        elif prefetched is not None and prefetched.workers:  # its reader takes the content from these
            version = await self.routes.open(path, kind, 0)
        elif is_whole:
            version = await self.routes.read(path, kind)
        else:
            version = await self.routes.open(path, kind, SMALL_BLOCK_BYTES_MAX)
        if version.is_fetched and version.data is not None:
            context.loop.call_soon_threadsafe(self.prefetcher.looked_up, path, len(version.data), kind)
        return OpenedFile(version, kind, self.prefetcher, prefetched)

    async def create_file(
        self,
        path: StrPath,
        *,
        write_type: str | None = None,
        block_size_bytes: int | None = None,
        mode: int | None = None,
        recursive: bool = False,
        overwrite: bool | None = None,
        ttl_ms: int | None = None,
        ttl_action: str | None = None,
        replication_durable: int | None = None,
        replication_min: int | None = None,
        replication_max: int | None = None,
        persistence_wait_ms: int | None = None,
        xattr: Mapping[str, bytes] | None = None,
        policy: Policy | None = None,
        length_bytes: int | None = None,
        if_file_id: int | None = None,
        expected_bytes: int | None = None,
        **internal: Unpack[InternalArguments],
    ) -> AsyncFileWriter:
        """Create a file and return its writer; the file is complete when the writer is closed.

        write_type:  MUST_CACHE, CACHE_THROUGH (default), THROUGH, ASYNC_THROUGH, TRY_CACHE.
        policy:      chooses the worker for each block, instead of the configured policy.
        overwrite:   an existing file stays readable until the new one is complete. Without `mode`, the new one keeps
                     its owner, group, mode and ACL. An explicit False is a condition, like `if_file_id`: the storage
                     decides it, so an ASYNC_THROUGH file is written through.
        length_bytes:  exactly so many will be written; a file of one block then needs fewer commits.
        expected_bytes:  about so many will be written. With this or `length_bytes`, an ASYNC_THROUGH file that is
                     larger than the cache of all workers is written as THROUGH, and evicts nothing.
        if_file_id:  compare-and-swap: replace the file with this `file_id`, whatever `overwrite` is. If the path has
                     another file or none, now or when the writer is closed, Aborted is raised and nothing is changed.
        Raises:      AlreadyExists: unless `overwrite`.  NotFound: no parent, without `recursive`.
                     Unimplemented: `if_file_id`, with official masters or below feature level 8.
        """
        from pyalluxio.client.write.attempt import WriteOptions
        from pyalluxio.client.write.file_writer import AsyncFileWriter

        given = _InternalOptions.of(internal)
        avoid, hidden, linked, deferred, renamed, umask, default_mode, source_mode, copy_of, weak = given
        path = self._new_path(path)
        defaults = await self._context.defaults_for_write(path)
        kind = defaults.write_type if write_type is None else one_of(write_type, WRITE_TYPES, "Write type")
        if kind not in WRITE_TYPES:
            raise InvalidArgument(f"Write type {kind} writes nothing; choose one of {', '.join(WRITE_TYPES)}.")
        wait_ms = defaults.persistence_wait_ms if persistence_wait_ms is None else persistence_wait_ms
        expected_bytes = expected_bytes if length_bytes is None else length_bytes
        if kind == "ASYNC_THROUGH" and wait_ms != -1 and not linked and await self._exceeds_cache(expected_bytes or 0):
            kind = "THROUGH"
        if (overwrite is False or if_file_id is not None) and not weak:
            kind = await self._context.with_condition(kind)
        if deferred and overwrite and kind == "CACHE_THROUGH":
            hidden = False  # in a bucket the rename would be a copy, and at a free path it is not needed
        wanted = options.create_file(
            defaults,
            write_type=kind,
            block_size_bytes=block_size_bytes,
            mode=mode,
            recursive=recursive and if_file_id is None,
            overwrite=bool(overwrite),
            if_file_id=if_file_id,
            ttl_ms=ttl_ms,
            ttl_action=ttl_action,
            replication_durable=replication_durable,
            replication_min=replication_min,
            replication_max=replication_max,
            xattr=xattr,
            hidden=hidden,
            umask=umask,
            default_mode=default_mode,
            source_mode=source_mode,
        )
        if length_bytes is not None:
            wanted.lengthBytes = length_bytes
        if linked:
            wanted.withAllBlocks = True
        replicas = max(1, wanted.replicationMin, wanted.replicationDurable if kind == "ASYNC_THROUGH" else 1)
        writing = WriteOptions(kind, replicas, wait_ms, policy, avoid, renamed, copy_of)
        async with self._naming_files_on_the_way(path):
            try:
                writer = await AsyncFileWriter.create(self._context, path, wanted, writing, may_start_over=deferred)
            except AlreadyExists as error:
                if overwrite and (await self.get_status(path)).is_directory:
                    raise DirectoryExists(str(error)) from None
                raise
        if expected_bytes is not None:
            try:
                writer.expect(expected_bytes)
            except InvalidArgument:
                await writer.cancel()
                raise
        return writer

    async def _exceeds_cache(self, length_bytes: int) -> bool:
        """Return whether a file is larger than all workers together; a list that says so is confirmed by a new one."""
        if length_bytes <= SMALL_BLOCK_BYTES_MAX:
            return False
        for fresh in (False, True):
            if not 0 < sum(one.capacity_bytes for one in await self._context.workers(fresh=fresh)) < length_bytes:
                return False
        return True

    async def read_bytes(self, path: StrPath, *, read_type: str | None = None, began_s: float | None = None) -> bytes:
        """Return a whole file; the options are those of `open_file`."""
        races_left = OVERWRITE_RACES_MAX
        while True:
            opened = await self._open(path, read_type, is_whole=True)
            if opened.version.data is not None:
                return opened.version.data
            try:
                async with opened.reader() as file:
                    return await file.read()
            except OutOfRange as error:
                from pyalluxio.client.read.file_sources import FileReplaced

                if not (races_left and isinstance(error, FileReplaced)):
                    raise
                races_left -= 1  # the caller has seen nothing of the old version

    @cached_property
    def owned_changes(self) -> OwnedChanges:
        """What has workers write and delete small objects."""
        from pyalluxio.client.write.owned import OwnedChanges

        return OwnedChanges(self._context)

    async def write_bytes(self, path: StrPath, data: Buffer, **wanted: Unpack[WriteArguments]) -> None:
        """Create a file with this content, retrying if a worker fails; the options are those of `create_file`."""
        from pyalluxio.client.write.whole_bytes import write_bytes

        view = memoryview(data).cast("B")  # type: ignore[arg-type]  # see `Buffer`
        await write_bytes(self, self._new_path(path), view, dict(wanted))
