"""The options of every request, with the client's defaults filled in.

The master uses exactly what a request holds: an unset TTL is 0 and expires at once, an unset block size is an
error. So each function here returns a message in which everything the master reads is set. Source: Alluxio 2.9
FileSystemOptionsUtils; `alluxio.user.file.*` properties.
"""

from __future__ import annotations

import os
import stat
import struct
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import lru_cache
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio.errors import InvalidArgument
from pyalluxio.path import STICKY_XATTR
from pyalluxio.runtime import portable
from pyalluxio.wire.gen import common_pb2, journal_file_pb2
from pyalluxio.wire.gen import file_system_master_pb2 as pb

if TYPE_CHECKING:
    from pyalluxio.conf import Configuration

WRITE_TYPES = ("MUST_CACHE", "TRY_CACHE", "CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH")
READ_TYPES = ("NO_CACHE", "CACHE", "CACHE_PROMOTE")
LOAD_TYPES = ("NEVER", "ONCE", "ALWAYS")
TTL_ACTIONS = ("DELETE", "FREE", "DELETE_ALLUXIO")  # by their numbers on the wire
# The client reads one message of a listing while the master makes the next.
LISTED_AT_ONCE = 1000
_HALVES = struct.Struct("qq")
_GIVEN_ID: ContextVar[list[bytes] | None] = ContextVar("given_id", default=None)  # empty once it is used


class Defaults(NamedTuple):
    """The options of calls that set none; `sync_interval_ms` is None unless the property is set."""

    write_type: str = "CACHE_THROUGH"
    read_type: str = "CACHE"
    block_size_bytes: int = 64 << 20
    file_mode: int = 0o644
    directory_mode: int = 0o755
    ttl_ms: int = -1
    ttl_action: str = "FREE"
    replication_durable: int = 1
    replication_min: int = 0
    replication_max: int = -1
    write_tier: int = 0
    persistence_wait_ms: int = 0
    load_metadata_type: str = "ONCE"
    sync_interval_ms: int | None = None
    delete_unchecked: bool = False
    persist_on_rename: bool = False
    with_operation_ids: bool = True
    is_write_type_of_path: bool = False  # and not that of the whole client

    @classmethod
    def of(cls, configuration: Configuration) -> Defaults:
        """Read the defaults from properties."""
        conf = configuration
        umask = _umask(conf.text("alluxio.security.authorization.permission.umask"))
        sync_interval = "alluxio.user.file.metadata.sync.interval"
        is_sync_interval_set = conf.source(sync_interval) not in ("DEFAULT", "CLUSTER_DEFAULT")
        return cls(
            write_type=conf.enum("alluxio.user.file.writetype.default"),
            read_type=conf.enum("alluxio.user.file.readtype.default"),
            block_size_bytes=conf.size_bytes("alluxio.user.block.size.bytes.default"),
            file_mode=0o666 & ~umask,
            directory_mode=0o777 & ~umask,
            ttl_ms=conf.duration_ms("alluxio.user.file.create.ttl"),
            ttl_action=conf.enum("alluxio.user.file.create.ttl.action"),
            replication_durable=conf.integer("alluxio.user.file.replication.durable"),
            replication_min=conf.integer("alluxio.user.file.replication.min"),
            replication_max=conf.integer("alluxio.user.file.replication.max"),
            write_tier=conf.integer("alluxio.user.file.write.tier.default"),
            persistence_wait_ms=conf.duration_ms("alluxio.user.file.persistence.initial.wait.time"),
            load_metadata_type=conf.enum("alluxio.user.file.metadata.load.type"),
            # The leader falls back on its own interval, which is what it would hand out as cluster default.
            sync_interval_ms=conf.duration_ms(sync_interval) if is_sync_interval_set else None,
            delete_unchecked=conf.boolean("alluxio.user.file.delete.unchecked"),
            persist_on_rename=conf.boolean("alluxio.user.file.persist.on.rename"),
            with_operation_ids=conf.boolean("alluxio.user.file.include.operation.id"),
            is_write_type_of_path=conf.source("alluxio.user.file.writetype.default") == "PATH_DEFAULT",
        )


