"""Backups of the namespace, taken while it is in use.

    Initiating --a frozen copy of the state--> Running --the file has its name--> Completed
         +------------------------------------------+------------------------------> Failed

The state is copied like a snapshot, and another process converts the copy into the file (`backup_stream`), which is
written to the under storage as it is produced. Later changes are not part of it. Every master can do this, whatever its
role.
"""

from __future__ import annotations

import asyncio
import logging
import re
import sys
import uuid
from collections.abc import Callable
from contextlib import AbstractAsyncContextManager, suppress
from datetime import UTC, datetime
from enum import Enum
from pathlib import Path

from msgspec import Struct, field

from pyalluxio.conf import Configuration
from pyalluxio.errors import AlluxioError, FailedPrecondition, InvalidArgument, Unavailable, reworded
from pyalluxio.master.namespace.operations import root_mount
from pyalluxio.master.state.mount_table import is_local, join_uri, split_uri
from pyalluxio.runtime.bounded_map import BoundedMap
from pyalluxio.ufs.interface import CreateOptions, Ufs, UfsWriter
from pyalluxio.ufs.local.names import local_path
from pyalluxio.ufs.registry import open as open_ufs

log = logging.getLogger(__name__)

DIRECTORY = "alluxio.master.backup.directory"
# It is a property of its own since it differs between hosts, while DIRECTORY must be equal on all masters.
OWN_DIRECTORY = "alluxio.master.backup.own.directory"
PART_BYTES = 256 << 10
# A process without output for this long has failed: it only reads a local file.
SILENCE_MAX_S = 300.0
REMEMBERED = 100
# A backup has the names and attributes of all files.
FILE_MODE = 0o600
_NAME = re.compile(r"alluxio-backup-\d{4}-\d\d-\d\d-(\d+)\.gz\Z")


class State(Enum):
    """The state of a backup; the names are those of the wire."""

    INITIATING = "Initiating"
    RUNNING = "Running"
    COMPLETED = "Completed"
    FAILED = "Failed"


class Backup(Struct):
    """One backup; `uri` is known once it runs, `error` if it failed."""

    id: str = field(default_factory=lambda: str(uuid.uuid4()))
    state: State = State.INITIATING
    uri: str = ""
    entry_count: int = 0
    error: AlluxioError | None = None


