"""Tells clients where reading the storage in an outage changes neither the answers nor who gets them.

A client cannot know that by itself. A mount that was writable once may have files that were never stored. And a name
such as `s3://data` or `/mnt/data` may mean another bucket or folder on the client's host. So a mount is a *mirror* only
if all of this holds:

- It is read-only, and a walk has found everything in it stored. That stays true, since other options give a new id.
  So until a new leader's own walk has ended, a client keeps the mirrors that it knows.
- It is in S3, at an address that the leader passes on. A request to S3 has only a signature, whereas other services
  get the client's token, which must not go to an address that another user has chosen. So their buckets count only in
  a cluster that serves a single user, which the client checks.
- The cluster is not in secure mode, where a credential can be limited or revoked, and no storage is closed.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable
from contextlib import suppress
from itertools import islice

from pyalluxio.concurrency.retry import now_s
from pyalluxio.conf.masked import masked
from pyalluxio.errors import AlluxioError
from pyalluxio.journal.entries import PERSISTED, UfsMode
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.state import inode_tree
from pyalluxio.master.state.mount_table import MountInfo
from pyalluxio.master.state.tx import UFS_MODES
from pyalluxio.schemes import is_bucket
from pyalluxio.wire.gen.fallback_pb2 import FallbackTerms

STEP_INODES = 200
PAUSE_FACTOR = 9  # a walk takes a tenth of the leader's time
ANSWER_WITHIN_S = 0.1  # clients learn the result of a longer walk with their next question
WALK_AGAIN_AFTER_S = 600.0

_Walk = asyncio.Task[bool | None]  # whether all is stored; None if it was interrupted


def may_have_mirrors(master: FileSystemMaster) -> bool:
    """Return whether it is worth a call for a new client to ask for the terms."""
    with suppress(AlluxioError), master.view() as context:  # a standby answers for its configuration, too
        return not context.settings.is_secure and bool(_candidates(context.mounts.mounts.values()))
    return False


def _candidates(mounts: Iterable[MountInfo]) -> list[MountInfo]:
    """Return the mounts that may be mirrors."""
    return [mount for mount in mounts if mount.read_only and is_bucket(mount.ufs_uri)]


def _result_of(walk: _Walk) -> bool | None:
    return walk.result() if walk.done() else None


class Mirrors:
    """The walks of one master. Only a client's question starts one."""

    def __init__(self, master: FileSystemMaster) -> None:
        self._master = master
        self._walks: dict[int, tuple[float, _Walk]] = {}  # by mount id, with the time of the start

    async def terms(self, mounts: Iterable[MountInfo], known_ids: Collection[int]) -> FallbackTerms:
        """Return the terms for a mount table; `known_ids` are those of the caller's mirrors."""
        with self._master.view() as context:
            settings, superuser = context.settings, inode_tree.inode(context.tx, 0).acl.owner
            if settings.is_secure or any(mode is UfsMode.NO_ACCESS for _, mode in context.tx.scan(UFS_MODES)):
                return FallbackTerms()
        terms = FallbackTerms(isOpenToAll=not settings.permission_enabled, superuser=superuser)
        mounts = _candidates(mounts)
        walks = self._walks = {mount.mount_id: self._walk_of(mount) for mount in mounts}
        if young := [walk for began_s, walk in walks.values() if now_s() - began_s < ANSWER_WITHIN_S]:
            await asyncio.wait(young, timeout=ANSWER_WITHIN_S)
        for mount in mounts:
            result = _result_of(walks[mount.mount_id][1])
            if result or (result is None and mount.mount_id in known_ids):
                with suppress(AlluxioError):  # it cannot be opened, or has been unmounted
                    ufs = self._master.under_storages.of_mount(mount.mount_id)
                    terms.mirrors[mount.path] = masked(ufs.address_for_clients)
        return terms

    def _walk_of(self, mount: MountInfo) -> tuple[float, _Walk]:
        if known := self._walks.get(mount.mount_id):
            began_s, walk = known
            is_denied = _result_of(walk) is False and now_s() - began_s < WALK_AGAIN_AFTER_S
            if not walk.done() or walk.result() or is_denied:
                return known
        return now_s(), asyncio.create_task(self._is_all_stored(mount.path), name="check-mirror")

    async def _is_all_stored(self, path: str) -> bool | None:
        try:
            with self._master.view() as context:
                top = inode_tree.inode_at(context.tx, path)
            pending = [] if top is None else [(top.id, "")]  # directories, with the first name that is left
            while pending:
                began_s = now_s()
                if not self._is_next_part_stored(pending):
                    return False
                await asyncio.sleep(PAUSE_FACTOR * (now_s() - began_s) if pending else 0)
        except AlluxioError:  # this master no longer leads
            return None
        return top is not None

    def _is_next_part_stored(self, pending: list[tuple[int, str]]) -> bool:
        directory_id, first = pending.pop()
        with self._master.view() as context:
            children = list(islice(inode_tree.children(context.tx, directory_id, first), STEP_INODES + 1))
            if len(children) > STEP_INODES:
                pending.append((directory_id, children.pop()[0]))
            inodes = [inode_tree.inode(context.tx, child_id) for _, child_id in children]
        pending += [(inode.id, "") for inode in inodes if inode.is_directory]
        return all(inode.persistence_state == PERSISTED and (inode.is_directory or inode.completed) for inode in inodes)
