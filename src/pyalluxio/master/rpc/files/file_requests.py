"""Converts requests of the file-system service for operations: exactly the fields of the message, without defaults."""

from __future__ import annotations

from functools import cache
from typing import Any

from pyalluxio import path as paths
from pyalluxio.errors import InvalidArgument
from pyalluxio.ids import file_id_of_block
from pyalluxio.journal.entries import TtlAction
from pyalluxio.master.namespace.sync.ufs_sync import Wanted
from pyalluxio.master.ops import create_path, intents, limits
from pyalluxio.master.ops.complete_file import CompleteFileRequest
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.create_directory import CreateDirectoryRequest
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.ops.create_path import CreateRequest, XAttrPropagation
from pyalluxio.master.ops.create_protocol import Writer
from pyalluxio.master.ops.delete import DeleteRequest
from pyalluxio.master.ops.list_status import ListRequest, PartialListRequest
from pyalluxio.master.ops.live_writers import Session
from pyalluxio.master.ops.rename import RenameRequest
from pyalluxio.master.ops.write_type import WriteType
from pyalluxio.master.rpc.files.file_messages import mode_of, operation_id_of
from pyalluxio.master.state.inode import NO_TTL
from pyalluxio.master.state.sessions import number_of
from pyalluxio.wire.fields import dict_of
from pyalluxio.wire.gen.file_system_master_pb2 import CreateFilePOptions
from pyalluxio.wire.sessions import NAME_LENGTH_MAX

# A call of an enum runs two Python functions, and most requests have several.
_write_type, _ttl_action, _propagation = cache(WriteType), cache(TtlAction), cache(XAttrPropagation)


def metadata_wanted(common: Any, *, is_read: bool = False) -> Wanted:
    """Return how a call uses the under storage, from its common options.

    Only a read gives its TTL to what it loads. That of a change is meant for its own path, not for the folders above.
    Without a TTL, loaded paths never expire, and a TTL that is set later only frees them, as in 2.9.6.
    """
    return Wanted(
        common.syncIntervalMs if common.HasField("syncIntervalMs") else None,
        common.ttl if is_read and common.HasField("ttl") else NO_TTL,
        _ttl_action(common.ttlAction) if common.HasField("ttlAction") else TtlAction.FREE,
        is_read=is_read,
    )


def xattr_of(options: Any) -> dict[str, bytes]:
    """Return the extended attributes in a request's options.

    Raises:   InvalidArgument: they are too large, or a name is reserved or not UTF-8.
    """
    xattr: dict[str, bytes] = dict_of(options.xattr)
    if xattr:
        limits.check("The extended attributes", limits.size_of(xattr))
        for name in xattr:
            limits.check_text("The name of an extended attribute", name)
        intents.check_names(xattr)
    return xattr


def _unmasked_mode(options: Any, full_mode: int, *, is_secure: bool) -> int | None:
    """Return the mode of a new path before the umask. Outside secure mode a client's own umask stays, as in 2.9."""
    if options.HasField("unmaskedMode"):
        return mode_of(options.unmaskedMode)
    return full_mode if options.hasDefaultMode and is_secure else None


def limit_mode(context: ReadContext, request: CreateRequest, options: Any) -> None:
    """Apply the caller's umask and the mode of its source to a creation; official clients send neither."""
    source_mode = options.sourceMode if options.HasField("sourceMode") else 0o777
    create_path.limit_mode(context, request, options.umask, source_mode, is_chosen=not options.hasDefaultMode)


def create_file_request(message: Any, *, is_secure: bool = False) -> CreateFileRequest:
    options = message.options
    common = options.commonOptions
    path, replaces = paths.parse(message.path), options.overwrite or options.HasField("ifFileId")
    return CreateFileRequest(
        path=path,
        recursive=options.recursive,
        mode=mode_of(options.mode),
        write_type=_write_type(options.writeType),
        ttl_ms=common.ttl,
        ttl_action=_ttl_action(common.ttlAction),
        xattr=xattr_of(options),
        xattr_propagation=_propagation(options.xattrPropStrat),
        checks_s3_bucket=options.checkS3BucketPath,
        operation_id=operation_id_of(common),
        block_size_bytes=options.blockSizeBytes,
        replication_durable=options.replicationDurable,
        replication_min=options.replicationMin,
        replication_max=options.replicationMax,
        overwrite=options.overwrite,
        unmasked_mode=_unmasked_mode(options, 0o666, is_secure=is_secure),
        permissions_of=path if replaces and options.hasDefaultMode else "",
    )


def session_of(message: Any, user: str) -> Session:
    """Return the session of a call. The same id from another user is another session."""
    limits.check_text("The name of a client", message.client)
    return Session(number_of(user, message.id), str(user), message.client[:NAME_LENGTH_MAX], message.epoch)


