"""A page of a directory in the order of a bucket's keys, with only what such a listing shows."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from pyalluxio.client import options
from pyalluxio.errors import Unimplemented
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.gen import key_listing_pb2

if TYPE_CHECKING:
    from pyalluxio.client.context import Context


class Entry(NamedTuple):
    """A complete file, or a directory: its position ends with a slash, and its length is its number of children."""

    position: str
    file_id: int
    length: int
    modified_ms: int
    owner: str
    attribute: bytes


class Page(NamedTuple):
    """More may follow after the position `next`, even if there are no entries; it is None at the end."""

    entries: list[Entry]
    next: str | None


async def page(
    context: Context, path: str, *, prefix: str, after: str, count: int, recursive: bool, attributes: tuple[str, str]
) -> Page:
    """Return up to `count` entries below a directory.

    prefix      of the names in that directory
    after       a position: a path below it
    attributes  the extended attribute to return for files, and the one for directories

    Raises:  NotFound.  Unimplemented: the leader is an official master, or an older one.
    """
    keys = key_listing_pb2.Wanted(
        prefix=prefix, after=after, count=count, fileAttribute=attributes[0], directoryAttribute=attributes[1]
    )
    listing = options.list_status(context.defaults_at(path), recursive=recursive)
    wanted = pb.ListStatusPartialPOptions(options=listing, batchSize=0, keys=keys)
    return await context.lookups.list_keys(path, wanted)


def page_in(reply: pb.ListStatusPartialPResponse) -> Page:
    """Return the page in the leader's reply."""
    if not reply.HasField("keys"):
        raise Unimplemented("The leading master cannot list keys: upgrade the masters to this version of pyalluxio.")
    found = reply.keys
    columns = found.positions, found.ids, found.lengths, found.modifiedMs, found.owners, found.attributes
    entries = list(map(Entry._make, zip(*(column[:] for column in columns), strict=True)))
    return Page(entries, found.next if found.HasField("next") else None)
