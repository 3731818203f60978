"""Under storage on HDFS, by the protocols of NameNode and DataNodes, without Java or a gateway.

The library's calls block, outside the interpreter's lock, and run in a bounded pool of threads. A file is written under
a temporary name and renamed over the final one when it is complete; HDFS does that in one step.
"""

from __future__ import annotations

import asyncio
import logging
import stat
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import suppress
from itertools import islice
from typing import TypeVar

import msgspec
from hdfs_native import Client, FileReader, FileStatus, FileWriter, WriteOptions

from pyalluxio.errors import AlluxioError, AlreadyExists, InvalidArgument, UfsFileDoesNotExist
from pyalluxio.fairness.threads import FairThreads
from pyalluxio.path import STICKY_XATTR
from pyalluxio.ufs.blocking import to_the_end
from pyalluxio.ufs.hdfs.errors import translated
from pyalluxio.ufs.hdfs.name_node import NameNodeClients
from pyalluxio.ufs.interface import (
    ABSENT,
    DEFAULT_DIRECTORY,
    DEFAULT_FILE,
    PAGE_ENTRIES,
    Condition,
    Confirm,
    CreateOptions,
    Entries,
    MkdirOptions,
    Ufs,
    UfsReader,
    UfsStatus,
    UfsWriter,
    warn_of_gap,
    without_scheme,
)
from pyalluxio.ufs.limits import CONFIRMED_S, confirm_again
from pyalluxio.ufs.local.names import content_hash, temporary_name
from pyalluxio.ufs.sorted_names import SortedNames

log = logging.getLogger(__name__)

THREADS_MAX = 16
_MODE_BITS = 0o777
_SEPARATOR = "\1"  # sorts before all characters that names usually have, and is not in JSON

_T = TypeVar("_T")

_threads = FairThreads(THREADS_MAX, thread_name_prefix="ufs-hdfs")