class Backups:
    """Takes backups, one at a time, and remembers the results of the last ones.

    ended                                numbers of completed and failed backups since the process started
    last_entry_count, last_duration_ms   of the last completed backup; 0 before the first
    """

    def __init__(
        self, conf: Configuration, frozen: Callable[[], AbstractAsyncContextManager[Path]], now_ms: Callable[[], int]
    ) -> None:
        """frozen   copies the state into a folder, which exists until the `with` block ends"""
        self._conf = conf
        self._frozen = frozen
        self._now_ms = now_ms
        self._backups: BoundedMap[str, Backup] = BoundedMap(REMEMBERED)
        self._running: asyncio.Task[None] | None = None
        self.ended = {State.COMPLETED: 0, State.FAILED: 0}
        self.last_entry_count = 0
        self.last_duration_ms = 0

    def begin(self, directory: str = "", *, on_this_host: bool = False) -> Backup:
        """Begin a backup in the background and return it.

        directory      of the root's under storage, or with a scheme; "": the default one
        on_this_host   write to a directory of this machine instead

        Raises:   FailedPrecondition: another backup is running.  InvalidArgument: not a valid directory.
        """
        if self._running is not None:
            under_way = next(backup for backup in reversed(self._backups.values()))
            raise FailedPrecondition(
                f"Another backup is running: {under_way.uri or under_way.id}. Try again when it is complete."
            )
        ufs, folder = self._place(directory, on_this_host)
        backup = Backup()
        self._backups[backup.id] = backup
        self._running = asyncio.create_task(self._take(backup, ufs, folder), name="backup")
        return backup

    def of_id(self, backup_id: str) -> Backup | None:
        """Return a backup that this process has taken or is taking."""
        return self._backups.get(backup_id)

    async def finished(self) -> None:
        """Wait until no backup is running."""
        if self._running is not None:
            await asyncio.wait([self._running])

    async def stop(self) -> None:
        """Cancel a running backup and delete its file."""
        if self._running is not None:
            self._running.cancel()
            await asyncio.wait([self._running])

    async def delete_oldest(self, retained: int) -> None:
        """Delete all but the newest `retained` backups in the default directory.

        Raises:   UfsError.
        """
        ufs, folder = self._place("", False)
        try:
            found = [status.name for status in await ufs.list(folder) or () if not status.is_directory]
            backups = sorted(
                (name for name in found if taken_ms(name) is not None), key=lambda name: taken_ms(name) or 0
            )
            for name in backups[:-retained]:
                # The mark first: a backup with a mark is complete.
                await ufs.delete_file(join_uri(folder, f"{name}.complete"))
                await ufs.delete_file(join_uri(folder, name))
                log.info("Deleted the backup %s/%s: there are %d newer ones.", folder, name, retained)
        finally:
            await ufs.close()

    def folder_of(self, directory: str, *, on_this_host: bool) -> str:
        """Return the URI of the folder for a backup; arguments as in `begin`. Raises InvalidArgument."""
        directory = directory or self._default_directory()
        if "://" not in directory and not is_local(directory):
            raise InvalidArgument(f'Invalid folder for a backup: "{directory}". Write /folder, or a URI with a scheme.')
        root = root_mount(self._conf)
        if on_this_host or (is_local(root.ufs_uri) and is_local(directory)):
            return f"file://{local_path(directory)}"
        if is_local(directory):
            return join_uri(split_uri(root.ufs_uri)[0], directory.strip("/"))
        return directory.rstrip("/")

    def _default_directory(self) -> str:
        """Return the configured directory. In a root that is a folder, its default would be at the machine's top."""
        own = self._conf.text_or_none(OWN_DIRECTORY)
        if own and not self._conf.is_set_by_user(DIRECTORY) and is_local(root_mount(self._conf).ufs_uri):
            return own
        return self._conf.text(DIRECTORY)

    def _place(self, directory: str, on_this_host: bool) -> tuple[Ufs, str]:
        """Return the under storage for the file, and the URI of the folder in it."""
        folder = self.folder_of(directory, on_this_host=on_this_host)
        root = root_mount(self._conf)
        # Opened at its root: a missing folder is created.
        return open_ufs(join_uri(split_uri(folder)[0], "/"), dict(root.properties), self._conf), folder

    # --- taking one ------------------------------------------------------------------------------------------------

    async def _take(self, backup: Backup, ufs: Ufs, folder: str) -> None:
        now_ms = self._now_ms()
        day = datetime.fromtimestamp(now_ms / 1000, UTC).strftime("%Y-%m-%d")
        uri = join_uri(folder, f"alluxio-backup-{day}-{now_ms}.gz")
        try:
            async with self._frozen() as state:
                backup.uri, backup.state = uri, State.RUNNING
                await self._write(backup, state, ufs)
            await _mark_complete(ufs, uri)
            backup.state = State.COMPLETED
            self.last_entry_count, self.last_duration_ms = backup.entry_count, self._now_ms() - now_ms
            log.info("The backup %s is complete: %d entries.", uri, backup.entry_count)
        except asyncio.CancelledError:
            _failed(backup, Unavailable("This master stopped before the backup was complete; take it again."))
            raise
        except AlluxioError as error:
            _failed(backup, error)
        except OSError as error:
            _failed(backup, Unavailable(f"The backup {uri} could not be taken: {error}."))
        finally:
            self._running = None
            self.ended[State.COMPLETED if backup.state is State.COMPLETED else State.FAILED] += 1
            await ufs.close()

    async def _write(self, backup: Backup, state: Path, ufs: Ufs) -> None:
        """Write the file, which gets its name when it is complete."""
        writer = await ufs.create(backup.uri, CreateOptions(mode=FILE_MODE))
        try:
            process = await asyncio.create_subprocess_exec(
                *(sys.executable, "-P", "-m", "pyalluxio.master.backup.backup_stream", str(state)),
                stdin=asyncio.subprocess.DEVNULL,
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.PIPE,
            )
            following = asyncio.create_task(_follow(process, backup))
            try:
                await _carry(process, writer)
                complaint = await following
                code = await process.wait()
            finally:
                following.cancel()
                with suppress(ProcessLookupError):
                    process.kill()
                await process.wait()
            if code != 0:
                raise Unavailable(f"The namespace could not be read for a backup (exit code {code}): {complaint}")
        except BaseException:
            await writer.abort()
            raise
        await writer.close()


def taken_ms(name: str) -> int | None:
    """Return when the backup with this file name was taken; None if it is not the name of a backup."""
    match = _NAME.match(name)
    return int(match[1]) if match else None


async def _carry(process: asyncio.subprocess.Process, writer: UfsWriter) -> None:
    """Copy the process's output to the under storage, as fast as this accepts it."""
    assert process.stdout is not None
    while True:
        try:
            async with asyncio.timeout(SILENCE_MAX_S):
                part = await process.stdout.read(PART_BYTES)
        except TimeoutError as error:
            raise Unavailable(
                f"A backup made no progress for {SILENCE_MAX_S:.0f} s; check this host's disk."
            ) from error
        if not part:
            return
        await writer.write(part)


async def _follow(process: asyncio.subprocess.Process, backup: Backup) -> str:
    """Record how many entries are written; return the last line on standard error that is not a number."""
    assert process.stderr is not None
    complaint = ""
    async for line in process.stderr:
        text = line.decode(errors="replace").strip()
        if text.isdecimal():
            backup.entry_count = int(text)
        elif text:
            log.warning("Backup: %s", text)
            complaint = text
    return complaint


async def _mark_complete(ufs: Ufs, uri: str) -> None:
    """Write the empty file by which programs around 2.9 recognize a complete backup."""
    writer = await ufs.create(f"{uri}.complete", CreateOptions(mode=FILE_MODE))
    await writer.close()


def _failed(backup: Backup, error: AlluxioError) -> None:
    # A copy: the error's frames refer to the parts that were being sent, and to the clients of the storage.
    backup.state, backup.error = State.FAILED, reworded(error, str(error))
    log.error("No backup could be taken: %s", error)
