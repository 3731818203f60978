"""Keeps the catalog on a cache disk, since no master knows what its blocks are.

There is a copy of the whole table, and a log of the changes since then, which is written every second. After a crash
the rows of the last second are missing; their blocks are then reported, and the leader frees them as unknown. Nothing
is synced: the copy and each frame of the log have a checksum, and all rows are void unless the worker has stopped
cleanly and its holder goes on.

The disk keeps room for the next copy. If it fails, hangs or becomes read-only, a new copy goes to another one, and a
start takes the latest. That may still be an old one: see `State.may_have_inodes`.

    frame    length, CRC32C | `Label`, changes
"""

from __future__ import annotations

import asyncio
import logging
import os
import struct
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from typing import Final, Protocol

import lmdb
from google_crc32c import value as crc32c
from msgspec import DecodeError, Struct, msgpack
from msgspec.structs import replace

from pyalluxio.concurrency.shielding import quiet_task, shield, wait_for_event
from pyalluxio.errors import DataLoss, Unavailable
from pyalluxio.runtime.system_calls import memfd_create
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.disk.saved_folder import OBJECT_LOG, OBJECTS, SavedFolder
from pyalluxio.worker.leases.catalog import SPARE_BYTES, Catalog, Change, State, apply
from pyalluxio.worker.leases.object_table import HEAD, decode_head
from pyalluxio.worker.leases.saved_table import SAME_BOOT_S, this_boot
from pyalluxio.worker.leases.table_writer import bytes_in

log = logging.getLogger(__name__)

FORMAT: Final = 1
LOG_S = 1.0
RETRY_S = 30.0
LOAD_TIMEOUT_S = 120.0
FIND_TIMEOUT_S = 10.0
LOG_BYTES_MIN: Final = 4 << 20  # beyond this and the size of the table, a new copy replaces the log
REBOOT_S: Final = 1e9
_CHUNK_BYTES: Final = 8 << 20  # after each, the thread has to wait for the interpreter
_LOST: Final = "The list of small objects in %s is lost, so they are fetched again: %s"
_LABEL: Final = b"$"
_FRAME: Final = struct.Struct("<II")
_FAILURES: Final = (OSError, DataLoss, Unavailable, DecodeError, lmdb.Error)


class Label(Struct):
    """generation  of the copy; a log counts only for its own"""

    format: int
    generation: bytes
    state: State
    boot_id: str
    booted_s: float


class Disks(Protocol):
    """See `IndexFile`."""

    @property
    def folder(self) -> SavedFolder | None: ...

    @property
    def folders(self) -> list[SavedFolder]: ...

    async def make_room(self, size_bytes: int) -> None: ...