def _umask(text: str) -> int:
    try:
        value = int(text, 8)
    except ValueError:
        value = -1
    if not 0 <= value <= 0o777:
        raise InvalidArgument(
            f"alluxio.security.authorization.permission.umask is {text!r}; it must be octal digits such as 022."
        )
    return value


def one_of(text: str, allowed: Sequence[str], what: str) -> str:
    """Return `text` in upper case if it is an allowed word.

    Raises:   InvalidArgument: it is not; the text lists the words.
    """
    word = text.upper()
    if word not in allowed:
        raise InvalidArgument(f"{what} {text!r} is not one of {', '.join(allowed)}.")
    return word


@lru_cache(maxsize=64)
def pmode(mode: int) -> Any:
    """Return a PMode of nine mode bits, to be copied; the wire counts bits from 1 (NONE)."""
    bits: list[Any] = [((mode >> shift) & 7) + 1 for shift in (6, 3, 0)]
    return common_pb2.PMode(ownerBits=bits[0], groupBits=bits[1], otherBits=bits[2])


def operation_id() -> Any:
    """Return a fresh operation id: two random signed numbers."""
    fresh, given = pb.FsOpPId(), _GIVEN_ID.get()
    fresh.mostSignificantBits, fresh.leastSignificantBits = _HALVES.unpack(given.pop() if given else os.urandom(16))
    return fresh


@contextmanager
def first_operation_id(value: bytes) -> Iterator[None]:
    """Give the first change in the block these 16 bytes as its id, with which another process can repeat it."""
    before = _GIVEN_ID.set([value])
    try:
        yield
    finally:
        _GIVEN_ID.reset(before)


def common(
    defaults: Defaults,
    *,
    ttl_ms: int | None = None,
    ttl_action: str | None = None,
    with_id: bool = False,
    sync_interval_ms: int | None = None,
) -> Any:
    """Return the common options with the TTL of the caller, or the default one."""
    options = bare_common(defaults, with_id=with_id, sync_interval_ms=sync_interval_ms)
    options.ttl = defaults.ttl_ms if ttl_ms is None else ttl_ms
    action = defaults.ttl_action if ttl_action is None else one_of(ttl_action, TTL_ACTIONS, "TTL action")
    options.ttlAction = TTL_ACTIONS.index(action)
    return options


def bare_common(defaults: Defaults, *, with_id: bool = False, sync_interval_ms: int | None = None) -> Any:
    """Return the common options without a TTL, as SetAttribute needs them: a TTL there would be written."""
    options = pb.FileSystemMasterCommonPOptions()
    interval = defaults.sync_interval_ms if sync_interval_ms is None else sync_interval_ms
    if interval is not None:
        options.syncIntervalMs = interval
    if with_id:
        options.operationId.CopyFrom(operation_id())
    return options


def for_change(defaults: Defaults) -> Any:
    """Return the common options of a call that changes something: all its attempts carry one operation id."""
    return common(defaults, with_id=defaults.with_operation_ids)


def _set_mode(options: Any, mode: int | None, umask: int, default_mode: int, source_mode: int | None) -> None:
    """Set the mode of a new path, and what our masters need to let a replaced file or a default ACL decide instead."""
    options.mode.CopyFrom(pmode(_or(mode, default_mode) & ~umask))
    options.umask = portable.umask()
    if source_mode is not None:
        options.sourceMode = source_mode & 0o777
    if mode is None:
        options.hasDefaultMode = True
    elif mode & umask:
        options.unmaskedMode.CopyFrom(pmode(mode))


