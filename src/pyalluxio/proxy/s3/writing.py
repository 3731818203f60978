"""PutObject, and how every object is written. It appears with its whole content and its attributes, or not at all."""

from __future__ import annotations

import hashlib
import logging
from collections.abc import Awaitable, Callable, Mapping
from contextlib import nullcontext, suppress
from functools import partial
from typing import Any

from pyalluxio.client.copy.file_copy import Source
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.hidden_keys import NewObject
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.client.write.new_file import require_options
from pyalluxio.client.write.owned import Outcome
from pyalluxio.client.write.passed_parts import Credit, Write
from pyalluxio.client.write.whole_bytes import require_own
from pyalluxio.client.write.whole_file import write_whole
from pyalluxio.errors import (
    AlluxioError,
    AlreadyExists,
    DirectoryExists,
    FileReplaced,
    InvalidPath,
    NotDirectory,
    NotFound,
    PermissionDenied,
)
from pyalluxio.proxy import checksums
from pyalluxio.proxy.payload import Payload
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import attributes, conditions, etags, folders, hidden_objects
from pyalluxio.proxy.s3.attributes import ETAG
from pyalluxio.proxy.s3.request import Request
from pyalluxio.schemes import is_bucket
from pyalluxio.ufs.attributes import REQUESTED, of_object
from pyalluxio.wire.key_folders import FOLDER, WRITTEN

log = logging.getLogger(__name__)

# Up to this length, the body is received first: then a failed worker or another writer costs the client no request.
HELD_BYTES_MAX = 1 << 20
ATTEMPTS_MAX = 5

Fill = Callable[[AsyncFileWriter], Awaitable[None]]


async def put(request: Request) -> None:
    """Store the body as an object."""
    headers, settings = request.exchange.headers, request.settings
    xattr = attributes.of_request(headers, settings) | attributes.tags_of_request(headers, settings)
    payload = payload_of(request)
    etag = None
    if request.address.is_folder and not payload.length:
        await payload.whole(0)
        await write_marker(request, xattr)
    elif (held := await _held_body(payload)) is not None:
        etag = await write_small(request, held, payload.md5, xattr)
    else:

        async def fill(writer: AsyncFileWriter) -> None:
            await _body_writer(payload, None)(writer.write, writer.credit)
            writer.set_xattr({**attributes.filled(xattr), ETAG: payload.md5.encode()})

        etag = await write_any(request, fill, payload.length, xattr, is_repeatable=False, deferred=False)
    await request.exchange.answer(
        200, headers={"etag": f'"{etag or payload.md5}"', **payload.checksums, **attributes.encryption_headers(xattr)}
    )


async def write_small(request: Request, data: bytes, md5: str, xattr: Mapping[str, bytes]) -> str | None:
    """Have the worker of its path store an object, or else the leader. Return the ETag if the bucket has chosen it."""

    async def fill(writer: AsyncFileWriter) -> None:
        await writer.write(data)
        writer.set_xattr({**attributes.filled(xattr), ETAG: md5.encode()})

    write_with_inode = partial(write_any, request, fill, len(data), xattr, is_repeatable=True, deferred=True)
    address, (only_new, if_match) = request.address, conditions.of_write(request.exchange.headers)
    if address.path is None or address.is_folder or if_match is not None or xattr.get(REQUESTED):
        return await write_with_inode()
    result = await request.fs.owned_changes.write(
        address.path, data, await request.write_type(), may_overwrite=not only_new, xattr=of_object(xattr), is_key=True
    )
    if result.outcome is Outcome.DONE:
        return result.etag
    try:
        return await write_with_inode()
    except Refusal as refusal:
        if result.outcome is Outcome.UNCHANGED or refusal.code != "PreconditionFailed":
            raise
    await require_own(request.fs, address.path, data, result, is_conditional=True)
    return None


def payload_of(request: Request) -> Payload:
    """Return the body of an object or part. Raises Refusal."""
    if not request.exchange.headers.keys() & {"content-length", "transfer-encoding"}:
        raise Refusal("MissingContentLength", "The request has no Content-Length: send 0 for an empty object.")
    return request.payload()


