"""Decides at which path CreateFile puts a file, and whether it creates the file or only reserves it.

A commit costs more than all other steps of a small file. So if the writer can start over, CreateFile only checks the
request and reserves an id in the leader's memory. The file is then created by a commit that it needs anyway:

    a cached file               by CompleteFile; see `create_whole_file`
    one that is written through by the worker's BEGIN, which journals the publication

The inode of the latter must exist before its object does. It keeps the object from being loaded as another program's,
without its attributes, if a process dies before the file is complete.

A writer only says what it knows and what it can do. The master may always create the file at once, and its reply shows
what it has done. So clients and masters of all versions work together.
"""

from __future__ import annotations

from msgspec import Struct

from pyalluxio.master.ops import create_file, create_path, create_small_file, pin_quotas
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.create_file import CreateFileRequest
from pyalluxio.master.state import features
from pyalluxio.master.state.inode_tree import lookup


class Writer(Struct, frozen=True):
    """What a client says about itself in CreateFile. Official clients say nothing.

    length_bytes            it will write exactly so many bytes; 0 if it does not know
    links_blocks            it links blocks of other files, and needs the ids of all blocks at once
    can_start_over          it writes the file again if a reservation is lost
    awaits_publication      it does so for a file that is written through, too
    replaces_when_complete  it renames its file over an existing one, which stays until then
    is_hidden               it renames its file also if the path is free
    if_file_id              it replaces only this file
    """

    length_bytes: int = 0
    links_blocks: bool = False
    can_start_over: bool = False
    awaits_publication: bool = False
    replaces_when_complete: bool = False
    is_hidden: bool = False
    if_file_id: int | None = None


# A writer that says nothing gets an empty file at its path, so its calls need no look at the state.
PLAIN_WRITER = Writer()


def supports_conditions(context: ReadContext) -> bool:
    """Return whether `if_file_id` counts.

    While an official master may become the leader, this one ignores the condition, as that one does. The client then
    gets the same refusal from both.
    """
    return features.is_on(context.tx, features.Feature.EXTENSIONS)


def choose(
    context: ReadContext, request: CreateFileRequest, writer: Writer, number: int, *, may_reserve: bool
) -> tuple[bool, CreateFileRequest]:
    """Return whether the file is only reserved, and the request for the path that it gets.

    number       determines a temporary name; see `create_file.beside`
    may_reserve  the leader has room for another reservation

    Raises:      like `create_file.beside`.
    """
    if writer.length_bytes > 0 and context.pins.is_on and not context.is_done(request.operation_id):
        found = create_path.check(context, request)
        pin_quotas.check_new_file(context, found, request.replication_min, writer.length_bytes)
    gets_blocks = create_small_file.gets_blocks(context, request, writer.length_bytes, all_blocks=writer.links_blocks)
    is_reserved = gets_blocks and may_reserve and _can_wait(context, request, writer)
    if writer.is_hidden or (request.overwrite and (writer.replaces_when_complete or is_reserved)):
        request = create_file.beside(context, request, number, is_hidden=writer.is_hidden, if_file_id=writer.if_file_id)
    return is_reserved, request


def _can_wait(context: ReadContext, request: CreateFileRequest, writer: Writer) -> bool:
    """Return whether a file's first journal entry can wait.

    Repeated calls must be recognized for that, and its directory must exist: creating that later could undo a delete.
    A file that is written through needs its directory in the storage, too, and a session that cleans up after it.
    """
    is_through = request.write_type.is_through
    if is_through:
        is_repeatable = writer.awaits_publication and request.session is not None and not writer.links_blocks
    else:
        is_repeatable = writer.can_start_over or (writer.is_hidden and writer.links_blocks)
    if not (is_repeatable and context.settings.retry_cache_enabled) or context.is_done(request.operation_id):
        return False
    found = lookup(context.tx, request.path)
    return len(found.missing) <= 1 and not (is_through and create_path.parent_steps(context, found, request))
