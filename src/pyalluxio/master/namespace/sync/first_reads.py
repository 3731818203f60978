"""A file of a bucket that is about to be read is looked up by a GET of its worker, instead of a HEAD of the master.

    client ──GetStatus──> master ──LookUp──> the owner of the block ──GET of the first bytes──> bucket
       │                    └─> commits the inode                ↑
       └───────────────────── reads the block, which the owner holds in memory

Rule 1: the file's id is reserved before the request, so the owner of its block is known, and holds the content under
        the id that readers will ask for. No content passes through the master.
Rule 2: a bucket has one owner and mode for all its objects, so the permissions of a path are known before it is. No
        worker is asked for a user who could not read the file.
Rule 3: a client that needs only the content is sent to the worker at once, and waits for no commit, unless an
        earlier listing or lookup has lacked the path. Calls that load nothing themselves wait for that commit.
Rule 4: a key implies the directories above it. They are loaded without a request, and are not confirmed by it.
Rule 5: after any failure the master asks the bucket itself, so a worker's trouble never looks like absence.
Rule 6: the first bytes of a large file are wasted, so `Lengths` stops the GETs where the files are large. The master
        then sends a HEAD, as for a caller that only looks at a file; rule 4 still holds.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict, deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any, Protocol

from msgspec import Struct
from msgspec.structs import replace

from pyalluxio import path as paths
from pyalluxio.errors import AlluxioError, InvalidPath
from pyalluxio.ids import block_id, container_id
from pyalluxio.master.commit.pipeline import LOCK_TIMEOUT_S
from pyalluxio.master.commit.waits import Wait, waiting_for
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import Reader, found_status
from pyalluxio.master.namespace.sync.tree_sync import TreeSync
from pyalluxio.master.ops import load_metadata, object_attributes
from pyalluxio.master.ops.load_metadata import FoundStatus, LoadOptions, Missing
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.ufs import UfsStatus, fingerprint
from pyalluxio.ufs.attributes import AS_OF
from pyalluxio.ufs.objects.object_store import ObjectUfs, key_of
from pyalluxio.ufs.objects.unusual_keys import is_path
from pyalluxio.wire.blocks.small_blocks import LOOKED_UP_BYTES_MAX, SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen.first_read_pb2 import LookUpRequest, LookUpResponse

FAILURES_KEPT = 64
LENGTHS_KEPT = 4
MOUNTS_MAX = 1000


class Fetcher(Protocol):
    """A worker that can look up objects; `address` is its WorkerNetAddress."""

    @property
    def address(self) -> Any: ...

    async def look_up(self, request: Any) -> Any:
        """Return the LookUpResponse, which is FAILED if the worker does not answer in time."""


class Lengths:
    """The lengths of the last files that readers have loaded in each mount, which predict the next one. Pure."""

    def __init__(self) -> None:
        self._by_mount: OrderedDict[int, deque[int]] = OrderedDict()

    def note(self, mount_id: int, length_bytes: int) -> None:
        if mount_id not in self._by_mount and len(self._by_mount) >= MOUNTS_MAX:
            self._by_mount.popitem(last=False)
        self._by_mount.setdefault(mount_id, deque(maxlen=LENGTHS_KEPT)).append(length_bytes)

    def bytes_to_ask(self, mount_id: int, *, is_read_whole: bool) -> int:
        """Return how many bytes the next lookup should request; 0 if a HEAD is better."""
        lengths = self._by_mount.get(mount_id)
        if not lengths:  # a reader that seeks may need less of a large file than the GET would waste
            return SMALL_BLOCK_BYTES_MAX if is_read_whole else 0
        if is_read_whole and any(SMALL_BLOCK_BYTES_MAX < length <= LOOKED_UP_BYTES_MAX for length in lengths):
            return LOOKED_UP_BYTES_MAX
        small_count = sum(length <= SMALL_BLOCK_BYTES_MAX for length in lengths)
        return SMALL_BLOCK_BYTES_MAX if 2 * small_count >= len(lengths) else 0


class LookedUp(Struct, frozen=True):
    """The bucket's answer about a path, which is loaded if it exists.

    missing  its components that had no inode
    """

    missing: Sequence[Missing]
    exists: bool
    asked_s: float


class FirstReads:
    """Loads the files that are about to be read, while this master leads.

    owner_of  returns the owner of a block, None if that cannot look up objects now
    """

    def __init__(self, master: FileSystemMaster, trees: TreeSync, owner_of: Callable[[int], Fetcher | None]) -> None:
        self._master = master
        self._trees = trees
        self._owner_of = owner_of
        self._lengths = Lengths()
        self._failed: deque[str] = deque(maxlen=FAILURES_KEPT)  # objects whose GET has just failed
        self._uncommitted: dict[asyncio.Task[Any], str] = {}

    def note_early_reply(self, path: str, loading: asyncio.Task[Any]) -> None:
        """Record that a client may have read a file before the task that loads it ends."""
        self._uncommitted[loading] = path
        loading.add_done_callback(self._uncommitted.pop)

    def uncommitted(self, path: str) -> list[asyncio.Task[Any]]:
        """Return the tasks that are still loading such files, at a path or below it."""
        return [task for task, each in self._uncommitted.items() if paths.has_prefix(each, path) and not task.done()]

    async def until_committed(self, path: str) -> None:
        """Wait for those tasks, so that a call does not deny a file that its client has just read."""
        if loading := self.uncommitted(path):
            with waiting_for(Wait.STORAGE):
                await asyncio.wait(loading, timeout=LOCK_TIMEOUT_S)

    async def load(self, reader: Reader, options: LoadOptions, now_s: Callable[[], float]) -> LookedUp | None:
        """Look up a missing path by its key, and load it if it exists; None if each component has to be looked up.

        Raises:   StorageFailed; NotLeader; Busy; DiskFull; InvalidPath.
        """
        path = reader.path
        with self._master.view() as context:
            mount_id, new_count = context.mounts.mount_of(path).mount_id, len(lookup(context.tx, path).missing)
        length_max = min(self._lengths.bytes_to_ask(mount_id, is_read_whole=reader.is_whole), options.block_size_bytes)
        length_max *= not reader.is_looking
        saves_requests = length_max or new_count > 1 or reader.needs_attributes
        ufs = self._bucket(mount_id) if saves_requests and not paths.is_temporary(path) else None
        if ufs is None:
            return None
        health = self._master.under_storages.health(mount_id)
        folder = await self.any_folder(mount_id, ufs, f'"{path}" cannot be looked up')
        # Only the file is locked, so that the readers of a new directory do not wait for each other. The lock keeps
        # a listing from loading the file with another id.
        async with self._master.locks.hold((path,), LOCK_TIMEOUT_S) as lock:
            await self._trees.until_visible()
            with self._master.view(reader.user) as context:
                below = load_metadata.missing(context, path)
                if not below or below[0].mount_id != mount_id or not is_path(key_of(below[-1].ufs_path)):
                    return None
                implied = found_status(ufs, folder, "")
                if not load_metadata.will_be_readable(context, path, implied, options):
                    return None
            if any(self._master.published.at(component.path) for component in below):
                return None
            asked_s, ufs_path = now_s(), below[-1].ufs_path
            what = f"The status of {ufs_path} cannot be read"
            if not length_max:
                with waiting_for(Wait.STORAGE):
                    status = await health.ask(
                        partial(ufs.describe if reader.needs_attributes else ufs.status, ufs_path), what
                    )
            elif (answer := await self._by_worker(reader, below[-1], length_max)) is not None:
                options, status = (
                    replace(options, file_id=answer[0]),
                    looked_up_status(answer[1], folder, paths.name(path)),
                )
            else:
                return None
            # An empty object above other keys is a directory, too.
            if (length_max or reader.needs_attributes) and (status is None or not status.length_bytes):
                with waiting_for(Wait.STORAGE):
                    status = await health.ask(partial(ufs.status_without_object, ufs_path), what) or status
            if status is None:
                return LookedUp(below, exists=False, asked_s=asked_s)
            statuses = {component.path: replace(implied, name=paths.name(component.path)) for component in below}
            statuses[path] = self.found(ufs, status)
            add = partial(load_metadata.load_path, path=path, statuses=statuses, options=options)
            await self._master.write(None, add, (path,), lock)
            reader.has_content = 0 < status.length_bytes <= length_max
            return LookedUp(below, exists=True, asked_s=asked_s)

    async def _by_worker(self, reader: Reader, file: Missing, length_max: int) -> tuple[int, Any] | None:
        """Return the id that a file is to get, and the LookUpResponse of its block's owner; None if that fails."""
        with self._master.view() as context:
            file_id = self._master.journaled_file_id(context, file.path)
        if file_id is None:
            file_id = await self._master.write(
                None, lambda context: context.ids.file(context.tx, context.emit, file.path)
            )
        first_block = block_id(container_id(file_id), 0)
        if (fetcher := self._owner_of(first_block)) is None:
            return None
        if reader.on_request is not None:
            reader.on_request(first_block, fetcher.address)
        request = LookUpRequest(blockId=first_block, lengthMax=length_max, withAttributes=reader.needs_attributes)
        reply = await self._ask(fetcher, request, file.mount_id, file.ufs_path)
        if reply.result == LookUpResponse.FAILED:
            self._failed.append(file.ufs_path)
            return None
        return file_id, reply

    async def any_folder(self, mount_id: int, ufs: ObjectUfs, what: str = "A bucket cannot be read") -> UfsStatus:
        """Return the status that all folders of a bucket have; only the first call may take a request."""
        return await self._master.under_storages.health(mount_id).ask(partial(ufs.status_of_directory, "/"), what)

    def note_loaded(self, path: str) -> None:
        """Record the length of a file that was loaded for a reader, in either way."""
        with suppress(InvalidPath), self._master.view() as context:
            inode = lookup(context.tx, path).inode
            if inode is not None and not inode.is_directory:
                self._lengths.note(context.mounts.mount_of(path).mount_id, inode.length_bytes)

    def found(self, ufs: ObjectUfs, status: UfsStatus, age_ms: int = 0) -> FoundStatus:
        """Convert a status; attributes get the time at which they were read, `age_ms` ago."""
        if status.xattr:
            as_of = object_attributes.as_of(status.last_modified_ms, self._master.clock.now_ms() - age_ms)
            xattr = {name: value for name, value in status.xattr.items() if value}
            status = replace(status, xattr={**xattr, AS_OF: as_of})
        return found_status(ufs, status, status.name)

    async def describe(self, inode: Inode, mount_id: int, ufs_path: str, reader: Reader) -> UfsStatus | None:
        """Return a small file's object with its attributes, by a GET of its owner; None if the master has to ask.

        Raises:   StorageFailed.
        """
        if ufs_path in self._failed:  # an archived one, for example, answers only a HEAD
            self._failed.remove(ufs_path)
            return None
        length_max = LOOKED_UP_BYTES_MAX if reader.is_whole else SMALL_BLOCK_BYTES_MAX
        version, ufs = fingerprint.parse(inode.ufs_fingerprint), self._bucket(mount_id)
        if len(inode.block_ids) != 1 or not 0 < inode.length_bytes <= length_max or not is_path(key_of(ufs_path)):
            return None
        if ufs is None or version is None or not version.content_hash:
            return None
        with self._master.view() as context:
            fetcher = None if context.locations(inode.block_ids[0]) else self._owner_of(inode.block_ids[0])
        if fetcher is None:
            return None
        request = LookUpRequest(
            blockId=inode.block_ids[0],
            lengthMax=inode.length_bytes,
            withAttributes=True,
            contentHash=version.content_hash,
        )
        reply = await self._ask(fetcher, request, mount_id, ufs_path)
        return looked_up_status(reply, await ufs.status_of_directory(ufs_path), inode.name) if reply.xattr else None

    def _bucket(self, mount_id: int) -> ObjectUfs | None:
        storages = self._master.under_storages
        try:
            ufs = storages.of_mount(mount_id)
        except AlluxioError:
            return None  # the usual lookup reports why
        # A lookup that waits for a limit would outlast its deadline.
        return ufs if isinstance(ufs, ObjectUfs) and not storages.throttles(mount_id).has_waiters() else None

    async def _ask(self, fetcher: Fetcher, request: Any, mount_id: int, ufs_path: str) -> Any:
        self._master.under_storages.health(mount_id).check(f"The status of {ufs_path} cannot be read")
        request.mountId, request.ufsPath = mount_id, ufs_path
        with waiting_for(Wait.STORAGE):
            return await fetcher.look_up(request)


def looked_up_status(reply: Any, folder: UfsStatus, name: str) -> UfsStatus | None:
    """Return the file in a LookUpResponse; it has the owner and mode of any `folder` in its bucket."""
    if reply.result != LookUpResponse.FOUND:
        return None
    return replace(
        folder,
        name=name,
        is_directory=False,
        length_bytes=reply.lengthBytes,
        last_modified_ms=reply.lastModifiedMs if reply.HasField("lastModifiedMs") else None,
        content_hash=reply.contentHash if reply.HasField("contentHash") else None,
        is_hash_opaque=reply.isHashOpaque,
        xattr=dict(reply.xattr),
    )
