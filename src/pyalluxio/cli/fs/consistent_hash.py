"""`alluxio fs consistent-hash`: whether clients still find cached files on the same workers.

The newer versions of Alluxio choose the worker of a file by a hash ring. Here a client reads from the nearest worker
that has a copy, so that is the preferred one; the check files and their comparison are the same.
"""

from __future__ import annotations

import contextlib
import json
import time
from collections.abc import Awaitable, Callable, Iterable
from typing import TYPE_CHECKING, Any

import click

from pyalluxio.cli.forms import form_options, show
from pyalluxio.cli.fs.support import arity, fs_command, paths_argument, run
from pyalluxio.concurrency.parallel import for_each
from pyalluxio.errors import AlreadyExists, InvalidArgument, NotFound

if TYPE_CHECKING:
    from pyalluxio.cli.invocation import Invocation
    from pyalluxio.client.file_info import FileInfo
    from pyalluxio.client.file_system import AsyncFileSystem
    from pyalluxio.client.policy import Locality

FOLDER = "/consistent-hash-check-data_ALLUXIO"
FILES = 1000
PARALLEL = 32
RECORDS_PER_SECOND_MAX = 100
RECORD_BYTES_MAX = 16 << 20


@fs_command(
    "consistent-hash",
    """alluxio fs consistent-hash --create
    alluxio fs consistent-hash --compare /consistent-hash-check-A.json /consistent-hash-check-B.json
    alluxio fs consistent-hash --clean""",
)
@click.option("--create", "action", flag_value="create", help="Record where 1000 small files are cached.")
@click.option("--compare", "action", flag_value="compare", help="Compare two records.")
@click.option("--clean", "action", flag_value="clean", help="Delete the small files; the records stay.")
@form_options(has_format=False)
@paths_argument("[RECORD RECORD]")
@click.pass_obj
def command(invocation: Invocation, words: tuple[str, ...], action: str | None, form: str) -> int:
    """Check whether cached files are still on the workers from which clients read them.

    Create a record before and after a change of the workers, and compare the two.
    """
    if action is None:
        raise click.UsageError("Give one of --create, --compare or --clean.")
    arity(words, *((2, 2) if action == "compare" else (0, 0)))

    async def work(fs: AsyncFileSystem) -> None:
        if action == "compare":
            before, after = [await _load(fs, word) for word in words]
            result = compared(before, after)
            show(form, result, lambda: [json.dumps(result, separators=(",", ":"))])
        elif action == "create":
            path = await _create(fs)
            show(form, {"path": path}, lambda: [f"Check file {path} is generated successfully."])
        else:
            await _clean(fs)
            show(form, {"deleted": FOLDER}, lambda: ["Check data has been cleaned successfully."])

    return run(invocation, words, work)


async def _create(fs: AsyncFileSystem) -> str:
    """Write missing files, record where all of them are, and cache them; return the path of the record."""
    from pyalluxio.client.settings import locality

    await fs.create_directory(FOLDER, allow_exists=True)
    names = [f"{FOLDER}/file{number}" for number in range(FILES)]
    missing = set(names) - {file.path async for file in fs.iterate_status(FOLDER)}
    await _all(missing, lambda path: fs.write_bytes(path, b"\1", write_type="CACHE_THROUGH"), "written")
    nearness = locality(fs.configuration)
    found = {file.path: location_of(file, nearness) async for file in fs.iterate_status(FOLDER)}
    lost = [path for path in names if path in found and not found[path]["workersThatHaveData"]]
    await _all(lost, fs.read_bytes, "cached again")
    record = json.dumps([found[path] for path in names if path in found]).encode()
    name = f"/consistent-hash-check-{time.strftime('%Y-%m-%d-%H:%M:%S')}"
    for suffix in ("", *(f"-{number}" for number in range(2, RECORDS_PER_SECOND_MAX))):
        with contextlib.suppress(AlreadyExists):
            await fs.write_bytes(f"{name}{suffix}.json", record, write_type="CACHE_THROUGH")
            return f"{name}{suffix}.json"
    raise AlreadyExists(f"{name}.json exists already. Repeat the command.")


async def _clean(fs: AsyncFileSystem) -> None:
    with contextlib.suppress(NotFound):
        await fs.delete(FOLDER, recursive=True)


async def _all(paths: Iterable[str], action: Callable[[str], Awaitable[object]], done: str) -> None:
    """Do `action` for every path, several at a time."""
    from pyalluxio.cli.fs.progress_line import progress_line

    waiting, count = list(paths), 0

    async def act_and_count(path: str) -> None:
        nonlocal count
        await action(path)
        count += 1

    async with progress_line(lambda: f"{count}/{len(waiting)} files {done}"):
        await for_each(waiting, act_and_count, PARALLEL)


def location_of(file: FileInfo, nearness: Locality) -> dict[str, Any]:
    """Return where a file is cached, with the names that the newer command line gives it."""
    holders = {location.address for block in file.blocks for location in block.locations}
    names = [holder.names[0] for holder in sorted(holders, key=lambda each: (nearness.distance(each), each.names[0]))]
    return {
        "fileName": file.path,
        "preferredWorker": names[0] if names else "",
        "dataOnPreferredWorker": bool(names),
        "workersThatHaveData": sorted(names),
    }


async def _load(fs: AsyncFileSystem, path: str) -> dict[str, tuple[str, bool]]:
    """Return a record: file name -> (preferred worker, whether that has the file).

    Raises:   InvalidArgument: the file is not a record.
    """
    status = await fs.get_status(path)
    if status.is_directory or status.length > RECORD_BYTES_MAX:
        raise InvalidArgument(f"{path} is not a record of `alluxio fs consistent-hash --create`.")
    try:
        return {
            entry["fileName"]: (str(entry["preferredWorker"]), bool(entry["dataOnPreferredWorker"]))
            for entry in json.loads(await fs.read_bytes(path))
        }
    except (ValueError, KeyError, TypeError):
        raise InvalidArgument(f"{path} is not a record of `alluxio fs consistent-hash --create`.") from None


def compared(before: dict[str, tuple[str, bool]], after: dict[str, tuple[str, bool]]) -> dict[str, bool]:
    """Return whether clients read any file from another worker, and whether any is no longer cached."""
    gone = ("", False)
    return {
        "hashRingChanged": any(worker != after.get(name, gone)[0] for name, (worker, _) in before.items()),
        "dataLost": any(is_cached and not after.get(name, gone)[1] for name, (_, is_cached) in before.items()),
    }
