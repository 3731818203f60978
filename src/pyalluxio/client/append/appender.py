"""Appends to whatever file a path has, exactly once.

Each attempt reads the file's status, and writes the next version of exactly that file. It fails if another writer was
faster, a worker has died or the leader has changed, and sometimes without a known outcome. The next status tells: if it
has the append's mark, the append is done, and otherwise it is repeated.
"""

from __future__ import annotations

import asyncio
import inspect
import logging
import secrets
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import TYPE_CHECKING, Any, NamedTuple

from pyalluxio.client import hard_links
from pyalluxio.client import options as request_options
from pyalluxio.client.append import marks
from pyalluxio.client.append.extension import Extension, NewBytes, SameWorkers
from pyalluxio.client.append.failures import Failures
from pyalluxio.client.append.marks import Mark
from pyalluxio.client.object_attributes import with_attributes
from pyalluxio.client.options import WRITE_TYPES, one_of
from pyalluxio.client.write.attempt import WRITTEN_THROUGH, WriteOptions
from pyalluxio.client.write.whole_file import write_whole
from pyalluxio.concurrency.retry import now_s
from pyalluxio.errors import (
    Aborted,
    AlluxioError,
    AlreadyExists,
    FileIncomplete,
    FileReplaced,
    InvalidArgument,
    IsDirectory,
    NotFound,
)
from pyalluxio.runtime.bounded_map import BoundedMap

if TYPE_CHECKING:
    from pyalluxio.client.file_info import FileInfo, WorkerAddress
    from pyalluxio.client.path_calls import PathCalls
    from pyalluxio.client.write.file_writer import AsyncFileWriter

log = logging.getLogger(__name__)

# A file that lacks a replica is copied as a whole to get it back. That may fail for minutes while a worker is dead.
REPAIR_PAUSE_S = 60.0
REPAIRS_MAX = 1000  # of files that are remembered
# A file that is not stored yet keeps up to so many replicas, since its writer may have asked for them.
KEPT_REPLICAS_MAX = 3
_NOT_FOR_APPENDS = {"path", "overwrite", "length_bytes", "internal"}


class Appended(NamedTuple):
    """A version of a file that has the appended bytes; at its end, unless the call was a repetition."""

    file_id: int
    origin_id: int
    length: int


class Target(NamedTuple):
    """The file to append to; the fields are the arguments of `AsyncFileSystem.append`."""

    path: str
    if_file_id: int | None
    if_origin_id: int | None
    create: bool

    def check(self, found: FileInfo | None) -> None:
        """Raise FileReplaced unless the conditions hold."""
        ids = (None, None) if found is None else (found.file_id, found.origin_id)
        for expected, actual in zip((self.if_file_id, self.if_origin_id), ids, strict=True):
            if expected is not None and expected != actual:
                raise FileReplaced.at(self.path, expected)


