"""Objects whose keys no path can name: `a//b`, `why?`, or `x/a` beside `x`. They pass to the bucket uncached.

Every operation tries the namespace first. It comes here if the key is odd, or if the namespace shows its twin: a file
above the key, or a folder with its name. `client/hidden_keys.py` has the calls.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from typing import Any, cast

from pyalluxio.client import hidden_keys
from pyalluxio.client.file_info import FileInfo
from pyalluxio.client.file_system import AsyncFileSystem
from pyalluxio.client.hidden_keys import NewObject, Write
from pyalluxio.client.write.file_writer import AsyncFileWriter
from pyalluxio.errors import (
    Aborted,
    AlreadyExists,
    FailedPrecondition,
    NotDirectory,
    NotFound,
    OtherVersionKept,
    StorageRefused,
    Unimplemented,
)
from pyalluxio.proxy.file_content import HiddenObject
from pyalluxio.proxy.refusal import Refusal
from pyalluxio.proxy.s3 import attributes, conditions, etags
from pyalluxio.proxy.s3.names import Address
from pyalluxio.ufs import fingerprint
from pyalluxio.ufs.attributes import tags_of
from pyalluxio.ufs.interface import UfsStatus

ATTEMPTS_MAX = 3


class NotTaken(Exception):
    """The storage cannot have this key, or not beside its twin. Nothing of the body was read."""


async def has_twin(fs: AsyncFileSystem, address: Address) -> bool:
    """Return whether the namespace has a file above a key, or a folder with its name. The storage is not asked."""
    if address.path is None:
        return False
    try:
        found = await fs.get_status(address.path, load_metadata_type="NEVER", sync_interval_ms=-1)
    except (NotFound, NotDirectory) as error:
        return isinstance(error, NotDirectory)
    return found.is_directory != address.is_folder


async def may_be_hidden(fs: AsyncFileSystem, address: Address) -> bool:
    """Return whether an object with content cannot be a file under this key."""
    return address.is_odd or address.is_folder or await has_twin(fs, address)


async def find(fs: AsyncFileSystem, address: Address, **options: bool) -> HiddenObject | None:
    """Return the object that the storage has under a key; `options` are those of `hidden_keys.describe`."""
    try:
        found = await hidden_keys.describe(fs.context, address.text, **options)
    except Unimplemented:
        if address.path is None:
            raise
        return None  # the masters are those of release 0.6, and the twin is all that they know
    if found.isBarePrefix:
        raise Refusal("NoSuchKey", f'There is no key "{address.key}", only keys that begin with it.')
    if not found.HasField("length"):
        return None
    version = UfsStatus("", False, found.length, content_hash=found.contentHash)
    status = HiddenObject(
        *(0, address.key, address.text, False, found.length, 0, found.owner, ""),
        last_modification_time_ms=found.modifiedMs,
        ufs_fingerprint=fingerprint.text_of("s3", version),
        xattr=dict(found.xattr),
    )
    status.content_hash = found.contentHash
    return status


async def is_taken(fs: AsyncFileSystem, address: Address, xattr: Mapping[str, bytes]) -> bool:
    """Return whether an object can be written under a hidden key. Raises PermissionDenied."""
    try:
        await hidden_keys.admit(fs.context, address.text, xattr)
    except StorageRefused:
        raise
    except (FailedPrecondition, Unimplemented):
        return False
    return True


async def write(
    fs: AsyncFileSystem,
    address: Address,
    headers: Mapping[str, str],
    new: NewObject,
    fill: Callable[[AsyncFileWriter], Awaitable[None]],
) -> str:
    """Store an object under the conditions in a request's headers, and return its ETag. Raises NotTaken; Refusal."""
    only_new, if_match = conditions.of_write(headers)
    was_filled = False

    async def send(write_piece: Write) -> None:
        nonlocal was_filled
        was_filled = True
        await fill(cast(AsyncFileWriter, _Passing(write_piece)))

    try:
        if if_match is not None:
            if (old := await find(fs, address, for_change=True)) is None:
                raise Refusal("NoSuchKey", f'There is no object "{address.key}" that If-Match could name.')
            new = new._replace(replaced_hash=_matching(old, if_match))
        return await hidden_keys.write(fs.context, address.text, new._replace(only_new=only_new), send)
    except AlreadyExists as error:
        raise Refusal("PreconditionFailed", f"A condition of the request is not met: {error}") from None
    except (FailedPrecondition, Unimplemented) as error:
        if was_filled or isinstance(error, StorageRefused):
            raise
        raise NotTaken(str(error)) from None


class _Passing:
    """What the content of an object needs of a file's writer."""

    def __init__(self, write_piece: Write) -> None:
        self.write = write_piece

    async def credit(self, length_bytes: int, md5: str, sha256: str) -> int:
        """Allow the whole body at once."""
        return 0

    def set_xattr(self, xattr: Mapping[str, Any]) -> None:
        """Do nothing: the object has got its attributes with its ticket, and the bucket chooses its ETag."""


async def delete(fs: AsyncFileSystem, address: Address, only_etag: str | None) -> None:
    """Delete an object, if there is one. Raises Refusal: it has another ETag."""
    for attempts_left in reversed(range(ATTEMPTS_MAX)):
        if (found := await find(fs, address, for_change=True)) is None:
            return
        try:
            await hidden_keys.delete(fs.context, address.text, _matching(found, only_etag or "*"))
            return
        except Aborted:  # it was replaced between these two calls
            if not attempts_left:
                raise
        except OtherVersionKept:  # a caller that names an ETag has seen that version
            if only_etag is None or not attempts_left:
                raise


async def set_tags(fs: AsyncFileSystem, found: FileInfo, xattr: Mapping[str, bytes]) -> None:
    """Give an object the tags in some extended attributes."""
    await hidden_keys.set_tags(fs.context, found.path, tags_of(xattr))


def _matching(found: HiddenObject, if_match: str) -> str:
    """Return the content hash of an object if it has one of some ETags. Raises Refusal."""
    if not conditions.matches(if_match, etags.as_named(found, if_match)):
        raise conditions.failure(attributes.etag_of(found))
    return found.content_hash
