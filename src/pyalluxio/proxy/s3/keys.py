"""One page of a bucket's keys and common prefixes, gathered from the pages of the leader."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple

from pyalluxio.client import key_listing
from pyalluxio.client.key_page import Entry
from pyalluxio.errors import InvalidPath, NotFound
from pyalluxio.proxy.s3 import attributes
from pyalluxio.proxy.s3.attributes import ETAG
from pyalluxio.proxy.s3.names import Address
from pyalluxio.proxy.s3.request import Request, is_object
from pyalluxio.ufs.key_order import LAST
from pyalluxio.wire.key_folders import FOLDER, IMPLIED

# With another delimiter than the slash, most of a page may fall into one common prefix.
ROLLED_UP_COUNT = 100


class Query(NamedTuple):
    """The keys that begin with `prefix` and follow `after`."""

    prefix: str = ""
    delimiter: str = ""
    after: str = ""
    count_max: int = 1000


@dataclass(slots=True)
class Found:
    """Collects a page; pure. The `position` of an entry is relative to `folder`, and `last` is a key or prefix."""

    query: Query
    folder: str
    objects: list[Entry] = field(default_factory=list)
    prefixes: list[str] = field(default_factory=list)
    last: str = ""
    is_truncated: bool = False

    @property
    def count(self) -> int:
        return len(self.objects) + len(self.prefixes)

    def add(self, entry: Entry) -> None:
        """Take the next entry, unless it is not shown or the page is full."""
        prefix, delimiter, after, count_max = self.query
        key = self.folder + entry.position
        if key.endswith("/") and not self._shows(entry):
            return
        end = key.find(delimiter, len(prefix)) if delimiter else -1
        if end >= 0:
            key = key[: end + len(delimiter)]
        if key <= after or key == self.last:
            return
        if len(self.objects) + len(self.prefixes) >= count_max:
            self.is_truncated = True
        elif end >= 0:
            self.prefixes.append(key)
            self.last = key
        else:
            self.objects.append(entry)
            self.last = key

    def _shows(self, directory: Entry) -> bool:
        if self.query.delimiter == "/" and directory.position:
            return bool(directory.length) or directory.attribute != IMPLIED
        return attributes.is_object(directory.attribute, directory.length)

    def skipping(self, position: str) -> str:
        """Return where to continue after a position: behind its common prefix, if that is dealt with."""
        prefix, delimiter, after, _ = self.query
        key = self.folder + position
        end = key.find(delimiter, len(prefix)) if delimiter not in ("", "/") else -1
        common = key[: end + len(delimiter)]
        if end < 0 or (common != self.last and common > after):
            return position
        return max(position, common[len(self.folder) :] + LAST)


async def find(request: Request, query: Query) -> Found:
    """Return a page of the request's bucket. Raises Refusal: there is no such bucket."""
    folder = query.prefix[: query.prefix.rfind("/") + 1]
    found = Found(query, folder)
    address = Address(request.address.bucket, folder)
    path = address.path if folder else address.bucket_path
    is_behind = query.after > folder and not query.after.startswith(folder)
    if path is None or is_behind or not query.count_max or not _is_text(query.prefix + query.after):
        await (request.bucket() if folder else request.listable_bucket())
        return found
    try:
        await _gather(request, path, found)
    except (NotFound, InvalidPath):
        await request.bucket()
    return found


async def _gather(request: Request, path: str, found: Found) -> None:
    query, folder = found.query, found.folder
    position = found.skipping(query.after[len(folder) :]) if query.after.startswith(folder) else ""
    wants_folder = bool(folder) and query.prefix == folder and query.after < folder
    while not found.is_truncated:
        count = query.count_max - found.count + 1
        page = await key_listing.page(
            request.fs.context,
            path,
            prefix=query.prefix[len(folder) :],
            after=position,
            count=count if query.delimiter in ("", "/") else ROLLED_UP_COUNT,
            recursive=query.delimiter != "/",
            attributes=(ETAG, FOLDER),
        )
        if wants_folder:  # now that its children are known
            wants_folder = False
            own = await request.status(path)
            if (
                own is not None
                and own.is_directory
                and is_object(own := own._replace(length=own.length or len(page.entries)))
            ):
                mark = own.xattr.get(FOLDER, b"")
                found.add(Entry("", own.file_id, own.length, own.last_modification_time_ms, own.owner, mark))
        for entry in page.entries:
            found.add(entry)
        if page.next is None:
            return
        position = found.skipping(page.next)


def _is_text(text: str) -> bool:
    try:
        text.encode()
    except UnicodeEncodeError:
        return False
    return True
