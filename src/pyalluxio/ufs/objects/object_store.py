"""Under storage on an object store: directories and renames for keys that have neither.

Rules, those of Alluxio 2.9 unless marked as different:

- A directory exists if any key begins with its path and a slash. An empty one is kept by a marker, an empty object.
- An object and a directory of one name: the object hides the directory, unless it is empty, as some tools leave it.
- Objects have no owner and mode; changing them does nothing.
- A rename copies within the store and then deletes. That of a directory takes many requests: a hidden object
  next to the target marks it as unfinished, so that repeating it completes it. Every step can be repeated.
- A rename deletes only the versions that it copied (`Objects.delete_unchanged`, which also says what gap remains), and
  the copies of a directory's files have a condition, so they replace no file that another program has written there.
- Names that are invalid in paths (empty, `.`, `..`, with characters that XML lacks) are not shown here, but
  by `bucket_keys.py`; a directory with
  such a key never counts as empty.
- differs: deleting the last file of a directory does not delete the directory. 2.9 writes markers when it lists
  directories.

Every request takes a round trip and costs money. So the master, which knows what is at a path, has methods that leave
out the checks of the `Ufs` interface: `delete_object`, `mark_directory` and others.
"""

from __future__ import annotations

import asyncio
import functools
import hashlib
import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Iterator, Mapping, Sequence
from contextlib import closing, contextmanager, nullcontext, suppress
from itertools import islice
from tempfile import SpooledTemporaryFile

import msgspec

from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.errors import (
    REFUSALS,
    AlluxioError,
    AlreadyExists,
    DirectoryNotEmpty,
    InvalidArgument,
    NotLeader,
    StorageRefused,
    UfsAccessDenied,
    UfsFileDoesNotExist,
    Unimplemented,
    reworded,
)
from pyalluxio.path import is_temporary
from pyalluxio.ufs import attributes
from pyalluxio.ufs.interface import (
    ABSENT,
    DEFAULT_DIRECTORY,
    DEFAULT_FILE,
    PAGE_ENTRIES,
    Condition,
    ConditionFailed,
    Confirm,
    CreateOptions,
    Entries,
    MkdirOptions,
    TreePage,
    Ufs,
    UfsChecksums,
    UfsReader,
    UfsStatus,
    UfsWriter,
    UnsortedListing,
    without_scheme,
)
from pyalluxio.ufs.key_order import in_key_order
from pyalluxio.ufs.limits import Limiter
from pyalluxio.ufs.objects.bucket_keys import BucketKeys
from pyalluxio.ufs.objects.bucket_listings import BucketListings, OtherOrder
from pyalluxio.ufs.objects.joint_deletes import JointDeletes
from pyalluxio.ufs.objects.key_tree import (
    NOT_IN_XML,
    LeftOut,
    TreeOfKeys,
    directory_status,
    file_status,
    is_name,
    name_of,
    presentable,
    sortable_line,
    statuses_of,
)
from pyalluxio.ufs.objects.objects import Fetched, Objects, Stored, is_marker
from pyalluxio.ufs.objects.passed_parts import BucketUpload, PassedParts
from pyalluxio.ufs.objects.unusual_keys import is_path
from pyalluxio.ufs.reserved_paths import CONFLICTS_FOLDER
from pyalluxio.ufs.sorted_names import SortedNames

log = logging.getLogger(__name__)

UNSORTED_BYTES_MAX = 4 << 20  # of a listing, in memory
COPIES_AT_ONCE = 16
DELETED_AT_ONCE = 1000
COPIES_MAX = 3  # of an object that other programs replace repeatedly while it is renamed

# Gets a renamed object before and after, if its content hash has changed.
OnNewHash = Callable[[Stored, Stored], None]


