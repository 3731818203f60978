"""The interface of a bucket: keys and bytes.

`object_store.py` builds an under storage on it. A key does not begin with a slash; keys that look like paths have no
special meaning here.
"""

from __future__ import annotations

import functools
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Mapping, Sequence

from msgspec import Struct

from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.errors import Unimplemented
from pyalluxio.ufs.attributes import NO_ATTRIBUTES, Attributes
from pyalluxio.ufs.interface import Condition, UfsChecksums, UfsReader, UfsWriter
from pyalluxio.ufs.limits import UNLIMITED, Limiter
from pyalluxio.ufs.objects.passed_parts import PassedParts

DELETES_AT_ONCE = 16
COMPARED_BYTES = 1 << 20


class Stored(Struct, frozen=True, gc=False):
    """The metadata of one object."""

    key: str
    length_bytes: int
    last_modified_ms: int | None = None
    content_hash: str | None = None
    is_hash_opaque: bool = False  # as in `UfsStatus`; set by listings and `Objects.examine`
    # What a copy has to ask for to be stored like this object, such as the storage class; None if that is not known.
    copy_arguments: tuple[tuple[str, str | bool], ...] | None = None
    storage_class: str = ""  # in a listing of S3, unless it is STANDARD
    is_untyped: bool = False  # with `copy_arguments`: it has no content type, other headers or metadata of its own
    google_key: str = ""  # with `copy_arguments`: its KMS key in Google Cloud, which such a copy cannot ask for


class Fetched(Struct, frozen=True):
    """What one request for the start of an object has returned.

    content     None if the object is longer than was asked for
    attributes  None if they were not asked for, and the reply did not have all of them
    start       the first bytes of such a longer object, for `Objects.open_continued`
    checksums   those that the bucket offers, if any; None if the request could not show them
    """

    found: Stored
    content: bytes | None
    attributes: Attributes | None = None
    start: bytes = b""
    checksums: UfsChecksums | None = None


class Page(Struct, frozen=True):
    """A part of a listing: objects, and the common prefixes of others up to and including the next slash."""

    objects: Sequence[Stored]
    prefixes: Sequence[str] = ()
    is_last: bool = False  # False if that is not known


class Permissions(Struct, frozen=True):
    """Owner and mode that all objects of a bucket share, since they have none of their own."""

    owner: str
    group: str
    mode: int


