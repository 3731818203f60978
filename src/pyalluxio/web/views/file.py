"""A file of the namespace: its state, the location of its blocks, and its permissions."""

from __future__ import annotations

from msgspec import Struct

from pyalluxio.journal.entries import LOST, PERSISTED, TO_BE_PERSISTED, TtlAction
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.file_info import BlockStatus, block_statuses, cached_bytes
from pyalluxio.master.state import intents
from pyalluxio.master.state.acl import Acl, format_bits
from pyalluxio.master.state.inode import Inode
from pyalluxio.passwords import without_passwords
from pyalluxio.web.links import browse_link
from pyalluxio.web.views import words
from pyalluxio.web.views.entries import crumbs, mode_text, owner_text
from pyalluxio.web.views.slices import Slice, part

# Looking where a block is costs a microsecond or two; a file may have 200,000.
BLOCKS_EXAMINED_MAX = 20_000
VALUE_CHARACTERS_MAX = 200
XATTRS_MAX = 50


class Copy(Struct, frozen=True):
    """The location of a block. `page` is the address of the worker's pages."""

    worker: str
    page: str
    tier: str


class BlockRow(Struct, frozen=True):
    number: str
    block_id: str
    size: str
    copies: tuple[Copy, ...]


class FileView(Struct, frozen=True):
    """The content of the page of a file.

    state     a mark beside the title, `sentence` says what it means
    problem   what to do about it, "" if there is no problem
    facts     ((name, value), …)
    readable  whether a visitor may read the bytes
    xattrs    None if only readers may see them
    """

    path: str
    crumbs: tuple[tuple[str, str], ...]
    state: str
    sentence: str
    problem: str
    facts: tuple[tuple[str, str], ...]
    acl: tuple[str, ...]
    xattrs: tuple[tuple[str, str], ...] | None
    blocks: Slice[BlockRow]
    readable: bool
    pinned: bool


def file(context: ReadContext, path: str, inode: Inode, *, readable: bool, page: int = 1) -> FileView:
    """Return the page of a file with one part of its blocks."""
    ufs_path, _ = context.mounts.resolve(path)
    blocks = part(range(len(inode.block_ids)), page, path=path)
    examined = inode.block_ids[:BLOCKS_EXAMINED_MAX]
    held = sum(1 for block_id in examined if context.locations(block_id))
    state, sentence, problem = _standing(inode, len(examined) - held)
    return FileView(
        path=path,
        crumbs=crumbs(path),
        state=state,
        sentence=sentence,
        problem=problem,
        facts=_facts(context, inode, held, len(examined), ufs_path),
        acl=acl_lines(inode.acl),
        xattrs=_xattrs(inode) if readable else None,
        blocks=_blocks(context, inode, blocks, ufs_path),
        readable=readable and inode.completed,
        pinned=inode.pinned,
    )


def _standing(inode: Inode, without_copy: int) -> tuple[str, str, str]:
    """Return the mark, what it means, and what to do."""
    if inode.persistence_state == LOST:
        return (
            "lost",
            "Its blocks were lost from the cache before it was written to the under storage.",
            "If a worker that had them is only stopped, restart it to restore its blocks. Otherwise the file has to "
            "be written again.",
        )
    if not inode.completed:
        return "being written", "Its writer has not closed it yet.", ""
    if inode.persistence_state == PERSISTED:
        return "persisted", "It is in the under storage; workers cache what is read.", ""
    problem = ""
    if without_copy:
        problem = (
            f"{without_copy:,} of its blocks {'is' if without_copy == 1 else 'are'} only on lost workers. Start the "
            "worker that had them; the page of workers shows which are lost."
        )
    if inode.persistence_state == TO_BE_PERSISTED:
        return "to be persisted", "It is being written to the under storage; until then only workers have it.", problem
    return (
        "only in Alluxio",
        "Only workers have it, as its writer chose. `alluxio fs persist` writes it to the under storage.",
        problem,
    )


