"""Whole directories at once: walking, finding, copying, and reading or writing many files."""

# ruff: noqa: ASYNC240 - one look at a local path may block.

from __future__ import annotations

import asyncio
import contextlib
import fnmatch
import os
import re
from collections import deque
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Iterable, Iterator, Sequence
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Any

from pyalluxio import path as paths
from pyalluxio.client.arguments import WriteArguments
from pyalluxio.client.copy.copy_items import Items
from pyalluxio.client.copy.copy_plan import Plan
from pyalluxio.client.copy.copying import Copier
from pyalluxio.client.copy.file_copy import Advance
from pyalluxio.client.read.prefetching import reading_many
from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.errors import InvalidArgument, InvalidPath, IsDirectory, NotDirectory, NotFound, PermissionDenied

if TYPE_CHECKING:
    from pyalluxio.client.path_calls import PathCalls, StrPath

# Gets the bytes that are copied so far, and those of all files.
Progress = Callable[[int, int], object]

ANY_DEPTH = "**"
PORTION_FILES, PORTION_BYTES = 1000, 64 << 20
PAGED_BYTES_MAX = 256 << 10
# A directory below the top is left out if it was deleted meanwhile, or may not be read.
_NOT_LISTABLE = (NotFound, NotDirectory, PermissionDenied)


async def walk(fs: PathCalls, top: str) -> AsyncIterator[tuple[str, list[str], list[str]]]:
    """Yield each directory's path, and the names of its directories and files; see `AsyncFileSystem.walk`."""
    waiting = [top]
    while waiting:
        directory = waiting.pop()
        try:
            children = await fs.list_status(directory, with_ids=False, with_percentages=False)
        except _NOT_LISTABLE:
            if directory == top:
                raise
            continue
        if any(child.path == directory for child in children):
            if directory == top:
                raise NotDirectory(f"{top} is a file, and cannot be walked.")
            continue  # replaced by a file meanwhile
        directories = sorted(child.name for child in children if child.is_directory)
        yield directory, directories, sorted(child.name for child in children if not child.is_directory)
        waiting += [paths.join(directory, name) for name in reversed(directories)]


async def glob(fs: PathCalls, pattern: str) -> list[str]:
    """Return the paths that match a pattern; see `AsyncFileSystem.glob`."""
    parts = [part for part in _without_authority(pattern).split("/") if part not in ("", ".")]
    fixed = 0
    while fixed < len(parts) and not _is_magic(parts[fixed]):
        fixed += 1
    base = "/" + "/".join(parts[:fixed])
    if fixed == len(parts):
        return [base] if await fs.exists(base) else []
    steps = [None if part == ANY_DEPTH else re.compile(fnmatch.translate(part)) for part in parts[fixed:]]
    try:
        if None in steps:
            found = fs.iterate_status(
                base, recursive=True, with_ids=False, with_percentages=False, prefix=fixed_prefix(parts[fixed])
            )
            below = [child.path async for child in found if child.path != base]
            return sorted(path for path in below if _matches(paths.relative(path, base).split("/"), steps))
        return sorted([path async for path in _matching(fs, base, parts[fixed:])])
    except (NotFound, NotDirectory):
        return []


async def _matching(fs: PathCalls, base: str, parts: Sequence[str]) -> AsyncIterator[str]:
    """Yield what matches below a directory, listing only directories that match."""
    step, rest = re.compile(fnmatch.translate(parts[0])), parts[1:]
    async for child in fs.iterate_status(base, with_ids=False, with_percentages=False, prefix=fixed_prefix(parts[0])):
        if child.path == base or not step.match(child.name):
            continue
        if not rest:
            yield child.path
        elif child.is_directory:
            with contextlib.suppress(*_NOT_LISTABLE):
                async for path in _matching(fs, child.path, rest):
                    yield path


def _matches(names: Sequence[str], steps: Sequence[re.Pattern[str] | None]) -> bool:
    """Say whether names, from a directory down, match; None stands for any number of directories."""
    reached = _skipping({0}, steps)
    for name in names:
        following = set()
        for position in reached:
            step = steps[position] if position < len(steps) else re.compile(r"(?!)")
            if step is None:
                following.add(position)
            elif step.match(name):
                following.add(position + 1)
        reached = _skipping(following, steps)
    return len(steps) in reached


def _skipping(positions: set[int], steps: Sequence[re.Pattern[str] | None]) -> set[int]:
    found = set()
    for position in positions:
        found.add(position)
        while position < len(steps) and steps[position] is None:
            position += 1
            found.add(position)
    return found


def fixed_prefix(pattern: str) -> str:
    """Return what precedes the first wildcard of a pattern within its name."""
    return re.split(r"[*?\[]", pattern, maxsplit=1)[0].rpartition("/")[2]


def _is_magic(part: str) -> bool:
    return any(character in part for character in "*?[")