def create_file(
    defaults: Defaults,
    *,
    write_type: str,
    block_size_bytes: int | None = None,
    mode: int | None = None,
    recursive: bool = False,
    overwrite: bool = False,
    ttl_ms: int | None = None,
    ttl_action: str | None = None,
    replication_durable: int | None = None,
    replication_min: int | None = None,
    replication_max: int | None = None,
    xattr: Mapping[str, bytes] | None = None,
    hidden: bool = False,
    if_file_id: int | None = None,
    umask: int = 0,
    default_mode: int | None = None,
    source_mode: int | None = None,
) -> Any:
    """Return the options of CreateFile.

    xattr   of the file only: by default, masters would give them to its directory, too, instead of its own
    hidden  the path appears when the file is complete
    if_file_id  replace only this file. `overwrite` is not sent then: masters that ignore the id would replace any file
    """
    options = pb.CreateFilePOptions(
        blockSizeBytes=_or(block_size_bytes, defaults.block_size_bytes),
        recursive=recursive,
        replicationDurable=_or(replication_durable, defaults.replication_durable),
        replicationMin=_or(replication_min, defaults.replication_min),
        replicationMax=_or(replication_max, defaults.replication_max),
        writeTier=defaults.write_tier,
        writeType=write_type,
        persistenceWaitTime=defaults.persistence_wait_ms,
        commonOptions=common(defaults, ttl_ms=ttl_ms, ttl_action=ttl_action, with_id=defaults.with_operation_ids),
    )
    _set_mode(options, mode, umask, _or(default_mode, defaults.file_mode), source_mode)
    if mode is None and default_mode is not None:  # a default ACL must not widen it if the old file is gone
        options.unmaskedMode.CopyFrom(options.mode)
    if if_file_id is not None:
        options.ifFileId = if_file_id
    elif overwrite:
        options.overwrite = options.replaceWhenComplete = options.renewsWhileOpen = True
    if hidden or if_file_id is not None:
        options.hiddenUntilComplete = options.renewsWhileOpen = True
    if xattr:
        options.xattr.update(xattr)
        options.xattrPropStrat = pb.LEAF_NODE
    return options


def create_directory(
    defaults: Defaults,
    *,
    write_type: str | None = None,
    mode: int | None = None,
    recursive: bool = False,
    allow_exists: bool = False,
    ttl_ms: int | None = None,
    ttl_action: str | None = None,
    xattr: Mapping[str, bytes] | None = None,
    sync_interval_ms: int | None = None,
    umask: int = 0,
    source_mode: int | None = None,
) -> Any:
    """Return the options of CreateDirectory; `xattr` as for `create_file`."""
    word = defaults.write_type if write_type is None else one_of(write_type, WRITE_TYPES, "Write type")
    options = pb.CreateDirectoryPOptions(
        allowExists=allow_exists,
        recursive=recursive,
        writeType=word,
        commonOptions=common(defaults, ttl_ms=ttl_ms, ttl_action=ttl_action, with_id=defaults.with_operation_ids),
    )
    _set_mode(options, mode, umask, defaults.directory_mode, source_mode)
    if mode is not None and mode & stat.S_ISVTX:
        xattr = {**(xattr or {}), **STICKY_XATTR}
    if sync_interval_ms is not None:
        options.commonOptions.syncIntervalMs = sync_interval_ms
    if xattr:
        options.xattr.update(xattr)
        options.xattrPropStrat = pb.LEAF_NODE
    return options


def new_block(defaults: Defaults, file_id: int | None = None, length_bytes: int | None = None) -> Any:
    """Return the options of GetNewBlockIdForFile; `length_bytes` is that of a file with only this block."""
    return pb.GetNewBlockIdForFilePOptions(commonOptions=for_change(defaults), fileId=file_id, lengthBytes=length_bytes)


def complete_file(
    defaults: Defaults,
    *,
    file_id: int | None = None,
    ufs_length: int | None = None,
    content_hash: str | None = None,
    persist: bool = False,
    persistence_wait_ms: int = 0,
    xattr: Mapping[str, bytes] | None = None,
) -> Any:
    """Return the options of CompleteFile; `persist` asks for asynchronous persistence (ASYNC_THROUGH)."""
    options = pb.CompleteFilePOptions(commonOptions=common(defaults, with_id=True), fileId=file_id)
    if ufs_length is not None:
        options.ufsLength = ufs_length
    if content_hash is not None:
        options.contentHash = content_hash
    if xattr:
        options.xattr.update(xattr)
    if persist:
        options.asyncPersistOptions.CopyFrom(_persisting(defaults, persistence_wait_ms))
    return options


@lru_cache(maxsize=16)
def _persisting(defaults: Defaults, wait_ms: int) -> Any:
    """Return the part of CompleteFile that asks for persistence; the call has an operation id already."""
    return pb.ScheduleAsyncPersistencePOptions(commonOptions=common(defaults), persistenceWaitTime=wait_ms)


