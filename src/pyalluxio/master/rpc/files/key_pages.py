"""Answers a ListStatusPartial that asks for keys. The under storage is asked only as far as the page reaches."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import Any

from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import InvalidArgument
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.loop_budget import LoopBudget
from pyalluxio.master.namespace.freshness.sync_times import END
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import Loading
from pyalluxio.master.namespace.sync.ufs_sync import Metadata, Wanted
from pyalluxio.master.ops import key_folders, list_keys
from pyalluxio.master.ops.list_keys import KeyPage, KeysRequest
from pyalluxio.master.state.inode import Inode
from pyalluxio.ufs.key_order import LAST, just_before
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
    master: FileSystemMaster,
    metadata: Metadata,
    user: str,
    request: KeysRequest,
    wanted: Wanted,
    load: Callable[[], Awaitable[object]],
) -> KeyPage:
    """Return a page, which ends where the storage's page does, or at the first directory that had to be loaded.

    load  loads the children of the listed directory, for storages that are not asked page by page

    Raises:  like `list_keys.page`.  StorageFailed: this part was never listed, and its storage does not answer.
    """
    after = request.after if request.recursive else list_keys.among_children(request.after)
    if after < request.prefix:
        after = max(after, just_before(request.prefix))
    with master.view(user) as context:
        mounts = [f"{paths.relative(mount.path, request.path)}/" for mount in context.mounts.below(request.path)]
    # Each mount has its own storage and ages, so a recursive page stays within one.
    mounts = mounts if request.recursive else []
    inside = max((at for at in mounts if at <= after < at + LAST), default="")
    next_mount = min((at for at in mounts if at > after), default=None)
    listed = paths.join(request.path, inside[:-1]) if inside else request.path
    reached = await metadata.access_page(listed, after[len(inside) :], wanted, recursive=request.recursive)
    ends = (None if reached in (None, END) else f"{inside}{reached}", inside and inside + LAST, next_mount)
    loads = wanted.loading is not Loading.NEVER
    if reached is None and loads:
        await load()
        if request.recursive:
            await _load_way(master, metadata, user, request, wanted)
    loads_from = None if not loads else "" if reached is None else next_mount
    with master.view(user) as context:
        found = list_keys.page(context, request, upto=min(filter(None, ends), default=None), loads_from=loads_from)
        mount_id = context.mounts.mount_of(listed).mount_id
    if not request.recursive and any(_is_bare_prefix(inode) for _, inode in found.entries):
        # The endpoint hides such a directory as a leftover, but a bucket may have keys there that are not loaded.
        is_bucket = master.under_storages.of_mount(mount_id).is_object_store
        found.entries = [
            (at, replace(inode, xattr=None) if is_bucket and _is_bare_prefix(inode) else inode)
            for at, inode in found.entries
        ]
    if found.unloaded is not None:
        below = paths.join(request.path, found.unloaded.removesuffix("/"))
        await metadata.load_children(below, wanted, recursive=False, always=False)
        with master.view(user) as context:
            directory = list_keys.directory_at(context, request.path, found.unloaded)
        if directory is not None:
            found.entries.append((found.unloaded, directory))
    return found


def _is_bare_prefix(inode: Inode) -> bool:
    """Return whether a stored directory was made only for keys, and none of them is left in the namespace."""
    is_empty = inode.is_directory and not inode.child_count
    return is_empty and inode.persistence_state == PERSISTED and key_folders.is_implied(inode.xattr)


async def _load_way(
    master: FileSystemMaster, metadata: Metadata, user: str, request: KeysRequest, wanted: Wanted
) -> None:
    """Load the directories in which a page begins: a client may begin after any key."""
    at, budget = "", LoopBudget()
    for name in request.after.split("/")[:-1]:
        at += f"{name}/"
        await budget.spend(f"{request.path}/{at}")
        with master.view(user) as context:
            directory = list_keys.directory_at(context, request.path, at)
        if directory is None:
            return
        if not directory.direct_children_loaded:
            await metadata.load_children(paths.join(request.path, at[:-1]), wanted, recursive=False, always=False)


def message_of(found: KeyPage, keys: Any) -> Any:
    """Return the page for the wire, with the attributes that `keys` names."""
    inodes = [inode for _, inode in found.entries]
    of_file, of_directory = keys.fileAttribute, keys.directoryAttribute
    return key_listing_pb2.Page(
        positions=[position for position, _ in found.entries],
        ids=[inode.id for inode in inodes],
        lengths=[inode.child_count if inode.is_directory else inode.length_bytes for inode in inodes],
        modifiedMs=[inode.last_modified_ms for inode in inodes],
        owners=[inode.acl.owner for inode in inodes],
        attributes=[
            inode.xattr.get(of_directory if inode.is_directory else of_file, b"") if inode.xattr else b""
            for inode in inodes
        ],
        next=found.next,
    )
