"""Keeps the sync points of the journal in sync with their under storages, while this master leads.

Each is first compared as a whole. Then the kernel reports which local folders change, and these are compared within a
second. Other storages, network file systems and trees with too many folders are compared again at an interval, with a
budget of requests: a listing of a million objects takes a thousand, and services bill them.
"""

from __future__ import annotations

import asyncio
import functools
import logging
import os
from contextlib import suppress

from pyalluxio import path as paths
from pyalluxio.concurrency.parallel import in_parallel
from pyalluxio.concurrency.shielding import cancel_and_wait
from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, FileDoesNotExist, InvalidPath, NotLeader
from pyalluxio.master.namespace.freshness.path_times import Descendants
from pyalluxio.master.namespace.operations import FileSystemMaster
from pyalluxio.master.namespace.storage.storage_findings import StorageFailed, Wanted
from pyalluxio.master.namespace.sync.sync_portion import SyncPortion
from pyalluxio.master.namespace.sync.ufs_sync import FirstSync, Metadata
from pyalluxio.master.ops import sync_points
from pyalluxio.ufs.interface import PAGE_ENTRIES, Ufs
from pyalluxio.ufs.local.folder_events import FolderEvents
from pyalluxio.ufs.local.host_mounts import file_system_type
from pyalluxio.ufs.local.local import LocalUfs
from pyalluxio.ufs.local.names import local_path
from pyalluxio.ufs.local.shared_folder import OWN_DISKS
from pyalluxio.ufs.local.thread_pool import in_thread

log = logging.getLogger(__name__)

LOOK_S = 0.5  # how often the list of sync points is read
QUIET_S = 0.2  # events that follow each other closely are handled together
RETRY_S = 10.0
LOOK_AGAIN_S = 10.0  # how often a watched folder is checked that may have been exchanged
LOOKS_AT_ONCE = 16
# Inside a container, whose own folders are on an overlay.
_REPORTING = OWN_DISKS | {"overlay"}