def delete(
    defaults: Defaults,
    *,
    recursive: bool = False,
    alluxio_only: bool = False,
    unchecked: bool | None = None,
    delete_mount_point: bool = False,
    sync_parent_next_time: bool | None = None,
    file_id: int | None = None,
) -> Any:
    """Return the options of Remove; with an id, another file at the path is not deleted."""
    options = pb.DeletePOptions(
        recursive=recursive,
        alluxioOnly=alluxio_only,
        unchecked=defaults.delete_unchecked if unchecked is None else unchecked,
        commonOptions=for_change(defaults),
    )
    if file_id is not None:
        options.fileId = file_id
    if delete_mount_point:
        options.deleteMountPoint = True
    if sync_parent_next_time is not None:
        options.syncParentNextTime = sync_parent_next_time
    return options


def delete_unfinished(defaults: Defaults, file_id: int, *, alluxio_only: bool) -> Any:
    """Return the options of Remove for a file that its writer gives up.

    alluxio_only  nothing of it can be in the under storage
    """
    options = delete(defaults, alluxio_only=alluxio_only, unchecked=True)
    options.unfinishedFileId = file_id
    return options


def replace_file(created_with: Any) -> Any:
    """Return the options of Rename that give a file, written beside its own path, that path.

    Masters that do not know `replaceFile` do what the S3 proxy of 2.9 asks for: they delete the old file first.

    created_with  the options of CreateFile
    """
    common_options = pb.FileSystemMasterCommonPOptions()
    common_options.CopyFrom(created_with.commonOptions)
    common_options.operationId.CopyFrom(operation_id())
    if created_with.HasField("ifFileId"):
        return pb.RenamePOptions(replaceFile=True, ifFileId=created_with.ifFileId, commonOptions=common_options)
    if created_with.hiddenUntilComplete and not created_with.overwrite:
        return pb.RenamePOptions(completeFile=True, commonOptions=common_options)
    is_stored = created_with.writeType in (pb.CACHE_THROUGH, pb.THROUGH, pb.ASYNC_THROUGH)
    return pb.RenamePOptions(
        persist=is_stored,
        s3SyntaxOptions=pb.S3SyntaxOptions(overwrite=True),
        replaceFile=True,
        commonOptions=common_options,
    )


def announce_rename(completing: Any, path: str, new_path: str, renaming: Any) -> None:
    """Add the Rename that follows to the options of CompleteFile, so that one commit may do both."""
    completing.nextRename.CopyFrom(pb.RenamePRequest(path=path, dstPath=new_path, options=renaming))


def rename(defaults: Defaults) -> Any:
    """Return the options of Rename."""
    return pb.RenamePOptions(
        persist=defaults.persist_on_rename,
        commonOptions=for_change(defaults),
    )


def get_status(
    defaults: Defaults,
    *,
    load_metadata_type: str | None = None,
    sync_interval_ms: int | None = None,
    for_reading: bool = False,
    update_timestamps: bool = True,
) -> Any:
    """Return the options of GetStatus; `for_reading` is what an open sends."""
    options = pb.GetStatusPOptions(
        loadMetadataType=_load_type(defaults, load_metadata_type),
        commonOptions=common(defaults, sync_interval_ms=sync_interval_ms),
    )
    if for_reading:
        options.accessMode = common_pb2.Bits.READ
        options.updateTimestamps = update_timestamps
    return options


def check_access(defaults: Defaults, bits: int, *, sync_interval_ms: int | None = None) -> Any:
    """Return the options of CheckAccess, for three bits of a mode."""
    return pb.CheckAccessPOptions(
        bits=bits + 1,  # type: ignore[arg-type]  # the wire counts from 1
        commonOptions=common(defaults, sync_interval_ms=sync_interval_ms),
    )


def exists(defaults: Defaults, *, load_metadata_type: str | None = None) -> Any:
    """Return the options of Exists."""
    return pb.ExistsPOptions(loadMetadataType=_load_type(defaults, load_metadata_type), commonOptions=common(defaults))