class Objects(ABC):
    """One bucket. Every call may raise the errors of `object_errors.translated`."""

    type_name: str
    lists_any_prefix = False  # also one that does not end with a slash
    walks_folders = False  # its name or a probe has shown that the service lists by walking a tree of folders
    limiter: Limiter = UNLIMITED  # each request waits for it

    async def decides_conditions(self, key: str, length_bytes: int | None) -> bool:
        """As in `Ufs`."""
        return False

    @property
    def address_for_clients(self) -> str:
        """As in `Ufs`."""
        return ""

    @abstractmethod
    def marker(self, directory: str) -> str:
        """Return the key of the empty object that marks a directory; `directory` has no slash at its end."""

    @abstractmethod
    async def head(self, key: str) -> Stored | None:
        """Return an object's metadata, None if there is none."""

    async def examine(self, key: str) -> Stored | None:
        """Return what `head` does, with `is_hash_opaque`; also one request, but it may take more processor time."""
        return await self.head(key)

    async def head_for_copy(self, key: str) -> Stored | None:
        """Return what `head` does, with `copy_arguments`. A copy of it then needs no second lookup."""
        return await self.head(key)

    async def fetch(self, key: str, length_max: int, *, with_attributes: bool) -> Fetched | None:
        """Return what `examine` does, and the content of an object of up to `length_max` bytes, with one request.

        An empty object takes a second request, and may be the marker of a directory.
        """
        raise Unimplemented(f"A storage of the type {self.type_name} does not return a status with the content.")

    async def describe(self, key: str, *, with_tags: bool) -> tuple[Stored, Attributes] | None:
        """Return an object with its attributes, None if there is none; see `Ufs.describe`."""
        return None if (found := await self.head(key)) is None else (found, Attributes())

    async def checksums(self, key: str) -> UfsChecksums | None:
        """See `Ufs.checksums`."""
        return None

    async def set_tags(self, key: str, tags: Mapping[str, str]) -> None:  # noqa: B027 - not every service has them
        """Replace the tags of an object. Raises UfsFileDoesNotExist."""

    async def writes_opaque_hashes(self, sample: str | None) -> bool:
        """Return `is_hash_opaque` of new objects, one of which is `sample`.

        That rarely takes a request. Without a sample, the answer is what is known already.
        """
        return False

    @abstractmethod
    def pages(self, prefix: str, *, delimited: bool = False, page_max: int = 1000) -> AsyncIterator[Page]:
        """Yield every object whose key begins with `prefix`, in the service's order.

        delimited  keys with a slash after the prefix are not listed, only their common prefixes up to that slash
        page_max   objects in a page; the next one is requested only after the last one is used
        """

    def in_order(self, prefix: str, *, delimited: bool = False, after: str = "") -> AsyncIterator[Page] | None:
        """Return the pages of a listing from behind the key `after`; None if this service does not sort its keys.

        A page is requested only after the last one is used. With `delimited` the prefix of `after` itself may come
        again.
        """
        return None

    def folder_pages(self, prefix: str, page_max: int) -> AsyncIterator[Page]:
        """Yield the pages of a listing with a delimiter, including the folder's own marker."""
        return self.pages(prefix, delimited=True, page_max=page_max)

    def names_behind(self, prefix: str, after: str) -> AsyncIterator[list[str]]:
        """Yield the keys and common prefixes of each page behind a position; needed unless `promises_key_order`."""
        raise NotImplementedError

    async def promises_key_order(self) -> bool:
        """Return whether `in_order` can be trusted; otherwise `bucket_listings.py` tests it."""
        return True

    @abstractmethod
    async def open_reader(self, key: str, offset: int, length: int | None) -> UfsReader | None:
        """Read an object from `offset`, None if there is none; at most `length` bytes will be read."""

    async def open_checked(self, key: str, length: int) -> UfsReader | None:
        """Like `open_reader` from the start, but ask for the checksum first, and compare a whole object with it."""
        return await self.open_reader(key, 0, length)

    async def open_described(self, key: str, offset: int, length: int) -> tuple[UfsReader | None, Fetched | None]:
        """Return `open_reader`, and that version of the object with its attributes if the reply has all of them."""
        return await self.open_reader(key, offset, length), None

    async def open_continued(self, found: Stored, start: bytes, offset: int, length: int) -> UfsReader | None:
        """Open a range that begins in an object's first bytes, and request only the rest; None if that is gone."""
        return None

    @abstractmethod
    async def put(
        self, key: str, data: bytes, *, condition: Condition | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> str | None:
        """Store an object; return its content hash. Raises ConditionFailed."""

    async def compare(self, key: str, condition: Condition) -> None:
        """Raise ConditionFailed unless a condition holds now."""
        found = await self.head(key)
        condition.check(key, None if found is None else found.content_hash or "")

    async def hash_if_equal(self, key: str, data: bytes) -> str | None:
        """Return the content hash of an object if it has this content. It is read, as a hash may not be an MD5."""
        reader = await self.open_reader(key, 0, None)
        if reader is None:
            return None
        async with reader:
            is_equal = reader.file_bytes == len(data) and await reader.read(len(data)) == data
            return reader.content_hash if is_equal else None

    @abstractmethod
    async def create(
        self, key: str, length_bytes: int | None = None, attributes: Attributes = NO_ATTRIBUTES
    ) -> UfsWriter:
        """Begin an object, which appears when the writer closes. Holds a bounded part of it in memory.

        length_bytes  None: not known yet
        """

    async def create_grown(
        self, key: str, length_bytes: int | None, attributes: Attributes, old_hash: str
    ) -> UfsWriter:
        """Like `create`, with the encryption of the object that it extends, which probably has `old_hash`."""
        writer = await self.create(key, length_bytes, attributes)
        await writer.keep_encryption(old_hash)
        return writer

    async def passed_parts(self) -> PassedParts | None:
        """Return the requests for parts that an S3 client has cut; None if the service would refuse some of them."""
        return None

    async def abort_upload(self, key: str, upload_id: str) -> None:  # noqa: B027 - Azure drops unused blocks itself
        """Drop the parts of an upload; a failure is only logged, since something else failed before."""

    @property
    def encryption_options(self) -> Mapping[str, str]:
        """The `object_options` that the mount gives new objects."""
        return {}

    async def default_encryption(self) -> Mapping[str, str]:
        """Return those that the bucket gives an object without any, as far as it shows them; rarely a request."""
        return {}

    @abstractmethod
    async def copy(self, source: Stored, target: str, *, condition: Condition | None = None) -> str | None:
        """Copy an object with its attributes, replacing one with the target's key.

        Returns the content hash of the copy, None if the reply has none.

        Raises:   ConditionFailed.
        """

    @abstractmethod
    async def delete(self, keys: Sequence[str]) -> None:
        """Delete up to a thousand objects; missing ones are ignored."""

    async def delete_unchanged(self, objects: Sequence[Stored]) -> list[Stored]:
        """Delete up to a thousand objects that are still these versions; return the current versions of the rest.

        Amazon S3, Azure and Google Cloud delete on the condition that an object is the given version. Other services
        may ignore this condition: objects are compared right before they are deleted, and a version that another
        program stores between these two requests is lost. This takes some milliseconds, or up to a second if S3 deletes
        a hundred at once.
        """
        steps = [functools.partial(self._delete_same, found) for found in objects if not is_marker(found)]
        changed = await in_parallel(steps, DELETES_AT_ONCE)
        markers = [found.key for found in objects if is_marker(found)]
        if markers:
            await self.delete(markers)  # after their content, which some services require
        return [found for found in changed if found is not None]

    async def delete_listed(self, objects: Sequence[Stored]) -> list[Stored]:
        """Like `delete_unchanged`, for a page that was just listed: where no condition is sent, nothing is compared."""
        await self.delete([found.key for found in objects])
        return []

    async def _delete_same(self, known: Stored) -> Stored | None:
        """Delete an object if it is the known version, else return the current one."""
        found = await self.head(known.key)
        if found is None:
            return None
        if not is_unchanged(known, found):
            return found
        await self.delete([known.key])
        return None

    async def is_copy(self, source: Stored, target: Stored) -> bool:
        """Return whether `target` has the content of `source`, or is a copy of any of its versions, complete or not.

        Such a target may be replaced by a new copy. Only `has_same_bytes` allows deleting the source.
        """
        return await self.has_same_bytes(source, target)

    async def has_same_bytes(self, source: Stored, target: Stored) -> bool:
        """Return whether two objects have the same content.

        Cost:    reads both up to the first difference: with encryption or parts, equal bytes may have different hashes.
        """
        if source.length_bytes != target.length_bytes:
            return False
        readers = [await self.open_reader(found.key, 0, None) for found in (source, target)]
        try:
            while True:
                pieces = [b"" if reader is None else await reader.read(COMPARED_BYTES) for reader in readers]
                if pieces[0] != pieces[1] or None in readers:
                    return False
                if not pieces[0]:
                    return True
        finally:
            for reader in readers:
                if reader is not None:
                    await reader.close()

    @abstractmethod
    async def permissions(self) -> Permissions:
        """Return the permissions of all objects; only requested once."""

    @abstractmethod
    async def close(self) -> None:
        """Release connections and threads."""


def is_marker(found: Stored) -> bool:
    """Return whether an object only keeps a directory."""
    return found.key.endswith("/") and not found.length_bytes


def is_unchanged(known: Stored, found: Stored) -> bool:
    """Return whether an object is still the version that was known."""
    return (known.length_bytes, known.content_hash) == (found.length_bytes, found.content_hash)
