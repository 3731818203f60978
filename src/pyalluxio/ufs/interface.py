"""The interface of all under storages: what masters and workers need from a local disk, an object store or HDFS.

Rules for every implementation (`tests/contract/test_ufs.py` checks them):

- A path is the full path of the store, with or without its scheme: `/data/a` and `file:///data/a` are one file.
- A missing path is a normal result of queries and deletions (`status`, `list`, `delete_file`), and
  `UfsFileDoesNotExist` where its content or attributes are needed.
- A file appears under its name complete or not at all: its content becomes visible when the writer is closed.
- A `Condition` is decided by the store in the step that gives a file its name. A store that cannot do that compares
  right before this step, and calls `warn_of_gap`.
- Errors are `UfsFileDoesNotExist`, `AlreadyExists`, `DirectoryNotEmpty`, `InvalidArgument` and the final ones in
  `errors.REFUSALS`. Only a `UfsError` may pass.
"""

from __future__ import annotations

import functools
import logging
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from operator import itemgetter
from types import TracebackType

from msgspec import Struct, field

from pyalluxio.errors import AlluxioError, AlreadyExists, UfsError, UfsFileDoesNotExist
from pyalluxio.ufs.checksums import CRC32C, MD5, Checksum

log = logging.getLogger(__name__)

MODE_UNKNOWN = -1
PAGE_ENTRIES = 1000

# Raises an error if the caller may no longer change the storage.
Confirm = Callable[[], Awaitable[None]]


class UfsStatus(Struct, frozen=True, gc=False):
    """What the store reports about one file or directory."""

    name: str  # the last component; empty for the root of a store
    is_directory: bool
    length_bytes: int = 0
    owner: str = ""
    group: str = ""
    mode: int = MODE_UNKNOWN  # the nine permission bits
    last_modified_ms: int | None = None
    content_hash: str | None = None  # None for directories
    xattr: Mapping[str, bytes] = field(default_factory=dict)
    is_hash_opaque: bool = False  # because of the encryption, it is not an MD5 even if it looks like one
    stamp: str = ""  # of a file in a folder; see `fingerprint.py`
    link: str = ""  # of a symbolic link to a directory; likewise


# Positions in key order, see `key_order`, and statuses.
Entries = list[tuple[str, UfsStatus]]


class UfsChecksums(Struct, frozen=True):
    """What a store says about all bytes of one version of a file, in hex; "" if nothing. It may be mistaken."""

    length_bytes: int
    content_hash: str
    crc32c: str = ""
    md5: str = ""
    other: Checksum | None = None  # by any algorithm

    @property
    def best(self) -> Checksum | None:
        """The one that is quickest to compare."""
        if self.crc32c:
            return Checksum(CRC32C, self.crc32c)
        return self.other or (Checksum(MD5, self.md5) if self.md5 else None)


class TreePage(Struct):
    """A part of a tree, in key order.

    entries     what was found
    unreadable  positions of directories whose content, or the rest of it, is missing here, with the reason
    """

    entries: Entries = field(default_factory=list)
    unreadable: dict[str, str] = field(default_factory=dict)
    is_last: bool = False  # False if that is not known


class ConditionFailed(AlreadyExists):
    """A `Condition` does not hold; nothing was changed."""


class Condition(Struct, frozen=True, gc=False):
    """What must be at a path for a write to take place.

    content_hash  the file with this hash, as in `UfsStatus`; None: no file, see `ABSENT`
    """

    content_hash: str | None = None

    def check(self, path: str, current_hash: str | None) -> None:
        """Raise ConditionFailed unless this holds for the file with that hash; None stands for no file."""
        if current_hash != self.content_hash:
            raise self.failure(path)

    def failure(self, path: str) -> ConditionFailed:
        if self.content_hash is None:
            return ConditionFailed(f"{path} exists in the under storage.")
        return ConditionFailed(f"{path} is no longer version {self.content_hash} in the under storage.")


ABSENT = Condition()


def warn_of_gap(store: str, condition: Condition) -> None:
    """Log that a store does not decide this kind of condition; once for each store and kind."""
    _warn_of_gap(store, "create only if absent" if condition == ABSENT else "replace only this version")


@functools.lru_cache(maxsize=1024)
def _warn_of_gap(store: str, kind: str) -> None:
    log.warning(
        '%s cannot decide "%s" in one step. The file is compared right before it is written, so a version that another '
        "program writes in between is lost. Send all writers of such files through the cluster.",
        store,
        kind,
    )


