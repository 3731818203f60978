"""The `RawKeys` of a bucket."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Mapping
from operator import itemgetter

from msgspec.structs import replace

from pyalluxio.errors import UfsFileDoesNotExist, Unimplemented
from pyalluxio.ufs.attributes import Attributes, as_xattr
from pyalluxio.ufs.interface import Entries, UfsReader, UfsStatus, UfsWriter, UnsortedListing
from pyalluxio.ufs.key_order import LAST, just_before
from pyalluxio.ufs.objects.bucket_listings import BucketListings, OtherOrder
from pyalluxio.ufs.objects.key_tree import directory_status, file_status
from pyalluxio.ufs.objects.objects import Objects, Page, Stored
from pyalluxio.ufs.objects.unusual_keys import is_path
from pyalluxio.ufs.raw_keys import IsWanted, RawKeys


class BucketKeys(RawKeys):
    """The keys that begin with `top`, which is empty or ends with a slash.

    is_sorted  the service seems to list in the order of keys, from any key on
    """

    def __init__(self, objects: Objects, listings: BucketListings, top: str, *, is_sorted: bool) -> None:
        self.has_twins = not objects.walks_folders
        self._objects = objects
        self._listings = listings
        self._top = top
        self.is_sorted = is_sorted

    async def page(
        self, prefix: str, after: str, is_wanted: IsWanted, *, delimited: bool
    ) -> tuple[Entries, str | None]:
        if self.is_sorted:
            try:
                if delimited or await self._listings.may_omit_delimiter():
                    return await self._sorted_page(prefix, after, is_wanted, delimited)
                return await super().page(prefix, after, is_wanted, delimited=delimited)
            except (OtherOrder, UnsortedListing) as reason:
                self._listings.distrust(reason)
                self.is_sorted = False
        return await super().page(prefix, after, is_wanted, delimited=delimited)

    async def _sorted_page(
        self, prefix: str, after: str, is_wanted: IsWanted, delimited: bool
    ) -> tuple[Entries, str | None]:
        folder = prefix[: prefix.rfind("/") + 1]
        after = max(after, just_before(prefix)) if prefix != folder else after
        if after > folder and not after.startswith(folder):
            return [], None
        start = after[len(folder) :] if after.startswith(folder) else ""
        async for page in self._listings.in_order(self._top + folder, start, delimited=delimited):
            if entries := sorted((entry for entry in await self._entries(page) if entry[0] > after), key=itemgetter(0)):
                last = entries[-1][0]
                wanted = [(key, status) for key, status in entries if key.startswith(prefix) and is_wanted(key, status)]
                return wanted, None if page.is_last or last > prefix + LAST else last
        return [], None

    async def _children(self, folder: str, after: str) -> AsyncGenerator[Entries, None]:
        if self.is_sorted:
            name = after[len(folder) :].partition("/")[0] if after.startswith(folder) else ""
            pages = self._listings.in_order(self._top + folder, just_before(name.removesuffix(LAST)), delimited=True)
        else:
            pages = self._objects.pages(self._top + folder, delimited=True)
        async for page in pages:
            yield [
                (key, status) for key, status in await self._entries(page) if key != folder or not status.is_directory
            ]

    async def _entries(self, page: Page) -> Entries:
        permissions, start = await self._objects.permissions(), len(self._top)
        files = [(found.key[start:], file_status(found, permissions)) for found in page.objects]
        return files + [(common[start:], directory_status("", permissions)) for common in page.prefixes]

    def _whole(self, key: str) -> str:
        """Return the key in the bucket. Raises Unimplemented: the service's library cannot transfer its bytes."""
        if self._objects.type_name != "s3" and not is_path(self._top + key):
            raise Unimplemented(
                f"The key {key!r} cannot be used in this {self._objects.type_name} storage, since a name in it is "
                'empty, "." or "..", or has a control character. Use the bucket directly.'
            )
        return self._top + key

    async def describe(self, key: str, *, with_tags: bool = False) -> UfsStatus | None:
        if (
            self._objects.type_name != "s3"
            and not is_path(self._top + key)
            and await self._objects.head(self._top + key) is None
        ):
            return None
        if (described := await self._objects.describe(self._whole(key), with_tags=with_tags)) is None:
            return None
        found, attributes = described
        return replace(file_status(found, await self._objects.permissions()), xattr=as_xattr(attributes))

    async def open_reader(self, key: str, offset: int, length: int) -> UfsReader:
        whole_key = self._whole(key)
        if offset:
            reader = await self._objects.open_reader(whole_key, offset, length)
        else:
            reader = await self._objects.open_checked(whole_key, length)
        if reader is None:
            raise UfsFileDoesNotExist(f"The bucket has no object {whole_key!r}.")
        return reader

    def require_changeable(self, key: str) -> None:
        self._whole(key)

    async def create(self, key: str, length_bytes: int | None, attributes: Attributes) -> UfsWriter:
        return await self._objects.create(self._whole(key), length_bytes, attributes)

    async def delete(self, key: str, version: UfsStatus) -> bool:
        known = Stored(self._whole(key), version.length_bytes, None, version.content_hash)
        return not await self._objects.delete_unchanged([known])

    async def set_tags(self, key: str, tags: Mapping[str, str]) -> None:
        await self._objects.set_tags(self._whole(key), tags)
