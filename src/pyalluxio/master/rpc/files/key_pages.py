"""Answers a ListStatusPartial that asks for keys. The under storage is asked only as far as the page reaches."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import aclosing, suppress
from typing import Any

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import FileDoesNotExist, InvalidArgument, InvalidPath, UfsFileDoesNotExist
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.namespace.calls import empty_prefixes
from pyalluxio.master.namespace.calls.listings import Listing
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.freshness.sync_times import NEVER_S
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, StorageFailed, Wanted
from pyalluxio.master.ops import list_keys, user_metadata
from pyalluxio.master.ops.list_keys import KeyPage, KeysRequest
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import inode_at
from pyalluxio.ufs.attributes import storage_class_of
from pyalluxio.ufs.interface import Ufs, UfsStatus
from pyalluxio.ufs.stored_etag import ETAG
from pyalluxio.wire import key_folders
from pyalluxio.wire.gen import key_listing_pb2


def request_of(path: str, keys: Any, *, recursive: bool) -> KeysRequest:
    """Read the request. Raises InvalidArgument."""
    if keys.count < 1 or "/" in keys.prefix or max(len(keys.prefix), len(keys.after)) > paths.CHARACTERS_MAX:
        raise InvalidArgument(
            f"A listing of keys needs a count of 1 or more, a prefix without a slash, and positions of up to "
            f"{paths.CHARACTERS_MAX} characters; it has the count {keys.count} and the prefix {keys.prefix[:50]!r}."
        )
    return KeysRequest(path, keys.prefix, keys.after, keys.count, recursive)


async def page(
    master: FileSystemMaster, metadata: Metadata, user: str | None, request: KeysRequest, wanted: Wanted
) -> KeyPage:
    """Return a page, which ends where the storage's page does.

    Raises:  like `list_keys.page`.  StorageFailed: this part was never listed, and its storage does not answer.
    """
    source = Listing(master, metadata, request.path, wanted, recursive=request.recursive, with_ids=False, counts=False)
    await source.begin()
    while True:
        with master.view(user) as context:
            found = list_keys.page(context, request, source)
            mount_id = context.mounts.mount_of(request.path).mount_id
            top = None if found.entries else inode_at(context.tx, request.path)
        if found.unlisted is None or found.next != request.after:
            break
        await found.unlisted.fill()
    if top is not None and _is_bare_prefix(top) and not (request.prefix or request.after):
        await empty_prefixes.with_markers(master, [request.path])  # the endpoint asks for its status next
    elif request.recursive:
        await _show_markers(master, request.path, found)
    elif any(_is_bare_prefix(inode) for _, inode in found.entries):
        # The endpoint hides such a directory as a leftover, but a bucket may have keys there that are not loaded.
        is_bucket = master.under_storages.of_mount(mount_id).is_object_store
        found.entries = [
            (at, replace(inode, xattr=None) if is_bucket and _is_bare_prefix(inode) else inode)
            for at, inode in found.entries
        ]
    return found


async def load_any_child(master: FileSystemMaster, metadata: Metadata, path: str, wanted: Wanted) -> bool:
    """Give an inode to the first child of a stored folder; return False if only a whole comparison can find one.

    That shows that it is not empty, without listing a whole data set. Raises StorageFailed.
    """
    folder = master.inode_at(path)
    if folder is None or folder.persistence_state != PERSISTED:
        return False
    has_pages = metadata.revalidation.lists_pages(path)
    # The first page that is kept of an unknown service takes further requests, which test its order.
    if has_pages and (folder.direct_children_loaded or _has_first_page(master, path)):
        with suppress(FileDoesNotExist):
            for _, child in (await page(master, metadata, None, KeysRequest(path, count_max=1), wanted)).entries:
                await metadata.bring_back(paths.join(path, child.name))
                return master.inode_at(paths.join(path, child.name)) is not None
    elif has_pages or metadata.is_sync_due(path, wanted, Descendants.ONE):
        with suppress(FileDoesNotExist, InvalidPath, StorageFailed):  # the whole comparison reports these
            if name := await _first_name(master, path):
                await metadata.load_missing(paths.join(path, name), wanted, even_if_absent=True)
                return True
    return False


def _has_first_page(master: FileSystemMaster, path: str) -> bool:
    with master.view() as context:
        top = context.mounts.mount_of(path).path
    return master.freshness.times.segment(path, top, "", NEVER_S, is_compared=False) is not None


async def _first_name(master: FileSystemMaster, path: str) -> str:
    """Return any name that a storage has in a folder, other than a temporary one; "" if there is none."""
    with master.view() as context:
        ufs_path, mount = context.mounts.resolve(path)
    ufs = master.under_storages.of_mount(mount.mount_id)

    async def first() -> str:
        # The children of a bucket that does not sort its keys come only after its whole listing.
        names = ufs.list_recursive(ufs_path) if ufs.is_object_store else _children(ufs, ufs_path)
        with suppress(UfsFileDoesNotExist):
            async with aclosing(names):  # type: ignore[type-var]
                async for name, _ in names:
                    if not paths.is_temporary(f"/{name}"):
                        return name.partition("/")[0]
        return ""

    return await master.under_storages.health(mount.mount_id).ask(first, f"{ufs_path} cannot be listed")


async def _children(ufs: Ufs, ufs_path: str) -> AsyncIterator[tuple[str, UfsStatus]]:
    async with aclosing(ufs.children(ufs_path)) as parts:  # type: ignore[type-var]
        async for part in parts:
            for entry in part:
                yield entry


async def _show_markers(master: FileSystemMaster, top: str, found: KeyPage) -> None:
    """Let the empty directories of a page count as objects if another program has written their keys."""
    bare = {at: paths.join(top, at[:-1]) for at, inode in found.entries if _is_bare_prefix(inode)}
    if bare and (marked := await empty_prefixes.with_markers(master, bare.values())):
        found.entries = [(at, replace(one, xattr=None) if bare.get(at) in marked else one) for at, one in found.entries]


def _is_bare_prefix(inode: Inode) -> bool:
    """Return whether a stored directory was made only for keys, and none of them is left in the namespace."""
    is_empty = inode.is_directory and not inode.child_count
    return is_empty and inode.persistence_state == PERSISTED and key_folders.is_implied(inode.xattr)


def message_of(found: KeyPage, keys: Any) -> Any:
    """Return the page for the wire, with the attributes that `keys` names, unless they are user metadata."""
    positions: list[str] = []
    ids, lengths, modified_ms, owners, attributes = [], [], [], [], []
    classes: dict[int, str] = {}
    named = keys.fileAttribute, keys.directoryAttribute
    of_file, of_directory = (None if user_metadata.is_of_user(name) else name for name in named)
    for at, inode in found.entries:
        if inode.xattr and (storage_class := storage_class_of(inode.xattr)):
            classes[len(positions)] = storage_class
        positions.append(at)
        ids.append(inode.id)
        lengths.append(inode.child_count if inode.is_directory else inode.length_bytes)
        modified_ms.append(inode.last_modified_ms)
        owners.append(inode.acl.owner)
        name = of_directory if inode.is_directory else of_file
        attributes.append(inode.xattr.get(name, b"") if inode.xattr and name else b"")
        if (run := found.runs.get(at)) is not None:
            above, count = at.removesuffix(inode.name), len(run.names)
            classes |= {at: storage_class_of(row.xattr) for at, row in enumerate(run.rows, len(positions)) if row.xattr}
            positions += [above + name for name in run.names]
            ids += [inode.id] * count
            lengths += run.lengths()
            modified_ms += run.modified_ms()
            owners += [inode.acl.owner] * count
            attributes += run.etags() if of_file == ETAG else [b""] * count
    return key_listing_pb2.Page(
        positions=positions,
        ids=ids,
        lengths=lengths,
        modifiedMs=modified_ms,
        owners=owners,
        attributes=attributes,
        storageClasses=classes,
        next=found.next,
    )