class HdfsUfs(Ufs):
    """One HDFS. `address` is that of its NameNode, or the name of a pair of them, for messages."""

    type_name = "hdfs"

    def __init__(self, address: str, clients: NameNodeClients) -> None:
        self._address = address
        self._clients = clients

    async def call(self, path: str, function: Callable[[Client], _T]) -> _T:
        """Run a blocking function in the pool; errors name `path`."""

        def run() -> _T:
            try:
                return function(self._clients.current())
            except AlluxioError:
                raise
            except BaseException as error:  # a panic of the library is not an Exception
                raise translated(error, self._address, path) from None

        return await to_the_end(_threads, run)

    async def _change(self, path: str, function: Callable[[Client], _T]) -> _T:
        await confirm_again(CONFIRMED_S)
        return await self.call(path, function)

    async def status(self, path: str) -> UfsStatus | None:
        where = _path(path)
        found = await self.call(where, lambda client: _found(client, where))
        return None if found is None else _status(found)

    async def list(self, path: str) -> list[UfsStatus] | None:
        where = _path(path)

        def listed(client: Client) -> list[FileStatus] | None:
            try:
                return list(client.list_status(where))
            except FileNotFoundError:
                return None

        children = await self.call(where, listed)
        # The listing of a file is the file.
        if children is None or (len(children) == 1 and children[0].path == where and not children[0].isdir):
            return None
        return sorted(map(_status, children), key=lambda child: child.name)

    async def children(self, path: str, after: str = "") -> AsyncIterator[Entries]:
        where = _path(path)
        found = await self.call(where, lambda client: _sorted(client, where, after))
        try:
            while part := await self.call(where, lambda client: [_entry(line) for line in islice(found, PAGE_ENTRIES)]):
                yield part
        finally:
            found.close()

    async def open_reader(self, path: str, offset: int = 0, length: int | None = None) -> UfsReader:
        where = _path(path)

        def open_file(client: Client) -> tuple[FileReader, FileStatus]:
            file = client.read(where)
            # Read after opening: a replaced file then shows the newer version, which the reader's caller refuses.
            return file, client.get_file_info(where)

        file, found = await self.call(where, open_file)
        return _HdfsReader(self, where, file, found, offset, length)

    async def create(self, path: str, options: CreateOptions = DEFAULT_FILE) -> UfsWriter:
        where = _path(path)
        wanted = WriteOptions(permission=options.mode & _MODE_BITS, create_parent=options.create_parents)
        opened: list[_HdfsWriter] = []

        def create(client: Client) -> None:
            elsewhere = _unfinished_name(client, options.unfinished_path) if options.unfinished_path else ""
            # Here it inherits the group, ACL and encryption of its folder, and keeps them when it is renamed. If the
            # folder itself is renamed before that, the empty file moves with it and stays.
            beside = temporary_name(where)
            writer = _HdfsWriter(self, where, beside, client.create(beside, wanted))
            opened.append(writer)
            if elsewhere:
                writer.move(client, elsewhere)
            _try_owner(client, writer.temporary, options.owner, options.group)

        try:
            await self.call(where, create)
        except (AlluxioError, asyncio.CancelledError):
            for writer in opened:
                with suppress(AlluxioError):
                    await writer.abort()
            raise
        return opened[0]

    async def make_directory(self, path: str, options: MkdirOptions = DEFAULT_DIRECTORY) -> bool:
        where = _path(path)

        def make(client: Client) -> bool:
            found = _found(client, where)
            if found is not None and found.isdir:
                return False
            client.mkdirs(where, options.mode & _MODE_BITS, options.create_parents)
            if options.is_sticky:
                client.set_permission(where, options.mode & _MODE_BITS | stat.S_ISVTX)
            _try_owner(client, where, options.owner, options.group)
            return True

        return await self._change(where, make)

    async def delete_file(self, path: str) -> bool:
        where = _path(path)

        def delete(client: Client) -> bool:
            found = _found(client, where)
            if found is not None and found.isdir:
                raise InvalidArgument(f"Cannot delete {where} as a file: it is a directory.")
            return found is not None and client.delete(where, False)

        return await self._change(where, delete)

    async def delete_directory(self, path: str, *, recursive: bool = False, confirm: Confirm | None = None) -> bool:
        where = _path(path)

        def delete(client: Client) -> bool:
            found = _found(client, where)
            if found is not None and not found.isdir:
                raise InvalidArgument(f"Cannot delete {where} as a directory: it is a file.")
            return found is not None and client.delete(where, recursive)

        return await self._change(where, delete)

    async def rename_file(self, source: str, target: str, *, condition: Condition | None = None) -> None:
        await self._rename(_path(source), _path(target), is_directory=False, condition=condition)

    async def rename_directory(self, source: str, target: str, *, confirm: Confirm | None = None) -> None:
        await self._rename(_path(source), _path(target), is_directory=True)

    async def _rename(
        self, source: str, target: str, *, is_directory: bool, condition: Condition | None = None
    ) -> None:
        def rename(client: Client) -> None:
            found = _found(client, source)
            if found is None or found.isdir is not is_directory:
                kind = "directory" if is_directory else "file"
                raise UfsFileDoesNotExist(f"Under storage path {source} does not exist as a {kind}.")
            there = _found(client, target)
            if there is not None and (is_directory or there.isdir):
                raise AlreadyExists(f"Cannot rename {source} to {target}: the target exists.")
            if is_directory:
                client.rename(source, target, False)
            else:
                _rename_if(client, source, target, there, condition)

        await self._change(source, rename)

    async def set_owner(self, path: str, owner: str, group: str) -> None:
        where = _path(path)
        await self._change(where, lambda client: client.set_owner(where, owner or None, group or None))

    async def set_mode(self, path: str, mode: int, *, sticky: bool | None = None) -> None:
        where = _path(path)

        def change(client: Client) -> None:
            found = client.get_file_info(where)
            is_sticky = bool(found.permission & stat.S_ISVTX) if sticky is None else sticky
            client.set_permission(where, mode & _MODE_BITS | (stat.S_ISVTX if is_sticky and found.isdir else 0))

        await self._change(where, change)

    async def space(self) -> tuple[int, int]:
        # The library does not support the protocol's call for it, and summing up all files would overload the NameNode.
        return -1, -1


class _HdfsReader(UfsReader):
    def __init__(
        self, store: HdfsUfs, path: str, file: FileReader, found: FileStatus, offset: int, length: int | None
    ) -> None:
        self.file_bytes = len(file)
        self.content_hash = content_hash(found.length, found.modification_time)
        self._store = store
        self._path = path
        wanted = max(0, self.file_bytes - offset)
        if length is not None:
            wanted = min(wanted, length)
        # The library rejects a range that ends after the file.
        self._parts: Iterator[bytes] = file.read_range_stream(offset, wanted) if wanted else iter(())
        self._rest = b""

    async def read(self, length: int) -> bytes:
        if len(self._rest) < length:
            self._rest = await self._store.call(self._path, lambda client: self._with_more(length))
        data, self._rest = self._rest[:length], self._rest[length:]
        return data

    def _with_more(self, length: int) -> bytes:
        """Return the rest, with further parts of the stream up to `length`; a part has about 64 KB."""
        parts, have = [self._rest], len(self._rest)
        while have < length and (part := next(self._parts, None)) is not None:
            parts.append(part)
            have += len(part)
        return b"".join(parts)

    async def close(self) -> None:
        self._parts, self._rest = iter(()), b""


