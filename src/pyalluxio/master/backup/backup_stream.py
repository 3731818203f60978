"""A program that writes the backup of a frozen state to standard output.

    python -m pyalluxio.master.backup.backup_stream FOLDER

It is a separate process because converting inodes to entries keeps an interpreter busy, and the master needs its own
for the namespace. It reports its progress on standard error: the number of entries written so far, one number per line.
It ends when its output is closed.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

from msgspec.structs import replace

from pyalluxio.errors import AlluxioError
from pyalluxio.journal.backup import BackupWriter
from pyalluxio.journal.entries import AddMountPointEntry, Entry, InodeFileEntry, UpdateUfsModeEntry
from pyalluxio.master.metastore.store import LmdbStore
from pyalluxio.master.state.backup import entries_of
from pyalluxio.passwords import shown_uri
from pyalluxio.ufs.left_out_keys import without_keys

NICENESS = 10
REPORTED_ENTRIES = 10_000
CACHED_INODES_MAX = 1000


def main(folder: Path) -> None:
    """Write the backup of the store in `folder`, which must not change."""
    os.nice(NICENESS)
    writer = BackupWriter(sys.stdout.buffer.write)
    store = LmdbStore(folder, is_read_only=True, cached_inodes_max=CACHED_INODES_MAX)
    with store.read() as view:
        for entry in entries_of(view):
            writer.add(_without_secrets(entry))
            if writer.entry_count % REPORTED_ENTRIES == 0:
                _report_progress(writer.entry_count)
    writer.finish()
    sys.stdout.buffer.flush()
    _report_progress(writer.entry_count)


def _without_secrets(entry: Entry) -> Entry:
    """Return an entry without the keys of a storage. The URI of the root or of an old mount may have a password."""
    match entry:
        case AddMountPointEntry():
            options = without_keys(entry.ufs_path, dict(entry.properties))
            return replace(entry, ufs_path=shown_uri(entry.ufs_path), properties=tuple(options.items()))
        case UpdateUfsModeEntry():
            return replace(entry, ufs_path=shown_uri(entry.ufs_path))
        case InodeFileEntry() if entry.temp_ufs_path:
            return replace(entry, temp_ufs_path=shown_uri(entry.temp_ufs_path))
    return entry


def _report_progress(entry_count: int) -> None:
    sys.stderr.write(f"{entry_count}\n")
    sys.stderr.flush()


if __name__ == "__main__":
    try:
        main(Path(sys.argv[1]))
    except AlluxioError as error:
        sys.exit(str(error))