class CreateOptions(Struct, frozen=True):
    """Attributes of a new file; the store chooses an empty owner or group.

    unfinished_path  the temporary path for a store that needs one; "": next to the file
    length_bytes     of the whole file, if known: buckets can then store larger files
    is_provisional   it is renamed before anything relies on it, so only its content has to survive a power cut
    xattr            extended attributes: a bucket stores those of `attributes.OF_OBJECT` with the object
    extended_hash    appends have made it of the file at its path, which had this hash; "": an unknown one
    """

    owner: str = ""
    group: str = ""
    mode: int = 0o644
    create_parents: bool = True
    unfinished_path: str = ""
    length_bytes: int | None = None
    is_provisional: bool = False
    xattr: Mapping[str, bytes] = field(default_factory=dict)
    extended_hash: str | None = None


class MkdirOptions(Struct, frozen=True):
    """Attributes of a new directory; missing parents get the same mode, owner and group."""

    owner: str = ""
    group: str = ""
    mode: int = 0o755
    create_parents: bool = True
    is_sticky: bool = False  # only the directory itself


DEFAULT_FILE = CreateOptions()
DEFAULT_DIRECTORY = MkdirOptions()


class UfsReader(ABC):
    """A position in one version of a file, moving forward.

    file_bytes    the length of the whole file
    content_hash  of the version being read, as in `UfsStatus`; None if the store has none
    is_own_hash   whether Alluxio 2.9 computes another hash for the same version in this kind of store
    is_unchecked  the store may have a checksum of the whole file, and leaves the comparison to the caller
    stamp         as in `UfsStatus`
    """

    file_bytes: int
    content_hash: str | None = None
    is_own_hash: bool = False
    is_unchecked: bool = False
    stamp: str = ""

    @property
    def md5(self) -> str:
        """What seems to be the MD5 of the whole file, in hex; "" if there is none."""
        return ""

    def distrust_md5(self) -> None:  # noqa: B027 - most stores have none
        """Note that the store has sent the same bytes twice, and they do not have `md5`."""

    @abstractmethod
    async def read(self, length: int) -> bytes:
        """Return the next `length` bytes, fewer only at the end of the file, none at the end.

        Raises:   UfsFileChanged: the file was written to since it was opened.
        """

    async def read_some(self, length_max: int) -> bytes | memoryview:
        """Return as many of the next bytes as need no copy, none only at the end of the file; raises as `read`."""
        return await self.read(length_max)

    @abstractmethod
    async def close(self) -> None:
        """Release the reader's resources; a second call does nothing."""

    async def __aenter__(self) -> UfsReader:
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        await self.close()


class Original(Struct, frozen=True):
    """An object that probably has the content of a new one in the same bucket, from `offset` on."""

    key: str
    offset: int = 0
    excludes_annotations: bool = False  # otherwise Amazon gives a whole copy the annotations of its source


class UfsWriter(ABC):
    """A file being written; nothing is visible under its name before `close`."""

    @abstractmethod
    async def write(self, data: bytes | memoryview) -> None:
        """Append; the caller may reuse `data` after the call."""

    def watch_parts(self, on_begun: Callable[[str], None]) -> None:  # noqa: B027 - most stores have no parts
        """Report the id of each upload in parts before its first part, for `ObjectUfs.drop_parts`. Call it first."""

    def use_parts(self, part_bytes: int) -> None:  # noqa: B027 - most stores have no parts
        """Upload in parts of this size if possible, even a single one: the hash depends on them. Call it first."""

    async def close_fenced(self, fence: Condition | None) -> str | None:
        """Like `close`, with a condition that the client has not asked for: it only keeps a late request out."""
        return await self.close(condition=fence)

    def use_original(self, original: Original) -> None:  # noqa: B027 - most stores cannot verify a copy
        """Let the store copy those of the written bytes that it turns out to have. Call it first."""

    async def keep_encryption(self, content_hash: str) -> None:  # noqa: B027 - in most stores it is the same for all
        """Encrypt it like the file that it replaces, which probably has this hash. Call it first."""

    async def copy_start(self, length_bytes: int, content_hash: str, path: str) -> int:
        """Begin with the content of the file that this one is to replace, without a transfer. Call it first.

        Returns how many of its bytes the store has copied; the caller writes the rest. That is 0 if the store cannot
        copy, or if the file at `path` does not have this length and hash, as a fingerprint spells it.
        """
        return 0

    async def expected_hash(self) -> str | None:
        """Return the content hash that `close` will probably return, or None. Nothing more may be written."""
        return None

    @abstractmethod
    async def close(self, *, condition: Condition | None = None) -> str | None:
        """Publish the file, replacing one of the same name, durably; return its content hash if the store has one.

        Raises:   ConditionFailed; the caller then aborts the writer. That of a bucket may be closed again instead.
        """

    @abstractmethod
    async def abort(self) -> None:
        """Discard the content; an existing file of that name stays. Does nothing after `close`."""


