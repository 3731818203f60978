"""Reads the attributes of objects from their buckets, and writes changed tags there; `ops/` has the rules."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Awaitable, Callable
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import AlluxioError, NotLeader, StorageUnavailable, UfsError
from pyalluxio.journal.entries import TO_BE_PERSISTED, XAttrStrategy
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import checks, get_status, set_attribute
from pyalluxio.master.ops import object_attributes as rules
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.set_attribute import SetAttributeRequest
from pyalluxio.master.state import loaded
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import lookup
from pyalluxio.master.state.tx import INODES
from pyalluxio.ufs import Ufs, attributes, fingerprint
from pyalluxio.ufs.attributes import AS_OF, CONTENT_TYPE, HEADERS, TAGS, WRITTEN, as_of

log = logging.getLogger(__name__)

WATCHED_MAX = 10_000  # further files get their tags when the endpoint next reads them
LOOK_EVERY_S = 1.0
LOOKED_AT_ONCE = 200


class _Object(NamedTuple):
    inode: Inode
    ufs: Ufs
    ufs_path: str
    mount_id: int


class ObjectAttributes:
    """The files of object stores, while this master leads."""

    def __init__(self, master: FileSystemMaster) -> None:
        self._master = master
        self._watched: set[int] = set()  # files whose tags have changed while they were being persisted
        self._is_watching = False

    def _object(self, context: ReadContext, path: str, inode: Inode | None) -> _Object | None:
        if inode is None or inode.is_directory:
            return None
        ufs_path, mount = context.mounts.resolve(path)
        ufs = self._master.under_storages.of_mount(mount.mount_id)
        return _Object(inode, ufs, ufs_path, mount.mount_id) if ufs.is_object_store else None

    # --- reading ---------------------------------------------------------------------------------------------------

    def are_due(self, context: ReadContext, path: str, *, again: bool) -> bool:
        """Return whether `load` has something to do; `again`: also for attributes that are known."""
        return self.are_due_for(context, path, lookup(context.tx, path).inode, again=again)

    def are_due_for(self, context: ReadContext, path: str, inode: Inode | None, *, again: bool) -> bool:
        if inode is None or not rules.is_stored(inode):
            return False
        state = rules.state_of(inode)
        is_due = (again or state in (rules.OUTDATED, rules.TAGS_CHANGED)) if state else rules.are_unknown(inode)
        return is_due and self._object(context, path, inode) is not None

    def was_written_within(self, context: ReadContext, path: str, age_s: float) -> bool:
        """Return whether the cluster itself has written an object at most this long ago.

        New tags leave the time and the ETag of an object as they are, so no comparison notices them later.
        """
        inode = lookup(context.tx, path).inode
        if inode is None or rules.state_of(inode) not in (WRITTEN, b"") or loaded.stable_id(context.tx, inode.id):
            return False
        return abs(self._master.clock.now_ms() - inode.last_modified_ms) < 1000 * age_s

    async def load(self, path: str, *, with_tags: bool, are_needed: bool = False) -> bool:
        """Give a file the attributes of its object. If the bucket does not answer, it keeps those that it has.

        Returns:  whether the bucket has turned out to have another version, or none.
        Raises:   StorageFailed: the tags are asked for, and were never seen; or the current ones `are_needed`.
        """
        with self._master.view() as context:
            found = self._object(context, path, lookup(context.tx, path).inode)
        if found is None:
            return False
        ask: Callable[[], Awaitable[bool | None]]
        if rules.state_of(found.inode) == rules.TAGS_CHANGED:
            ask = partial(self._send_changed, found)
        else:
            ask = partial(self._load, found, with_tags=with_tags or bool((found.inode.xattr or {}).get(TAGS)))
        if are_needed or (with_tags and rules.are_unknown(found.inode)):
            return bool(await self._master.under_storages.health(found.mount_id).insist(ask, now_s()))
        try:
            return bool(await ask())
        except NotLeader:
            raise
        except AlluxioError as error:
            log.info("%s keeps the attributes that are known: %s", path, error)
            return False

    async def _load(self, found: _Object, *, with_tags: bool) -> bool:
        describe = partial(found.ufs.describe, found.ufs_path, with_tags=with_tags)
        health = self._master.under_storages.health(found.mount_id)
        status = await health.ask(describe, f"The attributes of {found.ufs_path} cannot be read")
        text = "" if status is None else fingerprint.text_of(found.ufs.type_name, status)
        if status is None or not fingerprint.is_same_content(found.inode.ufs_fingerprint, text):
            return status is None or rules.is_replaced_by(found.inode, status.length_bytes, status.last_modified_ms)
        xattr = {**status.xattr, AS_OF: as_of(status.last_modified_ms, self._master.clock.now_ms())}
        if any((found.inode.xattr or {}).get(name, b"") != value for name, value in xattr.items()):
            await self._master.write(None, lambda context: rules.record(context, found.inode, xattr))
        return False

    # --- changing tags ---------------------------------------------------------------------------------------------

    async def before_change(self, user: str, request: SetAttributeRequest) -> SetAttributeRequest:
        """Send the tags of a request that changes attributes, or arrange for that; return the request to carry out.

        Raises:   like `set_attribute.plan`, and the bucket's refusal; the namespace then stays as it is.
        """
        with self._master.view(user) as context:
            set_attribute.plan(context, request)
            found = self._object(context, request.path, lookup(context.tx, request.path).inode)
            if found is not None and rules.is_stored(found.inode):
                checks.check_writable_mount(context, request.path)
                checks.check_ufs_mode(context, request.path, "Changing tags")
        if found is None:
            return request
        is_removal = request.xattr_strategy is XAttrStrategy.DELETE_KEYS
        state: bytes | None
        if CONTENT_TYPE in request.xattr or HEADERS in request.xattr:
            # As from an older endpoint. Only a new object could bring them into the bucket, so the master keeps them.
            state = b""
        elif rules.is_stored(found.inode):
            await self._send(found, {} if is_removal else attributes.tags_of(request.xattr))
            # Otherwise the tags alone would count as all attributes of an object that was never asked for them.
            state = rules.OUTDATED if rules.are_unknown(found.inode) else None
        elif found.inode.persistence_state == TO_BE_PERSISTED and not rules.are_only_here(found.inode):
            state = rules.TAGS_CHANGED
            self._watch(found.inode.id)
        else:
            state = None
        if state is None:
            return request
        if is_removal:
            await self._master.write(None, lambda context: rules.record(context, found.inode, {AS_OF: state}))
            return request
        return replace(request, xattr={**request.xattr, AS_OF: state})

    async def _send(self, found: _Object, tags: dict[str, str]) -> None:
        what = f"The tags of {found.ufs_path} cannot be changed"
        fence = self._master.pipeline.fence()
        await self._master.under_storages.health(found.mount_id).until_back(what)
        try:
            async with fence.confirmed():
                await found.ufs.set_tags(found.ufs_path, tags)
        except UfsError as error:
            raise StorageUnavailable(f"{what}: {error}") from error

    async def _send_changed(self, found: _Object) -> None:
        self._master.under_storages.health(found.mount_id).check(f"The tags of {found.ufs_path} cannot be changed")
        await self._send(found, attributes.tags_of(found.inode.xattr or {}))
        await self._master.write(None, lambda context: rules.record(context, found.inode, {AS_OF: WRITTEN}))

    def _watch(self, file_id: int) -> None:
        if len(self._watched) < WATCHED_MAX:
            self._watched.add(file_id)
        if not self._is_watching:
            self._is_watching = True
            self._master.run_in_background(self._send_when_persisted(), "changed-tags")

    async def _send_when_persisted(self) -> None:
        try:
            while self._watched:
                await asyncio.sleep(LOOK_EVERY_S)
                for number, file_id in enumerate(list(self._watched), start=1):
                    await self._look_at(file_id)
                    if number % LOOKED_AT_ONCE == 0:
                        await asyncio.sleep(0)
        except NotLeader:
            self._watched.clear()
        finally:
            self._is_watching = False

    async def _look_at(self, file_id: int) -> None:
        try:
            with self._master.view() as context:
                inode = context.tx.get(INODES, file_id)
                if inode is not None and inode.persistence_state == TO_BE_PERSISTED:
                    return
                found = None if inode is None else self._object(context, get_status.file_path(context, file_id), inode)
            self._watched.discard(file_id)
            if found is not None and rules.is_stored(found.inode):
                await self._send_changed(found)
        except NotLeader:
            raise
        except StorageUnavailable:
            self._watched.add(file_id)
        except AlluxioError as error:
            self._watched.discard(file_id)
            log.warning("The changed tags of file %d did not reach its bucket: %s", file_id, error)
