"""Files of other programs in an under storage that are hidden by a file of the cluster with the same path.

A file that was never stored has no object, so any object at its path is another program's. It is kept, whatever happens
to the file in the cluster.
"""

from __future__ import annotations

from pyalluxio.errors import FileAlreadyExists
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.ops import older_version
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.intents import TARGET
from pyalluxio.path import is_temporary


def may_hide(inode: Inode) -> bool:
    """Return whether an object at the path of an inode would be another program's.

    A fingerprint says that the inode was stored once: masters of 2.9 may queue a stored file to be persisted again.
    """
    return not older_version.is_stored(inode) and not inode.ufs_fingerprint


def refusal(path: str, ufs_path: str) -> FileAlreadyExists:
    """Return the error of a call that would replace a hidden file."""
    return FileAlreadyExists(
        f'File "{path}" cannot be replaced: it was never stored, and another program has its own file at {ufs_path}, '
        f'which is kept. Rename or delete "{path}" in Alluxio, then sync the metadata to see the other file.'
    )


def unfinished_id(inode: Inode, path: str) -> int | None:
    """Return the id of a file that is being written through, else None.

    It counts as persisted from the beginning, but the object at its path may be another program's. Only its worker's
    report shows what was stored for it. At a temporary path there is only its own object, or none if
    it has a target.
    """
    is_written = not inode.is_directory and not inode.completed and inode.persistence_state == PERSISTED
    return inode.id if is_written and (not is_temporary(path) or TARGET in (inode.xattr or ())) else None