class UnsortedListing(UfsError):
    """A service has left the order of keys, so earlier pages may lack some. A new `Ufs.tree` is complete."""


class _Directory(Struct):
    """A directory that `Ufs.tree` has opened; `rest`: what was read and not returned yet."""

    at: str
    parts: AsyncIterator[Entries]
    rest: Entries = field(default_factory=list)


class Ufs(ABC):
    """One mounted under storage."""

    type_name: str  # as in fingerprints: "local", "s3", …
    is_object_store: bool = False
    # Whether each page of `tree` only contains what was read after the previous one was returned. It turns
    # False, also during a listing, if a bucket does not list in the order of keys.
    has_current_pages: bool = False
    has_broken_order: bool = False  # `tree` has raised UnsortedListing

    async def decides_conditions(self, path: str, length_bytes: int | None) -> bool:
        """Return whether this is a bucket that refuses a late upload of this length; None: one in parts."""
        return False

    @property
    def address_for_clients(self) -> str:
        """The URL at which others can read it without showing a secret, and without being charged; "" if unknown."""
        return ""

    @abstractmethod
    async def status(self, path: str) -> UfsStatus | None:
        """Return the status of `path`, following links, or None if it does not exist."""

    async def status_of_written(self, path: str, length_bytes: int, content_hash: str) -> UfsStatus | None:
        """Return the status of a file that a writer has just published. A bucket needs no request, and has no time."""
        return await self.status(path)

    @abstractmethod
    async def list(self, path: str) -> list[UfsStatus] | None:
        """Return the children of a directory sorted by name, or None if there is no such directory."""

    async def list_recursive(self, path: str) -> AsyncIterator[tuple[str, UfsStatus]]:
        """Yield (path relative to `path`, status) below a directory; a directory comes before its content."""
        pending: list[tuple[str, str]] = [("", path)]
        while pending:
            prefix, directory = pending.pop()
            children = await self.list(directory) or []
            for child in children:
                yield prefix + child.name, child
            pending.extend(
                (f"{prefix}{child.name}/", f"{directory.rstrip('/')}/{child.name}")
                for child in reversed(children)
                if child.is_directory
            )

    async def children(self, path: str, after: str = "") -> AsyncIterator[Entries]:
        """Yield the children of a directory in parts of at least one, in key order.

        after  begin behind this position

        Raises:   UfsFileDoesNotExist: there is no such directory.
        """
        found = await self.list(path)
        if found is None:
            raise UfsFileDoesNotExist(f"Under storage directory {path} does not exist.")
        placed = [(f"{status.name}/" if status.is_directory else status.name, status) for status in found]
        placed = sorted((pair for pair in placed if pair[0] > after), key=itemgetter(0))
        for start in range(0, len(placed), PAGE_ENTRIES):
            yield placed[start : start + PAGE_ENTRIES]

    async def tree(self, path: str, *, recursive: bool = True, after: str = "") -> AsyncIterator[TreePage]:
        """Yield what a directory contains in pages, in key order; the last one may be empty.

        recursive  with everything below its directories
        after      begin behind this position

        Raises:   UfsFileDoesNotExist: there is no such directory; UnsortedListing; AlluxioError: the directory itself
                  cannot be listed, or the storage does not answer.
        """
        top = path.rstrip("/")

        def opened(at: str, after: str = "") -> _Directory:
            return _Directory(at, self.children(f"{top}/{at}".rstrip("/") if at else path, after))

        names = after.split("/") if recursive else [after]
        directories: list[_Directory] = []
        for depth, name in enumerate(names):
            above = "".join(f"{each}/" for each in names[:depth])
            is_last = depth == len(names) - 1
            directories.append(opened(above, name if is_last else f"{name}/"))
        page = TreePage()
        while directories:
            directory = directories[-1]
            try:
                part = directory.rest or await anext(directory.parts, [])
            except AlluxioError as error:
                if not directory.at:
                    raise
                # One that was deleted meanwhile has no content.
                if not isinstance(error, UfsFileDoesNotExist):
                    page.unreadable[directory.at] = str(error)
                part = []
            directory.rest = []
            if not part:
                directories.pop()
                continue
            for index, (name, status) in enumerate(part):
                at = directory.at + name
                page.entries.append((at, status))
                is_opened = recursive and status.is_directory
                if is_opened or len(page.entries) >= PAGE_ENTRIES:
                    directory.rest = part[index + 1 :]
                    if is_opened:
                        directories.append(opened(at))
                    break
            if len(page.entries) >= PAGE_ENTRIES:
                yield page
                page = TreePage()
        yield page

    async def read(self, path: str, offset: int, length: int) -> bytes:
        """Return up to `length` bytes from `offset`; fewer only at the end of the file."""
        async with await self.open_reader(path, offset, length) as reader:
            return await reader.read(length)

    @abstractmethod
    async def open_reader(self, path: str, offset: int = 0, length: int | None = None) -> UfsReader:
        """Open a file for reading forward. Raises UfsFileDoesNotExist, also for a directory.

        length  the most that will be read, so that a remote store sends no more
        """

    @abstractmethod
    async def create(self, path: str, options: CreateOptions = DEFAULT_FILE) -> UfsWriter:
        """Create a file and return its writer; without `create_parents` a missing parent raises UfsFileDoesNotExist."""

    async def write(
        self, path: str, data: bytes, options: CreateOptions = DEFAULT_FILE, *, condition: Condition | None = None
    ) -> UfsStatus | None:
        """Store a whole file, like `create`; return its status, None if it was deleted right away."""
        writer = await self.create(path, options)
        try:
            await writer.write(data)
            await writer.close(condition=condition)
        except BaseException:
            await writer.abort()
            raise
        return await self.status(path)

    @abstractmethod
    async def make_directory(self, path: str, options: MkdirOptions = DEFAULT_DIRECTORY) -> bool:
        """Create a directory; False if it exists already. A file of that name raises AlreadyExists."""

    @abstractmethod
    async def delete_file(self, path: str) -> bool:
        """Delete a file; False if there is none."""

    @abstractmethod
    async def delete_directory(self, path: str, *, recursive: bool = False, confirm: Confirm | None = None) -> bool:
        """Delete a directory; False if there is none. Without `recursive`, one with content raises DirectoryNotEmpty.

        confirm  called before each step of a deletion that takes many requests; an exception from it stops the rest
        """

    @abstractmethod
    async def rename_file(self, source: str, target: str, *, condition: Condition | None = None) -> None:
        """Move a file over `target`, replacing a file there.

        In a bucket, a target with the content hash of the source counts as the copy of an interrupted call.

        Raises:   ConditionFailed: for the target; the source stays.
        """

    @abstractmethod
    async def rename_directory(self, source: str, target: str, *, confirm: Confirm | None = None) -> None:
        """Move a directory with its content; an existing `target` raises AlreadyExists. For `confirm` see above."""

    async def is_rename_under_way(self, source: str, target: str) -> bool:
        """Return whether `rename_directory` of these was interrupted, so that `target` has a part of the content.

        Only stores that cannot rename in one step implement this.
        """
        return False

    async def has_file(self, path: str) -> bool:
        """Return whether a file exists; for a missing one, a bucket takes one request, and for `status` two."""
        status = await self.status(path)
        return status is not None and not status.is_directory

    async def may_exist(self, path: str) -> bool:
        """Return False if a request that is cheaper than `status` shows that there is neither file nor directory."""
        return True

    async def describe(self, path: str, *, with_tags: bool = False) -> UfsStatus | None:
        """Return the status of an object with its attributes as `xattr`; None if it is missing, or the store has none.

        with_tags  otherwise they are only requested if the object is known to have some
        """
        return None

    async def checksums(self, path: str) -> UfsChecksums | None:
        """Return the store's own checksums of a file; None if it is missing, or the store has none."""
        return None

    async def set_tags(self, path: str, tags: Mapping[str, str]) -> None:  # noqa: B027 - most stores have none
        """Replace the tags of an object, if the store has tags. Raises UfsFileDoesNotExist."""

    async def given_group(self, path: str) -> str:
        """Return the group that new entries inherit from the folder of a path; "" if they inherit none."""
        return ""

    @abstractmethod
    async def set_owner(self, path: str, owner: str, group: str) -> None:
        """Change owner and group by name; an empty one is left unchanged."""

    @abstractmethod
    async def set_mode(self, path: str, mode: int, *, sticky: bool | None = None) -> None:
        """Change the nine permission bits, and the sticky bit of a directory unless `sticky` is None."""

    @abstractmethod
    async def space(self) -> tuple[int, int]:
        """Return (total, used) in bytes; -1 where the store does not report it."""

    async def close(self) -> None:  # noqa: B027 - most stores hold nothing to release
        """Release connections and threads of this store."""


def without_scheme(path: str) -> str:
    """Return the path part of `scheme://authority/path`, or `path` itself if it has no scheme."""
    head, separator, rest = path.partition("://")
    if not separator or "/" in head:
        return path
    slash = rest.find("/")
    return rest[slash:] if slash >= 0 else "/"
