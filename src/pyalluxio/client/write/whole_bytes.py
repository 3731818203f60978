"""`write_bytes`: the worker of the path stores the file if it can (`owned.py`), and otherwise it gets an inode."""

from __future__ import annotations

from contextlib import suppress
from functools import partial
from typing import TYPE_CHECKING, Any, Protocol

from pyalluxio import path as paths
from pyalluxio.client.policy import RoundRobin
from pyalluxio.client.write.owned import Outcome, OwnedChanges, Result
from pyalluxio.client.write.whole_file import Files, MayHaveWon, write_whole
from pyalluxio.errors import AlluxioError, AlreadyExists, NotFound

if TYPE_CHECKING:
    from pyalluxio.client.write.file_writer import AsyncFileWriter

OVERWRITE_RACES_MAX = 3
# The options that an object without an inode can follow.
_WITHOUT_INODE = frozenset({"write_type", "recursive", "overwrite", "length_bytes", "expected_bytes", "source_mode"})


class Reader(Protocol):
    """What `require_own` needs of a file system."""

    async def read_bytes(self, path: str) -> bytes: ...


class Client(Files, Reader, Protocol):
    """What `write_bytes` needs of a file system."""

    @property
    def owned_changes(self) -> OwnedChanges: ...

    async def exists(self, path: str) -> bool: ...


async def write_bytes(fs: Client, path: str, data: memoryview, wanted: dict[str, Any]) -> None:
    """Create a file at a checked path; `wanted` are the options of `create_file`."""
    result = Result(Outcome.UNCHANGED)
    others = (value for name, value in wanted.items() if name not in _WITHOUT_INODE)
    if all(value is None or isinstance(value, RoundRobin) for value in others):  # their paths spread files, too
        result = await _try_worker(fs, path, data, wanted)
    if result.outcome is Outcome.DONE:
        return
    try:
        await _write_with_inode(fs, path, data, wanted)
    except AlreadyExists:
        if result.outcome is Outcome.UNCHANGED or wanted.get("overwrite"):
            raise
        await require_own(fs, path, data, result, is_conditional=wanted.get("overwrite") is False)


async def _try_worker(fs: Client, path: str, data: memoryview, wanted: dict[str, Any]) -> Result:
    """The folder needs an inode. One writer loads it, or creates it with its file, while the others wait."""
    changes = fs.owned_changes
    may_overwrite = bool(wanted.get("overwrite"))
    at_worker = partial(changes.write, path, data, wanted.get("write_type"), may_overwrite=may_overwrite, xattr={})
    if not (result := await at_worker()).needs_folder:
        return result
    if not await changes.wait_for_first_write(path):
        with changes.first_write(path):
            if not await _load(fs, paths.parent(path)):
                await _write_with_inode(fs, path, data, wanted)
                return Result(Outcome.DONE)
    return await at_worker()


async def _load(fs: Client, folder: str) -> bool:
    with suppress(AlluxioError):  # the leader's route has the words for it
        await fs.get_status(folder)
        return True
    return False


async def _write_with_inode(fs: Client, path: str, data: memoryview, wanted: dict[str, Any]) -> None:
    async def fill(writer: AsyncFileWriter) -> None:
        await writer.write(data)

    wanted = wanted | {"length_bytes": len(data), "deferred": True}
    races = OVERWRITE_RACES_MAX if wanted.get("overwrite") and wanted.get("if_file_id") is None else 0
    for races_left in range(races, -1, -1):
        writer = await fs.create_file(path, **wanted)
        try:
            await write_whole(fs, writer, fill, **wanted)
            return
        except NotFound:  # at a free path, another client can replace or delete the incomplete file
            if not races_left or not await fs.exists(paths.parent(path)):
                raise


async def require_own(fs: Reader, path: str, data: bytes | memoryview, first: Result, *, is_conditional: bool) -> None:
    """Check whose file it is, after the repetition of a write in doubt has found its name taken. Raises MayHaveWon.

    Two writers with a condition and equal bytes must not both win. So there the worker must have sent its request.
    """
    with suppress(AlluxioError):
        if (first.outcome is Outcome.SENT or not is_conditional) and await fs.read_bytes(path) == data:
            return
    raise MayHaveWon(
        f"{path} may or may not have been stored: its worker could not say, and the name is taken now. Read the file "
        "before you repeat the change."
    )
