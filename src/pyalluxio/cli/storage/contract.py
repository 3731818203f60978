"""Tests for what Alluxio requires of an under storage. They run in an empty folder.

Each test has the name of its counterpart in Alluxio, if there is one, and a sentence that says what must hold.
"""

from __future__ import annotations

import asyncio
import hashlib
import time
from collections.abc import Awaitable, Callable
from typing import Any

from pyalluxio.errors import AlluxioError, DirectoryNotEmpty
from pyalluxio.ufs.interface import ABSENT, Condition, ConditionFailed, CreateOptions, Ufs

Test = Callable[[Ufs, str], Awaitable[None]]

CONTENT = b"0123456789"
# More than buckets store with one request, and more entries than they list with one.
LARGE_BYTES = 20 << 20
LARGE_CHUNK = hashlib.sha256(CONTENT).digest() * (1 << 15)
ENTRIES = 1100
SIDE_BY_SIDE_MAX = 32
CLOCK_DIFFERENCE_MAX_MS = 60_000
UNUSUAL_NAMES = ["a b+c", "100%41", "é", "#1", "x=1&y=2", "a:b", "[a]*"]


class Failed(AlluxioError):
    """A storage does not behave as Alluxio requires."""


def expect(what: str, found: Any, wanted: Any) -> None:
    """Raise Failed unless two values are equal."""
    if found != wanted:
        raise Failed(f"{what}: expected {_short(wanted)}, found {_short(found)}.")


def _short(value: Any) -> str:
    text = repr(value)
    return text if len(text) <= 100 else f"{text[:97]}..."


async def _write(store: Ufs, path: str, content: bytes = CONTENT) -> None:
    writer = await store.create(path)
    try:
        await writer.write(content)
        await writer.close()
    finally:
        await writer.abort()  # nothing after `close`


async def _names(store: Ufs, path: str) -> list[str] | None:
    found = await store.list(path)
    return None if found is None else [each.name for each in found]


# --- files ------------------------------------------------------------------------------------------------------------


async def write_and_read(store: Ufs, folder: str) -> None:
    """A written file is read back unchanged."""
    await _write(store, f"{folder}/file")
    expect("The content", await store.read(f"{folder}/file", 0, 100), CONTENT)


async def empty_file(store: Ufs, folder: str) -> None:
    """An empty file exists, with length 0."""
    await _write(store, f"{folder}/empty", b"")
    status = await store.status(f"{folder}/empty")
    expect("The length", None if status is None else status.length_bytes, 0)


async def read_from_position(store: Ufs, folder: str) -> None:
    """A file can be read from any position."""
    await _write(store, f"{folder}/file")
    expect("Bytes 4 to 6", await store.read(f"{folder}/file", 4, 3), CONTENT[4:7])