def _without_authority(pattern: str) -> str:
    scheme, separator, rest = pattern.partition("://")
    if separator and scheme == "alluxio":
        return "/" + rest.partition("/")[2]
    if not pattern.startswith("/"):
        raise InvalidPath(f'Pattern "{pattern}" is invalid: it must begin with /, as in /{pattern}.')
    return pattern


# --- copying ----------------------------------------------------------------------------------------------------------


async def put(fs: PathCalls, source: StrPath, target: str, recursive: bool, **options: Any) -> None:
    """Copy local files into the cluster; see `AsyncFileSystem.put`."""
    plan, local = Plan(fs, is_literal=True), Path(source)
    if local.is_dir() and not recursive:
        raise IsDirectory(_needs_recursive(source))
    await plan.from_local(local, target)
    await plan.carry_out(_copier(fs, **options))


async def get(fs: PathCalls, source: str, target: StrPath, recursive: bool, **options: Any) -> None:
    """Copy files of the cluster to this machine; see `AsyncFileSystem.get`."""
    plan = Plan(fs, is_literal=True)
    if not recursive and (await fs.get_status(source)).is_directory:
        raise IsDirectory(_needs_recursive(source))
    await plan.to_local(source, Path(target))
    await plan.carry_out(_copier(fs, **options))


async def copy(fs: PathCalls, source: str, target: str, recursive: bool, **options: Any) -> None:
    """Copy inside the cluster; see `AsyncFileSystem.copy`."""
    plan = Plan(fs, is_literal=True)
    if not recursive and (await fs.get_status(source)).is_directory:
        raise IsDirectory(_needs_recursive(source))
    await plan.inside(source, target, recursive=recursive, overwrite=bool(options["overwrite"]))
    await plan.carry_out(_copier(fs, **options))


def _needs_recursive(source: StrPath) -> str:
    return f"{os.fspath(source)} is a directory; copy it with recursive=True."


def _copier(fs: PathCalls, *, parallel: int, overwrite: bool | None = True, progress: Progress | None) -> Copier:
    if progress is None:
        return Copier(fs, parallel, overwrite=overwrite)
    shown = progress

    @contextlib.contextmanager
    def counted(items: Items) -> Iterator[Advance]:
        total, copied = items.total_bytes, 0

        def advance(count: float) -> None:
            nonlocal copied
            copied += int(count)
            shown(copied, total)

        yield advance

    return Copier(fs, parallel, overwrite=overwrite, progress=counted)


# --- many small files -------------------------------------------------------------------------------------------------


async def read_many(
    fs: PathCalls, files: Iterable[StrPath], parallel: int, read_type: str | None
) -> AsyncGenerator[list[bytes], None]:
    """Yield the content of each file, small ones that are ready together; see `AsyncFileSystem.read_many`."""
    reading: deque[asyncio.Task[bytes]] = deque()
    waiting = iter(files)

    def read_ahead(count_max: int) -> None:
        for file in islice(waiting, max(0, count_max - len(reading))):
            with reading_many():
                reading.append(asyncio.ensure_future(fs.read_bytes(file, read_type=read_type)))

    try:
        read_ahead(max(1, parallel))
        while reading:
            page = [await reading.popleft()]
            while reading and len(page[-1]) <= PAGED_BYTES_MAX and _has_succeeded(reading[0]):
                page.append(reading.popleft().result())
            read_ahead(parallel - 1)
            yield page
            read_ahead(max(1, parallel))
    finally:
        await cancel_and_wait(*reading)


def _has_succeeded(task: asyncio.Task[bytes]) -> bool:
    return task.done() and not task.cancelled() and task.exception() is None


async def write_many(
    fs: PathCalls, files: Iterable[tuple[StrPath, Any]], parallel: int, wanted: WriteArguments
) -> None:
    """Create files; see `AsyncFileSystem.write_many`."""
    if parallel < 1:
        raise InvalidArgument(f"Cannot write {parallel} files at a time; the minimum is 1.")
    waiting = iter(files)
    failures: list[Exception] = []

    async def in_turn() -> None:
        try:
            while not failures and (file := next(waiting, None)) is not None:
                await fs.write_bytes(file[0], _own(file[1]), **wanted)
        except Exception as error:
            failures.append(error)

    async with asyncio.TaskGroup() as writers:
        for _ in range(parallel):
            writers.create_task(in_turn())
    if failures:
        raise failures[0]


def _own(data: Any) -> bytes:
    """Return content that stays as it is while its producer fills the same buffer for the next file."""
    return data if isinstance(data, bytes) else memoryview(data).tobytes()


def in_portions(files: Iterable[tuple[StrPath, Any]]) -> Iterator[list[tuple[StrPath, Any]]]:
    """Yield files in lists of a bounded size."""
    portion: list[tuple[StrPath, Any]] = []
    size_bytes = 0
    for path, data in files:
        content = _own(data)
        portion.append((path, content))
        size_bytes += len(content)
        if len(portion) == PORTION_FILES or size_bytes >= PORTION_BYTES:
            yield portion
            portion, size_bytes = [], 0
    yield portion