async def body_writer(payload: Payload) -> tuple[Callable[[Write, Credit], Awaitable[None]], bool]:
    """Return the function that writes a body, and whether it may be called again."""
    held = await _held_body(payload)
    return _body_writer(payload, held), held is not None


async def _held_body(payload: Payload) -> bytes | None:
    is_small = payload.length is not None and payload.length <= HELD_BYTES_MAX
    return await payload.whole(HELD_BYTES_MAX) if is_small else None


def _body_writer(payload: Payload, held: bytes | None) -> Callable[[Write, Credit], Awaitable[None]]:
    async def write_body(write: Write, credit: Credit) -> None:
        if held is not None:
            await write(held)
        else:
            async for piece in payload.pieces(credit):
                await write(piece)

    return write_body


async def fill_with(writer: AsyncFileWriter, source: Source, xattr: Mapping[str, bytes]) -> str:
    """Copy a source, give the file these attributes, and return its ETag; without one among them, it is the MD5."""
    md5 = None if xattr.get(ETAG) else hashlib.md5(usedforsecurity=False)
    await source.copy_to(writer.write if md5 is None else checksums.Summing([md5]).beside(writer.write))
    etag = xattr[ETAG].decode() if md5 is None else md5.hexdigest()
    writer.set_xattr({**attributes.filled(xattr), ETAG: etag.encode()})
    return etag


async def _known_mode(request: Request, path: str) -> int | None:
    """Return the mode that a loaded file would have without its ACL; None if there is no such file."""
    with suppress(NotFound, NotDirectory):
        old = await request.fs.get_status(path, load_metadata_type="NEVER")
        return None if old.is_directory else old.masked_mode
    return None


async def write_any(
    request: Request, fill: Fill, length: int | None, xattr: Mapping[str, bytes], *, is_repeatable: bool, **options: Any
) -> str | None:
    """Like `write_object`, also for a key that no path can name. Return the bucket's ETag for such a key."""
    was_filled = False

    async def fill_file(writer: AsyncFileWriter) -> None:
        nonlocal was_filled
        was_filled = True
        await fill(writer)

    try:
        if request.address.is_folder:
            raise Refusal("InvalidArgument", "A key that ends with a slash is a folder here, and has no content.")
        await write_object(request, fill_file, length, xattr, is_repeatable=is_repeatable, **options)
    except (Refusal, InvalidPath) as refusal:
        if (was_filled and not is_repeatable) or not await is_for_hidden_key(request, refusal):
            raise
        async with request.exchange.while_connected():
            return await write_hidden(request, fill, NewObject(of_object(xattr), length), refusal)
    return None


async def is_for_hidden_key(request: Request, refusal: Refusal | AlluxioError) -> bool:
    """Return whether the namespace has refused an object only for its key, which a bucket may take."""
    address, code = request.address, Refusal.of(refusal).code
    if code in ("InvalidArgument", "KeyTooLongError"):
        return address.is_odd or (address.is_folder and address.path is not None)
    if code == "NoSuchKey":  # for If-Match
        return await hidden_objects.has_twin(request.fs, address)
    return code in ("ObjectParentIsFile", "ObjectExistsAsDirectory")


async def write_hidden(request: Request, fill: Fill, new: NewObject, refusal: Exception) -> str:
    """Store an object under a hidden key, and return its ETag. Raises `refusal` if the storage cannot have it."""
    try:
        if await request.write_type() == "MUST_CACHE":
            raise hidden_objects.NotTaken("its write type is MUST_CACHE")
        return await hidden_objects.write(request.fs, request.address, request.exchange.headers, new, fill)
    except hidden_objects.NotTaken as reason:
        log.info("%r cannot be passed on to its storage: %s", request.address.text, reason)
        raise refusal from None