class Appender:
    """The appends of one client. Those to one path run in the order of their calls."""

    def __init__(self, fs: PathCalls) -> None:
        self._fs = fs
        self._last_mark = Mark(secrets.randbits(marks.NUMBER_BITS), 0)
        self._locks: dict[str, tuple[asyncio.Lock, int]] = {}  # by path, with the number of calls that need it
        self._repairs_after_s: BoundedMap[int, float] = BoundedMap(REPAIRS_MAX)  # by origin
        self._options = inspect.signature(fs.create_file).parameters.keys() - _NOT_FOR_APPENDS
        self._permitted: object = None  # the file that was opened last, with its permissions

    async def append(
        self, target: Target, data: Any, mark: tuple[int, int] | None, options: dict[str, Any]
    ) -> Appended:
        """See `AsyncFileSystem.append`."""
        if mark is not None and not all(0 <= number < 1 << marks.NUMBER_BITS for number in mark):
            raise InvalidArgument(f"Invalid mark {mark}: both numbers must be between 0 and 2**63 - 1.")
        for name in options.keys() - self._options:
            raise TypeError(f"append() got an unexpected keyword argument {name!r}")
        new = NewBytes(data)
        async with self._in_order(target.path):
            self._last_mark = Mark(self._last_mark.writer_id, self._last_mark.sequence + 1)
            return await self._until_done(target, new, Mark(*mark or self._last_mark), options)

    @asynccontextmanager
    async def _in_order(self, path: str) -> AsyncIterator[None]:
        lock, count = self._locks.get(path) or (asyncio.Lock(), 0)
        self._locks[path] = lock, count + 1
        try:
            async with lock:
                yield
        finally:
            if count := self._locks.pop(path)[1] - 1:
                self._locks[path] = lock, count

    async def _until_done(self, target: Target, new: NewBytes, mark: Mark, options: dict[str, Any]) -> Appended:
        failures, has_lost = Failures(self._fs._master.retry()), False
        while True:
            old = await self._status(target)
            if old is not None and self._has_taken_place(old, mark):
                return Appended(old.file_id, old.origin_id, old.length)
            failures.require_certainty(old)
            target.check(old)
            if has_lost and target.if_file_id is not None:  # against an object that an unstored file still hides
                raise FileReplaced.at(target.path, target.if_file_id)
            if old is not None and mark.writer_id == self._last_mark.writer_id:
                await self._check_opening(old, new)
            if old is None:
                try:
                    return await self._create(target.path, new, mark, options)
                except AlreadyExists:
                    if not await failures.may_repeat():
                        raise
            elif not new.length:
                return Appended(old.file_id, old.origin_id, old.length)
            else:
                await hard_links.require_single_name(self._fs, old.path, hard_links.marks_in(old.xattr, old.origin_id))
                old = await with_attributes(self._fs, old)
                extension = Extension(self._fs, old, new, *await self._plan(target, old, new, options, failures))
                try:
                    return Appended(await extension.run(mark), old.origin_id, old.length + new.length)
                except AlluxioError as error:
                    log.debug("An append to %s has failed, and may be repeated: %s", target.path, error)
                    has_lost = isinstance(error, Aborted | AlreadyExists) and not old.is_persisted
                    if not await failures.may_repeat_after(extension, error):
                        raise

    async def _check_opening(self, old: FileInfo, new: NewBytes) -> None:
        """Raise PermissionDenied for a caller that does not have the file open, where the master would not.

        That never hears of an empty append, and lets the owner of a read-only file go on with it.
        """
        permissions = old.origin_id, old.owner, old.group, old.mode
        if not old.mode & 0o200 or (not new.length and permissions != self._permitted):
            await self._fs.check_access(old.path, "rw-")
            self._permitted = permissions

    def _has_taken_place(self, status: FileInfo, mark: Mark) -> bool:
        if mark.writer_id != self._last_mark.writer_id:
            return marks.has(status, mark)
        # This client numbers its appends to all paths together, and a file with a later one may be renamed to here.
        return marks.last_sequence(status, mark.writer_id) == mark.sequence

    async def _status(self, target: Target) -> FileInfo | None:
        """Return the leader's status of a complete file; None if there is none, and that is no error by itself."""
        fs, path = self._fs, target.path
        options = request_options.get_status(fs._defaults_at(path))
        options.confirmsAbsence = True
        try:
            async with fs._naming_files_on_the_way(path):
                status = await fs._master.get_status(path, options)
        except NotFound:
            if target.create or target.if_file_id is not None or target.if_origin_id is not None:
                return None
            raise
        if status.is_directory:
            raise IsDirectory(f"Cannot append to {path}: it is a directory.")
        if not status.is_completed:
            raise FileIncomplete(f"Cannot append to {path}: it is still being written. Wait until it is closed.")
        return status

    async def _create(self, path: str, new: NewBytes, mark: Mark, options: dict[str, Any]) -> Appended:
        """Write the first version. It is hidden until it is complete, or other appenders would find it busy."""
        fs, file_ids = self._fs, list[int]()

        async def fill(writer: AsyncFileWriter) -> None:
            file_ids.append(writer.status.file_id)
            await new.send(writer.write)

        options = options | {
            "xattr": {**(options.get("xattr") or {}), **(marks.after(None, mark) if new.length else {})},
            "policy": SameWorkers(options.get("policy") or fs._context.settings_at(path).write_policy),
            "length_bytes": new.length,
            "hidden": True,
            "deferred": True,
        }
        await write_whole(fs, await fs.create_file(path, **options), fill, **options)
        return Appended(file_ids[-1], file_ids[-1], new.length)

    async def _plan(
        self, target: Target, old: FileInfo, new: NewBytes, options: dict[str, Any], failures: Failures
    ) -> tuple[WriteOptions, list[WorkerAddress]]:
        """Return how the next version is written, and the workers that extend their blocks for it."""
        context = self._fs._context
        defaults = await context.defaults_for_write(old.path)
        settings = context.settings_at(old.path)
        kind = one_of(options.get("write_type") or defaults.write_type, WRITE_TYPES, "Write type")
        wait_ms = defaults.persistence_wait_ms if (given := options.get("persistence_wait_ms")) is None else given
        if kind not in WRITTEN_THROUGH and old.persistence_state in ("PERSISTED", "TO_BE_PERSISTED"):
            kind = "ASYNC_THROUGH"  # a version that is only cached would cost the old bytes their place in the storage
        workers = await context.workers()
        # Both versions count towards a worker's capacity until the old one is freed.
        is_too_long = bool(workers) and all(each.capacity_bytes < 2 * old.length + new.length for each in workers)
        if kind == "ASYNC_THROUGH" and wait_ms != -1 and (failures.is_cache_full or is_too_long):
            kind = "THROUGH"
        if target.if_file_id is not None:
            kind = await context.with_condition(kind)
        durable = options.get("replication_durable") or defaults.replication_durable
        replicas = max(1, old.replication_min, durable if kind == "ASYNC_THROUGH" else 1)
        serving, failed = {each.address for each in workers}, failures.workers_without(old)
        holders = [each for each in _holders(old) if each not in failed]
        if not serving.issuperset(holders):  # a worker has joined, or is being decommissioned
            serving = {each.address for each in await context.workers(fresh=True)}
        holders = [each for each in holders if each in serving]
        answering = [each for each in holders if not context.silent.are_all_silent([each])]
        if answering or old.is_persisted:  # else only a silent worker has the old bytes
            holders = answering
        if kind == "ASYNC_THROUGH" and old.persistence_state == "TO_BE_PERSISTED":
            replicas = max(replicas, min(len(holders), KEPT_REPLICAS_MAX))
        del holders[replicas:]
        policy = SameWorkers(options.get("policy") or settings.write_policy, holders)
        if 0 < len(holders) < min(replicas, len(serving.difference(failed))) and self._may_repair(old):
            holders = []
        return WriteOptions(kind, replicas, wait_ms, policy), holders

    def _may_repair(self, file: FileInfo) -> bool:
        """Return whether a file that lacks a replica may be copied now, and begin its pause if so."""
        if now_s() < self._repairs_after_s.get(file.origin_id, 0.0):
            return False
        self._repairs_after_s[file.origin_id] = now_s() + REPAIR_PAUSE_S
        return True


def _holders(file: FileInfo) -> list[WorkerAddress]:
    """Return the workers that have all blocks of a file."""
    if not file.blocks or len(file.blocks) != len(file.block_ids):
        return []
    common = set.intersection(*({location.address for location in block.locations} for block in file.blocks))
    return [location.address for location in file.blocks[-1].locations if location.address in common]
