"""Copying files between this machine and a cluster, and inside a cluster.

`copy_plan` lists the files, this module copies them, several at a time. A failed copy leaves no partial file behind,
and does not stop the rest. A local file gets its final name only when it is complete.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
from collections.abc import AsyncIterator, Awaitable, Callable, Collection, Iterator, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from pyalluxio.client.copy.copy_items import Item, Items
from pyalluxio.client.copy.local_names import LOCAL_SCHEME, local_path, refused, unfinished_name
from pyalluxio.errors import AlluxioError, InvalidArgument, InvalidFileSize, raise_all

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.path_calls import PathCalls
    from pyalluxio.client.policy import Policy
    from pyalluxio.client.read.file_reader import AsyncFileReader
    from pyalluxio.client.write.file_writer import AsyncFileWriter

BUFFER_BYTES = 8 << 20
# Small files mostly wait for commits, which they can share. Large ones each need a buffer, and space on a worker.
SMALL_BYTES = 256 << 10
SMALL_AT_ONCE = 32

Advance = Callable[[float], None]


@contextlib.contextmanager
def unwatched(_: Items) -> Iterator[Advance]:
    """Count nothing."""

    def advance(_: float) -> None:
        return

    yield advance


@dataclass(slots=True)
class Copier:
    """Copies with the same options.

    parallel      files at a time; None: two large ones per processor, and more small ones
    buffer_bytes  read at once
    preserve      inside the cluster, give copies the owner, group, mode and ACL of their sources
    overwrite     replace existing files of the cluster; local ones are always replaced
    write_type    of copies inside the cluster; None: the default
    report        gets a line for each copied file
    progress      gets the files, and provides the function that counts bytes
    """

    fs: PathCalls
    parallel: int | None
    buffer_bytes: int = BUFFER_BYTES
    preserve: bool = False
    policy: Policy | None = None
    overwrite: bool = False
    write_type: str | None = None
    report: Callable[[str], object] = str
    progress: Callable[[Items], AbstractContextManager[Advance]] = unwatched

    @property
    def at_once(self) -> int:
        """How many files are in progress at most."""
        return self.parallel or max(SMALL_AT_ONCE, 2 * len(os.sched_getaffinity(0)))

    async def copy(self, items: Items, failures: Sequence[AlluxioError] = ()) -> None:
        """Copy files, `parallel` at a time; failures, earlier ones too, are raised together after the rest is done."""
        waiting = iter(items)
        failures = list(failures)
        large = asyncio.Semaphore(self.parallel or 2 * len(os.sched_getaffinity(0)))

        async def worker(advance: Advance) -> None:
            for item in waiting:
                try:
                    async with large if item.length > SMALL_BYTES else contextlib.nullcontext():
                        await self._one(item, advance)
                except AlluxioError as error:
                    failures.append(error)
                except OSError as error:
                    failures.append(refused(error, item.source))
                else:
                    self.report(f"Copied {item.source} to {item.target}")

        with self.progress(items) as advance:
            await asyncio.gather(*(worker(advance) for _ in range(min(self.at_once, len(items)))))
        raise_all(failures)

    async def _one(self, item: Item, advance: Advance) -> None:
        if item.source.startswith(LOCAL_SCHEME):
            await self._upload(item, advance)
        elif item.target.startswith(LOCAL_SCHEME):
            await self._download(item, advance)
        else:
            await self._between(item, advance)

    async def _upload(self, item: Item, advance: Advance) -> None:
        from pyalluxio.client.write.whole_file import write_whole

        with local_path(item.source).open("rb", buffering=0) as file:
            copied_bytes = 0
            written: set[int] = set()
            whole = await asyncio.to_thread(_small_content, file.fileno()) if 0 < item.length <= SMALL_BYTES else None

            async def fill(writer: AsyncFileWriter) -> None:
                nonlocal copied_bytes
                written.add(writer.status.file_id)
                if whole is not None:
                    await writer.write(whole)
                    advance(len(whole) - copied_bytes)
                    copied_bytes = len(whole)
                    return
                if copied_bytes:  # a worker died
                    if not file.seekable():
                        raise InvalidArgument(
                            f"A worker was lost, and {file.name} cannot be read again: repeat the copy."
                        )
                    file.seek(0)
                    advance(-copied_bytes)
                    copied_bytes = 0
                while data := await asyncio.to_thread(file.read, self.buffer_bytes):
                    copied_bytes += len(data)
                    await writer.write(data)
                    advance(len(data))

            wanted: dict[str, Any] = {"recursive": True, "policy": self.policy, "overwrite": self.overwrite}
            if whole is not None:
                wanted |= {"length_bytes": len(whole), "deferred": True}
            else:
                wanted["expected_bytes"] = item.length
            writer = await self.fs.create_file(item.target, **wanted)
            async with _removed_on_failure(self.fs, item.target, written):
                await write_whole(self.fs, writer, fill, **wanted)

    async def _download(self, item: Item, advance: Advance) -> None:
        target = local_path(item.target)
        unfinished = unfinished_name(target)
        try:
            with contextlib.suppress(FileNotFoundError):
                os.lstat(target)  # a name that is too long fails here, not after the last byte
            async with await self.fs.open_file(item.source) as reader:
                with unfinished.open("xb") as file:
                    while data := await reader.read(self.buffer_bytes):
                        if len(data) <= SMALL_BYTES:
                            file.write(data)
                        else:
                            await asyncio.to_thread(file.write, data)
                        advance(len(data))
            os.replace(unfinished, target)  # noqa: PTH105 - the last step of the same file's life
        except AlluxioError:
            raise
        except OSError as error:
            # The temporary name says nothing to the user.
            raise OSError(error.errno, error.strerror, str(target)) from error
        finally:
            unfinished.unlink(missing_ok=True)

    async def _between(self, item: Item, advance: Advance) -> None:
        async with await self.fs.open_file(item.source) as reader:
            wanted: dict[str, Any] = {"recursive": True, "overwrite": self.overwrite, "write_type": self.write_type}
            await copy_content(self.fs, reader, item.target, self.buffer_bytes, advance, **wanted)
        if self.preserve and item.status is not None:
            await take_over(self.fs, item.target, item.status)


def _small_content(descriptor: int) -> bytes | None:
    """Return all of a file, and keep its position; None if it is no longer small."""
    data = os.pread(descriptor, SMALL_BYTES, 0)
    return None if os.pread(descriptor, 1, len(data)) else data


@contextlib.asynccontextmanager
async def _removed_on_failure(fs: PathCalls, path: str, written: Collection[int]) -> AsyncIterator[None]:
    """Delete the unfinished file of a failed copy, which official masters keep.

    written  the ids of the files that this copy has written; any other at the path belongs to another writer
    """
    try:
        yield
    except BaseException:
        with contextlib.suppress(AlluxioError):
            found = await fs.get_status(path)
            if found.file_id in written and not found.is_completed:
                await fs.delete(path, unchecked=True)
        raise


async def copy_content(
    fs: PathCalls,
    reader: AsyncFileReader,
    target: str,
    buffer_bytes: int,
    advance: Advance,
    before_end: Callable[[], Awaitable[None]] | None = None,
    **wanted: Any,
) -> None:
    """Copy an open file of the cluster to another path; if a worker is lost, another one gets all of it.

    buffer_bytes  read at once
    before_end    is called before the copy gets its path; if it raises, the copy is discarded
    wanted        the options of `create_file`

    Raises:   AlreadyExists: the target.  InvalidFileSize: the source is shorter than its status says.
    """
    from pyalluxio.client.write.whole_file import write_whole

    copied_bytes = 0
    written: set[int] = set()

    async def fill(writer: AsyncFileWriter) -> None:
        nonlocal copied_bytes
        written.add(writer.status.file_id)
        advance(-copied_bytes)  # a worker died
        copied_bytes = 0
        reader.seek(0)
        while data := await reader.read(buffer_bytes):
            await writer.write(data)
            copied_bytes += len(data)
            advance(len(data))
        if copied_bytes != reader.length:
            name = reader.version.path
            raise InvalidFileSize(f"{name} has {reader.length} bytes, of which {copied_bytes} could be read.")
        if before_end is not None:
            await before_end()

    wanted["expected_bytes"] = reader.version.length
    writer = await fs.create_file(target, **wanted)
    async with _removed_on_failure(fs, target, written):
        await write_whole(fs, writer, fill, **wanted)


async def take_over(fs: PathCalls, path: str, like: FileInfo) -> None:
    """Give a path the owner, group, mode and ACL of another; only superusers may change the owner."""
    now = await fs.get_status(path)
    owner = like.owner if like.owner != now.owner else ""
    group = like.group if like.group != now.group else ""
    if owner and group:
        # Together they are refused if the masters do not know the owner as a member of the group.
        await fs.set_attribute(path, owner=owner)
        owner = ""
    await fs.set_attribute(path, owner=owner or None, group=group or None, mode=like.mode)
    if like.has_extended_acl:
        await fs.set_acl(path, "REPLACE", [*like.acl, *like.default_acl])