def _facts(context: ReadContext, inode: Inode, held: int, examined: int, ufs_path: str) -> tuple[tuple[str, str], ...]:
    size = words.size(inode.length_bytes) if inode.completed else words.UNKNOWN
    facts = [("Size", f"{size} ({inode.length_bytes:,} B)" if inode.length_bytes >= 1024 else size)]
    if examined:
        others = [block_id for block_id in inode.block_ids[:examined] if not context.locations(block_id)]
        in_part = cached_bytes(context, inode, others)
        pages = f", and {words.size(in_part)} of the others" if in_part else ""
        facts.append(("In the cache", f"{held:,} of {examined:,} blocks{pages}"))
    if owner := owner_text(context, inode):
        facts.append(("Owner", owner))
    facts += [
        ("Mode", mode_text(inode)),
        ("Written", words.time_text(inode.last_modified_ms)),
        ("Created", words.time_text(inode.creation_time_ms)),
        ("Last read", words.time_text(inode.last_accessed_ms)),
        ("Block size", words.size(inode.block_size_bytes)),
    ]
    if inode.persistence_state == PERSISTED:
        facts.append(("Under storage", without_passwords(ufs_path)))
    if inode.pinned:
        facts.append(("Pinned", ", ".join(inode.medium_types) or "yes"))
    if inode.ttl_ms >= 0:
        what = "freed" if inode.ttl_action is TtlAction.FREE else "deleted"
        facts.append((f"Will be {what}", words.time_text(inode.creation_time_ms + inode.ttl_ms)))
    if inode.replication_min or inode.replication_max >= 0:
        most = "any number" if inode.replication_max < 0 else f"{inode.replication_max:,}"
        facts.append(("Copies wanted", f"{inode.replication_min:,} to {most}"))
    return tuple(facts)


def _blocks(context: ReadContext, inode: Inode, numbers: Slice[int], ufs_path: str) -> Slice[BlockRow]:
    shown = inode.copy()
    shown.block_ids = tuple(inode.block_ids[number] for number in numbers.rows)
    statuses = {block.block_id: block for block in block_statuses(context, shown, ufs_path)}
    return numbers.of(lambda number: _block(number, inode.block_ids[number], statuses.get(inode.block_ids[number])))


def _block(number: int, block_id: int, status: BlockStatus | None) -> BlockRow:
    copies = [] if status is None else [_copy(location) for location in status.locations]
    size = words.UNKNOWN if status is None else words.size(status.length_bytes)
    return BlockRow(f"{number + 1:,}", str(block_id), size, tuple(copies))


def _copy(location: object) -> Copy:
    address, tier = location.address, location.tier_alias  # type: ignore[attr-defined]
    page = f"//{address.host}:{address.webPort}/" if address.webPort else ""
    return Copy(f"{address.host}:{address.rpcPort}", page, tier)


def acl_lines(acl: Acl, prefix: str = "") -> tuple[str, ...]:
    """Return the entries as `getfacl` prints them."""
    entries = [("user::", acl.mode >> 6), *((f"user:{name}:", bits) for name, bits in acl.users)]
    entries += [("group::", acl.mode >> 3), *((f"group:{name}:", bits) for name, bits in acl.groups)]
    if acl.mask is not None:
        entries.append(("mask::", acl.mask))
    entries.append(("other::", acl.mode))
    return tuple(f"{prefix}{who}{format_bits(bits)}" for who, bits in entries)


def _xattrs(inode: Inode) -> tuple[tuple[str, str], ...]:
    known = intents.visible(inode.xattr) or {}
    return tuple((name, value_text(value)) for name, value in sorted(known.items())[:XATTRS_MAX])


def value_text(value: bytes) -> str:
    """Return a value as text if it is some, else in hexadecimal digits; a long one is cut."""
    try:
        text = value.decode()
    except UnicodeDecodeError:
        text = value.hex(" ")
    if not text.isprintable():
        text = value.hex(" ")
    return text if len(text) <= VALUE_CHARACTERS_MAX else text[:VALUE_CHARACTERS_MAX] + "…"


def download_link(path: str) -> str:
    return browse_link(path).replace("/browse?", "/download?", 1)