async def large_file(store: Ufs, folder: str) -> None:
    """A file of 20 MB, which buckets store in parts, is read back unchanged."""
    path = f"{folder}/large"
    writer = await store.create(path, CreateOptions(length_bytes=LARGE_BYTES))
    try:
        for _ in range(LARGE_BYTES // len(LARGE_CHUNK)):
            await writer.write(LARGE_CHUNK)
        content_hash = await writer.close()
    finally:
        await writer.abort()
    if content_hash is not None:
        expect("The stored version", await _content_hash(store, path), content_hash)
    async with await store.open_reader(path) as reader:
        expect("The length", reader.file_bytes, LARGE_BYTES)
        position = 0
        while data := await reader.read(len(LARGE_CHUNK)):
            begin = position % len(LARGE_CHUNK)
            expect(f"Bytes from {position}", data == (LARGE_CHUNK * 2)[begin : begin + len(data)], True)
            position += len(data)
    expect("The bytes read", position, LARGE_BYTES)


async def atomic_creation(store: Ufs, folder: str) -> None:
    """A file appears when it is complete; an abandoned one leaves nothing."""
    path = f"{folder}/file"
    for is_completed in (False, True):
        writer = await store.create(path)
        await writer.write(CONTENT)
        expect("An unfinished file", await store.status(path), None)
        await (writer.close() if is_completed else writer.abort())
        expect("The folder's content", await _names(store, folder) or [], ["file"] if is_completed else [])


async def replacement(store: Ufs, folder: str) -> None:
    """A file that is written again has the new content only."""
    await _write(store, f"{folder}/file")
    await _write(store, f"{folder}/file", b"new")
    expect("The content", await store.read(f"{folder}/file", 0, 100), b"new")


async def creation_if_absent(store: Ufs, folder: str) -> None:
    """A file that has to be new is stored under a free name, and replaces no other."""
    await store.write(f"{folder}/file", CONTENT, condition=ABSENT)
    await _expect_refusal(store, f"{folder}/file", ABSENT, CONTENT)


async def replacement_of_version(store: Ufs, folder: str) -> None:
    """An overwrite or an append replaces the version that it began with, and no other."""
    path = f"{folder}/file"
    await _write(store, path)
    first = Condition(await _content_hash(store, path))
    await store.write(path, b"new", condition=first)
    await _expect_refusal(store, path, first, b"new")


async def _content_hash(store: Ufs, path: str) -> str | None:
    status = await store.status(path)
    if status is None:
        raise Failed("A file that was just written does not exist.")
    return status.content_hash


async def _expect_refusal(store: Ufs, path: str, condition: Condition, content: bytes) -> None:
    try:
        await store.write(path, b"too late", condition=condition)
    except ConditionFailed:
        expect("The content", await store.read(path, 0, 100), content)
    else:
        raise Failed("A write was accepted although another program's file had taken its place.")


async def abandoned_large_file(store: Ufs, folder: str) -> None:
    """A large file that is abandoned does not appear."""
    writer = await store.create(f"{folder}/large")
    try:
        await writer.write(bytes(LARGE_BYTES))
    finally:
        await writer.abort()  # warns if the parts stay in a bucket
    expect("The folder's content", await _names(store, folder) or [], [])


async def missing_parents(store: Ufs, folder: str) -> None:
    """Missing folders above a new file are created."""
    await _write(store, f"{folder}/a/b/file")
    status = await store.status(f"{folder}/a/b")
    expect("The parent is a folder", status is not None and status.is_directory, True)


async def file_status(store: Ufs, folder: str) -> None:
    """The status of a file has its length, and a time that agrees with this host's clock."""
    await _write(store, f"{folder}/file")
    status = await store.status(f"{folder}/file")
    if status is None:
        raise Failed("A file that was just written does not exist.")
    expect("Kind and length", (status.is_directory, status.length_bytes), (False, len(CONTENT)))
    if status.last_modified_ms is not None:
        difference_ms = abs(status.last_modified_ms - time.time_ns() // 1_000_000)
        if difference_ms > CLOCK_DIFFERENCE_MAX_MS:
            raise Failed(
                f"The storage's clock and this host's differ by {difference_ms / 1000:.0f} s. Synchronize them."
            )


async def missing_path(store: Ufs, folder: str) -> None:
    """A missing path is reported as missing, not as an error."""
    path = f"{folder}/none"
    expect("Status and list", (await store.status(path), await store.list(path)), (None, None))
    expect("Deleting it", await store.delete_file(path), False)


async def unusual_names(store: Ufs, folder: str) -> None:
    """Names with blanks, signs and accents stay as they are."""
    for name in UNUSUAL_NAMES:
        await _write(store, f"{folder}/{name}", name.encode())
    expect("The names", sorted(await _names(store, folder) or []), sorted(UNUSUAL_NAMES))
    for name in UNUSUAL_NAMES:
        expect(f"The content of {name}", await store.read(f"{folder}/{name}", 0, 100), name.encode())


# --- folders ----------------------------------------------------------------------------------------------------------


async def make_folders(store: Ufs, folder: str) -> None:
    """A new folder is there, and empty."""
    await store.make_directory(f"{folder}/a/b")
    expect("The new folder", await _names(store, f"{folder}/a/b"), [])
    expect("The folder above", await _names(store, f"{folder}/a"), ["b"])


async def list_folder(store: Ufs, folder: str) -> None:
    """A listing has the files and folders of a folder, and nothing from deeper ones."""
    await _write(store, f"{folder}/b/deep")
    await _write(store, f"{folder}/a")
    found = await store.list(folder) or []
    expect("The children", [(each.name, each.is_directory) for each in found], [("a", False), ("b", True)])


async def list_recursive(store: Ufs, folder: str) -> None:
    """A recursive listing has everything."""
    for name in ("a/1", "a/b/2", "c"):
        await _write(store, f"{folder}/{name}")
    found = sorted([name async for name, _ in store.list_recursive(folder)])
    expect("The tree", found, ["a", "a/1", "a/b", "a/b/2", "c"])


async def list_large_folder(store: Ufs, folder: str) -> None:
    """A listing of 1,100 files is complete, although services return 1,000 at a time."""
    places = asyncio.Semaphore(SIDE_BY_SIDE_MAX)

    async def one(number: int) -> None:
        async with places:
            await _write(store, f"{folder}/{number:04}", b"")

    await asyncio.gather(*map(one, range(ENTRIES)))
    expect("The number of files", len(set(await _names(store, folder) or [])), ENTRIES)


async def delete_folder(store: Ufs, folder: str) -> None:
    """A folder with content is deleted only by a recursive call."""
    for name in ("file", "other"):  # buckets have another request for several
        await _write(store, f"{folder}/a/b/{name}")
    try:
        await store.delete_directory(f"{folder}/a")
    except DirectoryNotEmpty:
        pass
    else:
        raise Failed("A folder with content was deleted by a call that may only delete empty ones.")
    await store.delete_directory(f"{folder}/a", recursive=True)
    expect("The deleted folder", await store.status(f"{folder}/a"), None)


async def delete_file(store: Ufs, folder: str) -> None:
    """A deleted file is gone."""
    await _write(store, f"{folder}/file")
    expect("The deletion", await store.delete_file(f"{folder}/file"), True)
    expect("The deleted file", await store.status(f"{folder}/file"), None)


async def rename_file(store: Ufs, folder: str) -> None:
    """A renamed file has its content under the new name only."""
    await _write(store, f"{folder}/old")
    await store.rename_file(f"{folder}/old", f"{folder}/new")
    expect("The content", await store.read(f"{folder}/new", 0, 100), CONTENT)
    expect("The old name", await store.status(f"{folder}/old"), None)


async def rename_folder(store: Ufs, folder: str) -> None:
    """A renamed folder keeps its content."""
    await _write(store, f"{folder}/old/a/file")
    await store.rename_directory(f"{folder}/old", f"{folder}/new")
    expect("The content", await store.read(f"{folder}/new/a/file", 0, 100), CONTENT)
    expect("The old name", await store.status(f"{folder}/old"), None)


TESTS: dict[str, Test] = {
    "createOpenTest": write_and_read,
    "createEmptyTest": empty_file,
    "createOpenAtPositionTest": read_from_position,
    "createOpenLargeTest": large_file,
    "createAtomicTest": atomic_creation,
    "createExistingTest": replacement,
    "createIfAbsentTest": creation_if_absent,
    "replaceVersionTest": replacement_of_version,
    "abortLargeTest": abandoned_large_file,
    "createParentTest": missing_parents,
    "getFileStatusTest": file_status,
    "getNonExistingPathStatusTest": missing_path,
    "unusualNamesTest": unusual_names,
    "mkdirsTest": make_folders,
    "listStatusTest": list_folder,
    "listStatusRecursiveTest": list_recursive,
    "listLargeDirectoryTest": list_large_folder,
    "deleteFileTest": delete_file,
    "deleteDirTest": delete_folder,
    "renameFileTest": rename_file,
    "renameDirectoryTest": rename_folder,
}
