"""Keeps the catalog on a cache disk, since no master knows what its blocks are.

There is a copy of the whole table, and a log of the changes since then, which is written every second. After a crash
the rows of the last second are missing; their blocks are then reported, and the leader frees them as unknown. Nothing
is synced: the copy and each frame of the log have a checksum, and all rows are void unless the worker has stopped
cleanly and its holder goes on.

    frame    length, CRC32C | `Label`, changes
"""

from __future__ import annotations

import asyncio
import logging
import os
import struct
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from typing import Final

import lmdb
from google_crc32c import value as crc32c
from msgspec import DecodeError, Struct, msgpack
from msgspec.structs import replace

from pyalluxio.errors import DataLoss
from pyalluxio.shielding import quiet_task, shield
from pyalluxio.system_calls import memfd_create
from pyalluxio.worker.disk.disk import in_own_thread
from pyalluxio.worker.disk.saved_folder import OBJECT_LOG, OBJECTS, SavedFolder
from pyalluxio.worker.leases.catalog import SPARE_BYTES, Catalog, Change, State, apply
from pyalluxio.worker.leases.object_table import HEAD, decode_head
from pyalluxio.worker.leases.saved_table import SAME_BOOT_S, this_boot
from pyalluxio.worker.leases.table_writer import bytes_in

log = logging.getLogger(__name__)

FORMAT: Final = 1
LOG_S, RETRY_S, LOAD_TIMEOUT_S = 1.0, 30.0, 120.0
LOG_BYTES_MIN: Final = 4 << 20  # beyond this and the size of the table, a new copy replaces the log
REBOOT_S: Final = 1e9
_LABEL: Final = b"$"
_FRAME: Final = struct.Struct("<II")
_FAILURES: Final = (OSError, DataLoss, DecodeError, lmdb.Error)


class Label(Struct):
    """generation  of the copy; a log counts only for its own"""

    format: int
    generation: bytes
    state: State
    boot_id: str
    booted_s: float


class SavedCatalog:
    """Call `load`, `run` and `close`. folder  returns where to save; None while all disks have failed"""

    def __init__(self, catalog: Catalog, folder: Callable[[], SavedFolder | None]) -> None:
        self._catalog = catalog
        self._folder = folder
        self._saved_in, self._generation, self._log_bytes = "", b"", 0
        self._writing: asyncio.Future[None] | None = None

    async def load(self, size_bytes: int, *, has_blocks: bool) -> None:
        """Open the catalog with what the last process has saved, if that is of use."""
        if (folder := self._folder()) is None or size_bytes <= 0:
            return
        if not has_blocks:  # so it may join another cluster
            await in_own_thread(folder.delete, OBJECTS, timeout_s=LOAD_TIMEOUT_S)
            return
        try:
            data, frames = await in_own_thread(_read, folder, size_bytes + SPARE_BYTES, timeout_s=LOAD_TIMEOUT_S)
            await in_own_thread(self._open, size_bytes, data, frames)
        except _FAILURES as error:
            self._catalog.close()
            if not isinstance(error, FileNotFoundError):
                log.warning(
                    "The list of small objects in %s is lost, so they are fetched again: %r", folder.path, error
                )

    def _open(self, size_bytes: int, data: int, frames: bytes) -> None:
        self._catalog.open(size_bytes, data)
        with self._catalog.environment.begin(write=True) as tx:
            label, head = msgpack.decode(tx.get(_LABEL, b""), type=Label), decode_head(tx.get(HEAD, b""))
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
        """Save the changes until cancelled."""
        while True:
            await asyncio.sleep(LOG_S)
            is_moved = self._saved_in and (folder := self._folder()) and folder.path != self._saved_in
            if (self._catalog.unsaved != [] or is_moved) and not await self._save(is_final=False):
                await asyncio.sleep(RETRY_S)

    async def close(self, timeout_s: float) -> None:
        """Save all, once the lease has ended."""
        with suppress(TimeoutError):
            async with asyncio.timeout(timeout_s):
                if self._writing is not None:
                    await asyncio.wait((self._writing,))
                if self._catalog.environment is not None and self._catalog.state.trees:
                    await self._save(is_final=True)
                self._catalog.close()  # not while a thread that waits for its disk still reads it

    async def _save(self, *, is_final: bool) -> bool:
        catalog, folder = self._catalog, self._folder()
        if folder is None:
            return False
        changes, catalog.unsaved = catalog.unsaved, []
        is_long = self._log_bytes > max(LOG_BYTES_MIN, bytes_in(catalog.environment))
        if is_whole := is_final or is_long or changes is None or folder.path != self._saved_in:
            self._saved_in, self._generation, self._log_bytes = folder.path, os.urandom(8), 0
        state = replace(catalog.state, stamp=catalog.leases.stamp, holder=catalog.state.holder if is_final else 0)
        label = Label(FORMAT, self._generation, state, *this_boot())
        try:
            if is_whole:
                with catalog.environment.begin(write=True) as tx:
                    tx.put(_LABEL, msgpack.encode(label))
                work = in_own_thread(self._copy, folder)
            else:
                self._log_bytes += len(frame := msgpack.encode((label, changes)))
                work = in_own_thread(folder.append, OBJECT_LOG, _FRAME.pack(len(frame), crc32c(frame)) + frame)
            self._writing = quiet_task(work)
            await shield(self._writing)
        except _FAILURES as error:
            log.warning(
                "Cannot save the list of small objects in %s, so a restart may lose them: %s", folder.path, error
            )
            catalog.unsaved = None
            return False
        return True

    def _copy(self, folder: SavedFolder) -> None:
        try:
            folder.begin(OBJECTS)
            with folder.appending(OBJECTS) as descriptor:
                self._catalog.environment.copyfd(descriptor, compact=True)
            folder.publish(OBJECTS)
            folder.begin(OBJECT_LOG)
        finally:
            folder.abandon(OBJECTS)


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
