"""Snapshots of the state on disk: taken here, sent to another master, received from one.

    <metastore>/snapshots/state.<term>_<index>/data.mdb        a compacted copy of the LMDB store
    <metastore>/snapshots/state.<term>_<index>/snapshot.json   what it is: position, members of the quorum, checksum
    <metastore>/snapshots/CURRENT                              the name of the newest complete one, fsynced after it
    <metastore>/snapshots/building, installing                 what is not complete; removed at the next attempt
    <metastore>/snapshots/held/data.mdb                        the one that a backup is being made of

Rule 1: a folder gets its name once everything in it is on disk, and CURRENT once that name is.
Rule 2: what was received is published after its checksum, and the length of every file, are what the sender said.
Rule 3: everything here blocks; none of it belongs on the event loop.
Rule 4: a snapshot that is being sent stays readable when a newer one takes its place.
"""

from __future__ import annotations

import json
import logging
import os
import re
import shutil
import time
from contextlib import closing
from pathlib import Path

import google_crc32c
from msgspec import Struct
from msgspec.structs import replace

from pyalluxio.errors import DataLoss, DiskFull, FailedPrecondition
from pyalluxio.ids import Index, Term
from pyalluxio.master.commit.applied import parse_configuration, read_applied, read_configuration, rows_of
from pyalluxio.master.metastore.paced_writes import Pace, PacedFile, parts_of, write_paced
from pyalluxio.master.metastore.snapshot_numbers import SnapshotNumbers
from pyalluxio.master.metastore.store import LmdbStore
from pyalluxio.master.state import features
from pyalluxio.raft.messages import Configuration, LogPosition
from pyalluxio.runtime import durable
from pyalluxio.runtime.descriptor_reserve import using_reserve

log = logging.getLogger(__name__)

FORMAT = 1
# What a snapshot must leave free on its disk.
FREE_BYTES_MIN = 64 << 20
# A description is some hundred bytes; whatever claims to be larger is none.
DESCRIPTION_BYTES_MAX = 1 << 20
_CURRENT = "CURRENT"
_PREFIX = "state."
_NAME = re.compile(r"state\.-?\d{1,20}_-?\d{1,20}")
_DATA = "data.mdb"
_DESCRIPTION = "snapshot.json"
_HELD = "held"


class Snapshot(Struct, frozen=True):
    """A complete snapshot and what it holds.

    position        the last entry that is applied in it
    configuration   the members of the quorum as of then, and the index of the entry that made them so; None: unknown
    """

    folder: Path
    position: LogPosition
    configuration: tuple[Index, Configuration] | None
    size_bytes: int
    crc32c: int

    @property
    def name(self) -> str:
        return f"{_PREFIX}{self.position.term}_{self.position.index}"

    def description(self) -> bytes:
        """Return the contents of `snapshot.json`, without which the data cannot be used."""
        return json.dumps(
            {
                "format": FORMAT,
                "term": self.position.term,
                "index": self.position.index,
                "configuration": None if self.configuration is None else rows_of(*self.configuration),
                "size_bytes": self.size_bytes,
                "crc32c": self.crc32c,
            }
        ).encode()


def parse_description(raw: bytes, folder: Path) -> Snapshot:
    """Return the snapshot that a description is about.

    Raises:   DataLoss: the description is invalid, or of another format.
    """
    try:
        found = json.loads(raw)
        if found["format"] != FORMAT:
            raise DataLoss(f"{folder} is a snapshot of format {found['format']}; this program reads format {FORMAT}.")
        members = found["configuration"]
        return Snapshot(
            folder,
            LogPosition(Term(int(found["term"])), Index(int(found["index"]))),
            None if members is None else parse_configuration(json.dumps(members).encode()),
            int(found["size_bytes"]),
            int(found["crc32c"]),
        )
    except (ValueError, LookupError, TypeError, OverflowError) as error:
        raise DataLoss(f"Invalid description of the snapshot {folder}: {error!r}.") from error


class Chunk(Struct, frozen=True):
    """A part of a snapshot on its way: the description is the first one, then come the bytes of the data in order."""

    data: bytes
    crc32c: int

    @classmethod
    def of(cls, data: bytes) -> Chunk:
        return cls(data, google_crc32c.value(data))


