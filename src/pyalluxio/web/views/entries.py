"""One file or folder as a row of a table, and its state as marks."""

from __future__ import annotations

from msgspec import Struct

from pyalluxio import path as paths
from pyalluxio.client.file_info import FileInfo
from pyalluxio.journal.entries import LOST, PERSISTED, TO_BE_PERSISTED
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.file_info import cached_bytes
from pyalluxio.master.state.acl import format_mode
from pyalluxio.master.state.inode import Inode
from pyalluxio.web.links import browse_link
from pyalluxio.web.views import words

# Files of a page may have that many blocks together before their share in the cache is left out: each is a look-up.
BLOCKS_COUNTED_MAX = 20_000


class EntryRow(Struct, frozen=True):
    """One row; `link` leads to its page, `cached` is its cached share, `marks` its special states."""

    name: str
    link: str
    is_folder: bool
    size: str
    cached: str
    marks: tuple[str, ...]
    owner: str
    mode: str
    changed: str


class EntryRows:
    """Makes the rows of one page, and limits their cost."""

    def __init__(self, context: ReadContext) -> None:
        self._context = context
        self._blocks_left = BLOCKS_COUNTED_MAX

    def row(self, inode: Inode, path: str, name: str | None = None) -> EntryRow:
        """Return the row of an inode; `name` is the displayed name, its own by default."""
        return EntryRow(
            name=inode.name if name is None else name,
            link=browse_link(path),
            is_folder=inode.is_directory,
            size=_entries(inode) if inode.is_directory else words.size(inode.length_bytes),
            cached=self._cached(inode),
            marks=marks(inode),
            owner=owner_text(self._context, inode),
            mode=mode_text(inode),
            changed=words.time_text(inode.last_modified_ms),
        )

    def _cached(self, inode: Inode) -> str:
        if inode.is_directory or not inode.block_ids:
            return ""
        self._blocks_left -= len(inode.block_ids)
        if self._blocks_left < 0:
            return words.UNKNOWN
        if inode.completed and inode.length_bytes > 0:
            return f"{100 * cached_bytes(self._context, inode, inode.block_ids) // inode.length_bytes} %"
        held = sum(1 for block_id in inode.block_ids if self._context.locations(block_id))
        return f"{100 * held // len(inode.block_ids)} %"


def listed_row(context: ReadContext, status: FileInfo) -> EntryRow:
    """Return the row of an entry that the leader has listed, and that has no inode here."""
    return EntryRow(
        name=status.name,
        link=browse_link(status.path),
        is_folder=status.is_directory,
        size="" if status.is_directory else words.size(status.length),
        cached="" if status.is_directory or not status.length else f"{status.in_alluxio_percentage} %",
        marks=(),
        owner=owner_text(context, status),
        mode=f"{'d' if status.is_directory else '-'}{format_mode(status.mode)}",
        changed=words.time_text(status.last_modification_time_ms),
    )


def _entries(folder: Inode) -> str:
    """Return how many entries a folder has. Until it is listed, its storage may have any number of further ones."""
    count = "1 entry" if folder.child_count == 1 else f"{folder.child_count:,} entries"
    if folder.direct_children_loaded or folder.persistence_state != PERSISTED:
        return count
    return f"at least {count}" if folder.child_count else ""


def owner_text(context: ReadContext, entry: Inode | FileInfo) -> str:
    """Return `owner:group`, as far as they are known. Without permissions, the owner is just any access key."""
    return f"{entry.owner}:{entry.group}".removesuffix(":") if context.settings.permission_enabled else ""


def marks(inode: Inode) -> tuple[str, ...]:
    """Return the special states of a file or folder, the worst first."""
    found = []
    if inode.persistence_state == LOST:
        found.append("lost")
    if not inode.is_directory:
        if not inode.completed:
            found.append("being written")
        elif inode.persistence_state == TO_BE_PERSISTED:
            found.append("to be persisted")
        elif inode.persistence_state not in (PERSISTED, LOST):
            found.append("only in Alluxio")
    if inode.mount_point:
        found.append("mount point")
    if inode.pinned:
        found.append("pinned")
    return tuple(found)


def mode_text(inode: Inode) -> str:
    """Return `drwxr-xr-x`, with a `+` when there are more entries, as `ls` does."""
    is_extended = inode.acl.is_extended or inode.default_acl is not None
    mode = format_mode(inode.mode)
    if inode.is_sticky:
        mode = mode[:-1] + ("t" if inode.mode & 1 else "T")
    return f"{'d' if inode.is_directory else '-'}{mode}{'+' if is_extended else ''}"


def crumbs(path: str) -> tuple[tuple[str, str], ...]:
    """Return ((name, link), …) of the folders that lead to a path, from the root on, without itself."""
    names = paths.components(path)
    return tuple(
        (name, browse_link("/" + "/".join(names[:depth]))) for depth, name in enumerate(["/", *names[:-1]]) if names
    )