def list_status(
    defaults: Defaults,
    *,
    recursive: bool = False,
    load_metadata_type: str | None = None,
    load_metadata_only: bool = False,
    exclude_mount_info: bool = False,
    sync_interval_ms: int | None = None,
    with_ids: bool = True,
    with_percentages: bool = False,
    with_locations: bool = False,
    with_left_out: bool = False,
    prefix: str = "",
) -> Any:
    """Return the options of ListStatus."""
    options = pb.ListStatusPOptions(
        loadMetadataType=_load_type(defaults, load_metadata_type),
        loadMetadataOnly=load_metadata_only,
        recursive=recursive,
        commonOptions=common(defaults, sync_interval_ms=sync_interval_ms),
        messageLength=LISTED_AT_ONCE,
        withoutIds=not with_ids or None,
        takesSiblings=not with_ids or None,
        withPercentages=(with_percentages and not with_ids) or None,
        withLocations=with_locations or None,
        withLeftOut=with_left_out or None,
        namePrefix=prefix or None,
    )
    if exclude_mount_info:
        options.excludeMountInfo = True
    return options


def set_attribute(
    defaults: Defaults,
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
    persisted: bool | None = None,
    xattr: Mapping[str, bytes] | None = None,
    if_origin_id: int | None = None,
) -> Any:
    """Return the options of SetAttribute; what is None stays as it is, and so do attributes that `xattr` lacks."""
    options = pb.SetAttributePOptions(
        recursive=recursive,
        ifOriginId=if_origin_id,
        commonOptions=bare_common(defaults, with_id=defaults.with_operation_ids),
    )
    if mode is not None:
        options.mode.CopyFrom(pmode(mode))
        options.sticky = bool(mode & stat.S_ISVTX)
    if owner is not None:
        options.owner = owner
    if group is not None:
        options.group = group
    if pinned is not None:
        options.pinned = pinned
        options.pinnedMedia.extend(pinned_media)
    if xattr:
        options.xattr.update(xattr)
        options.xattrUpdateStrategy = journal_file_pb2.UNION_REPLACE
    if persisted is not None:
        options.persisted = persisted
    if replication_min is not None:
        options.replicationMin = replication_min
    if replication_max is not None:
        options.replicationMax = replication_max
    if ttl_ms is not None:
        options.commonOptions.ttl = ttl_ms
        action = defaults.ttl_action if ttl_action is None else one_of(ttl_action, TTL_ACTIONS, "TTL action")
        options.commonOptions.ttlAction = common_pb2.TtlAction.Value(action)  # type: ignore[assignment]
    return options


def set_ttl(defaults: Defaults, ttl_ms: int, ttl_action: Any) -> Any:
    """Return the options of SetAttribute that change the time to live alone; the action is that of the wire."""
    options = pb.SetAttributePOptions(commonOptions=bare_common(defaults, with_id=defaults.with_operation_ids))
    options.commonOptions.ttl, options.commonOptions.ttlAction = ttl_ms, ttl_action
    return options


def renew_written(defaults: Defaults, file_id: int, *, ttl_ms: int) -> Any:
    """Return the options of SetAttribute that show that a file, written beside another one, is still open.

    ttl_ms  counted from the creation of the file, for masters that do not know `writtenFileId`
    """
    options = set_ttl(defaults, ttl_ms, common_pb2.DELETE)
    options.writtenFileId = file_id
    return options


def free(defaults: Defaults, *, recursive: bool = False, forced: bool = False) -> Any:
    """Return the options of Free."""
    return pb.FreePOptions(recursive=recursive, forced=forced, commonOptions=for_change(defaults))


def mount(
    defaults: Defaults,
    *,
    read_only: bool = False,
    shared: bool = False,
    properties: Mapping[str, str] | None = None,
    remount: bool = False,
) -> Any:
    """Return the options of Mount and UpdateMount."""
    options = pb.MountPOptions(readOnly=read_only, shared=shared, commonOptions=for_change(defaults))
    if properties:
        options.properties.update(properties)
    if remount:
        options.remount = True
    return options


def schedule_persistence(defaults: Defaults, *, wait_ms: int | None = None) -> Any:
    """Return the options of ScheduleAsyncPersistence; without a wait the master persists as soon as it can."""
    options = pb.ScheduleAsyncPersistencePOptions(commonOptions=for_change(defaults))
    if wait_ms is not None:
        options.persistenceWaitTime = wait_ms
    return options


def _or(value: int | None, default: int) -> int:
    return default if value is None else value


def _load_type(defaults: Defaults, word: str | None) -> Any:
    chosen = defaults.load_metadata_type if word is None else one_of(word, LOAD_TYPES, "Metadata load type")
    return pb.LoadMetadataPType.Value(chosen)
