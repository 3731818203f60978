"""A page of a directory in the order of a bucket's keys, with only what such a listing shows."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pyalluxio.client import options
from pyalluxio.client.key_page import Page
from pyalluxio.wire.gen import file_system_master_pb2 as pb
from pyalluxio.wire.gen import key_listing_pb2

if TYPE_CHECKING:
    from pyalluxio.client.context import Context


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
