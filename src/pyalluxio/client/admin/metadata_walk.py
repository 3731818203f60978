"""Loading the metadata of whole trees from the under storage.

The client asks for one directory at a time, several in parallel. So each call is short, the caller sees the
progress, and each directory that fails is named, which a single recursive call does not do.
"""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING

from pyalluxio.client import options
from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.errors import AlluxioError, NotFound, PermissionDenied, Unavailable, raise_all

if TYPE_CHECKING:
    from pyalluxio.client.masters.master_client import MasterClient
    from pyalluxio.client.path_calls import PathCalls
    from pyalluxio.conf import Configuration

PARALLEL = 8
# Directories that are remembered for later. The master walks those beyond it.
PENDING_MAX = 10_000
FAILURES_MAX = 100
SYNC_INTERVAL = "alluxio.user.file.metadata.sync.interval"


async def sync_if_due(master: MasterClient, configuration: Configuration, path: str) -> None:
    """Apply this client's sync interval to a tree that a job is about to read.

    The request for a job has no field for the interval, so the job itself goes by that of the master.

    Raises:   Unavailable: the under storage did not answer, and the job would miss files.
    """
    defaults = options.Defaults.of(configuration.at_path(path))
    interval_ms = defaults.sync_interval_ms
    if interval_ms is None or interval_ms < 0:
        return
    advice = await master.advice(cluster=True, paths=False)
    of_master = {name: value for name, value, *_ in advice.cluster if name == SYNC_INTERVAL}
    if of_master and 0 <= configuration.with_overrides(of_master).duration_ms(SYNC_INTERVAL) <= interval_ms:
        return
    reasons: list[str] = []
    request = options.list_status(defaults, recursive=True, load_metadata_type="NEVER", load_metadata_only=True)
    with contextlib.suppress(NotFound):  # the job reports it
        async for _ in master.list_status(path, request, reasons.append):
            continue
    if reasons:
        raise Unavailable(f"{path} cannot be compared with its under storage, so no job was begun: {reasons[0]}")


class MetadataWalk:
    """Loads trees.

    compares     also update or remove what has changed or vanished in the under storage
    directories  number of those that were loaded, also in part; a file counts as one
    paths        number of those seen in them so far, if the walk goes deeper
    """

    def __init__(self, fs: PathCalls, *, compares: bool) -> None:
        self.directories = 0
        self.paths = 0
        self.failed = 0
        self.at = ""
        self._fs = fs
        self._compares = compares
        self._pending: list[str] = []
        self._failures: list[AlluxioError] = []

    async def load(self, path: str, *, recursive: bool) -> None:
        """Load a file or a directory with its children, or with `recursive` everything below.

        Raises:   NotFound: there is no such path. At the end: an error that names the directories that failed.
        """
        if not recursive:
            self.directories += 1
            await self._leave_to_master(path, recursive=False)
        else:
            await self._load(path, is_top=True)
        running: set[asyncio.Task[None]] = set()
        try:
            while self._pending or running:
                while self._pending and len(running) < PARALLEL:
                    running.add(asyncio.create_task(self._load(self._pending.pop())))
                done, running = await asyncio.wait(running, return_when=asyncio.FIRST_COMPLETED)
                for task in done:
                    task.result()
        finally:
            await cancel_and_wait(*running)
            self._pending.clear()
        failures, self._failures = self._failures, []
        if self.failed > len(failures):
            failures.append(AlluxioError(f"{self.failed - len(failures)} more directories failed."))
        raise_all(failures)

    async def _load(self, path: str, *, is_top: bool = False) -> None:
        self.at = path
        self.directories += 1
        try:
            await self._load_children(path)
        except PermissionDenied:
            # Loading needs no permission to list, so the master walks what this user may not see.
            with contextlib.suppress(NotFound):  # deleted meanwhile
                await self._leave_to_master(path, recursive=True)
        except NotFound:
            if is_top:
                raise  # others were deleted meanwhile
        except AlluxioError as error:
            self._fail(path, str(error))

    async def _load_children(self, path: str) -> None:
        reasons: list[str] = []
        pages = self._fs._status_pages(
            path,
            load_metadata_type="ALWAYS",
            exclude_mount_info=True,
            sync_interval_ms=0 if self._compares else None,
            unanswered=reasons.append,
        )
        async for page in pages:
            self.paths += len(page)
            for found in page:
                if not found.is_directory:
                    continue
                if len(self._pending) < PENDING_MAX:
                    self._pending.append(found.path)
                else:
                    with contextlib.suppress(NotFound):  # deleted meanwhile
                        await self._leave_to_master(found.path, recursive=True)
        if reasons:
            self._fail(path, reasons[0])

    async def _leave_to_master(self, path: str, *, recursive: bool) -> None:
        """Load a tree by one call, whose result names the first failure only.

        Raises:   NotFound.
        """
        reasons: list[str] = []
        pages = self._fs._status_pages(
            path,
            recursive=recursive,
            load_metadata_type="ALWAYS",
            load_metadata_only=True,
            sync_interval_ms=0 if self._compares else None,
            unanswered=reasons.append,
        )
        try:
            async for _ in pages:
                continue
        except NotFound:
            raise
        except AlluxioError as error:
            reasons.append(str(error))
        if reasons:
            self._fail(path, reasons[0])

    def _fail(self, path: str, why: str) -> None:
        self.failed += 1
        if len(self._failures) < FAILURES_MAX:
            self._failures.append(Unavailable(f"The metadata of {path} was not loaded completely: {why}"))