class WatchedPaths:
    """Runs a task for each sync point."""

    def __init__(self, master: FileSystemMaster, metadata: Metadata, conf: Configuration) -> None:
        self._master = master
        self._metadata = metadata
        self._interval_s = max(1.0, conf.duration_ms("alluxio.master.ufs.active.sync.interval") / 1000)
        self._starts_whole = conf.boolean("alluxio.master.ufs.active.sync.initial.sync.enabled")
        self._requests_per_s = max(1, conf.integer("alluxio.master.ufs.active.sync.requests.per.minute")) / 60
        self._watches_max = conf.integer("alluxio.master.ufs.active.sync.folders.max")

    async def run(self) -> None:
        """Follow the list of sync points until this master no longer leads."""
        followed: dict[str, asyncio.Task[None]] = {}
        self._metadata.first_syncs.clear()
        try:
            while True:
                with self._master.view() as context:
                    wanted = set(sync_points.listed(context))
                for path in followed.keys() - wanted:
                    followed.pop(path).cancel()
                    self._metadata.first_syncs.pop(path, None)
                # A task ends when this master refuses changes, which may be temporary.
                for path in [path for path in wanted if path not in followed or followed[path].done()]:
                    followed[path] = asyncio.create_task(self._follow(path), name=f"sync-point-{path}")
                await asyncio.sleep(LOOK_S)
        except NotLeader:
            return
        finally:
            await cancel_and_wait(*followed.values())

    async def _follow(self, path: str) -> None:
        """Keep one path in sync; failures are logged and retried."""
        while True:
            events: FolderEvents | None = None
            try:
                events = await self._events(path)
                if self._starts_whole or self._metadata.first_syncs.get(path) is not None:
                    self._metadata.first_syncs.setdefault(path, FirstSync.RUNNING)
                    await self._sync_whole(path)
                    self._metadata.first_syncs[path] = FirstSync.DONE
                else:
                    self._metadata.first_syncs[path] = FirstSync.SKIPPED
                await (self._at_intervals(path) if events is None else self._at_events(path, events))
            except NotLeader:
                return
            except (FileDoesNotExist, InvalidPath):
                if await self._drop(path):
                    return
            except AlluxioError as error:
                log.warning("%s cannot be kept in sync; retrying in %g s: %s", path, RETRY_S, error)
            except Exception:
                log.exception("Keeping %s in sync failed; retrying in %g s.", path, RETRY_S)
            finally:
                if events is not None:
                    events.close()
            await asyncio.sleep(RETRY_S)

    async def _drop(self, path: str) -> bool:
        with suppress(NotLeader):
            if await self._master.write(None, lambda context: sync_points.drop_missing(context, path), (path,)):
                log.warning("%s is no longer kept in sync: it was deleted.", path)
                return True
        return False

    # --- everything ------------------------------------------------------------------------------------------------

    def _storage(self, path: str) -> tuple[Ufs, str]:
        with self._master.view() as context:
            ufs_path, mount = context.mounts.resolve(path)
        return self._master.under_storages.of_mount(mount.mount_id), ufs_path

    async def _sync_whole(self, path: str) -> None:
        """Compare everything below a path, no faster than the budget allows.

        Raises:   FileDoesNotExist; StorageFailed; NotLeader.
        """
        ufs, _ = self._storage(path)
        has_budget = not isinstance(ufs, LocalUfs)
        loop = asyncio.get_running_loop()
        cursor: str | None = ""
        while cursor is not None:
            began_s = loop.time()
            portion = await self._metadata.path_sync.sync_some(path, cursor)
            for failed, reason in portion.failures:
                log.warning("%s could not be compared with its under storage: %s", failed, reason)
            if has_budget:
                pause_s = _requests(ufs, portion) / self._requests_per_s - (loop.time() - began_s)
                await asyncio.sleep(max(0.0, pause_s))
            cursor = portion.cursor
        self._check_exists(path)

    def _check_exists(self, path: str) -> None:
        with self._master.view() as context:
            sync_points.check_exists(context, path)

    async def _at_intervals(self, path: str) -> None:
        while True:
            await asyncio.sleep(self._interval_s)
            await self._sync_whole(path)

    # --- events ----------------------------------------------------------------------------------------------------

    async def _events(self, path: str) -> FolderEvents | None:
        """Watch a local folder; None if its changes are not reported, or not all of them."""
        ufs, ufs_path = self._storage(path)
        if not isinstance(ufs, LocalUfs):
            return None
        top = local_path(ufs_path)
        kind = await in_thread(file_system_type, top)
        if kind not in _REPORTING:
            log.info("%s is compared every %g s: %s does not report changes.", path, self._interval_s, kind)
            return None
        events: FolderEvents | None = None
        try:
            events = FolderEvents(top, self._watches_max)
            await events.watch(top)
        except AlluxioError as error:
            log.warning("%s is compared every %g s instead of at each change: %s", path, self._interval_s, error)
            if events is not None:
                events.close()
            return None
        except BaseException:
            if events is not None:
                events.close()
            raise
        return events

    async def _at_events(self, path: str, events: FolderEvents) -> None:
        """Compare folders when they change.

        Raises:   ResourceExhausted: there are more folders now than can be watched; StorageFailed.
        """

        def here(folder: str) -> str:
            rest = os.path.relpath(folder, events.top)
            return path if rest == "." else paths.join(path, rest)

        while True:
            with suppress(TimeoutError):
                async with asyncio.timeout(LOOK_AGAIN_S):
                    await events.has_changed.wait()
                    await asyncio.sleep(QUIET_S)
            changes = events.take()
            if changes.is_lost or await events.is_exchanged():
                log.info("Some changes below %s were not reported; comparing everything there.", path)
                await events.watch_again()
                await self._sync_whole(path)
                continue
            for folder in sorted(changes.appeared):
                await events.watch(folder)
            # Parents first: their children appear with them.
            for folder, names in sorted(changes.names.items()):
                if names:
                    changed = [here(f"{folder}/{name}") for name in sorted(names)]
                    await in_parallel([functools.partial(self._sync, each) for each in changed], LOOKS_AT_ONCE)
                else:
                    await self._sync(here(folder), Descendants.ONE)
            for folder in sorted(changes.appeared):
                await self._sync(here(folder), Descendants.ALL)
            self._check_exists(path)

    async def _sync(self, path: str, descendants: Descendants = Descendants.NONE) -> None:
        """Compare a path that has changed.

        Raises:   StorageFailed: it could not be compared, and no further event may follow.
        """
        wanted = Wanted(interval_ms=0)
        with suppress(InvalidPath):  # a file of the cluster has the name of a directory above it
            await self._metadata.path_sync.sync(path, wanted, descendants)
        if wanted.unanswered:
            raise StorageFailed(wanted.unanswered[0])


def _requests(ufs: Ufs, portion: SyncPortion) -> int:
    """Return about how many requests a portion has taken."""
    if ufs.has_current_pages:
        return 1 + (portion.file_count + portion.directory_count) // PAGE_ENTRIES
    return 1 + portion.directory_count
