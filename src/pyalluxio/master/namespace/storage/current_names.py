"""What a change may take from the namespace instead of asking a bucket again.

The rule: whether a name is a file, a directory or free is taken from the namespace, as long as a client's lookup would
be answered from it, too. So each name is asked for once within its maximum age, by whichever call needs it first.

That saves only checks whose wrong answer destroys nothing. If another program has just made a folder of a free name,
the bucket ends up with both, as if that program had come second. Which version of an object is copied, replaced on a
condition, or deleted after its copy is always decided by the bucket.

Many programs write a file under a temporary name, and rename it at once. A copy has to repeat the encryption and the
storage class of its source, which a HEAD shows. But if a worker has just stored the object without any options, the
copy needs none either, and its condition on the source's ETag shows whether that is still the same object.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from itertools import islice

from pyalluxio import path as paths
from pyalluxio.errors import InvalidPath
from pyalluxio.journal.entries import PERSISTED
from pyalluxio.master.commit.path_locks import PathLocks
from pyalluxio.master.namespace.storage.published_files import PublishedFiles
from pyalluxio.master.ops import older_version
from pyalluxio.master.ops.context import ReadContext
from pyalluxio.master.ops.forget_vanished import is_under_way
from pyalluxio.master.state.inode import Inode
from pyalluxio.master.state.inode_tree import children_first, inode_at, lookup
from pyalluxio.master.state.tx import EDGES
from pyalluxio.ufs import attributes, content_types
from pyalluxio.ufs.objects.objects import Stored
from pyalluxio.ufs.stored_etag import ETAG

# Paths below a directory among which a stored file is sought. Parallel deletions have locked the first ones.
EXAMINED_MAX = 64
# Another program can store the same bytes again with other options, which an ETag need not show.
JUST_WRITTEN_MS = 10_000


class CurrentNames:
    """The names that a change may rely on.

    is_young      whether the last answer about a path still counts
    listed_after  the files after a path in its directory, as far as one kept page that still counts shows them
    """

    def __init__(
        self,
        view: Callable[[], AbstractContextManager[ReadContext]],
        locks: PathLocks,
        is_young: Callable[[ReadContext, str], bool],
        listed_after: Callable[[ReadContext, str], Iterable[str]],
        published: PublishedFiles,
    ) -> None:
        self._view = view
        self._locks = locks
        self._is_young = is_young
        self._listed_after = listed_after
        self._completed_ms = published.completed_ms

    def is_current(self, path: str) -> bool:
        """Return whether the storage has at a path what the namespace shows there: a file, a directory or nothing."""
        with self._view() as context:
            try:
                inode = lookup(context.tx, path).inode
            except InvalidPath:
                return False
            return (inode is None or _is_stored(inode)) and self._is_young(context, path)

    def take_just_written(self, path: str, key: str) -> Stored | None:
        """Return a file's object in S3 as the source of a copy, if it was just stored without attributes; only once."""
        with self._view() as context:
            inode = inode_at(context.tx, path)
            # A comparison that finds the object written again gives the file a later time.
            if inode is None or self._completed_ms.pop(inode.id, None) != inode.last_modified_ms:
                return None
            if not 0 <= context.now_ms - inode.last_modified_ms < JUST_WRITTEN_MS or not self._is_young(context, path):
                return None
        content_hash, xattr = older_version.hash_in(inode.ufs_fingerprint), inode.xattr or {}
        # An ETag under a KMS key has a suffix here, like that of an upload in parts.
        is_md5 = xattr.get(ETAG) == content_hash.encode() and content_hash.isalnum()
        if not is_md5 or not inode.length_bytes or attributes.of_object(xattr) or paths.is_temporary(path):
            return None
        is_untyped = not content_types.by_name(key)
        return Stored(key, inode.length_bytes, None, content_hash, copy_arguments=(), is_untyped=is_untyped)

    def has_stored_sibling(self, removed: str) -> bool:
        """Return whether the object of another file keeps the directory of a path that has just left its bucket.

        A locked file does not count. Otherwise the deletions of the last two files could each rely on the other.
        """
        directory = paths.parent(removed)
        with self._view() as context:
            top, mounts = inode_at(context.tx, directory), context.mounts

            def counts(path: str) -> bool:
                is_settled = not (paths.is_temporary(path) or self._locks.is_held(path))
                return is_settled and mounts.mount_of(path) == mounts.mount_of(directory)

            if top is None:
                return False
            loaded = islice(children_first(context.tx, top, directory), EXAMINED_MAX)
            listed = islice(self._listed_after(context, removed), EXAMINED_MAX)
            return any(
                not inode.is_directory and _is_stored(inode) and counts(path) and self._is_young(context, path)
                for path, inode in loaded
            ) or any(counts(path) and context.tx.get(EDGES, (top.id, paths.name(path))) is None for path in listed)


def _is_stored(inode: Inode) -> bool:
    is_settled = inode.is_directory or not is_under_way(inode)
    return inode.persistence_state == PERSISTED and bool(inode.ufs_fingerprint) and is_settled
