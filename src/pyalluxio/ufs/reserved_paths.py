"""The paths in a mount that are reserved for the cluster's temporary data; metadata sync ignores them.

- Files that are being persisted, before the master gives them their final names. The name is derived from mount point,
  cluster and file id, so that a later leader finds the files that workers have written for its predecessor. File ids
  are only unique within a cluster; the mark of the cluster prevents two clusters with the same under storage from
  writing, publishing and removing each other's files.
- Blocks that are stored separately, because no worker has space for them; these paths are part of the 2.9 protocol.
"""

from __future__ import annotations

import hashlib
import re
from functools import lru_cache

PERSISTENCE_FOLDER = ".alluxio_ufs_persistence"
# For files that met another program's when they were persisted. Unlike the others, it is synced and shown to clients.
CONFLICTS_FOLDER = ".alluxio_conflicts"
_BLOCKS_FOLDER = ".alluxio_ufs_blocks.alluxio.0x1D91AC0E01AB0165.tmp"
CHECKSUMS_SUFFIX = ".checksums"  # of the file beside such a block

# The content, or the temporary file of a store that needs one.
_NAME = re.compile(r"(\d+)\.alluxio\.0x([0-9A-F]{16})\.tmp(\.alluxio\.0x[0-9A-F]{16}\.tmp)?")
_MARK = r"\.alluxio\.0x[0-9A-F]{16}\.tmp"
_RESERVED = re.compile(rf"(^|/)\.alluxio_(ufs_persistence|(ufs_blocks|rename){_MARK})(/|$)|{_MARK}/")
# Some storages ignore the case of names.
_BACKUP = re.compile(r"alluxio-backup-\d{4}-\d\d-\d\d-\d+\.gz", re.IGNORECASE)


def is_backup(path: str) -> bool:
    """Return whether a path or a name is that of a backup of a journal, or begins like one. Metadata sync loads it."""
    return _BACKUP.match(path, path.rfind("/") + 1) is not None


def is_reserved(path: str) -> bool:
    """Return whether a path or a name is the cluster's alone: no client may create it, and it is never loaded.

    That includes everything in a folder with a temporary name. Files with such names are those of clients.
    """
    return ".alluxio" in path and _RESERVED.search(path) is not None


def persist_path(mount_uri: str, cluster_id: str, file_id: int) -> str:
    """Return the under-storage path of the unpublished content of a file."""
    return f"{mount_uri.rstrip('/')}/{PERSISTENCE_FOLDER}/{file_id}.alluxio.0x{_mark(cluster_id)}.tmp"


def file_id_of(name: str, cluster_id: str) -> int | None:
    """Return the id of the file whose (partial) content has this name; None: it belongs to another cluster."""
    found = _NAME.fullmatch(name)
    return int(found[1]) if found is not None and found[2] == _mark(cluster_id) else None


@lru_cache(maxsize=4)
def _mark(cluster_id: str) -> str:
    return hashlib.sha256(cluster_id.encode()).hexdigest()[:16].upper()


def overflow_folder(mount_uri: str) -> str:
    """Return the folder for such blocks in a mount."""
    return f"{mount_uri.rstrip('/')}/{_BLOCKS_FOLDER}"


def overflow_path(mount_uri: str, block_id: int) -> str:
    """Return the under-storage path of a block."""
    return f"{overflow_folder(mount_uri)}/{block_id}"


def overflowed_block_of(path: str) -> int | None:
    """Return the id of the block whose content or checksums are at a path; None for any other path."""
    folder, _, name = path.removesuffix(CHECKSUMS_SUFFIX).rpartition("/")
    return int(name) if folder.endswith(f"/{_BLOCKS_FOLDER}") and name.isdecimal() else None
