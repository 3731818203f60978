"""Has the worker of a path write or delete a small object, which then needs no inode and no commit.

That takes one call (`worker/objects/changes.py`). The worker declines whatever is not plain, and after a failure the
outcome may be unknown. In both cases the caller goes on by the leader's route, as for any other file.
"""

from __future__ import annotations

import asyncio
import logging
import math
import secrets
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from enum import Enum, auto
from typing import TYPE_CHECKING, NamedTuple

from pyalluxio import path as paths
from pyalluxio.client.masters.master_client import OwnChanges
from pyalluxio.client.policy import LocalUntilFull
from pyalluxio.client.write.write_order import Change
from pyalluxio.errors import (
    AlluxioError,
    ConnectionRefused,
    InvalidArgument,
    PermissionDenied,
    Unauthenticated,
    Unimplemented,
)
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.wire.blocks.checksums import crc32c
from pyalluxio.wire.blocks.small_blocks import SMALL_BLOCK_BYTES_MAX
from pyalluxio.wire.gen import owned_change_pb2 as pb
from pyalluxio.wire.leases import may_be_fetched
from pyalluxio.wire.methods import method
from pyalluxio.wire.owned_changes import CHANGES, OBJECTS, REPLY_S, SEND_S

if TYPE_CHECKING:
    from pyalluxio.client.context import Context
    from pyalluxio.client.file_info import WorkerAddress

log = logging.getLogger(__name__)

AVOIDED_S = 10.0  # for an unfit folder, and for a worker that has failed
WRITABLE_S = 10.0  # after a folder has taken a file, `open` relies on that
AVOIDED_MAX = FOLDERS_MAX = 1000
_NOT_BEGUN = (InvalidArgument, PermissionDenied, Unauthenticated, Unimplemented)


class Outcome(Enum):
    """Of a change at a worker."""

    UNCHANGED = auto()
    DONE = auto()
    SENT = auto()  # the worker has sent its request, and does not know what has become of it
    UNANSWERED = auto()  # the worker may have sent one


class Result(NamedTuple):
    """etag          of an object that is written
    needs_folder  the only obstacle is that the folder has no inode
    """

    outcome: Outcome
    etag: str = ""
    needs_folder: bool = False


_UNCHANGED = Result(Outcome.UNCHANGED)