class Snapshots:
    """The snapshots in one folder."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self.numbers = SnapshotNumbers()

    def sync(self) -> None:
        """Make durable what a killed process has published: the log is purged on the word of the newest snapshot."""
        if self._folder.is_dir():
            durable.sync(self._folder)

    def newest_folder(self) -> Path | None:
        """Return the folder of the newest complete snapshot."""
        try:
            name = (self._folder / _CURRENT).read_text("ascii", "replace").strip()
        except FileNotFoundError:
            return None
        folder = self._folder / name
        return folder if _NAME.fullmatch(name) and folder.is_dir() else None

    def newest(self) -> Snapshot | None:
        """Return the newest complete snapshot; None also for one whose description is missing or damaged."""
        folder = self.newest_folder()
        if folder is None or not (folder / _DESCRIPTION).is_file():
            return None
        try:
            return parse_description((folder / _DESCRIPTION).read_bytes(), folder)
        except DataLoss as error:
            log.warning("%s", error)
            return None

    def newest_time(self) -> tuple[Index, int] | None:
        """Return where the newest complete snapshot ends, and when it was made or received, in ms since 1970."""
        snapshot = self.newest()
        if snapshot is None:
            return None
        try:
            return snapshot.position.index, (snapshot.folder / _DESCRIPTION).stat().st_mtime_ns // 1_000_000
        except FileNotFoundError:  # a newer one has taken its place meanwhile
            return self.newest_time()

    def discard(self, snapshot: Snapshot) -> None:
        """Remove the newest snapshot: it is damaged, and must not be used."""
        (self._folder / _CURRENT).unlink(missing_ok=True)
        durable.sync(self._folder)
        shutil.rmtree(snapshot.folder, ignore_errors=True)

    def held(self, snapshot: Snapshot) -> Path | None:
        """Return a folder with the data of a snapshot that stay there until `let_go`, whatever newer one comes.

        None: a newer one has come already. It takes no space: both are names of one file.
        """
        folder = self._fresh(_HELD)
        try:
            os.link(snapshot.folder / _DATA, folder / _DATA)
        except FileNotFoundError:
            return None
        return folder

    def let_go(self) -> None:
        """Remove what `held` gave; harmless if there is nothing."""
        shutil.rmtree(self._folder / _HELD, ignore_errors=True)

    # --- taking ----------------------------------------------------------------------------------------------------

    def take(self, store: LmdbStore, pace: Pace, *, overwrites: bool = False) -> Snapshot:
        """Copy the last committed state to disk; takes as long as `pace` lets it, and nothing waits meanwhile.

        overwrites  also if a snapshot has the same position; nobody may read that one meanwhile

        Raises:   DiskFull: nothing was written.  OSError.  DataLoss: the state cannot be read.  Unavailable: stopped.
        """
        began_s = time.monotonic()
        building = self._fresh("building")
        try:
            self.check_space(store.live_bytes())
            # Closed here: a caller that keeps the error would keep the state in use.
            with closing(store.copied()) as parts:
                size_bytes, checksum = write_paced(parts, building / _DATA, pace)
            copy = LmdbStore(building, is_read_only=True)
            index, term = read_applied(copy)
            configuration = read_configuration(copy)
            self.numbers.taken_entry_count = copy.entry_count()
            copy.close()
        except BaseException:
            shutil.rmtree(building, ignore_errors=True)
            raise
        taken = self._publish(
            Snapshot(building, LogPosition(term, index), configuration, size_bytes, checksum), overwrites=overwrites
        )
        self.numbers.taken_ms = int(1000 * (time.monotonic() - began_s))
        return taken

    def check_space(self, size_bytes: int) -> None:
        """Refuse what would fill up the disk, on which the log may be, too.

        Raises:   DiskFull.
        """
        self._folder.mkdir(mode=0o750, parents=True, exist_ok=True)
        free_bytes = shutil.disk_usage(self._folder).free
        if free_bytes < size_bytes + FREE_BYTES_MIN:
            raise DiskFull(
                f"A snapshot of the namespace needs up to {size_bytes} bytes in {self._folder}, and {FREE_BYTES_MIN} "
                f"more are to stay free, but only {free_bytes} are. Free space there."
            )

    def _publish(self, snapshot: Snapshot, *, overwrites: bool = False) -> Snapshot:
        """Give a complete snapshot its name, make it the newest, and remove older ones."""
        known = self.newest()
        if known is not None and known.position == snapshot.position:
            # Replacing its folder would leave no snapshot for a short time. A start can use one without a description.
            if overwrites:
                durable.replace_file(snapshot.folder / _DESCRIPTION, snapshot.description())
                (known.folder / _DESCRIPTION).unlink()
                durable.sync(known.folder)
                for name in (_DATA, _DESCRIPTION):
                    (snapshot.folder / name).replace(known.folder / name)
                    durable.sync(known.folder)
                known = replace(snapshot, folder=known.folder)
            shutil.rmtree(snapshot.folder)
            return known
        durable.replace_file(snapshot.folder / _DESCRIPTION, snapshot.description())
        folder = self._folder / snapshot.name
        shutil.rmtree(folder, ignore_errors=True)
        snapshot.folder.rename(folder)
        durable.sync(self._folder)
        durable.replace_file(self._folder / _CURRENT, f"{snapshot.name}\n".encode())
        for old in self._folder.glob(f"{_PREFIX}*"):
            if old.name != snapshot.name:
                shutil.rmtree(old)
        return replace(snapshot, folder=folder)

    def _fresh(self, name: str) -> Path:
        folder = self._folder / name
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(mode=0o750, parents=True)
        return folder

    # --- receiving -------------------------------------------------------------------------------------------------

    def receive(self) -> Receiving:
        """Begin to take in a snapshot from another master; what an earlier attempt left is removed."""
        return Receiving(self, self._fresh("installing"))

    def received(self, snapshot: Snapshot) -> Snapshot:
        """Publish a snapshot that was received as a whole; for `Receiving`."""
        return self._publish(snapshot)


def copy_of(snapshot: Snapshot, folder: Path, pace: Pace) -> None:
    """Copy the data of a snapshot into an empty folder.

    Raises:   DataLoss: they are not what they were when it was published.
    """
    size_bytes, checksum = write_paced(parts_of(snapshot.folder / _DATA), folder / _DATA, pace)
    if (size_bytes, checksum) != (snapshot.size_bytes, snapshot.crc32c):
        raise DataLoss(
            f"{snapshot.folder / _DATA} is damaged: it has {size_bytes} bytes with checksum {checksum:08x} instead of "
            f"{snapshot.size_bytes} with {snapshot.crc32c:08x}."
        )


class Reading:
    """A snapshot that is open for sending; what is removed meanwhile can be read to its end."""

    def __init__(self, snapshot: Snapshot) -> None:
        self.snapshot = snapshot
        self._descriptor = using_reserve(os.open, snapshot.folder / _DATA, os.O_RDONLY | os.O_CLOEXEC)

    def chunk(self, offset: int, size_bytes: int) -> Chunk:
        """Return the data from `offset` on, at most `size_bytes`; nothing at the end."""
        return Chunk.of(os.pread(self._descriptor, size_bytes, offset))

    def close(self) -> None:
        os.close(self._descriptor)


class Receiving:
    """A snapshot that is being received, chunk by chunk."""

    def __init__(self, snapshots: Snapshots, folder: Path) -> None:
        self._snapshots = snapshots
        self._folder = folder
        self._began_s = time.monotonic()
        self._data = PacedFile(folder / _DATA)
        self._snapshot: Snapshot | None = None

    @property
    def size_bytes(self) -> int:
        """How much data there will be; 0 before the description is here."""
        return 0 if self._snapshot is None else self._snapshot.size_bytes

    @property
    def received_bytes(self) -> int:
        """How much of the data is here."""
        return self._data.size_bytes

    def write(self, chunk: Chunk) -> None:
        """Take in the next chunk.

        Raises:   DataLoss: it is damaged, the first one is not a description, or the snapshot is longer than announced.
                  DiskFull: there is no room for what is announced.  OSError.
        """
        found = google_crc32c.value(chunk.data)
        if found != chunk.crc32c:
            raise DataLoss(
                f"A chunk of a snapshot arrived damaged at byte {self.received_bytes}: its checksum is {found:08x} "
                f"instead of {chunk.crc32c:08x}."
            )
        if self._snapshot is None:
            if len(chunk.data) > DESCRIPTION_BYTES_MAX:
                raise DataLoss(f"A snapshot begins with {len(chunk.data)} bytes that are not its description.")
            self._snapshot = parse_description(chunk.data, self._folder)
            self._snapshots.check_space(self._snapshot.size_bytes)
            return
        if self.received_bytes + len(chunk.data) > self._snapshot.size_bytes:
            raise DataLoss(f"A snapshot is longer than the {self._snapshot.size_bytes} bytes that were announced.")
        self._data.write(chunk.data)

    def finish(self) -> Snapshot:
        """Verify what was received and publish it.

        Raises:   DataLoss: something is missing or damaged; nothing was published.  FailedPrecondition: a newer version
                  took it.
        """
        self._data.flush()
        self._data.close()
        announced = self._snapshot
        if announced is None:
            raise DataLoss("A snapshot ended before its description.")
        if self.received_bytes != announced.size_bytes:
            raise DataLoss(f"A snapshot ended after {self.received_bytes} of {announced.size_bytes} bytes.")
        if self._data.crc32c != announced.crc32c:
            raise DataLoss(
                f"A snapshot was damaged at its sender: its checksum is {self._data.crc32c:08x} instead of "
                f"{announced.crc32c:08x}."
            )
        copy = LmdbStore(self._folder, is_read_only=True)
        index, term = read_applied(copy)
        with copy.read() as tx:
            level = features.level_of(tx)
        copy.close()
        features.check(level, "The snapshot of another master")
        if LogPosition(term, index) != announced.position:
            raise FailedPrecondition(f"A snapshot ends at entry {index}, not at {announced.position} as announced.")
        numbers = self._snapshots.numbers
        numbers.received_bytes = announced.size_bytes
        numbers.received_ms = int(1000 * (time.monotonic() - self._began_s))
        return self._snapshots.received(announced)

    def abort(self) -> None:
        """Forget what was received. Idempotent; to be called after any failure."""
        self._data.close()
        shutil.rmtree(self._folder, ignore_errors=True)
