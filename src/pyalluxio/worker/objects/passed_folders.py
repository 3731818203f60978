"""Says that a name is a folder, for a mount that is only on its way to a file.

The kernel looks up each folder in a path. With ten files in a folder, its inode and its status would cost the leader
more than all of them. A page of its parent shows that it exists, and the lease that the cluster has not changed it.
Only the leader knows its times, so a mount asks there if a program wants to see them.
"""

from __future__ import annotations

from pyalluxio import path as paths
from pyalluxio.wire.gen.file_system_master_pb2 import FileInfo
from pyalluxio.wire.gen.lease_pb2 import ObjectForm
from pyalluxio.worker.leases.folder_leases import FolderLease
from pyalluxio.worker.leases.table import Leased
from pyalluxio.worker.objects.page import Page
from pyalluxio.worker.objects.wishes import Answer


def folder_in(page: Page, lease: FolderLease, path: str) -> Answer | None:
    """Return the answer to PASSES_FOLDER; None unless a page has the path as a folder."""
    if (name := paths.name(path)) not in page.folders or not (stable_id := lease.stable_id(path)):
        return None
    like = FileInfo.FromString(ObjectForm.FromString(lease.form.serialized).info)
    info = FileInfo(fileId=-1, name=name, path=path, folder=True, stableId=stable_id)
    info.owner = like.owner
    info.group = like.group
    info.mode = like.mode
    return Answer(Leased(-1, 0, 0, (), False, stable_id, info.SerializeToString(), is_folder=True))
