"""DeleteObject and DeleteObjects. A key that does not exist counts as deleted."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from xml.etree.ElementTree import Element

from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.shown_status import shown_file
from pyalluxio.client.write.owned import Outcome
from pyalluxio.errors import (
    AlluxioError,
    FailedPrecondition,
    InvalidPath,
    NotDirectory,
    NotFound,
    OtherVersionKept,
    PermissionDenied,
    Unavailable,
)
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import conditions, documents, etags, folders, hidden_objects
from pyalluxio.proxy.s3.names import Address
from pyalluxio.proxy.s3.request import Request
from pyalluxio.schemes import is_bucket
from pyalluxio.wire.key_folders import FOLDER, IMPLIED, MISSING_KEY_ID, WRITTEN

KEYS_MAX = 1000
AT_ONCE = 50  # they begin together, so that they share their commits and their request to the bucket
_OTHER_CONDITIONS = ("x-amz-if-match-size", "x-amz-if-match-last-modified-time", "Size", "LastModifiedTime")


async def delete(request: Request) -> None:
    """Delete one key."""
    headers = request.exchange.headers
    if any(name in headers for name in _OTHER_CONDITIONS):
        raise _other_condition()
    only_etag = headers.get("if-match")
    if not await _is_deleted_by_worker(request, request.address, only_etag):
        path = await _delete(request, request.address, only_etag, await _status(request, request.address, only_etag))
        if path is None:
            await request.bucket()
        else:
            await folders.prune(request, [path])
    await request.exchange.answer(204)


async def delete_many(request: Request) -> None:
    """Delete the keys of a document, and report on each."""
    document = await request.document("Delete")
    objects = document.findall("Object")
    if not 0 < len(objects) <= KEYS_MAX:
        raise Refusal("MalformedXML", f"The request names {len(objects)} objects; name 1 to {KEYS_MAX}.")
    keys = [key for each in objects for key in documents.texts(each, "Key")]
    await request.bucket()
    is_quiet = (document.findtext("Quiet") or "").strip().lower() == "true"
    deleted: list[str] = []
    reports = [""] * len(keys)

    async def delete_one(number: int, together: asyncio.Barrier) -> None:
        key, wanted = keys[number], objects[number]
        address, only_etag = Address(request.address.bucket, key), wanted.findtext("ETag")
        try:
            try:
                _require_known_options(wanted)
                is_deleted = await _is_deleted_by_worker(request, address, only_etag)
                found = None if is_deleted else await _status(request, address, only_etag)
            finally:
                await together.wait()
            path = None if is_deleted else await _delete(request, address, only_etag, found)
        except (AlluxioError, Refusal) as error:
            refusal = Refusal.of(error)
            reports[number] = documents.group("Error", documents.fields(Key=key, Code=refusal.code, Message=str(error)))
            return
        deleted.extend([] if path is None else [path])
        reports[number] = "" if is_quiet else documents.group("Deleted", documents.fields(Key=key))

    async def delete_together(numbers: list[int]) -> None:
        together = asyncio.Barrier(len(numbers))
        await asyncio.gather(*(delete_one(number, together) for number in numbers))

    async def work() -> str:
        files = [number for number, key in enumerate(keys) if not key.endswith("/")]
        for first in range(0, len(files), AT_ONCE):
            await delete_together(files[first : first + AT_ONCE])
        # Folders come last, the innermost first: by then they may be empty.
        for number in sorted((n for n, key in enumerate(keys) if key.endswith("/")), key=lambda n: -len(keys[n])):
            await folders.prune(request, [path for path in deleted if path.startswith(_below(request, keys[number]))])
            await delete_together([number])
        await folders.prune(request, deleted)
        return "".join(reports)

    await request.answer_patiently("DeleteResult", work())


def _require_known_options(wanted: Element) -> None:
    if any(wanted.find(name) is not None for name in _OTHER_CONDITIONS):
        raise _other_condition()
    if wanted.findtext("VersionId") not in (None, "", "null"):
        raise Refusal("NoSuchVersion", "Objects have no versions here: leave VersionId out.")


def _below(request: Request, key: str) -> str:
    return f"{request.address.bucket_path}/{key}"


async def _is_deleted_by_worker(request: Request, address: Address, only_etag: str | None) -> bool:
    """Have the worker of its path delete a key, if it owns the object."""
    if address.path is None or address.is_folder or only_etag is not None or not request.settings.deletes_stored:
        return False
    return await request.fs.owned_changes.delete(address.path, is_key=True) is Outcome.DONE


async def _delete(
    request: Request, address: Address, only_etag: str | None, found: FileInfo | None, *, is_repeated: bool = False
) -> str | None:
    """Delete a key with this `_status`; return its path if that is gone now, None if nothing was there to remove."""
    if request.settings.deletes_stored and await _may_be_hidden(request, address, found):
        await hidden_objects.delete(request.fs, address, only_etag)
        return None
    if found is None and address.path and not address.is_folder and request.settings.deletes_stored:
        found = await _delete_missing(request, address.path)
    if found is None or found.is_directory != address.is_folder:
        return None
    if only_etag is not None and not _has_etag(found, only_etag):
        raise conditions.failure(etags.as_named(found, only_etag))
    try:
        await folders.delete_key(request, found)  # a directory with content only loses its marker
        return found.path
    except NotFound:
        return None
    except OtherVersionKept:
        if only_etag is None or is_repeated:
            raise
        return await _delete_again(request, address, only_etag)  # the condition decides about that version
    except FailedPrecondition:
        now = await request.status(found.path)
        if now is not None and now.file_id != found.file_id and now.stable_id == found.stable_id:
            raise Unavailable(f"{found.path} was not deleted, since its id has expired; try again.") from None
        if now is not None and now.file_id != found.file_id and not is_repeated:
            # The new file may be that of an earlier write, whose outcome the leader has only just found out.
            return await _delete_again(request, address, only_etag)
        if now is None or now.file_id != found.file_id:
            return None  # replaced meanwhile: as if this request had come first
        if not now.is_directory:
            raise
    if found.xattr.get(FOLDER) == WRITTEN:
        await request.fs.set_attribute(found.path, xattr={FOLDER: IMPLIED})
        return f"{found.path}/"  # its last key may have been deleted meanwhile
    return None


async def _delete_again(request: Request, address: Address, only_etag: str | None) -> str | None:
    return await _delete(request, address, only_etag, await _status(request, address, only_etag), is_repeated=True)


async def _status(request: Request, address: Address, only_etag: str | None) -> FileInfo | None:
    """Return the version of a key that the caller has seen: the one with its ETag, or the one that was shown."""
    shown = None if address.path is None or address.is_folder else await shown_file(request.fs, address.path)
    if shown is None:
        # An earlier "does not exist" would acknowledge the deletion of a new object, and leave it in the bucket.
        return await request.status(address.path, load_metadata_type="ALWAYS")
    if only_etag is None or _has_etag(shown, only_etag):
        return shown
    with suppress(NotFound, NotDirectory):  # the caller may have a newer ETag from the bucket itself
        return await request.fs.get_status(shown.path, sync_interval_ms=0)
    return None


def _has_etag(found: FileInfo, listed: str) -> bool:
    return conditions.matches(listed, etags.as_named(found, listed))


async def _may_be_hidden(request: Request, address: Address, found: FileInfo | None) -> bool:
    """Return whether the storage may have an object under a key for which the namespace has none."""
    if found is not None:
        return found.is_directory != address.is_folder and is_bucket(found.ufs_path) and not found.is_mount_point
    if not (address.is_odd or await hidden_objects.has_twin(request.fs, address)):
        return False
    await request.bucket()
    return True


async def _delete_missing(request: Request, path: str) -> FileInfo | None:
    """Keep a failed multipart upload from creating a key later. Return its file if it has just done so."""
    try:
        with suppress(NotFound, InvalidPath, PermissionDenied):
            await request.fs.delete(path, unchecked=False, file_id=MISSING_KEY_ID, as_key=True)
    except FailedPrecondition:
        return await request.status(path)
    return None


def _other_condition() -> Refusal:
    return Refusal("NotImplemented", "The only condition for deleting is the ETag. Leave size and time out.")
