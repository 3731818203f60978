"""Intents: unfinished changes of under storages, stored as extended attributes of inodes.

An intent is an attribute `pyalluxio.intent.<number>` of an inode that outlives the operation, or is deleted by its last
entry. Official masters keep it like any other attribute, and lose nothing when they take over. An attribute only counts
as an intent if its entry also repeats the creation time of the inode, which no client request can cause: attributes
that are set by hand, loaded from a storage, or restored from a backup are ignored. The table `INTENTS` has a row for
each intent.
"""

from __future__ import annotations

from pyalluxio.journal.entries import UpdateInodeEntry, XAttrStrategy
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.tx import INTENTS, Tx

PREFIX = "pyalluxio.intent."
# Removals of workers are stored in the same way, at the root (`blocks/removals.py`).
REMOVAL_PREFIX = "pyalluxio.worker."
# Set on the root while a backup is being restored (`backup/restore.py`).
RESTORING = "pyalluxio.restoring"
# Set on mount points: the folder that is mounted (`namespace/storage/folder_records.py`).
FOLDER = "pyalluxio.folder"
# Set on the root when a cluster is created (`ops/bootstrap.py`). Without it, a leader before release 0.7 lets every
# user mount with the servers' rights.
SUPERUSER_MOUNTS = f"{FOLDER}.superuser-mounts"
# Set on the root, one for each quota (`quotas.py`); and on pinned inodes, who is charged (`ops/pin_quotas.py`).
QUOTA_PREFIX, PINNER = f"{FOLDER}.quota.", f"{FOLDER}.pinner"
# Set on the root: the trees that still have to be compared with their storages (`stale_trees.py`).
STALE_TREES = f"{FOLDER}.stale-trees"
# Set on mount points: where workers have owned objects, and what was removed there (`leases/history.py`).
LENT_TREES, REMOVED_TREES = f"{FOLDER}.lent-trees", f"{FOLDER}.removed-trees"
# Set on mount points: where the storage has keys that no path can name (`ops/hidden_keys.py`).
HIDDEN_KEYS = f"{FOLDER}.hidden-keys"
# Set on the root: where buckets were asked while a worker may have been away (`leases/history.py`).
BYPASSED_TREES = f"{FOLDER}.bypassed-trees"
# Set on mount points: the folder, if the masters have different ones (`cluster/unshared_folders.py`).
UNSHARED = f"{FOLDER}.unshared"
# Set on mount points: the mark of a folder on a master's own disk (`ufs/local/known_folder.py`).
FOLDER_MARK = f"{FOLDER}.mark"
# Set on the root while it is the default folder: the first worker on the leader's host, and the first on another one.
LOCAL_WORKER, REMOTE_WORKER = f"{FOLDER}.local-worker", f"{FOLDER}.remote-worker"
# Set on the root of a shared cache: the properties of all its hosts (`ops/cache_settings.py`).
CACHE_SETTINGS = f"{FOLDER}.cache-settings"
# Set on folders in buckets: the default ACL under which unread objects were loaded (`inherited_acls.py`).
LOADED_IN_DOUBT = f"{FOLDER}.loaded-in-doubt"
# Set on folders in buckets that were loaded: a checksum of the names in them (`name_sums.py`).
LOADED_NAMES = f"{FOLDER}.loaded-names"
# Set on folders with a TTL, and on hidden files (`ops/acting_user.py`).
ACTING_USER = f"{FOLDER}.acting-user"
# Set on the next version of a file whose name does not fit into a temporary one: that name (`ops/new_permissions.py`).
VERSION_OF = f"{FOLDER}.version-of"
# Set on the hidden file of an append: the version that it extends (`ops/append.py`).
EXTENDS = f"{FOLDER}.extends"
# Set on the folder of a multipart upload: its upload in the bucket (`persist/bucket_uploads.py`).
BUCKET_UPLOAD = f"{FOLDER}.bucket-upload"
# Set on folders of which a child was forgotten (`loaded.py`).
FORGOTTEN = f"{FOLDER}.forgotten"
# When the cluster last wrote the objects of a file or folder without changing its time (`object_times.py`).
STORED_AT = f"{FOLDER}.stored-at"
# Set on files: the version that the under storage has until it has this one (`ops/older_version.py`).
OLDER_VERSION = "pyalluxio.older-version"
# In secure mode, its permissions and those of its folders. Masters before 0.5 hide and ignore this.
OLDER_ACL = f"{OLDER_VERSION}.acl"
# Length and hash of what a worker has stored for a file that is not complete yet.
PUBLISHED = "pyalluxio.published"
# Set on hidden files: the name under which a bucket gets their object (`ops/target_write.py`).
TARGET = f"{PUBLISHED}.target"
OWN_PREFIXES = (PREFIX, REMOVAL_PREFIX, RESTORING, FOLDER, OLDER_VERSION, PUBLISHED)
NUMBER_BITS = 63


def key_of(number: int) -> str:
    """Return the name of an intent's attribute."""
    return f"{PREFIX}{number:016x}"


def text_at(inode: Inode | None, name: str) -> str:
    """Return an attribute as text; "" if it is not set."""
    return inode.xattr.get(name, b"").decode("utf-8", "replace") if inode is not None and inode.xattr else ""


def has_own(xattr: dict[str, bytes]) -> bool:
    """Return whether there is an internal attribute."""
    for key in xattr:  # noqa: SIM110 - three times as fast as `any`, for every change and every status
        if key.startswith(OWN_PREFIXES):
            return True
    return False


def visible(xattr: dict[str, bytes] | None) -> dict[str, bytes] | None:
    """Return the attributes without the internal ones, as clients may see and set them. None means empty."""
    if not xattr or not has_own(xattr):
        return xattr
    return {key: value for key, value in xattr.items() if not key.startswith(OWN_PREFIXES)} or None


def entry_of_begin(inode: Inode, number: int, value: bytes) -> UpdateInodeEntry:
    """Return the entry that begins an intent at an inode."""
    return UpdateInodeEntry(
        id=inode.id,
        creation_time_ms=inode.creation_time_ms,
        xattr={key_of(number): value},
        xattr_update_strategy=XAttrStrategy.UNION_REPLACE,
    )


def entry_of_end(inode: Inode, number: int) -> UpdateInodeEntry:
    """Return the entry that ends an intent."""
    return UpdateInodeEntry(id=inode.id, xattr={key_of(number): b""}, xattr_update_strategy=XAttrStrategy.DELETE_KEYS)


def follow(tx: Tx, entry: UpdateInodeEntry, before: Inode, after: Inode) -> None:
    """Update the table after a change of an inode's attributes."""
    for key in before.xattr or ():
        if key.startswith(PREFIX) and key not in (after.xattr or ()):
            _forget(tx, before.id, key)
    if entry.creation_time_ms is None or entry.xattr_update_strategy is not XAttrStrategy.UNION_REPLACE:
        return
    for key in entry.xattr or ():
        number = _number(key)
        if number is not None:
            tx.put(INTENTS, (after.id, number), True)


def remove(tx: Tx, inode: Inode) -> None:
    """Remove the intents of a deleted inode."""
    for key in inode.xattr or ():
        if key.startswith(PREFIX):
            _forget(tx, inode.id, key)


def _forget(tx: Tx, inode_id: int, key: str) -> None:
    number = _number(key)
    if number is not None:
        tx.delete(INTENTS, (inode_id, number))


def _number(key: str) -> int | None:
    if not key.startswith(PREFIX):
        return None
    try:
        number = int(key[len(PREFIX) :], 16)
    except ValueError:
        return None
    return number if key == key_of(number) and number.bit_length() <= NUMBER_BITS else None