class ObjectUfs(Ufs):
    """One bucket, or the part below one path, as a tree.

    keeps_parents       a directory that lost its last file gets a marker
    ignored_encryption  says which of the mount's options about encryption have no effect
    """

    is_object_store = True

    def __init__(
        self, root: str, objects: Objects, *, keeps_parents: bool = True, ignored_encryption: str = ""
    ) -> None:
        self._ignored_encryption = ignored_encryption
        self.type_name = objects.type_name
        self.has_current_pages = objects.in_order("") is not None
        self._objects = objects
        self._listings = BucketListings(objects, self._stop_paging)
        self._deletes = JointDeletes(objects)
        self._root = key_of(root)
        self._keeps_parents = keeps_parents
        self.left_out = LeftOut(_below(self._root))

    def keys_below(self, path: str) -> BucketKeys:
        """Return the keys in a directory as they are, also those that are not paths."""
        return BucketKeys(self._objects, self._listings, _below(key_of(path)), is_sorted=self.has_current_pages)

    async def decides_conditions(self, path: str, length_bytes: int | None) -> bool:
        return await self._objects.decides_conditions(key_of(path), length_bytes)

    @property
    def address_for_clients(self) -> str:
        return self._objects.address_for_clients

    @property
    def is_limited(self) -> bool:
        return self._objects.limiter.is_limited

    @property
    def lists_emptied_folders(self) -> bool:
        """Whether a directory stays in its parent's listing after its last key is gone, until `delete_markers`."""
        return self._objects.walks_folders

    def limit(self, limiter: Limiter) -> None:
        """Make all further requests wait for the limits of a mount."""
        self._objects.limiter = limiter

    # --- status ----------------------------------------------------------------------------------------------------

    async def status(self, path: str) -> UfsStatus | None:
        key = key_of(path)
        if key and key == self._root:
            return await self.status_without_object(path) or await self._status_of_root_object()
        found = await self._file(key, self._objects.examine)
        if found is None and not await self._has_below(key) and key:
            return None
        permissions = await self._objects.permissions()
        return directory_status(name_of(key), permissions) if found is None else file_status(found, permissions)

    async def _status_of_root_object(self) -> UfsStatus | None:
        found = await self._file(self._root, self._objects.examine)
        return None if found is None else file_status(found, await self._objects.permissions())

    async def examine(self, path: str) -> Stored | None:
        """Like `object_at`, and also find out whether its hash is an MD5."""
        return await self._objects.examine(key_of(path))

    async def object_at(self, path: str) -> Stored | None:
        return await self._file(key_of(path))

    async def has_file(self, path: str) -> bool:
        return await self._file(key_of(path)) is not None

    async def may_exist(self, path: str) -> bool:
        key = key_of(path)
        if key != self._root and self._objects.lists_any_prefix and not NOT_IN_XML.search(key):
            with suppress(UfsAccessDenied):  # a policy may allow only the prefixes of folders
                return await self._has_prefix(key)
        return True

    async def hides_directory(self, path: str) -> bool:
        """Return whether there are keys below the name of a file."""
        return await self.has_file(path) and await self._has_below(key_of(path))

    async def status_of_written(self, path: str, length_bytes: int, content_hash: str) -> UfsStatus | None:
        key = key_of(path)
        found = Stored(key, length_bytes, None, content_hash, await self._objects.writes_opaque_hashes(key))
        return file_status(found, await self._objects.permissions())

    async def status_without_object(self, path: str) -> UfsStatus | None:
        """Return the status of a path that is known to have no object: that of a directory, or None."""
        return await self.status_of_directory(path) if await self._has_below(key_of(path)) else None

    async def status_of_directory(self, path: str) -> UfsStatus:
        """Return the status that a directory has once any key is in it, without a request."""
        return directory_status(name_of(key_of(path)), await self._objects.permissions())

    async def list(self, path: str) -> list[UfsStatus] | None:
        key = key_of(path)
        prefix = _below(key)
        marker = self._objects.marker(key) if key else ""
        files: dict[str, Stored] = {}
        directories: set[str] = set()
        is_there = not key or key == self._root
        async for page in self._objects.pages(prefix, delimited=True):
            is_there = is_there or bool(page.objects or page.prefixes)
            for found in page.objects:
                name = found.key[len(prefix) :]
                if found.key not in (marker, prefix) and self.left_out.is_shown(name, found.key):
                    files[name] = found
            for common in page.prefixes:
                name = common[len(prefix) : -1]
                if self.left_out.is_shown(name, common):
                    directories.add(name)
        if not is_there:
            return None
        for name in directories & files.keys():
            self.left_out.note_twins(prefix + name, is_empty=not files[name].length_bytes)
            if files[name].length_bytes:
                directories.discard(name)
            else:
                del files[name]
        permissions = await self._objects.permissions()
        children = [file_status(found, permissions) for found in files.values()]
        children += [directory_status(name, permissions) for name in directories]
        children.sort(key=lambda child: child.name)
        return children

    async def children(self, path: str, after: str = "") -> AsyncIterator[Entries]:
        if self.has_current_pages:
            async for page in self.tree(path, recursive=False, after=after):
                if page.entries:
                    yield page.entries
        else:
            async for part in self._sorted_children(path, after):
                yield part

    async def _sorted_children(self, path: str, after: str) -> AsyncIterator[Entries]:
        """Yield the children of a directory whose listing may have any order, and may not fit into memory."""
        key = key_of(path)
        prefix, marker = _below(key), self._objects.marker(key) if key else ""
        is_there = not key or key == self._root
        with SpooledTemporaryFile(UNSORTED_BYTES_MAX, prefix="alluxio-names-") as lines:
            async for page in self._objects.pages(prefix, delimited=True):
                is_there = is_there or bool(page.objects or page.prefixes)
                for found in (*page.objects, *(Stored(common, 0) for common in page.prefixes)):
                    name = found.key[len(prefix) :].removesuffix("/")
                    if found.key not in (marker, prefix) and self.left_out.is_shown(name, found.key):
                        lines.write(sortable_line(name, found))
                    elif found.key == prefix and found.length_bytes:
                        self.left_out.note_key(prefix)
            if not is_there:
                raise UfsFileDoesNotExist(f"Under storage directory {path} does not exist.")
            lines.seek(0)
            by_name = await asyncio.to_thread(SortedNames, map(bytes.decode, lines))
        with closing(by_name):
            statuses = statuses_of(by_name, await self._objects.permissions(), self.left_out)
            wanted = (entry for entry in in_key_order(statuses) if entry[0] > after)
            while part := await asyncio.to_thread(lambda: [*islice(wanted, PAGE_ENTRIES)]):
                yield part

    async def tree(self, path: str, *, recursive: bool = True, after: str = "") -> AsyncIterator[TreePage]:
        """Yield what a directory contains; a whole tree is one listing, with a request for a thousand objects."""
        if self.has_current_pages:
            try:
                async for page in self._tree_of_keys(path, recursive, after):
                    after = page.entries[-1][0] if page.entries else after
                    yield page
                return
            except OtherOrder as reason:
                self._listings.distrust(reason)
            except UnsortedListing as error:
                self.has_broken_order = True
                self._listings.distrust(error)
                raise
        async for page in super().tree(path, recursive=recursive, after=after):
            yield page

    async def _tree_of_keys(self, path: str, recursive: bool, after: str) -> AsyncIterator[TreePage]:
        key = key_of(path)
        tree = TreeOfKeys(_below(key), after, await self._objects.permissions(), self.left_out)
        is_there = not key or key == self._root or bool(after)
        pages = self._listings.in_order(_below(key), after, delimited=not recursive)
        while (page := await anext(pages, None)) is not None:
            is_there = is_there or bool(page.objects or page.prefixes)
            if is_there:  # some services begin with an empty page although more follow
                yield TreePage(tree.entries(page), is_last=page.is_last)
            if recursive and not page.is_last and tree.skip_to is not None:  # a whole data set may lie below `a//`
                pages = self._listings.in_order(_below(key), tree.skip_to, delimited=False)
        if not is_there:
            raise UfsFileDoesNotExist(f"Under storage directory {path} does not exist.")

    def _stop_paging(self) -> None:
        self.has_current_pages = False

    async def list_recursive(self, path: str) -> AsyncIterator[tuple[str, UfsStatus]]:
        """Yield (path relative to `path`, status) below a directory, including hidden keys.

        Callers that delete a directory use this to find all of its content: for a hidden key, the first invalid name
        and the rest are returned as one name with quoted slashes.
        """
        key = key_of(path)
        permissions = await self._objects.permissions()
        prefix = _below(key)
        above: list[str] = []  # the directories of the last key, for comparison with the next
        async for page in self._listings.below(prefix):
            for found in page.objects:
                *parents, name = presentable(found.key[len(prefix) :].split("/"))
                common = 0
                while common < min(len(above), len(parents)) and above[common] == parents[common]:
                    common += 1
                for depth in range(common, len(parents)):
                    yield "/".join(parents[: depth + 1]), directory_status(parents[depth], permissions)
                above = parents
                if name:
                    yield "/".join([*parents, name]), file_status(found, permissions, name)

    async def _file(self, key: str, look_up: Callable[[str], Awaitable[Stored | None]] | None = None) -> Stored | None:
        """Return the object of a file; an empty one above others is a directory."""
        if not key or NOT_IN_XML.search(key):
            return None
        try:
            found = await (look_up or self._objects.head)(key)
        except UfsAccessDenied:
            if key != self._root:
                raise
            return None  # credentials for `team/*` do not cover the key `team`
        if found is not None and not found.length_bytes and await self._has_below(key):
            return None
        return found

    async def _needed(self, path: str) -> Stored:
        """Return the source of a rename."""
        found = await self._file(key_of(path), self._objects.head_for_copy)
        if found is None:
            raise await self._no_file(path)
        return found

    async def _no_file(self, path: str) -> UfsFileDoesNotExist:
        is_directory = await self._has_below(key_of(path))
        return UfsFileDoesNotExist(
            f"Under storage path {path} {'is a directory, not a file' if is_directory else 'does not exist'}."
        )

    async def _has_below(self, key: str) -> bool:
        return await self._has_prefix(_below(key))

    async def _has_prefix(self, prefix: str) -> bool:
        async for page in self._listings.below(prefix, page_max=1):
            if page.objects:
                return True
        return False

    # --- content ---------------------------------------------------------------------------------------------------

    async def open_reader(self, path: str, offset: int = 0, length: int | None = None) -> UfsReader:
        key = key_of(path)
        reader = await self._objects.open_reader(key, offset, length) if key else None
        if reader is None:
            raise await self._no_file(path)
        return reader

    async def open_described(self, path: str, offset: int, length: int) -> tuple[UfsReader, Fetched | None]:
        """Return `open_reader`, and the object with its attributes; see `Objects.open_described`."""
        key = key_of(path)
        reader, described = await self._objects.open_described(key, offset, length) if key else (None, None)
        if reader is None:
            raise await self._no_file(path)
        return reader, described

    async def open_continued(self, found: Stored, start: bytes, offset: int, length: int) -> UfsReader | None:
        """See `Objects.open_continued`."""
        return await self._objects.open_continued(found, start, offset, length)

    async def fetch(self, path: str, length_max: int, *, with_attributes: bool) -> Fetched | None:
        """Return the object at a path, with its content if that is short; see `Objects.fetch`."""
        return await self._objects.fetch(key_of(path), length_max, with_attributes=with_attributes)

    async def create(self, path: str, options: CreateOptions = DEFAULT_FILE) -> UfsWriter:
        key = _writable(path)
        if self.type_name != "s3" and not is_path(key):
            raise InvalidArgument(f"{path!r} cannot be stored: only S3 takes names with control characters.")
        if not options.create_parents:
            await self._check_parent(key, path)
        self.require_encryption()
        kept = attributes.of_xattr(options.xattr, key)
        if options.extended_hash is not None:
            return await self._objects.create_grown(key, options.length_bytes, kept, options.extended_hash)
        return await self._objects.create(key, options.length_bytes, kept)

    async def passed_parts(self) -> PassedParts:
        """Return the requests for the parts of the S3 endpoint. Raises Unimplemented: the service has other rules."""
        if (service := await self._objects.passed_parts()) is None:
            raise Unimplemented(f"This {self.type_name} service does not take all parts that Amazon S3 takes.")
        return service

    async def begin_parts(self, path: str, kept: attributes.Attributes, *, is_gapless: bool) -> BucketUpload:
        """See `PassedParts.begin`."""
        self.require_encryption()
        return await (await self.passed_parts()).begin(_writable(path), kept, is_gapless=is_gapless)

    async def abort_parts(self, path: str, upload_id: str) -> None:
        """See `PassedParts.abort`."""
        await (await self.passed_parts()).abort(BucketUpload(key_of(path), upload_id))

    async def drop_parts(self, path: str, upload_id: str) -> None:
        """Abort an upload that no writer of this process owns; after a failure, go on in the background."""
        await self._objects.abort_upload(key_of(path), upload_id)

    @property
    def encryption(self) -> Mapping[str, str]:
        """The `object_options` that the mount gives new objects."""
        return self._objects.encryption_options

    def require_encryption(self) -> None:
        """Raise StorageRefused if a new object would not be encrypted as the mount's options say."""
        if self._ignored_encryption:
            raise StorageRefused(self._ignored_encryption)

    async def default_encryption(self) -> Mapping[str, str]:
        return await self._objects.default_encryption()

    async def writes_opaque_hashes(self) -> bool:
        """Return `is_hash_opaque` of the next object, as far as that is known without a request."""
        return await self._objects.writes_opaque_hashes(None)

    async def describe(self, path: str, *, with_tags: bool = False) -> UfsStatus | None:
        described = await self._objects.describe(key_of(path), with_tags=with_tags)
        if described is None:
            return None
        status = file_status(described[0], await self._objects.permissions())
        return msgspec.structs.replace(status, xattr=attributes.as_xattr(described[1]))

    async def checksums(self, path: str) -> UfsChecksums | None:
        return await self._objects.checksums(key_of(path))

    async def set_tags(self, path: str, tags: Mapping[str, str]) -> None:
        await self._objects.set_tags(key_of(path), tags)

    async def delete_file(self, path: str) -> bool:
        key = key_of(path)
        found = await self._file(key)
        if found is None:
            if key and not await self._has_below(key):
                return False
            raise InvalidArgument(f"Cannot delete {path} as a file: it is a directory.")
        await self._objects.delete([key])
        await self._keep_parent(key)
        return True

    async def delete_version(self, path: str, length_bytes: int, content_hash: str | None) -> Stored | None:
        """Like `delete_object`, but another version stays, and is returned."""
        return await self._deletes.delete(Stored(_writable(path), length_bytes, None, content_hash))

    async def delete_object(self, path: str) -> None:
        """Delete the object with exactly this key, if there is one; its directory may vanish with it."""
        await self._objects.delete([_writable(path)])

    async def _keep_parent(self, key: str) -> None:
        if not is_temporary(f"/{key}"):
            await self.keep_parent(f"/{key}")

    async def keep_parent(self, path: str) -> None:
        """Keep the directory of a deleted object, if it was the last one there."""
        parent = key_of(path).rpartition("/")[0]
        is_ours = parent == self._root or parent.startswith(_below(self._root))
        is_internal = is_temporary(f"/{parent}") or CONFLICTS_FOLDER in parent.split("/")
        if not parent or not is_ours or not self._keeps_parents or is_internal:
            return
        if not await self._has_below(parent):
            await self._objects.put(self._objects.marker(parent), b"")

    async def rename_file(
        self, source: str, target: str, *, condition: Condition | None = None, on_new_hash: OnNewHash | None = None
    ) -> None:
        found = await self._needed(source)
        key = _writable(target)
        if key == found.key:
            return
        there = await self._objects.head(key)
        if (there is None or not there.length_bytes) and await self._has_below(key):
            raise AlreadyExists(f"Cannot rename {source} to {target}: the target is a directory.")
        is_copied = _is_same(found, there)
        if condition is not None and not is_copied:
            condition.check(target, None if there is None else there.content_hash or "")
        await self._move(found, key, condition, on_new_hash, is_copied=is_copied)
        with after_copies():
            await self._keep_parent(found.key)

    async def object_to_move(
        self, source: str, target: str, known: Stored | None = None, *, may_be_directory: bool
    ) -> Stored:
        """Return the object of a file for `move_object`, which is looked up unless it is `known`; changes nothing.

        Raises:   UfsFileDoesNotExist.  AlreadyExists: with `may_be_directory`, if there are keys below the target.
        """
        found, key = known or await self._needed(source), _writable(target)
        if key == found.key or (may_be_directory and await self._has_below(key)):
            raise AlreadyExists(f"Cannot rename {source} to {target}: the target exists.")
        return found

    async def move_object(
        self, found: Stored, target: str, condition: Condition | None, on_new_hash: OnNewHash
    ) -> UfsStatus | None:
        """Rename an object without a look at its target; its old directory may vanish with it.

        Returns the status of the new object; None if another program has replaced the old one meanwhile.

        Raises:   ConditionFailed.
        """
        key = _writable(target)
        moved = await self._move(found, key, condition, on_new_hash, is_copied=False)
        return None if moved is None else file_status(moved, await self._objects.permissions(), name_of(key))

    async def _move(
        self, found: Stored, key: str, condition: Condition | None, on_new_hash: OnNewHash | None, *, is_copied: bool
    ) -> Stored | None:
        """Copy an object and delete it; return its version afterwards, or None if it was replaced meanwhile."""
        rehashed: dict[Stored, Stored] = {}
        if not is_copied:
            needs_hash = on_new_hash is not None or not is_temporary(f"/{found.key}")  # a second copy names the first
            await self._copy(found, key, rehashed.__setitem__ if needs_hash else None, condition)
        replaced: set[str] = set()
        with after_copies():
            if is_temporary(f"/{found.key}"):  # no other program writes these
                await self._objects.delete([found.key])
            else:
                replaced = await self._delete_copied([found], found.key, key, rehashed, None)
        _report_hashes(rehashed, replaced, on_new_hash)
        return None if replaced else rehashed.get(found, found)

    async def _copy(
        self, source: Stored, key: str, on_new_hash: OnNewHash | None, condition: Condition | None = None
    ) -> None:
        content_hash = await self._objects.copy(source, key, condition=condition)
        if on_new_hash is None:
            return
        with suppress(AlluxioError):  # the copy is done; with an unknown hash, it only looks replaced later
            if content_hash is None:
                there = await self._objects.head(key)
                content_hash = there.content_hash if there and there.length_bytes == source.length_bytes else None
            if content_hash not in (None, source.content_hash):
                is_opaque = source.is_hash_opaque or await self._objects.writes_opaque_hashes(key)
                on_new_hash(source, Stored(key, source.length_bytes, None, content_hash, is_opaque))

    # --- directories -----------------------------------------------------------------------------------------------

    async def make_directory(self, path: str, options: MkdirOptions = DEFAULT_DIRECTORY) -> bool:
        key = _writable(path) if key_of(path) else ""
        if not key or await self._is_directory(key, path):
            return False
        missing = [key]
        if options.create_parents:
            parent = key.rpartition("/")[0]
            while parent and missing[-1] != self._root and not await self._is_directory(parent, path):
                missing.append(parent)
                parent = parent.rpartition("/")[0]
        else:
            await self._check_parent(key, path)
        for directory in reversed(missing):
            await self._objects.put(self._objects.marker(directory), b"")
        return True

    async def mark_directory(self, path: str, *, may_be_file: bool, xattr: Mapping[str, bytes] | None = None) -> None:
        """Store the marker of a directory, whether or not it and its parents exist. In S3 it gets these attributes.

        Raises:   AlreadyExists: with `may_be_file`, if it is one.
        """
        if not key_of(path):
            return
        key = _writable(path)
        if may_be_file and await self._file(key) is not None:
            raise AlreadyExists(f"Cannot make directory {path}: {key} is a file.")
        kept = attributes.of_xattr(xattr) if xattr and self.type_name == "s3" else attributes.NO_ATTRIBUTES
        try:
            await self._objects.put(self._objects.marker(key), b"", attributes=kept)
        except UfsAccessDenied:
            if kept.requested or not await self._has_below(key):  # one that exists needs no right to write
                raise

    async def unmark_directory(self, path: str) -> None:
        """Delete the marker of a directory that has content."""
        key = _writable(path)
        # SeaweedFS ignores the slash, and would delete a file that has replaced the directory. It may not be known yet.
        if await self._file(key) is None or (await self._has_below(key) and not self._objects.walks_folders):
            await self._objects.delete([self._objects.marker(key)])

    async def delete_markers(self, path: str) -> None:
        """Delete the objects that keep an empty directory, and nothing in it; its parent may vanish with them."""
        key = _writable(path)
        if await self._file(key) is not None:
            raise InvalidArgument(f"Cannot delete {path} as a directory: it is a file.")
        await self._objects.delete([_below(key), key])  # the second is an empty object of that name

    async def _is_directory(self, key: str, wanted: str) -> bool:
        """Return whether a key is a directory. Raises AlreadyExists: it is a file."""
        if await self._file(key) is not None:
            raise AlreadyExists(f"Cannot make directory {wanted}: {key} is a file.")
        return await self._has_below(key)

    async def _check_parent(self, key: str, path: str) -> None:
        parent = key.rpartition("/")[0]
        if parent in ("", self._root) or key == self._root:
            return
        if await self._file(parent) is not None:
            raise AlreadyExists(f"Cannot make {path}: {parent} is a file.")
        if not await self._has_below(parent):
            raise UfsFileDoesNotExist(f"Under storage path {parent} does not exist.")

    async def delete_directory(
        self,
        path: str,
        *,
        recursive: bool = False,
        confirm: Confirm | None = None,
        keeps_parent: bool = True,
        may_delete: Callable[[str, UfsStatus], bool] | None = None,
    ) -> bool:
        """may_delete  gets each file as `list_recursive` yields it; False ends the call with ConditionFailed"""
        key = key_of(path)
        if key and await self._file(key) is not None:
            raise InvalidArgument(f"Cannot delete {path} as a directory: it is a file.")
        is_there = False
        own = {key, f"{key}/", self._objects.marker(key)} if key else set()
        async for page in self._listings.below(_below(key)):
            keys = [found.key for found in page.objects]
            is_there = is_there or bool(keys)
            if not recursive and not own.issuperset(keys):
                raise DirectoryNotEmpty(f"Cannot delete {path}: the directory is not empty in the under storage.")
            if keys:
                await _ask(confirm)
                if may_delete is None:
                    await self._objects.delete(keys)
                else:
                    await self._delete_permitted(_below(key), page.objects, may_delete)
        await self._delete_all(await self._listings.emptied_folders(_below(key)), confirm)
        if key and (is_there or self.lists_emptied_folders):
            await self._objects.delete([key])  # an empty object of that name, or an emptied folder
        if key and is_there and keeps_parent:
            await self._keep_parent(key)
        return is_there

    async def _delete_permitted(
        self, prefix: str, page: Sequence[Stored], may_delete: Callable[[str, UfsStatus], bool]
    ) -> None:
        permissions = await self._objects.permissions()

        def is_permitted(found: Stored) -> bool:
            names = presentable(found.key[len(prefix) :].split("/"))
            return not names[-1] or may_delete("/".join(names), file_status(found, permissions))

        if not all(map(is_permitted, page)) or await self._objects.delete_listed(page):
            raise ConditionFailed(f"Another program has written below {prefix} while that was being deleted.")

    async def is_rename_under_way(self, source: str, target: str) -> bool:
        return await self._objects.head(_sign_of_rename(key_of(source), _writable(target))) is not None

    async def rename_directory(
        self, source: str, target: str, *, confirm: Confirm | None = None, on_new_hash: OnNewHash | None = None
    ) -> None:
        """Move a directory with its content; continues an interrupted move of the same directory.

        First everything is copied. Then exactly these versions are deleted, since other programs may write to the old
        directory meanwhile, and finally the mark of the unfinished rename. If it fails before the first deletion, the
        copies are removed again. The list of old objects is kept in memory, about 300 MB for a million.

        Raises:   AlreadyExists: the target exists, or another program has taken the new name of a file meanwhile.
        """
        old, new = key_of(source), _writable(target)
        if new == old or new.startswith(_below(old)):
            raise InvalidArgument(
                f"Cannot rename {source} to {target}: the target is the directory itself or inside it."
            )
        sign = _sign_of_rename(old, new)
        goes_on = await self._objects.head(sign) is not None
        if not goes_on:
            if await self._file(old) is not None or not await self._has_below(old):
                raise UfsFileDoesNotExist(f"Under storage path {source} is not a directory.")
            if await self._objects.head(new) is not None or await self._has_below(new):
                raise AlreadyExists(f"Cannot rename {source} to {target}: the target exists.")
            await self._objects.put(sign, old.encode(), condition=ABSENT)
        copied: list[Stored] = []
        rehashed: dict[Stored, Stored] = {}
        try:
            async for page in self._listings.below(_below(old)):
                await _ask(confirm)
                copied += page.objects
                await self._copy_all(old, new, page.objects, goes_on, rehashed.__setitem__)
        except NotLeader:
            raise  # the next leader continues
        except AlluxioError as error:
            with (
                after_copies(),
                _saying(f"{source} is whole, but copies of some of its files stay at {target}: delete them."),
            ):
                if not goes_on:
                    await self._remove_copies(old, new, copied, confirm)
                    await self._objects.delete([sign])
            progress = f"Some files are at {target} already." if goes_on else "Nothing was renamed."
            with after_copies() if goes_on else nullcontext(), _saying(progress):
                raise error
        # Each folder's marker comes after its content, so that the folder exists until everything in it is deleted.
        copied.sort(key=lambda found: found.key, reverse=True)
        with after_copies():
            _report_hashes(rehashed, await self._delete_copied(copied, old, new, rehashed, confirm), on_new_hash)
            await self._delete_all(await self._listings.emptied_folders(_below(old)), confirm)
            await self._objects.delete([old])  # an empty object of that name
            await self._keep_parent(old)
            await self._objects.delete([sign])

    async def _delete_copied(
        self, copied: Sequence[Stored], old: str, new: str, rehashed: dict[Stored, Stored], confirm: Confirm | None
    ) -> set[str]:
        """Delete the objects that were copied from `old` to `new`; copy those again that were replaced meanwhile.

        Returns the keys of the replaced ones. `rehashed` has the copies whose hash is not that of their source.
        """
        replaced: set[str] = set()
        left: list[Stored] = []

        async def copy_again(found: Stored, earlier_copy: Stored) -> Stored | None:
            target = new + found.key[len(old) :]
            try:
                await self._copy(found, target, rehashed.__setitem__, Condition(earlier_copy.content_hash))
            except ConditionFailed:
                left.append(found)
                return None
            return found

        for copies in range(1, COPIES_MAX + 1):
            changed: list[Stored] = []
            for begin in range(0, len(copied), DELETED_AT_ONCE):
                await _ask(confirm)
                with _saying(f"The copy {new} is complete; delete what is left of {old} when that is allowed."):
                    changed += await self._objects.delete_unchanged(copied[begin : begin + DELETED_AT_ONCE])
            if not changed:
                break
            replaced.update(found.key for found in changed)
            if copies < COPIES_MAX:
                earlier = {found.key: rehashed.get(found, found) for found in copied if found.key in replaced}
                steps = [functools.partial(copy_again, found, earlier[found.key]) for found in changed]
                copied = [found for found in await in_parallel(steps, COPIES_AT_ONCE) if found is not None]
        for found in (*left, *changed):
            log.warning(
                "%s stays in the under storage, although it was renamed to %s: another program keeps replacing "
                "it, or has written to both names. Its newest version is at the old name only.",
                found.key,
                new + found.key[len(old) :],
            )
        return replaced

    async def _remove_copies(self, old: str, new: str, copied: Sequence[Stored], confirm: Confirm | None) -> None:
        """Delete the copies of a failed rename, but no objects that another program has written there."""

        async def own(found: Stored) -> str:
            target = new + found.key[len(old) :]
            if is_marker(found):
                return target
            there = await self._objects.head(target)
            is_ours = there is not None and (_is_same(found, there) or await self._objects.is_copy(found, there))
            return target if is_ours else ""

        targets = await in_parallel([functools.partial(own, found) for found in copied], COPIES_AT_ONCE)
        await self._delete_all([target for target in targets if target], confirm)

    async def _delete_all(self, keys: Sequence[str], confirm: Confirm | None) -> None:
        for begin in range(0, len(keys), DELETED_AT_ONCE):
            await _ask(confirm)
            await self._objects.delete(keys[begin : begin + DELETED_AT_ONCE])

    async def _copy_all(
        self, old: str, new: str, objects: Sequence[Stored], goes_on: bool, on_new_hash: OnNewHash
    ) -> None:
        async def copy(found: Stored) -> None:
            target = new + found.key[len(old) :]
            try:
                await copy_over(found, target, await self._objects.head(target) if goes_on else None)
            except ConditionFailed:  # the object there may be a late copy of an earlier attempt
                await copy_over(found, target, await self._objects.head(target))

        async def copy_over(found: Stored, target: str, there: Stored | None) -> None:
            if there is not None and not _is_same(found, there) and not await self._objects.is_copy(found, there):
                raise AlreadyExists(
                    f"Cannot rename {old} to {new}: another program has written {target} since the rename began. "
                    "Move that object elsewhere, and rename again."
                )
            if there is None or not _is_same(found, there):
                await self._copy(found, target, on_new_hash, ABSENT if there is None else Condition(there.content_hash))

        # Services that store objects in a file system create no marker for a folder that already has content.
        for found in objects:
            if found.key.endswith("/") and not found.length_bytes:
                await self._objects.put(new + found.key[len(old) :], b"")
        files = [found for found in objects if found.length_bytes or not found.key.endswith("/")]
        await in_parallel([functools.partial(copy, found) for found in files], COPIES_AT_ONCE)

    # --- attributes without objects --------------------------------------------------------------------------------

    async def set_owner(self, path: str, owner: str, group: str) -> None:
        await self._check_there(path)

    async def set_mode(self, path: str, mode: int, *, sticky: bool | None = None) -> None:
        await self._check_there(path)

    async def _check_there(self, path: str) -> None:
        if await self.status(path) is None:
            raise UfsFileDoesNotExist(f"Under storage path {path} does not exist.")

    async def space(self) -> tuple[int, int]:
        return -1, -1

    async def close(self) -> None:
        await self._objects.close()


