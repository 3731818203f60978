"""Publishes written files in a folder of the file system in groups: one lock, one step on a thread, one operation.

For small files that takes a third of the leader's time of single publications. Only usual files take part (see
`LocalUfs.publish`); the caller publishes the others one by one, and reports their errors.
"""

from __future__ import annotations

import logging
from collections.abc import Collection, Mapping
from contextlib import suppress

from pyalluxio.errors import AccessDenied, AlluxioError, NotLeader
from pyalluxio.journal.entries import TO_BE_PERSISTED
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.ops import persist_done
from pyalluxio.master.ops.changes import Operation, Planned
from pyalluxio.master.ops.context import OpContext, ReadContext
from pyalluxio.master.ops.ufs_steps import PublishPersisted, PublishTogether, UfsResults, UfsStep
from pyalluxio.master.state.inode_tree import path_of
from pyalluxio.master.state.mount_table import is_local
from pyalluxio.master.state.tx import INODES

log = logging.getLogger(__name__)

# Their paths are locked until the last one is recorded.
GROUP_FILES_MAX = 32


def groups_of(master: FileSystemMaster, file_ids: Collection[int]) -> list[dict[int, str]]:
    """Return the files that may be published together, with their paths; those of a group are in one mount."""
    by_mount: dict[int, list[dict[int, str]]] = {}
    with master.view() as context:
        for file_id in file_ids:
            inode = context.tx.get(INODES, file_id)
            if inode is None or inode.persistence_state != TO_BE_PERSISTED:
                continue
            path = path_of(context.tx, inode)
            mount = context.mounts.mount_of(path)
            # A locked path would hold up the whole group.
            if is_local(mount.ufs_uri) and not master.locks.blocks(path):
                groups = by_mount.setdefault(mount.mount_id, [{}])
                if len(groups[-1]) == GROUP_FILES_MAX:
                    groups.append({})
                groups[-1][file_id] = path
    return [group for groups in by_mount.values() for group in groups if len(group) > 1]


async def publish(master: FileSystemMaster, group: Mapping[int, str]) -> list[int]:
    """Publish the usual files of a group, and return their ids.

    Raises:   NotLeader.
    """
    try:
        published: list[int] = await master.write_planned(Planned(None, (*group.values(),), _OPERATION, group))
    except NotLeader:
        raise
    except AlluxioError as error:
        log.debug("%d files are published one by one: %s", len(group), error)
        return []
    return published


def _plan(context: ReadContext, group: Mapping[int, str]) -> tuple[UfsStep, ...]:
    files: list[PublishPersisted] = []
    for file_id, path in group.items():
        inode = context.tx.get(INODES, file_id)
        if inode is not None:
            with suppress(AccessDenied):
                match persist_done.plan(context, file_id, persist_done.temp_path(context, inode)):
                    # Not with parents to create, nor after a rename: its new path is not locked.
                    case [PublishPersisted() as step] if step.path == path:
                        files.append(step)
    return (PublishTogether(files[0].path, files[0].mount_id, tuple(files)),) if files else ()


def _run(context: OpContext, group: Mapping[int, str], results: UfsResults) -> list[int]:
    done = (file_id for file_id, path in group.items() if path in results.by_path)
    return [file_id for file_id in done if persist_done.run(context, file_id, results)]


_OPERATION = Operation(_plan, _run, has_steps=True)