async def write_object(
    request: Request,
    fill: Fill,
    length: int | None,
    xattr: Mapping[str, bytes],
    *,
    is_repeatable: bool,
    outlives_client: bool = False,
    is_used_up: Callable[[], bool] = lambda: False,
    **options: Any,
) -> None:
    """Create the request's object, or replace it by one with the same permissions.

    xattr    those that `fill` sets; a bucket needs them before the first byte
    outlives_client  go on if the client hangs up, since its next attempt will find the work done
    is_used_up       returns whether the bucket has stored the content, and cannot do so again
    options  of `create_file`

    Raises:  Refusal: also if another writer has taken the path meanwhile, and `fill` cannot be repeated.  ClientGone.
    """
    path, (only_new, if_match) = request.address.new_path, conditions.of_write(request.exchange.headers)
    options = {"write_type": await request.write_type(), "hidden": only_new, **options}
    options |= {"overwrite": not only_new, "length_bytes": length, "xattr": of_object(xattr)}
    master, was_filled = request.fs.context.master, False

    async def create() -> AsyncFileWriter:
        if not only_new and if_match is None:
            if master.keeps_permissions:
                writer = await request.fs.create_file(path, **options)
                if master.keeps_permissions:
                    return writer
                await writer.cancel()  # an older master has taken over
            options["default_mode"] = await _known_mode(request, path)
        return await request.fs.create_file(path, **options)

    async def fill_once(writer: AsyncFileWriter) -> None:
        nonlocal was_filled
        was_filled = True
        await fill(writer)

    lifetime = nullcontext() if outlives_client else request.exchange.while_connected()
    async with folders.pruned_after_failure(request, path), lifetime:
        for _ in range(ATTEMPTS_MAX):
            if if_match is not None:
                old = await matching_object(request, if_match)
                options |= {"if_file_id": old.file_id, "default_mode": old.masked_mode}
            try:
                writer = await folders.with_parents(request, path, create)
                await complete_file(request.fs, writer, fill_once, options, is_repeatable=is_repeatable)
                return
            except PermissionDenied:
                # The refused call may have been the first to load the old file.
                if was_filled or only_new or "mode" in options or (mode := await _known_mode(request, path)) is None:
                    raise
                # In S3 the right to write a folder covers all its keys. With a mode, the file is the caller's own.
                options["mode"] = mode
            except DirectoryExists:
                if not await _removed_empty_folder(request, path):
                    raise _is_folder(request) from None
            except (AlreadyExists, FileReplaced, NotFound) as error:
                if only_new and isinstance(error, AlreadyExists):
                    raise await _exists(request, path) from None
                if is_used_up() and not only_new and if_match is None and await _has_file(request, path):
                    return  # the write took place, and a later one has followed it
                log.info("Another client or a fail-over has interrupted the writing of %s: %s", path, error)
            if was_filled and not is_repeatable:
                break
        if if_match is not None:
            await matching_object(request, if_match)
        with suppress(NotFound, NotDirectory):  # another program may have made a folder in the under storage
            if (await request.fs.get_status(path, sync_interval_ms=0)).is_directory:
                raise _is_folder(request)
        raise Refusal("ServiceUnavailable", f'Another client wrote or deleted "{path}" at the same time: try again.')


async def _has_file(request: Request, path: str) -> bool:
    found = await request.status(path)
    return found is not None and found.is_completed and not found.is_directory


async def complete_file(
    fs: AsyncFileSystem, writer: AsyncFileWriter, fill: Fill, options: Mapping[str, Any], *, is_repeatable: bool
) -> None:
    """Fill and close a file that was created with these options; if possible, again when a worker fails."""

    async def fill_new(new: AsyncFileWriter) -> None:
        if options["length_bytes"] is not None:
            new.expect(options["length_bytes"])
        await fill(new)

    if is_repeatable:
        await write_whole(fs, writer, fill_new, **options)
    else:
        writer.leave_silent_workers()
        async with writer:
            await fill_new(writer)