def writer_of(options: CreateFilePOptions, if_file_id: int | None) -> Writer:
    """Return what the options of CreateFile say about the client; `if_file_id` is its condition, if that counts."""
    return Writer(
        length_bytes=options.lengthBytes,
        links_blocks=options.withAllBlocks,
        can_start_over=options.mayBeDeferred,
        awaits_publication=options.mayAwaitPublication,
        replaces_when_complete=options.replaceWhenComplete,
        is_hidden=options.hiddenUntilComplete,
        if_file_id=if_file_id,
    )


def create_directory_request(message: Any, *, is_secure: bool = False) -> CreateDirectoryRequest:
    options = message.options
    common = options.commonOptions
    return CreateDirectoryRequest(
        path=paths.parse(message.path),
        recursive=options.recursive,
        mode=mode_of(options.mode),
        write_type=_write_type(options.writeType),
        ttl_ms=common.ttl,
        ttl_action=_ttl_action(common.ttlAction),
        xattr=xattr_of(options),
        xattr_propagation=_propagation(options.xattrPropStrat),
        checks_s3_bucket=options.checkS3BucketPath,
        operation_id=operation_id_of(common),
        allow_exists=options.allowExists,
        unmasked_mode=_unmasked_mode(options, 0o777, is_secure=is_secure),
    )


def complete_file_request(message: Any) -> CompleteFileRequest:
    options = message.options
    limits.check_text("The content hash", options.contentHash)
    wait_ms = None
    if options.HasField("asyncPersistOptions"):
        wait_ms = options.asyncPersistOptions.persistenceWaitTime
    file_id, adds_block = options.fileId if options.HasField("fileId") else None, options.onlyBlockId > 0
    return CompleteFileRequest(
        path=paths.parse(message.path),
        ufs_length=options.ufsLength,
        persistence_wait_ms=wait_ms,
        content_hash=options.contentHash if options.HasField("contentHash") else None,
        operation_id=operation_id_of(options.commonOptions),
        file_id=file_id_of_block(options.onlyBlockId) if adds_block else file_id,
        xattr=xattr_of(options) if options.xattr else None,
        only_block_bytes=options.onlyBlockBytes if adds_block else None,
        mode=mode_of(options.mode) if options.HasField("mode") else None,
    )


def delete_request(message: Any) -> DeleteRequest:
    options = message.options
    return DeleteRequest(
        path=paths.parse(message.path),
        recursive=options.recursive,
        alluxio_only=options.alluxioOnly,
        unchecked=options.unchecked,
        sync_parent_next_time=options.syncParentNextTime if options.HasField("syncParentNextTime") else None,
        delete_mount_point=options.deleteMountPoint,
        operation_id=operation_id_of(options.commonOptions),
        unfinished_id=options.unfinishedFileId if options.HasField("unfinishedFileId") else None,
        file_id=options.fileId if options.HasField("fileId") else None,
        is_key=options.isKey and not options.alluxioOnly,
    )


def rename_request(message: Any) -> RenameRequest:
    options = message.options
    common = options.commonOptions
    if options.replaceFile or options.completeFile:
        return RenameRequest(
            path=paths.parse(message.path),
            new_path=paths.parse(message.dstPath),
            operation_id=operation_id_of(common),
            replaces_file=not options.completeFile,
            completes_file=options.completeFile,
            if_file_id=options.ifFileId if options.HasField("ifFileId") else None,
            ttl_ms=common.ttl,
            ttl_action=_ttl_action(common.ttlAction),
        )
    return RenameRequest(
        path=paths.parse(message.path),
        new_path=paths.parse(message.dstPath),
        persist=options.persist,
        s3_overwrite=options.s3SyntaxOptions.overwrite,
        s3_multipart_upload=options.s3SyntaxOptions.isMultipartUpload,
        operation_id=operation_id_of(common),
    )


def list_request(message: Any) -> ListRequest:
    options = message.options
    if "/" in options.namePrefix or max(len(options.namePrefix), len(options.resumeAfter)) > paths.CHARACTERS_MAX:
        raise InvalidArgument(
            f"A listing needs a prefix without a slash, and a prefix and start of up to {paths.CHARACTERS_MAX} "
            f"characters; it has the prefix {options.namePrefix[:50]!r}."
        )
    return ListRequest(
        paths.parse(message.path),
        options.recursive,
        options.excludeMountInfo,
        not options.withoutIds,
        options.namePrefix,
        options.resumeAfter,
        options.takesSiblings,
    )


def partial_list_request(message: Any) -> PartialListRequest:
    options = message.options
    kind = options.WhichOneof("OffsetType")
    return PartialListRequest(
        path=paths.parse(message.path),
        recursive=options.options.recursive,
        exclude_mount_info=options.options.excludeMountInfo,
        with_ids=not options.options.withoutIds,
        in_runs=options.options.takesSiblings,
        offset_id=options.offsetId if kind == "offsetId" else None,
        start_after=options.startAfter if kind == "startAfter" else None,
        offset_count=options.offsetCount if kind == "offsetCount" else None,
        batch_size=options.batchSize if options.HasField("batchSize") else None,
        prefix=options.prefix,
    )