class _HdfsWriter(UfsWriter):
    def __init__(self, store: HdfsUfs, path: str, temporary: str, file: FileWriter) -> None:
        self._store = store
        self._path = path
        self.temporary = temporary
        self._file: FileWriter | None = file

    def move(self, client: Client, temporary: str) -> None:
        """Continue under another temporary name if HDFS allows it: not out of an encryption zone, for example."""
        try:
            client.rename(self.temporary, temporary, False)
        except (OSError, RuntimeError) as error:
            if _found(client, temporary) is None:  # otherwise only the reply was lost
                log.debug("%s is written in its own folder: %s", self._path, str(error).partition("\n")[0])
                return
        self.temporary = temporary

    async def write(self, data: bytes | memoryview) -> None:
        file = self._file
        assert file is not None, "written after its end"
        await self._store.call(self._path, lambda client: file.write(data))

    async def close(self, *, condition: Condition | None = None) -> str | None:
        file, self._file = self._file, None
        assert file is not None, "closed twice"

        def publish(client: Client) -> str:
            try:
                file.close()
                there = _found(client, self._path)
                if there is not None and there.isdir:
                    raise AlreadyExists(f"Cannot write {self._path}: a directory has that name.")
                _rename_if(client, self.temporary, self._path, there, condition)
            except BaseException:
                with suppress(OSError, RuntimeError):
                    client.delete(self.temporary, False)
                raise
            written = client.get_file_info(self._path)
            return content_hash(written.length, written.modification_time)

        return await self._store.call(self._path, publish)

    async def abort(self) -> None:
        file, self._file = self._file, None
        if file is None:
            return

        def discard(client: Client) -> None:
            client.delete(self.temporary, False)
            with suppress(OSError, RuntimeError):
                file.close()  # ends the renewal of the lease; the error for the deleted file is expected

        await self._store.call(self._path, discard)


def _rename_if(client: Client, source: str, target: str, there: FileStatus | None, condition: Condition | None) -> None:
    """Rename a file; `there` is what the caller has just found at the target. The NameNode only decides `ABSENT`."""
    if condition is not None:
        condition.check(target, None if there is None else content_hash(there.length, there.modification_time))
        if condition != ABSENT:
            warn_of_gap("HDFS", condition)
    try:
        client.rename(source, target, condition != ABSENT)
    except (OSError, RuntimeError):
        if condition != ABSENT or _found(client, target) is None:
            raise
        if _found(client, source) is not None:  # otherwise only the reply was lost
            raise ABSENT.failure(target) from None


def _path(path: str) -> str:
    plain = without_scheme(path)
    if not plain.startswith("/"):
        raise InvalidArgument(f"The under storage path {path!r} is not absolute; write hdfs://namenode/folder.")
    return plain.rstrip("/") or "/"


def _sorted(client: Client, path: str, after: str) -> SortedNames:
    """Return the entries of a directory from behind a position as lines, sorted: a NameNode has an order of its own.

    Raises:   UfsFileDoesNotExist: there is no such directory.
    """

    def lines() -> Iterator[str]:
        for found in client.list_status(path):
            if found.path == path and not found.isdir:
                raise FileNotFoundError  # the listing of a file is the file
            status = _status(found)
            position = f"{status.name}/" if status.is_directory else status.name
            if position > after:
                yield f"{position}{_SEPARATOR}{msgspec.json.encode(status).decode()}"

    try:
        return SortedNames(lines())
    except FileNotFoundError:
        raise UfsFileDoesNotExist(f"Under storage directory {path} does not exist.") from None


def _entry(line: str) -> tuple[str, UfsStatus]:
    position, _, status = line.rpartition(_SEPARATOR)
    return position, msgspec.json.decode(status, type=UfsStatus)


def _found(client: Client, path: str) -> FileStatus | None:
    try:
        return client.get_file_info(path)
    except FileNotFoundError:
        return None


def _unfinished_name(client: Client, path: str) -> str:
    """Return a temporary name for an unfinished file, in a folder that exists; "" if that cannot be created."""
    name = temporary_name(_path(path))
    folder = name.rpartition("/")[0]
    try:
        if _found(client, folder) is None:
            client.mkdirs(folder, DEFAULT_DIRECTORY.mode, True)
    except (OSError, RuntimeError) as error:
        log.debug("no folder %s for unfinished files: %s", folder, str(error).partition("\n")[0])
        return ""
    return name


def _status(found: FileStatus) -> UfsStatus:
    return UfsStatus(
        name=found.path.rpartition("/")[2],
        is_directory=found.isdir,
        length_bytes=0 if found.isdir else found.length,
        owner=found.owner,
        group=found.group,
        mode=found.permission & _MODE_BITS,
        last_modified_ms=found.modification_time,
        content_hash=None if found.isdir else content_hash(found.length, found.modification_time),
        xattr=STICKY_XATTR if found.isdir and found.permission & stat.S_ISVTX else {},
    )


def _try_owner(client: Client, path: str, owner: str, group: str) -> None:
    """Set the owner of a new path if permitted: only a superuser of the HDFS may."""
    if not owner and not group:
        return
    try:
        client.set_owner(path, owner or None, group or None)
    except (OSError, RuntimeError) as error:
        log.debug("kept the owner of %s: %s", path, str(error).partition("\n")[0])