@contextmanager
def after_copies() -> Iterator[None]:
    """Mark the errors of a rename whose target has copies by now."""
    try:
        yield
    except AlluxioError as error:
        error.leaves_copies = True
        raise


@contextmanager
def _saying(progress: str) -> Iterator[None]:
    """Add what was done so far to a final error, after which no one completes the operation."""
    try:
        yield
    except REFUSALS as error:
        raise reworded(error, f"{error} {progress}") from None


def _report_hashes(rehashed: Mapping[Stored, Stored], replaced: set[str], on_new_hash: OnNewHash | None) -> None:
    """Report the copies that got a new hash. That of a replaced object may have its new content: it is left out."""
    for before, after in rehashed.items():
        if on_new_hash is not None and before.key not in replaced:
            on_new_hash(before, after)


async def _ask(confirm: Confirm | None) -> None:
    if confirm is not None:
        await confirm()


def key_of(path: str) -> str:
    """Return the key of `scheme://bucket/key` or `/key`, without slashes at its ends; empty for the bucket itself."""
    plain = without_scheme(path)
    if not plain.startswith("/"):
        raise InvalidArgument(f"The under storage path {path!r} is not absolute; write s3://bucket/folder.")
    return plain.strip("/")


def _writable(path: str) -> str:
    """Return the key to write for a path. Raises InvalidArgument: it could not be found again."""
    key = key_of(path)
    if not all(is_name(name) for name in key.split("/")):
        raise InvalidArgument(
            f"{path!r} cannot be stored as an object: a name in it is empty, `.` or `..`, or has a control character."
        )
    return key


def _below(key: str) -> str:
    return f"{key}/" if key else ""


def _is_same(one: Stored, other: Stored | None) -> bool:
    """Return whether two objects certainly have the same content."""
    return (
        other is not None
        and one.content_hash is not None
        and (one.length_bytes, one.content_hash) == (other.length_bytes, other.content_hash)
    )


def _sign_of_rename(old: str, new: str) -> str:
    """Return the key of the object next to `new` that marks it as an unfinished copy of `old`."""
    mark = hashlib.sha256(f"{old}\0{new}".encode()).hexdigest()[:16].upper()
    return f"{_below(new.rpartition('/')[0])}.alluxio_rename.alluxio.0x{mark}.tmp"