async def matching_object(request: Request, if_match: str) -> FileInfo:
    """Return the request's object if it has one of these ETags. Raises Refusal.

    The client may have the ETag from the bucket, and of a version that is not known here yet. So only the bucket's word
    refuses a request. A match may be out of date as well, which the bucket finds when it gets the new object.
    """
    address = request.address
    for sync_interval_ms in (None, 0):
        try:
            found = await request.fs.get_status(address.new_path, sync_interval_ms=sync_interval_ms)
        except (NotFound, NotDirectory):
            refusal = _no_object(request)
            continue
        if found.is_directory != address.is_folder:
            refusal = _no_object(request)
        elif not (found.is_directory or found.is_completed):
            refusal = _being_written(address.new_path)
        elif conditions.matches(if_match, etags.as_named(found, if_match)):
            return found
        else:
            refusal = conditions.failure(attributes.etag_of(found))
    raise refusal


def _no_object(request: Request) -> Refusal:
    return Refusal("NoSuchKey", f'There is no object "{request.address.key}" that If-Match could name.')


async def write_marker(request: Request, xattr: Mapping[str, bytes]) -> None:
    """Store an empty object whose key ends with a slash."""

    async def fill(writer: AsyncFileWriter) -> None:
        """Write nothing."""

    try:
        await _write_folder(request, xattr)
    except (Refusal, InvalidPath) as refusal:
        if not await is_for_hidden_key(request, refusal):
            raise
        await write_hidden(request, fill, NewObject(of_object(xattr), 0), refusal)


async def check_options(request: Request, path: str, xattr: Mapping[str, bytes]) -> None:
    """Raise the leader's refusal of the requested options, for a write that does not begin by creating a file."""
    if xattr.get(REQUESTED):
        context = request.fs.context
        await require_options(context, path, xattr, is_leader_able=await context.master.takes_options(path, xattr))


async def _write_folder(request: Request, xattr: Mapping[str, bytes]) -> None:
    """Create the directory of a key that ends with a slash, or make an existing one an object."""
    fs, path = request.fs, request.address.new_path
    only_new, if_match = conditions.of_write(request.exchange.headers)
    if if_match is not None:
        await matching_object(request, if_match)
    await check_options(request, path, xattr)
    xattr = {**xattr, FOLDER: WRITTEN}
    write_type = await request.write_type()

    async def create() -> None:
        try:
            await fs.create_directory(path, write_type=write_type, xattr=attributes.filled(xattr))
        except AlreadyExists:
            found = await fs.get_status(path)
            if not found.is_directory:
                raise Refusal("ObjectParentIsFile", f'"{path}" is a file, and cannot be a folder, too.') from None
            if only_new and found.xattr.get(FOLDER) == WRITTEN:
                raise conditions.failure(attributes.ETAG_OF_NOTHING) from None
            # A bucket may only have keys below it, also because another program has deleted the marker.
            if found.xattr.get(FOLDER) != WRITTEN or is_bucket(found.ufs_path):
                await fs.create_directory(
                    path, write_type=write_type, xattr=attributes.filled(xattr), allow_exists=True
                )
            if any(found.xattr.get(name, b"") != value for name, value in xattr.items()):
                await fs.set_attribute(path, xattr=xattr)

    async with folders.pruned_after_failure(request, path):
        await folders.with_parents(request, path, create)


async def _removed_empty_folder(request: Request, path: str) -> bool:
    """Delete a directory that no client can see, left by a failed request; return whether the path is free now."""
    await folders.prune(request, [f"{path}/"])
    return await request.status(path) is None


async def _exists(request: Request, path: str) -> Refusal:
    found = await request.status(path)
    if found is not None and found.is_directory:
        return _is_folder(request)
    if found is not None and found.is_completed:
        return conditions.failure(attributes.etag_of(found))
    return _being_written(path)


def _being_written(path: str) -> Refusal:
    return Refusal(
        "ConditionalRequestConflict", f'Another client is writing "{path}": try again, or delete it if that one died.'
    )


def _is_folder(request: Request) -> Refusal:
    key = request.address.key
    return Refusal(
        "ObjectExistsAsDirectory",
        f'"{key}" cannot be written while there is a folder "{key}/". Here a name is either a file or a folder; choose '
        "another key.",
    )