class SavedCatalog:
    """Call `load`, `run` and `close`."""

    def __init__(self, catalog: Catalog, disks: Disks) -> None:
        self._catalog = catalog
        self._disks = disks
        self._saved_in = ""  # the folder with the latest copy
        self._generation = b""  # there is no generation while the log cannot be continued
        self._log_bytes = 0
        self._saving: asyncio.Future[bool] | None = None
        self._writes: dict[str, asyncio.Future[None]] = {}  # the latest one to each folder, which may hang

    async def load(self, size_bytes: int, *, has_blocks: bool) -> None:
        """Open the catalog with what the last process has saved, if that is of use."""
        folders = self._disks.folders
        times_ns = await asyncio.gather(*(_saved_ns(folder, is_wanted=has_blocks) for folder in folders))
        if size_bytes <= 0 or not any(times_ns):
            return
        folder = folders[times_ns.index(max(times_ns))]
        try:
            data, frames = await in_own_thread(_read, folder, size_bytes + SPARE_BYTES, timeout_s=LOAD_TIMEOUT_S)
            await in_own_thread(self._open, size_bytes, data, frames)
            self._saved_in = folder.path
        except _FAILURES as error:
            self._catalog.close()
            log.warning(_LOST, folder.path, str(error) or f"its disk has not answered for {LOAD_TIMEOUT_S:g} s")

    def _open(self, size_bytes: int, data: int, frames: bytes) -> None:
        self._catalog.open(size_bytes, data)
        with self._catalog.environment.begin(write=True) as tx:
            label = msgpack.decode(tx.get(_LABEL, b""), type=Label)
            head = decode_head(tx.get(HEAD, b""))
            if label.format != FORMAT:
                raise DataLoss("it has the format of another version")
            for later, changes in _frames_in(frames):
                if later.generation == label.generation:
                    apply(tx, changes)
                    label = later
        boot_id, booted_s = this_boot()
        is_same_boot = boot_id == label.boot_id and abs(booted_s - label.booted_s) <= SAME_BOOT_S
        # A copy is made while rows are written, so some may have later stamps than its label.
        label.state.stamp += 1 << 32
        self._catalog.resume(label.state, replace(head, shift_s=head.shift_s + (0 if is_same_boot else REBOOT_S)))

    async def run(self) -> None:
        """Save the changes until cancelled: the first after a pause at once, and further ones every LOG_S."""
        while True:
            await wait_for_event(self._catalog.has_changed, LOG_S)
            has_changed = self._catalog.has_changed.is_set()
            self._catalog.has_changed.clear()
            if not await self.save():
                await asyncio.sleep(RETRY_S)
            elif has_changed:
                await asyncio.sleep(LOG_S)

    async def save(self, *, is_final: bool = False) -> bool:
        """Write what has changed, and return whether that has worked. A cancellation leaves no half of it."""
        if self._saving is not None:
            await shield(self._saving)
        self._saving = quiet_task(self._save(is_final=is_final))
        return await shield(self._saving)

    async def close(self, timeout_s: float) -> None:
        """Save all, once the lease has ended."""
        try:
            async with asyncio.timeout(timeout_s):
                if self._catalog.environment is not None and (self._saved_in or self._catalog.state.trees):
                    if self._generation:  # in case that there is no time for the copy
                        await self.save()
                    await self.save(is_final=True)
                self._catalog.close()  # not while a thread still reads it
        except TimeoutError:
            log.warning("The list of small objects was not saved within %.0f s, so they are confirmed again", timeout_s)

    async def _save(self, *, is_final: bool) -> bool:
        catalog = self._catalog
        folder = self._disks.folder
        if folder is None or (folder.path in self._writes and not self._writes[folder.path].done()):
            return False
        is_moved = self._saved_in not in ("", folder.path)
        if catalog.unsaved == [] and not (is_final or is_moved):
            return True
        try:
            await self._disks.make_room(table_bytes := bytes_in(catalog.environment))
            is_long = self._log_bytes > max(LOG_BYTES_MIN, table_bytes)
            changes = catalog.unsaved
            catalog.unsaved = []
            if is_final or is_moved or is_long or changes is None or not self._generation:
                await self._save_copy(folder, catalog.state.holder if is_final else 0)
            else:
                self._log_bytes += len(frame := msgpack.encode((self._label(0), changes)))
                await self._write(folder, folder.append, OBJECT_LOG, _FRAME.pack(len(frame), crc32c(frame)) + frame)
        except _FAILURES as error:
            log.warning(
                "Cannot save the list of small objects in %s, so a restart may lose them: %s", folder.path, error
            )
            catalog.unsaved = None
            self._generation = b""
            return False
        return True

    def _label(self, holder: int) -> Label:
        state = replace(self._catalog.state, stamp=self._catalog.leases.stamp, holder=holder)
        return Label(FORMAT, self._generation, state, *this_boot())

    async def _save_copy(self, folder: SavedFolder, holder: int) -> None:
        self._saved_in = folder.path
        self._generation = os.urandom(8)
        self._log_bytes = 0
        with self._catalog.environment.begin(write=True) as tx:
            tx.put(_LABEL, msgpack.encode(self._label(holder)))
        await self._write(folder, _publish, folder, await in_own_thread(self._copy))

    def _copy(self) -> int:
        """Return memory with a copy. While a slow disk took one, each write would grow the table by fresh pages."""
        with ExitStack() as on_error:
            on_error.callback(os.close, copy := memfd_create("objects-copy"))
            self._catalog.environment.copyfd(copy, compact=True)
            on_error.pop_all()
        return copy

    async def _write(self, folder: SavedFolder, function: Callable[..., None], *arguments: object) -> None:
        """Wait for a thread until `storage_check` gives its disk up."""
        write = self._writes[folder.path] = quiet_task(in_own_thread(function, *arguments))
        while not (await asyncio.wait((write,), timeout=LOG_S))[0]:
            if folder.path not in (each.path for each in self._disks.folders):
                raise Unavailable("its disk does not answer")
        write.result()


def _publish(folder: SavedFolder, copy: int) -> None:
    """Replace the saved table and its log by a copy, and close that."""
    try:
        folder.begin(OBJECTS)
        for position in range(0, os.fstat(copy).st_size, _CHUNK_BYTES):
            folder.append(OBJECTS, os.pread(copy, _CHUNK_BYTES, position))
        folder.publish(OBJECTS)
        folder.begin(OBJECT_LOG)
    finally:
        os.close(copy)
        folder.abandon(OBJECTS)


async def _saved_ns(folder: SavedFolder, *, is_wanted: bool) -> int:
    """Return when a folder has got its copy; 0 if it has none. A worker without blocks may join another cluster."""
    try:
        if is_wanted:
            return await in_own_thread(folder.modified_ns, OBJECTS, timeout_s=FIND_TIMEOUT_S)
        for delete, name in ((folder.delete, OBJECTS), (folder.abandon, OBJECT_LOG)):
            await in_own_thread(delete, name, timeout_s=FIND_TIMEOUT_S)
    except FileNotFoundError:
        pass
    except OSError as error:
        log.warning(_LOST, folder.path, str(error) or f"its disk has not answered for {FIND_TIMEOUT_S:g} s")
    return 0


def _read(folder: SavedFolder, bytes_max: int) -> tuple[int, bytes]:
    """Return the descriptor of shared memory with the copy, and the log."""
    with ExitStack() as on_error:
        on_error.callback(os.close, data := memfd_create("objects"))
        with open(data, "wb", closefd=False) as memory:
            for chunk in folder.chunks(OBJECTS):
                if memory.tell() >= bytes_max:
                    raise DataLoss("it is larger than alluxio.worker.lease.table.size allows")
                memory.write(chunk)
        frames = b""
        with suppress(OSError), folder.appending(OBJECT_LOG) as descriptor:
            frames = os.pread(descriptor, min(bytes_max, os.fstat(descriptor).st_size), 0)
        on_error.pop_all()
    return data, frames


def _frames_in(data: bytes) -> Iterator[tuple[Label, list[Change]]]:
    """Yield the frames up to the first that is cut or damaged."""
    position = 0
    while position + _FRAME.size <= len(data):
        length, crc = _FRAME.unpack_from(data, position)
        position += _FRAME.size + length
        if not length or position > len(data) or crc32c(frame := data[position - length : position]) != crc:
            return
        yield msgpack.decode(frame, type=tuple[Label, list[Change]])
