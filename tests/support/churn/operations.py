"""What clients do, one small function each. To add one, write it and put it into QUICK, SLOW or OUTSIDE.

Quick operations of a round run one after another, slow ones have a file open meanwhile. Those of OUTSIDE change the
under storage without the cluster and are quick.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import shutil
from collections.abc import Collection

from pyalluxio.client import AsyncFileSystem
from pyalluxio.client.read.file_reader import AsyncFileReader
from pyalluxio.errors import Unknown
from tests.support.churn import model
from tests.support.churn.content import content
from tests.support.churn.place import BLOCK_SIZE, LENGTH_MAX, Mix, Operation, Place

WRITE_TYPES = ("MUST_CACHE", "CACHE_THROUGH", "THROUGH", "ASYNC_THROUGH")
READ_TYPES = ("CACHE", "CACHE_PROMOTE", "NO_CACHE")


class GivenUp(Exception):
    """What a writing program may raise while its file is open."""


async def write(place: Place) -> None:
    await _write(place)


async def slow_write(place: Place) -> None:
    await _write(place, pause=place.rng.randint(1, place.turns.quick))


async def create(place: Place) -> None:
    """Write a file where there is none."""
    await _write(place, overwrite=False)


async def _write(place: Place, pause: int = 0, overwrite: bool = True) -> None:
    """Write a whole file, the second half after a pause."""
    path, fs, write_type = place.rng.choice(place.files), place.client(), place.rng.choice(WRITE_TYPES)
    version = place.new_version(path, write_type)
    data = content(version, place.versions[version].length)

    length = place.rng.choice((None, len(data)))  # a small file of known length gets its block when it is created

    async def work() -> None:
        async with await fs.create_file(
            path,
            overwrite=overwrite or None,
            recursive=True,
            write_type=write_type,
            block_size_bytes=BLOCK_SIZE,
            length_bytes=length,
        ) as file:
            if pause:
                await file.write(data[: len(data) // 2])
                await file.flush()
                await place.turns.after(pause)
                await file.write(data[len(data) // 2 :])
            else:
                await file.write(data)

    what = f"{'write' if overwrite else 'create'} {path} {write_type} version {version} ({len(data)} bytes)" + (
        f", pause of {pause}" if pause else ""
    )
    effect = model.put(path, version) if overwrite else model.create(path, version)
    await place.change(what, effect, work, absent=model.nothing, is_bound=write_type in ("MUST_CACHE", "ASYNC_THROUGH"))


async def write_small(place: Place) -> None:
    """Write a file of one block from bytes at hand: unless it is written through, one commit creates it."""
    path, fs, write_type = place.rng.choice(place.files), place.client(), place.rng.choice(WRITE_TYPES)
    version, overwrite = place.new_version(path, write_type), place.rng.random() < 0.7
    data = content(version, place.versions[version].length)

    async def work() -> None:
        options = {"recursive": True, "write_type": write_type, "block_size_bytes": LENGTH_MAX + 1}
        await fs.write_bytes(path, data, overwrite=overwrite or None, **options)

    what = f"{'write' if overwrite else 'create'} small {path} {write_type} version {version} ({len(data)} bytes)"
    effect = model.put(path, version) if overwrite else model.create(path, version)
    await place.change(what, effect, work, absent=model.nothing)


async def failing_write(place: Place) -> None:
    """A program raises an exception while it writes: what was at the path stays."""
    path, fs, write_type = place.rng.choice(place.files), place.client(), place.rng.choice(WRITE_TYPES)

    async def work() -> None:
        try:
            async with await fs.create_file(path, overwrite=True, recursive=True, write_type=write_type) as file:
                await file.write(b"never acknowledged")
                raise GivenUp
        except GivenUp:
            return

    await place.change(f"failing write {path} {write_type}", model.nothing, work, absent=model.nothing)


async def read(place: Place) -> None:
    await place.read(place.client(), place.some_file(), place.rng.choice(READ_TYPES))


async def read_parts(place: Place) -> None:
    """Read a file by position, several parts at a time."""

    async def parts(file: AsyncFileReader) -> bytes:
        return b"".join(await asyncio.gather(*(file.pread(start, size) for start in range(0, file.length, size))))

    size = place.rng.randint(LENGTH_MAX // 20, LENGTH_MAX)
    await place.read(place.client(), place.some_file(), place.rng.choice(READ_TYPES), rest_of=parts)


async def slow_read(place: Place) -> None:
    pause = place.rng.randint(1, place.turns.quick)
    await place.read(place.client(), place.some_file(), place.rng.choice(READ_TYPES), pause=pause)


async def delete(place: Place) -> None:
    path, fs = place.some_file(), place.client()
    await place.change(f"delete {path}", model.drop(path), lambda: fs.delete(path), absent=model.no_file_at(path))


async def delete_folder(place: Place) -> None:
    """Like `rm -r`, it deletes what it can, and its error names the paths that it could not delete."""
    path, fs = place.rng.choice(place.folders), place.client()

    def refused(message: str) -> model.Effect:
        if not message.startswith("Failed to delete") or "Nothing below it was deleted" in message:
            return model.nothing
        return model.drop_in_part(path, kept=lambda file: f" {file} (" in message)

    await place.change(
        f"delete {path} with all below",
        model.drop(path),
        lambda: fs.delete(path, recursive=True),
        absent=model.no_file_at(path),
        refused=refused,
    )


async def rename(place: Place) -> None:
    source = place.some_file()
    await _rename(place, source, place.rng.choice([path for path in place.files if path != source]))


async def rename_folder(place: Place) -> None:
    await _rename(place, *place.rng.sample(place.folders, 2))


async def _rename(place: Place, source: str, target: str) -> None:
    fs = place.client()
    # The parent of the target may be missing, too.
    await place.change(
        f"rename {source} {target}", model.move(source, target), lambda: fs.rename(source, target), model.nothing
    )


async def free(place: Place) -> None:
    """Drop what is cached of a stored file; another one is refused."""
    path, fs = place.some_file(), place.client()

    async def work() -> None:
        with contextlib.suppress(Unknown):
            await fs.free(path)

    await place.change(f"free {path}", model.nothing, work, absent=model.nothing)


async def persist(place: Place) -> None:
    path, fs = place.some_file(), place.client()
    for _, version in place.present:
        place.versions[version].may_be_stored = True
    await place.change(f"persist {path}", model.nothing, lambda: fs.persist(path), absent=model.nothing)


async def sync(place: Place) -> None:
    """Compare everything with the under storage: without changes from outside nothing may happen."""
    await _sync(place, place.client(), model.nothing, "sync")


# --- from outside ---------------------------------------------------------------------------------------------------


async def replace_outside(place: Place) -> None:
    """Another program writes a file into the under storage, over one that is stored or where there is none."""
    (state,) = place.states
    # Metadata sync leaves unfinished files alone, as in 2.9.
    possible = [path for path in place.files if _is_stored(place, dict(state).get(path))]
    possible = [path for path in possible if path not in place.unfinished]
    if not possible:
        return
    path, fs = place.rng.choice(possible), place.client()
    version = place.new_version(path, "THROUGH")
    async with place.storage:
        target = place.stored(path)
        target.parent.mkdir(parents=True, exist_ok=True)
        new = place.ufs.parent / f"outside-{version}"
        new.write_bytes(content(version, place.versions[version].length))
        os.replace(new, target)  # noqa: PTH105 - the words of the manual
        length = place.versions[version].length
        await _sync(place, fs, model.put(path, version), f"version {version} ({length} bytes) to {path} from outside")


async def delete_folder_outside(place: Place) -> None:
    """A directory disappears from the under storage: stored files go with it, those only in the cluster stay."""
    path, fs = place.rng.choice(place.folders), place.client()
    fates = {number: place.versions[number].fates for _, number in place.present}
    async with place.storage:
        shutil.rmtree(place.stored(path), ignore_errors=True)
        await _sync(place, fs, model.lose(path, fates), f"delete {path} from outside")


async def _sync(place: Place, fs: AsyncFileSystem, effect: model.Effect, what: str) -> None:
    await place.change(
        what,
        effect,
        lambda: fs.list_status(place.root, recursive=True, sync_interval_ms=0),
        absent=model.nothing,
    )


def _is_stored(place: Place, version: int | None) -> bool:
    return version is None or place.versions[version].fates == (False,)


# Those that are there several times are chosen more often.
QUICK: list[Operation] = [create, write, write, write, failing_write, read, read_parts, rename, rename, rename_folder]
QUICK += [delete, delete_folder, free, persist, sync, write_small, write_small, write_small]
SLOW: list[Operation] = [slow_write, slow_write, slow_read]
OUTSIDE: list[Operation] = [replace_outside, replace_outside, delete_folder_outside]


def mix_without(names: Collection[str]) -> Mix:
    """Return all operations but those named."""
    quick, slow, outside = (
        [operation for operation in operations if operation.__name__ not in names]
        for operations in (QUICK, SLOW, OUTSIDE)
    )
    return Mix(quick, slow, outside, readers=[slow_read])