class OwnedChanges:
    """Those of one client. Call them on its event loop."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._avoided_s: BoundedMap[str | WorkerAddress, float] = BoundedMap(AVOIDED_MAX)  # until when
        self._writable_s: BoundedMap[str, float] = BoundedMap(FOLDERS_MAX)  # likewise
        self._first_writes: dict[str, asyncio.Event] = {}  # by folder

    async def write(
        self,
        path: str,
        data: bytes | memoryview,
        write_type: str | None,
        *,
        may_overwrite: bool,
        xattr: Mapping[str, bytes],
        is_key: bool = False,
    ) -> Result:
        """Store a file with the defaults of its path. `is_key` is for S3 clients, whose keys need no folders."""
        defaults = self._context.settings_at(path).defaults
        if not 0 < len(data) <= min(SMALL_BLOCK_BYTES_MAX, defaults.block_size_bytes):
            return _UNCHANGED
        if (write_type := await self._write_type(path, write_type, is_key=is_key)) is None:
            return _UNCHANGED
        change = pb.Change(path=path, isKey=is_key, mayOverwrite=may_overwrite, mode=defaults.file_mode)
        request = pb.ObjectChange(change=change, data=bytes(data), xattr=xattr, isCached=write_type == "CACHE_THROUGH")
        request.crc32c = crc32c(request.data)
        if (result := await self._send(request)).outcome is Outcome.DONE and not is_key:
            self.note_writable(path)
        return result

    async def _write_type(self, path: str, named: str | None, *, is_key: bool = False) -> str | None:
        """Return the write type of a small file; None if its worker is not worth a call."""
        settings = self._context.settings_at(path)
        has_policy = type(settings.write_policy) is not LocalUntilFull
        is_placed = settings.defaults.replication_min or settings.defaults.write_tier or settings.target_media
        will_be_renamed = not is_key and paths.TEMPORARY_FILE.search(path)  # which needs an inode; S3 clients copy
        if has_policy or is_placed or will_be_renamed or not self._may_try(path):
            return None
        write_type = named or (await self._context.defaults_for_write(path)).write_type
        return write_type if write_type in ("CACHE_THROUGH", "THROUGH") else None

    def note_writable(self, path: str) -> None:
        """Note that the leader has let this client create a file in a bucket."""
        self._writable_s[paths.parent(path)] = self._context.clock() + WRITABLE_S

    def note_unfit(self, path: str) -> None:
        """Note that workers write nothing in the folder of a path."""
        self._avoid(paths.parent(path))

    def is_writable(self, path: str) -> bool:
        """Return whether the folder of a path has just taken another file."""
        return self._context.clock() < self._writable_s.get(paths.parent(path), -math.inf)

    async def may_write(self, path: str, write_type: str | None) -> bool:
        """Return whether a small file would go to its worker."""
        return path.isprintable() and await self._write_type(path, write_type) is not None

    async def read_source(self, path: str) -> pb.Source | None:
        """Return the bucket's current version of a small object, if its worker owns it and the user may read it."""
        if not self._may_try(path) or (address := await self._worker_for(path)) is None:
            return None
        context = self._context
        request = pb.SourceRequest(clusterId=context.hits.cluster_id, path=path)
        try:
            with context.silent.waiting(path, address, REPLY_S, lambda other: True):
                source: pb.Source = await context.channel(address).unary(
                    method(OBJECTS, "ReadSource"), request, REPLY_S
                )
        except AlluxioError as error:
            log.debug("The worker at %s has not read %s: %s", address, path, error)
            self._avoid(address)
            return None
        return source if source.data and crc32c(source.data) == source.crc32c else None

    async def delete(self, path: str, *, is_key: bool = False) -> Outcome:
        """Delete a file, if its worker owns it."""
        if not self._may_try(path):
            return Outcome.UNCHANGED
        return (await self._send(pb.ObjectChange(change=pb.Change(path=path, isDeletion=True, isKey=is_key)))).outcome

    async def wait_for_first_write(self, path: str) -> bool:
        """Wait for the write that gives the folder of a path its inode; return False if none is under way."""
        if (has_ended := self._first_writes.get(paths.parent(path))) is None:
            return False
        with suppress(TimeoutError):
            async with asyncio.timeout(SEND_S):
                await has_ended.wait()
        return True

    @contextmanager
    def first_write(self, path: str) -> Iterator[None]:
        """Surround that write. Without it, all parallel writes would take the leader's route."""
        folder = paths.parent(path)
        has_ended = self._first_writes[folder] = asyncio.Event()
        try:
            yield
        finally:
            del self._first_writes[folder]
            has_ended.set()

    def _may_try(self, path: str) -> bool:
        context = self._context
        settings = context.settings_at(path)
        if not (settings.uses_leases and settings.workers_fetch and may_be_fetched(path)):
            return False
        is_fenced = bool(context.session.message_for(path).epoch)  # only the leader knows whether its lock still holds
        return not is_fenced and not self._is_avoided(paths.parent(path))

    def _is_avoided(self, what: str | WorkerAddress) -> bool:
        return what in self._avoided_s and self._context.clock() < self._avoided_s[what]

    def _avoid(self, what: str | WorkerAddress) -> None:
        self._avoided_s[what] = self._context.clock() + AVOIDED_S

    async def _worker_for(self, path: str) -> WorkerAddress | None:
        address = await self._context.hits.worker_of(path)
        is_usable = address is not None and not (self._is_avoided(address) or self._context.silent.is_suspect(address))
        return address if is_usable else None

    async def _send(self, request: pb.ObjectChange) -> Result:
        context = self._context
        path = request.change.path
        if (address := await self._worker_for(path)) is None:
            return _UNCHANGED
        request.clusterId = context.hits.cluster_id
        request.change.number = secrets.randbits(63)
        change = Change(context, path)
        try:
            result = await self._call(address, request)
        finally:
            OwnChanges.record()
        if result.outcome is Outcome.DONE:
            change.note_done()
        elif result.outcome is not Outcome.UNCHANGED and not await self._report_doubt(request):
            return _UNCHANGED
        return result

    async def _report_doubt(self, request: pb.ObjectChange) -> bool:
        """Have the leader watch a key; return False if it says that no worker can have changed it."""
        from pyalluxio.ufs.digest import Digest  # late: short commands do not load that package

        request.change.lengthBytes = len(request.data)
        request.change.digest = str(Digest.of_bytes(request.data)) if request.data else ""
        with suppress(*_NOT_BEGUN):  # the leader's route has the words for these
            verdict = await self._context.master.call(method(CHANGES, "ReportDoubt"), request.change)
            return bool(verdict.kind == pb.Verdict.HEARD)
        return False

    async def _call(self, address: WorkerAddress, request: pb.ObjectChange) -> Result:
        context = self._context
        path = request.change.path
        channel = context.channel(address)
        is_sent = False
        try:
            with context.silent.waiting(path, address, REPLY_S, lambda other: True):
                await channel.connect(REPLY_S)
                is_sent = True
                reply = await channel.unary(method(OBJECTS, "ChangeObject"), request, REPLY_S)
        except AlluxioError as error:
            log.debug("The worker at %s has not changed %s: %s", address, path, error)
            self._avoid(address)
            may_have_begun = is_sent and not isinstance(error, (*_NOT_BEGUN, ConnectionRefused))
            return Result(Outcome.UNANSWERED) if may_have_begun else _UNCHANGED
        if reply.obstacle == pb.Verdict.UNFIT_FOLDER:
            self.note_unfit(path)
        outcome = {pb.DONE: Outcome.DONE, pb.UNKNOWN: Outcome.SENT}.get(reply.outcome, Outcome.UNCHANGED)
        return Result(outcome, reply.etag, reply.obstacle == pb.Verdict.NEEDS_FOLDER)
