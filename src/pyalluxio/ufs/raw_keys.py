"""The keys of a storage as they are, including those that `Ufs` does not show because they cannot be paths.

Only the S3 endpoint uses such keys. They are relative to the mounted folder, and nothing about them is cached.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import AsyncGenerator, Callable, Mapping
from contextlib import aclosing, suppress
from operator import itemgetter

from pyalluxio.errors import UfsFileDoesNotExist, Unimplemented
from pyalluxio.ufs.attributes import Attributes
from pyalluxio.ufs.interface import PAGE_ENTRIES, Entries, Ufs, UfsReader, UfsStatus, UfsWriter
from pyalluxio.ufs.key_order import just_before

# Gets a key, or a folder with its slash and the status of a directory.
IsWanted = Callable[[str, UfsStatus], bool]


class RawKeys(ABC):
    """The keys below one mounted folder."""

    # Whether it can have both `x` and `x/a`. A storage that keeps a tree of folders cannot.
    has_twins = False
    is_sorted = False  # `_children` yields them in the order of keys

    async def page(
        self, prefix: str, after: str, is_wanted: IsWanted, *, delimited: bool
    ) -> tuple[Entries, str | None]:
        """Return the next wanted keys with a prefix, in order, and the key up to which they reach; None at the end.

        delimited  folders are returned in place of their keys
        """
        entries: Entries = []
        folder = prefix[: prefix.rfind("/") + 1]
        async with aclosing(self._walk(folder, prefix, after, is_wanted, delimited)) as walk:
            async for entry in walk:
                entries.append(entry)
                if len(entries) == PAGE_ENTRIES:
                    return entries, entry[0]
        return entries, None

    async def _walk(
        self, folder: str, prefix: str, after: str, is_wanted: IsWanted, delimited: bool
    ) -> AsyncGenerator[tuple[str, UfsStatus], None]:
        """Yield the wanted keys in a folder. Only wanted subfolders are read."""

        def is_next(key: str, status: UfsStatus) -> bool:
            is_entered = status.is_directory and not delimited and after.startswith(key)
            return key.startswith(prefix) and (key > after or is_entered) and is_wanted(key, status)

        for key, status in await self._first_children(folder, max(after, just_before(prefix)), is_next):
            if delimited or not status.is_directory:
                yield key, status
                continue
            async with aclosing(self._walk(key, prefix, after, is_wanted, delimited)) as below:
                async for entry in below:
                    yield entry

    async def _first_children(self, folder: str, after: str, is_next: IsWanted) -> Entries:
        """Return the children that a page can need: all subfolders, and the files among the first entries."""
        found: Entries = []
        async for part in self._children(folder, after):
            found = sorted([*found, *(entry for entry in part if is_next(*entry))], key=itemgetter(0))
            files = [index for index, (_, status) in enumerate(found) if not status.is_directory]
            if len(files) > PAGE_ENTRIES:
                del found[files[PAGE_ENTRIES] :]
                if self.is_sorted:
                    break
        return found

    @abstractmethod
    def _children(self, folder: str, after: str) -> AsyncGenerator[Entries, None]:
        """Yield the keys and subfolders in a folder, at least from the one with the key `after` on."""

    @abstractmethod
    async def describe(self, key: str, *, with_tags: bool = False) -> UfsStatus | None:
        """Return the status of an object with its attributes as `xattr`; None if there is none."""

    @abstractmethod
    async def open_reader(self, key: str, offset: int, length: int) -> UfsReader:
        """Open an object; a whole one is compared with its checksum, if it has any. Raises UfsFileDoesNotExist."""

    def require_changeable(self, key: str) -> None:
        """Raise Unimplemented if a key cannot be written or deleted."""
        raise Unimplemented(f"{key!r} cannot be a path, and only a bucket takes such keys. Choose another key.")

    async def create(self, key: str, length_bytes: int | None, attributes: Attributes) -> UfsWriter:
        """Begin an object; the caller has called `require_changeable`, as for the next two methods."""
        raise NotImplementedError

    async def delete(self, key: str, version: UfsStatus) -> bool:
        """Delete an object if it is still this version; return False if another one stays."""
        raise NotImplementedError

    async def set_tags(self, key: str, tags: Mapping[str, str]) -> None:
        """Replace the tags of an object. Raises UfsFileDoesNotExist."""
        raise NotImplementedError


class FolderKeys(RawKeys):
    """Those of a file system. Its only odd names are those with a question mark or a backslash."""

    def __init__(self, ufs: Ufs, top: str) -> None:
        self._ufs = ufs
        self._top = top.rstrip("/")

    def _path_of(self, key: str) -> str | None:
        """Return None for a key that the file system would read as another one."""
        is_path = "\0" not in key and {"", ".", ".."}.isdisjoint(key.split("/"))
        return f"{self._top}/{key}" if is_path else None

    async def _children(self, folder: str, after: str) -> AsyncGenerator[Entries, None]:
        if (path := self._path_of(folder[:-1]) if folder else f"{self._top}/") is not None:
            with suppress(UfsFileDoesNotExist):
                async for part in self._ufs.children(path):
                    yield [(folder + position, status) for position, status in part]

    async def describe(self, key: str, *, with_tags: bool = False) -> UfsStatus | None:
        status = None if (path := self._path_of(key)) is None else await self._ufs.status(path)
        return None if status is None or status.is_directory else status

    async def open_reader(self, key: str, offset: int, length: int) -> UfsReader:
        if (path := self._path_of(key)) is None:
            raise UfsFileDoesNotExist(f"The under storage has no file {key!r}.")
        return await self._ufs.open_reader(path, offset, length)
